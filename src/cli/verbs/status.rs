//! `bellwether status`: what needs someone, what runs, what is next, and how the cluster is.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use serde_json::Value;

use super::super::client::REFUSED;
use super::asker::{in_path, text, value_of};
use super::lists::Format;
use super::rows::{copy, length};
use super::{Asked, Refusal};
use crate::text::escape_control;

/// How long the agent may say nothing: less than a health check may take.
const PATIENCE: Duration = Duration::from_secs(10);
/// How many jobs that need someone are shown, and how many runs.
const JOBS_SHOWN: usize = 10;
const RUNS_SHOWN: usize = 3;
/// Most characters of the last line of an output.
const LINE_MAX: usize = 60;

/// What the reasons of `/ready` mean.
const REASONS: [(&str, &str); 9] = [
    ("starting", "it is still reading its journal"),
    ("no_leader", "the cluster has no leader"),
    ("not_registered", "the leader does not know it yet"),
    ("no_launcher", "the process that starts the jobs is missing"),
    ("clock", "its clock is wrong"),
    ("zone_missing", "the system lacks the time zone of a job; see the log"),
    ("overdue", "jobs are more than five seconds late"),
    ("disk_full", "the disk of the data directory is full"),
    ("leaving", "the agent is stopping"),
];

/// Shows the state of the jobs and the cluster. The exit code is 1 if the node is not ready.
pub(super) fn status(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    asked.asker.patience.set(PATIENCE);
    let ready = value_of(asked.asker.send("GET", "/ready", None)?)?;
    let is_ready = ready["ready"] == true;
    let code = if is_ready { ExitCode::SUCCESS } else { ExitCode::from(REFUSED) };
    if is_ready && asked.has("quiet") {
        return Ok(code);
    }
    if Format::of(asked)? == Format::Json {
        copy(asked, asked.asker.ask("GET", "/v1/summary", None)?)?;
        return Ok(code);
    }
    if !is_ready {
        asked.print(readiness(&ready).as_bytes())?;
    }
    if asked.has("quiet") {
        return Ok(code);
    }
    for part in [needs, running, next, cluster] {
        match part(asked) {
            Ok(text) => asked.print(text.as_bytes())?,
            // The rest would fail for the same reason.
            Err(refusal) if refusal.code == REFUSED || !is_ready => {
                log::warn!("{}", refusal.sentence);
                break;
            }
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(code)
}

/// Why the node is not ready.
fn readiness(ready: &Value) -> String {
    let codes = ready["reasons"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let reasons = codes.map(|code| {
        let known = REASONS.iter().find(|row| row.0 == code);
        known.map_or_else(|| escape_control(code), |row| row.1.to_owned())
    });
    format!("This node is not ready: {}\n", reasons.collect::<Vec<_>>().join("; "))
}

/// The jobs that need someone, and why.
fn needs(asked: &Asked<'_>) -> Result<String, Refusal> {
    let mut names = Vec::new();
    // Clauses that begin with a state, the worst first.
    let mut jobs = BTreeMap::<String, Vec<String>>::new();
    let list = asked.asker.get("/v1/attention")?;
    for job in items(&list) {
        let name = text(job, "job_name");
        let needs = jobs.entry(name.clone()).or_default();
        if !job["failing_since"].is_null() {
            let times = match job["failures_in_a_row"].as_u64() {
                Some(1) => String::new(),
                Some(count) => format!(" {count} times"),
                None => " again and again".into(),
            };
            let since = asked.since(job, "failing_since");
            // Only the jobs that are shown are asked about.
            let why =
                if names.len() < JOBS_SHOWN { last_words(asked, &name)? } else { String::new() };
            needs.push(format!("failed{times} {since}{why}"));
        }
        if !job["long_since"].is_null() {
            let since = asked.since(job, "long_since");
            needs.push(format!("running longer than usual {since}"));
        }
        if !job["late_since"].is_null() && needs.is_empty() {
            needs.push(format!("late {}", asked.since(job, "late_since")));
        }
        names.push(name);
    }
    for (name, about) in unaccounted(asked)? {
        let needs = jobs.entry(name.clone()).or_insert_with(|| {
            names.push(name);
            Vec::new()
        });
        needs.retain(|known| !known.starts_with("late"));
        needs.push(about);
    }
    if names.is_empty() {
        return Ok("No job needs you.\n".into());
    }
    let width = names.iter().take(JOBS_SHOWN).map(|name| name.chars().count()).max().unwrap_or(0);
    let mut lines = match names.len() {
        1 => "1 job needs you:\n".to_owned(),
        count => format!("{count} jobs need you:\n"),
    };
    for name in names.iter().take(JOBS_SHOWN) {
        let about = jobs.get(name).map_or(String::new(), |needs| needs.join("; "));
        let line = asked.cut(format!("  {name:width$}  {}", asked.marked(&about)));
        lines += &asked.painted(line, width + 4);
        lines.push('\n');
    }
    if let Some(more) = names.len().checked_sub(JOBS_SHOWN).filter(|more| *more > 0) {
        lines += &format!("  and {more} more\n");
    }
    Ok(lines + "  See: bellwether why JOB, bellwether output JOB\n")
}

/// The runs of the last 24 hours that were missed or lost, by job, in one clause each.
fn unaccounted(asked: &Asked<'_>) -> Result<Vec<(String, String)>, Refusal> {
    let query = "state=missed,lost&since=24h&output_size_limit=0\
                 &fields=job_name,state,scheduled_for,reason,skipped_count";
    let list = asked.asker.get(&format!("/v1/executions?{query}"))?;
    let mut jobs = BTreeMap::<(String, String), (u64, &Value)>::new();
    for run in items(&list) {
        let count = run["skipped_count"].as_u64().unwrap_or(1);
        let key = (text(run, "job_name"), text(run, "state"));
        jobs.entry(key).or_insert((0, run)).0 += count;
    }
    let clause = |((name, state), (count, newest)): ((String, String), (u64, &Value))| {
        let due = asked.time(newest, "scheduled_for");
        let times = if count == 1 { String::new() } else { format!(" {count} times, last") };
        let due = if asked.is_terminal { due } else { format!("at {due}") };
        (name, format!("{state}{times} {due}: {}", text(newest, "reason")))
    };
    Ok(jobs.into_iter().map(clause).collect())
}

/// Why the last run of a job has failed, and the last line that it has printed.
fn last_words(asked: &Asked<'_>, job: &str) -> Result<String, Refusal> {
    let query = "state=failed,timed_out,killed,lost&output_size_limit=400&_end=1\
                 &fields=reason,output";
    let runs = asked.asker.get(&format!("/v1/jobs/{}/executions?{query}", in_path(job)))?;
    let Some(run) = runs.get(0) else { return Ok(String::new()) };
    let reason = text(run, "reason");
    let output = run["output"].as_str().unwrap_or_default();
    let line = output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
    let line: String = escape_control(line.trim()).chars().take(LINE_MAX).collect();
    Ok(if line.is_empty() || line == reason {
        format!(": {reason}")
    } else {
        format!(": {reason}: \"{line}\"")
    })
}

/// The open runs, with the time that each usually takes.
fn running(asked: &Asked<'_>) -> Result<String, Refusal> {
    // An agent of an older version would refuse `fields` with a key that it does not know.
    let path = format!("/v1/busy?_end={RUNS_SHOWN}&output_size_limit=0");
    let answer = asked.asker.ask("GET", &path, None)?;
    let count = answer.total.unwrap_or(0);
    let mut runs = Vec::new();
    for run in items(&value_of(answer)?) {
        let (job, state) = (text(run, "job_name"), text(run, "state"));
        let state = if state == "running" { String::new() } else { format!(" ({state})") };
        let (node, since) = (text(run, "node_name"), asked.since(run, "started_at"));
        runs.push(format!("{job} on {node} {since}{state}{}", usual(run)));
    }
    let more = match count.saturating_sub(RUNS_SHOWN as u64) {
        0 => String::new(),
        more => format!(", and {more} more"),
    };
    let line = if runs.is_empty() {
        "Running: nothing".to_owned()
    } else {
        format!("Running: {}{more}", runs.join(", "))
    };
    Ok(asked.cut(line) + "\n")
}

/// How long the job of a run usually takes, if enough of its runs have succeeded.
fn usual(run: &Value) -> String {
    match run["usual_ms"].as_u64() {
        None => String::new(),
        Some(..1_000) => " (usually less than 1s)".into(),
        Some(usual) => format!(" (usually {})", length(usual / 1_000)),
    }
}

/// The next due time, or why there is none.
fn next(asked: &Asked<'_>) -> Result<String, Refusal> {
    let pause = asked.asker.get("/v1/pause")?;
    if pause["paused"] == true {
        let (since, note) = (asked.since(&pause, "since"), text(&pause, "note"));
        let note = if note.is_empty() { note } else { format!(": {note}") };
        let line = format!("Next:    nothing; the schedules have been paused {since}{note}");
        return Ok(asked.cut(line) + "\n         To go on: bellwether unpause\n");
    }
    let answer = asked.asker.ask("GET", "/v1/upcoming?_end=1", None)?;
    let count = answer.total.unwrap_or(0);
    let jobs = value_of(answer)?;
    let Some(job) = jobs.get(0) else {
        return Ok("Next:    nothing in the next 24 hours\n".into());
    };
    let more = if count == 1 { "1 job".into() } else { format!("{count} jobs") };
    let (name, at) = (text(job, "job_name"), asked.time(job, "next"));
    let at = if asked.is_terminal { at } else { format!("at {at}") };
    Ok(asked.cut(format!("Next:    {name} {at}; {more} in the next 24 hours")) + "\n")
}

/// The servers and workers, and which of them do not answer.
fn cluster(asked: &Asked<'_>) -> Result<String, Refusal> {
    let members = asked.asker.get("/v1/members")?;
    let with = |key: &'static str, value: &'static str| {
        items(&members).filter(move |node| node[key] == value)
    };
    let leader = match with("role", "leader").next() {
        Some(node) => format!("{} leads", text(node, "Name")),
        None => "nobody leads".into(),
    };
    let present = || items(&members).filter(|node| node["statusText"] != "left");
    let count = |is_worker: bool| {
        let found = present().filter(|node| (node["role"] == "worker") == is_worker);
        let (all, alive) = found.fold((0, 0), |(all, alive), node| {
            (all + 1, alive + usize::from(node["statusText"] == "alive"))
        });
        let kind = if is_worker { "worker" } else { "server" };
        let plural = if all == 1 { "" } else { "s" };
        if all == alive {
            (all, format!("{all} {kind}{plural}"))
        } else {
            (all, format!("{alive} of {all} {kind}{plural}"))
        }
    };
    let ((_, servers), (workers, worker_text)) = (count(false), count(true));
    let workers = if workers == 0 { String::new() } else { format!(", {worker_text}") };
    let silent: Vec<String> = with("statusText", "failed").map(|node| text(node, "Name")).collect();
    let silent = match silent.as_slice() {
        [] => String::new(),
        [name] => format!("; {name} does not answer"),
        names => format!("; {} do not answer", names.join(", ")),
    };
    Ok(asked.cut(format!("Cluster: {servers}, {leader}{workers}{silent}")) + "\n")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
