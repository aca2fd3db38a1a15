//! Connects the table with the processes of its runs: their signals, their end and their memory.

use std::io;

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};
use bellwether_base::ident::RunId;
use bellwether_sys::cgroup::Cgroup;
use bellwether_sys::clock;
use bellwether_sys::process::{self, Pid};

use super::Service;
use crate::process::tracker::{SweepResult, list_processes};
use crate::process::tree::ProcessList;
use crate::table::slot::{LeaderExit, Usage};

impl Service {
    /// Does what is due for the processes of runs.
    pub(super) fn track(&mut self) {
        let now = clock::mono();
        self.cgroups.handle_timeout(now);
        if self.tracker.is_sample_due(now) {
            let before = clock::thread_time();
            self.sample();
            self.tracker.sampled(clock::thread_time() - before, clock::mono());
            self.apply_effects();
        }
        if self.tracker.is_sweep_due(clock::mono()) {
            let before = clock::thread_time();
            let list = self.list_processes();
            self.restart_grace_periods();
            let has_survivors = match list {
                Ok(list) => {
                    let list = list.as_ref();
                    let has_runs = self.sweep_runs(list);
                    let has_orphans = self.sweep_orphans(list);
                    let has_leftovers = self.sweep_leftovers(list);
                    has_runs || has_orphans || has_leftovers
                }
                // Probably the descriptors are used up. Ending the groups of runs frees some.
                Err(why) => {
                    log::error!(why:%; "cannot list the processes of runs");
                    for (run, result) in self.signal_runs(None) {
                        self.report_refusal(run, result);
                    }
                    true
                }
            };
            self.tracker.swept(clock::thread_time() - before, clock::mono(), has_survivors);
            self.apply_effects();
        }
    }

    /// SIGTERM waits for a sweep, which may take longer than a grace period on a busy machine.
    pub(super) fn restart_grace_periods(&mut self) {
        let now = clock::mono();
        for run in self.tracker.awaiting_sigterm() {
            self.table.restart_grace(run, now);
        }
    }

    /// Passes the end of the first process of `run` to the table.
    pub(super) fn leader_reaped(&mut self, run: RunId, end: LeaderExit) {
        let end = if self.units.has(run) { self.unit_ended(run, end) } else { end };
        if let Some(how) = self.memory_failure(run, end.status) {
            self.table.mark_abnormal_end(run, how, clock::now());
        }
        self.table.reaped(run, end.with_usage(self.usage_of(run)), clock::now());
        // The run waits for its output first, and the number of its session may be reused by then.
        if self.table.kills_leftovers.contains(&run)
            && let Some(tracked) = self.tracker.get_mut(run)
        {
            tracked.tree.forget_reusable_keys();
        }
    }

    /// Why the kernel has killed a process in the cgroup of `run`, if it has for lack of memory.
    /// This does not count if the run has no limit and its leader has succeeded.
    fn memory_failure(&self, run: RunId, status: ExitStatus) -> Option<AbnormalEnd> {
        let has_limit = self.tracker.get(run)?.memory_limit.is_some();
        if !has_limit && status == ExitStatus::Code(0) {
            return None;
        }
        let cgroup = self.cgroup_of(run)?;
        let [limit_hits, kills] = cgroup.counters("memory.events", ["oom", "oom_kill"]);
        if kills == 0 {
            None
        } else if has_limit && limit_hits > 0 {
            Some(AbnormalEnd::MemoryLimit)
        } else {
            Some(AbnormalEnd::OutOfMemory)
        }
    }

    /// Passes the processes of a run that has ended to the leftovers.
    pub(super) fn release_processes(&mut self, run: RunId) {
        let Some(tracked) = self.tracker.remove(run) else { return };
        if tracked.has_cgroup {
            self.cgroups.release(run, clock::mono());
        }
        if self.leftovers.ended(run, tracked) {
            self.tracker.request_sweep();
        }
    }

    fn list_processes(&self) -> io::Result<Option<ProcessList>> {
        let policy = &self.policy;
        let may_be_orphan = |pid: Pid| {
            !self.orphans.is_empty()
                && process::owner(pid).is_ok_and(|uid| policy.trusts_mark_of(pid, uid))
        };
        let rights = policy.rights();
        rights.as_root(|| list_processes(&self.cgroups, &may_be_orphan, rights.is_privileged()))
    }

    /// Signals the runs that must end, and ends those without a process. Returns whether one of
    /// them has a process left.
    fn sweep_runs(&mut self, list: Option<&ProcessList>) -> bool {
        let mut has_survivors = false;
        for (run, result) in self.signal_runs(list) {
            self.report_refusal(run, result);
            if result.is_alive {
                has_survivors = true;
                continue;
            }
            if let Some(serial) = self.children.serial_of_run(run) {
                self.read_output(serial);
            }
            self.table.all_gone(run, self.usage_of(run), clock::now());
        }
        has_survivors
    }

    /// Sends the signals that are due to the runs that must end.
    fn signal_runs(&mut self, list: Option<&ProcessList>) -> Vec<(RunId, SweepResult)> {
        let mut results = Vec::new();
        for (run, tracked) in self.tracker.iter_mut() {
            if tracked.is_ending() {
                let has_unreaped_leader = self.children.has_unreaped_leader(run);
                let result = tracked.sweep(run, list, has_unreaped_leader, &self.cgroups);
                results.push((run, result));
            }
        }
        results
    }

    /// Reports once for each run that the launcher may not signal it.
    fn report_refusal(&mut self, run: RunId, result: SweepResult) {
        let Some(errno) = result.refusal else { return };
        let is_new = self.table.signal_refused(run, errno, clock::now());
        if is_new {
            let why = io::Error::from_raw_os_error(errno);
            log::error!(
                run:%, why:%;
                "cannot end a run; it stays open until its processes have ended"
            );
            self.table.report_resisting(run, errno);
        }
    }

    fn sweep_leftovers(&mut self, list: Option<&ProcessList>) -> bool {
        self.leftovers.sweep(list, &self.cgroups, clock::mono(), |reply| {
            if let Some(link) = &mut self.link
                && link.is_ready()
            {
                link.push(&reply);
            }
        })
    }

    /// Measures the resident memory of the runs, and enforces the limits that no cgroup does.
    fn sample(&mut self) {
        let needs_list = self.tracker.iter_mut().any(|(_, tracked)| tracked.is_polled());
        let list = if needs_list { self.list_processes().unwrap_or(None) } else { None };
        for (run, tracked) in self.tracker.iter_mut() {
            let cgroup = if tracked.has_cgroup { self.cgroups.of(run) } else { None };
            let bytes = if let Some(cgroup) = cgroup {
                // `memory.peak` would include every file that the run has read or written.
                cgroup.counters("memory.stat", ["anon", "file_mapped"]).iter().sum()
            } else if tracked.is_polled()
                && self.children.has_unreaped_leader(run)
                && let Some(list) = &list
            {
                let members = tracked.find(list, true);
                members.iter().map(|member| process::resident(member.pid, &member.stat)).sum()
            } else {
                continue;
            };
            tracked.max_rss_bytes = tracked.max_rss_bytes.max(bytes);
            if tracked.is_polled() && tracked.memory_limit.is_some_and(|limit| bytes > limit) {
                self.table.mark_abnormal_end(run, AbnormalEnd::MemoryLimit, clock::now());
            }
        }
    }

    fn usage_of(&self, run: RunId) -> Usage {
        let mut usage = Usage::default();
        if let Some(cgroup) = self.cgroup_of(run) {
            let [cpu_us] = cgroup.counters("cpu.stat", ["usage_usec"]);
            usage.cpu_ms = cpu_us / 1_000;
        }
        if let Some(tracked) = self.tracker.get(run) {
            usage.max_rss_bytes = tracked.max_rss_bytes;
        }
        usage
    }

    fn cgroup_of(&self, run: RunId) -> Option<Cgroup> {
        if self.tracker.get(run)?.has_cgroup { self.cgroups.of(run) } else { None }
    }
}
