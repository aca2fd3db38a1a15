//! Whether callbacks were sent, what their receivers have answered, and what to do about it.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::looks::WIDER;
use super::open;
use crate::callbacks::callback;
use crate::callbacks::crowd::{CAUSE, Crowd, Sizes};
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
    let old = Timestamp::now() - SignedDuration::from_hours(2);
    agent.post("/v1/jobs", callback(&Receiver::always(OK).url(), old)).expect(201);
    let tab = open(&browser, &agent, "#/jobs");
    tab.sees("its time had passed when it was stored");
    let row = tab.texts("main tbody tr").concat().to_lowercase();
    assert!(row.contains("missed") && !row.contains("fine"), "{row}");
    tab.go("#/jobs/a", "Rerun 1 due time");
    inspect(&tab, "stored-late");
    tab.shoot("stored-late-light-1280");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

/// Checks the view with axe-core, and takes pictures of it for a phone and a screen.
#[track_caller]
fn look_at(tab: &Tab<'_>, name: &str) {
    for (width, scheme) in [(390, "light"), (390, "dark"), (1280, "dark")] {
        tab.resize(width, scheme == "dark");
        tab.shoot(&format!("{name}-{width}-{scheme}"));
        assert_eq!(tab.eval(WIDER), "", "{name} at {width} px");
    }
    inspect(tab, name);
}

/// The visible causes that do not fit into their cells.
const CUT: &str = "[...document.querySelectorAll('.triage td:nth-child(3) > span')]
    .filter((one) => one.scrollHeight > one.clientHeight + 4 || one.scrollWidth > one.clientWidth)
    .map((one) => one.textContent).join()";

#[test]
fn two_thousand_callbacks_hide_no_backup_and_are_repaired_by_their_rows() {
    let Some(browser) = Browser::start() else { return };
    let crowd = Crowd::start(&Sizes { retrying: 300, gone: 20, broken: 25, waiting: 1_655 });
    let [shop, mail] = [&crowd.shop, &crowd.mail].map(|it| it.address.to_string());
    let tab = open(&browser, &crowd.agent, "");
    tab.sees("3 problems need attention");
    tab.sees(CAUSE);
    tab.sees("300 callbacks retrying after 503");
    tab.sees("1,655 callbacks from then on");
    let causes = tab.texts(".problems td:nth-child(3)");
    assert!(causes[0].contains(CAUSE), "{causes:?}");
    assert_eq!(causes[1..], ["25 callbacks failed with 500", "20 callbacks failed with 410"]);
    tab.wait("document.querySelectorAll('.lane-name a[href*=receivers]').length === 2");
    assert!(!tab.texts(".timeline").concat().contains("remind"));
    look_at(&tab, "crowd-now");
    assert_eq!(tab.eval(CUT), "");
    tab.go("#/upcoming", "1,655 callbacks from then on");
    assert!(!tab.text().contains("later-"), "{}", tab.text());
    look_at(&tab, "crowd-upcoming");
    tab.go("#/jobs", CAUSE);
    look_at(&tab, "crowd-jobs");

    tab.go("#/", "retrying after 503");
    tab.click("main", &shop);
    tab.sees("300 calls overdue");
    tab.sees("The response has the status 503");
    look_at(&tab, "crowd-receiver");
    crowd.repair();
    tab.click("main", "Rerun");
    tab.sees("Rerun 300 jobs");
    look_at(&tab, "crowd-rerun");
    tab.confirm_and("Rerun", || crowd.check_sent_again(300));
    tab.sees("No call waits beyond its time");

    tab.go("#/", &mail);
    tab.click("main", "20 callbacks failed with 410");
    tab.sees("gone-19");
    tab.click_on("document.querySelector('.selected input')");
    look_at(&tab, "crowd-selection");
    tab.click(".selected", "Delete");
    tab.sees("Delete 20 jobs");
    tab.confirm("Delete");
    crowd.wait_for("kind=callback", 25 + 1_655);

    for name in ["broken-0", "broken-1"] {
        crowd.agent.post(&format!("/v1/jobs/{name}/ack"), r#"{"reason": "old"}"#).expect(200);
    }
    tab.go("#/", "2 callbacks failed with 500");
    tab.click("[aria-label^='Actions for 2 callbacks']", "Delete");
    tab.sees("Delete 2 jobs");
    tab.confirm("Delete");
    crowd.wait_for("http_status=500", 23);
    tab.sees("2 problems need attention");
    tab.click(".problems tbody tr:last-child", "Acknowledge");
    tab.wait("document.activeElement.name === 'reason'");
    tab.write("obsolete");
    tab.confirm("Acknowledge");
    tab.sees("1 problem needs attention");
    assert_eq!(crowd.mail.take(), [""; 0]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());

    tab.click(".problems", "Silence");
    tab.wait("document.activeElement.name === 'end'");
    tab.write("2h");
    assert_eq!(tab.eval("document.activeElement.value"), "2h", "it replaces the preset");

    // The browser complains of this refusal, so it comes last.
    tab.go("#/jobs?q=status%3A41O", "must be statuses such as");
    assert_eq!(tab.texts("main tbody tr"), [""; 0]);
}
