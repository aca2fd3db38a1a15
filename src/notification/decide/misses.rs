//! Decides who hears of missed due times and lost runs.
//!
//! One cause gives one alert: a recipient hears of misses once, until the job has succeeded on all
//! its nodes. It hears again when a further node begins to miss, and when a silence has hidden
//! misses.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RecipientId, RunId};
use bellwether_base::time::Wall;
use bellwether_core::store::{
    Ending, Execution, FinalState, FireTrigger, Job, Notification, Reason, RecordedSkip, Role,
    Skip, SkipReason, State,
};
use bellwether_job::fields::recipient::recipients;
use bellwether_job::{Feature, NotificationKind, NotificationRule};

/// Most due times of one job that are searched for its last success on all nodes.
const SEARCHED_MAX: usize = 1_000;

/// Due times that a job has missed, or a run that was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct MissEvent {
    pub(super) at: Wall,
    /// How many due times were missed; 0 for a lost run.
    count: u32,
    run: Option<RunId>,
    /// The first due time, if it was found in an entry of the history that several skips share.
    /// The former leader may have decided about some of them.
    shared_from: Option<Wall>,
    /// Whether a silence has hidden it until now.
    was_silenced: bool,
}

impl MissEvent {
    pub(super) fn new(at: Wall, count: u32, run: Option<RunId>) -> Self {
        Self { at, count, run, shared_from: None, was_silenced: false }
    }

    /// `None` unless the run was missed or lost. A retry that never started leaves a failure.
    pub(super) fn of_run(at: Wall, execution: &Execution) -> Option<Self> {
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
    pub(super) fn is_lost(&self) -> bool {
        self.count == 0
    }

    /// Adds the missed due times of `other`.
    fn absorb(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.was_silenced |= other.was_silenced;
        if let Some(first) = other.shared_from
            && self.shared_from.is_none_or(|own| first < own)
        {
            self.shared_from = Some(first);
        }
    }
}

/// Adds the notifications about the `events` of the job `id` to the `new` ones. The alerts that
/// these replace are added to `forgotten`.
pub(super) fn notify_misses(
    state: &State,
    id: JobId,
    rules: &[NotificationRule],
    events: Vec<MissEvent>,
    new: &mut Vec<Notification>,
    forgotten: &mut Vec<(JobId, RecipientId)>,
) {
    if !events.is_empty() {
        // Whoever hears of missed due times need not hear that a success is overdue.
        new.retain(|notification| notification.kind != NotificationKind::Late);
    }
    for event in merge_misses(state.job(id), events) {
        for notification in notifications_of(id, rules, event, new) {
            match novelty(state, rules, &notification, event, new, forgotten) {
                Novelty::Known => {}
                Novelty::New => new.push(notification),
                Novelty::Replaces(subject, recipient) => {
                    forgotten.push((subject, recipient));
                    new.push(notification);
                }
            }
        }
    }
}

/// The misses and lost runs of `job` from `since` on that no rerun has made up for.
pub(super) fn missed_in_silence(job: &Job, since: Wall) -> Vec<MissEvent> {
    let mut events = Vec::new();
    for due in job.due_times().filter(|due| !due.is_open() || due.reruns() == 0) {
        let mut has_runs = false;
        for run in due.runs.iter().filter(|run| run.role != Role::Superseded) {
            let execution = &run.execution;
            has_runs = true;
            if let Some(ending) = execution.run.outcome()
                && let Some(event) = MissEvent::of_run(ending.finished, execution)
            {
                events.push(event);
            }
        }
        if !has_runs
            && let Some(entry) = due.skip
            && entry.skip.reason.outcome() != FinalState::Skipped
        {
            events.push(MissEvent::new(entry.wall, due.count, None));
        }
    }
    events.retain(|event| event.at >= since);
    for event in &mut events {
        event.was_silenced = true;
    }
    events
}

/// `events` with one for all due times that `job` has missed. It names a node that has just begun
/// to miss, if there is one: the recipient may know of the others.
fn merge_misses(job: Option<&Job>, events: Vec<MissEvent>) -> Vec<MissEvent> {
    let mut merged: Vec<MissEvent> = Vec::new();
    for event in events {
        if !event.is_lost()
            && let Some(misses) = merged.iter_mut().find(|earlier| !earlier.is_lost())
        {
            if let Some(job) = job
                && job.facts.per_node
                && !is_first_miss(job, misses)
                && is_first_miss(job, &event)
            {
                misses.run = event.run;
            }
            misses.absorb(event);
        } else {
            merged.push(event);
        }
    }
    merged
}

/// Whether `event` has a run, whose node has not missed the due time before it.
fn is_first_miss(job: &Job, event: &MissEvent) -> bool {
    let Some(run) = event.run else { return false };
    for execution in job.newest_executions() {
        let is_earlier = execution.run.node == run.node && execution.group < run.group;
        if !is_earlier || execution.trigger == FireTrigger::Rerun {
            continue;
        }
        let Some(ending) = execution.run.outcome() else { continue };
        if ending.end == FinalState::Missed {
            return false;
        }
        if shows_working_node(&ending) {
            return true;
        }
    }
    true
}

/// A lost run has the same cause as the misses around it.
fn shows_working_node(ending: &Ending) -> bool {
    ending.was_tried() && ending.end != FinalState::Lost
}

/// What a notification about misses means to its recipient.
enum Novelty {
    /// The recipient knows of the cause.
    Known,
    New,
    /// It is a reminder or has a new cause, and replaces the open alert with this key.
    Replaces(JobId, RecipientId),
}

fn novelty(
    state: &State,
    rules: &[NotificationRule],
    notification: &Notification,
    event: MissEvent,
    new: &[Notification],
    forgotten: &[(JobId, RecipientId)],
) -> Novelty {
    let Notification { job, recipient, at, .. } = *notification;
    if event.is_lost() {
        return Novelty::New;
    }
    let open = state.notifications().notified_misses(job).find(|((_, to), _)| *to == recipient);
    let Some(((subject, _), alert)) = open else {
        let is_new = state.supports(Feature::Outcomes)
            || forgotten.contains(&(job, recipient))
            || new.iter().any(|other| other.recipient == recipient && other.kind.ends_alert())
            || !has_missed_before(state, job, recipient, event);
        return if is_new { Novelty::New } else { Novelty::Known };
    };
    if forgotten.contains(&(subject, recipient)) {
        return Novelty::New;
    }
    if is_reminder_due(rules, recipient, alert.at, at)
        || (event.was_silenced && alert.at <= event.at)
        || has_new_cause(state, job, event, alert.at)
    {
        return Novelty::Replaces(subject, recipient);
    }
    Novelty::Known
}

fn is_reminder_due(
    rules: &[NotificationRule],
    recipient: RecipientId,
    notified_at: Wall,
    now: Wall,
) -> bool {
    for rule in rules {
        if let Some(interval) = rule.remind
            && recipients(rule).any(|to| to.id() == recipient)
            && notified_at + interval <= now
        {
            return true;
        }
    }
    false
}

/// Whether a node that had done its work has begun to miss due times of the job after `since`.
fn has_new_cause(state: &State, id: JobId, event: MissEvent, since: Wall) -> bool {
    if !state.supports(Feature::OwedWork) {
        return false;
    }
    let Some(job) = state.job(id) else { return false };
    if let Some(run) = event.run
        && let Some(execution) = job.execution(run)
    {
        return job.facts.per_node
            && !execution.trigger.is_requested()
            && !has_skip_since_last_work(job, run.node)
            && has_new_streak(job, since);
    }
    let is_on_all_nodes = job.skips().next_back().is_some_and(|last| last.wall >= event.at);
    is_on_all_nodes && job.counts().last_success.is_some_and(|success| success > since)
}

/// The earlier misses of a job with one node are entries without runs.
fn has_skip_since_last_work(job: &Job, node: NodeId) -> bool {
    let last_work = job.newest_executions().find(|execution| {
        execution.run.node == node
            && execution.run.outcome().is_some_and(|ending| shows_working_node(&ending))
    });
    job.skips().any(|entry| {
        entry.skip.node == Some(node)
            && last_work.as_ref().is_none_or(|work| entry.index > work.group)
    })
}

/// Whether a node has begun a streak of misses after `since`.
fn has_new_streak(job: &Job, since: Wall) -> bool {
    // For each node, the fire with which its present misses have begun.
    let mut streaks = BTreeMap::<NodeId, Option<Index>>::new();
    let mut begun = BTreeSet::<Index>::new();
    let mut known = BTreeSet::<Index>::new();
    for execution in job.executions().filter(|it| it.trigger != FireTrigger::Rerun) {
        let Some(ending) = execution.run.outcome() else { continue };
        let node = execution.run.node;
        if ending.end == FinalState::Missed {
            let may_be_older = job.has_full_history() && !streaks.contains_key(&node);
            let streak = streaks.entry(node).or_default();
            let first = *streak.get_or_insert(execution.group);
            if ending.finished > since && !may_be_older {
                begun.insert(first);
            } else {
                known.insert(first);
            }
        } else if shows_working_node(&ending) {
            streaks.insert(node, None);
        }
    }
    // Nodes that begin with the same due time have the same cause.
    !begun.is_subset(&known)
}

/// Whether a job has missed due times before `event`, while the recipient knew of its alert. With
/// an older server, the state keeps only that alert, so the history must tell.
fn has_missed_before(state: &State, id: JobId, recipient: RecipientId, event: MissEvent) -> bool {
    let Some(job) = state.job(id) else { return false };
    let mut alerts = state.notifications().notified(id);
    let Some((_, alert)) = alerts.find(|(to, _)| *to == recipient) else { return false };
    let mut due_times = job.due_times().take(SEARCHED_MAX);
    let success = due_times.find(|due| due.outcome() == Some(FinalState::Succeeded));
    let since = match success {
        Some(due) => due.finished().unwrap_or(job.created),
        None => job.created,
    };
    let misses = missed_since(state, job, since.min(alert.since));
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
    let mut wanted = BTreeSet::<RecipientId>::new();
    for rule in rules {
        if rule.on.contains(&kind) {
            wanted.extend(recipients(rule).map(|recipient| recipient.id()));
        }
    }
    for other in new {
        if other.kind == NotificationKind::Failure && run.is_some() && other.run == run {
            wanted.remove(&other.recipient);
        }
    }
    let mut notifications = Vec::new();
    for recipient in wanted {
        notifications.push(Notification {
            job,
            recipient,
            kind,
            at,
            since: at,
            count,
            run,
            report: None,
            first: None,
        });
    }
    notifications
}

/// What the history of `job` says about missed due times and lost runs after `since`.
pub(super) fn missed_since(state: &State, job: &Job, since: Wall) -> Vec<MissEvent> {
    // `since` may be the creation of the job, which has recorded what it missed while absent.
    let is_new = |entry: &&RecordedSkip| {
        entry.wall > since || (entry.wall == since && entry.index.0 == job.id.0)
    };
    let skips = job.skips().rev().take_while(is_new);
    let mut events = Vec::new();
    for entry in skips.filter(|entry| is_notified(state, &entry.skip)) {
        let skip = &entry.skip;
        let shared_from = if skip.count > 1 { Some(skip.first.wall()) } else { None };
        events.push(MissEvent { shared_from, ..MissEvent::new(entry.wall, skip.count, None) });
    }
    // A run may have ended after those that began later.
    for execution in job.newest_executions() {
        if let Some(ending) = execution.run.outcome()
            && ending.finished > since
            && let Some(event) = MissEvent::of_run(ending.finished, &execution)
        {
            events.push(event);
        }
    }
    events
}

/// Whether recipients hear of `skip`. They don't if the definition of the job has asked for it.
pub(super) fn is_notified(state: &State, skip: &Skip) -> bool {
    match skip.reason {
        SkipReason::Overlap => false,
        SkipReason::Withdrawn => state.supports(Feature::OwedWork),
        _ => true,
    }
}
