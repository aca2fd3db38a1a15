//! The morning after a bad night, at a terminal of 24 lines and 80 columns.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use bellwether_needs::{Need, has, is_root};
use regex_lite::Regex;
use serde_json::json;

use super::check_command;
use super::mistakes::{line, succeed};
use super::on_call::{add, check_seen, piped};
use crate::common::commands::wait_for_text;
use crate::common::{
    Agent, Builder, DEADLINE, Net, at_terminal, make_key, program, typing_at_terminal, wait_until,
};

const FILE: &str = "[cert-renew]\nschedule = @manually\nshell = true\n\
                    command = echo acme: 429 too many requests; false\n";

/// The server `n1`, and the workers `n2` to `n4` with this job file.
fn cluster(net: &Net, home: &Path, text: &str) -> Vec<Agent> {
    with_workers(server(net, home).start(), net, home, text)
}

fn server(net: &Net, home: &Path) -> Builder {
    let key = home.join("key");
    make_key(&program(), &key);
    let server = Agent::builder().flag("--node-name", "n1").flag("--bind-addr", &net.address(1));
    server.flag("--encrypt-file", &key.display().to_string())
}

fn with_workers(server: Agent, net: &Net, home: &Path, text: &str) -> Vec<Agent> {
    let dir = home.join("jobs.d");
    fs::create_dir(&dir).expect("room");
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).expect("it is ours");
    let name = "certs.conf";
    fs::write(dir.join(name), text).expect("room");
    fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o644)).expect("it is ours");
    let mut agents = vec![server];
    for number in 2..=4 {
        agents.push(worker(net, home, number));
        wait_for_text(&agents[0], "jobs", &format!("cert-renew.n{number}"));
    }
    agents
}

fn worker(net: &Net, home: &Path, number: usize) -> Agent {
    let worker = Agent::builder().args(["--server=false"]);
    let worker = worker.flag("--jobs-dir", &home.join("jobs.d").display().to_string());
    net.node(worker, number, &home.join("key")).start()
}

fn run(agent: &Agent, name: &str) {
    agent.unix().post(&format!("/v1/jobs/{name}/run?wait=20s"), "").expect(200);
}

/// Gives `server` the jobs that will be late when it has the real clock.
fn evening(server: &mut Agent) {
    for (name, command) in
        [("invoices", "echo the bank refuses the login; false"), ("heartbeat", "true")]
    {
        add(server, name, json!({"command": command, "expect": "1m", "tags": {"node": "n1"}}));
    }
    add(server, "invoices-mail", json!({"parent_job": "invoices"}));
    server.stop_in_the_past();
    server.restart();
}

fn bad_night(agents: &mut [Agent]) {
    let [server, .., last] = agents else { panic!("several nodes") };
    for (name, mut keys) in [
        ("payroll", json!({"command": "false"})),
        ("flaky", json!({"command": "false"})),
        ("disk-check", json!({"command": "echo /var is 97% full; exit 2"})),
        ("export", json!({"command": "sleep 60", "timeout": "100ms"})),
        ("report-for-the-board-of-directors", json!({"command": "reprot", "shell": false})),
    ] {
        keys["tags"] = json!({"node": "n1"});
        add(server, name, keys);
        run(server, name);
    }
    for name in ["invoices", "cert-renew.n2", "cert-renew.n4", "disk-check"] {
        run(server, name);
    }
    let hangs =
        |node| json!({"command": "exec sleep 600", "tags": {"node": node}, "warn_after": "1s"});
    add(server, "search-index", hangs("n1"));
    add(server, "sync", hangs("n4"));
    add(server, "gpu-train", json!({"tags": {"role": "gpu"}, "schedule": "@every 1000h"}));
    add(server, "old", json!({"disabled": true}));
    for words in [
        "run search-index sync",
        "silence payroll --for 1w --reason uploaded",
        "ack flaky --reason known",
    ] {
        succeed(server, words, &[], &[]);
    }
    wait_for_text(server, "status", "Running: sync");
    last.signal(libc::SIGKILL);
    last.wait();
    wait_for_text(server, "api /v1/members", "no_response");
    for name in ["backup", "logs"] {
        add(
            server,
            name,
            json!({"schedule": "@every 2s", "start_deadline": "1s", "tags": {"node": "n4"}}),
        );
    }
    wait_for_text(server, "api /v1/summary", "backup, logs");
    wait_for_text(server, "jobs --state late -o name", "heartbeat");
    wait_for_text(server, "status", "\nmisconfigured ");
}

#[test]
fn twelve_different_problems_fit_on_the_screen_and_each_suggested_command_works() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let mut server = server(&net, home.path()).in_the_past().start();
    evening(&mut server);
    let mut agents = with_workers(server, &net, home.path(), FILE);
    bad_night(&mut agents);
    let server = &agents[0];
    let (code, text) = at_terminal(&mut line(server, "status"), 80);
    println!("{text}");
    assert_eq!(code, Some(0));
    assert!(text.lines().count() < 24 && text.lines().all(|line| line.chars().count() <= 80));
    for pattern in [
        r"11 problems need attention:\n.*\n✕ node +n4 .*does not respond",
        r"n4 .*\n◇ unknown +└ sync .*\n◇ missed +└ backup, logs +n4",
        r"failing +cert-renew +2/3 .*acme: 429",
        r"failing +invoices .*the bank refuses.*\n◔ stopped +└ invoices-mail",
        r"failing +disk-check +n1 +\d+s +2× .*97% full",
        r"failing +export ",
        r"failing +report-for-the",
        r"late +heartbeat .*\n▶ long +search-index .*\n◇ misconfigured +gpu-train",
        r"Silenced: payroll \(failing\) until .*: uploaded.*; by ",
    ] {
        assert!(Regex::new(pattern).expect("a pattern").is_match(&text), "{pattern}");
    }
    succeed(server, "why invoices-mail", &["It is stopped: invoices is failing"], &[]);
    let commands = Regex::new(r"bellwether ([^;\n]+)").expect("a pattern");
    let commands = Vec::from_iter(commands.captures_iter(&text).map(|found| found[1].to_owned()));
    assert!(commands.contains(&"rerun cert-renew".into()), "{commands:?}");
    assert!(commands.contains(&"ack cert-renew --reason TEXT".into()), "{commands:?}");
    // The rest of the test needs that node.
    let removal = "node remove n4";
    assert!(commands[0].starts_with("status on n4."), "the first row is advised first");
    assert_eq!(commands[1], removal);
    for words in &commands[2..] {
        let (code, text) = at_terminal(&mut line(server, words), 80);
        println!("$ {words}\n{text}");
        assert_eq!(code, Some(0));
        assert!(text.lines().all(|line| line.chars().count() <= 80));
    }
    assert_eq!(piped(server, "runs cert-renew.n2 -o wide").matches("rerun").count(), 1);
    assert_eq!(piped(server, "runs cert-renew.n3"), "");
    succeed(server, "silence cert-renew --for 1h", &["cert-renew.n2", "cert-renew.n4"], &[]);
    succeed(server, "unsilence cert-renew", &[], &[]);
    check_command(&mut line(server, "job delete cert-renew"), 1, &[], &["but a group"]);
    // The name of the group becomes ambiguous.
    add(server, "cert-renew", json!({}));
    run(server, "cert-renew.n2");
    run(server, "cert-renew.n3");
    let words = "ack cert-renew file=certs.conf --reason TEXT";
    assert!(at_terminal(&mut line(server, "status"), 80).1.contains(words));
    succeed(server, words, &["of cert-renew.n2", "of cert-renew.n3"], &[]);
    wait_until(DEADLINE, "n4 has been away for long enough", || {
        (at_terminal(&mut line(server, removal), 80).0 == Some(0)).then_some(())
    });
}

#[test]
fn a_suggested_command_reaches_all_jobs_of_its_row_and_none_of_another() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let agents = cluster(&net, home.path(), FILE);
    for name in ["cert-renew.n2", "cert-renew.n3", "cert-renew.n4"] {
        run(&agents[0], name);
    }
    succeed(&agents[0], "silence cert-renew.n4 --for 1h", &[], &[]);
    // A line names who has silenced the job, and is cut if that is long.
    let columns = if is_root() { 80 } else { 120 };
    let rerun = "bellwether rerun cert-renew.n2 cert-renew.n3$";
    let ack = "bellwether ack cert-renew.n2 cert-renew.n3 --reason TEXT$";
    check_seen(&agents[0], "status", columns, &[rerun, ack]);
}

#[test]
fn a_suggested_command_says_so_if_it_names_only_some_jobs_of_its_row() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let mut agents = cluster(&net, home.path(), FILE);
    for number in 5..=9 {
        agents.push(worker(&net, home.path(), number));
        wait_for_text(&agents[0], "jobs", &format!("cert-renew.n{number}"));
    }
    let server = &agents[0];
    for number in 2..=9 {
        run(server, &format!("cert-renew.n{number}"));
    }
    succeed(server, "silence cert-renew.n9 --for 1h", &[], &[]);
    check_seen(server, "status", 120, &[r"work on 6 of 7 hosts .*\n +bellwether rerun( \S+){6}$"]);
    check_seen(server, "status --all", 140, &[r"work: bellwether rerun( cert-renew.n[2-8]){7}$"]);
}

#[test]
fn a_selector_hides_no_node_and_stays_in_a_suggested_command() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let mut agents = cluster(&net, home.path(), FILE);
    add(&agents[0], "own", json!({"tags": {"node": "n1"}}));
    for name in ["cert-renew.n2", "cert-renew.n3"] {
        run(&agents[0], name);
    }
    agents[3].kill9();
    let server = &agents[0];
    wait_for_text(server, "status tags.node=n1", "  does not respond");
    wait_for_text(server, "api /v1/members", "no_response");
    check_seen(server, "status tags.node=n1", 80, &["node +n4 "]);
    check_seen(server, "status tags.node=n2", 80, &["rerun cert-renew.n2$"]);
    check_seen(server, "status file=certs.conf", 80, &["rerun cert-renew file=certs.conf$"]);
}

#[test]
fn a_job_or_a_group_with_a_standing_problem_is_not_fine() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let file = "[cert-renew]\nschedule = @every 1000h\ncommand = true\nrun_as_user = ann\n";
    let agents = cluster(&net, home.path(), file);
    wait_for_text(&agents[0], "status", "n2, n3, n4");
    check_seen(&agents[0], "jobs", 80, &["^◇ misconfigured +cert-renew ", "3 misconfigured"]);
    check_seen(&agents[0], "jobs n2", 80, &["^◇ misconfigured +cert-renew.n2 ", "run_as_user"]);
}

#[test]
fn a_new_user_learns_who_runs_a_job_and_that_nobody_is_notified() {
    let agent = Agent::start();
    succeed(&agent, "status", &["No job needs attention", "nobody is notified"], &[]);
    succeed(&agent, "add a @manually -- id -un", &[], &["a runs as the user "]);
    check_seen(&agent, "runs a", 80, &["has not run yet"]);
    let user = piped(&agent, "run a -f");
    add(&agent, "a", json!({"command": "false *.tmp", "shell": false, "note": "call Ann"}));
    check_command(
        &mut line(&agent, "run a -f"),
        1,
        &[],
        &[&format!("as the user {}:", user.trim())],
    );
    let user = format!("User: {user}");
    succeed(
        &agent,
        "why a",
        &[&user, "Note: call Ann", "+ command = false", "job rollback a "],
        &[],
    );
    let heard = Agent::builder().flag("--notify-command", "true").start();
    assert!(!piped(&heard, "status").contains("notified"));
}

#[test]
fn the_failed_runs_include_misses_and_mark_what_is_mended() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "false"}));
    add(&agent, "b", json!({"schedule": "@every 1s", "tags": {"role": "none"}}));
    run(&agent, "a");
    add(&agent, "a", json!({}));
    succeed(&agent, "rerun a -f", &[], &[]);
    wait_for_text(&agent, "runs b", "missed");
    check_seen(&agent, "runs --failed", 80, &["^◇ missed ", r"^◔ failed .*\s+mended since"]);
    check_seen(&agent, "jobs a", 80, &[r" TOOK .*\n.* <?\d+s +succeeded"]);
    let for_programs = piped(&agent, "runs --failed");
    assert!(!for_programs.contains("missed") && !for_programs.contains("mended"));
    let again = format!("rerun {}", piped(&agent, "runs --failed -o name").trim());
    let (code, text) = typing_at_terminal(&mut line(&agent, &again), 200, Some("\n"));
    assert!(code == Some(1) && text.contains("has succeeded since"), "{text}");
}

#[test]
fn why_names_the_run_that_keeps_a_job_from_starting() {
    let agent = Agent::start();
    add(
        &agent,
        "a",
        json!({"schedule": "@every 1s", "command": "exec sleep 600", "concurrency": "forbid"}),
    );
    let why = wait_for_text(&agent, "why a", "another run");
    let id = piped(&agent, "runs a --state open -o name");
    assert!(why.contains("running on") && why.contains(&format!("bellwether kill {id}")), "{why}");
}
