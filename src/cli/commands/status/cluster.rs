//! The part of `status` about the nodes.

use bellwether_api::host::ProblemKind;
use bellwether_api::listed;
use bellwether_api_types::types::{
    AgentStatus, Member, MemberRole, MemberStatus, NodeStatus, Readiness, VoterList,
};
use bellwether_base::english::plural;
use bellwether_base::text::escape_control;

use crate::client::failure::Failure;
use crate::commands::cluster::voters;
use crate::context::CliContext;

/// The servers and workers, which of them are out of service, and what loss the voters survive.
pub(super) fn cluster(cx: &CliContext<'_>) -> Result<String, Failure> {
    let members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
    let voters: VoterList<'_> = cx.client.get("/v1/voters")?;
    let quorum = voters::quorum(&voters, &members);
    let leader = match members.iter().find(|node| node.role.is(MemberRole::Leader)) {
        Some(node) => format!("{} leads", node.name),
        None => "no leader".into(),
    };
    let present = || members.iter().filter(|node| !node.status.is(MemberStatus::Left));
    let count = |is_worker: bool| {
        let found = present().filter(|node| node.role.is(MemberRole::Worker) == is_worker);
        let mut all = 0;
        let mut alive = 0;
        for node in found {
            all += 1;
            if node.status.is(MemberStatus::Alive) {
                alive += 1;
            }
        }
        let kind = if is_worker { "worker" } else { "server" };
        let kind = plural(all, kind);
        if all == alive {
            (all, format!("{all} {kind}"))
        } else {
            (all, format!("{alive} of {all} {kind}"))
        }
    };
    let (servers, server_text) = count(false);
    let (workers, worker_text) = count(true);
    let workers = if workers == 0 { String::new() } else { format!(", {worker_text}") };
    let mut notes = out_of_service(cx, &members);
    if quorum.working() < quorum.voters && quorum.is_worth_naming() {
        notes.push(quorum.describe());
        notes.extend(voters.warnings.iter().map(ToString::to_string));
    }
    if quorum.voters < servers {
        let verb = if quorum.voters == 1 { "votes" } else { "vote" };
        let command = voters::command_to_add(&voters, &members);
        let command = command.map_or(String::new(), |command| format!("; to add more: {command}"));
        notes.push(format!("{} of {servers} servers {verb}{command}", quorum.voters));
    }
    let mut notes: String = notes.iter().map(|note| cx.wrap(format!("  {note}"))).collect();
    if members.iter().any(|node| node.drained) {
        let own = cx.client.get::<NodeStatus<'_>>("/v1")?.agent;
        if own.drained == "true" {
            notes += &drain_line(&own.name.to_string(), own.remaining_runs.raw().parse().ok());
        }
    }
    Ok(cx.cut(format!("Cluster: {server_text}, {leader}{workers}")) + "\n" + &notes)
}

/// The nodes that get no runs because somebody wants that.
fn out_of_service(cx: &CliContext<'_>, members: &[Member<'_>]) -> Vec<String> {
    let has_left = |node: &Member<'_>| node.status.is(MemberStatus::Left);
    let mut away = Vec::new();
    let mut drained = Vec::new();
    let mut left = Vec::new();
    for node in members {
        if node.expected_absence {
            away.push(node.name.raw());
        }
        let is_successor = |other: &Member<'_>| other.name == node.name && !has_left(other);
        if has_left(node) && !members.iter().any(is_successor) {
            left.push(node.name.raw());
        } else if !has_left(node) && node.drained {
            drained.push(node.name.raw());
        }
    }
    let mut notes = Vec::new();
    if let [name] = drained[..]
        && let Some(end) = members.iter().find_map(|node| node.drained_until)
    {
        notes.push(format!("{} is drained until {}", escape_control(name), cx.time(end)));
        drained.clear();
    }
    for (mut names, one, several) in [
        (away, "is away, as expected", "are away, as expected"),
        (drained, "is drained", "are drained"),
        (left, "has left", "have left"),
    ] {
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            let what = if names.len() == 1 { one } else { several };
            notes.push(format!("{} {what}", escape_control(&listed(&names))));
        }
    }
    notes
}

/// Whether the drained node `who` can be stopped.
fn drain_line(who: &str, remaining_runs: Option<u32>) -> String {
    match remaining_runs {
        None => format!("Drained: {who} gets no new runs\n"),
        Some(0) => format!("Drained: {who} gets no new runs, and has none left\n"),
        Some(count) => format!("Drained: {who} gets no new runs, but has {count} left to finish\n"),
    }
}

/// The state of a worker, which knows neither the jobs nor the other workers.
pub(super) fn worker(cx: &CliContext<'_>, ready: &Readiness<'_>) -> Result<String, Failure> {
    let AgentStatus { name, drained, leader, processes, remaining_runs, servers, .. } =
        cx.client.get::<NodeStatus<'_>>("/v1")?.agent;
    let mut text =
        format!("{name} is a worker. For the jobs, run bellwether status on a server.\n");
    text += &match processes.raw() {
        "0" => "Running: nothing on this node\n".to_owned(),
        "1" => "Running: 1 run on this node\n".to_owned(),
        _ => format!("Running: {processes} runs on this node\n"),
    };
    if drained == "true" {
        text += &drain_line("it", remaining_runs.raw().parse().ok());
    }
    let servers = if servers.is_empty() {
        "none responds".into()
    } else {
        servers.to_string().replace(',', ", ")
    };
    let leader = if !leader.is_empty() {
        format!("; {leader} {}", if ready.ready { "leads" } else { "was last known to lead" })
    } else if ready.reasons.iter().any(|code| *code == ProblemKind::NoMajority.code()) {
        "; no leader".into()
    } else {
        String::new()
    };
    Ok(text + &cx.wrap(format!("Servers: {servers}{leader}")))
}
