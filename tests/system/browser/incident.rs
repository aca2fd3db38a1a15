//! How people understand and resolve an incident, on a follower of three servers.

use super::access::inspect;
use super::driver::Browser;
use super::fleet::SETTLES_WITHIN;
use super::{Cluster, add_job, open, run_to_end};
use crate::common::commands::wait_for_text;
use crate::common::{Agent, DEADLINE, leader_of, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};

#[test]
fn a_failure_is_understood_in_one_click_and_run_again_in_two() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let room = cluster.home.path().join("room");
    let command =
        format!("echo dumping; test -e {} || {{ echo disk full; exit 3; }}", room.display());
    let keys = json!({
        "command": command, "shell": true, "run_on": "any", "retries": 1, "note": "Ask Ann",
    });
    add_job(follower, "backup", keys);
    run_to_end(follower, "backup");

    let tab = open(&browser, follower, "");
    tab.sees("disk full status 3");
    tab.open_row("backup");
    tab.sees("Ask Ann");
    tab.sees("Cluster healthy");
    tab.click(".problems", "dumping | disk full");
    tab.sees("Exit code");
    tab.sees("dumping\ndisk full");
    assert_eq!(tab.texts(".command"), [command]);
    assert_eq!(tab.texts(".siblings .state"), ["failed"; 2]);
    assert!(tab.texts(".siblings [aria-current]")[0].contains("attempt 2"));
    std::fs::write(room, "").expect("room");
    tab.click(".heading", "Rerun");
    tab.sees("Succeeded.");
    assert!(tab.texts(".figures div").contains(&"Trigger rerun".to_owned()), "{}", tab.text());
    tab.go("#/", "No job needs attention");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn each_value_that_has_failed_is_shown_and_repeated() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "pay", json!({"command": "false", "params": {"N": {"default": "0"}}}));
    for value in ["1", "2"] {
        agent.post("/v1/jobs/pay/run?wait=1m", json!({"params": {"N": value}})).expect(200);
    }
    agent.patch("/v1/jobs/pay", json!({"command": "true"})).expect(201);
    let tab = open(&browser, &agent, "");
    tab.open_row("pay");
    tab.sees("last with N=\"2\"");
    tab.go("#/jobs/pay", "Open incidents");
    tab.sees("with N=\"1\"");
    inspect(&tab, "job-incidents");
    tab.click(".banner", "Rerun");
    tab.sees("Rerun 2 due times of pay");
    tab.confirm("Rerun");
    tab.go("#/", "No job needs attention");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn the_earlier_failures_of_a_schedule_are_offered() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "pay", json!({"command": "false"}));
    agent.patch("/v1/jobs/pay", json!({"schedule": "@every 1s"})).expect(201);
    wait_for_text(&agent, "rerun pay --dry-run", "due times: bellwether rerun pay --since 2");
    agent.patch("/v1/jobs/pay", json!({"schedule": "@manually"})).expect(201);
    wait_for_text(&agent, "status", "Running: nothing");
    agent.patch("/v1/jobs/pay", json!({"command": "true"})).expect(201);
    let tab = open(&browser, &agent, "");
    tab.click(".problems", "Rerun");
    tab.sees("due times, with the earlier failures since");
    tab.click_on("document.querySelector('dialog [name=all]')");
    tab.confirm("Rerun");
    wait_until(DEADLINE, "each is repeated once", || {
        let job = agent.get("/v1/jobs/pay").json();
        (job["success_count"] == job["error_count"]).then_some(())
    });
}

#[test]
fn a_bad_edit_is_silenced_and_rolled_back() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let job = || follower.get("/v1/jobs/report").json();
    add_job(follower, "report", json!({"command": "echo sales", "run_on": "any"}));
    run_to_end(follower, "report");
    follower.patch("/v1/jobs/report", json!({"command": "ehco sales"})).expect(201);
    let failure = run_to_end(follower, "report");

    let tab = open(&browser, follower, "");
    tab.click(".problems", "Silence");
    tab.sees("Cancel");
    tab.focus("dialog [name=reason]");
    tab.write("looking into it");
    tab.press("Enter");
    tab.sees("No job needs attention");
    tab.sees("looking into it by ");
    assert_eq!(job()["silence"]["note"], "looking into it");
    tab.click(".calm", "report");
    tab.sees("The job was changed since its last success");
    tab.sees("+ command = ehco sales");
    assert_eq!(tab.texts(".versions del"), ["− command = echo sales"]);
    tab.click(".versions", "Undo this change");
    tab.sees("Cancel");
    assert_eq!(job()["command"], "ehco sales", "the button asks first");
    assert_eq!(tab.texts("dialog del"), ["− command = ehco sales"]);
    // A colleague's change is not undone unseen.
    follower.patch("/v1/jobs/report", json!({"retries": 2})).expect(201);
    tab.click("dialog", "Roll back");
    tab.sees("The effect has changed");
    assert!(tab.texts("dialog del").contains(&"− retries = 2".to_owned()));
    assert_eq!(job()["retries"], 2);
    let [refusal] = &tab.complaints()[..] else { panic!("the browser reports one refusal") };
    assert!(refusal.to_string().contains("status of 412"), "{refusal}");
    inspect(&tab, "rollback");
    tab.confirm("Roll back");
    tab.wait("document.querySelector('.command').innerText === 'echo sales'");
    assert_eq!(job()["command"], "echo sales");
    tab.click(".heading", "Unsilence");
    tab.wait("!document.querySelector('main').innerText.includes('Silenced')");
    // The run keeps the command that it had.
    tab.go(&failure, "The job has another command now");
    assert_eq!(tab.texts(".command"), ["ehco sales"]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());

    tab.go("#/audit?action=silence", "looking into it");

    follower.delete("/v1/jobs/report", "").expect(200);
    tab.go("#/jobs/report", "This job was deleted");
    tab.click(".heading", "Restore");
    tab.confirm("Restore");
    tab.sees("Overview");
}

#[test]
fn several_edits_since_a_success_are_one_difference_until_they_are_undone() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "report", json!({"command": "true"}));
    run_to_end(&agent, "report");
    agent.patch("/v1/jobs/report", json!({"timeout": "30m"})).expect(201);
    agent.patch("/v1/jobs/report", json!({"command": "false"})).expect(201);
    run_to_end(&agent, "report");
    let tab = open(&browser, &agent, "");
    tab.open_row("report");
    tab.sees("+ command = false");
    tab.go("#/jobs/report", "since its last success");
    assert_eq!(tab.texts(".banner ins"), ["+ command = false", "+ timeout = 30m0s"]);
    tab.click(".banner", "Roll back");
    tab.confirm("Roll back");
    tab.wait("!document.body.innerText.includes('since its last success')");
    tab.sees("Failing");
    assert_eq!(agent.get("/v1/jobs/report").json()["command"], "true");
}

#[test]
fn the_cluster_shows_who_holds_a_lock_and_what_is_suspended() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["dump", "vacuum"] {
        add_job(&agent, name, json!({"command": "sleep 600", "lock": "database"}));
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let tab = open(&browser, &agent, "#/jobs/dump");
    tab.click(".heading", "Disable");
    tab.wait("document.activeElement.name === 'for'");
    tab.press("ArrowDown");
    tab.focus("dialog [name=reason]");
    tab.write("migration");
    tab.press("Enter");
    tab.sees("Migration.");
    let banner = &tab.texts(".banner.off")[0];
    assert!(banner.starts_with("Disabled: ") && banner.contains(", until "), "{banner}");
    tab.go("#/nodes", "migration");
    let cells = tab.texts("td:is([data-label=Lock], [data-label='Held by'], [data-label=Waiting])");
    assert_eq!(cells, ["database", "dump", "vacuum"]);
    tab.click("[data-label='Held by']", "dump");
    tab.sees("Running.");
}

#[test]
fn a_dead_node_blocks_a_lock_and_its_lost_run_is_repeated_only_after_a_question() {
    let Some(browser) = Browser::start() else { return };
    let mut cluster = Cluster::start();
    let leader = leader_of(&cluster.servers);
    let client = cluster.servers[leader].unix();
    let victim = (leader + 2) % 3;
    for (name, node, command) in [("dump", victim, "sleep 600"), ("vacuum", leader, "true")] {
        let tags = json!({"node": format!("n{}", node + 1)});
        add_job(cluster.follower(), name, json!({"command": command, "lock": "db", "tags": tags}));
        client.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let runs = || client.get("/v1/jobs/dump/executions").json();
    wait_until(DEADLINE, "it runs", || (runs()[0]["state"] == "running").then_some(()));
    let tab = open(&browser, cluster.follower(), "");
    cluster.servers[victim].kill9();
    tab.sees(&format!("its lock db is held on n{}, which does not respond", victim + 1));
    let id = runs()[0]["id"].as_str().expect("an id").to_owned();
    tab.go("#/jobs?state=unknown", "dump");
    tab.go("#/jobs/dump", "Unknown: since");
    tab.wait("document.querySelector('td').innerText === 'unknown'");
    assert_eq!(tab.texts("td[data-label=Duration]"), [""]);
    tab.click(".heading", "Run");
    tab.sees(&format!("It may be missed: there is no response from n{}", victim + 1));
    tab.confirm("Cancel");
    tab.go(&format!("#/jobs/dump/runs/{id}"), "Unknown. Its node does not respond (last seen");
    tab.click(".heading", "Kill");
    tab.sees("The run stays open until");
    tab.confirm("Kill");
    tab.sees(&format!("The kill waits for n{}, which does not respond", victim + 1));
    assert!(!tab.text().contains("SIG"), "{}", tab.text());
    tab.go("#/nodes", "unknown");
    tab.sees("Remove vote");
    tab.sees("Forget the holder");
    inspect(&tab, "dead-server");
    tab.go("#/", "3 problems need attention");
    assert_eq!(tab.eval("document.title"), "(3) Now · bellwether");
    tab.open_row("vacuum");
    tab.click(".problems", "Forget the blocking run");
    tab.sees("The lock db becomes free for vacuum.");
    inspect(&tab, "forget");
    tab.confirm("Forget");
    let has_run = || (client.get("/v1/jobs/vacuum").json()["success_count"] == 1).then_some(());
    wait_until(DEADLINE, "the waiter has run", has_run);
    wait_until(DEADLINE, "it is lost", || (runs()[0]["state"] == "lost").then_some(()));
    add_job(&cluster.servers[leader], "dump", json!({"command": "true", "run_on": "any"}));
    tab.go(&format!("#/jobs/dump/runs/{id}"), "Lost");
    tab.click(".heading", "Rerun");
    tab.sees("is lost, and may still be running");
    assert_eq!(runs()[1], Value::Null, "the button asks first");
    tab.confirm("Rerun anyway");
    tab.sees("Succeeded.");

    tab.go("#/nodes", "Remove vote");
    tab.click("td", "Remove vote");
    tab.sees("The voters will be");
    tab.confirm("Remove vote");
    tab.click_on("document.querySelector('[data-command^=\"bellwether node remove\"]')");
    tab.confirm("Remove");
    assert_eq!(client.get("/v1/members").header("x-total-count"), Some("2"));
}

#[test]
fn a_lost_run_that_still_has_a_process_can_be_killed() {
    let Some(browser) = Browser::start() else { return };
    let mut cluster = Cluster::start();
    let leader = leader_of(&cluster.servers);
    let victim = (leader + 2) % 3;
    let tags = json!({"node": format!("n{}", victim + 1)});
    add_job(cluster.follower(), "dump", json!({"command": "sleep 600", "tags": tags}));
    let client = cluster.servers[leader].unix();
    client.post("/v1/jobs/dump/run", "").expect(200);
    let run = || client.get("/v1/jobs/dump/executions").json()[0].take();
    wait_until(DEADLINE, "it runs", || (run()["state"] == "running").then_some(()));

    cluster.servers[victim].signal(libc::SIGSTOP);
    wait_for_text(&cluster.servers[leader], "kill dump --forget", "of dump: lost\n");
    cluster.servers[victim].signal(libc::SIGCONT);
    wait_for_text(&cluster.servers[leader], "kill dump --forget", "lost; its process goes on");

    let tab = open(&browser, cluster.follower(), "");
    tab.go(&format!("#/jobs/dump/runs/{}", run()["id"].as_str().expect("an id")), "still running");
    tab.click(".heading", "Kill");
    tab.confirm("Kill");
    wait_until(DEADLINE, "it is killed", || (run()["still_running"] != true).then_some(()));
    assert_eq!(run()["state"], "lost");
}

#[test]
fn a_late_child_stands_under_its_failing_parent_and_a_manual_run_warns() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let Some(browser) = Browser::start() else { return };
    let mut agent = Agent::builder().in_the_past().start();
    add_job(&agent, "export", json!({"command": "false", "expect": "1m"}));
    add_job(&agent, "send", json!({"command": "true", "parent_job": "export"}));
    add_job(&agent, "archive", json!({"command": "true", "parent_job": "send"}));
    agent.stop_in_the_past();
    agent.restart();
    run_to_end(&agent, "export");
    add_job(&agent, "dump", json!({"command": "sleep 600"}));
    add_job(&agent, "upload", json!({"command": "true", "parent_job": "dump"}));
    agent.post("/v1/jobs/dump/run", "").expect(200);
    let tab = open(&browser, &agent, "#/jobs");
    for (child, cause) in [
        ("send", "export, which needs attention"),
        ("archive", "export, which needs attention"),
        ("upload", "dump, which has an open run"),
    ] {
        let runs = || agent.get(&format!("/v1/jobs/{child}/executions?state=all")).json();
        tab.go(&format!("#/jobs/{child}"), "Definition");
        tab.click(".heading", "Run");
        tab.sees(&format!("It runs twice: now, and after the next success or rerun of {cause}."));
        tab.confirm("Cancel");
        assert!(runs().as_array().expect("a list").iter().all(|run| run["trigger"] == "parent"));
    }
    let late = || agent.get("/v1/jobs?state=late").header("x-total-count") == Some("3");
    wait_until(SETTLES_WITHIN, "the chain is late", || late().then_some(()));
    tab.go("#/", "waits for export");
    assert_eq!(tab.texts(".problems .name"), ["export", "send", "archive"]);
    assert_eq!(tab.texts(".follows ~ .name"), ["send", "archive"]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}
