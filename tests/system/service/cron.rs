//! A host whose cron has been removed. `make vm-test` removes a real one.

use std::fs;
use std::time::Duration;

use bellwether_needs::{Need, has};

use crate::common::{Agent, DEADLINE, isolated, program, wait_until};

const LINE: &str = "25 6 * * * root run-parts /etc/cron.daily";

/// An agent on a host that has no cron, and only the files that `script` writes. Its `cron-dir` is
/// `/etc/ours`, where an empty file always causes a standing problem. The library that would hide
/// these files is not loaded; `$LIBRARY` names it.
fn without_cron(script: &str) -> Agent {
    let script = format!(
        "umask 022; mount -t tmpfs run /run; mount -t tmpfs spool /var/spool; mkdir /run/u /run/w
         mount -t overlay -o lowerdir=/etc,upperdir=/run/u,workdir=/run/w etc /etc
         (cd /etc; rm -rf bellwether crontab cron.d environment pam.d/cron security/limits.d)
         mkdir /etc/cron.d /etc/ours; : >/etc/ours/empty
         line=\"{LINE}\"; {script}; exec \"$@\""
    );
    let through = format!(
        "export LIBRARY=$LD_PRELOAD; unset LD_PRELOAD; exec unshare -m sh -ec '{script}' sh \"$@\""
    );
    Agent::builder().through(&through).flag("--cron-dir", "/etc/ours").start()
}

/// The standing problems of an agent of [`without_cron`].
fn problems_of(agent: &Agent) -> String {
    wait_until(DEADLINE, "the node has reported", || {
        let problems = agent.get("/v1/summary").json()["standing_problems"].to_string();
        problems.contains("/etc/ours/empty").then_some(problems)
    })
}

#[test]
fn the_harness_hides_a_stopped_cron_and_the_settings_of_the_host_from_an_agent() {
    if !has(&[Need::Privileges, Need::TimeZones]) {
        return;
    }
    let host = "echo \"$line\" >/etc/crontab; echo @yearly root true >/etc/ours/shop
        echo TARGET=host >/etc/environment; ln -sf /usr/share/zoneinfo/Asia/Tokyo /etc/localtime
        mkdir /etc/bellwether; echo node-name = installed >/etc/bellwether/bellwether.conf";
    for (last, is_seen) in [("true", true), ("export LD_PRELOAD=$LIBRARY", false)] {
        let agent = without_cron(&format!("{host}; {last}"));
        let job = wait_until(DEADLINE, "the job", || agent.get("/v1/jobs").json().get(0).cloned());
        let name = job["name"].as_str().expect("a name");
        let seen = [
            problems_of(&agent).contains("/etc/crontab"),
            job["env"]["TARGET"] == "host",
            agent.get(&format!("/v1/jobs/{name}/next")).text().contains("+09:00"),
            agent.get("/v1/").json()["agent"]["name"] == "installed",
        ];
        assert_eq!(seen, [is_seen; 4], "{last}");
    }
}

#[test]
fn lines_that_run_nowhere_are_a_problem_only_beside_lines_of_our_own() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let ours = "echo @yearly root true >/etc/ours/shop";
    let system = "echo \"$line\" >/etc/crontab";
    for (script, is_reported) in [
        (format!("{system}; {ours}"), true),
        (system.into(), false),
        (format!("{system}; ln -s /etc/crontab /etc/ours"), false),
        (format!("echo \"$line\" >/etc/cron.d/package; {ours}"), false),
    ] {
        let problems = problems_of(&without_cron(&script));
        assert_eq!(
            problems.contains("such as /etc/crontab:1"),
            is_reported,
            "{script}: {problems}"
        );
    }
}

#[test]
fn the_comparison_names_the_lines_that_run_nowhere_and_none_that_runs_twice() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let agent = without_cron(
        "echo \"$line\" | tee /etc/crontab >/etc/ours/copy; echo @daily root a >/etc/cron.d/a
         spool=/var/spool/cron/crontabs; mkdir -p $spool; umask 077; echo @reboot b >$spool/root",
    );
    wait_until(DEADLINE, "the job of the copy", || agent.get("/v1/jobs").json().get(0).cloned());
    let no_programs = agent.home().join("empty");
    fs::create_dir(&no_programs).unwrap();
    let mut check = isolated("nsenter");
    check.env_remove("LD_PRELOAD").args(["-m", "-t", &agent.pid().to_string(), "env"]);
    check.arg(format!("PATH={}", no_programs.display())).arg(program());
    check.args(["migrate", "cron", "--all", "--check"]);
    let output = check.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock")).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let places = Vec::from_iter(printed.lines().map(|it| it.split(": runs nowhere: cron").next()));
    assert_eq!(
        places,
        [Some("crontab of root, line 1"), Some("/etc/cron.d/a, line 1")],
        "{output:?}"
    );
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn a_line_gets_the_new_variables_of_its_host_and_a_warning_about_its_limits() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let script = "echo @yearly root true >/etc/ours/shop; echo TARGET=old >/etc/environment
        echo root - nofile 4321 >/etc/security/limits.conf
        echo session required pam_env.so >/etc/pam.d/cron
        echo session required pam_limits.so >>/etc/pam.d/cron; export BELLWETHER_WATCH_FILES=true";
    let agent = without_cron(script);
    let has_target =
        |value: &str| (agent.get("/v1/jobs").json()[0]["env"]["TARGET"] == value).then_some(());
    wait_until(DEADLINE, "the job of the line", || has_target("old"));
    let script = "echo TARGET=new >/etc/environment; \"$0\" job check /etc/ours/shop";
    let mut change = isolated("nsenter");
    change.args(["-m", "-t", &agent.pid().to_string(), "sh", "-c", script]).arg(program());
    let output = change.env_remove("LD_PRELOAD").output().unwrap();
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && warnings.contains("limits.conf sets nofile"), "{output:?}");
    // The files are examined once a minute.
    wait_until(Duration::from_secs(90) + DEADLINE, "the new value", || has_target("new"));
}
