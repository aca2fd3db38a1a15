//! Holds orders back until they can start, and reports the state of the policy.
//!
//! An *order* asks for the process of one run. It waits here for the lookup of its user, for its
//! caller and for a turn, and only then enters the [table of runs](crate::table). It is *refused*
//! if a kill for its run arrives first, or if its deadline has passed when its turn comes. That is
//! not final: it tells the agent that nothing has started, so the run may be ordered again.
//!
//! Waiting orders are dropped with the connection. The agent then sees that they have not started.

use bellwether_base::exec::order::{LauncherCommand, SpawnOrder};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::clock;

use super::{ORDERS_PER_TURN, Service};
use crate::RELOAD_SOCKET;
use crate::policy::Lookups;
use crate::protocol::LauncherReply;
use crate::reload::ReloadReport;
use crate::table::RUNS_MAX;

/// An order that is not in the table yet.
pub(super) struct WaitingOrder {
    pub(super) order: SpawnOrder,
    /// When it is refused if it has not started.
    pub(super) deadline: Option<Mono>,
}

impl Service {
    /// Passes a command to the table, unless it concerns an order that is not carried out yet.
    pub(super) fn handle_command(&mut self, command: LauncherCommand) {
        let now = clock::now();
        // The agent sends a deadline as a message of its own, right before the order that it is
        // for. Each command consumes it, so that it cannot apply to a later one.
        let deadline = match &mut self.link {
            Some(link) => link.deadline.take(),
            None => None,
        };
        match command {
            LauncherCommand::Spawn(order) if !self.table.has(order.run) => {
                // A repeated order replaces the waiting one, which has started nothing.
                self.waiting.remove(&order.run);
                if self.waiting.len() < RUNS_MAX {
                    self.waiting.insert(order.run, WaitingOrder { order, deadline });
                } else {
                    self.table.refuse(order.run);
                }
            }
            LauncherCommand::Kill(run) if self.waiting.contains_key(&run) => {
                self.waiting.remove(&run);
                self.table.refuse(run);
            }
            LauncherCommand::Leftovers(question) => {
                self.leftovers.ask(question, now.mono);
                self.tracker.request_sweep();
            }
            LauncherCommand::Ack(run) => {
                self.table.command(command, now);
                if !self.table.has(run) {
                    self.units.remove(run);
                }
            }
            // This includes a repeated order for a run in the table, which only reports its state.
            command => self.table.command(command, now),
        }
    }

    /// Carries out the orders that need not wait any longer.
    pub(super) fn admit_waiting(&mut self) {
        if !self.waiting.is_empty() {
            self.policy.refresh();
        }
        for run in self.poll_waiting() {
            // A kill or a stop may have arrived during the earlier starts, or while the launcher
            // was suspended. No poll has reported that yet, so read without waiting for an event.
            if let Some(link) = &mut self.link {
                link.set_readable();
            }
            self.read_link();
            if self.table.is_stopping {
                return;
            }
            // The earlier orders may have filled the socket.
            if self.awaits_caller(run) {
                continue;
            }
            let Some(WaitingOrder { order, deadline }) = self.waiting.remove(&run) else {
                continue;
            };
            let now = clock::now();
            if deadline.is_some_and(|at| at <= now.mono) {
                self.table.refuse(run);
                continue;
            }
            // `apply_effects` starts the process, and checks this again right before it does.
            self.start_deadline = deadline;
            self.table.command(LauncherCommand::Spawn(order), now);
            self.apply_effects();
        }
    }

    /// Starts what waiting orders need, and returns the orders for one turn, earliest
    /// deadline first. Those without one go before all others: the agent gives none to a
    /// *delivery*, the process that sends a notification.
    pub(super) fn poll_waiting(&mut self) -> Vec<RunId> {
        let now = clock::mono();
        if self.table.is_stopping {
            return Vec::new();
        }
        let mut ready = Vec::new();
        for (&run, waiting) in &self.waiting {
            match self.policy.start_lookups(&waiting.order, now) {
                Lookups::Done => ready.push((waiting.deadline, run)),
                Lookups::Pending => {}
            }
        }
        ready.sort_unstable();
        let runs = ready.into_iter().map(|(_, run)| run);
        runs.filter(|run| !self.awaits_caller(*run)).take(ORDERS_PER_TURN).collect()
    }

    /// Refuses the orders that have waited while the launcher was stopping, so that their runs can
    /// start under another one. Call this only when it has stopped: the agent repeats a refused
    /// order at once, and it would wait here again.
    pub(super) fn refuse_waiting(&mut self) {
        for run in std::mem::take(&mut self.waiting).into_keys() {
            self.table.refuse(run);
        }
        self.reply();
    }

    /// Checks the policy, and reports changes to the log, the agent and `bellwether reload`.
    pub(super) fn step_policy(&mut self) {
        let now = clock::mono();
        let may_have_changed = self.policy.step(now);
        if may_have_changed {
            let report = report_of(&self.policy.status());
            log_changes(&self.policy_report, &report);
            self.policy_report = report;
            self.send_policy();
        }
        if let Some(deadline) = self.reload_report_deadline
            && (deadline <= now || self.policy.is_complete())
        {
            self.reload_report_deadline = None;
            self.policy_report.send(&self.dir, RELOAD_SOCKET);
        }
    }

    /// Sends the agent what it does not know about the policy yet.
    pub(super) fn send_policy(&mut self) {
        let Some(link) = &mut self.link else { return };
        if !link.is_ready() {
            return;
        }
        let any_writer = self.policy.any_writer();
        if link.any_writer != any_writer {
            link.any_writer = any_writer;
            link.push(&LauncherReply::AnyWriter(link.any_writer.clone()));
        }
        let status = self.policy.status();
        if link.policy.as_ref() != Some(&status) {
            link.policy = Some(status.clone());
            link.push(&LauncherReply::Policy(status));
        }
    }
}

fn report_of(status: &PolicyStatus) -> ReloadReport {
    let errors = status.errors.iter().cloned().chain(status.default_user_error()).collect();
    ReloadReport { errors, warnings: status.user_errors().chain(status.unconfirmed()).collect() }
}

fn log_changes(old: &ReloadReport, new: &ReloadReport) {
    for why in new.errors.iter().filter(|error| !old.errors.contains(error)) {
        log::error!(why; "the policy has an error");
    }
    for why in new.warnings.iter().filter(|warning| !old.warnings.contains(warning)) {
        log::warn!(why; "a user of the policy is unavailable");
    }
    if old != new && *new == ReloadReport::default() {
        log::info!("the policy is valid again");
    }
}
