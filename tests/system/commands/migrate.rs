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
fn a_failed_line_alerts_root_by_default_unless_it_is_silenced_or_was_moved_earlier() {
    let dir = tempfile::tempdir().expect("a directory");
    let mails = dir.path().join("mails");
    let script = format!("#!/bin/sh\n/bin/cat >>'{}'\n", mails.display());
    write_program(&dir.path().join("sendmail"), &script);
    let agent = Agent::builder().flag("--node-name", "n1").flag("--default-notify-mail", "root");
    let agent = agent.env("PATH", &format!("{}:/usr/bin:/bin", dir.path().display()));
    let host = Host { agent: agent.start() };
    write_program(&host.file("crontab"), CRONTAB_PROGRAM);
    let table = "# Name: earlier\n@yearly exit 2\n# Name: idle\n@yearly [ -d /nowhere ] && false\n\
                 # Name: heard\n@yearly false\nMAILTO=\"\"\n# Name: quiet\n@yearly exit 3\n";
    fs::write(host.file("table"), table).expect("room");
    check_command(&mut host.migrate(&[]), 0, &["Moved 4 lines"], &[]);
    let job = |name: &str| format!("{name}.{}.n1", own_name());
    let path = format!("/v1/jobs/{}", job("earlier"));
    let mut earlier = host.agent.unix().get(&path).json();
    earlier["metadata"].as_object_mut().expect("an object").remove("crontab_default_mail");
    host.agent.unix().post("/v1/jobs", earlier).expect(201);
    for (name, code) in [("earlier", 2), ("idle", 199), ("quiet", 3), ("heard", 1)] {
        super::check(&host.agent, &["run", &job(name), "-f"], code, &[], &[]);
    }
    let read = || fs::read_to_string(&mails).ok().filter(|text| text.contains(&job("heard")));
    let text = wait_until(DEADLINE, "the alert", read);
    assert!(text.contains("To: root"), "{text}");
    assert!(["earlier", "idle", "quiet"].iter().all(|it| !text.contains(&job(it))), "{text}");
}

#[test]
fn a_removal_gives_back_the_enabled_lines_of_this_node_and_keeps_their_history() {
    let host = Host::new();
    let line = |name: &str| format!("# Name: {name}\n0 3 1 1 * echo {name}\n");
    let names = ["edited", "elsewhere", "gone", "off", "plain"];
    fs::write(host.file("table"), names.map(line).concat()).expect("room");
    check_command(&mut host.migrate(&[]), 0, &["Moved 5 lines"], &[]);
    let job = |name: &str| format!("{name}.{}.n1", own_name());
    let path = |name: &str| format!("/v1/jobs/{}", job(name));
    let api = host.agent.unix();
    super::check(&host.agent, &["run", &job("plain"), "-f"], 0, &[], &[]);
    api.patch(&path("edited"), json!({"command": "echo other"})).expect(201);
    api.patch(&path("elsewhere"), json!({"tags": {"node": "n2"}})).expect(201);
    api.delete(&path("gone"), "").expect(200);
    api.post(&format!("{}/disable", path("off")), "").expect(200);
    let in_cron = || names.map(|name| host.table().contains(&line(name)));
    let enabled = || host.jobs().iter().map(|job| job["disabled"] == false).collect::<Vec<_>>();
    let rest = [
        format!("runs as it is written, but the job {} was edited", job("edited")),
        format!("stays a comment: the job {} is not only for this node", job("elsewhere")),
        format!("stays a comment: the job {} is gone", job("gone")),
        format!("stays a comment: the job {} is disabled", job("off")),
    ];
    let rest = rest.each_ref().map(String::as_str);

    check_command(&mut host.migrate(&["--uninstall", "--dry-run"]), 0, &["would move 2"], &rest);
    assert_eq!((in_cron(), enabled()), ([false; 5], vec![true, true, false, true]));
    for (out, err) in [(&["Moved 2 lines back"][..], &rest[..]), (&[], &rest[1..])] {
        check_command(&mut host.migrate(&["--uninstall"]), 0, out, err);
        assert_eq!(in_cron(), [true, false, false, false, true]);
        assert_eq!(enabled(), [false, true, false, false]);
    }

    check_command(&mut host.migrate(&[]), 0, &["Moved 2 lines"], &[]);
    assert_eq!((in_cron(), enabled()), ([false; 5], vec![true, true, false, true]));
    assert_eq!(api.get(&path("plain")).json()["success_count"], 1);
}

/// Notes its calls that change something, and knows the timers in the file `timers`.
const SYSTEMCTL_PROGRAM: &str = r#"#!/bin/sh
cd "${0%/*}"
case $* in
list-unit-files*) sed -n 's/^Id=\(.*\)/\1 disabled enabled/p' timers ;;
show*) cat timers ;;
*) echo "${0##*/} $*" >>calls; case $* in enable*broken*) echo refused >&2; exit 1 ;; esac ;;
esac
"#;

#[test]
fn a_removal_starts_the_timers_of_the_enabled_jobs_of_this_node() {
    if !has(&[Need::Root]) {
        return;
    }
    let host = Host::new();
    for program in ["systemctl", "touch"] {
        write_program(&host.file(program), SYSTEMCTL_PROGRAM);
    }
    let rows = [
        ("active", "loaded", "active", json!({}), false),
        ("broken", "loaded", "inactive", json!({}), false),
        ("elsewhere", "loaded", "inactive", json!({"tags": {"node": "n2"}}), false),
        ("manual", "loaded", "inactive", json!({"schedule": "@manually"}), false),
        ("masked", "masked", "inactive", json!({}), true),
        ("none", "not-found", "inactive", json!({}), false),
        ("off", "loaded", "inactive", json!({"disabled": true}), true),
        ("plain", "loaded", "inactive", json!({"tags": {"node": "n1"}}), true),
    ];
    let mut timers = String::new();
    for (name, load, active, keys, _) in &rows {
        let unit = format!("{name}.service");
        let known = if *load == "loaded" { &*unit } else { "" };
        timers +=
            &format!("Id={name}.timer\nUnit={known}\nLoadState={load}\nActiveState={active}\n\n");
        let mut job = json!({"name": name, "schedule": "@yearly", "unit": unit});
        job.as_object_mut().expect("an object").extend(keys.as_object().cloned().expect("keys"));
        host.agent.unix().post("/v1/jobs", job).expect(201);
    }
    fs::write(host.file("timers"), timers).expect("room");
    let rest = [
        "broken.timer: systemctl has failed",
        "nothing will start manual.service",
        "nothing will start none.service",
        "nothing will start off.service",
    ];
    check_command(&mut host.migrate(&["--all", "--uninstall", "--dry-run"]), 0, &[], &rest[1..]);
    assert!(!host.file("calls").exists());
    let mut remote = host.migrate(&["--all", "--uninstall"]);
    remote.env("BELLWETHER_ADDR", format!("http://{}", host.agent.address()));
    check_command(&mut remote, 2, &[], &["--node"]);

    check_command(&mut host.migrate(&["--all", "--uninstall"]), 1, &["plain.timer"], &rest);
    let calls = fs::read_to_string(host.file("calls")).expect("calls");
    let wanted = "touch -- /var/lib/systemd/timers/stamp-broken.timer\n\
                  systemctl enable --now -- broken.timer\n\
                  systemctl disable -- broken.timer\n\
                  touch -- /var/lib/systemd/timers/stamp-masked.timer\n\
                  systemctl unmask -- masked.timer\n\
                  systemctl enable --now -- masked.timer\n\
                  touch -- /var/lib/systemd/timers/stamp-plain.timer\n\
                  systemctl enable --now -- plain.timer\n";
    assert_eq!(calls, wanted);
    let disabled = Vec::from_iter(host.jobs().iter().map(|job| job["disabled"] == true));
    assert_eq!(disabled, rows.map(|row| row.4));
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
