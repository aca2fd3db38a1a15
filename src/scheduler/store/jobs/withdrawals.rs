//! Withdraws the calls that a callback has not sent yet, when a user changes it with `?kill`. A
//! *callback* is an HTTP job with a one-off time, and each of its runs sends one *call* to a
//! server, the *receiver*. [`State`] uses this module to apply a `Withdrawal` record.
//!
//! Suppose the callback `remind` is due at 12:00. Its call fails, and a `Retry` record adds a
//! second run, which waits for its backoff. Meanwhile, a user moves `remind` to 13:00.
//!
//! - Without `?kill`, the leader writes a `JobPut` record, which only stores the new definition.
//!   The retry is still sent, and another call follows at 13:00.
//! - With `?kill`, the leader writes a `Withdrawal` record, which also marks the second run as
//!   [`Killed::Withdrawn`]. The run ends as skipped, and the next call is the one at 13:00.
//!
//! A call that is already in progress continues, but gets no retry. It must continue because a
//! receiver may move the callback while it handles the call.
//!
//! The state does not know which runs have a process, so it marks all unfinished runs of the former
//! definitions. It ends only the queued ones, like the retry of `remind`. The leader skips the
//! others if they have not started.

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::callback::is_callback;

use super::Job;
use crate::store::record::{Ending, FinalState, JobPut, Reason};
use crate::store::runs::fires::Killed;
use crate::store::{State, StateChange};

impl Job {
    /// Returns the runs to withdraw when `spec` becomes the definition of the job. Runs that
    /// already have this definition are spared. Otherwise, a request that is sent twice would
    /// withdraw the call that it asked for the first time.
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
    pub fn is_postponed_from(&self, due: Second) -> bool {
        is_callback(&self.spec) && one_off_time(&self.timing.schedule) > Some(due)
    }
}

impl State {
    pub(in crate::store) fn put_and_withdraw(
        &mut self,
        put: JobPut,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let change = self.put_job(put, index, wall);
        let StateChange::JobPut(id) = change else { return change };
        let Some(job) = self.job(id) else { return change };
        // The newest run comes first. Otherwise, ending an older run could release a newer one from
        // its queue before that one is withdrawn.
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
