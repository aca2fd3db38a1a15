//! What a leader knows about one follower.

use std::collections::VecDeque;

use bellwether_base::ident::Index;
use bellwether_base::time::{Mono, Wall};

use super::message::EntryId;
use super::shape::LogShape;

/// Most Appends that are on their way to one follower.
pub(super) const IN_FLIGHT_MAX: usize = 8;
/// Most bytes of encoded records in one Append, unless a single record is larger.
pub const APPEND_MAX_BYTES: usize = 256 * 1024;

/// The clock of a follower is estimated from this many of its last responses.
const CLOCKS_KEPT: usize = 8;

/// How a leader sends records to a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Feed {
    /// One Append at a time, because it is not known yet up to which record the two journals agree.
    Probing,
    /// Several Appends at a time.
    Streaming,
    /// No Appends with records, because the follower needs a snapshot first.
    Snapshot,
}

/// One follower.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Follower {
    /// The next record to send.
    pub(super) next: Index,
    /// The last record that is known to be on its disk.
    pub(super) matched: Index,
    /// The newest heartbeat round to which it has responded.
    pub(super) round: u64,
    pub(super) feed: Feed,
    /// The last record of each Append that is on its way.
    in_flight: VecDeque<Index>,
    /// While probing: whether an Append was sent since the last response or heartbeat.
    pub(super) has_probed: bool,
    /// Whether it must get a heartbeat.
    pub(super) heartbeat_due: bool,
    /// The last commit index that was sent to it.
    pub(super) commit_sent: Index,
    /// When its last message arrived.
    pub(super) heard: Option<Mono>,
    /// For the last responses: its wall clock minus this node's monotonic one, in milliseconds.
    /// Each value is too low by the delay of the response.
    clocks: VecDeque<i64>,
}

impl Follower {
    /// A follower whose journal probably ends before `next`.
    pub(super) fn new(next: Index) -> Self {
        Self {
            next,
            matched: Index(0),
            round: 0,
            feed: Feed::Probing,
            in_flight: VecDeque::new(),
            has_probed: false,
            heartbeat_due: true,
            commit_sent: Index(0),
            heard: None,
            clocks: VecDeque::new(),
        }
    }

    /// A response has arrived, which was sent when its wall clock showed `wall`.
    pub(super) fn responded(&mut self, wall: Wall, now: Mono) {
        self.heard = Some(now);
        if self.clocks.len() >= CLOCKS_KEPT {
            self.clocks.pop_front();
        }
        self.clocks.push_back(wall.0.saturating_sub(millis(now)));
    }

    /// The present time of its wall clock, estimated from the response with the shortest delay.
    pub(super) fn clock(&self, now: Mono) -> Option<Wall> {
        let ahead = self.clocks.iter().max()?;
        Some(Wall(ahead.saturating_add(millis(now))))
    }

    /// Whether another Append may be sent now.
    pub(super) fn may_be_fed(&self) -> bool {
        match self.feed {
            Feed::Probing => !self.has_probed,
            Feed::Streaming => self.in_flight.len() < IN_FLIGHT_MAX,
            Feed::Snapshot => false,
        }
    }

    /// An Append with records up to `last` was sent.
    pub(super) fn sent(&mut self, last: Index) {
        self.has_probed = true;
        if self.feed == Feed::Streaming && last >= self.next {
            self.in_flight.push_back(last);
            self.next = Index(last.0 + 1);
        }
    }

    /// The follower has acknowledged the records up to `matched`.
    pub(super) fn acked(&mut self, matched: Index) {
        self.has_probed = false;
        self.matched = self.matched.max(matched);
        if self.feed == Feed::Snapshot && self.matched < self.next {
            // This only responds to a heartbeat. The snapshot has not arrived yet.
            return;
        }
        while self.in_flight.front().is_some_and(|&last| last <= self.matched) {
            self.in_flight.pop_front();
        }
        self.next = self.next.max(Index(self.matched.0 + 1));
        self.feed = Feed::Streaming;
    }

    /// The journals differ at `prev`: the follower has `found` there, and `first` is the first
    /// record of the same epoch.
    pub(super) fn conflicts(&mut self, prev: Index, found: EntryId, first: Index, log: &LogShape) {
        let is_old = prev <= self.matched || prev >= self.next;
        if !is_old {
            self.back_to(resume_at(prev, found, first, log).max(Index(self.matched.0 + 1)));
        }
    }

    /// Sends again what may have been lost.
    pub(super) fn restart(&mut self) {
        if self.feed == Feed::Streaming && !self.in_flight.is_empty() {
            self.back_to(Index(self.matched.0 + 1));
        }
    }

    /// The follower has started again. What it has acknowledged before no longer counts.
    pub(super) fn began_anew(&mut self) {
        if self.matched > Index(0) {
            self.back_to(Index(self.matched.0 + 1));
            self.matched = Index(0);
        }
    }

    fn back_to(&mut self, next: Index) {
        self.next = next;
        self.feed = Feed::Probing;
        self.has_probed = false;
        self.in_flight.clear();
    }
}

fn millis(at: Mono) -> i64 {
    i64::try_from(at.0 / 1_000_000).unwrap_or(i64::MAX)
}

/// The next record to send after a conflict: the first one that may differ. Skips a whole epoch at
/// a time.
fn resume_at(prev: Index, found: EntryId, first: Index, log: &LogShape) -> Index {
    let common = log.last_up_to(found.epoch);
    let below = if common.epoch == found.epoch {
        // Both have records of that epoch. They are the same, as far as both journals go.
        common.index.min(found.index)
    } else {
        // Only the follower has records of that epoch. It must remove all of them.
        Index(first.0.saturating_sub(1))
    };
    Index(below.0.min(prev.0.saturating_sub(1)) + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A leader treated each response of a follower that waits for a snapshot as a request for
    /// records. It had none to send, and sent another heartbeat instead. As soon as some messages
    /// were duplicated, this caused a storm of heartbeats.
    #[test]
    fn answers_of_a_follower_that_needs_a_snapshot_cause_no_heartbeats() {
        let mut peer = Follower::new(Index(10));
        peer.feed = Feed::Snapshot;
        for matched in [0, 9] {
            peer.acked(Index(matched));
            assert_eq!(peer.feed, Feed::Snapshot, "it has {matched}");
        }
        peer.acked(Index(30));
        assert_eq!((peer.feed, peer.next), (Feed::Streaming, Index(31)));
    }

    /// The estimated clock of a follower was behind by the delay of its response. The time by which
    /// the leader decides depends on this estimate, and went back.
    #[test]
    fn a_delayed_answer_does_not_change_the_estimated_clock() {
        let second = |at: u64| Mono(at * 1_000_000_000);
        let mut peer = Follower::new(Index(1));
        assert_eq!(peer.clock(second(1)), None);
        // Each row, in seconds: the time in the response, when it arrived, and the estimate after
        // that.
        for (showed, heard, shows) in [(100, 1, 100), (101, 4, 103), (104, 5, 104), (109, 6, 109)] {
            peer.responded(Wall(showed * 1_000), second(heard));
            assert_eq!(peer.clock(second(heard)), Some(Wall(shows * 1_000)));
        }
        // The clock is set back. The estimate follows after enough responses.
        (7..15).for_each(|at| peer.responded(Wall(at as i64 * 1_000), second(at)));
        assert_eq!(peer.clock(second(20)), Some(Wall(20_000)));
    }
}
