//! What a command is, and what its output becomes.

use std::fs;

use bellwether_needs::{Need, has};
use serde_json::json;

use super::{manual, plain, run, write};
use crate::common::commands::{command, wait_for_text};
use crate::common::{DEADLINE, isolated, program, wait_until};

#[test]
fn the_syntax_of_a_shell_is_refused_without_one_and_works_with_bash() {
    let agent = plain().start();
    let exists = |name: &str| agent.home().join(name).exists();
    for (command, is_left) in [("rm -f old && ls keep", "keep"), ("rm -f ol*", "keep")] {
        for name in ["old", "keep"] {
            write(&agent.home().join(name), "");
        }
        let refusal = agent.post("/v1/jobs", manual(&agent, json!({"command": command})));
        assert!(refusal.expect(400).text().contains("add shell = bash"), "{command}");
        let job = manual(&agent, json!({"command": command, "shell": "bash"}));
        agent.post("/v1/jobs", job).expect(201);
        assert_eq!(run(&agent, "a")["state"], "succeeded");
        assert!(exists(is_left) && !exists("old"), "{command}");
    }
    let literal = manual(&agent, json!({"command": "touch a*", "shell": false}));
    agent.post("/v1/jobs", literal).expect(201);
    run(&agent, "a");
    assert!(exists("a*"));
    assert!(command(&agent, "job export a").1.contains("\nshell = false\n"));
}

#[test]
fn an_added_pipe_fails_with_its_first_command() {
    let agent = plain().start();
    for (name, script, state, cause) in [
        ("dump", "cat missing | gzip >/dev/null", "failed", "any command in its pipe"),
        ("none", "echo a | grep b | cat", "failed", "a grep that finds nothing"),
        ("unknown", "seq 999999 | sh -c true", "failed", "read no more"),
        ("both", "cat missing &>/dev/null", "failed", "status 1"),
        ("test", "[[ -d / ]] && echo done | cat", "succeeded", ""),
    ] {
        let mut add = isolated(program());
        add.args(["add", name, "@manually", "--", script]);
        add.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        assert!(add.output().expect("it runs").status.success(), "{script}");
        let ended = run(&agent, name);
        assert_eq!(ended["state"], state, "{ended}");
        assert!(ended["reason"].as_str().unwrap_or_default().contains(cause), "{ended}");
    }
}

#[test]
fn a_node_without_bash_is_a_standing_problem() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let hide = "mount -t tmpfs mnt /mnt; mkdir /mnt/u /mnt/w; bin=$(realpath /bin)
        mount -t overlay -o lowerdir=$bin,upperdir=/mnt/u,workdir=/mnt/w bin $bin; rm /bin/bash";
    let through = format!("exec unshare -m sh -ec '{hide}; exec \"$@\"' sh \"$@\"");
    let agent = plain().through(&through).start();
    agent.post("/v1/jobs", manual(&agent, json!({"command": "true", "shell": "bash"}))).expect(201);
    wait_for_text(&agent, "status -o json", "install it, or set shell = true");
}

#[test]
fn a_file_that_would_mislead_leaves_its_jobs_and_the_health_check() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("shop.conf");
    let good = "[a]\nschedule = @manually\ncommand = printenv DEST\nenv.DEST = /srv\n";
    write(&file, good);
    let agent = plain().flag("--jobs-dir", &dir.path().to_string_lossy()).flag("--node-name", "n");
    let agent = agent.start();
    for (text, cause) in [
        (good.replace("/srv", "\"/srv\""), "quotes"),
        (good.replace("/srv", "/srv # for now"), "comment"),
        (good.replace("DEST\n", "DEST && ls\n"), "add shell = bash"),
        (format!("{good}note <<END\na\n  END\n[b]\nnote <<END\nb\nEND\n"), "blanks around"),
        (String::new(), "is empty"),
    ] {
        write(&file, &text);
        for words in ["reload --data-dir DIR", &format!("job check {}", file.display())] {
            let (code, said) = command(&agent, words);
            assert!(code == Some(1) && said.contains(cause), "{words} of {text:?}: {said}");
        }
        wait_for_text(&agent, "status -o json", cause);
        assert_eq!(command(&agent, "status -q").0, Some(0), "{text}");
        assert_eq!(run(&agent, "a.n")["output"], "/srv\n", "{text}");
    }
    write(&file, "# No jobs.\n");
    assert_eq!(command(&agent, "reload --data-dir DIR").0, Some(0));
    agent.get("/v1/jobs/a.n").expect(404);
}

#[test]
fn a_misspelt_parameter_or_key_changes_nothing() {
    let agent = plain().start();
    agent.post("/v1/jobs", manual(&agent, json!({"command": "true"}))).expect(201);
    let stored = agent.get("/v1/jobs/a").text();
    agent.delete("/v1/jobs/a?dry_run", "").expect(400);
    agent.get("/v1/jobs?team=shop").expect(400);
    agent.post("/v1/restore?dry_run&replace", "[]").expect(400);
    agent.post("/v1/jobs/a/disable", json!({"untill": "1h"})).expect(400);
    agent.patch("/v1/jobs/a", json!({"disable": true})).expect(400);
    assert_eq!(agent.get("/v1/jobs/a?_=1").text(), stored);
}

#[test]
fn the_cause_has_an_error_that_buffered_output_follows() {
    let agent = plain().start();
    let script = "echo cannot reach the database >&2; echo Starting export; exit 1";
    agent.post("/v1/jobs", manual(&agent, json!({"command": script, "shell": true}))).expect(201);
    run(&agent, "a");
    for words in ["status", "why a"] {
        let said = command(&agent, words).1;
        let said = Vec::from_iter(said.split_whitespace()).join(" ");
        assert!(said.contains("cannot reach the database | Starting export"), "{said}");
    }
}

#[test]
fn the_log_has_all_lines_or_says_how_much_is_missing() {
    let mut agent = plain().start();
    for (last, wanted) in [(500, "line=1\n"), (2_100, "left out: the first 100 lines")] {
        let keys = json!({"command": format!("seq {last}"), "processors": {"log": {}}});
        agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
        run(&agent, "a");
        agent.wait_for_log(&format!("line={last}"));
        assert!(agent.log().contains(wanted), "{last}: {:.500}", agent.log());
    }
}

#[test]
fn a_missing_log_dir_is_a_standing_problem_until_a_run_has_its_file() {
    let agent = plain().start();
    let dir = agent.home().join("logs");
    let keys = json!({"command": "echo a", "processors": {"files": {"log_dir": dir}}});
    agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
    run(&agent, "a");
    wait_for_text(&agent, "status -o json", "log_file_missing");
    fs::create_dir(&dir).expect("room for a directory");
    run(&agent, "a");
    wait_until(DEADLINE, "the problem has ended", || {
        (agent.get("/v1/summary").json()["standing_problems"] == json!([])).then_some(())
    });
    assert_eq!(fs::read_dir(&dir).expect("it exists").count(), 1);
}
