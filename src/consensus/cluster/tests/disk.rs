//! A simulated journal with a hash chain, and a simulated disk that has written only a part of the
//! data that it has received.
//!
//! Pending data become durable in groups, as the disk thread writes them. After a crash, the disk
//! contains everything that an fsync has covered, and any prefix of the pending data. If the two
//! files are independent, it contains any prefix of the pending records and any one of the pending
//! promises.

use std::collections::{BTreeSet, VecDeque};

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Epoch, Index, Lineage, NodeId, StoreId};
use bellwether_base::rng::{Rng, mix, stable_hash};

use super::super::*;
use super::node;
use crate::journal::RawRecord;

/// The kinds of records in these simulations.
pub(super) const START: u8 = 1;
pub(super) const WRITE: u8 = 2;
pub(super) const CONFIG: u8 = 3;

pub(super) fn encode(config: &Config) -> Vec<u8> {
    let voters = config.voters.nodes();
    let nodes = voters.iter().chain(&config.learners).map(|node| node.get() as u8);
    [voters.len() as u8].into_iter().chain(nodes).collect()
}

pub(super) fn decode(raw: &RawRecord) -> Option<Config> {
    if raw.kind != CONFIG {
        return None;
    }
    let (&count, nodes) = raw.payload.split_first()?;
    let nodes: Vec<NodeId> = nodes.iter().map(|&id| node(id.into())).collect();
    let count = usize::from(count);
    let voters = Voters::new(nodes[..count].to_vec())?;
    Some(Config { voters, learners: nodes[count..].to_vec() })
}

/// A snapshot up to a record, with the data that this model needs.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Snapshot {
    pub(super) place: EntryId,
    pub(super) chain: u64,
    pub(super) config: Option<Config>,
}

/// A journal: a snapshot and the records after it.
#[derive(Clone)]
pub(super) struct Journal {
    pub(super) base: Snapshot,
    pub(super) entries: Vec<(RawRecord, u64)>,
}

impl Journal {
    pub(super) fn new(config: Option<Config>) -> Self {
        let base = Snapshot { place: EntryId::default(), chain: 0, config };
        Self { base, entries: Vec::new() }
    }

    pub(super) fn last(&self) -> EntryId {
        self.entries.last().map_or(self.base.place, |(raw, _)| raw.place())
    }

    pub(super) fn get(&self, index: Index) -> Option<&(RawRecord, u64)> {
        let at = index.0.checked_sub(self.base.place.index.0 + 1)?;
        self.entries.get(at as usize)
    }

    /// The hash chain at `index`; `None` if it is not known.
    pub(super) fn chain(&self, index: Index) -> Option<u64> {
        let is_base = index == self.base.place.index;
        if is_base { Some(self.base.chain) } else { self.get(index).map(|&(_, chain)| chain) }
    }

    pub(super) fn holds(&self, place: EntryId) -> bool {
        let at_base = place == self.base.place;
        at_base || self.get(place.index).is_some_and(|(raw, _)| raw.place() == place)
    }

    pub(super) fn push(&mut self, raw: RawRecord) -> u64 {
        let before = self.chain(self.last().index).unwrap_or_default();
        let words = [raw.epoch.0, raw.index.0, raw.kind.into(), stable_hash(&raw.payload)];
        let chain = words.iter().fold(before, |chain, word| mix(chain ^ word).wrapping_add(1));
        self.entries.push((raw, chain));
        chain
    }

    pub(super) fn cut(&mut self, keep: Index) {
        let kept = keep.0.saturating_sub(self.base.place.index.0);
        self.entries.truncate(kept as usize);
    }

    /// The snapshot that can be made at `index`.
    pub(super) fn snapshot(&self, index: Index) -> Option<Snapshot> {
        let (raw, chain) = self.get(index)?;
        let until = self.entries.iter().take_while(|(raw, _)| raw.index <= index);
        let config = until.filter_map(|(raw, _)| decode(raw)).last().or(self.base.config.clone());
        Some(Snapshot { place: raw.place(), chain: *chain, config })
    }

    /// Removes the records that the snapshot contains. If the snapshot does not match this journal,
    /// removes all records.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        if self.holds(snapshot.place) {
            self.entries.retain(|(raw, _)| raw.index > snapshot.place.index);
        } else {
            self.entries.clear();
        }
        self.base = snapshot;
    }

    pub(super) fn shape(&self) -> LogShape {
        let mut shape = LogShape::behind(self.base.place);
        for (raw, _) in &self.entries {
            shape.push(raw.epoch);
        }
        shape
    }

    pub(super) fn configs(&self) -> Vec<(Index, Config)> {
        let first = self.base.config.clone().map(|config| (self.base.place.index, config));
        let later = self.entries.iter().filter_map(|(raw, _)| Some((raw.index, decode(raw)?)));
        first.into_iter().chain(later).collect()
    }

    /// The newest configuration.
    pub(super) fn config(&self) -> Option<Config> {
        self.configs().pop().map(|(_, config)| config)
    }
}

/// A write operation for the disk.
#[derive(Clone)]
pub(super) enum Op {
    Promise(Promise),
    Cut(Index),
    Append(Vec<RawRecord>, u64),
    /// A snapshot of the server's own state.
    Snapshot(Snapshot),
    /// A snapshot from another server.
    Install(Snapshot, NodeId),
}

/// The content of a disk.
#[derive(Clone)]
pub(super) struct Image {
    /// The last starts that are recorded on it.
    pub(super) starts: Lineage,
    pub(super) promise: Promise,
    pub(super) journal: Journal,
}

impl Image {
    /// Whether `node` can become leader without any other voter.
    pub(super) fn decides_alone(&self, node: NodeId) -> bool {
        let config = self.journal.config();
        config.is_some_and(|config| config.voters.carried(|voter| voter == node))
    }

    fn apply(&mut self, op: &Op) {
        match op {
            Op::Promise(promise) => self.promise = *promise,
            Op::Cut(keep) => self.journal.cut(*keep),
            Op::Append(records, _) => records.iter().for_each(|raw| {
                self.journal.push(raw.clone());
            }),
            Op::Snapshot(snapshot) | Op::Install(snapshot, _) => {
                self.journal.install(snapshot.clone());
            }
        }
    }
}

pub(super) struct Disk {
    pub(super) store: StoreId,
    pub(super) durable: Image,
    /// The operations that are being written, and those that wait.
    writing: VecDeque<Op>,
    queue: VecDeque<Op>,
    /// Every vote that was ever durable on this disk.
    pub(super) kept: BTreeSet<(Epoch, NodeId)>,
    /// The highest promise that was reported to the server as durable.
    pub(super) told: Promise,
    /// An old image of the whole disk.
    pub(super) saved: Option<Image>,
    /// The shortest and the longest duration of a write, in microseconds.
    pub(super) slow: (u64, u64),
    /// The disk does nothing until this time.
    pub(super) stalled_until: u64,
    /// Whether a crash preserves all pending data or none; `None` for a random part.
    pub(super) keeps: Option<bool>,
}

impl Disk {
    pub(super) fn new(config: Option<Config>) -> Self {
        let journal = Journal::new(config);
        Self {
            store: StoreId(1),
            durable: Image { starts: Lineage::default(), promise: Promise::default(), journal },
            writing: VecDeque::new(),
            queue: VecDeque::new(),
            kept: BTreeSet::new(),
            told: Promise::default(),
            saved: None,
            slow: (500, 10_000),
            stalled_until: 0,
            keeps: None,
        }
    }

    pub(super) fn push(&mut self, op: Op) {
        self.queue.push_back(op);
    }

    /// Begins to write the waiting operations, if there are any and no write is in progress.
    /// Returns the time at which the write is finished.
    pub(super) fn begin(&mut self, now: u64, rng: &mut Rng) -> Option<u64> {
        if !self.writing.is_empty() || self.queue.is_empty() {
            return None;
        }
        self.writing = std::mem::take(&mut self.queue);
        let (from, to) = self.slow;
        let takes = (from + rng.below(to - from + 1)) * 1_000;
        Some(now.max(self.stalled_until) + takes)
    }

    /// Makes the group durable that was being written, and returns it.
    pub(super) fn done(&mut self) -> VecDeque<Op> {
        let group = std::mem::take(&mut self.writing);
        for op in &group {
            self.durable.apply(op);
            self.note_promise();
        }
        group
    }

    fn note_promise(&mut self) {
        let Promise { epoch, to } = self.durable.promise;
        self.kept.extend(to.map(|to| (epoch, to)));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.writing.is_empty() && self.queue.is_empty()
    }

    /// Simulates a crash of the process or the machine. A part of the pending data survives.
    pub(super) fn crash(&mut self, rng: &mut Rng, any_subset: bool) {
        let pending: Vec<Op> = self.writing.drain(..).chain(self.queue.drain(..)).collect();
        let keep = match self.keeps {
            Some(true) => pending.len(),
            Some(false) => 0,
            None => rng.below(pending.len() as u64 + 1) as usize,
        };
        if !any_subset {
            pending[..keep].iter().for_each(|op| self.durable.apply(op));
        } else {
            let is_promise = |op: &&Op| matches!(op, Op::Promise(_));
            let promises: Vec<&Op> = pending.iter().filter(is_promise).collect();
            if let Some(op) = promises.get(rng.below(promises.len() as u64 + 1) as usize) {
                self.durable.apply(op);
            }
            pending[..keep].iter().filter(|op| !is_promise(op)).for_each(|op| {
                self.durable.apply(op);
            });
        }
        self.note_promise();
        if is_injected(InjectedFault::NoPromiseDisk) {
            self.durable.promise = Promise::default();
        }
    }

    /// Replaces the disk with an empty one. The server keeps its name.
    pub(super) fn wipe(&mut self) {
        let store = StoreId(self.store.0 + 1);
        *self = Self { store, ..Self::new(None) };
    }

    pub(super) fn save(&mut self) {
        self.saved = Some(self.durable.clone());
    }

    /// Restores the saved image, if there is one.
    pub(super) fn roll_back(&mut self) {
        if let Some(saved) = self.saved.clone() {
            (self.durable, self.told) = (saved, Promise::default());
            self.kept.clear();
        }
    }
}
