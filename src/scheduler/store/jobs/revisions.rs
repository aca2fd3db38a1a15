//! What a job was like before: its former schedules, and the jobs that were deleted.
//!
//! They explain why a job did or did not run at some time in the past. A cluster keeps them only if
//! all of its servers can read them, because they must all have the same state.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::facts::JobTiming;
use super::{Job, REVISIONS_MAX, Revision};
use crate::store::State;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::text::shortened;
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Feature, SpecReader};

use bellwether_job::format::canonical::disabled_reason;

/// Maximum number of deleted jobs that are kept. Beyond it, the one that was deleted first is
/// forgotten when its runs have ended. As many ephemeral one-off jobs are kept besides.
pub const DELETED_MAX: usize = 1_000;
/// How many ended fires of a deleted job are kept at most.
pub const DELETED_KEEP: u16 = 10;
/// Maximum length of the note in a revision, in bytes.
const NOTE_MAX_BYTES: usize = 256;

/// The newest deletions: the record of each, and the job.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Deletions {
    /// The ephemeral one-off jobs. An application may finish thousands a day, which must not
    /// displace a job that was deleted by mistake.
    one_offs: BTreeSet<(Index, JobId)>,
    pub(super) others: BTreeSet<(Index, JobId)>,
}

impl Deletions {
    /// Adds `job`, if it is kept as a deleted one.
    pub(in crate::store) fn add(&mut self, job: &Job) {
        let Some(deletion) = job.deletion() else { return };
        let list =
            if job.ephemeral_time().is_some() { &mut self.one_offs } else { &mut self.others };
        list.insert((deletion.index, job.id));
    }

    pub(super) fn remove(&mut self, deletion: (Index, JobId)) {
        self.one_offs.remove(&deletion);
        self.others.remove(&deletion);
    }

    pub(in crate::store) fn is_within_limits(&self) -> bool {
        self.one_offs.len().max(self.others.len()) <= DELETED_MAX
    }

    /// Removes the oldest deletion of a list that is too long. Without `are_apart`, both lists
    /// count as one.
    fn pop_excess(&mut self, are_apart: bool) -> Option<JobId> {
        let Self { one_offs, others } = self;
        let excess = if are_apart {
            [&*one_offs, others].into_iter().find(|list| list.len() > DELETED_MAX)?.first()
        } else if one_offs.len() + others.len() > DELETED_MAX {
            one_offs.first().into_iter().chain(others.first()).min()
        } else {
            None
        };
        let (index, id) = *excess?;
        self.remove((index, id));
        Some(id)
    }
}

/// The shortened reason why a job is disabled. With `takes_note`, the job's `note` stands in for a
/// missing reason: servers without [`Feature::Outcomes`] do that, and all servers must agree.
pub(in crate::store) fn note_of(spec: &[u8], takes_note: bool) -> String {
    let mut reason = disabled_reason(spec);
    if reason.is_empty() && takes_note {
        reason = SpecReader::new(spec).note().get();
    }
    shortened(&reason, NOTE_MAX_BYTES).to_owned()
}

impl Job {
    /// The revision that was in force at `at`; `None` if the job has not been revised since.
    pub fn revision_at(&self, at: Second) -> Option<&Revision> {
        self.revisions().iter().find(|revision| at <= revision.until.second())
    }

    /// `None` if the revision of that time may be forgotten.
    pub fn was_disabled_at(&self, at: Second) -> Option<bool> {
        let revisions = self.revisions();
        if revisions.len() >= REVISIONS_MAX && at <= revisions[0].until.second() {
            return None;
        }
        Some(self.revision_at(at).map_or(self.facts.disabled, |revision| revision.disabled))
    }
}

impl State {
    /// Whether all servers can read the past that the state keeps.
    pub(in crate::store) fn keeps_past(&self) -> bool {
        self.supports(Feature::Past)
    }

    /// The deleted jobs that are kept for their history or because their runs may be alive, in
    /// order of id.
    pub fn deleted_jobs(&self) -> impl ExactSizeIterator<Item = &Job> {
        self.deleted.values().map(|job| &**job)
    }

    /// The revision that the current record ends. The tuple is what the job had until now: its
    /// timing, whether it was disabled, and its definition.
    fn revision(
        &self,
        (timing, disabled, spec): (Rc<JobTiming>, bool, &[u8]),
        deleted: bool,
        until: Wall,
    ) -> Revision {
        let index = self.applying();
        let actor = self.events.actor();
        let takes_note = !self.supports(Feature::Outcomes);
        let note = if disabled { note_of(spec, takes_note) } else { String::new() };
        Revision { index, until, actor, deleted, disabled, timing, note }
    }

    /// Adds the revision that a change has ended. `before` is what the job had until now.
    pub(super) fn revise(&mut self, id: JobId, before: (Rc<JobTiming>, bool, &[u8]), wall: Wall) {
        if !self.keeps_past() {
            return;
        }
        let revision = self.revision(before, false, wall);
        if let Some(job) = self.jobs.get_mut(&id) {
            job.add_revision(revision);
        }
    }

    /// Marks a job that is being deleted, so that it is kept, and shortens its history. Forgets the
    /// deleted job that exceeds [`DELETED_MAX`].
    pub(super) fn keep_deleted(&mut self, job: &mut Job, wall: Wall) {
        if !self.keeps_past() {
            return;
        }
        let before = (Rc::clone(&job.timing), job.facts.disabled, &*job.spec);
        job.add_revision(self.revision(before, true, wall));
        job.facts.keep = job.facts.keep.min(DELETED_KEEP);
        self.deletions.add(job);
        if let Some(oldest) = self.deletions.pop_excess(self.supports(Feature::Endings)) {
            self.forget_deleted(oldest);
        }
    }

    /// Forgets a deleted job, unless its runs may be alive.
    pub(super) fn forget_deleted(&mut self, id: JobId) {
        self.save_before(id);
        if let Some(job) = self.deleted.get_mut(&id) {
            job.past_mut().revisions.pop();
        }
        self.drop_if_over(id);
    }
}
