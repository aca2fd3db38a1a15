//! Tests of what is over: the rows of ended incidents, dropped runs, and long histories.

use std::collections::BTreeSet;

use bellwether_scheduler::store::{JOB_ENDED_INCIDENTS_MAX, SKIPS_MAX};

use super::groups::{exit, with_troubled_backup};
use super::why::{at, define, hourly, pass, world};
use super::*;
use crate::types::Triage;
use SkipReason::{Drained, Unreachable};

/// What happens to a job.
#[derive(Clone, Copy)]
enum Event {
    /// A run prints this and exits with status 1.
    Fails(&'static str),
    Exits(i32),
    Misses(u32, SkipReason),
    Succeeds,
    IsAcknowledged,
}
use Event::{Exits, Fails, IsAcknowledged, Misses, Succeeds};

/// Lets `events` happen to the job `name` on the node with this number, a minute after each other.
fn play(world: &mut World, name: &str, number: u32, events: &[Event]) {
    for event in events {
        world.now.wall.0 += 60_000;
        match *event {
            Fails(output) => {
                world.body(&format!("POST /v1/jobs/{name}/run"), 200);
                world.end(world.state.applied().0, number, FinalState::Failed, output.as_bytes());
            }
            Exits(status) => exit(world, name, number, status),
            Misses(count, reason) => miss(world, name, count, reason),
            Succeeds => exit(world, name, number, 0),
            IsAcknowledged => {
                world.body(&incidents::ACK.replace("/a/", &format!("/{name}/")), 200);
            }
        }
    }
}

/// Misses a due time in each of the last `count` seconds.
fn miss(world: &mut World, name: &str, count: u32, reason: SkipReason) {
    let job = world.state.job_named(name).unwrap();
    let until = world.now.wall.second();
    world.apply(Record::Skip(Skip {
        job: job.id,
        clock_era: 0,
        after: job.decided_until,
        until,
        first: until.plus(1 - i64::from(count)),
        count,
        more: false,
        reason,
        parent: None,
        node: None,
    }));
}

fn triage(world: &mut World) -> Triage {
    serde_json::from_value(world.body("GET /v1/summary", 200)["triage"].take()).unwrap()
}

/// Compares each row as its state, nodes, count and cause. All jobs must have a row.
#[track_caller]
fn check(world: &mut World, wanted: &[&str]) {
    let Triage { ended, omitted_ended, .. } = triage(world);
    let mut found = Vec::new();
    for row in &ended {
        let nodes = Vec::from_iter(row.nodes.iter().map(|node| node.raw())).join(" ");
        found.push(format!("{} [{nodes}] {} {}", row.state, row.count, row.cause));
    }
    assert_eq!(found, wanted);
    assert_eq!(BTreeSet::from_iter(ended.iter().map(|row| row.id.raw())).len(), ended.len());
    assert_eq!(omitted_ended, 0);
}

const DRAINED: &str = "each node that may run it was drained";
const UNREACHED: &str = "none of the nodes that may run it could be reached in time";

#[test]
fn a_group_has_an_ended_row_for_each_cause() {
    let mut world = with_troubled_backup();
    for (number, event) in [
        (8, Fails("w8: after 12 s: status 429")),
        (9, Fails("w9: after 7 s: status 429")),
        (10, Fails("permission denied")),
        (11, Fails("w11: after 3 s: status 429")),
        (12, Misses(5, Unreachable)),
        (13, Misses(3, Drained)),
    ] {
        let end = if number < 12 { Succeeds } else { IsAcknowledged };
        play(&mut world, &format!("backup.w{number}"), number, &[event, end]);
    }
    check(
        &mut world,
        &[
            &format!("acknowledged [w13] 3 {DRAINED}"),
            &format!("acknowledged [w12] 5 {UNREACHED}"),
            "recovered [w11 w8 w9] 1 it exited with status 1",
            "recovered [w10] 1 it exited with status 1",
        ],
    );
    for row in &triage(&mut world).ended {
        assert!(row.jobs().contains(&row.job_name), "{row:?}");
    }
}

#[test]
fn a_job_has_an_ended_row_for_each_cause() {
    let drained = format!("acknowledged [] 3 {DRAINED}");
    let unreached = format!("acknowledged [] 5 {UNREACHED}");
    let once = |status: i32| format!("recovered [n1] 1 it exited with status {status}");
    let rows: [(&[Event], &[&str]); 6] = [
        (
            &[Misses(5, Unreachable), IsAcknowledged, Misses(3, Drained), IsAcknowledged],
            &[&drained, &unreached],
        ),
        // One incident has both.
        (
            &[Misses(2, Unreachable), Misses(3, Drained), Misses(3, Unreachable), IsAcknowledged],
            &[&unreached, &drained],
        ),
        (
            &[Fails("busy"), Succeeds, Fails("denied"), Succeeds, Fails("busy"), Succeeds],
            &["recovered [n1] 2 it exited with status 1", &once(1)],
        ),
        (
            &[Exits(1), IsAcknowledged, Exits(1), Succeeds],
            &[&once(1), "acknowledged [n1] 1 it exited with status 1"],
        ),
        (&[Exits(1), Succeeds, Exits(2)], &[]),
        (
            &[1, 0, 2, 0, 3, 0, 4, 0, 5, 0, 6, 0].map(Exits),
            &[&once(6), &once(5), &once(4), &once(3), "ended [n1] 2 other causes"],
        ),
    ];
    for (events, wanted) in rows {
        let mut world = world();
        world.body(&hourly(""), 201);
        play(&mut world, "a", 1, events);
        check(&mut world, wanted);
    }
}

#[test]
fn misses_whose_causes_are_no_longer_kept_are_not_given_the_last_one() {
    let mut world = world();
    world.body(&hourly(""), 201);
    for _ in 0..SKIPS_MAX {
        play(&mut world, "a", 1, &[Misses(1, Unreachable), Misses(1, Drained)]);
    }
    play(&mut world, "a", 1, &[IsAcknowledged]);
    check(&mut world, &[&format!("acknowledged [] 200 the last time, {DRAINED}")]);
}

#[test]
fn a_job_has_all_its_ended_rows_or_counts_as_omitted() {
    let mut world = world();
    for number in 0..10 {
        let name = format!("j{number}");
        world.body(&define(&name, r#""schedule":"@manually""#), 201);
        play(&mut world, &name, 1, &[1, 0, 2, 0, 3, 0].map(Exits));
    }
    let found = triage(&mut world);
    assert_eq!((found.ended.len(), found.omitted_ended), (18, 4));
}

#[test]
fn last_lines_are_kept_only_for_incidents() {
    let mut world = world();
    world.body(&hourly(""), 201);
    play(&mut world, "a", 1, &[Fails("busy"), Succeeds]);
    play(&mut world, "a", 1, &[Fails("busy"); 20]);
    play(&mut world, "a", 1, &[Succeeds]);
    assert!(world.overview.last_lines.len() <= 5);
    check(&mut world, &["recovered [n1] 21 it exited with status 1"]);
    for _ in 0..3 * JOB_ENDED_INCIDENTS_MAX {
        play(&mut world, "a", 1, &[Exits(1), Succeeds]);
    }
    assert!(world.overview.last_lines.len() <= 2 * JOB_ENDED_INCIDENTS_MAX + 1);
}

#[test]
fn an_incident_says_whether_the_history_lacks_its_beginning() {
    let many_misses = [Misses(1, Unreachable), Misses(1, Drained)].repeat(SKIPS_MAX);
    let rows: [(&[Event], &str); 5] = [
        (&[Exits(1), Succeeds], "!"),
        (&[Exits(1), Succeeds, Succeeds], "~"),
        (&[Exits(1); 3], "~"),
        (&[Misses(2, Drained), IsAcknowledged, Succeeds, Succeeds, Succeeds], "!"),
        (&many_misses, "~"),
    ];
    for (events, wanted) in rows {
        let mut world = world();
        world.body(&hourly(r#","keep":2"#), 201);
        play(&mut world, "a", 1, events);
        let wanted = format!("200 | X-Total-Count: 1 | {wanted} history_incomplete");
        world.talk(&[("GET /v1/incidents?since=24h", &wanted)]);
    }
}

#[test]
fn the_incidents_of_a_group_are_listed_like_its_runs() {
    let mut world = with_troubled_backup();
    world.talk(&[
        ("GET /v1/incidents?job=backup", "200 | X-Total-Count: 4"),
        ("GET /v1/incidents?job=backup.w4", "200 | X-Total-Count: 1"),
        ("GET /v1/incidents?job=back", "404"),
    ]);
    let scope = Scope::default().with_jobs("backup.w4").unwrap();
    world.peer = peer(Some(Role::Read)).with_scope(scope);
    world.talk(&[("GET /v1/incidents?job=backup", "200 | X-Total-Count: 1 | ~ backup.w4")]);
}

#[test]
fn all_outcomes_that_a_job_keeps_can_be_read_in_pages() {
    let mut world = world();
    world.body(&hourly(r#","keep":10000"#), 201);
    for minute in 1..=1_002 {
        pass(&mut world, minute);
        exit(&mut world, "a", 1, 0);
    }
    let oldest = format!("~ {}", bellwether_cron::civil::format_utc(at(1)));
    world.talk(&[
        ("GET /v1/jobs/a/outcomes?_end=1000", "200 | -X-Total-Count"),
        (
            "GET /v1/jobs/a/outcomes?_start=1000&_end=2000",
            &format!("200 | X-Total-Count: 1002 | {oldest}"),
        ),
        ("GET /v1/jobs/a/outcomes?_start=1&_end=1002", "400 | ~ at most 1000 more than _start"),
        (&format!("GET /v1/jobs/a/outcomes?_start={}", usize::MAX), "200 | = []"),
    ]);
}
