//! Finds the due times of a job that have neither a claim nor a skip yet: those after its *mark*,
//! `decided_until`.
//!
//! Suppose a job is due each second, and the cluster was down for a week. Listing 600,000 due times
//! would block the leader, so [`Undecided`] keeps only the oldest and the newest, and the search
//! for those that are caught up goes backwards from the newest.

use bellwether_base::time::Second;

use super::JobTimeline;
use super::rules::CatchupLimits;
use crate::store::{DueRange, Job};

/// Most due times that are counted for one skip. If there are more, `more` is set in the skip.
pub(super) const COUNT_MAX: u32 = 10_000;

/// The undecided due times of a job: those after the last decided one, up to now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Undecided {
    /// All due times up to this time are decided.
    mark: Second,
    /// The oldest undecided due time. It is `None` exactly if `newest` is.
    first: Option<Second>,
    newest: Option<Second>,
}

/// The undecided due times of `job` at `now`.
pub(super) fn of(timeline: &JobTimeline<'_>, job: &Job, now: Second) -> Undecided {
    let mark = job.decided_until;
    between(timeline, mark, if job.facts.disabled { mark } else { now })
}

/// The due times after `mark`, up to `now`.
pub(super) fn between(timeline: &JobTimeline<'_>, mark: Second, now: Second) -> Undecided {
    let nothing = Undecided { mark, first: None, newest: None };
    if mark >= now {
        return nothing;
    }
    match timeline.next_after(mark).filter(|&first| first <= now) {
        None => nothing,
        Some(first) => {
            let newest = newest_up_to(timeline, first, now);
            Undecided { mark, first: Some(first), newest: Some(newest) }
        }
    }
}

impl Undecided {
    pub(super) fn newest(&self) -> Option<Second> {
        self.newest
    }

    /// The due times to claim next, oldest first, and at most `count`. The `limits` allow the
    /// newest due times, so this walks back to the oldest allowed one, and lists from there.
    pub(super) fn wanted(
        &self,
        limits: CatchupLimits<'_>,
        count: usize,
        timeline: &JobTimeline<'_>,
    ) -> Vec<Second> {
        let (Some(first), Some(newest)) = (self.first, self.newest) else { return Vec::new() };
        let recent = timeline.next_after(limits.all_from.plus(-1));
        let mut oldest = recent.map(|due| due.max(first)).filter(|&due| due <= newest);
        let mut at = newest;
        for position in 0.. {
            if !limits.allows(at, position) {
                break;
            }
            oldest = Some(oldest.map_or(at, |oldest| oldest.min(at)));
            if at <= first {
                break;
            }
            at = newest_up_to(timeline, first, at.plus(-1));
        }
        self.from(oldest, count, timeline)
    }

    /// The first `count` due times.
    pub(super) fn first(&self, count: usize, timeline: &JobTimeline<'_>) -> Vec<Second> {
        self.from(self.first, count, timeline)
    }

    /// The first `count` due times from the due time `oldest` on.
    fn from(
        &self,
        oldest: Option<Second>,
        count: usize,
        timeline: &JobTimeline<'_>,
    ) -> Vec<Second> {
        let next = |&at: &Second| {
            timeline.next_after(at).filter(|&due| self.newest.is_some_and(|newest| due <= newest))
        };
        std::iter::successors(oldest, next).take(count).collect()
    }

    /// The due times before `claimed`; all of them if nothing is claimed.
    pub(super) fn before(
        &self,
        claimed: Option<Second>,
        timeline: &JobTimeline<'_>,
    ) -> Option<DueRange> {
        let first = self.first?;
        let newest = self.newest?;
        let last = match claimed {
            Some(claimed) if claimed <= first => return None,
            Some(claimed) => newest_up_to(timeline, first, claimed.plus(-1)),
            None => newest,
        };
        let mut count = 1;
        let mut at = first;
        while at < last && count < COUNT_MAX {
            match timeline.next_after(at) {
                Some(next) => at = next,
                None => break,
            }
            count += 1;
        }
        Some(DueRange { first, last, count, more: at < last })
    }
}

/// The newest due time at or before `limit`. `first` is a due time that is not later than `limit`.
///
/// This is a binary search, which works because `next_after` never decreases. An outage of decades
/// needs about thirty steps.
pub(super) fn newest_up_to(timeline: &JobTimeline<'_>, first: Second, limit: Second) -> Second {
    let mut newest = first;
    // Invariant: the due time after `low` is not before `newest`, and the due time after `high` is
    // after `limit`.
    let mut low = first;
    let mut high = limit;
    let step = |at: Second| timeline.next_after(at).filter(|&due| due <= limit);
    match step(first) {
        None => return first,
        Some(second) => newest = newest.max(second),
    }
    while low < high {
        let middle = low.plus((high - low) / 2);
        match step(middle) {
            Some(due) => {
                newest = due;
                low = due;
            }
            None => high = middle,
        }
    }
    newest
}
