//! All transitions of a run, as a readable table.

use bellwether_base::exec::order::{EndCause, Exit, ExitStatus, Program, StartFailure, StartStage};
use bellwether_base::ident::{BootId, Index, NodeId};

use super::*;

const A: Instance = Instance(1);
const B: Instance = Instance(2);
const NOW: Wall = Wall(9_000);

fn run() -> RunId {
    RunId { group: Index(7), node: NodeId::new(1).unwrap(), attempt: 1 }
}

fn process() -> Process {
    Process { pid: 5, start_ticks: 6, boot: BootId(7) }
}

fn order() -> Box<SpawnOrder> {
    Box::new(SpawnOrder {
        run: run(),
        instance: A,
        program: Program::Shell("true".into()),
        env: Vec::new(),
        cwd: None,
        timeout_ms: 0,
        kill_grace_ms: 0,
        tail_max_bytes: 0,
        extras: Box::default(),
    })
}

fn lost() -> Ending {
    Ending::decided(FinalState::Lost, Reason::LauncherGone, NOW)
}

/// A phase by its name; the launcher is A unless it says otherwise.
fn phase(name: &str) -> RunPhase {
    match name {
        "accepting" => RunPhase::Accepting(order()),
        "accepted" => RunPhase::Accepted(order()),
        "asked" => RunPhase::SentRequest(A),
        "running" => RunPhase::Running(A, process(), Wall(1)),
        "orphaned" => RunPhase::Orphaned(process(), Wall(1), EndCause::Own),
        "ended late" => RunPhase::Orphaned(process(), Wall(1), EndCause::TimedOut),
        "ending" => RunPhase::Ending(lost(), Vec::new()),
        "ended" => RunPhase::Ended(lost(), Vec::new()),
        other => panic!("{other}"),
    }
}

const EVENTS: [&str; 19] = [
    "durable",
    "durable B",
    "durable none",
    "durable late",
    "lacking",
    "lacking B",
    "lacking late",
    "running",
    "exit 0",
    "exit 3",
    "failed",
    "refused",
    "gone",
    "gone 0",
    "gone 3",
    "gone 15",
    "late",
    "settled",
    "killed",
];

fn event(name: &str) -> RunEvent {
    let launcher = |instance, late| Launcher { instance, late };
    let exit = |code| {
        RunEvent::Listed(ListedRun::Ended(Exit {
            status: ExitStatus::Code(code),
            cause: EndCause::Own,
            started: Wall(1),
            finished: Wall(2),
            duration_ms: 1,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: 0,
            tail: Vec::new(),
        }))
    };
    let gone = |status| {
        let output_bytes = 3;
        let tail = b"out".to_vec();
        RunEvent::ProcessGone(Some(OrphanEnd { status, output_bytes, tail }))
    };
    match name {
        "durable" => RunEvent::Durable(launcher(Some(A), false)),
        "durable B" => RunEvent::Durable(launcher(Some(B), false)),
        "durable none" => RunEvent::Durable(launcher(None, false)),
        "durable late" => RunEvent::Durable(launcher(Some(A), true)),
        "lacking" => RunEvent::Unlisted(launcher(Some(A), false)),
        "lacking B" => RunEvent::Unlisted(launcher(Some(B), false)),
        "lacking late" => RunEvent::Unlisted(launcher(Some(A), true)),
        "running" => RunEvent::Listed(ListedRun::Running(process(), Wall(1))),
        "exit 0" => exit(0),
        "exit 3" => exit(3),
        "failed" => RunEvent::Listed(ListedRun::Failed(StartFailure {
            stage: StartStage::Exec,
            errno: 2,
            at: Wall(2),
        })),
        "refused" => RunEvent::Refused,
        "gone" => RunEvent::ProcessGone(None),
        "gone 0" => gone(ExitStatus::Code(0)),
        "gone 3" => gone(ExitStatus::Code(3)),
        "gone 15" => gone(ExitStatus::Signal(15)),
        "late" => RunEvent::TimedOut,
        "settled" => RunEvent::Settled,
        "killed" => RunEvent::Killed,
        other => panic!("{other}"),
    }
}

fn name(instance: Instance) -> &'static str {
    if instance == A { "A" } else { "B" }
}

fn told(from: &RunPhase, (next, actions): Transition) -> String {
    let mut summary = match &next {
        Some(next) if next == from => "-".to_owned(),
        None => "forgotten".into(),
        Some(RunPhase::Accepting(order)) => format!("accepting {}", name(order.instance)),
        Some(RunPhase::Accepted(_)) => "accepted".into(),
        Some(RunPhase::SentRequest(instance)) => format!("asked {}", name(*instance)),
        Some(RunPhase::Running(..)) => "running".into(),
        Some(RunPhase::Orphaned(..)) => "orphaned".into(),
        Some(RunPhase::Ending(ending, _)) => format!("ending {}", ending.end.name()),
        Some(RunPhase::Ended(..)) => "ended".into(),
    };
    for action in actions {
        summary.push_str(match action {
            WorkerTask::Append(RunsRecord::Accepted { .. }) => " +Accepted",
            WorkerTask::Append(RunsRecord::Spawned { .. }) => " +Spawned",
            WorkerTask::Append(RunsRecord::Exited { .. }) => " +Exited",
            WorkerTask::Append(RunsRecord::Forgotten { .. }) => " +Forgotten",
            WorkerTask::AppendLater(RunsRecord::Forgotten { .. }) => " +Forgotten-later",
            WorkerTask::AppendLater(other) => panic!("{other:?} must not wait"),
            WorkerTask::Append(RunsRecord::Epoch(_)) => " +Epoch",
            WorkerTask::Launcher(LauncherCommand::Spawn(_)) => " spawn",
            WorkerTask::Launcher(LauncherCommand::Kill(_)) => " kill",
            WorkerTask::Launcher(LauncherCommand::Ack(_)) => " ack",
            WorkerTask::Launcher(LauncherCommand::KillOrphan(..)) => " end",
            WorkerTask::Launcher(LauncherCommand::Leftovers(_)) => " leftovers",
            WorkerTask::Watch(..) => " watch",
            WorkerTask::Publish(..) => " publish",
            WorkerTask::Report(_, RunReport::NeverStarted) => " tell-never",
            WorkerTask::Report(_, report) => {
                assert_eq!(Some(report), next.as_ref().map(RunPhase::report));
                " tell"
            }
        });
    }
    summary
}

const PHASES: [&str; 8] =
    ["accepting", "accepted", "asked", "running", "orphaned", "ended late", "ending", "ended"];

/// Combinations that are not listed here change nothing and cause no tasks.
const CELLS: [(&str, &str, &str); 49] = [
    // A process is requested once the `Accepted` record is durable, from the launcher in that
    // record.
    ("accepting", "durable", "asked A spawn tell"),
    ("accepting", "durable B", "accepting B +Accepted"),
    ("accepting", "durable none", "accepted"),
    ("accepting", "durable late", "forgotten +Forgotten tell-never"),
    ("accepted", "lacking", "asked A spawn tell"),
    ("accepted", "lacking B", "accepting B +Accepted"),
    ("accepted", "lacking late", "forgotten +Forgotten tell-never"),
    // Only the launcher that was asked knows whether it has started the process.
    ("asked", "lacking", "forgotten +Forgotten tell-never"),
    ("asked", "lacking late", "forgotten +Forgotten tell-never"),
    ("asked", "lacking B", "ending lost +Exited tell"),
    ("asked", "running", "running +Spawned tell"),
    ("asked", "exit 0", "ending succeeded +Exited tell"),
    ("asked", "exit 3", "ending failed +Exited tell"),
    ("asked", "failed", "ending failed +Exited tell"),
    ("asked", "refused", "forgotten +Forgotten tell-never"),
    ("running", "lacking", "ending lost +Exited tell"),
    ("running", "lacking late", "ending lost +Exited tell"),
    ("running", "lacking B", "orphaned watch"),
    ("running", "exit 0", "ending succeeded +Exited tell"),
    ("running", "exit 3", "ending failed +Exited tell"),
    ("running", "failed", "ending lost +Exited tell"),
    ("orphaned", "gone", "ending lost +Exited tell"),
    ("orphaned", "gone 0", "ending succeeded +Exited tell"),
    ("orphaned", "gone 3", "ending failed +Exited tell"),
    ("orphaned", "gone 15", "ending failed +Exited tell"),
    ("orphaned", "killed", "orphaned end"),
    ("orphaned", "late", "orphaned end"),
    // The first reason to end it counts.
    ("ended late", "gone", "ending lost +Exited tell"),
    ("ended late", "gone 0", "ending timed_out +Exited tell"),
    ("ended late", "gone 3", "ending timed_out +Exited tell"),
    ("ended late", "gone 15", "ending timed_out +Exited tell"),
    ("ended late", "killed", "- end"),
    ("ended late", "late", "- end"),
    // The launcher may forget a run when its end is on disk; this node may do so when the end is
    // committed.
    ("ending", "durable", "ended ack"),
    ("ending", "durable B", "ended ack"),
    ("ending", "durable none", "ended ack"),
    ("ending", "durable late", "ended ack"),
    ("ended", "running", "- ack"),
    ("ended", "exit 0", "- ack"),
    ("ended", "exit 3", "- ack"),
    ("ended", "failed", "- ack"),
    ("ended", "settled", "forgotten +Forgotten-later"),
    // If no launcher was asked for the process, it is not started any more. Otherwise, the launcher
    // ends it.
    ("accepted", "killed", "forgotten +Forgotten tell-never"),
    ("asked", "killed", "- kill"),
    ("running", "killed", "- kill"),
    // Late events do not change an ended run.
    ("ended", "lacking B", "-"),
    ("ended", "gone", "-"),
    ("ending", "exit 3", "-"),
    ("ending", "settled", "-"),
];

#[test]
fn each_transition_is_as_in_the_table() {
    for from in PHASES {
        for happens in EVENTS {
            let cell = CELLS.iter().find(|cell| (cell.0, cell.1) == (from, happens));
            let wanted = cell.map_or("-", |cell| cell.2);
            let summary = told(&phase(from), step(run(), phase(from), event(happens), NOW));
            assert_eq!(summary, wanted, "{from}, {happens}");
        }
    }
}

#[test]
fn each_end_is_recorded_with_the_right_state_and_reason() {
    for (status, cause, end, code, signal) in [
        (ExitStatus::Code(0), EndCause::Own, FinalState::Succeeded, Some(0), None),
        (ExitStatus::Code(1), EndCause::Own, FinalState::Failed, Some(1), None),
        (ExitStatus::Code(255), EndCause::Own, FinalState::Failed, Some(255), None),
        (ExitStatus::Signal(9), EndCause::Own, FinalState::Failed, None, Some(9)),
        (ExitStatus::Signal(15), EndCause::TimedOut, FinalState::TimedOut, None, Some(15)),
        (ExitStatus::Code(0), EndCause::TimedOut, FinalState::TimedOut, Some(0), None),
        (ExitStatus::Signal(15), EndCause::Killed, FinalState::Killed, None, Some(15)),
        (ExitStatus::Code(0), EndCause::Killed, FinalState::Killed, Some(0), None),
    ] {
        let RunEvent::Listed(ListedRun::Ended(exit)) = event("exit 0") else { panic!() };
        let exit = Exit { status, cause, ..exit };
        let ending = ending_of_exit(&exit);
        let got = (ending.end, ending.exit_code, ending.signal, ending.reason);
        assert_eq!(got, (end, code, signal, None), "{status:?} {cause:?}");
        assert_eq!((ending.started, ending.finished), (exit.started, exit.finished));
    }
}

#[test]
fn a_run_whose_end_is_being_written_is_reported_as_ended() {
    let other = Launcher { instance: Some(B), late: false };
    for (name, event, wanted) in [
        ("asked", RunEvent::Unlisted(other), lost()),
        ("orphaned", RunEvent::ProcessGone(None), Ending { started: Wall(1), ..lost() }),
    ] {
        let (next, _) = step(run(), phase(name), event, NOW);
        let wanted = RunReport::Ended(wanted, Vec::new());
        assert_eq!(next.map(|phase| phase.report()), Some(wanted), "{name}");
    }
}
