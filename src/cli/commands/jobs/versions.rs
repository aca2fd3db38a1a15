//! The commands that show the versions of a job and store an earlier one again.

use std::process::ExitCode;

use serde_json::{Value, json};

use bellwether_api::{ErrorCode, ROLLBACK_FIELD};
use bellwether_api_types::types::{Job, JobVersion, RestoreResult, RestoredJob};
use bellwether_base::text::{escape_control, quoted};
use bellwether_cron::civil;

use super::edit::{as_file, changes};
use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path, read_json, with_definition};
use crate::context::CliContext;
use crate::format::report::{RestoreSummary, difference};
use crate::format::table::{Format, copy};

/// Lists the versions of a job with their differences, or shows one as a job file.
pub(crate) fn history(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let name = cx.line.arg(0);
    let wanted = version(cx)?;
    let count = cx.line.number("count", u64::MAX).map_err(Failure::usage)?;
    let response = cx.client.open(&format!("{}/versions", job_path(name)));
    let response = response.map_err(|failure| cx.client.or_unknown(name, failure))?;
    let is_json = Format::of(cx) == Format::Json;
    let Some(wanted) = wanted else {
        if is_json && count.is_none() {
            return copy(cx, response).map(|()| ExitCode::SUCCESS);
        }
        let mut versions: Vec<JobVersion> = read_json(response)?;
        versions.truncate(count.map_or(usize::MAX, |count| count as usize));
        if is_json {
            return cx
                .print(format!("{}\n", json!(versions)).as_bytes())
                .map(|()| ExitCode::SUCCESS);
        }
        for version in &versions {
            cx.print(entry(cx, version).as_bytes())?;
        }
        return Ok(ExitCode::SUCCESS);
    };
    let versions: Vec<JobVersion> = read_json(response)?;
    let found =
        versions.iter().find(|it| it.version == wanted && !it.deleted).ok_or_else(|| {
            let name = escape_control(name);
            Failure::refused(format!(
                "{name} has no version {wanted}; see: bellwether job history {name}"
            ))
        })?;
    let text = if is_json { format!("{}\n", json!(found)) } else { as_file(cx, &found.definition) };
    cx.print(text.as_bytes()).map(|()| ExitCode::SUCCESS)
}

/// One line for a version, and the diff of each key that it has changed.
fn entry(cx: &CliContext<'_>, version: &JobVersion) -> String {
    let JobVersion { version: number, time, author, current, deleted, changes, .. } = version;
    let remark = match () {
        () if *deleted => "  deleted",
        () if *current => "  current",
        () => "",
    };
    let time = civil::format_in(time.second(), cx.zone());
    let author = if author.is_empty() { "-".to_owned() } else { author.to_string() };
    let changes = changes.iter().flatten().map(|it| difference(it.key.raw(), &it.old, &it.new));
    format!("{number}  {time}  {author}{remark}\n{}", changes.collect::<String>())
}

/// Stores an earlier version as a new one, and shows what that changes.
pub(crate) fn rollback(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let name = cx.line.arg(0);
    let wanted = version(cx)?;
    let before = match cx.client.get::<Value>(&job_path(name)) {
        Err(failure) if failure.is(ErrorCode::NotFound) => None,
        json => Some(with_definition(json?)?),
    };
    let request = ApiRequest::post(&format!("{}/rollback", job_path(name)));
    // A repeated request must not undo the rollback, nor a change that was not shown.
    let request = match &before {
        Some((job, _)) => request.header("If-Match", format!("\"{}\"", job.totals.version)),
        None => request.header("If-None-Match", "*".into()),
    };
    let response = match cx.client.send(request.json(&json!({ "version": wanted }))) {
        Err(failure) if failure.is(ErrorCode::VersionMismatch) => {
            let name = escape_control(name);
            let advice = format!("see: bellwether job history {name}");
            return Err(Failure::refused(format!("{name} was changed concurrently; {advice}")));
        }
        Err(failure) if before.is_none() && (wanted.is_none() || is_of_group(cx, name)) => {
            return Err(cx.client.or_unknown(name, failure));
        }
        response => response?,
    };
    let to = response.field(ROLLBACK_FIELD).map(|to| format!("version {}", escape_control(to)));
    let to = to.unwrap_or_else(|| "an earlier version".into());
    let (job, definition): (Job, _) = with_definition(read_json(response)?)?;
    let changes = before.as_ref().map(|(_, before)| changes(before, &definition));
    if changes.as_ref().is_some_and(Vec::is_empty) {
        let same = format!("{}, which has the definition of {to} already", job.name);
        cx.report(&format!("nothing was changed in {same}"), &format!("not change {same}"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let result = if before.is_some() { RestoreResult::Replaced } else { RestoreResult::Created };
    let warnings = job.totals.warnings;
    let next = Some(job.totals.next);
    let shown = RestoredJob { warnings, next, changes, ..RestoredJob::new(name, result) };
    RestoreSummary::new(cx).add(&shown, None)?;
    let done =
        format!("{} was rolled back to {to}; it is now version {}", job.name, job.totals.version);
    cx.report(&done, &format!("roll {} back to {to}", job.name))?;
    Ok(ExitCode::SUCCESS)
}

fn is_of_group(cx: &CliContext<'_>, name: &str) -> bool {
    cx.client.group(name).is_ok_and(|jobs| !jobs.is_empty())
}

/// Forgets the former versions of a job.
pub(crate) fn clear(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let name = cx.line.arg(0);
    let what = format!("the former versions of {}", escape_control(name));
    if cx.must_confirm() {
        cx.confirm_deletion(&what)?;
    }
    let request = ApiRequest::change("DELETE", &format!("{}/versions", job_path(name)));
    cx.client.send(request).map_err(|failure| cx.client.or_unknown(name, failure))?;
    let done = format!("{} has no former versions now", escape_control(name));
    cx.report(&done, &format!("delete {what}"))?;
    Ok(ExitCode::SUCCESS)
}

/// The argument VERSION; `None` if it is not given.
fn version(cx: &CliContext<'_>) -> Result<Option<u64>, Failure> {
    let parse = |text: &String| {
        text.parse().map_err(|_| {
            let text = quoted(text);
            Failure::usage(format!("VERSION must be a number that job history shows, not {text}"))
        })
    };
    cx.line.args.get(1).map(parse).transpose()
}
