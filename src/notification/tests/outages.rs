//! Tests of the alerts that a node sends without a leader.

use bellwether_base::ident::ClusterId;
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_job::NotificationRule;

use crate::{LeaderContact, Outages};

/// Follows `steps` of ten seconds each, and returns the messages with the number of their step.
///
/// The node has a leader (`+`), has none (`-`), has heard of its stop (`s`), leaves the report to
/// others (`u`), restarts (`r`), or fails to start (`x`). After `!`, the recipient is down or up.
fn messages(steps: &str) -> String {
    let rules = [NotificationRule { command: "tell".into(), ..NotificationRule::default() }];
    let mut stored = Vec::new();
    let mut outages = Outages::new(&rules, ClusterId(1), "n1", &stored);
    let mut is_down = false;
    let mut sent = Vec::new();
    for (number, step) in steps.chars().enumerate() {
        let ms = number as u64 * 10_000;
        let now = Now { mono: Mono(ms * 1_000_000), wall: Wall(ms as i64) };
        if matches!(step, 'r' | 'x') {
            outages = Outages::new(&rules, ClusterId(1), "n1", &stored);
        }
        match step {
            '+' => outages.observe(LeaderContact::Present, now),
            '-' | 'r' => outages.observe(LeaderContact::Missing, now),
            's' => outages.observe(LeaderContact::Stopped, now),
            'u' => outages.observe(LeaderContact::Unwatched, now),
            'x' => outages.start_failed(now.wall),
            _ => is_down = !is_down,
        }
        let deliverable = if is_down { Vec::new() } else { outages.undelivered() };
        for (outage, to) in deliverable {
            sent.push(format!(
                "{number} {}",
                if outage.is_over { "end" } else { outage.kind.name() }
            ));
            outages.delivered(&outage, to.id(), now.wall);
        }
        stored = outages.take_change().unwrap_or(stored);
    }
    sent.join(", ")
}

#[test]
fn an_outage_is_reported_once_and_ended_once() {
    let gone = "-".repeat(13);
    let back = "+".repeat(7);
    for (steps, wanted) in [
        ("------------+------------+".to_owned(), ""),
        ("u".repeat(100), ""),
        ("s".repeat(60) + &back, ""),
        ("s".repeat(61), "60 no_leader"),
        (format!("{gone}{gone}{back}{back}"), "12 no_leader, 32 end"),
        (format!("{gone}r{gone}r{back}r{back}"), "12 no_leader, 34 end"),
        (format!("{gone}++++++{gone}"), "12 no_leader"),
        (format!("{gone}{back}{gone}"), "12 no_leader, 19 end, 32 no_leader"),
        (format!("!{gone}r!"), "15 no_leader"),
        (format!("!{gone}{back}!"), ""),
        (format!("{gone}!{back}r+!"), "12 no_leader, 23 end"),
        (format!("{gone}!{back}{gone}!"), "12 no_leader"),
        ("xxxr+r+x".to_owned(), "0 cannot_start, 3 end, 7 cannot_start"),
        (format!("{gone}xr{back}"), "12 no_leader, 13 cannot_start, 14 end, 21 end"),
    ] {
        assert_eq!(messages(&steps), wanted, "{steps}");
    }
}
