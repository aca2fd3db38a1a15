//! The recipient of a new installation, and recipients that change while the agent runs.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::{serve, serve_with};
use crate::common::{Agent, DEADLINE, isolated, wait_until, write_program};

/// An agent with a directory for its settings, which is also its whole `PATH`.
struct Host {
    agent: Agent,
    dir: TempDir,
}

impl Host {
    /// Starts it with these `settings`, and lets its job `backup` fail.
    fn failing(settings: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("settings");
        fs::write(&file, settings).expect("written");
        let agent = Agent::builder()
            .env("PATH", dir.path().to_str().expect("UTF-8"))
            .env("BELLWETHER_DEFAULT_NOTIFY_MAIL", "")
            .flag("--config", file.to_str().expect("UTF-8"))
            .start();
        let job = json!({ "name": "backup", "schedule": "@manually", "command": "/bin/false" });
        agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
        Self { agent, dir }
    }

    /// Reloads it with these `settings`, which must give no warning.
    fn reload(&self, settings: &str) {
        fs::write(self.dir.path().join("settings"), settings).expect("written");
        let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
        command.args(["reload", "--data-dir"]).arg(self.agent.data_dir());
        let output = command.output().expect("it starts");
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

#[test]
fn the_default_recipient_is_mailed_until_somebody_is_named() {
    let host = Host::failing("");
    let mails = host.dir.path().join("mails");
    let script = format!("#!/bin/sh\n/bin/cat >>'{}'\n", mails.display());
    write_program(&host.dir.path().join("sendmail"), &script);
    let mut wanted = Vec::new();
    for (settings, to) in [("", "To: root"), ("notify-mail = ann", "To: ann")] {
        host.reload(&format!("default-notify-mail = root\n{settings}"));
        let read = || fs::read_to_string(&mails).ok().filter(|text| text.contains(to));
        let text = wait_until(DEADLINE, "the mail is there", read);
        wanted.push(to);
        assert_eq!(Vec::from_iter(text.lines().filter(|it| it.starts_with("To: "))), wanted);
    }
}

#[test]
fn a_reload_moves_an_undelivered_alert_to_the_new_recipient() {
    let (wrong, attempts) = serve_with(&["503 Down\r\nContent-Length: 0"; 20]);
    let (right, requests) = serve();
    let mut host = Host::failing(&format!("notify-webhook = http://{wrong}/"));
    attempts.recv_timeout(DEADLINE).expect("an attempt");
    host.reload(&format!("notify-webhook = http://{right}/"));
    let (_, body) = requests.recv_timeout(DEADLINE).expect("the alert");
    assert!(body.contains("backup") && body.contains("failure"), "{body}");
    // Otherwise the wrong one would be tried for an hour.
    host.agent.wait_for_log("no rule names their recipient");
}
