//! `bellwether status`: what needs attention, what runs, what is next, and how the cluster is.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use serde_json::Value;

use super::lists::last_failure;
use crate::cli::client::failure::Failure;
use crate::cli::client::http::REFUSED;
use crate::cli::client::{Request, items, strings, text, value_of};
use crate::cli::context::Context;
use crate::cli::format::table::{Format, copy, length};
use crate::text::escape_control;

/// How long the agent may say nothing: less than a health check may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many jobs that need someone are shown, and how many runs.
const JOBS_SHOWN: usize = 10;
const RUNS_SHOWN: usize = 3;
/// Most characters of the last line of an output.
const LINE_MAX: usize = 60;

/// What the codes of `/ready` mean that come without a message.
const REASONS: [(&str, &str); 11] = [
    ("starting", "it is still reading its journal"),
    ("no_leader", "the cluster has no leader"),
    ("not_registered", "the leader does not know it yet"),
    ("no_launcher", "the process that starts the jobs is missing"),
    ("clock", "its clock is wrong"),
    ("zone_missing", "the system lacks the time zone of a job; see the log"),
    ("overdue", "jobs are more than five seconds late"),
    ("disk_full", "the disk of the data directory is full"),
    ("leaving", "the agent is stopping"),
    ("clock_set_back", "the clock was set back; jobs at fixed times wait until it has caught up"),
    ("anonymous", "callers without a token have a role; see the setting anonymous"),
];

/// Shows the state of the jobs and the cluster. The exit code is 1 if the node is not ready, or
/// could not load one of its files.
pub(in crate::cli) fn status(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    cx.client.timeout.set(TIMEOUT);
    let ready = value_of(cx.client.exchange(Request::get("/ready"))?)?;
    let is_ready = ready["ready"] == true;
    let is_healthy =
        is_ready && !strings(&ready["warnings"]).any(|code| code.ends_with("_invalid"));
    let code = if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(REFUSED) };
    if is_healthy && cx.line.has("quiet") {
        return Ok(code);
    }
    if Format::of(cx) == Format::Json {
        copy(cx, cx.client.open("/v1/summary")?)?;
        return Ok(code);
    }
    if !is_ready {
        let reasons = problems(&ready, "reasons").join("; ");
        cx.print(cx.wrap(format!("This node is not ready: {reasons}")).as_bytes())?;
    }
    for warning in problems(&ready, "warnings") {
        cx.print(cx.wrap(format!("Warning: {warning}")).as_bytes())?;
    }
    if cx.line.has("quiet") {
        return Ok(code);
    }
    for part in [needs, running, next, cluster] {
        match part(cx) {
            Ok(text) => cx.print(text.as_bytes())?,
            // The rest would fail for the same reason.
            Err(failure) if failure.code == REFUSED || !is_ready => {
                log::warn!("{}", failure.message);
                break;
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(code)
}

/// The messages for the codes under `key` in the response of `/ready`. A pause has its own line.
fn problems(ready: &Value, key: &str) -> Vec<String> {
    let mut messages = Vec::new();
    for code in strings(&ready[key]).filter(|code| code != "paused") {
        let before = messages.len();
        let sent = items(&ready["problems"]).filter(|problem| problem["code"] == code);
        messages.extend(sent.map(|problem| text(problem, "message")));
        if messages.len() == before {
            let known = REASONS.iter().find(|(known, _)| *known == code);
            messages.push(known.map_or(code, |(_, message)| (*message).to_owned()));
        }
    }
    messages
}

/// The jobs that need someone, and why.
fn needs(cx: &Context<'_>) -> Result<String, Failure> {
    let mut names = Vec::new();
    // Clauses that begin with a state, the worst first.
    let mut jobs = BTreeMap::<String, Vec<String>>::new();
    let list = cx.client.get("/v1/attention")?;
    for job in items(&list) {
        let name = text(job, "job_name");
        let needs = jobs.entry(name.clone()).or_default();
        if !job["failing_since"].is_null() {
            let times = match job["failures_in_a_row"].as_u64() {
                Some(1) => String::new(),
                Some(count) => format!(" {count} times"),
                None => " again and again".into(),
            };
            let since = cx.since(job, "failing_since");
            // Only the jobs that are shown are asked about.
            let why = if names.len() < JOBS_SHOWN { last_words(cx, &name) } else { String::new() };
            needs.push(format!("failed{times} {since}{why}"));
        }
        if !job["long_since"].is_null() {
            let since = cx.since(job, "long_since");
            needs.push(format!("running longer than usual {since}"));
        }
        if !job["late_since"].is_null() && needs.is_empty() {
            needs.push(format!("late {}", cx.since(job, "late_since")));
        }
        names.push(name);
    }
    for (name, about) in unaccounted(cx)? {
        let needs = jobs.entry(name.clone()).or_insert_with(|| {
            names.push(name);
            Vec::new()
        });
        needs.retain(|known| !known.starts_with("late"));
        needs.push(about);
    }
    if names.is_empty() {
        return Ok("No job needs attention.\n".into());
    }
    let width = names.iter().take(JOBS_SHOWN).map(|name| name.chars().count()).max().unwrap_or(0);
    let mut lines = match names.len() {
        1 => "1 job needs attention:\n".to_owned(),
        count => format!("{count} jobs need attention:\n"),
    };
    for name in names.iter().take(JOBS_SHOWN) {
        let about = jobs.get(name).map_or(String::new(), |needs| needs.join("; "));
        let line = cx.wrap(format!("  {name:width$}  {}", cx.marked(&about)));
        lines += &cx.painted(line, width + 4);
    }
    if let Some(more) = names.len().checked_sub(JOBS_SHOWN).filter(|more| *more > 0) {
        lines += &format!("  and {more} more\n");
    }
    Ok(lines + "  See: bellwether why JOB, bellwether output JOB\n")
}

/// The runs of the last 24 hours that were missed or lost, by job, in one clause each.
fn unaccounted(cx: &Context<'_>) -> Result<Vec<(String, String)>, Failure> {
    let query = "state=missed,lost&since=24h&output_size_limit=0\
                 &fields=job_name,state,scheduled_for,reason,skipped_count";
    let list = cx.client.get(&format!("/v1/executions?{query}"))?;
    let mut jobs = BTreeMap::<(String, String), (u64, &Value)>::new();
    for run in items(&list) {
        let count = run["skipped_count"].as_u64().unwrap_or(1);
        let key = (text(run, "job_name"), text(run, "state"));
        jobs.entry(key).or_insert((0, run)).0 += count;
    }
    let clause = |((name, state), (count, newest)): ((String, String), (u64, &Value))| {
        let due = cx.time(newest, "scheduled_for");
        let times = if count == 1 { String::new() } else { format!(" {count} times, last") };
        let due = if cx.is_terminal { due } else { format!("at {due}") };
        (name, format!("{state}{times} {due}: {}", text(newest, "reason")))
    };
    Ok(jobs.into_iter().map(clause).collect())
}

/// Why the last run of a job has failed, and the last line that it has printed.
fn last_words(cx: &Context<'_>, job: &str) -> String {
    let Some(run) = last_failure(cx, job) else { return String::new() };
    let reason = text(&run, "reason");
    let mut lines = run["output"].as_str().unwrap_or_default().lines().map(str::trim);
    let line = escape_control(lines.rfind(|line| !line.is_empty()).unwrap_or_default());
    if reason.contains(&line) {
        return format!(": {reason}");
    }
    match line.char_indices().nth(LINE_MAX) {
        Some((end, _)) => format!(": {reason}: \"{}…\"", &line[..end]),
        None => format!(": {reason}: \"{line}\""),
    }
}

/// The open runs, with the time that each usually takes.
fn running(cx: &Context<'_>) -> Result<String, Failure> {
    // An agent of an older version would refuse `fields` with a key that it does not know.
    let path = format!("/v1/busy?_end={RUNS_SHOWN}&output_size_limit=0");
    let answer = cx.client.open(&path)?;
    let count = answer.total.unwrap_or(0);
    let mut runs = Vec::new();
    for run in items(&value_of(answer)?) {
        let (job, state) = (text(run, "job_name"), text(run, "state"));
        let state = if state == "running" { String::new() } else { format!(" ({state})") };
        let (node, since) = (text(run, "node_name"), cx.since(run, "started_at"));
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
    Ok(cx.cut(line) + "\n")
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
fn next(cx: &Context<'_>) -> Result<String, Failure> {
    let pause = cx.client.get("/v1/pause")?;
    if pause["paused"] == true {
        let (since, note) = (cx.since(&pause, "since"), text(&pause, "note"));
        let note = if note.is_empty() { note } else { format!(": {note}") };
        let line = format!("Next:    nothing; the schedules have been paused {since}{note}");
        return Ok(cx.cut(line) + "\n         To resume: bellwether unpause\n");
    }
    let answer = cx.client.open("/v1/upcoming?_end=1")?;
    let count = answer.total.unwrap_or(0);
    let jobs = value_of(answer)?;
    let Some(job) = jobs.get(0) else {
        return Ok("Next:    nothing in the next 24 hours\n".into());
    };
    let more = if count == 1 { "1 job".into() } else { format!("{count} jobs") };
    let (name, at) = (text(job, "job_name"), cx.time(job, "next"));
    let at = if cx.is_terminal { at } else { format!("at {at}") };
    Ok(cx.cut(format!("Next:    {name} {at}; {more} in the next 24 hours")) + "\n")
}

/// The servers and workers, and which of them do not answer.
fn cluster(cx: &Context<'_>) -> Result<String, Failure> {
    let members = cx.client.get("/v1/members")?;
    let with = |key: &'static str, value: &'static str| {
        items(&members).filter(move |node| node[key] == value)
    };
    let leader = match with("role", "leader").next() {
        Some(node) => format!("{} leads", text(node, "Name")),
        None => "no leader".into(),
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
        [name] => format!("; {name} does not respond"),
        names => format!("; {} do not respond", names.join(", ")),
    };
    Ok(cx.cut(format!("Cluster: {servers}, {leader}{workers}{silent}")) + "\n")
}
