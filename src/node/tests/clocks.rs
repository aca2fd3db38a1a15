//! What a single node claims when its clock is wrong for a while.

use bellwether_base::ident::RunId;
use bellwether_base::time::{Mono, Now, Second};
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::Spec;
use bellwether_scheduler::store::{Ending, FinalState, Finished, Reason, Record};

use super::disk::decode;
use crate::RELEASE;
use crate::testing::{ask, every_second, get, node_after, node_id, records_of};
use crate::{Durable, Effect, Input, Node};
use Step::{Create, Run, Set};

/// Noon, in minutes after [`RELEASE`]. All other times are in minutes after it.
const NOON: i64 = 100 * 1_440 + 720;
const YEAR: i64 = 365 * 1_440;
const IN_1970: i64 = -NOON - RELEASE.0 / 60_000;
const TENS: &str = "*/10 * * * *";

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    /// The clock is set to this time.
    Set(i64),
    /// The clock runs until this time.
    Run(i64),
}

fn second_of(minute: i64) -> Second {
    RELEASE.second().plus(60 * (NOON + minute))
}

/// Makes all records durable, and adds them to `journal`. Each run succeeds at once.
fn commit(node: &mut Node, journal: &mut Vec<Record>) {
    while let Some(effect) = node.poll_effect() {
        let Effect::Commit(batch) = effect else { continue };
        let now = node.now;
        for raw in &batch.records {
            let record = decode(raw).record;
            if let Record::Claim(_) = record {
                let run = RunId { group: raw.index, node: node_id(), attempt: 1 };
                let decided = Ending::decided(FinalState::Succeeded, Reason::Overlap, now.wall);
                let ending = Ending { reason: None, exit_code: Some(0), ..decided };
                node.append(Record::Finished(Finished { run, ending, tail: Vec::new() }), "test");
            }
            journal.push(record);
        }
        node.handle(Input::Durable(Durable { ticket: batch.ticket, ..Durable::default() }), now);
    }
}

fn node_with(schedule: &str, steps: &[Step]) -> (Node, Vec<Record>) {
    let mut journal = Vec::new();
    let idle = Spec { schedule: "@manually".into(), ..every_second() };
    let mut node = node_after(records_of(&idle), 60 * NOON);
    let mut now = crate::testing::at(60 * NOON);
    commit(&mut node, &mut journal);
    for step in steps {
        match *step {
            Create => {
                let body = format!(r#"{{"name":"b","schedule":"{schedule}","command":"true"}}"#);
                ask(&mut node, Method::Post, "/v1/jobs", &body);
            }
            Set(minute) => {
                now.wall = second_of(minute).wall();
                node.handle(Input::ClockSet, now);
            }
            Run(minute) => {
                while now.wall < second_of(minute).wall() {
                    let wall = now.wall.second().plus(5).wall();
                    now = Now { mono: Mono(now.mono.0 + 5_000_000_000), wall };
                    node.handle(Input::Tick, now);
                    commit(&mut node, &mut journal);
                }
            }
        }
        commit(&mut node, &mut journal);
    }
    (node, journal)
}

/// Compares the due times that were claimed, and the number of ranges that were missed.
#[track_caller]
fn check(schedule: &str, steps: &[Step], claimed: &[i64], ranges: usize) {
    let mut minutes = Vec::new();
    let mut skips = 0;
    for record in node_with(schedule, steps).1 {
        match record {
            Record::Claim(claim) => minutes.extend(claim.due.map(|due| (due - second_of(0)) / 60)),
            Record::Skip(_) => skips += 1,
            _ => {}
        }
    }
    assert_eq!((&minutes[..], skips), (claimed, ranges), "{schedule}: {steps:?}");
}

#[test]
fn setting_the_clock_right_repeats_nothing_and_misses_nothing() {
    let once = format!("@at {}", format_utc(second_of(20).wall()));
    for wrong in [-45, -245, IN_1970 + 1] {
        let steps = [Create, Run(22), Set(wrong), Run(wrong + 3), Set(24), Run(31)];
        check(TENS, &steps, &[10, 20, 30], 0);
        check("20 12 * * *", &steps, &[20], 0);
        check("@every 10m", &steps, &[10, 20, 30], 0);
        check(&once, &steps, &[20], 0);
    }
    check(&once, &[Create, Run(22), Set(-245), Run(31)], &[20], 0);
}

#[test]
fn a_job_misses_nothing_from_before_its_creation() {
    check(TENS, &[Create, Run(2), Set(-245), Run(-242), Set(4), Run(11)], &[10], 0);
    check(TENS, &[Set(IN_1970 + 1), Run(IN_1970 + 4), Create, Set(4), Run(11)], &[10], 0);
}

#[test]
fn a_time_that_the_clock_passes_again_is_due_again() {
    check(TENS, &[Create, Run(22), Set(-5), Run(21)], &[10, 20, 0, 10, 20], 0);
}

#[test]
fn a_clock_that_was_a_year_ahead_stops_neither_the_job_nor_its_catch_ups() {
    let steps =
        [Create, Run(22), Set(YEAR + 7), Run(YEAR + 8), Set(24), Run(31), Set(162), Run(163)];
    check(TENS, &steps, &[10, 20, 30, 160], 2);
}

#[test]
fn a_node_says_that_its_clock_is_earlier_than_its_records() {
    for (steps, is_told) in [
        (&[Create, Run(22)][..], false),
        (&[Create, Run(22), Set(-45), Run(-41)], true),
        (&[Create, Run(272), Set(5), Run(9)], true),
        (&[Create, Run(272), Set(5), Run(9), Set(274)], false),
        (&[Create, Run(22), Set(YEAR + 7), Run(YEAR + 8), Set(24), Run(25)], false),
    ] {
        let (_, ready) = get(&mut node_with(TENS, steps).0, "/ready");
        assert_eq!(ready.contains("clock_behind"), is_told, "{steps:?}: {ready}");
    }
}
