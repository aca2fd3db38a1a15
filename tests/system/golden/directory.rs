//! Data directories that the released versions left behind.

use super::answers::{ALONE, MASKED, answers, entries, path_of};
use super::baselines::{Baseline, NINTH, selected};
use super::compare::{check, check_answers};
use super::incidents::check_incidents;
use super::outcomes::check_outcomes;
use super::{agent, program};
use crate::common::{Agent, Builder, Client, DEADLINE, isolated, wait_until};
use bellwether_needs::{Need, has, niceness};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tempfile::TempDir;

/// A copy of a recorded data directory, private to its owner, as an agent makes it.
pub(crate) fn copy(baseline: &Baseline, name: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory can be made");
    copy_into(&baseline.path(name), dir.path());
    dir
}

fn copy_into(from: &Path, to: &Path) {
    fs::set_permissions(to, Permissions::from_mode(0o700)).expect("it is ours");
    for entry in fs::read_dir(from).expect("it was recorded") {
        let from = entry.expect("an entry").path();
        let to = to.join(from.file_name().expect("it has a name"));
        if from.is_dir() {
            fs::create_dir(&to).expect("a folder can be made");
            copy_into(&from, &to);
        } else {
            fs::write(&to, fs::read(&from).expect("it is there")).expect("it can be written");
            fs::set_permissions(&to, Permissions::from_mode(0o600)).expect("it is ours");
        }
    }
}

/// What `bellwether journal` prints of the directory; it must be sound.
#[track_caller]
pub(crate) fn journal(verb: &[&str], dir: &Path) -> String {
    journal_of(&program(), verb, dir)
}

/// The same, of another program.
#[track_caller]
fn journal_of(program: &Path, verb: &[&str], dir: &Path) -> String {
    let output = isolated(program).arg("journal").args(verb).arg(dir).output();
    let output = output.expect("the program can be started");
    assert!(output.status.success(), "{verb:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Each file is sound, and each record says what it said.
#[track_caller]
fn check_records(baseline: &Baseline, name: &str) {
    let dir = copy(baseline, name);
    for (file, verb) in [
        ("verify", &["verify"][..]),
        ("stats", &["stats"]),
        ("records", &["dump", "--secrets"]),
        ("runs", &["dump", "--runs"]),
    ] {
        check(baseline, &format!("{name}.{file}"), &journal(verb, dir.path()));
    }
}

#[test]
fn each_record_of_one_node_says_what_it_said() {
    for baseline in selected() {
        baseline.stopped.iter().for_each(|name| check_records(baseline, name));
    }
}

#[test]
fn each_record_of_a_killed_node_says_what_it_said() {
    for baseline in selected() {
        check_records(baseline, "killed");
    }
}

/// Starts `agent` on the directory, and compares its answers.
#[track_caller]
fn start_and_compare(baseline: &Baseline, dir: &TempDir, agent: Builder) -> Agent {
    let flags = ["--tag", "role=web", "--tag", "zone=a ß"];
    let builder = agent.args(flags).args(baseline.flags.iter().copied());
    let agent = builder.flag("--timezone", "UTC").data_dir(dir.path()).start();
    let client = agent.unix();
    // 8a78954 showed no address of a node without a network.
    let masked = [&MASKED[..], &["Addr", "Port:"]].concat();
    let paths = [&ALONE, baseline.paths].concat();
    let got = answers(baseline, &client, &paths, &masked).replace(r#""Port":,"#, r#""Port":0,"#);
    check_answers(baseline, "single.answers", &got);
    check_outcomes(baseline, "single.outcomes", &client);
    check_incidents(baseline, "single.incidents", &client);
    agent
}

/// Changes every job, and runs one.
#[track_caller]
fn check_changes(client: &Client) {
    client.post("/v1/unpause", "").expect(200);
    client.post("/v1/members/golden/undrain", "").expect(200);
    for job in entries(&client.get("/v1/jobs").expect(200).json()) {
        let path = path_of(&job);
        let changed = client.patch(&path, json!({"owner": "nobody"})).expect(201).json();
        let without = |job: &Value| {
            let mut job = job.clone();
            for key in ["owner", "updated_at", "version", "warnings"] {
                job.as_object_mut().expect("a job").remove(key);
            }
            job
        };
        assert_eq!(without(&changed), without(&job));
        assert_eq!(changed["owner"], "nobody");
    }
    // Only root can raise a priority. The recorded job of 8a78954 has none.
    let nice = niceness();
    let recorded = client.get("/v1/jobs/ends-well").json()["limits"]["nice"].as_i64();
    if recorded.is_some_and(|recorded| recorded < i64::from(nice)) {
        let limits = json!({"limits": {"nice": nice, "open_files": 64}});
        client.patch("/v1/jobs/ends-well", limits).expect(201);
    }
    let before = client.get("/v1/jobs/ends-well").json()["success_count"].clone();
    client.post("/v1/jobs/ends-well/run", "").expect(200);
    wait_until(DEADLINE, "the run has ended", || {
        let count = client.get("/v1/jobs/ends-well").json()["success_count"].clone();
        (count.as_u64() > before.as_u64()).then_some(())
    });
}

#[test]
fn an_agent_goes_on_where_the_released_one_stopped() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        let dir = copy(baseline, "single");
        let mut agent = start_and_compare(baseline, &dir, agent().flag("--node-name", "golden"));
        check_changes(&agent.unix());
        assert!(agent.stop().success());
        journal(&["verify"], dir.path());
    }
}

/// The node also keeps its name, although its host has another one.
#[test]
fn all_records_applied_give_what_is_in_the_snapshot() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        let dir = copy(baseline, "single");
        fs::remove_file(dir.path().join("snapshot")).expect("it was recorded");
        let mut agent = start_and_compare(baseline, &dir, agent());
        assert!(agent.stop().success());
        journal(&["verify"], dir.path());
    }
}

/// The processes of the runs are gone with the machine that they ran on.
#[test]
fn what_a_killed_node_had_begun_ends_as_it_would_have() {
    for baseline in selected() {
        let dir = copy(baseline, "killed");
        let agent = agent().flag("--node-name", "golden").data_dir(dir.path()).start();
        let client = agent.unix();
        // No run is open between the end of a step and the claim of the next.
        let has_chains = baseline.commit == NINTH.commit;
        if has_chains {
            for job in ["unmount-early", "unmount-late"] {
                wait_until(DEADLINE, "the clean-up is claimed", || {
                    let runs = client.get(&format!("/v1/jobs/{job}/executions?state=all")).json();
                    (!entries(&runs).is_empty()).then_some(())
                });
            }
        }
        wait_until(DEADLINE, "every run has ended", || {
            entries(&client.get("/v1/busy").expect(200).json()).is_empty().then_some(())
        });
        let mut ends = String::new();
        for job in entries(&client.get("/v1/jobs").expect(200).json()) {
            let name = job["name"].as_str().expect("a name");
            let runs =
                client.get(&format!("/v1/jobs/{name}/executions?state=all")).expect(200).json();
            for run in entries(&runs) {
                let [id, state, reason] = ["id", "state", "reason"].map(|key| &run[key]);
                let reason = reason.as_str().expect("a text");
                // Released versions do not name the failure before a retry that did not start.
                let failure = "it exited with status 1; its retry did not start: ";
                let reason = (baseline.rewrite_reason)(reason.trim_start_matches(failure));
                // Whether the directory is from an earlier boot depends on the host of this test.
                let reason = reason.replace(
                    "its host has rebooted, perhaps after a power failure",
                    "the launcher that held the process died",
                );
                // A step is claimed only now, so its ID depends on the order of the two chains.
                let is_new = has_chains && run["trigger"] == "parent";
                let id = if is_new { "new".to_owned() } else { id.to_string() };
                ends.push_str(&format!("{name} {id} {state} \"{reason}\"\n"));
            }
        }
        check(baseline, "killed.ends", &ends);
    }
}
