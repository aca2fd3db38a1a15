//! `bellwether voters`: which servers elect the leader.

use std::process::ExitCode;

use serde_json::{Value, json};

use crate::cli::client::failure::Failure;
use crate::cli::client::{Request, strings, text, value_of};
use crate::cli::context::Context;
use crate::cli::format::table::{Format, Rows, copy};

pub(in crate::cli) fn add(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    change(cx, "/v1/voters", &json!({ "add": cx.line.args }))
}

pub(in crate::cli) fn remove(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    change(cx, "/v1/voters", &json!({ "remove": cx.line.args }))
}

pub(in crate::cli) fn replace(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    change(cx, "/v1/voters/replace", &json!({ "old": cx.line.arg(0), "new": cx.line.arg(1) }))
}

pub(in crate::cli) fn transfer(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let to = cx.line.args.first();
    let body = to.map_or(json!({}), |to| json!({ "to": to }));
    let leader = text(&cx.client.value(Request::post("/v1/voters/transfer").json(&body))?, "Name");
    let planned = if to.is_some() { &leader } else { "another voter" };
    cx.report(&format!("{leader} leads now"), &format!("let {planned} lead"))?;
    Ok(ExitCode::SUCCESS)
}

fn change(cx: &Context<'_>, path: &str, body: &Value) -> Result<ExitCode, Failure> {
    let voters = cx.client.value(Request::post(path).json(body))?;
    warn(&voters);
    let wanted = words(&voters, "wanted").join(", ");
    let is_done = voters["under_way"] != true;
    let end = if is_done { "" } else { "; this takes a moment, see: bellwether voters" };
    cx.report(&format!("The voters are {wanted}{end}"), &format!("let {wanted} vote"))?;
    Ok(ExitCode::SUCCESS)
}

/// Lists the voters, and the servers that will vote.
pub(in crate::cli) fn list(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let answer = cx.client.open("/v1/voters")?;
    let format = Format::of(cx);
    if format == Format::Json {
        copy(cx, answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    let reply = value_of(answer)?;
    let wanted = words(&reply, "wanted");
    let of = |key: &str| reply[key].as_array().into_iter().flatten();
    let mut rows = Rows::new(cx, &["NAME", "VOTES", "ROLE", "STATUS"], "no voters");
    let mut nodes: Vec<(&Value, bool)> = of("voters").map(|node| (node, true)).collect();
    nodes.extend(of("learners").map(|node| (node, false)));
    nodes.sort_by_key(|(node, _)| node["Name"].as_str());
    for (node, votes) in nodes {
        let name = match text(node, "Name") {
            name if name.is_empty() => text(node, "id"),
            name => name,
        };
        if format == Format::Name {
            cx.print(format!("{name}\n").as_bytes())?;
            continue;
        }
        let votes = match (votes, wanted.contains(&name)) {
            (true, true) => "yes",
            (true, false) => "until it is removed",
            (false, _) => "when it has the journal",
        };
        rows.push([name, votes.into(), text(node, "role"), text(node, "statusText")])?;
    }
    if format != Format::Name {
        rows.finish()?;
        warn(&reply);
        match reply["tolerates"].as_u64() {
            Some(0) | None => log::info!("if one of them fails, nothing is started"),
            Some(1) => log::info!("one of them may fail"),
            Some(count) => log::info!("{count} of them may fail at the same time"),
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn words(reply: &Value, key: &str) -> Vec<String> {
    let mut all: Vec<String> = strings(&reply[key]).collect();
    all.sort_unstable();
    all
}

fn warn(reply: &Value) {
    words(reply, "warnings").iter().for_each(|warning| log::warn!("{warning}"));
}
