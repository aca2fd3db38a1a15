//! Puts the states of a job into words, for `status`, `jobs` and `job show`. The agent has decided
//! them.

use bellwether_api::types::{Execution, JobState, JobStateName};
use bellwether_base::text::escape_control;

use crate::cli::client::{in_path, job_path};
use crate::cli::context::Context;

/// For how many failing jobs of a list the output is read, which takes a request each.
pub(super) const CAUSES_MAX: usize = 50;
/// Most characters of the last line of an output.
const LINE_MAX: usize = 60;

/// How much a clause says about a failure. The output takes a request for each job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// What the state has.
    Known,
    /// The reason as far as the output of the run tells it.
    Reason,
    /// Also the last line of that output, and since when the job has been failing.
    LastLine,
}

/// A [`clause`] for each of the `states` of the job `name`. A cause is given only once.
pub(super) fn clauses(
    cx: &Context<'_>,
    name: &str,
    states: &[JobState],
    detail: Detail,
) -> Vec<String> {
    let mut clauses = Vec::new();
    for (at, state) in states.iter().enumerate() {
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
pub(super) fn clause(cx: &Context<'_>, name: &str, state: &JobState, detail: Detail) -> String {
    let JobState { reason, node_name, .. } = state;
    let since = state.since.map_or(String::new(), |since| format!(" {}", cx.since(since)));
    let on = if node_name.is_empty() { String::new() } else { format!(" on {node_name}") };
    let times = match state.count {
        Some(count) if state.more => format!(" more than {count} times"),
        Some(count @ 2..) => format!(" {count} times"),
        Some(_) | None => String::new(),
    };
    let head = match state.state.known() {
        Some(JobStateName::Blocked) => return format!("blocked: {reason}. {}", state.advice),
        // A list has the time of the last run in another column.
        Some(JobStateName::Failing) if detail != Detail::LastLine => {
            let count = state.count.filter(|count| *count > 1);
            let times = count.map_or(String::new(), |count| format!(", {count} in a row"));
            return format!(
                "failed{}{times}: {}",
                place(cx, state),
                cause(cx, name, state, detail)
            );
        }
        Some(JobStateName::Failing) => {
            let times = if state.count.is_some() { times } else { " at least once".into() };
            return format!(
                "failed{times}{since}{}: {}",
                place(cx, state),
                cause(cx, name, state, detail)
            );
        }
        Some(JobStateName::Lost | JobStateName::Missed) => {
            let last = if times.is_empty() { "" } else { ", last" };
            let is_lost = state.state.is(JobStateName::Lost) && !node_name.is_empty();
            let at = if is_lost { state.since } else { state.scheduled_for };
            format!("{}{times}{last} at {}{on}", state.state, cx.time(at))
        }
        Some(JobStateName::Long) => return format!("running longer than usual{since}{on}"),
        Some(JobStateName::Late) => format!("late{since}"),
        Some(JobStateName::Suspended | JobStateName::Silenced) => match state.until {
            Some(until) => format!("{}, ends at {}", state.state, cx.time(until)),
            None => state.state.to_string(),
        },
        _ => match state.count {
            Some(count @ 2..) => format!("{} ({count} runs){since}", state.state),
            Some(_) | None => format!("{}{since}{on}", state.state),
        },
    };
    if reason.is_empty() { head } else { format!("{head}: {reason}") }
}

/// Where a job has failed, if it has several nodes, and for which due time, unless it is the last.
fn place(cx: &Context<'_>, state: &JobState) -> String {
    let JobState { node_name, failed_nodes, nodes, .. } = state;
    let mut place = match (nodes, failed_nodes) {
        (..=1, _) => String::new(),
        (_, ..=1) => format!(" on {node_name} (1 of {nodes} nodes)"),
        _ => format!(" on {node_name} and others ({failed_nodes} of {nodes} nodes)"),
    };
    if state.overtaken {
        place += &format!(" for the older due time at {}", cx.time(state.scheduled_for));
    }
    place
}

/// Why the run of `state` has failed. A list is still useful if the request for its output fails.
fn cause(cx: &Context<'_>, name: &str, state: &JobState, detail: Detail) -> String {
    if detail == Detail::Known || state.execution_id.is_empty() {
        return state.reason.to_string();
    }
    let id = in_path(state.execution_id.raw());
    let path = format!("{}/executions/{id}?output_size_limit=400", job_path(name));
    let Ok(run) = cx.client.get::<Execution<'_>>(&path) else { return state.reason.to_string() };
    let reason = run.reason.to_string();
    let line = last_line(run.output.raw());
    if detail == Detail::Reason || reason.contains(&line) {
        return reason;
    }
    match line.char_indices().nth(LINE_MAX) {
        Some((end, _)) => format!("{reason}: \"{}…\"", &line[..end]),
        None => format!("{reason}: \"{line}\""),
    }
}

/// The last line of `output` that has text, without the sequences for colours and the cursor.
fn last_line(output: &str) -> String {
    let output = output.replace("\x1b(B", "");
    let mut pieces = output.split("\x1b[");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        text.extend(piece.chars().skip_while(|c| matches!(c, ' '..='?')).skip(1));
    }
    let mut lines = text.split(['\n', '\r']).map(str::trim);
    escape_control(lines.rfind(|line| !line.is_empty()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::last_line;

    #[test]
    fn the_last_line_has_text_and_no_escapes() {
        for (output, wanted) in [
            ("a\n\x1b[1;31m1 of 6 failed\n\x1b[0m\n", "1 of 6 failed"),
            ("1%\r\x1b[2K2%\r\n\x1b(B\x1b[m\x1b[?25h", "2%"),
            ("a\x1b]0;b\x07\x1b[", r"a\x1b]0;b\x07"),
            ("", ""),
        ] {
            assert_eq!(last_line(output), wanted);
        }
    }
}
