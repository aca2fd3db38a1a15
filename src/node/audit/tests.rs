use bellwether_api::host::ProblemKind;
use bellwether_scheduler::audit::ArchiveEvent;

use super::*;
use crate::testing::{at, every_second, node_after, records_of, sync};
use crate::{Input, Node};

fn node() -> Node {
    let mut node = node_after(records_of(&every_second()), 0);
    sync(&mut node);
    node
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
        let last_server = NodeId::new(asked);
        let lacking = lacking.iter().map(gap).collect();
        let hole = Hole { last_server, lacking, ..Hole::new(5..=9, at(0).mono) };
        assert_eq!(hole.next(&others, has_leader, at(seconds).mono), NodeId::new(next));
        assert_eq!(hole.gap().last, [9, 7, 6][hole.lacking.len()]);
    }
}

#[test]
fn a_log_that_cannot_be_written_is_a_problem_until_it_can() {
    let mut node = node();
    for error in [Some("no space".to_owned()), None] {
        let status = ArchiveStatus { error: error.clone(), ..ArchiveStatus::default() };
        node.handle(Input::Audit(ArchiveEvent::Status(status.into())), at(0));
        assert_eq!(
            node.health.host().problems().contains_key(&ProblemKind::AuditLog),
            error.is_some()
        );
    }
}
