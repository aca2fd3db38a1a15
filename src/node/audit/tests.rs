use bellwether_api::CallerOrigin;
use bellwether_core::audit::Refusal;
use bellwether_http::Method;

use super::*;
use crate::testing::{answered, ask, at, every_second, node_after, records_of, sync};
use crate::{Input, Node};

fn node() -> Node {
    let mut node = node_after(records_of(&every_second()), 0);
    sync(&mut node);
    node
}

fn tasks(node: &mut Node) -> Vec<AuditTask> {
    let task = |effect| if let Effect::Audit(task) = effect { Some(task) } else { None };
    std::iter::from_fn(|| node.poll_effect()).filter_map(task).collect()
}

#[test]
fn the_servers_are_asked_in_turn_until_none_can_have_the_entries() {
    let node = |number| NodeId::new(number).unwrap();
    let others = [2, 3].map(node).into();
    // The last server asked, those that lack the entries, whether the leader does, seconds, next.
    for (asked, lacking, has_leader, seconds, next) in [
        (0, &[][..], false, 0, 2),
        (2, &[], false, 0, 3),
        (3, &[], false, 0, 2),
        (3, &[2], true, 599, 3),
        (3, &[2], true, 600, 0),
        (3, &[2], false, 9_999, 3),
        (3, &[2, 3], false, 0, 0),
    ] {
        let gap =
            |number: &u32| (node(*number), Gap { last: 9 - u64::from(*number), is_expired: true });
        let asked = NodeId::new(asked);
        let lacking = lacking.iter().map(gap).collect();
        let hole = Hole { asked, lacking, ..Hole::new(5..=9, at(0).mono) };
        assert_eq!(hole.next(&others, has_leader, at(seconds).mono), NodeId::new(next));
        assert_eq!(hole.gap().last, [9, 7, 6][hole.lacking.len()]);
    }
}

#[test]
fn a_log_that_cannot_be_written_is_a_problem_until_it_can() {
    let mut node = node();
    for error in [Some("no space".to_owned()), None] {
        let status = ArchiveStatus { error: error.clone(), ..ArchiveStatus::default() };
        node.handle(Input::Audit(AuditNews::Status(status.into())), at(0));
        assert_eq!(node.core.host.problems().contains_key(&ProblemKind::AuditLog), error.is_some());
    }
}

#[test]
fn too_many_searches_are_refused() {
    let mut node = node();
    (0..=SEARCHES_MAX).for_each(|_| ask(&mut node, Method::Get, "/v1/audit/changes", ""));
    assert_eq!(answered(&mut node), ["503 overloaded"]);
    assert_eq!(tasks(&mut node).len(), SEARCHES_MAX);
}

#[test]
fn a_request_is_remembered_until_its_response_and_only_a_refusal_is_logged() {
    let mut node = node();
    let request = Request {
        method: Method::Delete,
        path: "/".repeat(2 * PATH_MAX_BYTES),
        query: vec![("token".into(), "secret".into())],
        headers: bellwether_http::Headers::default(),
        body: Vec::new(),
        host: None,
        version_10: false,
    };
    let peer = Caller::new(None, "eve", CallerOrigin::Network);
    (0..=REQUESTS_MAX as u64)
        .for_each(|id| node.core.auditor.watch(RequestId(id), &peer, &request));
    for (id, status) in [(0, Some(401)), (1, Some(404)), (2, None), (3, Some(403)), (4, Some(403))]
    {
        node.core.audit_response(RequestId(id), status);
    }
    assert_eq!(node.core.auditor.requests.len(), REQUESTS_MAX - 4);
    let request = format!("DELETE {}", "/".repeat(PATH_MAX_BYTES));
    let refusal = Refusal { wall: at(0).wall, actor: "eve".into(), request, status: 403, count: 1 };
    assert_eq!(tasks(&mut node), [AuditTask::Refuse(refusal.clone())]);
    node.handle(Input::Stop, at(0));
    assert_eq!(tasks(&mut node), [AuditTask::Refuse(refusal)], "the repetition is not lost");
}
