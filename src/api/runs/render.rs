//! Converts executions to the JSON objects of the API.

use std::borrow::Cow;

use bellwether_base::ident::Index;
use bellwether_base::time::{Second, Wall};
use bellwether_core::json::object::ToJson;
use bellwether_core::run::launch::{claimed_spec, node_name, skip_node_name};
use bellwether_core::schedule::usual_duration;
use bellwether_core::store::{Execution, FireTrigger, Job, Killed, RunState, Skip, State};

use super::activity::{Activity, OpenRun};
use super::contact::contact;
use super::execution::ExecutionFacts;
use super::reason;
use super::reason::Cause;
use crate::ApiView;
use crate::types::{self, ActivityName, ExecutionState};

/// One run, or one range of skipped due times.
#[derive(Clone, Copy)]
pub(crate) enum HistoryEntry<'a> {
    Run(Execution),
    Skip(Index, Wall, &'a Skip),
}

/// Options for the JSON objects of executions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Style {
    /// Most bytes of output to show, counted from the end; `None` for all that is kept.
    pub(crate) output_max: Option<usize>,
    /// Whether to show if the node is reachable, as in the list of the cluster's open runs.
    pub(crate) contact: bool,
    /// Whether to show how long runs of the job usually take, although the run has ended.
    pub(crate) usual: bool,
    /// Whether to read an output that is not shown, if it has the cause of a failure.
    pub(crate) reason: bool,
}

impl HistoryEntry<'_> {
    /// The state of the execution.
    pub(crate) fn state(&self, view: &ApiView<'_>) -> ExecutionState {
        match self {
            HistoryEntry::Skip(_, _, skip) => ExecutionState::Ended(skip.reason.outcome()),
            HistoryEntry::Run(execution) => match execution.run.state {
                RunState::Ended(ending) => ExecutionState::Ended(ending.end),
                RunState::Open | RunState::Queued(_) => {
                    OpenRun::of(view, execution).map_or(ExecutionState::Claimed, |it| it.state)
                }
            },
        }
    }

    /// The journal index of the claim or the skip.
    pub(crate) fn group(&self) -> Index {
        match self {
            HistoryEntry::Run(execution) => execution.group,
            HistoryEntry::Skip(index, _, _) => *index,
        }
    }

    /// The due time of the run, or the last one that was skipped.
    pub(crate) fn due_time(&self) -> Second {
        match self {
            HistoryEntry::Run(execution) => execution.due_second(),
            HistoryEntry::Skip(_, _, skip) => skip.until,
        }
    }

    /// The name of the node; `None` for skipped due times that name none.
    pub(crate) fn node_name<'s>(&self, state: &'s State) -> Option<Cow<'s, str>> {
        match self {
            HistoryEntry::Run(execution) => Some(node_name(state, execution.id())),
            HistoryEntry::Skip(index, _, skip) => skip_node_name(state, *index, skip),
        }
    }

    /// The number of the attempt, from 1.
    pub(crate) fn attempt(&self) -> u32 {
        match self {
            HistoryEntry::Run(execution) => execution.run.attempt,
            HistoryEntry::Skip(..) => 1,
        }
    }

    /// When the run started, or when the due times were skipped.
    pub(crate) fn started_at(&self, view: &ApiView<'_>) -> Wall {
        match self {
            HistoryEntry::Run(execution) => {
                OpenRun::of(view, execution).map_or(execution.recorded_start(), |it| it.started)
            }
            HistoryEntry::Skip(_, wall, _) => *wall,
        }
    }

    /// When the run started, or will or may have started, as far as the state tells. Unlike
    /// [`Self::started_at`], this changes only with a record.
    pub(super) fn recorded_start(&self) -> Wall {
        match self {
            HistoryEntry::Run(execution) => execution.recorded_start(),
            HistoryEntry::Skip(_, wall, _) => *wall,
        }
    }

    /// When the run ended, or when the due times were skipped; `None` while the run is open.
    pub(crate) fn finished_at(&self) -> Option<Wall> {
        match self {
            HistoryEntry::Run(execution) => match execution.run.state {
                RunState::Open | RunState::Queued(_) => None,
                RunState::Ended(ending) => Some(ending.finished),
            },
            HistoryEntry::Skip(_, wall, _) => Some(*wall),
        }
    }

    /// The journal index of the record with the end of the output; `None` if the object does not
    /// depend on it.
    pub(crate) fn output(&self, state: &State, job: &Job, style: Style) -> Option<Index> {
        let HistoryEntry::Run(execution) = self else { return None };
        let has_cause = || Cause::of(state, job, execution).is_some_and(|it| it.needs_output());
        let is_needed = style.output_max != Some(0) || style.reason && has_cause();
        (is_needed && execution.may_have_output()).then_some(execution.run.record)
    }

    /// Appends the JSON object. `output` is the end of the output, if it is known.
    pub(crate) fn render(
        &self,
        view: &ApiView<'_>,
        job: &Job,
        style: Style,
        output: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) {
        self.object(view, job, style, output).write_json(out);
    }
}

impl<'a> HistoryEntry<'a> {
    /// The object that [`Self::render`] writes.
    pub(crate) fn object(
        self,
        view: &ApiView<'a>,
        job: &'a Job,
        style: Style,
        output: Option<&'a [u8]>,
    ) -> types::Execution<'a> {
        match self {
            HistoryEntry::Run(execution) => {
                let progress = progress(view, job, &execution, style, output);
                run_object(view.state, job, &execution, progress, style, output)
            }
            HistoryEntry::Skip(index, wall, skip) => {
                skip_object(view.state, job, index, wall, skip)
            }
        }
    }
}

/// What the state alone does not tell about a run.
struct RunProgress {
    state: ExecutionState,
    activity: Option<ActivityName>,
    started_at: Wall,
    reason: String,
    held_up: bool,
    still_running: bool,
    kill_at: Option<Wall>,
    unknown_since: Option<Wall>,
    contact: Option<(bool, Wall)>,
}

impl RunProgress {
    /// That of a run that has ended, or is taken to be running.
    fn recorded(state: &State, job: &Job, execution: &Execution, output: Option<&[u8]>) -> Self {
        let name = match execution.run.state {
            RunState::Open | RunState::Queued(_) => ExecutionState::Running,
            RunState::Ended(ending) => ExecutionState::Ended(ending.end),
        };
        let cause = Cause::of(state, job, execution);
        Self {
            state: name,
            activity: None,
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

fn progress(
    view: &ApiView<'_>,
    job: &Job,
    execution: &Execution,
    style: Style,
    output: Option<&[u8]>,
) -> RunProgress {
    let shows_contact = style.contact && view.leads.is_some();
    let contact = if shows_contact { Some(contact(view, execution.run.node)) } else { None };
    let Some(open) = OpenRun::of(view, execution) else {
        let is_unread = style.output_max == Some(0);
        let output = if is_unread { Some(output.unwrap_or_default()) } else { output };
        return RunProgress {
            contact,
            ..RunProgress::recorded(view.state, job, execution, output)
        };
    };
    let unknown_since = open.unknown_since();
    RunProgress {
        state: open.state,
        activity: open.name(),
        started_at: open.started,
        reason: open.reason(view),
        held_up: open.is_held_up(),
        still_running: open.activity == Activity::Lost,
        kill_at: if unknown_since.is_none() { kill_at(view, job, execution) } else { None },
        unknown_since,
        contact,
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

fn run_object<'a>(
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
    ExecutionFacts {
        job_name: &job.name,
        job_group: group.map_or("", |group| &group.section),
        activity: progress.activity,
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
        job_version: state.version_at(job, execution.group),
        inputs: job.inputs(execution.group),
        skipped: None,
        held_up: progress.held_up,
        still_running: progress.still_running,
        kill_at: progress.kill_at,
        unknown_since: progress.unknown_since,
        job_deleted: state.job(job.id).is_none(),
        contact: progress.contact,
    }
    .into()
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

/// When the process of a run gets SIGKILL that a user has killed; `None` for other runs, and if
/// nobody remembers when that was.
fn kill_at(view: &ApiView<'_>, job: &Job, execution: &Execution) -> Option<Wall> {
    let run = execution.id();
    if execution.run.state != RunState::Open || execution.run.killed != Killed::OnRequest {
        return None;
    }
    // The response to the request is made before the state changes.
    let killed = if view.state.is_to_end(run) { view.state.killed_at(run)? } else { view.now.wall };
    let spec = claimed_spec(view.state.fire(job.id, run.group)?)?;
    Some(killed + spec.kill_grace)
}

fn skip_object<'a>(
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
