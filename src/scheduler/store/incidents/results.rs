//! Decides what the results of runs mean for the incidents of their job.
//!
//! A failed, lost or missed run opens or extends the incident of its work: of its parameters, and
//! of its node if the job runs on each. A later success of the same work closes it.
//! `docs/incidents.md` has the rules.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::fields::value::Texts;
use bellwether_job::{SpecReader, Status};

use super::list::{Incidents, Undone};
use super::{Cause, Closure, Incident, IncidentEnd, IncidentKind, Occurrence, WorkValues};
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::step::ParentResult;
use crate::store::record::{DueRange, Ending, FinalState, FireTrigger, Reason, Skip};
use crate::store::rules;
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Execution, Killed, Run};
use crate::store::runs::summary::Summary;

impl IncidentKind {
    /// The incident that a last attempt with this `ending` opens. A run that a user has killed
    /// opens none, because that user knows of it.
    pub fn of(ending: &Ending) -> Option<Self> {
        match ending.end {
            FinalState::Failed | FinalState::TimedOut => Some(Self::Failed),
            FinalState::Killed if ending.is_interrupted() => Some(Self::Failed),
            FinalState::Lost => Some(Self::Lost),
            FinalState::Missed => Some(Self::Missed),
            FinalState::Succeeded | FinalState::Killed | FinalState::Skipped => None,
        }
    }
}

impl WorkValues {
    /// The values of `execution`, a run in the history of `job`.
    pub fn of(job: &Job, execution: &Execution) -> Self {
        let Some(inputs) = job.inputs(execution.group) else { return Self::Defaults };
        if inputs.params().is_empty() {
            return Self::Defaults;
        }
        // A scheduled due time counts as having the defaults, even if they change before its rerun.
        let mut trigger = execution.trigger;
        if trigger == FireTrigger::Rerun
            && let Some(due) = job.due_time_of(execution.id())
        {
            trigger = due.trigger();
        }
        if !trigger.is_requested() {
            return Self::Defaults;
        }
        let defaults = SpecReader::new(&job.spec).params().get().defaults();
        let mut values = inputs.params().clone();
        values.retain(|name, value| defaults.get(name) != Some(value));
        if values.is_empty() { Self::Defaults } else { Self::Other(Rc::new(values)) }
    }
}

/// What a change of the incidents depends on, beside the runs.
#[derive(Clone, Copy)]
pub(in crate::store) struct Context<'a> {
    pub(in crate::store) job: &'a Job,
    pub(in crate::store) record: Index,
    pub(in crate::store) wall: Wall,
    pub(in crate::store) last_success: Option<Wall>,
    /// Whether the cluster is below its limit of open incidents.
    pub(in crate::store) has_room: bool,
    /// False while the incidents are inherited from a history.
    pub(in crate::store) is_stored: bool,
    /// Whether the rules of [`Feature::NodeIncidents`](bellwether_job::Feature) apply.
    pub(in crate::store) has_node_rules: bool,
    /// The same for [`Feature::Steps`](bellwether_job::Feature).
    pub(in crate::store) has_steps: bool,
}

/// The nodes of the open incidents of a job, by their ids in these incidents.
pub(in crate::store) type IncidentNodes = BTreeMap<NodeId, IncidentNode>;

#[derive(Clone, Copy)]
pub(in crate::store) struct IncidentNode {
    /// The node that has its name now: itself, or another one after a reinstall.
    pub(super) successor: NodeId,
    /// Whether it still owes work of its own, which no success on other nodes replaces.
    pub(super) owes_work: bool,
    /// Whether it is not expected to return, so that any node may make up for its misses.
    pub(super) is_transient: bool,
}

impl Context<'_> {
    pub(in crate::store) fn end(&self, closure: Closure) -> IncidentEnd {
        IncidentEnd { record: self.record, at: self.wall, closure }
    }

    /// Whether a later success leaves such an incident open, as it does a miss with
    /// `catchup = all`: each due time then needs a success of its own.
    fn owes_each(&self, kind: IncidentKind, values: &WorkValues) -> bool {
        kind == IncidentKind::Missed
            && *values == WorkValues::Defaults
            && self.is_stored
            && self.job.catches_up_all()
            && rules::each_miss_is_owed()
    }

    fn is_overtaken(&self, execution: &Execution) -> bool {
        let Some(past) = &self.job.past else { return false };
        let is_older = if execution.trigger == FireTrigger::Rerun {
            execution.due_second() < past.judged_due
        } else {
            execution.group < past.judged
        };
        is_older && past.counts.status == Status::Success
    }
}

impl Incidents {
    /// Opens or extends an incident if the due times of `skip` are missed or lost.
    pub(in crate::store) fn note_skip(&mut self, skip: &Skip, cx: &Context<'_>) {
        let kind = match skip.reason.outcome() {
            FinalState::Lost => IncidentKind::Lost,
            FinalState::Missed => IncidentKind::Missed,
            _ => return,
        };
        let cause = Cause::Skip(skip.reason);
        let undone = Undone {
            kind,
            values: WorkValues::Defaults,
            node: if cx.job.facts.per_node { skip.node } else { None },
            occurrence: Occurrence { record: cx.record, at: cx.wall, due: skip.until, cause },
            since: cx.wall,
            due: range_of(skip),
            claim: cx.record,
            is_rerun: false,
            is_each_owed: cx.owes_each(kind, &WorkValues::Defaults),
            is_overtaken: false,
        };
        self.note(undone, cx);
    }

    /// Opens or extends an incident if the last attempt `execution` has left its work undone.
    pub(in crate::store) fn note_run(&mut self, execution: &Execution, cx: &Context<'_>) {
        let Some(ending) = execution.run.outcome() else { return };
        let Some(kind) = IncidentKind::of(&ending) else { return };
        let last = Execution { run: Run { retried: false, ..execution.run }, ..*execution };
        let cause = Cause::Run(Summary::new(&last, &ending));
        let at = if kind == IncidentKind::Missed { cx.wall } else { ending.finished };
        // A node may report late. Its incident must not seem older than the last message about the
        // alert, which could not name it.
        let is_further = cx.has_node_rules && cx.job.facts.per_node && self.streak().is_some();
        let due = execution.due_second();
        let values = WorkValues::of(cx.job, execution);
        let undone = Undone {
            kind,
            is_each_owed: cx.owes_each(kind, &values),
            values,
            node: if cx.job.facts.per_node { Some(execution.run.node) } else { None },
            occurrence: Occurrence { record: cx.record, at, due, cause },
            since: if is_further { cx.wall } else { at },
            due: DueRange::single(due),
            claim: execution.group,
            is_rerun: execution.trigger == FireTrigger::Rerun,
            is_overtaken: cx.is_overtaken(execution),
        };
        self.note(undone, cx);
    }

    fn note(&mut self, undone: Undone, cx: &Context<'_>) {
        // No message has named a mere refusal, so its incident must not seem older than the last.
        if cx.has_steps
            && let Ok(at) = self.position(&undone)
            && self.open[at].is_only_refusal()
        {
            self.open[at].since = undone.since;
        }
        self.add(undone, cx.has_room, cx.last_success);
    }

    /// Ends the incidents whose work the fire `group` of `due` has done. The fire must be over, so
    /// that an alert does not end while the failure moves to another node.
    pub(in crate::store) fn note_successes(
        &mut self,
        due: &DueTime<'_>,
        group: Index,
        nodes: &IncidentNodes,
        cx: &Context<'_>,
    ) {
        let Some(done) = DoneWork::of(due, group, nodes, cx) else { return };
        for incident in &mut self.open {
            if let Some(run) = done.run_for(incident) {
                let is_each_owed = cx.owes_each(incident.kind, &incident.values);
                let ends_all = !is_each_owed && done.follows(incident, cx.wall.second());
                if !ends_all
                    && done.may_be_lacked_by(incident)
                    && let Some(repeated) = done.repeated(incident.node)
                {
                    incident.make_up(repeated);
                }
                if ends_all || (is_each_owed && incident.lacking.is_empty()) {
                    incident.end = Some(cx.end(Closure::Recovered(run)));
                }
            } else if done.overtakes(incident) {
                incident.is_overtaken = true;
                // No scheduled run has these values, so one manual run with a wrong value would
                // otherwise keep the alert of the job open for ever.
                incident.holds_alert &= incident.values == WorkValues::Defaults;
            }
        }
        self.move_ended();
        self.end_streak_if_over(
            &cx.end(Closure::Recovered(done.moved_work.unwrap_or(done.last.id()))),
        );
    }
}

/// The run that an incident names if `last_attempt` has left its work undone. For a retry that
/// never started, this is the attempt before it. The incident does not wait for the other nodes of
/// the fire, which may take hours.
pub(in crate::store) fn undone_run(job: &Job, last_attempt: &Execution) -> Option<Execution> {
    let ending = last_attempt.run.outcome()?;
    // The call at the new time does this work.
    if last_attempt.run.killed == Killed::Withdrawn
        && ending.end != FinalState::Lost
        && job.is_postponed_from(last_attempt.due_second())
    {
        return None;
    }
    if !last_attempt.run.is_unstarted_retry() {
        return IncidentKind::of(&ending).map(|_| *last_attempt);
    }
    // The rerun does this work, and raises the incident if it fails.
    if ending.reason == Some(Reason::Rerun) {
        return None;
    }
    // The retry of a deleted job was called off on purpose if the job was ephemeral, or if the
    // retry was killed before its start.
    if job.deletion().is_some()
        && (job.facts.ends.is_ephemeral() || ending.reason == Some(Reason::Killed))
    {
        return None;
    }
    Some(job.attempt_before(last_attempt.id()).unwrap_or(*last_attempt))
}

fn range_of(skip: &Skip) -> DueRange {
    DueRange { first: skip.first, last: skip.until, count: skip.count, more: skip.more }
}

/// A fire that has succeeded, or had nothing to do, on at least one node.
struct DoneWork<'a> {
    cx: &'a Context<'a>,
    nodes: &'a IncidentNodes,
    due: &'a DueTime<'a>,
    /// The results of its due time, including those of other fires.
    results: BTreeMap<NodeId, (&'a Execution, Ending)>,
    /// The last of its runs that has succeeded, or else the last one that had nothing to do.
    last: &'a Execution,
    values: WorkValues,
    /// Whether it has succeeded, and its due time has failed nowhere.
    is_success: bool,
    /// Whether its due time has a missed run, unless the job has separate incidents for each node.
    has_miss: bool,
    /// The last success of its due time, if that has failed nowhere. It has done the work of the
    /// nodes that have found nothing to do.
    moved_work: Option<RunId>,
}

impl<'a> DoneWork<'a> {
    fn of(
        due: &'a DueTime<'a>,
        group: Index,
        nodes: &'a IncidentNodes,
        cx: &'a Context<'a>,
    ) -> Option<Self> {
        let done = due.results().filter(|(it, ending)| {
            it.group == group && ending.is_done() && ending.parent_result().is_none()
        });
        let (last, ending) = done.max_by_key(|(it, ending)| (!ending.is_idle(), it.run.record))?;
        let has_miss = due.results().any(|(_, ending)| ending.end == FinalState::Missed);
        let mut moved_work = None;
        if cx.has_node_rules && !due.has_error() && rules::moved_work_ends_failure() {
            let successes = due.results().filter(|(_, it)| it.end == FinalState::Succeeded);
            let newest = successes.max_by_key(|(it, _)| (it.group == group, it.run.record));
            moved_work = newest.map(|(execution, _)| execution.id());
        }
        Some(Self {
            cx,
            nodes,
            due,
            results: due.results().map(|(it, ending)| (it.run.node, (it, ending))).collect(),
            last,
            values: WorkValues::of(cx.job, last),
            is_success: ends_failure(&ending) && !due.has_error(),
            has_miss: has_miss && !cx.job.facts.per_node,
            moved_work,
        })
    }

    /// The run that has done the kind of work that `incident` lacks.
    fn run_for(&self, incident: &Incident) -> Option<RunId> {
        if !self.has_values_of(incident) {
            return None;
        }
        let is_miss = incident.is_unstarted();
        if let Some(node) = incident.node
            && rules::nodes_are_apart()
        {
            if let Some((execution, ending)) = self.results.get(&self.node_for(node)) {
                // Only a parent with nothing to do says that the work has moved to another node.
                if ending.parent_result().is_some_and(|result| result != ParentResult::Idle) {
                    return None;
                }
                let is_done = if is_miss { ending.is_done() } else { ends_failure(ending) };
                if is_done {
                    return (execution.group == self.last.group).then(|| execution.id());
                }
                // A waived run has not looked whether there is work.
                let has_no_work = ending.is_idle() && ending.reason != Some(Reason::Transient);
                return if has_no_work { self.moved_work } else { None };
            }
            if self.nodes.get(&node).is_some_and(|it| it.owes_work && !(is_miss && it.is_transient))
            {
                return None;
            }
        }
        // The incident has no node, or the job has gone on without that node.
        let is_done = if is_miss { !self.has_miss } else { self.is_success };
        is_done.then(|| self.last.id())
    }

    /// The node whose result counts for an incident of `node`.
    fn node_for(&self, node: NodeId) -> NodeId {
        match self.nodes.get(&node) {
            Some(known) if self.results.contains_key(&known.successor) => known.successor,
            Some(_) | None => node,
        }
    }

    /// Whether this fire has the values of `incident`. That keeps only those that differed from the
    /// defaults, and these may have changed since.
    fn has_values_of(&self, incident: &Incident) -> bool {
        if incident.values == self.values || !rules::values_are_apart() {
            return true;
        }
        if !self.cx.has_node_rules || !rules::values_outlast_defaults() {
            return false;
        }
        let is_its_rerun = self.due.executions().any(|it| Some(it.id()) == incident.last.run());
        match &incident.values {
            WorkValues::Defaults => is_its_rerun,
            WorkValues::Other(wanted) => is_its_rerun || self.has_defaults_except(wanted),
            WorkValues::Various => false,
        }
    }

    /// Whether this fire has the `wanted` values, and the defaults for all other parameters.
    fn has_defaults_except(&self, wanted: &Texts) -> bool {
        if let WorkValues::Other(own) = &self.values
            && own.keys().any(|name| !wanted.contains_key(name))
        {
            return false;
        }
        let Some(inputs) = self.cx.job.inputs(self.last.group) else { return false };
        wanted.iter().all(|(name, value)| inputs.params().get(name) == Some(value))
    }

    /// Whether this fire is newer than all due times of `incident`, or is a rerun of the newest.
    fn follows(&self, incident: &Incident, now: Second) -> bool {
        // A due time in the future was decided by a wrong clock.
        let newest = if incident.due.last > now { incident.last.due } else { incident.due.last };
        if self.last.trigger == FireTrigger::Rerun && rules::rerun_has_age_of_original() {
            return self.due.at >= newest;
        }
        // The older fires of that clock may end in any order.
        let newest = if self.cx.has_node_rules { incident.due.last } else { newest };
        self.last.group >= incident.newest_claim || self.due.at > newest
    }

    fn overtakes(&self, incident: &Incident) -> bool {
        self.is_success
            && self.values == WorkValues::Defaults
            && self.last.group > incident.newest_claim
    }

    /// False if `incident` has misses, and the due time of this fire is certainly none of them. Its
    /// second does not tell, because several fires of a child may share one.
    fn may_be_lacked_by(&self, incident: &Incident) -> bool {
        if !self.cx.has_steps || incident.kind != IncidentKind::Missed {
            return true;
        }
        let job = self.cx.job;
        let has_skip = self.due.skip.is_some_and(|RecordedSkip { skip, .. }| {
            skip.reason.outcome() != FinalState::Skipped
                && (incident.node.is_none() || incident.node == skip.node || !job.facts.per_node)
        });
        let is_missed = |execution: &Execution| {
            execution.run.outcome().is_some_and(|ending| ending.end == FinalState::Missed)
                && incident.node.is_none_or(|node| node == execution.run.node)
        };
        has_skip || job.may_lack_runs_of(self.due) || self.due.executions().any(is_missed)
    }

    /// The due times that this fire completes on `node`, if it is their first successful rerun.
    fn repeated(&self, node: Option<NodeId>) -> Option<DueRange> {
        if self.last.trigger != FireTrigger::Rerun {
            return None;
        }
        let node = node.map(|node| self.node_for(node));
        // By node: whether an earlier fire has done the work.
        let mut earlier = BTreeMap::<NodeId, bool>::new();
        for execution in self.due.executions().filter(|it| it.group < self.last.group) {
            if node.is_none_or(|node| node == execution.run.node) && !execution.run.retried {
                if self.is_owed_again(execution) {
                    earlier.clear();
                }
                *earlier.entry(execution.run.node).or_default() |= self.has_done(execution, node);
            }
        }
        let done_count = earlier.values().filter(|is_done| **is_done).count();
        let wanted = if node.is_some() || self.due.skip.is_some() { 1 } else { self.results.len() };
        if done_count >= wanted {
            return None;
        }
        match self.due.skip {
            // Skipped fires of a child have no due times of their own, so one rerun covers the
            // range.
            Some(entry) if entry.skip.parent.is_some() => Some(range_of(&entry.skip)),
            Some(_) | None => Some(DueRange::single(self.due.at)),
        }
    }

    /// Whether `run` is a missed rerun. Its incident lacks the due time even if that has succeeded
    /// before; but a skipped range is not extended by a due time that it contains.
    fn is_owed_again(&self, run: &Execution) -> bool {
        self.cx.has_node_rules
            && self.due.skip.is_none()
            && run.trigger == FireTrigger::Rerun
            && run.run.outcome().is_some_and(|ending| ending.end == FinalState::Missed)
    }

    /// Whether `run` has done the work on `node`. A run with nothing to do has not, if an earlier
    /// fire has ended with an error.
    fn has_done(&self, run: &Execution, node: Option<NodeId>) -> bool {
        let Some(ending) = run.run.outcome() else { return false };
        let is_earlier_error = |other: &Execution| {
            other.group < run.group
                && node.is_none_or(|node| node == other.run.node)
                && !other.run.retried
                && other.run.outcome().is_some_and(|it| it.is_error())
        };
        if ending.is_idle() {
            return !self.due.executions().any(is_earlier_error);
        }
        ending.is_done()
    }
}

fn ends_failure(ending: &Ending) -> bool {
    ending.end == FinalState::Succeeded || (ending.is_idle() && !rules::failure_needs_success())
}
