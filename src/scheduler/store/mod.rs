//! The replicated state: the result of applying the committed journal with [`State::apply`].
//!
//! The state holds the jobs, their fires and runs, and the registry of nodes. It does not hold the
//! output of runs, only the index of the record that contains it. Applying a record reads no clock,
//! time zone or setting: the record carries everything that the decision depended on. The
//! same journal therefore gives the same state on every node, at any time. The node applies one
//! committed record at a time.
//!
//! `record` defines what the journal contains, `jobs` and `runs` apply most of it, and `snapshot`
//! saves and loads the state. `compat` serves old data. The other files each hold one
//! smaller part of the state.

mod absences;
mod audit;
mod backup_name;
mod clock;
mod compat;
mod conditions;
mod idempotency;
mod incidents;
mod interruptions;
mod jobs;
mod members;
mod notifications;
mod operations;
mod problems;
mod record;
mod replay;
mod rules;
mod runs;
pub(crate) mod selection;
mod snapshot;
mod transient;
mod unapplied;

pub use absences::ABSENCE_GRACE;
pub(crate) use audit::AUDIT_MAX;
pub use audit::AuditCounts;
pub use audit::entry::{AuditAction, AuditDetails, AuditEntry, AuditEvent, Overridden};
pub use backup_name::{BackupName, Retirement, SettledBackups};
pub use clock::RELEASE;
pub use idempotency::{KEY_MAX_BYTES, RequestKey, StoredResponse};
pub use incidents::list::Incidents;
pub use incidents::{
    Closure, ENDED_INCIDENTS_MAX, FailureStreak, Incident, IncidentEnd, IncidentKind,
    JOB_ENDED_INCIDENTS_MAX, Occurrence, Removed, WorkValues,
};
pub use interruptions::{Interruption, InterruptionCause, PAUSE_NOTE_MAX_BYTES, Paused};
pub use jobs::cursor::JobCursor;
pub(crate) use jobs::dependencies::ANCESTORS_MAX;
pub use jobs::dependencies::{CHAINED_MAX, check_chain};
pub use jobs::facts::{EndRules, Facts, JobTiming, Overlap};
pub use jobs::one_offs::OneOffResult;
pub use jobs::origins::Origin;
pub use jobs::restore::{RESTORED_AT_ONCE, STAGED_MAX_BYTES};
pub use jobs::returns::{FormerJob, FormerJobs};
pub use jobs::revisions::{DELETED_KEEP, DELETED_MAX};
pub use jobs::sets::{GroupName, set_of};
pub use jobs::silences::{PLANNED_SILENCES_MAX, Silence, Silences};
pub use jobs::versions::{VERSIONS_MAX, Version};
pub use jobs::{Job, REVISIONS_MAX, RecordedSkip, Revision, SKIPS_MAX};
pub use notifications::{
    AddressChange, Notification, NotificationChanges, Notifications, NotifiedAlert,
    RUNS_WAITING_MAX, RunPosition, SUBSCRIPTIONS_MAX, SettledNotifications, Subject, Subscriber,
    Subscription, WAITING_MAX,
};
pub use problems::PROBLEMS_KEPT_MAX;
pub use record::change::{ChainError, EndedRun, Restored, SkippedTimes, StateChange};
pub use record::codec::{ACTOR_MAX_BYTES, SCHEMA, SCHEMA_MIN, output_in};
pub use record::condition::{Condition, Impairment};
pub use record::failure::ProcessFailure;
pub use record::hindrance::Hindrance;
pub use record::inputs::{Inputs, Repeat, Successors};
pub use record::problem::{Finding, ProblemCause, ProblemId, ProblemSubject, StandingProblem};
pub use record::report::RunReport;
pub use record::step::{FirstDecision, ParentResult, ParentResults, Step};
pub use record::{
    Claim, ClockReturn, DueRange, Ending, Entry, FinalState, Finished, FireTrigger, ForeignBackup,
    JobDecisions, JobPut, JobReturn, KeyedRecord, LatePut, LockMiss, Member, MemberState,
    Operation, Reason, Record, RestoreCommit, RestorePart, RestoredPause, Retry, Rollback,
    SET_BACK_MAX, Servers, SetBack, Skip, SkipReason, TARGETS_MAX,
};
pub use replay::Replay;
pub use runs::admission::{OWED_WAITING_MAX, ReplacedRuns};
pub use runs::due_times::{DueRun, DueTime, Role};
pub use runs::fires::{Execution, Fire, FireKind, Killed, Queue, Run, RunState};
pub use runs::locks::{LockRequest, LockUse};
pub(crate) use runs::lost::LOST_MAX;
pub use runs::verdicts::JudgedDueTime;
pub use runs::yields::Newcomer;
pub use snapshot::Piece;
pub use snapshot::load::{SnapshotError, SnapshotLoader};
pub use snapshot::walk::{BACKUPS_MAX, Backup, BackupStep};
pub use transient::REMOVE_AFTER_MIN;
pub use unapplied::{Affected, Unapplied};

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use absences::Absences;
use audit::AuditTrail;
use idempotency::StoredResponses;
use incidents::apply::IncidentTotals;
use interruptions::Interruptions;
use jobs::Timings;
use jobs::controls::Expiries;
use jobs::dependencies::Chains;
use jobs::one_offs::ClaimedOneOffs;
use jobs::restore::{Restoring, Staged};
use jobs::revisions::Deletions;
use jobs::sets::Sets;
use jobs::versions::Versions;
use members::FormerNames;
use record::change::RecordEvents;
use runs::locks::Locks;
use snapshot::Cursor;
use snapshot::walk::Backups;

use bellwether_base::ident::{Epoch, Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Feature;
pub use bellwether_job::node_files::SET_KEY;
pub use bellwether_job::{Counts, Status};

/// Maximum number of jobs in the state.
pub const JOBS_MAX: usize = 1_000_000;

/// The replicated state after the newest applied record.
#[derive(Debug, Default)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub struct State {
    applied: Index,
    epoch: Epoch,
    newest_wall: Wall,
    /// The latest time in the records before the clock was corrected backwards. It is kept because
    /// the correction may be the wrong one of the two times.
    former_wall: Wall,
    clock_era: u32,
    /// The first record after which all servers of this cluster had `Feature::OwedWork`; 0 before
    /// it.
    owed_since: Index,
    /// The same for `Feature::Steps`. It stays while a joining server closes the other gates.
    steps_since: Index,
    servers: Servers,
    members: BTreeMap<NodeId, Member>,
    former: FormerNames,
    /// Registered nodes that get no new runs.
    drained: BTreeSet<NodeId>,
    /// When each node was drained, if all servers had `Feature::Outcomes` at that time.
    drain_times: BTreeMap<NodeId, Second>,
    conditions: BTreeMap<NodeId, Condition>,
    absences: BTreeMap<NodeId, Absences>,
    problems: BTreeMap<ProblemId, StandingProblem>,
    settled_backups: SettledBackups,
    paused: Option<Paused>,
    jobs: BTreeMap<JobId, Box<Job>>,
    names: BTreeMap<Rc<str>, JobId>,
    timings: Timings,
    chains: Chains,
    locks: Locks,
    sets: Sets,
    versions: Versions,
    expiries: Expiries,
    one_offs: ClaimedOneOffs,
    stores_incidents: bool,
    incident_totals: IncidentTotals,
    /// Deleted jobs that may still have live runs, or are among the newest deletions.
    deleted: BTreeMap<JobId, Box<Job>>,
    deletions: Deletions,
    audit: AuditTrail,
    interruptions: Interruptions,
    notifications: Notifications,
    /// Every run that has not ended, with its job.
    open: BTreeMap<RunId, JobId>,
    /// Every failed run that still needs a retry, with its job.
    owed: BTreeMap<RunId, JobId>,
    /// Every run that was given up as lost but may still be alive, with its job.
    lost: BTreeMap<RunId, JobId>,
    responses: StoredResponses,
    /// Index of the newest checkpoint record.
    checkpoint: Option<Index>,
    /// The snapshot in progress.
    cursor: Option<Box<Cursor>>,
    backups: Backups,
    staged: Staged,
    /// The restore that the newest record commits or discards.
    restoring: Option<Box<Restoring>>,
    events: RecordEvents,
}

impl State {
    /// The empty state, before the first record.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next committed record and returns what it changed.
    ///
    /// # Panics
    /// When `entry` does not directly follow the newest applied record: a gap would corrupt the
    /// state.
    pub fn apply(&mut self, entry: Entry) -> StateChange {
        let mut change = self.begin(entry, RESTORED_AT_ONCE);
        loop {
            match change {
                Some(change) => return change,
                None => change = self.step(RESTORED_AT_ONCE),
            }
        }
    }

    /// Starts to apply the next committed record. Returns what it changed, or `None` if the record
    /// changes more than `jobs` jobs: then call [`State::step`] until that returns the change. The
    /// record counts as applied only after its last step.
    ///
    /// # Panics
    /// When `entry` does not directly follow the newest applied record, or that record has steps
    /// left.
    pub fn begin(&mut self, entry: Entry, jobs: usize) -> Option<StateChange> {
        assert!(!self.is_applying(), "invariant: the previous record must be fully applied first");
        assert_eq!(
            entry.index.0,
            self.applied.0 + 1,
            "invariant: records are applied in order, each once"
        );
        assert!(entry.epoch >= self.epoch, "invariant: epochs never decrease along the journal");
        self.epoch = entry.epoch;
        let audited = self.audited(&entry.record, entry.wall);
        let wall = rules::time_of(&entry);
        self.events = RecordEvents { actor: entry.actor, audited, ..RecordEvents::default() };
        self.note_redirect(&entry.record);
        if let Record::EpochStart { leader } = entry.record {
            let from = self.newest_wall;
            let cause = InterruptionCause::NoLeader(leader);
            self.keep_interruption(Interruption { from, until: entry.wall, cause });
        }
        self.newest_wall = self.newest_wall.max(entry.wall);
        while let Some((index, response)) = self.responses.expire(self.newest_wall) {
            self.save_response(index, response);
        }
        let noting_cluster = self.noting_cluster();
        let Some(change) = self.apply_record(entry.record, entry.index, wall) else {
            return self.step(jobs);
        };
        self.begin_noting(noting_cluster, wall);
        self.complete_record(&change, entry.index, wall);
        Some(change)
    }

    /// The last step of each record. It asserts the invariants that can be checked in constant
    /// time; [`State::check`] has the others.
    fn complete_record(&mut self, change: &StateChange, index: Index, wall: Wall) {
        assert_eq!(index, self.applying(), "invariant: applied records have consecutive indexes");
        for relink in std::mem::take(&mut self.events.relinks) {
            self.settle_relink(relink, index, wall);
        }
        self.grant_locks(wall);
        self.complete_incidents(wall);
        self.applied = index;
        if self.owed_since == Index(0) && self.supports(Feature::OwedWork) {
            self.owed_since = index;
        }
        if self.steps_since == Index(0) && self.supports(Feature::Steps) {
            self.steps_since = index;
        }
        self.keep_audit(change, index, wall);
        self.locks.assert_counts(self.open.len());
        assert!(self.lost.len() <= LOST_MAX, "invariant: few lost runs are remembered");
        debug_assert_eq!(self.names.len(), self.jobs.len(), "invariant: each job has one name");
    }

    /// Applies a record, or prepares its steps and returns `None`.
    fn apply_record(&mut self, record: Record, index: Index, wall: Wall) -> Option<StateChange> {
        Some(match record {
            Record::EpochStart { leader } => {
                self.drop_staged(StateChange::EpochStarted(leader), index, wall);
                return None;
            }
            Record::Config(servers) => {
                if servers.cluster != self.servers.cluster {
                    self.owed_since = Index(0);
                }
                self.servers = servers;
                StateChange::Members
            }
            Record::Node(member) => self.put_member(member, index, wall),
            Record::JobPut(put) => self.put_job(put, index, wall),
            Record::Withdrawal(put) => self.put_and_withdraw(put, index, wall),
            Record::LatePut(late) => self.put_late(*late, index, wall),
            Record::Rollback(rollback) => self.put_job(rollback.put, index, wall),
            Record::JobReturn(returned) => self.return_job(*returned, index, wall),
            Record::JobDelete { job, kill } => self.delete_job(job, kill, wall),
            Record::Claim(claim) => self.claim(claim, index, wall),
            Record::Finished(finished) if !self.end_applies(&finished) => StateChange::Void(None),
            Record::Finished(finished) => self.finish(finished, index, wall),
            Record::Skip(skip) => self.skip(skip, index, wall),
            Record::ClockCorrected { to } => {
                self.correct_clock(to);
                StateChange::ClockCorrected
            }
            Record::ClockSetBack(set_back) => {
                self.set_back(&set_back);
                StateChange::ClockCorrected
            }
            Record::ClockReturned(returned) => self.return_clock(returned),
            Record::Checkpoint { .. } => {
                self.checkpoint = Some(index);
                StateChange::Checkpoint
            }
            Record::RestorePart(part) => self.stage(*part, index),
            Record::RestoreCommit(commit) => {
                self.commit_restore(commit, index, wall);
                return None;
            }
            Record::Retry(retry) => self.retry(retry, wall),
            Record::Move { run, node } => self.move_run(run, node, wall),
            Record::Release(run) => self.release(run, index, wall),
            Record::Condition { node, condition } => self.set_condition(node, condition),
            Record::Stop { node } => self.note_stop(node, wall),
            Record::Problem(problem) => {
                self.keep_problem(*problem);
                StateChange::Noted
            }
            Record::ProblemForgotten(finding) => self.forget_problem(&finding),
            Record::Operation(operation) => self.operate(operation, index, wall),
            Record::HistoryCleared(job) => self.clear_history(job),
            Record::Interruption(interruption) => {
                self.keep_interruption(interruption);
                StateChange::Noted
            }
            Record::Notifications(changes) => {
                let schema = self.schema();
                self.notifications.apply(*changes, wall, schema);
                StateChange::Noted
            }
            Record::Keyed(keyed) => return self.apply_keyed(*keyed, index, wall),
        })
    }

    fn apply_keyed(&mut self, keyed: KeyedRecord, index: Index, wall: Wall) -> Option<StateChange> {
        let KeyedRecord { key, record } = keyed;
        // Look up the name before the job is deleted.
        let named = |id: JobId| self.jobs.get(&id).map(|job| Rc::clone(&job.name));
        let deleted = match record {
            Record::JobDelete { job, .. } => named(job),
            _ => None,
        };
        let Some(change) = self.apply_record(record, index, wall) else {
            if let Some(restoring) = &mut self.restoring {
                restoring.key = Some(key);
            }
            return None;
        };
        Some(self.remember(key, change, deleted, index, wall))
    }

    /// Stores the response to a request with an idempotency key, so that a repeated request gets
    /// the same response. `deleted` is the name of the job that the change deleted. A change that
    /// was not made is not stored, so the client may try it again.
    fn remember(
        &mut self,
        key: RequestKey,
        change: StateChange,
        deleted: Option<Rc<str>>,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let (job, claimed) = match change {
            StateChange::JobPut(job) | StateChange::JobDeleted(job) | StateChange::Cleared(job) => {
                (job, false)
            }
            StateChange::Claimed(job, _) => (job, true),
            // A restore changes many jobs, so its response names none.
            StateChange::Restored(_) => (JobId(0), false),
            StateChange::EpochStarted(_)
            | StateChange::Members
            | StateChange::Ended(..)
            | StateChange::Completed(..)
            | StateChange::Retried(..)
            | StateChange::Moved(..)
            | StateChange::Released(..)
            | StateChange::Killed(..)
            | StateChange::Silenced(_)
            | StateChange::Paused
            | StateChange::Skipped(_)
            | StateChange::ClockCorrected
            | StateChange::Checkpoint
            | StateChange::Staged
            | StateChange::Noted
            | StateChange::Unlinked(_)
            | StateChange::Void(_) => return change,
        };
        let name = match change {
            StateChange::Restored(_) => Some(Rc::from("")),
            _ => deleted.or_else(|| self.job(job).map(|job| Rc::clone(&job.name))),
        };
        if let Some(name) = name {
            let response = StoredResponse { key, wall, job, name, claimed };
            for (index, dropped) in self.responses.put(index, response) {
                self.save_response(index, dropped);
            }
        }
        change
    }

    /// Index of the record that is being applied, or is applied next.
    pub fn applying(&self) -> Index {
        Index(self.applied.0 + 1)
    }

    /// Index of the newest record applied.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Epoch of the newest record applied.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The latest wall time of all applied records, or the time of a later clock correction.
    pub fn newest_wall(&self) -> Wall {
        self.newest_wall
    }

    /// How many times the clock was corrected or set back. A claim or a skip of due times has no
    /// effect if it was decided in an earlier era.
    pub fn clock_era(&self) -> u32 {
        self.clock_era
    }

    /// Whether the leader may catch up what the record at `index` has claimed or skipped. That is
    /// false up to the upgrade to `Feature::OwedWork`, which must not start old misses, and up to a
    /// cluster recovery, whose lost records may have started the work already.
    pub fn may_catch_up(&self, index: Index) -> bool {
        self.supports(Feature::OwedWork) && index > self.owed_since
    }

    /// The servers of the cluster.
    pub fn servers(&self) -> &Servers {
        &self.servers
    }

    /// Whether there is a job, or a deleted one that is remembered.
    pub fn has_had_jobs(&self) -> bool {
        !self.jobs.is_empty() || !self.deleted.is_empty()
    }

    /// The job `id`, unless it was deleted.
    pub fn job(&self, id: JobId) -> Option<&Job> {
        self.jobs.get(&id).map(|job| &**job)
    }

    /// The job `id`, or the deleted job `id` that may still have live runs.
    pub fn job_or_deleted(&self, id: JobId) -> Option<&Job> {
        self.jobs.get(&id).or_else(|| self.deleted.get(&id)).map(|job| &**job)
    }

    /// The job with this name.
    pub fn job_named(&self, name: &str) -> Option<&Job> {
        self.job(*self.names.get(name)?)
    }

    /// All jobs in order of id, which is roughly their order in memory.
    pub fn jobs(&self) -> impl ExactSizeIterator<Item = &Job> {
        self.jobs.values().map(|job| &**job)
    }

    /// The jobs from `first` on, in order of id.
    pub fn jobs_from(&self, first: JobId) -> impl Iterator<Item = &Job> {
        self.jobs.range(first..).map(|(_, job)| &**job)
    }

    /// All jobs, in order of name.
    pub fn jobs_by_name(&self) -> impl ExactSizeIterator<Item = &Job> {
        self.names.values().map(|id| &*self.jobs[id])
    }

    /// Every open run with its job, in order of run id.
    pub fn open_runs(&self) -> impl ExactSizeIterator<Item = (RunId, JobId)> {
        self.open.iter().map(|(&run, &job)| (run, job))
    }

    /// The job of `run` if the run is open.
    pub fn open_run(&self, run: RunId) -> Option<JobId> {
        self.open.get(&run).copied()
    }

    /// Every failed run that still needs a retry, with its job, in order of run id.
    pub fn owed_retries(&self) -> impl ExactSizeIterator<Item = (RunId, JobId)> {
        self.owed.iter().map(|(&run, &job)| (run, job))
    }

    /// The job of `run` if the run has failed and still needs a retry.
    pub fn owed_retry(&self, run: RunId) -> Option<JobId> {
        self.owed.get(&run).copied()
    }

    /// The fire that the claim record at `group` created, while one of its runs is open or needs a
    /// retry.
    pub fn fire(&self, job: JobId, group: Index) -> Option<&Fire> {
        self.job_or_deleted(job)?.fire(group)
    }

    /// All runs that the newest record has ended, whatever kind of record it is.
    pub fn ended(&self) -> &[EndedRun] {
        &self.events.ended
    }

    /// All due times that the newest record has skipped without a run.
    pub fn skipped(&self) -> &[SkippedTimes] {
        &self.events.skipped
    }

    /// The runs that the newest record has admitted from a queue, or has released, with their jobs.
    /// The runs of one fire are adjacent.
    pub fn dequeued(&self) -> &[(JobId, RunId)] {
        &self.events.dequeued
    }

    /// The runs that the newest record has put into a queue, with their jobs: to wait for their
    /// lock or their release, or because their job was changed. The same record may have ended that
    /// wait.
    pub(crate) fn enqueued(&self) -> &[(JobId, RunId)] {
        &self.events.enqueued
    }

    /// The failed runs that needed a retry until the newest record.
    pub(crate) fn unretried(&self) -> &[RunId] {
        &self.events.unretried
    }

    /// The jobs to which the newest record has given a pending fire after their parent job.
    pub fn followers(&self) -> &[JobId] {
        &self.events.followers
    }

    /// Index of the newest checkpoint record.
    pub fn checkpoint(&self) -> Option<Index> {
        self.checkpoint
    }

    /// The stored response to the request with the idempotency key `text`, and the index of its
    /// record. `None` when the key is unknown or its response is at least an hour old at `now`.
    pub fn stored_response(&self, text: &str, now: Wall) -> Option<(Index, &StoredResponse)> {
        self.responses.get(text, now)
    }

    /// Checks the invariants that hold after every record. Used by tests and simulations.
    ///
    /// # Panics
    /// When an invariant is violated.
    pub fn check(&self) {
        assert_eq!(self.names.len(), self.jobs.len(), "invariant: each job has one name");
        for (name, id) in &self.names {
            assert_eq!(
                &self.jobs[id].name, name,
                "invariant: the index of names agrees with the jobs"
            );
        }
        self.timings.check(self.jobs.len() + self.staged.len());
        let mut open = BTreeSet::new();
        let mut owed = BTreeSet::new();
        let mut lost = BTreeSet::new();
        for job in self.jobs.values().chain(self.deleted.values()) {
            open.extend(job.open_runs().map(|run| (run, job.id)));
            owed.extend(job.owed_retries().map(|run| (run, job.id)));
            lost.extend(job.lost_runs().map(|run| (run, job.id)));
            assert!(job.has_valid_queue(), "invariant: a queued run waits for another one");
            if let Some(past) = &job.past {
                past.history.check(usize::from(job.facts.keep));
            }
        }
        let indexed: BTreeSet<_> = self.open_runs().collect();
        assert_eq!(open, indexed, "invariant: the index of open runs must agree with the fires");
        let indexed: BTreeSet<_> = self.owed_retries().collect();
        assert_eq!(owed, indexed, "invariant: the index of retries must agree with the fires");
        let indexed: BTreeSet<_> = self.lost_runs().collect();
        assert_eq!(lost, indexed, "invariant: the index of lost runs must agree with the jobs");
        assert!(
            self.drained.iter().chain(self.conditions.keys()).all(|id| self.member(*id).is_some()),
            "invariant: drained and impaired nodes are members"
        );
        assert!(self.audit.len() <= 2 * AUDIT_MAX, "invariant: the audit trail is limited");
        self.check_locks();
        self.check_sets();
        self.check_incidents();
        assert!(self.versions_are_sound(), "invariant: former versions belong to jobs");
        let mut expiries = Expiries::default();
        for job in self.jobs() {
            expiries.add(job);
        }
        assert_eq!(
            self.expiries, expiries,
            "invariant: the index of expiries must agree with the jobs"
        );
        self.responses.check();
        self.staged.check();
        assert!(
            self.jobs.keys().all(|id| !self.deleted.contains_key(id)),
            "invariant: a job exists or is deleted, not both"
        );
        self.check_chains();
        self.check_deleted();
    }

    fn check_chains(&self) {
        assert!(self.chains_are_sound(), "invariant: every parent exists, and no chain is a cycle");
        assert!(self.steps_are_sound(), "invariant: a run waits for an unfinished parent run");
        assert!(self.turns_are_sound(), "invariant: a run waits for one that has its turn");
        let children = self.jobs.values().filter(|job| !job.timing.parent.is_empty());
        let linked = |job: &Job| self.children(&job.timing.parent).any(|other| other.id == job.id);
        assert!(children.clone().all(|job| linked(job)), "invariant: a parent knows its children");
        assert_eq!(
            children.count(),
            self.names.keys().flat_map(|name| self.children(name)).count(),
            "invariant: a parent knows no other jobs"
        );
    }

    fn check_deleted(&self) {
        let mut deletions = Deletions::default();
        for job in self.deleted.values() {
            deletions.add(job);
            let is_kept = job.may_have_runs() || job.deletion().is_some();
            assert!(is_kept, "invariant: a deleted job may have runs, or is one of the newest");
            assert_eq!(
                job.owed_retries().next(),
                None,
                "invariant: a deleted job has no retries left"
            );
            assert_eq!(job.queued_runs().next(), None, "invariant: a deleted job has no queue");
        }
        assert_eq!(self.deletions, deletions, "invariant: the newest deletions are kept");
        assert!(deletions.is_within_limits(), "invariant: few deletions are kept");
    }
}

#[cfg(test)]
mod tests;
