use std::cell::RefCell;

use bellwether_base::exec::order::{Exit, ExitStatus, Program};
use bellwether_base::ident::BootId;
use bellwether_base::rng::Rng;
use bellwether_base::time::Wall;

use super::*;
use crate::testing::{order, run};

const INSTANCE: Instance = Instance(9);

fn at(ms: u64) -> Now {
    Now { mono: Mono(ms * 1_000_000), wall: Wall(1_000_000 + ms as i64) }
}

fn end(code: i32) -> LeaderExit {
    LeaderExit { status: ExitStatus::Code(code), cpu_ms: 1, max_rss_bytes: 2 }
}

fn process(pid: u32) -> Process {
    Process { pid, start_ticks: 1, boot: BootId(1) }
}

/// A table with a connected agent.
struct Bench {
    table: RunTable,
    now: u64,
    /// The runs whose process was asked for.
    identified: RefCell<Vec<u64>>,
}

impl Bench {
    fn new() -> Self {
        let mut bench =
            Self { table: RunTable::new(INSTANCE), now: 0, identified: RefCell::default() };
        bench.table.agent_connected();
        assert_eq!(bench.replies(), ["welcome", "listed"]);
        bench
    }

    fn order(&mut self, number: u64, timeout_ms: u64, kill_grace_ms: u64) {
        let order = order(number, Program::Shell("x".into()));
        let order = SpawnOrder { timeout_ms, kill_grace_ms, ..order };
        self.table.command(LauncherCommand::Spawn(order), at(self.now));
    }

    /// Orders a run, forks it and lets it come to its program.
    fn running(&mut self, number: u64, timeout_ms: u64, kill_grace_ms: u64) {
        self.order(number, timeout_ms, kill_grace_ms);
        assert_eq!(self.effects(), [format!("spawn {number}")]);
        self.table.executed(run(number));
        assert_eq!(self.replies(), [format!("run {number} running")]);
    }

    fn kill(&mut self, number: u64) {
        self.table.command(LauncherCommand::Kill(run(number)), at(self.now));
    }

    fn ack(&mut self, number: u64) {
        self.table.command(LauncherCommand::Ack(run(number)), at(self.now));
    }

    /// Reaps the leader of a run, whose output has ended.
    fn reap(&mut self, number: u64, group_lives: bool) {
        self.table.output_ended(run(number), at(self.now).mono);
        self.table.reaped(run(number), end(0), at(self.now));
        if !group_lives {
            self.table.all_gone(run(number), Usage::default(), at(self.now));
        }
    }

    fn advance(&mut self, ms: u64) {
        self.now = ms;
        self.table.handle_timeout(at(ms));
    }

    fn effects(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.table.poll_effect())
            .map(|effect| match effect {
                LauncherEffect::Spawn(order) => format!("spawn {}", order.run.group),
                LauncherEffect::Signal(run, signal) => format!("{signal:?} {}", run.group),
                LauncherEffect::Release(run) => format!("release {}", run.group),
                LauncherEffect::EndOrphan(_, process) => format!("end {}", process.pid),
            })
            .collect()
    }

    fn replies(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.reply()).map(|reply| show(&reply)).collect()
    }

    fn reply(&mut self) -> Option<LauncherReply> {
        self.table.poll_reply(&|run| {
            self.identified.borrow_mut().push(run.group.0);
            Some(process(run.group.0 as u32))
        })
    }
}

fn show(reply: &LauncherReply) -> String {
    let entry = |entry: &ListedRun| match entry {
        ListedRun::Running(..) => "running".to_string(),
        ListedRun::Ended(exit) => format!("ended {:?} {:?}", exit.status, exit.cause),
        ListedRun::Failed(failure) => format!("failed {:?} {}", failure.stage, failure.errno),
        ListedRun::Explained(failure, text) => {
            format!("failed {:?} {:?}", failure.stage, String::from_utf8_lossy(text))
        }
        ListedRun::EndedAbnormally(exit, how, _) => {
            format!("ended {:?} {:?}, {how:?}", exit.status, exit.cause)
        }
    };
    match reply {
        LauncherReply::Welcome(_) => "welcome".into(),
        LauncherReply::Listed(run, it) => format!("list {} {}", run.group, entry(it)),
        LauncherReply::ListedAll => "listed".into(),
        LauncherReply::Run(run, it) => format!("run {} {}", run.group, entry(it)),
        LauncherReply::Refused(run) => format!("refused {}", run.group),
        LauncherReply::Mismatch { .. } => "mismatch".into(),
        LauncherReply::Resists(run, errno) => format!("{} resists {errno}", run.group),
        LauncherReply::Policy(status) => format!("{status:?}"),
        LauncherReply::OrphanEnded(run) => format!("orphan {} ended", run.group),
        LauncherReply::Leftovers(_, found) => format!("{found:?}"),
        LauncherReply::Tracking(method) => method.name().into(),
        LauncherReply::Beat(_) => "beat".into(),
        LauncherReply::Flushed(count) => format!("{count} flushed"),
        LauncherReply::AnyWriter(users) => format!("any writer: {users:?}"),
    }
}

const NONE: [&str; 0] = [];

#[test]
fn leftovers_are_ended_after_their_output_and_the_first_process_decides_the_result() {
    let wait = OUTPUT_WAIT.as_millis() as u64;
    for (closed_at, resists) in [(Some(10), false), (None, false), (None, true)] {
        let mut bench = Bench::new();
        let mut order = order(1, Program::Shell("x".into()));
        order.extras.kills_leftovers = true;
        bench.table.command(LauncherCommand::Spawn(order), at(0));
        bench.table.reaped(run(1), end(3), at(0));
        assert_eq!(bench.effects(), ["spawn 1"]);
        assert!(!bench.table.stops_reading(run(1), at(wait).mono), "a secret may go on");
        let since = closed_at.unwrap_or(wait);
        bench.advance(since);
        bench.table.output_ended(run(1), at(since).mono);
        bench.advance(since + 9_999);
        assert_eq!(bench.effects(), ["Terminate 1"]);
        bench.advance(since + 10_000);
        assert_eq!((bench.effects(), bench.replies().len()), (vec!["Kill 1".into()], 0));
        if resists {
            bench.table.signal_refused(run(1), 1, at(bench.now));
        }
        bench.table.all_gone(run(1), Usage::default(), at(bench.now));
        assert_eq!(bench.effects(), ["release 1"]);
        assert_eq!(bench.replies(), ["run 1 ended Code(3) Own"]);
        assert!(bench.table.kills_leftovers.is_empty());
    }
}

#[test]
fn a_run_that_ends_by_itself_is_kept_until_it_is_acknowledged() {
    let mut bench = Bench::new();
    bench.running(1, 0, 0);
    bench.table.output(run(1), b"hello");
    bench.ack(1);
    assert!(!bench.table.is_empty(), "alive, so it is kept");
    bench.now = 250;
    bench.reap(1, false);
    assert_eq!(bench.effects(), ["release 1"]);
    match bench.reply() {
        Some(LauncherReply::Run(_, ListedRun::Ended(exit))) => {
            let wanted = Exit {
                status: ExitStatus::Code(0),
                cause: EndCause::Own,
                started: at(0).wall,
                finished: at(250).wall,
                duration_ms: 250,
                cpu_ms: 1,
                max_rss_bytes: 2,
                output_bytes: 5,
                tail: b"hello".to_vec(),
            };
            assert_eq!(exit, wanted);
        }
        other => panic!("{other:?}"),
    }
    bench.order(1, 0, 0);
    assert_eq!(bench.effects(), NONE, "a repeated order starts nothing");
    assert_eq!(bench.replies(), ["run 1 ended Code(0) Own"]);
    bench.ack(1);
    assert!(bench.table.is_empty());
    assert_eq!(bench.table.tails_bytes, 0);
    bench.ack(1);
    bench.kill(1);
    assert_eq!(bench.effects(), NONE);
    assert_eq!(bench.replies(), NONE);
}

#[test]
fn a_timeout_terminates_then_kills() {
    let mut bench = Bench::new();
    bench.running(1, 1_000, 500);
    bench.advance(999);
    assert_eq!(bench.effects(), NONE);
    bench.advance(1_000);
    assert_eq!(bench.effects(), ["Terminate 1"]);
    bench.now = 1_200;
    bench.kill(1);
    assert_eq!(bench.effects(), NONE, "it is being ended already");
    bench.advance(1_500);
    assert_eq!(bench.effects(), ["Kill 1"]);
    bench.reap(1, false);
    assert_eq!(bench.replies(), ["run 1 ended Code(0) TimedOut"]);
    bench.advance(1_000_000);
    assert_eq!(bench.effects(), ["release 1"]);
    assert_eq!(bench.table.poll_timeout(), None);
}

#[test]
fn a_kill_names_its_cause_and_comes_before_a_timeout() {
    let mut bench = Bench::new();
    bench.running(1, 1_000, 5_000);
    bench.now = 900;
    bench.kill(1);
    assert_eq!(bench.effects(), ["Terminate 1"]);
    bench.advance(1_000);
    assert_eq!(bench.effects(), NONE, "the timeout has been overtaken");
    bench.reap(1, false);
    assert_eq!(bench.replies(), ["run 1 ended Code(0) Killed"]);
}

#[test]
fn a_terminated_group_lingers_in_its_grace_and_no_longer() {
    for goes_by_itself in [true, false] {
        let mut bench = Bench::new();
        bench.running(1, 0, 500);
        assert_eq!(bench.table.signalled_runs(), []);
        bench.kill(1);
        assert_eq!(bench.table.signalled_runs(), [(run(1), FatalSignal::Terminate)]);
        bench.reap(1, true);
        assert_eq!(bench.effects(), ["Terminate 1"]);
        assert_eq!(bench.replies(), NONE, "not over while others live");
        bench.table.output(run(1), b"late");
        bench.now = 300;
        if goes_by_itself {
            bench.table.all_gone(run(1), Usage::default(), at(300));
            assert_eq!(bench.effects(), ["release 1"]);
        } else {
            bench.advance(500);
            assert_eq!(bench.effects(), ["Kill 1"]);
            assert_eq!(bench.replies(), NONE, "a process may resist");
            bench.table.all_gone(run(1), Usage::default(), at(500));
            assert_eq!(bench.effects(), ["release 1"]);
        }
        assert_eq!(bench.replies(), ["run 1 ended Code(0) Killed"]);
    }
}

/// Its leader has ended at once, and the other processes use their grace period.
#[test]
fn a_stop_shortens_the_grace_of_processes_that_have_outlived_their_leader() {
    for (is_repeated, kill_at) in [(false, STOP_GRACE_MAX.as_millis() as u64), (true, 0)] {
        let mut bench = Bench::new();
        bench.running(1, 0, 3_600_000);
        bench.kill(1);
        bench.reap(1, true);
        bench.table.stop(AbnormalEnd::LauncherStopped, at(0));
        if is_repeated {
            bench.table.kill_at_once(at(0).mono);
        }
        bench.advance(kill_at);
        assert_eq!(bench.effects(), ["Terminate 1", "Kill 1"]);
    }
}

#[test]
fn a_run_at_its_memory_limit_is_killed_whole_and_one_that_is_being_ended_keeps_its_cause() {
    use AbnormalEnd::{MemoryLimit, OutOfMemory};
    for (stage, is_killed, effects, wanted) in [
        (MemoryLimit, false, &["Kill 1", "release 1"][..], "Own, MemoryLimit"),
        (OutOfMemory, false, &["release 1"], "Own, OutOfMemory"),
        (MemoryLimit, true, &["Terminate 1", "release 1"], "Killed"),
    ] {
        let mut bench = Bench::new();
        bench.running(1, 1_000, 500);
        if is_killed {
            bench.kill(1);
        }
        bench.table.mark_abnormal_end(run(1), stage, at(0));
        bench.reap(1, false);
        assert_eq!(bench.effects(), effects);
        let reply = bench.reply().unwrap();
        assert_eq!(show(&reply), format!("run 1 ended Code(0) {wanted}"));
    }
}

/// The leader has ended, and another process may still print.
#[test]
fn a_run_ends_with_its_leader_and_its_output_is_read_a_little_longer() {
    let long = OUTPUT_WAIT.as_millis() as u64;
    // When the last writer closes the output, and when the end is reported.
    for (closed_at, reported_at) in [(Some(300), 300), (Some(long - 1), long - 1), (None, long)] {
        let mut bench = Bench::new();
        bench.running(1, 100, 0);
        bench.table.output(run(1), b"own ");
        bench.now = 50;
        bench.table.reaped(run(1), end(0), at(50));
        bench.kill(1);
        bench.table.output(run(1), b"helper");
        bench.advance(200);
        assert_eq!(bench.replies(), NONE, "its timeout and its kill come too late");
        match closed_at {
            Some(closed_at) => {
                bench.advance(closed_at);
                bench.table.output_ended(run(1), at(bench.now).mono);
            }
            None => {
                bench.advance(reported_at + 49);
                assert_eq!(bench.effects(), NONE);
                bench.advance(reported_at + 50);
            }
        }
        assert_eq!(bench.effects(), ["release 1"]);
        let Some(LauncherReply::Run(_, ListedRun::Ended(exit))) = bench.reply() else {
            panic!("no end at {reported_at}")
        };
        assert_eq!((exit.cause, exit.duration_ms), (EndCause::Own, 50));
        assert_eq!(exit.tail, b"own helper");
        bench.table.output(run(1), b"too late");
        bench.ack(1);
        assert_eq!(bench.table.tails_bytes, 0);
    }
}

#[test]
fn a_run_that_resists_stays_open_until_its_processes_have_ended() {
    const EPERM: i32 = 1;
    for leader_resists in [true, false] {
        let mut bench = Bench::new();
        bench.running(1, 1_000, 500);
        bench.advance(1_000);
        assert_eq!(bench.effects(), ["Terminate 1"]);
        if leader_resists {
            assert!(bench.table.signal_refused(run(1), EPERM, at(1_000)));
        } else {
            bench.reap(1, true);
        }
        bench.advance(1_500);
        assert_eq!(bench.effects(), ["Kill 1"]);
        assert_eq!(bench.table.signal_refused(run(1), EPERM, at(1_500)), !leader_resists, "once");
        bench.advance(60_000);
        assert_eq!(bench.replies(), NONE, "it is alive");
        if leader_resists {
            assert_eq!(bench.effects(), NONE);
            bench.reap(1, false);
        } else {
            assert_eq!(bench.effects(), ["Kill 1"], "as others may have joined the group");
            bench.table.all_gone(run(1), Usage::default(), at(60_000));
        }
        assert_eq!(bench.replies(), ["run 1 ended Code(0) TimedOut, SignalRefused(1)"]);
        bench.table.agent_connected();
        bench.reply();
        let Some(entry) = bench.reply() else { panic!("it is in the table") };
        assert_eq!(show(&entry), "list 1 ended Code(0) TimedOut, SignalRefused(1)");
    }
}

#[test]
fn a_launcher_that_is_to_stop_ends_all_runs() {
    let longest = STOP_GRACE_MAX.as_millis() as u64;
    let mut bench = Bench::new();
    bench.running(1, 0, 3_600_000);
    bench.running(2, 0, 500);
    bench.running(3, 0, 3_600_000);
    bench.kill(3);
    bench.effects();
    bench.table.stop(AbnormalEnd::LauncherStopped, at(0));
    assert_eq!(bench.effects(), ["Terminate 1", "Terminate 2"]);
    bench.advance(500);
    assert_eq!(bench.effects(), ["Kill 2"]);
    bench.advance(longest);
    assert_eq!(bench.effects(), ["Kill 1", "Kill 3"]);
    for number in 1..=3 {
        bench.reap(number, false);
    }
    let stopped = |number: u64| format!("run {number} ended Code(0) Killed, LauncherStopped");
    let third = "run 3 ended Code(0) Killed".to_owned();
    assert_eq!(bench.replies(), [stopped(1), stopped(2), third]);
}

#[test]
fn a_launcher_that_is_asked_twice_to_stop_waits_for_no_grace_period() {
    let mut bench = Bench::new();
    bench.running(1, 0, 3_600_000);
    bench.running(2, 0, 3_600_000);
    bench.table.stop(AbnormalEnd::LauncherStopped, at(0));
    assert_eq!(bench.effects(), ["Terminate 1", "Terminate 2"]);
    bench.reap(2, false);
    bench.table.kill_at_once(at(5).mono);
    bench.advance(5);
    assert_eq!(bench.effects(), ["release 2", "Kill 1"]);
}

#[test]
fn the_ends_that_nobody_has_acknowledged_pass_to_the_next_launcher() {
    let mut bench = Bench::new();
    for number in 1..=3 {
        bench.running(number, 0, 0);
    }
    bench.table.output(run(1), b"hello");
    bench.reap(1, false);
    bench.order(4, 0, 0);
    bench.table.exec_failed(run(4), StartStage::Exec, 2, at(0));
    bench.table.output(run(4), b"no such program");
    bench.reap(4, false);
    bench.table.signal_refused(run(2), 1, at(0));
    bench.reap(2, false);
    bench.table.agent_connected();
    let list: Vec<LauncherReply> = std::iter::from_fn(|| bench.reply()).collect();
    let mut next = RunTable::new(Instance(10));
    for reply in list.clone() {
        if let LauncherReply::Listed(run, entry) = reply {
            next.restore(run, entry, at(0));
        }
    }
    assert_eq!(
        next.counts(),
        TableSize { runs: 3, alive: 0 },
        "a run that has not ended does not pass"
    );
    assert_eq!(next.tails_bytes, bench.table.tails_bytes);
    next.agent_connected();
    let again: Vec<LauncherReply> = std::iter::from_fn(|| next.poll_reply(&|_| None)).collect();
    let is_running =
        |reply: &&LauncherReply| matches!(reply, LauncherReply::Listed(_, ListedRun::Running(..)));
    let ended: Vec<_> = list.iter().filter(|reply| !is_running(reply)).skip(1).collect();
    assert_eq!(again.iter().skip(1).collect::<Vec<_>>(), ended);
    for number in [1, 2, 4] {
        next.command(LauncherCommand::Ack(run(number)), at(0));
    }
    assert!(next.is_empty() && next.tails_bytes == 0);
}

/// A kill without a grace, and a fork that the system refused, within one turn of the loop.
#[test]
fn a_start_may_fail_after_its_run_was_killed() {
    for (grace, effects) in
        [(1, &["spawn 1", "Terminate 1"][..]), (0, &["spawn 1", "Terminate 1", "Kill 1"])]
    {
        let mut bench = Bench::new();
        bench.order(1, 0, grace);
        bench.kill(1);
        bench.advance(0);
        assert_eq!(bench.effects(), effects);
        bench.table.fork_failed(run(1), StartStage::Fork, 11, at(0));
        assert_eq!(bench.replies(), ["run 1 failed Fork 11"], "a grace of {grace} ms");
        bench.advance(10);
        bench.ack(1);
        assert!(bench.table.is_empty());
    }
}

#[test]
fn an_order_that_expires_before_its_fork_leaves_no_entry() {
    let mut bench = Bench::new();
    for _ in 0..2 {
        bench.order(1, 0, 0);
        assert_eq!(bench.effects(), ["spawn 1"]);
        bench.table.expired(run(1));
        bench.advance(10_000);
        assert_eq!(bench.replies(), ["refused 1"]);
        assert_eq!(bench.table.counts(), TableSize { runs: 0, alive: 0 });
    }
}

#[test]
fn a_start_that_fails_leaves_an_entry_with_its_step() {
    let mut bench = Bench::new();
    bench.order(1, 0, 0);
    bench.effects();
    bench.table.fork_failed(run(1), StartStage::Pipe, 24, at(0));
    assert_eq!(bench.replies(), ["run 1 failed Pipe 24"]);
    bench.order(2, 0, 0);
    bench.table.exec_failed(run(2), StartStage::Directory, 2, at(0));
    assert_eq!(bench.replies(), NONE, "its process is still to be reaped");
    bench.reap(2, false);
    assert_eq!(bench.replies(), ["run 2 failed Directory 2"]);
    bench.order(2, 0, 0);
    assert_eq!(bench.replies(), ["run 2 failed Directory 2"]);
    bench.ack(1);
    bench.ack(2);
    assert_eq!(bench.table.counts(), TableSize { runs: 0, alive: 0 });
}

#[test]
fn a_start_that_hangs_counts_as_running_and_can_then_only_end() {
    // Told by time, or to an agent that comes in the meantime.
    for by_time in [true, false] {
        let mut bench = Bench::new();
        bench.order(1, 300, 500);
        bench.effects();
        bench.order(1, 300, 500);
        assert_eq!(bench.replies(), NONE, "the reply comes with the start");
        if by_time {
            bench.advance(1_000);
            assert_eq!(bench.replies(), ["run 1 running"]);
            assert_eq!(bench.effects(), ["Terminate 1"], "its timeout has passed as well");
        } else {
            bench.table.agent_connected();
            assert_eq!(bench.replies(), ["welcome", "list 1 running", "listed"]);
        }
        bench.table.exec_failed(run(1), StartStage::Exec, 2, at(bench.now));
        bench.table.output_ended(run(1), at(bench.now).mono);
        bench.table.reaped(run(1), end(127), at(bench.now));
        bench.table.all_gone(run(1), Usage::default(), at(bench.now));
        let cause = if by_time { "TimedOut" } else { "Own" };
        assert_eq!(bench.replies(), [format!("run 1 ended Code(127) {cause}")]);
    }
}

#[test]
fn a_process_is_looked_up_once_and_only_for_a_run_that_is_reported_as_running() {
    let mut bench = Bench::new();
    bench.order(1, 0, 0);
    bench.order(2, 0, 0);
    bench.effects();
    bench.table.executed(run(1));
    bench.table.executed(run(2));
    bench.reap(1, false);
    assert_eq!(bench.replies(), ["run 1 ended Code(0) Own", "run 2 running"]);
    bench.table.agent_connected();
    bench.replies();
    bench.reap(2, false);
    bench.replies();
    assert_eq!(*bench.identified.borrow(), [2]);
}

#[test]
fn a_kill_reaches_a_run_that_has_not_started_yet() {
    let mut bench = Bench::new();
    bench.order(1, 0, 100);
    bench.kill(1);
    assert_eq!(bench.effects(), ["spawn 1", "Terminate 1"]);
    bench.table.executed(run(1));
    bench.reap(1, false);
    assert_eq!(bench.replies(), ["run 1 ended Code(0) Killed"]);
    bench.order(2, 0, 100);
    bench.kill(2);
    bench.table.fork_failed(run(2), StartStage::Fork, 11, at(0));
    assert_eq!(bench.replies(), ["run 2 failed Fork 11"]);
    bench.advance(100);
    assert_eq!(bench.table.poll_effect().map(|_| ()), Some(()));
}

#[test]
fn orders_that_cannot_be_carried_out_leave_no_entry() {
    let mut bench = Bench::new();
    let good = order(1, Program::Shell("x".into()));
    let strange = SpawnOrder { instance: Instance(8), ..good.clone() };
    let broken = SpawnOrder { program: Program::Shell("\0".into()), ..good };
    bench.table.command(LauncherCommand::Spawn(strange), at(0));
    bench.table.command(LauncherCommand::Spawn(broken), at(0));
    assert_eq!(bench.replies(), ["refused 1", "run 1 failed Refused 0"]);
    assert!(bench.table.is_empty());
    for number in 1..=RUNS_MAX as u64 + 1 {
        bench.order(number, 0, 0);
    }
    assert_eq!(bench.table.counts(), TableSize { runs: RUNS_MAX, alive: RUNS_MAX });
    assert_eq!(bench.replies(), [format!("run {} failed Refused 11", RUNS_MAX + 1)]);
}

#[test]
fn replies_about_unknown_runs_block_commands_until_they_are_read() {
    let mut bench = Bench::new();
    let strange = SpawnOrder { instance: Instance(8), ..order(1, Program::Shell("x".into())) };
    for _ in 0..REPLIES_MAX {
        assert!(bench.table.accepts_commands());
        bench.table.command(LauncherCommand::Spawn(strange.clone()), at(0));
    }
    assert!(!bench.table.accepts_commands());
    assert_eq!(bench.replies().len(), REPLIES_MAX);
    assert!(bench.table.accepts_commands());
}

#[test]
fn an_agent_gets_the_whole_table_and_then_only_changes() {
    let mut bench = Bench::new();
    for number in 1..=4 {
        bench.running(number, 0, 0);
    }
    bench.table.agent_disconnected();
    bench.reap(2, false);
    bench.effects();
    assert_eq!(bench.replies(), NONE);
    assert!(!bench.table.has_replies());
    bench.table.agent_connected();
    let mut next = || bench.reply().map(|reply| show(&reply)).unwrap();
    assert_eq!([next(), next(), next()], ["welcome", "list 1 running", "list 2 ended Code(0) Own"]);
    // A run that was listed reports its changes; any other is listed in its latest state.
    bench.reap(1, false);
    bench.reap(3, false);
    let ended = |start: &str| format!("{start} ended Code(0) Own");
    let wanted = [ended("list 3"), "list 4 running".into(), "listed".into(), ended("run 1")];
    assert_eq!(bench.replies(), wanted);
}

#[test]
fn unread_changes_of_a_run_are_merged() {
    let mut bench = Bench::new();
    bench.order(1, 0, 0);
    bench.table.executed(run(1));
    bench.reap(1, false);
    assert_eq!(bench.replies(), ["run 1 ended Code(0) Own"]);
}

#[test]
fn output_is_bounded_whatever_runs_print() {
    let mut bench = Bench::new();
    let block = [b'x'; 70_000];
    let count = RUNS_MAX as u64;
    for number in 1..=count {
        bench.order(number, 0, 0);
        bench.table.output(run(number), &block);
        bench.table.output(run(number), &block[..100]);
    }
    let bound = TAILS_MAX_BYTES + 4_096 + RUNS_MAX * TAIL_FLOOR_BYTES;
    assert!(bench.table.tails_bytes <= bound, "{}", bench.table.tails_bytes);
    let kept: usize = bench.table.slots.values().map(|slot| slot.tail.len()).sum();
    assert_eq!(bench.table.tails_bytes, kept);
    for number in 1..=count {
        bench.reap(number, false);
        bench.ack(number);
    }
    assert_eq!(bench.table.tails_bytes, 0);
}

#[test]
fn stale_timers_do_not_pile_up() {
    let mut bench = Bench::new();
    for number in 1..=5_000 {
        bench.running(number, 86_400_000, 0);
        bench.reap(number, false);
        bench.ack(number);
        bench.effects();
        assert!(bench.table.timers.len() <= 70, "{}", bench.table.timers.len());
    }
}

#[test]
fn any_order_of_events_keeps_the_table_consistent() {
    for seed in 0..300 {
        let outcome = std::panic::catch_unwind(|| shuffle(seed));
        assert!(outcome.is_ok(), "seed {seed}");
    }
}

/// Plays a loop that makes mistakes only where the real one can: a process is reaped once.
fn shuffle(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut bench =
        Bench { table: RunTable::new(INSTANCE), now: 0, identified: RefCell::default() };
    let mut alive = BTreeSet::new();
    let mut lingering = BTreeSet::new();
    for _ in 0..400 {
        let number = 1 + rng.below(5);
        match rng.below(12) {
            0 => bench.order(number, rng.below(3) * 500, rng.below(500)),
            1 => bench.kill(number),
            2 => bench.ack(number),
            3 => bench.table.agent_connected(),
            4 => bench.table.agent_disconnected(),
            5 => bench.table.executed(run(number)),
            6 => drop(bench.table.output(run(number), &[b'x'; 600])),
            7 if alive.contains(&number) => {
                bench.table.exec_failed(run(number), StartStage::Exec, 2, at(bench.now));
            }
            8 if alive.remove(&number) => {
                let lives =
                    bench.table.signalled_runs().iter().any(|(ending, _)| *ending == run(number));
                if rng.chance(1, 2) {
                    bench.table.output_ended(run(number), at(bench.now).mono);
                }
                bench.table.reaped(run(number), end(0), at(bench.now));
                if lives {
                    lingering.insert(number);
                }
            }
            9 if lingering.remove(&number) => {
                bench.table.all_gone(run(number), Usage::default(), at(bench.now));
            }
            10 => drop(bench.reply()),
            _ => bench.advance(bench.now + rng.below(400)),
        }
        while let Some(effect) = bench.table.poll_effect() {
            match effect {
                LauncherEffect::Spawn(order) if rng.chance(1, 8) => {
                    bench.table.fork_failed(order.run, StartStage::Fork, 11, at(bench.now));
                }
                LauncherEffect::Spawn(order) => {
                    assert!(alive.insert(order.run.group.0), "started twice");
                }
                LauncherEffect::Release(run) => assert!(!alive.contains(&run.group.0)),
                LauncherEffect::Signal(..) | LauncherEffect::EndOrphan(..) => {}
            }
        }
        let TableSize { runs, alive: count } = bench.table.counts();
        let living = |slot: &&RunSlot| !slot.is_over();
        assert_eq!(bench.table.slots.values().filter(living).count(), count);
        assert!(count <= runs && alive.len() <= count);
        let kept: usize = bench.table.slots.values().map(RunSlot::kept_bytes).sum();
        assert_eq!(bench.table.tails_bytes, kept);
    }
}
