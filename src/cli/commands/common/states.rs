//! Puts the states of a job into words, for `status`, `jobs` and `job show`. The agent has decided
//! them.

use bellwether_api_types::types::{
    Execution, ExecutionState, Explanation, JobState, JobStateName, Stop,
};
use bellwether_cron::civil::parse_rfc3339;
use bellwether_scheduler::run::last_lines::{quotable, with_last_line};

use super::times::until;
use crate::client::{in_path, job_path};
use crate::context::CliContext;

/// For how many failing jobs of a list the output is read, which takes a request each.
pub(crate) const CAUSES_MAX: usize = 50;
/// What is said of the problems that an expected absence holds back.
pub(crate) const EXPECTED: &str = "due to an expected absence";

/// How much a clause says about a failure. The output takes a request for each job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// What the state has.
    Known,
    /// The reason as far as the output of the run tells it, and for people its last line.
    Reason,
}

/// A [`clause`] for each of the `states` of the job `name`. A cause is given only once.
pub(crate) fn clauses(
    cx: &CliContext<'_>,
    name: &str,
    states: &[JobState],
    detail: Detail,
) -> Vec<String> {
    let mut clauses = Vec::new();
    for (at, state) in states.iter().enumerate() {
        if state.secondary && cx.is_for_people() {
            continue;
        }
        let mut state = state.clone();
        let is_repeated = states[..at].iter().any(|earlier| earlier.reason == state.reason);
        if is_repeated && !state.state.is(JobStateName::Failing) {
            state.reason = "".into();
        }
        clauses.push(clause(cx, name, &state, detail));
    }
    clauses
}

/// A clause that begins with the state of the job `name`, and ends with its cause.
pub(crate) fn clause(cx: &CliContext<'_>, name: &str, state: &JobState, detail: Detail) -> String {
    let JobState { reason, node_name, .. } = state;
    let since = state.since.map_or(String::new(), |since| format!(" {}", cx.since(since)));
    let on = if node_name.is_empty() { String::new() } else { format!(" on {node_name}") };
    let times = match state.count {
        Some(count) if state.more => format!(" more than {count} times"),
        Some(count @ 2..) => format!(" {count} times"),
        Some(_) | None => String::new(),
    };
    let head = match state.state.known() {
        Some(JobStateName::Blocked) => return format!("blocked: {reason}{}", advice(state)),
        // Other values may have succeeded in between, and since.
        Some(JobStateName::Failing) if !state.params.is_empty() => {
            let last = if times.is_empty() { times } else { format!("{times}, last") };
            let place = place(cx, &JobState { overtaken: false, ..state.clone() });
            let at = cx.time(state.scheduled_for);
            let cause = cause(cx, name, state, detail);
            return format!("failed{last}{} at {at}{place}: {cause}", values(state));
        }
        // A list has the time of the last run in another column.
        Some(JobStateName::Failing) => {
            let count = state.count.filter(|count| *count > 1);
            let times = count.map_or(String::new(), |count| format!(", {count} in a row"));
            return format!(
                "failed{}{times}: {}",
                place(cx, state),
                cause(cx, name, state, detail)
            );
        }
        Some(JobStateName::Lost | JobStateName::Missed) => {
            let last = if times.is_empty() { "" } else { ", last" };
            let is_lost = state.state.is(JobStateName::Lost) && !node_name.is_empty();
            let at = if is_lost { state.since } else { state.scheduled_for };
            format!("{}{times}{last} at {}{on}{}", state.state, cx.time(at), values(state))
        }
        Some(JobStateName::Long) => return format!("running too long{since}{on}"),
        Some(JobStateName::Late) => format!("late{since}"),
        Some(JobStateName::Stopped) => state.state.to_string(),
        Some(JobStateName::Suspended | JobStateName::Silenced) => match state.until {
            Some(until) => format!("{}, ends at {}", word(cx, state), cx.time(until)),
            None => word(cx, state),
        },
        _ => match state.count {
            Some(count @ 2..) => format!("{} ({count} runs){since}", state.state),
            Some(_) | None => format!("{}{since}{on}", state.state),
        },
    };
    let reason = if cx.is_for_people() && !state.kind.is_empty() { &state.note } else { reason };
    if reason.is_empty() {
        head
    } else {
        format!("{head}: {}", with_short_time(cx, reason.to_string()))
    }
}

/// `reason` for people, with the time at which a run is to start as a short one.
pub(crate) fn with_short_time(cx: &CliContext<'_>, reason: String) -> String {
    for words in ["it is retried at ", "spread starts it at "] {
        if cx.is_for_people()
            && let Some((_, rest)) = reason.split_once(words)
            && let Some(time) = rest.split([',', ';', ' ']).next()
            && let Some(at) = parse_rfc3339(time)
        {
            return reason.replacen(time, &cx.time(at), 1);
        }
    }
    reason
}

/// The values of `state` that differ from the defaults, after "with".
pub(crate) fn values(state: &JobState) -> String {
    if state.params.is_empty() { String::new() } else { format!(" with {}", state.params) }
}

/// What an operator can do about `state`, after a full stop.
pub(crate) fn advice(state: &JobState) -> String {
    if state.advice.is_empty() { String::new() } else { format!(". {}", state.advice) }
}

/// Where a job has failed, if it has several nodes, and for which due time, unless it is the last.
fn place(cx: &CliContext<'_>, state: &JobState) -> String {
    let JobState { node_name, failed_nodes, nodes, .. } = state;
    let mut place = match (nodes, failed_nodes) {
        (..=1, _) if state.nodes_in_all > 1 && cx.is_for_people() => {
            format!(" on {} nodes, last on {node_name}", state.nodes_in_all)
        }
        (..=1, _) => String::new(),
        (_, ..=1) => format!(" on {node_name} (1 of {nodes} nodes)"),
        _ => format!(" on {node_name} and others ({failed_nodes} of {nodes} nodes)"),
    };
    if state.overtaken {
        place += &format!(" for the older due time at {}", cx.time(state.scheduled_for));
    }
    place
}

/// Why `state` applies, with what the output of its run says. A list is still useful if the request
/// for that fails.
pub(crate) fn cause(cx: &CliContext<'_>, name: &str, state: &JobState, detail: Detail) -> String {
    let run = if detail == Detail::Known { None } else { failed_run(cx, name, state) };
    match run {
        Some(run) if cx.is_for_people() => reason_with_line(&run),
        Some(run) => run.reason.to_string(),
        None => state.reason.to_string(),
    }
}

/// The run that has made the job `name` failing, with the end of its output.
pub(crate) fn failed_run(
    cx: &CliContext<'_>,
    name: &str,
    state: &JobState,
) -> Option<Execution<'static>> {
    if !state.state.is(JobStateName::Failing) || state.execution_id.is_empty() {
        return None;
    }
    let id = in_path(state.execution_id.raw());
    let path = format!("{}/executions/{id}", job_path(name));
    cx.client.get(&path).ok()
}

/// A run that has printed nothing has its reason in place of an output.
pub(crate) fn output_of<'r>(run: &'r Execution<'_>) -> &'r [u8] {
    if run.output_bytes > 0 { quotable(run.output.raw().as_bytes(), run.output_bytes) } else { &[] }
}

/// The reason of `run`, and the last line of its output if it has failed.
pub(crate) fn reason_with_line(run: &Execution<'_>) -> String {
    let reason = run.reason.to_string();
    match run.state.known() {
        Some(ExecutionState::Ended(end)) if end.may_have_started() && !run.success => {
            with_last_line(&reason, output_of(run))
        }
        Some(_) | None => reason,
    }
}

/// The word for `state`: that of the command which has suspended the job, or else its name.
pub(crate) fn word(cx: &CliContext<'_>, state: &JobState) -> String {
    if cx.is_for_people() && !state.kind.is_empty() {
        state.kind.to_string()
    } else {
        state.state.to_string()
    }
}

/// The word for the state of `run`.
pub(crate) fn word_of_run(cx: &CliContext<'_>, run: &Execution<'_>) -> String {
    match &run.activity {
        _ if run.unknown_since.is_some() => "unknown".into(),
        Some(activity) if cx.is_for_people() => activity.to_string(),
        Some(_) | None => run.state.to_string(),
    }
}

/// Who runs the job `name`; `None` if the agent does not tell.
pub(crate) fn user_of(cx: &CliContext<'_>, name: &str) -> Option<String> {
    let why: Explanation<'_> = cx.client.get(&format!("{}/why", job_path(name))).ok()?;
    if why.users.is_empty() { None } else { Some(users(&why)) }
}

pub(crate) fn users(why: &Explanation<'_>) -> String {
    Vec::from_iter(why.users.iter().map(ToString::to_string)).join(" or ")
}

/// What `stop` means for a due time, and its cause.
pub(crate) fn stop_clause(cx: &CliContext<'_>, stop: &Stop) -> String {
    let word = if stop.partial { "on fewer hosts" } else { "stopped" };
    format!("{word}: {}{}", stop.reason, until(cx, stop.until))
}

/// The same for the next run of a job.
pub(crate) fn next_run_clause(cx: &CliContext<'_>, stop: &Stop) -> String {
    format!("next run {}", stop_clause(cx, stop))
}
