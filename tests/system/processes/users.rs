//! Jobs of several users: a launcher that runs as root beside an agent that does not. Both see a
//! user database of their own, in a mount namespace.

use super::demands::run_with;
use super::upgrades::{install, wait_for_program};
use super::{run_to_end, text};
use crate::common::commands::wait_for_text;
use crate::common::{Agent, DEADLINE, NOBODY, alive, as_user, isolated, send, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

pub(crate) const POLICY: &str =
    "agent-user = nobody\ndefault-user = cronjob\nusers = alice, root\nany-writer = bob\n";
/// `toor` and `twin` are root and the agent's user under other names.
pub(crate) const PASSWD: &str = "\
    root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n\
    cronjob:x:6001:6001::/nonexistent:/bin/false\nalice:x:6002:6002::/var:/bin/bash\n\
    bob:x:6003:6003::/usr:/bin/sh\ntoor:x:0:0::/:/bin/sh\ntwin:x:65534:6001::/:/bin/sh\n";
pub(crate) const GROUP: &str = "\
    root:x:0:\nnogroup:x:65534:\nalice:x:6002:\nbob:x:6003:\ndisk:x:6100:alice\n\
    tape:x:6101:bob,alice\n";

/// Starts the launcher as root, and then the agent as nobody. The policy and the user database are
/// files in the returned directory. `None` without root.
pub(crate) fn start(args: &[&str]) -> Option<(TempDir, Agent)> {
    start_with(args, &|_| {})
}

/// Like [`start`], after `prepare` has changed the files in the directory. The shell that starts
/// the launcher runs the file `setup` first.
pub(crate) fn start_with(args: &[&str], prepare: &dyn Fn(&Path)) -> Option<(TempDir, Agent)> {
    if !has(&[Need::Privileges]) {
        return None;
    }
    let home = tempfile::tempdir().expect("a directory");
    let at = |name: &str| home.path().join(name);
    fs::set_permissions(home.path(), Permissions::from_mode(0o755)).expect("it is ours");
    install(&at("bellwether"));
    install(&at("bellwether-launcher"));
    for (name, text) in [("policy", POLICY), ("passwd", PASSWD), ("group", GROUP)] {
        fs::write(at(name), text).expect("written");
    }
    fs::write(at("nsswitch"), "passwd: files\ngroup: files\n").expect("written");
    fs::write(at("shadow"), "").expect("written");
    fs::write(at("setup"), "").expect("written");
    prepare(home.path());
    // The agent has had a launcher of its own before.
    for name in ["data", "data/spool"] {
        fs::create_dir(at(name)).expect("a directory");
        fs::set_permissions(at(name), Permissions::from_mode(0o700)).expect("it is ours");
        chown(at(name), Some(NOBODY), Some(NOBODY)).expect("root gives it away");
    }
    let through = format!(
        "exec unshare -m sh -c 'cd {} && mount --bind passwd /etc/passwd && \
         mount --bind shadow /etc/shadow && . ./setup && \
         mount --bind nsswitch /etc/nsswitch.conf && export LD_LIBRARY_PATH=$PWD && \
         mount --bind group /etc/group && {{ SECRET=1 CREDENTIALS_DIRECTORY=$PWD/credentials \
         \"$1\" launcher --data-dir \"$6\" --policy policy & }} \
         && until [ -S \"$6/launcher.sock\" ]; do sleep 0.01; done && exec setpriv \
         --reuid {NOBODY} --regid {NOBODY} --clear-groups \"$@\"' sh \"$@\"",
        home.path().display()
    );
    let agent = Agent::builder().program(at("bellwether")).through(&through).data_dir(at("data"));
    let args = ["--own-launcher=false", "--anonymous", "write"].iter().chain(args).copied();
    let agent = agent.args(args).start();
    Some((home, agent))
}

/// Runs a job of `user` with further keys, and returns the run.
#[track_caller]
pub(crate) fn run_as(agent: &Agent, user: &str, command: &str, more: &Value) -> Value {
    let mut keys = json!({"shell": true, "command": command, "run_as_user": user});
    for (key, value) in more.as_object().expect("an object") {
        keys[key] = value.clone();
    }
    run_with(agent, &keys)
}

#[track_caller]
pub(crate) fn output_as(agent: &Agent, user: &str, command: &str) -> String {
    let run = run_as(agent, user, command, &json!({}));
    assert_eq!(text(&run, "state"), "succeeded", "{run}");
    text(&run, "output").to_owned()
}

#[test]
fn each_job_has_exactly_the_rights_and_environment_of_its_user() {
    let Some((_home, agent)) = start(&[]) else { return };
    let show = "id -u; id -g; id -G; pwd; umask; ulimit -n; nice; cat /dev/stdin; echo err > \
                /dev/stderr; ls /proc/self/fd | xargs; env | grep -v ^BELL | sort; \
                grep -E '^(Uid|Gid|Groups|CapEff|CapPrm|CapAmb)' /proc/self/status | tr '\\t' ' '";
    let more = json!({"payload": "in\n", "limits": {"open_files": 64, "nice": 3}});
    let all = fs::read_to_string("/proc/self/status").expect("it is there");
    let all = all.lines().find_map(|line| line.strip_prefix("CapEff:\t")).expect("root has some");
    let none = "0000000000000000";
    for (user, name, uid, groups, home, at, rights) in [
        ("", "cronjob", 6001, "6001", "/nonexistent", "/run/bellwether-empty", none),
        ("alice", "alice", 6002, "6002 6100 6101", "/var", "/var", none),
        ("root", "root", 0, "0", "/root", "/root", all),
    ] {
        let run = run_as(&agent, user, show, &more);
        let ids = vec![uid.to_string(); 4].join(" ");
        let ambient = none;
        let wanted = format!(
            "{uid}\n{uid}\n{groups}\n{at}\n0022\n64\n3\nin\nerr\n0 1 2 3\n\
             ENV_JOB_NAME=x\nHOME={home}\nLANG=C.UTF-8\nLOGNAME={name}\n\
             PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nPWD={at}\n\
             SHELL=/bin/sh\nUSER={name}\nUid: {ids}\nGid: {ids}\nGroups: {groups} \n\
             CapPrm: {rights}\nCapEff: {rights}\nCapAmb: {ambient}\n"
        );
        assert_eq!(text(&run, "output"), wanted, "{run}");
        let stat = output_as(&agent, user, "cat /proc/$$/stat");
        // The fields are: process, name, state, parent, group, session, terminal.
        let fields: Vec<&str> = stat.split(' ').collect();
        assert_eq!((fields[4], fields[5], fields[6]), (fields[0], fields[0], "0"), "{stat}");
    }
    // The launcher may end a process of another user.
    let run = run_as(&agent, "alice", "sleep 600", &json!({"timeout": "1s"}));
    assert_eq!(text(&run, "state"), "timed_out");
}

#[test]
fn the_spool_belongs_to_root_and_the_agent_reads_it() {
    let Some((_home, agent)) = start(&[]) else { return };
    let job = json!({"name": "loud", "schedule": "@manually", "shell": true,
        "command": "head -c 100000 /dev/zero | tr '\\0' x"});
    agent.post("/v1/jobs", job).expect(201);
    let run = run_to_end(&agent, "loud");
    let path = format!("/v1/jobs/loud/executions/{}/output", text(&run, "id"));
    assert_eq!(agent.get(&path).expect(200).text(), "x".repeat(100_000));
    let spool = agent.data_dir().join("spool");
    let file = fs::read_dir(&spool).expect("a spool").flatten().next().expect("a file").path();
    for (path, mode) in [(spool, 0o750), (file, 0o640)] {
        let found = fs::metadata(&path).expect("it is there");
        let found = (found.uid(), found.gid(), found.mode() & 0o7777);
        assert_eq!(found, (0, NOBODY, mode), "{}", path.display());
    }
}

/// Neither the agent nor root writes into a folder that a job names.
#[test]
fn a_file_with_output_is_written_by_the_user_of_the_job() {
    let Some((home, agent)) = start(&[]) else { return };
    let open = home.path().join("open");
    let closed = home.path().join("closed");
    for (folder, mode) in [(&open, 0o777), (&closed, 0o755)] {
        fs::create_dir(folder).expect("a folder");
        fs::set_permissions(folder, Permissions::from_mode(mode)).expect("it is ours");
    }
    for (user, uid) in [("alice", 6002), ("", 6001)] {
        for folder in [&open, &closed] {
            let more = json!({"processors": {"files": {"log_dir": folder}}});
            let run = run_as(&agent, user, "echo here", &more);
            assert_eq!(text(&run, "state"), "succeeded", "{run}");
            let file = folder.join(format!("{}.log", text(&run, "id")));
            if folder == &open {
                assert_eq!(fs::read_to_string(&file).expect("a text"), "here\n");
                let found = fs::metadata(&file).expect("it is there");
                assert_eq!((found.uid(), found.mode() & 0o7777), (uid, 0o644));
            } else {
                assert!(text(&run, "output").contains("Permission denied"), "{run}");
            }
        }
    }
    assert_eq!(fs::read_dir(&closed).expect("a folder").count(), 0);
}

/// The launcher is reloaded. Its agent can't choose the folder.
#[test]
fn a_policy_can_name_another_folder_for_output() {
    let Some((home, agent)) = start(&[]) else { return };
    let folder = home.path().join("output");
    let of_agent = home.path().join("of-agent");
    fs::create_dir(&of_agent).expect("a directory");
    symlink(&of_agent, agent.data_dir().join("spool-dir")).expect("a link");
    let loud = "head -c 100000 /dev/zero | tr '\\0' x";
    let check = |name: &str| {
        let job = json!({"name": name, "schedule": "@manually", "shell": true, "command": loud});
        agent.post("/v1/jobs", job).expect(201);
        let run = run_to_end(&agent, name);
        let path = format!("/v1/jobs/{name}/executions/{}/output", text(&run, "id"));
        assert_eq!(agent.get(&path).expect(200).text(), "x".repeat(100_000));
    };
    check("before");
    let more = format!("{POLICY}spool-dir = {}\n", folder.display());
    fs::write(home.path().join("policy"), more).expect("written");
    send(agent.launcher_pid(), libc::SIGHUP).expect("it runs");
    wait_until(DEADLINE, "the folder is made", || folder.exists().then_some(()));
    check("after");
    let found = fs::metadata(&folder).expect("it is there");
    assert_eq!((found.uid(), found.gid(), found.mode() & 0o7777), (0, NOBODY, 0o750));
    for (place, count) in [(&folder, 1), (&agent.data_dir().join("spool"), 1), (&of_agent, 0)] {
        assert_eq!(fs::read_dir(place).expect("a folder").count(), count, "{}", place.display());
    }
}

#[test]
fn a_job_gets_only_a_user_that_the_policy_names() {
    let Some((_home, agent)) = start(&[]) else { return };
    for user in ["nobody", "toor", "twin", "0", "-1", "4294967295", "..", "Alice"] {
        let run = run_as(&agent, user, "id", &json!({}));
        assert_eq!(text(&run, "state"), "failed", "{run}");
        let wanted = format!("the policy file of this node does not name \"{user}\"");
        assert!(text(&run, "reason").contains(&wanted), "{run}");
    }
    for user in ["#0", "../etc/passwd", "alice:disk", "alice\n", "alice "] {
        let job = json!({"name": "y", "schedule": "@daily", "command": "id", "run_as_user": user});
        let why = agent.post("/v1/jobs", job).expect(400).json();
        assert!(text(&why, "error").starts_with("run_as_user: "), "{why}");
    }
    // Others may change jobs, but choose only some users.
    let job =
        json!({"name": "ours", "schedule": "@manually", "command": "id", "run_as_user": "alice"});
    agent.post("/v1/jobs", job).expect(201);
    let tcp = agent.tcp();
    for (user, status) in [("bob", 201), ("alice", 403), ("root", 403), ("", 201)] {
        let job =
            json!({"name": "y", "schedule": "@manually", "command": "id", "run_as_user": user});
        as_user(2, || tcp.post("/v1/jobs", job).expect(status));
    }
    as_user(2, || tcp.patch("/v1/jobs/ours", json!({"command": "id -u"})).expect(403));
}

#[test]
fn a_change_of_the_policy_or_of_a_user_counts_from_the_next_start_on() {
    let Some((home, agent)) = start(&[]) else { return };
    let policy = home.path().join("policy");
    let state = |user: &str| {
        let run = run_as(&agent, user, "id -G", &json!({}));
        (text(&run, "state").to_owned(), format!("{} {}", run["reason"], run["output"]))
    };
    assert_eq!(output_as(&agent, "alice", "id -G"), "6002 6100 6101\n");
    fs::write(home.path().join("group"), GROUP.replace("6100:alice", "6100:")).expect("written");
    assert_eq!(output_as(&agent, "alice", "id -G"), "6002 6101\n");
    fs::write(&policy, POLICY.replace("alice, root", "bob")).expect("written");
    let (refused, why) = state("alice");
    assert!(refused == "failed" && why.contains("does not name"), "{why}");
    for (text, wanted) in [
        ("users = alice", "agent-user: is missing"),
        ("agent-user = bob\ndefault-user = alice", "agent-user has changed: restart the launcher"),
        ("agent-user = nobody\ndefault-user = twin", "has the user id of the agent"),
        ("agent-user = nobody\ndefault-user = toor", "is root under another name"),
        ("agent-user = nobody\ndefault-user = eve", "there is no user \\\"eve\\\""),
        (&"# long\n".repeat(200_000), "is larger than"),
    ] {
        fs::write(&policy, text).expect("written");
        let (refused, why) = state("");
        assert!(refused == "failed" && why.contains(wanted), "{wanted}: {why}");
        assert_eq!(state("alice").0, "failed", "{wanted}");
    }
    fs::remove_file(&policy).expect("it is there");
    assert!(state("").1.contains("No such file"), "no policy is not a policy that allows all");
    // Who may choose a user is known as soon as something has started.
    fs::write(&policy, POLICY.replace("any-writer = bob", "any-writer = alice")).expect("written");
    assert_eq!(state("").0, "succeeded");
    let tcp = agent.tcp();
    for (user, status) in [("alice", 201), ("bob", 403)] {
        let job = json!({"name": "y", "schedule": "@daily", "command": "id", "run_as_user": user});
        as_user(2, || tcp.post("/v1/jobs", job).expect(status));
    }
}

/// The policy has an error at that moment.
#[test]
fn a_standing_problem_follows_the_policy_and_the_users() {
    let Some((home, agent)) = start(&[]) else { return };
    let job =
        json!({"name": "a", "schedule": "@manually", "command": "true", "run_as_user": "dan"});
    assert!(agent.post("/v1/jobs", job).text().contains("the job would fail"));
    wait_for_text(&agent, "status", "does not name \"dan\"");
    fs::write(home.path().join("policy"), POLICY.replace("alice", "dan")).expect("written");
    wait_for_text(&agent, "status", "there is no user \"dan\"");
    let passwd = format!("{PASSWD}dan:x:6004:6004::/:/bin/sh\n");
    fs::write(home.path().join("passwd"), passwd).expect("written");
    wait_for_text(&agent, "status", "No job needs attention");
}

#[test]
fn a_proxy_user_that_every_writer_may_choose_is_a_standing_problem() {
    let roles = ["--socket-role", "user:bob proxy", "--proxy-role", "group:ops admin"];
    let Some((home, agent)) = start(&roles) else { return };
    let write = |policy: String| fs::write(home.path().join("policy"), policy).expect("written");
    wait_for_text(&agent, "status", "any-writer in policy names \"bob\"");
    write(POLICY.replace("any-writer", "users"));
    wait_for_text(&agent, "status", "No job needs attention");
    write(POLICY.replace("= bob", "= group:tape"));
    wait_for_text(&agent, "status", "any-writer in policy names \"bob\"");
    write(POLICY.replace("cronjob", "bob"));
    wait_for_text(&agent, "status", "default-user in policy names \"bob\"");
}

/// The policy is written, and used in the next moment, as by a script.
#[test]
fn a_user_that_was_just_added_to_the_policy_gets_no_warning() {
    let without_alice = POLICY.replace("alice, ", "");
    let Some((home, agent)) = start(&[]) else { return };
    let job =
        json!({"name": "a", "schedule": "@manually", "command": "true", "run_as_user": "alice"});
    let mut delays = Vec::new();
    for policy in [&*without_alice, POLICY].repeat(5) {
        let written = Instant::now();
        fs::write(home.path().join("policy"), policy).expect("written");
        wait_until(DEADLINE, "the warning follows the policy", || {
            let warns = agent.post("/v1/jobs", job.clone()).text().contains("would fail");
            (warns != (policy == POLICY)).then_some(())
        });
        delays.push(written.elapsed());
    }
    // A check in each second would need about that long for each of them.
    let shortest = delays.iter().skip(1).min();
    assert!(shortest < Some(&Duration::from_millis(500)), "{delays:?}");
}

#[test]
fn an_upgraded_launcher_keeps_to_the_policy() {
    let Some((home, agent)) = start(&[]) else { return };
    let program = home.path().join("bellwether-launcher");
    let policy = home.path().join("policy");
    let launcher = agent.launcher_pid();
    fs::write(&policy, "users = alice").expect("written");
    // Root must not execute what another user has written.
    install(&program);
    chown(&program, Some(NOBODY), None).expect("root gives it away");
    send(launcher, libc::SIGHUP).expect("it runs");
    wait_until(DEADLINE, "the program is refused", || {
        agent.log().contains("it must be a file that is owned by root").then_some(())
    });
    install(&program);
    send(launcher, libc::SIGHUP).expect("it runs");
    wait_for_program(launcher, &program);
    let run = run_as(&agent, "", "id", &json!({}));
    assert!(text(&run, "reason").contains("agent-user: is missing"), "{run}");
    fs::write(&policy, POLICY).expect("written");
    assert_eq!(output_as(&agent, "alice", "id -G"), "6002 6100 6101\n");
    let spool = fs::metadata(agent.data_dir().join("spool")).expect("a spool");
    assert_eq!((spool.uid(), spool.mode() & 0o7777), (0, 0o750));
}

/// What has gone wrong in cron and its successors, each with its number.
#[test]
fn the_classic_holes_of_cron_are_closed() {
    let Some((home, agent)) = start(&[]) else { return };
    let at = |name: &str| home.path().join(name);
    // CVE-2006-2607: the change of the user fails at a limit, and the job runs as root.
    let sleeps = json!({"name": "sleeps", "schedule": "@manually", "shell": true,
        "command": "sleep 600 & sleep 600", "run_as_user": "alice"});
    agent.post("/v1/jobs", sleeps).expect(201);
    agent.post("/v1/jobs/sleeps/run", "").expect(200);
    wait_until(DEADLINE, "alice has processes", || {
        let open = agent.get("/v1/busy").expect(200).json();
        (open[0]["state"] == "running").then_some(())
    });
    let witness = at("witness");
    let command = format!("id > {}", witness.display());
    let run = run_as(&agent, "alice", &command, &json!({"limits": {"processes": 1}}));
    assert!(text(&run, "reason").contains("limits.processes"), "{run}");
    assert!(!witness.exists());
    // CVE-2012-6097, CVE-2012-6110, CVE-2004-1033: descriptors and variables of the daemon leak.
    assert_eq!(output_as(&agent, "alice", "ls /proc/self/fd | xargs; echo $SECRET"), "0 1 2 3\n\n");
    // SNI-02 of 1996, CVE-2019-9704: a long name or value ends the daemon.
    for (length, status) in [(256, 201), (257, 400), (1 << 20, 400)] {
        let job = json!({"name": "env", "schedule": "@daily", "command": "env",
            "env": {"N".repeat(length): "1"}});
        assert!([status, 413].contains(&agent.post("/v1/jobs", job).status), "{length}");
    }
    // CVE-2010-0424: a link leads the daemon to a file of root.
    let data = agent.data_dir();
    let target = at("of-root");
    fs::write(&target, "untouched").expect("written");
    fs::create_dir(at("dir-of-root")).expect("a directory");
    fs::rename(data.join("spool"), data.join("old")).expect("its agent may do that");
    symlink(at("dir-of-root"), data.join("spool")).expect("a link");
    symlink(&target, data.join("launcher.ends")).expect("a link");
    // CVE-2007-1856: a hard link to the table of jobs stops them.
    fs::hard_link(at("policy"), at("link")).expect("a link");
    assert_eq!(output_as(&agent, "alice", "id -u"), "6002\n");
    // A job can neither read the keys of the agent nor become another user.
    for command in [format!("ls {}", data.display()), "setpriv --reuid 0 true".to_owned()] {
        assert_eq!(text(&run_as(&agent, "", &command, &json!({})), "state"), "failed", "{command}");
    }
    File::open(&target).expect("it is still there");
    assert_eq!(fs::read_to_string(&target).expect("a text"), "untouched");
    assert_eq!(fs::read_dir(at("dir-of-root")).expect("a directory").count(), 0);
}

/// The agent may not send signals to a launcher that is root.
#[test]
fn an_agent_with_stop_jobs_ends_the_jobs_and_leaves_the_launcher_to_the_next_one() {
    let Some((_home, mut agent)) = start(&["--stop-jobs=true", "--leave-timeout=12s"]) else {
        return;
    };
    let job = json!({"name": "long", "schedule": "@manually", "command": "sleep 600"});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/long/run", "").expect(200);
    wait_until(DEADLINE, "it runs", || {
        let open = agent.get("/v1/busy").expect(200).json();
        (open[0]["state"] == "running").then_some(())
    });
    let launcher = agent.launcher_pid();
    assert!(agent.stop().success());
    assert!(!agent.log().contains("cannot stop the launcher"));
    assert!(alive(launcher) && agent.others().is_empty(), "{:?}", agent.others());
}

/// The agent must not start a launcher of its own: its jobs would have its rights.
#[test]
fn an_agent_without_a_launcher_of_its_own_waits_for_the_other_one() {
    let Some((_home, mut agent)) = start(&[]) else { return };
    agent.kill9_launcher();
    wait_until(DEADLINE, "the agent misses its launcher", || {
        agent.get("/ready").text().contains("no_launcher").then_some(())
    });
    let log = fs::read_to_string(agent.data_dir().join("launcher.log"));
    assert!(log.is_err(), "an agent writes this file when it starts a launcher");
}

#[test]
fn a_launcher_refuses_to_start_unless_a_safe_file_names_its_agent() {
    if !has(&[Need::Root]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory");
    let file = home.path().join("policy");
    let link = home.path().join("link");
    symlink(&file, &link).expect("it is new");
    let policy = "agent-user = nobody\ndefault-user = daemon\n";
    for (policy, mode, owner, path, wanted) in [
        (policy, 0o644, 0, &link, "symbolic link"),
        (policy, 0o664, 0, &file, "writable only by root"),
        (policy, 0o644, 1, &file, "owned by root"),
        ("default-user = daemon\n", 0o600, 0, &file, "agent-user: is missing"),
        ("agent-user = x-y\ndefault-user = daemon", 0o600, 0, &file, "there is no user"),
        ("agent-user = root\ndefault-user = daemon", 0o600, 0, &file, "needs no policy"),
    ] {
        fs::write(&file, policy).expect("written");
        fs::set_permissions(&file, Permissions::from_mode(mode)).expect("it is ours");
        chown(&file, Some(owner), None).expect("root gives it away");
        let mut launcher = isolated(env!("CARGO_BIN_EXE_bellwether"));
        launcher.arg("launcher").arg("--data-dir").arg(home.path().join("data"));
        launcher.env("NOTIFY_SOCKET", home.path().join("notify"));
        let ended = launcher.arg("--policy").arg(path).output().expect("it runs");
        let said = String::from_utf8_lossy(&ended.stderr);
        // A service manager tries again after 1, but not after 78.
        let code = if wanted == "there is no user" { 1 } else { 78 };
        assert!(ended.status.code() == Some(code) && said.contains(wanted), "{wanted}: {said}");
        assert!(!home.path().join("data").exists());
    }
}

#[test]
fn a_launcher_without_a_policy_says_what_a_job_of_another_user_needs() {
    let agent = Agent::start();
    let run = run_as(&agent, "daemon", "id", &json!({}));
    assert_eq!(text(&run, "state"), "failed");
    assert!(text(&run, "reason").contains("start it as root with --policy"), "{run}");
}

#[test]
fn the_log_names_the_user_that_a_run_has_had() {
    let Some((home, mut agent)) = start(&[]) else { return };
    for (default_user, user, wanted) in
        [("cronjob", "", "cronjob"), ("cronjob", "alice", "alice"), ("bob", "", "bob")]
    {
        let policy = format!("agent-user = nobody\ndefault-user = {default_user}\nusers = alice\n");
        fs::write(home.path().join("policy"), policy).expect("written");
        let run = run_as(&agent, user, "id -un", &json!({}));
        assert_eq!(text(&run, "output").trim_end(), wanted);
        let line = agent.wait_for_log(&format!("run={} ", text(&run, "id")));
        assert!(line.contains(&format!(" user={wanted} ")), "{line}");
    }
}
