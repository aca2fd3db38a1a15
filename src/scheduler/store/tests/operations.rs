//! An operator's decisions.

use super::*;
use crate::store::members::FORMER_NAMES_MAX;

#[test]
fn a_killed_run_stays_open_until_it_ends_and_is_not_retried() {
    check(
        "kill",
        &[
            ("kill 9.1", "void"),
            ("put a mark=500 retries=2", "put 2"),
            ("claim 2 due=600 on=1,2", "claimed 2 as 3"),
            ("kill 3.1", "killed 2 3.1"),
            ("kill 3.1", "killed 2 3.1"),
            ("open", "2:3.1 2:3.2"),
            // The run ended before the signal reached it.
            ("end 3.1 failed", "ended 2 3.1"),
            ("retry 3.1 on=1", "void"),
            ("show 2", "mark 600, 0/1/0, Untriggered, 3: 1 failed 2 open"),
            ("end 3.2 failed", "ended 2 3.2"),
            ("kill 3.2", "killed 2 3.2"),
            ("retry 3.2 on=2", "void"),
            ("kill 3.2", "void"),
            ("show 2", "mark 600, 0/2/0, Failed, 3: 1 failed 2 failed"),
            ("claim 2 due=700", "claimed 2 as 12"),
            ("end 12.1 failed", "ended 2 12.1"),
            ("retry 12.1 on=1", "retried 2 12.1.2"),
            ("kill 12.1.2", "killed 2 12.1"),
            ("end 12.1.2 skipped", "ended 2 12.1"),
            (
                "show 2",
                "mark 700, 0/3/0, Failed, 3: 1 failed 2 failed, 12: 1 failed 1 skipped at 2",
            ),
        ],
    );
}

#[test]
fn runs_of_a_deleted_job_can_be_killed_one_by_one_or_all_at_once() {
    for (delete, to_end) in [("delete 1", [false, false]), ("delete 1 kill", [true, true])] {
        let mut world = World::default();
        for line in ["put a mark=500 forbid", "claim 1 due=600 on=1,2", delete] {
            world.line(line);
        }
        let is_to_end =
            |world: &World| ["2.1", "2.2"].map(|run| world.state.is_to_end(run_id(run)));
        assert_eq!(is_to_end(&world), to_end, "{delete}");
        assert_eq!(world.line("kill 2.2"), "killed 1 2.2");
        assert_eq!(is_to_end(&world), [to_end[0], true], "{delete}");
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{delete}");
        assert_eq!(world.line("end 2.1 killed"), "ended 1 2.1");
        assert_eq!(world.line("end 2.2 killed"), "ended 1 2.2");
        assert_eq!(world.show(JobId(1)), "gone");
    }
}

#[test]
fn the_name_that_a_node_had_at_a_record_never_changes() {
    let mut world = World::default();
    let mut names = |lines: &[&str]| {
        lines.iter().for_each(|line| drop(world.line(line)));
        assert!(load(&chunks(&world.state)).unwrap() == world.state);
        let name = |at| world.state.name_at(node(2), Index(at)).unwrap_or("-").to_owned();
        // Record `at` itself still sees the name before it.
        (1..=world.state.applied().0).map(name).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names(&["vote 1", "node 1 a", "node 2 b"]), "b b b");
    assert_eq!(names(&["node 2 b store=8", "node 2 c", "node 1 b"]), "b b b b b c");
    assert_eq!(names(&["remove 2"]), "b b b b b c c");
    assert_eq!(names(&["node 2 d", "node 2 b"]), "b b b b b c c d d");
    // An older server would have another state.
    assert_eq!(names(&["node 1 b schema=1", "node 2 e"]), "b b b b b c c d d e e");
    assert_eq!(names(&["node 1 b", "node 2 f"]), "b b b b b c c d d e e e e");
}

#[test]
fn the_number_of_former_names_is_limited() {
    let mut world = World::default();
    world.line("vote 1");
    for number in 0..FORMER_NAMES_MAX + 3 {
        world.line(&format!("node {} n{number}", number % 2 + 1));
    }
    let name = |at| world.state.name_at(node(1), Index(at));
    let names = [3, 5, 7].map(name);
    assert_eq!(names, [Some("n2"), Some("n2"), Some("n4")], "the first name is forgotten");
    let entries = entries(&world.state);
    assert!(load(&entries).unwrap() == world.state);
    let again = [&entries[..2], &entries[1..]].concat();
    assert!(load(&again).is_err(), "a name that appears twice");
}

#[test]
fn removing_a_node_ends_its_runs_and_its_draining() {
    check(
        "remove",
        &[
            ("node 1 a", "members"),
            ("node 2 b", "members"),
            ("put a mark=500", "put 3"),
            ("claim 3 due=600 on=1,2", "claimed 3 as 4"),
            ("drain 2", "members"),
            ("claim 3 due=700 on=1,2", "void 3"),
            ("claim 3 due=700 on=1", "claimed 3 as 7"),
            ("remove 2", "members"),
            ("open", "3:4.1 3:7.1"),
            ("end 4.2 succeeded", "ended 3 4.2"),
            ("end 4.2 succeeded", "void"),
            ("show 3", "mark 700, 0/1/0, Untriggered, 4: 1 open 2 lost, 7: 1 open"),
            ("remove 2", "members"),
            ("drain 2", "members"),
            ("node 2 b", "members"),
            ("claim 3 due=800 on=2", "claimed 3 as 14"),
            ("drain 2", "members"),
            ("node 2 b store=9", "members"),
            ("claim 3 due=900 on=2", "void 3"),
            ("drain 2 no", "members"),
            ("claim 3 due=900 on=2", "claimed 3 as 19"),
        ],
    );
}

/// The record at index i has the wall time of second 100 + i.
#[test]
fn due_times_during_a_pause_are_not_run() {
    check(
        "pause",
        &[
            ("put a mark=90", "put 1"),
            ("put b mark=90 after=a", "put 2"),
            ("put c mark=5000", "put 3"),
            ("pause", "paused"),
            ("pause", "paused"),
            ("claim 1 due=105", "void 1"),
            ("claim 1 due=104", "claimed 1 as 7"),
            ("skip 1 after=104 until=106", "void 1"),
            ("claim 1 hand", "claimed 1 as 9"),
            // A parent's success adds no pending fire during a pause.
            ("end 7.1 succeeded", "ended 1 7.1"),
            ("claim 2 for=10", "void 2"),
            ("unpause", "paused"),
            ("show 1", "mark 112, 1/0/0, Success, 7: 1 succeeded, 9: 1 open"),
            ("show 3", "mark 5000, 0/0/0, Untriggered"),
            ("unpause", "paused"),
            ("show 1", "mark 112, 1/0/0, Success, 7: 1 succeeded, 9: 1 open"),
            ("claim 1 due=113", "claimed 1 as 14"),
            ("end 9.1 succeeded", "ended 1 9.1"),
            ("claim 2 for=15", "claimed 2 as 16"),
        ],
    );
}

#[test]
fn a_second_pause_keeps_the_start_but_a_clock_correction_lowers_it() {
    let mut world = World::default();
    world.line("pause");
    world.line("pause");
    let since = |world: &World| world.state.paused().map(|paused| paused.since.0);
    assert_eq!(since(&world), Some(101));
    assert_eq!(world.state.owed_until(Second(300)), Second(101));
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
    world.line("back 50");
    assert_eq!(since(&world), Some(50));
    world.line("unpause");
    assert_eq!(world.state.owed_until(Second(300)), Second(300));
}

#[test]
fn after_a_small_step_back_the_named_jobs_and_a_pause_go_by_the_new_clock() {
    let mut world = World::default();
    for line in ["put a mark=900 anchor=800", "put b mark=900 anchor=800", "pause"] {
        world.line(line);
    }
    let shown = |world: &World| {
        let jobs = [1, 2].map(|id| world.state.job(JobId(id)).expect("it is there"));
        let since = world.state.paused().map(|paused| paused.since.0);
        (jobs.map(|job| (job.decided_until.0, job.anchor.0)), since, world.state.clock_era())
    };
    assert_eq!(world.line("setback 850 1 7"), "corrected");
    assert_eq!(shown(&world), ([(850, 800), (900, 800)], Some(103), 1));
    assert_eq!(world.line("setback 50 2"), "corrected");
    assert_eq!(shown(&world), ([(850, 800), (50, 50)], Some(50), 2));
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
    world.line("unpause");
    assert_eq!(world.line("claim 1 due=1000 era=1"), "void 1", "it was decided before");
}

#[test]
fn the_number_of_jobs_that_go_on_after_a_step_back_is_limited() {
    for (count, accepted) in [(SET_BACK_MAX, true), (SET_BACK_MAX + 1, false)] {
        let jobs: Vec<JobId> = (0..count as u64).map(JobId).collect();
        let mut payload = bellwether_base::codec::Encoder::new();
        payload.i64(0).str("").i64(5).put(&jobs);
        assert_eq!(decode(16, &payload.into_bytes()).is_ok(), accepted, "{count} jobs");
    }
}

#[test]
fn the_length_of_a_pause_note_is_limited() {
    for (length, accepted) in [(PAUSE_NOTE_MAX_BYTES, true), (PAUSE_NOTE_MAX_BYTES + 1, false)] {
        let mut payload = bellwether_base::codec::Encoder::new();
        payload.i64(0).str("").u8(3).str(&"x".repeat(length));
        assert_eq!(decode(15, &payload.into_bytes()).is_ok(), accepted, "{length} bytes");
    }
}

#[test]
fn a_cleared_history_keeps_only_what_may_be_alive_and_counts_that_when_it_ends() {
    let mut world = World::default();
    for (line, answer) in [
        ("put a", "put 1"),
        ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
        ("end 2.1 succeeded", "ended 1 2.1"),
        ("claim 1 due=501 on=3", "claimed 1 as 4"),
        ("end 4.3 succeeded", "ended 1 4.3"),
        ("show 1", "mark 501, 2/0/0, Success, 2: 1 succeeded 2 open, 4: 3 succeeded"),
        ("clear 1", "cleared 1"),
        ("show 1", "mark 501, 0/0/0, Untriggered, 2: 1 succeeded 2 open"),
        ("end 2.2 failed", "ended 1 2.2"),
        ("show 1", "mark 501, 0/1/0, PartiallyFailed, 2: 1 succeeded 2 failed"),
        ("clear 1", "cleared 1"),
        ("show 1", "mark 501, 0/0/0, Untriggered"),
        ("clear 77", "void 77"),
        ("claim 1 due=502 on=1", "claimed 1 as 10"),
        ("end 10.1 lost why=away", "ended 1 10.1"),
        ("clear 1", "cleared 1"),
        ("show 1", "mark 502, 0/0/0, Untriggered"),
        ("kill 10.1", "killed 1 10.1"),
        ("delete 1", "deleted 1"),
        ("clear 1", "void 1"),
    ] {
        assert_eq!(world.line(line), answer, "{line}");
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{line}");
    }
}
