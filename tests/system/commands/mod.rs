//! The commands of daily use against a real agent, as a person and as a script uses them.

mod add;
mod completion;
mod conditions;
mod dry_run;
mod examples;
mod hostile;
mod incidents;
mod migrate;
mod mistakes;
mod morning;
mod on_call;
mod outlook;
mod pauses;
mod plugin;
mod selectors;
mod starts;
mod verbose;

use crate::common::commands::{row_of, wait_for_rows};
use crate::common::{Agent, DEADLINE, NOBODY, Net, copy_program, isolated, make_key, wait_until};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output, Stdio};

/// Runs the program with one line of words.
pub(crate) fn run(agent: &Agent, line: &[&str]) -> Output {
    command(agent, line).output().expect("the program can be started")
}

fn command(agent: &Agent, line: &[&str]) -> Command {
    let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
    command.args(line).stdin(Stdio::null());
    command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    command
}

/// Runs a line, and checks the exit code and parts of the output and of standard error.
#[track_caller]
pub(crate) fn check(agent: &Agent, line: &[&str], code: i32, out: &[&str], err: &[&str]) {
    check_command(&mut command(agent, line), code, out, err);
}

#[track_caller]
fn check_command(command: &mut Command, code: i32, out: &[&str], err: &[&str]) {
    let got = command.output().expect("the program can be started");
    let line: Vec<_> = command.get_args().collect();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let stdout = text(&got.stdout);
    let stderr = text(&got.stderr);
    assert_eq!(got.status.code(), Some(code), "{line:?}: {stdout}{stderr}");
    for (part, all) in
        out.iter().map(|part| (part, &stdout)).chain(err.iter().map(|p| (p, &stderr)))
    {
        assert!(all.contains(part), "{line:?}: no {part:?} in {all}");
    }
}

#[test]
fn jobs_can_be_filtered_by_the_words_that_the_list_prints() {
    let agent = Agent::start();
    for name in ["on", "off"] {
        check(&agent, &["add", name, "0 0 1 1 *", "--", "true"], 0, &[], &[]);
    }
    check(&agent, &["job", "disable", "off"], 0, &[], &[]);
    let in_state = |state: &str| {
        let output = run(&agent, &["jobs", "--state", state, "-o", "name"]);
        assert!(output.status.success(), "{state}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    assert_eq!(["fine", "disabled", "paused"].map(in_state), ["on\n", "off\n", ""]);
    check(&agent, &["pause"], 0, &[], &[]);
    assert_eq!(["fine", "disabled", "paused"].map(in_state), ["", "off\n", "on\n"]);
}

#[test]
fn a_job_is_added_run_shown_and_deleted_without_a_line_of_curl() {
    let agent = Agent::start();
    let schedule = "0 0 1 1 *";
    check(&agent, &["jobs"], 0, &[], &[]);
    check(
        &agent,
        &["add", "hello", schedule, "--", "echo hi; exit 3"],
        0,
        &["was added; next"],
        &[],
    );
    check(
        &agent,
        &["add", "hello", schedule, "--", "true"],
        1,
        &[],
        &["there is a job hello already"],
    );
    check(&agent, &["add", "x", "0 25 * * *", "--", "true"], 1, &[], &["25 is out of range"]);
    check(&agent, &["run", "hello", "-f"], 3, &["hi\n"], &["it exited with status 3"]);
    check(&agent, &["jobs", "--failing", "-o", "name"], 0, &["hello\n"], &[]);
    check(&agent, &["jobs"], 0, &["NAME ", "hello  0 0 1 1 *", "failed"], &[]);
    check(&agent, &["runs", "--since", "1h"], 0, &["hello", "failed: it exited with"], &[]);
    check(&agent, &["runs", "hello", "--state", "lost"], 0, &[], &[]);
    check(&agent, &["jobs", "--state", "nonsense"], 2, &[], &["failing"]);
    check(&agent, &["why", "hello"], 0, &["hello: It ran at ", "3: \"hi\".\n", "Next run: "], &[]);
    check(&agent, &["upcoming", "--for", "9000h"], 0, &["  hello  "], &[]);
    check(&agent, &["add", "often", "* * * * *", "--", "true"], 0, &[], &[]);
    let upcoming = String::from_utf8(run(&agent, &["upcoming", "--for", "9000h"]).stdout);
    let upcoming = upcoming.expect("UTF-8");
    assert!(upcoming.find("  often  ") > upcoming.find("  hello  "), "{upcoming}");
    check(&agent, &["job", "delete", "often"], 0, &[], &[]);
    check(&agent, &["jobs", "-o", "json"], 0, &["\"command\":\"echo hi; exit 3\""], &[]);
    check(&agent, &["jobs", "--no-header", "none"], 0, &[], &[]);
    check(&agent, &["output", "hel", "--exit-code"], 3, &["hi\n"], &[]);
    for verb in ["run", "runs", "output", "why"] {
        let err = "there is no job \"helo\"; did you mean hello?";
        check(&agent, &[verb, "helo"], 1, &[], &[err]);
    }
    check(&agent, &["runs", "-n", "x"], 1, &[], &["--count must be an integer"]);
    check(&agent, &["upcoming", "--for", "x"], 1, &[], &["--for must be a time"]);
    check(&agent, &["job", "disable", "hello", "--note", "why"], 0, &["is disabled"], &[]);
    check(
        &agent,
        &["job", "show", "hello"],
        0,
        &["disabled_reason = why\n", "# next run: disabled\n# last run: 20"],
        &[],
    );
    let exported = ["[hello]\n", "command = echo hi; exit 3\nshell = bash\n", "disabled = true\n"];
    check(&agent, &["job", "export"], 0, &exported, &[]);
    check(&agent, &["job", "export"], 0, &["run_on = all\n"], &[]);
    let file = agent.home().join("jobs.conf");
    let text = String::from_utf8(run(&agent, &["job", "export", "hello"]).stdout).expect("UTF-8");
    std::fs::write(&file, format!("{text}[new]\nschedule = @daily\ncommand = true\n"))
        .expect("room");
    let apply = ["job", "apply", "-f", file.to_str().expect("UTF-8")];
    let dry = [&apply[..], &["--dry-run", "--exit-code"]].concat();
    check(&agent, &dry, 1, &["+ new  ", "jobs.conf:", "1 unchanged; nothing was changed\n"], &[]);
    check(&agent, &apply, 0, &["+ new  ", "1 created, 0 replaced, 0 removed, 1 unchanged\n"], &[]);
    check(&agent, &dry, 0, &["0 created, 0 replaced, 0 removed, 2 unchanged; nothing"], &[]);
    let set = [&apply[..], &["--set", "shop"]].concat();
    check(&agent, &set, 1, &[], &["set"]);
    check(&agent, &[&set[..], &["--adopt"]].concat(), 0, &["2 replaced"], &[]);
    check(&agent, &["job", "disable", "--set", "shop"], 0, &["hello is disabled", "new is"], &[]);
    check(&agent, &["job", "export", "--set", "shop"], 0, &["[hello]\n", "[new]\n"], &[]);
    check(&agent, &["job", "enable", "--set", "x"], 1, &[], &["no job belongs to the set \"x\""]);
    check(&agent, &[&apply[..], &["--prune"]].concat(), 2, &[], &["only be used with --set"]);
    std::fs::write(&file, "[new]\nschedule = @hourly\ncommand = true\ndisabled = false\n")
        .expect("room");
    let moved =
        ["~ new  ", "    - schedule = @daily\n    + schedule = @hourly\n", "    + next run = "];
    check(&agent, &dry, 1, &moved, &[]);
    std::fs::write(&file, "[new]\nschedule = 0 25 * * *\ncommand = true\n").expect("room");
    check(&agent, &apply, 1, &[], &["jobs.conf:2: ", "25 is out of range"]);
    std::fs::write(&file, "[new]\nshedule = @daily\n").expect("room");
    check(&agent, &apply, 2, &[], &["jobs.conf:2: \"shedule\" is not a key", "mean schedule?"]);
    check(
        &agent,
        &["job", "exprot", "hello"],
        2,
        &[],
        &["\"exprot\" is not an action of job; did you mean job export?"],
    );
    check(&agent, &["job", "x", "hello"], 2, &[], &["which has: show, edit, history"]);
    check(&agent, &["kill", "hello"], 1, &[], &["hello has no open run"]);
    check(&agent, &["job", "delete", "hello"], 0, &["hello was deleted"], &[]);
    check(&agent, &["nodes"], 0, &["leader", "alive"], &[]);
    check(&agent, &["pause", "for", "a", "while"], 0, &["bellwether unpause"], &[]);
    check(&agent, &["api", "/v1/pause"], 0, &["for a while"], &[]);
    check(&agent, &["unpause"], 0, &["again"], &[]);
}

#[test]
fn following_a_run_exits_as_the_job_did() {
    let agent = Agent::start();
    let flag = agent.data_dir().join("tried");
    let second =
        format!("if [ -e {0} ]; then echo done; else touch {0}; exit 9; fi", flag.display());
    for (name, keys, code, err) in [
        ("ok", r#""command":"true""#, 0, "succeeded after"),
        ("one", r#""command":"exit 1","shell":true"#, 1, "it exited with status 1"),
        ("own", r#""command":"exit 125","shell":true"#, 125, "it exited with status 125"),
        ("signal", r#""command":"kill -TERM $$","shell":true"#, 143, "signal 15"),
        ("slow", r#""command":"sleep 60","timeout":"100ms""#, 124, "longer than its timeout"),
        ("none", r#""command":"/no/such/program""#, 127, "there is no file"),
        (
            "retry",
            &format!(r#""command":"{second}","shell":true,"retries":1,"retry_backoff":"100ms""#),
            0,
            "succeeded at attempt 2 after",
        ),
    ] {
        let job = format!(r#"{{"name":"{name}","schedule":"@manually",{keys}}}"#);
        check(&agent, &["api", "/v1/jobs", "-d", &job], 0, &[], &[]);
        check(&agent, &["run", name, "-f"], code, &[], &[err]);
    }
}

#[test]
fn the_status_names_what_needs_someone_and_why() {
    let agent = Agent::start();
    let quiet = " leads\nNo job needs attention.\nRunning: nothing\nNext:    nothing in the next";
    check(&agent, &["status"], 0, &["Cluster: 1 server, ", quiet], &[]);
    let fails = "echo the disk is full; exit 3";
    check(&agent, &["add", "bad", "@every 1h", "--", fails], 0, &[], &[]);
    check(&agent, &["add", "good", "@every 2h", "--", "true"], 0, &[], &[]);
    for name in ["bad", "bad", "good"] {
        run(&agent, &["run", name, "-f"]);
    }
    let needs = "it exited with status 3: \"the disk is full\"\n";
    check(
        &agent,
        &["status"],
        0,
        &["1 problem needs attention:\n", "\nfailing  bad ", " 2× ", needs],
        &[],
    );
    check(&agent, &["status"], 0, &["Next:    bad at ", "m); 2 jobs in the next"], &[]);
    check(&agent, &["status", "-o", "json"], 0, &["\"attention\":[{\"job_name\":\"bad\""], &[]);
    check(&agent, &["pause", "the", "disk"], 0, &[], &[]);
    check(&agent, &["status"], 0, &["paused since ", " ago) by uid ", ": the disk\n"], &[]);
    check(&agent, &["status", "--quiet"], 0, &[], &[]);
}

#[test]
fn the_status_names_a_recipient_that_cannot_be_reached() {
    let agent = Agent::builder().flag("--notify-command", "/usr/bin/no-such").start();
    wait_for_rows(&agent, "misconfigured", 1);
    check(&agent, &["status"], 0, &["notify: nothing reaches \"/usr/bin/no-such\""], &[]);
}

/// Edits the job `a` with a program that changes its text as sed(1) does.
#[track_caller]
fn check_edit(agent: &Agent, change: &str, code: i32, out: &[&str], err: &[&str]) {
    let mut command = command(agent, &["job", "edit", "a"]);
    command.env("PATH", "/usr/bin:/bin").env("TMPDIR", agent.home());
    command.env("EDITOR", "not this one").env("VISUAL", format!("sed -i '{change}'"));
    check_command(&mut command, code, out, err);
}

#[test]
fn a_job_is_edited_as_text_and_a_refused_text_is_kept() {
    let agent = Agent::builder().flag("--default-run-on", "any").start();
    check(&agent, &["add", "a", "@manually", "--", "echo hi"], 0, &[], &[]);
    agent.unix().request("PATCH", "/v1/jobs/a", Some(r#"{"run_on":"all"}"#)).expect(201);
    check_edit(&agent, "s/x/y/", 0, &["a was not changed\n"], &[]);
    check_edit(
        &agent,
        "s/@manually/@hourly/; s/hi/ho/",
        0,
        &[
            "~ a  next run: 20",
            "    - schedule = @manually\n    + schedule = @hourly\n",
            "    - command = echo hi\n    + command = echo ho\n",
        ],
        &[],
    );
    assert_eq!(agent.get("/v1/jobs/a").json()["run_on"], "all");
    check_edit(&agent, "s/@hourly/0 25 * * */", 1, &[], &["25 is out of range", "apply -f /"]);
    check_edit(&agent, "s/schedule/shedule/", 2, &[], &["mean schedule?", "your edits are kept"]);
    check_edit(&agent, "s/^.a.$/[b]/", 2, &[], &["a job keeps its name"]);
    check_edit(&agent, "bad{", 1, &[], &["failed (exit status: 4); nothing was changed"]);
    let kept = std::fs::read_dir(agent.home()).expect("a directory").filter_map(|entry| {
        let path = entry.expect("an entry").path();
        path.extension().is_some_and(|end| end == "conf").then_some(path)
    });
    assert_eq!(kept.count(), 3);
    // Somebody else changes the job while the editor is open.
    let program = env!("CARGO_BIN_EXE_bellwether");
    let other = format!("s/ho/hu/; 1e{program} job disable a >&2");
    check_edit(&agent, &other, 1, &[], &["a was changed concurrently"]);
    check(&agent, &["job", "show", "a"], 0, &["[a]\n", "\ncommand = echo ho\n"], &[]);
    check(&agent, &["job", "edit", "b"], 1, &[], &["there is no job \"b\""]);
}

#[test]
fn a_backup_is_a_private_file_that_is_restored_as_a_whole() {
    let agent = Agent::start();
    for name in ["a", "b"] {
        check(&agent, &["add", name, "@manually", "--", "true"], 0, &[], &[]);
    }
    let path = agent.home().join("jobs");
    let file = path.to_str().expect("UTF-8");
    check(&agent, &["backup", file], 0, &["2 jobs are in "], &[]);
    let found = std::fs::metadata(&path).expect("it is there");
    assert_eq!(found.permissions().mode() & 0o777, 0o600);
    let text = std::fs::read_to_string(&path).expect("it can be read");
    let (_, jobs) = text.split_once('\n').expect("the first line has the time");
    check(&agent, &["backup"], 0, &[jobs], &[]);
    check(&agent, &["backup", "/dev/null"], 1, &[], &["it is not a file"]);
    check(&agent, &["backup", "/nowhere/jobs"], 1, &[], &["\"/nowhere/jobs\": No such file"]);
    check(&agent, &["job", "delete", "a"], 0, &[], &[]);
    check(&agent, &["job", "disable", "b"], 0, &[], &[]);
    check(&agent, &["add", "c", "@manually", "--", "true"], 0, &[], &[]);
    let changes =
        ["+ a\n", "~ b\n    - disabled = true\n    + disabled = false\n", "1 created, 1 replaced"];
    check(&agent, &["restore", file, "--dry-run"], 0, &changes, &[]);
    check(&agent, &["restore", file, "--dry-run"], 0, &["0 removed, 0 unchanged; nothing"], &[]);
    check(&agent, &["restore", file, "--replace"], 0, &["- c\n", "1 removed, 0 unchanged\n"], &[]);
    check(&agent, &["jobs", "-o", "name"], 0, &["a\nb\n"], &[]);
    std::fs::write(&path, &text[..text.len() / 2]).expect("room");
    check(&agent, &["restore", file], 1, &[], &["the backup is incomplete"]);
    check(&agent, &["restore", "/nowhere"], 2, &[], &["\"/nowhere\": No such file"]);
    // A backup that fails leaves the old file as it is.
    let nobody = agent.home().join("nobody");
    let address = ["--addr", nobody.to_str().expect("UTF-8")];
    check(&agent, &[&["backup", file][..], &address].concat(), 3, &[], &["no agent responds"]);
    assert_eq!(std::fs::read_to_string(&path).expect("it is there"), text[..text.len() / 2]);
}

#[test]
fn the_voters_of_a_node_alone_cannot_be_removed() {
    let agent = Agent::builder().flag("--node-name", "n1").start();
    check(&agent, &["voters"], 0, &["n1    yes    leader  alive\n"], &["nothing is started"]);
    check(&agent, &["voters", "remove", "n1"], 1, &[], &["the last voter can't be removed"]);
    check(&agent, &["node", "remove", "n1"], 1, &[], &["bellwether voters remove n1"]);
    check(&agent, &["voters", "add", "n2"], 1, &[], &["there is no node named"]);
    check(&agent, &["voters", "transfer"], 1, &[], &["there is no other voter"]);
    check(&agent, &["voters", "replace", "n1"], 2, &[], &["replace needs OLD NEW"]);
    check(&agent, &["voters", "sack", "n1"], 2, &[], &["which has: add, remove"]);
}

/// A job must not run twice because an answer was lost.
#[test]
fn a_run_is_requested_again_with_the_same_key() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let path = home.path().join("api.sock");
    let listener = UnixListener::bind(&path).expect("a socket");
    let server = std::thread::spawn(move || {
        let mut keys = Vec::new();
        let timeout = "HTTP/1.1 504 X\r\nContent-Length: 2\r\n\r\n{}";
        for answer in ["", timeout, "HTTP/1.1 200 OK\r\n\r\n{}"] {
            let (mut client, _) = listener.accept().expect("a request");
            let lines = BufReader::new(client.try_clone().expect("a second descriptor")).lines();
            let lines = lines.map(|line| line.expect("a line")).take_while(|line| !line.is_empty());
            keys.extend(lines.filter(|line| line.starts_with("Idempotency-Key: ")));
            client.write_all(answer.as_bytes()).expect("it reads");
        }
        keys
    });
    let mut run = isolated(env!("CARGO_BIN_EXE_bellwether"));
    run.args(["run", "a"]).env("BELLWETHER_ADDR", &path);
    check_command(&mut run, 0, &["a runs; "], &[]);
    let keys = server.join().expect("it ends");
    assert!(keys.len() == 3 && keys.iter().all(|key| *key == keys[0]), "{keys:?}");
}

#[test]
fn a_run_whose_outcome_stays_unknown_is_given_up_by_time() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let path = home.path().join("api.sock");
    let listener = UnixListener::bind(&path).expect("a socket");
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // It reads the head, and hangs up.
            BufReader::new(&client).lines().map_while(Result::ok).find(String::is_empty);
        }
    });
    let begun = std::time::Instant::now();
    let mut run = isolated(env!("CARGO_BIN_EXE_bellwether"));
    run.args(["run", "a"]).env("BELLWETHER_ADDR", &path);
    check_command(&mut run, 4, &[], &[]);
    assert!(begun.elapsed().as_secs() >= 15, "it outlasts a restart of the agent");
}

/// The command printed the output from its beginning again, or gave up.
#[test]
fn a_run_is_followed_across_a_restart_of_the_agent_and_no_byte_is_repeated() {
    let mut agent = Agent::start();
    let gate = agent.home().join("gate").display().to_string();
    let script = format!("echo one; until [ -e {gate} ]; do sleep 0.05; done; echo two");
    check(&agent, &["add", "a", "@manually", "--", &script], 0, &[], &[]);
    let mut follower = command(&agent, &["run", "a", "-f"]);
    let mut follower = follower.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut out = BufReader::new(follower.stdout.take().expect("a pipe"));
    let mut printed = String::new();
    out.read_line(&mut printed).expect("a line");
    agent.kill9();
    agent.restart();
    std::fs::write(gate, "").expect("it is written");
    out.read_to_string(&mut printed).expect("the rest");
    assert_eq!(printed, "one\ntwo\n");
    assert_eq!(follower.wait().expect("it ends").code(), Some(0));
}

#[test]
fn ctrl_c_ends_only_the_command_and_says_so() {
    let agent = Agent::start();
    check(&agent, &["add", "a", "@manually", "--", "echo begun; exec sleep 60"], 0, &[], &[]);
    let mut follow = command(&agent, &["run", "a", "-f"]);
    let mut child = follow.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let mut first = [0; 6];
    child.stdout.as_mut().expect("a pipe").read_exact(&mut first).expect("the job prints");
    let pid = child.id().try_into().expect("a process");
    crate::common::send(pid, libc::SIGINT).expect("it runs");
    let found = child.wait_with_output().expect("it ends");
    let err = String::from_utf8_lossy(&found.stderr);
    assert_eq!(found.status.code(), Some(130), "{err}");
    assert!(err.contains("the run stays open; watch it: bellwether output "), "{err}");
    check(&agent, &["runs", "--state", "running", "-o", "name"], 0, &["-1\n"], &[]);
    check(&agent, &["kill", "a"], 0, &["terminating"], &[]);
}

/// The first exit code that is not 0 counts, in the order of the nodes. Each node has its own
/// retries.
#[test]
fn following_runs_on_three_nodes_says_how_each_ended() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let key = home.path().join("key");
    let net = Net::draw();
    make_key(env!("CARGO_BIN_EXE_bellwether").as_ref(), &key);
    let node = |number| {
        let agent = Agent::builder().flag("--bootstrap-expect", "3");
        net.node(agent, number, &key).launch()
    };
    let mut agents = [node(1), node(2), node(3)];
    for agent in &mut agents {
        agent.wait_until_listening();
        agent.wait_until_ready();
    }
    let once = format!("{}/$BELLWETHER_NODE_NAME", home.path().display());
    let own = |codes: [&str; 3]| {
        let [a, b, c] = codes;
        format!("case $BELLWETHER_NODE_NAME in n1) {a};; n2) {b};; n3) {c};; esac")
    };
    for (name, command, more, code, err) in [
        ("ok", "true".to_owned(), json!({}), 0, &["succeeded on all 3 nodes"][..]),
        ("one", own(["true", "exit 1", "exit 2"]), json!({}), 1, &["n1  succeeded", "failed on 2"]),
        (
            "own",
            own(["true", "true", "exit 125"]),
            json!({}),
            125,
            &["n3  failed after", "on 1 of 3"],
        ),
        ("signal", own(["true", "kill -9 $$", "exit 1"]), json!({}), 137, &["n2  failed"]),
        (
            "slow",
            own(["true", "true", "sleep 60"]),
            json!({"timeout": "1s"}),
            124,
            &["n3  timed_out after 1", "failed on 1 of 3 nodes"],
        ),
        (
            "again",
            format!("test -e {once} || {{ touch {once}; exit 4; }}"),
            json!({"retries": 2, "retry_backoff": "100ms"}),
            0,
            &["it is retried", "n2  succeeded at attempt 2", "succeeded on all 3 nodes"],
        ),
        (
            "in-vain",
            own(["true", "exit 5", "true"]),
            json!({"retries": 1, "retry_backoff": "100ms"}),
            5,
            &["n1  succeeded after", "n2  failed at attempt 2", "failed on 1 of 3 nodes"],
        ),
    ] {
        let mut job =
            json!({"name": name, "schedule": "@manually", "shell": true, "run_on": "all"});
        job["command"] = command.into();
        let job = job.as_object_mut().expect("an object");
        job.extend(more.as_object().cloned().expect("an object"));
        agents[0].post("/v1/jobs", json!(job)).expect(201);
        check(&agents[1], &["run", name, "-f"], code, &[], err);
    }
    let status = status_with(&agents[1], "it exited with status 125");
    let row = row_of(&status, "own").expect(&status);
    assert!(row.starts_with("failing own n3 ") && row.contains("status 125"), "{status}");
    check(&agents[1], &["jobs", "--failing", "-o", "name"], 0, &["own\n"], &[]);
    check(
        &agents[1],
        &["why", "own"],
        0,
        &["-n1-1  # succeeded on n1\n", "-n3-1  # failed on n3\n"],
        &[],
    );
    check(&agents[1], &["why", "again"], 0, &["succeeded", "attempt 2"], &[]);
    check(&agents[1], &["runs", "slow", "--failed"], 0, &["timed_out"], &[]);
    check(&agents[2], &["voters"], 0, &["n3    yes    "], &["survives the loss of 1 server"]);
    check(&agents[2], &["voters", "remove", "n3"], 0, &["The voters are n1, n2"], &["two voters"]);
    check(&agents[2], &["status"], 0, &["need attention:\n", "Cluster: 3 servers, n"], &[]);
    // One server alone has no leader.
    agents[0].kill9();
    agents[1].kill9();
    let is_alone = || (agents[2].get("/ready").status == 503).then_some(());
    wait_until(DEADLINE, "the server has noticed it", is_alone);
    let why = "This node is not ready: it reaches no leader; it tries 127.";
    check(&agents[2], &["status", "--quiet"], 1, &[why], &[]);
    check(&agents[2], &["status"], 1, &[why, "need attention:\n", "no leader"], &[]);
    on_call::check_seen(&agents[2], "status", 80, &[r"nothing is started.*\s*\z"]);
    check(&agents[2], &["run", "ok"], 3, &[], &["leader"]);
}

#[test]
fn commands_say_what_is_known_while_nodes_are_down() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut agents = Net::draw().found(3, home.path(), |agent| agent);
    let job = r#"{"name":"a","schedule":"@manually","command":"seq 99999","tags":{"node":"n3"}}"#;
    check(&agents[0], &["api", "/v1/jobs", "-d", job], 0, &[], &[]);
    check(&agents[0], &["run", "a", "-f"], 0, &[], &[]);
    check(&agents[0], &["voters", "transfer", "n1"], 0, &[], &[]);
    agents[2].kill9();
    check(&agents[0], &["output", "a", "--tail", "2"], 3, &["99998\n99999\n"], &["only the end"]);

    check(&agents[0], &["add", "b", "@manually", "--run-on", "any", "sleep 600"], 0, &[], &[]);
    check(&agents[0], &["run", "b"], 0, &[], &[]);
    agents[1].kill9();
    wait_until(DEADLINE, "no leader", || (agents[0].get("/ready").status == 503).then_some(()));
    status_with(&agents[0], "Unknown: b on n");
}

/// Waits until the output of `status` has `part`, and returns it.
fn status_with(agent: &Agent, part: &str) -> String {
    wait_until(DEADLINE, &format!("status says {part:?}"), || {
        let got = command(agent, &["status"]).output().expect("the program can be started");
        Some(String::from_utf8_lossy(&got.stdout).into_owned()).filter(|text| text.contains(part))
    })
}

#[test]
fn status_and_voters_count_the_nodes_that_respond() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let net = Net::draw();
    let key = home.path().join("key");
    make_key(env!("CARGO_BIN_EXE_bellwether").as_ref(), &key);
    let node = |number| {
        let (flag, value) =
            if number <= 3 { ("--bootstrap-expect", "3") } else { ("--tag", "role=web") };
        net.node(Agent::builder().flag(flag, value), number, &key).launch()
    };
    let mut agents = [1, 2, 3, 4].map(node);
    for agent in &mut agents {
        agent.wait_until_listening();
        agent.wait_until_ready();
    }
    status_with(&agents[0], "Cluster: 3 servers, n");
    check(&agents[0], &["voters", "remove", "n2", "n3"], 0, &[], &[]);
    let leads = || (agents[0].get("/v1/voters").json()["under_way"] == false).then_some(());
    wait_until(DEADLINE, "only n1 votes", leads);
    status_with(&agents[0], "1 of 3 servers votes; to add more: bellwether voters add n2 n3\n");
    check(&agents[0], &["voters"], 0, &["n2    no  "], &["bellwether voters add n2 n3"]);
    check(&agents[0], &["voters", "add", "n2", "n3"], 0, &[], &[]);
    let is_done = || (agents[0].get("/v1/voters").json()["tolerates"] == 1).then_some(());
    wait_until(DEADLINE, "all servers vote", is_done);
    let gate = home.path().join("gate");
    let job = json!({
        "name": "a", "schedule": "@manually", "shell": true, "concurrency": "forbid",
        "run_on": "any", "tags": {"role": "web"},
        "command": format!("while [ ! -e {} ]; do sleep 0.05; done", gate.display()),
    });
    agents[0].post("/v1/jobs?runoncreate", job).expect(201);
    status_with(&agents[3], "Running: 1 run on this node\nServers: n1, n2, n3; n");
    check(&agents[3], &["status"], 0, &["n4 is a worker."], &[]);
    check(&agents[3], &["status", "-o", "json"], 0, &["n1,n2,n3"], &[]);
    let leader = agents[0].get("/v1/leader").json()["Name"].clone();
    let leader = (0..3).find(|at| leader == format!("n{}", at + 1)).expect("a server leads");
    agents[3].kill9();
    agents[(leader + 1) % 3].kill9();
    let text = wait_for_rows(&agents[leader], "node", 2);
    assert!(row_of(&text, "n4").is_some_and(|row| row.ends_with("does not respond")), "{text}");
    assert!(row_of(&text, "a").is_some_and(|row| row.starts_with("blocked a n4 ")), "{text}");
    for part in ["  run ", " --forget, or bellwether node remove n4\n", "2 of 3 voters"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let rows = agents[leader].get("/v1/summary").json()["triage"]["open"].take();
    assert_eq!([&rows[0]["kind"], &rows[1]["name"]], ["node", "n4"], "a server has its own row");
    check(&agents[leader], &["runs", "--state", "open"], 0, &["unknown since 20"], &[]);
    check(&agents[leader], &["why", "a"], 0, &["The job is blocked", " --forget"], &[]);
    check(&agents[leader], &["voters"], 0, &["failed\n"], &["if another fails, nothing is"]);
    agents[(leader + 2) % 3].kill9();
    status_with(&agents[leader], "1 of 3 voters responds; there is no leader");
    std::fs::write(&gate, "").expect("the gate opens");
}

/// The first rows of a list decide how wide its columns are. Later ones are printed in blocks.
#[test]
fn a_long_list_is_printed_whole() {
    const JOBS: usize = 1_500;
    let agent = Agent::start();
    let job = |number: usize| json!({"name": format!("job{number:04}"), "schedule": "@manually"});
    let with_command = |mut job: serde_json::Value| {
        job["command"] = "true".into();
        format!("{job}\n")
    };
    let file = agent.home().join("jobs");
    let lines: String = (0..JOBS).map(job).map(with_command).collect();
    std::fs::write(&file, lines).expect("room");
    let counts = format!("{JOBS} created, 0 replaced");
    check(&agent, &["restore", file.to_str().expect("UTF-8")], 0, &[&counts], &[]);
    for options in [&["--no-header"][..], &["-o", "name"]] {
        let found = run(&agent, &[&["jobs"], options].concat());
        let text = String::from_utf8(found.stdout).expect("UTF-8");
        let names = text.lines().map(|line| line.split(' ').next().unwrap_or_default());
        assert!(names.eq((0..JOBS).map(|number| format!("job{number:04}"))), "{options:?}: {text}");
    }
}

#[test]
fn the_status_tells_a_user_without_a_role_that_no_job_was_checked() {
    if !has(&[Need::Root]) {
        return;
    }
    let shared = tempfile::tempdir().expect("a directory");
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(shared.path(), open).expect("it is ours");
    let socket = shared.path().join("api.sock").display().to_string();
    let _agent =
        Agent::builder().args(["--socket", &socket, "--socket-role", "user:1 read"]).start();
    let program = shared.path().join("bellwether");
    copy_program(env!("CARGO_BIN_EXE_bellwether"), &program);
    let mut status = isolated(program);
    status.arg("status").uid(NOBODY).gid(NOBODY).env("BELLWETHER_ADDR", &socket);
    let out = ["This node is ready. No job was checked"];
    check_command(&mut status, 0, &out, &["added to a group in socket-role"]);
}

#[test]
fn a_test_tells_whether_notices_arrive() {
    let agent = Agent::start();
    check(&agent, &["add", "a", "@manually", "--", "true"], 0, &[], &[]);
    let test = ["job", "notify-test", "a"];
    check(&agent, &test, 1, &["no recipient is notified about a; set notify.mail"], &[]);
    for (command, code, out) in
        [("true", 0, "/bin/true: delivered\n"), ("false", 1, "/bin/false: not delivered: ")]
    {
        let rule = format!(r#"{{"notify":{{"command":"/bin/{command}"}}}}"#);
        check(&agent, &["api", "PATCH", "/v1/jobs/a", "-d", &rule], 0, &[], &[]);
        check(&agent, &test, code, &[out], &[]);
    }
}

/// The status also shows the run of a job that was deleted.
#[test]
fn a_run_of_a_deleted_job_is_shown() {
    let agent = Agent::start();
    check(&agent, &["add", "a", "@manually", "--", "exec sleep 60"], 0, &[], &[]);
    check(&agent, &["run", "a"], 0, &[], &[]);
    check(&agent, &["job", "delete", "a"], 0, &[], &[]);
    check(&agent, &["status"], 0, &["Running: a on ", "Cluster: "], &[]);
    check(&agent, &["kill", "a"], 0, &["terminating"], &[]);
}

#[test]
fn json_is_the_answer_of_the_api_as_it_is() {
    let agent = Agent::start();
    check(&agent, &["add", "a", "@hourly", "--", "false"], 0, &[], &[]);
    run(&agent, &["run", "a", "-f"]);
    for (line, path) in [
        (&["status"][..], "/v1/summary"),
        (&["jobs"], "/v1/jobs"),
        (&["runs", "a"], "/v1/executions?output_size_limit=0&state=all&_end=50&job=a"),
        (&["why", "a"], "/v1/jobs/a/why"),
        (&["upcoming"], "/v1/upcoming?until=24h"),
        (&["job", "show", "a"], "/v1/jobs/a"),
        (&["nodes"], "/v1/members"),
        (&["voters"], "/v1/voters"),
    ] {
        let found = run(&agent, &[line, &["-o", "json"]].concat());
        let wanted = agent.unix().get(path).expect(200).text();
        let found = String::from_utf8_lossy(&found.stdout);
        assert_eq!(without_last_seen(&found), without_last_seen(&wanted), "{line:?}");
    }
}

/// Leaves out when the node has last answered, which is now.
fn without_last_seen(json: &str) -> String {
    let Some((before, rest)) = json.split_once(r#""last_seen":"#) else { return json.to_owned() };
    let (_, after) = rest.split_once(',').expect("another key follows");
    format!("{before}{after}")
}

#[test]
fn without_an_agent_the_exit_code_is_3() {
    let agent = Agent::start();
    let nobody = agent.data_dir().join("nobody.sock");
    let address = nobody.to_str().expect("UTF-8");
    for line in [&["jobs"][..], &["run", "a"], &["job", "delete", "a"]] {
        let line = [line, &["--addr", address]].concat();
        check(&agent, &line, 3, &[], &["no agent responds; tried"]);
    }
}
