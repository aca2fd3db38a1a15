//! Passes the results of a parent job on to its *children*, the jobs that name it as `parent_job`.
//!
//! Suppose `dump` is due on db1 and db2, and its child `upload` has `run_on = parent`. When `dump`
//! ends on db1, `upload` gets one pending fire for both nodes, and becomes a *follower* of the fire
//! of `dump`. The leader claims the pending fire: the run on db1 starts, and the run on db2 waits
//! in [`Queue::Parent`]. When `dump` ends on db2, that run is ready, and its release starts or
//! skips it. A skipped run passes the result on, so that a clean-up further down still starts.
//!
//! Any other child is a *barrier*: it gets its fire when no fire of the parent's due time is open.
//! `docs/chains.md` has the rules.

use std::collections::BTreeMap;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{ParentOn, Spec, SpecReader};

use super::Job;
use super::origins::Origin;
use crate::store::record::step::{FirstDecision, ParentResult, ParentResults, Step};
use crate::store::record::{Claim, Ending, FinalState, FireTrigger, Reason};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Fire, FireKind, Killed, Queue, Run, RunState};
use crate::store::selection::has_node;
use crate::store::{State, rules};

/// What a fire of a parent job has to tell its children.
pub(in crate::store) struct Progress {
    parent: JobId,
    /// The fire, with the results of its finished nodes.
    step: Step,
    /// Its other nodes, in order.
    unfinished: Vec<NodeId>,
    /// The children that have a fire for it already.
    followers: Vec<JobId>,
    /// The children that get one now.
    new_followers: Vec<(JobId, Origin)>,
}

impl ParentResult {
    /// What a last attempt with this `ending` means for the children of its job.
    pub fn of(ending: &Ending) -> Self {
        match (ending.end, ending.reason) {
            // A job for failures has had nothing to do. Its children must not take that for a
            // success of its own.
            (_, Some(Reason::Parent(Self::Succeeded))) => Self::Idle,
            (_, Some(Reason::Parent(result))) => result,
            (_, Some(Reason::Transient)) | (FinalState::Missed, Some(Reason::NodeRemoved)) => {
                Self::Absent
            }
            // The run that has taken its place is followed instead.
            (_, Some(Reason::Replaced | Reason::Overlap | Reason::Rerun)) => Self::Waived,
            (FinalState::Succeeded, _) => Self::Succeeded,
            (FinalState::Skipped, _) if ending.is_idle() => Self::Idle,
            (FinalState::Skipped, _) => Self::Waived,
            (FinalState::Missed, _) => Self::Missed,
            (FinalState::Killed, _) => Self::Killed,
            (FinalState::Lost, _) => Self::Lost,
            (FinalState::TimedOut, _) => Self::TimedOut,
            (FinalState::Failed, _) => Self::Failed,
        }
    }

    /// `None` unless `run` has ended, and no other attempt has followed it.
    fn of_run(run: &Run) -> Option<Self> {
        if run.retried {
            return None;
        }
        let result = Self::of(&run.outcome()?);
        let has_given_way = result.is_failure() && run.killed == Killed::Replaced;
        Some(if has_given_way { Self::Waived } else { result })
    }
}

impl Job {
    /// After which results of its parent the job starts.
    pub fn parent_on(&self) -> ParentOn {
        SpecReader::new(&self.spec).parent_on().get()
    }

    /// Whether this child starts only after its parent has succeeded on all nodes.
    pub fn needs_all_nodes(&self) -> bool {
        !self.runs_on_parent() && self.parent_on() == ParentOn::Success
    }

    /// The newest due time of this child that follows the due time of its parent with this
    /// `original` and this time: see [`Job::original_of`] and [`Job::due_for_children`].
    pub fn due_time_after(&self, original: FirstDecision, parent_due: Wall) -> Option<DueTime<'_>> {
        self.due_times().find(|due| {
            let Some(inputs) = self.inputs_of(due) else { return false };
            // Only a fire stands for exactly one due time.
            let has_its_time =
                matches!(original, FirstDecision::Fire(_)) || inputs.parent_due == Some(parent_due);
            inputs.step().is_some_and(|step| step.original == original)
                && has_its_time
                && due.trigger() != FireTrigger::Manual
        })
    }

    /// The origin of a child that follows each node of the open `fire`.
    pub(super) fn origin_so_far(&self, fire: &Fire) -> Origin {
        origin_of(self, fire, &Progress::of(self, fire))
    }

    /// What has first decided the due time of the fire `group`.
    pub(in crate::store) fn original_of_fire(&self, group: Index) -> FirstDecision {
        self.repeat_of(group).map_or(FirstDecision::Fire(group), |repeat| repeat.original)
    }
}

impl State {
    /// Whether the record at `index` was applied after all servers had `Feature::Steps`.
    pub(crate) fn has_steps(&self, index: Index) -> bool {
        self.steps_since != Index(0) && index > self.steps_since
    }

    /// Whether this module decides what follows the fire `group` of `job`. The reruns of an older
    /// due time keep the older rules: its children may still wait on the nodes that have succeeded.
    pub fn fire_has_steps(&self, job: &Job, group: Index) -> bool {
        match job.original_of_fire(group) {
            FirstDecision::Fire(first) | FirstDecision::Skip(first) => self.has_steps(first),
            FirstDecision::Absent => self.has_steps(group),
        }
    }

    /// What `fire` of the job `id` has to tell its children after a target has ended. The history
    /// must still have the fire.
    pub(in crate::store) fn progress(
        &self,
        id: JobId,
        fire: &Fire,
        wall: Wall,
    ) -> Option<Progress> {
        let job = self.job_or_deleted(id)?;
        let has_children =
            self.child_count(&job.name) > 0 && (self.job(id).is_some() || self.has_returned(id));
        if !(has_children || !fire.followers.is_empty()) || !self.fire_has_steps(job, fire.group) {
            return None;
        }
        let mut progress = Progress::of(job, fire);
        let is_early = fire.per_node && rules::nodes_go_on_alone();
        if !has_children || !(is_early || progress.unfinished.is_empty()) {
            return Some(progress);
        }
        let whole = origin_of(job, fire, &progress);
        let mut closed = None;
        if progress.unfinished.is_empty() {
            closed = self.closed_due_time(job, fire.run_id(fire.runs.first()?), None);
        }
        for child in self.children(&job.name) {
            let is_served = fire.followers.contains(&child.id) && rules::child_follows_once();
            if is_served || !child.is_enabled_at(wall.second()) {
                continue;
            }
            let origin = if child.runs_on_parent() {
                let origin = child.origin_since_link(job, fire, &whole);
                self.origin_for_nodes(child, &origin, fire.per_node)
            } else if let Some(closed) = &closed
                && !child.has_run_after_former_parent(job, &whole)
            {
                self.origin_for_barrier(child, &whole, closed)
            } else {
                None
            };
            progress.new_followers.extend(origin.map(|origin| (child.id, origin)));
        }
        Some(progress)
    }

    /// Tells the children. This ends no run, so the depth of a chain costs no stack.
    pub(in crate::store) fn pass_on(&mut self, progress: Progress, index: Index, wall: Wall) {
        for &child in &progress.followers {
            let told = self.tell_follower(child, &progress, wall);
            self.miss_after_former_parent(child, progress.parent, &told, index, wall);
        }
        let group = progress.step.fire;
        for (child, origin) in progress.new_followers {
            self.add_follower(progress.parent, group, child, &origin, index, wall);
        }
    }

    /// Gives `child` a fire that follows the fire `group` of `parent`.
    pub(super) fn add_follower(
        &mut self,
        parent: JobId,
        group: Index,
        child: JobId,
        origin: &Origin,
        index: Index,
        wall: Wall,
    ) {
        self.give_fire(child, group, origin, index, wall);
        let parent = self.job_mut(parent);
        if let Some(fire) = parent.and_then(|job| job.past_mut().history.fire_mut(group)) {
            fire.followers.push(child);
        }
    }

    /// Tells the followers of `job` that its deletion ends its waiting runs with `ending`.
    pub(super) fn pass_on_deletion(&mut self, job: &Job, ending: Ending, wall: Wall) {
        for fire in job.open_fires().filter(|fire| !fire.followers.is_empty()) {
            let mut cut = fire.clone();
            cut.end_waiting(ending);
            self.pass_on(Progress::of(job, &cut), self.applying(), wall);
        }
    }

    /// Gives the children of the job `id` a fire because its lost `run` has succeeded after all. A
    /// child that has no fire for the open fire of `run` yet learns of the success with that.
    pub(in crate::store) fn pass_on_late_success(&mut self, id: JobId, run: RunId, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let Some(due) = job.due_time_of(run) else { return };
        let results = vec![(run.node, ParentResult::Succeeded)];
        let step = Step { fire: run.group, original: job.original_of_fire(run.group), results };
        let late = Origin {
            due: job.due_for_children(&due),
            nodes: vec![run.node],
            kind: FireKind::AfterRerun,
            is_missed: false,
            step: Some(step),
        };
        let closed = self.closed_due_time(job, run, Some(run.node));
        let mut origins = Vec::new();
        for child in self.children(&job.name).filter(|child| child.is_enabled_at(wall.second())) {
            let origin = if !child.runs_on_parent() {
                closed.as_ref().and_then(|closed| self.origin_for_barrier(child, &late, closed))
            } else if job.fire(run.group).is_none_or(|fire| fire.followers.contains(&child.id)) {
                self.origin_for_nodes(child, &late, job.facts.per_node)
            } else {
                None
            };
            origins.extend(origin.map(|origin| (child.id, origin)));
        }
        for (child, origin) in origins {
            self.give_fire(child, self.applying(), &origin, self.applying(), wall);
        }
    }

    /// `origin`, if it concerns `child`, which runs on the nodes of its parent.
    fn origin_for_nodes(&self, child: &Job, origin: &Origin, per_node: bool) -> Option<Origin> {
        let results = &origin.step.as_ref()?.results;
        let spec = Spec::from_bytes(&child.spec).ok()?;
        let is_own = |node: NodeId| has_node(self, &spec, self.successor(node));
        if !origin.nodes.iter().any(|&node| is_own(node)) {
            // The child misses this fire for lack of a node. But a rerun on some nodes of the
            // parent may rightly leave out those of the child.
            let is_missed = results.iter().any(|(_, result)| result.starts(spec.parent_on))
                && !(per_node && origin.kind.is_serial());
            return if is_missed { Some(origin.clone()) } else { None };
        }
        let mut own = Vec::new();
        for &(node, result) in results {
            if !own.contains(&result) && is_own(node) {
                own.push(result);
            }
        }
        let concerns = |result: ParentResult| {
            result.starts(spec.parent_on) || self.is_recorded(child, result, origin.nodes.len())
        };
        if own.into_iter().any(concerns) { Some(origin.clone()) } else { None }
    }

    /// What the barrier `child` follows now that a due time is `closed`. `last` is the origin of
    /// the fire that has closed it.
    fn origin_for_barrier(&self, child: &Job, last: &Origin, closed: &Closed) -> Option<Origin> {
        let on = child.parent_on();
        let results = closed.results_for(on)?;
        let worst = ParentResult::worst(&results);
        // No alert asks anybody to rerun a parent that was left out on purpose.
        let is_missed = on == ParentOn::Success
            && worst == ParentResult::Waived
            && results.iter().any(|(_, result)| *result == ParentResult::Succeeded);
        let starts = ParentResult::start_barrier(&results, on);
        if !starts && !is_missed && !self.is_recorded(child, worst, results.len()) {
            return None;
        }
        let nodes = results.iter().map(|&(node, _)| node).collect();
        let step = Step { results, ..last.step.clone()? };
        Some(Origin { nodes, is_missed, step: Some(step), ..*last })
    }

    /// Whether `child` gets a skipped fire for a `result` that does not start it. A parent that has
    /// nothing to do each minute, or whose only node is away, must not fill its history.
    fn is_recorded(&self, child: &Job, result: ParentResult, nodes: usize) -> bool {
        match result {
            ParentResult::Absent | ParentResult::Waived => false,
            ParentResult::Idle | ParentResult::Succeeded => {
                let mut below =
                    self.descendants(child.id).into_iter().filter_map(|id| self.job(id));
                below.any(|job| job.parent_on() == ParentOn::Always)
            }
            ParentResult::Missed => nodes > 1 && child.parent_on() != ParentOn::Failure,
            _ => true,
        }
    }

    /// The due time of `run`, if nothing of it is unfinished. `late` is the node that has just
    /// reported the success of a lost run.
    fn closed_due_time(&self, job: &Job, run: RunId, late: Option<NodeId>) -> Option<Closed> {
        let due = job.due_time_of(run)?;
        if !job.unfinished_nodes(&due).is_empty() {
            return None;
        }
        let all = self.results_of(job, &job.finished_part(&due));
        if let Some(node) = late {
            return Some(Closed {
                new: vec![(node, ParentResult::Succeeded)],
                all,
                was_done: false,
            });
        }
        let since = due.last_opened();
        let mut new = BTreeMap::new();
        for execution in due.executions().filter(|execution| execution.group >= since) {
            if let Some(result) = ParentResult::of_run(&execution.run) {
                let is_tried = execution.run.outcome().is_some_and(|ending| ending.was_tried());
                if is_tried || !new.contains_key(&execution.run.node) {
                    new.insert(execution.run.node, result);
                }
            }
        }
        let earlier = self.results_of(job, &due.with_fires(job, |group| group < since));
        let was_done = ParentResult::worst(&earlier) == ParentResult::Succeeded;
        Some(Closed { new: new.into_iter().collect(), all, was_done })
    }

    /// The results of `due`, a due time of the parent `job`.
    pub(super) fn results_of(&self, job: &Job, due: &DueTime<'_>) -> ParentResults {
        let mut results = BTreeMap::new();
        for (execution, ending) in due.results() {
            let node = execution.run.node;
            let is_gone = !ending.is_done() && self.is_gone(job, node);
            results.insert(
                node,
                if is_gone { ParentResult::Absent } else { ParentResult::of(&ending) },
            );
        }
        results.into_iter().collect()
    }

    /// Adds the new results to the pending or claimed fire of the follower `id`, and returns them.
    fn tell_follower(&mut self, id: JobId, progress: &Progress, wall: Wall) -> ParentResults {
        let group = progress.step.fire;
        let mut told = ParentResults::new();
        if let Some(Origin { nodes, step: Some(step), .. }) = self.chains.origin_mut(id, group) {
            for &node in nodes.iter() {
                if step.result_on(node).is_none()
                    && let Some(result) = progress.result_on(node)
                {
                    step.set_result(node, result);
                    told.push((node, result));
                }
            }
            self.events.followers.push(id);
            return told;
        }
        let Some(child) = self.job(id) else { return told };
        let mut ready = Vec::new();
        for fire in child.open_fires().filter(|fire| child.followed_fire(fire) == Some(group)) {
            for run in fire.runs.iter().filter(|run| run.awaits_parent()) {
                ready.extend(progress.result_on(run.node).map(|result| (fire.run_id(run), result)));
            }
        }
        for (run, result) in ready {
            self.make_ready(id, run, wall);
            if let Some(job) = self.job_mut(id)
                && let Some(step) = job.past_mut().history.step_mut(run.group)
            {
                step.set_result(run.node, result);
            }
            told.push((run.node, result));
        }
        told
    }

    /// The runs of `child` on `targets` that do not start with their claim, because the parent has
    /// not ended there or has the wrong result. Adds the results of rebuilt hosts to `step`.
    pub(in crate::store) fn runs_behind_parent(
        &self,
        child: &Job,
        targets: &[NodeId],
        parent_nodes: &[NodeId],
        step: &mut Step,
        wall: Wall,
    ) -> Vec<Run> {
        let on = child.parent_on();
        let mut runs = Vec::new();
        if !child.runs_on_parent() {
            if !ParentResult::start_barrier(&step.results, on) {
                let skipped = Ending::after_parent(ParentResult::worst(&step.results), wall);
                runs.extend(
                    targets.iter().map(|&node| Run::new(node, 1, RunState::Ended(skipped))),
                );
            }
            return runs;
        }
        for &node in targets {
            if parent_nodes.binary_search(&node).is_err() {
                let former =
                    step.results.iter().find(|(former, _)| self.successor(*former) == node);
                step.set_result(node, former.map_or(ParentResult::Missed, |&(_, result)| result));
            }
            let state = match step.result_on(node) {
                Some(result) if result.starts(on) => continue,
                Some(result) => RunState::Ended(Ending::after_parent(result, wall)),
                None => RunState::Queued(Queue::Parent),
            };
            runs.push(Run::new(node, 1, state));
        }
        runs
    }

    /// The end of the ready `run` of the job `id`, if the result of its parent does not start it.
    pub(in crate::store) fn end_by_parent(
        &self,
        id: JobId,
        run: RunId,
        wall: Wall,
    ) -> Option<Ending> {
        let job = self.job(id)?;
        let result = job.inputs(run.group)?.step()?.result_on(run.node)?;
        let on = SpecReader::new(job.fire(run.group)?.spec_of(run)).parent_on().get();
        if result.starts(on) { None } else { Some(Ending::after_parent(result, wall)) }
    }

    /// A target of `claim`, a rerun of `child`, on which the parent is still at work for the same
    /// due time.
    pub fn node_with_open_parent(&self, child: &Job, claim: &Claim) -> Option<NodeId> {
        let original = claim.inputs.step()?.original;
        if !child.runs_on_parent() {
            return None;
        }
        let parent = self.job_named(&child.timing.parent)?;
        let fires = parent.open_fires().filter(|it| parent.original_of_fire(it.group) == original);
        let mut nodes = fires.flat_map(Fire::unfinished).map(|run| run.node);
        nodes.find(|node| claim.targets.contains(node))
    }

    /// Lets the barriers below the job `id` miss their newest due time if only a node that was just
    /// removed has stopped it. The incident of that node has ended, so nothing else would alert.
    pub(in crate::store) fn miss_barriers(&mut self, id: JobId, wall: Wall) {
        for below in self.descendants(id) {
            if let Some(origin) =
                self.job(below).and_then(|it| self.origin_of_stopped_barrier(it, wall))
            {
                let missed = Origin { kind: FireKind::AfterRerun, is_missed: true, ..origin };
                self.give_fire(below, self.applying(), &missed, self.applying(), wall);
            }
        }
    }

    /// What the newest due time of the barrier `child` has followed, if its parent has stopped it
    /// then, and would start it now.
    fn origin_of_stopped_barrier(&self, child: &Job, wall: Wall) -> Option<Origin> {
        let newest = child.due_times().next()?;
        let is_stopped = child.needs_all_nodes()
            && child.is_enabled_at(wall.second())
            && self.chained_of(child.id).len() == 0
            && !newest.is_open()
            && newest.worst()?.1.parent_result().is_some();
        if !is_stopped {
            return None;
        }
        let origin = self.last_origin(child, None)?;
        let followed = child.due_time_after(origin.step.as_ref()?.original, origin.due)?;
        if followed == newest { Some(origin) } else { None }
    }

    /// Whether each run that waits for its parent will be told of an unfinished run there.
    pub(in crate::store) fn steps_are_sound(&self) -> bool {
        let mut parents = BTreeMap::new();
        for job in self.jobs().chain(self.deleted_jobs()) {
            let followed = job.open_fires().filter(|fire| !fire.followers.is_empty());
            parents.extend(followed.map(|fire| (fire.group, fire)));
        }
        for job in self.jobs() {
            for fire in job.open_fires() {
                let parent = job.followed_fire(fire).and_then(|group| parents.get(&group));
                let is_awaited = |run: &Run| {
                    parent.is_some_and(|parent| {
                        parent.followers.contains(&job.id)
                            && parent.unfinished().any(|other| other.node == run.node)
                    })
                };
                if !fire.runs.iter().filter(|run| run.awaits_parent()).all(is_awaited) {
                    return false;
                }
            }
        }
        true
    }
}

impl Job {
    /// The claim of the parent's fire that `fire` follows.
    fn followed_fire(&self, fire: &Fire) -> Option<Index> {
        Some(self.inputs(fire.group)?.step()?.fire)
    }
}

impl Progress {
    fn of(job: &Job, fire: &Fire) -> Self {
        let mut results = ParentResults::new();
        let mut unfinished = Vec::new();
        for run in &fire.runs {
            if run.is_retry() && run.is_open() && !rules::parent_ends_after_retries() {
                results.push((run.node, ParentResult::Failed));
            } else if fire.is_unfinished(run) {
                unfinished.push(run.node);
            } else if fire.per_node && run.is_retry() && run.is_node_miss() {
                // A retry is caught up like a first attempt. A clean-up would race with that.
                results.push((run.node, ParentResult::Missed));
            } else if let Some(result) = ParentResult::of_run(run) {
                results.push((run.node, result));
            }
        }
        let step = Step { fire: fire.group, original: job.original_of_fire(fire.group), results };
        let followers = fire.followers.clone();
        Self { parent: job.id, step, unfinished, followers, new_followers: Vec::new() }
    }

    /// `None` while the parent has not ended on `node`. An edit can move a retry away from it.
    fn result_on(&self, node: NodeId) -> Option<ParentResult> {
        if self.unfinished.binary_search(&node).is_ok() {
            return None;
        }
        Some(self.step.result_on(node).unwrap_or(ParentResult::Waived))
    }
}

/// The origin of a child that follows each node of `fire`.
fn origin_of(job: &Job, fire: &Fire, progress: &Progress) -> Origin {
    let mut due = job.inputs(fire.group).and_then(|inputs| inputs.parent_due);
    if due.is_none() && fire.is_rerun() {
        due = fire.runs.first().and_then(|run| job.original_time(fire.run_id(run)));
    }
    let mut nodes: Vec<NodeId> = progress.step.results.iter().map(|&(node, _)| node).collect();
    nodes.extend(&progress.unfinished);
    nodes.sort_unstable();
    Origin {
        due: due.unwrap_or(fire.due.map_or(fire.claimed, Second::wall)),
        nodes,
        kind: if fire.kind.is_serial() { FireKind::AfterRerun } else { fire.kind },
        is_missed: false,
        step: Some(progress.step.clone()),
    }
}

/// A due time of a parent whose last open fire has just ended.
struct Closed {
    /// The results since it was last closed.
    new: ParentResults,
    /// The results that count now.
    all: ParentResults,
    /// Whether it had succeeded when it was last closed.
    was_done: bool,
}

impl Closed {
    /// The results that a barrier with this `parent_on` follows. Only new ones start a clean-up,
    /// but it learns of the older ones too. `None` if `success` is wanted, and a rerun has mended
    /// only some nodes, or has added nothing to a success.
    fn results_for(&self, on: ParentOn) -> Option<ParentResults> {
        if on != ParentOn::Success && ParentResult::start_barrier(&self.new, on) {
            let merged: BTreeMap<_, _> = self.all.iter().chain(&self.new).copied().collect();
            return Some(merged.into_iter().collect());
        }
        let new = ParentResult::worst(&self.new);
        let all = ParentResult::worst(&self.all);
        if on == ParentOn::Success && all == ParentResult::Succeeded && !self.was_done {
            return Some(self.all.clone());
        }
        if on != ParentOn::Success || new > ParentResult::Succeeded || all < ParentResult::Succeeded
        {
            return Some(self.new.clone());
        }
        let is_new_success = new == ParentResult::Succeeded || !self.was_done;
        if all <= ParentResult::Waived && is_new_success { Some(self.all.clone()) } else { None }
    }
}
