//! The JSON that commands get on their standard input, and webhooks as the body of a request.

use super::facts::{NotificationFacts, text_of};
use super::message::{MessageLimits, NotificationMessage};
use crate::api::execution_json;
use crate::json::write::Object;
use crate::text::shortened;

/// The message as a JSON object. A summary has an object for each notification in `jobs`.
pub(super) fn payload(message: &NotificationMessage<'_, '_>, limits: MessageLimits) -> String {
    let mut out = Vec::new();
    let mut object = Object::begin(&mut out);
    object.text("id", &message.unique_id());
    match message.single() {
        Some(facts) => write_notification(&mut object, message, facts, limits),
        None => {
            object.text("event", message.event()).text("text", &message.sentence());
            object.text("url", &message.url(None));
            let left_out = message.facts.len().saturating_sub(limits.notifications) as u32;
            object.number("dropped", message.dropped.saturating_add(left_out));
            let jobs = object.key("jobs");
            jobs.push(b'[');
            for (at, facts) in message.facts.iter().take(limits.notifications).enumerate() {
                jobs.extend((at > 0).then_some(b','));
                let mut job = Object::begin(jobs);
                write_notification(&mut job, message, facts, limits);
                job.end();
            }
            jobs.push(b']');
        }
    }
    object.text("cluster", &message.cluster());
    object.end();
    String::from_utf8(out).unwrap_or_default()
}

fn write_notification(
    object: &mut Object<'_>,
    message: &NotificationMessage<'_, '_>,
    facts: &NotificationFacts<'_>,
    limits: MessageLimits,
) {
    let notification = facts.notification;
    let note = facts.job.map_or_else(String::new, |job| text_of(job, "note"));
    let failures = if facts.is_about_failures() { notification.count } else { 0 };
    object.text("event", notification.kind.name()).text("text", &facts.sentence());
    object.text("job_name", &facts.name).text("note", shortened(&note, limits.note));
    object.time("since", notification.since).number("failures_in_a_row", failures);
    object.maybe_time("last_success", facts.last_success()).maybe_time("next", facts.next);
    object.text("url", &message.url(Some(facts)));
    let execution = object.key("execution");
    match (facts.job, &facts.execution) {
        (Some(job), Some(run)) => {
            let state = message.context.state;
            // A summary does not have all outputs, which does not mean that they are gone.
            let output = Some(facts.output.unwrap_or_default());
            execution.extend(execution_json(state, job, run, output, limits.output));
        }
        _ => execution.extend_from_slice(b"null"),
    }
}
