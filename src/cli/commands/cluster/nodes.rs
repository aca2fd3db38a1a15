//! The commands that list, drain and remove nodes.

use std::process::ExitCode;

use serde_json::Map;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{ConsequenceKind, Execution, Member};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_scheduler::store::Impairment;

use super::voters::status_of;
use crate::client::failure::Failure;
use crate::client::{ApiRequest, in_path};
use crate::commands::common::changes::{TimedRequest, change};
use crate::commands::common::times::until;
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy, each, names};
use crate::poll;

/// How many of the runs that it waits for `node drain --wait` names.
const RUNS_NAMED_MAX: usize = 5;
/// The errors that pass with an election.
const WITHOUT_LEADER: [ErrorCode; 3] =
    [ErrorCode::NoLeader, ErrorCode::Starting, ErrorCode::OutcomeUnknown];

/// Shows the nodes of the cluster.
pub(crate) fn list(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let format = Format::of(cx);
    let is_sorted = cx.is_terminal && format != Format::Json;
    let response =
        cx.client.open(if is_sorted { "/v1/members?_sort=Name" } else { "/v1/members" })?;
    match format {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |node: Member<'static>| node.name)?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["VERSION", "TRACKING", "TAGS"][..] } else { &[] };
            let head = [&["NAME", "ROLE", "STATUS", "ADDRESS"], more].concat();
            let mut rows = TableRows::new(cx, &head, "there is no node");
            each(response, &mut |node: Member<'_>| {
                let address = if node.address.is_empty() {
                    String::new()
                } else {
                    format!("{}:{}", node.address, node.port)
                };
                let drained = if node.drained { ", drained" } else { "" };
                let expected = if node.expected_absence { ", as expected" } else { "" };
                let status = format!("{}{drained}{expected}", status_of(cx, &node));
                let tags = node.tags.iter().map(|(key, value)| format!("{key}={value}"));
                let tags = tags.collect::<Vec<_>>().join(",");
                let tracking = node.tracking.map(|method| method.to_string()).unwrap_or_default();
                let mut row = vec![node.name.to_string(), node.role.to_string(), status, address];
                if is_wide {
                    row.extend([node.version.to_string(), tracking, tags]);
                }
                rows.push(row)
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn drain(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let ending = TimedRequest::of(cx, Map::new(), false)?;
    let request = || ending.request(&(node_path(cx) + "/drain")).with_effect();
    if cx.line.has("for") || cx.line.has("until") {
        // A dry run replaces these by all its consequences.
        cx.client.consequences.set(cx.client.foresee(request(), ConsequenceKind::Children));
    }
    let (node, _) = change::<Member<'_>>(cx, request())?;
    let name = escape_control(cx.line.arg(0));
    let until = until(cx, node.drained_until);
    for warning in &node.warnings {
        log::warn!("{warning}");
    }
    cx.report(&format!("{name} gets no new runs{until}"), &format!("drain {name}{until}"))?;
    if cx.line.has("wait") && !cx.line.is_dry_run() {
        wait_until_idle(cx, &node)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns when the drained `node` has no run left.
fn wait_until_idle(cx: &CliContext<'_>, node: &Member<'_>) -> Result<(), Failure> {
    let name = &node.name;
    let mut reported = None;
    loop {
        let members: Vec<Member<'_>> = match cx.client.get("/v1/members?cluster&consistent") {
            Ok(members) => members,
            Err(failure) if WITHOUT_LEADER.iter().any(|code| failure.is(*code)) => {
                poll::pause();
                continue;
            }
            Err(failure) => return Err(failure),
        };
        let Some(now) = members.iter().find(|it| it.id == node.id && it.drained) else {
            return Err(Failure::refused(format!("the drain of {name} has ended first")));
        };
        let Some(count) = now.remaining_runs else {
            return Err(Failure::refused(format!(
                "{name} is drained, but the leader does not tell its runs; --wait needs a role \
                 without a scope"
            )));
        };
        if count == 0 {
            return cx.report(&format!("{name} has no run left"), "");
        }
        // A new leader has not heard of any node yet, so only a recorded silence counts.
        if now.condition.as_ref().is_some_and(|it| it.cause.is(Impairment::NoResponse)) {
            let runs = counted(count, "run");
            return Err(Failure::refused(format!("{name} does not respond, and has {runs} left")));
        }
        if reported != Some(count) {
            reported = Some(count);
            log::info!("waiting for {} on {name}{}", counted(count, "run"), run_names(cx, node));
        }
        poll::pause();
    }
}

/// The first open runs of `node` after a colon; empty if they cannot be read.
fn run_names(cx: &CliContext<'_>, node: &Member<'_>) -> String {
    let target = format!(
        "/v1/executions?node={}&state=queued,claimed,starting,running&fields=id,job_name&_end={}",
        in_path(node.name.raw()),
        RUNS_NAMED_MAX
    );
    let runs: Vec<Execution<'_>> = cx.client.get(&target).unwrap_or_default();
    let names = Vec::from_iter(runs.iter().map(|run| format!("{} of {}", run.id, run.job_name)));
    if names.is_empty() { String::new() } else { format!(": {}", names.join(", ")) }
}

pub(crate) fn undrain(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    change_node(
        cx,
        ApiRequest::post(&(node_path(cx) + "/undrain")),
        "gets new runs again",
        "undrain",
    )
}

pub(crate) fn remove(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let request = ApiRequest::change("DELETE", &node_path(cx));
    change_node(cx, request, "was removed", "remove")
}

fn node_path(cx: &CliContext<'_>) -> String {
    format!("/v1/members/{}", in_path(cx.line.arg(0)))
}

fn change_node(
    cx: &CliContext<'_>,
    request: ApiRequest,
    done: &str,
    planned: &str,
) -> Result<ExitCode, Failure> {
    let (node, _) = change::<Member<'_>>(cx, request.with_effect())?;
    for warning in &node.warnings {
        log::warn!("{warning}");
    }
    let name = escape_control(cx.line.arg(0));
    cx.report(&format!("{name} {done}"), &format!("{planned} {name}"))?;
    Ok(ExitCode::SUCCESS)
}
