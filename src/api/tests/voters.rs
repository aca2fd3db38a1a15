//! Tests of the routes for voters.

use bellwether_scheduler::store::{Condition, Impairment};

use super::*;

/// Three servers, a worker, and one server that has left.
fn world() -> World {
    let mut world = World::new();
    world.apply(Record::Node(member(2, "n2")));
    world.apply(Record::Node(member(3, "n3")));
    world.apply(Record::Node(Member { server: false, ..member(4, "w1") }));
    world.apply(Record::Node(Member { state: MemberState::Left, ..member(5, "n5") }));
    world
}

/// The names in a list of names or members.
fn names(list: &serde_json::Value) -> Vec<&str> {
    let values = list.as_array().unwrap().iter();
    values.filter_map(|value| value.get("Name").unwrap_or(value).as_str()).collect()
}

#[test]
fn the_wanted_voters_are_recorded_and_shown() {
    let mut world = world();
    for (request, wanted, warns) in [
        ("GET /v1/voters", "n1", false),
        ("POST /v1/voters\n\n{\"add\":[\"n2\",\"n3\"]}", "n1,n2,n3", false),
        ("POST /v1/voters\n\n{\"add\":[\"n2\"]}", "n1,n2,n3", false),
        ("DELETE /v1/voters/n2", "n1,n3", true),
        ("POST /v1/voters/replace\n\n{\"old\":\"n1\",\"new\":\"n2\"}", "n2,n3", true),
        ("POST /v1/voters\n\n{\"add\":\"n1\",\"remove\":[\"n2\",\"n3\"]}", "n1", false),
        ("POST /v1/voters\n\n{\"add\":[\"00000002\"],\"remove\":[]}", "n1,n2", true),
    ] {
        let shown = world.body(request, 200);
        assert_eq!(names(&shown["wanted"]).join(","), wanted, "{request}");
        assert_eq!(names(&shown["voters"]), ["n1"], "only the leader changes the actual voters");
        assert_eq!(shown["under_way"], wanted != "n1", "{request}");
        assert_eq!(shown["warnings"] != serde_json::json!([]), warns, "{request}");
        assert_eq!(shown["tolerates"], 0, "a server that is to vote does not count yet");
    }
}

/// Such a voter has no name, so requests must accept its number.
#[test]
fn a_voter_that_never_registered_can_be_replaced_by_its_number() {
    let mut world = world();
    world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1), node(9)])));
    world.apply(Record::Node(Member::absent_founder(node(9), "n9".into())));
    let replace = "POST /v1/voters/replace\n\n{\"old\":\"00000009\",\"new\":\"n2\"}";
    assert_eq!(names(&world.body(replace, 200)["wanted"]), ["n1", "n2"]);
}

/// `n1` has the ids 1, which responds, and 8 and 9, which have left. `n2` does not respond.
#[test]
fn of_several_nodes_with_one_name_only_one_that_has_left_is_chosen() {
    let replace = |old: &str, new: &str| {
        format!("POST /v1/voters/replace\n\n{{\"old\":\"{old}\",\"new\":\"{new}\"}}")
    };
    let remove = || "DELETE /v1/voters/n1".to_owned();
    let forget = || "DELETE /v1/members/n1".to_owned();
    let both = "409 | ~ several nodes are named n1 | ~ 00000001 (alive), 00000009 (left)";
    for (left, before, request, response, after) in [
        (&[9][..], &[2, 3, 9][..], replace("n1", "n1"), "200 | ! has left", &[1, 2, 3][..]),
        (&[9], &[1, 2, 3], replace("n1", "n1"), "200", &[1, 2, 3]),
        (&[9], &[1, 2, 9], replace("n1", "n1"), "200", &[1, 2]),
        (&[8, 9], &[2, 3, 9], replace("n1", "n1"), "200", &[1, 2, 3]),
        (&[8, 9], &[2, 8, 9], replace("n1", "n1"), "409 | ~ 00000008 (left)", &[2, 8, 9]),
        (&[9], &[1, 2, 9], replace("n1", "n3"), "200", &[1, 2, 3]),
        (&[9], &[1, 2], replace("n1", "n3"), both, &[1, 2]),
        (&[9], &[1, 2], replace("00000001", "n3"), "200", &[2, 3]),
        (&[], &[1, 2, 3], replace("n2", "n2"), "409 | ~ the old server, 00000002", &[1, 2, 3]),
        (&[], &[1], replace("n2", "n3"), "409 | ~ n2 does not vote", &[1]),
        (&[9], &[1, 2, 9], remove(), "200", &[1, 2]),
        (&[9], &[1, 2], remove(), both, &[1, 2]),
        (&[9], &[1, 9], "GET /v1/voters".into(), "200 | ~ n1 (00000009) has left", &[1, 9]),
        (&[9], &[1], forget(), "200 | ~ \"id\":\"00000009\"", &[1]),
        (&[9], &[2, 9], forget(), "409 | ~ n1 votes", &[2, 9]),
        (&[8, 9], &[1], forget(), "409 | ~ 00000008 (left), 00000009 (left)", &[1]),
    ] {
        let nodes = |ids: &[u32]| ids.iter().map(|&id| node(id)).collect::<Vec<_>>();
        let mut world = world();
        for &id in left {
            world.apply(Record::Node(Member { state: MemberState::Left, ..member(id, "n1") }));
        }
        world.apply(Record::Config(Servers::of(ClusterId(5), nodes(before))));
        world.now.mono = world.now.mono + Duration::from_mins(1);
        world.talk(&[(&request, response)]);
        assert_eq!(world.state.servers().wanted, nodes(after), "{request} with {before:?}");
    }
}

#[test]
fn impossible_requests_are_refused_with_the_reason() {
    let mut world = world();
    let many = (6..=12).map(|id| format!("m{id}")).collect::<Vec<_>>();
    for (at, name) in many.iter().enumerate() {
        world.apply(Record::Node(member(6 + at as u32, name)));
    }
    let all = format!("POST /v1/voters\n\n{{\"add\":{many:?}}}");
    let more = format!("POST /v1/voters\n\n{{\"add\":{:?}}}", vec!["n2"; 17]);
    world.talk(&[
        ("POST /v1/voters", "400 | ~ not a valid JSON object"),
        ("POST /v1/voters\n\n{}", "400 | ~ name nodes in"),
        ("POST /v1/voters\n\n{\"add\":[1]}", "400 | ~ list of at most 16 names"),
        (&more, "400 | ~ list of at most 16 names"),
        ("POST /v1/voters\n\n{\"add\":[\"x\"]}", "404 | ~ no node named"),
        ("POST /v1/voters\n\n{\"add\":[\"w1\"]}", "409 | ~ only a server can vote"),
        ("POST /v1/voters\n\n{\"add\":[\"n5\"]}", "409 | ~ has left"),
        (&all, "409 | ~ 8 voters are too many; at most 7 vote"),
        ("DELETE /v1/voters/n1", "409 | ~ the last voter"),
        ("POST /v1/voters/replace\n\n{\"old\":\"n1\"}", "400 | ~ its replacement"),
        ("POST /v1/voters/transfer", "409 | ~ no other voter"),
        ("POST /v1/voters/transfer\n\n{\"to\":\"n2\"}", "409 | ~ does not vote"),
        ("POST /v1/voters/transfer\n\n{\"to\":\"n1\"}", "200 | ~ \"role\":\"leader\""),
        ("POST /v1/voters/transfer\n\n{\"to\":7}", "400 | ~ must be the name of a node"),
        ("GET /v1/voters", "200 | ~ \"wanted\":[\"n1\"]"),
    ]);
}

#[test]
fn a_worker_shows_its_status_and_refers_to_the_servers() {
    let mut world = world();
    world.is_server = false;
    world.talk(&[
        ("GET /v1", "200"),
        ("GET /health", "200"),
        ("GET /v1/jobs", "503 | ~ not_a_server"),
        ("POST /v1/jobs\n\n{\"name\":\"a\"}", "503 | ~ send the request to a server"),
        ("GET /v1/voters", "503 | ~ not_a_server"),
        ("POST /v1/leave", "200"),
    ]);
}

#[test]
fn a_transfer_is_refused_only_if_the_new_leader_would_hand_over_again() {
    for (cause, wanted) in [
        (Impairment::NoResponse, "200"),
        (Impairment::NoLauncher, "409 | ~ so it cannot lead"),
        (Impairment::DiskFull, "409 | ~ so it cannot lead"),
    ] {
        let mut world = world();
        let voters = vec![node(1), node(2), node(3)];
        world.apply(Record::Config(Servers { voters, ..world.state.servers().clone() }));
        if cause != Impairment::NoResponse {
            world.heard_until.insert(node(2), world.now.mono + Duration::from_secs(1));
        }
        world.dispatch.set_condition(node(2), Some(Condition { cause, since: NOON }));
        world.talk(&[("POST /v1/voters/transfer\n\n{\"to\":\"n2\"}", wanted)]);
    }
}
