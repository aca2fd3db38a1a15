//! `bellwether upcoming`: what is due next.

use std::process::ExitCode;

use bellwether_api::types::{Offsets, PauseState, UpcomingJob};
use bellwether_base::english::counted;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_cron::civil::parse_rfc3339;

use crate::client::failure::Failure;
use crate::client::read_json;
use crate::commands::common::selection::{check_selectors, narrowed, user_to_send};
use crate::commands::common::times::{until, with_times};
use crate::context::Context;
use crate::format::table::{Format, Rows, copy, names};

/// Jobs that are due more often come last in the list of jobs. Otherwise, nobody would see the
/// others.
const OFTEN: u64 = 24;
/// How many of the frequent jobs the list of due times ends with.
const FREQUENT_SHOWN: usize = 10;
const NOTHING: &str = "no job is due until then";

/// Shows when the jobs are due next.
pub(crate) fn upcoming(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    user_to_send(cx)?;
    check_selectors(cx)?;
    let target = narrowed(cx, &with_times(cx, "/v1/upcoming"));
    match Format::of(cx) {
        Format::Json => return copy(cx, cx.client.open(&target)?).map(|()| ExitCode::SUCCESS),
        Format::Name => {
            names(cx, cx.client.open(&target)?, |job: UpcomingJob<'static>| job.job_name)?;
            return Ok(ExitCode::SUCCESS);
        }
        Format::Columns if cx.is_terminal => list_due_times(cx, &target)?,
        Format::Columns | Format::Wide => list_jobs(cx, cx.client.get(&target)?)?,
    }
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if pause.paused {
        log::warn!("no due time runs while the cluster is paused{}", until(cx, pause.until));
    }
    Ok(ExitCode::SUCCESS)
}

/// A row for each job.
fn list_jobs(cx: &Context<'_>, mut jobs: Vec<UpcomingJob<'_>>) -> Result<(), Failure> {
    jobs.stable_sort_by_key(|job| job.count > OFTEN);
    let has_offsets = jobs.iter().any(|job| job.offsets.is_some());
    let headers = &["NEXT", "JOB", "TIMES", "OFFSETS"][..if has_offsets { 4 } else { 3 }];
    let mut rows = Rows::new(cx, headers, NOTHING);
    for job in jobs {
        let mut row = vec![cx.time(job.next), job.job_name.to_string(), job.count.to_string()];
        if has_offsets {
            row.push(job.offsets.as_ref().map(Offsets::in_words).unwrap_or_default());
        }
        rows.push(row)?;
    }
    rows.finish()
}

/// A row for each due time of a job or a group, and then some for the frequent jobs.
fn list_due_times(cx: &Context<'_>, target: &str) -> Result<(), Failure> {
    let separator = if target.contains('?') { '&' } else { '?' };
    let with_later = format!("{target}{separator}fields=job_name,next,count,offsets,later");
    let response = cx.client.open_first([
        format!("{with_later},jobs,last,frequent&grouped"),
        format!("{with_later},jobs,last&grouped"),
        with_later,
        target.into(),
    ])?;
    let total = response.total.unwrap_or(0);
    let jobs: Vec<UpcomingJob<'_>> = read_json(response)?;
    // After this time, the jobs that the response lacks would be missing.
    let end = jobs.last().filter(|_| total > jobs.len() as u64).map(|last| last.next);
    let mut frequent = Vec::new();
    let mut due_times: Vec<(Wall, &UpcomingJob<'_>)> = Vec::new();
    for job in &jobs {
        if job.count > 1 && job.later.is_empty() {
            frequent.push(job);
        } else {
            due_times.push((job.next, job));
            due_times
                .extend(job.later.iter().filter_map(|at| Some((parse_rfc3339(at.raw())?, job))));
        }
    }
    due_times.retain(|(at, _)| end.is_none_or(|end| *at <= end));
    due_times.stable_sort_by_key(|(at, _)| *at);
    frequent.stable_sort_by_key(|job| job.count);
    let mut rows = Rows::new(cx, &["DUE", "JOB"], NOTHING);
    for (at, job) in due_times {
        rows.push_with_remark([cx.time(at), job.job_name.to_string()], remark(cx, at, job))?;
    }
    for job in frequent.iter().take(FREQUENT_SHOWN) {
        let hosts = if job.jobs > 0 { format!(" on {} hosts", job.jobs) } else { String::new() };
        let remark = format!("{} times{hosts}", job.count);
        rows.push_with_remark([cx.time(job.next), job.job_name.to_string()], remark)?;
    }
    rows.finish()?;
    if let more @ 1.. = frequent.len().saturating_sub(FREQUENT_SHOWN) {
        let more = counted(more, "more frequent job");
        cx.print(format!("and {more}; see -o wide\n").as_bytes())?;
    }
    if end.is_some() {
        log::warn!("the list ends after the first {} of {total} jobs", jobs.len());
    }
    Ok(())
}

/// On which nodes `job` is due at `at`, if they are several.
fn remark(cx: &Context<'_>, at: Wall, job: &UpcomingJob<'_>) -> String {
    if job.jobs == 0 {
        return job.offsets.as_ref().map(Offsets::in_words).unwrap_or_default();
    }
    match job.last {
        Some(last) if at == job.next => {
            format!("on {} hosts, the last at {}", job.jobs, cx.time(last))
        }
        Some(_) => format!("on the first of {} hosts", job.jobs),
        None => format!("on {} hosts", job.jobs),
    }
}
