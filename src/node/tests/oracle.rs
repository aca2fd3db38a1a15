//! An independent second implementation of the rules for a journal.
//!
//! The oracle reads all durable records in order, and has its own state. It expects exactly one
//! claim or skip for each due time of a job (I13). It compares the end of each run with the
//! launcher's data. It also records which request caused each record, so that the answers can be
//! checked.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::exec::order::{EndCause, ExitStatus, ListedRun as Known};
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::{self, JobTraits, Schedule, Zone};
use bellwether_core::job::spec::RETRY_WAIT_MAX;
use bellwether_core::job::{Concurrency, Spec};
use bellwether_core::store::{
    CHAINED_MAX, Claim, Ending, Entry, FinalState, Finished, FireTrigger, Job, JobPut, Member,
    Operation, Queue, Reason, Record, Restored, Retry, SetBack, Skip, State, StateChange,
};

use super::launcher::{Launcher, Launchers};
use super::slots::Slots;
use super::turns::{Admission, Turns};

/// How long a job waits at most, in seconds, after the clock was set back.
const SET_BACK_WAIT_MAX: i64 = 3 * 3_600;
/// The due times of a skip are counted up to this number.
const COUNT_MAX: u32 = 10_000;

pub(super) struct Oracle {
    pub(super) state: State,
    /// The effective records, by the client that has requested them.
    pub(super) effects: BTreeMap<String, Vec<Index>>,
    /// The newest decided due time of each job, and the clock era to which it belongs.
    decided: BTreeMap<JobId, (u32, Second)>,
    ended: BTreeMap<RunId, Ending>,
    /// Runs that were given up as lost, and whose node has reported the end later.
    told_late: BTreeSet<RunId>,
    /// The definition that each fire was claimed with, and how many attempts each target had left.
    claimed: BTreeMap<Index, Spec>,
    /// Runs that were retried, and the run of each retry.
    retried: BTreeMap<RunId, RunId>,
    /// Runs that must be retried, and since when.
    owed: BTreeMap<RunId, (JobId, Wall)>,
    /// The targets of each fire, with its job, while it may still succeed.
    fires: BTreeMap<Index, (JobId, Vec<NodeId>)>,
    /// Fires that must follow because another job has succeeded, and since when.
    chained: BTreeMap<(JobId, Index), Wall>,
    schedules: BTreeMap<String, Schedule>,
    /// Runs that a user wants to end.
    killed: BTreeSet<RunId>,
    turns: Turns,
    pub(super) slots: Slots,
    pub(super) counts: Counts,
}

/// The numbers of events in a simulation, which show whether enough has happened.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Counts {
    pub(super) claims: u64,
    pub(super) skips: u64,
    pub(super) ends: u64,
    pub(super) lost: u64,
    pub(super) missed: u64,
    pub(super) corrections: u64,
    /// How often jobs went on after the clock was set back a little.
    pub(super) set_back: u64,
    pub(super) crashes: u64,
    pub(super) answers: u64,
    /// How often the disk was reported as full, and how many answers said that the outcome is
    /// unknown.
    pub(super) full: u64,
    pub(super) unknown: u64,
    pub(super) restored: u64,
    pub(super) retries: u64,
    /// Retries that ended because their job was deleted.
    pub(super) dropped: u64,
    /// Fires that followed the success of other jobs, and how many of them were given up.
    pub(super) chained: u64,
    pub(super) unchained: u64,
    /// Decisions of operators.
    pub(super) operations: u64,
    /// Ephemeral jobs that were deleted after their success.
    pub(super) completed: u64,
    /// Runs that were queued, and those that were ended for a later one.
    pub(super) queued: u64,
    pub(super) replaced: u64,
    /// Histories that were cleared.
    pub(super) cleared: u64,
    pub(super) reruns: u64,
    /// Jobs that were enabled, and pauses that were ended, because their time had come.
    pub(super) expiries: u64,
}

impl Counts {
    pub(super) fn add(&mut self, other: Self) {
        self.claims += other.claims;
        self.skips += other.skips;
        self.ends += other.ends;
        self.lost += other.lost;
        self.missed += other.missed;
        self.corrections += other.corrections;
        self.set_back += other.set_back;
        self.crashes += other.crashes;
        self.answers += other.answers;
        self.full += other.full;
        self.unknown += other.unknown;
        self.restored += other.restored;
        self.retries += other.retries;
        self.dropped += other.dropped;
        self.chained += other.chained;
        self.unchained += other.unchained;
        self.operations += other.operations;
        self.completed += other.completed;
        self.queued += other.queued;
        self.replaced += other.replaced;
        self.cleared += other.cleared;
        self.reruns += other.reruns;
        self.expiries += other.expiries;
    }
}

impl Oracle {
    pub(super) fn new() -> Self {
        Self {
            state: State::new(),
            effects: BTreeMap::new(),
            decided: BTreeMap::new(),
            ended: BTreeMap::new(),
            told_late: BTreeSet::new(),
            claimed: BTreeMap::new(),
            retried: BTreeMap::new(),
            owed: BTreeMap::new(),
            fires: BTreeMap::new(),
            chained: BTreeMap::new(),
            schedules: BTreeMap::new(),
            killed: BTreeSet::new(),
            turns: Turns::default(),
            slots: Slots::default(),
            counts: Counts::default(),
        }
    }

    /// Checks and applies the next durable record.
    pub(super) fn take(&mut self, entry: Entry, launchers: &dyn Launchers) -> StateChange {
        let index = entry.index;
        let wall = entry.wall;
        let actor = entry.actor.clone();
        let record = match entry.record.clone() {
            Record::Keyed(keyed) => keyed.record,
            record => record,
        };
        let record = match record {
            Record::Rollback(rollback) => Record::JobPut(rollback.put),
            record => record,
        };
        // A pause that ends by itself leaves the due times from its end on to be decided.
        let expiry = self.state.paused().and_then(|pause| pause.until);
        let paused_until = expiry.map_or(wall.second(), |end| wall.second().min(end.plus(-1)));
        let before = match &record {
            Record::Claim(claim) => self.state.job(claim.job).cloned(),
            Record::Skip(skip) => self.state.job(skip.job).cloned(),
            Record::JobPut(put) => self.state.job_named(&put.name).cloned(),
            _ => None,
        };
        let all: Vec<Job> = match &record {
            Record::RestoreCommit(_) => self.state.jobs_by_name().cloned().collect(),
            _ => Vec::new(),
        };
        let meant = self.meant(&record);
        if let Record::Operation(Operation::Unpause) = &record {
            let all: Vec<Job> = self.state.jobs().cloned().collect();
            let owed = all.iter().find_map(|job| self.owes(job).filter(|&due| due <= paused_until));
            assert_eq!(owed, None, "what was due before a pause is decided before it ends");
        }
        let marks = |state: &State| -> Vec<(JobId, Second)> {
            let jobs = state.jobs_by_name().take(200);
            jobs.map(|job| (job.id, job.decided_until)).collect()
        };
        let mut marks_before = marks(&self.state);
        let gone = match &record {
            Record::Node(new) => self.state.member(new.id).filter(|old| old.store != new.store),
            Record::Operation(Operation::Remove(node)) => self.state.member(*node),
            _ => None,
        };
        let gone = gone.map(|member| member.id);
        let is_ephemeral = match &record {
            Record::Finished(finished) => self.is_ephemeral(finished.run),
            _ => false,
        };
        let change = self.state.apply(entry);
        if let StateChange::Completed(job, ..) = change {
            marks_before.retain(|(id, _)| *id != job);
        }
        self.slots.check(&self.state, wall);
        // With a large state, each comparison takes long.
        let size = self.state.jobs().len() + self.state.members().len();
        if size < 100 || index.0.is_multiple_of(64) {
            self.state.check();
        }
        if let Record::EpochStart { .. }
        | Record::Node(_)
        | Record::Finished(_)
        | Record::Retry(_)
        | Record::Operation(
            Operation::Kill(_) | Operation::Remove(_) | Operation::Drain(..) | Operation::Pause(_),
        )
        | Record::HistoryCleared(_)
        | Record::RestorePart(_) = &record
        {
            let what = "neither leaderships nor ends nor retries nor what is staged move a mark";
            assert_eq!(marks(&self.state), marks_before, "{what}");
        }
        if matches!(change, StateChange::Void(_) | StateChange::Unlinked(_) | StateChange::Staged) {
            return change;
        }
        if let StateChange::Restored(jobs) = &change {
            self.restored(jobs, &all, wall.second());
        }
        // The runs that are unknown to the new data directory of their node.
        let is_lost = |run| matches!(record, Record::Node(_)) && self.state.open_run(run).is_none();
        let lost: Vec<_> = meant.iter().copied().filter(|&(run, _)| is_lost(run)).collect();
        for (run, job) in lost {
            self.counts.lost += 1;
            self.ended.insert(run, Ending::decided(FinalState::Lost, Reason::StoreReplaced, wall));
            self.owe((job, run), FinalState::Lost, wall);
        }
        match (&record, before) {
            (Record::Claim(claim), Some(job)) => {
                self.claimed.insert(index, Spec::from_bytes(&job.spec).unwrap());
                self.fires.insert(index, (job.id, claim.targets.clone()));
                self.claim(claim, &job, wall);
                self.admit(claim, (index, wall));
            }
            (Record::Retry(retry), _) => self.retry(*retry, wall),
            (Record::Skip(skip), Some(job)) => self.skip(skip, &job, wall),
            (Record::JobPut(put), stored) => self.put(put, stored.as_ref(), wall),
            (Record::Finished(finished), _) => {
                let (StateChange::Ended(job, run) | StateChange::Completed(job, run, _)) = change
                else {
                    panic!("an end ends a run: {change:?}")
                };
                if self.ended.get(&run).is_some_and(is_given_up) {
                    self.told_late(finished, launchers);
                } else {
                    self.finished(finished, launchers);
                    self.owe((job, run), finished.ending.end, wall);
                    let has_succeeded = self.has_succeeded(finished.run.group);
                    let is_completed = has_succeeded && is_ephemeral;
                    let what = "an ephemeral job is deleted when it succeeds, and no other one";
                    let is_deleted = matches!(change, StateChange::Completed(..));
                    assert_eq!(is_deleted, is_completed, "{run}: {what}");
                    assert!(!is_deleted || self.state.job(job).is_none(), "{run}: {what}");
                    self.counts.completed += u64::from(is_completed);
                    if has_succeeded {
                        self.succeeded(job, (index, wall));
                        self.fires.remove(&finished.run.group);
                    }
                }
            }
            (Record::ClockCorrected { .. }, _) => self.counts.corrections += 1,
            (Record::ClockSetBack(set_back), _) => self.set_back(set_back),
            (Record::HistoryCleared(job), _) => self.cleared(*job),
            (Record::JobDelete { .. }, _) => self.killed.extend(meant.iter().map(|(run, _)| run)),
            (Record::Operation(Operation::Unpause), _) => self.unpaused(paused_until, wall),
            (Record::Operation(operation), _) => self.operate(operation, &meant, wall),
            _ => {}
        }
        let claimed = &self.claimed;
        self.owed.retain(|run, (job, _)| {
            // If a job runs on each node, no other node takes the place of a removed one.
            let is_over = gone == Some(run.node) && claimed[&run.group].runs_on_each();
            self.state.job(*job).is_some() && !is_over
        });
        self.take_turns(&change, wall);
        self.chained.retain(|(id, _), _| {
            let job = self.state.job(*id);
            job.is_some_and(|job| !job.facts.disabled && !job.timing.parent.is_empty())
        });
        let owed = self.chained.keys().copied();
        let told = self.state.chained();
        assert!(owed.eq(told), "each success of a job gives each that runs after it a fire");
        let owed = self.owed.keys();
        let told = self.state.owed_retries().map(|(run, _)| run);
        assert!(owed.copied().eq(told), "a failed run is retried if its job allows that");
        self.effects.entry(actor).or_default().push(index);
        change
    }

    /// The open runs that end, or must end, because of `record`.
    fn meant(&self, record: &Record) -> Vec<(RunId, JobId)> {
        let runs = self.state.open_runs();
        match record {
            Record::JobDelete { job, kill: true } => runs.filter(|(_, of)| of == job).collect(),
            Record::Operation(Operation::Remove(node)) | Record::Node(Member { id: node, .. }) => {
                runs.filter(|(run, _)| run.node == *node).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Checks that the job is like one that has never run, apart from what may be alive.
    fn cleared(&mut self, id: JobId) {
        self.counts.cleared += 1;
        let job = self.state.job(id).expect("it is there");
        let counts = job.counts();
        assert_eq!((counts.success_count, counts.error_count, counts.missed_count), (0, 0, 0));
        assert_eq!((counts.last_success, counts.last_error), (None, None));
        let open: BTreeSet<Index> = job.open_fires().map(|fire| fire.group).collect();
        assert!(job.executions().all(|run| open.contains(&run.group)), "{}", job.name);
        assert_eq!(job.skips().count(), 0);
    }

    fn operate(&mut self, operation: &Operation, meant: &[(RunId, JobId)], wall: Wall) {
        self.counts.operations += 1;
        match operation {
            Operation::Kill(run) => {
                self.killed.insert(*run);
                self.owed.remove(run);
                if self.was_queued(*run) {
                    let ending = Ending::decided(FinalState::Skipped, Reason::Killed, wall);
                    self.ended.insert(*run, ending);
                }
            }
            Operation::Remove(node) => {
                assert_eq!(self.state.member(*node), None);
                for &(run, job) in meant {
                    let is_queued = self.was_queued(run);
                    let end = if is_queued { FinalState::Missed } else { FinalState::Lost };
                    self.counts.lost += u64::from(!is_queued);
                    let ending = Ending::decided(end, Reason::NodeRemoved, wall);
                    let before = self.ended.insert(run, ending);
                    assert_eq!(before, None, "{run} has ended before");
                    self.owe((job, run), end, wall);
                }
            }
            Operation::Drain(..)
            | Operation::Pause(_)
            | Operation::PauseUntil(..)
            | Operation::Unpause
            | Operation::Silence(..)
            | Operation::Unsilence(_)
            | Operation::ClearVersions(_) => {}
        }
    }

    /// Checks that the due times up to `last` are decided.
    fn unpaused(&mut self, last: Second, wall: Wall) {
        self.counts.operations += 1;
        self.counts.expiries += u64::from(last < wall.second());
        let is_raised = self.state.jobs().all(|job| job.decided_until >= last);
        assert!(is_raised, "due times in a pause are not caught up");
    }

    /// Whether `run` waited for its place or its lock before this record.
    fn was_queued(&self, run: RunId) -> bool {
        self.turns.is_queued(run) || self.slots.was_waiting(run)
    }

    /// Whether `run` may start: it is the first attempt of its target or follows a failed one, and
    /// it is not queued.
    pub(super) fn has_begun(&self, run: RunId) -> bool {
        let is_first = run.attempt == 1 || self.retried.values().any(|&next| next == run);
        is_first && !self.turns.is_queued(run) && !self.slots.is_waiting(run)
    }

    /// When a run that was queued could start.
    pub(super) fn left_queue(&self, run: RunId) -> Option<Wall> {
        self.slots.granted(run).or(self.turns.started(run))
    }

    /// Checks which runs of a new fire may start, wait or are skipped.
    fn admit(&mut self, claim: &Claim, (index, wall): (Index, Wall)) {
        let spec = &self.claimed[&index];
        let owes = |run| self.owed.contains_key(&run);
        let waits = |run| self.slots.was_waiting(run);
        let admission = self.turns.claim((claim, index), spec, &owes, &waits);
        let Admission { skipped, dropped, given_up, replaced } = admission;
        for run in dropped {
            let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, wall);
            self.ended.insert(run, ending);
        }
        self.owed.retain(|run, _| !given_up.contains(run));
        self.counts.replaced += replaced.len() as u64;
        for run in replaced {
            assert!(self.state.is_to_end(run), "{run} is to be replaced by {index}");
            self.killed.insert(run);
        }
        let fire = self.state.fire(claim.job, index);
        let open = fire.map_or(0, |fire| fire.open_runs().count());
        let what = "overlapping runs are skipped as the job says";
        assert_eq!(open, claim.targets.len() - skipped, "{}: {what}", spec.name);
    }

    /// Checks which runs are queued after a record.
    fn take_turns(&mut self, change: &StateChange, wall: Wall) {
        let jobs: Vec<JobId> = match *change {
            StateChange::Claimed(job, _)
            | StateChange::Ended(job, _)
            | StateChange::Completed(job, ..)
            | StateChange::Retried(job, _)
            | StateChange::Killed(job, _)
            | StateChange::JobPut(job)
            | StateChange::JobDeleted(job) => vec![job],
            StateChange::Members | StateChange::Restored(_) => self.turns.jobs(),
            _ => return,
        };
        for id in jobs {
            let spec = self.state.job(id).map(|job| Spec::from_bytes(&job.spec).unwrap());
            let newest = |mut run: RunId| {
                while let Some(&next) = self.retried.get(&run) {
                    run = next;
                }
                let is_over = self.ended.contains_key(&run) && !self.owed.contains_key(&run);
                (!is_over).then_some(run)
            };
            let waits = |run| self.slots.was_waiting(run);
            for run in self.turns.settle(id, spec.as_ref(), &newest, &waits, wall) {
                let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, wall);
                self.ended.insert(run, ending);
            }
            let job = self.state.job_or_deleted(id);
            let open = job.into_iter().flat_map(Job::open_runs);
            let is_queued = |&run: &RunId| self.state.queue_of(run) == Some(Queue::Job);
            let queued: Vec<RunId> = open.filter(is_queued).collect();
            assert_eq!(queued, self.turns.queued(id), "{id}: runs wait for earlier ones only");
            self.counts.queued += match change {
                StateChange::Claimed(_, group) => {
                    queued.iter().filter(|run| run.group == *group).count() as u64
                }
                _ => 0,
            };
        }
    }

    /// The run that has waited longest for its retry, and since when.
    pub(super) fn owes_retry(&self) -> Option<(RunId, Wall)> {
        let all = self.owed.iter().map(|(&run, &(_, since))| (run, since));
        all.min_by_key(|&(_, since)| since)
    }

    /// The fire that has waited longest after the success of another job, and since when.
    pub(super) fn owes_chained(&self) -> Option<(JobId, Index, Wall)> {
        let all = self.chained.iter().map(|(&(id, end), &since)| (id, end, since));
        all.min_by_key(|&(.., since)| since)
    }

    /// The attempt that `run` retries.
    pub(super) fn attempt_before(&self, run: RunId) -> Option<RunId> {
        self.retried.iter().find(|(_, next)| **next == run).map(|(&before, _)| before)
    }

    /// Whether `run` has ended.
    pub(super) fn has_ended(&self, run: RunId) -> bool {
        self.ended.contains_key(&run)
    }

    /// How `run` has ended.
    pub(super) fn ending(&self, run: RunId) -> Option<&Ending> {
        self.ended.get(&run)
    }

    /// The first undecided due time of `job`.
    pub(super) fn owes(&mut self, job: &Job) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let due = self.next(job, &spec, job.decided_until);
        due.filter(|&due| self.state.owed_until(due) == due)
    }

    fn next(&mut self, job: &Job, spec: &Spec, after: Second) -> Option<Second> {
        if !spec.parent_job.is_empty() {
            return None;
        }
        let schedule = self
            .schedules
            .entry(spec.schedule.clone())
            .or_insert_with(|| cron::parse(&spec.schedule).unwrap().schedule);
        let zone = Zone::utc();
        let place = JobTraits { zone: &zone, name: &job.name, anchor: job.anchor };
        let after = spec.starts_at.map_or(after, |at| after.max(at.second().plus(-1)));
        let expires = spec.expires_at.map_or(Second(i64::MAX), Wall::second);
        schedule.next_after(after, &place).filter(|&due| due <= expires)
    }

    fn claim(&mut self, claim: &Claim, job: &Job, wall: Wall) {
        self.counts.claims += 1;
        assert_eq!(claim.parent.is_some(), claim.trigger == FireTrigger::Parent);
        let drained = claim.targets.iter().find(|&&node| self.state.is_drained(node));
        assert_eq!(drained, None, "{}: a drained node gets nothing new", job.name);
        if let Some(end) = claim.parent {
            self.counts.chained += 1;
            let owed = self.chained.remove(&(job.id, end));
            assert!(owed.is_some(), "{}: no fire is expected after the end at {end}", job.name);
        }
        self.counts.reruns += u64::from(claim.trigger == FireTrigger::Rerun);
        let Some(due) = claim.due.filter(|_| claim.trigger != FireTrigger::Rerun) else { return };
        assert!(!job.facts.disabled, "a disabled job is not claimed");
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let expected = self.next(job, &spec, job.decided_until);
        assert_eq!(Some(due), expected, "{}: due times are decided in order", job.name);
        assert!(due <= wall.second(), "{}: no fire before its time", job.name);
        assert_eq!(self.state.owed_until(due), due, "{}: nothing is due in a pause", job.name);
        self.decide(job, due, due);
    }

    /// Notes whether the run that has ended must be retried, according to its definition.
    fn owe(&mut self, (job, run): (JobId, RunId), end: FinalState, wall: Wall) {
        let spec = &self.claimed[&run.group];
        let failed = match end {
            FinalState::Failed | FinalState::TimedOut => true,
            FinalState::Lost => spec.idempotent,
            FinalState::Succeeded
            | FinalState::Killed
            | FinalState::Skipped
            | FinalState::Missed => false,
        };
        let may = u64::from(run.attempt) <= spec.retries && !self.killed.contains(&run);
        if failed && may && self.state.job(job).is_some() {
            self.owed.insert(run, (job, wall));
        }
    }

    /// Whether the job of `run`, which is open, must be deleted when it succeeds.
    fn is_ephemeral(&self, run: RunId) -> bool {
        let job = self.state.open_run(run).and_then(|id| self.state.job(id));
        job.is_some_and(|job| Spec::from_bytes(&job.spec).unwrap().ephemeral)
    }

    /// Whether the last attempt of each target of the fire `group` has succeeded.
    fn has_succeeded(&self, group: Index) -> bool {
        let Some((_, targets)) = self.fires.get(&group) else { return false };
        let last = |&node: &NodeId| {
            let mut run = RunId { group, node, attempt: 1 };
            while let Some(&next) = self.retried.get(&run) {
                run = next;
            }
            self.ended.get(&run).is_some_and(|ending| ending.end == FinalState::Succeeded)
        };
        targets.iter().all(last)
    }

    /// Handles the success of `job`. Each job that runs after it must get a fire, if it may run.
    fn succeeded(&mut self, job: JobId, (index, wall): (Index, Wall)) {
        let Some(parent) = self.state.job(job) else { return };
        let now = wall.second();
        // With many jobs, it would take long to read each definition for each success.
        let follows = |child: &&Job| !child.timing.parent.is_empty();
        let may_run = |child: &&Job| {
            let spec = Spec::from_bytes(&child.spec).unwrap();
            let begun = spec.starts_at.is_none_or(|at| at.second() <= now);
            let over = spec.expires_at.is_some_and(|at| at.second() < now);
            let paused = self.state.paused().is_some();
            *spec.parent_job == *parent.name && !child.facts.disabled && begun && !over && !paused
        };
        for child in self.state.jobs_by_name().filter(follows).filter(may_run) {
            let id = child.id;
            let owed = self.chained.range((id, Index(0))..=(id, Index(u64::MAX))).count();
            if owed < CHAINED_MAX {
                self.chained.insert((id, index), wall);
            }
        }
    }

    /// Checks that a failed attempt is retried only once, at the right time, and on a permitted
    /// node.
    fn retry(&mut self, retry: Retry, wall: Wall) {
        self.counts.retries += 1;
        let Retry { run, node, not_before } = retry;
        let spec = &self.claimed[&run.group];
        let next = RunId { node, attempt: run.attempt + 1, ..run };
        let owed = self.owed.remove(&run);
        let (_, since) = owed.unwrap_or_else(|| panic!("{run} is tried again and was not to be"));
        assert!(node == run.node || !spec.runs_on_each(), "{run} leaves its node");
        assert!(!self.retried.values().any(|&other| other == next), "{next} is made twice");
        assert_eq!(self.retried.insert(run, next), None, "{run} is tried again twice");
        let doublings = 1_u64 << (run.attempt - 1);
        let first = spec.retry_backoff.as_millis() as u64;
        let whole = (first * doublings).min(RETRY_WAIT_MAX.as_millis() as u64) as i64;
        // A leader may record a retry late because of a handover.
        let least = whole * 9 / 10 - 2;
        let most = (whole * 11 / 10).min(RETRY_WAIT_MAX.as_millis() as i64);
        let wait = not_before.ms_since(wall);
        let waited = not_before.ms_since(since);
        let in_time = wait <= most && wait.max(waited) >= least;
        assert!(in_time, "{run} is tried again after {wait} ms of {whole}");
    }

    fn skip(&mut self, skip: &Skip, job: &Job, wall: Wall) {
        self.counts.skips += 1;
        assert!(!job.facts.disabled, "a disabled job has no due times");
        if let Some(end) = skip.parent {
            self.counts.unchained += 1;
            let owed = self.chained.remove(&(job.id, end));
            assert!(owed.is_some(), "{}: no fire is expected after the end at {end}", job.name);
            return;
        }
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let first = self.next(job, &spec, job.decided_until);
        assert_eq!(Some(skip.first), first, "{}: a skip begins where the mark is", job.name);
        let mut at = skip.first;
        let mut count = 1;
        while at < skip.until && count < COUNT_MAX {
            at = self.next(job, &spec, at).expect("a skip ends with a due time");
            count += 1;
        }
        assert_eq!(skip.count, count, "{}: a skip counts its due times", job.name);
        assert_eq!(skip.more, at < skip.until, "{}: or says that there are more", job.name);
        let last = self.next(job, &spec, skip.until.plus(-1));
        assert_eq!(last, Some(skip.until), "{}: a skip ends with a due time", job.name);
        assert!(skip.until <= wall.second(), "{}: nothing is skipped before its time", job.name);
        self.decide(job, skip.first, skip.until);
    }

    fn decide(&mut self, job: &Job, first: Second, last: Second) {
        let era = self.state.clock_era();
        let before = self.decided.insert(job.id, (era, last));
        if let Some((_, newest)) = before.filter(|&(decided_in, _)| decided_in == era) {
            assert!(first > newest, "{}: {first:?} is decided twice", job.name);
        }
    }

    /// Checks that no fixed time is decided again after the clock was set back a little.
    fn set_back(&mut self, set_back: &SetBack) {
        self.counts.set_back += 1;
        let era = self.state.clock_era();
        for (id, (decided_in, last)) in &mut self.decided {
            let Some(job) = self.state.job(*id) else { continue };
            // No job waits longer than that, even if its last due time is then repeated.
            if set_back.jobs.contains(id) && *last - set_back.to > SET_BACK_WAIT_MAX {
                continue;
            }
            let text = Spec::from_bytes(&job.spec).unwrap().schedule;
            let hour = text.split_whitespace().rev().nth(3).unwrap_or_default();
            if !text.starts_with("@every") && !hour.starts_with(['*', '?']) {
                // An edit in the same turn may have given the job other due times.
                let is_lowered = set_back.jobs.contains(id) && job.decided_until > set_back.to;
                assert!(!is_lowered || *last <= set_back.to, "{}: {text} is repeated", job.name);
                // Its due times go on to be different in the new era.
                *decided_in = if *decided_in + 1 == era { era } else { *decided_in };
            }
        }
    }

    fn put(&mut self, put: &JobPut, stored: Option<&Job>, wall: Wall) {
        let spec = Spec::from_bytes(&put.spec).unwrap();
        let now = wall.second();
        let start = spec.starts_at.map_or(now, |at| at.second().plus(-1));
        let expected = now.max(start);
        let Some(job) = stored else {
            assert_eq!(put.mark, Some(expected), "{}: earlier due times don't count", put.name);
            return;
        };
        let old = Spec::from_bytes(&job.spec).unwrap();
        let waits = old.starts_at.is_some_and(|at| at.second().plus(-1) == job.decided_until);
        if waits {
            // The mark represents the new start time. Earlier decisions are no longer known.
            self.decided.remove(&job.id);
        }
        let read = |spec: &Spec| {
            let is_child = !spec.parent_job.is_empty();
            (!is_child).then(|| cron::parse(&spec.schedule).unwrap().schedule)
        };
        let moves = read(&old) != read(&spec)
            || old.starts_at != spec.starts_at
            || (old.disabled && !spec.disabled)
            // There are no due times between its old end and now, whatever the new end is.
            || (old.expires_at != spec.expires_at
                && old.expires_at.is_some_and(|at| at.second() < now));
        if put.facts.disabled || spec.parent_job.is_empty() {
            // The end of a parent's run may have been recorded after the decisions for the edit.
            let mut owed = self.chained.keys().filter(|(id, _)| *id == job.id).count() as u64;
            if spec.concurrency == Concurrency::Forbid {
                owed += self.turns.skippable(job.id) as u64;
            }
            let missed = self.state.job(job.id).expect("it is there").counts().missed_count;
            let what = "a fire after another job is counted as missed when it is given up";
            assert_eq!(missed, job.counts().missed_count + owed, "{}: {what}", put.name);
        }
        let Some(mark) = put.mark else {
            assert!(!moves, "{}: an edit of the times or an enable moves the mark", put.name);
            return;
        };
        assert!(moves, "{}: other edits leave the mark", put.name);
        let expiry = old.disabled_until.map(|until| until.second_rounded_up().plus(-1));
        if let Some(last) = expiry.filter(|_| mark < expected) {
            self.counts.expiries += 1;
            let expected = last.max(job.updated.second()).max(job.decided_until);
            let is_start = spec.starts_at.is_some_and(|_| mark == start);
            assert!(mark == expected || is_start, "{}: it is owed from its expiry", put.name);
            return;
        }
        assert!(mark >= expected, "{}: nothing is owed from before an edit", put.name);
        assert!(mark == expected || mark == job.decided_until);
        let owed = self.owes(job).filter(|&due| due <= now);
        assert_eq!(owed, None, "{}: due times are decided before an edit", put.name);
    }

    fn restored(&mut self, jobs: &[(Rc<str>, JobId, Restored)], before: &[Job], now: Second) {
        self.counts.restored += 1;
        for (name, id, result) in jobs {
            let old = before.iter().find(|job| job.id == *id);
            assert_eq!(old.is_some(), *result != Restored::Created, "{name}: {result:?}");
            if *result == Restored::Removed {
                assert_eq!(self.state.job(*id), None, "{name} is removed");
                continue;
            }
            let job = self.state.job(*id).cloned().expect("it is restored");
            assert!(
                job.decided_until >= now,
                "{name}: due times from before a restore don't count"
            );
            let Some(old) = old else { continue };
            if old.waits_for_start() {
                self.decided.remove(id);
            } else {
                assert!(job.decided_until >= old.decided_until, "{name}: a mark went back");
            }
            let owed = self.owes(old).filter(|&due| due <= now);
            assert_eq!(owed, None, "{name}: due times are decided before a restore");
        }
    }

    /// Checks a late report about a run that was given up: it must be correct, and changes nothing.
    fn told_late(&mut self, finished: &Finished, launchers: &dyn Launchers) {
        let counts = self.counts;
        let before = self.ended.remove(&finished.run).expect("it was given up");
        self.finished(finished, launchers);
        self.ended.insert(finished.run, before);
        assert!(self.told_late.insert(finished.run), "{} was reported before", finished.run);
        self.counts = counts;
    }

    fn finished(&mut self, finished: &Finished, launchers: &dyn Launchers) {
        self.counts.ends += 1;
        let Finished { run, ending, .. } = finished;
        let before = self.ended.insert(*run, *ending);
        assert_eq!(before, None, "{run} has ended before");
        assert_ne!(ending.reason, Some(Reason::Untraceable), "{run}");
        let launcher = launchers.launcher_of(run.node);
        let instance = launcher.started.get(run);
        let known = launcher.ends.get(run);
        match ending.end {
            FinalState::Missed => {
                self.counts.missed += 1;
                assert_eq!(instance, None, "{run} is recorded as missed, but was started");
            }
            FinalState::Skipped if ending.reason == Some(Reason::Killed) => {
                self.counts.dropped += 1;
                assert!(self.killed.contains(run), "{run} was not killed by a user");
                assert_eq!(instance, None, "{run} is recorded as skipped, but was started");
            }
            FinalState::Skipped if ending.reason == Some(Reason::Overlap) => {
                let spec = &self.claimed[&run.group];
                assert_eq!(spec.concurrency, Concurrency::Replace, "{run} may wait for ever");
                assert!(self.turns.is_queued(*run), "{run} has left the queue");
            }
            FinalState::Skipped => {
                self.counts.dropped += 1;
                assert_eq!(
                    ending.reason,
                    Some(Reason::JobDeleted),
                    "{run}: overlap is decided with the claim"
                );
                assert!(run.attempt > 1, "{run}: what is claimed goes on without its job");
                assert_eq!(instance, None, "{run} is recorded as skipped, but was started");
                let of_job = self.state.jobs_by_name().any(|job| job.execution(*run).is_some());
                assert!(!of_job, "{run}: its job is there");
            }
            // The simulation of the cluster checks whether the run was given up too early, because
            // it knows the network.
            FinalState::Lost
                if matches!(ending.reason, Some(Reason::Unreachable | Reason::Forgotten)) =>
            {
                self.counts.lost += 1;
            }
            FinalState::Lost => {
                self.counts.lost += 1;
                let holder = instance.filter(|&&own| launcher.instance() == Some(own));
                assert_eq!(holder, None, "{run} is recorded as lost, but its launcher is running");
            }
            FinalState::Succeeded
            | FinalState::Failed
            | FinalState::Killed
            | FinalState::TimedOut
                if self.is_of_orphan(finished, launcher) => {}
            FinalState::Succeeded
            | FinalState::Failed
            | FinalState::Killed
            | FinalState::TimedOut => match known {
                Some(Known::Ended(exit)) => {
                    let end = match (exit.cause, exit.status) {
                        (EndCause::TimedOut, _) => FinalState::TimedOut,
                        (EndCause::Killed, _) => FinalState::Killed,
                        (EndCause::Own, ExitStatus::Code(0)) => FinalState::Succeeded,
                        (EndCause::Own, ExitStatus::Code(_) | ExitStatus::Signal(_)) => {
                            FinalState::Failed
                        }
                    };
                    assert_eq!((end, exit.started), (ending.end, ending.started), "{run}");
                    let is_wanted = self.killed.contains(run) || launcher.stopped.contains(run);
                    assert!(end != FinalState::Killed || is_wanted, "{run} was killed by nobody");
                    assert_eq!(finished.tail, exit.tail, "{run}");
                }
                Some(Known::Failed(_)) => assert_eq!(ending.end, FinalState::Failed, "{run}"),
                Some(Known::Running(..)) => unreachable!("is no end"),
                Some(Known::Explained(..) | Known::Disturbed(..)) => {
                    unreachable!("the simulated launcher does not say that")
                }
                None => {
                    assert_eq!(
                        ending.end,
                        FinalState::Failed,
                        "{run} ended, but no launcher has seen this"
                    );
                    assert_eq!(instance, None, "{run} failed to start and was started");
                }
            },
        }
    }
}

impl Oracle {
    /// Whether this is the end of a process whose launcher had died, as the kernel has told it.
    fn is_of_orphan(&self, finished: &Finished, launcher: &Launcher) -> bool {
        let Finished { run, ending, .. } = finished;
        let status = match launcher.orphan_ends.get(run) {
            Some(ExitStatus::Code(code)) => (Some(*code), None),
            Some(ExitStatus::Signal(signal)) => (None, Some(*signal)),
            None => return false,
        };
        status == (ending.exit_code, ending.signal)
            && match ending.end {
                FinalState::Succeeded => status.0 == Some(0),
                FinalState::Failed => status.0 != Some(0),
                FinalState::Killed => self.killed.contains(run) || launcher.stopped.contains(run),
                FinalState::TimedOut => self.claimed[&run.group].timeout.is_some(),
                FinalState::Lost | FinalState::Skipped | FinalState::Missed => false,
            }
    }
}

/// Whether a run was recorded as lost without a report from its node.
fn is_given_up(ending: &Ending) -> bool {
    let reasons = [Reason::Unreachable, Reason::Forgotten, Reason::NodeRemoved].map(Some);
    ending.end == FinalState::Lost && reasons.contains(&ending.reason)
}
