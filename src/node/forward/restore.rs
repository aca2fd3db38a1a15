//! Restores that clients send to a node that does not lead.
//!
//! The request is forwarded without its body. The leader asks for one piece of the body after
//! another, and only then does the follower read that piece from its client. The results of all
//! jobs, which may be too long for one message, come back in the same way: the follower asks for
//! the next piece when the client has taken the previous one. No message is repeated. If one is
//! lost, both nodes give up after [`PIECE_WAIT`]. A leader of version 0.1.0 refuses the request.
//! The metrics of the leader go the same way.

use super::ForwardedRequest;
use crate::api;
use crate::http::{Body, BodyPiece, Response};
use crate::ident::{Epoch, Index, NodeId, RequestId, StreamId};
use crate::node::effect::{Effect, Level, PeerMessage, Produced};
use crate::node::{ClientRequest, Core, Node, OUTCOME_WAIT, PIECE_WAIT};
use crate::time::Mono;

/// The restores that pass through another node than the leader.
#[derive(Debug, Default)]
pub(super) struct PassedRestores {
    /// Those that this node has forwarded, and that are not answered yet.
    sent: Vec<SentRestore>,
    /// The results that this node passes on to its clients.
    passed: Vec<PassedResults>,
    /// The results that this node, the leader, keeps for other nodes.
    kept: Vec<KeptResults>,
}

#[derive(Debug)]
struct SentRestore {
    number: u64,
    request: RequestId,
    leader: (NodeId, Epoch),
    /// The number of pieces that were sent to the leader.
    pieces: u64,
    /// Whether the whole body was sent, so that the restore may take effect.
    is_whole: bool,
    late_at: Mono,
}

#[derive(Debug)]
struct PassedResults {
    stream: StreamId,
    /// The leader, and the number of the restore.
    from: (NodeId, u64),
    /// The number of pieces that have arrived.
    pieces: u64,
    next: NextPiece,
}

#[derive(Debug)]
enum NextPiece {
    NotWanted,
    /// The leader is asked for it, and has time until then.
    Wanted(Mono),
    /// It is here; `None` if the leader can't send it.
    Here(Option<BodyPiece>),
}

#[derive(Debug)]
struct KeptResults {
    stream: StreamId,
    /// The node that asks for them, and its number for the restore.
    to: (NodeId, u64),
    /// The number of pieces that were sent.
    pieces: u64,
    late_at: Mono,
}

impl PassedRestores {
    /// How many restores are forwarded and not answered.
    pub(super) fn sent(&self) -> usize {
        self.sent.len()
    }

    /// For how many restores this node keeps results for another node.
    pub(super) fn kept(&self) -> usize {
        self.kept.len()
    }

    /// When [`Core::give_up_restores`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let sent = self.sent.iter().map(|sent| sent.late_at);
        let kept = self.kept.iter().map(|kept| kept.late_at);
        let passed = self.passed.iter().filter_map(|passed| match passed.next {
            NextPiece::Wanted(late_at) => Some(late_at),
            NextPiece::NotWanted | NextPiece::Here(_) => None,
        });
        sent.chain(kept).chain(passed).min()
    }
}

impl Core {
    /// Forwards a client's restore to the leader, or refuses it if there is none.
    pub(in crate::node) fn forward_streamed(&mut self, asked: ClientRequest) {
        // The body of a request with an unusual spelling of the path is complete.
        let (request, is_whole) = (asked.id, !asked.request.body.is_empty());
        if let Some((number, leader)) = self.send_to_leader(asked) {
            let late_at = self.now.mono + PIECE_WAIT;
            let sent = SentRestore { number, request, leader, pieces: 0, is_whole, late_at };
            self.forwards.restores.sent.push(sent);
        }
    }

    /// The node that has forwarded this request, and its number for it. `None` if the request is
    /// from a client of this node.
    pub(in crate::node) fn forwarder(&self, id: RequestId) -> Option<(NodeId, u64)> {
        self.forwards.received.get(&id).copied()
    }

    /// Asks for the piece with the number `at` of the body of a restore: either the client, or the
    /// node that has forwarded the request.
    pub(in crate::node) fn read_body(&mut self, id: RequestId, at: u64) {
        match self.forwarder(id) {
            Some((to, number)) => self.send(to, PeerMessage::BodyWanted(number, at)),
            None => self.effects.push_back(Effect::ReadBody(id)),
        }
    }

    /// Handles the leader's question for a piece of a body.
    pub(in crate::node) fn body_wanted(&mut self, (from, number): (NodeId, u64), at: u64) {
        let is_meant = |sent: &&mut SentRestore| {
            (sent.leader.0, sent.number, sent.pieces) == (from, number, at)
        };
        match self.forwards.restores.sent.iter_mut().find(is_meant) {
            Some(sent) => {
                sent.late_at = self.now.mono + PIECE_WAIT;
                self.effects.push_back(Effect::ReadBody(sent.request));
            }
            // This node has given up the restore. The leader need not wait for it.
            None => self.send(from, PeerMessage::BodyPiece(number, at, None)),
        }
    }

    /// Sends the next piece of a body to the leader; `None` if the client is gone.
    pub(in crate::node) fn pass_body(&mut self, id: RequestId, piece: Option<BodyPiece>) {
        let mut all = self.forwards.restores.sent.iter_mut();
        let Some(sent) = all.find(|sent| sent.request == id) else { return };
        let ((to, _), number, at) = (sent.leader, sent.number, sent.pieces);
        sent.pieces += 1;
        sent.is_whole = piece.as_ref().is_some_and(|piece| piece.is_last);
        sent.late_at = self.now.mono + PIECE_WAIT;
        self.send(to, PeerMessage::BodyPiece(number, at, piece));
    }

    /// Handles the leader's answer to a restore. An answer without a body has the results of all
    /// jobs, which are still with the leader.
    pub(super) fn restore_answered(
        &mut self,
        from: (NodeId, u64),
        until: Index,
        mut answer: Response,
    ) {
        let restores = &mut self.forwards.restores;
        let is_meant = |sent: &SentRestore| (sent.leader.0, sent.number) == from;
        let Some(at) = restores.sent.iter().position(is_meant) else { return };
        let SentRestore { request, .. } = restores.sent.remove(at);
        if answer.body == Body::Empty {
            self.next_stream += 1;
            let stream = StreamId(self.next_stream);
            answer.body = Body::Stream(stream);
            let next = NextPiece::NotWanted;
            restores.passed.push(PassedResults { stream, from, pieces: 0, next });
        }
        let late_at = self.now.mono + OUTCOME_WAIT;
        self.forwards.held.push(ForwardedRequest { until, request, late_at, answer });
    }

    /// Keeps the results of a restore until the other node has asked for all of them.
    pub(super) fn keep_results(&mut self, to: (NodeId, u64), stream: StreamId) {
        let late_at = self.now.mono + PIECE_WAIT;
        self.forwards.restores.kept.push(KeptResults { stream, to, pieces: 0, late_at });
    }

    /// Handles the leader's next piece of the results.
    pub(in crate::node) fn results_received(
        &mut self,
        from: (NodeId, u64),
        at: u64,
        piece: Option<BodyPiece>,
    ) {
        let is_meant = |passed: &&mut PassedResults| {
            (passed.from, passed.pieces) == (from, at)
                && matches!(passed.next, NextPiece::Wanted(_))
        };
        if let Some(passed) = self.forwards.restores.passed.iter_mut().find(is_meant) {
            passed.pieces += 1;
            passed.next = NextPiece::Here(piece);
            self.effects.push_back(Effect::StreamReady(passed.stream));
        }
    }

    /// Appends the next piece of the results to `buf`, or asks the leader for it. `None` if the
    /// stream is from this node.
    pub(in crate::node) fn pass_results(
        &mut self,
        stream: StreamId,
        buf: &mut Vec<u8>,
    ) -> Option<Produced> {
        let mut all = self.forwards.restores.passed.iter_mut();
        let passed = all.find(|passed| passed.stream == stream)?;
        let produced = match std::mem::replace(&mut passed.next, NextPiece::NotWanted) {
            NextPiece::Here(Some(piece)) => {
                buf.extend_from_slice(&piece.bytes);
                if piece.is_last { Produced::Done } else { Produced::More }
            }
            NextPiece::Here(None) => Produced::Cut,
            NextPiece::NotWanted => {
                passed.next = NextPiece::Wanted(self.now.mono + PIECE_WAIT);
                let ((to, number), at) = (passed.from, passed.pieces);
                self.send(to, PeerMessage::ResponseWanted(number, at));
                Produced::Waiting
            }
            NextPiece::Wanted(late_at) => {
                passed.next = NextPiece::Wanted(late_at);
                Produced::Waiting
            }
        };
        if produced == Produced::Cut {
            let message = "the leader's response is incomplete: the leader is unreachable";
            self.log(Level::Warn, message, Vec::new());
        }
        if matches!(produced, Produced::Done | Produced::Cut) {
            self.drop_results(stream);
        }
        Some(produced)
    }

    /// Forgets the results that this node passes on to a client.
    pub(in crate::node) fn drop_results(&mut self, stream: StreamId) {
        self.forwards.restores.passed.retain(|passed| passed.stream != stream);
    }

    /// Answers the restores whose leader is gone or silent, and forgets results that nobody wants.
    pub(super) fn give_up_restores(&mut self) {
        let (now, leader) = (self.now.mono, self.known_leader(None));
        let restores = &mut self.forwards.restores;
        for kept in restores.kept.extract_if(.., |kept| kept.late_at <= now) {
            self.streams.remove(&kept.stream);
            self.scrapes.remove(&kept.stream);
        }
        for passed in &mut restores.passed {
            if matches!(passed.next, NextPiece::Wanted(late_at) if late_at <= now) {
                passed.next = NextPiece::Here(None);
                self.effects.push_back(Effect::StreamReady(passed.stream));
            }
        }
        let is_over = |sent: &mut SentRestore| sent.late_at <= now || leader != Some(sent.leader);
        let over: Vec<SentRestore> = restores.sent.extract_if(.., is_over).collect();
        for sent in over {
            // The leader may still lead, and refuses other restores while it waits for a piece.
            let piece = PeerMessage::BodyPiece(sent.number, sent.pieces, None);
            self.send(sent.leader.0, piece);
            let sentence =
                "the leader is unreachable, and nothing was changed; try again in a moment";
            self.reply(
                sent.request,
                if sent.is_whole {
                    api::outcome_unknown()
                } else {
                    api::unavailable(api::ErrorCode::NoLeader, sentence)
                },
            );
        }
    }
}

impl Node {
    /// Sends a piece of the results to the node that has forwarded the restore.
    pub(in crate::node) fn results_wanted(&mut self, to: (NodeId, u64), at: u64) {
        let late_at = self.core.now.mono + PIECE_WAIT;
        let all = &mut self.core.forwards.restores.kept;
        let kept = all.iter_mut().find(|kept| (kept.to, kept.pieces) == (to, at)).map(|kept| {
            (kept.pieces, kept.late_at) = (at + 1, late_at);
            kept.stream
        });
        let mut bytes = Vec::new();
        let produced = kept.map_or(Produced::Cut, |stream| self.produce(stream, &mut bytes));
        let is_last = produced == Produced::Done;
        let piece = (is_last || produced == Produced::More).then_some(BodyPiece { bytes, is_last });
        if produced != Produced::More {
            self.core.forwards.restores.kept.retain(|kept| kept.to != to);
        }
        self.core.send(to.0, PeerMessage::ResponsePiece(to.1, at, piece));
    }
}
