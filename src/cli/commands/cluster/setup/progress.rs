//! Waits for the agent on this host to join and to vote, and says what it is waiting for.

use std::process::ExitCode;
use std::time::Duration;

use serde_json::json;

use bellwether_api::host::ProblemKind;
use bellwether_api_types::types::{Member, Readiness, VoterList};
use bellwether_base::english::counted;
use bellwether_consensus::cluster::VOTERS_MAX;
use bellwether_sys::clock;

use super::LocalAgent;
use crate::client::failure::Failure;
use crate::client::{ApiRequest, read_json};
use crate::context::CliContext;
use crate::poll::pause;

/// How long one state may last. The name of a lost node is free after 60 seconds.
const STATE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a node may find no leader. It then probably has the wrong key.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// A state is shown when it has lasted this long.
const SHOW_AFTER: Duration = Duration::from_secs(1);
const NO_CLUSTER: &str = "the cluster to accept this node";

/// The result of one look at the agent.
enum Step<T> {
    Done(T),
    /// What is waited for, as a noun.
    Waits(String),
}

/// Whether the agent says that it is ready.
pub(super) fn is_ready(cx: &CliContext<'_>) -> bool {
    readiness(cx).is_ok_and(|readiness| readiness.ready)
}

/// Whether the agent is a server without data, which looks for its cluster.
pub(super) fn awaits_cluster(cx: &CliContext<'_>) -> Result<bool, Failure> {
    let problems = readiness(cx)?.problems;
    Ok(problems.iter().any(|problem| problem.code == ProblemKind::NoCluster.code()))
}

/// Waits until the agent is ready and `is_wanted`.
pub(super) fn wait_until_ready(
    cx: &CliContext<'_>,
    is_wanted: &dyn Fn(&LocalAgent) -> bool,
) -> Result<LocalAgent, Failure> {
    wait(&mut || {
        let Ok(Readiness { ready, reasons, problems, .. }) = readiness(cx) else {
            return Ok(Step::Waits("the agent to respond".into()));
        };
        if let Some(problem) =
            problems.iter().find(|it| it.code.raw() == ProblemKind::NotJoined.code())
            && !LocalAgent::fetch(cx).is_ok_and(|node| is_wanted(&node))
        {
            return Err(Failure::refused(problem.message.to_string()));
        }
        if ready
            && let Ok(node) = LocalAgent::fetch(cx)
            && is_wanted(&node)
        {
            return Ok(Step::Done(node));
        }
        let explained = problems.iter().find(|problem| reasons.contains(&problem.code));
        let codes: Vec<String> = reasons.iter().map(ToString::to_string).collect();
        Ok(Step::Waits(match explained {
            _ if codes.iter().any(|code| code == "no_leader") => NO_CLUSTER.into(),
            Some(problem) => format!("the agent: {}", problem.message),
            None if ready => "the agent to use the new settings".into(),
            None => format!("the agent: {}", codes.join(", ")),
        }))
    })
}

/// Whether `node` is a voter.
pub(super) fn votes(cx: &CliContext<'_>, node: &LocalAgent) -> Result<bool, Failure> {
    Ok(is_among(node, &voters(cx)?.0))
}

fn is_among(node: &LocalAgent, voters: &[Member<'_>]) -> bool {
    node.member().is_some_and(|own| voters.iter().any(|voter| voter.id == own.id))
}

/// Makes `node` a voter, in place of a lost one of the same name if there is one.
pub(super) fn become_voter(cx: &CliContext<'_>, node: &LocalAgent) -> Result<(), Failure> {
    let Some(own) = node.member() else {
        return Err(Failure::refused("this node is not registered"));
    };
    let (voters, _) = voters(cx)?;
    let request = match voters.iter().find(|voter| voter.name == own.name) {
        Some(old) => {
            ApiRequest::post("/v1/voters/replace").json(&json!({"old": old.id, "new": own.id}))
        }
        None if voters.len() >= VOTERS_MAX => {
            let done = format!(
                "{} is a server without a vote: the cluster has {VOTERS_MAX} voters.",
                node.name
            );
            return cx.report(&done, "");
        }
        None => ApiRequest::post("/v1/voters").json(&json!({ "add": [own.id] })),
    };
    cx.client.send(request)?;
    wait(&mut || {
        if self::voters(cx).is_ok_and(|(voters, list)| !list.under_way && is_among(node, &voters)) {
            return Ok(Step::Done(()));
        }
        let status: Result<bellwether_api_types::types::NodeStatus<'_>, _> = cx.client.get("/v1/");
        let index = status.map(|status| status.agent.journal_index.to_string()).unwrap_or_default();
        Ok(Step::Waits(format!(
            "this node to get its vote; it has the journal up to record {index}"
        )))
    })
}

/// Prints who votes, and the loss of how many servers the cluster survives.
pub(super) fn report_voters(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let (voters, list) = voters(cx)?;
    let mut names: Vec<String> = voters.iter().map(|voter| voter.name.to_string()).collect();
    names.sort_unstable();
    let margin = match list.tolerates {
        0 if names.len() < 3 => "The cluster needs each of them, until three vote.".into(),
        0 => "The cluster survives no further loss; see: bellwether voters".into(),
        count => format!("The cluster survives the loss of {}.", counted(count, "server")),
    };
    cx.report(&format!("Voters: {}. {margin}", names.join(", ")), "")?;
    Ok(ExitCode::SUCCESS)
}

fn voters(cx: &CliContext<'_>) -> Result<(Vec<Member<'static>>, VoterList<'static>), Failure> {
    let mut list: VoterList<'static> = cx.client.get("/v1/voters")?;
    Ok((list.voters.drain(..).map(Member::from).collect(), list))
}

fn readiness(cx: &CliContext<'_>) -> Result<Readiness<'static>, Failure> {
    cx.client.exchange(ApiRequest::get("/ready")).and_then(read_json)
}

/// Repeats `step` until it is done, or has waited for one thing for too long. The whole wait is
/// limited, too, because two states may alternate.
fn wait<T>(step: &mut dyn FnMut() -> Result<Step<T>, Failure>) -> Result<T, Failure> {
    let began = clock::mono();
    let mut state = String::new();
    let mut since = began;
    let mut is_shown = false;
    loop {
        let (what, now) = match step()? {
            Step::Done(value) => return Ok(value),
            Step::Waits(what) => (what, clock::mono()),
        };
        // A countdown or an index is no new state.
        let words = what.replace(|c: char| c.is_ascii_digit(), "");
        if words != state {
            state = words;
            since = now;
            is_shown = false;
        }
        if now.since(since) >= SHOW_AFTER && !std::mem::replace(&mut is_shown, true) {
            log::info!("waiting for {what}");
        }
        if what == NO_CLUSTER && now.since(since) > LEADER_TIMEOUT {
            return Err(Failure::refused(
                "no leader has accepted this node; the agent keeps trying\ncheck that the key is \
                 that of the cluster, that the port is open for UDP and TCP in both directions, \
                 and that the cluster has a leader\nif this node was in another cluster, add \
                 --reset\nsee: journalctl -u bellwether -n 20",
            ));
        }
        if now.since(since) > STATE_TIMEOUT || now.since(began) > 3 * STATE_TIMEOUT {
            return Err(Failure::refused(format!(
                "still waiting for {what}\nrepeat this command to continue; see: journalctl -u \
                 bellwether -n 20"
            )));
        }
        pause();
    }
}
