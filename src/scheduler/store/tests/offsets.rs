//! Runs that wait for the offset of their node, and what a child learns about its parent.

use bellwether_job::Spread;

use super::*;

#[test]
fn an_offset_never_changes_and_the_offsets_of_a_fleet_are_even() {
    let spread = Spread(Duration::from_mins(30));
    let offsets = ["db1", "db2", "web1"].map(|node| spread.offset("backup", node).as_secs());
    assert_eq!(offsets, [598, 273, 591]);
    let mut tenths = [0; 10];
    for number in 0..1_000 {
        tenths[spread.offset("backup", &format!("web{number}")).as_secs() as usize / 180] += 1;
    }
    assert!(tenths.iter().all(|count| (70..130).contains(count)), "{tenths:?}");
}

#[test]
fn a_run_hinders_no_other_one_before_its_offset_and_is_then_admitted() {
    check(
        "a run that is open at the next due time has ended by the next offset",
        &[
            ("put a spread=60 forbid each", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("release 2.1", "released 1 2.1"),
            ("release 2.2", "released 1 2.2"),
            ("release 2.2", "void"),
            ("claim 1 due=560 on=1,2", "claimed 1 as 6"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("release 6.1", "released 1 6.1"),
            ("release 6.2", "released 1 6.2"),
            ("show 1", "mark 560, 1/0/1, Untriggered, 2: 1 succeeded 2 open, 6: 1 open 2 skipped"),
        ],
    );
    check(
        "a manual run starts at once, and the runs of one fire may overlap",
        &[
            ("put a spread=60 queue=1", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("claim 1 hand on=3", "claimed 1 as 3"),
            ("release 2.1", "released 1 2.1"),
            ("show 1", "mark 500, 0/0/0, Untriggered, 2: 1 queued 2 waits, 3: 3 open"),
            ("end 3.3 succeeded", "ended 1 3.3"),
            ("claim 1 hand on=3", "claimed 1 as 6"),
            ("release 2.2", "released 1 2.2"),
            ("show 1", "mark 500, 1/0/0, Success, 2: 1 open 2 open, 3: 3 succeeded, 6: 3 queued"),
        ],
    );
    check(
        "it replaces a run only at its offset",
        &[
            ("put a spread=60 replace each", "put 1"),
            ("claim 1 hand on=1", "claimed 1 as 2"),
            ("claim 1 due=500 on=1", "claimed 1 as 3"),
            ("show 1", "mark 500, 0/0/0, Untriggered, 2: 1 open, 3: 1 waits"),
            ("release 3.1", "released 1 3.1"),
            ("end 2.1 killed", "ended 1 2.1"),
            ("show 1", "mark 500, 0/0/0, Untriggered, 2: 1 killed, 3: 1 open"),
        ],
    );
    check(
        "it requests its lock only at its offset, also after a move",
        &[
            ("node 3 c", "members"),
            ("put a spread=60 lock=l", "put 2"),
            ("claim 2 due=500 on=1,2", "claimed 2 as 3"),
            ("move 3.1 3", "moved 2 3.3"),
            ("locks", ""),
            ("release 3.2", "released 2 3.2"),
            ("release 3.3", "released 2 3.3"),
            ("locks", "l: 3.2 +1"),
        ],
    );
}

#[test]
fn a_change_of_the_nodes_lets_no_run_overlap_with_an_earlier_one() {
    check(
        "two fires have had places on different nodes",
        &[
            ("put a spread=60 forbid each", "put 1"),
            ("claim 1 hand on=2", "claimed 1 as 2"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 3"),
            ("release 3.1", "released 1 3.1"),
            ("put a spread=60 forbid", "put 1"),
            ("release 3.2", "released 1 3.2"),
            ("show 1", "mark 500, 0/0/1, Untriggered, 2: 2 open, 3: 1 open 2 skipped"),
        ],
    );
}

#[test]
fn a_suspension_skips_the_runs_that_wait_for_their_offset() {
    for (line, answer) in [("pause", "paused"), ("put a spread=60 each off", "put 1")] {
        check(
            line,
            &[
                ("put a spread=60 each", "put 1"),
                ("claim 1 due=102 on=1,2", "claimed 1 as 2"),
                ("release 2.1", "released 1 2.1"),
                (line, answer),
                ("release 2.2", "void"),
                ("show 1", "mark 102, 0/0/1, Untriggered, 2: 1 open 2 skipped"),
            ],
        );
    }
    check(
        "an outage has kept it beyond its offset",
        &[
            ("put a spread=60 mark=10", "put 1"),
            ("claim 1 due=20", "claimed 1 as 2"),
            ("pause", "paused"),
            ("show 1", "mark 20, 0/0/1, Untriggered, 2: 1 missed"),
        ],
    );
    check(
        "the due time is from before the pause",
        &[
            ("put a spread=60 mark=50", "put 1"),
            ("pause", "paused"),
            ("claim 1 due=60", "claimed 1 as 3"),
            ("release 3.1", "released 1 3.1"),
            ("show 1", "mark 60, 0/0/1, Untriggered, 3: 1 skipped"),
        ],
    );
}

#[test]
fn beside_an_older_server_a_child_follows_the_nodes_on_which_its_parent_had_work() {
    for (ends, wanted) in [
        (["succeeded", "succeeded"], "4: 500 on [1, 2], 5: 500 on []"),
        (["skipped why=idle", "succeeded"], "4: 500 on [2], 5: 500 on []"),
        (["skipped why=idle", "skipped why=idle"], ""),
        (["skipped why=idle", "failed"], ""),
        (["skipped why=asked", "succeeded"], "4: 500 on [2] missed, 5: 500 on [] missed"),
    ] {
        let mut world = World::default();
        for line in [
            "node 1 a schema=13",
            "vote 1",
            "put a each",
            "put b after=a on=parent each",
            "put c after=a",
            "claim 3 due=500 on=1,2",
            "node 2 b",
        ] {
            world.line(line);
        }
        world.line(&format!("end 6.1 {}", ends[0]));
        world.line(&format!("end 6.2 {}", ends[1]));
        assert_eq!(world.line("origins"), wanted, "{ends:?}");
        let mut loader = SnapshotLoader::new();
        for chunk in world.state.snapshot() {
            loader.chunk(&chunk).unwrap();
        }
        assert_eq!(loader.finish().unwrap(), world.state, "{ends:?}");
    }
}
