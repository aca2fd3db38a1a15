//! What the person on call can do on the page to which an alert links.

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::{add_job, open, run_to_end};
use crate::common::{Agent, DEADLINE};
use crate::notify::serve;

#[test]
fn the_link_of_an_alert_leads_to_a_rollback_and_a_rerun_on_a_phone() {
    let Some(browser) = Browser::start() else { return };
    let (receiver, messages) = serve();
    let next_message = || -> Value {
        let (_, body) = messages.recv_timeout(DEADLINE).expect("a message");
        serde_json::from_str(&body).expect("JSON")
    };
    let agent = Agent::builder().flag("--notify-url", "https://cron.example.org").start();
    let keys = json!({
        "command": "echo sales", "shell": true, "note": "Ask Ann",
        "notify": {"webhook": format!("http://{receiver}/")},
    });
    add_job(&agent, "report", keys);
    run_to_end(&agent, "report");
    let command = "seq 9; echo KeyError: $((6 * 7)); echo Cleaning up; false";
    agent.patch("/v1/jobs/report", json!({"command": command})).expect(201);
    run_to_end(&agent, "report");
    let alert = next_message();
    let link =
        alert["url"].as_str().and_then(|url| url.strip_prefix("https://cron.example.org/ui/"));
    let link = link.expect("a link");

    let tab = open(&browser, &agent, "");
    tab.open_row("report");
    tab.sees("7\n8\n9\nKeyError: 42\nCleaning up");
    let on_now = tab.texts(".actions button");
    tab.go(link, "The job was changed since its last success");
    inspect(&tab, "alert");
    tab.resize(390, false);
    assert_eq!(tab.texts(".lines"), ["7 8 9 KeyError: 42 Cleaning up"]);
    assert_eq!(tab.texts(".banner.broken .job-now button"), on_now);
    assert_eq!(tab.texts(".main"), ["Rerun"]);
    assert_eq!(tab.texts(".lead .banner").len(), 1, "the output stays on the screen");
    tab.sees("Note: Ask Ann");
    tab.click(".job-now", "Roll back");
    tab.confirm("Roll back");
    tab.sees("The job has another command now");
    tab.click(".job-now", "Rerun");
    tab.sees("Succeeded.");
    tab.sees("sales");
    assert_eq!(next_message()["event"], "recovery");

    tab.go(link, "Failed, mended. A retry or a rerun has succeeded since.");
    tab.sees("Last outcome: succeeded in a rerun");
    assert_eq!(tab.texts(".lead .broken, .main"), Vec::<String>::new());
    inspect(&tab, "alert-mended");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn the_link_to_a_run_that_is_gone_leads_to_the_state_of_its_job() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "sync", json!({"command": "false", "keep": 1}));
    let links = [(); 3].map(|()| run_to_end(&agent, "sync"));
    let tab = open(&browser, &agent, &links[0]);
    tab.sees("is no longer kept");
    assert_eq!(tab.texts(".job-now button"), ["Rerun", "Acknowledge", "Silence"]);
    tab.click(".job-now", "Show the run");
    tab.sees("Exit code");
    assert_eq!(tab.eval("location.hash"), links[2]);
}

#[test]
fn a_phone_shows_the_state_of_a_job_before_its_buttons_and_run_asks_first() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "payroll", json!({"command": "true"}));
    agent.patch("/v1/jobs/payroll", json!({"schedule": "@every 24h"})).expect(201);
    let tab = open(&browser, &agent, "#/jobs");
    tab.resize(390, false);
    tab.sees("not run yet");
    assert_eq!(tab.texts("td[data-label='Next run']").len(), 1);
    tab.go("#/jobs/payroll", "nobody");
    let top =
        |selector| format!("document.querySelector('{selector}').getBoundingClientRect().top");
    assert_eq!(tab.eval(&format!("{} < {}", top(".banner"), top(".heading button"))), true);
    tab.click(".heading", "Run");
    tab.sees("This starts a run now");
    assert_eq!(agent.get("/v1/jobs/payroll/executions").json(), json!([]));
    tab.confirm("Run");
    tab.sees("Succeeded.");
}

fn fill(tab: &Tab<'_>, name: &str, text: &str) {
    let field = format!("dialog [name={name}]");
    tab.focus(&field);
    tab.eval(&format!("document.querySelector('{field}').select()"));
    tab.write(text);
}

#[test]
fn an_acknowledgement_offers_a_silence_and_a_silence_takes_free_times() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "sync", json!({"command": "false"}));
    run_to_end(&agent, "sync");
    let job = || agent.get("/v1/jobs/sync").json();
    let time =
        |text: &Value| text.as_str().expect("a time").parse::<jiff::Timestamp>().expect("valid");
    let minutes = |silence: &Value| {
        (time(&silence["until"]).as_second() - time(&silence["since"]).as_second()) / 60
    };
    let tab = browser.tab();
    tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": "Asia/Tokyo"}));
    tab.resize(1280, false);
    tab.load(&super::address(&agent));
    tab.click(".problems", "Acknowledge");
    tab.sees("The next failure alerts again");
    fill(&tab, "reason", "fix on Monday");
    fill(&tab, "end", "soon");
    tab.press("Enter");
    tab.wait("document.querySelector('dialog form:not([aria-busy]) .effect .broken')");
    assert_eq!(agent.get("/v1/incidents").json()[0]["state"], "open", "half of it is not done");
    fill(&tab, "end", "2h30m");
    tab.press("Enter");
    tab.sees("sync is acknowledged");
    assert_eq!(
        (minutes(&job()["silence"]), &job()["silence"]["note"]),
        (150, &json!("fix on Monday"))
    );

    for (from, end, wanted) in [("tomorrow 22:00", "45m", 45), ("tomorrow 22:00", "02:00", 240)] {
        agent.post("/v1/jobs/sync/unsilence", "").expect(200);
        tab.go("#/runs", "sync");
        tab.go("#/jobs/sync", "Definition");
        tab.click(".heading", "Silence");
        fill(&tab, "end", end);
        fill(&tab, "from", from);
        tab.sees("It will be silenced from ");
        tab.confirm("Silence");
        let planned = &job()["planned_silences"][0];
        assert_eq!(minutes(planned), wanted, "{end}");
        assert!(planned["since"].to_string().contains("T13:00:00Z"), "{planned}");
        tab.sees("Silence planned from ");
    }
}
