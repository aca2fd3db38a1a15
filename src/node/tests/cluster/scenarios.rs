//! Simulations with a single fault each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::ident::RunId;
use bellwether_base::rng::Rng;
use bellwether_consensus::journal::RawRecord;
use bellwether_consensus::transcript::{self, Transcript};
use bellwether_cron::{Zone, Zones};
use bellwether_http::Method;
use bellwether_job::NotificationRule;
use bellwether_scheduler::store::{FinalState, MemberState, Reason, Record, RunState, SCHEMA};

use super::super::disk::decode;
use super::machine::{MS, Machine, NEVER, SECOND};
use super::plan::{Fault, Plan};
use super::problems::read;
use super::world::{Crew, World};
use crate::testing::get;
use crate::{DiskSpace, Input};

/// A cluster of this many nodes with a leader and without random faults.
pub(super) fn calm(count: usize, seed: u64) -> World {
    calm_with(Crew::of(count), seed)
}

pub(super) fn calm_with(crew: Crew, seed: u64) -> World {
    let mut world = World::of(crew, Plan::calm(0), Rng::new(seed)).without_clients();
    world.machines.iter_mut().for_each(|machine| machine.launcher.quick = true);
    world.pass(5 * SECOND);
    assert!(world.leader().is_some(), "there is no leader");
    world
}

/// A node that does not lead.
fn follower(world: &World) -> usize {
    let leader = world.leader().expect("there is a leader");
    (leader + 1) % world.machines.len()
}

/// Sends a request to a node, and waits for the answer.
pub(super) fn ask(world: &mut World, at: usize, line: (Method, &str), body: &str) -> u16 {
    let who = world.intent(at, line, body);
    world.pass(SECOND);
    // It may wait for the next leader.
    if !world.wishes.contains_key(&who) {
        world.pass(2 * SECOND);
    }
    world.wishes[&who]
}

/// A follower does not act on the alarms of jobs. They counted as overdue, so the follower was not
/// ready while any job was due.
#[test]
fn a_follower_is_ready_while_the_leader_fires() {
    let mut world = calm(3, 1);
    let follower = follower(&world);
    let job = r#"{"name":"a","schedule":"@every 2s","command":"true","run_on":"any"}"#;
    assert_eq!(ask(&mut world, follower, (Method::Post, "/v1/jobs"), job), 201);
    world.pass(20 * SECOND);
    assert!(world.watch.spawns > 5);
    assert_eq!(ask(&mut world, follower, (Method::Get, "/ready"), ""), 200);
    world.heal();
}

/// The last of three servers still considered its former leader as the leader. It was ready, and
/// let clients wait for an answer that could not arrive.
#[test]
fn a_server_that_reaches_no_other_is_not_ready() {
    let mut world = calm(3, 1);
    let last = follower(&world);
    assert_eq!(ask(&mut world, last, (Method::Get, "/ready"), ""), 200);
    for at in (0..3).filter(|&at| at != last) {
        world.fault(Fault::Machine(at, 30 * SECOND));
    }
    world.pass(15 * SECOND);
    assert_eq!(ask(&mut world, last, (Method::Get, "/ready"), ""), 503);
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    assert_eq!(ask(&mut world, last, (Method::Post, "/v1/jobs"), job), 503);
    world.heal();
}

#[test]
fn a_server_says_that_it_waits_for_its_name_and_then_replaces_its_holder() {
    let mut world = calm(3, 1);
    let leader = world.leader().unwrap();
    let old = follower(&world);
    let replace = || (Method::Post, "/v1/voters/replace");
    let body = format!(r#"{{"old":"n{0}","new":"n{0}"}}"#, old + 1);
    world.fault(Fault::Replace(old));
    for _ in 0..5 {
        world.pass(9 * SECOND);
        assert_eq!(ask(&mut world, leader, replace(), &body), 409);
        let ready = get(world.machines[3].node.as_mut().unwrap(), "/ready").1;
        assert!(ready.contains(r#""reasons":["not_registered"]"#), "{ready}");
        assert!(ready.contains("has not responded for 60 s"), "{ready}");
    }
    let new = world.machines[3].id;
    world.run_to("the new name", |world| world.watch.oracle.state.member(new).is_some());
    world.pass(SECOND);
    let open_rows = |world: &mut World| read(world, "/v1/summary")["triage"]["open"].to_string();
    assert!(open_rows(&mut world).contains("bellwether voters replace"), "its vote is missing");
    for _ in 0..2 {
        assert_eq!(ask(&mut world, leader, replace(), &body), 200);
        let others = world.machines.iter().filter(|machine| !machine.is_gone);
        let voters: Vec<_> = others.map(|machine| machine.id).collect();
        assert_eq!(world.watch.oracle.state.servers().voters, voters);
    }
    assert_eq!(open_rows(&mut world), "[]");
    let path = format!("/v1/members/n{}", old + 1);
    assert_eq!(ask(&mut world, leader, (Method::Delete, &path), ""), 200);
    assert_eq!(world.watch.oracle.state.member(world.machines[old].id), None);
    assert_eq!(ask(&mut world, 3, (Method::Get, "/ready"), ""), 200);
}

/// Such a run would keep its lock and its place for as long as its start deadline.
#[test]
fn the_runs_that_are_queued_on_a_replaced_node_do_not_wait_for_it() {
    let mut world = calm(3, 5);
    let old = follower(&world);
    for machine in &mut world.machines {
        machine.launcher.lasts = Some(Duration::from_mins(10));
    }
    let body = r#"{"name":"a","schedule":"@manually","command":"true","run_on":"all",
        "concurrency":"queue","queue_max":5,"start_deadline":"1h"}"#;
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), body), 201);
    let mut runs = Vec::new();
    for _ in 0..4 {
        runs.push(run_manually(&mut world, old));
    }
    world.pass(SECOND);
    world.fault(Fault::Replace(old));
    world.pass(75 * SECOND);
    // The second run leaves the queue before the record that loses all started runs of the node.
    let wanted = [FinalState::Lost, FinalState::Lost, FinalState::Missed, FinalState::Missed];
    for (run, end) in runs.into_iter().zip(wanted) {
        let ending = world.watch.oracle.ending(run).map(|ending| (ending.end, ending.reason));
        assert_eq!(ending, Some((end, Some(Reason::StoreReplaced))), "{run}");
    }
}

/// Runs a job manually on all nodes, and returns its run on `at`.
fn run_manually(world: &mut World, at: usize) -> RunId {
    let who = world.intent(at, (Method::Post, "/v1/jobs/a/run"), "");
    let asked = who.clone();
    world.run_to("the claim", move |world| world.watch.oracle.effects.contains_key(&asked));
    let group = world.watch.oracle.effects[&who][0];
    RunId { group, node: world.machines[at].id, attempt: 1 }
}

/// Creates a job that is run manually, on all nodes or one, and whose processes run for `lasts`.
fn with_job(world: &mut World, run_on: &str, lasts: Duration) {
    for machine in &mut world.machines {
        (machine.launcher.lasts, machine.running_max) = (Some(lasts), 100);
    }
    let body = format!(
        r#"{{"name":"a","schedule":"@manually","command":"true","run_on":{run_on},
            "concurrency":"forbid"}}"#
    );
    assert_eq!(ask(world, 0, (Method::Post, "/v1/jobs"), &body), 201);
}

/// The leader loses its power at each step of a run on another node: the run is started once, and
/// ends as it ended.
#[test]
fn a_run_survives_the_death_of_the_leader_at_any_step() {
    type Step = (&'static str, fn(&World, RunId, usize) -> bool);
    let steps: [Step; 5] = [
        ("claim", |_, _, _| true),
        ("order", |world, run, at| world.machines[at].orders.contains_key(&run)),
        ("accepted", |world, run, at| world.machines[at].disk.promised(run).is_some()),
        ("spawn", |world, run, at| world.machines[at].launcher.started.contains_key(&run)),
        ("exit", |world, run, at| world.machines[at].launcher.ends.contains_key(&run)),
    ];
    let mut transcript = Some(Vec::new());
    for (what, reached) in steps {
        for seed in 0..4 {
            let mut world = calm(3, seed);
            with_job(&mut world, r#""all""#, Duration::from_secs(2));
            if seed == 0 {
                world.machines.iter_mut().for_each(|machine| machine.launcher.fails = Some(false));
                world.tale = transcript.take();
                world.remark(&format!("the leader dies after: {what}"));
            }
            let leader = world.leader().unwrap();
            let other = follower(&world);
            let run = run_manually(&mut world, other);
            world.run_to(what, |world| reached(world, run, other));
            world.fault(Fault::Machine(leader, 20 * SECOND));
            world.pass(15 * SECOND);
            let launcher = &world.machines[other].launcher;
            assert!(launcher.started.contains_key(&run), "{what}: it is started");
            let ending = world.watch.oracle.ending(run).expect("it has ended");
            assert_ne!(ending.end, FinalState::Lost, "{what}");
            transcript = world.tale.take().or(transcript);
            world.heal();
        }
    }
    transcript::check("25-leader-dies-at-each-step-of-a-run", transcript);
}

/// A worker with a run becomes unreachable. The job forbids overlapping runs, so it can't run again
/// until the end of this run is known.
fn cut_off_for(span: u64) -> Transcript {
    let mut world = calm(3, 3);
    // A new leader gives up no session at first.
    world.pass(120 * SECOND);
    let leader = world.leader().unwrap();
    with_job(&mut world, r#""all""#, Duration::from_nanos(span + 20 * SECOND));
    // Any other node could run the job as well.
    let other = follower(&world);
    world.tale = Some(Vec::new());
    world.remark(&format!("a worker is cut off with a run for {} s", span / SECOND));
    let run = run_manually(&mut world, other);
    world.run_to("its process", |world| world.machines[other].launcher.started.contains_key(&run));
    world.pass(SECOND);
    world.fault(Fault::Part(BTreeSet::from([other]), span));
    world.pass(span - SECOND);
    assert!(!world.watch.oracle.has_ended(run), "its end is not known");
    let refused = ask(&mut world, leader, (Method::Post, "/v1/jobs/a/run"), "");
    assert_eq!(refused, 409, "its place is taken");
    world.pass(30 * SECOND);
    let ending = world.watch.oracle.ending(run).expect("it has ended");
    assert_ne!(ending.end, FinalState::Lost);
    let transcript = world.tale.take();
    world.heal();
    transcript
}

/// Two workers with a run each become unreachable, one for seven hours and one forever. After six
/// hours, the runs are given up as lost. The first worker comes back with its run, which succeeds.
fn cut_off_for_hours(transcript: Transcript) -> Transcript {
    // A single voter sends no heartbeats to other voters, so hours are simulated quickly.
    let mut world = calm_with(Crew { voters: 1, spares: 0, workers: 2 }, 3);
    world.pass(120 * SECOND);
    with_job(&mut world, r#""all""#, Duration::from_millis(100));
    let away = 1;
    let gone = 2;
    let hour = 3_600 * SECOND;
    for at in [away, gone] {
        world.machines[at].launcher.lasts = Some(Duration::from_mins(430));
    }
    world.tale = transcript;
    world.remark("two workers are cut off with a run each, one for 7 hours, one for ever");
    let run = run_manually(&mut world, 0);
    let runs = [away, gone].map(|at| RunId { node: world.machines[at].id, ..run });
    let has_begun =
        |world: &World, at: usize, run| world.machines[at].launcher.started.contains_key(&run);
    world.run_to("their processes", |world| {
        has_begun(world, away, runs[0]) && has_begun(world, gone, runs[1])
    });
    world.pass(5 * SECOND);
    world.fault(Fault::Part(BTreeSet::from([away]), 7 * hour));
    world.fault(Fault::Part(BTreeSet::from([gone]), 1_000 * hour));
    world.pass(6 * hour - 60 * SECOND);
    assert!(runs.iter().all(|&run| !world.watch.oracle.has_ended(run)), "their ends are not known");
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs/a/run"), ""), 409, "it has its place");
    world.pass(180 * SECOND);
    for run in runs {
        assert_eq!(world.watch.oracle.ending(run).map(|ending| ending.end), Some(FinalState::Lost));
    }
    world.pass(2 * hour);
    world.tale.take()
}

#[test]
fn a_run_on_a_node_that_is_cut_off_stays_open_until_its_end_is_known() {
    let transcript = cut_off_for(120 * SECOND);
    transcript::check("26-a-worker-is-cut-off-with-a-run", cut_off_for_hours(transcript));
}

#[test]
fn a_started_run_that_is_recorded_as_missed_is_detected() {
    let _making = Injection::new(Some(InjectedFault::MissedWrittenForStarted));
    assert!(std::panic::catch_unwind(|| cut_off_for(120 * SECOND)).is_err());
}

/// Whether the end of a run is on the disk of a follower. The next leader will have this record,
/// but the present leader does not know that yet.
fn an_end_is_kept(world: &World, leader: usize) -> bool {
    let others = world.machines.iter().enumerate().filter(|&(at, _)| at != leader);
    let is_end = |raw: &RawRecord| matches!(decode(raw).record, Record::Finished(_));
    others.flat_map(|(_, machine)| machine.disk.history.iter().rev().take(3)).any(is_end)
}

/// The processes of a job on one node fail. The leader dies at four moments: when the end of the
/// first attempt is being recorded, after it has failed, after the second attempt is decided, and
/// after it has a process. Each attempt is made exactly once.
fn a_leader_dies_between_attempts() {
    type Step = (&'static str, fn(&World, usize, RunId) -> bool);
    let steps: [Step; 4] = [
        ("kept", |world, leader, _| an_end_is_kept(world, leader)),
        ("failed", |world, _, run| world.watch.oracle.ending(run).is_some()),
        ("decided", |world, _, _| world.watch.oracle.counts.retries >= 1),
        ("started", |world, _, run| {
            let second = RunId { attempt: 2, ..run };
            let mut launchers = world.machines.iter().map(|machine| &machine.launcher);
            launchers.any(|launcher| launcher.started.contains_key(&second))
        }),
    ];
    for (what, reached) in steps {
        let mut world = calm(3, 7);
        with_job(
            &mut world,
            r#""all","tags":{"role":"web"},"retries":3"#,
            Duration::from_millis(500),
        );
        world.machines.iter_mut().for_each(|machine| machine.launcher.fails = Some(true));
        let leader = world.leader().unwrap();
        let other = follower(&world);
        let run = run_manually(&mut world, other);
        world.run_to(what, |world| reached(world, leader, run));
        world.fault(Fault::Machine(leader, 15 * SECOND));
        world.pass(45 * SECOND);
        let started = &world.machines[other].launcher.started;
        let attempts = started.keys().filter(|of| of.group == run.group).map(|of| of.attempt);
        assert!(attempts.eq(1..=4), "{what}: {started:?}");
        let last = RunId { attempt: 4, ..run };
        assert_eq!(
            world.watch.oracle.ending(last).map(|end| end.end),
            Some(FinalState::Failed),
            "{what}"
        );
        assert_eq!(world.watch.oracle.owes_retry(), None, "{what}");
        world.heal();
    }
}

#[test]
fn a_retry_survives_the_leader_that_decides_it() {
    a_leader_dies_between_attempts();
}

#[test]
fn a_retry_that_is_lost_with_its_leader_is_detected() {
    let _making = Injection::new(Some(InjectedFault::RetryLostOnFailover));
    assert!(std::panic::catch_unwind(a_leader_dies_between_attempts).is_err());
}

/// Three voters and a worker, whose leader has been leading for some time. A job was run manually
/// on all of them. Its process on the worker runs for this many seconds.
fn with_worker(seconds: u64) -> (World, RunId) {
    let mut world = calm_with(Crew { voters: 3, spares: 0, workers: 1 }, 9);
    with_job(&mut world, r#""all""#, Duration::from_secs(seconds));
    // A new leader gives up no session at first.
    world.pass(120 * SECOND);
    // A worker does not store jobs, so the request goes to a server.
    let run = run_manually(&mut world, 0);
    let run = RunId { node: world.machines[WORKER].id, ..run };
    let launched = |world: &World| world.machines[WORKER].launcher.started.contains_key(&run);
    world.run_to("its process", launched);
    world.pass(SECOND);
    (world, run)
}

/// The worker of [`with_worker`].
const WORKER: usize = 3;

/// The API path for an operation on a run of the job.
fn of_run(run: RunId, what: &str) -> String {
    format!("/v1/jobs/a/executions/{}-n{}-1/{what}", run.group, run.node.get())
}

/// A user kills a run whose node is unreachable. The run ends when the node is back, even if there
/// is another leader.
fn killed_while_cut_off(dies: bool) {
    let (mut world, run) = with_worker(1_000);
    let leader = world.leader().unwrap();
    world.fault(Fault::Part(BTreeSet::from([WORKER]), 60 * SECOND));
    world.pass(SECOND);
    let kill = of_run(run, "kill");
    assert_eq!(ask(&mut world, leader, (Method::Post, &kill), ""), 200);
    if dies {
        world.fault(Fault::Machine(leader, 90 * SECOND));
    }
    world.pass(50 * SECOND);
    assert!(!world.watch.oracle.has_ended(run), "the node can't be reached");
    world.pass(30 * SECOND);
    let ending = world.watch.oracle.ending(run).expect("it has ended");
    assert_eq!(ending.end, FinalState::Killed, "the leader dies: {dies}");
    world.heal();
}

#[test]
fn a_run_on_an_unreachable_node_is_killed_when_the_node_is_back() {
    killed_while_cut_off(false);
    killed_while_cut_off(true);
}

#[test]
fn a_kill_that_is_lost_with_its_leader_is_detected() {
    let _making = Injection::new(Some(InjectedFault::KillLostOnFailover));
    assert!(std::panic::catch_unwind(|| killed_while_cut_off(true)).is_err());
}

/// A run is killed while it waits for a launcher.
#[test]
fn a_run_that_is_killed_before_it_has_a_process_never_starts() {
    let mut world = calm(3, 5);
    with_job(&mut world, r#""all""#, Duration::from_secs(2));
    let leader = world.leader().unwrap();
    let other = follower(&world);
    world.fault(Fault::Launcher(other, 20 * SECOND));
    world.pass(SECOND);
    let run = run_manually(&mut world, other);
    world.pass(SECOND);
    assert_eq!(ask(&mut world, leader, (Method::Post, &of_run(run, "kill")), ""), 200);
    world.pass(30 * SECOND);
    let ending = world.watch.oracle.ending(run).expect("it has ended");
    assert_eq!((ending.end, ending.reason), (FinalState::Skipped, Some(Reason::Killed)));
    assert!(!world.machines[other].launcher.started.contains_key(&run));
    world.heal();
}

/// The leader of two voters was asked to leave while the other one was down. When the other one
/// came back, it lacked records. The leaving voter had them, but took part in no election any more,
/// so there was no leader until it had gone.
#[test]
fn a_leaving_node_leads_again_if_no_other_can() {
    let mut world = calm(2, 3);
    let leader = world.leader().unwrap();
    let other = follower(&world);
    world.fault(Fault::Machine(other, 4 * SECOND));
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    world.intent(leader, (Method::Post, "/v1/jobs"), job);
    world.pass(SECOND / 2);
    world.fault(Fault::Leave(leader, 60 * SECOND));
    world.pass(10 * SECOND);
    let member = world.watch.oracle.state.member(world.machines[leader].id);
    let has_left = member.is_some_and(|member| member.state == MemberState::Left);
    assert!(has_left && world.watch.oracle.state.job_named("a").is_some());
    world.heal();
}

/// A user forgets a run while its node is unreachable. When the node is back with the run, the run
/// can be killed like any other, even if there is another leader, and stays lost.
#[test]
fn a_lost_run_that_is_alive_can_be_killed() {
    for dies in [false, true] {
        let (mut world, run) = with_worker(1_000);
        let leader = world.leader().unwrap();
        world.fault(Fault::Part(BTreeSet::from([WORKER]), 60 * SECOND));
        world.pass(40 * SECOND);
        assert_eq!(ask(&mut world, leader, (Method::Post, &of_run(run, "forget")), ""), 200);
        if dies {
            world.fault(Fault::Machine(leader, 10 * SECOND));
        }
        world.pass(60 * SECOND);
        let leader = world.leader().unwrap();
        let is_found = |world: &World| {
            let node = world.machines[leader].node.as_ref().expect("it is up");
            node.leader.as_ref().expect("it leads").dispatch().is_found(run)
        };
        assert!(is_found(&world), "the leader dies: {dies}");
        assert_eq!(ask(&mut world, leader, (Method::Post, &of_run(run, "kill")), ""), 200);
        world.pass(20 * SECOND);
        assert!(world.machines[WORKER].launcher.ends.contains_key(&run), "its process has ended");
        assert!(!is_found(&world) && world.machines[WORKER].runs_held() == 0);
        assert_eq!(world.watch.oracle.ending(run).map(|ending| ending.end), Some(FinalState::Lost));
        world.heal();
    }
}

/// A worker loses its power and is removed. When it is back, it registers like a new node, and gets
/// new runs.
#[test]
fn a_removed_node_that_comes_back_registers_again() {
    let (mut world, run) = with_worker(1_000);
    let leader = world.leader().unwrap();
    let is_member = |world: &World| {
        let id = world.machines[WORKER].id;
        world.watch.oracle.state.member(id).is_some()
    };
    let remove = (Method::Delete, "/v1/members/n4");
    assert_eq!(ask(&mut world, leader, remove.clone(), ""), 409, "it is there");
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/members/n4/drain"), ""), 200);
    world.fault(Fault::Machine(WORKER, 60 * SECOND));
    world.pass(40 * SECOND);
    assert_eq!(ask(&mut world, leader, remove, ""), 200);
    assert!(!is_member(&world));
    let ending = world.watch.oracle.ending(run).expect("it has ended");
    assert_eq!((ending.end, ending.reason), (FinalState::Lost, Some(Reason::NodeRemoved)));
    world.pass(30 * SECOND);
    assert!(is_member(&world));
    let body = r#"{"name":"b","schedule":"@manually","command":"true","run_on":"all"}"#;
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), body), 201);
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs/b/run"), ""), 200);
    world.pass(SECOND);
    let started = &world.machines[WORKER].launcher.started;
    assert!(started.keys().any(|of| of.group > run.group), "it runs again, and is not drained");
    world.heal();
}

/// A node with a run is drained, is restarted, and then accepts work again.
#[test]
fn a_drained_node_gets_no_new_runs_after_a_restart_and_its_present_run_continues() {
    let (mut world, run) = with_worker(30);
    let leader = world.leader().unwrap();
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/members/n4/drain"), ""), 200);
    let body = r#"{"name":"b","schedule":"* * * * * *","command":"true","run_on":"all"}"#;
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), body), 201);
    world.pass(5 * SECOND);
    world.fault(Fault::Agent(WORKER, SECOND));
    world.pass(40 * SECOND);
    let started = |world: &World| world.machines[WORKER].launcher.started.len();
    assert_eq!(started(&world), 1);
    assert_ne!(world.watch.oracle.ending(run).expect("it has ended").end, FinalState::Killed);
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/members/n4/undrain"), ""), 200);
    world.pass(3 * SECOND);
    assert!(started(&world) > 2);
    world.heal();
}

/// A job is due each second. The cluster is paused for half a minute, and loses its leader during
/// the pause, which ends with `skip`.
fn paused_over_a_failover() {
    let mut world = calm(3, 4);
    with_clock_job(&mut world);
    let leader = world.leader().unwrap();
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/pause"), r#"{"note":"x"}"#), 200);
    let before = world.watch.oracle.counts;
    assert!(before.claims >= 3);
    world.fault(Fault::Machine(leader, 10 * SECOND));
    world.pass(30 * SECOND);
    let other = world.leader().expect("another leads");
    assert_eq!(ask(&mut world, other, (Method::Get, "/ready"), ""), 200);
    assert_eq!(ask(&mut world, other, (Method::Post, "/v1/jobs/a/run"), ""), 409);
    assert_eq!(world.watch.oracle.counts.claims, before.claims, "nothing is fired");
    assert_eq!(ask(&mut world, other, (Method::Post, "/v1/unpause?skip"), ""), 200);
    world.pass(4 * SECOND);
    let after = world.watch.oracle.counts;
    let fired = after.claims - before.claims;
    assert!((4..=6).contains(&fired), "{fired} fires in 5 s");
    assert_eq!(after.skips, before.skips, "no due time is skipped");
    world.heal();
}

#[test]
fn a_pause_survives_a_change_of_leader_and_can_skip_its_due_times() {
    paused_over_a_failover();
}

#[test]
fn a_pause_whose_skipped_due_times_are_caught_up_is_detected() {
    let _making = Injection::new(Some(InjectedFault::PauseIsOwed));
    assert!(std::panic::catch_unwind(paused_over_a_failover).is_err());
}

/// A second job runs after the success of a first one. The leader dies at four moments: when the
/// success is being recorded, after that, after the second job is claimed, and after it has
/// started on all nodes. The second job runs exactly once.
fn a_leader_dies_between_parent_and_child() {
    type Step = (&'static str, fn(&World, usize) -> bool);
    let steps: [Step; 4] = [
        ("kept", an_end_is_kept),
        ("succeeded", |world, _| world.watch.oracle.counts.ends >= 1),
        ("claimed", |world, _| world.watch.oracle.counts.chained >= 1),
        ("started", |world, _| world.watch.spawns > 3),
    ];
    for (what, reached) in steps {
        let mut world = calm(3, 7);
        let leader = world.leader().unwrap();
        let other = follower(&world);
        with_job(&mut world, "1", Duration::from_millis(500));
        world.machines.iter_mut().for_each(|machine| machine.launcher.fails = Some(false));
        let child = r#"{"name":"b","parent_job":"a","command":"true","run_on":"all"}"#;
        assert_eq!(ask(&mut world, other, (Method::Post, "/v1/jobs"), child), 201, "{what}");
        let claims = world.watch.oracle.counts.claims;
        world.intent(other, (Method::Post, "/v1/jobs/a/run"), "");
        world.run_to(what, |world| reached(world, leader));
        world.fault(Fault::Machine(leader, 15 * SECOND));
        world.pass(40 * SECOND);
        assert_eq!(world.watch.oracle.counts.chained, 1, "{what}");
        assert_eq!(world.watch.oracle.counts.claims, claims + 2, "{what}");
        assert_eq!(world.watch.oracle.owes_chained(), None, "{what}");
        let b = world.watch.oracle.state.job_named("b").expect("it is there");
        let group = b.executions().next().expect("it has run").group;
        for machine in &world.machines {
            let run = RunId { group, node: machine.id, attempt: 1 };
            assert!(machine.launcher.started.contains_key(&run), "{what}: {run}");
        }
        world.heal();
    }
}

#[test]
fn a_child_survives_the_leader_that_claims_it() {
    a_leader_dies_between_parent_and_child();
}

#[test]
fn a_child_that_is_lost_with_its_leader_is_detected() {
    let _making = Injection::new(Some(InjectedFault::ChildLostOnFailover));
    assert!(std::panic::catch_unwind(a_leader_dies_between_parent_and_child).is_err());
}

/// A node with a run dies permanently. The job allows the run to be repeated, so another node does
/// that.
#[test]
fn a_run_that_is_lost_with_its_node_is_repeated_on_another_one_if_the_job_allows_it() {
    let mut world = calm(3, 3);
    let how = r#""any","retries":1,"idempotent":true,"timeout":"1s""#;
    with_job(&mut world, how, Duration::from_secs(2));
    let who = world.intent(0, (Method::Post, "/v1/jobs/a/run"), "");
    world.run_to("its process", |world| world.watch.spawns == 1);
    let group = world.watch.oracle.effects[&who][0];
    let started = |machine: &Machine| machine.launcher.started.keys().any(|of| of.group == group);
    let one = world.machines.iter().position(started).unwrap();
    world.fault(Fault::Machine(one, 600 * SECOND));
    world.pass(500 * SECOND);
    assert_eq!(world.watch.spawns, 2, "it is repeated once");
    let others = world.machines.iter().filter(|machine| started(machine)).count();
    assert_eq!(others, 2, "on another node");
    world.heal();
}

/// A leader is paused for a minute. It sends its waiting messages when another node already leads.
#[test]
fn a_leader_that_wakes_after_a_minute_orders_nothing() {
    for seed in 0..4 {
        let mut world = calm(3, seed);
        let job = r#"{"name":"a","schedule":"* * * * * *","command":"true","run_on":"all"}"#;
        assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), job), 201);
        world.pass(3 * SECOND + seed * 137 * MS);
        let leader = world.leader().unwrap();
        world.fault(Fault::Pause(leader, 60 * SECOND));
        world.pass(70 * SECOND);
        assert_ne!(world.leader(), Some(leader), "another leads");
        world.heal();
    }
}

/// In each new session, the leader repeats the order of a run that has a timeout.
fn ordered_twice() {
    let mut world = calm(3, 5);
    with_job(&mut world, r#""all","timeout":"1m""#, Duration::from_secs(20));
    let leader = world.leader().unwrap();
    let other = follower(&world);
    let run = run_manually(&mut world, other);
    for _ in 0..2 {
        world.pass(5 * SECOND);
        world.input(leader, Input::PeerDisconnected(run.node));
    }
    world.pass(30 * SECOND);
    assert!(world.machines[other].launcher.started.contains_key(&run));
    world.heal();
}

#[test]
fn a_run_that_is_ordered_twice_is_accepted_once() {
    ordered_twice();
}

#[test]
fn a_run_that_is_accepted_twice_is_detected() {
    let _making = Injection::new(Some(InjectedFault::NoWorkerDedup));
    assert!(std::panic::catch_unwind(ordered_twice).is_err());
}

/// Only the disk of the leader is full. Jobs continue to run.
#[test]
fn a_leader_with_a_full_disk_lets_another_lead() {
    let mut world = calm(3, 2);
    with_clock_job(&mut world);
    let leader = world.leader().unwrap();
    world.fault(Fault::Room(leader, DiskSpace::Full));
    world.pass(3 * SECOND);
    assert!(world.leader().is_some_and(|at| at != leader));
    let before = world.watch.spawns;
    world.pass(20 * SECOND);
    // Runs on the node with the full disk have to wait.
    assert!(world.watch.spawns > before + 5, "{} of 20", world.watch.spawns - before);
    world.heal();
}

/// A node restarts from a snapshot that was made while a run was open, and still knows the run.
fn a_snapshot_with_an_open_run() {
    let mut world = World::of(Crew::of(1), Plan::calm(0), Rng::new(1)).without_clients();
    world.snapshot_bytes = 1;
    world.pass(5 * SECOND);
    with_job(&mut world, r#""all""#, Duration::from_mins(1));
    let run = run_manually(&mut world, 0);
    for note in 0..40 {
        let body = format!(r#"{{"note":"{note}"}}"#);
        assert_eq!(ask(&mut world, 0, (Method::Patch, "/v1/jobs/a"), &body), 201);
    }
    assert!(world.machines[0].disk.snapshot_at() > run.group);
    world.fault(Fault::Agent(0, SECOND));
    world.pass(5 * SECOND);
    let node = world.machines[0].node.as_ref().expect("it is back");
    assert!(node.state().open_run(run).is_some());
    world.heal();
}

#[test]
fn an_open_run_survives_a_snapshot() {
    a_snapshot_with_an_open_run();
}

#[test]
fn a_snapshot_without_open_runs_is_detected() {
    let _making = Injection::new(Some(InjectedFault::SnapshotWithoutOpenRuns));
    assert!(std::panic::catch_unwind(a_snapshot_with_an_open_run).is_err());
}

/// The new leader can commit nothing until its only follower has the whole snapshot.
#[test]
fn a_majority_forms_with_a_server_that_needs_a_snapshot() {
    let mut world = World::of(Crew::of(3), Plan::calm(0), Rng::new(1)).without_clients();
    world.snapshot_bytes = 1;
    world.pass(5 * SECOND);
    let leader = world.leader().expect("there is a leader");
    let behind = follower(&world);
    world.fault(Fault::Machine(behind, 600 * SECOND));
    // The snapshot must have several parts.
    let command = format!("echo {}", "x".repeat(3_000));
    for number in 0..100 {
        let job = format!(r#"{{"name":"j{number}","schedule":"@manually","command":"{command}"}}"#);
        assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), &job), 201);
    }
    world.fault(Fault::Machine(leader, 3_600 * SECOND));
    world.pass(10 * SECOND);
    assert_eq!(world.leader(), None);
    world.pass(600 * SECOND);
    assert!(world.leader().is_some(), "two of three servers have no leader");
    assert_eq!(ask(&mut world, behind, (Method::Delete, "/v1/jobs/j99"), ""), 200);
    world.heal();
}

/// The committed voters.
fn voters(world: &World) -> Vec<u32> {
    world.watch.oracle.state.servers().voters.iter().map(|node| node.get()).collect()
}

fn leads(world: &World, at: usize) -> bool {
    world.leader() == Some(at)
}

/// A cluster of one node grows to three, and its voters are then replaced, while a job runs each
/// second. Each leader is removed in turn. No due time is late, because each leader hands over and
/// no election timeout is needed.
#[test]
fn voters_come_and_go_while_jobs_fire() {
    let mut world = calm_with(Crew { voters: 1, spares: 2, workers: 1 }, 7);
    for machine in &mut world.machines {
        (machine.launcher.lasts, machine.running_max) = (Some(Duration::from_millis(100)), 100);
    }
    let job = r#"{"name":"a","schedule":"* * * * * *","command":"true","run_on":"all"}"#;
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), job), 201);
    assert_eq!(world.watch.oracle.state.servers().learners.len(), 2, "they learn");
    assert_eq!(ask(&mut world, 3, (Method::Get, "/v1/jobs"), ""), 503, "a worker has none");
    let add = r#"{"add":["n2","n3"]}"#;
    assert_eq!(ask(&mut world, 1, (Method::Post, "/v1/voters"), add), 200);
    world.run_to("three voters", |world| voters(world) == [1, 2, 3]);
    assert_eq!(ask(&mut world, 1, (Method::Post, "/v1/voters"), add), 200, "it is so already");
    let to = r#"{"to":"n2"}"#;
    assert_eq!(ask(&mut world, 2, (Method::Post, "/v1/voters/transfer"), to), 200);
    assert!(leads(&world, 1));
    assert_eq!(ask(&mut world, 2, (Method::Delete, "/v1/voters/n2"), ""), 200);
    assert!(world.leader().is_some_and(|at| at != 1), "a leaving leader hands over first");
    world.run_to("two voters", |world| voters(world) == [1, 3]);
    world.run_to("another leader", |world| world.leader().is_some_and(|at| at != 1));
    // The node that gets the request may not know the new leader yet.
    world.pass(SECOND);
    let replace = r#"{"old":"n1","new":"n2"}"#;
    assert_eq!(ask(&mut world, 1, (Method::Post, "/v1/voters/replace"), replace), 200);
    world.run_to("others", |world| voters(world) == [2, 3]);
    world.pass(5 * SECOND);
    for machine in &world.machines {
        let count = machine.launcher.started.len();
        assert!(count > 5, "{} runs it {count} times", machine.id);
    }
    world.heal();
}

/// A leader that leaves or stops hands over first. The next one leads long before an election
/// timeout.
#[test]
fn a_leaving_or_stopping_leader_hands_over_first() {
    for leaves in [true, false] {
        for seed in 0..4 {
            let mut world = calm(3, seed);
            let leader = world.leader().unwrap();
            let fault = if leaves { Fault::Leave } else { Fault::Stop };
            world.fault(fault(leader, 30 * SECOND));
            world.pass(SECOND / 2);
            let next = world.leader().expect("another leads at once");
            assert_ne!(next, leader);
            assert!(world.machines[leader].node.is_none(), "it has ended");
            let member = world.watch.oracle.state.member(world.machines[leader].id);
            let has_left = member.is_some_and(|member| member.state == MemberState::Left);
            assert_eq!(has_left, leaves);
            world.heal();
        }
    }
}

/// A leader is paused and unreachable while the others elect a new leader, which makes a change.
/// The old leader gets a read when it continues and still considers itself leader.
fn read_of_a_leader_that_was() {
    let mut world = calm(3, 2);
    let leader = world.leader().unwrap();
    let other = follower(&world);
    world.fault(Fault::Part(BTreeSet::from([leader]), 20 * SECOND));
    world.fault(Fault::Pause(leader, 8 * SECOND));
    world.pass(6 * SECOND);
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    assert_eq!(ask(&mut world, other, (Method::Post, "/v1/jobs"), job), 201);
    let wakes = world.machines[leader].paused_until;
    world.run_until(wakes - 1);
    world.t = wakes;
    let who = world.intent(leader, (Method::Get, "/v1/jobs?consistent"), "");
    world.pass(5 * SECOND);
    assert_eq!(world.wishes[&who], 503, "it can't say");
    world.pass(15 * SECOND);
    for at in 0..3 {
        assert_eq!(ask(&mut world, at, (Method::Get, "/v1/jobs/a?consistent"), ""), 200);
    }
    world.heal();
}

#[test]
fn a_consistent_read_sees_the_changes_of_another_leader() {
    read_of_a_leader_that_was();
}

#[test]
fn a_read_that_is_served_without_a_majority_is_detected() {
    let _making = Injection::new(Some(InjectedFault::ReadWithoutRound));
    assert!(std::panic::catch_unwind(read_of_a_leader_that_was).is_err());
}

/// The clock of the leader or of another node is wrong by seconds or by years. Due times are
/// decided on time, by a leader with a correct clock. No mark moves back, and no job runs early.
#[test]
fn a_single_wrong_clock_causes_no_early_and_no_late_runs() {
    let hour = 3_600_000;
    let years = 365 * 24 * hour;
    let wrong = [
        (3_000, "3 s ahead"),
        (hour, "1 h ahead"),
        (-hour, "1 h behind"),
        (-4 * hour, "4 h behind"),
        (-56 * years, "in 1970"),
        (14 * years, "in 2040"),
    ];
    let mut transcript = Some(Vec::new());
    for ((offset, how), of_leader) in wrong.into_iter().flat_map(|how| [(how, true), (how, false)])
    {
        let of = if of_leader { "the leader" } else { "a follower" };
        let what = format!("the clock of {of} is {how}");
        let mut world = calm(3, 4);
        with_clock_job(&mut world);
        let leader = world.leader().unwrap();
        let wrong = if of_leader { leader } else { follower(&world) };
        world.machines[wrong].clock.offset = offset;
        world.input(wrong, Input::ClockSet);
        transcript::remark(&mut transcript, &what);
        tell_fires(&mut world, &mut transcript);
        let off = offset.abs() > 5_000;
        assert_eq!(world.leader() != Some(leader), of_leader && off, "{what}");
        let right = (0..3).find(|&at| at != wrong).unwrap();
        let true_now = world.now(right).wall;
        let state = &world.watch.oracle.state;
        assert_eq!(state.clock_era(), 0, "{what}");
        let job = state.job_named("a").unwrap();
        let behind = true_now.ms_since(job.decided_until.wall());
        assert!((-1_001..3_000).contains(&behind), "{what}: {behind} ms behind");
        world.machines[wrong].clock.offset = 0;
        world.input(wrong, Input::ClockSet);
        world.pass(5 * SECOND);
        if of_leader {
            world.heal();
        }
    }
    for (offset, how) in wrong {
        let mut world = calm(1, 4);
        with_clock_job(&mut world);
        world.watch.corrects = true;
        world.machines[0].clock.offset = offset;
        world.input(0, Input::ClockSet);
        transcript::remark(&mut transcript, &format!("the clock of a single node is {how}"));
        tell_fires(&mut world, &mut transcript);
        assert_eq!(world.watch.oracle.state.clock_era(), u32::from(offset < 0), "{how}");
    }
    transcript::check("28-clocks-that-are-wrong", transcript);
}

/// Runs the simulation for fifteen seconds. Adds the leader and the fires of each five seconds to
/// the transcript.
fn tell_fires(world: &mut World, transcript: &mut Transcript) {
    let began = world.t;
    for _ in 0..3 {
        let counts = world.watch.oracle.counts;
        world.pass(5 * SECOND);
        let now = world.watch.oracle.counts;
        let leader = world.leader().map_or("nobody".into(), |at| world.machines[at].id.to_string());
        let claims = now.claims - counts.claims;
        let skips = now.skips - counts.skips;
        let corrected =
            if now.corrections > counts.corrections { ", marks are lowered" } else { "" };
        let line = format!("{leader} leads; {claims} fires, {skips} skips{corrected}");
        transcript::add(transcript, world.t - began, &line);
    }
}

/// A thousand jobs are due at midnight. Half a second later, there is a new leader, which has no
/// sessions yet.
#[test]
fn a_thousand_jobs_are_due_when_a_new_leader_has_no_session_yet() {
    let jobs: Vec<String> = (0..1_000)
        .map(|job| {
            format!(r#"{{"name":"j{job}","schedule":"@daily","command":"true","run_on":"any"}}"#)
        })
        .collect();
    let mut world = World::of(Crew::of(3), Plan::calm(0), Rng::new(6)).without_clients();
    let dies = 20 * SECOND;
    let midnight = 20_930 * MS;
    for machine in &mut world.machines {
        machine.clock.offset = 24 * 3_600_000 - (midnight / MS) as i64;
        (machine.launcher.lasts, machine.running_max) = (Some(Duration::from_millis(100)), 1_000);
    }
    world.pass(5 * SECOND);
    let leader = world.leader().unwrap();
    let body = format!("[{}]", jobs.join(","));
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/restore"), &body), 200);
    world.run_until(dies);
    let mut transcript = Some(Vec::new());
    transcript::remark(
        &mut transcript,
        "the leader dies before midnight; times are those after it",
    );
    world.fault(Fault::Machine(leader, 60 * SECOND));
    world.run_to("another", |world| world.leader().is_some());
    let since = world.t - midnight;
    assert!(since < SECOND, "it leads soon after midnight");
    let next = world.machines[world.leader().unwrap()].id;
    transcript::add(&mut transcript, since, &format!("{next} leads, and nobody has a session"));
    for ms in [600, 800, 1_000, 1_500, 2_000, 3_000, 5_000, 20_000] {
        world.run_until((midnight + ms * MS).max(world.t));
        let counts = world.watch.oracle.counts;
        let line = format!("{} are to run, {} have ended", counts.claims, counts.ends);
        transcript::add(&mut transcript, ms * MS, &line);
    }
    let counts = world.watch.oracle.counts;
    assert_eq!((counts.claims, counts.skips, counts.missed, counts.lost), (1_000, 0, 0, 0));
    transcript::check("27-a-thousand-jobs-and-no-session", transcript);
}

/// All clocks are set back by four hours. This counts as a correction, and jobs continue to run.
#[test]
fn clocks_that_are_all_set_back_are_corrected() {
    let mut world = calm(3, 4);
    with_clock_job(&mut world);
    world.watch.corrects = true;
    for machine in &mut world.machines[..3] {
        machine.clock.offset = -4 * 3_600_000;
    }
    for at in 0..3 {
        world.input(at, Input::ClockSet);
    }
    let before = world.watch.spawns;
    world.pass(30 * SECOND);
    assert_eq!(world.watch.oracle.state.clock_era(), 1);
    assert!(world.watch.spawns > before + 5);
}

/// A leader whose system loses the time zone of a job lets the only voter lead that still has it.
/// If no voter has it, the leadership goes round once.
#[test]
fn a_voter_with_the_time_zones_of_all_jobs_leads() {
    let zones = |names: &[&str]| -> Box<dyn Zones> {
        let zones = names.iter().map(|&name| (name.to_owned(), Zone::utc()));
        Box::new(zones.collect::<BTreeMap<_, _>>())
    };
    let mut world = calm(3, 5);
    let set = |world: &mut World, at: usize, names: &[&str]| {
        world.machines[at].node.as_mut().expect("it runs").local.zones = zones(names);
        world.input(at, Input::ZonesChanged);
    };
    (0..3).for_each(|at| set(&mut world, at, &["UTC", "Mars/Base"]));
    let job = r#"{"name":"a","schedule":"* * * * * *","timezone":"Mars/Base","command":"true"}"#;
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), job), 201);
    let leader = world.leader().unwrap();
    let last = (0..3).rfind(|&at| at != leader).unwrap();
    (0..3).filter(|&at| at != last).for_each(|at| set(&mut world, at, &["UTC"]));
    world.pass(5 * SECOND);
    assert_eq!(world.leader(), Some(last));
    let before = world.watch.spawns;
    world.pass(10 * SECOND);
    assert!(world.watch.spawns > before + 20, "{} of 30", world.watch.spawns - before);
    set(&mut world, last, &["UTC"]);
    world.pass(10 * SECOND);
    let epoch = world.watch.oracle.state.epoch();
    world.pass(60 * SECOND);
    assert_eq!(world.watch.oracle.state.epoch(), epoch);
}

/// A job that fires each second, in a world whose clocks are set.
fn with_clock_job(world: &mut World) {
    world.watch.steps = true;
    for machine in &mut world.machines {
        (machine.launcher.lasts, machine.running_max) = (Some(Duration::from_millis(100)), 100);
    }
    let job = r#"{"name":"a","schedule":"* * * * * *","command":"true","run_on":"any"}"#;
    assert_eq!(ask(world, 0, (Method::Post, "/v1/jobs"), job), 201);
    world.pass(3 * SECOND);
}

/// Orders are delayed until there is another leader and it has given up their runs.
fn late_orders(seed: u64) {
    let mut world = calm(3, seed);
    let leader = world.leader().unwrap();
    let job = r#"{"name":"a","schedule":"@manually","command":"true","run_on":"all",
                  "start_deadline":"1s","catchup":"skip"}"#;
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), job), 201);
    let run = run_manually(&mut world, leader);
    let others: Vec<usize> = (0..3).filter(|&at| at != leader).collect();
    for &other in &others {
        world.fault(Fault::OneWay(leader, other, 5 * SECOND));
    }
    world.fault(Fault::Pause(leader, 12 * SECOND));
    world.pass(15 * SECOND);
    for &other in &others {
        let run = RunId { node: world.machines[other].id, ..run };
        let ending = world.watch.oracle.ending(run).expect("another leader has given it up");
        assert_eq!(ending.end, FinalState::Missed);
    }
    world.pass(20 * SECOND);
    world.heal();
}

#[test]
fn an_order_of_a_former_leader_starts_nothing() {
    (0..12).for_each(late_orders);
}

#[test]
fn an_accepted_order_of_a_lower_epoch_is_detected() {
    let _making = Injection::new(Some(InjectedFault::LowEpochObeyed));
    let is_seen = |seed| std::panic::catch_unwind(|| late_orders(seed)).is_err();
    assert!((0..12).any(is_seen));
}

/// A worker with a run dies, and another worker registers with the same name. The first one keeps
/// its name until it has been silent for a minute. Then the second one gets the name, and the run
/// is lost. The first one is refused after that. Under a new leader, which ends no session at
/// first, this took three minutes.
#[test]
fn another_node_gets_the_name_of_one_that_was_silent_for_a_minute() {
    // While the session is open, a later run is ordered, and may have started.
    for (age, later_end) in [(0, FinalState::Lost), (120 * SECOND, FinalState::Missed)] {
        a_name_is_given_away_in_a_leadership_of(age, later_end);
    }
}

fn a_name_is_given_away_in_a_leadership_of(age: u64, later_end: FinalState) {
    let mut world = calm_with(Crew { voters: 3, spares: 0, workers: 2 }, 9);
    with_job(&mut world, r#""all""#, Duration::from_secs(1_000));
    let old = 3;
    let new = 4;
    world.fault(Fault::Agent(new, NEVER - world.t));
    world.machines[new].name = world.machines[old].name.clone();
    world.pass(age);
    let run = run_manually(&mut world, 0);
    let run = RunId { node: world.machines[old].id, ..run };
    world.run_to("its process", |world| world.machines[old].launcher.started.contains_key(&run));
    world.fault(Fault::Machine(old, NEVER / 2));
    world.machines[new].agent_at = world.t;
    let holds = |world: &World, at: usize| {
        let member = world.watch.oracle.state.member(world.machines[at].id);
        let name = member.filter(|member| member.state == MemberState::Registered);
        name.is_some_and(|member| member.name == "n4")
    };
    world.pass(55 * SECOND);
    assert!(holds(&world, old) && !holds(&world, new), "it might come back");
    assert!(!world.watch.oracle.has_ended(run));
    let allow = r#"{"concurrency":"allow","start_deadline":"1h"}"#;
    assert_eq!(ask(&mut world, 0, (Method::Patch, "/v1/jobs/a"), allow), 201);
    let later = RunId { node: run.node, ..run_manually(&mut world, 0) };
    world.pass(35 * SECOND);
    assert!(holds(&world, new) && !holds(&world, old), "it is given away");
    let job = world.watch.oracle.state.job_named("a").unwrap();
    for (run, end) in [(run, FinalState::Lost), (later, later_end)] {
        let state = job.execution(run).expect("it is kept").run.state;
        assert!(matches!(state, RunState::Ended(ending) if ending.end == end), "{state:?}");
    }
    assert_eq!(world.watch.oracle.state.open_run(run), None);
    world.machines[old].agent_at = world.t;
    world.machines[old].launcher_at = world.t;
    world.pass(30 * SECOND);
    assert!(holds(&world, new) && !holds(&world, old), "it stays so");
    let refused = world.notes["the leader rejects this node"];
    assert_eq!(refused, 2, "each refused node gets the reason often, and logs it once");
}

/// Three servers. One of them can't read newer schemas than this version writes.
fn with_an_older_server() {
    let mut world = calm(3, 6);
    for at in [0, 1] {
        world.machines[at].schema = SCHEMA + 1;
        world.fault(Fault::Agent(at, SECOND));
        world.pass(10 * SECOND);
    }
    with_clock_job(&mut world);
    let spawns = world.watch.spawns;
    // Each server leads once.
    for to in 0..3 {
        world.fault(Fault::Transfer(to));
        world.pass(10 * SECOND);
        assert_eq!(world.leader(), Some(to));
    }
    assert_eq!(world.watch.oracle.state.schema(), SCHEMA);
    assert!(world.watch.spawns > spawns + 20);
    world.heal();
}

#[test]
fn a_leader_writes_only_what_an_older_server_can_read() {
    with_an_older_server();
}

#[test]
fn a_leader_that_writes_its_newest_schema_is_detected() {
    let _making = Injection::new(Some(InjectedFault::NewestSchema));
    assert!(std::panic::catch_unwind(with_an_older_server).is_err());
}

/// The leader dies between the failure of a job and its recovery. Messages may be tried again, but
/// each is delivered once.
#[test]
fn a_failure_and_a_recovery_are_told_once_whoever_leads() {
    for seed in 0..4 {
        let mut world = calm(3, seed);
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        for at in 0..3 {
            // The agent reads its settings when it starts.
            world.fault(Fault::Agent(at, SECOND));
            world.pass(10 * SECOND);
        }
        with_job(&mut world, r#""any""#, Duration::from_secs(1));
        for fails in [true, false] {
            world.machines.iter_mut().for_each(|machine| machine.launcher.fails = Some(fails));
            let other = follower(&world);
            run_manually(&mut world, other);
            world.pass(60 * SECOND);
            let leader = world.leader().expect("there is a leader");
            world.fault(Fault::Machine(leader, 20 * SECOND));
            world.pass(60 * SECOND);
        }
        let delivered = world.machines.iter().flat_map(|machine| &machine.launcher.delivered);
        let mut first: Vec<u64> = delivered.map(|run| run.group.0 & u64::from(u32::MAX)).collect();
        first.sort_unstable();
        assert_eq!(first, [1, 2], "seed {seed}");
        world.heal();
    }
}
