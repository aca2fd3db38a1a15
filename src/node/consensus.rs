//! Carries out the actions of the consensus: sends messages, appends and removes records, and
//! starts or ends this node's work as leader.

use std::time::Duration;

use bellwether_base::ident::{Index, Ticket};
use bellwether_base::text::shortened;
use bellwether_consensus::cluster::{Config, ConsensusAction, EntryId, LogShape, Start, Voters};
use bellwether_consensus::journal::RawRecord;
use bellwether_core::store::{ACTOR_MAX_BYTES, Entry, Record, Servers, State};

use super::effect::{Durable, Effect, PeerMessage};
use super::{BY_NODE, Core, DirectoryIdentity, Level, Node, NodeSettings, PendingBatch, rules};

impl Node {
    /// Carries out the actions of the consensus until there are none left. Call this after each
    /// input to the consensus, because this node may not lead any more.
    pub(super) fn do_consensus_actions(&mut self) {
        while let Some(action) = self.core.consensus.poll() {
            let core = &mut self.core;
            match action {
                ConsensusAction::Send(to, envelope) => {
                    core.send(to, PeerMessage::Consensus(envelope));
                }
                ConsensusAction::Promise(promise) => {
                    // Each promise gets its own batch: it must be durable before it is sent.
                    if core.batch.promise.is_some() {
                        core.flush();
                    }
                    core.batch.promise = Some(promise);
                }
                ConsensusAction::Truncate(keep) => core.truncate(keep),
                ConsensusAction::Append(records) => core.append_received(records),
                ConsensusAction::Committed(index) => {
                    // The consensus reports only after this action that this node no longer leads.
                    // A former leader must not handle the requests that wait for the applied
                    // records.
                    let elected = core.consensus.election().leads();
                    if self.leader.as_ref().is_some_and(|leader| elected != Some(leader.epoch)) {
                        self.step_down();
                    }
                    self.apply_up_to(index);
                }
                ConsensusAction::Won(_) => {
                    // This node leads as soon as the first record of its epoch is committed. Only
                    // registered nodes run jobs, so the registration comes before the first fire.
                    core.append(Record::EpochStart { leader: core.identity.node }, BY_NODE);
                    core.append(Record::Node(core.registration()), BY_NODE);
                }
                ConsensusAction::Lost(epoch) => {
                    core.early_messages.clear();
                    self.step_down();
                    let fields = vec![("epoch", epoch.to_string())];
                    self.core.log(Level::Warn, "no longer the leader", fields);
                }
                ConsensusAction::Read(from) => core.effects.push_back(Effect::ReadRecords(from)),
                ConsensusAction::Snapshot(node) => core.offer_snapshot(node),
                ConsensusAction::ReadReady(number, at) => core.read_confirmed(number, Some(at)),
                ConsensusAction::ReadFailed(number) => core.read_confirmed(number, None),
                ConsensusAction::Halt(why) => core.effects.push_back(Effect::Halt(why.to_owned())),
            }
        }
    }

    /// Drops all work that only a leader may do, because another node may already lead.
    fn step_down(&mut self) {
        if let Some(leader) = self.leader.take() {
            self.core.search.postpone(self.core.now.mono);
            leader.end(&mut self.core);
        }
    }

    /// Handles a durable batch: its promise counts, its records may be committed, and its runs
    /// continue.
    pub(super) fn batch_durable(&mut self, durable: Durable) {
        let Some(done) = self.core.pending_batches.pop_front() else { return };
        assert_eq!(done.ticket, durable.ticket, "batches become durable in the order given");
        let now = self.core.now;
        if let Some(promise) = done.promise {
            self.core.consensus.promise_durable(promise, now);
            self.do_consensus_actions();
        }
        if let Some((last, generation)) = done.end {
            self.core.consensus.log_durable(last, generation, now);
            self.do_consensus_actions();
        }
        for record in done.runs {
            self.core.worker.durable(&record, now);
        }
        if durable.synced_us > 0 {
            self.core.syncs.observe(Duration::from_micros(durable.synced_us));
        }
        self.shorten_logs(durable);
    }
}

impl Core {
    /// Appends a record to the journal and returns its index. The record takes effect when it is
    /// committed. Only an elected node may append.
    pub(super) fn append(&mut self, record: Record, actor: &str) -> Index {
        let EntryId { index, epoch } = self.consensus.append();
        let wall = self.now.wall;
        let actor = shortened(actor, ACTOR_MAX_BYTES);
        let payload = record.encode(wall, actor);
        let schema = rules::schema_of(&record, self.settings.schema);
        let raw = RawRecord { index, epoch, kind: record.kind(), schema, payload };
        if self.consensus.is_followed() {
            self.consensus.keep(raw.clone());
        }
        self.batch.records.push(raw);
        self.add_to_log(Entry { index, epoch, wall, actor: actor.to_owned(), record });
        index
    }

    /// Appends the records of another leader.
    fn append_received(&mut self, records: Vec<RawRecord>) {
        self.cancel_transfer();
        for raw in &records {
            match Entry::decode(raw.index, raw.epoch, raw.kind, raw.schema, &raw.payload) {
                Ok(entry) => self.add_to_log(entry),
                Err(error) => {
                    let why = format!("record {} of the leader cannot be read: {error}", raw.index);
                    self.effects.push_back(Effect::Halt(why));
                    return;
                }
            }
        }
        self.batch.records.extend(records);
    }

    /// Keeps a record until it is committed. A configuration is in force at once.
    fn add_to_log(&mut self, entry: Entry) {
        if let Some(config) = config_in(&entry.record) {
            self.consensus.configured(entry.index, config);
        }
        self.log.push(entry, &self.state);
    }

    /// Removes the records after `keep`, because the leader's journal does not contain them.
    fn truncate(&mut self, keep: Index) {
        // Records that wait for the disk belong to the journal before the cut.
        self.flush();
        self.batch.cut = Some(keep);
        self.generation += 1;
        self.log.keep(&(0..=keep.0), &self.state);
        self.last_found = self.last_found.min(keep);
    }

    /// Sends all new data to the disk as one batch.
    pub(super) fn flush(&mut self) {
        let batch = &mut self.batch;
        let end = batch.records.last().map(|raw| raw.index).or(batch.cut);
        if batch.promise.is_none() && end.is_none() && batch.runs.is_empty() {
            return;
        }
        self.next_ticket += 1;
        batch.ticket = Ticket(self.next_ticket);
        let batch = std::mem::take(batch);
        self.pending_batches.push_back(PendingBatch {
            ticket: batch.ticket,
            promise: batch.promise,
            end: end.map(|index| (index, self.generation)),
            runs: batch.runs.clone(),
        });
        self.effects.push_back(Effect::Commit(batch));
    }
}

/// The data from which the consensus starts.
pub(super) fn consensus_start(
    settings: &NodeSettings,
    identity: &DirectoryIdentity,
    state: &State,
    records: &[Entry],
) -> Start {
    let base = EntryId { epoch: state.epoch(), index: state.applied() };
    let mut shape = LogShape::behind(base);
    let mut configs: Vec<(Index, Config)> =
        config_of(state.servers()).into_iter().map(|config| (base.index, config)).collect();
    for entry in records {
        shape.push(entry.epoch);
        configs.extend(config_in(&entry.record).map(|config| (entry.index, config)));
    }
    Start {
        me: identity.node,
        promise: identity.promise,
        shape,
        committed: base.index,
        configs,
        seed: settings.seed,
    }
}

/// The configuration that `record` puts in force.
fn config_in(record: &Record) -> Option<Config> {
    if let Record::Config(servers) = record { config_of(servers) } else { None }
}

/// The configuration of a cluster with these servers; `None` before the first record.
pub(super) fn config_of(servers: &Servers) -> Option<Config> {
    let voters = Voters::new(servers.voters.clone())?;
    Some(Config { voters, learners: servers.learners.clone() })
}
