//! The commands that silence jobs and end their silence, and the options `--for` and `--until`.

use std::process::ExitCode;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use bellwether_api::types::{Job, JsonStr};
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_job::{Feature, JobSilence};

use crate::client::failure::Failure;
use crate::client::{Request, in_path, job_path, read_json};
use crate::commands::common::selection;
use crate::context::Context;

pub(crate) fn silence(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    if !cx.line.has("for") && !cx.line.has("until") {
        return Err(Failure::usage("silence needs --for DURATION or --until TIME"));
    }
    let names = selection::names(&selection::to_change(cx)?);
    let mut keys = Map::new();
    if let Some(reason) = cx.line.option("reason") {
        keys.insert("note".into(), reason.into());
    }
    if let Some(start) = cx.line.option("from") {
        cx.client.require_feature(Feature::Outcomes, "silence --from")?;
        keys.insert("from".into(), start.into());
    }
    let ending = Ending::of(cx, keys, names.len() > 1 || selection::is_for_many(cx))?;
    let request = |name: &str| ending.request(&format!("{}/silence", job_path(name)));
    selection::check_all(cx, &names, request)?;
    for name in &names {
        let (job, is_changed) = change_job(cx, name, request(name))?;
        let (verb, times) = if cx.line.has("from") {
            let periods: Vec<_> =
                job.totals.planned_silences.iter().map(|it| period(cx, it)).collect();
            ("will be", periods.join(", and"))
        } else {
            ("is", until(cx, job.totals.silence.map(|silence| silence.until)))
        };
        let name = &job.name;
        let planned = planned(is_changed, "silence", name, &times);
        cx.report(&format!("{name} {verb} silenced{times}"), &planned)?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn unsilence(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let names = selection::names(&selection::to_change(cx)?);
    cx.client.require_upgrade("unsilence")?;
    let request = |name: &str| Request::post(&format!("{}/unsilence", job_path(name)));
    selection::check_all(cx, &names, request)?;
    for name in &names {
        let (Job { name, .. }, was_silenced) = change_job(cx, name, request(name))?;
        if was_silenced {
            cx.report(
                &format!("{name} is no longer silenced"),
                &format!("end the silence of {name}"),
            )?;
        } else {
            cx.report(&format!("{name} was not silenced"), &format!("not change {name}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// What a dry run says that `action` would do to the job `name`.
pub(super) fn planned(is_changed: bool, action: &str, name: &JsonStr<'_>, rest: &str) -> String {
    if is_changed { format!("{action} {name}{rest}") } else { format!("not change {name}") }
}

/// Sends `request`. Returns its response, and whether it changes anything.
pub(crate) fn change<T: DeserializeOwned>(
    cx: &Context<'_>,
    request: Request,
) -> Result<(T, bool), Failure> {
    let response = cx.client.send(request)?;
    let is_changed = response.field("X-Unchanged").is_none();
    Ok((read_json(response)?, is_changed))
}

/// The same for a request about the job `name`, whose warnings it prints.
pub(super) fn change_job(
    cx: &Context<'_>,
    name: &str,
    request: Request,
) -> Result<(Job, bool), Failure> {
    let (job, is_changed) = change::<Job>(cx, request).map_err(|failure| failure.about(name))?;
    for warning in &job.totals.warnings {
        log::warn!("{}: {warning}", job.name);
    }
    Ok((job, is_changed))
}

/// The body and the query of a request for something that `--for` or `--until` may end.
pub(crate) struct Ending {
    body: Value,
    query: String,
}

impl Ending {
    /// Adds the options to the other `keys` of the body. With `only_extends` or `--extend`, the
    /// request never shortens an earlier suspension.
    ///
    /// # Errors
    /// If one of them is given, and a server would ignore it.
    pub(crate) fn of(
        cx: &Context<'_>,
        mut keys: Map<String, Value>,
        only_extends: bool,
    ) -> Result<Self, Failure> {
        for option in ["for", "until"] {
            let Some(value) = cx.line.option(option) else { continue };
            cx.client.require_upgrade(&format!("{} --{option}", cx.line.command.name))?;
            keys.insert(option.into(), value.into());
        }
        let mut query = Vec::new();
        if only_extends || cx.line.has("extend") {
            query.push("extend".to_owned());
        }
        if cx.line.has("until") || keys.contains_key("from") {
            query.push(format!("timezone={}", in_path(cx.zone().name())));
        }
        Ok(Self { body: keys.into(), query: query.join("&") })
    }

    pub(crate) fn request(&self, path: &str) -> Request {
        Request::post(format!("{path}?{}", self.query).trim_end_matches('?')).json(&self.body)
    }
}

/// ` from` and ` until` with the local times of `silence`.
pub(super) fn period(cx: &Context<'_>, silence: &JobSilence) -> String {
    let since = civil::format_in(silence.since.second(), cx.zone());
    format!(" from {since}{}", until(cx, Some(silence.until)))
}

/// ` until` and the local time of `end`; empty if there is none.
pub(crate) fn until(cx: &Context<'_>, end: Option<Wall>) -> String {
    end.map_or(String::new(), |end| format!(" until {}", civil::format_in(end.second(), cx.zone())))
}
