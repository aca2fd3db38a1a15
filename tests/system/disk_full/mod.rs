//! Tests the real program on a full, read-only or broken disk. It reports the problem, refuses
//! changes that it can't store, continues when there is space, and loses no due time and no
//! answered change.
//!
//! Each test has its own small file system, in its own mount namespace.

mod books;
mod cluster;
mod failing;
pub(crate) mod small_disk;

use crate::commands::run;
use crate::common::{Agent, DEADLINE, Reply, wait_until};
use books::Ticking;
use serde_json::json;
use small_disk::SmallDisk;
use std::fs;
use std::time::Instant;

/// Bytes of the small disks, and of the ballast on them.
const DISK_KIB: u64 = 24 * 1024;
const BALLAST: &str = "2MiB";

const NEARLY_FULL: &str = r#"msg="the disk is nearly full""#;
const FULL: &str = r#"msg="the disk is full""#;
const ROOM_AGAIN: &str = r#"msg="the disk has room again""#;

const KEPT: &str = r#"{"name":"kept","schedule":"@manually","command":"true"}"#;
const LOUD: &str = r#"{"name":"loud","schedule":"@manually","command":"seq 5000"}"#;
const OTHER: &str = r#"{"name":"other","schedule":"@manually","command":"true"}"#;

#[track_caller]
fn refused_for_room(reply: Reply) {
    let reply = reply.expect(503);
    assert_eq!(reply.json()["code"], json!("disk_full"), "{}", reply.text());
    assert!(reply.header("retry-after").is_some(), "{:?}", reply.headers);
}

/// Checks that the agent refuses changes with a reason, and answers all other requests.
#[track_caller]
fn check_full(agent: &Agent) {
    refused_for_room(agent.post("/v1/jobs", OTHER));
    refused_for_room(agent.patch("/v1/jobs/tick", r#"{"note":"other"}"#));
    let ready = agent.get("/ready").expect(503).json();
    let reasons = ready["reasons"].as_array().expect("reasons");
    assert!(reasons.contains(&json!("disk_full")), "{ready}");
    agent.get("/health").expect(200);
    agent.get("/v1/jobs").expect(200);
    agent.get("/v1/jobs/tick").expect(200);
    agent.get("/v1/jobs/tick/executions").expect(200);
    agent.get("/v1/jobs/other").expect(404);
}

/// Checks that the agent has detected the free space, accepts changes, and has a ballast file
/// again.
#[track_caller]
fn check_recovered(agent: &mut Agent, disk: &SmallDisk) {
    agent.wait_until_ready();
    agent.post("/v1/jobs", OTHER).expect(201);
    wait_until(DEADLINE, "there is a ballast", || disk.has_ballast(BALLAST).then_some(()));
}

/// What `status` prints, as one line.
fn status_of(agent: &Agent) -> String {
    let address = format!("http://{}", agent.address());
    // The socket on a small disk is in another mount namespace.
    let has_socket = agent.data_dir().join("api.sock").exists();
    let line: &[&str] = if has_socket { &["status"] } else { &["status", "--addr", &address] };
    let output = run(agent, line);
    String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Fills the disk, and the space of the ballast, too. Returns how many runs the agent promises.
fn take_all_space(agent: &Agent, disk: &SmallDisk) -> usize {
    wait_until(DEADLINE, "the ballast is gone", || {
        disk.fill();
        (!disk.has_ballast(BALLAST)).then_some(())
    });
    disk.fill();
    wait_until(DEADLINE, "the agent counts the runs", || {
        let members = agent.get("/v1/members").json();
        members[0]["condition"]["runs_left"].as_u64().map(|runs| runs as usize)
    })
}

/// Runs the job [`LOUD`] until that is refused. Returns the number of its runs.
fn use_up_reserve(agent: &Agent) -> usize {
    let count = |key: &str| agent.get("/v1/jobs/loud").json()[key].as_u64().expect("a count");
    let mut runs = 0;
    loop {
        let reply = agent.post("/v1/jobs/loud/run", "");
        if reply.status != 200 {
            refused_for_room(reply);
            wait_until(DEADLINE, "it says so", || agent.log().contains(FULL).then_some(()));
            return runs as usize;
        }
        runs += 1;
        wait_until(DEADLINE, "the runs end", || {
            (count("success_count") + 20 >= runs || agent.log().contains(FULL)).then_some(())
        });
    }
}

#[test]
fn a_disk_that_fills_up_stops_changes_then_runs_and_loses_nothing() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    agent.post("/v1/jobs", LOUD).expect(201);
    let tick = Ticking::create(&agent);
    tick.wait_for_fires(&agent, 2);
    assert!(disk.has_ballast(BALLAST));

    disk.fill();
    agent.wait_for_log(NEARLY_FULL);
    check_full(&agent);
    tick.wait_for_fires(&agent, 2);

    // Another program uses this space, too.
    let promised = take_all_space(&agent, &disk);
    tick.wait_for_fires(&agent, 2);
    let status = status_of(&agent);
    assert!(status.contains("more runs") && !status.contains("voter"), "{status}");
    let loud_runs = use_up_reserve(&agent);
    let output = agent.get("/v1/jobs/loud/executions?state=succeeded").json()[0]["id"].clone();
    let output = format!("/v1/jobs/loud/executions/{}/output", output.as_str().expect("an id"));
    let output = agent.get(&output).expect(200).text();
    assert!(output.starts_with("[23381 bytes of the output are not kept]\n"), "{output}");
    assert!(output.ends_with("\n5000\n"), "{output}");
    let runs = loud_runs + tick.claimed(&agent);
    assert!(runs >= promised && promised >= 600, "{runs} of {promised} runs");
    let status = status_of(&agent);
    assert!(status.contains("no runs") && !status.contains("voter"), "{status}");
    check_full(&agent);
    refused_for_room(agent.post("/v1/jobs/tick/run", ""));
    let stands = tick.claimed(&agent);
    wait_until(DEADLINE, "two seconds have passed", || {
        check_full(&agent);
        tick.is_silent_for(&agent, 2).then_some(())
    });
    assert!(tick.claimed(&agent) <= stands + 1, "no fire is decided that can't be recorded");

    disk.free();
    agent.wait_for_log(ROOM_AGAIN);
    check_recovered(&mut agent, &disk);
    tick.wait_for_fires(&agent, 2);
    tick.check_books(&agent);
    let audited = agent.get("/v1/audit/changes").expect(200).text();
    assert!(audited.lines().count() == 4 && !audited.contains("\"gap\""), "{audited}");
    let log = agent.log();
    for state in [NEARLY_FULL, FULL, ROOM_AGAIN] {
        assert!(log.matches(state).count() <= 3, "a flood: {log}");
    }
}

/// The output of a run is the first thing that gets no space. The run does not notice.
#[test]
fn a_run_continues_without_its_output_while_the_disk_is_full() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let flags = ["--ballast", BALLAST, "--spool-bytes", "1GiB"];
    let mut agent = disk.agent().args(flags).start();
    let steps = [1, 2].map(|step| agent.home().join(format!("step{step}")));
    let [first, second] = steps.each_ref().map(|step| step.display());
    let command = format!(
        "mkfifo {first} {second}; echo begun; read x <{first}; seq 1 200000; echo printed \
         >{first}.done; read x <{second}; echo end"
    );
    let job = json!({"name": "a", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/a/run", "").expect(200);
    let id = agent.get("/v1/jobs/a/executions").json()[0]["id"].clone();
    let path = format!("/v1/jobs/a/executions/{}/output", id.as_str().expect("an id"));
    let output = |agent: &Agent| agent.get(&path).expect(200).text();
    wait_until(DEADLINE, "it has begun", || (output(&agent) == "begun\n").then_some(()));
    disk.fill();
    fs::write(&steps[0], "go\n").expect("it is read");
    let printed = steps[0].with_extension("done");
    wait_until(DEADLINE, "it has printed", || printed.exists().then_some(()));
    assert_eq!(output(&agent), "begun\n");
    disk.free();
    agent.wait_until_ready();
    fs::write(&steps[1], "go\n").expect("it is read");
    wait_until(DEADLINE, "it has ended", || {
        (agent.get("/v1/jobs/a").json()["success_count"] == json!(1)).then_some(())
    });
    let all = output(&agent);
    assert!(all.starts_with("begun\n[") && all.ends_with("\n200000\nend\n"));
    assert_eq!(all.matches(" bytes of the output are not kept]").count(), 1);
}

#[test]
fn an_agent_that_is_killed_on_a_full_disk_restarts_without_loss() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    let tick = Ticking::create(&agent);
    agent.post("/v1/jobs", KEPT).expect(201);
    agent.post("/v1/jobs", LOUD).expect(201);
    tick.wait_for_fires(&agent, 1);
    let promised = take_all_space(&agent, &disk);
    for _ in 0..2 {
        agent.kill9();
        agent.relaunch();
        agent.wait_until_listening();
        tick.wait_for_fires(&agent, 2);
        // The estimate after a start is a little lower.
        let left = take_all_space(&agent, &disk);
        assert!(left + 150 >= promised, "{left} of {promised} runs are left");
    }
    use_up_reserve(&agent);
    agent.kill9();
    agent.relaunch();
    agent.wait_until_listening();
    wait_until(DEADLINE, "it leads", || (agent.get("/v1/jobs/kept").status == 200).then_some(()));
    refused_for_room(agent.post("/v1/jobs/kept/run", ""));
    disk.free();
    check_recovered(&mut agent, &disk);
    tick.check_books(&agent);
}

#[test]
fn a_due_job_frees_the_disk_that_another_keeps_filling() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    let tick = Ticking::create(&agent);
    let hog = agent.data_dir().join("hog");
    let hog = hog.display();
    let [is_due, stop] = ["is-due", "stop"].map(|name| agent.home().join(name));
    let stop = stop.display();
    let command = format!("if test -e {}; then touch {stop}; fi", is_due.display());
    let job = json!({"name": "clean", "schedule": "@every 1s", "shell": true, "command": command});
    agent.post("/v1/jobs", job).expect(201);
    // The job uses all space that becomes free until a file tells it to stop. Then it frees
    // everything.
    let command = format!(
        "until test -e {stop}; do cat /dev/zero >>{hog}; sleep 0.05; done 2>/dev/null; rm {hog}"
    );
    let job = json!({"name": "hog", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs?runoncreate", job).expect(201);
    wait_until(DEADLINE, "the ballast is gone", || (!disk.has_ballast(BALLAST)).then_some(()));
    tick.wait_for_fires(&agent, 5);
    check_full(&agent);
    fs::write(is_due, "").expect("it can be written");
    agent.wait_for_log(ROOM_AGAIN);
    check_recovered(&mut agent, &disk);
    wait_until(DEADLINE, "the job has ended well", || {
        let hog = agent.get("/v1/jobs/hog").expect(200).json();
        (hog["success_count"] == json!(1)).then_some(())
    });
    assert!(!agent.log().contains(FULL), "runs have never stopped");
    tick.check_books(&agent);
}

#[test]
fn a_job_that_takes_every_free_byte_can_be_stopped() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    agent.post("/v1/jobs", LOUD).expect(201);
    let file = agent.data_dir().join("hog");
    let command = format!("while :; do printf %4096s >>{}; done 2>/dev/null", file.display());
    let job = json!({"name": "hog", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs?runoncreate", job).expect(201);
    use_up_reserve(&agent);
    refused_for_room(agent.post("/v1/jobs", OTHER));
    // Together these records are too long for the rest of a page.
    for letter in ["a", "b", "c"] {
        let silence = json!({"for": "1h", "note": letter.repeat(4_000)});
        agent.post("/v1/jobs/loud/silence", silence).expect(200);
    }
    agent.patch("/v1/jobs/loud", json!({"disabled": true})).expect(201);
    agent.post("/v1/pause", "").expect(200);
    let first = |path: &str, key: &str| {
        agent.get(path).json()[0][key].as_str().expect("there is one").to_owned()
    };
    agent.post(&format!("/v1/members/{}/drain", first("/v1/members", "Name")), "").expect(200);
    let run = first("/v1/jobs/hog/executions", "id");
    agent.post(&format!("/v1/jobs/hog/executions/{run}/kill"), "").expect(200);
    wait_until(DEADLINE, "the job is killed", || {
        (agent.get("/v1/jobs/hog/executions").json()[0]["state"] == "killed").then_some(())
    });
    assert!(!agent.log().contains(ROOM_AGAIN));
    agent.kill9();
    fs::remove_file(disk.inside("hog")).expect("it is there");
    agent.restart();
    assert_eq!(agent.get("/v1/jobs/loud").json()["disabled"], true);
}

#[test]
fn a_change_on_a_full_disk_has_an_unknown_outcome_and_is_made_when_there_is_space() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", "0").start();
    assert!(!disk.has_ballast("0"));
    disk.fill();
    // The agent has written nothing since the disk became full, so it does not know that yet. The
    // job is longer than the rest of a page, which was allocated before.
    let job = json!({"name": "kept", "schedule": "@manually", "command": "true",
                     "note": "n".repeat(4_096)});
    let job = job.to_string();
    let key = [("Idempotency-Key", "one")];
    let tcp = agent.tcp();
    let ask = || tcp.try_request("POST", "/v1/jobs", &key, Some(&job)).expect("an answer");
    let asked = Instant::now();
    let first = std::thread::scope(|scope| {
        let first = scope.spawn(ask);
        agent.wait_for_log(FULL);
        refused_for_room(agent.post("/v1/jobs", OTHER));
        first.join().expect("it is answered")
    });
    let code = |reply: &Reply| reply.json()["code"].clone();
    assert_eq!((first.status, code(&first)), (504, json!("outcome_unknown")));
    assert!(asked.elapsed() < 2 * DEADLINE, "it took {:?}", asked.elapsed());
    assert_eq!(ask().status, 504, "it is still not known");
    agent.get("/v1/jobs/kept").expect(404);
    disk.free();
    agent.wait_for_log(ROOM_AGAIN);
    agent.get("/v1/jobs/kept").expect(200);
    let again = ask().expect(201);
    assert_eq!(again.header("idempotent-replayed"), Some("true"), "it was made once");
    agent.get("/v1/jobs/other").expect(404);
}

#[test]
fn a_stop_does_not_wait_for_disk_space() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let builder = disk.agent().flag("--ballast", "0").flag("--leave-timeout", "1s");
    let mut agent = builder.start();
    let tick = Ticking::create(&agent);
    tick.wait_for_fires(&agent, 1);
    disk.fill();
    agent.wait_for_log(FULL);
    assert_eq!(agent.stop().code(), Some(0));
    agent.wait_for_log("shutdown timed out");
    disk.free();
    agent.restart();
    tick.wait_for_fires(&agent, 2);
    tick.check_books(&agent);
}

#[test]
fn a_start_on_a_full_disk_needs_the_ballast_only_after_a_torn_write() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    let tick = Ticking::create(&agent);
    tick.wait_for_fires(&agent, 1);
    assert!(agent.stop().success());

    assert!(disk.has_ballast(BALLAST));
    disk.fill();
    disk.tear_runs_log();
    agent.relaunch();
    agent.wait_for_log("the ballast was deleted");
    agent.wait_until_listening();
    take_all_space(&agent, &disk);
    check_full(&agent);
    tick.wait_for_fires(&agent, 2);
    assert!(agent.stop().success());

    // As after a reboot, a launcher must start, too.
    agent.kill9_launcher_at(&disk.inside("launcher.pid"));
    fs::remove_file(disk.inside("launcher.pid")).expect("it is there");
    disk.fill();
    agent.relaunch();
    agent.wait_until_listening();
    tick.wait_for_fires(&agent, 2);
    assert!(agent.stop().success());

    disk.fill();
    disk.tear_runs_log();
    let before = disk.journal();
    agent.relaunch();
    let status = agent.wait();
    let log = agent.whole_log();
    assert_eq!(status.code(), Some(1), "{log}");
    let last = log.lines().last().expect("a line");
    for part in ["cannot start", "its disk is full", "free at least 16 MiB", "start again"] {
        assert!(last.contains(part), "{part:?} is not in {last}");
    }
    assert_eq!(disk.journal(), before, "it was touched");

    disk.free();
    agent.relaunch();
    agent.wait_until_ready_again();
    check_recovered(&mut agent, &disk);
    tick.check_seconds(&agent);
}

#[test]
fn a_file_system_that_becomes_read_only_stops_the_agent_without_loss() {
    let Some(mut disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut agent = disk.agent().flag("--ballast", BALLAST).start();
    let tick = Ticking::create(&agent);
    agent.post("/v1/jobs", KEPT).expect(201);
    tick.wait_for_fires(&agent, 1);
    // The kernel refuses to remount a file system to which an agent writes. A failing disk is
    // different, and has its own tests.
    if disk.remount("ro") {
        assert_eq!(agent.wait().code(), Some(1));
        agent.wait_for_log("read-only");
    } else {
        tick.wait_for_fires(&agent, 1);
        agent.kill9();
        agent.kill9_launcher_at(&disk.inside("launcher.pid"));
        assert!(disk.remount("ro"), "no process writes any more");
    }
    agent.relaunch();
    assert_eq!(agent.wait().code(), Some(1));
    agent.wait_for_log("ead-only file system");
    assert!(disk.remount("rw"));
    agent.relaunch();
    agent.wait_until_ready_again();
    agent.get("/v1/jobs/kept").expect(200);
    tick.wait_for_fires(&agent, 1);
    tick.check_seconds(&agent);
}
