//! `bellwether voters`: which servers elect the leader.

use std::process::ExitCode;

use serde_json::{Value, json};

use crate::api::types::{JsonStr, Member, VoterList};
use crate::cli::client::failure::Failure;
use crate::cli::client::{Request, read_json};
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
    let leader: Member<'_> = cx.client.fetch(Request::post("/v1/voters/transfer").json(&body))?;
    let leader = leader.name.to_string();
    let planned = if to.is_some() { &leader } else { "another voter" };
    cx.report(&format!("{leader} leads now"), &format!("let {planned} lead"))?;
    Ok(ExitCode::SUCCESS)
}

fn change(cx: &Context<'_>, path: &str, body: &Value) -> Result<ExitCode, Failure> {
    let voters: VoterList<'_> = cx.client.fetch(Request::post(path).json(body))?;
    warn(&voters.warnings);
    let wanted = sorted(&voters.wanted).join(", ");
    let is_done = !voters.under_way;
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
    let list: VoterList<'_> = read_json(answer)?;
    let wanted = sorted(&list.wanted);
    let mut rows = Rows::new(cx, &["NAME", "VOTES", "ROLE", "STATUS"], "no voters");
    let voters = list.voters.into_iter().map(|node| (Member::from(node), true));
    let learners = list.learners.into_iter().map(|node| (Member::from(node), false));
    let mut nodes: Vec<_> = voters.chain(learners).collect();
    nodes.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    for (node, votes) in nodes {
        let name = if node.name.is_empty() { node.id } else { node.name }.to_string();
        if format == Format::Name {
            cx.print(format!("{name}\n").as_bytes())?;
            continue;
        }
        let votes = match (votes, wanted.contains(&name)) {
            (true, true) => "yes",
            (true, false) => "until it is removed",
            (false, _) => "when it has the journal",
        };
        rows.push([name, votes.into(), node.role.to_string(), node.status.to_string()])?;
    }
    if format != Format::Name {
        rows.finish()?;
        warn(&list.warnings);
        match list.tolerates {
            0 => log::info!("if one of them fails, nothing is started"),
            1 => log::info!("one of them may fail"),
            count => log::info!("{count} of them may fail at the same time"),
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn sorted(strings: &[JsonStr<'_>]) -> Vec<String> {
    let mut all: Vec<String> = strings.iter().map(ToString::to_string).collect();
    all.sort_unstable();
    all
}

fn warn(warnings: &[JsonStr<'_>]) {
    sorted(warnings).iter().for_each(|warning| log::warn!("{warning}"));
}
