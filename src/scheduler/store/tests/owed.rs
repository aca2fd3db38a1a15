//! What is skipped, what is missed and what waits, with and without an older server.

use bellwether_job::Feature;

use super::*;

/// Applies `lines`, which `;` separates, to a cluster of two nodes, and answers the last of them.
/// The first record has the index 4.
fn answer(schema: u16, lines: &str) -> String {
    let mut world = World::default();
    let start = format!("vote 1; node 1 n1 schema={schema}; node 2 n2 schema={schema}");
    let mut last = String::new();
    for line in start.split(';').chain(lines.split(';')) {
        last = world.line(line);
        assert!(!last.starts_with("void"), "{line} in {lines}");
    }
    let snapshot = chunks(&world.state);
    assert_eq!(chunks(&load(&snapshot).unwrap()), snapshot, "{lines}");
    last
}

/// Each row has a script, its answer, and the answer beside an older server.
#[track_caller]
fn check_rows(rows: &[(&str, &str, &str)]) {
    let schema = Feature::OwedWork.schema();
    for (lines, wanted, formerly) in rows {
        assert_eq!(answer(schema, lines), *wanted, "{lines}");
        assert_eq!(answer(schema - 1, lines), *formerly, "beside an older server: {lines}");
    }
}

#[test]
fn only_an_ordinary_run_on_a_working_node_waives_a_due_time() {
    check_rows(&[
        (
            "put a forbid; claim 4 due=500; claim 4 due=501; outcomes 4",
            "open skipped",
            "open skipped",
        ),
        ("put a forbid; claim 4 hand; claim 4 due=501; outcomes 4", "open skipped", "open skipped"),
        (
            "put a forbid; claim 4 due=500; silent 1; claim 4 due=501 on=2; outcomes 4",
            "open missed",
            "open skipped",
        ),
        (
            "put a forbid; claim 4 due=500; silent 2; claim 4 due=501; outcomes 4",
            "open skipped",
            "open skipped",
        ),
        (
            "put a forbid; claim 4 due=50 rerun; claim 4 due=501; outcomes 4",
            "open missed",
            "open skipped",
        ),
        (
            "put a forbid; claim 4 due=500; delete 4; put a forbid; claim 7 due=501; outcomes 7",
            "missed",
            "skipped",
        ),
        (
            "put a queue=2; claim 4 due=500; claim 4 due=501; put a forbid; outcomes 4",
            "open missed",
            "open skipped",
        ),
        ("put a spread=60; claim 4 due=500; pause; outcomes 4", "missed", "skipped"),
        ("put a spread=60; claim 4 due=500; put a spread=60 off; outcomes 4", "missed", "skipped"),
        ("put a spread=60; claim 4 due=500; kill 5.1; outcomes 4", "skipped", "skipped"),
    ]);
}

#[test]
fn other_work_neither_waives_scheduled_work_nor_gives_way_to_it() {
    let other = "claim 4 hand other";
    let due = "claim 4 due=501";
    for (overlap, lines, wanted) in [
        ("forbid", format!("{other}; {due}"), "open missed"),
        ("queue=1", format!("{other}; {other}; {due}"), "open waits waits"),
        ("queue=1", format!("{other}; {due}; claim 4 due=502"), "open waits missed"),
        ("replace", format!("{due}; {other}; end 5.1 killed"), "killed open"),
        ("replace", format!("{other}; {due}; end 5.1 killed"), "killed open"),
        ("replace", format!("{due}; {other}; claim 4 due=502"), "open waits waits"),
        ("", format!("claim 4 due=50 rerun; {other}; {other}"), "open open open"),
    ] {
        let lines = format!("put a {overlap}; {lines}; outcomes 4");
        assert_eq!(answer(SCHEMA, &lines), wanted, "{lines}");
    }
    let child = "put a; put b forbid after=a; claim 4 hand other; end 6.1 succeeded; claim 5 for=6";
    let lines = format!("{child}; {due}; end 9.1 succeeded; claim 5 for=9; outcomes 5");
    assert_eq!(answer(SCHEMA, &lines), "open missed");
}

/// The manual run has the time of its claim, which is before the second 500.
#[test]
fn a_rerun_settles_a_backfill_across_a_run_by_a_clock_that_was_behind() {
    let backfill = "claim 4 due=500 rerun of=1";
    let lines = format!(
        "put a; {backfill}; end 5.1 failed; claim 4 hand; end 7.1 succeeded; {backfill}; \
         end 9.1 succeeded; outcomes 4"
    );
    assert_eq!(answer(SCHEMA, &lines), "succeeded succeeded");
}

/// Skips in a row share one entry.
#[test]
fn caught_up_due_times_wait_in_order() {
    let outage = "claim 4 due=500 catchup; claim 4 due=501 catchup; claim 4 due=502 catchup";
    for (overlap, then, wanted, formerly) in [
        ("forbid", "", "open waits waits", "open skipped"),
        ("queue=1", "", "open waits waits", "open waits skipped"),
        ("replace", "", "open skipped waits", "open skipped waits"),
        ("forbid", "end 5.1 succeeded;", "succeeded open waits", "succeeded skipped"),
        ("forbid", "claim 4 due=503;", "open waits waits missed", "open skipped"),
        ("queue=1", "claim 4 due=503;", "open waits waits waits", "open waits skipped"),
    ] {
        check_rows(&[(&format!("put a {overlap}; {outage}; {then} outcomes 4"), wanted, formerly)]);
    }
}

/// The fire 6 of the job 4 is given up on node 2, which later reports a success.
#[test]
fn a_late_success_counts_unless_another_run_has_taken_its_place() {
    let lost = "claim 4 due=500 on=2; end 6.2 lost why=away";
    let on_both = "claim 4 due=500 on=1,2; end 6.2 lost why=away";
    let retries = "idempotent retries=1";
    let rerun = "claim 4 due=500 rerun of=6";
    for (keys, before, wanted, is_followed) in [
        ("", lost.to_owned(), "succeeded", true),
        ("each", "claim 4 due=500 on=2; remove 2; node 2 n2".to_owned(), "succeeded", true),
        ("each", format!("{on_both}; end 6.1 succeeded"), "succeeded", true),
        ("each", format!("{on_both}; end 6.1 failed"), "failed", false),
        ("each", on_both.to_owned(), "open", false),
        ("", format!("{lost}; {rerun}"), "open", false),
        ("", format!("{lost}; {rerun}; end 8.1 failed"), "failed", false),
        (retries, lost.to_owned(), "open", false),
        (retries, format!("{lost}; retry 6.2 on=2; end 6.2.2 missed"), "succeeded", true),
        (retries, format!("{lost}; retry 6.2 on=1; end 6.1.2 missed"), "lost", false),
    ] {
        let lines = format!("put a {keys}; put b after=a; {before}; end 6.2 succeeded");
        let formerly = if wanted == "succeeded" { "lost" } else { wanted };
        check_rows(&[
            (&format!("{lines}; outcomes 4"), wanted, formerly),
            (&format!("{lines}; origins"), if is_followed { "5: 500 on []" } else { "" }, ""),
        ]);
    }
    let last =
        format!("put a each; put b after=a; {on_both}; end 6.2 succeeded; end 6.1 succeeded");
    check_rows(&[(&format!("{last}; origins"), "5: 500 on []", "")]);
}

#[test]
fn owed_work_beyond_the_limit_is_missed() {
    let mut lines = "put a forbid".to_owned();
    for due in 0..OWED_WAITING_MAX + 2 {
        write!(lines, "; claim 4 due={} catchup", 500 + due).unwrap();
    }
    let wanted = format!("open {}missed", "waits ".repeat(OWED_WAITING_MAX));
    assert_eq!(answer(SCHEMA, &format!("{lines}; outcomes 4")), wanted);
}

#[test]
fn the_children_of_reruns_run_one_after_another() {
    let reruns = "claim 4 due=50 rerun; end 6.1 succeeded; claim 5 for=7; \
                  claim 4 due=51 rerun; end 9.1 succeeded; claim 5 for=10";
    for (overlap, formerly) in
        [("forbid", "open skipped"), ("allow", "open open"), ("replace", "open waits")]
    {
        let start = format!("put a; put b after=a {overlap}; {reruns}");
        check_rows(&[(&format!("{start}; outcomes 5"), "open waits", formerly)]);
        let end = format!("{start}; end 8.1 succeeded; outcomes 5");
        assert_eq!(answer(Feature::Steps.schema() - 1, &end), "succeeded open", "{overlap}");
        // A pending fire now has the index of the parent's claim.
        let end = end.replace("for=7", "for=6").replace("for=10", "for=9");
        assert_eq!(answer(SCHEMA, &end), "succeeded open", "{overlap}");
    }
}

#[test]
fn a_child_that_does_not_follow_a_success_has_a_record() {
    let family = "put a each forbid; put b after=a on=parent";
    let two_without_n2 = "claim 4 due=500 on=1,2; end 6.1 succeeded at=501; end 6.2 missed; \
                          claim 4 due=560 on=1,2; end 9.1 succeeded at=561; end 9.2 failed";
    for (lines, wanted, formerly) in [
        (format!("{two_without_n2}; origins"), "", ""),
        (format!("{two_without_n2}; remove 2; origins"), "5: 500 on [1] missed, 5: 560 on [1]", ""),
        ("claim 4 due=500; pause; end 6.1 succeeded; outcomes 5".into(), "missed", ""),
        (
            "claim 4 hand on=2; claim 4 due=500 on=1,2; end 7.1 succeeded; origins".into(),
            "5: 500 on [1] missed",
            "",
        ),
    ] {
        check_rows(&[(&format!("{family}; {lines}"), wanted, formerly)]);
    }
}

#[test]
fn the_original_of_a_rerun_survives_encoding_and_needs_the_new_schema() {
    for original in
        [FirstDecision::Absent, FirstDecision::Fire(Index(5)), FirstDecision::Skip(Index(u64::MAX))]
    {
        let Record::Claim(mut claim) = World::default().record(&["claim", "4", "due=5", "rerun"])
        else {
            panic!("a claim")
        };
        let repeat = Repeat { original, is_node_catchup: true, successors: Successors::default() };
        claim.inputs = claim.inputs.repeating(repeat);
        let record = Record::Claim(claim);
        assert_eq!(record.schema(), Feature::OwedWork.schema());
        assert_eq!(decode(6, &record.encode(Wall(0), "")).map(|it| it.record), Ok(record));
    }
}

#[test]
fn a_rerun_whose_retry_has_moved_replaces_the_failure_on_its_first_node() {
    let rerun = "put a retries=1; claim 4 due=500; end 5.1 failed; retry 5.1 on=1; \
                 end 5.1.2 failed; claim 4 due=500 rerun of=5; end 9.1 failed";
    for (lines, wanted) in [
        ("retry 9.1 on=1; end 9.1.2 succeeded", "succeeded"),
        ("retry 9.1 on=2; end 9.2.2 succeeded", "succeeded"),
        ("retry 9.1 on=2; end 9.2.2 killed", "killed"),
        ("retry 9.1 on=2; end 9.2.2 missed why=away", "failed"),
    ] {
        assert_eq!(answer(SCHEMA, &format!("{rerun}; {lines}; outcomes 4")), wanted, "{lines}");
    }
}

#[test]
fn a_rerun_belongs_to_the_due_time_that_it_names() {
    let twice = "put a; claim 4 due=500; end 5.1 failed; back 400; claim 4 due=500; end 8.1 failed";
    let once = "put a; claim 4 due=500; end 5.1 succeeded";
    for (lines, wanted) in [
        (format!("{twice}; claim 4 due=500 rerun of=5; end 10.1 succeeded"), "succeeded failed"),
        (format!("{twice}; claim 4 due=500 rerun of=8; end 10.1 succeeded"), "failed succeeded"),
        (format!("{once}; claim 4 due=500 rerun of=5; end 7.1 missed why=away"), "succeeded"),
        (format!("{once}; claim 4 due=500 rerun of=5; end 7.1 failed"), "failed"),
    ] {
        assert_eq!(answer(SCHEMA, &format!("{lines}; outcomes 4")), wanted, "{lines}");
    }
}
