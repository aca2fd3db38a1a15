//! What the incidents of a job say about a notification.
//!
//! A message is worded when it is sent. By then, its incident may have grown or ended, and others
//! may have followed.

use std::collections::BTreeSet;

use bellwether_base::english::counted;
use bellwether_base::text::{escape_control, shortened};
use bellwether_job::NotificationKind;
use bellwether_job::fields::params::ParamValues;
use bellwether_job::fields::value::Texts;
use bellwether_scheduler::store::{
    Closure, Execution, FailureStreak, Incident, IncidentEnd, IncidentKind, Job, Notification,
    Removed, State, WorkValues,
};

use crate::decide::further::node_failures;

/// Longest reason or set of values in a sentence, in bytes.
pub(super) const QUOTE_MAX_BYTES: usize = 500;
/// Most bytes of a list of such sets. Further ones are counted.
const VALUE_LIST_MAX_BYTES: usize = 1_000;

/// The incident that `notification` is about.
pub(super) fn incident_of<'a>(job: &'a Job, notification: &Notification) -> Option<&'a Incident> {
    let all = || job.incidents().all();
    let run = notification.run;
    if run.is_some()
        && let Some(incident) = all().rfind(|it| it.first_run == run || it.last.run() == run)
    {
        return Some(incident);
    }
    match notification.kind {
        NotificationKind::Missed if notification.count > 0 => {
            let misses = all().filter(|it| it.is_unstarted());
            misses.min_by_key(|it| it.since.0.abs_diff(notification.since.0))
        }
        // A job from a backup has failed without a run in this cluster.
        NotificationKind::Failure if run.is_none() => {
            all().rfind(|it| it.kind == IncidentKind::Failed && it.last.run().is_none())
        }
        NotificationKind::Failure | NotificationKind::Reminder => {
            let run = run?;
            let values = job.execution(run).map(|execution| WorkValues::of(job, &execution));
            all().find(|it| {
                !it.is_unstarted()
                    && it.first_run < Some(run)
                    && it.last.run() > Some(run)
                    && it.node.is_none_or(|node| node == run.node)
                    && values.as_ref().is_none_or(|values| *values == it.values)
            })
        }
        _ => None,
    }
}

/// The run that a notification is about, if it is still known. If the run of a failure was dropped
/// while the message waited, the last one of its incident tells the cause.
pub(super) fn execution_of(state: &State, notification: &Notification) -> Option<Execution> {
    if let Some(report) = &notification.report {
        return Some(Execution::from(**report));
    }
    let job = state.job_or_deleted(notification.subject().job()?)?;
    let run = notification.run?;
    let known = job.execution(run).or_else(|| job.incidents().execution(run));
    if known.is_some() || !is_about_failure(notification) {
        return known;
    }
    incident_of(job, notification)?.last.execution()
}

fn is_about_failure(notification: &Notification) -> bool {
    matches!(notification.kind, NotificationKind::Failure | NotificationKind::Reminder)
}

/// The values of the failed work that `notification` is about, if that is still undone.
pub(super) fn undone_values<'a>(
    state: &'a State,
    notification: &Notification,
) -> Option<&'a WorkValues> {
    if !is_about_failure(notification) {
        return None;
    }
    let incident = incident_of(state.job(notification.subject().job()?)?, notification)?;
    if incident.end.is_none() { Some(&incident.values) } else { None }
}

/// As in `DAY="1 May" LEVEL="3"`.
pub(super) fn values_text(values: &Texts) -> String {
    shortened(&ParamValues(values.clone()).to_string(), QUOTE_MAX_BYTES).to_owned()
}

/// As many of the `items` as fit into a sentence, and the number of the others.
pub(super) fn value_list(items: &[String]) -> String {
    let mut text = String::new();
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            if text.len() + item.len() > VALUE_LIST_MAX_BYTES {
                return format!("{text} and {} more", items.len() - at);
            }
            text += ", ";
        }
        text += item;
    }
    text
}

/// The nodes on which the job of a failure or a reminder fails, as a sentence; `None` unless there
/// are several. A repeated failure names those that are new: the first has begun at its time.
pub(super) fn failing_nodes(state: &State, notification: &Notification) -> Option<String> {
    if !is_about_failure(notification) || notification.report.is_some() {
        return None;
    }
    let is_repeated =
        notification.kind == NotificationKind::Failure && notification.first.is_some();
    let mut all = BTreeSet::new();
    let mut new = BTreeSet::new();
    for incident in node_failures(state.job(notification.subject().job()?)?) {
        let Some(name) = incident.node.and_then(|node| state.last_name(node)) else { continue };
        all.insert(name);
        if is_repeated && incident.since >= notification.at {
            new.insert(name);
        }
    }
    let list = |names: &BTreeSet<&str>| {
        value_list(&Vec::from_iter(names.iter().map(|name| escape_control(name))))
    };
    let count = all.len();
    if count < 2 {
        None
    } else if new.is_empty() || new == all {
        Some(format!("It is failing on {count} nodes: {}.", list(&all)))
    } else {
        Some(format!("It is failing on {count} nodes, newly on {}: {}.", new.len(), list(&new)))
    }
}

/// The other values that had failed before the `recovery`, and have not succeeded since.
pub(super) fn values_left_open(job: &Job, recovery: &Notification) -> Vec<String> {
    let mut streaks = job.incidents().streaks().iter();
    let own = streaks.find(|streak| is_ended_by(streak, recovery));
    let Some(end) = own.and_then(|streak| streak.end.as_ref()) else { return Vec::new() };
    let mut left = Vec::new();
    for incident in job.incidents().open() {
        if incident.kind == IncidentKind::Missed || incident.opened > end.record {
            continue;
        }
        match &incident.values {
            WorkValues::Defaults => {}
            WorkValues::Other(values) => left.push(values_text(values)),
            WorkValues::Various => left.push("further values".into()),
        }
    }
    left.sort_unstable();
    left.dedup();
    left
}

fn is_ended_by(streak: &FailureStreak, recovery: &Notification) -> bool {
    recovery.run.is_some() && streak.recovery() == recovery.run
}

/// How often the job has failed in the alert that `recovery` ends, such as `2 failures`. The alert
/// of an unstable job has several failure streaks.
pub(super) fn failures_before(job: &Job, recovery: &Notification) -> Option<String> {
    let mut count: u32 = 0;
    let mut may_be_more = false;
    for (at, streak) in job.incidents().streaks().iter().enumerate() {
        let is_own = is_ended_by(streak, recovery);
        if is_own || (recovery.since..recovery.at).contains(&streak.since) {
            let follows_forgotten = at == 0
                && streak.since > recovery.since
                && streak.success_before > Some(recovery.since);
            may_be_more |= streak.more || follows_forgotten;
            count = count.saturating_add(streak.count);
        }
        if is_own {
            break;
        }
    }
    let least = if may_be_more { "at least " } else { "" };
    if count == 0 { None } else { Some(format!("{least}{}", counted(count, "failure"))) }
}

/// Why an alert has ended without a success.
#[derive(Clone, Copy)]
pub(super) enum Resolution<'a> {
    Gone(Removed),
    Disabled,
    Silenced { is_failing: bool },
    Acknowledged { author: &'a str, reason: &'a str },
    Withdrawn,
}

impl<'a> Resolution<'a> {
    pub(super) fn of(state: &'a State, resolved: &Notification) -> Self {
        let job = resolved.subject().job().and_then(|id| state.job(id));
        let Some(job) = job else { return Self::Gone(Removed::Job) };
        // The time of a notification is rounded down to the second, the others are not.
        let decided = resolved.at.second().plus(1).wall();
        if job.facts.disabled {
            return Self::Disabled;
        }
        if job.silence_at(decided).is_some() {
            return Self::Silenced { is_failing: job.is_failing() };
        }
        let incidents = job.incidents();
        let alert = resolved.since..decided;
        let streak = incidents.streaks().iter().find(|streak| streak.since == resolved.since);
        let is_its_end = |end: &&IncidentEnd| match streak {
            Some(streak) => streak.end.as_ref() == Some(end),
            None => alert.contains(&end.at),
        };
        for incident in incidents.ended().iter().rev() {
            match incident.end.as_ref().filter(is_its_end).map(|end| &end.closure) {
                Some(Closure::Acknowledged { author, reason }) => {
                    return Self::Acknowledged { author, reason };
                }
                Some(Closure::Gone(removed)) => return Self::Gone(*removed),
                Some(Closure::Recovered(_)) | None => {}
            }
        }
        // A job that was only late has no incident to keep the author.
        if incidents.acknowledged_at().is_some_and(|at| alert.contains(&at)) {
            return Self::Acknowledged { author: "", reason: "" };
        }
        Self::Withdrawn
    }

    pub(super) fn clause(self) -> String {
        let fixed = match self {
            Self::Gone(Removed::Job) => "the job was deleted",
            Self::Disabled => "the job was disabled",
            Self::Silenced { is_failing: true } => "the job was silenced, and is still failing",
            Self::Silenced { is_failing: false } => "the job was silenced",
            Self::Acknowledged { author, reason } => return acknowledgement(author, reason),
            Self::Gone(Removed::Node) => "its node was removed",
            Self::Gone(Removed::Parameter) => "a parameter of the failed run was removed",
            Self::Gone(Removed::Time) => "the job was postponed",
            Self::Gone(Removed::History) => "the history of the job was cleared",
            Self::Withdrawn => "it no longer applies, but the job has not succeeded since",
        };
        fixed.into()
    }

    /// What a summary says of all such jobs.
    pub(super) fn condition(self) -> &'static str {
        match self {
            Self::Gone(Removed::Job) => "deleted",
            Self::Disabled => "disabled",
            Self::Silenced { is_failing: true } => "silenced, still failing",
            Self::Silenced { is_failing: false } => "silenced",
            Self::Acknowledged { .. } => "acknowledged",
            Self::Gone(_) | Self::Withdrawn => "no longer reported, without a success",
        }
    }
}

fn acknowledgement(author: &str, reason: &str) -> String {
    let mut text = "it was acknowledged".to_owned();
    if !author.is_empty() {
        text += &format!(" by {}", escape_control(author));
    }
    if !reason.is_empty() {
        text += &format!(": \"{}\"", shortened(&escape_control(reason), QUOTE_MAX_BYTES));
    }
    text
}
