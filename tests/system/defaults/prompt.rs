//! A command does what it does at a prompt, or is refused with advice that works.

use std::fs;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{manual, plain, run, write};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, isolated, program};

/// Whether the command line with these `words` succeeds, and what it prints as errors.
fn client(agent: &Agent, words: &[&str]) -> (bool, String) {
    let mut client = isolated(program());
    client.args(words).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    let ended = client.output().expect("it runs");
    let said = String::from_utf8_lossy(&ended.stderr);
    (ended.status.success(), Vec::from_iter(said.split_whitespace()).join(" "))
}

/// Stores `job` as an earlier version would have.
fn restore(agent: &Agent, mut job: Value) {
    job["created_at"] = "2020-01-01T00:00:00Z".into();
    agent.post("/v1/restore", json!([job])).expect(200);
}

#[test]
fn what_a_command_sends_to_dev_null_is_discarded_without_a_shell() {
    let agent = plain().start();
    write(&agent.home().join("login"), "echo token; echo error >&2; exit 1");
    for (redirections, output, cause) in [
        ("> /dev/null", "error\n", "discards its standard output"),
        ("2>/dev/null", "token\n", "discards its standard error"),
        (">/dev/null 2>&1", "", "discards its output"),
        ("2>&1 >/dev/null", "error\n", "discards its standard output"),
        (">'/dev/null' -v", "error\n", "discards its standard output"),
        ("2>&1", "token\nerror\n", ""),
    ] {
        let logs = tempfile::tempdir().expect("a directory");
        for processors in [json!({}), json!({"files": {"log_dir": logs.path()}})] {
            let command = format!("sh login {redirections}");
            let keys = json!({"command": command, "shell": false, "processors": processors});
            agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
            let ended = run(&agent, "a");
            assert_eq!(ended["output_bytes"], output.len(), "{ended}");
            assert!(ended["output"].as_str().expect("a text").contains(output), "{ended}");
            assert!(ended["reason"].as_str().expect("a text").contains(cause), "{ended}");
        }
    }
    // A shell in between would drop such a variable, and hide why a program does not start.
    let keys = json!({"command": "printenv a.b 2>/dev/null", "env": {"a.b": "c"}});
    agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
    assert_eq!(run(&agent, "a")["output"], "c\n");
    agent.post("/v1/jobs", manual(&agent, json!({"command": "missing &>/dev/null"}))).expect(201);
    assert!(run(&agent, "a")["reason"].to_string().contains("there is no program"));
}

#[test]
fn a_reader_that_has_had_enough_changes_no_branch_and_fails_no_run() {
    let agent = plain().start();
    let dump = "cat missing 2>/dev/null | gzip >/dev/null";
    for (name, script, state, output) in [
        ("or", "seq 999999 | grep -q 1 || echo act", "succeeded", ""),
        ("if", "if seq 999999|grep -q 1; then echo found; fi", "succeeded", "found\n"),
        ("yes", "yes | sh -c 'read a; echo $a'", "succeeded", "y\n"),
        ("set", "a=$(seq 999999 | sort -n | head -1) && echo $a", "succeeded", "1\n"),
        ("both", &format!("{{ yes || true; }} | head -1 && {dump}"), "failed", "y\n"),
    ] {
        let (is_added, said) = client(&agent, &["add", name, "@manually", "--", script]);
        assert!(is_added && !said.contains("shell = bash"), "{script}: {said}");
        assert_eq!(said.contains("only the last command"), name != "both", "{script}: {said}");
        let ended = run(&agent, name);
        assert_eq!((&ended["state"], &ended["output"]), (&state.into(), &output.into()), "{name}");
    }
    let both = format!("yes | head -1 && {dump}");
    let (is_added, said) = client(&agent, &["add", "a", "@manually", "--", &both]);
    assert!(!is_added && said.contains("|| true; } |"), "{said}");
    for (name, dump, state) in [("cut", "seq 999999", "succeeded"), ("bad", "false", "failed")] {
        let script = format!("{{ {dump} || [ $? = 141 ]; }} | head -c 9 | gzip >/dev/null");
        assert!(client(&agent, &["add", name, "@manually", "--", &script]).0, "{script}");
        assert_eq!(run(&agent, name)["state"], state, "{script}");
    }
}

#[test]
fn a_pipe_that_pipefail_would_fail_is_refused_unless_it_is_stored() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("a.conf");
    let agent = plain().flag("--jobs-dir", &dir.path().to_string_lossy()).start();
    let job = manual(&agent, json!({"command": "yes | head -1", "shell": "bash"}));
    assert!(agent.post("/v1/jobs", job.clone()).expect(400).text().contains("shell = /bin/bash"));
    write(&file, "[b]\nschedule = @manually\nshell = bash\ncommand = yes | head -1\n");
    for words in ["reload --data-dir DIR", &format!("job check {}", file.display())] {
        let (code, said) = command(&agent, words);
        assert!(code == Some(1) && said.contains("a.conf:3: shell: "), "{words}: {said}");
    }
    fs::remove_file(&file).expect("it is ours");
    assert_eq!(command(&agent, "reload --data-dir DIR").0, Some(0));

    restore(&agent, job.clone());
    wait_for_text(&agent, "status -o json", "shell = /bin/bash");
    agent.post("/v1/jobs", job).expect(201);
    write(&file, &command(&agent, "job export a").1);
    assert_eq!(command(&agent, &format!("job apply -f {}", file.display())).0, Some(0));
    agent.patch("/v1/jobs/a", json!({"command": "yes | head -2"})).expect(400);
}

#[test]
fn a_pattern_or_a_comment_needs_a_shell_unless_it_is_stored() {
    let agent = plain().start();
    let mut wrong = Vec::new();
    for (command, wanted) in [
        ("rm -f app.log.?", "gets \"app.log.?\""),
        ("rm app.log.[1-9]", "gets \"app.log.[1-9]\""),
        ("rm app-????-??-??.log", "gets \"app-????-??-??.log\""),
        ("rm -f app.{log,old}", "add shell = bash"),
        ("backup # don't", "remove the comment"),
        ("backup > /dev/null # x", "remove the comment"),
    ] {
        let said = agent.post("/v1/jobs", manual(&agent, json!({"command": command}))).text();
        if !said.replace('\\', "").contains(wanted) {
            wrong.push(format!("{command}: {said}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let job = manual(&agent, json!({"command": "rm -f app.log.?"}));
    restore(&agent, job.clone());
    agent.post("/v1/jobs", job).expect(201);
}

#[test]
fn a_comment_a_cut_url_and_a_quoted_pattern_are_refused() {
    let agent = plain().start();
    let job = manual(&agent, json!({"command": "rm -rf old #old cache"}));
    assert!(agent.post("/v1/jobs", job).expect(400).text().contains("#old"));
    for (at, (words, wanted)) in [
        (&["--", "echo http://a/cron?site=1&key=2"][..], "put the word in quotes"),
        (&["--", "echo 'http://a/cron?site=1&key=2'"], ""),
        (&["--", "rm", "-f", "/srv/tmp/*.tmp"], "as one word"),
        (&["--", "rm", "-f", "app.log.?"], "as one word"),
        (&["--", "touch", "dump-$(date +%F)"], "as one word"),
        (&["--shell", "false", "--", "echo", "a*"], ""),
        (&["--", "find", "/srv", "-name", "*.tmp"], ""),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("job{at}");
        let (is_added, said) = client(&agent, &[&["add", &name, "@manually"], words].concat());
        assert!(is_added == wanted.is_empty() && said.contains(wanted), "{words:?}: {said}");
    }
}

#[test]
fn a_command_in_the_form_of_dkron_gets_its_words_as_they_stand() {
    let agent = plain().start();
    let job = |command: &str| {
        manual(&agent, json!({"executor": "shell", "executor_config": {"command": command}}))
    };
    for (command, output) in
        [("echo -cp /etc/*", "-cp /etc/*\n"), ("echo \"{t:{$lt:1}}\"", "{t:{$lt:1}}\n")]
    {
        for (path, body, status) in
            [("/v1/jobs", job(command), 201), ("/v1/restore", json!([job(command)]), 200)]
        {
            agent.post(path, body).expect(status);
            assert_eq!(run(&agent, "a")["output"], output);
            agent.delete("/v1/jobs/a", "").expect(200);
        }
    }
    for command in ["rm -f old/*", "rm -f old.?", "dump | gzip", "dump|gzip", "dump > a.sql"] {
        agent.post("/v1/jobs", job(command)).expect(400);
    }
    agent.post("/v1/restore", json!([job("rm -f old/*")])).expect(200);
    agent.post("/v1/jobs", job("rm -f old/*")).expect(201);
}

#[test]
fn job_apply_takes_what_import_and_export_print() {
    let agent = plain().start();
    let crontab = agent.home().join("crontab");
    let file = agent.home().join("jobs.conf");
    let apply = format!("job apply -f {}", file.display());
    for path in ["~/bin:/usr/bin:/bin", "$PATH:/usr/bin:/bin"] {
        let lines = "@yearly printenv PATH\n@yearly curl http://a/?b=1&c=2\n";
        write(&crontab, &format!("PATH={path}\n{lines}"));
        let printed = isolated(program()).args(["import", "crontab"]).arg(&crontab).output();
        let printed = printed.expect("it runs");
        assert!(String::from_utf8_lossy(&printed.stderr).contains(":3: left out"));
        write(&file, &String::from_utf8_lossy(&printed.stdout));
        let (code, said) = command(&agent, &apply);
        assert_eq!(code, Some(0), "{said}");
        let name = agent.get("/v1/jobs").json()[0]["name"].as_str().expect("a name").to_owned();
        assert_eq!(run(&agent, &name)["output"], format!("{path}\n"));
        assert_eq!(agent.get("/v1/summary").json()["standing_problems"], json!([]));
        write(&file, &command(&agent, &format!("job export {name}")).1);
        agent.delete(&format!("/v1/jobs/{name}"), "").expect(200);
        assert_eq!(command(&agent, &apply).0, Some(0));
        agent.delete(&format!("/v1/jobs/{name}"), "").expect(200);
    }
}

#[test]
fn the_advice_of_a_refusal_works() {
    if !has(&[Need::Program("perl")]) {
        return;
    }
    let agent = plain().start();
    let file = agent.home().join("a.conf");
    let script = "<<END\n#!/usr/bin/perl\nprint 6 * 7\nEND";
    for (wrong, advice, right, output) in [
        (
            "command = printenv A\nenv.A = ~/b",
            "after <<END",
            "command = printenv A\nenv.A <<END\n~/b\nEND",
            "~/b\n",
        ),
        (
            &format!("shell = bash\ncommand {script}"),
            "payload",
            &format!("command = perl\npayload {script}"),
            "42",
        ),
        (
            "shell = /usr/bin/perl\ncommand = print 1",
            "payload",
            "command = perl\npayload = print 1",
            "1",
        ),
        (
            "Command = cat\npayload = {\"a\":1} #ops",
            "comment",
            "COMMAND = cat\npayload = {\"a\":\"b #ops\"}",
            "{\"a\":\"b #ops\"}",
        ),
        ("command = echo a\nnode = db1", "tags.node", "command = echo a", "a\n"),
    ] {
        for (keys, wanted) in [(wrong, advice), (right, "")] {
            write(&file, &format!("[a]\nschedule = @manually\n{keys}\n"));
            let (is_stored, said) =
                client(&agent, &["job", "apply", "-f", &file.to_string_lossy()]);
            assert!(is_stored == wanted.is_empty() && said.contains(wanted), "{keys}: {said}");
        }
        assert_eq!(run(&agent, "a")["output"], output);
    }
    for (key, advice) in [("node", "write tags.node"), ("paused", "write disabled")] {
        let refusal = agent.post("/v1/jobs", manual(&agent, json!({"command": "a", key: "true"})));
        assert!(refusal.expect(400).text().contains(advice), "{key}");
    }
}
