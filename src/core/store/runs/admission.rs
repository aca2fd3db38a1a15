//! Decides when a run may start. Every run passes here, whatever has triggered it.
//!
//! A run first needs its *place* in its job, as `concurrency` says. Two runs of a job overlap if
//! they are on the same node or, unless the job runs on all nodes, if they are open at the same
//! time. Owed work waits for its place, as its [`FireKind`] says. Another run that gets no place is
//! skipped if an ordinary run is at work there, and otherwise missed.
//!
//! A run that has its place then needs a slot of its lock, and keeps the place while it waits for
//! that. A retry has the place of the failed attempt, and needs a slot again.
//!
//! A run with an offset comes here only when that has passed: see `offsets`.
//!
//! A queued run starts with the record that ends the run before it: no crash can come between the
//! two.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;

use super::fires::{Fire, FireKind, Killed, Place, Queue, Run, RunState};
use super::locks::RequestState;
use crate::job::node_files::Source;
use crate::job::{Feature, Lock, SpecReader};
use crate::store::jobs::Job;
use crate::store::jobs::facts::{Facts, Overlap};
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{Ending, FinalState, Finished, LockMiss, Reason};
use crate::store::{State, rules};

/// Most fires of one job that are owed work and wait for their turn. Further ones are missed.
pub const OWED_WAITING_MAX: usize = 1_000;

/// The places that are taken.
struct TakenPlaces {
    facts: Facts,
    places: BTreeMap<Place, Occupants>,
}

/// The runs that have a place, and those that wait for it.
#[derive(Default)]
struct Occupants {
    /// The number of fires that count towards `queue_max`.
    queued: usize,
    has_ordinary_holder: bool,
    has_rerun_holder: bool,
    has_stuck_holder: bool,
    has_caught_up_waiter: bool,
}

impl Occupants {
    /// Why a further run is refused; `None` if `concurrency` waives it.
    fn hindrance(&self) -> Option<Hindrance> {
        if self.has_stuck_holder {
            Some(Hindrance::StuckRun)
        } else if self.has_ordinary_holder {
            None
        } else if self.has_rerun_holder {
            Some(Hindrance::Rerun)
        } else if self.has_caught_up_waiter {
            Some(Hindrance::CaughtUp)
        } else {
            None
        }
    }
}

impl Facts {
    fn place(&self, node: NodeId) -> Place {
        self.per_node.then_some(node)
    }
}

impl TakenPlaces {
    /// Those that the fires of `job` have taken, except the fire `own`.
    fn of(state: &State, job: &Job, own: Option<Index>) -> Self {
        let mut places = BTreeMap::<Place, Occupants>::new();
        if job.facts.overlap == Overlap::Allow {
            // Such a job may have thousands of open fires.
            return Self { facts: job.facts, places };
        }
        for fire in job.open_fires().filter(|fire| Some(fire.group) != own) {
            let mut queued = BTreeSet::new();
            for run in fire.unfinished() {
                // A queued rerun may wait for an earlier one on another node, while its place is
                // free.
                if run.awaits_offset() || !run.has_place() && fire.kind.is_serial() {
                    continue;
                }
                let place = job.facts.place(run.node);
                let occupants = places.entry(place).or_default();
                if run.has_place() {
                    occupants.has_ordinary_holder |= fire.kind == FireKind::Ordinary;
                    occupants.has_rerun_holder |= fire.kind.is_serial();
                    occupants.has_stuck_holder |= state.is_stuck(run.node);
                } else if fire.kind == FireKind::CaughtUp {
                    occupants.has_caught_up_waiter = true;
                } else if queued.insert(place) {
                    occupants.queued += 1;
                }
            }
        }
        Self { facts: job.facts, places }
    }

    /// The state of a new run on `node`, before its lock is requested.
    ///
    /// # Errors
    /// If the run is refused: what hinders it, unless `concurrency` waives it.
    fn admit(&self, node: NodeId, kind: FireKind) -> Result<RunState, Option<Hindrance>> {
        let Some(occupants) = self.places.get(&self.facts.place(node)) else {
            return Ok(RunState::Open);
        };
        let may_wait = match self.facts.overlap {
            Overlap::Allow => return Ok(RunState::Open),
            Overlap::Forbid => false,
            Overlap::Queue(max) => occupants.queued < usize::from(max),
            Overlap::Replace => true,
        };
        if may_wait || kind != FireKind::Ordinary {
            Ok(RunState::Queued(Queue::Job))
        } else {
            Err(occupants.hindrance())
        }
    }
}

/// The unfinished reruns that a later one waits for.
#[derive(Default)]
struct EarlierReruns {
    has_any: bool,
    places: BTreeSet<Place>,
}

impl EarlierReruns {
    fn add(&mut self, facts: Facts, fire: &Fire) {
        if fire.kind.is_serial() {
            self.has_any = true;
            self.places.extend(fire.unfinished().map(|run| facts.place(run.node)));
        }
    }

    fn delay(&self, kind: FireKind, place: Place) -> bool {
        match kind {
            FireKind::Ordinary | FireKind::CaughtUp => false,
            FireKind::Rerun => self.has_any,
            FireKind::NodeCatchup => self.places.contains(&place),
        }
    }
}

impl Job {
    /// The open fires that are reruns, in order of claim.
    pub fn open_reruns(&self) -> impl Iterator<Item = &Fire> {
        self.open_fires().filter(|fire| fire.is_rerun())
    }

    /// The queued and the other runs that a fire on `nodes` replaces, unless it is a rerun. `own`
    /// is its group, if it has one yet.
    pub fn replaced_runs(&self, own: Option<Index>, nodes: &[NodeId]) -> (Vec<RunId>, Vec<RunId>) {
        if self.facts.overlap != Overlap::Replace {
            return (Vec::new(), Vec::new());
        }
        let places: BTreeSet<Place> = nodes.iter().map(|&node| self.facts.place(node)).collect();
        let is_replaced =
            |run: &RunId| Some(run.group) != own && places.contains(&self.facts.place(run.node));
        // In this order, no run that is to end gets the place of another one.
        let queued = self.skippable_runs(Queue::Job).chain(self.skippable_runs(Queue::Lock));
        let active = self.skippable_fires().flat_map(Fire::active_runs);
        (queued.filter(is_replaced).collect(), active.filter(is_replaced).collect())
    }

    /// The queued runs whose place is free, in order of claim. If only the end of a run on the node
    /// `freed` can have caused that, the other nodes of a job that runs on each are not searched.
    fn next_runs(&self, freed: Option<NodeId>) -> Vec<RunId> {
        let Facts { overlap, per_node, .. } = self.facts;
        let is_active = |fire: &&Fire| fire.unfinished().any(|run| run.has_place());
        let holds_all = |fire: &Fire| fire.runs_in(Queue::Job).next().is_none();
        let is_held = || self.open_fires().find(is_active).is_some_and(holds_all);
        if !per_node && overlap != Overlap::Allow && is_held() {
            return Vec::new();
        }
        let searched = if per_node { freed } else { None };
        let mut taken = BTreeSet::new();
        let mut queued = Vec::new();
        let mut reruns = EarlierReruns::default();
        for fire in self.open_fires() {
            let may_start = fire.kind != FireKind::Ordinary || overlap != Overlap::Forbid;
            for run in fire.runs_on(searched) {
                let at = self.facts.place(run.node);
                if !run.has_place() {
                    if may_start && !run.awaits_offset() && !reruns.delay(fire.kind, at) {
                        queued.push((at, fire.run_id(run)));
                    }
                } else if run.is_open() || fire.owes_retry(run) {
                    taken.insert((at, fire.group));
                }
            }
            reruns.add(self.facts, fire);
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

    /// The open fires that `concurrency` may end, in order of claim.
    fn skippable_fires(&self) -> impl Iterator<Item = &Fire> {
        self.open_fires().filter(|fire| match fire.kind {
            FireKind::Ordinary => true,
            FireKind::CaughtUp => self.facts.overlap == Overlap::Replace,
            FireKind::Rerun | FireKind::NodeCatchup => false,
        })
    }

    /// Their runs in `queue`.
    fn skippable_runs(&self, queue: Queue) -> impl Iterator<Item = RunId> + '_ {
        self.skippable_fires().flat_map(move |fire| fire.runs_in(queue))
    }

    /// Whether as much owed work waits for its turn as may.
    fn is_owed_queue_full(&self) -> bool {
        let owed = self.open_fires().filter(|fire| fire.kind != FireKind::Ordinary);
        owed.filter(|fire| fire.runs_in(Queue::Job).next().is_some()).count() >= OWED_WAITING_MAX
    }

    /// Whether each run that waits for its place waits for another one.
    pub(in crate::store) fn has_valid_queue(&self) -> bool {
        let may_wait = self.facts.overlap != Overlap::Forbid
            || self.skippable_runs(Queue::Job).next().is_none();
        may_wait && self.next_runs(None).is_empty()
    }

    /// The oldest run that waits for its lock.
    pub fn lock_waiter(&self) -> Option<RunId> {
        self.open_fires().flat_map(|fire| fire.runs_in(Queue::Lock)).next()
    }

    /// The runs that wait for their offset, their place or their lock, in order of claim.
    pub fn queued_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.open_fires().flat_map(Fire::queued_runs)
    }
}

impl State {
    /// The state that a new run of `job` would have on each of `targets`, before its lock is
    /// requested. A run that is refused has ended at `wall`.
    pub fn admission(
        &self,
        job: &Job,
        (kind, targets): (FireKind, &[NodeId]),
        wall: Wall,
    ) -> Vec<RunState> {
        self.admission_among(&TakenPlaces::of(self, job, None), job, (kind, targets), wall)
    }

    /// The end of a run that gets no place because of `hindrance`, or else by a waiver.
    pub fn refusal(&self, hindrance: Option<Hindrance>) -> (FinalState, Reason) {
        match hindrance {
            Some(cause) if self.supports(Feature::OwedWork) && rules::hindered_run_is_missed() => {
                (FinalState::Missed, Reason::Hindered(cause))
            }
            Some(_) | None => (FinalState::Skipped, Reason::Overlap),
        }
    }

    /// Why `run` has waited in vain for the end of the runs that it replaces.
    pub fn why_unreplaced(&self, run: RunId) -> Hindrance {
        let job = self.open_run(run).and_then(|id| self.job(id));
        let is_stuck = job.is_some_and(|job| {
            let taken = TakenPlaces::of(self, job, Some(run.group));
            taken.places.get(&job.facts.place(run.node)).is_some_and(|it| it.has_stuck_holder)
        });
        if is_stuck { Hindrance::StuckRun } else { Hindrance::Unreplaced }
    }

    /// The state of `run` of the job `id`, whose offset has passed. The runs of one fire may
    /// overlap, so it has the place that another one of them has taken for all nodes.
    pub(super) fn late_admission(&self, id: JobId, run: RunId, wall: Wall) -> RunState {
        let found = self.job(id).and_then(|job| Some((job, job.fire(run.group)?)));
        let Some((job, fire)) = found else { unreachable!("a deleted job has no queue") };
        let mut taken = TakenPlaces::of(self, job, Some(fire.group));
        // After a change of the job, several fires may have that place.
        let holders = job.open_fires().filter(|it| it.unfinished().any(Run::has_place));
        if !job.facts.per_node && holders.map(|it| it.group).eq([fire.group]) {
            taken.places.clear();
        }
        self.admission_among(&taken, job, (fire.kind, &[run.node]), wall)[0]
    }

    fn admission_among(
        &self,
        taken: &TakenPlaces,
        job: &Job,
        (kind, targets): (FireKind, &[NodeId]),
        wall: Wall,
    ) -> Vec<RunState> {
        let missed = |reason| RunState::Ended(Ending::decided(FinalState::Missed, reason, wall));
        let is_lock_full = self.is_lock_full(job);
        let mut reruns = EarlierReruns::default();
        if kind.is_serial() {
            for fire in job.open_fires() {
                reruns.add(job.facts, fire);
            }
        }
        let may_wait = kind == FireKind::Ordinary
            || !self.supports(Feature::OwedWork)
            || job.facts.overlap == Overlap::Allow && !kind.is_serial()
            || !job.is_owed_queue_full();
        let held: BTreeSet<Place> =
            self.predecessor_runs(job).map(|run| job.facts.place(run.node)).collect();
        let mut states = Vec::with_capacity(targets.len());
        for &node in targets {
            let place = job.facts.place(node);
            let mut admitted = taken.admit(node, kind);
            if reruns.delay(kind, place) {
                admitted = Ok(RunState::Queued(Queue::Job));
            }
            if held.contains(&place) {
                admitted = Err(Some(Hindrance::DeletedJob));
            }
            states.push(match admitted {
                _ if self.is_drained(node) => missed(Reason::Drained),
                Ok(RunState::Open) if is_lock_full => missed(Reason::Lock(LockMiss::QueueFull)),
                Ok(RunState::Queued(_)) if !may_wait => missed(Reason::Hindered(Hindrance::Limit)),
                Ok(state) => state,
                Err(hindrance) => {
                    let (end, reason) = self.refusal(hindrance);
                    RunState::Ended(Ending::decided(end, reason, wall))
                }
            });
        }
        states
    }

    /// The open runs of deleted jobs with the name and the user of `job`, if its runs must not
    /// overlap. No run can queue behind them, so one that would overlap is refused.
    pub fn predecessor_runs(&self, job: &Job) -> impl Iterator<Item = RunId> {
        let counts = job.facts.overlap != Overlap::Allow && self.supports(Feature::Outcomes);
        let deleted = if counts { Some(self.deleted.values()) } else { None };
        let user = |job: &Job| SpecReader::new(&job.spec).run_as_user().get();
        let is_same = move |other: &Job| {
            (other.name == job.name || self.is_renamed(other, job)) && user(other) == user(job)
        };
        let predecessors = deleted.into_iter().flatten().filter(move |other| is_same(other));
        predecessors.flat_map(|other| other.open_runs())
    }

    /// Whether `new` is the job of a file that was named `old` before its node was renamed.
    fn is_renamed(&self, old: &Job, new: &Job) -> bool {
        let node = old.open_runs().next().and_then(|run| self.member(run.node));
        let Some(start) = node.and_then(|node| new.name.strip_suffix(&*node.name)) else {
            return false;
        };
        let Some(former) = old.name.strip_prefix(start) else { return false };
        Source::of(&old.spec).is_some_and(|source| source.node == former)
    }

    /// What `run` waits for; `None` if it is not queued.
    pub fn queue_of(&self, run: RunId) -> Option<Queue> {
        match self.fire(self.open_run(run)?, run.group)?.run(run)?.state {
            RunState::Queued(queue) => Some(queue),
            RunState::Open | RunState::Ended(_) => None,
        }
    }

    /// Whether `run` is queued.
    pub fn is_queued(&self, run: RunId) -> bool {
        self.queue_of(run).is_some()
    }

    /// The state of `run`, which has just got its place, after it has requested `lock`.
    pub(super) fn admit(&mut self, id: JobId, run: RunId, lock: Option<&Lock>) -> RunState {
        let Some(lock) = lock else { return RunState::Open };
        if !rules::needs_lock(run) || self.locks.request(run, lock) == RequestState::Holding {
            return RunState::Open;
        }
        self.events.enqueued.push((id, run));
        RunState::Queued(Queue::Lock)
    }

    /// Admits the queued runs of the job whose place is free because a run of a fire of this
    /// `kind` has ended on the node `freed`.
    pub(super) fn start_queued(
        &mut self,
        id: JobId,
        (kind, freed): (FireKind, NodeId),
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        if kind.is_serial() {
            self.start(id, job.next_runs(None), wall);
        } else if job.facts.overlap != Overlap::Allow {
            self.start(id, job.next_runs(Some(freed)), wall);
        }
    }

    fn start(&mut self, id: JobId, runs: Vec<RunId>, wall: Wall) {
        for run in runs {
            let lock = Lock::of(&self.fire_of(id, run).0.spec);
            let state = self.admit(id, run, lock.as_ref());
            self.dequeue(id, run, state, wall);
        }
    }

    /// Takes `run` from its queue. It has `state` from `wall` on.
    pub(super) fn dequeue(&mut self, id: JobId, run: RunId, state: RunState, wall: Wall) {
        let (fire, at) = self.fire_of(id, run);
        let kept = &mut fire.runs[at];
        debug_assert!(kept.is_queued(), "invariant: only a queued run leaves a queue");
        if kept.awaits_offset() && state == RunState::Open {
            // Its start deadline counts from its offset, however late this record is.
            kept.not_before = kept.not_before.min(Some(wall));
        } else {
            let backoff = if kept.is_retry() { kept.not_before } else { None };
            kept.not_before = backoff.max(Some(wall));
        }
        kept.state = state;
        if state == RunState::Open {
            self.events.dequeued.push((id, run));
        }
    }

    /// Adapts the queue of a job to its new definition, which may start or end queued runs.
    pub(in crate::store) fn adapt_queue(&mut self, id: JobId, index: Index, wall: Wall) {
        if self.job(id).is_some_and(|job| job.facts.disabled) {
            self.cancel_offsets(id, index, wall);
        }
        if let Some(job) = self.job(id)
            && job.facts.overlap == Overlap::Forbid
        {
            let refused = job.skippable_runs(Queue::Job).collect();
            self.end_queued(refused, self.refusal(Some(Hindrance::Edit)), index, wall);
        }
        if let Some(job) = self.job(id) {
            self.start(id, job.next_runs(None), wall);
        }
    }

    /// If the runs of the fire `group` on `nodes` replace others, ends those: queued ones at once,
    /// the others as soon as their nodes have done so.
    pub(super) fn replace_runs(
        &mut self,
        id: JobId,
        (group, nodes): (Index, &[NodeId]),
        index: Index,
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        let (queued, active) = job.replaced_runs(Some(group), nodes);
        self.end_queued(queued, (FinalState::Skipped, Reason::Overlap), index, wall);
        for run in active {
            if self.owed.contains_key(&run) {
                self.end_retries(id, run, index, wall);
                continue;
            }
            let (fire, at) = self.fire_of(id, run);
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
