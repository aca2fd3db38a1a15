//! How people find things and return to them, on a follower of three servers.

use super::access::inspect;
use super::driver::Browser;
use super::{Cluster, add_job, open, run_to_end};
use serde_json::json;

#[test]
fn a_link_a_reload_and_back_show_the_same() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    let note = "See https://wiki.example/a?b=1, not javascript:alert(1)";
    for name in (0..9).map(|number| format!("shop-{number}")) {
        let env = json!({"DB_PASSWORD": "hunter2"});
        add_job(
            agent,
            &name,
            json!({"command": "false", "run_on": "any", "note": note, "env": env}),
        );
        run_to_end(agent, &name);
    }
    let tab = open(&browser, agent, "");
    tab.open_row("shop-0");
    tab.wait("document.querySelectorAll('.note a').length === 1");
    assert_eq!(tab.eval("document.querySelector('.note a').href"), "https://wiki.example/a?b=1");
    tab.click("main", "7 days");
    tab.reload("9 problems");
    assert_eq!(tab.texts("[aria-pressed=true]"), ["7 days"]);
    tab.sees("Nothing will run");
    tab.eval("addEventListener('click', () => { window.leftAt = scrollY; })");
    tab.click(".lane", "shop-0");
    tab.sees("env.DB_PASSWORD = ********");
    assert_eq!(tab.eval("[document.title, scrollY]"), json!(["(9) shop-0 · bellwether", 0]));
    tab.eval("history.back()");
    tab.sees("9 problems");
    tab.wait("leftAt > 100 && Math.abs(scrollY - leftAt) < 2");

    tab.go("#/jobs/shop-0", "Definition");
    assert_eq!(tab.eval("document.body.outerHTML.includes('hunter2')"), false);
    tab.click("main", "Show secret values");
    tab.sees("hunter2");
    tab.reload("env.DB_PASSWORD = ********");

    tab.go("#/runs?since=1h", " bellwether runs --since 1h");
    assert!(tab.texts("#command")[0].starts_with("TZ="));
    tab.go("#/runs?job=shop", "There is no job named");
    assert_eq!(tab.eval("document.querySelector('[name=job]').value"), "shop");
    inspect(&tab, "no-such-job");
    tab.click(".banner", "shop-3");
    tab.sees("it exited with status 1");
    assert_eq!(tab.texts("td .name"), ["shop-3"]);
}

#[test]
fn the_next_24_hours_are_a_list_in_the_order_of_the_clock() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    for (name, every) in [("sync", "430m"), ("backup", "620m"), ("ping", "2h"), ("far", "30h")] {
        let job = json!({"name": name, "schedule": format!("@every {every}"), "command": "true"});
        agent.post("/v1/jobs", job).expect(201);
    }
    agent.post("/v1/jobs/sync/disable", json!({"for": "8h"})).expect(200);
    let tab = open(&browser, agent, "");
    tab.click("main", "Show all");
    tab.sees("Frequent jobs");
    assert_eq!(tab.texts("td .name"), ["backup", "sync", "backup", "sync", "ping"]);
    let next = &agent.get("/v1/jobs/backup").json()["next"];
    let clock = tab.eval(&format!("new Date({next}).toTimeString().slice(0, 5)"));
    let first = &tab.texts("td")[0];
    assert!(first.ends_with(&format!("{} in 10 h", clock.as_str().expect("a time"))), "{first}");
    inspect(&tab, "tonight");
    agent.post("/v1/pause", "").expect(200);
    tab.sees("Stopped: the cluster is paused");
    assert_eq!(tab.texts(".stop"), ["Stopped: the cluster is paused"; 5]);
}
