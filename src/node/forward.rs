//! Forwards requests that only the leader can serve.
//!
//! The node that receives such a request authenticates and authorises the client, and forwards the
//! request to the leader. The answer contains the last record that the leader has applied. The node
//! answers the client only after it has applied this record itself, so that the client's next read
//! on this node sees the change.

mod restore;

use std::collections::BTreeMap;

use super::effect::{Level, PeerMessage};
use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{ClientRequest, Core, OUTCOME_WAIT};
use crate::api::{self, Caller};
use crate::http::{Body, Request, Response};
use crate::ident::{Epoch, Index, NodeId, RequestId};
use crate::time::Mono;

use restore::PassedRestores;

/// The oldest schema of records with which nodes know the field `X-Unchanged` of answers.
const UNCHANGED_SCHEMA: u16 = 4;
/// Most forwarded requests without an answer.
const FORWARDS_MAX: usize = 1_024;
/// If an answer is too long for a message, its header fields that are longer than this are dropped.
const KEPT_FIELD_MAX_BYTES: usize = 1_024;
/// Most requests of other nodes without an answer.
const RECEIVED_MAX: usize = 4_096;
/// Requests from other nodes get numbers from this one on. Requests from the shell have smaller
/// numbers.
const FIRST_RECEIVED: u64 = 1 << 63;

/// The requests that this node has forwarded, and those that other nodes have forwarded to it.
#[derive(Debug, Default)]
pub(super) struct Forwards {
    next: u64,
    /// Forwarded to a leader, by number.
    sent: BTreeMap<u64, Sent>,
    /// Answered by the leader, but this node has not applied the change yet.
    held: Vec<ForwardedRequest>,
    /// Requests from other nodes: the sender of each request, and the number that the sender uses
    /// for it.
    received: BTreeMap<RequestId, (NodeId, u64)>,
    restores: PassedRestores,
}

#[derive(Debug)]
struct Sent {
    request: RequestId,
    to: NodeId,
    late_at: Mono,
}

#[derive(Debug)]
struct ForwardedRequest {
    until: Index,
    request: RequestId,
    late_at: Mono,
    answer: Response,
}

impl Forwards {
    /// No requests. `seed` decides the first number, so that a late answer to a request from before
    /// a restart does not match a new one.
    pub(super) fn new(seed: u64) -> Self {
        Self { next: seed >> 2, ..Self::default() }
    }

    /// When [`Core::answer_forwarded`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let sent = self.sent.values().next().map(|sent| sent.late_at);
        let held = self.held.iter().map(|held| held.late_at).min();
        [sent, held, self.restores.poll_timeout()].into_iter().flatten().min()
    }
}

impl Core {
    /// Forwards a client's request to the leader, or refuses it if there is none.
    pub(super) fn forward(&mut self, asked: ClientRequest) {
        let (request, late_at) = (asked.id, self.now.mono + OUTCOME_WAIT);
        if let Some((number, (to, _))) = self.send_to_leader(asked) {
            self.forwards.sent.insert(number, Sent { request, to, late_at });
        }
    }

    /// Sends a client's request to the leader. Returns the number of the request, the leader and
    /// its epoch, or `None` if the request was refused.
    fn send_to_leader(&mut self, asked: ClientRequest) -> Option<(u64, (NodeId, Epoch))> {
        let ClientRequest { id, peer, request } = asked;
        let Some(leader) = self.known_leader(None).filter(|_| !Self::is_forwarded(id)) else {
            let sentence = "there is no leader at the moment; try again in a moment";
            let sentence = &self.host.obstacle().unwrap_or(sentence).to_owned();
            self.reply(id, api::unavailable(api::ErrorCode::NoLeader, sentence));
            return None;
        };
        if self.forwards.sent.len() + self.forwards.restores.sent() >= FORWARDS_MAX {
            self.reply(id, overloaded_by("too many changes are waiting for the leader"));
            return None;
        }
        let number = self.forwards.next + 1;
        let (peer, request) = api::forwarded(peer, *request);
        let message = PeerMessage::Forward(number, peer, Box::new(request));
        if message.frame(self.identity.node, self.consensus.config_at()).is_err() {
            let sentence = "this request is too large to forward; send it to the leader itself";
            self.reply(id, Response::error(413, "too_large", sentence));
            return None;
        }
        self.forwards.next = number;
        self.send(leader.0, message);
        Some((number, leader))
    }

    /// Whether another node has forwarded this request.
    pub(super) fn is_forwarded(id: RequestId) -> bool {
        id.0 >= FIRST_RECEIVED
    }

    /// Handles a request that another node has forwarded.
    pub(super) fn receive_forwarded(
        &mut self,
        leader: Option<&mut Leader>,
        from: NodeId,
        number: u64,
        peer: Caller,
        request: Box<Request>,
    ) {
        self.forwards.next += 1;
        let id = RequestId(FIRST_RECEIVED | self.forwards.next);
        let forwards = &self.forwards;
        let is_room = forwards.received.len() + forwards.restores.kept() < RECEIVED_MAX;
        self.forwards.received.insert(id, (from, number));
        match (is_room, leader) {
            (true, Some(leader)) => self.request(Some(leader), ClientRequest { id, peer, request }),
            (false, _) => self.reply(id, overloaded_by("too many changes are waiting")),
            (true, None) => {
                let sentence = "the node is no longer the leader; try again in a moment";
                self.reply(id, api::unavailable(api::ErrorCode::NoLeader, sentence));
            }
        }
    }

    /// Sends the answer to the node that has forwarded the request. Returns the answer if the
    /// request was not forwarded.
    pub(super) fn answer_forwarder(&mut self, id: RequestId, answer: Response) -> Option<Response> {
        let Some((to, number)) = self.forwards.received.remove(&id) else { return Some(answer) };
        let Response { status, mut headers, body } = answer;
        // An older node refuses the whole message if it does not know the name of a field.
        let schema = self.state.member(to).map_or(0, |member| member.schema);
        headers.retain(|(name, _)| schema >= UNCHANGED_SCHEMA || *name != "X-Unchanged");
        let body = match body {
            Body::Stream(stream) => {
                self.keep_results((to, number), stream);
                Body::Empty
            }
            Body::Bytes(_) | Body::Empty => body,
        };
        let applied = self.state.applied();
        let answer = |headers, body| {
            PeerMessage::Response(number, applied, Box::new(Response { status, headers, body }))
        };
        let message = answer(headers.clone(), body);
        let (me, config) = (self.identity.node, self.consensus.config_at());
        let fits = |message: &PeerMessage| message.frame(me, config).is_ok();
        let message = Some(message).filter(fits).unwrap_or_else(|| {
            // The status is kept, because it says whether the change was made.
            headers.retain(|(_, value)| value.len() <= KEPT_FIELD_MAX_BYTES);
            let sentence = "this is the status of the leader's response, but its body is too \
                            large to forward; check what was changed";
            answer(headers, Response::error(status, "answer_too_long", sentence).body)
        });
        self.send(to, message);
        None
    }

    /// Handles the leader's answer to a forwarded request.
    pub(super) fn forward_answered(
        &mut self,
        from: NodeId,
        number: u64,
        until: Index,
        answer: Response,
    ) {
        let is_meant = self.forwards.sent.get(&number).is_some_and(|sent| sent.to == from);
        let sent = if is_meant { self.forwards.sent.remove(&number) } else { None };
        let Some(Sent { request, late_at, .. }) = sent else {
            return self.restore_answered((from, number), until, answer);
        };
        self.forwards.held.push(ForwardedRequest { until, request, late_at, answer });
    }

    /// Sends the answers whose change is applied here, or that have waited too long.
    pub(super) fn answer_forwarded(&mut self) {
        let (applied, now) = (self.state.applied(), self.now.mono);
        let is_due = |held: &mut ForwardedRequest| held.until <= applied || held.late_at <= now;
        let due: Vec<ForwardedRequest> = self.forwards.held.extract_if(.., is_due).collect();
        for ForwardedRequest { request, answer, .. } in due {
            self.reply(request, answer);
        }
        while self.forwards.sent.values().next().is_some_and(|sent| sent.late_at <= now) {
            if let Some((_, sent)) = self.forwards.sent.pop_first() {
                self.log(Level::Warn, "the leader has not responded", Vec::new());
                self.reply(sent.request, api::outcome_unknown());
            }
        }
        self.give_up_restores();
    }
}

#[cfg(test)]
mod tests;
