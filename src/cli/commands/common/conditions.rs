//! Keeps a command on a selection from ending or deleting what has appeared since it was checked.
//! Such a job is left out, and the others go on.

use std::collections::BTreeMap;
use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::DryRunKeys;

use super::selection::{is_gone, is_selecting};
use crate::client::failure::Failure;
use crate::client::{ApiRequest, read_json};
use crate::context::CliContext;

/// What the dry runs of a command have found.
#[derive(Default)]
pub(crate) struct Conditions {
    /// By the name of the job.
    seen: BTreeMap<String, String>,
    has_left_out: bool,
}

impl Conditions {
    /// Lets the agent check the `request` for each of `names`, and changes nothing. A single job
    /// that the user has named needs no check.
    ///
    /// # Errors
    /// The first refusal, except one because of child jobs, which are deleted before their parent.
    pub(crate) fn check_all(
        cx: &CliContext<'_>,
        names: &[String],
        request: impl Fn(&str) -> ApiRequest,
    ) -> Result<Self, Failure> {
        let mut conditions = Self::default();
        if names.len() < 2 && !is_selecting(cx) {
            return Ok(conditions);
        }
        for name in names {
            match cx.client.preview(request(name).with_effect()).and_then(read_json) {
                Ok(DryRunKeys { seen: Some(seen), .. }) => {
                    conditions.seen.insert(name.clone(), seen.to_string());
                }
                Ok(_) => {}
                Err(failure) if failure.is(ErrorCode::HasDependents) || is_gone(cx, &failure) => {}
                Err(failure) => return Err(failure.about(name)),
            }
        }
        Ok(conditions)
    }

    /// Adds the condition to the `request` for the job `name`.
    pub(crate) fn apply(&self, name: &str, request: ApiRequest) -> ApiRequest {
        match self.seen.get(name) {
            Some(seen) => request.parameter(&format!("if_seen={seen}")),
            None => request,
        }
    }

    /// Whether `failure` says that the job `name` has changed. The user is then told.
    pub(crate) fn leave_out(&mut self, name: &str, failure: &Failure) -> bool {
        let has_changed = failure.is(ErrorCode::VersionMismatch);
        if has_changed {
            log::error!("{name} has changed in the meantime, and is left as it is");
            self.has_left_out = true;
        }
        has_changed
    }

    pub(crate) fn exit_code(&self) -> ExitCode {
        if self.has_left_out { ExitCode::FAILURE } else { ExitCode::SUCCESS }
    }
}
