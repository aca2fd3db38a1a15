//! Decides whether a due time of a parent job starts its *children*, the jobs that name it as their
//! `parent_job`. The state calls this module when a parent's runs end or a node is removed; the
//! scheduler and the API call it to rerun a child, or to explain why a child waits.
//!
//! Suppose `dump` is due at 13:00 on db1 and db2. Its child `upload` has `run_on = parent`, so it
//! runs where `dump` has succeeded. Usually, both `Finished` records of `dump` report a success.
//! The second record gives `upload` a pending *fire*, one triggering of the job, and the scheduler
//! writes a `Claim` for it. We say that this fire *follows* the due time of `dump`. Its [`Origin`]
//! says what it follows: 13:00, on db1 and db2.
//!
//! If `dump` succeeds only on db1, the result depends on what happens on db2:
//!
//! | `dump` on db2 | `upload` |
//! |---|---|
//! | has nothing to do, as its `skip_codes` say | runs on db1 |
//! | fails or is missed | waits, and runs on both nodes when a rerun succeeds on db2 |
//! | fails or is missed, and db2 is then removed | runs on db1 after the removal |
//! | is skipped or replaced on purpose | is recorded as missed |
//!
//! In the last case, `upload` does not wait, because no alert would ask anyone to rerun `dump`.
//!
//! Much of this file keeps a child from doing the same work twice. If the removed db2 returns, and
//! a rerun of 13:00 succeeds there, `upload` runs only on db2. For this purpose, a *follow-up*
//! ([`FollowUp`]) holds the origin together with the facts that are needed to leave out db1.

use std::collections::BTreeSet;

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Catchup, Feature, RunOn, SpecReader};

use super::{Job, RecordedSkip};
use crate::store::State;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::inputs::{Inputs, Original};
use crate::store::record::{Ending, FinalState, Reason, SkipReason};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Fire, FireKind};

/// The due time of a parent job that a fire of its child follows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Origin {
    /// The due time of the parent. If the parent is itself a child, this is the due time of the
    /// first job in the chain of parents.
    pub due: Wall,
    /// The nodes on which the parent has succeeded, in ascending order.
    pub nodes: Vec<NodeId>,
    /// The kind of the child's fire.
    pub kind: FireKind,
    /// Whether the child's fire starts nothing and is only recorded as missed. A rerun can then
    /// start it.
    pub is_missed: bool,
}

// A snapshot stores `kind` and `is_missed` separately, because older schemas lack these fields.
fields!(Origin { due, nodes, ..Self::default() } check Origin::check);

impl Origin {
    fn check(&self) -> Result<(), &'static str> {
        if self.nodes.is_sorted_by(|a, b| a < b) { Ok(()) } else { Err("list of nodes") }
    }
}

/// A due time of a parent job whose children wait for only one node, so that removing this node
/// ends their wait.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledDueTime {
    /// The journal index of the first claim of the due time.
    pub group: Index,
    /// When the due time ended.
    pub finished: Option<Wall>,
    /// What the children follow.
    pub origin: Origin,
}

/// What a due time of a parent job means for its children: the origin of their fires, and the facts
/// from which [`FollowUp::origin_for`] tells what a child has already done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct FollowUp {
    pub(in crate::store) origin: Origin,
    /// Whether the parent has succeeded or had nothing to do on every node. This is false if the
    /// run on a node was skipped or replaced on purpose, or is ignored because the node was
    /// removed.
    pub(in crate::store) is_success: bool,
    /// Whether the children have already followed this due time. If so, `origin` names only the
    /// nodes on which the parent has succeeded since.
    pub(in crate::store) is_addition: bool,
    /// The nodes on which the parent had already succeeded when its children were recorded as
    /// missed, because its other runs were skipped or replaced. A rerun of a child's missed fire
    /// covers these nodes.
    pub(in crate::store) missed_on: Vec<NodeId>,
    /// If this is set, a child may have followed the due time already, in a fire that was claimed
    /// after this journal index. It is set in two cases:
    ///
    /// - A rerun has given a node its first success. The child may have run while that node was
    ///   removed. The index is that of the first claim of the due time, or of the last backfill,
    ///   whose results the child still has to follow.
    /// - A lost run turns out to have succeeded. The index is that of the claim of this run.
    completed_since: Option<Index>,
    /// Whether the due time is complete because a lost run turns out to have succeeded. Such a late
    /// success does not repeat a child that has already followed the due time and failed. A rerun
    /// of the parent does.
    is_late: bool,
}

impl FollowUp {
    /// Returns the origin for a new fire of `child`. It leaves out the nodes that `child` has
    /// already covered for this due time, for example in a rerun. Returns `None` if nothing is left
    /// to do.
    pub(super) fn origin_for(&self, state: &State, child: &Job) -> Option<Origin> {
        let mut origin = self.origin.clone();
        let mut is_addition = self.is_addition;
        if !self.missed_on.is_empty()
            && let Some(due) = state.missed_follow_up(child, origin.due)
            && due.is_open_or_done()
        {
            is_addition = true;
            origin.nodes.retain(|node| !self.missed_on.contains(node));
        }
        if let Some(due) = self.followed_meanwhile(child) {
            is_addition = true;
            origin.nodes.retain(|node| due.executions().all(|it| it.run.node != *node));
        }
        // A success on further nodes matters only to a child that runs on the nodes of its parent.
        if is_addition && (!child.runs_on_parent() || origin.nodes.is_empty()) {
            return None;
        }
        Some(origin)
    }

    /// Finds the due time of `child` that has already followed this origin, after the claim at
    /// `completed_since`. It must be open or done, unless `is_late` is set.
    fn followed_meanwhile<'a>(&self, child: &'a Job) -> Option<DueTime<'a>> {
        let since = self.completed_since?;
        child.due_times().find(|due| {
            due.first_execution().is_some_and(|first| first.group > since)
                && child.parent_due_of(due) == Some(self.origin.due)
                && (self.is_late || due.is_open_or_done())
        })
    }

    /// Reduces this follow-up to what the rerun `fire` has added. `before` is the follow-up of the
    /// same due time without that rerun. Returns `None` if nothing is left for the children.
    fn without(mut self, before: Self, fire: &Fire) -> Option<Self> {
        if before.origin.is_missed {
            if self.origin.is_missed {
                return None;
            }
            self.missed_on = before.origin.nodes;
            return Some(self);
        }
        let had_succeeded = &before.origin.nodes;
        let repeats_success = fire.results().any(|(node, _)| had_succeeded.contains(&node));
        if !before.is_success && !repeats_success {
            self.is_addition = true;
            self.origin.nodes.retain(|node| !had_succeeded.contains(node));
        }
        if self.origin.nodes.is_empty() { None } else { Some(self) }
    }
}

impl State {
    /// Finds a success of the parent of `child` in the history. Without `skip`, this is the newest
    /// success. With `skip`, it is the success that the child's skipped fire was meant to follow,
    /// or else the newest success before the skip.
    pub fn last_origin(&self, child: &Job, skip: Option<&RecordedSkip>) -> Option<Origin> {
        let parent = self.job_named(&child.timing.parent)?;
        if !self.supports(Feature::Inputs) {
            return None;
        }
        if let Some(entry) = skip
            && let Some(origin) = self.origin_of_skip(parent, entry)
        {
            return Some(origin);
        }
        for due in parent.ended_due_times() {
            if let Some(entry) = skip
                && due.last_record() > entry.index
                && due.finished() > Some(entry.wall)
            {
                continue;
            }
            if let Some(follow_up) = self.follow_up_of(parent, &due)
                && !follow_up.origin.is_missed
            {
                return Some(follow_up.origin);
            }
        }
        None
    }

    /// Finds the success of `parent` that `entry`, a skip of its child, was meant to follow.
    /// Returns `None` if the history no longer has that success.
    fn origin_of_skip(&self, parent: &Job, entry: &RecordedSkip) -> Option<Origin> {
        let end = entry.skip.parent?;
        if !self.supports(Feature::OwedWork) {
            return None;
        }
        let due = parent.ended_due_times().find(|due| due.has_record(end))?;
        let follow_up =
            self.follow_up_of(parent, &due).or_else(|| self.former_follow_up(parent, &due))?;
        Some(follow_up.origin)
    }

    /// Finds the due time of `child` that should have followed `parent_due`, but was recorded as
    /// missed. That happens if the cluster was paused, or if the parent's run on a node was skipped
    /// or replaced.
    pub fn missed_follow_up<'a>(&self, child: &'a Job, parent_due: Wall) -> Option<DueTime<'a>> {
        child.due_times().find(|due| self.is_missed_for(child, due, parent_due))
    }

    fn is_missed_for(&self, child: &Job, due: &DueTime<'_>, parent_due: Wall) -> bool {
        if let Some(entry) = due.skip {
            return entry.skip.reason == SkipReason::Hindered(Hindrance::Pause)
                && self
                    .last_origin(child, due.skip)
                    .is_some_and(|origin| origin.due == parent_due);
        }
        let Some(first) = due.first_execution() else { return false };
        let Some(ending) = first.run.outcome() else { return false };
        ending.reason == Some(Reason::Hindered(Hindrance::PartialParent))
            && child.parent_due_of(due) == Some(parent_due)
    }

    /// The newest due time of `parent` that has succeeded on some nodes, and whose children wait
    /// for a rerun on the others.
    pub fn awaited_due_time<'a>(&self, parent: &'a Job) -> Option<DueTime<'a>> {
        parent.ended_due_times().find(|due| {
            let has_success = due.results().any(|(_, ending)| ending.end == FinalState::Succeeded);
            has_success
                && self.follow_up_of(parent, due).is_none_or(|follow_up| follow_up.origin.is_missed)
        })
    }

    /// Returns the follow-up of `fire`, which has ended and is the only fire of its due time.
    pub(in crate::store) fn follow_up_of_fire(&self, job: &Job, fire: &Fire) -> Option<FollowUp> {
        let parent_due = job.inputs(fire.group).and_then(|inputs| inputs.parent_due);
        let own_due = fire.due.map_or(fire.claimed, Second::wall);
        let due = parent_due.unwrap_or(own_due);
        let mut follow_up = self.follow_up_of_results(job, due, fire.results())?;
        if fire.kind != FireKind::Ordinary && self.supports(Feature::OwedWork) {
            follow_up.origin.kind = fire.kind.of_children();
        }
        Some(follow_up)
    }

    /// Returns the follow-up of the rerun `fire`, which was just added to the history.
    pub(in crate::store) fn follow_up_of_rerun(&self, job: &Job, fire: &Fire) -> Option<FollowUp> {
        let has_owed_work = self.supports(Feature::OwedWork);
        let done_targets = fire.results().filter(|(_, ending)| ending.is_done()).count();
        if done_targets == 0 || (!has_owed_work && done_targets < fire.targets()) {
            return None;
        }
        let due = job.ended_due_times().find(|due| due.has_fire(fire.group))?;
        let mut follow_up = self.follow_up_of(job, &due)?;
        if !has_owed_work {
            return Some(follow_up);
        }
        follow_up.origin.kind = FireKind::Rerun;
        let earlier = due.without_fire(job, fire.group);
        if let Some(before) = self.follow_up_of(job, &earlier) {
            // If the rerun had nothing to do, it adds nothing: the children have already followed
            // the success on another node.
            let adds_nothing = before.is_success && fire.results().all(|(_, it)| it.is_idle());
            if adds_nothing && self.supports(Feature::NodeIncidents) {
                return None;
            }
            return follow_up.without(before, fire);
        }
        let is_first_success = !fire.results().any(|(node, _)| earlier.was_done_on(node));
        // If `job` has run twice for one due time of its own parent, a fire of its child may belong
        // to either run. That fire then does not prove that the child has followed this run, so
        // `completed_since` stays unset.
        if job.facts.per_node && is_first_success && !job.has_followed_twice(follow_up.origin.due) {
            let first = earlier.first_execution().map(|first| first.group);
            let repeated = last_repeated_success(&earlier);
            follow_up.completed_since =
                repeated.filter(|_| self.supports(Feature::SplitBackfills)).or(first);
        }
        Some(follow_up)
    }

    /// Returns the follow-up of `due` after a node has reported that a lost run has succeeded after
    /// all. That run was claimed at the index `group`.
    pub(in crate::store) fn follow_up_of_late_success(
        &self,
        job: &Job,
        due: &DueTime<'_>,
        group: Index,
    ) -> Option<FollowUp> {
        let mut follow_up = self.follow_up_of(job, due)?;
        follow_up.origin.kind = FireKind::Rerun;
        Some(FollowUp { completed_since: Some(group), is_late: true, ..follow_up })
    }

    /// Lists the due times of `parent` whose children wait only for `node`, newest first. It may be
    /// called before or after the removal of `node` is applied.
    ///
    /// The search stops at a due time that has succeeded on all nodes, because that success makes
    /// up for the older due times. With `catchup = all` it does not, so the search continues.
    pub fn settled_by_removal(&self, parent: &Job, node: NodeId) -> Vec<SettledDueTime> {
        let mut settled = Vec::new();
        if !parent.facts.per_node || !self.supports(Feature::OwedWork) || self.is_reinstalled(node)
        {
            return settled;
        }
        let is_owed_by_node = |(on, ending): &(NodeId, Ending)| {
            *on == node && !ending.is_done() && !is_waived(ending)
        };
        let ends_at_success = !parent.catches_up_all() && self.supports(Feature::Absences);
        for due in parent.ended_due_times() {
            if ends_at_success
                && due.was_done_on(node)
                && !parent.is_other_work(&due)
                && self.follow_up_of(parent, &due).is_some_and(|it| it.is_success)
            {
                break;
            }
            if !due.results_by_node().any(|result| is_owed_by_node(&result)) {
                continue;
            }
            let others = due.results_by_node().filter(|result| !is_owed_by_node(result));
            if let Some(follow_up) =
                self.follow_up_of_results(parent, parent.due_for_children(&due), others)
                && let Some(first) = due.first_execution()
            {
                settled.push(SettledDueTime {
                    group: first.group,
                    finished: due.finished(),
                    origin: follow_up.origin,
                });
            }
        }
        settled
    }

    fn follow_up_of(&self, job: &Job, due: &DueTime<'_>) -> Option<FollowUp> {
        self.follow_up_of_results(job, job.due_for_children(due), due.results_by_node())
    }

    /// Returns the follow-up of all successful runs of `due`, including those whose result a rerun
    /// has replaced since.
    fn former_follow_up(&self, job: &Job, due: &DueTime<'_>) -> Option<FollowUp> {
        let ends = due.executions().filter_map(|it| Some((it.run.node, it.run.outcome()?)));
        let successes = ends.filter(|(_, ending)| ending.end == FinalState::Succeeded);
        self.follow_up_of_results(job, job.due_for_children(due), successes)
    }

    /// Computes the follow-up of a due time from its result on each node. Returns `None` if no node
    /// has succeeded, or if the children must wait for a rerun on some node.
    fn follow_up_of_results(
        &self,
        job: &Job,
        due: Wall,
        results: impl Iterator<Item = (NodeId, Ending)>,
    ) -> Option<FollowUp> {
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
        Some(FollowUp {
            origin,
            is_success,
            is_addition: false,
            missed_on: Vec::new(),
            completed_since: None,
            is_late: false,
        })
    }

    /// Whether `node` was removed, and no other node does its part of the work of `job`.
    fn is_gone(&self, job: &Job, node: NodeId) -> bool {
        job.facts.per_node
            && self.member(node).is_none()
            && self.supports(Feature::OwedWork)
            && !self.is_reinstalled(node)
    }

    /// Whether the host of `node` has joined again as a new node with the same name, and is not a
    /// transient worker. The host then still has to do the work of `node`.
    fn is_reinstalled(&self, node: NodeId) -> bool {
        let successor = self.successor(node);
        successor != node && !self.is_transient(successor) && self.supports(Feature::NodeIncidents)
    }
}

/// The claim of the last fire of `due` that has succeeded on a node which had a success already.
fn last_repeated_success(due: &DueTime<'_>) -> Option<Index> {
    let mut succeeded = BTreeSet::new();
    let mut last = None;
    for execution in due.executions() {
        let is_success = execution.run.outcome().is_some_and(|it| it.end == FinalState::Succeeded);
        if is_success && !succeeded.insert(execution.run.node) {
            last = Some(execution.group);
        }
    }
    last
}

/// Whether a run was skipped or replaced on purpose. Its work was not done, but no incident reports
/// that.
fn is_waived(ending: &Ending) -> bool {
    (ending.end == FinalState::Skipped && !ending.is_idle()) || ending.is_replaced()
}

impl DueTime<'_> {
    fn results_by_node(&self) -> impl Iterator<Item = (NodeId, Ending)> {
        self.results().map(|(execution, ending)| (execution.run.node, ending))
    }

    fn is_open_or_done(&self) -> bool {
        self.is_open() || self.is_done()
    }

    fn has_fire(&self, group: Index) -> bool {
        self.executions().any(|execution| execution.group == group)
    }

    /// Whether any of its runs on `node` has succeeded or had nothing to do.
    fn was_done_on(&self, node: NodeId) -> bool {
        let mut on_node = self.executions().filter(|execution| execution.run.node == node);
        on_node.any(|execution| execution.run.outcome().is_some_and(|ending| ending.is_done()))
    }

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

    /// Whether the job has `catchup = all`, so that the success of one due time does not make up
    /// for another due time.
    pub(in crate::store) fn catches_up_all(&self) -> bool {
        SpecReader::new(&self.spec).catchup().try_get() == Some(Catchup::All)
    }

    /// Returns the time for which the original of the rerun `run` was scheduled, as in
    /// [`DueTime::scheduled_for`]. Returns `None` if the history has no such original fire.
    pub(crate) fn original_time(&self, run: RunId) -> Option<Wall> {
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

    /// Whether the job has followed the due time `parent_due` of its parent more than once.
    fn has_followed_twice(&self, parent_due: Wall) -> bool {
        let followers = self.due_times().filter(|due| self.parent_due_of(due) == Some(parent_due));
        followers.take(2).count() == 2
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
