//! Users with the socket role `own`, who follow the manual.

use super::users::{GROUP, start};
use crate::common::{Client, Connection, DEADLINE, as_user, isolated, program, wait_until};
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;

const MANUAL: &str = include_str!("../../../docs/security.md");
const ALICE: u32 = 6_002;
const BOB: u32 = 6_003;
/// The group of both.
const USERS: u32 = 6_101;

#[test]
fn users_manage_their_own_jobs_which_run_as_themselves() {
    let shared = tempfile::tempdir().expect("a directory");
    fs::set_permissions(shared.path(), Permissions::from_mode(0o777)).expect("it is ours");
    let socket = shared.path().join("api.sock").display().to_string();
    let args = ["--socket", &socket, "--socket-role", "group:tape own"];
    let Some((home, agent)) = start(&args) else { return };
    let shell = |uid: u32, script: &str| {
        let mut shell = isolated("/bin/sh");
        shell.args(["-ec", script]).uid(uid).gid(USERS).current_dir(shared.path());
        shell.env("PATH", format!("{}:/usr/bin:/bin", home.path().display()));
        let done = shell.env("BELLWETHER_ADDR", &socket).output().expect("the shell runs");
        (
            done.status.success(),
            String::from_utf8([done.stdout, done.stderr].concat()).expect("text"),
        )
    };
    let recipe = MANUAL.split("```sh\n").find(|block| block.starts_with("bellwether whoami"));
    let recipe = recipe.and_then(|block| block.split("```").next()).expect("the manual has it");
    let apply =
        "printf '[nightly]\\nschedule = @daily\\ncommand = id -un\\n' | bellwether apply -f -";
    let import = "printf 'MAILTO=bob\\n0 3 * * * date\\n' | bellwether import crontab - | \
                  bellwether apply -f -; bellwether api '/v1/jobs?q=date'";
    for (uid, script, succeeds, wanted) in [
        (ALICE, recipe, true, "\nalice\n"),
        (
            ALICE,
            "bellwether whoami",
            true,
            "uid 6002 (alice)\nrole     write, for jobs that run as alice on ",
        ),
        (BOB, "bellwether jobs -o json", true, "[]"),
        (BOB, "bellwether output hello", false, "no job \"hello\""),
        (BOB, "bellwether job rm hello", false, "no job \"hello\""),
        (BOB, "bellwether add hello @daily true", false, "is taken"),
        (
            BOB,
            "bellwether add b @daily --user alice true",
            false,
            "only change jobs that run as bob",
        ),
        (BOB, &format!("{apply}; bellwether run nightly -f"), true, "\nbob\n"),
        (BOB, import, true, "\"run_as_user\":\"bob\""),
        (BOB, "bellwether job export nightly", true, "run_as_uid = 6003\n"),
        (BOB, "bellwether add b @daily --run-as-uid 6002 true", false, "your own user ID, 6003"),
        (BOB, "bellwether pause", false, "concerns all jobs"),
        (ALICE, "bellwether status; bellwether job rm hello", true, "hello"),
    ] {
        let (has_succeeded, said) = shell(uid, script);
        assert!(has_succeeded == succeeds && said.contains(wanted), "{script}: {said}");
        assert!(uid == BOB || !said.contains("nightly"), "{script}: {said}");
    }
    let (_, said) = shell(ALICE, "bellwether run nightl");
    assert!(said.contains("no job") && !said.contains("nightly"), "{said}");
    agent.unix().get("/v1/jobs/hello").expect(404);
    // The job is now that of a former account with the same name.
    agent.unix().patch("/v1/jobs/nightly", json!({"run_as_uid": 5_000})).expect(201);
    let (_, said) = shell(BOB, "bellwether output nightly");
    assert!(said.contains("no job \"nightly\""), "{said}");
}

#[test]
fn a_process_loses_the_role_of_a_group_that_its_user_has_left() {
    let shared = tempfile::tempdir().expect("a directory");
    fs::set_permissions(shared.path(), Permissions::from_mode(0o777)).expect("it is ours");
    let socket = shared.path().join("api.sock");
    // The group of `as_user` has the number of the user.
    let roles = "group:team write";
    let args = ["--socket", socket.to_str().expect("a path"), "--socket-role", roles];
    let Some((home, agent)) = start(&args) else { return };
    let passwd = fs::read_to_string(home.path().join("passwd")).expect("it is there");
    fs::write(home.path().join("passwd"), passwd + "carol:x:7000:6002::/:/bin/sh\n").expect("ours");
    let set_members = |members: &str| {
        let groups = format!("{GROUP}team:x:7000:{members}\n");
        fs::write(home.path().join("group"), groups).expect("it is ours");
        let mut reload = isolated(program());
        reload.args(["reload", "--data-dir"]).arg(agent.data_dir());
        assert!(reload.output().expect("it runs").status.success());
    };
    let client = Client::Unix(socket.clone());
    let connect = || as_user(7_000, || client.connect().expect("it listens"));
    let status = |connection: &mut Connection| {
        connection.send(b"GET /v1/jobs HTTP/1.1\r\nHost: a\r\n\r\n").expect("it is sent");
        connection.reply("GET").expect("a reply").status
    };
    let mut open = connect();
    set_members("carol");
    wait_until(DEADLINE, "the group is found", || (status(&mut open) == 200).then_some(()));
    let mut upload = connect();
    let head = b"POST /v1/restore HTTP/1.1\r\nHost: a\r\nContent-Length: 99\r\n\r\n";
    upload.send(head).expect("it is sent");
    assert_eq!(status(&mut connect()), 200);
    set_members("alice");
    assert_eq!([status(&mut open), status(&mut connect())], [403, 403]);
    upload.reply("POST").expect("a reply before the body").expect(403);
}
