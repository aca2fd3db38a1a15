//! Simulations of nodes that are alive but unable, and of runs that leave them.
//!
//! `CONDITION_SEEDS=n` runs n random simulations.

use std::panic::catch_unwind;
use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::ident::RunId;
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::{FinalState, Impairment, MemberState, Reason, SkipReason};

use super::health::told;
use super::injected_faults::is_detection;
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::{ask, calm, calm_with};
use super::world::{Crew, World};
use crate::testing::get;
use crate::{DiskSpace, Input};

pub(super) const WORKER: usize = 3;
const OTHER_WORKER: usize = 4;
const LONG: u64 = 1_000 * SECOND;

/// Why a node should get no runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trouble {
    FullDisk,
    NoLauncher,
    Drained,
    Dead,
}

pub(super) const TROUBLES: [Trouble; 4] =
    [Trouble::FullDisk, Trouble::NoLauncher, Trouble::Drained, Trouble::Dead];

pub(super) fn with_two_workers(seed: u64) -> World {
    let mut world = calm_with(Crew { voters: 3, spares: 0, workers: 2 }, seed);
    for machine in &mut world.machines {
        machine.running_max = 100;
    }
    for at in 0..world.machines.len() {
        // The agent reads its settings when it starts.
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        world.fault(Fault::Agent(at, 100 * MS));
        world.pass(4 * SECOND);
    }
    world
}

pub(super) fn request(world: &mut World, method: Method, path: &str, body: &Value) -> u16 {
    let leader = world.leader().expect("there is a leader");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    ask(world, leader, (method, path), &body)
}

pub(super) fn add(world: &mut World, name: &str, mut job: Value) {
    job["name"] = name.into();
    job["command"] = "true".into();
    if job["schedule"].is_null() {
        job["schedule"] = "@manually".into();
    }
    assert_eq!(request(world, Method::Post, "/v1/jobs", &job), 201);
}

pub(super) fn set_drained(world: &mut World, at: usize, is_drained: bool) {
    let verb = if is_drained { "drain" } else { "undrain" };
    let path = format!("/v1/members/n{}/{verb}", at + 1);
    assert_eq!(request(world, Method::Post, &path, &Value::Null), 200);
}

/// Starts a job, and returns its newest run.
fn start(world: &mut World, name: &str) -> RunId {
    assert_eq!(request(world, Method::Post, &format!("/v1/jobs/{name}/run"), &Value::Null), 200);
    newest_run(world, name)
}

/// Starts a job that may run anywhere on [`WORKER`].
fn start_on_worker(world: &mut World, name: &str, before: impl Fn(&mut World)) -> RunId {
    let others = [0, 1, 2, OTHER_WORKER];
    for at in others {
        set_drained(world, at, true);
    }
    before(world);
    let run = start(world, name);
    assert_eq!(run.node, world.machines[WORKER].id);
    for at in others {
        set_drained(world, at, false);
    }
    run
}

fn newest_run(world: &World, name: &str) -> RunId {
    let job = world.watch.oracle.state.job_named(name).expect("the job exists");
    job.newest_executions().next().expect("it has a run").id()
}

pub(super) fn read(world: &mut World, at: usize, path: &str) -> (u16, Value) {
    world.input(at, Input::Tick);
    let (status, body) = get(world.machines[at].node.as_mut().expect("it runs"), path);
    (status, serde_json::from_str(&body).expect(&body))
}

pub(super) fn begin(world: &mut World, at: usize, trouble: Trouble) {
    match trouble {
        Trouble::FullDisk => world.fault(Fault::Room(at, DiskSpace::Full)),
        Trouble::NoLauncher => world.fault(Fault::Launcher(at, LONG)),
        Trouble::Drained => set_drained(world, at, true),
        Trouble::Dead => world.fault(Fault::Agent(at, LONG)),
    }
}

pub(super) fn end(world: &mut World, at: usize, trouble: Trouble) {
    match trouble {
        Trouble::FullDisk => world.fault(Fault::Room(at, DiskSpace::Enough)),
        Trouble::NoLauncher => world.machines[at].launcher_at = world.t,
        Trouble::Drained => set_drained(world, at, false),
        Trouble::Dead => world.machines[at].agent_at = world.t,
    }
}

/// Lets one node after another become unable. Returns the longest delay of a start, in
/// milliseconds.
fn live_through_troubles(seed: u64) -> i64 {
    let mut rng = Rng::new(seed);
    let mut world = with_two_workers(seed);
    for number in 0..3 {
        let job = json!({ "schedule": "* * * * * *", "run_on": "any", "start_deadline": "5s",
            "keep": 1_000 });
        add(&mut world, &format!("j{number}"), job);
    }
    for _ in 0..4 {
        let at = rng.below(5) as usize;
        let trouble = TROUBLES[rng.below(3) as usize];
        world.machines[at].disk.reserve = [0, 10, 1_000][rng.below(3) as usize];
        if trouble == Trouble::FullDisk && rng.chance(1, 3) {
            world.fault(Fault::Room(at, DiskSpace::Low));
            world.pass(10 * SECOND);
        }
        world.pass(rng.below(SECOND));
        begin(&mut world, at, trouble);
        world.pass(15 * SECOND);
        end(&mut world, at, trouble);
        world.pass(5 * SECOND);
    }
    let mut longest = 0;
    for job in world.watch.oracle.state.jobs() {
        assert_eq!(job.counts().missed_count, 0, "seed {seed}: a due time is missed");
        assert!(job.executions().count() > 70, "seed {seed}");
        for execution in job.executions() {
            if execution.run.outcome().is_some_and(|ending| ending.end.is_measured()) {
                longest =
                    longest.max(execution.recorded_start().ms_since(execution.scheduled_for()));
            }
        }
    }
    world.heal();
    longest
}

#[test]
fn no_due_time_is_missed_while_a_node_that_may_run_it_is_able() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "CONDITION", 6);
    for seed in seeds.iter() {
        let longest = live_through_troubles(seed);
        println!("seed {seed}: the latest start is {longest} ms late");
        assert!(longest <= 3_000, "seed {seed}");
    }
}

#[test]
fn a_hidden_impairment_is_detected() {
    let _injection = Injection::new(Some(InjectedFault::ImpairmentIsHidden));
    let fails =
        |seed| is_detection(catch_unwind(|| live_through_troubles(seed)).err(), "is missed");
    assert!((0..6).any(fails));
}

#[test]
fn a_run_that_waits_for_its_lock_leaves_a_node_that_cannot_start_it() {
    for trouble in TROUBLES {
        let mut world = with_two_workers(1);
        add(&mut world, "holder", json!({ "lock": "db", "tags": { "node": "n5" } }));
        add(&mut world, "waiter", json!({ "lock": "db", "run_on": "any" }));
        world.machines[OTHER_WORKER].launcher.lasts = Some(Duration::from_secs(18));
        start(&mut world, "holder");
        world.machines[OTHER_WORKER].launcher.lasts = None;
        let first = start_on_worker(&mut world, "waiter", |_| {});
        assert!(world.watch.oracle.state.is_queued(first));
        begin(&mut world, WORKER, trouble);
        world.pass(20 * SECOND);
        let moved = newest_run(&world, "waiter");
        assert_eq!((moved.group, moved.attempt), (first.group, 1), "{trouble:?}");
        assert_ne!(moved.node, first.node, "{trouble:?}");
        assert!(world.watch.started.contains(&moved), "{trouble:?}");
        for (attempt, status) in [(1, 200), (2, 404)] {
            let path = format!("/v1/jobs/waiter/executions/{}-n4-{attempt}", first.group);
            assert_eq!(request(&mut world, Method::Get, &path, &Value::Null), status);
        }
        world.heal();
    }
}

/// The worker has accepted the order, and its disk has not confirmed that yet.
fn move_an_ordered_run(trouble: Trouble) -> bool {
    let mut world = with_two_workers(2);
    for machine in &mut world.machines {
        // Otherwise a launcher refuses some runs at random.
        machine.launcher.lasts = Some(Duration::from_secs(1));
    }
    add(&mut world, "a", json!({ "run_on": "any" }));
    let stall = |world: &mut World| world.fault(Fault::StuckDisk(WORKER, 15 * SECOND));
    let first = start_on_worker(&mut world, "a", stall);
    begin(&mut world, WORKER, trouble);
    world.pass(2 * SECOND);
    let run = newest_run(&world, "a");
    let has_moved = run != first && world.watch.started.contains(&run);
    end(&mut world, WORKER, trouble);
    world.pass(20 * SECOND);
    assert!(world.watch.started.len() <= 1, "{trouble:?}");
    world.heal();
    has_moved
}

#[test]
fn an_ordered_run_moves_only_if_its_node_gives_the_order_back() {
    for (trouble, moves) in
        [(Trouble::Drained, true), (Trouble::NoLauncher, true), (Trouble::Dead, false)]
    {
        assert_eq!(move_an_ordered_run(trouble), moves, "{trouble:?}");
    }
    let _injection = Injection::new(Some(InjectedFault::MoveWithoutWithdrawal));
    let panic = catch_unwind(|| move_an_ordered_run(Trouble::Drained)).err();
    assert!(is_detection(panic, "is moved and started"));
}

#[test]
fn runs_that_leave_together_share_a_node_only_if_they_may_overlap() {
    for (concurrency, wanted) in [("allow", 2), ("forbid", 1), ("queue", 1)] {
        let mut world = with_two_workers(2);
        world.machines[OTHER_WORKER].launcher.lasts = Some(Duration::from_mins(1));
        for at in [0, 1, 2, OTHER_WORKER] {
            set_drained(&mut world, at, true);
        }
        add(&mut world, "a", json!({ "run_on": "any" }));
        begin(&mut world, WORKER, Trouble::NoLauncher);
        start(&mut world, "a");
        start(&mut world, "a");
        add(&mut world, "a", json!({ "run_on": "any", "concurrency": concurrency }));
        set_drained(&mut world, OTHER_WORKER, false);
        world.pass(5 * SECOND);
        let running = world.machines[OTHER_WORKER].launcher.running();
        assert_eq!(running.count(), wanted, "{concurrency}");
        world.heal();
    }
}

#[test]
fn a_run_that_is_bound_to_a_full_disk_is_missed_at_its_deadline() {
    let mut world = with_two_workers(3);
    add(&mut world, "a", json!({ "tags": { "node": "n4" }, "start_deadline": "5s" }));
    begin(&mut world, WORKER, Trouble::FullDisk);
    let run = start(&mut world, "a");
    let leader = world.leader().expect("there is a leader");
    let (_, why) = read(&mut world, leader, "/v1/jobs/a/why");
    assert!(why.to_string().contains("n4 has a full disk"), "{why}");
    world.pass(5 * SECOND);
    assert_eq!(world.watch.oracle.ending(run).map(|it| it.end), Some(FinalState::Missed));
    let (_, why) = read(&mut world, leader, "/v1/jobs/a/why");
    assert!(why.to_string().contains("not start on n4: its node had a full disk"), "{why}");
    world.heal();
}

#[test]
fn a_missed_due_time_names_what_its_node_lacked() {
    let mut world = with_two_workers(3);
    begin(&mut world, WORKER, Trouble::NoLauncher);
    let job = json!({ "schedule": "*/5 * * * * *", "tags": { "node": "n4" },
        "start_deadline": "2s" });
    add(&mut world, "a", job);
    world.pass(20 * SECOND);
    let job = world.watch.oracle.state.job_named("a").expect("it exists");
    let reasons: Vec<SkipReason> = job.skips().map(|entry| entry.skip.reason).collect();
    assert_eq!(reasons, [SkipReason::Unable(Impairment::NoLauncher)]);
    world.heal();
}

#[test]
fn runs_on_an_unable_node_do_not_hold_their_lock_in_turn() {
    let mut world = with_two_workers(3);
    begin(&mut world, WORKER, Trouble::NoLauncher);
    for (name, node) in [("a", "n4"), ("b", "n4"), ("c", "n4"), ("d", "n5")] {
        add(
            &mut world,
            name,
            json!({ "lock": "db", "tags": { "node": node },
            "start_deadline": "20s" }),
        );
        start(&mut world, name);
    }
    world.pass(22 * SECOND);
    assert!(world.watch.started.contains(&newest_run(&world, "d")));
    world.heal();
}

/// Starts a job of an hour on the node `at`.
fn start_long_run(world: &mut World, at: usize) -> RunId {
    add(world, "hog", json!({ "tags": { "node": format!("n{}", at + 1) } }));
    world.machines[at].launcher.lasts = Some(Duration::from_hours(1));
    let run = start(world, "hog");
    world.machines[at].launcher.lasts = None;
    assert!(world.machines[at].launcher.running().any(|other| other == run));
    run
}

fn kill(world: &mut World, run: RunId) {
    let path = format!("/v1/jobs/hog/executions/{}-n{}-1/kill", run.group, run.node.get());
    assert_eq!(request(world, Method::Post, &path, &Value::Null), 200);
    world.pass(10 * SECOND);
    assert_eq!(world.watch.oracle.ending(run).map(|it| it.end), Some(FinalState::Killed));
}

#[test]
fn a_new_leader_kills_a_run_on_a_node_that_writes_nothing() {
    for is_former_leader in [false, true] {
        let mut world = with_two_workers(11);
        let leader = world.leader().expect("there is a leader");
        let at = if is_former_leader { leader } else { WORKER };
        let run = start_long_run(&mut world, at);
        begin(&mut world, at, Trouble::FullDisk);
        if is_former_leader {
            // A disk is found to be full when something is written.
            let job = r#"{"name":"other","schedule":"@manually","command":"true"}"#;
            world.intent(leader, (Method::Post, "/v1/jobs"), job);
        } else {
            world.fault(Fault::Agent(leader, SECOND));
        }
        world.pass(10 * SECOND);
        kill(&mut world, run);
        assert!(world.machines[at].disk.is_found_full());
        world.heal();
    }
}

#[test]
fn a_new_leader_learns_of_the_runs_on_a_node_without_a_launcher() {
    let mut world = with_two_workers(14);
    let run = start_long_run(&mut world, WORKER);
    begin(&mut world, WORKER, Trouble::NoLauncher);
    add(&mut world, "a", json!({ "tags": { "node": "n4" }, "start_deadline": "10s" }));
    let waiting = start(&mut world, "a");
    let leader = world.leader().expect("there is a leader");
    world.fault(Fault::Agent(leader, SECOND));
    world.pass(15 * SECOND);
    let leader = world.leader().expect("there is a leader");
    let node = world.machines[leader].node.as_ref().expect("it runs");
    assert!(node.leader.as_ref().expect("it leads").dispatch().has_started(run));
    let reason = world.watch.oracle.ending(waiting).and_then(|ending| ending.reason);
    assert_eq!(reason, Some(Reason::Unable(Impairment::NoLauncher)));
    world.heal();
}

#[test]
fn work_is_stopped_and_none_begins_while_the_majority_needs_a_full_disk() {
    for (voters, full) in [(1, 1), (3, 2), (3, 3), (5, 3)] {
        let mut world = calm(voters, 12);
        world.machines.iter_mut().for_each(|machine| machine.disk.reserve = 100);
        let leader = world.leader().expect("there is a leader");
        let run = start_long_run(&mut world, leader);
        add(
            &mut world,
            "a",
            json!({ "schedule": "* * * * * *", "catchup": "skip",
            "run_on": "any", "start_deadline": "2s" }),
        );
        for number in 1..=full {
            begin(&mut world, (leader + number) % voters, Trouble::FullDisk);
        }
        world.pass(5 * SECOND);
        let before = (world.watch.spawns, world.watch.leaderships);
        let due = world.now(leader).wall.second().plus(2);
        world.pass(200 * SECOND);
        assert_eq!((world.watch.spawns, world.watch.leaderships), before, "{full} of {voters}");
        kill(&mut world, run);
        assert_eq!(request(&mut world, Method::Post, "/v1/members/n1/drain", &Value::Null), 200);
        for at in 0..voters {
            end(&mut world, at, Trouble::FullDisk);
        }
        world.pass(5 * SECOND);
        let leader = world.leader().expect("there is a leader");
        let (_, why) =
            read(&mut world, leader, &format!("/v1/jobs/a/why?at={}", format_utc(due.wall())));
        assert!(why.to_string().contains("disk of a server was full"), "{full} of {voters}: {why}");
        set_drained(&mut world, 0, false);
        world.heal();
    }
}

/// The order waits in the socket of an agent that stands still.
fn give_up_a_paused_node(is_removed: bool) {
    let mut world = with_two_workers(4);
    add(&mut world, "a", json!({ "tags": { "node": "n4" }, "start_deadline": "10m" }));
    world.fault(Fault::Pause(WORKER, 40 * SECOND));
    let run = start(&mut world, "a");
    let forget = format!("/v1/jobs/a/executions/{}-n4-1/forget", run.group);
    let (method, path) =
        if is_removed { (Method::Delete, "/v1/members/n4") } else { (Method::Post, &*forget) };
    for status in [409, 200] {
        world.pass(13 * SECOND);
        assert_eq!(request(&mut world, method.clone(), path, &Value::Null), status);
    }
    world.pass(30 * SECOND);
    assert_eq!(world.watch.oracle.ending(run).map(|it| it.end), Some(FinalState::Lost));
    assert!(world.watch.started.is_empty());
    world.heal();
}

#[test]
fn a_run_that_was_recorded_as_lost_never_starts() {
    for is_removed in [false, true] {
        give_up_a_paused_node(is_removed);
    }
    let _injection = Injection::new(Some(InjectedFault::OrderOutlivesLease));
    let panic = catch_unwind(|| give_up_a_paused_node(false)).err();
    assert!(is_detection(panic, "has ended and is started"));
}

#[test]
fn no_server_is_ready_while_nothing_can_be_committed() {
    for (voters, full, stopped, cause) in [
        (3, 1, 1, "F1 has a full disk, and F2 does not respond"),
        (3, 2, 0, "have a full disk"),
        (5, 2, 1, "have a full disk, and F3 does not respond"),
    ] {
        let mut world = calm(voters, 5);
        let leader = world.leader().expect("there is a leader");
        let follower = |number: usize| (leader + number) % voters;
        for number in 1..=full {
            begin(&mut world, follower(number), Trouble::FullDisk);
        }
        // A disk is found to be full when something is written.
        let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
        world.intent(leader, (Method::Post, "/v1/jobs"), job);
        world.pass(2 * SECOND);
        let (_, list) = read(&mut world, leader, "/v1/voters");
        assert_eq!(list["tolerates"], 0, "{voters} voters");
        for number in full + 1..=full + stopped {
            begin(&mut world, follower(number), Trouble::Dead);
        }
        world.pass(10 * SECOND);
        for at in 0..voters {
            if world.machines[at].node.is_some() {
                assert_eq!(read(&mut world, at, "/ready").0, 503, "{voters} voters, n{}", at + 1);
            }
        }
        let (_, ready) = read(&mut world, leader, "/ready");
        assert_eq!(ready["reasons"], json!(["no_commit"]));
        let name = |text: String, number| {
            text.replace(&format!("F{number}"), &format!("n{}", follower(number) + 1))
        };
        let cause = (1..voters).fold(cause.to_owned(), name);
        assert!(ready.to_string().contains(&cause), "{ready}");
        world.heal();
    }
}

#[test]
fn a_server_that_is_ready_without_a_majority_that_writes_is_detected() {
    let _injection = Injection::new(Some(InjectedFault::ImpairmentIsHidden));
    let live = || {
        let mut world = calm(3, 5);
        add(&mut world, "a", json!({ "schedule": "* * * * * *" }));
        let leader = world.leader().expect("there is a leader");
        for at in [(leader + 1) % 3, (leader + 2) % 3] {
            world.machines[at].disk.reserve = 1_000;
            begin(&mut world, at, Trouble::FullDisk);
        }
        world.pass(20 * SECOND);
    };
    assert!(is_detection(catch_unwind(live).err(), "is ready, and nothing commits"));
}

#[test]
fn a_worker_is_not_ready_soon_after_its_leader_has_stepped_down() {
    let mut world = calm_with(Crew { voters: 2, spares: 0, workers: 1 }, 13);
    assert_eq!(read(&mut world, 2, "/ready").0, 200);
    let leader = world.leader().expect("there is a leader");
    begin(&mut world, 1 - leader, Trouble::Dead);
    world.pass(8 * SECOND);
    assert_eq!(read(&mut world, 2, "/ready").0, 503);
    world.pass(8 * SECOND);
    assert_eq!(read(&mut world, 2, "/ready").1["reasons"], json!(["no_leader"]));
    world.heal();
}

#[test]
fn a_condition_is_shown_and_told_once_and_keeps_its_beginning_whoever_leads() {
    for (trouble, cause, told_after) in [
        (Trouble::FullDisk, Impairment::DiskFull, 1),
        (Trouble::NoLauncher, Impairment::NoLauncher, 60),
        (Trouble::Dead, Impairment::NoResponse, 60),
    ] {
        let mut world = with_two_workers(6);
        add(&mut world, "a", json!({ "schedule": "* * * * * *", "start_deadline": "2s" }));
        let id = world.machines[WORKER].id;
        let began = world.t;
        begin(&mut world, WORKER, trouble);
        world.pass(5 * SECOND);
        let condition = world.watch.oracle.state.condition(id);
        assert_eq!(condition.map(|it| it.cause), Some(cause));
        for _ in 0..2 {
            let leader = world.leader().expect("there is a leader");
            let (_, members) = read(&mut world, leader, "/v1/members?_sort=Name");
            assert_eq!(members[WORKER]["condition"]["cause"], cause.name(), "{members}");
            world.fault(Fault::Agent(leader, SECOND));
            world.pass(20 * SECOND);
        }
        if trouble != Trouble::Dead {
            assert_eq!(request(&mut world, Method::Delete, "/v1/members/n4", &Value::Null), 409);
        }
        world.run_until(world.t.max(began + (told_after + 7) * SECOND));
        assert_eq!(world.watch.oracle.state.condition(id), condition, "{trouble:?}");
        assert_eq!(told(&world, WORKER), [NotificationKind::Failure], "{trouble:?}");
        end(&mut world, WORKER, trouble);
        world.pass(15 * SECOND);
        assert_eq!(world.watch.oracle.state.condition(id), None, "{trouble:?}");
        assert_eq!(told(&world, WORKER), [NotificationKind::Failure, NotificationKind::Recovery]);
        world.heal();
    }
}

#[test]
fn a_node_that_dies_with_a_nearly_full_disk_is_told_again() {
    let mut world = with_two_workers(7);
    add(&mut world, "a", json!({ "schedule": "* * * * * *" }));
    world.fault(Fault::Room(WORKER, DiskSpace::Low));
    world.pass(10 * SECOND);
    begin(&mut world, WORKER, Trouble::Dead);
    world.pass(100 * SECOND);
    assert_eq!(told(&world, WORKER), [NotificationKind::Failure; 2]);
    world.heal();
}

#[test]
fn a_lock_on_an_unable_node_blocks_with_the_cause_and_the_remedy() {
    for (has_left, wanted) in [
        (false, ["is held on n4, which has a full disk", "Free space"]),
        (true, ["is held on n4, which does not respond", "--forget"]),
    ] {
        let mut world = with_two_workers(8);
        add(&mut world, "holder", json!({ "lock": "db", "tags": { "node": "n4" } }));
        add(&mut world, "waiter", json!({ "lock": "db", "run_on": "any" }));
        world.machines[WORKER].launcher.lasts = Some(Duration::from_secs(20));
        let leader = world.leader().expect("there is a leader");
        world.intent(leader, (Method::Post, "/v1/jobs/holder/run"), "");
        world.run_to("a process", |world| world.watch.spawns == 1);
        if has_left {
            world.fault(Fault::Leave(WORKER, LONG));
            world.run_to("its departure", |world| {
                world.watch.oracle.state.members().any(|it| it.state == MemberState::Left)
            });
            world.fault(Fault::Agent(WORKER, LONG));
        } else {
            begin(&mut world, WORKER, Trouble::FullDisk);
        }
        start(&mut world, "waiter");
        world.pass(10 * SECOND);
        // The first request fills the lists, which takes several turns.
        assert_eq!(request(&mut world, Method::Get, "/v1/summary", &Value::Null), 200);
        let (_, summary) = read(&mut world, leader, "/v1/summary");
        let blocked = summary["blocked"].to_string();
        assert!(wanted.iter().all(|text| blocked.contains(text)), "{summary}");
        world.pass(10 * SECOND);
        assert_eq!(world.watch.spawns, if has_left { 1 } else { 2 }, "an end needs no space");
        world.heal();
    }
}

#[test]
fn an_impaired_leader_hands_over_unless_all_are_impaired() {
    for (impaired, stays) in [(1, false), (3, true)] {
        let mut world = calm(3, 9);
        let leader = world.leader().expect("there is a leader");
        for number in 0..impaired {
            begin(&mut world, (leader + number) % 3, Trouble::NoLauncher);
        }
        let before = world.watch.leaderships;
        world.pass(100 * SECOND);
        assert_eq!(world.watch.leaderships - before, u64::from(!stays));
        world.heal();
    }
}

#[test]
fn due_times_that_wait_for_a_dead_node_outlast_a_failover() {
    let mut world = with_two_workers(10);
    let job = json!({ "schedule": "*/5 * * * * *", "run_on": "any", "tags": { "node": "n4" } });
    begin(&mut world, WORKER, Trouble::Dead);
    add(&mut world, "a", job);
    world.pass(20 * SECOND);
    let leader = world.leader().expect("there is a leader");
    world.fault(Fault::Agent(leader, SECOND));
    world.pass(5 * SECOND);
    end(&mut world, WORKER, Trouble::Dead);
    world.pass(10 * SECOND);
    let counts = world.watch.oracle.state.job_named("a").expect("it exists").counts();
    assert!(counts.missed_count == 0 && world.watch.spawns >= 7, "{counts:?}");
    world.heal();
}
