//! The parts of `status` about the open runs, and about the next due time.

use bellwether_api_types::types::{
    ActivityName, Execution, Keyword, PauseState, Summary, TriageRow, UpcomingJob,
};
use bellwether_base::english::counted;

use super::lines::{rest_line, shown_max};
use crate::client::failure::Failure;
use crate::client::read_json;
use crate::commands::common::groups;
use crate::commands::common::receivers::{ReceiverCounts, name_of};
use crate::commands::common::selection::narrowed;
use crate::commands::common::states::with_short_time;
use crate::context::CliContext;
use crate::format::table::length;

/// How many lines each activity has without `--all`.
const RUNS_SHOWN: usize = 10;
/// The same for the lines about callbacks.
const RECEIVERS_SHOWN: usize = 3;
/// How far [`next`] looks ahead.
pub(super) const NEXT_REACH: &str = "24h";
/// How many of the oldest open runs are sorted into the lines.
const RUNS_READ: usize = 200;

/// The open runs: those with a process, and the time that each usually takes; then the others.
pub(super) fn running(cx: &CliContext<'_>, receivers: &ReceiverCounts) -> Result<String, Failure> {
    let end = if cx.line.has("all") { String::new() } else { format!("&_end={RUNS_READ}") };
    let target = narrowed(cx, &format!("/v1/busy?output_size_limit=0{end}"));
    let response = cx.client.open(&receivers.left_out_of(&target))?;
    let count = response.total.unwrap_or(0) as usize;
    let runs: Vec<Execution<'_>> = read_json(response)?;
    let mut lines = String::new();
    let has_call = receivers.sum(|it| it.stages.running) > 0;
    if !has_call && runs.iter().all(|run| activity(run) == ActivityName::Queued) {
        lines += "Running: nothing\n";
    }
    let mut shown = 0;
    for (label, wanted) in [
        ("Running", ActivityName::Running),
        ("Terminating", ActivityName::Terminating),
        ("Queued", ActivityName::Queued),
        ("Unknown", ActivityName::Unknown),
    ] {
        let mut alike: Vec<Vec<&Execution<'_>>> = Vec::new();
        for run in runs.iter().filter(|run| activity(run) == wanted) {
            match alike.iter_mut().find(|known| is_alike(known, run)) {
                Some(known) if !cx.line.has("all") => known.push(run),
                Some(_) | None => alike.push(vec![run]),
            }
        }
        let mut texts = Vec::<(String, usize)>::new();
        for runs in &alike {
            let text = open_runs(cx, runs);
            if let Some((_, count)) = texts.iter_mut().find(|(known, _)| *known == text) {
                *count += 1;
            } else if texts.len() < shown_max(cx, RUNS_SHOWN) {
                texts.push((text, 1));
            } else {
                continue;
            }
            shown += runs.len();
        }
        for (text, count) in texts {
            let times = if count > 1 { format!(" ({count} runs)") } else { String::new() };
            lines += &cx.wrap(format!("{label}: {text}{times}"));
        }
    }
    Ok(lines + &rest_line(cx, count, shown) + &open_calls(cx, receivers))
}

/// Whether `run` shares the line of `known`: it is of the same group, or waits for the same on
/// another host.
fn is_alike(known: &[&Execution<'_>], run: &Execution<'_>) -> bool {
    let first = known[0];
    let is_same = if run.job_group.is_empty() {
        activity(run) == ActivityName::Queued
            && first.job_name == run.job_name
            && first.reason == run.reason
    } else {
        first.job_group == run.job_group
    };
    is_same && known.iter().all(|it| it.node_name != run.node_name)
}

/// A line for each receiver that has calls which are open or queued.
fn open_calls(cx: &CliContext<'_>, receivers: &ReceiverCounts) -> String {
    let busy = Vec::from_iter(receivers.0.iter().filter(|it| it.stages.running + it.queued > 0));
    let shown = shown_max(cx, RECEIVERS_SHOWN);
    let mut lines = String::new();
    for item in busy.iter().take(shown) {
        for (label, count) in [("Running:", item.stages.running), ("Queued: ", item.queued)] {
            if count > 0 {
                let calls = counted(count, "callback");
                lines += &cx.wrap(format!("{label} {calls} to {}", name_of(item)));
            }
        }
    }
    lines + &rest_line(cx, busy.len(), shown)
}

/// The callbacks that wait for a retry, and need no attention yet.
pub(super) fn retrying(cx: &CliContext<'_>, rows: &[TriageRow]) -> String {
    let shown = shown_max(cx, RECEIVERS_SHOWN);
    let mut lines = String::new();
    for TriageRow { name, cause, .. } in rows.iter().take(shown) {
        lines += &cx.wrap(format!("Retry:   {name}: {cause}"));
    }
    lines + &rest_line(cx, rows.len(), shown)
}

fn activity(run: &Execution<'_>) -> ActivityName {
    run.activity.as_ref().and_then(Keyword::known).unwrap_or(ActivityName::Running)
}

/// One open run, or those of a group that do the same, the oldest first.
fn open_runs(cx: &CliContext<'_>, runs: &[&Execution<'_>]) -> String {
    let run = runs[0];
    let head = match runs.len() {
        1 => format!("{} on {}", run.job_name, run.node_name),
        _ if run.job_group.is_empty() => {
            let mut names = Vec::from_iter(runs.iter().map(|it| it.node_name.clone()));
            names.sort_unstable();
            format!("{} on {}", run.job_name, groups::hosts(cx, &names))
        }
        count => format!("{} on {count} hosts, the first", run.job_group),
    };
    let mut reason = with_short_time(cx, run.reason.to_string());
    if !reason.is_empty() {
        reason.insert_str(0, ": ");
    }
    match (activity(run), run.unknown_since) {
        (_, Some(since)) => format!("{head} {}", cx.since(since)),
        (ActivityName::Running | ActivityName::Terminating, None) => {
            format!("{head} {}{}{reason}", cx.since(run.started_at), usual(run))
        }
        (ActivityName::Queued | ActivityName::Unknown, None)
            if runs.len() > 1 && !run.job_group.is_empty() =>
        {
            format!("{head} on {}{reason}", run.node_name)
        }
        (ActivityName::Queued | ActivityName::Unknown, None) => head + &reason,
    }
}

/// How long the job of a run usually takes, if enough of its runs have succeeded.
fn usual(run: &Execution<'_>) -> String {
    match run.usual_ms {
        None => String::new(),
        Some(..1_000) => ", usually less than 1s".into(),
        Some(usual) => format!(", usually {}", length(usual / 1_000)),
    }
}

/// The next due time, or why there is none.
pub(super) fn next(cx: &CliContext<'_>, receivers: &ReceiverCounts) -> Result<String, Failure> {
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if pause.paused {
        let first = match cx.client.get::<Summary<'_>>(&narrowed(cx, "/v1/summary"))?.next {
            Some(job) => format!("{} at {}", job.job_name, cx.time(job.next)),
            None => "nothing".into(),
        };
        return Ok(cx.wrap(format!("Next:    {first}; the schedules are paused")));
    }
    let target = narrowed(cx, "/v1/upcoming?_end=1&grouped");
    let response = cx.client.open(&receivers.left_out_of(&target))?;
    let count = response.total.unwrap_or(0);
    let jobs: Vec<UpcomingJob<'_>> = read_json(response)?;
    let calls = receivers.sum(|it| it.upcoming);
    let callbacks = counted(calls, "callback");
    let Some(job) = jobs.first() else {
        if calls == 0 {
            return Ok("Next:    nothing in the next 24 hours\n".into());
        }
        let at = cx.time(receivers.0.iter().filter_map(|it| it.next).min());
        return Ok(
            cx.wrap(format!("Next:    a callback at {at}; {callbacks} in the next 24 hours"))
        );
    };
    let mut more = counted(count, "job");
    if calls > 0 {
        more += &format!(" and {callbacks}");
    }
    let name = &job.job_name;
    let hosts = if job.jobs > 1 { format!(" on {} hosts", job.jobs) } else { String::new() };
    let at = cx.time(job.next);
    Ok(cx.wrap(format!("Next:    {name}{hosts} at {at}; {more} in the next 24 hours")))
}
