//! The cause of a failed run appears wherever the run does.

use crate::common::server::read_request;
use crate::common::{Agent, DEADLINE, free_address, isolated, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::net::TcpListener;

const SECRET: &str = "c2VjcmV0";

/// Starts a server that responds with `status`, and returns its URL.
fn serve(status: u16) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            read_request(&client).expect("a request");
            write!(&client, "HTTP/1.1 {status} X\r\nContent-Length: 2\r\n\r\nno").expect("sent");
        }
    });
    url
}

/// The standard output and the standard error of a command.
fn printed(agent: &Agent, args: &[&str]) -> String {
    let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
    command.args(args).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    let output = command.output().expect("the program starts");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8")
}

/// Runs a job with these keys, and looks for `cause` in every place that shows the run.
#[track_caller]
fn check(mut job: Value, cause: &str) {
    let mut agent = Agent::start();
    let file = agent.home().join("notification");
    job["name"] = "a".into();
    job["schedule"] = "@manually".into();
    job["env"] = json!({ "TOKEN": SECRET });
    job["notify"] = json!({ "command": format!("tee {}", file.display()) });
    agent.unix().post("/v1/jobs", &job).expect(201);
    let followed = printed(&agent, &["run", "a", "-f"]);
    let notification: Value = wait_until(DEADLINE, "the notification is delivered", || {
        serde_json::from_slice(&fs::read(&file).ok()?).ok()
    });
    let logged = agent.wait_for_log("run failed");
    let reason = |path: &str| agent.get(path).json()[0]["reason"].to_string();
    for (place, text) in [
        ("run -f", followed.lines().last().unwrap_or_default().to_owned()),
        ("runs", printed(&agent, &["runs", "a"])),
        ("why", printed(&agent, &["why", "a"])),
        ("status", printed(&agent, &["status"])),
        ("executions", reason("/v1/jobs/a/executions")),
        ("lists without output", reason("/v1/executions?output_size_limit=0&fields=reason")),
        ("notification", notification["text"].to_string()),
        ("its execution", notification["execution"]["reason"].to_string()),
        ("log", logged),
    ] {
        assert!(text.contains(cause), "{place}: no {cause:?} in {text}");
        for unwanted in ["errno", "status 22", SECRET] {
            assert!(!text.contains(unwanted), "{place}: {unwanted:?} in {text}");
        }
    }
}

#[test]
fn a_command_that_fails_has_its_cause_everywhere() {
    let hungry = "head -c 99999999 /dev/zero | tail";
    for (job, cause) in [
        (json!({"command": "true", "run_as_user": "games"}), "has no policy file"),
        (json!({"command": "no-such-program"}), "there is no program"),
        (json!({"command": "true", "cwd": "/no/such"}), "does not exist"),
        (json!({"command": "true", "limits": {"open_files": 1 << 30}}), "the launcher itself"),
        (
            json!({"command": hungry, "shell": true, "limits": {"memory": "32MiB"}}),
            "it may have reached limits.memory (32MiB)",
        ),
    ] {
        check(job, cause);
    }
}

#[test]
fn a_request_that_fails_has_its_cause_everywhere() {
    for (mut config, cause) in [
        (json!({"url": format!("http://{}/", free_address())}), "Connection refused"),
        (json!({"url": serve(400)}), "the response has the status 400, not 200-299"),
        (json!({"url": serve(200), "expectCode": "201"}), "has the status 200, not 201"),
        (json!({"url": serve(200), "expectBody": "yes"}), "expectBody does not match"),
    ] {
        config["headers"] = json!([format!("Authorization: Basic {SECRET}")]).to_string().into();
        check(json!({"executor": "http", "executor_config": config}), cause);
    }
}
