//! Forwards requests that only the leader can serve: changes, and most reads.
//!
//! The node that receives such a request authenticates and authorises the client, and forwards the
//! request to the leader. The answer contains the last record that the leader has applied. The node
//! answers the client only after it has applied this record itself, so that the client's next read
//! on this node sees the change.
//!
//! `pieces` carries long bodies, and `failover` settles the requests of a leader that is gone.

mod failover;
mod pieces;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api::types::ErrorBody;
use bellwether_api::{self as api, Caller, ErrorCode};
use bellwether_base::ident::{Epoch, Index, NodeId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::{Body, Method, Request, Response};

use super::effect::PeerMessage;
use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{ClientRequest, Core, OUTCOME_WAIT};

use failover::Failover;
use pieces::PassedBodies;

/// The oldest schema of records with which nodes know the field `X-Unchanged` of answers.
const UNCHANGED_SCHEMA: u16 = 4;
/// Most forwarded requests without an answer, and most that wait to be forwarded.
const FORWARDS_MAX: usize = 1_024;
/// Most forwarded reads without an answer, and the longest body that comes with such an answer.
/// Together they stay well below what a stream between nodes may hold.
const READS_AT_ONCE: usize = 64;
const WHOLE_MAX_BYTES: usize = 16 * 1024;
/// How long the answer to a read waits until this node has applied what it shows.
const CATCH_UP_WAIT: Duration = Duration::from_secs(1);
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
    /// Those of them that are reads whose answers may be sent in pieces.
    received_reads: BTreeSet<RequestId>,
    bodies: PassedBodies,
    failover: Failover,
    /// The reads that this node answers instead of the leader, and why.
    stale: BTreeMap<RequestId, ErrorCode>,
}

#[derive(Debug)]
struct Sent {
    asked: ClientRequest,
    leader: (NodeId, Epoch),
    late_at: Mono,
    effects: Effects,
    /// Whether a later epoch has begun, and the request could not be settled then.
    is_replaced: bool,
    /// The answer of a leader that has stepped down. It counts if no other leader follows.
    answer: Option<Response>,
}

/// What a forwarded request may have done, as far as this node has applied the journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effects {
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

    /// When [`Core::answer_forwarded`] and [`Core::settle_forwarded`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let sent = self.sent.values().map(|sent| sent.late_at).min();
        let held = self.held.iter().map(|held| held.late_at).min();
        let others = [self.bodies.poll_timeout(), self.failover.poll_timeout()];
        [sent, held].into_iter().chain(others).flatten().min()
    }

    /// Notes why this node answers the read `id` itself; `None` if it need not say so.
    pub(super) fn set_stale(&mut self, id: RequestId, why: Option<ErrorCode>) {
        match why {
            Some(why) => self.stale.insert(id, why),
            None => self.stale.remove(&id),
        };
    }

    /// Adds to the response what [`Forwards::set_stale`] has noted.
    pub(super) fn mark_stale(&mut self, id: RequestId, response: Response) -> Response {
        match self.stale.remove(&id).filter(|_| response.status != 503) {
            Some(why) => response.header(api::STALE_FIELD, why.name()),
            None => response,
        }
    }

    fn reads_sent(&self) -> usize {
        self.sent.values().filter(|sent| sent.effects == Effects::None).count()
    }
}

impl Core {
    /// Forwards a client's request to the leader, or refuses it if there is none.
    pub(super) fn forward(&mut self, asked: ClientRequest) {
        let effects = if is_read(&asked.request) { Effects::None } else { Effects::NoRecord };
        self.forward_with(asked, effects);
    }

    /// Does the same with a request that has these effects.
    pub(super) fn forward_with(&mut self, mut asked: ClientRequest, mut effects: Effects) {
        let is_crowded = effects == Effects::None && self.forwards.reads_sent() >= READS_AT_ONCE;
        if self.forwards.awaits_leader() || is_crowded {
            return self.wait_for_leader(asked);
        }
        if effects == Effects::NoRecord {
            if self.known_leader(None).is_some_and(|(leader, _)| self.checks_epoch(leader)) {
                api::add_key(&mut asked.request, self.identity.node, self.forwards.next + 1);
            } else {
                effects = Effects::Possible;
            }
        }
        if let Some((number, leader)) = self.send_to_leader(&asked) {
            let late_at = self.now.mono + OUTCOME_WAIT;
            let sent = Sent { asked, leader, late_at, effects, is_replaced: false, answer: None };
            self.forwards.note_applied(self.state.applied());
            self.forwards.sent.insert(number, sent);
        }
    }

    /// Sends a client's request to the leader. Returns the number of the request, the leader and
    /// its epoch, or `None` if the request was refused.
    fn send_to_leader(&mut self, asked: &ClientRequest) -> Option<(u64, (NodeId, Epoch))> {
        let id = asked.id;
        let leader = self.known_leader(None).filter(|(_, epoch)| *epoch >= self.state.epoch());
        let Some(leader) = leader.filter(|_| !Self::is_forwarded(id)) else {
            let sentence = "there is no leader at the moment; try again in a moment";
            let sentence = self.host.obstacle().unwrap_or(sentence);
            self.reply(id, api::unavailable(ErrorCode::NoLeader, sentence));
            return None;
        };
        if self.forwards.sent.len() + self.forwards.bodies.sent() >= FORWARDS_MAX {
            self.reply(id, overloaded_by("too many changes are waiting for the leader"));
            return None;
        }
        let number = self.forwards.next + 1;
        let (mut peer, mut request) = api::forwarded(asked.peer.clone(), (*asked.request).clone());
        if self.checks_epoch(leader.0) {
            request.headers.push(api::EPOCH_FIELD, leader.1.to_string().as_str());
        } else {
            peer =
                api::for_older_leader(peer).map_err(|error| self.reply(id, error.into())).ok()?;
        }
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

    /// Whether `node`, as a leader, refuses the requests that were meant for another epoch. Such a
    /// node also knows scopes and all roles.
    fn checks_epoch(&self, node: NodeId) -> bool {
        self.state.member(node).is_some_and(|member| member.schema >= api::FORWARD_SCHEMA)
    }

    /// Refuses a request of another node, unless this node leads in the epoch that it was meant
    /// for. Returns all other requests.
    pub(super) fn refuse_misdirected(
        &mut self,
        leader: Option<&Leader>,
        asked: ClientRequest,
    ) -> Option<ClientRequest> {
        let is_meant = |leader: &Leader| {
            let epoch = asked.request.headers.get(api::EPOCH_FIELD);
            epoch.is_none_or(|epoch| epoch == leader.epoch.to_string())
        };
        if !Self::is_forwarded(asked.id) || leader.is_some_and(is_meant) {
            return Some(asked);
        }
        self.reply(asked.id, no_leader(STEPPED_DOWN));
        None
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
        let is_room = forwards.received.len() + forwards.bodies.kept() < RECEIVED_MAX;
        self.forwards.received.insert(id, (from, number));
        if !is_room {
            return self.reply(id, overloaded_by("too many changes are waiting"));
        }
        if is_read(&request) && request.headers.get(api::EPOCH_FIELD).is_some() {
            self.forwards.received_reads.insert(id);
        }
        self.request(leader, ClientRequest { id, peer, request });
    }

    /// Sends the answer to the node that has forwarded the request. Returns the answer if the
    /// request was not forwarded.
    pub(super) fn answer_forwarder(&mut self, id: RequestId, answer: Response) -> Option<Response> {
        let Some((to, number)) = self.forwards.received.remove(&id) else { return Some(answer) };
        let is_read = self.forwards.received_reads.remove(&id);
        let answer = if is_read { self.keep_read((to, number), answer) } else { answer };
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
        let me = self.identity.node;
        let config = self.consensus.config_at();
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
        let now = self.now.mono;
        let sent = self.forwards.sent.get_mut(&number).filter(|sent| sent.leader.0 == from);
        let Some(sent) = sent else { return self.restore_answered((from, number), until, answer) };
        let is_repeatable = matches!(sent.effects, Effects::None | Effects::NoRecord);
        // The next leader's records may show that the change was made.
        let is_open = answer.status == 504 && sent.effects != Effects::Unrecorded;
        if is_open || (is_repeatable && has_no_leader(&answer)) {
            (sent.late_at, sent.answer) = (sent.late_at.min(now + api::LEADER_WAIT), Some(answer));
            return;
        }
        let Some(sent) = self.forwards.sent.remove(&number) else { return };
        let (answer, late_at) = match sent.effects {
            Effects::None => (self.pass_read((from, number), answer), now + CATCH_UP_WAIT),
            Effects::NoRecord | Effects::Possible | Effects::Unrecorded => {
                (answer, now + OUTCOME_WAIT)
            }
        };
        let request = sent.asked.id;
        self.forwards.held.push(ForwardedRequest { until, request, late_at, answer });
    }

    /// Sends the answers whose change is applied here, or that have waited too long.
    pub(super) fn answer_forwarded(&mut self) {
        let applied = self.state.applied();
        let now = self.now.mono;
        let is_due = |held: &mut ForwardedRequest| held.until <= applied || held.late_at <= now;
        let due: Vec<ForwardedRequest> = self.forwards.held.extract_if(.., is_due).collect();
        for ForwardedRequest { request, answer, .. } in due {
            self.reply(request, answer);
        }
        self.give_up_bodies();
    }
}

const STEPPED_DOWN: &str = "the node is no longer the leader";

fn no_leader(why: &str) -> Response {
    api::unavailable(ErrorCode::NoLeader, &format!("{why}; try again in a moment"))
}

fn has_no_leader(answer: &Response) -> bool {
    let (503, Body::Bytes(body)) = (answer.status, &answer.body) else { return false };
    let error = serde_json::from_slice::<ErrorBody>(body);
    error.is_ok_and(|error| error.code == ErrorCode::NoLeader.name())
}

/// The only GET route that changes something is never forwarded.
fn is_read(request: &Request) -> bool {
    matches!(request.method, Method::Get | Method::Head)
}

#[cfg(test)]
mod tests;
