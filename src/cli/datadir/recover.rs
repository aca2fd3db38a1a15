//! `bellwether journal recover`: makes a damaged data directory usable again.
//!
//! All records before the first damage become the snapshot of a new cluster with a new node. As the
//! cluster and the node are new, promises in lost records have no effect, and old runs are not
//! confused with new ones. The new files are built in a separate directory and then replace the old
//! ones. During this time, a marker file prevents any agent from starting in the directory. It also
//! lets an interrupted recovery continue where it stopped.

use std::error::Error;
use std::io::{self, Read};
use std::path::Path;
use std::process::ExitCode;

use log::{info, warn};

use super::inspect::{Survey, clause, shown, survey};
use super::quarantine;
use super::quarantine::Consent;
use crate::agent::{FileStorage, FileZones, UNFINISHED, journal_settings};
use crate::ident::{ClusterId, Index, Lineage, NodeId, StoreId};
use crate::journal::{
    Hard, HardFile, Journal, OpenError, Outputs, RawRecord, RunsLog, SnapshotProgress, WriteError,
    in_groups,
};
use crate::schedule::Scheduler;
use crate::store::{self, Entry, Member, MemberState, SkipReason, State};
use crate::sys::file::{Access, Dir};
use crate::sys::{clock, random};
use crate::time::{Now, Wall};

/// The directory in which the new files are built.
pub(super) const BUILT: &str = "recovery.tmp";
/// Maximum size of the marker file, in bytes.
const MARK_MAX_BYTES: u64 = 64;
/// The name of the actor in the records that a recovery adds.
const ACTOR: &str = "recovery";

/// Logs what would be lost, and with `consent` recovers the directory. The exit code is 0, or 2
/// if the consent is missing.
pub(in crate::cli) fn run(path: &Path, consent: Consent) -> Result<ExitCode, String> {
    let (dir, _rights) = quarantine::open_to_change(path)?;
    let name = shown(path);
    if dir.metadata(UNFINISHED).map_err(|error| error.to_string())?.is_some() {
        let plan = format!("{name}: a recovery was interrupted; this would finish it");
        if let Some(code) = consent.withheld(&plan, "--accept-loss") {
            return Ok(code);
        }
        let _lock = quarantine::lock(&dir)?;
        let folder = put_in_place(&dir)?;
        info!("{name}: the recovery is finished; the damaged files are in {folder}");
        return Ok(ExitCode::SUCCESS);
    }
    let found = survey(&dir)?;
    if found.is_sound() {
        info!("{name}: nothing is damaged, and there is nothing to recover");
        return Ok(ExitCode::SUCCESS);
    }
    check_possible(&found)?;
    for sentence in losses(&found) {
        warn!("{name}: {sentence}");
    }
    let plan = format!("{name}: this would keep what is left, and lose the rest");
    if let Some(code) = consent.withheld(&plan, "--accept-loss") {
        return Ok(code);
    }
    let _lock = quarantine::lock(&dir)?;
    // Inspect the directory again now that it is locked, because the files may have changed in the
    // meantime.
    let found = survey(&dir)?;
    check_possible(&found)?;
    let last =
        build(&dir, found).map_err(|error| format!("cannot build the new files: {error}"))?;
    let folder = quarantine::folder_name(&dir, "damaged").map_err(|error| error.to_string())?;
    mark(&dir, &format!("out {folder}"))?;
    let folder = put_in_place(&dir)?;
    info!(
        "{name}: recovered up to the record at index {last}, as a new cluster; the damaged files \
         are in {folder}"
    );
    Ok(ExitCode::SUCCESS)
}

/// Returns an error if the problem is not damage, or if the damage leaves nothing to recover.
fn check_possible(found: &Survey) -> Result<(), String> {
    for part in &found.parts {
        match &part.wrong {
            Some(wrong @ (OpenError::Newer { .. } | OpenError::Foreign { .. })) => {
                return Err(wrong.to_string());
            }
            Some(wrong @ (OpenError::Storage(_) | OpenError::Exists { .. })) => {
                return Err(clause(part, wrong));
            }
            Some(OpenError::Damaged(_) | OpenError::Unread { .. } | OpenError::Missing { .. })
            | None => {}
        }
    }
    let state = found.replay.state();
    if found.kept.index == Index(0) || node_before(found).is_none() {
        let wrong = found.first_wrong().map(|(part, wrong)| clause(part, wrong));
        return Err(format!(
            "its jobs cannot be recovered: {}, and there is no intact record before that; restore \
             it from a backup, or start afresh with: bellwether reset",
            wrong.unwrap_or_default()
        ));
    }
    if state.applied() != found.kept.index {
        return Err("its intact records are incomplete".to_owned());
    }
    Ok(())
}

/// The number that the node had before the recovery.
fn node_before(found: &Survey) -> Option<NodeId> {
    found.hard.map(|hard| hard.node).or(found.replay.state().servers().voters.first().copied())
}

/// Whether records are lost, as far as that is known.
fn loses_records(found: &Survey) -> bool {
    found.parts.iter().any(|part| part.file.starts_with("journal") && part.wrong.is_some())
}

/// Messages that describe what is damaged and which data is lost.
fn losses(found: &Survey) -> Vec<String> {
    let damaged = found.parts.iter().filter_map(|part| Some(clause(part, part.wrong.as_ref()?)));
    let mut sentences: Vec<String> = damaged.collect();
    let (state, kept) = (found.replay.state(), found.kept.index);
    if loses_records(found) {
        let lasts = found.parts.iter().filter_map(|part| part.indexes.map(|(_, last)| last));
        let known = lasts.max().filter(|&last| last > kept);
        let end = known.map_or(" on".to_owned(), |last| format!(" to {last} or later"));
        sentences.push(format!(
            "all records from index {}{end} are lost; jobs that were due since then do not run, \
             because they may have run already",
            found.kept.next()
        ));
    } else {
        sentences.push("no record is lost".to_owned());
    }
    sentences.push("the output of ended runs is lost".to_owned());
    let newest = crate::cron::civil::format_utc(state.newest_wall());
    sentences.push(format!(
        "all records up to index {kept} are kept, the last one from {newest}, with {} jobs; {} \
         open runs end as lost",
        state.jobs_by_name().len(),
        state.open_runs().len()
    ));
    sentences
}

/// Durably builds the new files in [`BUILT`], and returns the last index.
fn build(dir: &Dir, found: Survey) -> Result<Index, Box<dyn Error>> {
    // Delete the files of an interrupted attempt, which were never used.
    match std::fs::remove_dir_all(dir.magic_path().join(BUILT)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    dir.make_dir(BUILT)?;
    let mut storage = FileStorage::open(dir.open_dir(BUILT)?)?;
    let hard = identity(&found)?;
    let now = clock::now();
    let wall = now.wall.max(found.replay.state().newest_wall());
    let now = Now { wall, ..now };
    let records = added(&found, &hard, now);
    let settings = journal_settings(hard.owner());
    let mut journal = Journal::create_behind(&mut storage, settings, found.kept)?;
    let mut state = found.replay.into_state();
    append(&mut journal, &mut storage, &mut state, records, wall)?;
    snapshot(&mut journal, &mut storage, &state)?;
    RunsLog::create(&mut storage, hard.store)?;
    HardFile::create(&mut storage, &hard)?;
    dir.sync()?;
    Ok(state.applied())
}

/// The identity of a new cluster, store and node, with the promises of the old node.
fn identity(found: &Survey) -> io::Result<Hard> {
    let before = node_before(found);
    let node = loop {
        let drawn = NodeId::new(random::u32()?);
        if let Some(node) = drawn.filter(|_| drawn != before) {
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

/// The records that turn the old state into that of the new cluster.
fn added(found: &Survey, hard: &Hard, now: Now) -> Vec<store::Record> {
    let state = found.replay.state();
    let servers = store::Servers::of(hard.cluster, vec![hard.node]);
    let mut records = vec![store::Record::Config(servers)];
    // Record that the old node has left. Its new store number makes its open runs end as lost.
    for member in state.members().cloned() {
        let (store, state) = (hard.store, MemberState::Left);
        records.push(store::Record::Node(Member { store, state, ..member }));
    }
    if loses_records(found) {
        // The lost records may include the claim of a run. If its due time were decided again, the
        // run could start twice, so record past due times as lost.
        let mut scheduler = Scheduler::default();
        scheduler.become_leader(state, &FileZones::system(), now);
        records.extend(scheduler.give_up(state, now.wall.second(), SkipReason::Lost));
    }
    records
}

/// Appends the records and applies them.
fn append(
    journal: &mut Journal,
    storage: &mut FileStorage,
    state: &mut State,
    records: Vec<store::Record>,
    wall: Wall,
) -> Result<(), WriteError> {
    let payloads: Vec<Vec<u8>> = records.iter().map(|record| record.encode(wall, ACTOR)).collect();
    let epoch = journal.last().epoch;
    let first = journal.last().next().0;
    let raw: Vec<RawRecord<&[u8]>> = (records.iter().zip(&payloads).zip(first..))
        .map(|((record, payload), index)| RawRecord {
            index: Index(index),
            epoch,
            kind: record.kind(),
            schema: record.schema(),
            payload: payload.as_slice(),
        })
        .collect();
    for group in in_groups(&raw, RawRecord::frame_bytes) {
        journal.append_group(storage, group)?;
    }
    for record in records {
        let index = Index(state.applied().0 + 1);
        state.apply(Entry { index, epoch, wall, actor: ACTOR.to_owned(), record });
    }
    Ok(())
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
fn put_in_place(dir: &Dir) -> Result<String, String> {
    let text = read_mark(dir).map_err(|error| format!("cannot read {UNFINISHED}: {error}"))?;
    let parts = text.trim_end().split_once(' ').filter(|(phase, folder)| {
        let time = folder.strip_prefix("damaged-");
        let is_time = time.is_some_and(|time| time.bytes().all(|byte| byte.is_ascii_digit()));
        is_time && ["out", "in"].contains(phase)
    });
    let Some((phase, folder)) = parts else {
        return Err(format!("{UNFINISHED} was not written by a recovery"));
    };
    let failed = |error: io::Error| format!("cannot put the new files in place: {error}");
    if phase == "out" {
        quarantine::move_into(dir, folder, &quarantine::ours(dir).map_err(failed)?)?;
        mark(dir, &format!("in {folder}"))?;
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
    Ok(folder.to_owned())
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
