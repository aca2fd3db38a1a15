//! Reports the work that a restore passes over: a one-off time that has passed, and the due times
//! that a pause had deferred when the backup was taken. The rules are in "Restore" in
//! `docs/data.md` and "A time in the past" in `docs/callbacks.md`.
//!
//! A restore runs no past due time, and its own record reports only some ephemeral jobs. So the
//! candidates are noted while the jobs are read, and further records report them after the commit.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::{FIRST, LAST};
use bellwether_cron::one_off_time;
use bellwether_job::callback::is_callback;
use bellwether_job::traps::is_recent_one_off;
use bellwether_job::{Catchup, Counts, Kept, Spec};
use bellwether_scheduler::store::{
    DueRange, Job, JobPut, JobTiming, LatePut, OneOffResult, Record, Skip, SkipReason,
};

use crate::ApiView;
use crate::jobs::edit::overdue;
use crate::types::BackupHeader;

/// Most jobs that are reported at once.
const REPORTED_AT_ONCE: usize = 512;
/// Most deferred due times of a job that are reported.
const DEFERRED_MAX: usize = 1_000;

/// The jobs of one restore that may have work to report.
#[derive(Debug, Default)]
pub(super) struct Unrun {
    pause: Option<PauseInBackup>,
    /// By the one-off time, or else the end of the deferred time, and the name. The value is the
    /// time up to which the cluster of the backup had dealt with the job.
    jobs: BTreeMap<(Second, String), Option<Second>>,
}

#[derive(Clone, Copy, Debug)]
struct PauseInBackup {
    /// When the backup was taken.
    taken: Second,
    skips: bool,
}

impl Unrun {
    /// For the backup that begins with `header`.
    pub(super) fn of(view: &ApiView<'_>, header: &BackupHeader) -> Self {
        let own = view.state.servers().cluster.family();
        let mut pause = None;
        if header.cluster_id().is_some_and(|id| id.family() != own)
            && let Some(found) = &header.pause
        {
            pause = Some(PauseInBackup { taken: header.time.second(), skips: found.skips });
        }
        Self { pause, jobs: BTreeMap::new() }
    }

    /// Notes a job of the restore; `is_written` if it is no export. Returns whether it has a
    /// one-off time that has passed already, and is to be reported.
    pub(super) fn add(
        &mut self,
        view: &ApiView<'_>,
        spec: &Spec,
        kept: &Kept,
        is_written: bool,
    ) -> bool {
        if one_off_time(&spec.schedule).is_none() {
            if !spec.disabled && spec.catchup != Catchup::Skip {
                self.add_deferred(view, &spec.name, kept);
            }
            return false;
        }
        let Some(at) = overdue::new_time(view, spec) else { return false };
        let now = view.now.wall.second();
        let has_result = has_result(kept.counts, at);
        // A claim decides a due time, but its run may have been cut off.
        let mut done_until = kept.decided_until.map(|it| if has_result { it } else { it.plus(-1) });
        if !spec.ephemeral
            && let Some(PauseInBackup { taken, skips: true }) = self.pause
        {
            done_until = done_until.max(Some(taken));
        }
        if done_until.is_none() {
            // In an export, a time that is long past stands for "never". And a job that is
            // ephemeral may have succeeded so long ago that nothing is left of it.
            let may_be_done = spec.ephemeral
                && view.state.one_off_result(&spec.name, at) == OneOffResult::Unknown;
            if has_result || (!is_recent_one_off(at, now) && (may_be_done || !is_written)) {
                return false;
            }
        }
        self.jobs.insert((at, spec.name.clone()), done_until);
        done_until < Some(at) && overdue::has_passed(spec, now)
    }

    /// Whether the backup was taken in a pause that defers.
    pub(super) fn has_deferred(&self) -> bool {
        self.pause.is_some_and(|pause| !pause.skips)
    }

    /// Notes the job of a file, of which the backup has this `object`.
    pub(super) fn add_file_job(
        &mut self,
        view: &ApiView<'_>,
        name: &str,
        mut object: Map<String, Value>,
    ) {
        let Some(job) = view.state.job_named(name) else { return };
        let has = |key: &str, value: Value| object.get(key) == Some(&value);
        // The arrival of its file has reported a one-off time.
        if has("schedule", job.timing.schedule.clone().into())
            && one_off_time(&job.timing.schedule).is_none()
            && !has("disabled", true.into())
            && !has("catchup", "skip".into())
            && let Ok(kept) = Kept::take(&mut object)
        {
            self.add_deferred(view, name, &kept);
        }
    }

    /// Notes a recurring job that owes what the pause of the backup has deferred.
    fn add_deferred(&mut self, view: &ApiView<'_>, name: &str, kept: &Kept) {
        let Some(PauseInBackup { taken, skips: false }) = self.pause else { return };
        let Some(decided) = kept.decided_until else { return };
        // A job that exists has decided the due times since its creation.
        let until = view.state.job_named(name).map_or(taken, |it| taken.min(it.created.second()));
        if decided < until {
            self.jobs.insert((until, name.to_owned()), Some(decided));
        }
    }

    /// Forgets the jobs whose time is after the commit at `now`.
    pub(super) fn commit(&mut self, now: Second) {
        self.jobs.split_off(&(now.plus(1), String::new()));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// The records that report the next jobs. The restore must be in force, and no record about a
    /// job may wait to be applied.
    pub(super) fn take_records(&mut self, view: &ApiView<'_>) -> Vec<Record> {
        // The clock may have been set back since the commit.
        self.commit(view.now.wall.second());
        let mut records = Vec::new();
        for _ in 0..REPORTED_AT_ONCE {
            let Some(((time, name), done_until)) = self.jobs.pop_first() else { break };
            let Some(job) = view.state.job_named(&name) else { continue };
            let Some(range) = passed_over(view, job, time, done_until) else { continue };
            // No skip applies to a due time in the present pause.
            let may_skip = done_until.is_some() && view.state.owed_until(range.last) == range.last;
            // Only for a callback does a plain `rerun` repeat work that is lost.
            if one_off_time(&job.timing.schedule).is_none() {
                records.extend(skipping(view, job, range, SkipReason::WindowPassed));
            } else if may_skip && is_callback(&job.spec) {
                records.extend(skipping(view, job, range, SkipReason::Lost));
            } else {
                records.push(Record::LatePut(Box::new(LatePut::new(same_put(job), false))));
            }
        }
        records
    }
}

/// Whether the `counts` of a job may include a result for its one-off time `at`.
fn has_result(counts: Counts, at: Second) -> bool {
    match counts.last_success.max(counts.last_error).map(Wall::second) {
        Some(last) => last >= at || counts.missed_count > 0,
        None => counts.success_count > 0 || counts.error_count > 0 || counts.missed_count > 0,
    }
}

/// The due times of `job` after `done_until` that count as decided, but have no entry in its
/// history. `time` is its one-off time, or else the last one to look at.
fn passed_over(
    view: &ApiView<'_>,
    job: &Job,
    time: Second,
    done_until: Option<Second>,
) -> Option<DueRange> {
    let from = done_until.map_or(FIRST, |until| until.plus(1));
    let mut times = Vec::new();
    if one_off_time(&job.timing.schedule).is_some() {
        times.push(view.past().scheduled(job, &(FIRST..=LAST)).next().unwrap_or(time));
    } else {
        let until = view.state.owed_until(time);
        times.extend(view.past().scheduled(job, &(from..=until)).take(DEFERRED_MAX));
    }
    times.retain(|due| (from..=job.decided_until).contains(due));
    let first = *times.first()?;
    let last = *times.last()?;
    let has_entry = job.skips().any(|it| it.skip.first <= last && first <= it.skip.until)
        || job.executions().any(|it| it.due.is_some_and(|due| (first..=last).contains(&due)));
    if has_entry || job.facts.disabled {
        return None;
    }
    Some(DueRange { first, last, count: u32::try_from(times.len()).ok()?, more: false })
}

/// The records that add `range` to the history of `job`.
///
/// A skip applies only to undecided due times, so the first record moves the mark back. Until the
/// last one, the job also starts only after its former mark: a leader that gets just the first
/// record must not catch up these due times.
fn skipping(view: &ApiView<'_>, job: &Job, range: DueRange, reason: SkipReason) -> [Record; 3] {
    let DueRange { first, last, count, more } = range;
    let after = first.plus(-1);
    let timing = JobTiming { starts: Some(job.decided_until.plus(1)), ..(*job.timing).clone() };
    let skip = Skip {
        job: job.id,
        clock_era: view.state.clock_era(),
        after,
        until: last,
        first,
        count,
        more,
        reason,
        parent: None,
        node: None,
    };
    [
        Record::JobPut(JobPut { timing, mark: Some(after), ..same_put(job) }),
        Record::Skip(skip),
        Record::JobPut(JobPut { mark: Some(job.decided_until), ..same_put(job) }),
    ]
}

/// The record that stores `job` as it is.
fn same_put(job: &Job) -> JobPut {
    JobPut {
        name: job.name.to_string(),
        spec: job.spec.to_vec(),
        timing: (*job.timing).clone(),
        facts: job.facts,
        mark: None,
        anchor: None,
    }
}
