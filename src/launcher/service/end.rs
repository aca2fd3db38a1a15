//! When a launcher ends: because nothing is left to do, its directory is gone, or it was asked to.

use std::time::Duration;

use bellwether_base::exec::order::AbnormalEnd;
use bellwether_base::time::Mono;
use bellwether_sys::clock;

use super::Service;
use crate::IDLE_EXIT;
use crate::table::{RunCounts, STOP_GRACE_MAX, ends};
use crate::unit::is_shutting_down;

/// How long a launcher that is to stop waits for killed processes, beyond the grace period.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// How long a launcher that is to stop waits for the agent to acknowledge the ends of all runs.
const COLLECT_WAIT: Duration = Duration::from_secs(2);

impl Service {
    /// Whether there is neither an agent nor a process that needs this launcher.
    pub(super) fn is_idle(&self) -> bool {
        self.link.is_none() && self.table.counts().alive == 0 && self.children.is_empty()
    }

    /// Ends the launcher if it has nothing left to do, or was asked to stop.
    pub(super) fn judge_end(&mut self, now: Mono) {
        if let Some(by) = self.stop_by {
            let alive = self.table.counts().alive;
            let is_collected = self.link.is_none() || self.table.is_empty();
            let is_over = now >= by || alive == 0 && is_collected;
            if alive == 0 {
                self.stop_by = Some(by.min(now + COLLECT_WAIT));
            }
            if is_over && self.stays {
                log::info!("all runs have ended, and the launcher waits for the next agent");
                self.stop_by = None;
                self.table.is_stopping = false;
                self.refuse_waiting();
            } else {
                self.is_done = is_over;
            }
            return;
        }
        let pause = self.idle_exit.unwrap_or(IDLE_EXIT);
        if !self.is_idle() || now.since(self.idle_since) < pause {
            return;
        }
        self.idle_since = now;
        if self.table.is_empty() && self.idle_exit.is_some() {
            log::info!("the launcher ends: it has no agent and no runs");
            self.is_done = true;
        } else if ends::is_deleted(&self.lock) {
            log::info!("the launcher ends: its data directory was deleted");
            self.is_done = true;
        }
    }

    /// Ends all runs in limited time, and then the launcher if it `ends`. The second call kills
    /// what still runs.
    pub(super) fn stop(&mut self, ends: bool) {
        self.stays = !ends;
        let RunCounts { runs, alive } = self.table.counts();
        if self.stop_by.is_some() {
            log::warn!(alive; "the launcher received a second stop request, and kills its runs");
            return self.table.kill_at_once(clock::mono());
        }
        log::warn!(runs, alive; "the launcher received a stop request, and terminates its runs");
        let rights = self.policy.rights();
        let is_shutdown = alive > 0 && rights.is_privileged() && rights.as_root(is_shutting_down);
        let why = if is_shutdown { AbnormalEnd::Shutdown } else { AbnormalEnd::LauncherStopped };
        let now = clock::now();
        self.table.stop(why, now);
        self.stop_by = Some(now.mono + STOP_GRACE_MAX + KILL_WAIT);
    }
}
