//! What opens or ends a retry that waits for its release.

use super::*;

/// The first attempt of the fire 6 of the job 5 has failed on node 1, and its retry waits there.
fn with_retry(schema: u16, options: &str) -> World {
    let script = format!(
        "node 2 b; node 3 c; put a retries=2 {options}; claim 5 due=500; end 6.1 failed; \
         retry 6.1 on=1"
    );
    outcomes::world(schema, &script)
}

/// The state of the second attempt, and whether the job has had an incident.
fn retry_of(world: &World) -> (String, bool) {
    let job = world.state.job_or_deleted(JobId(5)).unwrap();
    let retry = job.executions().find(|it| it.run.attempt == 2).unwrap();
    let state = match retry.run.state {
        RunState::Ended(ending) => format!("{:?} {:?}", ending.end, ending.reason.unwrap()),
        state => format!("{state:?} on {}", retry.run.node.get()),
    };
    (state, job.incidents().all().next().is_some())
}

#[test]
fn only_a_release_opens_a_waiting_retry_and_nothing_loses_it() {
    for (options, script, wanted, has_incident) in [
        ("", "", "Queued(Start) on 1", false),
        ("", "release 6.1.2", "Open on 1", false),
        ("", "pause; release 6.1.2", "Open on 1", false),
        // A server that joins closes all gates.
        ("", "vote 1,9", "Queued(Start) on 1", false),
        ("", "vote 1,9; release 6.1.2", "Open on 1", false),
        ("", "move 6.1.2 2", "Queued(Start) on 2", false),
        ("", "release 6.1.2; move 6.1.2 2", "Queued(Start) on 2", false),
        ("each lock=db", "release 6.1.2; move 6.1.2 1", "Queued(Start) on 1", false),
        // The manual run must get the place, which `World::apply` checks.
        (
            "each queue=5",
            "release 6.1.2; put a retries=2 each queue=5 off; claim 5 hand; move 6.1.2 1",
            "Queued(Held) on 1",
            false,
        ),
        ("", "release 6.1.2; kill 6.1.2; move 6.1.2 1", "Open on 1", false),
        ("", "release 6.1.2; delete 5; move 6.1.2 1", "Open on 1", false),
        ("lock=db", "move 6.1.2 2", "Queued(Start) on 2", false),
        ("", "move 6.1.2 2; remove 2", "Queued(Start) on 2", false),
        ("", "move 6.1.2 2; remove 2; move 6.2.2 3", "Queued(Start) on 3", false),
        ("", "move 6.1.2 2; node 2 b store=1", "Queued(Start) on 2", false),
        ("", "move 6.1.2 2; release 6.2.2; remove 2", "Lost NodeRemoved", true),
        ("each", "vote 2; remove 1", "Missed NodeRemoved", true),
        ("", "kill 6.1.2", "Skipped Killed", true),
        ("", "delete 5", "Skipped JobDeleted", true),
        ("", "delete 5 kill", "Skipped JobDeleted", false),
        ("replace", "claim 5 due=600", "Skipped Overlap", true),
        ("", "claim 5 due=500 rerun of=6", "Skipped Rerun", false),
        ("forbid lock=db", "claim 5 due=500 rerun of=6", "Skipped Rerun", false),
        ("", "claim 5 due=400 rerun of=1", "Queued(Start) on 1", false),
    ] {
        let mut world = with_retry(SCHEMA, options);
        for line in script.split_terminator("; ") {
            assert!(!world.line(line).starts_with("void"), "{options} {script}: {line}");
        }
        assert_eq!(retry_of(&world), (wanted.to_owned(), has_incident), "{options} {script}");
        assert_eq!(load(&chunks(&world.state)).unwrap(), world.state, "{options} {script}");
    }
}

#[test]
fn a_retry_is_open_at_once_beside_an_older_server() {
    assert_eq!(retry_of(&with_retry(12, "")).0, "Open on 1");
}

#[test]
fn a_waiting_retry_keeps_its_lock_and_one_that_gets_it_later_needs_a_release() {
    let mut world = with_retry(SCHEMA, "lock=db");
    world.line("claim 5 due=600 on=2");
    assert_eq!(world.state.queue_of(run_id("9.2")), Some(Queue::Lock));
    for line in ["release 6.1.2", "end 6.1.2 failed", "retry 6.1.2 on=1"] {
        world.line(line);
    }
    assert_eq!(world.state.queue_of(run_id("6.1.3")), Some(Queue::Lock));
    assert_eq!(world.line("release 6.1.3"), "void");
    world.line("end 9.2 succeeded");
    assert_eq!(world.state.queue_of(run_id("6.1.3")), Some(Queue::Start));
}

#[test]
fn a_rerun_is_void_once_the_retry_is_released() {
    let mut world = with_retry(SCHEMA, "");
    world.line("release 6.1.2");
    assert_eq!(world.line("claim 5 due=500 rerun of=6"), "void 5");
}

#[test]
fn a_due_time_replaces_no_run_of_a_drained_node() {
    const OPEN_AND_OWED: &str = "node 2 b; put a each; put b after=a on=parent each replace; \
        claim 4 due=500 on=1,2; end 6.1 succeeded; end 6.2 succeeded; claim 5 for=8 on=1,2; \
        claim 4 due=600 on=1,2; end 10.1 succeeded; end 10.2 succeeded";
    for (schema, script, wanted) in [
        (SCHEMA, "claim 5 for=12 on=1,2", [true, true]),
        (SCHEMA, "drain 2; claim 5 for=12 on=1,2", [true, false]),
        (12, "drain 2; claim 5 for=12 on=1,2", [true, true]),
    ] {
        let mut script = format!("{OPEN_AND_OWED}; {script}");
        if schema == SCHEMA {
            // A pending fire now has the index of the parent's claim.
            script = script.replace("for=8", "for=6").replace("for=12", "for=10");
        }
        let world = outcomes::world(schema, &script);
        let run = |number: u32| RunId { group: Index(9), node: node(number), attempt: 1 };
        let is_replaced = [world.state.is_to_end(run(1)), world.state.is_to_end(run(2))];
        assert_eq!(is_replaced, wanted, "{schema}: {script}");
    }
}
