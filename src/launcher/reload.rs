//! How an agent or a launcher reports the result of SIGHUP.
//!
//! A signal has no response. So `bellwether reload` listens on a socket in the data directory
//! before it sends the signal, and the daemon connects to it when it has reloaded.

use std::io::Write;

use bellwether_base::codec::{Codec, fields};
use bellwether_sys::file::Dir;

/// Maximum number of errors, and of warnings, that are sent: a report must fit into the buffer of a
/// socket.
const MESSAGES_MAX: usize = 32;

/// The result of a reload.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReloadReport {
    /// Why the reload has failed; empty if it has succeeded.
    pub errors: Vec<String>,
    /// What else needs attention.
    pub warnings: Vec<String>,
}

fields!(ReloadReport { errors, warnings });

impl ReloadReport {
    /// Sends the report to whoever listens on `socket` in `dir`. Never waits.
    pub fn send(&self, dir: &Dir, socket: &str) {
        // After a plain SIGHUP, nobody listens.
        if let Ok(mut stream) = mio::net::UnixStream::connect(dir.magic_path().join(socket))
            // A link must not make root write to another service.
            && let Ok(peer) = stream.peer_addr()
            && peer.as_pathname().is_some_and(|path| path.ends_with(socket))
        {
            let report = Self { errors: limited(&self.errors), warnings: limited(&self.warnings) };
            let _ = stream.write_all(&report.to_bytes());
        }
    }
}

fn limited(messages: &[String]) -> Vec<String> {
    let more = messages.len().saturating_sub(MESSAGES_MAX);
    let rest = (more > 0).then(|| format!("and {more} more"));
    messages.iter().take(MESSAGES_MAX).cloned().chain(rest).collect()
}
