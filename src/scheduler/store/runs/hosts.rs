//! A due time that is over on some of its nodes, and still open on others.
//!
//! Suppose `dump` has failed on db2 and hangs on db3. The due time has no outcome yet, but db2 can
//! be rerun, and its children can go on.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, NodeId};

use super::due_times::{DueTime, Role, roles};
use super::fires::{Execution, Run};
use crate::store::{FireTrigger, Job, State};

impl Job {
    /// The run that counts on each node of `due`: the unfinished one, or else the result.
    pub fn hosts_of(&self, due: &DueTime<'_>) -> BTreeMap<NodeId, Execution> {
        let finished = self.finished_part(due);
        let mut hosts = BTreeMap::new();
        // A rerun of a job that chooses its nodes may do the undone work on another one.
        let is_rerun = self.unfinished_runs(due).any(|it| it.trigger == FireTrigger::Rerun);
        for (execution, ending) in finished.results() {
            let has_moved = is_rerun && !ending.is_done() && !self.facts.per_node;
            if !has_moved {
                hosts.insert(execution.run.node, *execution);
            }
        }
        hosts.extend(self.unfinished_runs(due).map(|it| (it.run.node, *it)));
        hosts
    }

    /// The nodes on which a run of `due` has not ended, or needs a retry.
    pub fn unfinished_nodes(&self, due: &DueTime<'_>) -> BTreeSet<NodeId> {
        self.unfinished_runs(due).map(|execution| execution.run.node).collect()
    }

    fn unfinished_runs<'a>(&self, due: &'a DueTime<'_>) -> impl Iterator<Item = &'a Execution> {
        due.executions().filter(|execution| self.is_unfinished(execution))
    }

    /// Whether `execution` has not ended, or needs a retry.
    pub(crate) fn is_unfinished(&self, execution: &Execution) -> bool {
        self.fire(execution.group).is_some_and(|fire| fire.is_unfinished(&execution.run))
    }

    /// The finished part of the open due time that the ended rerun `group` repeats.
    pub(in crate::store) fn rerun_part(&self, group: Index) -> Option<DueTime<'_>> {
        self.repeat_of(group)?;
        let due = self.due_times().find(|due| due.executions().any(|run| run.group == group))?;
        if self.fire(group).is_none() { Some(self.finished_part(&due)) } else { None }
    }

    /// `due` as if it were over, with a result only for the nodes on which it is.
    pub(crate) fn finished_part<'a>(&self, due: &DueTime<'a>) -> DueTime<'a> {
        if !due.is_open() {
            return due.clone();
        }
        let unfinished = self.unfinished_nodes(due);
        let mut part = DueTime::new(due.at, due.skip);
        for fire in due.fires() {
            let mut runs = roles(fire.to_vec(), Role::Result);
            for run in &mut runs {
                if unfinished.contains(&run.execution.run.node) {
                    run.role = Role::Superseded;
                }
            }
            part.add_fire(self, runs);
        }
        part
    }
}

impl State {
    /// Whether the nodes of `due` are rerun and caught up without waiting for each other. A rerun
    /// of a roll would wait for its turn anyway.
    pub(crate) fn has_independent_nodes(&self, job: &Job, due: &DueTime<'_>) -> bool {
        let is_independent = |group: Index| {
            self.fire_has_steps(job, group)
                && job
                    .fire(group)
                    .is_none_or(|fire| fire.per_node && !fire.runs.iter().any(Run::awaits_turn))
        };
        job.facts.per_node && due.fires().all(|fire| is_independent(fire[0].execution.group))
    }

    /// The finished nodes of the open `due`, if they need not wait for the others.
    pub fn independent_part<'a>(&self, job: &Job, due: &DueTime<'a>) -> Option<DueTime<'a>> {
        let is_independent = due.is_open() && self.has_independent_nodes(job, due);
        if is_independent { Some(job.finished_part(due)) } else { None }
    }

    /// The [`State::independent_part`] of `due`, if it lacks work.
    pub fn part_to_rerun<'a>(&self, job: &Job, due: &DueTime<'a>) -> Option<DueTime<'a>> {
        let part = self.independent_part(job, due)?;
        if part.results().all(|(_, ending)| ending.is_done()) { None } else { Some(part) }
    }
}

impl DueTime<'_> {
    /// The claim that has last opened it: no earlier fire was open at that time.
    pub(in crate::store) fn last_opened(&self) -> Index {
        let mut opened = Index(0);
        let mut closed = Index(0);
        for execution in self.executions() {
            if execution.group >= closed {
                opened = execution.group;
            }
            closed = closed.max(execution.end_record());
        }
        opened
    }
}
