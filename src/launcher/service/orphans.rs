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
pub(super) struct OrphanedRun {
    run: RunId,
    leader: Process,
    tracked: TrackedRun,
    /// When the next signal is due: SIGTERM, and then SIGKILL.
    signal_at: Mono,
    has_logged_refusal: bool,
}

impl Service {
    /// Terminates the processes of the run that `leader` has begun, and later kills them.
    pub(super) fn end_orphan(&mut self, run: RunId, leader: Process) {
        let are_boots_known = leader.boot != UNKNOWN_BOOT && self.boot != UNKNOWN_BOOT;
        if are_boots_known && leader.boot != self.boot {
            self.table.orphan_ended(run);
            return;
        }
        let is_known = self.orphans.iter().any(|known| known.run == run && known.leader == leader);
        if is_known || self.orphans.len() >= ORPHANS_MAX {
            return;
        }
        // Whether a process belongs to a user of jobs is known only after the lookups.
        let delay = if self.policy.is_complete() { Duration::ZERO } else { LOOKUP_TIMEOUT };
        let signal_at = clock::mono() + delay;
        let has_cgroup = self.cgroups.is_populated(run);
        let tracked = TrackedRun::orphan(run, leader.pid, has_cgroup);
        self.orphans.push(OrphanedRun {
            run,
            leader,
            tracked,
            signal_at,
            has_logged_refusal: false,
        });
        self.tracker.request_sweep();
    }

    /// Sends the signals that are due. Returns whether a process is left.
    pub(super) fn sweep_orphans(&mut self, list: Option<&ProcessList>) -> bool {
        for mut orphan in std::mem::take(&mut self.orphans) {
            let is_alive = self.sweep_orphan(&mut orphan, list);
            if is_alive {
                self.orphans.push(orphan);
            }
        }
        !self.orphans.is_empty()
    }

    fn sweep_orphan(&mut self, orphan: &mut OrphanedRun, list: Option<&ProcessList>) -> bool {
        let OrphanedRun { run, leader, tracked, signal_at, has_logged_refusal } = orphan;
        let now = clock::mono();
        let is_signal_due = *signal_at <= now;
        if !tracked.is_ending() {
            if !is_signal_due {
                return true;
            }
            if let Ok(Some(pid)) = self.verify_leader(*leader) {
                tracked.confirm_leader(pid, Some(leader.start_ticks));
            }
            tracked.signal(FatalSignal::Terminate);
            *signal_at = now + ORPHAN_GRACE;
        } else if is_signal_due {
            tracked.signal(FatalSignal::Kill);
        }
        let result = tracked.sweep(*run, list, false, &self.cgroups);
        if !*has_logged_refusal && let Some(errno) = result.refusal {
            *has_logged_refusal = true;
            let why = io::Error::from_raw_os_error(errno);
            log::error!(pid = leader.pid, why:%; "cannot end a process of an earlier launcher");
        }
        // The leader may be one that this launcher does not end.
        let is_alive = result.is_alive
            || process::is_alive(leader.pid, leader.start_ticks, leader.boot).unwrap_or(true);
        if !is_alive {
            self.table.orphan_ended(*run);
        }
        is_alive
    }

    /// The ID of `leader`, if that process still exists, may be one of a job, and leads its session
    /// and its group.
    fn verify_leader(&self, leader: Process) -> io::Result<Option<Pid>> {
        let Some(pid) = Pid::new(leader.pid) else { return Ok(None) };
        if pid.get() <= 1 || !process::exists(leader.pid, leader.start_ticks, leader.boot)? {
            return Ok(None);
        }
        let may_end = self.policy.may_end_orphan(pid, process::owner(pid)?);
        let Some(stat) = process::stat(pid)? else { return Ok(None) };
        let is_leader = stat.session == pid.get() && stat.group == pid.get();
        Ok(if may_end && is_leader { Some(pid) } else { None })
    }
}
