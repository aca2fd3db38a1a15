//! `bellwether output`: shows what a run has printed.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};
use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::ExecutionState::Ended;
use bellwether_api_types::types::JobStateName;
use bellwether_base::text::escape_control;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::store::FinalState::{Failed, TimedOut};

use super::follow::{Detach, ExitWith, copy_from, exit_code, follow_run, incomplete};
use super::lookup::{Execution, last_attempts, run_with_id, runs_of, waits};
use crate::client::failure::Failure;
use crate::client::{in_path, job_path};
use crate::commands::common::groups;
use crate::commands::common::states::word_of_run;
use crate::context::CliContext;
use crate::format::table::is_unstarted;
use crate::terminal::Content;

/// Largest `--tail`.
const TAIL_MAX: u64 = 1_000_000;

/// Shows what a run has printed.
pub(crate) fn output(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let tail = cx.line.number("tail", TAIL_MAX).map_err(Failure::usage)?;
    let named = run_named(cx, cx.line.arg(0))?;
    let path = job_path(named.job_name.raw());
    let id = named.id.to_string();
    if waits(&named) || is_unstarted(&named) {
        log::info!("{id} is {}: {}", word_of_run(cx, &named), named.reason);
    }
    let run = format!("{path}/executions/{}", in_path(&id));
    match print_output(cx, &path, &id, tail) {
        Err(failure) if failure.is(ErrorCode::Unreachable) && named.output_bytes > 0 => {
            let kept: Execution = cx.client.get(&run)?;
            let end = kept.output.raw().as_bytes();
            let start = tail.map_or(Ok(0), |lines| tail_offset(end, lines)).map_err(incomplete)?;
            cx.print_as(Content::Coloured, &end[start as usize..])?;
            cx.out.borrow_mut().finish().map_err(Failure::write)?;
            let message = format!("only the end is kept here; {}", failure.message);
            Err(Failure::new(failure.code, message))
        }
        other => other,
    }
}

fn print_output(
    cx: &CliContext<'_>,
    path: &str,
    id: &str,
    tail: Option<u64>,
) -> Result<ExitCode, Failure> {
    let run = format!("{path}/executions/{}", in_path(id));
    let open = || cx.client.open(&format!("{run}/output"));
    let mut offset = match tail {
        Some(lines) => tail_offset(open()?.body, lines).map_err(incomplete)?,
        None => 0,
    };
    let exit_with = if cx.line.has("exit-code") { ExitWith::Run } else { ExitWith::Command };
    if cx.line.has("follow") {
        Detach::new().is_at(id);
        let ended = follow_run(cx, path, id, offset, exit_with)?;
        let code = if exit_with == ExitWith::Run { exit_code(&ended) } else { 0 };
        return Ok(ExitCode::from(code));
    }
    copy_from(cx, open()?, &mut offset)?;
    let code = if exit_with == ExitWith::Run {
        exit_code(&cx.client.get(&format!("{run}?output_size_limit=0"))?)
    } else {
        0
    };
    Ok(ExitCode::from(code))
}

/// Where the last `lines` lines of `output` begin. Only offsets are kept, as a line can be huge.
fn tail_offset(output: impl Read, lines: u64) -> io::Result<u64> {
    let mut output = BufReader::new(output);
    let mut starts = VecDeque::new();
    let mut offset = 0;
    while let length @ 1.. = output.skip_until(b'\n')? {
        if starts.len() as u64 == lines {
            starts.pop_front();
        }
        starts.push_back(offset);
        offset += length as u64;
    }
    Ok(starts.front().copied().unwrap_or(0))
}

/// The run that a word means: the one with this id, or the newest of a job. Of several nodes or
/// hosts, one on which it has failed says most.
fn run_named(cx: &CliContext<'_>, word: &str) -> Result<Execution, Failure> {
    if let Some(run) = run_with_id(cx, word)? {
        return Ok(run);
    }
    let path = job_path(&job_to_show(cx, word)?);
    let newest: Vec<Execution> =
        cx.client.get(&format!("{path}/executions?output_size_limit=0&_end=2"))?;
    // A retry that waits has no output, unlike the failure before it.
    let is_useful = |run: &&Execution| run.attempt == 1 || !waits(run) || cx.line.has("follow");
    let Some(run) = newest.iter().find(is_useful).or(newest.first()) else {
        return Err(Failure::refused(format!("{word} has not run yet")));
    };
    if newest.iter().all(|it| it.group != run.group || it.node_name == run.node_name) {
        return Ok(run.clone());
    }
    let all = runs_of(cx, &path, run.group)?;
    let has_failed = |run: &&Execution| matches!(run.state.known(), Some(Ended(Failed | TimedOut)));
    let last = last_attempts(&all);
    let mut run = run;
    // In a roll or a chain, the host that has started last says more than one that waits.
    if last.iter().any(|it| waits(it) || is_unstarted(it)) {
        let started = last.iter().copied().filter(|it| !waits(it) && !is_unstarted(it));
        run = started.max_by_key(|it| it.started_at).unwrap_or(run);
    }
    let run = last.into_iter().find(has_failed).unwrap_or(run);
    log::info!("this is {}; for other nodes, see: bellwether runs {}", run.id, run.job_name);
    Ok(run.clone())
}

/// The job that `word` names. Of a group, that is one that fails or hangs, if there is one.
fn job_to_show(cx: &CliContext<'_>, word: &str) -> Result<String, Failure> {
    let jobs = cx.client.jobs_named(word)?;
    let mut job = jobs.first().cloned().unwrap_or_default();
    if jobs.len() > 1 {
        let parts = groups::named(cx, word)?.into_iter().flat_map(|group| group.parts);
        let telling = [JobStateName::Failing, JobStateName::Long].map(JobStateName::as_str);
        let mut troubled = parts.filter(|part| telling.contains(&part.state.raw()));
        job = troubled.next().map_or(job, |part| part.first.job_name.to_string());
        let word = escape_control(word);
        log::info!(
            "this is {}; for other hosts, see: bellwether runs {word}",
            escape_control(&job)
        );
    }
    Ok(job)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_begins_at_the_start_of_a_line() {
        for (output, lines, wanted) in
            [("", 1, 0), ("a\nb\n", 1, 2), ("a\nb", 1, 2), ("a\n\n\n", 2, 2), ("a\nb\n", 3, 0)]
        {
            assert_eq!(tail_offset(output.as_bytes(), lines).unwrap(), wanted, "{output:?}");
        }
    }
}
