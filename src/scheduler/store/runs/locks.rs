//! Locks: which runs hold each, and which wait for it.
//!
//! Each run takes one slot of the lock that its job had at the claim, from its admission until its
//! end is recorded. Waiting runs get a slot in order of claim, with the record that frees it: no
//! crash can come between the two. A snapshot does not contain this table, which follows from the
//! jobs and their open fires.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_job::{Lock, LockScope};

use super::fires::{Place, Queue, RunState};
use crate::store::jobs::Job;
use crate::store::{State, rules};

/// A claim is missed if this many runs wait for its lock.
pub(crate) const LOCK_WAITERS_MAX: usize = 16_384;
/// A claim whose lock is held is missed if this many runs wait for all locks together.
pub(crate) const ALL_LOCK_WAITERS_MAX: usize = 8 * LOCK_WAITERS_MAX;

/// A run that holds a lock or waits for it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LockRequest {
    /// The node whose lock it is; `None` for the lock of the cluster.
    pub node: Place,
    /// The run.
    pub run: RunId,
    /// The number of slots that the lock has in the run's definition.
    pub slots: u16,
}

/// The slots of each [`LockRequest`], by place and in order of claim.
type Requests = BTreeMap<(Place, RunId), u16>;

/// The lock of one node, or of the cluster.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct LockInstance {
    name: Rc<str>,
    place: Place,
}

/// What has become of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RequestState {
    Holding,
    Waiting,
}

/// The locks of all jobs.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Locks {
    /// The jobs that have a lock.
    jobs: BTreeSet<(Lock, JobId)>,
    /// The locks that a run holds or waits for.
    used: BTreeMap<Rc<str>, LockUse>,
    /// The lock of each of these runs.
    runs: BTreeMap<RunId, LockInstance>,
    /// The number of waiters of all locks.
    waiters: usize,
    /// The locks in which the current record may have made room for a waiter.
    changed: BTreeSet<LockInstance>,
}

/// The runs that hold a lock or wait for it. While its definition changes, they can differ in
/// their slots and their scope. The strictest definition among the holders applies then.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct LockUse {
    holders: Requests,
    waiters: Requests,
}

impl LockUse {
    /// The holders, by node and in order of claim.
    pub fn holders(&self) -> impl Iterator<Item = LockRequest> + '_ {
        self.holders.iter().map(request_of)
    }

    /// The runs that wait for the lock of `node`, or for that of the cluster, the next one first.
    pub fn waiters(&self, node: Option<NodeId>) -> impl Iterator<Item = RunId> + '_ {
        requests_at(&self.waiters, node).map(|waiter| waiter.run)
    }

    /// The holders that a run at `place` competes with: those of the cluster's lock, and those on
    /// its node. A run that needs the cluster's lock competes with those on all nodes.
    fn competing_holders(&self, place: Place) -> impl Iterator<Item = LockRequest> + '_ {
        let of_nodes = match place {
            Some(_) => self.holders.range((place, FIRST)..=(place, LAST)),
            None => self.holders.range((Some(NodeId::MIN), FIRST)..),
        };
        requests_at(&self.holders, None).chain(of_nodes.map(request_of))
    }

    /// Whether a run at `place` whose definition has `slots` can hold the lock now.
    fn has_room(&self, place: Place, slots: u16) -> bool {
        let mut taken = 0;
        let mut allowed = slots;
        for holder in self.competing_holders(place) {
            // The scopes `node` and `cluster` exclude each other, whatever their slots.
            if holder.node != place {
                return false;
            }
            taken += 1;
            allowed = allowed.min(holder.slots);
        }
        taken < allowed
    }

    /// Whether the runs at `place` that hold the lock are as few as each of them allows, and no
    /// run of the other scope holds it.
    fn is_within_slots(&self, place: Place) -> bool {
        let count = self.competing_holders(place).count();
        self.competing_holders(place)
            .all(|holder| holder.node == place && count <= usize::from(holder.slots))
    }

    fn first_waiter(&self, place: Place) -> Option<LockRequest> {
        requests_at(&self.waiters, place).next()
    }

    /// The first waiter at `place`, if there is room for it.
    fn next_holder(&self, place: Place) -> Option<LockRequest> {
        self.first_waiter(place).filter(|waiter| self.has_room(place, waiter.slots))
    }

    /// The places with waiters.
    fn places(&self) -> impl Iterator<Item = Place> + '_ {
        let first = self.waiters.keys().next().map(|&(place, _)| place);
        std::iter::successors(first, |&place| {
            let mut later = self.waiters.range((Excluded((place, LAST)), Unbounded));
            later.next().map(|entry| request_of(entry).node)
        })
    }
}

/// Bounds for the runs at one place.
const FIRST: RunId = RunId { group: Index(0), node: NodeId::MIN, attempt: 0 };
const LAST: RunId = RunId { group: Index(u64::MAX), ..FIRST };

fn requests_at(requests: &Requests, place: Place) -> impl Iterator<Item = LockRequest> + '_ {
    requests.range((place, FIRST)..=(place, LAST)).map(request_of)
}

/// Converts an entry of [`Requests`].
fn request_of((&(node, run), &slots): (&(Place, RunId), &u16)) -> LockRequest {
    LockRequest { node, run, slots }
}

fn place_of(lock: &Lock, run: RunId) -> Place {
    match lock.scope {
        LockScope::Node => Some(run.node),
        LockScope::Cluster => None,
    }
}

impl Locks {
    /// Notes that the job `id` has the definition `new` instead of `old`.
    pub(in crate::store) fn define(&mut self, id: JobId, old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(lock) = old.and_then(Lock::of) {
            self.jobs.remove(&(lock, id));
        }
        if let Some(lock) = new.and_then(Lock::of) {
            self.jobs.insert((lock, id));
        }
    }

    /// Adds a job of a snapshot, with its runs.
    pub(in crate::store) fn load(&mut self, job: &Job, deleted: bool) {
        if !deleted {
            self.define(job.id, None, Some(&job.spec));
        }
        for fire in job.open_fires() {
            for run in &fire.runs {
                let state = match run.state {
                    RunState::Open | RunState::Queued(Queue::Start) => RequestState::Holding,
                    RunState::Queued(Queue::Lock) => RequestState::Waiting,
                    RunState::Queued(
                        Queue::Offset | Queue::Job | Queue::Held | Queue::Parent | Queue::Turn,
                    )
                    | RunState::Ended(_) => continue,
                };
                let run = fire.run_id(run);
                if let Some(lock) = Lock::of(fire.spec_of(run)) {
                    self.add(run, &lock, state);
                }
            }
        }
    }

    /// Lets `run` hold `lock` if there is room and no other run waits, and otherwise wait for it.
    pub(super) fn request(&mut self, run: RunId, lock: &Lock) -> RequestState {
        let place = place_of(lock, run);
        let is_free = match self.used.get(&lock.name) {
            Some(used) => used.first_waiter(place).is_none() && used.has_room(place, lock.slots),
            None => true,
        };
        if is_free {
            self.add(run, lock, RequestState::Holding);
            debug_assert!(
                self.used[&lock.name].is_within_slots(place),
                "invariant: a lock has no more holders than slots"
            );
            return RequestState::Holding;
        }
        self.add(run, lock, RequestState::Waiting);
        // A retry has an old claim, so it can become the first waiter, and there may be room for it
        // although there was none for the former first.
        self.changed.insert(LockInstance { name: Rc::clone(&lock.name), place });
        RequestState::Waiting
    }

    fn add(&mut self, run: RunId, lock: &Lock, state: RequestState) {
        let place = place_of(lock, run);
        let entry = self.used.entry(Rc::clone(&lock.name));
        let other = self.runs.insert(run, LockInstance { name: Rc::clone(entry.key()), place });
        debug_assert!(other.is_none(), "invariant: a run requests its lock once");
        let used = entry.or_default();
        if state == RequestState::Holding {
            used.holders.insert((place, run), lock.slots);
        } else {
            used.waiters.insert((place, run), lock.slots);
            self.waiters += 1;
        }
    }

    /// Ends the hold or the wait of `run`, if it has one.
    pub(in crate::store) fn release(&mut self, run: RunId) {
        let Some(LockInstance { name, place }) = self.runs.remove(&run) else { return };
        let Some(used) = self.used.get_mut(&name) else { unreachable!("the lock has this run") };
        used.holders.remove(&(place, run));
        if used.waiters.remove(&(place, run)).is_some() {
            self.waiters -= 1;
        }
        if *used == LockUse::default() {
            self.used.remove(&name);
        } else {
            self.changed.insert(LockInstance { name, place });
        }
    }

    /// Gives the slots that the current record has freed to waiters, and returns these.
    fn grant(&mut self) -> Vec<RunId> {
        let mut granted = Vec::new();
        while let Some(LockInstance { name, place: freed }) = self.changed.pop_first() {
            let Some(used) = self.used.get_mut(&name) else { continue };
            // If the cluster's lock or the last holder was released, waiters at any place may be
            // next. They are served oldest first.
            let is_whole = freed.is_none() || used.holders.is_empty();
            let mut places = if is_whole { used.places().collect() } else { vec![freed] };
            places.stable_sort_by_key(|&place| used.first_waiter(place).map(|waiter| waiter.run));
            for place in places {
                while let Some(LockRequest { run, slots, .. }) = used.next_holder(place) {
                    used.waiters.remove(&(place, run));
                    used.holders.insert((place, run), slots);
                    granted.push(run);
                    debug_assert!(
                        used.is_within_slots(place),
                        "invariant: a lock has no more holders than slots"
                    );
                }
            }
        }
        self.waiters -= granted.len();
        granted
    }

    /// Checks the table after a record that has left `open` runs open.
    pub(in crate::store) fn assert_counts(&self, open: usize) {
        assert!(self.changed.is_empty(), "invariant: the record that frees a slot also grants it");
        debug_assert!(self.runs.len() <= open, "invariant: only open runs hold or await a lock");
        debug_assert!(self.waiters <= self.runs.len(), "invariant: waiters are counted once");
    }

    /// Whether no run waits although there is room for it.
    pub(in crate::store) fn is_settled(&self) -> bool {
        self.used.values().all(|used| used.places().all(|place| used.next_holder(place).is_none()))
    }

    /// Whether `run` holds a lock or waits for one.
    pub(in crate::store) fn knows(&self, run: RunId) -> bool {
        self.runs.contains_key(&run)
    }
}

impl State {
    /// The locks that are held, in order of name.
    pub fn used_locks(&self) -> impl Iterator<Item = (&str, &LockUse)> {
        self.locks.used.iter().map(|(name, used)| (&**name, used))
    }

    /// The name of the lock that `run` waits for, and the runs that hold it.
    pub fn awaited_lock(&self, run: RunId) -> Option<(&str, impl Iterator<Item = RunId>)> {
        let LockInstance { name, place } = self.locks.runs.get(&run)?;
        let used = self.locks.used.get(name)?;
        if !used.waiters.contains_key(&(*place, run)) {
            return None;
        }
        Some((name, used.competing_holders(*place).map(|holder| holder.run)))
    }

    /// The name of the lock that `run` holds, and the runs that wait for it.
    pub fn held_lock(&self, run: RunId) -> Option<(&str, impl Iterator<Item = RunId>)> {
        let LockInstance { name, place } = self.locks.runs.get(&run)?;
        let used = self.locks.used.get(name)?;
        if !used.holders.contains_key(&(*place, run)) {
            return None;
        }
        Some((name, used.waiters(*place)))
    }

    /// The jobs that have the lock `name`.
    pub fn jobs_with_lock(&self, name: &Rc<str>) -> impl Iterator<Item = &Job> {
        let first = Lock { name: Rc::clone(name), slots: 0, scope: LockScope::Cluster };
        let name = Rc::clone(name);
        let from = self.locks.jobs.range((first, JobId(0))..);
        from.take_while(move |(lock, _)| lock.name == name).filter_map(|(_, id)| self.job(*id))
    }

    /// The jobs, also deleted ones, whose runs hold the lock `name` or wait for it.
    pub fn jobs_using_lock(&self, name: &str) -> impl Iterator<Item = &Job> {
        let used = self.locks.used.get(name).into_iter();
        let runs = used.flat_map(|used| used.holders.keys().chain(used.waiters.keys()));
        runs.filter_map(|(_, run)| self.job_or_deleted(self.open_run(*run)?))
    }

    /// The jobs that give the name of `lock` other slots or another scope, with their definition.
    pub fn conflicting_locks(&self, lock: &Lock) -> impl Iterator<Item = (&Lock, &Job)> {
        // The set is in order of name first, so they are next to the jobs with this very lock.
        let before = self.locks.jobs.range(..(lock.clone(), JobId(0))).rev();
        let after = self.locks.jobs.range((lock.clone(), JobId(u64::MAX))..);
        let name = Rc::clone(&lock.name);
        let has_same_name = move |(other, _): &&(Lock, JobId)| other.name == name;
        let before = before.take_while(has_same_name.clone());
        let after = after.take_while(has_same_name);
        before.chain(after).filter_map(|(lock, id)| Some((lock, self.job(*id)?)))
    }

    /// Whether so many runs wait that a new fire of `job` can't wait for its lock.
    pub(super) fn is_lock_full(&self, job: &Job) -> bool {
        // This saves reading the definition.
        if self.locks.waiters < LOCK_WAITERS_MAX {
            return false;
        }
        let Some(lock) = Lock::of(&job.spec) else { return false };
        let Some(used) = self.locks.used.get(&lock.name) else { return false };
        used.waiters.len() >= LOCK_WAITERS_MAX || self.locks.waiters >= ALL_LOCK_WAITERS_MAX
    }

    /// Starts the waiters for which the record that is being applied has made room.
    pub(in crate::store) fn grant_locks(&mut self, wall: Wall) {
        if !rules::waiters_are_woken() {
            self.locks.changed.clear();
            return;
        }
        for run in self.locks.grant() {
            let Some(id) = self.open_run(run) else { unreachable!("a waiter is an open run") };
            debug_assert_eq!(
                self.queue_of(run),
                Some(Queue::Lock),
                "invariant: the table of locks agrees with the runs"
            );
            self.save_before(id);
            let (fire, _) = self.fire_of(id, run);
            let spec = Rc::clone(fire.spec_of(run));
            self.dequeue(id, run, self.admitted_state(run, &spec), wall);
        }
    }

    /// # Panics
    /// When the table does not follow from the jobs, or a waiter is forgotten.
    pub(in crate::store) fn check_locks(&self) {
        let mut wanted = Locks::default();
        for job in self.jobs.values() {
            wanted.load(job, false);
        }
        for job in self.deleted.values() {
            wanted.load(job, true);
        }
        assert_eq!(self.locks, wanted, "invariant: the table of locks must agree with the jobs");
        assert!(self.locks.is_settled(), "invariant: no run waits for a lock that has room for it");
    }
}
