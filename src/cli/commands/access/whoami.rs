//! `bellwether whoami`: as whom the agent knows the caller, and what the caller may do.

use std::process::ExitCode;

use bellwether_api_types::types::{CallerRole, Identity};
use bellwether_cron::civil::format_in;

use crate::client::failure::Failure;
use crate::client::read_json;
use crate::context::CliContext;
use crate::format::table::{Format, copy};

pub(crate) fn whoami(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/whoami")?;
    if Format::of(cx) == Format::Json {
        return copy(cx, response).map(|()| ExitCode::SUCCESS);
    }
    let identity: Identity<'_> = read_json(response)?;
    let mut lines = vec![format!("name     {}\n", identity.name)];
    lines.extend(identity.login.iter().map(|login| format!("login    {login}\n")));
    lines.extend(identity.via.iter().map(|via| format!("via      {via}\n")));
    lines.extend(identity.roles.iter().map(|role| format!("role     {}\n", in_words(role))));
    let expires = identity.expires_at.map(|at| format_in(at.second(), cx.zone()));
    lines.extend(expires.map(|at| format!("expires  {at}\n")));
    cx.print(lines.concat().as_bytes()).map(|()| ExitCode::SUCCESS)
}

fn in_words(CallerRole { role, jobs, user, node, urls }: &CallerRole<'_>) -> String {
    let names = Vec::from_iter(jobs.iter().map(ToString::to_string)).join(" or ");
    let prefixes = Vec::from_iter(urls.iter().map(ToString::to_string)).join(" or ");
    let limits = [
        if jobs.is_empty() { None } else { Some(format!(" named {names}")) },
        if urls.is_empty() { None } else { Some(format!(" calling {prefixes}")) },
        user.as_ref().map(|user| format!(" that run as {user}")),
        node.as_ref().map(|node| format!(" on {node}")),
    ];
    match String::from_iter(limits.into_iter().flatten()) {
        limits if limits.is_empty() => role.to_string(),
        limits => format!("{role}, for jobs{limits}"),
    }
}
