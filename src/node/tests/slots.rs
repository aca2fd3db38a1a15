//! The invariant of locks: never more holders than allowed, and no waiter is forgotten or
//! overtaken. It compares each open run with every other one, without the table of locks.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::Wall;
use bellwether_job::{Lock, LockScope, Spec};
use bellwether_scheduler::store::{Queue, State};

#[derive(Default)]
pub(super) struct Slots {
    /// The lock that each fire was claimed with.
    locks: BTreeMap<Index, Option<Lock>>,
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
        let former_holders = std::mem::take(&mut self.holders);
        self.former_waiters = std::mem::take(&mut self.waiters);
        self.read(state);
        let mut holders: Vec<RunId> = self.holders.intersection(&former_holders).copied().collect();
        for &run in self.holders.difference(&former_holders) {
            assert!(self.has_room(run, &holders), "{run} is one holder too many: {holders:?}");
            let mut waiting = self.waiters.intersection(&self.former_waiters);
            let overtaken = waiting.find(|&&other| self.is_ahead(other, run));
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
        let granted = self.granted.remove(&from);
        self.granted.extend(granted.map(|wall| (to, wall)));
    }

    fn read(&mut self, state: &State) {
        for (run, job) in state.open_runs() {
            let fire = || state.fire(job, run.group).expect("it is open");
            let lock = || Spec::from_bytes(&fire().spec).unwrap().lock();
            if self.locks.entry(run.group).or_insert_with(lock).is_some() {
                match state.queue_of(run) {
                    None | Some(Queue::Start) => self.holders.insert(run),
                    Some(Queue::Lock) => self.waiters.insert(run),
                    Some(Queue::Offset | Queue::Job) => continue,
                };
            }
        }
    }

    fn lock(&self, run: RunId) -> Option<&Lock> {
        self.locks.get(&run.group)?.as_ref()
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
