//! Tests whether the recipients of a job can be reached.

use crate::api::{ApiAction, Call, Handled};
use crate::http::Response;
use crate::ident::JobId;
use crate::job::pretty;
use crate::json::object::{JsonValue, json_object};

/// A request to send a test to everybody who is told about a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotificationTest {
    /// The job.
    pub job: JobId,
    /// Whether messages are sent. A dry run only lists the recipients.
    pub sends: bool,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(in crate::api) pretty: bool,
}

/// What became of a test message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotificationTestResult {
    /// The recipient, without what may be secret.
    pub to: String,
    /// Whether the message was delivered, or why not. `None` if nothing was sent.
    pub result: Option<Result<(), String>>,
}

json_object! {
    test: NotificationTestResult;
    /// Who gets notifications about the job: mail addresses, a program, or the server of a URL.
    to: &str = &test.to;
    /// Whether the test was delivered; null if none was sent.
    delivered: Option<bool> = test.result.as_ref().map(Result::is_ok);
    /// Why it was not delivered.
    reason: &str = test.reason();
}

impl NotificationTestResult {
    fn reason(&self) -> &str {
        match &self.result {
            Some(Err(reason)) => reason,
            Some(Ok(())) | None => "",
        }
    }
}

impl NotificationTest {
    /// The response with what became of each message.
    pub fn response(&self, results: &Vec<NotificationTestResult>) -> Response {
        let json = results.to_json();
        Response::json(200, if self.pretty { pretty(&json) } else { json })
    }
}

/// Sends a test to everybody who is told about a job.
pub(in crate::api) fn test(call: &Call<'_>) -> Handled {
    let (job, pretty) = (call.job()?.id, call.wants_pretty());
    Ok(ApiAction::TestNotifications(NotificationTest { job, sends: true, pretty }))
}
