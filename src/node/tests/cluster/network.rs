//! The simulated network between the machines, which delays, loses, duplicates and reorders
//! messages, and cuts connections.
//!
//! All of this can happen to messages of the consensus. Messages of sessions and forwarded requests
//! arrive in order, as over a TCP connection. They wait while two nodes can't reach each other, and
//! are lost if the connection breaks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_base::rng::Rng;

use super::machine::{MS, NEVER, SECOND};
use crate::PeerMessage;

/// Most messages that wait in a connection. If there are more, the connection breaks.
const STREAM_MAX: usize = 4_000;
/// How long a message waits before it is sent again, while the connection is cut.
const AGAIN: u64 = 150 * MS;

/// From one machine to another.
pub(super) type Way = (usize, usize);

/// The faults of the network. Each value n means one of n messages; 0 means never.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Weather {
    pub(super) loss: u64,
    pub(super) twice: u64,
    /// The messages that are delayed by up to a second.
    pub(super) late: u64,
    /// The messages that arrive a second time after up to two minutes.
    pub(super) replay: u64,
}

pub(super) struct Network {
    rng: Rng,
    pub(super) weather: Weather,
    seq: u64,
    loose: BTreeMap<(u64, u64), (Way, PeerMessage)>,
    streams: BTreeMap<Way, VecDeque<(u64, PeerMessage)>>,
    /// When the first message of each connection arrives.
    fronts: BTreeSet<(u64, Way)>,
    /// Connections on which no message arrives, and until when.
    cuts: BTreeMap<Way, u64>,
    /// The number of broken connections. The next message opens a new one.
    pub(super) broken: u64,
}

impl Network {
    pub(super) fn new(rng: Rng, weather: Weather) -> Self {
        Self {
            rng,
            weather,
            seq: 0,
            loose: BTreeMap::new(),
            streams: BTreeMap::new(),
            fronts: BTreeSet::new(),
            cuts: BTreeMap::new(),
            broken: 0,
        }
    }

    pub(super) fn send(&mut self, way: Way, message: PeerMessage, t: u64) {
        let envelope = match message {
            PeerMessage::Consensus(envelope) => envelope,
            message => return self.stream(way, message, t),
        };
        if self.has(self.weather.loss) || self.is_cut(way, t) {
            return;
        }
        if self.has(self.weather.twice) {
            let again = t + self.rng.below(300 * MS);
            self.push(again, way, PeerMessage::Consensus(envelope.clone()));
        }
        if self.has(self.weather.replay) {
            let again = t + self.rng.below(120 * SECOND);
            self.push(again, way, PeerMessage::Consensus(envelope.clone()));
        }
        let at = t + self.delay();
        self.push(at, way, PeerMessage::Consensus(envelope));
    }

    fn push(&mut self, at: u64, way: Way, message: PeerMessage) {
        self.seq += 1;
        self.loose.insert((at, self.seq), (way, message));
    }

    fn stream(&mut self, way: Way, message: PeerMessage, t: u64) {
        let delay = self.delay();
        let queue = self.streams.entry(way).or_default();
        if queue.len() >= STREAM_MAX {
            return self.break_both(way);
        }
        let at = queue.back().map_or(0, |&(at, _)| at + 1).max(t + delay);
        if queue.is_empty() {
            self.fronts.insert((at, way));
        }
        queue.push_back((at, message));
    }

    fn delay(&mut self) -> u64 {
        let most = if self.has(self.weather.late) { SECOND } else { 3 * MS };
        MS / 10 + self.rng.below(most)
    }

    fn has(&mut self, one_in: u64) -> bool {
        one_in > 0 && self.rng.chance(1, one_in)
    }

    /// When the next message arrives.
    pub(super) fn next(&self) -> u64 {
        let loose = self.loose.keys().next().map_or(NEVER, |&(at, _)| at);
        self.fronts.first().map_or(NEVER, |&(at, _)| at).min(loose)
    }

    /// The message that arrives at `t`, unless it is lost or has to wait. `waits` returns the time
    /// until which a machine accepts no messages.
    pub(super) fn arrive(
        &mut self,
        t: u64,
        waits: &dyn Fn(usize) -> u64,
    ) -> Option<(Way, PeerMessage)> {
        if let Some((&key, _)) = self.loose.first_key_value().filter(|((at, _), _)| *at <= t) {
            let (way, message) = self.loose.remove(&key)?;
            let until = waits(way.1);
            if until > t {
                self.push(until, way, message);
                return None;
            }
            return if self.is_cut(way, t) { None } else { Some((way, message)) };
        }
        let due = self.fronts.range(..=(t, (usize::MAX, usize::MAX)));
        let (at, way) = due.copied().min_by_key(|&(_, way)| way)?;
        self.fronts.remove(&(at, way));
        let cut = if self.is_cut(way, t) { t + AGAIN } else { t };
        let until = waits(way.1).max(cut);
        let queue = self.streams.get_mut(&way)?;
        if until > t {
            if let Some(front) = queue.front_mut() {
                front.0 = until;
                self.fronts.insert((until, way));
            }
            return None;
        }
        let message = queue.pop_front().map(|(_, message)| (way, message));
        self.fronts.extend(queue.front().map(|&(at, _)| (at, way)));
        message
    }

    pub(super) fn is_cut(&self, way: Way, t: u64) -> bool {
        self.cuts.get(&way).is_some_and(|&until| until > t)
    }

    pub(super) fn cut(&mut self, way: Way, until: u64) {
        let own = self.cuts.entry(way).or_default();
        *own = until.max(*own);
    }

    /// Cuts those machines off from the others.
    pub(super) fn part(&mut self, side: &BTreeSet<usize>, count: usize, until: u64) {
        for a in 0..count {
            for b in 0..count {
                if side.contains(&a) != side.contains(&b) {
                    self.cut((a, b), until);
                }
            }
        }
    }

    /// Breaks the connection between two machines.
    pub(super) fn break_both(&mut self, (a, b): Way) {
        for way in [(a, b), (b, a)] {
            let queue = self.streams.remove(&way);
            let front = queue.as_ref().and_then(VecDeque::front);
            if let Some(&(at, _)) = front {
                self.fronts.remove(&(at, way));
            }
        }
        self.broken += 1;
    }

    /// Breaks all connections of a machine, because its agent has died.
    pub(super) fn died(&mut self, machine: usize) {
        self.streams.retain(|&(a, b), _| a != machine && b != machine);
        self.fronts.retain(|&(_, (a, b))| a != machine && b != machine);
    }

    /// Ends all network faults. Also drops old messages, because an old message from a leader would
    /// make voters wait for that leader. Messages to a machine that was paused arrive from `t` on.
    pub(super) fn heal(&mut self, t: u64) {
        self.cuts.clear();
        self.loose.clear();
        self.weather = Weather::default();
        self.fronts.clear();
        for (&way, queue) in &mut self.streams {
            (t..).zip(queue.iter_mut()).for_each(|(soon, (at, _))| *at = soon.min(*at));
            self.fronts.extend(queue.front().map(|&(at, _)| (at, way)));
        }
    }
}
