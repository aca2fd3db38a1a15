//! The launcher's side of a *caller*: a resident process that sends the requests of one user's
//! HTTP jobs. It talks to the network, so the launcher believes it only about its own runs.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use bellwether_base::codec::{Codec, SortedSet, fields};
use bellwether_base::exec::order::Process;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::process::{self, Pid};
use bellwether_sys::signal::FatalSignal;
use bellwether_sys::spawn::{SpawnReport, Spawned};
use bellwether_sys::{clock, file};

use super::children::identify;
use crate::policy::users::JobUser;
use crate::protocol::caller::{CallOrder, CallerReply, CallerRequest, REQUEST_MAX_BYTES};

/// How long a caller lives without a call.
const IDLE_LIFETIME: Duration = Duration::from_secs(30);
/// Most open calls of a caller. Their threads stay well below the default `vm.max_map_count`.
const CALLS_MAX: usize = 4_096;

/// A caller. It exits when this value is dropped.
pub(crate) struct CallerProcess {
    /// `None` after it was reaped.
    pub(crate) pid: Option<Pid>,
    /// The process of all its runs, for the agent.
    pub(crate) process: Process,
    /// Register it for reading and writing, edge-triggered.
    pub(crate) socket: UnixDatagram,
    /// `None` if it gets no further calls.
    pub(crate) profile: Option<Profile>,
    pub(crate) runs: BTreeSet<RunId>,
    /// Whether [`CallerProcess::receive`] may return a reply.
    pub(crate) is_readable: bool,
    /// The report of its start, until it is ready.
    report: Option<SpawnReport>,
    is_full: bool,
    unsent_cancels: BTreeSet<RunId>,
    idle_since: Mono,
}

/// What all calls of one caller have in common.
pub(crate) struct Profile {
    pub(crate) user: JobUser,
    /// The variables that the agent passes to all jobs.
    pub(crate) env: Vec<(String, String)>,
}

/// A caller with open calls, for the next program in this process.
#[derive(Debug)]
pub(crate) struct SavedCaller {
    pid: u32,
    socket: u32,
    runs: BTreeSet<RunId>,
}

fields!(SavedCaller { pid, socket, runs: SortedSet });

impl CallerProcess {
    pub(crate) fn started(child: Spawned, socket: UnixDatagram, profile: Profile) -> Self {
        Self { profile: Some(profile), report: Some(child.report), ..Self::new(child.pid, socket) }
    }

    /// A caller that the program before this one has left. It only finishes its calls.
    pub(crate) fn resumed(saved: SavedCaller) -> io::Result<Self> {
        let pid = Pid::new(saved.pid).ok_or(ErrorKind::InvalidData)?;
        let socket = process::inherited(saved.socket)?.into();
        Ok(Self { runs: saved.runs, ..Self::new(pid, socket) })
    }

    fn new(pid: Pid, socket: UnixDatagram) -> Self {
        Self {
            pid: Some(pid),
            process: identify(pid, clock::boot_id().unwrap_or(clock::UNKNOWN_BOOT)),
            socket,
            profile: None,
            runs: BTreeSet::new(),
            is_readable: true,
            report: None,
            is_full: false,
            unsent_cancels: BTreeSet::new(),
            idle_since: clock::mono(),
        }
    }

    /// `None` if it has no call, and so ends with this program.
    pub(crate) fn save(&self) -> Option<SavedCaller> {
        if self.runs.is_empty() {
            return None;
        }
        let socket = process::number(&self.socket);
        Some(SavedCaller { pid: self.pid?.get(), socket, runs: self.runs.clone() })
    }

    /// Whether its orders must wait, because it is starting or its socket is full.
    pub(crate) fn is_busy(&self) -> bool {
        self.pid.is_some() && (self.report.is_some() || self.is_full)
    }

    /// When it must be dropped.
    pub(crate) fn idle_deadline(&self) -> Option<Mono> {
        if !self.runs.is_empty() {
            return None;
        }
        Some(if self.profile.is_some() { self.idle_since + IDLE_LIFETIME } else { self.idle_since })
    }

    /// Hands `call` over. If this returns false, the caller has got nothing of it.
    pub(crate) fn start(&mut self, call: CallOrder) -> bool {
        let run = call.run;
        if self.runs.len() >= CALLS_MAX || !self.send(&CallerRequest::Start(call)) {
            return false;
        }
        self.runs.insert(run);
        true
    }

    pub(crate) fn cancel(&mut self, run: RunId) {
        self.unsent_cancels.insert(run);
        self.flush();
    }

    /// Call this when the socket may have room again.
    pub(crate) fn flush(&mut self) {
        self.is_full = self.is_full && self.lacks_room();
        while let Some(&run) = self.unsent_cancels.first()
            && self.send(&CallerRequest::Cancel(run))
        {
            self.unsent_cancels.remove(&run);
        }
    }

    fn send(&mut self, request: &CallerRequest) -> bool {
        let bytes = request.to_bytes();
        let is_sent = bytes.len() <= REQUEST_MAX_BYTES && self.socket.send(&bytes).is_ok();
        self.is_full = self.lacks_room();
        is_sent
    }

    fn lacks_room(&self) -> bool {
        matches!(file::is_writable(self.socket.as_fd()), Ok(false))
    }

    /// Reads one message. `None` if there is none, or it is not about an open call of this caller.
    pub(crate) fn receive(&mut self, buffer: &mut [u8]) -> Option<CallerReply> {
        let length = match self.socket.recv(buffer) {
            Ok(length) => length,
            // The caller has died with unread requests. Its last replies follow.
            Err(error) if error.kind() == ErrorKind::ConnectionReset => return None,
            Err(_) => {
                self.is_readable = false;
                return None;
            }
        };
        // The end of the file is no message either.
        let Ok(reply) = CallerReply::from_bytes(&buffer[..length]) else {
            self.is_readable = false;
            self.kill();
            return None;
        };
        match reply {
            CallerReply::Ready => {
                // This frees the memory for its start.
                self.report.take()?.read();
                None
            }
            CallerReply::Output(run, _) if self.runs.contains(&run) => Some(reply),
            CallerReply::Ended(run, _) if self.runs.remove(&run) => {
                self.idle_since = clock::mono();
                Some(reply)
            }
            CallerReply::Output(..) | CallerReply::Ended(..) => None,
        }
    }

    /// Kills the caller, and each curl that it has started. What it has sent can still be read.
    pub(crate) fn kill(&mut self) {
        if let Some(pid) = self.pid {
            // If this fails, the caller exits because of the socket.
            let _ = process::signal_group(pid, FatalSignal::Kill);
            let _ = self.socket.shutdown(Shutdown::Both);
        }
        // One that has never worked keeps its place for a while. Its orders then get processes of
        // their own, which report what is wrong.
        if self.report.is_none() {
            self.profile = None;
        }
    }

    /// Notes that the process was reaped, and returns the calls that it has left open.
    pub(crate) fn reaped(&mut self) -> BTreeSet<RunId> {
        self.pid = None;
        if let Some(report) = &mut self.report {
            report.read();
        }
        std::mem::take(&mut self.runs)
    }
}

#[cfg(test)]
mod tests {
    use bellwether_sys::unix_socket::packet_pair;

    use super::*;
    use crate::protocol::caller::CallEnd;
    use crate::testing::run;

    /// A caller without a process, and its end of the socket.
    fn connected() -> (CallerProcess, UnixDatagram) {
        let [socket, other] = packet_pair().unwrap();
        socket.set_nonblocking(true).unwrap();
        other.set_nonblocking(true).unwrap();
        (CallerProcess { pid: None, ..CallerProcess::new(Pid::own(), socket) }, other)
    }

    fn call(number: usize) -> CallOrder {
        CallOrder {
            run: run(number as u64),
            input: String::new(),
            variables: vec![],
            timeout_ms: 0,
        }
    }

    #[test]
    fn only_replies_about_its_open_calls_count_even_after_its_death() {
        let (mut caller, other) = connected();
        assert!(caller.start(call(1)));
        let end = CallEnd { code: Some(0), cpu_ms: 0, max_rss_kib: 0 };
        let replies = |run| [CallerReply::Output(run, "a".into()), CallerReply::Ended(run, end)];
        for reply in [replies(run(2)), replies(run(1)), replies(run(1))].concat() {
            other.send(&reply.to_bytes()).unwrap();
        }
        drop(other);
        let mut accepted = Vec::new();
        while caller.is_readable {
            accepted.extend(caller.receive(&mut [0; 64]));
        }
        assert_eq!(accepted, replies(run(1)));
    }

    #[test]
    fn calls_are_limited_and_each_cancellation_gets_through_a_full_socket() {
        let (mut caller, other) = connected();
        let mut buffer = [0; 64];
        for number in 1..=CALLS_MAX + 1 {
            assert_eq!(caller.start(call(number)), number <= CALLS_MAX);
            assert_eq!(other.recv(&mut buffer).is_ok(), number <= CALLS_MAX);
        }
        for run in caller.runs.clone() {
            caller.cancel(run);
        }
        for run in caller.runs.clone() {
            let length = other.recv(&mut buffer).unwrap();
            assert_eq!(buffer[..length], CallerRequest::Cancel(run).to_bytes());
            caller.flush();
        }
        assert!(!caller.is_full);
    }
}
