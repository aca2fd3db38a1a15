//! The route that tests whether the recipients of a job can be reached. `recipients` warns of those
//! that cannot be, and finds the notifications that were not delivered.

pub(crate) mod recipients;

use bellwether_base::ident::JobId;
use bellwether_http::Response;
use bellwether_job::fields::recipient::Recipient;
use bellwether_json::object::ToJson;

use crate::auth::urls::ONLY_CALLS;
use crate::response::pretty;
use crate::types::NotifyResult;
use crate::{ApiAction, ApiError, Call, ErrorCode, Handled};
use recipients::KnownRecipients;

/// A request to send a test to everybody who is notified about a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotificationTest {
    /// The job.
    pub job: JobId,
    /// Whether messages are sent. A dry run only lists the recipients.
    pub sends: bool,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(crate) is_pretty: bool,
    /// The recipients that the response may name.
    pub(crate) known: KnownRecipients,
}

/// What became of a test message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotificationTestResult {
    /// The recipient.
    pub to: Recipient,
    /// Whether the job names the recipient, not the settings.
    pub is_of_job: bool,
    /// Whether the message was delivered, or why not. `None` if nothing was sent.
    pub result: Option<Result<(), String>>,
}

impl NotificationTestResult {
    fn object(&self, known: KnownRecipients) -> NotifyResult<'_> {
        let failure = self.result.as_ref().and_then(|result| result.as_ref().err());
        let (label, is_known) = known.label(&self.to, self.is_of_job);
        // A reason quotes the recipient, or what that has printed.
        let reason = match failure {
            Some(why) if is_known => why.as_str(),
            Some(_) => "the reason is hidden like the recipient",
            None => "",
        };
        NotifyResult {
            to: label.into(),
            delivered: self.result.as_ref().map(Result::is_ok),
            reason: reason.into(),
        }
    }
}

impl NotificationTest {
    /// The response with what became of each message.
    pub fn response(&self, results: &[NotificationTestResult]) -> Response {
        let json = Vec::from_iter(results.iter().map(|result| result.object(self.known))).to_json();
        let mut response = Response::json(200, json);
        if self.is_pretty {
            pretty::indent(&mut response);
        }
        response
    }
}

/// Sends a test to everybody who is notified about a job.
pub(crate) fn test(call: &Call<'_>) -> Handled {
    let job = call.job()?.id;
    if call.view.scope.has_urls() {
        let message = format!("{ONLY_CALLS}, so it cannot test the recipients of notifications");
        return Err(ApiError::new(ErrorCode::Forbidden, message));
    }
    let known = KnownRecipients::of(call.view, call.job_style().secrets);
    Ok(ApiAction::TestNotifications(NotificationTest { job, sends: true, is_pretty: false, known }))
}
