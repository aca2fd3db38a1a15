//! Compares the recorded end of each run with the launcher's data.

use bellwether_base::exec::order::{EndCause, ExitStatus, ListedRun as Known};
use bellwether_base::ident::RunId;
use bellwether_job::Concurrency;
use bellwether_scheduler::store::{Ending, FinalState, Finished, Reason};

use super::{Oracle, is_given_up};
use crate::tests::launcher::{Launcher, Launchers};

impl Oracle {
    /// Whether `run` has ended.
    pub(crate) fn has_ended(&self, run: RunId) -> bool {
        self.ended.contains_key(&run)
    }

    /// How `run` has ended.
    pub(crate) fn ending(&self, run: RunId) -> Option<&Ending> {
        self.ended.get(&run)
    }

    /// Checks a late report about a run that was given up: it must be correct.
    pub(super) fn told_late(&mut self, finished: &Finished, launchers: &dyn Launchers) {
        let counts = self.counts;
        let before = self.ended.remove(&finished.run).expect("it was given up");
        self.finished(finished, launchers);
        self.ended.insert(finished.run, before);
        if finished.ending.end == FinalState::Missed {
            self.missed_late.insert(finished.run);
        }
        assert!(self.told_late.insert(finished.run), "{} was reported before", finished.run);
        self.counts = counts;
    }

    pub(super) fn finished(&mut self, finished: &Finished, launchers: &dyn Launchers) {
        self.counts.ends += 1;
        let Finished { run, ending, .. } = finished;
        let before = self.ended.insert(*run, *ending);
        assert_eq!(before, None, "{run} has ended before");
        assert_ne!(ending.reason, Some(Reason::Untraceable), "{run}");
        let launcher = launchers.launcher_of(run.node);
        let instance = launcher.started.get(run);
        let known = launcher.ends.get(run);
        let is_failure = ending.end == FinalState::Failed;
        assert!(!is_failure || !self.has_skip_code(*run, ending), "{run} has had nothing to do");
        match ending.end {
            _ if matches!(ending.reason, Some(Reason::Overlap | Reason::Hindered(_))) => {
                let spec = self.spec_of(*run);
                assert_eq!(spec.concurrency, Concurrency::Replace, "{run} may wait for ever");
                assert!(self.turns.is_queued(*run), "{run} has left the queue");
            }
            FinalState::Missed => {
                self.counts.missed += 1;
                assert_eq!(instance, None, "{run} is recorded as missed, but was started");
            }
            FinalState::Skipped if ending.reason == Some(Reason::Killed) => {
                self.counts.dropped += 1;
                let is_wanted = self.killed.contains(run) || self.edits.withdrawn.contains(run);
                assert!(is_wanted, "{run} was not killed by a user");
                assert_eq!(instance, None, "{run} is recorded as skipped, but was started");
            }
            FinalState::Skipped if ending.reason == Some(Reason::Edited) => {
                assert!(self.may_be_refused(*run) && instance.is_none(), "{run} is allowed");
            }
            FinalState::Skipped if ending.reason == Some(Reason::SkipCode) => {
                self.counts.idle += 1;
                let status = match known {
                    Some(Known::Ended(exit)) if exit.cause == EndCause::Own => Some(exit.status),
                    _ => launcher.orphan_ends.get(run).copied(),
                };
                assert_eq!(status, ending.exit_code.map(ExitStatus::Code), "{run}");
                assert!(self.has_skip_code(*run, ending), "{run} has had work");
            }
            FinalState::Skipped => {
                self.counts.dropped += 1;
                assert_eq!(
                    ending.reason,
                    Some(Reason::JobDeleted),
                    "{run}: overlap is decided with the claim"
                );
                assert!(run.attempt > 1, "{run}: what is claimed goes on without its job");
                assert_eq!(instance, None, "{run} is recorded as skipped, but was started");
                let of_job = self.state.jobs_by_name().any(|job| job.execution(*run).is_some());
                assert!(!of_job, "{run}: its job is there");
            }
            // The simulation of the cluster checks whether the run was given up too early, because
            // it knows the network.
            FinalState::Lost if is_given_up(ending) => self.counts.lost += 1,
            FinalState::Lost => {
                self.counts.lost += 1;
                let holder = instance.filter(|&&own| launcher.instance() == Some(own));
                assert_eq!(holder, None, "{run} is recorded as lost, but its launcher is running");
            }
            FinalState::Succeeded
            | FinalState::Failed
            | FinalState::Killed
            | FinalState::TimedOut
                if self.is_of_orphan(finished, launcher) => {}
            FinalState::Succeeded
            | FinalState::Failed
            | FinalState::Killed
            | FinalState::TimedOut => match known {
                Some(Known::Ended(exit)) => {
                    let end = match (exit.cause, exit.status) {
                        (EndCause::TimedOut, _) => FinalState::TimedOut,
                        (EndCause::Killed, _) => FinalState::Killed,
                        (EndCause::Own, ExitStatus::Code(code))
                            if self.spec_of(*run).exit_meanings().success.contains(code) =>
                        {
                            FinalState::Succeeded
                        }
                        (EndCause::Own, ExitStatus::Code(_) | ExitStatus::Signal(_)) => {
                            FinalState::Failed
                        }
                    };
                    assert_eq!((end, exit.started), (ending.end, ending.started), "{run}");
                    let is_wanted = self.killed.contains(run) || launcher.stopped.contains(run);
                    assert!(end != FinalState::Killed || is_wanted, "{run} was killed by nobody");
                    assert_eq!(finished.tail, exit.tail, "{run}");
                }
                Some(Known::Failed(_)) => assert_eq!(ending.end, FinalState::Failed, "{run}"),
                Some(Known::Running(..)) => unreachable!("is no end"),
                Some(Known::Explained(..) | Known::EndedAbnormally(..)) => {
                    unreachable!("the simulated launcher does not say that")
                }
                None => {
                    assert_eq!(
                        ending.end,
                        FinalState::Failed,
                        "{run} ended, but no launcher has seen this"
                    );
                    assert_eq!(instance, None, "{run} failed to start and was started");
                }
            },
        }
    }

    fn has_skip_code(&self, run: RunId, ending: &Ending) -> bool {
        ending.exit_code.is_some_and(|code| self.spec_of(run).skip_codes.contains(code))
    }

    /// Whether this is the end of a process whose launcher had died, as the kernel has told it.
    fn is_of_orphan(&self, finished: &Finished, launcher: &Launcher) -> bool {
        let Finished { run, ending, .. } = finished;
        let status = match launcher.orphan_ends.get(run) {
            Some(ExitStatus::Code(code)) => (Some(*code), None),
            Some(ExitStatus::Signal(signal)) => (None, Some(*signal)),
            None => return false,
        };
        status == (ending.exit_code, ending.signal)
            && match ending.end {
                FinalState::Succeeded => status.0 == Some(0),
                FinalState::Failed => status.0 != Some(0),
                FinalState::Killed => self.killed.contains(run) || launcher.stopped.contains(run),
                FinalState::TimedOut => self.spec_of(*run).timeout.is_some(),
                FinalState::Lost | FinalState::Skipped | FinalState::Missed => false,
            }
    }
}
