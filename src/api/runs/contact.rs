//! What the leader knows of the nodes of open runs.

use std::time::Duration;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::{Now, Wall};
use bellwether_scheduler::schedule::PastTimes;
use bellwether_scheduler::store::{Condition, Execution, Impairment, Job, Queue, RunState};

use crate::{ApiView, LeaderView};

impl LeaderView<'_> {
    /// Whether `node` can be reached, and how long it has been silent. A session stays open for
    /// some time after the last message.
    pub fn contact(&self, node: NodeId, now: Now) -> (bool, Duration) {
        let is_open = self.dispatch.is_reachable(node);
        let heard = self.sessions.last_received(node);
        let silent =
            heard.map_or_else(|| self.dispatch.silent_for(node, now), |at| now.mono.since(at));
        (is_open && (heard.is_none() || self.sessions.is_responsive(node, now.mono)), silent)
    }
}

impl<'a> ApiView<'a> {
    /// Whether `node` is away, and nobody is notified of that.
    pub fn is_absence_expected(&self, node: NodeId) -> bool {
        self.condition(node)
            .is_some_and(|it| self.state.is_absence_expected(node, it, self.now.wall))
    }

    /// Finds due times of the past.
    pub(crate) fn past(&self) -> PastTimes<'a> {
        PastTimes { state: self.state, zones: self.zones }
    }

    /// Whether `run` was given up as lost, but its node is back and reports a process.
    pub(crate) fn is_still_running(&self, run: RunId) -> bool {
        let is_found = |leads: LeaderView<'_>| leads.dispatch.is_found(run);
        self.state.lost_run(run).is_some() && self.leads.is_some_and(is_found)
    }

    /// Such runs of `job`.
    pub(crate) fn still_running(&self, job: &Job) -> impl Iterator<Item = RunId> {
        job.lost_runs().filter(|run| self.is_still_running(*run))
    }

    /// The receiver at which `run` waits for a slot.
    pub(crate) fn awaited_receiver(&self, run: RunId) -> Option<&'a str> {
        self.leads?.dispatch.awaited_receiver(run)
    }

    /// Whether this node knows that no node has an order for the open `run`.
    pub(crate) fn is_unsent(&self, run: RunId) -> bool {
        self.state.is_queued(run) || self.leads.is_some_and(|it| it.dispatch.is_unsent(run))
    }

    /// Whether the run waits for other runs: of its job, of its lock or to its receiver.
    pub(crate) fn awaits_turn(&self, execution: &Execution) -> bool {
        matches!(execution.run.state, RunState::Queued(Queue::Job | Queue::Lock))
            || self.awaited_receiver(execution.id()).is_some()
    }

    /// Since when an open run has been running; `None` if this node does not know that it is.
    pub(crate) fn running_since(&self, execution: &Execution) -> Option<Wall> {
        let since = self.leads?.dispatch.running_since(execution)?;
        self.responds(execution.run.node).then_some(since)
    }

    /// The same for judging a job. Only the leader knows of processes, so elsewhere each open run
    /// counts as started in time.
    pub(crate) fn presumed_start(&self, execution: &Execution) -> Option<Wall> {
        let Some(leads) = self.leads else { return Some(execution.recorded_start()) };
        let since = leads.dispatch.presumed_start(execution, self.now)?;
        (since == self.now.wall || self.responds(execution.run.node)).then_some(since)
    }
}

/// Whether a node is reachable, and when it last responded. Only the leader knows this of other
/// nodes; elsewhere, other nodes are shown as unreachable.
pub(crate) fn contact(view: &ApiView<'_>, node: NodeId) -> (bool, Wall) {
    let Some(leads) = view.leads else { return (node == view.me, view.now.wall) };
    let (is_reachable, silent) = leads.contact(node, view.now);
    // A former leader may have noticed the silence.
    if let Some(Condition { cause: Impairment::NoResponse, since }) = leads.dispatch.condition(node)
        && !is_reachable
    {
        return (false, since);
    }
    let silent_ms = i64::try_from(silent.as_millis()).unwrap_or(i64::MAX);
    (is_reachable, Wall(view.now.wall.0.saturating_sub(silent_ms)))
}
