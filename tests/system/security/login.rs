//! The person behind sudo.

use crate::common::{Agent, DEADLINE, copy_program, isolated, program, wait_until};
use bellwether_needs::{Need, has, skip};
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

/// Each host has the user `daemon` with this ID.
const DAEMON: u32 = 1;

#[test]
fn a_change_names_the_user_who_has_logged_in_unless_a_person_could_have_forged_that() {
    if !has(&[Need::Privileges]) {
        return;
    }
    if fs::read_to_string("/proc/self/loginuid").is_err() {
        return skip("a kernel that knows who has logged in");
    }
    let shared = tempfile::tempdir().expect("a directory");
    fs::set_permissions(shared.path(), Permissions::from_mode(0o755)).expect("it is ours");
    copy_program(program(), &shared.path().join("bellwether"));
    let socket = shared.path().join("api.sock").display().to_string();
    let roles = "user:998 write, user:4321 write";
    let agent = Agent::builder().args(["--socket", &socket, "--socket-role", roles]).start();
    // As pam_loginuid does, and then sudo.
    let run = |login: u32, uid: u32, words: &str| {
        let script = format!(
            "printf {login} >/proc/self/loginuid; \
             exec setpriv --reuid {uid} --regid {uid} --clear-groups ./bellwether {words}"
        );
        let mut shell = isolated("/bin/sh");
        shell.args(["-ec", &script]).current_dir(shared.path());
        shell.env("PATH", "/usr/bin:/bin").env("BELLWETHER_ADDR", &socket);
        let done = shell.output().expect("the shell runs");
        assert!(done.status.success(), "{words}: {done:?}");
        String::from_utf8(done.stdout).expect("text")
    };
    for (job, login, uid, wanted) in [
        ("sudo", DAEMON, 0, Some("uid 1 (daemon)")),
        ("service", 4_000_000, 998, Some("uid 4000000")),
        ("root", 0, 0, None),
        ("person", DAEMON, 4_321, None),
    ] {
        let identity = run(login, uid, "whoami");
        assert_eq!(identity.lines().find_map(|line| line.strip_prefix("login    ")), wanted);
        run(login, uid, &format!("add {job} @manually true"));
        let history = run(0, 0, &format!("job history {job}"));
        let author = history.lines().find(|line| line.contains("uid ")).expect("a version");
        assert_eq!(author.contains(" for uid "), wanted.is_some(), "{history}");
        assert!(author.contains(wanted.unwrap_or_default()), "{history}");
    }
    wait_until(DEADLINE, "the log has all", || run(0, 0, "audit").contains("person").then_some(()));
    for user in ["daemon", "1", "'uid 1'"] {
        let found = run(0, 0, &format!("audit --user {user}"));
        assert!(found.contains("  root for daemon  create  sudo"), "{found}");
        assert_eq!(found.matches("  create  ").count(), 1, "{found}");
    }
    let log = agent.unix().get("/v1/audit/changes?who=root&job=sudo").expect(200).text();
    assert!(log.contains(r#""user":"root","uid":0,"login":"daemon","login_uid":1,"#), "{log}");
    let recent = agent.unix().get("/v1/audit?who=daemon").expect(200).json();
    assert_eq!(
        json!([recent[0]["who"], recent[0]["login"], recent[1]]),
        json!(["uid 0", "daemon", null])
    );
}
