//! Simulations of what a cluster does and says when nodes stop responding.

use serde_json::Value;

use bellwether_base::ident::{Epoch, NodeId};
use bellwether_http::Method;
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::{Record, Subject};

use super::super::disk::decode;
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::{ask, calm, calm_with};
use super::world::{Crew, World};
use crate::Input;
use crate::testing::get;

const WORKER: usize = 3;

fn with_a_worker(seed: u64) -> World {
    calm_with(Crew { voters: 3, spares: 0, workers: 1 }, seed)
}

/// How many voters respond according to the node `at`, and how many may fail.
fn voters(world: &mut World, at: usize) -> (usize, u64) {
    world.input(at, Input::Tick);
    let (_, body) = get(world.machines[at].node.as_mut().expect("it runs"), "/v1/voters");
    let list: Value = serde_json::from_str(&body).expect("JSON");
    let voters = list["voters"].as_array().expect("a list").iter();
    let alive = voters.filter(|voter| voter["statusText"] == "alive").count();
    (alive, list["tolerates"].as_u64().expect("a number"))
}

#[test]
fn the_voters_that_respond_are_counted_with_and_without_a_leader() {
    for fault in [Fault::Machine, Fault::Pause] {
        let mut world = calm(5, 1);
        let leader = world.leader().expect("there is a leader");
        assert_eq!(voters(&mut world, leader), (5, 2));
        for (failed, wanted) in [(1, (4, 1)), (2, (3, 0)), (3, (2, 0))] {
            world.fault(fault((leader + failed) % 5, 100 * SECOND));
            world.pass(if failed < 3 { 3 * SECOND } else { 8 * SECOND });
            assert_eq!(voters(&mut world, leader), wanted, "{failed} have failed");
        }
        for _ in 0..30 {
            world.pass(2 * SECOND);
            assert_eq!(voters(&mut world, leader), (2, 0), "the other survivor still counts");
        }
        world.heal();
    }
}

#[test]
fn no_run_is_ordered_on_a_node_whose_connection_has_closed() {
    for run_on in ["any", "all"] {
        let mut world = with_a_worker(2);
        let leader = world.leader().expect("a leader");
        let dead = world.machines[WORKER].id;
        world.fault(Fault::Machine(WORKER, 100 * SECOND));
        world.input(leader, Input::PeerDisconnected(dead));
        for number in 0..8 {
            let job = format!(
                r#"{{"name":"j{number}","schedule":"* * * * * *","command":"true",
                    "run_on":"{run_on}","concurrency":"forbid","start_deadline":"5s"}}"#
            );
            world.intent(leader, (Method::Post, "/v1/jobs"), &job);
        }
        world.pass(30 * SECOND);
        let state = &world.watch.oracle.state;
        assert_eq!(state.jobs().len(), 8);
        for job in state.jobs() {
            let oldest = job.executions().find(|run| run.run.node == dead && run.run.is_open());
            let age_ms = oldest.map(|run| state.newest_wall().ms_since(run.claimed));
            let limit_ms = if run_on == "all" { 7_000 } else { 0 };
            assert!(age_ms.is_none_or(|age| age < limit_ms), "{run_on}: open for {age_ms:?} ms");
        }
        world.heal();
    }
}

/// Only the leader notices the loss of the connection, and its last message does not arrive.
#[test]
fn a_node_that_lives_on_after_a_closed_connection_soon_gets_runs_again() {
    let mut world = with_a_worker(3);
    let leader = world.leader().expect("a leader");
    let id = world.machines[WORKER].id;
    let has_session = |world: &World| {
        let node = world.machines[leader].node.as_ref().expect("it runs");
        node.leader.as_ref().expect("it leads").dispatch().is_reachable(id)
    };
    world.fault(Fault::OneWay(leader, WORKER, 100 * MS));
    world.input(leader, Input::PeerDisconnected(id));
    world.fault(Fault::Break(leader, WORKER));
    assert!(!has_session(&world));
    world.pass(4 * SECOND);
    assert!(has_session(&world));
    world.heal();
}

/// The notifications about the node `at` that were decided so far.
pub(super) fn told(world: &World, at: usize) -> Vec<NotificationKind> {
    let decided = world.watch.committed.iter().flat_map(|raw| match decode(raw).record {
        Record::Notifications(changes) => changes.decided,
        _ => Vec::new(),
    });
    let subject = Subject::Node(world.machines[at].id).stored();
    decided.filter(|one| one.job == subject).map(|one| one.kind).collect()
}

#[test]
fn the_loss_of_a_node_and_its_end_are_told_once_whoever_leads() {
    use NotificationKind::{Failure, Recovery};
    for (seed, is_removed) in [(0, false), (1, true)] {
        let mut world = with_a_worker(seed);
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        for at in 0..3 {
            // The agent reads its settings when it starts.
            world.fault(Fault::Agent(at, SECOND));
            world.pass(10 * SECOND);
        }
        world.fault(Fault::Machine(WORKER, 300 * SECOND));
        world.pass(55 * SECOND);
        assert_eq!(told(&world, WORKER), []);
        world.pass(20 * SECOND);
        assert_eq!(told(&world, WORKER), [Failure]);
        world.pass(60 * SECOND);
        let leader = world.leader().expect("there is a leader");
        world.fault(Fault::Machine(leader, 20 * SECOND));
        world.pass(100 * SECOND);
        assert_eq!(told(&world, WORKER), [Failure], "under the next leader");
        if is_removed {
            let at = world.leader().expect("there is a leader");
            assert_eq!(ask(&mut world, at, (Method::Delete, "/v1/members/n4"), ""), 200);
        }
        world.pass(if is_removed { 10 * SECOND } else { 90 * SECOND });
        assert_eq!(told(&world, WORKER), [Failure, Recovery]);
        world.pass(100 * SECOND);
        assert_eq!(world.delivered(), 2, "the short absence of the leader is not told");
        world.heal();
    }
}

/// The body of the response of the node `at` to a request that it serves at once.
fn shown(world: &mut World, at: usize, path: &str) -> String {
    world.input(at, Input::Tick);
    get(world.machines[at].node.as_mut().expect("it runs"), path).1
}

#[test]
fn a_server_without_a_vote_notices_that_its_leader_has_stepped_down() {
    const SPARE: usize = 2;
    for seed in 0..4 {
        let mut world = calm_with(Crew { voters: 2, spares: 1, workers: 0 }, seed);
        world.pass(10 * SECOND);
        let missing = 1 - world.leader().expect("there is a leader");
        world.fault(Fault::Machine(missing, 100 * SECOND));
        world.pass(5 * SECOND);
        for _ in 0..10 {
            world.pass(3 * SECOND);
            assert!(shown(&mut world, SPARE, "/v1/voters").contains("tolerates"), "{seed}");
        }
        let live = [world.machines[1 - missing].id].into();
        world.input(SPARE, Input::Live(live));
        let ready = shown(&mut world, SPARE, "/ready");
        let remedy = format!("and start n{}; only", missing + 1);
        assert!(ready.contains(r#""reasons":["no_leader"]"#) && ready.contains(&remedy), "{ready}");
        let members = shown(&mut world, SPARE, "/v1/members");
        assert_eq!(members.matches("last_seen").count(), 3, "{members}");
        world.heal();
    }
}

#[test]
fn a_server_that_gets_no_journal_says_so_until_it_votes() {
    let mut world = calm_with(Crew { voters: 1, spares: 3, workers: 0 }, 1);
    let left_out = |world: &World| {
        let servers = world.watch.oracle.state.servers();
        let has_journal = |id| servers.voters.contains(id) || servers.learners.contains(id);
        world.machines.iter().position(|machine| !has_journal(&machine.id))
    };
    world.pass(20 * SECOND);
    let at = left_out(&world).expect("one is left out");
    let remedy = format!("bellwether voters add n{}", at + 1);
    for other in 0..4 {
        let ready = shown(&mut world, other, "/ready");
        let says_so = ready.contains(r#""reasons":["no_journal"]"#) && ready.contains(&remedy);
        assert!(if other == at { says_so } else { ready.contains(r#""reasons":[]"#) }, "{ready}");
    }
    assert!(shown(&mut world, 0, "/v1/voters").contains(&remedy));
    let body = format!(r#"{{"add":["n{}"]}}"#, at + 1);
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/voters"), &body), 200);
    world.pass(20 * SECOND);
    assert_eq!(left_out(&world), None);
    for at in 0..4 {
        let ready = shown(&mut world, at, "/ready");
        assert!(ready.contains(r#""reasons":[]"#), "{ready}");
    }
}

#[test]
fn a_leader_that_steps_down_does_not_name_its_predecessor() {
    for seed in 0..4 {
        let mut world = calm_with(Crew { voters: 3, spares: 0, workers: 0 }, seed);
        let first = world.leader().expect("there is a leader");
        let second = (first + 1) % 3;
        let to = format!(r#"{{"to":"n{}"}}"#, second + 1);
        assert_eq!(ask(&mut world, first, (Method::Post, "/v1/voters/transfer"), &to), 200);
        let node = world.machines[second].node.as_mut().expect("it runs");
        let me = node.local.me();
        let earlier = NodeId::new(first as u32 + 1).expect("it is not 0");
        node.peers.leader_named(me, None, (earlier, Epoch(1)), node.now.mono);
        node.step_down();
        assert_eq!(node.view().known_leader(), None);
    }
}
