//! A leader's sessions with all nodes that run jobs for it.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Epoch, NodeId};
use bellwether_base::time::Mono;

use super::{
    BEAT_MIN, BEAT_SLACK_DIVISOR, BEATS_UNTIL_OVER, Briefing, SessionBody, SessionMessage,
};
use crate::run::rules;
use crate::store::Member;

/// For each group of this many nodes, the time between two beats grows by one second.
const NODES_PER_BEAT_SECOND: u32 = 50;
/// A node that was silent for this many beats gets no new work that another node could do.
const BEATS_UNTIL_DOUBTED: u32 = 3;
/// For this time, a new leader ends no session because of silence.
const GRACE_AFTER_FAILOVER: Duration = Duration::from_mins(2);
/// Most nodes with a session.
pub const SESSIONS_MAX: usize = 1_100;

/// The sessions of a leader.
#[derive(Debug, Default)]
pub struct Sessions {
    epoch: Epoch,
    began: Mono,
    /// The leader's own node, from when it is registered. It needs no session.
    own: Option<NodeId>,
    /// No beat is due before this time.
    beat_at: Option<Mono>,
    by_node: BTreeMap<NodeId, WorkerSession>,
    /// The registered nodes whose session has ended, with the time of their last message.
    ended: BTreeMap<NodeId, Mono>,
}

#[derive(Debug)]
struct WorkerSession {
    number: u64,
    /// The registration that the node requests; `None` once the session is open.
    wants: Option<Box<Member>>,
    next_sent: u64,
    next_received: u64,
    received: Mono,
    beat_at: Mono,
    /// The briefing that the node has got last in this session, so that only a change is sent.
    briefing: Option<Briefing>,
}

impl Sessions {
    /// The sessions of a new leader of `epoch`, which has none yet.
    pub fn new(epoch: Epoch, now: Mono) -> Self {
        Self { epoch, began: now, ..Self::default() }
    }

    /// Notes that the registration of the leader's own node is committed.
    pub fn own_node_registered(&mut self, node: NodeId) {
        self.own = Some(node);
    }

    /// How long this node has been leading.
    pub fn age(&self, now: Mono) -> Duration {
        now.since(self.began)
    }

    /// Whether the session of `node` is open.
    pub fn is_open(&self, node: NodeId) -> bool {
        self.by_node.get(&node).is_some_and(|session| session.wants.is_none())
    }

    /// The nodes whose session is open.
    pub fn open(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.by_node.iter().filter(|(_, session)| session.wants.is_none()).map(|(&node, _)| node)
    }

    /// The registrations of the nodes that have greeted, but have no open session yet.
    pub fn waiting(&self) -> impl Iterator<Item = &Member> {
        self.by_node.values().filter_map(|session| session.wants.as_deref())
    }

    /// When the last message of `node` came, if it has or has had a session.
    pub fn last_received(&self, node: NodeId) -> Option<Mono> {
        let current = self.by_node.get(&node).map(|session| session.received);
        current.or_else(|| self.ended.get(&node).copied())
    }

    /// Forgets the ended sessions of the nodes for which `is_removed` returns true.
    pub fn forget_ended(&mut self, is_removed: impl Fn(NodeId) -> bool) {
        self.ended.retain(|&node, _| !is_removed(node));
    }

    /// The response to a message of a node that does not know that its session has ended.
    pub fn reject(&self, from: NodeId, message: &SessionMessage) -> Option<SessionMessage> {
        let SessionMessage { epoch, session, .. } = *message;
        let is_greeting = matches!(message.body, SessionBody::Greeting(_));
        let over = SessionMessage { epoch, session, number: 0, body: SessionBody::Over(None) };
        (epoch == self.epoch && !is_greeting && self.ended.contains_key(&from)).then_some(over)
    }

    /// Whether `node` has an open session and was not silent for long, so that it may get new work.
    pub fn is_responsive(&self, node: NodeId, now: Mono) -> bool {
        let is_recent = |last| now.since(last) <= self.beat() * BEATS_UNTIL_DOUBTED;
        self.own == Some(node)
            || self.is_open(node) && self.last_received(node).is_some_and(is_recent)
    }

    /// Handles a message from the node `from`. Returns its content if that is a greeting or a
    /// report. Returns [`SessionBody::Over`] if an earlier message is missing: the session must
    /// then end.
    pub fn receive(
        &mut self,
        from: NodeId,
        message: SessionMessage,
        now: Mono,
    ) -> Option<SessionBody> {
        let SessionMessage { epoch, session: number, number: count, body } = message;
        if epoch != self.epoch {
            return None;
        }
        if let SessionBody::Greeting(member) = body {
            let is_room = self.by_node.len() < SESSIONS_MAX || self.by_node.contains_key(&from);
            if member.id != from || !is_room || count != 0 {
                return None;
            }
            let wants = Some(member.clone());
            let beat_at = now + self.beat();
            let session = WorkerSession {
                number,
                wants,
                next_sent: 0,
                next_received: 1,
                received: now,
                beat_at,
                briefing: None,
            };
            self.by_node.insert(from, session);
            self.ended.remove(&from);
            self.beat_at = Some(self.beat_at.map_or(beat_at, |at| at.min(beat_at)));
            return Some(SessionBody::Greeting(member));
        }
        let session = self.by_node.get_mut(&from).filter(|session| session.number == number)?;
        if count != session.next_received {
            return Some(SessionBody::Over(None));
        }
        session.next_received += 1;
        session.received = now;
        // Only the node that a run belongs to may report it.
        let is_own = matches!(body, SessionBody::Report(run, _) if run.node == from);
        let is_about_node =
            matches!(body, SessionBody::Files(_) | SessionBody::Host(_) | SessionBody::Retired);
        (is_own || is_about_node).then_some(body)
    }

    /// Opens the session of `node`, whose registration is committed, and returns the message that
    /// says so. `None` if the node has not greeted, or has an open session.
    pub fn welcome(&mut self, node: NodeId, now: Mono) -> Option<SessionMessage> {
        let session = self.by_node.get_mut(&node).filter(|session| session.wants.is_some())?;
        session.wants = None;
        self.message(node, SessionBody::Welcome(now, self.beat()))
    }

    /// The next message to `node`, with the content `body`; `None` if it has no open session.
    pub fn message(&mut self, node: NodeId, mut body: SessionBody) -> Option<SessionMessage> {
        let session = self.by_node.get_mut(&node).filter(|session| session.wants.is_none())?;
        if let SessionBody::Order(order) = &mut body {
            order.deadline = rules::leased(order.deadline, session.received);
        }
        Some(session.message(self.epoch, body))
    }

    /// The message with `briefing`, unless `node` has got the same in its open session.
    pub fn brief(&mut self, node: NodeId, briefing: &Briefing) -> Option<SessionMessage> {
        let session = self.by_node.get_mut(&node)?;
        if session.briefing.as_ref() == Some(briefing) || session.wants.is_some() {
            return None;
        }
        session.briefing = Some(briefing.clone());
        Some(session.message(self.epoch, SessionBody::Briefing(Box::new(briefing.clone()))))
    }

    /// The message that repeats the last briefing. It confirms [`SessionBody::Retired`].
    pub fn brief_again(&mut self, node: NodeId) -> Option<SessionMessage> {
        let briefing = self.by_node.get_mut(&node)?.briefing.take()?;
        self.brief(node, &briefing)
    }

    /// Ends the session of `node`, and returns the message that informs the node. `why` is the
    /// reason if the node is refused.
    pub fn end(&mut self, node: NodeId, why: Option<String>) -> Option<SessionMessage> {
        let mut session = self.by_node.remove(&node)?;
        if session.wants.is_none() {
            self.ended.insert(node, session.received);
        }
        Some(session.message(self.epoch, SessionBody::Over(why)))
    }

    /// When [`Sessions::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.beat_at
    }

    /// Returns the beats that are due, and the nodes that were silent for too long.
    pub fn tick(&mut self, now: Mono) -> (Vec<(NodeId, SessionMessage)>, Vec<NodeId>) {
        let epoch = self.epoch;
        let beat = self.beat();
        let is_patient = self.age(now) < GRACE_AFTER_FAILOVER;
        let mut beats = Vec::new();
        let mut silent = Vec::new();
        let soon = now + beat / BEAT_SLACK_DIVISOR;
        let due = self.by_node.iter_mut().filter(|(_, session)| session.beat_at <= soon);
        for (&node, session) in due {
            session.beat_at = now + beat;
            if !is_patient && now.since(session.received) >= beat * BEATS_UNTIL_OVER {
                silent.push(node);
            } else if session.wants.is_none() {
                beats.push((node, session.message(epoch, SessionBody::Beat(now, beat))));
            }
        }
        self.beat_at = self.by_node.values().map(|session| session.beat_at).min();
        (beats, silent)
    }

    fn beat(&self) -> Duration {
        let nodes = u32::try_from(self.by_node.len()).unwrap_or(u32::MAX);
        BEAT_MIN.max(Duration::from_secs(u64::from(nodes / NODES_PER_BEAT_SECOND)))
    }
}

impl WorkerSession {
    fn message(&mut self, epoch: Epoch, body: SessionBody) -> SessionMessage {
        let number = self.next_sent;
        self.next_sent += 1;
        SessionMessage { epoch, session: self.number, number, body }
    }
}
