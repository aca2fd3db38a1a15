//! A command on a selection leaves out a job that changes between its check and its request.

use std::process::Stdio;

use serde_json::json;

use super::on_call::add;
use crate::browser::proxy::{Fault, Proxy};
use crate::common::commands::command;
use crate::common::{Agent, isolated, program};

#[test]
fn a_selection_leaves_out_what_has_changed_and_goes_on() {
    for (before, words, meanwhile, filter, left) in [
        ("run team=x -f", "ack --reason known", "run b -f", "--state failing", "b\n"),
        (
            "job disable team=x",
            "job enable",
            "job disable b --reason new",
            "--state disabled",
            "b\n",
        ),
        ("silence team=x --for 1h", "unsilence", "silence b --for 2h", "--state silenced", "b\n"),
        ("jobs", "job delete", "job disable b", "--sort name", "b\n"),
        // Somebody else has done the same.
        ("job disable team=x", "job enable", "job enable b", "--state disabled", ""),
        // It only extends a suspension.
        ("jobs", "job disable", "job disable b --for 1h", "--state disabled", "a\nb\nc\n"),
    ] {
        let agent = Agent::start();
        for name in ["a", "b", "c"] {
            let keys =
                json!({"schedule": "@manually", "command": "false", "metadata": {"team": "x"}});
            add(&agent, name, keys);
        }
        command(&agent, before);
        let proxy = Proxy::start(&agent);
        proxy.disturb(Fault::Hold, |line| !line.starts_with("GET") && !line.contains("dry-run"));
        let mut client = isolated(program());
        client.args(words.split(' ')).arg("team=x");
        client.env("BELLWETHER_ADDR", proxy.address().trim_end_matches("ui/"));
        client.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let client = client.spawn().expect("the program runs");
        proxy.wait_for_disturbed(1);
        command(&agent, meanwhile);
        proxy.heal();
        let done = client.wait_with_output().expect("it ends");
        let said = String::from_utf8_lossy(&done.stderr);
        let is_left_out = left == "b\n";
        assert_eq!(said.contains("b has changed in the meantime"), is_left_out, "{words}: {said}");
        assert_eq!(done.status.code(), Some(i32::from(is_left_out)), "{words}: {said}");
        assert_eq!(command(&agent, &format!("jobs {filter} -o name")).1, left, "{words}");
    }
}
