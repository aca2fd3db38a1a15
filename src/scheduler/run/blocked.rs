//! Finds out whether a job cannot run because a node does not respond, or is unable to work.
//!
//! A run stays open while its node is away, because its process may be alive. The API and the
//! notifications use this module to name the node, and what an operator can do.

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::ParentOn;

use super::launch::execution_id;
use crate::store::{Execution, Impairment, Job, MemberState, Overlap, State};

/// A function that returns whether a node is registered and does not respond.
pub type HasFailed<'a> = &'a dyn Fn(NodeId) -> bool;

/// What keeps a job from running.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Blockage {
    /// The name of the node.
    pub node: String,
    /// The job of the run on that node.
    pub holder: JobId,
    /// That run.
    pub run: RunId,
    /// When it was claimed.
    pub since: Wall,
    /// The cause, as a clause.
    pub reason: String,
    /// What an operator can do, as a sentence.
    pub advice: String,
}

impl Blockage {
    /// What blocks `job`: one of its own runs, the holder of its lock, or a run of a job above it.
    /// `None` if nothing does.
    pub fn of(state: &State, job: &Job, has_failed: HasFailed<'_>) -> Option<Self> {
        if job.facts.disabled {
            return None;
        }
        let has_failed = &|node| blocks_runs(state, node, has_failed);
        let own = exclusive_run(job, has_failed).map(|run| Self::by_run(state, job, job, run));
        own.or_else(|| Self::by_lock(state, job, has_failed))
            .or_else(|| Self::by_ancestor(state, job, has_failed))
    }

    /// A child that follows each node goes on without the failed one, and a job for failures has no
    /// work that could be blocked.
    fn by_ancestor(state: &State, job: &Job, has_failed: HasFailed<'_>) -> Option<Self> {
        let mut child = job;
        let mut needs_all_nodes = false;
        for parent in state.ancestors(job) {
            if child.parent_on() == ParentOn::Failure {
                return None;
            }
            needs_all_nodes |= child.needs_all_nodes();
            let run = exclusive_run(parent, has_failed)
                .or_else(|| awaited_run(state, parent, needs_all_nodes, has_failed));
            if let Some(run) = run {
                return Some(Self::by_run(state, job, parent, run));
            }
            child = parent;
        }
        None
    }

    /// `job` waits for this run of `holder`, which is the job itself or one of its ancestors.
    fn by_run(state: &State, job: &Job, holder: &Job, execution: Execution) -> Self {
        let run = execution.id();
        let node = name(state, execution.run.node);
        let reason = if holder.id == job.id {
            format!("run {} is open on {node}", execution_id(state, run))
        } else {
            format!("the parent job {} waits for {node}", holder.name)
        };
        // The next fire of a job that runs on each node would wait for this node again.
        let to_forget = if holder.facts.per_node { None } else { Some(run) };
        let advice = advice(state, run.node, to_forget);
        let reason = format!("{reason}, which {}", state.impairment_of_stuck(run.node).predicate());
        Self { node, holder: holder.id, run, since: execution.claimed, reason, advice }
    }

    /// The first waiting run of `job` is blocked if all holders of its lock are on failed nodes.
    fn by_lock(state: &State, job: &Job, has_failed: HasFailed<'_>) -> Option<Self> {
        let (lock, mut holders) = state.awaited_lock(job.lock_waiter()?)?;
        let run = holders.next().filter(|first| has_failed(first.node))?;
        let holder = state.open_run(run)?;
        if !holders.all(|run| has_failed(run.node)) {
            return None;
        }
        let node = name(state, run.node);
        let since = state.fire(holder, run.group)?.claimed;
        let what = state.impairment_of_stuck(run.node).predicate();
        let reason = format!("its lock {lock} is held on {node}, which {what}");
        Some(Self { node, holder, run, since, reason, advice: advice(state, run.node, Some(run)) })
    }
}

/// Whether `node` has failed or is unable. A node that was replaced is neither, because its host
/// works under a new ID. Unlike [`State::is_stuck`], this asks the gossip, so `apply` can't use it.
pub fn blocks_runs(state: &State, node: NodeId, has_failed: HasFailed<'_>) -> bool {
    (has_failed(node) || state.is_unable(node)) && !state.is_replaced(node)
}

/// What an operator can do about `node`, which has failed or is unable, and about its open `run`.
pub fn advice(state: &State, node: NodeId, run: Option<RunId>) -> String {
    let remedy = state.impairment_of_stuck(node).remedy(&name(state, node));
    remedy.unwrap_or_else(|| advice_if_lost(state, node, run))
}

/// The same if the node does not respond. A repair comes before a removal.
pub fn advice_if_lost(state: &State, node: NodeId, run: Option<RunId>) -> String {
    if let Some(command) = replace_command(state, node) {
        return format!("A new server has its name; to give that its vote: {command}");
    }
    let name = name(state, node);
    if state.member(node).is_some_and(|member| member.refused > Some(member.boot)) {
        return format!(
            "A start of {name} from an older copy of its data was rejected; if that is its only \
             copy, run there: bellwether cluster join ADDRESS --reset"
        );
    }
    if let Some(advice) = advice_if_cut_off(state, node) {
        return advice;
    }
    let forget =
        run.map(|run| format!("bellwether kill {} --forget, or ", execution_id(state, run)));
    let mut remove = format!("bellwether node remove {name}");
    if state.servers().wanted.contains(&node) {
        remove = match spare_server(state) {
            Some(spare) => format!("bellwether voters replace {name} {spare}, then {remove}"),
            None => format!("bellwether voters remove {name}, then {remove}"),
        };
    }
    format!(
        "Run bellwether status on {name}. If it will neither return nor be rebuilt: {}{remove}",
        forget.unwrap_or_default()
    )
}

/// The advice if `node` is a worker, and no worker responds. The fault is then probably on the side
/// of the leader.
pub fn advice_if_cut_off(state: &State, node: NodeId) -> Option<String> {
    if state.member(node)?.server {
        return None;
    }
    let mut unexpected = 0;
    for worker in state.members().filter(|it| !it.server && it.state == MemberState::Registered) {
        let silence = state.condition(worker.id).filter(|it| it.cause == Impairment::NoResponse)?;
        if !state.is_absence_expected(worker.id, silence, state.newest_wall()) {
            unexpected += 1;
        }
    }
    // The leader is one of them.
    let working = state.servers().voters.iter().filter(|id| state.condition(**id).is_none());
    let transfer = if working.count() >= 2 { ", or try: bellwether voters transfer" } else { "" };
    let advice = format!("No worker responds; check their connection to the leader{transfer}");
    if unexpected >= 2 { Some(advice) } else { None }
}

/// The name of a server that works, and does not vote.
fn spare_server(state: &State) -> Option<&str> {
    let mut servers = state.members().filter(|it| it.server && it.state == MemberState::Registered);
    let wanted = &state.servers().wanted;
    let spare = servers.find(|it| !wanted.contains(&it.id) && state.condition(it.id).is_none())?;
    Some(&spare.name)
}

/// The command that gives the vote of `node` to the server that has taken its name, if one has.
pub fn replace_command(state: &State, node: NodeId) -> Option<String> {
    let new = state.member(state.successor(node))?;
    let name = &new.name;
    let is_replaced = new.id != node && new.server && state.servers().wanted.contains(&node);
    is_replaced.then(|| format!("bellwether voters replace {name} {name}"))
}

/// A run on a failed node beside which `job` can start no other.
fn exclusive_run(job: &Job, has_failed: HasFailed<'_>) -> Option<Execution> {
    if job.facts.overlap == Overlap::Allow {
        return None;
    }
    // A job that runs on each of several nodes continues on the others.
    let fires = job.open_fires().filter(|fire| !job.facts.per_node || fire.targets() == 1);
    let mut runs = fires.flat_map(|fire| fire.admitted_runs());
    job.execution(runs.find(|run| has_failed(run.node))?)
}

/// A run on a failed node without which the newest fire of `job` does not succeed. If that run has
/// ended, it counts only if the next fire needs the node, too. Without `needs_all_nodes`, all nodes
/// of the fire must have failed.
fn awaited_run(
    state: &State,
    job: &Job,
    needs_all_nodes: bool,
    has_failed: HasFailed<'_>,
) -> Option<Execution> {
    let newest = job.newest_executions().next()?.group;
    let runs = || job.newest_executions().take_while(|execution| execution.group == newest);
    if !needs_all_nodes && job.facts.per_node && !runs().all(|it| has_failed(it.run.node)) {
        return None;
    }
    runs().filter(|execution| has_failed(execution.run.node)).find(|Execution { run, .. }| {
        let is_chosen =
            state.member(run.node).is_some_and(|it| it.state == MemberState::Registered)
                && !state.is_left_out(run.node);
        let is_needed = job.facts.per_node && !run.retried && is_chosen;
        run.outcome().is_none_or(|ending| is_needed && !ending.is_done())
    })
}

fn name(state: &State, node: NodeId) -> String {
    state.member(node).map_or_else(|| node.to_string(), |member| member.name.clone())
}
