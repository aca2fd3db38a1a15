//! `bellwether upcoming`: what is due next.

use std::process::ExitCode;

use bellwether_api_types::types::{Offsets, PauseState, PlanStep, Receiver, UpcomingJob};
use bellwether_base::english::{all_of, counted};
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_cron::civil::parse_rfc3339;

use crate::client::failure::Failure;
use crate::client::{read_json, with_parameter};
use crate::commands::common::changes::after_pause;
use crate::commands::common::receivers::{ReceiverCounts, name_of};
use crate::commands::common::selection::{check_selectors, narrowed};
use crate::commands::common::states::stop_clause;
use crate::commands::common::times::{until, with_times};
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy, names};

/// Jobs that are due more often come last in the list of jobs. Otherwise, nobody would see the
/// others.
const OFTEN: u64 = 24;
/// How many of the frequent jobs the list of due times ends with.
const FREQUENT_SHOWN: usize = 10;
/// More hosts are only counted.
const HOSTS_NAMED: usize = 3;
/// Jobs that follow later are indented no further.
const DEPTH_MAX: usize = 4;
const NOTHING: &str = "no job is due until then";

/// Shows when the jobs are due next.
pub(crate) fn upcoming(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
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
        log::info!("{}", after_pause(&pause));
    }
    Ok(ExitCode::SUCCESS)
}

/// A row for each job.
fn list_jobs(cx: &CliContext<'_>, mut jobs: Vec<UpcomingJob<'_>>) -> Result<(), Failure> {
    jobs.stable_sort_by_key(|job| job.count > OFTEN);
    let has_offsets = jobs.iter().any(|job| job.offsets.is_some());
    let headers = &["NEXT", "JOB", "TIMES", "OFFSETS"][..if has_offsets { 4 } else { 3 }];
    let mut rows = TableRows::new(cx, headers, NOTHING);
    for job in jobs {
        let mut row = vec![cx.time(job.next), job.job_name.to_string(), job.count.to_string()];
        if has_offsets {
            row.push(job.offsets.as_ref().map(Offsets::in_words).unwrap_or_default());
        }
        rows.push(row)?;
    }
    rows.finish()
}

/// What happens at one time.
enum Entry<'a> {
    Job(&'a UpcomingJob<'a>),
    Calls(&'a Receiver),
}

/// A row for each due time of a job or a group and for each receiver, and then some for the
/// frequent jobs. The jobs that follow another one stand below it.
fn list_due_times(cx: &CliContext<'_>, target: &str) -> Result<(), Failure> {
    let receivers = ReceiverCounts::read(cx, cx.line.option("for").unwrap_or("24h"))?;
    let target = receivers.left_out_of(target);
    let fields = "fields=job_name,next,count,offsets,later,jobs,last,frequent,plan&grouped&plan";
    let response = cx.client.open(&with_parameter(&target, fields))?;
    let total = response.total.unwrap_or(0);
    let jobs: Vec<UpcomingJob<'_>> = read_json(response)?;
    // After this time, the jobs that the response lacks would be missing.
    let end = if total > jobs.len() as u64 { jobs.last().map(|last| last.next) } else { None };
    let mut frequent = Vec::new();
    let mut entries: Vec<(Wall, Entry<'_>)> = Vec::new();
    for job in &jobs {
        if job.count > 1 && job.later.is_empty() {
            frequent.push(job);
            continue;
        }
        entries.push((job.next, Entry::Job(job)));
        for at in job.later.iter().filter_map(|at| parse_rfc3339(at.raw())) {
            entries.push((at, Entry::Job(job)));
        }
    }
    for item in receivers.0.iter().filter(|item| item.upcoming > 0) {
        entries.extend(item.next.map(|at| (at, Entry::Calls(item))));
    }
    entries.retain(|(at, _)| end.is_none_or(|end| *at <= end));
    entries.stable_sort_by_key(|(at, _)| *at);
    frequent.stable_sort_by_key(|job| job.count);
    let mut rows = TableRows::new(cx, &["DUE", "JOB"], NOTHING);
    for (at, entry) in entries {
        match entry {
            Entry::Job(job) => push_job(cx, &mut rows, at, job, hosts_of(cx, at, job))?,
            Entry::Calls(item) => {
                let remark = format!("{} from then on", counted(item.upcoming, "callback"));
                rows.push_with_remark([cx.time(at), name_of(item)], remark)?;
            }
        }
    }
    for job in frequent.iter().take(FREQUENT_SHOWN) {
        let hosts = if job.jobs > 0 { format!("on {} hosts", job.jobs) } else { first_hosts(job) };
        let remark = format!("{} times {hosts}", job.count).trim_end().to_owned();
        push_job(cx, &mut rows, job.next, job, remark)?;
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

/// Adds the row of `job` with `remark`, and those of the jobs that follow it.
fn push_job(
    cx: &CliContext<'_>,
    rows: &mut TableRows<'_, '_>,
    at: Wall,
    job: &UpcomingJob<'_>,
    remark: String,
) -> Result<(), Failure> {
    let steps = job.plan.as_ref().map_or(&[][..], |plan| &plan.steps);
    let remark = with_stop(cx, remark, steps.first(), at);
    rows.push_with_remark([cx.time(at), job.job_name.to_string()], remark)?;
    for step in steps.iter().skip(1) {
        let indent = "  ".repeat(step.depth.clamp(1, DEPTH_MAX) - 1);
        let name = format!("{indent}└ {}", step.job_name);
        rows.push_with_remark([String::new(), name], with_stop(cx, hosts(step), Some(step), at))?;
    }
    if job.plan.as_ref().is_some_and(|plan| plan.more) {
        rows.push_with_remark([String::new(), "└ further jobs".into()], String::new())?;
    }
    Ok(())
}

/// `remark`, after what stops `step` at the due time `at`, and before what it has left undone.
fn with_stop(cx: &CliContext<'_>, mut remark: String, step: Option<&PlanStep>, at: Wall) -> String {
    if let Some(progress) = step.and_then(|step| step.progress.as_ref()) {
        remark += &format!("; now {}", progress.text);
    }
    let mut stops = step.into_iter().flat_map(|step| &step.stops);
    let Some(stop) = stops.find(|stop| stop.until.is_none_or(|until| at < until)) else {
        return remark;
    };
    format!("{}; {remark}", stop_clause(cx, stop))
}

/// On which nodes `job` is due at `at`.
fn hosts_of(cx: &CliContext<'_>, at: Wall, job: &UpcomingJob<'_>) -> String {
    if job.jobs == 0 {
        return job.offsets.as_ref().map_or_else(|| first_hosts(job), Offsets::in_words);
    }
    match job.last {
        Some(last) if at == job.next => {
            format!("on {} hosts, the last at {}", job.jobs, cx.time(last))
        }
        Some(_) => format!("on the first of {} hosts", job.jobs),
        None => format!("on {} hosts", job.jobs),
    }
}

fn first_hosts(job: &UpcomingJob<'_>) -> String {
    job.plan.as_ref().and_then(|plan| plan.steps.first()).map(hosts).unwrap_or_default()
}

fn hosts(step: &PlanStep) -> String {
    let names = match step.node_count {
        0 => return "on no host".into(),
        1..=HOSTS_NAMED => all_of(step.nodes.iter().map(ToString::to_string)),
        count => counted(count, "host"),
    };
    let mut text = if step.wanted_nodes < step.node_count {
        format!("on {} of {names}", step.wanted_nodes)
    } else {
        format!("on {names}")
    };
    if step.rolling > 0 {
        text += &format!(", {} at a time", step.rolling);
    }
    match step.parent_on.raw() {
        "failure" => text + ", only after a failure",
        "always" => text + ", also after a failure",
        _ => text,
    }
}
