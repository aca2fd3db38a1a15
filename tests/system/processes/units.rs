//! Jobs that start a unit. A thread plays systemd on the system bus, and a script journalctl, so
//! these tests show the launcher's part. `tests/guests/units.sh` has the real systemd.

use super::demands::run_with;
use super::upgrades::{install, make_pipe, release, wait_for_program};
use super::users::{POLICY, start_with};
use super::{executions, text, wait_for_state};
use crate::common::{Agent, DEADLINE, Pid, alive, send, wait_until, write_program};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const IDLE: &str = "Id=a.service,LoadState=loaded,ActiveState=inactive,Job=0 /,Restart=no,\
    RemainAfterExit=0,RefuseManualStart=0,RefuseManualStop=0,InvocationID=,Result=success,\
    ConditionTimestampMonotonic=0,ExecMainCode=0,ExecMainStatus=0,TriggeredBy=a.timer";
const RUNNING: &str = "InvocationID=1,ActiveState=active";
const STOPPED: &str = "ActiveState=inactive,ExecMainCode=2,ExecMainStatus=15";
const EXIT_3: &str = "ActiveState=failed,Result=exit-code,ExecMainCode=1,ExecMainStatus=3";
const STREAMS: &str = "run/systemd/journal/streams";
/// The next launcher starts when the test writes to `again`.
const SETUP: &str = r#"mount --bind run /run && mount --bind bin /usr/local/sbin &&
    { (read -r line <again; exec "$1" launcher --data-dir "$6" --policy policy) & }"#;
/// The cursor is the number of lines that were printed. Like systemd 256 and later, it accepts only
/// one option that says where to begin. Like 252, it fails silently if there is no line. `--sync`
/// waits while the file `hold` exists.
const JOURNALCTL: &str = r#"#!/bin/sh
env >/run/env
[ ! -e /run/broken ] || { echo 'No journal files' >&2; exit 1; }
case $* in
*--sync*)
    touch /run/syncs
    while [ -e /run/hold ]; do sleep 0.05; done
    cat /run/late >>/run/journal
    exit ;;
*_PID=1*) exit ;;
*cursor[=-]*--since* | *--since*cursor[=-]*) echo 'Please specify only one of' >&2; exit 1 ;;
esac
printed=0
for arg; do
    case $arg in
    --after-cursor=*) printed=${arg#*=} ;;
    _STREAM_ID=*) echo "${arg#*=}" >>/run/streams ;;
    esac
done
all=$(wc -l </run/journal)
[ "$all" != 0 ] || exit 1
head -n "$all" /run/journal | tail -n "+$((printed + 1))"
echo "-- cursor: $all"
"#;

/// The state of `a.service`.
#[derive(Default)]
struct Systemd {
    unit: BTreeMap<String, String>,
    /// What `StartUnit` and `StopUnit` change.
    at_start: String,
    at_stop: String,
    is_timer_active: bool,
    is_shutting_down: bool,
    starts: usize,
    stops: usize,
    /// How often the state was read after a start.
    reads: usize,
    /// The connections that hold the unit.
    holders: usize,
}

impl Systemd {
    fn change(&mut self, changes: &str) {
        for (name, value) in changes.split(',').filter_map(|it| it.split_once('=')) {
            self.unit.insert(name.into(), value.into());
        }
        if self.holders == 0 && self.unit["ActiveState"] == "inactive" {
            self.unit.insert("InvocationID".into(), String::new());
        }
    }

    /// The signature and the body of the reply to `call`.
    fn respond(&mut self, call: &str) -> (&str, Vec<u8>) {
        let mut body = vec![0; 8];
        if call.contains("StartUnit") {
            self.starts += 1;
            self.change(&self.at_start.clone());
        } else if call.contains("StopUnit") {
            self.stops += 1;
            self.change(&self.at_stop.clone());
        } else if call.contains("ListUnitsByPatterns") && self.is_timer_active {
            return ("s", b"\x07\0\0\0a.timer\0".to_vec());
        } else if call.contains("GetAll") {
            self.reads += usize::from(self.starts > 0 && call.contains("a_2eservice"));
            let is_active = self.is_timer_active && call.contains("timer")
                || self.is_shutting_down && call.contains("shutdown");
            let state = if is_active { "active" } else { "inactive" };
            let other = [("ActiveState", state), ("Job", "0 /"), ("Unit", "a.service")];
            let other = other.map(|(name, value)| (name.into(), value.into())).into();
            for (name, value) in if call.contains("a_2eservice") { &self.unit } else { &other } {
                body.resize(body.len().next_multiple_of(8), 0);
                put_text(&mut body, name);
                body.extend(b"\x01s\0");
                put_text(&mut body, value);
            }
            let length = body.len() as u32 - 8;
            body[..4].copy_from_slice(&length.to_le_bytes());
        }
        ("a{sv}", body)
    }
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    out.resize(out.len().next_multiple_of(4), 0);
    out.extend((text.len() as u32).to_le_bytes());
    out.extend(text.bytes().chain([0]));
}

/// Responds until the connection ends. Sets `holds` when it has a reference to the unit.
fn serve(mut stream: UnixStream, systemd: &Mutex<Systemd>, holds: &mut bool) -> io::Result<()> {
    stream.read_exact(&mut [0; b"\0AUTH EXTERNAL 30\r\nBEGIN\r\n".len()])?;
    stream.write_all(format!("OK {:032}\r\n", 0).as_bytes())?;
    loop {
        let mut head = [0; 16];
        stream.read_exact(&mut head)?;
        let number = |at: usize| usize::from(u16::from_le_bytes([head[at], head[at + 1]]));
        let mut call = vec![0; number(12).next_multiple_of(8) + number(4)];
        stream.read_exact(&mut call)?;
        let call = String::from_utf8_lossy(&call);
        let mut systemd = systemd.lock().expect("no panic");
        if call.contains("\0Ref\0") {
            *holds = true;
            systemd.holders += 1;
        }
        let (types, body) = systemd.respond(&call);
        let length = [types.len() as u8];
        let fields =
            [b"\x05\x01u\0", &head[8..12], b"\x08\x01g\0", &length, types.as_bytes(), b"\0"];
        let mut fields = fields.concat();
        let numbers = [body.len() as u32, 1, fields.len() as u32].map(u32::to_le_bytes).concat();
        fields.resize(fields.len().next_multiple_of(8), 0);
        stream.write_all(&[b"l\x02\0\x01", &*numbers, &fields, &body].concat())?;
    }
}

struct Node {
    agent: Agent,
    home: TempDir,
    systemd: Arc<Mutex<Systemd>>,
}

impl Node {
    fn start() -> Option<Self> {
        Self::with_flags(&[])
    }

    fn with_flags(flags: &[&str]) -> Option<Self> {
        let systemd = Arc::new(Mutex::new(Systemd::default()));
        let (home, agent) = start_with(flags, &|home| prepare(home, Arc::clone(&systemd)))?;
        let node = Self { agent, home, systemd };
        node.reset("", RUNNING);
        Some(node)
    }

    fn systemd(&self) -> MutexGuard<'_, Systemd> {
        self.systemd.lock().expect("no panic")
    }

    fn reset(&self, before: &str, at_start: &str) {
        self.write("run/journal", "early\n");
        self.write("run/late", "late\n");
        let mut systemd = self.systemd();
        systemd.change(&format!("{IDLE},{before}"));
        systemd.at_start = at_start.into();
        systemd.at_stop = STOPPED.into();
        systemd.starts = 0;
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.home.path().join(file), text).expect("written");
    }

    /// Starts a run of the job `a`, and waits for its first output.
    fn start_run(&self, timeout: &str) {
        let job =
            json!({"name": "a", "schedule": "@manually", "unit": "a.service", "timeout": timeout});
        self.agent.post("/v1/jobs", job).expect(201);
        self.agent.post("/v1/jobs/a/run", "").expect(200);
        let id = text(&wait_for_state(&self.agent, "a", "running"), "id").to_owned();
        wait_until(DEADLINE, "the output is live", || {
            let output = self.agent.get(&format!("/v1/jobs/a/executions/{id}/output")).text();
            (output == "early\n").then_some(())
        });
    }

    fn supervisors(&self) -> Vec<Pid> {
        let line =
            |pid: &Pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        self.agent.others().into_iter().filter(|pid| line(pid).contains("\0job-unit")).collect()
    }

    /// Checks the only run of `a`, and that nothing of it is left.
    #[track_caller]
    fn check_end(&self, state: &str) -> Value {
        let run = wait_for_state(&self.agent, "a", state);
        assert_eq!((executions(&self.agent, "a").len(), self.systemd().starts), (1, 1));
        wait_until(DEADLINE, "nothing is left", || {
            let all = fs::read_dir(self.home.path().join("run")).expect("it exists").flatten();
            let own = all.filter(|it| it.file_name() != "systemd");
            let mut files = own.flat_map(|it| fs::read_dir(it.path())).flatten().flatten();
            (!files.any(|it| it.path().is_dir()) && self.supervisors().is_empty()).then_some(())
        });
        run
    }
}

fn prepare(home: &Path, systemd: Arc<Mutex<Systemd>>) {
    for dir in ["run/dbus", STREAMS, "bin"] {
        fs::create_dir_all(home.join(dir)).expect("a directory");
    }
    let policy = POLICY.replace("alice, root", "alice") + "units = a.service, shop-*\n";
    fs::write(home.join("policy"), policy).expect("written");
    fs::write(home.join("setup"), SETUP).expect("written");
    write_program(&home.join("bin/journalctl"), JOURNALCTL);
    make_pipe(&home.join("again"));
    let listener = UnixListener::bind(home.join("run/dbus/system_bus_socket")).expect("a socket");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let systemd = Arc::clone(&systemd);
            thread::spawn(move || {
                let mut holds = false;
                let _ = serve(stream, &systemd, &mut holds);
                if holds {
                    let mut systemd = systemd.lock().expect("no panic");
                    systemd.holders -= 1;
                    systemd.change("");
                }
            });
        }
    });
}

#[test]
fn a_run_has_the_result_and_the_output_of_its_unit() {
    let Some(node) = Node::start() else { return };
    let failed = format!("InvocationID=1,{EXIT_3}");
    let stopped = format!("InvocationID=1,{STOPPED}");
    let unmet = "ConditionTimestampMonotonic=1,ConditionResult=0";
    for (before, at_start, state, code, output, starts) in [
        ("", "InvocationID=1", "succeeded", json!(0), "early\nlate\n", 1),
        ("", &failed, "failed", json!(3), "late\nbellwether: a.service has failed with", 1),
        ("", &stopped, "failed", json!(null), "a.service was stopped", 1),
        ("", unmet, "skipped", json!(null), "a condition that is false", 1),
        ("", "", "failed", json!(125), "a dependency has failed", 1),
        (RUNNING, "", "skipped", json!(null), "already active", 0),
        ("LoadState=masked", "", "failed", json!(125), "systemctl unmask a.service", 0),
        ("Id=ssh.service", "", "failed", json!(125), "is an alias", 0),
    ] {
        node.reset(before, at_start);
        let run = run_with(&node.agent, &json!({"unit": "a.service"}));
        assert_eq!((text(&run, "state"), &run["exit_code"]), (state, &code), "{run}");
        assert!(text(&run, "output").contains(output), "{run}");
        assert_eq!(node.systemd().starts, starts, "{run}");
    }
    let env = fs::read_to_string(node.home.path().join("run/env")).expect("it has run");
    assert!(!env.contains("BELLWETHER") && !env.contains("SECRET"), "{env}");
    fs::remove_file(node.home.path().join("run/dbus/system_bus_socket")).expect("it exists");
    let run = run_with(&node.agent, &json!({"unit": "a.service"}));
    assert!(text(&run, "output").contains("needs systemd and the system bus"), "{run}");
}

#[test]
fn the_reason_of_a_failure_is_the_result_of_systemd_and_the_status_is_kept() {
    let Some(node) = Node::start() else { return };
    let killed = |result| format!("InvocationID=1,Result={result},ExecMainCode=2,ExecMainStatus=9");
    for (before, at_start, reason, key, status) in [
        ("", killed("oom-kill"), "out of memory", "signal", 9),
        ("", killed("timeout"), "timeout: its unit reached a time limit", "signal", 9),
        ("", killed("signal"), "it was ended by signal 9", "signal", 9),
        ("", format!("InvocationID=1,{STOPPED}"), "it was ended by signal 15", "signal", 15),
        ("", killed("success"), "", "exit_code", 0),
        ("LoadState=not-found", String::new(), "its unit does not exist", "exit_code", 125),
    ] {
        node.reset(before, &at_start);
        let run = run_with(&node.agent, &json!({"unit": "a.service"}));
        let found = run["reason"].as_str().unwrap_or_default();
        assert!(found.starts_with(reason) && found.is_empty() == reason.is_empty(), "{run}");
        assert_eq!(run[key], status, "{run}");
    }
}

#[test]
fn a_failure_of_journalctl_is_reported_once_and_leaves_the_result() {
    let Some(node) = Node::start() else { return };
    node.start_run("1h");
    node.write("run/broken", "");
    node.systemd().change("ActiveState=inactive");
    let wanted = "early\nbellwether: output may be missing: journalctl: No journal files\n";
    assert_eq!(text(&node.check_end("succeeded"), "output"), wanted);

    fs::remove_file(node.home.path().join("run/broken")).expect("it exists");
    node.reset("", "InvocationID=1");
    node.write("run/journal", "");
    node.write("run/late", "");
    let silent = run_with(&node.agent, &json!({"unit": "a.service"}));
    assert_eq!((text(&silent, "state"), &silent["output_bytes"]), ("succeeded", &json!(0)));
}

#[test]
fn the_output_includes_the_streams_of_the_unit_and_no_others() {
    let Some(node) = Node::start() else { return };
    node.start_run("1h");
    let [own, other] = ["a", "b"].map(|digit| digit.repeat(32));
    for (id, unit) in [(&other, "b.service"), (&own, "a.service")] {
        node.write("run/new", &format!("STREAM_ID={id}\nUNIT={unit}\n"));
        let home = node.home.path();
        fs::rename(home.join("run/new"), home.join(STREAMS).join(id)).expect("it is moved");
    }
    let selected = wait_until(DEADLINE, "a stream is selected", || {
        fs::read_to_string(node.home.path().join("run/streams")).ok().filter(|it| !it.is_empty())
    });
    assert!(selected.lines().all(|id| id == own), "{selected}");
}

/// An order is valid for three seconds, and is repeated until the deadline of its run.
#[test]
fn a_unit_starts_once_after_a_stall_of_systemd_but_not_after_its_deadline() {
    for (start_deadline, state, starts) in [("10m", "succeeded", 1), ("3s", "missed", 0)] {
        let Some(node) = Node::start() else { return };
        node.reset("", "InvocationID=1");
        let mut job = json!({"name": "a", "schedule": "@manually", "unit": "a.service"});
        job["start_deadline"] = start_deadline.into();
        node.agent.post("/v1/jobs", job).expect(201);
        // systemd does not respond while the test has this lock.
        let stalled = node.systemd();
        node.agent.post("/v1/jobs/a/run", "").expect(200);
        let end = Instant::now() + Duration::from_secs(7);
        wait_until(2 * DEADLINE, "the order expires", || (Instant::now() > end).then_some(()));
        drop(stalled);
        let run = wait_for_state(&node.agent, "a", state);
        assert!(state == "missed" || text(&run, "output") == "early\nlate\n", "{run}");
        assert_eq!((executions(&node.agent, "a").len(), node.systemd().starts), (1, starts));
    }
}

#[test]
fn a_unit_that_is_stopped_has_failed_although_it_exits_with_a_code_of_success() {
    let Some(node) = Node::start() else { return };
    node.reset("NotifyAccess=none", "InvocationID=1,ActiveState=deactivating");
    let job =
        json!({"name": "a", "schedule": "@manually", "unit": "a.service", "success_codes": "0, 3"});
    node.agent.post("/v1/jobs", job).expect(201);
    node.agent.post("/v1/jobs/a/run", "").expect(200);
    wait_until(DEADLINE, "the state was read", || (node.systemd().reads > 0).then_some(()));
    node.systemd().change("ActiveState=inactive,ExecMainCode=1");
    assert_eq!(node.check_end("failed")["reason"], "its unit was stopped");
}

#[test]
fn a_shutdown_is_named_and_does_not_replace_an_earlier_success() {
    for (has_ended, state, reason) in
        [(true, "succeeded", ""), (false, "killed", "its host was shut down")]
    {
        let Some(node) = Node::start() else { return };
        node.start_run("1h");
        let job = json!({"name": "plain", "schedule": "@manually", "command": "sleep 600"});
        node.agent.post("/v1/jobs", job).expect(201);
        node.agent.post("/v1/jobs/plain/run", "").expect(200);
        wait_for_state(&node.agent, "plain", "running");
        node.write("run/hold", "");
        node.systemd().is_shutting_down = true;
        if has_ended {
            node.systemd().change("ActiveState=inactive,ExecMainCode=1");
            let syncs = node.home.path().join("run/syncs");
            wait_until(DEADLINE, "the supervisor has the result", || syncs.exists().then_some(()));
        }
        send(node.agent.launcher_pid(), libc::SIGTERM).expect("it runs");
        let plain = wait_for_state(&node.agent, "plain", "killed");
        assert_eq!(plain["reason"], "its host was shut down");
        fs::remove_file(node.home.path().join("run/hold")).expect("it exists");
        let run = wait_for_state(&node.agent, "a", state);
        assert_eq!(run["reason"].as_str().unwrap_or_default(), reason);
    }
}

#[test]
fn a_job_is_warned_and_fails_unless_the_policy_lists_its_unit() {
    let check = |agent: &Agent, unit: &str, wanted: &str| {
        let job = json!({"name": "b", "schedule": "@manually", "unit": unit});
        let stored = agent.post("/v1/jobs", job).expect(201).text();
        assert!(stored.contains(wanted), "{stored}");
        let run = run_with(agent, &json!({"unit": unit}));
        assert!(text(&run, "state") == "failed" && text(&run, "output").contains(wanted), "{run}");
    };
    check(&Agent::start(), "a.service", "unit: the launcher of this node has no policy file");
    let Some(node) = Node::start() else { return };
    check(&node.agent, "b.service", "does not list b.service; add it to units in");
    check(&node.agent, "my-shop-a.service", "does not list my-shop-a.service");
    // A policy with an error grants nothing new.
    node.write("policy", &format!("{POLICY}units = b.service, c\n"));
    node.agent.get("/v1/jobs").expect(200);
    let run = run_with(&node.agent, &json!({"unit": "b.service"}));
    assert!(text(&run, "output").contains("while the policy has an error"), "{run}");
    assert_eq!(node.systemd().starts, 0);
}

#[test]
fn a_job_and_its_runs_warn_while_the_timer_of_its_unit_is_active() {
    let dir = tempfile::tempdir().expect("a directory can be made");
    let file = dir.path().join("a.conf");
    fs::write(&file, "[c]\nschedule = @manually\nunit = a.service\n").expect("written");
    for path in [dir.path(), &file] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
    let flags = ["--jobs-dir", dir.path().to_str().expect("a path")];
    let Some(node) = Node::with_flags(&flags) else { return };
    let warning = "a.timer is active and also starts a.service";
    for is_active in [true, false] {
        node.reset("", "InvocationID=1");
        node.systemd().is_timer_active = is_active;
        // The launcher asks again at once when its policy changes.
        node.write("policy", &format!("{POLICY}units = a.service # {is_active}\n"));
        wait_until(DEADLINE, "the warning follows the timer", || {
            let job = json!({"name": "b", "schedule": "@manually", "unit": "a.service"});
            (node.agent.post("/v1/jobs", job).text().contains(warning) == is_active).then_some(())
        });
        let ready = node.agent.unix().get("/ready").text();
        assert_eq!(ready.contains(&format!("a.conf:1: {warning}")), is_active, "{ready}");
        let run = run_with(&node.agent, &json!({"unit": "a.service"}));
        assert_eq!(text(&run, "output").contains(warning), is_active, "{run}");
    }
}

#[test]
fn a_killed_run_stays_open_until_its_unit_has_stopped() {
    let Some(node) = Node::start() else { return };
    node.systemd().at_stop = "ActiveState=deactivating".into();
    node.start_run("1h");
    let other = run_with(&node.agent, &json!({"unit": "a.service"}));
    assert_eq!(text(&other, "state"), "skipped");
    let id = text(&executions(&node.agent, "a")[0], "id").to_owned();
    node.agent.post(&format!("/v1/jobs/a/executions/{id}/kill"), "");
    wait_until(DEADLINE, "it is stopped", || (node.systemd().stops == 1).then_some(()));
    assert!(!super::has_ended(&executions(&node.agent, "a")[0]));
    node.systemd().change(STOPPED);
    assert!(text(&node.check_end("killed"), "output").starts_with("early\nlate\n"));
}

#[test]
fn a_run_goes_on_through_an_upgrade_of_the_launcher() {
    let Some(node) = Node::start() else { return };
    node.start_run("1h");
    let program = node.home.path().join("bellwether-launcher");
    install(&program);
    send(node.agent.launcher_pid(), libc::SIGHUP).expect("it runs");
    wait_for_program(node.agent.launcher_pid(), &program);
    assert_eq!(node.supervisors().len(), 1);
    node.systemd().change(EXIT_3);
    assert_eq!(node.check_end("failed")["exit_code"], 3);
}

#[test]
fn a_run_is_found_again_after_a_crash_of_the_launcher() {
    let done = "ActiveState=inactive";
    for (timeout, kills_supervisor, meanwhile, later, state) in [
        ("1h", false, "", done, "succeeded"),
        ("1h", false, done, "", "succeeded"),
        ("1h", true, "", done, "succeeded"),
        ("1h", true, EXIT_3, "", "failed"),
        ("1h", true, done, "", "lost"),
        ("5s", false, "", "", "timed_out"),
    ] {
        let Some(node) = Node::start() else { return };
        node.start_run(timeout);
        let mut victims = vec![node.agent.launcher_pid()];
        if kills_supervisor {
            victims.extend(node.supervisors());
        }
        for pid in victims {
            send(pid, libc::SIGKILL).expect("it runs");
            wait_until(DEADLINE, "it is gone", || (!alive(pid)).then_some(()));
        }
        node.systemd().change(meanwhile);
        let holders = usize::from(!kills_supervisor && meanwhile.is_empty());
        let is_held_by = |count| (node.systemd().holders == count).then_some(());
        wait_until(DEADLINE, "the old supervisor has noticed", || is_held_by(holders));
        let _pipe = release(&node.home.path().join("again"), 1);
        if !later.is_empty() {
            wait_until(DEADLINE, "the new supervisor holds the unit", || is_held_by(holders + 1));
            node.systemd().change(later);
        }
        let run = node.check_end(state);
        assert!(text(&run, "output").starts_with("early\nlate\n"), "{run}");
        if state == "lost" {
            assert!(text(&run, "reason").starts_with("the result of its unit"), "{run}");
        }
    }
}
