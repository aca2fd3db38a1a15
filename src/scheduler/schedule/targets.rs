//! Chooses the nodes that run a fire.

use std::collections::BTreeSet;

use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::rng::stable_hash;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Second;
pub use bellwether_job::node_files::NODE_TAG;
use bellwether_job::{RunOn, Spec};

use crate::store::selection::{has_node, is_node_of, is_selected};
use crate::store::{Impairment, Member, MemberState, Overlap, Queue, State, TARGETS_MAX};

/// Most nodes that [`why_no_node`] names.
const NAMED_MAX: usize = 5;

/// A function that returns whether a node is connected and has responded recently.
pub type NodeReach<'a> = &'a dyn Fn(NodeId) -> bool;

/// The nodes that are chosen for a fire.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TargetChoice {
    /// The chosen nodes in ascending order.
    pub targets: Vec<NodeId>,
    /// The number of further nodes that the job needs and that are registered but not reachable.
    pub missing: usize,
}

/// Chooses the nodes for a fire of `job`. Candidates are all registered nodes that run jobs, are
/// not drained and have all tags of `spec`.
///
/// If the job runs on all candidates, unreachable ones are chosen, too. Otherwise the requested
/// number is chosen from the reachable candidates: first the healthy ones, then the ones that lack
/// disk space, and last the ones that are unable to start runs. Among equals, a hash of the job,
/// `salt` and the node decides, so that fires are spread over the nodes. `salt` is the due time or
/// the journal index of the parent job's end.
pub fn choose(
    state: &State,
    spec: &Spec,
    job: JobId,
    salt: i64,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    let runs_on_each = spec.runs_on_each();
    let mut candidates = 0;
    let mut targets = Vec::new();
    for member in state.members().filter(|member| may_run(state, member, spec)) {
        candidates += 1;
        if runs_on_each || is_reachable(member.id) {
            targets.push(member.id);
        }
    }
    let count = wanted_nodes(spec);
    let missing = count.min(candidates).saturating_sub(targets.len());
    if targets.len() > count {
        targets.stable_sort_by_cached_key(|&node| preference(state, job, salt, node));
        targets.truncate(count);
        targets.sort_unstable();
    }
    TargetChoice { targets, missing }
}

/// On how many nodes a fire runs, if there are enough.
pub fn wanted_nodes(spec: &Spec) -> usize {
    match (spec.counted_tag(), spec.run_on) {
        (Some((_, count)), _) | (None, RunOn::Count(count)) => {
            usize::try_from(count).unwrap_or(usize::MAX)
        }
        (None, RunOn::Any) => 1,
        (None, RunOn::All | RunOn::Parent) => TARGETS_MAX,
    }
}

/// Chooses another node for a fire of `job` from those for which `is_free` returns true. If runs of
/// the job must not overlap, nodes with an open run of the job are excluded. `None` if no node
/// remains.
pub(crate) fn choose_other(
    state: &State,
    spec: &Spec,
    job: JobId,
    salt: i64,
    is_free: &dyn Fn(NodeId) -> bool,
) -> Option<NodeId> {
    let busy = busy_nodes(state, job);
    let candidates = state.members().filter(|member| may_run(state, member, spec));
    let free =
        candidates.map(|member| member.id).filter(|&node| is_free(node) && !busy.contains(&node));
    free.min_by_key(|&node| preference(state, job, salt, node))
}

/// The nodes that have an open run of the job, if the runs of that job must not overlap.
fn busy_nodes(state: &State, id: JobId) -> BTreeSet<NodeId> {
    let mut busy = BTreeSet::new();
    let Some(job) = state.job(id) else { return busy };
    if job.facts.overlap == Overlap::Allow {
        return busy;
    }
    // After an edit of the job, a later fire may run on nodes that this fire did not use.
    for fire in job.open_fires() {
        // A run that waits for its lock has its place already.
        busy.extend(fire.admitted_runs().chain(fire.runs_in(Queue::Lock)).map(|run| run.node));
    }
    busy
}

/// What keeps each node that has all tags of a job from running it, as a clause such as `n1 is
/// drained, n2 has left the cluster`. Empty if no node has the tags.
pub fn why_no_node(state: &State, spec: &Spec, is_reachable: NodeReach<'_>) -> String {
    let mut clauses = Vec::new();
    for member in state.members().filter(|member| is_selected(state, member, spec)) {
        let why = match member.state {
            MemberState::Left => "has left the cluster",
            MemberState::Registered if state.is_drained(member.id) => "is drained",
            MemberState::Registered if !is_reachable(member.id) => "does not respond",
            MemberState::Registered => continue,
        };
        if clauses.len() == NAMED_MAX {
            clauses.push("and so on".to_owned());
            break;
        }
        clauses.push(format!("{} {why}", member.name));
    }
    clauses.join(", ")
}

/// Since when none of the job's nodes has responded, according to the journal. `None` if one of
/// them responds, or if the job runs on each node.
pub(super) fn without_node_since(state: &State, spec: &Spec) -> Option<Second> {
    if spec.runs_on_each() || state.conditions().next().is_none() {
        return None;
    }
    let mut since = None;
    for member in state.members().filter(|member| may_run(state, member, spec)) {
        let condition = state.condition(member.id)?;
        if condition.cause != Impairment::NoResponse {
            return None;
        }
        since = since.max(Some(condition.since.second()));
    }
    since
}

/// At most two nodes of a job, which is enough to tell whether it has exactly one. If the job has
/// no registered node, the nodes that have left the cluster count.
pub(super) fn first_nodes(state: &State, spec: &Spec) -> Vec<NodeId> {
    let registered = state.members().filter(|member| is_node_of(state, member, spec));
    let nodes: Vec<NodeId> = registered.map(|member| member.id).take(2).collect();
    if !nodes.is_empty() {
        return nodes;
    }
    departed_nodes(state, spec).map(|member| member.id).take(2).collect()
}

/// The nodes that the job `spec` would have if they had not left the cluster.
pub fn departed_nodes<'a>(state: &'a State, spec: &Spec) -> impl Iterator<Item = &'a Member> {
    state
        .members()
        .filter(|member| member.state == MemberState::Left && is_selected(state, member, spec))
}

fn may_run(state: &State, member: &Member, spec: &Spec) -> bool {
    is_node_of(state, member, spec) && !state.is_drained(member.id)
}

/// The nodes of a job with `run_on = parent`, whose parent has run on `nodes`. Drained nodes
/// are included, so that their runs are recorded as missed.
pub fn nodes_after_parent(state: &State, spec: &Spec, nodes: &[NodeId]) -> Vec<NodeId> {
    let nodes: BTreeSet<NodeId> = nodes.iter().map(|&node| state.successor(node)).collect();
    nodes.into_iter().filter(|&node| has_node(state, spec, node)).take(TARGETS_MAX).collect()
}

/// The order in which nodes are chosen: the lowest first, by the fields in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    is_unable: bool,
    lacks_space: bool,
    rank: u64,
}

fn preference(state: &State, job: JobId, salt: i64, node: NodeId) -> Preference {
    Preference {
        is_unable: state.is_unable(node),
        lacks_space: state.lacks_space(node),
        rank: rank(job, salt, node),
    }
}

fn rank(job: JobId, salt: i64, node: NodeId) -> u64 {
    let mut key = [0; 20];
    key[..8].copy_from_slice(&job.0.to_le_bytes());
    key[8..16].copy_from_slice(&salt.to_le_bytes());
    key[16..].copy_from_slice(&node.get().to_le_bytes());
    stable_hash(&key)
}
