//! What the commands do with the mistakes of their users, and what they say.

use std::fs;

use super::{check, check_command, command, run};
use crate::common::{Agent, at_terminal, typing_at_terminal};
use bellwether_needs::{Need, has};

const FILE: &str = "[a]\nschedule = @manually\ncommand = true\nnote = runbook\n";

pub(super) fn line(agent: &Agent, words: &str) -> std::process::Command {
    let mut command = command(agent, &words.split(' ').collect::<Vec<_>>());
    command.current_dir(agent.home());
    command
}

#[track_caller]
pub(super) fn succeed(agent: &Agent, words: &str, out: &[&str], err: &[&str]) {
    check_command(&mut line(agent, words), 0, out, err);
}

/// An agent with the jobs `a`, `b` and its child `c` of the set `shop`.
fn shop() -> Agent {
    let agent = Agent::start();
    let more = "[b]\nschedule = @manually\ncommand = true\n[c]\nparent_job = b\ncommand = true\n";
    for (name, text) in [
        ("a.conf", FILE),
        ("all.conf", &format!("{FILE}{more}")),
        ("bad.conf", &format!("{FILE}[q]\ncommand = true\nschedule = 0 25 * * *\n")),
        ("a.json", r#"{"name": "a", "schedule": "@manually", "command": "true"}"#),
        ("bad.json", "\n{\"name\": \"q\", \"schedule\": \"0 25 * * *\", \"command\": \"true\"}"),
    ] {
        fs::write(agent.home().join(name), text).expect("room");
    }
    succeed(&agent, "job apply -f all.conf --set shop", &[], &[]);
    agent
}

fn names(agent: &Agent) -> String {
    String::from_utf8_lossy(&run(agent, &["jobs", "-o", "name"]).stdout).replace('\n', "")
}

#[test]
fn a_mistake_changes_nothing_and_is_explained_in_terms_of_the_command_line() {
    let agent = shop();
    succeed(&agent, "pause --note a", &[], &[]);
    let state = || ["/v1/jobs", "/v1/pause"].map(|path| agent.get(path).json());
    let before = state();
    for (words, code, wanted) in [
        ("job delete a --set shop", 2, "JOB cannot be used with --set"),
        ("job delete", 2, "job delete needs JOB... or --set NAME"),
        ("job delete --set=", 2, "--set: must not be empty"),
        ("job apply a -f a.conf", 2, "unexpected argument \"a\""),
        ("job apply -f a.conf --exit-code", 2, "can only be used with --dry-run"),
        ("job delete a nope", 1, "there is no job \"nope\""),
        ("job disable a nope", 1, "there is no job \"nope\""),
        ("run --force a nope", 1, "there is no job \"nope\""),
        ("job delete a b", 1, "b is the parent_job of 1 job (c)"),
        ("job delete a b --dry-run", 1, "b is the parent_job of 1 job (c)"),
        ("pause b", 2, "bellwether job disable b"),
        ("pause 30m", 2, "to pause for that time: bellwether pause --for 30m"),
        ("pause status", 2, "whether the cluster is paused: bellwether status"),
        ("jobs delete a", 2, "bellwether job delete"),
        ("jobs show a", 2, "bellwether job show"),
        ("jobs --deleted --failing", 2, "--deleted can only be used with"),
        ("audit check", 2, "neither an action of audit nor a job"),
        ("audit verfy", 2, "did you mean audit verify"),
        ("runs a --job b", 2, "more than once"),
        ("jobs list", 2, "did you mean: bellwether jobs"),
        ("next a", 2, "bellwether job show a"),
        ("add x @daily rsync --timeout 5s a b", 2, "which words belong to COMMAND"),
        ("add x @daily df -h", 2, "which words belong to COMMAND"),
        ("add x @daily --env A true", 2, "--env: must be KEY=VALUE"),
        ("output a --tail 1000001", 2, "not a number from 1 to 1000000"),
        ("job export a --prune", 2, "\"--prune\" is not an option of job export"),
        ("why a -o wide", 0, "warning: --output wide has no effect on why"),
        ("jobs a b", 0, "warning: \"b\" has no effect"),
        ("run a", 1, "; use --force to run the job anyway"),
        ("job apply -f a.conf --set shop --prune", 1, "; use --delete-up-to 2 if"),
        ("add x @daily --timeout soon true", 1, "bellwether: --timeout: "),
        ("job apply -f a.conf --set other", 1, "; use --adopt to take it over"),
        ("job apply -f bad.conf", 1, "bellwether: bad.conf:7: q: schedule: hour field: 25"),
        ("restore bad.json", 1, "bellwether: bad.json:2: q: schedule: hour field: 25"),
    ] {
        let found = line(&agent, words).output().expect("it starts");
        let err = String::from_utf8_lossy(&found.stderr);
        assert!(found.status.code() == Some(code) && err.contains(wanted), "{words}: {err}");
        let is_message = |line: &str| line.starts_with("bellwether: ") || line.starts_with("See: ");
        assert!(err.lines().all(is_message), "{words}: {err}");
        assert!(
            !err.contains(" ?") && !err.contains("/v1") && !err.contains("(line"),
            "{words}: {err}"
        );
        assert!(!err.contains("partial") || words.starts_with("restore"), "{words}: {err}");
        assert_eq!(state(), before, "{words}");
    }
}

#[test]
fn a_person_is_asked_before_several_jobs_are_deleted() {
    let agent = shop();
    let prune = "job apply -f a.conf --set shop --prune --delete-up-to 2";
    for (words, reply, question, left) in [
        ("job delete b c", "\n", Some("2 jobs (c, b)"), "abc"),
        ("job delete b c", "y\n", Some("2 jobs (c, b)"), "a"),
        ("job delete --set shop", "\x04", Some("3 jobs (a, c, b)"), "abc"),
        ("job delete --set shop --yes", "n\n", None, ""),
        ("job delete --set shop --dry-run", "n\n", None, "abc"),
        ("job delete a a", "n\n", None, "bc"),
        (prune, "no\n", Some("2 jobs (b, c)"), "abc"),
        (prune, "yes\n", Some("2 jobs (b, c)"), "a"),
        ("job apply -f all.conf --set shop --prune", "n\n", None, "abc"),
        ("restore a.json --replace", "n\n", Some("2 jobs (b, c)"), "abc"),
        ("restore a.json --replace", "Y\n", Some("2 jobs (b, c)"), "a"),
    ] {
        let (code, text) = typing_at_terminal(&mut line(&agent, words), 80, Some(reply));
        let asked = text.split_once("? [y/N]").and_then(|(start, _)| start.split_once("delete "));
        assert_eq!(asked.map(|(_, what)| what), question, "{words}: {text}");
        assert_eq!(code, Some(i32::from(question.is_some() && left == "abc")), "{words}: {text}");
        assert_eq!(names(&agent), left, "{words}: {text}");
        succeed(&agent, "job apply -f all.conf --set shop --adopt", &[], &[]);
    }
}

#[test]
fn a_closed_pipe_does_not_stop_a_change_halfway() {
    let agent = shop();
    let closed = || std::io::pipe().expect("a pipe can be made").1;
    check(&agent, &["add", "x", "@manually", "echo hello; exit 3"], 0, &[], &[]);
    check_command(line(&agent, "run x a -f").stdout(closed()), 3, &[], &["succeeded"]);
    check_command(line(&agent, "job delete a b c x").stdout(closed()), 0, &[], &[]);
    assert_eq!(names(&agent), "");
}

#[test]
fn the_reason_for_disabling_is_shown_until_the_job_is_enabled() {
    let agent = shop();
    succeed(&agent, "job disable a --note disk", &[], &[]);
    succeed(&agent, "jobs", &["disabled: disk\n"], &[]);
    succeed(&agent, "job show a", &["note = runbook\n", "disabled_reason = disk\n"], &[]);
    let keys = [
        "- disabled = true\n    + disabled = false\n",
        "- disabled_reason = disk\n    + disabled_reason = \"\"\n",
        "- metadata.set = shop",
    ];
    fs::write(agent.home().join("a.conf"), format!("{FILE}disabled = false\n")).expect("room");
    succeed(&agent, "job apply -f a.conf", &keys, &["a was disabled, and is now enabled"]);
}

#[test]
fn a_failure_is_shown_whole_and_once_at_a_narrow_terminal() {
    let agent = Agent::builder().flag("--node-name", "database-server-1").start();
    check(&agent, &["add", "a", "@manually", "--", "printf '1\\n2\\n3'; exit 17"], 0, &[], &[]);
    succeed(&agent, "add b @manually --shell false /no/such/program", &[], &[]);
    run(&agent, &["run", "b", "-f"]);
    for (words, wanted) in [
        ("run a -f", "3\nbellwether: failed"),
        ("output a", "3\n"),
        ("runs a", "status 17: \"1 | 2 | 3\"\n"),
        ("jobs", "status 17: \"1 | 2 | 3\"\n"),
        ("job show a", "status 17: \"1 | 2 | 3\"\n"),
        ("status", "/no/such/program"),
    ] {
        let (_, text) = at_terminal(&mut line(&agent, words), 80);
        assert_eq!(text.matches(wanted).count(), 1, "{words}: {text}");
        let fits = |line: &str| line.chars().count() <= 80 && !line.contains('…');
        assert!(text.lines().all(fits), "{words}: {text}");
    }
    let (_, wide) = at_terminal(&mut line(&agent, "jobs -o wide"), 80);
    assert!(wide.contains(" USER ") && wide.contains("exit 17\n"), "{wide}");
    for words in ["output a --tail 2", "logs a -fn2"] {
        assert_eq!(line(&agent, words).output().expect("it starts").stdout, b"2\n3", "{words}");
    }
    succeed(&agent, "api /v1/pause", &["}\n"], &[]);
}

#[test]
fn a_time_that_is_shown_selects_the_same_runs_when_it_is_typed() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = shop();
    succeed(&agent, "run a -f", &[], &[]);
    for zone in ["Asia/Tokyo", "America/Denver"] {
        let runs = |words: &str| at_terminal(line(&agent, words).env("TZ", zone), 80).1;
        let shown = runs("runs -o wide --no-header");
        let due = shown.split_whitespace().nth(2).expect("a due time");
        let local = &due[.."2026-12-24T22:00:00".len()];
        assert!(runs(&format!("runs --since {local}")).contains("succeeded"), "{zone}: {due}");
        let hour = &local[.."2026-12-24T22".len()];
        assert!(!runs(&format!("runs --until {hour}:00")).contains("succeeded"), "{zone}: {due}");
    }
}

#[test]
fn why_knows_runs_and_deleted_jobs() {
    let agent = shop();
    succeed(&agent, "add x @manually echo hello", &[], &[]);
    succeed(&agent, "run x -f", &[], &[]);
    let runs = agent.get("/v1/executions").json();
    let id = runs[0]["id"].as_str().expect("a run");
    succeed(&agent, &format!("why {id}"), &["x: It ran at "], &[]);
    succeed(&agent, "job delete x", &[], &[]);
    succeed(&agent, "why x", &["deleted"], &[]);
    succeed(&agent, &format!("output {id}"), &["hello\n"], &[]);
    check(&agent, &["job", "show", "x"], 1, &[], &["it was deleted, see: bellwether why x"]);
}

#[test]
fn a_long_name_hides_no_result_at_a_narrow_terminal() {
    let agent = Agent::start();
    let long = "n".repeat(66);
    for name in ["short", &long] {
        succeed(&agent, &format!("add {name} @daily true"), &[], &[]);
        succeed(&agent, &format!("run {name} -f"), &[], &[]);
    }
    for words in ["jobs", "runs"] {
        let (_, text) = at_terminal(&mut line(&agent, words), 80);
        assert!(text.contains(&long) && !text.contains('…'), "{words}: {text}");
        assert_eq!(text.matches("succeeded").count(), 2, "{words}: {text}");
    }
}

#[test]
fn a_followed_job_exits_as_it_did_even_if_its_success_deletes_it() {
    let agent = Agent::start();
    succeed(&agent, "add once @manually --ephemeral echo hello", &[], &[]);
    succeed(&agent, "run once -f", &["hello\n"], &["succeeded"]);
    assert_eq!(names(&agent), "");
}
