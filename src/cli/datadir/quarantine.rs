//! Moves the files of a stopped agent into another directory. The commands that change a data
//! directory use this instead of deleting data.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use bellwether_sys::file::{self, Access, Dir};
use bellwether_sys::{clock, user};

use super::inspect::{is_in_use, open};
use crate::USAGE;
use crate::command::CommandLine;
use bellwether_agent::LOCK;

/// The names of an agent's files and directories, and of temporary files that a crash may leave.
const OURS: [&str; 8] =
    ["hard", "hard.tmp", "runs", "runs.tmp", "snapshot", "snapshot.tmp", "torn.tmp", "journal"];

/// Whether a command may change a data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Consent {
    /// It may.
    Given,
    /// The option that confirms the change is missing.
    Missing,
    /// It may not, whatever the other options say.
    DryRun,
}

impl Consent {
    pub(crate) fn of(line: &CommandLine, is_confirmed: bool) -> Self {
        match (line.is_dry_run(), is_confirmed) {
            (true, _) => Self::DryRun,
            (false, true) => Self::Given,
            (false, false) => Self::Missing,
        }
    }

    /// Unless the change may be made, prints its `plan`, and returns the exit code of the command.
    /// `option` confirms the change.
    pub(super) fn withheld(self, plan: &str, option: &str) -> Option<ExitCode> {
        match self {
            Self::Given => None,
            Self::Missing => {
                log::warn!("{plan}; nothing was changed; add {option} to do it");
                Some(ExitCode::from(USAGE))
            }
            Self::DryRun => {
                log::info!("{plan}; nothing was changed");
                Some(ExitCode::SUCCESS)
            }
        }
    }
}

/// While this value exists, root accesses files as the owner of a data directory. The agent can
/// then use the new files, and a link in the directory cannot redirect a write by root.
pub(crate) struct AsOwner {
    is_other_user: bool,
}

impl Drop for AsOwner {
    fn drop(&mut self) {
        if self.is_other_user {
            // Root can always do this.
            let _ = user::access_files_as(user::uid(), user::gid());
        }
    }
}

/// Opens the directory of a stopped agent in order to change it.
///
/// # Errors
/// When an agent uses it, or when it belongs to another user and this process is not root.
pub(crate) fn open_to_change(path: &Path) -> Result<(Dir, AsOwner), String> {
    let found = std::fs::metadata(path).map_err(|error| format!("cannot open it: {error}"))?;
    let uid = found.uid();
    let is_other_user = found.uid() != user::uid();
    let owner = if is_other_user { user::look_up(uid).ok().flatten() } else { None };
    if is_other_user && user::uid() != 0 {
        let name = owner.map_or(uid.to_string(), |owner| owner.name.to_string_lossy().into());
        return Err(format!(
            "it belongs to the user {name}; run this command as that user or root"
        ));
    }
    let dir = open(path)?;
    let rights = AsOwner { is_other_user };
    if is_other_user {
        let gid = owner.map_or(found.gid(), |owner| owner.gid);
        let taken = user::drop_groups().and_then(|()| user::access_files_as(uid, gid));
        taken.map_err(|error| format!("cannot act as its owner: {error}"))?;
    }
    if is_in_use(&dir) { Err(IN_USE.to_owned()) } else { Ok((dir, rights)) }
}

/// Locks the directory as an agent does, for as long as the returned file is open.
///
/// # Errors
/// When an agent has the lock.
pub(crate) fn lock(dir: &Dir) -> Result<File, String> {
    let failed = |error: io::Error| format!("cannot lock it: {error}");
    let lock = dir.file(LOCK, Access::Create).map_err(failed)?;
    if file::try_lock_exclusive(&lock).map_err(failed)? { Ok(lock) } else { Err(IN_USE.to_owned()) }
}

/// The error while an agent uses the directory.
const IN_USE: &str = "an agent is using it; stop that first";

/// The names of the agent's files and directories. The order matters if moving them is interrupted:
/// the identity comes early, because an agent refuses to start without it.
///
/// # Errors
/// When the directory cannot be listed.
pub(crate) fn ours(dir: &Dir) -> io::Result<Vec<String>> {
    let names = dir.list()?.into_iter().filter_map(|name| name.into_string().ok());
    let mut torn = Vec::new();
    let mut rest = Vec::new();
    for name in names {
        if name.starts_with("torn-") {
            torn.push(name);
        } else if OURS.contains(&name.as_str()) {
            rest.push(name);
        }
    }
    rest.sort_unstable();
    torn.extend(rest);
    Ok(torn)
}

/// An unused name for a directory: `PREFIX-` and the Unix time.
///
/// # Errors
/// When the directory cannot be read.
pub(super) fn subdirectory_name(dir: &Dir, prefix: &str) -> io::Result<String> {
    let mut time = clock::now().wall.second().0;
    loop {
        let name = format!("{prefix}-{time}");
        if dir.metadata(&name)?.is_none() {
            return Ok(name);
        }
        time += 1;
    }
}

/// Durably moves `names` into the directory, in order. Creates the directory if it does not exist.
///
/// # Errors
/// A message that describes the error. Files that were moved before the error are not moved back.
pub(super) fn move_into(dir: &Dir, subdirectory: &str, names: &[String]) -> Result<(), String> {
    let made = match dir.make_dir(subdirectory) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        Ok(()) | Err(_) => dir.open_dir(subdirectory),
    };
    let into =
        made.map_err(|error| format!("cannot create the directory {subdirectory}: {error}"))?;
    for name in names {
        move_one(dir, name, &into).map_err(|error| format!("cannot move {name}: {error}"))?;
    }
    Ok(())
}

/// Durably moves one file or directory to another directory.
///
/// # Errors
/// Those of the system.
pub(super) fn move_one(from: &Dir, name: &str, into: &Dir) -> io::Result<()> {
    from.move_to(name, into)?;
    into.sync()?;
    from.sync()
}
