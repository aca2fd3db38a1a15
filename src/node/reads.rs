//! Consistent reads: such a read sees every change that was answered before the read arrived.
//!
//! A leader serves the read after a majority has answered a heartbeat that was sent after the read
//! arrived. This proves that no other leader has answered a change before. Other servers ask the
//! leader up to which index the journal must be applied, wait until they have applied it, and
//! answer the read themselves. There are no leases, because they would depend on clocks.

use std::collections::BTreeMap;

use bellwether_api as api;
use bellwether_base::ident::{Index, NodeId, RequestId};
use bellwether_base::time::Mono;
use bellwether_consensus::cluster::READS_MAX;
use bellwether_http::Response;

use super::effect::PeerMessage;
use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{ClientRequest, Core, OUTCOME_WAIT, rules};

/// Most reads that are served at once, because each may take a step of work.
const SERVED_AT_ONCE: usize = 8;

/// The waiting reads, by the number that this node has assigned to each.
#[derive(Debug, Default)]
pub(super) struct Reads {
    next: u64,
    waiting: BTreeMap<u64, WaitingRead>,
    /// Since when reads have been left that could be served.
    backlog_since: Option<Mono>,
}

#[derive(Debug)]
struct WaitingRead {
    requester: Requester,
    wait: ReadWait,
    late_at: Mono,
}

#[derive(Debug)]
enum Requester {
    /// A client of this node.
    Client(ClientRequest),
    /// Another node, and its number for the read.
    Node(NodeId, u64),
    /// A client whose request changes nothing, and the response that it gets.
    Responded(RequestId, Response),
}

/// What a read waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReadWait {
    /// The index from this leader.
    Leader(NodeId),
    /// The proof that this node leads.
    Majority,
    /// The journal must be applied up to this index.
    Applied(Index),
}

impl Reads {
    /// No reads. `seed` decides the first number, so that a late answer to a read from before a
    /// restart does not match a new one.
    pub(super) fn new(seed: u64) -> Self {
        Self { next: seed >> 2, ..Self::default() }
    }

    /// When [`Core::serve_reads`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        // All reads have the same timeout, so the oldest one expires first.
        self.backlog_since.or(self.waiting.values().next().map(|waiting| waiting.late_at))
    }
}

impl Core {
    /// Begins a consistent read for a client.
    pub(super) fn read(&mut self, leader: Option<&Leader>, mut asked: ClientRequest) {
        if leader.is_none() && self.forwards.awaits_leader() {
            return self.wait_for_leader(asked);
        }
        asked.request.query.retain(|(key, _)| key != api::CONSISTENT);
        let wait = match (leader, self.known_leader(None)) {
            (Some(_), _) => ReadWait::Majority,
            (None, Some((other, _))) => ReadWait::Leader(other),
            (None, None) => return self.reply(asked.id, no_leader()),
        };
        self.wait_to_read(Requester::Client(asked), wait);
    }

    /// Sends a response that says how things are, and not what was changed, when it is certain that
    /// no other leader has changed them before.
    pub(super) fn reply_when_certain(&mut self, id: RequestId, response: Response) {
        self.wait_to_read(Requester::Responded(id, response), ReadWait::Majority);
    }

    /// Lets a read wait until the restore that is being applied is in force.
    pub(super) fn read_after_restore(&mut self, asked: ClientRequest) {
        let restore = Index(self.state.applied().0 + 1);
        self.wait_to_read(Requester::Client(asked), ReadWait::Applied(restore));
    }

    /// Another node asks up to which index a consistent read must see the journal.
    pub(super) fn read_requested(&mut self, leads: bool, from: NodeId, theirs: u64) {
        if leads {
            self.wait_to_read(Requester::Node(from, theirs), ReadWait::Majority);
        } else {
            self.send(from, PeerMessage::ReadAt(theirs, None));
        }
    }

    /// Handles the leader's answer about a read.
    pub(super) fn read_index_received(&mut self, from: NodeId, number: u64, index: Option<Index>) {
        let waiting = self.reads.waiting.get(&number);
        if waiting.is_some_and(|waiting| waiting.wait == ReadWait::Leader(from)) {
            self.read_confirmed(number, index);
        }
    }

    /// Handles the index that was committed when the read arrived; `None` if no leader could
    /// confirm one.
    pub(super) fn read_confirmed(&mut self, number: u64, index: Option<Index>) {
        let Some(waiting) = self.reads.waiting.get_mut(&number) else { return };
        match (&waiting.requester, index) {
            (Requester::Responded(..), _) => {
                let waiting = self.reads.waiting.remove(&number);
                if let Some(Requester::Responded(id, response)) = waiting.map(|read| read.requester)
                {
                    self.reply(id, if index.is_some() { response } else { no_leader() });
                }
            }
            (&Requester::Node(to, theirs), _) => {
                self.reads.waiting.remove(&number);
                self.send(to, PeerMessage::ReadAt(theirs, index));
            }
            (Requester::Client(_), Some(index)) => waiting.wait = ReadWait::Applied(index),
            (Requester::Client(asked), None) => {
                let id = asked.id;
                self.reads.waiting.remove(&number);
                self.reply(id, no_leader());
            }
        }
    }

    /// Serves the reads whose index is applied, and refuses those that have waited too long.
    pub(super) fn serve_reads(&mut self, mut leader: Option<&mut Leader>) {
        let applied = self.state.applied();
        let now = self.now.mono;
        let is_seen = |wait| matches!(wait, ReadWait::Applied(index) if index <= applied);
        // A large restore may take longer to apply than a read usually waits.
        let goes_on = |wait| matches!(wait, ReadWait::Applied(_)) && self.state.is_applying();
        let is_late = |waiting: &WaitingRead| waiting.late_at <= now && !goes_on(waiting.wait);
        let known = self.known_leader(leader.as_deref()).map(|(node, _)| node);
        let is_orphan = |wait| matches!(wait, ReadWait::Leader(asked) if known != Some(asked));
        let is_due = |waiting: &WaitingRead| {
            is_seen(waiting.wait) || is_orphan(waiting.wait) || is_late(waiting)
        };
        let due = self.reads.waiting.iter().filter(|(_, waiting)| is_due(waiting));
        let due: Vec<u64> = due.map(|(&number, _)| number).take(SERVED_AT_ONCE).collect();
        self.reads.backlog_since = (due.len() == SERVED_AT_ONCE).then_some(now);
        for number in due {
            match self.reads.waiting.remove(&number) {
                Some(WaitingRead { requester: Requester::Client(mut asked), wait, .. }) => {
                    if is_seen(wait) {
                        self.request(leader.as_deref_mut(), asked);
                    } else if is_orphan(wait) {
                        asked.request.query.push((api::CONSISTENT.into(), String::new()));
                        self.request(leader.as_deref_mut(), asked);
                    } else {
                        self.reply(asked.id, no_leader());
                    }
                }
                Some(WaitingRead { requester: Requester::Responded(id, _), .. }) => {
                    self.reply(id, no_leader());
                }
                // The other node has its own timeout.
                Some(WaitingRead { requester: Requester::Node(..), .. }) | None => {}
            }
        }
    }

    /// Adds a waiting read, and requests the index that it waits for. Refuses it if there are too
    /// many.
    fn wait_to_read(&mut self, requester: Requester, wait: ReadWait) {
        if self.reads.waiting.len() >= READS_MAX {
            return match requester {
                Requester::Client(asked) => {
                    self.reply(asked.id, overloaded_by("too many reads are waiting"));
                }
                Requester::Node(to, theirs) => self.send(to, PeerMessage::ReadAt(theirs, None)),
                Requester::Responded(id, _) => {
                    self.reply(id, overloaded_by("too many reads are waiting"));
                }
            };
        }
        self.reads.next += 1;
        let number = self.reads.next;
        let late_at = self.now.mono + OUTCOME_WAIT;
        self.reads.waiting.insert(number, WaitingRead { requester, wait, late_at });
        match wait {
            ReadWait::Leader(leader) => self.send(leader, PeerMessage::ReadIndex(number)),
            ReadWait::Majority if rules::read_needs_majority() => {
                self.consensus.read(number, self.now);
            }
            ReadWait::Majority => self.read_confirmed(number, Some(self.state.applied())),
            ReadWait::Applied(_) => {}
        }
    }
}

fn no_leader() -> Response {
    let sentence = "no leader has responded, so the data may be stale; try again in a moment";
    api::unavailable(api::ErrorCode::NoLeader, sentence)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Input;
    use crate::testing::{answered, every_second, node_after, records_of, sync};

    #[test]
    fn many_reads_that_are_due_together_are_answered_in_several_turns() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        let now = node.core.now;
        for _ in 0..=SERVED_AT_ONCE {
            let requester = Requester::Responded(RequestId(1), no_leader());
            node.core.wait_to_read(requester, ReadWait::Applied(Index(0)));
        }
        for (count, timeout) in [(SERVED_AT_ONCE, Some(now.mono)), (1, None)] {
            node.handle(Input::Tick, now);
            assert_eq!(answered(&mut node).len(), count);
            assert_eq!(node.core.reads.poll_timeout(), timeout);
        }
    }
}
