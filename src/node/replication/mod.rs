//! This node's copy of the journal, and the state after the records that it has applied.
//!
//! The consensus decides what the journal holds. [`Replica`] carries out its actions: it sends
//! messages, and appends and removes records. What concerns other parts of the node is returned as
//! a [`ReplicaEvent`]. `batches` writes to the disk, `checkpoint` keeps the logs short, and
//! `transfer` sends and receives snapshots.

mod batches;
mod checkpoint;
mod transfer;

use bellwether_base::ident::{Digest, Epoch, Index, NodeId};
use bellwether_base::text::shortened;
use bellwether_base::time::{Now, Wall};
use bellwether_consensus::cluster::{
    Config, Consensus, ConsensusAction, EntryId, Envelope, LogShape, Message, Start, Voters,
};
use bellwether_consensus::journal::RawRecord;
use bellwether_scheduler::audit::AuditTask;
use bellwether_scheduler::store::{
    ACTOR_MAX_BYTES, AuditCounts, Entry, Member, Record, Servers, State, StateChange, Unapplied,
};

use crate::effect::{Effect, Effects, PeerMessage};
use crate::local::Local;
use crate::rules;

use batches::Batches;
use checkpoint::Checkpoints;
use transfer::Transfers;

/// The journal and the state.
pub(crate) struct Replica {
    consensus: Consensus,
    state: State,
    /// The journal records that are not applied yet.
    unapplied: Unapplied,
    /// The last journal record that is known to be committed.
    committed: Index,
    /// The last record in the journal when the node started.
    last_found: Index,
    /// How many of those records may still be applied in this step.
    replay_left: usize,
    /// Whether this node has learned a commit index since it started.
    has_commit: bool,
    /// The newest record schema that this node can read.
    schema: u16,
    batches: Batches,
    checkpoints: Checkpoints,
    transfers: Transfers,
}

/// What the consensus has found, and other parts of the node act on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplicaEvent {
    /// The journal is committed up to this record.
    Committed(Index),
    /// This node is elected, and must append the first record of its epoch.
    Won,
    /// Another node may lead now.
    Lost(Epoch),
    /// The read with this number must see this record; `None` if no majority has confirmed that.
    ReadConfirmed(u64, Option<Index>),
}

/// This node's state differs from the leader's, and the node halts.
#[derive(Debug)]
pub(crate) struct Diverged;

impl Replica {
    /// The replica after a start. `records` follow `state`, which is that of the snapshot
    /// `checkpoint`.
    pub(crate) fn new(
        local: &Local,
        state: State,
        records: Vec<Entry>,
        checkpoint: Option<(Index, Digest)>,
        now: Now,
    ) -> Self {
        let start = consensus_start(local, &state, &records);
        let last_found = start.shape.last().index;
        let mut unapplied = Unapplied::default();
        for entry in records {
            unapplied.push(entry, &state);
        }
        Self {
            consensus: Consensus::new(start, now),
            state,
            unapplied,
            committed: Index(0),
            last_found,
            replay_left: local.settings.replayed_at_once,
            has_commit: false,
            schema: local.settings.schema,
            batches: Batches::new(),
            checkpoints: Checkpoints::new(checkpoint),
            transfers: Transfers::default(),
        }
    }

    pub(crate) fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The journal records that are not applied yet.
    pub(crate) fn unapplied(&self) -> &Unapplied {
        &self.unapplied
    }

    /// The newest registration of `node`, applied or not.
    pub(crate) fn registered(&self, node: NodeId) -> Option<&Member> {
        self.unapplied.member(node).or_else(|| self.state.member(node))
    }

    /// The epoch in which this node is elected. It leads when the first record of that is applied.
    pub(crate) fn elected(&self) -> Option<Epoch> {
        self.consensus.election().leads()
    }

    /// Whether this node has learned a commit index since it started.
    pub(crate) fn has_commit(&self) -> bool {
        self.has_commit
    }

    /// Whether records from before the start may be committed and are not applied yet. They may
    /// contain changes that this node has confirmed.
    pub(crate) fn is_starting(&self) -> bool {
        !self.has_commit || self.state.applied() < self.last_found
    }

    /// Whether committed records wait for further turns.
    pub(crate) fn is_applying(&self) -> bool {
        self.state.is_applying() || self.is_replaying()
    }

    /// Whether committed records from before the start are not applied yet. They are applied in
    /// steps, because the audit entries of a whole journal would need as much memory as the state.
    pub(crate) fn is_replaying(&self) -> bool {
        self.state.applied() < self.committed.min(self.last_found)
    }

    /// Lets so many more of those `records` be applied.
    pub(crate) fn continue_replay(&mut self, records: usize) {
        self.replay_left = records;
    }

    /// Handles the timeouts of the consensus. `now` is the time of the node's own clock.
    pub(crate) fn tick(&mut self, now: Now) {
        self.consensus.tick(now);
    }

    /// Handles a message about elections or the journal.
    pub(crate) fn receive(&mut self, from: NodeId, mut envelope: Envelope, now: Now) {
        if let Message::Append(append) = &mut envelope.message
            && self.transfers.is_whole()
        {
            append.records.clear();
        }
        self.consensus.handle(from, envelope, now);
    }

    /// Handles the records that the disk has read for a follower.
    pub(crate) fn records_read(&mut self, records: Vec<RawRecord>) {
        self.consensus.records(records);
    }

    /// Notes that the agent of `node` does not run any more.
    pub(crate) fn peer_gone(&mut self, node: NodeId, now: Now) {
        self.consensus.process_gone(node, now);
    }

    /// Notes that the agent of `node` has started again.
    pub(crate) fn peer_began_anew(&mut self, node: NodeId) {
        self.consensus.began_anew(node);
    }

    /// Lets a majority confirm that this node leads. The result is a
    /// [`ReplicaEvent::ReadConfirmed`] with this number.
    pub(crate) fn confirm_read(&mut self, number: u64, now: Now) {
        self.consensus.read(number, now);
    }

    pub(crate) fn set_electable(&mut self, is_electable: bool) {
        self.consensus.set_electable(is_electable);
    }

    /// Lets the voter `to` take over. The consensus refuses until that has a complete journal.
    pub(crate) fn transfer_leadership(&mut self, to: NodeId) {
        self.consensus.transfer(to);
    }

    /// Lets the consensus send the records of this turn.
    pub(crate) fn settle(&mut self) {
        self.consensus.settle();
    }

    /// Carries out the actions of the consensus, up to the next one that concerns other parts.
    /// After each input, call this until it returns `None`.
    pub(crate) fn poll(&mut self, now: Now, effects: &mut Effects) -> Option<ReplicaEvent> {
        loop {
            match self.consensus.poll()? {
                ConsensusAction::Send(to, envelope) => {
                    effects.send(to, PeerMessage::Consensus(envelope));
                }
                ConsensusAction::Promise(promise) => self.batches.add_promise(promise, effects),
                ConsensusAction::Truncate(keep) => self.truncate(keep, effects),
                ConsensusAction::Append(records) => self.append_received(records, effects),
                ConsensusAction::Read(from) => effects.push(Effect::ReadRecords(from)),
                ConsensusAction::Snapshot(node) => self.transfers.offer(node, now.mono, effects),
                ConsensusAction::Halt(why) => effects.push(Effect::Halt(why.to_owned())),
                ConsensusAction::Committed(index) => return Some(ReplicaEvent::Committed(index)),
                ConsensusAction::Won(_) => return Some(ReplicaEvent::Won),
                ConsensusAction::Lost(epoch) => return Some(ReplicaEvent::Lost(epoch)),
                ConsensusAction::ReadReady(number, index) => {
                    return Some(ReplicaEvent::ReadConfirmed(number, Some(index)));
                }
                ConsensusAction::ReadFailed(number) => {
                    return Some(ReplicaEvent::ReadConfirmed(number, None));
                }
            }
        }
    }

    /// Appends a record to the journal and returns its index. The record takes effect when it is
    /// committed. Only an elected node may append.
    pub(crate) fn append(&mut self, record: Record, actor: &str, wall: Wall) -> Index {
        let schema = rules::schema_of(&record, self.schema);
        self.append_in_schema(record, schema, actor, wall)
    }

    /// Does the same with a record that only servers of `schema` may read.
    pub(crate) fn append_in_schema(
        &mut self,
        record: Record,
        schema: u16,
        actor: &str,
        wall: Wall,
    ) -> Index {
        let EntryId { index, epoch } = self.consensus.append();
        let actor = shortened(actor, ACTOR_MAX_BYTES);
        let payload = record.encode(wall, actor);
        let raw = RawRecord { index, epoch, kind: record.kind(), schema, payload };
        if self.consensus.is_followed() {
            self.consensus.keep(raw.clone());
        }
        self.batches.add_records([raw]);
        self.add_unapplied(Entry { index, epoch, wall, actor: actor.to_owned(), record });
        index
    }

    /// Notes that the journal is committed up to `index`.
    pub(crate) fn commit(&mut self, index: Index) {
        self.committed = self.committed.max(index);
    }

    /// Takes the next committed record, which the caller must pass to [`Replica::begin_applying`].
    /// `None` also while the last one is still being applied, and after a step of the replay.
    pub(crate) fn next_record(&mut self, effects: &mut Effects) -> Result<Option<Entry>, Diverged> {
        if self.state.is_applying() {
            return Ok(None);
        }
        if self.is_replaying() {
            if self.replay_left == 0 {
                return Ok(None);
            }
            self.replay_left -= 1;
        }
        let Some(entry) = self.unapplied.pop(self.committed, &self.state) else {
            return Ok(None);
        };
        if let Record::Checkpoint { previous } = entry.record
            && !self.checkpoints.has_same_snapshot(previous, effects)
        {
            return Err(Diverged);
        }
        Ok(Some(entry))
    }

    /// Applies `entry`. Returns `None` if that takes further turns, because it changes more than so
    /// many `jobs`.
    pub(crate) fn begin_applying(
        &mut self,
        entry: Entry,
        jobs: usize,
        effects: &mut Effects,
    ) -> Option<StateChange> {
        let change = self.state.begin(entry, jobs);
        self.audit_changes(effects);
        change
    }

    /// Continues with a record that takes several turns. Returns its change after the last one.
    pub(crate) fn continue_applying(
        &mut self,
        jobs: usize,
        effects: &mut Effects,
    ) -> Option<StateChange> {
        let change = self.state.step(jobs);
        self.audit_changes(effects);
        change
    }

    /// Notes that the commit index is that of a leader, if its records are applied.
    pub(crate) fn note_leader(&mut self) {
        self.has_commit |= !self.is_applying();
    }

    /// Tells the archive of the audit log which entries a state from a snapshot has counted.
    pub(crate) fn expect_audit(&self, effects: &mut Effects) {
        let counts = self.state.audit_counts();
        if counts != AuditCounts::default() {
            effects.push(Effect::Audit(AuditTask::Expect(counts)));
        }
    }

    /// Passes the entries of the record that is being applied to the archive of the audit log.
    fn audit_changes(&mut self, effects: &mut Effects) {
        for event in self.state.take_audit_events() {
            effects.push(Effect::Audit(AuditTask::Append(Box::new(event.into()))));
        }
    }

    /// Appends the records of another leader.
    fn append_received(&mut self, records: Vec<RawRecord>, effects: &mut Effects) {
        self.transfers.cancel(effects);
        for raw in &records {
            match Entry::decode(raw.index, raw.epoch, raw.kind, raw.schema, &raw.payload) {
                Ok(entry) => self.add_unapplied(entry),
                Err(error) => {
                    let why = format!("record {} of the leader cannot be read: {error}", raw.index);
                    effects.push(Effect::Halt(why));
                    return;
                }
            }
        }
        self.batches.add_records(records);
    }

    /// Keeps a record until it is committed. A configuration is in force at once.
    fn add_unapplied(&mut self, entry: Entry) {
        if let Some(config) = config_in(&entry.record) {
            self.consensus.configured(entry.index, config);
        }
        self.unapplied.push(entry, &self.state);
    }

    /// Removes the records after `keep`, because the leader's journal does not contain them.
    fn truncate(&mut self, keep: Index, effects: &mut Effects) {
        self.batches.cut(keep, effects);
        self.unapplied.keep(&(0..=keep.0), &self.state);
        self.last_found = self.last_found.min(keep);
    }
}

/// The data from which the consensus starts.
fn consensus_start(local: &Local, state: &State, records: &[Entry]) -> Start {
    let base = EntryId { epoch: state.epoch(), index: state.applied() };
    let mut shape = LogShape::behind(base);
    let mut configs = Vec::new();
    if let Some(config) = config_of(state.servers()) {
        configs.push((base.index, config));
    }
    for entry in records {
        shape.push(entry.epoch);
        if let Some(config) = config_in(&entry.record) {
            configs.push((entry.index, config));
        }
    }
    Start {
        me: local.me(),
        promise: local.identity.promise,
        shape,
        committed: base.index,
        configs,
        seed: local.settings.seed,
    }
}

/// The configuration that `record` puts in force.
fn config_in(record: &Record) -> Option<Config> {
    if let Record::Config(servers) = record { config_of(servers) } else { None }
}

/// The configuration of a cluster with these servers; `None` before the first record.
fn config_of(servers: &Servers) -> Option<Config> {
    let voters = Voters::new(servers.voters.clone())?;
    Some(Config { voters, learners: servers.learners.clone() })
}
