//! The grid of a chain or a roll on the page of a job.

use std::fs;

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::Tab;
use super::fleet::Fleet;
use super::{Browser, add_job, open, run_to_end};
use crate::common::{Agent, DEADLINE, wait_until};

/// Each row of the grid, as its hosts and the words in its cells.
const ROWS: &str = "[...document.querySelectorAll('.grid tbody tr')].map((row) => [...row.cells]
    .map((cell) => (cell.querySelector('.state, summary') ?? cell).textContent).join(' | '))";

#[track_caller]
fn check_rows(tab: &Tab<'_>, wanted: &[&str]) {
    let mut last = Value::Null;
    wait_until(DEADLINE, &format!("the grid is {wanted:?}"), || {
        let rows = tab.eval(ROWS);
        if rows != last {
            println!("{rows}");
            last = rows;
        }
        (last == json!(wanted)).then_some(())
    });
}

/// Three servers, and the six workers `n4` to `n9` with the tag `role=db`.
fn six_hosts() -> Fleet {
    let mut fleet = Fleet::new(|server| server);
    for _ in 0..6 {
        fleet.add_worker(Agent::builder().flag("--tag", "role=db"));
    }
    fleet
}

/// The keys of a job for these workers. It fails on a host while `marks` has the file
/// `broken-HOST`, and hangs while it has `slow-HOST`.
fn on_each_host(marks: &tempfile::TempDir) -> Value {
    let command = "while [ -e slow-$BELLWETHER_NODE_NAME ]; do sleep 0.1; done; \
                   ! cat broken-$BELLWETHER_NODE_NAME 2> /dev/null";
    json!({
        "command": command, "shell": true, "cwd": marks.path(), "tags": {"role": "db"},
        "run_on": "all", "start_deadline": "10s",
    })
}

#[test]
fn a_chain_shows_each_host_and_is_resumed_from_the_page_of_any_step() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = six_hosts();
    let marks = tempfile::tempdir().expect("a directory can be made");
    fs::write(marks.path().join("broken-n5"), "disk is full\n").expect("room");
    fs::write(marks.path().join("slow-n6"), "").expect("room");
    fleet.workers[5].stop();
    let server = fleet.follower();
    add_job(server, "dump", on_each_host(&marks));
    for (name, parent, run_on, on) in [
        ("upload", "dump", "parent", "success"),
        ("unmount", "upload", "parent", "always"),
        ("report", "unmount", "any", "success"),
    ] {
        let keys =
            json!({"command": "true", "parent_job": parent, "run_on": run_on, "parent_on": on});
        add_job(server, name, keys);
    }
    let tab = open(&browser, server, "#/jobs/upload");
    check_rows(&tab, &["no run | no run | no run | no run"]);
    server.post("/v1/jobs/dump/run?force", "").expect(200);
    let down = "n9 | missed | stopped | stopped";
    let failed = "n5 | failed | stopped | succeeded";
    let done = "n4 n7 n8 | succeeded | succeeded | succeeded | waiting";
    check_rows(&tab, &[done, failed, "n6 | running | waiting | waiting", down]);
    assert_eq!(tab.texts(".grid [aria-current]"), ["upload"]);
    tab.sees("always after upload");
    tab.sees("Show dump");
    inspect(&tab, "grid");
    for (width, is_dark) in [(390, false), (390, true), (1280, true), (1280, false)] {
        tab.resize(width, is_dark);
        let fits =
            "((grid) => grid.scrollWidth <= grid.clientWidth)(document.querySelector('.grid'))";
        assert_eq!(tab.eval(fits), true, "{width}");
        tab.eval("document.querySelector('.grid').scrollIntoView({block: 'center'})");
        tab.shoot(&format!("grid-{width}-{}", if is_dark { "dark" } else { "light" }));
    }
    tab.click(".grid", "failed");
    tab.sees("disk is full");
    tab.go("#/", "waits for dump");
    inspect(&tab, "now-stopped");
    tab.go("#/jobs?state=stopped", "upload");

    // Nothing of this job changes, and `n6` still hangs.
    tab.go("#/jobs/report", "Rerun dump");
    fs::remove_file(marks.path().join("broken-n5")).expect("it is there");
    tab.click(".card-foot", "Rerun dump");
    tab.confirm("Rerun");
    let done = "n4 n5 n7 n8 | succeeded | succeeded | succeeded | waiting";
    check_rows(&tab, &[done, "n6 | running | waiting | waiting", down]);
    fs::remove_file(marks.path().join("slow-n6")).expect("it is there");
    check_rows(&tab, &["5 hosts | succeeded | succeeded | succeeded | stopped", down]);
    tab.click_on("document.querySelector('.grid summary')");
    tab.sees("n4 n5 n6 n7 n8");
    inspect(&tab, "grid-unfolded");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_roll_shows_who_is_done_who_waits_and_who_was_stopped() {
    let Some(browser) = Browser::start() else { return };
    let fleet = six_hosts();
    let marks = tempfile::tempdir().expect("a directory can be made");
    fs::write(marks.path().join("broken-n6"), "it does not start\n").expect("room");
    fs::write(marks.path().join("slow-n6"), "").expect("room");
    let server = fleet.follower();
    let mut keys = on_each_host(&marks);
    keys["rolling"] = 1.into();
    add_job(server, "restart", keys);
    server.post("/v1/jobs/restart/run", "").expect(200);
    let tab = open(&browser, server, "#/jobs/restart");
    check_rows(&tab, &["n4 n5 | succeeded", "n6 | running", "n7 n8 n9 | waiting"]);
    tab.sees("its turn");
    fs::remove_file(marks.path().join("slow-n6")).expect("it is there");
    check_rows(&tab, &["n4 n5 | succeeded", "n6 | failed", "n7 n8 n9 | stopped"]);
    tab.sees("To resume the roll: bellwether rerun restart");
    inspect(&tab, "roll");
    fs::remove_file(marks.path().join("broken-n6")).expect("it is there");
    tab.click(".grid + .card-foot", "Rerun restart");
    tab.confirm("Rerun");
    check_rows(&tab, &["6 hosts | succeeded"]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_wide_grid_scrolls_within_the_page() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--node-name", "db01.fra1.example.org").start();
    let first = "x".repeat(128);
    add_job(&agent, &first, json!({"command": "true"}));
    for number in 1..=25 {
        let on = ["success", "failure"][number % 2];
        let keys = json!({"command": "true", "parent_job": first, "parent_on": on});
        add_job(&agent, &format!("copy-to-site-{number}"), keys);
    }
    run_to_end(&agent, &first);
    let tab = open(&browser, &agent, "#/jobs/copy-to-site-25");
    tab.sees("not needed");
    tab.sees("The chain has further jobs.");
    assert_eq!(tab.texts(".grid [aria-current]"), ["copy-to-site-25"]);
    inspect(&tab, "grid-wide");
}
