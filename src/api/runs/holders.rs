//! Names the runs that hold a lock.

use bellwether_base::ident::RunId;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::store::{Job, State};

use crate::ApiView;

/// Most holders that a message names.
const NAMED_MAX: usize = 3;
/// How a message names a job outside the scope.
pub(crate) const HIDDEN: &str = "a job that is not yours";

/// The job of an open run, which may be deleted.
pub(crate) fn job_of(state: &State, run: RunId) -> Option<&Job> {
    state.job_or_deleted(state.open_run(run)?)
}

/// The clause that names the receiver that `run` waits for, or its lock and the holders; `None` if
/// it waits for neither.
pub(crate) fn awaited(view: &ApiView<'_>, run: RunId) -> Option<String> {
    if let Some(receiver) = view.awaited_receiver(run) {
        let limit = view.settings.callbacks_max;
        return Some(format!("it waits for {receiver}, which has reached max-callbacks = {limit}"));
    }
    let (name, holders) = view.state.awaited_lock(run)?;
    let holders = holders.take(NAMED_MAX + 1).map(|run| (job_of(view.state, run), run));
    let mut names: Vec<String> = holders.map(|(job, run)| holder_name(view, job, run)).collect();
    if let Some(last) = names.get_mut(NAMED_MAX) {
        "and others".clone_into(last);
    }
    Some(format!("it waits for the lock {name}, held by {}", names.join(", ")))
}

/// How a message names the `run` of `job` that holds or held a lock.
pub(crate) fn holder_name(view: &ApiView<'_>, job: Option<&Job>, run: RunId) -> String {
    match job.filter(|job| view.scope.contains(job)) {
        Some(job) => format!("{} (run {})", job.name, execution_id(view.state, run)),
        None => HIDDEN.to_owned(),
    }
}
