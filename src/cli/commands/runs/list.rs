//! `bellwether runs`: lists the runs of a job, or of all jobs.

use std::process::ExitCode;

use bellwether_api_types::types::{
    Execution, ExecutionState, IncidentItem, IncidentKindName, SkippedCount,
};
use bellwether_base::time::Wall;
use bellwether_cron as cron;
use bellwether_cron::moment::{self, Direction};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::last_lines::SEARCHED_BYTES;

use crate::client::failure::Failure;
use crate::client::http::ClientResponse;
use crate::client::in_path;
use crate::commands::common::incidents::ENDED_STATES;
use crate::commands::common::selection::{check_selectors, narrowed, selector_words};
use crate::commands::common::states::{reason_with_line, with_short_time, word_of_run};
use crate::commands::common::times::with_times;
use crate::context::CliContext;
use crate::format::color::CALM;
use crate::format::table::{Format, TableRows, copy, each, names, took};

/// How many runs are listed by default.
const RUNS: &str = "50";
/// The states of the runs that count against their job.
const FAILED: [&str; 4] = ["failed", "timed_out", "killed", "lost"];

/// Shows the runs of a job, or of all jobs.
pub(crate) fn runs(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    check_selectors(cx)?;
    let is_for_person = cx.is_terminal && matches!(Format::of(cx), Format::Columns | Format::Wide);
    let output_max = if is_for_person { SEARCHED_BYTES } else { 0 };
    let mut target = with_times(cx, &format!("/v1/executions?output_size_limit={output_max}"));
    target = narrowed(cx, &target);
    let states = match cx.line.option("state") {
        _ if cx.line.has("failed") && is_for_person => FAILED.join(",") + ",missed",
        _ if cx.line.has("failed") => FAILED.join(","),
        Some(words) => words.split(',').map(states_of).collect::<Vec<_>>().join(","),
        None => "all".into(),
    };
    target += &format!("&state={}", in_path(&states));
    if !cx.line.has("count") {
        target += &format!("&_end={RUNS}");
    }
    let mut jobs = Vec::new();
    if let Some(name) = cx.line.option("job") {
        jobs = cx.client.jobs_named(name)?;
        // The agent takes the name of a group.
        target += &format!("&job={}", in_path(if let [only] = &jobs[..] { only } else { name }));
    }
    if is_for_person {
        // Only a request that names the resolution gets it.
        let keys = Vec::from_iter(Execution::keys().filter(|key| *key != "usual_ms"));
        target += &format!("&fields={}", keys.join(","));
    }
    let response = cx.client.open(&target)?;
    match Format::of(cx) {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |run: Execution<'static>| run.id)?,
        Format::Columns | Format::Wide => run_table(cx, response)?,
    }
    if cx.line.has("failed") {
        warn_of_dropped_failures(cx, &jobs);
    }
    Ok(ExitCode::SUCCESS)
}

/// Says so if the incidents of `jobs`, or else of all, have failures that the list lacks.
fn warn_of_dropped_failures(cx: &CliContext<'_>, jobs: &[String]) {
    let since = cx.line.option("since").and_then(|text| {
        moment::parse(text, cx.now, cx.zone(), Direction::Past).ok().map(|since| since.at)
    });
    let shown = |at: Wall| cron::civil::format_in(at.second(), cx.zone());
    let user = in_path(cx.line.option("user").unwrap_or_default());
    let job = if let [only] = jobs { in_path(only) } else { String::new() };
    let period = match since {
        Some(since) => format!("since={}", in_path(&shown(since))),
        None => format!("state=open,{ENDED_STATES}"),
    };
    let target = narrowed(cx, &format!("/v1/incidents?{period}&user={user}&job={job}"));
    let mut lacking = cx.client.get::<Vec<IncidentItem>>(&target).unwrap_or_default();
    lacking.retain(|it| {
        it.history_incomplete
            && !it.kind.is(IncidentKindName::Missed)
            && Some(it.scheduled_for.max(it.since)) >= since
            && (jobs.is_empty() || jobs.iter().any(|name| name == it.job_name.raw()))
    });
    if let Some(first) = lacking.iter().map(|it| it.since).min() {
        let status = format!("bellwether status{}", selector_words(cx));
        let time = shown(since.unwrap_or(first));
        log::warn!("some failed runs are no longer kept; see: {status} --since {time}");
    }
}

fn run_table(cx: &CliContext<'_>, response: ClientResponse) -> Result<(), Failure> {
    let is_wide = Format::of(cx) == Format::Wide;
    let mut head = vec!["ID", "JOB", "DUE", "STARTED", "TOOK", "NODE"];
    if cx.is_fitted() {
        head.insert(0, "STATE");
        head.push("TRIGGER");
    } else {
        head.push("RESULT");
    }
    if is_wide {
        head.extend(["TRIGGER", "EXIT"]);
    }
    let is_filtered = ["failed", "since", "until", "node", "user"].iter().any(|it| cx.line.has(it));
    let empty = match cx.line.option("state") {
        None if response.total == Some(0) && !is_filtered && is_new(cx) => {
            "the job has not run yet"
        }
        Some("failed") => "there is no such run; --failed also lists timed-out and lost ones",
        Some(_) | None => "there is no such run",
    };
    let mut rows =
        TableRows::new(cx, &head, empty).optional(&["TOOK", "TRIGGER", "STARTED", "NODE"]);
    each(response, &mut |run: Execution<'_>| {
        let mut row = vec![
            run.id.to_string(),
            run.job_name.to_string(),
            cx.time(run.scheduled_for),
            cx.start(&run),
            took(cx, &run),
            run.node_name.to_string(),
        ];
        let state = word_of_run(cx, &run);
        let mut rest = after_state(cx, &run);
        if let Some(resolution) = &run.resolution {
            rest = format!(": {resolution} since; {}", rest.trim_start_matches([':', ' ']));
        }
        let marked = |text: &str| {
            if run.resolution.is_some() { format!("{CALM} {text}") } else { cx.marked(text) }
        };
        if cx.is_fitted() {
            row.insert(0, marked(&state.replace('_', " ")));
            row.push(run.trigger.to_string());
            return rows.push_with_remark(row, rest.trim_start_matches([':', ' ']).into());
        }
        row.push(marked(&(state + &rest)));
        if is_wide {
            row.push(run.trigger.to_string());
            row.push(run.exit_code.map_or(String::new(), |code| code.to_string()));
        }
        rows.push(row)
    })?;
    rows.finish()
}

/// Whether a person asks for the runs of a job that has never had one.
fn is_new(cx: &CliContext<'_>) -> bool {
    let Some(name) = cx.line.option("job") else { return false };
    cx.is_terminal && cx.client.job(name).is_ok_and(|job| job.status.to_string().is_empty())
}

/// What follows the state of a run: since when or how often, its values, and the reason.
fn after_state(cx: &CliContext<'_>, run: &Execution<'_>) -> String {
    let mut result = run.unknown_since.map_or(String::new(), |at| format!(" {}", cx.since(at)));
    match &run.skipped_count {
        Some(SkippedCount::Exact(count @ 2..)) => result += &format!(" {count} times"),
        Some(SkippedCount::Many(count)) => result += &format!(" {count} times"),
        Some(SkippedCount::Exact(_)) | None => {}
    }
    if run.attempt > 1 {
        result += &format!(" at attempt {}", run.attempt);
    }
    if !run.params.is_empty() && !matches!(run.trigger.raw(), "schedule" | "catchup" | "parent") {
        result += &format!(" with {}", run.params);
    }
    if run.reason.is_empty() {
        return result;
    }
    format!("{result}: {}", with_short_time(cx, reason_with_line(run)))
}

/// The states that a word of `--state` stands for.
fn states_of(word: &str) -> String {
    let open = ExecutionState::WORDS.iter().filter(|(state, _)| state.is_open());
    if word == "open" {
        open.map(|(_, word)| *word).collect::<Vec<_>>().join(",")
    } else {
        word.into()
    }
}
