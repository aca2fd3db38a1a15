//! The processes that ended runs have left. A server asks the launcher of a node for them.

use crate::codec::fields;
use crate::ident::{NodeId, RunId};

/// Most runs with such processes that a launcher tracks. It forgets the oldest ones.
pub const LEFTOVERS_MAX: usize = 1_024;
/// Most process ids that are named for one run.
pub const PIDS_MAX: usize = 16;

/// A question for the ended runs that have left processes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeftoverQuestion {
    /// The server that asks, and its number for the question.
    pub asker: (NodeId, u64),
    /// Only the runs of the job with this name.
    pub job: Option<String>,
    /// Only this run, whose processes must be ended if it is one of `job`.
    pub kill: Option<RunId>,
}

/// What one run has left.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Leftover {
    /// The run.
    pub run: RunId,
    /// The name of its job.
    pub job: String,
    /// The number of processes.
    pub count: u32,
    /// The lowest of their ids, at most [`PIDS_MAX`].
    pub pids: Vec<u32>,
    /// Whether they are being ended.
    pub is_ending: bool,
}

fields!(LeftoverQuestion { asker, job, kill });
fields!(Leftover { run, job, count, pids, is_ending });
