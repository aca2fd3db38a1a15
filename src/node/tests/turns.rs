//! A second implementation of the rules for overlapping runs. It compares each run with every other
//! one of its job.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::fields::value::Texts;
use bellwether_job::{Concurrency, Spec};
use bellwether_scheduler::store::{Claim, FireTrigger};

/// The unfinished targets of a job's fires, in order of claim.
type Targets = Vec<Target>;

#[derive(Clone, Copy)]
struct Target {
    /// The newest attempt.
    run: RunId,
    is_queued: bool,
    turn: Turn,
}

/// How a fire waits for others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Ordinary,
    /// A due time that is caught up, or the child of one.
    CaughtUp,
    Rerun,
    /// A rerun for a node that has returned, or the child of any rerun.
    OfNode,
    /// A manual run with other values of the parameters, or the child of one.
    Other,
}

impl Target {
    fn is_rerun(&self) -> bool {
        matches!(self.turn, Turn::Rerun | Turn::OfNode)
    }

    /// Whether it has nothing to do with the due times of the present.
    fn is_apart(&self) -> bool {
        self.is_rerun() || self.turn == Turn::Other
    }

    /// Whether this is a rerun that must wait for the rerun `other`.
    fn follows(&self, other: &Self, spec: &Spec) -> bool {
        let meets = self.turn == Turn::Rerun || overlap(spec, self.run, other.run);
        self.is_rerun() && other.is_rerun() && other.run.group < self.run.group && meets
    }
}

/// What a new fire does to runs of its job.
#[derive(Default)]
pub(super) struct Admission {
    /// How many of its own runs are skipped.
    pub(super) skipped: usize,
    /// The queued runs that it replaces, the failed ones that are not retried because of it, and
    /// those that must be ended first.
    pub(super) dropped: Vec<RunId>,
    pub(super) given_up: Vec<RunId>,
    pub(super) replaced: Vec<RunId>,
}

#[derive(Default)]
pub(super) struct Turns {
    jobs: BTreeMap<JobId, Targets>,
    /// The targets that wait until their job is enabled.
    held: BTreeMap<JobId, Targets>,
    /// The fires that were claimed while their job was disabled.
    unheld: BTreeSet<Index>,
    /// The nodes that are known to be down or unable.
    pub(super) broken: BTreeSet<NodeId>,
    /// The values of the parameters of each fire that nobody has requested.
    scheduled: BTreeMap<Index, Texts>,
    /// When the runs that were queued could start.
    started: BTreeMap<RunId, Wall>,
}

impl Turns {
    /// Adds the fire `group`. `owes` says whether a failed run needs a retry, and `waits` whether a
    /// run waits for its lock. No run can wait for the `predecessor_runs`, the open runs of deleted
    /// jobs with the same name. With `is_folded`, a fire that they refuse as a whole replaces
    /// nothing.
    pub(super) fn claim(
        &mut self,
        (claim, group, wall): (&Claim, Index, Wall),
        (spec, turn): (&Spec, Turn),
        (predecessor_runs, is_folded): (&[RunId], bool),
        owes: &dyn Fn(RunId) -> bool,
        waits: &dyn Fn(RunId) -> bool,
    ) -> Admission {
        if spec.disabled {
            self.unheld.insert(group);
        }
        if !claim.trigger.is_requested() {
            self.scheduled.insert(group, claim.inputs.params().clone());
        }
        let mut admission = Admission::default();
        if turn == Turn::Ordinary && spec.concurrency != Concurrency::Replace && spec.rolling == 0 {
            admission = self.cancel_retries((claim, group, wall), spec, owes, waits);
        }
        let targets = self.jobs.entry(claim.job).or_default();
        let nodes = &claim.targets;
        let mut new = Vec::new();
        let is_apart = matches!(turn, Turn::Rerun | Turn::OfNode | Turn::Other);
        let is_held = |&node: &NodeId| {
            let run = RunId { group, node, attempt: 1 };
            predecessor_runs.iter().any(|&other| overlap(spec, run, other))
        };
        if nodes.iter().all(is_held) && is_folded {
            return Admission { skipped: nodes.len(), ..admission };
        }
        let is_placed = has_place(targets, spec, group);
        for other in targets.clone().into_iter().filter(|it| it.run.group != group && !is_placed) {
            let meets =
                |&node: &NodeId| overlap(spec, RunId { group, node, attempt: 1 }, other.run);
            let replaces = spec.concurrency == Concurrency::Replace && !is_apart;
            if !replaces || other.is_apart() || !nodes.iter().any(meets) {
                continue;
            }
            let list = match () {
                () if other.is_queued || waits(other.run) => &mut admission.dropped,
                () if owes(other.run) => &mut admission.given_up,
                () => {
                    admission.replaced.push(other.run);
                    continue;
                }
            };
            list.push(other.run);
            targets.retain(|target| target.run != other.run);
        }
        if spec.concurrency == Concurrency::Replace && !is_apart && !is_placed {
            let is_replaced = |other: &mut Target| {
                !other.is_apart()
                    && nodes
                        .iter()
                        .any(|&node| overlap(spec, RunId { node, ..other.run }, other.run))
            };
            let held = self.held.entry(claim.job).or_default();
            admission.dropped.extend(held.extract_if(.., is_replaced).map(|it| it.run));
        }
        // A queued rerun gets the place of what was replaced.
        self.started.extend(start_next(targets, spec, wall));
        let is_placed = has_place(targets, spec, group);
        let is_rival = |other: &Target| other.run.group != group && !is_placed;
        for &node in nodes.iter().filter(|node| !is_held(node)) {
            let run = RunId { group, node, attempt: 1 };
            let others = targets.iter().filter(|it| is_rival(it) && overlap(spec, run, it.run));
            let others = others.filter(|other| !other.is_apart() || !other.is_queued);
            let queued = others.clone().filter(|it| it.is_queued && it.turn == Turn::Ordinary);
            let mut queued: Vec<Index> = queued.map(|other| other.run.group).collect();
            queued.dedup();
            let own = Target { run, is_queued: false, turn };
            let is_free = others.count() == 0;
            let is_queued = match spec.concurrency {
                _ if targets.iter().any(|other| own.follows(other, spec)) => true,
                Concurrency::Allow => false,
                _ if is_free => false,
                _ if turn != Turn::Ordinary => true,
                Concurrency::Queue if queued.len() as u64 >= spec.queue_max => continue,
                Concurrency::Queue | Concurrency::Replace => true,
                Concurrency::Forbid => continue,
            };
            new.push(Target { is_queued, ..own });
        }
        admission.skipped = nodes.len() - new.len();
        targets.extend(new);
        targets.sort_by_key(|target| target.run.group);
        admission
    }

    /// A manual run ends the waiting retries of scheduled runs with the same values. Under
    /// `forbid`, any other run ends those that keep it from starting, unless something else does.
    fn cancel_retries(
        &mut self,
        (claim, group, wall): (&Claim, Index, Wall),
        spec: &Spec,
        owes: &dyn Fn(RunId) -> bool,
        waits: &dyn Fn(RunId) -> bool,
    ) -> Admission {
        let forbids = spec.concurrency == Concurrency::Forbid;
        let targets = self.jobs.entry(claim.job).or_default();
        let held = self.held.entry(claim.job).or_default();
        let may_end = |it: &Target| {
            let is_same_work = match claim.trigger {
                FireTrigger::Manual => {
                    self.scheduled.get(&it.run.group) == Some(claim.inputs.params())
                }
                _ => forbids,
            };
            let is_waiting = owes(it.run) || it.run.attempt > 1 && (it.is_queued || waits(it.run));
            let is_covered = !spec.runs_on_each()
                || (claim.targets.contains(&it.run.node) && !self.broken.contains(&it.run.node));
            is_same_work && !it.is_apart() && is_waiting && is_covered && it.run.group != group
        };
        let mut staying = targets.clone();
        staying.retain(|it| forbids && !may_end(it) && it.run.group != group);
        let mut admission = Admission::default();
        for list in [&mut *targets, held] {
            let ends = |it: &mut Target| {
                may_end(it) && !staying.iter().any(|other| overlap(spec, it.run, other.run))
            };
            for Target { run, .. } in list.extract_if(.., ends) {
                if owes(run) { admission.given_up.push(run) } else { admission.dropped.push(run) }
            }
        }
        self.started.extend(start_next(targets, spec, wall));
        admission
    }

    /// Sets the runs of a disabled job aside that have not been released, or lets those of an
    /// enabled one take their turn again. Returns the runs that `forbid` refuses then.
    pub(super) fn hold(
        &mut self,
        job: JobId,
        spec: Option<&Spec>,
        newest: &dyn Fn(RunId) -> Option<RunId>,
        is_unreleased: &dyn Fn(RunId) -> bool,
        wall: Wall,
    ) -> Vec<RunId> {
        let targets = self.jobs.entry(job).or_default();
        let held = self.held.entry(job).or_default();
        follow_attempts(targets, newest);
        follow_attempts(held, newest);
        let Some(spec) = spec else { return held.drain(..).map(|it| it.run).collect() };
        if spec.disabled {
            let waits =
                |it: &mut Target| is_unreleased(it.run) && !self.unheld.contains(&it.run.group);
            held.extend(targets.extract_if(.., waits).map(|it| Target { is_queued: true, ..it }));
            held.sort_by_key(|it| it.run);
            return Vec::new();
        }
        let mut refused = Vec::new();
        let takes_free_place =
            |it: &mut Target| spec.concurrency == Concurrency::Forbid && it.turn == Turn::Ordinary;
        for own in held.extract_if(.., takes_free_place) {
            let hinders = |it: &Target| {
                let has_claim = !it.is_queued || !it.is_apart();
                it.run.group != own.run.group && has_claim && overlap(spec, own.run, it.run)
            };
            if targets.iter().any(hinders) && !has_place(targets, spec, own.run.group) {
                refused.push(own.run);
            } else {
                self.started.insert(own.run, wall);
                targets.push(Target { is_queued: false, ..own });
            }
        }
        targets.append(held);
        targets.sort_by_key(|target| target.run.group);
        refused
    }

    /// Sets `run` aside, which is released while its job is disabled.
    pub(super) fn hold_released(&mut self, job: JobId, run: RunId, turn: Turn) {
        self.held.entry(job).or_default().push(Target { run, is_queued: true, turn });
    }

    /// The held runs of a job, in order of id.
    pub(super) fn held(&self, job: JobId) -> Vec<RunId> {
        let mut held = Vec::from_iter(self.held.get(&job).into_iter().flatten().map(|it| it.run));
        held.sort_unstable();
        held
    }

    fn all(&self) -> impl Iterator<Item = &Target> {
        self.jobs.values().chain(self.held.values()).flatten()
    }

    /// Notes what a record has changed. `newest` returns the newest attempt after a run; `None` if
    /// its target has ended. `spec` is the job's definition; `None` if the job was deleted. Returns
    /// the runs that are skipped now.
    pub(super) fn settle(
        &mut self,
        job: JobId,
        spec: Option<&Spec>,
        newest: &dyn Fn(RunId) -> Option<RunId>,
        waits: &dyn Fn(RunId) -> bool,
        wall: Wall,
    ) -> Vec<RunId> {
        let Some(mut targets) = self.jobs.remove(&job) else { return Vec::new() };
        follow_attempts(&mut targets, newest);
        let is_skipped = |target: &mut Target| match spec.map(|spec| spec.concurrency) {
            None => target.is_queued || waits(target.run),
            Some(policy) => {
                policy == Concurrency::Forbid && target.is_queued && target.turn == Turn::Ordinary
            }
        };
        let skipped = targets.extract_if(.., is_skipped).map(|one| one.run).collect();
        if let Some(spec) = spec {
            self.started.extend(start_next(&mut targets, spec, wall));
        }
        if !targets.is_empty() {
            self.jobs.insert(job, targets);
        }
        skipped
    }

    /// Follows a run to its next node.
    pub(super) fn rename(&mut self, from: RunId, to: RunId) {
        let all = self.jobs.values_mut().chain(self.held.values_mut()).flatten();
        for target in all.filter(|target| target.run == from) {
            target.run = to;
        }
        let started = self.started.remove(&from);
        self.started.extend(started.map(|wall| (to, wall)));
    }

    /// The jobs with unfinished runs.
    pub(super) fn jobs(&self) -> Vec<JobId> {
        let held = self.held.iter().filter(|(_, held)| !held.is_empty()).map(|(job, _)| job);
        self.jobs.keys().chain(held).copied().collect()
    }

    pub(super) fn is_queued(&self, run: RunId) -> bool {
        self.all().any(|target| target.run == run && target.is_queued)
    }

    /// The queued runs of a job, in order of id.
    pub(super) fn queued(&self, job: JobId) -> Vec<RunId> {
        let queued = self.jobs.get(&job).into_iter().flatten().filter(|target| target.is_queued);
        let mut queued: Vec<RunId> = queued.map(|target| target.run).collect();
        queued.sort_unstable();
        queued
    }

    /// When a run that was queued could start.
    pub(super) fn started(&self, run: RunId) -> Option<Wall> {
        self.started.get(&run).copied()
    }
}

/// Gives each target its newest attempt, and drops those that have ended.
fn follow_attempts(targets: &mut Targets, newest: &dyn Fn(RunId) -> Option<RunId>) {
    targets.retain_mut(|target| match newest(target.run) {
        Some(run) => {
            target.run = run;
            true
        }
        None => false,
    });
}

/// Whether two runs of a job must not be open at the same time.
fn overlap(spec: &Spec, one: RunId, other: RunId) -> bool {
    !spec.runs_on_each() || one.node == other.node
}

/// Whether only the fire `group` holds the place. Its runs with offsets come one by one.
fn has_place(targets: &[Target], spec: &Spec, group: Index) -> bool {
    let mut holders = targets.iter().filter(|it| !it.is_queued).peekable();
    !spec.runs_on_each() && holders.peek().is_some() && holders.all(|it| it.run.group == group)
}

/// Takes the runs from the queue that nothing holds any longer, and returns them.
fn start_next(targets: &mut [Target], spec: &Spec, wall: Wall) -> Vec<(RunId, Wall)> {
    let mut started = Vec::new();
    loop {
        let holds = |own: &Target, other: &Target| {
            own.follows(other, spec)
                || own.run.group != other.run.group
                    && !other.is_queued
                    && overlap(spec, own.run, other.run)
                    && spec.concurrency != Concurrency::Allow
        };
        let is_next =
            |own: &Target| own.is_queued && !targets.iter().any(|other| holds(own, other));
        let Some(next) = targets.iter().position(is_next) else { return started };
        targets[next].is_queued = false;
        started.push((targets[next].run, wall));
    }
}
