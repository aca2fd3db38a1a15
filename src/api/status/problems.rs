//! Lists the jobs that need attention, worst first, with their states.

use std::collections::BTreeSet;

use bellwether_base::ident::JobId;
use bellwether_core::schedule::Budget;

use crate::ApiView;
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::Snapshot;
use crate::jobs::state::{problems, states, unaccounted_since};
use crate::response::incremental::{next_within, once};
use crate::runs::query::RunQuery;
use crate::types::JobProblems;

/// Most jobs that are examined of each list of candidates. The others are only counted.
const EXAMINED_MAX: usize = 100;

/// Examines the jobs that may have a problem, in steps.
#[derive(Default)]
pub(super) struct ProblemList {
    /// The candidates that are still to be read, the newest problem first.
    of_health: Option<Snapshot>,
    of_misses: Option<Snapshot>,
    /// The size of the larger of these lists.
    candidates: usize,
    seen: BTreeSet<JobId>,
    found: Vec<JobProblems>,
}

impl ProblemList {
    /// Reads the next jobs. The last step returns all that were found, and the number of jobs with
    /// a problem. `at_failed_nodes` are the candidates that no index has.
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        at_failed_nodes: &mut Vec<JobId>,
        budget: &mut Budget,
    ) -> Result<(Vec<JobProblems>, usize), Pending> {
        let Self { of_health, of_misses, candidates, seen, found } = self;
        let mut newest = |query: ListQuery, before: i64| {
            let jobs = view.overview.list(view, query)?;
            let count = jobs.count_before(before);
            *candidates = count.max(*candidates);
            Ok(jobs.snapshot(count.saturating_sub(EXAMINED_MAX)..count).reversed())
        };
        let is_paused = view.state.paused().is_some();
        let now = view.now.wall.second().0.saturating_add(1);
        let of_health = once(of_health, || newest(ListQuery::Attention { is_paused }, now))?;
        let unaccounted = RunQuery::unstarted(unaccounted_since(view)).for_jobs();
        let of_misses = once(of_misses, || newest(ListQuery::Runs(unaccounted), i64::MAX))?;
        let indexed = of_health.chain(of_misses).map(|(_, id)| id);
        let mut ids = std::iter::from_fn(|| at_failed_nodes.pop()).chain(indexed);
        while let Some(id) = next_within(budget, &mut ids)? {
            let Some(job) = view.job(id) else { continue };
            if !seen.insert(id) {
                continue;
            }
            budget.read_state(view.scheduler, job);
            let states = problems(states(view, job));
            if !states.is_empty() {
                let silenced_until = job.silence_at(view.now.wall).map(|silence| silence.until);
                let job_name = job.name.to_string().into();
                found.push(JobProblems { job_name, states, silenced_until });
            }
        }
        found.sort_by_key(|job| (job.silenced_until.is_some(), job.states[0].state.known()));
        let count = found.len() + candidates.saturating_sub(EXAMINED_MAX);
        Ok((std::mem::take(found), count))
    }
}
