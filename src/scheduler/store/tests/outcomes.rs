//! The outcome of each due time, and what `apply` says that it has ended.

use super::*;
use crate::schedule::RecentRuns;

/// A cluster of one server with `schema`, and the job 3.
pub(super) fn world(schema: u16, script: &str) -> World {
    let mut world = World::default();
    world.line("vote 1");
    world.line(&format!("node 1 n schema={schema}"));
    for line in script.split("; ") {
        assert!(!world.line(line).starts_with("void"), "{script}: {line}");
    }
    world
}

/// The status of the job, and each due time with its outcome, newest first.
fn outcomes(state: &State) -> String {
    let job = state.job(JobId(3)).unwrap();
    let mut out = format!("{:?}", job.status());
    for due in job.due_times() {
        let outcome = due.outcome().map_or("none", |end| end.name());
        let open = if due.is_open() { " open" } else { "" };
        let count = if due.count > 1 { format!(" x{}", due.count) } else { String::new() };
        write!(out, ", {} {outcome}{open}{count}", due.at.0).unwrap();
    }
    out
}

const TWO_FAILED: &str = "claim 3 due=200; end 4.1 failed; claim 3 due=300; end 6.1 failed";

#[test]
fn a_due_time_has_one_outcome_over_its_attempts_nodes_and_reruns() {
    let retried = "put a retries=2; claim 3 due=200; end 4.1 failed";
    let on_two = "put a each retries=1; claim 3 due=200 on=1,2";
    let missed = "put a mark=0; skip 3 after=0 until=3 count=3";
    for (script, wanted) in [
        (retried.to_owned(), "Untriggered, 200 none open"),
        (format!("{retried}; retry 4.1 on=1; end 4.1.2 succeeded"), "Success, 200 succeeded"),
        // The retry has moved to another node, and back.
        (
            format!(
                "{retried}; retry 4.1 on=2; end 4.2.2 failed; retry 4.2.2 on=1; \
                     end 4.1.3 succeeded"
            ),
            "Success, 200 succeeded",
        ),
        (format!("{retried}; retry 4.1 on=1; end 4.1.2 missed"), "Failed, 200 failed"),
        (format!("{on_two}; end 4.1 succeeded; end 4.2 missed"), "Success, 200 missed"),
        (
            format!("{on_two}; end 4.1 lost; end 4.2 failed; retry 4.2 on=3; end 4.3.2 succeeded"),
            "PartiallyFailed, 200 lost",
        ),
        // A rerun on the node that lacks a success, on one that replaces it, or on the wrong one.
        (
            format!(
                "{on_two}; end 4.1 succeeded; end 4.2 missed; claim 3 rerun due=200 on=2; \
                     end 7.2 succeeded"
            ),
            "Success, 200 succeeded",
        ),
        (
            format!(
                "{on_two}; end 4.1 succeeded; end 4.2 missed; claim 3 rerun due=200 on=3; \
                     end 7.3 succeeded"
            ),
            "Success, 200 succeeded",
        ),
        (
            format!(
                "{on_two}; end 4.1 succeeded; end 4.2 missed; claim 3 rerun due=200 on=1; \
                     end 7.1 succeeded"
            ),
            "Success, 200 missed",
        ),
        (
            format!("put a; {TWO_FAILED}; claim 3 rerun due=200; end 8.1 succeeded"),
            "Failed, 300 failed, 200 succeeded",
        ),
        (
            format!("put a; {TWO_FAILED}; claim 3 rerun due=300; end 8.1 succeeded"),
            "Success, 300 succeeded, 200 failed",
        ),
        (
            format!(
                "put a; {TWO_FAILED}; \
                  claim 3 rerun due=300"
            ),
            "Failed, 300 failed open, 200 failed",
        ),
        // A rerun that never starts changes nothing.
        (
            format!("put a; {TWO_FAILED}; claim 3 rerun due=300; end 8.1 skipped why=asked"),
            "Failed, 300 failed, 200 failed",
        ),
        (missed.to_owned(), "Untriggered, 3 missed x3"),
        (
            format!("{missed}; claim 3 rerun due=1; end 5.1 succeeded"),
            "Success, 3 missed x2, 1 succeeded",
        ),
        (
            "put a mark=0; skip 3 after=0 until=1; claim 3 rerun due=1; end 5.1 succeeded".into(),
            "Success, 1 succeeded",
        ),
        // The older due time is missed only after the newer one has run.
        (
            "put a; claim 3 due=200; claim 3 due=300; end 5.1 succeeded; \
             end 4.1 missed why=away"
                .into(),
            "Success, 300 succeeded, 200 missed",
        ),
        (
            "put a mark=104; skip 3 after=104 until=105; claim 3 hand; end 5.1 failed; \
             claim 3 rerun due=105; end 7.1 succeeded"
                .into(),
            "Failed, 105 failed, 105 succeeded",
        ),
        // A manual run in the same second does not take the rerun of the due time.
        (
            "put a mark=0; claim 3 due=106; end 4.1 failed; claim 3 hand; end 6.1 failed; \
             claim 3 rerun due=106; end 8.1 succeeded"
                .into(),
            "Failed, 106 failed, 106 succeeded",
        ),
    ] {
        // Servers with the older schema store another status, but their history says the same.
        for schema in [SCHEMA, Feature::Outcomes.schema() - 1] {
            let state = world(schema, &script).state;
            assert_eq!(outcomes(&state), wanted, "schema {schema}: {script}");
            assert_eq!(load(&chunks(&state)).as_ref(), Ok(&state), "{script}");
        }
    }
}

#[test]
fn a_failure_stands_until_a_newer_due_time_succeeds_after_it_on_its_node() {
    let overtaken = "put a; claim 3 due=200; claim 3 due=300; end 5.1 succeeded";
    let failed = format!("{overtaken}; end 4.1 failed");
    let on_two = "put a each; claim 3 due=200 on=1,2; end 4.1 failed; end 4.2 failed";
    let older = "put a; claim 3 due=150; end 4.1 failed; claim 3 due=200; end 6.1 failed; \
                 claim 3 due=300; end 8.1 succeeded";
    for (script, status, failures) in [
        (failed.clone(), "Failed", 1),
        (format!("{overtaken}; end 4.1 timed_out"), "Failed", 1),
        (format!("{overtaken}; end 4.1 killed"), "Success", 0),
        (format!("{overtaken}; end 4.1 lost"), "Success", 0),
        (format!("{failed}; claim 3 due=400; end 8.1 succeeded"), "Success", 0),
        (format!("{failed}; claim 3 due=400; end 8.1 failed"), "Failed", 2),
        (format!("{failed}; claim 3 rerun due=200; end 8.1 succeeded"), "Success", 0),
        (format!("{failed}; claim 3 rerun due=100; end 8.1 succeeded"), "Failed", 1),
        (older.to_owned(), "Success", 0),
        // These were never due, because the job was disabled.
        (format!("{older}; claim 3 rerun due=400; end 10.1 failed"), "Failed", 1),
        (format!("put a; {TWO_FAILED}; claim 3 rerun due=400; end 8.1 succeeded"), "Success", 0),
        (format!("put a; {TWO_FAILED}; claim 3 rerun due=250; end 8.1 succeeded"), "Failed", 1),
        (format!("{older}; claim 3 rerun due=200; end 10.1 failed"), "Failed", 1),
        // A failure counts at once, so the newer success follows it.
        (
            "put a each; claim 3 due=200 on=1,2; end 4.1 failed; claim 3 due=300 on=1,2; \
             end 6.1 succeeded; end 6.2 succeeded; end 4.2 succeeded"
                .into(),
            "Success",
            0,
        ),
        (
            "put a each; claim 3 due=200 on=1,2; claim 3 due=300 on=1,2; end 4.1 failed; \
             end 5.1 failed; end 4.2 failed; end 5.2 failed"
                .into(),
            "Failed",
            2,
        ),
        (
            format!("{on_two}; claim 3 due=300 on=1,2; end 7.1 succeeded; end 7.2 missed"),
            "Failed",
            1,
        ),
        (
            format!("{on_two}; claim 3 rerun due=200 on=1,2; end 7.1 succeeded; end 7.2 missed"),
            "PartiallyFailed",
            1,
        ),
    ] {
        let state = load(&chunks(&world(SCHEMA, &script).state)).unwrap();
        let job = state.job(JobId(3)).unwrap();
        let recent = RecentRuns::of(job);
        let found = format!("{:?}", job.status());
        assert_eq!((&*found, recent.failures), (status, failures), "{script}");
        let last = job.last_result().and_then(|due| due.worst_started());
        assert_eq!(recent.last, last, "{script}");
    }
}

#[test]
fn the_rerun_of_a_failed_child_leaves_a_missed_fire_of_the_same_second() {
    let parents = "put b; put a; put b after=a; \
                   claim 4 hand; end 6.1 succeeded; claim 4 hand; end 8.1 succeeded";
    // With the older schema, a child names the end of its parent, and a rerun names nothing.
    for (schema, [failed, missed], original) in
        [(SCHEMA, [6, 8], "of=10"), (Feature::Outcomes.schema(), [7, 9], "")]
    {
        let script = format!(
            "{parents}; claim 3 for={failed}; end 10.1 failed; \
             skip 3 for={missed} after=109 until=110; \
             claim 3 rerun due=110 {original}; end 13.1 succeeded"
        );
        let state = world(schema, &script).state;
        assert_eq!(outcomes(&state), "Success, 110 missed, 110 succeeded", "schema {schema}");
    }
}

#[test]
fn a_success_on_one_node_is_none_of_the_job_while_its_due_time_is_open() {
    let state = world(SCHEMA, "put a each; claim 3 due=200 on=1,2; end 4.1 succeeded").state;
    assert_eq!(RecentRuns::of(state.job(JobId(3)).unwrap()).last_success, None);
}

/// A rerun takes every due time between the ends of an entry for skipped.
#[test]
fn skips_share_an_entry_only_if_no_other_due_time_is_between_them() {
    let three = "put a keep=0; claim 3 due=200; claim 3 due=210; claim 3 due=220";
    let [first, second, third] = [4, 5, 6].map(|group| format!("end {group}.1 missed why=away"));
    for (ends, wanted) in [
        ([&*first, &second, &third], "Untriggered, 220 missed x3"),
        ([&second, &first, &third], "Untriggered, 220 missed, 210 missed, 200 missed"),
        ([&first, &third, &second], "Untriggered, 220 missed, 210 missed, 200 missed"),
        (["end 5.1 succeeded", &first, &third], "Success, 220 missed, 200 missed"),
    ] {
        let state = world(SCHEMA, &format!("{three}; {}", ends.join("; "))).state;
        assert_eq!(outcomes(&state), wanted, "{ends:?}");
    }
    // The due times while a job was disabled may be rerun, too.
    let disabled = "put a mark=0; skip 3 after=0 until=1; put a off; put a mark=150";
    let state = world(SCHEMA, &format!("{disabled}; skip 3 after=150 until=151")).state;
    assert_eq!(outcomes(&state), "Untriggered, 151 missed, 1 missed");
}

#[test]
fn a_rerun_displaces_no_due_time_and_that_of_an_older_one_leaves_the_status() {
    for (keep, due, wanted) in [
        (2, 200, "Failed, 300 failed, 200 succeeded"),
        (0, 200, "Failed, 200 succeeded"),
        (0, 300, "Success, 300 succeeded"),
    ] {
        let rerun = format!("claim 3 rerun due={due}; end 8.1 succeeded");
        let state = world(SCHEMA, &format!("put a keep={keep}; {TWO_FAILED}; {rerun}")).state;
        assert_eq!(outcomes(&load(&chunks(&state)).unwrap()), wanted);
    }
}

#[test]
fn each_kind_of_record_says_which_runs_it_has_ended_and_which_due_times_it_has_skipped() {
    let queued = "put a queue=5; claim 3 due=200; claim 3 due=300";
    let child = "put a; put b after=a; claim 3 hand; end 5.1 succeeded";
    for (before, last, wanted) in [
        ("put a; claim 3 due=200", "end 4.1 failed", "4.1 failed"),
        (queued, "kill 5.1", "5.1 skipped"),
        (queued, "put a forbid", "5.1 missed"),
        (queued, "delete 3", "5.1 skipped"),
        (queued, "remove 1", "5.1 missed, 4.1 lost"),
        (&format!("{queued}; part put a forbid"), "restore 1", "5.1 missed"),
        ("put a replace; claim 3 due=200; claim 3 due=300", "claim 3 due=400", "5.1 skipped"),
        ("put a forbid each; claim 3 due=200", "claim 3 due=300 on=1,2", "5.1 skipped"),
        ("put a forbid; claim 3 due=200", "claim 3 due=300 on=1,2", "2 skipped"),
        (
            "put a mark=0; skip 3 after=0 until=2 count=2",
            "skip 3 after=2 until=5 count=3",
            "3 missed",
        ),
        (child, "put b after=a off", "1 missed"),
        ("put a", "claim 3 due=200", ""),
        // The run of a deleted job counts for the next job of that name.
        ("put a forbid; claim 3 due=200; delete 3; put a forbid", "claim 6 hand", "7.1 missed"),
        ("put a; claim 3 due=200; delete 3; put a", "claim 6 hand", ""),
    ] {
        let state = world(SCHEMA, &format!("{before}; {last}")).state;
        let mut events = Vec::new();
        for EndedRun { execution, ending, .. } in state.ended() {
            events.push(format!(
                "{}.{} {}",
                execution.group,
                execution.run.node.get(),
                ending.end.name()
            ));
        }
        for SkippedTimes { skip, runs, .. } in state.skipped() {
            events.push(format!("{runs} {}", skip.reason.outcome().name()));
        }
        assert_eq!(events.join(", "), wanted, "{before}; {last}");
    }
}

#[test]
fn a_run_keeps_its_version_whatever_happens_to_the_former_definitions() {
    let mut world = world(SCHEMA, "put a keep=2; claim 3 hand; end 4.1 failed");
    let version_of = |world: &World, group| {
        let state = load(&chunks(&world.state)).unwrap();
        state.version_at(state.job(JobId(3)).unwrap(), Index(group))
    };
    // Copies of one definition are not kept as versions.
    for line in ["put a keep=2", "put a keep=2", "claim 3 hand", "end 8.1 failed", "put a keep=2"] {
        world.line(line);
    }
    for edit in 0..=VERSIONS_MAX {
        world.line(&format!("put a keep=2 {edit}"));
        assert_eq!([4, 8].map(|group| version_of(&world, group)), [Some(3), Some(7)], "{edit}");
    }
    let last = world.state.applied().0;
    for line in ["claim 3 hand", &format!("end {}.1 failed", last + 1), "put a keep=2 x"] {
        world.line(line);
    }
    world.apply(Record::Operation(Operation::ClearVersions(vec![JobId(3)])));
    assert_eq!([8, last + 1].map(|group| version_of(&world, group)), [Some(7), Some(last)]);
    assert_eq!(version_of(&world, 4), None, "a number goes with its last run");
}

#[test]
fn a_lost_run_keeps_its_start_and_a_time_from_a_wrong_clock_is_replaced() {
    let mut world =
        world(SCHEMA, "put a; node 2 m; claim 3 due=200 on=2; claim 3 due=300; remove 2");
    let lost = world.state.ended()[0].ending;
    assert_eq!([lost.started, lost.finished], [105, 107].map(|at| Second(at).wall()));
    let job = world.state.jobs.get_mut(&JobId(3)).unwrap();
    job.past_mut().counts.last_error = Some(Second(40_000_000).wall());
    world.line("end 6.1 failed");
    let last_error = world.state.job(JobId(3)).unwrap().counts().last_error;
    assert_eq!(last_error, Some(world.state.ended()[0].ending.finished));
}

#[test]
fn a_range_does_not_enclose_a_manual_run_in_the_second_of_a_due_time() {
    // The manual run is claimed in the second 106.
    let ended = "claim 3 due=101; claim 3 due=106; claim 3 hand; end 6.1 missed why=away; \
                 end 4.1 missed why=away; end 5.1 missed why=away";
    let open = "claim 3 due=106; end 4.1 missed why=away; claim 3 hand; \
                claim 3 due=111; end 7.1 missed why=away";
    for (schema, script, wanted) in [
        (SCHEMA, ended, "Untriggered, 106 missed, 106 missed, 101 missed"),
        (SCHEMA, open, "Untriggered, 111 missed, 106 none open, 106 missed"),
        // An older server would have another state.
        (10, ended, "Untriggered, 106 missed x2, 106 missed"),
        (10, open, "Untriggered, 106 none open, 111 missed x2"),
    ] {
        let world = world(schema, &format!("put a mark=100; {script}"));
        assert_eq!(outcomes(&world.state), wanted, "schema {schema}: {script}");
    }
}
