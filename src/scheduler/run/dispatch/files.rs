//! Holds back the runs of jobs from files until their node has shown what the files say now.
//!
//! The files may have changed while the agent was stopped. The journal does not tell whether an
//! earlier leader has stored them, so each leader waits once for each start of a node, which
//! delivers its files in every session. A run that was claimed with an outdated definition is
//! missed, as if its node had returned too late, and is then caught up with the current one.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Boot, JobId, NodeId, RunId};
use bellwether_base::time::{Now, Second};
use bellwether_job::Spec;
use bellwether_job::node_files::Source;

use super::Dispatch;
use crate::run::launch;
use crate::store::{DueTime, FinalState, Job, Member, Record, State};

/// How far the stored jobs are known to agree with the files of the nodes.
#[derive(Debug, Default)]
pub(super) struct FileChecks {
    /// The start of each node whose files were compared, and the jobs that still differ from them.
    compared: BTreeMap<NodeId, (Boot, BTreeSet<JobId>)>,
    /// The runs that were claimed while their node was away, or its files were awaited.
    unchecked: BTreeSet<RunId>,
    /// The runs that must not be ordered any more.
    outdated: BTreeSet<RunId>,
}

impl FileChecks {
    /// The jobs that differ from the files of `member`; `None` if these are yet to be compared.
    fn differing(&self, member: &Member) -> Option<&BTreeSet<JobId>> {
        let (boot, jobs) = self.compared.get(&member.id)?;
        if *boot == member.boot { Some(jobs) } else { None }
    }

    pub(super) fn is_outdated(&self, run: RunId) -> bool {
        self.outdated.contains(&run)
    }

    pub(super) fn forget(&mut self, run: RunId) {
        self.unchecked.remove(&run);
        self.outdated.remove(&run);
    }

    pub(super) fn forget_removed_nodes(&mut self, state: &State) {
        self.compared.retain(|&node, _| state.member(node).is_some());
    }
}

impl Dispatch {
    /// Whether any job may differ from the files that `node` has read since its start.
    pub fn awaits_files(&self, state: &State, node: NodeId) -> bool {
        let Some(member) = state.member(node) else { return false };
        self.files.differing(member).is_none_or(|jobs| !jobs.is_empty())
    }

    /// Whether `job` is from a file of `node`, and may differ from it.
    pub fn awaits_file_of(&self, state: &State, job: JobId, node: NodeId) -> bool {
        let Some(member) = state.member(node) else { return false };
        self.files.differing(member).is_none_or(|jobs| jobs.contains(&job))
            && state.job_or_deleted(job).is_some_and(|job| job.source().is_some())
    }

    /// Notes that only the `differing` jobs must still be changed for the files of the registered
    /// start of `node`. The runs of the others go on.
    pub fn files_compared(
        &mut self,
        state: &State,
        node: NodeId,
        differing: BTreeSet<JobId>,
        now: Now,
    ) {
        let Some(member) = state.member(node) else { return };
        let mut runs = BTreeSet::from_iter(self.runs_of(node));
        for job in state.jobs_of_files(&member.name) {
            let is_unchecked =
                |run: &RunId| self.files.unchecked.contains(run) || self.is_untracked(*run);
            runs.extend(job.open_runs().filter(is_unchecked));
        }
        for run in runs {
            let Some(job) = state.open_run(run) else { continue };
            if differing.contains(&job) || !self.awaits_file_of(state, job, node) {
                continue;
            }
            self.files.unchecked.remove(&run);
            if is_outdated(state, job, run) {
                self.files.outdated.insert(run);
            }
            if self.phase(run).is_unsent() {
                self.checks.arm(now.mono, run);
            }
        }
        self.files.compared.insert(node, (member.boot, differing));
    }

    /// Lets each new line of a crontab among the `changes` for `node` owe what the awaited lines
    /// with the same schedule have not started, if it takes their place. A line with another
    /// command is another job, which would otherwise lose the due time without a notification.
    pub fn hand_over_due_times(&self, state: &State, node: NodeId, changes: &mut [&mut Record]) {
        let mut removed = Vec::new();
        for change in changes.iter() {
            if let Record::JobDelete { job, .. } = **change
                && self.awaits_file_of(state, job, node)
                && let Some(job) = state.job(job).filter(|job| !job.facts.disabled)
                && let Some(source) = job.source().filter(Source::is_crontab)
            {
                removed.push((job, source, self.done_until(job)));
            }
        }
        for change in changes {
            // A job that returns with misses has decided these due times.
            let Record::JobPut(put) = &mut **change else { continue };
            if removed.is_empty() || state.job_named(&put.name).is_some() {
                continue;
            }
            let file = Source::of(&put.spec);
            let former = removed.iter().filter(|(job, source, _)| {
                *job.timing == put.timing && file.as_ref() == Some(source)
            });
            if let Some(&(job, _, until)) = former.max_by_key(|(.., until)| *until) {
                put.mark = put.mark.min(Some(until));
                put.anchor = Some(job.anchor);
            }
        }
    }

    /// The time up to which `job` is decided, without its last due time if that has had no order.
    fn done_until(&self, job: &Job) -> Second {
        let last = job.decided_until;
        let has_no_order = |due: DueTime<'_>| {
            if due.is_open() {
                due.executions().all(|run| self.phase(run.id()).is_unsent())
            } else {
                due.outcome() == Some(FinalState::Missed)
            }
        };
        let mut due_times = job.due_times().filter(|due| due.at == last).peekable();
        if due_times.peek().is_some() && due_times.all(has_no_order) { last.plus(-1) } else { last }
    }

    /// Notes the new `run` if its file may have changed already. It may wait in a queue until long
    /// after the comparison.
    pub(super) fn note_if_unchecked(&mut self, state: &State, job: JobId, run: RunId) {
        let is_away = !self.is_reachable(run.node) && state.group_of(job).is_some();
        if is_away || self.awaits_file_of(state, job, run.node) {
            self.files.unchecked.insert(run);
        }
    }
}

/// Whether the file has removed or disabled `job` since `run` was claimed, or asks for another
/// process or time. A retry continues a run that has started, as it does after a reload.
fn is_outdated(state: &State, job: JobId, run: RunId) -> bool {
    if run.attempt > 1 {
        return false;
    }
    let Some(stored) = state.job(job) else { return true };
    let Some(fire) = state.fire(job, run.group) else { return false };
    let Some(claimed) = launch::run_spec(fire, run) else { return false };
    let Ok(current) = Spec::from_bytes(&stored.spec) else { return false };
    let is_rescheduled =
        current.schedule != claimed.schedule || current.timezone != claimed.timezone;
    if is_rescheduled && current.parent_job.is_empty() && !fire.trigger.is_requested() {
        return true;
    }
    let order = |spec| launch::spawn_order(state, job, run, spec);
    (current.source_disabled && !claimed.source_disabled) || order(&current) != order(&claimed)
}
