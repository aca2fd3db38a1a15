//! The same job files on twelve hosts, at a terminal of 80 columns and in the browser.

use std::collections::BTreeSet;
use std::sync::mpsc::Receiver;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::access::inspect;
use super::driver::Browser;
use super::fleet::{Fleet, SETTLES_WITHIN, nightly};
use super::overviews::rows_in_sight;
use super::{add_job, open, run_to_end};
use crate::common::commands::{COLUMNS, command, screen, wait_for_text};
use crate::common::{Agent, Builder, wait_until};
use crate::disk_full::small_disk::SmallDisk;

const WORKERS: usize = 12;
const SECTIONS: [&str; 4] = ["backup", "cert-renew", "logrotate", "updates"];
const ON_THREE: [&str; 3] = ["logrotate.n5", "logrotate.n6", "logrotate.n7"];
const DISK_KIB: u64 = 24 * 1024;
const LINES: usize = 24;

/// One job fails everywhere, one on three hosts, and one more. One backup is disabled.
fn incident(fleet: &mut Fleet, disk: &SmallDisk) {
    for section in SECTIONS {
        let keys = format!("{}\nshell = true\ncommand = {}", nightly(), fleet.command());
        fleet.write_file(&format!("{section}.conf"), &format!("[{section}]\n{keys}\n"));
    }
    for _ in 1..WORKERS {
        fleet.add_worker(Agent::builder());
    }
    fleet.add_worker(disk.agent().flag("--ballast", "2MiB"));
    fleet.wait_for_jobs("", SECTIONS.len() * WORKERS);
    let keys = json!({"command": fleet.command(), "shell": true, "tags": {"node": "n1"}});
    add_job(fleet.leader(), "invoices", keys);
    fleet.break_job("invoices", "the bank refuses the login");
    for job in fleet.names("group=cert-renew") {
        fleet.break_job(&job, &format!("rate limit for {job} exceeded"));
    }
    for job in ON_THREE {
        fleet.break_job(job, "no space left on device");
    }
    // The oldest problem must not be pushed off by the later ones.
    let leader = fleet.leader().unix();
    leader.post("/v1/jobs/invoices/run?wait=20s", "").expect(200);
    for job in fleet.names("").iter().filter(|job| *job != "invoices") {
        leader.post(&format!("/v1/jobs/{job}/run?wait=20s"), "").expect(200);
    }
    leader.post("/v1/jobs/backup.n4/disable", "").expect(200);
    fleet.wait_for_jobs("state=failing", WORKERS + ON_THREE.len() + 1);
}

fn fill(fleet: &Fleet, disk: &SmallDisk) {
    disk.fill();
    wait_until(SETTLES_WITHIN, "the worker notices it", || {
        fleet.leader().post("/v1/jobs/updates.n15/run?wait=1s", "");
        command(fleet.follower(), "status").1.contains("full disk").then_some(())
    });
}

/// Checks that the first screen of a command has these texts, in this order. Those after `!` must
/// be missing.
#[track_caller]
fn shows(agent: &Agent, words: &str, texts: &[&str]) {
    let whole = screen(agent, words);
    let lines = Vec::from_iter(whole.lines().take(LINES));
    assert!(lines.iter().all(|line| line.chars().count() <= COLUMNS.into()), "{whole}");
    let first = Vec::from_iter(lines.iter().flat_map(|line| line.split_whitespace())).join(" ");
    let mut rest = first.as_str();
    for text in texts {
        match text.strip_prefix('!') {
            Some(unwanted) => assert!(!whole.contains(unwanted), "{unwanted}: {whole}"),
            None => rest = rest.split_once(text).unwrap_or_else(|| panic!("{text}: {whole}")).1,
        }
    }
}

#[track_caller]
fn wait_for_alert(alerts: &Receiver<(String, String)>, part: &str) -> String {
    loop {
        let (_, body) = alerts.recv_timeout(SETTLES_WITHIN).expect(part);
        let text = serde_json::from_str::<Value>(&body).expect("JSON")["text"].to_string();
        if text.contains(part) {
            return text;
        }
    }
}

#[test]
fn at_a_terminal_a_group_is_one_line_and_its_name_works() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let (hook, alerts) = crate::notify::serve();
    let mut fleet = Fleet::new(|server| server.flag("--notify-webhook", &format!("http://{hook}")));
    incident(&mut fleet, &disk);
    let server = fleet.follower();
    let backup = "11 of 12 hosts fine, 1 disabled";
    let no_space = "no space left on device";
    for (words, texts) in [
        ("jobs", &["invoices", "the bank refuses", "49 jobs: 32 fine, 16 failing, 1 disabled"][..]),
        ("jobs backup", &["backup.n4", "disabled", "12 jobs: 11 fine, 1 disabled"]),
        (
            "jobs --state attention",
            &["cert-renew", "invoices", "logrotate.n5", "16 jobs", "!backup"],
        ),
        ("why backup", &[backup, "disabled on n4", "fine on"]),
        ("why logrotate", &["9 of 12 hosts fine, 3 failing", "failing on n5, n6", no_space]),
        ("why cert-renew", &["12 of 12 hosts failing", "rate limit", "!cert-renew.n9:"]),
        ("why invoices", &["exited with status 1", "the bank refuses the login"]),
        ("runs logrotate --state failed", &["logrotate.n7", no_space, "!logrotate.n8"]),
        ("output logrotate", &[no_space]),
        ("nodes", &["n1 ", "n10 ", "n15 ", "n4 ", "n9 "]),
        ("upcoming", &["backup", "11 hosts", "cert-renew", "12 hosts", "!backup.n5"]),
    ] {
        shows(server, words, texts);
    }
    let script = "test $BELLWETHER_NODE_NAME != n2 || { echo disk at 97%; exit 1; }; echo ok";
    add_job(server, "disk-check", json!({"command": script, "shell": true, "run_on": "all"}));
    fleet.leader().post("/v1/jobs/disk-check/run?wait=20s", "").expect(200);
    shows(server, "output disk-check", &["disk at 97%"]);
    fleet.leader().delete("/v1/jobs/disk-check", "").expect(200);
    let piped = command(server, "jobs").1;
    assert_eq!(piped.lines().filter(|line| line.contains("cert-renew.n")).count(), WORKERS);
    shows(&fleet.workers[0], "jobs", &["a server, such as n", "--addr"]);

    fill(&fleet, &disk);
    for problem in ["cert-renew", "logrotate", "invoices"] {
        shows(server, "status", &["Cluster: 3 servers", "node n15", "full disk", problem]);
    }
    disk.free();
    wait_until(SETTLES_WITHIN, "the disk has room", || {
        (!command(server, "status").1.contains("full disk")).then_some(())
    });

    let alert = wait_for_alert(&alerts, "the bank refuses the login");
    assert!(alert.contains("UTC)"), "{alert}");
    wait_for_alert(&alerts, "cert-renew: 12 of 12 hosts failing");
    assert_eq!(command(server, "silence file=cert-renew.conf --for 1h").0, Some(0));
    fleet.wait_for_jobs("state=silenced", WORKERS);
    assert!(!wait_for_alert(&alerts, "silenced, still failing").contains("resolved"));

    ON_THREE.iter().for_each(|job| fleet.repair(job));
    for line in crate::files::recipe("Groups", 0).lines() {
        let words = line.split('#').next().expect("a command").trim_end();
        let words = words.replace("bellwether ", "").replace("db1", "n4");
        let words = words.replace("dump", "logrotate").replace("backup", "logrotate");
        let (code, text) = command(server, &words);
        assert_eq!(code, Some(0), "{words}: {text}");
    }
    fleet.wait_for_jobs("state=silenced", WORKERS + SECTIONS.len() - 1);
    fleet.wait_for_jobs("group=logrotate&state=failing", 0);
    for job in fleet.names("group=logrotate") {
        assert_eq!(fleet.starts(&job).len(), 1 + usize::from(ON_THREE.contains(&&*job)), "{job}");
    }
    fleet.wait_for_jobs("group=cert-renew&state=failing", WORKERS);
    shows(
        server,
        "ack cert-renew file=cert-renew.conf --reason renewed",
        &["1 incident of cert-renew.n4"],
    );
    fleet.wait_for_jobs("group=cert-renew&state=failing", 0);
    shows(
        server,
        "ack cert-renew file=cert-renew.conf --reason again",
        &["12 jobs have nothing to acknowledge"],
    );
}

#[test]
fn at_a_terminal_a_job_names_its_dead_host_before_it_misses_a_run() {
    let mut fleet = Fleet::new(|server| server);
    fleet.write_file("backup.conf", &format!("[backup]\n{}\ncommand = true\n", nightly()));
    for _ in 0..2 {
        fleet.add_worker(Agent::builder());
    }
    fleet.wait_for_jobs("", 2);
    for words in ["jobs", "jobs backup", "why backup", "why backup.n5"] {
        shows(fleet.follower(), words, &["backup", "!next run stopped", "!fewer hosts"]);
    }

    fleet.workers[1].kill9();
    let server = fleet.follower();
    wait_until(SETTLES_WITHIN, "the death is noticed", || {
        command(server, "status").1.contains("does not respond").then_some(())
    });
    let partly = "next run on fewer hosts: n5 does not respond";
    let wholly = "next run stopped: n5 does not respond";
    for (words, texts) in [
        ("jobs", &["backup", partly][..]),
        ("jobs backup", &["backup.n4", "backup.n5", wholly]),
        ("why backup", &[partly]),
        ("why backup.n5", &[wholly]),
        ("why backup.n4", &["backup.n4", "!does not respond"]),
    ] {
        shows(server, words, texts);
    }
}

#[test]
fn in_the_browser_all_problems_are_on_the_first_screen_and_a_group_has_one_button() {
    let Some(browser) = Browser::start() else { return };
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let mut fleet = Fleet::new(|server| server);
    incident(&mut fleet, &disk);
    fill(&fleet, &disk);
    let tab = open(&browser, fleet.follower(), "");
    for text in ["the bank refuses the login", "no space left on device", "rate limit", "full disk"]
    {
        tab.sees(text);
    }
    inspect(&tab, "groups-now");
    let names = tab.texts(".problems .name");
    assert_eq!(rows_in_sight(&tab, ".problems"), names.len() as u64);
    for name in ["n15", "cert-renew", "logrotate", "invoices"] {
        assert!(names.contains(&name.to_owned()), "{names:?}");
    }
    disk.free();
    tab.wait("!document.body.innerText.includes('full disk')");
    tab.sees("3 of 12");
    tab.sees("1 disabled");

    tab.go("#/jobs", "11 of 12 hosts fine, 1 disabled");
    tab.sees("the bank refuses the login");
    let rows = tab.texts("td[data-label=Name] a");
    assert_eq!(rows, ["cert-renew", "invoices", "logrotate", "backup", "updates"]);
    assert_eq!(tab.texts("td .strip").len(), rows.len());
    tab.sees("3 of 12: working | no space left on device");
    tab.open_row("logrotate");
    tab.sees("9 of 12 hosts fine, 3 failing");
    inspect(&tab, "groups-jobs");
    tab.click("td", "logrotate");
    tab.sees("logrotate.n15");
    inspect(&tab, "groups-one");
    tab.go("#/runs?job=logrotate", "no space left on device");
    inspect(&tab, "groups-runs");

    tab.go("#/", "rate limit");
    let actions = |group: &str| format!("[aria-label=\"Actions for {group}\"]");
    tab.click(&actions("cert-renew"), "Silence");
    tab.confirm("Silence");
    fleet.wait_for_jobs("state=silenced", WORKERS);
    assert_eq!(fleet.names("state=silenced"), fleet.names("group=cert-renew"));
    ON_THREE.iter().for_each(|job| fleet.repair(job));
    tab.click(&actions("logrotate"), "Rerun");
    tab.sees("Rerun 3 jobs");
    inspect(&tab, "groups-rerun");
    tab.confirm("Rerun");
    fleet.wait_for_jobs("group=logrotate&state=failing", 0);
    for job in fleet.names("group=logrotate") {
        assert_eq!(fleet.starts(&job).len(), 1 + usize::from(ON_THREE.contains(&&*job)), "{job}");
    }
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn the_row_of_a_group_counts_the_failing_hosts_of_all_causes() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    let keys = format!("{}\nshell = true\ncommand = {}", nightly(), fleet.command());
    fleet.write_file("dump.conf", &format!("[dump]\n{keys}\n"));
    fleet.add_worker(Agent::builder());
    fleet.add_worker(Agent::builder());
    fleet.wait_for_jobs("", 2);
    for (job, cause) in [("dump.n4", "no space left on device"), ("dump.n5", "wrong password")] {
        fleet.break_job(job, cause);
        run_to_end(fleet.leader(), job);
    }
    open(&browser, fleet.follower(), "#/jobs").sees("2 of 2, such as: ");
}

#[test]
fn a_group_whose_problem_has_no_run_is_shown() {
    if !has(&[Need::Program("chromium"), Need::Program("faketime")]) {
        return;
    }
    let mut fleet = Fleet::new(Builder::in_the_past);
    fleet.write_file("feed.conf", "[feed]\nschedule = @manually\ncommand = true\nexpect = 1m\n");
    fleet.add_worker(Agent::builder().in_the_past());
    fleet.add_worker(Agent::builder().in_the_past());
    fleet.wait_for_jobs("", 2);
    fleet.restart_in_the_present();
    fleet.wait_for_jobs("state=late", 2);
    let Some(browser) = Browser::start() else { return };
    let tab = open(&browser, fleet.follower(), "");
    tab.sees("2 of 2");
    tab.go("#/jobs", "2 of 2 hosts late");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn the_due_times_that_a_drained_host_has_missed_are_found_and_rerun_once() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    let keys = format!("schedule = * * * * * *\nshell = true\ncommand = {}", fleet.command());
    let catchup = "start_deadline = 1s\ncatchup = all\ncatchup_max = 1";
    fleet.write_file("beat.conf", &format!("[beat]\n{keys}\n{catchup}\n"));
    fleet.add_worker(Agent::builder());
    fleet.wait_for_jobs("", 1);
    let server = fleet.follower();
    // The only job of a group has its name too.
    assert!(command(server, "job show beat").1.starts_with("[beat.n4]"));
    shows(server, "node drain n4 --dry-run", &["bellwether node drain n4 --for"]);
    assert_eq!(command(server, "node drain n4").0, Some(0));
    wait_for_text(server, "runs --node n4 --state missed", "beat.n4");
    wait_for_text(server, "status", "n4 is drained");
    wait_for_text(server, "status", "× ");
    assert_eq!(command(server, "node undrain n4").0, Some(0));
    let before = fleet.starts("beat.n4").len();
    wait_until(SETTLES_WITHIN, "it runs", || {
        (fleet.starts("beat.n4").len() > before).then_some(())
    });
    let missed = || {
        let plan = fleet.leader().get("/v1/jobs/beat.n4/rerun?since=1h").expect(200).json();
        plan["due_times"].as_array().expect("a list").len()
    };
    assert!(missed() > 0);

    let tab = open(&browser, server, "#/runs");
    tab.click(".choices", "Failed");
    tab.wait("document.querySelector('.choices [aria-current]').innerText === 'Failed'");
    assert!(tab.texts("td .state").contains(&"missed".to_owned()), "{}", tab.text());
    tab.go("#/", "missed");
    tab.click_on("document.querySelector('.problems [data-command*=rerun]')");
    tab.confirm("Rerun");
    tab.sees("No job needs attention");
    wait_until(SETTLES_WITHIN, "all are rerun", || (missed() == 0).then_some(()));
    let starts = fleet.starts("beat.n4");
    assert_eq!(BTreeSet::from_iter(&starts).len(), starts.len(), "{starts:?}");
}

#[test]
fn the_row_of_a_group_says_only_what_holds_for_all_hosts() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    for day in [1, 2] {
        let section = |name, keys: &str| format!("[{name}]\n{keys}\ncommand = true\n");
        let sections = [
            section("dump", &format!("schedule = 0 3 {day} 6 *")),
            section("rotate", "schedule = @every 100h"),
            section("upload", "parent_job = dump"),
            section("verify", &format!("parent_job = {}", ["dump", "upload"][day - 1])),
        ];
        fleet.write_file("backup.conf", &sections.concat());
        fleet.add_worker(Agent::builder());
        fleet.wait_for_jobs("", day * sections.len());
    }
    let tab = open(&browser, fleet.follower(), "#/jobs");
    tab.sees("none yet on 2 hosts");
    let schedules = tab.texts("td[data-label=Schedule]");
    assert_eq!(schedules[0], "differs by host");
    assert!(schedules[1].starts_with("every "), "{schedules:?}");
    assert_eq!(schedules[2..], ["after dump", "differs by host"]);
    fleet.leader().post("/v1/pause", "").expect(200);
    tab.sees("2 of 2 hosts paused");
    assert_eq!(tab.texts("td[data-label=State]"), ["paused"; 4]);
}
