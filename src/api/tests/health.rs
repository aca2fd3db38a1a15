//! Tests of what the API says about nodes that do not respond, and about the jobs that they block.

use bellwether_scheduler::store::Inputs;
use serde_json::{Value, json};

use bellwether_scheduler::run::session::{SessionBody, SessionMessage};
use bellwether_scheduler::store::Reason;

use super::*;

#[test]
fn only_voters_that_respond_count_for_the_redundancy() {
    for (voters, responding, has_leader, tolerates, warnings) in [
        (1, 1, true, 0, &[][..]),
        (2, 2, true, 0, &[]),
        (3, 3, true, 1, &[]),
        (3, 2, true, 0, &["node_failed", "redundancy_lost"]),
        (4, 3, true, 0, &["node_failed", "redundancy_lost"]),
        (5, 5, true, 2, &[]),
        (5, 4, true, 1, &["node_failed"]),
        (3, 1, false, 0, &["node_failed"]),
        (3, 3, false, 0, &[]),
    ] {
        let mut world = World::new();
        let what = format!("{responding} of {voters}, {has_leader}");
        for number in 2..=voters {
            world.apply(Record::Node(member(number, &format!("n{number}"))));
            // Gossip has not noticed anything yet.
            world.live.insert(node(number));
            world.heard_until.insert(node(number), Mono(u64::from(number <= responding)));
        }
        world.apply(Record::Config(Servers::of(ClusterId(5), (1..=voters).map(node).collect())));
        world.established = has_leader;
        let list = world.body("GET /v1/voters", 200);
        assert_eq!(list["tolerates"], tolerates, "{what}");
        let alive = |voter: &&Value| voter["statusText"] == "alive";
        let found = list["voters"].as_array().unwrap().iter().filter(alive).count();
        assert_eq!(found, responding as usize, "{what}");
        assert_eq!(world.body("GET /ready", 200)["warnings"], json!(warnings), "{what}");
    }
}

/// The leader `n1`, and the worker `w1`, which has been silent for a minute.
fn with_a_dead_worker() -> World {
    let mut world = World::new();
    world.apply(Record::Node(Member { server: false, ..member(2, "w1") }));
    world.now.mono = Mono(60_000_000_000);
    world
}

#[test]
fn only_a_caller_with_a_role_learns_which_nodes_have_failed() {
    let mut world = with_a_dead_worker();
    world.peer.origin = CallerOrigin::UnixSocket;
    world.talk(&[("GET /ready", "200 | ~ node_failed | ~ w1 does not respond | ! redundancy")]);
    for number in 3..=9 {
        world.apply(Record::Node(member(number, &format!("w{}", number - 1))));
    }
    world.talk(&[("GET /ready", "200 | ~ w1, w2, w3, w4, w5 and 3 more do not respond")]);
    world.peer = peer(None);
    world.talk(&[("GET /ready", "200 | ~ a node does not respond | ! w1")]);
}

#[test]
fn the_absence_of_a_node_counts_from_its_last_message() {
    let mut world = with_a_dead_worker();
    let body = SessionBody::Greeting(Box::new(member(2, "w1")));
    let greeting = SessionMessage { epoch: Epoch(0), session: 5, number: 0, body };
    world.sessions.receive(node(2), greeting, world.now.mono);
    assert!(world.sessions.welcome(node(2), world.now.mono).is_some());
    world.dispatch.session_began(&world.state, node(2), world.now);
    world.now.mono = Mono(69_000_000_000);
    world.sessions.end(node(2), None);
    world.dispatch.session_ended(node(2), world.now);
    world.talk(&[(
        "DELETE /v1/members/w1",
        "409 | ~ for only 9 s and may return; try again in 1 s",
    )]);
    world.now.mono = Mono(70_000_000_000);
    world.talk(&[("DELETE /v1/members/w1", "200")]);
}

#[test]
fn a_disabled_job_warns_of_a_run_that_waits_for_its_node() {
    for (node, wanted) in [(1, "200 | ! may still start"), (2, "200 | ~ may still start")] {
        let mut world = with_a_dead_worker();
        world.body(&put("a", r#""run_on":"any""#), 201);
        claim(&mut world, "a", &[node]);
        world.talk(&[("POST /v1/jobs/a/disable", wanted)]);
    }
}

#[test]
fn a_voter_whose_name_a_new_server_has_is_to_be_replaced() {
    let mut world = World::new();
    world.apply(Record::Node(Member { state: MemberState::Left, ..member(2, "s") }));
    world.apply(Record::Node(member(3, "s")));
    world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1), node(2)])));
    world.talk(&[("DELETE /v1/members/s", "409 | ~ bellwether voters replace s s")]);
    world.now.mono = Mono(60_000_000_000);
    world.peer.origin = CallerOrigin::UnixSocket;
    world.talk(&[("GET /ready", "200 | ~ still has its vote: bellwether voters replace s s")]);
    world.talk(&[("GET /v1/voters", "200 | ~ the new server: bellwether voters replace s s")]);
    let advice = bellwether_scheduler::run::blocked::advice(&world.state, node(2), None);
    assert!(advice.ends_with("voters replace s s"), "{advice}");
}

/// Claims a run of `name` on these nodes, and returns its group.
fn claim(world: &mut World, name: &str, nodes: &[u32]) -> u64 {
    let job = world.state.job_named(name).unwrap();
    let version = job.version;
    let job = job.id;
    let targets = nodes.iter().copied().map(node).collect();
    let due = None;
    let clock_era = 0;
    let trigger = FireTrigger::Manual;
    let parent = None;
    world.apply(Record::Claim(Claim {
        job,
        version,
        due,
        clock_era,
        trigger,
        targets,
        parent,
        inputs: Inputs::default(),
    }));
    world.state.applied().0
}

/// The blocked jobs in the summary. `why` must say the same about each of `jobs`.
#[track_caller]
fn blocked(world: &mut World, jobs: &[&str]) -> Vec<String> {
    let summary = world.body("GET /v1/summary", 200);
    let listed = summary["blocked"].as_array().unwrap();
    assert_eq!(summary["blocked_jobs"], listed.len());
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut lines = Vec::new();
    for name in jobs {
        let why = world.body(&format!("GET /v1/jobs/{name}/why"), 200);
        let Some(job) = listed.iter().find(|job| job["job_name"] == *name) else {
            assert!(!text(&why["text"]).contains("blocked"), "{why}");
            continue;
        };
        let reason = text(&job["reason"]);
        let advice = text(&job["advice"]);
        let explanation = text(&why["text"]);
        let (before, _) =
            explanation.split_once(&format!("The job is blocked: {reason}.")).unwrap();
        assert!(
            before.is_empty() || before.starts_with("It has not run for the due time"),
            "{why}"
        );
        assert_eq!((&why["advice"], &job["node_name"]), (&job["advice"], &json!("w1")));
        lines.push(format!("{name}: {reason}. {advice}"));
    }
    lines
}

#[test]
fn a_leader_that_is_cut_off_gives_no_advice_about_other_nodes() {
    let mut world = with_a_dead_worker();
    world.body(&put("a", r#""run_on":"any","concurrency":"forbid""#), 201);
    claim(&mut world, "a", &[2]);
    let paths = ["GET /v1/summary", "GET /v1/jobs/a/why", "GET /v1/jobs/a?fields=states"];
    world.talk(&paths.map(|path| (path, "200 | ~ --forget")));
    for number in [3, 4] {
        world.apply(Record::Node(member(number, &format!("n{number}"))));
    }
    world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1), node(3), node(4)])));
    world.talk(&paths.map(|path| (path, "200 | ! --forget | ! node remove")));
}

#[test]
fn a_run_that_was_given_up_names_who_did_that() {
    let mut world = with_a_dead_worker();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("a", r#""run_on":"any""#), 201);
    let run = format!("/v1/jobs/a/executions/{}-w1-1", claim(&mut world, "a", &[2]));
    let run_id = RunId { group: world.state.applied(), node: node(2), attempt: 1 };
    let ending = Ending::decided(FinalState::Lost, Reason::Forgotten, world.now.wall);
    world.apply(Record::Finished(Finished { run: run_id, ending, tail: Vec::new() }));
    world.talk(&[(&format!("GET {run}"), "200 | ~ test gave it up, because w1 did not respond")]);
}

const CHILD: &str = "POST /v1/jobs\n\n{\"name\":\"b\",\"parent_job\":\"a\",\"command\":\"true\"}";

#[test]
fn a_job_that_a_dead_node_blocks_names_the_node_and_the_remedy() {
    let own = "a: run 6-w1-1 is open on w1, which does not respond.";
    let child = "b: the parent job a waits for w1, which does not respond.";
    let repair = "Run bellwether status on w1. If it will neither return nor be rebuilt:";
    let both = "bellwether kill 6-w1-1 --forget, or bellwether node remove w1";
    let remove = "bellwether node remove w1";
    for (run_on, concurrency, nodes, wanted, advice) in [
        ("any", "forbid", &[2][..], &[own, child][..], both),
        ("any", "queue", &[2], &[own, child], both),
        ("any", "forbid", &[1], &[], ""),
        ("any", "allow", &[2], &[child], both),
        ("all", "forbid", &[1, 2], &[child], remove),
        ("all", "forbid", &[2], &[own, child], remove),
    ] {
        let mut world = with_a_dead_worker();
        let keys = format!(r#""run_on":"{run_on}","concurrency":"{concurrency}""#);
        world.talk(&[(&put("a", &keys), "201"), (CHILD, "201")]);
        assert_eq!(claim(&mut world, "a", nodes), 6);
        let wanted: Vec<String> =
            wanted.iter().map(|line| format!("{line} {repair} {advice}")).collect();
        assert_eq!(blocked(&mut world, &["a", "b"]), wanted, "{keys} on {nodes:?}");
        let remedy = if advice == both {
            "POST /v1/jobs/a/executions/6-w1-1/forget"
        } else {
            "DELETE /v1/members/w1"
        };
        world.body(remedy, 200);
        assert_eq!(blocked(&mut world, &["a", "b"]), [""; 0], "{keys} on {nodes:?}");
    }
}

#[test]
fn a_job_is_blocked_if_all_holders_of_its_lock_are_on_a_dead_node() {
    let wanted = "b: its lock db is held on w1, which does not respond. Run bellwether status on \
                  w1. If it will neither return nor be rebuilt: \
                  bellwether kill 7-w1-1 --forget, or bellwether node remove w1";
    for (nodes, wanted) in [(&[2][..], &[wanted][..]), (&[1], &[]), (&[1, 2], &[])] {
        let mut world = with_a_dead_worker();
        world.apply(Record::Node(member(1, "n1")));
        let keys = format!(r#""lock":"db","lock_slots":{}"#, nodes.len());
        world.talk(&[(&put("a", &keys), "201"), (&put("b", &keys), "201")]);
        claim(&mut world, "a", nodes);
        claim(&mut world, "b", &[1]);
        assert_eq!(blocked(&mut world, &["a", "b"]), wanted, "{nodes:?}");
        world.peer.set_scope(Scope::default().with_jobs("b").unwrap());
        world.talk(&[("GET /v1/jobs/b/why", "200 | ! 7-w1-1")]);
    }
}

#[test]
fn a_child_stays_blocked_when_its_parent_has_given_up_on_the_dead_node() {
    let mut world = with_a_dead_worker();
    world.talk(&[(&put("a", r#""run_on":"all""#), "201"), (CHILD, "201")]);
    let group = claim(&mut world, "a", &[1, 2]);
    world.end(group, 1, FinalState::Succeeded, b"");
    let run = RunId { group: Index(group), node: node(2), attempt: 1 };
    let ending = Ending::decided(FinalState::Missed, Reason::Unreachable, world.now.wall);
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    world.now.wall = Wall(NOON.0 + 60_000);
    assert_eq!(blocked(&mut world, &["a", "b"]).len(), 1);
    let why = "200 | ~ which succeeded on n1 at 2026-06-01 12:00:01, but did not start on w1. \
               | ~ node remove w1";
    world.talk(&[("GET /v1/jobs/b/why", why), ("POST /v1/members/w1/drain", "200")]);
    assert_eq!(blocked(&mut world, &["a", "b"]), [""; 0]);
}

#[test]
fn the_summary_lists_twenty_blocked_jobs_and_counts_all() {
    let mut world = with_a_dead_worker();
    for number in 0..25 {
        let name = format!("j{number}");
        world.body(&put(&name, r#""run_on":"any","concurrency":"forbid""#), 201);
        claim(&mut world, &name, &[2]);
    }
    let summary = world.body("GET /v1/summary", 200);
    assert_eq!(summary["blocked"].as_array().map(Vec::len), Some(20));
    assert_eq!(summary["blocked_jobs"], 25);
}

#[test]
fn a_server_without_a_leader_says_when_it_last_knew_of_each_node() {
    let second = |at: u64| Mono(at * 1_000_000_000);
    // Whether the leader has recorded a silence, when the node and a leader were last heard.
    for (is_recorded, heard, with_leader, wanted) in [
        (false, None, None, None),
        (false, None, Some(40), Some("11:59:40")),
        (false, Some(50), Some(40), Some("11:59:50")),
        (true, None, Some(40), Some("11:59:10")),
        (true, Some(50), Some(40), Some("11:59:50")),
    ] {
        let mut world = with_a_dead_worker();
        world.apply(Record::Node(member(1, "n1")));
        if is_recorded {
            let cause = store::Impairment::NoResponse;
            let condition = Some(store::Condition { cause, since: Wall(NOON.0 - 50_000) });
            world.apply(Record::Condition { node: node(2), condition });
        }
        world.established = false;
        world.last_heard.servers.extend(heard.map(|at| (node(2), second(at))));
        world.last_heard.with_leader = with_leader.map(second);
        let found = &world.body("GET /v1/members", 200)[1]["last_seen"];
        assert_eq!(*found, json!(wanted.map(|time| format!("2026-06-01T{time}Z"))));
    }
}

#[test]
fn a_worker_without_gossip_still_names_its_leader_and_warns() {
    let world = World::new();
    let servers = [(node(7), "s1".to_owned())];
    let body = |view: &ApiView<'_>, text| match handle(view.clone(), &request(text), &world.peer) {
        ApiAction::Now(Response { body: Body::Bytes(bytes), .. }) => {
            serde_json::from_slice::<Value>(&bytes).unwrap()
        }
        other => panic!("{other:?}"),
    };
    for (live, former, warnings) in
        [(&servers[..], &[][..], json!([])), (&[], &servers, json!(["no_gossip"]))]
    {
        let view = ApiView {
            is_server: false,
            leads: None,
            leader: Some((node(7), Epoch(1))),
            live_servers: live,
            former_servers: former,
            ..world.view()
        };
        let agent = &body(&view, "GET /v1")["agent"];
        assert_eq!([&agent["leader"], &agent["servers"]], ["s1", "s1"]);
        assert_eq!(body(&view, "GET /ready")["warnings"], warnings);
    }
}
