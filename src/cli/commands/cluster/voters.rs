//! `bellwether voters`: which servers elect the leader.

use std::process::ExitCode;
use std::time::Duration;

use serde_json::{Value, json};

use bellwether_api::Quorum;
use bellwether_api_types::types::{
    JsonStr, Member, MemberRole, MemberStatus, NodeCondition, VoterList,
};
use bellwether_base::sort::StableSort;
use bellwether_consensus::cluster::VOTERS_MAX;
use bellwether_scheduler::store::Impairment;
use bellwether_sys::clock;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, read_json};
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy};
use crate::poll::pause;

/// How long a command waits until its change of the voters is complete.
const CHANGE_WAIT: Duration = Duration::from_mins(1);
/// After this time, it says what it waits for.
const PROGRESS_AFTER: Duration = Duration::from_secs(3);

pub(crate) fn add(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    change(cx, ApiRequest::post("/v1/voters"), &json!({ "add": cx.line.args }))
}

pub(crate) fn remove(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    change(cx, ApiRequest::post("/v1/voters"), &json!({ "remove": cx.line.args }))
}

pub(crate) fn replace(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let request = ApiRequest::post("/v1/voters/replace");
    change(cx, request, &json!({ "old": cx.line.arg(0), "new": cx.line.arg(1) }))
}

pub(crate) fn transfer(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let to = cx.line.args.first();
    let body = to.map_or(json!({}), |to| json!({ "to": to }));
    let leader: Member<'_> =
        cx.client.fetch(ApiRequest::post("/v1/voters/transfer").json(&body))?;
    let name = leader.name.to_string();
    let planned = match to {
        None => "let another voter lead".to_owned(),
        Some(_) if leader.status.is(MemberStatus::Alive) => format!("let {name} lead"),
        Some(_) => format!("let {name} lead only if it responds again in time"),
    };
    cx.report(&format!("{name} leads now"), &planned)?;
    Ok(ExitCode::SUCCESS)
}

/// Requests a change of the voters, and waits until it is complete.
fn change(cx: &CliContext<'_>, request: ApiRequest, body: &Value) -> Result<ExitCode, Failure> {
    let mut list: VoterList<'_> = cx.client.fetch(request.json(body))?;
    warn(&list.warnings);
    let wanted = sorted(&list.wanted).join(", ");
    if !list.under_way {
        cx.report(&format!("The voters are already {wanted}"), &format!("let {wanted} vote"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let start = clock::now().mono;
    let mut is_logged = false;
    while list.under_way && !cx.line.is_dry_run() {
        let waited = clock::now().mono.since(start);
        if waited >= CHANGE_WAIT {
            return Err(Failure::refused(format!(
                "the change is recorded but not complete: {}\nthe leader continues it; see: \
                 bellwether voters",
                unfinished(&list)
            )));
        }
        if waited >= PROGRESS_AFTER && !std::mem::replace(&mut is_logged, true) {
            log::info!("waiting: {}", unfinished(&list));
        }
        pause();
        list = cx.client.get("/v1/voters")?;
    }
    let found = sorted(&list.wanted).join(", ");
    if found != wanted {
        return Err(Failure::refused(format!("another request has changed the voters to {found}")));
    }
    cx.report(&format!("The voters are {wanted}"), &format!("let {wanted} vote"))?;
    Ok(ExitCode::SUCCESS)
}

/// What a change of the voters waits for.
fn unfinished(list: &VoterList<'_>) -> String {
    let voters: Vec<Member<'_>> = list.voters.iter().cloned().map(Member::from).collect();
    let mut missing = Vec::new();
    for (name, id) in list.wanted.iter().zip(&list.wanted_ids) {
        if voters.iter().all(|voter| voter.id != *id) {
            missing.push(name.to_string());
        }
    }
    if missing.is_empty() {
        return "a majority of the remaining voters must respond".to_owned();
    }
    format!("{} must respond and receive the journal", missing.join(", "))
}

/// The name of `node`, with its id if one of `all` has the same name.
fn label(node: &Member<'_>, all: &[(Member<'_>, bool)]) -> String {
    let is_shared = all.iter().any(|(other, _)| other.name == node.name && other.id != node.id);
    match (node.name.is_empty(), is_shared) {
        (true, _) => node.id.to_string(),
        (false, true) => format!("{} ({})", node.name, node.id),
        (false, false) => node.name.to_string(),
    }
}

/// Lists the voters, and the servers that will vote.
pub(crate) fn list(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/voters")?;
    let format = Format::of(cx);
    if format == Format::Json {
        copy(cx, response)?;
        return Ok(ExitCode::SUCCESS);
    }
    let list: VoterList<'_> = read_json(response)?;
    let mut rows = TableRows::new(cx, &["NAME", "VOTES", "ROLE", "STATUS"], "no voters");
    let voters = list.voters.iter().map(|node| (Member::from(node.clone()), true));
    let learners = list.learners.iter().map(|node| (Member::from(node.clone()), false));
    let mut nodes: Vec<_> = voters.chain(learners).collect();
    nodes.stable_sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    for (node, votes) in &nodes {
        let name = label(node, &nodes);
        if format == Format::Name {
            let unique = if node.name == name.as_str() { &node.name } else { &node.id };
            cx.print(format!("{unique}\n").as_bytes())?;
            continue;
        }
        let votes = match (votes, list.wanted_ids.contains(&node.id)) {
            (true, true) => "yes",
            (true, false) => "until it is removed",
            (false, true) => "when it has the journal",
            (false, false) => "no",
        };
        rows.push([name, votes.into(), node.role.to_string(), status_of(cx, node)])?;
    }
    if format != Format::Name {
        rows.finish()?;
        warn(&list.warnings);
        let members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
        log::info!("{}", quorum(&list, &members).describe());
        if let Some(command) = command_to_add(&list, &members) {
            log::info!("to let more servers vote: {command}");
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The status of a node, with what is wrong with it if it responds.
pub(crate) fn status_of(cx: &CliContext<'_>, node: &Member<'_>) -> String {
    match &node.condition {
        _ if cx.is_terminal && node.status.is(MemberStatus::Failed) => "no response".into(),
        Some(NodeCondition { cause, .. }) if !cause.is(Impairment::NoResponse) => {
            format!("{}, {}", node.status, cause.to_string().replace('_', " "))
        }
        Some(_) | None => node.status.to_string(),
    }
}

/// How many of the voters respond.
pub(crate) fn quorum(list: &VoterList<'_>, members: &[Member<'_>]) -> Quorum {
    let voters = list.voters.iter().cloned().map(Member::from);
    let alive: Vec<_> = voters.filter(|voter| voter.status.is(MemberStatus::Alive)).collect();
    let is_full = |voter: &&Member<'_>| voter.impairment() == Some(Impairment::DiskFull);
    Quorum {
        voters: list.voters.len(),
        responding: alive.len(),
        full: alive.iter().filter(is_full).count(),
        has_leader: members.iter().any(|node| node.role.is(MemberRole::Leader)),
    }
}

/// The command that adds servers to the voters; `None` if that would tolerate no more failures.
pub(crate) fn command_to_add(list: &VoterList<'_>, members: &[Member<'_>]) -> Option<String> {
    let is_spare = |node: &&Member<'_>| {
        node.role.is(MemberRole::Server)
            && node.status.is(MemberStatus::Alive)
            && !list.wanted.contains(&node.name)
    };
    let spare: Vec<JsonStr<'_>> =
        members.iter().filter(is_spare).map(|node| node.name.clone()).collect();
    let most = (list.wanted.len() + spare.len()).min(VOTERS_MAX);
    let odd = most.saturating_sub(1) / 2 * 2 + 1;
    let count = odd.checked_sub(list.wanted.len()).filter(|count| *count > 0)?;
    Some(format!("bellwether voters add {}", sorted(&spare).get(..count)?.join(" ")))
}

fn sorted(strings: &[JsonStr<'_>]) -> Vec<String> {
    let mut all: Vec<String> = strings.iter().map(ToString::to_string).collect();
    all.sort_unstable();
    all
}

fn warn(warnings: &[JsonStr<'_>]) {
    for warning in sorted(warnings) {
        log::warn!("{warning}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes from words such as `n2:b`, the name and the id.
    fn nodes(words: &str) -> Vec<Value> {
        let pairs = words.split(' ').filter_map(|word| word.split_once(':'));
        pairs.map(|(name, id)| json!({"Name": name, "id": id})).collect()
    }

    #[test]
    fn an_unfinished_change_names_the_servers_that_do_not_vote_yet() {
        for (voters, wanted, text) in [
            ("n1:a n2:b", "n1:a n2:c", "n2 must respond and receive the journal"),
            ("n1:a", "n1:a n2:b n3:c", "n2, n3 must respond and receive the journal"),
            ("n1:a n2:b", "n1:a", "a majority of the remaining voters must respond"),
        ] {
            let of = |key| nodes(wanted).iter().map(|node| node[key].clone()).collect::<Value>();
            let list =
                json!({"voters": nodes(voters), "wanted": of("Name"), "wanted_ids": of("id")});
            assert_eq!(unfinished(&serde_json::from_str(&list.to_string()).unwrap()), text);
        }
    }

    #[test]
    fn a_name_that_is_missing_or_ambiguous_is_shown_with_the_id() {
        let member = |node: Value| (serde_json::from_str(&node.to_string()).unwrap(), true);
        let all: Vec<_> = nodes("n1:a n2:b n2:c :d").into_iter().map(member).collect();
        let labels: Vec<String> = all.iter().map(|(node, _)| label(node, &all)).collect();
        assert_eq!(labels, ["n1", "n2 (b)", "n2 (c)", "d"]);
    }

    #[test]
    fn servers_are_proposed_as_voters_only_if_more_may_fail_then() {
        for (voters, servers, failed, added) in [
            (1, 1, 0, ""),
            (1, 2, 0, ""),
            (1, 3, 0, "n2 n3"),
            (1, 3, 3, ""),
            (1, 4, 2, "n3 n4"),
            (2, 3, 0, "n3"),
            (3, 4, 0, ""),
            (4, 4, 0, ""),
            (5, 9, 0, "n6 n7"),
            (7, 9, 0, ""),
        ] {
            let name = |number: usize| JsonStr::from(format!("n{number}"));
            let server = |number| {
                let status =
                    if number == failed { MemberStatus::Failed } else { MemberStatus::Alive };
                let role = MemberRole::Server.into();
                let status = status.into();
                Member { name: name(number), role, status, ..Member::default() }
            };
            let list = VoterList { wanted: (1..=voters).map(name).collect(), ..Default::default() };
            let members: Vec<_> = (1..=servers).map(server).collect();
            let wanted = (!added.is_empty()).then(|| format!("bellwether voters add {added}"));
            assert_eq!(command_to_add(&list, &members), wanted, "{voters} of {servers}");
        }
    }
}
