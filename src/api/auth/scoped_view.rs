//! The methods with which a handler finds jobs. They hide the jobs outside the caller's scope.

use bellwether_api_types::steps::{self, Holdup};
use bellwether_base::ident::JobId;
use bellwether_scheduler::run::blocked::{Blockage, HasFailed};
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{DueTime, Job};

use super::scope::Scope;
use super::selection::Selection;
use super::urls::ONLY_CALLS;
use crate::jobs::control::trigger::is_reachable;
use crate::runs::rerun::remedies;
use crate::types::{Progress, StoppedJobs};
use crate::{ApiError, ApiView, ErrorCode};

impl<'a> ApiView<'a> {
    /// The same view for a caller with `scope`.
    pub fn within(&self, scope: &Scope) -> Self {
        Self { scope: scope.clone(), ..self.clone() }
    }

    /// The same view with all jobs that the caller may know.
    pub(crate) fn unselected(&self) -> Self {
        self.within(&self.scope.selecting(Selection::default()))
    }

    /// Whether `job`, which may be deleted, is in the scope and in its selection.
    pub(crate) fn selects(&self, job: &Job) -> bool {
        self.scope.selects(self, job)
    }

    /// The same for a scan that works in steps.
    pub(crate) fn selects_within(&self, job: &Job, budget: &mut Budget) -> bool {
        self.scope.selects_within(self, job, budget)
    }

    /// The job `name`, if it is in the scope.
    pub(crate) fn job_named(&self, name: &str) -> Option<&'a Job> {
        self.state.job_named(name).filter(|job| self.selects(job))
    }

    /// The job `id`, if it is in the scope.
    pub(crate) fn job(&self, id: JobId) -> Option<&'a Job> {
        self.state.job(id).filter(|job| self.selects(job))
    }

    /// The same for a job that may be deleted.
    pub(crate) fn job_or_deleted(&self, id: JobId) -> Option<&'a Job> {
        self.state.job_or_deleted(id).filter(|job| self.selects(job))
    }

    /// The deleted jobs with this name that the caller may know, oldest first.
    pub(crate) fn deleted_named(&self, name: &str) -> impl Iterator<Item = &'a Job> {
        self.state.deleted_jobs().filter(move |job| *job.name == *name && self.scope.contains(job))
    }

    /// The child jobs of the job `parent` that are in the scope.
    pub(crate) fn children(&self, parent: &str) -> impl Iterator<Item = &'a Job> {
        self.state.children(parent).filter(|job| self.selects(job))
    }

    /// Whether the job `parent` has a child job outside the scope.
    pub(crate) fn has_hidden_child(&self, parent: &str) -> bool {
        self.scope.is_limited() && self.state.children(parent).any(|job| !self.selects(job))
    }

    /// Refuses to start or change the job `name` if the caller may only call URLs, and a success
    /// would start other work.
    pub(crate) fn check_only_calls(&self, name: &str) -> Result<(), ApiError> {
        if !self.scope.has_urls() || !self.has_hidden_child(name) {
            return Ok(());
        }
        let detail = format!("{ONLY_CALLS}, but this is the parent_job of a job that is not yours");
        Err(ApiError::new(ErrorCode::Forbidden, detail).of_job(name))
    }

    /// What blocks `job`. `None` also if a job above it is outside the scope, because the reason
    /// might tell of that job.
    pub(crate) fn blockage(&self, job: &Job, failed: HasFailed<'_>) -> Option<Blockage> {
        let mut blockage = Blockage::of(self.state, job, failed)?;
        if self.unselected().job_or_deleted(blockage.holder).is_none() {
            blockage.advice = "Ask the owner of the job that holds the lock".into();
        }
        if !self.can_judge_nodes() || self.is_absence_expected(blockage.run.node) {
            blockage.advice.clear();
        }
        if !self.selects(job) || self.has_hidden_ancestor(job) {
            return None;
        }
        Some(blockage)
    }

    /// The jobs that stop `job`, the nearest first.
    pub(crate) fn holdups<'j>(&'j self, job: &'j Job) -> Vec<Holdup<'j>> {
        Holdup::all(self.state, job, &|it| self.scope.contains(it))
    }

    /// The jobs that `job` stops.
    pub(crate) fn stopped_jobs(&self, job: &Job) -> Vec<StoppedJobs> {
        steps::stopped_jobs(self.state, job, &|it| self.scope.contains(it))
    }

    /// How far `due` has come on each host, if `job` is a roll or in a chain.
    pub(crate) fn progress(&self, job: &Job, due: &DueTime<'_>) -> Option<Progress> {
        let is_away = |node| !is_reachable(self, node);
        let mut progress =
            Progress::of(self.state, job, due, &|it| self.scope.contains(it), &is_away)?;
        if !progress.advice.is_empty() && remedies::must_begin_again(self, job, due) {
            progress.remedies.clear();
            progress.advice = "".into();
        }
        Some(progress)
    }

    /// Whether `job` or one of the parent jobs above it is hidden from the caller.
    fn has_hidden_ancestor(&self, job: &Job) -> bool {
        !self.scope.contains(job) || self.state.ancestors(job).any(|it| !self.scope.contains(it))
    }
}
