//! The commands that start, follow and end runs: `run`, `output` and `kill`.

use std::cell::LazyCell;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use serde_json::json;

use bellwether_api::ErrorCode;
use bellwether_api::types::ExecutionState::{self, Ended};
use bellwether_api::types::{self, ConsequenceKind, IncidentItem, Job, JobStateName};
use bellwether_base::sort::StableSort;
use bellwether_base::text::{escape_control, quoted};
use bellwether_core::store::FinalState::{Failed, Killed, Lost, Succeeded, TimedOut};
use bellwether_job::Feature;
use bellwether_job::fields::value::{Texts, Word};
use bellwether_sys::file::wait_readable;
use bellwether_sys::random;
use bellwether_sys::signal::{Signal, SignalPipe};

use super::leftovers;
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, NO_RESPONSE, UNKNOWN};
use crate::client::{Request, in_path, job_path, read_json};
use crate::command::CommandLine;
use crate::commands::common::incidents::ENDED_STATES;
use crate::commands::common::states::{user_of, word_of_run};
use crate::commands::common::{groups, selection};
use crate::context::{Context, confirm, is_interactive};
use crate::format::table::{copy_as, is_unstarted, took};
use crate::terminal::Content;

type Execution = types::Execution<'static>;

/// The pause between two requests that check whether a run has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a start is repeated after its outcome was first unknown. A try may take ten seconds.
const REPEAT_FOR: Duration = Duration::from_secs(15);
/// How long a retry may take to appear after a run has failed.
const RETRY_WITHIN: u32 = 50;
/// How often an agent is asked in vain about a run that is followed. It may be starting again.
const RESTART_WITHIN: u32 = 50;
/// Most runs that one start can have: one on each node.
const RUNS_MAX: usize = 1_100;
/// Largest `--tail`.
const TAIL_MAX: u64 = 1_000_000;

/// The exit code when nobody knows how a run has ended, or it never started.
const NOBODY_KNOWS: u8 = 125;
/// The exit code for a run that took longer than its timeout, as that of timeout(1).
const TIMED_OUT: u8 = 124;

/// Whose exit code a command that shows a run exits with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExitWith {
    Command,
    Run,
}

/// Waits a moment before the next request.
pub(crate) fn pause() {
    sleep(POLL_INTERVAL);
}

/// Starts a job, and perhaps follows it to its end.
pub(crate) fn run(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let params = params(cx.line).map_err(Failure::usage)?;
    if !params.is_empty() {
        // An older server would run the job without them.
        cx.client.require_feature(Feature::Inputs, "--param")?;
    }
    let request = |name: &str| {
        let request = Request::post(&cx.with_options(&(job_path(name) + "/run")));
        if params.is_empty() { request } else { request.json(&json!({ "params": params })) }
    };
    let mut names = cx.line.args.clone();
    if let Some(selected) = selection::selected(cx)? {
        names = selection::names(&selected);
    } else if names.len() > 1 {
        // Not a dry run: a job that cannot start now must not keep those before it from running.
        selection::to_change(cx)?;
    }
    let mut code = 0;
    for name in &names {
        confirm_repetition(cx, name, request(name))?;
        let started = start(cx, || request(name));
        let response =
            started.map_err(|failure| cx.client.or_unknown(name, failure).about(name))?;
        let last = conclude_start(cx, (name, ""), response)?;
        code = if code == 0 { last } else { code };
    }
    Ok(ExitCode::from(code))
}

/// Why the run that `request` starts may do work a second time, as the agent says it.
pub(super) fn why_twice(cx: &Context<'_>, request: Request) -> Option<String> {
    Some(cx.client.foresee(request, ConsequenceKind::Repeat).first()?.text.to_string())
}

/// Lets a person at a terminal decide whether `request` may do work of the job `name` again.
pub(super) fn confirm_repetition(
    cx: &Context<'_>,
    name: &str,
    request: Request,
) -> Result<(), Failure> {
    if !is_interactive() || cx.line.is_dry_run() {
        return Ok(());
    }
    let Some(why) = why_twice(cx, request) else { return Ok(()) };
    let name = escape_control(name);
    log::warn!("{name}: {why}");
    confirm(&format!("start {name} anyway"))
        .map_err(|_| Failure::refused(format!("not confirmed; {name} was not started")))
}

/// The values that the options give to parameters.
fn params(line: &CommandLine) -> Result<Texts, String> {
    let mut values = Texts::new();
    for (_, text) in line.options.iter().filter(|(option, _)| option.name == "param") {
        let Some((name, value)) = text.split_once('=') else {
            return Err(format!("--param: {} is not NAME=VALUE", quoted(text)));
        };
        if values.insert(name.to_owned(), value.to_owned()).is_some() {
            return Err(format!("--param: {} is given again", quoted(name)));
        }
    }
    Ok(values)
}

/// Says that the job `name` runs or what it waits for, or with `--follow` follows it to its end.
/// `due` is the end of a message about a rerun, and empty for other runs. Returns the exit code.
pub(super) fn conclude_start(
    cx: &Context<'_>,
    (name, due): (&str, &str),
    response: ClientResponse,
) -> Result<u8, Failure> {
    let path = job_path(name);
    let group = response.group;
    let job: Job = read_json(response)?;
    if cx.line.has("follow") && !cx.line.is_dry_run() {
        return follow_group(cx, &path, &job, group.unwrap_or(0));
    }
    // The run is claimed, so the command has succeeded even if this request fails.
    let runs = match group {
        Some(group) if !cx.line.is_dry_run() => runs_of(cx, &path, group).unwrap_or_default(),
        _ => Vec::new(),
    };
    let mut message = start_message((name, due), &runs);
    if message.chars().count() > cx.columns() {
        // The command stays on one line, so that it can be copied.
        message = match message.split_once("; follow it") {
            Some((head, command)) => format!("{}  follow it{command}", cx.wrap(head.into())),
            None => cx.wrap(message),
        };
    }
    cx.report(message.trim_end(), &format!("run {name}{due}")).map(|()| 0)
}

/// Says what has become of a start that has caused `runs`; none if they are not known.
fn start_message((name, due): (&str, &str), runs: &[Execution]) -> String {
    let wanted: Vec<&Execution> = runs.iter().filter(|run| !is_unstarted(run)).collect();
    match (wanted.first(), runs.first()) {
        (Some(run), _) if wanted.iter().all(|run| waits(run)) => {
            let verb = if run.state.is(ExecutionState::Queued) { "is queued" } else { "waits" };
            format!("{name} {verb}{due} as {}: {}", run.id, run.reason)
        }
        (None, Some(run)) => format!("{name} was not started{due}: {}", run.reason),
        (Some(run), _) if !due.is_empty() => {
            format!("{name} runs{due}; follow it: bellwether output {} -f", run.id)
        }
        _ => format!("{name} runs{due}; follow it: bellwether output {name} -f"),
    }
}

/// Whether a run will not start in a moment. Its reason says why.
fn waits(run: &Execution) -> bool {
    let is_pending_retry = run.attempt > 1 && run.state.is(ExecutionState::Claimed);
    run.state.is(ExecutionState::Queued) || run.held_up || is_pending_retry
}

/// Requests a run. If nobody knows whether it was started, the same request is sent again, so that
/// the job runs once.
pub(super) fn start(
    cx: &Context<'_>,
    request: impl Fn() -> Request,
) -> Result<ClientResponse, Failure> {
    let key = random::u64().map_err(|error| Failure::refused(error.to_string()))?;
    let key = format!("{key:016x}");
    let send = || cx.client.send(request().with_effect().header("Idempotency-Key", key.clone()));
    let unknown = match send() {
        Err(failure) if failure.code == UNKNOWN => failure,
        other => return other,
    };
    let give_up_at = Instant::now() + REPEAT_FOR;
    while Instant::now() < give_up_at {
        pause();
        match send() {
            // The agent that got the first request may be starting again.
            Err(failure) if failure.code == UNKNOWN || failure.code == NO_RESPONSE => {}
            other => return other,
        }
    }
    Err(unknown)
}

/// Shows the output of all runs that one start has caused, one after the other, and their retries.
/// Returns the exit code of the first node on which the job did not succeed.
fn follow_group(cx: &Context<'_>, path: &str, job: &Job, group: u64) -> Result<u8, Failure> {
    let detach = Detach::new();
    let mut shown: Vec<String> = Vec::new();
    let job_user = LazyCell::new(|| user_of(cx, job.name.raw()));
    let mut tries_left = RETRY_WITHIN;
    loop {
        let runs = runs_of(cx, path, group)?;
        let new = runs.iter().find(|run| !shown.contains(&run.id.to_string()));
        if let Some(run) = new {
            let id = run.id.to_string();
            log::info!("run {id} on {}", run.node_name);
            if waits(run) {
                log::info!("{}", run.reason);
            }
            detach.is_at(&id);
            shown.push(id.clone());
            tries_left = RETRY_WITHIN;
            let run = follow_run(cx, path, &id, 0, ExitWith::Run)?;
            // A run that has moved has another id.
            shown.push(run.id.to_string());
            cx.end_line();
            let user = if run.state.is(Ended(Failed)) { job_user.as_deref() } else { None };
            let next = if may_be_retried(&run, job) { "; it is retried" } else { "" };
            log::info!("{}{next}", outcome(cx, &run, user));
            continue;
        }
        let last = last_attempts(&runs);
        // A retry appears a moment after the run has failed.
        if runs.is_empty() || last.iter().any(|run| may_be_retried(run, job)) {
            tries_left = tries_left.saturating_sub(1);
            if tries_left > 0 {
                pause();
                continue;
            }
        }
        if last.is_empty() {
            log::warn!("no run has appeared; see: bellwether why {}", job.name);
            return Ok(NOBODY_KNOWS);
        }
        return Ok(conclude(cx, &last));
    }
}

/// Whether another attempt follows a run that has ended.
fn may_be_retried(run: &Execution, job: &Job) -> bool {
    let is_known = matches!(run.state.known(), Some(Ended(Failed | TimedOut)));
    let is_lost = run.state.is(Ended(Lost)) && job.idempotent;
    (is_known || is_lost) && run.attempt <= job.retries
}

/// The runs that decide: those without a later attempt, in order of their nodes. A retry belongs to
/// the failed run on its node, or if there is none, to one on another.
fn last_attempts(runs: &[Execution]) -> Vec<&Execution> {
    let mut open: Vec<&Execution> = Vec::new();
    let mut attempts: Vec<u32> = runs.iter().map(|run| run.attempt).collect();
    attempts.dedup();
    for attempt in attempts {
        let new = || runs.iter().filter(|run| run.attempt == attempt);
        let is_before = |run: &&Execution| Some(run.attempt) == attempt.checked_sub(1);
        let mut moved = 0;
        for run in new() {
            let same = |before: &&Execution| is_before(before) && before.node_name == run.node_name;
            match open.iter().position(same) {
                Some(at) => drop(open.remove(at)),
                None if attempt > 1 => moved += 1,
                None => {}
            }
        }
        for _ in 0..moved {
            let failed = |run: &&Execution| is_before(run) && !run.state.is(Ended(Succeeded));
            if let Some(at) = open.iter().position(failed) {
                open.remove(at);
            }
        }
        open.extend(new());
    }
    open.stable_sort_by_key(|run| &run.node_name);
    open
}

/// Says how the job ended on each node if there are several. Returns the first exit code that is
/// not 0. That of a run with nothing to do counts only if no node had more.
fn conclude(cx: &Context<'_>, runs: &[&Execution]) -> u8 {
    let busy: Vec<_> = runs.iter().filter(|run| !run.nothing_to_do).collect();
    let failed: Vec<u8> = busy.iter().map(|run| exit_code(run)).filter(|code| *code != 0).collect();
    if runs.len() > 1 {
        let names = runs.iter().map(|run| run.node_name.to_string());
        let width = names.map(|name| name.chars().count()).max().unwrap_or(0);
        for run in runs {
            log::info!("{:width$}  {}", run.node_name, outcome(cx, run, None));
        }
        match failed.len() {
            0 if busy.len() < runs.len() => {
                log::info!(
                    "had nothing to do on {} of {} nodes",
                    runs.len() - busy.len(),
                    runs.len()
                );
            }
            0 => log::info!("succeeded on all {} nodes", runs.len()),
            count => log::info!("failed on {count} of {} nodes", runs.len()),
        }
    }
    match runs.first() {
        Some(run) if busy.is_empty() => exit_code(run),
        Some(_) | None => failed.first().copied().unwrap_or(0),
    }
}

/// Lets Ctrl-C end the program while it follows a run, and says that this does not end the run.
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
            "the run stays open; watch it: bellwether output {id} -f; end it: bellwether kill {id}"
        );
        std::process::exit(code);
    }
}

/// The runs that the start with the number `group` has caused.
pub(super) fn runs_of(cx: &Context<'_>, path: &str, group: u64) -> Result<Vec<Execution>, Failure> {
    let query = format!("state=all&output_size_limit=0&_end={RUNS_MAX}");
    let mut runs: Vec<Execution> = match cx.client.get(&format!("{path}/executions?{query}")) {
        // The job was deleted, as an ephemeral one is when it succeeds.
        Err(failure) if failure.is(ErrorCode::NotFound) => {
            cx.client.get(&format!("/v1/executions?before={}&{query}", group + 1))?
        }
        all => all?,
    };
    runs.retain(|run| run.group == group);
    runs.stable_sort_by_key(|run| run.attempt);
    Ok(runs)
}

/// Shows the output of a run from the byte `offset` until it ends, and returns the run.
fn follow_run(
    cx: &Context<'_>,
    path: &str,
    id: &str,
    mut offset: u64,
    exit_with: ExitWith,
) -> Result<Execution, Failure> {
    let run = format!("{path}/executions/{}", in_path(id));
    let mut show = || {
        let request = Request::get(&format!("{run}/output?follow")).without_timeout();
        copy_from(cx, cx.client.send(request)?, &mut offset)
    };
    let mut is_read = true;
    let mut warning = String::new();
    let mut silences = 0;
    loop {
        let shown = if is_read { show() } else { Ok(()) };
        let is_cut = shown.is_err();
        match shown {
            Ok(()) => {}
            // The reader has gone, but the exit code must still be that of the run.
            Err(failure) if failure.code == 0 && exit_with == ExitWith::Run => is_read = false,
            Err(failure) if failure.code == 0 => return Err(failure),
            Err(failure) if failure.message == warning => {}
            Err(failure) => {
                warning = failure.message;
                cx.end_line();
                log::warn!("{warning}; still waiting for the end of the run");
            }
        }
        match cx.client.get(&format!("{run}?output_size_limit=0")) {
            Ok(state) if is_open(&state) => silences = 0,
            // The rest of the output has come meanwhile.
            Ok(_) if is_cut && silences > 0 => silences = 0,
            Ok(state) => return Ok(state),
            Err(failure) if failure.code == NO_RESPONSE && silences < RESTART_WITHIN => {
                silences += 1;
            }
            Err(failure) => return Err(failure),
        }
        pause();
    }
}

fn is_open(run: &Execution) -> bool {
    run.still_running || run.state.known().is_some_and(ExecutionState::is_open)
}

/// What became of a run, as a message.
fn outcome(cx: &Context<'_>, run: &Execution, user: Option<&str>) -> String {
    let state = &run.state;
    let reason = &run.reason;
    let took = if is_unstarted(run) { String::new() } else { took(cx, run) };
    let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    let attempt = match run.attempt {
        number @ 2.. => format!(" at attempt {number}"),
        _ => String::new(),
    };
    let took = if took.is_empty() { took } else { format!(" after {took}") };
    let user = user.map_or_else(String::new, |user| format!(" as the user {user}"));
    format!("{state}{attempt}{took}{user}{reason}")
}

/// The exit code that says what became of a run: its own, or that of a shell or timeout(1).
fn exit_code(run: &Execution) -> u8 {
    let own = run.exit_code.and_then(|code| u8::try_from(code).ok());
    let signal = run.signal.and_then(|signal| u8::try_from(signal).ok());
    let error = run.errno.map(io::Error::from_raw_os_error);
    match run.state.known() {
        Some(Ended(Succeeded)) => 0,
        Some(Ended(TimedOut)) => TIMED_OUT,
        _ if run.nothing_to_do => own.unwrap_or(NOBODY_KNOWS),
        Some(Ended(end @ (Failed | Killed))) => match (own, signal) {
            (Some(0) | None, None) if end == Killed => NOBODY_KNOWS,
            // 0 is not among the `success_codes` of the job.
            (Some(0), _) => 1,
            // The command could not be started, as a shell says it.
            (None, None) if error.is_some_and(|error| error.kind() == ErrorKind::NotFound) => 127,
            (None, None) => 126,
            (Some(code), _) => code,
            (None, Some(signal)) => signal.saturating_add(128),
        },
        _ => NOBODY_KNOWS,
    }
}

/// Shows what a run has printed.
pub(crate) fn output(cx: &Context<'_>) -> Result<ExitCode, Failure> {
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
    cx: &Context<'_>,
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

/// Prints an output from the byte `offset` on, and moves `offset` behind what it has printed.
fn copy_from(
    cx: &Context<'_>,
    mut response: ClientResponse,
    offset: &mut u64,
) -> Result<(), Failure> {
    io::copy(&mut response.body.by_ref().take(*offset), &mut io::sink()).map_err(incomplete)?;
    copy_as(cx, Content::Coloured, response, offset)
}

fn incomplete(error: io::Error) -> Failure {
    Failure::new(NO_RESPONSE, format!("the output is incomplete: {error}"))
}

/// Ends runs, or all open runs of jobs. Where none is open, it ends what ended runs have left.
pub(crate) fn kill(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let (action, of_process) = if cx.line.has("forget") {
        ("forget", "; its process goes on until you kill the run")
    } else {
        ("kill", "; its process is being killed")
    };
    let busy: Vec<Execution> = cx.client.get("/v1/busy?output_size_limit=0")?;
    let mut runs = Vec::new();
    let mut idle = Vec::new();
    let mut left = Vec::new();
    for word in &cx.line.args {
        let before = runs.len();
        let is_meant = |run: &&Execution| run.job_name == word.as_str() || run.id == word.as_str();
        runs.extend(busy.iter().filter(is_meant).cloned());
        if runs.len() > before {
            continue;
        }
        let named = run_with_id(cx, word);
        let subject = if let Ok(Some(run)) = &named { run.id.raw() } else { word };
        let found =
            if action == "kill" { leftovers::find(cx, subject, is_run(word))? } else { Vec::new() };
        match named {
            // Its retry may still have to be cancelled.
            Ok(Some(run)) => runs.push(run),
            // Processes may outlive the history of their run, and their job.
            _ if !found.is_empty() => {}
            Ok(None) => idle.push(format!("{} has no open run", cx.client.job(word)?.name)),
            Err(failure) => return Err(failure),
        }
        left.extend(found);
    }
    let mut seen = BTreeSet::new();
    for run in runs.iter().filter(|run| seen.insert(&run.id)) {
        let job = run.job_name.to_string();
        let id = run.id.to_string();
        let request =
            Request::post(&format!("{}/executions/{}/{action}", job_path(&job), in_path(&id)));
        let after: Execution =
            cx.client.fetch(request.with_effect()).map_err(|failure| failure.about(&id))?;
        let planned = match action {
            "forget" if run.still_running => "stop no process for the lost run",
            _ if is_open(run) => action,
            _ => "stop no process for the ended run",
        };
        let fate = if run.still_running { of_process } else { "" };
        let done = format!("{id} of {job}: {}{fate}", after.state);
        cx.report(&done, &format!("{planned} {id} of {job}"))?;
    }
    let mut seen = BTreeSet::new();
    for run in left.iter().filter(|run| seen.insert(&run.id)) {
        leftovers::kill(cx, run)?;
    }
    // A run that has just ended by itself is no reason to let the others continue.
    if idle.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Failure::refused(idle.join("\n"))) }
}

/// Whether a word has the form of the id of a run, such as `8123-db1-2` or `8123-skip`.
fn is_run(word: &str) -> bool {
    let mut parts = word.split('-');
    let is_number = |part: Option<&str>| {
        part.is_some_and(|part| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit()))
    };
    let is_skip = parts.clone().skip(1).eq(["skip"]);
    is_number(parts.next()) && (is_skip || is_number(parts.next_back()) && parts.next().is_some())
}

/// The run that `id` means, whichever job it belongs to; `None` if `id` stands for a job instead.
/// A run that has moved has another id by now.
pub(super) fn run_with_id(cx: &Context<'_>, id: &str) -> Result<Option<Execution>, Failure> {
    if !is_run(id) {
        return Ok(None);
    }
    let group = id.split('-').next().and_then(|group| group.parse::<u64>().ok()).unwrap_or(0);
    let before = group.saturating_add(1);
    let query =
        format!("/v1/executions?state=all&output_size_limit=0&before={before}&_end={RUNS_MAX}");
    let all: Vec<Execution> = cx.client.get(&query)?;
    // The list only tells the job. One record may skip the due times of several.
    let of_claim = all.into_iter().filter(|run| run.group == group);
    if let Some(listed) = of_claim.max_by_key(|run| run.id == id) {
        let job = job_path(listed.job_name.raw());
        match cx.client.get(&format!("{job}/executions/{}?output_size_limit=0", in_path(id))) {
            // An older server may list a run of a deleted job that it does not show by itself.
            Err(failure) if failure.is(ErrorCode::NotFound) && listed.id == id => {
                return Ok(Some(listed));
            }
            Err(failure) if failure.is(ErrorCode::NotFound) => {}
            run => return run.map(Some),
        }
    }
    if cx.client.has_job(id)? {
        return Ok(None);
    }
    // An older server has no incidents.
    let target = format!("/v1/incidents?state=open,{ENDED_STATES}&execution={}", in_path(id));
    if let Some(incident) = cx.client.get::<Vec<IncidentItem>>(&target).unwrap_or_default().first()
    {
        let job = job_path(incident.job_name.raw());
        return cx.client.get(&format!("{job}/executions/{}?output_size_limit=0", in_path(id)));
    }
    Err(Failure::refused(format!("no run {} is kept; see: bellwether runs", escape_control(id))))
}

/// The run that a word means: the one with this id, or the newest of a job. Of several nodes or
/// hosts, one on which it has failed says most.
fn run_named(cx: &Context<'_>, word: &str) -> Result<Execution, Failure> {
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
    let run = last_attempts(&all).into_iter().find(has_failed).unwrap_or(run);
    log::info!("this is {}; for other nodes, see: bellwether runs {}", run.id, run.job_name);
    Ok(run.clone())
}

/// The job that `word` names. Of a group, that is one that fails or hangs, if there is one.
fn job_to_show(cx: &Context<'_>, word: &str) -> Result<String, Failure> {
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
    use serde::Deserialize;
    use serde_json::json;

    #[test]
    fn the_exit_code_says_what_became_of_a_run() {
        for (state, code, signal, errno, wanted) in [
            ("succeeded", json!(0), json!(null), None, 0),
            ("failed", json!(3), json!(null), None, 3),
            ("failed", json!(125), json!(null), None, 125),
            ("failed", json!(null), json!(15), None, 143),
            ("failed", json!(null), json!(null), Some(2), 127),
            ("failed", json!(null), json!(null), Some(13), 126),
            ("timed_out", json!(null), json!(9), None, 124),
            ("killed", json!(null), json!(15), None, 143),
            ("killed", json!(null), json!(null), None, 125),
            ("lost", json!(null), json!(null), None, 125),
            ("skipped", json!(null), json!(null), None, 125),
        ] {
            let run = json!({"state":state,"exit_code":code,"signal":signal,"errno":errno});
            assert_eq!(exit_code(&Execution::deserialize(&run).unwrap()), wanted, "{run}");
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
            let runs: Vec<Execution> =
                serde_json::from_value(runs.iter().map(run).collect()).unwrap();
            let last = last_attempts(&runs);
            let found = last.iter().map(|run| format!("{}{}", run.node_name, run.attempt));
            assert_eq!(found.collect::<Vec<_>>(), wanted, "{runs:?}");
        }
    }

    #[test]
    fn a_job_is_said_to_run_only_if_one_of_its_runs_can_start() {
        let no_launcher = "its node has no launcher";
        for (runs, wanted) in [
            (&[][..], "a runs; follow it"),
            (&[("claimed", "it waits until its node accepts it")], "a runs; follow it"),
            (&[("claimed", no_launcher), ("running", "")], "a runs; follow it"),
            (&[("starting", no_launcher)], "a waits as 7-n-1: its node has no launcher"),
            (&[("missed", "x"), ("claimed", "its node cannot be reached")], "a waits as 7-n-1"),
            (&[("queued", "x"), ("claimed", no_launcher)], "a is queued as 7-n-1: x"),
            (&[("missed", "x")], "a was not started: x"),
        ] {
            let run = |(state, why): &(&str, &str)| {
                let held_up = why.starts_with("its node");
                json!({"id": "7-n-1", "state": state, "reason": why, "held_up": held_up})
            };
            let runs: Vec<Execution> =
                serde_json::from_value(runs.iter().map(run).collect()).unwrap();
            let message = start_message(("a", ""), &runs);
            assert!(message.starts_with(wanted), "{message}");
        }
    }

    #[test]
    fn a_tail_begins_at_the_start_of_a_line() {
        for (output, lines, wanted) in
            [("", 1, 0), ("a\nb\n", 1, 2), ("a\nb", 1, 2), ("a\n\n\n", 2, 2), ("a\nb\n", 3, 0)]
        {
            assert_eq!(tail_offset(output.as_bytes(), lines).unwrap(), wanted, "{output:?}");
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
            ("7-skip", true),
        ] {
            assert_eq!(is_run(word), wanted, "{word}");
        }
    }
}
