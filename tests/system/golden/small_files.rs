//! The file `disk-budget` as f2510e77 wrote it, and the files `outages` of 4e9bcdd8 and 8f731b79.

use super::agent;
use super::alerts::Recipient;
use super::baselines::{Baseline, FIFTH, NINTH, SIXTH};
use super::compare::check;
use super::directory::copy;
use crate::common::{DEADLINE, Net, wait_until};
use std::fs;

/// The disk of the recording had 512 MiB. An agent that cannot read the file leaves it as it is.
#[test]
fn the_disk_budget_grows_on_a_larger_disk() {
    let dir = copy(&FIFTH, "killed");
    let budget = || {
        let text = fs::read_to_string(dir.path().join("disk-budget")).expect("it was recorded");
        text.trim().parse::<u64>().expect("a number")
    };
    let recorded = budget();
    let mut agent = agent().data_dir(dir.path()).start();
    assert!(agent.stop().success());
    assert!(budget() > recorded);
}

/// The worker has reported that it has no leader, and then that it cannot start.
#[test]
fn a_node_ends_the_outage_that_is_over_and_keeps_the_other() {
    check_outages(&SIXTH);
    check_outages(&NINTH);
}

fn check_outages(baseline: &Baseline) {
    let dir = copy(baseline, "leaderless");
    let outages = || fs::read(dir.path().join("outages")).expect("it was recorded");
    let recorded = outages();
    let recipient = Recipient::new();
    let unused = Net::draw().address(1);
    let worker = recipient.agent().flag("--join", &unused).args(["--notify-no-leader"]);
    let _worker = worker.data_dir(dir.path()).launch();
    let left = wait_until(DEADLINE, "one outage is forgotten", || {
        Some(outages()).filter(|left| left[0] == 1)
    });
    // The file begins with the number of outages, in four bytes.
    assert!(recorded[4..].starts_with(&left[4..]), "{left:?}");
    check(baseline, "leaderless.messages", &String::from_iter(recipient.received()));
}
