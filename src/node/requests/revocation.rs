//! Refuses the open requests of callers that have lost their rights.
//!
//! Only the agent that has the connection knows when that happens. Its node marks the request, and
//! lets the leader do the same if it has forwarded it. A change reaches the journal in two ways,
//! and both look for the mark: a request that has waited is handled from the beginning, and a
//! restore continues with its next step. A change that is in the journal gets its usual response.

use bellwether_api as api;
use bellwether_base::ident::RequestId;
use bellwether_http::Response;

use super::{PeerRequest, Requests, Responder};
use crate::effect::PeerMessage;

impl Requests {
    /// Whether the caller of `id` has lost its rights. Respond with [`api::revoked`] then.
    pub(crate) fn is_revoked(&self, id: RequestId) -> bool {
        self.table.get(id).is_some_and(|open| open.revoked.is_some())
    }

    /// The leader that has the request `id`, and the number of the request there.
    fn sent_to(&self, id: RequestId) -> Option<PeerRequest> {
        for (&number, sent) in &self.forwards.sent {
            if sent.id == id {
                let (node, _) = sent.leader;
                return Some(PeerRequest { node, number });
            }
        }
        self.bodies.sent_to(id)
    }
}

impl Responder<'_> {
    /// Marks the request `id`, if it is still open, so that it gets `refusal`.
    pub(crate) fn revoke(&mut self, id: RequestId, refusal: Box<Response>) {
        let Some(open) = self.requests.table.get_mut(id) else { return };
        open.revoked = Some(refusal);
        if let Some(PeerRequest { node: leader, number }) = self.requests.sent_to(id) {
            self.effects.send(leader, PeerMessage::Revoked(number));
        }
        if self.break_off_restore(id) {
            self.reply(id, api::revoked());
        }
        self.stop_waiting(id);
    }

    /// Does the same with the request that a node has forwarded with its number.
    pub(crate) fn revoke_forwarded(&mut self, sender: PeerRequest) {
        if let Some(id) = self.requests.table.forwarded_by(sender) {
            self.revoke(id, Box::new(api::revoked()));
        }
    }

    /// Refuses the request `id` if it is marked. Returns whether it has refused it.
    pub(crate) fn refuse_revoked(&mut self, id: RequestId) -> bool {
        let is_revoked = self.requests.is_revoked(id);
        if is_revoked {
            self.reply(id, api::revoked());
        }
        is_revoked
    }
}
