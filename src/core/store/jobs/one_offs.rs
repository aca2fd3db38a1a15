//! Jobs with one due time: which of these times have had a run, and which success ends such a job.
//!
//! An `@at` that has just passed when it is stored still runs, but only once for each name. The job
//! itself cannot remember that, because it may have been deleted, or given other times, in between.

use std::collections::BTreeSet;

use bellwether_base::ident::{ClusterId, JobId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::{Feature, SpecReader};

use super::Job;
use crate::store::State;
use crate::store::runs::fires::Fire;

/// Most one-off times that are remembered. Beyond it, the earliest is forgotten.
const CLAIMED_MAX: usize = 100_000;
/// How long a one-off time is remembered, in seconds: the longest `start_deadline`.
const KEPT_SECONDS: i64 = 86_400;

/// A one-off time, and the hash of the name of its job.
type OneOff = (Second, u64);

/// The one-off times at or after which their job was claimed.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct ClaimedOneOffs {
    pub(in crate::store) known: BTreeSet<OneOff>,
    /// Up to this time, `known` may be incomplete.
    pub(in crate::store) unknown_until: Second,
}

impl ClaimedOneOffs {
    fn contains(&self, name: &str, at: Second) -> Option<bool> {
        let is_known = self.known.contains(&(at, stable_hash(name.as_bytes())));
        if is_known || at > self.unknown_until { Some(is_known) } else { None }
    }

    fn insert(&mut self, name: &str, at: Second, now: Second) {
        self.known.insert((at, stable_hash(name.as_bytes())));
        while let Some(&(earliest, _)) = self.known.first()
            && (self.known.len() > CLAIMED_MAX || earliest.plus(KEPT_SECONDS) < now)
        {
            self.known.pop_first();
            self.unknown_until = self.unknown_until.max(earliest);
        }
    }

    /// Adds the next one of a snapshot. Returns false if it is out of order or exceeds the limit.
    pub(in crate::store) fn restore(&mut self, one_off: OneOff) -> bool {
        let follows = self.known.last().is_none_or(|last| *last < one_off);
        self.known.insert(one_off);
        follows && self.known.len() <= CLAIMED_MAX
    }
}

impl State {
    /// Whether a job of this name has run since its one-off time `at`; `None` if that is unknown.
    #[doc(hidden)]
    pub fn has_run_once(&self, name: &str, at: Second) -> Option<bool> {
        if self.supports(Feature::OneOffs) { self.one_offs.contains(name, at) } else { None }
    }

    /// Remembers the one-off time of the job `id` at a claim. Once that time has passed, a manual
    /// run counts as its run, too.
    pub(in crate::store) fn note_one_off(&mut self, id: JobId, wall: Wall) {
        if let Some(job) = self.jobs.get(&id)
            && let Some(at) = one_off_time(&job.timing.schedule)
            && at <= wall.second()
            && self.supports(Feature::OneOffs)
        {
            self.one_offs.insert(&job.name, at, wall.second());
        }
    }

    /// The id of the cluster, if all its servers remember one-off times.
    pub(in crate::store) fn noting_cluster(&self) -> Option<ClusterId> {
        if self.supports(Feature::OneOffs) { Some(self.servers.cluster) } else { None }
    }

    /// Marks the times up to `wall` as unknown if the current record has completed an upgrade or
    /// begun a recovered cluster: claims before it may be unrecorded or lost. `before` is the
    /// [`State::noting_cluster`] before that record.
    pub(in crate::store) fn begin_noting(&mut self, before: Option<ClusterId>, wall: Wall) {
        let after = self.noting_cluster();
        if after.is_some() && after != before && self.has_had_jobs() {
            self.one_offs.unknown_until = wall.second();
        }
    }

    /// Whether `job` is deleted if its `fire` succeeds.
    pub(in crate::store) fn ends_with(&self, job: &Job, fire: &Fire) -> bool {
        job.facts.ends.is_ephemeral()
            && !(self.supports(Feature::OneOffs) && has_another_time(job, fire))
    }
}

/// Whether `job` has a one-off time that `fire` does not stand for.
fn has_another_time(job: &Job, fire: &Fire) -> bool {
    let Some(at) = one_off_time(&job.timing.schedule) else { return false };
    // A rerun has the current definition, so only its due time shows that it is for an earlier
    // time.
    if fire.due.is_some_and(|due| due < at) {
        return true;
    }
    one_off_time(&SpecReader::new(&fire.spec).schedule().get()) != Some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_is_forgotten_is_unknown_for_all_names() {
        let at = Second(1_000);
        for (others, later, is_forgotten) in [
            (CLAIMED_MAX - 1, 1, false),
            (CLAIMED_MAX, 1, true),
            (1, KEPT_SECONDS, false),
            (1, KEPT_SECONDS + 1, true),
        ] {
            let mut claimed = ClaimedOneOffs::default();
            claimed.insert("a", at, at);
            for other in 0..others {
                claimed.insert(&other.to_string(), at.plus(later), at.plus(later));
            }
            assert_eq!(claimed.known.len(), others + usize::from(!is_forgotten));
            let wanted = if is_forgotten { [None; 2] } else { [Some(true), Some(false)] };
            assert_eq!(
                ["a", "b"].map(|name| claimed.contains(name, at)),
                wanted,
                "{others} {later}"
            );
            assert_eq!(claimed.contains("a", at.plus(1)), Some(false));
        }
    }
}
