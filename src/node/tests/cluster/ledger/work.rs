//! The terms of the model: the work of a due time at one place, and how it may end.

use std::collections::BTreeSet;

use super::story::{Place, Run, Story, Trigger};
use super::time::Span;

/// What a job owes for one due time at one place.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) job: usize,
    /// The due time; for a child, that of the first job of its chain.
    pub(super) due: i64,
    pub(super) place: Place,
    /// When `concurrency` is applied to it.
    pub(super) turn: Span,
    pub(super) rank: Rank,
    /// A manual run owes nothing itself, but its children do.
    pub(super) is_manual: bool,
    /// False if only a rerun may start it.
    pub(super) may_start: bool,
    /// Whether its node was certainly drained, so that the others do the due time without it.
    pub(super) is_left_out: bool,
    /// How it may have ended, before any rerun.
    pub(super) endings: BTreeSet<Ending>,
    /// Until when it may have been open without ever getting a process.
    pub(super) waits_until: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Ending {
    Ran,
    Waived(Waiver),
    Missed(Cause),
}

/// The first three leave no record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Waiver {
    NotDue,
    Suspension,
    Drained,
    Overlap,
    Replaced,
    Kill,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Cause {
    Outage,
    Node,
    Drained,
    BehindNode,
    BehindOwedWork,
    BehindDeletedJob,
    AbsentFile,
    Lock,
    ChangeToForbid,
    Suspension,
    /// A removal has settled the due time of the parent, but also a newer one.
    Settled,
    /// The parent has succeeded on some nodes, and was waived on the others.
    ParentWaived,
}

/// What `concurrency` does to a run, and to the due times behind it. A child has that of its
/// parent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Rank {
    Ordinary,
    CaughtUp,
    /// A rerun, or a manual run with other values of the parameters.
    Owed,
}

impl Work {
    pub(super) fn new(job: usize, due: i64, turn: Span) -> Self {
        Self {
            job,
            due,
            place: None,
            turn,
            rank: Rank::Ordinary,
            is_manual: false,
            may_start: true,
            is_left_out: false,
            endings: BTreeSet::new(),
            waits_until: None,
        }
    }

    pub(super) fn may_lack_record(&self) -> bool {
        self.endings
            .iter()
            .any(|it| matches!(it, Ending::Waived(waiver) if *waiver < Waiver::Overlap))
    }

    pub(super) fn may_be_skipped(&self) -> bool {
        self.endings
            .iter()
            .any(|it| matches!(it, Ending::Waived(waiver) if *waiver >= Waiver::Overlap))
    }

    pub(super) fn may_be_missed(&self) -> bool {
        self.endings.iter().any(|ending| matches!(ending, Ending::Missed(_)))
    }
}

impl Story {
    pub(super) fn rank_of(&self, run: &Run) -> Rank {
        match run.trigger {
            Trigger::Manual if run.value.is_some() => Rank::Owed,
            Trigger::Schedule | Trigger::Manual => Rank::Ordinary,
            Trigger::Catchup => Rank::CaughtUp,
            Trigger::Rerun | Trigger::Backfill | Trigger::Leader => Rank::Owed,
            Trigger::Parent => {
                let parent = self.jobs[run.job].parent;
                let before = self.runs.iter().filter(|it| Some(it.job) == parent);
                let before = before.filter(|it| it.due == run.due && it.group < run.group);
                let Some(last) = before.max_by_key(|it| it.last().alive.until) else {
                    return Rank::Ordinary;
                };
                let known = self.known_by(&[last.last().node], last.last().alive.until);
                let mut removals = self.nodes.iter().filter_map(|node| node.removed);
                if removals.any(|at| known < at.from && at.from <= run.claimed.until) {
                    Rank::Owed
                } else {
                    self.rank_of(last)
                }
            }
        }
    }
}
