//! The runs that the history has dropped, and that an incident still keeps.

use bellwether_base::ident::RunId;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::store::{DueRun, DueTime, Execution, Incident, Job, Role};

use crate::{ApiError, ApiView, ErrorCode};

/// The run `id`, if it is the last one of an incident.
pub(super) fn find(view: &ApiView<'_>, job: &Job, id: &str) -> Option<Execution> {
    let incident = job.incidents().all().find(|it| has_id(view, it.last.run(), id))?;
    incident.last.execution()
}

/// The error for the first run of an incident, which its alert has named.
pub(super) fn refer_to_last(view: &ApiView<'_>, job: &Job, id: &str) -> Option<ApiError> {
    let incident = job.incidents().all().find(|it| has_id(view, it.first_run, id))?;
    let last = execution_id(view.state, incident.last.run()?);
    let message = format!("the run {id} is no longer kept; the last one of its incident is {last}");
    Some(ApiError::new(ErrorCode::NotFound, message))
}

pub(crate) fn is_dropped(job: &Job, run: RunId) -> bool {
    job.execution(run).is_none() && job.incidents().execution(run).is_some()
}

/// Whether the history lacks the run or the skip with which `incident` began.
pub(crate) fn lacks_first(job: &Job, incident: &Incident) -> bool {
    if incident.first_run.is_some_and(|run| job.execution(run).is_some()) {
        return false;
    }
    // The history turns a missed run into a skip.
    let mut ranges = job.skips().map(|entry| entry.skip.first..=entry.skip.until);
    !incident.is_unstarted() || !ranges.any(|range| range.contains(&incident.due.first))
}

pub(crate) fn has_id(view: &ApiView<'_>, run: Option<RunId>, id: &str) -> bool {
    let group = id.split('-').next().and_then(|group| group.parse().ok());
    run.is_some_and(|run| group == Some(run.group.0) && execution_id(view.state, run) == id)
}

/// The due time of `run`. If the history lacks it, its results are `run` and those of the same
/// fire that open incidents keep.
pub(crate) fn due_time_of<'a>(job: &'a Job, run: &Execution) -> DueTime<'a> {
    if let Some(due) = job.due_time_of(run.id()) {
        return due;
    }
    let kept = job.incidents().open().iter().filter_map(|incident| incident.last.execution());
    let others = kept.filter(|other| other.group == run.group && other.id() != run.id());
    let mut due = DueTime::new(run.due_second(), None);
    for execution in others.chain([*run]) {
        due.runs.push(DueRun { execution, role: Role::Result });
    }
    due.runs.sort_unstable_by_key(|run| run.execution.id());
    due
}
