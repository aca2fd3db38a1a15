//! Decides who hears of missed due times and lost runs.
//!
//! One cause gives one alert: a recipient hears of misses once, until the job has succeeded on all
//! its nodes. It hears again when a further node begins to miss, and when a silence has hidden
//! misses.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RecipientId, RunId};
use bellwether_base::time::Wall;
use bellwether_core::job::fields::recipient::recipients;
use bellwether_core::job::{Feature, NotificationKind, NotificationRule};
use bellwether_core::store::{
    Ending, Execution, FinalState, FireTrigger, Job, Notification, Reason, Role, Skip, SkipReason,
    State,
};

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
}

/// Adds the notifications about the `events` of the job `id` to the `new` ones. The alerts that
/// these replace are added to `forgotten`.
pub(super) fn notify_misses(
    state: &State,
    (id, rules): (JobId, &[NotificationRule]),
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
            if is_new_to_recipient(state, rules, (&notification, event), new, forgotten) {
                new.push(notification);
            }
        }
    }
}

/// The misses and lost runs of `job` from `since` on that no rerun has made up for.
pub(super) fn missed_in_silence(job: &Job, since: Wall) -> Vec<MissEvent> {
    let mut events = Vec::new();
    for due in job.due_times().filter(|due| !due.is_open() || due.reruns() == 0) {
        let mut has_runs = false;
        for (execution, _) in due.runs.iter().filter(|(_, role)| *role != Role::Superseded) {
            has_runs = true;
            let ending = execution.run.outcome();
            events.extend(ending.and_then(|it| MissEvent::of_run(it.finished, execution)));
        }
        if !has_runs
            && let Some((_, wall, skip)) = due.skip
            && skip.reason.outcome() != FinalState::Skipped
        {
            events.push(MissEvent::new(*wall, due.count, None));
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
    let job = job.filter(|job| job.facts.per_node);
    let is_first =
        |run: Option<RunId>| job.zip(run).is_some_and(|(job, run)| is_first_miss(job, run));
    let mut merged: Vec<MissEvent> = Vec::new();
    for event in events {
        match merged.iter_mut().find(|first| !event.is_lost() && !first.is_lost()) {
            Some(first) => {
                if !is_first(first.run) && is_first(event.run) {
                    first.run = event.run;
                }
                first.count = first.count.saturating_add(event.count);
                first.was_silenced |= event.was_silenced;
                first.shared_from = first.shared_from.into_iter().chain(event.shared_from).min();
            }
            None => merged.push(event),
        }
    }
    merged
}

/// Whether the node of the missed `run` has not missed the due time before it.
fn is_first_miss(job: &Job, run: RunId) -> bool {
    let earlier =
        job.newest_executions().filter(|it| it.run.node == run.node && it.group < run.group);
    let mut ends =
        earlier.filter(|it| it.trigger != FireTrigger::Rerun).filter_map(|it| it.run.outcome());
    let last = ends.find(|ending| ending.end == FinalState::Missed || shows_working_node(ending));
    last.is_none_or(|ending| ending.end != FinalState::Missed)
}

/// A lost run has the same cause as the misses around it.
fn shows_working_node(ending: &Ending) -> bool {
    ending.was_tried() && ending.end != FinalState::Lost
}

/// Whether `notification` tells its recipient something new, or a reminder is due. The old alert
/// is then added to `forgotten`.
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
    let has_new_cause = || {
        let job = state.job(job).filter(|_| state.supports(Feature::OwedWork));
        job.is_some_and(|job| has_begun_to_miss(job, event, notified.at))
    };
    let is_new = is_due || event.was_silenced && notified.at <= event.at || has_new_cause();
    if is_new {
        forgotten.push(key);
    }
    is_new
}

/// Whether a node that had done its work has begun to miss due times of `job` after `since`.
fn has_begun_to_miss(job: &Job, event: MissEvent, since: Wall) -> bool {
    let Some(run) = event.run.filter(|run| job.execution(*run).is_some()) else {
        let is_on_all_nodes = job.skips().next_back().is_some_and(|(_, at, _)| *at >= event.at);
        return is_on_all_nodes && job.counts().last_success > Some(since);
    };
    if !job.facts.per_node || job.execution(run).is_some_and(|it| it.trigger.is_requested()) {
        return false;
    }
    // The earlier misses of a job with one node are entries without runs.
    let mut own = job.newest_executions().filter(|it| it.run.node == run.node);
    let worked = own.find(|it| it.run.outcome().is_some_and(|it| shows_working_node(&it)));
    let worked = worked.map(|execution| execution.group);
    if job.skips().any(|(index, _, skip)| skip.node == Some(run.node) && Some(*index) > worked) {
        return false;
    }
    // For each node, the fire with which its present misses have begun.
    let mut streaks = BTreeMap::<NodeId, Option<Index>>::new();
    let mut begun = BTreeSet::<Index>::new();
    let mut known = BTreeSet::<Index>::new();
    for execution in job.executions().filter(|it| it.trigger != FireTrigger::Rerun) {
        let Some(ending) = execution.run.outcome() else { continue };
        let node = execution.run.node;
        if ending.end == FinalState::Missed {
            let may_be_older = job.has_full_history() && !streaks.contains_key(&node);
            let first = *streaks.entry(node).or_default().get_or_insert(execution.group);
            let fires =
                if ending.finished > since && !may_be_older { &mut begun } else { &mut known };
            fires.insert(first);
        } else if shows_working_node(&ending) {
            streaks.insert(node, None);
        }
    }
    // Nodes that begin with the same due time have the same cause.
    !begun.is_subset(&known)
}

/// Whether a job has missed due times before `event`, while the recipient knew of its alert. With
/// an older server, the state keeps only that alert, so the history must tell.
fn has_missed_before(state: &State, (id, to): (JobId, RecipientId), event: MissEvent) -> bool {
    let alert = state.notifications().notified(id).find(|(other, _)| *other == to);
    let (Some(job), Some((_, alert))) = (state.job(id), alert) else { return false };
    let mut due_times = job.due_times().take(SEARCHED_MAX);
    let success = due_times.find(|due| due.outcome() == Some(FinalState::Succeeded));
    let since = success.and_then(|due| due.finished()).unwrap_or(job.created);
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
pub(super) fn missed_since(state: &State, job: &Job, since: Wall) -> Vec<MissEvent> {
    let skips = job.skips().rev().take_while(|(_, wall, _)| *wall > since);
    let mut events = Vec::new();
    for (_, wall, skip) in skips.filter(|(.., skip)| is_notified(state, skip)) {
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
pub(super) fn is_notified(state: &State, skip: &Skip) -> bool {
    match skip.reason {
        SkipReason::Overlap => false,
        SkipReason::Withdrawn => state.supports(Feature::OwedWork),
        _ => true,
    }
}
