//! The mails with the output of a run, which take the place of cron's.

use std::fs;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::serve_mail;
use crate::common::{Agent, DEADLINE, wait_until, write_program};

fn run(agent: &Agent, command: &str, env: &Value) {
    let job = json!({
        "name": "a", "schedule": "@manually", "shell": true, "command": command, "env": env,
        "notify": { "mail": "root", "on": ["output"] },
    });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
}

/// A program of that name, which keeps its last mail.
pub(crate) struct Sendmail(tempfile::TempDir);

impl Sendmail {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let script =
            format!("#!/bin/sh\ncd '{}' && cat >new && mv new mail\n", dir.path().display());
        write_program(&dir.path().join("sendmail"), &script);
        Self(dir)
    }

    /// A `PATH` in which it is found.
    pub(crate) fn path(&self) -> String {
        format!("{}:/usr/bin:/bin", self.0.path().display())
    }

    /// Waits for a mail, and returns its headers and its text.
    pub(crate) fn mail(&self) -> (String, String) {
        let mail = wait_until(DEADLINE, "the mail is there", || {
            fs::read_to_string(self.0.path().join("mail")).ok()
        });
        let (head, text) = mail.split_once("\n\n").expect("it has headers");
        (head.to_owned(), text.to_owned())
    }
}

fn mail_of(command: &str, env: &Value) -> (String, String) {
    let sendmail = Sendmail::new();
    let agent = Agent::builder().env("PATH", &sendmail.path()).start();
    run(&agent, command, env);
    sendmail.mail()
}

pub(crate) fn numbers(last: u32) -> String {
    (1..=last).map(|number| format!("{number}\n")).collect()
}

#[test]
fn a_mail_has_the_whole_output_up_to_its_limit() {
    let long = numbers(200_000);
    for (command, note, wanted) in [
        ("seq 80000", "", numbers(80_000)),
        ("seq 200000", "[This is the last 524288 of 1288895 ", long[long.len() - 524_288..].into()),
        ("yes ä | head -150000", "[This is the last 337500 of ", "=C3=A4\n".repeat(112_500)),
    ] {
        let (_, text) = mail_of(command, &json!({}));
        let (first, output) = text.split_once("\n\n").unwrap_or(("", &text));
        assert!(first.starts_with(note), "{command}: {first}");
        assert!(output == wanted, "{command}: {} bytes after {first}", output.len());
    }
}

#[test]
fn the_variables_of_cron_choose_the_sender_and_html() {
    for (from, kind, first_line, wanted) in [
        ("shop@a.example", "text/html", "From: shop@a.example", "html"),
        ("Shop <s@a.example>", "Text/HTML; charset=UTF-8", "From: Shop <s@a.example>", "html"),
        ("", "text/plain; charset=utf-8", "To: root", "plain"),
        ("$USER@a.example", "image/png", "To: root", "plain"),
        ("s@a.exampleTOKEN=hush", "", "To: root", "plain"),
        (&"s".repeat(401), "", "To: root", "plain"),
        ("s@a.example\nBcc: x", "text/html;\nBcc: x", "To: root", "html"),
    ] {
        let (head, _) = mail_of("echo x", &json!({ "MAILFROM": from, "CONTENT_TYPE": kind }));
        assert_eq!(head.lines().next(), Some(first_line), "{head}");
        assert!(
            head.contains(&format!("\nContent-Type: text/{wanted}; charset=utf-8\n")),
            "{head}"
        );
        assert!(!head.contains("Bcc"), "{head}");
    }
}

#[test]
fn a_mail_server_gets_a_long_report_from_the_sender_in_the_settings() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (server, mails) = serve_mail();
    let agent = Agent::builder()
        .flag("--mail-host", &server.to_string())
        .flag("--mail-from", "cron@a.example")
        .start();
    run(&agent, "seq 12000", &json!({ "MAILFROM": "boss@a.example", "CONTENT_TYPE": "text/html" }));
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    let (head, _) = mail.split_once(&numbers(12_000)).expect("it has the whole output");
    assert!(head.contains("\nFrom: cron@a.example\n") && !head.contains("boss"), "{head}");
    assert!(head.contains("\nContent-Type: text/html; charset=utf-8\n"), "{head}");
    run(&agent, "seq 50000", &json!({}));
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    assert!(mail.contains("[This is the last 56250 of 288894 bytes."), "{mail:.900}");
}
