//! Counts the open calls to each receiver, and decides which waiting callback gets a free slot.
//!
//! A slot goes to the URL path that holds the fewest, and there to the oldest call. Suppose 1,000
//! calls of `/export` wait, and hold all 32 slots. A call of `/login` then gets the next free one.
//!
//! The release of a call takes a commit, for which a fast receiver would wait longer than it works.
//! So its next calls are chosen and released *ahead*, while all slots are still held. The price is
//! that a crash of the leader's host can lose these calls too, although they were not sent.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::{Mono, Wall};
use bellwether_job::callback::Endpoint;

/// For how long a failed call keeps its slot. A receiver that refuses calls at once would otherwise
/// get them faster than a healthy one.
const PAUSE: Duration = Duration::from_secs(1);
/// Calls are released ahead while their receiver usually responds within this time.
const FAST: Duration = Duration::from_millis(100);

/// The open runs of callbacks, by their receivers.
#[derive(Debug, Default)]
pub(super) struct Receivers {
    /// The slots of each receiver. With 0, there is no limit, and no call is added.
    pub(super) limit: usize,
    calls: BTreeMap<RunId, QueuedCall>,
    by_name: BTreeMap<Rc<str>, ReceiverQueue>,
    /// The receivers that may have both a free slot and a call that waits.
    changed: BTreeSet<Rc<str>>,
    /// The slots that failed calls still keep, in the order of their ends.
    pauses: VecDeque<Pause>,
}

/// The hash of a URL path. Each call may have a path of its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Path(u64);

#[derive(Debug)]
struct QueuedCall {
    receiver: Rc<str>,
    path: Path,
    /// Its earliest start, by which it is queued. So a retry goes to the end of the queue.
    since: Wall,
    slot: Slot,
    /// The node that was chosen for its slot, if that is not the first one.
    placed_on: Option<NodeId>,
    /// Whether it has found all slots held or awaited.
    has_waited: bool,
    start_deadline: Duration,
}

#[derive(Debug)]
struct Pause {
    until: Mono,
    receiver: Rc<str>,
    path: Path,
}

/// Whether a call needs a slot, and has one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Slot {
    /// The call waits for its backoff or its node, or is over.
    Unneeded,
    Awaited,
    /// It still waits, but is among the next calls, and may be released.
    Ahead,
    Held,
}

#[derive(Debug, Default)]
struct ReceiverQueue {
    calls: usize,
    queue: CallQueue,
    /// The calls that get the next slots. They count as slots of their paths.
    ahead: BTreeSet<(Wall, RunId)>,
    /// How many slots the runs of each node hold.
    held: BTreeMap<NodeId, usize>,
    /// How many of the calls in `ahead` each node has.
    ahead_on: BTreeMap<NodeId, usize>,
    /// How many slots failed calls keep.
    paused: usize,
    last_success: Option<Mono>,
    /// A moving average of the time for which calls keep their slots.
    usual_time: Option<Duration>,
    /// Whether a call has failed without a response, which a used connection can cause.
    has_dropped_call: bool,
}

impl ReceiverQueue {
    fn note_time(&mut self, time: Duration) {
        self.usual_time = Some(self.usual_time.map_or(time, |usual| (usual * 7 + time) / 8));
    }

    fn next(&self) -> Option<RunId> {
        self.ahead.first().map(|&(_, run)| run).or(self.queue.next())
    }
}

/// The calls that wait for one receiver.
#[derive(Debug, Default)]
struct CallQueue {
    by_path: BTreeSet<(Path, Wall, RunId)>,
    /// How many slots each path holds; none has 0.
    held: BTreeMap<Path, usize>,
    /// The oldest call of each path, after the number of slots that the path holds.
    turns: BTreeSet<(usize, Wall, RunId)>,
}

impl CallQueue {
    fn next(&self) -> Option<RunId> {
        self.turns.first().map(|&(_, _, run)| run)
    }

    fn push(&mut self, run: RunId, call: &QueuedCall) {
        self.remove_turn(call.path);
        self.by_path.insert((call.path, call.since, run));
        self.add_turn(call.path);
    }

    fn remove(&mut self, run: RunId, call: &QueuedCall) {
        self.remove_turn(call.path);
        self.by_path.remove(&(call.path, call.since, run));
        self.add_turn(call.path);
    }

    fn take_slot(&mut self, path: Path) {
        self.remove_turn(path);
        *self.held.entry(path).or_default() += 1;
        self.add_turn(path);
    }

    fn free_slot(&mut self, path: Path) {
        self.remove_turn(path);
        count_down(&mut self.held, path);
        self.add_turn(path);
    }

    fn add_turn(&mut self, path: Path) {
        self.turns.extend(self.turn_of(path));
    }

    fn remove_turn(&mut self, path: Path) {
        if let Some(turn) = self.turn_of(path) {
            self.turns.remove(&turn);
        }
    }

    fn turn_of(&self, path: Path) -> Option<(usize, Wall, RunId)> {
        let first = RunId { group: Index(0), node: NodeId::MIN, attempt: 0 };
        let &(found, since, run) = self.by_path.range((path, Wall(i64::MIN), first)..).next()?;
        let held = self.held.get(&path).copied().unwrap_or(0);
        if found == path { Some((held, since, run)) } else { None }
    }
}

impl Receivers {
    pub(super) fn add(
        &mut self,
        run: RunId,
        endpoint: &Endpoint,
        since: Wall,
        start_deadline: Duration,
    ) {
        self.remove(run);
        let entry = self.by_name.entry(endpoint.receiver.as_str().into());
        let call = QueuedCall {
            receiver: Rc::clone(entry.key()),
            path: Path(stable_hash(endpoint.path.as_bytes())),
            since,
            slot: Slot::Unneeded,
            placed_on: None,
            has_waited: false,
            start_deadline,
        };
        entry.or_default().calls += 1;
        self.calls.insert(run, call);
    }

    pub(super) fn remove(&mut self, run: RunId) {
        self.set_slot(run, Slot::Unneeded);
        let Some(call) = self.calls.remove(&run) else { return };
        let Some(receiver) = self.by_name.get_mut(&call.receiver) else { return };
        receiver.calls -= 1;
        self.forget_if_idle(&call.receiver);
    }

    fn forget_if_idle(&mut self, name: &str) {
        if self.by_name.get(name).is_some_and(|it| it.calls == 0 && it.paused == 0) {
            self.by_name.remove(name);
            self.changed.remove(name);
        }
    }

    pub(super) fn call_count(&self) -> usize {
        self.calls.len()
    }

    /// `None` if the limit does not apply to `run`.
    pub(super) fn slot(&self, run: RunId) -> Option<Slot> {
        Some(self.calls.get(&run)?.slot)
    }

    /// Whether `run` is part of a burst, and its receiver has responded to all calls.
    pub(super) fn may_share_connection(&self, run: RunId) -> bool {
        let Some(call) = self.calls.get(&run) else { return false };
        call.has_waited && self.by_name.get(&call.receiver).is_some_and(|it| !it.has_dropped_call)
    }

    pub(super) fn set_slot(&mut self, run: RunId, slot: Slot) {
        let Some(call) = self.calls.get_mut(&run).filter(|call| call.slot != slot) else { return };
        let Some(receiver) = self.by_name.get_mut(&call.receiver) else { return };
        let node = call.placed_on.unwrap_or(run.node);
        match call.slot {
            Slot::Unneeded => {}
            Slot::Awaited => receiver.queue.remove(run, call),
            Slot::Ahead => {
                receiver.ahead.remove(&(call.since, run));
                count_down(&mut receiver.ahead_on, node);
                receiver.queue.free_slot(call.path);
            }
            Slot::Held => {
                count_down(&mut receiver.held, node);
                receiver.queue.free_slot(call.path);
            }
        }
        match slot {
            Slot::Unneeded => call.placed_on = None,
            Slot::Awaited => {
                let held: usize = receiver.held.values().sum();
                let waiting = receiver.ahead.len() + receiver.queue.by_path.len();
                call.has_waited = held + waiting >= self.limit;
                receiver.queue.push(run, call);
            }
            Slot::Ahead => {
                receiver.ahead.insert((call.since, run));
                *receiver.ahead_on.entry(node).or_default() += 1;
                receiver.queue.take_slot(call.path);
            }
            Slot::Held => {
                *receiver.held.entry(node).or_default() += 1;
                receiver.queue.take_slot(call.path);
            }
        }
        call.slot = slot;
        if receiver.next().is_some() {
            self.changed.insert(Rc::clone(&call.receiver));
        }
    }

    /// Gives `run`, which has no slot, this one on `node`.
    pub(super) fn place(&mut self, run: RunId, node: NodeId, slot: Slot) {
        if let Some(call) = self.calls.get_mut(&run) {
            call.placed_on = Some(node);
            self.set_slot(run, slot);
        }
    }

    pub(super) fn has_waited(&self, run: RunId) -> bool {
        self.calls.get(&run).is_some_and(|call| call.has_waited)
    }

    pub(super) fn is_placed(&self, run: RunId) -> bool {
        self.calls.get(&run).is_some_and(|call| call.placed_on.is_some())
    }

    /// How many calls to the receiver of `run` hold a slot on `node` or are ahead there, without
    /// `run`, which is one of these on its own node.
    pub(super) fn other_open_calls(&self, run: RunId, node: NodeId) -> usize {
        let Some(receiver) = self.name(run).and_then(|name| self.by_name.get(name)) else {
            return 0;
        };
        let count = |counts: &BTreeMap<NodeId, usize>| counts.get(&node).copied().unwrap_or(0);
        (count(&receiver.held) + count(&receiver.ahead_on))
            .saturating_sub((node == run.node).into())
    }

    /// Notes that the slots which `node` holds may no longer count.
    pub(super) fn node_changed(&mut self, node: NodeId) {
        for (name, receiver) in &self.by_name {
            if receiver.held.contains_key(&node) {
                self.changed.insert(Rc::clone(name));
            }
        }
    }

    /// Whether [`Receivers::grant`] may return a call.
    pub(super) fn may_grant(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Gives a free slot to the call whose turn it is, or else makes a call [`Slot::Ahead`]. A slot
    /// is also free if its holder is on a node for which `is_working` returns false.
    pub(super) fn grant(&mut self, is_working: impl Fn(NodeId) -> bool) -> Option<RunId> {
        while let Some(name) = self.changed.pop_first() {
            let Some(receiver) = self.by_name.get(&name) else { continue };
            let counted = receiver.held.iter().filter(|(node, _)| is_working(**node));
            let held: usize = counted.map(|(_, count)| count).sum();
            if held + receiver.paused < self.limit
                && let Some(run) = receiver.next()
            {
                self.set_slot(run, Slot::Held);
                return Some(run);
            }
            if receiver.ahead.len() < self.limit
                && receiver.usual_time.is_some_and(|time| time <= FAST)
                && let Some(run) = receiver.queue.next()
            {
                self.set_slot(run, Slot::Ahead);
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

    pub(super) fn note_success(&mut self, run: RunId, took: Duration, now: Mono) {
        if let Some(call) = self.calls.get(&run)
            && let Some(receiver) = self.by_name.get_mut(&call.receiver)
        {
            receiver.last_success = Some(now);
            receiver.note_time(took);
        }
    }

    /// Keeps the slot of `run`, which has failed, for the [`PAUSE`].
    pub(super) fn note_failure(&mut self, run: RunId, has_response: bool, now: Mono) {
        let Some(call) = self.calls.get(&run) else { return };
        let Some(receiver) = self.by_name.get_mut(&call.receiver) else { return };
        receiver.has_dropped_call |= !has_response;
        receiver.note_time(PAUSE);
        receiver.paused += 1;
        receiver.queue.take_slot(call.path);
        let receiver = Rc::clone(&call.receiver);
        self.pauses.push_back(Pause { until: now + PAUSE, receiver, path: call.path });
    }

    /// When [`Receivers::end_pauses`] must be called.
    pub(super) fn next_pause_end(&self) -> Option<Mono> {
        self.pauses.front().map(|pause| pause.until)
    }

    pub(super) fn end_pauses(&mut self, now: Mono) {
        while self.next_pause_end().is_some_and(|until| until <= now) {
            let Some(pause) = self.pauses.pop_front() else { return };
            let Some(receiver) = self.by_name.get_mut(&pause.receiver) else { continue };
            receiver.paused -= 1;
            receiver.queue.free_slot(pause.path);
            self.changed.insert(Rc::clone(&pause.receiver));
            self.forget_if_idle(&pause.receiver);
        }
    }

    /// When a call to the receiver of `run` has last succeeded.
    pub(super) fn last_success(&self, run: RunId) -> Option<Mono> {
        self.by_name.get(self.name(run)?)?.last_success
    }
}

/// Lowers the count of `key`, and removes it at 0.
fn count_down<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) {
    let Some(count) = counts.get_mut(&key) else { return };
    *count -= 1;
    if *count == 0 {
        counts.remove(&key);
    }
}
