//! `bellwether journal`: inspects a data directory, even while an agent uses it, or recovers one.
//!
//! `verify`, `dump` and `stats` never write to the directory. They print JSON objects for programs,
//! one per line, on standard output, and messages for people on standard error.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::{Value, json};

use bellwether_base::text::escape_json;
use bellwether_consensus::journal::{FileSummary, OpenError, Storage, StorageError};
use bellwether_cron::civil;

use super::inspect::{Survey, log_conclusion, open, shown};
use super::quarantine::Consent;
use super::{dump, inspect, recover};
use crate::command::CommandLine;
use crate::print;

/// The command after `bellwether journal`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JournalCommand {
    /// Checks every file.
    Verify(PathBuf),
    /// Prints records.
    Dump(PathBuf, dump::DumpOptions),
    /// Prints statistics.
    Stats(PathBuf),
    /// Recovers a damaged directory.
    Recover(PathBuf, Consent),
}

/// Interprets the command line of `journal dump`.
///
/// # Errors
/// A message about an option that is not a number.
pub(crate) fn parse_dump(line: &CommandLine) -> Result<JournalCommand, String> {
    let options = dump::DumpOptions {
        from: line.number("from", u64::MAX)?.unwrap_or(1),
        count: line.number("count", u64::MAX)?,
        runs: line.has("runs"),
        secrets: line.has("secrets"),
    };
    Ok(JournalCommand::Dump(line.arg(0).into(), options))
}

/// Interprets the command line of `journal recover`.
pub(crate) fn parse_recover(line: &CommandLine) -> JournalCommand {
    JournalCommand::Recover(line.arg(0).into(), Consent::of(line, line.has("accept-loss")))
}

/// Carries out the command. The exit code is 0 if the directory is undamaged, 1 if it is damaged,
/// and 2 if a recovery would lose data and the user has not accepted that.
///
/// # Errors
/// When something cannot be read or written.
pub(crate) fn run(command: &JournalCommand, out: &mut dyn Write) -> Result<ExitCode, String> {
    let (dir, done) = match command {
        JournalCommand::Verify(dir) => (dir, verify(dir, out)),
        JournalCommand::Dump(dir, choice) => (dir, dump::run(dir, *choice, out)),
        JournalCommand::Stats(dir) => (dir, stats(dir, out)),
        JournalCommand::Recover(dir, consent) => (dir, recover::run(dir, *consent)),
    };
    done.map_err(|why| format!("{}: {why}", shown(dir)))
}

fn verify(path: &Path, out: &mut dyn Write) -> Result<ExitCode, String> {
    let found = inspect::survey(&open(path)?)?;
    let lines: Vec<String> = found.parts.iter().map(|part| line(&part_json(part))).collect();
    let printed = print(&lines.concat(), out);
    let code = log_conclusion(path, &found);
    Ok(if code == ExitCode::SUCCESS { printed } else { code })
}

fn part_json(part: &FileSummary) -> Value {
    let mut object = json!({
        "file": part.file, "bytes": part.bytes, "records": part.records, "ok": part.wrong.is_none(),
    });
    if let Some((first, last)) = part.indexes {
        object["first"] = first.0.into();
        object["last"] = last.0.into();
    }
    if let Some((first, last)) = part.epochs {
        object["epochs"] = json!([first.0, last.0]);
    }
    if let Some(offset) = part.torn {
        object["torn"] = json!({"offset": offset});
    }
    if let Some((offset, what)) = part.wrong.as_ref().map(OpenError::place) {
        object["offset"] = offset.into();
        object["what"] = what.into();
    }
    object
}

fn stats(path: &Path, out: &mut dyn Write) -> Result<ExitCode, String> {
    let dir = open(path)?;
    let found = inspect::survey(&dir)?;
    let printed = print(&line(&stats_json(&found, torn_bytes(&dir)?)), out);
    if found.is_sound() {
        return Ok(printed);
    }
    Ok(log_conclusion(path, &found))
}

fn stats_json(found: &Survey, torn_bytes: u64) -> Value {
    let state = found.replay.state();
    let bytes = |of: &dyn Fn(&str) -> bool| -> u64 {
        found.parts.iter().filter(|part| of(&part.file)).map(|part| part.bytes).sum()
    };
    let runs = |job: &bellwether_scheduler::store::Job| job.executions().count();
    let executions: usize = state.jobs_by_name().map(runs).sum();
    let hex = |number: u64| format!("{number:016x}");
    json!({
        "cluster": found.owner.map(|owner| hex(owner.cluster.0)),
        "store": found.owner.map(|owner| hex(owner.store.0)),
        "node": found.hard.map(|hard| hard.node.to_string()),
        "boot": found.hard.map(|hard| hard.starts.newest().0),
        "promised_epoch": found.hard.map(|hard| hard.promised_epoch.0),
        "last_index": found.kept.index.0,
        "last_epoch": found.kept.epoch.0,
        "newest": civil::format_utc(state.newest_wall()),
        "records": found.kinds,
        "jobs": state.jobs_by_name().len(),
        "open_runs": state.open_runs().len(),
        "executions": executions,
        "snapshot_bytes": bytes(&|file| file == "snapshot"),
        "segment_bytes": bytes(&|file| file.starts_with("journal/")),
        "runs_bytes": bytes(&|file| file == "runs"),
        "torn_bytes": torn_bytes,
        "ok": found.is_sound(),
    })
}

/// Total size of the files that hold incomplete groups.
fn torn_bytes(dir: &bellwether_sys::file::Dir) -> Result<u64, String> {
    let storage = inspect::storage(dir)?;
    let names = storage.list().map_err(|error| error.to_string())?;
    let lengths = names.iter().filter(|name| name.starts_with("torn-")).map(|name| {
        match storage.length(name) {
            Err(StorageError::NotFound) => Ok(0),
            length => length.map_err(|error| error.to_string()),
        }
    });
    lengths.sum()
}

/// A line of output: a JSON object without control characters.
pub(crate) fn line(object: &Value) -> String {
    let mut out = escape_json(&object.to_string());
    out.push('\n');
    out
}
