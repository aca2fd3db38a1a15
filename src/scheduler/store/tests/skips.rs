//! Due times that were skipped or missed.

use super::*;

#[test]
fn a_skip_applies_only_if_it_starts_at_the_current_mark() {
    check(
        "skips",
        &[
            ("skip 1 after=1 until=2", "void 1"),
            ("put a mark=500", "put 2"),
            ("skip 2 after=499 until=600", "void 2"),
            ("skip 2 after=501 until=600", "void 2"),
            ("skip 2 after=500 until=600 era=1", "void 2"),
            ("skip 2 after=500 until=500", "void 2"),
            ("skip 2 after=500 until=400", "void 2"),
            ("show 2", "mark 500, 0/0/0, Untriggered"),
            ("skip 2 after=500 until=600 count=7", "skipped 2"),
            ("show 2", "mark 600, 0/0/7, Untriggered, 1 skips"),
            ("skip 2 after=500 until=600", "void 2"),
            ("claim 2 due=600", "void 2"),
            ("claim 2 due=601", "claimed 2 as 11"),
            ("skip 2 after=601 until=700 count=3 lost", "skipped 2"),
            ("show 2", "mark 700, 0/3/7, Untriggered, 11: 1 open, 2 skips"),
        ],
    );
}

#[test]
fn a_job_keeps_its_newest_100_skips() {
    let mut world = World::default();
    world.line("put a mark=1000");
    for mark in 1000..1000 + SKIPS_KEPT as i64 + 1 {
        assert_eq!(world.line(&format!("skip 1 after={mark} until={}", mark + 1)), "skipped 1");
    }
    let job = world.state.job(JobId(1)).unwrap();
    assert_eq!(job.skips().count(), SKIPS_KEPT);
    assert_eq!(job.skips().next().unwrap().skip.after, Second(1001), "the oldest skip is dropped");
    assert_eq!(job.counts().missed_count, SKIPS_KEPT as u64 + 1, "dropped skips stay counted");
}

pub(super) const SKIPS_KEPT: usize = 100;

/// Executes `lines`. `wanted` is the last result, followed by the job 3 and its skips.
#[track_caller]
fn check_skips(world: &mut World, lines: &[&str], wanted: &str) {
    let responses: Vec<String> = lines.iter().map(|line| world.line(line)).collect();
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
    let skips = world.state.job(JobId(3)).into_iter().flat_map(Job::skips);
    let shown = skips.map(|RecordedSkip { index, wall, skip }| {
        let Skip { first, until, count, reason, .. } = skip;
        let [first, until, wall] = [*first, *until, wall.second()].map(|second| second.0);
        format!("{index}: {count} {reason:?} {first}-{until} at {wall}")
    });
    let shown: Vec<String> = shown.collect();
    let last = responses.last().expect("an answer");
    assert_eq!(format!("{last}, {}, {}", world.show(JobId(3)), shown.join(", ")), wanted);
}

/// While the only node of a job was away, its missed runs filled the history.
#[test]
fn missed_runs_in_a_row_share_one_skip_and_push_no_run_out_of_the_history() {
    let mut world = World::default();
    let mut check = |lines: &[&str], wanted: &str| check_skips(&mut world, lines, wanted);
    check(
        &["vote 1", "node 1 a", "put a mark=500 keep=1", "claim 3 due=600", "end 4.1 succeeded"],
        "ended 3 4.1, mark 600, 1/0/0, Success, 4: 1 succeeded, ",
    );
    // The next run is claimed before the last one is given up.
    check(
        &[
            "claim 3 due=700",
            "claim 3 due=800",
            "end 6.1 missed why=away",
            "claim 3 due=900",
            "end 7.1 missed why=away",
        ],
        "ended 3 7.1, mark 900, 1/0/2, Success, 4: 1 succeeded, 9: 1 open, 1 skips, \
         8: 2 Unreachable 700-800 at 110",
    );
    check(
        &["end 9.1 missed why=late", "claim 3 due=1000 on=1,2", "end 12.1 missed why=away"],
        "ended 3 12.1, mark 1000, 1/0/4, Success, 4: 1 succeeded, 12: 1 missed 2 open, 2 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111",
    );
    check(
        &["end 12.2 succeeded", "claim 3 due=1100", "end 15.1 missed why=late"],
        "ended 3 15.1, mark 1100, 2/0/5, Success, 12: 1 missed 2 succeeded, 3 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111, \
         16: 1 DeadlinePassed 1100-1100 at 116",
    );
    // A user looks for the run that was asked for, or that was killed.
    check(
        &["claim 3 hand", "end 17.1 missed why=away"],
        "ended 3 17.1, mark 1100, 2/0/6, Success, 17: 1 missed, 3 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111, \
         16: 1 DeadlinePassed 1100-1100 at 116",
    );
    check(
        &["claim 3 due=1200", "end 19.1 skipped why=asked", "skip 3 after=1200 until=1300"],
        "skipped 3, mark 1300, 2/0/8, Success, 19: 1 skipped, 4 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111, \
         16: 1 DeadlinePassed 1100-1100 at 116, 21: 1 WindowPassed 1201-1300 at 121",
    );
    check(
        &["skip 3 after=1300 until=1400 count=5"],
        "skipped 3, mark 1400, 2/0/13, Success, 19: 1 skipped, 4 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111, \
         16: 1 DeadlinePassed 1100-1100 at 116, 21: 6 WindowPassed 1201-1400 at 122",
    );
    // An older server would have another state.
    check(
        &["node 1 a schema=1", "claim 3 due=1500", "end 24.1 missed why=away"],
        "ended 3 24.1, mark 1500, 2/0/14, Success, 24: 1 missed, 4 skips, \
         8: 2 Unreachable 700-800 at 110, 11: 1 DeadlinePassed 900-900 at 111, \
         16: 1 DeadlinePassed 1100-1100 at 116, 21: 6 WindowPassed 1201-1400 at 122",
    );
}

/// A run that hung under `forbid` filled the history with its skips.
#[test]
fn overlaps_in_a_row_share_one_skip_and_push_no_run_out_of_the_history() {
    let mut world = World::default();
    let mut check = |lines: &[&str], wanted: &str| check_skips(&mut world, lines, wanted);
    check(
        &[
            "vote 1",
            "node 1 a",
            "put a mark=500 forbid keep=1",
            "claim 3 due=600",
            "end 4.1 failed",
        ],
        "ended 3 4.1, mark 600, 0/1/0, Failed, 4: 1 failed, ",
    );
    check(
        &["claim 3 due=700", "claim 3 due=800"],
        "skipped 3, mark 800, 0/1/1, Failed, 4: 1 failed, 6: 1 open, 1 skips, \
         7: 1 Overlap 800-800 at 107",
    );
    check(
        &["claim 3 due=900", "claim 3 due=900", "claim 3 due=1000"],
        "skipped 3, mark 1000, 0/1/3, Failed, 4: 1 failed, 6: 1 open, 1 skips, \
         7: 3 Overlap 800-1000 at 110",
    );
    // A user must find the run that was asked for.
    check(
        &["claim 3 hand"],
        "claimed 3 as 11, mark 1000, 0/1/4, Failed, 6: 1 open, 11: 1 skipped, 1 skips, \
         7: 3 Overlap 800-1000 at 110",
    );
    check(
        &["claim 3 due=1100", "end 6.1 succeeded", "claim 3 due=1200", "claim 3 due=1300"],
        "skipped 3, mark 1300, 1/1/6, Success, 11: 1 skipped, 14: 1 open, 3 skips, \
         7: 3 Overlap 800-1000 at 110, 12: 1 Overlap 1100-1100 at 112, \
         15: 1 Overlap 1300-1300 at 115",
    );
    // An older server keeps such a claim as a fire without runs, and would have another state.
    check(
        &["node 1 a schema=1", "claim 3 due=1400"],
        "claimed 3 as 17, mark 1400, 1/1/7, Success, 14: 1 open, 17: 1 skipped, 3 skips, \
         7: 3 Overlap 800-1000 at 110, 12: 1 Overlap 1100-1100 at 112, \
         15: 1 Overlap 1300-1300 at 115",
    );
}

#[test]
fn forbid_skips_overlapping_runs_per_job_or_per_node() {
    check(
        "over the job",
        &[
            ("put a forbid", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("claim 1 due=501 on=3", "claimed 1 as 3"),
            ("show 1", "mark 501, 0/0/1, Untriggered, 2: 1 open 2 open, 3: 3 skipped"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("claim 1 due=502 on=1", "claimed 1 as 5"),
            ("end 2.2 succeeded", "ended 1 2.2"),
            ("claim 1 due=503 on=1", "claimed 1 as 7"),
            ("open", "1:7.1"),
        ],
    );
    check(
        "on each node",
        &[
            ("put a forbid each", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("claim 1 due=501 on=1,2,3", "claimed 1 as 4"),
            ("open", "1:2.2 1:4.1 1:4.3"),
            ("claim 1 due=502 on=1,2,3", "claimed 1 as 5"),
            (
                "show 1",
                "mark 502, 1/0/4, Untriggered, 2: 1 succeeded 2 open, \
                 4: 1 open 2 skipped 3 open, 5: 1 skipped 2 skipped 3 skipped",
            ),
        ],
    );
    check(
        "allowed, until an edit forbids it",
        &[
            ("put a", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("put a forbid", "put 1"),
            ("claim 1 due=502", "claimed 1 as 5"),
            ("open", "1:2.1 1:3.1"),
        ],
    );
}
