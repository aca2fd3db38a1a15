//! Makes the JSON object of a standing problem.

use bellwether_job::fields::value::Word;
use bellwether_scheduler::problems::{describe, node_names};
use bellwether_scheduler::store::{ProblemId, StandingProblem, State};

use crate::types::StandingProblemItem;

/// `problem` in a response or a notification. `job` is the one that the reader has asked about.
pub fn problem_object(
    state: &State,
    id: ProblemId,
    problem: &StandingProblem,
    job: Option<&str>,
) -> StandingProblemItem {
    let nodes = node_names(state, problem);
    StandingProblemItem {
        id: id.to_string().into(),
        kind: problem.finding.cause.as_str().into(),
        message: describe(state, problem, job).into(),
        nodes: nodes.into_iter().map(|name| name.to_owned().into()).collect(),
        job_name: job.unwrap_or(&problem.finding.job).to_owned().into(),
        since: problem.since,
        alerts_held: false,
    }
}
