//! Decides who hears of a failure that no alert can tell, because its job is deleted.
//!
//! Nothing could end an alert of such a job, so the failure is a report. Like an alert, it waits
//! until the fire has ended on all nodes, and names one of its runs.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, RecipientId};
use bellwether_base::time::Wall;
use bellwether_core::schedule::RecentRuns;
use bellwether_core::store::{Execution, FinalState, Job, Notification, Reason, State};
use bellwether_job::fields::recipient::recipients;
use bellwether_job::{Feature, NotificationKind, NotificationRule};

/// The run to report if `last` has ended its fire.
pub(super) fn failure_of_fire(state: &State, job: &Job, last: Execution) -> Option<Execution> {
    if state.fire(job.id, last.group).is_some() {
        return None;
    }
    // A job may keep no history.
    worst(job.executions().filter(|execution| execution.group == last.group).chain([last]))
}

/// The run by which `job` was failing at its deletion, if the leader has had no time for an alert,
/// or the deletion has cancelled its retry.
pub(super) fn failure_at_deletion(state: &State, job: &Job) -> Option<Execution> {
    // The removal of a node ends the alerts of its files before their jobs are deleted.
    let is_orphan =
        job.source().is_some_and(|it| state.members().all(|member| member.name != it.node));
    if is_orphan || has_failure_alert(state, job) {
        return None;
    }
    let (run, _) = job.last_result()?.worst_started()?;
    job.execution(run).filter(|it| is_failure(it) && has_ended_before_deletion(job, it))
}

/// The runs to report from the history of a deleted job, each with the record that makes it due.
pub(super) fn failures_in_history(state: &State, job: &Job) -> Vec<(Index, Execution)> {
    let Some(deletion) = job.deletion() else { return Vec::new() };
    let mut fires = BTreeMap::<Index, Vec<Execution>>::new();
    for execution in job.executions().filter(|it| state.fire(job.id, it.group).is_none()) {
        fires.entry(execution.group).or_default().push(execution);
    }
    let mut failures = Vec::new();
    for runs in fires.into_values() {
        if let Some(end) = runs.iter().map(|execution| execution.run.record).max()
            && end > deletion.index
            && let Some(failure) = worst(runs.into_iter())
        {
            failures.push((end, failure));
        }
    }
    if let Some(failure) = failure_at_deletion(state, job) {
        failures.push((deletion.index, failure));
    }
    failures
}

/// The reports of `failure` to those who would have heard of it if `job` still existed.
pub(super) fn reports(
    state: &State,
    job: &Job,
    rules: &[NotificationRule],
    failure: Execution,
    at: Wall,
) -> Vec<Notification> {
    let is_earlier = has_ended_before_deletion(job, &failure);
    // The record with an alert may have followed the deletion.
    let is_known = is_earlier && has_failure_alert(state, job);
    if is_known
        || is_overtaken(job, &failure)
        || job.facts.disabled
        || !state.supports(Feature::Reports)
    {
        return Vec::new();
    }
    let position = state.notifications().position();
    let is_decided = is_earlier && position.is_some_and(|it| failure.run.record <= it.index);
    let failures = RecentRuns::of(job).failures.max(1);
    let mut wanted = BTreeMap::<RecipientId, (NotificationKind, u32)>::new();
    let mut has_own_report = BTreeSet::new();
    for rule in rules {
        let wants_failure = rule.on.contains(&NotificationKind::Failure);
        let wants_missed = rule.on.contains(&NotificationKind::Missed);
        for to in recipients(rule).map(|recipient| recipient.id()) {
            if wants_failure && rule.each_run {
                has_own_report.insert(to);
            } else if wants_failure && failures >= u32::try_from(rule.after).unwrap_or(u32::MAX) {
                wanted.insert(to, (NotificationKind::Failure, failures));
            } else if wants_missed && is_lost(&failure) && !is_decided {
                wanted.entry(to).or_insert((NotificationKind::Missed, 0));
            }
        }
    }
    wanted.retain(|to, _| !has_own_report.contains(to));
    let mut reports = Vec::new();
    for (recipient, (kind, count)) in wanted {
        reports.push(Notification {
            job: job.id,
            recipient,
            kind,
            at,
            since: at,
            count,
            run: Some(failure.id()),
            report: Some(Box::new(failure.report())),
            first: None,
        });
    }
    reports
}

/// Whether `rule` may need one of these reports.
pub(super) fn is_wanted(rule: &NotificationRule) -> bool {
    use NotificationKind::{Failure, Missed};
    rule.on.iter().any(|kind| matches!(kind, Failure | Missed)) && recipients(rule).next().is_some()
}

/// A lost run comes first, because someone must check its effects.
fn worst(runs: impl Iterator<Item = Execution>) -> Option<Execution> {
    runs.filter(is_failure).min_by_key(|execution| !is_lost(execution))
}

/// Whether `execution` is a last attempt that has failed, and not at someone's request.
pub(super) fn is_failure(execution: &Execution) -> bool {
    let Some(ending) = execution.run.outcome() else { return false };
    let was_killed = ending.reason == Some(Reason::Killed)
        || (ending.end == FinalState::Killed && !ending.is_interrupted());
    ending.is_error() && !execution.run.retried && !was_killed
}

pub(super) fn is_lost(execution: &Execution) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.end == FinalState::Lost)
}

/// Whether the fire of `execution` had ended when `job` was deleted, or has ended by that.
fn has_ended_before_deletion(job: &Job, execution: &Execution) -> bool {
    let Some(deletion) = job.deletion() else { return false };
    let runs = job.executions().filter(|other| other.group == execution.group);
    runs.chain([*execution]).all(|it| !it.run.is_open() && it.run.record <= deletion.index)
}

/// Whether a later run than `failure` has done the work of an ephemeral job.
fn is_overtaken(job: &Job, failure: &Execution) -> bool {
    let mut later = job.executions().filter(|execution| execution.group > failure.group);
    job.facts.ends.is_ephemeral()
        && later.any(|it| it.run.outcome().is_some_and(|end| end.end == FinalState::Succeeded))
}

fn has_failure_alert(state: &State, job: &Job) -> bool {
    use NotificationKind::{Failure, Unstable};
    state
        .notifications()
        .notified(job.id)
        .any(|(_, alert)| matches!(alert.kind, Failure | Unstable))
}
