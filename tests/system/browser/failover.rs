//! What people see while servers of a cluster fail.

use super::driver::Browser;
use super::{TROUBLE, open};
use crate::common::{Agent, Net, make_key};

/// The name of the leader in the list of nodes.
const LEADER: &str = "[...document.querySelectorAll('main tr')]
    .find((row) => row.innerText.includes('leader'))?.querySelector('.name').innerText";

/// The row of a node that does not answer.
const FAILED: &str = "[...document.querySelectorAll('main tr')]
    .find((row) => row.innerText.includes('no response'))";

#[test]
fn a_page_goes_on_with_the_next_leader() {
    let Some(browser) = Browser::start() else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let key = home.path().join("key");
    make_key(env!("CARGO_BIN_EXE_bellwether").as_ref(), &key);
    let net = Net::draw();
    let start = |number| {
        let agent = Agent::builder().flag("--bootstrap-expect", "3");
        net.node(agent, number, &key).launch()
    };
    let mut agents = [1, 2, 3].map(start);
    agents.iter_mut().for_each(Agent::wait_until_ready_again);
    let old = agents[0].get("/v1/leader").json()["Name"].as_str().expect("a name").to_owned();
    let number: usize = old.trim_start_matches('n').parse().expect("a number");
    agents.rotate_left(number - 1);
    let [mut leader, witness, mut third] = agents;

    let tab = open(&browser, &witness, "#/nodes");
    tab.wait(&format!("{LEADER} === '{old}'"));
    let heads = "[...document.querySelectorAll('th')].map((head) => head.offsetHeight)";
    assert_eq!(tab.eval(&format!("Math.max(...{heads}) < 40")), true, "no word is broken");
    tab.sees("Cluster healthy");
    tab.sees("survives the loss of 1 server");
    assert_eq!(tab.texts("td[data-label=Vote]"), ["voter"; 3]);
    assert!(!tab.text().contains("dkron_server"), "automatic tags are folded");
    tab.click("main", "Pause all schedules");
    tab.sees("Cancel");
    tab.focus("[name=reason]");
    tab.write("moving");
    leader.kill9();
    tab.wait(&format!("{LEADER} && {LEADER} !== '{old}'"));
    // The new leader has told this one when it heard the old one last.
    tab.wait(&format!("{FAILED}?.querySelector('time')"));
    tab.sees("Cluster degraded");
    tab.sees(&format!("{old} does not respond. Start the agent there, or remove"));
    tab.sees("survives no further loss");
    third.kill9();
    tab.wait(&format!("{TROUBLE}.includes('no leader')"));
    let [a, b] = [number, (number + 1) % 3 + 1];
    tab.sees(&format!("n{} and n{} do not respond. Start the agent there. If", a.min(b), a.max(b)));
    tab.wait("document.querySelectorAll('td[data-label=\"Last seen\"] time').length === 3");
    assert!(!tab.text().contains("healthy"), "{}", tab.text());
    leader.relaunch();
    third.relaunch();
    tab.wait(&format!("{LEADER} && !{TROUBLE}"));
    // The field still has the focus and its text, and the new leader takes the change.
    tab.press("Enter");
    tab.press("Enter");
    tab.wait(&format!("{TROUBLE}.includes('paused') && {TROUBLE}.includes(': moving')"));
    tab.focus("[data-command='bellwether unpause']");
    tab.press("Enter");
    tab.confirm("Unpause");
    tab.wait(&format!("!{TROUBLE}"));

    leader.kill9();
    third.kill9();
    tab.wait(&format!("{TROUBLE}.includes('no leader')"));
    tab.go("#/", "bellwether help cluster recover");
    assert_eq!(tab.texts("h1"), ["This server reaches no leader"]);
    let banners = tab.texts("main > .banner.broken");
    assert_eq!(banners.len(), 1, "{banners:?}");
    assert!(banners[0].contains("no jobs start") && banners[0].contains("cluster recover"));
    assert!(!banners[0].contains("majority of the voters"), "it says the same twice: {banners:?}");
    assert_eq!(tab.eval(&format!("{TROUBLE}.includes('no leader')")), false);
}
