//! The runs that a worker has accepted.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;

use super::{HELD_MAX, HeldRun};
use crate::run::table::RunPhase;

/// The accepted runs, at most [`HELD_MAX`] of them.
#[derive(Debug, Default)]
pub(super) struct HeldRuns {
    runs: BTreeMap<RunId, HeldRun>,
    /// How many of them have ended. These have no process, but their output uses memory until the
    /// leader has settled them.
    ended: usize,
    /// The deadlines of those that wait for the disk or for a launcher.
    deadlines: BTreeSet<(Mono, RunId)>,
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

    /// A run, of which everything but the phase and the deadline may be changed.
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
        if held.is_unrequested() && !held.is_withdrawn {
            self.deadlines.insert((held.deadline, run));
        }
        self.runs.insert(run, held);
    }

    pub(super) fn remove(&mut self, run: RunId) -> Option<HeldRun> {
        let held = self.runs.remove(&run)?;
        if has_ended(&held) {
            self.ended -= 1;
        }
        self.deadlines.remove(&(held.deadline, run));
        Some(held)
    }

    /// The first deadline of a run whose process was not requested yet.
    pub(super) fn next_deadline(&self) -> Option<(Mono, RunId)> {
        self.deadlines.first().copied()
    }

    /// Withdraws a run whose process was not requested yet. Returns whether there is one.
    pub(super) fn withdraw(&mut self, run: RunId) -> bool {
        let Some(held) = self.runs.get_mut(&run).filter(|held| held.is_unrequested()) else {
            return false;
        };
        held.is_withdrawn = true;
        self.deadlines.remove(&(held.deadline, run));
        true
    }

    /// Lets a withdrawn run start until `deadline`. Returns whether there is one.
    pub(super) fn renew(&mut self, run: RunId, deadline: Mono) -> bool {
        let Some(held) = self.runs.get_mut(&run).filter(|held| held.is_withdrawn) else {
            return false;
        };
        held.is_withdrawn = false;
        held.deadline = deadline;
        self.deadlines.insert((deadline, run));
        true
    }

    /// Notes that a run must end. Returns whether it is here.
    pub(super) fn kill(&mut self, run: RunId) -> bool {
        self.get_mut(run).map(|held| held.killed = true).is_some()
    }
}

fn has_ended(held: &HeldRun) -> bool {
    matches!(held.phase, RunPhase::Ending(..) | RunPhase::Ended(..))
}
