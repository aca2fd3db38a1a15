//! The state machine of a run on the node that was ordered to start it. It defines a transition for
//! each phase and event.
//!
//! All transitions follow three rules. A process is requested only after `Accepted` is on disk. The
//! launcher may forget an end only after `Exited` is on disk. If the result of a run can't be
//! known, the run is `lost`; the result is never guessed. There are no catch-all patterns, so each
//! new phase or event must be handled explicitly.
//!
//! The leader gets an end at once, while `Exited` is being written. If a crash loses that record,
//! `Accepted` still prevents a second start, and the launcher repeats the end. If the launcher is
//! gone too, the node reports the run as `lost`. A leader that has the real end ignores that.

use bellwether_base::exec::order::{
    AbnormalEnd, EndCause, Exit, ExitStatus, LauncherCommand, ListedRun, OrphanEnd, Process,
    SpawnOrder, StartFailure, TAIL_MAX_BYTES,
};
use bellwether_base::exec::output::LoggedRun;
use bellwether_base::exec::unit::UnitFailure;
use bellwether_base::ident::{Instance, RunId};
use bellwether_base::time::Wall;

use super::rules;
use super::runs_log::{BEFORE_BOOT, RunsRecord};
use super::session::RunReport;
use crate::store::{Ending, FinalState, Reason};

/// The output of a run that has none on disk when it outlives its launcher. The launcher may have
/// had some in memory.
const OUTPUT_UNKNOWN: &str = "bellwether: output may be missing: the launcher has ended\n";

/// The phase of a run on its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunPhase {
    /// `Accepted` is being written. No launcher was asked for a process.
    Accepting(Box<SpawnOrder>),
    /// `Accepted` is on disk. No launcher was asked yet, because none is connected.
    Accepted(Box<SpawnOrder>),
    /// This launcher was asked for a process, or may have been asked before a restart.
    SentRequest(Instance),
    /// This launcher has started the process at this time.
    Running(Instance, Process, Wall),
    /// The launcher of the process is gone. The last value says whether this node ends the process.
    Orphaned(Process, Wall, EndCause),
    /// `Exited` is being written. The end is already reported.
    Ending(Ending, Vec<u8>),
    /// `Exited` is on disk. The run is kept until the leader has settled it.
    Ended(Ending, Vec<u8>),
}

/// An event that affects a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunEvent {
    /// The record that the phase waits for is on disk.
    Durable(Launcher),
    /// A launcher has connected that does not know the run.
    Unlisted(Launcher),
    /// The launcher has reported the state of the run.
    Listed(ListedRun),
    /// The launcher has refused the order, which was for another instance.
    Refused,
    /// The orphaned process has ended. `None` if nobody knows how.
    ProcessGone(Option<OrphanEnd>),
    /// The orphaned process has run for longer than its job allows.
    TimedOut,
    /// The end is committed.
    Settled,
    /// The run must end.
    Killed,
}

/// The launcher that can start a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Launcher {
    /// The connected launcher, if any.
    pub instance: Option<Instance>,
    /// Whether the run must not start any more: its deadline has passed, or it must end.
    pub late: bool,
}

/// A task that the worker needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WorkerTask {
    /// Append this to the runs log, and report when it is on disk.
    Append(RunsRecord),
    /// Append this together with the next record that needs a sync. A crash may lose it.
    AppendLater(RunsRecord),
    /// Send this to the launcher.
    Launcher(LauncherCommand),
    /// Watch the process of this run, whose launcher may be gone, and report its end.
    Watch(RunId, Process),
    /// Report the run to the leader.
    Report(RunId, RunReport),
    /// Write these lines of its output to the logs of this node.
    Publish(Box<LoggedRun>, Vec<String>),
}

/// A run's next phase, `None` when it is forgotten, and what to do for it, in order.
pub type Transition = (Option<RunPhase>, Vec<WorkerTask>);

impl RunPhase {
    /// The report to the leader about a run in this phase.
    pub(super) fn report(&self) -> RunReport {
        match self {
            Self::Accepting(_) | Self::Accepted(_) | Self::SentRequest(_) => RunReport::Starting,
            Self::Running(_, _, started) | Self::Orphaned(_, started, _) => {
                RunReport::Running(*started)
            }
            Self::Ending(ending, tail) | Self::Ended(ending, tail) => {
                RunReport::Ended(*ending, tail.clone())
            }
        }
    }
}

/// Returns the transition of `run` from `phase` when `event` happens.
pub fn step(run: RunId, phase: RunPhase, event: RunEvent, now: Wall) -> Transition {
    match phase {
        RunPhase::Accepting(order) => accepting(run, order, event),
        RunPhase::Accepted(order) => accepted(run, order, event),
        RunPhase::SentRequest(instance) => requested(run, instance, event, now),
        RunPhase::Running(instance, process, started) => {
            running(run, instance, process, started, event, now)
        }
        RunPhase::Orphaned(process, started, cause) => {
            orphaned(run, process, started, cause, event, now)
        }
        RunPhase::Ending(ending, tail) => match event {
            // After an earlier acknowledgement, a restarted agent could find the run neither ended
            // in its log nor in the launcher, and would take it for one that never started.
            RunEvent::Durable(_) => (Some(RunPhase::Ended(ending, tail)), vec![ack(run)]),
            // The worker repeats `Settled` when the record is on disk.
            RunEvent::Unlisted(_)
            | RunEvent::Listed(_)
            | RunEvent::Refused
            | RunEvent::ProcessGone(_)
            | RunEvent::TimedOut
            | RunEvent::Settled
            | RunEvent::Killed => stay(RunPhase::Ending(ending, tail)),
        },
        RunPhase::Ended(ending, tail) => match event {
            // The launcher has missed the first acknowledgement.
            RunEvent::Listed(_) => (Some(RunPhase::Ended(ending, tail)), vec![ack(run)]),
            // Without the record, the end is only reported and settled once more.
            RunEvent::Settled => {
                (None, vec![WorkerTask::AppendLater(RunsRecord::Forgotten { run })])
            }
            RunEvent::Durable(_)
            | RunEvent::Unlisted(_)
            | RunEvent::Refused
            | RunEvent::ProcessGone(_)
            | RunEvent::TimedOut
            | RunEvent::Killed => stay(RunPhase::Ended(ending, tail)),
        },
    }
}

fn accepting(run: RunId, order: Box<SpawnOrder>, event: RunEvent) -> Transition {
    match event {
        RunEvent::Durable(launcher) => request_process(run, order, launcher),
        // These events are handled when the record is on disk.
        RunEvent::Unlisted(_)
        | RunEvent::Listed(_)
        | RunEvent::Refused
        | RunEvent::ProcessGone(_)
        | RunEvent::TimedOut
        | RunEvent::Settled
        | RunEvent::Killed => stay(RunPhase::Accepting(order)),
    }
}

fn accepted(run: RunId, order: Box<SpawnOrder>, event: RunEvent) -> Transition {
    match event {
        RunEvent::Unlisted(launcher) => request_process(run, order, launcher),
        RunEvent::Killed => never_started(run),
        RunEvent::Durable(_)
        | RunEvent::Listed(_)
        | RunEvent::Refused
        | RunEvent::ProcessGone(_)
        | RunEvent::TimedOut
        | RunEvent::Settled => stay(RunPhase::Accepted(order)),
    }
}

fn requested(run: RunId, requested: Instance, event: RunEvent, now: Wall) -> Transition {
    match event {
        RunEvent::Unlisted(launcher) if launcher.instance == Some(requested) => never_started(run),
        RunEvent::Unlisted(_) if !rules::lost_run_stays_lost() => never_started(run),
        RunEvent::Unlisted(_) if requested == BEFORE_BOOT => lost_in_reboot(run, now, now),
        RunEvent::Unlisted(_) => lost(run, Reason::LauncherGone, now, now),
        RunEvent::Listed(ListedRun::Running(process, started)) => {
            let record = RunsRecord::Spawned { run, instance: requested, process, started };
            let report = WorkerTask::Report(run, RunReport::Running(started));
            let tasks = vec![WorkerTask::Append(record), report];
            (Some(RunPhase::Running(requested, process, started)), tasks)
        }
        RunEvent::Listed(ListedRun::Ended(exit)) => end(run, ending_of_exit(&exit), exit.tail),
        RunEvent::Listed(ListedRun::Failed(failure)) => {
            end(run, ending_of_failure(&failure), Vec::new())
        }
        RunEvent::Listed(ListedRun::Explained(failure, mut text)) => {
            if !text.ends_with(b"\n") && text.len() < TAIL_MAX_BYTES {
                text.push(b'\n');
            }
            let output_bytes = text.len() as u64;
            end(run, Ending { output_bytes, ..ending_of_failure(&failure) }, text)
        }
        RunEvent::Listed(ListedRun::EndedAbnormally(exit, how, _)) => {
            ended_abnormally(run, exit, how)
        }
        RunEvent::Refused => never_started(run),
        RunEvent::Killed => (Some(RunPhase::SentRequest(requested)), vec![kill(run)]),
        RunEvent::Durable(_)
        | RunEvent::ProcessGone(_)
        | RunEvent::TimedOut
        | RunEvent::Settled => stay(RunPhase::SentRequest(requested)),
    }
}

fn running(
    run: RunId,
    instance: Instance,
    process: Process,
    started: Wall,
    event: RunEvent,
    now: Wall,
) -> Transition {
    match event {
        // A launcher keeps each run until the worker acknowledges its end, so this launcher has
        // lost the run.
        RunEvent::Unlisted(launcher) if launcher.instance == Some(instance) => {
            lost(run, Reason::Untraceable, started, now)
        }
        RunEvent::Unlisted(_) if instance == BEFORE_BOOT => lost_in_reboot(run, started, now),
        RunEvent::Unlisted(_) => {
            let phase = RunPhase::Orphaned(process, started, EndCause::Own);
            (Some(phase), vec![WorkerTask::Watch(run, process)])
        }
        RunEvent::Listed(ListedRun::Ended(exit)) => end(run, ending_of_exit(&exit), exit.tail),
        RunEvent::Listed(ListedRun::EndedAbnormally(exit, how, _)) => {
            ended_abnormally(run, exit, how)
        }
        RunEvent::Listed(ListedRun::Failed(_) | ListedRun::Explained(..)) => {
            lost(run, Reason::Untraceable, started, now)
        }
        RunEvent::Killed => (Some(RunPhase::Running(instance, process, started)), vec![kill(run)]),
        RunEvent::Listed(ListedRun::Running(..))
        | RunEvent::Durable(_)
        | RunEvent::Refused
        | RunEvent::ProcessGone(_)
        | RunEvent::TimedOut
        | RunEvent::Settled => stay(RunPhase::Running(instance, process, started)),
    }
}

fn orphaned(
    run: RunId,
    process: Process,
    started: Wall,
    cause: EndCause,
    event: RunEvent,
    now: Wall,
) -> Transition {
    let stop = |because| {
        let cause = if cause == EndCause::Own { because } else { cause };
        let end = WorkerTask::Launcher(LauncherCommand::KillOrphan(run, process));
        (Some(RunPhase::Orphaned(process, started, cause)), vec![end])
    };
    match event {
        RunEvent::ProcessGone(None) => lost(run, Reason::LauncherGone, started, now),
        RunEvent::ProcessGone(Some(OrphanEnd { status, mut output_bytes, mut tail })) => {
            if output_bytes == 0 {
                tail = OUTPUT_UNKNOWN.into();
                output_bytes = tail.len() as u64;
            }
            let duration_ms = u64::try_from(now.ms_since(started)).unwrap_or(0);
            let cpu_ms = 0;
            let max_rss_bytes = 0;
            let exit = Exit {
                status,
                cause,
                started,
                finished: now,
                duration_ms,
                cpu_ms,
                max_rss_bytes,
                output_bytes,
                tail,
            };
            end(run, ending_of_exit(&exit), exit.tail)
        }
        RunEvent::Killed => stop(EndCause::Killed),
        RunEvent::TimedOut => stop(EndCause::TimedOut),
        RunEvent::Durable(_)
        | RunEvent::Unlisted(_)
        | RunEvent::Listed(_)
        | RunEvent::Refused
        | RunEvent::Settled => stay(RunPhase::Orphaned(process, started, cause)),
    }
}

/// Asks the connected launcher for the process. If the record names another instance, it is written
/// again first. This is safe, because that instance was not asked.
fn request_process(run: RunId, mut order: Box<SpawnOrder>, launcher: Launcher) -> Transition {
    if launcher.late {
        return never_started(run);
    }
    match launcher.instance {
        None => stay(RunPhase::Accepted(order)),
        Some(instance) if instance == order.instance => {
            let spawn = WorkerTask::Launcher(LauncherCommand::Spawn(*order));
            let report = WorkerTask::Report(run, RunReport::Starting);
            (Some(RunPhase::SentRequest(instance)), vec![spawn, report])
        }
        Some(instance) => {
            order.instance = instance;
            let record = RunsRecord::Accepted { run, instance };
            (Some(RunPhase::Accepting(order)), vec![WorkerTask::Append(record)])
        }
    }
}

fn end(run: RunId, ending: Ending, tail: Vec<u8>) -> Transition {
    let record = RunsRecord::Exited { run, ending, tail: tail.clone() };
    let report = RunReport::Ended(ending, tail.clone());
    let mut tasks = vec![WorkerTask::Append(record), WorkerTask::Report(run, report)];
    if !rules::launcher_keeps_end() {
        tasks.push(ack(run));
    }
    (Some(RunPhase::Ending(ending, tail)), tasks)
}

/// The transition of a run that did not end as it should.
fn ended_abnormally(run: RunId, exit: Exit, how: AbnormalEnd) -> Transition {
    let ending = ending_of_exit(&exit);
    let failed = |reason| Ending { end: FinalState::Failed, reason: Some(reason), ..ending };
    let skipped = |reason| Ending {
        end: FinalState::Skipped,
        reason: Some(reason),
        exit_code: None,
        signal: None,
        ..ending
    };
    let ending = match how {
        // Like an order that the launcher has refused, the run may be ordered again. The launcher
        // must forget it before that.
        AbnormalEnd::DeadlinePassed => {
            let (phase, mut tasks) = never_started(run);
            tasks.insert(0, ack(run));
            return (phase, tasks);
        }
        AbnormalEnd::ConditionFalse => skipped(Reason::ConditionFalse),
        AbnormalEnd::AlreadyActive => skipped(Reason::AlreadyActive),
        AbnormalEnd::MemoryLimit => failed(Reason::MemoryLimit),
        AbnormalEnd::OutOfMemory => failed(Reason::OutOfMemory),
        AbnormalEnd::Unit(UnitFailure::Unknown) => Ending {
            end: FinalState::Lost,
            reason: Some(Reason::Unit(UnitFailure::Unknown)),
            exit_code: None,
            signal: None,
            ..ending
        },
        AbnormalEnd::Unit(failure) => failed(Reason::Unit(failure)),
        AbnormalEnd::SignalRefused(_) | AbnormalEnd::LauncherStopped | AbnormalEnd::Shutdown => {
            let reason = Some(Reason::abnormal_end(how));
            Ending { reason, exit_code: None, signal: None, ..ending }
        }
    };
    end(run, ending, exit.tail)
}

fn lost(run: RunId, reason: Reason, started: Wall, now: Wall) -> Transition {
    let ending = Ending { started, ..Ending::decided(FinalState::Lost, reason, now) };
    end(run, ending, Vec::new())
}

fn lost_in_reboot(run: RunId, started: Wall, now: Wall) -> Transition {
    lost(run, Reason::abnormal_end(AbnormalEnd::Shutdown), started, now)
}

fn never_started(run: RunId) -> Transition {
    let record = RunsRecord::Forgotten { run };
    (None, vec![WorkerTask::Append(record), WorkerTask::Report(run, RunReport::NeverStarted)])
}

fn kill(run: RunId) -> WorkerTask {
    WorkerTask::Launcher(LauncherCommand::Kill(run))
}

fn ack(run: RunId) -> WorkerTask {
    WorkerTask::Launcher(LauncherCommand::Ack(run))
}

fn stay(phase: RunPhase) -> Transition {
    (Some(phase), Vec::new())
}

/// The end that the journal records for a run whose process has ended.
fn ending_of_exit(exit: &Exit) -> Ending {
    let end = match (exit.cause, exit.status) {
        (EndCause::TimedOut, _) => FinalState::TimedOut,
        (EndCause::Killed, _) => FinalState::Killed,
        (EndCause::Own, ExitStatus::Code(0)) => FinalState::Succeeded,
        (EndCause::Own, ExitStatus::Code(_) | ExitStatus::Signal(_)) => FinalState::Failed,
    };
    let (exit_code, signal) = match exit.status {
        ExitStatus::Code(code) => (Some(code), None),
        ExitStatus::Signal(signal) => (None, Some(signal)),
    };
    Ending {
        end,
        reason: None,
        exit_code,
        signal,
        http_status: None,
        started: exit.started,
        finished: exit.finished,
        duration_ms: exit.duration_ms,
        cpu_ms: exit.cpu_ms,
        max_rss_bytes: exit.max_rss_bytes,
        output_bytes: exit.output_bytes,
    }
}

/// The end that the journal records for a run whose process could not be started.
fn ending_of_failure(failure: &StartFailure) -> Ending {
    let reason = Reason::start_failed(failure.stage, failure.errno);
    Ending::decided(FinalState::Failed, reason, failure.at)
}

#[cfg(test)]
mod tests;
