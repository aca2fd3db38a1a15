//! The connection to the launcher. The agent reconnects when the connection ends, and starts a
//! launcher if none is running. It also ends the connection to a launcher that does not respond:
//! the next one then waits in the launcher's socket until that continues.

use std::collections::VecDeque;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::time::Duration;

use log::{error, info};
use mio::net::UnixStream;
use mio::{Interest, Registry, Token};

use bellwether_base::buffer::Buffer;
use bellwether_base::exec::order::{
    LauncherCommand, LauncherEvent, ListedRun, StartFailure, StartStage,
};
use bellwether_base::exec::output::OutputQuestion;
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::exec::{PREFERS_CURL, Tracking, is_delivery};
use bellwether_base::ident::NodeId;
use bellwether_base::time::{Mono, Now};
use bellwether_launcher::protocol::{self, EventReader, ProtocolError};
use bellwether_launcher::{self as launcher, SpoolLimits};
use bellwether_settings::DiskBudget;
use bellwether_sys::clock;
use bellwether_sys::file::{Access, Dir};
use bellwether_sys::process::{self, Pid, ProcessEnd};

use super::beats::{BeatTask, Beats};
use crate::AgentSettings;

/// First and longest wait before the next attempt to connect.
const RETRY_MIN: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// How long a new launcher may take to listen before another one is started.
const START_WAIT: Duration = Duration::from_secs(5);
/// Maximum number of bytes read in one turn, so that a busy launcher does not hold up everything
/// else.
const READ_MAX_BYTES: usize = 1024 * 1024;
/// Maximum number of unsent bytes. Above this limit, the connection is closed. The node repeats all
/// important commands on the next connection.
const BACKLOG_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Maximum number of reads of the spool that wait for the launcher. Further ones do not wait.
const SPOOL_READS_MAX: usize = 4_096;
/// Longest line of the launcher's log that is repeated in the log of the agent.
const LAST_LINE_MAX_BYTES: i64 = 1_024;

/// A question for output, and the node that has asked it.
pub(crate) type SpoolRead = (NodeId, OutputQuestion);

/// The agent's side of the link.
#[derive(Debug)]
pub(crate) struct LauncherLink {
    dir: Dir,
    path: PathBuf,
    token: Token,
    connection: Option<LauncherStream>,
    connecting: Backoff,
    /// The reads of the spool that need not wait for the launcher any more.
    ready_reads: Vec<SpoolRead>,
    /// The last launcher that this agent has started, and the time of its start.
    started: Option<(Pid, Mono)>,
    starting: Backoff,
    /// Whether the launcher was asked to stop.
    is_stopping: bool,
    /// The error that was logged last, if no launcher has sent a welcome since then.
    logged_error: Option<ProtocolError>,
    /// Whether the last launcher has stopped responding.
    is_silent: bool,
    /// Whether a command was queued since the last flush.
    has_new_commands: bool,
    /// The variables that jobs get from the environment of the agent.
    job_env: Vec<(String, String)>,
    pub(crate) spool: SpoolLimits,
    /// Gives the default limit of a spool in the data directory.
    pub(crate) budget: DiskBudget,
    /// Whether to start a launcher if none is running.
    has_own_launcher: bool,
    /// Whether curl sends all HTTP requests.
    prefers_curl: bool,
}

#[derive(Debug)]
struct LauncherStream {
    stream: UnixStream,
    reader: EventReader,
    out: Buffer,
    /// `None` until the launcher has sent its first beat, which comes before its welcome.
    beats: Option<Beats>,
    /// The reads of the spool that wait until the launcher has written the output, oldest first.
    waiting_reads: VecDeque<SpoolRead>,
}

/// Exponential backoff: each pause between two attempts is twice as long as the previous one.
#[derive(Debug)]
struct Backoff {
    next_at: Mono,
    pause: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { next_at: Mono(0), pause: RETRY_MIN }
    }
}

impl Backoff {
    /// Whether the next attempt is due. If so, counts the attempt as made.
    fn is_due(&mut self, now: Mono) -> bool {
        let is_due = self.next_at <= now;
        if is_due {
            self.next_at = now + self.pause;
            self.pause = (self.pause * 2).min(RETRY_MAX);
        }
        is_due
    }
}

impl LauncherLink {
    /// A link to the launcher of the data directory. [`LauncherLink::tend`] connects it.
    pub(crate) fn new(
        dir: Dir,
        path: PathBuf,
        token: Token,
        job_env: Vec<(String, String)>,
        spool: SpoolLimits,
    ) -> Self {
        let connecting = Backoff::default();
        let starting = Backoff::default();
        Self {
            dir,
            path,
            token,
            connection: None,
            connecting,
            ready_reads: Vec::new(),
            started: None,
            starting,
            is_stopping: false,
            logged_error: None,
            is_silent: false,
            has_new_commands: false,
            job_env,
            spool,
            budget: DiskBudget::default(),
            has_own_launcher: true,
            prefers_curl: false,
        }
    }

    /// The link of an agent with these `settings`.
    pub(crate) fn of(settings: &AgentSettings, dir: &Dir, token: Token) -> io::Result<Self> {
        let values = &settings.values;
        // The ballast is made again when two and a half times its size is free.
        let reserve_bytes = values.ballast_bytes.saturating_mul(3);
        let spool = SpoolLimits { bytes: values.spool_bytes, reserve_bytes };
        let env = settings.job_env.clone();
        let mut link = Self::new(dir.try_clone()?, values.data_dir.clone(), token, env, spool);
        link.prefers_curl = values.prefers_curl == Some(true);
        link.has_own_launcher = values.has_own_launcher;
        Ok(link)
    }

    /// Connects to the launcher, or starts one, if an attempt is due. After an error, a later call
    /// tries again.
    pub(crate) fn tend(&mut self, registry: &Registry, now: Mono) {
        if self.connection.is_some() || !self.connecting.is_due(now) {
            return;
        }
        match launcher::connect(&self.dir) {
            Ok(stream) => self.connected(stream, registry),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
                ) =>
            {
                if !self.is_stopping && self.has_own_launcher {
                    self.start(now);
                }
            }
            Err(error) => error!(why:% = error; "cannot connect to the launcher"),
        }
    }

    /// When [`LauncherLink::tend`] and [`LauncherLink::flush`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        match &self.connection {
            _ if !self.ready_reads.is_empty() => Some(Mono(0)),
            Some(_) if self.has_new_commands => Some(Mono(0)),
            Some(connection) => connection.beats.as_ref()?.poll_timeout(),
            None => Some(self.connecting.next_at),
        }
    }

    /// Queues a command; without a connection it is dropped. `now` is the time at which the node
    /// has decided it. Returns the reply to a command that the launcher does not get.
    pub(crate) fn send(&mut self, mut command: LauncherCommand, now: Now) -> Option<LauncherEvent> {
        let LauncherStream { out, beats, .. } = self.connection.as_mut()?;
        self.has_new_commands = true;
        if let LauncherCommand::Kill(run) = command
            && beats.as_mut().is_some_and(|beats| beats.held.remove(&run).is_some())
        {
            return Some(LauncherEvent::Refused(run));
        }
        if let LauncherCommand::Spawn(order) = &mut command {
            // The launcher uses the last value of a variable.
            order.env.splice(..0, self.job_env.iter().cloned());
            if self.prefers_curl && order.program.sends_request() {
                let (name, value) = PREFERS_CURL;
                order.env.push((name.into(), value.into()));
            }
        }
        let encoded = match (&command, beats) {
            // A notification is still of use when it is late.
            (LauncherCommand::Spawn(order), Some(beats)) if !is_delivery(order.run) => {
                let mut frames = Vec::new();
                protocol::encode_deadline(beats.deadline(now.mono), &mut frames);
                let encoded = protocol::encode_command(&command, &mut frames);
                encoded.map(|()| drop(beats.held.insert(order.run, frames)))
            }
            _ => protocol::encode_command(&command, out.end()),
        };
        let error = encoded.err()?;
        let LauncherCommand::Spawn(order) = command else { return None };
        let failure = StartFailure { stage: StartStage::Refused, errno: 0, at: now.wall };
        let text = error.to_string().into_bytes();
        Some(LauncherEvent::Run(order.run, ListedRun::Explained(failure, text)))
    }

    /// Lets the launcher write the output that it holds back for a read of the spool. Returns the
    /// read if it need not wait for that; otherwise [`LauncherLink::take_reads`] does so later.
    pub(crate) fn prepare_read(&mut self, read: SpoolRead) -> Option<SpoolRead> {
        let (_, question) = read;
        // Only the beginning of an output is held back, and a silent launcher has sent no beat.
        if question.offset == 0
            && let Some(connection) = &mut self.connection
            && connection.beats.is_some()
            && connection.waiting_reads.len() < SPOOL_READS_MAX
        {
            protocol::encode_flush(question.run, connection.out.end());
            connection.waiting_reads.push_back(read);
            self.has_new_commands = true;
            return None;
        }
        Some(read)
    }

    /// The reads of the spool that have waited for the launcher, and need not wait any more.
    pub(crate) fn take_reads(&mut self) -> Vec<SpoolRead> {
        std::mem::take(&mut self.ready_reads)
    }

    /// Asks the connected launcher to end its runs and then itself, unless it is a service of its
    /// own, and starts no other one. The second time, the launcher kills the runs.
    pub(crate) fn stop_launcher(&mut self) {
        self.is_stopping = true;
        if let Some(connection) = &mut self.connection {
            protocol::encode_stop(connection.out.end());
        }
    }

    /// Sends as much of the queue as the socket accepts. Call this once in each turn, after
    /// [`LauncherLink::read`]. Returns events only if the connection has ended.
    pub(crate) fn flush(&mut self, is_idle: bool, now: Mono) -> Vec<LauncherEvent> {
        let Some(LauncherStream { stream, out, beats, waiting_reads, .. }) = &mut self.connection
        else {
            return Vec::new();
        };
        self.has_new_commands = false;
        // The reads must learn in time that the launcher is silent.
        let is_idle = is_idle && waiting_reads.is_empty();
        match beats.as_mut().and_then(|beats| beats.step(is_idle, now)) {
            Some(BeatTask::Send) => protocol::encode_beat(out.end()),
            Some(BeatTask::GiveUp) => {
                error!("the launcher does not respond, so this node starts no runs");
                self.is_silent = true;
                return self.gone();
            }
            None => {}
        }
        while !out.is_empty() {
            match stream.write(out.rest()) {
                Ok(count) if count > 0 => out.consume(count),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error)
                    if error.kind() == io::ErrorKind::WouldBlock
                        && out.len() <= BACKLOG_MAX_BYTES =>
                {
                    break;
                }
                Ok(_) | Err(_) => return self.gone(),
            }
        }
        Vec::new()
    }

    /// Reads events, at most one turn's worth. Returns whether there may be more.
    pub(crate) fn read(&mut self, events: &mut Vec<LauncherEvent>) -> bool {
        let mut buffer = [0; 64 * 1024];
        let mut taken = 0;
        while taken < READ_MAX_BYTES {
            let Some(LauncherStream { stream, reader, .. }) = &mut self.connection else { break };
            match stream.read(&mut buffer) {
                Ok(count) if count > 0 => {
                    taken += count;
                    reader.push(&buffer[..count]);
                    if let Err(error) = self.take(events) {
                        self.handle_error(error);
                        events.extend(self.gone());
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
                Ok(_) | Err(_) => events.extend(self.gone()),
            }
        }
        self.connection.is_some()
    }

    /// The state of the policy, if [`LauncherLink::read`] has read one since the last call.
    pub(crate) fn take_policy(&mut self) -> Option<PolicyStatus> {
        self.connection.as_mut()?.reader.take_policy()
    }

    /// How the connected launcher finds the processes of runs, if it has just said so.
    pub(crate) fn take_tracking(&mut self) -> Option<Tracking> {
        self.connection.as_mut()?.reader.take_tracking()
    }

    /// Reaps the child `pid` if it is a launcher that was started here and has ended. If it has
    /// failed, logs why. Returns whether it is a launcher.
    pub(crate) fn child_ended(&mut self, pid: Pid) -> bool {
        if self.started.is_none_or(|(own, _)| own != pid) {
            return false;
        }
        let ended = match process::reap(pid) {
            Ok(None) => return true,
            Ok(Some(reaped)) => Some(reaped.ended),
            Err(_) => None,
        };
        self.started = None;
        match ended {
            Some(ProcessEnd::Code(0)) | None => {}
            Some(ProcessEnd::Signal(signal)) => error!(signal; "the launcher was killed"),
            Some(ProcessEnd::Code(code)) => {
                let last_line = self.last_words().unwrap_or_default();
                error!(code, last_line = last_line.as_str(); "the launcher has failed");
            }
        }
        true
    }

    /// The last line in the log of the launcher.
    fn last_words(&self) -> io::Result<String> {
        let mut log = self.dir.file(launcher::LOG, Access::Read)?;
        let length = i64::try_from(log.metadata()?.len()).unwrap_or(i64::MAX);
        log.seek(SeekFrom::End(-length.min(LAST_LINE_MAX_BYTES)))?;
        let mut end = Vec::new();
        log.read_to_end(&mut end)?;
        Ok(String::from_utf8_lossy(&end).lines().last().unwrap_or_default().to_owned())
    }

    /// Reads the events that have arrived.
    fn take(&mut self, events: &mut Vec<LauncherEvent>) -> Result<(), ProtocolError> {
        let Some(LauncherStream { reader, out, beats, waiting_reads, .. }) = &mut self.connection
        else {
            return Ok(());
        };
        while let Some(event) = reader.next()? {
            if let LauncherEvent::Welcome { .. } = event {
                let was_silent = std::mem::take(&mut self.is_silent);
                if self.logged_error.take().is_some() || was_silent {
                    info!("a launcher responds again");
                }
                let mut limits = self.spool;
                if matches!(self.dir.metadata(launcher::spool::LINK), Ok(None)) {
                    limits.bytes = limits.bytes.or(self.budget.spool_bytes());
                }
                protocol::encode_spool_limits(limits, out.end());
                if let Ok(program) = std::env::current_exe()
                    && let Some(program) = program.to_str()
                {
                    protocol::encode_program(program, out.end());
                }
                // Reset the pauses: if this connection ends, the next attempt is due immediately.
                (self.connecting, self.starting) = (Backoff::default(), Backoff::default());
            }
            events.push(event);
        }
        match (beats.as_mut(), reader.take_beat()) {
            (None, first) => *beats = first.map(|theirs| Beats::new(theirs, clock::mono())),
            (Some(beats), None) => beats.heard(),
            (Some(beats), Some(theirs)) => {
                for frames in beats.responded(theirs, clock::mono()) {
                    out.end().extend_from_slice(&frames);
                }
            }
        }
        let flushed = waiting_reads.len().min(reader.take_flushed() as usize);
        self.ready_reads.extend(waiting_reads.drain(..flushed));
        for (run, errno) in reader.take_resisting() {
            let why = io::Error::from_raw_os_error(errno);
            error!(run:%, why:%; "cannot end a run; it stays open until its processes have ended");
        }
        Ok(())
    }

    /// A launcher of another version causes the same error at each attempt to connect, which is
    /// logged once.
    fn handle_error(&mut self, error: ProtocolError) {
        if self.logged_error.replace(error) != Some(error) {
            error!(why:% = error; "cannot use the launcher, so this node starts no runs");
        }
    }

    fn connected(&mut self, stream: std::os::unix::net::UnixStream, registry: &Registry) {
        let mut stream = UnixStream::from_std(stream);
        let interest = Interest::READABLE | Interest::WRITABLE;
        if let Err(error) = registry.register(&mut stream, self.token, interest) {
            return error!(why:% = error; "cannot wait for the launcher");
        }
        let mut out = Buffer::default();
        protocol::encode_hello(protocol::VERSION, out.end());
        self.connection = Some(LauncherStream {
            stream,
            reader: EventReader::default(),
            out,
            beats: None,
            waiting_reads: VecDeque::new(),
        });
    }

    fn start(&mut self, now: Mono) {
        let waiting = self.started.is_some_and(|(_, since)| now.since(since) < START_WAIT);
        if waiting || !self.starting.is_due(now) {
            return;
        }
        let exe = std::path::Path::new("/proc/self/exe");
        match launcher::start(exe, &self.path) {
            Ok(pid) => {
                self.started = Some((pid, now));
                self.connecting.pause = RETRY_MIN;
            }
            Err(error) => {
                let why = io::Error::from_raw_os_error(error.errno);
                error!(step:? = error.step, why:%; "cannot start a launcher");
            }
        }
    }

    /// Closes the connection. The orders that were never sent are refused first, so that the leader
    /// can take them back when it learns that there is no launcher.
    fn gone(&mut self) -> Vec<LauncherEvent> {
        let mut beats = None;
        if let Some(connection) = self.connection.take() {
            self.ready_reads.extend(connection.waiting_reads);
            beats = connection.beats;
        }
        let unsent = beats.into_iter().flat_map(|beats| beats.held.into_keys());
        unsent.map(LauncherEvent::Refused).chain([LauncherEvent::Gone]).collect()
    }
}

#[cfg(test)]
mod tests {
    use mio::Poll;

    use bellwether_base::ident::{Index, RunId};
    use bellwether_sys::unix_socket;

    use super::*;

    /// A link to whatever is in a new directory.
    fn link() -> (LauncherLink, Dir, tempfile::TempDir) {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("data");
        let dir = Dir::create(&path).unwrap();
        let spool = SpoolLimits { bytes: None, reserve_bytes: 0 };
        let link = LauncherLink::new(dir.try_clone().unwrap(), path, Token(0), Vec::new(), spool);
        (link, dir, temp)
    }

    fn at(ms: u64) -> Mono {
        Mono(1_000_000_000 + ms * 1_000_000)
    }

    /// Closing is not enough: a child that another test has forked holds a copy until its `exec`.
    fn hang_up(stream: &std::os::unix::net::UnixStream) {
        stream.shutdown(std::net::Shutdown::Both).unwrap();
    }

    /// A launcher of another version, which stays as long as it has runs, closes each connection.
    #[test]
    fn a_launcher_that_hangs_up_is_contacted_again_after_a_pause() {
        let (mut link, dir, _temp) = link();
        let listener = unix_socket::bind(&dir, "launcher.sock").unwrap();
        let poll = Poll::new().unwrap();
        let mut now = at(0);
        let mut asked = 0;
        while now < at(10_000) && asked < 1_000 {
            link.tend(poll.registry(), now);
            if link.connection.is_some() {
                asked += 1;
                hang_up(&listener.accept().unwrap().0);
                let mut events = Vec::new();
                assert!(!link.read(&mut events));
                assert_eq!(events, [LauncherEvent::Gone]);
            }
            now = now.max(link.poll_timeout().unwrap());
        }
        assert!(asked <= 20, "{asked} times in {} s", now.since(at(0)).as_secs());
    }

    #[test]
    fn a_launcher_of_another_version_is_reported() {
        let agent = protocol::VERSION;
        for launcher in [agent - 1, agent + 1] {
            let (mut link, dir, _temp) = link();
            let listener = unix_socket::bind(&dir, "launcher.sock").unwrap();
            let poll = Poll::new().unwrap();
            link.tend(poll.registry(), at(0));
            assert_eq!(link.flush(false, at(0)), []);
            let (mut stream, _) = listener.accept().unwrap();
            let mut hello = [0; 9];
            stream.read_exact(&mut hello).unwrap();
            assert_eq!(u32::from(hello[5]), agent);
            let mut reply = Vec::new();
            let mismatch = protocol::LauncherReply::Mismatch { agent, launcher };
            protocol::encode_answer(&mismatch, &mut reply);
            stream.write_all(&reply).unwrap();
            hang_up(&stream);
            link.read(&mut Vec::new());
            assert_eq!(link.logged_error, Some(ProtocolError::Version { agent, launcher }));
        }
    }

    #[test]
    fn reads_of_the_spool_wait_for_the_reply_or_the_end_of_the_launcher() {
        let (mut link, dir, _temp) = link();
        let listener = unix_socket::bind(&dir, "launcher.sock").unwrap();
        link.tend(Poll::new().unwrap().registry(), at(0));
        let (mut stream, _) = listener.accept().unwrap();
        let mut reply = |link: &mut LauncherLink, reply| {
            let mut bytes = Vec::new();
            protocol::encode_answer(&reply, &mut bytes);
            stream.write_all(&bytes).unwrap();
            link.read(&mut Vec::new());
        };
        let run = RunId { group: Index(1), node: NodeId::MIN, attempt: 1 };
        let read = |number, offset| {
            (NodeId::MIN, OutputQuestion { number, run, offset, wants_ranges: false })
        };
        assert_eq!(link.prepare_read(read(0, 0)), Some(read(0, 0)), "it has not responded yet");
        reply(&mut link, protocol::LauncherReply::Beat(at(0)));
        assert_eq!(link.prepare_read(read(0, 1)), Some(read(0, 1)), "this is never held back");
        let limit = SPOOL_READS_MAX as u64;
        for number in 0..=limit {
            assert_eq!(link.prepare_read(read(number, 0)).is_some(), number == limit);
        }
        assert_eq!(link.take_reads(), []);
        reply(&mut link, protocol::LauncherReply::Flushed(2));
        assert_eq!(link.take_reads(), [read(0, 0), read(1, 0)]);
        hang_up(&stream);
        link.read(&mut Vec::new());
        assert_eq!(link.take_reads(), Vec::from_iter((2..limit).map(|number| read(number, 0))));
    }

    /// If the launcher that holds the lock has lost its socket, every other one ends at once.
    #[test]
    fn launchers_that_end_at_once_are_started_again_after_a_pause() {
        let (mut link, _dir, _temp) = link();
        let poll = Poll::new().unwrap();
        let mut now = at(0);
        let mut started = 0;
        while now < at(10_000) && started < 100 {
            // The program is this test's, which knows no such argument and ends.
            link.tend(poll.registry(), now);
            if link.started.is_some_and(|(_, since)| since == now) {
                started += 1;
                while let Some((pid, _)) = link.started {
                    assert!(link.child_ended(pid));
                    std::thread::yield_now();
                }
            }
            now = now.max(link.poll_timeout().unwrap());
        }
        assert!(started > 1, "it is retried");
        assert!(started <= 20, "{started} times in {} s", now.since(at(0)).as_secs());
    }
}
