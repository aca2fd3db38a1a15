//! Withdraws the runs of a one-off job that have not started, when a user moves the job, or changes
//! a callback with `?kill`. A *callback* is an HTTP job with a one-off time.
//!
//! Suppose the callback `remind` is due at 12:00. Its call fails, and a `Retry` record adds a
//! second run, which waits for its backoff. Meanwhile, a user moves `remind` to 13:00. The record
//! with that definition marks the second run as [`Killed::Withdrawn`]. The run ends as skipped, and
//! the next call is the one at 13:00. For `?kill`, the leader writes a `Withdrawal` record, which
//! does the same even if the time stays.
//!
//! A run that is already in progress continues, but gets no retry. It must continue because a
//! receiver may move the callback while it handles the call.
//!
//! The state does not know which runs have a process, so it marks all unfinished runs of the former
//! definitions. It ends only the queued ones, like the retry of `remind`. The leader skips the
//! others if they have not started.

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::SpecReader;
use bellwether_job::callback::is_callback;

use super::Job;
use crate::store::record::{Ending, FinalState, FireTrigger, JobPut, Reason};
use crate::store::runs::fires::{Fire, Killed};
use crate::store::{State, StateChange, rules};

impl Job {
    /// Returns the runs to withdraw when `spec` becomes the definition of the job. Runs that
    /// already have this definition are spared. Otherwise, a request that is sent twice would
    /// withdraw the call that it asked for the first time.
    pub fn runs_to_withdraw(&self, spec: &[u8]) -> Vec<RunId> {
        self.withdrawable_runs(|fire| *fire.spec != *spec && is_callback(&fire.spec))
    }

    /// The runs for another one-off time than the one that the job has now.
    fn runs_of_former_time(&self) -> Vec<RunId> {
        let Some(at) = one_off_time(&self.timing.schedule) else { return Vec::new() };
        if !self.timing.parent.is_empty() {
            return Vec::new();
        }
        self.withdrawable_runs(|fire| {
            let own = one_off_time(&SpecReader::new(&fire.spec).schedule().get());
            let is_child = !SpecReader::new(&fire.spec).parent_job().is_default();
            fire.trigger != FireTrigger::Manual && !is_child && own.is_some_and(|own| own != at)
        })
    }

    fn withdrawable_runs(&self, is_wanted: impl Fn(&Fire) -> bool) -> Vec<RunId> {
        let mut runs = Vec::new();
        for fire in self.open_fires().filter(|fire| is_wanted(fire)) {
            for id in fire.open_runs().chain(fire.owed_retries()) {
                if fire.run(id).is_some_and(|run| run.killed == Killed::No) {
                    runs.push(id);
                }
            }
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
        if let Some(job) = self.job(id) {
            self.withdraw(id, job.runs_to_withdraw(&job.spec), index, wall);
        }
        change
    }

    /// Withdraws the runs of the job `id` if it is a one-off job that has got another time.
    pub(in crate::store) fn withdraw_if_moved(&mut self, id: JobId, index: Index, wall: Wall) {
        if let Some(job) = self.job(id)
            && rules::move_withdraws_runs()
        {
            self.withdraw(id, job.runs_of_former_time(), index, wall);
        }
    }

    fn withdraw(&mut self, id: JobId, runs: Vec<RunId>, index: Index, wall: Wall) {
        // The newest run comes first. Otherwise, ending an older run could release a newer one from
        // its queue before that one is withdrawn.
        for run in runs.into_iter().rev() {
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
    }
}
