//! The audit log: numbered entries in append-only files, each with the hash of the one before it.
//!
//! The replicated state numbers the changes. Each server turns them into the same lines, and writes
//! these to its [`Archive`]. The journal keeps a change until its line is durable. A server that
//! has skipped records copies the lines from another one. The rules are in `docs/audit.md`.
//!
//! `entry` defines a line, and `chain` its hash. `archive`, `files` and `read` write and search the
//! files. `refusals` limits the entries of refused requests, `node` makes those about one node, and
//! `verify` checks a chain. `actor` writes and reads who has made a request.

mod actor;
mod archive;
mod chain;
mod entry;
mod files;
mod node;
mod positions;
mod read;
mod refusals;
mod verify;

pub use actor::{Actor, ActorFields, Principal};
pub use archive::{Archive, ArchiveEvent, ArchiveStatus, AuditTask, Excerpt, ExcerptRequest, Gap};
pub use entry::{AuditedChange, GAP, KeyChange, LogEntry, REFUSE, changes, shown_changed_part};
pub use files::Retention;
pub use node::{AccessRule, AccessSource, NodeAction, NodeEvent};
pub use positions::{Landmark, Position, Positions, PositionsKind};
pub use read::{AuditFilter, AuditPage, AuditQuery, Bound, PAGE_BYTES};
pub use refusals::{Refusal, Refusals, RefusedRequest};
pub use verify::{Finding, Verifier};

use bellwether_base::codec::variants;

/// A part of the audit log. Each has its own numbers, files and limits, so that no entry of one
/// displaces an entry of another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LogName {
    /// Changes of jobs and of the cluster. All servers have the same entries.
    Changes,
    /// Runs that a client has started or killed. All servers have the same entries.
    Runs,
    /// Requests that this node has refused.
    Refusals,
    /// Starts and stops of this node, changes of access to it, and requests without a record.
    Node,
}

variants!(LogName "audit log" {
    Changes = 0 "changes",
    Runs = 1 "runs",
    Refusals = 2 "refusals",
    Node = 3 "node",
});

impl LogName {
    /// All logs.
    pub const ALL: [Self; 4] = [Self::Changes, Self::Runs, Self::Refusals, Self::Node];

    /// Whether all servers have the same entries. Each node numbers those of the other logs itself.
    pub fn is_shared(self) -> bool {
        matches!(self, Self::Changes | Self::Runs)
    }

    /// The log with this name; `None` if there is none.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|log| log.name() == name)
    }
}

#[cfg(test)]
mod tests;
