//! Notifications about single runs: their start, their end, their output, and the failures that
//! no alert names.
//!
//! They are decided in the order of the journal. The state has the [`RunPosition`] up to which that
//! is done, so a new leader finds the rest in the history of the jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_api_types::reason::is_failed_start;
use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_job::fields::recipient::{own_rules, recipients, rules};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::schedule::RecentRuns;
use bellwether_scheduler::store::{
    EndedRun, Execution, FinalState, Fire, Job, Notification, Reason, RunPosition, RunState, State,
    StateChange, Subject,
};

use super::notable::{self, Notability, NotableRun};

/// Most events that wait for a decision. Further ones are dropped and counted.
const RUN_EVENTS_MAX: usize = 100_000;
/// Most events and notifications for one record, apart from those of the last event in it.
const DECIDED_AT_ONCE: usize = 1_000;

/// The events of runs about which nothing is decided yet.
#[derive(Debug)]
pub(super) struct RunEvents {
    /// The events by the record that has caused them, their run and their purpose.
    queue: BTreeMap<(Index, RunId, Purpose), RunEvent>,
    /// Failed runs that need a retry. If that is cancelled, they are the last attempt.
    retrying: BTreeMap<RunId, (JobId, Execution)>,
    /// The last record that was applied before this leader began to watch.
    began: Index,
    /// See [`RunPosition::defaults`].
    defaults: u64,
    /// Whether a rule in the settings applies to the runs of all jobs.
    has_each_run: bool,
    /// Whether a rule has been seen that may need one of these notifications.
    is_wanted: bool,
    /// How many events had no place.
    pub(super) dropped: u64,
}

#[derive(Clone, Copy, Debug)]
struct RunEvent {
    job: JobId,
    execution: Execution,
    at: Wall,
    /// `Start`, or the result of the last attempt on a node.
    kind: Option<NotificationKind>,
    has_output: bool,
    /// Whether it is older than the rules in the settings.
    is_before_settings: bool,
    purpose: Purpose,
}

/// Why an event may be notified.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Purpose {
    /// Rules ask for such events.
    Rules,
    /// It is for the recipients of alerts.
    Notable(Notability),
}

impl RunEvents {
    pub(super) fn new(state: &State, defaults: &[NotificationRule]) -> Self {
        let failed = |(run, job)| Some((run, (job, state.job(job)?.execution(run)?)));
        let has_each_run = defaults.iter().any(|rule| rule.each_run);
        let defaults = fingerprint(defaults);
        Self {
            queue: BTreeMap::new(),
            retrying: state.owed_retries().filter_map(failed).collect(),
            began: state.applied(),
            defaults,
            has_each_run,
            is_wanted: defaults != 0,
            dropped: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Notes the events of the record that was just applied.
    pub(super) fn applied(&mut self, state: &State, change: &StateChange) {
        let index = state.applied();
        let at = state.newest_wall();
        for &EndedRun { job, execution, .. } in state.ended() {
            if self.concerns(state, job) {
                let is_last = state.owed_retry(execution.id()).is_none();
                if !is_last {
                    self.retrying.insert(execution.id(), (job, execution));
                }
                self.push(index, RunEvent::end(job, execution, is_last, at));
            }
        }
        for &(job, run) in state.dequeued().iter().filter(|(_, run)| run.attempt == 1) {
            if let Some(execution) = self.execution(state, job, run)
                && !execution.run.awaits_release()
            {
                self.push(index, RunEvent::start(job, execution, at));
            }
        }
        match *change {
            StateChange::Claimed(job, group) if self.concerns(state, job) => {
                let runs = state.fire(job, group).into_iter().flat_map(Fire::executions);
                for execution in runs.filter(|execution| execution.run.state == RunState::Open) {
                    self.push(index, RunEvent::start(job, execution, at));
                }
            }
            // A node has sent the output of a run that was given up.
            StateChange::Ended(job, run) if state.ended().is_empty() => {
                let late = self.execution(state, job, run).filter(|one| one.run.record == index);
                if let Some(execution) = late {
                    let is_new = execution.run.outcome().is_some_and(|it| it.is_late_success());
                    self.push(index, RunEvent::end(job, execution, is_new, at));
                }
            }
            StateChange::Retried(job, next) => {
                let runs = state.fire(job, next.group).into_iter().flat_map(Fire::executions);
                for execution in runs.filter(|execution| execution.run.retried) {
                    self.retrying.remove(&execution.id());
                }
            }
            StateChange::Killed(..)
            | StateChange::JobDeleted(_)
            | StateChange::Members
            | StateChange::Restored(_) => self.end_cancelled(state),
            _ => {}
        }
    }

    /// Adds the events of `job` that the former leader has left.
    pub(super) fn catch_up(&mut self, state: &State, job: &Job, defaults: &[NotificationRule]) {
        let Some(position) = state.notifications().position() else { return };
        let undecided = Index(position.index.0 + 1)..=self.began;
        self.note_incidents(job, &undecided);
        for run in notable::lost_runs(job).filter(|run| undecided.contains(&run.record)) {
            // The late report of a node has a record of its own, which is no second loss.
            let is_reported = run.execution.run.outcome().is_some_and(|it| it.is_given_up())
                && state.lost_run(run.execution.id()).is_none();
            if !is_reported {
                self.note_notable(job.id, run);
            }
        }
        if !self.concerns(state, job.id) {
            return;
        }
        // New rules do not apply to the past.
        let is_new = position.defaults != self.defaults;
        let rules = rules(&job.spec, if is_new { &[] } else { defaults });
        let left = Index(position.index.0.max(job.version) + 1)..=self.began;
        for execution in job.executions() {
            let Execution { group, claimed, run, .. } = execution;
            let ending = run.outcome();
            let has_started =
                ending.map_or(run.state == RunState::Open, |ending| ending.end.may_have_started());
            let mut events = Vec::new();
            if has_started && !run.is_retry() && left.contains(&group) {
                events.push((group, RunEvent::start(job.id, execution, claimed)));
            }
            if left.contains(&run.record)
                && let Some(ending) = ending
            {
                let is_last = !run.retried && state.owed_retry(execution.id()).is_none();
                events
                    .push((run.record, RunEvent::end(job.id, execution, is_last, ending.finished)));
            }
            for (index, event) in events {
                if !event.notifications(state, &rules).is_empty() {
                    self.push(index, RunEvent { is_before_settings: is_new, ..event });
                }
            }
        }
    }

    /// Notes the rules of a job, so that the position is recorded before the job runs.
    pub(super) fn see(&mut self, rules: &[NotificationRule]) {
        self.is_wanted |= rules.iter().any(|rule| rule.is_about_runs() || notable::is_wanted(rule));
    }

    /// The notifications about the oldest events. The `notable` runs among them are left to the
    /// examination of their jobs.
    pub(super) fn decide(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        notable: &mut BTreeMap<JobId, Vec<NotableRun>>,
    ) -> Vec<Notification> {
        let mut decided = Vec::new();
        for _ in 0..DECIDED_AT_ONCE {
            let Some(((record, ..), event)) = self.queue.pop_first() else { break };
            if let Purpose::Notable(why) = event.purpose {
                let RunEvent { execution, at, .. } = event;
                notable.entry(event.job).or_default().push(NotableRun {
                    execution,
                    why,
                    record,
                    at,
                });
                continue;
            }
            let Some(job) = state.job_or_deleted(event.job) else {
                self.dropped += 1;
                continue;
            };
            if job.silence_at(event.at).is_some() {
                continue;
            }
            let defaults = if event.is_before_settings { &[] } else { defaults };
            let rules = rules(&job.spec, defaults);
            decided.extend(event.notifications(state, &rules));
            if decided.len() >= DECIDED_AT_ONCE {
                break;
            }
        }
        decided
    }

    /// How far the events are decided; `None` if nobody needs to know.
    pub(super) fn position(&self, state: &State) -> Option<RunPosition> {
        let is_needed = self.is_wanted || state.notifications().position().is_some();
        let next = self.queue.keys().next();
        let index = next.map_or(state.applied(), |(index, ..)| Index(index.0 - 1));
        let position = RunPosition { index, defaults: self.defaults };
        if is_needed { Some(position) } else { None }
    }

    /// Notes the runs of `job` that one of the `records` has made notable.
    pub(super) fn note_incidents(&mut self, job: &Job, records: &RangeInclusive<Index>) {
        for run in notable::runs_of(job, records) {
            self.note_notable(job.id, run);
        }
    }

    pub(super) fn note_notable(&mut self, job: JobId, run: NotableRun) {
        let event = RunEvent::end(job, run.execution, true, run.at);
        self.push(run.record, RunEvent { purpose: Purpose::Notable(run.why), ..event });
    }

    /// Ends the failed runs that will get no retry after all.
    fn end_cancelled(&mut self, state: &State) {
        let cancelled = self.retrying.keys().filter(|run| state.owed_retry(**run).is_none());
        for run in cancelled.copied().collect::<Vec<_>>() {
            let Some((job, execution)) = self.retrying.remove(&run) else { continue };
            let event = RunEvent::end(job, execution, true, state.newest_wall());
            self.push(state.applied(), RunEvent { has_output: false, ..event });
        }
    }

    /// Whether a rule of the job is about runs. This is checked for each run of each job.
    fn concerns(&self, state: &State, job: JobId) -> bool {
        state.job_or_deleted(job).is_some_and(|job| {
            self.has_each_run
                || match &*own_rules(&job.spec) {
                    [] => self.defaults != 0,
                    rules => rules.iter().any(NotificationRule::is_about_runs),
                }
        })
    }

    fn execution(&self, state: &State, job: JobId, run: RunId) -> Option<Execution> {
        if !self.concerns(state, job) {
            return None;
        }
        state.job_or_deleted(job)?.execution(run)
    }

    fn push(&mut self, index: Index, event: RunEvent) {
        if event.kind.is_none() && !event.has_output {
            return;
        }
        if self.queue.len() < RUN_EVENTS_MAX {
            self.queue.insert((index, event.execution.id(), event.purpose), event);
        } else {
            self.dropped += 1;
        }
    }
}

impl RunEvent {
    fn start(job: JobId, execution: Execution, at: Wall) -> Self {
        Self {
            job,
            execution,
            at,
            kind: Some(NotificationKind::Start),
            has_output: false,
            is_before_settings: false,
            purpose: Purpose::Rules,
        }
    }

    fn end(job: JobId, execution: Execution, is_last: bool, at: Wall) -> Self {
        // The rerun that has replaced a retry makes the last attempt.
        let ending = execution.run.outcome().filter(|it| it.reason != Some(Reason::Rerun));
        let end = ending.map(|ending| ending.end);
        let kind = end.filter(|end| is_last && end.may_have_started()).map(|end| match end {
            FinalState::Succeeded => NotificationKind::Success,
            _ => NotificationKind::Failure,
        });
        Self {
            job,
            execution,
            at,
            kind,
            has_output: execution.may_have_output(),
            is_before_settings: false,
            purpose: Purpose::Rules,
        }
    }

    /// Whether the run could not start, for the same reason as the one before it on its node. Its
    /// output is then only that reason again. A run in a silence or before an edit does not count,
    /// because the recipients may not know of it.
    fn repeats_failed_start(&self, state: &State) -> bool {
        let Some(ending) = self.execution.run.outcome().filter(is_failed_start) else {
            return false;
        };
        let Some(job) = state.job_or_deleted(self.job) else { return false };
        let run = self.execution.id();
        let before = job.newest_executions().find(|it| it.run.node == run.node && it.id() < run);
        let before = before.filter(|it| it.group.0 > job.version).and_then(|it| it.run.outcome());
        before.is_some_and(|it| it.reason == ending.reason && job.silence_at(it.finished).is_none())
    }

    /// The notifications that `rules` request, at most one of each kind for each recipient.
    fn notifications(&self, state: &State, rules: &[NotificationRule]) -> Vec<Notification> {
        let Self { job, execution, at, .. } = *self;
        let mut wanted = BTreeSet::new();
        for rule in rules {
            // For other rules, a failure is an alert.
            let kind = self.kind.filter(|kind| {
                rule.on.contains(kind) && (rule.each_run || *kind != NotificationKind::Failure)
            });
            let has_output = self.has_output
                && rule.on.contains(&NotificationKind::Output)
                && !self.repeats_failed_start(state);
            // A report has the output anyway.
            let needs_output = has_output && !(rule.each_run && kind.is_some());
            for to in recipients(rule).map(|recipient| recipient.id()) {
                if let Some(kind) = kind {
                    wanted.insert((to, kind, rule.each_run));
                }
                if needs_output {
                    wanted.insert((to, NotificationKind::Output, true));
                }
            }
        }
        let failures = || state.job_or_deleted(job).map_or(0, |job| RecentRuns::of(job).failures);
        let mut notifications = Vec::new();
        for (recipient, kind, is_report) in wanted {
            notifications.push(Notification {
                count: if kind == NotificationKind::Failure { failures().max(1) } else { 1 },
                run: Some(execution.id()),
                report: if is_report { Some(Box::new(execution.report())) } else { None },
                ..Notification::new(Subject::Job(job), recipient, kind, at)
            });
        }
        notifications
    }
}

/// A number that changes with the rules about runs; 0 if there are none.
fn fingerprint(rules: &[NotificationRule]) -> u64 {
    let mut bytes = Vec::new();
    for rule in rules.iter().filter(|rule| rule.is_about_runs()) {
        bytes.extend(recipients(rule).flat_map(|recipient| recipient.id().0.to_le_bytes()));
        bytes.extend(rule.on.iter().map(|kind| kind.kind()));
    }
    if bytes.is_empty() { 0 } else { stable_hash(&bytes) | 1 }
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::NodeId;
    use bellwether_scheduler::store::{FireTrigger, Killed, Run};

    use super::*;

    #[test]
    fn events_beyond_the_limit_are_counted() {
        let mut events = RunEvents::new(&State::new(), &[]);
        let run = Run {
            node: NodeId::new(1).unwrap(),
            attempt: 1,
            state: RunState::Open,
            record: Index(0),
            version: 0,
            retried: false,
            not_before: None,
            killed: Killed::No,
        };
        for group in (1..=RUN_EVENTS_MAX as u64 + 2).map(Index) {
            let due = None;
            let claimed = Wall(0);
            let trigger = FireTrigger::Manual;
            let execution = Execution { group, due, claimed, trigger, run };
            events.push(group, RunEvent::start(JobId(1), execution, claimed));
        }
        assert_eq!((events.queue.len(), events.dropped), (RUN_EVENTS_MAX, 2));
    }
}
