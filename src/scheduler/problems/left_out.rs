//! The jobs that have run without a node that they need: one for all nodes without a drained one,
//! or one for a number of nodes on fewer.
//!
//! Such a due time is not missed, because that node owes nothing. But the work of that host is not
//! done, and if the others have nothing to do, neither is that of the job.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_job::{RunOn, Spec};

use super::needs::{LiveName, node_count, with_jobs};
use super::rebuilt::old_entry;
use crate::schedule::is_node_of;
use crate::store::{Finding, Member, ProblemCause, ProblemSubject, State};

/// Most jobs that are remembered for one node. These are enough to keep its problem standing.
const JOBS_MAX: usize = 100;

/// The jobs that have left out each node, and have had no run there since.
#[derive(Debug)]
pub(super) struct LeftOut(BTreeMap<NodeId, BTreeSet<JobId>>);

impl LeftOut {
    /// For a new leader, which knows only the job that each recorded problem names.
    pub(super) fn new(state: &State) -> Self {
        let mut jobs = BTreeMap::<NodeId, BTreeSet<JobId>>::new();
        for (_, problem) in state.standing_problems() {
            if problem.finding.cause == ProblemCause::NodeLeftOut
                && old_entry(state, problem).is_none()
                && let Some(&node) = problem.nodes.first()
                && let Some(job) = state.job_named(&problem.finding.job)
            {
                jobs.entry(node).or_default().insert(job.id);
            }
        }
        Self(jobs)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes the nodes of the fire that was just claimed. `count` is the number of nodes that its
    /// job asks for, if any. Returns whether that changes anything.
    pub(super) fn claimed(
        &mut self,
        state: &State,
        (id, group): (JobId, Index),
        count: Option<u64>,
    ) -> bool {
        if self.is_empty() && count.is_none() && state.drained_nodes().next().is_none() {
            return false;
        }
        let Some(fire) = state.fire(id, group) else { return false };
        let has_enough = count.is_some_and(|count| fire.targets() as u64 >= count);
        let mut has_changed = false;
        for (node, jobs) in &mut self.0 {
            if jobs.contains(&id) && (has_enough || fire.has_run_on(*node)) {
                jobs.remove(&id);
                has_changed = true;
            }
        }
        let may_lack_node = fire.per_node || (count.is_some() && !has_enough);
        if !may_lack_node || fire.trigger.is_requested() {
            return has_changed;
        }
        let Ok(spec) = Spec::from_bytes(&fire.spec) else { return has_changed };
        for member in state.members().filter(|member| !fire.has_run_on(member.id)) {
            let is_left_out = !fire.per_node || state.is_drained(member.id);
            if is_left_out && needs(state, &spec, member) {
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
                let spec = state.job(*id).and_then(|job| Spec::from_bytes(&job.spec).ok());
                live_name(*id).is_some() && spec.is_some_and(|spec| needs(state, &spec, member))
            });
        }
        self.0.retain(|_, jobs| !jobs.is_empty());
    }

    /// The problems of each node. Its drain is one cause for all jobs that run on each node. Any
    /// other job may have lacked it for a new reason, and so has a problem of its own.
    pub(super) fn findings(
        &self,
        state: &State,
        live_name: LiveName<'_>,
    ) -> Vec<(NodeId, Finding)> {
        let mut findings = Vec::new();
        for (&node, jobs) in &self.0 {
            let Some(Member { name, .. }) = state.member(node) else { continue };
            let message = format!(
                "it was drained or did not respond, and that run is not caught up; if it is still \
                 drained, run \"bellwether node undrain {name}\""
            );
            let about = |subject| Finding::new(ProblemCause::NodeLeftOut, subject, &message);
            let mut on_each_node = Vec::new();
            for job in jobs.iter().filter_map(|id| state.job(*id)) {
                let Some(name) = live_name(job.id) else { continue };
                if job.facts.per_node {
                    on_each_node.push(name);
                } else {
                    let finding = about(ProblemSubject::Job(name.to_owned()));
                    findings.push((node, Finding { job: name.to_owned(), ..finding }));
                }
            }
            let of_drain = about(ProblemSubject::SeveralNodes);
            if let Some(finding) = with_jobs(of_drain, on_each_node.into_iter()) {
                findings.push((node, finding));
            }
        }
        findings
    }
}

/// Whether the job `spec` for all nodes has had no run on `member` at its last due time, nor since.
/// Unlike [`LeftOut`], each server knows this.
pub(super) fn has_left_out(state: &State, spec: &Spec, member: &Member) -> bool {
    let Some(job) = state.job_named(&spec.name) else { return false };
    if spec.disabled || !job.facts.per_node || !needs(state, spec, member) {
        return false;
    }
    for due in job.due_times() {
        if due.executions().any(|execution| state.is_same_node(execution.run.node, member.id)) {
            return false;
        }
        if due.first_execution().is_some_and(|first| !first.trigger.is_requested()) {
            return true;
        }
    }
    false
}

/// Whether the job `spec` may lack `member` without a miss. A run that follows its parent to a
/// drained node is missed, and so is that of a file.
fn needs(state: &State, spec: &Spec, member: &Member) -> bool {
    let has_several = spec.runs_on_each() || node_count(spec).is_some();
    has_several
        && spec.run_on != RunOn::Parent
        && spec.source_file.is_empty()
        && is_node_of(state, member, spec)
}
