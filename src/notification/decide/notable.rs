//! Decides who hears of a run that the alert of its job may not name.
//!
//! An alert names one failure. But somebody must check the effects of each lost run, no later run
//! repeats one with other values of the parameters, and a deleted job has no alert.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Index, RecipientId};
use bellwether_base::time::Wall;
use bellwether_job::fields::recipient::recipients;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::{
    Closure, Execution, FinalState, Incident, IncidentKind, Job, Notification, Removed, State,
    Subject, WorkValues,
};

use super::alerts::is_orphan;

/// Why a run is notified by itself. If several reasons apply, the first one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Notability {
    /// It has failed or was lost, and its job is deleted.
    DeletedJob,
    /// It is the first failure with its values.
    Values,
    Lost,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct NotableRun {
    pub(super) execution: Execution,
    pub(super) why: Notability,
    /// The record that has made it so, and the time of that.
    pub(super) record: Index,
    pub(super) at: Wall,
}

/// The runs of `job` that one of the `records` has made notable.
pub(super) fn runs_of(job: &Job, records: &RangeInclusive<Index>) -> Vec<NotableRun> {
    // An older failure stands for the whole fire, if it was told.
    let others = Vec::from_iter(job.incidents().all().filter(|it| has_other_values(it)));
    let matters = |it: &&Incident| it.last.record >= *records.start() || was_news(job, it, &others);
    let mut runs = of_incidents(job, job.incidents().all().filter(matters));
    if job.deletion().is_some() {
        runs.extend(of_deleted_job(job));
    }
    runs.retain(|run| records.contains(&run.record));
    runs
}

/// Whether `incident` is a failure that was news when it opened. One with the defaults is news if
/// it begins the alert, or while one of the `others`, which have other values, is open.
fn was_news(job: &Job, incident: &Incident, others: &[&Incident]) -> bool {
    let was_open = |other: &Incident| {
        other.opened < incident.opened
            && other.end.as_ref().is_none_or(|end| end.record > incident.opened)
    };
    if incident.kind != IncidentKind::Failed {
        return false;
    }
    if incident.values != WorkValues::Defaults {
        return true;
    }
    // Without other values the answer is not needed, and a job may have thousands of incidents.
    if others.is_empty() {
        return false;
    }
    others.iter().any(|other| was_open(other))
        || !job.incidents().all().any(|other| other.holds_alert && was_open(other))
}

fn has_other_values(incident: &Incident) -> bool {
    incident.holds_alert && incident.values != WorkValues::Defaults
}

/// The notable runs of `job` from `since` on whose incidents are still open.
pub(super) fn still_open(job: &Job, since: Wall) -> Vec<NotableRun> {
    let open = job.incidents().open();
    let mut runs = of_incidents(job, open.iter());
    let is_open = |run: &NotableRun| {
        let mut lost = open.iter().filter(|it| it.kind == IncidentKind::Lost);
        lost.any(|it| {
            it.opened <= run.record && it.node.is_none_or(|node| node == run.execution.run.node)
        })
    };
    runs.extend(lost_runs(job).filter(is_open));
    runs.retain(|run| run.at >= since);
    runs
}

/// The lost runs in the history that are final. An incident keeps only its last one.
pub(super) fn lost_runs(job: &Job) -> impl Iterator<Item = NotableRun> {
    job.executions().filter_map(|execution| {
        let ending = execution.run.outcome().filter(|it| it.end == FinalState::Lost)?;
        let record = execution.run.record;
        let run = NotableRun { execution, why: Notability::Lost, record, at: ending.finished };
        is_final(job, &execution).then_some(run)
    })
}

/// Whether the `lost` run gets no retry. A retry that fails or never starts opens an incident,
/// which is notified instead.
pub(super) fn is_final(job: &Job, lost: &Execution) -> bool {
    let has_retry = lost.run.retried || job.owed_retries().any(|run| run == lost.id());
    !has_retry || is_injected(InjectedFault::RetriedLossIsSent)
}

fn of_incidents<'a>(job: &Job, incidents: impl Iterator<Item = &'a Incident>) -> Vec<NotableRun> {
    let are_defaults_notable = job.incidents().open().iter().any(has_other_values);
    let mut runs = Vec::new();
    // The nodes of one fire are one failure, at the time of the first.
    let mut fires = BTreeMap::<Index, NotableRun>::new();
    for incident in incidents {
        let last = &incident.last;
        let (first, record, at) = match (incident.kind, &incident.values) {
            (IncidentKind::Missed, _) => continue,
            (IncidentKind::Failed, WorkValues::Defaults) if !are_defaults_notable => continue,
            (IncidentKind::Lost, _) | (_, WorkValues::Various) => (None, last.record, last.at),
            (IncidentKind::Failed, _) => (incident.first_run, incident.opened, incident.since),
        };
        let Some(execution) = last.execution() else { continue };
        let fire = first.map_or(execution.group, |run| run.group);
        if incident.kind == IncidentKind::Lost {
            runs.push(NotableRun { execution, why: Notability::Lost, record, at });
        } else if fires.get(&fire).is_none_or(|other| record < other.record) {
            fires.insert(fire, NotableRun { execution, why: Notability::Values, record, at });
        }
    }
    fires.into_values().chain(runs).collect()
}

/// One run for the deletion of `job`, and one for each fire that has failed after it.
fn of_deleted_job(job: &Job) -> impl Iterator<Item = NotableRun> {
    let mut runs = BTreeMap::<Index, NotableRun>::new();
    for incident in job.incidents().ended() {
        let is_done = incident.is_overtaken && job.facts.ends.is_ephemeral();
        if let Some(end) = &incident.end
            && let Some(execution) = incident.last.execution()
            && end.closure == Closure::Gone(Removed::Job)
            && incident.holds_alert
            && !is_done
        {
            let why = Notability::DeletedJob;
            runs.insert(end.record, NotableRun { execution, why, record: end.record, at: end.at });
        }
    }
    let mut fires = BTreeSet::new();
    runs.into_values().filter(move |run| fires.insert(run.execution.group))
}

/// Whether `rule` may need one of these notifications.
pub(super) fn is_wanted(rule: &NotificationRule) -> bool {
    use NotificationKind::{Failure, Missed};
    rule.on.iter().any(|kind| matches!(kind, Failure | Missed)) && recipients(rule).next().is_some()
}

/// The notifications about the `runs` of `job`, except those that its new `alerts` name.
pub(super) fn notifications(
    state: &State,
    job: &Job,
    rules: &[NotificationRule],
    mut runs: Vec<NotableRun>,
    alerts: &[Notification],
) -> Vec<Notification> {
    if runs.is_empty() {
        return Vec::new();
    }
    let mut named = BTreeSet::new();
    for alert in alerts.iter().filter(|alert| alert.kind == NotificationKind::Failure) {
        named.extend(alert.run.map(|run| (alert.recipient, run)));
        // It stands for the whole incident, which may have begun since the last decision too.
        if let Some(incident) = job.incidents().last_failure()
            && incident.kind == IncidentKind::Failed
            && incident.last.run() == alert.run
            && incident.values != WorkValues::Various
        {
            named.extend(incident.first_run.map(|run| (alert.recipient, run)));
        }
    }
    if let Some(streak) = job.incidents().streaks().last() {
        for (to, alert) in state.notifications().notified(job.id) {
            if alert.kind == NotificationKind::Failure && alert.since == streak.since {
                named.extend(streak.first_run.map(|run| (to, run)));
            }
        }
    }
    let mut named_fires: BTreeSet<_> = named.iter().map(|(to, run)| (*to, run.group)).collect();
    runs.retain(|run| is_due(state, job, run));
    runs.sort_unstable_by_key(|run| (run.why, run.record, run.execution.id()));
    let mut notifications = Vec::new();
    for run in &runs {
        for rule in rules.iter().filter(|rule| wants(rule, job, run.why)) {
            for to in recipients(rule).map(|recipient| recipient.id()) {
                let id = run.execution.id();
                let is_known = run.why == Notability::Values && !named_fires.insert((to, id.group));
                if !is_known && named.insert((to, id)) {
                    notifications.push(notification(state, job, run, to, alerts));
                }
            }
        }
    }
    notifications
}

fn is_due(state: &State, job: &Job, run: &NotableRun) -> bool {
    let Some(deletion) = job.deletion() else {
        return run.why == Notability::Lost || !job.facts.disabled;
    };
    if job.facts.disabled {
        return false;
    }
    if run.why == Notability::Lost || run.record > deletion.index {
        return true;
    }
    // The removal of a node ends the alerts of its files before their jobs are deleted.
    if is_orphan(state, job) {
        return false;
    }
    let mut alerts = state.notifications().notified(job.id).map(|(_, alert)| alert.kind);
    !alerts.any(|it| matches!(it, NotificationKind::Failure | NotificationKind::Unstable))
}

fn wants(rule: &NotificationRule, job: &Job, why: Notability) -> bool {
    let wants_failure = rule.on.contains(&NotificationKind::Failure);
    if why == Notability::Lost {
        let has_report = rule.each_run && wants_failure && job.deletion().is_some();
        return rule.on.contains(&NotificationKind::Missed) && !has_report;
    }
    wants_failure && !rule.each_run && u64::from(failures(job)) >= rule.after
}

fn failures(job: &Job) -> u32 {
    job.incidents().streaks().last().map_or(1, |streak| streak.count)
}

fn notification(
    state: &State,
    job: &Job,
    run: &NotableRun,
    recipient: RecipientId,
    alerts: &[Notification],
) -> Notification {
    let subject = Subject::Job(job.id);
    let mut new = Notification::new(subject, recipient, NotificationKind::Missed, run.at);
    new.run = Some(run.execution.id());
    let mut is_report = job.deletion().is_some();
    if run.why != Notability::Lost {
        new.kind = NotificationKind::Failure;
        new.count = failures(job);
        let known = state.notifications().alert(subject, recipient);
        let is_failure = |kind| kind == NotificationKind::Failure;
        match known {
            Some(alert) if is_failure(alert.kind) && !is_report => {
                new.since = alert.since;
                new.first = Some(alert.first);
            }
            // Without an alert that something will end, it must not begin one.
            _ => {
                is_report |=
                    !alerts.iter().any(|it| it.recipient == recipient && is_failure(it.kind));
            }
        }
    }
    if is_report {
        new.report = Some(Box::new(run.execution.report()));
    }
    new
}
