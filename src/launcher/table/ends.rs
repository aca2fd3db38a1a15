//! The ends of runs that no agent has acknowledged when their launcher stops.
//!
//! The launcher writes them to a file in the data directory. The next launcher reads them, and
//! deletes the file when an agent has acknowledged them all. The file contains the messages that an
//! agent gets in a welcome.

use std::io::{self, Read};

use bellwether_base::exec::order::{LauncherEvent, ListedRun};
use bellwether_base::ident::RunId;
use bellwether_sys::file::{Access, Dir};

use super::{RunTable, TableSize};
use crate::protocol::{self, EventReader};

/// The name of the file.
pub(crate) const FILE: &str = "launcher.ends";
/// The largest file that is read: more than the longest table of a launcher takes.
const MAX_BYTES: u64 = 64 * 1024 * 1024;

/// The runs in the table of an earlier launcher; none if there is no file or it is damaged.
pub(crate) fn read(dir: &Dir) -> Vec<(RunId, ListedRun)> {
    let bytes = match read_bytes(dir) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
        Err(error) => {
            log::error!(file = FILE, why:% = error; "cannot read how earlier runs ended");
            return Vec::new();
        }
    };
    let mut reader = EventReader::default();
    reader.push(&bytes);
    match reader.next() {
        Ok(Some(LauncherEvent::Welcome { table, .. })) => table,
        other => {
            log::error!(file = FILE, found:? = other; "the file is damaged, so its runs are lost");
            Vec::new()
        }
    }
}

fn read_bytes(dir: &Dir) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    dir.file(FILE, Access::Read)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Writes the ended runs of `table`. Deletes the file if there are none.
pub(crate) fn write(dir: &Dir, table: &mut RunTable) {
    let TableSize { runs, alive } = table.counts();
    let mut bytes = Vec::new();
    table.agent_connected();
    while let Some(reply) = table.poll_reply(&|_| None) {
        protocol::encode_answer(&reply, &mut bytes);
    }
    let written = if table.has_unacknowledged_ends() {
        dir.replace(FILE, &bytes)
    } else {
        dir.unlink(FILE).map(drop)
    };
    if let Err(error) = written {
        log::error!(runs, why:% = error; "cannot write how runs have ended");
    }
    if alive > 0 {
        log::warn!(alive; "the launcher ends although processes of its runs are alive");
    }
}
