//! Checks what a job does after the runs of its parent, as `docs/chains.md` says.
//!
//! A success of the parent must give the child one fire, and a run of the child needs a success.
//! Which other results are recorded, what a rerun adds to a due time, and what `parent_on` starts
//! is taken from the state. The models of due times and of steps check that, from the processes.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::{ParentOn, RunOn, Spec};
use bellwether_scheduler::store::{
    CHAINED_MAX, Claim, FinalState, FireKind, FireTrigger, MemberState, Origin, ParentResult, Step,
};

use super::Oracle;
use crate::tests::turns::Turn;

#[derive(Default)]
pub(super) struct Chains {
    /// The fires that children have got and no record has decided, and since when.
    pub(super) pending: BTreeMap<(JobId, Index), Wall>,
    /// What these have followed after the last record.
    origins: BTreeMap<(JobId, Index), Origin>,
    /// All that they have ever got.
    given: BTreeSet<(JobId, Index)>,
    /// The fires that have succeeded on all their nodes at once.
    successes: BTreeSet<Index>,
    /// Each run that has succeeded, with the jobs that were then the children of its job.
    children_then: BTreeSet<(RunId, JobId)>,
    /// The fire of the parent that each fire of a child follows.
    followed: BTreeMap<Index, Index>,
    /// The due time that each fire passes on to children.
    dues: BTreeMap<Index, Vec<Wall>>,
}

/// What its parent lets a run do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Signal {
    Start,
    Wait,
    Stop,
}

impl Oracle {
    /// The fire that has waited longest after the end of another job, and since when.
    pub(crate) fn owes_chained(&self) -> Option<(JobId, Index, Wall)> {
        let all = self.chains.pending.iter().map(|(&(id, end), &since)| (id, end, since));
        all.filter(|&(id, end, _)| !self.is_waiting_barrier(id, end)).min_by_key(|&(.., at)| at)
    }

    /// Whether `child` waits for all hosts, and the fire `group` of its parent is still at work.
    fn is_waiting_barrier(&self, child: JobId, group: Index) -> bool {
        let open = self.state.open_runs().map(|(run, _)| run);
        self.state.job(child).is_some_and(|job| !job.runs_on_parent())
            && open.chain(self.owed.keys().copied()).any(|run| run.group == group)
    }

    /// Checks that a pending fire stays until a record decides it, and never comes back.
    pub(super) fn check_pending(&mut self, wall: Wall) {
        self.chains.pending.retain(|(id, _), _| {
            let job = self.state.job(*id);
            job.is_some_and(|job| !job.facts.disabled && !job.timing.parent.is_empty())
        });
        for key in self.state.chained() {
            if self.chains.given.insert(key) {
                self.chains.pending.insert(key, wall);
            }
        }
        let told = Vec::from_iter(self.state.chained());
        let pending = Vec::from_iter(self.chains.pending.keys().copied());
        assert_eq!(pending, told, "a child gets each fire once, and keeps it until it is decided");
        for &(id, end) in &told {
            // The time of a barrier begins when the last host has ended.
            let has_ended = self.state.ended().iter().any(|it| it.execution.group == end);
            if has_ended && self.state.job(id).is_some_and(|job| !job.runs_on_parent()) {
                self.chains.pending.insert((id, end), wall);
            }
        }
        self.chains.origins.clear();
        for (id, end) in told {
            if let Some(origin) = self.state.origin(id, end) {
                self.chains.origins.insert((id, end), origin.clone());
            }
        }
    }

    /// Checks that the children of `job` have a fire after the success of `run`. Those that wait
    /// for all nodes need one only if `is_complete`.
    pub(super) fn check_followers(&mut self, job: JobId, run: RunId, is_complete: bool, at: Wall) {
        let Some(parent) = self.state.job(job) else { return };
        let children = self.state.children(&parent.name);
        self.chains.children_then.extend(children.map(|child| (run, child.id)));
        let is_only_fire = !self.repeated.contains_key(&run.group)
            && self.repeated.values().all(|earlier| !earlier.contains(&run.group));
        let is_complete = is_complete && is_only_fire;
        if is_complete {
            self.chains.successes.insert(run.group);
        }
        if !self.state.fire_has_steps(parent, run.group) {
            return;
        }
        let has_succeeded = self.ended[&run].end == FinalState::Succeeded;
        let is_alone = has_succeeded && self.claimed[&run.group].runs_on_each();
        for child in self.state.children(&parent.name) {
            let spec = Spec::from_bytes(&child.spec).unwrap();
            let may_run = !child.facts.disabled
                && spec.starts_at.is_none_or(|it| it.second() <= at.second())
                && spec.expires_at.is_none_or(|it| it.second() >= at.second())
                && self.state.chained_of(child.id).len() < CHAINED_MAX;
            let follows_node = spec.run_on == RunOn::Parent && spec.tags.is_empty();
            // A job that follows each host leaves out those that ended before it became a child.
            let has_seen_success = self.ended.iter().any(|(other, ending)| {
                other.group == run.group
                    && ending.end == FinalState::Succeeded
                    && self.chains.children_then.contains(&(*other, child.id))
            });
            let has_followed = self.has_followed_former_parent(&child.name, run.group);
            let is_too_late = match spec.run_on {
                RunOn::Parent => {
                    self.claimed[&run.group].runs_on_each() && (!has_seen_success || has_followed)
                }
                _ => has_followed,
            };
            if may_run
                && !is_too_late
                && spec.parent_on != ParentOn::Failure
                && (is_complete || follows_node && is_alone)
            {
                let has_fire = self.chains.given.contains(&(child.id, run.group))
                    || self.state.chained_of(child.id).any(|end| end == run.group);
                assert!(has_fire, "{}: it gets no fire after the success of {run}", child.name);
            }
        }
    }

    /// A job that leaves its parent and comes back is a new child to the runs that have ended.
    pub(super) fn forget_former_children(&mut self) {
        self.chains.children_then.retain(|(run, child)| {
            let parent = self.claimed[&run.group].name.as_str();
            self.state.job(*child).is_some_and(|child| &*child.timing.parent == parent)
        });
    }

    /// Whether `child` has had a fire from another parent for the time that `fire` passes on.
    fn has_followed_former_parent(&self, child: &str, fire: Index) -> bool {
        let Some(times) = self.chains.dues.get(&fire) else { return false };
        self.chains.followed.iter().any(|(own, followed)| {
            self.claimed[own].name == child
                && self.claimed[followed].name != self.claimed[&fire].name
                && self.chains.dues[own].iter().any(|time| times.contains(time))
        })
    }

    /// Checks the due time and the nodes that `claim` has from its parent.
    pub(super) fn check_origin(&mut self, claim: &Claim, origin: Option<&Origin>, wall: Wall) {
        let group = self.state.applied();
        let own = claim.due.map_or(wall, |due| due.wall());
        let mut dues = vec![claim.inputs.parent_due.unwrap_or(own)];
        // A rerun passes on the time of a fire in its second, if the history still has one.
        if claim.trigger == FireTrigger::Rerun {
            let earlier = self
                .due_fires
                .iter()
                .filter(|(key, _)| key.job == claim.job && key.at == own.second());
            let earlier = earlier.flat_map(|(_, fires)| fires);
            dues.extend(earlier.filter_map(|it| self.chains.dues.get(it)).flatten());
        }
        self.chains.dues.insert(group, dues);
        let Some(step) = origin.and_then(|origin| origin.step.as_ref()) else { return };
        self.chains.followed.insert(group, step.fire);
        let spec = &self.claimed[&group];
        let dues = &self.chains.dues[&step.fire];
        let has_time = claim.inputs.parent_due.is_some_and(|due| dues.contains(&due));
        assert!(has_time, "{}: it has its parent's time", spec.name);
        if spec.run_on != RunOn::Parent || claim.parent != Some(step.fire) {
            return;
        }
        self.counts.on_parent += 1;
        for run in self.ended.keys().filter(|run| run.group == step.fire) {
            let may_run = self.state.member(run.node).is_some_and(|member| {
                member.work && member.state == MemberState::Registered && spec.tags.is_empty()
            });
            // A host that had gone on before the job became a child does not follow.
            let is_in_time = self.chains.children_then.contains(&(*run, claim.job))
                && !self.has_followed_former_parent(&spec.name, run.group);
            let is_owed = self.ended[run].end == FinalState::Succeeded
                && (is_in_time || !self.claimed[&run.group].runs_on_each());
            assert!(!may_run || !is_owed || claim.targets.contains(&run.node), "{claim:?}");
        }
    }

    /// A child waits for other fires like its parent, but for reruns only on its own node.
    pub(super) fn turn_after(&self, claim: &Claim, origin: &Origin) -> Turn {
        match &origin.step {
            Some(step) if claim.parent != Some(step.fire) => Turn::OfNode,
            Some(_) if origin.kind == FireKind::AfterRerun => Turn::OfNode,
            Some(step) if self.turn_of[&step.fire] == Turn::Rerun => Turn::OfNode,
            Some(step) => self.turn_of[&step.fire],
            None => match origin.kind {
                FireKind::Ordinary => Turn::Ordinary,
                FireKind::CaughtUp => Turn::CaughtUp,
                FireKind::Rerun | FireKind::NodeCatchup | FireKind::AfterRerun => Turn::Rerun,
                FireKind::OtherWork => Turn::Other,
            },
        }
    }

    /// What `origin` lets the new run on `node` of a child with this `spec` do.
    pub(super) fn signal(&self, spec: &Spec, origin: &Origin, node: NodeId) -> Signal {
        let starts = match &origin.step {
            _ if origin.is_missed => false,
            None => true,
            Some(step) if spec.run_on != RunOn::Parent => self.starts_barrier(spec, step),
            Some(step) if self.is_unfinished(step.fire, node) => return Signal::Wait,
            Some(step) => {
                let mut results = step.results.iter();
                let result = results.rfind(|(other, _)| self.state.successor(*other) == node);
                let starts = result.is_some_and(|(_, it)| it.starts(spec.parent_on));
                self.check_result(spec, step.fire, node, starts);
                starts
            }
        };
        if starts { Signal::Start } else { Signal::Stop }
    }

    /// Whether the pending fire `end` of a child, whose definition changes from `old` to `spec`, is
    /// more than the record that its parent has not started it.
    pub(super) fn has_work(&self, old: &Spec, spec: &Spec, child: JobId, end: Index) -> bool {
        let origin = self.chains.origins.get(&(child, end));
        let Some(Origin { is_missed: false, step: Some(step), .. }) = origin else { return true };
        if spec.run_on == RunOn::Parent {
            step.results.iter().any(|(_, result)| result.starts(spec.parent_on))
        } else if old.run_on == RunOn::Parent {
            // A job that followed each host has got its fire before the parent had ended.
            ParentResult::start_barrier(&step.results, spec.parent_on)
        } else {
            self.starts_barrier(spec, step)
        }
    }

    /// Whether the release of `run`, which has waited for its parent, has skipped it for that.
    pub(super) fn is_stopped(&self, run: RunId) -> bool {
        let fire = self.chains.followed[&run.group];
        assert!(!self.is_unfinished(fire, run.node), "{run} is released before its parent ends");
        let mut ends = self.state.ended().iter().filter(|it| it.execution.id() == run);
        let is_stopped = ends.any(|it| it.ending.parent_result().is_some());
        self.check_result(self.spec_of(run), fire, run.node, !is_stopped);
        is_stopped
    }

    /// Checks that a child `starts` on `node` just if the parent's `fire` has succeeded there. A
    /// late success may have come after the child was told of the loss.
    fn check_result(&self, child: &Spec, fire: Index, node: NodeId, starts: bool) {
        let success = self.ended.iter().find(|(run, ending)| {
            run.group == fire
                && self.state.successor(run.node) == self.state.successor(node)
                && ending.end == FinalState::Succeeded
        });
        let is_late = success.is_some_and(|(run, _)| self.told_late.contains(run));
        let is_right = starts == success.is_some() || is_late;
        let what = "a child starts where its parent has succeeded";
        assert!(is_right || child.parent_on != ParentOn::Success, "{}: {what}", child.name);
    }

    fn starts_barrier(&self, child: &Spec, step: &Step) -> bool {
        let starts = ParentResult::start_barrier(&step.results, child.parent_on);
        if child.parent_on != ParentOn::Success {
            return starts;
        }
        let name = &child.name;
        assert!(starts || !self.chains.successes.contains(&step.fire), "{name} is stopped");
        if starts && self.repeated.values().all(|earlier| !earlier.contains(&step.fire)) {
            for (run, ending) in self.ended.iter().filter(|(run, _)| run.group == step.fire) {
                let is_last = !self.retried.contains_key(run);
                let has_failed = matches!(ending.end, FinalState::Failed | FinalState::TimedOut);
                let is_member = self.state.member(run.node).is_some();
                assert!(!(is_last && has_failed && is_member), "{name} starts after {run}");
            }
        }
        starts
    }

    fn is_unfinished(&self, group: Index, node: NodeId) -> bool {
        let open = self.state.open_runs().map(|(run, _)| run);
        open.chain(self.owed.keys().copied()).any(|run| run.group == group && run.node == node)
    }
}
