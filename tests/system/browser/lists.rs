//! The filters of the lists of jobs and of the audit log, and the list of problems.

use super::access::inspect;
use super::driver::Browser;
use super::{TROUBLE, add_job, open, run_to_end};
use crate::callbacks::callback;
use crate::callbacks::receiver::Receiver;
use crate::common::{Agent, DEADLINE, wait_until};
use jiff::Timestamp;
use serde_json::{Value, json};

#[test]
fn the_filters_show_in_which_set_something_fails() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for (name, set, team) in [("a", "ops", "red"), ("b", "shop", "red & co"), ("c", "shop", "red")]
    {
        add_job(&agent, name, json!({"command": "false", "metadata": {"set": set, "team": team}}));
    }
    run_to_end(&agent, "b");
    let tab = open(&browser, &agent, "#/jobs");
    tab.click(".heading", "More filters");
    tab.sees("1 failing");
    let chips = ["shop 2 jobs 1 failing", "ops 1 job", "red & co 1 job 1 failing", "red 2 jobs"];
    assert_eq!(tab.texts(".facet:not([aria-label=State]) a"), chips);
    for (chip, count, jobs) in [
        ("shop", "2 jobs", &["b", "c"][..]),
        ("red & co", "1 job", &["b"]),
        ("red & co", "2 jobs", &["b", "c"]),
    ] {
        tab.click(".facets", chip);
        tab.wait(&format!("document.querySelector('[aria-label=Pages]').innerText === '{count}'"));
        assert_eq!(tab.texts("td .name"), jobs, "{chip}");
    }
}

#[test]
fn the_audit_log_is_filtered_and_paged() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    add_job(&agent, "backup", json!({"command": "false"}));
    let others = (0..50).map(|number| {
        json!({"name": format!("job-{number}"), "schedule": "@manually", "command": "true"})
    });
    agent.post("/v1/restore", Value::from_iter(others)).expect(200);
    let tab = open(&browser, &agent, "#/audit");
    tab.sees("job-49");
    assert!(!tab.text().contains("backup"));
    tab.click("main", "Older");
    tab.sees("backup");
    tab.go("#/audit", "job-49");
    tab.focus("[name=job]");
    tab.write("backup");
    tab.press("Enter");
    tab.sees("+ command = false");
    assert_eq!(tab.texts("td[data-label=Action]"), ["change", "create"]);
    tab.click("main", "Runs and kills");
    tab.sees("No matching entries");
    run_to_end(&agent, "backup");
    tab.wait("document.querySelector('td')?.innerText === 'run'");

    tab.go("#/audit?job=backup+&since=+1h", "+ command = false");
    tab.go("#/audit?since=soonish", "soonish");
    tab.reload("soonish");
    assert_eq!(tab.eval(TROUBLE), "");
    inspect(&tab, "audit-mistake");
    tab.focus("[name=since]");
    tab.write("1h");
    tab.press("Enter");
    tab.sees("job-49");
}

#[test]
fn a_page_past_the_end_leads_to_the_last_one() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let job = json!({"name": "backup", "schedule": "@daily", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    let tab = open(&browser, &agent, "#/runs");
    tab.sees("No matching runs");
    for (view, text) in [("jobs", "backup"), ("upcoming", "backup"), ("nodes", "leader")] {
        tab.go(&format!("#/{view}?start=500"), "The list ends before this page");
        tab.click("main", "Last page");
        tab.wait(&format!(
            "document.querySelector('main td')?.closest('tr').innerText.includes('{text}')"
        ));
    }
}

#[test]
fn failed_calls_do_not_hide_a_failed_job() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "false"}));
    run_to_end(&agent, "backup");
    let receiver = Receiver::always("HTTP/1.1 410 Gone\r\nContent-Length: 0\r\n\r\n");
    for number in 0..60 {
        let mut call = callback(&receiver.url(), Timestamp::now());
        call["name"] = format!("call-{number}").into();
        agent.post("/v1/jobs", call).expect(201);
    }
    wait_until(DEADLINE, "all calls have failed", || {
        (agent.get("/v1/executions?state=failed").json().as_array()?.len() == 61).then_some(())
    });
    let tab = open(&browser, &agent, "#/runs");
    tab.click(".heading", "Failed");
    tab.wait("document.querySelector('td[data-label=Job]')?.innerText === 'backup'");
    tab.sees("call-");
    inspect(&tab, "runs-with-calls");
    tab.click("main", "All calls");
    tab.click("main", "Older");
    tab.wait("document.querySelectorAll('main tbody tr').length === 10");
    assert!(!tab.text().contains("backup"));
}

#[test]
fn many_problems_are_all_listed_and_counted() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in (0..23).map(|number| format!("job-{number}")) {
        add_job(&agent, &name, json!({"command": "false"}));
        run_to_end(&agent, &name);
    }
    let tab = open(&browser, &agent, "");
    tab.sees("23 problems need attention");
    tab.wait("document.querySelectorAll('.problems .cause').length === 23");
}

/// Lets the page see that the job `report` is late. A real one takes longer than a test may.
const LATE: &str = "const send = window.fetch;
    window.fetch = async (url, options) => {
        if (!/summary|fields=.*states/.test(url)) return send(url, options);
        const reason = 'it waits for the lock db';
        const states = ['late', 'queued'].map((state) => ({state, since: new Date(), reason}));
        const body = await (await send(url)).json();
        const row = {...states[0], kind: 'job', name: 'report', job_name: 'report', cause: reason};
        const open = [{...row, states: states.slice(0, 1)}];
        const found = {states, triage: {...body.triage, verdict: '1 problem', open}};
        return Response.json(body[0] ? [{...body[0], states}] : {...body, ...found});
    };";

#[test]
fn a_job_whose_success_is_overdue_does_not_look_healthy_and_has_a_cause() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "report", json!({"command": "true"}));
    run_to_end(&agent, "report");
    let tab = open(&browser, &agent, "#/runs");
    tab.eval(LATE);
    tab.go("#/", "late");
    assert_eq!(tab.texts(".cause"), ["it waits for the lock db"]);
    tab.open_row("report");
    tab.sees("should have succeeded");
    tab.wait("document.querySelector('.details [data-command=\"bellwether run report\"]')");
    assert!(!tab.text().contains("No job needs attention"));
    tab.click(".problems", "Explain");
    tab.sees("Late: should have succeeded");
    assert_eq!(tab.texts(".banner.absent .cause"), ["It waits for the lock db."]);
    tab.go("#/jobs", "late");
    assert_eq!(tab.eval("document.querySelector('td [title]').title"), "late, queued");
}
