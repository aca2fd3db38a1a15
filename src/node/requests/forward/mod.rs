//! Forwards requests that only the leader can serve: changes, and most reads.
//!
//! The node that receives such a request authenticates and authorises the client, and forwards the
//! request to the leader. The response contains the last record that the leader has applied. The
//! node responds to the client only after it has applied this record itself, so that the client's
//! next read on this node sees the change.
//!
//! `pieces` carries long bodies, and `failover` settles the requests of a leader that is gone.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_api::{self as api, ErrorCode};
use bellwether_base::ident::{Epoch, Index, NodeId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::{Body, Method, Request, Response};

use super::table::{ClientRequest, Forwarder, Origin, PeerRequest, Wait};
use super::{Requests, Responder};
use crate::OUTCOME_WAIT;
use crate::effect::{ForwardedRequest, ForwardedResponse, PeerMessage};
use crate::unavailable::{no_leader, overloaded_by, stepped_down};

/// Most forwarded requests without a response, and most that wait to be forwarded.
pub(super) const FORWARDS_MAX: usize = 1_024;
/// Most forwarded reads without a response. With the longest bodies that are sent whole, they stay
/// well below what a stream between nodes may hold.
pub(super) const READS_AT_ONCE: usize = 64;
/// How long the response to a read waits until this node has applied what it shows.
const CATCH_UP_WAIT: Duration = Duration::from_secs(1);
/// If a response is too long for a message, its header fields that are longer than this are
/// dropped.
const KEPT_FIELD_MAX_BYTES: usize = 1_024;
/// Most requests of other nodes without a response.
const RECEIVED_MAX: usize = 4_096;
/// Requests from other nodes get numbers from this one on. Requests from the agent have smaller
/// numbers.
const FIRST_RECEIVED: u64 = 1 << 63;

/// The requests that this node has forwarded.
#[derive(Debug, Default)]
pub(super) struct Forwards {
    /// The last number of a request that was sent or received.
    last_number: u64,
    /// Those that wait for the leader, by number.
    pub(super) sent: BTreeMap<u64, Sent>,
    /// Those whose responses show what this node has not applied yet.
    held: Vec<Held>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) id: RequestId,
    pub(super) leader: (NodeId, Epoch),
    pub(super) late_at: Mono,
    pub(super) impact: Impact,
    /// Whether a later epoch has begun, and the request could not be settled then.
    pub(super) is_replaced: bool,
}

/// What a forwarded request may have done, as far as this node has applied the journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Impact {
    /// It is a read.
    None,
    /// It is a change, and has caused no record so far.
    NoRecord,
    /// It may have caused a record, or may do so in a later epoch.
    Possible,
    /// No record shows what it does.
    Unrecorded,
}

#[derive(Debug)]
struct Held {
    id: RequestId,
    until: Index,
    late_at: Mono,
}

impl Forwards {
    pub(super) fn new(last_number: u64) -> Self {
        Self { last_number, ..Self::default() }
    }

    /// When [`Responder::release_held`] and [`Responder::settle_forwarded`] must be called at the
    /// latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let sent = self.sent.values().map(|sent| sent.late_at);
        sent.chain(self.held.iter().map(|held| held.late_at)).min()
    }

    /// Whether another read may be forwarded now.
    pub(super) fn has_room_for_read(&self) -> bool {
        self.sent.values().filter(|sent| sent.impact == Impact::None).count() < READS_AT_ONCE
    }
}

impl Requests {
    /// The node that has forwarded this request, and its number for it. `None` if the request is
    /// from a client of this node.
    pub(crate) fn forwarder(&self, id: RequestId) -> Option<PeerRequest> {
        self.table.forwarder(id).map(Forwarder::request)
    }

    /// Holds the leader's response until this node has applied the record `until`, at most until
    /// `late_at`.
    pub(super) fn hold(&mut self, id: RequestId, response: Response, until: Index, late_at: Mono) {
        self.table.set_wait(id, Wait::CatchUp(response));
        self.forwards.held.push(Held { id, until, late_at });
    }
}

impl Responder<'_> {
    /// Forwards a client's request to the leader, or refuses it if there is none.
    pub(crate) fn forward(&mut self, client: ClientRequest) {
        let impact = if is_read(&client.request) { Impact::None } else { Impact::NoRecord };
        self.forward_with(client, impact);
    }

    /// Does the same with a change that no record shows, so that it is never repeated.
    pub(crate) fn forward_once(&mut self, client: ClientRequest) {
        self.forward_with(client, Impact::Unrecorded);
    }

    fn forward_with(&mut self, mut client: ClientRequest, impact: Impact) {
        let is_crowded = impact == Impact::None && !self.requests.forwards.has_room_for_read();
        if self.requests.failover.awaits_leader() || is_crowded {
            return self.wait_for_leader(client);
        }
        if impact == Impact::NoRecord {
            let number = self.requests.forwards.last_number + 1;
            api::add_key(&mut client.request, self.view.local.me(), number);
        }
        let Some((number, leader)) = self.send_to_leader(&client) else { return };
        let id = client.id;
        let late_at = self.view.now.mono + OUTCOME_WAIT;
        self.requests.note_applied(self.view.state().applied());
        self.requests.table.set_wait(id, Wait::Leader(client, None));
        self.requests
            .forwards
            .sent
            .insert(number, Sent { id, leader, late_at, impact, is_replaced: false });
    }

    /// Sends a client's request to the leader. Returns the number of the request, the leader and
    /// its epoch, or `None` if the request was refused.
    pub(super) fn send_to_leader(
        &mut self,
        client: &ClientRequest,
    ) -> Option<(u64, (NodeId, Epoch))> {
        let number = self.requests.forwards.last_number + 1;
        match self.message_for_leader(client, number) {
            Ok((leader, message)) => {
                self.requests.forwards.last_number = number;
                self.effects.send(leader.0, message);
                Some((number, leader))
            }
            Err(refusal) => {
                self.reply(client.id, refusal);
                None
            }
        }
    }

    /// The leader with its epoch, and the message that forwards a request to it.
    fn message_for_leader(
        &self,
        client: &ClientRequest,
        number: u64,
    ) -> Result<((NodeId, Epoch), PeerMessage), Response> {
        let is_own = self.requests.table.forwarder(client.id).is_none();
        let leader = match self.view.other_leader() {
            Some(leader) if is_own && leader.1 >= self.view.state().epoch() => leader,
            Some(_) | None => {
                return Err(match self.view.health.host().obstacle() {
                    Some(obstacle) => api::unavailable(ErrorCode::NoLeader, obstacle),
                    None => no_leader("there is no leader at the moment"),
                });
            }
        };
        if self.requests.forwards.sent.len() + self.requests.bodies.sent() >= FORWARDS_MAX {
            return Err(overloaded_by("too many changes are waiting for the leader"));
        }
        let (caller, request) = api::forwarded(client.caller.clone(), (*client.request).clone());
        let forwarded = ForwardedRequest { caller, request, epoch: Some(leader.1) };
        let message = PeerMessage::Forward(number, Box::new(forwarded));
        if !self.fits(&message) {
            let message = "this request is too large to forward; send it to the leader itself";
            return Err(Response::error(413, "too_large", message));
        }
        Ok((leader, message))
    }

    fn fits(&self, message: &PeerMessage) -> bool {
        message.frame(self.view.local.me(), self.view.replica.consensus().config_at()).is_ok()
    }

    /// Adds a request that the node `from` has forwarded to the table, and returns it to be
    /// handled. `None` if it is refused.
    pub(crate) fn receive_forwarded(
        &mut self,
        from: NodeId,
        number: u64,
        forwarded: ForwardedRequest,
    ) -> Option<ClientRequest> {
        let ForwardedRequest { caller, request, epoch } = forwarded;
        let requests = &mut *self.requests;
        requests.forwards.last_number += 1;
        let id = RequestId(FIRST_RECEIVED | requests.forwards.last_number);
        let has_room = requests.table.of_nodes() + requests.bodies.kept() < RECEIVED_MAX;
        let takes_pieces = has_room && is_read(&request) && epoch.is_some();
        requests
            .table
            .open(id, Origin::Node(Forwarder { node: from, number, epoch, takes_pieces }));
        if !has_room {
            self.reply(id, overloaded_by("too many changes are waiting"));
            return None;
        }
        Some(ClientRequest { id, caller, request: Box::new(request) })
    }

    /// Refuses a request of another node, unless this node leads in the epoch that it was meant
    /// for. Returns whether it has refused it.
    pub(crate) fn refuse_misdirected(&mut self, id: RequestId) -> bool {
        let Some(forwarder) = self.requests.table.forwarder(id) else { return false };
        let is_meant = |own| forwarder.epoch.is_none_or(|epoch| epoch == own);
        if self.view.own_epoch.is_some_and(is_meant) {
            return false;
        }
        self.reply(id, stepped_down());
        true
    }

    /// Sends a response to the node that has forwarded the request.
    pub(super) fn reply_to_node(&mut self, forwarder: Forwarder, mut response: Response) {
        let Forwarder { node, number, .. } = forwarder;
        if forwarder.takes_pieces {
            response = self.keep_read(forwarder.request(), response);
        }
        if let Body::Stream(stream) = response.body {
            self.keep_results(forwarder.request(), stream);
            response.body = Body::Empty;
        }
        let applied = self.view.state().applied();
        let status = response.status;
        let mut headers = response.headers.clone();
        let mut message = PeerMessage::Response(number, applied, Box::new(response.into()));
        if !self.fits(&message) {
            // The status is kept, because it says whether the change was made.
            headers.retain(|(_, value)| value.len() <= KEPT_FIELD_MAX_BYTES);
            let why = "this is the status of the leader's response, but its body is too large to \
                       forward; check what was changed";
            let short = Response { headers, ..Response::error(status, "answer_too_long", why) };
            message = PeerMessage::Response(number, applied, Box::new(short.into()));
        }
        self.effects.send(node, message);
    }

    /// Handles the leader's response to a forwarded request. `until` is the last record that the
    /// leader had applied.
    pub(crate) fn leader_responded(
        &mut self,
        from: NodeId,
        number: u64,
        until: Index,
        forwarded: ForwardedResponse,
    ) {
        let ForwardedResponse { response, has_no_leader } = forwarded;
        let now = self.view.now.mono;
        let sent = self.requests.forwards.sent.get_mut(&number);
        let Some(sent) = sent.filter(|sent| sent.leader.0 == from) else {
            return self.restore_responded(PeerRequest { node: from, number }, until, response);
        };
        let Sent { id, impact, .. } = *sent;
        let is_repeatable = matches!(impact, Impact::None | Impact::NoRecord);
        // The next leader's records may show that the change was made.
        let is_open = response.status == 504 && impact != Impact::Unrecorded;
        if is_open || (is_repeatable && has_no_leader) {
            sent.late_at = sent.late_at.min(now + api::LEADER_WAIT);
            if let Some(client) = self.requests.table.take_request(id) {
                self.requests.table.set_wait(id, Wait::Leader(client, Some(response)));
            }
            return;
        }
        self.requests.forwards.sent.remove(&number);
        if impact == Impact::None {
            let response = self.pass_read(PeerRequest { node: from, number }, response);
            self.requests.hold(id, response, until, now + CATCH_UP_WAIT);
        } else {
            self.requests.hold(id, response, until, now + OUTCOME_WAIT);
        }
    }

    /// Sends the responses whose change is applied here, or that have waited too long.
    pub(crate) fn release_held(&mut self) {
        let applied = self.view.state().applied();
        let now = self.view.now.mono;
        let is_due = |held: &mut Held| held.until <= applied || held.late_at <= now;
        let due: Vec<Held> = self.requests.forwards.held.extract_if(.., is_due).collect();
        for Held { id, .. } in due {
            if let Wait::CatchUp(response) = self.requests.table.take_wait(id) {
                self.reply(id, response);
            }
        }
    }
}

/// The only GET route that changes something is never forwarded.
pub(super) fn is_read(request: &Request) -> bool {
    matches!(request.method, Method::Get | Method::Head)
}

#[cfg(test)]
mod tests;
