//! Converts executions to the JSON objects of the API.

use std::borrow::Cow;

pub(crate) use bellwether_api_types::execution::Style;
use bellwether_api_types::execution::{RunProgress, run_object, skip_object};
use bellwether_base::ident::Index;
use bellwether_base::time::{Second, Wall};
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::launch::{node_name, run_spec, skip_node_name};
use bellwether_scheduler::store::{Closure, Execution, Job, Killed, RunState, Skip, State};

use super::activity::{Activity, OpenRun};
use super::contact::contact;
use super::resolution::{self, ResolvedAs};
use crate::ApiView;
use crate::types::{self, ExecutionState};
use bellwether_api_types::reason::Cause;

/// One run, or one range of skipped due times.
#[derive(Clone, Copy)]
pub(crate) enum HistoryEntry<'a> {
    Run(Execution),
    Skip(Index, Wall, &'a Skip),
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

    /// What has followed a failure or a miss, if `style` shows that.
    pub(crate) fn resolution<'j>(&self, job: &'j Job, style: Style) -> Option<ResolvedAs<'j>> {
        match self {
            _ if !style.resolution => None,
            HistoryEntry::Run(execution) => resolution::of_run(job, execution),
            HistoryEntry::Skip(index, _, skip) => resolution::of_skip(job, *index, skip),
        }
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
        let mut object = self.object(view, job, style, output);
        if let Some((resolution, closure)) = self.resolution(job, style) {
            object.resolution = Some(resolution.into());
            if let Some(Closure::Acknowledged { author, reason }) = closure {
                object.acknowledged_by = (&**author).into();
                object.acknowledged_reason = (&**reason).into();
            }
        }
        object.write_json(out);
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
        awaits: open.awaits(),
        started_at: open.started,
        reason: open.reason(view),
        held_up: open.is_held_up(),
        still_running: open.activity == Activity::Lost,
        kill_at: if unknown_since.is_none() { kill_at(view, job, execution) } else { None },
        unknown_since,
        contact,
    }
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
    let spec = run_spec(view.state.fire(job.id, run.group)?, run)?;
    Some(killed + spec.kill_grace)
}
