//! The jobs for all nodes that have run without a drained one.
//!
//! Such a due time is not missed, because a drained node owes nothing. But the work of that host
//! is not done, and if the others have nothing to do, neither is that of the job.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId};

use super::needs::{LiveName, with_jobs};
use crate::job::{RunOn, Spec};
use crate::schedule::is_node_of;
use crate::store::{Finding, Job, Member, ProblemCause, ProblemSubject, State};

/// Most jobs that are remembered for one node. These are enough to keep its problem standing.
const JOBS_MAX: usize = 100;

/// The jobs that have left out each node, and have had no run there since.
#[derive(Debug)]
pub(super) struct LeftOut(BTreeMap<NodeId, BTreeSet<JobId>>);

impl LeftOut {
    /// For a new leader, which knows only the job that each recorded problem names.
    pub(super) fn new(state: &State) -> Self {
        let mut jobs = BTreeMap::new();
        for (_, problem) in state.standing_problems() {
            if problem.finding.cause == ProblemCause::NodeLeftOut
                && let Some(&node) = problem.nodes.first()
                && let Some(job) = state.job_named(&problem.finding.job)
            {
                jobs.insert(node, BTreeSet::from([job.id]));
            }
        }
        Self(jobs)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes the nodes of the fire that was just claimed. Returns whether that changes anything.
    pub(super) fn claimed(&mut self, state: &State, id: JobId, group: Index) -> bool {
        if self.is_empty() && state.drained_nodes().next().is_none() {
            return false;
        }
        let Some(fire) = state.fire(id, group) else { return false };
        let mut has_changed = false;
        for (node, jobs) in &mut self.0 {
            if jobs.contains(&id) && fire.has_run_on(*node) {
                jobs.remove(&id);
                has_changed = true;
            }
        }
        if !fire.per_node || fire.trigger.is_requested() {
            return has_changed;
        }
        let Ok(spec) = Spec::from_bytes(&fire.spec) else { return has_changed };
        for member in state.drained_nodes().filter_map(|node| state.member(node)) {
            if is_for_all_nodes(&spec)
                && is_node_of(state, member, &spec)
                && !fire.has_run_on(member.id)
            {
                let jobs = self.0.entry(member.id).or_default();
                has_changed |= jobs.len() < JOBS_MAX && jobs.insert(id);
            }
        }
        has_changed
    }

    /// Forgets the jobs that will not run on their node again.
    pub(super) fn prune(&mut self, state: &State, live_name: LiveName<'_>) {
        for (node, jobs) in &mut self.0 {
            let Some(member) = state.member(*node) else {
                jobs.clear();
                continue;
            };
            jobs.retain(|id| {
                live_name(*id).is_some()
                    && state.job(*id).is_some_and(|it| wants(state, it, member))
            });
        }
        self.0.retain(|_, jobs| !jobs.is_empty());
    }

    /// The problem of each node.
    pub(super) fn findings(
        &self,
        state: &State,
        live_name: LiveName<'_>,
    ) -> Vec<(NodeId, Finding)> {
        let mut findings = Vec::new();
        for (&node, jobs) in &self.0 {
            let Some(Member { name, .. }) = state.member(node) else { continue };
            let message = format!(
                "jobs for all nodes leave out a drained one, and do not catch up; their next run \
                 after \"bellwether node undrain {name}\" includes it"
            );
            let finding =
                Finding::new(ProblemCause::NodeLeftOut, ProblemSubject::AllNodes, &message);
            if let Some(finding) = with_jobs(finding, jobs.iter().copied().filter_map(live_name)) {
                findings.push((node, finding));
            }
        }
        findings
    }
}

/// A run that follows its parent to a drained node is missed, and so is that of a file.
fn is_for_all_nodes(spec: &Spec) -> bool {
    spec.runs_on_each() && spec.run_on != RunOn::Parent && spec.source_file.is_empty()
}

fn wants(state: &State, job: &Job, member: &Member) -> bool {
    let Ok(spec) = Spec::from_bytes(&job.spec) else { return false };
    is_for_all_nodes(&spec) && is_node_of(state, member, &spec)
}
