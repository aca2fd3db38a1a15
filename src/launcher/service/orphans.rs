//! How a launcher ends runs that an earlier one has started and left behind when it crashed.
//!
//! Their processes are not its children, so the kernel may have given their numbers to other
//! processes. The agent may also be wrong, so the launcher checks what it is told.

use std::io;
use std::time::Duration;

use bellwether_base::exec::order::Process;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::clock::{self, UNKNOWN_BOOT};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::signal::FatalSignal;

use super::Service;
use crate::policy::users::LOOKUP_TIMEOUT;
use crate::process::tracker::TrackedRun;
use crate::process::tree::ProcessList;

/// The time between SIGTERM and SIGKILL.
const ORPHAN_GRACE: Duration = Duration::from_secs(10);
/// Most runs that are ended at the same time: as many as an agent has.
const ORPHANS_MAX: usize = 10_000;

/// A run of an earlier launcher that is being ended.
#[derive(Debug)]
pub(super) struct Orphan {
    /// Older agents do not name the run.
    run: Option<RunId>,
    leader: Process,
    tracked: TrackedRun,
    /// When the next signal is due: SIGTERM, and then SIGKILL.
    signal_at: Mono,
    has_resisted: bool,
}

impl Service {
    /// Terminates the processes of the run that `leader` has begun, and later kills them.
    pub(super) fn end_orphan(&mut self, run: Option<RunId>, leader: Process) {
        if leader.boot != self.boot && ![leader.boot, self.boot].contains(&UNKNOWN_BOOT) {
            if let Some(run) = run {
                self.table.orphan_ended(run);
            }
            return;
        }
        let is_known = self.orphans.iter().any(|known| (known.run, known.leader) == (run, leader));
        if is_known || self.orphans.len() >= ORPHANS_MAX {
            return;
        }
        // Whether a process belongs to a user of jobs is known only after the lookups.
        let is_complete = self.policy.is_complete();
        let signal_at = clock::mono() + if is_complete { Duration::ZERO } else { LOOKUP_TIMEOUT };
        let has_cgroup =
            run.and_then(|run| self.cgroups.of(run)).is_some_and(|it| it.is_populated());
        let tracked = TrackedRun::orphan(run, leader.pid, has_cgroup);
        self.orphans.push(Orphan { run, leader, tracked, signal_at, has_resisted: false });
        self.tracker.request_sweep();
    }

    /// Sends the signals that are due. Returns whether a process is left.
    pub(super) fn sweep_orphans(&mut self, list: Option<&ProcessList>) -> bool {
        let mut orphans = std::mem::take(&mut self.orphans);
        orphans.retain_mut(|orphan| self.sweep_orphan(orphan, list));
        self.orphans = orphans;
        !self.orphans.is_empty()
    }

    fn sweep_orphan(&mut self, orphan: &mut Orphan, list: Option<&ProcessList>) -> bool {
        let Orphan { run, leader, tracked, signal_at, has_resisted } = orphan;
        let now = clock::mono();
        match (*signal_at <= now, tracked.is_ending()) {
            (false, false) => return true,
            (false, true) => {}
            (true, false) => {
                if let Ok(Some(pid)) = self.find_leader(*leader) {
                    tracked.confirm_leader(pid, Some(leader.start_ticks));
                }
                tracked.signal(FatalSignal::Terminate);
                *signal_at = now + ORPHAN_GRACE;
            }
            (true, true) => tracked.signal(FatalSignal::Kill),
        }
        let swept = tracked.sweep(*run, list, false, &self.cgroups);
        if !*has_resisted && let Some(errno) = swept.refusal {
            *has_resisted = true;
            let why = io::Error::from_raw_os_error(errno);
            log::error!(pid = leader.pid, why:%; "cannot end a process of an earlier launcher");
        }
        // The leader may be one that this launcher does not end.
        let is_alive = swept.is_alive
            || process::is_alive(leader.pid, leader.start_ticks, leader.boot).unwrap_or(true);
        if !is_alive && let Some(run) = run {
            self.table.orphan_ended(*run);
        }
        is_alive
    }

    /// The number of the process, if it still belongs to it and to the leader of a job's session.
    fn find_leader(&self, process: Process) -> io::Result<Option<Pid>> {
        let Some(pid) = Pid::new(process.pid).filter(|pid| pid.get() > 1) else { return Ok(None) };
        if !process::exists(process.pid, process.start_ticks, process.boot)? {
            return Ok(None);
        }
        let leads = |stat: process::Stat| (stat.session, stat.group) == (pid.get(), pid.get());
        let may_end = self.policy.may_be_job(pid, process::owner(pid)?);
        Ok(process::stat(pid)?.filter(|stat| leads(*stat) && may_end).map(|_| pid))
    }
}
