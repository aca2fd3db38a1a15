//! The success of a parent job that a fire of its child follows.
//!
//! A child needs the success of its parent on all nodes, except those that were removed. A due time
//! of the parent that a rerun can still complete decides nothing. If nobody would look for that,
//! because its other runs were waived, the child is missed.

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::{Job, RecordedSkip};
use crate::job::{Feature, RunOn, SpecReader};
use crate::store::State;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::inputs::{Inputs, Original};
use crate::store::record::{Ending, FinalState, Reason, SkipReason};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Fire, FireKind};

/// A due time of a parent job that has succeeded.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Origin {
    /// The due time. A parent that runs after another job has none, and passes on that job's.
    pub due: Wall,
    /// The nodes on which it has succeeded, in order.
    pub nodes: Vec<NodeId>,
    /// The kind of the fire that follows it.
    pub kind: FireKind,
    /// Whether that fire is only recorded as missed, so that a rerun can start it.
    pub is_missed: bool,
}

// Older schemas lack the other fields, so they have an entry of their own in a snapshot.
fields!(Origin { due, nodes, ..Self::default() } check Origin::check);

impl Origin {
    fn check(&self) -> Result<(), &'static str> {
        if self.nodes.is_sorted_by(|a, b| a < b) { Ok(()) } else { Err("list of nodes") }
    }
}

/// What a due time of a parent job means for its children.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct Sequel {
    pub(in crate::store) origin: Origin,
    /// Whether the due time has succeeded, without an exception for any node.
    pub(in crate::store) is_success: bool,
    /// Whether the children have followed it before, so that only further nodes have work.
    pub(in crate::store) is_addition: bool,
    /// The nodes for which the children were recorded as missed, because the others had waived it.
    pub(in crate::store) missed_on: Vec<NodeId>,
    /// Its first claim, if a rerun has given a node its first success. The children may have
    /// followed since then, while that node was removed.
    completed_since: Option<Index>,
}

impl Sequel {
    /// What `child` has to follow: nothing that a rerun of its missed due time does already.
    pub(super) fn origin_for(&self, state: &State, child: &Job) -> Option<Origin> {
        let mut origin = self.origin.clone();
        let mut is_addition = self.is_addition;
        if !self.missed_on.is_empty()
            && let Some(due) = state.passed_over(child, origin.due)
            && (due.is_open() || due.is_done())
        {
            is_addition = true;
            origin.nodes.retain(|node| !self.missed_on.contains(node));
        }
        let has_followed = |due: &DueTime<'_>| {
            due.first_execution().is_some_and(|first| Some(first.group) > self.completed_since)
                && child.parent_due_of(due) == Some(self.origin.due)
                && (due.is_open() || due.is_done())
        };
        if self.completed_since.is_some()
            && let Some(due) = child.due_times().find(has_followed)
        {
            is_addition = true;
            origin.nodes.retain(|node| due.executions().all(|it| it.run.node != *node));
        }
        let has_work = !is_addition || child.runs_on_parent() && !origin.nodes.is_empty();
        has_work.then_some(origin)
    }
}

impl State {
    /// The success of the parent of `child` that `skip` was meant to follow, or else the newest one
    /// before it; without `skip`, the newest one in the history.
    pub fn last_origin(&self, child: &Job, skip: Option<&RecordedSkip>) -> Option<Origin> {
        let parent = self.job_named(&child.timing.parent)?;
        if !self.supports(Feature::Inputs) {
            return None;
        }
        if let Some(end) = skip.and_then(|entry| entry.skip.parent)
            && self.supports(Feature::OwedWork)
            && let Some(due) = parent.ended_due_times().find(|due| due.has_record(end))
            && let Some(sequel) =
                self.sequel_of(parent, &due).or_else(|| self.former_sequel(parent, &due))
        {
            return Some(sequel.origin);
        }
        let is_before = |due: &DueTime<'_>| {
            let Some(&RecordedSkip { index, wall, .. }) = skip else { return true };
            due.last_record() <= index || due.finished() <= Some(wall)
        };
        let earlier = parent.ended_due_times().filter(is_before);
        let mut origins = earlier.filter_map(|due| Some(self.sequel_of(parent, &due)?.origin));
        origins.find(|origin| !origin.is_missed)
    }

    /// The due time of `child` that was recorded instead of following its parent's `parent_due`,
    /// because of a pause, or because that was waived on a node.
    pub fn passed_over<'a>(&self, child: &'a Job, parent_due: Wall) -> Option<DueTime<'a>> {
        child.due_times().find(|due| match due.skip {
            Some(entry) => {
                entry.skip.reason == SkipReason::Hindered(Hindrance::Pause)
                    && self.last_origin(child, Some(entry)).is_some_and(|it| it.due == parent_due)
            }
            None => {
                let reason = due.first_execution().and_then(|it| it.run.outcome()?.reason);
                reason == Some(Reason::Hindered(Hindrance::PartialParent))
                    && child.parent_due_of(due) == Some(parent_due)
            }
        })
    }

    /// The newest due time of `parent` that has succeeded on some nodes, and whose children wait
    /// for a rerun on the others.
    pub fn awaited_due_time<'a>(&self, parent: &'a Job) -> Option<DueTime<'a>> {
        let has_success =
            |due: &DueTime<'_>| due.results().any(|(_, it)| it.end == FinalState::Succeeded);
        let is_awaited =
            |due: &DueTime<'_>| self.sequel_of(parent, due).is_none_or(|it| it.origin.is_missed);
        parent.ended_due_times().filter(has_success).find(is_awaited)
    }

    /// What follows `fire`, which is over and is the only one of its due time.
    pub(in crate::store) fn sequel_of_fire(&self, job: &Job, fire: &Fire) -> Option<Sequel> {
        let passed_on = job.inputs(fire.group).and_then(|inputs| inputs.parent_due);
        let due = passed_on.or(fire.due.map(Second::wall)).unwrap_or(fire.claimed);
        let mut sequel = self.sequel_of_results(job, due, fire.results())?;
        if fire.kind != FireKind::Ordinary && self.supports(Feature::OwedWork) {
            sequel.origin.kind = fire.kind.of_children();
        }
        Some(sequel)
    }

    /// What follows the rerun `fire`, which the history has just got.
    pub(in crate::store) fn sequel_of_rerun(&self, job: &Job, fire: &Fire) -> Option<Sequel> {
        let is_owed = self.supports(Feature::OwedWork);
        let done = fire.results().filter(|(_, ending)| ending.is_done()).count();
        if done == 0 || !is_owed && done < fire.targets() {
            return None;
        }
        let has_fire = |due: &DueTime<'_>| due.executions().any(|it| it.group == fire.group);
        let due = job.ended_due_times().find(has_fire)?;
        let mut sequel = self.sequel_of(job, &due)?;
        if !is_owed {
            return Some(sequel);
        }
        sequel.origin.kind = FireKind::Rerun;
        let earlier = due.without_fire(job, fire.group);
        let Some(before) = self.sequel_of(job, &earlier) else {
            let has_succeeded = |node| {
                let mut ends = earlier.executions().filter(|it| it.run.node == node);
                ends.any(|it| it.run.outcome().is_some_and(|it| it.is_done()))
            };
            // If the job has followed its own parent twice, a child may belong to either time.
            let has_twin = || {
                let is_same = |it: &DueTime<'_>| job.parent_due_of(it) == Some(sequel.origin.due);
                job.due_times().filter(is_same).nth(1).is_some()
            };
            let is_first_success = !fire.results().any(|(node, _)| has_succeeded(node));
            if job.facts.per_node && is_first_success && !has_twin() {
                sequel.completed_since = earlier.first_execution().map(|first| first.group);
            }
            return Some(sequel);
        };
        if before.origin.is_missed {
            sequel.missed_on = before.origin.nodes;
            return if sequel.origin.is_missed { None } else { Some(sequel) };
        }
        let had_success = |node: &NodeId| before.origin.nodes.contains(node);
        if !before.is_success && !fire.results().any(|(node, _)| had_success(&node)) {
            sequel.is_addition = true;
            sequel.origin.nodes.retain(|node| !had_success(node));
        }
        if sequel.origin.nodes.is_empty() { None } else { Some(sequel) }
    }

    /// The due times of `parent` that wait only for `node`, newest first, whether or not its
    /// removal is applied. Each has the index of its first claim, and the time of its end.
    pub fn settled_by_removal(
        &self,
        parent: &Job,
        node: NodeId,
    ) -> Vec<(Index, Option<Wall>, Origin)> {
        let mut settled = Vec::new();
        if !parent.facts.per_node || !self.supports(Feature::OwedWork) {
            return settled;
        }
        let is_excused = |(on, ending): &(NodeId, Ending)| {
            *on == node && !ending.is_done() && !is_waived(ending)
        };
        for due in parent.ended_due_times() {
            let results = due.results().map(|(execution, ending)| (execution.run.node, ending));
            let others = results.clone().filter(|result| !is_excused(result));
            let at = parent.due_for_children(&due);
            if results.clone().any(|result| is_excused(&result))
                && let Some(sequel) = self.sequel_of_results(parent, at, others)
                && let Some(first) = due.first_execution()
            {
                settled.push((first.group, due.finished(), sequel.origin));
            }
        }
        settled
    }

    fn sequel_of(&self, job: &Job, due: &DueTime<'_>) -> Option<Sequel> {
        let results = due.results().map(|(execution, ending)| (execution.run.node, ending));
        self.sequel_of_results(job, job.due_for_children(due), results)
    }

    /// What followed the successes of `due`, although reruns may have replaced them.
    fn former_sequel(&self, job: &Job, due: &DueTime<'_>) -> Option<Sequel> {
        let ends = due.executions().filter_map(|it| Some((it.run.node, it.run.outcome()?)));
        let successes = ends.filter(|(_, ending)| ending.end == FinalState::Succeeded);
        self.sequel_of_results(job, job.due_for_children(due), successes)
    }

    fn sequel_of_results(
        &self,
        job: &Job,
        due: Wall,
        results: impl Iterator<Item = (NodeId, Ending)>,
    ) -> Option<Sequel> {
        let mut origin = Origin { due, ..Origin::default() };
        let mut is_success = true;
        for (node, ending) in results {
            if ending.end == FinalState::Succeeded {
                origin.nodes.push(node);
            } else if is_waived(&ending) && self.supports(Feature::OwedWork) {
                origin.is_missed = true;
            } else if !ending.is_idle() && !self.is_gone(job, node) {
                return None;
            }
            is_success &= ending.is_done();
        }
        if origin.nodes.is_empty() {
            return None;
        }
        origin.nodes.sort_unstable();
        origin.nodes.dedup();
        Some(Sequel {
            origin,
            is_success,
            is_addition: false,
            missed_on: Vec::new(),
            completed_since: None,
        })
    }

    /// Whether `node` was removed, and no other node does its part of the work of `job`.
    fn is_gone(&self, job: &Job, node: NodeId) -> bool {
        job.facts.per_node && self.member(node).is_none() && self.supports(Feature::OwedWork)
    }
}

/// Whether the work of a run was not done, and nobody is told.
fn is_waived(ending: &Ending) -> bool {
    ending.end == FinalState::Skipped && !ending.is_idle() || ending.is_replaced()
}

impl DueTime<'_> {
    /// Whether the record at `index` has claimed or ended one of its runs.
    fn has_record(&self, index: Index) -> bool {
        self.executions().any(|it| it.group == index || it.run.record == index)
    }
}

impl Job {
    /// Whether the job runs on the nodes on which its parent has succeeded.
    pub fn runs_on_parent(&self) -> bool {
        SpecReader::new(&self.spec).run_on().get() == RunOn::Parent
    }

    /// The time that the original of the rerun `run` has got, if it has had a run.
    pub fn original_time(&self, run: RunId) -> Option<Wall> {
        match self.repeat_of(run.group).map(|repeat| repeat.original) {
            Some(Original::Fire(group)) => self.past.as_ref()?.history.scheduled_for(group),
            Some(Original::Skip(_) | Original::Absent) => None,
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

    /// The due time of the parent that `due` follows, if that is known.
    pub fn parent_due_of(&self, due: &DueTime<'_>) -> Option<Wall> {
        self.inputs_of(due)?.parent_due
    }

    /// The due time that the children of this job follow: that of the first job in the chain.
    pub fn due_for_children(&self, due: &DueTime<'_>) -> Wall {
        self.parent_due_of(due).unwrap_or(due.scheduled_for())
    }

    /// Whether a rerun for the second `at` with these `inputs` may be one of `due`.
    pub fn may_repeat(
        &self,
        due: &DueTime<'_>,
        at: Option<Second>,
        inputs: Option<&Inputs>,
    ) -> bool {
        if at != Some(due.at) {
            return false;
        }
        if let Some(repeat) = inputs.and_then(Inputs::repeats) {
            return repeat.original == self.original_of(due);
        }
        let both = self.parent_due_of(due).zip(inputs.and_then(|it| it.parent_due));
        both.is_none_or(|(own, other)| own == other)
    }
}
