//! Runs that wait for the offset of their node, because their job has `spread`.
//!
//! Such a run is claimed at its due time, and hinders no other run until the leader releases it. It
//! then passes the admission like the run of a new claim. So on each node, the job behaves as it
//! would without `spread`, only later.

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Feature, Spread};

use super::fires::{Queue, Run, RunState};
use crate::store::record::{Claim, Ending, FinalState, Reason};
use crate::store::{Job, State};

impl State {
    /// When `node` is to start the run of `job` for the due time `due`.
    pub fn offset_start(&self, job: &Job, spread: Spread, node: NodeId, due: Second) -> Wall {
        let node_name = self.member(node).map_or("", |member| &member.name);
        due.wall() + spread.offset(&job.name, node_name)
    }

    /// The queued runs for `claim`; `None` unless it is for a due time of a job with `spread`.
    pub(super) fn offset_runs(&self, claim: &Claim, wall: Wall) -> Option<Vec<Run>> {
        let due = claim.decides()?;
        let job = self.job(claim.job)?;
        let spread = Spread::of(&job.spec)?;
        let mut runs = Vec::new();
        for &node in &claim.targets {
            let not_before = Some(self.offset_start(job, spread, node, due).max(wall));
            runs.push(Run { not_before, ..Run::new(node, 1, RunState::Queued(Queue::Offset)) });
        }
        Some(runs)
    }

    /// The end of a run that a suspension cancels before its offset. A suspension excuses only the
    /// due times within it. This run was due before the suspension began, so it is missed.
    /// Before [`Feature::OwedWork`], it is skipped.
    pub(super) fn cancellation(&self, wall: Wall) -> Ending {
        let end =
            if self.supports(Feature::OwedWork) { FinalState::Missed } else { FinalState::Skipped };
        Ending::decided(end, Reason::Suspended, wall)
    }

    /// Ends the runs of the job that wait for their offset, because an operator has suspended it. A
    /// run whose offset has already passed without a release, as on a full disk, is missed even
    /// before [`Feature::OwedWork`].
    pub(super) fn cancel_offsets(&mut self, id: JobId, index: Index, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let mut overdue = Vec::new();
        let mut not_yet_due = Vec::new();
        for run in job.open_fires().flat_map(|fire| fire.runs_in(Queue::Offset)) {
            let start = job.execution(run).map(|execution| execution.recorded_start());
            if start.is_some_and(|start| start.second() < wall.second()) {
                overdue.push(run);
            } else {
                not_yet_due.push(run);
            }
        }
        let missed = Ending::decided(FinalState::Missed, Reason::Suspended, wall);
        self.end_queued(overdue, missed, index, wall);
        self.end_queued(not_yet_due, self.cancellation(wall), index, wall);
    }

    /// Ends the runs of all jobs that wait for their offset, because of a pause that does not
    /// defer.
    pub(in crate::store) fn cancel_all_offsets(&mut self, index: Index, wall: Wall) {
        let mut jobs: Vec<JobId> = self.open.values().copied().collect();
        jobs.sort_unstable();
        jobs.dedup();
        for id in jobs {
            self.cancel_offsets(id, index, wall);
        }
    }
}
