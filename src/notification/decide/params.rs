//! Decides who hears of a failure with further values of the parameters.
//!
//! A run with other values does other work, which no later run repeats. An open alert names only
//! one failure, so it is sent again for each.

use bellwether_base::ident::Index;
use bellwether_base::time::Wall;
use bellwether_core::schedule::RecentRuns;
use bellwether_core::store::{Execution, Job, Notification, State, Status};
use bellwether_job::fields::recipient::recipients;
use bellwether_job::fields::value::Texts;
use bellwether_job::{NotificationKind, NotificationRule};

use super::deleted::{is_failure, is_lost};

/// Most due times of one job that are searched for its failures.
const SEARCHED_MAX: usize = 1_000;

/// A failed due time that has parameters, and that no success has ended.
struct Failure<'a> {
    params: &'a Texts,
    /// The record that has ended its last run.
    record: Index,
    execution: Execution,
}

/// The failed runs of `job` that may need a notification, each with the record that makes it due.
/// A lost run has a notification of its own, and a user knows of a kill.
pub(super) fn candidates(job: &Job) -> Vec<(Index, Execution)> {
    let mut candidates = Vec::new();
    for Failure { record, execution, .. } in failures(job) {
        if is_failure(&execution) && !is_lost(&execution) {
            candidates.push((record, execution));
        }
    }
    candidates
}

/// The notifications about `execution` to those whose alert has not named its values.
pub(super) fn notifications(
    state: &State,
    job: &Job,
    rules: &[NotificationRule],
    execution: Execution,
    at: Wall,
) -> Vec<Notification> {
    if job.facts.disabled || job.deletion().is_some() || !has_further_values(job, &execution) {
        return Vec::new();
    }
    let count = RecentRuns::of(job).failures;
    let mut notifications = Vec::new();
    for (recipient, alert) in state.notifications().notified(job.id) {
        let wants_alert = |rule: &NotificationRule| {
            !rule.each_run
                && rule.on.contains(&NotificationKind::Failure)
                && recipients(rule).any(|to| to.id() == recipient)
        };
        if alert.kind == NotificationKind::Failure && rules.iter().any(wants_alert) {
            notifications.push(Notification {
                job: job.id,
                recipient,
                kind: NotificationKind::Failure,
                at,
                since: alert.since,
                count,
                run: Some(execution.id()),
                report: None,
                first: Some(alert.first),
            });
        }
    }
    notifications
}

/// Whether other values have failed before `execution`, and its own have not. An alert whose
/// failures the history has dropped may be about the same values.
fn has_further_values(job: &Job, execution: &Execution) -> bool {
    let failures = failures(job);
    let Some(own) = failures.iter().find(|it| it.execution.id() == execution.id()) else {
        return false;
    };
    let mut has_others = false;
    for earlier in failures.iter().filter(|it| it.record < own.record) {
        if earlier.params != own.params {
            has_others = true;
        } else if is_failure(&earlier.execution) {
            return false;
        }
    }
    has_others
}

fn failures(job: &Job) -> Vec<Failure<'_>> {
    let mut failures = Vec::new();
    for judged in job.verdicts().take(SEARCHED_MAX) {
        let due = &judged.due;
        if judged.verdict.is_some_and(Status::is_failure)
            && !due.is_open()
            && let Some(inputs) = job.inputs_of(due)
            && !inputs.params().is_empty()
            && let Some((run, _)) = due.worst_started()
            && let Some(execution) = job.execution(run)
            && let Some(record) = due.executions().map(|it| it.run.record).max()
        {
            failures.push(Failure { params: inputs.params(), record, execution });
        }
    }
    failures
}
