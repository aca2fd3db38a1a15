//! Counts the open calls to each receiver, and queues the callbacks beyond `max-callbacks`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::{Mono, Wall};

/// The open runs of callbacks, by their receivers. `Dispatch` was released as `Send` and `Sync`.
#[derive(Debug, Default)]
pub(super) struct Receivers {
    /// The slots of each receiver. With 0, there is no limit, and no call is added.
    pub(super) limit: usize,
    calls: BTreeMap<RunId, Call>,
    by_name: BTreeMap<Arc<str>, Receiver>,
    /// The receivers that may have both a free slot and a call that waits.
    changed: BTreeSet<Arc<str>>,
}

#[derive(Debug)]
struct Call {
    receiver: Arc<str>,
    /// Its earliest start, by which it is queued. So a retry goes to the end of the queue.
    since: Wall,
    start_deadline: Duration,
    slot: Slot,
    /// Whether it has found all slots held or awaited.
    has_waited: bool,
}

/// Whether a call needs a slot, and has one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Slot {
    /// The call waits for its backoff or its node, or is over.
    Unneeded,
    Awaited,
    Held,
}

#[derive(Debug, Default)]
struct Receiver {
    calls: usize,
    queue: BTreeSet<(Wall, RunId)>,
    /// How many slots the runs of each node hold.
    held: BTreeMap<NodeId, usize>,
    last_success: Option<Mono>,
}

impl Receivers {
    pub(super) fn add(
        &mut self,
        run: RunId,
        receiver: &str,
        since: Wall,
        start_deadline: Duration,
    ) {
        self.remove(run);
        let entry = self.by_name.entry(receiver.into());
        let receiver = Arc::clone(entry.key());
        entry.or_default().calls += 1;
        self.calls.insert(
            run,
            Call { receiver, since, start_deadline, slot: Slot::Unneeded, has_waited: false },
        );
    }

    pub(super) fn remove(&mut self, run: RunId) {
        self.set_slot(run, Slot::Unneeded);
        let Some(call) = self.calls.remove(&run) else { return };
        let Some(receiver) = self.by_name.get_mut(&call.receiver) else { return };
        receiver.calls -= 1;
        if receiver.calls == 0 {
            self.by_name.remove(&call.receiver);
            self.changed.remove(&call.receiver);
        }
    }

    pub(super) fn call_count(&self) -> usize {
        self.calls.len()
    }

    /// `None` if the limit does not apply to `run`.
    pub(super) fn slot(&self, run: RunId) -> Option<Slot> {
        Some(self.calls.get(&run)?.slot)
    }

    pub(super) fn has_waited(&self, run: RunId) -> bool {
        self.calls.get(&run).is_some_and(|call| call.has_waited)
    }

    pub(super) fn set_slot(&mut self, run: RunId, slot: Slot) {
        let Some(call) = self.calls.get_mut(&run).filter(|call| call.slot != slot) else { return };
        let Some(receiver) = self.by_name.get_mut(&call.receiver) else { return };
        match call.slot {
            Slot::Unneeded => {}
            Slot::Awaited => drop(receiver.queue.remove(&(call.since, run))),
            Slot::Held => {
                receiver.held.entry(run.node).and_modify(|count| *count -= 1);
                receiver.held.retain(|_, count| *count > 0);
            }
        }
        match slot {
            Slot::Unneeded => {}
            Slot::Awaited => {
                let held: usize = receiver.held.values().sum();
                call.has_waited = held + receiver.queue.len() >= self.limit;
                receiver.queue.insert((call.since, run));
            }
            Slot::Held => *receiver.held.entry(run.node).or_default() += 1,
        }
        call.slot = slot;
        if !receiver.queue.is_empty() {
            self.changed.insert(Arc::clone(&call.receiver));
        }
    }

    /// Notes that the slots which `node` holds may no longer count.
    pub(super) fn node_changed(&mut self, node: NodeId) {
        for (name, receiver) in &self.by_name {
            if receiver.held.contains_key(&node) {
                self.changed.insert(Arc::clone(name));
            }
        }
    }

    /// Whether [`Receivers::grant`] may return a call.
    pub(super) fn may_grant(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Gives a free slot to the first call that waits for it. A slot is also free if its holder is
    /// on a node for which `is_working` returns false.
    pub(super) fn grant(&mut self, is_working: impl Fn(NodeId) -> bool) -> Option<RunId> {
        while let Some(name) = self.changed.pop_first() {
            let Some(receiver) = self.by_name.get(&name) else { continue };
            let counted = receiver.held.iter().filter(|(node, _)| is_working(**node));
            let held: usize = counted.map(|(_, count)| count).sum();
            if held < self.limit
                && let Some(&(_, run)) = receiver.queue.first()
            {
                self.set_slot(run, Slot::Held);
                return Some(run);
            }
        }
        None
    }

    /// The name of the receiver of `run`.
    pub(super) fn name(&self, run: RunId) -> Option<&str> {
        Some(&self.calls.get(&run)?.receiver)
    }

    pub(super) fn start_deadline(&self, run: RunId) -> Duration {
        self.calls.get(&run).map_or(Duration::ZERO, |call| call.start_deadline)
    }

    pub(super) fn note_success(&mut self, run: RunId, now: Mono) {
        if let Some(call) = self.calls.get(&run)
            && let Some(receiver) = self.by_name.get_mut(&call.receiver)
        {
            receiver.last_success = Some(now);
        }
    }

    /// When a call to the receiver of `run` has last succeeded.
    pub(super) fn last_success(&self, run: RunId) -> Option<Mono> {
        self.by_name.get(self.name(run)?)?.last_success
    }
}
