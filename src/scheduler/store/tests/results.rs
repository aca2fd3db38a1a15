//! What ended runs leave behind: the history, the counts and the status of their job.

use super::*;

#[test]
fn trimming_drops_the_oldest_ended_fires_but_no_open_ones() {
    check(
        "keep 2",
        &[
            ("put a keep=2", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("claim 1 due=502", "claimed 1 as 4"),
            ("claim 1 due=503", "claimed 1 as 5"),
            ("end 3.1 succeeded tail=1", "ended 1 3.1"),
            ("end 4.1 succeeded tail=1", "ended 1 4.1"),
            ("end 5.1 succeeded tail=1", "ended 1 5.1"),
            ("show 1", "mark 503, 3/0/0, Success, 2: 1 open, 4: 1 succeeded, 5: 1 succeeded"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("show 1", "mark 503, 3/1/0, Success, 4: 1 succeeded, 5: 1 succeeded"),
            ("put a keep=1", "put 1"),
            ("show 1", "mark 503, 3/1/0, Success, 5: 1 succeeded"),
        ],
    );
    check(
        "keep 0",
        &[
            ("put a keep=0", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("end 2.2 succeeded tail=1", "ended 1 2.2"),
            ("show 1", "mark 500, 1/0/0, Untriggered, 2: 1 open 2 succeeded"),
            ("end 2.1 succeeded tail=1", "ended 1 2.1"),
            ("show 1", "mark 500, 2/0/0, Success"),
        ],
    );
}

#[test]
fn a_job_keeps_at_most_ten_thousand_ended_runs() {
    let mut world = World::default();
    world.line("put a keep=65535");
    let all: Vec<String> = (1..=1_000).map(|number| number.to_string()).collect();
    let all = all.join(",");
    let claim = |world: &mut World| world.line(&format!("claim 1 hand on={all}"));
    let open_runs = 12_000;
    for _ in 0..open_runs / 1_000 {
        claim(&mut world);
    }
    // While those runs are open, each run of eleven more fires is skipped, so these fires end at
    // once.
    world.line("put a keep=65535 forbid");
    let first = world.state.applied().0 + 1;
    for _ in 0..11 {
        claim(&mut world);
    }
    let job = world.state.job(JobId(1)).unwrap();
    let is_open = |one: &Execution| one.run.state == RunState::Open;
    let ended = job.executions().filter(|one| !is_open(one)).map(|one| one.group.0);
    let mut ended: Vec<u64> = ended.collect();
    ended.dedup();
    assert_eq!(ended, (first + 1..first + 11).collect::<Vec<_>>(), "the oldest fires were dropped");
    assert_eq!(world.state.open_runs().len(), open_runs);
}

#[test]
fn each_final_state_updates_counts_and_times() {
    for (end, counts, status) in [
        (FinalState::Succeeded, "1/0/0", "Success"),
        (FinalState::Failed, "0/1/0", "Failed"),
        (FinalState::Killed, "0/1/0", "Failed"),
        (FinalState::TimedOut, "0/1/0", "Failed"),
        (FinalState::Lost, "0/1/0", "Failed"),
        (FinalState::Skipped, "0/0/1", "Untriggered"),
        (FinalState::Missed, "0/0/1", "Untriggered"),
    ] {
        let name = end.name();
        let shown = format!("mark 500, {counts}, {status}, 2: 1 {name}");
        let finished = format!("end 2.1 {name}");
        let mut world = World::default();
        for line in ["put a", "claim 1 due=500", &finished] {
            world.line(line);
        }
        assert_eq!(world.line("show 1"), shown);
        let job = world.state.job(JobId(1)).unwrap();
        let at = Some(Second(3).wall());
        let times = match (end.may_have_started(), end == FinalState::Succeeded) {
            (false, _) => (None, None),
            (true, true) => (at, None),
            (true, false) => (None, at),
        };
        let counts = job.counts();
        assert_eq!((counts.last_success, counts.last_error), times, "{name}");
    }
}

#[test]
fn counts_do_not_overflow() {
    let mut world = World::default();
    world.line("put a mark=500");
    world.line("claim 1 due=501 on=1,2,3");
    let job = world.state.jobs.get_mut(&JobId(1)).unwrap();
    let counts = &mut job.past_mut().counts;
    (counts.success_count, counts.error_count, counts.missed_count) =
        (u64::MAX, u64::MAX, u64::MAX);
    for line in ["end 2.1 failed", "end 2.2 succeeded", "end 2.3 missed"] {
        world.line(line);
    }
    assert_eq!(world.line("skip 1 after=501 until=502"), "skipped 1");
    let job = world.state.job(JobId(1)).unwrap();
    let Counts { success_count, error_count, missed_count, .. } = job.counts();
    assert_eq!([success_count, error_count, missed_count], [u64::MAX; 3]);
}

#[test]
fn the_status_combines_the_results_of_two_targets() {
    for (one, two, status) in [
        ("succeeded", "succeeded", "Success"),
        ("succeeded", "failed", "PartiallyFailed"),
        ("lost", "succeeded", "PartiallyFailed"),
        ("failed", "timed_out", "Failed"),
        ("succeeded", "missed", "Success"),
        ("skipped", "killed", "Failed"),
        ("skipped", "missed", "Untriggered"),
    ] {
        let mut world = World::default();
        world.line("put a");
        world.line("claim 1 due=500 on=1,2");
        world.line(&format!("end 2.1 {one}"));
        let status_now =
            |world: &World| format!("{:?}", world.state.job(JobId(1)).unwrap().counts().status);
        assert_eq!(status_now(&world), "Untriggered", "{one}, and the other is open");
        world.line(&format!("end 2.2 {two}"));
        assert_eq!(status_now(&world), status, "{one} and {two}");
    }
}

#[test]
fn the_newest_ended_fire_determines_the_status() {
    check(
        "ends out of order",
        &[
            ("put a", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("end 3.1 failed", "ended 1 3.1"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("show 1", "mark 501, 1/1/0, Failed, 2: 1 succeeded, 3: 1 failed"),
        ],
    );
}

#[test]
fn a_fire_that_never_started_does_not_change_the_status() {
    check(
        "the first run fails after the second was skipped for it",
        &[
            ("put a forbid", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("show 1", "mark 501, 0/1/1, Failed, 2: 1 failed, 3: 1 skipped"),
        ],
    );
    check(
        "the newer fire has ended and is no longer kept",
        &[
            ("put a keep=0", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("end 3.1 failed", "ended 1 3.1"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("show 1", "mark 501, 1/1/0, Failed"),
        ],
    );
}
