//! Pre-votes: a voter asks the others whether they would vote for it, before it raises any epoch
//! (Raft's dissertation, section 9.6).
//!
//! Pre-votes change nothing durable. So a voter that has an old journal, or can send but not
//! receive, does not disturb the cluster. If a voter is asked by one that is a worse leader, it
//! requests pre-votes itself, as in the bully algorithm.

use std::collections::BTreeMap;

use bellwether_base::ident::{Epoch, NodeId};

use super::election::{BULLY, Election, ElectionContext, PRE_VOTE, VoterRole};
use super::message::{EntryId, Message, PreVote};
use super::rules::{electorate, is_up_to_date, ranks_higher};
use super::voters::Voters;

impl Election {
    /// Responds to a request for a pre-vote. Requests pre-votes itself, if this node is a better
    /// leader.
    pub(super) fn pre_vote_requested(
        &mut self,
        from: NodeId,
        (nonce, promised, tail): (u64, Epoch, EntryId),
        context: &mut ElectionContext<'_>,
    ) {
        self.highest = self.highest.max(promised);
        let own = self.tail(context);
        // A voter that is being removed should lead only if no other voter is as good.
        let stays = |node| context.voters.is_some_and(|voters| voters.contains(node));
        let is_better = ranks_higher((own, stays(self.me), self.me), (tail, stays(from), from));
        let log_ok = is_up_to_date(tail, own);
        let sticky = self.hears_leader(context);
        let outranks = is_better && context.electable;
        let promised = self.promise.epoch;
        let response = Message::PreVote { nonce, promised, log_ok, sticky, outranks };
        context.send(from, promised, response);
        if outranks && !sticky && self.role == VoterRole::Follower {
            self.request_pre_votes(context);
        }
    }

    /// Handles a response to the pre-vote with this number.
    pub(super) fn pre_vote_received(
        &mut self,
        from: NodeId,
        (nonce, promised): (u64, Epoch),
        response: PreVote,
        context: &mut ElectionContext<'_>,
    ) {
        self.highest = self.highest.max(promised);
        match &mut self.role {
            VoterRole::PreCandidate { nonce: own, responses, .. } if *own == nonce => {
                responses.insert(from, response);
                self.count_pre_votes(context);
            }
            _ => {}
        }
    }

    pub(super) fn request_pre_votes(&mut self, context: &mut ElectionContext<'_>) {
        self.nonce += 1;
        let nonce = self.nonce;
        let tail = self.tail(context);
        let responses = BTreeMap::from([(self.me, PreVote { granted: true, outranks: false })]);
        self.role = VoterRole::PreCandidate { nonce, responses, yields_until: None };
        self.deadline = Some(context.now + PRE_VOTE);
        for &node in context.voters.map(Voters::nodes).unwrap_or_default() {
            if node != self.me {
                let message = Message::PreVoteRequest { nonce, tail };
                context.send(node, self.promise.epoch, message);
            }
        }
        self.count_pre_votes(context);
    }

    /// Becomes a candidate if a majority would vote for this node. Waits for a moment before that,
    /// if one of them is a better leader.
    fn count_pre_votes(&mut self, context: &mut ElectionContext<'_>) {
        let VoterRole::PreCandidate { responses, yields_until, .. } = &mut self.role else {
            return;
        };
        let Some(voters) = context.voters else { return };
        let granted = |node| responses.get(&node).is_some_and(|response| response.granted);
        let is_carried = electorate(voters, |node| responses.contains_key(&node)).carried(granted);
        if !is_carried || yields_until.is_some() {
            return;
        }
        if responses.values().any(|response| response.outranks) {
            let until = context.now + BULLY;
            *yields_until = Some(until);
            self.deadline = Some(until + PRE_VOTE);
        } else {
            self.campaign(None, context);
        }
    }
}
