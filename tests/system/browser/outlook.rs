//! What the page says of the time to come: in a drain, in a pause, and when the clocks change.

use bellwether_needs::{Need, has};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::access::inspect;
use super::driver::Browser;
use super::{add_job, open};
use crate::common::Agent;

fn schedule(agent: &Agent, name: &str, schedule: &str, mut keys: Value) {
    keys["name"] = name.into();
    keys["schedule"] = schedule.into();
    keys["command"] = "true".into();
    agent.post("/v1/jobs", keys).expect(201);
}

#[test]
fn a_drain_and_a_pause_name_the_work_that_is_due_in_them() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--node-name", "n1").start();
    let after = |minutes| Timestamp::now() + SignedDuration::from_mins(minutes);
    let daily = |minutes| after(minutes).strftime("%M %H * * *").to_string();
    let yearly = after(100_000).strftime("%M %H %d %m *").to_string();
    for number in 0..30 {
        schedule(&agent, &format!("annual-{number}"), &yearly, json!({}));
    }
    schedule(&agent, "report", &daily(20), json!({"timezone": "UTC", "catchup": "skip"}));
    schedule(&agent, "backup", &daily(30), json!({"timezone": "UTC"}));
    add_job(&agent, "flaky", json!({"command": "false", "retries": 1, "retry_backoff": "5m"}));
    agent.post("/v1/jobs/flaky/run", "").expect(200);

    let tab = open(&browser, &agent, "#/nodes/n1");
    tab.sees("it is retried at");
    tab.click(".heading", "Drain");
    tab.sees("will be lost");
    let wanted = [
        "Runs of report will be lost there in the drain.",
        "The runs of backup will be caught up there after the drain.",
        "1 run will continue there, with any retries.",
    ];
    assert_eq!(tab.texts(".effect p"), wanted);
    inspect(&tab, "drain-lost");
    tab.confirm("Drain");
    tab.click(".heading", "Change the end");
    let end = agent.get("/v1/members?cluster").json()[0]["drained_until"].take();
    let end = tab.eval(&format!("new Date({end}).toTimeString().slice(0, 5)"));
    tab.sees(&format!("{}. The duration counts from now.", end.as_str().expect("a time")));
    inspect(&tab, "drain-end");
    tab.confirm("Cancel");

    agent.post("/v1/members/n1/undrain", "").expect(200);
    agent.delete("/v1/jobs/report", "").expect(200);
    tab.go("#/nodes", "leader");
    tab.click("main", "Pause all schedules");
    tab.sees("The retries of flaky will start despite the pause.");
    assert_eq!(tab.texts(".effect p")[0], "The runs of backup will be caught up after the pause.");
    schedule(&agent, "launch", &format!("@at {:.0}", after(10)), json!({"catchup": "skip"}));
    tab.click("dialog", "Pause all schedules");
    tab.sees("The effect has changed");
    assert_eq!(tab.texts(".effect p")[0], "The pause cancels the only run of launch.");
    assert_eq!(agent.get("/v1/pause").json()["paused"], false);
    inspect(&tab, "pause-lost");
}

#[test]
fn the_next_24_hours_are_right_across_a_change_of_summer_time() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let Some(browser) = Browser::start() else { return };
    let autumn = "2030-10-26 20:00:00";
    let spring = "2030-03-30 20:00:00";
    // Berlin changes its clocks at 01:00 UTC, five hours later. New York does not.
    let rows = [
        (
            autumn,
            "Europe/Berlin",
            &[
                "Sun 02:10 +02:00 in 4 h|night",
                "Sun 02:20 +02:00 in 4 h|twice",
                "Sun 02:20 +01:00 in 5 h|twice",
                "Sun 11:05 in 14 h|abroad",
            ][..],
        ),
        (
            autumn,
            "America/New_York",
            &[
                "20:10 in 4 h|night",
                "20:20 in 4 h|twice",
                "21:20 in 5 h|twice",
                "Sun 06:05 in 14 h|abroad",
            ],
        ),
        (
            spring,
            "Europe/Berlin",
            &[
                "Sun 01:20 in 4 h|twice",
                "Sun 03:00 in 5 h|night",
                "Sun 03:20 in 5 h|twice",
                "Sun 12:05 in 14 h|abroad",
            ],
        ),
        (
            spring,
            "America/New_York",
            &[
                "20:20 in 4 h|twice",
                "21:00 in 5 h|night",
                "21:20 in 5 h|twice",
                "Sun 06:05 in 14 h|abroad",
            ],
        ),
    ];
    for (now, zone, wanted) in rows {
        let agent = Agent::builder().env("TZ", "UTC").fake_time("FAKETIME", &format!("@{now}"));
        let mut agent = agent.start();
        schedule(&agent, "night", "10 2 * * *", json!({"timezone": "Europe/Berlin"}));
        schedule(&agent, "twice", "20 0,1 * * *", json!({"timezone": "UTC"}));
        schedule(&agent, "abroad", "5 6 * * *", json!({"timezone": "America/New_York"}));
        schedule(&agent, "hourly", "40 * * * *", json!({"timezone": "Europe/Berlin"}));
        let tab = open(&browser, &agent, "#/upcoming");
        tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": zone}));
        tab.reload(&format!("Times in {zone}"));
        tab.sees("24 due times");
        let names = tab.texts(".plan td[data-label=Job]");
        let times = tab.texts(".plan td[data-label=Time]").into_iter().zip(names);
        let found = Vec::from_iter(times.map(|(time, name)| format!("{time}|{name}")));
        assert_eq!(found, wanted, "{now} in {zone}");
        if wanted[0].contains('+') {
            inspect(&tab, "upcoming-autumn");
        }
        tab.load("about:blank");
        agent.stop_in_the_past();
    }
}
