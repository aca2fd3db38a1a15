//! Settles requests when the leader changes.
//!
//! A forwarded request names the epoch of its leader, and no other epoch handles it. When this node
//! has applied the first record of a later epoch, it has therefore seen every record that the
//! request can have caused. If there was none, the request is handled again. If there was one with
//! the request's idempotency key, the response is repeated. Only otherwise is the outcome unknown.
//!
//! Requests that arrive during the election wait for its end, but at most [`LEADER_WAIT`].

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_api::{self as api, ApiAction, LEADER_WAIT};
use bellwether_base::ident::Index;
use bellwether_base::time::Mono;
use bellwether_core::store::{Entry, Record};
use bellwether_http::Response;

use super::{Effects, FORWARDS_MAX, Forwards, READS_AT_ONCE, Sent, is_read, no_leader};
use crate::leader::Leader;
use crate::unavailable::overloaded_by;
use crate::{ClientRequest, Core, Level};

/// Most waiting requests that are handled in one turn, because each may take a step of work.
const RESUMED_AT_ONCE: usize = 8;
/// How long the answer of a former leader may still arrive after its change was applied here.
const ANSWER_GRACE: Duration = Duration::from_millis(250);

/// What a node needs to settle requests.
#[derive(Debug, Default)]
pub(super) struct Failover {
    leadership: Leadership,
    /// The requests that wait for a leader, or for their turn to be forwarded.
    waiting: VecDeque<ClientRequest>,
    /// Since when requests have been left that could be handled.
    backlog_since: Option<Mono>,
    /// The newest record that was compared with the forwarded requests.
    compared: Index,
}

/// Whether there is a leader whose first record this node has applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Leadership {
    Established,
    /// It was lost, and the next one is expected until then.
    Awaited(Mono),
    #[default]
    Missing,
}

impl Failover {
    /// When [`Core::settle_forwarded`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        match self.leadership {
            Leadership::Awaited(until) => Some(until),
            Leadership::Established | Leadership::Missing => self.backlog_since,
        }
    }
}

impl Forwards {
    /// Whether the leader was lost a moment ago, so that requests wait for the next one.
    pub(crate) fn awaits_leader(&self) -> bool {
        matches!(self.failover.leadership, Leadership::Awaited(_))
    }

    /// Notes which forwarded changes may have caused `entry`, which is about to be applied.
    pub(crate) fn compare(&mut self, entry: &Entry) {
        self.note_applied(Index(entry.index.0.saturating_sub(1)));
        self.failover.compared = entry.index;
        for sent in self.sent.values_mut().filter(|sent| sent.effects == Effects::NoRecord) {
            let is_cause = match &entry.record {
                Record::Keyed(keyed) => sent.asked.key().as_deref() == Some(&keyed.key.text),
                _ => entry.actor == sent.asked.peer.who,
            };
            if is_cause {
                sent.effects = Effects::Possible;
            }
        }
    }

    /// A snapshot replaces records that this node never sees.
    pub(super) fn note_applied(&mut self, applied: Index) {
        if applied > self.failover.compared {
            self.failover.compared = applied;
            for sent in self.sent.values_mut().filter(|sent| sent.effects == Effects::NoRecord) {
                sent.effects = Effects::Possible;
            }
        }
    }
}

impl Core {
    /// Lets a request wait for the next leader, or for its turn to be forwarded.
    pub(crate) fn wait_for_leader(&mut self, asked: ClientRequest) {
        if self.forwards.failover.waiting.len() >= FORWARDS_MAX {
            return self.reply(asked.id, overloaded_by("too many requests wait for the leader"));
        }
        self.forwards.failover.waiting.push_back(asked);
    }

    /// Settles the requests whose leader is replaced, lost or late, and resumes those that wait.
    pub(crate) fn settle_forwarded(&mut self, leader: Option<&mut Leader>) {
        let now = self.now.mono;
        let epoch = self.state.epoch();
        let known = self.known_leader(leader.as_deref());
        let failover = &mut self.forwards.failover;
        let before = failover.leadership;
        failover.leadership = match before {
            _ if known.is_some_and(|known| known.1 == epoch) => Leadership::Established,
            Leadership::Established => Leadership::Awaited(now + LEADER_WAIT),
            Leadership::Awaited(until) if until > now => before,
            Leadership::Awaited(_) | Leadership::Missing => Leadership::Missing,
        };
        let is_lost = known.is_none() && failover.leadership == Leadership::Missing;
        self.forwards.note_applied(self.state.applied());
        let is_replaced = |sent: &Sent| sent.leader.1 < epoch && !sent.is_replaced;
        let is_due = |sent: &Sent| is_replaced(sent) || is_lost || sent.late_at <= now;
        let due = self.forwards.sent.iter().filter(|(_, sent)| is_due(sent));
        for number in due.map(|(&number, _)| number).collect::<Vec<_>>() {
            let Some(sent) = self.forwards.sent.remove(&number) else { continue };
            if is_replaced(&sent) {
                self.settle_replaced(number, sent);
            } else if is_lost && sent.effects == Effects::None {
                self.wait_for_leader(sent.asked);
            } else {
                self.give_up(sent);
            }
        }
        self.resume_waiting(leader);
    }

    /// Settles a request whose leader has been replaced.
    fn settle_replaced(&mut self, number: u64, sent: Sent) {
        let grace = match sent.effects {
            Effects::None | Effects::NoRecord => return self.wait_for_leader(sent.asked),
            Effects::Possible => ANSWER_GRACE,
            // A transfer of leadership is answered by the former leader.
            Effects::Unrecorded => LEADER_WAIT,
        };
        if let Some(response) = self.repeated_response(&sent.asked) {
            return self.reply(sent.asked.id, response);
        }
        let late_at = sent.late_at.min(self.now.mono + grace);
        self.forwards.sent.insert(number, Sent { late_at, is_replaced: true, ..sent });
    }

    /// The response to a change whose idempotency key is in the state.
    fn repeated_response(&self, asked: &ClientRequest) -> Option<Response> {
        let action = api::handle(self.view(None), &asked.request, &asked.peer);
        let ApiAction::Now(response) = action else { return None };
        response.headers.iter().any(|(name, _)| *name == "Idempotent-Replayed").then_some(response)
    }

    fn give_up(&mut self, sent: Sent) {
        let response = sent.answer.unwrap_or_else(|| {
            self.log(Level::Warn, "the leader has not responded", Vec::new());
            match sent.effects {
                Effects::None => no_leader("the leader has not responded"),
                Effects::NoRecord | Effects::Possible | Effects::Unrecorded => {
                    api::outcome_unknown()
                }
            }
        });
        self.reply(sent.asked.id, response);
    }

    fn resume_waiting(&mut self, mut leader: Option<&mut Leader>) {
        self.forwards.failover.backlog_since = None;
        if self.forwards.awaits_leader() {
            return;
        }
        for _ in 0..RESUMED_AT_ONCE {
            if self.forwards.failover.waiting.is_empty() {
                return;
            }
            let has_room = self.forwards.reads_sent() < READS_AT_ONCE;
            let waiting = &mut self.forwards.failover.waiting;
            let next = waiting.iter().position(|asked| has_room || !is_read(&asked.request));
            let Some(asked) = next.and_then(|at| waiting.remove(at)) else { return };
            self.request(leader.as_deref_mut(), asked);
        }
        self.forwards.failover.backlog_since = Some(self.now.mono);
    }
}
