//! The newest release beside this version: in one cluster, on one data directory, and as a client.
//!
//! `make compat` builds it and runs these; `GOLDEN_BASELINE` is its commit, and `GOLDEN_RELEASED`
//! its program.

use super::baselines::{FIFTH, selected};
use super::cluster::{AGAIN_WITHIN, make_leader};
use super::program;
use super::witness::{Step, Witness};
use crate::callbacks::Receivers;
use crate::callbacks::recipe::Reminder;
use crate::common::{Agent, Client, DEADLINE, Net, isolated, make_key, pass, wait_until};
use crate::notify::incidents::Alerts;
use crate::processes::callers::{OpenCalls, processes};
use crate::survival::audit::{Job, Losses, audit};
use crate::survival::jobs::{by_hand, every_second, is_busy};
use crate::survival::observer::Observer;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Jobs that are due at every second.
const JOBS: usize = 4;

/// The steps of a chain and a roll that are open during a rolling upgrade.
const STEPS: [Step<'_>; 17] = [
    ("dump n1", &[]),
    ("dump n2", &[]),
    ("dump n3", &[]),
    ("dump n4", &[]),
    ("upload n1", &["dump n1"]),
    ("upload n2", &["dump n2"]),
    ("upload n3", &["dump n3"]),
    ("upload n4", &["dump n4"]),
    ("clean n1", &["upload n1"]),
    ("clean n2", &["upload n2"]),
    ("clean n3", &["upload n3"]),
    ("clean n4", &["upload n4"]),
    ("report n1", &["upload n1", "upload n2", "upload n3", "upload n4"]),
    ("restart n1", &[]),
    ("restart n2", &["restart n1"]),
    ("restart n3", &["restart n2"]),
    ("restart n4", &["restart n3"]),
];
/// After each of the first nodes, one of these steps ends, and the next one follows.
const ENDS_MEANWHILE: [(&str, &str); 3] = [
    ("dump n2", "end clean n2"),
    ("restart n2", "begin restart n3"),
    ("upload n3", "end clean n3"),
];
/// These steps end when all nodes are upgraded.
const ENDS_LAST: [&str; 2] = ["dump n4", "restart n3"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Version {
    Released,
    This,
}

impl Version {
    #[track_caller]
    fn program(self) -> PathBuf {
        let released = || std::env::var_os("GOLDEN_RELEASED").expect("run this by make compat");
        match self {
            Self::Released => released().into(),
            Self::This => program(),
        }
    }
}

#[derive(Clone, Copy)]
enum Key {
    Shared,
    None,
}

/// Three servers and a worker, each with a link to its program.
struct Cluster {
    agents: Vec<Agent>,
    home: TempDir,
}

impl Cluster {
    fn found() -> Self {
        Self::found_with(Key::Shared)
    }

    fn found_with(keyed: Key) -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        let key = home.path().join("key");
        make_key(&Version::Released.program(), &key);
        let net = Net::draw();
        let mut cluster = Self { agents: Vec::new(), home };
        for number in 1..=4 {
            let link = cluster.link(number - 1);
            symlink(Version::Released.program(), &link).expect("it is new");
            let agent = Agent::builder().program(link).flag("--snapshot-after", "8192");
            let builder = match keyed {
                Key::Shared => net.node(agent, number, &key),
                Key::None => net.node_without_key(agent, number),
            };
            let expects: &[&str] = if number <= 3 { &["--bootstrap-expect", "3"] } else { &[] };
            cluster.agents.push(builder.args(expects.iter().copied()).launch());
            // A released leader may take 20 seconds to notice a node that came during the founding.
            if number >= 3 {
                for agent in &mut cluster.agents {
                    agent.wait_until_ready_again();
                }
            }
        }
        cluster
    }

    fn link(&self, at: usize) -> PathBuf {
        self.home.path().join(format!("bellwether-{at}"))
    }

    /// Ends the agent and starts the other version in its place. Its launcher stays, with its jobs.
    fn replace(&mut self, at: usize, version: Version, is_killed: bool) {
        let link = self.link(at);
        let agent = &mut self.agents[at];
        if is_killed {
            agent.kill9();
        } else {
            assert!(agent.stop().success());
        }
        fs::remove_file(&link).expect("it is there");
        symlink(version.program(), &link).expect("it was removed");
        agent.relaunch();
        agent.wait_until_ready_again();
        let runs = fs::read_link(format!("/proc/{}/exe", agent.pid())).expect("it runs");
        assert_eq!(runs, version.program().canonicalize().expect("it is there"));
    }

    /// Makes the server lead.
    fn transfer_to(&self, at: usize) {
        make_leader(&self.agents[at], at + 1);
    }
}

/// Changes a job, as soon as there is a leader.
fn change(client: &Client, job: &Job, note: &str) {
    let path = format!("/v1/jobs/{}", job.name);
    wait_until(AGAIN_WITHIN, "the job is changed", || {
        let reply = client.patch(&path, json!({"note": note}));
        (reply.status == 201).then_some(())
    });
    assert_eq!(client.get(&path).expect(200).json()["note"], note);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_rolling_upgrade_with_a_way_back_makes_each_run_step_and_call_once() {
    use Version::{Released, This};
    let steps = [
        (0, This),
        (3, This),
        (1, This),
        (0, Released),
        (3, Released),
        (0, This),
        (2, This),
        (3, This),
    ];
    check_rolling(Cluster::found(), &steps);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_rolling_upgrade_without_a_key_makes_each_run_step_and_call_once() {
    check_rolling(Cluster::found_with(Key::None), &[0, 3, 1, 2].map(|at| (at, Version::This)));
}

/// Replaces the program of one node in each step, and then lets each server lead. Meanwhile jobs
/// are due at every second, one runs on each node, a chain and a roll are open, and callbacks wait
/// for their time or a retry.
fn check_rolling(mut cluster: Cluster, steps: &[(usize, Version)]) {
    let home = cluster.home.path().to_owned();
    let every_second = (0..JOBS).map(|number| every_second(number, &home));
    let jobs: Vec<Job> = every_second.chain([by_hand(&home)]).collect();
    for (number, job) in jobs.iter().enumerate() {
        cluster.agents[number % 3].post("/v1/jobs", &job.definition).expect(201);
    }
    let names = jobs.iter().map(|job| job.name.clone()).collect();
    let first = &cluster.agents[0];
    let mut observer = Observer::start(first.unix(), names, first.data_dir());
    let long = start_long_runs(first, &home);
    let mut witness = start_chain_and_roll(first);
    let mut patient = Reminder::new("patient", 0, 1);
    patient.job["retry_backoff"] = "5m".into();
    patient.order(first);
    patient.wait_for_a_call();
    let mut reminders = Vec::new();
    for (step, &(at, version)) in steps.iter().enumerate() {
        for (delay_s, refusals) in [(0, 1), (1, 0), (2, 0), (3, 1)] {
            let reminder = Reminder::new(&format!("call-{step}-{delay_s}"), delay_s, refusals);
            reminder.order(&cluster.agents[step % 3]);
            reminders.push(reminder);
        }
        cluster.replace(at, version, step % 2 == 1);
        if let Some((held, next)) = ENDS_MEANWHILE.get(step) {
            witness.release(held);
            witness.wait_for(next);
        }
        for leader in 0..3 {
            cluster.transfer_to(leader);
            for (server, agent) in cluster.agents[..3].iter().enumerate() {
                let note = format!("{step} {leader} {server}");
                change(&agent.unix(), &jobs[server % JOBS], &note);
            }
            pass(Duration::from_millis(1_100));
        }
    }
    let server = &cluster.agents[1];
    // Its retry has waited throughout.
    server.post("/v1/jobs/patient/rerun", "").expect(200);
    for reminder in reminders.iter().chain([&patient]) {
        reminder.check_delivered(server);
    }
    fs::write(home.join("go"), "").expect("it is ours");
    for held in ENDS_LAST {
        witness.release(held);
    }
    let unix = server.unix();
    for job in &jobs {
        let shown = unix.post(&format!("/v1/jobs/{}/disable", job.name), "").json();
        assert_eq!(shown["disabled"], true, "{shown}");
    }
    witness.check(&[""], &STEPS, || {
        wait_until(AGAIN_WITHIN, "every run has ended", || (!is_busy(&unix)).then_some(()));
    });
    let seen = observer.stop();
    audit(&unix, &jobs, &seen, Losses::None);
    for witness in long {
        assert_eq!(fs::read_to_string(witness).expect("it was written"), "begun\nended\n");
    }
    assert_eq!(server.get("/v1/jobs/long").json()["success_count"], 4);
}

/// Starts [`STEPS`], and waits until all hosts have come as far as they can.
fn start_chain_and_roll(server: &Agent) -> Witness {
    let witness = Witness::new("");
    let held = [&ENDS_MEANWHILE.map(|(step, _)| step)[..], &ENDS_LAST].concat();
    for step in held {
        witness.hold(step);
    }
    for mut job in [
        json!({"name": "dump", "schedule": "@manually", "run_on": "all"}),
        json!({"name": "upload", "parent_job": "dump", "run_on": "parent"}),
        json!({"name": "clean", "parent_job": "upload", "run_on": "parent", "parent_on": "always"}),
        json!({"name": "report", "parent_job": "upload", "run_on": "any", "tags": {"node": "n1"}}),
        json!({"name": "restart", "schedule": "@manually", "rolling": 1}),
    ] {
        job["command"] = witness.program().into();
        server.post("/v1/jobs", job).expect(201);
    }
    for name in ["dump", "restart"] {
        server.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    for step in ["clean n1", "dump n2", "upload n3", "dump n4", "restart n2"] {
        witness.wait_for(&format!("begin {step}"));
    }
    witness
}

/// Starts a run on each node that lasts until `home` has the file `go`. Returns their witnesses.
fn start_long_runs(server: &Agent, home: &Path) -> [PathBuf; 4] {
    let command = "echo begun >>$BELLWETHER_NODE_NAME; until [ -e go ]; do sleep 0.5; done; \
        echo ended >>$BELLWETHER_NODE_NAME";
    run(server, "long", &json!({"run_on": "all", "cwd": home, "shell": true, "command": command}));
    let witnesses = ["n1", "n2", "n3", "n4"].map(|node| home.join(node));
    wait_until(DEADLINE, "all have begun", || witnesses.iter().all(|it| it.exists()).then_some(()));
    witnesses
}

/// No two versions run at once here, so `make compat` does this for the earlier releases too.
#[test]
#[ignore = "needs the released program: make compat"]
fn an_upgrade_of_a_single_node_neither_repeats_nor_raises_alerts() {
    // Before 0.4.0, the messages were others than `Alerts` expects.
    if !selected().iter().any(|it| it.schema >= FIFTH.schema) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory can be made");
    let link = home.path().join("bellwether");
    symlink(Version::Released.program(), &link).expect("it is new");
    let mut agent = Agent::builder().program(&link).start();
    let mut alerts = Alerts::raise(&agent);
    assert!(agent.stop().success());
    // Not each released launcher can upgrade itself.
    agent.kill9_launcher();
    fs::remove_file(&link).and_then(|()| symlink(program(), &link)).expect("it is ours");
    agent.restart();
    alerts.check(&agent);
    alerts.end(&agent);
    agent.restart();
    alerts.check_ended(&agent);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_rolling_upgrade_neither_repeats_nor_raises_alerts() {
    let mut cluster = Cluster::found();
    cluster.transfer_to(0);
    let mut alerts = Alerts::raise(&cluster.agents[0]);
    for at in 0..2 {
        cluster.replace(at, Version::This, false);
        for leader in [at, 2, at] {
            cluster.transfer_to(leader);
            alerts.check(&cluster.agents[leader]);
            cluster.agents[at].wait_until_ready_again();
            let agent = &cluster.agents[at];
            agent.post("/v1/jobs/by-hand/ack?dry-run", json!({"reason": "x"})).expect(200);
        }
    }
    cluster.replace(2, Version::This, false);
    cluster.transfer_to(2);
    alerts.check(&cluster.agents[2]);
    alerts.end(&cluster.agents[2]);
    cluster.transfer_to(0);
    alerts.check_ended(&cluster.agents[0]);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_restore_a_dry_run_and_a_condition_are_passed_on_to_a_leader_of_the_other_version() {
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    let job = r#"[{"name": "job", "schedule": "@manually", "timezone": "UTC", "command": "true"}]"#;
    // Which server leads, and which one gets the requests.
    for (leader, at) in [(2, 0), (0, 2)] {
        cluster.transfer_to(leader);
        let client = cluster.agents[at].unix();
        wait_until(AGAIN_WITHIN, "it knows the leader", || {
            let reply = client.get("/v1/leader");
            let name = format!("n{}", leader + 1);
            (reply.status == 200 && reply.json()["Name"] == name.as_str()).then_some(())
        });
        client.post("/v1/restore", job).expect(200);
        client.delete("/v1/jobs/job?dry-run", "").expect(200);
        client.post("/v1/jobs/job/disable?if_seen=another", "").expect(412);
        let deleted = cluster.agents[leader].delete("/v1/jobs/job", "").expect(200).json();
        assert_eq!(deleted["disabled"], false);
    }
}

/// A released version may not read what this one keeps of the past. To go back, restore a backup.
#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_version_takes_a_backup_of_this_one() {
    let run = |client: &Client, count: u64| {
        client.post("/v1/jobs/job/run", "").expect(200);
        wait_until(DEADLINE, "the run has ended", || {
            let job = client.get("/v1/jobs/job").expect(200).json();
            (job["success_count"] == count).then_some(())
        });
    };
    let mut agent = Agent::builder().program(Version::This.program()).start();
    let job = json!({"name": "job", "schedule": "@manually", "timezone": "UTC",
        "command": "echo one"});
    agent.post("/v1/jobs", job).expect(201);
    for number in 0..20 {
        let job = json!({"name": format!("other-{number}"), "schedule": "@at 2222-02-22T00:00:00Z",
            "timezone": "UTC", "command": "true", "note": "n".repeat(1_000)});
        agent.post("/v1/jobs", job).expect(201);
    }
    run(&agent.unix(), 1);
    let backup = agent.get("/v1/backup").expect(200).text();
    let jobs = agent.get("/v1/jobs").expect(200).json();
    assert!(agent.stop().success());
    let released = Agent::builder().program(Version::Released.program()).start();
    released.post("/v1/restore", &backup).expect(200);
    let restored = released.get("/v1/jobs").expect(200).json();
    let restored = restored.as_array().expect("an array");
    assert_eq!(restored.len(), 21);
    // The released version shows fewer keys.
    for (job, before) in restored.iter().zip(jobs.as_array().expect("an array")) {
        for (key, value) in job.as_object().expect("a job") {
            let is_restored = key != "version" && key != "recent";
            assert!(!is_restored || before[key] == *value, "{key}: {job} {before}");
        }
    }
    run(&released.unix(), 2);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_command_line_works_with_this_agent() {
    let agent = Agent::builder().program(program()).flag("--node-name", "golden").start();
    // Each command line with its exit code and a part of its output.
    for (line, exit_code, part) in [
        ("add greet @manually --lock disk -- echo hello", 0, "greet"),
        ("add fails @manually -- false", 0, "fails"),
        ("run greet -f", 0, "hello\n"),
        ("run fails -f", 1, ""),
        ("jobs -o name", 0, "fails\ngreet\n"),
        ("jobs", 0, "greet"),
        ("runs greet", 0, "succeeded"),
        ("output greet", 0, "hello\n"),
        ("status", 0, "fails"),
        ("nodes", 0, "golden"),
        ("whoami", 0, "admin"),
        ("job disable greet --for 1h", 0, "greet"),
        ("job show greet", 0, "disabled"),
        ("job enable greet", 0, "greet"),
        (r#"api PATCH /v1/jobs/greet -d {"command":"false"}"#, 0, "greet"),
        ("job history greet", 0, "command"),
        ("job rollback greet", 0, "greet"),
        ("silence fails --for 1h", 0, "fails"),
        ("unsilence fails", 0, "fails"),
        ("audit --job greet", 0, "create"),
        ("audit verify", 0, "changes"),
        ("backup jobs.backup", 0, ""),
        ("job delete greet", 0, "greet"),
        ("job show greet", 1, "greet"),
        ("restore jobs.backup --dry-run", 0, "created"),
        ("restore jobs.backup", 0, "created"),
        ("run greet -f", 0, "hello\n"),
    ] {
        let mut command = isolated(Version::Released.program());
        command.args(line.split(' ')).current_dir(agent.home());
        command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        let output = command.output().expect("it can be started");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert_eq!(output.status.code(), Some(exit_code), "{line}: {said}");
        assert!(said.contains(part), "{line}: {said}");
    }
}

/// Creates a job with these keys, and starts a run.
#[track_caller]
fn run(agent: &Agent, name: &str, keys: &Value) {
    let mut job = json!({"name": name, "schedule": "@manually", "timezone": "UTC"});
    job.as_object_mut().expect("an object").extend(keys.as_object().expect("one").clone());
    agent.post("/v1/jobs", job).expect(201);
    agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
}

/// Waits until the newest run of the job has ended, and returns it.
#[track_caller]
fn end(agent: &Agent, name: &str) -> Value {
    wait_until(DEADLINE, "the run has ended", || {
        let runs = agent.get(&format!("/v1/jobs/{name}/executions")).expect(200).json();
        let has_ended = runs[0]["state"] == "succeeded" || runs[0]["state"] == "failed";
        has_ended.then(|| runs[0].clone())
    })
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_run_of_the_released_launcher_outlives_an_upgrade() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let link = home.path().join("bellwether");
    let go = home.path().join("go");
    symlink(Version::Released.program(), &link).expect("it is new");
    let mut agent = Agent::builder().program(&link).start();
    let wait = format!("echo a; until [ -e '{}' ]; do sleep 0.05; done; echo b", go.display());
    run(&agent, "long", &json!({"shell": true, "command": wait}));
    wait_until(DEADLINE, "it runs", || {
        (agent.get("/v1/busy").json()[0]["state"] == "running").then_some(())
    });
    let launcher = agent.launcher_pid();
    fs::remove_file(&link).and_then(|()| symlink(program(), &link)).expect("it is ours");
    agent.restart();
    let wanted = program().with_file_name("bellwether-launcher");
    let wanted = wanted.canonicalize().expect("it is there");
    wait_until(DEADLINE, "the launcher runs the new program", || {
        (fs::read_link(format!("/proc/{launcher}/exe")).ok()? == wanted).then_some(())
    });
    run(&agent, "first", &json!({"command": "cat", "payload": "x"}));
    assert_eq!(end(&agent, "first")["output"], "x");
    assert_eq!(agent.launcher_pid(), launcher);
    fs::write(&go, "").expect("it is ours");
    let long = end(&agent, "long");
    assert_eq!([&long["state"], &long["output"]], ["succeeded", "a\nb\n"]);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_launcher_sends_the_requests_of_this_agent() {
    let mut old = Agent::builder().program(Version::Released.program()).start();
    run(&old, "long", &json!({"command": "sleep 600"}));
    wait_until(DEADLINE, "it runs", || {
        (old.get("/v1/busy").json()[0]["state"] == "running").then_some(())
    });
    old.stop();
    // A launcher upgrades itself to the program of its agent, unless that file is gone.
    let deleted = r#"cp "$1" new && exec 9<new && rm new && shift && exec /proc/self/fd/9 "$@""#;
    let receivers = Receivers::start();
    let flags = receivers.flags().chain(["--own-launcher=false"]);
    let agent = Agent::builder().through(deleted).data_dir(old.data_dir()).args(flags).start();
    receivers.check(&agent, "bellwether/");
}

#[test]
#[ignore = "needs the released program: make compat"]
fn open_calls_outlast_an_upgrade_and_a_downgrade_of_their_node() {
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    cluster.transfer_to(0);
    let keys = json!({"tags": {"node": "n4"}});
    let mut calls = OpenCalls::new();
    calls.open(&cluster.agents[0], "released", &keys);
    let upgraded = "the launcher is upgraded";
    let log = cluster.agents[3].data_dir().join("launcher.log");
    let count = || fs::read_to_string(&log).unwrap_or_default().matches(upgraded).count();
    // Each program that takes over starts a caller, while the earlier ones finish their calls.
    for (name, version, callers) in
        [("upgraded", Version::This, 2), ("downgraded", Version::Released, 3)]
    {
        let before = count();
        cluster.replace(3, version, false);
        wait_until(DEADLINE, upgraded, || (count() > before).then_some(()));
        calls.open(&cluster.agents[0], name, &keys);
        assert_eq!(processes(&cluster.agents[3], "job-caller").len(), callers, "{name}");
    }
    calls.finish(&cluster.agents[0]);
}
