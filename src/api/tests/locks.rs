//! Tests of locks: their definitions, and what the API says about holders and waiters.

use bellwether_scheduler::store::{Inputs, LockMiss, Reason};

use super::why::{hourly, pass, world};
use super::*;

fn restore(query: &str, jobs: &[(&str, &str)]) -> String {
    let job =
        |(name, keys): &(&str, &str)| put(name, keys).split_once("\n\n").unwrap().1.to_owned();
    format!("POST /v1/restore{query}\n\n[{}]", jobs.iter().map(job).collect::<Vec<_>>().join(","))
}

#[test]
fn all_jobs_of_a_lock_must_agree_and_can_change_it_together() {
    let one = r#""lock":"db""#;
    let two = r#""lock":"db","lock_slots":2"#;
    let differs = "409 | ~ lock_slots: is 2, but the job | ~ has 1 for the lock db";
    world().talk(&[
        (&restore("?set=s", &[("a", one), ("b", one)]), "200"),
        (&put("c", two), differs),
        (&put("c", r#""lock":"db","lock_scope":"node""#), "409 | ~ \"field\":\"lock_scope\""),
        (&put("c", r#""lock":"a b""#), "400 | ~ \"field\":\"lock\""),
        (&put("c", r#""lock":"db","lock_slots":0"#), "400 | ~ 1-1000"),
        (&put("c", r#""lock":"db","lock_slots":1001"#), "400 | ~ 1-1000"),
        (&put("c", r#""lock_slots":2"#), "201 | ~ lock_slots: has no effect without lock"),
        (&restore("", &[("b", two)]), differs),
        (&restore("?dry-run", &[("b", two)]), differs),
        (&restore("", &[("a", one), ("b", two)]), "400 | ~ has 1 for the lock db"),
        ("GET /v1/jobs/b", "200 | ~ \"lock_slots\":1"),
        (&restore("?set=s", &[("a", two), ("b", two)]), "200"),
        (&restore("?set=s&prune", &[("a", one)]), "200"),
        (&put("a", two), "201"),
        (&restore("?replace", &[("d", one)]), "200"),
    ]);
}

#[test]
fn a_waiting_run_names_the_holder_also_after_its_timeout() {
    let mut world = world();
    let waits = "~ it waits for the lock db, held by full (run 6-n1-1)";
    world.talk(&[
        (&put("full", r#""lock":"db""#), "201"),
        (&put("a", r#""lock":"db""#), "201"),
        ("GET /v1/locks", "200 | = []"),
        ("POST /v1/jobs/full", "200 | X-Execution-Group: 6"),
        ("POST /v1/jobs/a", "200 | X-Execution-Group: 7"),
        ("GET /v1/jobs/a/executions/7-n1-1", &format!("200 | ~ \"state\":\"queued\" | {waits}")),
        ("GET /v1/jobs/a/why", &format!("200 | ~ \"slug\":\"waiting\" | {waits}")),
        (
            "GET /v1/locks",
            concat!(
                r#"200 | = [{"name":"db","scope":"cluster","node":null,"slots":1,"#,
                r#""holders":[{"job":"full","run":"6-n1-1","node":"n1","#,
                r#""since":"2026-06-01T12:00:00Z"}],"waiting":1,"#,
                r#""waiters":[{"job":"a","run":"7-n1-1","node":"n1","#,
                r#""since":"2026-06-01T12:00:00Z"}]}]"#
            ),
        ),
    ]);
    pass(&mut world, 5);
    let run = RunId { group: Index(7), node: node(1), attempt: 1 };
    let ending =
        Ending::decided(FinalState::Missed, Reason::Lock(LockMiss::Timeout), world.now.wall);
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    let missed = "not free within its lock_timeout; db was held by full (run 6-n1-1)";
    world.talk(&[("GET /v1/jobs/a/why", &format!("200 | ~ \"slug\":\"lock\" | ~ {missed}"))]);
}

#[test]
fn the_first_waiters_are_listed_in_order_and_a_change_says_which_still_start() {
    let mut world = world();
    world.talk(&[(&put("a", r#""lock":"db""#), "201"), (&put("b", r#""lock":"db""#), "201")]);
    world.talk(&[("POST /v1/jobs/a", "200"), ("POST /v1/jobs/b", "200")]);
    world.talk(&[("POST /v1/jobs/a", "200"); 20]);
    let first = concat!(
        r#"[{"job":"b","run":"7-n1-1","node":"n1","since":"2026-06-01T12:00:00Z"},"#,
        r#"{"job":"a","run":"8-n1-1","#
    );
    let listed = format!("200 | ~ \"waiting\":21,\"waiters\":{first} | ~ 26-n1-1 | ! 27-n1-1");
    world.talk(&[
        ("GET /v1/locks", &listed),
        (&put("b", r#""lock":"db""#), "201 | ! queued run"),
        ("PATCH /v1/jobs/b\n\n{\"command\":\"new\"}", "201 | ~ 1 queued run will still start"),
        ("POST /v1/jobs/a/disable", "200 | ! queued run"),
        ("GET /v1/locks", "200 | ~ \"waiting\":1,"),
        ("GET /v1/jobs/a/executions/8-n1-1", "200 | ~ it is held until the job is enabled"),
        ("POST /v1/jobs/a/enable", "200 | ~ 20 held runs will now start"),
        ("POST /v1/pause", "200 | ~ 21 queued runs | ~ kill | ~ runs --state queued"),
        ("POST /v1/pause", "200 | ~ 21 queued runs"),
    ]);
}

#[test]
fn the_holder_is_named_for_a_due_time_that_was_skipped_behind_a_waiter() {
    let mut world = world();
    world.talk(&[
        (&put("full", r#""lock":"db""#), "201"),
        (&hourly(r#","lock":"db","concurrency":"forbid""#), "201"),
        ("POST /v1/jobs/full", "200"),
        ("POST /v1/jobs/a", "200"),
    ]);
    pass(&mut world, 60);
    let job = world.state.job_named("a").unwrap();
    let version = job.version;
    let job = job.id;
    let due = Some(world.now.wall.second());
    let trigger = FireTrigger::Schedule;
    let targets = vec![node(1)];
    let claim = Claim {
        job,
        version,
        due,
        clock_era: 0,
        trigger,
        targets,
        parent: None,
        inputs: Inputs::default(),
    };
    world.apply(Record::Claim(claim));
    let named = "was open. That run is queued: it waits for the lock db, held by full";
    world.talk(&[("GET /v1/jobs/a/why?at=13:00", &format!("200 | ~ {named} | ! concurrency"))]);
}

#[test]
fn a_caller_with_a_scope_neither_joins_nor_sees_the_lock_of_another_job() {
    let mut world = world();
    let lock = r#""lock":"db","lock_slots":1"#;
    world.talk(&[
        (&put("hidden", lock), "201"),
        (&put("a", lock), "201"),
        ("POST /v1/jobs/hidden", "200"),
    ]);
    world.peer.set_scope(Scope::default().with_jobs("a,b").unwrap());
    let refused = "~ is used by a job that is not yours | ! hidden";
    world.talk(&[
        (&put("b", lock), &format!("403 | {refused}")),
        (&put("b", r#""lock":"db","lock_slots":2"#), &format!("403 | {refused}")),
        (&restore("", &[("b", lock)]), &format!("403 | {refused}")),
        (&put("a", r#""lock":"db","lock_slots":2"#), "409 | ! hidden"),
        (&put("a", r#""lock":"db","note":"still mine""#), "201"),
        ("POST /v1/jobs/a", "200"),
        ("GET /v1/jobs/a/why", "200 | ~ held by a job that is not yours | ! hidden"),
        ("GET /v1/locks", "403"),
    ]);
}
