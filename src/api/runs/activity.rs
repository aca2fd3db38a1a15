//! Decides what an open run is doing. Its object, the state of its job, the explanations and the
//! effect of a kill all read that.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_cron::duration;
use bellwether_scheduler::run::dispatch::{Dispatch, Phase, Progress};
use bellwether_scheduler::run::launch::node_name;
use bellwether_scheduler::store::{Execution, Impairment, Queue, RunState};

use super::contact::contact;
use super::holders;
use crate::ApiView;
use crate::types::{ActivityName, Awaited, ExecutionState};

/// What a run is doing that has not ended, or still has a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Activity {
    /// It has no process yet.
    Queued(Wait),
    /// It has a process.
    Running,
    /// It may have a process. Its node last responded at this time; only the leader knows that.
    Unknown(Option<Wall>),
    /// It was given up as lost, but its node is back and reports a process.
    Lost,
}

/// What a run without a process waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    /// The offset of its node.
    Offset,
    /// The end of its parent's run on its node.
    Parent,
    /// Its turn in a roll.
    Roll,
    /// The leader's release, now that its parent has ended or its turn has come.
    Release,
    /// The end of the pause.
    Unpause,
    /// Its lock, a slot at its receiver, or the end of another run of its job.
    Turn,
    /// The enabling of its job.
    Enabling,
    /// The time of its retry.
    Retry(Wall),
    /// Its node, which has not been sent the order, or has not said what became of it.
    Confirmation,
    /// Its node, which has been sent the order.
    Acceptance,
    /// The end of another run on its node, which is at this `max-running`.
    Room(u16),
    /// The start of its process.
    Process,
}

/// A run with its [`Activity`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenRun {
    execution: Execution,
    pub(crate) activity: Activity,
    /// What keeps its node from working, unless the run does not need the node yet.
    pub(crate) obstacle: Option<Impairment>,
    /// Whether any matching node may start it.
    pub(crate) awaits_any_node: bool,
    /// The key `state` of its object, which says how far it was last known to have come.
    pub(crate) state: ExecutionState,
    /// When its process started, or else when it will or may have.
    pub(crate) started: Wall,
}

impl OpenRun {
    /// `None` if the run has ended, and has no process.
    pub(crate) fn of(view: &ApiView<'_>, execution: &Execution) -> Option<Self> {
        let mut run = Self {
            execution: *execution,
            activity: Activity::Unknown(None),
            obstacle: None,
            awaits_any_node: view.state.awaits_any_node(execution.id()),
            state: ExecutionState::Claimed,
            started: execution.recorded_start(),
        };
        match execution.run.state {
            RunState::Ended(ending) if view.is_still_running(execution.id()) => {
                let state = ExecutionState::Ended(ending.end);
                return Some(Self { activity: Activity::Lost, state, ..run });
            }
            RunState::Ended(_) => return None,
            _ if let Some(wait) = wait_aside(view, execution) => {
                run.activity = Activity::Queued(wait);
                run.state = ExecutionState::Queued;
            }
            _ if view.awaits_turn(execution) => {
                run.activity = Activity::Queued(Wait::Turn);
                run.state = ExecutionState::Queued;
            }
            RunState::Open | RunState::Queued(_) => {
                if let Some(leads) = view.leads {
                    run.add_reports(view, leads.dispatch);
                }
            }
        }
        if execution.run.killed.ends_process() {
            run.state = ExecutionState::Terminating;
        }
        Some(run)
    }

    /// Adds what the leader knows about a run whose turn has come.
    fn add_reports(&mut self, view: &ApiView<'_>, dispatch: &Dispatch) {
        let run = self.execution.id();
        let is_unreleased = self.execution.run.awaits_release();
        let phase = if is_unreleased { Phase::Unsent } else { dispatch.phase(run) };
        let progress = phase.progress();
        if progress == Some(Progress::Starting) {
            self.state = ExecutionState::Starting;
        } else if dispatch.has_started(run) {
            self.state = ExecutionState::Running;
        }
        if let Some(Progress::Running(since)) = progress {
            self.started = since;
        }
        if progress.is_some() && !view.responds(run.node) {
            self.activity = Activity::Unknown(Some(contact(view, run.node).1));
            self.obstacle = Some(Impairment::NoResponse);
            return;
        }
        let retried_at = self.execution.run.not_before.filter(|&at| at > view.now.wall);
        self.activity = match (progress, retried_at) {
            _ if dispatch.has_started(run) => Activity::Running,
            _ if matches!(phase, Phase::Moving | Phase::Ending) => Activity::Queued(Wait::Process),
            (Some(Progress::Starting | Progress::Running(_)), _) => Activity::Queued(Wait::Process),
            (_, Some(at)) => Activity::Queued(Wait::Retry(at)),
            (Some(Progress::Ordered), None) => Activity::Queued(
                dispatch.exceeded_limit(run.node).map_or(Wait::Acceptance, Wait::Room),
            ),
            (Some(Progress::Unknown) | None, None) => Activity::Queued(Wait::Confirmation),
        };
        let cause = view.condition(run.node).map(|condition| condition.cause);
        if cause.is_some_and(Impairment::is_inability) {
            self.obstacle = cause;
        } else if self.activity == Activity::Queued(Wait::Confirmation)
            && !dispatch.is_reachable(run.node)
        {
            self.obstacle = Some(Impairment::NoResponse);
        }
    }

    /// The word for people; `None` for a lost run, which keeps that word.
    pub(crate) fn name(&self) -> Option<ActivityName> {
        match self.activity {
            Activity::Lost => None,
            Activity::Unknown(_) => Some(ActivityName::Unknown),
            _ if self.state == ExecutionState::Terminating => Some(ActivityName::Terminating),
            Activity::Running => Some(ActivityName::Running),
            Activity::Queued(_) => Some(ActivityName::Queued),
        }
    }

    /// What it waits for in its chain or roll.
    pub(crate) fn awaits(&self) -> Option<Awaited> {
        match self.activity {
            Activity::Queued(Wait::Parent) => Some(Awaited::Parent),
            Activity::Queued(Wait::Roll) => Some(Awaited::Turn),
            Activity::Queued(Wait::Release) => Some(Awaited::Release),
            _ => None,
        }
    }

    /// When its node last responded, if nobody knows for that reason whether it has a process.
    pub(crate) fn unknown_since(&self) -> Option<Wall> {
        match self.activity {
            Activity::Unknown(since) => since,
            Activity::Queued(_) | Activity::Running | Activity::Lost => None,
        }
    }

    /// Whether it has no process, and is not about to get one.
    pub(crate) fn is_waiting(&self) -> bool {
        match self.activity {
            _ if self.execution.run.is_queued() => true,
            Activity::Queued(wait) => !matches!(wait, Wait::Acceptance | Wait::Process),
            Activity::Running | Activity::Unknown(_) | Activity::Lost => false,
        }
    }

    /// Whether it waits for a node that does not work, and no user has asked to end it.
    pub(crate) fn is_held_up(&self) -> bool {
        self.obstacle.is_some() && !self.awaits_kill()
    }

    fn awaits_kill(&self) -> bool {
        self.state == ExecutionState::Terminating && self.unknown_since().is_some()
    }

    /// What it waits for, as a clause; empty if it runs or is about to, or only the leader knows.
    pub(crate) fn reason(&self, view: &ApiView<'_>) -> String {
        if self.awaits_kill() {
            let node = node_name(view.state, self.execution.id());
            return format!("the kill waits for {node}, which does not respond");
        }
        match (self.obstacle, self.activity) {
            (Some(cause), _) if self.awaits_any_node => {
                let is_removed = view.state.member(self.execution.run.node).is_none();
                let what = if is_removed { "was removed".into() } else { cause.predicate() };
                format!("its node {what}, so it waits for any node that can start it")
            }
            (Some(cause), _) => format!("its node {}", cause.predicate()),
            (None, Activity::Queued(wait)) => self.awaited(view, wait),
            (None, Activity::Lost) => "it was given up, but is still running".into(),
            (None, Activity::Running | Activity::Unknown(_)) => String::new(),
        }
    }

    fn awaited(&self, view: &ApiView<'_>, wait: Wait) -> String {
        match wait {
            Wait::Offset => {
                let offset = (self.started.second() - self.execution.due_second()).unsigned_abs();
                let offset = duration::format(Duration::from_secs(offset));
                let start = format_utc(self.started);
                format!("spread starts it at {start}, {offset} after its due time")
            }
            Wait::Parent => "it waits until its parent_job has ended on its node".into(),
            Wait::Roll => "it waits for its turn in the roll".into(),
            Wait::Release => "it waits for nothing more, and is about to start".into(),
            Wait::Unpause => "it waits for the end of the pause".into(),
            Wait::Turn => holders::awaited(view, self.execution.id())
                .unwrap_or_else(|| "it waits until another run of the job has ended".into()),
            Wait::Enabling => "it is held until the job is enabled".into(),
            Wait::Retry(at) => format!("it is retried at {}", format_utc(at)),
            Wait::Confirmation => "its node has not confirmed the start yet".into(),
            Wait::Acceptance => awaited_acceptance(view),
            Wait::Room(limit) => {
                let node = node_name(view.state, self.execution.id());
                format!("{}; {node} has reached max-running = {limit}", awaited_acceptance(view))
            }
            Wait::Process => String::new(),
        }
    }
}

/// What `execution` waits for, if it hinders no other run meanwhile.
fn wait_aside(view: &ApiView<'_>, execution: &Execution) -> Option<Wait> {
    let run = &execution.run;
    let is_deferred = || {
        let job = view.state.open_run(execution.id());
        let fire = job.and_then(|job| view.state.fire(job, execution.group));
        fire.is_some_and(|fire| view.state.is_deferred(fire, run))
    };
    match run.state {
        _ if !run.stands_aside() => None,
        _ if run.not_before <= Some(view.now.wall) && is_deferred() => Some(Wait::Unpause),
        _ if run.is_ready() => Some(Wait::Release),
        RunState::Queued(Queue::Parent) => Some(Wait::Parent),
        RunState::Queued(Queue::Turn) => Some(Wait::Roll),
        RunState::Queued(Queue::Held) => Some(Wait::Enabling),
        _ => Some(Wait::Offset),
    }
}

fn awaited_acceptance(view: &ApiView<'_>) -> String {
    match view.leads.map(|leads| leads.dispatch.waiting()) {
        Some(all @ 2..) if !view.scope.keeps_secrets() => {
            format!("it waits until its node accepts it; {all} runs wait in all")
        }
        Some(_) | None => "it waits until its node accepts it".into(),
    }
}

/// [`OpenRun::unknown_since`] for any run.
pub(crate) fn unknown_since(view: &ApiView<'_>, execution: &Execution) -> Option<Wall> {
    OpenRun::of(view, execution)?.unknown_since()
}
