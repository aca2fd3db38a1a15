//! `bellwether silence` and `unsilence`: suspend and resume the notifications about jobs.

use std::process::ExitCode;

use serde_json::Map;

use bellwether_api_types::types::Job;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::commands::common::changes::{TimedRequest, change_job, planned};
use crate::commands::common::conditions::Conditions;
use crate::commands::common::selection;
use crate::commands::common::times::{period, until};
use crate::context::CliContext;

pub(crate) fn silence(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    if !cx.line.has("for") && !cx.line.has("until") {
        return Err(Failure::usage("silence needs --for DURATION or --until TIME"));
    }
    let names = selection::names(&selection::to_change(cx)?);
    let mut keys = Map::new();
    if let Some(reason) = cx.line.option("reason") {
        keys.insert("note".into(), reason.into());
    }
    if let Some(start) = cx.line.option("from") {
        keys.insert("from".into(), start.into());
    }
    let ending = TimedRequest::of(cx, keys, names.len() > 1 || selection::is_for_many(cx))?;
    let request = |name: &str| ending.request(&format!("{}/silence", job_path(name)));
    Conditions::check_all(cx, &names, request)?;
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

pub(crate) fn unsilence(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let names = selection::names(&selection::to_change(cx)?);
    let request = |name: &str| ApiRequest::post(&format!("{}/unsilence", job_path(name)));
    let mut conditions = Conditions::check_all(cx, &names, request)?;
    for name in &names {
        let request = conditions.apply(name, request(name));
        let (Job { name, .. }, was_silenced) = match change_job(cx, name, request) {
            Err(failure) if conditions.leave_out(name, &failure) => continue,
            result => result?,
        };
        if was_silenced {
            cx.report(
                &format!("{name} is no longer silenced"),
                &format!("end the silence of {name}"),
            )?;
        } else {
            cx.report(&format!("{name} was not silenced"), &format!("not change {name}"))?;
        }
    }
    Ok(conditions.exit_code())
}
