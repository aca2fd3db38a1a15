//! `bellwether status`: how the cluster is, what needs attention, what runs, and what is next.

pub(crate) mod check;
mod cluster;
mod ended;
mod lines;
mod node;
mod omitted;
mod runs;
mod screen;
mod suspensions;
mod table;

use std::process::ExitCode;
use std::time::Duration;

use bellwether_api::ErrorCode;
use bellwether_api::host::ProblemKind;
use bellwether_api_types::types::{Readiness, Summary};
use bellwether_base::english::counted;
use bellwether_scheduler::store::ProblemCause;

use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, REFUSED};
use crate::client::{ApiRequest, read_json};
use crate::commands::common::selection::{check_selectors, narrowed, selector_words};
use crate::context::CliContext;
use crate::format::table::{Format, copy};
use crate::terminal::Content;
use cluster::{cluster, worker};
use node::{messages, not_ready};
use suspensions::paused;

/// How long the agent may say nothing: less than a health check may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Shows the state of the jobs and the cluster. The exit code is 1 if the node is not ready, or
/// could not load one of its files.
pub(crate) fn status(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    cx.client.timeout.set(TIMEOUT);
    if cx.line.has("check") {
        return Ok(check::check(cx));
    }
    let ready: Readiness<'_> = read_json(cx.client.exchange(ApiRequest::get("/ready"))?)?;
    let is_ready = ready.ready;
    let faults = [ProblemKind::AuditLog, ProblemKind::JobFilesPending].map(ProblemKind::code);
    let is_fault = |code: &str| code.ends_with("_invalid") || faults.contains(&code);
    let is_healthy = is_ready && !ready.warnings.iter().any(|code| is_fault(code.raw()));
    let code = if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(REFUSED) };
    let selected = selected(cx)?;
    if is_healthy && cx.line.has("quiet") {
        return Ok(code);
    }
    if Format::of(cx) == Format::Json {
        copy(cx, open_json(cx)?)?;
        return Ok(code);
    }
    let ended = if cx.line.has("since") { ended::ended(cx)? } else { String::new() };
    if !is_ready {
        cx.print(cx.wrap(not_ready(&ready)).as_bytes())?;
    }
    if cx.line.has("quiet") {
        cx.print(warnings(cx, &ready, &[]).as_bytes())?;
        return Ok(code);
    }
    let summary = cx.client.get::<Summary<'_>>(&narrowed(cx, "/v1/summary?without-next"));
    let mut listed = Vec::new();
    if is_ready && let Ok(summary) = &summary {
        listed.extend([ProblemKind::TimerActive, ProblemKind::Standing]);
        // This one decides the exit code, so it must be shown even before it has a row.
        let shows_all = lines::is_unlimited(cx) || summary.triage.open.len() <= screen::ROWS_MIN;
        if shows_all && screen::has_standing(summary, ProblemCause::FileInvalid) {
            listed.push(ProblemKind::JobFileInvalid);
        }
    }
    let warnings = warnings(cx, &ready, &listed);
    cx.print(warnings.as_bytes())?;
    match print_report(cx, &ready, summary, &selected, warnings.lines().count()) {
        Ok(()) => cx.print(ended.as_bytes())?,
        Err(failure) if is_denied(&failure) => report_denial(cx, is_ready, &failure)?,
        Err(failure) if failure.is(ErrorCode::NotAServer) => {
            cx.print(worker(cx, &ready)?.as_bytes())?;
        }
        Err(failure) if failure.code == REFUSED || !is_ready => log::warn!("{}", failure.message),
        Err(failure) => return Err(failure),
    }
    Ok(code)
}

/// Prints the cluster and the jobs, below the `used` lines about this node.
fn print_report(
    cx: &CliContext<'_>,
    ready: &Readiness<'_>,
    summary: Result<Summary<'_>, Failure>,
    selected: &str,
    used: usize,
) -> Result<(), Failure> {
    let head = paused(cx)? + &cluster(cx)? + selected;
    cx.print(head.as_bytes())?;
    let mut summary = summary?;
    if cx.line.has("all") {
        omitted::complete(cx, &mut summary)?;
    }
    let text = if !lines::is_unlimited(cx) && ready.reasons.iter().any(|it| *it == "no_leader") {
        screen::stalled(cx, &summary.triage)
    } else {
        screen::screen(cx, &summary, used + head.lines().count())?
    };
    cx.print_as(Content::Coloured, text.as_bytes())
}

/// Says that the selectors leave jobs out; empty if there is no selector.
fn selected(cx: &CliContext<'_>) -> Result<String, Failure> {
    let Some(count) = check_selectors(cx)? else { return Ok(String::new()) };
    let jobs = counted(count, "job");
    Ok(cx.wrap(format!("Showing only the {jobs} with{}.", selector_words(cx))))
}

fn open_json(cx: &CliContext<'_>) -> Result<ClientResponse, Failure> {
    if cx.line.has("since") {
        return ended::open(cx, "/v1/incidents");
    }
    match cx.client.open(&narrowed(cx, "/v1/summary")) {
        Err(failure) if failure.is(ErrorCode::NotAServer) => cx.client.open("/v1"),
        response => response,
    }
}

/// The warnings of this node, except those of the kinds in `hidden`.
fn warnings(cx: &CliContext<'_>, ready: &Readiness<'_>, hidden: &[ProblemKind]) -> String {
    let mut codes = ready.warnings.clone();
    codes.retain(|code| hidden.iter().all(|kind| *code != kind.code()));
    messages(ready, &codes).iter().map(|warning| cx.wrap(format!("Warning: {warning}"))).collect()
}

fn is_denied(failure: &Failure) -> bool {
    failure.is(ErrorCode::Forbidden) || failure.is(ErrorCode::Unauthorized)
}

/// Tells a caller without a role what the exit code does not cover, and how to get a role.
fn report_denial(cx: &CliContext<'_>, is_ready: bool, failure: &Failure) -> Result<(), Failure> {
    let ready = if is_ready { "This node is ready. " } else { "" };
    cx.print(format!("{ready}No job was checked, because you may not see them.\n").as_bytes())?;
    log::warn!("{}", failure.message);
    // The message about a token says how to get one.
    if failure.is(ErrorCode::Forbidden) {
        log::info!(
            "use sudo, or have your account added to a group in socket-role, such as \
             bellwether with the packages, and log in again"
        );
    }
    Ok(())
}
