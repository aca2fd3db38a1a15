//! When a success of a job is overdue, and when one of its runs takes much longer than usual.
//!
//! Only the scheduler knows the rhythm of a job. It computes the deadlines, so that an alert needs
//! no threshold of its own. Everything comes from the replicated state: a new leader finds the same
//! deadlines.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::Index;
use bellwether_base::time::{Second, Wall};

use super::{Scheduler, timeline, whole_seconds};

use crate::job::SpecReader;
use crate::store::{Ending, Execution, FinalState, Job, Overlap, Reason, RunState, Status};

/// How many of the last successful runs say how long a run takes.
const SUCCESSES: usize = 20;
/// With fewer of them, nobody knows how long a run usually takes, and none takes too long.
const SUCCESSES_MIN: usize = 3;
/// How many of the newest runs are searched for them. This is little, because a list shows the
/// usual duration with each of its runs.
const LISTED_SEARCHED_MAX: usize = 100;
/// The time that every run has, however short the last ones were.
const SPARE_MIN: Duration = Duration::from_secs(60);
/// With this many replaced fires in a row, a job has too little time for its runs.
const REPLACED_MIN: u32 = 2;
/// Most runs of one job that are searched. Older ones count as dropped from the history.
const SEARCHED_MAX: usize = 1_000;

/// What the history says about the last runs of a job. A fire that has failed on one of its nodes
/// counts as failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RecentRuns {
    /// When the last successful fire ended.
    pub last_success: Option<Wall>,
    /// How many fires have failed since then. The history may have dropped further ones.
    pub failures: u32,
    /// When the first of them ended.
    pub failing_since: Option<Wall>,
    /// The newest ended run that may have had a process.
    pub last: Option<Ending>,
    /// The number of the last successful runs, at most [`SUCCESSES`], and the longest of them.
    successes: usize,
    longest: Duration,
    /// The first due time since the last success that was decided: it has failed, was missed, or
    /// its runs are open.
    unsettled: Option<Second>,
    /// The last success, or the creation of the job, if the history no longer has all runs since
    /// then. The schedule must then tell the first due time after it.
    pub dropped_since: Option<Wall>,
}

/// The runs of one ended fire.
#[derive(Default)]
struct FireOutcome {
    due: Option<Second>,
    /// The targets on which a process may have started, and the successes among them.
    started: usize,
    succeeded: usize,
    finished: Wall,
}

impl RecentRuns {
    /// Reads the history of `job`, newest fires first, as far as needed.
    pub fn of(job: &Job) -> Self {
        let mut recent = Self::default();
        let mut searched = 0_u64;
        let mut due_times = Vec::new();
        let open: BTreeSet<Index> = job.open_fires().map(|fire| fire.group).collect();
        let ended = job.newest_executions().filter(|run| !open.contains(&run.group));
        let mut runs = ended.take(SEARCHED_MAX).peekable();
        while let Some(group) = runs.peek().map(|run| run.group) {
            let mut fire = FireOutcome::default();
            while let Some(run) = runs.next_if(|run| run.group == group) {
                searched += 1;
                recent.add(&run, &mut fire);
            }
            if recent.last_success.is_none() {
                recent.close(&fire, &mut due_times);
            } else if recent.successes == SUCCESSES {
                break;
            }
        }
        let counts = job.counts();
        if recent.last_success.is_none() && counts.success_count + counts.error_count > searched {
            let oldest = due_times.iter().min().map(|due: &Second| due.wall());
            recent.last_success = counts.last_success.min(oldest.or(counts.last_success));
            recent.dropped_since = recent.last_success.or(Some(job.created));
            let has_failed = matches!(counts.status, Status::Failed | Status::PartiallyFailed);
            if has_failed && recent.failures == 0 {
                recent.failures = 1;
                recent.failing_since = counts.last_error;
            }
        }
        due_times.extend(job.open_fires().filter_map(|fire| fire.due));
        let skipped = job.skips().filter(|(_, _, skip)| skip.parent.is_none());
        due_times.extend(skipped.map(|(_, _, skip)| match recent.last_success {
            // The last success may have ended in the middle of the range.
            Some(at) if skip.first <= at.second() => skip.until,
            Some(_) | None => skip.first,
        }));
        let since = recent.last_success.map(Wall::second);
        recent.unsettled = due_times.into_iter().filter(|due| Some(*due) > since).min();
        recent
    }

    fn add(&mut self, run: &Execution, fire: &mut FireOutcome) {
        let RunState::Ended(ending) = run.run.state else { return };
        fire.due = run.due;
        let is_replaced = ending.reason == Some(Reason::Replaced);
        if !ending.end.may_have_started() || is_replaced {
            return;
        }
        self.last = self.last.or(Some(ending));
        if !run.run.is_retry() {
            fire.started += 1;
        }
        fire.finished = fire.finished.max(ending.finished);
        if ending.end == FinalState::Succeeded {
            fire.succeeded += 1;
            if self.successes < SUCCESSES {
                self.successes += 1;
                self.longest = self.longest.max(Duration::from_millis(ending.duration_ms));
            }
        }
    }

    fn close(&mut self, fire: &FireOutcome, due_times: &mut Vec<Second>) {
        if fire.started > 0 && fire.succeeded >= fire.started {
            self.last_success = Some(fire.finished);
            return;
        }
        due_times.extend(fire.due);
        if fire.started > 0 {
            self.failures += 1;
            self.failing_since = Some(fire.finished);
        }
    }

    /// The time from which an open run of `job` takes much longer than usual. `None` if no run has
    /// started, or too few have succeeded.
    pub fn long_from(&self, job: &Job) -> Option<Second> {
        let starts = job.open_fires().flat_map(|fire| {
            let started = fire.runs.iter().filter(|run| run.state == RunState::Open);
            started.map(|run| run.not_before.unwrap_or(fire.claimed))
        });
        let first = starts.min()?;
        if let Some(warn_after) = SpecReader::new(&job.spec).warn_after().get() {
            return Some((first + warn_after).second());
        }
        let is_known = self.successes >= SUCCESSES_MIN;
        is_known.then(|| (first + (3 * self.longest).max(SPARE_MIN)).second())
    }
}

/// How long a run of `job` usually takes: the median of its last successful runs. `None` if too few
/// of the newest runs have succeeded.
pub fn usual_duration(job: &Job) -> Option<Duration> {
    let searched = job.success_durations().take(LISTED_SEARCHED_MAX);
    let mut durations: Vec<u64> = searched.flatten().take(SUCCESSES).collect();
    durations.sort_unstable();
    if durations.len() < SUCCESSES_MIN {
        return None;
    }
    Some(Duration::from_millis(durations[durations.len() / 2]))
}

/// How many of the newest ended fires of `job` were all replaced before they ended. `None` if they
/// are fewer than two, or if the job no longer replaces its runs.
pub fn replaced_in_a_row(job: &Job) -> Option<u32> {
    let runs = job.newest_executions().take(SEARCHED_MAX);
    let ended = runs.filter_map(|run| Some((run.group, run.run.outcome()?)));
    let started = ended.filter(|(_, ending)| ending.end.may_have_started());
    let replaced = started.take_while(|(_, ending)| ending.is_replaced());
    let fires: BTreeSet<Index> = replaced.map(|(group, _)| group).collect();
    let count = u32::try_from(fires.len()).ok()?;
    (count >= REPLACED_MIN && job.facts.overlap == Overlap::Replace).then_some(count)
}

/// Since when `job` has been able to run: it exists, is enabled, and has reached its `starts_at`.
fn active_since(job: &Job) -> Wall {
    let enabled = job.revisions().iter().rfind(|revision| revision.disabled);
    let later = enabled.map(|revision| revision.until).max(job.timing.starts.map(Second::wall));
    later.map_or(job.created, |later| later.max(job.created))
}

impl Scheduler {
    /// Like [`Scheduler::late_from`], but only for a job that is already expected to succeed: a due
    /// time has passed without a success, or the job itself says how often it must succeed.
    pub(super) fn overdue_from(
        &self,
        job: &Job,
        recent: &RecentRuns,
        after: u32,
    ) -> Option<Second> {
        let is_expected =
            recent.unsettled.is_some() || SpecReader::new(&job.spec).expect().get().is_some();
        if is_expected { self.late_from(job, recent, after) } else { None }
    }

    /// The time from which a success of `job` is overdue. `None` for disabled jobs, and for those
    /// that have neither `expect` nor due times of their own. While the cluster is paused, the
    /// caller must not call a job late.
    pub fn late_from(&self, job: &Job, recent: &RecentRuns, after: u32) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        match (SpecReader::new(&job.spec).expect().get(), recent.last_success) {
            (None, _) => self.late_by_schedule(job, recent, after),
            (Some(expect), Some(success)) => Some((success + expect).second()),
            // A job that is new, or whose history was cleared, first gets a chance to run.
            (Some(expect), None) => {
                let expected = (active_since(job) + expect).second();
                self.late_by_schedule(job, recent, 1).max(Some(expected))
            }
        }
    }

    /// When the `after`-th due time since the last success has passed, and its runs have had time
    /// to start and to end.
    fn late_by_schedule(&self, job: &Job, recent: &RecentRuns, after: u32) -> Option<Second> {
        let timeline = timeline(self.jobs.get(&job.id)?.plan_of(job)?, job);
        let dropped = match recent.dropped_since {
            Some(since) if recent.failures > 0 => timeline.next_after(since.second()),
            Some(_) | None => None,
        };
        let first = match dropped.into_iter().chain(recent.unsettled).min() {
            Some(first) => first,
            // Due times during a pause, or while the job was disabled, do not count.
            None => {
                let since = recent.last_success.map_or(job.decided_until, Wall::second);
                timeline.next_after(job.decided_until.max(since))?
            }
        };
        let due = (1..after).try_fold(first, |due, _| timeline.next_after(due))?;
        let start_deadline = SpecReader::new(&job.spec).start_deadline().try_get()?;
        let spare = start_deadline + (2 * recent.longest).max(SPARE_MIN);
        Some(due.plus(whole_seconds(spare)))
    }
}
