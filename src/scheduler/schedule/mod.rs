//! Decides which due times of a job lead to a run, and which are skipped.
//!
//! On the leader, this module keeps one alarm and one *plan*, the parsed schedule, for each job. It
//! does not start runs itself. It returns `Claim` and `Skip` records, and checks a job again only
//! after these records are applied, so each due time is decided exactly once and in order. The node
//! passes in the state, the time, the time zones, and which nodes are reachable.

mod absence;
mod backlog;
mod budget;
mod catchup;
mod chained;
mod deadlines;
mod decide;
mod fire;
mod forecast;
mod health;
mod held;
mod lacking;
mod past;
mod rerun;
mod rules;
mod set_back;
mod targets;
mod undecided;
pub(crate) mod unsent;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::{Now, Second, Wall};
use bellwether_base::timer::TimerQueue;
use bellwether_cron::civil::local_second;
use bellwether_cron::{self as cron, JobTraits, Schedule, Zone, Zones};
use bellwether_job::{Catchup, Spec};

use crate::store::{DueRange, Job, JobCursor, JobTiming, Record, SkipReason, State, Unapplied};

pub use crate::store::selection::{any_node_fits, fits, is_common_tag, is_node_of, tags_of};
use backlog::{Backlog, runs_in};
pub use budget::Budget;
pub use catchup::policy::NO_END;
pub use catchup::{AwaitedCatchup, CatchupView, NodeCatchups, awaited_catchup, awaited_catchups};
pub use deadlines::{
    RecentRuns, RunStarts, deadline_source, earliest_start, replaced_in_a_row, usual_duration,
};
pub use fire::NODES_WITHIN;
use fire::{NodeWait, Reach};
pub use forecast::Recovery;
pub use health::JobHealth;
pub use held::{is_job_held, is_miss_held};
pub use lacking::{Repeated, Unsuccessful, after_parent, is_open, next_of_second};
pub use past::PastTimes;
pub use rerun::{RERUNS_MAX, Rerun, rerun_inputs};
pub(crate) use rules::gives_way;
pub use set_back::{SetBackJobs, clock_behind};
pub(crate) use targets::choose_other;
pub use targets::{
    NODE_TAG, NodeReach, TargetChoice, choose as choose_targets, departed_nodes,
    nodes_after_parent, wanted_nodes, why_no_node,
};

/// Most jobs that one call of [`Scheduler::poll`] checks. The next call checks the others, so that
/// many jobs with the same due time do not delay heartbeats and API responses.
pub(crate) const JOBS_PER_POLL: usize = 256;
/// Most claims of one job in one decision.
pub(crate) const CLAIMS_PER_DECISION: usize = 100;
/// How many jobs the leader passes to one call of [`Scheduler::step`]. Parsing their schedules
/// takes a few milliseconds.
pub const READ_AT_ONCE: usize = 2_048;
/// How many unused plans may be kept, in addition to two for each job.
const SPARE_PLANS_MAX: usize = 64;
/// How many alarms may be kept, in addition to two for each job.
const STALE_ALARMS_MAX: usize = 64;
/// Bounds, in seconds, of the default catch-up window, which is half the time to the next due time.
const WINDOW_MIN: i64 = 60;
const WINDOW_MAX: i64 = 12 * 3_600;

/// The part of `spec` that determines the due times of the job.
pub fn timing(spec: &Spec) -> JobTiming {
    // A job with a parent has no due times of its own, whatever its schedule says.
    let own = |text: &String| if spec.parent_job.is_empty() { text.clone() } else { String::new() };
    JobTiming {
        schedule: own(&spec.schedule),
        timezone: own(&spec.timezone),
        parent: spec.parent_job.clone(),
        starts: spec.starts_at.map(Wall::second),
        expires: spec.expires_at.map(Wall::second),
    }
}

/// The leader's schedule of all jobs.
#[derive(Debug, Default)]
pub struct Scheduler {
    /// The plans, by the address of their timing. Jobs with the same timing share one copy of it,
    /// so no texts need to be compared. The address stays valid, because the plan owns the timing.
    plans: BTreeMap<*const JobTiming, Rc<ParsedTiming>>,
    jobs: BTreeMap<JobId, Scheduled>,
    alarms: TimerQueue<Second, (JobId, u64)>,
    next_token: u64,
    /// For the jobs whose time zone has got a smaller offset: the time in which the local clock
    /// repeats what was decided by the former rules.
    decided_locally: BTreeMap<JobId, Range<Second>>,
    /// Jobs without a plan, because their time zone is missing or their schedule or definition
    /// can't be read.
    unplanned: BTreeSet<JobId>,
    /// The `unplanned` jobs whose schedule or definition can't be read.
    unreadable: BTreeSet<JobId>,
    /// The `unplanned` jobs that [`Scheduler::take_unplanned`] has not yet returned.
    unreported: BTreeSet<JobId>,
    /// After a restore: the plans of the jobs that this scan has not reached are outdated.
    outdated: JobCursor,
    /// The time since which this leader has checked all due times without interruption.
    live_since: Second,
    /// Whether [`Scheduler::set_back`] must look for jobs that are decided ahead of the clock: the
    /// clock was set, jobs were restored, or this node has just become leader.
    checks_clock: bool,
    /// After the clock was set back, the time until which some job still waits.
    waits_until: Option<Second>,
    /// The ends of parent jobs up to this record start no child. It is 0 unless a test injects a
    /// fault.
    forgotten: Index,
    /// The fires that wait for reachable nodes. The index in the key is 0 for the first undecided
    /// due time of a job. For the fire of a child, it is that of the record that ended the parent
    /// job.
    waits: BTreeMap<(JobId, Index), NodeWait>,
    /// The child jobs that may have pending fires which are not in `waits`.
    followers: BTreeSet<JobId>,
    /// `None` while there is room for everything that is due.
    backlog: Option<Backlog>,
    /// When the waiting fires are to be tried again, because a node has connected. `waits_retried`
    /// is the time of the last such try.
    retry_waits_at: Option<Second>,
    waits_retried: Second,
}

/// The decision of the scheduler about one job.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decision {
    /// The records to append, in order.
    pub records: Vec<Record>,
    /// Whether more due times must be decided after these records are applied.
    pub more: bool,
}

/// A parsed schedule with its time zone. All jobs with the same timing share it.
#[derive(Debug)]
struct ParsedTiming {
    schedule: Schedule,
    zone: Zone,
    /// The last argument and result of [`JobTimeline::next_after`]. All jobs with this plan share
    /// this cache.
    gap: Cell<Option<(Second, Second)>>,
    timing: Rc<JobTiming>,
}

#[derive(Debug)]
struct Scheduled {
    /// `None` while the zone is missing, or the schedule or the definition can't be read.
    plan: Option<Rc<ParsedTiming>>,
    /// Identifies the current alarm. Alarms with other tokens are outdated and ignored.
    token: u64,
}

impl Scheduled {
    /// The plan of `job`, unless the job has a new schedule that is still to be read.
    fn plan_of(&self, job: &Job) -> Option<&Rc<ParsedTiming>> {
        self.plan.as_ref().filter(|plan| plan.timing == job.timing)
    }
}

impl Scheduler {
    /// Begins this node's term as leader: checks every job, starting after its last decided due
    /// time.
    pub fn become_leader(&mut self, state: &State, zones: &dyn Zones, now: Now) {
        let forgotten = rules::forgotten_ends(state.applied());
        let live_since = now.wall.second();
        *self = Self { live_since, checks_clock: true, forgotten, ..Self::default() };
        for job in state.jobs() {
            self.plan(state, job, zones);
        }
    }

    /// Must be called after the clock was set or the machine slept: the scheduler has not checked
    /// the due times before `now`.
    pub fn clock_jumped(&mut self, state: &State, now: Now) {
        self.live_since = now.wall.second();
        self.checks_clock = true;
        self.waits.clear();
        self.backlog = None;
        self.arm_all(state);
    }

    /// Must be called when a pause begins or ends. The due times that it has deferred count as
    /// those of an outage.
    pub fn pause_changed(&mut self, state: &State) {
        if let Some(end) = state.last_deferral_end() {
            self.live_since = self.live_since.max(end.second().plus(1));
        }
        self.arm_all(state);
    }

    fn arm_all(&mut self, state: &State) {
        for job in state.jobs() {
            self.arm_job(state, job);
        }
    }

    /// Parses every schedule again, because the time zones on disk may have changed.
    pub fn zones_changed(&mut self, state: &State, zones: &dyn Zones) {
        self.plans.clear();
        for job in state.jobs() {
            let former = self.jobs.get(&job.id).and_then(|it| it.plan_of(job)).cloned();
            self.plan(state, job, zones);
            let current = self.jobs.get(&job.id).and_then(|it| it.plan_of(job));
            if let Some((former, current)) = former.zip(current)
                && !current.schedule.follows_elapsed_time()
                && !current.schedule.is_once()
            {
                let mark = job.decided_until;
                let shift = local_second(mark, &former.zone) - local_second(mark, &current.zone);
                if shift > 0 {
                    self.decided_locally.insert(job.id, mark..mark.plus(shift));
                }
            }
        }
    }

    /// Parses the schedule of a job that was stored.
    pub fn job_put(&mut self, state: &State, id: JobId, zones: &dyn Zones) {
        self.forget_waits(id);
        self.decided_locally.remove(&id);
        if let Some(job) = state.job(id) {
            self.plan(state, job, zones);
        }
    }

    /// Removes a job that was deleted.
    pub fn job_deleted(&mut self, id: JobId) {
        self.forget_waits(id);
        self.jobs.remove(&id);
        self.decided_locally.remove(&id);
        self.unplanned.remove(&id);
        self.unreadable.remove(&id);
        self.unreported.remove(&id);
    }

    /// Must be called when a node becomes reachable. The next poll then tries the waiting fires
    /// again, at most once a second.
    pub fn node_came(&mut self, now: Now) {
        if !self.waits.is_empty() && self.retry_waits_at.is_none() {
            let now = now.wall.second();
            self.retry_waits_at = Some(if self.waits_retried == now { now.plus(1) } else { now });
        }
    }

    /// Checks at most [`JOBS_PER_POLL`] due jobs and decides the due times that need not wait for a
    /// node. Returns the records to append, in order. Ignores jobs with records in `unapplied`; the
    /// caller must call [`Scheduler::arm`] when these records are applied.
    ///
    /// `room` is the number of runs that can be claimed now. `None` means that nothing may wait for
    /// room, because the jobs are about to be replaced. The next call is due at
    /// [`Scheduler::next_alarm`], or as soon as there is room again.
    pub fn poll(
        &mut self,
        state: &State,
        unapplied: &Unapplied,
        is_reachable: NodeReach<'_>,
        room: Option<usize>,
        now: Now,
    ) -> Vec<Record> {
        if room.is_none() {
            self.backlog = None;
        }
        let room = room.unwrap_or(usize::MAX);
        let reach =
            |runs| Reach { is_reachable, may_claim: true, may_wait: true, room: room - runs };
        let second = now.wall.second();
        let followers = self.take_followers(state, unapplied, room);
        let mut checked_jobs = followers.len();
        let mut decided = Vec::new();
        for id in followers {
            decided.extend(self.check_job(state, id, reach(0), now).records);
        }
        let mut runs = runs_in(&decided);
        let is_idle = self.alarms.next_deadline().is_none_or(|at| at > second);
        if is_idle && self.retry_waits_at.is_some_and(|at| at <= second) {
            self.retry_waits_at = None;
            self.waits_retried = second;
            let waiting: BTreeSet<JobId> = self.waits.keys().map(|&(id, _)| id).collect();
            for id in waiting {
                self.arm_at(id, second);
            }
        }
        while checked_jobs < JOBS_PER_POLL && runs < room {
            let Some((_, (id, token))) = self.alarms.pop_due(second) else { break };
            let is_stale = self.jobs.get(&id).is_none_or(|job| job.token != token);
            if is_stale || !unapplied.is_settled(id, state) {
                continue;
            }
            checked_jobs += 1;
            let records = self.check_job(state, id, reach(runs), now).records;
            runs += runs_in(&records);
            decided.extend(records);
        }
        let is_deciding = !decided.is_empty() || unapplied.decides_due_times(state);
        self.watch_backlog(runs < room, is_deciding, second);
        decided
    }

    /// Decides all due times of the job up to now, because its definition is about to change. No
    /// due time waits for a node any longer. All records about the job must be applied before this
    /// call.
    pub fn settle(
        &mut self,
        state: &State,
        id: JobId,
        is_reachable: NodeReach<'_>,
        now: Now,
    ) -> Decision {
        let reach = Reach { is_reachable, may_claim: true, may_wait: false, room: usize::MAX };
        self.check_job(state, id, reach, now)
    }

    /// Like [`Scheduler::settle`], but skips the due times: the job is about to be disabled while
    /// nothing can start.
    pub fn withdraw(&mut self, state: &State, id: JobId, now: Now) -> Decision {
        let is_reachable = &|_| false;
        let reach = Reach { is_reachable, may_claim: false, may_wait: false, room: usize::MAX };
        self.check_job(state, id, reach, now)
    }

    /// Decides the due times of the job up to now, except those that may wait for a node.
    fn check_job(&mut self, state: &State, id: JobId, reach: Reach<'_>, now: Now) -> Decision {
        let (Some(job), Some(scheduled)) = (state.job(id), self.jobs.get(&id)) else {
            return Decision::default();
        };
        let decision = if !job.timing.parent.is_empty() {
            self.follow(state, job, reach, now)
        } else {
            let Some(plan) = scheduled.plan_of(job).cloned() else { return Decision::default() };
            let timeline = rules::owed_timeline(timeline(&plan, job), self.live_since);
            self.decide(state, job, &timeline, reach, now)
        };
        if decision.records.is_empty() {
            self.arm(state, id);
            // The fires that are left wait for a record, which brings the job back.
            self.followers.remove(&id);
        }
        decision
    }

    /// The last decided due time of `job`. A change of the job must not make earlier due times
    /// undecided again, even if the clock was set back a little. `None` if the start time of the
    /// job has not yet come.
    pub fn decided_until(&self, job: &Job) -> Option<Second> {
        if job.waits_for_start() { None } else { Some(job.decided_until) }
    }

    /// Whether any fire waits for nodes.
    pub fn is_waiting(&self) -> bool {
        !self.waits.is_empty()
    }

    /// When [`Scheduler::poll`] must be called next.
    pub fn next_alarm(&self) -> Option<Second> {
        earliest(self.alarms.next_deadline(), self.retry_waits_at)
    }

    /// For how many seconds after `due` the job may catch it up: its `catchup_window`, or else the
    /// default window of `catchup = latest`. `None` if missed due times of the job never run.
    pub fn catchup_window(&self, job: &Job, spec: &Spec, due: Second) -> Option<i64> {
        match (spec.catchup, spec.catchup_window) {
            (Catchup::Skip, _) => None,
            (_, Some(window)) => Some(whole_seconds(window)),
            (Catchup::Latest | Catchup::All, None) if !job.timing.parent.is_empty() => {
                Some(WINDOW_MAX)
            }
            (Catchup::Latest | Catchup::All, None) => {
                let plan = self.jobs.get(&job.id)?.plan_of(job)?;
                if let Some(end) = plan.schedule.grace_end() {
                    return Some((end - due).max(0));
                }
                let following = JobTimeline { starts: None, expires: None, ..timeline(plan, job) }
                    .next_after(due);
                let half = following.map_or(WINDOW_MAX, |following| (following - due) / 2);
                Some(half.clamp(WINDOW_MIN, WINDOW_MAX))
            }
        }
    }

    /// Returns records that skip all undecided due times of all jobs up to `now` for `reason`. If
    /// the schedule of a job can't be read on this node, the number of its due times is unknown.
    pub fn give_up(&self, state: &State, now: Second, reason: SkipReason) -> Vec<Record> {
        let mut records = Vec::new();
        for job in state.jobs_by_name().filter(|job| !job.facts.disabled) {
            let Some(scheduled) = self.jobs.get(&job.id) else { continue };
            let range = match &scheduled.plan {
                Some(plan) => {
                    let timeline = timeline(plan, job);
                    undecided::of(&timeline, job, now).before(None, &timeline)
                }
                None if job.decided_until >= now || !job.timing.parent.is_empty() => None,
                None => Some(DueRange { first: now, last: now, count: 0, more: true }),
            };
            records.extend(range.map(|range| decide::skip_of(state, job, range, reason, None)));
        }
        records
    }

    /// Reads the definition of a due job. If it is unreadable, the job loses its plan.
    fn read_spec(&mut self, job: &Job) -> Option<Spec> {
        let spec = Spec::from_bytes(&job.spec).ok();
        if spec.is_none() && !self.unreadable.contains(&job.id) {
            self.unreadable.insert(job.id);
            self.unplanned.insert(job.id);
            self.unreported.insert(job.id);
            if let Some(scheduled) = self.jobs.get_mut(&job.id) {
                scheduled.plan = None;
            }
        }
        spec
    }

    /// Must be called when a restore has stored or deleted many jobs at once. [`Scheduler::step`]
    /// then reads them in steps. Due times in the meantime are decided afterwards.
    pub fn jobs_restored(&mut self) {
        self.outdated = JobCursor::START;
        self.checks_clock = true;
    }

    /// Whether [`Scheduler::step`] has jobs to read.
    pub fn is_behind(&self) -> bool {
        !self.outdated.is_done()
    }

    /// Reads the schedules of the next `count` jobs after a restore.
    pub fn step(&mut self, state: &State, zones: &dyn Zones, count: usize) {
        let Some(from) = self.outdated.position() else { return };
        let next: Vec<&Job> = (0..count).map_while(|_| self.outdated.next_job(state)).collect();
        let to = self.outdated.position().unwrap_or(JobId(u64::MAX));
        let known = self.jobs.range(from..to).map(|(&id, _)| id);
        let gone: Vec<JobId> = known.filter(|&id| state.job(id).is_none()).collect();
        for id in gone {
            self.job_deleted(id);
        }
        for job in next {
            self.forget_waits(job.id);
            self.plan(state, job, zones);
        }
    }

    fn plan(&mut self, state: &State, job: &Job, zones: &dyn Zones) {
        let plan = self.intern(&job.timing, zones);
        self.unreadable.remove(&job.id);
        if plan.is_some() || !job.timing.parent.is_empty() {
            self.unplanned.remove(&job.id);
            self.unreported.remove(&job.id);
        } else {
            if self.unplanned.insert(job.id) {
                self.unreported.insert(job.id);
            }
            if cron::parse(&job.timing.schedule).is_err() {
                self.unreadable.insert(job.id);
            }
        }
        self.jobs.insert(job.id, Scheduled { plan, token: 0 });
        self.arm_job(state, job);
    }

    fn intern(&mut self, timing: &Rc<JobTiming>, zones: &dyn Zones) -> Option<Rc<ParsedTiming>> {
        if let Some(plan) = self.plans.get(&Rc::as_ptr(timing)) {
            return Some(Rc::clone(plan));
        }
        let expression = cron::parse(&timing.schedule).ok()?;
        let zone = zones.zone(expression.zone.as_deref().unwrap_or(&timing.timezone))?;
        if self.plans.len() > 2 * self.jobs.len() + SPARE_PLANS_MAX {
            self.plans.retain(|_, plan| Rc::strong_count(plan) > 1);
        }
        let schedule = expression.schedule;
        let gap = Cell::new(None);
        let plan = Rc::new(ParsedTiming { schedule, zone, gap, timing: Rc::clone(timing) });
        self.plans.insert(Rc::as_ptr(timing), Rc::clone(&plan));
        Some(plan)
    }

    /// Sets the alarm of a job. Must be called when all records about the job are applied.
    pub fn arm(&mut self, state: &State, id: JobId) {
        if let Some(job) = state.job(id) {
            self.arm_job(state, job);
        }
    }

    /// Sets the alarm for the first undecided due time. Due times after the beginning of a pause
    /// get no alarm.
    fn arm_job(&mut self, state: &State, job: &Job) {
        self.note_chained(state, job.id);
        if let Some(until) = self.waits_of(job.id).map(|(_, wait)| wait.until).min() {
            return self.arm_at(job.id, until);
        }
        let Some(scheduled) = self.jobs.get_mut(&job.id) else { return };
        // This cancels the current alarm.
        scheduled.token = 0;
        if job.facts.disabled {
            return;
        }
        let Some(plan) = scheduled.plan_of(job).cloned() else { return };
        let timeline = rules::owed_timeline(timeline(&plan, job), self.live_since);
        if let Some(due) = timeline.next_after(job.decided_until)
            && state.owed_until(due) == due
        {
            self.arm_due(job.id, due);
        }
    }
}

/// The due times of one job, between its start and its expiry.
pub struct JobTimeline<'a> {
    schedule: &'a Schedule,
    traits: JobTraits<'a>,
    /// There are no due times before `starts` or after `expires`.
    starts: Option<Second>,
    expires: Option<Second>,
    /// The cache of the plan, if all jobs with this plan have the same due times.
    gap: Option<&'a Cell<Option<(Second, Second)>>>,
}

fn timeline<'a>(plan: &'a ParsedTiming, job: &'a Job) -> JobTimeline<'a> {
    let traits = JobTraits { zone: &plan.zone, name: &job.name, anchor: job.anchor };
    let JobTiming { starts, expires, .. } = *job.timing;
    let shared = !plan.schedule.is_spread()
        && !plan.schedule.is_every()
        && plan.schedule.grace_end().is_none();
    let gap = if shared { Some(&plan.gap) } else { None };
    JobTimeline { schedule: &plan.schedule, traits, starts, expires, gap }
}

impl JobTimeline<'_> {
    /// The first due time after `after`; `None` if there is none.
    pub fn next_after(&self, after: Second) -> Option<Second> {
        // After a correction of the clock, `after` may be earlier than the start of the job.
        let after = self.skip_to_start(after);
        let due = match self.gap.and_then(Cell::get) {
            Some((from, due)) if (from..due).contains(&after) => due,
            Some(_) | None => {
                let due = self.schedule.next_after(after, &self.traits)?;
                if let Some(gap) = self.gap {
                    gap.set(Some((after, due)));
                }
                due
            }
        };
        if self.expires.is_some_and(|expires| due > expires) { None } else { Some(due) }
    }
}

/// The earlier of two times. Unlike [`Option::min`], it ignores one that is missing.
fn earliest<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (Some(only), None) | (None, Some(only)) => Some(only),
        (None, None) => None,
    }
}

fn whole_seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
