//! Crontabs whose lines a release has moved, and a backup of their jobs.

use super::baselines::{Baseline, FIFTH, NINTH};
use super::{agent, program};
use crate::common::{isolated, write_program};
use std::fs;

#[test]
fn a_moved_crontab_agrees_with_its_jobs_until_it_is_changed() {
    check_crontab(&FIFTH, "alice");
    check_crontab(&NINTH, "root");
}

fn check_crontab(baseline: &Baseline, user: &str) {
    let recorded = |name: &str| fs::read_to_string(baseline.path(name)).expect("it was recorded");
    // Only root may check the crontab of another user.
    let id = isolated("id").arg("-un").output().expect("it runs");
    let origin = format!("golden:user:{}", String::from_utf8_lossy(&id.stdout).trim());
    let backup = recorded("crontab.backup").replace(&format!("golden:user:{user}"), &origin);
    let agent = agent().flag("--node-name", "golden").start();
    agent.unix().post("/v1/restore", backup).expect(200);
    write_program(&agent.home().join("crontab"), "#!/bin/sh\nexec cat \"${0%/*}/table\"\n");

    let moved = recorded("crontab");
    for (table, exit_code, part) in [
        (moved.clone(), 0, "The jobs agree with"),
        (moved.replace("BELOW=1", "BELOW=2"), 0, "The jobs agree with"),
        (moved.replace("/srv/backup", "/srv/other"), 1, "line 7: a variable above has changed"),
        (moved.replace("grüß dich", "hello"), 1, "line 7: a variable above has changed"),
        (moved.replace("0 3 29", "0 5 29"), 1, "line 4: runs with its old text"),
    ] {
        fs::write(agent.home().join("table"), &table).expect("room");
        let mut command = isolated(program());
        command.args(["migrate", "cron", "--check"]);
        command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        command.env("PATH", format!("{}:/usr/bin:/bin", agent.home().display()));
        let output = command.output().expect("the program can be started");
        assert_eq!(output.status.code(), Some(exit_code), "{table}{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(part), "{table}{output:?}");
    }
}
