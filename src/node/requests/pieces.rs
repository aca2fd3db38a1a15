//! Bodies that are too long for one message: those of restores and of their results, and those of
//! the responses to reads.
//!
//! A restore is forwarded without its body. The leader asks for one piece of the body after
//! another, and only then does the follower read that piece from its client. Results come back in
//! the same way: the follower asks for the next piece when the client has taken the previous one.
//! No message is repeated. If one is lost, both nodes give up after [`PIECE_WAIT`] at the latest.

use std::time::Duration;

use bellwether_api as api;
use bellwether_base::ident::{Epoch, Index, RequestId, StreamId};
use bellwether_base::time::Mono;
use bellwether_http::{Body, BodyPiece, Response};

use super::table::{ClientRequest, PeerRequest};
use super::{Requests, Responder, Stream};
use crate::effect::{Effect, Level, PeerMessage, Produced};
use crate::unavailable::{no_leader, overloaded_by, stepped_down};
use crate::{OUTCOME_WAIT, PIECE_WAIT};

/// The longest body that is sent with the response to a read.
pub(super) const WHOLE_MAX_BYTES: usize = 16 * 1024;
/// The longest piece of results, and the most that a node asks for at once. Together they stay well
/// below what a stream between nodes may hold.
const PIECE_MAX_BYTES: usize = 96 * 1024;
pub(super) const PIECES_AT_ONCE: usize = 16;
/// Most bytes of complete responses that a leader keeps for other nodes.
pub(super) const KEPT_MAX_BYTES: usize = 64 * 1024 * 1024;
/// How long a node that no longer leads has for a piece. It may only have handed over.
const FORMER_LEADER_WAIT: Duration = Duration::from_secs(1);
/// The number of a piece that never exists. Asking for it makes the leader drop the results.
const NO_PIECE: u64 = u64::MAX;

/// The long bodies that pass through another node than the leader.
#[derive(Debug, Default)]
pub(super) struct LongBodies {
    /// The restores that this node has forwarded, and that have no response yet.
    sent: Vec<SentRestore>,
    /// The results that this node, the leader, keeps for other nodes.
    kept: Vec<KeptBody>,
}

#[derive(Debug)]
struct SentRestore {
    request: RequestId,
    to: PeerRequest,
    /// The epoch of the leader.
    epoch: Epoch,
    /// The number of pieces that were sent to the leader.
    pieces: u64,
    /// Whether the whole body was sent, so that the restore may take effect.
    is_whole: bool,
    late_at: Mono,
}

/// What a long response belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BodyKind {
    /// It is right only while the node that produces it leads.
    Read,
    Restore,
}

/// A body that this node gets from the leader, and passes on to its client.
#[derive(Debug)]
pub(super) struct PassedBody {
    from: PeerRequest,
    kind: BodyKind,
    /// The number of pieces that have arrived.
    pieces: u64,
    next: NextPiece,
}

#[derive(Debug)]
enum NextPiece {
    NotWanted,
    /// The client wants it, and too many other pieces are on their way.
    Queued,
    /// The leader is asked for it, and has time until then.
    Wanted(Mono),
    /// It is here; `None` if the leader can't send it.
    Here(Option<BodyPiece>),
}

#[derive(Debug)]
struct KeptBody {
    /// What is produced and not sent yet, and the stream that produces the rest, if there is any.
    bytes: Vec<u8>,
    stream: Option<StreamId>,
    to: PeerRequest,
    kind: BodyKind,
    /// Whether the other node waits for the next piece.
    is_wanted: bool,
    /// The number of pieces that were sent.
    pieces: u64,
    late_at: Mono,
}

impl LongBodies {
    /// How many restores are forwarded and have no response.
    pub(super) fn sent(&self) -> usize {
        self.sent.len()
    }

    /// The leader that has the restore `id`, and the number of the request there.
    pub(super) fn sent_to(&self, id: RequestId) -> Option<PeerRequest> {
        let sent = self.sent.iter().find(|sent| sent.request == id)?;
        Some(sent.to)
    }

    /// For how many requests this node keeps results for another node.
    pub(super) fn kept(&self) -> usize {
        self.kept.len()
    }

    fn kept_bytes(&self) -> usize {
        self.kept.iter().map(|kept| kept.bytes.len()).sum()
    }
}

impl Requests {
    /// When [`Responder::give_up_bodies`] must be called at the latest.
    pub(super) fn bodies_timeout(&self) -> Option<Mono> {
        let sent = self.bodies.sent.iter().map(|sent| sent.late_at);
        let kept = self.bodies.kept.iter().map(|kept| kept.late_at);
        let passed = self.streams.passed().filter_map(|passed| match passed.next {
            NextPiece::Wanted(late_at) => Some(late_at),
            NextPiece::NotWanted | NextPiece::Queued | NextPiece::Here(_) => None,
        });
        sent.chain(kept).chain(passed).min()
    }
}

impl Responder<'_> {
    /// Forwards a client's restore to the leader, or refuses it if there is none.
    pub(crate) fn forward_streamed(&mut self, client: ClientRequest) {
        // The body of a request with an unusual spelling of the path is complete.
        let request = client.id;
        let is_whole = !client.request.body.is_empty();
        if let Some((number, (leader, epoch))) = self.send_to_leader(&client) {
            let to = PeerRequest { node: leader, number };
            let late_at = self.view.now.mono + PIECE_WAIT;
            let sent = SentRestore { request, to, epoch, pieces: 0, is_whole, late_at };
            self.requests.bodies.sent.push(sent);
        }
    }

    /// Asks for the piece with the number `at` of the body of a restore: either the client, or the
    /// node that has forwarded the request.
    pub(crate) fn read_body(&mut self, id: RequestId, at: u64) {
        match self.requests.forwarder(id) {
            Some(to) => self.effects.send(to.node, PeerMessage::BodyWanted(to.number, at)),
            None => self.effects.push(Effect::ReadBody(id)),
        }
    }

    /// Handles the leader's question for a piece of a body.
    pub(crate) fn body_wanted(&mut self, from: PeerRequest, at: u64) {
        let all = &mut self.requests.bodies.sent;
        match all.iter_mut().find(|sent| sent.to == from && sent.pieces == at) {
            Some(sent) => {
                sent.late_at = self.view.now.mono + PIECE_WAIT;
                self.effects.push(Effect::ReadBody(sent.request));
            }
            // This node has given up the restore. The leader need not wait for it.
            None => self.effects.send(from.node, PeerMessage::BodyPiece(from.number, at, None)),
        }
    }

    /// Sends the next piece of a body to the leader; `None` if the client is gone.
    pub(crate) fn pass_body(&mut self, id: RequestId, piece: Option<BodyPiece>) {
        let mut all = self.requests.bodies.sent.iter_mut();
        let Some(sent) = all.find(|sent| sent.request == id) else { return };
        let at = sent.pieces;
        sent.pieces += 1;
        sent.is_whole = piece.as_ref().is_some_and(|piece| piece.is_last);
        sent.late_at = self.view.now.mono + PIECE_WAIT;
        self.effects.send(sent.to.node, PeerMessage::BodyPiece(sent.to.number, at, piece));
    }

    /// Ends the forwarded restore `id` if the leader lacks a part of its body, so that it cannot
    /// take effect. Returns whether it has ended it.
    pub(super) fn break_off_restore(&mut self, id: RequestId) -> bool {
        let all = &mut self.requests.bodies.sent;
        let Some(at) = all.iter().position(|sent| sent.request == id && !sent.is_whole) else {
            return false;
        };
        let sent = all.remove(at);
        self.cancel_body(&sent);
        true
    }

    /// Tells the leader that the next piece of the body does not come.
    fn cancel_body(&mut self, sent: &SentRestore) {
        self.effects.send(sent.to.node, PeerMessage::BodyPiece(sent.to.number, sent.pieces, None));
    }

    /// Handles the leader's response to a restore. A response without a body has the results of all
    /// jobs, which are still with the leader.
    pub(super) fn restore_responded(
        &mut self,
        from: PeerRequest,
        until: Index,
        mut response: Response,
    ) {
        let bodies = &mut self.requests.bodies;
        let Some(at) = bodies.sent.iter().position(|sent| sent.to == from) else { return };
        let SentRestore { request, .. } = bodies.sent.remove(at);
        if response.body == Body::Empty {
            response.body = self.pass_results_of(from, BodyKind::Restore);
        }
        let late_at = self.view.now.mono + OUTCOME_WAIT;
        self.requests.hold(request, response, until, late_at);
    }

    /// The client's response for the leader's response to a read.
    pub(super) fn pass_read(&mut self, from: PeerRequest, mut response: Response) -> Response {
        if response.body == Body::Empty && response.status != 304 {
            response.body = self.pass_results_of(from, BodyKind::Read);
        }
        response
    }

    /// The body for results that are still with the leader.
    fn pass_results_of(&mut self, from: PeerRequest, kind: BodyKind) -> Body {
        let passed = PassedBody { from, kind, pieces: 0, next: NextPiece::NotWanted };
        Body::Stream(self.requests.streams.open(Stream::Passed(passed)))
    }

    /// Keeps the results of a restore until the other node has requested all of them.
    pub(super) fn keep_results(&mut self, to: PeerRequest, stream: StreamId) {
        self.keep(to, BodyKind::Restore, Vec::new(), Some(stream));
    }

    /// The response to the read of another node. A long body is kept until that node asks for it.
    pub(super) fn keep_read(&mut self, to: PeerRequest, mut response: Response) -> Response {
        // A list may have been found in steps, of which the last ones came too late.
        if self.view.replica.elected().is_none() {
            if let Body::Stream(stream) = response.body {
                self.close_stream(stream);
            }
            return stepped_down();
        }
        match std::mem::replace(&mut response.body, Body::Empty) {
            Body::Stream(stream) => self.keep(to, BodyKind::Read, Vec::new(), Some(stream)),
            Body::Bytes(bytes) if bytes.len() > WHOLE_MAX_BYTES => {
                if self.requests.bodies.kept_bytes() + bytes.len() > KEPT_MAX_BYTES {
                    return overloaded_by("too many long responses are being read");
                }
                self.keep(to, BodyKind::Read, bytes, None);
            }
            body @ (Body::Bytes(_) | Body::Empty) => response.body = body,
        }
        response
    }

    fn keep(&mut self, to: PeerRequest, kind: BodyKind, bytes: Vec<u8>, stream: Option<StreamId>) {
        let late_at = self.view.now.mono + PIECE_WAIT;
        let kept = KeptBody { bytes, stream, to, kind, is_wanted: false, pieces: 0, late_at };
        self.requests.bodies.kept.push(kept);
    }

    /// Handles the leader's next piece of the results.
    pub(crate) fn piece_received(&mut self, from: PeerRequest, at: u64, piece: Option<BodyPiece>) {
        for (stream, passed) in self.requests.streams.passed_mut() {
            if passed.from == from
                && passed.pieces == at
                && matches!(passed.next, NextPiece::Wanted(_))
            {
                passed.pieces += 1;
                passed.next = NextPiece::Here(piece);
                return self.effects.push(Effect::StreamReady(stream));
            }
        }
    }

    /// Appends the next piece of the results to `buf`, or asks the leader for it.
    pub(super) fn produce_passed(&mut self, stream: StreamId, buf: &mut Vec<u8>) -> Produced {
        let Some(Stream::Passed(passed)) = self.requests.streams.get_mut(stream) else {
            return Produced::Done;
        };
        match std::mem::replace(&mut passed.next, NextPiece::NotWanted) {
            NextPiece::Here(Some(piece)) => {
                buf.extend_from_slice(&piece.bytes);
                if piece.is_last { Produced::Done } else { Produced::More }
            }
            NextPiece::Here(None) => {
                let message = "the leader's response is incomplete: the leader is unreachable";
                self.effects.log(Level::Warn, message, Vec::new());
                Produced::Cut
            }
            NextPiece::NotWanted | NextPiece::Queued => {
                passed.next = NextPiece::Queued;
                self.ask_for_pieces();
                Produced::Waiting
            }
            NextPiece::Wanted(late_at) => {
                passed.next = NextPiece::Wanted(late_at);
                Produced::Waiting
            }
        }
    }

    /// Asks for the pieces that clients want, as far as there is room for them.
    fn ask_for_pieces(&mut self) {
        let streams = &mut self.requests.streams;
        let mut in_flight =
            streams.passed().filter(|passed| matches!(passed.next, NextPiece::Wanted(_))).count();
        for (_, passed) in streams.passed_mut() {
            if in_flight >= PIECES_AT_ONCE {
                break;
            }
            if !matches!(passed.next, NextPiece::Queued) {
                continue;
            }
            let wait = match passed.kind {
                BodyKind::Read => OUTCOME_WAIT,
                BodyKind::Restore => PIECE_WAIT,
            };
            passed.next = NextPiece::Wanted(self.view.now.mono + wait);
            let PeerRequest { node: leader, number } = passed.from;
            self.effects.send(leader, PeerMessage::ResponseWanted(number, passed.pieces));
            in_flight += 1;
        }
    }

    /// Lets the leader drop a body that the client no longer wants.
    pub(super) fn abandon(&mut self, passed: &PassedBody) {
        let PeerRequest { node: leader, number } = passed.from;
        self.effects.send(leader, PeerMessage::ResponseWanted(number, NO_PIECE));
    }

    /// Responds to the restores whose leader is gone or silent, and forgets results that nobody
    /// wants.
    pub(crate) fn give_up_bodies(&mut self) {
        let now = self.view.now.mono;
        let leader = self.view.other_leader();
        let bodies = &mut self.requests.bodies;
        for kept in bodies.kept.extract_if(.., |kept| kept.late_at <= now) {
            if let Some(stream) = kept.stream {
                self.requests.streams.remove(stream);
            }
        }
        for (stream, passed) in self.requests.streams.passed_mut() {
            if let NextPiece::Wanted(late_at) = &mut passed.next
                && leader.is_none_or(|(leader, _)| leader != passed.from.node)
            {
                *late_at = (*late_at).min(now + FORMER_LEADER_WAIT);
            }
            if matches!(passed.next, NextPiece::Wanted(late_at) if late_at <= now) {
                passed.next = NextPiece::Here(None);
                self.effects.push(Effect::StreamReady(stream));
            }
        }
        let over: Vec<SentRestore> = bodies
            .sent
            .extract_if(.., |sent| {
                sent.late_at <= now || leader != Some((sent.to.node, sent.epoch))
            })
            .collect();
        self.ask_for_pieces();
        for sent in over {
            // The leader may still lead, and keeps the restore while it waits for a piece.
            self.cancel_body(&sent);
            let response = if sent.is_whole {
                api::outcome_unknown()
            } else {
                no_leader("the leader is unreachable, and nothing was changed")
            };
            self.reply(sent.request, response);
        }
    }

    /// Handles the question of another node for the piece `at` of the results of its request.
    pub(crate) fn piece_wanted(&mut self, to: PeerRequest, at: u64) {
        let all = &mut self.requests.bodies.kept;
        let Some(position) = all.iter().position(|kept| kept.to == to) else {
            return self.cut_results(to, at, None);
        };
        let kept = all.remove(position);
        if kept.pieces == at {
            self.send_piece(kept);
        } else {
            self.cut_results(to, at, kept.stream);
        }
    }

    /// Sends the pieces that have waited for outputs from the disk.
    pub(crate) fn send_waiting_pieces(&mut self) {
        let wanted: Vec<KeptBody> =
            self.requests.bodies.kept.extract_if(.., |kept| kept.is_wanted).collect();
        for kept in wanted {
            self.send_piece(kept);
        }
    }

    /// Sends the next piece if it is ready, and keeps the rest.
    fn send_piece(&mut self, mut kept: KeptBody) {
        let to = kept.to;
        let at = kept.pieces;
        let produced = match kept.stream {
            Some(_) if kept.kind == BodyKind::Read && !self.view.leads() => Produced::Cut,
            Some(stream) if kept.bytes.is_empty() => self.produce(stream, &mut kept.bytes),
            Some(_) | None => Produced::More,
        };
        if produced == Produced::Cut {
            return self.cut_results(to, at, kept.stream);
        }
        if produced == Produced::Done {
            kept.stream = None;
        }
        kept.is_wanted = produced == Produced::Waiting && kept.bytes.is_empty();
        if !kept.is_wanted {
            let rest = kept.bytes.split_off(kept.bytes.len().min(PIECE_MAX_BYTES));
            let bytes = std::mem::replace(&mut kept.bytes, rest);
            let is_last = kept.bytes.is_empty() && kept.stream.is_none();
            let piece = Some(BodyPiece { bytes, is_last });
            self.effects.send(to.node, PeerMessage::ResponsePiece(to.number, at, piece));
            if is_last {
                return;
            }
            kept.pieces += 1;
            kept.late_at = self.view.now.mono + PIECE_WAIT;
        }
        self.requests.bodies.kept.push(kept);
    }

    /// Drops the rest of the results, and says that the piece `at` does not come.
    fn cut_results(&mut self, to: PeerRequest, at: u64, stream: Option<StreamId>) {
        if let Some(stream) = stream {
            self.close_stream(stream);
        }
        self.effects.send(to.node, PeerMessage::ResponsePiece(to.number, at, None));
    }
}
