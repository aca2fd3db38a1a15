//! Tests of jobs as files: in requests, in responses, and there and back.

use super::changes::upgraded;
use super::*;
use bellwether_base::rng::Rng;
use bellwether_job::testing::random_spec;
use bellwether_job::{RunOn, RunTotals, Spec, render};
use serde_json::{Value, json};

/// A request with a job file as its body.
fn send(head: &str, file: &str) -> String {
    format!("{head}\n\n{}", json!({ "file": file }))
}

const FILE: &str =
    "[a]\nschedule = @daily\ncommand <<END\ntrue\nfalse\nEND\nshell = true\ntags.a.b = c\n";

#[test]
fn a_request_can_have_a_file_instead_of_keys() {
    World::new().talk(&[
        (
            &send("POST /v1/jobs", &(FILE.to_owned() + "owner = ann\n")),
            r#"201 | Location: /v1/jobs/a | ~ "command":"true\nfalse" | ~ "tags":{"a.b":"c"}"#,
        ),
        // What the file does not have gets its default.
        (&send("PUT /v1/jobs/a", FILE), r#"201 | ~ "owner":"" | ~ "version":4"#),
        (&send("POST /v1/jobs\nIf-None-Match: *", FILE), "412 | ~ \"the job already exists"),
        (&send("POST /v1/jobs", FILE), "201 | X-Unchanged: true"),
        (&send("PUT /v1/jobs/b", FILE), r#"400 | ~ "line 1: name: "#),
        (&send("PATCH /v1/jobs/a", FILE), "400 | ~ file: has a whole definition"),
        // Other keys make it a job object, in which this key has no meaning.
        (&put("c", r#""file":"[a]""#), "201 | X-Ignored-Keys: file | ~ \"name\":\"c\""),
        ("POST /v1/jobs\n\n{\"file\":5}", "400 | ~ name: is missing"),
    ]);
}

#[test]
fn what_is_wrong_in_a_file_has_its_line() {
    for (file, message) in [
        ("", "line 1: a job begins with its name, as in [backup]"),
        ("[a]\nscedule = x\n", "line 2: \"scedule\" is not a key of a job; did you mean schedule?"),
        ("[a]\n\nschedule = 99 * * * *", "line 3: schedule: minute field: 99 is out of range"),
        ("[a]\nschedule = @daily", "line 1: command: is missing"),
        ("[a b]\nschedule = @daily", "line 1: name: "),
        ("[a]\nschedule = @daily\n[b]", "line 3: another job begins here; give only one"),
        (
            "[a]\nschedule = @daily\ncommand = x\nparent_job = b",
            "line 4: parent_job: there is no job named \"b\"",
        ),
        (
            "[a]\nschedule = @daily\ncommand = x\ntags.b <<END\n",
            "line 4: tags.b: the line \"END\" is",
        ),
    ] {
        let refused = World::new().body(&send("POST /v1/jobs", file), 400);
        let found = refused["error"].as_str().unwrap();
        assert!(found.starts_with(message), "{file}\n{found}");
    }
}

#[test]
fn an_answer_has_the_file_of_a_job_if_fields_names_it() {
    let mut world = upgraded();
    let file = json!({ "file": FILE.replace("@daily\n", "@daily\nzone = UTC\n") });
    world.talk(&[
        (&send("POST /v1/jobs?dry-run&fields=file", FILE), &format!("201 | = {file}")),
        ("GET /v1/jobs/a?fields=file", "404"),
        (&send("POST /v1/jobs?fields=name", FILE), r#"201 | = {"name":"a"}"#),
        ("GET /v1/jobs/a?fields=file", &format!("200 | = {file}")),
        ("GET /v1/jobs/a", "200 | ! \"file\""),
        (
            "PATCH /v1/jobs/a?dry-run&fields=disabled,file\n\n{\"command\":\"x\",\"tags\":null}",
            concat!(
                r#"201 | = {"disabled":false,"#,
                r#""file":"[a]\nschedule = @daily\nzone = UTC\ncommand = x\n"#,
                r#"shell = true\nrun_on = all\n"}"#
            ),
        ),
        (
            "PATCH /v1/jobs/a?dry-run&fields=file\n\n{\"tags\":{}}",
            &format!("201 | X-Unchanged: true | = {file}"),
        ),
        (
            "GET /v1/jobs/a?fields=schedule_text",
            r#"200 | = {"schedule_text":"at 00:00 every day, UTC"}"#,
        ),
        ("GET /v1/jobs/a?fields=id&pretty", "200 | = {\n    \"id\": \"a\"\n}\n"),
        ("GET /v1/jobs/a?fields=nme", "400 | ~ did you mean name?"),
        ("GET /v1/jobs?fields=file", "400 | ~ no key \\\"file\\\""),
    ]);
}

#[test]
fn the_file_of_a_job_has_no_more_secrets_than_the_job() {
    let mut world = upgraded();
    world.body(&put("a", r#""env":{"KEY":"abc"}"#), 201);
    for (role, line) in [(Role::Read, "env.KEY = ********\n"), (Role::Write, "env.KEY = abc\n")] {
        world.peer = peer(Some(role));
        let shown = world.body("GET /v1/jobs/a?fields=file", 200);
        let wanted =
            format!("[a]\nschedule = @manually\nzone = UTC\ncommand = true\n{line}run_on = all\n");
        assert_eq!(shown["file"], wanted, "{role:?}");
    }
}

/// The file that a dry run of a definition shows is the one of the stored job, and storing that
/// changes nothing.
#[test]
fn every_job_survives_its_file() {
    let mut world = upgraded();
    for zone in ["Europe/Paris", "Asia/Tokyo"] {
        world.zones.insert(zone.into(), Zone::utc());
    }
    for seed in 0..100 {
        let spec = random_spec(&mut Rng::new(seed));
        let run_on = if spec.run_on == RunOn::Parent { RunOn::All } else { spec.run_on };
        let spec = Spec { name: "a".into(), parent_job: String::new(), run_on, ..spec };
        let spec = Spec { parent_on: bellwether_job::ParentOn::Success, ..spec };
        let mut job = Vec::new();
        render(&spec.to_bytes(), &RunTotals::default(), &mut job);
        let job = String::from_utf8(job).unwrap();
        let planned = world.body(&format!("POST /v1/jobs?dry-run&fields=file\n\n{job}"), 201);
        world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
        let stored: Value = world.body("GET /v1/jobs/a?fields=file", 200);
        assert_eq!(stored, planned, "seed {seed}");
        let again = world.ask(&format!("PUT /v1/jobs/a\n\n{stored}"));
        let shown = format!("seed {seed}: {job}\n{}\n{}", stored["file"], body_text(&again));
        assert_eq!(header(&again, "X-Unchanged"), Some("true"), "{shown}");
    }
}
