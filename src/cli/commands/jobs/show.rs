//! `bellwether job show` and `job export`: print jobs as a job file has them.

use std::process::ExitCode;

use bellwether_api_types::types::{Job, JobStateName};
use bellwether_job::format::shown::ShownJob;

use super::edit::as_file;
use super::list::{STATE_FIELDS, job_row, last_outcome, stage_clause};
use crate::client::failure::Failure;
use crate::client::job_path;
use crate::commands::common::selection;
use crate::commands::common::states::{Detail, clause};
use crate::commands::common::times::{period, until};
use crate::context::CliContext;
use crate::format::table::{Format, copy, each};

/// Shows jobs as a file would have them, and their state in comments.
pub(crate) fn show(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let names = selection::to_read(cx)?;
    if names.is_empty() {
        return Err(selection::missing(cx));
    }
    for name in names {
        if Format::of(cx) == Format::Json {
            copy(cx, cx.client.open(&job_path(&name))?)?;
            continue;
        }
        let (job, definition) = cx.client.job_with_definition(&name)?;
        let Job {
            states, last_outcome: last, next_run, stage, stage_text, standing_problems, ..
        } = cx
            .client
            .get(&format!("{}?fields={STATE_FIELDS},standing_problems", job_path(&name)))?;
        let job = Job { states, last_outcome: last, next_run, stage, stage_text, ..job };
        let [.., next, last] = job_row(cx, &job);
        let mut lines = as_file(cx, &definition) + &format!("# next run: {next}\n");
        let mut outcome = last_outcome(&job);
        let mut states = String::new();
        for state in job.states.iter().flatten().filter(|it| !it.state.is(JobStateName::Silenced)) {
            let clause = clause(cx, &name, state, Detail::Reason);
            let is_last = job.last_outcome.as_ref().is_some_and(|last| {
                state.state.is(JobStateName::Failing) && last.execution_id == state.execution_id
            });
            if is_last {
                outcome = clause;
            } else {
                states += &format!("# state: {clause}\n");
            }
        }
        if !last.is_empty() {
            lines += &format!("# last run: {last}, {}\n", cx.marked(&outcome));
        }
        lines.extend(stage_clause(&job).map(|clause| format!("# stage: {clause}\n")));
        lines += &states;
        for problem in standing_problems {
            lines += &format!("# standing problem: {}\n", problem.message);
        }
        if let Some(silence) = &job.totals.silence {
            lines +=
                &format!("# silenced{} by {}\n", until(cx, Some(silence.until)), silence.author);
        }
        for silence in &job.totals.planned_silences {
            lines += &format!("# silence planned{} by {}\n", period(cx, silence), silence.author);
        }
        lines.extend(job.totals.warnings.iter().map(|warning| format!("# warning: {warning}\n")));
        cx.print(lines.as_bytes())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the selected jobs, or all, as a file of jobs.
pub(crate) fn export(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let mut print = |ShownJob(job)| cx.print((as_file(cx, &job) + "\n").as_bytes());
    match selection::to_read(cx)?.as_slice() {
        [] => each(cx.client.open("/v1/jobs")?, &mut print)?,
        names => {
            for name in names {
                print(ShownJob(cx.client.job_with_definition(name)?.1))?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}
