//! Shows the standing problems, and warns of those that a new definition would have.

use bellwether_core::job::Spec;
use bellwether_core::job::fields::value::Word;
use bellwether_core::problems::{concerns, describe, subjects_of, warning};
use bellwether_core::schedule::is_node_of;
use bellwether_core::store::{Finding, Job, ProblemCause, ProblemId, StandingProblem, State};

use crate::ApiView;
use crate::cluster::health::listed;
use crate::jobs::stored::stored_spec;
use crate::types::StandingProblemItem;

/// The problems that the caller may see, in order of their kinds. A scope contains those whose
/// named job it contains.
pub(crate) fn list(view: &ApiView<'_>) -> Vec<StandingProblemItem> {
    let mut problems = Vec::new();
    for (id, problem) in view.state.standing_problems() {
        let job = view.state.job_named(&problem.finding.job);
        if !view.scope.is_limited() || job.is_some_and(|job| view.scope.contains(job)) {
            problems.push((id, problem));
        }
    }
    problems.sort_by_key(|(_, problem)| &problem.finding);
    let mut items = Vec::new();
    for (id, problem) in problems {
        // Whether other jobs have it is outside of a scope.
        let job = view.scope.is_limited().then_some(&*problem.finding.job);
        items.push(problem_object(view.state, id, problem, job));
    }
    items
}

/// The problems that concern `job`.
pub(crate) fn of_job(view: &ApiView<'_>, job: &Job) -> Vec<StandingProblemItem> {
    let state = view.state;
    if state.standing_problems().next().is_none() || state.job(job.id).is_none() {
        return Vec::new();
    }
    let Ok(spec) = stored_spec(job) else { return Vec::new() };
    let own = state.standing_problems().filter(|(_, problem)| concerns(state, problem, &spec));
    own.map(|(id, problem)| problem_object(state, id, problem, Some(&job.name))).collect()
}

/// `problem` in a response or a notification. `job` is the one that the reader has asked about.
pub fn problem_object(
    state: &State,
    id: ProblemId,
    problem: &StandingProblem,
    job: Option<&str>,
) -> StandingProblemItem {
    let mut nodes: Vec<&str> = problem.nodes.iter().filter_map(|it| state.last_name(*it)).collect();
    nodes.sort_unstable();
    StandingProblemItem {
        id: id.to_string().into(),
        kind: problem.finding.cause.as_str().into(),
        message: describe(state, problem, job).into(),
        nodes: nodes.into_iter().map(|name| name.to_owned().into()).collect(),
        job_name: job.unwrap_or(&problem.finding.job).to_owned().into(),
        since: problem.since,
    }
}

/// How many standing problems of each kind there are.
pub fn problems_by_kind(state: &State) -> Vec<(&'static str, f64)> {
    let causes = Vec::from_iter(state.standing_problems().map(|(_, it)| it.finding.cause));
    let count = |cause| causes.iter().filter(|it| **it == cause).count() as f64;
    ProblemCause::WORDS.iter().map(|&(cause, name)| (name, count(cause))).collect()
}

/// The first problem that the job `spec` would have on one of its nodes, with all that have it.
pub(crate) fn warning_for(view: &ApiView<'_>, spec: &Spec) -> Option<String> {
    if subjects_of(spec).is_empty() {
        return None;
    }
    let mut first: Option<Finding> = None;
    let mut nodes = Vec::new();
    for member in view.state.members().filter(|member| is_node_of(member, spec)) {
        let reported = view.leads.and_then(|leads| leads.problems.facts(member.id));
        let facts = if member.id == view.me { Some(view.host.facts()) } else { reported };
        let Some(finding) = facts.and_then(|facts| facts.check_job(spec).into_iter().next()) else {
            continue;
        };
        if first.as_ref().is_none_or(|first| *first == finding) {
            first = Some(finding);
            nodes.push(&*member.name);
        }
    }
    nodes.sort_unstable();
    Some(warning(&first?, "the job", &listed(&nodes)))
}
