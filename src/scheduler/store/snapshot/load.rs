//! Loads the state from the chunks of a snapshot. The chunks are read from a disk, so they are
//! checked: a state that [`State::check`] would reject is refused.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use bellwether_base::codec::{DecodeError, Decoder};
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Second;

use super::{
    ABSENCES, AUDIT, AUDIT_COUNTS, CONDITION, CONTROLS, DRAIN_TIME, FORMER_NAME, HEADER, INCIDENT,
    INCIDENT_FACTS, INCIDENTS, INPUTS, INTERRUPTION, JOB, LATER_VERSION, NOTIFICATIONS, ONE_OFF,
    ONE_OFF_RESULT, OPEN_FIRE, ORIGIN, OWED_ORIGIN, PAUSE, PLANNED_SILENCES, PROBLEM, RESPONSE,
    RESULTS, REVISIONS, SETTLED_BACKUPS, SKIPS, STAGED, STORES_INCIDENTS, SUMMARIES,
    SUMMARIES_PER_ENTRY, UNKNOWN_ONE_OFFS, VERSION,
};
use crate::store::absences::Absences;
use crate::store::audit::AuditCounts;
use crate::store::audit::entry::AuditEntry;
use crate::store::idempotency::{RESPONSES_MAX, StoredResponse};
use crate::store::incidents::list::{AddedFacts, JobIncidents};
use crate::store::interruptions::{INTERRUPTIONS_MAX, Interruption};
use crate::store::jobs::controls::Controls;
use crate::store::jobs::silences::Silence;
use crate::store::jobs::versions::VersionSpan;
use crate::store::jobs::{Job, JobPast, REVISIONS_MAX, RecordedSkip, Revision, SKIPS_MAX};
use crate::store::members::FORMER_NAMES_MAX;
use crate::store::notifications::NotificationEntry;
use crate::store::record::RestorePart;
use crate::store::record::added::Added;
use crate::store::record::codec::OF_JOB;
use crate::store::record::condition::Condition;
use crate::store::runs::fires::{Fire, FireKind, Queue};
use crate::store::runs::lost::LOST_MAX;
use crate::store::runs::summary::Summary;
use crate::store::{Incident, Incidents, Inputs, Origin, SettledBackups, StandingProblem, State};

const BAD_INCIDENTS: SnapshotError = SnapshotError::Order("incidents out of order, or too many");

/// Why the chunks of a snapshot are not a valid state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotError {
    /// The bytes of a chunk are invalid.
    Bytes(DecodeError),
    /// A part of the snapshot is out of order or contradicts another part.
    Order(&'static str),
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bytes(error) => write!(f, "a chunk of the snapshot {error}"),
            Self::Order(what) => write!(f, "the snapshot has {what}"),
        }
    }
}

impl std::error::Error for SnapshotError {}

impl From<DecodeError> for SnapshotError {
    fn from(error: DecodeError) -> Self {
        Self::Bytes(error)
    }
}

/// Builds a state from the chunks of a snapshot, given in order.
#[derive(Debug, Default)]
pub struct SnapshotLoader {
    state: State,
    /// The position of the newest entry, which limits what may follow.
    position: LoadPosition,
    /// The job whose fires and skips follow, and whether it is a deleted job.
    current: Option<(Box<Job>, bool)>,
    /// The incidents of that job.
    incidents: Option<Incidents>,
    /// The jobs in order of id. Adding them to the state all at once makes its tree denser.
    jobs: Vec<(JobId, Box<Job>)>,
}

/// The order of the entries. The entries from `Job` to `Incidents` repeat for each job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
enum LoadPosition {
    #[default]
    Start,
    Header,
    Problems,
    Interruptions,
    Notifications,
    Origins,
    OneOffs,
    StoresIncidents,
    Job,
    OpenFires,
    Summaries,
    Skips,
    Revisions,
    Controls,
    Results,
    Inputs,
    LaterVersions,
    Incidents,
    StoredResponses,
    Staged,
    Audit,
    Versions,
}

impl SnapshotLoader {
    /// A loader without any data.
    pub fn new() -> Self {
        Self::default()
    }

    /// Loads the next chunk.
    ///
    /// # Errors
    /// When the chunk is invalid or out of order. The loader can't be used after that.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let mut input = Decoder::new(bytes);
        while input.remaining() > 0 {
            let tag = input.u8()?;
            if self.position == LoadPosition::Start && tag != HEADER {
                return Err(SnapshotError::Order("no header"));
            }
            match tag {
                HEADER => self.header(&mut input)?,
                AUDIT_COUNTS => self.add_audit_counts(input.get()?)?,
                PAUSE => self.add_pause(&mut input)?,
                SETTLED_BACKUPS => self.add_settled_backups(input.get()?)?,
                ABSENCES => self.add_absences(input.get()?, input.get()?)?,
                DRAIN_TIME => self.add_drain_time(input.get()?, input.get()?)?,
                CONDITION => self.add_condition(input.get()?, input.get()?)?,
                FORMER_NAME => self.add_name((input.get()?, input.get()?), input.get()?)?,
                PROBLEM => self.add_problem(input.get()?)?,
                INTERRUPTION => self.add_interruption(input.get()?)?,
                NOTIFICATIONS => self.add_notification(input.get()?)?,
                ORIGIN => self.add_origin(input.get()?, input.get()?)?,
                OWED_ORIGIN => self.add_owed_origin(&mut input)?,
                UNKNOWN_ONE_OFFS => self.add_unknown_one_offs(input.get()?)?,
                ONE_OFF => self.add_one_off(input.get()?, None)?,
                ONE_OFF_RESULT => self.add_one_off(input.get()?, Some(input.get()?))?,
                STORES_INCIDENTS => self.mark_incidents()?,
                JOB => self.open_job(&mut input)?,
                OPEN_FIRE => self.add_open_fire(input.get()?)?,
                SUMMARIES => self.add_summaries(&mut input)?,
                SKIPS => self.add_skips(input.get()?)?,
                REVISIONS => self.add_revisions(input.get()?)?,
                CONTROLS => self.add_controls(input.get()?)?,
                PLANNED_SILENCES => self.add_planned_silences(input.get()?)?,
                RESULTS => self.add_results(input.get()?, input.get()?)?,
                INPUTS => self.add_inputs(input.get()?, input.get()?)?,
                LATER_VERSION => self.add_later_version(input.get()?, input.get()?)?,
                INCIDENTS => self.begin_incidents(input.get()?)?,
                INCIDENT_FACTS => self.add_incident_facts(input.get()?)?,
                INCIDENT => self.add_incident(input.get()?)?,
                RESPONSE => {
                    self.begin_last(LoadPosition::StoredResponses)?;
                    self.add_response(input.get()?, input.get()?)?;
                }
                STAGED => {
                    self.begin_last(LoadPosition::Staged)?;
                    self.add_staged(input.get()?, input.get()?)?;
                }
                AUDIT => {
                    self.begin_last(LoadPosition::Audit)?;
                    self.add_audit(input.get()?)?;
                }
                VERSION => {
                    self.begin_last(LoadPosition::Versions)?;
                    if !self.state.versions.restore(input.get()?) {
                        return Err(SnapshotError::Order("versions out of order, or too many"));
                    }
                }
                _ => return Err(DecodeError::Invalid("tag").into()),
            }
        }
        Ok(())
    }

    /// Returns the state after the last chunk.
    ///
    /// # Errors
    /// When there was no chunk, the last job is invalid, two jobs have the same name, or the parent
    /// of a job is invalid.
    pub fn finish(mut self) -> Result<State, SnapshotError> {
        if self.position == LoadPosition::Start {
            return Err(SnapshotError::Order("no header"));
        }
        self.close_job()?;
        self.state.names = by_name(&self.jobs);
        if self.state.names.len() != self.jobs.len() {
            return Err(SnapshotError::Order("two jobs with the same name"));
        }
        self.state.jobs = self.jobs.into_iter().collect();
        if !self.state.versions_are_sound() {
            return Err(SnapshotError::Order("a former version that no job had"));
        }
        if !self.state.locks.is_settled() {
            return Err(SnapshotError::Order("a run that waits for a free lock"));
        }
        if !self.state.steps_are_sound() || !self.state.turns_are_sound() {
            return Err(SnapshotError::Order("a run whose parent or turn never comes"));
        }
        if self.state.link_all() {
            Ok(self.state)
        } else {
            Err(SnapshotError::Order("a job whose parent is missing or runs after it"))
        }
    }

    fn header(&mut self, input: &mut Decoder<'_>) -> Result<(), SnapshotError> {
        if self.position != LoadPosition::Start {
            return Err(SnapshotError::Order("two headers"));
        }
        self.position = LoadPosition::Header;
        self.state = input.get()?;
        Ok(())
    }

    fn add_absences(&mut self, node: NodeId, of_node: Absences) -> Result<(), SnapshotError> {
        let State { members, absences, drain_times, conditions, former, .. } = &mut self.state;
        let follows = absences.last_key_value().is_none_or(|(last, _)| *last < node);
        absences.insert(node, of_node);
        let is_first = drain_times.is_empty() && conditions.is_empty() && former.is_empty();
        let is_valid = follows && is_first && members.contains_key(&node);
        if self.position == LoadPosition::Header && is_valid {
            Ok(())
        } else {
            Err(SnapshotError::Order("absences of nodes out of order"))
        }
    }

    fn add_drain_time(&mut self, node: NodeId, at: Second) -> Result<(), SnapshotError> {
        let State { drained, drain_times, conditions, former, .. } = &mut self.state;
        let follows = drain_times.last_key_value().is_none_or(|(last, _)| *last < node);
        drain_times.insert(node, at);
        let is_valid =
            follows && drained.contains(&node) && conditions.is_empty() && former.is_empty();
        if self.position == LoadPosition::Header && is_valid {
            Ok(())
        } else {
            Err(SnapshotError::Order("times of drains out of order"))
        }
    }

    fn add_condition(&mut self, node: NodeId, condition: Condition) -> Result<(), SnapshotError> {
        let State { members, conditions, former, .. } = &mut self.state;
        let follows = conditions.last_key_value().is_none_or(|(last, _)| *last < node);
        conditions.insert(node, condition);
        let is_valid = follows && members.contains_key(&node) && former.is_empty();
        if self.position == LoadPosition::Header && is_valid {
            Ok(())
        } else {
            Err(SnapshotError::Order("conditions of nodes out of order"))
        }
    }

    fn add_name(&mut self, key: (NodeId, Index), name: String) -> Result<(), SnapshotError> {
        let State { former, applied, .. } = &mut self.state;
        let follows = former.last_key_value().is_none_or(|(last, _)| *last < key);
        former.insert(key, name);
        let is_valid = follows && key.1 <= *applied && former.len() <= FORMER_NAMES_MAX;
        if self.position == LoadPosition::Header && is_valid {
            Ok(())
        } else {
            Err(SnapshotError::Order("former names out of order"))
        }
    }

    fn add_problem(&mut self, problem: StandingProblem) -> Result<(), SnapshotError> {
        let id = problem.finding.id();
        let follows = self.state.problems.last_key_value().is_none_or(|(last, _)| *last < id);
        if self.position > LoadPosition::Problems || !follows || !self.state.keep_problem(problem) {
            return Err(SnapshotError::Order("problems out of order, or too many"));
        }
        self.position = LoadPosition::Problems;
        Ok(())
    }

    fn open_job(&mut self, input: &mut Decoder<'_>) -> Result<(), SnapshotError> {
        let before = self.current.as_ref().map(|(job, _)| job.id);
        self.close_job()?;
        let (deleted, mut job): (bool, Box<Job>) = input.get()?;
        if !deleted {
            job.timing = self.state.timings.take(job.timing);
        }
        if self.position > LoadPosition::Incidents || before.is_some_and(|before| before >= job.id)
        {
            return Err(SnapshotError::Order("jobs out of order"));
        }
        if job.id.0.max(job.version) > self.state.applied.0 {
            return Err(SnapshotError::Order("a job that is newer than the snapshot"));
        }
        self.position = LoadPosition::Job;
        self.current = Some((job, deleted));
        Ok(())
    }

    /// The history of the job that is being loaded. An error if the entry `next` may not follow the
    /// newest one.
    fn past(&mut self, next: LoadPosition) -> Result<&mut JobPast, SnapshotError> {
        if self.position > next {
            return Err(SnapshotError::Order("the parts of a job out of order"));
        }
        self.position = next;
        let past = self.current.as_mut().and_then(|(job, _)| job.past.as_deref_mut());
        past.ok_or(SnapshotError::Order("a history without a job"))
    }

    fn add_open_fire(&mut self, mut fire: Fire) -> Result<(), SnapshotError> {
        if fire.group > self.state.applied
            || fire.runs.iter().any(|r| r.record > self.state.applied)
        {
            return Err(SnapshotError::Order("a fire that is newer than the snapshot"));
        }
        if !fire.runs_are_in_order() || fire.is_over() {
            return Err(SnapshotError::Order("runs out of order"));
        }
        if let Some((job, _)) = &self.current
            && *fire.spec == *OF_JOB
        {
            fire.spec = Rc::clone(&job.spec);
        }
        if fire.is_rerun() && fire.kind == FireKind::Ordinary {
            fire.kind = FireKind::Rerun;
        } else if fire.kind != FireKind::AfterRerun
            && fire.is_rerun() != (fire.kind == FireKind::NodeCatchup)
        {
            return Err(DecodeError::Invalid("kind of a fire").into());
        }
        let past = self.past(LoadPosition::OpenFires)?;
        if past.history.open_fires().next_back().is_some_and(|last| last.group >= fire.group) {
            return Err(SnapshotError::Order("fires out of order"));
        }
        past.history.push(fire);
        Ok(())
    }

    fn add_summaries(&mut self, input: &mut Decoder<'_>) -> Result<(), SnapshotError> {
        let applied = self.state.applied;
        let count = usize::from(input.u16()?);
        if !(1..=SUMMARIES_PER_ENTRY).contains(&count) {
            return Err(DecodeError::Invalid("count of summaries").into());
        }
        let past = self.past(LoadPosition::Summaries)?;
        for _ in 0..count {
            let summary: Summary = input.get()?;
            if summary.group() > applied || summary.execution().run.record > applied {
                return Err(SnapshotError::Order("a fire that is newer than the snapshot"));
            }
            if past.history.fire(summary.group()).is_some() || !past.history.restore(summary) {
                return Err(SnapshotError::Order("fires out of order"));
            }
        }
        Ok(())
    }

    fn add_skips(&mut self, skips: Vec<RecordedSkip>) -> Result<(), SnapshotError> {
        let past = self.past(LoadPosition::Skips)?;
        for skip in skips {
            if past.skips.back().is_some_and(|last| last.index >= skip.index) {
                return Err(SnapshotError::Order("skips out of order"));
            }
            past.skips.push_back(skip);
        }
        if past.skips.len() > SKIPS_MAX {
            Err(SnapshotError::Order("too many skips of a job"))
        } else {
            Ok(())
        }
    }

    fn add_revisions(&mut self, revisions: Vec<Revision>) -> Result<(), SnapshotError> {
        let applied = self.state.applied;
        let past = self.past(LoadPosition::Revisions)?;
        let is_sorted = revisions.is_sorted_by(|a, b| a.index < b.index);
        let last = revisions.last().map(|last| last.index);
        // Only the last revision can end with the deletion of the job.
        let is_deleted = revisions.iter().rev().skip(1).any(|revision| revision.deleted);
        if !past.revisions.is_empty() || !is_sorted || last > Some(applied) || is_deleted {
            return Err(SnapshotError::Order("former schedules out of order"));
        }
        past.revisions = revisions;
        if past.revisions.len() > REVISIONS_MAX {
            Err(SnapshotError::Order("too many former schedules of a job"))
        } else {
            Ok(())
        }
    }

    fn add_controls(&mut self, controls: Box<Controls>) -> Result<(), SnapshotError> {
        match self.past(LoadPosition::Controls)?.controls.replace(controls) {
            None => Ok(()),
            Some(_) => Err(SnapshotError::Order("the parts of a job out of order")),
        }
    }

    fn add_planned_silences(&mut self, planned: Vec<Silence>) -> Result<(), SnapshotError> {
        let controls = self.past(LoadPosition::Controls)?.controls.as_mut();
        if controls.is_some_and(|controls| controls.silences.restore_planned(planned)) {
            Ok(())
        } else {
            Err(SnapshotError::Order("planned silences out of order, or too many"))
        }
    }

    fn add_results(&mut self, due: Second, spans: Vec<VersionSpan>) -> Result<(), SnapshotError> {
        let is_first = self.position < LoadPosition::Results;
        let is_empty = due == Second::default() && spans.is_empty();
        let is_sorted = spans.is_sorted_by(|(_, replaced), (next, _)| replaced.0 <= *next)
            && spans.iter().all(|(number, replaced)| *number < replaced.0);
        let past = self.past(LoadPosition::Results)?;
        past.judged_due = due;
        past.run_versions = spans.into();
        if is_first && is_sorted && !is_empty {
            Ok(())
        } else {
            Err(SnapshotError::Order("the versions of runs out of order"))
        }
    }

    fn add_inputs(&mut self, group: Index, inputs: Inputs) -> Result<(), SnapshotError> {
        if self.past(LoadPosition::Inputs)?.history.keep_inputs(group, inputs) {
            Ok(())
        } else {
            Err(SnapshotError::Order("inputs out of order, or without a fire"))
        }
    }

    fn add_later_version(&mut self, run: RunId, version: u64) -> Result<(), SnapshotError> {
        if self.past(LoadPosition::LaterVersions)?.history.keep_version(run, version) {
            Ok(())
        } else {
            Err(SnapshotError::Order("two versions of a run, or one without a fire"))
        }
    }

    fn mark_incidents(&mut self) -> Result<(), SnapshotError> {
        if self.position >= LoadPosition::StoresIncidents {
            return Err(BAD_INCIDENTS);
        }
        self.position = LoadPosition::StoresIncidents;
        self.state.stores_incidents = true;
        Ok(())
    }

    fn begin_incidents(&mut self, incidents: Incidents) -> Result<(), SnapshotError> {
        self.past(LoadPosition::Incidents)?;
        if self.incidents.is_some() || !self.state.stores_incidents {
            return Err(BAD_INCIDENTS);
        }
        self.incidents = Some(incidents);
        Ok(())
    }

    fn add_incident_facts(&mut self, added: AddedFacts) -> Result<(), SnapshotError> {
        let incidents = self.incidents.as_mut().ok_or(BAD_INCIDENTS)?;
        let is_first = incidents.added == AddedFacts::default() && incidents.all().next().is_none();
        if !is_first || added == AddedFacts::default() {
            return Err(BAD_INCIDENTS);
        }
        incidents.added = added;
        Ok(())
    }

    fn add_incident(&mut self, incident: Incident) -> Result<(), SnapshotError> {
        let incidents = self.incidents.as_mut().ok_or(BAD_INCIDENTS)?;
        if incidents.restore(incident) { Ok(()) } else { Err(BAD_INCIDENTS) }
    }

    fn end_incidents(&mut self, job: &mut Job) -> Result<(), SnapshotError> {
        let Some(incidents) = self.incidents.take() else { return Ok(()) };
        if !incidents.is_sound() || incidents == Incidents::default() {
            return Err(BAD_INCIDENTS);
        }
        job.past_mut().incidents = JobIncidents::new(incidents);
        self.state.incident_totals.add(job);
        Ok(())
    }

    fn add_origin(&mut self, key: (JobId, Index), origin: Origin) -> Result<(), SnapshotError> {
        let is_first = self.position <= LoadPosition::Origins;
        self.position = LoadPosition::Origins;
        if is_first && self.state.chains.restore_origin(key, origin) {
            Ok(())
        } else {
            Err(SnapshotError::Order("origins out of order, or without a pending fire"))
        }
    }

    fn add_owed_origin(&mut self, input: &mut Decoder<'_>) -> Result<(), SnapshotError> {
        let key = input.get()?;
        let mut origin: Origin = input.get()?;
        origin.kind = input.get()?;
        origin.is_missed = input.get()?;
        origin.step = Added::decode(input)?;
        if origin.is_plain() || origin.kind == FireKind::NodeCatchup {
            return Err(DecodeError::Invalid("kind of a pending fire").into());
        }
        self.add_origin(key, origin)
    }

    fn add_unknown_one_offs(&mut self, until: Second) -> Result<(), SnapshotError> {
        if self.position >= LoadPosition::OneOffs || until == Second::default() {
            return Err(SnapshotError::Order("one-off times out of order"));
        }
        self.position = LoadPosition::OneOffs;
        self.state.one_offs.unknown_until = until;
        Ok(())
    }

    fn add_one_off(
        &mut self,
        one_off: (Second, u64),
        has_succeeded: Option<bool>,
    ) -> Result<(), SnapshotError> {
        if self.position > LoadPosition::OneOffs
            || !self.state.one_offs.restore(one_off, has_succeeded)
        {
            return Err(SnapshotError::Order("one-off times out of order, or too many"));
        }
        self.position = LoadPosition::OneOffs;
        Ok(())
    }

    fn add_pause(&mut self, input: &mut Decoder<'_>) -> Result<(), SnapshotError> {
        let is_first = self.position == LoadPosition::Header && self.state.former.is_empty();
        if is_first
            && let Some(paused) = &mut self.state.paused
            && !paused.has_details()
        {
            (paused.until, paused.author) = input.get()?;
            (paused.began, paused.skips) = Added::decode(input)?;
            if paused.has_details() {
                return Ok(());
            }
        }
        Err(SnapshotError::Order("the details of a pause out of order"))
    }

    fn add_settled_backups(&mut self, settled: SettledBackups) -> Result<(), SnapshotError> {
        let none = SettledBackups::default();
        let is_first = self.position == LoadPosition::Header && self.state.settled_backups == none;
        if !is_first || settled == none {
            return Err(SnapshotError::Order("settled backups out of order"));
        }
        self.state.settled_backups = settled;
        Ok(())
    }

    fn add_interruption(&mut self, interruption: Interruption) -> Result<(), SnapshotError> {
        let is_first = self.position <= LoadPosition::Interruptions;
        self.position = LoadPosition::Interruptions;
        self.state.interruptions.push_back(interruption);
        if is_first && self.state.interruptions.len() <= INTERRUPTIONS_MAX {
            Ok(())
        } else {
            Err(SnapshotError::Order("interruptions out of order, or too many"))
        }
    }

    fn add_notification(&mut self, entry: NotificationEntry) -> Result<(), SnapshotError> {
        let is_first = self.position <= LoadPosition::Notifications;
        self.position = LoadPosition::Notifications;
        if is_first && self.state.notifications.restore(entry) {
            Ok(())
        } else {
            Err(SnapshotError::Order("notifications out of order, or too many"))
        }
    }

    fn add_audit_counts(&mut self, counts: AuditCounts) -> Result<(), SnapshotError> {
        let before = self.state.audit.counts;
        let none = AuditCounts::default();
        self.state.audit.counts = counts;
        let is_first = self.position == LoadPosition::Header && self.state.former.is_empty();
        if is_first && before == none && counts != none {
            Ok(())
        } else {
            Err(SnapshotError::Order("the counts of the audit trail out of order"))
        }
    }

    fn add_audit(&mut self, entry: AuditEntry) -> Result<(), SnapshotError> {
        let State { audit, applied, .. } = &mut self.state;
        // The entries of a restore have the same index.
        let is_in_order = audit.newest() <= Some(entry.index) && entry.index <= *applied;
        let before = audit.len();
        audit.push(Rc::new(entry));
        if is_in_order && audit.len() > before {
            Ok(())
        } else {
            Err(SnapshotError::Order("an audit trail out of order, or too long"))
        }
    }

    /// Begins one of the parts that follow the last job.
    fn begin_last(&mut self, position: LoadPosition) -> Result<(), SnapshotError> {
        self.close_job()?;
        if self.position > position {
            return Err(SnapshotError::Order("its answers or staged jobs out of order"));
        }
        self.position = position;
        Ok(())
    }

    fn add_staged(&mut self, index: Index, part: RestorePart) -> Result<(), SnapshotError> {
        let State { staged, timings, applied, .. } = &mut self.state;
        if staged.newest() >= Some(index) || index > *applied {
            return Err(SnapshotError::Order("jobs of a restore out of order"));
        }
        if staged.add(index, part, timings) {
            Ok(())
        } else {
            Err(SnapshotError::Order("two restores, or one that is too large"))
        }
    }

    fn add_response(
        &mut self,
        index: Index,
        response: StoredResponse,
    ) -> Result<(), SnapshotError> {
        let newest = self.state.responses.iter().next_back().map(|(index, _)| index);
        if newest >= Some(index) || index > self.state.applied {
            return Err(SnapshotError::Order("answers out of order"));
        }
        let count = self.state.responses.iter().len();
        self.state.responses.put(index, response);
        if count == RESPONSES_MAX || self.state.responses.iter().len() == count {
            return Err(SnapshotError::Order("too many answers, or two with the same key"));
        }
        Ok(())
    }

    fn close_job(&mut self) -> Result<(), SnapshotError> {
        let Some((mut job, deleted)) = self.current.take() else { return Ok(()) };
        if let Some(past) = &mut job.past {
            if past.history.exceeds(usize::from(job.facts.keep)) {
                return Err(SnapshotError::Order("more fires than their job keeps"));
            }
            past.history.finish_restore();
        }
        self.end_incidents(&mut job)?;
        let State { open, owed, lost, locks, sets, .. } = &mut self.state;
        let is_other = job.open_runs().any(|run| open.insert(run, job.id).is_some())
            || job.owed_retries().any(|run| owed.insert(run, job.id).is_some())
            || job.lost_runs().any(|run| lost.insert(run, job.id).is_some());
        if is_other {
            return Err(SnapshotError::Order("a run that belongs to two jobs"));
        }
        if deleted && job.owed_retries().next().is_some() {
            return Err(SnapshotError::Order("a deleted job that needs a retry"));
        }
        locks.load(&job, deleted);
        if !deleted {
            sets.define(job.id, None, Some(&job.spec));
        }
        let waits = |fire: &Fire| fire.runs_in(Queue::Lock).all(|run| locks.knows(run));
        let is_valid = job.has_valid_queue() && job.open_fires().all(waits);
        if !is_valid || deleted && job.queued_runs().next().is_some() {
            return Err(SnapshotError::Order("a queued run that waits for no other one"));
        }
        if lost.len() > LOST_MAX {
            return Err(SnapshotError::Order("too many lost runs"));
        }
        match (deleted, job.may_have_runs()) {
            (true, false) if job.deletion().is_none() => {
                Err(SnapshotError::Order("a deleted job without an open run"))
            }
            (true, _) => {
                self.state.deletions.add(&job);
                self.state.deleted.insert(job.id, job);
                if self.state.deletions.is_within_limits() {
                    Ok(())
                } else {
                    Err(SnapshotError::Order("too many deleted jobs"))
                }
            }
            (false, _) if job.deletion().is_some() => {
                Err(SnapshotError::Order("a job that was deleted"))
            }
            (false, _) => {
                self.state.expiries.add(&job);
                self.jobs.push((job.id, job));
                Ok(())
            }
        }
    }
}

/// The jobs by name. They are sorted by the first 16 bytes of the names, which are copied side by
/// side, because the names themselves are scattered in memory.
fn by_name(jobs: &[(JobId, Box<Job>)]) -> BTreeMap<Rc<str>, JobId> {
    let beginning = |name: &str| {
        let mut bytes = [0; 16];
        let length = name.len().min(bytes.len());
        bytes[..length].copy_from_slice(&name.as_bytes()[..length]);
        u128::from_be_bytes(bytes)
    };
    let mut names: Vec<(u128, Rc<str>, JobId)> =
        jobs.iter().map(|(id, job)| (beginning(&job.name), Rc::clone(&job.name), *id)).collect();
    names.sort_unstable();
    names.into_iter().map(|(_, name, id)| (name, id)).collect()
}
