//! The intervals and time limits of the protocol, and the timers of one node.

use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;

/// The protocol period: in each one, a random member and the neighbour are probed (SWIM, section
/// 3.1).
pub(super) const PROBE_EVERY: Duration = Duration::from_secs(1);
/// A member that does not respond is pinged again after this time, a quarter of the period.
pub(super) const PING_EVERY: Duration = Duration::from_millis(250);
/// How long a member stays a suspect in a small cluster, see [`suspicion_among`].
const SUSPICION: Duration = Duration::from_secs(4);
/// While updates are waiting, the node sends them to a few members this often, in datagrams that
/// contain only updates.
pub(super) const SPREAD_EVERY: Duration = Duration::from_millis(200);
/// How often member lists are exchanged with a random member.
pub(super) const LIST_EVERY: Duration = Duration::from_secs(30);
/// How often member lists are exchanged with a dead member and with a join address.
pub(super) const RECONNECT_EVERY: Duration = Duration::from_mins(1);
/// How often a join address is tried while no member is known.
pub(super) const JOIN_EVERY: Duration = Duration::from_secs(1);
/// Missing descriptions are requested again after this time.
pub(super) const QUERY_EVERY: Duration = Duration::from_secs(1);
/// The pause before the next request when descriptions have just arrived.
pub(super) const QUERY_PAUSE: Duration = Duration::from_millis(50);
/// A live member without a description is removed after this time, because it may not exist.
pub(super) const UNDESCRIBED: Duration = Duration::from_mins(1);
/// The time between two rounds in which a node announces that it leaves.
pub(super) const LEAVE_EVERY: Duration = Duration::from_millis(200);
/// A member that is dead or has left is removed after this time.
pub(super) const REMOVE_AFTER: Duration = Duration::from_hours(24);
/// If a timer of a node fires this late, the node was suspended and has missed responses.
pub(super) const LATE: Duration = Duration::from_millis(500);
/// Messages of other clusters are reported once in this time.
pub(super) const FOREIGN_EVERY: Duration = Duration::from_hours(1);

/// How long a suspicion lasts in a cluster of `nodes` nodes: 4·max(1, log10 n) s, rounded down to
/// half a second.
pub(super) fn suspicion_among(nodes: usize) -> Duration {
    // `f64::log10` would make each process load libm.
    const STEPS: u32 = 8;
    SUSPICION * (nodes.max(10) as u128).saturating_pow(STEPS).ilog10() / STEPS
}

/// A random duration between 0 and `whole`.
pub(super) fn part_of(whole: Duration, rng: &mut Rng) -> Duration {
    let nanos = u64::try_from(whole.as_nanos()).unwrap_or(u64::MAX);
    Duration::from_nanos(rng.below(nanos.max(1)))
}

/// What a timer starts. Timers that are due together fire in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Timer {
    Probe,
    Ping,
    Spread,
    Query,
    List,
    Reconnect,
    Join,
    Leave,
}

/// At most one deadline for each [`Timer`].
#[derive(Debug, Default)]
pub(super) struct GossipTimers(BTreeMap<Timer, Mono>);

impl GossipTimers {
    pub(super) fn arm(&mut self, timer: Timer, at: Mono) {
        self.0.insert(timer, at);
    }

    pub(super) fn disarm(&mut self, timer: Timer) {
        self.0.remove(&timer);
    }

    pub(super) fn is_armed(&self, timer: Timer) -> bool {
        self.0.contains_key(&timer)
    }

    pub(super) fn next(&self) -> Option<Mono> {
        self.0.values().copied().min()
    }

    /// Removes and returns the earliest timer that is due at `now`.
    pub(super) fn pop_due(&mut self, now: Mono) -> Option<Timer> {
        let (&timer, &at) = self.0.iter().min_by_key(|&(_, at)| at)?;
        if at > now {
            return None;
        }
        self.disarm(timer);
        Some(timer)
    }
}
