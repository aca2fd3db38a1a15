//! Drains and pauses, and what they mean for the plan of the night.

use std::fs;

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::fleet::{Fleet, nightly};
use super::{add_job, open, run_to_end};
use crate::common::{Agent, DEADLINE, wait_until};
use crate::notify::serve;

/// Waits until the plan has these rows, each without its time.
#[track_caller]
fn check_plan(tab: &Tab<'_>, wanted: &[&str]) {
    let rows = "[...document.querySelectorAll('.plan tbody tr')].map((row) =>
        [...row.cells].slice(1, 3).map((cell) => cell.innerText).join(' | ')
            .replace(/\\s+/g, ' '))";
    tab.wait(&format!("JSON.stringify({rows}) === {}", json!(json!(wanted).to_string())));
}

#[test]
fn a_planned_reboot_in_the_browser_sends_no_message() {
    let Some(browser) = Browser::start() else { return };
    let (receiver, messages) = serve();
    let webhook = format!("http://{receiver}/");
    let mut fleet = Fleet::new(|server| server.flag("--notify-webhook", &webhook));
    fleet.add_worker(Agent::builder());
    let witness = fleet.servers[0].home().join("witness");
    let command = format!("echo $BELLWETHER_JOB_NAME >> {}", witness.display());
    let keys = json!({"command": command, "shell": true, "tags": {"node": "n4"}});
    add_job(fleet.leader(), "backup", keys);
    let child = json!({
        "name": "upload", "parent_job": "backup", "command": command, "shell": true,
        "run_on": "any",
    });
    fleet.leader().post("/v1/jobs", child).expect(201);

    let gate = fleet.servers[0].home().join("gate");
    let waits = format!("until [ -e {} ]; do sleep 0.1; done", gate.display());
    let keys = json!({"command": waits, "shell": true, "tags": {"node": "n4"}});
    add_job(fleet.leader(), "slow", keys);
    fleet.leader().post("/v1/jobs/slow/run", "").expect(200);

    let tab = open(&browser, fleet.follower(), "#/nodes");
    tab.click("main", "n4");
    tab.sees("Jobs that it may run");
    tab.sees("running");
    tab.click(".heading", "Drain");
    tab.sees("1 run will continue there");
    inspect(&tab, "drain");
    tab.confirm("Drain");
    tab.sees("drain ends in 1 h");
    assert!(!tab.text().contains("No run is open"), "{}", tab.text());
    fs::write(gate, "").expect("room");
    tab.sees("No run is open on this node");
    tab.go("#/", "n4 is drained until ");
    tab.sees("1 node drained");

    fleet.workers[0].signal(libc::SIGPWR);
    fleet.workers[0].wait();
    let schedule = format!("@at {:.0}", jiff::Timestamp::now());
    fleet.leader().patch("/v1/jobs/backup", json!({"schedule": schedule})).expect(201);
    tab.sees("away, as expected");
    tab.wait("document.querySelector('.calm').innerText.includes('backup')");
    assert!(tab.text().contains("No job needs attention"), "{}", tab.text());
    let ends = tab.texts(".calm td[data-label=Until]");
    assert!(ends.len() == 2 && ends.iter().all(|end| end.contains(':')), "{ends:?}");
    inspect(&tab, "now-drained");

    fleet.workers[0].restart();
    tab.click("main .banner", "Undrain");
    wait_until(DEADLINE, "both jobs have run once", || {
        (fs::read_to_string(&witness).ok()? == "backup\nupload\n").then_some(())
    });
    tab.sees("Cluster healthy");
    // It follows whatever else was to be sent, and shows that messages arrive.
    tab.go("#/jobs/backup", "by the settings");
    tab.click(".recipients", "Send test");
    tab.sees(&format!("A test goes to http://{receiver}"));
    assert_eq!(messages.try_recv().ok(), None);
    tab.confirm("Send test");
    tab.sees("Delivered to http://");
    let (_, first) = messages.recv_timeout(DEADLINE).expect("the test");
    assert!(first.contains(r#""event":"test""#), "{first}");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_forgotten_drain_and_a_pause_are_on_each_job_and_run_that_they_stop() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    fleet.write_file("a.conf", &format!("[logs]\n{}\ncommand = true\n", nightly()));
    fleet.add_worker(Agent::builder());
    fleet.add_worker(Agent::builder());
    fleet.wait_for_jobs("", 2);
    let server = fleet.follower();
    add_job(server, "backup", json!({"command": "true", "tags": {"node": "n4"}}));
    for _ in 0..3 {
        run_to_end(server, "backup");
    }
    let child = json!({"name": "upload", "parent_job": "backup", "command": "true", "run_on": 1});
    server.post("/v1/jobs", child).expect(201);
    let schedule = format!("@at {:.0}", jiff::Timestamp::now() + jiff::Span::new().minutes(116));
    server.patch("/v1/jobs/backup", json!({"schedule": schedule})).expect(201);
    let tab = open(&browser, server, "#/upcoming");
    let fine = ["backup | n4", "Then: upload | 1 of 5 hosts", "logs | n4 and n5"];
    check_plan(&tab, &fine);
    assert!(tab.texts(".plan td[data-label=Usually]")[0].ends_with('s'), "{}", tab.text());
    assert_eq!(tab.texts(".plan time small")[0], "in 2 h");

    tab.go("#/nodes/n4", "logs.n4");
    tab.click(".heading", "Drain");
    tab.focus("dialog select");
    tab.write("U");
    tab.sees("backup, logs.n4 will be missed until the drain ends");
    assert!(!tab.texts("dialog")[0].contains("bellwether"), "{}", tab.text());
    tab.confirm("Drain");
    let stopped = "Stopped: n4 is drained";
    let backup = format!("backup {stopped} | n4");
    let upload = format!("Then: upload {stopped} | 1 of 5 hosts");
    check_plan(&tab, &[&backup, &upload, &format!("logs.n4 {stopped} | n4")]);
    inspect(&tab, "node");
    tab.go("#/", "n4 is drained without an end");
    check_plan(&tab, &[&backup, &upload, "logs On fewer hosts: n4 is drained | n4 and n5"]);
    assert!(!tab.text().contains("healthy"));
    tab.go("#/jobs", "n4 is drained");
    assert_eq!(tab.texts(".jobs td .state"), ["drained", "drained in part", "drained"]);
    tab.go("#/jobs/backup", "Its next run is stopped: n4 is drained. It misses");
    assert!(!tab.text().contains("The next run is"), "{}", tab.text());
    inspect(&tab, "job-drained");

    server.post("/v1/members/n4/undrain", "").expect(200);
    server.post("/v1/pause", json!({"for": "1h"})).expect(200);
    tab.go("#/upcoming", "All schedules are paused");
    check_plan(&tab, &fine);
    server.post("/v1/pause", json!({"for": "12h"})).expect(200);
    tab.wait("document.querySelectorAll('.stop').length === 3");
    tab.sees("Stopped: the cluster is paused until ");
    inspect(&tab, "upcoming-paused");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}
