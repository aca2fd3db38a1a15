//! A host loses its data directory, notices that, and comes back from its backup. The guest `lost`
//! of `make vm-test` tries the same with the package.

use super::files::{names_in, succeed};
use crate::common::commands::{command, row_of, wait_for_rows, wait_for_text};
use crate::common::{Agent, DEADLINE, pass, wait_until};
use crate::notify::serve;
use bellwether::cron::civil::format_utc;
use bellwether::sys::clock;
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

/// The directories of the package, below a temporary one.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().expect("a directory"));
        for dir in ["lib", "backups/bellwether", "jobs.d"] {
            fs::create_dir_all(host.path(dir)).expect("room");
        }
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn start(&self) -> Agent {
        let agent = Agent::builder().data_dir(self.path("lib/bellwether"));
        let jobs = self.path("jobs.d").display().to_string();
        agent.flag("--node-name", "n0").flag("--jobs-dir", &jobs).start()
    }

    /// `purge` and its child each add a line to a file of their name, once a second.
    fn write_jobs(&self) {
        let witness =
            |name: &str| format!("shell = true\ncommand = echo >> {}", self.path(name).display());
        let text = format!(
            "[purge]\nschedule = @every 1s\n{}\n[child]\nparent_job = purge\n{}\n\
             [plain]\nschedule = @manually\ncommand = true\n",
            witness("purge"),
            witness("child")
        );
        fs::write(self.path("jobs.d/a.conf"), text).expect("room");
    }

    /// Takes a backup, and returns its path.
    fn back_up(&self, agent: &Agent) -> String {
        let dir = self.path("backups/bellwether");
        let before = names_in(&dir);
        succeed(agent, &format!("backup {}", dir.display()));
        let new = names_in(&dir).into_iter().find(|name| !before.contains(name));
        dir.join(new.expect("a new file")).display().to_string()
    }

    fn lose(&self, mut agent: Agent) {
        agent.stop();
        drop(agent);
        fs::remove_dir_all(self.path("lib/bellwether")).expect("it exists");
    }
}

fn wait_for_problems(agent: &Agent, wanted: &[&str]) {
    wait_until(DEADLINE, &format!("the standing problems are {wanted:?}"), || {
        let summary = agent.unix().get("/v1/summary").expect(200).json();
        let problems = summary["standing_problems"].as_array().cloned().unwrap_or_default();
        (Vec::from_iter(problems.iter().map(|it| &it["kind"])) == wanted).then_some(())
    });
}

/// All that people have decided.
fn decisions(agent: &Agent) -> Value {
    let keys = "name,disabled,disabled_until,disabled_reason,silence,planned_silences";
    let mut pause = agent.unix().get("/v1/pause").expect(200).json();
    pause["since"].take();
    json!([agent.unix().get(&format!("/v1/jobs?fields={keys}")).expect(200).json(), pause])
}

/// Starts a host on which people have made a decision of each kind.
fn with_decisions(host: &Host) -> Agent {
    host.write_jobs();
    let agent = host.start();
    wait_for_text(&agent, "jobs", "plain.n0");
    let tomorrow = format_utc(clock::now().wall + Duration::from_hours(24));
    for words in [
        "add report @manually -- true",
        "job disable purge.n0 --reason audit",
        "job disable child.n0 --for 1h",
        "silence child.n0 --for 2h --reason disks",
        "silence report --for 3h",
        &format!("silence report --from {tomorrow} --for 1h --reason later"),
        "pause --for 4h --skip --reason move",
    ] {
        succeed(&agent, words);
    }
    agent
}

#[test]
fn the_printed_command_brings_back_all_decisions_whenever_the_files_arrive() {
    for (files_come_first, options) in [(true, ""), (false, ""), (true, " --replace --yes")] {
        let host = Host::new();
        let agent = with_decisions(&host);
        let before = decisions(&agent);
        let backup = host.back_up(&agent);
        host.lose(agent);
        if !files_come_first {
            fs::remove_file(host.path("jobs.d/a.conf")).expect("it exists");
        }

        let mut agent = host.start();
        if files_come_first {
            wait_for_text(&agent, "jobs", "plain.n0");
        }
        let restore = format!("restore {backup}");
        wait_for_text(&agent, "status", &format!("\"sudo bellwether {restore}\""));
        host.back_up(&agent);
        let restore = restore + options;
        let empty = decisions(&agent);
        let planned = succeed(&agent, &format!("{restore} --dry-run"));
        assert_eq!(decisions(&agent), empty);
        let said = succeed(&agent, &restore);
        for part in [
            "purge.n0: this brings back the suspension in the backup (without an end: \"audit\")",
            "child.n0: this brings back the silence",
            "report: this brings back the silence",
            "Z: \"later\")",
            "this brings back the pause",
            "= plain.n0",
        ] {
            assert!(said.contains(part) && planned.contains(part), "{part}: {planned}{said}");
        }
        assert_eq!(said.contains("has joined this cluster with its file"), !files_come_first);
        wait_for_problems(&agent, &[]);

        agent.kill9();
        host.write_jobs();
        agent.restart();
        wait_for_text(&agent, "jobs", "plain.n0");
        assert_eq!(decisions(&agent), before, "{restore}, files first: {files_come_first}");
        wait_for_problems(&agent, &[]);
        let _ = fs::remove_file(host.path("purge"));
        succeed(&agent, "unpause");
        pass(Duration::from_secs(3));
        assert!(!host.path("purge").exists(), "the disabled job has run");
        succeed(&agent, "job enable purge.n0");
        wait_until(DEADLINE, "it runs again", || host.path("purge").exists().then_some(()));
    }
}

#[test]
fn a_restore_names_the_decisions_that_it_leaves_alone() {
    let host = Host::new();
    let agent = with_decisions(&host);
    let backup = host.back_up(&agent);
    for words in ["job enable purge.n0 child.n0", "unsilence child.n0 report", "unpause"] {
        succeed(&agent, words);
    }
    let undecided = decisions(&agent);
    let said = succeed(&agent, &format!("restore {backup}"));
    assert_eq!(said.matches(", because the backup is of this cluster").count(), 6, "{said}");
    assert_eq!(decisions(&agent), undecided);

    // The same backup, as if it had been taken years ago.
    let mut old = String::new();
    for line in fs::read_to_string(&backup).expect("the backup").lines() {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        for end in ["/disabled_until", "/pause/until", "/silences/0/until", "/silences/1/until"] {
            if let Some(end) = line.pointer_mut(end).filter(|end| end.is_string()) {
                *end = json!("2020-01-01T00:00:00Z");
            }
        }
        old += &format!("{line}\n");
    }
    fs::write(&backup, old).expect("room");
    host.lose(agent);
    let agent = host.start();
    wait_for_text(&agent, "jobs", "plain.n0");
    let said = succeed(&agent, &format!("restore {backup}"));
    assert_eq!(said.matches("this brings back").count(), 1, "{said}");
    assert!(said.contains("this skips the pause in the backup (until 2020"), "{said}");
    succeed(&agent, "job enable purge.n0");
    assert_eq!(decisions(&agent), undecided);
}

#[test]
fn an_earlier_backup_is_a_problem_until_it_is_acknowledged_or_the_host_was_retired() {
    let host = Host::new();
    let agent = host.start();
    succeed(&agent, "add report @manually -- true");
    let backup = host.back_up(&agent);
    host.lose(agent);
    let mut agent = host.start();
    wait_for_problems(&agent, &["backup_unrestored"]);
    // New jobs do not replace the lost ones.
    succeed(&agent, "add other @manually -- true");
    let ack = format!("ack {backup} --reason unwanted");
    succeed(&agent, &format!("{ack} --dry-run"));
    wait_for_problems(&agent, &["backup_unrestored"]);
    assert!(succeed(&agent, &ack).contains("acknowledged"));
    wait_for_problems(&agent, &[]);
    assert!(succeed(&agent, &ack).contains("nothing to acknowledge"));
    assert!(succeed(&agent, "audit").contains("unwanted"));

    // The mark of a failure shows that the agent has looked at the directories.
    agent.stop();
    fs::write(host.path("lib/bellwether/backup-failed"), "").expect("room");
    agent.restart();
    wait_for_problems(&agent, &["backup_failed"]);
    host.lose(agent);
    fs::write(host.path("backups/bellwether/2100-01-01T000000Z.retired"), "").expect("room");
    let agent = host.start();
    fs::write(host.path("lib/bellwether/backup-failed"), "").expect("room");
    succeed(&agent, "reload --data-dir DIR");
    wait_for_problems(&agent, &["backup_failed"]);
}

#[test]
fn a_missing_backup_stays_a_problem_until_one_is_taken_or_none_is_due() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let host = Host::new();
    let units = host.path("units");
    let script = format!(
        "mount -t tmpfs run /run; mkdir /run/systemd; ln -s {} /run/systemd/system",
        units.display()
    );
    let through =
        format!("unset LD_PRELOAD; exec unshare -m sh -ec '{script}; exec \"$@\"' sh \"$@\"");
    let backups = host.path("backups/bellwether").display().to_string();
    for (unit, addition) in [
        ("timer", None),
        ("service", None),
        ("timer", Some("OnCalendar=\nOnCalendar=Mon 04:10\n")),
        ("service", Some("ExecStart=\nExecStart=bellwether backup /srv/backups\n")),
        ("", None),
    ] {
        fs::create_dir_all(&units).expect("room");
        for kind in ["timer", "service"] {
            let name = format!("bellwether-backup.{kind}");
            let packaged = format!("{}/packaging/systemd/{name}", env!("CARGO_MANIFEST_DIR"));
            let text = fs::read_to_string(packaged).expect("the unit");
            fs::write(units.join(name), text.replace("/var/backups/bellwether", &backups))
                .expect("room");
        }
        let agent = Agent::builder().through(&through).flag("--config", "/dev/null");
        let mut agent = agent.data_dir(host.path("lib/bellwether")).start();
        wait_for_problems(&agent, &[]);
        // An agent leaves this mark after it has waited for the timer, which no test can do.
        agent.stop();
        fs::write(host.path("lib/bellwether/backup-overdue"), "").expect("room");
        agent.restart();
        wait_for_text(&agent, "status", "no daily backup was taken");
        if unit.is_empty() {
            host.back_up(&agent);
        } else {
            let path = units.join(format!("bellwether-backup.{unit}"));
            let text = fs::read_to_string(&path).expect("the unit");
            // An empty unit is masked.
            fs::write(path, addition.map_or(String::new(), |more| text + more)).expect("room");
        }
        succeed(&agent, "reload --data-dir DIR");
        wait_for_problems(&agent, &[]);
        host.lose(agent);
    }
}

#[test]
fn only_a_backup_of_the_lost_cluster_or_of_its_heir_ends_the_problem() {
    let host = Host::new();
    let mut backups = Vec::new();
    for name in ["first", "second"] {
        let agent = host.start();
        succeed(&agent, &format!("add {name} @manually -- true"));
        backups.push(host.back_up(&agent));
        host.lose(agent);
        // The names tell their order only to the second.
        pass(Duration::from_secs(1));
    }
    let agent = host.start();
    let unrelated = json!({"format": "bellwether-backup", "version": 1, "cluster": "7"});
    let unrelated = format!("{unrelated}\n{}\n", json!({"end": "bellwether-backup", "jobs": 0}));
    agent.unix().post("/v1/restore", unrelated).expect(200);
    for backup in backups.iter().rev() {
        wait_for_text(&agent, "status", backup);
        wait_for_problems(&agent, &["backup_unrestored"]);
        succeed(&agent, &format!("restore {backup}"));
    }
    wait_for_problems(&agent, &[]);

    let heir = host.back_up(&agent);
    host.lose(agent);
    let agent = host.start();
    wait_for_text(&agent, "status", &heir);
    succeed(&agent, &format!("restore {heir}"));
    wait_for_problems(&agent, &[]);
}

#[test]
fn the_backup_of_a_single_host_is_restored_under_another_name_without_a_warning() {
    let host = Host::new();
    let agent = host.start();
    succeed(&agent, "add report @manually -- true");
    let backup = host.back_up(&agent);
    let other = Agent::builder().flag("--node-name", "other").start();
    let said = succeed(&other, &format!("restore {backup}"));
    assert!(said.contains("1 created") && !said.contains("servers"), "{said}");
}

#[test]
fn a_thousand_silenced_lines_get_their_silences_when_their_crontab_arrives() {
    let host = Host::new();
    let crontab = host.path("cron.d/many");
    let lines = String::from_iter((0..1_000).map(|it| format!("0 4 1 1 * root true line{it}\n")));
    let start = || {
        let agent = Agent::builder().flag("--node-name", "n0");
        agent.flag("--cron-dir", &host.path("cron.d").display().to_string()).start()
    };
    // Returns the processor time that the agent has taken for it.
    let load = |agent: &Agent| {
        let before = processor_ticks(agent);
        fs::write(&crontab, &lines).expect("room");
        succeed(agent, "reload --data-dir DIR");
        wait_until(6 * DEADLINE, "all lines are jobs", || {
            let jobs = agent.unix().get("/v1/").json()["agent"]["jobs"].take();
            (jobs == "1000").then_some(())
        });
        processor_ticks(agent) - before
    };
    fs::create_dir(host.path("cron.d")).expect("room");
    let lost = start();
    let usual = load(&lost);
    let until = json!([{"since": "2020-01-01T00:00:00Z", "until": "2100-01-01T00:00:00Z"}]);
    let mut backup = String::new();
    for line in lost.unix().get("/v1/backup").expect(200).text().lines() {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        if line["name"].is_string() {
            line["silences"] = until.clone();
        }
        backup += &format!("{line}\n");
    }
    fs::remove_file(&crontab).expect("it exists");
    let agent = start();
    agent.unix().post("/v1/restore", backup).expect(200);
    let taken = load(&agent);
    let jobs = agent.unix().get("/v1/jobs?fields=silence").expect(200).text();
    assert_eq!(jobs.matches("2100-01-01").count(), 1_000);
    assert!(taken < 4 * usual.max(10), "{taken} ticks instead of {usual}");
}

/// The processor time of the agent, in clock ticks.
fn processor_ticks(agent: &Agent) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", agent.pid())).expect("it runs");
    let times = stat.rsplit(") ").next().expect("fields").split(' ').skip(11).take(2);
    times.map(|ticks| ticks.parse::<u64>().expect("a number")).sum()
}

#[test]
fn why_names_the_restore_for_earlier_due_times_and_for_a_job_without_its_file() {
    let host = Host::new();
    let agent = with_decisions(&host);
    succeed(&agent, "add daily --timezone UTC @daily -- true");
    succeed(&agent, "add off --timezone UTC @daily -- true");
    succeed(&agent, "job disable off");
    let mut backup = String::new();
    for line in agent.unix().get("/v1/backup").expect(200).text().lines() {
        let mut line: Value = serde_json::from_str(line).expect("JSON");
        if line["name"].is_string() {
            line["created_at"] = json!("2020-01-01T00:00:00Z");
            line["updated_at"] = json!("2020-02-01T00:00:00Z");
        }
        backup += &format!("{line}\n");
    }
    let agent = Agent::start();
    agent.unix().post("/v1/restore", backup).expect(200);
    let restored = "the job was restored at";
    for (question, wanted) in [
        ("daily 2020-03-01T00:00:00Z", restored),
        ("daily 2020-03-01", restored),
        ("daily 2020-01-15T00:00:00Z", restored),
        ("off 2020-03-01T00:00:00Z", restored),
        ("daily 2019-03-01T00:00:00Z", "exists since 2020"),
        ("daily 2020-03-01T05:00:00Z", "not due"),
        ("purge.n0", "its file had not arrived"),
    ] {
        let (_, said) = command(&agent, &format!("why {question}"));
        let said = Vec::from_iter(said.split_whitespace()).join(" ");
        assert!(said.contains(wanted) && !said.contains("was deleted"), "{question}: {said}");
    }
}

#[test]
fn decisions_beyond_the_limits_are_named_or_refused() {
    let host = Host::new();
    let backup = host.back_up(&with_decisions(&host));
    let text = fs::read_to_string(backup).expect("the backup");
    let line = |part: &str| text.lines().find(|line| line.contains(part)).expect(part);
    let restore = |agent: &Agent, header: &str, jobs: &[String]| {
        let footer = json!({"end": "bellwether-backup", "jobs": jobs.len()});
        agent.unix().post("/v1/restore", format!("{header}\n{}\n{footer}\n", jobs.join("\n")))
    };
    let agent = Agent::start();
    let header = line("\"format\"");
    let report = line("\"name\":\"report\"");
    let long = "x".repeat(5_000);
    let many = format!("\"silences\":[{}", "{},".repeat(16));
    for (header, job, wanted) in [
        (header.replace("move", &long), report.to_owned(), "pause: an author has at most"),
        (header.to_owned(), report.replace("later", &long), "silences: an author has at most"),
        (header.to_owned(), report.replace("\"silences\":[", &many), "silences: at most 17"),
    ] {
        let refusal = restore(&agent, &header, &[job]).expect(400).text();
        assert!(refusal.contains(wanted), "{refusal}");
        assert_eq!(agent.unix().get("/v1/pause").json()["paused"], false);
    }
    let purge = line("\"name\":\"purge.n0\"");
    let jobs = Vec::from_iter((0..1_001).map(|it| purge.replace("purge.n0", &format!("p{it}.n0"))));
    let rows = restore(&agent, header, &jobs).expect(200).text();
    assert_eq!(rows.matches("this brings back the suspension").count(), 1_000);
    assert_eq!(rows.matches("too many jobs wait for their files").count(), 1);
}

#[test]
fn an_acknowledged_failure_stays_acknowledged() {
    let host = Host::new();
    let agent = host.start();
    for name in ["seen", "unseen"] {
        succeed(&agent, &format!("add {name} @manually -- false"));
        assert_eq!(command(&agent, &format!("run -f {name}")).0, Some(1));
    }
    succeed(&agent, "ack seen --reason known");
    let backup = host.back_up(&agent);
    host.lose(agent);
    let agent = host.start();
    succeed(&agent, &format!("restore {backup}"));
    let status = wait_for_rows(&agent, "failing", 1);
    assert!(row_of(&status, "unseen").is_some(), "{status}");
}

#[test]
fn a_restored_failure_alerts_with_its_own_time_unless_it_is_silenced() {
    let (address, requests) = serve();
    let agent = Agent::builder().flag("--timezone", "UTC");
    let agent = agent.flag("--notify-webhook", &format!("http://{address}/")).start();
    let failing = |name: &str| {
        json!({"name": name, "schedule": "@manually", "command": "false", "error_count": 1,
            "status": "failed", "last_error": "2020-02-03T04:05:06Z"})
    };
    let mut silenced = failing("silenced");
    silenced["silences"] =
        json!([{"since": "2020-01-01T00:00:00Z", "until": "2100-01-01T00:00:00Z"}]);
    let header = json!({"format": "bellwether-backup", "version": 1, "cluster": "7"});
    let footer = json!({"end": "bellwether-backup", "jobs": 2});
    let backup = format!("{header}\n{silenced}\n{}\n{footer}\n", failing("heard"));
    agent.unix().post("/v1/restore", backup).expect(200);
    let (_, alert) = requests.recv_timeout(DEADLINE).expect("an alert");
    assert!(alert.contains("heard failed at 2020-02-03 04:05"), "{alert}");
    assert!(!alert.contains("silenced\""), "{alert}");
}
