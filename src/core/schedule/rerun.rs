//! Plans a rerun: on which nodes it runs, and with which inputs.
//!
//! The API calls this for a user, and the leader for a node that has returned.

use std::collections::BTreeSet;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Second;

use super::Repeated;
use super::targets::{NodeReach, TargetChoice, choose, is_node_of, wanted_nodes};
use crate::job::{DefinitionError, Feature, Spec};
use crate::store::{DueTime, Inputs, Job, Repeat, State, TARGETS_MAX};

/// Most open reruns of one job.
pub const RERUNS_MAX: usize = 100;

/// Where a due time is to be repeated.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Rerun {
    /// The nodes whose runs are repeated.
    nodes: BTreeSet<NodeId>,
    /// Whether it is wanted on as many nodes as the job has now, however few runs it repeats.
    is_whole: bool,
    /// The other nodes that have a result. They must not take over the run of another one. `None`
    /// if they are no longer known, so that no node may.
    settled: Option<BTreeSet<NodeId>>,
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
        let successor = |node| state.successor(node);
        let mut nodes: BTreeSet<_> =
            repeated.runs.iter().map(|it| successor(it.run.node)).collect();
        if job.runs_on_parent() {
            if nodes.is_empty() && due.skip.is_some() {
                let of_parent =
                    state.last_origin(job, due.skip).into_iter().flat_map(|it| it.nodes);
                nodes.extend(of_parent.map(successor));
            }
            return Self { nodes, is_whole: false, settled: None };
        }
        if is_whole || repeated.is_skip {
            return Self { nodes, is_whole: true, settled: Some(BTreeSet::new()) };
        }
        let others = due.results().map(|(it, _)| successor(it.run.node));
        let others = others.filter(|node| !nodes.contains(node));
        let settled = if job.may_lack_runs_of(due) { None } else { Some(others.collect()) };
        Self { nodes, is_whole, settled }
    }

    /// Whether it is wanted on as many nodes as the job has now.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// A rerun stays on the nodes that it repeats. Another node takes the place of one that the job
    /// no longer has or, if the job may choose its nodes, that is not available.
    pub fn choose(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        is_reachable: NodeReach<'_>,
    ) -> TargetChoice {
        let Self { nodes, is_whole, settled } = self;
        let salt = state.applied().0 as i64;
        let all = choose(state, spec, job.id, salt, is_reachable);
        let among = |is_wanted: &dyn Fn(NodeId) -> bool| {
            let is_candidate = |node| is_reachable(node) && is_wanted(node);
            let mut targets = choose(state, spec, job.id, salt, &is_candidate).targets;
            targets.retain(|node| is_wanted(*node));
            targets
        };
        let mut targets = among(&|node| nodes.contains(&node));
        let wanted = if *is_whole {
            all.targets.len() + all.missing
        } else if spec.runs_on_each() {
            let is_kept =
                |node: NodeId| state.member(node).is_some_and(|it| is_node_of(state, it, spec));
            targets.len() + nodes.iter().filter(|node| !is_kept(**node)).count()
        } else {
            nodes.len().min(all.targets.len() + all.missing)
        };
        if let Some(settled) = settled {
            targets.extend(among(&|node| !nodes.contains(&node) && !settled.contains(&node)));
        }
        targets.truncate(wanted);
        targets.sort_unstable();
        let missing = if spec.runs_on_each() { 0 } else { wanted - targets.len() };
        TargetChoice { targets, missing }
    }

    /// The drained nodes that owe the work of `due`, and whose place none of the `found` nodes
    /// takes.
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
            self.nodes.contains(&node) && state.is_drained(node)
                || self.is_whole && state.is_drained_after(node, due)
        };
        let drained = state.members().filter(|it| is_owed(it.id) && is_node_of(state, it, spec));
        drained.map(|it| it.id).take(wanted.saturating_sub(found)).collect()
    }

    /// The nodes on which it is wanted for `due` but will not run, even if all nodes respond.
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

/// The inputs of a rerun of `due`: those that it had, the defaults of newer parameters, and its
/// original.
///
/// # Errors
/// If the job no longer takes the values of its parameters.
pub fn rerun_inputs(
    state: &State,
    (job, spec): (&Job, &Spec),
    due: &DueTime<'_>,
    is_node_catchup: bool,
) -> Result<Inputs, DefinitionError> {
    if !state.supports(Feature::Inputs) {
        return Ok(Inputs::default());
    }
    let former = job.inputs_of(due).cloned().unwrap_or_default();
    let values = spec.params.values(former.params().clone())?;
    let skipped = || state.last_origin(job, Some(due.skip?)).map(|origin| origin.due);
    let inputs = Inputs::new(values, former.parent_due.or_else(skipped));
    if !state.supports(Feature::OwedWork) {
        return Ok(inputs);
    }
    Ok(inputs.repeating(Repeat { original: job.original_of(due), is_node_catchup }))
}
