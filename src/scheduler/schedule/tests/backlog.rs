//! Tests of due times that wait because the nodes can start no more runs.

use bellwether_base::ident::ClusterId;
use bellwether_base::ident::comparisons::counted;

use super::*;
use crate::store::Servers;

#[test]
fn due_times_that_wait_for_room_run_until_their_start_deadline() {
    let every = Spec { start_deadline: Duration::from_secs(5), ..spec("@every 1s") };
    let long = Spec { start_deadline: Duration::from_hours(1), ..spec("@every 1s") };
    let none = Spec { catchup: Catchup::Skip, ..every.clone() };
    let daily = spec("@every 24h");
    let all = Spec { catchup: Catchup::All, catchup_max: 8, ..every.clone() };
    // The job, when there is room for three runs in a poll, and the decisions of the next polls.
    // There was no room since second 0.
    for (spec, now, polls) in [
        (&every, 3, &["c1 c2 c3", ""][..]),
        (&every, 20, &["l1-14(14) c15 c16 c17", "c18 c19 c20", ""]),
        (&none, 20, &["l1-14(14) c15 c16 c17", "c18 c19 c20", ""]),
        (&all, 20, &["l1-12(12) c13 c14 c15", "c16 c17 c18", "c19 c20", ""]),
        (&long, 1_000, &["c1 c2 c3", "c4 c5 c6"]),
        // It is caught up as after an outage.
        (&daily, 86_400 + 70, &["c86400", ""]),
    ] {
        let mut leader = Office::new();
        let node = NodeId::new(1).unwrap();
        leader.apply(Record::Config(Servers::of(ClusterId(1), vec![node])), at(0));
        leader.put(spec, 0);
        leader.lead(0);
        leader.room = Some(0);
        for second in [1, 2, now] {
            assert_eq!(leader.fire(second), "", "there is no room");
        }
        let first = if spec.schedule == "@every 1s" { 1 } else { 86_400 };
        assert_eq!(leader.scheduler.first_undecided(), Some(Second(BEGIN + first)));
        leader.room = Some(3);
        let decisions: Vec<String> = polls.iter().map(|_| leader.fire(now)).collect();
        assert_eq!(decisions, polls, "{} at {now}", spec.schedule);
    }
}

/// A job that is due each second does not delay one that is due once.
#[test]
fn in_a_backlog_each_due_job_gets_its_turn() {
    let mut leader = Office::new();
    let named = |name: String, schedule| Spec { name, ..spec(schedule) };
    for number in 0..10 {
        leader.put(&named(format!("often{number}"), "@every 1s"), 0);
    }
    let once = leader.put(&named("once".into(), "@at 2026-06-01T00:00:40Z"), 0);
    leader.lead(0);
    leader.room = Some(5);
    let claimed = |leader: &Office| leader.state.job(once).unwrap().executions().count();
    for now in 1..=40 {
        leader.fire(now);
    }
    let first = leader.scheduler.first_undecided().unwrap();
    assert!((20..=21).contains(&(at(40).wall.second() - first)), "half of them wait");
    assert_eq!(claimed(&leader), 0);
    leader.fire(41);
    leader.fire(42);
    assert_eq!(claimed(&leader), 1);
    // The backlog ends, and nothing is lost.
    leader.room = Some(1_000);
    while !leader.fire(42).is_empty() {}
    assert_eq!(leader.scheduler.first_undecided(), Some(at(43).wall.second()));
    for job in leader.state.jobs().filter(|job| job.id != once) {
        let found = (job.counts().missed_count, job.decided_until);
        assert_eq!(found, (0, at(42).wall.second()), "{}", job.name);
    }
}

#[test]
fn the_work_for_a_claim_does_not_depend_on_the_number_of_due_jobs() {
    let work = |jobs: usize| {
        let mut leader = Office::new();
        for number in 0..jobs {
            leader.put(&Spec { name: format!("job{number}"), ..spec("@every 1s") }, 0);
        }
        leader.lead(0);
        leader.room = Some(10);
        leader.fire(1);
        counted(|| (2..52).for_each(|now| drop(leader.fire(now)))).1 / 500
    };
    let few = work(100);
    let many = work(3_200);
    assert!(many < 2 * few, "{few} comparisons for each of 100 jobs, {many} of 3,200");
}
