//! The audit trail: who changed what, and when.
//!
//! Each change that a client requested adds an entry. Decisions of the scheduler and reports of
//! nodes add none. The state keeps the newest entries without their details. It also numbers all
//! entries, and hands them to the node for the audit log. A cluster does each of these only if all
//! of its servers can, because they must all have the same state.

pub(super) mod entry;

use std::collections::VecDeque;
use std::rc::Rc;

use super::record::{FireTrigger, MemberState, Operation, Reason, Record};
use super::{State, StateChange};
use crate::job::Feature;
use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::text::shortened;
use bellwether_base::time::Wall;
use entry::{AuditAction, AuditDetails, AuditEntry, AuditEvent, Audited};

/// Maximum number of entries about runs, and of other entries. Beyond it, the oldest is forgotten.
/// Before [`Feature::AuditLog`], this limits their sum.
pub const AUDIT_MAX: usize = 10_000;
/// Maximum length of the note of a pause in an entry, in bytes.
const NOTE_MAX_BYTES: usize = 256;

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

fn details_of(record: &Record) -> AuditDetails {
    let none = AuditDetails::default();
    match record {
        Record::Keyed(keyed) => details_of(&keyed.record),
        Record::Rollback(rollback) => AuditDetails { rolled_back_to: Some(rollback.to), ..none },
        Record::Claim(claim) if claim.trigger == FireTrigger::Rerun => {
            AuditDetails { due: claim.due, ..none }
        }
        Record::Operation(Operation::PauseUntil(_, until)) => {
            AuditDetails { until: Some(*until), ..none }
        }
        Record::Operation(Operation::Silence(_, until, note)) => {
            AuditDetails { until: Some(*until), note: note.clone(), ..none }
        }
        Record::Operation(Operation::PlanSilence(_, start, until, note)) => {
            AuditDetails { due: Some(*start), until: Some(*until), note: note.clone(), ..none }
        }
        _ => none,
    }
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

    /// Whether the entries are numbered. Once that has begun, it continues.
    pub fn has_audit_log(&self) -> bool {
        self.audit.counts != AuditCounts::default() || self.supports(Feature::AuditLog)
    }

    /// The numbers of the newest entries.
    pub fn audit_counts(&self) -> AuditCounts {
        self.audit.counts
    }

    /// Lets the numbers continue after `counts`. Only for the first state of a recovered cluster,
    /// whose audit log may know records that are lost.
    pub fn continue_audit_log(&mut self, counts: AuditCounts) {
        self.audit.counts = counts;
    }

    /// Replaces the changes after the record `kept`, which a recovery has made, by `entries`.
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

    /// What `record`, which is about to be applied, does. `None` if nobody asked for it.
    pub(super) fn audited(&self, record: &Record) -> Option<Audited> {
        let (action, subject) = self.action_of(record)?;
        Some(Audited { details: details_of(record), ..self.about_to(action, subject) })
    }

    /// What storing the job `name` does, as a part of a restore. `None` if the definition `spec` is
    /// the stored one, or the restore has only one entry.
    pub(super) fn audited_put(&self, name: &str, spec: &[u8], disabled: bool) -> Option<Audited> {
        let is_same = self.job_named(name).is_some_and(|job| *job.spec == *spec);
        let is_audited = self.has_audit_log() && !is_same;
        is_audited.then(|| self.about_to(self.put_action(name, disabled), name.to_owned()))
    }

    /// The same for deleting the job `name`.
    pub(super) fn audited_removal(&self, name: &str) -> Option<Audited> {
        self.has_audit_log().then(|| self.about_to(AuditAction::Delete, name.to_owned()))
    }

    fn about_to(&self, action: AuditAction, subject: String) -> Audited {
        let is_definition = action.defines_job() || action == AuditAction::Delete;
        let job = if is_definition { self.job_named(&subject) } else { None };
        let before = job.map(|job| Rc::clone(&job.spec));
        Audited { action, before, subject, details: AuditDetails::default() }
    }

    fn put_action(&self, name: &str, disabled: bool) -> AuditAction {
        match (self.job_named(name).map(|job| job.facts.disabled), disabled) {
            (None, _) => AuditAction::Create,
            (Some(true), false) => AuditAction::Enable,
            (Some(false), true) => AuditAction::Disable,
            (Some(_), _) => AuditAction::Change,
        }
    }

    fn action_of(&self, record: &Record) -> Option<(AuditAction, String)> {
        match record {
            Record::Keyed(keyed) => self.action_of(&keyed.record),
            Record::JobPut(put) => {
                Some((self.put_action(&put.name, put.facts.disabled), put.name.clone()))
            }
            Record::Rollback(rollback) => Some((AuditAction::Rollback, rollback.put.name.clone())),
            Record::Claim(claim) if claim.trigger == FireTrigger::Rerun => {
                Some((AuditAction::Rerun, self.job(claim.job)?.name.to_string()))
            }
            Record::JobDelete { job, .. } => {
                Some((AuditAction::Delete, self.job(*job)?.name.to_string()))
            }
            Record::Claim(claim) if claim.trigger == FireTrigger::Manual => {
                Some((AuditAction::Run, self.job(claim.job)?.name.to_string()))
            }
            Record::HistoryCleared(job) => {
                Some((AuditAction::ClearHistory, self.job(*job)?.name.to_string()))
            }
            Record::Finished(finished) if finished.ending.reason == Some(Reason::Forgotten) => {
                Some((AuditAction::Forget, self.run_text(finished.run)))
            }
            Record::RestoreCommit(commit) => {
                commit.jobs.map(|jobs| (AuditAction::Restore, format!("{jobs} jobs")))
            }
            Record::Config(servers) if servers.wanted != self.servers.wanted => {
                let names: Vec<String> =
                    servers.wanted.iter().map(|&node| self.node_text(node)).collect();
                Some((AuditAction::ChangeVoters, names.join(", ")))
            }
            // With another store, its name is taken over, or the cluster is recovered.
            Record::Node(member) if member.state == MemberState::Left => {
                let before = self.member(member.id)?;
                let leaves =
                    before.state == MemberState::Registered && before.store == member.store;
                (leaves && self.supports(Feature::Conditions))
                    .then(|| (AuditAction::Leave, member.name.clone()))
            }
            Record::Operation(operation) => Some(self.audited_operation(operation)),
            _ => None,
        }
    }

    fn audited_operation(&self, operation: &Operation) -> (AuditAction, String) {
        let name = |job: Option<&JobId>| {
            let job = job.and_then(|&job| self.job_or_deleted(job));
            job.map(|job| job.name.to_string()).unwrap_or_default()
        };
        match operation {
            Operation::Silence(job, ..) | Operation::PlanSilence(job, ..) => {
                (AuditAction::Silence, name(Some(job)))
            }
            Operation::Unsilence(job) => (AuditAction::Unsilence, name(Some(job))),
            Operation::ClearVersions(jobs) => (AuditAction::ClearVersions, name(jobs.last())),
            Operation::Kill(run) => (AuditAction::Kill, self.run_text(*run)),
            Operation::KillLeftovers(job, run) => {
                (AuditAction::Kill, format!("{job}/{}", self.run_id_text(*run)))
            }
            Operation::Remove(node) => (AuditAction::RemoveNode, self.node_text(*node)),
            Operation::Drain(node, true) => (AuditAction::Drain, self.node_text(*node)),
            Operation::Drain(node, false) => (AuditAction::Undrain, self.node_text(*node)),
            Operation::Pause(note) | Operation::PauseUntil(note, _) => {
                (AuditAction::Pause, shortened(note, NOTE_MAX_BYTES).to_owned())
            }
            Operation::Unpause => (AuditAction::Unpause, String::new()),
        }
    }

    /// Adds the record that was just applied to the audit trail, if a client requested it and it
    /// has had an effect.
    pub(super) fn keep_audit(&mut self, change: &StateChange, index: Index, wall: Wall) {
        let audited = self.events.audited.take();
        if !matches!(change, StateChange::Void(_) | StateChange::Unlinked(_)) {
            self.add_audit(audited, index, wall);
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
        // The log has the jobs of a restore. Its summary would also call `job apply` a restore.
        if has_log && action != AuditAction::Restore {
            let AuditCounts { changes, runs } = &mut self.audit.counts;
            let count = if action.is_about_run() { runs } else { changes };
            *count = count.saturating_add(1);
            let number = *count;
            let entry = Rc::clone(&entry);
            self.events.audit_events.push(AuditEvent { number, entry, before, after, details });
        } else if !has_log && self.audit.len() >= AUDIT_MAX {
            self.audit.pop();
        }
        self.audit.push(entry);
    }

    fn node_text(&self, node: NodeId) -> String {
        self.member(node).map_or_else(|| format!("node {}", node.get()), |node| node.name.clone())
    }

    fn run_text(&self, run: RunId) -> String {
        let job = [self.open_run(run), self.owed_retry(run), self.lost_run(run)];
        let job = job.into_iter().flatten().find_map(|job| self.job_or_deleted(job));
        let id = self.run_id_text(run);
        job.map_or_else(|| id.clone(), |job| format!("{}/{id}", job.name))
    }

    fn run_id_text(&self, run: RunId) -> String {
        let node = self.name_at(run.node, run.group).unwrap_or_default();
        format!("{}-{node}-{}", run.group, run.attempt)
    }
}
