//! Jobs that are deleted after their first success.

use super::*;

#[test]
fn an_ephemeral_job_is_deleted_when_one_fire_has_succeeded_on_all_targets() {
    check(
        "a failure, then a success on two nodes",
        &[
            ("put a ephemeral", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("claim 1 due=600 on=1,2", "claimed 1 as 4"),
            ("end 4.1 succeeded", "ended 1 4.1"),
            ("end 4.2 succeeded", "completed a:1 4.2"),
            ("show 1", "gone"),
            ("end 4.2 succeeded", "void"),
            ("claim 1 due=700", "void 1"),
            ("put a", "put 9"),
            ("show 9", "mark 109, 0/0/0, Untriggered"),
        ],
    );
    check(
        "success at the last attempt",
        &[
            ("put a ephemeral retries=1", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("retry 2.1 on=1", "retried 1 2.1.2"),
            ("end 2.1.2 succeeded", "completed a:1 2.1"),
        ],
    );
    for end in ["killed", "timed_out", "lost", "skipped", "missed"] {
        let mut world = World::default();
        for line in ["put a ephemeral", "claim 1 due=500", &format!("end 2.1 {end}")] {
            world.line(line);
        }
        assert!(world.state.job(JobId(1)).is_some(), "{end}");
    }
}

/// The job 3, which runs on each node, with the open runs 4.1 and 4.2.
fn on_two_nodes(script: &str) -> World {
    outcomes::world(SCHEMA, &format!("put a each ephemeral; claim 3 due=200 on=1,2; {script}"))
}

#[test]
fn an_ephemeral_job_stays_until_reruns_have_succeeded_on_all_failed_nodes() {
    let first = "claim 3 rerun due=200 on=1; end 7.1 succeeded";
    let both = format!("{first}; claim 3 rerun due=200 on=2; end 9.2 succeeded");
    for (other, reruns, is_kept) in [
        ("succeeded", first, false),
        ("failed", first, true),
        ("lost", first, true),
        ("failed", &both, false),
    ] {
        let world = on_two_nodes(&format!("end 4.1 failed; end 4.2 {other}; {reruns}"));
        assert_eq!(world.state.job(JobId(3)).is_some(), is_kept, "{other}; {reruns}");
    }
}

#[test]
fn a_rerun_that_never_starts_deletes_no_job_for_an_earlier_success() {
    let script =
        "put a; claim 3 due=200; end 4.1 succeeded; put a ephemeral; claim 3 rerun due=200";
    for schema in [13, SCHEMA] {
        for (end, is_kept) in [("missed", true), ("skipped", true), ("succeeded", false)] {
            let world = outcomes::world(schema, &format!("{script}; end 7.1 {end}"));
            assert_eq!(world.state.job(JobId(3)).is_some(), is_kept, "{end} in schema {schema}");
        }
    }
}

#[test]
fn a_change_waits_for_each_end_that_deletes_the_job() {
    for (end, is_kept) in [("succeeded", false), ("skipped why=idle", false), ("failed", true)] {
        let mut world = on_two_nodes("end 4.1 succeeded");
        let line = format!("end 4.2 {end}");
        let record = world.record(&Vec::from_iter(line.split(' ')));
        let actor = String::new();
        let entry = Entry { index: Index(6), epoch: Epoch(1), wall: Wall(0), actor, record };
        let mut unapplied = Unapplied::default();
        unapplied.push(entry, &world.state);
        let change = world.record(&["put", "a"]);
        assert_eq!(unapplied.delays(&change, &world.state), !is_kept, "{end}");
        world.line(&line);
        assert_eq!(world.state.job(JobId(3)).is_some(), is_kept, "{end}");
    }
}

#[test]
fn a_change_waits_for_a_success_that_was_appended_before_the_job_became_ephemeral() {
    for (edit, is_kept) in [("put a ephemeral", false), ("put a retries=1", true)] {
        let mut world = outcomes::world(SCHEMA, "put a; claim 3 due=200");
        let record = world.record(&["end", "4.1", "succeeded"]);
        let actor = String::new();
        let entry = Entry { index: Index(6), epoch: Epoch(1), wall: Wall(0), actor, record };
        let mut unapplied = Unapplied::default();
        unapplied.push(entry, &world.state);
        world.line(edit);
        let change = world.record(&["put", "a"]);
        assert_eq!(unapplied.delays(&change, &world.state), !is_kept, "{edit}");
        world.line("end 4.1 succeeded");
        assert_eq!(world.state.job(JobId(3)).is_some(), is_kept, "{edit}");
    }
}

#[test]
fn the_other_runs_of_a_completed_job_are_those_of_a_deleted_job() {
    check(
        "one open run, one retry to be made",
        &[
            ("put a ephemeral retries=1", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("claim 1 due=502", "claimed 1 as 4"),
            ("end 3.1 failed", "ended 1 3.1"),
            ("end 4.1 succeeded", "completed a:1 4.1"),
            ("open", "1:2.1"),
            ("retry 3.1 on=1", "void"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("show 1", "gone"),
        ],
    );
}

/// The definition at the time of the success counts, because it says whether the job is still
/// needed.
#[test]
fn an_edit_decides_whether_an_open_run_completes_its_job() {
    for (before, after, is_kept) in [("", "ephemeral", false), ("ephemeral", "", true)] {
        let mut world = World::default();
        for line in [
            &format!("put a {before}"),
            "claim 1 due=500",
            &format!("put a {after}"),
            "end 2.1 succeeded",
        ] {
            world.line(line);
        }
        assert_eq!(world.state.job(JobId(1)).is_some(), is_kept, "{before} then {after}");
    }
}

#[test]
fn an_ephemeral_job_is_no_parent() {
    check(
        "changes",
        &[
            ("put a ephemeral", "put 1"),
            ("put b after=a", "void"),
            ("put a", "put 1"),
            ("put b after=a", "put 4"),
            ("put a ephemeral", "void 1"),
            ("put b after=a ephemeral", "put 4"),
            ("put b", "put 4"),
            ("put a ephemeral", "put 1"),
        ],
    );
    check(
        "restores",
        &[
            ("part put a ephemeral", "staged"),
            ("part put b after=a", "staged"),
            ("restore 2", "void"),
            ("put a", "put 4"),
            ("put b after=a", "put 5"),
            // The child is not part of the restore.
            ("part put a ephemeral", "staged"),
            ("restore 1", "void"),
            ("part put a ephemeral", "staged"),
            ("part put b", "staged"),
            ("restore 2", "restored =a:4 =b:5"),
            ("part put b after=a", "staged"),
            ("restore 1", "void"),
            ("part put a", "staged"),
            ("part put b after=a", "staged"),
            ("restore 2", "restored =a:4 =b:5"),
            ("part put a ephemeral", "staged"),
            ("restore 1 replace", "restored =a:4 -b:5"),
        ],
    );
}

#[test]
fn a_new_time_and_the_audit_log_are_treated_as_older_servers_do_until_all_are_upgraded() {
    for (schema, is_moved, deletions) in
        [(10, true, vec![true]), (11, true, vec![]), (11, false, vec![false])]
    {
        let mut world = outcomes::world(schema, "put a ephemeral; claim 3 due=200");
        let mut record = world.record(&["put", "a", "ephemeral"]);
        if is_moved {
            record.job_put_mut().unwrap().timing.schedule = "@at 2030-01-01T00:00:00Z".into();
        }
        let epoch = world.state.epoch();
        world.state.apply(Entry {
            index: Index(5),
            epoch,
            wall: Wall(0),
            actor: "".into(),
            record,
        });
        world.line("end 4.1 succeeded");
        assert_eq!(world.state.job(JobId(3)).is_some(), deletions.is_empty(), "{schema}");
        let events = world.state.take_audit_events();
        let have_definition = Vec::from_iter(events.iter().map(|event| event.before.is_some()));
        assert_eq!(have_definition, deletions, "{schema}");
    }
}

#[test]
fn a_one_off_time_that_has_run_before_the_upgrade_is_known_after_it() {
    for (schema, wanted) in [(12, OneOffResult::Claimed), (SCHEMA, OneOffResult::Succeeded)] {
        let mut world = outcomes::world(schema, "put a ephemeral");
        let mut record = world.record(&["put", "a", "ephemeral"]);
        record.job_put_mut().unwrap().timing.schedule = "@at 1970-01-01T00:01:45Z".into();
        world.apply(record);
        for line in ["claim 3 due=105", "end 5.1 succeeded", "node 1 n"] {
            world.line(line);
        }
        assert_eq!(world.state.one_off_result("a", Second(105)), wanted, "{schema}");
    }
}
