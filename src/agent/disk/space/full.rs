//! A disk that fills up and becomes free again, stopped at each step: between the write that finds
//! no room and the ballast that is there once more, a crash loses nothing that was acknowledged,
//! and what is left starts again.

use std::assert_matches;

use bellwether_base::ident::{ClusterId, Epoch, Index, Lineage, NodeId, StoreId, Ticket};
use bellwether_consensus::cluster::Promise;
use bellwether_consensus::journal::sim::{DiskFault, SimStorage, Survival};
use bellwether_consensus::journal::{
    Hard, HardFile, Journal, RUNS_FILE, RawRecord, RunsLog, Storage, WriteError,
};
use bellwether_node::Batch;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{Facts, JobPut};

use super::*;
use crate::disk::datadir;
use crate::disk::datadir::{BootError, DirectoryContents, Files};
use crate::disk::group_commit::WriteGroup;

/// The ballast, which is more than a start takes; what is left beside it at first, which is, too;
/// and what a record takes.
const BALLAST_BYTES: u64 = 16 * 1024;
const LEFT_BYTES: u64 = 10 * 1024;
const SPEC_BYTES: usize = 2_000;
/// A ballast whose reserve has 40 KiB for runs.
const LARGE_BALLAST_BYTES: u64 = 128 * 1024;

/// What was acknowledged: the end of the journal, and the epoch in promise and runs log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Acked {
    index: u64,
    epoch: u64,
}

/// How a life went on, and ended.
#[derive(PartialEq, Eq, Debug)]
enum End {
    /// There is room again, and a ballast.
    Recovered,
    /// The process ends, as after a crash or an error of the disk.
    Failed,
}

struct Life {
    disk: SimStorage,
    acked: Acked,
    /// What was given to the disk last, acknowledged or not.
    given: Acked,
    was_full: bool,
}

fn me() -> NodeId {
    NodeId::new(7).unwrap()
}

/// A node on a disk without bounds, which has made its ballast.
fn born() -> SimStorage {
    let mut disk = SimStorage::new();
    let hard = Hard {
        cluster: ClusterId(1),
        store: StoreId(2),
        node: me(),
        starts: Lineage::default(),
        promised_epoch: Epoch(0),
        promised_to: None,
    };
    let settings = datadir::journal_settings(hard.owner());
    let mut journal = Journal::create(&mut disk, settings).unwrap();
    let config = bellwether_scheduler::store::Record::Config(
        bellwether_scheduler::store::Servers::of(hard.cluster, vec![me()]),
    );
    let payload = config.encode(bellwether_base::time::Wall(1), "genesis");
    let kind = config.kind();
    let schema = bellwether_scheduler::store::SCHEMA;
    let first = RawRecord { index: Index(1), epoch: Epoch(0), kind, schema, payload };
    journal.append_group(&mut disk, &[first.borrowed()]).unwrap();
    RunsLog::create(&mut disk, hard.store).unwrap();
    HardFile::create(&mut disk, &hard).unwrap();
    let mut room = Room::open(&mut disk, BALLAST_BYTES);
    room.look(&mut disk);
    assert!(room.has_ballast);
    disk
}

fn start(disk: &mut SimStorage) -> Result<DirectoryContents, BootError> {
    datadir::read_or_release_ballast(disk, |disk| {
        let (file, copy) = HardFile::load(disk)?.ok_or(BootError::NoIdentity)?;
        datadir::read(disk, (copy.hard, file, copy.other_copy_bad), Default::default())
    })
}

/// The record at `index`, with a promise and a record of runs.
fn batch(index: u64, epoch: u64) -> Batch {
    let put = JobPut {
        name: "a".into(),
        spec: vec![b'x'; SPEC_BYTES],
        timing: bellwether_scheduler::schedule::timing(&bellwether_job::Spec::default()),
        facts: Facts { per_node: true, keep: 1, ..Facts::default() },
        mark: None,
        anchor: None,
    };
    let record = bellwether_scheduler::store::Record::JobPut(put);
    let payload = record.encode(bellwether_base::time::Wall(index as i64), "test");
    Batch {
        ticket: Ticket(index),
        promise: Some(Promise { epoch: Epoch(epoch), to: Some(me()) }),
        cut: None,
        records: vec![RawRecord {
            index: Index(index),
            epoch: Epoch(epoch),
            kind: record.kind(),
            schema: bellwether_scheduler::store::SCHEMA,
            payload,
        }],
        runs: vec![RunsRecord::Epoch(Epoch(epoch))],
    }
}

impl Life {
    fn new(disk: &SimStorage) -> Self {
        let acked = Acked { index: 1, epoch: 0 };
        Self { disk: disk.clone(), acked, given: acked, was_full: false }
    }

    /// Starts, fills the disk, waits for room, and continues until there is a ballast again.
    fn live(&mut self) -> Result<End, BootError> {
        let contents = start(&mut self.disk)?;
        let mut files = contents.files.on(std::mem::take(&mut self.disk));
        let mut room = Room::open(&mut files.storage, BALLAST_BYTES);
        let end = self.fill(&mut files, &mut room);
        self.disk = files.storage;
        Ok(end)
    }

    fn fill(&mut self, files: &mut Files<SimStorage>, room: &mut Room) -> End {
        room.look(&mut files.storage);
        let mut stuck: Option<WriteGroup> = None;
        let mut after = 0;
        let mut next = files.journal.last().index.0;
        while after < 3 {
            let mut group = stuck.take().unwrap_or_else(|| {
                next += 1;
                assert!(next < 200, "it is never full");
                self.given = Acked { index: next, epoch: next };
                WriteGroup::new(vec![batch(next, next)])
            });
            match group.write_or_make_room(files, room, false) {
                (Ok(()), false) => {
                    self.acked = self.given;
                    room.look(&mut files.storage);
                    after += u64::from(self.was_full);
                }
                // The power has failed while the ballast was being deleted.
                (Err(WriteError::NoSpace), _) if files.storage.is_dead() => return End::Failed,
                (Err(WriteError::NoSpace), false) => {
                    assert!(!room.has_ballast, "it is given up before anything waits");
                    room.exhausted(&files.storage, Mono(0));
                    // Somebody makes room while it waits; at the first time not enough.
                    let used = files.storage.used_bytes();
                    let more = if self.was_full { 1 << 20 } else { 100 };
                    files.storage.set_capacity(Some(used + more));
                    self.was_full = true;
                    stuck = Some(group);
                }
                (Err(_), _) => return End::Failed,
                (Ok(()), true) => panic!("there is no snapshot"),
            }
        }
        let is_whole = room.has_ballast && room.space() == DiskSpace::Enough;
        if is_whole { End::Recovered } else { End::Failed }
    }

    /// Starts on a disk that has no free block, and writes from the reserve until runs must stop,
    /// and then once more. Returns how many groups were written before that.
    fn live_on_reserve(&mut self) -> Option<u64> {
        let mut files = start(&mut self.disk).ok()?.files.on(std::mem::take(&mut self.disk));
        let mut room = Room::open(&mut files.storage, LARGE_BALLAST_BYTES);
        let mut groups = 0;
        let result = loop {
            room.check(&mut files.storage, files.journal.newest_segment(), Mono(0));
            assert_ne!(room.space(), DiskSpace::Enough);
            let next = files.journal.last().index.0 + 1;
            self.given = Acked { index: next, epoch: next };
            let mut group = WriteGroup::new(vec![batch(next, next)]);
            if group.write_or_make_room(&mut files, &mut room, false).0.is_err() {
                break None;
            }
            self.acked = self.given;
            if room.space() == DiskSpace::Full {
                break Some(groups);
            }
            groups += 1;
        };
        self.disk = files.storage;
        result
    }

    /// All that was acknowledged is there, in order, and nothing that was never given.
    fn check(&mut self, what: &str) {
        // As full as it was; there may be no start then, but only if there is nothing to give up.
        let had_ballast = self.disk.reserved_bytes(BALLAST).is_ok();
        let contents = start(&mut self.disk).unwrap_or_else(|error| {
            assert_matches!(error, BootError::Full, "{what}: {error}");
            assert!(!had_ballast, "{what}: a ballast lets a full node start");
            let more = 4 * (BALLAST_BYTES + LEFT_BYTES);
            self.disk.set_capacity(Some(self.disk.used_bytes() + more));
            start(&mut self.disk).unwrap_or_else(|error| panic!("{what}: {error}"))
        });
        let indexes: Vec<u64> = contents.found.records.iter().map(|entry| entry.index.0).collect();
        let last = indexes.len() as u64;
        assert!(indexes.iter().copied().eq(1..=last), "{what}: {indexes:?}");
        let epochs =
            contents.found.records.iter().skip(1).all(|entry| entry.epoch.0 == entry.index.0);
        assert!(epochs, "{what}: records are those that were given");
        let range = |least: u64, most: u64, got: u64| (least..=most).contains(&got);
        let acked = self.acked;
        let given = self.given;
        assert!(range(acked.index, given.index, last), "{what}: {last} of {acked:?}, {given:?}");
        let promised = contents.files.hard.promised_epoch.0;
        assert!(range(acked.epoch, given.epoch, promised), "{what}: promise {promised}, {acked:?}");
        let of_runs = contents.found.runs.iter().map(|record| match record {
            RunsRecord::Epoch(epoch) => epoch.0,
            other => panic!("{what}: {other:?}"),
        });
        let newest = of_runs.max().unwrap_or(0);
        assert!(range(acked.epoch, given.epoch, newest), "{what}: runs {newest}, {acked:?}");
        // It was told to nobody, but is there now.
        self.acked = Acked { index: last, epoch: promised.max(newest) };
        self.given = self.acked;
    }
}

/// A disk with a ballast and little room beside it.
fn small() -> SimStorage {
    let mut disk = born();
    let used = disk.used_bytes();
    disk.set_capacity(Some(used + LEFT_BYTES));
    disk
}

#[test]
fn a_crash_at_any_step_of_a_full_disk_loses_nothing_that_was_acknowledged() {
    let disk = small();
    let mut whole = Life::new(&disk);
    assert_eq!(whole.live().unwrap(), End::Recovered);
    assert!(whole.was_full && whole.acked.index > 10, "{:?}", whole.acked);
    let steps = disk.steps()..whole.disk.steps();
    println!("{} steps, {} groups", steps.end - steps.start, whole.acked.index);
    let none = Survival::Nothing;
    let all = Survival::Everything;
    for step in steps {
        let some = [Survival::Writes, Survival::Names, Survival::Some(step), Survival::Some(!step)];
        for fault in [
            DiskFault::Crash,
            DiskFault::Error,
            DiskFault::ShortError,
            DiskFault::NoSpace,
            DiskFault::ShortNoSpace,
        ] {
            let mut survivals = vec![none, all];
            if fault == DiskFault::Crash {
                survivals.extend(some);
            }
            for survival in survivals {
                let what = format!("{fault:?} at step {step}, {survival:?} survives");
                let mut life = Life::new(&disk);
                life.disk.set_fault(step, fault);
                let end = life.live();
                // What goes wrong with the ballast alone, or finds no room, ends nothing.
                assert!(fault != DiskFault::Crash || end.ok() != Some(End::Recovered), "{what}");
                life.disk.crash(survival);
                life.check(&what);
                // And it goes on from there.
                let again = life.live();
                assert_eq!(again.ok(), Some(End::Recovered), "{what}, then once more");
                life.disk.crash(Survival::Nothing);
                life.check(&format!("{what}, then once more"));
            }
        }
    }
}

#[test]
fn a_crash_at_any_step_on_the_reserve_loses_neither_a_record_nor_the_reserve() {
    let mut disk = born();
    let segment = start(&mut disk).unwrap().files.journal.newest_segment().to_owned();
    Room::open(&mut disk, LARGE_BALLAST_BYTES).check(&mut disk, &segment, Mono(0));
    // Root has taken so much that the ballast frees nothing.
    disk.set_capacity(Some(0));
    let mut whole = Life::new(&disk);
    assert_eq!(whole.live_on_reserve(), Some(20));
    let mut torn = 0;
    for step in disk.steps()..whole.disk.steps() {
        for survival in [Survival::Nothing, Survival::Everything, Survival::Some(step)] {
            let what = format!("step {step}, {survival:?} survives");
            let mut life = Life::new(&disk);
            life.disk.set_fault(step, DiskFault::Crash);
            assert_eq!(life.live_on_reserve(), None, "{what}");
            life.disk.crash(survival);
            // Only the piece of a torn write needs a new file.
            if start(&mut life.disk).is_err() {
                assert_eq!(survival, Survival::Some(step), "{what}");
                torn += 1;
            } else if life.disk.bytes_beyond(&segment).unwrap() > 2 * SPEC_BYTES as u64 {
                assert!(life.live_on_reserve().is_some(), "{what}");
                assert!(life.acked.index >= whole.acked.index, "{what}: {:?}", life.acked);
            }
            life.check(&what);
        }
    }
    assert!(torn > 0);
}

/// Somebody else takes all room, at any moment at which there is a ballast.
#[test]
fn a_full_node_starts_and_needs_its_ballast_only_for_a_torn_write() {
    for is_torn in [false, true] {
        let mut given_up = 0;
        for left in (0..2 * LEFT_BYTES).step_by(61) {
            let mut disk = born();
            if is_torn {
                disk.append(RUNS_FILE, &[1; 100]).unwrap();
            }
            disk.set_capacity(Some(disk.used_bytes() + left));
            let why = start(&mut disk).err();
            assert!(why.is_none(), "{left} bytes are left: {why:?}");
            given_up += u64::from(disk.reserved_bytes(BALLAST).is_err());
        }
        assert_eq!(given_up > 0, is_torn);
    }
}
