//! Tests of the state, one module for each topic, and the helpers that they share.

mod backups;
mod chains;
mod cost;
mod encoding;
mod ephemeral;
mod idempotency;
mod incidents;
mod locks;
mod lost;
mod offsets;
mod operations;
mod outcomes;
mod overlap;
mod owed;
mod past;
mod purity;
mod random_histories;
mod random_records;
mod records;
mod restores;
mod results;
mod retries;
mod script;
mod skips;
mod snapshots;
mod steps;
mod versions;
mod waiting;

use std::fmt::Write as _;
use std::time::Duration;

use super::*;
use bellwether_base::ident::{Boot, ClusterId, NotificationId, RecipientId, StoreId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Wall;
use bellwether_job::{LockScope, NotificationKind, RunOn};
use encoding::decode;
use idempotency::with_key;
use random_histories::apply_random;
use random_records::{
    KINDS, any, any_bytes, any_facts, any_foreign_backup, any_key, any_number, any_operation,
    any_record, any_return, any_text, maybe, mutate, part_of,
};
use script::{World, check};
use skips::SKIPS_KEPT;

fn node(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

fn nodes(list: &str) -> Vec<NodeId> {
    list.split(',').map(|number| node(number.parse().unwrap())).collect()
}

/// `7.2` is the first attempt of claim 7 on node 2, `7.2.3` the third.
fn run_id(text: &str) -> RunId {
    let mut numbers = text.split('.').map(|number| number.parse::<u32>().unwrap());
    let group = numbers.next().unwrap();
    let target = numbers.next().unwrap();
    let attempt = numbers.next().unwrap_or(1);
    RunId { group: Index(group.into()), node: node(target), attempt }
}

fn timing(schedule: &str) -> JobTiming {
    JobTiming { schedule: schedule.into(), ..JobTiming::default() }
}

/// A definition for the line `words`. It is a real one only if the line has `lock=NAME`.
fn line_bytes(words: &[&str]) -> Vec<u8> {
    let value =
        |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    if ["lock", "spread", "on"].into_iter().all(|key| value(key).is_none()) {
        return words.join(" ").into_bytes();
    }
    let spec = bellwether_job::Spec {
        name: "a".into(),
        parent_job: value("after").unwrap_or_default().into(),
        run_on: value("on").map_or(RunOn::All, |_| RunOn::Parent),
        spread: value("spread").map(|seconds| Duration::from_secs(seconds.parse().unwrap())),
        lock: value("lock").unwrap_or_default().into(),
        lock_slots: value("slots").map_or(1, |slots| slots.parse().unwrap()),
        lock_scope: value("scope").map_or(LockScope::Cluster, |_| LockScope::Node),
        ..Default::default()
    };
    spec.to_bytes()
}

fn member(id: u32, name: &str) -> Member {
    Member {
        id: node(id),
        store: StoreId(9),
        boot: Boot(1),
        name: name.to_owned(),
        address: "192.0.2.1:7946".into(),
        server: true,
        work: true,
        tags: vec![("role".into(), "web".into())],
        version: "1.0".into(),
        schema: SCHEMA,
        refused: None,
        state: MemberState::Registered,
    }
}

fn ending(end: FinalState, second: i64) -> Ending {
    Ending {
        end,
        reason: None,
        exit_code: (end == FinalState::Succeeded).then_some(0),
        signal: None,
        http_status: None,
        started: Second(second).wall(),
        finished: Second(second + 1).wall(),
        duration_ms: 1_000,
        cpu_ms: 10,
        max_rss_bytes: 1 << 20,
        output_bytes: 0,
    }
}

const ENDS: [FinalState; 7] = [
    FinalState::Succeeded,
    FinalState::Failed,
    FinalState::Killed,
    FinalState::TimedOut,
    FinalState::Lost,
    FinalState::Skipped,
    FinalState::Missed,
];

fn end_named(name: &str) -> FinalState {
    ENDS.into_iter().find(|end| end.name() == name).unwrap()
}

fn chunks(state: &State) -> Vec<Vec<u8>> {
    state.snapshot()
}

/// The entries of a snapshot, each as a chunk of its own.
fn entries(state: &State) -> Vec<Vec<u8>> {
    let entries = snapshot::entries(state);
    assert!(entries.concat() == chunks(state).concat());
    entries
}

fn load(chunks: &[Vec<u8>]) -> Result<State, SnapshotError> {
    let mut loader = SnapshotLoader::new();
    for chunk in chunks {
        loader.chunk(chunk)?;
    }
    loader.finish()
}
