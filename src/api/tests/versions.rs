//! Tests of the history of a job's definition, and of rollbacks.

use serde_json::json;

use super::why::world;
use super::*;

fn rollback(version: &str) -> String {
    format!("POST /v1/jobs/a/rollback\n\n{{\"version\":{version}}}")
}

fn patch(keys: &str) -> String {
    format!("PATCH /v1/jobs/a\n\n{{{keys}}}")
}

#[test]
fn why_takes_a_suspension_for_no_change() {
    world().talk(&[
        (&put("a", ""), "201"),
        ("POST /v1/jobs/a/run", "200"),
        ("POST /v1/jobs/a/disable", "200"),
        ("POST /v1/jobs/a/enable", "200"),
        ("GET /v1/jobs/a/why", "200 | ! was changed since"),
    ]);
}

#[test]
fn each_version_has_its_author_its_definition_and_its_changes_without_secrets() {
    let mut world = world();
    world.talk(&[
        (&put("a", r#""env":{"PW":"one"}"#), "201"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 5"),
        (&patch(r#""command":"false","env":{"PW":"two"}"#), "201"),
        ("GET /v1/jobs/a/executions", "200 | ~ \"job_version\":4"),
        ("GET /v1/jobs/a/why", "200 | ~ The run has version 4; the job was changed since."),
        ("DELETE /v1/jobs/a", "200"),
        ("GET /v1/jobs/a/versions?_start=1&_end=2", "200 | X-Total-Count: 3 | ~ two | ! \"one"),
        ("GET /v1/jobs/b/versions", "404"),
    ]);
    world.peer = peer(Some(Role::Read));
    let list = world.body("GET /v1/jobs/a/versions", 200);
    let shown =
        |key: &str| json!(list.as_array().unwrap().iter().map(|it| &it[key]).collect::<Vec<_>>());
    assert_eq!(
        (shown("version"), shown("author")),
        (json!([7, 6, 4]), json!(["test", "test", "test"]))
    );
    assert_eq!(shown("deleted"), json!([true, false, false]));
    let changes = json!([
        {"key": "command", "old": "true", "new": "false"},
        {"key": "env.PW", "old": "********", "new": "********"},
    ]);
    assert_eq!(shown("changes"), json!([null, changes, null]));
    assert_eq!(list[2]["definition"]["env"], json!({"PW": "********"}));
}

#[test]
fn a_rollback_stores_an_earlier_definition_as_a_new_version() {
    world().talk(&[
        (&put("a", r#""env":{"PW":"one"}"#), "201"),
        (&rollback("null"), "409 | ~ no earlier version"),
        (&patch(r#""command":"bad","env":null,"schedule":"@hourly""#), "201 | ~ \"version\":5"),
        ("POST /v1/jobs/a/disable\n\n{\"reason\":\"oops\"}", "200 | ~ \"version\":6"),
        ("POST /v1/jobs/a/rollback?dry-run", "200 | X-Rolled-Back-To: 4 | ~ \"version\":6"),
        ("POST /v1/jobs/a/rollback\nIf-Match: 5", "412"),
        (
            "POST /v1/jobs/a/rollback",
            "200 | X-Rolled-Back-To: 4 | ~ \"version\":7 | ~ \"command\":\"true\" | ~ one | \
             ~ \"disabled\":true | ~ oops | ~ stays disabled",
        ),
        (&rollback("4"), "200 | X-Unchanged: true"),
        ("POST /v1/jobs/a/enable", "200 | ~ \"next\":null"),
        (&rollback("6"), "200 | ~ \"disabled\":false | ~ \"next\":\"2026-06-01T13:00:00Z\""),
        ("GET /v1/audit?action=rollback", "200 | X-Total-Count: 2"),
        (&rollback("3"), "404 | ~ no version 3; these are kept: 9, 8, 7, 6, 5, 4"),
        (&rollback("\"4\""), "400 | ~ must be the number"),
        ("POST /v1/jobs/a/rollback\n\n{\"verison\":4}", "400 | ~ takes version, not"),
        ("GET /v1/jobs/a", "200 | ~ \"version\":9"),
    ]);
}

#[test]
fn a_rollback_creates_a_deleted_job_again_if_it_can_be_stored_today() {
    world().talk(&[
        (&put("parent", ""), "201"),
        (&put("a", r#""parent_job":"parent","lock":"db""#), "201"),
        ("DELETE /v1/jobs/a", "200"),
        ("DELETE /v1/jobs/parent", "200"),
        ("POST /v1/jobs/a/rollback", "400 | ~ \"field\":\"parent_job\""),
        ("POST /v1/jobs/parent/rollback", "200 | X-Rolled-Back-To: 4"),
        (&put("b", r#""lock":"db","lock_slots":2"#), "201"),
        ("POST /v1/jobs/a/rollback", "409 | ~ \"field\":\"lock_slots\""),
        ("DELETE /v1/jobs/b", "200"),
        ("POST /v1/jobs/a/rollback", "200 | ~ \"parent_job\":\"parent\""),
        ("GET /v1/jobs/a/versions", "200 | X-Total-Count: 3 | ~ \"changes\":[]"),
        ("DELETE /v1/jobs/a/versions", "200 | ~ \"current\":true"),
        ("GET /v1/jobs/a/versions", "200 | X-Total-Count: 1"),
        ("DELETE /v1/jobs/b/versions", "200 | = []"),
        ("POST /v1/jobs/b/rollback", "404"),
        ("GET /v1/audit?action=clear_versions&job=b", "200 | X-Total-Count: 1"),
    ]);
}

#[test]
fn a_rollback_needs_the_rights_for_the_earlier_definition() {
    let mut world = world();
    world.host.any_writer.push("ann".into());
    world.talk(&[
        (&put("a", r#""run_as_user":"root","note":"of root""#), "201"),
        (&put("a", r#""run_as_user":"ann""#), "201"),
    ]);
    world.peer = peer(Some(Role::Write));
    world.talk(&[(&rollback("4"), "403 | ~ needs the role admin")]);
    world.peer.set_scope(Scope::default().with_user("ann").unwrap());
    world.talk(&[
        ("GET /v1/jobs/a/versions", "200 | X-Total-Count: 1 | ! root"),
        (&rollback("4"), "404"),
        (&rollback("null"), "409"),
    ]);
}

#[test]
fn a_rollback_without_a_version_does_not_choose_the_deleted_job_of_another_user() {
    let of = |user: &str, note: u8| put("a", &format!(r#""run_as_user":"{user}","note":"{note}""#));
    let delete = || "DELETE /v1/jobs/a".to_owned();
    let refused = r#"409 | ~ version 4 is that of a deleted job of \"ann\""#;
    for (steps, wanted) in [
        (vec![of("ann", 1), delete(), of("pg", 2)], refused),
        (vec![of("ann", 1), delete(), put("a", "")], refused),
        (vec![of("pg", 1), delete(), of("ann", 2), delete()], "409 | ~ version 6 is that of"),
        (vec![of("pg", 1), delete(), of("pg", 2)], "200 | X-Rolled-Back-To: 4 | ! belong"),
        (vec![of("ann", 1), delete(), of("pg", 2), of("pg", 3)], "200 | X-Rolled-Back-To: 6"),
        (vec![of("ann", 1), of("pg", 2)], r#"200 | ~ now belong to \"ann\""#),
    ] {
        let mut world = world();
        for step in &steps {
            assert!(world.ask(step).status < 300, "{step}");
        }
        world.talk(&[(&rollback("null"), wanted), (&rollback("4"), "200 | X-Rolled-Back-To: 4")]);
    }
}

#[test]
fn a_caller_deletes_only_versions_that_it_can_see() {
    let mut world = world();
    let of_ann = r#""run_as_user":"ann""#;
    world.talk(&[(&put("a", r#""run_as_user":"pg""#), "201"), (&put("a", of_ann), "201")]);
    world.talk(&[(&put("b", ""), "201"), ("DELETE /v1/jobs/b", "200"), (&put("b", of_ann), "201")]);
    world.peer.set_scope(Scope::default().with_user("ann").unwrap());
    world.talk(&[
        ("DELETE /v1/jobs/a/versions", "403 | ~ from before it was yours"),
        ("DELETE /v1/jobs/a", "200"),
        ("DELETE /v1/jobs/a/versions", "403"),
        ("PATCH /v1/jobs/b\n\n{\"note\":\"x\"}", "201"),
        ("DELETE /v1/jobs/b/versions", "200"),
    ]);
    world.peer.set_scope(Scope::default());
    world.talk(&[
        ("GET /v1/jobs/a/versions", "200 | X-Total-Count: 3 | ~ \"pg\""),
        ("GET /v1/jobs/b/versions", "200 | X-Total-Count: 3 | ~ \"deleted\":true"),
    ]);
}

#[test]
fn deleted_jobs_are_listed_until_their_name_is_in_use_again() {
    let mut world = world();
    for name in ["b", "Shop", "b"] {
        world.talk(&[(&put(name, ""), "201"), (&format!("DELETE /v1/jobs/{name}"), "200")]);
    }
    world.talk(&[
        ("GET /v1/deleted-jobs?_end=1", r#"200 | X-Total-Count: 2 | ~ "version":8 | ! Shop"#),
        ("GET /v1/deleted-jobs?q=sH", "200 | X-Total-Count: 1 | ~ Shop"),
        ("POST /v1/jobs/Shop/rollback", "200"),
        ("GET /v1/deleted-jobs", "200 | X-Total-Count: 1 | ! Shop"),
    ]);
}

#[test]
fn a_caller_who_may_see_secrets_can_ask_for_their_masks() {
    let mut world = world();
    world.body(&put("a", r#""env":{"KEY":"hunter2"}"#), 201);
    for path in ["/v1/jobs/a?", "/v1/jobs/a?fields=file&", "/v1/jobs/a/versions?"] {
        world.talk(&[
            (&format!("GET {path}"), "200 | ~ hunter2"),
            (&format!("GET {path}masked"), "200 | ~ KEY | ! hunter2"),
        ]);
    }
}

#[test]
fn the_directory_of_a_processor_is_a_secret_whose_change_is_listed() {
    let mut world = world();
    let change = r#"{"key":"processors.files.log_dir","old":null,"new":"********"}"#;
    let shown = |directory: &str| {
        format!(
            r#"200 | ~ {{"files":{{"log_dir":"{directory}"}},"log":{{}}}} | ~ {change} | ! files="#
        )
    };
    world.talk(&[
        (&put("a", r#""note":"x""#), "201"),
        (&put("a", r#""processors":{"log":{},"files":{"log_dir":"/pay"}}"#), "201"),
        ("GET /v1/jobs/a/versions", &shown("/pay")),
    ]);
    world.peer = peer(Some(Role::Read));
    world.talk(&[("GET /v1/jobs/a/versions", &shown("********"))]);
}
