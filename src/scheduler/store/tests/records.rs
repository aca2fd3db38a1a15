//! The effect of the records about jobs, members, claims and ends.

use super::*;

#[test]
fn job_put_creates_or_replaces_a_job_and_changes_the_mark_only_on_request() {
    check(
        "create, edit, enable",
        &[
            ("put a", "put 1"),
            ("show 1", "mark 101, 0/0/0, Untriggered"),
            ("put b mark=7", "put 2"),
            ("show 2", "mark 7, 0/0/0, Untriggered"),
            ("claim 1 due=500", "claimed 1 as 3"),
            ("put a keep=5", "put 1"),
            ("show 1", "mark 500, 0/0/0, Untriggered, 3: 1 open"),
            ("put a mark=900", "put 1"),
            ("show 1", "mark 900, 0/0/0, Untriggered, 3: 1 open"),
        ],
    );
    let mut world = World::default();
    world.line("put a");
    world.line("put a anchor=5 off");
    let job = world.state.job_named("a").unwrap();
    assert_eq!((job.id, job.version, job.anchor), (JobId(1), 2, Second(5)));
    assert_eq!((job.created, job.updated), (Second(101).wall(), Second(102).wall()));
    assert!(job.facts.disabled);
}

#[test]
fn cluster_records_update_servers_and_members() {
    let mut world = World::default();
    for (line, answer) in [
        ("lead 3", "led by 3"),
        ("vote 1,2,3", "members"),
        ("node 2 two", "members"),
        ("node 1 one", "members"),
        ("node 2 zwei", "members"),
    ] {
        assert_eq!(world.line(line), answer, "{line}");
    }
    assert_eq!(*world.state.servers(), Servers::of(ClusterId(5), nodes("1,2,3")));
    let names: Vec<&str> = world.state.members().map(|member| &*member.name).collect();
    assert_eq!(names, ["one", "zwei"]);
    assert_eq!(world.state.member(node(3)), None);
    assert_eq!(world.state.newest_wall(), Second(105).wall());
}

/// A leader decides a claim from its state. Other records may be applied before the claim.
#[test]
fn a_claim_has_no_effect_if_another_record_has_made_it_stale() {
    let begun = || {
        let mut world = World::default();
        for line in ["node 1 one", "put a", "put b after=a", "claim 2 hand", "end 4.1 succeeded"] {
            world.line(line);
        }
        world
    };
    for (field, claim, between) in [
        ("job", "claim 3 due=500", "delete 3"),
        ("version", "claim 3 due=500", "put b after=a every=day"),
        ("version", "claim 3 hand", "put b after=a every=day"),
        ("version", "claim 3 for=5", "put b after=a every=day"),
        ("clock_era", "claim 3 due=500", "back 50"),
        ("due", "claim 3 due=500", "claim 3 due=500"),
        ("due", "claim 3 due=500", "claim 3 due=501"),
        ("due", "claim 3 due=500", "skip 3 after=103 until=500"),
        ("due, which a pause rules out", "claim 3 due=500", "pause"),
        ("parent", "claim 3 for=5", "claim 3 for=5"),
        ("parent", "claim 3 for=5", "skip 3 for=5"),
        ("targets", "claim 3 hand", "drain 1"),
    ] {
        let mut world = begun();
        let record = world.record(&claim.split(' ').collect::<Vec<_>>());
        assert_eq!(begun().apply(record.clone()), StateChange::Claimed(JobId(3), Index(6)));
        assert!(!world.line(between).starts_with("void"), "{field}: {between}");
        let before = world.show(JobId(3));
        assert_eq!(world.apply(record), StateChange::Void(Some(JobId(3))), "{field}: {between}");
        assert_eq!(world.show(JobId(3)), before, "{field}: {between}");
    }
}

#[test]
fn a_run_ends_only_once() {
    check(
        "void ends",
        &[
            ("put a", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("end 2.3 failed", "void"),
            ("end 9.1 failed", "void"),
            ("end 2.1 succeeded tail=3", "ended 1 2.1"),
            ("end 2.1 failed tail=9", "void"),
            ("show 1", "mark 500, 1/0/0, Untriggered, 2: 1 succeeded 2 open"),
            ("open", "1:2.2"),
        ],
    );
}

#[test]
fn runs_are_lost_when_their_node_has_a_new_data_directory() {
    check(
        "another directory",
        &[
            ("node 1 a", "members"),
            ("node 2 b", "members"),
            ("put a mark=500", "put 3"),
            ("claim 3 due=600 on=1,2", "claimed 3 as 4"),
            ("node 1 a", "members"),
            ("open", "3:4.1 3:4.2"),
            ("node 1 a store=10", "members"),
            ("open", "3:4.2"),
            ("end 4.1 succeeded", "void"),
            ("delete 3", "deleted 3"),
            ("node 2 b store=10", "members"),
            ("open", ""),
        ],
    );
}

#[test]
fn a_deleted_job_keeps_its_open_runs_and_its_name_can_be_reused() {
    check(
        "delete",
        &[
            ("put a", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("end 2.1 succeeded tail=4", "ended 1 2.1"),
            ("delete 1", "deleted 1"),
            ("delete 1", "void 1"),
            ("show 1", "deleted, 1/0/0, Untriggered, 2: 1 succeeded 2 open"),
            ("skip 1 after=500 until=600", "void 1"),
            ("put a", "put 7"),
            ("show 7", "mark 107, 0/0/0, Untriggered"),
            ("open", "1:2.2"),
            ("end 2.2 failed tail=4", "ended 1 2.2"),
            ("show 1", "gone"),
            ("show 7", "mark 107, 0/0/0, Untriggered"),
            ("delete 7", "deleted 7"),
            ("show 7", "gone"),
        ],
    );
}

#[test]
fn a_deleted_job_is_removed_after_its_last_run() {
    check(
        "delete with two fires and keep 0",
        &[
            ("put a keep=0", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("delete 1", "deleted 1"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("show 1", "deleted, 0/1/0, Failed, 3: 1 open"),
            ("end 3.1 failed", "ended 1 3.1"),
            ("show 1", "gone"),
        ],
    );
}

#[test]
fn an_open_fire_keeps_the_definition_from_its_claim() {
    let mut world = World::default();
    world.line("put a");
    world.line("claim 1 due=500 on=1,2");
    world.line("put a keep=7");
    let spec = |world: &World| {
        world.state.fire(JobId(1), Index(2)).map(|fire| String::from_utf8_lossy(&fire.spec).into())
    };
    assert_eq!(spec(&world), Some("put a".to_owned()));
    world.line("end 2.1 succeeded");
    assert_eq!(spec(&world), Some("put a".to_owned()));
    world.line("end 2.2 succeeded");
    assert_eq!(spec(&world), None, "no open run uses it");
}

#[test]
fn a_clock_correction_lowers_marks_and_invalidates_earlier_decisions() {
    check(
        "clock",
        &[
            ("put a mark=5000", "put 1"),
            ("put b mark=20", "put 2"),
            ("back 1000", "corrected"),
            ("show 1", "mark 1000, 0/0/0, Untriggered"),
            ("show 2", "mark 20, 0/0/0, Untriggered"),
            ("claim 1 due=1001 era=0", "void 1"),
            ("skip 1 after=1000 until=1001 era=0", "void 1"),
            ("claim 1 due=1001", "claimed 1 as 6"),
        ],
    );
    let mut world = World::default();
    world.line("back 50");
    assert_eq!(world.state.newest_wall(), Wall(50_000), "the earlier times were wrong");
}
