//! The terms of the model: the work of a due time at one place, and how it may end.

use std::collections::BTreeSet;

use super::story::{Place, Run, RunOn, Story, Trigger};
use super::time::{Span, moment};

/// What a job owes for one due time at one place.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) job: usize,
    /// The due time; for a child, that of the first job of its chain.
    pub(super) due: i64,
    pub(super) place: Place,
    /// Its own due time. A child is due when its parent has ended on the first node.
    pub(super) own_due: Span,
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
    /// A pause has deferred it, and `catchup` wants no such due time, or a newer one.
    Deferred,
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
    /// A pause has deferred it, `catchup` leaves it out, and no newer due time does its work.
    Deferred,
    /// The parent has succeeded on some nodes, and was waived on the others.
    ParentWaived,
    /// The node on which the parent has lacked a success was removed.
    Removal,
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
            own_due: moment(due),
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
                let is_barrier = self.jobs[run.job].keys.run_on != RunOn::Parent;
                let before = before.filter(|it| is_barrier || Some(it.last().node) == run.place);
                let last = before.max_by_key(|it| it.last().alive.until);
                last.map_or(Rank::Ordinary, |last| self.rank_of(last))
            }
        }
    }
}
