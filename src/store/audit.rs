//! The audit trail: who changed what, and when.
//!
//! Each change that a client requested adds an entry. Decisions of the scheduler and reports of
//! nodes add none. The log of the agent is the archive; the state has the newest entries, so that
//! every server can show them. A cluster keeps them only if all of its servers can read them,
//! because they must all have the same state.

use std::collections::VecDeque;
use std::rc::Rc;

use super::record::{FireTrigger, Operation, Reason, Record};
use super::{AuditAction, State, StateChange};
use crate::codec::fields;
use crate::ident::{Index, NodeId, RunId};
use crate::text::shortened;
use crate::time::Wall;

/// Maximum number of entries. Beyond it, the oldest is forgotten.
pub const AUDIT_MAX: usize = 10_000;
/// Maximum length of the note of a pause in an entry, in bytes.
const NOTE_MAX_BYTES: usize = 256;

/// One change in the audit trail.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditEntry {
    /// Index of the record that made the change. For a job, this is its new version.
    pub index: Index,
    /// When the change was made.
    pub wall: Wall,
    /// Who requested the change: see [`super::Entry::actor`].
    pub actor: String,
    /// The kind of change.
    pub action: AuditAction,
    /// What was changed: the name of a job or a node, a job and a run as `JOB/RUN`, the note of a
    /// pause, or the new voters.
    pub subject: String,
}

fields!(AuditEntry { index, wall, actor, action, subject });

/// The newest entries, oldest first.
pub(super) type AuditTrail = VecDeque<Rc<AuditEntry>>;

impl State {
    /// The audit trail, oldest entry first; at most [`AUDIT_MAX`] entries.
    pub fn audit(&self) -> impl ExactSizeIterator<Item = &AuditEntry> + DoubleEndedIterator {
        self.audit.iter().map(|entry| &**entry)
    }

    /// When a user killed `run`, which has not ended. `None` if the audit trail has forgotten that.
    pub fn killed_at(&self, run: RunId) -> Option<Wall> {
        let subject = self.run_text(run);
        let is_meant =
            |entry: &&AuditEntry| entry.action == AuditAction::Kill && entry.subject == subject;
        self.audit().rev().find(is_meant).map(|entry| entry.wall)
    }

    /// The action and the subject of `record`, which is about to be applied. `None` if nobody asked
    /// for it.
    pub(super) fn audited(&self, record: &Record) -> Option<(AuditAction, String)> {
        match record {
            Record::Keyed(keyed) => self.audited(&keyed.record),
            Record::JobPut(put) => {
                let before = self.job_named(&put.name).map(|job| job.facts.disabled);
                let action = match (before, put.facts.disabled) {
                    (None, _) => AuditAction::Create,
                    (Some(true), false) => AuditAction::Enable,
                    (Some(false), true) => AuditAction::Disable,
                    (Some(_), _) => AuditAction::Change,
                };
                Some((action, put.name.clone()))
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
            Record::Operation(operation) => Some(self.audited_operation(operation)),
            _ => None,
        }
    }

    fn audited_operation(&self, operation: &Operation) -> (AuditAction, String) {
        match operation {
            Operation::Kill(run) => (AuditAction::Kill, self.run_text(*run)),
            Operation::Remove(node) => (AuditAction::RemoveNode, self.node_text(*node)),
            Operation::Drain(node, true) => (AuditAction::Drain, self.node_text(*node)),
            Operation::Drain(node, false) => (AuditAction::Undrain, self.node_text(*node)),
            Operation::Pause(note) => {
                (AuditAction::Pause, shortened(note, NOTE_MAX_BYTES).to_owned())
            }
            Operation::Unpause => (AuditAction::Unpause, String::new()),
        }
    }

    /// Adds the record that was just applied to the audit trail, if a client requested it and it
    /// has had an effect.
    pub(super) fn keep_audit(&mut self, change: &StateChange, index: Index, wall: Wall) {
        let Some((action, subject)) = self.news.audited.take() else { return };
        if matches!(change, StateChange::Void(_) | StateChange::Unlinked(_)) || !self.keeps_past() {
            return;
        }
        let actor = std::mem::take(&mut self.news.actor);
        self.audit.push_back(Rc::new(AuditEntry { index, wall, actor, action, subject }));
        if self.audit.len() > AUDIT_MAX {
            self.audit.pop_front();
        }
    }

    fn node_text(&self, node: NodeId) -> String {
        self.member(node).map_or_else(|| format!("node {}", node.get()), |node| node.name.clone())
    }

    fn run_text(&self, run: RunId) -> String {
        let job = [self.open_run(run), self.owed_retry(run), self.lost_run(run)];
        let job = job.into_iter().flatten().find_map(|job| self.job_or_deleted(job));
        let node = self.name_at(run.node, run.group).unwrap_or_default();
        let id = format!("{}-{node}-{}", run.group, run.attempt);
        job.map_or_else(|| id.clone(), |job| format!("{}/{id}", job.name))
    }
}
