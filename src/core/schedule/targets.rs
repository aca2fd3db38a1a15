//! Chooses the nodes that run a fire.

use std::collections::BTreeSet;

use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Second;

use crate::job::fields::value::Texts;
pub use crate::job::node_files::NODE_TAG;
use crate::job::spec::split_tag;
use crate::job::{RunOn, Spec};
use crate::store::{Impairment, Job, Member, MemberState, Overlap, Queue, State, TARGETS_MAX};

/// The tags that a Dkron node has without any setting, and whether only servers have them.
const DKRON_TAGS: [(&str, &str, bool); 5] = [
    ("dc", "dc1", false),
    ("dkron_server", "true", true),
    ("region", "global", false),
    ("role", "dkron", false),
    ("server", "true", true),
];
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
/// not drained and have all tags of `spec`. If the job runs on all candidates, unreachable ones are
/// chosen, too. Otherwise the requested number of nodes is chosen from those for which
/// `is_reachable` returns true: those that lack disk space later, and unable ones last. The choice
/// depends on a hash of the job, `salt` and the node, so that fires are spread over the nodes.
/// `salt` is the due time or the journal index of the parent job's end.
pub fn choose(
    state: &State,
    spec: &Spec,
    job: JobId,
    salt: i64,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    let fitting = state.members().filter(|member| may_run(state, member, spec));
    let candidates = fitting.map(|member| member.id);
    let count = wanted_nodes(spec);
    let mut known = 0;
    let counted = candidates.inspect(|_| known += 1);
    let mut targets: Vec<NodeId> = if spec.runs_on_each() {
        counted.collect()
    } else {
        counted.filter(|&node| is_reachable(node)).collect()
    };
    let missing = known.min(count).saturating_sub(targets.len());
    if targets.len() > count {
        targets.sort_by_cached_key(|&node| preference(state, job, salt, node));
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
pub fn choose_other(
    state: &State,
    spec: &Spec,
    job: JobId,
    salt: i64,
    is_free: &dyn Fn(NodeId) -> bool,
) -> Option<NodeId> {
    // After an edit of the job, a later fire may run on nodes that this fire did not use.
    let alone = state.job(job).filter(|job| job.facts.overlap != Overlap::Allow);
    let mut busy = BTreeSet::new();
    for fire in alone.into_iter().flat_map(Job::open_fires) {
        // A run that waits for its lock has its place already.
        busy.extend(fire.started_runs().chain(fire.runs_in(Queue::Lock)).map(|run| run.node));
    }
    let is_free = |node| is_free(node) && !busy.contains(&node);
    let may_run =
        state.members().filter(|member| may_run(state, member, spec) && is_free(member.id));
    may_run.map(|member| member.id).min_by_key(|&node| preference(state, job, salt, node))
}

/// What keeps each node that has all tags of a job from running it, as a clause such as `n1 is
/// drained, n2 has left the cluster`. Empty if no node has the tags.
pub fn why_no_node(state: &State, spec: &Spec, is_reachable: NodeReach<'_>) -> String {
    let why = |member: &Member| match member.state {
        MemberState::Left => Some("has left the cluster"),
        MemberState::Registered if state.is_drained(member.id) => Some("is drained"),
        MemberState::Registered if !is_reachable(member.id) => Some("does not respond"),
        MemberState::Registered => None,
    };
    let matching = state.members().filter(|member| is_meant(state, member, spec));
    let clause = |member: &Member| why(member).map(|why| format!("{} {why}", member.name));
    let mut clauses: Vec<String> = matching.filter_map(clause).take(NAMED_MAX + 1).collect();
    if let Some(last) = clauses.get_mut(NAMED_MAX) {
        "and so on".clone_into(last);
    }
    clauses.join(", ")
}

/// Since when a job that chooses its nodes has had none that responds, as the journal says.
pub(super) fn without_node_since(state: &State, spec: &Spec) -> Option<Second> {
    if spec.runs_on_each() || state.conditions().next().is_none() {
        return None;
    }
    let mut since = None;
    for member in state.members().filter(|member| may_run(state, member, spec)) {
        let silent = state.condition(member.id).filter(|it| it.cause == Impairment::NoResponse)?;
        since = since.max(Some(silent.since.second()));
    }
    since
}

/// Two of the nodes of a job, if it has as many. Without any, those that have left count.
pub(super) fn first_nodes(state: &State, spec: &Spec) -> Vec<NodeId> {
    let first = |counts: fn(&State, &Member, &Spec) -> bool| -> Vec<NodeId> {
        state
            .members()
            .filter(|member| counts(state, member, spec))
            .map(|it| it.id)
            .take(2)
            .collect()
    };
    let registered = first(is_node_of);
    if registered.is_empty() { first(is_meant) } else { registered }
}

/// The nodes that the job `spec` would have if they had not left the cluster.
pub fn departed_nodes<'a>(state: &'a State, spec: &Spec) -> impl Iterator<Item = &'a Member> {
    state
        .members()
        .filter(|member| member.state == MemberState::Left && is_meant(state, member, spec))
}

fn may_run(state: &State, member: &Member, spec: &Spec) -> bool {
    is_node_of(state, member, spec) && !state.is_drained(member.id)
}

/// Whether `member` is a registered node that may run the job `spec` unless it is drained.
pub fn is_node_of(state: &State, member: &Member, spec: &Spec) -> bool {
    member.state == MemberState::Registered && is_meant(state, member, spec)
}

fn is_meant(state: &State, member: &Member, spec: &Spec) -> bool {
    // Any node can give itself the tag, but the job of a file is only for the node of that name.
    let is_named = spec.source_file.is_empty() || spec.tags.get(NODE_TAG) == Some(&member.name);
    is_named && has_tags(state, member, &spec.tags)
}

/// The nodes of a job with `run_on = parent`, whose parent has succeeded on `nodes`. The run of a
/// drained one is missed, so it is among them.
pub fn nodes_after_parent(state: &State, spec: &Spec, nodes: &[NodeId]) -> Vec<NodeId> {
    let is_target =
        |node: &NodeId| state.member(*node).is_some_and(|it| is_node_of(state, it, spec));
    let nodes: BTreeSet<NodeId> = nodes.iter().map(|&node| state.successor(node)).collect();
    nodes.into_iter().filter(is_target).take(TARGETS_MAX).collect()
}

/// Whether `member` is a registered node that runs jobs and has all `tags`. For the nodes of a job,
/// see [`is_node_of`].
pub fn fits(state: &State, member: &Member, tags: &Texts) -> bool {
    member.state == MemberState::Registered && has_tags(state, member, tags)
}

/// Whether `member` runs jobs and has all `tags` of a job.
fn has_tags(state: &State, member: &Member, tags: &Texts) -> bool {
    // A node cannot take the name of another one, whose jobs and users it would get.
    let is_taken = |&(key, value): &(&str, &str)| {
        key == NODE_TAG && value != member.name && state.members().any(|other| other.name == value)
    };
    let has = |key: &str, value: &str| {
        let own = tags_of(member).filter(|tag| tag.0 == key && !is_taken(tag)).last();
        match own {
            Some((_, own)) => own == value,
            None => key == NODE_TAG && member.name == value,
        }
    };
    member.work && tags.iter().all(|(key, value)| has(key, split_tag(value).0))
}

/// The keys and values of the tags of `member`: first those that a Dkron node has without any
/// setting, then its own ones. If a key is there twice, the last value counts.
pub fn tags_of(member: &Member) -> impl Iterator<Item = (&str, &str)> {
    let dkron = DKRON_TAGS.iter().filter(|(.., of_servers)| member.server || !of_servers);
    let own = member.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    dkron.map(|&(key, value, _)| (key, value)).chain(own)
}

/// Whether a new server has this tag without any setting.
pub fn is_common_tag(key: &str, value: &str) -> bool {
    key.starts_with("bellwether.") || DKRON_TAGS.iter().any(|tag| (tag.0, tag.1) == (key, value))
}

/// The node with the lowest value is chosen.
fn preference(state: &State, job: JobId, salt: i64, node: NodeId) -> (bool, bool, u64) {
    (state.is_unable(node), state.lacks_space(node), rank(job, salt, node))
}

fn rank(job: JobId, salt: i64, node: NodeId) -> u64 {
    let mut key = [0; 20];
    key[..8].copy_from_slice(&job.0.to_le_bytes());
    key[8..16].copy_from_slice(&salt.to_le_bytes());
    key[16..].copy_from_slice(&node.get().to_le_bytes());
    stable_hash(&key)
}
