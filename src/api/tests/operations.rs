//! Tests of the routes for operators: their effects and their errors.

use std::assert_matches;

use serde_json::Value;

use bellwether_scheduler::run::session::{RunReport, SessionBody, SessionMessage};
use bellwether_scheduler::store::{Inputs, Operation, Retry};

use super::*;

/// Three nodes. `n2` and `n3` have been silent for a minute. Job `a` (5) runs on all three, with
/// the fire 6.
fn world() -> World {
    let mut world = World::new();
    world.apply(Record::Node(member(2, "n2")));
    world.apply(Record::Node(member(3, "n3")));
    world.now.mono = Mono(60_000_000_000);
    let rows = [
        (&*put("a", r#""run_on":"all","retries":1"#), "201"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 6"),
    ];
    world.talk(&rows);
    world
}

#[test]
fn repeated_requests_kill_a_run_only_once() {
    let mut world = world();
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ \"state\":\"terminating\""),
        ("GET /v1/jobs/a/executions/6-n2-1", "200 | ~ \"state\":\"terminating\""),
        ("GET /v1/jobs/a/executions/6-n1-1", "200 | ~ \"state\":\"claimed\""),
    ]);
    let applied = world.state.applied();
    world.talk(&[("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ terminating")]);
    assert_eq!(world.state.applied(), applied, "the second request adds no record");
    world.end(6, 2, FinalState::Killed, b"");
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ \"state\":\"killed\""),
        ("POST /v1/jobs/a/executions/6-n9-1/kill", "404 | ~ no run of this id is open"),
        ("POST /v1/jobs/b/executions/6-n1-1/kill", "404"),
        ("POST /v1/jobs/a/executions/skip/kill", "404"),
    ]);
}

/// The page counts down to this time.
#[test]
fn a_killed_run_shows_when_it_must_end_at_the_latest() {
    let time = "~ \"kill_at\":\"2026-06-01T12:00:30Z\"";
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("a", r#""kill_grace":"30s""#), 201);
    let group = world.state.applied().0 + 1;
    let run = format!("/v1/jobs/a/executions/{group}-n1-1");
    world.talk(&[
        ("POST /v1/jobs/a/run", "200"),
        (&format!("GET {run}"), "200 | ! kill_at"),
        (&format!("POST {run}/kill"), "200 | ~ \"kill_at\":\"2026-06-01T12:00:30Z\""),
    ]);
    world.now.wall = Wall(NOON.0 + 5_000);
    for path in [&*run, "/v1/busy", "/v1/summary"] {
        world.talk(&[(&format!("GET {path}"), &format!("200 | ~ terminating | {time}"))]);
    }
    world.end(group, 1, FinalState::Killed, b"");
    world.talk(&[(&format!("GET {run}"), "200 | ! kill_at")]);
}

#[test]
fn the_leader_shows_when_each_node_last_answered() {
    let mut world = world();
    let seen = |world: &mut World| {
        let members = world.body("GET /v1/members", 200);
        let times = members.as_array().unwrap().iter().map(|node| node["last_seen"].clone());
        times.collect::<Vec<_>>()
    };
    let now = "2026-06-01T12:00:00Z";
    let before = "2026-06-01T11:59:00Z";
    assert_eq!(seen(&mut world), [now, before, before]);
    world.established = false;
    assert_eq!(seen(&mut world), [now.into(), Value::Null, Value::Null]);
    // Without a leader, the node responds itself.
    assert_eq!(world.body("GET /v1/members?cluster", 200)[1]["last_seen"], Value::Null);
    let follower = ApiView { leader: Some((node(2), Epoch(1))), ..world.view() };
    let forwarded = handle(follower, &request("GET /v1/members?cluster"), &world.peer);
    assert_matches!(forwarded, ApiAction::Forward);
}

/// Everyone who may start jobs could fill the memory.
#[test]
fn the_number_of_waiting_runs_that_users_have_started_is_limited() {
    let mut world = world();
    let full = "503 | Retry-After: 1 | ~ \"code\":\"overloaded\" | ~ 4096 manual runs are waiting";
    world.talk(&[(&*put("b", r#""run_on":"all""#), "201")]);
    let version = world.state.applied().0;
    let targets: Vec<NodeId> = (1..=1_024).map(node).collect();
    for &node in &targets {
        world.dispatch.session_began(&world.state, node, world.now);
    }
    for _ in 0..4 {
        world.talk(&[("POST /v1/jobs/a/run", "200")]);
        world.apply(Record::Claim(Claim {
            job: JobId(version),
            version,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: targets.clone(),
            parent: None,
            inputs: Inputs::default(),
        }));
        while world.dispatch.poll().is_some() {}
    }
    world.talk(&[("POST /v1/jobs/a/run", full), ("POST /v1/jobs/b/run", full)]);
}

#[test]
fn the_leader_says_what_a_run_without_a_process_waits_for() {
    let mut world = world();
    let reason = |text: &str| format!("200 | ~ \"reason\":\"{text}");
    let run = "GET /v1/jobs/a/executions/6-n1-1";
    world.talk(&[
        (run, &reason("it waits until its node accepts it\"")),
        ("GET /v1/jobs/a/executions/6-n2-1", &reason("its node does not respond\"")),
        (run, "200 | ! held_up"),
        ("GET /v1/jobs/a/executions/6-n2-1", "200 | ~ \"held_up\":true"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 7"),
        (run, &reason("it waits until its node accepts it; 2 runs wait in all\"")),
    ]);
    let id = RunId { group: Index(6), node: node(1), attempt: 1 };
    world.dispatch.report(&world.state, id, RunReport::Starting, world.now);
    world.talk(&[(run, &reason("\""))]);
    world.end(6, 1, FinalState::Failed, b"");
    world.apply(Record::Retry(Retry { run: id, node: node(1), not_before: Wall(NOON.0 + 9_000) }));
    let again = reason("it is retried at 2026-");
    world.talk(&[("GET /v1/jobs/a/executions/6-n1-2", &again)]);
    world.established = false;
    world.talk(&[("GET /v1/jobs/a/executions/7-n1-1", &reason("\""))]);
}

/// The response said that the output was dropped to make room.
#[test]
fn a_run_that_is_over_is_shown_with_its_output_by_every_server() {
    let mut world = world();
    world.end(6, 1, FinalState::Failed, b"no space left");
    let waits = "200 | ~ \"output\":\"\" | ~ \"output_truncated\":true | ~ exited with status 1";
    // It waits for a retry, which the request cancels.
    world.talk(&[("POST /v1/jobs/a/executions/6-n1-1/kill", waits)]);
    for established in [true, false] {
        world.established = established;
        for verb in ["kill", "forget"] {
            let ended = format!("POST /v1/jobs/a/executions/6-n1-1/{verb}");
            let open = format!("POST /v1/jobs/a/executions/6-n2-1/{verb}");
            let unknown = format!("POST /v1/jobs/a/executions/9-n1-1/{verb}");
            let output =
                "200 | ~ \"output\":\"no space left\" | ~ \"reason\":\"it exited with status 1\"";
            world.talk(&[(&ended, output)]);
            if !established {
                let sent = "503 | ~ forward this to the leader";
                world.talk(&[(&open, sent), (&unknown, sent)]);
            }
        }
    }
    // Another node asks before it has applied the end of the run.
    world.established = true;
    world.peer.origin = CallerOrigin::Forwarded;
    world.talk(&[("POST /v1/jobs/a/executions/6-n1-1/kill", waits)]);
}

/// A container gets another name each time. The runs of the earlier ones could not be found.
#[test]
fn a_list_has_a_run_that_moves_while_the_list_is_sent() {
    let mut world = world();
    world.talk(&[(&put("b", r#""run_on":"any""#), "201"), ("POST /v1/jobs/b/run", "200")]);
    let run = world.state.job_named("b").unwrap().open_runs().next().unwrap();
    let list = handle(world.view(), &request("GET /v1/jobs/b/executions"), &world.peer);
    let ApiAction::Stream(_, mut stream) = list else { panic!("a stream") };
    let other = if run.node == node(2) { 3 } else { 2 };
    world.apply(Record::Move { run, node: node(other) });
    let listed: Value = serde_json::from_slice(&world.read(&mut stream)).unwrap();
    assert_eq!(listed[0]["node_name"], format!("n{other}"), "{listed}");
}

#[test]
fn a_run_keeps_its_id_when_its_node_gets_another_name_or_is_removed() {
    let mut world = world();
    let register = |world: &mut World, number: u32, name: &str| {
        let schema = store::SCHEMA;
        world.apply(Record::Node(Member { schema, ..member(number, name) }));
    };
    register(&mut world, 1, "n1");
    let before = world.body("GET /v1/jobs/a/executions?_order=ASC", 200);
    register(&mut world, 2, "moved");
    register(&mut world, 3, "n2");
    assert_eq!(world.body("GET /v1/jobs/a/executions?_order=ASC", 200), before);
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-moved-1/kill", "404"),
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ \"node_name\":\"n2\""),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 11"),
        ("GET /v1/jobs/a/executions/11-moved-1", "200"),
        ("DELETE /v1/members/moved", "200"),
        ("GET /v1/jobs/a/executions/11-moved-1", "200 | ~ \"state\":\"lost\""),
    ]);
}

#[test]
fn a_retry_can_be_killed_before_and_after_it_is_decided() {
    for decided in [false, true] {
        let mut world = world();
        world.end(6, 1, FinalState::Failed, b"");
        let run = RunId { group: Index(6), node: node(1), attempt: 1 };
        if decided {
            world.apply(Record::Retry(Retry { run, node: node(1), not_before: NOON }));
        }
        assert_eq!(world.state.owed_retry(run).is_some(), !decided);
        let id = if decided { "6-n1-2" } else { "6-n1-1" };
        let state = if decided { "terminating" } else { "failed" };
        let wanted = format!("200 | ~ \"state\":\"{state}\"");
        world.talk(&[(&format!("POST /v1/jobs/a/executions/{id}/kill"), &wanted)]);
        assert_eq!(world.state.owed_retries().len(), 0);
        assert_eq!(world.state.open_run(RunId { attempt: 2, ..run }), None);
    }
}

#[test]
fn a_run_that_waits_for_another_one_is_shown_as_queued_and_can_be_killed() {
    let mut world = World::new();
    let full = "409 | ~ \"code\":\"overlap\" | ~ as many wait for it as queue_max allows";
    world.talk(&[
        (&put("q", r#""concurrency":"queue""#), "201 | ~ \"queue_max\":1"),
        ("POST /v1/jobs/q/run", "200 | X-Execution-Group: 4"),
        ("POST /v1/jobs/q/run", "200 | X-Execution-Group: 5"),
        ("POST /v1/jobs/q/run", full),
        (
            "GET /v1/busy",
            "200 | X-Total-Count: 2 | ~ \"state\":\"queued\" | ~ it waits until another run",
        ),
        ("GET /v1/jobs/q/executions", "200 | X-Total-Count: 2 | ~ 5-n1-1 | ~ 0001-01-01T00:00:00Z"),
        ("GET /v1/jobs/q/executions?state=queued", "200 | X-Total-Count: 1 | ~ 5-n1-1"),
        ("POST /v1/jobs/q/executions/5-n1-1/forget", "409 | ~ its node knows nothing of it"),
        ("POST /v1/jobs/q/executions/5-n1-1/kill", "200 | ~ terminating"),
        (
            "GET /v1/jobs/q/executions/5-n1-1",
            "200 | ~ \"state\":\"skipped\" | ~ it was killed before it was started",
        ),
        ("POST /v1/jobs/q/run", "200 | X-Execution-Group: 7"),
    ]);
    world.end(4, 1, FinalState::Succeeded, b"");
    world.talk(&[("GET /v1/jobs/q/executions?state=claimed", "200 | X-Total-Count: 1 | ~ 7-n1-1")]);
}

#[test]
fn runs_of_a_deleted_job_can_be_killed() {
    let mut world = world();
    world.talk(&[
        ("DELETE /v1/jobs/a", "200"),
        (&put("a", ""), "201"),
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ \"job_deleted\":true | ~ terminating"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 10"),
        ("DELETE /v1/jobs/a?kill", "200 | ~ \"name\":\"a\""),
        ("GET /v1/busy", "200 | X-Total-Count: 6 | ~ \"state\":\"claimed\""),
    ]);
    let to_end = |group| world.state.open_runs().filter(|(run, _)| run.group == group).count();
    assert_eq!((to_end(Index(6)), to_end(Index(10))), (3, 3));
    let is_to_end = |(run, _): &(RunId, JobId)| world.state.is_to_end(*run);
    assert_eq!(world.state.open_runs().filter(is_to_end).count(), 4);
}

#[test]
fn a_run_can_only_be_forgotten_while_its_node_is_unreachable() {
    let mut world = world();
    start_run(&mut world, 2);
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-n1-1/forget", "409 | ~ reachable; kill the run instead"),
        ("POST /v1/jobs/a/executions/6-n2-1/forget", "200 | ~ \"state\":\"lost\" | ~ gave it up"),
        ("POST /v1/jobs/a/executions/6-n2-1/forget", "200 | ~ \"state\":\"lost\""),
        ("GET /v1/busy", "200 | X-Total-Count: 2 | ~ \"reachable\":false"),
        ("GET /v1/jobs/a", "200 | ~ \"error_count\":1"),
    ]);
    world.end(6, 2, FinalState::Succeeded, b"");
    world.talk(&[("GET /v1/jobs/a/executions/6-n2-1", "200 | ~ \"state\":\"succeeded\"")]);
    // The node has only been silent for a few seconds, so it may reconnect.
    world.dispatch.greeted(node(3), world.now);
    world.now.mono = Mono(69_999_000_000);
    let forget = "POST /v1/jobs/a/executions/6-n3-1/forget";
    world.talk(&[(forget, "409 | ~ n3 has been unreachable for only 9 s")]);
    world.now.mono = Mono(70_000_000_000);
    world.talk(&[(forget, "200 | ~ \"state\":\"missed\"")]);
}

/// Lets a node start its run, and then fall silent.
fn start_run(world: &mut World, number: u32) {
    let began = Now { mono: Mono(0), ..world.now };
    world.dispatch.session_began(&world.state, node(number), began);
    let run = RunId { group: Index(6), node: node(number), attempt: 1 };
    world.dispatch.report(&world.state, run, RunReport::Running(began.wall), began);
    world.dispatch.session_ended(node(number), began);
}

/// A session stays open for some time after a node has crashed. The node counted as reachable, and
/// as seen just now.
#[test]
fn a_node_that_was_silent_for_a_few_beats_is_shown_as_unreachable() {
    let mut world = world();
    let began = world.now;
    let mono = world.now.mono;
    let body = SessionBody::Greeting(Box::new(member(3, "n3")));
    let greeting = SessionMessage { epoch: Epoch(0), session: 5, number: 0, body };
    world.sessions.receive(node(3), greeting, mono);
    assert!(world.sessions.welcome(node(3), mono).is_some());
    world.dispatch.session_began(&world.state, node(3), world.now);
    for (seconds, is_reachable, forgotten) in
        [(6, true, 409), (7, false, 409), (24, false, 409), (25, false, 200)]
    {
        let wait = Duration::from_secs(seconds);
        world.now = Now { mono: mono + wait, wall: began.wall + wait };
        let busy = world.body("GET /v1/busy", 200);
        let runs = busy.as_array().into_iter().flatten();
        let run = runs.into_iter().find(|run| run["node_name"] == "n3").unwrap();
        let last_seen = bellwether_cron::civil::format_utc(began.wall);
        assert_eq!(run["reachable"], is_reachable, "{seconds}");
        assert_eq!(run["last_seen"], last_seen, "{seconds}");
        world.body("POST /v1/jobs/a/executions/6-n3-1/forget", forgotten);
    }
}

/// A run is given up as lost, but then its node reconnects and the run is still alive.
#[test]
fn a_lost_run_that_is_still_alive_is_listed_and_can_be_killed() {
    let mut world = world();
    let run = RunId { group: Index(6), node: node(2), attempt: 1 };
    start_run(&mut world, 2);
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-n2-1/forget", "200"),
        ("GET /v1/busy", "200 | X-Total-Count: 2 | ! \"state\":\"lost\""),
    ]);
    world.dispatch = Dispatch::new(Epoch(1), &world.state, &world.scheduler, 0, world.now);
    world.dispatch.session_began(&world.state, node(2), world.now);
    world.dispatch.report(&world.state, run, RunReport::Running(NOON), world.now);
    let found = "200 | X-Total-Count: 3 | ~ \"state\":\"lost\" | ~ but is still running";
    world.talk(&[
        ("GET /v1/busy", found),
        ("GET /v1/jobs/a/executions/6-n2-1", "200 | ~ \"still_running\":true"),
        ("POST /v1/jobs/a/run?dry-run=effect", "200 | ~ 1 lost run may go on beside it"),
        ("DELETE /v1/jobs/a", "200"),
        ("GET /v1/busy", found),
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ \"state\":\"lost\""),
    ]);
    assert!(world.state.is_to_end(run));
    world.end(6, 2, FinalState::Killed, b"");
    world.talk(&[("GET /v1/busy", "200 | X-Total-Count: 2")]);
}

#[test]
fn no_view_takes_a_run_that_may_be_alive_for_unstarted_or_ended() {
    let mut world = world();
    let run = RunId { group: Index(6), node: node(2), attempt: 1 };
    world.end(6, 1, FinalState::Succeeded, b"");
    world.end(6, 3, FinalState::Succeeded, b"");
    world.dispatch = Dispatch::new(Epoch(2), &world.state, &world.scheduler, 0, world.now);
    world.now.mono = world.now.mono + Duration::from_mins(1);
    world.talk(&[
        ("GET /v1/jobs/a/why", "200 | ~ It may be running | ! waits"),
        ("POST /v1/jobs/a/executions/6-n2-1/forget", "200"),
        ("POST /v1/jobs/a/run?dry-run=effect", "200 | ~ 1 lost run may go on beside it"),
        ("PATCH /v1/jobs/a\n\n{\"concurrency\":\"forbid\"}", "201"),
    ]);
    world.dispatch = Dispatch::new(Epoch(3), &world.state, &world.scheduler, 0, world.now);
    world.dispatch.session_began(&world.state, node(2), world.now);
    world.dispatch.report(&world.state, run, RunReport::Running(NOON), world.now);
    world.talk(&[
        ("GET /v1/jobs/a/why", "200 | ~ still running | ~ bellwether kill 6-n2-1"),
        ("GET /v1/jobs/a?fields=states", "200 | ~ still running | ~ \"state\":\"running\""),
        ("POST /v1/jobs/a/run", "409 | ~ the lost run 6-n2-1 is still running"),
    ]);
}

#[test]
fn only_unreachable_nodes_that_are_not_voters_can_be_removed() {
    let mut world = world();
    world.talk(&[
        ("DELETE /v1/members/n1", "409 | ~ n1 votes; first: bellwether voters remove n1"),
        ("POST /v1/voters\n\n{\"add\":\"n2\"}", "200"),
        ("DELETE /v1/members/n2", "409 | ~ n2 votes"),
        ("POST /v1/voters\n\n{\"remove\":\"n2\"}", "200"),
        ("DELETE /v1/members/n2", "200 | ~ \"Name\":\"n2\""),
        ("DELETE /v1/members/n2", "404 | ~ no node named"),
        ("GET /v1/members", "200 | X-Total-Count: 2 | ! n2"),
        ("GET /v1/busy", "200 | X-Total-Count: 2"),
        ("GET /v1/jobs/a", "200 | ~ \"error_count\":1"),
    ]);
    world.dispatch.session_began(&world.state, node(3), world.now);
    world.talk(&[("DELETE /v1/members/00000003", "409 | ~ n3 is reachable")]);
}

#[test]
fn a_drained_node_is_shown_and_gets_no_new_runs() {
    let mut world = world();
    world.talk(&[
        ("POST /v1/members/n2/drain", "200 | ~ \"drained\":true"),
        ("POST /v1/members/n2/drain", "200 | ~ \"drained\":true"),
        ("POST /v1/members/n9/drain", "404"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 8"),
        ("GET /v1/jobs/a/executions/8-n1-1", "200"),
        ("GET /v1/jobs/a/executions/8-n2-1", "404"),
    ]);
    // The node stays drained after a restart.
    world.apply(Record::Node(Member { boot: Boot(2), ..member(2, "n2") }));
    assert_eq!(world.body("GET /v1/members", 200)[1]["drained"], true);
    world.talk(&[
        ("POST /v1/members/n1/drain", "200"),
        ("POST /v1/members/n3/drain", "200"),
        (
            "POST /v1/jobs/a/run",
            "409 | ~ \"code\":\"no_node\" | ~ job: n1 is drained, n2 is drained",
        ),
        ("POST /v1/members/n2/undrain", "200 | ~ \"drained\":false"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 13"),
        ("GET /v1/jobs/a/executions/13-n2-1", "200"),
    ]);
}

#[test]
fn a_refused_run_says_what_keeps_each_node_from_running_it() {
    let mut world = World::new();
    for (number, state) in [(2, MemberState::Left), (3, MemberState::Registered)] {
        world.apply(Record::Node(Member { state, ..member(number, &format!("n{number}")) }));
    }
    for (name, more) in [
        ("each", r#""run_on":"all""#),
        ("one", r#""run_on":"any""#),
        ("none", r#""tags":{"role":"db"}"#),
    ] {
        world.body(&put(name, more), 201);
    }
    let drain = |name| (format!("POST /v1/members/{name}/drain"), "200".to_owned());
    let run = |name, wanted: &str| (format!("POST /v1/jobs/{name}/run"), wanted.to_owned());
    let away = "n1 is drained, n2 has left the cluster, n3 does not respond; nothing was started";
    let drained = "n1 is drained, n2 has left the cluster, n3 is drained";
    for (request, wanted) in [
        run("none", "409 | ~ see its tags and run_on"),
        run("one", "200"),
        drain("n1"),
        run("one", &format!("503 | ~ \"code\":\"unreachable\" | ~ at the moment: {away}")),
        drain("n3"),
        run("one", &format!("409 | ~ \"code\":\"no_node\" | ~ this job: {drained}\"")),
        run("each", &format!("409 | ~ this job: {drained}\"")),
        run("none", "409 | ~ see its tags and run_on"),
    ] {
        world.talk(&[(&request, &wanted)]);
    }
    for number in 4..9 {
        let left = Member { state: MemberState::Left, ..member(number, &format!("n{number}")) };
        world.apply(Record::Node(left));
    }
    world.talk(&[("POST /v1/jobs/each/run", "409 | ~ n5 has left the cluster, and so on\"")]);
}

#[test]
fn a_paused_cluster_shows_the_pause_and_needs_force_for_manual_runs() {
    let mut world = world();
    let on_create = put("b", "").replace("/v1/jobs", "/v1/jobs?runoncreate");
    let long = format!("POST /v1/pause\n\n{{\"note\":\"{}\"}}", "x".repeat(4_097));
    world.talk(&[
        ("GET /v1/pause", "200 | ~ \"paused\":false | ~ \"note\":\"\" | ~ \"since\":null"),
        ("GET /v1", "200 | ~ \"paused\":\"false\""),
        ("GET /ready", "200 | ~ \"warnings\":[\"node_failed\"]"),
        (&long, "400 | ~ note must be"),
        ("POST /v1/unpause", "200 | ~ \"paused\":false"),
        ("POST /v1/pause\n\n{\"note\":\"we move\"}", "200 | = {\"paused\":true,\"defers\":true}"),
        ("GET /v1/pause", "200 | ~ true | ~ we move | ~ \"since\":\"2026-06-01T12:00:00Z\""),
        ("GET /v1", "200 | ~ \"paused\":\"true\""),
        ("GET /ready", "200 | ~ \"warnings\":[\"paused\",\"node_failed\"]"),
        ("POST /v1/jobs/a/run", "409 | ~ \"code\":\"paused\" | ~ ?force"),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"x\"}", "201"),
        ("POST /v1/jobs/a/run?force", "200 | X-Execution-Group: 9"),
    ]);
    let applied = world.state.applied();
    world.talk(&[("POST /v1/pause", "200 | ~ we move")]);
    assert_eq!(world.state.applied(), applied);
    world.talk(&[
        ("POST /v1/pause\n\n{\"note\":\"still\"}", "200"),
        ("GET /v1/pause", "200 | ~ still"),
        ("POST /v1/unpause", "200 | = {\"paused\":false}"),
        ("POST /v1/jobs/a/run", "200"),
        (&on_create, "201 | X-Execution-Group: 14"),
    ]);
    assert_matches!(
        handle(world.view(), &request("POST /v1/pause"), &world.peer),
        ApiAction::Change(change)
            if change.record == Record::Operation(Operation::Pause(String::new()))
    );
}

#[test]
fn the_history_of_a_job_can_be_cleared() {
    let mut world = World::new();
    let clear = "DELETE /v1/jobs/a/executions";
    let keyed = "DELETE /v1/jobs/a/executions\nIdempotency-Key: k";
    let never = "200 | ~ \"success_count\":0 | ~ \"last_success\":null | ~ \"status\":\"\"";
    world.talk(&[
        (clear, "404"),
        (&put("a", ""), "201"),
        (clear, never),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 5"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 6"),
    ]);
    world.end(5, 1, FinalState::Succeeded, b"out");
    world.talk(&[
        ("GET /v1/jobs/a", "200 | ~ \"success_count\":1"),
        (keyed, never),
        ("GET /v1/jobs/a/executions?state=all", "200 | X-Total-Count: 1 | ~ 6-n1-1"),
        ("GET /v1/jobs/a/executions/5-n1-1", "404"),
    ]);
    world.end(6, 1, FinalState::Succeeded, b"out");
    world.talk(&[
        // It would clear what has happened since.
        (keyed, "200 | Idempotent-Replayed: true | ~ \"success_count\":1"),
        ("GET /v1/jobs/a/executions", "200 | X-Total-Count: 1"),
        ("DELETE /v1/jobs/a\nIdempotency-Key: k", "409 | ~ idempotency_key_reused"),
        ("DELETE /v1/jobs/a/executions\nIf-Match: \"1\"", "412"),
    ]);
}
