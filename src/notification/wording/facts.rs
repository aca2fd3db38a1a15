//! What one notification says: the facts from the state, and the sentences that people read.
//!
//! All texts here are in one line and free of control characters, whatever the names, notes and
//! outputs of jobs contain.

use std::borrow::Cow;
use std::time::Duration;

use bellwether_base::english::counted;
use bellwether_base::text::{escape_control, shortened};
use bellwether_base::time::{Mono, Now, Second, Wall};
use bellwether_core::run::blocked::{Blockage, advice};
use bellwether_core::run::last_line::with_last_line;
use bellwether_core::run::launch::{execution_id, node_name, skip_node_name};
use bellwether_core::schedule::{replaced_in_a_row, usual_duration};
use bellwether_core::store::{
    DueTime, Ending, Execution, FinalState, FireTrigger, GroupName, InterruptionCause, Job,
    JobTiming, Notification, Reason, RecordedSkip, RunState, Skip, SkipReason, State, Status,
    subject_node, subject_problem,
};
use bellwether_cron::{self as cron, Zone};
use bellwether_job::NotificationKind;
use bellwether_job::SpecReader;
use bellwether_job::fields::params::ParamValues;
use bellwether_report::reason::{self, Cause};

use super::cluster::{ClusterFacts, node_facts, problem_facts};
use super::context::MessageContext;
use super::readable::{LocalClock, between, spoken};

/// Longest reason in a sentence, in bytes.
const REASON_MAX_BYTES: usize = 500;
const LOST: &str = "nobody knows how it ended";

/// One notification, and what the state knows about its job and its run. Both may be gone.
pub(crate) struct NotificationFacts<'a> {
    pub(crate) notification: &'a Notification,
    pub(crate) job: Option<&'a Job>,
    /// The name of the job, or a description if nothing is left of the job.
    pub(crate) name: String,
    pub(crate) execution: Option<Execution>,
    cause: Option<Cause>,
    /// The name of the group of the job.
    pub(crate) group: Option<&'a GroupName>,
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
    missed_because: String,
    /// Whether all missed runs are those of `node`, however many.
    is_bound: bool,
    /// Whether the recipient knows of missed due times that are not over.
    has_misses: bool,
    /// Whether it reports a failed or lost run of a deleted job.
    is_deleted_failure: bool,
    now: Wall,
    pub(crate) next: Option<Wall>,
}

impl<'a> NotificationFacts<'a> {
    pub(crate) fn new(
        context: &MessageContext<'a>,
        notification: &'a Notification,
        output: impl Fn(&Execution) -> Option<&'a [u8]>,
    ) -> Self {
        let MessageContext { state, scheduler, now, .. } = *context;
        let job = state.job_or_deleted(notification.job);
        let execution = execution_of(state, notification);
        let notified = state
            .notifications()
            .notified(notification.job)
            .find(|(to, _)| *to == notification.recipient);
        let alert = match (notification.kind, notified) {
            (NotificationKind::Reminder, Some((_, notified))) => notified.kind,
            (kind, _) => kind,
        };
        let clock = LocalClock::new(zone(context, job), now);
        let mono = Mono(0);
        let next = |job: &Job| scheduler.next_run(state, job, Now { mono, wall: now });
        let about_cluster = match subject_problem(notification.job) {
            Some(problem) => Some(problem_facts(state, notification, problem, &clock)),
            None => subject_node(notification.job)
                .map(|node| node_facts(context, notification, node, &clock)),
        };
        let about_node = about_cluster.as_ref().filter(|it| it.is_node());
        let name =
            state.notified_name((notification.job, notification.recipient)).map(escape_control);
        let name = name.or_else(|| about_node.map(|node| format!("node {}", node.name)));
        let name = name.or_else(|| about_cluster.as_ref().map(|problem| problem.name.clone()));
        let run = execution.map(|execution| execution.id()).or(notification.run);
        let node = run.map(|run| node_name(state, run).into_owned());
        let skip = job
            .filter(|_| alert == NotificationKind::Missed)
            .and_then(|job| skip_of(job, notification));
        let of_skip = skip.and_then(|entry| skip_node_name(state, entry.index, &entry.skip));
        let node = node.or(of_skip.map(Cow::into_owned));
        let node = node.or_else(|| about_node.map(|node| node.name.clone()));
        let may_be_blocked = matches!(
            alert,
            NotificationKind::Missed | NotificationKind::Late | NotificationKind::Long
        );
        let mut misses = state.notifications().notified_misses(notification.job);
        Self {
            notification,
            job,
            name: name.unwrap_or_else(|| format!("deleted job {}", notification.job)),
            output: execution.as_ref().and_then(output),
            execution,
            cause: job.zip(execution).and_then(|(job, run)| Cause::of(state, job, &run)),
            group: state.group_of(notification.job).map(|group| &**group),
            node: node.unwrap_or_default(),
            about_cluster,
            failed_node: if may_be_blocked { failed_node(context, notification) } else { None },
            missed_because: job
                .map_or_else(String::new, |job| missed(context, job, (execution, skip), &clock)),
            is_bound: execution.is_none() && skip.is_some_and(|entry| entry.skip.node.is_some()),
            has_misses: misses.any(|((_, to), _)| to == notification.recipient),
            is_deleted_failure: notification.report.is_some()
                && matches!(alert, NotificationKind::Failure | NotificationKind::Missed)
                && state.job(notification.job).is_none(),
            clock,
            alert,
            now,
            next: state.job(notification.job).and_then(next).map(|next| next.wall()),
        }
    }

    /// One word for the subject of a mail.
    pub(crate) fn label(&self) -> &'static str {
        if let Some(about) = &self.about_cluster {
            return about.label;
        }
        match self.notification.kind {
            NotificationKind::Failure => "failing",
            NotificationKind::Recovery if self.has_misses => "partly recovered",
            NotificationKind::Recovery => "recovered",
            NotificationKind::Missed if self.is_lost() => "lost",
            NotificationKind::Missed => "missed",
            NotificationKind::Late => "late",
            NotificationKind::Long => "long",
            NotificationKind::Start => "started",
            NotificationKind::Success => "succeeded",
            NotificationKind::Unstable => "unstable",
            NotificationKind::Test => "test",
            NotificationKind::Output => "output",
            NotificationKind::Resolved => "resolved",
            NotificationKind::Silent => "failing",
            NotificationKind::Reminder => match self.alert {
                NotificationKind::Late => "still late",
                NotificationKind::Long => "still running",
                NotificationKind::Unstable => "still unstable",
                _ => "still failing",
            },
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
        match (&self.about_cluster, &self.failed_node) {
            (Some(about), _) => about.text.clone(),
            (None, Some((_, advice))) => format!("{} {advice}", self.job_text(with_output)),
            (None, None) if self.is_deleted_failure => {
                let text = self.job_text(with_output);
                format!("{text} The job has been deleted, so the run is not retried.")
            }
            (None, None) => self.job_text(with_output),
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
        match self.alert {
            NotificationKind::Failure | NotificationKind::Reminder => {
                format!("{place}: {}{}", self.outcome(), self.times())
            }
            NotificationKind::Recovery => format!("{name}: recovered {}", self.ended_alert()),
            NotificationKind::Missed if self.is_lost() => format!("{place}: {}", self.outcome()),
            NotificationKind::Missed => {
                let because = match &*self.missed_because {
                    "" => String::new(),
                    because => format!(", {because}"),
                };
                format!("{name}: {}{because}", runs(notification.count))
            }
            NotificationKind::Late => format!("{name}: {}", self.no_success()),
            NotificationKind::Long => format!("{place}: runs for {}", self.runs_for()),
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
        let rest =
            if self.has_misses { " The alert about its missed runs stays open." } else { "" };
        let on = if self.node.is_empty() { String::new() } else { format!(" on {}", self.node) };
        match self.alert {
            _ if notification.kind == NotificationKind::Reminder => {
                let since = self.clock.show(notification.since);
                let cause = match self.alert {
                    NotificationKind::Failure | NotificationKind::Reminder => {
                        let last = occasion.replacen(", ", ", last ", 1);
                        format!("{}{last}{}", self.times(), self.reason(with_output))
                    }
                    NotificationKind::Late => self.why_late().into(),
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
            NotificationKind::Failure
            | NotificationKind::Reminder
            | NotificationKind::Output
            | NotificationKind::Silent => {
                // A retry that did not start is no attempt.
                let unstarted = self.ending().is_some_and(|it| !it.was_tried());
                let attempt = self.execution.map(|execution| execution.run.attempt);
                let tries = match attempt.map(|last| last.saturating_sub(unstarted.into())) {
                    Some(attempt @ 2..) => format!(", at attempt {attempt}"),
                    _ => String::new(),
                };
                let took = self.took();
                format!(
                    "{name} failed{on} at {at}{occasion}{tries}{took}{}.",
                    self.reason(with_output)
                )
            }
            NotificationKind::Recovery => {
                format!("{name} recovered at {at}{occasion}, {}.{rest}", self.ended_alert())
            }
            NotificationKind::Missed if self.is_lost() => {
                format!(
                    "A run of {name}{on} was lost at {at}{occasion}{}.",
                    self.reason(with_output)
                )
            }
            NotificationKind::Missed => self.missed_text(at, &on),
            NotificationKind::Late => format!("{name} is late: {}.", self.no_success()),
            NotificationKind::Long => format!("{name} runs{on} for {}{occasion}.", self.runs_for()),
            NotificationKind::Start => format!("{name} started{on} at {at}{occasion}."),
            NotificationKind::Success => {
                format!("{name} succeeded{on} at {at}{occasion}{}.", self.took())
            }
            NotificationKind::Unstable => format!(
                "{name} has been flapping since {at}, so you are notified only once a day \
                 until it is stable."
            ),
            NotificationKind::Test => {
                format!("This is a test: you will be notified of problems with {name}.")
            }
        }
    }

    /// `at` is the time of the notification, and `on` names the node of its run.
    fn missed_text(&self, at: String, on: &str) -> String {
        let because = &self.missed_because;
        let colon = if because.is_empty() { "" } else { ": " };
        let count = self.notification.count;
        let at = self.missed_due().map_or(at, |due| self.clock.show(due.wall()));
        let on = if self.is_bound || count == 1 { on } else { "" };
        format!(
            "{} missed {} at {at}{on}{}{colon}{because}.",
            self.name,
            runs(count),
            self.occasion()
        )
    }

    /// The id of the run for users.
    pub(crate) fn execution_id(&self, state: &State) -> Option<String> {
        self.execution.map(|execution| execution_id(state, execution.id()))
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
    pub(crate) fn is_live(&self, state: &State) -> bool {
        state.job(self.notification.job).is_some()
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

    /// When the job last succeeded. A message that says that it is late may be sent after the
    /// success that has ended that.
    pub(crate) fn last_success(&self) -> Option<Wall> {
        let job = self.job?;
        let last = job.counts().last_success;
        let since = self.notification.since;
        if self.alert != NotificationKind::Late || last < Some(since) {
            return last;
        }
        let endings = job.executions().filter_map(|execution| execution.run.outcome());
        let successes = endings.filter(|ending| ending.end == FinalState::Succeeded);
        successes.map(|ending| ending.finished).filter(|at| *at < since).max()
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
        let output = self.output.unwrap_or_default();
        if let Some(failure) = self.cause.as_ref().and_then(|cause| cause.request_failure(output)) {
            return shortened(&escape_control(&failure), REASON_MAX_BYTES).to_owned();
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
        let reason = shortened(&reason, REASON_MAX_BYTES);
        if reason.is_empty() {
            String::new()
        } else if with_output && cause.has_last_line() {
            format!(": {}", with_last_line(reason, output))
        } else {
            format!(": {reason}")
        }
    }

    /// Which due time the run repeats, and the values that a user has given it, each after a comma.
    fn occasion(&self) -> String {
        let Some(run) = self.execution else { return String::new() };
        let mut text = String::new();
        if run.trigger == FireTrigger::Rerun {
            text += &format!(", in a rerun for {}", self.clock.show(run.scheduled_for()));
        }
        if run.trigger.is_requested()
            && let Some(inputs) = self.job.and_then(|job| job.inputs(run.group))
            && !inputs.params().is_empty()
        {
            let values = ParamValues(inputs.params().clone()).to_string();
            text += &format!(", with {}", shortened(&values, REASON_MAX_BYTES));
        }
        text
    }

    fn took(&self) -> String {
        let took = self.ending().filter(|ending| ending.end.is_measured());
        took.map_or_else(String::new, |ending| {
            format!(", after {}", spoken(Duration::from_millis(ending.duration_ms)))
        })
    }

    /// Whether a notification of the kind `Missed` is about a lost run.
    fn is_lost(&self) -> bool {
        self.notification.count == 0
            || self.ending().is_some_and(|ending| ending.end == FinalState::Lost)
    }

    /// How long the alert took that is over, and how often the job has failed in that time.
    fn ended_alert(&self) -> String {
        let since = self.notification.since;
        let time = spoken(between(since, self.notification.at));
        let due_times = self.job.into_iter().flat_map(Job::due_times);
        match due_times.filter(|due| due.first_failure() >= Some(since)).count() {
            0 => format!("after {time}"),
            count => format!("after {time} and {}{}", self.at_least(), counted(count, "failure")),
        }
    }

    /// How often the job has failed in a row, after a comma; empty for the first time.
    fn times(&self) -> String {
        match self.notification.count {
            ..=1 => String::new(),
            count => format!(", {}{count} times in a row", self.at_least()),
        }
    }

    /// What precedes a number of failures if the history may have dropped some of the alert.
    fn at_least(&self) -> &'static str {
        let Some(job) = self.job else { return "" };
        let last_attempts = job.executions().filter(|execution| !execution.run.retried);
        let kept = last_attempts.filter_map(|it| it.run.outcome()).filter(Ending::is_error).count();
        let precedes = |due: DueTime<'_>| {
            due.verdict() == Some(Status::Success)
                && due.finished() <= Some(self.notification.since)
        };
        let is_whole = kept as u64 >= job.counts().error_count || job.due_times().any(precedes);
        if is_whole { "" } else { "at least " }
    }

    /// The last due time that a notification of missed runs is about, if the history has it.
    fn missed_due(&self) -> Option<Second> {
        if let Some(execution) = self.execution {
            return execution.due;
        }
        // The history folds a missed run into a skip, which later misses extend.
        let at = self.notification.since.second();
        let job = self.job?;
        if let Some(entry) = job.skips().rfind(|entry| entry.wall.second() == at) {
            return Some(entry.skip.until);
        }
        let covering =
            job.skips().rfind(|entry| entry.skip.first <= at && at < entry.wall.second());
        covering.map(|entry| entry.skip.first)
    }

    fn resolution(&self) -> Resolution {
        // The time of a notification is rounded down to the second, that of a silence is not.
        let at = self.notification.at.second().plus(1).wall();
        match self.job.filter(|job| job.deletion().is_none()) {
            None => Resolution::Deleted,
            Some(job) if job.facts.disabled => Resolution::Disabled,
            Some(job) if job.silence_at(at).is_some() => {
                Resolution::Silenced { is_failing: job.is_failing() }
            }
            Some(job) if self.has_repeated_values(job) => Resolution::Repeated,
            Some(_) => Resolution::Withdrawn,
        }
    }

    /// Whether a run with other parameters has failed in the alert, and the last one has succeeded.
    fn has_repeated_values(&self, job: &Job) -> bool {
        let mut other_work = job.ended_due_times().filter(|due| job.is_other_work(due));
        let Some(last) = other_work.next() else { return false };
        let since = Some(self.notification.since);
        last.is_done() && !job.is_failing() && other_work.any(|due| due.first_failure() >= since)
    }

    /// What a summary says of all its jobs or nodes that are like this one.
    pub(crate) fn condition(&self) -> &'static str {
        match self.label() {
            "missed" => "with missed runs",
            "lost" => "with lost runs",
            "long" => "running long",
            "problem" => "open",
            "unreachable" => "not responding",
            "reachable" => "working again",
            "resolved" if self.about_cluster.is_none() => self.resolution().condition(),
            other => other,
        }
    }

    fn no_success(&self) -> String {
        let last = self.last_success().map(|at| self.clock.show(at));
        let has_any = self.job.is_some_and(|job| job.counts().success_count > 1);
        let unknown = if has_any { "in time" } else { "yet" };
        let since = last.map_or(unknown.into(), |last| format!("since {last}"));
        format!("no success {since}{}", self.why_late())
    }

    /// Why the job does not succeed, after a semicolon; empty if that is not known.
    fn why_late(&self) -> &'static str {
        match self.job.and_then(replaced_in_a_row) {
            Some(_) => "; each run is replaced by the next one before it ends",
            None => "",
        }
    }

    /// How long the open run takes, and how long it usually takes.
    fn runs_for(&self) -> String {
        let execution = self.execution.filter(|execution| execution.run.is_open());
        let started = execution.map(|open| open.recorded_start());
        let time = spoken(between(started.unwrap_or(self.notification.since), self.now));
        match self.job.and_then(usual_duration) {
            Some(usual) => format!("{time}, usually {}", spoken(usual)),
            None => time,
        }
    }
}

/// Why an alert has ended without a success of the scheduled work.
#[derive(Clone, Copy)]
enum Resolution {
    Deleted,
    Disabled,
    Silenced { is_failing: bool },
    Repeated,
    Withdrawn,
}

impl Resolution {
    fn clause(self) -> &'static str {
        match self {
            Self::Deleted => "the job was deleted",
            Self::Disabled => "the job was disabled",
            Self::Silenced { is_failing: true } => "the job was silenced, and is still failing",
            Self::Silenced { is_failing: false } => "the job was silenced",
            Self::Repeated => "the parameters that had failed have succeeded",
            Self::Withdrawn => "it no longer applies, but the job has not succeeded since",
        }
    }

    fn condition(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::Disabled => "disabled",
            Self::Silenced { is_failing: true } => "silenced, still failing",
            Self::Silenced { is_failing: false } => "silenced",
            Self::Repeated => "repeated with success",
            Self::Withdrawn => "no longer reported, without a success",
        }
    }
}

/// The run that a notification is about, if it is still known. If the history has dropped the run
/// of a failure while the message waited, a later failure tells the cause.
pub(crate) fn execution_of(state: &State, notification: &Notification) -> Option<Execution> {
    let kept = || state.job_or_deleted(notification.job)?.execution(notification.run?);
    let later = || {
        if !matches!(notification.kind, NotificationKind::Failure | NotificationKind::Reminder) {
            return None;
        }
        let job = state.job_or_deleted(notification.job)?;
        let failed =
            job.ended_due_times().find(|due| due.verdict().is_some_and(Status::is_failure))?;
        let (run, ending) = failed.worst_started()?;
        job.execution(run)
            .filter(|_| notification.run.is_some() && ending.finished >= notification.since)
    };
    notification.report.as_deref().copied().map(Execution::from).or_else(kept).or_else(later)
}

/// The name of the failed node that blocks the job or has the run of a notification, and sentences
/// about the effect and the remedy.
fn failed_node(
    context: &MessageContext<'_>,
    notification: &Notification,
) -> Option<(String, String)> {
    let state = context.state;
    let has_failed = |node| context.failed.contains(&node);
    let job = state.job(notification.job)?;
    if let Some(Blockage { node, reason, advice, .. }) = Blockage::of(state, job, &has_failed) {
        let text = escape_control(&format!("The job is blocked: {reason}. {advice}."));
        return Some((escape_control(&node), text));
    }
    let run = notification.run.filter(|run| has_failed(run.node) || state.is_unable(run.node))?;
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

/// The entry of the skips of `job` that `notification` is about, or else the newest missed one.
fn skip_of<'a>(job: &'a Job, notification: &Notification) -> Option<&'a RecordedSkip> {
    let missed = || job.skips().filter(|entry| entry.skip.reason.outcome() != FinalState::Skipped);
    let at = notification.since.second();
    missed().find(|entry| entry.wall.second() >= at).or_else(|| missed().next_back())
}

/// Why the last due times of the job were missed, as a clause.
fn missed(
    context: &MessageContext<'_>,
    job: &Job,
    (run, skip): (Option<Execution>, Option<&RecordedSkip>),
    clock: &LocalClock,
) -> String {
    if let Some(cause) = run.and_then(|run| Cause::of(context.state, job, &run)) {
        return escape_control(&cause.describe(Some(&[])));
    }
    let Some(RecordedSkip { skip, .. }) = skip else { return String::new() };
    let covers = |skip: &Skip, from: Wall, until: Wall| {
        from.second() <= skip.until && skip.first <= until.second()
    };
    let mut interruptions = context.state.interruptions().rev();
    let found = interruptions.find(|one| covers(skip, one.from, one.until));
    let one = match found {
        Some(one) if skip.reason == SkipReason::WindowPassed => one,
        _ => return reason::of_skip(skip.reason).into(),
    };
    let what = match one.cause {
        InterruptionCause::NoLeader(_) => "no leader",
        InterruptionCause::Pause(_) => "the cluster was paused",
        InterruptionCause::DiskFull => "the disk of a server was full",
        InterruptionCause::ClockJump => "the leader slept or its clock was set",
    };
    format!("{what} {}", clock.show_period(one.from, one.until))
}
