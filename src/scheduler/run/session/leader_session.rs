//! A node's session with its leader.
//!
//! Deadlines arrive in the time of the leader's monotonic clock. The node keeps the smallest
//! difference between its own clock and the leader's that it has seen. That difference is too large
//! by the delay of the fastest message.

use std::time::Duration;

use bellwether_base::ident::{Epoch, NodeId, RunId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;

use super::{
    BEAT_MIN, BEAT_SLACK_DIVISOR, BEATS_UNTIL_OVER, Briefing, RunReport, SessionBody,
    SessionMessage,
};
use crate::run::rules;
use crate::store::{Impairment, Member};

/// How long a node waits for the response to its greeting.
const GREETING_WAIT: Duration = Duration::from_secs(1);
/// After the end of a session, nodes greet at random within this time, so that they do not overload
/// a new leader.
pub(super) const GREETING_SPREAD: Duration = Duration::from_secs(1);
/// A refused node doubles its wait up to this many times, because asking more often would not help.
const REFUSED_DOUBLINGS_MAX: u32 = 4;

/// The session of this node with its leader.
#[derive(Debug)]
pub struct LeaderSession {
    rng: Rng,
    leader: Option<(NodeId, Epoch)>,
    session: u64,
    phase: SessionPhase,
    next_sent: u64,
    next_received: u64,
    /// An upper bound of this node's clock minus the leader's, in nanoseconds.
    offset: Option<i128>,
    received_at: Mono,
    beat: Duration,
    /// How often in a row the leader has refused this node.
    refusals: u32,
    /// The last one of this session.
    briefing: Option<Briefing>,
    /// Whether [`SessionBody::Retired`] was sent in this session.
    has_retired: bool,
    is_stop_confirmed: bool,
    is_leader_stopping: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SessionPhase {
    Closed {
        greet_at: Mono,
    },
    /// The node has greeted, and waits for the response.
    Greeting {
        deadline: Mono,
    },
    Open {
        beat_at: Mono,
    },
}

impl LeaderSession {
    /// The session of a node that knows no leader. `seed` is a random number.
    pub fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            leader: None,
            session: 0,
            phase: SessionPhase::Closed { greet_at: Mono(0) },
            next_sent: 0,
            next_received: 0,
            offset: None,
            received_at: Mono(0),
            beat: BEAT_MIN,
            refusals: 0,
            briefing: None,
            has_retired: false,
            is_stop_confirmed: false,
            is_leader_stopping: false,
        }
    }

    /// Sets the leader; `None` if there is none, or if it is this node. Returns whether it changed.
    pub fn leader_is(&mut self, leader: Option<(NodeId, Epoch)>, now: Mono) -> bool {
        if self.leader == leader {
            return false;
        }
        self.leader = leader;
        self.offset = None;
        self.refusals = 0;
        self.phase = SessionPhase::Closed { greet_at: now };
        true
    }

    /// Greets again at once, because the registration of this node has changed.
    pub fn greet_again(&mut self, now: Mono) {
        self.phase = SessionPhase::Closed { greet_at: now };
    }

    /// Ends the session if `node`, whose connection has closed, is the leader.
    pub fn disconnected(&mut self, node: NodeId, now: Mono) {
        if self.is_open() && self.leader.is_some_and(|(leader, _)| leader == node) {
            self.close(now);
        }
    }

    /// Whether the session is open.
    pub fn is_open(&self) -> bool {
        self.leader.is_some() && matches!(self.phase, SessionPhase::Open { .. })
    }

    /// Whether the leader has responded, by a session or a refusal.
    pub fn is_answered(&self) -> bool {
        self.is_open() || self.refusals > 0
    }

    /// When [`LeaderSession::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.leader?;
        match self.phase {
            SessionPhase::Closed { greet_at } => Some(greet_at),
            SessionPhase::Greeting { deadline } => Some(deadline),
            SessionPhase::Open { beat_at } => {
                Some(beat_at.min(self.received_at + self.beat * BEATS_UNTIL_OVER))
            }
        }
    }

    /// Returns the message to send now: a greeting that registers the node as `me`, or a beat. It
    /// greets only if `may_greet`.
    pub fn tick(
        &mut self,
        me: &Member,
        may_greet: bool,
        now: Mono,
    ) -> Option<(NodeId, SessionMessage)> {
        match self.phase {
            SessionPhase::Closed { greet_at } if greet_at <= now && may_greet => {
                self.session = self.rng.next_u64();
                self.next_sent = 0;
                self.next_received = 0;
                self.phase = SessionPhase::Greeting { deadline: now + GREETING_WAIT };
                self.received_at = now;
                self.message(SessionBody::Greeting(Box::new(me.clone())))
            }
            SessionPhase::Greeting { deadline } if deadline <= now => {
                self.refusals = 0;
                self.phase = SessionPhase::Closed { greet_at: now };
                None
            }
            SessionPhase::Open { .. }
                if now.since(self.received_at) >= self.beat * BEATS_UNTIL_OVER =>
            {
                self.close(now);
                None
            }
            SessionPhase::Open { beat_at } if beat_at <= now => {
                self.phase = SessionPhase::Open { beat_at: self.next_beat(now) };
                self.message(SessionBody::Beat(now, self.beat))
            }
            SessionPhase::Closed { .. }
            | SessionPhase::Greeting { .. }
            | SessionPhase::Open { .. } => None,
        }
    }

    /// The message that reports a run to the leader; `None` without a session.
    pub fn report(&mut self, run: RunId, report: RunReport) -> Option<(NodeId, SessionMessage)> {
        self.deliver(SessionBody::Report(run, report))
    }

    /// The message that delivers the files or the report of this node; `None` without a session.
    pub fn deliver(&mut self, body: SessionBody) -> Option<(NodeId, SessionMessage)> {
        if self.is_open() { self.message(body) } else { None }
    }

    /// The number of the session, while it is open.
    pub fn number(&self) -> Option<u64> {
        if self.is_open() { Some(self.session) } else { None }
    }

    /// The message that asks for no further orders, once in each session, after its briefing.
    pub fn retire(&mut self) -> Option<(NodeId, SessionMessage)> {
        if self.has_retired || self.briefing().is_none() {
            return None;
        }
        self.has_retired = true;
        self.message(SessionBody::Retired)
    }

    /// Whether a leader has briefed this node, even if that session is over.
    pub fn has_been_briefed(&self) -> bool {
        self.briefing.is_some()
    }

    /// Whether a leader has recorded that this node stops.
    pub fn is_stop_confirmed(&self) -> bool {
        self.is_stop_confirmed
    }

    /// Whether the last leader was the only server, and has announced its stop.
    pub fn is_leader_stopping(&self) -> bool {
        self.is_leader_stopping
    }

    /// What the leader has said in the open session.
    pub fn briefing(&self) -> Option<&Briefing> {
        if self.is_open() { self.briefing.as_ref() } else { None }
    }

    /// The message that tells the leader what is wrong with this node. It has no number.
    pub fn condition(&self, cause: Option<Impairment>) -> Option<(NodeId, SessionMessage)> {
        let (leader, epoch) = self.leader?;
        let body = SessionBody::Condition(cause);
        Some((leader, SessionMessage { epoch, session: self.session, number: 0, body }))
    }

    /// Handles a message from the node `from`. Returns its content, with deadlines in the time of
    /// this node's clock; `None` if the message belongs to another session, or an earlier message
    /// is missing.
    pub fn receive(
        &mut self,
        from: NodeId,
        message: SessionMessage,
        now: Mono,
    ) -> Option<SessionBody> {
        let SessionMessage { epoch, session, number, mut body } = message;
        if self.leader != Some((from, epoch)) || session != self.session {
            let is_order = matches!(body, SessionBody::Order(_));
            return if is_order && !rules::order_needs_session() { Some(body) } else { None };
        }
        if let SessionBody::Over(refusal) = &body {
            if refusal.is_some() {
                let doublings = self.refusals.min(REFUSED_DOUBLINGS_MAX);
                self.close(now + GREETING_WAIT * (1 << doublings));
                self.refusals += 1;
            } else {
                self.close(now);
            }
            return Some(body);
        }
        // A node that has stalled would take the delay for a difference between the clocks.
        let is_late = matches!(body, SessionBody::Welcome(..))
            && now.since(self.received_at) > GREETING_WAIT * 2;
        if number != self.next_received || is_late {
            self.close(now);
            return None;
        }
        self.next_received += 1;
        self.received_at = now;
        if let SessionBody::Welcome(sent, beat) | SessionBody::Beat(sent, beat) = body {
            let offset = i128::from(now.0) - i128::from(sent.0);
            if self.offset.is_none_or(|least| offset < least) {
                self.offset = Some(offset);
            }
            self.beat = beat.clamp(BEAT_MIN, BEAT_MIN * 60);
        }
        match &mut body {
            SessionBody::Welcome(..) => {
                self.phase = SessionPhase::Open { beat_at: self.next_beat(now) };
                self.refusals = 0;
                self.briefing = None;
                self.has_retired = false;
                self.is_leader_stopping = false;
            }
            SessionBody::Briefing(briefing) => {
                self.is_stop_confirmed |=
                    self.has_retired && self.briefing.as_ref() == Some(briefing);
                self.briefing = Some((**briefing).clone());
            }
            SessionBody::Retired => self.is_leader_stopping = true,
            SessionBody::Beat(..) if self.is_open() => {
                self.phase = SessionPhase::Open { beat_at: now }
            }
            SessionBody::Order(order) => order.deadline = self.local(order.deadline),
            _ => {}
        }
        Some(body)
    }

    /// The time of this node's clock at which the leader's clock shows `time`.
    pub(super) fn local(&self, time: Mono) -> Mono {
        let nanos = i128::from(time.0) + self.offset.unwrap_or(0);
        Mono(u64::try_from(nanos.max(0)).unwrap_or(u64::MAX))
    }

    /// When this node sends a beat unless one of the leader comes first.
    fn next_beat(&self, now: Mono) -> Mono {
        now + self.beat + self.beat / BEAT_SLACK_DIVISOR
    }

    /// Ends the session. The node greets again at a random time soon after `earliest`.
    fn close(&mut self, earliest: Mono) {
        let spread_ns = u64::try_from(GREETING_SPREAD.as_nanos()).unwrap_or(u64::MAX);
        let jitter = Duration::from_nanos(self.rng.below(spread_ns));
        self.phase = SessionPhase::Closed { greet_at: earliest + jitter };
    }

    fn message(&mut self, body: SessionBody) -> Option<(NodeId, SessionMessage)> {
        let (leader, epoch) = self.leader?;
        let number = self.next_sent;
        self.next_sent += 1;
        Some((leader, SessionMessage { epoch, session: self.session, number, body }))
    }
}
