//! Decides which commands `status`, `why`, the mails and the dashboard recommend for undone work.
//!
//! A rerun is recommended only if the planner accepts it, and one of its nodes can start it. None
//! overrides a pause, which is somebody's decision. Nor is one recommended for a one-off job that
//! somebody has moved to a later time, because its work would then be done twice.

use std::collections::BTreeSet;

use bellwether_api_types::execution::other_values;
use bellwether_api_types::steps::is_of_stopped_roll;
use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::NodeId;
use bellwether_job::SpecReader;
use bellwether_job::fields::value::Texts;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::schedule::{
    RERUNS_MAX, RecentRuns, Repeated, Unsuccessful, is_open, next_of_second,
};
use bellwether_scheduler::store::{
    Claim, DueTime, Execution, FireTrigger, IncidentKind, Job, WorkValues,
};

use super::clean_ups::Restart;
use super::planner::{Work, shown};
use super::undone;
use crate::ApiView;
use crate::jobs::control::trigger::{claim_manually, is_reachable, lacks_node};
use crate::jobs::read::stage;
use crate::jobs::stored::stored_spec;
use crate::runs::dropped::{due_time_of, is_dropped};
use crate::runs::render::HistoryEntry;
use crate::types::{JobRemedy, RemedyKind};

/// Most runs of a job, and most drained nodes, that are examined for a remedy of their own.
const EACH_MAX: usize = 3;

/// What gets the work of one due time done.
pub(crate) enum NextStep {
    /// This command.
    Rerun(String),
    /// The end of the drain of this node.
    Undrain(String),
}

/// The remedies for the open incidents of `job`.
pub(crate) fn of_job(view: &ApiView<'_>, job: &Job) -> Vec<JobRemedy> {
    let mut remedies = Vec::new();
    let mut add = |kind: RemedyKind, purpose: String, command: String| {
        remedies.push(JobRemedy::new(kind, purpose, command));
    };
    let name = &job.name;
    if can_rerun_undone(view, job) {
        add(RemedyKind::Rerun, "To repeat the work".into(), format!("bellwether rerun {name}"));
    } else if let Some(restart) = restart_of_undone(view, job)
        && let Some(command) = restart.command
    {
        let purpose = format!("To begin again, since {} has cleaned up", restart.clean_up);
        add(RemedyKind::Run, purpose, command);
    } else if may_have_moved(view, job) {
        let purpose = "If another node has taken over the work".into();
        add(RemedyKind::Run, purpose, format!("bellwether run {name}"));
    }
    let lost = job.incidents().open().iter().filter(|it| it.kind == IncidentKind::Lost);
    for run in lost.filter_map(|incident| incident.last.execution()).take(EACH_MAX) {
        let command = format!("bellwether rerun {}", execution_id(view.state, run.id()));
        if can_rerun(view, job, &run) {
            add(RemedyKind::RerunLost, "If the lost run has not done its work".into(), command);
        } else if view.state.paused().is_none()
            && starts_again(view, job, &run, true)
            && !has_cleaned_up(view, job, &run)
        {
            let purpose = "If the lost run has ended without doing its work".into();
            add(RemedyKind::RerunLost, purpose, command + " --force");
        }
    }
    for (node, is_drained) in nodes_apart(view, job) {
        if is_drained {
            let purpose = match job.rolling() {
                Some(_) => format!("To rerun it on {node}, first"),
                None => format!("To let {node} run it again"),
            };
            add(RemedyKind::Undrain, purpose, format!("bellwether node undrain {node}"));
        }
        let command = format!("bellwether ack {name} --node {node} --reason TEXT");
        add(RemedyKind::AcknowledgeNode, format!("Only for {node}"), command);
    }
    remedies
}

/// The nodes with an incident that need a remedy of their own, and whether they are drained: the
/// drained ones, or else the newest of several.
fn nodes_apart<'a>(view: &ApiView<'a>, job: &Job) -> Vec<(&'a str, bool)> {
    let state = view.state;
    let mut all = BTreeSet::new();
    let mut drained = BTreeSet::new();
    let mut newest = None;
    for incident in job.incidents().open() {
        let Some(node) = incident.node else { continue };
        let Some(name) = state.last_name(node) else { continue };
        if !is_of_stopped_roll(incident) {
            all.insert(name);
            newest = newest.max(Some((incident.opened, name)));
        }
        if state.is_drained(state.successor(node)) {
            drained.insert(name);
        }
    }
    match newest {
        Some((_, name)) if drained.is_empty() && all.len() > 1 => vec![(name, false)],
        Some(_) | None => drained.into_iter().take(EACH_MAX).map(|name| (name, true)).collect(),
    }
}

/// The next step for `due`, if any helps now.
pub(crate) fn of_due_time(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Option<NextStep> {
    let needs_id = |run: &Execution| {
        due.trigger() == FireTrigger::Manual
            || is_dropped(job, run.id())
            || !other_values(job, run).is_empty()
    };
    let (due, work, selection) = match due.worst() {
        Some((run, _)) if needs_id(run) => {
            let (due, work) = Work::of_execution(view, job, job, HistoryEntry::Run(*run));
            (due, work, execution_id(view.state, run.id()))
        }
        Some(_) | None => {
            let found = view.past().due_times(job, &(due.at..=due.at), 1).remove(&due.at)?;
            let named = next_of_second(job, due.at).unwrap_or(found);
            let work = Work::only(Repeated::named(job, &named));
            (named, work, format!("{} --at {}", job.name, shown(due.at)))
        }
    };
    let spec = stored_spec(job).ok()?;
    let left_out = work.rerun(view, job, &due).left_out_nodes(view.state, job, &spec, due.at);
    if let Some(drained) = left_out.into_iter().find(|node| view.state.is_drained(*node)) {
        return Some(NextStep::Undrain(view.state.last_name(drained)?.to_owned()));
    }
    if view.state.paused().is_none()
        && let Some(restart) = work.restart(view, job, &due)
    {
        return restart.command.map(NextStep::Rerun);
    }
    if work.repeated.is_empty() || !starts(view, job, &due, &work, false) {
        return None;
    }
    Some(NextStep::Rerun(format!("bellwether rerun {selection}")))
}

/// The ID of the run of `due` whose kill makes `job` late, if that run can be repeated.
pub(crate) fn killed_run(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Option<String> {
    let (run, _) = due.worst().filter(|(_, ending)| ending.is_killed_on_request())?;
    let is_undone = !due.is_open()
        && due.trigger() != FireTrigger::Manual
        && RecentRuns::of(job).has_owed_kill();
    if is_undone && can_rerun(view, job, run) {
        Some(execution_id(view.state, run.id()))
    } else {
        None
    }
}

/// Whether a rerun that names `run` would be accepted, and has a node that works.
pub fn can_rerun(view: &ApiView<'_>, job: &Job, run: &Execution) -> bool {
    starts_again(view, job, run, false)
}

fn starts_again(view: &ApiView<'_>, job: &Job, run: &Execution, force: bool) -> bool {
    let (due, work) = Work::of_execution(view, job, job, HistoryEntry::Run(*run));
    starts(view, job, &due, &work, force)
}

/// Whether a clean-up has followed `run`. `--force` would then start it without the steps before.
fn has_cleaned_up(view: &ApiView<'_>, job: &Job, run: &Execution) -> bool {
    let (due, work) = Work::of_execution(view, job, job, HistoryEntry::Run(*run));
    work.restart(view, job, &due).is_some()
}

fn starts(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>, work: &Work, force: bool) -> bool {
    work.claim(view, job, due, force).is_ok_and(|claim| is_useful(view, job, due, &claim))
        || is_injected(InjectedFault::RemedyIsUnchecked)
}

/// Whether a rerun that names only `job` would start some work, and be refused none.
fn can_rerun_undone(view: &ApiView<'_>, job: &Job) -> bool {
    let mut planned = BTreeSet::new();
    let mut starts_any = false;
    let mut wanted = undone::wanted(view, job);
    wanted.retain(|due| !is_open(job, due));
    for due in wanted.iter().take(RERUNS_MAX).rev() {
        let work = Work::of_job(job, due);
        let rerun = work.rerun(view, job, due);
        // Most due times lack the same nodes, and the newest one stands for them.
        if work.repeated.is_empty() || planned.contains(&rerun) {
            continue;
        }
        if let Ok(claim) = work.claim(view, job, due, false) {
            starts_any |= is_useful(view, job, due, &claim);
        } else if !lacks_node(view, job, &rerun) {
            return false;
        }
        planned.insert(rerun);
    }
    starts_any && undone::repetition(view, job, &wanted).is_none()
}

/// How to repeat the newest undone work of `job`, if a clean-up has followed it.
fn restart_of_undone<'a>(view: &ApiView<'a>, job: &'a Job) -> Option<Restart<'a>> {
    if view.state.paused().is_some() || view.state.child_count(&job.name) == 0 {
        return None;
    }
    let due = undone::wanted(view, job).into_iter().rfind(|due| !is_open(job, due))?;
    Work::of_job(job, &due).restart(view, job, &due)
}

/// Whether a clean-up has followed `due`, so that a rerun of `job` alone is refused.
pub(crate) fn must_begin_again(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> bool {
    Work::only(Unsuccessful::of(job, due).lacking).restart(view, job, due).is_some()
}

fn is_useful(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>, claim: &Claim) -> bool {
    has_working_node(view, due, claim) && stage::coming_time(view, job).is_none()
}

fn has_working_node(view: &ApiView<'_>, due: &DueTime<'_>, claim: &Claim) -> bool {
    claim.targets.iter().any(|&node| {
        let is_able = !view.state.is_drained(node) && !view.state.is_stuck(node);
        is_able && is_reachable(view, node) && !has_skipped_rerun(due, node)
    })
}

/// Whether the last rerun of `due` on `node` has found nothing to do, as on a former primary.
fn has_skipped_rerun(due: &DueTime<'_>, node: NodeId) -> bool {
    let last = due.executions().filter(|it| it.run.node == node).last();
    last.is_some_and(|it| {
        it.trigger == FireTrigger::Rerun && it.run.outcome().is_some_and(|ending| ending.is_idle())
    })
}

/// Whether a node skips the rerun of its failure, and a manual run would start on others too.
fn may_have_moved(view: &ApiView<'_>, job: &Job) -> bool {
    let open = job.incidents().open().iter().filter(|it| it.values == WorkValues::Defaults);
    let mut runs = open.filter_map(|incident| incident.last.execution()).take(EACH_MAX);
    !SpecReader::new(&job.spec).skip_codes().is_default()
        && runs.any(|run| has_skipped_rerun(&due_time_of(job, &run), run.run.node))
        && claim_manually(view, job, false, Texts::new()).is_ok_and(|it| it.targets.len() > 1)
}
