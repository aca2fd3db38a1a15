//! Decides what each job does after the clock was set back, when its due times are decided up to a
//! time that is now in the future.
//!
//! As in cron(8), a job whose hour field begins with `*` or `?` follows elapsed time, and so does
//! `@every`: after the clock was set back a little, such a job goes on at once. Fixed times that
//! were decided are not repeated, so the other jobs wait until the clock has passed them. A job
//! that was created or changed by the wrong clock has decided nothing, so it does not wait.
//!
//! If the clock then jumps forward again, the due times that were decided before the first step are
//! not decided a second time.

use bellwether_base::ident::JobId;
use bellwether_base::time::{Now, Second, Wall};

use super::{JobTimeline, Scheduler, rules, timeline};
use crate::store::{ClockReturn, Job, RELEASE, Record, State};

/// How many seconds a job may be decided ahead of the clock before the clock counts as set back.
/// The clocks of two leaders may differ by almost as much.
const AHEAD_MAX: i64 = 10;
/// Even a job that follows elapsed time does not repeat its last decided due time if that is its
/// next due time, and at most this many seconds away.
pub(super) const SAME_WITHIN: i64 = 60;
/// No job waits longer than this, in seconds. A job may be decided further ahead if it was restored
/// from the backup of a machine with a wrong clock.
pub(super) const WAIT_MAX: i64 = 3 * 3_600;

/// The jobs that would have to wait because the clock was set back.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SetBackJobs {
    /// The jobs that go on at once, in order of id.
    pub continuing: Vec<JobId>,
    /// The number of jobs that wait.
    pub waiting: usize,
    /// When the last of them goes on.
    pub until: Option<Second>,
    /// Whether the start of the current pause is now in the future.
    pub is_pause_ahead: bool,
}

impl Scheduler {
    /// Finds the jobs that were decided ahead of the clock, if this was not checked since the clock
    /// was set, or since this node began to lead.
    pub fn set_back(&mut self, state: &State, now: Now) -> Option<SetBackJobs> {
        if !self.checks_clock || self.is_behind() {
            return None;
        }
        self.checks_clock = false;
        let now = now.wall.second();
        let is_ahead = |decided: Second| decided - now > AHEAD_MAX;
        let is_pause_ahead = state.paused().is_some_and(|paused| is_ahead(paused.since));
        let mut found = SetBackJobs { is_pause_ahead, ..SetBackJobs::default() };
        for job in state.jobs().filter(|job| is_ahead(job.decided_until.max(job.anchor))) {
            let plan = self.jobs.get(&job.id).and_then(|scheduled| scheduled.plan_of(job));
            let Some(plan) = plan else { continue };
            if job.waits_for_start() {
                continue;
            }
            let timeline = timeline(plan, job);
            if timeline.may_continue(job, now) {
                found.continuing.push(job.id);
            } else if !job.facts.disabled
                && timeline.next_after(now).is_some_and(|due| due <= job.decided_until)
            {
                found.waiting += 1;
                found.until = found.until.max(Some(job.decided_until));
            }
        }
        let is_new = found.until.is_some() && found.until != self.waits_until;
        self.waits_until = found.until;
        let needs_record = !found.continuing.is_empty() || is_pause_ahead;
        if is_new || needs_record { Some(found) } else { None }
    }

    /// After the clock was set back and has jumped forward again, the record that marks the due
    /// times of `job` in between as decided. The same after an update of its time zone. `None` if
    /// they are to be decided in the ordinary way.
    pub(super) fn clock_return(
        &self,
        state: &State,
        job: &Job,
        timeline: &JobTimeline<'_>,
        now: Second,
    ) -> Option<Record> {
        let first = timeline.next_after(job.decided_until)?;
        let now = state.owed_until(now);
        let release = RELEASE.second();
        let until = if timeline.schedule.is_once() && job.has_run_before_step(first) {
            first
        } else if first <= self.nothing_due_until(job) {
            self.nothing_due_until(job).min(now)
        } else if first >= self.live_since {
            return None;
        } else if let Some(until) = job.decided_before_step(now) {
            until
        } else if job.decided_until < release && release <= now && !timeline.schedule.is_once() {
            // The job was last decided at a time before the release of this program, so that clock
            // was wrong. The job did not exist between that time and the jump, unless it was
            // waiting for its `starts_at` then, which leaves no former mark.
            let jump = self.live_since.min(now).plus(-1);
            let has_waited = job.created >= RELEASE && job.timing.starts.is_some();
            if has_waited { jump.min(job.created.second()) } else { jump }
        } else {
            return None;
        };
        let is_wanted = until > job.decided_until && rules::clock_return_is_noticed();
        if !is_wanted {
            return None;
        }
        let clock_era = state.clock_era();
        Some(Record::ClockReturned(ClockReturn { job: job.id, clock_era, until }))
    }

    /// Whether a job still waits because the clock was set back.
    pub fn waits_for_clock(&self, now: Now) -> bool {
        self.waits_until.is_some_and(|until| until > now.wall.second())
    }
}

/// The latest time in the records of `state`, if `now` is behind it by more than the clocks of two
/// leaders may differ.
pub fn clock_behind(state: &State, now: Wall) -> Option<Wall> {
    let latest = state.latest_known_wall();
    if latest.second() - now.second() > AHEAD_MAX { Some(latest) } else { None }
}

impl JobTimeline<'_> {
    /// Whether `job` may go on at once although it was decided until after `now`.
    fn may_continue(&self, job: &Job, now: Second) -> bool {
        let mark = job.decided_until;
        let Some(next) = self.next_after(now).filter(|&due| due <= mark) else {
            return job.anchor > now && self.schedule.is_every();
        };
        if mark - now > WAIT_MAX {
            return true;
        }
        if self.schedule.follows_elapsed_time() {
            return next < mark || mark - now > SAME_WITHIN;
        }
        let decided = job.executions().filter_map(|execution| execution.due);
        let skipped = job.skips().map(|entry| entry.skip.until);
        let is_due = self.next_after(mark.plus(-1)) == Some(mark);
        !is_due && decided.chain(skipped).max() <= Some(now)
    }
}
