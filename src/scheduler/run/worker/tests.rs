//! A worker's behaviour as conversations: the messages and events that it receives, and its tasks,
//! in order.

use bellwether_base::exec::order::{
    ExitStatus, OrphanEnd, Process, Program, SpawnOrder, StartFailure, StartStage,
};
use bellwether_base::ident::comparisons::counted;
use bellwether_base::ident::{BootId, Index, NodeId};
use bellwether_base::time::Wall;

use super::*;
use crate::store::{Ending, FinalState, Reason};

const A: Instance = Instance(1);
const B: Instance = Instance(2);

fn run(group: u64) -> RunId {
    RunId { group: Index(group), node: NodeId::new(1).unwrap(), attempt: 1 }
}

fn now(second: u64) -> Now {
    Now { mono: Mono(second), wall: Wall(0) }
}

fn order(group: u64, epoch: u64, deadline: u64) -> Order {
    let spawn = SpawnOrder {
        run: run(group),
        instance: Instance(0),
        program: Program::Shell("true".into()),
        env: Vec::new(),
        cwd: None,
        timeout_ms: 0,
        kill_grace_ms: 0,
        tail_max_bytes: 0,
        extras: Box::default(),
    };
    Order { epoch: Epoch(epoch), deadline: Mono(deadline), spawn }
}

fn process(pid: u32) -> Process {
    Process { pid, start_ticks: 1, boot: BootId(1) }
}

fn failed() -> ListedRun {
    ListedRun::Failed(StartFailure { stage: StartStage::Exec, errno: 2, at: Wall(0) })
}

/// A worker, and a runs log that is written when a test requests it.
struct Told {
    worker: Worker,
    log: Vec<RunsRecord>,
    unwritten: VecDeque<RunsRecord>,
    now: Now,
}

impl Told {
    fn new(running_max: usize) -> Self {
        let worker = Worker::new(running_max);
        Self { worker, log: Vec::new(), unwritten: VecDeque::new(), now: now(0) }
    }

    /// A worker of epoch 1 with a launcher.
    fn ready(running_max: usize) -> Self {
        let mut node = Self::new(running_max);
        node.worker.leader_began(Epoch(1));
        node.said();
        node.write();
        node.welcome(A);
        node
    }

    fn welcome(&mut self, instance: Instance) -> String {
        self.launcher(LauncherEvent::Welcome { instance, table: Vec::new() })
    }

    fn launcher(&mut self, event: LauncherEvent) -> String {
        self.worker.launcher(event, self.now);
        self.said()
    }

    fn order(&mut self, order: Order) -> String {
        self.worker.receive(SessionBody::Order(Box::new(order)), self.now);
        self.said()
    }

    /// Makes all waiting records durable, and returns the resulting tasks.
    fn write(&mut self) -> String {
        for record in std::mem::take(&mut self.unwritten) {
            self.log.push(record.clone());
            self.worker.durable(&record, self.now);
        }
        self.said()
    }

    fn said(&mut self) -> String {
        let mut tasks = Vec::new();
        while let Some(work) = self.worker.poll() {
            tasks.push(match work {
                WorkerTask::Append(record) | WorkerTask::AppendLater(record) => {
                    let text = match &record {
                        RunsRecord::Epoch(epoch) => format!("+epoch {epoch}"),
                        RunsRecord::Accepted { run, instance } => {
                            format!("+accepted {} {instance}", run.group)
                        }
                        RunsRecord::Spawned { run, .. } => format!("+spawned {}", run.group),
                        RunsRecord::Exited { run, .. } => format!("+exited {}", run.group),
                        RunsRecord::Forgotten { run } => format!("+forgotten {}", run.group),
                    };
                    self.unwritten.push_back(record);
                    text
                }
                WorkerTask::Launcher(LauncherCommand::Spawn(order)) => {
                    format!("spawn {} {}", order.run.group, order.instance)
                }
                WorkerTask::Launcher(LauncherCommand::Ack(run)) => format!("ack {}", run.group),
                WorkerTask::Launcher(LauncherCommand::Kill(run)) => format!("kill {}", run.group),
                WorkerTask::Launcher(LauncherCommand::Leftovers(_)) => "leftovers".into(),
                WorkerTask::Launcher(LauncherCommand::KillOrphan(_, process)) => {
                    format!("end {}", process.pid)
                }
                WorkerTask::Watch(run, process) => {
                    format!("watch {} {}", run.group, process.pid)
                }
                WorkerTask::Publish(logged, lines) => format!("{} {lines:?}", logged.execution),
                WorkerTask::Report(run, report) => {
                    let what = match report {
                        RunReport::NeverStarted => "never",
                        RunReport::Starting => "starting",
                        RunReport::Running(_) => "running",
                        RunReport::Ended(..) => "ended",
                        RunReport::Withdrawn => "withdrawn",
                        RunReport::Kept => "kept",
                    };
                    format!("{} {what}", run.group)
                }
            });
        }
        tasks.join(", ")
    }

    /// How the last run has ended.
    fn ending(&self) -> (FinalState, Option<i32>) {
        match self.unwritten.back() {
            Some(RunsRecord::Exited { ending, .. }) => (ending.end, ending.exit_code),
            other => panic!("{other:?}"),
        }
    }

    /// The same node after a crash that has preserved the first `kept` records of its log.
    fn restart(&self, kept: usize) -> Self {
        let mut node = Self::new(100);
        for record in &self.log[..kept] {
            node.worker.restore(record.clone());
            node.log.push(record.clone());
        }
        node
    }
}

#[test]
fn a_process_is_requested_once_and_only_after_the_acceptance_is_durable() {
    let mut node = Told::ready(100);
    assert_eq!(node.order(order(7, 1, 99)), "+accepted 7 1");
    assert_eq!(node.order(order(7, 1, 99)), "7 starting", "a repeated order is answered");
    assert_eq!(node.write(), "spawn 7 1, 7 starting");
    assert_eq!(node.order(order(7, 1, 99)), "7 starting");
    let running = ListedRun::Running(process(5), Wall(1));
    assert_eq!(node.launcher(LauncherEvent::Run(run(7), running.clone())), "+spawned 7, 7 running");
    assert_eq!(node.launcher(LauncherEvent::Run(run(7), running)), "");
    assert_eq!(node.launcher(LauncherEvent::Run(run(7), failed())), "+exited 7, 7 ended");
    assert_eq!(node.order(order(7, 1, 99)), "7 ended");
    assert_eq!(node.write(), "ack 7", "the launcher keeps the end until it is durable");
    node.worker.receive(SessionBody::Settle(run(7)), node.now);
    assert_eq!(node.said(), "+forgotten 7");
}

#[test]
fn a_run_is_forgotten_when_its_end_is_both_settled_and_durable() {
    let end = ("end", "+exited 7, 7 ended");
    for steps in [
        &[end, ("write", "ack 7"), ("settle", "+forgotten 7")][..],
        &[end, ("settle", ""), ("order", "7 ended"), ("write", "ack 7, +forgotten 7")],
        &[end, ("settle", ""), ("epoch", "+epoch 2"), ("write", "ack 7, +forgotten 7")],
        // The leader has forgotten a run that it had given up, and has not seen this end.
        &[("settle", ""), end, ("write", "ack 7"), ("settle", "+forgotten 7")],
    ] {
        let mut node = running(0);
        for (step, wanted) in steps {
            assert!(!node.worker.is_settled(), "{step} in {steps:?}");
            match *step {
                "end" => node.worker.launcher(LauncherEvent::Run(run(7), failed()), node.now),
                "settle" => node.worker.receive(SessionBody::Settle(run(7)), node.now),
                "order" => node.worker.order(order(7, 1, 99), node.now),
                "epoch" => node.worker.leader_began(Epoch(2)),
                _ => {}
            }
            let said = if *step == "write" { node.write() } else { node.said() };
            assert_eq!(said, *wanted, "{step} in {steps:?}");
        }
        assert!(node.worker.is_settled(), "{steps:?}");
    }
}

#[test]
fn the_output_of_an_ended_run_is_published_until_its_end_is_settled() {
    let mut node = Told::ready(100);
    let publish = |node: &mut Told| {
        let job = String::new();
        let execution = "7-a-1".into();
        let logged = LoggedRun { job, execution, to_log: true, to_syslog: false };
        node.worker.receive(SessionBody::Publish(run(7), Box::new(logged)), node.now);
        node.said()
    };
    assert_eq!(publish(&mut node), "");
    node.order(order(7, 1, 99));
    node.write();
    let failure = StartFailure { stage: StartStage::Exec, errno: 2, at: Wall(0) };
    let explained = ListedRun::Explained(failure, b"a\nb\n".into());
    assert_eq!(publish(&mut node), "");
    node.launcher(LauncherEvent::Run(run(7), explained));
    assert_eq!(publish(&mut node), "7-a-1 [\"a\", \"b\"]");
    node.write();
    assert_eq!(publish(&mut node), "7-a-1 [\"a\", \"b\"]");
    node.worker.receive(SessionBody::Settle(run(7)), node.now);
    node.said();
    assert_eq!(publish(&mut node), "");
}

#[test]
fn orders_wait_for_a_free_place_a_launcher_and_disk_space_until_their_deadline() {
    let mut node = Told::ready(1);
    assert_eq!(node.order(order(7, 1, 99)), "+accepted 7 1");
    assert_eq!(node.order(order(8, 1, 50)), "");
    assert_eq!(node.order(order(9, 1, 99)), "");
    assert_eq!(node.worker.poll_timeout(), Some(Mono(50)));
    node.write();
    node.now = now(50);
    node.worker.tick(node.now);
    assert_eq!(node.said(), "8 never");
    assert_eq!(
        node.launcher(LauncherEvent::Run(run(7), failed())),
        "+exited 7, 7 ended, +accepted 9 1"
    );
    node.launcher(LauncherEvent::Gone);
    assert_eq!(node.write(), "ack 7", "9 waits for a launcher");
    assert_eq!(
        node.welcome(B),
        "+accepted 9 2",
        "this is another launcher, so the run is accepted again"
    );
    assert_eq!(node.write(), "spawn 9 2, 9 starting");

    let mut node = Told::ready(1);
    node.worker.set_disk_full(true, node.now);
    assert_eq!(node.order(order(7, 1, 99)), "");
    node.worker.set_disk_full(false, node.now);
    assert_eq!(node.said(), "+accepted 7 1");
    node.now = now(99);
    assert_eq!(node.write(), "+forgotten 7, 7 never", "the disk was too slow");
}

#[test]
fn an_order_is_given_back_without_the_disk_unless_its_process_was_requested() {
    for steps in [
        &[("withdraw", "7 withdrawn")][..],
        &[("order", "+accepted 7 1"), ("withdraw", "7 withdrawn"), ("write", "+forgotten 7")],
        &[("order", "+accepted 7 1"), ("write", "spawn 7 1, 7 starting"), ("withdraw", "7 kept")],
        &[("order", "+accepted 7 1"), ("wait", "7 never"), ("write", "+forgotten 7")],
        &[("order", "+accepted 7 1"), ("kill", "7 never"), ("write", "+forgotten 7")],
        &[
            ("order", "+accepted 7 1"),
            ("withdraw", "7 withdrawn"),
            ("ask", "7 never"),
            ("order", ""),
            ("write", "spawn 7 1, 7 starting"),
        ],
        // The question gets no second response, which could cross the next order.
        &[("gone", ""), ("order", ""), ("ask", ""), ("withdraw", "7 withdrawn"), ("back", "")],
        &[("epoch", "+epoch 2"), ("withdraw", "7 withdrawn"), ("write", "")],
    ] {
        let mut node = Told::ready(1);
        for (step, wanted) in steps {
            match *step {
                "order" => node.worker.order(order(7, 1, 99), node.now),
                "withdraw" => node.worker.receive(SessionBody::Withdraw(run(7)), node.now),
                "kill" => node.worker.receive(SessionBody::Kill(run(7)), node.now),
                "ask" => node.worker.question(run(7)),
                "wait" => node.worker.tick(now(99)),
                "epoch" => node.worker.leader_began(Epoch(2)),
                "gone" => node.worker.launcher(LauncherEvent::Gone, node.now),
                "back" => node.worker.welcome(B, Vec::new(), node.now),
                _ => {}
            }
            let said = if *step == "write" { node.write() } else { node.said() };
            assert_eq!(said, *wanted, "{step} in {steps:?}");
        }
    }
}

#[test]
fn an_order_that_is_repeated_after_its_lease_keeps_its_time_of_arrival() {
    let mut node = Told::ready(1);
    node.order(order(7, 1, 99));
    node.write();
    node.order(order(8, 1, 20));
    node.now = now(20);
    node.worker.tick(node.now);
    assert_eq!(
        (node.said(), node.worker.longest_wait(node.now).as_nanos()),
        ("8 never".into(), 20)
    );
    node.order(order(8, 1, 40));
    assert_eq!(node.worker.longest_wait(now(30)).as_nanos(), 30);
}

#[test]
fn orders_of_a_lower_epoch_are_not_obeyed() {
    let mut node = Told::ready(1);
    node.order(order(7, 1, 99));
    assert_eq!(node.order(order(8, 1, 99)), "");
    node.worker.leader_began(Epoch(3));
    assert_eq!(node.said(), "+epoch 3");
    assert_eq!(node.order(order(9, 2, 99)), "");
    node.write();
    node.worker.question(run(8));
    assert_eq!(node.said(), "8 never", "it was ordered by a leader that is none any more");
    assert_eq!(node.launcher(LauncherEvent::Run(run(7), failed())), "+exited 7, 7 ended");
    assert_eq!(node.write(), "ack 7", "and nothing else has waited");
    assert_eq!(node.restart(node.log.len()).order(order(9, 2, 99)), "");
}

#[test]
fn each_run_continues_correctly_after_a_restart() {
    let mut node = Told::ready(100);
    node.order(order(7, 1, 99));
    node.write();
    let running = ListedRun::Running(process(5), Wall(1));
    node.launcher(LauncherEvent::Run(run(7), running.clone()));
    node.write();
    node.launcher(LauncherEvent::Run(run(7), failed()));
    node.write();
    let knows = |entry: &ListedRun| vec![(run(7), entry.clone())];
    // Each row: the number of preserved records, the launcher that connects and its table, the
    // resulting tasks, and the answer to the leader's question.
    for (kept, instance, table, follows, answer) in [
        (0, A, vec![], "", "7 never"),
        (1, A, vec![], "", "7 never"),
        (2, A, vec![], "+forgotten 7", "7 never"),
        (2, A, knows(&running), "+spawned 7", "7 running"),
        (2, A, knows(&failed()), "+exited 7", "7 ended"),
        (2, B, vec![], "+exited 7", "7 ended"),
        (3, A, knows(&running), "", "7 running"),
        (3, A, knows(&failed()), "+exited 7", "7 ended"),
        (3, B, vec![], "watch 7 5", "7 running"),
        (4, A, knows(&failed()), "ack 7", "7 ended"),
        (4, A, vec![], "", "7 ended"),
        (4, B, vec![], "", "7 ended"),
    ] {
        let mut again = node.restart(kept);
        again.worker.question(run(7));
        let logged = ["7 never", "7 never", "7 starting", "7 running", "7 ended"];
        assert_eq!(again.said(), logged[kept], "the log responds without a launcher");
        let said = again.launcher(LauncherEvent::Welcome { instance, table });
        let tasks: Vec<&str> = said.split(", ").filter(|piece| !piece.starts_with('7')).collect();
        assert_eq!(tasks.join(", "), follows, "{kept} records");
        again.worker.question(run(7));
        assert_eq!(again.said(), answer, "{kept} records");
        assert!(!again.write().contains("spawn"), "{kept} records");
    }
}

#[test]
fn an_orphaned_run_is_lost_when_nobody_knows_its_end_and_stays_orphaned_after_a_restart() {
    let mut node = running(0);
    assert_eq!(node.launcher(LauncherEvent::Gone), "watch 7 5");
    assert_eq!(node.welcome(B), "watch 7 5");
    let live = node.worker.live_records();
    node.worker.process_gone(run(8), None, node.now);
    assert_eq!(node.said(), "", "another run");
    node.worker.process_gone(run(7), None, node.now);
    assert_eq!(node.said(), "+exited 7, 7 ended");
    assert_eq!(node.ending(), (FinalState::Lost, None));

    let mut again = Told::new(100);
    live.into_iter().for_each(|record| again.worker.restore(record));
    assert_eq!(again.welcome(B), "watch 7 5");
}

/// The launcher may be alive, and only its connection has ended.
#[test]
fn an_end_without_a_launcher_counts_as_soon_as_another_launcher_is_connected() {
    let end = || Some(OrphanEnd { status: ExitStatus::Code(3), output_bytes: 0, tail: Vec::new() });
    let mut node = running(0);
    node.launcher(LauncherEvent::Gone);
    node.worker.process_gone(run(7), end(), node.now);
    assert_eq!(node.said(), "", "its launcher may know more");
    assert_eq!(node.welcome(B), "watch 7 5, +exited 7, 7 ended");
    assert_eq!(node.ending(), (FinalState::Failed, Some(3)));

    let mut node = running(0);
    node.launcher(LauncherEvent::Gone);
    node.worker.process_gone(run(7), end(), node.now);
    let table = vec![(run(7), failed())];
    assert_eq!(node.launcher(LauncherEvent::Welcome { instance: A, table }), "+exited 7, 7 ended");
    assert_eq!(node.ending(), (FinalState::Lost, None), "the launcher contradicts itself");
}

#[test]
fn an_orphaned_process_is_ended_after_its_timeout_by_each_launcher_that_comes() {
    // The process has started after 10 ms.
    let timeout_ms = 50;
    let mut node = running(timeout_ms);
    node.launcher(LauncherEvent::Gone);
    assert_eq!(node.worker.poll_timeout(), None, "its launcher may enforce it");
    node.welcome(B);
    let due = Mono(60_000_000);
    assert_eq!(node.worker.poll_timeout(), Some(due));
    node.now = Now { mono: Mono(due.0 - 1), ..node.now };
    node.worker.tick(node.now);
    assert_eq!(node.said(), "");
    node.now = Now { mono: due, ..node.now };
    node.worker.tick(node.now);
    assert_eq!((node.said(), node.worker.poll_timeout()), ("end 5".into(), None));
    node.launcher(LauncherEvent::Gone);
    assert_eq!(node.welcome(Instance(3)), "end 5");
    let end = OrphanEnd { status: ExitStatus::Signal(15), output_bytes: 0, tail: Vec::new() };
    node.worker.process_gone(run(7), Some(end), node.now);
    assert_eq!(node.said(), "", "other processes may be left");
    assert_eq!(node.launcher(LauncherEvent::OrphanEnded(run(7))), "+exited 7, 7 ended");
    assert_eq!(node.ending(), (FinalState::TimedOut, None));

    let mut node = running(timeout_ms);
    node.launcher(LauncherEvent::Gone);
    node.welcome(B);
    node.worker.process_gone(run(7), None, node.now);
    assert_eq!(node.worker.poll_timeout(), None, "nothing is left to end");
}

/// The launcher has died in the grace period, or before it could send a signal.
#[test]
fn the_next_launcher_ends_the_other_processes_of_a_run_that_was_to_end() {
    let end = OrphanEnd { status: ExitStatus::Signal(15), output_bytes: 0, tail: Vec::new() };
    for (is_killed, now_ms, end, wanted) in [
        (true, 20, Some(end.clone()), FinalState::Killed),
        (false, 60, Some(end.clone()), FinalState::TimedOut),
        (false, 60, None, FinalState::Lost),
        (false, 59, Some(end), FinalState::Failed),
    ] {
        let mut node = running(50);
        if is_killed {
            node.worker.receive(SessionBody::Kill(run(7)), node.now);
        }
        node.launcher(LauncherEvent::Gone);
        node.now = Now { mono: Mono(now_ms * 1_000_000), ..node.now };
        node.worker.process_gone(run(7), end, node.now);
        let said = node.welcome(B);
        let must_end = wanted != FinalState::Failed;
        assert_eq!((said.contains("end 5"), said.contains("+exited")), (must_end, !must_end));
        node.launcher(LauncherEvent::OrphanEnded(run(7)));
        assert_eq!((node.ending().0, node.worker.poll_timeout()), (wanted, None));
    }
}

#[test]
fn an_exit_is_the_result_of_a_run_that_no_launcher_can_have_signalled() {
    for (steps, status, wanted) in [
        ("gone kill", ExitStatus::Code(0), FinalState::Succeeded),
        ("gone kill", ExitStatus::Code(1), FinalState::Failed),
        ("gone kill", ExitStatus::Signal(15), FinalState::Killed),
        ("kill gone", ExitStatus::Code(0), FinalState::Killed),
        ("gone timeout", ExitStatus::Code(0), FinalState::Succeeded),
        ("gone timeout", ExitStatus::Code(1), FinalState::Failed),
        ("gone timeout", ExitStatus::Signal(15), FinalState::TimedOut),
        ("timeout gone", ExitStatus::Code(0), FinalState::TimedOut),
    ] {
        let mut node = running(50);
        for step in steps.split(' ') {
            match step {
                "gone" => drop(node.launcher(LauncherEvent::Gone)),
                "kill" => node.worker.receive(SessionBody::Kill(run(7)), node.now),
                _ => node.now = Now { mono: Mono(60_000_000), ..node.now },
            }
        }
        let end = OrphanEnd { status, output_bytes: 0, tail: Vec::new() };
        node.worker.process_gone(run(7), Some(end), node.now);
        node.welcome(B);
        node.launcher(LauncherEvent::OrphanEnded(run(7)));
        assert_eq!(node.ending().0, wanted, "{steps}, {status:?}");
    }
}

#[test]
fn a_restarted_node_learns_from_a_repeated_order_when_an_orphaned_process_must_end() {
    let mut node = running(50).restart(3);
    node.welcome(B);
    assert_eq!(node.worker.poll_timeout(), None);
    node.worker.leader_began(Epoch(2));
    node.said();
    node.write();
    let mut repeated = order(7, 2, 0);
    repeated.spawn.timeout_ms = 50;
    assert_eq!(node.order(repeated), "7 running");
    assert_eq!(node.worker.poll_timeout(), Some(Mono(60_000_000)));
    let mut stray = order(8, 2, 0);
    stray.spawn.timeout_ms = 50;
    assert_eq!(node.order(stray), "8 never", "such an order starts nothing");
}

/// A worker whose launcher A has started process 5 for run 7, which may run for so long.
fn running(timeout_ms: u64) -> Told {
    let mut node = Told::ready(100);
    let mut order = order(7, 1, 99);
    order.spawn.timeout_ms = timeout_ms;
    node.order(order);
    node.write();
    node.launcher(LauncherEvent::Run(run(7), ListedRun::Running(process(5), Wall(1))));
    node.write();
    node
}

#[test]
fn an_end_that_is_not_settled_is_reported_to_the_next_leader() {
    let mut node = Told::new(100);
    let ending = Ending::decided(FinalState::Lost, Reason::LauncherGone, Wall(1));
    node.worker.restore(RunsRecord::Exited { run: run(7), ending, tail: Vec::new() });
    node.worker.leader_began(Epoch(2));
    assert_eq!(node.said(), "+epoch 2, 7 ended");
}

#[test]
fn the_live_records_restore_the_same_worker() {
    let mut node = Told::ready(100);
    for group in 7..12 {
        node.order(order(group, 1, 99));
    }
    node.write();
    node.launcher(LauncherEvent::Run(run(8), ListedRun::Running(process(5), Wall(1))));
    for group in [9, 10] {
        node.launcher(LauncherEvent::Run(run(group), failed()));
    }
    node.write();
    node.worker.receive(SessionBody::Settle(run(10)), node.now);
    node.said();
    node.write();
    let live = node.worker.live_records();
    let mut again = Told::new(100);
    live.iter().for_each(|record| again.worker.restore(record.clone()));
    assert_eq!(again.worker.live_records(), live);
    assert_eq!(node.restart(node.log.len()).worker.live_records(), live);
}

#[test]
fn the_number_of_runs_in_a_worker_is_limited() {
    let mut node = Told::ready(HELD_MAX);
    for group in 0..HELD_MAX as u64 + 1 {
        node.worker.order(order(group + 1, 1, 99), node.now);
    }
    let accepted = node.said().matches("+accepted").count();
    assert_eq!(accepted, HELD_MAX);
}

mod ends {
    use std::assert_matches;

    use bellwether_base::exec::order::{EndCause, Exit, ExitStatus};
    use bellwether_base::ident::{Index, NodeId};
    use bellwether_base::time::Wall;

    use super::super::*;
    use crate::store::{Ending, FinalState, Reason};

    const NOW: Now = Now { mono: Mono(0), wall: Wall(0) };
    const LAUNCHER: Instance = Instance(5);

    #[test]
    fn an_end_is_reported_once_to_each_leader_without_waiting_for_its_record() {
        for is_full in [false, true] {
            let mut worker = after([RunsRecord::Accepted { run: run(), instance: LAUNCHER }]);
            worker.set_disk_full(is_full, NOW);
            let table = vec![(run(), ListedRun::Ended(exit()))];
            worker.launcher(LauncherEvent::Welcome { instance: LAUNCHER, table }, NOW);
            let first = reports(&mut worker);
            assert_matches!(first[..], [RunReport::Ended(..)]);
            worker.leader_began(Epoch(2));
            assert_eq!(reports(&mut worker), first);
            worker.set_disk_full(true, NOW);
            assert_eq!(reports(&mut worker), []);
        }
    }

    /// The end of a run was committed, but the agent was killed before it had forgotten the run.
    /// Leaders don't ask about runs that have ended, so the entry stayed forever.
    #[test]
    fn each_new_leader_gets_the_ends_that_it_does_not_ask_for() {
        let ending = Ending::decided(FinalState::Lost, Reason::LauncherGone, Wall(1));
        let mut worker = after([RunsRecord::Exited { run: run(), ending, tail: b"out".to_vec() }]);
        for epoch in [2, 3].map(Epoch) {
            worker.leader_began(epoch);
            assert_eq!(reports(&mut worker), [RunReport::Ended(ending, b"out".to_vec())]);
        }
        worker.receive(SessionBody::Settle(run()), NOW);
        let forget = WorkerTask::AppendLater(RunsRecord::Forgotten { run: run() });
        assert_eq!(worker.poll(), Some(forget));
        assert_eq!(worker.live_records(), [RunsRecord::Epoch(Epoch(3))]);
    }

    fn run() -> RunId {
        RunId { group: Index(9), node: NodeId::new(1).unwrap(), attempt: 1 }
    }

    fn exit() -> Exit {
        Exit {
            status: ExitStatus::Code(0),
            cause: EndCause::Own,
            started: Wall(1),
            finished: Wall(2),
            duration_ms: 1,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: 0,
            tail: Vec::new(),
        }
    }

    fn after(records: impl IntoIterator<Item = RunsRecord>) -> Worker {
        let mut worker = Worker::new(10);
        worker.restore(RunsRecord::Epoch(Epoch(1)));
        records.into_iter().for_each(|record| worker.restore(record));
        worker
    }

    fn reports(worker: &mut Worker) -> Vec<RunReport> {
        let all = std::iter::from_fn(|| worker.poll());
        all.filter_map(
            |work| if let WorkerTask::Report(_, report) = work { Some(report) } else { None },
        )
        .collect()
    }
}

/// A job that runs each second and may start a day late left a timer behind for each run.
#[test]
fn an_accepted_order_leaves_no_timer_behind() {
    let mut node = Told::ready(10);
    for group in 1..=1_000 {
        node.order(order(group, 1, 86_400));
        node.write();
        node.launcher(LauncherEvent::Run(run(group), failed()));
        node.write();
        node.worker.receive(SessionBody::Settle(run(group)), node.now);
        node.write();
    }
    assert_eq!(node.worker.runs.iter().count(), 0);
    assert_eq!(node.worker.poll_timeout(), None);
}

/// Run 7 is killed in each phase: while it waits, while its acceptance is written, when it is
/// accepted without a launcher, when its process was requested, and when it runs.
#[test]
fn a_killed_run_is_not_started_or_its_process_is_ended() {
    let kill = |node: &mut Told| {
        node.worker.kill(run(7), node.now);
        node.said()
    };
    // Only one process may run at a time.
    let mut node = Told::ready(1);
    node.order(order(6, 1, 50));
    assert_eq!(node.order(order(7, 1, 50)), "");
    assert_eq!(kill(&mut node), "7 never");

    let mut node = Told::ready(9);
    node.order(order(7, 1, 50));
    assert_eq!(kill(&mut node), "7 never", "it does not wait for the disk");
    assert_eq!(node.write(), "+forgotten 7");

    let mut node = Told::ready(9);
    node.order(order(7, 1, 50));
    node.launcher(LauncherEvent::Gone);
    node.write();
    assert_eq!(kill(&mut node), "+forgotten 7, 7 never");

    let mut node = Told::ready(9);
    node.order(order(7, 1, 50));
    node.write();
    assert_eq!(kill(&mut node), "kill 7, 7 starting");
    let running = ListedRun::Running(process(3), Wall(1));
    node.launcher(LauncherEvent::Run(run(7), running.clone()));
    assert_eq!(kill(&mut node), "kill 7, 7 running");

    // The command to the launcher may have been lost.
    node.launcher(LauncherEvent::Gone);
    let table = vec![(run(7), running)];
    let tasks = node.launcher(LauncherEvent::Welcome { instance: A, table });
    assert!(tasks.contains("kill 7"), "{tasks}");

    // No launcher was asked for the process here.
    let mut node = Told::ready(9);
    assert_eq!(kill(&mut node), "7 never");
}

/// Each order was compared with all waiting ones, and each end looked at all accepted runs. If more
/// was due than the machine could start, it started less and less.
#[test]
fn the_work_for_a_run_does_not_depend_on_the_number_of_others() {
    let work = |others: u64| {
        let mut node = Told::ready(others as usize);
        (0..2 * others).for_each(|group| drop(node.order(order(group, 1, 99))));
        node.write();
        let (_, count) = counted(|| {
            for group in 0..100 {
                node.order(order(2 * others + group, 1, 99));
                node.launcher(LauncherEvent::Run(run(group), failed()));
                node.write();
                node.worker.receive(SessionBody::Settle(run(group)), node.now);
                node.write();
            }
        });
        count / 100
    };
    let few = work(1_000);
    let many = work(8_000);
    assert!(many < 2 * few, "{few} comparisons beside 1,000 runs, {many} beside 8,000");
}
