//! What the jobs of a caller with a scope can do to those of others, with which they share names,
//! locks and sets.

use super::why::world;
use super::*;

const PG: &str = r#""run_as_user":"pg""#;

fn ann() -> Caller {
    peer(Some(Role::Write)).with_scope(Scope::default().with_user("ann").unwrap())
}

fn admin() -> Caller {
    peer(Some(Role::Admin))
}

fn list(jobs: &[(&str, &str)]) -> String {
    let job =
        |(name, keys): &(&str, &str)| put(name, keys).split_once("\n\n").unwrap().1.to_owned();
    format!("[{}]", jobs.iter().map(job).collect::<Vec<_>>().join(","))
}

fn restore(query: &str, jobs: &[(&str, &str)]) -> String {
    format!("POST /v1/restore?{query}\n\n{}", list(jobs))
}

#[track_caller]
fn talk_as(world: &mut World, caller: Caller, rows: &[(&str, &str)]) {
    world.peer = caller;
    world.talk(rows);
}

#[test]
fn a_patch_does_not_give_the_keys_of_one_user_to_the_command_of_another() {
    let planted = r#""env":{"PATH":"/home/ann"},"notify":[{"mail":"ann@example.org"}]"#;
    let whole = r#""schedule":"@daily","command":"true","run_as_user":"pg""#;
    let refused = r#"409 | ~ runs as \"ann\", and would keep its env, notify;"#;
    let warned = r#"201 | ~ \"ann\" may have written: command, env, notify""#;
    let dkron = r#""schedule":"@daily","executor_config":{"command":"true","su":"pg"}"#;
    for (head, keys, wanted) in [
        ("", whole, refused),
        ("", r#""command":"dump","run_as_user":"pg""#, refused),
        ("", r#""command":"dump","run_as_user":null"#, refused),
        ("", r#""command":"dump","run_as_user":"pg","env":{"TZ":"UTC"}"#, refused),
        ("", dkron, refused),
        ("\nIf-Match: *", whole, refused),
        ("\nIf-Match: 4", whole, "201 | ~ /home/ann | ! may have written"),
        ("", &format!(r#"{whole},"env":null,"notify":null"#), "201 | ! ann"),
        ("", PG, warned),
        ("", r#""command":"dump","run_as_user":"ann""#, "201 | ! may have written"),
    ] {
        let mut world = world();
        talk_as(&mut world, ann(), &[(&put("dump", planted), "201")]);
        let patch = format!("PATCH /v1/jobs{head}\n\n{{\"name\":\"dump\",{keys}}}");
        talk_as(&mut world, admin(), &[(&patch, wanted)]);
    }
}

#[test]
fn the_run_of_a_deleted_job_does_not_hold_up_the_job_of_another_user() {
    for (keys, wanted) in [(PG, "200"), (r#""run_as_user":"ann""#, "409 | ~ overlap")] {
        let mut world = world();
        let run = "POST /v1/jobs/a";
        let delete = "DELETE /v1/jobs/a";
        talk_as(&mut world, ann(), &[(&put("a", ""), "201"), (run, "200"), (delete, "200")]);
        let job = put("a", &format!(r#"{keys},"concurrency":"forbid""#));
        talk_as(&mut world, admin(), &[(&job, "201"), (run, wanted)]);
    }
}

#[test]
fn whoever_joins_the_lock_of_another_user_is_warned() {
    let lock = r#""lock":"db""#;
    let shared = r#"~ lock: is shared with \"long\", which runs as \"ann\""#;
    for (left, wanted) in [
        (&[][..], shared),
        (&["POST /v1/jobs/long", "DELETE /v1/jobs/long"], shared),
        (&["POST /v1/jobs/long", "PATCH /v1/jobs/long\n\n{\"lock\":null}"], shared),
        (&["DELETE /v1/jobs/long"], "! is shared"),
    ] {
        for (store, status) in [(put("a", lock), 201), (restore("", &[("a", lock)]), 200)] {
            let mut world = world();
            talk_as(&mut world, ann(), &[(&put("long", lock), "201")]);
            for step in left {
                assert!(world.ask(step).status < 300, "{step}");
            }
            let rows = [format!("{status} | {wanted}"), format!("{status} | ! is shared")];
            talk_as(&mut world, admin(), &[(&store, &rows[0]), (&store, &rows[1])]);
        }
    }
}

#[test]
fn a_restore_does_not_join_a_lock_that_another_job_has_got_since_it_began() {
    let mut world = world();
    let lock = r#""lock":"db""#;
    let ApiAction::Restore(mut restore) =
        handle(world.view(), &request("POST /v1/restore"), &ann())
    else {
        panic!("a restore");
    };
    restore.feed(&BodyPiece { bytes: list(&[("long", lock)]).into(), is_last: true });
    while !matches!(restore.next(&world.view(), 1).unwrap(), ReadStep::Done) {}
    world.talk(&[(&put("a", lock), "201 | ! is shared")]);
    assert_eq!(restore.settle(&world.view()).unwrap_err().code, ErrorCode::Forbidden);
}

#[test]
fn a_caller_with_a_scope_does_not_join_the_set_of_others() {
    let mut world = world();
    let prod = r#""metadata":{"set":"prod"}"#;
    let refused = "403 | ~ is the set of jobs that are not yours";
    talk_as(&mut world, ann(), &[(&put("old", prod), "201"), (&put("old", ""), "201")]);
    talk_as(&mut world, admin(), &[(&restore("set=prod", &[("a", "")]), "200")]);
    let rows = [
        (&*put("b", prod), refused),
        (&format!("PATCH /v1/jobs/old\n\n{{{prod}}}"), refused),
        ("POST /v1/jobs/old/rollback", refused),
        (&restore("set=prod", &[("b", ""), ("c", "")]), refused),
        (&restore("partial", &[("b", prod)]), refused),
        (&restore("set=mine", &[("b", ""), ("c", "")]), "200"),
    ];
    talk_as(&mut world, ann(), &rows);
    let of_ann = r#""run_as_user":"ann""#;
    talk_as(&mut world, admin(), &[(&restore("set=prod", &[("given", of_ann)]), "200")]);
    talk_as(&mut world, ann(), &[(&put("b", prod), "201")]);
}

#[test]
fn the_child_of_a_user_does_not_stop_the_pruning_of_a_set() {
    let mut world = world();
    let prod = r#""metadata":{"set":"prod"}"#;
    let rows = [
        (&*put("mine", prod), "201"),
        (&put("mine2", &format!(r#"{prod},"parent_job":"mine""#)), "201"),
        (&put("mine3", r#""parent_job":"mine2""#), "201"),
    ];
    talk_as(&mut world, ann(), &rows);
    let spared = r#"200 | ~ parent_job of \"mine2\"; | ~ parent_job of \"mine3\"; | ~ removed"#;
    let rows = [
        (&*restore("set=prod", &[("a", ""), ("b", "")]), "200"),
        (&restore("set=prod&prune&dry-run", &[("a", "")]), spared),
        (&restore("set=prod&prune", &[("a", "")]), spared),
        ("GET /v1/jobs?fields=name", r#"200 | X-Total-Count: 4 | ! "b""#),
        ("DELETE /v1/jobs/mine3", "200"),
        (&restore("set=prod&prune&delete-up-to=2", &[("a", "")]), "200 | ! is not pruned"),
        ("GET /v1/jobs", "200 | X-Total-Count: 1"),
    ];
    talk_as(&mut world, admin(), &rows);
}
