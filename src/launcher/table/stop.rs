//! What happens to the table when a launcher stops and another one takes its place.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::exec::order::{AbnormalEnd, EndCause, ListedRun};
use bellwether_base::ident::{Instance, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_sys::signal::FatalSignal;

use super::slot::{EndFailure, Failure, RunSlot, SlotState};
use super::{RUNS_MAX, RunTable};

/// The longest grace period of a run when the launcher is stopped.
pub const STOP_GRACE_MAX: Duration = Duration::from_mins(1);

impl RunTable {
    /// The table of a launcher that continues with these runs.
    pub(crate) fn resumed(instance: Instance, slots: Vec<(RunId, RunSlot)>) -> Self {
        let mut table = Self::new(instance);
        for (run, slot) in slots {
            table.tails_bytes += slot.kept_bytes();
            if !slot.is_over() {
                table.alive += 1;
            }
            if let Some(deadline) = slot.deadline {
                table.timers.arm(deadline, run);
            }
            table.slots.insert(run, slot);
        }
        table
    }

    /// The identity of the launcher.
    pub(crate) fn instance(&self) -> Instance {
        self.instance
    }

    /// A copy of all runs.
    pub(crate) fn slots(&self) -> Vec<(RunId, RunSlot)> {
        self.slots.iter().map(|(run, slot)| (*run, slot.clone())).collect()
    }

    /// The runs that have not ended.
    pub(crate) fn open_runs(&self) -> BTreeSet<RunId> {
        self.slots.iter().filter(|(_, slot)| !slot.is_over()).map(|(run, _)| *run).collect()
    }

    /// The runs whose processes are being ended, each with the signal of its present stage.
    pub(crate) fn signalled_runs(&self) -> Vec<(RunId, FatalSignal)> {
        let mut runs = Vec::new();
        for (&run, slot) in &self.slots {
            match slot.state {
                SlotState::Terminating(_) | SlotState::Lingering(..) => {
                    runs.push((run, FatalSignal::Terminate));
                }
                SlotState::Killed(_) => runs.push((run, FatalSignal::Kill)),
                _ => {}
            }
        }
        runs
    }

    /// Adds a run that has ended under an earlier launcher, and no agent has acknowledged. Ignores
    /// a run that had not ended.
    pub(crate) fn restore(&mut self, run: RunId, listed: ListedRun, now: Now) {
        if self.slots.len() < RUNS_MAX
            && let Some(slot) = RunSlot::restored(listed, now)
        {
            self.tails_bytes += slot.kept_bytes();
            self.slots.insert(run, slot);
        }
    }

    /// Whether a run has ended and the agent has not acknowledged that.
    pub(crate) fn has_unacknowledged_ends(&self) -> bool {
        self.slots.len() > self.alive
    }

    /// Ends all runs with the reason `why`, because the launcher is to stop. Pass no orders while
    /// it is stopping.
    pub(crate) fn stop(&mut self, why: AbnormalEnd, now: Now) {
        self.is_stopping = true;
        let latest = now.mono + STOP_GRACE_MAX;
        let runs: Vec<RunId> = self.slots.keys().copied().collect();
        for run in runs {
            let Some(slot) = self.slots.get_mut(&run) else { continue };
            slot.kill_grace = slot.kill_grace.min(STOP_GRACE_MAX);
            match slot.state {
                SlotState::Starting | SlotState::Running => self.stop_run(run, why, now),
                SlotState::Terminating(_) | SlotState::Lingering(..)
                    if slot.deadline.is_some_and(|at| at > latest) =>
                {
                    self.arm(run, latest);
                }
                SlotState::Terminating(_)
                | SlotState::Killed(_)
                | SlotState::Lingering(..)
                | SlotState::Draining(..)
                | SlotState::Ended(..)
                | SlotState::Failed(..) => {}
            }
        }
    }

    /// Ends one run as [`RunTable::stop`] does, unless it is being ended anyway.
    pub(crate) fn stop_run(&mut self, run: RunId, why: AbnormalEnd, now: Now) {
        if let Some(slot) = self.slots.get_mut(&run)
            && matches!(slot.state, SlotState::Starting | SlotState::Running)
        {
            slot.failure.get_or_insert(Failure::End(EndFailure { how: why, at: now.wall }));
            self.terminate(run, EndCause::Killed, now.mono);
        }
    }

    /// Ends the grace period of all runs that [`RunTable::stop`] has terminated.
    pub(crate) fn kill_at_once(&mut self, now: Mono) {
        for (run, signal) in self.signalled_runs() {
            if signal == FatalSignal::Terminate {
                self.arm(run, now);
            }
        }
    }
}
