//! An action does what its dialog has shown, whatever the jobs and other people do meanwhile.

use std::time::Instant;

use jiff::Timestamp;
use serde_json::json;

use super::access::inspect;
use super::bulk::{names, open_for_all};
use super::driver::{Browser, Tab};
use super::fleet::{Fleet, SETTLES_WITHIN, nightly};
use super::{add_job, open, run_to_end};
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver, Response};
use crate::common::{Agent, wait_until};
use crate::notify::serve;

const CHANGED: &str = "The effect has changed.";

#[track_caller]
fn give_reason(tab: &Tab<'_>, reason: &str) {
    tab.wait("document.querySelector('dialog[open] [name=reason]')");
    tab.focus("dialog [name=reason]");
    tab.write(reason);
}

#[test]
fn a_dialog_asks_again_if_what_it_would_end_is_no_longer_what_it_has_shown() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "a", json!({"command": "exit 3", "shell": true}));
    run_to_end(&agent, "a");
    let tab = open(&browser, &agent, "");
    tab.click(".problems", "Acknowledge");
    tab.sees("the last time, it exited with status 3");
    agent.patch("/v1/jobs/a", json!({"command": "exit 4"})).expect(201);
    run_to_end(&agent, "a");
    // The dialog follows the typing, but nobody has to look at it.
    give_reason(&tab, "known");
    tab.sees("the last time, it exited with status 4");
    tab.press("Enter");
    tab.sees(CHANGED);
    inspect(&tab, "changed");
    assert_eq!(names(&agent, "state=failing"), ["a"]);
    tab.confirm("Acknowledge");
    assert_eq!(names(&agent, "state=failing"), [""; 0]);

    agent.post("/v1/pause", json!({"note": "moving"})).expect(200);
    tab.click("#trouble", "Unpause");
    tab.sees("Resume all schedules");
    agent.post("/v1/pause", json!({"note": "the database is down"})).expect(200);
    tab.click("dialog", "Unpause");
    tab.sees(CHANGED);
    assert_eq!(agent.get("/v1/pause").json()["paused"], true);
    tab.confirm("Unpause");
    assert_eq!(agent.get("/v1/pause").json()["paused"], false);
}

#[test]
fn the_suspension_of_a_colleague_outlasts_that_of_the_team() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["a", "b", "c", "d"] {
        add_job(&agent, name, json!({"command": "true"}));
    }
    let tab = open(&browser, &agent, "#/jobs");
    let colleague = open(&browser, &agent, "#/runs");
    // The team's terms are longer. Equal ones would change nothing within the same second.
    for (begin, length, key, end, filter) in [
        ("Disable", "1h", "reason", "Enable", "disabled=true"),
        ("Silence", "30m", "note", "Unsilence", "state=silenced"),
    ] {
        colleague.go("#/jobs/a", "Definition");
        colleague.click(".heading", begin);
        give_reason(&colleague, "DB migration");
        let field = "document.querySelector('dialog :is([name=for], [name=end])')";
        colleague.eval(&format!("{field}.value = '{length}'"));
        colleague.confirm(begin);
        open_for_all(&tab, 4, begin);
        give_reason(&tab, "outage");
        tab.confirm(begin);
        tab.sees("4 done, 0 already done");

        open_for_all(&tab, 4, end);
        tab.sees("DB migration; outage");
        let labels = "[...document.querySelectorAll('dialog label:not(:has(:checked))')]";
        if tab.texts("dialog :checked").is_empty() {
            tab.click_on(&format!("{labels}.find((one) => one.innerText.startsWith('outage'))"));
        }
        let terms = json!({"for": "9h", key: "data loss"});
        agent.post(&format!("/v1/jobs/b/{}", begin.to_lowercase()), terms).expect(200);
        agent.post(&format!("/v1/jobs/c/{}", end.to_lowercase()), "").expect(200);
        tab.confirm(end);
        tab.sees("1 done, 1 already done, 1 changed, 0 failed.");
        assert_eq!(names(&agent, filter), ["a", "b"]);
        tab.click(".selected", "Clear");
        colleague.go("#/runs", "No matching runs");
    }
}

#[test]
fn suspensions_without_a_reason_are_one_only_if_they_come_from_one_action() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["a", "b"] {
        add_job(&agent, name, json!({"command": "true"}));
    }
    agent.post("/v1/jobs/a/disable", "").expect(200);
    let later = Timestamp::now() + jiff::SignedDuration::from_secs(2);
    let tab = open(&browser, &agent, "#/jobs");
    wait_until(SETTLES_WITHIN, "time passes", || (Timestamp::now() > later).then_some(()));
    open_for_all(&tab, 2, "Disable");
    tab.confirm("Disable");
    tab.sees("1 done, 1 already done");
    open_for_all(&tab, 2, "Enable");
    assert_eq!(tab.texts("dialog label").len(), 2, "{}", tab.text());
    tab.confirm("Enable");
    assert_eq!(names(&agent, "disabled=true"), ["a"]);
}

#[test]
fn the_buttons_of_a_row_of_callbacks_take_only_the_calls_of_that_row() {
    let Some(browser) = Browser::start() else { return };
    let receiver = Receiver::start(|earlier, _| {
        let refusal = "HTTP/1.1 500 X\r\nContent-Length: 0\r\n\r\n";
        Response::Close(if earlier < 8 { refusal } else { OK }.into())
    });
    let agent = Agent::start();
    let add = |prefix: &str, count: usize| {
        for number in 0..count {
            let mut job = callback(&receiver.url(), Timestamp::now());
            job["name"] = format!("{prefix}-{number}").into();
            job["ephemeral"] = false.into();
            agent.post("/v1/jobs", job).expect(201);
        }
    };
    let wait_for = |query: &str, count: usize| {
        wait_until(SETTLES_WITHIN, query, || (names(&agent, query).len() == count).then_some(()));
    };
    let groups = [("refunded", 2), ("obsolete", 3), ("late", 3)];
    for (prefix, count) in groups {
        add(prefix, count);
    }
    wait_for("stage=failed", 8);
    add("prompt", 2);
    for (prefix, _) in groups {
        let route = if prefix == "late" { "rerun" } else { "ack" };
        for name in names(&agent, &format!("q={prefix}")) {
            agent.post(&format!("/v1/jobs/{name}/{route}"), json!({"reason": prefix})).expect(200);
        }
    }
    wait_for("stage=succeeded", 5);
    let tab = open(&browser, &agent, "");
    tab.sees("2 callbacks failed with 500: refunded");
    tab.sees("3 callbacks failed with 500: obsolete");
    inspect(&tab, "ended-callbacks");
    for (row, prefix, left) in
        [("3 callbacks failed", "obsolete", 7), ("3 callbacks delivered in the end", "late", 4)]
    {
        tab.click(&format!("[aria-label^='Actions for {row}']"), "Delete");
        tab.confirm("Delete");
        assert_eq!(names(&agent, &format!("q={prefix}")), [""; 0]);
        assert_eq!(names(&agent, "").len(), left);
    }

    // Its deletion would cancel the rerun.
    tab.click("[aria-label^='Actions for 2 callbacks failed']", "Delete");
    tab.sees("Delete 2 jobs");
    agent.post("/v1/jobs/refunded-0/rerun?wait=20s", "").expect(200);
    tab.confirm("Delete");
    assert_eq!(names(&agent, "q=refunded"), ["refunded-0"]);
}

#[test]
fn a_rerun_leaves_out_the_calls_that_a_colleague_has_acknowledged_or_moved() {
    let Some(browser) = Browser::start() else { return };
    let receiver = Receiver::always("HTTP/1.1 500 X\r\nContent-Length: 0\r\n\r\n");
    let agent = Agent::start();
    for name in ["acknowledged", "moved", "wanted"] {
        let mut job = callback(&format!("{}{name}", receiver.url()), Timestamp::now());
        job["name"] = name.into();
        agent.post("/v1/jobs", job).expect(201);
    }
    let tab = open(&browser, &agent, "");
    tab.click("[aria-label^='Actions for 3 callbacks failed']", "Rerun");
    tab.sees("Rerun 3 jobs");
    receiver.take();
    agent.post("/v1/jobs/acknowledged/ack", json!({"reason": "sent by hand"})).expect(200);
    let later = Timestamp::now() + jiff::SignedDuration::from_hours(2);
    agent.patch("/v1/jobs/moved", json!({"schedule": format!("@at {later:.0}")})).expect(201);
    tab.confirm("Rerun");
    tab.sees("1 done, 0 already done, 2 changed, 0 failed.");
    wait_until(SETTLES_WITHIN, "no call is open", || {
        (agent.get("/v1/busy").json() == json!([])).then_some(())
    });
    let [request] = &receiver.take()[..] else { panic!("one call is repeated") };
    assert!(request.starts_with("POST /wanted "), "{request}");

    // A job with nothing to acknowledge is silenced all the same.
    tab.go("#/jobs", "wanted");
    open_for_all(&tab, 3, "Acknowledge");
    tab.focus("dialog [name=end]");
    tab.write("1h");
    tab.wait("document.querySelector('.effect').innerText.split('will be silenced').length > 1");
    assert!(!tab.text().contains("Nothing changes"), "{}", tab.text());
}

#[test]
fn of_a_group_only_the_host_whose_failure_nobody_has_seen_sends_reminders() {
    let Some(browser) = Browser::start() else { return };
    let (hook, messages) = serve();
    let hook = format!("http://{hook}/");
    let mut fleet =
        Fleet::new(|server| server.flag("--notify-webhook", &hook).flag("--notify-remind", "1m"));
    let keys = format!("{}\nshell = true\ncommand = {}", nightly(), fleet.command());
    fleet.write_file("backup.conf", &format!("[backup]\n{keys}\n"));
    for _ in 0..3 {
        fleet.add_worker(Agent::builder());
    }
    fleet.wait_for_jobs("", 3);
    let agent = fleet.follower();
    let tab = open(&browser, agent, "");
    for job in fleet.names("") {
        fleet.break_job(&job, "no space left");
        run_to_end(agent, &job);
    }
    tab.sees("3 of 3");
    tab.click(".problems", "Acknowledge");
    give_reason(&tab, "disks are ordered");
    run_to_end(agent, "backup.n5");
    tab.confirm("Acknowledge");
    tab.sees("2 done, 0 already done, 1 changed, 0 failed.");
    assert_eq!(fleet.names("state=failing"), ["backup.n5"]);
    tab.go("#/jobs/backup.n6", "Definition");
    tab.click(".heading", "Silence");
    tab.confirm("Silence");
    fleet.break_job("backup.n6", "the disk is being replaced");
    run_to_end(agent, "backup.n6");
    drop(browser);

    // A reminder that was decided before the acknowledgement names all hosts.
    let end = Instant::now() + 2 * SETTLES_WITHIN;
    loop {
        let time_left = end.saturating_duration_since(Instant::now());
        let (_, body) = messages.recv_timeout(time_left).expect("a reminder of one host");
        assert!(!body.contains("being replaced"), "{body}");
        let is_named = ["backup.n4", "backup.n5", "backup.n6"].map(|job| body.contains(job));
        if body.contains("\"reminder\"") && is_named == [false, true, false] {
            break;
        }
    }
}
