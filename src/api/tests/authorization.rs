//! Tests of who may change which job, for each route in the table and each role.

use std::assert_matches;
use std::rc::Rc;

use bellwether_job::Spec;

use super::changes::upgraded;
use super::routes::ROUTES;
use super::*;

/// The users of jobs, and whether the role `write` may change their jobs.
const USERS: [(&str, bool); 3] = [("", true), ("www-data", true), ("root", false)];

/// Requests that change the job `a`, beside those that the table of routes has.
const MORE: [&str; 6] = [
    "PATCH /v1/jobs/a\n\n{\"run_as_user\":null,\"command\":\"x\"}",
    "POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@manually\",\"command\":\"x\"}",
    "PUT /v1/jobs/a\n\n{\"file\":\"[a]\\nschedule = @manually\\ncommand = x\"}",
    "POST /v1/restore\n\n[{\"name\":\"a\",\"schedule\":\"@manually\",\"command\":\"x\"}]",
    "POST /v1/restore?set=s&prune&delete-up-to=1\n\n[]",
    "POST /v1/restore?set=t&adopt\n\n[{\"name\":\"a\",\"schedule\":\"@daily\",\"command\":\"x\"}]",
];

/// The job `a` of the set `s` with the ended run 5 and the open run 7.
fn world_with(user: &str, disabled: bool) -> World {
    let mut world = upgraded();
    let keys = format!(r#""run_as_user":"{user}","disabled":{disabled},"metadata":{{"set":"s"}}"#);
    world.talk(&[(&put("a", &keys), "201"), ("POST /v1/jobs/a/run", "200")]);
    world.end(5, 1, FinalState::Succeeded, b"");
    world.talk(&[("POST /v1/jobs/a/run", "200 | X-Execution-Group: 7")]);
    world
}

/// What only an editor of `a` may change: its definition and its ended runs.
fn protected(world: &World) -> Option<(Rc<[u8]>, u64)> {
    world.state.job_named("a").map(|job| (Rc::clone(&job.spec), job.counts().success_count))
}

#[test]
fn one_rule_holds_for_every_change_of_a_job() {
    let requests =
        ROUTES.iter().map(|row| row.0).chain(MORE).map(|text| text.replace("/4-", "/7-"));
    let mut changing = BTreeSet::new();
    for text in requests.filter(|text| !text.starts_with("GET ")) {
        for ((user, is_open), disabled) in
            USERS.into_iter().flat_map(|user| [(user, false), (user, true)])
        {
            let effect = |role: Role, text: &str| {
                let mut world = world_with(user, disabled);
                let before = protected(&world);
                world.peer = peer(Some(role));
                let status = world.ask(text).status;
                (status, protected(&world) != before)
            };
            let (status, changes) = effect(Role::Admin, &text);
            if changes {
                changing.insert(text.clone());
            }
            let (line, body) = text.split_at(text.find('\n').unwrap_or(text.len()));
            let dry = format!("{line}{}dry-run{body}", if line.contains('?') { '&' } else { '?' });
            for role in [Role::Read, Role::Run, Role::Write] {
                let what = format!("{text} by {role:?} on a job of {user:?}");
                let got = effect(role, &text);
                let got_dry = effect(role, &dry);
                assert!(!got_dry.1 && (changes || !got.1), "{what}");
                if changes {
                    let wanted =
                        if role == Role::Write && is_open { (status, true) } else { (403, false) };
                    assert_eq!((got, got_dry.0), (wanted, wanted.0), "{what}");
                }
            }
        }
    }
    assert_eq!(changing.len(), 8 + MORE.len(), "{changing:#?}");
}

#[test]
fn the_new_definition_is_authorized_too() {
    for (user, is_open) in USERS {
        let keys =
            format!(r#"{{"name":"a","schedule":"@daily","command":"x","run_as_user":"{user}"}}"#);
        for (route, status) in [
            ("POST /v1/jobs", 201),
            ("PUT /v1/jobs/a", 201),
            ("PATCH /v1/jobs/a", 201),
            ("POST /v1/restore", 200),
        ] {
            for mut world in [upgraded(), world_with("", false)] {
                world.peer = peer(Some(Role::Write));
                let wanted = if is_open {
                    status.to_string()
                } else {
                    "403 | ~ \"field\":\"run_as_user\"".into()
                };
                world.talk(&[(&format!("{route}\n\n{keys}"), &wanted)]);
            }
        }
    }
}

#[test]
fn a_file_may_have_an_unchanged_job_of_another_user() {
    let mut world = world_with("root", false);
    let job = put("a", r#""run_as_user":"root""#).replace("/v1/jobs", "/v1/restore?set=s");
    world.peer = peer(Some(Role::Write));
    world.talk(&[(&job, "200 | ~ unchanged"), (&job.replace("true", "false"), "403")]);
}

#[test]
fn a_job_with_a_unit_needs_the_role_admin() {
    let unit = r#"{"name":"u","schedule":"@manually","unit":"backup.service"}"#;
    let mut world = world_with("", false);
    world.talk(&[(&format!("POST /v1/jobs\n\n{unit}"), "201")]);
    world.peer = peer(Some(Role::Write));
    let refused = "403 | ~ a job with a unit needs the role admin";
    world.talk(&[
        (&format!("POST /v1/jobs\n\n{}", unit.replace("\"u\"", "\"v\"")), refused),
        ("PATCH /v1/jobs/a\n\n{\"command\":null,\"unit\":\"backup.service\"}", refused),
        ("PATCH /v1/jobs/u\n\n{\"command\":\"true\",\"unit\":null}", refused),
        ("DELETE /v1/jobs/u", refused),
        ("POST /v1/jobs/u/run", "200"),
    ]);
}

#[test]
fn a_backup_and_replace_need_the_role_admin() {
    let mut world = world_with("", false);
    let backup = body_text(&world.ask("GET /v1/backup"));
    world.peer = peer(Some(Role::Write));
    world.talk(&[
        (&format!("POST /v1/restore\n\n{backup}"), "403 | ~ of a backup need the role admin"),
        (&format!("POST /v1/restore?partial\n\n{backup}"), "403 | ! partial"),
        ("POST /v1/restore?replace\n\n[]", "403 | ~ replace needs the role admin"),
    ]);
}

/// The jobs of a restore are authorized when they are read, long before they take effect.
#[test]
fn a_restore_fails_if_a_job_was_given_to_another_user_meanwhile() {
    for mut world in [upgraded(), world_with("", false)] {
        let request = request("POST /v1/restore");
        let writer = peer(Some(Role::Write));
        let ApiAction::Restore(mut restore) = handle(world.view(), &request, &writer) else {
            panic!("it is allowed")
        };
        let bytes = br#"[{"name":"a","schedule":"@daily","command":"x"}]"#.to_vec();
        restore.feed(&BodyPiece { bytes, is_last: true });
        assert_matches!(restore.next(&world.view(), 1), Ok(ReadStep::Item(_)));
        world.talk(&[(&put("a", r#""run_as_user":"root""#), "201")]);
        assert_eq!(
            restore.settle(&world.view()).map_err(|error| error.code),
            Err(ErrorCode::Conflict)
        );
    }
}

#[test]
fn only_an_admin_replaces_or_deletes_a_job_that_cannot_be_read() {
    for (text, status) in [(put("a", ""), "201"), ("DELETE /v1/jobs/a".to_owned(), "200")] {
        let mut world = upgraded();
        let spec = Spec { name: "a".into(), ..Spec::default() };
        world.apply(Record::JobPut(store::JobPut {
            name: "a".into(),
            spec: br#"{"name":"a","colour":"red"}"#.into(),
            timing: bellwether_scheduler::schedule::timing(&spec),
            facts: change::facts(&spec),
            mark: None,
            anchor: None,
        }));
        world.peer = peer(Some(Role::Write));
        world.talk(&[(&text, "403 | ~ only a newer version")]);
        world.peer = peer(Some(Role::Admin));
        world.talk(&[(&text, status)]);
    }
}

#[test]
fn what_a_reader_exports_has_no_secret_and_can_be_applied() {
    let mut world = upgraded();
    let job = r#"{"name":"a","schedule":"@daily","executor":"http","env":{"PW":"hunter2"},
        "notify":{"webhook":"http://h/hunter2"},
        "executor_config":{"url":"http://u:hunter2@h/","headers":"[\"K: hunter2\"]"}}"#;
    world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
    world.peer = peer(Some(Role::Read));
    for path in ["/v1/jobs", "/v1/jobs/a", "/v1/jobs/a?fields=file"] {
        world.talk(&[(&format!("GET {path}"), "200 | ~ http://u:********@h/ | ! hunter2")]);
    }
    let file = world.body("GET /v1/jobs/a?fields=file", 200);
    let keys =
        bellwether_job::format::file::parse_one(file["file"].as_str().unwrap()).unwrap().keys;
    let apply = format!("POST /v1/restore\n\n{}", serde_json::Value::from(keys));
    world.peer = peer(Some(Role::Write));
    world.talk(&[
        (&apply, r#"200 | = [{"name":"a","result":"unchanged"}]"#),
        (&format!("PUT /v1/jobs/a\n\n{file}"), "201 | X-Unchanged: true"),
        ("DELETE /v1/jobs/a", "200"),
        (&apply, "400 | ~ has a masked"),
    ]);
}

#[test]
fn a_password_in_a_command_is_masked_and_kept() {
    let mut world = upgraded();
    let job = |command| format!("PUT /v1/jobs/a\n\n{{\"schedule\":\"@daily\",{command}}}");
    world.body(&job(r#""command":"mysqldump -phunter2 shop""#), 201);
    world.body(&job(r#""executor_config":{"command":"mysqldump -phunter22 shop"}"#), 201);
    world.talk(&[("GET /v1/jobs/a", "200 | ~ -phunter22")]);
    world.peer = peer(Some(Role::Read));
    for path in ["/v1/jobs", "/v1/jobs/a", "/v1/jobs/a?fields=file", "/v1/jobs/a/versions"] {
        world.talk(&[(&format!("GET {path}"), "200 | ~ -p******** shop | ! hunter2")]);
    }
    let masked = world.body("GET /v1/jobs/a", 200);
    world.peer = peer(Some(Role::Write));
    world.talk(&[
        (&format!("PUT /v1/jobs/a\n\n{masked}"), "201 | X-Unchanged: true"),
        (&job(r#""command":"mysqldump -p******** other""#), "400 | ~ has a masked password"),
        ("GET /v1/jobs/a", "200 | ~ -phunter22"),
        ("DELETE /v1/jobs/a", "200"),
        (&format!("POST /v1/jobs\n\n{masked}"), "400 | ~ has a masked password"),
        (&job(r#""command":"sed -e 's|token=.*|token=********|' log""#), "201"),
    ]);
}

#[test]
fn the_secrets_of_a_request_stay_masked_when_the_job_becomes_a_command() {
    let mut world = upgraded();
    let job = r#"{"name":"a","schedule":"@daily","executor":"http","executor_config":{
        "url":"http://u:hunter2@h/","headers":"[\"K: hunter2\"]","extra":"hunter2",
        "backup_url":"http://u:hunter2@h/","method":"PUT"}}"#;
    world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
    world.body("PATCH /v1/jobs/a\n\n{\"executor\":\"shell\",\"command\":\"true\"}", 201);
    world.peer = peer(Some(Role::Read));
    for path in ["/v1/jobs", "/v1/jobs/a", "/v1/jobs/a?fields=file", "/v1/jobs/a/versions"] {
        world.talk(&[(&format!("GET {path}"), "200 | ~ u:********@h/ | ~ PUT | ! hunter2")]);
    }
    let masked = world.body("GET /v1/jobs/a", 200);
    world.peer = peer(Some(Role::Write));
    world.talk(&[(&format!("PUT /v1/jobs/a\n\n{masked}"), "201 | X-Unchanged: true")]);
}

#[test]
fn only_a_backup_brings_a_deceptive_name_or_a_url_that_cannot_work() {
    let request = r#""executor":"http","executor_config":{"url":"http://u:hunter/2@h/"}"#;
    for (name, keys, why) in [
        ("b\u{430}ckup", r#""command":"true""#, "mixes Latin and Cyrillic"),
        ("a", request, "in its password"),
        ("a", r#""command":"true","notify":{"webhook":"http://u:hunter#2@h/"}"#, "in its password"),
    ] {
        let mut world = upgraded();
        let job = |more: &str| format!(r#"{{"name":"{name}","schedule":"@daily",{keys}{more}}}"#);
        let refused = format!("400 | ~ {why} | ! hunter");
        world.talk(&[
            (&format!("POST /v1/jobs\n\n{}", job("")), &refused),
            (&format!("POST /v1/restore\n\n{}", job("")), &refused),
            (&format!("POST /v1/restore\n\n{}", job(r#","success_count":1"#)), "200"),
            (&format!("POST /v1/jobs\n\n{}", job(r#","note":"x""#)), "201"),
            (&format!("POST /v1/restore\n\n{}", job(r#","note":"y""#)), "200 | ~ replaced"),
        ]);
        world.peer = peer(Some(Role::Read));
        world.talk(&[("GET /v1/jobs", "200 | ! hunter")]);
    }
}
