//! The commands that list, drain and remove nodes.

use std::process::ExitCode;

use serde_json::Map;

use bellwether_api::types::{ConsequenceKind, Member};
use bellwether_base::text::escape_control;
use bellwether_job::Feature;

use super::voters::status_of;
use crate::client::failure::Failure;
use crate::client::{Request, in_path};
use crate::commands::common::changes::{Ending, change};
use crate::commands::common::times::until;
use crate::context::Context;
use crate::format::table::{Format, Rows, copy, each, names};

/// Shows the nodes of the cluster.
pub(crate) fn list(cx: &Context<'_>) -> Result<ExitCode, Failure> {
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
            let mut rows = Rows::new(cx, &head, "there is no node");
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

pub(crate) fn drain(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let ending = Ending::of(cx, Map::new(), false)?;
    let request = || ending.request(&(node_path(cx) + "/drain")).with_effect();
    if cx.line.has("for") || cx.line.has("until") {
        cx.client.require_feature(Feature::Absences, "a drain with an end")?;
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
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn undrain(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    change_node(cx, Request::post(&(node_path(cx) + "/undrain")), "gets new runs again", "undrain")
}

pub(crate) fn remove(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    change_node(cx, Request::change("DELETE", &node_path(cx)), "was removed", "remove")
}

fn node_path(cx: &Context<'_>) -> String {
    format!("/v1/members/{}", in_path(cx.line.arg(0)))
}

fn change_node(
    cx: &Context<'_>,
    request: Request,
    done: &str,
    planned: &str,
) -> Result<ExitCode, Failure> {
    cx.client.send(request.with_effect())?;
    let name = escape_control(cx.line.arg(0));
    cx.report(&format!("{name} {done}"), &format!("{planned} {name}"))?;
    Ok(ExitCode::SUCCESS)
}
