//! The working directory of a job whose user's home is missing or closed, or who has none.

use super::demands::run_with;
use super::text;
use crate::common::{Agent, NOBODY, copy_program};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};

/// Each agent has its own /etc/passwd, in a mount namespace.
#[test]
fn a_job_starts_in_its_home_or_fails_and_without_one_in_an_empty_directory() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let temp = tempfile::tempdir().expect("a directory");
    let place = |name: &str| temp.path().join(name);
    let dir = temp.path().display();
    copy_program(env!("CARGO_BIN_EXE_bellwether"), &place("bellwether"));
    for (name, mode) in [("", 0o755), ("etc", 0o755), ("disk", 0o755), ("closed", 0o700)] {
        fs::create_dir_all(place(name)).expect("a directory");
        fs::set_permissions(place(name), fs::Permissions::from_mode(mode)).expect("it is ours");
    }
    symlink(place("disk/ann"), place("link")).expect("a link");
    let rows = [
        (format!("{dir}/disk"), Ok(Some(format!("{dir}/disk")))),
        ("/".into(), Ok(None)),
        ("/nonexistent".into(), Ok(None)),
        ("/dev/null".into(), Ok(None)),
        (String::new(), Ok(None)),
        (format!("{dir}/none"), Err("does not exist: create or mount it, or set cwd")),
        (format!("{dir}/disk/ann"), Err("does not exist")),
        (format!("{dir}/link"), Err("which does not exist")),
        (format!("{dir}/closed"), Err("Permission denied")),
    ];
    for (number, (home, wanted)) in rows.into_iter().enumerate() {
        let account = format!("ann:x:{NOBODY}:{NOBODY}::{home}:/bin/sh\n");
        fs::write(place("etc/passwd"), account).expect("written");
        let data = place(&format!("data-{number}"));
        fs::create_dir(&data).expect("a directory");
        chown(&data, Some(NOBODY), Some(NOBODY)).expect("root gives it away");
        let script = format!(
            "exec unshare -m sh -c 'mount --bind {dir}/etc /etc && exec setpriv \
             --reuid {NOBODY} --regid {NOBODY} --clear-groups \"$@\"' sh \"$@\""
        );
        let agent = Agent::builder().program(place("bellwether")).through(&script);
        let agent = agent.data_dir(data.clone()).start();
        let run = run_with(&agent, &json!({"command": "pwd"}));
        match wanted {
            Ok(Some(start)) => {
                assert_eq!(text(&run, "output"), format!("{start}\n"), "{home}: {run}");
            }
            Ok(None) => {
                assert_eq!(text(&run, "output"), format!("{}/empty\n", data.display()), "{run}");
                let command = "touch a 2>/dev/null; ls -A; env | grep EMPTY; true";
                let run = run_with(&agent, &json!({"command": command, "shell": true}));
                assert_eq!(text(&run, "output"), "", "{home}: {run}");
                check_restored_job(&agent);
            }
            Err(why) => {
                let reason = text(&run, "reason");
                assert_eq!(text(&run, "state"), "failed", "{home}: {run}");
                assert!(reason.contains(&format!("\"{home}\"")), "{reason}");
                assert!(reason.contains(why), "{reason}");
            }
        }
        let run = run_with(&agent, &json!({"command": "pwd", "cwd": "/"}));
        assert_eq!(text(&run, "output"), "/\n", "{home}: {run}");
    }
}

/// A job from an older backup stays in `/`, whatever happens to it afterwards.
fn check_restored_job(agent: &Agent) {
    let job = json!({"name": "old", "schedule": "@manually", "command": "pwd"});
    let check = |step: &str| {
        agent.post("/v1/jobs/old/run?wait=20s", "").expect(200);
        let runs = agent.get("/v1/jobs/old/executions?_order=DESC").json();
        assert_eq!(text(&runs[0], "output"), "/\n", "{step}");
    };
    agent.post("/v1/restore", json!([job])).expect(200);
    check("restored");
    agent.post("/v1/jobs", &job).expect(201);
    check("posted");
    agent.delete("/v1/jobs/old", "").expect(200);
    agent.post("/v1/jobs", &job).expect(201);
    check("deleted and posted");
}
