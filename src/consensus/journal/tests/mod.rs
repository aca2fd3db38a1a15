//! Tests of the journal on a simulated disk that crashes, fails, fills up and damages data.

mod padding;

use std::assert_matches;

use bellwether_base::codec::{Decoder, Encoder};
use bellwether_base::ident::{Boot, ClusterId, Epoch, Lineage, NodeId, StoreId};
use bellwether_base::rng::Rng;

use super::sim::{DiskFault, SimStorage, Survival};
use super::*;
use crate::journal::frame::GROUP_MAX_BYTES;

/// A record as a test remembers it: epoch, kind and payload. Its index is its position in the list.
type ModelRecord = (u64, u8, Vec<u8>);

const OWNER: DirectoryOwner = DirectoryOwner { cluster: ClusterId(77), store: StoreId(99) };

fn settings() -> JournalSettings {
    JournalSettings { owner: OWNER, segment_bytes: 1_500, tails_max_bytes: 3_000 }
}

/// One step of a scenario.
#[derive(Clone, Copy, Debug)]
enum Act {
    /// Append records: their number, their size in bytes, and by how much to raise the epoch.
    Append(u64, usize, u64),
    /// Remove this many of the newest records.
    Truncate(usize),
    /// Take a snapshot of all but this many of the newest records, in two chunks with an append
    /// between them.
    Snapshot(usize),
    /// Install a snapshot from the leader, whose history lacks this many of our newest records and
    /// has this many others.
    Peer(usize, u64),
    Runs(u64, usize),
    /// The same with records that need no sync.
    Unsynced(u64, usize),
    /// Compact the runs log, keeping every second record.
    Compact,
    Hard,
}

/// Every second kind of record contains output.
fn output_of<'a>(record: &RawRecord<&'a [u8]>) -> Option<&'a [u8]> {
    (record.kind % 2 == 1).then_some(record.payload)
}

/// Keeps all output.
const ALL: Outputs<'_> = Outputs { extract: &output_of, keep: &[], keep_before: Index(0) };

const SCENARIO: &[Act] = &[
    Act::Hard,
    Act::Append(1, 10, 1),
    Act::Append(3, 300, 0),
    Act::Unsynced(2, 300),
    Act::Unsynced(1, 500),
    Act::Runs(2, 40),
    Act::Append(2, 700, 1),
    Act::Append(1, 5_000, 0),
    Act::Truncate(2),
    Act::Runs(1, 900),
    Act::Append(5, 20, 1),
    Act::Snapshot(2),
    Act::Hard,
    Act::Append(4, 300, 0),
    Act::Unsynced(1, 50),
    Act::Compact,
    Act::Unsynced(3, 200),
    Act::Truncate(3),
    Act::Append(4, 350, 2),
    Act::Peer(2, 3),
    Act::Runs(3, 10),
    Act::Append(2, 900, 5),
    Act::Append(2, 900, 0),
    Act::Truncate(3),
    Act::Snapshot(0),
    Act::Append(2, 900, 0),
    Act::Append(2, 900, 0),
    Act::Append(2, 900, 0),
    Act::Peer(5, 1),
    Act::Peer(0, 4),
    Act::Append(1, 1, 0),
    Act::Compact,
    Act::Hard,
];

/// The disk of a node, and the data that a restart may find on it.
#[derive(Clone, Default)]
struct Rig {
    disk: SimStorage,
    /// Every history that a restart may find. The last one is the current history.
    journals: Vec<Vec<ModelRecord>>,
    runs: Vec<Vec<Vec<u8>>>,
    hards: Vec<Option<Hard>>,
    /// A counter that makes the contents of each record unique.
    salt: u64,
}

struct Open {
    journal: Journal,
    runs: RunsLog,
    hard: HardFile,
}

impl Rig {
    fn new() -> Self {
        Self { hards: vec![None], ..Self::default() }
    }

    /// Creates the files and runs the scenario until the first error.
    fn live(&mut self, scenario: &[Act]) -> Result<Open, String> {
        let first = hard(0);
        self.hards.push(Some(first));
        let hard = with_text_error(HardFile::create(&mut self.disk, &first))?;
        self.hards = vec![Some(first)];
        let runs = with_text_error(RunsLog::create(&mut self.disk, OWNER.store))?;
        self.runs.push(Vec::new());
        let journal = with_text_error(Journal::create(&mut self.disk, settings()))?;
        self.journals.push(Vec::new());
        let mut open = Open { journal, runs, hard };
        for &act in scenario {
            self.act(&mut open, act)?;
        }
        Ok(open)
    }

    fn act(&mut self, open: &mut Open, act: Act) -> Result<(), String> {
        match act {
            Act::Append(count, size, epochs) => self.append(open, count, size, epochs),
            Act::Truncate(count) => self.truncate(open, count),
            Act::Snapshot(back) => {
                let now = self.now();
                let index = Index((now.len() - back) as u64);
                with_text_error(open.journal.snapshot_begin(&mut self.disk, index))?;
                self.chunks(open, &now[..now.len() - back])?;
                self.finish(open)
            }
            Act::Peer(back, added) => self.peer(open, back, added),
            Act::Runs(count, size) => {
                let made: Vec<Vec<u8>> = (0..count).map(|_| self.bytes(size)).collect();
                let now = self.runs.last().unwrap().clone();
                self.runs.push([now, made.clone()].concat());
                let records: Vec<_> = made.iter().map(|made| run_record(made)).collect();
                with_text_error(open.runs.append_group(&mut self.disk, &records))?;
                self.runs.drain(..self.runs.len() - 1);
                Ok(())
            }
            Act::Unsynced(count, size) => {
                let made: Vec<Vec<u8>> = (0..count).map(|_| self.bytes(size)).collect();
                // A power failure may keep any first part of them.
                for payload in &made {
                    let longer = [self.runs.last().unwrap().clone(), vec![payload.clone()]];
                    self.runs.push(longer.concat());
                }
                let unsynced = |made| RawRecord { kind: UNSYNCED_KIND, ..run_record(made) };
                let records: Vec<_> = made.iter().map(|made| unsynced(made)).collect();
                with_text_error(open.runs.append_group(&mut self.disk, &records))
            }
            Act::Compact => {
                let now = self.runs.last().unwrap().clone();
                let live: Vec<Vec<u8>> = now.into_iter().step_by(2).collect();
                self.runs.push(live.clone());
                let records: Vec<_> = live.iter().map(|made| run_record(made)).collect();
                with_text_error(open.runs.compact(&mut self.disk, &records))?;
                self.runs.drain(..self.runs.len() - 1);
                Ok(())
            }
            Act::Hard => {
                self.salt += 1;
                let next = hard(self.salt);
                self.hards.push(Some(next));
                with_text_error(open.hard.store(&mut self.disk, &next))?;
                self.hards = vec![Some(next)];
                Ok(())
            }
        }
    }

    fn now(&self) -> Vec<ModelRecord> {
        self.journals.last().unwrap().clone()
    }

    fn bytes(&mut self, size: usize) -> Vec<u8> {
        self.salt += 1;
        let mut rng = Rng::new(self.salt);
        (0..size).map(|_| rng.next_u64() as u8).collect()
    }

    fn append(&mut self, o: &mut Open, count: u64, size: usize, epochs: u64) -> Result<(), String> {
        let before = self.now();
        let epoch = before.last().map_or(0, |entry| entry.0) + epochs;
        let made: Vec<ModelRecord> =
            (0..count).map(|n| (epoch, n as u8, self.bytes(size + n as usize))).collect();
        let first = before.len() as u64 + 1;
        self.journals.push([before, made.clone()].concat());
        let records = records(first, &made);
        let written = o.journal.append_group(&mut self.disk, &records);
        if written == Err(WriteError::NoSpace) {
            self.journals.pop();
        }
        with_text_error(written)?;
        self.journals.drain(..self.journals.len() - 1);
        Ok(())
    }

    fn truncate(&mut self, open: &mut Open, count: usize) -> Result<(), String> {
        let before = self.now();
        let kept = before.len() - count;
        self.journals = (kept..=before.len()).rev().map(|end| before[..end].to_vec()).collect();
        with_text_error(open.journal.truncate_from(&mut self.disk, Index(kept as u64 + 1)))?;
        self.journals.drain(..self.journals.len() - 1);
        Ok(())
    }

    fn chunks(&mut self, open: &mut Open, entries: &[ModelRecord]) -> Result<(), String> {
        let bytes = encode_entries(entries);
        let (one, two) = bytes.split_at(bytes.len() / 2);
        with_text_error(open.journal.snapshot_chunk(&mut self.disk, one))?;
        self.append(open, 2, 30, 0)?;
        with_text_error(open.journal.snapshot_chunk(&mut self.disk, two))
    }

    fn finish(&mut self, open: &mut Open) -> Result<(), String> {
        self.finish_keeping(open, &ALL)
    }

    fn finish_keeping(&mut self, open: &mut Open, outputs: &Outputs<'_>) -> Result<(), String> {
        while with_text_error(open.journal.snapshot_finish_step(&mut self.disk, outputs))?
            == SnapshotProgress::More
        {}
        Ok(())
    }

    /// Installs a snapshot from a leader whose history ends differently.
    fn peer(&mut self, open: &mut Open, back: usize, added: u64) -> Result<(), String> {
        let mut theirs = self.now();
        theirs.truncate(theirs.len() - back);
        let epoch = theirs.last().unwrap().0 + 10;
        for _ in 0..added {
            let made = self.bytes(33);
            theirs.push((epoch, 200, made));
        }
        let group = frame::encode_group(LogPosition::default(), &records(1, &theirs));
        let position = frame::frames(&group).last().unwrap().0.position();
        with_text_error(open.journal.snapshot_begin_from_peer(&mut self.disk, position))?;
        self.chunks(open, &theirs)?;
        // The log is kept if it contains the last record of the snapshot.
        let after = if added == 0 { self.now() } else { theirs };
        self.journals.push(after);
        self.finish(open)?;
        self.journals.drain(..self.journals.len() - 1);
        Ok(())
    }

    /// Restarts the node and checks that it finds one of the allowed histories.
    #[track_caller]
    fn start(&mut self, scenario: &str) -> Option<(Open, RecoveryReport)> {
        let loaded = HardFile::load(&mut self.disk).unwrap_or_else(|e| panic!("{scenario}: {e}"));
        let found = loaded.as_ref().map(|(_, copy)| copy.hard);
        assert!(self.hards.contains(&found), "{scenario}: {found:?} of {:?}", self.hards);
        let (hard, _) = loaded?;
        self.hards = vec![found];

        let mut read = Vec::new();
        let mut visit = |record: RawRecord<&[u8]>| {
            read.push(record.payload.to_vec());
            Ok(())
        };
        let opened = RunsLog::open(&mut self.disk, OWNER.store, &mut visit);
        let runs = match opened {
            Err(OpenError::Missing { .. }) if self.runs.is_empty() => return None,
            opened => opened.unwrap_or_else(|error| panic!("{scenario}: {error}")).0,
        };
        let is_known = read.is_empty() || self.runs.contains(&read);
        let lengths: Vec<usize> = self.runs.iter().map(Vec::len).collect();
        assert!(is_known, "{scenario}: {} runs of {lengths:?}", read.len());
        self.runs = vec![read];

        let (journal, report, read) = match read_all(&mut self.disk) {
            Err(OpenError::Missing { .. }) if self.journals.is_empty() => return None,
            opened => opened.unwrap_or_else(|error| panic!("{scenario}: {error}")),
        };
        let lengths: Vec<usize> = self.journals.iter().map(Vec::len).collect();
        let known = read.is_empty() && self.journals.is_empty() || self.journals.contains(&read);
        assert!(known, "{scenario}: {} records of {lengths:?}", read.len());
        self.journals = vec![read];
        Some((Open { journal, runs, hard }, report))
    }
}

fn with_text_error<T, E: std::fmt::Display>(result: Result<T, E>) -> Result<T, String> {
    result.map_err(|error| error.to_string())
}

fn hard(salt: u64) -> Hard {
    Hard {
        cluster: OWNER.cluster,
        store: OWNER.store,
        node: NodeId::new(7).unwrap(),
        starts: Lineage::of(Boot(1_000 + salt)),
        promised_epoch: Epoch(salt),
        promised_to: NodeId::new(salt as u32 % 3),
    }
}

fn run_record(payload: &[u8]) -> RawRecord<&[u8]> {
    RawRecord { kind: 1, schema: 1, payload, ..RawRecord::default() }
}

fn records(first: u64, entries: &[ModelRecord]) -> Vec<RawRecord<&[u8]>> {
    (first..)
        .zip(entries)
        .map(|(index, (epoch, kind, payload))| RawRecord {
            index: Index(index),
            epoch: Epoch(*epoch),
            kind: *kind,
            schema: 4,
            payload: payload.as_slice(),
        })
        .collect()
}

fn encode_entries(entries: &[ModelRecord]) -> Vec<u8> {
    let mut out = Encoder::new();
    out.list(entries.iter(), |out, (epoch, kind, payload)| {
        out.u64(*epoch).u8(*kind).bytes(payload);
    });
    out.into_bytes()
}

fn decode_entries(bytes: &[u8]) -> Vec<ModelRecord> {
    let mut input = Decoder::new(bytes);
    let entries = input.list(|input| Ok((input.u64()?, input.u8()?, input.bytes()?.to_vec())));
    input.finish().unwrap();
    entries.unwrap()
}

/// Opens the journal and rebuilds the history from the snapshot and the records. An inspection
/// beforehand must give the same result.
fn read_all(
    disk: &mut SimStorage,
) -> Result<(Journal, RecoveryReport, Vec<ModelRecord>), OpenError> {
    let (wrong, torn) = inspect(disk);
    let read = open_all(disk);
    if !matches!(read, Err(OpenError::Storage(_))) {
        assert_eq!(wrong.as_ref(), read.as_ref().err());
    }
    if let Ok((journal, report, _)) = &read {
        assert_eq!(torn, report.torn.as_ref().map(|torn| torn.offset));
        // After opening, the journal is valid, and the inspection finds the same end.
        let parts = Inspection::begin(disk, OWNER).unwrap();
        assert_eq!(kept_of(parts), journal.last());
    }
    read
}

/// The first problem that an inspection finds, and the offset of a torn group.
fn inspect(disk: &SimStorage) -> (Option<OpenError>, Option<u64>) {
    let mut inspection = Inspection::begin(disk, OWNER).unwrap();
    let mut wrong = None;
    let mut torn = None;
    while let Some(part) = inspection.next(&mut |_| Ok(())) {
        torn = torn.or(part.torn);
        wrong = wrong.or(part.wrong);
    }
    (wrong, torn)
}

fn kept_of(mut inspection: Inspection<'_>) -> LogPosition {
    while let Some(part) = inspection.next(&mut |_| Ok(())) {
        assert_eq!(part.wrong, None, "{part:?}");
    }
    inspection.kept()
}

fn open_all(
    disk: &mut SimStorage,
) -> Result<(Journal, RecoveryReport, Vec<ModelRecord>), OpenError> {
    let mut chunks = Vec::new();
    let mut meta = None;
    let mut tail = Vec::new();
    let mut next = 1;
    let (journal, report) = Journal::open(disk, settings(), &mut |item| {
        match item {
            JournalItem::Snapshot(found) => {
                meta = Some(found);
                next = found.position.index.0 + 1;
            }
            JournalItem::SnapshotChunk(bytes) => chunks.extend_from_slice(bytes),
            JournalItem::SnapshotEnd => {}
            JournalItem::Record(record) => {
                assert_eq!(record.index.0, next, "records come in order");
                next += 1;
                tail.push((record.epoch.0, record.kind, record.payload.to_vec()));
            }
        }
        Ok(())
    })?;
    let mut entries = if meta.is_some() { decode_entries(&chunks) } else { Vec::new() };
    if let Some(meta) = meta {
        assert_eq!(entries.len() as u64, meta.position.index.0, "the snapshot ends at its index");
    }
    entries.extend(tail);
    assert_eq!(journal.last().index.0, entries.len() as u64);
    Ok((journal, report, entries))
}

/// Restarts twice after a crash. Both restarts must find the same allowed history, and later writes
/// must be kept.
fn check_restart(mut rig: Rig, scenario: &str) {
    let Some((open, report)) = rig.start(scenario) else { return };
    let found = rig.now();
    drop(open);
    let files = rig.disk.list().unwrap();
    let (_, second) = rig.start(scenario).unwrap();
    assert_eq!(second.torn, None, "{scenario}: a tear is cut off only once");
    assert_eq!(second.kept, report.kept, "{scenario}");
    assert_eq!(files, rig.disk.list().unwrap(), "{scenario}");
    // The recovered data must survive another crash, together with later records.
    rig.disk.crash(Survival::Nothing);
    let (mut open, _) = rig.start(scenario).unwrap();
    assert_eq!(rig.now(), found, "{scenario}");
    rig.append(&mut open, 2, 100, 1).unwrap();
    rig.act(&mut open, Act::Runs(1, 9)).unwrap();
    rig.act(&mut open, Act::Hard).unwrap();
    rig.disk.crash(Survival::Nothing);
    rig.start(scenario).unwrap();
}

fn survivals(seeds: u64) -> impl Iterator<Item = Survival> {
    use Survival::{Everything, Names, Nothing, Some, Writes};
    [Nothing, Everything, Writes, Names].into_iter().chain((0..seeds).map(Some))
}

/// Runs the scenario once for each step, with a fault at that step. `check` receives the disk
/// afterwards.
fn at_every_step(fault: DiskFault, mut check: impl FnMut(&Rig, u64, Result<(), String>)) {
    for step in 0.. {
        let mut rig = Rig::new();
        rig.disk.set_fault(step, fault);
        let lived = rig.live(SCENARIO).map(|_| ());
        if rig.disk.steps() <= step {
            assert!(step > 150, "the scenario has many steps, not {step}");
            return;
        }
        check(&rig, step, lived);
    }
}

#[test]
fn a_journal_without_faults_is_read_back() {
    let mut rig = Rig::new();
    let mut open = rig.live(SCENARIO).unwrap();
    assert!(open.journal.snapshot().is_some());
    assert_eq!(rig.journals.len(), 1);
    rig.append(&mut open, 3, 50, 0).unwrap();
    check_restart(rig, "no fault");
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_was_acknowledged() {
    at_every_step(DiskFault::Crash, |rig, step, lived| {
        assert!(lived.is_err());
        for survival in survivals(8) {
            let mut rig = rig.clone();
            rig.disk.crash(survival);
            check_restart(rig, &format!("crash at step {step}, {survival:?}"));
        }
    });
}

#[test]
fn recovery_does_not_rely_on_data_that_is_only_in_the_page_cache() {
    at_every_step(DiskFault::Crash, |rig, step, _| {
        let mut rig = rig.clone();
        rig.disk.restart();
        check_restart(rig, &format!("kill at step {step}"));
    });
}

#[test]
fn an_io_error_at_any_step_poisons_and_loses_nothing() {
    for fault in [DiskFault::Error, DiskFault::ShortError] {
        at_every_step(fault, |rig, step, lived| {
            assert!(lived.is_err(), "the fault at step {step} was not reported");
            let scenario = format!("{fault:?} at step {step}");
            let mut killed = rig.clone();
            killed.disk.restart();
            check_restart(killed, &scenario);
            for survival in survivals(2) {
                let mut rig = rig.clone();
                rig.disk.crash(survival);
                check_restart(rig, &format!("{scenario}, {survival:?}"));
            }
        });
    }
}

#[test]
fn a_full_disk_at_any_step_loses_nothing() {
    for fault in [DiskFault::NoSpace, DiskFault::ShortNoSpace] {
        at_every_step(fault, |rig, step, _| {
            for survival in survivals(2) {
                let mut rig = rig.clone();
                rig.disk.crash(survival);
                check_restart(rig, &format!("{fault:?} at step {step}, {survival:?}"));
            }
        });
    }
}

#[test]
fn a_crash_at_any_step_of_recovery_loses_nothing() {
    let mut rig = Rig::new();
    rig.live(&SCENARIO[..19]).unwrap();
    // Each crash tears the group that is being appended, and another one interrupts the restart.
    for survival in survivals(12) {
        let mut torn = rig.clone();
        let mut open = torn.start("before the tear").unwrap().0;
        torn.disk.set_fault(torn.disk.steps(), DiskFault::Crash);
        torn.append(&mut open, 3, 1_000, 1).unwrap_err();
        torn.disk.crash(survival);
        crash_during_start(&torn, &format!("{survival:?}"));
    }
}

#[test]
fn a_crash_during_the_restart_after_a_kill_loses_nothing() {
    at_every_step(DiskFault::Crash, |rig, step, _| {
        let mut rig = rig.clone();
        rig.disk.restart();
        if step > 20 && step % 3 == 0 && !rig.disk.is_settled() {
            crash_during_start(&rig, &format!("kill at {step}"));
        }
    });
}

/// Restarts the node several times, with a crash at each step of the restart.
fn crash_during_start(rig: &Rig, scenario: &str) {
    for step in 0.. {
        let torn = rig;
        let mut again = torn.clone();
        let first = again.disk.steps();
        again.disk.set_fault(first + step, DiskFault::Crash);
        let started = HardFile::load(&mut again.disk).is_ok()
            && RunsLog::open(&mut again.disk, OWNER.store, &mut |_| Ok(())).is_ok()
            && read_all(&mut again.disk).is_ok();
        if started {
            assert!(step > 10, "a start has many steps, not {step}");
            return;
        }
        assert!(again.disk.is_dead());
        for second in survivals(3) {
            let mut again = again.clone();
            again.disk.crash(second);
            again.disk.set_capacity(None);
            check_restart(again, &format!("{scenario}, then {second:?} at {step}"));
        }
    }
}

/// A journal with a snapshot, three segments and a last group of two records. Nothing is unsynced.
fn at_rest() -> Rig {
    let mut rig = Rig::new();
    let mut open = rig.live(&SCENARIO[..12]).unwrap();
    for act in [
        Act::Append(2, 600, 0),
        Act::Append(2, 400, 0),
        Act::Append(1, 50, 1),
        Act::Runs(2, 30),
        Act::Append(2, 90, 0),
    ] {
        rig.act(&mut open, act).unwrap();
    }
    rig.disk.crash(Survival::Nothing);
    rig
}

/// The offset of the last group in a log file, and the number of records before it.
fn last_group(bytes: &[u8]) -> (usize, usize) {
    let mut at = 64;
    let mut start = 64;
    let mut count = 0;
    let mut before = 0;
    while let Some(header) = RecordHeader::read(&bytes[at..]) {
        if header.group == header.index {
            (start, before) = (at, count);
        }
        at += header.frame_bytes();
        count += 1;
    }
    (start, count - before)
}

/// The offset at which the records of a log file end.
fn records_end(bytes: &[u8]) -> usize {
    64 + frame::frames(&bytes[64..]).map(|(header, _)| header.frame_bytes()).sum::<usize>()
}

fn segments(disk: &SimStorage) -> Vec<String> {
    let names = disk.list().unwrap().into_iter();
    names.filter(|name| parse_segment_name(name).is_some()).collect()
}

/// Opens the journal of a damaged disk. An error must name the place of the damage. Without an
/// error, a tear must be allowed, and must take just the last `torn` records.
#[track_caller]
fn check_damaged(
    mut disk: SimStorage,
    file: &str,
    all: &[ModelRecord],
    torn: Option<usize>,
    scenario: &str,
) {
    match read_all(&mut disk) {
        Err(OpenError::Damaged(damage)) => {
            assert_eq!(damage.file, file, "{scenario}");
            assert!(damage.offset <= disk.length(file).unwrap(), "{scenario}: {damage}");
        }
        Err(error) => panic!("{scenario}: {error}"),
        Ok((_, report, read)) => {
            let tear =
                report.torn.unwrap_or_else(|| panic!("{scenario}: the damage was not detected"));
            let torn = torn.unwrap_or_else(|| panic!("{scenario}: damage was reported as a tear"));
            assert_eq!(read, all[..all.len() - torn], "{scenario}");
            assert_eq!(tear.index.0 as usize, read.len() + 1, "{scenario}");
            assert_eq!(disk.length(&tear.kept_as).unwrap(), tear.bytes, "{scenario}");
            assert_eq!(report.kept, [tear.kept_as], "{scenario}");
        }
    }
}

#[test]
fn any_flipped_byte_of_the_journal_is_detected() {
    let mut rig = at_rest();
    let all = rig.now();
    let files = segments(&rig.disk);
    assert!(files.len() >= 3, "{files:?}");
    let groups_before = last_group(rig.disk.bytes(files.last().unwrap()).unwrap()).0 > 64;
    assert!(groups_before, "the last segment holds more than the last group");
    for file in files.iter().map(String::as_str).chain(["snapshot"]) {
        let bytes = rig.disk.bytes(file).unwrap().to_vec();
        let newest = Some(file) == files.last().map(String::as_str);
        let (start, records) = if newest { last_group(&bytes) } else { (bytes.len(), 0) };
        let end = if newest { records_end(&bytes) } else { bytes.len() };
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 1 << (at % 8);
            rig.disk.plant(file, &bad);
            let torn = if at >= end { Some(0) } else { (at >= start).then_some(records) };
            let scenario = format!("{file} bit {} of byte {at}", at % 8);
            check_damaged(rig.disk.clone(), file, &all, torn, &scenario);
        }
        rig.disk.plant(file, &bytes);
    }
    assert_eq!(read_all(&mut rig.disk).unwrap().2, all);
}

#[test]
fn a_gap_is_a_tear_only_if_nothing_follows_the_last_group() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(1, 10, 1), Act::Append(3, 100, 0)]).unwrap();
    let all = rig.now();
    let newest = segments(&rig.disk).pop().unwrap();
    let mut bytes = rig.disk.bytes(&newest).unwrap().to_vec();
    let start = last_group(&bytes).0;
    bytes[start..start + 60].fill(0);
    rig.disk.plant(&newest, &bytes);
    check_damaged(
        rig.disk.clone(),
        &newest,
        &all,
        Some(3),
        "the first of three records is missing",
    );
    // Any bytes after the padding, even torn ones, show that the group had been synced before.
    for behind in [&[0][..], &[7; 300]] {
        rig.disk.plant(&newest, &[&bytes, behind].concat());
        check_damaged(rig.disk.clone(), &newest, &all, None, "bytes after the last record");
    }
    rig.disk.plant(&newest, &bytes);
    rig.append(&mut open, 1, 5, 0).unwrap();
    check_damaged(rig.disk.clone(), &newest, &all, None, "a later group");
}

#[test]
fn any_flipped_byte_of_the_runs_log_or_the_hard_state_is_detected() {
    let mut rig = at_rest();
    let bytes = rig.disk.bytes("runs").unwrap().to_vec();
    let (start, torn) = last_group(&bytes);
    let end = records_end(&bytes);
    let all = rig.runs.last().unwrap().clone();
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 0x10;
        let mut disk = rig.disk.clone();
        disk.plant("runs", &bad);
        let mut read = Vec::new();
        let mut visit = |record: RawRecord<&[u8]>| {
            read.push(record.payload.to_vec());
            Ok(())
        };
        match RunsLog::open(&mut disk, OWNER.store, &mut visit) {
            Err(OpenError::Damaged(damage)) => assert_eq!(damage.file, "runs", "byte {at}"),
            Err(error) => panic!("byte {at}: {error}"),
            Ok((_, tear)) => {
                assert!(at >= start && tear.is_some(), "byte {at}: damage was reported as a tear");
                let kept = if at < end { all.len() - torn } else { all.len() };
                assert_eq!(read, all[..kept], "byte {at}");
            }
        }
    }
    let old = hard(500);
    let new = hard(501);
    let (mut file, _) = HardFile::load(&mut rig.disk).unwrap().unwrap();
    file.store(&mut rig.disk, &old).unwrap();
    file.store(&mut rig.disk, &new).unwrap();
    let bytes = rig.disk.bytes("hard").unwrap().to_vec();
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 0x10;
        let mut disk = rig.disk.clone();
        disk.plant("hard", &bad);
        let (_, loaded) = HardFile::load(&mut disk).unwrap().unwrap();
        assert_eq!(loaded.other_copy_bad, at % 4096 < 88, "byte {at}");
        assert!(loaded.hard == new || (loaded.hard == old && loaded.other_copy_bad), "byte {at}");
        let (_, healed) = HardFile::load(&mut disk).unwrap().unwrap();
        assert!(!healed.other_copy_bad && healed.hard == loaded.hard, "byte {at}");
        bad[(at + 4096) % 8192] ^= 0x10;
        disk.plant("hard", &bad);
        let both = HardFile::load(&mut disk);
        assert_eq!(both.is_err(), at % 4096 < 88, "byte {at} of both copies");
    }
}

#[test]
fn a_truncated_file_is_detected_unless_it_ends_after_a_group() {
    let mut rig = at_rest();
    let all = rig.now();
    let files = segments(&rig.disk);
    for file in files.iter().map(String::as_str).chain(["snapshot"]) {
        let bytes = rig.disk.bytes(file).unwrap().to_vec();
        let newest = Some(file) == files.last().map(String::as_str);
        for length in 0..bytes.len() {
            rig.disk.plant(file, &bytes[..length]);
            match read_all(&mut rig.disk.clone()) {
                Err(OpenError::Damaged(damage)) => {
                    // If a complete segment ends too early, the damage is reported at the start of
                    // the next one.
                    let next = damage.offset == 0 && files.contains(&damage.file);
                    assert!(damage.file == file || next, "{file} cut to {length}: {damage}");
                    assert!(!newest || length < 64, "{file} cut to {length}: {damage}");
                }
                Err(error) => panic!("{file} cut to {length}: {error}"),
                Ok((_, _, read)) => {
                    assert!(newest && length >= 64, "{file} cut to {length} was not detected");
                    assert!(all.starts_with(&read), "{file} cut to {length}");
                    assert!(read.len() + 5 >= all.len(), "{file} cut to {length}");
                }
            }
        }
        rig.disk.plant(file, &bytes);
    }
    for file in &files {
        let mut disk = rig.disk.clone();
        disk.remove(file).unwrap();
        let outcome = read_all(&mut disk).map(|(_, _, read)| all.starts_with(&read));
        assert!(outcome.is_err() || (Some(file) == files.last() && outcome == Ok(true)), "{file}");
    }
}

#[test]
fn random_bytes_in_any_file_never_cause_a_panic() {
    let rig = at_rest();
    let names = rig.disk.list().unwrap();
    for seed in 0..1_500 {
        let mut rng = Rng::new(seed);
        let mut disk = if rng.chance(1, 8) { SimStorage::new() } else { rig.disk.clone() };
        for _ in 0..=rng.below(3) {
            let name = &names[rng.below(names.len() as u64) as usize];
            let other = &names[rng.below(names.len() as u64) as usize];
            let mut bytes = disk.bytes(other).unwrap_or_default().to_vec();
            match rng.below(4) {
                0 => bytes = (0..rng.below(300)).map(|_| rng.next_u64() as u8).collect(),
                1 => bytes.truncate(rng.below(bytes.len() as u64 + 1) as usize),
                2 => {
                    let from = rng.below(bytes.len() as u64 + 1) as usize;
                    let part = bytes[from..].to_vec();
                    bytes.extend_from_slice(&part);
                }
                _ => {}
            }
            let strange = format!("journal/{:016x}", rng.next_u64());
            disk.plant(if rng.chance(1, 4) { &strange } else { name }, &bytes);
        }
        println!("seed {seed}");
        let _ = HardFile::load(&mut disk);
        let _ = RunsLog::open(&mut disk, OWNER.store, &mut |_| Ok(()));
        let first =
            Journal::open(&mut disk, settings(), &mut |_| Ok(())).map(|(open, _)| open.last());
        let again =
            Journal::open(&mut disk, settings(), &mut |_| Ok(())).map(|(open, _)| open.last());
        assert_eq!(first, again, "seed {seed}");
    }
}

#[test]
fn valid_checksums_with_random_header_values_never_cause_a_panic() {
    let edge = INDEX_MAX;
    for first in [0, 1, 2, edge, edge + 1, edge + 2, u64::MAX - 1, u64::MAX] {
        for index in [0, 1, edge, edge + 1, u64::MAX - 1] {
            let position =
                LogPosition { index: Index(first.wrapping_sub(1)), ..LogPosition::default() };
            let mut disk = SimStorage::new();
            let header = header::FileHeader::of_log(OWNER, position);
            let mut log = header::seal(SEGMENT.magic, &header);
            if index > 0 {
                let before = LogPosition { index: Index(index - 1), ..position };
                log.extend(frame::encode_group(before, &records(index, &[(9, 9, vec![])])));
            }
            disk.plant(&inspect::segment_name(Index(first)), &log);
            let opened = Journal::open(&mut disk, settings(), &mut |_| Ok(()));
            // Data without a valid header looks like a torn write.
            let kept = first == 1 && (index <= 1 || index > edge);
            assert_eq!(opened.is_ok(), kept, "{first} {index}");
        }
    }
}

#[test]
fn a_group_is_one_write_and_one_sync() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[]).unwrap();
    for act in [Act::Append(9, 10, 1), Act::Runs(9, 10), Act::Hard] {
        let before = (rig.disk.steps(), rig.disk.syncs());
        rig.act(&mut open, act).unwrap();
        assert_eq!((rig.disk.steps(), rig.disk.syncs()), (before.0 + 2, before.1 + 1), "{act:?}");
    }
}

#[test]
fn unsynced_records_survive_the_process_and_join_the_next_sync() {
    for last in [Act::Unsynced(1, 10), Act::Runs(1, 10), Act::Compact] {
        let mut rig = Rig::new();
        let mut open = rig.live(&[Act::Runs(1, 10)]).unwrap();
        // Each start must keep the records for the next one.
        for _ in 0..3 {
            let syncs = rig.disk.syncs();
            rig.act(&mut open, Act::Unsynced(2, 700)).unwrap();
            assert_eq!(rig.disk.syncs(), syncs);
            rig.act(&mut open, last).unwrap();
            rig.runs.drain(..rig.runs.len() - 1);
            let summary = RunsLog::inspect(&rig.disk, OWNER.store, &mut |_| Ok(()));
            assert_eq!((summary.records as usize, summary.torn), (rig.runs[0].len(), None));
            rig.disk.restart();
            open = rig.start(&format!("{last:?}")).unwrap().0;
        }
        assert!(!rig.disk.list().unwrap().iter().any(|name| name.starts_with("torn")));
    }
}

#[test]
fn unsynced_records_get_a_sync_before_their_group_is_too_long() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Unsynced(1, 200_000); 12]).unwrap();
    rig.act(&mut open, Act::Runs(1, PAYLOAD_MAX_BYTES)).unwrap();
    rig.disk.crash(Survival::Nothing);
    check_restart(rig, "many unsynced records");
}

/// The disk is full at the start, and the last process was killed or has seen an error at any step.
#[test]
fn a_start_without_a_tear_needs_no_space_and_relies_on_no_cache() {
    let mut starts = 0;
    for fault in [DiskFault::Crash, DiskFault::Error] {
        at_every_step(fault, |rig, step, _| {
            let mut rig = rig.clone();
            rig.disk.restart();
            let mut roomy = rig.clone();
            let Some((open, _)) = roomy.start("with space") else { return };
            // Only an interrupted installation of the leader's snapshot needs a new segment.
            let needs_file = rig.disk.length(open.journal.newest_segment()).is_err()
                || open.journal.last().index == open.journal.newest.before.index;
            if needs_file {
                return;
            }
            rig.disk.set_capacity(Some(0));
            let scenario = format!("{fault:?} at step {step}");
            if step % 5 == 0 {
                crash_during_start(&rig, &scenario);
            }
            rig.start(&scenario).unwrap();
            starts += 1;
            rig.disk.crash(Survival::Nothing);
            rig.disk.set_capacity(None);
            check_restart(rig, &scenario);
        });
    }
    assert!(starts > 100, "{starts}");
}

#[test]
fn the_logs_stay_in_their_files_while_new_ones_would_get_no_reserve() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(1, 10, 1), Act::Runs(2, 10)]).unwrap();
    let segment = open.journal.newest_segment().to_owned();
    for log in [&segment, RUNS_FILE] {
        rig.disk.allocate_beyond(log, 20_000).unwrap();
    }
    rig.disk.set_capacity(Some(rig.disk.used_bytes() + 5_000));
    for _ in 0..5 {
        rig.act(&mut open, Act::Append(1, 1_000, 0)).unwrap();
    }
    assert_eq!(open.runs.compact(&mut rig.disk, &[]), Err(WriteError::NoSpace));
    assert_eq!(open.journal.newest_segment(), segment);
    rig.disk.set_capacity(None);
    rig.act(&mut open, Act::Append(1, 10, 0)).unwrap();
    assert_ne!(open.journal.newest_segment(), segment);
    check_restart(rig, "a long segment");
}

#[test]
fn the_number_of_tail_files_is_limited() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[]).unwrap();
    open.journal.tails = Tails::open(&mut rig.disk, OWNER, u64::MAX).unwrap();
    let mut most = 0;
    for _ in 0..8 {
        for _ in 0..50 {
            rig.append(&mut open, 2, 700, 0).unwrap();
        }
        let last = open.journal.last().index;
        open.journal.snapshot_begin(&mut rig.disk, last).unwrap();
        open.journal.snapshot_chunk(&mut rig.disk, b"state").unwrap();
        let outputs = Outputs { keep: &[Index(2)], keep_before: open.journal.outputs_old(), ..ALL };
        rig.finish_keeping(&mut open, &outputs).unwrap();
        let files = rig.disk.list().unwrap();
        most = most.max(files.iter().filter(|name| name.starts_with("journal/tails-")).count());
    }
    let limit = tails::TAIL_FILES_MAX;
    assert!((limit..=limit + 50).contains(&most), "{most}");
    for (index, is_kept) in [(2, true), (4, false), (790, true)] {
        let output = open.journal.output(&rig.disk, Index(index), &output_of).unwrap();
        assert_eq!(output.is_some(), is_kept, "{index}");
    }
}

#[test]
fn a_write_can_be_retried_after_a_full_disk() {
    let acts = [
        Act::Append(3, 300, 0),
        Act::Append(1, 1_400, 0),
        Act::Runs(3, 300),
        Act::Compact,
        Act::Truncate(2),
        Act::Snapshot(1),
        Act::Hard,
    ];
    for (act, fault) in
        acts.iter().flat_map(|&act| [(act, DiskFault::NoSpace), (act, DiskFault::ShortNoSpace)])
    {
        for step in 0.. {
            let mut rig = at_rest();
            let (mut open, _) = rig.start("before").unwrap();
            rig.act(&mut open, Act::Unsynced(2, 400)).unwrap();
            rig.disk.set_fault(rig.disk.steps() + step, fault);
            let scenario = format!("{act:?} with {fault:?} at its step {step}");
            let salt = rig.salt;
            let before = rig.clone();
            match rig.act(&mut open, act) {
                Ok(()) if rig.disk.steps() <= before.disk.steps() + step => {
                    assert!(step > 1, "{scenario}");
                    break;
                }
                // There was no room for a new segment.
                Ok(()) => {}
                Err(outcome) if outcome == WriteError::NoSpace.to_string() => {
                    rig.salt = salt;
                    if matches!(act, Act::Snapshot(_)) {
                        // The records that were appended between the chunks of the snapshot already
                        // exist.
                        rig.act(&mut open, Act::Append(1, 10, 0)).unwrap();
                    } else {
                        (rig.journals, rig.runs) = (before.journals, before.runs);
                        rig.act(&mut open, act)
                            .unwrap_or_else(|error| panic!("{scenario}: {error}"));
                    }
                }
                // The disk was full during a rename or during the cleanup, so only a restart helps.
                Err(_) => {
                    let refused = rig.clone().act(&mut open, act);
                    assert_eq!(refused, Err(WriteError::Poisoned.to_string()), "{scenario}");
                }
            }
            rig.disk.crash(Survival::Nothing);
            check_restart(rig, &scenario);
        }
    }
}

#[test]
fn writing_continues_when_a_full_disk_has_space_again() {
    let mut rig = Rig::new();
    let mut open = rig.live(&SCENARIO[..6]).unwrap();
    let used: usize =
        rig.disk.list().unwrap().iter().map(|name| rig.disk.bytes(name).unwrap().len()).sum();
    for room in [0, 1, 63, 64, 65, 400, 999] {
        rig.disk.set_capacity(Some((used + room) as u64));
        let salt = rig.salt;
        // The group does not fit into the padding.
        let outcome = rig.append(&mut open, 2, 3_000, 0);
        assert_eq!(outcome, Err(WriteError::NoSpace.to_string()), "room for {room}");
        rig.salt = salt;
    }
    rig.disk.set_capacity(None);
    rig.append(&mut open, 2, 3_000, 0).unwrap();
    rig.disk.crash(Survival::Nothing);
    check_restart(rig, "room again");
}

#[test]
fn after_a_failed_sync_every_write_is_refused() {
    for fault in [DiskFault::Error, DiskFault::ShortError] {
        for step in 0..2 {
            let mut rig = Rig::new();
            let mut o = rig.live(&SCENARIO[..6]).unwrap();
            for act in [Act::Append(1, 9, 0), Act::Runs(1, 9), Act::Hard] {
                rig.disk.set_fault(rig.disk.steps() + step, fault);
                rig.act(&mut o, act).unwrap_err();
                let outcome = rig.act(&mut o, act);
                assert_eq!(outcome, Err(WriteError::Poisoned.to_string()), "{act:?}");
            }
            let steps = rig.disk.steps();
            let disk = &mut rig.disk;
            assert_eq!(o.journal.truncate_from(disk, Index(1)), Err(WriteError::Poisoned));
            assert_eq!(o.journal.snapshot_begin(disk, Index(1)), Err(WriteError::Poisoned));
            assert_eq!(o.journal.snapshot_chunk(disk, b"x"), Err(WriteError::Poisoned));
            assert_eq!(o.journal.snapshot_finish_step(disk, &ALL), Err(WriteError::Poisoned));
            assert_eq!(o.journal.snapshot_abort(disk), Err(WriteError::Poisoned));
            assert_eq!(o.runs.compact(disk, &[]), Err(WriteError::Poisoned));
            assert_eq!(disk.steps(), steps, "the disk was not accessed");
        }
    }
}

#[test]
fn newer_formats_and_foreign_files_are_not_reported_as_damage() {
    for (file, at, error) in [
        ("snapshot", 8, "has format 2, which a later"),
        ("snapshot", 16, "is of another cluster"),
        ("journal", 8, "has format 2, which a later"),
        ("journal", 24, "is of another cluster"),
        ("runs", 8, "has format 2, which a later"),
        ("runs", 24, "is of another cluster"),
        ("hard", 8, "has format 2, which a later"),
    ] {
        let mut disk = at_rest().disk;
        let newest = segments(&disk).pop().unwrap();
        let name = if file == "journal" { newest.as_str() } else { file };
        let mut bytes = disk.bytes(name).unwrap().to_vec();
        bytes[at] ^= 3;
        let end = if file == "hard" { 84 } else { 60 };
        let crc = crc32fast::hash(&bytes[..end]);
        bytes[end..end + 4].copy_from_slice(&crc.to_le_bytes());
        disk.plant(name, &bytes);
        let outcome = match file {
            "runs" => RunsLog::open(&mut disk, OWNER.store, &mut |_| Ok(())).map(|_| ()),
            "hard" => HardFile::load(&mut disk).map(|_| ()),
            _ => Journal::open(&mut disk, settings(), &mut |_| Ok(())).map(|_| ()),
        };
        let outcome = outcome.unwrap_err().to_string();
        assert!(outcome.starts_with(&format!("{name} {error}")), "{outcome}");
    }
}

#[test]
fn an_error_names_the_place_and_the_remedy() {
    let damage = Damage { file: "journal/01".into(), offset: 64, what: "it is broken" };
    let outcome = OpenError::Damaged(damage).to_string();
    assert!(outcome.starts_with("journal/01 is damaged at byte 64: it is broken; "), "{outcome}");
    for part in ["from a backup", "bellwether journal recover", "begin anew", "bellwether reset"] {
        assert!(outcome.contains(part), "{part:?} is not in {outcome}");
    }
}

#[test]
fn records_are_found_by_index_across_segments_and_marks() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[]).unwrap();
    for _ in 0..12 {
        for epochs in [1, 0] {
            rig.append(&mut open, 3, 20_000, epochs).unwrap();
        }
    }
    let all = rig.now();
    let (reopened, _, _) = read_all(&mut rig.disk.clone()).unwrap();
    for journal in [&open.journal, &reopened] {
        for (from, entry) in (1..).zip(&all) {
            let mut read = Vec::new();
            let whole = journal.read(&rig.disk, Index(from), 50_000, &mut |record| {
                read.push((record.epoch.0, record.kind, record.payload.to_vec()));
            });
            assert_eq!(whole, Ok(true));
            assert_eq!(read, all[from as usize - 1..][..read.len()], "from {from}");
            assert!(read.len() == 2 || from == all.len() as u64, "{} {from}", read.len());
            let position = journal.position_at(&rig.disk, Index(from)).unwrap().unwrap();
            assert_eq!((position.index.0, position.epoch.0), (from, entry.0));
        }
        let beyond = Index(all.len() as u64 + 1);
        assert_eq!(journal.position_at(&rig.disk, beyond), Ok(None));
        assert_eq!(journal.read(&rig.disk, beyond, 1, &mut |_| panic!()), Ok(true));
        assert_eq!(journal.read(&rig.disk, Index(0), 1, &mut |_| panic!()), Ok(false));
    }
}

#[test]
fn a_snapshot_is_read_back_chunk_by_chunk() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(3, 100, 1)]).unwrap();
    assert_eq!(open.journal.bytes_since_snapshot(), 3 * 44 + 303);
    assert_eq!(open.journal.snapshot_begin(&mut rig.disk, Index(9)), Err(WriteError::NotNewer));
    rig.act(&mut open, Act::Snapshot(0)).unwrap();
    let journal = &mut open.journal;
    assert_eq!(
        journal.bytes_since_snapshot(),
        2 * 44 + 61,
        "only records after the start of the snapshot count"
    );
    assert_eq!(journal.snapshot_bytes(), rig.disk.length("snapshot").unwrap());
    assert_eq!(journal.snapshot_begin(&mut rig.disk, Index(3)), Err(WriteError::NotNewer));
    let mut reader = journal.snapshot_reader(&rig.disk).unwrap().unwrap();
    let mut bytes = Vec::new();
    while let Some(chunk) = reader.next_chunk(&rig.disk).unwrap() {
        bytes.extend_from_slice(chunk);
    }
    assert_eq!(decode_entries(&bytes), rig.now()[..3]);
    assert_eq!(reader.next_chunk(&rig.disk), Ok(None));
}

// ---- output of runs ----

/// Takes snapshots repeatedly with an append between them. Returns the records in the older half
/// whose output must be kept.
fn live_with_outputs(rig: &mut Rig) -> Result<Vec<Index>, String> {
    let mut open = rig.live(&[Act::Append(3, 200, 1)])?;
    let mut thinned = Vec::new();
    for round in 0..6 {
        for _ in 0..3 {
            rig.append(&mut open, 3, 250, 0)?;
        }
        let now = rig.now();
        let index = Index(now.len() as u64 - 2);
        with_text_error(open.journal.snapshot_begin(&mut rig.disk, index))?;
        rig.chunks(&mut open, &now[..now.len() - 2])?;
        let keep_before = open.journal.outputs_old();
        let keep: Vec<Index> =
            (1..keep_before.0).step_by(4).map(|at| Index(at + round % 2)).collect();
        rig.finish_keeping(&mut open, &Outputs { keep: &keep, keep_before, ..ALL })?;
        if keep_before > Index(0) {
            thinned = keep;
        }
    }
    Ok(thinned)
}

/// Checks that all kept output is correct, and that the required output is kept.
#[track_caller]
fn check_outputs(rig: &mut Rig, must: impl Fn(Index) -> bool, scenario: &str) -> usize {
    let Some((mut open, _)) = rig.start(scenario) else { return 0 };
    let mut kept = 0;
    for (index, (epoch, kind, payload)) in (1..).map(Index).zip(rig.now()) {
        let record = RawRecord { index, epoch: Epoch(epoch), kind, schema: 4, payload };
        let written = output_of(&record.borrowed());
        let found = open.journal.output(&rig.disk, index, &output_of).unwrap();
        match (found.as_deref(), written) {
            (Some(found), Some(written)) => assert!(found == written, "{scenario}: {index}"),
            (Some(_), None) => panic!("{scenario}: {index} has no output"),
            (None, Some(_)) => assert!(!must(index), "{scenario}: the output of {index} is gone"),
            (None, None) => {}
        }
        kept += usize::from(found.is_some());
    }
    kept
}

#[test]
fn output_is_kept_after_its_segments_are_removed_and_then_thinned_out() {
    let mut rig = Rig::new();
    let keep = live_with_outputs(&mut rig).unwrap();
    let all = rig.now().iter().filter(|entry| entry.1 % 2 == 1).count();
    assert!(!keep.is_empty(), "the limit was exceeded at some point");
    let old = *keep.last().unwrap();
    let must = |index: Index| index.0 > old.0 + 4 || keep.binary_search(&index).is_ok();
    let kept = check_outputs(&mut rig, must, "no fault");
    assert!(kept < all && kept > 4, "{kept} of {all} are kept");
    let tails = |name: &String| name.starts_with("journal/tails-");
    let files: Vec<String> = rig.disk.list().unwrap().into_iter().filter(tails).collect();
    let bytes: u64 = files.iter().map(|file| rig.disk.length(file).unwrap()).sum();
    assert!(bytes <= 2 * settings().tails_max_bytes, "{bytes} bytes in {files:?}");
    // A damaged tail file only loses its own output.
    for file in files {
        let mut bytes = rig.disk.bytes(&file).unwrap().to_vec();
        bytes[70] ^= 1;
        rig.disk.plant(&file, &bytes);
    }
    check_outputs(&mut rig, |_| false, "damaged");
}

/// A snapshot included the newest segment as a whole. When that was not the newest any more, the
/// next start removed it, but its output had not been copied.
#[test]
fn a_snapshot_up_to_the_end_of_a_segment_loses_no_output() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(4, 300, 1)]).unwrap();
    let chunk = encode_entries(&rig.now());
    open.journal.snapshot_begin(&mut rig.disk, Index(4)).unwrap();
    open.journal.snapshot_chunk(&mut rig.disk, &chunk).unwrap();
    rig.finish(&mut open).unwrap();
    rig.append(&mut open, 2, 300, 0).unwrap();
    assert_eq!(open.journal.segments().count(), 2);
    assert_eq!(check_outputs(&mut rig, |_| true, "after a start"), 3);
    let (mut open, _) = rig.start("another snapshot").unwrap();
    rig.act(&mut open, Act::Snapshot(0)).unwrap();
    assert_eq!(open.journal.first_index(), Index(5), "the segment is removed");
    assert_eq!(check_outputs(&mut rig, |_| true, "after another snapshot"), 4);
}

#[test]
fn a_segment_that_grows_while_it_is_copied_is_left_for_the_next_snapshot() {
    let mut disk = SimStorage::new();
    let mut tails = Tails::open(&mut disk, OWNER, 3_000).unwrap();
    let entries: Vec<_> = (0..20).map(|_| (1, 1, vec![7; 100_000])).collect();
    let segment = new_segment(LogPosition::default());
    let segment = segment.create(&mut disk, OWNER, &records(1, &entries)).unwrap();
    let mut progress = tails::CopyProgress::default();
    assert!(!tails.copy_step(&mut disk, &mut progress, &[&segment], &ALL).unwrap());
    // It is not one of the obsolete segments any more.
    while !tails.copy_step(&mut disk, &mut progress, &[], &ALL).unwrap() {}
    assert_eq!(tails.get(&disk, Index(1)).unwrap(), None);
    let mut progress = tails::CopyProgress::default();
    while !tails.copy_step(&mut disk, &mut progress, &[&segment], &ALL).unwrap() {}
    for at in 1..=20 {
        assert_eq!(tails.get(&disk, Index(at)).unwrap().map(|o| o.len()), Some(100_000), "{at}");
    }
}

/// The files that were to be merged were still there, but forgotten until the next start.
#[test]
fn a_full_disk_at_any_step_of_a_merge_loses_no_output() {
    let keep: Vec<Index> = (1..=4).map(Index).collect();
    let merge = Outputs { keep: &keep, keep_before: Index(5), ..ALL };
    for step in 0.. {
        let mut disk = SimStorage::new();
        let mut tails = Tails::open(&mut disk, OWNER, 3_000).unwrap();
        let mut segments = Vec::new();
        let mut before = LogPosition::default();
        for first in [1, 3, 5] {
            let entries = [(1, 1, vec![7; 100]), (1, 1, vec![8; 200])];
            let segment = new_segment(before);
            let segment = segment.create(&mut disk, OWNER, &records(first, &entries)).unwrap();
            before = segment.end;
            segments.push(segment);
        }
        let copy = |disk: &mut SimStorage, tails: &mut Tails, segments, outputs| {
            let mut progress = tails::CopyProgress::default();
            while !tails.copy_step(disk, &mut progress, segments, outputs)? {}
            (1..=6).for_each(|at| assert!(tails.get(disk, Index(at)).unwrap().is_some()));
            Ok::<(), OpenError>(())
        };
        let segments: Vec<&LogFile> = segments.iter().collect();
        copy(&mut disk, &mut tails, &segments, &ALL).unwrap();
        disk.set_fault(disk.steps() + step, DiskFault::NoSpace);
        if copy(&mut disk, &mut tails, &[], &merge).is_ok() {
            return assert!(step > 5, "a merge has many steps, not {step}");
        }
        for at in 1..=6 {
            let found = tails.get(&disk, Index(at)).unwrap().map(|output| output.len());
            assert_eq!(found, Some(if at % 2 == 1 { 100 } else { 200 }), "step {step}: {at}");
        }
    }
}

#[test]
fn a_crash_at_any_step_keeps_the_output_that_was_not_thinned_out() {
    let mut step = 0;
    let mut crashes = 0;
    loop {
        let mut rig = Rig::new();
        rig.disk.set_fault(step, DiskFault::Crash);
        let lived = live_with_outputs(&mut rig);
        if lived.is_ok() {
            assert!(crashes > 60, "the scenario has many steps, not {crashes}");
            return;
        }
        for survival in survivals(3) {
            let mut rig = rig.clone();
            rig.disk.crash(survival);
            let newest = rig.journals.first().map_or(0, Vec::len) as u64;
            let must = |index: Index| index.0 + 24 > newest;
            check_outputs(&mut rig, must, &format!("crash at step {step}, {survival:?}"));
        }
        crashes += 1;
        step += 2;
    }
}

#[test]
fn existing_files_are_never_replaced_by_new_ones() {
    let mut disk = at_rest().disk;
    let before = disk.steps();
    assert_matches!(Journal::create(&mut disk, settings()), Err(OpenError::Exists { .. }));
    let made = RunsLog::create(&mut disk, OWNER.store).map(|_| ());
    assert_eq!(made, Err(OpenError::Exists { file: "runs".into() }));
    let made = HardFile::create(&mut disk, &hard(1)).map(|_| ());
    assert_eq!(made, Err(OpenError::Exists { file: "hard".into() }));
    assert_eq!(disk.steps(), before);
    disk.plant("notes.txt", b"unrelated");
    disk.plant("journal/README", b"unrelated");
    read_all(&mut disk).unwrap();
    assert_eq!(disk.bytes("notes.txt"), Some(b"unrelated".as_slice()));
    assert_eq!(disk.bytes("journal/README"), Some(b"unrelated".as_slice()));
}

#[test]
fn the_longest_group_can_be_torn_but_longer_damage_is_not_a_tear() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(1, 10, 1)]).unwrap();
    let third = GROUP_MAX_BYTES / 3 - 45;
    rig.append(&mut open, 3, third, 0).unwrap();
    rig.append(&mut open, 1, PAYLOAD_MAX_BYTES, 0).unwrap();
    rig.append(&mut open, 3, third, 0).unwrap();
    let all = rig.now();
    let newest = segments(&rig.disk).pop().unwrap();
    let mut bytes = rig.disk.bytes(&newest).unwrap().to_vec();
    assert_eq!(read_all(&mut rig.disk.clone()).unwrap().2, all);
    bytes[200] ^= 1;
    rig.disk.plant(&newest, &bytes);
    check_damaged(rig.disk.clone(), &newest, &all, Some(3), "the longest tear");
    bytes.resize(GROUP_MAX_BYTES + 4_096 + 1, 0);
    rig.disk.plant(&newest, &bytes);
    check_damaged(rig.disk.clone(), &newest, &all, None, "longer than the longest group");
}

/// Random operations, faults and restarts of a node, determined by `seed`.
fn live_at_random(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut rig = Rig::new();
    let mut open = Some(rig.live(&[Act::Append(2, 9, 1)]).unwrap());
    for turn in 0..60 {
        let scenario = format!("seed {seed}, turn {turn}");
        let Some(node) = &mut open else {
            open = rig.start(&scenario).map(|(open, _)| open);
            assert!(open.is_some(), "{scenario}");
            continue;
        };
        if rng.chance(1, 4) {
            let faults = [
                DiskFault::Crash,
                DiskFault::Error,
                DiskFault::ShortError,
                DiskFault::ShortNoSpace,
            ];
            rig.disk.set_fault(rig.disk.steps() + rng.below(12), faults[rng.below(4) as usize]);
        }
        let kept = rig.now().len() as u64;
        let free = kept - node.journal.snapshot().map_or(0, |meta| meta.position.index.0);
        let size = rng.below(900) as usize;
        let act = match rng.below(10) {
            0 if free > 0 => Act::Truncate(rng.below(free) as usize),
            1 if free > 1 => Act::Snapshot(rng.below(free - 1) as usize),
            2 if free > 2 => Act::Peer(rng.below(free - 2) as usize, rng.below(4)),
            3 => Act::Compact,
            4 => Act::Hard,
            5 => Act::Runs(1 + rng.below(4), size),
            6 => Act::Unsynced(1 + rng.below(4), size),
            _ => Act::Append(1 + rng.below(4), size, rng.below(2)),
        };
        if rig.act(node, act).is_ok() && !rng.chance(1, 20) {
            continue;
        }
        open = None;
        if rng.chance(1, 3) {
            rig.disk.restart();
        } else {
            rig.disk.crash(Survival::Some(rng.next_u64()));
        }
    }
}

#[test]
fn random_operations_and_faults_lose_nothing() {
    for seed in 0..300 {
        live_at_random(seed);
    }
}
