//! The commands that show lists and reasons: `jobs`, `runs`, `upcoming`, `nodes` and `why`.

use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api::types::{Execution, Explanation, Job, Member, UpcomingJob};
use bellwether_base::text::quoted;
use bellwether_core::cron;
use bellwether_core::job::Status;
use bellwether_core::store::FinalState;

use super::follow::run_with_id;
use crate::cli::client::failure::Failure;
use crate::cli::client::http::ClientResponse;
use crate::cli::client::{in_path, job_path, read_json};
use crate::cli::commands;
use crate::cli::context::Context;
use crate::cli::format::table::{Format, Rows, copy, each, names, took};

/// The keys of a job that the list needs.
const JOB_FIELDS: &str = "name,schedule,next,disabled,parent_job,status,last_success,last_error,\
                          failures_in_a_row,timezone,command,run_as_user";
/// For how many failing jobs of a list the cause is shown, which takes a request each.
const CAUSES_MAX: usize = 50;
/// Jobs that are due more often come last in the list of what is next. Otherwise, nobody would see
/// the others.
const OFTEN: u64 = 24;
/// Most characters of a schedule in words, so that a row fits a terminal.
const WORDS_MAX_CHARS: usize = 32;
/// How many runs are listed by default.
const RUNS: &str = "50";

/// Shows the jobs.
pub(in crate::cli) fn jobs(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    check_words(cx)?;
    let filter = |word: &String| match word.split_once('=') {
        Some((key, value)) => format!("metadata[{}]={}&", in_path(key), in_path(value)),
        None => format!("q={}&", in_path(word)),
    };
    let filters: String = cx.line.args.iter().map(filter).collect();
    let failing = if cx.line.has("failing") { "status=failed&disabled=false&" } else { "" };
    let open = |fields: &str| {
        cx.client.open(format!("/v1/jobs?{filters}{failing}{fields}").trim_end_matches('&'))
    };
    match Format::of(cx) {
        Format::Json => copy(cx, open("")?)?,
        Format::Name => names(cx, open("fields=name")?, |job: Job| job.name)?,
        Format::Columns | Format::Wide => {
            let response = match open(&format!("fields={JOB_FIELDS},disabled_reason")) {
                // An older agent refuses a key that it does not have.
                Err(failure) if failure.is(ErrorCode::BadQuery) => {
                    open(&format!("fields={JOB_FIELDS}"))
                }
                response => response,
            };
            job_table(cx, response?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Refuses `jobs delete backup`, which would succeed as a search for "delete". On its own, such a
/// word remains a filter if a job matches it.
fn check_words(cx: &Context<'_>) -> Result<(), Failure> {
    let words: Vec<&String> = cx.line.args.iter().filter(|word| !word.contains('=')).collect();
    let Some((first, others)) = words.split_first() else { return Ok(()) };
    let as_action = format!("job {first}");
    let meant = commands()
        .find(|command| command.is_named(&as_action) || command.guesses.contains(&&*as_action));
    if let Some(meant) = meant {
        let message =
            format!("jobs takes \"{first}\" as a filter; did you mean: bellwether {}", meant.name);
        let search = format!("/v1/jobs?q={first}&fields=name&_end=1");
        if !others.is_empty() || cx.client.get::<Vec<Job>>(&search)?.is_empty() {
            return Err(Failure::usage(message));
        }
        if meant == cx.line.command {
            log::warn!("{message}");
        }
    }
    for word in others {
        log::warn!("{} has no effect: jobs searches for one word only", quoted(word));
    }
    Ok(())
}

fn job_table(cx: &Context<'_>, response: ClientResponse) -> Result<(), Failure> {
    type Column = (&'static str, fn(&Job) -> String);
    let zone: Column = ("TIMEZONE", |job| job.timezone.to_string());
    let user: Column = ("USER", |job| job.run_as_user.to_string());
    let command: Column = ("COMMAND", |job| job.command.to_string());
    let more: &[_] = match Format::of(cx) {
        Format::Wide if cx.is_terminal => &[zone, user, command],
        // Programs count columns, so a new one comes last.
        Format::Wide => &[zone, command, user],
        _ => &[],
    };
    let mut head = vec!["NAME", "SCHEDULE", "NEXT", "LAST", "RESULT"];
    head.extend(more.iter().map(|(name, _)| name));
    let empty = if cx.line.args.is_empty() && !cx.line.has("failing") {
        "there are no jobs yet; see: bellwether help add"
    } else {
        "there is no such job"
    };
    let mut rows = Rows::new(cx, &head, empty);
    let mut all = 0;
    let mut failing = 0;
    each(response, &mut |job: Job| {
        let is_failing = has_failed(&job) && !job.disabled;
        all += 1;
        if is_failing {
            failing += 1;
        }
        let mut row = job_row(cx, &job);
        let [.., result] = &mut row;
        if is_failing && failing <= CAUSES_MAX {
            result.push_str(&cause(cx, &job));
        }
        let reason = job.disabled_reason.to_string();
        if !reason.is_empty() {
            result.extend([if result.is_empty() { "" } else { "; " }, "disabled: ", &reason]);
        }
        rows.push(row.into_iter().chain(more.iter().map(|(_, value)| value(&job))))
    })?;
    rows.finish()?;
    if cx.is_terminal && all > 1 {
        cx.print(format!("{all} jobs, {failing} failing\n").as_bytes())?;
    }
    Ok(())
}

fn has_failed(job: &Job) -> bool {
    matches!(job.status.known(), Some(Status::Failed | Status::PartiallyFailed))
}

/// A colon and why the last run of `job` has failed; empty if it has not, or if that is not known.
pub(in crate::cli) fn cause(cx: &Context<'_>, job: &Job) -> String {
    if !has_failed(job) {
        return String::new();
    }
    last_failure(cx, job.name.raw()).map_or(String::new(), |run| format!(": {}", run.reason))
}

/// The newest failed run of a job, with the end of its output. `None` also if the request fails:
/// a list is still useful without this detail.
pub(super) fn last_failure(cx: &Context<'_>, job: &str) -> Option<Execution<'static>> {
    let states = [FinalState::Failed, FinalState::TimedOut, FinalState::Killed, FinalState::Lost];
    let states = states.map(|state| state.name()).join(",");
    let query = format!("state={states}&output_size_limit=400&_end=1&fields=reason,output");
    let runs: Vec<_> = cx.client.get(&format!("{}/executions?{query}", job_path(job))).ok()?;
    runs.into_iter().next()
}

/// `target` with the options, and with the zone in which the agent is to read their times.
pub(super) fn with_times(cx: &Context<'_>, target: &str) -> String {
    let has_time = ["since", "until", "for", "at"].into_iter().any(|option| cx.line.has(option));
    let mut target = cx.with_options(target);
    if has_time {
        target += &format!("&timezone={}", in_path(cx.zone().name()));
    }
    target
}

/// A schedule in words for people, if they are short; programs get it as it is.
fn readable(cx: &Context<'_>, schedule: String) -> String {
    if !cx.is_terminal {
        return schedule;
    }
    let expression = cron::parse(&schedule).ok();
    let words = expression.as_ref().and_then(cron::in_few_words);
    words.filter(|words| words.chars().count() <= WORDS_MAX_CHARS).unwrap_or(schedule)
}

/// The name of a job, its schedule, the next run, and when and how the last one ended.
pub(super) fn job_row(cx: &Context<'_>, job: &Job) -> [String; 5] {
    let parent = &job.parent_job;
    let schedule = if parent.is_empty() {
        readable(cx, job.schedule.to_string())
    } else {
        format!("after {parent}")
    };
    let next = match cx.time(job.totals.next) {
        next if !next.is_empty() => next,
        _ if job.disabled => "disabled".into(),
        _ if !parent.is_empty() => schedule.clone(),
        _ if job.schedule == "@manually" => "manual".into(),
        _ => "never".into(),
    };
    let counts = job.totals.counts;
    let last = cx.time(counts.last_success.max(counts.last_error));
    let result = match (job.status.known(), job.totals.failures_in_a_row) {
        (Some(Status::Success), _) => FinalState::Succeeded.name().into(),
        (Some(Status::PartiallyFailed), _) => "failed on some nodes".into(),
        (_, count @ 2..) => format!("{}, {count} in a row", job.status),
        _ => job.status.to_string(),
    };
    [job.name.to_string(), schedule, next, last, cx.marked(&result)]
}

/// Shows the runs of a job, or of all jobs.
pub(in crate::cli) fn runs(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let mut target = with_times(cx, "/v1/executions?output_size_limit=0");
    if !cx.line.has("state") {
        target += "&state=all";
    }
    if !cx.line.has("count") {
        target += &format!("&_end={RUNS}");
    }
    if let Some(name) = cx.line.args.first() {
        target += &format!("&job={}", in_path(&cx.client.full_name(name)?));
    }
    let response = cx.client.open(&target)?;
    let format = Format::of(cx);
    match format {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |run: Execution<'static>| run.id)?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["TRIGGER", "EXIT"][..] } else { &[] };
            let head = [&["ID", "JOB", "DUE", "STARTED", "TOOK", "NODE", "RESULT"], more].concat();
            let mut rows =
                Rows::new(cx, &head, "there is no such run").optional(&["NODE", "STARTED"]);
            each(response, &mut |run: Execution<'_>| {
                let result = if run.reason.is_empty() {
                    run.state.to_string()
                } else {
                    format!("{}: {}", run.state, run.reason)
                };
                let row = [
                    run.id.to_string(),
                    run.job_name.to_string(),
                    cx.time(run.scheduled_for),
                    cx.start(&run),
                    took(&run),
                    run.node_name.to_string(),
                    cx.marked(&result),
                ];
                let mut row = Vec::from(row);
                if is_wide {
                    row.push(run.trigger.to_string());
                    row.push(run.exit_code.map_or(String::new(), |code| code.to_string()));
                }
                rows.push(row)
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows when the jobs are due next.
pub(in crate::cli) fn upcoming(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open(&with_times(cx, "/v1/upcoming"))?;
    match Format::of(cx) {
        Format::Json => return copy(cx, response).map(|()| ExitCode::SUCCESS),
        Format::Name => {
            return names(cx, response, |job: UpcomingJob<'static>| job.job_name)
                .map(|()| ExitCode::SUCCESS);
        }
        Format::Columns | Format::Wide => {}
    }
    let mut rows = Rows::new(cx, &["NEXT", "JOB", "TIMES"], "no job is due until then");
    let mut frequent = Vec::new();
    each(response, &mut |job: UpcomingJob<'_>| {
        let row = [cx.time(job.next), job.job_name.to_string(), job.count.to_string()];
        if job.count > OFTEN {
            frequent.push(row);
        } else {
            return rows.push(row);
        }
        Ok(())
    })?;
    for row in frequent {
        rows.push(row)?;
    }
    rows.finish()?;
    Ok(ExitCode::SUCCESS)
}

/// Shows the nodes of the cluster.
pub(in crate::cli) fn nodes(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/members")?;
    let format = Format::of(cx);
    match format {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |node: Member<'static>| node.name)?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["VERSION", "TRACKING", "TAGS"][..] } else { &[] };
            let head = [&["NAME", "ROLE", "STATUS", "ADDRESS"], more].concat();
            let mut rows = Rows::new(cx, &head, "there is no node");
            each(response, &mut |node: Member<'_>| {
                let address = if node.address.is_empty() {
                    String::new()
                } else {
                    format!("{}:{}", node.address, node.port)
                };
                let drained = if node.drained { ", drained" } else { "" };
                let status = format!("{}{drained}", node.status);
                let tags = node.tags.iter().map(|(key, value)| format!("{key}={value}"));
                let tags = tags.collect::<Vec<_>>().join(",");
                let tracking = node.tracking.map(|method| method.to_string()).unwrap_or_default();
                let mut row = vec![node.name.to_string(), node.role.to_string(), status, address];
                if is_wide {
                    row.extend([node.version.to_string(), tracking, tags]);
                }
                rows.push(row)
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Says why a job did or did not run.
pub(in crate::cli) fn why(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let subject = cx.line.arg(0);
    let time = cx.line.args[1..].join(" ");
    let (name, at) = match run_with_id(cx, subject)? {
        Some(_) if !time.is_empty() => return Err(Failure::usage("TIME cannot be used with RUN")),
        Some(run) => (run.job_name.to_string(), subject.to_owned()),
        None => (subject.to_owned(), time),
    };
    let query = if at.is_empty() { at } else { format!("?at={}", in_path(&at)) };
    let open = |job: &str| cx.client.open(&format!("{}/why{query}", job_path(job)));
    // A deleted job is known only under its whole name.
    let response = match open(&name) {
        Err(failure) if failure.is(ErrorCode::NotFound) => open(&cx.client.full_name(&name)?)?,
        response => response?,
    };
    if Format::of(cx) == Format::Json {
        copy(cx, response)?;
        return Ok(ExitCode::SUCCESS);
    }
    let why: Explanation<'_> = read_json(response)?;
    let mut lines = cx.wrap(format!("{}: {}", why.job_name, why.text));
    for (label, value) in [
        ("Hint", why.advice.to_string()),
        ("Schedule", why.schedule.unwrap_or_default().to_string()),
        ("Next run", cx.time(why.next)),
    ] {
        if !value.is_empty() {
            lines += &cx.wrap(format!("  {label}: {value}"));
        }
    }
    for run in why.executions {
        lines += &format!("  Output: bellwether output {run}\n");
    }
    cx.print(lines.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}
