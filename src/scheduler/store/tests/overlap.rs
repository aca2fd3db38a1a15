//! Runs that wait until earlier runs of their job have ended, or replace them.

use crate::store::Inputs;
use bellwether_base::ident::comparisons::counted;

use super::*;

#[test]
fn a_fire_that_meets_an_open_run_is_queued_in_order_of_claim() {
    check(
        "over the job",
        &[
            ("put a queue=2", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("claim 1 due=501 on=3", "claimed 1 as 3"),
            ("claim 1 hand on=1,2", "claimed 1 as 4"),
            // A full queue is counted like an overlap that is forbidden.
            ("claim 1 due=502 on=3", "claimed 1 as 5"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            (
                "show 1",
                "mark 502, 1/0/1, Untriggered, 2: 1 succeeded 2 open, 3: 3 queued, \
                 4: 1 queued 2 queued, 5: 3 skipped",
            ),
            ("end 2.2 failed", "ended 1 2.2"),
            (
                "show 1",
                "mark 502, 1/1/1, PartiallyFailed, 2: 1 succeeded 2 failed, 3: 3 open, \
                 4: 1 queued 2 queued, 5: 3 skipped",
            ),
            ("claim 1 due=503 on=1", "claimed 1 as 8"),
            ("end 3.3 succeeded", "ended 1 3.3"),
            // The runs of one fire may overlap.
            ("open", "1:4.1 1:4.2 1:8.1"),
            ("end 4.1 succeeded", "ended 1 4.1"),
            (
                "show 1",
                "mark 503, 3/1/1, Success, 2: 1 succeeded 2 failed, 3: 3 succeeded, \
                 4: 1 succeeded 2 open, 5: 3 skipped, 8: 1 queued",
            ),
            ("end 4.2 succeeded", "ended 1 4.2"),
            ("end 8.1 succeeded", "ended 1 8.1"),
            ("open", ""),
        ],
    );
    check(
        "on each node",
        &[
            ("put a queue=1 each", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("end 2.1 succeeded", "ended 1 2.1"),
            ("claim 1 due=501 on=1,2", "claimed 1 as 4"),
            ("claim 1 due=502 on=1,2,3", "claimed 1 as 5"),
            (
                "show 1",
                "mark 502, 1/0/1, Untriggered, 2: 1 succeeded 2 open, 4: 1 open 2 queued, \
                 5: 1 queued 2 skipped 3 open",
            ),
            ("end 4.1 succeeded", "ended 1 4.1"),
            ("end 2.2 succeeded", "ended 1 2.2"),
            (
                "show 1",
                "mark 502, 3/0/1, Success, 2: 1 succeeded 2 succeeded, 4: 1 succeeded 2 open, \
                 5: 1 open 2 skipped 3 open",
            ),
        ],
    );
}

#[test]
fn a_full_queue_adds_skips_that_push_no_run_out_of_the_history() {
    let mut world = World::default();
    for line in ["vote 1", "node 1 a", "put a mark=500 queue=1 keep=1"] {
        world.line(line);
    }
    for due in 600..605 {
        world.line(&format!("claim 3 due={due}"));
    }
    let shown = "mark 604, 0/0/3, Untriggered, 4: 1 open, 5: 1 queued, 1 skips";
    assert_eq!(world.line("show 3"), shown);
}

/// The start deadline begins with the record that ends the wait.
#[test]
fn a_run_that_leaves_the_queue_has_the_time_of_that_record() {
    let mut world = World::default();
    for line in ["put a queue=1", "claim 1 due=500", "claim 1 due=501", "end 2.1 failed"] {
        let run = world.state.fire(JobId(1), Index(3)).and_then(|fire| fire.run(run_id("3.1")));
        assert_eq!(run.and_then(|run| run.not_before), None, "before {line}");
        world.line(line);
    }
    let run = *world.state.fire(JobId(1), Index(3)).unwrap().run(run_id("3.1")).unwrap();
    assert_eq!((run.state, run.not_before), (RunState::Open, Some(Second(104).wall())));
}

#[test]
fn what_else_ends_the_wait_of_a_queued_run() {
    // The job has an open run, one that needs a retry, and a queued run on node 2.
    for (line, each, answer, shown) in [
        ("end 3.1 succeeded", "", "ended 2 3.1", "4: 2 open"),
        ("end 3.1 failed", "", "ended 2 3.1", "4: 2 queued"),
        ("kill 4.2", "", "killed 2 4.2", "4: 2 skipped"),
        ("delete 2", "", "deleted 2", "deleted, 0/0/0, Untriggered, 3: 1 open, 4: 2 skipped"),
        ("delete 2 kill", "", "deleted 2", "3: 1 open, 4: 2 skipped"),
        ("put a", "", "put 2", "4: 2 open"),
        ("put a forbid", "", "put 2", "4: 2 skipped"),
        ("put a queue=5", "", "put 2", "4: 2 queued"),
        ("put a queue=5 each", "", "put 2", "4: 2 open"),
        ("remove 1", "", "members", "4: 2 open"),
        ("remove 2", "", "members", "4: 2 missed"),
        ("node 1 b store=8", "", "members", "4: 2 open"),
        ("node 2 c store=8", "", "members", "4: 2 queued"),
        ("part put a", "", "staged", "4: 2 queued"),
    ] {
        let mut world = World::default();
        for line in [
            "node 2 c",
            &format!("put a queue=1 retries=1 {each}"),
            "claim 2 due=500",
            "claim 2 due=501 on=2",
            "node 1 b",
        ] {
            world.line(line);
        }
        assert_eq!(world.line(line), answer, "{line}");
        let text = world.line("show 2");
        assert!(text.ends_with(shown), "{line}: {text}");
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{line}");
    }
    check(
        "a retry that is cancelled",
        &[
            ("put a queue=1 retries=1", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("show 1", "mark 501, 0/0/0, Untriggered, 2: 1 failed, 3: 1 queued"),
            ("kill 2.1", "killed 1 2.1"),
            ("show 1", "mark 501, 0/1/0, Failed, 2: 1 failed, 3: 1 open"),
        ],
    );
    check(
        "the success of an ephemeral job",
        &[
            ("put a queue=1 ephemeral", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("claim 1 due=501", "claimed 1 as 3"),
            ("end 2.1 succeeded", "completed a:1 2.1"),
            ("open", ""),
            ("show 1", "gone"),
        ],
    );
}

#[test]
fn a_fire_replaces_the_open_runs_and_the_queued_one() {
    check(
        "over the job",
        &[
            ("vote 1", "members"),
            ("node 1 a", "members"),
            ("put a replace", "put 3"),
            ("claim 3 due=500 on=1,2", "claimed 3 as 4"),
            ("claim 3 due=501 on=3", "claimed 3 as 5"),
            ("show 3", "mark 501, 0/0/0, Untriggered, 4: 1 open 2 open, 5: 3 queued"),
            // Of the waiting runs, only the newest one is needed.
            ("claim 3 due=502 on=3", "claimed 3 as 6"),
            ("show 3", "mark 502, 0/0/1, Untriggered, 4: 1 open 2 open, 6: 3 queued, 1 skips"),
            ("end 4.1 killed", "ended 3 4.1"),
            // It has ended before its node was told.
            ("end 4.2 succeeded", "ended 3 4.2"),
            ("show 3", "mark 502, 1/0/1, Success, 4: 1 killed 2 succeeded, 6: 3 open, 1 skips"),
        ],
    );
    check(
        "on each node",
        &[
            ("put a replace each", "put 1"),
            ("claim 1 due=500 on=1,2", "claimed 1 as 2"),
            ("claim 1 due=501 on=2,3", "claimed 1 as 3"),
            ("show 1", "mark 501, 0/0/0, Untriggered, 2: 1 open 2 open, 3: 2 queued 3 open"),
            ("end 2.2 killed", "ended 1 2.2"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("show 1", "mark 501, 0/1/0, Failed, 2: 1 failed 2 killed, 3: 2 open 3 open"),
        ],
    );
    check(
        "a run that waits for its retry",
        &[
            ("put a replace retries=1", "put 1"),
            ("claim 1 due=500", "claimed 1 as 2"),
            ("end 2.1 failed", "ended 1 2.1"),
            ("claim 1 due=501", "claimed 1 as 4"),
            ("retry 2.1 on=1", "void"),
            ("show 1", "mark 501, 0/1/0, Failed, 2: 1 failed, 4: 1 open"),
        ],
    );
}

/// A replaced run is neither a success nor an error, and says nothing about the job.
#[test]
fn a_replaced_run_has_a_reason_and_is_not_counted() {
    for (replaced, end, reason, counts) in [
        (true, "killed", Some(Reason::Replaced), "0/0/0, Success"),
        (true, "failed", None, "0/1/0, Failed"),
        (true, "lost", None, "0/1/0, Failed"),
        (false, "killed", None, "0/1/0, Failed"),
    ] {
        let mut world = World::default();
        for line in ["put a replace", "claim 1 due=500"] {
            world.line(line);
        }
        let job = world.state.jobs.get_mut(&JobId(1)).unwrap();
        job.past_mut().counts.status = Status::Success;
        if replaced {
            world.line("claim 1 due=501");
            assert!(world.state.is_to_end(run_id("2.1")));
            assert!(load(&chunks(&world.state)).unwrap() == world.state);
        }
        world.line(&format!("end 2.1 {end}"));
        let job = world.state.job(JobId(1)).unwrap();
        let RunState::Ended(ending) = job.execution(run_id("2.1")).unwrap().run.state else {
            panic!("it has ended")
        };
        assert_eq!(ending.reason, reason, "{end}");
        assert!(world.line("show 1").contains(counts), "{end}: {}", world.line("show 1"));
    }
}

/// The leader skips a run that has waited too long. If the run has left the queue before that
/// record, it may have a process.
#[test]
fn only_a_queued_run_can_be_skipped_because_of_an_overlap() {
    for (line, is_skipped) in [("put a replace", true), ("end 2.1 killed", false)] {
        let mut world = World::default();
        for line in ["put a replace", "claim 1 due=500", "claim 1 due=501", line] {
            world.line(line);
        }
        let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, Wall(0));
        let run = run_id("3.1");
        let change = world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        assert_eq!(change != StateChange::Void(None), is_skipped, "{line}: {change:?}");
        assert_eq!(world.state.open_run(run).is_none(), is_skipped, "{line}");
    }
}

/// Each skip has the index of its record as its id. A due time and a fire after a parent share
/// none, so the second stays in the history as a run.
#[test]
fn fires_that_one_record_takes_from_the_queue_share_one_skip() {
    for (queued, edit, wanted) in [
        ("claim 4 due=899", "put b forbid after=a", vec![2, 1]),
        ("claim 4 due=899", "put b replace after=a", vec![2]),
        ("claim 4 for=6", "put b forbid after=a", vec![1, 1]),
    ] {
        let mut world = World::default();
        for line in [
            "vote 1",
            "node 1 n",
            "put a",
            "put b queue=9 after=a",
            "claim 3 hand",
            "end 5.1 succeeded",
            "claim 4 hand",
            queued,
            "claim 4 due=900",
            edit,
            "claim 4 due=901",
        ] {
            world.line(line);
        }
        let skips: Vec<u32> =
            world.state.job(JobId(4)).unwrap().skips().map(|entry| entry.skip.count).collect();
        assert_eq!(skips, wanted, "{edit}: {}", world.line("show 4"));
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{edit}");
    }
}

/// Schema 2 has truth values in these places. A state without queues must stay readable for servers
/// that know no others.
#[test]
fn what_older_servers_know_has_the_same_bytes_as_ever() {
    use bellwether_base::codec::Codec;

    use crate::store::runs::fires::Killed;

    assert_eq!([Overlap::Allow, Overlap::Forbid].map(|value| value.to_bytes()), [[0], [1]]);
    assert_eq!([Killed::No, Killed::OnRequest].map(|value| value.to_bytes()), [[0], [1]]);
    assert_eq!(RunState::Open.to_bytes(), [0]);
    let facts = Facts {
        overlap: Overlap::Forbid,
        keep: 5,
        ends: EndRules::new(false, true),
        ..Facts::default()
    };
    assert_eq!(facts.to_bytes(), [0, 1, 0, 5, 0, 0, 2]);
}

/// A job may run on a thousand nodes, with a queue on each of them.
#[test]
fn the_work_for_a_run_does_not_depend_on_the_number_of_other_nodes() {
    let apply = |state: &mut State, record| {
        let index = Index(state.applied().0 + 1);
        state.apply(Entry { index, epoch: Epoch(1), wall: Wall(0), actor: String::new(), record });
    };
    let mut slow = Vec::new();
    for (what, overlap, per_node) in [
        ("a queue of the job", Overlap::Queue(100), false),
        ("a queue on each node", Overlap::Queue(100), true),
        ("no overlap on a node", Overlap::Forbid, true),
    ] {
        let work = |count: u32| {
            let mut state = State::new();
            let facts = Facts { overlap, per_node, keep: 1, ..Facts::default() };
            let name = "a".to_owned();
            let spec = Vec::new();
            let timing = timing("day");
            let put = JobPut { name, spec, timing, facts, mark: None, anchor: None };
            apply(&mut state, Record::JobPut(put));
            let job = JobId(1);
            let targets = (1..=count).map(node).collect::<Vec<_>>();
            for _ in 0..20 {
                let version = 1;
                let due = None;
                let clock_era = 0;
                let parent = None;
                let trigger = FireTrigger::Manual;
                let targets = targets.clone();
                let claim = Claim {
                    job,
                    version,
                    due,
                    clock_era,
                    trigger,
                    targets,
                    parent,
                    inputs: Inputs::default(),
                };
                apply(&mut state, Record::Claim(claim));
            }
            let (_, looks) = counted(|| {
                state.admission(state.job(job).unwrap(), FireKind::Ordinary, &targets, Wall(0))
            });
            let ending = Ending::decided(FinalState::Succeeded, Reason::Killed, Wall(0));
            let ((), ends) = counted(|| {
                for &node in &targets[..40] {
                    let run = RunId { group: Index(2), node, attempt: 1 };
                    let finished = Finished { run, ending, tail: Vec::new() };
                    apply(&mut state, Record::Finished(finished));
                }
            });
            [ends / 40, looks / u64::from(count)]
        };
        let few = work(50);
        let many = work(400);
        if many[0] > 2 * few[0] || many[1] > 2 * few[1] {
            slow.push(format!("{what}: {few:?} comparisons beside 50 nodes, {many:?} beside 400"));
        }
    }
    assert!(slow.is_empty(), "{slow:#?}");
}
