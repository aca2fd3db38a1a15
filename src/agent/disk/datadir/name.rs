//! Remembers the name of a node. Jobs select nodes by name, so it must outlast that of the host.
//!
//! A server finds its name in its journal. A worker has none, and keeps the name in a small file.

use std::io::{self, Read};

use bellwether_base::ident::{self, ClusterId};
use bellwether_scheduler::store::Record;
use bellwether_sys::file::Access;

use super::OpenDirectory;
use super::lone::{self, Past};

/// Has the ID of the data directory and the name. After a reset, that ID is another one.
const FILE: &str = "node-name";
const FILE_MAX_BYTES: u64 = 256;

/// The name that the node has had so far; `None` if no job can depend on it. An image with the
/// package therefore gives each host that is made from it its own name.
pub(crate) fn last(opened: &OpenDirectory, is_worker: bool) -> Option<String> {
    if lone::past(&opened.found) == Past::Unused {
        return None;
    }
    if is_worker {
        in_file(opened).or_else(|| in_journal(opened))
    } else {
        in_journal(opened).or_else(|| in_file(opened))
    }
}

/// Durably stores the name of a worker that has a cluster.
pub(crate) fn store(opened: &OpenDirectory, name: &str) -> io::Result<()> {
    if opened.files.hard.cluster == ClusterId(0) || in_file(opened).as_deref() == Some(name) {
        return Ok(());
    }
    opened.dir.replace(FILE, format!("{}{name}\n", prefix(opened)).as_bytes())
}

fn in_journal(opened: &OpenDirectory) -> Option<String> {
    let found = &opened.found;
    let me = found.identity.node;
    let newest = found.records.iter().rev().find_map(|entry| match &entry.record {
        Record::Node(member) if member.id == me => Some(member.name.clone()),
        _ => None,
    });
    newest.or_else(|| Some(found.state.member(me)?.name.clone()))
}

fn in_file(opened: &OpenDirectory) -> Option<String> {
    let mut text = String::new();
    let file = opened.dir.file(FILE, Access::Read).ok()?;
    file.take(FILE_MAX_BYTES).read_to_string(&mut text).ok()?;
    let name = text.strip_prefix(&prefix(opened))?.strip_suffix('\n')?;
    ident::check_name(name).is_ok().then(|| name.to_owned())
}

fn prefix(opened: &OpenDirectory) -> String {
    format!("{:016x} ", opened.files.hard.store.0)
}
