//! The audit trail: who changed what, and when.
//!
//! Each change of a job or of the cluster adds an entry; `describe` says which. Scheduled runs add
//! none. The state keeps the newest entries without their details. It also numbers all entries, and
//! hands them to the node for the audit log. A cluster keeps or numbers entries only if all of its
//! servers support that, because they must all have the same state.

mod describe;
pub(super) mod entry;

use std::collections::VecDeque;
use std::rc::Rc;

use super::jobs::Job;
use super::{State, StateChange};
use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::Wall;
use bellwether_job::{Feature, MaskRules};
use entry::{AuditAction, AuditEntry, AuditEvent, Audited};

/// Maximum number of entries about runs, and of other entries. Beyond it, the oldest is forgotten.
/// Before [`Feature::AuditLog`], the limit applies to both kinds together.
pub(crate) const AUDIT_MAX: usize = 10_000;

/// How many entries were numbered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AuditCounts {
    /// Entries that are not about runs.
    pub changes: u64,
    /// Entries about runs: see [`AuditAction::is_about_run`].
    pub runs: u64,
}

fields!(AuditCounts { changes, runs });

/// The newest entries. Each list is oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct AuditTrail {
    changes: VecDeque<Rc<AuditEntry>>,
    runs: VecDeque<Rc<AuditEntry>>,
    pub(super) counts: AuditCounts,
}

impl AuditTrail {
    /// Adds an entry, and forgets the oldest one of its kind if there are too many.
    pub(super) fn push(&mut self, entry: Rc<AuditEntry>) {
        let list = if entry.action.is_about_run() { &mut self.runs } else { &mut self.changes };
        if list.len() >= AUDIT_MAX {
            list.pop_front();
        }
        list.push_back(entry);
    }

    /// Removes and returns the oldest entry.
    pub(super) fn pop(&mut self) -> Option<Rc<AuditEntry>> {
        let is_run = is_first(self.runs.front(), self.changes.front());
        if is_run { self.runs.pop_front() } else { self.changes.pop_front() }
    }

    /// An entry of the change at `index`; `None` if it is forgotten.
    pub(super) fn change_at(&self, index: Index) -> Option<&AuditEntry> {
        let at = self.changes.binary_search_by_key(&index, |entry| entry.index).ok()?;
        self.changes.get(at).map(|entry| &**entry)
    }

    pub(super) fn len(&self) -> usize {
        self.changes.len() + self.runs.len()
    }

    pub(super) fn newest(&self) -> Option<Index> {
        [self.changes.back(), self.runs.back()].into_iter().flatten().map(|last| last.index).max()
    }
}

/// Whether there is an entry `one`, and no `other` that is older.
fn is_first(one: Option<&Rc<AuditEntry>>, other: Option<&Rc<AuditEntry>>) -> bool {
    one.is_some_and(|one| other.is_none_or(|other| one.index < other.index))
}

impl State {
    /// The audit trail, oldest entry first; at most twice [`AUDIT_MAX`] entries.
    pub fn audit(&self) -> impl ExactSizeIterator<Item = &AuditEntry> {
        let mut changes = self.audit.changes.iter().peekable();
        let mut runs = self.audit.runs.iter().peekable();
        (0..self.audit.len()).map(move |_| {
            let is_run = is_first(runs.peek().copied(), changes.peek().copied());
            let Some(entry) = (if is_run { runs.next() } else { changes.next() }) else {
                unreachable!("the entries were counted")
            };
            &**entry
        })
    }

    /// Whether the entries are numbered. Numbering never stops once it has begun.
    pub(crate) fn has_audit_log(&self) -> bool {
        self.audit.counts != AuditCounts::default() || self.supports(Feature::AuditLog)
    }

    /// The numbers of the newest entries.
    pub fn audit_counts(&self) -> AuditCounts {
        self.audit.counts
    }

    /// When `job` was added to this cluster. For a restored job, `created` is the time in the
    /// backup, and only the audit trail has the time of the restore.
    pub fn stored_since(&self, job: &Job) -> Wall {
        let changes = &self.audit.changes;
        let earlier = changes.partition_point(|entry| entry.index.0 < job.id.0);
        let Some(first) = changes.get(earlier) else { return job.created };
        // A trail that begins after the job may have lost its creation.
        let mut oldest = changes.iter().take_while(|entry| entry.index == first.index);
        let is_known = earlier > 0
            || oldest.any(|it| it.action == AuditAction::Create && it.subject == *job.name);
        if is_known { first.wall } else { job.created }
    }

    /// Lets the numbers continue after `counts`. Only for the first state of a recovered cluster,
    /// whose audit log may know records that are lost.
    pub fn continue_audit_log(&mut self, counts: AuditCounts) {
        self.audit.counts = counts;
    }

    /// Drops the changes after the record `kept`, which are the single steps of a cluster recovery,
    /// and adds `entries` in their place.
    pub fn audit_recovery(&mut self, kept: Index, entries: Vec<(AuditAction, String)>) {
        self.audit.changes.retain(|entry| entry.index <= kept);
        for (action, subject) in entries {
            self.add_audit(Some(self.about_to(action, subject)), self.applied, self.newest_wall);
        }
    }

    /// The numbered entries that were added since the last call. The next record discards them.
    pub fn take_audit_events(&mut self) -> Vec<AuditEvent> {
        std::mem::take(&mut self.events.audit_events)
    }

    /// When a user killed `run`, which has not ended. `None` if the audit trail has forgotten that.
    pub fn killed_at(&self, run: RunId) -> Option<Wall> {
        let subject = self.run_text(run);
        let is_meant =
            |entry: &&Rc<AuditEntry>| entry.action == AuditAction::Kill && entry.subject == subject;
        self.audit.runs.iter().rev().find(is_meant).map(|entry| entry.wall)
    }

    /// Who has given up the run that the record at `end` has ended. `None` if nobody has, or the
    /// audit trail has forgotten that.
    pub fn given_up_by(&self, end: Index) -> Option<&str> {
        let entry = self.audit.change_at(end)?;
        (entry.action == AuditAction::Forget).then_some(&entry.actor)
    }

    /// Whether a recovery has made the record with this `index` and time, as far as the audit trail
    /// knows.
    pub fn is_of_recovery(&self, index: Index, wall: Wall) -> bool {
        let changes = &self.audit.changes;
        let next = changes.get(changes.partition_point(|entry| entry.index < index));
        next.is_some_and(|entry| entry.action == AuditAction::Recover && entry.wall == wall)
    }

    /// Adds the record that was just applied to the audit trail, if a client requested it and it
    /// has had an effect.
    pub(super) fn keep_audit(&mut self, change: &StateChange, index: Index, wall: Wall) {
        let all = std::mem::take(&mut self.events.audited);
        if !matches!(change, StateChange::Void(_) | StateChange::Unlinked(_)) {
            for audited in all {
                self.add_audit(Some(audited), index, wall);
            }
        }
    }

    /// Adds the entry for what was just done.
    pub(super) fn add_audit(&mut self, audited: Option<Audited>, index: Index, wall: Wall) {
        let Some(Audited { action, subject, before, details }) = audited else { return };
        let has_log = self.has_audit_log();
        if !has_log && !self.keeps_past() {
            return;
        }
        let job = if action.defines_job() { self.job_named(&subject) } else { None };
        let after = job.map(|job| Rc::clone(&job.spec));
        let actor = self.events.actor.clone();
        let entry = Rc::new(AuditEntry { index, wall, actor, action, subject });
        // The log has an entry for each job of a restore, so it needs no summary. `job apply` uses
        // the same records, and a summary would call it a restore.
        if has_log && action != AuditAction::Restore {
            let AuditCounts { changes, runs } = &mut self.audit.counts;
            let count = if action.is_about_run() { runs } else { changes };
            *count = count.saturating_add(1);
            let number = *count;
            let entry = Rc::clone(&entry);
            let masks = self.mask_rules();
            let shows_callback_keys = self.supports(Feature::Callbacks);
            let event =
                AuditEvent { number, entry, before, after, details, masks, shows_callback_keys };
            self.events.audit_events.push(event);
        } else if !has_log && self.audit.len() >= AUDIT_MAX {
            self.audit.pop();
        }
        self.audit.push(entry);
    }

    fn mask_rules(&self) -> MaskRules {
        if self.supports(Feature::NarrowMasks) {
            MaskRules::Narrow
        } else if self.supports(Feature::MasksByType) {
            MaskRules::ByType
        } else if self.supports(Feature::MasksByKey) {
            MaskRules::ByKey
        } else {
            MaskRules::ByExecutor
        }
    }
}
