//! The processes of the launcher that deliver notifications. They outlive a leadership.

use std::collections::BTreeMap;

use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::{LauncherCommand, LauncherEvent, ListedRun};
use bellwether_base::ident::RunId;

use crate::effect::{Effect, Effects};

/// What the launcher has said about these processes.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    processes: BTreeMap<RunId, ListedRun>,
    /// How often the disk has read outputs for a message.
    reads: u64,
}

impl Deliveries {
    pub(crate) fn processes(&self) -> &BTreeMap<RunId, ListedRun> {
        &self.processes
    }

    /// A number for reading outputs that no message has had, not even in an earlier epoch.
    pub(crate) fn next_read(&mut self) -> u64 {
        self.reads += 1;
        self.reads
    }

    /// Lets the launcher forget the process `run`.
    pub(crate) fn forget(&mut self, run: RunId, effects: &mut Effects) {
        if self.processes.remove(&run).is_some() {
            effects.push(Effect::Launcher(LauncherCommand::Ack(run)));
        }
    }

    /// Lets the launcher forget the processes that have ended, except those that are `needed`.
    pub(crate) fn forget_ended(&mut self, needed: &[RunId], effects: &mut Effects) {
        let mut ended = Vec::new();
        for (run, process) in &self.processes {
            if !matches!(process, ListedRun::Running(..)) && !needed.contains(run) {
                ended.push(*run);
            }
        }
        for run in ended {
            self.forget(run, effects);
        }
    }

    /// Keeps what the launcher says about the processes that deliver messages, and returns the
    /// rest, which concerns runs.
    pub(super) fn take(&mut self, event: LauncherEvent) -> Option<LauncherEvent> {
        match event {
            LauncherEvent::Welcome { instance, table } => {
                let (deliveries, table) = table.into_iter().partition(|(run, _)| is_delivery(*run));
                let deliveries: Vec<(RunId, ListedRun)> = deliveries;
                self.processes = deliveries.into_iter().collect();
                Some(LauncherEvent::Welcome { instance, table })
            }
            LauncherEvent::Run(run, entry) if is_delivery(run) => {
                self.processes.insert(run, entry);
                None
            }
            LauncherEvent::Refused(run) if is_delivery(run) => None,
            LauncherEvent::Gone => {
                self.processes.clear();
                Some(LauncherEvent::Gone)
            }
            other => Some(other),
        }
    }
}
