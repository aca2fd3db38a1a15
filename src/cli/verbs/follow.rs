//! The verbs that start, follow and end runs: `run`, `output` and `kill`.

use std::os::fd::AsFd;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::Value;

use super::super::client::{ClientAnswer, NO_ANSWER, REFUSED, UNKNOWN};
use super::asker::{in_path, text, value_of};
use super::rows::copy;
use super::{Asked, Refusal};
use crate::sys::file::wait_readable;
use crate::sys::random;
use crate::sys::signal::{Signal, SignalPipe};

/// The pause between two questions whether a run has ended.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// How long a retry may take to appear after a run has failed.
const RETRY_WITHIN: u32 = 50;
/// How often a run is requested whose start is not known.
const TRIES: u32 = 25;
/// Most runs that one start can have: one on each node.
const RUNS_MAX: usize = 1_100;

/// The exit code when nobody knows how a run has ended, or it never started.
const NOBODY_KNOWS: u8 = 125;
/// The exit code for a run that took longer than its timeout, as that of timeout(1).
const TIMED_OUT: u8 = 124;

/// Waits a moment before the next question.
fn pause() {
    sleep(ASK_AGAIN_AFTER);
}

/// Starts a job, and perhaps follows it to its end.
pub(super) fn run(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let mut code = 0;
    for name in &asked.line.words {
        let path = format!("/v1/jobs/{}", in_path(name));
        let started = start(asked, &format!("{path}/run"));
        let answer = started.map_err(|refusal| asked.asker.or_unknown(name, refusal))?;
        let group = answer.group.unwrap_or(0);
        if !asked.has("follow") {
            asked.print(
                format!("{name} runs; follow it: bellwether output {name} -f\n").as_bytes(),
            )?;
            continue;
        }
        let last = follow_group(asked, &path, group)?;
        code = if code == 0 { last } else { code };
    }
    Ok(ExitCode::from(code))
}

/// Requests a run. If nobody knows whether it was started, the same request is sent again, so that
/// the job runs once.
fn start(asked: &Asked<'_>, path: &str) -> Result<ClientAnswer, Refusal> {
    let key = random::u64().map_err(|error| Refusal::new(REFUSED, error.to_string()))?;
    let mut unknown = None;
    for _ in 0..TRIES {
        match asked.asker.post_once(path, key) {
            Err(refusal) if refusal.code == UNKNOWN => unknown = Some(refusal),
            // The agent that got the first request may be starting again.
            Err(refusal) if refusal.code == NO_ANSWER && unknown.is_some() => {}
            other => return other,
        }
        pause();
    }
    Err(unknown.unwrap_or_else(|| Refusal::new(UNKNOWN, "the outcome is not known")))
}

/// Shows the output of all runs that one start has caused, one after the other, and their retries.
/// Returns the exit code of the first node on which the job did not succeed.
fn follow_group(asked: &Asked<'_>, path: &str, group: u64) -> Result<u8, Refusal> {
    let job = asked.asker.get(path)?;
    let detach = Detach::new();
    let mut shown: Vec<String> = Vec::new();
    let mut patience = RETRY_WITHIN;
    loop {
        let runs = runs_of(asked, path, group)?;
        let new = runs.iter().find(|run| !shown.contains(&text(run, "id")));
        if let Some(run) = new {
            let id = text(run, "id");
            log::info!("run {id} on {}", text(run, "node_name"));
            detach.is_at(&id);
            shown.push(id.clone());
            patience = RETRY_WITHIN;
            let run = follow_run(asked, path, &id)?;
            let next = if may_be_retried(&run, &job) { "; it is tried again" } else { "" };
            log::info!("{}{next}", outcome(&run));
            continue;
        }
        let last = last_attempts(&runs);
        // A retry appears a moment after the run has failed.
        if runs.is_empty() || last.iter().any(|run| may_be_retried(run, &job)) {
            patience = patience.saturating_sub(1);
            if patience > 0 {
                pause();
                continue;
            }
        }
        if last.is_empty() {
            log::warn!("no run has appeared; see: bellwether why {}", text(&job, "name"));
            return Ok(NOBODY_KNOWS);
        }
        return Ok(conclude(&last));
    }
}

/// Whether another attempt follows a run that has ended.
fn may_be_retried(run: &Value, job: &Value) -> bool {
    let is_known = matches!(run["state"].as_str(), Some("failed" | "timed_out"));
    let is_lost = run["state"] == "lost" && job["idempotent"] == true;
    (is_known || is_lost) && run["attempt"].as_u64() <= job["retries"].as_u64()
}

/// The runs that decide: those without a later attempt, in order of their nodes. A retry belongs to
/// the failed run on its node, or if there is none, to one on another.
fn last_attempts(runs: &[Value]) -> Vec<&Value> {
    let mut open: Vec<&Value> = Vec::new();
    let mut attempts: Vec<u64> = runs.iter().filter_map(|run| run["attempt"].as_u64()).collect();
    attempts.dedup();
    for attempt in attempts {
        let new = || runs.iter().filter(|run| run["attempt"] == attempt);
        let is_before = |run: &&Value| run["attempt"].as_u64() == attempt.checked_sub(1);
        let mut moved = 0;
        for run in new() {
            let same =
                |before: &&Value| is_before(before) && before["node_name"] == run["node_name"];
            match open.iter().position(same) {
                Some(at) => drop(open.remove(at)),
                None => moved += usize::from(attempt > 1),
            }
        }
        for _ in 0..moved {
            let failed = |run: &&Value| is_before(run) && run["state"] != "succeeded";
            if let Some(at) = open.iter().position(failed) {
                open.remove(at);
            }
        }
        open.extend(new());
    }
    open.sort_by_key(|run| run["node_name"].as_str());
    open
}

/// Says how the job ended on each node if there are several. Returns the first exit code that is
/// not 0.
fn conclude(runs: &[&Value]) -> u8 {
    let failed: Vec<u8> = runs.iter().map(|run| exit_code(run)).filter(|code| *code != 0).collect();
    if runs.len() > 1 {
        let names = runs.iter().map(|run| text(run, "node_name"));
        let width = names.map(|name| name.chars().count()).max().unwrap_or(0);
        for run in runs {
            log::info!("{:width$}  {}", text(run, "node_name"), outcome(run));
        }
        match failed.len() {
            0 => log::info!("succeeded on all {} nodes", runs.len()),
            count => log::info!("failed on {count} of {} nodes", runs.len()),
        }
    }
    failed.first().copied().unwrap_or(0)
}

/// Lets Ctrl-C end the program while it follows a run, and says that the run goes on.
struct Detach(Arc<Mutex<String>>);

impl Detach {
    fn new() -> Self {
        let id = Arc::new(Mutex::new(String::new()));
        let shared = Arc::clone(&id);
        // Without this, the signal ends the program as usual.
        if let Ok(signals) = SignalPipe::new() {
            thread::spawn(move || Self::wait(&signals, &shared));
        }
        Self(id)
    }

    /// Notes which run is being followed.
    fn is_at(&self, id: &str) {
        if let Ok(mut current) = self.0.lock() {
            id.clone_into(&mut current);
        }
    }

    fn wait(signals: &SignalPipe, id: &Mutex<String>) {
        let code = loop {
            let _ = wait_readable(signals.as_fd(), Duration::from_secs(3_600));
            match signals.next() {
                Ok(Some(Signal::Interrupt)) => break 130,
                Ok(Some(Signal::Terminate)) => break 143,
                Ok(Some(Signal::Hangup)) => break 129,
                Ok(_) => {}
                Err(_) => return,
            }
        };
        let id = id.lock().map_or_else(|_| String::new(), |id| id.clone());
        log::info!(
            "the run goes on; watch it: bellwether output {id} -f; end it: bellwether kill {id}"
        );
        std::process::exit(code);
    }
}

/// The runs that the start with the number `group` has caused.
fn runs_of(asked: &Asked<'_>, path: &str, group: u64) -> Result<Vec<Value>, Refusal> {
    let query = format!("{path}/executions?state=all&output_size_limit=0&_end={RUNS_MAX}");
    let all = asked.asker.get(&query)?;
    let all = all.as_array().into_iter().flatten();
    let mut runs: Vec<Value> = all.filter(|run| run["group"] == group).cloned().collect();
    runs.sort_by_key(|run| run["attempt"].as_u64());
    Ok(runs)
}

/// Shows the output of a run until it ends, and returns the run.
fn follow_run(asked: &Asked<'_>, path: &str, id: &str) -> Result<Value, Refusal> {
    let run = format!("{path}/executions/{}", in_path(id));
    loop {
        let output = asked.asker.follow(&format!("{run}/output?follow"));
        match output.and_then(|answer| copy(asked, answer)) {
            Ok(()) => {}
            // The reader has gone.
            Err(refusal) if refusal.code == 0 => return Err(refusal),
            Err(refusal) => log::warn!("{}; the run goes on", refusal.sentence),
        }
        let state = asked.asker.get(&format!("{run}?output_size_limit=0"))?;
        if !is_open(&state) {
            return Ok(state);
        }
        pause();
    }
}

fn is_open(run: &Value) -> bool {
    let open = ["claimed", "queued", "starting", "running", "terminating"];
    run["state"].as_str().is_some_and(|state| open.contains(&state))
}

/// What became of a run, as a sentence.
fn outcome(run: &Value) -> String {
    let (state, reason) = (text(run, "state"), text(run, "reason"));
    let took = super::rows::took(run, "duration_ms");
    let reason = if reason.is_empty() { reason } else { format!(": {reason}") };
    let attempt = match run["attempt"].as_u64() {
        Some(number @ 2..) => format!(" at try {number}"),
        _ => String::new(),
    };
    let took = if took.is_empty() { took } else { format!(" after {took}") };
    format!("{state}{attempt}{took}{reason}")
}

/// The exit code that says what became of a run: its own, or that of a shell or timeout(1).
fn exit_code(run: &Value) -> u8 {
    let own = run["exit_code"].as_u64().and_then(|code| u8::try_from(code).ok());
    let signal = run["signal"].as_u64().and_then(|signal| u8::try_from(signal).ok());
    match run["state"].as_str() {
        Some("succeeded") => 0,
        Some("timed_out") => TIMED_OUT,
        Some("failed" | "killed") => match (own, signal) {
            (Some(0) | None, None) if run["state"] == "killed" => NOBODY_KNOWS,
            // The command could not be started, as a shell says it.
            (None, None) if text(run, "reason").contains("no such file") => 127,
            (None, None) => 126,
            (Some(code), _) => code,
            (None, Some(signal)) => signal.saturating_add(128),
        },
        _ => NOBODY_KNOWS,
    }
}

/// Shows what a run has printed.
pub(super) fn output(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let (path, id) = run_named(asked, asked.word(0))?;
    let run = format!("{path}/executions/{}", in_path(&id));
    if asked.has("follow") {
        Detach::new().is_at(&id);
        let ended = follow_run(asked, &path, &id)?;
        let code = if asked.has("exit-code") { exit_code(&ended) } else { 0 };
        return Ok(ExitCode::from(code));
    }
    copy(asked, asked.asker.ask("GET", &format!("{run}/output"), None)?)?;
    let code = if asked.has("exit-code") {
        exit_code(&asked.asker.get(&format!("{run}?output_size_limit=0"))?)
    } else {
        0
    };
    Ok(ExitCode::from(code))
}

/// Ends a run, or all open runs of a job.
pub(super) fn kill(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    for word in &asked.line.words {
        let runs: Vec<Value> = if is_run(word) {
            vec![run_with_id(asked, word)?]
        } else {
            let all = asked.asker.get("/v1/busy?output_size_limit=0")?;
            let all = all.as_array().into_iter().flatten();
            all.filter(|run| run["job_name"] == **word).cloned().collect()
        };
        if runs.is_empty() {
            let none = format!("{word} has no open run");
            return Err(asked
                .asker
                .job(word)
                .map_or_else(|refusal| refusal, |_| Refusal::new(REFUSED, none)));
        }
        for run in runs {
            let (job, id) = (text(&run, "job_name"), text(&run, "id"));
            let action = if asked.has("forget") { "forget" } else { "kill" };
            let path = format!("/v1/jobs/{}/executions/{}/{action}", in_path(&job), in_path(&id));
            let state = value_of(asked.asker.ask("POST", &path, None)?)?;
            asked.print(format!("{id} of {job}: {}\n", text(&state, "state")).as_bytes())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Whether a word is the id of a run, such as `8123-db1-2`, and not the name of a job.
fn is_run(word: &str) -> bool {
    let mut parts = word.split('-');
    let is_number = |part: Option<&str>| {
        part.is_some_and(|part| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit()))
    };
    is_number(parts.next()) && is_number(parts.next_back()) && parts.next().is_some()
}

/// The run with this id, whichever job it belongs to.
fn run_with_id(asked: &Asked<'_>, id: &str) -> Result<Value, Refusal> {
    let group = id.split('-').next().and_then(|group| group.parse::<u64>().ok()).unwrap_or(0);
    let before = group.saturating_add(1);
    let query =
        format!("/v1/executions?state=all&output_size_limit=0&before={before}&_end={RUNS_MAX}");
    let all = asked.asker.get(&query)?;
    let found = all.as_array().into_iter().flatten().find(|run| run["id"] == id);
    found
        .cloned()
        .ok_or_else(|| Refusal::new(REFUSED, format!("no run {id} is kept; see: bellwether runs")))
}

/// The path of the job and the id of the run that a word means: a run, or the newest of a job.
fn run_named(asked: &Asked<'_>, word: &str) -> Result<(String, String), Refusal> {
    if is_run(word) {
        let run = run_with_id(asked, word)?;
        return Ok((format!("/v1/jobs/{}", in_path(&text(&run, "job_name"))), word.to_owned()));
    }
    let path = asked.asker.job(word)?;
    let newest = asked.asker.get(&format!("{path}/executions?output_size_limit=0&_end=1"))?;
    match newest.get(0) {
        Some(run) => Ok((path, text(run, "id"))),
        None => Err(Refusal::new(REFUSED, format!("{word} has not run yet"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_exit_code_says_what_became_of_a_run() {
        for (state, code, signal, reason, wanted) in [
            ("succeeded", json!(0), json!(null), "", 0),
            ("failed", json!(3), json!(null), "", 3),
            ("failed", json!(125), json!(null), "", 125),
            ("failed", json!(null), json!(15), "", 143),
            ("failed", json!(null), json!(null), "x: no such file or directory", 127),
            ("failed", json!(null), json!(null), "x: permission denied", 126),
            ("timed_out", json!(null), json!(9), "", 124),
            ("killed", json!(null), json!(15), "", 143),
            ("killed", json!(null), json!(null), "", 125),
            ("lost", json!(null), json!(null), "", 125),
            ("skipped", json!(null), json!(null), "", 125),
        ] {
            let run = json!({"state":state,"exit_code":code,"signal":signal,"reason":reason});
            assert_eq!(exit_code(&run), wanted, "{run}");
        }
    }

    #[test]
    fn the_last_attempt_on_each_node_decides() {
        for (runs, wanted) in [
            (&[("a", 1, 0)][..], &["a1"][..]),
            (&[("a", 1, 1), ("a", 2, 0)], &["a2"]),
            (&[("a", 1, 1), ("b", 2, 0)], &["b2"]),
            (&[("b", 1, 0), ("a", 1, 1), ("a", 2, 1), ("a", 3, 0)], &["a3", "b1"]),
            (&[("a", 1, 3), ("b", 1, 1), ("b", 2, 0)], &["a1", "b2"]),
            (&[("a", 1, 3), ("b", 1, 0), ("c", 2, 0)], &["b1", "c2"]),
            (&[("a", 1, 3), ("b", 1, 3), ("b", 2, 3), ("c", 2, 0)], &["b2", "c2"]),
        ] {
            let run = |(node, attempt, code): &(&str, u64, u8)| {
                let state = if *code == 0 { "succeeded" } else { "failed" };
                json!({"node_name": node, "attempt": attempt, "state": state, "exit_code": code})
            };
            let runs: Vec<Value> = runs.iter().map(run).collect();
            let last = last_attempts(&runs);
            let found =
                last.iter().map(|run| format!("{}{}", text(run, "node_name"), run["attempt"]));
            assert_eq!(found.collect::<Vec<_>>(), wanted, "{runs:?}");
        }
    }

    #[test]
    fn a_run_is_told_from_a_job() {
        for (word, wanted) in [
            ("8123-db1-2", true),
            ("17-web-eu-1-1", true),
            ("backup", false),
            ("2-day-report", false),
            ("7-1", false),
        ] {
            assert_eq!(is_run(word), wanted, "{word}");
        }
    }
}
