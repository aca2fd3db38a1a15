//! Changes the incidents as records are applied, and limits those of all jobs together.
//!
//! Servers compare their snapshots, so incidents become part of the replicated state only when all
//! servers can read them. Until then, each server keeps its own incidents in memory, and nothing
//! else in the state may depend on them.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::{Feature, RunOn, Spec, SpecReader};

use super::list::{Incidents, JobIncidents};
use super::results::{Context, IncidentNode, IncidentNodes, undone_run};
use super::{
    Closure, ENDED_INCIDENTS_MAX, Incident, IncidentKind, OPEN_INCIDENTS_MAX, Removed, WorkValues,
};
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::{Ending, FinalState, Reason, Skip};
use crate::store::runs::due_times::DueTime;
use crate::store::runs::fires::{Execution, FireKind};
use crate::store::selection::has_node;
use crate::store::{State, StateChange, rules};

/// Counts the stored incidents of all jobs.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct IncidentTotals {
    open: usize,
    ended: usize,
    /// For each job, the record that has ended its oldest incident.
    oldest: BTreeSet<(Index, JobId)>,
}

impl IncidentTotals {
    pub(in crate::store) fn add(&mut self, job: &Job) {
        let Some(list) = job.stored_incidents() else { return };
        self.open += list.open.len();
        self.ended += list.ended.len();
        if let Some(record) = oldest_end(list) {
            self.oldest.insert((record, job.id));
        }
    }

    pub(in crate::store) fn remove(&mut self, job: &Job) {
        let Some(list) = job.stored_incidents() else { return };
        self.open -= list.open.len();
        self.ended -= list.ended.len();
        if let Some(record) = oldest_end(list) {
            self.oldest.remove(&(record, job.id));
        }
    }
}

fn oldest_end(list: &Incidents) -> Option<Index> {
    Some(list.ended.first()?.end.as_ref()?.record)
}

impl Job {
    /// The incidents of the job.
    pub fn incidents(&self) -> &Incidents {
        self.past.as_ref().map_or(Incidents::NONE, |past| past.incidents.get())
    }

    /// The open incidents that need attention: none while the job is disabled.
    pub fn active_incidents(&self) -> &[Incident] {
        if self.facts.disabled { &[] } else { self.incidents().open() }
    }

    /// The range of skips that contains the last due time of `incident`, if its work had no
    /// process.
    pub fn skip_of(&self, incident: &Incident) -> Option<&RecordedSkip> {
        if !incident.is_unstarted() {
            return None;
        }
        self.skips().rfind(|RecordedSkip { skip, .. }| {
            skip.reason.outcome() != FinalState::Skipped
                && (skip.first..=skip.until).contains(&incident.last.due)
        })
    }

    /// Whether somebody has acknowledged all that a rerun of `due` would repeat, or else all that
    /// it has left undone.
    pub fn is_acknowledged(&self, due: &DueTime<'_>) -> bool {
        let has_lacking = due.results().any(|(_, ending)| self.needs_rerun(&ending));
        let counts = |ending: &Ending| {
            if has_lacking { self.needs_rerun(ending) } else { IncidentKind::of(ending).is_some() }
        };
        let mut undone = due.results().filter(|(_, ending)| counts(ending)).peekable();
        if undone.peek().is_some() {
            return undone.all(|(execution, _)| self.is_run_acknowledged(execution));
        }
        due.skip.is_some_and(|entry| {
            self.incidents().is_acknowledged_on(entry.skip.node, due.at, entry.index)
        })
    }

    /// Whether somebody has acknowledged the work that `execution` has left undone.
    pub(crate) fn is_run_acknowledged(&self, execution: &Execution) -> bool {
        let node = Some(execution.run.node);
        self.incidents().is_acknowledged_on(node, execution.due_second(), execution.end_record())
    }

    /// The runs that wait in a queue to catch up what a node has missed. An acknowledgement cancels
    /// them.
    pub fn queued_catchups(&self) -> impl Iterator<Item = Execution> + '_ {
        let catchups = self.open_fires().filter(|fire| fire.kind == FireKind::NodeCatchup);
        let runs = catchups.flat_map(|fire| fire.executions());
        runs.filter(|execution| execution.run.is_queued() && !execution.run.is_retry())
    }

    pub(in crate::store) fn stored_incidents(&self) -> Option<&Incidents> {
        self.past.as_ref()?.incidents.stored()
    }
}

impl State {
    /// The jobs whose incidents the newest record may have changed.
    pub fn changed_incidents(&self) -> impl Iterator<Item = JobId> + '_ {
        self.events.changed_incidents.iter().copied()
    }

    /// The runs that were lost earlier, and whose retry the newest record has called off.
    pub fn unretried_losses(&self) -> &[(JobId, Execution)] {
        &self.events.unretried_losses
    }

    /// Opens or extends an incident if `execution`, a last attempt, has left its work undone.
    pub(in crate::store) fn note_attempt(&mut self, id: JobId, execution: &Execution, wall: Wall) {
        if let Some(job) = self.job_or_deleted(id)
            && let Some(undone) = undone_run(job, execution)
        {
            self.change_incidents(id, wall, |list, cx| list.note_run(&undone, cx));
            self.end_postponed_misses(id, wall);
            if undone.run.record < self.applying()
                && undone.run.outcome().is_some_and(|ending| ending.end == FinalState::Lost)
            {
                self.events.unretried_losses.push((id, undone));
            }
        }
    }

    pub(in crate::store) fn note_skipped(&mut self, skip: &Skip, wall: Wall) {
        if skip.reason.outcome() != FinalState::Skipped {
            self.change_incidents(skip.job, wall, |list, cx| list.note_skip(skip, cx));
        }
    }

    /// Ends the incidents whose work the fire `group` has done, if that fire is over and still in
    /// the history.
    pub(in crate::store) fn note_successes(&mut self, id: JobId, group: Index, wall: Wall) {
        let nodes = self.incident_nodes(id);
        self.change_incidents(id, wall, |list, cx| {
            let due = cx.job.ended_due_time_of(group).or_else(|| cx.job.rerun_part(group));
            if let Some(due) = due {
                list.note_successes(&due, group, &nodes, cx);
            }
        });
    }

    /// What has become of the nodes of the open incidents. The older rules know none of this.
    fn incident_nodes(&self, id: JobId) -> IncidentNodes {
        let mut nodes = IncidentNodes::new();
        let Some(job) = self.job_or_deleted(id) else { return nodes };
        if !job.facts.per_node || !self.has_node_rules() {
            return nodes;
        }
        let Ok(spec) = Spec::from_bytes(&job.spec) else { return nodes };
        let above = self.job_for_all_nodes_above(job);
        for node in job.incidents().open().iter().filter_map(|incident| incident.node) {
            let successor = self.successor(node);
            // A child goes where its parent goes, so it comes back only to some nodes.
            let is_wanted = spec.run_on != RunOn::Parent
                || self.is_drained(successor)
                || above.as_ref().is_some_and(|above| has_node(self, above, successor));
            let owes_work = is_wanted
                && has_node(self, &spec, successor)
                && rules::absent_node_keeps_incident();
            let is_transient = self.is_transient(successor);
            nodes.insert(node, IncidentNode { successor, owes_work, is_transient });
        }
        nodes
    }

    /// The job that chooses the nodes of the child `job`, if it runs on all of its own.
    pub(crate) fn job_for_all_nodes_above(&self, job: &Job) -> Option<Spec> {
        let first = self.ancestors(job).find(|above| !above.runs_on_parent())?;
        if !first.facts.per_node || !self.has_steps(self.applying()) {
            return None;
        }
        Spec::from_bytes(&first.spec).ok()
    }

    fn has_node_rules(&self) -> bool {
        self.stores_incidents && self.supports(Feature::NodeIncidents)
    }

    /// Ends the open incidents of the job for which `is_gone` is true.
    pub(in crate::store) fn end_incidents(
        &mut self,
        id: JobId,
        removed: Removed,
        wall: Wall,
        is_gone: impl Fn(&Incident) -> bool,
    ) {
        if self.job_or_deleted(id).is_some_and(|job| job.incidents().open.iter().any(&is_gone)) {
            self.change_incidents(id, wall, |list, cx| {
                list.end(&cx.end(Closure::Gone(removed)), is_gone);
            });
        }
    }

    /// Ends the incidents of a node that is being removed. Three kinds stay open: that of a run
    /// which the removal makes `lost`, because somebody must check its effects; those of a job that
    /// has run on no other node, or has last found nothing to do there; and a miss of a transient
    /// worker, because no node has done that work. All stay open if this is only the old entry of a
    /// host that was reinstalled.
    pub(in crate::store) fn end_incidents_of_node(
        &mut self,
        node: NodeId,
        was_transient: bool,
        wall: Wall,
    ) {
        let has_node_rules = self.has_node_rules();
        let is_reinstalled = has_node_rules && !was_transient && self.successor(node) != node;
        if is_reinstalled || !rules::incidents_go_with_node() {
            return;
        }
        let mut entries = BTreeSet::from([node]);
        if has_node_rules && let Some(name) = self.last_name(node) {
            entries.extend(self.nodes_named(name).filter(|it| self.member(*it).is_none()));
        }
        let is_gone = |incident: &Incident| {
            if incident.node.is_none_or(|own| !entries.contains(&own)) {
                return false;
            }
            if incident.is_unstarted() {
                return !was_transient;
            }
            let ending = incident.last.execution().and_then(|execution| execution.run.outcome());
            ending.is_none_or(|it| it.reason != Some(Reason::NodeRemoved))
        };
        let affected = self.jobs().filter(|job| job.incidents().open.iter().any(is_gone));
        let has_steps = self.has_steps(self.applying());
        let shared = affected.filter(|job| {
            let others = job.newest_executions().filter(|it| !entries.contains(&it.run.node));
            let mut others = others.peekable();
            let Some(newest) = others.peek().map(|it| it.group) else { return false };
            let is_idle = |it: Execution| it.run.outcome().is_some_and(|ending| ending.is_idle());
            !(has_steps && others.take_while(|it| it.group == newest).all(is_idle))
        });
        for id in shared.map(|job| job.id).collect::<Vec<_>>() {
            self.end_incidents(id, Removed::Node, wall, is_gone);
            self.miss_barriers(id, wall);
        }
    }

    /// Ends the misses of a one-off job that was rescheduled to a time in the future. This is also
    /// needed after a run has ended: one that was waiting for its node is missed only after the
    /// change.
    pub(in crate::store) fn end_postponed_misses(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id).filter(|job| !job.incidents().open.is_empty()) else { return };
        if one_off_time(&job.timing.schedule).is_none_or(|at| at <= wall.second()) {
            return;
        }
        let former: Vec<Second> =
            job.revisions().iter().filter_map(|it| one_off_time(&it.timing.schedule)).collect();
        self.end_incidents(id, Removed::Time, wall, |incident| {
            incident.kind == IncidentKind::Missed && former.contains(&incident.due.last)
        });
    }

    /// Ends the incidents with a parameter that the job no longer has.
    pub(in crate::store) fn end_incidents_of_params(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id).filter(|job| !job.incidents().open.is_empty()) else { return };
        let params = SpecReader::new(&job.spec).params().get().0;
        self.end_incidents(id, Removed::Parameter, wall, |incident| match &incident.values {
            WorkValues::Defaults => false,
            WorkValues::Other(values) => values.keys().any(|name| !params.contains_key(name)),
            WorkValues::Various => params.is_empty(),
        });
    }

    /// Whether an acknowledgement for the node `only`, or else for all, concerns `node`.
    pub fn is_acknowledged_node(&self, only: Option<NodeId>, node: Option<NodeId>) -> bool {
        only.is_none_or(|only| node.is_some_and(|node| self.is_same_node(node, only)))
    }

    /// Ends the incidents that the job had after the record `seen`: those of the node `only`, or
    /// else all.
    pub(in crate::store) fn acknowledge(
        &mut self,
        id: JobId,
        only: Option<NodeId>,
        seen: Index,
        reason: &str,
        wall: Wall,
    ) -> StateChange {
        if !self.stores_incidents {
            return StateChange::Void(Some(id));
        }
        let Some(job) = self.job(id) else {
            return StateChange::Void(Some(id));
        };
        let mut cancelled: Vec<RunId> = job.queued_catchups().map(|it| it.id()).collect();
        cancelled.retain(|run| self.is_acknowledged_node(only, Some(run.node)));
        let mut nodes = BTreeSet::from_iter(job.incidents().open().iter().map(|it| it.node));
        nodes.retain(|node| self.is_acknowledged_node(only, *node));
        let mut named = Vec::new();
        if only.is_some() && self.supports(Feature::UndoneWork) {
            named.extend(nodes.iter().flatten());
        }
        let closure = Closure::Acknowledged { author: self.events.actor(), reason: reason.into() };
        self.change_incidents(id, wall, |list, cx| {
            let keeps_gaps = cx.has_node_rules && rules::acknowledged_ranges_are_apart();
            let is_meant = |it: &Incident| it.opened <= seen && nodes.contains(&it.node);
            list.acknowledge(&cx.end(closure), keeps_gaps, named, is_meant);
        });
        let skipped = Ending::decided(FinalState::Skipped, Reason::Killed, wall);
        self.end_queued(cancelled, skipped, self.applying(), wall);
        StateChange::Silenced(id)
    }

    /// Notes that somebody kills a run of the job. The stage of a one-off job shows that anyway.
    pub(in crate::store) fn note_kill(&mut self, id: JobId, wall: Wall) {
        let is_recurring = |job: &Job| one_off_time(&job.timing.schedule).is_none();
        if self.stores_incidents
            && self.supports(Feature::UndoneWork)
            && self.job(id).is_some_and(is_recurring)
        {
            self.change_incidents(id, wall, |list, cx| {
                list.added.first_kill.get_or_insert(cx.record);
            });
        }
    }

    /// The last step of each record.
    pub(in crate::store) fn complete_incidents(&mut self, wall: Wall) {
        if !self.stores_incidents && self.supports(Feature::Incidents) {
            self.stores_incidents = true;
            self.inherit_all_incidents(wall);
        }
        while self.incident_totals.ended > ENDED_INCIDENTS_MAX
            && let Some(&(_, id)) = self.incident_totals.oldest.first()
        {
            self.change_incidents(id, wall, |list, _| {
                list.ended.remove(0);
                list.ended.shrink_to_fit();
            });
        }
    }

    pub(in crate::store) fn change_incidents(
        &mut self,
        id: JobId,
        wall: Wall,
        change: impl FnOnce(&mut Incidents, &Context<'_>),
    ) {
        // Older data has none. `complete_incidents` finds them in the histories at the upgrade.
        if !self.stores_incidents {
            return;
        }
        self.save_before(id);
        let record = self.applying();
        let has_node_rules = self.has_node_rules();
        let has_steps = self.has_steps(record);
        let has_room = self.incident_totals.open < OPEN_INCIDENTS_MAX;
        let is_deleted = !self.jobs.contains_key(&id);
        let Some(job) = self.jobs.get_mut(&id).or(self.deleted.get_mut(&id)) else { return };
        self.incident_totals.remove(job);
        let mut list = job.past_mut().incidents.take();
        let last_success = job.counts().last_success;
        let cx = Context {
            job,
            record,
            wall,
            last_success,
            has_room,
            is_stored: true,
            has_node_rules,
            has_steps,
        };
        change(&mut list, &cx);
        if is_deleted {
            list.end(&cx.end(Closure::Gone(Removed::Job)), |_| true);
        }
        job.past_mut().incidents = JobIncidents::new(list);
        self.incident_totals.add(job);
        self.events.changed_incidents.insert(id);
    }

    pub(in crate::store) fn check_incidents(&self) {
        let mut totals = IncidentTotals::default();
        for job in self.jobs().chain(self.deleted_jobs()) {
            assert!(job.incidents().is_sound(), "invariant: incidents are in order, and limited");
            totals.add(job);
        }
        assert_eq!(totals, self.incident_totals, "invariant: incidents are counted");
    }
}
