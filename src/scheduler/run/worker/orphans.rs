//! The runs whose launcher was killed.
//!
//! Their processes go on, but nobody reads their output or enforces their timeout, and the launcher
//! can't tell how they end. So the worker has each process watched from the moment the connection
//! to the launcher ends, and has the next launcher end those that take too long. A run that is
//! being ended stays open until that launcher has found no further process of it.

use std::time::Duration;

use bellwether_base::exec::order::{EndCause, ExitStatus, OrphanEnd};
use bellwether_base::ident::RunId;
use bellwether_base::time::{Mono, Now};

use super::{HeldRun, RunEvent, RunPhase, Worker, WorkerTask};

/// What is known about the processes of a run whose launcher may be gone.
#[derive(Debug, Default)]
pub(super) struct Orphan {
    /// Whether its first process has ended, and how if that is known.
    end: Option<Option<OrphanEnd>>,
    /// What the launcher that is gone had to do about the run when that process ended.
    owed: Option<RunEvent>,
    /// Whether a launcher has ended all processes that it could find.
    is_cleared: bool,
    /// Whether the launcher had no reason to end it when the connection ended.
    was_unsignalled: bool,
}

impl Worker {
    /// Handles the end of the process of `run`, which [`Worker::poll`] has returned to be watched.
    /// `end` is `None` if nobody knows how it has ended.
    pub fn process_gone(&mut self, run: RunId, end: Option<OrphanEnd>, now: Now) {
        let Some(held) = self.runs.get_mut(run) else { return };
        if let RunPhase::Running(..) = held.phase {
            // If its launcher is alive, it knows more, and says so when it is connected again.
            if held.orphan.end.is_none() {
                let has_exited = matches!(end, Some(OrphanEnd { status: ExitStatus::Code(_), .. }));
                held.orphan.owed = if has_exited && held.orphan.was_unsignalled {
                    // Nobody has cut it short, whatever kill or timeout has come meanwhile.
                    None
                } else if held.killed {
                    Some(RunEvent::Killed)
                } else if is_overdue(held, now) {
                    Some(RunEvent::TimedOut)
                } else {
                    None
                };
            }
        }
        if end.is_some() || held.orphan.end.is_none() {
            held.orphan.end = Some(end);
        }
        self.conclude_orphan(run, now);
    }

    /// Handles the report of a launcher that it has ended the processes of an orphaned run.
    pub(super) fn orphan_ended(&mut self, run: RunId, now: Now) {
        let Some(held) = self.runs.get_mut(run) else { return };
        held.orphan.is_cleared = true;
        self.conclude_orphan(run, now);
    }

    /// Ends an orphaned run if none of its processes is waited for.
    fn conclude_orphan(&mut self, run: RunId, now: Now) {
        let Some(held) = self.runs.get_mut(run) else { return };
        let RunPhase::Orphaned(.., cause) = held.phase else { return };
        let is_over = cause == EndCause::Own || held.orphan.is_cleared;
        let Some(end) = held.orphan.end.take_if(|_| is_over) else { return };
        if let Some(at) = times_out_at(held) {
            self.timeouts.remove(&(at, run));
        }
        self.step(run, RunEvent::ProcessGone(end), now);
    }

    /// Handles the end of the connection to the launcher, which may be dead.
    pub(super) fn launcher_gone(&mut self, now: Now) {
        self.launcher = None;
        let running = self.runs.iter().filter_map(|(run, held)| match held.phase {
            RunPhase::Running(_, process, _) => Some((run, process)),
            _ => None,
        });
        for (run, process) in running.collect::<Vec<_>>() {
            self.tasks.push_back(WorkerTask::Watch(run, process));
            if let Some(held) = self.runs.get_mut(run) {
                held.orphan.was_unsignalled = !held.killed && !is_overdue(held, now);
            }
        }
    }

    /// Continues with `run`, which the connected launcher does not know.
    pub(super) fn look_after_orphan(&mut self, run: RunId, now: Now) {
        let Some(held) = self.runs.get_mut(run) else { return };
        if let Some(event) = held.orphan.owed.take() {
            self.runs.kill(run);
            self.step(run, event, now);
        }
        self.limit_orphan(run);
        self.conclude_orphan(run, now);
    }

    /// Notes how long the process of `run` may take. The runs log does not have this, so the leader
    /// says it again after a restart.
    pub(super) fn learn_timeout(&mut self, run: RunId, timeout: Option<Duration>) {
        if let Some(held) = self.runs.get_mut(run) {
            held.timeout = timeout;
            self.limit_orphan(run);
        }
    }

    /// Notes when the process of `run` must end, if it is an orphan with a known timeout.
    fn limit_orphan(&mut self, run: RunId) {
        let at = self.runs.get(run).and_then(times_out_at);
        self.timeouts.extend(at.map(|at| (at, run)));
    }

    /// Has the processes ended that have run for too long.
    pub(super) fn end_late_orphans(&mut self, now: Now) {
        while let Some(&(at, run)) = self.timeouts.first().filter(|(at, _)| *at <= now.mono) {
            self.timeouts.remove(&(at, run));
            // If the launcher does not get the command, the next one does.
            if self.runs.kill(run) {
                self.step(run, RunEvent::TimedOut, now);
            }
        }
    }
}

/// Whether the timeout has passed of a run that a launcher has last reported as running.
fn is_overdue(held: &HeldRun, now: Now) -> bool {
    let RunPhase::Running(_, process, _) = held.phase else { return false };
    process.started().zip(held.timeout).is_some_and(|(at, timeout)| at + timeout <= now.mono)
}

/// When the process of an orphaned run must end. `None` if its timeout is not known.
fn times_out_at(held: &HeldRun) -> Option<Mono> {
    let RunPhase::Orphaned(process, ..) = held.phase else { return None };
    Some(process.started()? + held.timeout?)
}
