//! The cgroups of runs, below the cgroup that a service manager has delegated to the launcher.
//!
//! The rules are those of systemd's `CGROUP_DELEGATION.md`: the launcher writes only below a cgroup
//! that is marked as delegated, and first moves itself into a leaf, because a cgroup that passes
//! controllers on to its children can have no processes.
//!
//! ```text
//! bellwether-launcher.service
//! ├── launcher
//! └── run-17-1-1
//! ```

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::time::Duration;

use bellwether_base::codec::Codec;
use bellwether_base::exec::{RunLimits, Tracking};
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::cgroup::{Cgroup, DEPTH_MAX};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::{procfs, spawn};

use super::tree::Tie;
use crate::rights::FileRights;

/// The cgroup of the launcher itself.
const LEAF: &str = "launcher";
/// The end of the path of the cgroup in which systemd starts `ExecStopPost`.
const CONTROL: &str = "/.control";
/// How the names of the cgroups of runs begin.
const RUN_PREFIX: &str = "run-";
const CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];
/// The attributes with which systemd marks a delegated cgroup.
const DELEGATED: [&str; 2] = ["user.delegate", "trusted.delegate"];
/// The attribute with the limits of a run. The kernel forgets the limits themselves when the
/// controllers are disabled, as they are between two launchers.
const LIMITS: &str = "user.bellwether.limits";
/// The attribute that tells the next launcher to which run the processes belong.
const ORIGIN: &str = "user.bellwether.origin";
/// The period of `cpu.max`, in microseconds: the default of the kernel.
const CPU_PERIOD_US: u64 = 100_000;
/// The time between two attempts to remove the cgroups in which ended runs have left processes.
const REMOVE_INTERVAL: Duration = Duration::from_secs(5);

/// The delegated cgroup, if there is one.
#[derive(Debug)]
pub(crate) struct Cgroups {
    rights: FileRights,
    /// The cgroup with its path, or why there is none.
    root: Result<(Cgroup, String), String>,
    /// The names of the cgroups that belong to no open run.
    unused: BTreeSet<String>,
    remove_at: Option<Mono>,
    /// Whether the last attempt to create a cgroup has failed.
    is_failing: bool,
}

impl Cgroups {
    /// Takes over the cgroup of this process if that is delegated to it.
    pub(crate) fn open(rights: FileRights) -> Self {
        let root = rights.as_root(take_over);
        match &root {
            Ok((_, path)) => log::info!(cgroup = path.as_str(); "each run gets a cgroup"),
            Err(why) => log::info!(why = why.as_str(); "runs are tracked by their sessions"),
        }
        Self { rights, root, unused: BTreeSet::new(), remove_at: None, is_failing: false }
    }

    /// No cgroups, whatever this process has.
    #[cfg(test)]
    pub(crate) fn none(rights: FileRights) -> Self {
        let root = Err(String::new());
        Self { rights, root, unused: BTreeSet::new(), remove_at: None, is_failing: false }
    }

    /// How the processes of runs are found.
    pub(crate) fn method(&self) -> Tracking {
        if self.root.is_ok() { Tracking::Cgroup } else { Tracking::Session }
    }

    /// The cgroup that `run` has or would have.
    pub(crate) fn of(&self, run: RunId) -> Option<Cgroup> {
        self.root.as_ref().ok().map(|(root, _)| root.child(&name_of(run)))
    }

    /// The tie of a process in the cgroup `path`, if that is the cgroup of a run or below one.
    pub(crate) fn tie_of(&self, path: &str) -> Option<Tie> {
        let below = path.strip_prefix(&self.root.as_ref().ok()?.1)?.strip_prefix('/')?;
        let name = below.split('/').next().filter(|name| name.starts_with(RUN_PREFIX))?;
        Some(Tie::Cgroup(name.to_owned()))
    }

    /// Creates and opens the cgroup of `run`. Returns `None` if the run can do without one: the
    /// launcher then enforces the limit on memory itself.
    ///
    /// # Errors
    /// A message that says which limit cannot be enforced, and why.
    pub(crate) fn create(&mut self, run: RunId, limits: RunLimits) -> Result<Option<File>, String> {
        let created = self.root.as_ref().map_err(String::clone).and_then(|(root, _)| {
            let cgroup = root.child(&name_of(run));
            let created = self.rights.as_root(|| create(&cgroup, limits));
            created.map_err(|error| format!("no cgroup could be set up: {error}"))
        });
        let was_failing = std::mem::replace(&mut self.is_failing, created.is_err());
        let why = match created {
            Ok(dir) => {
                self.unused.remove(&name_of(run));
                return Ok(Some(dir));
            }
            Err(why) => why,
        };
        let is_blind = limits.memory.is_some() && !procfs::is_own();
        if let Some(key) = limits.needs_cgroup().or(is_blind.then_some("total_memory")) {
            return Err(format!("limits.{key} cannot be enforced on this node: {why}"));
        }
        if self.root.is_ok() && !was_failing {
            log::warn!(run:%, why = why.as_str(); "a run is tracked by its session");
        }
        Ok(None)
    }

    /// Gives the cgroup of `run` the weight of a process with this niceness. The kernel compares
    /// the niceness of processes only within one cgroup.
    pub(crate) fn set_nice(&self, run: RunId, nice: u64) {
        let Some(cgroup) = self.of(run) else { return };
        // The file is missing without the controller, which then does not separate the runs either.
        let _ = self.rights.as_root(|| cgroup.write("cpu.weight.nice", &nice.to_string()));
    }

    /// Keeps `origin` with the cgroup of `run`, for [`Cgroups::origins`]. The run does not need it.
    pub(crate) fn set_origin(&self, run: RunId, origin: &[u8]) {
        self.rights.as_root(|| self.of(run).map(|cgroup| cgroup.set_attribute(ORIGIN, origin)));
    }

    /// What is kept with the cgroups that belong to no open run.
    pub(crate) fn origins(&self) -> impl Iterator<Item = Vec<u8>> {
        self.unused.iter().filter_map(|it| self.root.as_ref().ok()?.0.child(it).attribute(ORIGIN))
    }

    /// Sends SIGKILL to all processes in the cgroup of `run`, even to those that are forking.
    /// Returns whether it could: this needs Linux 5.14.
    pub(crate) fn kill(&self, run: RunId) -> bool {
        let kill = |cgroup: Cgroup| self.rights.as_root(|| cgroup.write("cgroup.kill", "1"));
        self.of(run).is_some_and(|cgroup| kill(cgroup).is_ok())
    }

    /// Removes the cgroup of `run`: now, or when the processes that the run has left have ended.
    pub(crate) fn release(&mut self, run: RunId, now: Mono) {
        if self.of(run).is_some_and(|cgroup| self.rights.as_root(|| cgroup.remove()).is_err()) {
            self.unused.insert(name_of(run));
            self.remove_at.get_or_insert(now + REMOVE_INTERVAL);
        }
    }

    /// Takes over the cgroups that belong to none of the `open` runs, and restores their limits.
    pub(crate) fn adopt_others(&mut self, open: &BTreeSet<RunId>, now: Mono) {
        let Ok((root, _)) = &self.root else { return };
        let open: BTreeSet<String> = open.iter().copied().map(name_of).collect();
        let names = root.children().unwrap_or_default().into_iter();
        self.unused.extend(names.filter(|it| it.starts_with(RUN_PREFIX) && !open.contains(it)));
        for name in &self.unused {
            let cgroup = root.child(name);
            let limits = cgroup.attribute(LIMITS).and_then(|it| RunLimits::from_bytes(&it).ok());
            let Some(limits) = limits else { continue };
            if let Err(why) = self.rights.as_root(|| set_limits(&cgroup, limits)) {
                log::error!(cgroup = name.as_str(), why:%; "cannot restore the limits of a run");
            }
        }
        self.remove_unused(now);
    }

    /// When [`Cgroups::handle_timeout`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        self.remove_at
    }

    /// Removes the unused cgroups that have become empty, if that is due.
    pub(crate) fn handle_timeout(&mut self, now: Mono) {
        if self.remove_at.is_some_and(|at| at <= now) {
            self.remove_unused(now);
        }
    }

    /// Disables the controllers. Otherwise systemd cannot start the next launcher in the delegated
    /// cgroup while a process is left below it. After a crash, [`clean_up`] does this.
    pub(crate) fn close(&self) {
        let Ok((root, _)) = &self.root else { return };
        if let Err(why) = self.rights.as_root(|| disable_controllers(root, DEPTH_MAX)) {
            log::warn!(why:%; "cannot disable the controllers of the cgroup");
        }
    }

    fn remove_unused(&mut self, now: Mono) {
        let Ok((root, _)) = &self.root else { return };
        let unused = &mut self.unused;
        self.rights.as_root(|| unused.retain(|name| root.child(name).remove().is_err()));
        self.remove_at = (!self.unused.is_empty()).then(|| now + REMOVE_INTERVAL);
    }
}

/// Does what [`Cgroups::close`] does, in a process that systemd has started after the launcher has
/// ended. Does nothing in any other process.
///
/// # Errors
/// If the kernel refuses.
pub(crate) fn clean_up() -> io::Result<()> {
    let own = procfs::cgroup(Pid::own()).unwrap_or_default();
    let root = own.strip_suffix(CONTROL).and_then(Cgroup::at).filter(is_delegated);
    let has_leaf = |root: &Cgroup| root.children().is_ok_and(|it| it.iter().any(|it| it == LEAF));
    root.filter(has_leaf).map_or(Ok(()), |root| disable_controllers(&root, DEPTH_MAX))
}

/// The name of the cgroup of `run`.
pub(crate) fn name_of(run: RunId) -> String {
    format!("{RUN_PREFIX}{run}")
}

/// Moves this process into its leaf, and enables the controllers. Returns the delegated cgroup and
/// its path, or why there is none.
fn take_over() -> Result<(Cgroup, String), String> {
    let absent = || "no cgroup v2 is delegated to the launcher".to_owned();
    let own = procfs::cgroup(Pid::own()).ok_or_else(absent)?;
    let path = own.strip_suffix(LEAF).and_then(|path| path.strip_suffix('/')).unwrap_or(&own);
    let (root, current) = Cgroup::at(path).zip(Cgroup::at(&own)).ok_or_else(absent)?;
    if !is_delegated(&root) || !is_owner(&current) {
        return Err(absent());
    }
    if !spawn::can_start_in_cgroup() {
        return Err("the launcher may not call clone3(2), or Linux is older than 5.7".into());
    }
    let leaf = root.child(LEAF);
    let failed = |error: io::Error| format!("cannot use the cgroup {path}: {error}");
    if let Some(error) = leaf.create().err().filter(|it| it.kind() != io::ErrorKind::AlreadyExists)
    {
        return Err(failed(error));
    }
    leaf.write("cgroup.procs", "0").map_err(failed)?;
    // The runs of an older launcher are here, too. They may fork or end in the meantime.
    for pid in (0..3).flat_map(|_| processes_in(&root)) {
        let _ = leaf.write("cgroup.procs", &pid.get().to_string());
    }
    if let Err(why) = switch_controllers(&root, '+') {
        log::warn!(why:%; "cannot enable the controllers of the cgroup");
    }
    Ok((root, path.to_owned()))
}

fn is_delegated(cgroup: &Cgroup) -> bool {
    DELEGATED.iter().any(|name| cgroup.attribute(name).is_some_and(|value| value == b"1"))
}

/// Whether `cgroup` is that of this process, and not of another service that has started it.
fn is_owner(cgroup: &Cgroup) -> bool {
    let own = Pid::own();
    let is_main = std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|pid| pid.parse() == Ok(own.get()));
    let is_child = |pid| process::stat(pid).ok().flatten().is_some_and(|it| it.parent == own.get());
    is_main || processes_in(cgroup).into_iter().all(|pid| pid == own || is_child(pid))
}

fn processes_in(cgroup: &Cgroup) -> Vec<Pid> {
    let pids = cgroup.read("cgroup.procs").unwrap_or_default();
    pids.lines().filter_map(|pid| Pid::new(pid.parse().ok()?)).collect()
}

/// A job may have passed the controllers on further, and the kernel disables them from below.
fn disable_controllers(cgroup: &Cgroup, depth: usize) -> io::Result<()> {
    if depth > 0 {
        for name in &cgroup.children()? {
            let _ = disable_controllers(&cgroup.child(name), depth - 1);
        }
    }
    switch_controllers(cgroup, '-')
}

/// Enables (`+`) or disables (`-`) those of the controllers that `root` has.
fn switch_controllers(root: &Cgroup, sign: char) -> io::Result<()> {
    let available = root.read("cgroup.controllers")?;
    let names = available.split_ascii_whitespace().filter(|name| CONTROLLERS.contains(name));
    // One controller that the kernel refuses must not keep the others from working.
    let results = names.map(|name| root.write("cgroup.subtree_control", &format!("{sign}{name}")));
    results.fold(Ok(()), Result::and)
}

fn create(cgroup: &Cgroup, limits: RunLimits) -> io::Result<File> {
    cgroup.create()?;
    let opened = set_limits(cgroup, limits).and_then(|()| cgroup.open());
    if opened.is_err() {
        let _ = cgroup.remove();
    }
    opened
}

fn set_limits(cgroup: &Cgroup, limits: RunLimits) -> io::Result<()> {
    let set = |file: &str, value: String| {
        cgroup.write(file, &value).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::other(format!("the kernel offers no {file}")),
            _ => io::Error::other(format!("{file}: {error}")),
        })
    };
    if let Some(bytes) = limits.memory {
        set("memory.max", bytes.to_string())?;
        // Killing only the largest process would leave a job that half works.
        set("memory.oom.group", "1".into())?;
        // The file is missing if the kernel has no swap.
        let _ = set("memory.swap.max", "0".into());
    }
    if let Some(percent) = limits.cpu_percent {
        set("cpu.max", format!("{} {CPU_PERIOD_US}", percent.saturating_mul(CPU_PERIOD_US / 100)))?;
    }
    if let Some(tasks) = limits.tasks {
        set("pids.max", tasks.to_string())?;
    }
    if limits == RunLimits::default() {
        Ok(())
    } else {
        cgroup.set_attribute(LIMITS, &limits.to_bytes())
    }
}
