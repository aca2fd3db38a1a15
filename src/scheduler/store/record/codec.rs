//! The byte format of records.
//!
//! A payload consists of the wall time, the actor, and the fields of its kind in order, encoded by
//! [`bellwether_base::codec`]. The numbers of kinds and variants are never reused; a change of the
//! fields raises [`SCHEMA`]. The payloads are read from a disk, so they are checked: a payload that
//! does not match its kind exactly is refused.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::store::State;
use crate::store::idempotency::{KEY_MAX_BYTES, RequestKey, StoredResponse};
use crate::store::jobs::dependencies::Chains;

use bellwether_base::codec::{
    Codec, DecodeError, Decoded, Decoder, Encoder, Printed, fields, variants,
};
use bellwether_base::ident::{Epoch, Index, JobId, NodeId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_job::fields::http::STATUSES;
use bellwether_job::format::canonical;

use super::added::Added;
use super::inputs::IfAny;
use super::{
    Claim, ClockReturn, DueRange, Ending, Entry, FinalState, Finished, FireTrigger, ForeignBackup,
    JobDecisions, JobPut, JobReturn, KeyedRecord, LatePut, LockMiss, Member, MemberState,
    Operation, Reason, Record, RestoreCommit, RestorePart, RestoredPause, Retry, Rollback,
    SET_BACK_MAX, Servers, SetBack, Skip, SkipReason, TARGETS_MAX,
};
use crate::store::interruptions::PauseNote;
use crate::store::jobs::facts::{EndRules, Facts, JobTiming, Overlap};
use crate::store::jobs::{Job, JobPast};
use crate::store::runs::fires::{Fire, FireKind, Killed, Queue, Run, RunState};
use crate::store::runs::lost::Lost;

/// The newest schema of the payloads. [`Feature`] says what each schema has added. The schema of a
/// record is stored next to its kind: see [`Record::schema`].
pub const SCHEMA: u16 = 15;
/// The oldest schema with which a node may be in a cluster: that of version 0.8.0. A leader decides
/// nothing while [`State::schema`] is lower.
pub const SCHEMA_MIN: u16 = 14;
/// Maximum length of an actor's name, in bytes.
pub const ACTOR_MAX_BYTES: usize = 160;

/// Room for most records, in bytes. The definitions of jobs need more.
const RECORD_BYTES: usize = 64;

variants!(Record "kind" {
    EpochStart = 1 "epoch_start" { leader },
    Config = 2 "config" (servers as ..),
    Node = 3 "node" (member as ..),
    JobPut = 4 "job_put" (put as ..),
    JobDelete = 5 "job_delete" { job as "job_id", kill },
    Claim = 6 "claim" (claim as ..),
    Finished = 7 "finished" (finished as ..),
    Skip = 8 "skip" (skip as ..),
    ClockCorrected = 9 "clock_corrected" { to },
    Keyed = 10 "keyed" (keyed as ..),
    Checkpoint = 11 "checkpoint" { previous as (previous.map(|(index, _)| index).show()) },
    RestorePart = 12 "restore_part" (part as ..),
    RestoreCommit = 13 "restore_commit" (commit as ..),
    Retry = 14 "retry" (retry as ..),
    Operation = 15 "operation" (operation as ..),
    ClockSetBack = 16 "clock_set_back" (set_back as ..),
    HistoryCleared = 17 "history_cleared" (job as "job_id"),
    Interruption = 18 "interruption" (interruption as ..),
    Notifications = 19 "notices" (changes as ..),
    Rollback = 20 "rollback" (rollback as ..),
    Move = 21 "move" { run, node },
    Condition = 22 "condition" { node, condition },
    Release = 23 "release" (run),
    ClockReturned = 24 "clock_returned" (returned as ..),
    Problem = 25 "problem" (problem as ..),
    ProblemForgotten = 26 "problem_forgotten" (finding as ..),
    JobReturn = 27 "job_return" (returned as ..),
    Stop = 28 "stop" { node },
    Withdrawal = 29 "withdrawal" (put as ..),
    LatePut = 30 "late_put" (late as ..),
});

impl State {
    /// The newest schema that every server can read. A leader writes no record that needs a newer
    /// one, so servers can be upgraded one by one.
    pub fn schema(&self) -> u16 {
        let Servers { voters, learners, wanted, .. } = &self.servers;
        let mut schema = None;
        let mut has_removed = false;
        for &node in voters.iter().chain(learners).chain(wanted) {
            match self.member(node) {
                Some(member) => schema = Some(member.schema.min(schema.unwrap_or(SCHEMA))),
                None if self.last_name(node).is_some() => has_removed = true,
                // A server that has not registered yet may only support the oldest schema.
                None => return 1,
            }
        }
        // A removed server stays a learner until the next configuration. The older schemas take it
        // for one that has not registered.
        match schema {
            Some(schema) if !has_removed || Feature::NodeIncidents.is_in(schema) => schema,
            Some(_) | None => 1,
        }
    }

    /// Whether the next record is applied by today's rules. Until then, a leader only registers
    /// nodes.
    pub fn has_current_schema(&self) -> bool {
        self.schema() >= SCHEMA_MIN
    }

    /// Whether every server has `feature`. Only `apply` may depend on that.
    pub(in crate::store) fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.schema())
    }
}

impl Record {
    /// The oldest schema that has all fields of this record; the record is written in that schema.
    /// A leader appends the record only if [`State::schema`] is at least as new.
    pub fn schema(&self) -> u16 {
        match self {
            Self::JobPut(put) => put.schema(),
            Self::Withdrawal(put) => put.schema().max(Feature::Callbacks.schema()),
            Self::LatePut(late) => late.put.schema().max(Feature::Endings.schema()),
            Self::RestorePart(part) if part.decisions.is_some() => {
                part.put.schema().max(Feature::Backups.schema())
            }
            Self::RestorePart(part) => part.put.schema(),
            Self::RestoreCommit(RestoreCommit { foreign: Some(_), .. })
            | Self::Operation(Operation::AcknowledgeBackup(..)) => Feature::Backups.schema(),
            Self::Keyed(keyed) => keyed.record.schema(),
            Self::Claim(claim) if claim.inputs.needs_steps() => Feature::Steps.schema(),
            Self::Skip(Skip { reason: SkipReason::Paused, .. })
            | Self::Operation(Operation::PauseSkipping(..) | Operation::UnpauseSkipping) => {
                Feature::Steps.schema()
            }
            Self::Claim(claim)
                if claim.inputs.repeats().is_some() || claim.inputs.is_other_work =>
            {
                Feature::OwedWork.schema()
            }
            Self::Problem(problem) => problem.finding.cause.schema(),
            Self::ProblemForgotten(finding) => finding.cause.schema(),
            Self::ClockReturned(_)
            | Self::JobReturn(_)
            | Self::Skip(Skip { node: Some(_), .. } | Skip { reason: SkipReason::Drained, .. }) => {
                Feature::OwedWork.schema()
            }
            Self::Finished(finished) => finished.ending.schema(),
            Self::Claim(claim) if !claim.inputs.is_empty() => Feature::Inputs.schema(),
            Self::Release(_) => Feature::Spread.schema(),
            Self::Rollback(_)
            | Self::Claim(Claim { trigger: FireTrigger::Rerun, .. })
            | Self::Operation(
                Operation::PauseUntil(..)
                | Operation::Silence(..)
                | Operation::Unsilence(_)
                | Operation::ClearVersions(_),
            ) => Feature::Controls.schema(),
            Self::Operation(Operation::KillLeftovers(..)) => Feature::Leftovers.schema(),
            Self::Operation(Operation::Acknowledge(..)) => Feature::Incidents.schema(),
            Self::Operation(Operation::AcknowledgeNode(..)) => Feature::NodeIncidents.schema(),
            Self::Stop { .. } | Self::Operation(Operation::DrainUntil(..)) => {
                Feature::Absences.schema()
            }
            Self::Operation(Operation::PlanSilence(..)) => Feature::Outcomes.schema(),
            Self::Move { run, node } if run.node == *node => Feature::WaitingRuns.schema(),
            Self::Move { .. } | Self::Condition { .. } => Feature::Conditions.schema(),
            Self::ClockSetBack(_) => 2,
            Self::HistoryCleared(_) => 3,
            Self::Interruption(_) => Feature::Past.schema(),
            Self::Notifications(changes) if changes.needs_reports() => Feature::Reports.schema(),
            Self::Notifications(_) => Feature::Notifications.schema(),
            Self::Skip(skip) if skip.reason == SkipReason::DeadlinePassed => {
                Feature::LateSkips.schema()
            }
            Self::EpochStart { .. }
            | Self::Config(_)
            | Self::Node(_)
            | Self::JobDelete { .. }
            | Self::Claim(_)
            | Self::Skip(_)
            | Self::ClockCorrected { .. }
            | Self::Checkpoint { .. }
            | Self::RestoreCommit(_)
            | Self::Retry(_)
            | Self::Operation(_) => 1,
        }
    }
}

impl Ending {
    /// The oldest schema in which it can be written.
    pub(crate) fn schema(&self) -> u16 {
        match self.reason {
            Some(Reason::Unsent) => Feature::UnsentCalls.schema(),
            Some(Reason::Edited) => Feature::YieldingRetries.schema(),
            _ if self.http_status.is_some() => Feature::Endings.schema(),
            Some(Reason::Expired | Reason::Rerun) => Feature::WaitingRuns.schema(),
            Some(Reason::FinalStatus | Reason::FullReceiver) => Feature::Callbacks.schema(),
            Some(Reason::FullNode(_)) => Feature::FullNodes.schema(),
            Some(Reason::Transient) => Feature::Absences.schema(),
            Some(Reason::Unit(_)) => Feature::SystemdReasons.schema(),
            _ if self.is_shutdown() => Feature::SystemdReasons.schema(),
            Some(Reason::Hindered(_)) => Feature::OwedWork.schema(),
            Some(Reason::SkipCode) => Feature::SkipCodes.schema(),
            Some(Reason::ConditionFalse | Reason::AlreadyActive) => Feature::Units.schema(),
            Some(Reason::Unable(_)) => Feature::Conditions.schema(),
            Some(Reason::Lock(_)) => Feature::Controls.schema(),
            Some(Reason::MemoryLimit | Reason::OutOfMemory) => Feature::Memory.schema(),
            // Older servers would end the run even if its turn has come.
            Some(Reason::Overlap) => 3,
            _ => 1,
        }
    }
}

impl JobPut {
    /// The oldest schema in which the job can be written.
    pub fn schema(&self) -> u16 {
        let has_old_names = self.name.is_ascii() && self.timing.parent.is_ascii();
        let of_names = if has_old_names { 1 } else { 2 };
        canonical::schema(&self.spec).max(of_names).max(self.facts.ends.schema())
    }
}

impl Record {
    /// Encodes the payload.
    ///
    /// # Panics
    /// When [`Entry::decode`] would refuse the payload: `actor` or a key is too long, a claim has
    /// too many targets or they are out of order, or a record with a key contains another one with
    /// a key.
    pub fn encode(&self, wall: Wall, actor: &str) -> Vec<u8> {
        assert!(actor.len() <= ACTOR_MAX_BYTES, "the caller limits the length of the actor");
        let mut out = Encoder::with_capacity(RECORD_BYTES);
        self.encode_fields(out.put(&wall).str(actor));
        out.take()
    }
}

impl Entry {
    /// Decodes the record of kind `kind` at `index`.
    ///
    /// # Errors
    /// When the schema or the kind is unknown, or the payload does not match the kind.
    pub fn decode(
        index: Index,
        epoch: Epoch,
        kind: u8,
        schema: u16,
        payload: &[u8],
    ) -> Result<Self, DecodeError> {
        if schema > SCHEMA {
            return Err(DecodeError::Newer(schema));
        }
        if schema == 0 {
            return Err(DecodeError::Invalid("schema"));
        }
        let mut input = Decoder::new(payload);
        let (wall, actor): (Wall, String) = input.get()?;
        if actor.len() > ACTOR_MAX_BYTES {
            return Err(DecodeError::Invalid("length of the actor"));
        }
        let record = Record::decode_fields(kind, &mut input)?;
        input.finish()?;
        Ok(Self { index, epoch, wall, actor, record })
    }
}

/// The output of a run that is stored in a record. The arguments are those of [`Entry::decode`].
/// `None` if the record does not end a run, or if the bytes are not a valid record.
pub fn output_in(kind: u8, schema: u16, payload: &[u8]) -> Option<&[u8]> {
    let entry = Entry::decode(Index(0), Epoch(0), kind, schema, payload).ok()?;
    let Record::Finished(finished) = entry.record else { return None };
    // The output is the last field.
    payload.get(payload.len() - finished.tail.len()..)
}

fields!(KeyedRecord { key as (key.text.show()), record: Unkeyed as .. });

/// Encodes a record that must not have a key of its own.
enum Unkeyed {}

impl Unkeyed {
    fn encode(record: &Record, out: &mut Encoder) {
        assert!(
            !matches!(record, Record::Keyed(_)),
            "a record with a key must not contain another key"
        );
        Codec::encode(record, out);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Record> {
        match input.u8()? {
            10 => Err(DecodeError::Invalid("kind within a record with a key")),
            kind => Record::decode_fields(kind, input),
        }
    }
}

fields!(RequestKey { text, print, status } check RequestKey::check);

impl RequestKey {
    fn check(&self) -> Result<(), &'static str> {
        if (1..=KEY_MAX_BYTES).contains(&self.text.len()) && (200..300).contains(&self.status) {
            Ok(())
        } else {
            Err("key of a request")
        }
    }
}

fields!(Servers { cluster, voters, learners, wanted });

fields!(Member {
    id as "node", store, boot, name, address, server, work, tags as (show_tags(tags)),
    version as _, schema as _, refused as _, state
});

fn show_tags(tags: &[(String, String)]) -> Printed {
    Printed::Fields(tags.iter().map(|(key, value)| (key.clone(), value.show())).collect())
}

variants!(MemberState "member state" { Registered = 0 "registered", Left = 1 "left" });

fields!(JobPut { name, spec as "job", timing as _, facts as _, mark, anchor });
fields!(Rollback { to, put as .. });
fields!(JobReturn { missed, put as .. });
fields!(LatePut { withdraws, put as .. });
fields!(DueRange { first, last, count, more });
fields!(JobTiming { schedule, timezone, starts, expires, parent });
fields!(SetBack { to, jobs as ((jobs.len() as u64).show()) } check SetBack::check);
fields!(ClockReturn { job as "job_id", clock_era, until });
fields!(Retry { run, node, not_before });
fields!(Finished { run, ending as .., tail });

fields!(Claim {
    job as "job_id", version, due, clock_era, trigger, parent, targets,
    inputs: IfAny as ..
} check Claim::check);

/// Schema 1 has booleans as the second and the last byte. To stay compatible, `overlap` encodes
/// `Allow` and `Forbid` as 0 and 1, and later schemas use further bits of the last byte.
impl Codec for Facts {
    fn encode(&self, out: &mut Encoder) {
        let Self { disabled, overlap, per_node, keep, retries, ends } = self;
        out.put(disabled).put(overlap).put(per_node).put(keep).put(retries);
        out.u8(ends.0);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (disabled, overlap, per_node) = input.get()?;
        let (keep, retries, ends) = input.get()?;
        match ends {
            0..=EndRules::ALL => {
                Ok(Self { disabled, overlap, per_node, keep, retries, ends: EndRules(ends) })
            }
            _ => Err(DecodeError::Invalid("truth value")),
        }
    }
}

variants!(Overlap "concurrency" { Allow = 0, Forbid = 1, Queue = 2 (max), Replace = 3 });

variants!(FireTrigger "trigger" {
    Schedule = 0 "schedule",
    Catchup = 1 "catchup",
    Manual = 2 "manual",
    Parent = 3 "parent",
    Rerun = 4 "rerun",
});

fields!(Ending {
    end, reason, http_status: Added, exit_code, signal, started, finished, duration_ms,
    cpu_ms, max_rss_bytes, output_bytes
} check Ending::check);

variants!(FinalState "end" {
    Succeeded = 0 "succeeded",
    Failed = 1 "failed",
    Killed = 2 "killed",
    TimedOut = 3 "timed_out",
    Lost = 4 "lost",
    Skipped = 5 "skipped",
    Missed = 6 "missed",
});

variants!(Reason "reason" {
    DeadlinePassed = 1 "deadline_passed",
    Overlap = 2 "overlap",
    Process = 3 "start_failed" (failure as ..),
    LauncherGone = 4 "launcher_gone",
    Untraceable = 5 "untraceable",
    StoreReplaced = 6 "store_replaced",
    Unreachable = 7 "unreachable",
    JobDeleted = 8 "job_deleted",
    Killed = 9 "killed",
    Forgotten = 10 "forgotten",
    NodeRemoved = 11 "node_removed",
    Replaced = 12 "replaced",
    MemoryLimit = 13 "memory_limit",
    OutOfMemory = 14 "out_of_memory",
    Lock = 15 "lock" (miss as "lock"),
    Drained = 16 "drained",
    Unable = 17 "unable" (cause as "unable"),
    SkipCode = 18 "skip_code",
    ConditionFalse = 19 "condition_false",
    AlreadyActive = 20 "already_active",
    Suspended = 21 "suspended",
    Hindered = 22 "hindered" (cause as "hindered"),
    Unit = 23 "unit" (failure as "unit"),
    FullNode = 24 "full_node" (limit as "max_running"),
    Transient = 25 "transient",
    FinalStatus = 26 "final_status",
    FullReceiver = 27 "full_receiver",
    Expired = 28 "expired",
    Rerun = 29 "rerun",
    Unsent = 30 "unsent",
    Edited = 31 "edited",
    Parent = 32 "parent" (result as "parent"),
});

variants!(LockMiss "reason of a lock" { Timeout = 0 "timeout", QueueFull = 1 "queue_full" });

fields!(Skip {
    job as "job_id", clock_era, after, until, first, count, more, parent, node: Added, reason
});

variants!(SkipReason "reason of a skip" {
    WindowPassed = 0 "window_passed",
    NoNode = 1 "no_node",
    Lost = 2 "lost",
    Backlog = 3 "backlog",
    Withdrawn = 4 "withdrawn",
    Unreachable = 5 "unreachable",
    Overlap = 6 "overlap",
    DeadlinePassed = 7 "deadline_passed",
    Lock = 8 "lock" (miss as "lock"),
    Unable = 9 "unable" (cause as "unable"),
    Hindered = 10 "hindered" (cause as "hindered"),
    Drained = 11 "drained",
    FullNode = 12 "full_node" (node, limit as "max_running"),
    Paused = 13 "paused",
});

fields!(RestorePart { restore, put as .., counts as _, decisions: Added as _, created, updated });
fields!(JobDecisions { is_of_file, is_acknowledged, silences });
fields!(RestoreCommit { restore, foreign: Added as _, replace, jobs });
fields!(ForeignBackup { settles, pause });
fields!(RestoredPause { note: PauseNote, until, author, skips });

variants!(Operation "operation" {
    Kill = 0 "kill" (run),
    Remove = 1 "node_remove" (node),
    Drain = 2 "node_drain" (node, drained),
    Pause = 3 "pause" (note: PauseNote as (note.show())),
    Unpause = 4 "unpause",
    PauseUntil = 5 "pause_until" (note: PauseNote as (note.show()), until),
    Silence = 6 "silence" (job as "job_id", until, note: PauseNote as (note.show())),
    Unsilence = 7 "unsilence" (job as "job_id"),
    ClearVersions = 8 "clear_versions" (jobs as "job_ids"),
    PlanSilence = 9 "plan_silence" (job as "job_id", from, until, note: PauseNote as (note.show())),
    KillLeftovers = 10 "kill_leftovers" (job, run),
    Acknowledge = 11 "acknowledge" (job as "job_id", seen, reason: PauseNote as (reason.show())),
    DrainUntil = 12 "node_drain_until" (node, until),
    AcknowledgeNode = 13 "acknowledge_node"
        (job as "job_id", node, seen, reason: PauseNote as (reason.show())),
    PauseSkipping = 14 "pause_skipping" (note: PauseNote as (note.show()), until),
    UnpauseSkipping = 15 "unpause_skipping",
    AcknowledgeBackup = 16 "acknowledge_backup"
        (backup as (backup.to_string().show()), reason: PauseNote as (reason.show())),
});

// The formats below are only used in snapshots.

// The header of a snapshot: the state without its jobs, responses and staged jobs.
fields!(State {
    applied, epoch, newest_wall, clock_era, servers, owed_since: Added, checkpoint,
    members: Registry, chains: OwedEnds, drained, former_wall: Added, paused, steps_since: Added,
    ..Self::default()
} check State::check_drained);

impl State {
    fn check_drained(&self) -> Result<(), &'static str> {
        if self.drained.iter().all(|node| self.members.contains_key(node)) {
            Ok(())
        } else {
            Err("list of drained nodes")
        }
    }
}

/// Encodes the registry as a list.
enum Registry {}

impl Registry {
    fn encode(members: &BTreeMap<NodeId, Member>, out: &mut Encoder) {
        out.list(members.values(), |out, member| member.encode(out));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<BTreeMap<NodeId, Member>> {
        let list: Vec<Member> = input.get()?;
        let count = list.len();
        let members: BTreeMap<_, _> = list.into_iter().map(|member| (member.id, member)).collect();
        if members.len() == count {
            Ok(members)
        } else {
            Err(DecodeError::Invalid("list of nodes"))
        }
    }
}

/// Encodes the pending fires of child jobs. The links to the parents are rebuilt from the jobs.
enum OwedEnds {}

impl OwedEnds {
    fn encode(chains: &Chains, out: &mut Encoder) {
        out.put(&chains.owed().collect::<Vec<_>>());
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Chains> {
        let mut chains = Chains::default();
        let owed: Vec<(JobId, Index)> = input.get()?;
        if owed.into_iter().all(|(id, end)| chains.restore(id, end)) {
            Ok(chains)
        } else {
            Err(DecodeError::Invalid("list of pending fires"))
        }
    }
}

fields!(Job {
    id,
    name,
    spec,
    timing,
    facts,
    version,
    decided_until,
    anchor,
    created,
    updated,
    former_marks: Added,
    past
});
fields!(JobPast { counts, judged, lost, ..Self::default() });

fields!(Lost { summary, killed });
fields!(StoredResponse { key, wall, job, name, claimed });

fields!(Fire {
    group,
    due,
    kind: Added,
    trigger,
    claimed,
    retries,
    edits: Added,
    idempotent,
    followers: Added,
    per_node,
    spec: OwnDefinition,
    runs
});

variants!(FireKind "kind of a fire" {
    Ordinary = 0,
    CaughtUp = 1,
    Rerun = 2,
    NodeCatchup = 3,
    OtherWork = 4,
    AfterRerun = 5,
});

/// A placeholder for the definition of a fire that equals the definition of its job. It is not
/// valid JSON, so no real definition can be equal to it.
pub(in crate::store) const OF_JOB: &[u8] = b"that of its job";

/// Encodes the definition of a fire only if it differs from the definition of its job.
enum OwnDefinition {}

impl OwnDefinition {
    fn encode(spec: &Rc<[u8]>, out: &mut Encoder) {
        out.put(&Some(spec).filter(|spec| ***spec != *OF_JOB).cloned());
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Rc<[u8]>> {
        input.get::<Option<_>>().map(|spec| spec.unwrap_or_else(|| OF_JOB.into()))
    }
}

fields!(Run { node, attempt, record, state, version: Added, retried, killed, not_before });

// Schema 1 has a truth value here.
variants!(Killed "end of a run" { No = 0, OnRequest = 1, Replaced = 2, Withdrawn = 3 });

impl Codec for RunState {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Open => out.u8(0),
            Self::Ended(ending) => out.u8(1).put(ending),
            Self::Queued(Queue::Job) => out.u8(2),
            Self::Queued(Queue::Lock) => out.u8(3),
            Self::Queued(Queue::Offset) => out.u8(4),
            Self::Queued(Queue::Start) => out.u8(5),
            Self::Queued(Queue::Held) => out.u8(6),
            Self::Queued(Queue::Parent) => out.u8(7),
            Self::Queued(Queue::Turn) => out.u8(8),
        };
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        match input.u8()? {
            0 => Ok(Self::Open),
            1 => input.get().map(Self::Ended),
            2 => Ok(Self::Queued(Queue::Job)),
            3 => Ok(Self::Queued(Queue::Lock)),
            4 => Ok(Self::Queued(Queue::Offset)),
            5 => Ok(Self::Queued(Queue::Start)),
            6 => Ok(Self::Queued(Queue::Held)),
            7 => Ok(Self::Queued(Queue::Parent)),
            8 => Ok(Self::Queued(Queue::Turn)),
            _ => Err(DecodeError::Invalid("state of a run")),
        }
    }
}

impl Claim {
    /// Each node may be listed only once, or two runs would have the same id and one would never
    /// end.
    fn check(&self) -> Result<(), &'static str> {
        if self.trigger == FireTrigger::Rerun && self.due.is_none() {
            Err("due time of a rerun")
        } else if self.trigger != FireTrigger::Rerun && self.inputs.repeats().is_some() {
            Err("original of a fire that is no rerun")
        } else if self.targets.len() <= TARGETS_MAX && self.targets.is_sorted_by(|a, b| a < b) {
            Ok(())
        } else {
            Err("list of targets")
        }
    }
}

impl SetBack {
    fn check(&self) -> Result<(), &'static str> {
        if self.jobs.len() <= SET_BACK_MAX && self.jobs.is_sorted_by(|a, b| a < b) {
            Ok(())
        } else {
            Err("list of jobs")
        }
    }
}

impl Ending {
    /// A run has at most one of exit code, signal and errno. An HTTP status needs an exit code that
    /// leaves room for it in a summary.
    fn check(&self) -> Result<(), &'static str> {
        if let Some(status) = self.http_status
            && !(STATUSES.contains(&status) && matches!(self.exit_code, Some(0..=255)))
        {
            return Err("HTTP status");
        }
        let has_errno = matches!(self.reason, Some(Reason::Process(_)));
        let numbers = [has_errno, self.exit_code.is_some(), self.signal.is_some()];
        match numbers.iter().filter(|&&has| has).count() {
            0 | 1 => Ok(()),
            _ => Err("outcome"),
        }
    }
}
