//! Whether a callback was sent, and what its receiver has answered.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::access::inspect;
use super::driver::Browser;
use super::open;
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::Agent;
use crate::common::commands::wait_for_text;

#[test]
fn a_delivered_callback_says_so_for_as_long_as_the_audit_log_lasts() {
    let Some(browser) = Browser::start() else { return };
    let receiver = Receiver::always(OK);
    let agent = Agent::start();
    let tomorrow = Timestamp::now() + SignedDuration::from_hours(24);
    agent.post("/v1/jobs", callback(&receiver.url(), tomorrow)).expect(201);
    let tab = open(&browser, &agent, "#/jobs/a");
    tab.click("main", "Run");
    tab.sees("its success deletes the job");
    tab.press("Escape");

    agent.post("/v1/jobs", callback(&receiver.url(), Timestamp::now())).expect(201);
    tab.sees("It was delivered at");
    tab.sees("with the status 200");
    assert!(!tab.text().contains("Restore"), "{}", tab.text());
    inspect(&tab, "delivered");
    tab.shoot("delivered-light-1280");

    agent.post("/v1/jobs/a/rollback", "").expect(200);
    tab.sees("and was then stored again");
    assert!(!tab.text().contains("not run yet"), "{}", tab.text());

    let mut other = callback(&receiver.url(), Timestamp::now());
    other["name"] = "b".into();
    agent.post("/v1/jobs", other).expect(201);
    wait_for_text(&agent, "audit b", "has succeeded");
    agent.delete("/v1/jobs/b/versions", "").expect(200);
    agent.get("/v1/jobs/b/why").expect(404);
    tab.go("#/jobs/b", "has succeeded with the status 200, at attempt 1");
    tab.shoot("forgotten-light-1280");
    tab.go("#/jobs/c", "The audit log has no such job either");
}

#[test]
fn a_callback_that_was_not_sent_is_not_fine() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let old = Timestamp::now() - SignedDuration::from_hours(48);
    agent.post("/v1/jobs", callback(&Receiver::always(OK).url(), old)).expect(201);
    let tab = open(&browser, &agent, "#/jobs");
    tab.sees("its time had passed when it was stored");
    let row = tab.texts("main tbody tr").concat().to_lowercase();
    assert!(row.contains("missed") && !row.contains("fine"), "{row}");
    tab.go("#/jobs/a", "bellwether rerun a --all --at");
    inspect(&tab, "stored-late");
    tab.shoot("stored-late-light-1280");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}
