//! The rules for the children of a due time that was decided before `Feature::Steps`, also for its
//! reruns. Every child waits until its parent has succeeded on all nodes.
//!
//! If `dump` succeeds only on db1, its child `upload` depends on what happens on db2:
//!
//! | `dump` on db2 | `upload` |
//! |---|---|
//! | has nothing to do, as its `skip_codes` say | runs on db1 |
//! | fails or is missed | waits, and runs on both nodes when a rerun succeeds on db2 |
//! | fails or is missed, and db2 is then removed | runs on db1 after the removal |
//! | is skipped or replaced on purpose | is recorded as missed |
//!
//! If the removed db2 returns, and a rerun succeeds there, `upload` runs only on db2. For this
//! purpose, a *follow-up* ([`FollowUp`]) holds the origin together with the facts that are needed
//! to leave out db1.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Feature, ParentOn};

use crate::store::State;
use crate::store::jobs::Job;
use crate::store::jobs::origins::Origin;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{Ending, FinalState, Reason, SkipReason};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Fire, FireKind};

/// A due time of a parent job whose children wait for only one node, so that removing this node
/// ends their wait.
#[derive(Clone, PartialEq, Eq, Debug)]
struct SettledDueTime {
    /// The journal index of the first claim of the due time.
    group: Index,
    /// When the due time ended.
    finished: Option<Wall>,
    /// What the children follow.
    origin: Origin,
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
    fn origin_for(&self, state: &State, child: &Job) -> Option<Origin> {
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
    /// Adds a pending fire to each child of `parent` that `follow_up` concerns. `end` identifies
    /// that fire.
    pub(in crate::store) fn follow(
        &mut self,
        parent: &str,
        follow_up: &FollowUp,
        end: Index,
        index: Index,
        wall: Wall,
    ) {
        let children: Vec<JobId> = self.children(parent).map(|child| child.id).collect();
        for id in children {
            let Some(child) = self.enabled_job(id, wall) else { continue };
            let Some(origin) = follow_up.origin_for(self, child) else { continue };
            // A fire that is only recorded as missed starts nothing, so a pause does not hinder it.
            if self.paused().is_some_and(|pause| !pause.defers()) && !origin.is_missed {
                if self.supports(Feature::OwedWork) {
                    let reason = SkipReason::Hindered(Hindrance::Pause);
                    let skip = self.skip_of_origin(child, &origin, reason, end, wall);
                    self.add_skip(skip, 1, false, index, wall);
                }
            } else {
                self.give_fire(id, end, &origin, index, wall);
            }
        }
    }

    fn enabled_job(&self, id: JobId, wall: Wall) -> Option<&Job> {
        let job = self.job(id)?;
        let follows = job.is_enabled_at(wall.second()) && job.parent_on() != ParentOn::Failure;
        if follows { Some(job) } else { None }
    }

    /// Gives children a fire for each due time of their parent that was waiting only for the
    /// removed `node`. Only the fire for the newest due time starts. The others are recorded as
    /// missed, so that a rerun can start them.
    pub(in crate::store) fn follow_removal(&mut self, node: NodeId, index: Index, wall: Wall) {
        for (parent_name, children) in self.chains.children.clone() {
            let Some(parent) = self.job_named(&parent_name) else { continue };
            let settled = self.settled_by_removal(parent, node);
            for id in children {
                self.follow_settled(id, &settled, index, wall);
            }
        }
    }

    /// Gives the child `id` a pending fire for each of the `settled` due times of its parent, which
    /// are newest first. At most one of these fires starts.
    fn follow_settled(&mut self, id: JobId, settled: &[SettledDueTime], index: Index, wall: Wall) {
        let Some(child) = self.enabled_job(id, wall) else { return };
        let created = child.created;
        let mut may_start = self.paused.is_none();
        let mut dropped = 0;
        for due in settled.iter().filter(|due| due.finished >= Some(created)) {
            let starts = may_start && !due.origin.is_missed && self.may_catch_up(due.group);
            if starts {
                may_start = false;
            }
            if self.has_room_for_pending(id) {
                let origin =
                    Origin { kind: FireKind::Rerun, is_missed: !starts, ..due.origin.clone() };
                self.add_pending(id, due.group, &origin);
            } else {
                dropped += 1;
            }
        }
        if dropped > 0 {
            self.miss(id, dropped, SkipReason::Backlog, index, wall);
        }
    }

    /// Finds the due time of `child` that should have followed `parent_due`, but was recorded as
    /// missed. That happens if the cluster was paused, or if the parent's run on a node was skipped
    /// or replaced.
    pub(crate) fn missed_follow_up<'a>(
        &self,
        child: &'a Job,
        parent_due: Wall,
    ) -> Option<DueTime<'a>> {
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

    /// Returns the follow-up of `fire`, which has ended and is the only fire of its due time.
    pub(in crate::store) fn follow_up_of_fire(&self, job: &Job, fire: &Fire) -> Option<FollowUp> {
        let parent_due = job.inputs(fire.group).and_then(|inputs| inputs.parent_due);
        let own_due = fire.due.map_or(fire.claimed, Second::wall);
        let due = parent_due.unwrap_or(own_due);
        let mut follow_up = self.follow_up_of_results(job, due, fire.results())?;
        if fire.kind != FireKind::Ordinary && self.supports(Feature::OwedWork) {
            follow_up.origin.kind = if fire.kind.is_serial() { FireKind::Rerun } else { fire.kind };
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
        let earlier = due.with_fires(job, |group| group != fire.group);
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
                if self.supports(Feature::SplitBackfills) { repeated.or(first) } else { first };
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

    /// Lists the due times of `parent` whose children wait only for `node`, newest first.
    ///
    /// The search stops at a due time that has succeeded on all nodes, because that success makes
    /// up for the older due times. With `catchup = all` it does not, so the search continues.
    fn settled_by_removal(&self, parent: &Job, node: NodeId) -> Vec<SettledDueTime> {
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
            if !due.results_by_node().any(|result| is_owed_by_node(&result))
                || self.due_has_steps(parent, &due)
            {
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

    pub(in crate::store) fn follow_up_of(&self, job: &Job, due: &DueTime<'_>) -> Option<FollowUp> {
        self.follow_up_of_results(job, job.due_for_children(due), due.results_by_node())
    }

    /// Returns the follow-up of all successful runs of `due`, including those whose result a rerun
    /// has replaced since.
    pub(in crate::store) fn former_follow_up(
        &self,
        job: &Job,
        due: &DueTime<'_>,
    ) -> Option<FollowUp> {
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
}

impl Job {
    /// Whether the job has followed the due time `parent_due` of its parent more than once.
    fn has_followed_twice(&self, parent_due: Wall) -> bool {
        let followers = self.due_times().filter(|due| self.parent_due_of(due) == Some(parent_due));
        followers.take(2).count() == 2
    }
}
