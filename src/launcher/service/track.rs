//! Connects the table with the processes of its runs: their signals, their end and their memory.

use std::io;

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};
use bellwether_base::ident::RunId;
use bellwether_sys::cgroup::Cgroup;
use bellwether_sys::clock;
use bellwether_sys::process::{self, Pid};

use super::Service;
use crate::process::tracker::{TrackedRun, list_processes};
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
            self.carry_out();
        }
        if self.tracker.is_sweep_due(clock::mono()) {
            let before = clock::thread_time();
            let list = self.list_processes();
            self.restart_grace_periods();
            let has_survivors = match list {
                Ok(list) => {
                    let list = list.as_ref();
                    self.sweep(list, true) | self.sweep_orphans(list) | self.sweep_leftovers(list)
                }
                // Probably the descriptors are used up. Ending the groups of runs frees some.
                Err(why) => {
                    log::error!(why:%; "cannot list the processes of runs");
                    self.sweep(None, false);
                    true
                }
            };
            self.tracker.swept(clock::thread_time() - before, clock::mono(), has_survivors);
            self.carry_out();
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
        let is_limited = self.tracker.get(run).is_some_and(|it| it.memory_limit.is_some());
        let may_lack_memory = is_limited || end.status != ExitStatus::Code(0);
        let cgroup = if may_lack_memory { self.cgroup_of(run) } else { None };
        let lack = match cgroup.map(|it| it.counters("memory.events", ["oom", "oom_kill"])) {
            None | Some([_, 0]) => None,
            Some([hits, _]) if is_limited && hits > 0 => Some(AbnormalEnd::MemoryLimit),
            Some(_) => Some(AbnormalEnd::OutOfMemory),
        };
        if let Some(how) = lack {
            self.table.mark_abnormal_end(run, how, clock::now());
        }
        self.table.reaped(run, end.with_usage(self.usage_of(run)), clock::now());
        // The run waits for its output first, and the number of its session may be reused by then.
        if self.table.kills_leftovers.contains(&run)
            && let Some(tracked) = self.tracker.get_mut(run)
        {
            tracked.tree.forget_sessions();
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

    /// Tracks the open runs after an upgrade. The program before may have known only their leaders.
    pub(super) fn resume_tracking(&mut self, known: Vec<(RunId, TrackedRun)>) {
        let now = clock::mono();
        for (run, tracked) in known {
            self.tracker.insert(run, tracked, now);
        }
        let signalled = self.table.signalled_runs();
        for run in self.table.open_runs() {
            let (None, Some(leader)) = (self.tracker.get(run), self.children.pid_of(run)) else {
                continue;
            };
            let mut tracked = TrackedRun::new(run, leader, false, None);
            if let Some((_, signal)) = signalled.iter().find(|(other, _)| *other == run) {
                tracked.set_signalled(*signal);
            }
            self.tracker.insert(run, tracked, now);
        }
    }

    fn list_processes(&self) -> io::Result<Option<ProcessList>> {
        let policy = &self.policy;
        let may_be_orphan = |pid: Pid| {
            !self.orphans.is_empty()
                && process::owner(pid).is_ok_and(|uid| policy.is_job_user(pid, uid))
        };
        let rights = policy.rights();
        rights.as_root(|| list_processes(&self.cgroups, &may_be_orphan, rights.is_privileged()))
    }

    /// Signals the runs that must end, and ends those without a process if the sweep `may_end`
    /// runs. Returns whether one of them has a process left.
    fn sweep(&mut self, list: Option<&ProcessList>, may_end: bool) -> bool {
        let children = &self.children;
        let cgroups = &self.cgroups;
        let ending = self.tracker.iter_mut().filter(|(_, tracked)| tracked.is_ending());
        let swept = ending.map(|(run, tracked)| {
            let has_unreaped_leader = children.has_unreaped_leader(run);
            (run, tracked.sweep(Some(run), list, has_unreaped_leader, cgroups))
        });
        let swept: Vec<_> = swept.collect();
        for &(run, swept) in &swept {
            if let Some(errno) = swept.refusal
                && self.table.signal_refused(run, errno, clock::now())
            {
                let why = io::Error::from_raw_os_error(errno);
                log::error!(
                    run:%, why:%;
                    "cannot end a run; it stays open until its processes have ended"
                );
                self.table.report_resisting(run, errno);
            }
            if may_end && !swept.is_alive {
                if let Some(serial) = self.children.serial_of_run(run) {
                    self.read_output(serial);
                }
                self.table.all_gone(run, self.usage_of(run), clock::now());
            }
        }
        swept.iter().any(|(_, swept)| swept.is_alive)
    }

    fn sweep_leftovers(&mut self, list: Option<&ProcessList>) -> bool {
        self.leftovers.sweep(list, &self.cgroups, clock::mono(), |reply| {
            if let Some(link) = self.link.as_mut().filter(|it| it.greeted && it.has_room()) {
                link.push(reply);
            }
        })
    }

    /// Measures the resident memory of the runs, and enforces the limits that no cgroup does.
    fn sample(&mut self) {
        let is_polled = self.tracker.iter_mut().any(|(_, tracked)| tracked.is_polled());
        let list = is_polled.then(|| self.list_processes().ok().flatten()).flatten();
        for (run, tracked) in self.tracker.iter_mut() {
            let has_unreaped_leader = self.children.has_unreaped_leader(run);
            let cgroup = if tracked.has_cgroup { self.cgroups.of(run) } else { None };
            let bytes = match (&list, cgroup) {
                // `memory.peak` would include every file that the run has read or written.
                (_, Some(cgroup)) => {
                    cgroup.counters("memory.stat", ["anon", "file_mapped"]).iter().sum()
                }
                (Some(list), None) if tracked.is_polled() && has_unreaped_leader => tracked
                    .find(list, true)
                    .iter()
                    .map(|it| process::resident(it.pid, &it.stat))
                    .sum(),
                (_, None) => continue,
            };
            tracked.max_rss_bytes = tracked.max_rss_bytes.max(bytes);
            if tracked.is_polled() && tracked.memory_limit < Some(bytes) {
                self.table.mark_abnormal_end(run, AbnormalEnd::MemoryLimit, clock::now());
            }
        }
    }

    fn usage_of(&self, run: RunId) -> Usage {
        let [cpu_us] =
            self.cgroup_of(run).map_or([0], |it| it.counters("cpu.stat", ["usage_usec"]));
        let max_rss_bytes = self.tracker.get(run).map_or(0, |tracked| tracked.max_rss_bytes);
        Usage { cpu_ms: cpu_us / 1_000, max_rss_bytes }
    }

    fn cgroup_of(&self, run: RunId) -> Option<Cgroup> {
        if self.tracker.get(run)?.has_cgroup { self.cgroups.of(run) } else { None }
    }
}
