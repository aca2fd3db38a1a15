//! Every record in the recorded directories is written as it was, and what all of them come to is
//! the recorded snapshot.

use super::baselines::{Baseline, selected};
use bellwether::journal::sim::SimStorage;
use bellwether::journal::{Inspection, JournalItem, RunsLog, owner_in};
use bellwether::run::runs_log::RunsRecord;
use bellwether::store::{Entry, State};
use std::fs;

/// The recorded directory of that name, in memory.
fn storage(baseline: &Baseline, name: &str) -> SimStorage {
    let mut storage = SimStorage::new();
    let dir = baseline.path(name);
    let segments = fs::read_dir(dir.join("journal"))
        .expect("it was recorded")
        .map(|entry| format!("journal/{}", entry.expect("an entry").file_name().to_string_lossy()));
    for file in ["hard", "runs", "snapshot"].map(String::from).into_iter().chain(segments) {
        storage.plant(&file, &fs::read(dir.join(&file)).expect("it was recorded"));
    }
    storage
}

#[track_caller]
fn check_written_again(baseline: &Baseline, name: &str) {
    let storage = storage(baseline, name);
    let owner = owner_in(&storage).expect("it is somebody's");
    let mut state = State::new();
    let mut snapshot = Vec::new();
    let mut until = None;
    let mut is_compared = false;
    let mut visit = |item: JournalItem<'_>| {
        match item {
            JournalItem::Snapshot(meta) => until = Some(meta.position.index),
            JournalItem::SnapshotChunk(bytes) => snapshot.push(bytes.to_vec()),
            JournalItem::SnapshotEnd => {}
            JournalItem::Record(raw) => {
                let entry = Entry::decode(raw.index, raw.epoch, raw.kind, raw.schema, raw.payload);
                let entry = entry.map_err(|error| error.to_string())?;
                let again = entry.record.encode(entry.wall, &entry.actor);
                assert_eq!((entry.record.kind(), &again[..]), (raw.kind, raw.payload), "{entry:?}");
                state.apply(entry);
                if until == Some(raw.index) {
                    assert_eq!(state.snapshot(), snapshot, "{} {name}", baseline.commit);
                    is_compared = true;
                }
            }
        }
        Ok(())
    };
    let mut inspection = Inspection::begin(&storage, owner).expect("it can be read");
    while let Some(part) = inspection.next(&mut visit) {
        assert!(part.wrong.is_none(), "{part:?}");
    }
    assert!(is_compared, "the snapshot stands for records that are there");
    let part = RunsLog::inspect(&storage, owner.store, &mut |raw| {
        let record = RunsRecord::decode(raw.kind, raw.schema, raw.payload);
        let record = record.map_err(|error| error.to_string())?;
        assert_eq!((record.kind(), &record.encode()[..]), (raw.kind, raw.payload), "{record:?}");
        Ok(())
    });
    assert!(part.wrong.is_none() && part.records > 0, "{part:?}");
}

#[test]
fn one_node_would_write_the_same_records_and_snapshot() {
    for baseline in selected() {
        baseline.stopped.iter().for_each(|name| check_written_again(baseline, name));
    }
}

#[test]
fn a_killed_node_would_have_written_the_same_records_and_snapshot() {
    for baseline in selected() {
        check_written_again(baseline, "killed");
    }
}

#[test]
fn servers_of_a_cluster_would_write_the_same_records_and_snapshots() {
    for baseline in selected() {
        for name in ["cluster/n1", "cluster/n2", "cluster/n3"] {
            check_written_again(baseline, name);
        }
    }
}
