//! Scenarios about the files of a server. Their transcripts contain the messages of the journal.

use bellwether_base::ident::{ClusterId, Epoch, Index, NodeId, StoreId};

use super::super::*;
use super::node;
use super::world::World;
use crate::journal::sim::{DiskFault, SimStorage, Survival};
use crate::journal::{
    DirectoryOwner, Journal, JournalSettings, OpenError, Outputs, RawRecord, SnapshotProgress,
    Storage, WriteError,
};
use crate::transcript::{self, Transcript};

const SETTINGS: JournalSettings = JournalSettings {
    owner: DirectoryOwner { cluster: ClusterId(1), store: StoreId(1) },
    segment_bytes: 700,
    tails_max_bytes: 3_000,
};

fn append(journal: &mut Journal, disk: &mut SimStorage) -> Result<(), WriteError> {
    let index = journal.last().next();
    let record = RawRecord { index, epoch: Epoch(1), kind: 2, schema: 1, payload: vec![7; 150] };
    journal.append_group(disk, &[record.borrowed()])
}

/// A journal with this many records, all of which were acknowledged.
fn written(records: u64) -> (Journal, SimStorage) {
    let mut disk = SimStorage::new();
    let mut journal = Journal::create(&mut disk, SETTINGS).unwrap();
    (0..records).for_each(|_| append(&mut journal, &mut disk).unwrap());
    (journal, disk)
}

/// The number of records that are found at a start.
fn found(disk: &mut SimStorage) -> Result<u64, OpenError> {
    Journal::open(disk, SETTINGS, &mut |_| Ok(())).map(|(journal, _)| journal.last().index.0)
}

/// The error that prevents a server from starting if a bit has flipped in its journal before the
/// last group.
pub(super) fn flipped() -> String {
    let (_, mut disk) = written(8);
    let files = disk.list().unwrap();
    let mut bytes = disk.bytes(&files[0]).unwrap().to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    disk.plant(&files[0], &bytes);
    short(&found(&mut disk).expect_err("it is noticed"))
}

/// The first part of an error, without the advice, and with short names of segments.
fn short(error: &dyn std::fmt::Display) -> String {
    let text = error.to_string().replace("/00000000000000", "/");
    text.split(';').next().unwrap_or_default().to_owned()
}

fn snapshot(journal: &mut Journal, disk: &mut SimStorage) -> Result<(), WriteError> {
    journal.snapshot_begin(disk, Index(7))?;
    journal.snapshot_chunk(disk, b"all that is up to there")?;
    let outputs = Outputs { extract: &|_| None, keep: &[], keep_before: Index(0) };
    while journal.snapshot_finish_step(disk, &outputs)? == SnapshotProgress::More {}
    Ok(())
}

fn cut(journal: &mut Journal, disk: &mut SimStorage) -> Result<(), WriteError> {
    journal.truncate_from(disk, Index(3))
}

type Part = fn(&mut Journal, &mut SimStorage) -> Result<(), WriteError>;

/// The operations on the files, the number of records before each, and the smallest and largest
/// number of records that may exist after it was interrupted.
const PARTS: [(&str, Part, u64, (u64, u64)); 3] = [
    ("a record finds no room, and another segment begins", append, 3, (3, 4)),
    ("a snapshot comes in force, and the segments before it go", snapshot, 8, (8, 8)),
    ("all from the third record on contradicts the leader, and goes", cut, 8, (2, 8)),
];

/// The power fails at each step in turn. Of the data that were not synced, nothing or everything
/// survives. In both cases, all acknowledged records are found at the next start.
#[test]
fn crashes_at_each_step_of_a_write_match_their_transcript() {
    let mut transcript = Some(Vec::new());
    for (what, part, before, (least, most)) in PARTS {
        transcript::remark(&mut transcript, &format!("{what}; {before} records are there before"));
        for step in 0.. {
            let (mut journal, mut disk) = written(before);
            disk.set_fault(disk.steps() + step, DiskFault::Crash);
            let Err(error) = part(&mut journal, &mut disk) else { break };
            let after = [Survival::Nothing, Survival::Everything].map(|survival| {
                let mut disk = disk.clone();
                disk.crash(survival);
                found(&mut disk).expect("it starts")
            });
            assert!(after.iter().all(|count| (least..=most).contains(count)), "{what}: {after:?}");
            let [nothing, all] = after;
            let line = format!("{}: {nothing} records are found, or {all}", short(&error));
            transcript::add(&mut transcript, step * 1_000_000, &line);
        }
    }
    transcript::check("19-crash-at-each-step-on-the-files", transcript);
}

pub(super) fn s16(w: &mut World) {
    let config = |voters: &[u32], learners: &[u32]| {
        let nodes = |ids: &[u32]| ids.iter().map(|&id| node(id)).collect::<Vec<NodeId>>();
        Config { voters: Voters::new(nodes(voters)).unwrap(), learners: nodes(learners) }
    };
    w.begin();
    w.write(node(3));
    w.run_for(50);
    w.remark("a bit flips in the middle of the journal of n1");
    w.flip(node(1));
    w.write(node(3));
    w.run_for(50);
    assert_eq!(w.checks.answered, Index(3), "the others go on");
    w.remark("n1 is taken out, n4 comes in its place");
    for (voters, learners) in [(&[2, 3][..], &[][..]), (&[2, 3], &[4]), (&[2, 3, 4], &[])] {
        assert!(w.change(node(3), config(voters, learners)));
        w.run_for(500);
    }
    w.agree();
    w.remark(
        "a bit flips on two of the three at once; one alone answers nothing, and loses nothing",
    );
    w.flip(node(2));
    w.flip(node(3));
    w.run_for(20_000);
    assert_eq!((w.leaders(), w.checks.counts.wins), (vec![], 1));
    assert_eq!(w.last(4).index, w.checks.end(), "journal recover has all to go on from");
}

/// Adds the refused start of a damaged server to the transcript, if there is one.
pub(super) fn refuses(transcript: &mut Transcript, now: u64, id: NodeId) {
    transcript::add(transcript, now, &format!("{id} does not start: {}", flipped()));
}
