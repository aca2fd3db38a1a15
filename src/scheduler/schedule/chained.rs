//! Decides the fires of jobs with a parent job. The state says which are pending; in a pause, they
//! wait.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Now;

use super::fire::{FireCause, NodeWait, Reach};
use super::{CLAIMS_PER_DECISION, Decision, JOBS_PER_POLL, Scheduler};
use crate::store::{Job, State, Unapplied};

impl Scheduler {
    /// Must be called after each record that may end a run: jobs may have to follow their parent.
    pub fn run_ended(&mut self, state: &State) {
        for &id in state.followers() {
            self.note_chained(state, id);
        }
    }

    /// Adds `job` to `followers` if it has a pending fire that is not waiting for nodes.
    pub(super) fn note_chained(&mut self, state: &State, job: JobId) {
        if state.chained_of(job).any(|end| !self.waits.contains_key(&(job, end))) {
            self.followers.insert(job);
        }
    }

    /// Takes the child jobs whose pending fires are to be decided now. It stops when these jobs
    /// together have [`JOBS_PER_POLL`] fires, or `room` fires if that is less.
    pub(super) fn take_followers(
        &mut self,
        state: &State,
        unapplied: &Unapplied,
        room: usize,
    ) -> Vec<JobId> {
        let mut jobs = Vec::new();
        let mut fires = 0;
        while fires < JOBS_PER_POLL.min(room) {
            let Some(id) = self.followers.pop_first() else { break };
            // A job with unapplied records is added again by `arm`, once they are applied.
            if unapplied.is_settled(id, state) {
                fires += state.chained_of(id).len();
                jobs.push(id);
            }
        }
        jobs
    }

    /// Decides the pending fires of `job`. There is no catch-up window: the parent has done its
    /// part of the work, so the rest must follow.
    pub(super) fn follow(
        &mut self,
        state: &State,
        job: &Job,
        reach: Reach<'_>,
        now: Now,
    ) -> Decision {
        let undecided = state.chained_of(job.id);
        if undecided.len() == 0 || state.paused().is_some() {
            self.forget_waits(job.id);
            return Decision::default();
        }
        let Some(spec) = self.read_spec(job) else { return Decision::default() };
        let more = undecided.len() > CLAIMS_PER_DECISION;
        let undecided = undecided.filter(|&end| end > self.forgotten).take(CLAIMS_PER_DECISION);
        let mut records = Vec::new();
        let mut waits: Vec<(Index, NodeWait)> = Vec::new();
        let mut followed = BTreeSet::new();
        for end in undecided {
            if let Some(origin) = state.origin(job.id, end)
                && let Some(step) = &origin.step
            {
                // A second fire for one due time repeats the first, which must be applied before.
                let is_first = followed.insert((step.original, origin.due));
                let is_dropped = !reach.may_claim && origin.is_only_record(job);
                if !is_first || is_dropped || !origin.is_ready_for(job) {
                    continue;
                }
            }
            match self.fire(state, job, &spec, FireCause::End(end), reach, now) {
                Ok(record) => records.push(record),
                Err(wait) => waits.push((end, wait)),
            }
        }
        self.forget_waits(job.id);
        self.waits.extend(waits.into_iter().map(|(end, wait)| ((job.id, end), wait)));
        Decision { records, more }
    }
}
