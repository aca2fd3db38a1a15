//! The user of the agent puts links in the place of what a launcher uses, while that runs as root.

use super::upgrades::install;
use super::users::{POLICY, run_as, start_with};
use super::{run_to_end, text};
use crate::common::commands::wait_for_text;
use crate::common::{Agent, DEADLINE, NOBODY, alive, isolated, send, wait_until};
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, lchown, symlink};
use std::path::{Path, PathBuf};

/// A directory of root, such as `/etc/logrotate.d`, with a directory `spool` in it.
struct Victim(PathBuf);

impl Victim {
    fn new(home: &Path) -> Self {
        let dir = home.join("victim");
        for dir in [dir.clone(), dir.join("spool")] {
            make_dir(&dir, 0, 0o755);
        }
        Self(dir)
    }

    /// Moves `path` aside, and puts a link of the agent's user to this directory in its place.
    fn replace(&self, path: &Path) {
        fs::rename(path, path.with_extension("old")).expect("it is there");
        symlink(&self.0, path).expect("a link");
        lchown(path, Some(NOBODY), None).expect("root gives it away");
    }

    #[track_caller]
    fn check_untouched(&self, what: &str) {
        for (dir, entries) in [(self.0.clone(), 1), (self.0.join("spool"), 0)] {
            let found = fs::metadata(&dir).expect("it is there");
            let count = fs::read_dir(&dir).expect("a directory").count();
            let found = (found.uid(), found.gid(), found.mode() & 0o7777, count);
            assert_eq!(found, (0, 0, 0o755, entries), "{what}: {}", dir.display());
        }
    }
}

fn make_dir(dir: &Path, uid: u32, mode: u32) {
    fs::create_dir(dir).expect("a directory");
    fs::set_permissions(dir, Permissions::from_mode(mode)).expect("it is ours");
    chown(dir, Some(uid), None).expect("root gives it away");
}

/// Runs a job with more output than the journal keeps.
fn print_much(agent: &Agent) {
    let job = json!({"name": "loud", "schedule": "@manually", "shell": true,
        "command": "head -c 100000 /dev/zero | tr '\\0' x"});
    // With an error in its policy, the agent never says that it is ready.
    let store = || (agent.post("/v1/jobs", &job).status == 201).then_some(());
    wait_until(DEADLINE, "the job is stored", store);
    assert_eq!(text(&run_to_end(agent, "loud"), "state"), "succeeded");
}

fn reload_launcher(home: &Path) -> String {
    let mut reload = isolated(home.join("bellwether-launcher"));
    let done = reload.args(["reload", "--data-dir"]).arg(home.join("data")).output();
    String::from_utf8_lossy(&done.expect("it runs").stderr).into()
}

#[test]
fn root_writes_no_output_through_a_link_of_the_agent() {
    for (spool_dir, replaced) in [
        (None, "data/spool"),
        (Some("agent/output"), "agent/output"),
        (Some("agent/root/spool"), "agent/root"),
    ] {
        let prepare = |home: &Path| {
            make_dir(&home.join("agent"), NOBODY, 0o755);
            for dir in ["agent/output", "agent/root"] {
                make_dir(&home.join(dir), 0, 0o755);
            }
        };
        let Some((home, mut agent)) = start_with(&[], &prepare) else { return };
        if let Some(dir) = spool_dir {
            let line = format!("spool-dir = {}\n", home.path().join(dir).display());
            fs::write(home.path().join("policy"), POLICY.to_owned() + &line).expect("written");
            reload_launcher(home.path());
        }
        let victim = Victim::new(home.path());
        victim.replace(&home.path().join(replaced));
        // The launcher opens its directories for each agent, and after a reload.
        agent.stop();
        agent.relaunch();
        agent.wait_until_listening();
        print_much(&agent);
        victim.check_untouched(replaced);
        let said = reload_launcher(home.path());
        print_much(&agent);
        victim.check_untouched(replaced);
        if spool_dir.is_some() {
            assert!(said.contains("/agent is not safe"), "{said}");
            wait_for_text(&agent, "status", "/agent is not safe");
        }
    }
}

#[test]
fn an_upgraded_launcher_does_not_follow_a_link_in_the_place_of_the_data_directory() {
    let Some((home, mut agent)) = start_with(&[], &|_| {}) else { return };
    let launcher = agent.launcher_pid();
    let victim = Victim::new(home.path());
    victim.replace(&home.path().join("data"));
    send(launcher, libc::SIGHUP).expect("it runs");
    wait_until(DEADLINE, "the launcher has refused the directory", || {
        victim.check_untouched("data");
        (!alive(launcher)).then_some(())
    });
    agent.wait_for_log("may not write to the data directory");
}

/// Whoever owns the directory could put another file of root in the place of either.
#[test]
fn root_takes_neither_its_policy_nor_its_program_from_a_directory_of_the_agent() {
    let Some((home, agent)) = start_with(&[], &|_| {}) else { return };
    let runs = || fs::metadata(format!("/proc/{}/exe", agent.launcher_pid())).expect("it runs");
    let before = runs().ino();
    chown(home.path(), Some(NOBODY), None).expect("root gives it away");
    install(&home.path().join("bellwether-launcher"));
    assert!(reload_launcher(home.path()).contains("is not safe"));
    assert_eq!(runs().ino(), before);
    fs::write(home.path().join("policy"), POLICY).expect("written");
    let run = run_as(&agent, "root", "true", &json!({}));
    assert!(run["state"] == "failed" && run.to_string().contains("is not safe"), "{run}");
}

/// In a container, everybody may be able to replace the entries of these directories.
#[test]
fn root_keeps_nothing_in_a_shared_directory_that_is_not_sticky() {
    let prepare = |home: &Path| {
        let secret = home.join("db");
        fs::write(&secret, "hush").expect("written");
        fs::set_permissions(&secret, Permissions::from_mode(0o600)).expect("it is ours");
        let more = format!("secret = db {} alice\nunits = a.service\n", secret.display());
        fs::write(home.join("policy"), POLICY.to_owned() + &more).expect("written");
        let setup = "for dir in /run /dev/shm; do mount -t tmpfs -o mode=777 tmpfs $dir; done";
        fs::write(home.join("setup"), setup).expect("written");
    };
    let Some((_home, agent)) = start_with(&[], &prepare) else { return };
    let run = run_as(&agent, "alice", "true", &json!({"secrets": {"db": "file"}}));
    assert!(run.to_string().contains("sticky if it is shared"), "{run}");
    let job = json!({"name": "unit", "schedule": "@manually", "unit": "a.service"});
    agent.post("/v1/jobs", job).expect(201);
    let run = run_to_end(&agent, "unit");
    assert!(run.to_string().contains("/run is not safe"), "{run}");
}
