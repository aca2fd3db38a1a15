//! Withdraws what a callback has yet to send when it is changed with `?kill`.
//!
//! An open call continues, because a receiver may move its own callback. The state does not know
//! which runs have a process, so it marks them all, and the leader skips those that have none.

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::callback::is_callback;

use super::Job;
use crate::store::record::{Ending, FinalState, JobPut, Reason};
use crate::store::runs::fires::Killed;
use crate::store::{State, StateChange};

impl Job {
    /// The runs that a withdrawal with the definition `spec` concerns. It spares the runs of that
    /// definition, so that a repeated request does not withdraw the call which it has asked for.
    #[doc(hidden)]
    pub fn runs_to_withdraw(&self, spec: &[u8]) -> Vec<RunId> {
        let mut runs = Vec::new();
        for fire in self.open_fires().filter(|it| *it.spec != *spec && is_callback(&it.spec)) {
            runs.extend(
                fire.open_runs()
                    .chain(fire.owed_retries())
                    .filter(|&id| fire.run(id).is_some_and(|run| run.killed == Killed::No)),
            );
        }
        runs
    }

    /// Whether the job is a callback that was moved from `due` to a later time.
    #[doc(hidden)]
    pub fn is_postponed_from(&self, due: Second) -> bool {
        is_callback(&self.spec) && one_off_time(&self.timing.schedule) > Some(due)
    }
}

impl State {
    /// Whether the open `run` must not start any more.
    pub(crate) fn is_withdrawn(&self, run: RunId) -> bool {
        self.open_or_lost(run).is_some_and(|run| run.killed == Killed::Withdrawn)
    }

    pub(in crate::store) fn put_and_withdraw(
        &mut self,
        put: JobPut,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let change = self.put_job(put, index, wall);
        let StateChange::JobPut(id) = change else { return change };
        let Some(job) = self.job(id) else { return change };
        // Newest first, so that the end of a run takes no other one from its queue.
        for run in job.runs_to_withdraw(&job.spec).into_iter().rev() {
            if self.open_run(run).or(self.owed_retry(run)).is_none() {
                continue;
            }
            let (fire, at) = self.fire_of(id, run);
            fire.runs[at].killed = Killed::Withdrawn;
            if self.is_queued(run) {
                let skipped = Ending::decided(FinalState::Skipped, Reason::Killed, wall);
                self.end_queued(vec![run], skipped, index, wall);
            } else if self.owed.remove(&run).is_some() {
                self.end_target(id, run, index, wall);
            }
        }
        change
    }
}
