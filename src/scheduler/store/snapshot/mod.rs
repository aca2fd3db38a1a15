//! Encodes a snapshot of the state piece by piece, while the state continues to change.
//!
//! A snapshot is a sequence of entries: a header; the counts of the audit trail; the details of a
//! pause; the settled backups; absences, drains and former names of nodes; the standing problems;
//! the interruptions; the notifications; what pending fires follow; the claimed one-off times; a
//! mark if incidents are stored; each job in order of id, followed by its open fires, the summaries
//! of its ended fires, its skips, its former schedules, its controls, the due time of its status
//! and the versions of its runs, the inputs of its fires, and its incidents; the stored responses;
//! the staged jobs of a restore; the audit trail; the former versions of jobs. A chunk ends with
//! the entry that reaches [`CHUNK_BYTES`]. Equal states therefore have equal chunks on every node,
//! however many calls it takes to create them. If a job changes before the cursor reaches it, the
//! old version is encoded at once, so the snapshot shows the state as it was at the start.
//!
//! `walk` visits the jobs as they were at the start, and `load` reads a snapshot back.

pub(super) mod load;
pub(super) mod walk;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use super::audit::entry::AuditEntry;
use super::audit::{AuditCounts, AuditTrail};
use super::idempotency::StoredResponse;
use super::incidents::list::AddedFacts;
use super::interruptions::Paused;
use super::jobs::Job;
use super::jobs::one_offs::ClaimedOneOffs;
use super::jobs::origins::Origin;
use super::jobs::versions::FormerVersion;
use super::record::RestorePart;
use super::record::added::Added;
use super::record::codec::OF_JOB;
use super::runs::fires::{Fire, FireKind};
use super::{SettledBackups, State, rules};
use bellwether_base::codec::Encoder;
use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Second;
use walk::{JobWalk, WalkStep};

/// The size that completes a chunk, in bytes.
pub(super) const CHUNK_BYTES: usize = 64 * 1024;
/// Maximum number of summaries in one entry.
pub(super) const SUMMARIES_PER_ENTRY: usize = 512;

pub(super) const HEADER: u8 = 1;
pub(super) const JOB: u8 = 2;
pub(super) const OPEN_FIRE: u8 = 3;
pub(super) const SUMMARIES: u8 = 4;
pub(super) const SKIPS: u8 = 5;
pub(super) const RESPONSE: u8 = 6;
pub(super) const STAGED: u8 = 7;
pub(super) const FORMER_NAME: u8 = 8;
pub(super) const INTERRUPTION: u8 = 9;
pub(super) const REVISIONS: u8 = 10;
pub(super) const AUDIT: u8 = 11;
pub(super) const NOTIFICATIONS: u8 = 12;
pub(super) const AUDIT_COUNTS: u8 = 13;
pub(super) const PAUSE: u8 = 14;
pub(super) const CONTROLS: u8 = 15;
pub(super) const VERSION: u8 = 16;
pub(super) const RESULTS: u8 = 17;
pub(super) const PLANNED_SILENCES: u8 = 18;
pub(super) const DRAIN_TIME: u8 = 19;
pub(super) const CONDITION: u8 = 20;
pub(super) const ORIGIN: u8 = 21;
pub(super) const INPUTS: u8 = 22;
pub(super) const OWED_ORIGIN: u8 = 23;
pub(super) const PROBLEM: u8 = 24;
pub(super) const UNKNOWN_ONE_OFFS: u8 = 25;
pub(super) const ONE_OFF: u8 = 26;
pub(super) const STORES_INCIDENTS: u8 = 27;
pub(super) const INCIDENTS: u8 = 28;
pub(super) const INCIDENT: u8 = 29;
pub(super) const ABSENCES: u8 = 30;
pub(super) const ONE_OFF_RESULT: u8 = 31;
pub(super) const INCIDENT_FACTS: u8 = 32;
pub(super) const LATER_VERSION: u8 = 33;
pub(super) const SETTLED_BACKUPS: u8 = 34;

/// The next part of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Piece {
    /// The next chunk.
    Chunk(Vec<u8>),
    /// The snapshot is complete. The second field is the `outputs_before` of
    /// [`State::begin_snapshot`]. The first lists, in order, the record with the newest output of
    /// each job, if that is before `outputs_before`.
    Done(Vec<Index>, Index),
    /// The snapshot can't be completed, because too much has changed at once. Begin a new one.
    Void,
}

/// A snapshot in progress.
#[derive(Debug)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(super) struct Cursor {
    walk: JobWalk<Before>,
    position: SnapshotPosition,
    /// Responses that were dropped after the snapshot was started.
    dropped: BTreeMap<Index, StoredResponse>,
    out: Chunks,
    outputs_before: Index,
    outputs: Vec<Index>,
    /// The entries of the audit trail that are still to be encoded.
    audit: AuditTrail,
    /// The same for the former versions.
    versions: VecDeque<Rc<FormerVersion>>,
}

/// What is encoded next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum SnapshotPosition {
    Jobs,
    Response(Index),
    Staged(Index),
    Audit,
    Versions,
    End,
}

#[derive(Debug)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
struct Before {
    entries: Vec<Vec<u8>>,
    newest_output: Option<Index>,
}

impl State {
    /// Begins a snapshot of the current state. An unfinished snapshot is discarded. The last piece
    /// lists the records with the newest output of each job that are before `outputs_before`.
    pub fn begin_snapshot(&mut self, outputs_before: Index) {
        self.cursor = Some(Box::new(Cursor::new(self, outputs_before)));
    }

    /// Discards the unfinished snapshot, if any.
    pub fn end_snapshot(&mut self) {
        self.cursor = None;
    }

    /// The next piece of the unfinished snapshot. One call encodes about [`CHUNK_BYTES`].
    pub fn snapshot_piece(&mut self) -> Piece {
        let Some(mut cursor) = self.cursor.take().filter(|cursor| !cursor.walk.is_void()) else {
            return Piece::Void;
        };
        match cursor.chunk(self) {
            Some(chunk) => {
                self.cursor = Some(cursor);
                Piece::Chunk(chunk)
            }
            None => {
                cursor.outputs.sort_unstable();
                Piece::Done(cursor.outputs, cursor.outputs_before)
            }
        }
    }

    /// All chunks of a snapshot of the current state.
    pub fn snapshot(&self) -> Vec<Vec<u8>> {
        let mut cursor = Cursor::new(self, Index(0));
        std::iter::from_fn(|| cursor.chunk(self)).collect()
    }

    pub(super) fn save_for_snapshot(&mut self, id: JobId) {
        let Some(cursor) = &mut self.cursor else { return };
        if !cursor.walk.is_ahead(id) {
            return;
        }
        let live = self.jobs.get(&id).map(|job| (job, false));
        let Some((job, deleted)) = live.or_else(|| Some((self.deleted.get(&id)?, true))) else {
            return;
        };
        let mut entries = Vec::new();
        job_entries(job, deleted, &mut |entry| entries.push(entry));
        let newest_output = newest_output(job, cursor.outputs_before);
        let bytes = entries.iter().map(Vec::len).sum();
        cursor.walk.keep(id, Before { entries, newest_output }, bytes);
    }

    /// Saves a response that is about to be dropped, if the unfinished snapshot still needs it.
    pub(super) fn save_response(&mut self, index: Index, response: StoredResponse) {
        if let Some(cursor) = &mut self.cursor
            && index <= cursor.walk.index()
            && cursor.position <= SnapshotPosition::Response(index)
        {
            cursor.dropped.insert(index, response);
        }
    }

    pub(super) fn void_snapshot(&mut self) {
        if let Some(cursor) = &mut self.cursor {
            cursor.walk.give_up();
        }
    }
}

impl Cursor {
    fn new(state: &State, outputs_before: Index) -> Self {
        let mut out = Chunks::default();
        for entry in head_entries(state) {
            out.push(entry);
        }
        Self {
            walk: JobWalk::new(state.applied),
            position: SnapshotPosition::Jobs,
            dropped: BTreeMap::new(),
            out,
            outputs_before,
            outputs: Vec::new(),
            audit: state.audit.clone(),
            versions: state.versions.all().cloned().collect(),
        }
    }

    /// The next chunk; `None` after the last.
    fn chunk(&mut self, state: &State) -> Option<Vec<u8>> {
        while self.out.full.is_empty() {
            match self.position {
                SnapshotPosition::Jobs => self.take_jobs(state),
                SnapshotPosition::Response(index) => self.take_responses(state, index),
                SnapshotPosition::Staged(index) => self.take_staged(state, index),
                SnapshotPosition::Audit => self.take_audit(),
                SnapshotPosition::Versions => self.take_version(),
                SnapshotPosition::End => return self.out.last(),
            }
        }
        self.out.full.pop_front()
    }

    /// Encodes jobs until a chunk is complete.
    fn take_jobs(&mut self, state: &State) {
        let Self { walk, out, outputs, outputs_before, .. } = self;
        let at_end = walk.step(state, &mut |step| {
            match step {
                WalkStep::Before(before) => {
                    for entry in before.entries {
                        out.push(entry);
                    }
                    outputs.extend(before.newest_output);
                }
                WalkStep::Unchanged(job, deleted) => {
                    job_entries(job, deleted, &mut |entry| out.push(entry));
                    outputs.extend(newest_output(job, *outputs_before));
                }
            }
            out.full.is_empty()
        });
        if at_end {
            self.position = SnapshotPosition::Response(Index(0));
        }
    }

    /// Encodes responses from index `from` on until a chunk is complete.
    fn take_responses(&mut self, state: &State, from: Index) {
        let mut kept = state.responses.range(from, self.walk.index()).peekable();
        while self.out.full.is_empty() {
            let dropped = self.dropped.first_key_value().map(|(&index, _)| index);
            let next = [kept.peek().map(|(index, _)| *index), dropped].into_iter().flatten().min();
            let Some(index) = next else {
                self.position = SnapshotPosition::Staged(Index(0));
                return;
            };
            // A response was either dropped or is still stored, never both.
            let entry = match (self.dropped.remove(&index), kept.next_if(|(at, _)| *at == index)) {
                (Some(response), _) => response_entry(index, &response),
                (None, Some((_, response))) => response_entry(index, response),
                (None, None) => return,
            };
            self.out.push(entry);
            self.position = SnapshotPosition::Response(Index(index.0.saturating_add(1)));
        }
    }

    /// Encodes the staged jobs of a restore from index `from` on until a chunk is complete. Staged
    /// jobs never change, and discarding them also gives up the snapshot.
    fn take_staged(&mut self, state: &State, from: Index) {
        for (index, part) in state.staged.entries(from, self.walk.index()) {
            self.out.push(staged_entry(index, &part));
            if !self.out.full.is_empty() {
                self.position = SnapshotPosition::Staged(Index(index.0.saturating_add(1)));
                return;
            }
        }
        self.position = SnapshotPosition::Audit;
    }

    /// Encodes the audit trail until a chunk is complete.
    fn take_audit(&mut self) {
        while self.out.full.is_empty() {
            let Some(entry) = self.audit.pop() else {
                self.position = SnapshotPosition::Versions;
                return;
            };
            self.out.push(audit_entry(&entry));
        }
    }

    fn take_version(&mut self) {
        match self.versions.pop_front() {
            Some(version) => self.out.push(version_entry(&version)),
            None => self.position = SnapshotPosition::End,
        }
    }
}

/// Index of the newest record before `before` that contains output of the job.
fn newest_output(job: &Job, before: Index) -> Option<Index> {
    if before == Index(0) {
        return None;
    }
    job.past.as_ref()?.history.newest_output().filter(|&record| record < before)
}

/// The entries of a snapshot of `state`, one by one.
#[cfg(test)]
pub(super) fn entries(state: &State) -> Vec<Vec<u8>> {
    let mut all: Vec<Vec<u8>> = head_entries(state).collect();
    let mut jobs: Vec<(&Job, bool)> = state.jobs.values().map(|job| (&**job, false)).collect();
    jobs.extend(state.deleted.values().map(|job| (&**job, true)));
    jobs.sort_by_key(|(job, _)| job.id);
    for (job, deleted) in jobs {
        job_entries(job, deleted, &mut |one| all.push(one));
    }
    all.extend(state.responses.iter().map(|(index, response)| response_entry(index, response)));
    let staged = state.staged.entries(Index(0), state.applied);
    all.extend(staged.map(|(index, part)| staged_entry(index, &part)));
    all.extend(state.audit().map(audit_entry));
    all.extend(state.versions.all().map(|version| version_entry(version)));
    all
}

/// Combines entries into chunks.
#[derive(Debug, Default)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
struct Chunks {
    full: VecDeque<Vec<u8>>,
    open: Vec<u8>,
}

impl Chunks {
    fn push(&mut self, entry: Vec<u8>) {
        self.open.extend(entry);
        if self.open.len() >= CHUNK_BYTES {
            self.full.push_back(std::mem::take(&mut self.open));
        }
    }

    fn last(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.open)).filter(|open| !open.is_empty())
    }
}

/// The entries before the first job.
fn head_entries(state: &State) -> impl Iterator<Item = Vec<u8>> {
    let names = state.former.iter().map(|((node, until), name)| {
        Encoder::new().u8(FORMER_NAME).put(node).put(until).put(name).take()
    });
    let interruptions =
        state.interruptions().map(|one| Encoder::new().u8(INTERRUPTION).put(one).take());
    let notifications =
        state.notifications.entries().map(|one| Encoder::new().u8(NOTIFICATIONS).put(&one).take());
    let header = std::iter::once(Encoder::new().u8(HEADER).put(state).take());
    let counts = Some(state.audit.counts).filter(|counts| *counts != AuditCounts::default());
    let counts = counts.map(|counts| Encoder::new().u8(AUDIT_COUNTS).put(&counts).take());
    let pause = state.paused().filter(|pause| pause.has_details()).map(pause_entry);
    let drains = state.drain_times.iter();
    let drains = drains.map(|(node, at)| Encoder::new().u8(DRAIN_TIME).put(node).put(at).take());
    let conditions = state
        .conditions()
        .map(|(node, it)| Encoder::new().u8(CONDITION).put(&node).put(&it).take());
    let problems = state.problems.values().map(|it| Encoder::new().u8(PROBLEM).put(it).take());
    let absences = state.absences.iter();
    let absences = absences.map(|(node, it)| Encoder::new().u8(ABSENCES).put(node).put(it).take());
    let of_nodes = absences.chain(drains).chain(conditions).chain(names).chain(problems);
    let origins = state.chains.origins();
    let origins = origins.map(|(key, origin)| origin_entry(key, origin));
    let mut settled = None;
    if state.settled_backups != SettledBackups::default() {
        settled = Some(Encoder::new().u8(SETTLED_BACKUPS).put(&state.settled_backups).take());
    }
    let of_cluster =
        header.chain(counts).chain(pause).chain(settled).chain(of_nodes).chain(interruptions);
    let incidents = state.stores_incidents.then(|| vec![STORES_INCIDENTS]);
    of_cluster.chain(notifications).chain(origins).chain(one_off_entries(state)).chain(incidents)
}

fn pause_entry(pause: &Paused) -> Vec<u8> {
    let mut out = Encoder::new();
    out.u8(PAUSE).put(&pause.until).put(&pause.author);
    Added::encode(&(pause.began, pause.skips), &mut out);
    out.take()
}

fn one_off_entries(state: &State) -> impl Iterator<Item = Vec<u8>> {
    let ClaimedOneOffs { known, unknown_until } = &state.one_offs;
    let mut unknown = None;
    if *unknown_until != Second::default() {
        unknown = Some(Encoder::new().u8(UNKNOWN_ONE_OFFS).put(unknown_until).take());
    }
    let known = known.iter().map(|(one_off, result)| match result {
        Some(has_succeeded) => {
            Encoder::new().u8(ONE_OFF_RESULT).put(one_off).put(has_succeeded).take()
        }
        None => Encoder::new().u8(ONE_OFF).put(one_off).take(),
    });
    unknown.into_iter().chain(known)
}

/// The entries of one job, in order.
fn job_entries(job: &Job, deleted: bool, emit: &mut dyn FnMut(Vec<u8>)) {
    let mut out = Encoder::with_capacity(job.name.len() + job.spec.len() + 256);
    emit(out.u8(JOB).bool(deleted).put(job).take());
    let Some(past) = &job.past else { return };
    for fire in past.history.open_fires() {
        if !rules::snapshot_has_open_fires() {
            break;
        }
        // Write the definition only if the job has been edited since the claim.
        let spec = if fire.spec == job.spec { OF_JOB.into() } else { Rc::clone(&fire.spec) };
        // Older schemas store no kind for a rerun, so the loader derives it from the trigger.
        let is_implied = fire.is_rerun() && fire.kind == FireKind::Rerun;
        let kind = if is_implied { FireKind::Ordinary } else { fire.kind };
        emit(out.u8(OPEN_FIRE).put(&Fire { spec, kind, ..fire.clone() }).take());
    }
    let mut summaries = past.history.summaries();
    while summaries.len() > 0 {
        let count = summaries.len().min(SUMMARIES_PER_ENTRY);
        out.u8(SUMMARIES).u16(count as u16);
        for summary in summaries.by_ref().take(count) {
            out.put(summary);
        }
        emit(out.take());
    }
    if !past.skips.is_empty() {
        emit(out.u8(SKIPS).put(&past.skips).take());
    }
    if !past.revisions.is_empty() {
        emit(out.u8(REVISIONS).put(&past.revisions).take());
    }
    if let Some(controls) = &past.controls {
        emit(out.u8(CONTROLS).put(controls).take());
        let planned = controls.silences.planned().to_vec();
        if !planned.is_empty() {
            emit(out.u8(PLANNED_SILENCES).put(&planned).take());
        }
    }
    if past.judged_due != Second::default() || !past.run_versions.is_empty() {
        emit(out.u8(RESULTS).put(&past.judged_due).put(&past.run_versions.to_vec()).take());
    }
    for (group, inputs) in past.history.all_inputs() {
        emit(out.u8(INPUTS).put(group).put(inputs).take());
    }
    for (run, version) in past.history.later_versions() {
        emit(out.u8(LATER_VERSION).put(run).put(version).take());
    }
    if let Some(incidents) = past.incidents.stored() {
        emit(out.u8(INCIDENTS).put(incidents).take());
        if incidents.added != AddedFacts::default() {
            emit(out.u8(INCIDENT_FACTS).put(&incidents.added).take());
        }
        for incident in incidents.all() {
            emit(out.u8(INCIDENT).put(incident).take());
        }
    }
}

fn origin_entry(key: &(JobId, Index), origin: &Origin) -> Vec<u8> {
    let mut out = Encoder::new();
    if origin.is_plain() {
        return out.u8(ORIGIN).put(key).put(origin).take();
    }
    out.u8(OWED_ORIGIN).put(key).put(origin).put(&origin.kind).put(&origin.is_missed);
    Added::encode(&origin.step, &mut out);
    out.take()
}

fn response_entry(index: Index, response: &StoredResponse) -> Vec<u8> {
    Encoder::new().u8(RESPONSE).put(&index).put(response).take()
}

fn audit_entry(entry: &AuditEntry) -> Vec<u8> {
    Encoder::new().u8(AUDIT).put(entry).take()
}

fn version_entry(version: &FormerVersion) -> Vec<u8> {
    Encoder::new().u8(VERSION).put(version).take()
}

fn staged_entry(index: Index, part: &RestorePart) -> Vec<u8> {
    Encoder::new().u8(STAGED).put(&index).put(part).take()
}
