//! Lets a callback start on a node whose calls get through to its receiver.
//!
//! A node that hangs or is dead collects open calls, and so gets no further ones. A call for which
//! its node gets no connection is tried on other nodes at once, because nothing has arrived. After
//! that, it is tried again for as long as [`Tries`] says.

use std::time::Duration;

use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::Now;
use bellwether_job::Spec;
use bellwether_job::callback::receiver;
use bellwether_job::fields::http::{self, DEFAULT_TIMEOUT};
use bellwether_job::fields::request::limit_connecting;

use super::Dispatch;
use crate::problems::{CallEnd, Reach};
use crate::run::{launch, rules};
use crate::schedule::choose_other;
use crate::schedule::unsent::Tries;
use crate::store::{Ending, FinalState, Fire, Reason, State};

/// How long a node may try to connect while another one remains to try.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// How long before its `timeout` the last try stops connecting, so that its client can say so.
const REPORT_WITHIN: Duration = Duration::from_millis(500);
/// On how many nodes a call is tried without a wait, if none of them gets a connection.
const TRIES_MAX: usize = 3;

impl Dispatch {
    /// Which nodes get through to which receivers.
    pub fn reach(&self) -> &Reach {
        &self.reach
    }

    /// See [`Reach::take_change`].
    pub fn take_reach_change(&mut self) -> bool {
        self.reach.take_change()
    }

    /// The node with the fewest open calls to the receiver of `run`, which has got its turn; `None`
    /// unless its own node has more. In a burst, that must have more than twice as many, because
    /// each move costs a commit, and healthy nodes rarely differ so much.
    pub(super) fn less_busy_node(
        &self,
        state: &State,
        job: JobId,
        run: RunId,
        now: Now,
    ) -> Option<NodeId> {
        if self.receivers.is_placed(run) || !rules::calls_avoid_busy_nodes() {
            return None;
        }
        let receiver = self.receivers.name(run)?;
        let open = |node| {
            self.receivers.other_open_calls(run, node)
                + self.reach.failures(receiver, node, now.mono)
        };
        let fire = state.fire(job, run.group)?;
        let has_tried = |node| {
            if !fire.is_rerun() {
                return fire.has_run_on(node);
            }
            let due = state.job(job).and_then(|job| job.due_time_of(run));
            due.is_some_and(|due| due.executions().any(|it| it.run.node == node))
        };
        let is_fit = |node| self.nodes.get(node).load.room() > 0 && !has_tried(node);
        let mut fewer_than = open(run.node);
        if self.receivers.has_waited(run) {
            fewer_than = fewer_than.div_ceil(2);
        }
        let mut best = None;
        // Choosing reads the definition, which is slow.
        while self.nodes.iter().any(|(node, it)| it.can_start() && open(node) < fewer_than)
            && self.may_leave(state, run, now)
            && let Some(node) =
                self.other_node(state, job, run, &|node| open(node) < fewer_than && is_fit(node))
        {
            fewer_than = open(node);
            best = Some(node);
        }
        best
    }

    /// Limits how long the order of a callback may try to connect.
    pub(super) fn limit_connecting(
        &mut self,
        state: &State,
        job: JobId,
        spec: &Spec,
        order: &mut SpawnOrder,
        now: Now,
    ) {
        if !spec.is_callback() {
            return;
        }
        let run = order.run;
        let has_further_try = state.fire(job, run.group).is_some_and(may_get_free_try)
            && self.spare_node(state, job, spec, run, now).is_some();
        let timeout = spec.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let mut limit = timeout - REPORT_WITHIN.min(timeout / 10);
        if has_further_try {
            limit = CONNECT_WITHIN.min(timeout / 2);
        }
        limit_connecting(&mut order.extras.input, limit);
        if let Some(tracked) = self.runs.get_mut(&(run.node, run)) {
            tracked.has_further_try = has_further_try;
        }
    }

    /// Notes the end of `run` if it is a callback, and gives it [`Reason::Unsent`] if it is to be
    /// tried again for that reason.
    pub(super) fn call_ended(
        &mut self,
        state: &State,
        (job, run): (JobId, RunId),
        ending: &mut Ending,
        is_unsent: bool,
        now: Now,
    ) {
        let has_response = ending.exit_code == Some(http::UNEXPECTED);
        let end = match ending.end {
            FinalState::Succeeded if !self.reach.is_empty() => CallEnd::Succeeded,
            FinalState::Failed if is_unsent => CallEnd::Unsent,
            FinalState::Failed if has_response => CallEnd::Refused,
            FinalState::Failed | FinalState::TimedOut => CallEnd::Unanswered,
            _ => return,
        };
        let Some(fire) = state.fire(job, run.group) else { return };
        let Some(receiver) = receiver(fire.spec_of(run)) else { return };
        self.reach.note(&receiver, run.node, end, now.mono);
        if end != CallEnd::Succeeded {
            self.receivers.note_failure(run, has_response, now.mono);
        }
        let is_certain = end == CallEnd::Unsent
            || (end == CallEnd::Unanswered && !rules::only_unsent_call_is_tried_again());
        if !is_certain || !may_get_free_try(fire) {
            return;
        }
        let Some(spec) = launch::run_spec(fire, run) else { return };
        // After a shortened try, the next one is owed even if no other node is left.
        let is_owed = self.runs.get(&(run.node, run)).is_some_and(|it| it.has_further_try);
        if is_owed
            || Tries::of_fire(&spec, fire, now.wall).is_some_and(|tries| tries.go_on(now.wall))
            || self.spare_node(state, job, &spec, run, now).is_some()
        {
            ending.reason = Some(Reason::Unsent);
        }
    }

    /// The node that tries the call at once if `run` sends nothing. One that has just failed to
    /// connect is left out, so that a receiver which is down for all gets no further calls.
    pub(super) fn spare_node(
        &self,
        state: &State,
        job: JobId,
        spec: &Spec,
        run: RunId,
        now: Now,
    ) -> Option<NodeId> {
        let fire = state.fire(job, run.group)?;
        if self.nodes.session_count() < 2 || fire.per_node || spec.runs_on_each() {
            return None;
        }
        let tried = tried_nodes(fire, run);
        if tried.len() >= TRIES_MAX {
            return None;
        }
        let receiver = if self.reach.is_empty() { None } else { receiver(fire.spec_of(run)) };
        let is_spare = |node| {
            self.can_start(node)
                && !tried.contains(&node)
                && !receiver.as_ref().is_some_and(|it| self.reach.is_unreached(it, node, now.mono))
        };
        choose_other(state, spec, job, i64::from(run.attempt), &is_spare)
    }
}

/// Whether `fire` can get a try that uses up none of its retries. Its targets share their number,
/// so another target would repeat a call that has arrived.
fn may_get_free_try(fire: &Fire) -> bool {
    fire.targets() == 1 && fire.retries < u8::MAX && rules::unsent_call_is_tried_again()
}

/// The node of `run`, and those of the attempts directly before it that have sent nothing.
fn tried_nodes(fire: &Fire, run: RunId) -> Vec<NodeId> {
    let mut nodes = vec![run.node];
    for attempt in (1..run.attempt).rev() {
        match fire.runs.iter().find(|it| it.attempt == attempt) {
            Some(before) if before.is_unsent_call() => nodes.push(before.node),
            Some(_) | None => break,
        }
    }
    nodes
}
