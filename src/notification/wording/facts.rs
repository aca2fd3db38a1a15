//! What one notification says: the facts from the state, and the sentences that people read.
//!
//! All texts here are in one line and free of control characters, whatever the names, notes and
//! outputs of jobs contain.

use std::borrow::Cow;
use std::time::Duration;

use bellwether_api_types::listed;
use bellwether_api_types::reason::{self, Cause};
use bellwether_base::english::counted;
use bellwether_base::text::{escape_control, shortened};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_cron::{self as cron, Zone};
use bellwether_job::callback::{receiver, short_receiver};
use bellwether_job::fields::response::CallResult;
use bellwether_job::{NotificationKind, SpecReader};
use bellwether_scheduler::run::blocked::{Blockage, advice, blocks_runs};
use bellwether_scheduler::run::last_lines::{quotable, with_last_line};
use bellwether_scheduler::run::launch::{execution_id, node_name, skip_node_name};
use bellwether_scheduler::schedule::{replaced_in_a_row, usual_duration};
use bellwether_scheduler::store::{
    Closure, Ending, Execution, FinalState, FireTrigger, GroupName, Incident, InterruptionCause,
    Job, JobTiming, Notification, Reason, RunState, SkipReason, State, Subject, WorkValues,
};

use super::cluster::{ClusterFacts, node_facts, outage_facts, problem_facts};
use super::context::MessageContext;
use super::incidents::{
    QUOTE_MAX_BYTES, Resolution, execution_of, failing_nodes, failures_before, incident_of,
    value_list, values_left_open, values_text,
};
use super::readable::{LocalClock, between, spoken};
use super::steps::StepFacts;
use crate::decide::outages::Outage;

const LOST: &str = "nobody knows how it ended";

/// What callbacks have in common that a summary names together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallKey {
    receiver: String,
    /// Of the response to the last attempt.
    http_status: Option<u16>,
}

impl CallKey {
    fn of(job: &Job, execution: Option<Execution>) -> Option<Self> {
        let receiver = receiver(&job.spec)?;
        let own = execution.and_then(|it| it.run.outcome()).filter(Ending::was_tried);
        let http_status = own.map_or_else(|| job.last_http_status(), |ending| ending.http_status);
        Some(Self { receiver, http_status })
    }

    /// Such as `25 callbacks to shop.example with the status 500`.
    pub(crate) fn in_words(&self, count: usize) -> String {
        let receiver = escape_control(short_receiver(&self.receiver));
        let status = self.http_status.map(|status| format!(" with the status {status}"));
        format!("{} to {receiver}{}", counted(count, "callback"), status.unwrap_or_default())
    }
}

/// One notification, and what the state knows about its job and its run. Both may be gone.
pub(crate) struct NotificationFacts<'a> {
    state: &'a State,
    pub(crate) notification: &'a Notification,
    pub(crate) job: Option<&'a Job>,
    /// The name of the job, or a description if nothing is left of the job.
    pub(crate) name: String,
    pub(crate) execution: Option<Execution>,
    cause: Option<Cause>,
    incident: Option<&'a Incident>,
    /// The name of the group of the job.
    pub(crate) group: Option<&'a GroupName>,
    /// What a summary folds it by, if the job is a callback.
    pub(crate) call: Option<CallKey>,
    /// The end of the output of the run; `None` if there is none, or if it is no longer kept.
    pub(crate) output: Option<&'a [u8]>,
    /// The node of the run; empty without a run.
    pub(crate) node: String,
    /// What the notification says if it is about a node or a standing problem.
    pub(crate) about_cluster: Option<ClusterFacts>,
    /// The node that is to blame because it does not respond, and sentences that say what to do.
    failed_node: Option<(String, String)>,
    pub(crate) clock: LocalClock,
    /// What the recipient knows of if the notification is a reminder, and otherwise the
    /// notification itself.
    alert: NotificationKind,
    /// The other values whose failures a recovery leaves open.
    left_open: Vec<String>,
    /// The sentence about the nodes on which the job fails, if there are several.
    pub(crate) failing_nodes: Option<String>,
    /// What it means for the other hosts and steps of a chain or a roll.
    pub(crate) steps: StepFacts,
    /// Whether the recipient knows of missed due times that are not over.
    has_misses: bool,
    /// Whether it reports a failed or lost run of a deleted job.
    is_deleted_failure: bool,
    now: Wall,
    pub(crate) next: Option<Wall>,
}

impl<'a> NotificationFacts<'a> {
    /// These facts, as those of a message about `outage`.
    pub(crate) fn about_outage(self, outage: &Outage) -> Self {
        let about = outage_facts(outage, &self.clock);
        Self { name: about.name.clone(), about_cluster: Some(about), ..self }
    }

    pub(crate) fn new(
        context: &MessageContext<'a>,
        notification: &'a Notification,
        output: impl Fn(&Execution) -> Option<&'a [u8]>,
    ) -> Self {
        let MessageContext { state, scheduler, now, .. } = *context;
        let subject = notification.subject();
        let job = subject.job().and_then(|id| state.job_or_deleted(id));
        let live_job = subject.job().and_then(|id| state.job(id));
        let execution = execution_of(state, notification);
        let notified = state.notifications().alert(subject, notification.recipient);
        let alert = match (notification.kind, notified) {
            (NotificationKind::Reminder, Some(notified)) => notified.kind,
            (kind, _) => kind,
        };
        let clock = LocalClock::new(zone(context, job), now);
        let mono = Mono(0);
        let next = |job: &Job| scheduler.next_run(state, job, Now { mono, wall: now });
        let about_cluster = match subject {
            Subject::Job(_) | Subject::Misses(_) => None,
            Subject::Node(node) => Some(node_facts(context, notification, node, &clock)),
            Subject::Problem(id) => Some(problem_facts(state, notification, id, &clock)),
        };
        let about_node = about_cluster.as_ref().filter(|it| it.is_node());
        let name = state.notified_name(subject.key(notification.recipient)).map(escape_control);
        let name = name.or_else(|| about_node.map(|node| format!("node {}", node.name)));
        let name = name.or_else(|| about_cluster.as_ref().map(|problem| problem.name.clone()));
        let run = execution.map(|execution| execution.id()).or(notification.run);
        let node = run.map(|run| node_name(state, run).into_owned());
        let incident = job.and_then(|job| incident_of(job, notification));
        let skip = job.zip(incident).and_then(|(job, incident)| job.skip_of(incident));
        let of_skip = skip.and_then(|entry| skip_node_name(state, entry.index, &entry.skip));
        let node = node.or(of_skip.map(Cow::into_owned));
        let node = node.or_else(|| about_node.map(|node| node.name.clone()));
        let may_be_blocked = matches!(
            alert,
            NotificationKind::Missed | NotificationKind::Late | NotificationKind::Long
        );
        let has_misses = |id| {
            let mut misses = state.notifications().notified_misses(id);
            misses.any(|((_, to), _)| to == notification.recipient)
        };
        let recovered = if alert == NotificationKind::Recovery { job } else { None };
        Self {
            state,
            notification,
            job,
            incident,
            name: name.unwrap_or_else(|| format!("deleted job {}", notification.job)),
            output: execution.as_ref().and_then(output),
            execution,
            cause: job.zip(execution).and_then(|(job, run)| Cause::of(state, job, &run)),
            group: subject.job().and_then(|id| state.group_of(id)).map(|group| &**group),
            call: job.and_then(|job| CallKey::of(job, execution)),
            node: node.unwrap_or_default(),
            about_cluster,
            failed_node: if may_be_blocked { failed_node(context, notification) } else { None },
            left_open: recovered.map_or_else(Vec::new, |job| values_left_open(job, notification)),
            failing_nodes: failing_nodes(state, notification),
            steps: StepFacts::of(state, notification, alert, execution),
            has_misses: subject.job().is_some_and(has_misses),
            is_deleted_failure: notification.report.is_some()
                && matches!(alert, NotificationKind::Failure | NotificationKind::Missed)
                && live_job.is_none(),
            clock,
            alert,
            now,
            next: live_job.and_then(next).map(|next| next.wall()),
        }
    }

    /// One word for the subject of a mail.
    pub(crate) fn label(&self) -> &'static str {
        if let Some(about) = &self.about_cluster {
            return about.label;
        }
        match (self.notification.kind, self.alert) {
            (NotificationKind::Recovery, _) if self.has_misses || !self.left_open.is_empty() => {
                "partly recovered"
            }
            (NotificationKind::Missed, _) if self.is_lost() => "lost",
            (NotificationKind::Reminder, NotificationKind::Late) => "still late",
            (NotificationKind::Reminder, NotificationKind::Long) => "still running",
            (NotificationKind::Reminder, NotificationKind::Unstable) => "still unstable",
            (kind, _) => kind.traits().label,
        }
    }

    /// The notification in a few words, such as `backup on db1: exit 1`.
    pub(crate) fn headline(&self) -> String {
        match (&self.about_cluster, &self.failed_node) {
            (Some(_), _) => self.name.clone(),
            (None, Some((node, _))) => format!("{}; {node} does not respond", self.job_headline()),
            (None, None) => self.job_headline(),
        }
    }

    /// The notification in sentences with full stops.
    pub(crate) fn text(&self, with_output: bool) -> String {
        self.own_text(with_output) + &self.steps.text
    }

    fn own_text(&self, with_output: bool) -> String {
        match (&self.about_cluster, &self.failed_node) {
            (Some(about), _) => about.text.clone(),
            (None, Some((_, advice))) => format!("{} {advice}", self.job_text(with_output)),
            (None, None) if self.is_deleted_failure => {
                let text = self.job_text(with_output);
                format!("{text} The job has been deleted, so the run is not retried.")
            }
            (None, None) => match &self.failing_nodes {
                Some(nodes) => format!("{} {nodes}", self.job_text(with_output)),
                None => self.job_text(with_output),
            },
        }
    }

    /// The name of the event for programs.
    pub(crate) fn event(&self) -> &'static str {
        self.about_cluster.as_ref().map_or(self.notification.kind.name(), |about| about.event)
    }

    /// What to do about the node that is to blame, in sentences.
    pub(crate) fn advice(&self) -> Option<&str> {
        self.failed_node.as_ref().map(|(_, advice)| &**advice)
    }

    fn job_headline(&self) -> String {
        let name = &self.name;
        let notification = self.notification;
        let place =
            if self.node.is_empty() { name.clone() } else { format!("{name} on {}", self.node) };
        let with = self.other_values().map_or_else(String::new, |it| format!(", with {it}"));
        match self.alert {
            NotificationKind::Failure | NotificationKind::Reminder => {
                format!("{place}: {}{}{with}", self.outcome(), self.times())
            }
            NotificationKind::Recovery => format!("{name}: recovered {}", self.ended_alert()),
            NotificationKind::Missed if self.is_lost() => {
                format!("{place}: {}{with}", self.outcome())
            }
            NotificationKind::Missed => {
                let because = match &*self.missed_because() {
                    "" => String::new(),
                    because => format!(", {because}"),
                };
                format!("{name}: {}{with}{because}", runs(notification.count))
            }
            NotificationKind::Late => format!("{name}: {}", self.no_success()),
            NotificationKind::Long => format!("{place}: {}", self.runs_for("")),
            NotificationKind::Start => place,
            NotificationKind::Success => format!("{place}{}", self.took()),
            NotificationKind::Unstable => format!("{name}: flapping"),
            NotificationKind::Output if self.has_succeeded() => place,
            NotificationKind::Output => format!("{place}: {}", self.outcome()),
            NotificationKind::Resolved => format!("{name}: {}", self.resolution().clause()),
            NotificationKind::Test | NotificationKind::Silent => name.clone(),
        }
    }

    fn job_text(&self, with_output: bool) -> String {
        let name = &self.name;
        let notification = self.notification;
        let ended = self.ending().map(|ending| ending.finished);
        let at = self.clock.show(ended.unwrap_or(notification.at));
        let occasion = self.occasion();
        let rest = self.still_open();
        let on = if self.node.is_empty() { String::new() } else { format!(" on {}", self.node) };
        match self.alert {
            _ if notification.kind == NotificationKind::Reminder => {
                let since = self.clock.show(notification.since);
                let cause = match self.alert {
                    NotificationKind::Failure | NotificationKind::Reminder => {
                        let last = occasion.replacen(", ", ", last ", 1);
                        format!("{}{last}{}", self.times(), self.reason(with_output))
                    }
                    NotificationKind::Late => self.why_late(),
                    _ => String::new(),
                };
                format!("{name} is {} since {since}{cause}.", self.label())
            }
            NotificationKind::Output if self.has_succeeded() => {
                format!("{name} succeeded{on} at {at}{occasion}{}, with output.", self.took())
            }
            NotificationKind::Resolved => {
                format!("The alert about {name} has ended: {}.{rest}", self.resolution().clause())
            }
            NotificationKind::Failure | NotificationKind::Missed | NotificationKind::Output
                if self.is_lost() =>
            {
                let tries = self.tries();
                format!(
                    "A run of {name}{on} was lost at {at}{occasion}{tries}{}. It may have done \
                     its work.",
                    self.reason(with_output)
                )
            }
            NotificationKind::Failure
            | NotificationKind::Reminder
            | NotificationKind::Output
            | NotificationKind::Silent => {
                let tries = self.tries();
                let took = self.took();
                let at = match (ended, self.incident) {
                    (None, Some(incident)) => self.clock.show(incident.last.at),
                    (Some(_), _) | (None, None) => at,
                };
                format!(
                    "{name} failed{on} at {at}{occasion}{tries}{took}{}.",
                    self.reason(with_output)
                )
            }
            NotificationKind::Recovery => {
                format!("{name} recovered at {at}{occasion}, {}.{rest}", self.ended_alert())
            }
            NotificationKind::Missed => self.missed_text(&on),
            NotificationKind::Late => format!("{name} is late: {}.", self.no_success()),
            NotificationKind::Long => format!("{name} {}{occasion}.", self.runs_for(&on)),
            NotificationKind::Start => format!("{name} started{on} at {at}{occasion}."),
            NotificationKind::Success => {
                format!("{name} succeeded{on} at {at}{occasion}{}.", self.took())
            }
            NotificationKind::Unstable => format!(
                "{name} has been flapping since {at}, so you are notified only once a day \
                 until it is stable."
            ),
            NotificationKind::Test => {
                format!("This is a test of the notifications about {name}.")
            }
        }
    }

    /// What the end of an alert leaves open, as sentences after a blank.
    fn still_open(&self) -> String {
        let mut text = String::new();
        let nodes = self.nodes_without_success();
        if !nodes.is_empty() {
            let nodes = escape_control(&listed(&nodes));
            text += &format!(" It has succeeded without {nodes}, where it had failed.");
        }
        if !self.left_open.is_empty() {
            text += &format!(" It has still not succeeded with {}.", value_list(&self.left_open));
        }
        if self.has_misses {
            text += " The alert about its missed runs stays open.";
        }
        text
    }

    /// The nodes whose incidents this recovery has ended, although the job has not run there.
    fn nodes_without_success(&self) -> Vec<&str> {
        let mut names = Vec::new();
        if self.alert != NotificationKind::Recovery {
            return names;
        }
        let (Some(job), Some(success)) = (self.job, self.execution) else { return names };
        for incident in job.incidents().ended() {
            if let Some(node) = incident.node
                && let Some(end) = &incident.end
                && matches!(end.closure, Closure::Recovered(run) if run.group == success.group)
                && job.facts.per_node
                && !job.executions().any(|it| {
                    it.group == success.group && self.state.is_same_node(it.run.node, node)
                })
            {
                names.extend(self.state.last_name(node));
            }
        }
        names.sort_unstable();
        names.dedup();
        names
    }

    /// `on` names the node of the last missed run.
    fn missed_text(&self, on: &str) -> String {
        let because = self.missed_because();
        let colon = if because.is_empty() { "" } else { ": " };
        let count = self.notification.count;
        let is_of_one_node = self.incident.is_some_and(|incident| {
            (incident.node.is_some() || self.execution.is_none()) && count <= incident.due.count
        });
        let is_whole = is_of_one_node || count == 1;
        let on = if is_whole { on } else { "" };
        let when = self.missed_when();
        let sequel = if self.has_recovered() && is_whole { " It has succeeded since." } else { "" };
        format!(
            "{} missed {} {when}{on}{}{colon}{because}.{sequel}",
            self.name,
            runs(count),
            self.occasion()
        )
    }

    /// Whether a run has ended the incident, and not on another node than its own.
    fn has_recovered(&self) -> bool {
        let Some(Incident { node, end: Some(end), .. }) = self.incident else { return false };
        let Closure::Recovered(run) = end.closure else { return false };
        node.is_none_or(|node| self.state.is_same_node(node, run.node))
    }

    /// The last due time that the notification counts, or the first if more have followed.
    fn missed_when(&self) -> String {
        let Notification { at, count, .. } = *self.notification;
        let last = if count > 1 { "up to" } else { "at" };
        let (preposition, time) = match (self.execution, self.incident) {
            // The run whose miss was recorded last need not be that of the last due time.
            (Some(_), Some(incident)) if count > 1 && incident.last.at <= at => {
                (last, incident.due.last.wall())
            }
            (Some(execution), _) => (last, execution.scheduled_for()),
            (None, None) => (last, at),
            (None, Some(incident)) if incident.last.at <= at => (last, incident.last.due.wall()),
            (None, Some(incident)) if count == 1 => ("at", incident.due.first.wall()),
            (None, Some(incident)) => ("since", incident.due.first.wall()),
        };
        format!("{preposition} {}", self.clock.show(time))
    }

    /// Why the due times were missed, as a clause; empty if that is not known.
    fn missed_because(&self) -> String {
        let run = self.execution.or_else(|| self.incident?.last.execution());
        if let Some((job, run)) = self.job.zip(run)
            && let Some(cause) = Cause::of(self.state, job, &run)
        {
            return escape_control(&cause.describe(Some(&[])));
        }
        let Some(incident) = self.incident else { return String::new() };
        let Some(reason) = incident.last.skip_reason() else { return String::new() };
        if reason == SkipReason::WindowPassed
            && let Some(outage) = outage(self.state, incident, &self.clock)
        {
            return outage;
        }
        reason::of_skip(reason).into()
    }

    /// The id of the run for users.
    pub(crate) fn execution_id(&self) -> Option<String> {
        self.execution.map(|execution| execution_id(self.state, execution.id()))
    }

    /// The same unless the run was missed: the history soon turns that into a skip.
    pub(crate) fn linked_run(&self) -> Option<String> {
        let is_missed = self.ending().is_some_and(|ending| ending.end == FinalState::Missed);
        if is_missed { None } else { self.execution_id() }
    }

    /// The ID of the run if it has failed or was lost, and `context` says that it can be rerun.
    pub(crate) fn rerun_id(&self, context: &MessageContext<'_>) -> Option<String> {
        let is_lost = self.alert == NotificationKind::Missed && self.is_lost();
        let is_undone = self.is_failing() || is_lost;
        if is_undone && (context.can_rerun)(self.job?, &self.execution?) {
            self.execution_id()
        } else {
            None
        }
    }

    /// The node of the incident, if the job has others. They may have failed when a mail is read.
    pub(crate) fn node_among_others(&self) -> Option<&str> {
        let own = self.incident?.node?;
        let has_others = self.job?.newest_executions().any(|it| it.run.node != own);
        if has_others { self.state.last_name(own) } else { None }
    }

    /// Whether it tells of an incident that is still open.
    pub(crate) fn is_about_open_incident(&self) -> bool {
        !self.left_open.is_empty() || self.incident.is_some_and(|incident| incident.end.is_none())
    }

    /// The values of the undone work that differ from the defaults.
    pub(crate) fn other_values(&self) -> Option<String> {
        if !self.is_failing() && self.alert != NotificationKind::Missed {
            return None;
        }
        let values = match self.incident {
            Some(incident) if incident.values != WorkValues::Various => incident.values.clone(),
            Some(_) | None => WorkValues::of(self.job?, &self.execution?),
        };
        match values {
            WorkValues::Other(values) => Some(values_text(&values)),
            WorkValues::Defaults | WorkValues::Various => None,
        }
    }

    /// Whether [`Notification::count`] is a number of failures.
    pub(crate) fn is_about_failures(&self) -> bool {
        use NotificationKind::{Failure, Recovery, Reminder};
        self.about_cluster.is_none()
            && matches!(self.notification.kind, Failure | Recovery | Reminder)
    }

    /// Whether the job fails.
    pub(crate) fn is_failing(&self) -> bool {
        matches!(self.alert, NotificationKind::Failure | NotificationKind::Reminder)
    }

    /// Whether the job exists, so that users can do something with it.
    pub(crate) fn is_live(&self) -> bool {
        self.job.is_some_and(|job| self.state.job(job.id).is_some())
    }

    /// How the run has ended; `None` while it is open and without a run.
    pub(crate) fn ending(&self) -> Option<Ending> {
        match self.execution?.run.state {
            RunState::Ended(ending) => Some(ending),
            RunState::Open | RunState::Queued(_) => None,
        }
    }

    /// Whether the run has succeeded.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.ending().is_some_and(|ending| ending.end == FinalState::Succeeded)
    }

    /// When the job last succeeded.
    pub(crate) fn last_success(&self) -> Option<Wall> {
        self.job?.counts().last_success
    }

    /// The note of the job; empty if it has none.
    pub(crate) fn note(&self) -> String {
        self.job.map_or_else(String::new, |job| SpecReader::new(&job.spec).note().get())
    }

    /// The end of the run in a few words.
    fn outcome(&self) -> String {
        let Some(ending) = self.ending() else {
            let is_lost = self.alert == NotificationKind::Missed;
            return if is_lost { LOST } else { "failed" }.into();
        };
        let result = CallResult::read(self.output.unwrap_or_default());
        if let Some(failure) = self.cause.as_ref().and_then(|cause| cause.request_failure(&result))
        {
            return shortened(&escape_control(&failure), QUOTE_MAX_BYTES).to_owned();
        }
        match (ending.end, ending.exit_code, ending.signal) {
            _ if ending.reason.is_some_and(Reason::is_memory) => "out of memory".into(),
            (FinalState::Failed, Some(code), _) => format!("exit {code}"),
            (FinalState::Failed, None, Some(signal)) => format!("signal {signal}"),
            (FinalState::Failed, None, None) => "could not start".into(),
            (FinalState::TimedOut, ..) => "timed out".into(),
            (FinalState::Killed, ..) => "killed".into(),
            (FinalState::Lost, ..) => LOST.into(),
            _ if ending.is_idle() => "nothing to do".into(),
            (FinalState::Skipped | FinalState::Missed, ..) => "did not start".into(),
            (FinalState::Succeeded, ..) => "failed".into(),
        }
    }

    /// Why the run has ended so, after a colon; empty if that is not known. It has the last line of
    /// the output only if the reader gets output.
    pub(crate) fn reason(&self, with_output: bool) -> String {
        let Some(cause) = &self.cause else { return String::new() };
        // Without an output, the reason would be that it was dropped.
        let output = self.output.unwrap_or_default();
        let reason = escape_control(&cause.describe(Some(output)));
        let reason = shortened(&reason, QUOTE_MAX_BYTES);
        if reason.is_empty() {
            String::new()
        } else if with_output && cause.has_last_line() {
            let total_bytes = self.ending().map_or(0, |ending| ending.output_bytes);
            format!(": {}", with_last_line(reason, quotable(output, total_bytes)))
        } else {
            format!(": {reason}")
        }
    }

    /// Which due time the run repeats, and the values that a user has given it, each after a comma.
    fn occasion(&self) -> String {
        let Some(run) = self.execution else { return String::new() };
        let mut text = String::new();
        if run.trigger == FireTrigger::Rerun {
            let repeat = self.job.and_then(|job| job.inputs(run.group)?.repeats());
            let kind =
                if repeat.is_some_and(|it| it.is_node_catchup) { "catch-up" } else { "rerun" };
            text += &format!(", in a {kind} for {}", self.clock.show(run.scheduled_for()));
        }
        if run.trigger.is_requested()
            && let Some(inputs) = self.job.and_then(|job| job.inputs(run.group))
            && !inputs.params().is_empty()
        {
            text += &format!(", with {}", values_text(inputs.params()));
        } else if let Some(values) = self.other_values() {
            text += &format!(", with {values}");
        }
        text
    }

    /// The number of the attempt after a comma; empty for the first.
    fn tries(&self) -> String {
        // A retry that did not start is no attempt.
        let unstarted = self.ending().is_some_and(|it| !it.was_tried());
        let attempt = self.execution.map(|execution| execution.run.attempt);
        match attempt.map(|last| last.saturating_sub(unstarted.into())) {
            Some(attempt @ 2..) => format!(", at attempt {attempt}"),
            _ => String::new(),
        }
    }

    fn took(&self) -> String {
        let took = self.ending().filter(|ending| ending.end.is_measured());
        took.map_or_else(String::new, |ending| {
            format!(", after {}", spoken(Duration::from_millis(ending.duration_ms)))
        })
    }

    /// Whether it is about a lost run.
    fn is_lost(&self) -> bool {
        (self.alert == NotificationKind::Missed && self.notification.count == 0)
            || self.ending().is_some_and(|ending| ending.end == FinalState::Lost)
    }

    /// How long the alert took that is over, and how often the job has failed in that time.
    fn ended_alert(&self) -> String {
        let since = self.notification.since;
        let time = spoken(between(since, self.notification.at));
        match self.job.and_then(|job| failures_before(job, self.notification)) {
            Some(failures) => format!("after {time} and {failures}"),
            None => format!("after {time}"),
        }
    }

    /// How often the job has failed in a row, after a comma. It is empty for the first time, and
    /// for other values, since the count is that of all values.
    fn times(&self) -> String {
        let count = self.notification.count;
        if count <= 1 || self.other_values().is_some() {
            return String::new();
        }
        let least = if self.incident.is_some_and(|it| it.due.more) { "at least " } else { "" };
        format!(", {least}{count} times in a row")
    }

    fn resolution(&self) -> Resolution<'a> {
        Resolution::of(self.state, self.notification)
    }

    /// What a summary says of all its jobs or nodes that are like this one.
    pub(crate) fn condition(&self) -> &'static str {
        match self.label() {
            "missed" => "with missed runs",
            "lost" => "with lost runs",
            "long" => "running long",
            "problem" => "open",
            "unreachable" => "not responding",
            "recovered" if self.about_cluster.is_some() => "working again",
            "resolved" if self.about_cluster.is_none() => self.resolution().condition(),
            other => other,
        }
    }

    fn no_success(&self) -> String {
        let since = match self.last_success() {
            None => "yet".into(),
            Some(last) if last < self.notification.since => {
                format!("since {}", self.clock.show(last))
            }
            // The message is sent after the success that has ended its alert.
            Some(_) => "in time".into(),
        };
        format!("no success {since}{}", self.why_late())
    }

    /// Why the job does not succeed, after a semicolon; empty if that is not known.
    fn why_late(&self) -> String {
        let Some(job) = self.job else { return String::new() };
        if replaced_in_a_row(job).is_some() {
            return "; each run is replaced by the next one before it ends".into();
        }
        match job.open_runs().map(|run| run.attempt).max() {
            Some(attempt @ 2..) => {
                let failures = counted(attempt - 1, "failed attempt");
                match job.last_http_status() {
                    Some(status) => {
                        format!("; it is retried after {failures}, last with the status {status}")
                    }
                    None => format!("; it is retried after {failures}"),
                }
            }
            Some(_) | None => String::new(),
        }
    }

    /// How long the run takes `on` its node, and how long it usually takes. It may have ended while
    /// the message waited.
    fn runs_for(&self, on: &str) -> String {
        let text = match (self.execution, self.ending()) {
            (_, Some(ending)) if ending.end.is_measured() => {
                format!("ran{on} for {}", spoken(Duration::from_millis(ending.duration_ms)))
            }
            (Some(open), None) => {
                format!("runs{on} for {}", spoken(between(open.recorded_start(), self.now)))
            }
            (Some(_) | None, _) => format!("ran{on} for too long"),
        };
        match self.job.and_then(usual_duration) {
            Some(usual) => format!("{text}, usually {}", spoken(usual)),
            None => text,
        }
    }
}

/// The name of the failed node that blocks the job or has the run of a notification, and sentences
/// about the effect and the remedy.
fn failed_node(
    context: &MessageContext<'_>,
    notification: &Notification,
) -> Option<(String, String)> {
    let state = context.state;
    let has_failed = |node| context.failed.contains(&node);
    let job = state.job(notification.subject().job()?)?;
    if let Some(Blockage { node, reason, advice, .. }) = Blockage::of(state, job, &has_failed) {
        let text = escape_control(&format!("The job is blocked: {reason}. {advice}."));
        return Some((escape_control(&node), text));
    }
    let run = notification.run.filter(|run| blocks_runs(state, run.node, &has_failed))?;
    let node = escape_control(state.last_name(run.node)?);
    let first_child = state.children(&job.name).find(|child| !child.facts.disabled);
    let effect = match first_child.and_then(|child| Blockage::of(state, child, &has_failed)) {
        Some(_) => format!(", which blocks the child jobs of {}", job.name),
        None => String::new(),
    };
    let open = Some(run).filter(|&run| state.open_run(run).is_some() && !job.facts.per_node);
    let what = state.impairment_of_stuck(run.node).predicate();
    let text = format!("{node} {what}{effect}. {}.", advice(state, run.node, open));
    Some((node, escape_control(&text)))
}

fn runs(count: u32) -> String {
    counted(count, "run")
}

fn zone(context: &MessageContext<'_>, job: Option<&Job>) -> Zone {
    let Some(job) = job else {
        return context.zones.zone(context.default_zone).unwrap_or_else(Zone::utc);
    };
    let JobTiming { schedule, timezone, .. } = &*job.timing;
    let own = cron::parse(schedule).ok().and_then(|expression| expression.zone);
    context.zones.zone(own.as_deref().unwrap_or(timezone)).unwrap_or_else(Zone::utc)
}

/// The last interruption that has cost due times of `incident`, as a clause.
fn outage(state: &State, incident: &Incident, clock: &LocalClock) -> Option<String> {
    let due = incident.due;
    let one = state
        .interruptions()
        .rfind(|one| one.from.second() <= due.last && due.first <= one.until.second())?;
    let what = match one.cause {
        InterruptionCause::NoLeader(node) if state.is_only_server(node) => {
            "the agent was not running"
        }
        InterruptionCause::NoLeader(_) => "no leader",
        InterruptionCause::Pause(_) | InterruptionCause::Deferral(_) => "the cluster was paused",
        InterruptionCause::DiskFull => "the disk of a server was full",
        InterruptionCause::ClockJump => "the leader slept or its clock was set",
    };
    Some(format!("{what} {}", clock.show_period(one.from, one.until)))
}
