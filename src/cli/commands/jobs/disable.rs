//! `bellwether job disable` and `job enable`: suspend and resume the schedules of jobs.

use std::process::ExitCode;

use serde_json::{Value, json};

use bellwether_api_types::types::{Job, JobVersion};
use bellwether_cron::civil;
use bellwether_sys::clock;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::commands::common::changes::{TimedRequest, change, change_job, next_run, planned};
use crate::commands::common::conditions::Conditions;
use crate::commands::common::selection;
use crate::commands::common::times::until;
use crate::context::CliContext;

pub(crate) fn enable(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let mut names = selection::names(&selection::to_change(cx)?);
    if let Some(reason) = cx.line.option("if-reason") {
        for name in std::mem::take(&mut names) {
            let job = cx.client.job_with_definition(&name)?.1;
            if job["disabled"] != true {
                names.push(name);
            } else if !is_disabled_for(&job, reason) {
                cx.report(&format!("{name} stays disabled"), &format!("not change {name}"))?;
            } else if let Some(earlier) = earlier_suspension(cx, &name, reason)? {
                let request =
                    ApiRequest::post(&format!("{}/disable", job_path(&name))).json(&earlier);
                let (job, _) = change::<Job>(cx, request).map_err(|it| it.about(&name))?;
                let rest = format!("{}, as before", until(cx, job.disabled_until));
                cx.report(&format!("{name} is disabled{rest}"), &format!("disable {name}{rest}"))?;
            } else {
                names.push(name);
            }
        }
    }
    switch(cx, &names, ("enable", "note"), false)
}

fn is_disabled_for(job: &Value, reason: &str) -> bool {
    job["disabled"] == true && job["disabled_reason"].as_str().unwrap_or_default() == reason
}

/// The end and the reason of the suspension that the one with `reason` has taken over, unless that
/// end has passed.
fn earlier_suspension(
    cx: &CliContext<'_>,
    name: &str,
    reason: &str,
) -> Result<Option<Value>, Failure> {
    let versions: Vec<JobVersion> = cx.client.get(&format!("{}/versions", job_path(name)))?;
    let mut newest_first = versions.iter().map(|version| &version.definition);
    let Some(earlier) = newest_first.find(|job| !is_disabled_for(job, reason)) else {
        return Ok(None);
    };
    let end = earlier["disabled_until"].as_str().and_then(civil::parse_rfc3339);
    if end.is_none_or(|end| end.second() <= clock::now().wall.second().plus(1)) {
        return Ok(None);
    }
    let reason = earlier["disabled_reason"].as_str().unwrap_or_default();
    Ok(Some(json!({ "until": earlier["disabled_until"], "reason": reason })))
}

pub(crate) fn disable(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let names = selection::names(&selection::to_change(cx)?);
    switch(cx, &names, ("disable", "reason"), selection::is_for_many(cx))
}

/// Enables or disables jobs. `option` is sent as the key of the same name in the body.
fn switch(
    cx: &CliContext<'_>,
    names: &[String],
    (action, option): (&str, &str),
    only_extends: bool,
) -> Result<ExitCode, Failure> {
    let keys = cx.line.option(option).map(|value| (option.to_owned(), value.into()));
    let ending = TimedRequest::of(cx, keys.into_iter().collect(), only_extends)?;
    let request = |name: &str| ending.request(&format!("{}/{action}", job_path(name)));
    let mut conditions = Conditions::check_all(cx, names, request)?;
    for name in names {
        let mut request = request(name);
        // What only extends a suspension is right whatever has happened since the check.
        if !only_extends {
            request = conditions.apply(name, request);
        }
        let (job, is_changed) = match change_job(cx, name, request) {
            Err(failure) if conditions.leave_out(name, &failure) => continue,
            result => result?,
        };
        let rest = match until(cx, job.disabled_until) {
            until if until.is_empty() => next_run(cx, &job),
            until => until,
        };
        let name = &job.name;
        let planned = planned(is_changed, action, name, &rest);
        cx.report(&format!("{name} is {action}d{rest}"), &planned)?;
    }
    Ok(conditions.exit_code())
}
