//! Now and Jobs fit a bad night on one screen, and what is over does not look open.

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::fleet::{Fleet, nightly};
use super::{add_job, open, restore_job, run_to_end};
use crate::common::Agent;

const LONG_TEXT: &str = "a text that is far too long for any column of any table on a screen, \
                         and then goes on for some time";

/// Checks that all rows in `area` have one height. Returns how many are wholly above the footer.
#[track_caller]
pub(super) fn rows_in_sight(tab: &Tab<'_>, area: &str) -> u64 {
    assert_eq!(tab.eval("[innerWidth, innerHeight, scrollY]"), json!([1280, 800, 0]));
    let boxes = format!(
        "[...document.querySelectorAll('{area} tbody tr')].map((tr) => tr.getBoundingClientRect())"
    );
    let heights = format!("...{boxes}.map((box) => box.height)");
    assert_eq!(tab.eval(&format!("Math.max({heights}) - Math.min({heights}) < 1")), true);
    let end = "document.querySelector('footer').getBoundingClientRect().top";
    let count = tab.eval(&format!("{boxes}.filter((box) => box.bottom <= {end}).length"));
    count.as_u64().expect("a number")
}

#[test]
fn twelve_problems_are_visible_at_1280_by_800() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    fleet.write_file("certs.conf", &format!("[renew]\n{}\ncommand = false\n", nightly()));
    fleet.add_worker(Agent::builder());
    fleet.add_worker(Agent::builder());
    fleet.wait_for_jobs("", 2);
    let leader = fleet.leader();
    for number in 1..=8 {
        let command = format!("echo {LONG_TEXT}; exit {number}");
        let keys = json!({"command": command, "shell": true, "note": LONG_TEXT});
        add_job(leader, &"x".repeat(16 * number), keys);
    }
    for job in fleet.names("") {
        run_to_end(leader, &job);
    }
    restore_job(leader, "dump", json!({"command": "true > file"}));
    add_job(leader, "index", json!({"command": "sleep 600", "tags": {"node": "n5"}}));
    leader.post("/v1/jobs/index/run", "").expect(200);
    fleet.wait_for_jobs("state=running", 1);
    fleet.workers[1].kill9();

    let tab = open(&browser, fleet.follower(), "");
    tab.wait("document.querySelector('h1')?.innerText === '12 problems need attention'");
    tab.sees(LONG_TEXT);
    assert_eq!(rows_in_sight(&tab, ".problems"), 12);
    assert_eq!(tab.texts(".problems .name")[..2], ["n5", "index"]);
    assert_eq!(tab.texts(".follows + .name"), ["index"]);
    for verb in ["rerun", "ack", "silence"] {
        let buttons = format!("document.querySelectorAll('[data-command^=\"bellwether {verb}\"]')");
        let places = format!("[...{buttons}].map((one) => one.getBoundingClientRect().x)");
        assert_eq!(tab.eval(&format!("new Set({places}).size")), 1, "{verb}");
    }
    for name in ["n5", "index", "renew"] {
        tab.open_row(name);
    }
    inspect(&tab, "twelve-problems");
    tab.click("[aria-label='Actions for renew']", "Acknowledge");
    tab.sees("Acknowledge 2 jobs");
    tab.focus("dialog [name=reason]");
    tab.write("renewed");
    inspect(&tab, "acknowledge");
    tab.confirm("Acknowledge");
    tab.sees("11 problems need attention");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn jobs_shows_14_rows_whatever_their_states() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for number in 1..=16 {
        let name = "x".repeat(8 * number);
        let job = json!({
            "name": name, "displayname": LONG_TEXT, "schedule": "7,19 3,5 29 2 *",
            "timezone": "Pacific/Auckland", "metadata": {"set": name, "team": "shop"},
            "command": format!("sleep 0.01; echo {LONG_TEXT}; exit {}", number % 2), "shell": true,
        });
        agent.post("/v1/jobs", job).expect(201);
        run_to_end(&agent, &name);
        for (route, every) in [("silence", 3), ("disable", 5)] {
            if number % every == 0 {
                agent.post(&format!("/v1/jobs/{name}/{route}"), json!({"for": "72h"})).expect(200);
            }
        }
    }
    agent.post("/v1/pause", "").expect(200);
    let tab = open(&browser, &agent, "#/jobs");
    tab.wait("document.querySelector('td samp')");
    assert!(rows_in_sight(&tab, ".jobs") >= 14);
    assert!(tab.texts("td[data-label=Duration]").iter().all(|text| text.ends_with('s')));
    tab.open_row(&"x".repeat(24));
    assert!(tab.texts(".details")[0].contains("until"), "{}", tab.text());
    inspect(&tab, "even-jobs");

    assert!(tab.texts("td[data-label=Schedule]")[0].starts_with("Auckland"));
    tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": "Pacific/Auckland"}));
    tab.reload("Schedule");
    assert!(!tab.texts("td[data-label=Schedule]")[0].contains("Auckland"));
}

/// Whether the first and the last character of each name in a table can be seen.
const ENDS_IN_SIGHT: &str = "[...document.querySelectorAll('.even .name')].every((name) => {
    name.scrollIntoView({block: 'center'});
    const texts = document.createTreeWalker(name, NodeFilter.SHOW_TEXT);
    const first = texts.nextNode();
    const last = texts.nextNode() ?? first;
    return [[first, 0], [last, last.length - 1]].every(([text, at]) => {
        const range = new Range();
        range.setStart(text, at);
        range.setEnd(text, at + 1);
        const {x, y, width, height} = range.getBoundingClientRect();
        return name.contains(document.elementFromPoint(x + width / 2, y + height / 2));
    });
})";

#[test]
fn long_names_show_both_ends_and_are_copied_whole() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let names = ["eu", "us"].map(|end| "warehouse-export-".repeat(6) + end);
    for name in &names {
        add_job(&agent, name, json!({"command": "false", "displayname": LONG_TEXT}));
        run_to_end(&agent, name);
    }
    for view in ["#/", "#/jobs"] {
        let tab = open(&browser, &agent, view);
        tab.wait("document.querySelectorAll('.even .name').length === 2");
        for width in [390, 1280, 1920] {
            tab.resize(width, false);
            tab.wait(ENDS_IN_SIGHT);
        }
        tab.eval("getSelection().selectAllChildren(document.querySelector('.name[href$=eu]'))");
        assert_eq!(tab.eval("getSelection().toString().trim()"), names[0].as_str());
    }
}

#[test]
fn now_counts_the_due_times_that_it_leaves_out() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let hour = (bellwether::sys::clock::now().wall.second().0 / 3_600 + 3) % 24;
    for number in 1..=7 {
        let job = json!({
            "name": format!("job-{number}"), "schedule": format!("0 0 {hour} * * *"),
            "timezone": "UTC", "command": "true",
        });
        agent.post("/v1/jobs", job).expect(201);
    }
    let tab = open(&browser, &agent, "");
    tab.click(".card-foot", "2 more due times");
    tab.wait("document.querySelectorAll('td[data-label=Job]').length === 7");
}

#[test]
fn a_failure_that_was_mended_or_acknowledged_is_calm() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["export", "payroll", "sync"] {
        add_job(&agent, name, json!({"command": "false"}));
        run_to_end(&agent, name);
    }
    agent.patch("/v1/jobs/export", json!({"command": "true"})).expect(201);
    let tab = open(&browser, &agent, "");
    tab.click("[aria-label='Actions for payroll']", "Acknowledge");
    tab.sees("This ends 1 incident.");
    assert_eq!(tab.eval("document.querySelector('dialog[open] form').checkValidity()"), false);
    tab.focus("dialog [name=reason]");
    tab.write("by hand");
    tab.press("Enter");
    tab.sees("bellwether ack payroll --reason 'by hand'");
    tab.sees("2 problems need attention");
    tab.click("[aria-label='Actions for export']", "Rerun");
    tab.confirm("Rerun");
    tab.sees("Succeeded.");
    tab.go("#/", "1 problem needs attention");
    assert_eq!(tab.texts(".calm .state"), ["recovered", "acknowledged"]);
    assert!(tab.texts(".calm td[data-label=Cause]")[1].starts_with("by hand by "));
    inspect(&tab, "ended");
    tab.go("#/runs", "succeeded");
    assert_eq!(tab.texts("td .state.broken"), ["failed"]);
    assert_eq!(tab.texts("td .state.off"), ["failed, acknowledged", "failed, mended"]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn the_incident_of_one_node_is_acknowledged_on_the_page_of_its_job() {
    let Some(browser) = Browser::start() else { return };
    let fleet = Fleet::new(|agent| agent);
    let leader = fleet.leader();
    let command = "[ $BELLWETHER_NODE_NAME = n1 ]";
    add_job(leader, "backup", json!({"command": command, "shell": true, "run_on": "all"}));
    leader.post("/v1/jobs/backup/run?wait=20s", "").expect(200);
    let tab = open(&browser, fleet.follower(), "#/jobs/backup");
    tab.sees("Open incidents");
    assert_eq!(tab.texts(".banner .tools button"), ["Rerun", "Acknowledge", "Silence"]);
    tab.click(".incidents", "Acknowledge on n2");
    tab.sees("This ends 1 incident.");
    tab.focus("dialog [name=reason]");
    tab.write("by hand");
    inspect(&tab, "acknowledge-node");
    tab.press("Enter");
    tab.sees("bellwether ack backup --node n2 --reason 'by hand'");
    let open = leader.get("/v1/incidents").json();
    assert_eq!((&open[0]["node_name"], &open[1]), (&json!("n3"), &Value::Null));
    leader.post("/v1/members/n3/drain", "").expect(200);
    tab.sees("To let n3 run it again: bellwether node undrain n3");
    assert_eq!(tab.texts(".banner .tools button"), ["Acknowledge", "Silence"]);
    tab.go("#/", "1 problem needs attention");
    assert_eq!(tab.texts("[aria-label='Actions for backup'] button"), ["Acknowledge", "Silence"]);
    tab.open_row("backup");
    tab.sees("Only for n3: bellwether ack backup --node n3 --reason TEXT");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_node_that_is_away_as_announced_is_no_problem() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    fleet.add_worker(Agent::builder());
    add_job(fleet.leader(), "backup", json!({"command": "true"}));
    fleet.workers[0].signal(libc::SIGTERM);
    let tab = open(&browser, fleet.follower(), "#/nodes");
    tab.sees("away as expected");
    tab.sees("Cluster healthy");
    tab.go("#/", "No job needs attention");
    tab.sees("Cluster healthy");
    tab.sees("3 of 4 nodes");
    assert_eq!(tab.texts(".calm :is(.state, .name)"), ["away", "n4"]);
    assert_eq!(tab.eval("document.title"), "Now · bellwether");
}
