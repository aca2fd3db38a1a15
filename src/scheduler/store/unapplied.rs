//! Records that are appended but not applied yet, and the decisions that must wait for them.
//!
//! The leader makes decisions from the applied state. If an unapplied record changes what a
//! decision depends on, the decision would have no effect, or would skip due times that were never
//! decided. So each kind of record states what it affects, and every decision checks that first.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use bellwether_base::ident::{Index, JobId, NodeId};

use super::record::{Claim, Entry, Finished, FireTrigger, Member, Record, RestoreCommit};
use super::{Operation, State, rules};

/// What a record changes that decisions depend on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Affected<'a> {
    /// Nothing.
    Nothing,
    /// The decided due times of this job.
    DueTimes(JobId),
    /// The definition of this job, or whether the job exists.
    Job(JobId),
    /// The definition of the job with this name, or whether the job exists.
    JobNamed(&'a str),
    /// The due times of all jobs, or the nodes that may run them.
    AllJobs,
    /// The registration of this node.
    Member(NodeId),
}

impl Record {
    /// What this record changes when it is applied.
    pub fn affected(&self) -> Affected<'_> {
        match self {
            Self::Keyed(keyed) => keyed.record.affected(),
            Self::Claim(claim) => Affected::DueTimes(claim.job),
            Self::Skip(skip) => Affected::DueTimes(skip.job),
            Self::ClockReturned(returned) => Affected::DueTimes(returned.job),
            Self::JobPut(put) | Self::Withdrawal(put) => Affected::JobNamed(&put.name),
            Self::Rollback(rollback) => Affected::JobNamed(&rollback.put.name),
            Self::JobReturn(returned) => Affected::JobNamed(&returned.put.name),
            Self::LatePut(late) => Affected::JobNamed(&late.put.name),
            Self::JobDelete { job, .. }
            | Self::Operation(
                Operation::Acknowledge(job, ..) | Operation::AcknowledgeNode(job, ..),
            ) => Affected::Job(*job),
            Self::ClockCorrected { .. }
            | Self::ClockSetBack(_)
            | Self::RestoreCommit(RestoreCommit { jobs: Some(_), .. })
            | Self::Operation(
                Operation::Remove(_)
                | Operation::Drain(..)
                | Operation::DrainUntil(..)
                | Operation::Pause(_)
                | Operation::PauseUntil(..)
                | Operation::PauseSkipping(..)
                | Operation::Unpause
                | Operation::UnpauseSkipping,
            ) => Affected::AllJobs,
            Self::Node(member) => Affected::Member(member.id),
            Self::EpochStart { .. }
            | Self::Config(_)
            | Self::Finished(_)
            | Self::Checkpoint { .. }
            | Self::RestorePart(_)
            | Self::RestoreCommit(RestoreCommit { jobs: None, .. })
            | Self::Retry(_)
            | Self::Move { .. }
            | Self::Release(_)
            | Self::Condition { .. }
            | Self::Stop { .. }
            | Self::Problem(_)
            | Self::ProblemForgotten(_)
            | Self::HistoryCleared(_)
            | Self::Interruption(_)
            | Self::Notifications(_)
            | Self::Operation(
                Operation::Kill(_)
                | Operation::KillLeftovers(..)
                | Operation::Silence(..)
                | Operation::PlanSilence(..)
                | Operation::Unsilence(_)
                | Operation::ClearVersions(_)
                | Operation::AcknowledgeBackup(..),
            ) => Affected::Nothing,
        }
    }

    /// How many runs this record claims because they are due, and not because a user has asked.
    pub fn due_runs(&self) -> usize {
        match self {
            Self::Claim(claim) if !claim.trigger.is_requested() || claim.is_node_catchup() => {
                claim.targets.len()
            }
            _ => 0,
        }
    }
}

/// For how many records an empty queue keeps its memory.
const KEPT_ROOM: usize = 256;

/// The records of the journal after the applied ones. An index up to [`State::applied`] in these
/// tables belongs to an applied record and no longer counts.
#[derive(Debug, Default)]
pub struct Unapplied {
    records: VecDeque<Entry>,
    /// The newest record that affects each job, and each node.
    jobs: BTreeMap<JobId, Index>,
    members: BTreeMap<NodeId, Index>,
    /// The newest success of each job. Applying that record may delete the job, if the job is
    /// ephemeral by then.
    completed: BTreeMap<JobId, Index>,
    /// The newest record that decides due times, the newest that affects any job, and the newest
    /// that affects all jobs.
    due_times: Index,
    any_job: Index,
    all_jobs: Index,
    /// How many runs the records claim because they are due.
    runs: usize,
}

impl Unapplied {
    /// Adds the next record of the journal.
    pub fn push(&mut self, entry: Entry, state: &State) {
        let index = entry.index;
        self.jobs.extend(job_affected(&entry.record, state).map(|job| (job, index)));
        self.completed.extend(job_completed(&entry.record, state).map(|job| (job, index)));
        match entry.record.affected() {
            Affected::DueTimes(_) => (self.due_times, self.any_job) = (index, index),
            Affected::Job(_) | Affected::JobNamed(_) => self.any_job = index,
            Affected::AllJobs => (self.all_jobs, self.any_job) = (index, index),
            Affected::Member(node) => drop(self.members.insert(node, index)),
            Affected::Nothing => {}
        }
        self.runs += entry.record.due_runs();
        self.records.push_back(entry);
    }

    /// Removes and returns the next record, if it is committed and can be applied.
    pub fn pop(&mut self, committed: Index, state: &State) -> Option<Entry> {
        self.records.front().filter(|entry| entry.index <= committed)?;
        let entry = self.records.pop_front()?;
        self.runs -= entry.record.due_runs();
        // At a start of the node, the queue holds all records since the snapshot. The state needs
        // that memory as it grows.
        if self.records.len() < self.records.capacity() / 4 {
            self.records.shrink_to(KEPT_ROOM);
        }
        if self.records.is_empty() {
            self.jobs = BTreeMap::new();
            self.completed = BTreeMap::new();
            self.members = BTreeMap::new();
            return Some(entry);
        }
        if let Some(job) = job_affected(&entry.record, state)
            && self.jobs.get(&job) == Some(&entry.index)
        {
            self.jobs.remove(&job);
        }
        if let Some(job) = job_completed(&entry.record, state)
            && self.completed.get(&job) == Some(&entry.index)
        {
            self.completed.remove(&job);
        }
        Some(entry)
    }

    /// Drops all records whose index is not in `range`.
    pub fn keep(&mut self, range: &RangeInclusive<u64>, state: &State) {
        let records = std::mem::take(self).records;
        let kept = records.into_iter().filter(|entry| range.contains(&entry.index.0));
        for entry in kept {
            self.push(entry, state);
        }
    }

    /// A copy of `state` with all these records applied; `None` while it applies a record in steps.
    /// This takes as long as a start of the node.
    pub fn applied_to_copy_of(&self, state: &State) -> Option<State> {
        if state.is_applying() {
            return None;
        }
        let mut copy = State::new();
        if state.applied() > Index(0) {
            let mut loader = super::SnapshotLoader::new();
            state.snapshot().into_iter().try_for_each(|chunk| loader.chunk(&chunk)).ok()?;
            copy = loader.finish().ok()?;
        }
        for entry in &self.records {
            copy.apply(entry.clone());
        }
        Some(copy)
    }

    /// The number of unapplied records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// How many runs the records claim because they are due.
    pub fn due_runs(&self) -> usize {
        self.runs
    }

    /// Whether there are no unapplied records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Size of the restored jobs in the records, in bytes.
    pub fn staged_bytes(&self) -> usize {
        let bytes = |entry: &Entry| match &entry.record {
            Record::RestorePart(part) => part.staged_bytes(),
            _ => 0,
        };
        self.records.iter().map(bytes).sum()
    }

    /// Whether the job can be decided on: no unapplied record affects it.
    pub fn is_settled(&self, job: JobId, state: &State) -> bool {
        !self.changes(job, state) && !self.affects_all_jobs(state)
    }

    /// Whether an unapplied record is about this job.
    pub fn changes(&self, job: JobId, state: &State) -> bool {
        self.jobs.get(&job).is_some_and(|&newest| newest > state.applied())
    }

    /// Whether `record` must wait because an unapplied record affects the job that it changes, or
    /// may delete that job. A change of a deleted job would create it again.
    pub fn delays(&self, record: &Record, state: &State) -> bool {
        let Some(job) = job_affected(record, state) else { return false };
        let is_ephemeral = state.job(job).is_some_and(|job| job.facts.ends.is_ephemeral());
        let has_success = self.completed.get(&job).is_some_and(|&at| at > state.applied());
        !self.is_settled(job, state)
            || (is_ephemeral && has_success)
            || self.outdates(record, state)
    }

    /// Whether `record` is a rerun, and an unapplied record releases a retry of its job, or reports
    /// a lost run. The work may then be under way, or done.
    fn outdates(&self, record: &Record, state: &State) -> bool {
        let Record::Claim(Claim { job, trigger: FireTrigger::Rerun, .. }) = record else {
            return false;
        };
        rules::rerun_awaits_release()
            && self.records.iter().any(|entry| match &entry.record {
                Record::Release(run) => run.attempt > 1 && state.open_run(*run) == Some(*job),
                Record::Finished(finished) => state.lost_run(finished.run) == Some(*job),
                _ => false,
            })
    }

    /// Whether an unapplied record affects all jobs, so that no job can be decided on.
    pub fn affects_all_jobs(&self, state: &State) -> bool {
        self.all_jobs > state.applied()
    }

    /// The time of the first unapplied record.
    pub fn first_wall(&self) -> Option<bellwether_base::time::Wall> {
        self.records.front().map(|entry| entry.wall)
    }

    /// Whether an unapplied record affects any job, so that the jobs can't all be replaced.
    pub fn affects_any_job(&self, state: &State) -> bool {
        self.any_job > state.applied()
    }

    /// Whether an unapplied record decides due times. The job may have more due times after those.
    pub fn decides_due_times(&self, state: &State) -> bool {
        self.due_times > state.applied()
    }

    /// The newest unapplied registration of `node`.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.member_at(*self.members.get(&node)?)
    }

    /// The newest unapplied registration of each node that has one.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter_map(|&index| self.member_at(index))
    }

    fn member_at(&self, index: Index) -> Option<&Member> {
        let first = self.records.front()?.index;
        let at = usize::try_from(index.0.checked_sub(first.0)?).ok()?;
        match &self.records.get(at)?.record {
            Record::Node(member) => Some(member),
            _ => None,
        }
    }
}

/// The job that `record` affects. `None` if it affects none, several, or one that does not exist.
fn job_affected(record: &Record, state: &State) -> Option<JobId> {
    match record.affected() {
        Affected::DueTimes(job) | Affected::Job(job) => Some(job),
        Affected::JobNamed(name) => state.job_named(name).map(|job| job.id),
        Affected::AllJobs | Affected::Member(_) | Affected::Nothing => None,
    }
}

/// The job whose run has succeeded, or had nothing to do, according to `record`.
fn job_completed(record: &Record, state: &State) -> Option<JobId> {
    let Record::Finished(Finished { run, ending, .. }) = record else { return None };
    if ending.is_done() { state.open_run(*run) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::store::Inputs;
    use bellwether_base::ident::Epoch;
    use bellwether_base::time::{Second, Wall};

    use super::super::{
        Claim, Facts, FireTrigger, JobPut, JobTiming, KeyedRecord, RequestKey, SetBack,
    };
    use super::*;

    fn entry(index: u64, record: Record) -> Entry {
        Entry { index: Index(index), epoch: Epoch(1), wall: Wall(0), actor: String::new(), record }
    }

    fn put(name: &str) -> Record {
        Record::JobPut(JobPut {
            name: name.into(),
            spec: Vec::new(),
            timing: JobTiming::default(),
            facts: Facts::default(),
            mark: None,
            anchor: None,
        })
    }

    fn claim(job: u64) -> Record {
        Record::Claim(Claim {
            job: JobId(job),
            version: job,
            due: Some(Second(1)),
            clock_era: 0,
            trigger: FireTrigger::Schedule,
            targets: vec![NodeId::new(1).expect("not 0")],
            parent: None,
            inputs: Inputs::default(),
        })
    }

    fn keyed(record: Record) -> Record {
        let key = RequestKey { text: "k".into(), print: 0, status: 200 };
        Record::Keyed(Box::new(KeyedRecord { key, record }))
    }

    /// The results for jobs 1 and 2: whether each can be decided on, and whether an unapplied
    /// record affects all jobs, affects any job, and decides due times.
    fn responses(unapplied: &Unapplied, state: &State) -> [bool; 5] {
        [
            unapplied.is_settled(JobId(1), state),
            unapplied.is_settled(JobId(2), state),
            unapplied.affects_all_jobs(state),
            unapplied.affects_any_job(state),
            unapplied.decides_due_times(state),
        ]
    }

    #[test]
    fn a_decision_waits_only_for_unapplied_records_that_affect_it() {
        let restore = |jobs| RestoreCommit::new(1, jobs);
        let node = NodeId::new(1).expect("not 0");
        let free = [true, true, false, false, false];
        let all = [false, false, true, true, false];
        for (record, wanted) in [
            (claim(1), [false, true, false, true, true]),
            (keyed(claim(2)), [true, false, false, true, true]),
            (put("one"), [false, true, false, true, false]),
            (put("new"), [true, true, false, true, false]),
            (Record::JobDelete { job: JobId(2), kill: false }, [true, false, false, true, false]),
            (Record::ClockCorrected { to: Second(0) }, all),
            (Record::ClockSetBack(SetBack { to: Second(0), jobs: Vec::new() }), all),
            (Record::RestoreCommit(restore(Some(1))), all),
            (Record::RestoreCommit(restore(None)), free),
            (Record::Operation(Operation::Unpause), all),
            (Record::Operation(Operation::Pause(String::new())), all),
            (Record::Operation(Operation::Drain(node, true)), all),
            (Record::Operation(Operation::Remove(node)), all),
            (Record::Checkpoint { previous: None }, free),
        ] {
            let mut state = State::new();
            let mut unapplied = Unapplied::default();
            state.apply(entry(1, put("one")));
            state.apply(entry(2, put("two")));
            unapplied.push(entry(3, record.clone()), &state);
            assert_eq!(responses(&unapplied, &state), wanted, "{record:?}");
            assert_eq!(unapplied.delays(&put("one"), &state), !wanted[0], "{record:?}");
            // The record is dropped because the journal of another leader does not have it.
            let mut cut = Unapplied::default();
            cut.push(entry(3, record.clone()), &state);
            cut.keep(&(0..=2), &state);
            assert_eq!((responses(&cut, &state), cut.len()), (free, 0), "{record:?}");
            assert!(unapplied.pop(Index(2), &state).is_none(), "it is not committed");
            state.apply(unapplied.pop(Index(3), &state).expect("it is committed"));
            assert_eq!(responses(&unapplied, &state), free, "{record:?}");
        }
    }

    /// Under constant load there is always an unapplied record.
    #[test]
    fn an_applied_record_leaves_nothing_in_the_tables() {
        let mut state = State::new();
        let mut unapplied = Unapplied::default();
        let name = |index: u64| format!("j{}", index % 20);
        for index in 1..=20 {
            state.apply(entry(index, put(&name(index))));
        }
        unapplied.push(entry(21, put(&name(21))), &state);
        for index in 22..=40 {
            unapplied.push(entry(index, put(&name(index))), &state);
            let applied = unapplied.pop(Index(index - 1), &state).expect("it is committed");
            state.apply(applied);
            assert_eq!(unapplied.jobs.len(), 1, "after {index} records");
        }
    }
}
