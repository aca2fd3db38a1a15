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

use std::collections::{BTreeSet, HashSet};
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

use super::tree::ProcessKey;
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
    /// The delegated cgroup, or why there is none.
    root: Result<CgroupRoot, String>,
    /// The names of the cgroups that belong to no open run.
    unused: BTreeSet<String>,
    remove_at: Option<Mono>,
    /// Whether the last attempt to create a cgroup has failed.
    is_failing: bool,
}

#[derive(Debug)]
struct CgroupRoot {
    cgroup: Cgroup,
    /// Its path, as /proc/PID/cgroup shows it.
    path: String,
}

impl Cgroups {
    /// Takes over the cgroup of this process if that is delegated to it.
    pub(crate) fn open(rights: FileRights) -> Self {
        let root = rights.as_root(take_over);
        match &root {
            Ok(root) => log::info!(cgroup = root.path.as_str(); "each run gets a cgroup"),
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
        Some(self.root_cgroup()?.child(&name_of(run)))
    }

    /// The key of a process in the cgroup `path`, if that is the cgroup of a run or below one.
    pub(crate) fn key_of(&self, path: &str) -> Option<ProcessKey> {
        let root = self.root.as_ref().ok()?;
        let relative_path = path.strip_prefix(&root.path)?.strip_prefix('/')?;
        let name = relative_path.split('/').next()?;
        if !name.starts_with(RUN_PREFIX) {
            return None;
        }
        Some(ProcessKey::Cgroup(name.to_owned()))
    }

    /// Creates and opens the cgroup of `run`. Returns `None` if the run can do without one: the
    /// launcher then enforces the limit on memory itself.
    ///
    /// # Errors
    /// A message that says which limit cannot be enforced, and why.
    pub(crate) fn create(&mut self, run: RunId, limits: RunLimits) -> Result<Option<File>, String> {
        let created = self.try_create(run, limits);
        let was_failing = self.is_failing;
        self.is_failing = created.is_err();
        let why = match created {
            Ok(dir) => {
                self.unused.remove(&name_of(run));
                return Ok(Some(dir));
            }
            Err(why) => why,
        };
        if let Some(key) = unenforceable_limit(limits) {
            return Err(format!("limits.{key} cannot be enforced on this node: {why}"));
        }
        if self.root.is_ok() && !was_failing {
            log::warn!(run:%, why = why.as_str(); "a run is tracked by its session");
        }
        Ok(None)
    }

    fn try_create(&self, run: RunId, limits: RunLimits) -> Result<File, String> {
        let cgroup = match &self.root {
            Ok(root) => root.cgroup.child(&name_of(run)),
            Err(why) => return Err(why.clone()),
        };
        let created = self.rights.as_root(|| create(&cgroup, limits));
        created.map_err(|error| format!("no cgroup could be set up: {error}"))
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
        self.rights.as_root(|| {
            if let Some(cgroup) = self.of(run) {
                let _ = cgroup.set_attribute(ORIGIN, origin);
            }
        });
    }

    /// What is kept with the cgroups that belong to no open run.
    pub(crate) fn origins(&self) -> Vec<Vec<u8>> {
        let Some(root) = self.root_cgroup() else { return Vec::new() };
        self.unused.iter().filter_map(|name| root.child(name).attribute(ORIGIN)).collect()
    }

    /// Sends SIGKILL to all processes in the cgroup of `run`, even to those that are forking.
    /// Returns whether it could: this needs Linux 5.14.
    pub(crate) fn kill(&self, run: RunId) -> bool {
        let Some(cgroup) = self.of(run) else { return false };
        self.rights.as_root(|| cgroup.write("cgroup.kill", "1")).is_ok()
    }

    /// Whether `run` has a cgroup with a process in it.
    pub(crate) fn is_populated(&self, run: RunId) -> bool {
        self.of(run).is_some_and(|cgroup| cgroup.is_populated())
    }

    /// Removes the cgroup of `run`: now, or when the processes that the run has left have ended.
    pub(crate) fn release(&mut self, run: RunId, now: Mono) {
        let Some(cgroup) = self.of(run) else { return };
        let removed = self.rights.as_root(|| cgroup.remove());
        if removed.is_err() {
            self.unused.insert(name_of(run));
            self.remove_at.get_or_insert(now + REMOVE_INTERVAL);
        }
    }

    /// Takes over the cgroups that belong to none of the `open` runs, and restores their limits.
    pub(crate) fn adopt_others(&mut self, open: &BTreeSet<RunId>, now: Mono) {
        let Ok(root) = &self.root else { return };
        let open_names: HashSet<String> = open.iter().copied().map(name_of).collect();
        for name in root.cgroup.children().unwrap_or_default() {
            if name.starts_with(RUN_PREFIX) && !open_names.contains(&name) {
                self.unused.insert(name);
            }
        }
        for name in &self.unused {
            let cgroup = root.cgroup.child(name);
            let Some(bytes) = cgroup.attribute(LIMITS) else { continue };
            let Ok(limits) = RunLimits::from_bytes(&bytes) else { continue };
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
        let Some(root) = self.root_cgroup() else { return };
        if let Err(why) = self.rights.as_root(|| disable_controllers(root, DEPTH_MAX)) {
            log::warn!(why:%; "cannot disable the controllers of the cgroup");
        }
    }

    fn remove_unused(&mut self, now: Mono) {
        let Ok(root) = &self.root else { return };
        self.rights.as_root(|| {
            for name in std::mem::take(&mut self.unused) {
                let removed = root.cgroup.child(&name).remove();
                if removed.is_err() {
                    self.unused.insert(name);
                }
            }
        });
        self.remove_at = if self.unused.is_empty() { None } else { Some(now + REMOVE_INTERVAL) };
    }

    fn root_cgroup(&self) -> Option<&Cgroup> {
        Some(&self.root.as_ref().ok()?.cgroup)
    }
}

/// Does what [`Cgroups::close`] does, in a process that systemd has started after the launcher has
/// ended. Does nothing in any other process.
///
/// # Errors
/// If the kernel refuses.
pub(crate) fn clean_up() -> io::Result<()> {
    let own_path = procfs::cgroup(Pid::own()).unwrap_or_default();
    let Some(root_path) = own_path.strip_suffix(CONTROL) else { return Ok(()) };
    let Some(root) = Cgroup::at(root_path) else { return Ok(()) };
    if !is_delegated(&root) {
        return Ok(());
    }
    let children = root.children().unwrap_or_default();
    if !children.iter().any(|name| name == LEAF) {
        return Ok(());
    }
    disable_controllers(&root, DEPTH_MAX)
}

/// The name of the cgroup of `run`.
pub(crate) fn name_of(run: RunId) -> String {
    format!("{RUN_PREFIX}{run}")
}

/// The key of a limit that cannot be enforced without a cgroup, if one is set.
fn unenforceable_limit(limits: RunLimits) -> Option<&'static str> {
    if let Some(key) = limits.needs_cgroup() {
        return Some(key);
    }
    // The launcher would have to measure the memory in /proc.
    if limits.memory.is_some() && !procfs::is_own() {
        return Some("total_memory");
    }
    None
}

/// Moves this process into its leaf, and enables the controllers. Returns the delegated cgroup, or
/// why there is none.
fn take_over() -> Result<CgroupRoot, String> {
    const NOT_DELEGATED: &str = "no cgroup v2 is delegated to the launcher";
    let own_path = procfs::cgroup(Pid::own()).ok_or(NOT_DELEGATED)?;
    // This process may be in its leaf already, as after an upgrade.
    let path = match own_path.rsplit_once('/') {
        Some((parent, LEAF)) => parent,
        _ => &own_path,
    };
    let (Some(root), Some(current)) = (Cgroup::at(path), Cgroup::at(&own_path)) else {
        return Err(NOT_DELEGATED.into());
    };
    if !is_delegated(&root) || !is_owner(&current) {
        return Err(NOT_DELEGATED.into());
    }
    if !spawn::can_start_in_cgroup() {
        return Err("the launcher may not call clone3(2), or Linux is older than 5.7".into());
    }
    move_into_leaf(&root).map_err(|error| format!("cannot use the cgroup {path}: {error}"))?;
    if let Err(why) = switch_controllers(&root, '+') {
        log::warn!(why:%; "cannot enable the controllers of the cgroup");
    }
    Ok(CgroupRoot { cgroup: root, path: path.to_owned() })
}

/// Moves this process, and then all others in `root`, into the leaf.
fn move_into_leaf(root: &Cgroup) -> io::Result<()> {
    let leaf = root.child(LEAF);
    if let Err(error) = leaf.create()
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        return Err(error);
    }
    leaf.write("cgroup.procs", "0")?;
    // The runs of an earlier launcher are here, too. They may fork or end in the meantime.
    for _pass in 0..3 {
        for pid in processes_in(root) {
            let _ = leaf.write("cgroup.procs", &pid.get().to_string());
        }
    }
    Ok(())
}

fn is_delegated(cgroup: &Cgroup) -> bool {
    DELEGATED.iter().any(|name| cgroup.attribute(name).is_some_and(|value| value == b"1"))
}

/// Whether `cgroup` is that of this process, and not of another service that has started it.
fn is_owner(cgroup: &Cgroup) -> bool {
    let own = Pid::own();
    if let Ok(main_pid) = std::env::var("SYSTEMD_EXEC_PID")
        && main_pid.parse() == Ok(own.get())
    {
        return true;
    }
    processes_in(cgroup).into_iter().all(|pid| pid == own || is_child_of(pid, own))
}

fn is_child_of(pid: Pid, parent: Pid) -> bool {
    matches!(process::stat(pid), Ok(Some(stat)) if stat.parent == parent.get())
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

/// Enables (`+`) or disables (`-`) those of the controllers that `cgroup` has. Returns the first
/// error.
fn switch_controllers(cgroup: &Cgroup, sign: char) -> io::Result<()> {
    let available = cgroup.read("cgroup.controllers")?;
    let mut result = Ok(());
    for name in available.split_ascii_whitespace() {
        if !CONTROLLERS.contains(&name) {
            continue;
        }
        // One controller that the kernel refuses must not keep the others from working.
        let written = cgroup.write("cgroup.subtree_control", &format!("{sign}{name}"));
        if result.is_ok() {
            result = written;
        }
    }
    result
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
    if let Some(bytes) = limits.memory {
        write_limit(cgroup, "memory.max", &bytes.to_string())?;
        // Killing only the largest process would leave a job that half works.
        write_limit(cgroup, "memory.oom.group", "1")?;
        // The file is missing if the kernel has no swap.
        let _ = write_limit(cgroup, "memory.swap.max", "0");
    }
    if let Some(percent) = limits.cpu_percent {
        let quota_us = percent.saturating_mul(CPU_PERIOD_US / 100);
        write_limit(cgroup, "cpu.max", &format!("{quota_us} {CPU_PERIOD_US}"))?;
    }
    if let Some(tasks) = limits.tasks {
        write_limit(cgroup, "pids.max", &tasks.to_string())?;
    }
    if limits != RunLimits::default() {
        cgroup.set_attribute(LIMITS, &limits.to_bytes())?;
    }
    Ok(())
}

fn write_limit(cgroup: &Cgroup, file: &str, value: &str) -> io::Result<()> {
    cgroup.write(file, value).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => io::Error::other(format!("the kernel offers no {file}")),
        _ => io::Error::other(format!("{file}: {error}")),
    })
}
