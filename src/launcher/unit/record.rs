//! The files in which a launcher and its supervisors keep what they know about the run of a unit.
//!
//! Each run has a directory in `/run` that only root can enter, so it outlives the launcher but not
//! the boot. Each file is replaced as a whole. Its writer may be older than its reader.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bellwether_base::codec::{Codec, fields, variants};
use bellwether_base::exec::order::{AbnormalEnd, ExitStatus, SpawnOrder};
use bellwether_base::ident::RunId;
use bellwether_base::time::{Now, Wall};
use bellwether_sys::file::Dir;

use crate::rights::FileRights;

/// The content of one of the files.
pub(crate) trait Record: Codec {
    /// The name of the file.
    const FILE: &str;

    /// Reads the file in the directory of a run; `None` if there is none.
    fn read(dir: &Path) -> Option<Self> {
        let bytes = fs::read(dir.join(Self::FILE)).ok()?;
        Self::from_bytes(&bytes).ok()
    }

    /// Replaces the file.
    fn write(&self, dir: &Path) -> io::Result<()> {
        Dir::open(dir)?.replace(Self::FILE, &self.to_bytes())
    }
}

/// What the launcher writes before it starts the first supervisor.
#[derive(Debug)]
pub(crate) struct UnitOrigin {
    pub(crate) started: Now,
    pub(crate) order: SpawnOrder,
}

/// What a supervisor writes before it starts the unit, and again when that has an invocation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct UnitAttempt {
    /// The output of the run begins at this time in the journal.
    pub(super) since: Wall,
    /// The namespace of the unit's journal; usually empty.
    pub(super) namespace: String,
    /// The unit's `InvocationID` before the start.
    pub(super) old_invocation: String,
    /// Its `ConditionTimestampMonotonic` before the start.
    pub(super) old_condition_time: String,
    /// The `InvocationID` of this run; empty until it was seen.
    pub(super) invocation: String,
    /// The lines that come before the output of the unit.
    pub(super) warnings: String,
}

/// What a supervisor writes at the end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Outcome {
    pub(crate) end: UnitEnd,
    /// What comes after the output of the unit; empty after a success.
    pub(super) message: String,
    pub(crate) cpu_ms: u64,
    /// When the journal had all output.
    pub(crate) at: Now,
}

/// How the run of a unit has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum UnitEnd {
    /// The unit has succeeded, and certainly nobody has stopped it.
    Succeeded,
    /// Like a process with this status.
    Exited(ExitStatus),
    /// With this status, and a reason that the status does not tell.
    Failed(ExitStatus, AbnormalEnd),
    /// The unit has not run, for this reason.
    Skipped(AbnormalEnd),
    /// The system is shutting down.
    Shutdown,
    /// The result is unknown.
    Unknown,
}

fields!(UnitOrigin { started, order });
fields!(UnitAttempt { since, namespace, old_invocation, old_condition_time, invocation, warnings });
fields!(Outcome { end, message, cpu_ms, at });
variants!(UnitEnd "end" {
    Exited = 0 (status),
    Skipped = 1 (why),
    Shutdown = 2,
    Unknown = 3,
    Succeeded = 4,
    Failed = 5 (status, why),
});

impl Record for UnitOrigin {
    const FILE: &str = "origin";
}

impl Record for UnitAttempt {
    const FILE: &str = "attempt";
}

impl Record for Outcome {
    const FILE: &str = "outcome";
}

/// The runs of units whose ends no agent has acknowledged.
#[derive(Debug)]
pub(crate) struct UnitRuns {
    rights: FileRights,
    /// Has the directories of the runs, and a file to lock for each unit.
    dir: PathBuf,
    runs: BTreeSet<RunId>,
}

impl UnitRuns {
    /// The runs of the launcher of `data`, and the origins of those that exist already.
    pub(crate) fn open(data: &Dir, rights: FileRights) -> io::Result<(Self, Vec<UnitOrigin>)> {
        let (device, inode) = data.id()?;
        let dir = PathBuf::from(format!("/run/bellwether-units.{device:x}-{inode:x}"));
        let origins = rights.as_root(|| read_origins(&dir));
        let runs = origins.iter().map(|origin| origin.order.run).collect();
        Ok((Self { rights, dir, runs }, origins))
    }

    /// Whether `run` is one of them.
    pub(crate) fn has(&self, run: RunId) -> bool {
        self.runs.contains(&run)
    }

    /// The directory of `run`.
    pub(crate) fn dir_of(&self, run: RunId) -> PathBuf {
        self.dir.join(run.to_string())
    }

    /// Adds a run.
    pub(crate) fn add(&mut self, origin: &UnitOrigin) -> io::Result<()> {
        let run = origin.order.run;
        let dir = self.dir_of(run);
        self.rights.as_root(|| {
            Dir::create(&self.dir)?;
            Dir::open_of_root(&self.dir)?;
            // That has checked that only root can change what the path of the run leads to.
            self.runs.insert(run);
            Dir::create(&dir)?;
            origin.write(&dir)
        })
    }

    /// The outcome of `run`, if a supervisor has written it.
    pub(crate) fn outcome(&self, run: RunId) -> Option<Outcome> {
        self.rights.as_root(|| Outcome::read(&self.dir_of(run)))
    }

    /// Forgets `run`, if it is one of them.
    pub(crate) fn remove(&mut self, run: RunId) {
        let was_known = self.runs.remove(&run);
        if !was_known {
            return;
        }
        if let Err(why) = self.rights.as_root(|| fs::remove_dir_all(self.dir_of(run))) {
            log::warn!(run:%, why:%; "cannot remove the files of a run");
        }
    }
}

/// The origins of the runs in `dir`; none unless only root can have created it.
fn read_origins(dir: &Path) -> Vec<UnitOrigin> {
    // In a container, every user may be able to create names in /run.
    let Ok(dir) = Dir::open_of_root(dir) else { return Vec::new() };
    let Ok(entries) = fs::read_dir(dir.magic_path()) else { return Vec::new() };
    entries.flatten().filter_map(|entry| UnitOrigin::read(&entry.path())).collect()
}
