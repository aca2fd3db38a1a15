//! What `--verbose` logs, and what it never does.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output, Stdio};

use bellwether::api::{Role, token_line};

use super::{check, command};
use crate::common::Agent;
use crate::security::tokens::{TokenFile, write_private};

const TOKEN: &str = "bw_secret_of_ann";
const PREFIX: &str = "bellwether: DEBUG [client] ";

/// An agent that wants a token over TCP. Its home has that token.
fn start() -> (Agent, TokenFile) {
    let tokens = TokenFile::new(&token_line("ann", Role::Admin, TOKEN).expect("a name"));
    let agent = tokens.agent().start();
    write_private(&agent.home().join("token"), TOKEN);
    (agent, tokens)
}

fn over_tcp(agent: &Agent, line: &[&str]) -> Command {
    let mut command = command(agent, line);
    command.env("BELLWETHER_ADDR", agent.address().to_string());
    command.env("BELLWETHER_TOKEN_FILE", agent.home().join("token"));
    command
}

fn run(agent: &Agent, line: &[&str]) -> Output {
    over_tcp(agent, line).output().expect("the program can be started")
}

/// The lines of `--verbose` without their prefix, and the other lines.
fn split(stderr: &[u8]) -> (String, String) {
    let mut log = String::new();
    let mut messages = String::new();
    for line in String::from_utf8_lossy(stderr).split_inclusive('\n') {
        match line.strip_prefix(PREFIX) {
            Some(rest) => log += rest,
            None => messages += line,
        }
    }
    (log, messages)
}

#[test]
fn each_address_and_request_is_logged_and_no_secret() {
    let (agent, _tokens) = start();
    let connected = format!("{}: connected\n", agent.address());
    let file = agent.home().join("jobs.conf");
    fs::write(&file, "[b]\nschedule = @manually\ncommand = true secret\n").expect("room");
    let file = file.to_str().expect("UTF-8");
    for (line, wanted) in [
        (&["add", "a", "@manually", "echo secret"][..], "POST /v1/jobs: 201 after "),
        (&["run", "a", "-f"], "/output: 200 after "),
        (&["job", "apply", "-f", file], "POST /v1/restore: 200 after "),
        (&["api", "/v1/jobs?q=secret"], "GET /v1/jobs: 200 after "),
        (&["api", "PATCH", "/v1/jobs/a", "-d", r#"{"note":"secret"}"#], "PATCH /v1/jobs/a: 201 "),
    ] {
        let found = run(&agent, &[&line[..1], &["--verbose"], &line[1..]].concat());
        let (log, messages) = split(&found.stderr);
        assert!(log.starts_with(&connected) && log.contains(wanted), "{line:?}: {log}{messages}");
        assert_eq!(log.matches(&connected).count(), log.matches(" ms\n").count(), "{log}");
        assert!(!log.contains("secret") && !messages.contains(TOKEN), "{line:?}: {log}{messages}");
    }
}

#[test]
fn the_output_the_messages_and_the_exit_code_stay_as_they_are() {
    let (agent, _tokens) = start();
    check(&agent, &["add", "a", "@manually", "--", "true"], 0, &[], &[]);
    for line in [&["job", "export"][..], &["job", "show", "b"], &["job", "show", "a", "-o", "wide"]]
    {
        let plain = run(&agent, line);
        let verbose = run(&agent, &[line, &["--verbose"]].concat());
        let (log, messages) = split(&verbose.stderr);
        assert!(log.contains("GET /v1/jobs"), "{line:?}: {log}");
        assert_eq!(messages, String::from_utf8_lossy(&plain.stderr), "{line:?}");
        assert_eq!((verbose.status, verbose.stdout), (plain.status, plain.stdout), "{line:?}");
    }
}

#[test]
fn an_address_that_fails_is_logged_escaped_and_without_a_password() {
    let (agent, _tokens) = start();
    let home = agent.home().display();
    let listening = agent.address();
    for (address, wanted) in [
        (format!("{home}/a\x1b.sock"), format!("{home}/a\\x1b.sock: not there\n")),
        (format!("http://ann:secret@{listening}"), "an invalid address: cannot be used\n".into()),
    ] {
        let found = run(&agent, &["jobs", "--verbose", "--addr", &address]);
        let (log, messages) = split(&found.stderr);
        assert_eq!((found.status.code(), log), (Some(3), wanted), "{messages}");
        assert!(!messages.contains("secret"), "{messages}");
    }
}

#[test]
fn the_requests_of_the_dashboard_are_logged_without_its_secret() {
    let (agent, _tokens) = start();
    let mut ui = over_tcp(&agent, &["ui", "--verbose"]);
    let mut ui = ui.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let mut url = String::new();
    BufReader::new(ui.stdout.as_mut().expect("a pipe")).read_line(&mut url).expect("a line");
    let (host, secret) = url.trim().split_once("/ui/#t=").expect("an address with a secret");
    let host = host.trim_start_matches("http://");
    let request =
        format!("GET /v1/jobs HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {secret}\r\n\r\n");
    let mut browser = TcpStream::connect(host).expect("it listens");
    browser.write_all(request.as_bytes()).expect("it reads");
    browser.read_exact(&mut [0]).expect("it responds");
    ui.kill().expect("it runs");
    let (log, _) = split(&ui.wait_with_output().expect("it ends").stderr);
    assert!(log.contains("GET /v1/jobs: 200 after "), "{log}");
    assert!(!log.contains(secret) && !log.contains(TOKEN), "{log}");
}

#[test]
fn a_log_that_cannot_be_written_does_not_end_the_command() {
    let (agent, _tokens) = start();
    let full = fs::File::options().write(true).open("/dev/full").expect("Linux has it");
    let mut add = over_tcp(&agent, &["add", "--verbose", "a", "@manually", "--", "true"]);
    let found = add.stderr(full).output().expect("the program can be started");
    assert_eq!(found.status.code(), Some(0));
    agent.unix().get("/v1/jobs/a").expect(200);
}
