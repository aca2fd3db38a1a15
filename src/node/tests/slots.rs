//! The invariant of locks: never more holders than allowed, and no waiter is forgotten or
//! overtaken. It compares each open run with every other one, without the table of locks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::ident::RunId;
use bellwether_base::time::Wall;
use bellwether_job::{Lock, LockScope, Spec};
use bellwether_scheduler::store::{Queue, State};

#[derive(Default)]
pub(super) struct Slots {
    /// The lock of each run, with the definition that it is read from.
    locks: BTreeMap<RunId, (Rc<[u8]>, Option<Lock>)>,
    held: BTreeSet<RunId>,
    holders: BTreeSet<RunId>,
    waiters: BTreeSet<RunId>,
    /// The waiters before the last record.
    former_waiters: BTreeSet<RunId>,
    /// When the runs that have waited got their lock.
    granted: BTreeMap<RunId, Wall>,
}

impl Slots {
    /// Checks the state after a record with the time `wall`.
    pub(super) fn check(&mut self, state: &State, wall: Wall) {
        let mut former_holders = std::mem::take(&mut self.holders);
        self.former_waiters = std::mem::take(&mut self.waiters);
        let with_new_lock = self.read(state);
        former_holders.retain(|run| !with_new_lock.contains(run));
        let mut holders: Vec<RunId> = self.holders.intersection(&former_holders).copied().collect();
        for &run in self.holders.difference(&former_holders) {
            assert!(self.has_room(run, &holders), "{run} is one holder too many: {holders:?}");
            let mut waiting = self.waiters.intersection(&self.former_waiters);
            let overtaken =
                waiting.find(|&it| !with_new_lock.contains(it) && self.is_ahead(*it, run));
            assert_eq!(overtaken, None, "{run} overtakes a waiter");
            holders.push(run);
            self.granted.extend(self.former_waiters.contains(&run).then_some((run, wall)));
        }
        for &run in &self.waiters {
            let is_next = !self.waiters.iter().any(|&other| self.is_ahead(other, run));
            assert!(!is_next || !self.has_room(run, &holders), "the waiter {run} is forgotten");
        }
    }

    /// Follows a run to its next node, where it needs a slot again.
    pub(super) fn rename(&mut self, from: RunId, to: RunId) {
        self.holders.remove(&from);
        if self.waiters.remove(&from) {
            self.waiters.insert(to);
        }
        if self.held.remove(&from) {
            self.held.insert(to);
        }
        let lock = self.locks.remove(&from);
        self.locks.extend(lock.map(|lock| (to, lock)));
        let granted = self.granted.remove(&from);
        self.granted.extend(granted.map(|wall| (to, wall)));
    }

    /// Returns the runs that have got another lock. Queued retries follow their job, and so do the
    /// runs that are held, or wait for their parent or their turn.
    fn read(&mut self, state: &State) -> BTreeSet<RunId> {
        let mut with_new_lock = BTreeSet::new();
        for (run, id) in state.open_runs() {
            let former = self.locks.get(&run);
            let was_held = self.held.remove(&run);
            if matches!(state.queue_of(run), Some(Queue::Held | Queue::Parent | Queue::Turn)) {
                self.held.insert(run);
            }
            let spec = match (state.job(id), former) {
                (Some(job), _) if was_held => &job.spec,
                (Some(job), _) if run.attempt > 1 && state.is_queued(run) => &job.spec,
                (_, Some((spec, _))) => spec,
                _ => &state.fire(id, run.group).expect("it is open").spec,
            };
            if former.is_none_or(|(former, _)| former != spec) {
                let lock = Spec::from_bytes(spec).unwrap().lock();
                if former.is_some_and(|(_, former)| *former != lock) {
                    with_new_lock.insert(run);
                }
                self.locks.insert(run, (Rc::clone(spec), lock));
            }
            if self.lock(run).is_some() {
                match state.queue_of(run) {
                    None | Some(Queue::Start) => self.holders.insert(run),
                    Some(Queue::Lock) => self.waiters.insert(run),
                    Some(
                        Queue::Offset | Queue::Parent | Queue::Turn | Queue::Job | Queue::Held,
                    ) => continue,
                };
            }
        }
        with_new_lock
    }

    fn lock(&self, run: RunId) -> Option<&Lock> {
        self.locks.get(&run)?.1.as_ref()
    }

    /// The lock of `other`, if that run competes with `run`.
    fn rival(&self, run: RunId, other: RunId) -> Option<&Lock> {
        let own = self.lock(run)?;
        let theirs = self.lock(other)?;
        let is_local = [own.scope, theirs.scope] == [LockScope::Node; 2];
        (own.name == theirs.name && (!is_local || run.node == other.node)).then_some(theirs)
    }

    /// Whether `other` has a place before `run` in the same queue.
    fn is_ahead(&self, other: RunId, run: RunId) -> bool {
        let scope = self.lock(run).map(|own| own.scope);
        other < run && self.rival(run, other).is_some_and(|theirs| Some(theirs.scope) == scope)
    }

    /// Whether `run` may be alive together with `others`, according to all their definitions.
    pub(super) fn has_room(&self, run: RunId, others: &[RunId]) -> bool {
        let Some(own) = self.lock(run) else { return true };
        let rivals: Vec<&Lock> = others.iter().filter_map(|&it| self.rival(run, it)).collect();
        let allows = |it: &Lock| it.scope == own.scope && rivals.len() < usize::from(it.slots);
        allows(own) && rivals.iter().all(|theirs| allows(theirs))
    }

    /// Whether `run` waits for its lock.
    pub(super) fn is_waiting(&self, run: RunId) -> bool {
        self.waiters.contains(&run)
    }

    /// Whether `run` waited for its lock before the last record.
    pub(super) fn was_waiting(&self, run: RunId) -> bool {
        self.former_waiters.contains(&run)
    }

    /// When `run` got the lock that it has waited for.
    pub(super) fn granted(&self, run: RunId) -> Option<Wall> {
        self.granted.get(&run).copied()
    }

    /// How many runs have got a lock after waiting for it.
    pub(super) fn handovers(&self) -> usize {
        self.granted.len()
    }
}
