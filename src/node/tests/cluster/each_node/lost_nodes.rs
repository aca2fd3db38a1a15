//! What a recipient and an outside monitor hear about nodes that are gone or rejected.

use std::time::Duration;

use serde_json::json;

use bellwether_base::ident::{Boot, StoreId};
use bellwether_consensus::mesh::{NodeIdentity, ProvenRole};
use bellwether_notification::Heartbeat;

use super::super::fleet::{Fleet, Message};
use super::super::plan::Fault;
use super::scenarios::act;
use crate::Input;

#[test]
fn the_end_of_a_drain_excuses_only_a_node_that_is_already_away() {
    for (steps, wanted) in [
        ("drain 2 1h, undrain 2, crash 2, wait 75", "node_failure"),
        ("drain 2 1h, undrain 2, cut 2, wait 75", "node_failure"),
        ("drain 4 1h, undrain 4, cut 4, wait 75", "node_failure"),
        ("drain 2 30s, wait 40, crash 2, wait 75", "node_failure"),
        ("drain 2 1h, cut 2 100, wait 150, undrain 2, crash 2, wait 75", "node_failure"),
        ("drain 2 1h, crash 2, wait 900", ""),
        ("drain 2 1h, undrain 2, stop 2, wait 500", ""),
        ("drain 2 1h, cut 2, wait 30, undrain 2, wait 500", ""),
        ("drain 2 30s, cut 2, wait 500", ""),
        ("drain 2 30s, cut 2, wait 700", "node_failure"),
    ] {
        let mut fleet = Fleet::new(3, 1, 1);
        act(&mut fleet, &format!("wait 10, {steps}"));
        let messages = fleet.messages();
        let events = Vec::from_iter(messages.iter().map(Message::event));
        assert_eq!(events.join(" "), wanted, "{steps}");
    }
}

/// Without recipients, each delivery is a heartbeat.
fn heartbeats(fleet: &Fleet) -> usize {
    fleet.world.machines.iter().map(|machine| machine.launcher.deliveries).sum()
}

/// The workers are n4 and n5. After the steps, 100 seconds are observed.
#[test]
fn a_leader_sends_no_heartbeat_after_five_minutes_without_any_worker() {
    for (steps, beats) in [
        ("cut 4, cut 5, wait 180", true),
        ("cut 4, cut 5, wait 305", false),
        ("part 4, crash 5, wait 305", false),
        ("cut 4, wait 400", true),
        ("cut 4, wait 400, cut 5, wait 180", true),
        ("cut 4 400, cut 5, wait 410", true),
        ("cut 4, cut 5, wait 200, transfer, wait 105", false),
        ("cut 4, cut 5, wait 400, transfer", false),
        ("cut 4, cut 5, wait 400, remove 4, remove 5", true),
        ("stop 4, stop 5, wait 900", true),
        ("drain 4, drain 5 1h, cut 4, cut 5, wait 400", true),
        ("transient, cut 4, cut 5, wait 400", true),
        ("idle, cut 4, cut 5, wait 400", true),
        ("stop 4, cut 5, wait 305", false),
        ("drain 4, cut 5, wait 305", false),
        ("cut 5, wait 400, drain 4 1h, wait 60, stop 4, wait 100", true),
    ] {
        let mut fleet = Fleet::new(3, 2, 1);
        fleet.world.notifications.rules.clear();
        fleet.world.notifications.heartbeat = Some(Heartbeat::Command("beat".into()));
        for machine in &mut fleet.world.machines[3..] {
            machine.work = !steps.starts_with("idle");
            if steps.starts_with("transient") {
                machine.remove_after = Some(Duration::from_hours(1));
            }
        }
        fleet.pass_seconds(10);
        for step in steps.split(", ") {
            match step {
                "transient" | "idle" => {}
                "transfer" => drop(fleet.post("/v1/voters/transfer", &json!({}))),
                _ => act(&mut fleet, step),
            }
        }
        let before = heartbeats(&fleet);
        fleet.pass_seconds(100);
        assert_eq!(heartbeats(&fleet) > before, beats, "{steps}");
        let is_logged = fleet.world.notes.keys().any(|it| it.contains("no worker has responded"));
        assert!(beats || is_logged, "{steps}");
    }
}

/// For these `seconds`, the leader refuses a later start of n4 beside the connected one.
fn knock(fleet: &mut Fleet, who: &str, seconds: u64) {
    let own = fleet.world.machines[3].identity();
    let mut peer = NodeIdentity { boot: Boot(own.boot.0 + 1), ..own };
    let role = match who {
        "stranger" => ProvenRole::UnknownPeer,
        "n4" | "n5" => ProvenRole::Worker(who.into()),
        _ => ProvenRole::Server,
    };
    if who == "other-store" {
        peer.store = StoreId(1);
    }
    for _ in 0..seconds {
        if let Some(leader) = fleet.world.leader() {
            fleet.world.input(leader, Input::SecondStart(peer, role.clone()));
        }
        fleet.pass_seconds(1);
    }
}

#[test]
fn a_rejected_copy_is_a_standing_problem_for_as_long_as_it_asks() {
    let restarts = ["cut 4 9, knock n4 8, wait 4"; 12].join(", ");
    for (steps, wanted) in [
        ("knock copy 200", "problem"),
        ("knock n4 200", "problem"),
        ("knock copy 100, wait 200", "problem problem_recovery"),
        ("knock copy 100, transfer, knock copy 300", "problem"),
        ("knock copy 100, transfer, wait 200", "problem problem_recovery"),
        ("knock copy 100, stop 4, knock copy 300", "problem"),
        ("save, crash 4 1, wait 20, stop 4, wait 5, put-back, wait 300", "problem"),
        ("knock stranger 200", ""),
        ("knock n5 200", ""),
        ("knock other-store 200", ""),
        ("knock n4 5, wait 100, knock n4 5, wait 200", ""),
        ("cut 4 40, knock n4 35, wait 200", ""),
        (&format!("{restarts}, wait 200"), ""),
    ] {
        let mut fleet = Fleet::new(3, 1, 1);
        fleet.pass_seconds(10);
        for step in steps.split(", ") {
            match Vec::from_iter(step.split(' '))[..] {
                ["knock", who, seconds] => knock(&mut fleet, who, seconds.parse().expect(step)),
                ["transfer"] => drop(fleet.post("/v1/voters/transfer", &json!({}))),
                ["save"] => fleet.world.fault(Fault::Save(3)),
                ["put-back"] => fleet.world.fault(Fault::PutBack(3)),
                _ => act(&mut fleet, step),
            }
        }
        let messages = fleet.messages();
        let events = Vec::from_iter(messages.iter().map(Message::event));
        assert_eq!(events.join(" "), wanted, "{steps}");
        assert!(messages.iter().all(|message| message.names("n4")), "{messages:?}");
    }
}

#[test]
fn the_alert_about_a_dead_node_names_the_jobs_that_it_has_open_runs_of() {
    let mut fleet = Fleet::new(1, 1, 1);
    fleet.pass_seconds(10);
    for name in ["dump", "report"] {
        let tags = json!({"node": "n2"});
        let job = json!({"name": name, "schedule": "@manually", "command": "true", "tags": tags});
        fleet.post("/v1/jobs", &job);
    }
    act(&mut fleet, "cut 2");
    fleet.post("/v1/jobs/dump", &json!(null));
    act(&mut fleet, "wait 200");
    let messages = fleet.messages();
    let [alert] = &messages[..] else { panic!("{} messages", messages.len()) };
    assert!(alert.text().contains(" It has open runs of dump."), "{}", alert.text());
}
