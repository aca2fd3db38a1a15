//! Plans one rerun: what it repeats, where it starts, or why it cannot. The routes ask this for a
//! request, and the remedies before they recommend one.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::RunId;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;
use bellwether_job::Executor;
use bellwether_job::fields::http::DEFAULT_TIMEOUT;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::schedule::{
    RERUNS_MAX, Repeated, Rerun, Unsuccessful, after_parent, is_open, wanted_nodes,
};
use bellwether_scheduler::store::{
    Claim, DueTime, Execution, FireTrigger, Incident, IncidentKind, Job, Reason,
};

use super::clean_ups::Restart;
use crate::ApiView;
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::control::trigger::{claim_rerun, is_reachable};
use crate::jobs::read::state::last_entry;
use crate::jobs::stored::stored_spec;
use crate::runs::dropped;
use crate::runs::history::id_of;
use crate::runs::render::HistoryEntry;
use crate::types::{ExecutionState, FailedDueTime, JsonStr};

/// Well above the lease of an order, after which a node that is cut off starts no run.
const START_MARGIN: Duration = Duration::from_mins(1);

/// What a rerun is to do.
pub(super) struct Work {
    /// The results whose place it takes.
    pub(super) repeated: Repeated,
    /// Whether it does the whole work of their due time, on all nodes.
    is_whole: bool,
}

impl Work {
    pub(super) fn whole(due: &DueTime<'_>) -> Self {
        Self { repeated: Repeated::all(due), is_whole: true }
    }

    pub(super) fn only(repeated: Repeated) -> Self {
        Self { repeated, is_whole: false }
    }

    /// What a rerun that names only `job` repeats of `due`.
    pub(super) fn of_job(job: &Job, due: &DueTime<'_>) -> Self {
        let mut work = Self::only(Unsuccessful::of(job, due).lacking);
        work.keep_last_failures(job);
        work
    }

    /// The due time of `original`, and its work: on its node, and wherever else it lacks a success.
    /// `owner` has `original` in its history; it is `job`, or a deleted job of that name.
    pub(super) fn of_execution<'a>(
        view: &ApiView<'a>,
        job: &'a Job,
        owner: &'a Job,
        mut original: HistoryEntry<'a>,
    ) -> (DueTime<'a>, Self) {
        let at = original.due_time();
        // The history turns a missed run into a skip. A rerun of the run itself would count as
        // another due time, and leave the job late.
        if let HistoryEntry::Run(run) = original
            && let Some(kept) = owner.incidents().all().find(|it| it.last.run() == Some(run.id()))
        {
            original = last_entry(owner, kept).unwrap_or(original);
        }
        let due = match original {
            HistoryEntry::Run(run) => Some(dropped::due_time_of(owner, &run)),
            HistoryEntry::Skip(index, ..) => {
                let is_meant = |due: &DueTime<'_>| due.skip.is_some_and(|it| it.index == index);
                let named = after_parent(job).find(is_meant);
                named.or_else(|| view.past().due_times(job, &(at..=at), 1).remove(&at))
            }
        };
        let due = at_rerun(view, job, due.unwrap_or_else(|| DueTime::new(at, None)));
        let due = view.state.independent_part(job, &due).unwrap_or(due);
        let mut repeated = Unsuccessful::of(job, &due).lacking;
        if job.facts.per_node || repeated.is_empty() {
            match original {
                HistoryEntry::Run(run) => repeated.runs.push(run),
                HistoryEntry::Skip(..) => repeated.is_skip = true,
            }
        }
        (due, Self::only(repeated))
    }

    pub(super) fn rerun(&self, view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Rerun {
        Rerun::of(view.state, job, due, &self.repeated, self.is_whole)
    }

    /// What must be repeated instead, because a clean-up has followed this work.
    pub(super) fn restart<'a>(
        &self,
        view: &ApiView<'a>,
        job: &'a Job,
        due: &DueTime<'_>,
    ) -> Option<Restart<'a>> {
        if self.is_whole { None } else { Restart::of(view, job, due, &self.repeated.runs) }
    }

    /// The claim of this work.
    ///
    /// # Errors
    /// Whatever refuses the rerun. `force` overrides a pause, a lost run that may be alive, and a
    /// clean-up.
    pub(super) fn claim(
        &self,
        view: &ApiView<'_>,
        job: &Job,
        due: &DueTime<'_>,
        force: bool,
    ) -> Result<Claim, ApiError> {
        let refused =
            |message: String| ApiError::new(ErrorCode::Overlap, message).of_job(&*job.name);
        if is_open(job, due) {
            return Err(still_open(job, due));
        }
        if job.open_reruns().count() >= RERUNS_MAX {
            return Err(refused(format!("{RERUNS_MAX} reruns are open, which is the limit")));
        }
        let may_be_alive = |run: &&Execution| {
            view.state.lost_run(run.id()).is_some() && !is_expired_call(view, job, run)
        };
        if !force && let Some(lost) = self.repeated.runs.iter().find(may_be_alive) {
            let lost = execution_id(view.state, lost.id());
            let message = format!("the run {lost} is lost, and may still be running");
            return Err(refused(message).with_remedy(Remedy::Force));
        }
        if !force && let Some(restart) = self.restart(view, job, due) {
            return Err(refused(restart.to_string()).with_remedy(Remedy::Force));
        }
        let rerun = self.rerun(view, job, due);
        let mut claim = claim_rerun(view, job, force, due, &rerun)?;
        let runs = &self.repeated.runs;
        // Nobody knows any more on which other nodes it has succeeded, so none may stand in.
        if job.facts.per_node && runs.first().is_some_and(|run| dropped::is_dropped(job, run.id()))
        {
            let nodes: BTreeSet<_> =
                runs.iter().map(|it| view.state.successor(it.run.node)).collect();
            claim.targets.retain(|node| nodes.contains(node));
            if claim.targets.is_empty() {
                let message = "the node of that run is no longer a node of the job";
                return Err(ApiError::new(ErrorCode::NoNode, message).of_job(&*job.name));
            }
        }
        if view.state.repeats_open_run(&claim) {
            return Err(still_open(job, due));
        }
        if let Some(node) = view.state.node_with_open_parent(job, &claim) {
            let name = view.state.last_name(node).unwrap_or_default();
            return Err(refused(format!("its parent_job has not ended on {name} yet")));
        }
        if let Some(retry) = self.stranded_retry(view, job, &claim) {
            let message = format!(
                "a rerun would replace the retry {}, but cannot start all its work now, because a \
                 node is drained or does not work; the retry goes on by itself",
                execution_id(view.state, retry)
            );
            return Err(ApiError::new(ErrorCode::NoNode, message).of_job(&*job.name));
        }
        Ok(claim)
    }

    /// A waiting retry that `claim` would end without taking over its work.
    fn stranded_retry(&self, view: &ApiView<'_>, job: &Job, claim: &Claim) -> Option<RunId> {
        if is_injected(InjectedFault::RerunHidesRetry) {
            return None;
        }
        let state = view.state;
        let mut ready = claim.targets.clone();
        ready.retain(|&it| is_reachable(view, it) && !state.is_drained(it) && !state.is_unable(it));
        let mut retries = state.retries_replaced_by(claim).into_iter();
        if job.facts.per_node {
            return retries.find(|retry| !ready.contains(&state.successor(retry.node)));
        }
        // Any node may do the work of a retry, so only the number tells.
        let wanted = self.repeated.runs.len().min(wanted_nodes(&stored_spec(job).ok()?));
        if ready.len() < wanted { retries.min_by_key(|it| ready.contains(&it.node)) } else { None }
    }

    /// Leaves out the nodes on which `due` is done by now. Returns whether any work is left.
    pub(super) fn keep_undone(&mut self, due: &DueTime<'_>) -> bool {
        let is_done_on = |node| due.results().any(|(it, end)| it.run.node == node && end.is_done());
        self.repeated.runs.retain(|execution| !is_done_on(execution.run.node));
        !due.is_done() && !self.repeated.is_empty()
    }

    /// Leaves out the nodes on which a retry has begun. Returns whether that was all the work.
    pub(super) fn leave_to_retries(&mut self, view: &ApiView<'_>, job: &Job) -> bool {
        let has_begun = |it: &Execution| {
            (it.run.is_open() && !it.run.is_waiting_retry())
                || view.state.owed_retry(it.id()).is_some()
        };
        let had_runs = !self.repeated.runs.is_empty();
        self.repeated.runs.retain(|failed| {
            let Some(fire) = view.state.fire(job.id, failed.group) else { return true };
            !fire.executions().any(|it| it.run.node == failed.run.node && has_begun(&it))
        });
        had_runs && self.repeated.is_empty()
    }

    /// Leaves out the nodes that have failed again or recovered since, unless there are no others.
    pub(super) fn keep_last_failures(&mut self, job: &Job) {
        let runs = &mut self.repeated.runs;
        if runs.iter().any(|run| !is_earlier_failure(job, run)) {
            runs.retain(|run| !is_earlier_failure(job, run));
        }
    }
}

/// Whether `run` has failed, and no incident of its node needs a success for its due time.
fn is_earlier_failure(job: &Job, run: &Execution) -> bool {
    let kind = run.run.outcome().as_ref().and_then(IncidentKind::of);
    let is_retry = |it: Execution| it.run.node == run.run.node && it.run.is_waiting_retry();
    let has_retry =
        job.open_fires().any(|it| it.group == run.group && it.executions().any(is_retry));
    if !job.facts.per_node || kind != Some(IncidentKind::Failed) || has_retry {
        return false;
    }
    let due = run.due_second();
    let needs_it = |incident: &Incident| match incident.kind {
        _ if incident.node.is_some_and(|node| node != run.run.node) => false,
        IncidentKind::Failed => incident.due.last == due,
        // A miss stays one when its rerun has failed.
        IncidentKind::Missed => run.trigger == FireTrigger::Rerun && incident.due.contains(due),
        IncidentKind::Lost => false,
    };
    !job.incidents().open().iter().any(needs_it)
}

pub(super) fn still_open(job: &Job, due: &DueTime<'_>) -> ApiError {
    let message = format!("a run for the due time {} is still open", shown(due.at));
    ApiError::new(ErrorCode::Overlap, message).of_job(&*job.name)
}

/// `due` as a rerun that names it finds it: the rerun takes the place of its waiting retries, and
/// does not wait for other nodes.
pub(super) fn at_rerun<'a>(view: &ApiView<'_>, job: &Job, due: DueTime<'a>) -> DueTime<'a> {
    let closed = job.without_waiting_retries(&due, view.now.wall);
    closed.or_else(|| view.state.part_to_rerun(job, &due)).unwrap_or(due)
}

/// Whether the `lost` run is an HTTP request that has timed out, however late it has started.
fn is_expired_call(view: &ApiView<'_>, job: &Job, lost: &Execution) -> bool {
    let Some(ending) = lost.run.outcome() else { return false };
    let Ok(spec) = stored_spec(job) else { return false };
    let had_this_definition = job.version < lost.group.0;
    let longest = START_MARGIN + spec.timeout.unwrap_or(DEFAULT_TIMEOUT) + spec.kill_grace;
    // The leader has waited that long before it has given up a callback on an unreachable node.
    let was_awaited = spec.is_callback() && ending.reason == Some(Reason::Unreachable);
    had_this_definition
        && spec.executor == Executor::Http
        && (was_awaited || ending.finished + longest < view.now.wall)
}

/// The due times in `range` that may need a rerun, each once, oldest first.
pub(super) fn candidates<'a>(
    view: &ApiView<'a>,
    job: &'a Job,
    range: &RangeInclusive<Second>,
) -> Vec<DueTime<'a>> {
    let mut all = Vec::from_iter(view.past().due_times(job, range, RERUNS_MAX + 1).into_values());
    all.retain(|due| due.trigger() != FireTrigger::Manual || due.is_open());
    // A child job can have several due times in one second.
    let identity = |due: &DueTime<'_>| (due.at, job.parent_due_of(due), job.original_of(due));
    let mut known: BTreeSet<_> = all.iter().map(identity).collect();
    for due in after_parent(job) {
        if range.contains(&due.at) && known.insert(identity(&due)) {
            all.push(due);
        }
    }
    for due in &mut all {
        if due.trigger() != FireTrigger::Manual
            && let Some(part) = view.state.part_to_rerun(job, due)
            && job.without_waiting_retries(due, view.now.wall).is_none()
        {
            *due = part;
        }
    }
    all.stable_sort_by_key(identity);
    all
}

pub(super) fn add_left_out(
    view: &ApiView<'_>,
    job: &Job,
    due: &DueTime<'_>,
    work: &Work,
    names: &mut Vec<JsonStr<'static>>,
) {
    let Ok(spec) = stored_spec(job) else { return };
    let rerun = work.rerun(view, job, due);
    for node in rerun.left_out_nodes(view.state, job, &spec, due.at) {
        // Only its runs still have the name of a removed node.
        let name = match work.repeated.runs.iter().find(|execution| execution.run.node == node) {
            Some(execution) => node_name(view.state, execution.id()).into_owned(),
            None => view.state.member(node).map(|it| it.name.to_string()).unwrap_or_default(),
        };
        if !names.iter().any(|known| known.raw() == name) {
            names.push(name.into());
        }
    }
}

pub(super) fn listed(view: &ApiView<'_>, at: Second, shown: &HistoryEntry<'_>) -> FailedDueTime {
    let state = if let HistoryEntry::Run(execution) = shown
        && let Some(ending) = execution.run.outcome()
    {
        ExecutionState::Ended(ending.end)
    } else {
        shown.state(view)
    };
    FailedDueTime {
        scheduled_for: at.wall(),
        state: state.into(),
        execution_id: id_of(view, shown).into(),
    }
}

pub(super) fn shown(at: Second) -> String {
    format_utc(at.wall())
}
