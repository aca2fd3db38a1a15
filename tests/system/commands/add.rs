//! The forms of `bellwether add`, and its mistakes.

use serde_json::{Value, json};

use super::mistakes::succeed;
use super::run;
use crate::common::{Agent, Client};

/// Runs `add NAME WORDS`. `''` is an empty word, `~` a space, and `URL` an address of the agent.
fn add(agent: &Agent, name: &str, words: &str) -> (Option<i32>, String) {
    let mut line = vec!["add".to_owned(), name.to_owned()];
    for word in words.split_whitespace() {
        line.push(word.replace("''", "").replace('~', " ").replace("URL", &url(agent)));
    }
    let done = run(agent, &Vec::from_iter(line.iter().map(String::as_str)));
    (done.status.code(), String::from_utf8_lossy(&done.stderr).into_owned())
}

fn url(agent: &Agent) -> String {
    let Client::Tcp(address) = agent.tcp() else { panic!("it is TCP") };
    format!("http://{address}/health")
}

/// Checks that `words` add a job with these `keys`, with a warning only if it has a `dummy`.
#[track_caller]
fn check_added(agent: &Agent, words: &str, keys: &Value, dummy: Option<&str>) {
    let (code, messages) = add(agent, "new", words);
    assert_eq!(code, Some(0), "{words}: {messages}");
    let warnings = Vec::from_iter(messages.lines().filter(|line| line.contains("warning")));
    match dummy {
        Some(key) => assert!(messages.contains(&format!("new: {key}: ")), "{words}: {messages}"),
        None => assert!(warnings.is_empty(), "{words}: {messages}"),
    }
    let job = agent.get("/v1/jobs/new").json();
    for (key, value) in keys.as_object().expect("an object") {
        assert_eq!(job[key], *value, "{words}: {key}");
    }
    succeed(agent, "job delete new", &[], &[]);
}

#[test]
fn an_http_job_needs_no_command_and_a_child_no_schedule() {
    let agent = Agent::start();
    succeed(&agent, "add a @manually true", &[], &[]);
    let get = json!({"executor": "http", "executor_config": {"url": url(&agent)}, "command": ""});
    let head = json!({"executor_config": {"url": url(&agent), "method": "HEAD"}});
    let child = json!({"parent_job": "a", "schedule": "", "command": "echo x", "shell": "bash"});
    for (words, keys) in [
        ("@manually --url URL", &get),
        ("@manually --executor http --url URL", &get),
        ("@manually --executor http --executor-config url=URL", &get),
        ("@manually --url URL --executor-config method=HEAD", &head),
        (r#"@manually --url URL --executor-config {"method":"HEAD"}"#, &head),
        ("--parent-job a --url URL", &get),
        ("--parent-job a -- echo x", &child),
        ("--parent-job a -- echo~x", &child),
        ("'' --parent-job a -- echo x", &child),
        ("--parent-job a '' echo x", &child),
        ("--parent-job a -- '' echo x", &child),
        ("-- @manually echo x", &json!({"schedule": "@manually", "command": "echo x"})),
    ] {
        check_added(&agent, words, keys, None);
    }
    for (words, key, value) in [
        ("@manually --executor http --executor-config url=URL -- true", "command", "true"),
        ("@manually --parent-job a -- echo x", "schedule", "@manually"),
        ("--parent-job a -- 0~3~*~*~* echo x", "schedule", "0 3 * * *"),
    ] {
        check_added(&agent, words, &json!({key: value}), Some(key));
    }
    assert_eq!(add(&agent, "ping", "@manually --url URL").0, Some(0));
    succeed(&agent, "run ping -f", &[], &["succeeded"]);
    succeed(&agent, "add b --parent-job a --unit b.service --dry-run", &["would add b"], &[]);
}

#[test]
fn a_mistake_adds_no_job_and_is_named() {
    let agent = Agent::start();
    succeed(&agent, "add a @manually true", &[], &[]);
    for (words, code, wanted) in [
        ("", 2, "SCHEDULE is missing"),
        ("-- echo x", 2, "SCHEDULE is missing; give it after NAME, or give --parent-job"),
        ("--url URL", 2, "SCHEDULE is missing"),
        ("--parent-job= -- true", 2, "SCHEDULE is missing"),
        ("@manually", 2, "COMMAND is missing; give it after --, or give --url or --unit"),
        ("@manually --executor shell", 2, "COMMAND is missing"),
        ("@manually --executor-config url=URL", 2, "COMMAND is missing"),
        ("--parent-job a", 2, "COMMAND is missing"),
        ("--parent-job a echo x", 2, "\"echo\" is not a schedule; a child job needs none"),
        ("0~25~*~*~* --parent-job a -- true", 2, "\"0 25 * * *\" is not a schedule"),
        ("--parent-job b -- true", 1, "--parent-job: "),
        ("@manually --url URL -- true", 2, "COMMAND cannot be used with --url"),
        ("@manually --url URL --unit a.service", 2, "--url cannot be used with --unit"),
        ("@manually --url URL --executor shell", 2, "--url can only be used with the executor"),
        ("@manually --url URL --executor-config url=URL", 2, "url: is given again"),
        ("@manually --url health", 1, "bellwether: --url: "),
        ("@manually --url=", 1, "bellwether: --url: "),
        ("@manually --executor http", 1, "url: "),
        ("@manually --executor htpp --executor-config url=URL", 1, "--executor: "),
    ] {
        let (found, messages) = add(&agent, "new", words);
        assert!(found == Some(code) && messages.contains(wanted), "{words}: {messages}");
        agent.get("/v1/jobs/new").expect(404);
    }
}

#[test]
fn a_child_of_a_job_for_several_hosts_must_say_where_it_runs() {
    let agent = Agent::builder().flag("--default-run-on", "any").start();
    let file = agent.home().join("chain.conf");
    let path = file.to_str().expect("text");
    for (parent, child, code) in [("all", "", 1), ("all", "run_on = any\n", 0), ("any", "", 0)] {
        let text = format!(
            "[upload]\nparent_job = web\ncommand = true\n{child}\
             [web]\nschedule = @manually\ncommand = true\nrun_on = {parent}\n"
        );
        std::fs::write(&file, &text).expect("room");
        for line in [&["job", "check", path][..], &["job", "apply", "-f", path, "--dry-run"]] {
            let done = run(&agent, line);
            let said = String::from_utf8([done.stdout, done.stderr].concat()).expect("text");
            assert_eq!(done.status.code(), Some(code), "{line:?}: {text}{said}");
            assert_eq!(said.contains("chain.conf:1: ") && said.contains("each host"), code == 1);
        }
    }
    succeed(&agent, "add web @manually --run-on all true", &[], &[]);
    let (code, messages) = add(&agent, "upload", "--parent-job web -- true");
    assert_eq!(code, Some(1), "{messages}");
    assert!(messages.contains("run_on = parent for each host"), "{messages}");
}
