//! Consistent reads: such a read sees every change that was confirmed before the read arrived.
//!
//! A leader serves the read after a majority has responded to a heartbeat that was sent after the
//! read arrived. This proves that no other leader has confirmed a change before. Other servers ask
//! the leader up to which index the journal must be applied, wait until they have applied it, and
//! serve the read themselves. There are no leases, because they would depend on clocks.

use std::collections::BTreeMap;

use bellwether_api as api;
use bellwether_base::ident::{Index, NodeId, RequestId};
use bellwether_base::time::{Mono, Now};
use bellwether_consensus::cluster::READS_MAX;
use bellwether_http::Response;

use super::Responder;
use super::table::{ClientRequest, Wait};
use crate::effect::PeerMessage;
use crate::replication::Replica;
use crate::unavailable::{no_leader, overloaded_by};
use crate::{OUTCOME_WAIT, rules};

/// Most reads that are served at once, because each may take a step of work.
const SERVED_AT_ONCE: usize = 8;

/// The waiting reads, by the number that this node has assigned to each.
#[derive(Debug, Default)]
pub(super) struct Reads {
    last_number: u64,
    waiting: BTreeMap<u64, WaitingRead>,
    /// Since when reads have been left that could be served.
    backlog_since: Option<Mono>,
}

#[derive(Clone, Copy, Debug)]
struct WaitingRead {
    requester: Requester,
    wait: ReadWait,
    late_at: Mono,
}

#[derive(Clone, Copy, Debug)]
enum Requester {
    /// A client of this node.
    Client(RequestId),
    /// Another node, and its number for the read.
    Node(NodeId, u64),
}

/// The number of a read for which the consensus must prove that this node leads, if there is one.
#[must_use]
#[derive(Debug)]
pub(crate) struct Unconfirmed(Option<u64>);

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

impl Unconfirmed {
    /// Lets the consensus begin with the proof.
    pub(crate) fn confirm(self, replica: &mut Replica, now: Now) {
        if let Some(number) = self.0 {
            replica.confirm_read(number, now);
        }
    }
}

impl Reads {
    pub(super) fn new(last_number: u64) -> Self {
        Self { last_number, ..Self::default() }
    }

    /// When [`Responder::due_reads`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        // All reads have the same timeout, so the oldest one expires first.
        self.backlog_since.or(self.waiting.values().next().map(|waiting| waiting.late_at))
    }
}

impl Responder<'_> {
    /// Begins a consistent read for a client.
    pub(crate) fn read(&mut self, mut client: ClientRequest) -> Unconfirmed {
        let wait = if self.view.leads() {
            ReadWait::Majority
        } else if self.requests.failover.awaits_leader() {
            self.wait_for_leader(client);
            return Unconfirmed(None);
        } else if let Some((leader, _)) = self.view.other_leader() {
            ReadWait::Leader(leader)
        } else {
            self.reply(client.id, maybe_stale());
            return Unconfirmed(None);
        };
        let id = client.id;
        client.request.query.retain(|(key, _)| key != api::CONSISTENT);
        self.requests.table.set_wait(id, Wait::Read(client));
        self.wait_to_read(Requester::Client(id), wait)
    }

    /// Sends a response that says how things are, and not what was changed, when it is certain that
    /// no other leader has changed them before.
    pub(crate) fn reply_when_certain(&mut self, id: RequestId, response: Response) -> Unconfirmed {
        self.requests.table.set_wait(id, Wait::Majority(response));
        self.wait_to_read(Requester::Client(id), ReadWait::Majority)
    }

    /// Lets a request wait until the next record is applied.
    pub(crate) fn read_after_next_record(&mut self, client: ClientRequest) {
        let id = client.id;
        let next = Index(self.view.state().applied().0 + 1);
        self.requests.table.set_wait(id, Wait::Read(client));
        self.add_read(Requester::Client(id), ReadWait::Applied(next));
    }

    /// Another node asks up to which index a consistent read must see the journal.
    pub(crate) fn read_requested(&mut self, from: NodeId, theirs: u64) -> Unconfirmed {
        if !self.view.leads() {
            self.effects.send(from, PeerMessage::ReadAt(theirs, None));
            return Unconfirmed(None);
        }
        self.wait_to_read(Requester::Node(from, theirs), ReadWait::Majority)
    }

    /// Handles the leader's response about a read.
    pub(crate) fn read_index_received(&mut self, from: NodeId, number: u64, index: Option<Index>) {
        let read = self.requests.reads.waiting.get(&number);
        if read.is_some_and(|read| read.wait == ReadWait::Leader(from)) {
            self.read_confirmed(number, index);
        }
    }

    /// Handles the index that was committed when the read arrived; `None` if no leader could
    /// confirm one.
    pub(crate) fn read_confirmed(&mut self, number: u64, index: Option<Index>) {
        let Some(read) = self.requests.reads.waiting.remove(&number) else { return };
        let id = match read.requester {
            Requester::Node(to, theirs) => {
                return self.effects.send(to, PeerMessage::ReadAt(theirs, index));
            }
            Requester::Client(id) => id,
        };
        let Some(index) = index else { return self.reply(id, maybe_stale()) };
        match self.requests.table.take_wait(id) {
            Wait::Majority(response) => self.reply(id, response),
            wait => {
                self.requests.table.set_wait(id, wait);
                let read = WaitingRead { wait: ReadWait::Applied(index), ..read };
                self.requests.reads.waiting.insert(number, read);
            }
        }
    }

    /// The numbers of the next reads that can be served, or that have waited too long. Pass each to
    /// [`Responder::finish_read`].
    pub(crate) fn due_reads(&mut self) -> Vec<u64> {
        let due = self.requests.reads.waiting.iter().filter(|(_, read)| self.is_due(read));
        let due: Vec<u64> = due.map(|(&number, _)| number).take(SERVED_AT_ONCE).collect();
        self.requests.reads.backlog_since =
            (due.len() == SERVED_AT_ONCE).then_some(self.view.now.mono);
        due
    }

    /// Returns a due read to be handled again, or refuses it if it has waited too long.
    pub(crate) fn finish_read(&mut self, number: u64) -> Option<ClientRequest> {
        let read = self.requests.reads.waiting.remove(&number)?;
        // Another node has its own timeout.
        let Requester::Client(id) = read.requester else { return None };
        match self.requests.table.take_request(id) {
            Some(client) if self.is_applied(read.wait) => Some(client),
            Some(mut client) if self.has_lost_leader(read.wait) => {
                client.request.query.push((api::CONSISTENT.into(), String::new()));
                Some(client)
            }
            Some(_) | None => {
                self.reply(id, maybe_stale());
                None
            }
        }
    }

    fn is_due(&self, read: &WaitingRead) -> bool {
        // A large restore may take longer to apply than a read usually waits.
        let goes_on = matches!(read.wait, ReadWait::Applied(_)) && self.view.replica.is_applying();
        let is_late = read.late_at <= self.view.now.mono && !goes_on;
        is_late || self.is_applied(read.wait) || self.has_lost_leader(read.wait)
    }

    fn is_applied(&self, wait: ReadWait) -> bool {
        matches!(wait, ReadWait::Applied(index) if index <= self.view.state().applied())
    }

    fn has_lost_leader(&self, wait: ReadWait) -> bool {
        let ReadWait::Leader(leader) = wait else { return false };
        self.view.known_leader().is_none_or(|(known, _)| known != leader)
    }

    /// Adds a waiting read, and requests the index that it waits for.
    fn wait_to_read(&mut self, requester: Requester, wait: ReadWait) -> Unconfirmed {
        let Some(number) = self.add_read(requester, wait) else { return Unconfirmed(None) };
        match wait {
            ReadWait::Leader(leader) => self.effects.send(leader, PeerMessage::ReadIndex(number)),
            ReadWait::Majority if rules::read_needs_majority() => return Unconfirmed(Some(number)),
            ReadWait::Majority => self.read_confirmed(number, Some(self.view.state().applied())),
            ReadWait::Applied(_) => {}
        }
        Unconfirmed(None)
    }

    /// Adds a waiting read, and returns its number. Refuses it if there are too many.
    fn add_read(&mut self, requester: Requester, wait: ReadWait) -> Option<u64> {
        let reads = &mut self.requests.reads;
        if reads.waiting.len() >= READS_MAX {
            match requester {
                Requester::Client(id) => {
                    self.reply(id, overloaded_by("too many reads are waiting"));
                }
                Requester::Node(to, theirs) => {
                    self.effects.send(to, PeerMessage::ReadAt(theirs, None));
                }
            }
            return None;
        }
        reads.last_number += 1;
        let late_at = self.view.now.mono + OUTCOME_WAIT;
        reads.waiting.insert(reads.last_number, WaitingRead { requester, wait, late_at });
        Some(reads.last_number)
    }
}

fn maybe_stale() -> Response {
    no_leader("no leader has responded, so the data may be stale")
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
        let now = node.now;
        for _ in 0..=SERVED_AT_ONCE {
            node.responder().add_read(Requester::Client(RequestId(1)), ReadWait::Applied(Index(0)));
        }
        for (count, timeout) in [(SERVED_AT_ONCE, Some(now.mono)), (1, None)] {
            node.handle(Input::Tick, now);
            assert_eq!(answered(&mut node).len(), count);
            assert_eq!(node.requests.reads.poll_timeout(), timeout);
        }
    }
}
