//! Sends the request for a change, with the options `--for` and `--until`, and words its result.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use bellwether_api_types::types::{Job, JsonStr, PauseState};
use bellwether_base::time::Wall;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, in_path, read_json};
use crate::context::CliContext;

/// Sends `request`. Returns its response, and whether it changes anything.
pub(crate) fn change<T: DeserializeOwned>(
    cx: &CliContext<'_>,
    request: ApiRequest,
) -> Result<(T, bool), Failure> {
    let response = cx.client.send(request)?;
    let is_changed = response.field("X-Unchanged").is_none();
    Ok((read_json(response)?, is_changed))
}

/// The same for a request about the job `name`, whose warnings it prints.
pub(crate) fn change_job(
    cx: &CliContext<'_>,
    name: &str,
    request: ApiRequest,
) -> Result<(Job, bool), Failure> {
    let (job, is_changed) = change::<Job>(cx, request).map_err(|failure| failure.about(name))?;
    for warning in &job.totals.warnings {
        log::warn!("{}: {warning}", job.name);
    }
    Ok((job, is_changed))
}

/// What a dry run says that `action` would do to the job `name`.
pub(crate) fn planned(is_changed: bool, action: &str, name: &JsonStr<'_>, rest: &str) -> String {
    if is_changed { format!("{action} {name}{rest}") } else { format!("not change {name}") }
}

/// The clause about the next run of a stored job.
pub(crate) fn next_run(cx: &CliContext<'_>, job: &Job) -> String {
    let is_paused = |next: Wall| {
        let pause = cx.client.get::<PauseState<'_>>("/v1/pause");
        pause.is_ok_and(|pause| pause.paused && pause.until.is_none_or(|until| next < until))
    };
    match cx.time(job.totals.next) {
        _ if job.totals.next.is_some_and(is_paused) => {
            "; it does not run while the cluster is paused".to_owned()
        }
        next if !next.is_empty() => format!("; next run: {next}"),
        _ if cx.line.is_dry_run() => String::new(),
        _ if !job.disabled && !job.parent_job.is_empty() => {
            format!("; it runs after {}", job.parent_job)
        }
        _ => "; it has no next run".to_owned(),
    }
}

/// What becomes of the due times of `pause`.
pub(crate) fn after_pause(pause: &PauseState<'_>) -> &'static str {
    if pause.defers {
        "due times in the pause follow catchup when it ends"
    } else {
        "due times in the pause are dropped, except those of ephemeral one-off jobs"
    }
}

/// The body and the query of a request for something that `--for` or `--until` may end.
pub(crate) struct TimedRequest {
    body: Value,
    query: String,
}

impl TimedRequest {
    /// Adds the options to the other `keys` of the body. With `only_extends` or `--extend`, the
    /// request never shortens an earlier suspension.
    ///
    /// # Errors
    /// If one of them is given, and a server would ignore it.
    pub(crate) fn of(
        cx: &CliContext<'_>,
        mut keys: Map<String, Value>,
        only_extends: bool,
    ) -> Result<Self, Failure> {
        for option in ["for", "until"] {
            let Some(value) = cx.line.option(option) else { continue };
            keys.insert(option.into(), value.into());
        }
        let mut query = Vec::new();
        if only_extends || cx.line.has("extend") {
            query.push("extend".to_owned());
        }
        if cx.line.has("skip") {
            query.push("skip".to_owned());
        }
        if cx.line.has("until") || keys.contains_key("from") {
            query.push(format!("timezone={}", in_path(cx.zone().name())));
        }
        Ok(Self { body: keys.into(), query: query.join("&") })
    }

    pub(crate) fn request(&self, path: &str) -> ApiRequest {
        ApiRequest::post(format!("{path}?{}", self.query).trim_end_matches('?')).json(&self.body)
    }
}
