//! Finds out which jobs the recipients must hear of, without a look at all jobs.
//!
//! A job is examined after each record that concerns it, and when one of its deadlines has passed.
//! After an election, all jobs are examined once in steps. The former leader may have failed before
//! it could send its notifications.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::codec::Codec;
use bellwether_base::exec::DELIVERY;
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::SpecReader;
use bellwether_job::fields::recipient::rules;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::schedule::{RunStarts, Scheduler};
use bellwether_scheduler::store::{
    FinalState, Job, JobCursor, Notification, NotificationChanges, State, StateChange, Subject,
};

use super::alerts::examine;
use super::notable::{self, Notability, NotableRun, is_final};
use super::reminders::DAILY;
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

/// The jobs that may need a notification.
#[derive(Debug)]
pub struct Watch {
    /// Whether the agent has rules for jobs without their own.
    has_defaults: bool,
    /// Whether the rules of jobs repeat alerts without being asked.
    pub reminds: bool,
    /// The scan that examines each job for the first time.
    cursor: JobCursor,
    /// Whether the first scan has found all events of runs that the former leader has left.
    has_caught_up: bool,
    runs: RunEvents,
    changed: BTreeMap<JobId, Vec<NotableRun>>,
    /// For the `changed` jobs, the first record that has changed their incidents.
    unexamined: BTreeMap<JobId, Index>,
    /// The jobs whose notable runs a silence may have hidden, with the start of that silence.
    silenced: BTreeMap<JobId, Wall>,
    /// When jobs must be examined again, in order of time and by job.
    deadlines: BTreeSet<(Second, JobId)>,
    deadline_of: BTreeMap<JobId, Second>,
}

impl Watch {
    /// A watch for a node that begins to lead.
    pub fn new(state: &State, defaults: &[NotificationRule], reminds: bool) -> Self {
        Self {
            reminds,
            has_defaults: !defaults.is_empty(),
            cursor: JobCursor::START,
            has_caught_up: false,
            runs: RunEvents::new(state, defaults),
            changed: BTreeMap::new(),
            unexamined: BTreeMap::new(),
            silenced: silenced_jobs(state),
            deadlines: BTreeSet::new(),
            deadline_of: BTreeMap::new(),
        }
    }

    /// Notes what an applied record has changed, ended and skipped.
    pub fn applied(&mut self, state: &State, change: &StateChange) {
        let at = state.newest_wall();
        self.runs.applied(state, change);
        // No job is late in a pause, so one that was examined then has no deadline.
        let ends_pause = *change == StateChange::Paused && state.paused().is_none();
        if ends_pause || matches!(change, StateChange::Restored(_)) {
            self.cursor = JobCursor::START;
        } else if let Some(job) = change.job() {
            self.note(state, job);
            // They are late when it is.
            for child in state.descendants(job) {
                self.note(state, child);
            }
        }
        let record = state.applied();
        for run in state.ended() {
            self.note(state, run.job);
            let execution = run.execution;
            if run.ending.end == FinalState::Lost
                && self.concerns(state, run.job)
                && state.job_or_deleted(run.job).is_some_and(|job| is_final(job, &execution))
            {
                self.runs.note_notable(
                    run.job,
                    NotableRun { execution, why: Notability::Lost, record, at },
                );
            }
        }
        // Their incident may name only a newer loss.
        for &(job, execution) in state.unretried_losses() {
            if self.concerns(state, job) {
                let run = NotableRun { execution, why: Notability::Lost, record, at };
                self.runs.note_notable(job, run);
            }
        }
        for job in state.changed_incidents().filter_map(|id| state.job_or_deleted(id)) {
            self.note(state, job.id);
            if self.changed.contains_key(&job.id) {
                self.unexamined.entry(job.id).or_insert(record);
            }
            if self.concerns(state, job.id) {
                self.runs.note_incidents(job, &(record..=record));
            }
        }
    }

    /// Most jobs concern nobody, and this is asked after each of their runs.
    fn concerns(&self, state: &State, job: JobId) -> bool {
        let has_rules = |job: &Job| !SpecReader::new(&job.spec).notify().is_default();
        self.has_defaults
            || state.job_or_deleted(job).is_some_and(has_rules)
            || state.notifications().notified(job).next().is_some()
            || state.notifications().notified_misses(job).next().is_some()
    }

    /// A job has changed, and so its alert may have.
    fn note(&mut self, state: &State, job: JobId) {
        if !self.concerns(state, job) {
            return;
        }
        if self.changed.len() < CHANGED_MAX || self.changed.contains_key(&job) {
            self.changed.entry(job).or_default();
        } else {
            // The next look at all jobs finds its alert.
            self.cursor.rewind_to(job);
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
        let mut jobs = self.next_jobs(state, defaults, now.second());
        if self.has_caught_up {
            changes.decided = self.runs.decide(state, defaults, &mut jobs);
        }
        for (id, runs) in jobs {
            let count = changes.decided.len() + changes.forgotten.len();
            if count + address_bytes / CHANGE_BYTES >= CHANGES_MAX {
                self.changed.entry(id).or_default().extend(runs);
                continue;
            }
            let rules = state.job_or_deleted(id).map(|job| rules(&job.spec, defaults));
            let mut rules = rules.unwrap_or(defaults.into());
            if self.reminds
                && let Cow::Owned(rules) = &mut rules
            {
                for rule in rules {
                    rule.remind.get_or_insert(DAILY);
                }
            }
            self.runs.see(&rules);
            let unexamined = self.unexamined.remove(&id);
            let findings =
                examine(state, scheduler, starts, id, unexamined, [&rules, defaults], now);
            self.watch(id, findings.again);
            let mut new = Vec::new();
            let silenced_since = self.silenced.remove(&id);
            if let Some(job) = state.job_or_deleted(id) {
                let runs = self.unsilenced(job, runs, silenced_since, now);
                new = notable::notifications(state, job, &rules, runs, &findings.notifications);
            }
            new.extend(findings.notifications);
            let added = subscriptions(state, Subject::Job(id), &rules, &new);
            address_bytes += added.iter().map(|one| one.to_bytes().len()).sum::<usize>();
            changes.addresses.extend(added);
            changes.forgotten.extend(findings.forgotten);
            changes.decided.extend(new);
        }
        remove_successes_that_recover(&mut changes.decided);
        if self.has_caught_up {
            changes.position = self.runs.position(state);
        }
        let is_behind = self.next_deadline().is_some_and(|at| at <= now.second());
        if self.cursor.is_done() && self.changed.is_empty() && !is_behind {
            // The end of a silence is an event without a record.
            changes.until = state.newest_wall().max(now.second().wall());
        }
        changes
    }

    /// Those of the `runs` of `job` that no silence hides, and those that a silence has hidden from
    /// `since` until now.
    fn unsilenced(
        &mut self,
        job: &Job,
        mut runs: Vec<NotableRun>,
        mut since: Option<Wall>,
        now: Wall,
    ) -> Vec<NotableRun> {
        for hidden in runs.extract_if(.., |run| job.silence_at(run.at).is_some()) {
            let start = job.silence_at(hidden.at).map(|silence| silence.since);
            since = since.into_iter().chain(start).min();
        }
        // A run may have failed before the silence in which its fire ends on the other nodes.
        if job.silence_at(now).is_some() && job.deletion().is_none() {
            for hidden in runs.drain(..) {
                since = Some(since.map_or(hidden.at, |since| since.min(hidden.at)));
            }
        }
        let Some(since) = since else { return runs };
        let Some(silence) = job.silence_at(now) else {
            runs.extend(notable::still_open(job, since));
            return runs;
        };
        self.silenced.insert(job.id, since);
        let end = Some(silence.until.second_rounded_up());
        self.watch(job.id, self.deadline_of.get(&job.id).copied().into_iter().chain(end).min());
        runs
    }

    /// The jobs to examine now, with their notable runs.
    fn next_jobs(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        now: Second,
    ) -> BTreeMap<JobId, Vec<NotableRun>> {
        let mut jobs = BTreeMap::new();
        while jobs.len() < JOBS_AT_ONCE {
            let due = self.deadlines.first().filter(|(at, _)| *at <= now);
            let Some(&(_, job)) = due else { break };
            self.watch(job, None);
            jobs.insert(job, Vec::new());
        }
        while let Some((job, runs)) = self.changed.pop_first() {
            jobs.insert(job, runs);
            if jobs.len() >= JOBS_AT_ONCE {
                break;
            }
        }
        if !self.cursor.is_done() {
            self.read_on(state, defaults, &mut jobs);
        }
        jobs
    }

    /// Adds the next jobs that were not examined since the election.
    fn read_on(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        jobs: &mut BTreeMap<JobId, Vec<NotableRun>>,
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
            for id in gone {
                jobs.entry(id).or_default();
            }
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

/// The jobs with a silence whose end the former leader has not seen, with the start of that.
fn silenced_jobs(state: &State) -> BTreeMap<JobId, Wall> {
    let seen = state.notifications().until();
    let mut jobs = BTreeMap::new();
    for job in state.silenced_jobs(seen).filter_map(|id| state.job(id)) {
        let starts = job.silences().unended(seen).map(|silence| silence.since);
        jobs.extend(starts.min().map(|since| (job.id, since)));
    }
    jobs
}

/// Whoever hears that a job has recovered does not need to hear that its run has succeeded.
fn remove_successes_that_recover(decided: &mut Vec<Notification>) {
    let recoveries = decided.iter().filter(|one| one.kind == NotificationKind::Recovery);
    let recovered: BTreeSet<_> = recoveries.map(|one| (one.subject(), one.recipient)).collect();
    decided.retain(|one| {
        let is_success = one.kind == NotificationKind::Success && one.report.is_none();
        !is_success || !recovered.contains(&(one.subject(), one.recipient))
    });
}

/// Marks the ids of those that deliver messages without a record.
const TEST: u64 = 1 << 62;

/// The id of the process that tells another service for the `number`th time that the cluster works.
pub fn heartbeat_run(node: NodeId, number: u32) -> RunId {
    RunId { group: delivery_group(0), node, attempt: number }
}

/// The id of the process that delivers the `number`th test message.
pub fn test_run(node: NodeId, number: u32) -> RunId {
    RunId { group: delivery_group(TEST), node, attempt: number }
}

/// The id of the `number`th process that is started `at` this time to report an outage.
pub fn outage_run(at: Wall, number: u32) -> RunId {
    RunId { group: delivery_group(TEST | at.0.unsigned_abs()), node: NodeId::MIN, attempt: number }
}

/// The group of the process that delivers notifications from `first` on.
pub(crate) fn delivery_group(first: u64) -> Index {
    Index(DELIVERY | first)
}
