//! What the leader knows about an open run: its [`Phase`], and when it may start.
//!
//! The journal has a `Claim` record before a run and a `Finished` record after it, but no record
//! for the steps between, except the release of a retry or a callback. So the phase is in memory.

use bellwether_base::ident::RunId;
use bellwether_base::time::{Mono, Now, Wall};

use crate::run::backoff::time_until;
use crate::store::State;

/// How far an open run has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    /// It has just got its place and its lock. It is ordered even if its deadline has passed, so
    /// that its miss is not blamed on a node that responds.
    Admitted,
    /// No node has an order for it. It waits for its time, its node, its file or its receiver.
    Unsent,
    /// Its release is being written to the journal.
    Releasing,
    /// Its node may have an order for it, or a process.
    Sent(Delivery),
    /// Its move is being written to the journal.
    Moving,
    /// Its end is being written to the journal.
    Ending,
}

/// What the leader knows about a run from the current session of its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Delivery {
    pub(super) progress: Progress,
    /// Whether the node has got the order in this session. A report may then be older than that.
    pub(super) is_ordered: bool,
    /// Whether the node has yet to respond to a withdrawal. Until then, it gets no order.
    pub(super) is_withdrawing: bool,
}

/// How far a run has come on its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Progress {
    /// The node has not reported the run to this leader yet.
    #[default]
    Unknown,
    /// The node has not accepted the order yet.
    Ordered,
    /// The node has accepted it.
    Starting,
    /// The run has a process, which started at this time.
    Running(Wall),
}

impl Phase {
    /// The phase of a run about which its node must be asked.
    pub(super) fn unknown() -> Self {
        Self::Sent(Delivery::default())
    }

    /// Whether the run can't start, unless this leader orders it.
    pub fn is_unsent(self) -> bool {
        matches!(self, Self::Admitted | Self::Unsent | Self::Releasing)
    }

    /// `None` if the node has nothing to do for the run.
    pub fn progress(self) -> Option<Progress> {
        Some(self.delivery()?.progress)
    }

    pub(super) fn delivery(self) -> Option<Delivery> {
        if let Self::Sent(delivery) = self { Some(delivery) } else { None }
    }

    pub(super) fn is_withdrawing(self) -> bool {
        self.delivery().is_some_and(|delivery| delivery.is_withdrawing)
    }
}

/// An open run, or one that was given up as lost.
#[derive(Debug)]
pub(super) struct Tracked {
    pub(super) phase: Phase,
    pub(super) window: StartWindow,
    /// Whether a user has started it.
    pub(super) is_manual: bool,
    /// Whether its node has reported a process.
    pub(super) has_started: bool,
    /// Whether its order has cut connecting short, in favour of a try on another node.
    pub(super) has_further_try: bool,
}

impl Tracked {
    pub(super) fn new(phase: Phase, is_manual: bool, window: StartWindow) -> Self {
        Self { phase, window, is_manual, has_started: false, has_further_try: false }
    }

    /// Whether its node may have an order for it, and has reported no process.
    pub(super) fn may_start_later(&self) -> bool {
        match self.phase.progress() {
            Some(Progress::Unknown | Progress::Ordered | Progress::Starting) => !self.has_started,
            Some(Progress::Running(_)) | None => false,
        }
    }
}

/// When a run may start. It outlasts the phases, because a node may give an order back.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartWindow {
    /// The run must not be ordered before this time.
    pub(super) not_before: Mono,
    /// No process may be started for the run after this time.
    pub(super) deadline: Mono,
    /// An earlier time at which it is given up, unless its node gets a session before.
    pub(super) session_deadline: Option<Mono>,
    /// A later time that replaces `deadline` if its node is able to start processes again.
    pub(super) able_deadline: Option<Mono>,
    /// Whether it is a callback that waits for any node, until its `lock_timeout`.
    pub(super) outlasts_nodes: bool,
    /// For the retry of a callback: the `expires_at` of its job.
    pub(super) expires: Option<Wall>,
}

impl StartWindow {
    pub(super) fn new(not_before: Mono, deadline: Mono) -> Self {
        Self {
            not_before,
            deadline,
            session_deadline: None,
            able_deadline: None,
            outlasts_nodes: false,
            expires: None,
        }
    }

    /// When the wall clock will show `expires`.
    pub(super) fn expiry(&self, now: Now) -> Option<Mono> {
        Some(now.mono + time_until(self.expires?, now.wall))
    }

    pub(super) fn is_expired(&self, now: Now) -> bool {
        self.expiry(now).is_some_and(|at| at <= now.mono)
    }

    /// Until when the unsent `run` waits for a session of its node.
    pub(super) fn waits_until(&self, state: &State, run: RunId, now: Now) -> Mono {
        if state.is_replaced(run.node) && !state.awaits_any_node(run) {
            return now.mono;
        }
        self.session_deadline.unwrap_or(self.deadline).max(self.not_before)
    }
}
