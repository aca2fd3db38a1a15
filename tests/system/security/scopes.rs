//! The recipes of the manual for tokens that are limited, in a cluster.

use super::tokens::{TokenFile, ask};
use crate::common::{Agent, DEADLINE, Net, isolated, leader_of, program, wait_until};
use serde_json::json;

const MANUAL: &str = include_str!("../../../docs/security.md");

/// Runs the line of the manual that adds the token `name` to `file`, and returns the token.
fn follow_manual(name: &str, file: &TokenFile) -> String {
    let start = format!("bellwether keygen token {name} ");
    let line = MANUAL.lines().find(|line| line.starts_with(&start)).expect("the manual has it");
    let line = line.replace("/etc/bellwether/tokens", file.path().to_str().expect("a path"));
    let mut shell = isolated("/bin/sh");
    let made = shell.args(["-c", &line]).env("PATH", program().parent().expect("a directory"));
    let made = made.output().expect("the shell runs");
    assert!(made.status.success(), "{line}: {made:?}");
    let said = String::from_utf8(made.stderr).expect("text");
    said.split_whitespace().find(|word| word.starts_with("bw_")).expect("a token").to_owned()
}

#[test]
fn the_tokens_of_the_manual_keep_their_limits_on_each_server() {
    let file = TokenFile::new("");
    let home = tempfile::tempdir().expect("a directory");
    let [ann, ci, shop, auditor] =
        ["ann", "ci", "shop", "auditor"].map(|it| follow_manual(it, &file));
    let path = file.path().display().to_string();
    let servers = Net::draw().found(2, home.path(), |agent| agent.flag("--token-file", &path));
    let leader = &servers[leader_of(&servers)];
    for name in ["shop-deploy", "payroll"] {
        let job = json!({"name": name, "schedule": "@daily", "command": "echo printed"});
        leader.unix().post("/v1/jobs", job).expect(201);
    }
    leader.unix().post("/v1/jobs/payroll/run?wait=30s", "").expect(200);
    let job = |name| json!({"name": name, "schedule": "@daily", "command": "true"}).to_string();
    let mine = job("shop-report");
    let other = job("report");
    let list = format!("[{}]", job("shop-list"));
    for server in &servers {
        for (token, method, path, body, status, shown) in [
            (&ann, "GET", "/v1/jobs?consistent", "", 200, "payroll"),
            (&auditor, "GET", "/v1/audit", "", 200, "payroll"),
            (&auditor, "GET", "/v1/jobs/payroll", "", 200, "payroll"),
            (&auditor, "POST", "/v1/jobs/shop-deploy/run", "", 403, "you have audit"),
            (&ci, "POST", "/v1/jobs/shop-deploy/run?wait=30s", "", 200, "printed"),
            (&ci, "POST", "/v1/jobs/payroll/run", "", 404, r#"no job named \"payroll\""#),
            (&ci, "GET", "/v1/jobs", "", 200, "shop-deploy"),
            (&ci, "GET", "/v1/executions", "", 200, "shop-deploy"),
            (&ci, "GET", "/v1/upcoming", "", 200, "shop-deploy"),
            (&ci, "GET", "/metrics?cluster", "", 200, "job_name=\"shop-deploy\""),
            (&ci, "GET", "/v1/whoami", "", 200, r#""jobs":["shop-*"]}],"expires_at""#),
            (&shop, "POST", "/v1/jobs", &mine, 201, r#""run_as_user":"shop""#),
            (&shop, "POST", "/v1/restore", &list, 200, "shop-list"),
            (&shop, "POST", "/v1/jobs", &other, 403, "only change jobs named shop-*"),
            (&shop, "DELETE", "/v1/jobs/shop-deploy", "", 404, "no job named"),
            (&shop, "POST", "/v1/pause", "", 403, "concerns all jobs"),
            (&shop, "GET", "/v1/audit", "", 403, "concerns all jobs"),
        ] {
            let text = ask(&server.tcp(), token, method, path, Some(body)).expect(status).text();
            assert!(text.contains(shown), "{method} {path}: {text}");
            assert_eq!(text.contains("payroll"), shown.contains("payroll"), "{path}: {text}");
        }
    }
    let stored = leader.unix().get("/v1/jobs/shop-list").expect(200).json();
    assert_eq!(stored["run_as_user"], "shop");
}

#[test]
fn a_server_that_has_missed_the_revocation_of_a_token_is_a_standing_problem() {
    let file = TokenFile::new(&super::tokens::make("ci", "run").line);
    let home = tempfile::tempdir().expect("a directory");
    let path = file.path().display().to_string();
    let mut servers = Net::draw().found(3, home.path(), |agent| agent.flag("--token-file", &path));
    let stale = servers[2].unix().get("/v1").expect(200).json()["agent"]["name"].clone();
    file.write("");
    for (reloaded, wanted) in [(0..2, json!([["tokens_differ", [stale]]])), (2..3, json!([]))] {
        for server in &mut servers[reloaded] {
            server.signal(libc::SIGHUP);
        }
        wait_until(DEADLINE, "the standing problems", || {
            let summary = servers[0].unix().get("/v1/summary").json();
            let problems = summary["standing_problems"].as_array().cloned().unwrap_or_default();
            let found = Vec::from_iter(problems.iter().map(|it| json!([it["kind"], it["nodes"]])));
            (json!(found) == wanted).then_some(())
        });
    }
}

#[test]
fn an_agent_warns_of_a_token_that_expires_and_then_refuses_it() {
    let made = super::tokens::make("ci", "run");
    let line = |time: jiff::Timestamp| format!("{} expires={time:.0}\n", made.line.trim_end());
    let now = jiff::Timestamp::now();
    let hour = jiff::SignedDuration::from_hours(1);
    let file = TokenFile::new(&line(now + hour));
    let mut agent = file.agent().start();
    agent.wait_for_log("the token ci expires at");
    let warnings =
        |agent: &Agent| agent.unix().get("/ready").expect(200).json()["warnings"].clone();
    assert_eq!(warnings(&agent), json!(["token_expires"]));
    ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(200);
    file.write(&line(now - hour));
    agent.signal(libc::SIGHUP);
    wait_until(DEADLINE, "the file is read", || (warnings(&agent) == json!([])).then_some(()));
    let refused = ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(401).text();
    assert!(refused.contains("the token expired at"), "{refused}");
}
