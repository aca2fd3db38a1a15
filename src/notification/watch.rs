//! Finds out which jobs the recipients must hear of, without a look at all jobs.
//!
//! A job is examined after each record that concerns it, and when one of its deadlines has passed.
//! After an election, all jobs are examined once in steps. The former leader may have failed before
//! it could send its notifications.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::codec::Codec;
use bellwether_base::exec::DELIVERY;
use bellwether_base::ident::{Index, JobId, NodeId, RecipientId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_core::job::SpecReader;
use bellwether_core::job::fields::recipient::{recipients, rules};
use bellwether_core::job::{Feature, NotificationKind, NotificationRule};
use bellwether_core::schedule::{RunStarts, Scheduler};
use bellwether_core::store::{
    Execution, FinalState, Job, JobCursor, Notification, NotificationChanges, Reason, Skip,
    SkipReason, SkippedTimes, State, StateChange,
};

use super::alerts::examine;
use super::runs::RunEvents;
use super::subscribers::subscriptions;

/// How many jobs are examined for one record.
const JOBS_AT_ONCE: usize = 1_000;
/// How many notifications and other changes one record has at most, apart from those of the last
/// job in it. A record may have a million bytes.
const CHANGES_MAX: usize = 5_000;
/// The size of a notification. So many bytes of subscriptions count as one change.
const CHANGE_BYTES: usize = 63;
/// Most jobs that wait for that. Beyond it, a scan finds them.
const CHANGED_MAX: usize = 100_000;
/// Most misses of one job that wait. Further lost runs are dropped and counted.
const EVENTS_MAX: usize = 16;
/// Most due times of one job that are searched for its last success on all nodes.
const SEARCHED_MAX: usize = 1_000;
/// A new leader notifies of events of its predecessor that are not older than this.
const CATCH_UP: Duration = Duration::from_secs(3_600);

/// Due times that a job has missed, or a run that was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct MissEvent {
    at: Wall,
    /// How many due times were missed; 0 for a lost run.
    count: u32,
    run: Option<RunId>,
    /// The first due time, if it was found in an entry of the history that several skips share.
    /// The former leader may have decided about some of them.
    shared_from: Option<Wall>,
}

impl MissEvent {
    fn new(at: Wall, count: u32, run: Option<RunId>) -> Self {
        Self { at, count, run, shared_from: None }
    }

    /// `None` unless the run was missed or lost. A retry that never started leaves a failure.
    fn of_run(at: Wall, execution: &Execution) -> Option<Self> {
        let ending = execution.run.outcome()?;
        let is_drained = ending.reason == Some(Reason::Drained);
        let count = match ending.end {
            // Whoever has asked for that rerun was told at once.
            FinalState::Missed if is_drained && execution.trigger.is_requested() => return None,
            FinalState::Missed => 1,
            FinalState::Lost => 0,
            _ => return None,
        };
        Some(Self::new(at, count, Some(execution.id())))
    }

    /// Each lost run is notified, because someone must check its effects.
    fn is_lost(&self) -> bool {
        self.count == 0
    }
}

/// The jobs that may need a notification.
#[derive(Debug)]
pub struct Watch {
    /// Whether the agent has rules for jobs without their own.
    has_defaults: bool,
    /// The scan that examines each job for the first time.
    cursor: JobCursor,
    /// The jobs whose history this scan has searched for misses.
    searched: BTreeSet<JobId>,
    /// Whether the first scan has found all events of runs that the former leader has left.
    has_caught_up: bool,
    runs: RunEvents,
    /// What happened before this time is not notified.
    since: Wall,
    changed: BTreeMap<JobId, Vec<MissEvent>>,
    /// When jobs must be examined again, in order of time and by job.
    deadlines: BTreeSet<(Second, JobId)>,
    deadline_of: BTreeMap<JobId, Second>,
}

impl Watch {
    /// A watch for a node that begins to lead.
    pub fn new(state: &State, defaults: &[NotificationRule]) -> Self {
        let newest = state.newest_wall();
        let oldest = Wall(newest.0.saturating_sub(CATCH_UP.as_millis() as i64));
        Self {
            has_defaults: !defaults.is_empty(),
            cursor: JobCursor::START,
            searched: BTreeSet::new(),
            has_caught_up: false,
            runs: RunEvents::new(state, defaults),
            since: oldest.max(state.notifications().until()),
            changed: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            deadline_of: BTreeMap::new(),
        }
    }

    /// Notes what an applied record has changed, ended and skipped.
    pub fn applied(&mut self, state: &State, change: &StateChange) {
        let at = state.newest_wall();
        self.runs.applied(state, change);
        if let StateChange::Restored(_) = change {
            self.cursor = JobCursor::START;
        } else if let Some(job) = change.job() {
            self.note(state, job, None);
        }
        for run in state.ended() {
            self.note(state, run.job, MissEvent::of_run(at, &run.execution));
        }
        for SkippedTimes { skip, runs, .. } in state.skipped() {
            let count = u32::try_from(*runs).unwrap_or(u32::MAX);
            self.note(
                state,
                skip.job,
                is_notified(skip).then_some(MissEvent::new(at, count, None)),
            );
        }
    }

    /// A job has changed. Without an event, its alert may have changed.
    fn note(&mut self, state: &State, job: JobId, event: Option<MissEvent>) {
        // Most jobs concern nobody, and this is asked after each of their runs.
        let has_rules = |job: &Job| !SpecReader::new(&job.spec).notify().is_default();
        let concerns = self.has_defaults
            || state.job(job).is_some_and(has_rules)
            || state.notifications().notified(job).next().is_some()
            || state.notifications().notified_misses(job).next().is_some();
        if !concerns {
            return;
        }
        if self.changed.len() < CHANGED_MAX || self.changed.contains_key(&job) {
            let events = self.changed.entry(job).or_default();
            if events.len() < EVENTS_MAX {
                events.extend(event);
            } else if event.is_some_and(|event| event.is_lost()) {
                self.runs.dropped += 1;
            }
        } else {
            // The next look at all jobs finds its alert.
            self.cursor.rewind_to(job);
            self.searched.remove(&job);
        }
    }

    /// When a job must be examined because of a deadline. `None` if there is none.
    pub fn next_deadline(&self) -> Option<Second> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Whether jobs are waiting to be examined.
    pub fn is_busy(&self) -> bool {
        !self.cursor.is_done() || !self.changed.is_empty() || !self.runs.is_empty()
    }

    /// How many events had no place since the last call.
    pub fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.runs.dropped)
    }

    /// Whether jobs must be examined at `now`.
    pub fn has_events(&self, now: Second) -> bool {
        self.is_busy() || self.next_deadline().is_some_and(|at| at <= now)
    }

    /// Examines the next jobs, and returns the notifications that are due. The record must be
    /// applied before the next call.
    pub fn decide(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        starts: RunStarts<'_>,
        defaults: &[NotificationRule],
        now: Wall,
    ) -> NotificationChanges {
        let mut changes = NotificationChanges::default();
        let mut address_bytes = 0;
        let jobs = self.next_jobs(state, defaults, now.second());
        if self.has_caught_up {
            changes.decided = self.runs.decide(state, defaults);
        }
        for (id, mut events) in jobs {
            let count = changes.decided.len() + changes.forgotten.len();
            if count + address_bytes / CHANGE_BYTES >= CHANGES_MAX {
                self.changed.entry(id).or_insert(events);
                continue;
            }
            let rules = state.job_or_deleted(id).map(|job| rules(&job.spec, defaults));
            let rules = rules.unwrap_or(defaults.into());
            self.runs.see(&rules);
            let findings = examine(state, scheduler, starts, id, [&rules, defaults], now);
            self.watch(id, findings.again);
            let mut new = findings.notifications;
            let mut forgotten = findings.forgotten;
            events.retain(|event| {
                state.job(id).is_some_and(|job| job.silence_at(event.at).is_none())
            });
            if !events.is_empty() {
                // Whoever hears of missed due times need not hear that a success is overdue.
                new.retain(|notification| notification.kind != NotificationKind::Late);
            }
            for event in merge_misses(events) {
                for notification in notifications_of(id, &rules, event, &new) {
                    if is_new_to_recipient(
                        state,
                        &rules,
                        (&notification, event),
                        &new,
                        &mut forgotten,
                    ) {
                        new.push(notification);
                    }
                }
            }
            let added = subscriptions(state, id, &rules, &new);
            address_bytes += added.iter().map(|one| one.to_bytes().len()).sum::<usize>();
            changes.addresses.extend(added);
            changes.forgotten.extend(forgotten);
            changes.decided.extend(new);
        }
        remove_successes_that_recover(&mut changes.decided);
        if self.has_caught_up {
            changes.position = self.runs.position(state);
        }
        if self.cursor.is_done() && self.changed.is_empty() {
            changes.until = state.newest_wall();
            // A restore begins another scan, which must not find these events again.
            self.since = self.since.max(changes.until);
        }
        changes
    }

    /// The jobs to examine now, with their misses.
    fn next_jobs(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        now: Second,
    ) -> BTreeMap<JobId, Vec<MissEvent>> {
        let mut jobs = BTreeMap::new();
        while jobs.len() < JOBS_AT_ONCE {
            let due = self.deadlines.first().filter(|(at, _)| *at <= now);
            let Some(&(_, job)) = due else { break };
            self.watch(job, None);
            jobs.insert(job, Vec::new());
        }
        while let Some((job, events)) = self.changed.pop_first() {
            jobs.insert(job, events);
            if jobs.len() >= JOBS_AT_ONCE {
                break;
            }
        }
        if self.cursor.is_done() {
            return jobs;
        }
        self.read_on(state, defaults, &mut jobs);
        // A job that has changed is examined before the scan comes to it.
        for (id, events) in &mut jobs {
            let Some(job) = state.job(*id) else { continue };
            if !self.searched.insert(*id) {
                continue;
            }
            let found = missed_since(job, self.since.max(job.updated));
            // The history also has the misses under this leader.
            if !found.is_empty() {
                *events = found;
            }
        }
        if self.cursor.is_done() {
            self.searched.clear();
        }
        jobs
    }

    /// Adds the next jobs that were not examined since the election.
    fn read_on(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        jobs: &mut BTreeMap<JobId, Vec<MissEvent>>,
    ) {
        // The scan goes on however many jobs have changed, because events of runs wait for it.
        for _ in 0..JOBS_AT_ONCE {
            let Some(job) = self.cursor.next_with_runs(state) else { break };
            jobs.entry(job.id).or_default();
            if !self.has_caught_up {
                self.runs.catch_up(state, job, defaults);
            }
        }
        if self.cursor.is_done() {
            self.has_caught_up = true;
            // Recipients may know of alerts of jobs that no longer exist.
            let gone = state.notifications().alerted_jobs().filter(|id| state.job(*id).is_none());
            jobs.extend(gone.map(|id| (id, Vec::new())));
        }
    }

    fn watch(&mut self, job: JobId, at: Option<Second>) {
        if let Some(before) = self.deadline_of.remove(&job) {
            self.deadlines.remove(&(before, job));
        }
        if let Some(at) = at {
            self.deadlines.insert((at, job));
            self.deadline_of.insert(job, at);
        }
    }
}

/// Whoever hears that a job has recovered does not need to hear that its run has succeeded.
fn remove_successes_that_recover(decided: &mut Vec<Notification>) {
    let recoveries = decided.iter().filter(|one| one.kind == NotificationKind::Recovery);
    let recovered: BTreeSet<_> = recoveries.map(|one| (one.job, one.recipient)).collect();
    decided.retain(|one| {
        let is_success = one.kind == NotificationKind::Success && one.report.is_none();
        !is_success || !recovered.contains(&(one.job, one.recipient))
    });
}

/// `events` with one for all due times that the job has missed.
fn merge_misses(events: Vec<MissEvent>) -> Vec<MissEvent> {
    let mut merged: Vec<MissEvent> = Vec::new();
    for event in events {
        match merged.iter_mut().find(|first| !event.is_lost() && !first.is_lost()) {
            Some(first) => {
                first.count = first.count.saturating_add(event.count);
                first.shared_from = first.shared_from.into_iter().chain(event.shared_from).min();
            }
            None => merged.push(event),
        }
    }
    merged
}

/// Whether `notification` tells its recipient something new. Missed due times are notified once
/// until the job succeeds, and again when a reminder is due; the old alert is then added to
/// `forgotten`.
fn is_new_to_recipient(
    state: &State,
    rules: &[NotificationRule],
    (notification, event): (&Notification, MissEvent),
    new: &[Notification],
    forgotten: &mut Vec<(JobId, RecipientId)>,
) -> bool {
    let Notification { job, recipient, at, .. } = *notification;
    if event.is_lost() {
        return true;
    }
    let known = state.notifications().notified_misses(job).find(|((_, to), _)| *to == recipient);
    let Some((key, notified)) = known else {
        let ends = |new: &Notification| new.recipient == recipient && new.kind.ends_alert();
        return state.supports(Feature::Outcomes)
            || forgotten.contains(&(job, recipient))
            || new.iter().any(ends)
            || !has_missed_before(state, (job, recipient), event);
    };
    if forgotten.contains(&key) {
        return true;
    }
    let own = rules.iter().filter(|rule| recipients(rule).any(|to| to.id() == recipient));
    let is_due = own.filter_map(|rule| rule.remind).any(|remind| notified.at + remind <= at);
    if is_due {
        forgotten.push(key);
    }
    is_due
}

/// Whether a job has missed due times before `event`, while the recipient knew of its alert. With
/// an older server, the state keeps only that alert, so the history must tell.
fn has_missed_before(state: &State, (id, to): (JobId, RecipientId), event: MissEvent) -> bool {
    let alert = state.notifications().notified(id).find(|(other, _)| *other == to);
    let (Some(job), Some((_, alert))) = (state.job(id), alert) else { return false };
    let mut due_times = job.due_times().take(SEARCHED_MAX);
    let success = due_times.find(|due| due.outcome() == Some(FinalState::Succeeded));
    let since = success.and_then(|due| due.finished()).unwrap_or(job.created);
    let misses = missed_since(job, since.min(alert.since));
    let all: u64 = misses.iter().map(|miss| u64::from(miss.count)).sum();
    let decided = state.notifications().until();
    all > u64::from(event.count) || event.shared_from.is_some_and(|first| first <= decided)
}

/// The notifications about an event. Whoever hears that its run has failed does not need them.
fn notifications_of(
    job: JobId,
    rules: &[NotificationRule],
    event: MissEvent,
    new: &[Notification],
) -> Vec<Notification> {
    let MissEvent { at, count, run, .. } = event;
    let kind = NotificationKind::Missed;
    let wanted = rules.iter().filter(|rule| rule.on.contains(&kind));
    let to = wanted.flat_map(|rule| recipients(rule).map(|recipient| recipient.id()));
    let knows = |recipient| {
        let says_so = |new: &Notification| {
            new.kind == NotificationKind::Failure && run.is_some() && new.run == run
        };
        new.iter().any(|new| new.recipient == recipient && says_so(new))
    };
    let notification = |recipient| Notification {
        job,
        recipient,
        kind,
        at,
        since: at,
        count,
        run,
        report: None,
        first: None,
    };
    let to: BTreeSet<RecipientId> = to.collect();
    to.into_iter().filter(|to| !knows(*to)).map(notification).collect()
}

/// What the history of `job` says about missed due times and lost runs after `since`.
fn missed_since(job: &Job, since: Wall) -> Vec<MissEvent> {
    let skips = job.skips().rev().take_while(|(_, wall, _)| *wall > since);
    let mut events = Vec::new();
    for (_, wall, skip) in skips.filter(|(.., skip)| is_notified(skip)) {
        let shared_from = (skip.count > 1).then(|| skip.first.wall());
        events.push(MissEvent { shared_from, ..MissEvent::new(*wall, skip.count, None) });
    }
    // A run may have ended after those that began later.
    for execution in job.newest_executions() {
        if let Some(ending) = execution.run.outcome().filter(|ending| ending.finished > since) {
            events.extend(MissEvent::of_run(ending.finished, &execution));
        }
    }
    events
}

/// Whether recipients hear of `skip`. They don't if the definition of the job has asked for it.
fn is_notified(skip: &Skip) -> bool {
    !matches!(skip.reason, SkipReason::Overlap | SkipReason::Withdrawn)
}

/// Marks the ids of those that deliver test messages.
const TEST: u64 = 1 << 62;

/// The id of the process that tells another service for the `number`th time that the cluster works.
pub fn heartbeat_run(node: NodeId, number: u32) -> RunId {
    RunId { group: delivery_group(0), node, attempt: number }
}

/// The id of the process that delivers the `number`th test message.
pub fn test_run(node: NodeId, number: u32) -> RunId {
    RunId { group: delivery_group(TEST), node, attempt: number }
}

/// The group of the process that delivers notifications from `first` on.
pub(super) fn delivery_group(first: u64) -> Index {
    Index(DELIVERY | first)
}
