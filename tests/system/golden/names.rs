//! The name of a node whose directory a released version wrote.

use super::agent;
use super::baselines::selected;
use super::directory::copy;
use bellwether_needs::{Need, has};

#[test]
fn a_node_keeps_its_name_on_another_host() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        let dir = copy(baseline, "single");
        let agent = agent().data_dir(dir.path()).start();
        assert_eq!(agent.unix().get("/v1/").json()["agent"]["name"], "golden");
    }
}
