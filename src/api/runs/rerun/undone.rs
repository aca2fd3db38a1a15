//! Decides what a rerun repeats that names only its job: the last failure of each open incident,
//! the missed due times, and the newest due time whose retry waits. The earlier failures are only
//! offered, because a frequent job may have hundreds. A roll resumes only its newest due time.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api_types::execution::other_values;
use bellwether_base::ident::Index;
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_scheduler::schedule::{RERUNS_MAX, Unsuccessful, is_open};
use bellwether_scheduler::store::{
    DueTime, Execution, FinalState, FireTrigger, FirstDecision, Incident, IncidentKind, Job,
    WorkValues,
};

use super::planner::{Work, add_left_out, at_rerun, candidates, listed};
use crate::ApiView;
use crate::jobs::control::trigger::lacks_node;
use crate::jobs::dry_run::effect::why_twice;
use crate::jobs::read::state::last_entry;
use crate::runs::dropped::due_time_of;
use crate::runs::outcomes::decisive;
use crate::runs::render::HistoryEntry;
use crate::types::{ExecutionState, FailedDueTime, UndoneDueTime, UndoneWork};

/// Most runs that are listed because a user must name them.
const DOUBTFUL_MAX: usize = 10;
/// Most due times that are examined: as many as may have an open rerun, and as many further ones.
const EXAMINED_MAX: usize = 2 * RERUNS_MAX;

pub(super) fn of(view: &ApiView<'_>, job: &Job) -> UndoneWork {
    let mut undone = UndoneWork { doubtful: doubtful(view, job), ..UndoneWork::default() };
    let misses = lacking(view, job, IncidentKind::Missed);
    for incident in job.incidents().open() {
        match incident.kind {
            IncidentKind::Failed => undone.failures = undone.failures.max(incident.count()),
            IncidentKind::Missed => undone.incomplete |= has_dropped(job, incident, &misses),
            IncidentKind::Lost => {}
        }
    }
    let wanted = with_last_runs(view, job, misses);
    let known: BTreeSet<_> = wanted.iter().map(|due| identity(job, due)).collect();
    let room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
    undone.repetition = Some(repetition(view, job, &wanted).unwrap_or_default().into());
    undone.more = wanted.len() > EXAMINED_MAX;
    for due in wanted.iter().take(EXAMINED_MAX) {
        if is_open(job, due) {
            undone.open += 1;
        } else if undone.due_times.len() < room {
            add(view, job, due, &mut undone);
        } else {
            undone.more = true;
        }
    }
    let mut earlier = lacking(view, job, IncidentKind::Failed);
    earlier.retain(|due| !known.contains(&identity(job, due)) && !is_open(job, due));
    earlier.truncate(room - undone.due_times.len());
    undone.earlier = earlier.iter().filter_map(|due| item(view, job, due)).collect();
    undone
}

/// The due times that a rerun of `job` repeats, unless they are open or have no node; oldest first.
pub(super) fn wanted<'a>(view: &ApiView<'a>, job: &'a Job) -> Vec<DueTime<'a>> {
    with_last_runs(view, job, lacking(view, job, IncidentKind::Missed))
}

/// Why the newest miss that a rerun takes of `wanted` may be done already. That refuses the rerun.
pub(super) fn repetition(view: &ApiView<'_>, job: &Job, wanted: &[DueTime<'_>]) -> Option<String> {
    let taken = Vec::from_iter(wanted.iter().filter(|due| !is_open(job, due)).take(RERUNS_MAX));
    for due in taken.into_iter().rev().filter(|due| is_listed_as_missed(view, job, due)) {
        let work = Work::of_job(job, due);
        if !work.repeated.is_empty() && !lacks_node(view, job, &work.rerun(view, job, due)) {
            return why_twice(view, job, &work.claim(view, job, due, false).ok()?);
        }
    }
    None
}

fn with_last_runs<'a>(
    view: &ApiView<'_>,
    job: &'a Job,
    misses: Vec<DueTime<'a>>,
) -> Vec<DueTime<'a>> {
    // Reruns wait for each other, also during a backoff. So older retries go on by themselves.
    let mut retried = of_waiting_retries(job);
    let mut wanted = Vec::new();
    for due in of_last_runs(job).into_iter().chain(misses).chain(retried.pop()) {
        wanted.push(at_rerun(view, job, due));
    }
    wanted.extend(retried);
    let mut known = BTreeSet::new();
    wanted.retain(|due| known.insert(identity(job, due)));
    wanted.stable_sort_by_key(|due| identity(job, due));
    // A roll that has stopped three nights in a row must not restart each host three times.
    if job.rolling().is_some() && !job.catches_up_all() {
        let newest = wanted.iter().rfind(|due| !job.is_other_work(due)).map(|due| due.at);
        wanted.retain(|due| job.is_other_work(due) || Some(due.at) == newest);
    }
    wanted
}

fn identity(job: &Job, due: &DueTime<'_>) -> (Second, Option<Wall>, FirstDecision, Option<Index>) {
    match job.original_of(due) {
        // A fire that only an incident keeps is the same due time as its reruns in the history.
        original @ FirstDecision::Fire(_) => (due.at, None, original, None),
        original => {
            let first_run = due.first_execution().map(|execution| execution.group);
            (due.at, job.parent_due_of(due), original, first_run)
        }
    }
}

/// The due times of the last runs of the open incidents, except of lost ones; the newest run first.
fn of_last_runs(job: &Job) -> Vec<DueTime<'_>> {
    let mut runs = BTreeMap::<Index, Execution>::new();
    for incident in job.incidents().open().iter().filter(|it| it.kind != IncidentKind::Lost) {
        if let Some(HistoryEntry::Run(run)) = last_entry(job, incident) {
            let run = newer_failure(job, incident).unwrap_or(run);
            runs.insert(run.group, run);
        }
    }
    runs.values().take(EXAMINED_MAX + 1).rev().map(|run| due_time_of(job, run)).collect()
}

/// The due times that are open only because retries wait, in order of claim.
fn of_waiting_retries(job: &Job) -> Vec<DueTime<'_>> {
    let fires = job.open_fires().filter(|fire| fire.has_only_waiting_retries());
    let runs = fires.filter_map(|fire| fire.executions().find(|it| it.run.is_waiting_retry()));
    let runs = Vec::from_iter(runs);
    let newest = &runs[runs.len().saturating_sub(RERUNS_MAX)..];
    newest.iter().map(|run| due_time_of(job, run)).collect()
}

/// The failure of the newest due time of `incident`, if the rerun of an older one has failed since.
/// Only a success of the newest ends the incident.
fn newer_failure(job: &Job, incident: &Incident) -> Option<Execution> {
    if incident.kind != IncidentKind::Failed || incident.last.due == incident.due.last {
        return None;
    }
    job.newest_executions().find(|it| {
        it.due_second() == incident.due.last
            && incident.node.is_none_or(|node| node == it.run.node)
            && it.run.outcome().is_some_and(|ending| job.needs_rerun(&ending))
            && WorkValues::of(job, it) == incident.values
    })
}

/// The due times of the schedule that the open incidents of this `kind` lack, oldest first.
fn lacking<'a>(view: &ApiView<'a>, job: &'a Job, kind: IncidentKind) -> Vec<DueTime<'a>> {
    let mut incidents = Vec::from_iter(job.incidents().open());
    incidents.retain(|it| it.kind == kind && it.values == WorkValues::Defaults);
    let Some(first) = incidents.iter().map(|it| it.due.first).min() else { return Vec::new() };
    let last = incidents.iter().map(|it| it.due.last).max().unwrap_or(first);
    let mut found = candidates(view, job, &(first..=last));
    found.retain(|due| is_lacked_by(&incidents, job, due));
    found
}

/// Whether `incident` has due times of the schedule that the history no longer has.
fn has_dropped(job: &Job, incident: &Incident, kept: &[DueTime<'_>]) -> bool {
    let is_manual = incident.last.execution().is_some_and(|last| {
        last.trigger == FireTrigger::Manual
            || job.due_time_of(last.id()).is_some_and(|due| due.trigger() == FireTrigger::Manual)
    });
    let own = kept.iter().filter(|due| incident.due.contains(due.at));
    let count: usize = own.map(|due| due.count.max(1) as usize).sum();
    // A due time lacks nothing until its runs on the other nodes have ended.
    let open = job.open_fires().filter(|fire| !fire.is_rerun());
    let open = open.map(|fire| fire.due.unwrap_or(fire.claimed.second()));
    let count = count + open.filter(|due| incident.due.contains(*due)).count();
    let is_last_dropped = incident.last.run().is_some_and(|run| job.execution(run).is_none());
    let has_only_last = is_last_dropped && job.skip_of(incident).is_none();
    incident.values == WorkValues::Defaults
        && !is_manual
        && count + usize::from(has_only_last) < RERUNS_MAX.min(incident.count() as usize)
}

/// Whether `due` has work of the schedule that belongs to one of the `incidents`.
fn is_lacked_by(incidents: &[&Incident], job: &Job, due: &DueTime<'_>) -> bool {
    let lacking = Unsuccessful::of(job, due).lacking;
    let endings = lacking.runs.iter().filter_map(|execution| execution.run.outcome());
    let mut kinds: BTreeSet<_> = endings.filter_map(|ending| IncidentKind::of(&ending)).collect();
    // A miss stays one when its rerun has failed.
    if lacking.is_skip || (!lacking.is_empty() && due.reruns() > 0) {
        kinds.insert(IncidentKind::Missed);
    }
    let has_other_values = |run: &Execution| !other_values(job, run).is_empty();
    due.trigger() != FireTrigger::Manual
        && incidents.iter().any(|it| it.due.contains(due.at) && kinds.contains(&it.kind))
        && !job.is_acknowledged(due)
        && !due.first_execution().is_some_and(has_other_values)
}

fn add(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>, undone: &mut UndoneWork) {
    let work = Work::of_job(job, due);
    if work.repeated.is_empty() {
        return;
    }
    add_left_out(view, job, due, &work, &mut undone.left_out_nodes);
    if lacks_node(view, job, &work.rerun(view, job, due)) {
        undone.without_node += 1;
    } else {
        undone.due_times.extend(item(view, job, due));
    }
}

fn is_listed_as_missed(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> bool {
    item(view, job, due).is_some_and(|it| it.state.is(ExecutionState::Ended(FinalState::Missed)))
}

fn item(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Option<UndoneDueTime> {
    let repeated = Work::of_job(job, due).repeated;
    let run = repeated.runs.first();
    let shown = run.copied().map(HistoryEntry::Run).or_else(|| decisive(due))?;
    let FailedDueTime { scheduled_for, state, execution_id } = listed(view, due.at, &shown);
    let mut item = UndoneDueTime { scheduled_for, state, ..UndoneDueTime::default() };
    if let Some(run) = run {
        item.execution_id = execution_id;
        item.params = other_values(job, run);
        item.earlier_failures = repeated != Unsuccessful::of(job, due).lacking;
    }
    Some(item)
}

/// The lost runs, which may have done their work; and the last run if a user has killed it.
fn doubtful(view: &ApiView<'_>, job: &Job) -> Vec<FailedDueTime> {
    let lost = job.incidents().open().iter().filter(|it| it.kind == IncidentKind::Lost);
    let mut entries = Vec::from_iter(lost.filter_map(|it| last_entry(job, it)).take(DOUBTFUL_MAX));
    if let Some(due) = job.ended_due_times().next()
        && let Some((run, ending)) = due.worst()
        && ending.is_killed_on_request()
    {
        entries.push(HistoryEntry::Run(*run));
    }
    entries.iter().map(|shown| listed(view, shown.due_time(), shown)).collect()
}
