//! A caller loses its rights while its change waits, at each place where it can wait.

use super::*;
use crate::testing::get;

const JOB: &str = r#"{"name":"new","schedule":"@manually","command":"true"}"#;

fn revoke(node: &mut Node, id: RequestId) {
    let refusal = Response::error(401, "unauthorized", "the token is gone");
    node.handle(Input::Revoked(id, Box::new(refusal)), node.now);
}

fn leader() -> Node {
    let spec = Spec { schedule: "@manually".into(), ..every_second() };
    let mut leader = node_after(records_of(&spec), 0);
    sync(&mut leader);
    leader
}

/// The method and a path of each route that changes something, from the document of the API.
fn changing_routes() -> Vec<(Method, String)> {
    let (_, document) = get(&mut leader(), "/v1/openapi.json");
    let document: serde_json::Value = serde_json::from_str(&document).unwrap();
    let mut routes = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let path = path.replace("{job}", "a").replace("{id}", "4-n-1").replace("{node}", "n");
        for method in methods.as_object().unwrap().keys().filter(|method| *method != "get") {
            routes.push((Method::from_name(&method.to_uppercase()), path.clone()));
        }
    }
    routes
}

#[test]
fn no_change_reaches_the_next_leader_after_its_caller_has_lost_its_rights() {
    let mut waited = 0;
    for (method, path) in changing_routes() {
        for is_sent_before in [false, true] {
            let forwarded_later = |is_revoked| {
                let mut node = follower();
                if !is_sent_before {
                    replicate(&mut node, 100, Vec::new());
                }
                ask(&mut node, method.clone(), &path, JOB);
                replicate(&mut node, 100, Vec::new());
                let mut answers = sync(&mut node);
                if is_revoked {
                    revoke(&mut node, RequestId(1));
                    answers.extend(sync(&mut node));
                }
                replicate(&mut node, 100, vec![Record::EpochStart { leader: other() }]);
                let statuses = crate::testing::answered(&mut node);
                (forwards(&mut node).len(), statuses)
            };
            // A node serves some routes by itself, and never repeats others.
            if forwarded_later(false).0 == 1 {
                assert_eq!(forwarded_later(true), (0, vec!["401 unauthorized".into()]), "{path}");
                waited += 1;
            }
        }
    }
    assert!(waited > 50, "{waited}");
}

#[test]
fn a_follower_tells_the_leader_and_passes_on_its_decision() {
    for (decision, status) in [(403, 401), (200, 200)] {
        let mut node = follower();
        ask(&mut node, Method::Post, "/v1/pause", "");
        let (number, _) = forwards(&mut node).remove(0);
        revoke(&mut node, RequestId(1));
        assert_eq!(messages(&mut node), [PeerMessage::Revoked(number)]);
        let response = Box::new(Response::json(decision, b"{}".to_vec()).into());
        node.handle(Input::Peer(other(), PeerMessage::Response(number, Index(0), response)), at(0));
        assert_eq!(replies(&mut node), [status]);
    }
}

#[test]
fn the_leader_gets_no_further_piece_of_a_restore() {
    let mut node = follower();
    ask(&mut node, Method::Post, "/v1/restore", "");
    let (number, _) = forwards(&mut node).remove(0);
    revoke(&mut node, RequestId(1));
    assert_eq!(crate::testing::answered(&mut node), ["401 unauthorized"]);
    assert_eq!(
        messages(&mut node),
        [PeerMessage::Revoked(number), PeerMessage::BodyPiece(number, 0, None)]
    );
}

#[test]
fn a_leader_drops_a_change_that_waits_but_not_one_that_is_in_the_journal() {
    let jobs = format!("[{JOB}]");
    for (path, body, has_to_wait, statuses) in [
        ("/v1/jobs/a/disable", "", false, [200, 200]),
        ("/v1/jobs/a/disable", "", true, [401, 403]),
        ("/v1/restore", "", false, [401, 403]),
        ("/v1/restore", &jobs, true, [401, 403]),
    ] {
        for (is_forwarded, status) in [false, true].into_iter().zip(statuses) {
            let mut leader = leader();
            if has_to_wait {
                ask(&mut leader, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
            }
            let response = if is_forwarded {
                let request = Request { headers: Headers::default(), ..request(path, body) };
                let (caller, request) = api::forwarded(peer(), request);
                leader.handle(Input::Peer(other(), forward(7, caller, request)), at(0));
                leader.handle(Input::Tick, at(0));
                answered(&mut leader, PeerMessage::Revoked(7))
            } else {
                let id = leader.requests.unused_id();
                ask(&mut leader, Method::Post, path, body);
                leader.handle(Input::Tick, at(0));
                revoke(&mut leader, id);
                sync(&mut leader).into_iter().find(|answer| answer.status != 201).unwrap()
            };
            sync(&mut leader);
            let state = leader.state();
            let is_changed =
                state.job_named("a").unwrap().facts.disabled || state.job_named("new").is_some();
            assert_eq!((response.status, is_changed), (status, status == 200), "{path} {body}");
        }
    }
}

#[test]
fn a_caller_without_rights_no_longer_waits_for_its_run() {
    let mut leader = leader();
    ask(&mut leader, Method::Post, "/v1/jobs/a/run?wait=1h", "");
    assert_eq!(sync(&mut leader), []);
    revoke(&mut leader, RequestId(1));
    assert_eq!(replies(&mut leader), [202]);
}
