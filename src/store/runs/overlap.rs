//! Decides what happens to runs of a job that would overlap.
//!
//! Two runs overlap if they are on the same node or, unless the job runs on all nodes, if they are
//! open at the same time. A queued run starts with the record that ends the run before it: no crash
//! can come between the two.

use std::collections::{BTreeMap, BTreeSet};

use super::fires::{Fire, Killed, RunState};
use crate::ident::{Index, JobId, NodeId, RunId};
use crate::store::State;
use crate::store::jobs::Job;
use crate::store::jobs::facts::{Facts, Overlap};
use crate::store::record::{Claim, Ending, FinalState, Finished, Reason};
use crate::time::Wall;

/// The place that only one run may take: a node, or `None` for the whole job.
type Place = Option<NodeId>;

/// The places that are taken, each with the number of fires that are queued for it.
pub(super) struct TakenPlaces {
    facts: Facts,
    places: BTreeMap<Place, usize>,
}

impl Overlap {
    /// Whether runs of the job may be queued.
    pub(super) fn has_queue(self) -> bool {
        match self {
            Self::Allow | Self::Forbid => false,
            Self::Queue(_) | Self::Replace => true,
        }
    }
}

impl Facts {
    fn place(&self, node: NodeId) -> Place {
        self.per_node.then_some(node)
    }
}

impl TakenPlaces {
    pub(in crate::store) fn of(job: &Job) -> Self {
        let mut places = BTreeMap::new();
        // Such a job may have thousands of open fires.
        let may_overlap = job.facts.overlap == Overlap::Allow;
        for fire in job.open_fires().take_while(|_| !may_overlap) {
            let mut queued = BTreeSet::new();
            for run in fire.unfinished() {
                let place = job.facts.place(run.node);
                places.entry(place).or_default();
                if run.state == RunState::Queued {
                    queued.insert(place);
                }
            }
            for place in queued {
                *places.entry(place).or_default() += 1;
            }
        }
        Self { facts: job.facts, places }
    }

    /// The state of a new run on `node`.
    pub(super) fn admit(&self, node: NodeId, wall: Wall) -> RunState {
        let queued = self.places.get(&self.facts.place(node));
        match (self.facts.overlap, queued) {
            (Overlap::Allow, _) | (_, None) => RunState::Open,
            (Overlap::Queue(max), Some(&queued)) if queued < usize::from(max) => RunState::Queued,
            (Overlap::Replace, Some(_)) => RunState::Queued,
            (Overlap::Forbid | Overlap::Queue(_), Some(_)) => {
                RunState::Ended(Ending::decided(FinalState::Skipped, Reason::Overlap, wall))
            }
        }
    }
}

impl Job {
    /// Those of `targets` on which a new run is skipped, because it would overlap with another one.
    pub fn skipped_on(&self, targets: &[NodeId]) -> Vec<NodeId> {
        let taken = TakenPlaces::of(self);
        let is_skipped =
            |&&node: &&NodeId| matches!(taken.admit(node, Wall(0)), RunState::Ended(_));
        targets.iter().filter(is_skipped).copied().collect()
    }

    /// The queued runs whose turn has come, in order of claim. If only the end of a run on the node
    /// `freed` can have caused that, the other nodes of a job that runs on each are not searched.
    fn next_runs(&self, freed: Option<NodeId>) -> Vec<RunId> {
        let Facts { overlap, per_node, .. } = self.facts;
        let is_active = |fire: &&Fire| fire.active_runs().next().is_some();
        let holds_all = |fire: &Fire| fire.queued_runs().next().is_none();
        let is_held = || self.open_fires().find(is_active).is_some_and(holds_all);
        if !per_node && overlap != Overlap::Allow && is_held() {
            return Vec::new();
        }
        let (mut taken, mut queued) = (BTreeSet::new(), Vec::new());
        for fire in self.open_fires() {
            for run in fire.runs_on(freed.filter(|_| per_node)) {
                let at = self.facts.place(run.node);
                if run.state == RunState::Queued {
                    queued.push((at, fire.run_id(run)));
                } else if run.is_open() || fire.owes_retry(run) {
                    taken.insert((at, fire.group));
                }
            }
        }
        let mut next = Vec::new();
        for (at, run) in queued {
            let mut holders = taken.range((at, Index(0))..=(at, Index(u64::MAX)));
            // The runs of one fire may overlap.
            if overlap == Overlap::Allow || holders.all(|&(_, fire)| fire == run.group) {
                taken.insert((at, run.group));
                next.push(run);
            }
        }
        next
    }

    /// Whether each queued run waits for another one.
    pub(in crate::store) fn has_valid_queue(&self) -> bool {
        let may_wait = self.facts.overlap.has_queue() || self.queued_runs().next().is_none();
        may_wait && self.next_runs(None).is_empty()
    }

    /// The queued runs, in order of claim.
    pub(in crate::store) fn queued_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.open_fires().flat_map(Fire::queued_runs)
    }
}

impl State {
    /// Whether `run` is queued.
    pub fn is_queued(&self, run: RunId) -> bool {
        let fire = self.open_run(run).and_then(|job| self.fire(job, run.group));
        fire.and_then(|fire| fire.run(run)).is_some_and(|run| run.state == RunState::Queued)
    }

    /// Starts the queued runs of the job whose turn has come because a run on the node `freed` has
    /// ended.
    pub(super) fn start_queued(&mut self, id: JobId, freed: NodeId, wall: Wall) {
        let job = self.job(id).filter(|job| job.facts.overlap.has_queue());
        self.start(id, job.map(|job| job.next_runs(Some(freed))).unwrap_or_default(), wall);
    }

    fn start(&mut self, id: JobId, runs: Vec<RunId>, wall: Wall) {
        for run in runs {
            let (fire, at) = self.fire_of(id, run);
            (fire.runs[at].state, fire.runs[at].not_before) = (RunState::Open, Some(wall));
            self.news.dequeued.push((id, run));
        }
    }

    /// Adapts the queue of a job to its new definition, which may start or skip queued runs.
    pub(in crate::store) fn adapt_queue(&mut self, id: JobId, index: Index, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        match job.facts.overlap {
            Overlap::Forbid => {
                let queued = job.queued_runs().collect();
                self.end_queued(queued, (FinalState::Skipped, Reason::Overlap), index, wall);
            }
            Overlap::Allow | Overlap::Queue(_) | Overlap::Replace => {
                self.start(id, job.next_runs(None), wall);
            }
        }
    }

    /// If the runs of `claim` replace others, ends those: queued ones at once, the others as
    /// soon as their nodes have done so.
    pub(super) fn replace_runs(&mut self, claim: &Claim, index: Index, wall: Wall) {
        let job = self.job(claim.job).filter(|job| job.facts.overlap == Overlap::Replace);
        let Some(job) = job else { return };
        let places: BTreeSet<Place> =
            claim.targets.iter().map(|&node| job.facts.place(node)).collect();
        let is_replaced = |run: &RunId| places.contains(&job.facts.place(run.node));
        let queued = job.queued_runs().filter(is_replaced).collect();
        let active = job.open_fires().flat_map(Fire::active_runs).filter(is_replaced);
        let active: Vec<RunId> = active.collect();
        self.end_queued(queued, (FinalState::Skipped, Reason::Overlap), index, wall);
        for run in active {
            if self.owed.contains_key(&run) {
                self.end_retries(claim.job, run, index, wall);
                continue;
            }
            let (fire, at) = self.fire_of(claim.job, run);
            if fire.runs[at].killed == Killed::No {
                fire.runs[at].killed = Killed::Replaced;
            }
        }
    }

    /// Ends `runs`, which are queued.
    pub(in crate::store) fn end_queued(
        &mut self,
        runs: Vec<RunId>,
        (end, why): (FinalState, Reason),
        index: Index,
        wall: Wall,
    ) {
        for run in runs {
            let ending = Ending::decided(end, why, wall);
            self.finish(Finished { run, ending, tail: Vec::new() }, index, wall);
        }
    }
}
