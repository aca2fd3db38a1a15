//! Says what a record is about to do, in the terms of the audit trail.
//!
//! All servers must add the same entries. So a new kind of entry, or a new detail, needs a
//! [`Feature`].

use std::collections::BTreeSet;
use std::rc::Rc;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::text::shortened;
use bellwether_base::time::Wall;

use super::entry::{AuditAction, AuditDetails, Audited, Overridden};
use crate::job::Feature;
use crate::store::State;
use crate::store::record::{Claim, FireTrigger, Member, MemberState, Operation, Reason, Record};

/// Maximum length of the note of a pause in an entry, in bytes.
const NOTE_MAX_BYTES: usize = 256;

impl State {
    /// What `record`, which has the time `wall` and is about to be applied, does.
    pub(in crate::store) fn audited(&self, record: &Record, wall: Wall) -> Vec<Audited> {
        if let Record::Keyed(keyed) = record {
            return self.audited(&keyed.record, wall);
        }
        let Some((action, subject)) = self.action_of(record) else { return Vec::new() };
        let mut first = Audited { details: details_of(record), ..self.about_to(action, subject) };
        if !self.supports(Feature::FullAudit) {
            return vec![first];
        }
        let mut others = Vec::new();
        match record {
            Record::JobDelete { job, kill: true } => {
                first.details.kill = true;
                others = self.kills_by_deletion(*job);
            }
            Record::JobPut(put) if action == AuditAction::Enable => {
                // The mark of an ordinary request may be in the second before its record.
                first.details.since = put.mark.filter(|mark| mark.plus(1) < wall.second());
            }
            Record::Claim(claim) => first.details.force = self.overridden_by(claim),
            Record::Node(member) if action != AuditAction::Leave => {
                first.details.note = member_text(member);
            }
            _ => {}
        }
        others.insert(0, first);
        others
    }

    /// Notes that the ephemeral job `name` is about to be deleted, because it has succeeded.
    pub(in crate::store) fn audit_completion(&mut self, name: &str) {
        if self.supports(Feature::FullAudit) {
            let mut audited = self.about_to(AuditAction::Delete, name.to_owned());
            audited.details.note = "the job is ephemeral, and has succeeded".into();
            self.events.audited.push(audited);
        }
    }

    /// What storing the job `name` does, as a part of a restore. `None` if the definition `spec` is
    /// the stored one, or the restore has only one entry.
    pub(in crate::store) fn audited_put(
        &self,
        name: &str,
        spec: &[u8],
        disabled: bool,
    ) -> Option<Audited> {
        let is_same = self.job_named(name).is_some_and(|job| *job.spec == *spec);
        let is_audited = self.has_audit_log() && !is_same;
        is_audited.then(|| self.about_to(self.put_action(name, disabled), name.to_owned()))
    }

    /// The same for deleting the job `name`.
    pub(in crate::store) fn audited_removal(&self, name: &str) -> Option<Audited> {
        self.has_audit_log().then(|| self.about_to(AuditAction::Delete, name.to_owned()))
    }

    pub(super) fn about_to(&self, action: AuditAction, subject: String) -> Audited {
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
            Record::JobPut(put) => {
                Some((self.put_action(&put.name, put.facts.disabled), put.name.clone()))
            }
            Record::Rollback(rollback) => Some((AuditAction::Rollback, rollback.put.name.clone())),
            Record::Claim(claim) if claim.is_node_catchup() => None,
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
            Record::Node(member) => Some((self.registration_action(member)?, member.name.clone())),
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

    /// `None` if the node has only started again.
    fn registration_action(&self, member: &Member) -> Option<AuditAction> {
        if !self.supports(Feature::FullAudit) {
            return None;
        }
        let is_same = |it: &&Member| it.state == member.state && it.store == member.store;
        let Some(before) = self.member(member.id).filter(is_same) else {
            return Some(AuditAction::Join);
        };
        let is_changed = before.name != member.name || member_text(before) != member_text(member);
        is_changed.then_some(AuditAction::ChangeNode)
    }

    /// An entry for each run of `job` that may have a process.
    fn kills_by_deletion(&self, job: JobId) -> Vec<Audited> {
        let Some(job) = self.job(job) else { return Vec::new() };
        let queued: BTreeSet<RunId> = job.queued_runs().collect();
        let mut kills = Vec::new();
        for run in job.open_runs().filter(|run| !queued.contains(run)).chain(job.lost_runs()) {
            kills.push(self.about_to(AuditAction::Kill, self.run_text(run)));
        }
        kills
    }

    fn overridden_by(&self, claim: &Claim) -> Option<Overridden> {
        if self.paused().is_some() {
            return Some(Overridden::Pause);
        }
        let job = self.job(claim.job)?;
        let mut lost = job.lost_runs().filter_map(|run| job.execution(run));
        lost.any(|it| Some(it.due_second()) == claim.due).then_some(Overridden::LostRun)
    }

    fn node_text(&self, node: NodeId) -> String {
        self.member(node).map_or_else(|| format!("node {}", node.get()), |node| node.name.clone())
    }

    pub(super) fn run_text(&self, run: RunId) -> String {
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

fn details_of(record: &Record) -> AuditDetails {
    let none = AuditDetails::default();
    match record {
        Record::Rollback(rollback) => AuditDetails { rolled_back_to: Some(rollback.to), ..none },
        Record::Claim(claim) => {
            AuditDetails { due: claim.due, params: claim.inputs.params().clone(), ..none }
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

/// What decides which runs a node gets: `worker at 192.0.2.7:8946, tags role=web`.
fn member_text(member: &Member) -> String {
    let mut text = match (member.server, member.work) {
        (true, true) => "server".to_owned(),
        (true, false) => "witness".to_owned(),
        (false, _) => "worker".to_owned(),
    };
    if !member.address.is_empty() {
        text += &format!(" at {}", member.address);
    }
    if !member.tags.is_empty() {
        text += ", tags";
    }
    for (key, value) in &member.tags {
        text += &format!(" {key}={value}");
    }
    text
}
