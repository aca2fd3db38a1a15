//! Decides when a run may start. Every run passes here at its claim, or at its release if it
//! has waited for its offset, its parent or its turn. [The parent module](super) defines fire,
//! claim and group.
//!
//! A run first needs its *place*. A job has one place, or one on each node if it runs on all nodes.
//! The runs of one fire share a place; `concurrency` says what happens if another fire holds it.
//! Only an `Ordinary` fire can then be refused. Each other [`FireKind`] is *owed work*, which
//! waits. In this file, "rerun" means any [serial](FireKind::is_serial) fire, including the
//! children of reruns.
//!
//! A run that has its place then needs a slot of its lock, and keeps the place while it waits for
//! that. A retry has the place of the failed attempt, and needs a slot again. The journal record
//! that ends a run also admits the queued run behind it, so no crash can come between the two.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::node_files::Source;
use bellwether_job::{Feature, Lock, SpecReader};

use super::fires::{Fire, FireKind, Killed, Place, Queue, RunState};
use super::locks::RequestState;
use crate::store::jobs::Job;
use crate::store::jobs::facts::{Facts, Overlap};
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{Ending, FinalState, Finished, LockMiss, Reason};
use crate::store::{State, rules};

/// Most fires of one job that are owed work and wait for their turn. Further ones are missed.
pub const OWED_WAITING_MAX: usize = 1_000;

/// The runs that a new fire replaces.
#[derive(Debug, Default)]
pub struct ReplacedRuns {
    /// Those that wait for their place, their lock or their release.
    pub queued: Vec<RunId>,
    /// Those that may have a process, or need a retry.
    pub active: Vec<RunId>,
}

/// Whether a new run gets its place.
enum Admission {
    Start,
    Wait,
    /// The run is left out, as `concurrency` intends.
    Skip,
    /// The run is refused for a reason that nobody has intended.
    Miss(Hindrance),
}

/// The places of one job that are taken.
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
    has_other_work_holder: bool,
    /// Whether a holder is on a node that is stuck: see [`State::is_stuck`].
    has_stuck_holder: bool,
    has_caught_up_waiter: bool,
}

impl Occupants {
    fn add_holder(&mut self, kind: FireKind, is_stuck: bool) {
        self.has_ordinary_holder |= kind == FireKind::Ordinary;
        self.has_rerun_holder |= kind.is_serial();
        self.has_other_work_holder |= kind == FireKind::OtherWork;
        self.has_stuck_holder |= is_stuck;
    }

    /// What becomes of a further run that may not wait.
    fn refusal(&self) -> Admission {
        if self.has_stuck_holder {
            Admission::Miss(Hindrance::StuckRun)
        } else if self.has_ordinary_holder {
            Admission::Skip
        } else if self.has_rerun_holder {
            Admission::Miss(Hindrance::Rerun)
        } else if self.has_other_work_holder {
            Admission::Miss(Hindrance::OtherWork)
        } else if self.has_caught_up_waiter {
            Admission::Miss(Hindrance::CaughtUp)
        } else {
            // The holder is the last catch-up, so this is an ordinary overlap.
            Admission::Skip
        }
    }
}

impl Facts {
    pub(super) fn place(&self, node: NodeId) -> Place {
        if self.per_node { Some(node) } else { None }
    }
}

impl TakenPlaces {
    /// The places that the open fires of `job` have taken, except the fire `own`.
    fn of(state: &State, job: &Job, own: Option<Index>) -> Self {
        let mut places = BTreeMap::<Place, Occupants>::new();
        if job.facts.overlap == Overlap::Allow {
            // Such a job may have thousands of open fires.
            return Self { facts: job.facts, places };
        }
        for fire in job.open_fires().filter(|fire| Some(fire.group) != own) {
            let mut counted_places = BTreeSet::new();
            for run in fire.unfinished() {
                // Queued reruns and other work do not count towards `queue_max`. A rerun may even
                // be queued while its place is free, behind an earlier rerun on another node.
                let waits_apart = !fire.kind.is_current() && !run.has_place();
                if run.stands_aside() || waits_apart {
                    continue;
                }
                let place = job.facts.place(run.node);
                let occupants = places.entry(place).or_default();
                if run.has_place() {
                    occupants.add_holder(fire.kind, state.is_stuck(run.node));
                } else if fire.kind == FireKind::CaughtUp {
                    occupants.has_caught_up_waiter = true;
                } else if !counted_places.contains(&place) {
                    counted_places.insert(place);
                    occupants.queued += 1;
                }
            }
        }
        Self { facts: job.facts, places }
    }

    /// The places that hinder a run of the open fire `own`. If the job has one place, and an
    /// earlier run of that fire holds it, the run shares it.
    fn for_late_run(state: &State, job: &Job, own: Index) -> Self {
        let mut taken = Self::of(state, job, Some(own));
        if !job.facts.per_node {
            // After a change of the job, several fires may have that place.
            let holders = job.open_fires().filter(|other| other.has_place());
            let is_only_holder = holders.map(|holder| holder.group).eq([own]);
            if is_only_holder {
                // The runs of other fires wait for this one, so they must not hold it up.
                taken.places.clear();
            }
        }
        taken
    }

    /// Whether a new run on `node` gets its place, as far as `concurrency` decides that.
    fn admission(&self, node: NodeId, kind: FireKind) -> Admission {
        let Some(occupants) = self.places.get(&self.facts.place(node)) else {
            return Admission::Start;
        };
        let may_wait = match self.facts.overlap {
            Overlap::Allow => return Admission::Start,
            Overlap::Forbid => false,
            Overlap::Queue(max) => occupants.queued < usize::from(max),
            Overlap::Replace => true,
        };
        if may_wait || kind != FireKind::Ordinary { Admission::Wait } else { occupants.refusal() }
    }
}

/// The unfinished reruns that a later one waits for.
#[derive(Default)]
struct EarlierReruns {
    places: BTreeSet<Place>,
}

impl EarlierReruns {
    fn add(&mut self, facts: Facts, fire: &Fire) {
        if fire.kind.is_serial() {
            let runs = fire.unfinished().filter(|run| !run.stands_aside());
            self.places.extend(runs.map(|run| facts.place(run.node)));
        }
    }

    /// Whether a run of a fire of this `kind` at `place` must wait for them.
    fn block(&self, kind: FireKind, place: Place) -> bool {
        match kind {
            FireKind::Ordinary | FireKind::CaughtUp | FireKind::OtherWork => false,
            FireKind::Rerun => !self.places.is_empty(),
            // Unlike `CaughtUp`, this repeats a due time, for nodes that were away.
            FireKind::NodeCatchup | FireKind::AfterRerun => self.places.contains(&place),
        }
    }
}

impl Job {
    /// The open fires that repeat a due time of this job, in order of claim.
    pub fn open_reruns(&self) -> impl Iterator<Item = &Fire> {
        self.open_fires().filter(|fire| fire.is_rerun())
    }

    /// The runs that a [current](FireKind::is_current) fire on `nodes` replaces. `own` is its
    /// group, if it has one yet.
    pub fn replaced_runs(&self, own: Option<Index>, nodes: &[NodeId]) -> ReplacedRuns {
        if self.facts.overlap != Overlap::Replace {
            return ReplacedRuns::default();
        }
        let places: BTreeSet<Place> = nodes.iter().map(|&node| self.facts.place(node)).collect();
        let is_replaced =
            |run: &RunId| Some(run.group) != own && places.contains(&self.facts.place(run.node));
        // The runs that wait for a place must end first. A run that waits for its lock holds a
        // place, and its end would pass that place on to a run that is about to be replaced.
        let queues = [Queue::Held, Queue::Job, Queue::Lock, Queue::Start];
        let queued = queues.into_iter().flat_map(|queue| self.preemptible_runs(queue));
        let active = self.preemptible_fires().flat_map(Fire::active_runs);
        ReplacedRuns {
            queued: queued.filter(is_replaced).collect(),
            active: active.filter(is_replaced).collect(),
        }
    }

    /// The queued runs whose place is free, in order of claim. For a job with a place on each node,
    /// `freed` limits the search to that node.
    fn next_runs(&self, freed: Option<NodeId>) -> Vec<RunId> {
        let Facts { overlap, per_node, .. } = self.facts;
        if !per_node && overlap != Overlap::Allow && self.is_only_place_taken() {
            return Vec::new();
        }
        let searched_node = if per_node { freed } else { None };
        // The places that are taken, each with the claim of a fire that has it.
        let mut taken = BTreeSet::new();
        let mut waiting = Vec::new();
        let mut earlier_reruns = EarlierReruns::default();
        for fire in self.open_fires() {
            // Under `forbid`, an ordinary run is queued only while `adapt_queue` is ending such
            // runs after an edit. The end of one must not start the next.
            let may_start = fire.kind != FireKind::Ordinary || overlap != Overlap::Forbid;
            for run in fire.runs_on(searched_node) {
                let place = self.facts.place(run.node);
                if run.has_place() {
                    if fire.is_unfinished(run) {
                        taken.insert((place, fire.group));
                    }
                } else if may_start
                    && !run.stands_aside()
                    && !earlier_reruns.block(fire.kind, place)
                {
                    waiting.push(fire.run_id(run));
                }
            }
            earlier_reruns.add(self.facts, fire);
        }
        let mut next = Vec::new();
        for run in waiting {
            let place = self.facts.place(run.node);
            let mut holders = taken.range((place, Index(0))..=(place, Index(u64::MAX)));
            // The runs of one fire share their place.
            if overlap == Overlap::Allow || holders.all(|&(_, group)| group == run.group) {
                taken.insert((place, run.group));
                next.push(run);
            }
        }
        next
    }

    /// For a job with one place: whether a fire has it, and no run of that fire still waits for it.
    /// No queued run can start then, so the queue need not be searched.
    fn is_only_place_taken(&self) -> bool {
        let holder = self.open_fires().find(|fire| fire.has_place());
        holder.is_some_and(|fire| !fire.has_run_in(Queue::Job))
    }

    /// The open fires that `concurrency` may end, in order of claim.
    fn preemptible_fires(&self) -> impl Iterator<Item = &Fire> {
        self.open_fires().filter(|fire| match fire.kind {
            FireKind::Ordinary => true,
            FireKind::CaughtUp => self.facts.overlap == Overlap::Replace,
            FireKind::Rerun
            | FireKind::NodeCatchup
            | FireKind::AfterRerun
            | FireKind::OtherWork => false,
        })
    }

    /// The runs in `queue` that `concurrency` may end.
    fn preemptible_runs(&self, queue: Queue) -> impl Iterator<Item = RunId> + '_ {
        self.preemptible_fires().flat_map(move |fire| fire.runs_in(queue))
    }

    /// Whether [`OWED_WAITING_MAX`] fires of owed work wait for their turn.
    fn is_owed_queue_full(&self) -> bool {
        let owed = self.open_fires().filter(|fire| fire.kind != FireKind::Ordinary);
        owed.filter(|fire| fire.has_run_in(Queue::Job) || fire.has_run_in(Queue::Turn)).count()
            >= OWED_WAITING_MAX
    }

    /// An invariant: no queued run could start, and `forbid` has no ordinary run in the queue.
    pub(in crate::store) fn has_valid_queue(&self) -> bool {
        let may_wait = self.facts.overlap != Overlap::Forbid
            || self.preemptible_runs(Queue::Job).next().is_none();
        may_wait && self.next_runs(None).is_empty()
    }

    /// The oldest run that waits for its lock.
    pub fn lock_waiter(&self) -> Option<RunId> {
        self.open_fires().flat_map(|fire| fire.runs_in(Queue::Lock)).next()
    }

    /// The runs in all queues, in order of claim.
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
        kind: FireKind,
        targets: &[NodeId],
        wall: Wall,
    ) -> Vec<RunState> {
        if job.rolling().is_some() {
            return vec![self.admission_of_roll(job, kind, wall); targets.len()];
        }
        let taken = TakenPlaces::of(self, job, None);
        self.admission_among(&taken, job, kind, None, targets, wall)
    }

    /// The state of each run of a new roll. The open fires of its job refuse it, as under `forbid`.
    fn admission_of_roll(&self, job: &Job, kind: FireKind, wall: Wall) -> RunState {
        if kind != FireKind::Ordinary && job.is_owed_queue_full() {
            return RunState::Ended(self.refusal(Hindrance::Limit, wall));
        }
        if kind != FireKind::Ordinary || !job.has_open_fire() {
            return RunState::Queued(Queue::Turn);
        }
        let mut occupants = Occupants::default();
        for fire in job.open_fires() {
            let is_stuck = fire.unfinished().any(|run| run.has_place() && self.is_stuck(run.node));
            occupants.add_holder(fire.kind, is_stuck);
        }
        match occupants.refusal() {
            Admission::Miss(hindrance) => RunState::Ended(self.refusal(hindrance, wall)),
            _ => RunState::Ended(skipped_for_overlap(wall)),
        }
    }

    /// The runs that a current fire of `job` on `targets` replaces. A drained node gets no run that
    /// could take the place of its open one, so it keeps that.
    pub fn replaced_runs(&self, job: &Job, own: Option<Index>, targets: &[NodeId]) -> ReplacedRuns {
        let mut nodes = targets.to_vec();
        if self.supports(Feature::DrainedRuns) {
            nodes.retain(|&node| !self.is_drained(node));
        }
        job.replaced_runs(own, &nodes)
    }

    /// The end of a run that gets no place at `wall` because of `hindrance`. It is missed; before
    /// [`Feature::OwedWork`], it is skipped.
    pub fn refusal(&self, hindrance: Hindrance, wall: Wall) -> Ending {
        if self.supports(Feature::OwedWork) && rules::hindered_run_is_missed() {
            Ending::decided(FinalState::Missed, Reason::Hindered(hindrance), wall)
        } else {
            skipped_for_overlap(wall)
        }
    }

    /// Why the runs that `run` replaces have not ended in time.
    pub(crate) fn why_unreplaced(&self, run: RunId) -> Hindrance {
        let Some(job) = self.job_of_open_run(run) else { return Hindrance::Unreplaced };
        let taken = TakenPlaces::of(self, job, Some(run.group));
        match taken.places.get(&job.facts.place(run.node)) {
            Some(occupants) if occupants.has_stuck_holder => Hindrance::StuckRun,
            Some(occupants) if occupants.has_other_work_holder => Hindrance::OtherWork,
            Some(_) | None => Hindrance::Unreplaced,
        }
    }

    /// `None` if `run` is not open, or its job is deleted.
    pub(super) fn job_of_open_run(&self, run: RunId) -> Option<&Job> {
        self.job(self.open_run(run)?)
    }

    /// The state of `run` of the job `id` at its release.
    pub(super) fn late_admission(&self, id: JobId, run: RunId, wall: Wall) -> RunState {
        let Some(job) = self.job(id) else { unreachable!("a deleted job has no queue") };
        let Some(fire) = job.fire(run.group) else { unreachable!("a queued run has an open fire") };
        let taken = TakenPlaces::for_late_run(self, job, fire.group);
        self.admission_among(&taken, job, fire.kind, Some(run.group), &[run.node], wall)[0]
    }

    /// Whether the place of the ordinary `run`, which stands aside, is free for it.
    pub(super) fn is_place_free(&self, run: RunId) -> bool {
        let Some(job) = self.job_of_open_run(run) else { return false };
        let taken = TakenPlaces::for_late_run(self, job, run.group);
        matches!(taken.admission(run.node, FireKind::Ordinary), Admission::Start)
    }

    /// `own` is the group of the fire, if it has one yet.
    fn admission_among(
        &self,
        taken: &TakenPlaces,
        job: &Job,
        kind: FireKind,
        own: Option<Index>,
        targets: &[NodeId],
        wall: Wall,
    ) -> Vec<RunState> {
        let is_lock_full = self.is_lock_full(job);
        let exceeds_owed_limit = self.exceeds_owed_limit(job, kind);
        let mut earlier_reruns = EarlierReruns::default();
        if kind.is_serial() {
            for fire in job.open_fires().take_while(|fire| Some(fire.group) != own) {
                earlier_reruns.add(job.facts, fire);
            }
        }
        let mut predecessor_places = BTreeSet::new();
        for run in self.predecessor_runs(job) {
            predecessor_places.insert(job.facts.place(run.node));
        }

        let missed = |reason| RunState::Ended(Ending::decided(FinalState::Missed, reason, wall));
        let mut states = Vec::with_capacity(targets.len());
        for &node in targets {
            if self.is_drained(node) {
                states.push(missed(Reason::Drained));
                continue;
            }
            let place = job.facts.place(node);
            let admission = if predecessor_places.contains(&place) {
                Admission::Miss(Hindrance::DeletedJob)
            } else if earlier_reruns.block(kind, place) {
                Admission::Wait
            } else {
                taken.admission(node, kind)
            };
            states.push(match admission {
                Admission::Start if is_lock_full => missed(Reason::Lock(LockMiss::QueueFull)),
                Admission::Start => RunState::Open,
                Admission::Wait if exceeds_owed_limit => missed(Reason::Hindered(Hindrance::Limit)),
                Admission::Wait => RunState::Queued(Queue::Job),
                Admission::Skip => RunState::Ended(skipped_for_overlap(wall)),
                Admission::Miss(hindrance) => RunState::Ended(self.refusal(hindrance, wall)),
            });
        }
        if kind.is_current() {
            self.waive_admissions(job, targets, &mut states, wall);
        }
        states
    }

    /// Whether a new fire of this `kind` is missed rather than queued, because too much owed work
    /// of `job` waits already.
    fn exceeds_owed_limit(&self, job: &Job, kind: FireKind) -> bool {
        if kind == FireKind::Ordinary || !self.supports(Feature::OwedWork) {
            return false;
        }
        // Such a fire never waits, so the open ones need not be counted.
        if job.facts.overlap == Overlap::Allow && !kind.is_serial() {
            return false;
        }
        job.is_owed_queue_full()
    }

    /// The open runs of deleted jobs with the name and the user of `job`, if its runs must not
    /// overlap. No run can queue behind them, so one that would overlap is refused.
    pub fn predecessor_runs(&self, job: &Job) -> Vec<RunId> {
        let mut runs = Vec::new();
        if job.facts.overlap == Overlap::Allow || !self.supports(Feature::Outcomes) {
            return runs;
        }
        let user = |job: &Job| SpecReader::new(&job.spec).run_as_user().get();
        for deleted in self.deleted.values() {
            let has_same_name = deleted.name == job.name || self.is_renamed(deleted, job);
            if has_same_name && user(deleted) == user(job) {
                runs.extend(deleted.open_runs());
            }
        }
        runs
    }

    /// Whether `old` and `new` are the same job of a file, before and after its node was renamed.
    /// The name of such a job is a stem and the name of its node: when `web1` becomes `web2`, only
    /// that suffix changes.
    fn is_renamed(&self, old: &Job, new: &Job) -> bool {
        let Some(run) = old.open_runs().next() else { return false };
        let Some(node) = self.member(run.node) else { return false };
        let Some(stem) = new.name.strip_suffix(&*node.name) else { return false };
        let Some(former_node_name) = old.name.strip_prefix(stem) else { return false };
        Source::of(&old.spec).is_some_and(|source| source.node == former_node_name)
    }

    /// What `run` waits for; `None` if it is not queued.
    pub fn queue_of(&self, run: RunId) -> Option<Queue> {
        let fire = self.fire(self.open_run(run)?, run.group)?;
        match fire.run(run)?.state {
            RunState::Queued(queue) => Some(queue),
            RunState::Open | RunState::Ended(_) => None,
        }
    }

    /// Whether `run` is queued.
    pub fn is_queued(&self, run: RunId) -> bool {
        self.queue_of(run).is_some()
    }

    /// Requests the lock that the definition of the open `run` has: see [`State::request_lock`].
    pub(super) fn request_lock_of_fire(&mut self, id: JobId, run: RunId) -> RunState {
        let (fire, _) = self.fire_of(id, run);
        let spec = Rc::clone(fire.spec_of(run));
        self.request_lock(id, run, &spec)
    }

    /// Requests the lock of the definition `spec` for `run`, which has just got its place. Returns
    /// the state that the run is to get.
    pub(super) fn request_lock(&mut self, id: JobId, run: RunId, spec: &[u8]) -> RunState {
        let lock = if rules::needs_lock(run) { Lock::of(spec) } else { None };
        let Some(lock) = lock else {
            return self.admitted_state(run, spec);
        };
        match self.locks.request(run, &lock) {
            RequestState::Holding => self.admitted_state(run, spec),
            RequestState::Waiting => {
                self.events.enqueued.push((id, run));
                RunState::Queued(Queue::Lock)
            }
        }
    }

    /// Admits the queued runs of the job whose place is free because a run of a fire of this
    /// `kind` has ended on the node `freed`.
    pub(super) fn start_queued(&mut self, id: JobId, kind: FireKind, freed: NodeId, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        if kind.is_serial() {
            self.start(id, job.next_runs(None), wall);
        } else if job.facts.overlap != Overlap::Allow {
            self.start(id, job.next_runs(Some(freed)), wall);
        }
    }

    fn start(&mut self, id: JobId, runs: Vec<RunId>, wall: Wall) {
        for run in runs {
            let state = self.request_lock_of_fire(id, run);
            self.dequeue(id, run, state, wall);
        }
    }

    /// Takes `run` from its queue. It has `state` from `wall` on.
    pub(super) fn dequeue(&mut self, id: JobId, run: RunId, state: RunState, wall: Wall) {
        let (fire, at) = self.fire_of(id, run);
        let queued = &mut fire.runs[at];
        debug_assert!(queued.is_queued(), "invariant: only a queued run leaves a queue");
        queued.not_before = if queued.awaits_offset() && state.is_admitted() {
            // The start deadline counts from the offset, however late this record is. A run that
            // awaits its offset always has a `not_before`.
            queued.not_before.min(Some(wall))
        } else if queued.is_retry() {
            // A retry must still wait for the rest of its backoff.
            queued.not_before.max(Some(wall))
        } else {
            Some(wall)
        };
        queued.state = state;
        if state.is_admitted() {
            self.events.dequeued.push((id, run));
        }
    }

    /// Adapts the queue of a job to its new `concurrency`, which may start or end queued runs.
    pub(super) fn adapt_queue(&mut self, id: JobId, index: Index, wall: Wall) {
        if let Some(job) = self.job(id)
            && job.facts.overlap == Overlap::Forbid
        {
            let refused = job.preemptible_runs(Queue::Job).collect();
            self.end_queued(refused, self.refusal(Hindrance::Edit, wall), index, wall);
        }
        if let Some(job) = self.job(id) {
            self.start(id, job.next_runs(None), wall);
        }
    }

    /// Ends the runs that the fire `group` replaces on `nodes`. Queued runs end at once; the others
    /// are marked, and end when their nodes have killed them.
    pub(super) fn replace_runs(
        &mut self,
        id: JobId,
        group: Index,
        nodes: &[NodeId],
        index: Index,
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        let ReplacedRuns { queued, active } = self.replaced_runs(job, Some(group), nodes);
        self.end_queued(queued, skipped_for_overlap(wall), index, wall);
        for run in active {
            if self.owed_retry(run).is_some() {
                self.give_way(id, run, index, wall);
                continue;
            }
            let (fire, at) = self.fire_of(id, run);
            if !fire.runs[at].killed.ends_process() {
                fire.runs[at].killed = Killed::Replaced;
            }
        }
    }

    /// Ends `runs`, which are queued.
    pub(in crate::store) fn end_queued(
        &mut self,
        runs: Vec<RunId>,
        ending: Ending,
        index: Index,
        wall: Wall,
    ) {
        for run in runs {
            self.finish(Finished { run, ending, tail: Vec::new() }, index, wall);
        }
    }
}

/// The end of a run that `concurrency` leaves out on purpose.
fn skipped_for_overlap(wall: Wall) -> Ending {
    Ending::decided(FinalState::Skipped, Reason::Overlap, wall)
}
