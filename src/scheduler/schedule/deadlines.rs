//! When a success of a job is overdue, and when one of its runs takes much longer than usual.
//!
//! Only the scheduler knows the rhythm of a job. It computes the deadlines, so that an alert needs
//! no threshold of its own. Everything comes from the replicated state: a new leader finds the same
//! deadlines.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::RunId;
use bellwether_base::time::{Second, Wall};
use bellwether_job::{ParentOn, SpecReader, Spread};

use super::{Scheduler, earliest, rules, timeline, whole_seconds};

use crate::store::{
    ANCESTORS_MAX, Closure, DueTime, Ending, Execution, FinalState, Fire, FireKind, FireTrigger,
    Job, JudgedDueTime, Killed, Overlap, Reason, Removed, Role, SkipReason, State, Status,
};

/// How many of the last successful runs say how long a run takes.
const SUCCESSES: usize = 20;
/// With fewer successful runs than this, the usual duration of a run is unknown.
const SUCCESSES_MIN: usize = 3;
/// The time after which a run is long if the usual duration is unknown.
const LONG_WITHOUT_HISTORY: Duration = Duration::from_hours(6);
/// How many of the newest runs [`usual_duration`] searches for successes. The number is small,
/// because a list of runs calls that function for each row.
const LISTED_SEARCHED_MAX: usize = 100;
/// The least time that is allowed for a run, however short the last ones were.
const SPARE_MIN: Duration = Duration::from_mins(1);
/// With this many replaced fires in a row, a job has too little time for its runs.
const REPLACED_MIN: u32 = 2;
/// Most runs of one job that are searched. Older ones count as dropped from the history.
const SEARCHED_MAX: usize = 1_000;

/// A function that returns since when an open run has been running, if that is known.
pub type RunStarts<'a> = &'a dyn Fn(&Execution) -> Option<Wall>;

/// A [`RunStarts`] that takes every open run as running since its recorded start. It yields the
/// earliest time from which a run can be long.
pub fn earliest_start(execution: &Execution) -> Option<Wall> {
    Some(execution.recorded_start())
}

/// A summary of the due times of a job since its last success. A due time that has failed on one of
/// its nodes counts as failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RecentRuns {
    /// When the last successful due time ended.
    pub last_success: Option<Wall>,
    /// How many due times have failed since then. The history may have dropped further ones.
    pub failures: u32,
    /// When the first of them failed.
    pub failing_since: Option<Wall>,
    /// The most severe run of the due time that is [`Job::last_result`].
    pub last: Option<(RunId, Ending)>,
    /// The number of the last successful runs, at most [`SUCCESSES`].
    successes: usize,
    /// The duration of the longest of these runs.
    longest: Duration,
    /// The first decided due time that the last success does not cover: it has failed, was missed,
    /// or its runs are open.
    uncovered: Option<Second>,
    /// When the `uncovered` due time could start, if it is being caught up or was held.
    may_start: Option<Second>,
    /// The earliest start, since the last success, of a run that has ended without doing its work.
    first_start: Option<Wall>,
    /// Whether the history is full and has no success. It may then have dropped a run that started
    /// before `first_start`.
    is_cut_short: bool,
    /// No success is expected of the due times that had ended by this time. It is the latest of: an
    /// acknowledgement, the removal of a node with an incident, the end of a run that had nothing
    /// to do, the postponement of a missed one-off job, and a kill that is not
    /// [owed](crate::store::Incidents::is_kill_owed).
    excused: Option<Wall>,
    /// Whether a due time has had nothing to do. No success is then expected of older due times,
    /// except of killed ones.
    was_idle: bool,
    /// Whether somebody has killed a run of a due time that is not excused.
    has_kill: bool,
    /// Set if the history has dropped runs since the last success: the time of that success, or
    /// else of the job's creation. The first due time after it is then computed from the schedule.
    pub(super) dropped_since: Option<Wall>,
}

impl RecentRuns {
    /// Reads the due times of `job`, newest first, as far as needed.
    pub fn of(job: &Job) -> Self {
        Self::dismissed(job, dismissed_at(job))
    }

    /// The same if the undone work of `job` was last dismissed `at` that time.
    fn dismissed(job: &Job, at: Option<Wall>) -> Self {
        let excused = at.max(last_removal(job, Removed::Time));
        let mut recent = Self { excused, ..Self::default() };
        for duration_ms in job.success_durations().take(SEARCHED_MAX).flatten().take(SUCCESSES) {
            recent.successes += 1;
            recent.longest = recent.longest.max(Duration::from_millis(duration_ms));
        }
        let mut searched_runs = 0;
        let mut counted_runs = 0;
        let mut uncovered = Vec::new();
        let mut success_is_rerun = false;
        // A later run with nothing to do has not done the work of a killed one.
        let mut killed = None;
        for JudgedDueTime { due, verdict } in job.verdicts() {
            if searched_runs >= SEARCHED_MAX {
                break;
            }
            searched_runs += due.runs.iter().filter(|run| run.role != Role::Pending).count();
            counted_runs += due.executions().filter(|execution| is_counted(execution)).count();
            if verdict.is_some() && recent.failures == 0 {
                recent.last = due.worst_started();
            }
            match verdict {
                Some(Status::Success) => {
                    recent.last_success = due.finished();
                    success_is_rerun = due.reruns() > 0;
                    continue;
                }
                Some(_) => recent.add_failure(&due),
                None if job.is_other_work(&due) => {}
                None if !due.is_open() && due.is_done() => recent.add_idle(&due),
                None => {}
            }
            if !recent.was_idle && is_expected_in_time(job, &due) {
                recent.add_uncovered(job, &due);
                uncovered.push(due);
            } else if is_expected_in_time(job, &due) && has_owed_kill(job, &due, excused) {
                killed = Some(due.at);
            }
        }
        recent.is_cut_short =
            recent.last_success.is_none() && !recent.was_idle && job.has_full_history();
        if recent.last_success.is_none() && has_more_results_than(job, counted_runs) {
            let ran = uncovered.iter().filter(|due| due.skip.is_none() && !due.is_open());
            recent.add_dropped(job, ran.map(|due| due.at.wall()).min());
        }
        recent.add_overtaken(job);
        let killed = killed.filter(|at| Some(at.wall()) > recent.last_success);
        recent.has_kill |= killed.is_some();
        recent.uncovered = earliest(recent.first_uncovered(&uncovered, success_is_rerun), killed);
        for fire in job.open_fires().filter(|fire| fire.due == recent.uncovered) {
            if fire.kind == FireKind::CaughtUp {
                recent.may_start = recent.may_start.or(Some(fire.claimed.second()));
            }
            if fire.is_roll() {
                let turns = fire.runs.iter().filter(|run| !run.is_retry());
                let newest_turn = turns.filter_map(|run| run.not_before).max();
                recent.may_start = recent.may_start.max(newest_turn.map(Wall::second));
            }
            // The time for which its runs were held does not count.
            let enabled = job.revisions().iter().filter(|it| it.disabled).map(|it| it.until).max();
            if enabled > Some(fire.claimed) {
                recent.may_start = recent.may_start.max(enabled.map(Wall::second));
            }
        }
        recent
    }

    /// Adds the next older due time that has failed.
    fn add_failure(&mut self, due: &DueTime<'_>) {
        let is_overtaken = self.last_success.is_some();
        let failed_at = if is_overtaken { due.finished() } else { due.first_failure() };
        self.failures += 1;
        self.failing_since = earliest(self.failing_since, failed_at);
    }

    /// Adds the failures of older due times that have ended after the last success.
    fn add_overtaken(&mut self, job: &Job) {
        for due in job.overtaken_failures() {
            if self.failures == 0 {
                self.last = due.worst_started();
            }
            self.add_failure(&due);
        }
    }

    /// Adds a due time that has had nothing to do. Like a success, it covers the due times that
    /// have passed while it ran.
    fn add_idle(&mut self, due: &DueTime<'_>) {
        self.was_idle = true;
        if due.reruns() == 0 {
            self.excused = self.excused.max(due.finished());
        }
    }

    /// Adds the next older due time that lacks a success.
    fn add_uncovered(&mut self, job: &Job, due: &DueTime<'_>) {
        if let Some((run, ending)) = due.worst()
            && ending.is_killed_on_request()
            && !job.incidents().is_kill_owed(run.end_record())
        {
            self.excused = self.excused.max(Some(ending.finished));
        }
        if due.executions().any(|it| is_killed(it) && Some(it.claimed) > self.excused) {
            self.has_kill = true;
        }
        for ending in due.executions().filter_map(|execution| execution.run.outcome()) {
            if ending.was_tried() && !ending.is_done() && Some(ending.finished) > self.excused {
                self.first_start = earliest(self.first_start, Some(ending.started));
            }
        }
    }

    /// Whether the job will become late because a run was killed, or is being killed.
    pub fn has_owed_kill(&self) -> bool {
        self.has_kill && self.uncovered.is_some()
    }

    /// The number of failures, unless the history has dropped some.
    pub fn exact_failures(&self) -> Option<u32> {
        if self.dropped_since.is_some() { None } else { Some(self.failures) }
    }

    /// Completes the last success and the failures from the counters of `job`, because the history
    /// has dropped runs. `oldest` is the oldest due time whose ended runs the history still has.
    fn add_dropped(&mut self, job: &Job, oldest: Option<Wall>) {
        let counts = job.counts();
        self.last_success = match (counts.last_success, oldest) {
            (Some(success), Some(oldest)) => Some(success.min(oldest)),
            (success, _) => success,
        };
        self.dropped_since = Some(self.last_success.unwrap_or(job.created));
        if self.failures == 0 && job.status().is_failure() {
            self.failures = 1;
            self.failing_since = counts.last_error;
        }
    }

    /// The first of the `newer` due times that the last success does not cover. A success covers
    /// the due times that passed while it ran: a run from 01:00 to 03:30 covers 02:00 and 03:00.
    ///
    /// If the success `is_rerun`, it may have run long after its own due time. Of the due times
    /// before its end, it then covers only the skipped ones.
    fn first_uncovered(&self, newer: &[DueTime<'_>], is_rerun: bool) -> Option<Second> {
        let success = self.last_success.map(Wall::second);
        let is_after_success = |at: Second| success.is_none_or(|success| at > success);
        let mut first_uncovered = None;
        for due in newer {
            let mut first = due.range().map_or(due.at, |skip| skip.first);
            if let Some(excused) = self.excused.map(Wall::second)
                && (!due.is_open() || due.reruns() > 0)
            {
                if due.at <= excused {
                    continue;
                }
                first = first.max(excused);
            }
            let survives_rerun = is_rerun && due.outcome() != Some(FinalState::Skipped);
            if is_after_success(first) {
                first_uncovered = earliest(first_uncovered, Some(first));
            } else if is_after_success(due.at) || survives_rerun {
                first_uncovered = earliest(first_uncovered, Some(due.at));
            }
        }
        first_uncovered
    }

    /// The run of `job` that has been running longest, and the time from which it takes much longer
    /// than usual. `None` if no run is known to be running.
    pub fn long_run(&self, job: &Job, starts: RunStarts<'_>) -> Option<(Second, RunId)> {
        let (started, run) = oldest_process(job.open_fires(), starts)?;
        Some(((started + self.time_allowed(job, run)).second(), run))
    }

    /// Until when a live process keeps `job` from being late. The time counts from the first start
    /// since the last success. Otherwise a job whose runs are all cut off and started again would
    /// never be late.
    fn postponed_until(&self, job: &Job, starts: RunStarts<'_>) -> Option<Second> {
        let scheduled = job.open_fires().filter(|fire| fire.kind != FireKind::OtherWork);
        let (started, run) = oldest_process(scheduled, starts)?;
        let mut first = self.first_start.map_or(started, |first| first.min(started));
        if self.first_start.is_some() && self.is_cut_short {
            first = first.min(self.last_success.max(self.excused).unwrap_or(job.created));
        }
        rules::process_postpones_late().then(|| (first + self.time_allowed(job, run)).second())
    }

    /// How long `run` may take before it counts as long.
    fn time_allowed(&self, job: &Job, run: RunId) -> Duration {
        if let Some(warn_after) = SpecReader::new(&job.spec).warn_after().get() {
            return warn_after;
        }
        // If a later run has already succeeded, this one success is enough to judge `run`.
        let has_newer_success = self.last.is_some_and(|(last, ending)| {
            last.group > run.group && ending.end == FinalState::Succeeded
        });
        let is_known = self.successes >= SUCCESSES_MIN || has_newer_success;
        (3 * self.longest).max(if is_known { SPARE_MIN } else { LONG_WITHOUT_HISTORY })
    }
}

/// The run of `fires` that has been running longest, and since when.
fn oldest_process<'a>(
    fires: impl Iterator<Item = &'a Fire>,
    starts: RunStarts<'_>,
) -> Option<(Wall, RunId)> {
    let starts = if rules::long_run_has_process() { starts } else { &earliest_start };
    let open = fires.flat_map(Fire::executions).filter(|it| it.run.state.is_admitted());
    open.filter_map(|execution| Some((starts(&execution)?, execution.id()))).min()
}

/// Until when a lock keeps `job` from being late: until the run that holds the lock has passed its
/// start deadline, and is long if it has a process. That run is one for which `job` waits, or else
/// its own. `None` if `job` neither waits for a lock nor holds one.
fn lock_deadline(state: &State, job: &Job, starts: RunStarts<'_>) -> Option<Second> {
    let run = match job.lock_waiter() {
        Some(waiter) => state.awaited_lock(waiter)?.1.last()?,
        None => job.open_runs().filter(|run| state.held_lock(*run).is_some()).last()?,
    };
    let holder = state.job_or_deleted(state.open_run(run)?)?;
    let execution = holder.execution(run)?;
    let start_deadline = SpecReader::new(&holder.spec).start_deadline().try_get()?;
    let mut deadline = execution.recorded_start() + start_deadline;
    if let Some(started) = starts(&execution) {
        deadline = deadline.max(started + RecentRuns::of(holder).time_allowed(holder, run));
    }
    Some(deadline.second())
}

/// When undone work of `job` was last acknowledged, or went with its node.
fn dismissed_at(job: &Job) -> Option<Wall> {
    let mut excused = None;
    if rules::acknowledged_work_is_excused() {
        excused = job.incidents().acknowledged_at();
    }
    if rules::removed_work_is_excused() {
        excused = excused.max(last_removal(job, Removed::Node));
    }
    excused
}

/// When such a removal last ended an incident of `job`.
fn last_removal(job: &Job, removed: Removed) -> Option<Wall> {
    let mut ends = job.incidents().ended().iter().filter_map(|incident| incident.end.as_ref());
    ends.rfind(|end| end.closure == Closure::Gone(removed)).map(|end| end.at)
}

/// Whether a kill has left the work of `due` undone, and that was not `dismissed` since.
fn has_owed_kill(job: &Job, due: &DueTime<'_>, dismissed: Option<Wall>) -> bool {
    let is_owed = |(run, ending): (&Execution, Ending)| {
        ending.is_killed_on_request() && job.incidents().is_kill_owed(run.end_record())
    };
    Some(due.at.wall()) > dismissed && due.results().any(is_owed)
}

fn is_killed(execution: &Execution) -> bool {
    match execution.run.outcome() {
        Some(ending) => ending.is_killed_on_request(),
        None => execution.run.killed == Killed::OnRequest,
    }
}

/// Whether the job's counters of successes and errors include the run. They do as soon as the run
/// has ended, even if its fire is still open.
fn is_counted(execution: &Execution) -> bool {
    let Some(ending) = execution.run.outcome() else { return false };
    !execution.run.retried && (ending.end == FinalState::Succeeded || ending.is_error())
}

/// Whether the schedule expects a success of `due`. A due time that has only reruns does not count:
/// it may be a backfill, which has no deadline. Nor does the former time of a callback.
fn is_expected_in_time(job: &Job, due: &DueTime<'_>) -> bool {
    let is_scheduled = matches!(due.trigger(), FireTrigger::Schedule | FireTrigger::Catchup);
    let is_cancelled =
        due.worst().is_some_and(|(_, ending)| ending.reason == Some(Reason::Suspended))
            || due.range().is_some_and(|skip| skip.reason == SkipReason::Paused);
    let is_postponed = !due.is_open() && job.is_postponed_from(due.at);
    is_scheduled && !is_cancelled && !is_postponed
}

/// Whether `job` has counted more successes and errors than this number of `runs` explains.
fn has_more_results_than(job: &Job, runs: usize) -> bool {
    // The due times that a recovery has given up count as errors, but have no runs.
    let lost_skips = job.skips().filter(|entry| entry.skip.reason == SkipReason::Lost);
    let lost: u64 = lost_skips.map(|entry| u64::from(entry.skip.count)).sum();
    let counts = job.counts();
    counts.success_count + counts.error_count > runs as u64 + lost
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

/// How many of the newest fires of `job` in a row were cut off by `concurrency = replace`. `None`
/// if they are fewer than two, or if the job no longer replaces its runs.
pub fn replaced_in_a_row(job: &Job) -> Option<u32> {
    if job.facts.overlap != Overlap::Replace {
        return None;
    }
    let mut replaced_fires = BTreeSet::new();
    for execution in job.newest_executions().take(SEARCHED_MAX) {
        let Some(ending) = execution.run.outcome() else { continue };
        if ending.is_replaced() {
            replaced_fires.insert(execution.group);
        } else if ending.end.may_have_started() {
            break;
        }
    }
    let count = u32::try_from(replaced_fires.len()).ok()?;
    if count >= REPLACED_MIN { Some(count) } else { None }
}

/// Since when `job` has been able to run: it exists, is enabled, and has reached its `starts_at`.
fn active_since(job: &Job) -> Wall {
    let mut since = job.created;
    if let Some(disabled) = job.revisions().iter().rfind(|revision| revision.disabled) {
        since = since.max(disabled.until);
    }
    if let Some(starts) = job.timing.starts {
        since = since.max(starts.wall());
    }
    since
}

/// The ancestor whose deadline applies to a child job without its own `expect`: the nearest one
/// with `expect`, or else the first job of the chain.
pub fn deadline_source<'a>(state: &'a State, job: &'a Job) -> Option<&'a Job> {
    let now = state.newest_wall().second();
    let mut source = job;
    for _ in 0..ANCESTORS_MAX {
        if source.timing.parent.is_empty() || !SpecReader::new(&source.spec).expect().is_default() {
            return if source.id == job.id { None } else { Some(source) };
        }
        // A job for failures has no work while its parent is only late.
        if !source.is_enabled_at(now) || source.parent_on() == ParentOn::Failure {
            return None;
        }
        source = state.job_named(&source.timing.parent)?;
    }
    None
}

/// The job whose runs say whether `job` is late, with these runs.
fn judged_job<'a>(state: &'a State, job: &'a Job, recent: &RecentRuns) -> (&'a Job, RecentRuns) {
    match deadline_source(state, job) {
        Some(source) => (source, RecentRuns::of(source)),
        None => (job, *recent),
    }
}

impl Scheduler {
    /// Like [`Scheduler::success_due`], but only for a job that is already expected to succeed: a
    /// due time has passed without a success, or the job itself says how often it must succeed.
    pub(super) fn overdue_from(
        &self,
        state: &State,
        job: &Job,
        recent: &RecentRuns,
        starts: RunStarts<'_>,
        after: u32,
    ) -> Option<Second> {
        let (job, recent) = judged_job(state, job, recent);
        let is_expected =
            recent.uncovered.is_some() || SpecReader::new(&job.spec).expect().get().is_some();
        if is_expected { self.own_late_from(state, job, &recent, starts, after) } else { None }
    }

    /// Whether `job`, which is late, would no longer be so if it were acknowledged `now`. That
    /// excuses neither an ancestor nor a due time that is still open.
    pub fn acknowledgement_ends_lateness(
        &self,
        state: &State,
        job: &Job,
        starts: RunStarts<'_>,
        now: Wall,
    ) -> bool {
        if deadline_source(state, job).is_some() {
            return false;
        }
        if SpecReader::new(&job.spec).expect().get().is_some() {
            return true;
        }
        let recent = RecentRuns::dismissed(job, Some(now));
        self.overdue_from(state, job, &recent, starts, 1).is_none_or(|from| from > now.second())
    }

    /// The time from which a success of `job` is overdue. `None` for disabled jobs, and for those
    /// that have no `expect`, due times or [`deadline_source`]. While the cluster is paused, the
    /// caller must not call a job late.
    pub fn success_due(
        &self,
        state: &State,
        job: &Job,
        recent: &RecentRuns,
        starts: RunStarts<'_>,
        after: u32,
    ) -> Option<Second> {
        let (job, recent) = judged_job(state, job, recent);
        self.own_late_from(state, job, &recent, starts, after)
    }

    /// [`Scheduler::success_due`] if no process is alive.
    pub fn late_from(
        &self,
        state: &State,
        job: &Job,
        recent: &RecentRuns,
        after: u32,
    ) -> Option<Second> {
        self.success_due(state, job, recent, &|_| None, after)
    }

    fn own_late_from(
        &self,
        state: &State,
        job: &Job,
        recent: &RecentRuns,
        starts: RunStarts<'_>,
        after: u32,
    ) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        let mut recent = *recent;
        // The time for which a pause has kept its runs waiting does not count.
        if let Some(oldest) = job.open_fires().find(|fire| fire.due == recent.uncovered)
            && let Some(resumed) = state.last_deferral_end()
            && oldest.claimed < resumed
            && oldest.runs.iter().any(|run| run.not_before >= Some(resumed))
        {
            recent.may_start = recent.may_start.max(Some(resumed.second()));
        }
        let recent = &recent;
        let last_done = recent.last_success.max(dismissed_at(job));
        match (SpecReader::new(&job.spec).expect().get(), last_done) {
            (None, _) => {
                let mut late_from = Some(self.late_by_schedule(job, recent, after)?);
                if recent.first_start.is_none() {
                    late_from = late_from.max(lock_deadline(state, job, starts));
                }
                late_from.max(recent.postponed_until(job, starts))
            }
            (Some(expect), Some(success)) => Some((success + expect).second()),
            // A job that is new, or whose history was cleared, first gets a chance to run.
            (Some(expect), None) => {
                let expected = (active_since(job) + expect).second();
                if recent.was_idle {
                    return Some(expected);
                }
                self.late_by_schedule(job, recent, 1).max(Some(expected))
            }
        }
    }

    /// When `job` becomes late by its schedule: at the `after`-th due time since the last success,
    /// plus the time that its runs may take to start and to end.
    fn late_by_schedule(&self, job: &Job, recent: &RecentRuns, after: u32) -> Option<Second> {
        let timeline = timeline(self.jobs.get(&job.id)?.plan_of(job)?, job);
        let dropped = match recent.dropped_since {
            Some(since) if recent.failures > 0 => {
                timeline.next_after(recent.excused.map_or(since, |at| at.max(since)).second())
            }
            Some(_) | None => None,
        };
        let first = match earliest(dropped, recent.uncovered) {
            Some(first) => first,
            // Due times during a pause, or while the job was disabled, do not count.
            None => {
                let since = recent.last_success.map_or(job.decided_until, Wall::second);
                timeline.next_after(job.decided_until.max(since))?
            }
        };
        let mut due = first;
        for _ in 1..after {
            due = timeline.next_after(due)?;
        }
        let start_deadline = SpecReader::new(&job.spec).start_deadline().try_get()?;
        let spread = Spread::of(&job.spec).map_or(Duration::ZERO, |spread| spread.0);
        let spare = spread + start_deadline + (2 * recent.longest).max(SPARE_MIN);
        let may_start = recent.may_start.map_or(due, |at| at.max(due));
        Some(may_start.plus(whole_seconds(spare)))
    }
}
