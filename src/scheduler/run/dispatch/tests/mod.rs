//! How a leader acts on reports about runs, and which orders it gives.

mod queued;
mod retries;

use std::time::Duration;

use bellwether_base::exec::order::{Program, SpawnOrder};
use bellwether_base::ident::{Boot, NodeId, StoreId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Concurrency, Executor, Processors, Shell, Spec};

use super::*;
use crate::run::rules::LOST_AFTER;
use crate::store::{
    Claim, EndRules, Entry, Facts, FireTrigger, Inputs, JobPut, Member, MemberState, Operation,
    Overlap, Record, RunState, StateChange,
};

/// 2026-06-01T00:00:00Z.
const BEGIN: i64 = 1_780_272_000;

struct Leader {
    state: State,
    dispatch: Dispatch,
    job: JobId,
    run: RunId,
}

fn at(second: i64) -> Now {
    let mono = Mono(1_000_000_000 * (1_000_000 + second).unsigned_abs());
    Now { mono, wall: Second(BEGIN + second).wall() }
}

fn apply(state: &mut State, record: Record, now: Now) -> StateChange {
    let index = Index(state.applied().0 + 1);
    let epoch = Epoch(1);
    let wall = now.wall;
    let actor = String::new();
    state.apply(Entry { index, epoch, wall, actor, record })
}

fn spec() -> Spec {
    Spec {
        name: "job".into(),
        schedule: "@every 10s".into(),
        timezone: "UTC".into(),
        command: "echo 'a b' c".into(),
        start_deadline: Duration::from_mins(1),
        ..Spec::default()
    }
}

/// The dispatch of a new leader that has adopted all runs.
fn new_dispatch(epoch: Epoch, state: &State, scheduler: &Scheduler, now: Now) -> Dispatch {
    let mut dispatch = Dispatch::new(epoch, state, scheduler, 0, now);
    let open = std::mem::take(&mut dispatch.untracked).into_values().flatten();
    for run in open.chain(std::mem::take(&mut dispatch.untracked_waiting)) {
        dispatch.adopt(state, scheduler, run, now);
    }
    dispatch
}

/// A leader that has claimed, at second 10, a run of `spec` due then.
fn leader(spec: &Spec) -> Leader {
    let mut state = State::new();
    let node = NodeId::new(1).unwrap();
    let member = Member {
        id: node,
        store: StoreId(1),
        boot: Boot(1),
        name: "n1".into(),
        address: String::new(),
        server: true,
        work: true,
        tags: Vec::new(),
        version: "1.0".into(),
        schema: crate::store::SCHEMA,
        refused: None,
        state: MemberState::Registered,
    };
    apply(&mut state, Record::Node(member), at(0));
    let put = JobPut {
        name: spec.name.clone(),
        spec: spec.to_bytes(),
        timing: crate::schedule::timing(spec),
        facts: Facts {
            overlap: match spec.concurrency {
                Concurrency::Queue => Overlap::Queue(1),
                Concurrency::Replace => Overlap::Replace,
                _ => Overlap::Allow,
            },
            per_node: spec.runs_on_each(),
            keep: 9,
            retries: spec.retries as u8,
            ends: EndRules::new(spec.idempotent, spec.ephemeral),
            ..Facts::default()
        },
        mark: None,
        anchor: None,
    };
    let StateChange::JobPut(job) = apply(&mut state, Record::JobPut(put), at(0)) else { panic!() };
    let claim = Claim {
        job,
        version: job.0,
        due: Some(Second(BEGIN + 10)),
        clock_era: 0,
        trigger: FireTrigger::Schedule,
        targets: vec![node],
        parent: None,
        inputs: Inputs::default(),
    };
    let StateChange::Claimed(_, group) = apply(&mut state, Record::Claim(claim), at(10)) else {
        panic!()
    };
    let run = RunId { group, node, attempt: 1 };
    // The node began to lead before there was a run.
    let mut dispatch = new_dispatch(Epoch(1), &State::new(), &Scheduler::default(), at(0));
    dispatch.session_began(&State::new(), node, at(0));
    Leader { state, dispatch, job, run }
}

fn polled(dispatch: &mut Dispatch) -> String {
    let mut tasks = Vec::new();
    while let Some(task) = dispatch.poll() {
        tasks.push(match task {
            DispatchTask::Send(_, SessionBody::Order(_)) => "order".to_owned(),
            DispatchTask::Send(_, SessionBody::Question(_)) => "ask".into(),
            DispatchTask::Send(_, SessionBody::Kill(_)) => "kill".into(),
            DispatchTask::Send(_, SessionBody::Withdraw(_)) => "withdraw".into(),
            DispatchTask::Send(_, SessionBody::Settle(_)) => "settle".into(),
            DispatchTask::Send(_, other) => panic!("{other:?}"),
            DispatchTask::Append(record) => match *record {
                Record::Finished(finished) => format!("finish {}", finished.ending.end.name()),
                Record::Retry(retry) => format!("retry on {}", retry.node),
                Record::Release(_) => "release".into(),
                other => panic!("{other:?}"),
            },
        });
    }
    tasks.join(" ")
}

#[test]
fn each_report_causes_the_right_action() {
    let lost = Ending::decided(FinalState::Lost, Reason::LauncherGone, at(20).wall);
    let ended = || RunReport::Ended(lost, Vec::new());
    let running = Wall(5);
    for (before, report, second, says, progress) in [
        (vec![], RunReport::Starting, 20, "", Some(Progress::Starting)),
        (vec![], RunReport::Running(running), 20, "", Some(Progress::Running(running))),
        (vec![], ended(), 20, "finish lost", None),
        (vec![], RunReport::NeverStarted, 20, "order", Some(Progress::Ordered)),
        (vec![], RunReport::NeverStarted, 69, "order", Some(Progress::Ordered)),
        (vec![], RunReport::NeverStarted, 70, "finish missed", None),
        (vec![RunReport::Starting], RunReport::NeverStarted, 20, "order", Some(Progress::Ordered)),
        (vec![RunReport::Running(running)], ended(), 20, "finish lost", None),
        // Once the end is being written, other reports are ignored.
        (vec![ended()], ended(), 20, "", None),
        (vec![ended()], RunReport::NeverStarted, 20, "", None),
        (vec![ended()], RunReport::Running(running), 20, "", None),
    ] {
        let Leader { state, mut dispatch, job, run } = leader(&spec());
        dispatch.claimed(&state, &Scheduler::default(), job, at(10));
        assert_eq!(polled(&mut dispatch), "order");
        let what = format!("{before:?}, then {report:?} at {second}");
        for earlier in before {
            dispatch.report(&state, run, earlier, at(20));
        }
        polled(&mut dispatch);
        dispatch.report(&state, run, report, at(second));
        assert_eq!(polled(&mut dispatch), says, "{what}");
        assert_eq!(dispatch.phase(run).progress(), progress, "{what}");
        assert_eq!(dispatch.phase(run) == Phase::Ending, progress.is_none(), "{what}");
    }
}

#[test]
fn the_definition_says_what_becomes_of_the_output() {
    for (log, syslog, output, kept) in [
        (false, false, "a", "a"),
        (true, false, "a", "log a"),
        (true, true, "a", "log syslog a"),
        (false, true, "a", "syslog a"),
        (true, false, "", ""),
    ] {
        let spec =
            Spec { processors: Processors { log, syslog, ..Processors::default() }, ..spec() };
        let Leader { state, run, .. } = leader(&spec);
        let mut dispatch = new_dispatch(Epoch(1), &state, &Scheduler::default(), at(11));
        let decided = Ending::decided(FinalState::Succeeded, Reason::Killed, at(20).wall);
        let ending = Ending { reason: None, exit_code: Some(0), ..decided };
        dispatch.report(&state, run, RunReport::Ended(ending, output.into()), at(20));
        let mut found = Vec::new();
        while let Some(task) = dispatch.poll() {
            match task {
                DispatchTask::Send(_, SessionBody::Publish(_, logged)) => {
                    assert_eq!((&*logged.job, &*logged.execution), ("job", "3-n1-1"));
                    found.extend(logged.to_log.then(|| "log".to_owned()));
                    found.extend(logged.to_syslog.then(|| "syslog".to_owned()));
                }
                DispatchTask::Append(record) => match *record {
                    Record::Finished(end) => found.push(String::from_utf8(end.tail).unwrap()),
                    other => panic!("{other:?}"),
                },
                DispatchTask::Send(_, other) => panic!("{other:?}"),
            }
        }
        assert_eq!(found.join(" "), kept, "{log:?} {syslog:?}");
    }
}

/// Many fires on many nodes are ordered over several turns, each run once.
#[test]
fn the_number_of_orders_in_a_turn_is_limited() {
    let Leader { mut state, mut dispatch, job, .. } = leader(&spec());
    let targets: Vec<NodeId> = (1..=1_000).filter_map(NodeId::new).collect();
    targets.iter().for_each(|&node| dispatch.session_began(&State::new(), node, at(0)));
    for second in 20..25 {
        let claim = Claim {
            job,
            version: job.0,
            due: Some(Second(BEGIN + second)),
            clock_era: 0,
            trigger: FireTrigger::Schedule,
            targets: targets.clone(),
            parent: None,
            inputs: Inputs::default(),
        };
        apply(&mut state, Record::Claim(claim), at(30));
        dispatch.claimed(&state, &Scheduler::default(), job, at(30));
    }
    assert_eq!(dispatch.poll_timeout(), None, "nothing more before these are carried out");
    let mut ordered = BTreeSet::new();
    for count in [ORDERS_PER_TURN, 5_000 - ORDERS_PER_TURN, 0] {
        let before = ordered.len();
        while let Some(DispatchTask::Send(_, SessionBody::Order(order))) = dispatch.poll() {
            assert!(ordered.insert(order.spawn.run), "each once");
        }
        assert_eq!(ordered.len() - before, count);
        dispatch.tick(&state, at(30));
    }
}

/// Runs count as waiting from the order until the node accepts them, and while the node can be
/// reached.
#[test]
fn the_number_of_runs_that_wait_for_their_nodes_is_limited() {
    for (trigger, per_node, is_counted) in [
        (FireTrigger::Schedule, 2, true),
        (FireTrigger::Catchup, 2, true),
        (FireTrigger::Manual, 2, false),
        (FireTrigger::Schedule, usize::MAX, true),
    ] {
        let Leader { mut state, mut dispatch, job, .. } = leader(&spec());
        let nodes: Vec<NodeId> = (1..=3).filter_map(NodeId::new).collect();
        nodes.iter().for_each(|&node| dispatch.session_began(&State::new(), node, at(0)));
        let due = (trigger != FireTrigger::Manual).then_some(Second(BEGIN + 20));
        let version = job.0;
        let clock_era = 0;
        let parent = None;
        let targets = nodes.clone();
        let claim = Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        };
        apply(&mut state, Record::Claim(claim), at(20));
        let room = |dispatch: &Dispatch| dispatch.room(per_node);
        let whole = room(&dispatch);
        assert_eq!(whole, if per_node == 2 { 6 } else { 65_536 });
        dispatch.claimed(&state, &Scheduler::default(), job, at(20));
        let expect = |dispatch: &Dispatch, nodes: usize, waiting: usize| {
            let whole = if per_node == 2 { 2 * nodes } else { whole };
            let taken = if is_counted { waiting } else { 0 };
            assert_eq!((dispatch.waiting(), room(dispatch)), (waiting, whole - taken));
        };
        expect(&dispatch, 3, 3);
        let run = |node| RunId { group: state.applied(), node, attempt: 1 };
        dispatch.report(&state, run(nodes[0]), RunReport::Starting, at(20));
        expect(&dispatch, 3, 2);
        dispatch.session_ended(nodes[1], at(21));
        expect(&dispatch, 2, 1);
        dispatch.report(&state, run(nodes[2]), RunReport::NeverStarted, at(21));
        expect(&dispatch, 2, 1);
        dispatch.report(&state, run(nodes[2]), RunReport::NeverStarted, at(99));
        expect(&dispatch, 2, 0);
    }
}

#[test]
fn a_committed_end_is_settled_and_causes_no_other_message() {
    let Leader { mut state, mut dispatch, job, run } = leader(&spec());
    dispatch.claimed(&state, &Scheduler::default(), job, at(10));
    polled(&mut dispatch);
    let ending = Ending::decided(FinalState::Lost, Reason::LauncherGone, at(20).wall);
    apply(&mut state, Record::Finished(Finished { run, ending, tail: Vec::new() }), at(20));
    dispatch.ended(&state, run, at(20));
    assert_eq!(polled(&mut dispatch), "settle");
    dispatch.report(&state, run, RunReport::NeverStarted, at(20));
    dispatch.report(&state, run, RunReport::Starting, at(20));
    assert_eq!(polled(&mut dispatch), "");
    dispatch.report(&state, run, RunReport::Ended(ending, Vec::new()), at(20));
    assert_eq!(polled(&mut dispatch), "settle", "the node may not know that");
    let kept = state.job(job).unwrap().execution(run).unwrap();
    assert_eq!(kept.run.state, RunState::Ended(ending));
}

#[test]
fn a_new_leader_asks_about_runs_and_orders_them_within_the_remaining_time() {
    let window =
        |seconds: u64| Spec { catchup_window: Some(Duration::from_secs(seconds)), ..spec() };
    let skip = Spec { catchup: bellwether_job::Catchup::Skip, ..window(600) };
    // The run was due and claimed at second 10. Each row: the definition, the second at which the
    // node reports that the run never started, and the action of the leader.
    for (spec, second, says) in [
        (window(20), 69, "order"),
        (window(20), 70, "finish missed"),
        (window(600), 609, "order"),
        (window(600), 610, "finish missed"),
        (skip, 70, "finish missed"),
        // A clock that was set back makes no wait longer.
        (window(20), -9_000, "order"),
    ] {
        let Leader { state, run, .. } = leader(&spec);
        let scheduler = Scheduler::default();
        let mut dispatch = new_dispatch(Epoch(2), &state, &scheduler, at(second));
        assert_eq!(polled(&mut dispatch), "", "the node has no session");
        dispatch.session_began(&state, run.node, at(second));
        assert_eq!(polled(&mut dispatch), "ask");
        assert_eq!(dispatch.phase(run), Phase::unknown());
        dispatch.report(&state, run, RunReport::NeverStarted, at(second));
        assert_eq!(polled(&mut dispatch), says, "at {second}");
        if second < 0 {
            dispatch.report(&state, run, RunReport::NeverStarted, at(second + 60));
            assert_eq!(polled(&mut dispatch), "finish missed", "at {second}");
        }
    }
}

/// The disk writes nothing from second 15 on, for different times.
#[test]
fn a_run_that_a_full_disk_delays_is_not_given_up_as_late() {
    let window = |seconds| Spec { catchup_window: Some(Duration::from_secs(seconds)), ..spec() };
    for (spec, until, says) in [
        (window(20), 20, "order"),
        (window(20), 71, "finish missed"),
        (window(600), 600, "order"),
        (window(600), 611, "finish missed"),
    ] {
        let scheduler = Scheduler::default();
        // The run was claimed before the disk was full, or its claim was applied after that.
        for claimed_before in [true, false] {
            let Leader { state, mut dispatch, job, run } = leader(&spec);
            let what = format!("until {until}, claimed before: {claimed_before}");
            if claimed_before {
                dispatch.claimed(&state, &scheduler, job, at(10));
                polled(&mut dispatch);
            }
            dispatch.pause_for_full_disk();
            // Without the extra time, it would be too late for the run.
            let is_told = claimed_before && until > 70;
            if is_told {
                dispatch.report(&state, run, RunReport::NeverStarted, at(until));
                dispatch.tick(&state, at(until));
                assert_eq!(polled(&mut dispatch), "", "{what}: it is not given up");
            }
            dispatch.resume(&state, &scheduler, run.group, at(until));
            if !claimed_before {
                dispatch.claimed(&state, &scheduler, job, at(until));
                assert_eq!(polled(&mut dispatch), "order", "{what}");
            }
            if is_told {
                dispatch.tick(&state, at(until));
            } else {
                dispatch.report(&state, run, RunReport::NeverStarted, at(until));
            }
            assert_eq!(polled(&mut dispatch), says, "{what}");
        }
        // The leader does not ask about a run that has a process or has ended.
        for report in [
            RunReport::Running(Wall(5)),
            RunReport::Ended(
                Ending::decided(FinalState::Lost, Reason::LauncherGone, at(20).wall),
                vec![],
            ),
        ] {
            let Leader { state, mut dispatch, job, run } = leader(&spec);
            dispatch.claimed(&state, &scheduler, job, at(10));
            dispatch.report(&state, run, report, at(12));
            polled(&mut dispatch);
            dispatch.pause_for_full_disk();
            dispatch.resume(&state, &scheduler, run.group, at(until));
            assert_eq!(polled(&mut dispatch), "");
        }
    }
}

/// A node was asked twice about a run, and answered both questions before it received the order
/// that followed its first answer. Because of the second answer, a run that had started was
/// recorded as missed, or forgotten.
#[test]
fn a_node_is_asked_about_a_run_once_in_a_session() {
    let Leader { state, run, .. } = leader(&spec());
    let scheduler = Scheduler::default();
    let mut dispatch = new_dispatch(Epoch(2), &state, &scheduler, at(12));
    dispatch.session_began(&state, run.node, at(12));
    assert_eq!(polled(&mut dispatch), "ask");
    dispatch.pause_for_full_disk();
    dispatch.resume(&state, &scheduler, run.group, at(13));
    assert_eq!(polled(&mut dispatch), "");
}

/// A user kills a run that was ordered at second 10 and has been reported since.
#[test]
fn a_kill_is_repeated_in_each_session_until_the_run_has_ended() {
    let ended = Ending {
        end: FinalState::Killed,
        ..Ending::decided(FinalState::Killed, Reason::Killed, Wall(5))
    };
    for last_report in [None, Some(RunReport::Starting), Some(RunReport::Running(Wall(5)))] {
        let Leader { mut state, mut dispatch, job, run } = leader(&spec());
        dispatch.claimed(&state, &Scheduler::default(), job, at(10));
        last_report
            .iter()
            .for_each(|last_report| dispatch.report(&state, run, last_report.clone(), at(11)));
        polled(&mut dispatch);
        apply(&mut state, Record::Operation(Operation::Kill(run)), at(12));
        dispatch.killed(&state, run, at(12));
        assert_eq!(polled(&mut dispatch), "kill", "{last_report:?}");
        dispatch.session_ended(run.node, at(13));
        dispatch.session_began(&state, run.node, at(14));
        assert_eq!(polled(&mut dispatch), "kill", "{last_report:?}");
        dispatch = new_dispatch(Epoch(2), &state, &Scheduler::default(), at(15));
        dispatch.session_began(&state, run.node, at(16));
        assert_eq!(polled(&mut dispatch), "kill", "{last_report:?}");
        let (report, says) = match last_report {
            None => (RunReport::NeverStarted, "finish skipped"),
            Some(_) => (RunReport::Ended(ended, Vec::new()), "finish killed"),
        };
        dispatch.report(&state, run, report, at(17));
        assert_eq!(polled(&mut dispatch), says, "{last_report:?}");
        dispatch.killed(&state, run, at(18));
        assert_eq!(polled(&mut dispatch), "", "its end is on its way");
    }
}

#[test]
fn a_killed_run_that_was_not_ordered_ends_at_once() {
    for delete in [false, true] {
        let Leader { mut state, mut dispatch, job, run } = leader(&spec());
        dispatch.session_ended(run.node, at(5));
        dispatch.claimed(&state, &Scheduler::default(), job, at(10));
        if delete {
            apply(&mut state, Record::JobDelete { job, kill: true }, at(12));
            dispatch.end_unwanted(&state, job, at(12));
        } else {
            apply(&mut state, Record::Operation(Operation::Kill(run)), at(12));
            dispatch.killed(&state, run, at(12));
        }
        assert_eq!(polled(&mut dispatch), "finish skipped", "deleted: {delete}");
        dispatch.session_began(&state, run.node, at(13));
        assert_eq!(polled(&mut dispatch), "", "deleted: {delete}");
    }
}

#[test]
fn an_order_contains_everything_that_the_process_needs() {
    let mut made = spec();
    for (key, value) in [("B", "2"), ("BELLWETHER_ATTEMPT", "9"), ("ENV_JOB_NAME", "other")] {
        made.env.insert(key.into(), value.into());
    }
    made.timeout = Some(Duration::from_millis(1_500));
    let Leader { state, job, run, .. } = leader(&made);
    let order: SpawnOrder = launch::spawn_order(&state, job, run, &made).unwrap();
    let words = ["echo", "a b", "c"].map(String::from).to_vec();
    assert_eq!(order.program, Program::Words(words));
    assert_eq!((order.timeout_ms, order.kill_grace_ms, order.cwd), (1_500, 10_000, None));
    let env: Vec<String> = order.env.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(
        env,
        [
            "B=2",
            "BELLWETHER_JOB_NAME=job",
            "BELLWETHER_SCHEDULED_FOR=2026-06-01T00:00:10Z",
            "BELLWETHER_TRIGGER=schedule",
            "BELLWETHER_EXECUTION_ID=3-n1-1",
            "BELLWETHER_ATTEMPT=1",
            "BELLWETHER_NODE_NAME=n1",
            "ENV_JOB_NAME=job",
        ],
        "a job cannot pretend to be another run"
    );
    let made = Spec { shell: Shell::Standard, cwd: "/srv".into(), ..spec() };
    let Leader { state, job, run, .. } = leader(&made);
    let order = launch::spawn_order(&state, job, run, &made).unwrap();
    assert_eq!(order.program, Program::Shell("echo 'a b' c".into()));
    assert_eq!(order.cwd.as_deref(), Some("/srv"));
    // Version 0.1.0 can also start another shell.
    let made = Spec { shell: Shell::At("/bin/bash".into()), ..spec() };
    let order = launch::spawn_order(&state, job, run, &made).unwrap();
    let words = ["/bin/bash", "-c", "echo 'a b' c"].map(String::from);
    assert_eq!(order.program, Program::Words(words.into()));
    assert_eq!(order.env[0], ("SHELL".into(), "/bin/bash".into()));
    assert!(order.extras.is_empty());
}

/// A node that has restarted does not know any more how long its runs may take.
#[test]
fn the_order_of_a_running_process_with_a_timeout_is_repeated_once_in_each_session() {
    for (timeout, wanted) in [(None, ""), (Some(Duration::from_secs(5)), "order")] {
        let Leader { state, mut dispatch, job, run } = leader(&Spec { timeout, ..spec() });
        let running = |dispatch: &mut Dispatch| {
            dispatch.report(&state, run, RunReport::Running(Wall(5)), at(12));
        };
        dispatch.claimed(&state, &Scheduler::default(), job, at(10));
        assert_eq!(polled(&mut dispatch), "order");
        running(&mut dispatch);
        assert_eq!(polled(&mut dispatch), "", "the node has its order");
        for _ in 0..2 {
            dispatch.session_ended(run.node, at(12));
            dispatch.session_began(&state, run.node, at(12));
            assert_eq!(polled(&mut dispatch), "ask");
            running(&mut dispatch);
            if let Some(DispatchTask::Send(_, SessionBody::Order(order))) = dispatch.tasks.front() {
                assert_eq!(order.deadline, Mono(0), "it can't start anything");
            }
            assert_eq!(polled(&mut dispatch), wanted);
            running(&mut dispatch);
            assert_eq!(polled(&mut dispatch), "");
        }
    }
}

/// Each row has the exit code of curl, its output, and the end of the run.
#[test]
fn a_request_whose_response_nobody_has_read_is_lost() {
    for (code, output, end) in [
        (0, "ok\nHTTP status 200", FinalState::Succeeded),
        (0, "ok\nHTTP status 500", FinalState::Failed),
        (0, "ok", FinalState::Lost),
        (23, "", FinalState::Lost),
        (7, "curl: (7) Failed to connect", FinalState::Failed),
    ] {
        let config = [("url".to_owned(), "http://localhost/".to_owned())].into();
        let spec = Spec { executor: Executor::Http, executor_config: config, ..spec() };
        let Leader { state, mut dispatch, job, run } = leader(&spec);
        let own = if code == 0 { FinalState::Succeeded } else { FinalState::Failed };
        let decided = Ending::decided(own, Reason::Overlap, at(12).wall);
        let ending = Ending { reason: None, exit_code: Some(code), ..decided };
        dispatch.process_ended(&state, job, Finished { run, ending, tail: output.into() }, at(12));
        assert_eq!(polled(&mut dispatch), format!("finish {}", end.name()), "{code} {output}");
    }
}

#[test]
fn a_run_that_ended_with_its_nodes_directory_is_settled_and_not_ordered() {
    let Leader { mut state, mut dispatch, job, run } = leader(&spec());
    dispatch.claimed(&state, &Scheduler::default(), job, at(10));
    assert_eq!(polled(&mut dispatch), "order");
    dispatch.members_changed(&state, at(20));
    assert_eq!(polled(&mut dispatch), "", "the run is open");
    let mut member = state.member(run.node).unwrap().clone();
    member.store = StoreId(2);
    apply(&mut state, Record::Node(member), at(20));
    dispatch.members_changed(&state, at(20));
    assert_eq!(polled(&mut dispatch), "settle");
    dispatch.report(&state, run, RunReport::NeverStarted, at(20));
    assert_eq!(polled(&mut dispatch), "");
}

/// The node of a run is unreachable from second 12 on, or since before the claim at second 10.
#[test]
fn a_run_on_an_unreachable_node_is_missed_only_if_it_was_never_ordered() {
    let timeout = Spec { timeout: Some(Duration::from_secs(100)), ..spec() };
    let executor_config = [("url".into(), "http://a/".into())].into();
    let request = Spec { executor: Executor::Http, executor_config, ..spec() };
    let lost_after = LOST_AFTER.as_secs() as i64;
    for (spec, away_from, back_at, says) in [
        // The run was claimed at second 10, so it may start until second 70.
        (spec(), 5, Some(69), "order"),
        (spec(), 5, None, "70: finish missed"),
        (spec(), 12, Some(71), "ask"),
        (spec(), 12, Some(lost_after), "ask"),
        (spec(), 12, None, "21612: finish lost"),
        // 12 + start deadline + timeout + grace + 60 s.
        (timeout.clone(), 12, None, "242: finish lost"),
        (timeout, 12, Some(240), "ask"),
        (request, 12, None, "172: finish lost"),
    ] {
        let Leader { state, mut dispatch, job, run } = leader(&spec);
        let mut tasks = String::new();
        for second in 0..=lost_after + 100 {
            if second == away_from {
                dispatch.session_ended(run.node, at(second));
            }
            if second == 10 {
                dispatch.claimed(&state, &Scheduler::default(), job, at(10));
                polled(&mut dispatch);
            }
            if Some(second) == back_at {
                dispatch.session_began(&state, run.node, at(second));
                tasks = polled(&mut dispatch);
                break;
            }
            if dispatch.poll_timeout().is_some_and(|due| due <= at(second).mono) {
                dispatch.tick(&state, at(second));
            }
            let now = polled(&mut dispatch);
            if !now.is_empty() {
                tasks = format!("{second}: {now}");
                break;
            }
        }
        assert_eq!(tasks, says, "away from {away_from}, back at {back_at:?}");
        assert_eq!(dispatch.is_reachable(run.node), back_at.is_some());
    }
}

#[test]
fn a_new_leader_does_not_give_up_runs_that_an_earlier_leader_may_have_ordered() {
    let Leader { state, run, .. } = leader(&spec());
    let mut dispatch = new_dispatch(Epoch(2), &state, &Scheduler::default(), at(20));
    dispatch.tick(&state, at(20 + LOST_AFTER.as_secs() as i64 - 1));
    assert_eq!(polled(&mut dispatch), "");
    dispatch.tick(&state, at(20 + LOST_AFTER.as_secs() as i64));
    assert_eq!(polled(&mut dispatch), "finish lost");
    assert_eq!(dispatch.phase(run), Phase::Ending);
}
