//! What the pages of a node, a receiver and a run say of work that was cancelled or acknowledged.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use bellwether::api::{Role, token_line};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::access::inspect;
use super::driver::Browser;
use super::fleet::Fleet;
use super::{add_job, address, open, run_to_end};
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::{Agent, DEADLINE, wait_until};

fn add_call(agent: &Agent, name: &str, receiver: &Receiver, at: Timestamp, keys: &Value) {
    let mut call = callback(&receiver.url(), at);
    call["name"] = name.into();
    for (key, value) in keys.as_object().expect("keys") {
        call[key] = value.clone();
    }
    agent.unix().post("/v1/jobs", call).expect(201);
}

#[test]
fn acknowledged_work_has_its_reason_and_is_no_problem() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let acknowledge = |job: &str, reason: &str| {
        agent.post(&format!("/v1/jobs/{job}/ack"), json!({"reason": reason})).expect(200);
    };
    add_job(&agent, "report", json!({"command": "false"}));
    let runs = ["sent <b>by hand</b>", "obsolete"].map(|reason| {
        run_to_end(&agent, "report");
        let run = run_to_end(&agent, "report");
        acknowledge("report", reason);
        (run, reason)
    });
    let author = agent.get("/v1/incidents?state=acknowledged").json()[0]["acknowledged_by"].take();
    let tab = open(&browser, &agent, "#/runs");
    tab.sees("report");
    for (run, reason) in runs {
        tab.go(&run, &format!("Acknowledged by {}: {reason}", author.as_str().expect("a name")));
    }
    inspect(&tab, "run-acknowledged");

    let gone = Receiver::always(&OK.replace("200", "410"));
    for name in ["a", "b", "c"] {
        add_call(&agent, name, &gone, Timestamp::now(), &json!({"retries": 0}));
    }
    let view = format!("#/receivers/http%3A%2F%2F{}", gone.address);
    tab.go(&view, "3 calls ended without being delivered");
    acknowledge("a", "old");
    tab.sees("2 calls ended without being delivered");
    inspect(&tab, "receiver-in-part");
    gone.take();
    tab.click("main", "Rerun");
    tab.sees("Rerun 2 jobs");
    tab.confirm("Rerun");
    wait_until(DEADLINE, "both have failed again", || {
        let errors = |name| agent.get(&format!("/v1/jobs/{name}")).json()["error_count"].take();
        (["a", "b", "c"].map(errors) == [1, 2, 2]).then_some(())
    });
    assert_eq!(gone.take().len(), 2);
    acknowledge("b", "old");
    acknowledge("c", "wrong");
    tab.sees("Acknowledged: 3 undelivered calls");
    assert_eq!(tab.texts("main .broken"), [""; 0]);
    assert_eq!(tab.texts("main tbody button"), ["Delete"]);
    inspect(&tab, "receiver-acknowledged");
}

#[test]
fn the_time_of_a_delivery_is_that_of_the_browser() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let receiver = Receiver::always(OK);
    let tab = open(&browser, &agent, "#/jobs");
    tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": "Asia/Kolkata"}));
    tab.reload("Jobs");
    for (name, zone, is_ephemeral) in [("a", "UTC", true), ("b", "America/New_York", false)] {
        let keys = json!({"timezone": zone, "ephemeral": is_ephemeral});
        add_call(&agent, name, &receiver, Timestamp::now(), &keys);
        tab.go(&format!("#/jobs/{name}"), "It was delivered at");
        let runs = agent.get("/v1/executions?state=succeeded").json();
        let run = runs.as_array().expect("a list").iter().find(|run| run["job_name"] == name);
        let end = &run.expect("its run")["finished_at"];
        let end = tab.eval(&format!("new Date({end}).toTimeString().slice(0, 5)"));
        tab.sees(&format!("{} with the status 200", end.as_str().expect("a time")));
        assert!(
            !is_ephemeral || !tab.texts(".card-body p").concat().contains(zone),
            "{}",
            tab.text()
        );
    }
    for (text, wanted) in [
        ("at 2020-03-29 03:00 Europe/Berlin.", "at 29 Mar 2020, 06:30."),
        ("at 2020-03-29 01:59:59 Europe/Berlin", "at 29 Mar 2020, 06:29"),
        ("at 2020-10-25 02:30+01:00 Europe/Berlin", "at 25 Oct 2020, 07:00"),
        ("at 2020-01-01 00:00 Mars/Olympus", "at 2020-01-01 00:00 Mars/Olympus"),
        (r#": "due at 2020-01-01 00:00 UTC""#, r#": "due at 2020-01-01 00:00 UTC""#),
    ] {
        let script =
            format!("import('./base/text.js').then((it) => it.withLocalTime({}))", json!(text));
        assert_eq!(tab.eval(&script), wanted);
    }
}

#[test]
fn the_page_of_a_node_has_its_own_calls_and_no_false_calm() {
    let Some(browser) = Browser::start() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let tokens = directory.path().join("tokens");
    let line = |name| token_line(name, Role::Read, name).expect("a name");
    fs::write(&tokens, format!("{}\n{} jobs=shop-*", line("all"), line("shop"))).expect("room");
    fs::set_permissions(&tokens, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let fleet = Fleet::new(|server| server.flag("--token-file", tokens.to_str().expect("a path")));
    let agent = fleet.leader();
    let api = agent.unix();
    let here = json!({"node": "n1"});
    let later = Timestamp::now() + SignedDuration::from_hours(2);
    let [own, other] = [OK; 2].map(Receiver::always);
    add_call(agent, "call-1", &own, later, &json!({"tags": here}));
    add_call(agent, "call-2", &own, later, &json!({"tags": {"node": "n2"}}));
    add_call(agent, "call-3", &other, later, &json!({"tags": {"node": "n2"}}));
    api.post("/v1/pause?skip", "").expect(200);
    let schedule = format!("@at {:.0}", Timestamp::now() + SignedDuration::from_secs(3));
    let once = json!({"name": "once", "schedule": schedule, "command": "true", "tags": here});
    api.post("/v1/jobs", once).expect(201);
    wait_until(DEADLINE, "its time has passed", || {
        (api.get("/v1/jobs/once?fields=stage").json()["stage"] == "cancelled").then_some(())
    });
    api.post("/v1/unpause", "").expect(200);
    for name in ["slow", "stopped"] {
        add_job(agent, name, json!({"command": "sleep 600", "tags": here}));
        api.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }

    let tab = open(&browser, agent, "#t=all");
    tab.sees("Next 24 hours");
    tab.go("#/nodes/n1", "from then on");
    tab.wait("document.querySelectorAll('.state.live').length >= 4");
    let run = api.get("/v1/jobs/stopped/executions?state=all").json()[0]["id"].take();
    let run = run.as_str().expect("an id");
    api.post(&format!("/v1/jobs/stopped/executions/{run}/kill"), "").expect(200);
    let calls = format!("{} 1 callback from then on", own.address);
    assert_eq!(tab.texts(".plan td[data-label=Job]"), [calls]);
    for (job, state) in [("once", "cancelled"), ("stopped", "killed")] {
        tab.wait(&format!(
            "[...document.querySelectorAll('td[data-label=Name]')].find((cell) =>
                cell.innerText === '{job}').previousSibling.innerText.trim() === '{state}'"
        ));
    }
    assert!(!tab.text().contains("+00:00"), "{}", tab.text());
    inspect(&tab, "node-aftermath");

    tab.load("about:blank");
    tab.load(&format!("{}#t=shop", address(agent)));
    tab.sees("shop");
    tab.go("#/nodes/n1", "None of your jobs will run");
    let empty = tab.texts(".empty");
    assert!(empty.len() == 4 && empty.iter().all(|it| it.starts_with("None of your")), "{empty:?}");
    inspect(&tab, "node-scoped");
}
