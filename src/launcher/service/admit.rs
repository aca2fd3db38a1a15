//! Holds orders back until their users are looked up, and reports the state of the policy.
//!
//! An order that waits is not in the table. Like one that is still in the socket, it is dropped
//! with the connection, and the agent then sees that its run has not started.

use bellwether_base::exec::order::LauncherCommand;
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_sys::clock;

use super::super::RELOAD_SOCKET;
use super::super::protocol::LauncherReply;
use super::super::reload::ReloadReport;
use super::super::table::RUNS_MAX;
use super::{COMMANDS_PER_TURN, Service};

impl Service {
    /// Passes a command to the table, unless it is an order that must wait.
    pub(super) fn command(&mut self, command: LauncherCommand) {
        let policy = &mut self.surroundings.policy;
        let now = clock::now();
        match command {
            LauncherCommand::Spawn(order) if !self.table.has(order.run) => {
                policy.refresh();
                self.waiting.remove(&order.run);
                if !policy.must_wait(&order, now.mono) {
                    self.table.command(LauncherCommand::Spawn(order), now);
                } else if self.waiting.len() < RUNS_MAX {
                    self.waiting.insert(order.run, order);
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
            command => self.table.command(command, now),
        }
    }

    /// Passes the orders to the table that need not wait any longer.
    pub(super) fn admit_waiting(&mut self) {
        let policy = &mut self.surroundings.policy;
        let now = clock::now();
        let is_stopping = self.stop_by.is_some();
        let mut ready = Vec::new();
        for (run, order) in &self.waiting {
            if is_stopping || ready.len() < COMMANDS_PER_TURN && !policy.must_wait(order, now.mono)
            {
                ready.push(*run);
            }
        }
        self.admits_more = ready.len() == COMMANDS_PER_TURN;
        for order in ready.iter().filter_map(|run| self.waiting.remove(run)) {
            self.table.command(LauncherCommand::Spawn(order), now);
        }
    }

    /// Checks the policy, and reports changes to the log, the agent and `bellwether reload`.
    pub(super) fn step_policy(&mut self) {
        let policy = &mut self.surroundings.policy;
        let now = clock::mono();
        if policy.step(now) {
            let report = report_of(&policy.status());
            log_changes(&self.logged, &report);
            self.logged = report;
            self.send_policy();
        }
        let policy = &self.surroundings.policy;
        if self.report_by.take_if(|by| *by <= now || policy.is_complete()).is_some() {
            self.logged.send(&self.dir, RELOAD_SOCKET);
        }
    }

    /// Sends the agent what it does not know about the policy yet.
    pub(super) fn send_policy(&mut self) {
        let Some(link) = self.link.as_mut().filter(|it| it.greeted && it.has_room()) else {
            return;
        };
        let policy = &self.surroundings.policy;
        if link.any_writer != policy.any_writer() {
            link.any_writer = policy.any_writer().to_vec();
            link.push(LauncherReply::AnyWriter(link.any_writer.clone()));
        }
        let status = policy.status();
        if link.policy.as_ref() != Some(&status) {
            link.policy = Some(status.clone());
            link.push(LauncherReply::Policy(status));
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
