//! `bellwether run`: starts a job now. `rerun` requests and reports its runs in the same way.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

use bellwether_api::EPHEMERAL_WARNING;
use bellwether_api_types::types::{ConsequenceKind, ExecutionState, Job, Keyword};
use bellwether_base::text::{escape_control, quoted};
use bellwether_job::fields::value::Texts;
use bellwether_scheduler::store::FinalState;
use bellwether_sys::random;

use super::follow::follow_group;
use super::lookup::{Execution, runs_of, waits};
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, NO_RESPONSE, UNKNOWN};
use crate::client::{ApiRequest, job_path, read_json};
use crate::command::CommandLine;
use crate::commands::common::selection;
use crate::context::{CliContext, confirm, is_interactive};
use crate::format::table::is_unstarted;
use crate::poll::pause;

/// How long a start is repeated after its outcome was first unknown. A try may take ten seconds.
const REPEAT_FOR: Duration = Duration::from_secs(15);

/// Starts a job, and perhaps follows it to its end.
pub(crate) fn run(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let params = params(cx.line).map_err(Failure::usage)?;
    let request = |name: &str| {
        let request = ApiRequest::post(&cx.with_options(&(job_path(name) + "/run")));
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
        let last = conclude_start(cx, name, None, response)?;
        code = if code == 0 { last } else { code };
    }
    Ok(ExitCode::from(code))
}

/// Why the run that `request` starts may do work a second time, as the agent says it.
fn why_twice(cx: &CliContext<'_>, request: ApiRequest) -> Option<String> {
    Some(cx.client.foresee(request, ConsequenceKind::Repeat).first()?.text.to_string())
}

/// Lets a person at a terminal decide whether `request` may do work of the job `name` again.
pub(super) fn confirm_repetition(
    cx: &CliContext<'_>,
    name: &str,
    request: ApiRequest,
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

/// What a message says about the due time that a rerun repeats.
#[derive(Default)]
pub(super) struct RepeatedTime {
    pub(super) at: String,
    pub(super) outcome: Option<Keyword<ExecutionState>>,
    /// The values of its parameters that are not the defaults.
    pub(super) params: String,
}

impl RepeatedTime {
    pub(super) fn new(at: String) -> Self {
        Self { at, ..Self::default() }
    }

    fn is_missed(&self) -> bool {
        self.outcome.as_ref().is_some_and(|it| it.is(ExecutionState::Ended(FinalState::Missed)))
    }

    /// As the end of a message, such as ` for 03:00 (failed) with DAY=1`.
    fn in_words(&self, with_outcome: bool) -> String {
        let mut words = format!(" for {}", self.at);
        if with_outcome && let Some(outcome) = &self.outcome {
            words += &format!(" ({outcome})");
        }
        if !self.params.is_empty() {
            words += &format!(" with {}", self.params);
        }
        words
    }
}

/// Says that the job `name` runs or what it waits for, or with `--follow` follows it to its end.
/// Only a rerun has a `repeated` due time. Returns the exit code.
pub(super) fn conclude_start(
    cx: &CliContext<'_>,
    name: &str,
    repeated: Option<&RepeatedTime>,
    response: ClientResponse,
) -> Result<u8, Failure> {
    let due = repeated.map(|it| it.in_words(true)).unwrap_or_default();
    let path = job_path(name);
    let group = response.group;
    let is_needless = response.field("X-Unchanged").is_some();
    let job: Job = read_json(response)?;
    if is_needless {
        let why = job.totals.warnings.first().map(ToString::to_string).unwrap_or_default();
        let message = format!("{name}{due}: {why}");
        return cx.report(&message, &format!("start nothing: {message}")).map(|()| 0);
    }
    // A dry run shows this among its consequences.
    if !cx.line.is_dry_run() {
        for warning in &job.totals.warnings {
            if let Some(clause) = warning.to_string().strip_prefix(EPHEMERAL_WARNING) {
                log::warn!("{}: {clause}", job.name);
            }
        }
    }
    if cx.line.has("follow") && !cx.line.is_dry_run() {
        return follow_group(cx, &path, &job, group.unwrap_or(0));
    }
    // The run is claimed, so the command has succeeded even if this request fails.
    let runs = match group {
        Some(group) if !cx.line.is_dry_run() => runs_of(cx, &path, group).unwrap_or_default(),
        _ => Vec::new(),
    };
    let mut message = start_message((name, &due), &runs);
    let hosts = runs.iter().filter(|run| !is_unstarted(run) && run.attempt == 1).count();
    if job.rolling > 0 && hosts > 1 {
        let width = job.rolling;
        // Only the hosts after the one that has stopped the roll were missed.
        let due = repeated.map(|it| it.in_words(!it.is_missed())).unwrap_or_default();
        message = format!(
            "{name} rolls over {hosts} hosts{due}, {width} at a time; follow it: \
             bellwether why {name}"
        );
    }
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

/// Requests a run. If nobody knows whether it was started, the same request is sent again, so that
/// the job runs once.
pub(super) fn start(
    cx: &CliContext<'_>,
    request: impl Fn() -> ApiRequest,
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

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
}
