//! Checks in every simulation that no server is ready for long while nothing can be committed.

use super::machine::{Machine, SECOND};
use super::world::World;

/// How long a server may take to find out that it has no majority that writes. A new leader
/// waits ten seconds for a voter, and two more until it records the silence.
const UNREADY_WITHIN: u64 = 15 * SECOND;
/// A server that has had no turn for this time was stopped or paused, and begins anew.
const TURNS_WITHIN: u64 = 3 * SECOND;

/// A time in which a server was ready, and had no majority of voters that write.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    since: u64,
    last_turn: u64,
}

impl World {
    /// Checks the machine `at` after a turn of its agent.
    pub(super) fn check_readiness(&mut self, at: usize) {
        let t = self.t;
        let before = self.machines[at].stall.take();
        let Some(node) = &self.machines[at].node else { return };
        let Some(config) = node.replica.consensus().config() else { return };
        let writes = |machine: &Machine| {
            machine.node.is_some() && machine.paused_until <= t && !machine.disk.is_found_full()
        };
        if config.voters.carried(|id| self.machines.iter().any(|it| it.id == id && writes(it))) {
            return;
        }
        if !node.view().not_ready().is_empty() {
            return;
        }
        let before = before.filter(|stall| t - stall.last_turn < TURNS_WITHIN);
        let since = before.map_or(t, |stall| stall.since);
        let name = &self.machines[at].name;
        assert!(t - since < UNREADY_WITHIN, "{name} is ready, and nothing commits");
        self.machines[at].stall = Some(Stall { since, last_turn: t });
    }
}
