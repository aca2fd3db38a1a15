//! Runs that were given up because their node could not be reached.
//!
//! Such a run is marked as lost, and nothing waits for it any more. Its process may still be alive,
//! though, so the run is remembered until its node reports how it ended. The leader asks for this
//! report, and an operator can still have the process killed. The late report is added to the run.
//! Only a success changes its outcome, and only if no other run has taken its place.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::fires::{Execution, Killed, Run, RunState};
use super::summary::Summary;
use crate::store::record::{Ending, FinalState, Finished, Reason};
use crate::store::{State, StateChange};

/// Maximum number of remembered runs. Beyond it, the oldest is forgotten.
pub(crate) const LOST_MAX: usize = 1_000;

/// A run that was given up but may still be alive.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct Lost {
    /// The run as it was when it was given up.
    pub(in crate::store) summary: Summary,
    /// Whether an operator asked to end the run.
    pub(in crate::store) killed: bool,
}

impl Lost {
    /// The run, for display.
    pub(in crate::store) fn execution(&self) -> Execution {
        let execution = self.summary.execution();
        let killed = if self.killed { Killed::OnRequest } else { Killed::No };
        Execution { run: Run { killed, ..execution.run }, ..execution }
    }
}

impl Ending {
    /// Whether the run was given up without a report from its node, which may still have one.
    pub fn is_given_up(&self) -> bool {
        self.end == FinalState::Lost && self.has_reason_to_give_up()
    }

    /// Whether the run was given up before its node has reported a success. It then counts as both
    /// an error and a success of its job, because these counts never decrease.
    pub fn is_late_success(&self) -> bool {
        self.end == FinalState::Succeeded && self.has_reason_to_give_up()
    }

    fn has_reason_to_give_up(&self) -> bool {
        matches!(self.reason, Some(Reason::Unreachable | Reason::Forgotten | Reason::NodeRemoved))
    }
}

impl State {
    /// Every run that was given up but may still be alive, with its job, in order of run id.
    pub fn lost_runs(&self) -> impl ExactSizeIterator<Item = (RunId, JobId)> {
        self.lost.iter().map(|(&run, &job)| (run, job))
    }

    /// The job of `run` if the run was given up but may still be alive.
    pub fn lost_run(&self, run: RunId) -> Option<JobId> {
        self.lost.get(&run).copied()
    }

    /// Remembers `run`, which was just given up.
    pub(super) fn remember_lost(&mut self, id: JobId, run: RunId) {
        let (fire, at) = self.fire_of(id, run);
        let Some(execution) = fire.executions().nth(at) else { return };
        let RunState::Ended(ending) = execution.run.state else { return };
        let summary = Summary::new(&execution, &ending);
        let lost = Lost { summary, killed: execution.run.killed.ends_process() };
        let Some(job) = self.job_mut(id) else { return };
        job.past_mut().lost.push(lost);
        self.lost.insert(run, id);
        if self.lost.len() > LOST_MAX
            && let Some(&oldest) = self.lost.keys().next()
        {
            self.forget_lost(oldest);
        }
    }

    /// Applies the late report of a node about a run that was given up.
    pub(super) fn finish_lost(
        &mut self,
        finished: &Finished,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let Finished { run, ending: report, .. } = *finished;
        if report.is_given_up() {
            return StateChange::Void(None);
        }
        let Some(id) = self.lost_run(run) else { return StateChange::Void(None) };
        self.save_before(id);
        // A run from before a cluster recovery stays lost: its success would start the children,
        // which the lost records may have started already.
        let succeeds = report.end == FinalState::Succeeded
            && self.may_catch_up(run.group)
            && self.still_decides(id, run);
        let is_idle = report.is_idle() && self.supports(Feature::OwedWork);
        if (report.end.may_have_started() || is_idle)
            && let Some(job) = self.job_mut(id)
        {
            let end = if succeeds { FinalState::Succeeded } else { FinalState::Lost };
            job.past_mut().history.report_late(run, Ending { end, ..report }, index);
        }
        if succeeds {
            self.count_late_success(id, run, &report, index, wall);
        }
        self.forget_lost(run);
        StateChange::Ended(id, run)
    }

    /// Whether no retry and no rerun has taken the place of the lost `run`, or may yet do so.
    fn still_decides(&self, id: JobId, run: RunId) -> bool {
        let due = self.job(id).and_then(|job| job.due_time_of(run));
        due.is_some_and(|due| due.rests_on(run)) && self.owed_retry(run).is_none()
    }

    /// Counts the late success of `run`, sets the job's status and starts its children. If the fire
    /// is still open, the status is left to its end.
    fn count_late_success(
        &mut self,
        id: JobId,
        run: RunId,
        report: &Ending,
        index: Index,
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        let name = job.name.clone();
        let mut status = job.counts().status;
        let has_steps = self.fire_has_steps(job, run.group);
        let mut follow_up = None;
        let mut done = None;
        if let Some(due) = job.due_time_of(run).filter(|due| !due.is_open()) {
            done = due.success().map(|_| due.at);
            follow_up = self.follow_up_of_late_success(job, &due, run.group);
            if job.last_judged_due() == Some(due.at) {
                status = due.verdict().unwrap_or(status);
            }
        }
        let Some(job) = self.job_mut(id) else { return };
        let past = job.past_mut();
        past.count(run.group, report, Some(wall));
        past.counts.status = status;
        self.note_successes(id, run.group, wall);
        if let Some(at) = done {
            self.one_offs.note_success(&name, at);
        }
        if has_steps {
            self.pass_on_late_success(id, run, wall);
        } else if let Some(follow_up) = follow_up {
            self.follow(&name, &follow_up, index, index, wall);
        }
    }

    /// Marks a run that was given up to be ended. Returns its job; `None` if the run is not
    /// remembered.
    pub(in crate::store) fn kill_lost(&mut self, run: RunId) -> Option<JobId> {
        let id = self.lost_run(run)?;
        self.save_before(id);
        for lost in &mut self.job_mut(id)?.past_mut().lost {
            if lost.summary.id() == run {
                lost.killed = true;
            }
        }
        Some(id)
    }

    /// Forgets the lost runs of `node`, which can't report them any more.
    pub(in crate::store) fn forget_lost_of(&mut self, node: NodeId) {
        let runs: Vec<RunId> = self.lost.keys().filter(|run| run.node == node).copied().collect();
        for run in runs {
            self.forget_lost(run);
        }
    }

    fn forget_lost(&mut self, run: RunId) {
        let Some(id) = self.lost.remove(&run) else { return };
        self.save_before(id);
        if let Some(job) = self.job_mut(id) {
            job.past_mut().lost.retain(|lost| lost.summary.id() != run);
        }
        self.drop_if_over(id);
    }
}
