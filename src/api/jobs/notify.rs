//! Tests whether the recipients of a job can be reached.

use bellwether_base::ident::JobId;
use bellwether_core::json::object::ToJson;
use bellwether_http::Response;

use crate::response::pretty;
use crate::types::NotifyResult;
use crate::{ApiAction, Call, Handled};

/// A request to send a test to everybody who is notified about a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotificationTest {
    /// The job.
    pub job: JobId,
    /// Whether messages are sent. A dry run only lists the recipients.
    pub sends: bool,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(crate) is_pretty: bool,
}

/// What became of a test message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotificationTestResult {
    /// The recipient, without what may be secret.
    pub to: String,
    /// Whether the message was delivered, or why not. `None` if nothing was sent.
    pub result: Option<Result<(), String>>,
    /// What casts doubt on a delivery; usually empty.
    pub remark: String,
}

impl NotificationTestResult {
    fn object(&self) -> NotifyResult<'_> {
        let reason = self.result.as_ref().and_then(|result| result.as_ref().err());
        NotifyResult {
            to: self.to.as_str().into(),
            delivered: self.result.as_ref().map(Result::is_ok),
            reason: reason.unwrap_or(&self.remark).as_str().into(),
        }
    }
}

impl NotificationTest {
    /// The response with what became of each message.
    pub fn response(&self, results: &[NotificationTestResult]) -> Response {
        let json = Vec::from_iter(results.iter().map(NotificationTestResult::object)).to_json();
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
    Ok(ApiAction::TestNotifications(NotificationTest { job, sends: true, is_pretty: false }))
}
