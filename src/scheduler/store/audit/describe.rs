//! Says what a record is about to do, in the terms of the audit trail.
//!
//! All servers must add the same entries. So a new kind of entry, or a new detail, needs a
//! [`Feature`].

use std::collections::BTreeSet;
use std::rc::Rc;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::text::shortened;
use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_job::fields::http;
use bellwether_job::fields::response::CallResult;

use super::entry::{AuditAction, AuditDetails, Audited, Overridden};
use crate::store::record::{
    Claim, Finished, FireTrigger, Member, MemberState, Operation, Reason, Record, RestoredPause,
};
use crate::store::{Execution, Silence, State};

/// The note in the entry of a pause, or of its end, with `--skip`.
const SKIPS_DUE_TIMES: &str = "skips its due times";
/// Maximum length of the note of a pause in an entry, in bytes.
const NOTE_MAX_BYTES: usize = 256;

impl State {
    /// What `record`, which has the time `wall` and is about to be applied, does.
    pub(in crate::store) fn audited(&self, record: &Record, wall: Wall) -> Vec<Audited> {
        if let Record::Keyed(keyed) = record {
            return self.audited(&keyed.record, wall);
        }
        let Some(mut audited) = self.describe(record) else { return Vec::new() };
        audited.details = details_of(record);
        if !self.supports(Feature::FullAudit) {
            return vec![audited];
        }
        let action = audited.action;
        let mut kills = Vec::new();
        match record {
            Record::JobDelete { job, kill: true } => {
                audited.details.kill = true;
                kills = self.kills_by_deletion(*job);
            }
            Record::JobPut(put) if action == AuditAction::Enable => {
                // Even without a requested time, the mark can be one second older than the record.
                audited.details.since = put.mark.filter(|mark| mark.plus(1) < wall.second());
            }
            Record::Withdrawal(_) => audited.details.kill = true,
            Record::LatePut(late) => audited.details.kill = late.withdraws,
            Record::Claim(claim) => audited.details.force = self.overridden_by(claim),
            Record::Node(member) if action != AuditAction::Leave => {
                audited.details.note = member_text(member);
            }
            Record::Operation(Operation::AcknowledgeNode(_, node, _, reason)) => {
                let name = self.last_name(*node).map_or_else(|| node.to_string(), str::to_owned);
                audited.details.note = format!("only on {name}: {reason}");
            }
            _ => {}
        }
        let mut all = vec![audited];
        all.append(&mut kills);
        all
    }

    /// Keeps for [`State::audit_completion`] what the output in `record` says about a redirect.
    pub(in crate::store) fn note_redirect(&mut self, record: &Record) {
        let Record::Finished(Finished { tail, .. }) = record else { return };
        let result = CallResult::read(tail);
        // Servers before 0.7.0 see no redirect before such a line, and all servers must agree.
        let is_hidden = result.wait.is_some() && !matches!(result.status, Some(429 | 503));
        if !is_hidden {
            self.events.redirect = result.redirect;
        }
    }

    /// Notes that the ephemeral job `name` is about to be deleted, because its `last` run has
    /// succeeded. This entry is the receipt of a callback, and its note is all that a scope shows.
    pub(in crate::store) fn audit_completion(&mut self, name: &str, last: &Execution) {
        if self.supports(Feature::FullAudit) {
            let mut audited = self.about_to(AuditAction::Delete, name.to_owned());
            audited.details.note = "the job is ephemeral, and has succeeded".into();
            if let Some(status) = last.run.outcome().and_then(|ending| ending.http_status) {
                let attempt = last.run.attempt;
                audited.details.note += &format!(" with the status {status}, at attempt {attempt}");
                if last.trigger == FireTrigger::Rerun {
                    audited.details.note += " of a rerun";
                }
            }
            if let Some(redirect) = &self.events.redirect
                && self.supports(Feature::Callbacks)
                && audited.before.as_deref().is_some_and(http::is_request)
            {
                audited.details.note += &format!(", but {redirect}");
            }
            if self.supports(Feature::OneOffs) {
                // The entry for its creation has the definition already.
                audited.before = None;
            }
            self.events.audited.push(audited);
        }
    }

    /// The entry for storing the job `name` in a restore. `None` if `spec` is the stored
    /// definition, or if the cluster has no audit log, so that the whole restore gets one entry.
    pub(in crate::store) fn audited_put(
        &self,
        name: &str,
        spec: &[u8],
        disabled: bool,
    ) -> Option<Audited> {
        let is_same = self.job_named(name).is_some_and(|job| *job.spec == *spec);
        if is_same || !self.has_audit_log() {
            return None;
        }
        Some(self.about_to(self.put_action(name, disabled), name.to_owned()))
    }

    /// Like [`State::audited_put`], for deleting the job `name`.
    pub(in crate::store) fn audited_removal(&self, name: &str) -> Option<Audited> {
        if !self.has_audit_log() {
            return None;
        }
        Some(self.about_to(AuditAction::Delete, name.to_owned()))
    }

    /// The entry for a restored job of a file that has not arrived.
    pub(in crate::store) fn audited_absence(&self, name: &str) -> Audited {
        let mut audited = self.about_to(AuditAction::Delete, name.to_owned());
        audited.details.note = "its suspension and silences wait for its file".into();
        audited
    }

    /// The entry for a `silence` of the job `name` that a restore brings back.
    pub(in crate::store) fn audited_silence(&self, name: &str, silence: &Silence) -> Audited {
        let mut audited = self.about_to(AuditAction::Silence, name.to_owned());
        audited.details.due = Some(silence.since.second());
        audited.details.until = Some(silence.until.second());
        audited.details.note.clone_from(&silence.note);
        audited
    }

    /// The same for a `pause`.
    pub(in crate::store) fn audited_pause(&self, pause: &RestoredPause) -> Audited {
        let note = shortened(&pause.note, NOTE_MAX_BYTES).to_owned();
        let mut audited = self.about_to(AuditAction::Pause, note);
        audited.details.until = pause.until;
        audited
    }

    /// An entry without details. For a change of a job, it has the current definition.
    pub(super) fn about_to(&self, action: AuditAction, subject: String) -> Audited {
        let is_definition = action.defines_job() || action == AuditAction::Delete;
        let job = if is_definition { self.job_named(&subject) } else { None };
        let before = job.map(|job| Rc::clone(&job.spec));
        Audited { action, before, subject, details: AuditDetails::default() }
    }

    fn put_action(&self, name: &str, disabled: bool) -> AuditAction {
        let Some(job) = self.job_named(name) else { return AuditAction::Create };
        if job.facts.disabled == disabled {
            AuditAction::Change
        } else if disabled {
            AuditAction::Disable
        } else {
            AuditAction::Enable
        }
    }

    /// The main entry for `record`, without details. `None` if the record gets none.
    fn describe(&self, record: &Record) -> Option<Audited> {
        match record {
            Record::JobPut(_)
            | Record::JobReturn(_)
            | Record::Withdrawal(_)
            | Record::LatePut(_) => {
                let put = record.job_put()?;
                let action = self.put_action(&put.name, put.facts.disabled);
                Some(self.about_to(action, put.name.clone()))
            }
            Record::Rollback(rollback) => {
                Some(self.about_to(AuditAction::Rollback, rollback.put.name.clone()))
            }
            Record::Claim(claim) if claim.is_node_catchup() => None,
            Record::Claim(claim) => match claim.trigger {
                FireTrigger::Rerun => self.about_job(AuditAction::Rerun, claim.job),
                FireTrigger::Manual => self.about_job(AuditAction::Run, claim.job),
                FireTrigger::Schedule | FireTrigger::Catchup | FireTrigger::Parent => None,
            },
            Record::JobDelete { job, .. } => self.about_job(AuditAction::Delete, *job),
            Record::HistoryCleared(job) => self.about_job(AuditAction::ClearHistory, *job),
            Record::Finished(finished) if finished.ending.reason == Some(Reason::Forgotten) => {
                Some(self.about_to(AuditAction::Forget, self.run_text(finished.run)))
            }
            Record::RestoreCommit(commit) => {
                let jobs = commit.jobs?;
                Some(self.about_to(AuditAction::Restore, format!("{jobs} jobs")))
            }
            Record::Config(servers) if servers.wanted != self.servers.wanted => {
                let names: Vec<String> =
                    servers.wanted.iter().map(|&node| self.node_text(node)).collect();
                Some(self.about_to(AuditAction::ChangeVoters, names.join(", ")))
            }
            Record::Node(member) => {
                let action = match member.state {
                    MemberState::Registered => self.registration_action(member)?,
                    MemberState::Left => self.departure_action(member)?,
                };
                Some(self.about_to(action, member.name.clone()))
            }
            Record::Operation(operation) => Some(self.describe_operation(operation)),
            _ => None,
        }
    }

    /// `None` if there is no job `id`.
    fn about_job(&self, action: AuditAction, id: JobId) -> Option<Audited> {
        Some(self.about_to(action, self.job(id)?.name.to_string()))
    }

    fn describe_operation(&self, operation: &Operation) -> Audited {
        match operation {
            Operation::Silence(job, ..) | Operation::PlanSilence(job, ..) => {
                self.about_to(AuditAction::Silence, self.job_text(*job))
            }
            Operation::Unsilence(job) => self.about_to(AuditAction::Unsilence, self.job_text(*job)),
            Operation::Acknowledge(job, ..) | Operation::AcknowledgeNode(job, ..) => {
                self.about_to(AuditAction::Acknowledge, self.job_text(*job))
            }
            Operation::AcknowledgeBackup(backup, _) => {
                self.about_to(AuditAction::Acknowledge, backup.to_string())
            }
            Operation::ClearVersions(jobs) => {
                let name = jobs.last().map(|&job| self.job_text(job)).unwrap_or_default();
                self.about_to(AuditAction::ClearVersions, name)
            }
            Operation::Kill(run) => self.about_to(AuditAction::Kill, self.run_text(*run)),
            Operation::KillLeftovers(job, run) => {
                self.about_to(AuditAction::Kill, format!("{job}/{}", self.run_id_text(*run)))
            }
            Operation::Remove(node) => {
                self.about_to(AuditAction::RemoveNode, self.node_text(*node))
            }
            Operation::Drain(node, drained) => {
                let action = if *drained { AuditAction::Drain } else { AuditAction::Undrain };
                self.about_to(action, self.node_text(*node))
            }
            Operation::DrainUntil(node, _) => {
                self.about_to(AuditAction::Drain, self.node_text(*node))
            }
            Operation::Pause(note)
            | Operation::PauseUntil(note, _)
            | Operation::PauseSkipping(note, _) => {
                self.about_to(AuditAction::Pause, shortened(note, NOTE_MAX_BYTES).to_owned())
            }
            Operation::Unpause | Operation::UnpauseSkipping => {
                self.about_to(AuditAction::Unpause, String::new())
            }
        }
    }

    /// `None` unless the node itself leaves. If the record has another data directory, the cause is
    /// a different one: a new node has taken over the name, or the cluster was recovered.
    fn departure_action(&self, member: &Member) -> Option<AuditAction> {
        let before = self.member(member.id)?;
        let leaves = before.state == MemberState::Registered && before.store == member.store;
        if leaves && self.supports(Feature::Conditions) { Some(AuditAction::Leave) } else { None }
    }

    /// `None` if the node has only started again.
    fn registration_action(&self, member: &Member) -> Option<AuditAction> {
        if !self.supports(Feature::FullAudit) {
            return None;
        }
        let Some(before) = self.member(member.id) else { return Some(AuditAction::Join) };
        if before.state != member.state || before.store != member.store {
            Some(AuditAction::Join)
        } else if before.name != member.name || member_text(before) != member_text(member) {
            Some(AuditAction::ChangeNode)
        } else {
            None
        }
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
        let repeats_lost_run = lost.any(|run| Some(run.due_second()) == claim.due);
        if repeats_lost_run { Some(Overridden::LostRun) } else { None }
    }

    /// The name of the job, which may be deleted; empty if it is unknown.
    fn job_text(&self, id: JobId) -> String {
        match self.job_or_deleted(id) {
            Some(job) => job.name.to_string(),
            None => String::new(),
        }
    }

    fn node_text(&self, node: NodeId) -> String {
        match self.member(node) {
            Some(member) => member.name.clone(),
            None => format!("node {}", node.get()),
        }
    }

    /// `JOB/RUN`, or only `RUN` if the job is unknown. This is all that a snapshot keeps about the
    /// run of an entry, so [`State::killed_at`] needs the same text as long as the run is open.
    pub(super) fn run_text(&self, run: RunId) -> String {
        let run_id = self.run_id_text(run);
        let jobs = [self.open_run(run), self.owed_retry(run), self.lost_run(run)];
        match jobs.into_iter().flatten().find_map(|id| self.job_or_deleted(id)) {
            Some(job) => format!("{}/{run_id}", job.name),
            None => run_id,
        }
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
        Record::Operation(Operation::PauseUntil(_, until) | Operation::DrainUntil(_, until)) => {
            AuditDetails { until: Some(*until), ..none }
        }
        Record::Operation(Operation::PauseSkipping(_, until)) => {
            AuditDetails { until: *until, note: SKIPS_DUE_TIMES.to_owned(), ..none }
        }
        Record::Operation(Operation::UnpauseSkipping) => {
            AuditDetails { note: SKIPS_DUE_TIMES.to_owned(), ..none }
        }
        Record::Operation(Operation::Silence(_, until, note)) => {
            AuditDetails { until: Some(*until), note: note.clone(), ..none }
        }
        Record::Operation(Operation::PlanSilence(_, start, until, note)) => {
            AuditDetails { due: Some(*start), until: Some(*until), note: note.clone(), ..none }
        }
        Record::Operation(
            Operation::Acknowledge(_, _, reason) | Operation::AcknowledgeBackup(_, reason),
        ) => AuditDetails { note: reason.clone(), ..none },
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
