//! `bellwether reset`: moves the data of a stopped agent into another directory, so that the agent
//! next starts with an empty data directory. It can also move only the agreement of a new server to
//! create a cluster with other servers.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use log::info;

use bellwether_base::ident::{ClusterId, Index};
use bellwether_sys::file::Dir;

use super::inspect::{shown, survey};
use super::quarantine::Consent;
use super::{quarantine, rebuild};
use crate::command::CommandLine;
use bellwether_agent::{AGREED, AUDIT, GENESIS, UNFINISHED};

/// Which directory to reset, and how.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ResetCommand {
    dir: PathBuf,
    what: ResetScope,
    consent: Consent,
}

/// Which files are moved into another directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ResetScope {
    All,
    /// Everything, from a server that will rejoin its cluster as a new node.
    ToRejoin,
    /// Only the agreement of a new server.
    Agreement,
}

/// Interprets the command line.
pub(crate) fn parse(line: &CommandLine) -> ResetCommand {
    let what = match (line.has("genesis"), line.has("rejoin")) {
        (true, _) => ResetScope::Agreement,
        (false, true) => ResetScope::ToRejoin,
        (false, false) => ResetScope::All,
    };
    let consent = Consent::of(line, line.has("yes") || what == ResetScope::Agreement);
    ResetCommand { dir: line.arg(0).into(), what, consent }
}

/// Carries out the command. The exit code is 0, or 2 without `--yes`.
///
/// # Errors
/// Why some or all files were not moved.
pub(crate) fn run(command: &ResetCommand) -> Result<ExitCode, String> {
    let path = &command.dir;
    let done = match command.what {
        ResetScope::All => reset(path, command.consent, "the next start begins afresh"),
        ResetScope::ToRejoin => {
            let next = "the next start creates a new node, which needs join to find its cluster";
            reset(path, command.consent, next)
        }
        ResetScope::Agreement => disagree(path, command.consent),
    };
    done.map_err(|why| format!("{}: {why}", shown(path)))
}

/// Moves all data aside, if there is any.
///
/// # Errors
/// Why some or all files were not moved.
pub(crate) fn move_aside(path: &Path) -> Result<(), String> {
    let is_empty = Dir::open(path).is_ok_and(|dir| to_move(&dir).is_ok_and(|it| it.is_empty()));
    if is_empty || !path.exists() {
        return Ok(());
    }
    let done = reset(path, Consent::Given, "the next start creates a new node");
    done.map(drop).map_err(|why| format!("{}: {why}", shown(path)))
}

fn reset(path: &Path, consent: Consent, next: &str) -> Result<ExitCode, String> {
    let (dir, _rights) = quarantine::open_to_change(path)?;
    let names = to_move(&dir)?;
    if names.is_empty() {
        return Err("it holds no data of an agent".to_owned());
    }
    let shown = shown(path);
    let list = names.join(", ");
    let plan = format!("{shown}: this would move aside {list}, with all jobs and their history");
    if let Some(code) = consent.withheld(&plan, "--yes") {
        return Ok(code);
    }
    let _lock = quarantine::lock(&dir)?;
    // List the files again now that the directory is locked, because an agent may have changed them
    // in the meantime.
    let names = to_move(&dir)?;
    let subdirectory =
        quarantine::subdirectory_name(&dir, "reset").map_err(|error| error.to_string())?;
    quarantine::move_into(&dir, &subdirectory, &names)?;
    info!("{shown}: all data was moved into {subdirectory}; {next}");
    Ok(ExitCode::SUCCESS)
}

/// Moves only the agreement into another directory. The node must not belong to a cluster yet.
fn disagree(path: &Path, consent: Consent) -> Result<ExitCode, String> {
    let (dir, _rights) = quarantine::open_to_change(path)?;
    // Locking may create a file.
    let _lock = if consent == Consent::Given { Some(quarantine::lock(&dir)?) } else { None };
    let found = survey(&dir)?;
    let is_member = found.hard.is_none_or(|hard| hard.cluster != ClusterId(0));
    if is_member || found.kept.index > Index(0) {
        return Err("it belongs to a cluster; see bellwether help reset".to_owned());
    }
    if dir.metadata(AGREED).map_err(|error| error.to_string())?.is_none() {
        return Err("it has not agreed to create a cluster, so there is nothing to undo".to_owned());
    }
    let shown = shown(path);
    let plan = format!("{shown}: this would move its agreement aside");
    if let Some(code) = consent.withheld(&plan, "--yes") {
        return Ok(code);
    }
    let subdirectory =
        quarantine::subdirectory_name(&dir, "reset").map_err(|error| error.to_string())?;
    quarantine::move_into(&dir, &subdirectory, &[AGREED.to_owned()])?;
    info!("{shown}: its agreement was moved into {subdirectory}; it may create another cluster");
    Ok(ExitCode::SUCCESS)
}

/// The names to move. The markers of an unfinished operation come last, so that no agent starts if
/// moving is interrupted.
fn to_move(dir: &Dir) -> Result<Vec<String>, String> {
    let mut names = quarantine::ours(dir).map_err(|error| format!("cannot list it: {error}"))?;
    for name in [AUDIT, AGREED, rebuild::BUILT, UNFINISHED, GENESIS] {
        if dir.metadata(name).map_err(|error| error.to_string())?.is_some() {
            names.push(name.to_owned());
        }
    }
    Ok(names)
}
