//! How people understand and resolve an incident, on a follower of three servers.

use super::driver::Browser;
use super::{Cluster, add_job, open, run_to_end};
use crate::common::{Agent, DEADLINE, leader_of, wait_until};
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
    tab.sees("It exited with status 3. disk full");
    tab.sees("Note: Ask Ann");
    tab.sees("Cluster healthy");
    tab.click(".problems", "Output");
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
fn a_bad_edit_is_silenced_and_rolled_back() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let job = || follower.get("/v1/jobs/report").json();
    add_job(follower, "report", json!({"command": "echo sales", "run_on": "any"}));
    follower.patch("/v1/jobs/report", json!({"command": "ehco sales"})).expect(201);
    let failure = run_to_end(follower, "report");

    let tab = open(&browser, follower, "");
    tab.click(".problems", "Silence");
    tab.focus("dialog [name=note]");
    tab.write("looking into it");
    tab.press("Enter");
    tab.sees("silenced until");
    assert_eq!(job()["silence"]["note"], "looking into it");
    tab.click(".problems", "report");
    tab.sees("+ command = ehco sales");
    assert_eq!(tab.texts(".versions del"), ["− command = echo sales"]);
    tab.click(".versions", "Roll back to this");
    assert_eq!(job()["command"], "ehco sales", "the button asks first");
    tab.click(".versions", "Roll back to version");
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
    tab.click(".versions", "Roll back to this");
    tab.click(".versions", "Roll back to version");
    tab.sees("Overview");
}

#[test]
fn the_cluster_shows_who_holds_a_lock_and_what_is_suspended() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["dump", "vacuum"] {
        add_job(&agent, name, json!({"command": "sleep 600", "lock": "database"}));
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let tab = open(&browser, &agent, "#/jobs/vacuum");
    tab.click(".heading", "Disable");
    tab.wait("document.activeElement.name === 'for'");
    tab.press("ArrowDown");
    tab.focus("dialog [name=reason]");
    tab.write("migration");
    tab.press("Enter");
    tab.sees("1 queued run will still start");
    tab.sees("It is disabled: migration");
    assert!(tab.texts(".banner.off")[1].contains(", until "), "{}", tab.text());
    tab.go("#/nodes", "migration");
    let cells = tab.texts("td:is([data-label=Lock], [data-label='Held by'], [data-label=Waiting])");
    assert_eq!(cells, ["database", "dump", "1 run"]);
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
    tab.sees(&format!("Its lock db is held on n{}, which does not respond", victim + 1));
    let id = runs()[0]["id"].as_str().expect("an id").to_owned();
    tab.go("#/jobs?state=unknown", "dump");
    tab.go("#/jobs/dump", "Unknown: since");
    tab.wait("document.querySelector('td').innerText === 'unknown'");
    assert_eq!(tab.texts("td[data-label=Duration]"), [""]);
    tab.go(&format!("#/jobs/dump/runs/{id}"), "Unknown. Its node cannot be reached (last seen");
    tab.click(".heading", "Kill");
    tab.click(".heading", "Kill the run on");
    tab.sees(&format!("The kill waits for n{}, which does not respond", victim + 1));
    assert!(!tab.text().contains("SIG"), "{}", tab.text());
    tab.go("#/nodes", "unknown");
    tab.sees("Remove vote");
    let forget = format!("/v1/jobs/dump/executions/{id}/forget?dry-run");
    wait_until(DEADLINE, "it is gone", || (client.post(&forget, "").status == 200).then_some(()));
    tab.go(&format!("#/jobs/dump/runs/{id}"), "Forget");
    tab.click(".heading", "Forget");
    tab.click(".heading", "It may still be running on");
    wait_until(DEADLINE, "it is lost", || (runs()[0]["state"] == "lost").then_some(()));
    add_job(&cluster.servers[leader], "dump", json!({"command": "true", "run_on": "any"}));
    tab.sees("Lost");
    tab.click(".heading", "Rerun");
    tab.sees("It may still be running");
    assert_eq!(runs()[1], Value::Null, "the button asks first");
    tab.click(".heading", "It may still be running");
    tab.sees("Succeeded.");
}
