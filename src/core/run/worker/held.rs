//! The runs that a worker has accepted.

use std::collections::BTreeMap;

use bellwether_base::ident::RunId;

use super::{HELD_MAX, HeldRun};
use crate::run::table::RunPhase;

/// The accepted runs, at most [`HELD_MAX`] of them.
#[derive(Debug, Default)]
pub(super) struct HeldRuns {
    runs: BTreeMap<RunId, HeldRun>,
    /// How many of them have ended. These have no process, but their output uses memory until the
    /// leader has settled them.
    ended: usize,
}

impl HeldRuns {
    /// Whether another run may be accepted if at most `running_max` of them may have a process.
    pub(super) fn has_room(&self, running_max: usize) -> bool {
        self.runs.len() < HELD_MAX && self.runs.len() - self.ended < running_max
    }

    pub(super) fn contains(&self, run: RunId) -> bool {
        self.runs.contains_key(&run)
    }

    pub(super) fn get(&self, run: RunId) -> Option<&HeldRun> {
        self.runs.get(&run)
    }

    /// A run, of which everything but the phase may be changed.
    pub(super) fn get_mut(&mut self, run: RunId) -> Option<&mut HeldRun> {
        self.runs.get_mut(&run)
    }

    /// All runs, in order of their ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (RunId, &HeldRun)> {
        self.runs.iter().map(|(&run, held)| (run, held))
    }

    /// Adds a run, or replaces what is known about it.
    pub(super) fn insert(&mut self, run: RunId, held: HeldRun) {
        self.remove(run);
        if has_ended(&held) {
            self.ended += 1;
        }
        self.runs.insert(run, held);
    }

    pub(super) fn remove(&mut self, run: RunId) -> Option<HeldRun> {
        let held = self.runs.remove(&run)?;
        if has_ended(&held) {
            self.ended -= 1;
        }
        Some(held)
    }

    /// Notes that a run must end. Returns whether it is here.
    pub(super) fn kill(&mut self, run: RunId) -> bool {
        self.get_mut(run).map(|held| held.killed = true).is_some()
    }
}

fn has_ended(held: &HeldRun) -> bool {
    matches!(held.phase, RunPhase::Ending(..) | RunPhase::Ended(..))
}
