//! Servers of the released version and of this one in one cluster: upgraded one by one, and back,
//! while jobs are due at every second.
//!
//! `make compat` builds each released version and runs these; `GOLDEN_BASELINE` is its commit, and
//! `GOLDEN_RELEASED` its program.

use super::baselines::{Baseline, selected};
use super::program;
use crate::callbacks::Receivers;
use crate::common::{Agent, Client, DEADLINE, Net, make_key, pass, wait_until};
use crate::notify::incidents::Alerts;
use crate::processes::callers::{OpenCalls, processes};
use crate::processes::programs::check_upgrade_from;
use crate::survival::audit::{Job, Losses, audit};
use crate::survival::jobs::{by_hand, every_second, is_busy};
use crate::survival::observer::{JobVersions, Observer};
use serde_json::{Value, json};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// How long a cluster may take until all follow one leader again.
const AGAIN_WITHIN: Duration = Duration::from_secs(30);
/// Jobs that are due at every second.
const JOBS: usize = 4;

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

/// The released version under test.
fn baseline() -> &'static Baseline {
    let [baseline] = selected()[..] else { panic!("run this by make compat") };
    baseline
}

/// Three servers and a worker, each with a link to its program.
struct Cluster {
    agents: Vec<Agent>,
    home: TempDir,
}

impl Cluster {
    fn found() -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        let key = home.path().join("key");
        make_key(&Version::Released.program(), &key);
        let net = Net::draw();
        let mut cluster = Self { agents: Vec::new(), home };
        for number in 1..=4 {
            let link = cluster.link(number - 1);
            symlink(Version::Released.program(), &link).expect("it is new");
            let agent = Agent::builder().program(link).flag("--snapshot-after", "8192");
            let builder = net.node(agent, number, &key);
            let expects = ["--bootstrap-expect", "3"].into_iter().filter(|_| number <= 3);
            cluster.agents.push(builder.args(expects).launch());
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
        let name = format!("n{}", at + 1);
        let client = self.agents[at].unix();
        wait_until(AGAIN_WITHIN, "it leads", || {
            if client.get("/v1/isleader").status == 200 {
                return Some(());
            }
            let body = json!({"to": name}).to_string();
            let _ = client.try_request("POST", "/v1/voters/transfer", &[], Some(&body));
            None
        });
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
fn servers_of_two_versions_run_each_due_time_once() {
    use Version::{Released, This};
    let mut cluster = Cluster::found();
    let home = cluster.home.path().to_owned();
    let every_second = (0..JOBS).map(|number| every_second(number, &home));
    let jobs: Vec<Job> = every_second.chain([by_hand(&home)]).collect();
    for (number, job) in jobs.iter().enumerate() {
        cluster.agents[number % 3].post("/v1/jobs", &job.definition).expect(201);
    }
    let names = jobs.iter().map(|job| job.name.clone()).collect();
    let first = &cluster.agents[0];
    let job_versions =
        if baseline().has_controls { JobVersions::Shown } else { JobVersions::NotShownByAll };
    let mut observer = Observer::start_with(job_versions, first.unix(), names, first.data_dir());
    // One server stays behind until the end, so that the journal is one that it reads.
    for (step, (at, version)) in
        [(0, This), (3, This), (1, This), (0, Released), (3, Released), (0, This), (2, This)]
            .into_iter()
            .enumerate()
    {
        cluster.replace(at, version, step % 2 == 1);
        for leader in 0..3 {
            cluster.transfer_to(leader);
            for (server, agent) in cluster.agents[..3].iter().enumerate() {
                let note = format!("{step} {leader} {server}");
                change(&agent.unix(), &jobs[server % JOBS], &note);
            }
            pass(Duration::from_millis(1_100));
        }
    }
    let unix = cluster.agents[1].unix();
    for job in &jobs {
        let shown = unix.post(&format!("/v1/jobs/{}/disable", job.name), "").json();
        assert_eq!(shown["disabled"], true, "{shown}");
    }
    wait_until(AGAIN_WITHIN, "every run has ended", || (!is_busy(&unix)).then_some(()));
    let seen = observer.stop();
    audit(&unix, &jobs, &seen, Losses::None);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn only_the_connections_with_a_released_node_have_the_old_handshake() {
    let mut cluster = Cluster::found();
    let wait_for_servers = |cluster: &Cluster, has_old: bool| {
        for server in &cluster.agents[..3] {
            wait_until(AGAIN_WITHIN, "the connections are as wanted", || {
                let metrics = server.get("/metrics").expect(200).text();
                let (_, count) = metrics.split_once("\nbellwether_old_handshake_connections ")?;
                (count.starts_with("0\n") != has_old).then_some(())
            });
        }
    };
    for server in 0..3 {
        cluster.replace(server, Version::This, false);
    }
    wait_for_servers(&cluster, true);
    cluster.agents[3].add_flag("--old-handshake", "refuse");
    cluster.replace(3, Version::This, false);
    wait_for_servers(&cluster, false);
}

/// The last release without incidents.
const BEFORE_INCIDENTS: &str = "f2510e77";

/// Whether the released version sends the messages that [`Alerts`] expects.
fn has_same_alerts() -> bool {
    baseline().has_incidents || baseline().commit == BEFORE_INCIDENTS
}

#[test]
#[ignore = "needs the released program: make compat"]
fn an_upgrade_of_a_single_node_neither_repeats_nor_raises_alerts() {
    if !has_same_alerts() {
        return;
    }
    let home = tempfile::tempdir().expect("a directory can be made");
    let link = home.path().join("bellwether");
    symlink(Version::Released.program(), &link).expect("it is new");
    let mut agent = Agent::builder().program(&link).start();
    let mut alerts = Alerts::raise(&agent);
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
    if !has_same_alerts() {
        return;
    }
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
            let reason = json!({"reason": "x"});
            if baseline().has_incidents {
                agent.post("/v1/jobs/by-hand/ack?dry-run", reason).expect(200);
            } else {
                let refusal = agent.post("/v1/jobs/by-hand/ack", reason).expect(503).text();
                assert!(refusal.contains("upgrade all servers first"), "{refusal}");
            }
        }
    }
    cluster.replace(2, Version::This, false);
    cluster.transfer_to(2);
    alerts.check(&cluster.agents[2]);
    alerts.end(&cluster.agents[2]);
    cluster.transfer_to(0);
    alerts.check_ended(&cluster.agents[0]);
}

/// An older leader would ignore the keys that it does not know.
#[test]
#[ignore = "needs the released program: make compat"]
fn the_files_of_a_node_wait_until_all_servers_know_them() {
    let mut cluster = Cluster::found();
    let dir = tempfile::tempdir().expect("a directory");
    let file =
        OpenOptions::new().create_new(true).write(true).mode(0o600).open(dir.path().join("a.conf"));
    file.and_then(|mut it| it.write_all(b"[a]\nschedule = @daily\ncommand = true\n"))
        .expect("room");
    for at in [3, 0] {
        cluster.agents[at].add_flag("--jobs-dir", dir.path().to_str().expect("a path"));
        cluster.replace(at, Version::This, false);
    }
    for leader in [1, 0] {
        cluster.transfer_to(leader);
        for at in [3, 0] {
            cluster.agents[at].wait_until_ready_again();
            let mut reload = Command::new(program());
            reload.args(["reload", "--data-dir"]).arg(cluster.agents[at].data_dir());
            let reload = reload.output().expect("it runs");
            if baseline().has_job_files {
                assert!(reload.status.success(), "{reload:?}");
                wait_for_job(&cluster, &format!("/v1/jobs/a.n{}", at + 1));
                continue;
            }
            let said = String::from_utf8_lossy(&reload.stderr);
            assert!(said.contains("all servers must first be upgraded"), "{reload:?}");
            assert_eq!(reload.status.code(), Some(1));
        }
    }
    cluster.replace(1, Version::This, false);
    cluster.replace(2, Version::This, false);
    for path in ["/v1/jobs/a.n1", "/v1/jobs/a.n4"] {
        wait_for_job(&cluster, path);
    }
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_name_loses_its_password_when_all_servers_are_upgraded_and_its_job_stays_suspended() {
    if !baseline().has_job_files {
        return;
    }
    let mut cluster = Cluster::found();
    let dir = tempfile::tempdir().expect("a directory");
    let file =
        OpenOptions::new().create_new(true).write(true).mode(0o600).open(dir.path().join("a"));
    let lines = b"0 1 1 1 * root dump.sh --password hush\n0 1 1 1 * root pg_dump shop\n";
    file.and_then(|mut it| it.write_all(lines)).expect("room");
    cluster.agents[3].add_flag("--cron-dir", dir.path().to_str().expect("a path"));
    cluster.replace(3, Version::Released, false);
    // The name, and whether the job is disabled and silenced.
    let jobs = |cluster: &Cluster| {
        let reply = cluster.agents[0].unix().get("/v1/jobs?consistent");
        let list = if reply.status == 200 { reply.json() } else { json!([]) };
        let facts = |job: &Value| {
            let is_held = job["disabled"] == true && job["silence"].is_object();
            (job["name"].as_str().expect("a name").to_owned(), is_held)
        };
        Vec::from_iter(list.as_array().expect("a list").iter().map(facts))
    };
    let two_jobs = |cluster: &Cluster| {
        wait_until(AGAIN_WITHIN, "two jobs", || Some(jobs(cluster)).filter(|it| it.len() == 2))
    };
    for (name, _) in two_jobs(&cluster) {
        let client = cluster.agents[0].unix();
        client.post(&format!("/v1/jobs/{name}/disable"), "").expect(200);
        client.post(&format!("/v1/jobs/{name}/silence"), json!({"for": "1h"})).expect(200);
    }
    let mut wanted = two_jobs(&cluster);
    let (name, is_held) = &wanted[0];
    if baseline().has_safe_names {
        assert!(name.starts_with("dump-") && !name.contains("hush") && *is_held, "{wanted:?}");
    } else {
        assert!(name.starts_with("dump-hush-") && *is_held, "{wanted:?}");
    }
    for at in [3, 0, 1] {
        cluster.replace(at, Version::This, false);
    }
    for leader in [2, 0] {
        cluster.transfer_to(leader);
        let mut reload = Command::new(program());
        reload.args(["reload", "--data-dir"]).arg(cluster.agents[3].data_dir());
        wait_until(AGAIN_WITHIN, "a reload", || {
            reload.output().ok().filter(|it| it.status.success())
        });
        assert_eq!(two_jobs(&cluster), wanted);
    }
    // The leader stays, so the worker does not deliver its files again.
    cluster.replace(2, Version::This, false);
    wanted[0].0 = wanted[0].0.replace("-hush", "");
    wait_until(AGAIN_WITHIN, "the job is renamed", || (jobs(&cluster) == wanted).then_some(()));
}

#[track_caller]
fn wait_for_job(cluster: &Cluster, path: &str) {
    let is_there = || (cluster.agents[0].unix().get(path).status == 200).then_some(());
    wait_until(AGAIN_WITHIN, path, is_there);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn locks_and_suspensions_are_refused_unless_all_servers_know_them() {
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    cluster.replace(1, Version::This, false);
    let client = cluster.agents[0].unix();
    let job = json!({"name": "a", "schedule": "@manually", "timezone": "UTC", "command": "true"});
    let mut locked = job.clone();
    locked["lock"] = "database".into();
    let requests = [
        ("/v1/jobs", locked, 201),
        ("/v1/jobs/a/silence", json!({"for": "1h"}), 200),
        ("/v1/jobs/a/disable", json!({"for": "1h"}), 200),
        ("/v1/jobs/a/rollback", json!({}), 200),
        ("/v1/pause", json!({"for": "1h"}), 200),
    ];
    for leader in [2, 1, 0] {
        cluster.transfer_to(leader);
        let store = || (client.post("/v1/jobs", &job).status == 201).then_some(());
        wait_until(AGAIN_WITHIN, "the job is stored", store);
        if baseline().has_controls {
            check_controls(&client, &requests);
            continue;
        }
        let before = client.get("/v1/jobs/a").json();
        let rerun = ("/v1/jobs/a/rerun?at=12:00", json!({}), 404);
        for (path, body, _) in requests.iter().chain([&rerun]) {
            let refusal = client.post(path, body).expect(503).text();
            assert!(refusal.contains("upgrade all servers first"), "{path}: {refusal}");
        }
        assert_eq!(client.get("/v1/jobs/a").json(), before);
    }
    cluster.replace(2, Version::This, false);
    check_controls(&client, &requests);
}

/// Sends each request until it gets its status. The job `a` has no lock before.
#[track_caller]
fn check_controls(client: &Client, requests: &[(&str, Value, u16)]) {
    for (path, body, status) in requests {
        wait_until(AGAIN_WITHIN, path, || {
            (client.post(path, body).status == *status).then_some(())
        });
    }
    // The rollback has restored the version without the lock.
    assert_eq!(client.get("/v1/jobs/a").json()["lock"], "");
    client.post("/v1/unpause", "").expect(200);
}

/// The first released version does not know the messages with which a restore is passed on.
#[test]
#[ignore = "needs the released program: make compat"]
fn a_false_flag_is_off_although_the_leader_would_take_it_for_on() {
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    cluster.transfer_to(2);
    let client = cluster.agents[0].unix();
    let job =
        json!({"name": "a", "schedule": "@manually", "timezone": "UTC", "command": "sleep 60"});
    let store = || (client.post("/v1/jobs?dry-run=false", &job).status == 201).then_some(());
    wait_until(AGAIN_WITHIN, "the job is stored", store);
    let leader = cluster.agents[2].unix();
    leader.post("/v1/jobs/a/run", "").expect(200);
    let deleted = client.delete("/v1/jobs/a?kill=false&colour", "").expect(200);
    assert_eq!(deleted.header("x-ignored-parameters"), Some("colour"));
    leader.get("/v1/jobs/a").expect(404);
    pass(Duration::from_secs(1));
    assert_eq!(leader.get("/v1/busy").expect(200).json()[0]["job_name"], "a");
}

#[test]
#[ignore = "needs the released program: make compat"]
fn a_restore_is_passed_on_only_to_a_leader_that_can_take_it() {
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    cluster.replace(1, Version::This, false);
    let job = r#"[{"name": "job", "schedule": "@manually", "timezone": "UTC", "command": "true"}]"#;
    let across = baseline().forwarded_restore;
    // Which server leads, which one gets the restore, and the status of the answer.
    for (leader, at, status) in [(2, 0, across), (0, 1, 200), (0, 2, across), (2, 2, 200)] {
        cluster.transfer_to(leader);
        let client = cluster.agents[at].unix();
        wait_until(AGAIN_WITHIN, "it knows the leader", || {
            let reply = client.get("/v1/leader");
            let name = format!("n{}", leader + 1);
            (reply.status == 200 && reply.json()["Name"] == name.as_str()).then_some(())
        });
        let reply = client.post("/v1/restore", job).expect(status);
        let names_it = reply.text().contains(&format!("ask the leader itself, n{}", leader + 1));
        assert_eq!(names_it, status == 503, "{}", reply.text());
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
            let is_restored = !baseline().not_restored.contains(&key.as_str());
            assert!(!is_restored || before[key] == *value, "{key}: {job} {before}");
        }
    }
    run(&released.unix(), 2);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_command_line_works_with_this_agent() {
    let agent = Agent::builder().program(program()).flag("--node-name", "golden").start();
    for &(line, exit_code, part) in baseline().commands {
        let mut command = Command::new(Version::Released.program());
        command.args(line.split(' ')).current_dir(agent.home()).env_clear();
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

/// A launcher that can upgrade does so under its run. Another one refuses what it cannot do, and
/// is replaced when it has no runs.
#[test]
#[ignore = "needs the released program: make compat"]
fn a_run_of_the_released_launcher_outlives_an_upgrade() {
    let upgrades = baseline().upgrades_launcher;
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
    let version = if upgrades { Version::This } else { Version::Released };
    let wanted = version.program().canonicalize().expect("it is there");
    wait_until(DEADLINE, "the launcher runs the expected program", || {
        (fs::read_link(format!("/proc/{launcher}/exe")).ok()? == wanted).then_some(())
    });
    let cat = json!({"command": "cat", "payload": "x"});
    run(&agent, "first", &cat);
    let first = end(&agent, "first");
    assert_eq!(first["output"] == "x", upgrades, "{first}");
    assert_eq!(first["reason"].to_string().contains("older than the agent"), !upgrades, "{first}");
    run(&agent, "plain", &json!({"shell": "/bin/bash", "command": "echo ${BASH_VERSION:+x}"}));
    assert_eq!(end(&agent, "plain")["output"], "x\n");
    assert_eq!(agent.launcher_pid(), launcher);
    fs::write(&go, "").expect("it is ours");
    let long = end(&agent, "long");
    assert_eq!([&long["state"], &long["output"]], ["succeeded", "a\nb\n"]);
    agent.restart();
    run(&agent, "second", &cat);
    assert_eq!(end(&agent, "second")["output"], "x");
    assert!(upgrades || agent.launcher_pid() != launcher);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_launcher_sends_requests_with_the_client_that_it_has() {
    // The first one has no standard input for them.
    if !baseline().upgrades_launcher {
        return;
    }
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
    receivers.check(&agent, baseline().user_agent);
}

#[test]
#[ignore = "needs the released program: make compat"]
fn the_released_launcher_with_a_policy_becomes_the_separate_one() {
    if baseline().upgrades_launcher {
        check_upgrade_from(&Version::Released.program());
    }
}

#[test]
#[ignore = "needs the released program: make compat"]
fn open_calls_outlast_an_upgrade_and_a_downgrade_of_their_node() {
    if !baseline().has_incidents {
        return;
    }
    let mut cluster = Cluster::found();
    cluster.replace(0, Version::This, false);
    cluster.transfer_to(0);
    let keys = json!({"tags": {"node": "n4"}});
    let mut calls = OpenCalls::new();
    calls.open(&cluster.agents[0], "released", &keys);
    let upgraded = "the launcher is upgraded";
    // Each program that takes over starts a caller, while the earlier ones finish their calls.
    let steps = if baseline().has_caller {
        [("upgraded", Version::This, upgraded, 2), ("downgraded", Version::Released, upgraded, 3)]
    } else {
        let refused = "the new program cannot take over";
        [("upgraded", Version::This, upgraded, 1), ("downgraded", Version::Released, refused, 1)]
    };
    let log = cluster.agents[3].data_dir().join("launcher.log");
    let count = |line: &str| fs::read_to_string(&log).unwrap_or_default().matches(line).count();
    for (name, version, line, callers) in steps {
        let before = count(line);
        cluster.replace(3, version, false);
        wait_until(DEADLINE, line, || (count(line) > before).then_some(()));
        calls.open(&cluster.agents[0], name, &keys);
        assert_eq!(processes(&cluster.agents[3], "job-caller").len(), callers, "{name}");
    }
    calls.finish(&cluster.agents[0]);
}
