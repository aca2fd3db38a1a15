//! Derives from the responses of an older agent what a current agent reports by itself.

use std::collections::BTreeMap;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{
    ConsequenceKind, Execution, ExecutionState, FailedDueTime, Job, JobProblems, JobState,
    JobStateName, JsonStr, Keyword, RerunPlan, Summary, UndoneDueTime, UndoneWork,
};
use bellwether_cron::civil;
use bellwether_scheduler::store::FinalState;

use crate::client::failure::Failure;
use crate::client::{Request, in_path, job_path};
use crate::commands::runs::lookup::run_with_id;
use crate::context::Context;

/// An agent of version 0.4 or older has only the states: the last failure, or else the misses.
pub(crate) fn undone_of_older_agent(cx: &Context<'_>, name: &str) -> Result<UndoneWork, Failure> {
    let path = job_path(name);
    let job = match cx.client.get(&format!("{path}?fields=states,last_outcome")) {
        Err(failure) if failure.is(ErrorCode::BadQuery) => Job::default(),
        job => job?,
    };
    let state = |name| job.states.iter().flatten().find(|it| it.state.is(name));
    let last = job.last_outcome.as_ref().map(|it| it.execution_id.clone());
    let id = state(JobStateName::Failing).map(|it| it.execution_id.clone()).or(last);
    let mut undone = UndoneWork::default();
    if let Some(run) = run_with_id(cx, id.unwrap_or_default().raw())?
        && let Some(ExecutionState::Ended(FinalState::Failed | FinalState::TimedOut)) =
            run.state.known()
    {
        let Execution { scheduled_for, state, id: execution_id, params, .. } = run;
        undone.due_times.push(UndoneDueTime { scheduled_for, state, execution_id, params });
    } else if let Some(first) = state(JobStateName::Missed).and_then(|it| it.first_scheduled_for) {
        let since = in_path(&civil::format_utc(first));
        let plan: RerunPlan = cx.client.get(&format!("{path}/rerun?since={since}"))?;
        undone.more = plan.more;
        for FailedDueTime { scheduled_for, state, .. } in plan.due_times {
            if state.is(ExecutionState::Ended(FinalState::Missed)) {
                undone.due_times.push(UndoneDueTime { scheduled_for, state, ..Default::default() });
            }
        }
    }
    Ok(undone)
}

/// An agent of version 0.5 or older tells only in a dry run that a miss may be done already.
pub(crate) fn repetition_of_older_agent(
    cx: &Context<'_>,
    name: &str,
    undone: &UndoneWork,
) -> Option<JsonStr<'static>> {
    let missed = ExecutionState::Ended(FinalState::Missed);
    let newest = undone.due_times.iter().rfind(|due| due.state.is(missed))?;
    let at = in_path(&civil::format_utc(newest.scheduled_for));
    let rerun = Request::post(&format!("{}/rerun?at={at}", job_path(name)));
    Some(cx.client.foresee(rerun, ConsequenceKind::Repeat).first()?.text.clone())
}

/// An agent of version 0.2 or older has no states, but its lists name the jobs.
pub(crate) fn named_by_older_agent(summary: &Summary<'_>) -> Vec<JobProblems> {
    let mut jobs = BTreeMap::new();
    for run in &summary.unstarted.0 {
        jobs.insert(run.job_name.to_string(), (run.state.to_string(), run.reason.to_string()));
    }
    for job in &summary.attention {
        let what = if job.failing_since.is_some() { "failed" } else { "late or long" };
        jobs.insert(job.job_name.to_string(), (what.into(), String::new()));
    }
    for job in &summary.blocked {
        jobs.insert(job.job_name.to_string(), ("blocked".into(), job.reason.to_string()));
    }
    let mut problems = Vec::new();
    for (name, (word, reason)) in jobs {
        let state = Keyword::Unknown(word.into());
        let states = vec![JobState { state, reason: reason.into(), ..JobState::default() }];
        problems.push(JobProblems { job_name: name.into(), states, ..JobProblems::default() });
    }
    problems
}
