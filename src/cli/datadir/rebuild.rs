//! Replaces the files of a data directory with those of a new cluster, for both kinds of recovery.
//!
//! The new files are built in a separate directory and then replace the old ones. During this time,
//! a marker file prevents any agent from starting in the directory. It also lets an interrupted
//! recovery continue where it stopped.

use std::error::Error;
use std::io::{self, Read};

use bellwether_base::ident::{ClusterId, Index, Lineage, NodeId, StoreId};
use bellwether_consensus::journal::{
    Hard, HardFile, Journal, LogPosition, Outputs, RawRecord, RunsLog, SnapshotProgress,
    WriteError, in_groups,
};
use bellwether_node::Recovery;
use bellwether_scheduler::store::{Entry, State};
use bellwether_sys::file::{Access, Dir};
use bellwether_sys::random;

use super::inspect::Survey;
use super::quarantine;
use bellwether_agent::{AUDIT, FileStorage, UNFINISHED, hand_over_audit_log, journal_settings};

/// The directory in which the new files are built.
pub(super) const BUILT: &str = "recovery.tmp";
/// How the directory for the old files begins: of a damaged directory, and of a surviving server.
pub(super) const DAMAGED: &str = "damaged";
pub(super) const SUPERSEDED: &str = "superseded";
/// Maximum size of the marker file, in bytes.
const MARK_MAX_BYTES: u64 = 64;

/// Replaces the files of the locked `dir`, whose journal ends at `kept`. Returns the name of the
/// directory with the old files, which begins with `prefix`.
pub(super) fn replace(
    dir: &Dir,
    prefix: &str,
    hard: &Hard,
    kept: LogPosition,
    recovery: &mut Recovery,
) -> Result<String, String> {
    let written = hand_over_audit_log(dir);
    recovery.continue_audit_log(written.map_err(|why| format!("cannot read {AUDIT}: {why}"))?);
    let built = build(dir, hard, kept, recovery);
    built.map_err(|error| format!("cannot build the new files: {error}"))?;
    let subdirectory =
        quarantine::subdirectory_name(dir, prefix).map_err(|error| error.to_string())?;
    mark(dir, &format!("out {subdirectory}"))?;
    put_in_place(dir)
}

/// Whether a recovery was interrupted. [`put_in_place`] finishes it.
pub(super) fn is_unfinished(dir: &Dir) -> Result<bool, String> {
    Ok(dir.metadata(UNFINISHED).map_err(|error| error.to_string())?.is_some())
}

/// The number that the node had before the recovery.
pub(super) fn node_before(found: &Survey) -> Option<NodeId> {
    found.hard.map(|hard| hard.node).or(found.replay.state().servers().voters.first().copied())
}

/// The identity of a new cluster, store and node, with the promises of the old node.
pub(super) fn identity(found: &Survey) -> Result<Hard, String> {
    draw_identity(found).map_err(|error| format!("cannot draw random numbers: {error}"))
}

fn draw_identity(found: &Survey) -> io::Result<Hard> {
    let before = node_before(found);
    let node = loop {
        let drawn = NodeId::new(random::u32()?);
        if let Some(node) = drawn
            && drawn != before
        {
            break node;
        }
    };
    let state = found.replay.state();
    let boot = before.and_then(|before| state.member(before)).map(|member| member.boot);
    let promised = found.hard.map(|hard| hard.promised_epoch).unwrap_or_default();
    Ok(Hard {
        cluster: ClusterId(random::u64()?.max(1)),
        store: StoreId(random::u64()?),
        node,
        starts: Lineage::of(
            found.hard.map(|hard| hard.starts.newest()).or(boot).unwrap_or_default(),
        ),
        promised_epoch: promised.max(found.kept.epoch),
        promised_to: Some(node),
    })
}

/// Durably builds the new files in [`BUILT`].
fn build(
    dir: &Dir,
    hard: &Hard,
    kept: LogPosition,
    recovery: &Recovery,
) -> Result<(), Box<dyn Error>> {
    // Delete the files of an interrupted attempt, which were never used.
    match std::fs::remove_dir_all(dir.magic_path().join(BUILT)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    dir.make_dir(BUILT)?;
    let mut storage = FileStorage::open(dir.open_dir(BUILT)?)?;
    let mut journal = Journal::create_behind(&mut storage, journal_settings(hard.owner()), kept)?;
    let raw = |Entry { index, epoch, wall, actor, record }: &Entry| RawRecord {
        index: *index,
        epoch: *epoch,
        kind: record.kind(),
        schema: record.schema(),
        payload: record.encode(*wall, actor),
    };
    let records: Vec<RawRecord> = recovery.entries.iter().map(raw).collect();
    let records: Vec<_> = records.iter().map(RawRecord::borrowed).collect();
    for group in in_groups(&records, RawRecord::frame_bytes) {
        journal.append_group(&mut storage, group)?;
    }
    snapshot(&mut journal, &mut storage, &recovery.state)?;
    RunsLog::create(&mut storage, hard.store)?;
    HardFile::create(&mut storage, hard)?;
    Ok(dir.sync()?)
}

fn snapshot(
    journal: &mut Journal,
    storage: &mut FileStorage,
    state: &State,
) -> Result<(), WriteError> {
    journal.snapshot_begin(storage, state.applied())?;
    for chunk in state.snapshot() {
        journal.snapshot_chunk(storage, &chunk)?;
    }
    // The new journal contains no output of ended runs. This output stays in the old files, which
    // are kept in another directory.
    let outputs = Outputs { extract: &|_| None, keep: &[], keep_before: Index(0) };
    while journal.snapshot_finish_step(storage, &outputs)? == SnapshotProgress::More {}
    Ok(())
}

/// Continues the recovery from the step in the marker file. First, all old files are moved into the
/// directory that the marker file names. Then all new files are moved into the data directory. Each
/// step can be repeated. Returns the name of the directory with the old files.
pub(super) fn put_in_place(dir: &Dir) -> Result<String, String> {
    let text = read_mark(dir).map_err(|error| format!("cannot read {UNFINISHED}: {error}"))?;
    let parts = text.trim_end().split_once(' ').filter(|(phase, subdirectory)| {
        let time = subdirectory
            .split_once('-')
            .filter(|(prefix, _)| [DAMAGED, SUPERSEDED].contains(prefix));
        let is_time = time.is_some_and(|(_, time)| time.bytes().all(|byte| byte.is_ascii_digit()));
        is_time && ["out", "in"].contains(phase)
    });
    let Some((phase, subdirectory)) = parts else {
        return Err(format!("{UNFINISHED} was not written by a recovery"));
    };
    let failed = |error: io::Error| format!("cannot put the new files in place: {error}");
    if phase == "out" {
        quarantine::move_into(dir, subdirectory, &quarantine::ours(dir).map_err(failed)?)?;
        mark(dir, &format!("in {subdirectory}"))?;
    }
    let built = match dir.open_dir(BUILT) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        built => Some(built.map_err(failed)?),
    };
    if let Some(built) = built {
        for name in quarantine::ours(&built).map_err(failed)? {
            quarantine::move_one(&built, &name, dir).map_err(failed)?;
        }
        std::fs::remove_dir(dir.magic_path().join(BUILT)).map_err(failed)?;
        dir.sync().map_err(failed)?;
    }
    dir.unlink(UNFINISHED).and_then(|_| dir.sync()).map_err(failed)?;
    Ok(subdirectory.to_owned())
}

/// Durably replaces the marker file.
fn mark(dir: &Dir, text: &str) -> Result<(), String> {
    dir.replace(UNFINISHED, text.as_bytes())
        .map_err(|error| format!("cannot write {UNFINISHED}: {error}"))
}

fn read_mark(dir: &Dir) -> io::Result<String> {
    let mut text = String::new();
    dir.file(UNFINISHED, Access::Read)?.take(MARK_MAX_BYTES).read_to_string(&mut text)?;
    Ok(text)
}
