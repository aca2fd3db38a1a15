//! The verbs that show lists and reasons: `jobs`, `runs`, `upcoming`, `nodes` and `why`.

use std::process::ExitCode;

use serde_json::Value;

use super::super::client::REFUSED;
use super::asker::{in_path, text};
use super::rows::{Rows, copy, each, names, took};
use super::{Asked, Refusal};
use crate::cron;

/// The keys of a job that the list needs.
const JOB_FIELDS: &str = "name,schedule,next,disabled,parent_job,status,last_success,last_error,\
                          failures_in_a_row,timezone,command";
/// Jobs that are due more often come last in the list of what is next. Otherwise, nobody would see
/// the others.
const OFTEN: u64 = 24;
/// Most characters of a schedule in words, so that a row fits a terminal.
const WORDS_MAX_CHARS: usize = 32;
/// How many runs are listed by default.
const RUNS: &str = "50";

/// Shows the jobs.
pub(super) fn jobs(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let mut query = String::new();
    for word in &asked.line.words {
        query += &match word.split_once('=') {
            Some((key, value)) => format!("&metadata[{}]={}", in_path(key), in_path(value)),
            None => format!("&q={}", in_path(word)),
        };
    }
    if asked.has("failing") {
        query += "&status=failed&disabled=false";
    }
    let format = Format::of(asked)?;
    let fields = match format {
        Format::Json => String::new(),
        Format::Name => "&fields=name".to_owned(),
        Format::Columns | Format::Wide => format!("&fields={JOB_FIELDS}"),
    };
    let answer = asked.asker.ask(
        "GET",
        &format!("/v1/jobs?{}", (query + &fields).trim_start_matches('&')),
        None,
    )?;
    match format {
        Format::Json => copy(asked, answer)?,
        Format::Name => names(asked, answer, "name")?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["TIMEZONE", "COMMAND"][..] } else { &[] };
            let head = [&["NAME", "SCHEDULE", "NEXT", "LAST", "RESULT"], more].concat();
            let empty = if asked.line.words.is_empty() && !asked.has("failing") {
                "there is no job yet; see: bellwether help add"
            } else {
                "there is no such job"
            };
            let mut rows = Rows::new(asked, &head, empty);
            let (mut all, mut failing) = (0, 0);
            each(answer, &mut |job| {
                all += 1;
                let has_failed =
                    matches!(job["status"].as_str(), Some("failed" | "partially_failed"));
                failing += usize::from(has_failed && job["disabled"] != true);
                let more = is_wide.then(|| ["timezone", "command"].map(|key| text(job, key)));
                rows.push(job_row(asked, job).into_iter().chain(more.into_iter().flatten()))
            })?;
            rows.finish()?;
            if asked.is_terminal && all > 1 {
                asked.print(format!("{all} jobs, {failing} failing\n").as_bytes())?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// A schedule in words for people, if they are short; programs get it as it is.
fn readable(asked: &Asked<'_>, schedule: String) -> String {
    let expression = asked.is_terminal.then(|| cron::parse(&schedule).ok()).flatten();
    let words = expression.as_ref().and_then(cron::in_few_words);
    words.filter(|words| words.chars().count() <= WORDS_MAX_CHARS).unwrap_or(schedule)
}

/// The name of a job, its schedule, the next run, and when and how the last one ended.
pub(super) fn job_row(asked: &Asked<'_>, job: &Value) -> [String; 5] {
    let parent = text(job, "parent_job");
    let schedule = if parent.is_empty() {
        readable(asked, text(job, "schedule"))
    } else {
        format!("after {parent}")
    };
    let next = match asked.time(job, "next") {
        next if !next.is_empty() => next,
        _ if job["disabled"] == true => "disabled".into(),
        _ if !parent.is_empty() => schedule.clone(),
        _ if text(job, "schedule") == "@manually" => "by hand".into(),
        _ => "never".into(),
    };
    let last = ["last_success", "last_error"].into_iter().max_by_key(|key| job[*key].as_str());
    let last = last.map_or(String::new(), |key| asked.time(job, key));
    let result = match (job["status"].as_str(), job["failures_in_a_row"].as_u64()) {
        (Some("success"), _) => "succeeded".into(),
        (Some("partially_failed"), _) => "failed on some nodes".into(),
        (Some(status), Some(count @ 2..)) => format!("{status}, {count} in a row"),
        (Some(status), _) => status.to_owned(),
        (None, _) => String::new(),
    };
    [text(job, "name"), schedule, next, last, asked.marked(&result)]
}

/// Shows the runs of a job, or of all jobs.
pub(super) fn runs(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let count = asked.option("count").unwrap_or(RUNS);
    let state = asked.option("state").unwrap_or("all");
    let mut query = format!("output_size_limit=0&state={}&_end={}", in_path(state), in_path(count));
    if let Some(name) = asked.line.words.first() {
        query += &format!("&job={}", in_path(&asked.asker.full_name(name)?));
    }
    for key in ["since", "until", "node"] {
        if let Some(value) = asked.option(key) {
            query += &format!("&{key}={}", in_path(value));
        }
    }
    let answer = asked.asker.ask("GET", &format!("/v1/executions?{query}"), None);
    let answer = answer.map_err(|refusal| refusal.about("_end", "--count"))?;
    let format = Format::of(asked)?;
    match format {
        Format::Json => copy(asked, answer)?,
        Format::Name => names(asked, answer, "id")?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["TRIGGER"][..] } else { &[] };
            let head = [&["ID", "JOB", "DUE", "STARTED", "TOOK", "NODE", "RESULT"], more].concat();
            let mut rows = Rows::new(asked, &head, "there is no such run");
            each(answer, &mut |run| {
                let state = text(run, "state");
                let result = match text(run, "reason") {
                    reason if reason.is_empty() => state,
                    reason => format!("{state}: {reason}"),
                };
                let row = [
                    text(run, "id"),
                    text(run, "job_name"),
                    asked.time(run, "scheduled_for"),
                    asked.start(run),
                    took(run, "duration_ms"),
                    text(run, "node_name"),
                    asked.marked(&result),
                ];
                rows.push(row.into_iter().chain(is_wide.then(|| text(run, "trigger"))))
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows when the jobs are due next.
pub(super) fn upcoming(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let until = asked.option("for").unwrap_or("24h");
    let answer = asked.asker.ask("GET", &format!("/v1/upcoming?until={}", in_path(until)), None);
    let answer = answer.map_err(|refusal| refusal.about("until", "--for"))?;
    if Format::of(asked)? == Format::Json {
        copy(asked, answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut rows = Rows::new(asked, &["NEXT", "JOB", "TIMES"], "no job is due until then");
    let mut frequent = Vec::new();
    each(answer, &mut |job| {
        let row = [asked.time(job, "next"), text(job, "job_name"), text(job, "count")];
        if job["count"].as_u64() > Some(OFTEN) {
            frequent.push(row);
        } else {
            return rows.push(row);
        }
        Ok(())
    })?;
    frequent.into_iter().try_for_each(|row| rows.push(row))?;
    rows.finish()?;
    Ok(ExitCode::SUCCESS)
}

/// Shows the nodes of the cluster.
pub(super) fn nodes(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let answer = asked.asker.ask("GET", "/v1/members", None)?;
    let format = Format::of(asked)?;
    match format {
        Format::Json => copy(asked, answer)?,
        Format::Name => names(asked, answer, "Name")?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["VERSION", "TAGS"][..] } else { &[] };
            let head = [&["NAME", "ROLE", "STATUS", "ADDRESS"], more].concat();
            let mut rows = Rows::new(asked, &head, "there is no node");
            each(answer, &mut |node| {
                let address = match text(node, "Addr") {
                    address if address.is_empty() => address,
                    address => format!("{address}:{}", text(node, "Port")),
                };
                let status = if node["drained"] == true {
                    text(node, "statusText") + ", drained"
                } else {
                    text(node, "statusText")
                };
                let tags = node["Tags"].as_object().into_iter().flatten();
                let tags = tags.map(|(key, _)| format!("{key}={}", text(&node["Tags"], key)));
                let more =
                    is_wide.then(|| [text(node, "version"), tags.collect::<Vec<_>>().join(",")]);
                let row = [text(node, "Name"), text(node, "role"), status, address];
                rows.push(row.into_iter().chain(more.into_iter().flatten()))
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Says why a job did or did not run.
pub(super) fn why(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let name = asked.word(0);
    let time = asked.line.words[1..].join(" ");
    let query = if time.is_empty() { time } else { format!("?at={}", in_path(&time)) };
    let ask = |job: &str| asked.asker.ask("GET", &format!("{job}/why{query}"), None);
    // A deleted job is known only under its whole name.
    let answer =
        ask(&format!("/v1/jobs/{}", in_path(name))).or_else(|refusal| match refusal.code {
            REFUSED if refusal.sentence.contains("there is no job") => {
                asked.asker.job(name).and_then(|job| ask(&job))
            }
            _ => Err(refusal),
        })?;
    if Format::of(asked)? == Format::Json {
        copy(asked, answer)?;
        return Ok(ExitCode::SUCCESS);
    }
    let reply = super::asker::value_of(answer)?;
    let mut lines = format!("{}: {}\n", text(&reply, "job_name"), text(&reply, "text"));
    for (label, key) in [("Hint", "advice"), ("Schedule", "schedule"), ("Next run", "next")] {
        let value = if key == "next" { asked.time(&reply, key) } else { text(&reply, key) };
        if !value.is_empty() {
            lines += &format!("  {label}: {value}\n");
        }
    }
    for run in reply["executions"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        lines += &format!("  Output: bellwether output {run}\n");
    }
    asked.print(lines.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// How a list is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Columns,
    Wide,
    /// The answer of the API, byte for byte.
    Json,
    Name,
}

impl Format {
    pub(super) fn of(asked: &Asked<'_>) -> Result<Self, Refusal> {
        match asked.option("output") {
            None => Ok(Self::Columns),
            Some("wide") => Ok(Self::Wide),
            Some("json") => Ok(Self::Json),
            Some("name") => Ok(Self::Name),
            Some(_) => {
                Err(Refusal::new(super::super::USAGE, "--output must be wide, json or name"))
            }
        }
    }
}
