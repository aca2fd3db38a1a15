//! How people understand and resolve an incident, on a follower of three servers.

use crate::driver::Browser;
use crate::{Cluster, add_job, open, run_to_end};
use serde_json::{Value, json};

#[test]
fn a_failure_is_understood_in_one_click() {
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
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}
