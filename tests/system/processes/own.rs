//! Users with the socket role `own`, who follow the manual.

use super::users::start;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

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
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", script]).uid(uid).gid(USERS).current_dir(shared.path()).env_clear();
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
}
