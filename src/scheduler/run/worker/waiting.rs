//! The orders that a worker has not accepted yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Epoch, RunId};
use bellwether_base::time::Mono;

use super::HELD_MAX;
use crate::run::session::Order;

/// If the leader repeats an order that has expired, it does so within this time.
const REPEATED_WITHIN: Duration = Duration::from_secs(1);

/// Orders that are not accepted yet, in the order of their claims, which is that of their due
/// times. The leader limits how many it gives: see
/// [`WAITING_PER_NODE`](crate::run::dispatch::WAITING_PER_NODE).
#[derive(Debug, Default)]
pub(super) struct WaitingOrders {
    /// Each order, and when it arrived.
    orders: BTreeMap<RunId, (Order, Mono)>,
    arrivals: BTreeSet<(Mono, RunId)>,
    deadlines: BTreeSet<(Mono, RunId)>,
    /// When the orders had arrived that have just expired, and until when that is of interest.
    expired: BTreeMap<RunId, Mono>,
    expired_until: Mono,
}

impl WaitingOrders {
    pub(super) fn contains(&self, run: RunId) -> bool {
        self.orders.contains_key(&run)
    }

    /// Adds an order that has arrived now. Does nothing if the run has one already.
    pub(super) fn add(&mut self, order: Order, now: Mono) {
        let run = order.spawn.run;
        if !self.contains(run) {
            let arrived = self.expired.remove(&run).unwrap_or(now);
            self.arrivals.insert((arrived, run));
            self.deadlines.insert((order.deadline, run));
            self.orders.insert(run, (order, arrived));
        }
    }

    pub(super) fn remove(&mut self, run: RunId) -> Option<Order> {
        let (order, arrived) = self.orders.remove(&run)?;
        self.arrivals.remove(&(arrived, run));
        self.deadlines.remove(&(order.deadline, run));
        Some(order)
    }

    /// Takes out the order that is next.
    pub(super) fn take_next(&mut self) -> Option<Order> {
        let run = *self.orders.keys().next()?;
        self.remove(run)
    }

    /// Takes out an order whose deadline has passed, and returns its run.
    pub(super) fn take_late(&mut self, now: Mono) -> Option<RunId> {
        if now >= self.expired_until || self.expired.len() >= HELD_MAX {
            self.expired.clear();
        }
        let &(_, run) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.expired.extend(self.orders.get(&run).map(|&(_, arrived)| (run, arrived)));
        self.expired_until = now + REPEATED_WITHIN;
        self.remove(run).map(|order| order.spawn.run)
    }

    /// Drops the orders of leaders before `epoch`.
    pub(super) fn drop_before(&mut self, epoch: Epoch) {
        let is_old = |order: &Order| order.epoch < epoch;
        let orders = self.orders.iter().filter(|(_, (order, _))| is_old(order));
        let old: Vec<RunId> = orders.map(|(&run, _)| run).collect();
        for run in old {
            self.remove(run);
        }
    }

    /// The first deadline.
    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.deadlines.first().map(|&(deadline, _)| deadline)
    }

    /// How long the oldest order has been waiting.
    pub(super) fn longest_wait(&self, now: Mono) -> Duration {
        let waiting = self.arrivals.first().map(|&(arrived, _)| arrived);
        let expired = if now < self.expired_until { self.expired.values().next() } else { None };
        let oldest = waiting.into_iter().chain(expired.copied()).min();
        oldest.map_or(Duration::ZERO, |arrived| now.since(arrived))
    }
}
