//! Tests of what the audit log gets: an entry for each change, and the reason of each refusal.

use bellwether_scheduler::audit::RefusedRequest;
use bellwether_scheduler::store::{AuditDetails, Overridden};

use super::*;
use crate::router::table;

/// The routes for changes that leave no entry, each with the reason.
const UNAUDITED: [(&str, &str); 1] = [(
    "/v1/jobs/{job}/notify-test",
    "it changes nothing, and the role run could push the changes of access out of the node's log",
)];

/// 12:01, the due time of the run `12-w-1`.
const LATER: Wall = Wall(NOON.0 + 60_000);
const NEW_JOB: &str = r#"{"name":"b","schedule":"@manually","command":"x"}"#;

/// The voters n1 and n2, the server n3, the worker w, and the job `a` with two versions. Its run
/// `9-n1-1` has failed, `11-n1-1` is open, and so is `12-w-1`, whose node has long been silent.
fn world() -> World {
    let mut world = World::new();
    let current = |id, name| Member { work: id == 1, ..member(id, name) };
    world.apply(Record::Node(current(1, "n1")));
    world.apply(Record::Node(current(2, "n2")));
    world.apply(Record::Node(current(3, "n3")));
    world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1), node(2)])));
    world.live.extend([node(2), node(3)]);
    world.heard_until.extend([2, 3].map(|id| (node(id), Mono(0) + Duration::from_hours(2))));
    world.talk(&[
        (&put("a", ""), "201"),
        (&put("a", r#""owner":"ann""#), "201"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 9"),
    ]);
    world.end(9, 1, FinalState::Failed, b"");
    world.talk(&[("POST /v1/jobs/a/run", "200 | X-Execution-Group: 11")]);
    let job = world.state.job_named("a").unwrap();
    let Ok(Record::Claim(claim)) = claim_manually(&world.view(), job) else { panic!("a claim") };
    world.now.wall = LATER;
    let due = Some(LATER.second());
    let trigger = FireTrigger::Schedule;
    world.apply(Record::Claim(Claim { targets: vec![node(4)], due, trigger, ..claim }));
    world.apply(Record::Node(Member { server: false, ..current(4, "w") }));
    world.now.mono = world.now.mono + Duration::from_hours(1);
    world
}

/// Does `act`, and returns the entries that it has added to the trail, separated by commas.
fn entries(world: &mut World, act: impl FnOnce(&mut World)) -> String {
    let before = world.state.applied();
    act(world);
    let added = world.state.audit().filter(|entry| entry.index > before);
    let added = added.map(|entry| format!("{} {}", entry.action.name(), entry.subject));
    added.collect::<Vec<_>>().join(", ").trim_end().to_owned()
}

/// The details of the first entry of the last record.
fn details(world: &mut World) -> AuditDetails {
    world.state.take_audit_events().remove(0).details
}

#[test]
fn each_route_for_a_change_leaves_an_entry_or_has_a_reason_not_to() {
    let with_job = |line: &str| format!("{line}\n\n{NEW_JOB}");
    let silence = "POST /v1/jobs/a/silence\n\n{\"for\":\"1h\"}";
    let rows: &[(&str, &str, &str)] = &[
        ("", &with_job("POST /v1/jobs"), "create b"),
        ("", &with_job("PATCH /v1/jobs"), "create b"),
        ("", &with_job("PUT /v1/jobs/b"), "create b"),
        ("", "PATCH /v1/jobs/a\n\n{\"owner\":\"bob\"}", "change a"),
        ("", "DELETE /v1/jobs/a", "delete a"),
        ("", "DELETE /v1/jobs/a?kill", "delete a, kill a/11-n1-1, kill a/12-w-1"),
        ("", "POST /v1/jobs/a", "run a"),
        ("", "POST /v1/jobs/a/run", "run a"),
        ("", "POST /v1/jobs/a/toggle", "disable a"),
        ("", "POST /v1/jobs/a/disable", "disable a"),
        ("POST /v1/jobs/a/disable", "POST /v1/jobs/a/enable", "enable a"),
        ("", "DELETE /v1/jobs/a/executions", "clear_history a"),
        ("", "POST /v1/jobs/a/executions/11-n1-1/kill", "kill a/11-n1-1"),
        ("", "POST /v1/jobs/a/executions/12-w-1/forget", "forget a/12-w-1"),
        ("", "POST /v1/jobs/a/leftovers/9-n1-1/kill", "kill a/9-n1-1"),
        ("", "DELETE /v1/jobs/a/versions", "clear_versions a"),
        ("", "POST /v1/jobs/a/rollback", "rollback a"),
        ("ends", "POST /v1/jobs/a/rerun?at=12:01", "rerun a"),
        ("ends", "POST /v1/jobs/a/executions/9-n1-1/rerun", "rerun a"),
        ("ends", incidents::ACK, "acknowledge a"),
        ("", silence, "silence a"),
        (silence, "POST /v1/jobs/a/unsilence", "unsilence a"),
        ("", "GET /v1/leave", "leave here"),
        ("", "POST /v1/leave", "leave here"),
        ("", "DELETE /v1/members/w", "remove_node w"),
        ("", "POST /v1/members/w/drain", "drain w"),
        ("POST /v1/members/w/drain", "POST /v1/members/w/undrain", "undrain w"),
        ("", "POST /v1/pause", "pause"),
        ("POST /v1/pause", "POST /v1/unpause", "unpause"),
        ("", "POST /v1/voters\n\n{\"add\":\"n3\"}", "change_voters n1, n2, n3"),
        ("", "DELETE /v1/voters/n2", "change_voters n1"),
        ("", "POST /v1/voters/replace\n\n{\"old\":\"n2\",\"new\":\"n3\"}", "change_voters n1, n3"),
        ("", "POST /v1/voters/transfer", "transfer here"),
        ("", &format!("POST /v1/restore\n\n[{NEW_JOB}]"), "create b, restore 1 jobs"),
        ("", "GET /v1/backup", "backup here"),
    ];
    let mut covered = BTreeSet::new();
    for (before, text, wanted) in rows {
        let mut world = world();
        if *before == "ends" {
            world.end(11, 1, FinalState::Failed, b"");
            world.end(12, 4, FinalState::Failed, b"");
        } else if !before.is_empty() {
            world.body(before, 200);
        }
        let request = request(text);
        let route = table::find(&request).ok().unwrap().route;
        covered.insert((route.method.name(), route.path));
        let of_node = |request: &Request| handle(world.view(), request, &world.peer).node_action();
        if route.changes {
            let query = vec![("dry-run".into(), String::new())];
            assert_eq!(of_node(&Request { query, ..request.clone() }), None, "{text}");
        }
        let of_node = of_node(&request).map(|action| format!("{} here", action.name()));
        let of_state = entries(&mut world, |world| {
            let response = world.answer(&request);
            assert!(response.status < 300, "{text}: {}", body_text(&response));
        });
        assert_eq!(of_state + &of_node.unwrap_or_default(), *wanted, "{text}");
    }
    for route in table::ROUTES.iter().filter(|route| route.changes) {
        let has_reason = UNAUDITED.iter().any(|(path, _)| *path == route.path);
        let has_row = covered.contains(&(route.method.name(), route.path));
        assert_ne!(has_row, has_reason, "{} {}", route.method.name(), route.path);
    }
}

#[test]
fn an_entry_shows_what_a_request_has_overridden() {
    let none = AuditDetails::default;
    let force = |force| AuditDetails { force: Some(force), ..none() };
    let lost = AuditDetails { due: Some(LATER.second()), ..force(Overridden::LostRun) };
    let since = AuditDetails { since: Some(LATER.second().plus(-3_600)), ..none() };
    for (before, text, wanted) in [
        ("POST /v1/unpause", "POST /v1/jobs/a/run?force", none()),
        ("POST /v1/pause", "POST /v1/jobs/a/run?force", force(Overridden::Pause)),
        ("POST /v1/unpause", "POST /v1/jobs/a/executions/12-w-1/rerun?force", lost),
        ("POST /v1/jobs/a/disable", "POST /v1/jobs/a/enable", none()),
        ("POST /v1/jobs/a/disable", "POST /v1/jobs/a/enable?since=1h", since),
        ("POST /v1/unpause", "DELETE /v1/jobs/a", none()),
        ("POST /v1/unpause", "DELETE /v1/jobs/a?kill", AuditDetails { kill: true, ..none() }),
    ] {
        let mut world = world();
        let run = RunId { group: Index(12), node: node(4), attempt: 1 };
        let ending = Ending::decided(FinalState::Lost, store::Reason::Forgotten, LATER);
        world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        world.body(before, 200);
        world.body(text, 200);
        assert_eq!(details(&mut world), wanted, "{text}");
    }
}

#[test]
fn nodes_and_ephemeral_jobs_have_entries() {
    let worker = Member { server: false, address: "192.0.2.7:8946".into(), ..member(7, "x") };
    let again = Member { boot: Boot(2), version: "2.0".into(), ..worker.clone() };
    let tagged = Member { tags: vec![("role".into(), "db".into())], ..again.clone() };
    let rows = [
        (worker, "join x"),
        (again, ""),
        (tagged.clone(), "change_node x"),
        (Member { state: MemberState::Left, ..tagged.clone() }, "leave x"),
        (tagged.clone(), "join x"),
        (Member { store: StoreId(99), ..tagged }, "join x"),
    ];
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.talk(&[(&put("once", r#""ephemeral":true"#), "201"), ("POST /v1/jobs/once", "200")]);
    let found = entries(&mut world, |world| world.end(5, 1, FinalState::Succeeded, b""));
    assert_eq!(found, "delete once");
    for (member, wanted) in &rows {
        let found = entries(&mut world, |world| drop(world.apply(Record::Node(member.clone()))));
        assert_eq!(found, *wanted, "{member:?}");
    }
    assert_eq!(details(&mut world).note, "worker at 192.0.2.7:8946, tags role=db");
}

#[test]
fn the_scope_of_a_caller_without_rights_contains_no_job() {
    let world = world();
    let job = world.state.job_named("a").unwrap();
    for (role, wanted) in [(None, false), (Some(Role::Read), true)] {
        assert_eq!(peer(role).scope().contains(job), wanted, "{role:?}");
    }
}

#[test]
fn a_refusal_names_the_job_and_the_reason() {
    let as_root = r#"{"name":"b","schedule":"@manually","command":"x","run_as_user":"root"}"#;
    let outside = "the job is not among the jobs named b*";
    let long = format!("DELETE /v1/jobs/{}", "x".repeat(500));
    let none = (0, "", "");
    for (role, jobs, text, (status, job, reason)) in [
        (None, "", "GET /v1/jobs", (401, "", "send a token")),
        (None, "", "GET /v1/jobs/a/no-such-route", none),
        (Some(Role::Read), "", "DELETE /v1/jobs/caf%C3%A9", (403, "café", "needs the role write")),
        (Some(Role::Read), "", &long, (403, &"x".repeat(128), "needs the role write")),
        (Some(Role::Write), "", &format!("POST /v1/jobs\n\n{as_root}"), (403, "b", "root")),
        (Some(Role::Write), "", &format!("POST /v1/restore\n\n[{as_root}]"), (403, "b", "root")),
        (Some(Role::Write), "b*", "POST /v1/jobs/a/run", (404, "a", outside)),
        (Some(Role::Write), "b*", "DELETE /v1/jobs/a", (404, "a", outside)),
        (Some(Role::Write), "b*", "GET /v1/executions/a", (404, "a", outside)),
        (Some(Role::Write), "b*", "GET /v1/executions?job=a", (404, "a", outside)),
        (Some(Role::Write), "b*", "GET /v1/timeline?job=a", (404, "a", outside)),
        (Some(Role::Write), "b*", "DELETE /v1/jobs/unknown", none),
        (Some(Role::Write), "a*", "GET /v1/jobs/a/executions/1-n1-1", none),
        (Some(Role::Write), "", "GET /v1/jobs/a", none),
    ] {
        let mut world = world();
        world.peer = peer(role);
        if !jobs.is_empty() {
            world.peer.set_scope(Scope::default().with_jobs(jobs).unwrap());
        }
        let response = world.ask(text);
        let line = RequestLine::of(&request(text));
        let found = line.refusal(&response, world.peer.scope(), &world.state);
        let RefusedRequest { line, .. } = found.clone().unwrap_or_default();
        assert!(line.len() <= 210 && text.starts_with(&line), "{text}: {line}");
        let found = found.unwrap_or_default();
        assert_eq!((found.status, &*found.job), (status, job), "{text}");
        assert!(found.reason.contains(reason), "{text}: {}", found.reason);
    }
}
