//! What a dependent job knows of the runs of its parent.

use bellwether_base::codec::{fields, variants};
use bellwether_base::ident::{Index, NodeId};
use bellwether_job::ParentOn;

/// How a parent job has ended on one node, from least to most severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ParentResult {
    /// The node is not expected to do the work: it was removed, or is a transient worker and away.
    Absent,
    /// There was nothing to do.
    Idle,
    /// The work is done.
    Succeeded,
    /// Another run has taken its place, or it was cancelled before its start.
    Waived,
    /// It has not started, and may still be caught up.
    Missed,
    /// It was killed.
    Killed,
    /// Nobody knows how it has ended.
    Lost,
    /// It has exceeded its timeout.
    TimedOut,
    /// It has failed.
    Failed,
}

/// The result of a parent on each of its nodes, in order of node.
pub type ParentResults = Vec<(NodeId, ParentResult)>;

/// The fire or the skip that has first decided a due time: the *original* that its reruns name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FirstDecision {
    /// There is none, as in a backfill.
    Absent,
    /// The fire that was claimed at this index.
    Fire(Index),
    /// The entry of the skips with this index.
    Skip(Index),
}

/// The fire of a parent job that a fire of its child follows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The claim of the parent's fire.
    pub fire: Index,
    /// What has first decided the due time of that fire.
    pub original: FirstDecision,
    /// The results that are known so far.
    pub results: ParentResults,
}

variants!(ParentResult "result of a parent" {
    Absent = 0 "absent",
    Idle = 1 "idle",
    Succeeded = 2 "succeeded",
    Waived = 3 "waived",
    Missed = 4 "missed",
    Killed = 5 "killed",
    Lost = 6 "lost",
    TimedOut = 7 "timed_out",
    Failed = 8 "failed",
});
variants!(FirstDecision "original of a rerun" {
    Absent = 0 "absent",
    Fire = 1 "fire" (claim),
    Skip = 2 "skip" (skip),
});
fields!(Step { fire, original, results as _ } check Step::check);

impl ParentResult {
    /// Whether a process may have started, and has not done the work.
    pub fn is_failure(self) -> bool {
        self >= Self::Killed
    }

    /// Whether it starts a child with this `parent_on`.
    pub fn starts(self, on: ParentOn) -> bool {
        match on {
            ParentOn::Success => self == Self::Succeeded,
            ParentOn::Failure => self.is_failure(),
            ParentOn::Always => self.is_failure() || matches!(self, Self::Succeeded | Self::Idle),
        }
    }

    /// The value of `BELLWETHER_PARENT_RESULT`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Absent | Self::Idle | Self::Waived => "skipped",
            _ => self.name(),
        }
    }

    /// The most severe of `results`.
    pub fn worst(results: &[(NodeId, Self)]) -> Self {
        results.iter().map(|&(_, result)| result).max().unwrap_or(Self::Absent)
    }

    /// Whether `results` start a child that waits for all nodes. Only `success` needs each node.
    pub fn start_barrier(results: &[(NodeId, Self)], on: ParentOn) -> bool {
        match on {
            ParentOn::Success => Self::worst(results).starts(on),
            ParentOn::Failure | ParentOn::Always => results.iter().any(|(_, it)| it.starts(on)),
        }
    }
}

impl Step {
    /// The result of the parent on `node`, if it has one.
    pub fn result_on(&self, node: NodeId) -> Option<ParentResult> {
        let at = self.results.binary_search_by_key(&node, |&(node, _)| node).ok()?;
        Some(self.results[at].1)
    }

    /// Sets the result on `node`.
    pub fn set_result(&mut self, node: NodeId, result: ParentResult) {
        match self.results.binary_search_by_key(&node, |&(node, _)| node) {
            Ok(at) => self.results[at].1 = result,
            Err(at) => self.results.insert(at, (node, result)),
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        let is_sorted = self.results.is_sorted_by(|one, next| one.0 < next.0);
        if is_sorted { Ok(()) } else { Err("list of results") }
    }
}
