//! Reruns of a step after which a clean-up has run.
//!
//! Suppose `copy` fails between `mount` and `unmount`. A rerun of `copy` alone would copy an empty
//! directory, and succeed. So it is refused, and the remedy begins again with `mount`. Only a user
//! may decide to repeat that job, because it has succeeded.

use std::fmt;

use bellwether_api_types::clean_ups::{self, is_same_host};
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::store::{DueTime, Execution, FireTrigger, Job};

use crate::ApiView;

/// Most runs that a command names by their IDs.
const NAMED_MAX: usize = 8;

/// How to begin a chain again.
pub(super) struct Restart<'a> {
    /// The job with `parent_on = always` that has run.
    pub(super) clean_up: &'a str,
    /// The first job of the chain.
    first: &'a str,
    /// `None` if the caller may not know that job.
    pub(super) command: Option<String>,
}

impl<'a> Restart<'a> {
    /// `None` if the `runs` of `due` can be repeated without the steps before `job`.
    pub(super) fn of(
        view: &ApiView<'a>,
        job: &'a Job,
        due: &DueTime<'_>,
        runs: &[Execution],
    ) -> Option<Self> {
        let state = view.state;
        let first = state.ancestors(job).last()?;
        let mut undone = runs.to_vec();
        undone.retain(|it| it.run.outcome().is_some_and(|ending| !ending.is_done()));
        let clean_up = clean_ups::after(state, job, due, &undone)?;
        let clean_up = if view.scope.contains(clean_up) { &*clean_up.name } else { "a job" };
        let mut restart = Self { clean_up, first: &first.name, command: None };
        if view.scope.contains(first) {
            let time = job.due_for_children(due);
            restart.command = Some(command(view, job, time, &undone, first));
        }
        Some(restart)
    }
}

impl fmt::Display for Restart<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clean_up, first, command } = self;
        write!(out, "{clean_up} may have undone earlier steps")?;
        match command {
            Some(command) => write!(out, "; to begin with {first}: {command}"),
            None => Ok(()),
        }
    }
}

/// The command that repeats the job `first` wherever the `undone` runs of `job` need it.
fn command(view: &ApiView<'_>, job: &Job, time: Wall, undone: &[Execution], first: &Job) -> String {
    let anew = format!("bellwether run {}", first.name);
    let Some(original) = first.due_times().find(|it| first.due_for_children(it) == time) else {
        return anew;
    };
    let mut runs = Vec::from_iter(original.results().map(|(execution, _)| execution));
    let mut between = view.state.ancestors(job).filter(|above| above.id != first.id);
    if first.facts.per_node && job.runs_on_parent() && between.all(Job::runs_on_parent) {
        runs.retain(|run| undone.iter().any(|it| is_same_host(view.state, it, run)));
        runs.truncate(NAMED_MAX);
    } else if runs.len() > 1 {
        if original.trigger() == FireTrigger::Manual {
            return anew;
        }
        let at = format_utc(original.at.wall());
        return format!("bellwether rerun {} --all --at {at}", first.name);
    }
    let ids = Vec::from_iter(runs.iter().map(|run| execution_id(view.state, run.id())));
    if ids.is_empty() { anew } else { format!("bellwether rerun {}", ids.join(" ")) }
}
