//! Decides whether a clean-up stands between a step and its rerun.
//!
//! Suppose `copy` fails between `mount` and `unmount`. Once `unmount` has run, a rerun of `copy`
//! alone would copy an empty directory. The API refuses that rerun, and an alert does not suggest
//! it.

use bellwether_base::time::Wall;
use bellwether_job::ParentOn;
use bellwether_scheduler::store::{DueTime, Execution, Job, ParentResult, State};

/// The clean-up that has followed one of the `undone` runs of `due`.
pub fn after<'a>(
    state: &'a State,
    job: &Job,
    due: &DueTime<'_>,
    undone: &[Execution],
) -> Option<&'a Job> {
    let time = job.due_for_children(due);
    below(state, job).into_iter().find(|it| has_followed(state, it, time, undone))
}

/// Whether the results of `due` start a clean-up. It will have run when an alert is read.
pub fn is_coming(state: &State, job: &Job, due: &DueTime<'_>) -> bool {
    due.results().any(|(_, ending)| ParentResult::of(&ending).starts(ParentOn::Always))
        && below(state, job).iter().any(|it| !it.facts.disabled)
}

/// Whether two runs are on one host, even if that was reinstalled between them.
pub fn is_same_host(state: &State, one: &Execution, other: &Execution) -> bool {
    state.successor(one.run.node) == state.successor(other.run.node)
}

/// The jobs that may undo the steps before `job`. The first job of a chain has no such steps.
fn below<'a>(state: &'a State, job: &Job) -> Vec<&'a Job> {
    if job.timing.parent.is_empty() {
        return Vec::new();
    }
    let all = state.descendants(job.id).into_iter().filter_map(|id| state.job(id));
    all.filter(|it| it.parent_on() == ParentOn::Always).collect()
}

/// Whether `clean_up` has started after one of the `undone` runs in the chain of `time`.
fn has_followed(state: &State, clean_up: &Job, time: Wall, undone: &[Execution]) -> bool {
    let Some(due) = clean_up.due_times().find(|due| clean_up.parent_due_of(due) == Some(time))
    else {
        return false;
    };
    let mut started = due.executions().filter(|it| {
        it.run.outcome().map_or(!it.run.awaits_parent(), |ending| ending.end.may_have_started())
    });
    let is_per_host = clean_up.runs_on_parent() && clean_up.facts.per_node;
    started.any(|own| undone.iter().any(|it| !is_per_host || is_same_host(state, own, it)))
}
