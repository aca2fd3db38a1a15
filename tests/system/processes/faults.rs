//! A fault in the policy, in a user or in the name service stays local, and is reported.

use super::text;
use super::users::{PASSWD, POLICY, output_as, run_as, start, start_with};
use crate::common::{Agent, DEADLINE, as_user, isolated, wait_until};
use bellwether_needs::is_root;
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// Runs the program, and returns its exit code and standard error.
fn bellwether(args: &[&str], path: &Path) -> (Option<i32>, String) {
    let ended = isolated(env!("CARGO_BIN_EXE_bellwether")).args(args).arg(path).output();
    let ended = ended.expect("it runs");
    (ended.status.code(), String::from_utf8_lossy(&ended.stderr).into_owned())
}

fn reload_launcher(agent: &Agent) -> (Option<i32>, String) {
    bellwether(&["reload", "--launcher", "--data-dir"], agent.data_dir())
}

/// Waits until `/ready` has this status, and a problem with this code and a part of its message.
#[track_caller]
fn wait_for_problem(agent: &Agent, status: u16, code: &str, part: &str) {
    wait_until(DEADLINE, &format!("{code}: {part}"), || {
        let reply = agent.unix().get("/ready");
        let problems = reply.json()["problems"].as_array()?.clone();
        let found =
            problems.iter().any(|it| it["code"] == code && text(it, "message").contains(part));
        (found && reply.status == status).then_some(())
    });
}

/// Those of the test's users whose jobs run; `-` is a job that names none.
fn usable(agent: &Agent) -> String {
    let runs = |user: &&str| {
        run_as(agent, user.trim_matches('-'), "true", &json!({}))["state"] == "succeeded"
    };
    ["-", "alice", "bob", "root"].into_iter().filter(runs).collect::<Vec<_>>().join(" ")
}

/// Lets a job fail, and returns the user ID of the command that is notified.
fn notified_as(agent: &Agent) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).expect("it is ours");
    let file = dir.path().join("uid");
    let notify = json!({"command": format!("sh -c 'id -u > {}'", file.display())});
    let job = json!({"name": "n", "schedule": "@manually", "command": "false", "notify": notify});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/n/run", "").expect(200);
    let uid = wait_until(DEADLINE, "a notification", || {
        Some(fs::read_to_string(&file).ok()?.strip_suffix('\n')?.to_owned())
    });
    agent.delete("/v1/jobs/n", "").expect(200);
    uid
}

/// Adds the name service of `directory.c`, with these entries hanging.
fn add_name_service(home: &Path, hanging: &[&str]) {
    let mut cc = isolated("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(home.join("libnss_test.so.2"));
    cc.arg(format!("-DDIRECTORY=\"{}\"", home.display()));
    cc.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/processes/directory.c"));
    assert!(cc.status().expect("a C compiler").success());
    fs::write(home.join("nsswitch"), "passwd: files test\ngroup: files test\n").expect("written");
    for name in hanging {
        assert!(isolated("mkfifo").arg(home.join(name)).status().expect("it runs").success());
    }
}

#[test]
fn a_deleted_user_fails_only_its_own_jobs_and_notifications_go_out() {
    let Some((home, agent)) = start(&[]) else { return };
    for (deleted, left, notified, status, code, reload) in [
        ("alice", "- bob root", "6001", 200, "user_unavailable", 0),
        ("cronjob", "alice bob root", "65530", 503, "default_user_unavailable", 1),
        ("nobody", "- alice bob root", "6001", 503, "policy_invalid", 1),
    ] {
        fs::write(home.path().join("passwd"), PASSWD.replace(deleted, "other")).expect("written");
        let message = format!("there is no user \"{deleted}\" on this host");
        wait_for_problem(&agent, status, code, &message);
        assert_eq!((&*usable(&agent), &*notified_as(&agent)), (left, notified));
        if deleted != "nobody" {
            let run = run_as(&agent, deleted, "true", &json!({}));
            assert_eq!(text(&run, "output"), format!("policy: {message}\n"));
        }
        let (exit_code, said) = reload_launcher(&agent);
        assert!(exit_code == Some(reload) && said.contains(&message), "{said}");
    }
    fs::write(home.path().join("passwd"), PASSWD).expect("written");
    assert_eq!(usable(&agent), "- alice bob root");
    assert_eq!(agent.unix().get("/ready").expect(200).json()["problems"], json!([]));
}

#[test]
fn a_policy_with_an_error_revokes_but_grants_nothing() {
    let valid = POLICY.replace(", root", "");
    let prepare = |home: &Path| fs::write(home.join("policy"), &valid).expect("written");
    let Some((home, agent)) = start_with(&[], &prepare) else { return };
    let policy = home.path().join("policy");
    for (from, to, left, notified) in [
        ("users = alice", "users = alice, root", "- alice bob", "6001"),
        ("users = alice", "", "- bob", "6001"),
        ("users = alice", "deny-users = alice", "- bob", "6001"),
        ("any-writer = bob", "any-writer = alice", "- alice", "6001"),
        ("default-user = cronjob", "default-user = alice", "alice bob", "65530"),
        ("agent-user = nobody", "agent-user = bob", "", "65530"),
    ] {
        fs::write(&policy, valid.replace(from, to) + "typo = 1\n").expect("written");
        assert_eq!(usable(&agent), left, "{to}");
        let (exit_code, said) = reload_launcher(&agent);
        assert!(exit_code == Some(1) && said.contains("policy:5:1: \"typo\""), "{said}");
        wait_for_problem(&agent, 503, "policy_invalid", "policy:5:1: \"typo\"");
        assert_eq!((&*usable(&agent), &*notified_as(&agent)), (left, notified), "{to}");
        let job =
            json!({"name": "y", "schedule": "@daily", "command": "id", "run_as_user": "alice"});
        let tcp = agent.tcp();
        as_user(2, || tcp.post("/v1/jobs", job).expect(403));
    }
    let rebound = agent.tcp().raw(b"GET /ready HTTP/1.0\r\nHost: other.example\r\n\r\n");
    let rebound = String::from_utf8_lossy(&rebound);
    assert!(rebound.contains("policy_invalid") && !rebound.contains("typo"), "{rebound}");
    fs::write(&policy, valid.clone() + &"typo = 1\n".repeat(11)).expect("written");
    assert_eq!(reload_launcher(&agent).1.matches("typo").count(), 10);
    fs::write(&policy, POLICY).expect("written");
    assert_eq!(reload_launcher(&agent), (Some(0), String::new()));
    assert_eq!(usable(&agent), "- alice bob root");
}

#[test]
fn a_reload_fails_and_the_launcher_stays_if_its_spool_or_its_program_is_unusable() {
    let Some((home, agent)) = start(&[]) else { return };
    for (spool, mode, error) in [
        ("/proc", 0o755, "spool-dir: /proc: it must belong"),
        ("/proc/x/y", 0o755, "spool-dir: /proc/x/y: No such"),
        ("/proc/x/y", 0o777, "bellwether-launcher: it must be a file that is owned by root"),
    ] {
        let policy = format!("{POLICY}spool-dir = {spool}\n");
        fs::write(home.path().join("policy"), policy).expect("written");
        let program = home.path().join("bellwether-launcher");
        fs::set_permissions(program, Permissions::from_mode(mode)).expect("it is ours");
        let (exit_code, said) = reload_launcher(&agent);
        assert!(exit_code == Some(1) && said.contains(error), "{said}");
        assert_eq!(output_as(&agent, "alice", "id -u"), "6002\n");
    }
}

#[test]
fn a_name_service_that_hangs_delays_only_the_users_that_need_it() {
    let prepare = |home: &Path| add_name_service(home, &["dave", "bob.groups"]);
    let roles = ["--socket-role", "user:dave read"];
    let Some((home, agent)) = start_with(&roles, &prepare) else { return };
    wait_for_problem(&agent, 200, "socket_role_unresolved", "\"dave\"");
    fs::write(home.path().join("policy"), format!("{POLICY}users = dave\n")).expect("written");
    let job = json!({"name": "d", "schedule": "@manually", "command": "id", "run_as_user": "dave"});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/d/run", "").expect(200);
    assert_eq!(output_as(&agent, "alice", "id -G"), "6002 6100 6101\n");
    let open = agent.get("/v1/busy").json();
    assert_eq!(open[0]["job_name"], "d", "it still waits");
    let waiting = format!("/v1/jobs/d/executions/{}", text(&open[0], "id"));
    agent.post(&format!("{waiting}/kill"), "");
    let run = run_as(&agent, "dave", "id", &json!({}));
    assert!(text(&run, "reason").contains("the name service does not respond"), "{run}");
    assert_eq!(agent.get(&waiting).json()["reason"], "it was killed before it was started");
    assert_eq!(output_as(&agent, "bob", "id -G"), "6003\n");
    wait_for_problem(&agent, 200, "name_service", "\"bob\"");
}

#[test]
fn a_run_that_waits_for_a_lookup_starts_once_although_the_launcher_is_reloaded() {
    let prepare = |home: &Path| add_name_service(home, &["root.groups"]);
    let Some((home, agent)) = start_with(&[], &prepare) else { return };
    let file = home.path().join("starts");
    let job = json!({"name": "w", "schedule": "@manually", "shell": true, "run_as_user": "root",
        "command": format!("echo started >> {}", file.display())});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/w/run", "").expect(200);
    // Orders arrive in sequence, so the launcher has the first one after this.
    assert_eq!(output_as(&agent, "alice", "id -u"), "6002\n");
    assert!(!file.exists());
    fs::remove_file(home.path().join("root.groups")).expect("it is there");
    assert_eq!(reload_launcher(&agent), (Some(0), String::new()));
    wait_until(DEADLINE, "the run succeeds", || {
        (agent.get("/v1/jobs/w/executions").json()[0]["state"] == "succeeded").then_some(())
    });
    assert_eq!(fs::read_to_string(file).expect("it has run"), "started\n");
}

/// No file in `/etc` changes.
#[test]
fn users_of_a_directory_are_looked_up_again() {
    let prepare = |home: &Path| {
        add_name_service(home, &[]);
        fs::write(home.join("leaver"), "7001").expect("written");
        fs::write(home.join("policy"), format!("{POLICY}users = leaver, new\n")).expect("written");
    };
    let roles = ["--socket-role", "user:leaver read, user:new read"];
    let Some((home, agent)) = start_with(&roles, &prepare) else { return };
    for path in [agent.data_dir(), &agent.data_dir().join("api.sock")] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).expect("root may");
    }
    let socket = agent.unix();
    let statuses = || [7001, 7002].map(|uid| as_user(uid, || socket.get("/v1/jobs").status));
    assert_eq!((&*output_as(&agent, "leaver", "id -u"), statuses()), ("7001\n", [200, 403]));
    assert_eq!(run_as(&agent, "new", "id", &json!({}))["state"], "failed");
    fs::remove_file(home.path().join("leaver")).expect("it is there");
    fs::write(home.path().join("new"), "7002").expect("written");
    wait_until(Duration::from_secs(30) + DEADLINE, "both daemons have looked again", || {
        let ready = agent.unix().get("/ready").text();
        (ready.matches("leaver").count() == 2 && !ready.contains("new")).then_some(())
    });
    assert_eq!((&*output_as(&agent, "new", "id -u"), statuses()), ("7002\n", [403, 200]));
    assert_eq!(run_as(&agent, "leaver", "id", &json!({}))["state"], "failed");
}

#[test]
fn check_config_reports_each_error_of_a_policy_file() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let valid = "agent-user = nobody\ndefault-user = daemon\n";
    for (policy, mode, error) in [
        (format!("{valid}usres = a"), 0o644, ":3:1: \"usres\" is not a key of a policy file"),
        (format!("{valid}usres = a"), 0o666, "\"usres\" is not a key"),
        (valid.to_owned(), 0o666, "writable only by root"),
        (format!("{valid}users = x-y"), 0o644, "there is no user \"x-y\""),
        (format!("{valid}users = 1"), 0o644, "there is no user \"1\""),
        (format!("{valid}users = nobody"), 0o644, "has the user id of the agent"),
        (valid.replace("nobody", "x-y"), 0o644, "agent-user: there is no user"),
    ] {
        fs::write(&file, policy).expect("written");
        fs::set_permissions(&file, Permissions::from_mode(mode)).expect("it is ours");
        let (exit_code, said) = bellwether(&["check-config"], file.path());
        assert_eq!((exit_code, said.matches(error).count()), (Some(2), 1), "{said}");
    }
    fs::write(&file, valid).expect("written");
    let (exit_code, said) = bellwether(&["check-config"], file.path());
    assert_eq!(exit_code == Some(0), is_root(), "{said}");
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(&file, format!("{valid}spool-dir = {}/spool", dir.path().display()))
        .expect("written");
    for (mode, is_safe) in [(0o755, true), (0o777, false)] {
        fs::set_permissions(&dir, Permissions::from_mode(mode)).expect("it is ours");
        let (_, said) = bellwether(&["check-config"], file.path());
        assert_eq!(said.contains("is not safe"), !is_safe && is_root(), "{said}");
    }
}

#[test]
fn a_reload_names_the_changed_settings_and_fails_for_a_wrong_one() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let mut agent = Agent::builder().flag("--config", file.path().to_str().expect("UTF-8")).start();
    let reload = |agent: &Agent, settings: &str, more: &[&str]| {
        fs::write(&file, settings).expect("written");
        bellwether(&[&["reload"], more, &["--data-dir"]].concat(), agent.data_dir())
    };
    assert_eq!(reload(&agent, "wrong", &["--dry-run"]), (Some(0), String::new()));
    assert_eq!(agent.unix().get("/ready").json()["problems"], json!([]));
    let (exit_code, said) =
        reload(&agent, "socket-role = user:1 read\nmax-running = 7\nnotify-mail = a@b.c", &[]);
    assert_eq!((exit_code, said.matches("needs a restart").count()), (Some(0), 2), "{said}");
    assert!(agent.wait_for_log("need a restart").contains("socket-role, max-running"));
    wait_for_problem(&agent, 200, "restart_required", "max-running");
    let (exit_code, said) = reload(&agent, "mail-password secret", &[]);
    assert!(exit_code == Some(1) && said.contains(":1:1: "), "{said}");
    wait_for_problem(&agent, 200, "config_invalid", "check-config");
    assert!(!agent.unix().get("/ready").text().contains("secret"));
    // A default changes nothing, and neither does a setting that a flag overrides.
    assert_eq!(reload(&agent, "max-running = 4096\ndata-dir = /x", &[]), (Some(0), String::new()));
    assert_eq!(agent.unix().get("/ready").json()["problems"], json!([]));
    assert_eq!(reload_launcher(&agent), (Some(0), String::new()));
    agent.stop();
    let (exit_code, said) = reload(&agent, "", &[]);
    assert!(exit_code == Some(1) && said.contains("cannot reach the agent"), "{said}");
}
