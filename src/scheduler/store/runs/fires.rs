//! Fires and their runs.
//!
//! A fire has one or more *targets*: the nodes that its claim names. Each target has a first
//! attempt, and a further one for each retry, which may be on another node. Each attempt is a run.

use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Status;

use crate::store::record::hindrance::Hindrance;
use crate::store::record::report::RunReport;
use crate::store::record::{Ending, FinalState, FireTrigger, Reason, SkipReason};

/// Where runs exclude each other: on a node, or with `None` everywhere.
pub(super) type Place = Option<NodeId>;

/// A decided fire: a group of runs, one for each target node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fire {
    /// Index of the claim record.
    pub group: Index,
    /// The due time; `None` if the fire was started manually or by a parent job.
    pub due: Option<Second>,
    /// What caused the fire.
    pub trigger: FireTrigger,
    /// How it waits for other fires of its job.
    pub kind: FireKind,
    /// When the fire was claimed.
    pub claimed: Wall,
    /// The job's definition at the time of the claim, which its runs have at first.
    pub spec: Rc<[u8]>,
    /// The later definitions that its open runs have, each with its [`Run::version`].
    pub edits: Vec<(u64, Rc<[u8]>)>,
    /// Maximum number of retries for each target. Each [`Reason::Unsent`] adds one.
    pub retries: u8,
    /// Whether a lost run counts as failed and may be retried.
    pub idempotent: bool,
    /// Whether each node has its own run, which no other node may take over.
    pub per_node: bool,
    /// The children that have got their fire while this one was open.
    pub followers: Vec<JobId>,
    /// The runs, in order of node and attempt.
    pub runs: Vec<Run>,
}

/// How a fire waits for other fires of its job. Only an `Ordinary` fire is refused because another
/// one has its place; the other kinds, called owed work, wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum FireKind {
    /// As `concurrency` says.
    #[default]
    Ordinary,
    /// It is caught up after an outage, or is the child of such a fire. It waits where `forbid` or
    /// a full queue would refuse another one.
    CaughtUp,
    /// It is a rerun. It waits for all earlier reruns, and is never refused.
    Rerun,
    /// It is a rerun for nodes that have returned. It waits only for the reruns on these nodes.
    NodeCatchup,
    /// It is a manual run with other values of the parameters, or the child of one. It waits only
    /// for its place.
    OtherWork,
    /// It follows a rerun, a catch-up or a late success of its parent. It waits only for the reruns
    /// on its own nodes.
    AfterRerun,
}

impl FireKind {
    /// Whether such fires run one after another, whatever `concurrency` says.
    pub(crate) fn is_serial(self) -> bool {
        matches!(self, Self::Rerun | Self::NodeCatchup | Self::AfterRerun)
    }

    /// Whether such a fire does the regular work of the schedule, and is neither a rerun nor other
    /// work. Only such fires replace each other under `concurrency = replace`.
    pub fn is_current(self) -> bool {
        matches!(self, Self::Ordinary | Self::CaughtUp)
    }
}

/// One run of a fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Run {
    /// The node that runs the job.
    pub node: NodeId,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// Whether the run has ended.
    pub state: RunState,
    /// Index of the record that ended the run, which also contains the end of its output. 0 while
    /// the run is open, or if the claim itself skipped the run.
    pub record: Index,
    /// The version of the job that an open run has instead of [`Fire::spec`]; otherwise 0.
    pub version: u64,
    /// Whether the run was retried: another attempt exists.
    pub retried: bool,
    /// The time from which the run may start, and from which its start deadline counts; `None`
    /// stands for the time of the claim. It is the end of a retry's backoff or of an offset, or
    /// else when the run last left a queue. It is not kept after the fire has ended.
    ///
    /// Invariants:
    /// - A retry has one from its beginning, and so has a run that awaits its offset.
    /// - A run in the queue for its parent or its turn has one exactly if it
    ///   [is ready](Self::is_ready).
    /// - A run of a roll that has ended without one has not had its turn.
    pub not_before: Option<Wall>,
    /// Whether the run must end before its time. Not kept after the fire has ended.
    pub killed: Killed,
}

/// Whether and why a run must end before its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Killed {
    /// It may continue.
    No,
    /// An operator requested its end.
    OnRequest,
    /// A later run of the job replaces it.
    Replaced,
    /// It must neither start nor be retried. A process that it has continues.
    Withdrawn,
}

impl Killed {
    /// Whether a process of the run must be ended.
    pub fn ends_process(self) -> bool {
        matches!(self, Self::OnRequest | Self::Replaced)
    }
}

/// One run of the history, with the data of its fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Execution {
    /// Index of the claim record.
    pub group: Index,
    /// The due time; `None` if the fire was started manually or by a parent job.
    pub due: Option<Second>,
    /// When the fire was claimed. After the fire has ended, this is its due time, if it has one.
    pub claimed: Wall,
    /// What caused the fire.
    pub trigger: FireTrigger,
    /// The run.
    pub run: Run,
}

/// Whether a run has ended. The state does not contain whether an open run has started: the leader
/// learns that from the nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunState {
    /// The run is claimed and its end is not known.
    Open,
    /// The run waits for other runs, for its offset or for its release. No node can start it yet.
    Queued(Queue),
    /// The run has ended. Only one that was given up may get another final state.
    Ended(Ending),
}

/// What a queued run waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Queue {
    /// The offset of its node from the due time. Until then, it hinders no other run.
    Offset,
    /// Earlier runs of its job.
    Job,
    /// The runs that hold its lock.
    Lock,
    /// Its release by the leader. It is a retry or a callback, and has its place and its lock.
    Start,
    /// The enabling of its job. Until then, it hinders no other run.
    Held,
    /// The end of its parent job on its node, and then its release. It hinders no other run.
    Parent,
    /// Its turn in a roll, and then its release. It hinders no other run.
    Turn,
}

impl RunState {
    /// Whether the run has its place and its lock, and has not ended.
    pub fn is_admitted(self) -> bool {
        matches!(self, Self::Open | Self::Queued(Queue::Start))
    }
}

impl Run {
    /// A new run without a record, a retry or a request to end it.
    pub(in crate::store) fn new(node: NodeId, attempt: u32, state: RunState) -> Self {
        Self {
            node,
            attempt,
            state,
            record: Index(0),
            version: 0,
            retried: false,
            not_before: None,
            killed: Killed::No,
        }
    }

    /// Whether the run has not ended.
    pub fn is_open(&self) -> bool {
        !matches!(self.state, RunState::Ended(_))
    }

    /// Whether the run waits for other runs, for its offset or for its release.
    pub fn is_queued(&self) -> bool {
        matches!(self.state, RunState::Queued(_))
    }

    /// Whether the run waits for the offset of its node.
    pub fn awaits_offset(&self) -> bool {
        self.state == RunState::Queued(Queue::Offset)
    }

    /// Whether the run waits only for its release.
    pub fn awaits_release(&self) -> bool {
        self.state == RunState::Queued(Queue::Start)
    }

    /// Whether the run waits until its job is enabled.
    pub fn is_held(&self) -> bool {
        self.state == RunState::Queued(Queue::Held)
    }

    /// Whether the parent job has not ended on the node of the run.
    pub fn awaits_parent(&self) -> bool {
        self.state == RunState::Queued(Queue::Parent) && !self.is_ready()
    }

    /// Whether other nodes of its roll come first.
    pub fn awaits_turn(&self) -> bool {
        self.state == RunState::Queued(Queue::Turn) && !self.is_ready()
    }

    /// Whether the run has waited for its parent or its turn, and now needs only its release.
    pub fn is_ready(&self) -> bool {
        matches!(self.state, RunState::Queued(Queue::Parent | Queue::Turn))
            && self.not_before.is_some()
    }

    /// Whether the run neither has its place nor waits for it.
    pub fn stands_aside(&self) -> bool {
        matches!(
            self.state,
            RunState::Queued(Queue::Offset | Queue::Held | Queue::Parent | Queue::Turn)
        )
    }

    /// Whether the run is a retry that a rerun can replace.
    pub fn is_waiting_retry(&self) -> bool {
        self.is_retry() && (self.awaits_release() || self.is_held())
    }

    /// Whether the run has its place among the runs of its job.
    pub(super) fn has_place(&self) -> bool {
        !self.stands_aside() && self.state != RunState::Queued(Queue::Job)
    }

    /// Whether the run is a retry after a failed attempt.
    pub fn is_retry(&self) -> bool {
        self.attempt > 1
    }

    /// Whether the run has ended with [`Reason::Unsent`].
    pub fn is_unsent_call(&self) -> bool {
        matches!(self.state, RunState::Ended(ending) if ending.reason == Some(Reason::Unsent))
    }

    /// Whether its node has kept the run from starting, so that it may be caught up.
    pub(crate) fn is_node_miss(&self) -> bool {
        let RunState::Ended(ending) = self.state else { return false };
        let is_of_node = matches!(
            ending.reason,
            Some(
                Reason::Unreachable
                    | Reason::Unable(_)
                    | Reason::Drained
                    | Reason::NodeRemoved
                    | Reason::StoreReplaced
                    | Reason::Hindered(Hindrance::StuckRun)
            )
        );
        ending.end == FinalState::Missed && is_of_node
    }

    /// Whether the run is a retry that has ended without a process.
    pub fn is_unstarted_retry(&self) -> bool {
        let RunState::Ended(ending) = self.state else { return false };
        self.is_retry() && !ending.was_tried()
    }

    /// Adds the late `report` of a node to a run that was given up. The run keeps the reason why it
    /// was given up.
    pub(super) fn reported_late(self, report: Ending, record: Index) -> Self {
        let RunState::Ended(Ending { reason, .. }) = self.state else { return self };
        Self { state: RunState::Ended(Ending { reason, ..report }), record, ..self }
    }

    /// The run after it has ended, as the record at `record` says.
    pub(in crate::store) fn ended(self, mut ending: Ending, record: Index) -> Self {
        let was_killed = match ending.end {
            FinalState::Killed => true,
            FinalState::Skipped => ending.reason == Some(Reason::Killed),
            _ => false,
        };
        if was_killed && self.killed == Killed::Replaced {
            ending.reason = Some(Reason::Replaced);
        }
        // A run that ends before its release has not had its turn.
        let not_before = if self.is_ready() { None } else { self.not_before };
        Self { state: RunState::Ended(ending), record, version: 0, not_before, ..self }
    }

    /// The outcome of the target if this is its last attempt. A retry that never started leaves the
    /// target failed, like the attempt before it.
    pub fn outcome(&self) -> Option<Ending> {
        match self.state {
            RunState::Open | RunState::Queued(_) => None,
            RunState::Ended(ending) if self.is_unstarted_retry() => {
                Some(Ending { end: FinalState::Failed, ..ending })
            }
            RunState::Ended(ending) => Some(ending),
        }
    }
}

impl Fire {
    /// The id of `run`, which must belong to this fire.
    pub fn run_id(&self, run: &Run) -> RunId {
        RunId { group: self.group, node: run.node, attempt: run.attempt }
    }

    /// The definition of the open `run`.
    pub fn spec_of(&self, run: RunId) -> &Rc<[u8]> {
        if self.edits.is_empty() {
            return &self.spec;
        }
        let version = self.run(run).map_or(0, |run| run.version);
        self.edits.iter().find(|(of, _)| *of == version).map_or(&self.spec, |(_, spec)| spec)
    }

    /// How many of the attempts have used up none of the retries.
    pub(crate) fn unsent_calls(&self) -> u32 {
        self.runs.iter().filter(|run| run.is_unsent_call()).count() as u32
    }

    /// The due time, or the second of the claim if there is none.
    pub(in crate::store) fn due_second(&self) -> Second {
        self.due.unwrap_or(self.claimed.second())
    }

    /// All runs, as the history shows them.
    pub fn executions(&self) -> impl DoubleEndedIterator<Item = Execution> + '_ {
        self.runs.iter().map(|run| self.execution(run))
    }

    /// The run `run` of this fire, as the history shows it.
    pub(in crate::store) fn execution(&self, run: &Run) -> Execution {
        let Self { group, due, claimed, trigger, .. } = *self;
        Execution { group, due, claimed, trigger, run: *run }
    }

    /// The runs that have not ended, including the queued ones.
    pub fn open_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.runs.iter().filter(|run| run.is_open()).map(|run| self.run_id(run))
    }

    /// The open runs that may start or may have started.
    #[cfg(test)]
    pub(crate) fn started_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.runs.iter().filter(|run| run.state == RunState::Open).map(|run| self.run_id(run))
    }

    /// The open runs that have their place and their lock.
    pub fn admitted_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.runs.iter().filter(|run| run.state.is_admitted()).map(|run| self.run_id(run))
    }

    /// The queued runs.
    pub fn queued_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.runs.iter().filter(|run| run.is_queued()).map(|run| self.run_id(run))
    }

    /// The runs in `queue`.
    pub fn runs_in(&self, queue: Queue) -> impl Iterator<Item = RunId> + '_ {
        let queued = self.runs.iter().filter(move |run| run.state == RunState::Queued(queue));
        queued.map(|run| self.run_id(run))
    }

    /// Whether any run is in `queue`.
    pub(super) fn has_run_in(&self, queue: Queue) -> bool {
        self.runs.iter().any(|run| run.state == RunState::Queued(queue))
    }

    /// Whether an unfinished run has its place in the job.
    pub(crate) fn has_place(&self) -> bool {
        self.unfinished().any(Run::has_place)
    }

    /// Whether the fire repeats an earlier due time.
    pub fn is_rerun(&self) -> bool {
        self.trigger == FireTrigger::Rerun
    }

    /// Whether a user has requested the fire.
    pub fn is_requested(&self) -> bool {
        self.trigger.is_requested()
            && !matches!(self.kind, FireKind::NodeCatchup | FireKind::AfterRerun)
    }

    /// The outcome of each target that has one.
    pub(in crate::store) fn results(&self) -> impl Iterator<Item = (NodeId, Ending)> + '_ {
        self.last_attempts().filter_map(|run| Some((run.node, run.outcome()?)))
    }

    /// The newest run of each target.
    pub(super) fn last_attempts(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| !run.retried)
    }

    /// The runs that have neither ended nor are queued, and those that need a retry.
    pub(super) fn active_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.unfinished().filter(|run| !run.is_queued()).map(|run| self.run_id(run))
    }

    /// The failed runs that still need a retry.
    pub fn owed_retries(&self) -> impl Iterator<Item = RunId> + '_ {
        self.runs.iter().filter(|run| self.owes_retry(run)).map(|run| self.run_id(run))
    }

    /// The run `id`.
    pub fn run(&self, id: RunId) -> Option<&Run> {
        self.runs.get(self.position(id).ok()?)
    }

    /// The runs on `node`, or all.
    pub(super) fn runs_on(&self, node: Option<NodeId>) -> &[Run] {
        let Some(node) = node else { return &self.runs };
        let first = self.runs.partition_point(|run| run.node < node);
        let count = self.runs[first..].iter().take_while(|run| run.node == node).count();
        &self.runs[first..first + count]
    }

    /// Whether any run was on `node`.
    pub(crate) fn has_run_on(&self, node: NodeId) -> bool {
        self.runs.binary_search_by_key(&node, |run| run.node).is_ok()
    }

    /// Whether all runs have ended and none needs a retry.
    pub fn is_over(&self) -> bool {
        self.unfinished().next().is_none()
    }

    /// Whether `run` may be retried on `node`. The node must not have the last attempt of another
    /// target, nor an attempt with the same number.
    pub(crate) fn may_retry_on(&self, run: RunId, node: NodeId) -> bool {
        let is_owed = self.run(run).is_some_and(|run| self.owes_retry(run));
        let has_other_target =
            self.last_attempts().any(|other| other.node == node && self.run_id(other) != run);
        let next = RunId { node, attempt: run.attempt + 1, ..run };
        is_owed && !has_other_target && self.run(next).is_none()
    }

    /// The reason for a skip that can take the place of this fire, if no run has started because of
    /// the nodes or of other runs. `None` if a user has requested the fire or ended a run, because
    /// that user will look for the run in the history.
    pub(in crate::store) fn skip_reason(&self) -> Option<SkipReason> {
        if self.trigger.is_requested() {
            return None;
        }
        let mut reasons = Vec::new();
        for run in &self.runs {
            let RunState::Ended(ending) = run.state else { return None };
            if run.killed != Killed::No || run.is_retry() || ending.was_tried() {
                return None;
            }
            reasons.push(ending.reason?);
        }
        if reasons.contains(&Reason::Killed) || reasons.contains(&Reason::Suspended) {
            return None;
        }
        // A reason with a cause says more than the others.
        for reason in &reasons {
            match *reason {
                Reason::Lock(miss) => return Some(SkipReason::Lock(miss)),
                Reason::Unable(cause) => return Some(SkipReason::Unable(cause)),
                Reason::Hindered(cause) => return Some(SkipReason::Hindered(cause)),
                _ => {}
            }
        }
        if reasons.contains(&Reason::Unreachable) {
            return Some(SkipReason::Unreachable);
        }
        for (run, reason) in self.runs.iter().zip(&reasons) {
            if let Reason::FullNode(limit) = *reason {
                return Some(SkipReason::FullNode(run.node, limit));
            }
        }
        if reasons.contains(&Reason::DeadlinePassed) {
            Some(SkipReason::DeadlinePassed)
        } else if reasons.contains(&Reason::Overlap) {
            Some(SkipReason::Overlap)
        } else {
            None
        }
    }

    /// Cancels the retries, and ends the queued runs with `ending`. Returns these runs.
    pub(in crate::store) fn end_waiting(&mut self, ending: Ending) -> Vec<Execution> {
        let mut ended = Vec::new();
        self.retries = 0;
        for at in 0..self.runs.len() {
            if self.runs[at].is_queued() {
                self.runs[at].state = RunState::Ended(ending);
                ended.push(self.execution(&self.runs[at]));
            }
        }
        ended
    }

    /// The number of targets.
    pub fn targets(&self) -> usize {
        self.last_attempts().count()
    }

    /// The runs that have not ended or need a retry.
    pub(in crate::store) fn unfinished(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| self.is_unfinished(run))
    }

    /// Whether `run` has not ended or needs a retry.
    pub(in crate::store) fn is_unfinished(&self, run: &Run) -> bool {
        run.is_open() || self.owes_retry(run)
    }

    /// Whether `run` has failed and needs a retry.
    pub(super) fn owes_retry(&self, run: &Run) -> bool {
        let RunState::Ended(Ending { end, reason, .. }) = run.state else { return false };
        let failed = match end {
            FinalState::Failed | FinalState::TimedOut => reason != Some(Reason::FinalStatus),
            FinalState::Lost => self.idempotent,
            FinalState::Succeeded
            | FinalState::Killed
            | FinalState::Skipped
            | FinalState::Missed => false,
        };
        let may_continue = !run.retried && run.killed == Killed::No;
        failed && may_continue && run.attempt <= u32::from(self.retries)
    }

    /// Where the run `id` is in `runs`, or else where it would be inserted.
    pub(in crate::store) fn position(&self, id: RunId) -> Result<usize, usize> {
        self.runs.binary_search_by_key(&(id.node, id.attempt), |run| (run.node, run.attempt))
    }

    pub(in crate::store) fn runs_are_in_order(&self) -> bool {
        self.runs.is_sorted_by(|a, b| (a.node, a.attempt) < (b.node, b.attempt))
    }

    /// The job's status after this fire, from the last attempt of each target. `None` if no run can
    /// have started.
    pub(in crate::store) fn verdict(&self) -> Option<Status> {
        verdict_of(self.last_attempts().filter_map(Run::outcome))
    }
}

/// The status that follows from the result on each node; `None` if no run can have started.
pub(super) fn verdict_of(results: impl Iterator<Item = Ending>) -> Option<Status> {
    let mut has_success = false;
    let mut has_error = false;
    for ending in results {
        has_success |= ending.end == FinalState::Succeeded;
        has_error |= ending.is_error();
    }
    match (has_success, has_error) {
        (false, false) => None,
        (false, true) => Some(Status::Failed),
        (true, false) => Some(Status::Success),
        (true, true) => Some(Status::PartiallyFailed),
    }
}

impl From<RunReport> for Execution {
    fn from(report: RunReport) -> Self {
        let RunReport { run: id, due, claimed, trigger, ended } = report;
        let mut run = Run::new(id.node, id.attempt, RunState::Open);
        if let Some((ending, record)) = ended {
            run = run.ended(ending, record);
        }
        Self { group: id.group, due, claimed, trigger, run }
    }
}

impl Execution {
    /// The run for a notification.
    pub fn report(&self) -> RunReport {
        let Self { due, claimed, trigger, run, .. } = *self;
        let ended = match run.state {
            RunState::Open | RunState::Queued(_) => None,
            RunState::Ended(ending) => Some((ending, run.record)),
        };
        RunReport { run: self.id(), due, claimed, trigger, ended }
    }

    /// The id of the run.
    pub fn id(&self) -> RunId {
        RunId { group: self.group, node: self.run.node, attempt: self.run.attempt }
    }

    /// The due time, or the time of the claim if there is no due time.
    pub fn scheduled_for(&self) -> Wall {
        self.due.map_or(self.claimed, |due| due.wall())
    }

    /// The second of [`Execution::scheduled_for`], which a rerun has in common with its original.
    pub fn due_second(&self) -> Second {
        self.scheduled_for().second()
    }

    /// The record that has ended the run, which may be its claim.
    pub(crate) fn end_record(&self) -> Index {
        self.run.record.max(self.group)
    }

    /// When the run started. For an open run, the earliest time at which it may have.
    pub fn recorded_start(&self) -> Wall {
        match self.run.state {
            RunState::Ended(ending) => ending.started,
            RunState::Open | RunState::Queued(_) => self.run.not_before.unwrap_or(self.claimed),
        }
    }

    /// Whether the run wrote output. The record at [`Run::record`] then contains the end of it.
    pub fn may_have_output(&self) -> bool {
        match self.run.state {
            RunState::Open | RunState::Queued(_) => false,
            RunState::Ended(ending) => ending.output_bytes > 0 && self.run.record != Index(0),
        }
    }
}
