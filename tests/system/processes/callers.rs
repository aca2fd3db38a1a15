//! The resident process that makes the ordinary HTTP calls, and faults while calls are open.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{run_to_end, text, users, wait_for_state, wait_until_alone};
use crate::callbacks::receiver::{OK, Receiver, redirect};
use crate::common::server::read_request;
use crate::common::{Agent, DEADLINE, Pid, alive, raise_descriptors, send, wait_until};

const SECRET: &str = "7d1f-secret-of-a-call";

/// A receiver that responds only when the test says so. Each job calls the path with its name.
pub(crate) struct OpenCalls {
    listener: TcpListener,
    clients: BTreeMap<String, TcpStream>,
}

impl OpenCalls {
    pub(crate) fn new() -> Self {
        raise_descriptors();
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("it is ours");
        bellwether::sys::tcp::queue_up_to(1_024, &listener).expect("it listens");
        Self { listener, clients: BTreeMap::new() }
    }

    /// Runs a job with these further `keys`, and returns the head of its request.
    pub(crate) fn open(&mut self, agent: &Agent, name: &str, keys: &Value) -> String {
        self.order(agent, name, keys);
        self.accept()
    }

    fn order(&self, agent: &Agent, name: &str, keys: &Value) {
        let mut job = json!({"name": name, "schedule": "@manually", "executor": "http",
            "timeout": "10m", "start_deadline": "10m"});
        for (key, value) in keys.as_object().expect("an object") {
            job[key] = value.clone();
        }
        let address = self.listener.local_addr().expect("it listens");
        job["executor_config"]["url"] = format!("http://{address}/{name}").into();
        agent.post("/v1/jobs?runoncreate", job).expect(201);
    }

    fn accept(&mut self) -> String {
        let (client, _) = wait_until(DEADLINE, "a call arrives", || self.listener.accept().ok());
        client.set_read_timeout(Some(DEADLINE)).expect("it is ours");
        let (head, _) = read_request(&client).expect("a request");
        let name = head.split([' ', '/']).nth(2).expect("a path");
        assert!(self.clients.insert(name.into(), client).is_none(), "{name} has arrived twice");
        head
    }

    fn respond(&self, name: &str, text: &str) {
        (&self.clients[name]).write_all(text.as_bytes()).expect("the call is open");
    }

    /// Waits until the connection of the job is closed and its run has `state`.
    #[track_caller]
    fn ended(&mut self, agent: &Agent, name: &str, state: &str) -> Value {
        let mut client = self.clients.remove(name).expect("it has arrived");
        assert_eq!(client.read(&mut [0]).expect("it is closed"), 0);
        wait_for_state(agent, name, state)
    }

    /// Lets the open calls succeed. No further one may have arrived.
    #[track_caller]
    pub(crate) fn finish(&mut self, agent: &Agent) {
        let names = Vec::from_iter(self.clients.keys().cloned());
        for name in &names {
            self.respond(name, OK);
        }
        for name in &names {
            assert_eq!(text(&self.ended(agent, name, "succeeded"), "output"), "ok");
        }
        assert!(self.listener.accept().is_err(), "a call was repeated");
    }
}

/// The processes below `agent` that have this argument.
pub(crate) fn processes(agent: &Agent, argument: &str) -> Vec<Pid> {
    let words = |pid: &Pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    agent.others().into_iter().filter(|pid| words(pid).contains(argument)).collect()
}

#[track_caller]
pub(crate) fn only_caller(agent: &Agent) -> Pid {
    let [caller] = processes(agent, "job-caller")[..] else { panic!("{:?}", agent.others()) };
    caller
}

fn kill(agent: &Agent, job: &str) {
    let run = wait_for_state(agent, job, "running");
    agent.post(&format!("/v1/jobs/{job}/executions/{}/kill", text(&run, "id")), "").expect(200);
}

fn add_secret(agent: &Agent, name: &str, value: &str) {
    let dir = agent.data_dir().join("secrets");
    fs::create_dir_all(&dir).expect("room");
    fs::write(dir.join(name), value).expect("room");
    fs::set_permissions(dir.join(name), Permissions::from_mode(0o600)).expect("it is ours");
}

#[test]
fn a_short_secret_is_masked_and_does_not_change_the_result() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let response = |rest: &str| format!("HTTP/1.1 {rest}");
    let ok = response("200 OK\r\n\r\nok");
    let encoded = response("200 OK\r\nContent-Encoding: utf-8\r\n\r\nok");
    let cut = response("200 OK\r\nContent-Length: 9\r\n\r\nok");
    // Nothing listens at the port of a connection's client.
    let open = TcpListener::bind("127.0.0.1:0").expect("a port");
    let client = TcpStream::connect(open.local_addr().expect("it listens")).expect("it listens");
    let closed = client.local_addr().expect("it is connected");
    let port = closed.port().to_string();
    let none = json!({});
    let follows = json!({"redirects": "true"});
    // A star stands for the mask.
    let rows = [
        ("200", ok.clone(), &none, "succeeded", "ok"),
        ("HTTP", response("200 OK\r\n\r\n<HTTP>"), &none, "succeeded", "<*>"),
        ("ok", ok.clone(), &json!({"expectBody": "ok"}), "succeeded", "*"),
        ("e", ok.clone(), &json!({"expectBody": "match"}), "failed", "does not match the response"),
        ("e", encoded, &none, "succeeded", "curl: (61) Unrecognized content encoding"),
        ("1", response("429 X\r\nRetry-After: 10\r\n\r\n1"), &none, "failed", "*\nRetry-After: 10"),
        ("curl", cut, &none, "failed", "okcurl: (18) "),
        (
            "Location",
            redirect(302, "http://localhost/Location"),
            &json!({"redirects": "false"}),
            "failed",
            "its redirect to http://localhost/* was not followed",
        ),
        (&port, redirect(307, &format!("http://{closed}/")), &follows, "failed", "port *"),
    ];
    for client in ["built-in", "curl"] {
        let agent = Agent::builder().flag("--http-client", client).start();
        for (row, (secret, response, config, state, wanted)) in rows.iter().enumerate() {
            add_secret(&agent, "key", secret);
            let receiver = Receiver::always(response);
            // A job with a secret in a variable has a process of its own.
            for how in ["header:X-Key", "env:KEY"] {
                let name = format!("{row}-{}", &how[..3]);
                let mut job = json!({"name": name, "schedule": "@manually", "executor": "http",
                    "executor_config": config, "secrets": {"key": how}});
                job["executor_config"]["url"] = receiver.url().into();
                agent.post("/v1/jobs", job).expect(201);
                let run = run_to_end(&agent, &name);
                let shown = [text(&run, "output"), text(&run, "reason")].join("\n");
                assert_eq!(text(&run, "state"), *state, "{client} {how} {secret}: {shown}");
                let wanted = wanted.replace('*', "********");
                assert!(shown.contains(&wanted), "{client} {how} {secret}: {shown}");
            }
        }
    }
}

#[test]
fn only_an_unusual_job_has_a_process_of_its_own() {
    let agent = Agent::start();
    add_secret(&agent, "key", "whsec_MDEyMzQ1Njc4OWFiY2RlZg==");
    let mut long = json!({});
    for number in 0..4 {
        add_secret(&agent, &format!("long{number}"), &"x".repeat(40_000));
        long[format!("long{number}")] = format!("header:X-{number}").into();
    }
    let mut calls = OpenCalls::new();
    for (keys, own_processes) in [
        (json!({}), 0),
        (json!({"kill_leftovers": true}), 0),
        (json!({"secrets": {"key": "header:X-Key"}}), 0),
        (json!({"secrets": {"key": "env:WEBHOOK_SIGNING_KEY"}}), 0),
        (json!({"secrets": {"key": "env:OTHER"}}), 1),
        (json!({"secrets": long}), 1),
        (json!({"env": {"BELLWETHER_CALL": "close"}}), 1),
        (json!({"cwd": "/"}), 1),
        (json!({"limits": {"open_files": 64}}), 1),
        (json!({"processors": {"files": {"log_dir": agent.home(), "forward": "true"}}}), 1),
        (json!({"executor_config": {"expectBody": "ok"}}), 1),
        (json!({"executor_config": {"tlsCertificateFile": "/none"}}), 1),
    ] {
        calls.open(&agent, "a", &keys);
        assert_eq!(processes(&agent, "job-request").len(), own_processes, "{keys}");
        calls.finish(&agent);
        let run = wait_for_state(&agent, "a", "succeeded");
        assert!(run["cpu_ms"].is_u64() && run["max_rss_bytes"].as_u64() > Some(1 << 20), "{run}");
        agent.delete("/v1/jobs/a", "").expect(200);
    }
}

/// While the caller is stopped, more orders come than its socket holds.
#[test]
fn a_kill_and_a_timeout_end_one_call_among_300() {
    let agent = Agent::start();
    let mut calls = OpenCalls::new();
    calls.open(&agent, "killed", &json!({"kill_grace": "0s"}));
    let caller = only_caller(&agent);
    send(caller, libc::SIGSTOP).expect("it runs");
    for number in 0..300 {
        calls.order(&agent, &format!("a{number}"), &json!({}));
    }
    send(caller, libc::SIGCONT).expect("it exists");
    for _ in 0..300 {
        calls.accept();
    }
    calls.open(&agent, "late", &json!({"timeout": "3s", "kill_grace": "0s"}));
    kill(&agent, "killed");
    for (name, state) in [("killed", "killed"), ("late", "timed_out")] {
        let run = calls.ended(&agent, name, state);
        assert_eq!([&run["signal"], &run["output_bytes"]], [libc::SIGTERM, 0], "{run}");
    }
    assert_eq!(agent.others(), [caller]);
    calls.finish(&agent);
}

#[test]
fn the_calls_of_a_caller_that_dies_or_hangs_fail_and_are_retried_as_their_jobs_say() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    for (client, signal) in
        [("built-in", libc::SIGKILL), ("curl", libc::SIGKILL), ("built-in", libc::SIGSTOP)]
    {
        let agent = Agent::builder().flag("--http-client", client).start();
        let mut calls = OpenCalls::new();
        for (name, retries) in [("first", 0), ("once", 0), ("again", 1)] {
            calls.open(&agent, name, &json!({"retries": retries, "kill_grace": "1s"}));
        }
        let caller = only_caller(&agent);
        if signal == libc::SIGSTOP {
            send(caller, signal).expect("it runs");
        }
        kill(&agent, "first");
        calls.ended(&agent, "first", "killed");
        if signal == libc::SIGKILL {
            send(caller, signal).expect("it runs");
        }
        for name in ["once", "again"] {
            let run = calls.ended(&agent, name, "failed");
            assert_eq!(run["signal"], libc::SIGKILL);
            assert!(run["output"].to_string().contains("has died or hung"), "{run}");
        }
        assert!(calls.accept().contains("bellwether-attempt: 2"));
        assert_ne!(only_caller(&agent), caller);
        calls.respond("again", OK);
        wait_until(DEADLINE, "the retry has succeeded", || {
            (agent.get("/v1/jobs/again").json()["status"] == "success").then_some(())
        });
        assert!(calls.listener.accept().is_err());
    }
}

#[test]
fn the_calls_of_a_launcher_that_dies_are_lost() {
    let mut agent = Agent::start();
    let mut calls = OpenCalls::new();
    for name in ["a", "b", "c"] {
        calls.open(&agent, name, &json!({"retries": 1}));
        wait_for_state(&agent, name, "running");
    }
    agent.kill9_launcher();
    for name in ["a", "b", "c"] {
        calls.ended(&agent, name, "lost");
    }
    calls.open(&agent, "d", &json!({}));
    calls.finish(&agent);
}

#[test]
fn calls_and_their_masks_outlast_a_restart_of_the_agent_and_reloads_of_the_launcher() {
    let mut agent = Agent::start();
    add_secret(&agent, "key", SECRET);
    let mut calls = OpenCalls::new();
    let head = calls.open(&agent, "secret", &json!({"secrets": {"key": "header:X-Key"}}));
    assert!(head.contains(SECRET), "{head}");
    for name in ["plain", "killed"] {
        assert!(!calls.open(&agent, name, &json!({})).contains(SECRET));
    }
    let old = only_caller(&agent);
    let (start, end) = SECRET.split_at(9);
    let length = SECRET.len();
    calls.respond("secret", &format!("HTTP/1.1 200 X\r\nContent-Length: {length}\r\n\r\n{start}"));
    agent.kill9();
    agent.restart();
    for upgrades in 1..=2 {
        send(agent.launcher_pid(), libc::SIGHUP).expect("it runs");
        wait_until(DEADLINE, "the launcher is upgraded", || {
            let log = fs::read_to_string(agent.data_dir().join("launcher.log")).ok()?;
            (log.matches("the launcher is upgraded").count() == upgrades).then_some(())
        });
        calls.open(&agent, &format!("new{upgrades}"), &json!({}));
        assert_eq!(processes(&agent, "job-caller").len(), 1 + upgrades);
    }
    kill(&agent, "killed");
    calls.ended(&agent, "killed", "killed");
    calls.respond("secret", end);
    assert_eq!(text(&calls.ended(&agent, "secret", "succeeded"), "output"), "********");
    calls.finish(&agent);
    wait_until(DEADLINE, "the old caller has ended", || (!alive(old)).then_some(()));
}

#[test]
fn a_caller_ends_after_30_seconds_without_a_call() {
    let agent = Agent::start();
    let mut calls = OpenCalls::new();
    calls.open(&agent, "a", &json!({}));
    let caller = only_caller(&agent);
    let lifetime = Duration::from_secs(30);
    let busy = Instant::now();
    calls.finish(&agent);
    wait_until(lifetime + DEADLINE, "it has ended", || (!alive(caller)).then_some(()));
    assert!(busy.elapsed() >= lifetime);
    wait_until_alone(&agent);
    calls.open(&agent, "b", &json!({}));
    calls.finish(&agent);
}

#[test]
fn a_caller_has_the_present_rights_of_one_user_and_hides_its_memory() {
    let Some((home, agent)) = users::start(&[]) else { return };
    let mut calls = OpenCalls::new();
    for (name, user) in [("a", ""), ("b", "cronjob"), ("c", "alice")] {
        calls.open(&agent, name, &json!({"run_as_user": user}));
    }
    fs::write(home.path().join("group"), users::GROUP.replace(",alice", "")).expect("room");
    calls.open(&agent, "d", &json!({"run_as_user": "alice"}));
    let mut rights = Vec::new();
    for pid in processes(&agent, "job-caller") {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
        let last = |name| status.lines().find(|it| it.starts_with(name))?.rsplit('\t').next();
        assert_eq!(last("CapPrm:"), Some("0000000000000000"));
        rights.push(["Uid:", "Groups:"].map(|name| last(name).expect(name).trim()).join(": "));
        let env = fs::read_to_string(format!("/proc/{pid}/environ")).expect("root reads it");
        assert!(!env.contains("BELLWETHER") && !env.contains("SECRET"), "{env}");
        let run = users::run_as(&agent, "alice", &format!("cat /proc/{pid}/environ"), &json!({}));
        assert!(text(&run, "output").contains("Permission denied"), "{run}");
    }
    rights.sort();
    assert_eq!(rights, ["6001: 6001", "6002: 6002 6100", "6002: 6002 6100 6101"]);
    calls.finish(&agent);

    // A caller that cannot start leaves the explanation to the process of the request.
    fs::remove_file(home.path().join("bellwether")).expect("it is there");
    calls.order(&agent, "e", &json!({"run_as_user": "bob"}));
    let run = wait_for_state(&agent, "e", "failed");
    assert!(text(&run, "output").contains("cannot execute /"), "{run}");
}

#[test]
fn the_call_of_a_65th_user_has_a_process_of_its_own() {
    let names = Vec::from_iter((0..65).map(|number| format!("u{number}")));
    let prepare = |home: &std::path::Path| {
        let mut passwd = users::PASSWD.to_owned();
        for (name, id) in names.iter().zip(7_000..) {
            passwd += &format!("{name}:x:{id}:{id}::/:/bin/sh\n");
        }
        fs::write(home.join("passwd"), passwd).expect("room");
        let policy = users::POLICY.replace("alice", &names.join(", "));
        fs::write(home.join("policy"), policy).expect("room");
    };
    let Some((_home, agent)) = users::start_with(&[], &prepare) else { return };
    let mut calls = OpenCalls::new();
    for name in &names {
        calls.open(&agent, name, &json!({"run_as_user": name}));
    }
    assert_eq!(["job-caller", "job-request"].map(|it| processes(&agent, it).len()), [64, 1]);
    calls.finish(&agent);
}
