//! Finds the standing problems that the caller may see.
//!
//! A caller with a scope sees those that concern one of its jobs. A selection leaves out a problem
//! only if that is known to concern none of its jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_api_types::problem_object;
use bellwether_base::sort::StableSort;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{JobCursor, ProblemId, ProblemSubject, StandingProblem};

use super::standing::ids_of;
use crate::ApiView;
use crate::index::Pending;
use crate::types::StandingProblemItem;

/// A scan of the jobs in the scope, in steps.
pub(super) struct VisibleProblems {
    cursor: JobCursor,
    /// A job in the scope for each problem that names none, or one outside of it.
    own_jobs: BTreeMap<ProblemId, Rc<str>>,
}

impl VisibleProblems {
    pub(super) fn new() -> Self {
        Self { cursor: JobCursor::START, own_jobs: BTreeMap::new() }
    }

    /// Reads the next jobs, while any hidden problem may concern one of them.
    pub(super) fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<(), Pending> {
        if !view.scope.keeps_secrets() {
            return Ok(());
        }
        let mut hidden = BTreeSet::new();
        let mut are_all_of_files = true;
        for (id, problem) in view.state.standing_problems() {
            let finding = &problem.finding;
            let has_unnamed_jobs = finding.has_other_jobs
                || (finding.job.is_empty() && finding.subject != ProblemSubject::Settings);
            if has_unnamed_jobs && !self.contains(view, id, problem) {
                hidden.insert(id);
                are_all_of_files &= matches!(finding.subject, ProblemSubject::File(_));
            }
        }
        while !hidden.is_empty() && !self.cursor.is_done() {
            if budget.is_spent() {
                return Err(Pending::Turn);
            }
            let Some(job) = self.cursor.next_job(view.state) else { break };
            if !view.selects_within(job, budget) {
                continue;
            }
            if are_all_of_files && job.source().is_none() {
                continue;
            }
            for id in ids_of(view, job, budget) {
                if hidden.remove(&id) {
                    self.own_jobs.insert(id, Rc::clone(&job.name));
                }
            }
        }
        Ok(())
    }

    /// The problems, in order of their kinds.
    pub(super) fn sorted<'a>(&self, view: &ApiView<'a>) -> Vec<(ProblemId, &'a StandingProblem)> {
        let mut problems = Vec::from_iter(view.state.standing_problems());
        problems.retain(|(id, problem)| self.contains(view, *id, problem));
        problems.stable_sort_by_key(|(_, problem)| &problem.finding);
        problems
    }

    pub(super) fn objects(&self, view: &ApiView<'_>) -> Vec<StandingProblemItem> {
        let problems = self.sorted(view).into_iter();
        problems.map(|(id, problem)| self.object(view, id, problem)).collect()
    }

    pub(super) fn object(
        &self,
        view: &ApiView<'_>,
        id: ProblemId,
        problem: &StandingProblem,
    ) -> StandingProblemItem {
        // A caller with a scope must not learn that other jobs have the problem, too.
        let own_job = self.own_jobs.get(&id).map_or(&*problem.finding.job, |name| name);
        let job = view.scope.keeps_secrets().then_some(own_job);
        let alerts_held = view.state.is_problem_held(problem, view.now.wall);
        StandingProblemItem { alerts_held, ..problem_object(view.state, id, problem, job) }
    }

    fn contains(&self, view: &ApiView<'_>, id: ProblemId, problem: &StandingProblem) -> bool {
        if self.own_jobs.contains_key(&id) {
            return true;
        }
        match view.state.job_named(&problem.finding.job) {
            Some(job) if problem.finding.has_other_jobs => view.scope.contains(job),
            Some(job) => view.selects(job),
            None => !view.scope.keeps_secrets(),
        }
    }
}
