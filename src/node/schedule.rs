//! Keeps the scheduler up to date with the state. The leader decides by it what is due, and the
//! other servers show when jobs are due.

use bellwether_base::time::Now;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{State, StateChange};

use crate::local::Local;
use crate::replication::Replica;

/// When the jobs are due.
#[derive(Default)]
pub(crate) struct NodeSchedule {
    scheduler: Scheduler,
    /// Whether the scheduler has read all jobs. It does so when this node first knows a leader.
    is_read: bool,
}

impl NodeSchedule {
    pub(crate) fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    /// The scheduler, for the decisions of a leader.
    pub(crate) fn for_leader(&mut self) -> &mut Scheduler {
        &mut self.scheduler
    }

    pub(crate) fn is_read(&self) -> bool {
        self.is_read
    }

    /// Reads the schedules of all jobs.
    pub(crate) fn read(&mut self, local: &Local, state: &State, now: Now) {
        self.is_read = true;
        self.scheduler.become_leader(state, &*local.zones, now);
    }

    /// Reads the next schedules after a restore.
    pub(crate) fn step(&mut self, local: &Local, state: &State) {
        self.scheduler.step(state, &*local.zones, local.settings.read_at_once);
    }

    pub(crate) fn zones_changed(&mut self, local: &Local, state: &State) {
        if self.is_read {
            self.scheduler.zones_changed(state, &*local.zones);
        }
    }

    pub(crate) fn clock_jumped(&mut self, state: &State, now: Now) {
        self.scheduler.clock_jumped(state, now);
    }

    /// Follows the change that the last applied record has made.
    pub(crate) fn applied(
        &mut self,
        local: &Local,
        replica: &Replica,
        change: &StateChange,
        now: Now,
    ) {
        if !self.is_read {
            return;
        }
        let state = replica.state();
        self.scheduler.run_ended(state);
        match *change {
            StateChange::JobPut(job) => self.scheduler.job_put(state, job, &*local.zones),
            StateChange::JobDeleted(job) | StateChange::Completed(job, ..) => {
                self.scheduler.job_deleted(job);
            }
            StateChange::Claimed(job, _)
            | StateChange::Skipped(job)
            | StateChange::Silenced(job)
            | StateChange::Void(Some(job)) => {
                if !replica.unapplied().changes(job, state) {
                    self.scheduler.arm(state, job);
                }
            }
            StateChange::ClockCorrected => self.scheduler.clock_jumped(state, now),
            StateChange::Paused => self.scheduler.pause_changed(state),
            StateChange::Restored(_) => self.scheduler.jobs_restored(),
            StateChange::EpochStarted(_)
            | StateChange::Members
            | StateChange::Ended(..)
            | StateChange::Retried(..)
            | StateChange::Moved(..)
            | StateChange::Released(..)
            | StateChange::Killed(..)
            | StateChange::Cleared(_)
            | StateChange::Checkpoint
            | StateChange::Staged
            | StateChange::Noted
            | StateChange::Unlinked(_)
            | StateChange::Void(None) => {}
        }
    }
}
