//! Follows runs to their end for `run`, `rerun` and `output`: prints their output, and chooses the
//! exit code.

use std::cell::LazyCell;
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use bellwether_api_types::types::ExecutionState::Ended;
use bellwether_api_types::types::{Awaited, Explanation, HostState, Job};
use bellwether_base::sort::StableSort;
use bellwether_scheduler::store::FinalState::{Failed, Killed, Lost, Succeeded, TimedOut};
use bellwether_sys::file::wait_readable;
use bellwether_sys::signal::{Signal, SignalPipe};

use super::lookup::{Execution, awaits, is_open, last_attempts, runs_of, waits};
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, NO_RESPONSE};
use crate::client::{ApiRequest, in_path};
use crate::commands::common::states::user_of;
use crate::context::CliContext;
use crate::format::table::{copy_as, is_unstarted, took};
use crate::poll::pause;
use crate::terminal::Content;

/// How long a retry may take to appear after a run has failed.
const RETRY_WITHIN: u32 = 50;
/// How often an agent is asked in vain about a run that is followed. It may be starting again.
const RESTART_WITHIN: u32 = 50;

/// The exit code when nobody knows how a run has ended, or it never started.
const NOBODY_KNOWS: u8 = 125;
/// The exit code for a run that took longer than its timeout, as that of timeout(1).
const TIMED_OUT: u8 = 124;

/// Whose exit code a command that shows a run exits with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExitWith {
    Command,
    Run,
}

/// Shows the output of all runs that one start has caused, one after the other, and their retries.
/// Returns the exit code of the first node on which the job did not succeed.
pub(super) fn follow_group(
    cx: &CliContext<'_>,
    path: &str,
    job: &Job,
    group: u64,
) -> Result<u8, Failure> {
    let detach = Detach::new();
    let mut shown: Vec<String> = Vec::new();
    let job_user = LazyCell::new(|| user_of(cx, job.name.raw()));
    let mut tries_left = RETRY_WITHIN;
    let mut hosts = Vec::new();
    loop {
        let runs = runs_of(cx, path, group)?;
        let mut unseen = Vec::from_iter(runs.iter());
        unseen.retain(|run| !shown.contains(&run.id.to_string()));
        if job.rolling > 0 {
            unseen.retain(|run| !is_unstarted(run));
            let has_rest = !unseen.is_empty();
            // Nobody knows yet which of these is next, or whether any is.
            unseen.retain(|run| !awaits(run, Awaited::Turn) && !awaits(run, Awaited::Release));
            unseen.stable_sort_by_key(|run| {
                (!hosts.contains(&run.node_name), waits(run), run.started_at, run.attempt)
            });
            if has_rest && unseen.is_empty() {
                detach.is_at(job.name.raw());
                pause();
                continue;
            }
        }
        if let Some(run) = unseen.first() {
            let id = run.id.to_string();
            let mut place = String::new();
            if job.rolling > 0 {
                if !hosts.contains(&run.node_name) {
                    hosts.push(run.node_name.clone());
                }
                let before = hosts.iter().take_while(|host| **host != run.node_name).count();
                place = format!(", host {} of {}", before + 1, last_attempts(&runs).len());
            }
            log::info!("run {id} on {}{place}", run.node_name);
            if waits(run) && !awaits(run, Awaited::Release) {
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
            let next = if may_be_retried(&run, &runs, job) { "; it is retried" } else { "" };
            log::info!("{}{next}", outcome(cx, &run, user));
            continue;
        }
        let last = last_attempts(&runs);
        // A retry appears a moment after the run has failed.
        if runs.is_empty() || last.iter().any(|run| may_be_retried(run, &runs, job)) {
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
        if job.rolling > 0
            && let Some(code) = conclude_roll(cx, path, &last)
        {
            return Ok(code);
        }
        return Ok(conclude(cx, &last));
    }
}

/// Whether another attempt follows a run that has ended.
fn may_be_retried(run: &Execution, all: &[Execution], job: &Job) -> bool {
    let unsent = all.iter().filter(|it| it.unsent && it.attempt < run.attempt).count();
    let has_retry = run.unsent || run.attempt <= job.retries + unsent as u32;
    let is_known = matches!(run.state.known(), Some(Ended(Failed | TimedOut)));
    let is_lost = run.state.is(Ended(Lost)) && job.idempotent;
    (is_known || is_lost) && has_retry && !run.final_status
}

/// Says where a roll has stopped, and what resumes it. Returns the exit code of the host that has
/// stopped it; `None` if every host has had its turn.
fn conclude_roll(cx: &CliContext<'_>, path: &str, runs: &[&Execution]) -> Option<u8> {
    let unstarted = runs.iter().find(|run| is_unstarted(run))?;
    let target = format!("{path}/why?at={}", in_path(unstarted.id.raw()));
    let progress = cx.client.get::<Explanation<'_>>(&target).ok()?.progress?;
    if progress.count(HostState::Stopped) == 0 {
        return None;
    }
    log::error!("the roll has stopped: {}", progress.text);
    for remedy in &progress.remedies {
        let mut purpose = remedy.purpose.to_string();
        if let Some(initial) = purpose.get_mut(..1) {
            initial.make_ascii_lowercase();
        }
        log::info!("{purpose}: {}", remedy.command);
    }
    let busy = runs.iter().filter(|run| !is_unstarted(run) && !run.nothing_to_do);
    Some(busy.map(|run| exit_code(run)).find(|code| *code != 0).unwrap_or(NOBODY_KNOWS))
}

/// Says how the job ended on each node if there are several. Returns the first exit code that is
/// not 0. That of a run with nothing to do counts only if no node had more.
fn conclude(cx: &CliContext<'_>, runs: &[&Execution]) -> u8 {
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
            count => {
                let unstarted = busy.iter().filter(|run| is_unstarted(run)).count();
                log::info!("{} of {} nodes", shortfall(count - unstarted, unstarted), runs.len());
            }
        }
    }
    match runs.first() {
        Some(run) if busy.is_empty() => exit_code(run),
        Some(_) | None => failed.first().copied().unwrap_or(0),
    }
}

/// On how many nodes the job has not succeeded. One that was drained or down has not failed.
fn shortfall(failed: usize, unstarted: usize) -> String {
    match (failed, unstarted) {
        (_, 0) => format!("failed on {failed}"),
        (0, _) => format!("did not start on {unstarted}"),
        _ => format!("failed on {failed} and did not start on {unstarted}"),
    }
}

/// Lets Ctrl-C end the program while it follows a run, and says that this does not end the run.
pub(super) struct Detach(Arc<Mutex<String>>);

impl Detach {
    pub(super) fn new() -> Self {
        let id = Arc::new(Mutex::new(String::new()));
        let shared = Arc::clone(&id);
        // Without this, the signal ends the program as usual.
        if let Ok(signals) = SignalPipe::new() {
            thread::spawn(move || Self::wait(&signals, &shared));
        }
        Self(id)
    }

    /// Notes which run is being followed.
    pub(super) fn is_at(&self, id: &str) {
        if let Ok(mut current) = self.0.lock() {
            id.clone_into(&mut current);
        }
    }

    fn wait(signals: &SignalPipe, id: &Mutex<String>) {
        let code = loop {
            let _ = wait_readable(signals.as_fd(), Duration::from_hours(1));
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

/// Shows the output of a run from the byte `offset` until it ends, and returns the run.
pub(super) fn follow_run(
    cx: &CliContext<'_>,
    path: &str,
    id: &str,
    mut offset: u64,
    exit_with: ExitWith,
) -> Result<Execution, Failure> {
    let run = format!("{path}/executions/{}", in_path(id));
    let mut show = || {
        let request = ApiRequest::get(&format!("{run}/output?follow")).without_timeout();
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

/// What became of a run, as a message.
fn outcome(cx: &CliContext<'_>, run: &Execution, user: Option<&str>) -> String {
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
pub(super) fn exit_code(run: &Execution) -> u8 {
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

/// Prints an output from the byte `offset` on, and moves `offset` behind what it has printed.
pub(super) fn copy_from(
    cx: &CliContext<'_>,
    mut response: ClientResponse,
    offset: &mut u64,
) -> Result<(), Failure> {
    io::copy(&mut response.body.by_ref().take(*offset), &mut io::sink()).map_err(incomplete)?;
    copy_as(cx, Content::Coloured, response, offset)
}

pub(super) fn incomplete(error: io::Error) -> Failure {
    Failure::new(NO_RESPONSE, format!("the output is incomplete: {error}"))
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
}
