//! How an agent reacts to signals.

use std::time::Duration;

use log::info;

use bellwether_base::time::Mono;
use bellwether_launcher::STOP_GRACE_MAX;
use bellwether_node::Input;
use bellwether_sys::process;
use bellwether_sys::service::notify;
use bellwether_sys::signal::Signal;

use super::Agent;

/// The graceful stop of an agent.
pub(super) struct GracefulStop {
    /// How long it may take, and when that time is up.
    pub(super) timeout: Duration,
    pub(super) by: Option<Mono>,
    /// Whether SIGTERM or SIGINT has come.
    was_terminated: bool,
}

impl GracefulStop {
    pub(super) fn within(timeout: Duration) -> Self {
        Self { timeout, by: None, was_terminated: false }
    }
}

impl Agent<'_> {
    pub(super) fn take_signals(&mut self) {
        let mut stops = 0;
        loop {
            match self.signals.next() {
                Ok(None) => break,
                Ok(Some(Signal::Terminate | Signal::Interrupt)) => stops += 1,
                Ok(Some(Signal::Power)) => self.begin_stop(Input::Shutdown, STOP_GRACE_MAX),
                Ok(Some(Signal::Hangup)) => self.reload(),
                Ok(Some(Signal::User1)) => self.say_state(),
                Ok(Some(Signal::Child)) => self.reap(),
                Err(error) => return self.fail("cannot read signals", error),
            }
        }
        // Pending signals arrive in order of number, so SIGTERM would overtake SIGPWR.
        for _ in 0..stops {
            self.terminate();
        }
    }

    /// Reaps all children that have ended. These include jobs whose launcher was killed and, if the
    /// agent is the first process of a container, all other orphans.
    pub(super) fn reap(&mut self) {
        while let Ok(Some(pid)) = process::next_ended() {
            if !self.link.child_ended(pid) && self.watches.reap(pid).is_err() {
                return;
            }
        }
    }

    /// The first signal starts a graceful stop. The second one stops the agent immediately.
    fn terminate(&mut self) {
        if self.stop.was_terminated {
            self.exit_by = Some(self.now.mono);
            return;
        }
        self.stop.was_terminated = true;
        self.begin_stop(Input::Stop, Duration::ZERO);
    }

    /// Begins to stop, unless that has begun. It may take `grace` longer than the settings say.
    fn begin_stop(&mut self, input: Input, grace: Duration) {
        if self.stop.by.is_some() {
            return;
        }
        self.stop.by = Some(self.now.mono + self.stop.timeout + grace);
        // Best effort: the service manager also sees the end of the process.
        let _ = notify("STOPPING=1");
        self.input(input);
    }

    fn say_state(&mut self) {
        let state = self.node.state();
        let jobs = state.jobs_by_name().len();
        let open_runs = state.open_runs().len();
        info!(epoch:% = state.epoch(), index:% = state.applied(), jobs, open_runs; "state");
    }
}
