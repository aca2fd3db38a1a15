//! Jobs that are staged and then committed all at once or not at all.

use super::*;

#[test]
fn a_restore_is_applied_completely_or_not_at_all() {
    check(
        "created and replaced",
        &[
            ("put a mark=900 anchor=5", "put 1"),
            ("claim 1 hand", "claimed 1 as 2"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("put z", "put 4"),
            ("part put a good=50 mark=10 anchor=7", "staged"),
            ("part put b good=50 mark=10 anchor=7 created=3 updated=4", "staged"),
            ("part put c every=day starts=5000", "staged"),
            ("show 6", "gone"),
            ("show 1", "mark 900, 1/0/0, Success, 2: 1 succeeded"),
            ("restore 3", "restored =a:1 +b:6 +c:7"),
            ("show 1", "mark 900, 1/0/0, Success, 2: 1 succeeded"),
            ("show 6", "mark 108, 50/0/0, Untriggered"),
            ("show 7", "mark 4999, 0/0/0, Untriggered"),
            ("show 4", "mark 104, 0/0/0, Untriggered"),
            ("restore 3", "void"),
        ],
    );
    for (title, end, came) in [
        ("too few", "restore 3", "void"),
        ("too many", "restore 1", "void"),
        ("given up", "restore none", "void"),
        ("another one", "restore 2 of=2", "void"),
        ("none of another one", "restore 0 of=2", "restored "),
        ("a new leadership", "lead 1", "led by 1"),
        ("a part of another one", "part put d of=2", "staged"),
    ] {
        check(
            title,
            &[
                ("part put a", "staged"),
                ("part put b", "staged"),
                (end, came),
                ("restore 2", "void"),
                ("show 1", "gone"),
                ("show 2", "gone"),
            ],
        );
    }
    check(
        "the rest is removed",
        &[
            ("put a", "put 1"),
            ("put b", "put 2"),
            ("put c", "put 3"),
            ("claim 3 hand", "claimed 3 as 4"),
            ("part put b", "staged"),
            ("restore 1 replace", "restored =b:2 -a:1 -c:3"),
            ("show 1", "gone"),
            ("show 3", "deleted, 0/0/0, Untriggered, 4: 1 open"),
            ("restore 0 replace", "restored -b:2"),
        ],
    );
}

/// Applying a large restore in one step would block a leader for so long that it loses its
/// leadership.
#[test]
fn a_long_restore_is_applied_in_steps() {
    for (end, is_made) in [
        ("restore 9", true),
        ("restore 9 replace", true),
        ("restore none", false),
        ("lead 1", false),
    ] {
        let mut world = World::default();
        let mut whole = World::default();
        for world in [&mut world, &mut whole] {
            world.line("put old");
            (0..9).for_each(|job| assert_eq!(world.line(&format!("part put job{job}")), "staged"));
        }
        let record = world.record(&end.split(' ').collect::<Vec<_>>());
        let index = Index(11);
        let wall = Second(111).wall();
        let actor = "test".to_owned();
        let entry = Entry { index, epoch: Epoch(1), wall, actor, record: record.clone() };
        let mut steps = 1;
        let mut is_half = false;
        let mut change = world.state.begin(entry, 2);
        while change.is_none() {
            assert!(world.state.is_applying() && world.state.applied() == Index(10), "{end}");
            is_half |= world.state.is_half_restored();
            change = world.state.step(2);
            steps += 1;
        }
        assert!(steps > 3, "{end}: {steps} steps");
        assert_eq!(is_half, is_made, "{end}");
        assert!(!world.state.is_applying() && !world.state.is_half_restored(), "{end}");
        assert_eq!(change, Some(whole.apply(record)), "{end}");
        assert!(world.state == whole.state, "{end}");
    }
}

#[test]
fn past_due_times_of_a_restored_job_are_not_run() {
    for (what, stored, part, mark) in [
        ("an old mark is raised to the present", None, "mark=10", 103),
        ("a future mark is kept", None, "mark=900", 900),
        ("without a mark, the present is used", None, "", 103),
        ("a future start sets the mark to the second before it", None, "starts=700 mark=10", 699),
        ("a later mark of the stored job is kept", Some("mark=800"), "mark=10", 800),
        (
            "a mark that only belongs to a removed start is dropped",
            Some("starts=800 mark=799"),
            "mark=10",
            103,
        ),
    ] {
        let mut world = World::default();
        world.line(&format!(
            "put {} {}",
            if stored.is_some() { "a" } else { "b" },
            stored.unwrap_or_default()
        ));
        world.line(&format!("part put a {part}"));
        world.line("restore 1");
        assert_eq!(world.state.job_named("a").unwrap().decided_until, Second(mark), "{what}");
    }
}

/// A part has its mark from the time of the request, and the job may be due before the commit.
#[test]
fn a_slow_restore_that_enables_a_job_catches_up_only_what_a_pause_has_deferred() {
    // The commit is at second 107.
    for (steps, mark) in [
        ("part put a mark=103; node 2 b; node 3 c", 107),
        ("pause; unpause; part put a mark=105", 107),
        ("pause; unpause; part put a", 50),
        ("part put a off; node 2 b; node 3 c", 50),
    ] {
        let world = outcomes::world(SCHEMA, &format!("put a off mark=50; {steps}; restore 1"));
        assert_eq!(world.state.job_named("a").unwrap().decided_until, Second(mark), "{steps}");
    }
}

#[test]
fn a_new_job_gets_the_saved_counts_and_a_replaced_job_keeps_its_history() {
    let mut world = World::default();
    world.line("put a every=day");
    for line in [
        "part put a every=day good=9 created=1 updated=2",
        "part put b good=9 created=1 updated=2 anchor=3",
        "part put c",
    ] {
        world.line(line);
    }
    world.line("restore 3");
    let told = |name: &str| {
        let job = world.state.job_named(name).unwrap();
        let times = [job.created, job.updated].map(|wall| wall.second().0);
        (job.version, job.anchor.0, times, job.counts().success_count)
    };
    assert_eq!(told("a"), (5, 101, [101, 105], 0), "its anchor stays where its schedule does");
    assert_eq!(told("b"), (5, 3, [1, 2], 9));
    assert_eq!(told("c"), (5, 105, [105, 105], 0));
    let mut world = World::default();
    world.line("put a every=day");
    world.line("part put a every=hour");
    world.line("restore 1");
    assert_eq!(world.state.job_named("a").unwrap().anchor, Second(103), "else it counts anew");
}

#[test]
fn the_size_of_staged_jobs_is_limited() {
    let mut world = World::default();
    let part = |restore| {
        let facts = Facts { disabled: false, per_node: false, keep: 1, ..Facts::default() };
        let spec = vec![0; 32 << 20];
        let timing = timing("day");
        let put = JobPut { name: "a".into(), spec, timing, facts, mark: None, anchor: None };
        let counts = Counts::default();
        RestorePart { restore, put, counts, created: None, updated: None, decisions: None }
    };
    let fit = STAGED_MAX_BYTES / part(1).staged_bytes();
    for number in 0..=fit {
        let change = world.apply(Record::RestorePart(Box::new(part(1))));
        assert_eq!(change == StateChange::Staged, number < fit, "part {number} of {fit}");
    }
    assert_eq!(world.apply(Record::RestorePart(Box::new(part(2)))), StateChange::Staged);
}

#[test]
fn a_snapshot_includes_staged_jobs_in_order() {
    let mut world = World::default();
    world.line("put a");
    world.apply(with_key("k", world.record(&["put", "b"])));
    world.line("part put c good=3");
    world.line("part put d");
    let all = entries(&world.state);
    let tags: Vec<u8> = all.iter().map(|entry| entry[0]).collect();
    assert_eq!(tags, [1, 2, 2, 6, 7, 7]);
    let mut loaded = load(&all).unwrap();
    assert!(loaded == world.state);
    let commit = world.record(&["restore", "2"]);
    let entry = Entry {
        index: Index(5),
        epoch: Epoch(1),
        wall: Second(105).wall(),
        actor: "test".into(),
        record: commit.clone(),
    };
    loaded.apply(entry);
    world.apply(commit);
    assert!(loaded == world.state, "a loaded snapshot continues the restore");
    assert_eq!(loaded.jobs_by_name().len(), 4);
    for order in [&[0, 1, 2, 4, 3][..], &[0, 5, 4], &[0, 4, 4], &[0, 4, 1]] {
        let chosen: Vec<_> = order.iter().map(|&at| all[at].clone()).collect();
        assert!(load(&chosen).is_err(), "{order:?}");
    }
}
