//! Tests of all routes: methods, paths and roles.

use super::*;
use crate::router::{params, table};

/// All routes, each with a request, the role that it needs, the status of the response, and the
/// methods of its path. The requests expect the job `a` with the execution `4-n1-1`.
pub(super) const ROUTES: &[(&str, &str, u16, &str)] = &[
    ("GET /v1", "read", 200, "GET, HEAD"),
    ("GET /v1/jobs", "read", 200, "GET, HEAD, POST, PATCH"),
    (
        "POST /v1/jobs\n\n{\"name\":\"b\",\"schedule\":\"@manually\",\"command\":\"x\"}",
        "write",
        201,
        "",
    ),
    ("PATCH /v1/jobs\n\n{\"name\":\"a\",\"owner\":\"x\"}", "write", 201, ""),
    ("GET /v1/jobs/a", "read", 200, "GET, HEAD, PUT, PATCH, DELETE, POST"),
    ("PUT /v1/jobs/a\n\n{\"schedule\":\"@manually\",\"command\":\"x\"}", "write", 201, ""),
    ("PATCH /v1/jobs/a\n\n{\"owner\":\"x\"}", "write", 201, ""),
    ("DELETE /v1/jobs/a", "write", 200, ""),
    ("POST /v1/jobs/a", "run", 200, ""),
    ("POST /v1/jobs/a/run", "run", 200, "POST"),
    ("POST /v1/jobs/a/toggle", "write", 200, "POST"),
    ("POST /v1/jobs/a/enable", "write", 200, "POST"),
    ("POST /v1/jobs/a/disable", "write", 200, "POST"),
    ("POST /v1/jobs/a/notify-test", "run", 200, "POST"),
    ("GET /v1/jobs/a/next", "read", 200, "GET, HEAD"),
    ("GET /v1/jobs/a/why", "read", 200, "GET, HEAD"),
    ("GET /v1/jobs/a/outcomes", "read", 200, "GET, HEAD"),
    ("GET /v1/schedule/next?schedule=@daily", "read", 200, "GET, HEAD"),
    ("GET /v1/jobs/a/executions", "read", 200, "GET, HEAD, DELETE"),
    ("GET /v1/executions", "read", 200, "GET, HEAD"),
    ("GET /v1/upcoming", "read", 200, "GET, HEAD"),
    ("GET /v1/attention", "read", 200, "GET, HEAD"),
    ("GET /v1/summary", "read", 200, "GET, HEAD"),
    ("GET /v1/timeline", "read", 200, "GET, HEAD"),
    ("GET /v1/timeline/lanes", "read", 200, "GET, HEAD"),
    ("GET /v1/stats", "read", 200, "GET, HEAD"),
    ("GET /v1/metadata", "read", 200, "GET, HEAD"),
    ("GET /v1/receivers?step=15m", "read", 200, "GET, HEAD"),
    ("GET /v1/executions/a", "read", 200, "GET, HEAD"),
    ("GET /v1/jobs/a/executions/4-n1-1", "read", 200, "GET, HEAD"),
    ("DELETE /v1/jobs/a/executions", "write", 200, ""),
    ("GET /v1/jobs/a/executions/4-n1-1/output", "read", 200, "GET, HEAD"),
    ("POST /v1/jobs/a/executions/4-n1-1/kill", "run", 200, "POST"),
    ("POST /v1/jobs/a/executions/4-n1-1/forget", "write", 409, "POST"),
    ("GET /v1/leftovers", "read", 200, "GET, HEAD"),
    ("POST /v1/jobs/a/leftovers/4-n1-1/kill", "run", 409, "POST"),
    ("GET /v1/jobs/a/versions", "read", 200, "GET, HEAD, DELETE"),
    ("DELETE /v1/jobs/a/versions", "write", 200, ""),
    ("POST /v1/jobs/a/rollback", "write", 409, "POST"),
    ("GET /v1/jobs/a/rerun", "read", 200, "GET, HEAD, POST"),
    ("POST /v1/jobs/a/rerun?at=12:00", "run", 404, ""),
    ("POST /v1/jobs/a/executions/4-n1-1/rerun", "run", 409, "POST"),
    ("POST /v1/jobs/a/silence\n\n{\"for\":\"1h\"}", "write", 200, "POST"),
    ("POST /v1/jobs/a/unsilence", "write", 200, "POST"),
    (incidents::ACK, "write", 200, "POST"),
    ("GET /v1/incidents", "read", 200, "GET, HEAD"),
    ("GET /v1/deleted-jobs", "read", 200, "GET, HEAD"),
    ("GET /v1/suspensions", "read", 200, "GET, HEAD"),
    ("GET /v1/locks", "read", 200, "GET, HEAD"),
    ("GET /v1/busy", "read", 200, "GET, HEAD"),
    ("GET /v1/members", "read", 200, "GET, HEAD"),
    ("GET /v1/leader", "read", 200, "GET, HEAD"),
    ("GET /v1/isleader", "read", 200, "GET, HEAD"),
    ("GET /v1/leave", "admin", 200, "GET, POST"),
    ("POST /v1/leave", "admin", 200, ""),
    ("DELETE /v1/members/n1", "admin", 409, "DELETE"),
    ("POST /v1/members/n1/drain", "admin", 200, "POST"),
    ("POST /v1/members/n1/undrain", "admin", 200, "POST"),
    ("GET /v1/pause", "read", 200, "GET, HEAD, POST"),
    ("POST /v1/pause", "write", 200, ""),
    ("POST /v1/unpause", "write", 200, "POST"),
    ("POST /v1/restore\n\n[]", "write", 200, "POST"),
    ("GET /v1/backup", "admin", 200, "GET, HEAD"),
    ("GET /v1/audit", "audit", 200, "GET, HEAD"),
    ("GET /v1/audit/changes", "audit", 200, "GET, HEAD"),
    ("GET /v1/audit/runs", "audit", 200, "GET, HEAD"),
    ("GET /v1/audit/refusals", "audit", 200, "GET, HEAD"),
    ("GET /v1/audit/node", "audit", 200, "GET, HEAD"),
    ("GET /v1/voters", "read", 200, "GET, HEAD, POST"),
    ("POST /v1/voters", "admin", 400, ""),
    ("DELETE /v1/voters/n2", "admin", 404, "DELETE"),
    ("POST /v1/voters/replace", "admin", 400, "DELETE, POST"),
    ("POST /v1/voters/transfer", "admin", 409, ""),
    ("GET /v1/whoami", "read", 200, "GET, HEAD"),
    ("GET /v1/openapi.json", "read", 200, "GET, HEAD"),
    ("GET /metrics", "read", 200, "GET, HEAD"),
    ("GET /health", "none", 200, "GET, HEAD"),
    ("GET /ready", "none", 200, "GET, HEAD"),
];

pub(super) const ROLES: [&str; 6] = ["none", "read", "audit", "run", "write", "admin"];

/// Whether the role `has` allows what needs the role `needed`.
pub(super) fn may(has: &str, needed: &str) -> bool {
    let rank = |name| ROLES.iter().position(|role| *role == name);
    rank(has) >= rank(needed) && (has, needed) != ("run", "audit")
}

/// The job `a` (3) with the fire 4, whose run on n1 is open.
pub(super) fn world() -> World {
    let mut world = World::new();
    world.talk(&[(&put("a", ""), "201"), ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 4")]);
    world.apply(Record::Node(member(1, "n1")));
    world.state.continue_audit_log(store::AuditCounts { changes: 1, runs: 1 });
    world
}

#[test]
fn every_route_responds_and_requires_its_role() {
    assert_eq!(ROUTES.len(), table::ROUTES.len(), "a route is missing in this test");
    for (text, role, status, _) in ROUTES {
        world().talk(&[(text, &status.to_string())]);
        for name in ROLES {
            let mut world = world();
            world.peer = peer(Role::from_name(name));
            let wanted = match (may(name, role), name) {
                (true, _) => *status,
                (false, "none") => 401,
                (false, _) => 403,
            };
            world.talk(&[(text, &wanted.to_string())]);
        }
    }
}

#[test]
fn each_flag_of_ours_is_off_with_a_false_value_and_otherwise_on() {
    // The response, and the state after it.
    let effect = |text: &str, pairs: &[(&str, &str)]| {
        let mut request = request(text);
        request.query.extend(pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())));
        remove_false_flags(&mut request);
        let mut world = world();
        let response = world.answer(&request);
        (response.status, body_text(&response), response.headers, world.state.snapshot())
    };
    let mut with_effect = BTreeSet::new();
    for (text, ..) in ROUTES {
        let route = table::find(&request(text)).unwrap().route;
        let absent = effect(text, &[]);
        for flag in route.query.iter().chain(&[params::CONSISTENT, params::PRETTY]) {
            let is_dkrons = ["pretty", "runoncreate"].contains(&flag.key);
            if !is_dkrons && flag.kind != params::ParamKind::Flag {
                continue;
            }
            let on = effect(text, &[(flag.key, "")]);
            if on != absent {
                with_effect.insert(flag.key);
            }
            for value in ["false", "False", "0", "NO", "off"] {
                let found = effect(text, &[(flag.key, value)]);
                let holds = if is_dkrons { found.3 == on.3 } else { found == absent };
                assert!(holds, "{text} {}={value}: {}", flag.key, found.1);
            }
            for value in ["true", "1", "none"] {
                assert!(effect(text, &[(flag.key, value)]) == on, "{text} {}={value}", flag.key);
            }
        }
    }
    for key in ["dry-run", "kill", "replace", "runoncreate", "explain"] {
        assert!(with_effect.contains(key), "{key}: {with_effect:?}");
    }
    let warning = "201 | ~ runoncreate: counts with any value";
    world().talk(&[(&put("b", "").replace("jobs", "jobs?runoncreate=false"), warning)]);
}

#[test]
fn pretty_changes_only_the_white_space_of_json() {
    let send = |text: &str, keys: &[&str]| {
        let mut request = request(text);
        request.query.extend(keys.iter().map(|key| ((*key).to_owned(), String::new())));
        world().answer(&request)
    };
    let more = ["POST /v1/jobs/a/run?wait=1s", "GET /v1/jobs/a/next?explain", "OPTIONS /v1/jobs"];
    for text in ROUTES.iter().map(|(text, ..)| *text).chain(more) {
        let is_read = text.starts_with("GET");
        for keys in [&[][..], &["dry-run"]] {
            if is_read && !keys.is_empty() {
                continue;
            }
            let compact = send(text, keys);
            let indented = send(text, &[keys, &["pretty"]].concat());
            let is_json = header(&compact, "Content-Type").is_none();
            let mut wanted = body_text(&compact);
            if is_json && !text.ends_with("/v1/leave") {
                wanted =
                    String::from_utf8(bellwether_json::pretty::pretty(wanted.as_bytes())).unwrap();
            }
            assert_eq!(indented.status, compact.status, "{text} {keys:?}");
            assert_eq!(body_text(&indented), wanted, "{text} {keys:?}");
        }
    }
}

#[test]
fn the_tag_of_an_indented_body_is_its_hash() {
    let of_job: fn(&[u8]) -> u64 = |body| response::etag::job_hash(body, false);
    for (path, hash) in [("/v1/jobs/a", of_job), ("/v1/summary", bellwether_base::rng::stable_hash)]
    {
        let response = world().ask(&format!("GET {path}?pretty"));
        let hash = hash(body_text(&response).as_bytes());
        let tag = header(&response, "ETag").unwrap();
        assert!(tag.ends_with(&format!("{hash:016x}\"")), "{path}: {tag}");
    }
}

/// The tests reach every handler, so none of them reads a parameter that the table does not name.
#[test]
#[should_panic(expected = "the route does not name")]
fn a_handler_cannot_read_a_parameter_that_its_route_does_not_name() {
    let world = World::new();
    let request = request("GET /v1/jobs?kill");
    Call::new(&world.view(), &world.peer, &request, &[params::FORCE], &[]).has(&params::KILL);
}

#[test]
fn every_route_says_what_it_does_and_which_parameters_it_has() {
    let mut seen = BTreeSet::new();
    for route in table::ROUTES.iter() {
        let method = route.method.name();
        let path = route.path;
        assert!(seen.insert((method, path)), "{method} {path} appears twice");
        assert!(!route.summary.is_empty() && !route.summary.ends_with('.'), "{method} {path}");
        let keys: BTreeSet<&str> = route.query.iter().map(|param| param.key).collect();
        assert_eq!(keys.len(), route.query.len(), "{method} {path}: a parameter appears twice");
    }
}

#[test]
fn a_slash_at_the_end_of_the_path_is_ignored() {
    for (text, _, status, _) in ROUTES {
        let mut world = world();
        let (method, rest) = text.split_once(' ').unwrap();
        let end = rest.find(['?', '\n']).unwrap_or(rest.len());
        let slashed = format!("{method} {}/{}", &rest[..end], &rest[end..]);
        assert_eq!(world.ask(&slashed).status, *status, "{slashed}");
    }
}

#[test]
fn wrong_methods_get_a_list_of_the_allowed_ones() {
    let all = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "TRACE", "get", "PROPFIND"];
    let mut seen = 0;
    for (text, _, _, methods) in ROUTES.iter().filter(|row| !row.3.is_empty()) {
        let target = text.split([' ', '\n']).nth(1).unwrap();
        let allow = format!("{methods}, OPTIONS");
        for method in all.iter().filter(|method| !methods.split(", ").any(|own| own == **method)) {
            let wanted = format!("405 | Allow: {allow} | ~ not {method}");
            world().talk(&[(&format!("{method} {target}"), &wanted)]);
            seen += 1;
        }
        let wanted = format!("200 | Allow: {allow} | ~ OPTIONS");
        world().talk(&[(&format!("OPTIONS {target}"), &wanted)]);
    }
    assert!(seen > 100, "{seen}");
    let every = "200 | Allow: GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";
    world().talk(&[("OPTIONS *", every)]);
}

#[test]
fn neither_head_nor_options_changes_anything() {
    for (text, _, status, _) in ROUTES {
        let mut world = world();
        let before = world.state.applied();
        let target = text.split([' ', '\n']).nth(1).unwrap();
        let head = world.ask(&format!("HEAD {target}"));
        if text.starts_with("GET") && !target.ends_with("leave") {
            let get = world.ask(&format!("GET {target}"));
            assert_eq!((head.status, &head.headers), (get.status, &get.headers), "{text}");
            assert_eq!(head.status, *status);
        }
        world.ask(&format!("OPTIONS {target}"));
        assert_eq!(world.state.applied(), before, "{text}");
    }
    world().talk(&[("HEAD /v1/leave", "405"), ("HEAD /v1/jobs/a/run", "405")]);
}

#[test]
fn unknown_paths_and_objects_get_404() {
    world().talk(&[
        ("GET /v2", "404 | ~ \"code\":\"not_found\""),
        ("GET /v1/job", "404"),
        ("GET //v1/jobs", "404"),
        ("GET /v1//jobs", "404"),
        ("GET /V1/jobs", "404"),
        ("GET /v1/jobs//", "404"),
        ("GET /v1/jobs/A", "404 | ~ no job named \\\"A\\\""),
        ("GET /v1/jobs/%61", "200 | ~ \"name\":\"a\""),
        ("GET /v1/jobs/%2561", "404 | ~ %61"),
        ("GET /v1/jobs/a%2Fb", "404 | ~ a/b"),
        ("GET /v1/jobs/a%0d%0ab", "404 | ~ a\\\\r\\\\nb"),
        ("GET /v1/jobs/..", "400 | ~ '..'"),
        ("GET /v1/jobs/%2e%2e", "400 | ~ '..'"),
        ("GET /v1/jobs/%ff", "400 | ~ UTF-8"),
        ("GET /v1/jobs/%zz", "400 | ~ hexadecimal"),
        ("GET /v1/jobs/a?pretty", "200 | ~ \n    \"name\": \"a\""),
        ("GET /v1/jobs/none?pretty=false", "404 | ~ {\n    \"error\": \"there"),
        ("DELETE /v1/jobs/none", "404"),
        ("POST /v1/jobs/none", "404"),
        ("POST /v1/jobs/none/run", "404"),
        ("POST /v1/jobs/none/toggle", "404"),
        ("GET /v1/jobs/none/next", "404"),
        ("GET /v1/jobs/none/executions", "404"),
        ("GET /v1/executions/none", "404"),
        ("GET /v1/jobs/none/executions/4-n1-1", "404"),
        ("GET /v1/jobs/a/executions/5-n1-1", "404 | ~ no execution of this id"),
        ("GET /v1/jobs/a/executions/4-n1-2", "404"),
    ]);
    let long = format!("GET /v1/jobs/{}", "x".repeat(4_000));
    let body = world().body(&long, 404);
    assert!(body["error"].as_str().unwrap().len() < 200, "error messages truncate long names");
}

#[test]
fn without_a_leader_reads_work_and_changes_are_refused() {
    let mut world = world();
    world.established = false;
    world.not_ready = vec!["no_leader", "clock"];
    world.talk(&[
        ("GET /v1/jobs/a", "200"),
        ("GET /v1/isleader", "404 | = \"I am a follower\""),
        ("GET /v1/leader", "503 | ~ \"code\":\"no_leader\""),
        ("GET /ready", "503 | Retry-After: 1 | ~ \"reasons\":[\"no_leader\",\"clock\"]"),
        ("GET /ready", "503 | ~ \"behind\":1,"),
        // Health checks often match the beginning of the text.
        ("GET /health", "200 | = {\"status\":\"healthy\",\"leader\":false}"),
        (&put("b", ""), "503 | ~ no_leader"),
        ("PATCH /v1/jobs/a\n\n{}", "503"),
        ("DELETE /v1/jobs/a", "503"),
        ("POST /v1/jobs/a", "503"),
        ("POST /v1/jobs/a/toggle", "503"),
        ("POST /v1/leave", "503"),
    ]);
    world.established = true;
    world.talk(&[("GET /v1/isleader", "200 | = \"I am a leader\"")]);
}

/// Clients of Dkron build the address of the leader from these values.
#[test]
fn a_node_without_a_network_shows_the_address_of_its_api() {
    for (bound, host, address, port) in [
        (None, "localhost", "", 0),
        (Some("127.0.0.1:8080"), "localhost:8080", "127.0.0.1", 8080),
        (Some("[::1]:81"), "10.0.0.9", "[::1]", 81),
        (Some("0.0.0.0:81"), "10.0.0.9", "10.0.0.9", 81),
        (Some("0.0.0.0:81"), "[::1]:99", "[::1]", 81),
        (Some("0.0.0.0:81"), "localhost:81", "", 0),
    ] {
        let mut world = World::new();
        world.api_address = bound.map(|bound| bound.parse().unwrap());
        world.apply(Record::Node(member(2, "n2")));
        world.apply(Record::Node(Member { address: "10.0.0.3:8946".into(), ..member(3, "n3") }));
        let members = world.body(&format!("GET /v1/members\nHost: {host}"), 200);
        let shown = |at: usize| (members[at]["Addr"].clone(), members[at]["Port"].clone());
        assert_eq!(shown(0), (address.into(), port.into()), "{bound:?}, {host}");
        assert_eq!(shown(1), ("".into(), 0.into()), "another node");
        assert_eq!(shown(2), ("10.0.0.3".into(), 8946.into()));
    }
}

#[test]
fn status_members_and_leader_have_the_format_for_old_clients() {
    let mut world = world();
    world.apply(Record::Node(Member { state: MemberState::Left, ..member(2, "n2") }));
    world.apply(Record::Node(member(3, "n3")));
    world.apply(Record::Node(member(4, "n4")));
    world.live.insert(node(3));
    let status = world.body("GET /v1", 200);
    assert_eq!((&status["serf"]["failed"], &status["serf"]["left"]), (&"1".into(), &"1".into()));
    assert_eq!(status["serf"]["encrypted"], "true");
    assert_eq!(status["agent"]["name"], "n1");
    assert_eq!(status["agent"]["jobs"], "1");
    assert_eq!(status["agent"]["leader"], "n1");
    assert_eq!(status["tags"]["role"], "web");
    for part in ["agent", "serf", "tags"] {
        let leaves = status[part].as_object().unwrap();
        assert!(leaves.values().all(serde_json::Value::is_string), "{part}");
    }
    let members = world.body("GET /v1/members", 200);
    let seed = ["Name", "Addr", "Port", "Tags", "Status", "ProtocolMin", "ProtocolMax"];
    let more = ["ProtocolCur", "DelegateMin", "DelegateMax", "DelegateCur", "id", "statusText"];
    for key in seed.iter().chain(&more) {
        assert!(members[0].get(key).is_some(), "{key}");
    }
    assert_eq!((&members[0]["Status"], &members[0]["statusText"]), (&1.into(), &"alive".into()));
    assert_eq!((&members[1]["Status"], &members[1]["role"]), (&3.into(), &"server".into()));
    assert_eq!((&members[2]["Status"], &members[2]["statusText"]), (&1.into(), &"alive".into()));
    assert_eq!((&members[3]["Status"], &members[3]["statusText"]), (&4.into(), &"failed".into()));
    let leader = world.body("GET /v1/leader", 200);
    assert_eq!((&leader["Name"], &leader["epoch"]), (&"n1".into(), &1.into()));
    world.talk(&[
        ("GET /v1/members?_start=1&_end=2", "200 | X-Total-Count: 4 | ~ n2 | ! \"n1\""),
        ("GET /v1/members?_sort=Name&_order=DESC&_end=1", "200 | ~ n4 | ! \"n1\""),
        ("GET /v1/members?_sort=color", "400 | ~ _sort must be"),
        ("GET /v1/leave", "200 | ~ \"statusText\":\"alive\""),
    ]);
}
