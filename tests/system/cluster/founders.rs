//! A new cluster whose third founder is missing.

use super::Cluster;
use crate::callbacks::recipe::Reminder;
use crate::common::commands::wait_for_text;

#[test]
fn two_founders_deliver_a_callback_and_name_the_third_that_has_died_at_once() {
    let mut cluster = Cluster::launch(3, 3);
    let mut third = cluster.agents.remove(2);
    // The first election comes later.
    for agent in &mut cluster.agents {
        agent.wait_for_log("founded a cluster");
    }
    third.kill9();
    cluster.wait_until_ready();
    let reminder = Reminder::new("reminder", 0, 0);
    reminder.order(&cluster.agents[0]);
    reminder.check_delivered(&cluster.agents[0]);
    for agent in &cluster.agents {
        wait_for_text(agent, "nodes", "n3");
        wait_for_text(agent, "voters", "n3");
    }
}

#[test]
fn status_names_the_founders_that_wait_for_another() {
    let mut cluster = Cluster::launch(2, 3);
    for agent in &mut cluster.agents {
        agent.wait_until_listening();
        let status = wait_for_text(agent, "status", "n1, n2");
        assert!(status.contains("found"), "{status}");
    }
}
