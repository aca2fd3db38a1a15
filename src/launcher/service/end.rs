//! When a launcher ends: because nothing is left to do, its directory is gone, or it was asked to.

use std::time::Duration;

use bellwether_base::exec::order::AbnormalEnd;
use bellwether_base::time::Mono;
use bellwether_sys::clock;

use super::{Service, endpoint};
use crate::IDLE_EXIT;
use crate::table::{STOP_GRACE_MAX, TableSize};
use crate::unit::is_shutting_down;

/// How long a launcher that is to stop waits for killed processes, beyond the grace period.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// How long a launcher that is to stop waits for the agent to acknowledge the ends of all runs.
const ACK_WAIT: Duration = Duration::from_secs(2);

/// What a launcher that is to stop does when its runs have ended.
#[derive(Clone, Copy)]
pub(super) enum StopMode {
    Exit,
    WaitForAgent,
}

impl Service {
    /// When the launcher checks whether it is still needed. `None` while an agent or a process
    /// needs it.
    pub(super) fn idle_deadline(&self) -> Option<Mono> {
        if self.link.is_some() || self.table.counts().alive > 0 || !self.children.is_empty() {
            return None;
        }
        Some(self.idle_since + self.idle_exit.unwrap_or(IDLE_EXIT))
    }

    /// Ends the launcher if it has nothing left to do, or was asked to stop.
    pub(super) fn check_exit(&mut self, now: Mono) {
        match self.stop_deadline {
            Some(deadline) => self.check_stop(deadline, now),
            None => self.check_idle(now),
        }
    }

    fn check_stop(&mut self, deadline: Mono, now: Mono) {
        let have_runs_ended = self.table.counts().alive == 0;
        if have_runs_ended {
            self.stop_deadline = Some(deadline.min(now + ACK_WAIT));
        }
        let awaits_acks = self.link.is_some() && !self.table.is_empty();
        let has_stopped = deadline <= now || (have_runs_ended && !awaits_acks);
        if !has_stopped {
            return;
        }
        match self.stop_mode {
            StopMode::Exit => self.is_done = true,
            StopMode::WaitForAgent => {
                log::info!("all runs have ended, and the launcher waits for the next agent");
                self.stop_deadline = None;
                self.table.is_stopping = false;
                self.refuse_waiting();
            }
        }
    }

    fn check_idle(&mut self, now: Mono) {
        let Some(deadline) = self.idle_deadline() else { return };
        if now < deadline {
            return;
        }
        self.idle_since = now;
        if self.table.is_empty() && self.idle_exit.is_some() {
            log::info!("the launcher ends: it has no agent and no runs");
            self.is_done = true;
        } else if endpoint::is_deleted(&self.lock) {
            log::info!("the launcher ends: its data directory was deleted");
            self.is_done = true;
        }
    }

    /// Ends all runs in limited time. The second call kills what still runs.
    pub(super) fn stop(&mut self, mode: StopMode) {
        self.stop_mode = mode;
        let TableSize { runs, alive } = self.table.counts();
        if self.stop_deadline.is_some() {
            log::warn!(alive; "the launcher received a second stop request, and kills its runs");
            return self.table.kill_at_once(clock::mono());
        }
        log::warn!(runs, alive; "the launcher received a stop request, and terminates its runs");
        let rights = self.policy.rights();
        let is_shutdown = alive > 0 && rights.is_privileged() && rights.as_root(is_shutting_down);
        let why = if is_shutdown { AbnormalEnd::Shutdown } else { AbnormalEnd::LauncherStopped };
        let now = clock::now();
        self.table.stop(why, now);
        self.stop_deadline = Some(now.mono + STOP_GRACE_MAX + KILL_WAIT);
    }
}
