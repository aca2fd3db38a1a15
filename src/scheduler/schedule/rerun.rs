//! Plans a rerun: on which nodes it runs, and with which inputs.
//!
//! The API calls this for a user, and the leader for a node that has returned.

use std::collections::BTreeSet;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Second;
use bellwether_job::{DefinitionError, Spec};

use super::Repeated;
use super::targets::{NodeReach, TargetChoice, choose, wanted_nodes};
use crate::store::selection::{has_node, is_node_of};
use crate::store::{DueTime, Inputs, Job, State, TARGETS_MAX};

/// Most open reruns of one job.
pub const RERUNS_MAX: usize = 100;

/// Where a due time is to be repeated.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Rerun {
    /// The nodes whose runs are repeated.
    nodes: BTreeSet<NodeId>,
    /// Those of them on which the run has failed.
    failed: BTreeSet<NodeId>,
    /// Whether the rerun is for as many nodes as the job has now, however few runs it repeats.
    is_whole: bool,
    /// The nodes that must not substitute for one of `nodes`, because they have a result of their
    /// own. `None` if they are not known: the history may have dropped results, or the job runs
    /// on the nodes of its parent.
    excluded: Option<BTreeSet<NodeId>>,
}

impl Rerun {
    /// The rerun that takes the place of the `repeated` results of `due`. With `is_whole`, it does
    /// the whole work of that due time.
    pub fn of(
        state: &State,
        job: &Job,
        due: &DueTime<'_>,
        repeated: &Repeated,
        is_whole: bool,
    ) -> Self {
        let mut nodes: BTreeSet<NodeId> =
            repeated.runs.iter().map(|execution| state.successor(execution.run.node)).collect();
        let errors =
            repeated.runs.iter().filter(|it| it.run.outcome().is_some_and(|it| it.is_error()));
        let failed = errors.map(|execution| execution.run.node).collect();
        if job.runs_on_parent() {
            if nodes.is_empty()
                && due.skip.is_some()
                && let Some(origin) = state.last_origin(job, due.skip)
            {
                nodes.extend(origin.nodes.iter().map(|&node| state.successor(node)));
            }
            return Self { nodes, failed, is_whole: false, excluded: None };
        }
        if is_whole || repeated.is_skip {
            return Self { nodes, failed, is_whole: true, excluded: Some(BTreeSet::new()) };
        }
        if job.may_lack_runs_of(due) {
            return Self { nodes, failed, is_whole: false, excluded: None };
        }
        let with_result = due.results().map(|(execution, _)| execution.run.node);
        let with_result =
            with_result.chain(job.unfinished_nodes(due)).map(|it| state.successor(it));
        let excluded = with_result.filter(|node| !nodes.contains(node)).collect();
        Self { nodes, failed, is_whole: false, excluded: Some(excluded) }
    }

    /// Whether the rerun is for as many nodes as the job has now.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// The nodes on which the repeated runs have failed.
    pub fn failed_nodes(&self) -> &BTreeSet<NodeId> {
        &self.failed
    }

    /// Chooses the nodes of the rerun. It stays on the nodes whose runs it repeats. Another node
    /// substitutes for one that the job no longer has. If the job chooses its nodes, another node
    /// also substitutes for one that is not available.
    pub fn choose(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        is_reachable: NodeReach<'_>,
    ) -> TargetChoice {
        let is_repeated = |node| self.nodes.contains(&node);
        let mut targets = choose_among(state, job, spec, is_reachable, &is_repeated);
        let wanted = if self.is_whole {
            node_count(state, job, spec, is_reachable)
        } else if spec.runs_on_each() {
            let gone = self.nodes.iter().filter(|&&node| !has_node(state, spec, node));
            targets.len() + gone.count()
        } else {
            self.nodes.len().min(node_count(state, job, spec, is_reachable))
        };
        // A job for one node has no results on others that the history could have dropped.
        if self.excluded.is_some() || wanted_nodes(spec) == 1 {
            let is_excluded = |node| self.excluded.as_ref().is_some_and(|it| it.contains(&node));
            let may_substitute = |node| !is_repeated(node) && !is_excluded(node);
            targets.extend(choose_among(state, job, spec, is_reachable, &may_substitute));
        }
        targets.truncate(wanted);
        targets.sort_unstable();
        let missing = if spec.runs_on_each() { 0 } else { wanted - targets.len() };
        TargetChoice { targets, missing }
    }

    /// The drained nodes that should repeat `due`, and for which no other node substitutes. `found`
    /// is the number of nodes that were chosen for the rerun.
    pub fn drained_nodes(
        &self,
        state: &State,
        spec: &Spec,
        due: Second,
        found: usize,
    ) -> BTreeSet<NodeId> {
        let mut wanted = wanted_nodes(spec).min(TARGETS_MAX);
        if !self.is_whole {
            wanted = wanted.min(self.nodes.len());
        }
        let is_owed = |node| {
            (self.nodes.contains(&node) && state.is_drained(node))
                || (self.is_whole && state.is_drained_after(node, due))
        };
        let drained = state.members().filter(|it| is_owed(it.id) && is_node_of(state, it, spec));
        drained.map(|it| it.id).take(wanted.saturating_sub(found)).collect()
    }

    /// The nodes that should repeat `due`, but that the rerun leaves out even if all nodes respond.
    pub fn left_out_nodes(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        due: Second,
    ) -> BTreeSet<NodeId> {
        let targets = self.choose(state, job, spec, &|_| true).targets;
        let mut left_out = self.drained_nodes(state, spec, due, targets.len());
        if targets.len() < self.nodes.len() {
            left_out.extend(self.nodes.iter().filter(|node| targets.binary_search(node).is_err()));
        }
        left_out
    }
}

/// The nodes that a new fire of `job` would get if only those that are `is_allowed` existed.
fn choose_among(
    state: &State,
    job: &Job,
    spec: &Spec,
    is_reachable: NodeReach<'_>,
    is_allowed: &dyn Fn(NodeId) -> bool,
) -> Vec<NodeId> {
    let is_candidate = |node| is_reachable(node) && is_allowed(node);
    let mut targets = choose(state, spec, job.id, salt(state), &is_candidate).targets;
    // For a job that runs on each node, `choose` ignores `is_candidate`.
    targets.retain(|&node| is_allowed(node));
    targets
}

/// On how many nodes a new fire of `job` is wanted.
fn node_count(state: &State, job: &Job, spec: &Spec, is_reachable: NodeReach<'_>) -> usize {
    let choice = choose(state, spec, job.id, salt(state), is_reachable);
    choice.targets.len() + choice.missing
}

fn salt(state: &State) -> i64 {
    state.applied().0 as i64
}

/// The inputs of a rerun of `due`: the former values of the parameters, the defaults of parameters
/// that were added since, and a reference to the original.
///
/// # Errors
/// If the job no longer takes the values of its parameters.
pub fn rerun_inputs(
    state: &State,
    job: &Job,
    spec: &Spec,
    due: &DueTime<'_>,
    is_node_catchup: bool,
) -> Result<Inputs, DefinitionError> {
    let former = job.inputs_of(due).cloned().unwrap_or_default();
    let values = spec.params.values(former.params().clone())?;
    let mut parent_due = former.parent_due;
    let mut step = job.step_of(due);
    if parent_due.is_none()
        && due.skip.is_some()
        && let Some(origin) = state.last_origin(job, due.skip)
    {
        parent_due = Some(origin.due);
        step = origin.step;
    }
    let mut inputs = Inputs::new(values, parent_due).following(step);
    inputs.is_other_work = former.is_other_work;
    Ok(inputs.repeating(state.repeat(job, due, is_node_catchup)))
}
