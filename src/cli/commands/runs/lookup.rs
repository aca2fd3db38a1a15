//! Finds runs by their ID or their claim, and tells what their states mean.

use bellwether_api::ErrorCode;
use bellwether_api_types::types::ExecutionState::{self, Ended};
use bellwether_api_types::types::{self, Awaited, IncidentItem};
use bellwether_base::sort::StableSort;
use bellwether_base::text::escape_control;
use bellwether_scheduler::store::FinalState::Succeeded;

use crate::client::failure::Failure;
use crate::client::{in_path, job_path};
use crate::commands::common::incidents::ENDED_STATES;
use crate::context::CliContext;

pub(super) type Execution = types::Execution<'static>;
/// Most runs that one start can have: one on each node.
const RUNS_MAX: usize = 1_100;

/// The run that `id` means, whichever job it belongs to; `None` if `id` stands for a job instead.
/// A run that has moved has another id by now.
pub(crate) fn run_with_id(cx: &CliContext<'_>, id: &str) -> Result<Option<Execution>, Failure> {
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
            Err(failure) if failure.is(ErrorCode::NotFound) => {}
            run => return run.map(Some),
        }
    }
    if cx.client.has_job(id)? {
        return Ok(None);
    }
    let target = format!("/v1/incidents?state=open,{ENDED_STATES}&execution={}", in_path(id));
    if let Some(incident) = cx.client.get::<Vec<IncidentItem>>(&target)?.first() {
        let job = job_path(incident.job_name.raw());
        return cx.client.get(&format!("{job}/executions/{}?output_size_limit=0", in_path(id)));
    }
    Err(Failure::refused(format!("no run {} is kept; see: bellwether runs", escape_control(id))))
}

/// Whether a word has the form of the id of a run, such as `8123-db1-2` or `8123-skip`.
pub(super) fn is_run(word: &str) -> bool {
    let mut parts = word.split('-');
    let is_number = |part: Option<&str>| {
        part.is_some_and(|part| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit()))
    };
    let is_skip = parts.clone().skip(1).eq(["skip"]);
    is_number(parts.next()) && (is_skip || is_number(parts.next_back()) && parts.next().is_some())
}

/// The runs that the start with the number `group` has caused.
pub(super) fn runs_of(
    cx: &CliContext<'_>,
    path: &str,
    group: u64,
) -> Result<Vec<Execution>, Failure> {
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

/// The runs that decide: those without a later attempt, in order of their nodes. A retry belongs to
/// the failed run on its node, or if there is none, to one on another.
pub(super) fn last_attempts(runs: &[Execution]) -> Vec<&Execution> {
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

pub(super) fn is_open(run: &Execution) -> bool {
    run.still_running || run.state.known().is_some_and(ExecutionState::is_open)
}

/// Whether a run will not start in a moment. Its reason says why.
pub(super) fn waits(run: &Execution) -> bool {
    let is_pending_retry = run.attempt > 1 && run.state.is(ExecutionState::Claimed);
    run.state.is(ExecutionState::Queued) || run.held_up || is_pending_retry
}

/// Whether a run of a chain or a roll waits for `what`.
pub(super) fn awaits(run: &Execution, what: Awaited) -> bool {
    run.awaits.as_ref().is_some_and(|awaited| awaited.is(what))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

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
