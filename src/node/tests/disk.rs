//! A simulated disk, which can be slow or full, loses data that it has not written, and can crash
//! between any two writes.
//!
//! Batches become durable in order, some of them as a group. As in the disk thread, the steps of a
//! group are: the promises, then all records of the journal, each after the cut of its batch, then
//! the records of the runs log. The node is informed later. A full disk stops between two steps of
//! a group, accepts no other work, and continues at that step when it has space. A crash preserves
//! all completed steps, and possibly some further complete steps.

use std::collections::VecDeque;

use bellwether_base::ident::{Boot, Digest, Epoch, Index, Lineage, NodeId, StoreId, StreamId};
use bellwether_base::rng::{Rng, stable_hash};
use bellwether_consensus::cluster::{EntryId, Promise};
use bellwether_consensus::journal::RawRecord;
use bellwether_consensus::journal::{Hard, LogPosition};
use bellwether_scheduler::run::runs_log::{self, RunsRecord};
use bellwether_scheduler::store::{Entry, SCHEMA, SnapshotLoader, State, output_in};

use crate::{
    Batch, DirectoryIdentity, DiskSpace, Durable, Input, Node, RecoveredData, SnapshotEvent,
    SnapshotPart, SnapshotWork,
};

/// The size of a record of the runs log in this model. It is so large that the log is rewritten
/// from time to time.
const RUNS_RECORD_BYTES: u64 = 30_000;
/// How many records are read at once for a follower that is behind.
const RECORDS_READ: usize = 20;
/// How many chunks of a snapshot are sent at once.
const CHUNKS_SENT: usize = 1;

pub(super) enum Work {
    Commit(Batch),
    Snapshot(Index, SnapshotWork),
    ReadOutputs(StreamId, Vec<Index>),
    ReadRecords(Index),
    ReadSnapshot(NodeId, Index, u64),
    CompactRuns(Vec<RunsRecord>),
}

pub(super) struct Disk {
    identity: DirectoryIdentity,
    /// The number of starts. It does not depend on the content of the disk.
    starts: u64,
    snapshot: Option<Snapshot>,
    snapshot_bytes: u64,
    behind: Vec<RawRecord>,
    runs: Vec<RunsRecord>,
    /// How many of the last records of the runs log have had no sync.
    runs_unsynced: usize,
    /// All durable records from index 1 on, including those that the snapshot has replaced.
    pub(super) history: Vec<RawRecord>,
    /// The last record in a snapshot from another node, whose records were never on this disk.
    covered: EntryId,
    queue: VecDeque<Work>,
    /// A snapshot that is being written.
    writing: Option<Snapshot>,
    told_later: VecDeque<Input>,
    /// How much free space there is.
    space: DiskSpace,
    /// The free space according to the reports to the node, including those that it has not
    /// received yet.
    told_space: DiskSpace,
    /// How many groups are still written after the disk has become full, and how many were.
    pub(super) reserve: u64,
    reserve_used: u64,
    /// A group for which there was no space, and how many of its steps are done.
    stuck: Option<(Vec<Batch>, usize)>,
}

#[derive(Clone)]
struct Snapshot {
    index: Index,
    /// The last record in the snapshot, if it comes from another node.
    position: Option<LogPosition>,
    chunks: Vec<Vec<u8>>,
    /// Whether all chunks have arrived.
    whole: bool,
}

impl Snapshot {
    /// A replacement for its SHA-256.
    fn digest(&self) -> Digest {
        let bytes = self.chunks.concat();
        let words = [0, 1, 2, 3].map(|salt| stable_hash(&[&bytes[..], &[salt]].concat()));
        let mut digest = Digest::default();
        for (part, word) in digest.chunks_mut(8).zip(words) {
            part.copy_from_slice(&word.to_le_bytes());
        }
        digest
    }
}

impl Disk {
    /// The disk of a node, with the first record of the cluster if it is one of the founders.
    pub(super) fn new(node: NodeId, store: StoreId, first: Option<RawRecord>) -> Self {
        let promise = Promise::default();
        Self {
            identity: DirectoryIdentity {
                node,
                store,
                found: Lineage::default(),
                boot: Boot(1),
                promise,
            },
            starts: 1,
            snapshot: None,
            snapshot_bytes: 0,
            behind: first.iter().cloned().collect(),
            runs: Vec::new(),
            runs_unsynced: 0,
            history: first.into_iter().collect(),
            covered: EntryId::default(),
            queue: VecDeque::new(),
            writing: None,
            told_later: VecDeque::new(),
            space: DiskSpace::Enough,
            told_space: DiskSpace::Enough,
            reserve: 0,
            reserve_used: 0,
            stuck: None,
        }
    }

    /// The disk of the node `hard` after a recovery that has led to `state`.
    pub(super) fn recovered(hard: &Hard, state: &State) -> Self {
        let mut disk = Self::new(hard.node, hard.store, None);
        disk.identity.promise = Promise { epoch: hard.promised_epoch, to: hard.promised_to };
        let index = state.applied();
        let epoch = state.epoch();
        let position = Some(LogPosition { index, epoch, chain: 5 });
        disk.install(Snapshot { index, position, chunks: state.snapshot(), whole: true });
        disk
    }

    /// The identity of the node and of the data directory.
    pub(super) fn identity(&self) -> DirectoryIdentity {
        self.identity
    }

    /// The index of its snapshot.
    pub(super) fn snapshot_at(&self) -> Index {
        self.snapshot.as_ref().map(|snapshot| snapshot.index).unwrap_or_default()
    }

    /// An image of all durable data.
    pub(super) fn image(&self) -> Self {
        Self {
            identity: self.identity,
            starts: self.starts,
            snapshot: self.snapshot.clone(),
            snapshot_bytes: self.snapshot_bytes,
            behind: self.behind.clone(),
            runs: self.runs.iter().map(reread).collect(),
            runs_unsynced: 0,
            history: self.history.clone(),
            covered: self.covered,
            queue: VecDeque::new(),
            writing: None,
            told_later: VecDeque::new(),
            space: self.space,
            told_space: DiskSpace::Enough,
            reserve: self.reserve,
            reserve_used: self.reserve_used,
            stuck: None,
        }
    }

    /// Replaces the content with an older image.
    pub(super) fn put_back(&mut self, image: Self) {
        *self = Self { starts: self.starts, space: self.space, ..image };
    }

    /// Whether the disk contains this record, or a snapshot from another node that contains it.
    pub(super) fn holds(&self, raw: &RawRecord) -> bool {
        let at = self.history.binary_search_by_key(&raw.index, |own| own.index);
        self.covers(raw.index) || at.is_ok_and(|at| self.history[at] == *raw)
    }

    /// Sets the free space, as if another program had written or deleted files.
    pub(super) fn set_space(&mut self, space: DiskSpace) {
        self.space = space;
        if space != DiskSpace::Full {
            self.reserve_used = 0;
        }
    }

    /// Whether the disk is full, and a write has shown that.
    pub(super) fn is_found_full(&self) -> bool {
        self.is_full() && self.told_space == DiskSpace::Full
    }

    pub(super) fn is_full(&self) -> bool {
        self.space == DiskSpace::Full
    }

    /// Checks the free space after a write, or instead of one, and reports changes.
    fn tell_space(&mut self) {
        if self.told_space != self.space {
            self.told_space = self.space;
            self.told_later.push_back(Input::Space(self.space));
        }
    }

    pub(super) fn push(&mut self, work: Work) {
        self.queue.push_back(work);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.stuck.is_none()
            && self.writing.is_none()
            && self.told_later.is_empty()
            // While there is little space, the disk checks whether there is more.
            && (self.told_space == DiskSpace::Enough || self.told_space == self.space)
    }

    /// Writes a group, or does one piece of other work.
    pub(super) fn work(&mut self, rng: &mut Rng) {
        let (group, done) = match self.stuck.take() {
            Some(stuck) => stuck,
            None if self.is_full() && self.reserve_used < self.reserve => {
                self.reserve_used += 1;
                return self.work_with_room(rng);
            }
            None if self.is_full() => (self.next_group(rng), 0),
            None => return self.work_with_room(rng),
        };
        if !self.is_full() {
            // The node must know that the disk was full before it learns that the delayed group is
            // durable.
            self.tell_space();
            self.complete(&group, done);
        } else if !group.is_empty() {
            let goes_to = done.max(rng.below(Step::ALL.len() as u64) as usize);
            for &step in &Step::ALL[done..goes_to] {
                group.iter().for_each(|batch| self.write(batch, step));
            }
            self.stuck = Some((group, goes_to));
            self.tell_space();
        }
    }

    fn work_with_room(&mut self, rng: &mut Rng) {
        self.tell_space();
        let whole = self.writing.take_if(|writing| writing.whole && rng.chance(1, 4));
        if let Some(snapshot) = whole {
            let index = snapshot.index;
            let digest = snapshot.digest();
            self.install(snapshot);
            self.told_later.push_back(Input::Snapshot(index, SnapshotEvent::InForce(digest)));
            return;
        }
        let group = self.next_group(rng);
        self.complete(&group, 0);
        if group.is_empty() {
            match self.queue.pop_front() {
                Some(Work::Snapshot(index, work)) => self.snapshot_work(index, work, rng),
                Some(Work::ReadOutputs(stream, records)) => {
                    let outputs = records.iter().map(|&index| (index, self.output(index)));
                    let outputs = Input::Outputs(stream, outputs.collect());
                    self.told_later.push_back(outputs);
                }
                Some(Work::ReadRecords(from)) => {
                    let records = self.records(from);
                    self.told_later.push_back(Input::Records(records));
                }
                Some(Work::ReadSnapshot(to, index, number)) => {
                    if let Some(part) = self.part(index, number) {
                        self.told_later.push_back(Input::SnapshotPart(to, part));
                    }
                }
                Some(Work::CompactRuns(live)) => self.compact(live),
                Some(Work::Commit(_)) => unreachable!("would be a group"),
                None => {}
            }
        }
    }

    fn complete(&mut self, group: &[Batch], done: usize) {
        for &step in &Step::ALL[done..] {
            group.iter().for_each(|batch| self.write(batch, step));
        }
        for batch in group {
            let durable = self.durable(batch);
            self.told_later.push_back(Input::Durable(durable));
        }
    }

    /// The next report to the node.
    pub(super) fn tell(&mut self) -> Option<Input> {
        self.told_later.pop_front()
    }

    /// Simulates a crash of the process or the machine. A part of the waiting work may still reach
    /// the disk.
    pub(super) fn crash(&mut self, rng: &mut Rng) {
        self.told_space = DiskSpace::Enough;
        // No other work overtakes a group that waits for space.
        let is_stuck = self.stuck.take().is_some() || self.is_full();
        while !is_stuck && !self.queue.is_empty() && rng.chance(1, 2) {
            let group = self.next_group(rng);
            let steps = if rng.chance(1, 2) { 3 } else { rng.below(3) as usize };
            for &step in &Step::ALL[..steps] {
                group.iter().for_each(|batch| self.write(batch, step));
            }
            if steps < 3 {
                // The end of the journal may be removed before the new records are written.
                if let Some(batch) = group.first()
                    && steps == 1
                    && rng.chance(1, 2)
                {
                    self.cut(batch);
                }
                break;
            }
            if group.is_empty() {
                match self.queue.pop_front() {
                    Some(Work::CompactRuns(live)) => self.compact(live),
                    Some(Work::ReadRecords(_) | Work::ReadSnapshot(..)) => {}
                    Some(Work::Commit(_) | Work::Snapshot(..) | Work::ReadOutputs(..)) | None => {
                        break;
                    }
                }
            }
        }
        if let Some(snapshot) = self.writing.take().filter(|w| w.whole && rng.chance(1, 3)) {
            self.install(snapshot);
        }
        self.queue.clear();
        self.told_later.clear();
    }

    /// Loses some of the records that have had no sync, because the machine has stopped.
    pub(super) fn lose_power(&mut self, rng: &mut Rng) {
        let unsynced = std::mem::take(&mut self.runs_unsynced);
        if unsynced > 0 {
            self.runs.truncate(self.runs.len() - rng.below(unsynced as u64 + 1) as usize);
        }
    }

    fn compact(&mut self, live: Vec<RunsRecord>) {
        self.runs = live;
        self.runs_unsynced = 0;
    }

    /// The data that a new start finds.
    pub(super) fn open(&mut self) -> RecoveredData {
        self.starts += 1;
        self.runs_unsynced = 0;
        self.identity.found = self.identity.found.and(self.identity.boot);
        self.identity.boot = Boot(self.starts);
        let state = match &self.snapshot {
            None => State::new(),
            Some(Snapshot { index, chunks, .. }) => {
                let mut loader = SnapshotLoader::new();
                chunks.iter().for_each(|chunk| loader.chunk(chunk).unwrap());
                let state = loader.finish().unwrap();
                assert_eq!(state.applied(), *index);
                state
            }
        };
        let records = self.behind.iter().map(decode).collect();
        let runs = self.runs.iter().map(reread).collect();
        let checkpoint = self.snapshot.as_ref().map(|made| (made.index, made.digest()));
        RecoveredData { identity: self.identity, state, records, runs, checkpoint }
    }

    /// The newest durable record of the runs log about a run.
    pub(super) fn promised(&self, run: bellwether_base::ident::RunId) -> Option<&RunsRecord> {
        self.runs.iter().rev().find(|record| match record {
            RunsRecord::Epoch(_) => false,
            RunsRecord::Accepted { run: own, .. }
            | RunsRecord::Spawned { run: own, .. }
            | RunsRecord::Exited { run: own, .. }
            | RunsRecord::Forgotten { run: own } => *own == run,
        })
    }

    /// The number of runs that are still in the runs log after the next write of `node`.
    pub(super) fn runs_held(&self, node: &Node) -> usize {
        let mut held = std::collections::BTreeSet::new();
        for record in self.runs.iter().chain(node.replica.later_runs()) {
            match record {
                RunsRecord::Epoch(_) => {}
                RunsRecord::Forgotten { run } => {
                    held.remove(run);
                }
                RunsRecord::Accepted { run, .. }
                | RunsRecord::Spawned { run, .. }
                | RunsRecord::Exited { run, .. } => {
                    held.insert(*run);
                }
            }
        }
        held.len()
    }

    fn next_group(&mut self, rng: &mut Rng) -> Vec<Batch> {
        let mut group = Vec::new();
        while let Some(Work::Commit(_)) = self.queue.front() {
            if !group.is_empty() && rng.chance(1, 3) {
                break;
            }
            if let Some(Work::Commit(batch)) = self.queue.pop_front() {
                group.push(batch);
            }
        }
        group
    }

    fn write(&mut self, batch: &Batch, step: Step) {
        match step {
            Step::Promise => {
                if let Some(promise) = batch.promise {
                    let before = self.identity.promise;
                    let is_new = promise.epoch > before.epoch || before.to.is_none();
                    assert!(
                        is_new && promise.epoch >= before.epoch,
                        "a promise never decreases, and an epoch is promised once: {before:?}, \
                         {promise:?}"
                    );
                    self.identity.promise = promise;
                }
            }
            Step::Journal => {
                self.cut(batch);
                for raw in &batch.records {
                    let last = self.last();
                    assert_eq!(raw.index.0, last.index.0 + 1, "the journal has no gap");
                    assert!(raw.epoch >= last.epoch && raw.epoch <= self.identity.promise.epoch);
                    self.history.push(raw.clone());
                    self.behind.push(raw.clone());
                }
            }
            Step::Runs => {
                for record in &batch.runs {
                    self.check_promise(record);
                    self.runs.push(record.clone());
                    self.runs_unsynced += 1;
                    if record.needs_sync() {
                        self.runs_unsynced = 0;
                    }
                }
            }
        }
    }

    /// Checks that a run is accepted only once for each launcher, and not after it has started.
    fn check_promise(&self, record: &RunsRecord) {
        let RunsRecord::Accepted { run, instance } = record else { return };
        match self.promised(*run) {
            Some(RunsRecord::Accepted { instance: other, .. }) => {
                assert_ne!(instance, other, "{run} is accepted twice");
            }
            Some(RunsRecord::Spawned { .. } | RunsRecord::Exited { .. }) => {
                panic!("{run} was started, and is accepted again");
            }
            Some(RunsRecord::Forgotten { .. } | RunsRecord::Epoch(_)) | None => {}
        }
    }

    fn cut(&mut self, batch: &Batch) {
        if let Some(keep) = batch.cut {
            self.history.retain(|raw| raw.index <= keep);
            self.behind.retain(|raw| raw.index <= keep);
        }
    }

    /// Some records from this index on, as many as fit in a message.
    fn records(&self, from: Index) -> Vec<RawRecord> {
        let records = self.behind.iter().filter(|raw| raw.index >= from);
        let records: Vec<RawRecord> = records.take(RECORDS_READ).cloned().collect();
        let gap = records.first().is_some_and(|first| first.index > from);
        if gap { Vec::new() } else { records }
    }

    /// The newest epoch whose leader this node may have answered.
    pub(super) fn runs_epoch(&self) -> Epoch {
        let epoch = |record: &RunsRecord| match record {
            RunsRecord::Epoch(epoch) => Some(*epoch),
            RunsRecord::Accepted { .. }
            | RunsRecord::Spawned { .. }
            | RunsRecord::Exited { .. }
            | RunsRecord::Forgotten { .. } => None,
        };
        self.runs.iter().filter_map(epoch).max().unwrap_or_default()
    }

    fn durable(&self, batch: &Batch) -> Durable {
        let journal: usize = self.behind.iter().map(|raw| raw.payload.len() + 64).sum();
        Durable {
            ticket: batch.ticket,
            journal_bytes: journal as u64,
            snapshot_bytes: self.snapshot_bytes,
            runs_bytes: self.runs.len() as u64 * RUNS_RECORD_BYTES,
            synced_us: 0,
            outputs_old: Index(0),
        }
    }

    fn snapshot_work(&mut self, index: Index, work: SnapshotWork, rng: &mut Rng) {
        let position = match work {
            SnapshotWork::BeginFrom(position) => Some(position),
            SnapshotWork::Begin
            | SnapshotWork::Part(_)
            | SnapshotWork::End(..)
            | SnapshotWork::Abort => None,
        };
        if position.is_some() || work == SnapshotWork::Begin {
            if self.snapshot.as_ref().is_some_and(|old| old.index >= index) {
                self.told_later.push_back(Input::Snapshot(index, SnapshotEvent::GivenUp));
                return;
            }
            let is_here = self.last().index >= index;
            assert!(is_here || position.is_some(), "a snapshot of what the journal does not hold");
            self.writing = Some(Snapshot { index, position, chunks: Vec::new(), whole: false });
            return;
        }
        let Some(writing) = self.writing.as_mut().filter(|writing| writing.index == index) else {
            return;
        };
        match work {
            _ if rng.chance(1, 9) => {
                self.writing = None;
                self.told_later.push_back(Input::Snapshot(index, SnapshotEvent::GivenUp));
            }
            SnapshotWork::Begin | SnapshotWork::BeginFrom(_) => unreachable!("handled above"),
            SnapshotWork::Part(chunks) => {
                writing.chunks.extend(chunks);
                self.told_later.push_back(Input::Snapshot(index, SnapshotEvent::PartWritten));
            }
            SnapshotWork::End(chunks, _, _) => {
                writing.chunks.extend(chunks);
                writing.whole = true;
            }
            SnapshotWork::Abort => self.writing = None,
        }
    }

    fn output(&self, index: Index) -> Option<Vec<u8>> {
        let raw = self.history.iter().find(|raw| raw.index == index)?;
        output_in(raw.kind, SCHEMA, &raw.payload).map(<[u8]>::to_vec)
    }

    /// The end of the journal.
    fn last(&self) -> EntryId {
        let written = self.history.last().map(RawRecord::place).unwrap_or_default();
        written.max(self.covered)
    }

    /// Whether a snapshot from another node contains all records up to `index`.
    pub(super) fn covers(&self, index: Index) -> bool {
        index <= self.covered.index
    }

    /// A part of the snapshot at `index`, or the first part of the newest one.
    fn part(&self, index: Index, number: u64) -> Option<SnapshotPart> {
        let snapshot = self.snapshot.as_ref()?;
        let number = if index == snapshot.index { number } else { 0 };
        let epoch_at = |raw: &RawRecord| (raw.index == snapshot.index).then_some(raw.epoch);
        let position = snapshot.position.or_else(|| {
            let epoch = self.history.iter().find_map(epoch_at)?;
            Some(LogPosition { index: snapshot.index, epoch, chain: 5 })
        })?;
        let parts: Vec<&[Vec<u8>]> = snapshot.chunks.chunks(CHUNKS_SENT).collect();
        let chunks = parts.get(usize::try_from(number).unwrap())?.to_vec();
        let is_last = number + 1 == parts.len() as u64;
        Some(SnapshotPart { position, digest: snapshot.digest(), number, chunks, is_last })
    }

    fn install(&mut self, snapshot: Snapshot) {
        if let Some(position) = snapshot.position {
            let place = EntryId { epoch: position.epoch, index: position.index };
            if !self.history.iter().any(|raw| raw.place() == place) {
                // It is not known whether any record of this journal is also in the leader's
                // journal.
                self.history.clear();
                self.behind.clear();
                self.covered = place;
            }
        }
        self.snapshot_bytes = snapshot.chunks.iter().map(|chunk| chunk.len() as u64).sum();
        self.behind.retain(|raw| raw.index > snapshot.index);
        self.snapshot = Some(snapshot);
    }
}

#[derive(Clone, Copy)]
enum Step {
    Promise,
    Journal,
    Runs,
}

impl Step {
    const ALL: [Self; 3] = [Self::Promise, Self::Journal, Self::Runs];
}

pub(super) fn decode(raw: &RawRecord) -> Entry {
    Entry::decode(raw.index, raw.epoch, raw.kind, SCHEMA, &raw.payload).unwrap()
}

fn reread(record: &RunsRecord) -> RunsRecord {
    RunsRecord::decode(record.kind(), runs_log::SCHEMA, &record.encode()).unwrap()
}
