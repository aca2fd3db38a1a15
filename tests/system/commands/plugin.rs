//! `status --check`, as a monitor calls it.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::thread;

use bellwether::api::{Role, token_line};
use serde_json::json;

use super::{check, command};
use crate::callbacks::receiver::Receiver;
use crate::callbacks::receiver::Response::{self, Close, Hold};
use crate::common::{Agent, DEADLINE, Net, free_address, leader_of, wait_until};

const STATES: [&str; 4] = ["OK", "WARNING", "CRITICAL", "UNKNOWN"];

fn plugin(agent: &Agent, more: &[&str]) -> Command {
    command(agent, &[&["status", "--check"], more].concat())
}

/// Waits for a line with `state` and `part`. Each call must keep to the convention.
#[track_caller]
fn expect(mut plugin: Command, state: &str, part: &str) {
    wait_until(DEADLINE, &format!("{state}: {part}"), || {
        let output = plugin.output().expect("the program can be started");
        let line = String::from_utf8_lossy(&output.stdout);
        eprint!("{line}");
        let found = STATES[output.status.code().expect("a code") as usize];
        assert!(line.starts_with(&format!("BELLWETHER {found}: ")), "{output:?}");
        assert!(line.lines().count() == 1 && line.matches('|').count() <= 1, "{output:?}");
        assert!(output.stderr.is_empty(), "{output:?}");
        assert!(found != "OK" || state != "UNKNOWN", "{output:?}");
        (found == state && line.contains(part)).then_some(())
    });
}

/// The address of a server that is no agent.
fn server(response: Response) -> String {
    Receiver::start(move |_, _| response.clone()).address.to_string()
}

fn add_failing(agent: &Agent, name: &str) {
    let job = json!({
        "name": name, "schedule": "@manually", "command": "false", "metadata": {"team": name},
    });
    agent.unix().post("/v1/jobs?runoncreate", job).expect(201);
}

#[test]
fn the_state_follows_the_problems_and_what_people_have_decided() {
    let agent = Agent::start();
    expect(plugin(&agent, &[]), "OK", "attention | problems=0 jobs=0 silenced=0 disabled=0\n");
    add_failing(&agent, "a");
    let failing = "1 problem needs attention; a (failing): it exited with status 1 | problems=1 ";
    for (line, state, part) in [
        ("jobs", "CRITICAL", failing),
        ("job silence a --for 1h", "OK", "silenced=1"),
        ("job unsilence a", "CRITICAL", failing),
        ("job disable a", "OK", "disabled=1"),
        ("job enable a", "CRITICAL", failing),
        ("ack a --reason done", "OK", "problems=0 jobs=1"),
        ("pause", "WARNING", "all schedules are paused"),
        ("unpause", "OK", "No job needs attention"),
    ] {
        check(&agent, &Vec::from_iter(line.split(' ')), 0, &[], &[]);
        expect(plugin(&agent, &[]), state, part);
    }
    add_failing(&agent, "b");
    expect(plugin(&agent, &["team=b"]), "CRITICAL", "b (failing)");
    expect(plugin(&agent, &["team=a"]), "OK", "");
}

#[test]
fn what_keeps_it_from_checking_is_unknown() {
    let agent = Agent::start();
    for (line, part) in [
        ("status --check --chek", "--chek"),
        ("status --check=yes", "--check"),
        ("status --check --addr", "--addr"),
        ("--addr a status --check", "--addr"),
        ("status --check -h db1", "--help"),
        ("status --check -q", "--quiet"),
        ("status --check -o json", "--output"),
        ("status --check team=a|b", "no job has \"team=a/b\""),
    ] {
        expect(command(&agent, &Vec::from_iter(line.split(' '))), "UNKNOWN", part);
    }
    for (address, part) in [
        ("http://ann:x@127.0.0.1:1".to_owned(), "is invalid"),
        (format!("https://{}", agent.address()), "TLS"),
        (server(Close("HTTP/1.0 200 OK\r\n\r\n{}".into())), ""),
        (server(Close("HTTP/1.0 200 OK\r\n\r\n{\"ready\":true}".into())), ""),
        (server(Close("HTTP/1.0 404 No\r\n\r\n<html>".into())), "check the path"),
        (server(Close("SSH-2.0-OpenSSH\r\n\r\n".into())), ""),
    ] {
        expect(plugin(&agent, &["--addr", &address]), "UNKNOWN", part);
    }
    let mut without_token = plugin(&agent, &["--addr", &agent.address().to_string()]);
    without_token.env("BELLWETHER_TOKEN_FILE", agent.home().join("missing"));
    expect(without_token, "UNKNOWN", "missing");
    let full = File::create("/dev/full").expect("the device exists");
    assert_eq!(plugin(&agent, &[]).stdout(full).status().expect("it runs").code(), Some(3));
}

#[test]
fn an_agent_that_does_not_respond_is_critical() {
    let agent = Agent::start();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let hangs = listener.local_addr().expect("an address");
    let begun = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
    let mut addresses = vec![
        free_address().to_string(),
        agent.home().join("missing.sock").display().to_string(),
        hangs.to_string(),
        server(Close(Vec::new())),
        server(Close(begun.into())),
        server(Hold(begun.into())),
    ];
    if bellwether::tls::UNSUPPORTED.is_none() {
        addresses.push(format!("https://{hangs}"));
    }
    for status in [502, 503, 504] {
        addresses.push(server(Close(format!("HTTP/1.0 {status} No\r\n\r\n<html>").into())));
    }
    thread::scope(|scope| {
        for address in &addresses {
            let plugin = plugin(&agent, &["--addr", address]);
            scope.spawn(|| expect(plugin, "CRITICAL", ""));
        }
    });
}

#[test]
fn a_token_checks_the_jobs_that_it_may_see() {
    let home = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| {
        let path = home.path().join(name);
        fs::write(&path, text).expect("room");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("it is ours");
        path
    };
    let line = |name: &str| {
        let line = token_line(name, Role::Read, &format!("bw_secret_of_{name}")).expect("a name");
        format!("{} jobs={name}-*\n", line.trim_end())
    };
    let tokens = write("tokens", &(line("shop") + &line("bank")));
    let agent = Agent::builder().flag("--token-file", tokens.to_str().expect("UTF-8")).start();
    add_failing(&agent, "shop-report");
    for (name, state, part) in [
        ("shop", "CRITICAL", "shop-report (failing)"),
        ("bank", "OK", "problems=0 jobs=0"),
        ("nobody", "UNKNOWN", "token"),
    ] {
        let mut plugin = plugin(&agent, &["--addr", &agent.address().to_string()]);
        plugin.env("BELLWETHER_TOKEN_FILE", write("token", &format!("bw_secret_of_{name}")));
        expect(plugin, state, part);
    }
}

#[test]
fn a_lost_node_is_critical_and_so_is_each_node_without_a_leader() {
    let home = tempfile::tempdir().expect("a directory");
    let net = Net::draw();
    let mut servers = net.found(3, home.path(), |agent| agent);
    let worker = Agent::builder().args(["--server=false"]);
    let worker = net.node(worker, 4, &home.path().join("key")).start();
    let leader = leader_of(&servers);
    let [one, other] = [1, 2].map(|step| (leader + step) % 3);
    expect(plugin(&servers[other], &[]), "OK", "problems=0");
    expect(plugin(&worker, &[]), "OK", "check the jobs on a server\n");
    expect(plugin(&worker, &["team=a"]), "UNKNOWN", "");
    servers[one].kill9();
    expect(plugin(&servers[other], &[]), "CRITICAL", &format!("n{} (no_response)", one + 1));
    servers[leader].kill9();
    for node in [&servers[other], &worker] {
        expect(plugin(node, &[]), "CRITICAL", "no leader");
    }
}
