//! Callers that may see only some jobs.

use bellwether_job::fields::recipient::Recipient;
use bellwether_job::{Draft, Mode, NotificationKind};
use bellwether_scheduler::store::{Finding, Inputs, ProblemCause, ProblemSubject, StandingProblem};

use super::routes::ROUTES;
use super::*;
use crate::jobs::definition::context;
use crate::router::route::{Route, Scoping};
use crate::router::table;

/// The keys of a job that is in all of [`scopes`], if its name is one letter.
const MINE: &str = r#""run_as_user":"ann","tags":{"node":"n1"},"metadata":{"set":"s"}"#;
const THEIRS: &str = r#""run_as_user":"bob","tags":{"node":"n1"},"metadata":{"set":"s"}"#;
const CALLBACK: &str = r#""schedule":"@at 2026-06-01T18:00:00Z","executor":"http",
    "executor_config":{"url":"http://hidden.example/"}"#;

/// A time after the ends of the hidden runs.
const LATER: Wall = Wall(NOON.0 + 120_000);

/// Requests that reach other code than the one for each route.
const MORE: [&str; 21] = [
    "GET /v1/jobs?_sort=next&fields=name,dependent_jobs,open_runs",
    "GET /v1/jobs?q=hid",
    "GET /v1/jobs?_start=1&_end=2&_order=DESC",
    "GET /v1/jobs/a?fields=file",
    "GET /v1/jobs/a?fields=grid",
    "GET /v1/jobs/a/why?at=4-n1-1",
    "GET /v1/jobs?state=queued&fields=name,state,states,last_outcome,next_run",
    "GET /v1/busy?_sort=job_name",
    "GET /v1/executions?state=all",
    "GET /v1/executions?job=a",
    "GET /v1/timeline?job=a",
    "GET /v1/timeline/lanes?job=a",
    "GET /v1/schedule/next?schedule=@hourly&explain",
    "POST /v1/jobs/a/run?wait=1s",
    "POST /v1/jobs\n\n{\"name\":\"a\",\"command\":\"x\",\"schedule\":\"@daily\"}",
    "PATCH /v1/jobs/a?dry-run\nIf-Match: 1\n\n{}",
    "PATCH /v1/jobs/a?dry-run\n\n{\"owner\":\"x\"}",
    "PUT /v1/jobs/b\n\n{\"command\":\"x\",\"parent_job\":\"a\",\"dependent_jobs\":[\"a\"]}",
    "POST /v1/restore\n\n[{\"name\":\"b\",\"command\":\"x\",\"parent_job\":\"a\"}]",
    "POST /v1/restore?dry-run\n\n[{\"name\":\"a\",\"command\":\"x\",\"schedule\":\"@daily\"}]",
    "POST /v1/restore?set=s&prune\n\n[{\"name\":\"a\",\"command\":\"x\",\"schedule\":\"@daily\"}]",
];

fn named(patterns: &str) -> Scope {
    Scope::default().with_jobs(patterns).unwrap()
}

fn of_ann() -> Scope {
    Scope::default().with_user("ann").unwrap()
}

fn own() -> Scope {
    of_ann().with_node("n1").unwrap()
}

fn scopes() -> [Scope; 3] {
    [named("a,b,c*"), of_ann(), own()]
}

/// The job `a` with the open run `4-n1-1`, as the requests of [`ROUTES`] expect it.
fn plain() -> World {
    let mut world = World::new();
    world.host.any_writer.push("ann".into());
    world.talk(&[(&put("a", MINE), "201"), ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 4")]);
    world.apply(Record::Node(member(1, "n1")));
    world
}

/// The same with jobs outside the scopes. `hidden` is due each hour, has failed in the run
/// `7-n1-1`, and has the open run `9-n1-1`. `hidden-gone` has had the run `12-n1-1`, and
/// `hidden-call` is a callback.
fn planted() -> World {
    let mut world = plain();
    let hidden = put("hidden", THEIRS).replace("@manually", "@hourly");
    world.talk(&[(&hidden, "201"), ("POST /v1/jobs/hidden", "200 | X-Execution-Group: 7")]);
    world.end(7, 1, FinalState::Failed, b"hidden output");
    world.talk(&[
        ("POST /v1/jobs/hidden", "200 | X-Execution-Group: 9"),
        (&put("hidden-child", r#""parent_job":"a","run_as_user":"bob","disabled":true"#), "201"),
        (&put("hidden-gone", THEIRS), "201"),
        ("POST /v1/jobs/hidden-gone", "200 | X-Execution-Group: 12"),
    ]);
    world.end(12, 1, FinalState::Lost, b"hidden output");
    let call = format!("POST /v1/jobs\n\n{{\"name\":\"hidden-call\",{CALLBACK},{THEIRS}}}");
    world.talk(&[("DELETE /v1/jobs/hidden-gone", "200"), (&call, "201")]);
    world.now.wall = LATER;
    world
}

/// Worlds with and without the hidden jobs, whose journals have the same length.
fn pair() -> [World; 2] {
    let planted = planted();
    let mut plain = plain();
    while plain.state.applied() < planted.state.applied() {
        plain.apply(Record::Node(member(1, "n1")));
    }
    plain.now.wall = LATER;
    [planted, plain]
}

/// Whether a caller with a scope is refused, unless its query names a job.
fn is_refused(route: &Route) -> bool {
    matches!(route.scoping, Scoping::Refused | Scoping::ByName)
}

fn as_scoped(mut world: World, role: Role, scope: Scope) -> World {
    world.peer = peer(Some(role)).with_scope(scope);
    world
}

/// The whole responses of both worlds to `caller`. The worlds are then as before.
fn ask_both(worlds: &mut [World; 2], caller: &Caller, text: &str) -> [String; 2] {
    let before = worlds[0].state.applied();
    let hidden =
        |world: &World| ["hidden", "hidden-child"].map(|name| world.state.job_named(name).cloned());
    let hidden_before = hidden(&worlds[0]);
    let responses = worlds.each_mut().map(|world| {
        world.peer = caller.clone();
        let response = world.ask(text);
        format!("{} {:?} {}", response.status, response.headers, body_text(&response))
    });
    assert!(!caller.scope().is_limited() || hidden(&worlds[0]) == hidden_before, "{text}");
    if worlds.iter().any(|world| world.state.applied() > before) {
        *worlds = pair();
    }
    responses
}

/// `text`, and the same about each hidden job and run instead of `a`.
fn variants(text: &str) -> BTreeSet<String> {
    let others = [("hidden", "7"), ("hidden", "9"), ("hidden-gone", "12"), ("hidden-child", "4")];
    let about = |(name, group): (&str, &str)| {
        let places = [("jobs/a", "jobs/"), ("executions/a", "executions/"), ("job=a", "job=")];
        let text = places.iter().fold(text.to_owned(), |text, (old, start)| {
            text.replace(old, &format!("{start}{name}"))
        });
        text.replace("\"a\"", &format!("\"{name}\"")).replace("4-n1", &format!("{group}-n1"))
    };
    let of_mine = text.replace("4-n1", "9-n1");
    others.map(about).into_iter().chain([text.to_owned(), of_mine]).collect()
}

#[test]
fn no_response_depends_on_a_job_outside_the_scope() {
    let mut worlds = pair();
    let mut told = BTreeSet::new();
    let mut exceptions = BTreeSet::new();
    for text in ROUTES.iter().map(|row| row.0).chain(MORE).flat_map(variants) {
        let route = table::find(&request(&text)).ok().unwrap().route;
        let [of_admin, without] = ask_both(&mut worlds, &peer(Some(Role::Admin)), &text);
        told.extend((of_admin != without).then_some((route.method.name(), route.path)));
        for (role, scope) in Role::ALL.iter().flat_map(|role| scopes().map(|it| (*role, it))) {
            let what = format!("{text} as {} for {scope}", role.name());
            let has_user = scope.user().is_some();
            let caller = peer(Some(role)).with_scope(scope);
            let [with, without] = ask_both(&mut worlds, &caller, &text);
            let shown = if text.contains("hidden") { "hidden output" } else { "hidden" };
            assert!(!with.contains(shown) || route.path.ends_with(".json"), "{what}: {with}");
            if is_refused(route) || route.role.is_some_and(|it| !caller.has(it)) {
                assert!(with.starts_with("403") && with == without, "{what}: {with}");
            } else if route.scoping == Scoping::Jobless {
                assert_eq!([&with, &without], [&of_admin; 2], "{what}");
            } else if with != without {
                // Users share the names of jobs, and no parent can be deleted before its children.
                let is_taken = has_user && with.starts_with("403") && with.contains("is taken");
                let is_parent = text == "DELETE /v1/jobs/a" && with.contains("has_dependents");
                assert!(route.changes && (is_taken || is_parent), "{what}:\n{with}\n{without}");
                exceptions.insert((route.method.name(), route.path));
            }
        }
    }
    // The five routes that create jobs, and the one that deletes them.
    assert_eq!(exceptions.len(), 6, "{exceptions:?}");
    // The test proves nothing about a route that shows no hidden job to an administrator, either.
    let filtered = table::ROUTES.iter().filter(|route| route.scoping == Scoping::Filtered);
    let untold = filtered.filter(|route| !told.contains(&(route.method.name(), route.path)));
    let untold: Vec<_> = untold.map(|route| route.path).collect();
    assert_eq!(untold, ["/v1/whoami", "/metrics", "/ready"]);
}

#[test]
fn each_route_serves_the_jobs_in_the_scope() {
    for (text, _, status, _) in ROUTES {
        let is_refused = is_refused(table::find(&request(text)).ok().unwrap().route);
        for scope in scopes() {
            let wanted = if is_refused { 403 } else { *status };
            as_scoped(plain(), Role::Write, scope).talk(&[(text, &wanted.to_string())]);
        }
    }
    as_scoped(planted(), Role::Read, own()).talk(&[
        ("GET /v1/jobs", "200 | X-Total-Count: 1 | ~ \"name\":\"a\""),
        ("GET /v1/busy", "200 | X-Total-Count: 1 | ~ 4-n1-1"),
        ("GET /v1", "200 | ~ \"jobs\":\"1\" | ~ \"open_runs\":\"1\""),
        ("GET /v1/summary", "200 | ~ \"jobs\":1, | ~ \"open_runs\":1,"),
    ]);
    as_scoped(planted(), Role::Read, named("hidden")).talk(&[
        ("GET /v1/stats?days=1", "200 | ~ \"failed_count\":1}"),
        ("GET /v1/timeline", "200 | ~ \"failed\":1 | ~ \"due\":1 | ! lost"),
        ("GET /v1/attention", "200 | X-Total-Count: 1"),
    ]);
}

#[test]
fn a_user_stores_only_jobs_that_run_as_that_user_on_this_node() {
    let mut world = planted();
    let rule = r#""notify":[{"command":"/bin/page"}]"#;
    world.talk(&[
        (&put("unpinned", r#""run_as_user":"ann""#), "201"),
        (&put("elsewhere", r#""run_as_user":"ann","tags":{"node":"n2"}"#), "201"),
        (&put("paged", &format!(r#"{MINE},{rule},"parent_job":"hidden""#)), "201"),
    ]);
    world.host.any_writer = vec!["www-data".into()];
    let mut world = as_scoped(world, Role::Write, own());
    let is_mine = r#"201 | ~ "run_as_user":"ann" | ~ "node":"n1""#;
    let user = "403 | ~ \"field\":\"run_as_user\"";
    let node = "403 | ~ \"field\":\"tags.node\"";
    for (keys, wanted) in [
        ("", is_mine),
        (r#""run_as_user":"","tags":null"#, is_mine),
        (r#""TAGS":{"role":"web"}"#, is_mine),
        (r#""parent_job":"a""#, is_mine),
        (r#""notify":[{"mail":"ann@example.org"}]"#, is_mine),
        (r#""run_as_user":"root""#, user),
        (r#""Run_As_User":"www-data""#, user),
        (r#""executor_config":{"su":"root"}"#, "400"),
        (r#""tags":{"node":"n2"}"#, node),
        (r#""tags":{"node":"n1:2"}"#, node),
        (rule, "403 | ~ only send mail"),
        (r#""notify":[{"mail":"a@example.org","webhook":"http://h/"}]"#, "403 | ~ only send mail"),
        (r#""parent_job":"hidden""#, r#"400 | ~ no job named \"hidden\""#),
    ] {
        let text = put("b", keys);
        world.talk(&[(&text, wanted)]);
        world.ask("DELETE /v1/jobs/b");
        let list = format!("POST /v1/restore\n\n[{}]", text.split_once("\n\n").unwrap().1);
        world.talk(&[(&list, &wanted[..3].replace("201", "200"))]);
        let stored = world.state.job_named("b").map(|job| own().contains(job));
        assert_eq!(stored, (wanted == is_mine).then_some(true), "{keys}");
        world.ask("DELETE /v1/jobs/b");
    }
    world.talk(&[
        ("PUT /v1/jobs/c\n\n{\"file\":\"[c]\\nschedule = @daily\\ncommand = x\"}", is_mine),
        ("PATCH /v1/jobs/c\n\n{\"tags\":{\"role\":\"web\"}}", is_mine),
        ("PATCH /v1/jobs/c\n\n{\"owner\":\"x\"}", "201 | ~ \"role\":\"web\""),
        ("PATCH /v1/jobs/c\n\n{\"run_as_user\":null,\"tags\":null}", is_mine),
        ("PATCH /v1/jobs/c\n\n{\"executor_config\":{\"su\":\"root\"}}", user),
        ("GET /v1/jobs/unpinned", "404"),
        ("GET /v1/jobs/elsewhere", "404"),
        (&put("elsewhere", ""), "403 | ~ is taken"),
        // What an administrator has given to the job may stay.
        ("PATCH /v1/jobs/paged\n\n{\"command\":\"x\"}", "201 | ~ /bin/page"),
        ("PATCH /v1/jobs/paged\n\n{\"notify\":[{\"command\":\"/bin/sh\"}]}", "403"),
        ("GET /v1/jobs/paged/why", "200 | ~ hidden, which you cannot see. | ! failed"),
        ("PATCH /v1/jobs/a\n\n{\"ephemeral\":true}", "409 | ~ not yours | ! hidden"),
        ("POST /v1/restore?replace\n\n[]", "403"),
        ("POST /v1/restore?set=s&prune&delete-up-to=9\n\n[]", "409 | ~ not yours | ! hidden"),
    ]);
}

#[test]
fn a_scope_of_names_gives_no_right_to_the_jobs_of_users() {
    as_scoped(planted(), Role::Write, named("hid*")).talk(&[
        ("DELETE /v1/jobs/hidden", "403 | ~ needs the role admin"),
        (&put("hid", r#""run_as_user":"root""#), "403 | ~ needs the role admin"),
        (&put("hid", ""), "201"),
        (&put("other", ""), "403 | ~ name: you may only change jobs named hid*"),
    ]);
}

#[test]
fn each_scope_has_its_own_idempotency_keys_and_replays_only_its_jobs() {
    let mut world = planted();
    let run = |name: &str| format!("POST /v1/jobs/{name}\nIdempotency-Key: k");
    world.talk(&[(&run("hidden"), "200")]);
    let mut world = as_scoped(world, Role::Run, own());
    world.talk(&[
        (&run("hidden"), "404"),
        (&run("a"), "200 | -Idempotent-Replayed"),
        (&run("a"), "200 | Idempotent-Replayed: true | ~ \"command\" | ! hidden"),
    ]);
    let mut world = as_scoped(world, Role::Admin, Scope::default());
    world.talk(&[
        (&run("hidden"), "200 | Idempotent-Replayed: true"),
        ("PATCH /v1/jobs/a\n\n{\"run_as_user\":\"bob\"}", "201"),
    ]);
    let name_alone = r#"200 | Idempotent-Replayed: true | = {"id":"a","name":"a"}"#;
    as_scoped(world, Role::Run, own()).talk(&[(&run("a"), name_alone)]);
}

#[test]
fn a_stream_leaves_out_what_is_outside_the_scope_when_it_is_written() {
    let mut world = plain();
    for number in 0..=1_000 {
        let keys = format!(r#""parent_job":"a",{}"#, if number == 7 { MINE } else { THEIRS });
        let name = if number == 7 { "c".to_owned() } else { format!("hidden-{number}") };
        let draft = Draft::parse(put(&name, &keys).split_once("\n\n").unwrap().1.as_bytes());
        let job = draft.unwrap().finish(None, Mode::Replace, None, &context(&world.view()));
        let times = change::Times { mark: None, anchor: None };
        let put = change::Editor::of(&world.peer).put(&world.view(), &job.unwrap(), times);
        let index = Index(world.state.applied().0 + 1);
        let epoch = Epoch(1);
        let wall = NOON;
        let actor = String::new();
        let record = Record::JobPut(put.unwrap().into_inner());
        world.state.apply(Entry { index, epoch, wall, actor, record });
    }
    let mut world = as_scoped(world, Role::Read, own());
    let only_mine = r#"200 | ~ "dependent_jobs":["c"] | ! hidden"#;
    world.talk(&[("GET /v1/jobs/a", only_mine), ("GET /v1/jobs", only_mine)]);
    for (text, rest) in [("GET /v1/jobs", "[]"), ("GET /v1/jobs/a/executions/4-n1-1", "null")] {
        let mut world = as_scoped(plain(), Role::Read, own());
        let mut stream = match handle(world.view(), &request(text), &world.peer) {
            ApiAction::IncrementalRead(incremental) => world.finish(*incremental).1.unwrap(),
            ApiAction::Stream(_, stream) => stream,
            other => panic!("{other:?}"),
        };
        world.peer = peer(Some(Role::Admin));
        world.talk(&[("PATCH /v1/jobs/a\n\n{\"run_as_user\":\"bob\"}", "201")]);
        assert_eq!(world.read(&mut stream), rest.as_bytes(), "{text}");
    }
}

#[test]
fn the_summary_has_no_blocked_job_and_no_notification_from_outside_the_scope() {
    let mut world = plain();
    world.apply(Record::Node(Member { server: false, ..member(2, "w1") }));
    let keys = r#""concurrency":"forbid","run_on":"any","notify":{"mail":"hidden"}"#;
    // The child has another node, so only its parent can bring w1 into a response.
    let child = r#""parent_job":"hidden","tags":{"node":"n1"}"#;
    world.talk(&[(&put("hidden", keys), "201"), (&put("c", child), "201")]);
    let job = world.state.job_named("hidden").unwrap();
    let version = job.version;
    let job = job.id;
    let targets = vec![node(2)];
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
    let recipient = Recipient::Mail("hidden".into()).id();
    let kind = NotificationKind::Failure;
    let at = NOON;
    let since = NOON;
    let count = 1;
    let run = None;
    let report = None;
    let first = None;
    let decided =
        vec![store::Notification { job, recipient, kind, at, since, count, run, report, first }];
    let changes = store::NotificationChanges { decided, ..Default::default() };
    world.apply(Record::Notifications(Box::new(changes)));
    world.now = Now { mono: Mono(60_000_000_000), wall: LATER };
    let mut world = as_scoped(world, Role::Read, named("hidden,c"));
    world.talk(&[
        ("GET /v1/summary", r#"200 | ~ "blocked_jobs":2 | ~ "to":"hidden""#),
        ("GET /v1/jobs/c/why", "200 | ~ waits for w1"),
    ]);
    as_scoped(world, Role::Read, named("c")).talk(&[
        ("GET /v1/summary", r#"200 | ~ "blocked_jobs":0 | ! hidden"#),
        ("GET /v1/jobs/c/why", "200 | ! w1"),
    ]);
}

#[test]
fn the_roles_of_a_local_user_add_up() {
    for (names, text, wanted) in [
        ("own", "GET /v1/jobs/hidden", "404"),
        ("own", "POST /v1/pause", "403 | ~ write is for jobs that run as ann on n1"),
        ("own read", "GET /v1/jobs/hidden", "200"),
        ("own read", "POST /v1/jobs/hidden", "404"),
        ("own read", "POST /v1/jobs/a", "200"),
        ("own read", "GET /v1/audit", "403"),
        ("run own", "POST /v1/jobs/hidden", "200"),
        ("run own", "DELETE /v1/jobs/hidden", "404"),
        ("run audit", "GET /v1/audit", "200"),
        ("run audit", "POST /v1/jobs/hidden", "200"),
        ("run audit", "POST /v1/pause", "403"),
        ("read admin own", "GET /v1/backup", "200"),
        ("", "GET /v1/whoami", "403"),
        (
            "own read",
            "GET /v1/whoami",
            r#"200 | ~ "ann","roles":[{"role":"read"},{"role":"write","user":"ann","node":"n1"}]}"#,
        ),
    ] {
        let roles: Vec<_> = names.split(' ').filter_map(SocketRole::from_name).collect();
        let mut world = planted();
        let caller = Caller::at_socket("ann".into(), &roles, Some(own()));
        world.peer = caller_for(&caller, &request(text));
        world.talk(&[(text, wanted)]);
    }
}

#[test]
fn ready_shows_names_and_paths_only_to_a_caller_without_a_scope() {
    for (scope, wanted) in [(Scope::default(), "200 | ~ token ci"), (own(), "200 | ! token ci")] {
        let mut world = as_scoped(plain(), Role::Read, scope);
        world.peer.origin = CallerOrigin::UnixSocket;
        world.host.set_problems(host::ProblemKind::TokenExpires, vec!["the token ci".into()]);
        world.talk(&[("GET /ready", wanted)]);
    }
}

#[test]
fn each_way_to_store_a_job_ties_it_to_the_account_of_a_local_user() {
    let tied = r#"200 | ~ "run_as_uid":1000"#;
    let list =
        |keys| format!("POST /v1/restore\n\n[{}]", &put("a", keys)["POST /v1/jobs\n\n".len()..]);
    let patch = |keys: &str| format!("PATCH /v1/jobs/a\n\n{{{keys}}}");
    for text in [
        put("a", ""),
        put("a", r#""run_as_uid":"1000""#),
        patch(r#""run_as_uid":null"#),
        patch(r#""note":"x""#),
        list(r#""run_as_uid":null"#),
        "PUT /v1/jobs/a\n\n{\"file\":\"[a]\\nschedule = @daily\\ncommand = x\"}".into(),
        "POST /v1/jobs/a/disable".into(),
        "POST /v1/jobs/a/rollback\n\n{\"version\":3}".into(),
    ] {
        let mut world = as_scoped(plain(), Role::Write, own().with_uid(Some(1_000)));
        let mut store = || {
            assert!(world.ask(&text).status < 300, "{text}");
            world.talk(&[("GET /v1/jobs/a", tied)]);
            world.state.job_named("a").unwrap().version
        };
        let first = store();
        assert_eq!(store(), first, "{text} changes nothing the second time");
    }
    let other = r#""run_as_uid":1001"#;
    let refused = "403 | ~ run_as_uid: must be your own user ID, 1000";
    as_scoped(plain(), Role::Write, own().with_uid(Some(1_000))).talk(&[
        (&put("b", other), refused),
        (&patch(other), refused),
        (&list(other), refused),
        (&patch(""), "201"),
        ("POST /v1/jobs/a/rollback", "409 | ~ no earlier version"),
    ]);
}

#[test]
fn a_new_account_with_the_old_name_is_a_stranger_to_the_old_jobs() {
    let world = || {
        let mut world = as_scoped(World::new(), Role::Write, own().with_uid(Some(1_000)));
        world.apply(Record::Node(member(1, "n1")));
        world.talk(&[(&put("a", ""), "201"), ("POST /v1/jobs/a", "200 | X-Execution-Group: 5")]);
        world
    };
    let stranger = Scope::default().with_user("bob").unwrap().with_node("n1").unwrap();
    for (text, ..) in ROUTES.iter().filter(|(text, ..)| !text.contains("whoami")) {
        let text = text.replace("4-n1", "5-n1");
        let responses = [own().with_uid(Some(1_001)), stranger.clone()].map(|scope| {
            let response = as_scoped(world(), Role::Write, scope).ask(&text);
            (response.status, (response.status == 200).then(|| body_text(&response)))
        });
        assert_eq!(responses[0], responses[1], "{text}");
    }
}

#[test]
fn each_list_of_several_jobs_selects_by_user_within_the_scope() {
    let takes_user = |route: &&Route| {
        route.method == bellwether_http::Method::Get
            && route.query.iter().any(|param| param.key == "user")
    };
    let paths: Vec<&str> = table::ROUTES.iter().filter(takes_user).map(|it| it.path).collect();
    assert_eq!(paths.len(), 15, "{paths:?}");
    let mut world = planted();
    let mut body = |scope: &Scope, text: String| {
        world.peer.set_scope(scope.clone());
        let response = world.ask(&text);
        assert_eq!(response.status, 200, "{text}");
        body_text(&response)
    };
    let all = Scope::default();
    let nobody = named("nothing");
    for path in paths {
        let path = format!("GET {path}?{}", if path == "/v1/jobs" { "fields=name&" } else { "" });
        let bob = Scope::default().with_user("bob").unwrap();
        assert_ne!(body(&bob, path.clone()), body(&of_ann(), path.clone()), "{path}");
        for (scope, user, same_as) in [
            (&all, "bob", &bob),
            (&all, "ann", &of_ann()),
            (&all, "", &all),
            (&own(), "ann", &own()),
            (&own(), "bob", &nobody),
            (&named("a"), "bob", &nobody),
        ] {
            let selected = body(scope, format!("{path}user={user}"));
            assert_eq!(selected, body(same_as, path.clone()), "{path} {user} in {scope}");
        }
    }
    world.talk(&[("GET /v1/busy?user=a+b", r#"400 | ~ "parameter":"user""#)]);
}

#[test]
fn the_names_of_invalid_files_are_outside_of_each_scope() {
    for (scope, wanted) in [(Scope::default(), "200 | ~ hidden"), (of_ann(), "200 | ! hidden")] {
        let mut world = as_scoped(plain(), Role::Read, scope);
        world.invalid_files.insert(node(1), vec!["/jobs.d/hidden.conf".into()]);
        world.talk(&[("GET /v1/members", wanted)]);
    }
}

#[test]
fn a_scope_has_only_the_standing_problems_of_its_jobs() {
    for (scope, wanted) in [(Scope::default(), "200 | ~ hidden"), (of_ann(), "200 | ! hidden")] {
        let mut world = planted();
        for (subject, job, message) in [
            (ProblemSubject::User("ann".into()), "a", "add ann"),
            (ProblemSubject::User("bob".into()), "hidden", "add bob"),
            (ProblemSubject::file("/hidden.conf"), "", "/hidden.conf has an error"),
        ] {
            let finding = Finding::new(ProblemCause::UserRefused, subject, message);
            let finding = Finding { job: job.into(), ..finding };
            let problem =
                StandingProblem { finding, nodes: vec![node(1)], since: NOON, ended: None };
            world.apply(Record::Problem(Box::new(problem)));
        }
        let mut world = as_scoped(world, Role::Read, scope);
        let own = "200 | ~ a would fail on n1: add ann";
        world.talk(&[("GET /v1/summary", wanted), ("GET /v1/summary", own)]);
        world.talk(&[("GET /v1/jobs/a/why", &format!("{own} | ! hidden | ! bob"))]);
        world.talk(&[("GET /v1/jobs/a?fields=standing_problems", &format!("{own} | ! bob"))]);
    }
}

#[test]
fn a_scope_has_a_standing_problem_that_another_job_had_first() {
    for (user, wanted) in [
        ("ann", "200 | ~ a would fail on n1: add it | ! No job needs | ! hidden | ! other jobs"),
        ("bob", "200 | ! would fail | ! hidden"),
    ] {
        let mut world = planted();
        let subject = ProblemSubject::User(user.into());
        let finding = Finding::new(ProblemCause::UserRefused, subject, "add it");
        let finding = Finding { job: "hidden".into(), has_other_jobs: true, ..finding };
        let problem = StandingProblem { finding, nodes: vec![node(1)], since: NOON, ended: None };
        world.apply(Record::Problem(Box::new(problem)));
        as_scoped(world, Role::Read, of_ann()).talk(&[("GET /v1/summary", wanted)]);
    }
}

#[test]
fn a_scope_without_user_or_node_searches_the_changes_of_its_names() {
    let calls = named("c*").with_urls("http://h/").unwrap();
    for (role, scope, target, wanted) in [
        (Role::Write, named("c*"), "audit/changes?job=c1", "200"),
        (Role::Write, calls.clone(), "audit/changes?name=c1&action=delete", "200"),
        (Role::Write, calls.clone(), "audit/changes?job=a", "403"),
        (Role::Write, calls.clone(), "audit/changes?job=", "403"),
        (Role::Write, calls.clone(), "audit/changes?job=c1&name=a", "400"),
        (Role::Write, calls.clone(), "audit/changes?job=c1&who=ann", "403"),
        (Role::Write, calls.clone(), "audit/runs?job=c1", "403"),
        (Role::Write, of_ann(), "audit/changes?job=c1", "403"),
        (Role::Write, named("c*").with_node("n1").unwrap(), "audit/changes?job=c1", "403"),
        (Role::Run, named("c*"), "audit/changes?job=c1", "403"),
        (Role::Write, calls, "jobs/c1/why", "404 | ~ see /v1/audit/changes?job=c1"),
        (Role::Write, of_ann(), "jobs/c1/why", "404 | ! audit"),
    ] {
        as_scoped(routes::world(), role, scope).talk(&[(&format!("GET /v1/{target}"), wanted)]);
    }
}
