//! Simulations of a healthy night, in which nobody must be woken.

use std::time::Duration;

use serde_json::json;

use bellwether_job::NotificationKind::{self, Late, Long};
use bellwether_scheduler::store::{Notification, Record};

use super::super::disk::decode;
use super::conditions::{add, with_two_workers};
use super::machine::SECOND;
use super::world::World;

/// All notifications that the leaders have decided.
pub(super) fn decided(world: &World) -> Vec<Notification> {
    let mut all = Vec::new();
    for raw in &world.watch.committed {
        if let Record::Notifications(changes) = decode(raw).record {
            all.extend(changes.decided);
        }
    }
    all
}

/// The kinds of those about the job `name`.
pub(super) fn events(world: &World, name: &str) -> Vec<NotificationKind> {
    let job = world.watch.oracle.state.job_named(name).expect("it exists").id;
    decided(world).iter().filter(|it| it.job == job).map(|it| it.kind).collect()
}

#[test]
fn a_job_that_waits_for_a_lock_is_late_only_when_the_holder_is_long() {
    for (run_on, warn_after, of_holder, of_waiter) in [
        ("any", "1h", None, None),
        ("all", "1h", None, None),
        ("any", "70s", Some(Long), Some(Late)),
    ] {
        let mut world = with_two_workers(1);
        let seconds = if run_on == "all" { 30 } else { 90 };
        for machine in &mut world.machines {
            machine.launcher.lasts = Some(Duration::from_secs(seconds));
            machine.launcher.fails = Some(false);
        }
        let holder = json!({
            "schedule": "0 1 0 * * *", "lock": "db", "run_on": run_on, "warn_after": warn_after,
            "start_deadline": "15s",
        });
        add(&mut world, "a", holder);
        let waiter = json!({
            "schedule": "1 1 0 * * *", "lock": "db", "run_on": "any", "start_deadline": "15s",
        });
        add(&mut world, "b", waiter);
        world.pass(230 * SECOND);
        let waiter = world.watch.oracle.state.job_named("b").expect("it exists");
        assert_eq!(waiter.counts().success_count, 1);
        assert_eq!(events(&world, "a").first().copied(), of_holder, "{run_on} {warn_after}");
        assert_eq!(events(&world, "b").first().copied(), of_waiter, "{run_on} {warn_after}");
    }
}
