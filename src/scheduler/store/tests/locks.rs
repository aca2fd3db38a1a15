//! Runs that share a lock, and reruns, which wait for each other.

use bellwether_base::ident::comparisons::counted;

use super::*;
use crate::store::runs::locks::{ALL_LOCK_WAITERS_MAX, LOCK_WAITERS_MAX};

#[test]
fn runs_get_a_lock_in_order_of_claim_whatever_their_job_and_trigger() {
    check(
        "one slot",
        &[
            ("put a lock=db", "put 1"),
            ("put b lock=db", "put 2"),
            ("put c lock=other", "put 3"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 4"),
            ("claim 2 hand on=3", "claimed 2 as 5"),
            ("claim 3 hand", "claimed 3 as 6"),
            ("claim 1 rerun due=400", "claimed 1 as 7"),
            ("locks", "db: 4.1 +3, other: 6.1 +0"),
            ("end 4.1 succeeded", "ended 1 4.1"),
            ("locks", "db: 4.2 +2, other: 6.1 +0"),
            ("end 4.2 lost why=away", "ended 1 4.2"),
            ("locks", "db: 5.3 +1, other: 6.1 +0"),
            ("end 5.3 failed", "ended 2 5.3"),
            ("end 7.1 succeeded", "ended 1 7.1"),
            ("locks", "other: 6.1 +0"),
        ],
    );
    check(
        "two slots on each node",
        &[
            ("put a lock=db slots=2 scope=node each", "put 1"),
            ("claim 1 hand on=1,2", "claimed 1 as 2"),
            ("claim 1 hand on=1", "claimed 1 as 3"),
            ("claim 1 hand on=1,2", "claimed 1 as 4"),
            ("locks", "db: 2.1 3.1 2.2 4.2 +1"),
            ("end 2.2 succeeded", "ended 1 2.2"),
            ("locks", "db: 2.1 3.1 4.2 +1"),
            ("end 3.1 succeeded", "ended 1 3.1"),
            ("locks", "db: 2.1 4.1 4.2 +0"),
        ],
    );
}

#[test]
fn a_run_that_moves_requests_its_lock_on_its_new_node() {
    let nodes = [("node 1 a", "members"), ("node 2 b", "members"), ("node 3 c", "members")];
    for (job, steps) in [
        ("put a lock=db", [("move 5.1 2", "moved 4 5.2"), ("locks", "db: 5.2 +1")]),
        ("put a lock=db", [("move 6.1 2", "moved 4 6.2"), ("locks", "db: 5.1 +1")]),
        ("put a lock=db scope=node", [("move 5.1 2", "moved 4 5.2"), ("locks", "db: 6.1 5.2 +0")]),
        ("put a lock=db scope=node", [("move 6.1 2", "moved 4 6.2"), ("locks", "db: 5.1 6.2 +0")]),
        ("put a lock=db queue=1", [("move 6.1 2", "moved 4 6.2"), ("locks", "db: 5.1 +0")]),
        ("put a each", [("move 5.1 2", "stays"), ("move 9.1 2", "void")]),
        ("put a", [("move 5.1 1", "stays"), ("move 5.1 4", "stays")]),
        ("put a", [("drain 2", "members"), ("move 5.1 2", "stays")]),
        ("put a", [("kill 5.1", "killed 4 5.1"), ("move 5.1 2", "stays")]),
        ("put a", [("claim 4 hand on=1,2", "claimed 4 as 7"), ("move 7.1 2", "stays")]),
    ] {
        let claims = [
            (job, "put 4"),
            ("claim 4 hand", "claimed 4 as 5"),
            ("claim 4 hand", "claimed 4 as 6"),
        ];
        check(job, &[&nodes[..], &claims, &steps].concat());
    }
}

#[test]
fn a_retry_needs_the_lock_again_and_is_ahead_of_later_claims() {
    check(
        "retry",
        &[
            ("put a lock=db retries=1", "put 1"),
            ("put b lock=db", "put 2"),
            ("claim 1 hand", "claimed 1 as 3"),
            ("claim 2 hand", "claimed 2 as 4"),
            ("claim 2 hand", "claimed 2 as 5"),
            ("end 3.1 failed", "ended 1 3.1"),
            ("retry 3.1 on=2", "retried 1 3.2.2"),
            ("locks", "db: 4.1 +2"),
            ("end 4.1 succeeded", "ended 2 4.1"),
            ("locks", "db: 3.2 +1"),
        ],
    );
}

#[test]
fn a_run_that_waits_for_its_lock_counts_as_open_for_its_concurrency() {
    for (concurrency, second, shown, after) in [
        ("forbid", "claimed 2 as 5", "0/0/1, Untriggered, 4: 1 queued, 5: 1 skipped", "4.1 +0"),
        ("queue=1", "claimed 2 as 5", "0/0/0, Untriggered, 4: 1 queued, 5: 1 queued", "4.1 +0"),
        ("replace", "claimed 2 as 5", "0/0/1, Untriggered, 4: 1 skipped, 5: 1 queued", "5.1 +0"),
    ] {
        check(
            concurrency,
            &[
                ("put holder lock=db", "put 1"),
                (&format!("put a lock=db {concurrency}"), "put 2"),
                ("claim 1 hand", "claimed 1 as 3"),
                ("claim 2 hand", "claimed 2 as 4"),
                ("claim 2 hand", second),
                ("show 2", &format!("mark 102, {shown}")),
                ("locks", "db: 3.1 +1"),
                ("end 3.1 succeeded", "ended 1 3.1"),
                ("locks", &format!("db: {after}")),
            ],
        );
    }
}

#[test]
fn whatever_removes_a_holder_or_a_waiter_leaves_no_run_waiting_for_nothing() {
    for (line, answer, wanted) in [
        ("kill 5.2", "killed 2 5.2", "db: 4.1 +1"),
        ("kill 4.1", "killed 1 4.1", "db: 4.1 +2"),
        ("end 5.2 missed why=lock", "ended 2 5.2", "db: 4.1 +1"),
        // The turn of the run has come before this record.
        ("end 4.1 missed why=lock", "void", "db: 4.1 +2"),
        ("delete 2", "deleted 2", "db: 4.1 +0"),
        ("delete 1", "deleted 1", "db: 4.1 +2"),
        ("remove 1", "members", "db: 5.2 +1"),
        ("remove 2", "members", "db: 4.1 +1"),
        ("node 1 n store=3", "members", "db: 5.2 +1"),
        // Open runs keep the definition of their claim.
        ("put b", "put 2", "db: 4.1 +2"),
    ] {
        check(
            line,
            &[
                ("put a lock=db", "put 1"),
                ("put b lock=db", "put 2"),
                ("node 1 n", "members"),
                ("claim 1 hand", "claimed 1 as 4"),
                ("claim 2 hand on=2,3", "claimed 2 as 5"),
                (line, answer),
                ("locks", wanted),
            ],
        );
    }
}

#[test]
fn while_the_definition_of_a_lock_changes_the_strictest_one_applies() {
    for (before, after) in [("slots=1", "slots=3"), ("scope=node", ""), ("", "scope=node")] {
        check(
            &format!("{before}, then {after}"),
            &[
                (&format!("put a lock=db {before}"), "put 1"),
                (&format!("put b lock=db {after}"), "void"),
                ("claim 1 hand", "claimed 1 as 3"),
                (&format!("put a lock=db {after}"), "put 1"),
                ("claim 1 hand", "claimed 1 as 5"),
                ("locks", "db: 3.1 +1"),
                ("end 3.1 succeeded", "ended 1 3.1"),
                ("locks", "db: 5.1 +0"),
            ],
        );
    }
}

/// The next run of the job took the lock of its node first, and the other nodes were not looked at.
#[test]
fn the_end_of_a_holder_in_the_cluster_frees_the_lock_of_every_node() {
    check(
        "from cluster to node",
        &[
            ("put a lock=db queue=1", "put 1"),
            ("claim 1 hand", "claimed 1 as 2"),
            ("put a lock=db scope=node queue=1", "put 1"),
            ("put b lock=db scope=node", "put 4"),
            ("claim 1 hand", "claimed 1 as 5"),
            ("claim 4 hand on=2", "claimed 4 as 6"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("locks", "db: 5.1 6.2 +0"),
        ],
    );
}

#[test]
fn reruns_run_one_after_another_and_are_neither_skipped_nor_replaced() {
    for concurrency in ["", "forbid", "queue=1", "replace"] {
        let mut world = World::default();
        world.line(&format!("put a each {concurrency}"));
        for (due, on) in [(10, "1,2"), (20, "1"), (30, "2")] {
            world.line(&format!("claim 1 rerun due={due} on={on}"));
        }
        world.line("claim 1 hand on=1");
        let started = |world: &World| -> Vec<String> {
            let fires = world.state.job(JobId(1)).unwrap().open_reruns();
            let runs = fires.flat_map(Fire::started_runs);
            let runs = runs.filter(|&run| !world.state.is_to_end(run));
            runs.map(|run| format!("{}.{}", run.group, run.node.get())).collect()
        };
        for (wanted, end) in [("2.1 2.2", "2.1"), ("2.2", "2.2"), ("3.1", "3.1"), ("4.2", "4.2")] {
            if world.state.open_run(run_id("5.1")).is_some()
                && !world.state.is_queued(run_id("5.1"))
            {
                world.line("end 5.1 succeeded");
            }
            assert_eq!(started(&world).join(" "), wanted, "{concurrency}");
            world.line(&format!("end {end} failed"));
        }
        assert_eq!(world.state.job(JobId(1)).unwrap().decided_until, Second(101), "{concurrency}");
    }
}

/// Applies `line` without the check of the whole state.
fn apply_quickly(world: &mut World, line: &str) -> StateChange {
    let record = world.record(&line.split_whitespace().collect::<Vec<_>>());
    let index = world.state.applying();
    let actor = String::new();
    world.state.apply(Entry { index, epoch: Epoch(1), wall: Wall(0), actor, record })
}

#[test]
fn beyond_the_limits_on_waiters_a_claim_is_missed() {
    let mut world = World::default();
    let locks = ALL_LOCK_WAITERS_MAX / LOCK_WAITERS_MAX;
    let targets: Vec<String> = (1..=TARGETS_MAX).map(|node| node.to_string()).collect();
    (1..=locks + 1).for_each(|job| drop(world.line(&format!("put j{job} lock=l{job}"))));
    world.line("vote 1");
    world.line("node 1 n1");
    let refused = |world: &mut World, job: usize| {
        let change =
            apply_quickly(world, &format!("claim {job} due={}", world.state.applied().0 + 500));
        let skip = world.state.job(JobId(job as u64)).unwrap().skips().last();
        let is_full =
            skip.is_some_and(|it| it.skip.reason == SkipReason::Lock(LockMiss::QueueFull));
        matches!(change, StateChange::Skipped(_)) && is_full
    };
    for job in 1..=locks {
        assert!(!refused(&mut world, job), "the lock {job} is free");
        for _ in 0..LOCK_WAITERS_MAX / TARGETS_MAX {
            apply_quickly(&mut world, &format!("claim {job} hand on={}", targets.join(",")));
        }
        assert!(refused(&mut world, job), "the lock {job} has too many waiters");
    }
    assert!(!refused(&mut world, locks + 1), "a free lock is always taken");
    assert!(refused(&mut world, locks + 1), "all locks have too many waiters");
}

#[test]
fn the_work_of_a_handover_does_not_depend_on_the_number_of_waiters() {
    let work = |waiters: usize| {
        let mut world = World::default();
        world.line("put a lock=db keep=1");
        (0..=waiters).for_each(|_| drop(apply_quickly(&mut world, "claim 1 hand")));
        let ends = || {
            (2..7).for_each(|run| drop(apply_quickly(&mut world, &format!("end {run}.1 failed"))));
        };
        let ((), comparisons) = counted(ends);
        assert_eq!(world.line("locks"), format!("db: 7.1 +{}", waiters - 5));
        comparisons
    };
    let few = work(100);
    let many = work(10_000);
    assert!(many < 3 * few, "{few} comparisons with 100 waiters, {many} with 10,000");
}
