//! What the agent tells the service manager that has started it: sd_notify(3).

use std::io;
use std::time::Duration;

use log::warn;

use bellwether_base::time::Mono;
use bellwether_sys::service::{self, notify};

/// How long to wait before another message to a service manager whose queue is full.
const PAUSE: Duration = Duration::from_millis(500);

/// The messages to the service manager. Without one, nothing is sent.
#[derive(Debug)]
pub(super) struct ServiceManager {
    /// How often to say that the event loop works; `None` if the service manager does not ask.
    watchdog_every: Option<Duration>,
    watchdog_at: Mono,
    is_notified: bool,
    ready_again_at: Option<Mono>,
}

impl ServiceManager {
    /// The service manager that the environment names.
    pub(super) fn of_environment(now: Mono) -> Self {
        // As sd_watchdog_enabled(3) recommends.
        let watchdog_every = service::watchdog().map(|limit| limit / 2);
        Self { watchdog_every, watchdog_at: now, is_notified: false, ready_again_at: None }
    }

    /// Sends what is due: once that the agent is ready, if it `is_ready`, and again and again that
    /// its event loop works.
    pub(super) fn tend(&mut self, is_ready: bool, now: Mono) {
        if !is_ready {
            self.ready_again_at = None;
        } else if !self.is_notified && self.ready_again_at.is_none_or(|at| at <= now) {
            self.is_notified = send("READY=1");
            self.ready_again_at = if self.is_notified { None } else { Some(now + PAUSE) };
        }
        if let Some(every) = self.watchdog_every
            && self.watchdog_at <= now
        {
            let pause = if send("WATCHDOG=1") { every } else { PAUSE.min(every) };
            self.watchdog_at = now + pause;
        }
    }

    /// Sends the next message to the watchdog in this turn, to save a wake-up for it.
    pub(super) fn hurry(&mut self, now: Mono) {
        self.watchdog_at = now;
    }

    /// When [`ServiceManager::tend`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let watchdog = self.watchdog_every.map(|_| self.watchdog_at);
        self.ready_again_at.into_iter().chain(watchdog).min()
    }
}

/// Whether `state` needs no second attempt. A service manager with a full queue gets it later: it
/// would stop an agent that says nothing.
fn send(state: &str) -> bool {
    match notify(state) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => false,
        Err(error) => {
            warn!(why:% = error; "cannot notify the service manager");
            true
        }
        Ok(_) => true,
    }
}
