//! Remembers the addresses of the voters, so that a node finds its cluster again after a restart,
//! whatever has become of the nodes that it has joined through.

use std::io::{self, Read};
use std::net::SocketAddr;

use bellwether_consensus::journal::Hard;
use bellwether_sys::file::{Access, Dir};

/// Has a line with the IDs of the data directory and the cluster, and one for each address. After a
/// reset or a recovery, these IDs are others.
const FILE: &str = "voter-addresses";
const FILE_MAX_BYTES: u64 = 1_024;

/// The stored addresses. A file that cannot be read has none.
pub(crate) fn last(dir: &Dir, hard: &Hard) -> Vec<SocketAddr> {
    let mut text = String::new();
    let file = dir.file(FILE, Access::Read);
    if file.and_then(|file| file.take(FILE_MAX_BYTES).read_to_string(&mut text)).is_err() {
        return Vec::new();
    }
    let lines = text.strip_prefix(&first_line(hard)).unwrap_or_default().lines();
    lines.filter_map(|line| line.parse().ok()).collect()
}

/// Durably replaces the stored addresses.
pub(crate) fn store(dir: &Dir, hard: &Hard, voters: &[SocketAddr]) -> io::Result<()> {
    let mut text = first_line(hard);
    for address in voters {
        text += &format!("{address}\n");
    }
    dir.replace(FILE, text.as_bytes())
}

fn first_line(hard: &Hard) -> String {
    format!("{:016x} {:016x}\n", hard.store.0, hard.cluster.0)
}
