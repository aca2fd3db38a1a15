//! Jobs with one due time: which of these times have had a run, which success ends such a job, and
//! how a time is reported that had passed when its job was stored or restored.
//!
//! An `@at` that has just passed when it is stored still runs, but only once for each name. The job
//! itself cannot remember that, because it may have been deleted, or given other times, in between.

use std::collections::BTreeMap;

use bellwether_base::ident::{ClusterId, Index, JobId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::{is_after, one_off_time};
use bellwether_job::traps::is_recent_one_off;
use bellwether_job::{Feature, SpecReader};

use super::Job;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{LatePut, Reason, Skip, SkipReason};
use crate::store::runs::fires::{Execution, Fire};
use crate::store::{State, StateChange};

/// Most one-off times that are remembered. Beyond it, the earliest is forgotten.
const CLAIMED_MAX: usize = 100_000;

/// A one-off time, and the hash of the name of its job.
type OneOff = (Second, u64);

/// What the cluster remembers of the jobs with one name and one one-off time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OneOffResult {
    /// It may have forgotten them.
    Unknown,
    /// None has run since that time.
    Unclaimed,
    /// One has run before [`Feature::Endings`], with an unknown result.
    Claimed,
    /// One has run, so far without a success.
    Unsuccessful,
    /// One has succeeded.
    Succeeded,
}

/// The one-off times at or after which their job was claimed.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct ClaimedOneOffs {
    /// Whether each has succeeded; `None` if it was claimed before [`Feature::Endings`].
    pub(in crate::store) known: BTreeMap<OneOff, Option<bool>>,
    /// Up to this time, `known` may be incomplete.
    pub(in crate::store) unknown_until: Second,
}

impl ClaimedOneOffs {
    fn result(&self, name: &str, at: Second) -> OneOffResult {
        match self.known.get(&(at, stable_hash(name.as_bytes()))) {
            Some(Some(true)) => OneOffResult::Succeeded,
            Some(Some(false)) => OneOffResult::Unsuccessful,
            Some(None) => OneOffResult::Claimed,
            None if at > self.unknown_until => OneOffResult::Unclaimed,
            None => OneOffResult::Unknown,
        }
    }

    fn insert(&mut self, name: &str, at: Second, now: Second, has_succeeded: Option<bool>) {
        self.known.entry((at, stable_hash(name.as_bytes()))).or_insert(has_succeeded);
        while let Some((&(earliest, _), _)) = self.known.first_key_value()
            && (self.known.len() > CLAIMED_MAX || !is_recent_one_off(earliest, now))
        {
            self.known.pop_first();
            self.unknown_until = self.unknown_until.max(earliest);
        }
    }

    pub(in crate::store) fn note_success(&mut self, name: &str, at: Second) {
        if let Some(Some(has_succeeded)) = self.known.get_mut(&(at, stable_hash(name.as_bytes()))) {
            *has_succeeded = true;
        }
    }

    /// Adds the next one of a snapshot. Returns false if it is out of order or exceeds the limit.
    pub(in crate::store) fn restore(
        &mut self,
        one_off: OneOff,
        has_succeeded: Option<bool>,
    ) -> bool {
        let follows = self.known.last_key_value().is_none_or(|(last, _)| *last < one_off);
        self.known.insert(one_off, has_succeeded);
        follows && self.known.len() <= CLAIMED_MAX
    }
}

impl Job {
    /// The attempt that has ended last, of the newest fire that has one.
    pub fn last_attempt(&self) -> Option<Execution> {
        let was_tried = |it: &Execution| it.run.outcome().is_some_and(|ending| ending.was_tried());
        let mut attempts = self.newest_executions().filter(was_tried).peekable();
        let group = attempts.peek()?.group;
        attempts.take_while(|it| it.group == group).max_by_key(|it| it.run.record)
    }

    /// The status of the response to the [last attempt](Self::last_attempt).
    pub fn last_http_status(&self) -> Option<u16> {
        self.last_attempt()?.run.outcome()?.http_status
    }

    /// The time of a job that is ephemeral and has a one-off time.
    pub(in crate::store) fn ephemeral_time(&self) -> Option<Second> {
        if self.facts.ends.is_ephemeral() { one_off_time(&self.timing.schedule) } else { None }
    }
}

impl State {
    /// What has become of the jobs of this name since their one-off time `at`.
    pub fn one_off_result(&self, name: &str, at: Second) -> OneOffResult {
        if self.supports(Feature::OneOffs) {
            self.one_offs.result(name, at)
        } else {
            OneOffResult::Unknown
        }
    }

    /// Remembers the one-off time of the job `id` at a claim. Once that time has passed, a manual
    /// run counts as its run, too.
    pub(in crate::store) fn note_one_off(&mut self, id: JobId, wall: Wall) {
        if let Some(job) = self.jobs.get(&id)
            && let Some(at) = one_off_time(&job.timing.schedule)
            && at <= wall.second()
            && self.supports(Feature::OneOffs)
        {
            let has_succeeded = if self.supports(Feature::Endings) { Some(false) } else { None };
            self.one_offs.insert(&job.name, at, wall.second(), has_succeeded);
        }
    }

    /// Forgets the claim of the one-off time of `job`, whose deletion has ended its runs, if none
    /// of them has started. A client may change a call by deleting it and posting it again.
    pub(in crate::store) fn forget_unstarted_one_off(&mut self, job: &Job) {
        let Some(at) = one_off_time(&job.timing.schedule) else { return };
        let is_cancelled = |it: Execution| {
            !it.trigger.is_requested()
                && it.due == Some(at)
                && it.run.attempt == 1
                && it.run.outcome().is_some_and(|end| end.reason == Some(Reason::JobDeleted))
        };
        let mut runs = job.executions().peekable();
        if runs.peek().is_some() && runs.all(is_cancelled) && self.supports(Feature::Steps) {
            self.one_offs.known.remove(&(at, stable_hash(job.name.as_bytes())));
        }
    }

    /// Remembers that `fire` of the job `id` has succeeded, if it was claimed for a one-off time.
    pub(in crate::store) fn note_one_off_success(&mut self, id: JobId, fire: &Fire) {
        let Some(job) = self.jobs.get(&id).or(self.deleted.get(&id)) else { return };
        let Some(current) = one_off_time(&job.timing.schedule) else { return };
        let at = if has_another_time(job, fire) { fire.due_second() } else { current };
        self.one_offs.note_success(&job.name, at);
    }

    /// Stores a job, and records that it has missed its one-off time. The mark of the job is after
    /// that time, so nothing catches it up.
    pub(in crate::store) fn put_late(
        &mut self,
        LatePut { withdraws, put }: LatePut,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let at = one_off_time(&put.timing.schedule);
        let change = if withdraws {
            self.put_and_withdraw(put, index, wall)
        } else {
            self.put_job(put, index, wall)
        };
        if let StateChange::JobPut(id) = change
            && let Some(at) = at
        {
            self.skip_one_off(id, at, SkipReason::Hindered(Hindrance::StoredLate), index, wall);
        }
        change
    }

    /// Records the time of the job `id` as lost, if that was still to come or in progress when its
    /// backup was taken, and has passed since. The job has just been restored without results;
    /// `decided_until` is that of the backup.
    pub(super) fn lose_restored_time(
        &mut self,
        id: JobId,
        decided_until: Second,
        index: Index,
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        let Some(at) = job.ephemeral_time() else { return };
        let now = wall.second();
        let was_owed = decided_until <= at && job.is_enabled_at(at);
        // A backup may be restored into the cluster that has since done the work.
        let may_be_done = matches!(
            self.one_off_result(&job.name, at),
            OneOffResult::Succeeded | OneOffResult::Claimed
        );
        // An `@after` that counts from the restore gets a run.
        let is_due_again = job.anchor >= now && is_after(job.timing.schedule.as_bytes());
        let has_passed = at <= now && is_recent_one_off(at, now) && !is_due_again;
        if was_owed && has_passed && !may_be_done && self.supports(Feature::Endings) {
            self.skip_one_off(id, at, SkipReason::Lost, index, wall);
        }
    }

    fn skip_one_off(
        &mut self,
        id: JobId,
        at: Second,
        reason: SkipReason,
        index: Index,
        wall: Wall,
    ) {
        let skip = Skip { after: at.plus(-1), ..self.single_skip(id, at, reason) };
        self.add_skip(skip, 1, false, index, wall);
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
    use super::OneOffResult::{Unclaimed, Unknown, Unsuccessful};
    use super::*;

    #[test]
    fn a_time_that_is_forgotten_is_unknown_for_all_names() {
        let at = Second(1_000);
        for (others, later, is_forgotten) in [
            (CLAIMED_MAX - 1, 1, false),
            (CLAIMED_MAX, 1, true),
            (1, 86_400, false),
            (1, 86_400 + 1, true),
        ] {
            let mut claimed = ClaimedOneOffs::default();
            claimed.insert("a", at, at, Some(false));
            for other in 0..others {
                claimed.insert(&other.to_string(), at.plus(later), at.plus(later), None);
            }
            assert_eq!(claimed.known.len(), others + usize::from(!is_forgotten));
            let wanted = if is_forgotten { [Unknown; 2] } else { [Unsuccessful, Unclaimed] };
            assert_eq!(["a", "b"].map(|name| claimed.result(name, at)), wanted, "{others} {later}");
            assert_eq!(claimed.result("a", at.plus(1)), Unclaimed);
        }
    }
}
