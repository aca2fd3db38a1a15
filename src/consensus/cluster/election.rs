//! The part of one voter in the election of a leader.
//!
//! Two algorithms work together. The bully algorithm decides which voter becomes a candidate: the
//! one with the best journal, and among equals the one with the highest number. It uses pre-votes,
//! which change nothing, see `prevote`. Raft decides which candidate wins: the one to which a
//! majority has promised its epoch. A voter promises an epoch to one candidate at most, only if the
//! journal of the candidate is up to date (section 5.4.1), and on its disk, so that the promise
//! survives a restart. A voter that receives messages from a leader makes no new promise (Raft's
//! dissertation, section 4.2.3).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_base::ident::{Epoch, NodeId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;

use super::message::{ConsensusAction, EntryId, Envelope, Message, PreVote, Promise};
use super::rules::{
    election_tail, electorate, is_up_to_date, may_leave_leader, may_vote, own_copy_waits_for_disk,
    vote_waits_for_disk,
};
use super::voters::Voters;

/// The time between two heartbeats of a leader.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(250);
/// A voter requests pre-votes if it has received no message from a leader for this time and a
/// random part of [`ELECTION_SPREAD`].
const ELECTION: Duration = Duration::from_millis(1_500);
const ELECTION_SPREAD: Duration = Duration::from_secs(1);
/// A voter that has received a message from a leader within this time supports no other node.
pub(super) const STICKY: Duration = Duration::from_millis(1_500);
/// How long a voter waits after the end of the leader's process, so that the others learn of it,
/// too. Those that still expect a message from the leader would vote for nobody.
const LEADER_GONE: Duration = Duration::from_millis(50);
/// How long a voter waits for the responses to a pre-vote.
pub(super) const PRE_VOTE: Duration = Duration::from_millis(500);
/// How long a voter waits for a better one to become a candidate.
pub(super) const BULLY: Duration = Duration::from_millis(200);
/// The shortest and the longest time that a candidate waits for votes. It depends on how slow its
/// disk is.
pub(super) const CANDIDACY: Duration = Duration::from_secs(1);
const CANDIDACY_MAX: Duration = Duration::from_secs(4);
/// The wait after a failed attempt. It doubles with each failure, up to the second value.
const BACK_OFF: Duration = Duration::from_millis(250);
const BACK_OFF_MAX: Duration = Duration::from_secs(8);

/// A candidate estimates the speed of its disk from this many of its last promises.
const WRITES_KEPT: usize = 10;
/// A candidate waits this many times as long as the slowest of them took.
const WRITES_FACTOR: u32 = 6;
/// Failed candidacies count as at most this many failures for the next wait.
const CANDIDACY_FAILURES_MAX: u32 = 2;
/// Most candidates that wait for a response. Others must ask again.
const CANDIDATES_MAX: usize = 16;

/// The role of a voter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VoterRole {
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks the other voters whether they would vote for it.
    PreCandidate {
        /// The number of this pre-vote.
        nonce: u64,
        /// The responses so far, with its own.
        responses: BTreeMap<NodeId, PreVote>,
        /// Until when it lets a better voter go first.
        yields_until: Option<Mono>,
    },
    /// It asks for votes.
    Candidate {
        /// The epoch that it wants to lead.
        epoch: Epoch,
        /// The voters that have promised it this epoch on their disks, perhaps with itself.
        promised: BTreeSet<NodeId>,
        /// The epoch of the leader that hands over to it, if one does.
        transfer_of: Option<Epoch>,
        /// When it repeats its request to the voters that have not responded.
        repeat_at: Mono,
    },
    /// It leads this epoch.
    Leader(Epoch),
}

/// The data about the rest of the node that an election needs in one call, and the resulting
/// actions.
#[derive(Debug)]
pub(super) struct ElectionContext<'a> {
    /// The voters, as far as this node knows.
    pub(super) voters: Option<&'a Voters>,
    /// The last durable record.
    pub(super) tail: EntryId,
    /// Whether this node leads, and a majority has responded lately.
    pub(super) is_leading: bool,
    /// Whether this node may lead.
    pub(super) electable: bool,
    pub(super) now: Mono,
    pub(super) out: &'a mut VecDeque<ConsensusAction>,
}

impl ElectionContext<'_> {
    pub(super) fn send(&mut self, to: NodeId, epoch: Epoch, message: Message) {
        self.out.push_back(ConsensusAction::Send(to, Envelope { epoch, message }));
    }
}

/// One voter's part in an election.
#[derive(Debug)]
pub struct Election {
    pub(super) me: NodeId,
    rng: Rng,
    pub(super) promise: Promise,
    durable: Promise,
    /// When the disk got the newest promise, and how long it took for the last ones.
    written_at: Mono,
    writes: VecDeque<Duration>,
    /// The highest epoch that any voter has promised, as far as this one knows.
    pub(super) highest: Epoch,
    pub(super) role: VoterRole,
    /// The leader and its epoch, and when its last message arrived.
    leader: Option<(NodeId, Epoch)>,
    heard: Option<Mono>,
    /// When the role ends; `None` while a candidate waits for its disk, and for a leader.
    pub(super) deadline: Option<Mono>,
    pub(super) nonce: u64,
    failures: u32,
    /// Candidates that get a response when the promise is durable.
    waiting: BTreeMap<NodeId, Epoch>,
}

impl Election {
    /// The voter `me` after a start, with the promise on its disk. It is a follower, and requests
    /// pre-votes at once, because they do no harm.
    pub(super) fn new(me: NodeId, promise: Promise, seed: u64, now: Mono) -> Self {
        Self {
            me,
            rng: Rng::new(seed),
            promise,
            durable: promise,
            written_at: now,
            writes: VecDeque::new(),
            highest: promise.epoch,
            role: VoterRole::Follower,
            leader: None,
            heard: None,
            deadline: Some(now),
            nonce: 0,
            failures: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// The epoch that this node leads.
    pub fn leads(&self) -> Option<Epoch> {
        if let VoterRole::Leader(epoch) = self.role { Some(epoch) } else { None }
    }

    /// The leader and its epoch, as far as this node knows.
    pub fn leader(&self) -> Option<(NodeId, Epoch)> {
        self.leads().map(|epoch| (self.me, epoch)).or(self.leader)
    }

    /// The newest promise, durable or not.
    pub(super) fn promise(&self) -> Promise {
        self.promise
    }

    /// The newest durable promise.
    pub(super) fn durable_promise(&self) -> Promise {
        self.durable
    }

    /// When [`Election::tick`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let earlier = match self.role {
            VoterRole::Candidate { repeat_at, .. } => self.deadline.map(|_| repeat_at),
            VoterRole::PreCandidate { yields_until, .. } => yields_until,
            VoterRole::Follower | VoterRole::Leader(_) => None,
        };
        [self.deadline, earlier].into_iter().flatten().min()
    }

    /// Does what is due.
    pub(super) fn tick(&mut self, context: &mut ElectionContext<'_>) {
        let now = context.now;
        let is_due = |at: Option<Mono>| at.is_some_and(|at| at <= now);
        let is_over = is_due(self.deadline);
        match &mut self.role {
            VoterRole::Follower if is_over && context.electable => self.request_pre_votes(context),
            // It holds no pre-vote, whose failure would tell it that the leader is gone.
            VoterRole::Follower if is_over => self.resign(now),
            VoterRole::PreCandidate { .. } if is_over => self.fail(now),
            VoterRole::PreCandidate { yields_until, .. } if is_due(*yields_until) => {
                self.campaign(None, context);
            }
            VoterRole::Candidate { .. } if is_over => {
                // A majority would have voted for it, so the next attempt may succeed.
                self.failures = self.failures.min(CANDIDACY_FAILURES_MAX);
                self.fail(now);
            }
            VoterRole::Candidate { repeat_at, .. } if *repeat_at <= now => {
                self.request_votes(context);
            }
            VoterRole::Follower
            | VoterRole::PreCandidate { .. }
            | VoterRole::Candidate { .. }
            | VoterRole::Leader(_) => {}
        }
    }

    /// Handles a request of the candidate `from` for a vote in `epoch`. The response follows when
    /// the promise is durable.
    pub(super) fn vote_requested(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        (tail, transfer_of): (EntryId, Option<Epoch>),
        context: &mut ElectionContext<'_>,
    ) {
        if epoch < self.promise.epoch {
            self.respond_later(from, epoch);
            return self.respond_to_candidates(self.durable, context);
        }
        let mut promise = self.promise;
        if epoch > promise.epoch {
            let followed = self.leader().map(|(_, epoch)| epoch);
            let is_transfer = transfer_of.is_some() && transfer_of == followed;
            if !may_leave_leader(self.hears_leader(context), is_transfer) {
                return;
            }
            promise = Promise { epoch, to: None };
            if self.role != VoterRole::Follower {
                self.follow(context.now);
            }
        }
        if may_vote(promise, from) && is_up_to_date(tail, self.tail(context)) {
            promise.to = Some(from);
            self.follow(context.now);
        }
        self.respond_later(from, epoch);
        self.make_promise(promise, context);
        if !vote_waits_for_disk() {
            self.respond_to_candidates(promise, context);
        }
    }

    /// Counts a vote for this node. Returns true if it has won the election.
    pub(super) fn vote_received(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        context: &ElectionContext<'_>,
    ) -> bool {
        let VoterRole::Candidate { epoch: wanted, promised, .. } = &mut self.role else {
            return false;
        };
        let Some(voters) = context.voters else { return false };
        if *wanted != epoch {
            return false;
        }
        promised.insert(from);
        let has_promised = |node| promised.contains(&node);
        if !has_promised(self.me) || !electorate(voters, has_promised).carried(has_promised) {
            return false;
        }
        self.role = VoterRole::Leader(epoch);
        self.leader = None;
        self.deadline = None;
        self.failures = 0;
        true
    }

    /// Handles the report that a promise is on the disk. Returns true if this node has won the
    /// election with it.
    pub(super) fn promise_durable(
        &mut self,
        promise: Promise,
        context: &mut ElectionContext<'_>,
    ) -> bool {
        if promise == self.promise {
            self.writes.push_back(context.now.since(self.written_at));
            if self.writes.len() > WRITES_KEPT {
                self.writes.pop_front();
            }
        }
        debug_assert!(
            (self.durable.epoch..=self.promise.epoch).contains(&promise.epoch),
            "invariant: promises become durable in the order in which they were made"
        );
        self.durable = promise;
        self.respond_to_candidates(promise, context);
        let VoterRole::Candidate { epoch, .. } = self.role else { return false };
        if promise != (Promise { epoch, to: Some(self.me) }) {
            return false;
        }
        self.deadline = Some(context.now + self.timeout(CANDIDACY));
        self.request_votes(context);
        self.vote_received(self.me, epoch, context)
    }

    /// Handles a refused vote: the voter has promised this epoch to another candidate. Either one
    /// of the two candidates wins soon, or neither does. So this one does not wait much longer
    /// before it tries again.
    pub(super) fn vote_refused(&mut self, epoch: Epoch, now: Mono) {
        if matches!(self.role, VoterRole::Candidate { epoch: wanted, .. } if wanted == epoch) {
            let until = now + self.timeout(BULLY);
            self.deadline = self.deadline.map(|at| at.min(until));
        }
    }

    /// How long a candidate waits: at least `least`, and long enough if other disks are as slow as
    /// its own. They may be slower still, so it waits longer after each failure.
    fn timeout(&self, least: Duration) -> Duration {
        let slowest = self.writes.iter().max().copied().unwrap_or_default();
        let wait = least * 2u32.saturating_pow(self.failures.min(16));
        wait.max(slowest * WRITES_FACTOR).min(CANDIDACY_MAX)
    }

    /// A message of the leader of `epoch` has arrived. The epoch is not below the promised one.
    pub(super) fn leader_heard(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        context: &mut ElectionContext<'_>,
    ) {
        if epoch > self.promise.epoch {
            self.make_promise(Promise { epoch, to: Some(from) }, context);
        }
        self.leader = Some((from, epoch));
        self.heard = Some(context.now);
        self.failures = 0;
        self.follow(context.now);
    }

    /// The process of `node` has ended. If it led, this voter waits no longer for its messages.
    ///
    /// This may be wrong, for instance if a firewall refuses connections. Then the other voters
    /// still hear the leader, and do not vote for this one.
    pub(super) fn process_gone(&mut self, node: NodeId, now: Mono) {
        if self.leader.is_some_and(|(leader, _)| leader == node) && self.leads().is_none() {
            self.leader = None;
            self.heard = None;
            if self.role == VoterRole::Follower {
                self.deadline = Some(now + LEADER_GONE);
            }
        }
    }

    /// Another node has promised `epoch`. This one supports no lower epoch any more.
    pub(super) fn epoch_heard(&mut self, epoch: Epoch, context: &mut ElectionContext<'_>) {
        self.highest = self.highest.max(epoch);
        if epoch > self.promise.epoch {
            self.make_promise(Promise { epoch, to: None }, context);
            self.follow(context.now);
        }
    }

    /// The leader of `epoch` hands over to this node.
    pub(super) fn transfer_received(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        context: &mut ElectionContext<'_>,
    ) {
        if self.leader == Some((from, epoch)) && self.leads().is_none() && context.electable {
            self.campaign(Some(epoch), context);
        }
    }

    /// Stops leading, or gives up the leader.
    pub(super) fn resign(&mut self, now: Mono) {
        self.leader = None;
        self.follow(now);
    }

    /// Whether there is a working leader, as far as this node knows.
    pub(super) fn hears_leader(&self, context: &ElectionContext<'_>) -> bool {
        let follows = self.leader.is_some() && self.leads().is_none();
        context.is_leading || (self.has_heard(context.now) && follows)
    }

    /// Whether a message of a leader has arrived lately.
    fn has_heard(&self, now: Mono) -> bool {
        self.heard.is_some_and(|at| now.since(at) < STICKY)
    }

    /// Becomes a follower, and waits for a leader.
    fn follow(&mut self, now: Mono) {
        self.role = VoterRole::Follower;
        self.deadline = Some(now + ELECTION + self.random(ELECTION_SPREAD));
    }

    /// A pre-vote or a candidacy has failed. The next attempt comes later each time. The last
    /// leader is forgotten, unless it has sent a message recently.
    fn fail(&mut self, now: Mono) {
        self.role = VoterRole::Follower;
        if !self.has_heard(now) {
            self.leader = None;
        }
        let doubled = BACK_OFF * 2u32.saturating_pow(self.failures.min(16));
        let wait = doubled.min(BACK_OFF_MAX);
        self.failures += 1;
        self.deadline = Some(now + wait / 2 + self.random(wait / 2));
    }

    /// Becomes a candidate. It asks for votes when its own promise is durable.
    pub(super) fn campaign(
        &mut self,
        transfer_of: Option<Epoch>,
        context: &mut ElectionContext<'_>,
    ) {
        let epoch = Epoch(self.highest.max(self.promise.epoch).0 + 1);
        self.make_promise(Promise { epoch, to: Some(self.me) }, context);
        let promised = BTreeSet::new();
        let repeat_at = context.now;
        self.role = VoterRole::Candidate { epoch, promised, transfer_of, repeat_at };
        self.deadline = None;
        if !own_copy_waits_for_disk() {
            self.request_votes(context);
            self.vote_received(self.me, epoch, context);
        }
    }

    /// Asks all voters that have not promised this epoch yet.
    fn request_votes(&mut self, context: &mut ElectionContext<'_>) {
        let tail = self.tail(context);
        let VoterRole::Candidate { epoch, promised, transfer_of, repeat_at } = &mut self.role
        else {
            return;
        };
        *repeat_at = context.now + HEARTBEAT;
        for &node in context.voters.map(Voters::nodes).unwrap_or_default() {
            if node != self.me && !promised.contains(&node) {
                let message = Message::VoteRequest { tail, transfer_of: *transfer_of };
                context.send(node, *epoch, message);
            }
        }
    }

    fn respond_later(&mut self, candidate: NodeId, epoch: Epoch) {
        if self.waiting.len() < CANDIDATES_MAX || self.waiting.contains_key(&candidate) {
            self.waiting.insert(candidate, epoch);
        }
    }

    /// Responds to the candidates that have waited for the durable `promise`.
    fn respond_to_candidates(&mut self, promise: Promise, context: &mut ElectionContext<'_>) {
        self.waiting.retain(|&node, &mut epoch| {
            let has_response = epoch <= promise.epoch;
            if has_response {
                let granted = promise == Promise { epoch, to: Some(node) };
                let message = Message::Vote { granted, promised: promise.epoch };
                context.send(node, epoch, message);
            }
            !has_response
        });
    }

    /// Writes a new promise to the disk. If it is there already, responds to the candidates at
    /// once.
    fn make_promise(&mut self, promise: Promise, context: &mut ElectionContext<'_>) {
        if promise == self.promise {
            if promise == self.durable {
                self.respond_to_candidates(promise, context);
            }
            return;
        }
        assert!(promise.epoch >= self.promise.epoch, "invariant: a promised epoch never decreases");
        assert!(
            promise.epoch > self.promise.epoch || self.promise.to.is_none(),
            "invariant: a voter votes once in an epoch"
        );
        self.promise = promise;
        self.written_at = context.now;
        context.out.push_back(ConsensusAction::Promise(promise));
    }

    /// The end of this node's journal, as it counts in elections.
    pub(super) fn tail(&self, context: &ElectionContext<'_>) -> EntryId {
        election_tail(context.tail, self.promise.epoch)
    }

    fn random(&mut self, width: Duration) -> Duration {
        let nanos = u64::try_from(width.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(self.rng.below(nanos.max(1)))
    }
}
