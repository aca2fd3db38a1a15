//! Which due time of its parent a fire of a child follows.
//!
//! A pending fire has an [`Origin`] from the start. A manual run of a child, or the rerun of a
//! skipped one, finds its origin in the history of the parent.

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Catchup, Feature, ParentOn, RunOn, SpecReader};

use super::{Job, RecordedSkip};
use crate::store::State;
use crate::store::record::inputs::Inputs;
use crate::store::record::step::{FirstDecision, ParentResult, Step};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::FireKind;

/// The due time of a parent job that a fire of its child follows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Origin {
    /// The due time of the parent. If the parent is itself a child, this is the due time of the
    /// first job in the chain of parents.
    pub due: Wall,
    /// The nodes of the parent that the child follows, in ascending order.
    pub nodes: Vec<NodeId>,
    /// The kind of the child's fire.
    pub kind: FireKind,
    /// Whether the child's fire starts nothing and is only recorded as missed. A rerun can then
    /// start it.
    pub is_missed: bool,
    /// The results on `nodes` so far. `None` by the rules before `Feature::Steps`, where they are
    /// all successes.
    pub step: Option<Step>,
}

// A snapshot stores the other fields separately, because older schemas lack them.
fields!(Origin { due, nodes, ..Self::default() } check Origin::check);

impl Origin {
    /// Whether the parent has ended on all `nodes`.
    pub(crate) fn is_complete(&self) -> bool {
        self.step.as_ref().is_none_or(|step| step.results.len() >= self.nodes.len())
    }

    /// Whether none of the results so far starts `child`, so that its fire is only recorded.
    pub(crate) fn starts_nothing(&self, child: &Job) -> bool {
        let Some(Step { results, .. }) = &self.step else { return self.is_missed };
        let on = child.parent_on();
        if child.runs_on_parent() {
            return !results.iter().any(|(_, result)| result.starts(on));
        }
        !ParentResult::start_barrier(results, on)
    }

    /// Whether `child` misses no work without this fire. As a miss, it would raise an alert, and
    /// its rerun would follow an older due time of the parent once more.
    pub(crate) fn is_only_record(&self, child: &Job) -> bool {
        !self.is_missed && self.starts_nothing(child)
    }

    /// Whether the fire of `child` can be claimed. A barrier has a fire before all results only
    /// after an edit, and waits for them.
    pub(crate) fn is_ready_for(&self, child: &Job) -> bool {
        child.runs_on_parent() || self.is_complete()
    }

    /// Whether the claim of this fire would start a run of `child` now.
    pub fn starts_now(&self, child: &Job) -> bool {
        self.is_ready_for(child) && !self.starts_nothing(child)
    }

    /// Whether the oldest form in a snapshot has all its fields.
    pub(in crate::store) fn is_plain(&self) -> bool {
        self.kind == FireKind::Ordinary && !self.is_missed && self.step.is_none()
    }

    fn check(&self) -> Result<(), &'static str> {
        if self.nodes.is_sorted_by(|a, b| a < b) { Ok(()) } else { Err("list of nodes") }
    }
}

impl State {
    /// Finds a due time in the history of the parent that starts `child`. Without `skip`, this is
    /// the newest one. With `skip`, it is the one that the child's skipped fire was meant to
    /// follow, or else the newest one before the skip.
    pub fn last_origin(&self, child: &Job, skip: Option<&RecordedSkip>) -> Option<Origin> {
        let parent = self.job_named(&child.timing.parent)?;
        if !self.supports(Feature::Inputs) {
            return None;
        }
        if let Some(due) = skip.and_then(|entry| self.due_time_of_skip(parent, entry)) {
            if self.due_has_steps(parent, &due) {
                return self.origin_in_history(child, child.parent_on(), parent, &due);
            }
            let follow_up =
                self.follow_up_of(parent, &due).or_else(|| self.former_follow_up(parent, &due));
            if let Some(follow_up) = follow_up {
                return Some(follow_up.origin);
            }
        }
        for due in parent.ended_due_times() {
            if let Some(entry) = skip
                && due.last_record() > entry.index
                && due.finished() > Some(entry.wall)
            {
                continue;
            }
            if self.due_has_steps(parent, &due) {
                // A user may try out a job for failures although its parent has never failed.
                let on = match child.parent_on() {
                    ParentOn::Failure if skip.is_none() => ParentOn::Always,
                    on => on,
                };
                if let Some(origin) = self.origin_in_history(child, on, parent, &due) {
                    return Some(origin);
                }
            } else if let Some(follow_up) = self.follow_up_of(parent, &due)
                && !follow_up.origin.is_missed
            {
                return Some(follow_up.origin);
            }
        }
        None
    }

    /// The nodes on which the ended `due` of `parent` starts `child`, if that had `parent_on = on`.
    fn origin_in_history(
        &self,
        child: &Job,
        on: ParentOn,
        parent: &Job,
        due: &DueTime<'_>,
    ) -> Option<Origin> {
        let mut results = self.results_of(parent, due);
        if child.runs_on_parent() {
            results.retain(|(_, result)| result.starts(on));
        }
        if !ParentResult::start_barrier(&results, on) {
            return None;
        }
        let nodes = results.iter().map(|&(node, _)| node).collect();
        let fire = due.first_execution()?.group;
        let step = Some(Step { fire, original: parent.original_of(due), results });
        Some(Origin { due: parent.due_for_children(due), nodes, step, ..Origin::default() })
    }

    /// [`State::fire_has_steps`] for the fires of `due`.
    pub fn due_has_steps(&self, job: &Job, due: &DueTime<'_>) -> bool {
        due.first_execution().is_some_and(|first| self.fire_has_steps(job, first.group))
    }

    /// Finds the due time of `parent` that `entry`, a skip of its child, was meant to follow.
    /// Returns `None` if the history no longer has it.
    fn due_time_of_skip<'a>(&self, parent: &'a Job, entry: &RecordedSkip) -> Option<DueTime<'a>> {
        let end = entry.skip.parent?;
        if !self.supports(Feature::OwedWork) {
            return None;
        }
        parent.ended_due_times().find(|due| due.has_record(end))
    }

    /// Whether `node` was removed, and no other node does its part of the work of `job`.
    pub(in crate::store) fn is_gone(&self, job: &Job, node: NodeId) -> bool {
        job.facts.per_node
            && self.member(node).is_none()
            && self.supports(Feature::OwedWork)
            && !self.is_reinstalled(node)
    }

    /// Whether the host of `node` has joined again as a new node with the same name, and is not a
    /// transient worker. The host then still has to do the work of `node`.
    pub(in crate::store) fn is_reinstalled(&self, node: NodeId) -> bool {
        let successor = self.successor(node);
        successor != node && !self.is_transient(successor) && self.supports(Feature::NodeIncidents)
    }
}

impl DueTime<'_> {
    /// Whether the record at `index` has claimed or ended one of its runs.
    fn has_record(&self, index: Index) -> bool {
        self.executions().any(|it| it.group == index || it.run.record == index)
    }
}

impl Job {
    /// Whether the job follows its parent on each node.
    pub fn runs_on_parent(&self) -> bool {
        SpecReader::new(&self.spec).run_on().get() == RunOn::Parent
    }

    /// Whether the job has `catchup = all`, so that the success of one due time does not make up
    /// for another due time.
    pub fn catches_up_all(&self) -> bool {
        SpecReader::new(&self.spec).catchup().try_get() == Some(Catchup::All)
    }

    /// Returns the time for which the original of the rerun `run` was scheduled, as in
    /// [`DueTime::scheduled_for`]. Returns `None` if the history has no such original fire.
    pub(crate) fn original_time(&self, run: RunId) -> Option<Wall> {
        match self.repeat_of(run.group).map(|repeat| repeat.original) {
            Some(FirstDecision::Fire(group)) => self.past.as_ref()?.history.scheduled_for(group),
            Some(FirstDecision::Skip(_) | FirstDecision::Absent) => None,
            None => self.due_time_of(run).map(|due| due.scheduled_for()),
        }
    }

    /// The due time that `run` belongs to.
    pub fn due_time_of(&self, run: RunId) -> Option<DueTime<'_>> {
        self.due_times().find(|due| due.executions().any(|it| it.id() == run))
    }

    /// The inputs of the oldest fire of `due` that has any.
    pub fn inputs_of(&self, due: &DueTime<'_>) -> Option<&Inputs> {
        due.executions().find_map(|execution| self.inputs(execution.group))
    }

    /// The newest results of the parent that the fires of `due` have followed.
    pub(crate) fn step_of(&self, due: &DueTime<'_>) -> Option<Step> {
        let mut steps = due.fires().filter_map(|fire| self.inputs(fire[0].execution.group)?.step());
        if !self.runs_on_parent() {
            return steps.last().cloned();
        }
        let mut joined = steps.next()?.clone();
        for &(node, result) in steps.flat_map(|step| &step.results) {
            joined.set_result(node, result);
        }
        Some(joined)
    }

    /// The due time of the parent that `due` follows, if that is known.
    pub fn parent_due_of(&self, due: &DueTime<'_>) -> Option<Wall> {
        self.inputs_of(due)?.parent_due
    }

    /// Returns the time that the children of this job follow after `due`. That is the due time of
    /// the first job in the chain of parents, which may be this job.
    pub fn due_for_children(&self, due: &DueTime<'_>) -> Wall {
        self.parent_due_of(due).unwrap_or(due.scheduled_for())
    }

    /// Whether a rerun that is due at `at` and has these `inputs` may repeat `due`.
    pub fn may_repeat(
        &self,
        due: &DueTime<'_>,
        at: Option<Second>,
        inputs: Option<&Inputs>,
    ) -> bool {
        if at != Some(due.at) {
            return false;
        }
        let Some(inputs) = inputs else { return true };
        if let Some(repeat) = inputs.repeats() {
            return repeat.original == self.original_of(due);
        }
        match (self.parent_due_of(due), inputs.parent_due) {
            (Some(of_due_time), Some(of_rerun)) => of_due_time == of_rerun,
            (None, _) | (_, None) => true,
        }
    }
}
