//! Shows the standing problems of a job, and warns if a new definition would have one.

use std::collections::BTreeMap;

use bellwether_api_types::{listed, problem_object};
use bellwether_base::ident::NodeId;
use bellwether_job::Spec;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::problems::{HostFacts, problems_of, subjects_of, warning};
use bellwether_scheduler::schedule::{Budget, is_node_of};
use bellwether_scheduler::store::{Finding, Job, ProblemId, ProblemSubject, State};

use crate::ApiView;
use crate::jobs::stored::stored_spec;
use crate::types::StandingProblemItem;

/// The problems that concern `job`.
pub(crate) fn of_job(view: &ApiView<'_>, job: &Job) -> Vec<StandingProblemItem> {
    let state = view.state;
    if state.standing_problems().next().is_none() || state.job(job.id).is_none() {
        return Vec::new();
    }
    let Ok(spec) = stored_spec(job) else { return Vec::new() };
    let own = problems_of(state, &spec).into_iter();
    own.map(|(id, problem)| problem_object(state, id, problem, Some(&job.name))).collect()
}

/// Whether any problem concerns `job`.
pub(super) fn concerns(view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> bool {
    !ids_of(view, job, budget).is_empty()
}

pub(super) fn ids_of(view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Vec<ProblemId> {
    let count = view.state.standing_problems().count();
    if count == 0 {
        return Vec::new();
    }
    budget.spend(8);
    budget.scan_entries(count + view.state.members().len());
    let Ok(spec) = stored_spec(job) else { return Vec::new() };
    problems_of(view.state, &spec).into_iter().map(|(id, _)| id).collect()
}

/// How many standing problems there are of each kind that has any.
pub fn problems_by_kind(state: &State) -> BTreeMap<&'static str, f64> {
    let mut counts = BTreeMap::new();
    for (_, problem) in state.standing_problems() {
        *counts.entry(problem.finding.cause.as_str()).or_default() += 1.0;
    }
    counts
}

/// A warning about the first problem that the job `spec` would have on one of its nodes. It also
/// names the other nodes whose first problem is the same.
pub(crate) fn warning_for(view: &ApiView<'_>, spec: &Spec) -> Option<String> {
    let mut subjects = subjects_of(spec);
    // A migration first stores the job disabled, and only then removes its line from the crontab.
    // The line of a disabled job is therefore no duplicate.
    subjects.retain(|it| !spec.disabled || !matches!(it, ProblemSubject::CronLine(_)));
    if subjects.is_empty() {
        return None;
    }
    let mut first: Option<Finding> = None;
    let mut nodes = Vec::new();
    for member in view.state.members().filter(|member| is_node_of(view.state, member, spec)) {
        let facts = host_facts(view, member.id);
        let Some(finding) = subjects.iter().find_map(|it| facts?.check(it)) else { continue };
        if first.as_ref().is_none_or(|first| *first == finding) {
            first = Some(finding);
            nodes.push(&*member.name);
        }
    }
    nodes.sort_unstable();
    Some(warning(&first?, "the job", &listed(&nodes)))
}

/// What `node` has reported about its host. Only the leader has the reports of other nodes.
pub(crate) fn host_facts<'a>(view: &ApiView<'a>, node: NodeId) -> Option<&'a HostFacts> {
    if node == view.me { Some(view.host.facts()) } else { view.leads?.problems.facts(node) }
}
