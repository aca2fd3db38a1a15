//! Decides the next action of a run, and takes it. Each event that may let a run go on calls
//! [`Dispatch::advance`].

use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now};

use super::edits::EditFit;
use super::nodes::Link;
use super::phase::{Delivery, Phase, Progress, StartWindow};
use super::receivers::Slot;
use super::{Dispatch, DispatchTask};
use crate::run::launch;
use crate::run::rules::{self, LOST_GRACE};
use crate::run::session::{Order, SessionBody};
use crate::store::{Condition, Ending, FinalState, Reason, Record, State};

/// How long before the deadline of a run its node must have been unable to be the cause of a miss.
/// Each agent lacks its launcher for a moment after its start.
pub(super) const UNABLE_BEFORE: Duration = Duration::from_secs(1);

/// What the leader does next with a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Action {
    /// Nothing until the next event.
    Idle,
    /// Nothing until the next event, or this time.
    Wait(Mono),
    /// Let it wait for a slot at its receiver.
    AwaitSlot,
    Move(NodeId),
    /// Move it together with its slot.
    Place(NodeId),
    Release,
    Order,
    /// Ask its node to give the order back.
    Withdraw,
    /// End it; it has had no process.
    End(FinalState, Reason),
    /// End it, because its node has had no session for too long.
    GiveUp(FinalState),
}

impl Dispatch {
    /// Takes the next action of `run`, if that is open and tracked.
    pub(super) fn advance(&mut self, state: &State, run: RunId, now: Now) {
        let Some(job) = state.open_run(run) else { return };
        let Some(tracked) = self.runs.get(&(run.node, run)) else { return };
        let action = match tracked.phase {
            Phase::Admitted | Phase::Unsent | Phase::Releasing => {
                self.action_for_unsent(state, job, run, tracked.phase, &tracked.window, now)
            }
            Phase::Sent(delivery) => {
                self.action_for_sent(state, run, delivery, &tracked.window, now)
            }
            Phase::Moving | Phase::Ending => Action::Idle,
        };
        self.take_action(state, job, run, action, now);
    }

    fn action_for_unsent(
        &self,
        state: &State,
        job: JobId,
        run: RunId,
        phase: Phase,
        window: &StartWindow,
        now: Now,
    ) -> Action {
        if let Some(why) = state.why_unwanted(run) {
            return Action::End(FinalState::Skipped, why);
        }
        if window.is_expired(now) {
            return Action::End(FinalState::Missed, Reason::Expired);
        }
        let fit = EditFit::of(state, run);
        if fit == EditFit::Refused {
            // The failure before a retry is reported in any case.
            let end = if run.attempt == 1 { FinalState::Missed } else { FinalState::Skipped };
            return Action::End(end, Reason::Edited);
        }
        let slot = self.receivers.slot(run);
        let needs_release = state.is_queued(run);
        if phase == Phase::Releasing || (needs_release && slot == Some(Slot::Awaited)) {
            return Action::Idle;
        }
        if let Some(node) = self.better_node(state, job, run, now) {
            return Action::Move(node);
        }
        let node = self.nodes.get(run.node);
        if !node.has_session() {
            return self.action_without_session(state, run, phase, window, now);
        }
        if now.mono < window.not_before {
            return Action::Wait(window.not_before);
        }
        if now.mono >= window.deadline && phase != Phase::Admitted && !self.awaits_slot(run) {
            return self.miss(run, window, Reason::Unreachable, now);
        }
        if fit == EditFit::NeedsOtherNode {
            return Action::Wait(window.deadline);
        }
        match slot {
            None | Some(Slot::Held) => {}
            Some(Slot::Ahead) if needs_release => {}
            Some(Slot::Unneeded | Slot::Awaited | Slot::Ahead) => return Action::AwaitSlot,
        }
        if node.is_removed {
            Action::Wait(window.deadline.max(now.mono + LOST_GRACE))
        } else if self.files.is_outdated(run) {
            Action::End(FinalState::Missed, Reason::Unreachable)
        } else if node.link() == Link::Retired || self.awaits_file_of(state, job, run.node) {
            Action::Wait(window.deadline)
        } else if !node.can_start() && (needs_release || slot.is_some()) {
            // Calls would pile up at an impaired node, and start together when it works again.
            Action::Wait(window.deadline)
        } else if needs_release {
            self.less_busy_node(state, job, run, now).map_or(Action::Release, Action::Place)
        } else if state.has_stopped_roll(run) {
            // The node was away during its turn, and must not run what has failed meanwhile.
            Action::End(FinalState::Missed, Reason::Unreachable)
        } else {
            Action::Order
        }
    }

    fn action_without_session(
        &self,
        state: &State,
        run: RunId,
        phase: Phase,
        window: &StartWindow,
        now: Now,
    ) -> Action {
        if self.awaits_slot(run) {
            return Action::Idle;
        }
        let until = window.waits_until(state, run, now);
        let expected = self.node_expected_until(run);
        let may_wait = rules::run_waits_for_session() || phase != Phase::Admitted;
        if (now.mono >= until && !self.waits_for_disk) || !may_wait {
            Action::GiveUp(FinalState::Missed)
        } else if now.mono < window.not_before {
            Action::Wait(window.not_before)
        } else if window.outlasts_nodes && now.mono < expected {
            Action::Wait(expected)
        } else {
            Action::Wait(until)
        }
    }

    fn action_for_sent(
        &self,
        state: &State,
        run: RunId,
        delivery: Delivery,
        window: &StartWindow,
        now: Now,
    ) -> Action {
        if self.is_reachable(run.node) {
            return Action::Idle;
        }
        let has_process = matches!(delivery.progress, Progress::Running(_));
        let (end, at) = if has_process && !rules::started_run_is_lost() {
            (FinalState::Missed, window.deadline)
        } else {
            (FinalState::Lost, self.lost_at(state, run))
        };
        if now.mono < at { Action::Wait(at) } else { Action::GiveUp(end) }
    }

    /// The action after the node of the open `run` has reported that it has no process. `None` if
    /// the run is unsent again.
    pub(super) fn action_after_return(
        &self,
        state: &State,
        run: RunId,
        delivery: Delivery,
        window: &StartWindow,
        now: Now,
    ) -> Option<Action> {
        let node = self.nodes.get(run.node);
        if let Some(why) = state.why_unwanted(run) {
            // The report may be older than the last order.
            if delivery.is_ordered && !state.is_to_end(run) && self.may_be_taken_back(run) {
                return Some(Action::Withdraw);
            }
            Some(Action::End(FinalState::Skipped, why))
        } else if window.is_expired(now) {
            Some(Action::End(FinalState::Missed, Reason::Expired))
        } else if now.mono < window.deadline {
            // The report may be older than the last order, so the run must not move.
            if !delivery.is_ordered || node.link() == Link::Retired {
                None
            } else if node.is_removed {
                Some(Action::Idle)
            } else {
                Some(Action::Order)
            }
        } else if self.was_away_at(run.node, window.deadline) {
            Some(self.miss(run, window, Reason::Unreachable, now))
        } else if let Some(limit) = self.exceeded_limit(run.node) {
            Some(self.miss(run, window, Reason::FullNode(limit), now))
        } else {
            Some(self.miss(run, window, Reason::DeadlinePassed, now))
        }
    }

    /// The end of a run whose deadline has passed. If its node was unable before, that is the
    /// reason.
    fn miss(&self, run: RunId, window: &StartWindow, otherwise: Reason, now: Now) -> Action {
        let node = self.nodes.get(run.node);
        let is_cause = node.unable_for(now) >= now.mono.since(window.deadline) + UNABLE_BEFORE;
        let why = match node.inability() {
            Some(Condition { cause, .. }) if is_cause => Reason::Unable(cause),
            Some(_) | None => otherwise,
        };
        Action::End(FinalState::Missed, why)
    }

    pub(super) fn take_action(
        &mut self,
        state: &State,
        job: JobId,
        run: RunId,
        action: Action,
        now: Now,
    ) {
        if self.phase(run) == Phase::Admitted {
            self.set_phase(run, Phase::Unsent);
        }
        match action {
            Action::Idle => {}
            // The wait for a slot has a limit of its own.
            Action::Wait(_) if self.awaits_slot(run) => {}
            Action::Wait(until) => self.checks.arm(until, run),
            Action::AwaitSlot => self.queue_call(state, run, now),
            Action::Move(node) => self.leave(state, run, node),
            Action::Place(node) => {
                let slot = self.receivers.slot(run).unwrap_or(Slot::Unneeded);
                self.leave(state, run, node);
                self.receivers.place(run, node, slot);
            }
            Action::Release => {
                self.set_phase(run, Phase::Releasing);
                self.append(Record::Release(run));
                if !rules::order_needs_release() {
                    self.order(state, job, run, now);
                }
            }
            Action::Order => self.order(state, job, run, now),
            Action::Withdraw => self.take_back(run),
            Action::End(end, why) => self.decide(run, end, why, now),
            Action::GiveUp(end) => {
                let is_replaced = state.is_replaced(run.node);
                let why = if is_replaced { Reason::StoreReplaced } else { Reason::Unreachable };
                let ending = self.given_up(run, why, now.wall);
                self.finish(run, Ending { end, ..ending }, Vec::new());
            }
        }
        if self.phase(run) == Phase::Unsent && self.receivers.slot(run) == Some(Slot::Held) {
            self.receivers.set_slot(run, Slot::Unneeded);
        }
    }

    fn order(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        let Some(window) = self.runs.get(&(run.node, run)).map(|it| it.window) else { return };
        let Some(fire) = state.fire(job, run.group) else { return };
        let Some(spec) = self.last_spec.of(fire, run) else {
            // Every definition was readable when it was accepted.
            return self.decide(run, FinalState::Failed, Reason::Untraceable, now);
        };
        let Some(mut spawn) = launch::spawn_order(state, job, run, &spec) else {
            return self.decide(run, FinalState::Failed, Reason::Untraceable, now);
        };
        let progress = Progress::Ordered;
        self.set_phase(
            run,
            Phase::Sent(Delivery { progress, is_ordered: true, is_withdrawing: false }),
        );
        // The result of a request is read from its output.
        if self.may_use_reserve(state, run.node) && !spawn.program.sends_request() {
            spawn.tail_max_bytes = launch::TAIL_MIN_BYTES as u32;
        }
        launch::mark_call(&mut spawn, fire, &spec, self.receivers.may_share_connection(run));
        self.limit_connecting(state, job, &spec, &mut spawn, now);
        let deadline = window.expiry(now).map_or(window.deadline, |at| at.min(window.deadline));
        let order = Order { epoch: self.epoch, deadline, spawn };
        self.tasks.push_back(DispatchTask::Send(run.node, SessionBody::Order(Box::new(order))));
    }
}
