//! Checks the offsets of jobs with `spread`, and what a child gets from its parent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_job::{RunOn, Spec};
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, FireTrigger, MemberState, Operation, Queue, Reason, Record,
};

use super::Oracle;

#[derive(Default)]
pub(super) struct Starts {
    /// The runs that wait for their offset, each with its claim and its start.
    pub(super) waiting: BTreeMap<RunId, (Claim, Wall)>,
    /// The start of the runs that were released.
    pub(super) released: BTreeMap<RunId, Wall>,
    /// The due time that each fire passes on to children.
    pub(super) dues: BTreeMap<Index, Vec<Wall>>,
    /// What each pending fire of a child follows.
    pub(super) followed: BTreeMap<(JobId, Index), Followed>,
}

pub(super) struct Followed {
    dues: Vec<Wall>,
    /// The nodes that the child must get, and those that it may get: a rerun adds earlier ones.
    least: BTreeSet<NodeId>,
    most: BTreeSet<NodeId>,
}

impl Oracle {
    /// When `run` is or was to start because of its offset.
    pub(crate) fn offset_start(&self, run: RunId) -> Option<Wall> {
        let waiting = self.starts.waiting.get(&run).map(|(_, start)| *start);
        waiting.or(self.starts.released.get(&run).copied())
    }

    /// Notes the runs of a claim that wait for their offset. Returns false if they do not.
    pub(super) fn await_offsets(&mut self, claim: &Claim, (group, wall): (Index, Wall)) -> bool {
        let spec = &self.claimed[&group];
        let is_due = matches!(claim.trigger, FireTrigger::Schedule | FireTrigger::Catchup);
        let Some((spread, due)) = spec.spread.zip(claim.due).filter(|_| is_due) else {
            return false;
        };
        for &node in &claim.targets {
            let name = &self.state.member(node).map_or("", |member| &member.name);
            let hash = stable_hash([&spec.name, "/", name].concat().as_bytes());
            let start = due.wall() + Duration::from_secs(hash % spread.as_secs());
            let own = Claim { targets: Vec::new(), ..claim.clone() };
            self.starts.waiting.insert(RunId { group, node, attempt: 1 }, (own, start.max(wall)));
        }
        true
    }

    /// Checks that a released run is admitted like a new one of the job as it is now.
    pub(super) fn release(&mut self, run: RunId, wall: Wall) {
        self.counts.released += 1;
        let (claim, start) = self.starts.waiting.remove(&run).expect("it waits for its offset");
        self.starts.released.insert(run, start);
        if self.state.paused().is_none() {
            let spec = Spec::from_bytes(&self.state.job(claim.job).expect("a job").spec).unwrap();
            let skipped =
                self.admit_as(&Claim { targets: vec![run.node], ..claim }, &spec, run.group, wall);
            if skipped == 0 {
                assert!(self.state.open_run(run).is_some(), "{run} is admitted");
                return;
            }
        }
        assert_eq!(self.state.open_run(run), None, "{run} is not admitted");
        self.ended.entry(run).or_insert(Ending::decided(
            FinalState::Skipped,
            Reason::Overlap,
            wall,
        ));
    }

    /// Checks which runs still wait for their offset after `record`.
    pub(super) fn check_offsets(&mut self, record: &Record, wall: Wall) {
        let is_pause =
            matches!(record, Record::Operation(Operation::Pause(_) | Operation::PauseUntil(..)));
        for (&run, (claim, start)) in &self.starts.waiting {
            let is_off = self.state.job(claim.job).is_none_or(|job| job.facts.disabled);
            if (is_pause || is_off) && !self.ended.contains_key(&run) {
                self.counts.cancelled += 1;
                let is_overdue = start.second() < wall.second();
                let end = if is_overdue { FinalState::Missed } else { FinalState::Skipped };
                self.ended.insert(run, Ending::decided(end, Reason::Suspended, wall));
            }
        }
        self.starts.waiting.retain(|run, _| !self.ended.contains_key(run));
        let open = self.state.open_runs().map(|(run, _)| run);
        let told = open.filter(|&run| self.state.queue_of(run) == Some(Queue::Offset));
        assert!(told.eq(self.starts.waiting.keys().copied()), "runs wait for their offset");
    }

    /// What `child` must follow after the success of the fire `group`.
    pub(super) fn followed(&self, child: &Spec, job: JobId, group: Index) -> Followed {
        let succeeded_in = |groups: &[Index]| -> BTreeSet<NodeId> {
            let ends = self.ended.iter().filter(|(run, _)| groups.contains(&run.group));
            ends.filter(|(_, it)| it.end == FinalState::Succeeded)
                .map(|(run, _)| run.node)
                .collect()
        };
        let mut fires = self.due_fires.iter().filter(|(key, _)| key.job == job);
        let (_, all) = fires.find(|(_, all)| all.contains(&group)).expect("it has a due time");
        let least =
            if child.run_on == RunOn::Parent { succeeded_in(&[group]) } else { BTreeSet::new() };
        Followed { dues: self.starts.dues[&group].clone(), least, most: succeeded_in(all) }
    }

    /// Checks the nodes and the due time that the claim of a child has from its parent.
    pub(super) fn check_origin(&mut self, claim: &Claim, (group, wall): (Index, Wall)) {
        let own = claim.due.map_or(wall, |due| due.wall());
        let mut dues = vec![claim.inputs.parent_due.unwrap_or(own)];
        // A rerun passes on the time of a fire in its second, if the history still has one.
        if claim.trigger == FireTrigger::Rerun {
            let earlier = self
                .due_fires
                .iter()
                .filter(|(key, _)| key.job == claim.job && key.at == own.second());
            let earlier = earlier.flat_map(|(_, fires)| fires);
            dues.extend(earlier.filter_map(|it| self.starts.dues.get(it)).flatten());
        }
        self.starts.dues.insert(group, dues);
        let followed = claim.parent.and_then(|end| self.starts.followed.remove(&(claim.job, end)));
        let Some(Followed { dues, least, most }) = followed else { return };
        let spec = &self.claimed[&group];
        let has_time = claim.inputs.parent_due.is_some_and(|due| dues.contains(&due));
        assert!(has_time, "{}: it has its parent's time", spec.name);
        if spec.run_on != RunOn::Parent {
            return;
        }
        self.counts.on_parent += 1;
        let name = |node: &NodeId| self.state.last_name(*node);
        let has_succeeded = |node| most.iter().any(|other| name(other) == name(node));
        assert!(claim.targets.iter().all(has_succeeded), "{claim:?} after {most:?}");
        for member in least.iter().filter_map(|&node| self.state.member(node)) {
            let may_run = member.work && member.state == MemberState::Registered;
            assert!(!may_run || claim.targets.contains(&member.id), "{claim:?} after {least:?}");
        }
    }
}
