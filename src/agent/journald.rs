//! Sends entries with fields to systemd-journald(8), in its native protocol.
//!
//! If standard error is the journal, the lines of the log that name a job go there in this way, so
//! that `journalctl BELLWETHER_JOB=NAME` selects them. A thread sends them; the event loop never
//! waits. A line that cannot be sent goes to standard error like all others.

use std::io::{self, Write};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use log::Level;

use bellwether_node::COMMAND_STARTED;
use bellwether_sys::logger::{self, cut};
use bellwether_sys::service;

/// Largest entry, in bytes. A datagram must fit into the default buffer of a socket.
pub const ENTRY_MAX_BYTES: usize = 128 * 1024;
/// How long [`Journald::send`] waits until journald takes an entry.
pub(crate) const SEND_WAIT: Duration = Duration::from_secs(1);

/// Where journald receives entries.
pub(super) const SOCKET: &str = "/run/systemd/journal/socket";
/// Where journald receives messages of syslog(3).
const SYSLOG_SOCKET: &str = "/run/systemd/journal/dev-log";
/// The facilities of syslog(3).
const DAEMON: &str = "3";
const CRON: &str = "9";
/// The keys of the line about the start of a command, which goes where cron logs its own.
const START_KEYS: [&str; 4] = ["job", "run", "user", "node"];
/// Most lines of the log that wait for the thread.
const QUEUED_MAX: usize = 4_096;
/// Longest value of a field of such a line, in bytes.
const VALUE_MAX_BYTES: usize = 1_024;

/// A way to the journal. It survives a restart of journald.
#[derive(Debug)]
pub struct Journald {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Journald {
    /// The journal of this host.
    ///
    /// # Errors
    /// If it has none.
    pub fn connect() -> io::Result<Self> {
        Self::connect_to(Path::new(SOCKET))
    }

    /// The journal whose socket is at `path`.
    ///
    /// # Errors
    /// If nothing receives there.
    pub(crate) fn connect_to(path: &Path) -> io::Result<Self> {
        UnixDatagram::unbound()?.connect(path)?;
        let socket = UnixDatagram::unbound()?;
        socket.set_write_timeout(Some(SEND_WAIT))?;
        Ok(Self { socket, path: path.into() })
    }

    /// Sends an entry with a `priority` of syslog(3), from 0 to 7. The names of `fields` consist of
    /// capital letters, digits and `_`; their values may be any text. Waits up to [`SEND_WAIT`], so
    /// the event loop must not call this.
    ///
    /// # Errors
    /// `InvalidInput` if the entry is larger than [`ENTRY_MAX_BYTES`]; those of sendto(2).
    pub fn send(&self, priority: u8, message: &str, fields: &[(&str, &str)]) -> io::Result<()> {
        let priority = priority.to_string();
        let own =
            [("MESSAGE", message), ("PRIORITY", &priority), ("SYSLOG_IDENTIFIER", "bellwether")];
        let mut entry = Vec::new();
        for (name, value) in own.iter().chain(fields) {
            entry.extend_from_slice(name.as_bytes());
            if value.contains('\n') {
                entry.push(b'\n');
                entry.extend_from_slice(&(value.len() as u64).to_le_bytes());
            } else {
                entry.push(b'=');
            }
            entry.extend_from_slice(value.as_bytes());
            entry.push(b'\n');
        }
        if entry.len() > ENTRY_MAX_BYTES {
            let why = format!("the entry is larger than {ENTRY_MAX_BYTES} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        loop {
            match self.socket.send_to(&entry, &self.path) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                sent => return sent.map(drop),
            }
        }
    }
}

/// The lines about jobs on their way to the journal.
#[derive(Debug)]
struct JobLines {
    node: String,
    queue: Sender<Queued>,
}

#[derive(Debug)]
enum Queued {
    Line(JournaldLine),
    /// Is dropped when the lines before it were sent.
    Marker(#[expect(dead_code, reason = "its receiver waits for the drop")] Sender<()>),
}

#[derive(Debug)]
struct JournaldLine {
    facility: &'static str,
    priority: u8,
    message: String,
    fields: Vec<(String, String)>,
}

static JOB_LINES: OnceLock<JobLines> = OnceLock::new();

/// Gives fields to the lines about jobs from now on, if standard error is the journal. `node` is
/// the name of this node. This starts a thread, which inherits the signal mask.
pub(super) fn start(node: &str) {
    if JOB_LINES.get().is_none()
        && service::is_stderr_journal()
        && let Ok(lines) =
            Journald::connect().and_then(|to| JobLines::start(to, node, io::stderr()))
        && JOB_LINES.set(lines).is_ok()
    {
        let _ = logger::SINK.set(|level, line, fields| {
            JOB_LINES.get().is_some_and(|lines| lines.take(level, line, fields))
        });
    }
}

/// Whether [`send_output`] can take the place of messages to the socket `syslog`.
pub(super) fn replaces(syslog: &Path) -> bool {
    JOB_LINES.get().is_some()
        && syslog.canonicalize().is_ok_and(|it| it == Path::new(SYSLOG_SOCKET))
}

/// Queues a message with output of a run for the facility `cron`. Returns whether there was room.
pub(super) fn send_output(job: &str, run: &str, message: &str) -> bool {
    let fields = [("job".into(), job.into()), ("run".into(), run.into())];
    JOB_LINES.get().is_some_and(|lines| lines.push(CRON, 6, message, &fields))
}

/// Waits a moment for the lines that were not sent yet. Call this before the process exits.
pub(super) fn flush() {
    if let Some(lines) = JOB_LINES.get() {
        let (marker, passed) = bounded(0);
        let _ = lines.queue.send_timeout(Queued::Marker(marker), SEND_WAIT);
        let _ = passed.recv_timeout(SEND_WAIT);
    }
}

impl JobLines {
    fn start(to: Journald, node: &str, other: impl Write + Send + 'static) -> io::Result<Self> {
        let (queue, lines) = bounded(QUEUED_MAX);
        thread::Builder::new()
            .name("journald".into())
            .spawn(move || forward(&to, &lines, other))?;
        Ok(Self { node: node.into(), queue })
    }

    /// A [`logger::LineSink`].
    fn take(&self, level: Level, line: &str, fields: &[(String, String)]) -> bool {
        let priority = match level {
            Level::Error => 3,
            Level::Warn => 4,
            Level::Info => 6,
            Level::Debug | Level::Trace => 7,
        };
        let message = line.strip_prefix(&format!("<{priority}>")).unwrap_or(line).trim_end();
        // Other lines may quote an output with these words.
        let has_only_names = fields.iter().all(|(key, _)| START_KEYS.contains(&key.as_str()));
        let facility = if has_only_names && line.contains(COMMAND_STARTED) { CRON } else { DAEMON };
        fields.iter().any(|(key, _)| key == "job") && self.push(facility, priority, message, fields)
    }

    fn push(
        &self,
        facility: &'static str,
        priority: u8,
        message: &str,
        pairs: &[(String, String)],
    ) -> bool {
        let mut fields = Vec::new();
        for (key, value) in pairs {
            let name = format!("BELLWETHER_{}", key.to_ascii_uppercase());
            fields.push((name, cut(value, VALUE_MAX_BYTES).to_owned()));
        }
        if pairs.iter().all(|(key, _)| key != "node") {
            fields.push(("BELLWETHER_NODE".into(), self.node.clone()));
        }
        let line = JournaldLine { facility, priority, message: message.into(), fields };
        self.queue.try_send(Queued::Line(line)).is_ok()
    }
}

/// Sends the lines in `queue`. Those that journald does not take go to `other`.
fn forward(journald: &Journald, queue: &Receiver<Queued>, mut other: impl Write) {
    for queued in queue {
        let Queued::Line(JournaldLine { facility, priority, message, fields }) = queued else {
            continue;
        };
        let mut all = vec![("SYSLOG_FACILITY", facility)];
        all.extend(fields.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        if journald.send(priority, &message, &all).is_err() {
            // There is no other place to report this.
            let _ = other.write_all(format!("<{priority}>{message}\n").as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use tempfile::TempDir;

    use super::*;

    fn journal() -> (TempDir, UnixDatagram, Journald) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        assert!(Journald::connect_to(&path).is_err());
        let receiver = UnixDatagram::bind(&path).unwrap();
        (dir, receiver, Journald::connect_to(&path).unwrap())
    }

    fn receive(receiver: &UnixDatagram) -> String {
        let mut buffer = vec![0; ENTRY_MAX_BYTES];
        let length = receiver.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into()
    }

    fn fields(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|&(key, value)| (key.into(), value.into())).collect()
    }

    #[test]
    fn no_value_adds_a_field_and_an_entry_has_a_limit() {
        let (dir, receiver, journald) = journal();
        journald.send(5, "m", &[("A", "b=c"), ("B", "x\nC=y")]).unwrap();
        let start = "MESSAGE=m\nPRIORITY=5\nSYSLOG_IDENTIFIER=bellwether\n";
        assert_eq!(receive(&receiver), format!("{start}A=b=c\nB\n\x05\0\0\0\0\0\0\0x\nC=y\n"));
        // journald is restarted.
        let path = dir.path().join("socket");
        std::fs::remove_file(&path).unwrap();
        let receiver = UnixDatagram::bind(&path).unwrap();
        let long = "x".repeat(ENTRY_MAX_BYTES - start.len() - "A=\n".len());
        journald.send(5, "m", &[("A", &long)]).unwrap();
        assert_eq!(receive(&receiver).len(), ENTRY_MAX_BYTES);
        let refused = journald.send(5, "m", &[("AB", &long)]).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
    }

    #[test]
    fn lines_about_a_job_get_fields_and_others_are_left() {
        let (_dir, receiver, journald) = journal();
        let lines = JobLines::start(journald, "n1", io::sink()).unwrap();
        assert!(!lines.take(Level::Warn, "<4>other\n", &fields(&[("node", "n2")])));
        let long = "x".repeat(VALUE_MAX_BYTES + 1);
        for (more, wanted) in [
            (("run", "7-n1-1"), "BELLWETHER_RUN=7-n1-1\nBELLWETHER_NODE=n1\n".to_owned()),
            (("node", &long), format!("BELLWETHER_NODE={}\n", &long[1..])),
        ] {
            assert!(lines.take(Level::Warn, "<4>text\n", &fields(&[("job", "a"), more])));
            let start = "MESSAGE=text\nPRIORITY=4\nSYSLOG_IDENTIFIER=bellwether\nSYSLOG_FACILITY=3";
            assert_eq!(receive(&receiver), format!("{start}\nBELLWETHER_JOB=a\n{wanted}"));
        }
    }

    #[test]
    fn a_journal_that_takes_nothing_delays_only_its_thread_and_loses_no_line() {
        let (_dir, receiver, journald) = journal();
        let (mut reader, other) = io::pipe().unwrap();
        let lines = JobLines::start(journald, "n1", other).unwrap();
        let job = fields(&[("job", "a")]);
        let taken = (0..4 * QUEUED_MAX).filter(|_| lines.take(Level::Info, "<6>x\n", &job)).count();
        assert!((QUEUED_MAX..2 * QUEUED_MAX).contains(&taken), "{taken}");
        receiver.shutdown(std::net::Shutdown::Read).unwrap();
        receiver.set_nonblocking(true).unwrap();
        drop(lines);
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        let sent = std::iter::from_fn(|| receiver.recv(&mut [0]).ok().filter(|it| *it > 0)).count();
        assert_eq!(text, "<6>x\n".repeat(taken - sent));
    }
}
