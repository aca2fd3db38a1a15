//! Tests of the log of one node, and of the lines that are handed on.

use bellwether_base::exec::policy::{PolicyStatus, UserState};

use super::*;
use crate::audit::node::EVENTS_MAX;

impl Server {
    /// Notes `events`, and returns the entries that they have added.
    fn note(&mut self, events: Vec<NodeEvent>) -> Vec<String> {
        let before = self.node_log().len();
        for event in events {
            self.task(AuditTask::Note(Wall(5), event));
        }
        self.node_log().split_off(before)
    }

    fn node_log(&mut self) -> Vec<String> {
        let found = self.search(LogName::Node, Bound::Oldest, &AuditFilter::default(), 10_000);
        assert_eq!(verify(&found, Head::new()).0, "");
        let text = |it: LogEntry| format!("{} {} {}: {}", it.user, it.action, it.name, it.note);
        lines(&found).map(|line| text(parse(line).unwrap())).collect()
    }
}

fn tokens(rules: &[(&str, &str)]) -> Vec<NodeEvent> {
    let rules = rules.iter().map(|(name, value)| AccessRule::new(*name, *value));
    vec![NodeEvent::Access(AccessSource::Tokens, rules.collect())]
}

#[test]
fn each_change_of_a_rule_has_one_entry_also_if_the_agent_was_stopped() {
    let other = vec![NodeEvent::Access(AccessSource::Settings, vec![AccessRule::new("s", "x")])];
    let rows: [(Vec<NodeEvent>, &[&str]); 7] = [
        (tokens(&[]), &[]),
        (tokens(&[("a", "read"), ("b", "run")]), &["node grant a: read", "node grant b: run"]),
        (other, &["node grant s: x"]),
        (tokens(&[("b", "run"), ("a", "read"), ("a", "read")]), &[]),
        (tokens(&[("a", "write"), ("b", "run")]), &["node revoke a: read", "node grant a: write"]),
        (
            [tokens(&[("b", "run")]), tokens(&[("a", "write"), ("b", "run")])].concat(),
            &["node revoke a: write", "node grant a: write"],
        ),
        (tokens(&[]), &["node revoke a: write", "node revoke b: run"]),
    ];
    for restarts in [false, true] {
        let mut server = Server::with(LARGE, 0);
        for (events, wanted) in &rows {
            assert_eq!(server.note(events.clone()), *wanted, "{events:?}");
            if restarts {
                server.restart();
            }
        }
    }
}

#[test]
fn the_rules_in_force_are_granted_again_if_their_file_is_damaged() {
    let mut server = Server::with(LARGE, 0);
    server.note(tokens(&[("a", "read")]));
    server.disk.plant("granted", b"\xff\xff\xff\xff\xff");
    server.restart();
    assert_eq!(server.note(tokens(&[("a", "read")])), ["node grant a: read"]);
}

#[test]
fn a_policy_has_a_rule_for_each_user_and_each_grant() {
    let mut server = Server::with(LARGE, 0);
    let own = PolicyStatus { users: vec![("me".into(), UserState::Found)], ..Default::default() };
    let policy = PolicyStatus {
        path: Some("launcher.conf".into()),
        default_user: Some("me".into()),
        secrets: Some(vec![("db".into(), vec!["me".into(), "group:ops".into()])]),
        ..own.clone()
    };
    assert_eq!(server.note(NodeEvent::of_policy(&own, &[])), [""; 0]);
    let wanted = [
        "node grant policy any-writer: me",
        "node grant policy default-user: me",
        "node grant policy users: me",
        "node grant secret db: group:ops",
        "node grant secret db: me",
    ];
    assert_eq!(server.note(NodeEvent::of_policy(&policy, &["me".into()])), wanted);
    let older = PolicyStatus { secrets: None, ..policy };
    let wanted = ["node revoke policy any-writer: me"];
    assert_eq!(server.note(NodeEvent::of_policy(&older, &[])), wanted);
    assert_eq!(server.note(NodeEvent::of_policy(&own, &[])).len(), 4);
}

#[test]
fn events_wait_until_the_files_are_read_up_to_a_limit() {
    let mut server = Server::with(LARGE, 0);
    server.note(vec![NodeEvent::own(NodeAction::Start, "first")]);
    server.archive = Archive::new("n".into(), LARGE);
    for number in 0..=EVENTS_MAX {
        let actor = Some("uid 1000 (ann)".into());
        let event =
            NodeEvent::Action { actor, action: NodeAction::Backup, note: number.to_string() };
        server.task(AuditTask::Note(Wall(5), event));
    }
    let found = server.search(LogName::Node, Bound::Oldest, &AuditFilter::default(), 10_000);
    let entries = lines(&found).map(|line| parse(line).unwrap());
    let log = Vec::from_iter(entries.map(|it| format!("{} {}", it.action, it.note)));
    assert_eq!(log[..3], ["start first", "gap ", "backup 1"]);
    assert_eq!(log.len(), 2 + EVENTS_MAX);
}

#[test]
fn each_line_is_handed_on_once_when_it_is_durable_unless_it_was_copied() {
    let mut other = Server::with(LARGE, 3);
    assert_eq!(other.archive.take_written(), [b""; 0]);
    let mut server = Server::with(LARGE, 1);
    server.archive.keep_written();
    server.task(append(1));
    server.task(append(4));
    server.archive.flush(&mut server.disk).unwrap();
    assert_eq!(server.archive.take_written(), [b""; 0]);
    server.fill_from(&mut other);
    let all = server.all();
    assert_eq!(server.archive.take_written(), [lines(&all).next_back().unwrap()]);
    assert_eq!(server.archive.take_written(), [b""; 0]);
}
