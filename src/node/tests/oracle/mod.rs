//! An independent second implementation of the rules for a journal.
//!
//! The oracle reads all durable records in order, and has its own state. It expects exactly one
//! claim or skip for each due time of a job (I13). It compares the end of each run with the
//! launcher's data. It also records which request caused each record, so that the answers can be
//! checked.

mod admission;
mod chains;
mod counts;
mod due_times;
mod edits;
mod ends;
mod failures;
mod follow_ups;
mod starts;

pub(super) use counts::Counts;

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::Schedule;
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    Claim, Ending, Entry, FinalState, FireTrigger, FirstDecision, Job, Member, Operation, Queue,
    Reason, Record, State, StateChange,
};

use self::chains::Chains;
use self::edits::Edits;
use self::failures::Failures;
use self::follow_ups::DueKey;
use self::starts::Starts;
use super::launcher::Launchers;
use super::slots::Slots;
use super::turns::{Turn, Turns};

pub(super) const UNEXPECTED_END: &str = "is ended, and was to stay";

pub(super) struct Oracle {
    pub(super) state: State,
    /// The effective records, by the client that has requested them.
    pub(super) effects: BTreeMap<String, Vec<Index>>,
    /// The newest decided due time of each job, and the clock era to which it belongs.
    decided: BTreeMap<JobId, (u32, Second)>,
    /// The name and the time of each `@at` that has got a run.
    one_offs: BTreeSet<(String, Second)>,
    /// The reruns that the leader has claimed by itself.
    catch_ups: BTreeSet<Index>,
    ended: BTreeMap<RunId, Ending>,
    /// The runs that were given up, and whose nodes have then reported that they never started.
    missed_late: BTreeSet<RunId>,
    failures: Failures,
    edits: Edits,
    /// Runs that were given up as lost, and whose node has reported the end later.
    told_late: BTreeSet<RunId>,
    /// The definition that each fire was claimed with, and how many attempts each target had left.
    claimed: BTreeMap<Index, Spec>,
    /// Runs that were retried, and the run of each retry.
    retried: BTreeMap<RunId, RunId>,
    /// The former ids of runs that have moved to another node.
    pub(super) moved: BTreeSet<RunId>,
    /// Runs that must be retried, and since when.
    owed: BTreeMap<RunId, (JobId, Wall)>,
    /// The records that have ended those runs.
    end_records: BTreeMap<RunId, Index>,
    /// The targets of each fire, with its job, while it may still succeed.
    fires: BTreeMap<Index, (JobId, Vec<NodeId>)>,
    /// The targets of all claims for each due time.
    due_targets: BTreeMap<DueKey, BTreeSet<NodeId>>,
    /// The fires for each due time, and those before each rerun that leaves out a target.
    due_fires: BTreeMap<DueKey, Vec<Index>>,
    fires_before: BTreeMap<Index, Vec<Index>>,
    /// The earlier fires in the second of each rerun.
    repeated: BTreeMap<Index, Vec<Index>>,
    chains: Chains,
    /// How each fire waits for others.
    turn_of: BTreeMap<Index, Turn>,
    /// The latest time until which any job was decided when the clock was set back.
    decided_before_step: Second,
    schedules: BTreeMap<String, Schedule>,
    /// Runs that a user wants to end.
    killed: BTreeSet<RunId>,
    /// The runs that waited for their release before this record.
    were_waiting: BTreeSet<RunId>,
    turns: Turns,
    starts: Starts,
    pub(super) slots: Slots,
    pub(super) counts: Counts,
}

impl Oracle {
    pub(super) fn new() -> Self {
        Self {
            state: State::new(),
            effects: BTreeMap::new(),
            decided: BTreeMap::new(),
            one_offs: BTreeSet::new(),
            catch_ups: BTreeSet::new(),
            ended: BTreeMap::new(),
            missed_late: BTreeSet::new(),
            failures: Failures::default(),
            edits: Edits::default(),
            told_late: BTreeSet::new(),
            claimed: BTreeMap::new(),
            retried: BTreeMap::new(),
            moved: BTreeSet::new(),
            owed: BTreeMap::new(),
            end_records: BTreeMap::new(),
            fires: BTreeMap::new(),
            due_targets: BTreeMap::new(),
            due_fires: BTreeMap::new(),
            fires_before: BTreeMap::new(),
            repeated: BTreeMap::new(),
            chains: Chains::default(),
            turn_of: BTreeMap::new(),
            decided_before_step: Second(0),
            schedules: BTreeMap::new(),
            killed: BTreeSet::new(),
            were_waiting: BTreeSet::new(),
            turns: Turns::default(),
            starts: Starts::default(),
            slots: Slots::default(),
            counts: Counts::default(),
        }
    }

    /// Checks and applies the next durable record.
    #[expect(clippy::too_many_lines, reason = "one arm for each kind of record")]
    pub(super) fn take(&mut self, entry: Entry, launchers: &dyn Launchers) -> StateChange {
        let index = entry.index;
        let wall = entry.wall;
        let actor = entry.actor.clone();
        let record = match entry.record.clone() {
            Record::Keyed(keyed) => keyed.record,
            record => record,
        };
        let is_late = matches!(record, Record::LatePut(_));
        let record = match record {
            Record::Rollback(rollback) => Record::JobPut(rollback.put),
            Record::JobReturn(returned) => Record::JobPut(returned.put),
            Record::LatePut(late) => Record::JobPut(late.put),
            record => record,
        };
        // A pause that ends by itself leaves the due times from its end on to be decided.
        let expiry = self.state.paused().and_then(|pause| pause.until);
        let paused_until = expiry.map_or(wall.second(), |end| wall.second().min(end.plus(-1)));
        let before = match &record {
            Record::Claim(claim) => self.state.job(claim.job).cloned(),
            Record::Skip(skip) => self.state.job(skip.job).cloned(),
            Record::ClockReturned(returned) => self.state.job(returned.job).cloned(),
            Record::JobPut(put) => self.state.job_named(&put.name).cloned(),
            _ => None,
        };
        let all: Vec<Job> = match &record {
            Record::RestoreCommit(_) => self.state.jobs_by_name().cloned().collect(),
            _ => Vec::new(),
        };
        let open = self.state.open_runs().map(|(run, _)| run);
        self.were_waiting =
            open.filter(|&it| self.state.queue_of(it) == Some(Queue::Start)).collect();
        let meant = self.meant(&record);
        let open = self.state.open_runs().map(|(run, _)| run);
        let unfinished = Vec::from_iter(open.chain(self.owed.keys().copied()));
        let origin = match &record {
            Record::Claim(Claim { job, parent: Some(end), .. }) => {
                self.state.origin(*job, *end).cloned()
            }
            _ => None,
        };
        let skips = matches!(record, Record::Operation(Operation::UnpauseSkipping))
            || self.state.paused().is_some_and(|pause| pause.skips || !pause.defers());
        let unpauses = matches!(&record, Record::Operation(operation) if operation.unpauses());
        if unpauses && skips {
            let all: Vec<Job> =
                self.state.jobs().filter(|job| !self.outlasts_pause(job)).cloned().collect();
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
        self.note_step_back(&record, wall);
        let change = self.state.apply(entry);
        if let StateChange::Completed(job, ..) = change {
            marks_before.retain(|(id, _)| *id != job);
        }
        if let StateChange::Moved(_, from, to) = change
            && from != to
        {
            self.move_run(from, to, launchers);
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
        | Record::Move { .. }
        | Record::Release(_)
        | Record::Condition { .. }
        | Record::Stop { .. }
        | Record::Problem(_)
        | Record::ProblemForgotten(_)
        | Record::Operation(
            Operation::Kill(_) | Operation::Remove(_) | Operation::Drain(..) | Operation::Pause(_),
        )
        | Record::HistoryCleared(_)
        | Record::RestorePart(_) = &record
        {
            let what = "neither leaderships nor ends nor retries nor what is staged move a mark";
            assert_eq!(marks(&self.state), marks_before, "{what}: {record:?} gives {change:?}");
        }
        if unpauses && !skips {
            assert_eq!(marks(&self.state), marks_before, "a pause drops no due time");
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
            let ending = Ending::decided(FinalState::Lost, Reason::StoreReplaced, wall);
            self.ended.insert(run, ending);
            self.owe((job, run), &ending, wall);
        }
        match (&record, before) {
            (Record::Claim(claim), Some(job)) => {
                let mut spec = Spec::from_bytes(&job.spec).unwrap();
                spec.retries = spec.retries.saturating_sub(self.attempts_before(claim, &spec));
                self.claimed.insert(index, spec);
                if claim.trigger == FireTrigger::Manual {
                    self.edits.manual_fires.insert(index);
                }
                self.replace_retries(claim, (index, wall));
                self.fires.insert(index, (job.id, claim.targets.clone()));
                if claim.is_node_catchup() {
                    self.catch_ups.insert(index);
                }
                self.failures.claimed(claim, (index, wall));
                self.note_due_time(claim, (index, wall));
                self.claim(claim, &job, self.state.fire(job.id, index).is_none(), wall);
                self.check_origin(claim, origin.as_ref(), wall);
                self.begin_fire(claim, origin.as_ref(), wall);
            }
            (Record::Release(run), _) if self.were_waiting.contains(run) => {}
            (Record::Release(run), _) => self.release(*run, wall),
            (Record::Retry(retry), _) => self.retry(*retry, wall),
            (Record::Skip(skip), Some(job)) => self.skip(skip, &job, wall),
            (Record::JobPut(put), stored) => self.put(put, stored.as_ref(), is_late, wall),
            (Record::Finished(finished), _) => {
                let (StateChange::Ended(job, run) | StateChange::Completed(job, run, _)) = change
                else {
                    panic!("an end ends a run: {change:?}")
                };
                if self.ended.get(&run).is_some_and(is_given_up) {
                    self.told_late(finished, launchers);
                    if finished.ending.end == FinalState::Succeeded {
                        self.failures.succeeded(run);
                    }
                    self.accept_late_success(job, run);
                } else {
                    self.finished(finished, launchers);
                    self.owe((job, run), &finished.ending, wall);
                    let has_succeeded = self.has_succeeded(finished.run.group, &change);
                    let is_completed = has_succeeded && is_ephemeral;
                    let what = "an ephemeral job is deleted when it succeeds, and no other one";
                    let is_deleted = matches!(change, StateChange::Completed(..));
                    assert_eq!(is_deleted, is_completed, "{run}: {what}");
                    assert!(!is_deleted || self.state.job(job).is_none(), "{run}: {what}");
                    self.counts.completed += u64::from(is_completed);
                    self.check_followers(job, run, has_succeeded, wall);
                    if has_succeeded {
                        self.fires.remove(&finished.run.group);
                    }
                }
            }
            (Record::ClockReturned(returned), Some(job)) => self.returned(*returned, &job, wall),
            (Record::ClockCorrected { .. }, _) => self.counts.corrections += 1,
            (Record::ClockSetBack(set_back), _) => self.set_back(set_back),
            (Record::Notifications(changes), _) => self.failures.notified(&changes.decided),
            (Record::HistoryCleared(job), _) => self.cleared(*job),
            (Record::JobDelete { .. }, _) => self.killed.extend(meant.iter().map(|(run, _)| run)),
            (Record::Operation(_), _) if unpauses => self.unpaused(paused_until, skips, wall),
            (Record::Operation(operation), _) => self.operate(operation, &meant, wall),
            _ => {}
        }
        self.follow_edits(&change, &unfinished, wall);
        let claimed = &self.claimed;
        self.owed.retain(|run, (job, _)| {
            // If a job runs on each node, no other node takes the place of a removed one.
            let is_over = gone == Some(run.node) && claimed[&run.group].runs_on_each();
            self.state.job(*job).is_some() && !is_over
        });
        self.check_waiting(&record, wall);
        self.note_recoveries(wall);
        self.take_turns(&change, wall);
        self.check_misses(&unfinished);
        for ended in self.state.ended().iter().filter(|it| it.execution.run.is_retry()) {
            let run = ended.execution.id();
            assert!(self.ended.contains_key(&run), "{run} {UNEXPECTED_END}: {ended:?}");
        }
        self.check_pending(wall);
        let owed = self.owed.keys();
        let told = self.state.owed_retries().map(|(run, _)| run);
        assert!(owed.copied().eq(told), "a failed run is retried if its job allows that");
        self.effects.entry(actor).or_default().push(index);
        change
    }

    /// How many attempts were made before the missed one that `claim` catches up.
    fn attempts_before(&self, claim: &Claim, spec: &Spec) -> u64 {
        let Some(repeat) = claim.inputs.repeats().filter(|it| it.is_node_catchup) else { return 0 };
        let missed = self.ended.iter().filter(|(run, ending)| {
            repeat.original == FirstDecision::Fire(run.group)
                && (ending.end == FinalState::Missed || self.missed_late.contains(run))
                && (!spec.runs_on_each() || claim.targets.contains(&run.node))
        });
        missed.map(|(run, _)| u64::from(run.attempt) - 1).min().unwrap_or(0)
    }

    /// Applies a record without any check.
    pub(super) fn take_unchecked(&mut self, entry: Entry) -> StateChange {
        let index = entry.index;
        let actor = entry.actor.clone();
        let change = self.state.apply(entry);
        if !matches!(change, StateChange::Void(_)) {
            self.effects.entry(actor).or_default().push(index);
        }
        change
    }

    /// The open runs that end, or must end, because of `record`.
    fn meant(&self, record: &Record) -> Vec<(RunId, JobId)> {
        let runs = self.state.open_runs();
        let is_queued_catch_up = |run: RunId| {
            self.catch_ups.contains(&run.group) && run.attempt == 1 && self.was_queued(run)
        };
        match record {
            Record::JobDelete { job, kill: true } => runs.filter(|(_, of)| of == job).collect(),
            Record::Operation(Operation::Remove(node)) | Record::Node(Member { id: node, .. }) => {
                runs.filter(|(run, _)| run.node == *node).collect()
            }
            Record::Operation(Operation::Acknowledge(job, ..)) => {
                runs.filter(|(run, of)| of == job && is_queued_catch_up(*run)).collect()
            }
            Record::Operation(Operation::AcknowledgeNode(job, node, ..)) => {
                let own = runs.filter(|(run, of)| of == job && run.node == *node);
                own.filter(|(run, _)| is_queued_catch_up(*run)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Checks that the job is like one that has never run, apart from what may be alive.
    fn cleared(&mut self, id: JobId) {
        self.counts.cleared += 1;
        self.failures.dismissed(id);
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
                self.failures.node_removed(*node);
                for &(run, job) in meant {
                    let is_bound = self.claimed[&run.group].runs_on_each()
                        || self.state.job(job).is_some_and(|job| job.facts.per_node);
                    if self.were_waiting.contains(&run) && !is_bound {
                        assert!(self.state.is_queued(run), "{run} waits for another node");
                        continue;
                    }
                    let is_queued = self.was_queued(run);
                    let end = if is_queued { FinalState::Missed } else { FinalState::Lost };
                    self.counts.lost += u64::from(!is_queued);
                    let ending = Ending::decided(end, Reason::NodeRemoved, wall);
                    let before = self.ended.insert(run, ending);
                    assert_eq!(before, None, "{run} has ended before");
                    self.owe((job, run), &ending, wall);
                }
            }
            Operation::Acknowledge(job, ..) | Operation::AcknowledgeNode(job, ..) => {
                self.failures.dismissed(*job);
                let ending = Ending::decided(FinalState::Skipped, Reason::Killed, wall);
                self.ended.extend(meant.iter().map(|&(run, _)| (run, ending)));
                self.settle_turns(*job, wall);
            }
            Operation::Drain(..)
            | Operation::DrainUntil(..)
            | Operation::Pause(_)
            | Operation::PauseUntil(..)
            | Operation::PauseSkipping(..)
            | Operation::Unpause
            | Operation::UnpauseSkipping
            | Operation::Silence(..)
            | Operation::KillLeftovers(..)
            | Operation::PlanSilence(..)
            | Operation::Unsilence(_)
            | Operation::AcknowledgeBackup(..)
            | Operation::ClearVersions(_) => {}
        }
    }
}

/// Whether a run was recorded as lost without a report from its node.
fn is_given_up(ending: &Ending) -> bool {
    let reasons = [Reason::Unreachable, Reason::Forgotten, Reason::NodeRemoved].map(Some);
    ending.end == FinalState::Lost && reasons.contains(&ending.reason)
}
