//! Tests that all output of a run can be read, and that its end is kept as long as the run, even
//! after its journal segment was removed.

use crate::common::{Agent, Connection, DEADLINE, Reply, send, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

/// The number of runs, and the bytes of output that are kept of each. Together they fill more than
/// one segment.
const RUNS: u64 = 620;
const TAIL_BYTES: usize = 16 * 1024;

#[test]
fn the_last_output_of_runs_outlives_the_segments_that_held_it() {
    let mut agent = Agent::builder().flag("--snapshot-after", "1MiB").start();
    // Each run prints more than is kept, with its own name at the end.
    let command =
        format!("head -c {TAIL_BYTES} /dev/zero | tr '\\0' x; echo $BELLWETHER_EXECUTION_ID");
    let job = json!({
        "name": "loud", "schedule": "@manually", "shell": true, "command": command, "keep": 10_000,
    });
    agent.post("/v1/jobs", job).expect(201);
    for _ in 0..RUNS {
        agent.unix().post("/v1/jobs/loud/run", "").expect(200);
    }
    let client = agent.unix();
    wait_until(DEADLINE, "all have run", || {
        (client.get("/v1/jobs/loud").json()["success_count"] == json!(RUNS)).then_some(())
    });
    wait_until(DEADLINE, "a segment was removed and its output kept", || {
        let files = fs::read_dir(agent.data_dir().join("journal")).expect("a journal");
        let names: Vec<String> =
            files.flatten().map(|file| file.file_name().to_string_lossy().into_owned()).collect();
        let removed = !names.iter().any(|name| name == "0000000000000001");
        (removed && names.iter().any(|name| name.starts_with("tails-"))).then_some(())
    });
    check(&agent);
    agent.kill9();
    agent.restart();
    check(&agent);
    agent.restart();
    check(&agent);
}

#[track_caller]
fn check(agent: &Agent) {
    let list = agent.unix().get("/v1/jobs/loud/executions").json();
    let items = list.as_array().expect("an array");
    assert_eq!(items.len() as u64, RUNS);
    for item in items {
        let id = item["id"].as_str().expect("an id");
        let output = item["output"].as_str().expect("a text");
        assert_eq!(output.len(), TAIL_BYTES, "{id}: {}", item["reason"]);
        assert!(output.ends_with(&format!("x{id}\n")), "{id} has another's output");
    }
    let oldest = items.last().and_then(|item| item["id"].as_str()).expect("an id");
    let one: Value = agent.unix().get(&format!("/v1/jobs/loud/executions/{oldest}")).json();
    assert_eq!(Some(&one), items.last());
}

const MIB: usize = 1 << 20;

/// Creates a job with this command for the shell and runs it once. Returns the path of the run.
#[track_caller]
fn start(agent: &Agent, name: &str, command: &str) -> String {
    start_with(agent, name, command, 16 * MIB)
}

#[track_caller]
fn start_with(agent: &Agent, name: &str, command: &str, output_limit: usize) -> String {
    let job = json!({
        "name": name, "schedule": "@manually", "shell": true, "command": command,
        "output_limit": output_limit,
    });
    agent.post("/v1/jobs", job).expect(201);
    let reply = agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    let group = reply.header("x-execution-group").expect("a group").to_owned();
    let list = agent.get(&format!("/v1/jobs/{name}/executions")).json();
    let id = list[0]["id"].as_str().expect("an id");
    assert!(id.starts_with(&group), "{id}");
    format!("/v1/jobs/{name}/executions/{id}")
}

/// The run, when it has ended.
#[track_caller]
fn wait_for_end(agent: &Agent, path: &str) -> Value {
    wait_until(DEADLINE, "the run has ended", || {
        let run = agent.unix().get(path).json();
        (run["state"] != "claimed" && run["state"] != "starting" && run["state"] != "running")
            .then_some(run)
    })
}

#[track_caller]
fn output(agent: &Agent, path: &str) -> Vec<u8> {
    agent.unix().get(&format!("{path}/output")).expect(200).body
}

/// The number of bytes that each line about a missing part names.
fn missing(output: &[u8]) -> Vec<usize> {
    let text = String::from_utf8_lossy(output);
    let counts = text.lines().filter_map(|line| {
        line.strip_prefix('[')?.strip_suffix(" bytes of the output are not kept]")?.parse().ok()
    });
    counts.collect()
}

#[test]
fn all_output_comes_back_as_it_was_printed() {
    let agent = Agent::start();
    let numbers: String = (1..=200_000).map(|number| format!("{number}\n")).collect();
    for (name, command, wanted) in [
        ("silent", "exit 0", Vec::new()),
        ("short", "echo out; echo err >&2", b"out\nerr\n".to_vec()),
        ("long", "seq 1 200000", numbers.into_bytes()),
        ("lines", "yes '' | head -n 2000000", vec![b'\n'; 2_000_000]),
        ("bytes", "printf 'a\\377\\000\\303'; seq 1 9 >/dev/null", b"a\xff\0\xc3".to_vec()),
        // The helper prints once before the launcher stops to read, and once after that.
        (
            "helper",
            "(sleep 0.2; echo soon; sleep 2.5; echo late) & echo done",
            b"done\nsoon\n".to_vec(),
        ),
    ] {
        let path = start(&agent, name, command);
        let run = wait_for_end(&agent, &path);
        assert_eq!(run["output_bytes"], wanted.len(), "{name}");
        assert!(output(&agent, &path) == wanted, "{name}");
        assert_eq!(run["success"], true, "{name}");
    }
}

#[test]
fn the_middle_of_a_huge_output_is_dropped_and_ranges_say_what_is_kept() {
    let agent = Agent::start();
    let mut path = String::new();
    for limit in [1, 5, 16] {
        let command = "yes 0123456789abcde | head -c 50000000; echo end";
        path = start_with(&agent, &format!("huge{limit}"), command, limit * MIB);
        let run = wait_for_end(&agent, &path);
        assert_eq!(run["output_bytes"], 50_000_004);
        let all = output(&agent, &path);
        let gone = missing(&all);
        assert!(limit == 1 || all.starts_with(b"0123456789abcde\n0123"));
        assert!(all.ends_with(b"\nend\n"));
        assert_eq!(gone.len(), 1, "{gone:?}");
        let kept = 50_000_004 - gone[0];
        assert!((limit * MIB..=(limit + 1) * MIB).contains(&kept), "{kept}");
    }
    let range = |range: &str| {
        let path = format!("{path}/output");
        let field = format!("bytes={range}");
        agent.unix().try_request("GET", &path, &[("Range", &field)], None).expect("a reply")
    };
    for (wanted, status, field, text) in [
        ("16-30", 206, "bytes 16-30/50000004", "0123456789abcde"),
        ("-4", 206, "bytes 50000000-50000003/50000004", "end\n"),
        ("49999999-", 206, "bytes 49999999-50000003/50000004", "\nend\n"),
        ("20000000-20000009", 416, "bytes */50000004", "kept are the bytes 0-8388607, "),
    ] {
        let reply = range(wanted).expect(status);
        assert_eq!(reply.header("content-range"), Some(field));
        assert!(reply.text().contains(text), "{wanted}: {}", reply.text());
    }
    let head = agent.unix().request("HEAD", &format!("{path}/output"), None).expect(200);
    assert_eq!(head.header("content-type"), Some("text/plain; charset=utf-8"));
}

/// Opens a connection and asks for the output of a run until its end.
fn follow(agent: &Agent, path: &str) -> Connection {
    let mut connection = agent.unix().connect().expect("the agent listens");
    let request = format!("GET {path}/output?follow HTTP/1.1\r\nHost: localhost\r\n\r\n");
    connection.send(request.as_bytes()).expect("it is read");
    connection
}

#[test]
fn a_run_is_followed_until_its_end_and_readers_that_stall_or_vanish_do_no_harm() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let agent = Agent::start();
    let fifo = agent.home().join("fifo");
    let fifo = fifo.to_str().expect("a plain path");
    let command = format!("echo begun; mkfifo {fifo}; read x <{fifo}; seq 1 2000000; echo end");
    let path = start(&agent, "followed", &command);
    let mut reader = follow(&agent, &path);
    let stalled = follow(&agent, &path);
    wait_until(DEADLINE, "it waits", || fs::exists(fifo).ok()?.then_some(()));
    assert_eq!(output(&agent, &path), b"begun\n");
    // An accepted connection has the state 03, and the path of the socket for clients.
    let connections = || {
        let sockets = fs::read_to_string("/proc/net/unix").expect("Linux has it");
        let accepted = sockets.lines().filter(|line| line.ends_with("/api.sock"));
        let fields = accepted.map(|line| line.split_whitespace().collect::<Vec<_>>());
        let numbers = fields.filter(|fields| fields[5] == "03").map(|fields| fields[6].to_owned());
        let numbers: Vec<String> = numbers.map(|number| format!("socket:[{number}]")).collect();
        let files = fs::read_dir(format!("/proc/{}/fd", agent.pid())).expect("it runs").flatten();
        let links = files.filter_map(|file| fs::read_link(file.path()).ok());
        links.filter(|link| numbers.iter().any(|number| link.as_os_str() == &**number)).count()
    };
    let wait_for = |count| {
        let what = format!("there are {count} connections");
        wait_until(DEADLINE, &what, || (connections() == count).then_some(()));
    };
    wait_for(2);
    let vanishing = follow(&agent, &path);
    wait_for(3);
    drop(vanishing);
    wait_for(2);
    let memory = || {
        let status = fs::read_to_string(format!("/proc/{}/status", agent.pid())).expect("it runs");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("a line");
        line.split_whitespace().nth(1).expect("a number").parse::<usize>().expect("a number")
    };
    let before = memory();
    fs::write(fifo, "go\n").expect("it is read");
    let reply: Reply = reader.reply("GET").expect("a reply").expect(200);
    assert!(
        reply.text().starts_with("begun\n1\n2\n") && reply.text().ends_with("\n2000000\nend\n")
    );
    wait_for_end(&agent, &path);
    // The output has 14 MiB.
    assert!(memory() < before + 4 * 1_024, "{} KiB, and {before} before", memory());
    drop(stalled);
    assert_eq!(output(&agent, &path), reply.body);
}

#[test]
fn output_goes_on_while_the_agent_restarts() {
    let mut agent = Agent::start();
    let stop = agent.home().join("stop");
    let command = format!("i=0; while ! test -e {}; do i=$((i+1)); echo $i; done", stop.display());
    let path = start(&agent, "counts", &command);
    let is_long = |agent: &Agent, bytes: usize| {
        wait_until(DEADLINE, "it prints", || (output(agent, &path).len() > bytes).then_some(()));
    };
    is_long(&agent, 1_000);
    agent.kill9();
    agent.restart();
    let length = output(&agent, &path).len();
    is_long(&agent, length);
    let mut reader = follow(&agent, &path);
    agent.restart();
    // A stopping agent cuts the response, or refuses the request if it has not begun with it.
    if let Ok(reply) = reader.reply("GET") {
        reply.expect(503);
    }
    fs::write(stop, "").expect("it can be written");
    let run = wait_for_end(&agent, &path);
    let all = String::from_utf8(output(&agent, &path)).expect("text");
    assert_eq!(run["output_bytes"], all.len());
    assert!(all.lines().zip(1..).all(|(line, number)| line == number.to_string()));
}

/// A suspended launcher writes nothing, and the reader then gets what is there.
#[test]
fn the_first_read_has_all_that_a_running_job_has_printed() {
    for (is_suspended, wanted) in [(false, &b"begun\n"[..]), (true, b"")] {
        let agent = Agent::start();
        let printed = agent.home().join("printed");
        let command = format!("echo begun; touch {}; exec sleep 600", printed.display());
        let path = start(&agent, "quiet", &command);
        wait_until(DEADLINE, "it has printed", || printed.exists().then_some(()));
        // The end of a later run shows that the launcher has read the pipe.
        wait_for_end(&agent, &start(&agent, "later", "true"));
        assert!(!agent.data_dir().join("spool").exists());
        if is_suspended {
            send(agent.launcher_pid(), libc::SIGSTOP).expect("it runs");
        }
        let found = output(&agent, &path);
        send(agent.launcher_pid(), libc::SIGCONT).expect("it runs");
        assert_eq!(found, wanted);
        agent.post(&format!("{path}/kill"), "").expect(200);
        wait_for_end(&agent, &path);
        assert_eq!(output(&agent, &path), b"begun\n");
    }
}

#[test]
fn the_output_of_a_run_whose_launcher_has_crashed_is_still_there() {
    let mut agent = Agent::start();
    let path = start(&agent, "orphan", "echo begun; exec sleep 2");
    wait_until(DEADLINE, "it has begun", || (output(&agent, &path) == b"begun\n").then_some(()));
    agent.kill9_launcher();
    let run = wait_for_end(&agent, &path);
    assert_eq!((&run["state"], &run["output_bytes"]), (&json!("succeeded"), &json!(6)));
    assert_eq!(output(&agent, &path), b"begun\n");
}

#[test]
fn a_full_spool_gives_up_the_output_of_the_oldest_runs_except_for_its_end() {
    for (size, oldest_is_kept) in [("8MiB", false), ("0", false), ("1GiB", true)] {
        let agent = Agent::builder().flag("--spool-bytes", size).start();
        let paths: Vec<String> = (0..5)
            .map(|number| {
                let path = start(&agent, &format!("job{number}"), "seq 1 400000");
                wait_for_end(&agent, &path);
                path
            })
            .collect();
        let kept = fs::read_dir(agent.data_dir().join("spool")).map_or(0, |files| {
            files.flatten().map(|file| file.metadata().map_or(0, |it| it.len())).sum()
        });
        assert!(size == "1GiB" || kept <= 8 * MIB as u64, "{size}: {kept}");
        let oldest = output(&agent, &paths[0]);
        let newest = output(&agent, &paths[4]);
        assert_eq!(missing(&newest).is_empty(), size != "0");
        assert_eq!(missing(&oldest).is_empty(), oldest_is_kept);
        assert!(oldest.ends_with(b"\n399999\n400000\n"));
        if !oldest_is_kept {
            assert_eq!(missing(&oldest), [2_688_895 - 16 * 1024]);
            assert!(oldest.starts_with(b"["), "the first line says so");
        }
    }
}

/// The names of the files in a folder.
fn names_in(folder: &Path) -> Vec<String> {
    let files = fs::read_dir(folder).expect("a folder").flatten();
    files.map(|file| file.file_name().to_string_lossy().into_owned()).collect()
}

/// One run prints before and after the change, while its launcher goes on.
#[test]
fn the_output_goes_to_another_folder_after_a_restart_and_old_output_stays_readable() {
    let mut agent = Agent::start();
    let home = agent.home().display().to_string();
    let other = agent.home().join("disk/output");
    let old = start(&agent, "old", "head -c 100000 /dev/zero | tr '\\0' x");
    wait_for_end(&agent, &old);
    let wait = "until [ -e go ]; do sleep 0.05; done";
    let long = start(&agent, "long", &format!("cd {home}; echo before; {wait}; echo after"));
    wait_until(DEADLINE, "it has printed", || (output(&agent, &long) == b"before\n").then_some(()));
    let launcher = agent.launcher_pid();
    agent.add_flag("--spool-dir", &other.display().to_string());
    agent.restart();
    assert_eq!(agent.launcher_pid(), launcher);
    let new = start(&agent, "new", "head -c 50000 /dev/zero | tr '\\0' y");
    wait_for_end(&agent, &new);
    fs::write(agent.home().join("go"), "").expect("written");
    wait_for_end(&agent, &long);
    assert_eq!(output(&agent, &long), b"before\nafter\n");
    assert_eq!(output(&agent, &old), vec![b'x'; 100_000]);
    assert_eq!(output(&agent, &new), vec![b'y'; 50_000]);
    assert_eq!(names_in(&other).len(), 1, "{:?}", names_in(&other));
    assert_eq!(names_in(&agent.data_dir().join("spool")).len(), 2);
    agent.kill9();
    agent.kill9_launcher();
    agent.restart();
    assert_eq!(output(&agent, &new), vec![b'y'; 50_000], "the next launcher keeps it");
    let last = start(&agent, "last", "head -c 50000 /dev/zero | tr '\\0' z");
    wait_for_end(&agent, &last);
    assert_eq!(names_in(&other).len(), 2);
}

#[test]
fn an_agent_does_not_start_if_it_cannot_write_output() {
    for (folder, why) in [("/dev/null", "Not a directory"), ("/proc/none", "No such file")] {
        let mut agent = Agent::builder().flag("--spool-dir", folder).launch();
        assert!(!agent.wait().success());
        let log = agent.whole_log();
        let wanted = format!("cannot write to {folder}, see spool-dir: {why}");
        assert!(log.contains(&wanted), "{log}");
    }
}

/// The launcher is killed while the second run prints. Nobody reads its output then, but the file.
#[test]
fn a_file_gets_the_whole_output_of_a_run() {
    let mut agent = Agent::start();
    let home = agent.home().to_path_buf();
    let logs = home.join("logs");
    fs::create_dir(&logs).expect("a folder");
    let wait = format!("until [ -e {}/go ]; do sleep 0.05; done", home.display());
    let whole = "x".repeat(100_000);
    let print = "head -c 100000 /dev/zero | tr '\\0' x";
    for (name, folder, command) in [
        ("short", &logs, format!("{print}; exit 3")),
        ("long", &logs, format!("echo $BELLWETHER_OUTPUT_FILE; {wait}; {print}")),
        ("bad", &home.join("none"), "echo here".to_owned()),
    ] {
        let job = json!({"name": name, "schedule": "@manually", "shell": true, "command": command,
            "processors": {"files": {"log_dir": folder}}});
        let answer = agent.post("/v1/jobs", job).expect(201);
        assert_eq!(answer.json().get("warnings"), None, "{name}");
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let run = |agent: &Agent, name: &str| {
        let run = agent.get(&format!("/v1/jobs/{name}/executions")).json()[0].clone();
        let id = run["id"].as_str().expect("an id").to_owned();
        let run = wait_for_end(agent, &format!("/v1/jobs/{name}/executions/{id}"));
        (logs.join(format!("{id}.log")), id, run)
    };
    let (file, id, short) = run(&agent, "short");
    assert_eq!((&short["state"], &short["exit_code"]), (&json!("failed"), &json!(3)), "{short}");
    assert_eq!(fs::read_to_string(&file).expect("a text"), whole);
    assert_eq!(output(&agent, &format!("/v1/jobs/short/executions/{id}")), whole.as_bytes());
    let (_, _, bad) = run(&agent, "bad");
    assert_eq!(bad["state"], "succeeded", "{bad}");
    let text = bad["output"].as_str().expect("a text");
    assert!(text.contains("No such file") && text.ends_with("here\n"), "{text}");
    wait_until(DEADLINE, "the other one has begun", || (names_in(&logs).len() == 2).then_some(()));
    wait_until(DEADLINE, "it has a process", || {
        (agent.get("/v1/busy").json()[0]["state"] == "running").then_some(())
    });
    agent.kill9_launcher();
    agent.wait_until_ready_again();
    fs::write(home.join("go"), "").expect("written");
    let (file, _, long) = run(&agent, "long");
    assert_eq!(long["state"], "succeeded", "{long}");
    let wanted = format!("{}\n{whole}", file.display());
    wait_until(DEADLINE, "all is in the file", || {
        (fs::read_to_string(&file).expect("a text") == wanted).then_some(())
    });
}

/// Each agent is a new cluster, as after a reset or a restore.
#[test]
fn a_run_gets_its_file_although_an_earlier_cluster_had_a_run_with_its_id() {
    let logs = tempfile::tempdir().expect("a directory");
    let mut outputs = Vec::new();
    let mut ids = Vec::new();
    for cluster in 0..3 {
        let agent = Agent::builder().flag("--node-name", "n").start();
        let job = json!({"name": "a", "schedule": "@manually", "shell": true,
            "command": format!("echo $BELLWETHER_OUTPUT_FILE; echo {cluster} >&2"),
            "processors": {"files": {"log_dir": logs.path()}}});
        agent.post("/v1/jobs", job).expect(201);
        let run = agent.post("/v1/jobs/a/run?wait=20s", "").expect(200).json()[0].clone();
        let id = run["id"].as_str().expect("an id").to_owned();
        let printed = output(&agent, &format!("/v1/jobs/a/executions/{id}"));
        outputs.push(String::from_utf8(printed).expect("a text"));
        ids.push(id);
    }
    assert!(ids[0] == ids[1] || ids[0] == ids[2] || ids[1] == ids[2], "{ids:?}");
    for (cluster, (printed, id)) in outputs.iter().zip(&ids).enumerate() {
        let (file, rest) = printed.split_once('\n').expect("two lines");
        assert_eq!(rest, format!("{cluster}\n"), "{printed}");
        assert_eq!(fs::read_to_string(file).expect("a text"), *printed);
        let end = file.strip_prefix(&format!("{}/{id}.", logs.path().display())).expect(file);
        assert!(end.ends_with("log") && (end == "log") != ids[..cluster].contains(id), "{file}");
    }
    assert_eq!(names_in(logs.path()).len(), 3);
}
