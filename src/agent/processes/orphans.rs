//! Watches processes whose launcher is gone until they end, and finds out how they have ended.
//!
//! Only the parent of a process learns its exit status. When a launcher dies, its jobs become
//! children of the agent that has started it, or of the first process of the system. In the second
//! case, Linux 6.15 and later tell the status to whoever has held a handle to the process.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};

use bellwether_base::exec::order::Process;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::process::{self, Pid, PidFd, ProcessEnd};
use bellwether_sys::{clock, file};

/// The first token of a watched process.
pub(crate) const FIRST_TOKEN: usize = 1 << 10;
/// Maximum number of watched processes.
const WATCHES_MAX: usize = 16_384;
/// Most exit statuses of reaped processes that are kept for the time when somebody asks.
const REAPED_MAX: usize = 16_384;
/// How long the parent of an ended process may take to reap it.
const REAP_WAIT: Duration = Duration::from_secs(10);

/// The watched processes.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    watched: BTreeMap<Token, Watched>,
    tokens: BTreeMap<RunId, Token>,
    next: usize,
    /// Ended processes that were not reaped yet, and how long to wait for that, oldest first.
    unreaped: VecDeque<(Mono, Token)>,
    /// How the processes have ended that this process has reaped instead of a launcher.
    reaped: BTreeMap<Process, ProcessEnd>,
}

#[derive(Debug)]
struct Watched {
    held: PidFd,
    run: RunId,
    process: Process,
}

/// What is known about a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProcessFate {
    /// It is watched.
    Watched,
    /// It has ended in this way.
    Ended(ProcessEnd),
    /// It has ended or cannot be watched. Both cases mean the same for its run: the agent can learn
    /// nothing more about it.
    Unknown,
}

impl Watches {
    /// Watches the process of `run`, unless it is watched already.
    pub(crate) fn add(&mut self, run: RunId, process: Process, registry: &Registry) -> ProcessFate {
        if self.tokens.contains_key(&run) {
            return ProcessFate::Watched;
        }
        if let Some(end) = self.reaped.remove(&process) {
            return ProcessFate::Ended(end);
        }
        let Some(Ok(Some(held))) = Pid::new(process.pid).map(PidFd::open) else {
            return ProcessFate::Unknown;
        };
        // The kernel may have reused the number for another process, which has another start time.
        let exists = process::exists(process.pid, process.start_ticks, process.boot);
        if !matches!(exists, Ok(true)) || self.watched.len() >= WATCHES_MAX {
            return ProcessFate::Unknown;
        }
        let token = self.free_token();
        let fd = held.as_fd().as_raw_fd();
        if registry.register(&mut SourceFd(&fd), token, Interest::READABLE).is_err() {
            return ProcessFate::Unknown;
        }
        self.watched.insert(token, Watched { held, run, process });
        self.tokens.insert(run, token);
        ProcessFate::Watched
    }

    /// Stops watching these runs, because a launcher does.
    pub(crate) fn forget(&mut self, runs: impl Iterator<Item = RunId>, registry: &Registry) {
        for run in runs {
            if let Some(token) = self.tokens.get(&run).copied() {
                self.remove(token, registry);
            }
        }
    }

    /// Stops watching `run` if its process is still running although a launcher has seen it end.
    /// /proc has then hidden that the number belongs to another process. Returns whether this is
    /// so.
    pub(crate) fn forget_reused_pid(&mut self, run: RunId, registry: &Registry) -> bool {
        let Some(token) = self.tokens.get(&run).copied() else { return false };
        let is_running = |watched: &Watched| {
            matches!(file::wait_readable(watched.held.as_fd(), Duration::ZERO), Ok(false))
        };
        self.watched.get(&token).is_some_and(is_running) && self.remove(token, registry).is_some()
    }

    /// Handles an event of the process behind `token`: it has ended, or was reaped. Returns its run
    /// and its exit status as soon as this is known, or when it can't be known.
    pub(crate) fn ended(
        &mut self,
        token: Token,
        registry: &Registry,
        now: Mono,
    ) -> Option<(RunId, Option<ProcessEnd>)> {
        let Watched { held, process, .. } = self.watched.get(&token)?;
        let end = match self.reaped.remove(process) {
            Some(end) => Some(end),
            None => match held.end() {
                Ok(None) => {
                    self.unreaped.push_back((now + REAP_WAIT, token));
                    return None;
                }
                end => end.ok().flatten(),
            },
        };
        self.remove(token, registry).map(|run| (run, end))
    }

    /// A run whose process has ended long ago, but was never reaped.
    pub(crate) fn take_late(&mut self, registry: &Registry, now: Mono) -> Option<RunId> {
        while let Some((_, token)) = self.unreaped.front().copied().filter(|(at, _)| *at <= now) {
            self.unreaped.pop_front();
            if let Some(run) = self.remove(token, registry) {
                return Some(run);
            }
        }
        None
    }

    /// When [`Watches::take_late`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        self.unreaped.front().map(|(at, _)| *at)
    }

    /// Reaps the child `pid`, which has ended and was started by another process. Keeps its exit
    /// status if it may be the process of a run.
    ///
    /// # Errors
    /// Those of wait4(2).
    pub(crate) fn reap(&mut self, pid: Pid) -> io::Result<()> {
        let stat = process::stat(pid).ok().flatten().filter(|stat| stat.session == pid.get());
        let Some(reaped) = process::reap(pid)? else { return Ok(()) };
        let (Some(stat), Ok(boot)) = (stat, clock::boot_id()) else { return Ok(()) };
        if self.reaped.len() >= REAPED_MAX {
            self.reaped.pop_first();
        }
        let process = Process { pid: pid.get(), start_ticks: stat.start_ticks, boot };
        self.reaped.insert(process, reaped.ended);
        Ok(())
    }

    fn remove(&mut self, token: Token, registry: &Registry) -> Option<RunId> {
        let Watched { held, run, .. } = self.watched.remove(&token)?;
        self.tokens.remove(&run);
        let fd = held.as_fd().as_raw_fd();
        // A failure does no harm: closing the descriptor has the same effect.
        let _ = registry.deregister(&mut SourceFd(&fd));
        Some(run)
    }

    fn free_token(&mut self) -> Token {
        loop {
            self.next = (self.next + 1) % (2 * WATCHES_MAX);
            let token = Token(FIRST_TOKEN + self.next);
            if !self.watched.contains_key(&token) {
                return token;
            }
        }
    }
}
