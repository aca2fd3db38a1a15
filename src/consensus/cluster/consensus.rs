//! One server's part in the consensus: the election and the replicated journal together.
//!
//! [`Consensus`] takes messages, disk completions and the time, and returns actions. It delays each
//! action that depends on the disk until the disk has finished. It does not know what a record
//! means: the caller tells it which records are configurations.

use std::collections::VecDeque;

use bellwether_base::ident::{Epoch, Index, NodeId};
use bellwether_base::time::{Mono, Now, Wall};

use super::election::{Election, ElectionContext};
use super::leadership::{DiskProgress, Leadership, STALLED};
use super::message::{ConsensusAction, EntryId, Envelope, Message, PreVote, Promise};
use super::replication::Replication;
use super::rules::is_deposed;
use super::shape::LogShape;
use super::voters::{Config, Configs};
use crate::journal::RawRecord;

/// What a server has on its disk when it starts.
#[derive(Clone, Debug)]
pub struct Start {
    /// Its number.
    pub me: NodeId,
    /// Its last promise.
    pub promise: Promise,
    /// Its journal.
    pub shape: LogShape,
    /// The last record in its snapshot, which is committed.
    pub committed: Index,
    /// The configurations in the journal with their indexes, that of the snapshot first.
    pub configs: Vec<(Index, Config)>,
    /// A random number, so that servers do not all wait for the same time.
    pub seed: u64,
}

/// The consensus of one server.
#[derive(Debug)]
pub struct Consensus {
    pub(super) me: NodeId,
    election: Election,
    pub(super) log: Replication,
    pub(super) configs: Configs,
    electable: bool,
    pub(super) now: Now,
    pub(super) out: VecDeque<ConsensusAction>,
}

impl Consensus {
    /// The server after a start at `now`.
    pub fn new(start: Start, now: Now) -> Self {
        let Start { me, promise, shape, committed, configs, seed } = start;
        Self {
            me,
            election: Election::new(me, promise, seed, now.mono),
            log: Replication::new(me, shape, committed),
            configs: Configs::new(configs),
            electable: true,
            now,
            out: VecDeque::new(),
        }
    }

    /// Handles a message from the server `from`.
    pub fn handle(&mut self, from: NodeId, envelope: Envelope, now: Now) {
        self.now = now;
        let Envelope { epoch, message } = envelope;
        let (election, mut context) = self.election_turn();
        let context = &mut context;
        match message {
            Message::PreVoteRequest { nonce, tail } => {
                election.pre_vote_requested(from, (nonce, epoch, tail), context);
            }
            Message::PreVote { nonce, promised, log_ok, sticky, outranks } => {
                let response = PreVote { granted: log_ok && !sticky, outranks };
                election.pre_vote_received(from, (nonce, promised), response, context);
            }
            Message::VoteRequest { tail, transfer_of } => {
                election.vote_requested(from, epoch, (tail, transfer_of), context);
            }
            Message::Vote { granted: true, promised } if promised == epoch => {
                if election.vote_received(from, epoch, context) {
                    return self.won(epoch);
                }
            }
            Message::Vote { promised, .. } if promised == epoch => {
                election.vote_refused(epoch, now.mono);
            }
            Message::Vote { promised, .. } | Message::Stale { promised } => {
                election.epoch_heard(promised, context);
            }
            Message::Transfer => election.transfer_received(from, epoch, context),
            Message::Append(append) => return self.append_received(from, epoch, append),
            Message::Ack { matched, round, wall } => {
                election.epoch_heard(epoch, context);
                self.ack_received(from, epoch, (matched, round, wall));
            }
            Message::Conflict { prev, found, first } => {
                election.epoch_heard(epoch, context);
                let leadership = self.log.leadership.as_mut();
                let leadership = leadership.filter(|leadership| leadership.epoch == epoch);
                if let Some(peer) = leadership.and_then(|all| all.followers.get_mut(&from)) {
                    peer.heard = Some(now.mono);
                    peer.conflicts(prev, found, first, &self.log.shape);
                }
            }
        }
        self.settle();
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Now) {
        self.now = now;
        let (election, mut context) = self.election_turn();
        election.tick(&mut context);
        if let Some(leadership) = &mut self.log.leadership {
            leadership.tick(now.mono);
        }
        self.check_leadership();
        self.settle();
    }

    /// The process of the server `node` has ended, as far as this server can know.
    pub fn process_gone(&mut self, node: NodeId, now: Now) {
        self.now = now;
        self.election.process_gone(node, now.mono);
        self.settle();
    }

    /// When [`Consensus::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let leadership = self.log.leadership.as_ref().and_then(Leadership::poll_timeout);
        [self.election.poll_timeout(), leadership].into_iter().flatten().min()
    }

    /// The next action. Call this until it returns `None` after every other call.
    pub fn poll(&mut self) -> Option<ConsensusAction> {
        self.out.pop_front()
    }

    /// The promise of [`ConsensusAction::Promise`] is durable.
    pub fn promise_durable(&mut self, promise: Promise, now: Now) {
        self.now = now;
        let (election, mut context) = self.election_turn();
        if election.promise_durable(promise, &mut context) {
            return self.won(promise.epoch);
        }
        self.settle();
    }

    /// Handles the report that the records up to `last` are on the disk. `generation` is the value
    /// that [`Consensus::generation`] had when the disk received them.
    pub fn log_durable(&mut self, last: Index, generation: u64, now: Now) {
        self.now = now;
        self.log.log_durable(last, generation);
        if let Some(leadership) = &mut self.log.leadership
            && self.log.durable > leadership.written.durable
        {
            leadership.written = DiskProgress { durable: self.log.durable, at: now.mono };
        }
        self.commit();
        self.settle();
    }

    /// The number to pass to [`Consensus::log_durable`] for records that are sent to the disk now.
    pub fn generation(&self) -> u64 {
        self.log.generation()
    }

    /// The identity of the next record of this leader. Pass the record to [`Consensus::keep`] at
    /// once.
    ///
    /// # Panics
    /// When this node does not lead.
    pub fn append(&mut self) -> EntryId {
        if let Some(leadership) = &mut self.log.leadership
            && self.log.durable == self.log.shape.last().index
        {
            leadership.written = DiskProgress { durable: self.log.durable, at: self.now.mono };
        }
        self.log.append()
    }

    /// Keeps an appended record for the followers. They get it at the next [`Consensus::settle`].
    pub fn keep(&mut self, raw: RawRecord) {
        self.log.keep(raw);
    }

    /// Whether this node leads, and has followers.
    pub fn is_followed(&self) -> bool {
        self.log.leadership.as_ref().is_some_and(|leadership| !leadership.followers.is_empty())
    }

    /// The record at `index` is this configuration. It is in force at once.
    pub fn configured(&mut self, index: Index, config: Config) {
        self.configs.push(index, config);
        let next = Index(self.log.shape.last().index.0 + 1);
        let leadership = &mut self.log.leadership;
        let config = self.configs.newest();
        if let (Some(leadership), Some(config)) = (leadership, config) {
            leadership.configured(config, self.me, next);
        }
    }

    /// These are the records that [`ConsensusAction::Read`] has requested, in order.
    pub fn records(&mut self, records: Vec<RawRecord>) {
        self.log.records_read(records, &mut self.out);
        self.settle();
    }

    /// A snapshot of this server contains the records up to `index`. They are removed from the
    /// journal.
    pub fn rebased(&mut self, index: Index) {
        self.log.shape.rebase(index);
    }

    /// Handles a snapshot of the leader up to the record `last`. The snapshot must be in use and
    /// durable here, and records that contradict it must be removed. If all its records were
    /// committed here before, nothing changes; in that case, call [`Consensus::rebased`] if the
    /// snapshot is in use nevertheless. The leader gets a response in any case.
    pub fn replaced(&mut self, last: EntryId, config: Config) {
        let is_new = last.index > self.log.committed;
        let is_kept = self.log.replaced(last);
        if is_new {
            self.configs.replaced(last.index, config, is_kept);
            self.out.push_back(ConsensusAction::Committed(last.index));
        }
        self.settle();
    }

    /// Handles a read. It is served when a majority has confirmed that this node still leads.
    pub fn read(&mut self, id: u64, now: Now) {
        self.now = now;
        let is_established = self.log.is_established();
        let committed = self.log.committed;
        let is_waiting = match &mut self.log.leadership {
            Some(leadership) if is_established => leadership.read(id, committed, now.mono),
            Some(_) | None => false,
        };
        if !is_waiting {
            self.out.push_back(ConsensusAction::ReadFailed(id));
        }
        self.count_rounds();
        self.settle();
    }

    /// Sets whether this node may lead.
    pub fn set_electable(&mut self, electable: bool) {
        self.electable = electable;
    }

    /// The election.
    pub fn election(&self) -> &Election {
        &self.election
    }

    /// The replicated journal.
    pub fn log(&self) -> &Replication {
        &self.log
    }

    /// The newest durable promise.
    pub(crate) fn durable_promise(&self) -> Promise {
        self.election.durable_promise()
    }

    /// The newest configuration.
    pub fn config(&self) -> Option<&Config> {
        self.configs.newest()
    }

    /// The index of the newest configuration.
    pub fn config_at(&self) -> Index {
        self.configs.newest_at()
    }

    /// The median of the voters' wall clocks, by their last responses. If their number is even, the
    /// earlier of the two clocks in the middle. `None` if fewer than two are known.
    ///
    /// One clock that is wrong by hours must not start jobs. The median is right as long as most
    /// clocks are.
    pub fn voters_clock(&self, now: Now) -> Option<Wall> {
        let mut clocks: Vec<Wall> = self.clocks(now).map(|(_, wall)| wall).collect();
        clocks.sort_unstable();
        if clocks.len() < 2 {
            return None;
        }
        clocks.get((clocks.len() - 1) / 2).copied()
    }

    /// The other voter whose clock is the nearest to `wall`, and the difference in milliseconds.
    pub fn nearest_clock(&self, wall: Wall, now: Now) -> Option<(NodeId, i64)> {
        let others = self.clocks(now).filter(|&(node, _)| node != self.me);
        let off = others.map(|(node, clock)| (node, clock.ms_since(wall).saturating_abs()));
        off.min_by_key(|&(node, off)| (off, node))
    }

    /// The present wall clocks of this node and of the voters that have responded lately.
    fn clocks(&self, now: Now) -> impl Iterator<Item = (NodeId, Wall)> + '_ {
        let voters = self.configs.voters().map(|voters| voters.nodes()).unwrap_or_default();
        let clock = move |node: NodeId| {
            if node == self.me {
                return Some(now.wall);
            }
            let leadership = self.log.leadership.as_ref()?;
            let peer = leadership.followers.get(&node)?;
            if leadership.has_heard(node, now.mono) { peer.clock(now.mono) } else { None }
        };
        voters.iter().filter_map(move |&node| Some((node, clock(node)?)))
    }

    /// Sends all messages that are due. Methods that handle input do this themselves, so call it
    /// only after [`Consensus::keep`].
    pub fn settle(&mut self) {
        let promised = self.election.durable_promise().epoch;
        self.step_down();
        self.log.unfollow_before(self.election.promise().epoch);
        self.log.acknowledge(promised, self.now.wall, &mut self.out);
        self.log.feed(&mut self.out);
        self.assert_invariants();
    }

    fn assert_invariants(&self) {
        self.log.assert_invariants();
        if let Some(leadership) = &self.log.leadership {
            let own = Promise { epoch: leadership.epoch, to: Some(self.me) };
            assert_eq!(self.election.promise(), own, "invariant: a leader supports no other node");
            debug_assert_eq!(self.durable_promise(), own, "invariant: a leader's vote is durable");
        }
    }

    /// The election, and the data about the rest of the node that it needs.
    fn election_turn(&mut self) -> (&mut Election, ElectionContext<'_>) {
        let now = self.now.mono;
        let leadership = self.log.leadership.as_ref();
        let context = ElectionContext {
            voters: self.configs.voters(),
            tail: self.log.tail(),
            is_leading: leadership.is_some_and(|leadership| leadership.is_confirmed(now)),
            electable: self.electable && self.configs.may_lead(self.me, self.log.committed),
            now,
            out: &mut self.out,
        };
        (&mut self.election, context)
    }

    fn won(&mut self, epoch: Epoch) {
        assert!(self.log.leadership.is_none(), "invariant: a node leads one epoch at a time");
        let first = Index(self.log.shape.last().index.0 + 1);
        let mut leadership = Leadership::new(epoch, first, self.log.durable, self.now.mono);
        if let Some(config) = self.configs.newest() {
            leadership.configured(config, self.me, first);
        }
        self.log.leadership = Some(leadership);
        self.out.push_back(ConsensusAction::Won(epoch));
    }

    fn append_received(&mut self, from: NodeId, epoch: Epoch, append: super::Append) {
        if is_deposed(epoch, self.election.promise().epoch) {
            // If the higher promise is not durable yet, the sender gets no response, and sends
            // again.
            let promised = self.durable_promise().epoch;
            if promised > epoch {
                let message = Message::Stale { promised };
                self.out.push_back(ConsensusAction::Send(from, Envelope { epoch, message }));
            }
            return;
        }
        if self.election.leads() == Some(epoch) {
            self.out.push_back(ConsensusAction::Halt("two nodes lead in one epoch"));
            return;
        }
        let (election, mut context) = self.election_turn();
        election.leader_heard(from, epoch, &mut context);
        self.step_down();
        self.log.take(from, epoch, append, &mut self.out);
        for action in &self.out {
            if let ConsensusAction::Truncate(index) = action {
                self.configs.cut(*index);
            }
        }
        self.settle();
    }

    fn ack_received(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        (matched, round, wall): (Index, u64, Wall),
    ) {
        let is_possible = matched <= self.log.shape.last().index;
        let leadership = self.log.leadership.as_mut();
        let leadership = leadership.filter(|leadership| leadership.epoch == epoch && is_possible);
        let peer = leadership.and_then(|leadership| leadership.followers.get_mut(&from));
        let Some(peer) = peer else { return };
        peer.responded(wall, self.now.mono);
        peer.round = peer.round.max(round);
        peer.acked(matched);
        self.count_rounds();
        self.commit();
    }

    /// Steps down if no majority follows any more, or if this node's disk has stopped writing.
    fn check_leadership(&mut self) {
        let now = self.now.mono;
        self.count_rounds();
        let Some(voters) = self.configs.voters() else { return };
        let Some(leadership) = &self.log.leadership else { return };
        let is_writing = self.log.durable < self.log.shape.last().index;
        let is_stalled = is_writing
            && now.since(leadership.written.at) >= STALLED
            && voters.carried(|node| leadership.has_heard(node, now));
        if !leadership.is_confirmed(now) || is_stalled {
            self.election.resign(now);
        }
    }

    fn count_rounds(&mut self) {
        let Some(voters) = self.configs.voters() else { return };
        let Some(leadership) = &mut self.log.leadership else { return };
        leadership.count_rounds(self.me, voters, &mut self.out);
    }

    fn commit(&mut self) {
        let Some(voters) = self.configs.voters() else { return };
        if !self.log.commit(voters) {
            return;
        }
        self.out.push_back(ConsensusAction::Committed(self.log.committed));
        // A leader steps down after it has committed its own removal.
        let is_settled = self.configs.newest_at() <= self.log.committed;
        if is_settled && !voters.contains(self.me) {
            self.election.resign(self.now.mono);
        }
    }

    /// Drops the state of a leader if, according to the election, this node no longer leads.
    fn step_down(&mut self) {
        let leads = self.election.leads();
        let ended = self.log.leadership.take_if(|leadership| leads != Some(leadership.epoch));
        if let Some(mut leadership) = ended {
            self.out.extend(leadership.end_reads().map(ConsensusAction::ReadFailed));
            self.out.push_back(ConsensusAction::Lost(leadership.epoch));
        }
    }
}
