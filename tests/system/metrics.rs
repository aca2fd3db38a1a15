//! Tests the metrics of real agents with Prometheus' own tool, and the examples of alerts and of a
//! board that go with them.

use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::{Agent, Client, DEADLINE, isolated, wait_until};
use bellwether_needs::{Need, has};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;

const RULES: &str = include_str!("../../packaging/examples/prometheus-rules.yml");
const BOARD: &str = include_str!("../../packaging/examples/grafana-board.json");

/// All labels that a metric may have. None of them has a run, a node or a command as its value.
const LABELS: [&str; 15] = [
    "cause", "code", "job_name", "kind", "le", "outcome", "reason", "receiver", "result", "stage",
    "state", "status", "tzdata", "version", "voter",
];
/// Most series that do not belong to single jobs or receivers.
const FIXED_MAX: usize = 100;

/// Runs `promtool` with these words and this input. Returns what it says.
fn promtool(words: &[&str], input: &str) -> String {
    let mut command = isolated("promtool");
    command.args(words).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/examples"));
    let mut child = command.spawn().expect("promtool starts");
    let mut stdin = child.stdin.take().expect("it is a pipe");
    stdin.write_all(input.as_bytes()).expect("promtool reads its input");
    drop(stdin);
    let output = child.wait_with_output().expect("promtool ends");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "promtool {words:?}: {said}");
    said
}

fn metrics(client: &Client, path: &str) -> String {
    let reply = client.get(path);
    assert_eq!(reply.status, 200, "{reply:?}");
    let kind = reply.header("content-type");
    assert_eq!(kind, Some("text/plain; version=0.0.4; charset=utf-8"));
    String::from_utf8(reply.body).expect("the metrics are UTF-8")
}

/// The names of the described metrics.
fn described(text: &str) -> BTreeSet<&str> {
    text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect()
}

/// The names of our metrics in `text`.
fn named(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let ours = words.filter(|word| word.starts_with("bellwether_"));
    ours.map(|word| word.trim_end_matches("_bucket")).collect()
}

#[test]
fn prometheus_accepts_the_metrics_and_nothing_else_is_a_label() {
    if !has(&[Need::Program("promtool")]) {
        return;
    }
    let agent = Agent::builder().args(["--metrics-dkron"]).start();
    for (name, command) in [("good", "true"), ("bad.é-1", "exit 3")] {
        let job = json!({"name": name, "schedule": "@manually", "command": command, "shell": true});
        agent.post("/v1/jobs?runoncreate", job).expect(201);
    }
    let tomorrow = Timestamp::now() + SignedDuration::from_hours(24);
    let mut call = callback("http://127.0.0.1:1/", tomorrow);
    call["disabled"] = true.into();
    agent.post("/v1/jobs", call).expect(201);
    let tcp = agent.tcp();
    let text = wait_until(DEADLINE, "both runs have ended", || {
        let text = metrics(&tcp, "/metrics");
        let has = |line: &str| text.lines().any(|found| found == line);
        let ended = has(r#"bellwether_runs_total{outcome="succeeded"} 1"#)
            && has(r#"bellwether_job_last_exit_code{job_name="bad.é-1"} 3"#);
        ended.then_some(text)
    });
    assert_eq!(promtool(&["check", "metrics"], &text), "", "it has nothing to say");
    let samples: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    for line in &samples {
        let labels = line.split_once('{').map_or("", |(_, rest)| rest);
        for label in labels.split("\",").filter_map(|pair| Some(pair.split_once('=')?.0)) {
            assert!(LABELS.contains(&label), "{line}");
        }
    }
    let is_fixed = |line: &&&str| !line.contains("job_name=") && !line.contains("receiver=");
    let fixed = samples.iter().filter(is_fixed).count();
    assert!(fixed < FIXED_MAX, "{fixed} series");
    for of_job in [
        r#"dkron_job_executions_failed_total{job_name="bad.é-1"} 1"#,
        r#"bellwether_job_failures_in_a_row{job_name="bad.é-1"} 1"#,
        r#"bellwether_job_failures_in_a_row{job_name="good"} 0"#,
        r#"bellwether_job_incidents{job_name="bad.é-1",kind="failed"} 1"#,
        r#"bellwether_receiver_callbacks{receiver="http://127.0.0.1:1",stage="waiting"} 1"#,
    ] {
        assert!(samples.contains(&of_job), "{of_job} is missing in {text}");
    }
    for (what, example) in [("rules", RULES), ("board", BOARD)] {
        let missing: Vec<_> = named(example).difference(&described(&text)).copied().collect();
        assert_eq!(missing, [""; 0], "the {what} use metrics that are not there");
    }
    for (action, body, is_served) in
        [("disable", "", false), ("enable", "", true), ("ack", r#"{"reason": "x"}"#, false)]
    {
        agent.post(&format!("/v1/jobs/bad.%C3%A9-1/{action}"), body).expect(200);
        let text = metrics(&tcp, "/metrics");
        assert_eq!(text.contains("bellwether_job_incidents{"), is_served, "after {action}");
    }
    agent.delete("/v1/jobs/bad.%C3%A9-1", "").expect(200);
    assert!(!metrics(&tcp, "/metrics").contains("bad.é-1"), "the series of a deleted job end");
}

/// The rules get the series that the agent serves.
#[test]
fn a_broken_receiver_is_one_alert_and_hides_no_other_job() {
    if !has(&[Need::Program("promtool")]) {
        return;
    }
    let agent = Agent::builder().flag("--metrics-jobs", "5").start();
    let broken = Receiver::always(&OK.replace("200", "500"));
    let receiver = format!("http://{}", broken.address);
    for number in 0..8 {
        let mut call = callback(&format!("{receiver}/{number}"), Timestamp::now());
        call["name"] = format!("call-{number}").into();
        call["retries"] = 0.into();
        agent.post("/v1/jobs", call).expect(201);
    }
    let after_failures = |count: usize| {
        let line = format!("bellwether_runs_total{{outcome=\"failed\"}} {count}\n");
        wait_until(DEADLINE, "the runs have failed", || {
            Some(metrics(&agent.tcp(), "/metrics")).filter(|text| text.contains(&line))
        })
    };
    after_failures(8);
    let job = json!({"name": "backup", "schedule": "@manually", "command": "false"});
    agent.post("/v1/jobs?runoncreate", job).expect(201);
    let text = after_failures(9);
    let samples = text.lines().filter(|line| line.starts_with("bellwether_job_"));
    let samples = samples.filter_map(|line| line.rsplit_once(' '));
    let series = Vec::from_iter(samples.map(|(name, it)| json!({"series": name, "values": it})));
    let alerts = [
        r#"{alertname="BellwetherJobFailing",job_name="backup"}"#.to_owned(),
        format!(r#"{{alertname="BellwetherCallbacksInTrouble",receiver="{receiver}"}}"#),
    ];
    let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/examples/prometheus-rules.yml");
    let test = json!({
        "rule_files": [rules],
        "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [{
            "expr": r#"count by (alertname, job_name, receiver) (ALERTS{severity="warning"})"#,
            "eval_time": "1m",
            "exp_samples": alerts.map(|labels| json!({"labels": labels, "value": 1})),
        }]}],
    });
    let file = agent.home().join("test.yml");
    std::fs::write(&file, test.to_string()).expect("it can be written");
    promtool(&["test", "rules", &file.display().to_string()], "");
}

#[test]
fn the_alerts_fire_when_they_should() {
    if !has(&[Need::Program("promtool")]) {
        return;
    }
    promtool(&["check", "rules", "prometheus-rules.yml"], "");
    promtool(&["test", "rules", "prometheus-rules-test.yml"], "");
}

/// Grafana replaces the variables. The queries become rules, because promtool can check those.
#[test]
fn prometheus_can_read_all_queries_of_the_board() {
    if !has(&[Need::Program("promtool")]) {
        return;
    }
    let board: Value = serde_json::from_str(BOARD).expect("the board is JSON");
    let panels = board["panels"].as_array().expect("it has panels");
    let queries: Vec<String> = panels
        .iter()
        .flat_map(|panel| panel["targets"].as_array().expect("a panel has queries"))
        .map(|target| target["expr"].as_str().expect("a query is text"))
        .map(|query| query.replace("$__rate_interval", "5m").replace("$job_name", "backup"))
        .collect();
    assert!(queries.len() > panels.len(), "{queries:?}");
    let rules = queries
        .iter()
        .enumerate()
        .map(|(number, query)| json!({"record": format!("query_{number}"), "expr": query}));
    let group = json!({"name": "board", "rules": rules.collect::<Vec<_>>()});
    let home = tempfile::tempdir().expect("a directory can be made");
    let file = home.path().join("board.yml");
    std::fs::write(&file, json!({"groups": [group]}).to_string()).expect("it can be written");
    promtool(&["check", "rules", &file.display().to_string()], "");
}
