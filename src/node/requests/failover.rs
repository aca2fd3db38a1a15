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
use bellwether_base::ident::{Index, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::Response;
use bellwether_scheduler::store::{Entry, Record};

use super::forward::{FORWARDS_MAX, Impact, Sent, is_read};
use super::table::{ClientRequest, Wait};
use super::{Requests, Responder};
use crate::effect::Level;
use crate::unavailable::{no_leader, overloaded_by};
use crate::view::View;

/// Most waiting requests that are handled in one turn, because each may take a step of work.
const RESUMED_AT_ONCE: usize = 8;
/// How long the response of a former leader may still arrive after its change was applied here.
const RESPONSE_GRACE: Duration = Duration::from_millis(250);

/// What a node needs to settle requests.
#[derive(Debug, Default)]
pub(super) struct Failover {
    leadership: Leadership,
    /// The requests that wait for a leader, or for their turn to be forwarded.
    waiting: VecDeque<RequestId>,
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
    /// When [`Responder::settle_forwarded`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        match self.leadership {
            Leadership::Awaited(until) => Some(until),
            Leadership::Established | Leadership::Missing => self.backlog_since,
        }
    }

    /// Whether the leader was lost a moment ago, so that requests wait for the next one.
    pub(super) fn awaits_leader(&self) -> bool {
        matches!(self.leadership, Leadership::Awaited(_))
    }
}

impl Requests {
    /// Notes which forwarded changes may have caused `entry`, which is about to be applied.
    pub(crate) fn compare(&mut self, entry: &Entry) {
        self.note_applied(Index(entry.index.0.saturating_sub(1)));
        self.failover.compared = entry.index;
        for sent in self.forwards.sent.values_mut() {
            if sent.impact == Impact::NoRecord
                && self.table.request(sent.id).is_none_or(|client| may_have_caused(client, entry))
            {
                sent.impact = Impact::Possible;
            }
        }
    }

    /// A snapshot replaces records that this node never sees.
    pub(super) fn note_applied(&mut self, applied: Index) {
        if applied <= self.failover.compared {
            return;
        }
        self.failover.compared = applied;
        for sent in self.forwards.sent.values_mut() {
            if sent.impact == Impact::NoRecord {
                sent.impact = Impact::Possible;
            }
        }
    }

    /// The next request that need not wait for a leader any more, to be handled again. `resumed` is
    /// how many this has returned in this turn.
    pub(crate) fn next_to_resume(&mut self, resumed: usize, now: Mono) -> Option<ClientRequest> {
        if resumed == RESUMED_AT_ONCE {
            self.failover.backlog_since = Some(now);
            return None;
        }
        self.failover.backlog_since = None;
        if self.failover.awaits_leader() || self.failover.waiting.is_empty() {
            return None;
        }
        let has_room = self.forwards.has_room_for_read();
        let is_change = |id| self.table.request(id).is_some_and(|client| !is_read(&client.request));
        let next = self.failover.waiting.iter().position(|&id| has_room || is_change(id))?;
        let id = self.failover.waiting.remove(next)?;
        self.table.take_request(id)
    }
}

impl Responder<'_> {
    /// Lets a request wait for the next leader, or for its turn to be forwarded.
    pub(super) fn wait_for_leader(&mut self, client: ClientRequest) {
        if self.requests.failover.waiting.len() >= FORWARDS_MAX {
            return self.reply(client.id, overloaded_by("too many requests wait for the leader"));
        }
        self.requests.failover.waiting.push_back(client.id);
        self.requests.table.set_wait(client.id, Wait::NextLeader(client));
    }

    /// Settles the requests whose leader is replaced, lost or late.
    pub(crate) fn settle_forwarded(&mut self) {
        let now = self.view.now.mono;
        let epoch = self.view.state().epoch();
        let known = self.view.known_leader();
        let failover = &mut self.requests.failover;
        let before = failover.leadership;
        failover.leadership = match before {
            _ if known.is_some_and(|known| known.1 == epoch) => Leadership::Established,
            Leadership::Established => Leadership::Awaited(now + LEADER_WAIT),
            Leadership::Awaited(until) if until > now => before,
            Leadership::Awaited(_) | Leadership::Missing => Leadership::Missing,
        };
        let is_lost = known.is_none() && failover.leadership == Leadership::Missing;
        self.requests.note_applied(self.view.state().applied());
        let is_replaced = |sent: &Sent| sent.leader.1 < epoch && !sent.is_replaced;
        let is_due = |sent: &Sent| is_replaced(sent) || is_lost || sent.late_at <= now;
        let due = self.requests.forwards.sent.iter().filter(|(_, sent)| is_due(sent));
        for number in due.map(|(&number, _)| number).collect::<Vec<_>>() {
            let Some(sent) = self.requests.forwards.sent.remove(&number) else { continue };
            if is_replaced(&sent) {
                self.settle_replaced(number, sent);
            } else if known.is_none() && sent.impact == Impact::None {
                self.repeat(sent.id);
            } else {
                self.give_up(sent);
            }
        }
    }

    /// Settles a request whose leader has been replaced.
    fn settle_replaced(&mut self, number: u64, sent: Sent) {
        let grace = match sent.impact {
            Impact::None | Impact::NoRecord => return self.repeat(sent.id),
            Impact::Possible => RESPONSE_GRACE,
            // The former leader responds to a transfer of leadership.
            Impact::Unrecorded => LEADER_WAIT,
        };
        if let Some(response) = self.repeated_response(sent.id) {
            return self.reply(sent.id, response);
        }
        let late_at = sent.late_at.min(self.view.now.mono + grace);
        self.requests.forwards.sent.insert(number, Sent { late_at, is_replaced: true, ..sent });
    }

    /// Lets the next leader handle a request that has had no effect.
    fn repeat(&mut self, id: RequestId) {
        if let Some(client) = self.requests.table.take_request(id) {
            self.wait_for_leader(client);
        }
    }

    /// The response to a change whose idempotency key is in the state.
    fn repeated_response(&self, id: RequestId) -> Option<Response> {
        let client = self.requests.table.request(id)?;
        let as_follower = self.requests.api_view(View { own_epoch: None, ..self.view }, None);
        let action = api::handle(as_follower, &client.request, &client.caller);
        let ApiAction::Now(response) = action else { return None };
        response.headers.iter().any(|(name, _)| *name == "Idempotent-Replayed").then_some(response)
    }

    fn give_up(&mut self, sent: Sent) {
        if let Wait::Leader(_, Some(response)) = self.requests.table.take_wait(sent.id) {
            return self.reply(sent.id, response);
        }
        self.effects.log(Level::Warn, "the leader has not responded", Vec::new());
        let response = match sent.impact {
            Impact::None => {
                no_leader("the leader has not responded to this server, but may to others")
            }
            Impact::NoRecord | Impact::Possible | Impact::Unrecorded => api::outcome_unknown(),
        };
        self.reply(sent.id, response);
    }
}

fn may_have_caused(client: &ClientRequest, entry: &Entry) -> bool {
    match &entry.record {
        Record::Keyed(keyed) => client.key().as_deref() == Some(&keyed.key.text),
        _ => entry.actor == client.caller.who.to_string(),
    }
}
