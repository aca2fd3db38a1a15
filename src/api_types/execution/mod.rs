//! Makes the JSON object of an execution: a run, or a range of skipped due times.

mod facts;

use std::borrow::Cow;

use bellwether_base::ident::Index;
use bellwether_base::time::Wall;
use bellwether_job::fields::params::ParamValues;
use bellwether_scheduler::run::launch::{node_name, skip_node_name};
use bellwether_scheduler::schedule::usual_duration;
use bellwether_scheduler::store::{Execution, FireTrigger, Job, RunState, Skip, State, WorkValues};

use crate::reason::{self, Cause};
use crate::types::{self, ActivityName, Awaited, ExecutionState};
use facts::ExecutionFacts;

/// Options for the JSON objects of executions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Style {
    /// Most bytes of output to show, counted from the end; `None` for all that is kept.
    pub output_max: Option<usize>,
    /// Whether to show if the node is reachable, as in the list of the cluster's open runs.
    pub contact: bool,
    /// Whether to show how long runs of the job usually take, although the run has ended.
    pub usual: bool,
    /// Whether to read an output that is not shown, if it has the cause of a failure.
    pub reason: bool,
    /// Whether to show what has followed a failure or a miss.
    pub resolution: bool,
}

/// What the state alone does not tell about a run.
pub struct RunProgress {
    /// The state that the object shows.
    pub state: ExecutionState,
    /// What the run does, if it is open.
    pub activity: Option<ActivityName>,
    /// What it waits for in its chain or roll.
    pub awaits: Option<Awaited>,
    /// When it has started, or will or may have.
    pub started_at: Wall,
    /// Why it waits, or has not succeeded.
    pub reason: String,
    /// Whether it waits for something that is not expected.
    pub held_up: bool,
    /// Whether it is lost, and its process is still there.
    pub still_running: bool,
    /// When its process gets SIGKILL, if a user has killed it.
    pub kill_at: Option<Wall>,
    /// Since when nobody knows what it does.
    pub unknown_since: Option<Wall>,
    /// Whether its node responds, and when it last did.
    pub contact: Option<(bool, Wall)>,
}

impl RunProgress {
    /// That of a run that has ended, or is taken to be running.
    pub fn recorded(
        state: &State,
        job: &Job,
        execution: &Execution,
        output: Option<&[u8]>,
    ) -> Self {
        let name = match execution.run.state {
            RunState::Open | RunState::Queued(_) => ExecutionState::Running,
            RunState::Ended(ending) => ExecutionState::Ended(ending.end),
        };
        let cause = Cause::of(state, job, execution);
        Self {
            state: name,
            activity: None,
            awaits: None,
            started_at: execution.recorded_start(),
            reason: cause.map_or(String::new(), |cause| cause.describe(output)),
            held_up: false,
            still_running: false,
            kill_at: None,
            unknown_since: None,
            contact: None,
        }
    }
}

/// The object of a run that has ended or is running. `output` is the end of its output, of
/// which the object has at most `output_max` bytes.
pub fn execution_object<'a>(
    state: &'a State,
    job: &'a Job,
    execution: &Execution,
    output: Option<&'a [u8]>,
    output_max: usize,
) -> types::Execution<'a> {
    let progress = RunProgress::recorded(state, job, execution, output);
    let style = Style { output_max: Some(output_max), ..Style::default() };
    run_object(state, job, execution, progress, style, output)
}

/// The object of a run. `output` is the end of its output, if that is known.
pub fn run_object<'a>(
    state: &'a State,
    job: &'a Job,
    execution: &Execution,
    progress: RunProgress,
    style: Style,
    output: Option<&'a [u8]>,
) -> types::Execution<'a> {
    let run = &execution.run;
    // Without a request for it, the object of an ended run stays the same.
    let shows_usual = run.is_open() || style.usual;
    let ending = match run.state {
        RunState::Open | RunState::Queued(_) => None,
        RunState::Ended(ending) => Some(ending),
    };
    let output_bytes = ending.map_or(0, |ending| ending.output_bytes);
    let output = if ending.is_some() && output_bytes == 0 {
        // Dkron's clients show only the output.
        last_lines(progress.reason.as_bytes(), style.output_max, 0).to_vec().into()
    } else {
        last_lines(output.unwrap_or_default(), style.output_max, output_bytes).into()
    };
    let group = if progress.activity.is_some() { state.group_of(job.id) } else { None };
    let facts = ExecutionFacts {
        job_name: &job.name,
        job_group: group.map_or("", |group| &group.section),
        activity: progress.activity,
        awaits: progress.awaits,
        node_name: node_name(state, execution.id()),
        group: execution.group,
        attempt: run.attempt,
        state: progress.state,
        trigger: if run.is_retry() { "retry" } else { execution.trigger.name() },
        scheduled_for: execution.scheduled_for(),
        started_at: progress.started_at,
        finished_at: ending.map(|ending| ending.finished),
        ending,
        usual: if shows_usual { usual_duration(job) } else { None },
        output,
        reason: progress.reason.into(),
        job_version: state.version_of(job, execution.id()),
        inputs: job.inputs(execution.group),
        skipped: None,
        held_up: progress.held_up,
        still_running: progress.still_running,
        kill_at: progress.kill_at,
        unknown_since: progress.unknown_since,
        job_deleted: state.job(job.id).is_none(),
        contact: progress.contact,
    };
    let mut object = types::Execution::from(facts);
    if let Some(WorkValues::Other(values)) = values_of_dropped(job, execution) {
        object.params = ParamValues((**values).clone());
    }
    object
}

/// The values of a run that only an incident keeps.
pub fn values_of_dropped<'a>(job: &'a Job, execution: &Execution) -> Option<&'a WorkValues> {
    if !execution.trigger.is_requested() || job.inputs(execution.group).is_some() {
        return None;
    }
    let incident = job.incidents().all().find(|it| it.last.run() == Some(execution.id()))?;
    Some(&incident.values)
}

/// The values of a run in the history, or of one that only an incident keeps.
pub fn work_values(job: &Job, execution: &Execution) -> WorkValues {
    match values_of_dropped(job, execution) {
        Some(values) => values.clone(),
        None => WorkValues::of(job, execution),
    }
}

/// The values of a run that differ from the defaults.
pub fn other_values(job: &Job, execution: &Execution) -> ParamValues {
    match work_values(job, execution) {
        WorkValues::Other(values) => ParamValues((*values).clone()),
        WorkValues::Defaults | WorkValues::Various => ParamValues::default(),
    }
}

/// The last lines of an output of `total` bytes, of which `tail` is the end. If one line is longer
/// than `max`, the end of that line.
fn last_lines(tail: &[u8], max: Option<usize>, total: u64) -> &[u8] {
    let (before, shown) = tail.split_at(tail.len() - max.unwrap_or(tail.len()).min(tail.len()));
    let is_whole = before.is_empty() && tail.len() as u64 >= total;
    if is_whole || before.ends_with(b"\n") {
        return shown;
    }
    let line = shown.iter().position(|byte| *byte == b'\n').map(|end| end + 1);
    // A character of UTF-8 has at most three bytes after its first.
    let rest = shown.iter().take(3).take_while(|byte| **byte & 0xc0 == 0x80).count();
    &shown[line.filter(|&start| start < shown.len()).unwrap_or(rest)..]
}

/// The object of the due times that the record `index` has skipped at the time `wall`.
pub fn skip_object<'a>(
    state: &'a State,
    job: &'a Job,
    index: Index,
    wall: Wall,
    skip: &'a Skip,
) -> types::Execution<'a> {
    ExecutionFacts {
        job_name: &job.name,
        job_group: "",
        activity: None,
        awaits: None,
        node_name: skip_node_name(state, index, skip).unwrap_or_default(),
        group: index,
        attempt: 1,
        state: ExecutionState::Ended(skip.reason.outcome()),
        trigger: match skip.parent {
            Some(_) => FireTrigger::Parent.name(),
            None => FireTrigger::Schedule.name(),
        },
        scheduled_for: skip.until.wall(),
        started_at: wall,
        finished_at: Some(wall),
        ending: None,
        usual: None,
        output: Cow::Borrowed(b""),
        reason: reason::of_skip(skip.reason),
        job_version: None,
        inputs: None,
        skipped: Some(skip),
        kill_at: None,
        unknown_since: None,
        held_up: false,
        still_running: false,
        job_deleted: false,
        contact: None,
    }
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_output_begins_with_a_line() {
        for (tail, max, total, wanted) in [
            ("ab\ncd\n", None, 6, "ab\ncd\n"),
            ("ab\ncd\n", Some(9), 6, "ab\ncd\n"),
            ("ab\ncd\n", None, 7, "cd\n"),
            ("ab\ncd\n", Some(5), 6, "cd\n"),
            ("ab\ncd\n", Some(3), 6, "cd\n"),
            ("ab\ncd\n", Some(2), 6, "d\n"),
            ("ab\ncd", Some(1), 5, "d"),
            ("ab\ncd\n", Some(0), 6, ""),
            ("aébc", Some(3), 5, "bc"),
            ("aébc", Some(4), 5, "ébc"),
            ("", None, 9, ""),
        ] {
            let shown = last_lines(tail.as_bytes(), max, total);
            assert_eq!(String::from_utf8_lossy(shown), wanted, "{tail:?} {max:?} {total}");
        }
    }
}
