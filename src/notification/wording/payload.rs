//! The JSON that commands get on their standard input, and webhooks as the body of a request.

use serde::Serialize;

use bellwether_api_types::execution::execution_object;
use bellwether_api_types::types::{Execution, StandingProblemItem};
use bellwether_base::ident::RecipientId;
use bellwether_base::text::shortened;
use bellwether_base::time::Wall;
use bellwether_cron::one_off_time;
use bellwether_json::rfc3339;
use bellwether_scheduler::store::{Job, State, Subject};

use super::cluster::ClusterFacts;
use super::escaping::TemplateValue;
use super::facts::NotificationFacts;
use super::message::{MessageLimits, NotificationMessage};

/// A message as a JSON object.
#[derive(Serialize)]
pub(crate) struct Payload<'a> {
    id: String,
    #[serde(flatten)]
    content: Content<'a>,
    cluster: String,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Content<'a> {
    Single(Box<JobEvent<'a>>),
    Summary {
        event: &'a str,
        text: String,
        text_without_output: String,
        url: String,
        dropped: u32,
        jobs: Vec<JobEvent<'a>>,
    },
}

#[derive(Serialize)]
struct JobEvent<'a> {
    event: &'a str,
    text: String,
    text_without_output: String,
    /// Whether it is a report of one run, which begins no alert even if it is a `failure`.
    standalone: bool,
    /// Whether the job still has a problem that the recipient is told of, whatever the event is.
    alert_open: bool,
    /// Whether the job is not meant to run again. Of many delivered callbacks, nothing is left.
    one_off: bool,
    job_name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    node_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<&'a StandingProblemItem>,
    note: String,
    #[serde(with = "rfc3339")]
    since: Wall,
    failures_in_a_row: u32,
    #[serde(with = "rfc3339")]
    last_success: Option<Wall>,
    #[serde(with = "rfc3339")]
    next: Option<Wall>,
    url: String,
    execution: Option<Execution<'a>>,
}

impl<'a> Payload<'a> {
    pub(crate) fn new(message: &'a NotificationMessage<'_, '_>, limits: MessageLimits) -> Self {
        let content = match message.single() {
            Some(facts) => Content::Single(Box::new(JobEvent::new(message, facts, limits))),
            None => {
                let left_out = message.facts.len().saturating_sub(limits.notifications) as u32;
                let shown = message.facts.iter().take(limits.notifications);
                Content::Summary {
                    event: message.event(),
                    text: message.text(),
                    text_without_output: message.text_without_output(),
                    url: message.url(None),
                    dropped: message.dropped.saturating_add(left_out),
                    jobs: shown.map(|facts| JobEvent::new(message, facts, limits)).collect(),
                }
            }
        };
        Self { id: message.unique_id(), content, cluster: message.cluster() }
    }

    /// The value under `key`, for a template.
    pub(crate) fn value(&self, key: &str) -> TemplateValue {
        let (text, json) = match serde_json::to_value(self).unwrap_or_default().get(key) {
            Some(serde_json::Value::String(string)) => (string.clone(), None),
            Some(other) => (other.to_string(), Some(other.to_string())),
            None => (String::new(), Some("null".into())),
        };
        TemplateValue { text, json }
    }
}

impl<'a> JobEvent<'a> {
    fn new(
        message: &'a NotificationMessage<'_, '_>,
        facts: &'a NotificationFacts<'_>,
        limits: MessageLimits,
    ) -> Self {
        let notification = facts.notification;
        let about = facts.about_cluster.as_ref();
        let note = facts.note();
        let execution = facts.job.zip(facts.execution.as_ref()).map(|(job, run)| {
            // A summary does not have all outputs, which does not mean that they are gone.
            let output = Some(facts.output.unwrap_or_default());
            execution_object(message.context.state, job, run, output, limits.output)
        });
        Self {
            event: facts.event(),
            text: if message.single().is_some() {
                message.text()
            } else {
                facts.text(message.has_output)
            },
            text_without_output: if message.single().is_some() {
                message.text_without_output()
            } else {
                facts.text(false)
            },
            standalone: notification.report.is_some(),
            alert_open: facts.job.is_some_and(|job| {
                is_alert_open(message.context.state, job, notification.recipient)
            }),
            one_off: about.is_none() && facts.job.is_none_or(is_one_off),
            job_name: if about.is_some() { "" } else { &facts.name },
            node_name: about.filter(|about| about.is_node()).map(|node| &*node.name),
            problem: about.and_then(ClusterFacts::problem),
            note: shortened(&note, limits.note).to_owned(),
            since: notification.since,
            failures_in_a_row: if facts.is_about_failures() { notification.count } else { 0 },
            last_success: facts.last_success(),
            next: facts.next,
            url: message.url(Some(facts)),
            execution,
        }
    }
}

/// Missed runs count until a newer due time succeeds in their place. No message would end them
/// after that.
fn is_alert_open(state: &State, job: &Job, to: RecipientId) -> bool {
    let known = state.notifications();
    let has_alert = known.alert(Subject::Job(job.id), to).is_some_and(|it| it.kind.is_alert());
    let knows_misses = known.notified_misses(job.id).any(|((_, knows), _)| knows == to);
    let still_misses =
        job.active_incidents().iter().any(|it| it.is_unstarted() && !it.is_overtaken);
    has_alert || (knows_misses && still_misses)
}

fn is_one_off(job: &Job) -> bool {
    job.facts.ends.is_ephemeral() || one_off_time(&job.timing.schedule).is_some()
}

/// The message as a JSON object. A summary has an object for each notification in `jobs`.
pub(crate) fn payload(message: &NotificationMessage<'_, '_>, limits: MessageLimits) -> String {
    serde_json::to_string(&Payload::new(message, limits)).unwrap_or_default()
}
