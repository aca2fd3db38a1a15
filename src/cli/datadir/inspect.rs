//! Inspects a data directory without changing it: what each file contains, what is wrong with it,
//! and the state that results from the sound part. All commands about a directory begin with this.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::ExitCode;

use log::{error, info, warn};

use bellwether_base::text::escape_control;
use bellwether_consensus::cluster::Voters;
use bellwether_consensus::journal::{
    DirectoryOwner, FileSummary, Hard, HardFile, Inspection, LogPosition, OpenError, RunsLog,
    Storage, owner_in,
};
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{Record, Replay};
use bellwether_sys::file::{self, Access, Dir};

use bellwether_agent::{GENESIS, LOCK, ReadStorage, UNFINISHED};

/// How often a directory that an agent uses is read before an error is reported. While it was read,
/// the agent may have appended to a file, or replaced or removed one.
const LOOKS_MAX: u32 = 10;

/// The file with the node's identity.
const HARD: &str = "hard";

/// The result of an inspection.
pub(crate) struct Survey {
    /// The identity in the directory.
    pub(super) hard: Option<Hard>,
    /// The owner of the files, if it is known.
    pub(crate) owner: Option<DirectoryOwner>,
    /// Every file, in the order in which a start reads them.
    pub(crate) parts: Vec<FileSummary>,
    /// The state that results from the snapshot and the records before the first damage.
    pub(super) replay: Replay,
    /// The position of the last record in that state.
    pub(crate) kept: LogPosition,
    /// The number of records of each kind.
    pub(crate) kinds: BTreeMap<&'static str, u64>,
    /// The ends of runs in the runs log.
    pub(super) ends: Vec<RunsRecord>,
}

impl Survey {
    /// Whether the journal has voters, of which this node is not a majority.
    pub(super) fn needs_others(&self) -> bool {
        let voters = Voters::new(self.replay.state().servers().voters.clone());
        let me = self.hard.map(|hard| hard.node);
        voters.is_some_and(|voters| !voters.carried(|node| Some(node) == me))
    }

    pub(super) fn is_sound(&self) -> bool {
        self.first_wrong().is_none()
    }

    pub(super) fn first_wrong(&self) -> Option<(&FileSummary, &OpenError)> {
        self.parts.iter().find_map(|part| Some((part, part.wrong.as_ref()?)))
    }
}

/// Opens an existing directory.
///
/// # Errors
/// Why it cannot be opened, as a clause.
pub(crate) fn open(path: &Path) -> Result<Dir, String> {
    Dir::open(path).map_err(|error| format!("cannot open it: {error}"))
}

/// The path as text that can be printed.
pub(crate) fn shown(path: &Path) -> String {
    escape_control(&path.to_string_lossy())
}

/// Whether an agent uses the directory.
pub(super) fn is_in_use(dir: &Dir) -> bool {
    dir.file(LOCK, Access::Read).and_then(|lock| file::is_locked(&lock)).unwrap_or(false)
}

/// The files of the directory, for reading only.
///
/// # Errors
/// Why they cannot be opened.
pub(super) fn storage(dir: &Dir) -> Result<ReadStorage, String> {
    let opened = dir.try_clone().and_then(ReadStorage::open);
    opened.map_err(|error| format!("cannot open the directory journal: {error}"))
}

/// Calls `look` with newly opened files until it succeeds, as [`looks`] describes.
///
/// # Errors
/// Those of `look`.
pub(super) fn look_again<T>(
    dir: &Dir,
    mut look: impl FnMut(&ReadStorage) -> Result<(T, bool), String>,
) -> Result<T, String> {
    looks(|| is_in_use(dir), || look(&storage(dir)?))
}

/// Calls `look`, which returns a result and whether it is final. Repeats that while an agent uses
/// the directory, at most [`LOOKS_MAX`] times. Returns the last result.
fn looks<T>(
    is_in_use: impl Fn() -> bool,
    mut look: impl FnMut() -> Result<(T, bool), String>,
) -> Result<T, String> {
    let mut count = 0;
    loop {
        count += 1;
        let in_use_before = is_in_use();
        let (found, is_final) = look()?;
        let may_have_changed = in_use_before || is_in_use();
        if is_final || !may_have_changed || count >= LOOKS_MAX {
            return Ok(found);
        }
    }
}

/// Inspects a directory.
///
/// # Errors
/// Why there is nothing to inspect.
pub(crate) fn survey(dir: &Dir) -> Result<Survey, String> {
    check_markers(dir)?;
    look_again(dir, |storage| {
        let found = survey_once(storage)?;
        let is_final = found.is_sound() && found.parts.iter().all(|part| part.torn.is_none());
        Ok((found, is_final))
    })
}

/// Refuses a directory whose creation or recovery was interrupted.
fn check_markers(dir: &Dir) -> Result<(), String> {
    let is_there = |name| dir.metadata(name).map(|found| found.is_some());
    let failed = |error: io::Error| format!("cannot read it: {error}");
    if is_there(UNFINISHED).map_err(failed)? {
        return Err("a recovery was interrupted; run it again: bellwether journal recover \
                    --accept-loss DIR"
            .to_owned());
    }
    if is_there(GENESIS).map_err(failed)? {
        return Err(
            "its creation was interrupted; the next start of the agent finishes it".to_owned()
        );
    }
    Ok(())
}

fn survey_once(storage: &dyn Storage) -> Result<Survey, String> {
    let names = storage.list().map_err(|error| error.to_string())?;
    let is_ours = |name: &String| {
        name.starts_with("journal/") || ["hard", "snapshot", "runs"].contains(&name.as_str())
    };
    if !names.iter().any(is_ours) {
        return Err("it holds no data of an agent".to_owned());
    }
    let (hard, hard_part) = survey_hard(storage);
    let owner = owner_of(hard, storage);
    let mut found = Survey {
        hard,
        owner,
        parts: vec![hard_part],
        replay: Replay::new(),
        kept: LogPosition::default(),
        kinds: BTreeMap::new(),
        ends: Vec::new(),
    };
    if let Some(owner) = owner {
        survey_journal(storage, owner, &mut found)?;
        let part = RunsLog::inspect(storage, owner.store, &mut |raw| {
            let read = RunsRecord::decode(raw.kind, raw.schema, raw.payload);
            let record = read.map_err(|error| error.to_string())?;
            if matches!(record, RunsRecord::Exited { .. }) {
                found.ends.push(record);
            }
            Ok(())
        });
        found.parts.push(part);
    }
    Ok(found)
}

/// The owner of the files: from the identity, or else from the newest segment.
pub(super) fn owner_of(hard: Option<Hard>, storage: &dyn Storage) -> Option<DirectoryOwner> {
    hard.map(|hard| hard.owner()).or_else(|| owner_in(storage))
}

fn survey_hard(storage: &dyn Storage) -> (Option<Hard>, FileSummary) {
    let (hard, records, wrong) = match HardFile::read(storage) {
        Ok(Some(copy)) => (Some(copy.hard), if copy.other_copy_bad { 1 } else { 2 }, None),
        Ok(None) => (None, 0, Some(OpenError::Missing { file: HARD })),
        Err(error) => (None, 0, Some(error)),
    };
    let bytes = storage.length(HARD).unwrap_or(0);
    let file = HARD.to_owned();
    (hard, FileSummary { file, bytes, records, indexes: None, epochs: None, torn: None, wrong })
}

fn survey_journal(
    storage: &dyn Storage,
    owner: DirectoryOwner,
    to: &mut Survey,
) -> Result<(), String> {
    let Survey { parts, replay, kinds, .. } = to;
    let mut inspection = Inspection::begin(storage, owner).map_err(|error| error.to_string())?;
    let mut visit = |item: bellwether_consensus::journal::JournalItem<'_>| {
        let Some(entry) = replay.take(item)? else { return Ok(()) };
        *kinds.entry(kind_name(&entry.record)).or_insert(0) += 1;
        replay.apply(entry)
    };
    while let Some(part) = inspection.next(&mut visit) {
        parts.push(part);
    }
    to.kept = inspection.kept();
    Ok(())
}

/// Logs whether a directory is sound, or else what is wrong with it. Returns the exit code.
pub(super) fn log_conclusion(path: &Path, found: &Survey) -> ExitCode {
    let dir = shown(path);
    for FileSummary { file, .. } in found.parts.iter().filter(|part| part.torn.is_some()) {
        warn!(
            "{dir}: the last group of {file} was truncated by a crash, or is being written; it was \
             never acknowledged, and the next start removes it"
        );
    }
    for part in &found.parts {
        if let Some(wrong) = &part.wrong {
            error!("{dir}: {}", clause(part, wrong));
        }
    }
    if found.is_sound() {
        let files = found.parts.len();
        let last = found.kept.index;
        info!("{dir} is intact: {files} files, records up to {last}");
        return ExitCode::SUCCESS;
    }
    error!(
        "{dir} is damaged; restore it from a backup, or see what would be lost: bellwether journal \
         recover {dir}"
    );
    ExitCode::FAILURE
}

/// What is wrong with a file, and where.
pub(crate) fn clause(part: &FileSummary, wrong: &OpenError) -> String {
    let file = &part.file;
    match wrong.place() {
        (Some(offset), what) => format!("{file} is damaged at byte {offset}: {what}"),
        (None, what) => format!("{file}: {what}"),
    }
}

/// The name of a record's kind. For a change with a key, this is the name of the change's kind.
pub(super) fn kind_name(record: &Record) -> &'static str {
    match record {
        Record::Keyed(keyed) => kind_name(&keyed.record),
        Record::Operation(operation) => operation.name(),
        _ => record.name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn errors_are_checked_again_only_while_an_agent_may_have_caused_them() {
        // The look from which on the result is final, and how often the directory is found in use.
        // That is checked before each look, and again after it if it was not so.
        for (final_at, in_use_for, expected) in [
            (1, u32::MAX, 1),
            (3, u32::MAX, 3),
            (u32::MAX, u32::MAX, LOOKS_MAX),
            (u32::MAX, 0, 1),
            // The agent ended during the third look, and might have written last in it.
            (u32::MAX, 3, 4),
        ] {
            let checks = Cell::new(0);
            let looked = Cell::new(0);
            let is_in_use = || {
                checks.set(checks.get() + 1);
                checks.get() <= in_use_for
            };
            let found = looks(is_in_use, || {
                looked.set(looked.get() + 1);
                Ok((looked.get(), looked.get() >= final_at))
            });
            assert_eq!(found, Ok(expected), "final at {final_at}, in use for {in_use_for}");
        }
    }
}
