//! The alerts that 4e9bcdd8 has left open. An upgrade repeats none, and sends the end of each.
//!
//! The directory `alerts` is that of a server whose workers are all away. What is called `early`
//! is in its snapshot, and what is called `late` in the journal after that.

use super::answers::entries;
use super::baselines::SIXTH;
use super::compare::check;
use super::directory::copy;
use super::incidents::check_incidents;
use super::{agent, program};
use crate::common::{Agent, Builder, DEADLINE, Net, make_key, wait_until, write_program};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use tempfile::TempDir;

/// The recipient of the recordings. An alert belongs to a command, so it must have the same name.
pub(crate) struct Recipient {
    home: TempDir,
}

impl Recipient {
    pub(crate) fn new() -> Self {
        let home = tempfile::tempdir().expect("a directory");
        let script = "#!/bin/sh\nprintf '%s\\n' \"$(cat)\" >\"${0%/*}/message-$$\"\n";
        write_program(&home.path().join("keep-message"), script);
        make_key(&program(), &home.path().join("key"));
        Self { home }
    }

    /// An agent that notifies this recipient, and meets no other node.
    pub(crate) fn agent(&self) -> Builder {
        let home = self.home.path().display();
        agent()
            .args(["--timezone", "UTC", "--notify-command", "keep-message"])
            .env("PATH", &format!("{home}:/usr/bin:/bin"))
            .flag("--bind-addr", &Net::draw().address(1))
            .flag("--encrypt-file", &format!("{home}/key"))
    }

    /// A line for each notification that has come.
    pub(crate) fn received(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for entry in fs::read_dir(self.home.path()).expect("it is ours") {
            let bytes = fs::read(entry.expect("an entry").path()).expect("it is ours");
            // The other files, and a message that is being written, are not JSON.
            let Ok(message) = serde_json::from_slice::<Value>(&bytes) else { continue };
            if message["event"] == "summary" {
                lines.extend(entries(&message["jobs"]).iter().map(line_of));
            } else {
                lines.insert(line_of(&message));
            }
        }
        lines
    }
}

/// The event, and the values by which a recipient finds its alert.
fn line_of(message: &Value) -> String {
    let mut words = Vec::new();
    for key in ["/event", "/job_name", "/node_name", "/problem/id", "/since"] {
        let word = message.pointer(key).and_then(Value::as_str).unwrap_or_default();
        if !word.is_empty() {
            words.push(word);
        }
    }
    words.join(" ") + "\n"
}

fn has_waiting(server: &Agent) -> bool {
    server.get("/metrics").text().contains("\nbellwether_oldest_notice_timestamp_seconds ")
}

/// Waits for `count` notifications in all. A leader sends only its first message at once, so each
/// further one takes a restart.
#[track_caller]
fn receive(recipient: &Recipient, server: &mut Agent, count: usize) {
    let mut restarted_at = None;
    wait_until(DEADLINE, "the notifications have come", || {
        let received = recipient.received().len();
        if received >= count {
            return Some(());
        }
        if restarted_at != Some(received) && has_waiting(server) {
            server.restart();
            restarted_at = Some(received);
        }
        None
    });
}

#[test]
fn open_alerts_are_not_repeated_and_each_gets_its_end() {
    let dir = copy(&SIXTH, "alerts");
    let recipient = Recipient::new();
    // The alerts are old enough for a reminder.
    let builder =
        recipient.agent().flag("--bootstrap-expect", "1").flag("--notify-remind", "never");
    let mut server = builder.data_dir(dir.path()).start();
    let client = server.unix();
    // A leader waits ten seconds for its nodes. The grace period of the stopped ones is long over.
    wait_until(DEADLINE, "the leader has examined the nodes", || {
        let has_waited = client.delete("/v1/members/dead-early?dry-run", "").status == 200;
        (has_waited && has_waiting(&server)).then_some(())
    });
    for member in entries(&client.get("/v1/members").expect(200).json()) {
        assert_eq!(member["drained"], false, "{member}");
    }
    check_incidents(&SIXTH, "alerts.incidents", &client);

    for worker in ["dead-early", "dead-late"] {
        client.delete(&format!("/v1/members/{worker}"), "").expect(200);
    }
    client.post("/v1/jobs/failing-early/run", "").expect(200);
    client.post("/v1/jobs/failing-late/ack", json!({"reason": "repaired"})).expect(200);
    // The ends of these four, of two standing problems and of a failed start; the stopped workers.
    receive(&recipient, &mut server, 9);
    check(&SIXTH, "alerts.messages", &String::from_iter(recipient.received()));
}
