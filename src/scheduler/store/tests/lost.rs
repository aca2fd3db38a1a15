//! Runs that were given up but are still alive.

use super::*;

/// A state in which node 2 was removed while it ran fire 4.
fn world(put: &str) -> World {
    let mut world = World::default();
    for line in ["node 1 a", "node 2 b", put, "claim 3 due=600 on=1,2", "remove 2"] {
        world.line(line);
    }
    assert_eq!(world.line("lost"), "3:4.2");
    world
}

fn ending_of(world: &World, run: &str) -> Ending {
    let job = world.state.job_or_deleted(JobId(3)).unwrap();
    match job.execution(run_id(run)).unwrap().run.state {
        RunState::Ended(ending) => ending,
        RunState::Open | RunState::Queued(_) => panic!("{run} is open"),
    }
}

#[test]
fn a_late_report_is_added_to_a_run_that_stays_lost_by_the_former_rules() {
    // The late report arrives while the fire is open, ended, or no longer in the history.
    for (put, other_ends) in [("put a", false), ("put a", true), ("put a keep=0", true)] {
        let mut world = world(put);
        if other_ends {
            world.line("end 4.1 succeeded");
        }
        let counts = world.state.job(JobId(3)).unwrap().counts();
        let before = ending_of(&world, "4.2");
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{put}");
        assert_eq!(world.line("end 4.2 succeeded tail=4"), "ended 3 4.2");
        let job = world.state.job(JobId(3)).unwrap();
        assert_eq!(job.counts(), counts, "{put}");
        if put == "put a" {
            let report = ending(FinalState::Succeeded, world.state.applied().0 as i64 - 1);
            let Ending { end, reason, .. } = before;
            assert_eq!(ending_of(&world, "4.2"), Ending { end, reason, ..report });
            let record = job.execution(run_id("4.2")).unwrap().run.record;
            assert_eq!(record, world.state.applied(), "the index leads to its output");
        }
        assert_eq!(
            (world.line("lost"), world.line("end 4.2 failed")),
            (String::new(), "void".into())
        );
    }
}

#[test]
fn only_a_report_from_the_node_settles_a_lost_run() {
    let mut world = world("put a");
    let before = ending_of(&world, "4.2");
    let run = run_id("4.2");
    let tail = Vec::new();
    let again = Ending::decided(FinalState::Lost, Reason::Unreachable, Wall(5));
    let change = world.apply(Record::Finished(Finished { run, ending: again, tail }));
    assert_eq!((change, world.line("lost")), (StateChange::Void(None), "3:4.2".into()));
    assert_eq!(world.line("end 4.2 missed"), "ended 3 4.2");
    assert_eq!((ending_of(&world, "4.2"), world.line("lost")), (before, String::new()));
}

#[test]
fn a_lost_run_can_be_killed_and_keeps_its_deleted_job() {
    for (delete, is_to_end) in [("delete 3", false), ("delete 3 kill", true)] {
        let mut world = world("put a keep=0");
        world.line("end 4.1 succeeded");
        assert_eq!(world.line(delete), "deleted 3");
        assert_eq!(world.state.is_to_end(run_id("4.2")), is_to_end, "{delete}");
        assert_eq!(world.line("kill 4.2"), "killed 3 4.2");
        assert!(world.state.is_to_end(run_id("4.2")));
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{delete}");
        assert_eq!(world.line("end 4.2 killed"), "ended 3 4.2");
        assert_eq!(world.show(JobId(3)), "gone");
    }
}

#[test]
fn lost_runs_are_forgotten_with_their_data_directory_or_beyond_the_limit() {
    let mut world = world("put a");
    world.line("node 2 b");
    assert_eq!(world.line("lost"), "3:4.2", "the run may still be alive");
    world.line("node 2 b store=10");
    assert_eq!(world.line("lost"), "");
    let mut first = None;
    for due in 0..=LOST_MAX {
        world.line(&format!("claim 3 due={} on=2", 700 + due));
        first.get_or_insert(world.state.applied());
        let (run, _) = world.state.open_runs().last().unwrap();
        let ending = Ending::decided(FinalState::Lost, Reason::Unreachable, Wall(5));
        world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        assert_eq!(world.state.lost_runs().len(), (due + 1).min(LOST_MAX));
    }
    assert!(world.state.lost_runs().all(|(run, _)| Some(run.group) > first));
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
}
