//! How an agent reacts to signals.

use log::info;

use bellwether_node::Input;
use bellwether_sys::process;
use bellwether_sys::service::notify;
use bellwether_sys::signal::Signal;

use super::Agent;

impl Agent<'_> {
    pub(super) fn take_signals(&mut self) {
        loop {
            match self.signals.next() {
                Ok(None) => return,
                Ok(Some(Signal::Terminate | Signal::Interrupt)) => self.stop(),
                Ok(Some(Signal::Hangup)) => self.reload(),
                Ok(Some(Signal::User1)) => self.say_state(),
                Ok(Some(Signal::Child)) => self.reap(),
                Err(error) => return self.fail("cannot read signals", error),
            }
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

    /// The first signal starts a graceful shutdown. The second one stops the agent immediately.
    fn stop(&mut self) {
        if self.stop_by.is_some() {
            self.exit_by = Some(self.now.mono);
            return;
        }
        self.stop_by = Some(self.now.mono + self.leave_timeout);
        // Best effort: the service manager also sees the end of the process.
        let _ = notify("STOPPING=1");
        self.input(Input::Stop);
    }

    fn say_state(&mut self) {
        let state = self.node.state();
        let jobs = state.jobs_by_name().len();
        let open_runs = state.open_runs().len();
        info!(epoch:% = state.epoch(), index:% = state.applied(), jobs, open_runs; "state");
    }
}
