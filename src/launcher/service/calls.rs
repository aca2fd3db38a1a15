//! How a launcher has HTTP requests sent by a [`CallerProcess`], in place of a process for each.
//!
//! Such a *call* is a run like any other: the table has its timeout, and its output is spooled
//! here. If no caller takes an order, for whatever reason, it gets a process of its own.

use std::io;
use std::os::fd::AsRawFd;

use mio::Interest;
use mio::unix::SourceFd;

use bellwether_base::exec::order::{ExitStatus, SpawnOrder};
use bellwether_base::ident::RunId;
use bellwether_sys::clock;
use bellwether_sys::process::{self, Pid, Reaped};
use bellwether_sys::signal::FatalSignal;

use super::admit::WaitingOrder;
use super::{CALLERS, Service, add_output};
use crate::policy::users::JobUser;
use crate::process::caller::{CallerProcess, Profile, SavedCaller};
use crate::protocol::caller::{CallOrder, CallerReply};
use crate::table::slot::{LeaderExit, Usage};

/// Most callers of a launcher.
const CALLERS_MAX: usize = 64;
/// Most messages that are read from one caller in one turn.
const REPLIES_PER_TURN: usize = 256;
/// A cancelled call ends as its own process would: with SIGTERM.
const CANCELLED: ExitStatus = ExitStatus::Signal(15);
const CALLER_DIED: &[u8] = b"\nthe caller, which this request shared, has died or hung\n";

impl Service {
    /// Starts the caller that the waiting order for `run` needs. Returns whether the order must
    /// wait for it.
    pub(super) fn awaits_caller(&mut self, run: RunId) -> bool {
        let Some(WaitingOrder { order, deadline }) = self.waiting.get(&run) else { return false };
        let Some(mark) = order.call_mark() else { return false };
        let Ok(user) = self.policy.user(order) else { return false };
        if let Some(caller) = find(&mut self.callers, &user, &order.env[..mark]) {
            return caller.is_busy() && deadline.is_none_or(|at| clock::mono() < at);
        }
        if self.callers.len() >= CALLERS_MAX {
            return false;
        }
        let profile = Profile { user, env: order.env[..mark].to_vec() };
        let started = self.spawner.start_caller(order, profile);
        started.and_then(|caller| self.add_caller(caller)).is_ok()
    }

    fn add_caller(&mut self, caller: CallerProcess) -> io::Result<()> {
        let source = &mut SourceFd(&caller.socket.as_raw_fd());
        self.poll.registry().register(source, CALLERS, Interest::READABLE | Interest::WRITABLE)?;
        self.callers.push(caller);
        Ok(())
    }

    /// Hands `order` to its caller. If this returns false, nothing has happened.
    pub(super) fn start_call(&mut self, order: &SpawnOrder) -> bool {
        let run = order.run;
        let Some(mark) = order.call_mark() else { return false };
        let Ok(user) = self.policy.user(order) else { return false };
        let (of_node, of_run) = order.env.split_at(mark);
        let Some(caller) = find(&mut self.callers, &user, of_node) else { return false };
        // The program that is being checked may not know callers.
        if self.successor.is_some() {
            return false;
        }
        let mut secrets = Vec::new();
        let provided = self.secrets.provide(order, &user, &self.policy, &mut secrets);
        let mut variables = Vec::new();
        for (name, value) in of_run {
            variables.push(format!("{name}={value}").into_bytes());
        }
        for assignment in secrets {
            variables.push(assignment.into_bytes());
        }
        let input = order.extras.input.clone();
        let call = CallOrder { run, input, variables, timeout_ms: order.timeout_ms };
        let is_late = self.start_deadline.is_some_and(|at| at <= clock::mono());
        if provided.is_err() || is_late || !caller.start(call) {
            self.secrets.release(run);
            return false;
        }
        self.table.called(run);
        true
    }

    /// Sends the signal to the processes of `run`, or does the like to its call.
    pub(super) fn signal(&mut self, run: RunId, signal: FatalSignal) {
        match self.callers.iter_mut().find(|caller| caller.runs.contains(&run)) {
            Some(caller) if signal == FatalSignal::Terminate => caller.cancel(run),
            Some(caller) => {
                // The caller has not confirmed the cancellation, and a thread cannot be killed.
                caller.kill();
            }
            None => self.tracker.signal(run, signal),
        }
    }

    /// Handles the replies of all callers, and closes those that have been idle for long.
    pub(super) fn serve_callers(&mut self, has_events: bool) {
        for index in 0..self.callers.len() {
            if has_events {
                self.callers[index].is_readable = true;
                self.callers[index].flush();
            }
            for count in 0..REPLIES_PER_TURN {
                // Even on a slow disk, a confirmation must get through.
                if !self.callers[index].is_readable || (count > 0 && self.spool.is_slow()) {
                    break;
                }
                self.read_reply(index);
            }
        }
        let now = clock::mono();
        self.callers.retain(|caller| caller.idle_deadline().is_none_or(|at| now < at));
    }

    fn read_reply(&mut self, index: usize) {
        match self.callers[index].receive(&mut self.buffer) {
            Some(CallerReply::Output(run, bytes)) => {
                add_output(run, &bytes, &mut self.secrets, &mut self.table, &mut self.spool);
            }
            Some(CallerReply::Ended(run, end)) => {
                let status = end.code.map_or(CANCELLED, |code| ExitStatus::Code(code.into()));
                let max_rss_bytes = u64::from(end.max_rss_kib) * 1_024;
                self.end_call(run, LeaderExit { status, cpu_ms: end.cpu_ms.into(), max_rss_bytes });
            }
            Some(CallerReply::Ready) | None => {}
        }
    }

    /// Reaps the caller at `index`, whose process `pid` has ended. Its open calls end with it.
    pub(super) fn reap_caller(&mut self, index: usize, pid: Pid) -> io::Result<()> {
        self.callers[index].kill();
        self.callers[index].is_readable = true;
        while self.callers[index].is_readable {
            self.read_reply(index);
        }
        let Some(Reaped { ended, max_rss_bytes, .. }) = process::reap(pid)? else { return Ok(()) };
        let runs = self.callers[index].reaped();
        log::warn!(end:? = ended, open_calls = runs.len(); "a caller has died or hung");
        for run in runs {
            add_output(run, CALLER_DIED, &mut self.secrets, &mut self.table, &mut self.spool);
            self.end_call(run, LeaderExit { status: ended.into(), cpu_ms: 0, max_rss_bytes });
        }
        Ok(())
    }

    fn end_call(&mut self, run: RunId, end: LeaderExit) {
        let now = clock::now();
        self.finish_output(run);
        self.table.output_ended(run, now.mono);
        self.table.reaped(run, end, now);
        self.table.all_gone(run, Usage::default(), now);
    }

    /// Takes over the callers of the program before this one, and repeats its cancellations.
    pub(super) fn resume_callers(&mut self, callers: Vec<SavedCaller>) -> io::Result<()> {
        for saved in callers {
            let mut caller = CallerProcess::resumed(saved)?;
            for (run, _) in self.table.signalled_runs() {
                if caller.runs.contains(&run) {
                    caller.cancel(run);
                }
            }
            self.add_caller(caller)?;
        }
        Ok(())
    }
}

/// The caller that takes the calls of `user` on a node with the variables `env`.
fn find<'c>(
    callers: &'c mut [CallerProcess],
    user: &JobUser,
    env: &[(String, String)],
) -> Option<&'c mut CallerProcess> {
    let fits = |profile: &Profile| profile.user == *user && profile.env == env;
    callers.iter_mut().find(|caller| caller.profile.as_ref().is_some_and(fits))
}
