//! `bellwether job notify-test`: sends a test notification.

use std::process::ExitCode;

use bellwether_api_types::reason::UNCONFIRMED;
use bellwether_api_types::types::NotifyResult;

use crate::client::failure::Failure;
use crate::client::http::REFUSED;
use crate::client::{ApiRequest, job_path};
use crate::commands::common::selection::{self, Selected};
use crate::context::CliContext;

/// Sends a test to each recipient. The exit code is 1 if there is none, or one is not reached.
pub(crate) fn notify_test(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let mut code = 0;
    for Selected { name, .. } in selection::to_change(cx)? {
        let results: Vec<NotifyResult<'_>> =
            cx.client.fetch(ApiRequest::post(&(job_path(&name) + "/notify-test")))?;
        if results.is_empty() {
            let rest = format!("about {name}; set notify.mail: bellwether job edit {name}");
            cx.report(
                &format!("no recipient is notified {rest}"),
                &format!("notify no recipient {rest}"),
            )?;
            code = REFUSED;
        }
        for NotifyResult { to, delivered, reason } in results {
            let outcome = if delivered == Some(true) || cx.line.is_dry_run() {
                "delivered".to_owned()
            } else {
                code = REFUSED;
                if reason.raw().starts_with(UNCONFIRMED) {
                    format!("{reason}; check whether the test has arrived")
                } else {
                    format!("not delivered: {reason}")
                }
            };
            cx.report(&format!("{to}: {outcome}"), &format!("send a test to {to}"))?;
        }
    }
    Ok(ExitCode::from(code))
}
