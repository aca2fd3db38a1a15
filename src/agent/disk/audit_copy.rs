//! Sends the entries of the audit log to journald, once they are on the disk.
//!
//! The files are the log, and journald gets a copy. So a journald that does not respond delays the
//! audit thread only now and then; the agent's log says how many entries it has missed.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use log::warn;

use bellwether_base::time::Mono;
use bellwether_json::object::ToJson;
use bellwether_scheduler::audit::LogEntry;

use crate::journald::{ENTRY_MAX_BYTES, Journald};

/// How long nothing is sent after an error.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// The longest line that is sent with its changed keys. The other fields need room, too.
const LINE_MAX_BYTES: usize = ENTRY_MAX_BYTES - 8 * 1024;
/// The priority `notice` and the facility `authpriv` of syslog(3).
const NOTICE: u8 = 5;
const AUTHPRIV: &str = "10";

/// The way of the entries to journald.
#[derive(Debug)]
pub(crate) struct JournaldCopy {
    socket: PathBuf,
    retry_at: Option<Mono>,
    /// The entries that were not sent since the last warning.
    missed: usize,
}

impl JournaldCopy {
    pub(crate) fn new(socket: PathBuf) -> Self {
        Self { socket, retry_at: None, missed: 0 }
    }

    pub(super) fn send(&mut self, lines: &[Vec<u8>], now: Mono) {
        if lines.is_empty() || self.retry_at.is_some_and(|at| now < at) {
            self.missed += lines.len();
            return;
        }
        let mut left = lines;
        let sent = Journald::connect_to(&self.socket).and_then(|journald| {
            while let [line, rest @ ..] = left {
                send_line(&journald, line)?;
                left = rest;
            }
            Ok(())
        });
        let count = std::mem::take(&mut self.missed) + left.len();
        if let Err(why) = sent {
            self.retry_at = Some(now + RETRY_AFTER);
            warn!(count, why:%; "journald has not got entries of the audit log");
        } else if count > 0 {
            warn!(count; "journald has not got entries of the audit log");
        }
    }
}

fn send_line(journald: &Journald, line: &[u8]) -> io::Result<()> {
    let mut entry: LogEntry = serde_json::from_slice(line)?;
    let mut message = line.to_vec();
    if line.len() > LINE_MAX_BYTES {
        entry.changes.clear();
        entry.note = "the changes are too long for journald".into();
        message = entry.to_json();
    }
    let mut fields = vec![
        ("SYSLOG_FACILITY", AUTHPRIV),
        ("BELLWETHER_AUDIT", entry.log.raw()),
        ("BELLWETHER_ACTION", entry.action.raw()),
        ("BELLWETHER_USER", entry.user.raw()),
        ("BELLWETHER_LOGIN", entry.login.raw()),
        ("BELLWETHER_NAME", entry.name.raw()),
    ];
    fields.retain(|(_, value)| !value.is_empty());
    journald.send(NOTICE, &String::from_utf8_lossy(&message), &fields)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;

    use super::*;

    fn line(number: u64, value: &str) -> Vec<u8> {
        let changes = format!(r#"[{{"key":"command","old":null,"new":"{value}"}}]"#);
        let keys = r#""log":"changes","user":"ann","action":"create","name":"a""#;
        format!(r#"{{"number":{number},{keys},"changes":{changes}}}"#).into_bytes()
    }

    fn received(journald: &UnixDatagram) -> Option<String> {
        let mut bytes = vec![0; 2 * ENTRY_MAX_BYTES];
        let length = journald.recv(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes[..length]).into_owned())
    }

    #[test]
    fn entries_arrive_with_fields_and_go_on_after_journald_was_away() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("socket");
        let mut copy = JournaldCopy::new(socket.clone());
        copy.send(&[line(1, "x")], Mono(0));
        let journald = UnixDatagram::bind(socket).unwrap();
        journald.set_nonblocking(true).unwrap();
        copy.send(&[line(2, "x")], Mono(1));
        assert_eq!((received(&journald), copy.missed), (None, 1));

        copy.send(&[line(3, "x"), line(4, &"x".repeat(ENTRY_MAX_BYTES))], Mono(0) + RETRY_AFTER);
        let wanted = format!(
            "MESSAGE={}\nPRIORITY=5\nSYSLOG_IDENTIFIER=bellwether\nSYSLOG_FACILITY=10\n\
             BELLWETHER_AUDIT=changes\nBELLWETHER_ACTION=create\nBELLWETHER_USER=ann\n\
             BELLWETHER_NAME=a\n",
            String::from_utf8(line(3, "x")).unwrap()
        );
        assert_eq!(received(&journald), Some(wanted));
        let long = received(&journald).unwrap();
        assert!(long.contains(r#""number":4"#) && long.contains("too long"), "{long}");
        assert_eq!((received(&journald), copy.missed), (None, 0));
    }
}
