//! Sends a lost callback again when its node has returned, and has never started it.
//!
//! A worker that loses its power is still given calls for a few seconds. They are given up as lost,
//! because they may have arrived. Only that node can tell that they have not. The journal has no
//! record for its word, so the call stays lost if the leader dies before it has claimed the rerun.

use bellwether_base::ident::RunId;
use bellwether_base::time::Wall;
use bellwether_cron::one_off_time;
use bellwether_job::Spec;

use crate::schedule::unsent::Tries;
use crate::store::{DueTime, Execution, IncidentKind, Job, Reason};

/// The due time of `job` with those of its `unstarted` runs that are to be repeated `now`.
pub(super) fn owed<'a>(
    job: &'a Job,
    spec: &Spec,
    unstarted: &[RunId],
    now: Wall,
) -> Option<(DueTime<'a>, Vec<Execution>)> {
    // A run that a user has started may be doing the work.
    if !spec.is_callback()
        || job.open_fires().next().is_some()
        || spec.expires_at.is_some_and(|expires| expires <= now)
    {
        return None;
    }
    let at = one_off_time(&spec.schedule)?;
    let due = job
        .due_times()
        .find(|due| due.at == at && unstarted.iter().any(|&run| due.rests_on(run)))?;
    let mut runs = Vec::new();
    for (run, ending) in due.results().filter(|(run, _)| unstarted.contains(&run.id())) {
        // Only the wait for an unreachable node outlasts the order, which a user may give up early.
        let has_expired_order = ending.reason == Some(Reason::Unreachable);
        if has_expired_order
            && is_undone(job, run)
            && Tries::of(spec, run, ending.started).go_on(now)
        {
            runs.push(*run);
        }
    }
    if runs.is_empty() { None } else { Some((due, runs)) }
}

/// Whether neither an acknowledgement nor a success has ended the incident of the lost `run`.
fn is_undone(job: &Job, run: &Execution) -> bool {
    let mut open = job.incidents().open().iter();
    open.any(|it| it.kind == IncidentKind::Lost && it.last.run() == Some(run.id()))
}
