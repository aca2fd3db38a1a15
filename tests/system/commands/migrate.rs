//! `migrate cron` with a real agent. A script takes the place of crontab(1); `make vm-test` uses
//! the real cron.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{check_command, command};
use crate::common::{Agent, DEADLINE, isolated, program, wait_until, write_program};

/// Keeps the crontab in a file. If `kill` exists, it kills its caller after it has stored one.
const CRONTAB_PROGRAM: &str = r#"#!/bin/sh
cd "${0%/*}"
case $1 in
-l) cat table 2>/dev/null || { echo "no crontab for you" >&2; exit 1; } ;;
-) cat >table; if rm kill 2>/dev/null; then kill -9 $PPID; fi ;;
esac
"#;
const CRONTAB: &str = "MAILTO=\"\"\n0 3 1 1 * backup --all\n@reboot start\n#0 4 * * * off\n";

struct Host {
    agent: Agent,
}

impl Host {
    fn new() -> Self {
        let host = Self { agent: Agent::builder().flag("--node-name", "n1").start() };
        write_program(&host.file("crontab"), CRONTAB_PROGRAM);
        host
    }

    fn file(&self, name: &str) -> PathBuf {
        self.agent.home().join(name)
    }

    fn migrate(&self, words: &[&str]) -> Command {
        let mut migrate = command(&self.agent, &["migrate", "cron", "--save-dir"]);
        migrate.arg(self.file("saved")).args(words);
        migrate.env("PATH", format!("{}:/usr/bin:/bin", self.agent.home().display()));
        migrate
    }

    fn table(&self) -> String {
        fs::read_to_string(self.file("table")).expect("a crontab")
    }

    fn jobs(&self) -> Vec<Value> {
        serde_json::from_value(self.agent.unix().get("/v1/jobs").json()).expect("a list")
    }
}

fn own_name() -> String {
    let output = isolated("id").arg("-un").output().expect("it runs");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn the_comparison_names_the_command_that_lets_an_older_job_skip() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let host = Host::new();
    fs::write(host.file("table"), "MAILTO=\"\"\n0 3 1 1 * [ -e '/a b' ] && backup\n")
        .expect("room");
    check_command(&mut host.migrate(&[]), 0, &["Moved 1 line"], &[]);
    let keys = |job: &Value| json!([job["command"], job["skip_codes"]]);
    let moved = host.jobs().remove(0);
    let older = "if [ -e '/a b' ]; then backup; else [ $? = 1 ]; fi";
    let umask = moved["command"].as_str().expect("a text").split('[').next().expect("a start");
    let edit =
        json!({"name": moved["name"], "command": format!("{umask}{older}"), "skip_codes": null});
    host.agent.unix().patch("/v1/jobs", edit).expect(201);
    let said = host.migrate(&["--check"]).output().expect("it runs");
    let warning = String::from_utf8_lossy(&said.stderr);
    assert!(said.status.success(), "{said:?}");
    let (_, words) = warning.split_once("such runs: bellwether ").expect("a remedy");
    let mut shell = isolated("sh");
    shell.args(["-c", &format!("\"$0\" {words}")]).arg(program());
    shell.env("BELLWETHER_ADDR", host.agent.data_dir().join("api.sock"));
    assert!(shell.output().expect("a shell").status.success(), "{words}");
    assert_eq!(keys(&host.jobs()[0]), keys(&moved));
}

#[test]
fn an_interrupted_migration_is_finished_by_its_repetition_and_can_be_undone() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let host = Host::new();
    let user = own_name();
    check_command(&mut host.migrate(&[]), 0, &["There is no line to move from crontab of"], &[]);
    fs::write(host.file("table"), CRONTAB).expect("room");
    let taken = format!("backup.{user}.n1");
    let other = json!({"name": taken, "schedule": "@manually", "command": "true"});
    host.agent.unix().post("/v1/jobs", other).expect(201);
    let before = host.jobs();
    let name = format!("backup-2.{user}.n1");
    let plan = [&format!("2  {name}  0 3 1 1 * backup --all\n"), "would move 1 line from crontab"];
    check_command(&mut host.migrate(&["--dry-run"]), 0, &plan, &["line 3: stays in the crontab"]);
    assert_eq!((&*host.table(), &host.jobs()), (CRONTAB, &before));
    assert!(!host.file("saved").exists());

    fs::write(host.file("kill"), "").expect("room");
    assert_eq!(host.migrate(&[]).output().expect("it starts").status.code(), None);
    assert_eq!(host.jobs()[0]["disabled"], true);
    check_command(&mut host.migrate(&[]), 0, &[&format!("Enabled 1 job ({name})")], &[]);
    let [job, unchanged] = &host.jobs()[..] else { panic!("{:?}", host.jobs()) };
    assert_eq!(*unchanged, before[0]);
    assert_eq!(job["metadata"]["crontab"], format!("n1:user:{user}"));
    let found = ["name", "disabled", "run_as_user", "tags", "command"].map(|key| &job[key]);
    assert_eq!(json!(found), json!([name, false, user, {"node": "n1"}, "backup --all"]));
    let table = host.table();
    let (start, end) = table.split_once("Z ").expect("a marker");
    assert!(start.starts_with(&format!("MAILTO=\"\"\n#bellwether {name} 2")), "{table}");
    let checksum = table.lines().nth(2).expect("a third line");
    assert!(checksum.starts_with("# bellwether does not follow changes"), "{table}");
    let end = end.replace(&format!("{checksum}\n"), "");
    assert_eq!(Some(&*end), CRONTAB.strip_prefix("MAILTO=\"\"\n"));
    let saved = fs::read_dir(host.file("saved")).expect("a directory").flatten();
    assert!(saved.map(|file| fs::read_to_string(file.path()).expect("text")).eq([CRONTAB]));

    for (node, code, wanted) in [("old", 1, "names no node"), ("n1", 0, "The jobs agree with")] {
        let job = json!({"name": name, "tags": {"node": node}}).to_string();
        super::check(&host.agent, &["api", "PATCH", "/v1/jobs", "-d", &job], 0, &[], &[]);
        check_command(&mut host.migrate(&["--check"]), code, &[wanted], &[]);
    }
    let path = format!("/v1/jobs/{name}");
    let zone = host.agent.unix().get(&path).json()["timezone"].clone();
    host.agent.unix().patch(&path, json!({"timezone": "Etc/GMT+11"})).expect(201);
    let except = ["except for what the warnings name"];
    check_command(&mut host.migrate(&["--check"]), 0, &except, &["would now use in timezone;"]);
    host.agent.unix().patch(&path, json!({"timezone": zone})).expect(201);
    for (changed, wanted) in [
        (table.replace("0 3 1 1", "0 4 1 1"), "line 2: runs with its old text"),
        (table.replace("MAILTO=\"\"", "MAILTO=ann"), "line 3: a variable above has changed"),
        (format!("PATH=/opt\n{table}"), "line 4: a variable above has changed"),
        (table.replace(&name, "gone"), "line 2: runs nowhere: the job gone"),
        (CRONTAB.replace("0 3 1 1", "45 3 1 1"), "line 2: runs twice: the job backup-2."),
        (String::new(), "is gone, but the job still runs"),
    ] {
        fs::write(host.file("table"), changed).expect("room");
        check_command(&mut host.migrate(&["--check"]), 1, &[wanted], &[]);
        check_command(&mut host.migrate(&["--dry-run"]), 0, &[], &[wanted]);
    }
    let stays = format!("no crontab has a line for 1 job ({name})");
    check_command(&mut host.migrate(&["--undo"]), 0, &["no line to move back"], &[&stays]);
    let foreign = table.replace(&name, before[0]["name"].as_str().expect("a name"));
    fs::write(host.file("table"), foreign).expect("room");
    check_command(&mut host.migrate(&["--undo"]), 1, &[], &["is not from this crontab"]);
    fs::write(host.file("table"), table).expect("room");
    let done = ["Moved 1 line back", "Deleted 1 job"];
    check_command(&mut host.migrate(&["--undo"]), 0, &done, &["will be lost"]);
    assert_eq!((&*host.table(), &host.jobs()), (CRONTAB, &before));
}

#[test]
fn a_moved_line_that_fails_without_output_alerts_the_recipients_in_the_settings() {
    let agent = Agent::builder().flag("--node-name", "n1");
    let dir = tempfile::tempdir().expect("a directory");
    let told = dir.path().join("told");
    let agent = agent.flag("--notify-command", &format!("touch {}", told.display())).start();
    let host = Host { agent };
    write_program(&host.file("crontab"), CRONTAB_PROGRAM);
    fs::write(host.file("table"), "0 3 1 1 * false\n").expect("room");
    let output = host.migrate(&[]).output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !said.contains("reaches nobody"), "{said}");
    let name = host.jobs()[0]["name"].as_str().expect("a name").to_owned();
    host.agent.unix().post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    wait_until(DEADLINE, "the alert", || told.exists().then_some(()));
}

#[test]
fn a_moved_guard_fails_only_for_a_failure_and_is_still_known_by_its_line() {
    let host = Host::new();
    let rows = [
        ("false-test", "[ -x /nowhere ] && exit 3", 199),
        ("failed", "test -x /bin/sh && exit 1 # at night", 1),
        ("malformed", "[ 1 -lt one ] && true", 2),
        ("negated", "! grep -q root /etc/passwd && exit 3", 199),
        ("true-test", "[ -d / ] && (echo a; echo b) | grep -q b", 0),
    ];
    let mut crontab = String::new();
    for (name, command, _) in rows {
        crontab += &format!("# Name: {name}\n0 3 1 1 * {command}\n");
    }
    crontab += "BELLWETHER_CATCHUP=all\n# Name: wanted\n0 3 1 1 * true\n";
    fs::write(host.file("table"), &crontab).expect("room");
    let output = host.migrate(&[]).output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("nothing is caught up") && !said.contains("exit code is"), "{said}");
    assert!(said.contains("a failure without output reaches nobody"), "{said}");
    let jobs = host.jobs();
    assert_eq!(jobs[rows.len()]["catchup"], "all");
    for (job, (name, _, code)) in jobs.iter().zip(rows) {
        assert_eq!(json!([job["catchup"], job["start_deadline"]]), json!(["skip", "5m"]));
        let name = format!("{name}.{}.n1", own_name());
        super::check(&host.agent, &["run", &name, "-f"], code, &[], &[]);
    }
    check_command(&mut host.migrate(&["--check"]), 0, &["agree"], &[]);
    let moved = host.table();
    fs::write(host.file("table"), &crontab).expect("room");
    check_command(&mut host.migrate(&["--check"]), 1, &["line 4: runs twice"], &[]);
    fs::write(host.file("table"), moved).expect("room");
    check_command(&mut host.migrate(&["--undo"]), 0, &["Moved 6 lines back"], &[]);
    assert_eq!(host.table(), crontab);
}

#[test]
fn a_line_that_a_job_of_the_host_runs_too_is_not_moved() {
    let host = Host::new();
    fs::write(host.file("table"), CRONTAB).expect("room");
    let job = json!({"name": "other", "schedule": "0 3 1 1 *", "command": "backup --all || true",
        "shell": true, "run_as_user": own_name(), "tags": {"node": "n1"}});
    host.agent.unix().post("/v1/jobs", job).expect(201);
    check_command(&mut host.migrate(&[]), 0, &["no line to move"], &["other runs it too"]);
    check_command(&mut host.migrate(&["--check"]), 1, &["line 2: runs twice"], &[]);
}

#[test]
fn a_line_with_another_time_runs_twice_only_beside_a_job_from_a_crontab() {
    let user = own_name();
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("shop");
    fs::write(&file, format!("@daily {user} dump\n")).expect("room");
    for path in [dir.path(), &file] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o700)).expect("it is ours");
    }
    let agent = Agent::builder().flag("--cron-dir", &dir.path().display().to_string());
    let host = Host { agent: agent.flag("--node-name", "n1").start() };
    write_program(&host.file("crontab"), CRONTAB_PROGRAM);
    let job = json!({"name": "other", "schedule": "@daily", "command": "report", "shell": true,
        "run_as_user": user, "tags": {"node": "n1"}, "metadata": {"file": "sales.csv"}});
    host.agent.unix().post("/v1/jobs", job).expect(201);
    wait_until(DEADLINE, "the job of the file", || (host.jobs().len() == 2).then_some(()));
    for (command, code, wanted) in [("dump", 1, "line 1: runs twice"), ("report", 0, "agree")] {
        fs::write(host.file("table"), format!("0 3 1 1 * {command}\n")).expect("room");
        check_command(&mut host.migrate(&["--check"]), code, &[wanted], &[]);
    }
}

#[test]
fn no_line_is_moved_unless_its_job_could_run() {
    let host = Host::new();
    fs::write(host.file("table"), CRONTAB).expect("room");
    for (before, words, code, wanted) in [
        (None, &["--node", "n2"][..], 1, "no line was moved"),
        (None, &["/tmp/crontab"], 2, "is neither /etc/crontab nor a file in /etc/cron.d"),
        (None, &["undo"], 2, "did you mean --undo?"),
        (None, &["--all", "--user", "ann"], 2, "--all"),
        (Some("/v1/members/n1/drain"), &[], 1, "no line was moved"),
        (Some("/v1/members/n1/undrain"), &["--node", "n2"], 1, "no line was moved"),
        (Some("/v1/pause"), &[], 1, "the cluster is paused"),
    ] {
        before.map(|path| host.agent.unix().post(path, "").expect(200));
        check_command(&mut host.migrate(words), code, &[], &[wanted]);
        check_command(host.migrate(words).arg("--dry-run"), code, &[], &[wanted]);
        assert_eq!((&*host.table(), host.jobs().len()), (CRONTAB, 0), "{words:?}");
    }
}

#[test]
fn no_job_is_stored_unless_the_crontab_can_be_saved() {
    let host = Host::new();
    fs::write(host.file("table"), "0 3 1 1 * root backup\n").expect("room");
    fs::write(host.file("saved"), "no directory").expect("room");
    let said =
        ["cannot save crontabs in ", "only lines in /etc/crontab and /etc/cron.d name a user"];
    for words in [&["--dry-run"][..], &[]] {
        check_command(&mut host.migrate(words), 1, &[], &said);
        assert_eq!(host.jobs().len(), 0);
    }
}
