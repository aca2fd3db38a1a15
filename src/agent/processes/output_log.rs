//! Writes the output of runs to the log of the agent and to syslog(3), for jobs with `processors`.
//!
//! No run waits for this or depends on it. Only the thread that sends to syslog may wait.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use log::{info, warn};

use bellwether_base::exec::output::LoggedRun;
use bellwether_base::text::escape_control;
use bellwether_base::time::{Mono, Now};
use bellwether_cron::{Zone, Zones, civil};
use bellwether_sys::logger::{OUTPUT, cut, widen_pipe};

use crate::journald;
use crate::timezone::FileZones;
use crate::timezone::system::system_zone;

/// Most lines of output that a node writes in one [`WINDOW`].
const LINES_MAX: usize = 4_000;
const WINDOW: Duration = Duration::from_secs(10);

/// Where the system receives messages of syslog(3).
const SYSLOG: &str = "/dev/log";
/// How long to wait until it takes a message.
const SEND_WAIT: Duration = Duration::from_secs(1);
/// Longest message to it, in bytes. Some receivers cut longer ones.
const MESSAGE_MAX_BYTES: usize = 1_024;
/// The facility `cron` and the level `info`.
const PRIORITY: u8 = 9 << 3 | 6;
const TOO_SLOW: &str = "it takes them too slowly";
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Counts the lines that it writes.
#[derive(Debug)]
pub(crate) struct Publisher {
    syslog: PathBuf,
    /// To the thread that sends them, once there is one.
    messages: Option<Sender<String>>,
    since: Mono,
    written: usize,
    /// The time zone of the system. It is looked up once in each window, because that reads files.
    zone: Option<Zone>,
}

impl Default for Publisher {
    fn default() -> Self {
        Self { syslog: SYSLOG.into(), messages: None, since: Mono(0), written: 0, zone: None }
    }
}

impl Publisher {
    /// Writes `lines` of the output of a run to its logs.
    pub(crate) fn publish(
        &mut self,
        run: &LoggedRun,
        lines: &[String],
        zones: &FileZones,
        now: Now,
    ) {
        let lines = self.admit(lines, now.mono);
        let job = run.job.as_str();
        let execution = run.execution.as_str();
        if run.to_log {
            widen_pipe();
            for line in lines {
                info!(target: OUTPUT, job = job, run = execution, line = line.as_str(); "output");
            }
        }
        if !run.to_syslog {
            return;
        }
        if journald::replaces(&self.syslog) {
            let send = |line: &String| {
                journald::send_output(job, execution, &syslog_message("", run, line))
            };
            if !lines.iter().all(send) {
                warn!(job = job, run = execution, error = TOO_SLOW; "output is missing in syslog");
            }
            return;
        }
        // Like in other programs, the time in these messages is that of the system's clock.
        let find = || system_zone(zones).ok().and_then(|name| zones.zone(&name));
        let zone = self.zone.get_or_insert_with(|| find().unwrap_or_else(Zone::utc));
        let local = civil::format_in(now.wall.second(), zone);
        if let Err(error) = self.send(run, lines, &local) {
            warn!(job = job, run = execution, error:% = error; "output is missing in syslog");
        }
    }

    /// The first of these `lines` that may still be written in this window.
    fn admit<'l>(&mut self, lines: &'l [String], now: Mono) -> &'l [String] {
        if now.since(self.since) >= WINDOW {
            self.since = now;
            self.written = 0;
            self.zone = None;
        }
        let (admitted, others) = lines.split_at(lines.len().min(LINES_MAX - self.written));
        self.written += admitted.len();
        if !others.is_empty() {
            warn!(lines = others.len(); "output dropped from the logs by the rate limit");
        }
        admitted
    }

    /// Has the thread send `lines` to syslog. `local` is the time, in the format of RFC 3339.
    fn send(&mut self, run: &LoggedRun, lines: &[String], local: &str) -> io::Result<()> {
        let messages = match self.messages.take() {
            Some(messages) => messages,
            None => {
                let (messages, queue) = bounded(LINES_MAX);
                let path = self.syslog.clone();
                thread::Builder::new()
                    .name("syslog".into())
                    .spawn(move || forward(&path, &queue))?;
                messages
            }
        };
        let start = syslog_start(local);
        let is_full =
            lines.iter().any(|line| messages.try_send(syslog_message(&start, run, line)).is_err());
        self.messages = Some(messages);
        if is_full { Err(io::Error::other(TOO_SLOW)) } else { Ok(()) }
    }
}

/// Sends the messages in `queue` to the socket at `path`. If it takes none, drops them.
fn forward(path: &Path, queue: &Receiver<String>) {
    let mut socket = None;
    for message in queue {
        let send = |socket: UnixDatagram| socket.send(message.as_bytes()).map(|_| socket);
        // The receiver may have started again since the last message.
        let sent = socket.take().and_then(|old| send(old).ok());
        match sent.map_or_else(|| connect(path).and_then(send), Ok) {
            Ok(open) => socket = Some(open),
            Err(error) => {
                let lines = 1 + queue.try_iter().count();
                warn!(lines = lines, error:% = error; "output is missing in syslog");
            }
        }
    }
}

fn connect(path: &Path) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_WAIT))?;
    socket.connect(path)?;
    Ok(socket)
}

/// The beginning of each message: `<78>Jan  2 03:04:05 bellwether[123]: `.
fn syslog_start(local: &str) -> String {
    let part = |range: std::ops::Range<usize>| local.get(range).unwrap_or_default();
    let month = part(5..7).parse().ok().and_then(|month: usize| MONTHS.get(month.checked_sub(1)?));
    let day = part(8..10).trim_start_matches('0');
    let process = std::process::id();
    let month = month.copied().unwrap_or_default();
    format!("<{PRIORITY}>{month} {day:>2} {} bellwether[{process}]: ", part(11..19))
}

/// One line of output as a message, without control characters.
fn syslog_message(start: &str, run: &LoggedRun, line: &str) -> String {
    let message = format!("{start}{} {}: {}", run.job, run.execution, escape_control(line));
    cut(&message, MESSAGE_MAX_BYTES).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run() -> LoggedRun {
        let job = "backup".into();
        let execution = "17-web1-1".into();
        LoggedRun { job, execution, to_log: false, to_syslog: true }
    }

    /// The queue of a socket is shorter than this output.
    #[test]
    fn syslog_gets_one_message_for_each_line() {
        let dir = tempfile::tempdir().unwrap();
        let syslog = dir.path().join("log");
        let receiver = UnixDatagram::bind(&syslog).unwrap();
        let mut publisher = Publisher { syslog, ..Publisher::default() };
        let mut lines = vec!["two words".to_owned(), "a\u{1b}[2J".to_owned()];
        lines.push("é".repeat(MESSAGE_MAX_BYTES));
        lines.resize(200, "more".to_owned());
        publisher.send(&run(), &lines, "2026-01-02T03:04:05+01:00").unwrap();
        let mut buffer = [0; 4_096];
        let mut next = || {
            let length = receiver.recv(&mut buffer).unwrap();
            std::str::from_utf8(&buffer[..length]).unwrap().to_owned()
        };
        let start = format!("<78>Jan  2 03:04:05 bellwether[{}]: ", std::process::id());
        let start = format!("{start}backup 17-web1-1: ");
        assert_eq!(next(), format!("{start}two words"));
        assert_eq!(next(), format!("{start}a\\x1b[2J"));
        let cut = next();
        assert!(cut.starts_with(&format!("{start}éé")) && cut.len() > MESSAGE_MAX_BYTES - 2);
        assert!(cut.len() <= MESSAGE_MAX_BYTES);
        assert!((3..200).all(|_| next() == format!("{start}more")));
    }

    #[test]
    fn a_syslog_that_takes_nothing_delays_only_its_thread() {
        let dir = tempfile::tempdir().unwrap();
        let syslog = dir.path().join("log");
        let receiver = UnixDatagram::bind(&syslog).unwrap();
        let mut publisher = Publisher { syslog, ..Publisher::default() };
        let lines = vec!["x".to_owned(); LINES_MAX];
        let mut send = || publisher.send(&run(), &lines, "");
        let is_full = (0..10).any(|_| send().is_err());
        assert!(is_full, "neither the socket nor the queue has room for ten times that");
        drop(receiver);
    }

    #[test]
    fn a_node_writes_a_limited_number_of_lines_in_each_window() {
        let mut publisher = Publisher::default();
        let lines = vec![String::new(); LINES_MAX - 1];
        let mut admit = |at| publisher.admit(&lines, at).len();
        assert_eq!([admit(Mono(0)), admit(Mono(1)), admit(Mono(2))], [LINES_MAX - 1, 1, 0]);
        assert_eq!(admit(Mono(0) + WINDOW), LINES_MAX - 1);
    }
}
