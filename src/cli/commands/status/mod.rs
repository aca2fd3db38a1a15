//! `bellwether status`: how the cluster is, what needs attention, what runs, and what is next.

mod cluster;
mod ended;
mod lines;
mod problems;
mod runs;
mod screen;
mod suspensions;
mod table;

use std::process::ExitCode;
use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_api::{ErrorCode, NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST};
use bellwether_api_types::types::{JsonStr, Readiness, Summary};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_scheduler::store::ProblemCause;

use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, REFUSED};
use crate::client::{Request, read_json};
use crate::commands::common::receivers::Receivers;
use crate::commands::common::selection::{check_selectors, narrowed, selector_words};
use crate::context::Context;
use crate::format::table::{Format, copy};
use crate::terminal::Content;
use cluster::{cluster, worker};
use problems::{has_kind, needs, notified};
use runs::{NEXT_REACH, next, retrying, running};
use suspensions::{paused, suspended};

/// How long the agent may say nothing: less than a health check may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What the codes of `/ready` mean that come without a message.
const REASONS: [(&str, &str); 11] = [
    ("starting", "it does not have the current journal yet"),
    ("no_leader", "it reaches no leader"),
    ("not_registered", "it has no connection that a leader has accepted"),
    ("no_launcher", "the process that starts the jobs is missing"),
    ("clock", "its clock is wrong"),
    ("zone_missing", "the system lacks the time zone of a job; see the log"),
    ("overdue", "jobs are more than five seconds late"),
    ("disk_full", "the disk of the data directory is full or nearly full"),
    ("leaving", "the agent is stopping"),
    ("clock_set_back", "the clock was set back; jobs at fixed times wait until it has caught up"),
    ("anonymous", "callers without a token have a role; see the setting anonymous"),
];

const STALLED: &str = "Without a leader, nothing is started. For the jobs: bellwether status";

/// Gives some lines of the output.
type Part<'a> = &'a dyn Fn(&Context<'_>) -> Result<String, Failure>;

/// Shows the state of the jobs and the cluster. The exit code is 1 if the node is not ready, or
/// could not load one of its files.
pub(crate) fn status(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    cx.client.timeout.set(TIMEOUT);
    let ready: Readiness<'_> = read_json(cx.client.exchange(Request::get("/ready"))?)?;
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
        let reasons = messages(&ready, &ready.reasons).join("; ");
        cx.print(cx.wrap(format!("This node is not ready: {reasons}")).as_bytes())?;
    }
    if cx.line.has("quiet") {
        cx.print(warnings(cx, &ready, &[]).as_bytes())?;
        return Ok(code);
    }
    // An error is reported by the part that needs the summary.
    let target = narrowed(cx, "/v1/summary?without-next");
    let summary = if is_ready { cx.client.get::<Summary<'_>>(&target).ok() } else { None };
    let standing = summary.as_ref().map(|it| &it.standing_problems);
    let has_files = standing.is_some_and(|all| has_kind(all, ProblemCause::FileInvalid));
    let mut listed = Vec::new();
    if standing.is_some() {
        listed.extend([ProblemKind::TimerActive, ProblemKind::Standing]);
    }
    let triage = summary.as_ref().map(|it| &it.triage).filter(|it| screen::suits(cx, it));
    // This one decides the exit code, so it must be shown even before it is recorded.
    if has_files && triage.is_none_or(|it| it.open.len() <= screen::ROWS_MIN) {
        listed.push(ProblemKind::JobFileInvalid);
    }
    let warnings = warnings(cx, &ready, &listed);
    cx.print(warnings.as_bytes())?;
    let cluster = |cx: &Context<'_>| -> Result<String, Failure> {
        Ok(cluster(cx, &ready, has_files, triage.is_some())? + &selected)
    };
    let ended = |_: &Context<'_>| Ok(ended.clone());
    if let Some((summary, triage)) = summary.as_ref().zip(triage) {
        let fitted = |cx: &Context<'_>| {
            let head = paused(cx)? + &cluster(cx)?;
            let used = warnings.lines().count() + head.lines().count();
            Ok(head + &screen::screen(cx, summary, triage, used)?)
        };
        return print_parts(cx, &ready, &[&fitted, &ended]).map(|()| code);
    }
    // The jobs would push the one thing that matters off the screen.
    if cx.is_terminal && !cx.line.has("all") && ready.reasons.iter().any(|it| *it == "no_leader") {
        let stalled =
            |cx: &Context<'_>| Ok(cx.wrap(format!("{STALLED}{} --all", selector_words(cx))));
        return print_parts(cx, &ready, &[&paused, &cluster, &ended, &stalled]).map(|()| code);
    }
    let needs = |cx: &Context<'_>| match summary.clone() {
        Some(summary) => needs(cx, summary),
        None => needs(cx, cx.client.get(&target)?),
    };
    let notified = |cx: &Context<'_>| Ok(notified(cx, summary.as_ref()));
    let runs = |cx: &Context<'_>| {
        let receivers = Receivers::read(cx, NEXT_REACH)?;
        let triage = summary.as_ref().map(|it| &it.triage);
        let retries = triage.map(|it| retrying(cx, &it.retrying)).unwrap_or_default();
        Ok(retries + &running(cx, &receivers)? + &next(cx, &receivers)?)
    };
    let parts: [Part<'_>; 7] = [&paused, &cluster, &needs, &ended, &suspended, &runs, &notified];
    print_parts(cx, &ready, &parts).map(|()| code)
}

/// Says that the selectors leave jobs out; empty if there is no selector.
fn selected(cx: &Context<'_>) -> Result<String, Failure> {
    let Some(count) = check_selectors(cx)? else { return Ok(String::new()) };
    let jobs = counted(count, "job");
    Ok(cx.wrap(format!("Showing only the {jobs} with{}.", selector_words(cx))))
}

fn print_parts(cx: &Context<'_>, ready: &Readiness<'_>, parts: &[Part<'_>]) -> Result<(), Failure> {
    let is_ready = ready.ready;
    for (at, part) in parts.iter().enumerate() {
        match part(cx) {
            Ok(text) => cx.print_as(Content::Coloured, text.as_bytes())?,
            Err(failure) if at == 0 && is_denied(&failure) => {
                report_denial(cx, is_ready, &failure)?;
                break;
            }
            Err(failure) if failure.is(ErrorCode::NotAServer) => {
                cx.print(worker(cx, ready)?.as_bytes())?;
                break;
            }
            // The rest would fail for the same reason.
            Err(failure) if failure.code == REFUSED || !is_ready => {
                log::warn!("{}", failure.message);
                break;
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

fn open_json(cx: &Context<'_>) -> Result<ClientResponse, Failure> {
    if cx.line.has("since") {
        return ended::open(cx, "/v1/incidents");
    }
    match cx.client.open(&narrowed(cx, "/v1/summary")) {
        Err(failure) if failure.is(ErrorCode::NotAServer) => cx.client.open("/v1"),
        response => response,
    }
}

/// The warnings of this node, except those of the kinds in `hidden`.
fn warnings(cx: &Context<'_>, ready: &Readiness<'_>, hidden: &[ProblemKind]) -> String {
    let mut codes = ready.warnings.clone();
    codes.retain(|code| hidden.iter().all(|kind| *code != kind.code()));
    messages(ready, &codes).iter().map(|warning| cx.wrap(format!("Warning: {warning}"))).collect()
}

fn is_denied(failure: &Failure) -> bool {
    failure.is(ErrorCode::Forbidden) || failure.is(ErrorCode::Unauthorized)
}

/// Tells a caller without a role what the exit code does not cover, and how to get a role.
fn report_denial(cx: &Context<'_>, is_ready: bool, failure: &Failure) -> Result<(), Failure> {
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

/// The messages for some of the `codes` in the response of `/ready`. A pause and the other nodes
/// have their own lines.
fn messages(ready: &Readiness<'_>, codes: &[JsonStr<'_>]) -> Vec<String> {
    let mut messages = Vec::new();
    let own_lines = ["paused", NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST];
    for code in codes.iter().map(JsonStr::raw).filter(|code| !own_lines.contains(code)) {
        let before = messages.len();
        let sent = ready.problems.iter().filter(|problem| problem.code == code);
        messages.extend(sent.map(|problem| problem.message.to_string()));
        if messages.len() == before {
            let known = REASONS.iter().find(|(known, _)| *known == code);
            messages.push(escape_control(known.map_or(code, |(_, message)| message)));
        }
    }
    messages
}
