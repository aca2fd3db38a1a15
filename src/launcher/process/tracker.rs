//! Sends signals to all processes of a run, and measures them together.
//!
//! Both need a *sweep*: a list of all processes of the machine. One sweep serves all runs, and the
//! pauses between sweeps grow with their cost. A run that ends by itself needs none.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use bellwether_base::codec::{fields, variants};
use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::process::{self, Pid};
use bellwether_sys::procfs::{self, ProcessMark};
use bellwether_sys::signal::FatalSignal;

use super::cgroups::{Cgroups, name_of};
use super::children::Child;
use super::tree::{ListedProcess, ProcessKey, ProcessList, ProcessTree};

/// The variable that names the run in the environment of its processes.
const EXECUTION_ID: &str = "BELLWETHER_EXECUTION_ID";
/// The shortest pause between two sweeps.
const SWEEP_PAUSE: Duration = Duration::from_millis(10);
/// The time between two sweeps while a run is being ended. Not every end raises a SIGCHLD.
const SWEEP_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two samples of the memory of runs, as in Dkron.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Each of these pauses is at least this many times the processor time of the work before it. The
/// elapsed time would hold back the next signal for seconds on a busy machine.
const PAUSE_FACTOR: u32 = 9;

/// The open runs, and when their next sweep and sample are due.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    runs: BTreeMap<RunId, TrackedRun>,
    /// The next sweep; `None` while no run is being ended.
    sweep_at: Option<Mono>,
    /// The end of the pause after the last sweep.
    earliest_sweep: Mono,
    sample_at: Option<Mono>,
}

/// The processes of one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct TrackedRun {
    /// The first process, and the number of its group; 0 if that may be another group by now.
    leader: u32,
    pub(crate) tree: ProcessTree,
    phase: Phase,
    pub(crate) has_cgroup: bool,
    /// The limit on the memory of all processes, in bytes.
    pub(crate) memory_limit: Option<u64>,
    /// The largest sample of their resident memory, in bytes.
    pub(crate) max_rss_bytes: u64,
}

/// What the next sweep does with the processes of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Phase {
    Running,
    /// It sends SIGTERM.
    Terminating,
    /// It sends nothing, so that the processes can start others to clean up.
    Grace,
    /// It sends SIGKILL, as do all later sweeps.
    Killing,
}

/// The result of a sweep for one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SweepResult {
    /// Whether a process is left.
    pub(crate) is_alive: bool,
    /// The errno(3), if the launcher may not end a process.
    pub(crate) refusal: Option<i32>,
}

impl Tracker {
    /// Begins to track a run.
    pub(crate) fn insert(&mut self, run: RunId, tracked: TrackedRun, now: Mono) {
        if tracked.is_sampled() {
            self.sample_at.get_or_insert(now + SAMPLE_INTERVAL);
        }
        if tracked.is_ending() {
            self.request_sweep();
        }
        self.runs.insert(run, tracked);
    }

    /// Forgets a run, and returns what was known about it.
    pub(crate) fn remove(&mut self, run: RunId) -> Option<TrackedRun> {
        self.runs.remove(&run)
    }

    /// What is known about a run.
    pub(crate) fn get(&self, run: RunId) -> Option<&TrackedRun> {
        self.runs.get(&run)
    }

    /// The same, to change it.
    pub(crate) fn get_mut(&mut self, run: RunId) -> Option<&mut TrackedRun> {
        self.runs.get_mut(&run)
    }

    /// All runs.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (RunId, &mut TrackedRun)> {
        self.runs.iter_mut().map(|(run, tracked)| (*run, tracked))
    }

    /// A copy of all runs, for the next program in this process.
    pub(crate) fn runs(&self) -> Vec<(RunId, TrackedRun)> {
        self.runs.iter().map(|(run, tracked)| (*run, tracked.clone())).collect()
    }

    /// Has the next sweep send the signal to the processes of `run`.
    pub(crate) fn signal(&mut self, run: RunId, signal: FatalSignal) {
        if let Some(tracked) = self.runs.get_mut(&run) {
            tracked.signal(signal);
            self.request_sweep();
        }
    }

    /// The runs to which the next sweep will send SIGTERM.
    pub(crate) fn awaiting_sigterm(&self) -> impl Iterator<Item = RunId> {
        let awaiting = self.runs.iter().filter(|(_, tracked)| tracked.phase == Phase::Terminating);
        awaiting.map(|(run, _)| *run)
    }

    /// Notes that a child was reaped. It may have been the last process of a run that is ending.
    pub(crate) fn child_reaped(&mut self) {
        if self.sweep_at.is_some() {
            self.request_sweep();
        }
    }

    /// Makes a sweep due as soon as the pause after the last one has passed.
    pub(crate) fn request_sweep(&mut self) {
        self.sweep_at = Some(self.earliest_sweep);
    }

    /// When the next sweep or sample is due.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        [self.sweep_at, self.sample_at].into_iter().flatten().min()
    }

    /// Whether a sweep is due.
    pub(crate) fn is_sweep_due(&self, now: Mono) -> bool {
        self.sweep_at.is_some_and(|at| at <= now)
    }

    /// Whether a sample is due.
    pub(crate) fn is_sample_due(&self, now: Mono) -> bool {
        self.sample_at.is_some_and(|at| at <= now)
    }

    /// Notes a sweep that took the processor time `cost`, and whether processes must still end.
    pub(crate) fn swept(&mut self, cost: Duration, now: Mono, has_survivors: bool) {
        let pause = cost * PAUSE_FACTOR;
        self.earliest_sweep = now + pause.max(SWEEP_PAUSE);
        self.sweep_at = if has_survivors { Some(now + pause.max(SWEEP_INTERVAL)) } else { None };
    }

    /// Notes a sample that took the processor time `cost`.
    pub(crate) fn sampled(&mut self, cost: Duration, now: Mono) {
        let pause = (cost * PAUSE_FACTOR).max(SAMPLE_INTERVAL);
        let needs_samples = self.runs.values().any(TrackedRun::is_sampled);
        self.sample_at = if needs_samples { Some(now + pause) } else { None };
    }
}

impl TrackedRun {
    /// A run whose first process is the child `leader`.
    pub(crate) fn new(
        run: RunId,
        leader: Pid,
        has_cgroup: bool,
        memory_limit: Option<u64>,
    ) -> Self {
        let mut tracked = Self::orphan(run, leader.get(), has_cgroup);
        tracked.confirm_leader(leader, None);
        Self { memory_limit, ..tracked }
    }

    /// A run of an earlier launcher, whose first process had the id `leader`.
    pub(crate) fn orphan(run: RunId, leader: u32, has_cgroup: bool) -> Self {
        let mut roots = vec![ProcessKey::Mark(ProcessMark::new(label_of(run), leader))];
        if has_cgroup {
            roots.push(ProcessKey::Cgroup(name_of(run)));
        }
        let tree = ProcessTree::new(roots);
        let phase = Phase::Running;
        Self { leader: 0, tree, phase, has_cgroup, memory_limit: None, max_rss_bytes: 0 }
    }

    /// Notes what leads to a daemon whose mark `pam_limits` has reset, as it does in su(1): the
    /// output of `child`, and the id of the execution in the environment of `order`.
    pub(crate) fn add_fallback_keys(&mut self, order: &SpawnOrder, child: &Child) {
        // The process that copies the output must outlive those of the run.
        if child.copier.is_none()
            && let Some(pipe) = &child.output
            && let Ok(metadata) = pipe.metadata()
        {
            self.tree.add_root(ProcessKey::Output(metadata.ino()));
        }
        if let Some(id) = order.variable(EXECUTION_ID) {
            self.tree.add_root(ProcessKey::Execution(id.to_owned()));
        }
    }

    /// Notes that the session and the group of `leader` belong to the run. Its start time is needed
    /// unless it is a child of this process.
    pub(crate) fn confirm_leader(&mut self, leader: Pid, start_ticks: Option<u64>) {
        self.leader = leader.get();
        self.tree.add(ProcessKey::Session(self.leader));
        if let Some(ticks) = start_ticks {
            self.tree.add(ProcessKey::Process(leader.get(), ticks));
        }
    }

    /// Has the next sweep send the signal, unless an earlier one has sent it or a stronger one.
    pub(crate) fn signal(&mut self, signal: FatalSignal) {
        let requested = match signal {
            FatalSignal::Terminate => Phase::Terminating,
            FatalSignal::Kill => Phase::Killing,
        };
        self.phase = self.phase.max(requested);
    }

    /// Notes that the run has ended, so that the numbers of its group and sessions may be reused.
    pub(crate) fn detach(&mut self) {
        self.leader = 0;
        self.tree.forget_reusable_keys();
    }

    /// Lets the processes live: no further signal is due.
    pub(crate) fn cancel_signals(&mut self) {
        self.phase = Phase::Running;
    }

    /// Whether the processes must end.
    pub(crate) fn is_ending(&self) -> bool {
        self.phase != Phase::Running
    }

    /// Whether the launcher enforces the limit on memory, because no cgroup does.
    pub(crate) fn is_polled(&self) -> bool {
        !self.has_cgroup && self.memory_limit.is_some()
    }

    fn is_sampled(&self) -> bool {
        self.has_cgroup || self.memory_limit.is_some()
    }

    /// The processes of the run in `list`.
    pub(crate) fn find<'l>(
        &mut self,
        list: &'l ProcessList,
        has_unreaped_leader: bool,
    ) -> Vec<&'l ListedProcess> {
        if has_unreaped_leader && let Some(leader) = list.get(self.leader) {
            self.tree.add(leader.identity());
        }
        self.tree.find(list)
    }

    /// Sends the signal that is due to the processes of `run`. Without a list, only its process
    /// group and its cgroup are reached.
    pub(crate) fn sweep(
        &mut self,
        run: RunId,
        list: Option<&ProcessList>,
        has_unreaped_leader: bool,
        cgroups: &Cgroups,
    ) -> SweepResult {
        let own = Pid::own().get();
        let mut members = match list {
            Some(list) => self.find(list, has_unreaped_leader),
            None => Vec::new(),
        };
        // A zombie counts until this process has reaped it: it may have forked after the list of
        // process ids was read.
        members.retain(|member| !member.stat.is_zombie || member.stat.parent == own);
        if !has_unreaped_leader && !self.is_group_in_use(list, &members) {
            self.leader = 0;
        }
        let group = Pid::new(self.leader);
        let sent = match self.phase {
            Phase::Running | Phase::Grace => Ok(()),
            Phase::Terminating => {
                self.phase = Phase::Grace;
                let sent = terminate(group, &members);
                // SIGKILL through the cgroup needs no permission for each process.
                if self.has_cgroup { Ok(()) } else { sent }
            }
            Phase::Killing => {
                let has_killed_cgroup = self.has_cgroup && cgroups.kill(run);
                let sent = kill(group, &members);
                if has_killed_cgroup { Ok(()) } else { sent }
            }
        };
        let is_alive = group.is_some()
            || !members.is_empty()
            || (self.has_cgroup && cgroups.is_populated(run));
        let refusal = sent.err().map(|error| error.raw_os_error().unwrap_or(0));
        SweepResult { is_alive, refusal }
    }

    /// Whether the process group of the reaped leader still has processes of the run.
    fn is_group_in_use(&self, list: Option<&ProcessList>, members: &[&ListedProcess]) -> bool {
        let Some(group) = Pid::new(self.leader) else { return false };
        if members.iter().any(|member| member.stat.group == self.leader) {
            return true;
        }
        match list {
            // /proc may hide the processes of other users.
            Some(list) => list.get(self.leader).is_none() && process::is_group_foreign(group),
            None => process::group_exists(group),
        }
    }
}

/// The label in the mark of the processes of `run`.
pub(crate) fn label_of(run: RunId) -> u32 {
    ((run.group.0 as u32) << 4) ^ run.attempt ^ run.node.get()
}

/// Lists all processes. Everyone can set any mark, so a mark counts only for the children of this
/// process, and for the processes for which `trusts` returns true. Returns `None` if /proc is not
/// mounted for this PID namespace.
///
/// # Errors
/// If /proc cannot be read now.
pub(crate) fn list_processes(
    cgroups: &Cgroups,
    trusts: &dyn Fn(Pid) -> bool,
    has_policy: bool,
) -> io::Result<Option<ProcessList>> {
    let own = Pid::own();
    if !procfs::is_own() {
        return Ok(None);
    }
    let own_cgroup = procfs::cgroup(own);
    let mut processes = Vec::new();
    for pid in procfs::pids()? {
        if pid == own || pid.get() <= 1 {
            continue;
        }
        let stat = match process::stat(pid) {
            Ok(Some(stat)) => stat,
            Ok(None) => continue,
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => continue,
            Err(error) => return Err(error),
        };
        let mut keys = Vec::new();
        if let Some(path) = procfs::cgroup(pid) {
            if let Some(key) = cgroups.key_of(&path) {
                keys.push(key);
            } else if is_login_session(&path) && own_cgroup.as_ref() != Some(&path) {
                keys.push(ProcessKey::Login(path));
            }
        }
        let is_child = stat.parent == own.get();
        let mark = if is_child || trusts(pid) { procfs::mark(pid) } else { None };
        if let Some(mark) = mark {
            keys.push(ProcessKey::Mark(mark));
        } else if is_child {
            // See `TrackedRun::add_fallback_keys`.
            if let Some(inode) = procfs::output_pipe(pid) {
                keys.push(ProcessKey::Output(inode));
            }
            // A job must not be able to block the launcher of other users.
            if !has_policy && let Some(id) = procfs::variable(pid, EXECUTION_ID) {
                keys.push(ProcessKey::Execution(id));
            }
        }
        processes.push(ListedProcess { pid, stat, keys });
    }
    Ok(Some(ProcessList::new(own.get(), process::own_session(), processes)))
}

/// Whether the cgroup at `path` is one that systemd-logind has made for a login.
fn is_login_session(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    name.starts_with("session-") && name.ends_with(".scope")
}

/// Sends one SIGTERM to each process. Only the refusal of the whole group is an error: sudo(8), for
/// instance, passes the signal on to a process that this one may not signal.
fn terminate(group: Option<Pid>, members: &[&ListedProcess]) -> io::Result<()> {
    let result = match group {
        Some(group) => process::signal_group(group, FatalSignal::Terminate).map(drop),
        None => Ok(()),
    };
    for member in members {
        if Pid::new(member.stat.group) != group {
            let start_ticks = member.stat.start_ticks;
            let _ = process::signal_process(member.pid, start_ticks, FatalSignal::Terminate);
        }
    }
    result
}

/// Sends SIGKILL to each process, and returns the first error.
fn kill(group: Option<Pid>, members: &[&ListedProcess]) -> io::Result<()> {
    // A signal to a group also reaches the processes that are newer than the list. The number of a
    // group cannot be reused while it has a child of this process.
    let own = Pid::own().get();
    let own_session = process::own_session();
    let mut results = Vec::new();
    for member in members {
        if member.stat.parent == own
            && member.stat.session != own_session
            && let Some(group) = Pid::new(member.stat.group)
            && group.get() > 1
        {
            results.push(process::signal_group(group, FatalSignal::Kill).map(drop));
        }
    }
    if let Some(group) = group {
        results.push(process::signal_group(group, FatalSignal::Kill).map(drop));
    }
    for member in members {
        if !member.stat.is_zombie {
            let start_ticks = member.stat.start_ticks;
            let sent = process::signal_process(member.pid, start_ticks, FatalSignal::Kill);
            results.push(sent.map(drop));
        }
    }
    results.into_iter().collect()
}

// The next program after an upgrade reads these.
fields!(TrackedRun { leader, tree, phase, has_cgroup, memory_limit, max_rss_bytes });
variants!(Phase "phase of a run" { Running = 0, Terminating = 1, Grace = 2, Killing = 3 });
