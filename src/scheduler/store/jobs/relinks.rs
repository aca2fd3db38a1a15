//! Finishes a due time that is under way when a child gets another parent.
//!
//! On each node, the child runs once. If it has run there, the new chain passes it over. If the new
//! chain does not bring all its other runs, it follows its former parent, or is missed if that has
//! no fire which it could follow, or is called off.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::Wall;
use bellwether_job::{ParentOn, Spec};

use super::Job;
use super::origins::Origin;
use crate::store::State;
use crate::store::record::change::Relink;
use crate::store::record::step::ParentResult;
use crate::store::record::{Ending, FireTrigger, SkipReason};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Execution, Fire, FireKind};
use crate::store::selection::has_node;

impl Job {
    /// The record that has given this child its parent.
    fn linked(&self) -> Index {
        let former = self.revisions().iter().rfind(|it| it.timing.parent != self.timing.parent);
        former.map_or(Index(self.id.0), |revision| revision.index)
    }

    /// The due time that this child has got in the chain of `parent_due` from another job than
    /// its present `parent`.
    pub fn due_time_of_former_parent(
        &self,
        parent: &Self,
        parent_due: Wall,
    ) -> Option<DueTime<'_>> {
        let linked = self.linked();
        if linked.0 == self.id.0 {
            return None;
        }
        let is_former =
            |fire: Index| fire < linked && parent.executions().all(|it| it.group != fire);
        self.due_times().find(|due| {
            let Some(inputs) = self.inputs_of(due) else { return false };
            due.trigger() == FireTrigger::Parent
                && inputs.step().is_some_and(|step| is_former(step.fire))
                && inputs.parent_due == Some(parent_due)
        })
    }

    /// Whether this barrier has had its run for `origin` after a former parent.
    pub(super) fn has_run_after_former_parent(&self, parent: &Self, origin: &Origin) -> bool {
        if origin.kind.is_serial() {
            return false;
        }
        let former = self.due_time_of_former_parent(parent, origin.due);
        former.is_some_and(|due| due.executions().any(is_own_run))
    }

    /// The part of `whole` that this child still has to follow after it got `parent`. So that it
    /// runs only once on each node, two kinds of nodes are left out: those on which the parent's
    /// `fire` had ended before, and those on which the child has run after its former parent.
    pub(super) fn origin_since_link(&self, parent: &Self, fire: &Fire, whole: &Origin) -> Origin {
        let mut origin = whole.clone();
        let linked = self.linked();
        if !fire.per_node {
            return origin;
        }
        let mut passed = BTreeSet::new();
        if fire.group < linked {
            for execution in fire.executions().filter(|it| it.end_record() < linked) {
                if !execution.run.retried && !fire.is_unfinished(&execution.run) {
                    passed.insert(execution.run.node);
                }
            }
        }
        if !whole.kind.is_serial()
            && let Some(former) = self.due_time_of_former_parent(parent, whole.due)
        {
            // The other nodes complete that due time, so that a barrier sees all results together.
            origin.kind = FireKind::AfterRerun;
            passed.extend(former.executions().filter(|it| is_own_run(it)).map(|it| it.run.node));
        }
        origin.nodes.retain(|node| !passed.contains(node));
        if let Some(step) = &mut origin.step {
            step.results.retain(|(node, _)| !passed.contains(node));
        }
        origin
    }
}

impl State {
    /// Notes that the job `id` is about to get `parent`.
    pub(super) fn note_relink(&mut self, id: JobId, parent: &str) {
        let Some(job) = self.job(id).filter(|job| job.timing.parent != parent) else { return };
        let Some(former) = self.job_named(&job.timing.parent) else { return };
        let awaited = self.unfinished_above(job);
        self.events.relinks.push(Relink { child: id, former_parent: former.id, awaited });
    }

    /// Settles the due times of a child that are under way, once its new chain is complete.
    pub(in crate::store) fn settle_relink(&mut self, relink: Relink, index: Index, wall: Wall) {
        let Relink { child: id, former_parent, mut awaited } = relink;
        let Some(child) = self.job(id) else { return };
        let coming = self.unfinished_above(child);
        let is_barrier = !child.runs_on_parent();
        let is_owed = !child.timing.parent.is_empty()
            && child.is_enabled_at(wall.second())
            && (coming.is_empty() || !is_barrier);
        self.leave_former_parent(id, &coming, index, wall);
        if !is_owed || !self.has_steps(index) {
            return;
        }
        let followed = self.follow_former_parent(id, former_parent, &coming, index, wall);
        let Some(child) = self.job(id) else { return };
        let Ok(spec) = Spec::from_bytes(&child.spec) else { return };
        awaited.retain(|node| !coming.contains(node) && !followed.contains(node));
        let is_left_out = if is_barrier {
            followed.is_empty() && !awaited.is_empty()
        } else {
            awaited.iter().any(|&node| has_node(self, &spec, node))
        };
        if is_left_out {
            self.miss_left_out(id, index, wall);
        }
    }

    /// Lets the job `id` miss its due time if `parent` is a former one, and its new `results` say
    /// that it was deleted or killed before it could start. Nothing else would alert.
    pub(super) fn miss_after_former_parent(
        &mut self,
        id: JobId,
        parent: JobId,
        results: &[(NodeId, ParentResult)],
        index: Index,
        wall: Wall,
    ) {
        let Some(child) = self.job(id) else { return };
        let is_former = self.job_named(&child.timing.parent).is_some_and(|it| it.id != parent);
        // `settle_relink` decides about a job that gets its new parent in this record.
        if !is_former || self.events.relinks.iter().any(|it| it.child == id) {
            return;
        }
        let coming = self.unfinished_above(child);
        let is_left_out = results
            .iter()
            .any(|(node, result)| *result == ParentResult::Waived && !coming.contains(node));
        if is_left_out && child.is_enabled_at(wall.second()) {
            self.miss_left_out(id, index, wall);
        }
    }

    fn miss_left_out(&mut self, id: JobId, index: Index, wall: Wall) {
        // A job for failures would most likely have had nothing to do.
        if self.job(id).is_some_and(|job| job.parent_on() != ParentOn::Failure) {
            self.miss(id, 1, SkipReason::Withdrawn, index, wall);
        }
    }

    /// The nodes on which a job above `child` is unfinished, or has a pending fire.
    fn unfinished_above(&self, child: &Job) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::new();
        for job in self.ancestors(child) {
            nodes.extend(job.open_fires().flat_map(Fire::unfinished).map(|run| run.node));
            for origin in self.chained_of(job.id).filter_map(|end| self.origin(job.id, end)) {
                if !origin.is_complete() || origin.starts_now(job) {
                    nodes.extend(&origin.nodes);
                }
            }
        }
        nodes
    }

    /// Skips the runs of the job `id` that wait for its former parent on the nodes `coming`. The
    /// new chain brings these runs again, as it would after a missed step, so that a barrier below
    /// them goes on waiting.
    fn leave_former_parent(
        &mut self,
        id: JobId,
        coming: &BTreeSet<NodeId>,
        index: Index,
        wall: Wall,
    ) {
        let mut runs = Vec::new();
        for fire in self.job(id).into_iter().flat_map(Job::open_fires) {
            let waiting = fire.runs.iter().filter(|it| it.awaits_parent());
            runs.extend(waiting.filter(|it| coming.contains(&it.node)).map(|it| fire.run_id(it)));
        }
        let skipped = Ending::after_parent(ParentResult::Missed, wall);
        self.end_queued(runs, skipped, index, wall);
    }

    /// Makes the job `id` a follower of the open fires of `parent`, as if it had got its fires
    /// before the edit. Returns the nodes on which it will hear of that parent.
    fn follow_former_parent(
        &mut self,
        id: JobId,
        parent: JobId,
        coming: &BTreeSet<NodeId>,
        index: Index,
        wall: Wall,
    ) -> BTreeSet<NodeId> {
        let mut followed = BTreeSet::new();
        let Some(former) = self.job_or_deleted(parent) else { return followed };
        let mut origins = Vec::new();
        for fire in former.open_fires() {
            let unfinished = BTreeSet::from_iter(fire.unfinished().map(|run| run.node));
            // Runs for any node can still move, and a rerun has only a part of the results.
            let may_follow =
                fire.per_node && !fire.kind.is_serial() && self.fire_has_steps(former, fire.group);
            if fire.followers.contains(&id) {
                followed.extend(unfinished);
            } else if may_follow && !unfinished.is_subset(coming) {
                origins.push((fire.group, former.origin_so_far(fire)));
                followed.extend(unfinished);
            }
        }
        for (group, origin) in origins {
            self.add_follower(parent, group, id, &origin, index, wall);
        }
        followed
    }
}

/// Whether a run has happened or will happen, instead of being left out because of its parent.
fn is_own_run(execution: &Execution) -> bool {
    execution.run.outcome().is_none_or(|ending| ending.parent_result().is_none())
}
