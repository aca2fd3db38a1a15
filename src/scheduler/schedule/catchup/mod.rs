//! Lets a node that can work again catch up what it has missed, as a single node does.
//!
//! The run of such a node was recorded as missed, so the leader claims a rerun. `misses` finds in
//! the history what is to be caught up. This module only remembers which jobs to examine, and when.

mod lost_calls;
mod misses;
pub(super) mod policy;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Mono, Now, Second, Wall};
use bellwether_job::Spec;

use super::targets::{NODE_TAG, NodeReach};
use super::{
    Budget, PastTimes, RERUNS_MAX, Repeated, Rerun, Scheduler, earliest, rerun_inputs, rules,
};
use crate::store::selection::{has_node, is_node_of};
use crate::store::{
    Claim, DueTime, FireTrigger, InterruptionCause, Job, MemberState, Paused, Record, State,
    StateChange, TARGETS_MAX, Unapplied,
};
use misses::{Miss, OwedDueTime, is_node_skip};
use policy::CatchupPolicy;

/// After a catch-up of a job that runs on several nodes, the job is not examined for this long. The
/// nodes that return meanwhile share one fire, because each fire makes its due time slower to read.
const GATHER_FOR: Duration = Duration::from_secs(2);

/// What the leader knows when it examines jobs.
#[derive(Clone, Copy)]
pub struct CatchupView<'a> {
    /// The state and the time zones.
    pub past: PastTimes<'a>,
    /// The records that are not applied yet.
    pub unapplied: &'a Unapplied,
    /// The schedules.
    pub scheduler: &'a Scheduler,
    /// Whether a node would start a run now.
    pub can_start: NodeReach<'a>,
    /// A number that changes when `can_start` may have changed for any node.
    pub node_changes: u64,
    /// Whether a job may differ from its file on a node. See [`NodeCatchups::resume`].
    pub awaits_file: &'a dyn Fn(JobId, NodeId) -> bool,
    /// Whether the node of a run has reported that the run has a process.
    pub has_started: &'a dyn Fn(RunId) -> bool,
    /// The time.
    pub now: Now,
}

impl CatchupView<'_> {
    fn works(&self, node: NodeId) -> bool {
        (self.can_start)(node) && !self.past.state.is_drained(node)
    }
}

/// The jobs that may have something to catch up.
#[derive(Debug, Default)]
pub struct NodeCatchups {
    /// The jobs to examine now.
    queue: BTreeSet<JobId>,
    /// The jobs that were taken from `queue`, sorted by the newest due time of their open
    /// incidents. Jobs that share a lock may rely on running in the order of their due times.
    ordered: BTreeSet<(Second, JobId)>,
    /// The jobs that may have misses from before this leader.
    earlier_misses: Vec<JobId>,
    /// When the `earlier_misses` are examined, which gives the nodes time to connect. `None` if
    /// there are none.
    earlier_misses_at: Option<Mono>,
    /// The jobs that wait for an open fire, an unapplied record, their file or the end of a pause.
    deferred: BTreeSet<JobId>,
    /// The `deferred` jobs that have ended on a node, and are open on others. They are examined
    /// after [`GATHER_FOR`], so that the ends on many nodes share one search.
    advanced: BTreeSet<JobId>,
    /// The jobs that wait for further returning nodes: see [`GATHER_FOR`].
    gathering: BTreeSet<JobId>,
    /// Until when each `gathering` job waits, soonest first.
    gather_until: VecDeque<(Mono, JobId)>,
    /// The nodes that cannot work, with the jobs that wait for just this node.
    awaited: BTreeMap<NodeId, BTreeSet<JobId>>,
    /// The jobs that wait for whichever of their nodes returns first.
    unbound: BTreeSet<JobId>,
    /// When each awaited node has returned.
    returned: BTreeMap<NodeId, Wall>,
    /// The lost runs that have never started, until their job is examined.
    unstarted: BTreeMap<JobId, Vec<RunId>>,
    /// The last [`CatchupView::node_changes`].
    node_changes: u64,
}

impl NodeCatchups {
    /// The catch-ups of a new leader. It examines the misses from before its term after `wait`.
    pub fn new(state: &State, wait: Duration, now: Now) -> Self {
        let with_misses = state.jobs().filter(|job| {
            job.counts().missed_count > 0 || (job.facts.retries > 0 && job.is_failing())
        });
        let earlier_misses: Vec<JobId> = with_misses.map(|job| job.id).collect();
        let earlier_misses_at =
            if earlier_misses.is_empty() { None } else { Some(now.mono + wait) };
        Self { earlier_misses, earlier_misses_at, ..Self::default() }
    }

    /// Must be called after each applied record. Queues or defers the jobs for which the record may
    /// have caused a miss or ended a wait.
    pub fn applied(&mut self, state: &State, change: &StateChange) {
        for run in state.ended().iter().filter(|run| run.execution.run.is_node_miss()) {
            self.deferred.insert(run.job);
        }
        for skipped in state.skipped().iter().filter(|it| is_node_skip(it.skip.reason)) {
            self.queue.insert(skipped.skip.job);
        }
        match *change {
            StateChange::Ended(job, run) if state.fire(job, run.group).is_some() => {
                if self.deferred.contains(&job) && !self.gathering.contains(&job) {
                    self.advanced.insert(job);
                }
            }
            StateChange::Members | StateChange::Paused | StateChange::Restored(_) => {
                self.queue.append(&mut self.deferred);
                self.queue.append(&mut self.unbound);
            }
            // The tags of the job may match other nodes now.
            StateChange::JobPut(job) if self.unbound.contains(&job) => {
                self.queue.insert(job);
            }
            StateChange::Void(Some(job)) => self.resume(job),
            StateChange::Void(None) => {}
            _ => {
                if let Some(job) = change.job() {
                    self.resume(job);
                }
            }
        }
    }

    /// Notes that the node of the lost `run` has never started it.
    pub fn note_unstarted(&mut self, job: JobId, run: RunId) {
        self.unstarted.entry(job).or_default().push(run);
        self.queue.insert(job);
    }

    /// Queues `job` again if it is deferred. Must be called when its file is no longer awaited.
    pub fn resume(&mut self, job: JobId) {
        let was_deferred = self.deferred.remove(&job);
        if was_deferred {
            self.queue.insert(job);
        }
    }

    /// When [`NodeCatchups::poll`] must be called at the latest, if a claim is possible.
    pub fn poll_timeout(&self, node_changes: u64, now: Mono) -> Option<Mono> {
        let may_have_returned = !self.awaited.is_empty() && self.node_changes != node_changes;
        let has_jobs = !self.queue.is_empty() || !self.ordered.is_empty();
        if may_have_returned || has_jobs || !self.advanced.is_empty() {
            return Some(now);
        }
        let gathered_at = self.gather_until.front().map(|(at, _)| *at);
        earliest(self.earlier_misses_at, gathered_at)
    }

    /// Examines the next jobs. Returns the claims to append, for about `room` runs at most.
    pub fn poll(&mut self, view: &CatchupView<'_>, room: usize) -> Vec<Record> {
        for job in std::mem::take(&mut self.advanced) {
            self.gather(job, view.now.mono);
        }
        self.end_waits(view.now.mono);
        self.find_returned(view);
        let state = view.past.state;
        let mut budget = Budget::step();
        while !budget.is_spent() {
            let Some(id) = self.queue.pop_first() else { break };
            budget.spend(1);
            let Some(job) = state.job(id) else { continue };
            let missed = job.incidents().open().iter().map(|incident| incident.due.last).max();
            self.ordered.insert((missed.unwrap_or_default(), job.id));
        }
        self.unstarted.retain(|&job, _| state.job(job).is_some());
        let mut claims = Vec::new();
        let mut examined = BTreeSet::new();
        let mut runs = 0;
        while runs < room && !budget.is_spent() {
            let Some((_, id)) = self.ordered.pop_first() else { break };
            budget.spend(1);
            let Some(job) = state.job(id) else { continue };
            // `ordered` may have a job twice, with different due times. A second examination would
            // repeat the claims of the first, which are not appended yet.
            if self.gathering.contains(&id) || !examined.insert(id) {
                continue;
            }
            if !view.unapplied.is_settled(id, state) || state.paused().is_some_and(Paused::defers) {
                self.deferred.insert(id);
            } else if rules::nodes_catch_up() {
                budget.read_state(view.scheduler, job);
                for claim in self.examine(view, job) {
                    budget.spend(CLAIM_UNITS);
                    runs += claim.targets.len();
                    claims.push(claim);
                }
            }
        }
        claims.stable_sort_by_key(|claim| claim.due);
        claims.into_iter().map(Record::Claim).collect()
    }

    /// Queues the jobs in `earlier_misses` and `gathering` whose wait is over.
    fn end_waits(&mut self, now: Mono) {
        if self.earlier_misses_at.is_some_and(|at| at <= now) {
            self.earlier_misses_at = None;
            self.queue.extend(std::mem::take(&mut self.earlier_misses));
        }
        while let Some(&(at, id)) = self.gather_until.front()
            && at <= now
        {
            self.gather_until.pop_front();
            self.gathering.remove(&id);
            self.queue.insert(id);
        }
    }

    /// Queues the jobs of the awaited nodes that work again, or never will.
    fn find_returned(&mut self, view: &CatchupView<'_>) {
        if self.node_changes == view.node_changes {
            return;
        }
        self.node_changes = view.node_changes;
        let state = view.past.state;
        let is_gone =
            |node| state.member(node).is_none_or(|it| it.state != MemberState::Registered);
        let awaited = self.awaited.keys().copied();
        let no_longer_awaited: Vec<NodeId> =
            awaited.filter(|&node| view.works(node) || is_gone(node)).collect();
        for node in no_longer_awaited {
            if let Some(jobs) = self.awaited.remove(&node) {
                self.queue.extend(jobs);
            }
            self.queue.append(&mut self.unbound);
            self.returned.insert(node, view.now.wall);
        }
        self.returned.retain(|node, _| !is_gone(*node));
    }

    /// The reruns that `job` is to get now, oldest first.
    fn examine(&mut self, view: &CatchupView<'_>, job: &Job) -> Vec<Claim> {
        let Ok(spec) = Spec::from_bytes(&job.spec) else { return Vec::new() };
        let state = view.past.state;
        let mut room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
        let mut claims = Vec::new();
        let policy = CatchupPolicy { scheduler: view.scheduler, job, spec: &spec };
        let owed = misses::owed(view.past, job, policy, view.has_started, view.now.wall);
        for OwedDueTime { due, misses } in owed {
            let mut ready = Vec::new();
            for miss in misses {
                let nodes = nodes_of_miss(state, &spec, miss.node);
                let Some(returned) = self.first_return(view, &nodes) else {
                    self.await_nodes(job.id, &miss, &nodes);
                    continue;
                };
                if nodes.iter().any(|&node| (view.awaits_file)(job.id, node)) {
                    self.deferred.insert(job.id);
                    continue;
                }
                if !is_wanted(view, job, &due, &miss, returned) {
                    continue;
                }
                if miss.must_wait || room == 0 {
                    self.deferred.insert(job.id);
                } else {
                    ready.push(miss);
                }
            }
            let targets = targets(view, job, &spec, &due, &ready);
            if let Some(claim) = claim(state, job, &spec, &due, targets) {
                room -= 1;
                claims.push(claim);
            }
        }
        if let Some(unstarted) = self.unstarted.remove(&job.id)
            && claims.is_empty()
        {
            claims.extend(claim_lost_call(view, job, &spec, &unstarted));
        }
        if !claims.is_empty() && job.facts.per_node && !spec.tags.contains_key(NODE_TAG) {
            self.gather(job.id, view.now.mono);
        }
        claims
    }

    fn gather(&mut self, job: JobId, now: Mono) {
        if self.gathering.insert(job) {
            self.gather_until.push_back((now + GATHER_FOR, job));
        }
    }

    /// The earliest return among the `nodes` that can work now; `None` if none of them can.
    fn first_return(&self, view: &CatchupView<'_>, nodes: &[NodeId]) -> Option<Return> {
        let working = nodes.iter().filter(|&&node| view.works(node));
        working
            .map(|node| self.returned.get(node).map_or(Return::Unknown, |&at| Return::At(at)))
            .min()
    }

    /// Lets `job` be examined again when one of the `nodes` that may make up for `miss` returns.
    fn await_nodes(&mut self, job: JobId, miss: &Miss, nodes: &[NodeId]) {
        for &node in nodes {
            self.returned.remove(&node);
            // A node is awaited even if only unbound jobs wait for it.
            let jobs = self.awaited.entry(node).or_default();
            if miss.node.is_some() {
                jobs.insert(job);
            }
        }
        if miss.node.is_none() {
            self.unbound.insert(job);
        }
    }
}

/// The rerun of those `unstarted` runs of `job` that are still owed.
fn claim_lost_call(
    view: &CatchupView<'_>,
    job: &Job,
    spec: &Spec,
    unstarted: &[RunId],
) -> Option<Claim> {
    let state = view.past.state;
    let (due, runs) = lost_calls::owed(job, spec, unstarted, view.now.wall)?;
    if is_suspended(state, job, view.now.wall)
        || runs.iter().any(|it| !state.may_catch_up(it.group))
    {
        return None;
    }
    let rerun = Rerun::of(state, job, &due, &Repeated { runs, is_skip: false }, false);
    // The call waits for a node that works. The one that has returned may not have a launcher yet.
    claim(state, job, spec, &due, rerun.choose(state, job, spec, &|_| true).targets)
}

/// The catch-up of `due` on `targets`; `None` if there are none.
fn claim(
    state: &State,
    job: &Job,
    spec: &Spec,
    due: &DueTime<'_>,
    targets: Vec<NodeId>,
) -> Option<Claim> {
    if targets.is_empty() {
        return None;
    }
    Some(Claim {
        job: job.id,
        version: job.version,
        due: Some(due.at),
        clock_era: state.clock_era(),
        trigger: FireTrigger::Rerun,
        targets,
        parent: None,
        inputs: rerun_inputs(state, job, spec, due, true).ok()?,
    })
}

/// A catch-up that waits until one of its nodes can work again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AwaitedCatchup {
    /// The nodes for which it waits.
    pub nodes: Vec<NodeId>,
    /// The end of the catch-up window, or [`NO_END`](policy::NO_END).
    pub until: Second,
}

/// The catch-up of `due`, if at `now` it waits for nodes. `works` says whether a node can work.
pub fn awaited_catchup(
    past: PastTimes<'_>,
    scheduler: &Scheduler,
    job: &Job,
    spec: &Spec,
    due: &DueTime<'_>,
    works: NodeReach<'_>,
    now: Wall,
) -> Option<AwaitedCatchup> {
    let original = job.original_of(due);
    let mut all = awaited_catchups(past, scheduler, job, spec, works, now).into_iter();
    let (_, catchup) = all.find(|(it, _)| it.at == due.at && job.original_of(it) == original)?;
    Some(catchup)
}

/// Like [`awaited_catchup`], for all due times of `job`, oldest first.
pub fn awaited_catchups<'a>(
    past: PastTimes<'a>,
    scheduler: &Scheduler,
    job: &'a Job,
    spec: &Spec,
    works: NodeReach<'_>,
    now: Wall,
) -> Vec<(DueTime<'a>, AwaitedCatchup)> {
    let mut awaited = Vec::new();
    if is_suspended(past.state, job, now) {
        return awaited;
    }
    for owed in misses::owed(past, job, CatchupPolicy { scheduler, job, spec }, &|_| true, now) {
        let Some(until) = owed.misses.first().map(|miss| miss.until) else { continue };
        let mut nodes = Vec::new();
        for miss in owed.misses {
            let of_miss = nodes_of_miss(past.state, spec, miss.node);
            if !of_miss.iter().any(|node| works(*node)) {
                nodes.extend(of_miss);
            }
        }
        if until >= now.second() && !nodes.is_empty() {
            awaited.push((owed.due, AwaitedCatchup { nodes, until }));
        }
    }
    awaited
}

/// The nodes that may catch up a miss: `node` if the job still has it, or all nodes of the job if
/// the miss is not bound to a node.
fn nodes_of_miss(state: &State, spec: &Spec, node: Option<NodeId>) -> Vec<NodeId> {
    match node {
        Some(node) if has_node(state, spec, node) => vec![node],
        Some(_) => Vec::new(),
        None => {
            let members = state.members().filter(|member| is_node_of(state, member, spec));
            members.map(|member| member.id).collect()
        }
    }
}

fn is_suspended(state: &State, job: &Job, now: Wall) -> bool {
    state.paused().is_some() || !job.is_enabled_at(now.second())
}

/// What a claim costs the leader until it is ordered, in units of [`Budget`].
const CLAIM_UNITS: usize = 20;

/// Since when a node has been able to work again. An unknown time counts as the earliest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Return {
    /// This leader has not waited for the node.
    Unknown,
    At(Wall),
}

/// Whether `miss` is still to be caught up. The catch-up must have become possible within its
/// window. The job must not be suspended, and no suspension may have ended since the miss and the
/// return of the node.
fn is_wanted(
    view: &CatchupView<'_>,
    job: &Job,
    due: &DueTime<'_>,
    miss: &Miss,
    returned: Return,
) -> bool {
    let state = view.past.state;
    let now = view.now.wall;
    if is_suspended(state, job, now) {
        return false;
    }
    let mut away_until = miss.recorded.max(due.at.wall());
    let mut possible_since = now;
    if let Return::At(at) = returned {
        away_until = away_until.max(at);
        // The node may belong to the job only since the last edit of the job's tags.
        possible_since = at.max(miss.recorded).max(job.updated).min(now);
    }
    if last_suspension(state, job).is_some_and(|end| end >= away_until) {
        return false;
    }
    possible_since.second() <= miss.until
}

/// When `job` was last enabled again or a pause has last dropped due times, whichever is later.
fn last_suspension(state: &State, job: &Job) -> Option<Wall> {
    let disabled = job.revisions().iter().rfind(|revision| revision.disabled);
    let pause = state.interruptions().rfind(|it| matches!(it.cause, InterruptionCause::Pause(_)));
    let ends = [disabled.map(|revision| revision.until), pause.map(|pause| pause.until)];
    // An end after the newest record was written by a clock that was ahead.
    ends.into_iter().flatten().filter(|end| *end <= state.newest_wall()).max()
}

/// The nodes that make up for the `misses` of `due`.
fn targets(
    view: &CatchupView<'_>,
    job: &Job,
    spec: &Spec,
    due: &DueTime<'_>,
    misses: &[Miss],
) -> Vec<NodeId> {
    let Some(unbound) = misses.iter().find(|miss| miss.node.is_none()) else {
        let nodes: BTreeSet<NodeId> = misses.iter().filter_map(|miss| miss.node).collect();
        return nodes.into_iter().collect();
    };
    let state = view.past.state;
    if job.facts.per_node && !job.runs_on_parent() {
        let mut nodes = nodes_of_miss(state, spec, None);
        nodes.retain(|&node| {
            view.works(node) || !(state.is_transient(node) || state.is_left_out(node))
        });
        nodes.truncate(TARGETS_MAX);
        return nodes;
    }
    let repeated = Repeated { runs: unbound.runs.clone(), is_skip: unbound.runs.is_empty() };
    let rerun = Rerun::of(state, job, due, &repeated, false);
    rerun.choose(state, job, spec, &|node| view.works(node)).targets
}
