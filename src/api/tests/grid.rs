//! The grid of a chain or a roll.

use bellwether_scheduler::store::Reason;
use serde_json::Value;

use super::reruns::connect_worker;
use super::why::{define, world};
use super::*;
use crate::jobs::read::grid::{NODES_MAX, ROWS_MAX, STEPS_MAX};
use FinalState::{Failed, Lost, Missed, Succeeded, TimedOut};

pub(super) const FIRST: (&str, &str) = ("a", r#""schedule":"@manually""#);
pub(super) const EACH: (&str, &str) = ("b", r#""parent_job":"a","run_on":"parent""#);

/// A cluster with the nodes `n1`, `n2` and so on, and these jobs.
pub(super) fn cluster(nodes: u32, jobs: &[(&str, &str)]) -> World {
    let mut world = world();
    for number in 2..=nodes {
        connect_worker(&mut world, number);
    }
    for (name, keys) in jobs {
        world.body(&define(name, keys), 201);
    }
    world
}

/// Does what the leader does by itself: claims the fires of children, and releases runs.
pub(super) fn lead(world: &mut World) {
    loop {
        let mut records = Vec::new();
        for job in world.state.jobs() {
            records
                .extend(world.scheduler.settle(&world.state, job.id, &|_| true, world.now).records);
            for fire in job.open_fires() {
                let ready = fire.runs.iter().filter(|run| run.is_ready());
                let ready = ready.filter(|run| !world.state.is_deferred(fire, run));
                records.extend(ready.map(|run| Record::Release(fire.run_id(run))));
            }
        }
        if records.is_empty() {
            return;
        }
        for record in records {
            world.apply(record);
        }
    }
}

/// Does the `steps`: a request, or the end of the open run of a job on a node, as in `a n2 failed`.
#[track_caller]
pub(super) fn act(world: &mut World, steps: &[&str]) {
    for step in steps {
        if let [job, host, end] = Vec::from_iter(step.split(' '))[..] {
            let job = world.state.job_named(job).unwrap();
            let mut runs = job.open_fires().flat_map(|fire| fire.executions());
            let is_wanted = |it: &store::Execution| {
                it.run.is_open() && world.state.last_name(it.run.node) == Some(host)
            };
            let run = runs.find(is_wanted).expect(step).id();
            drop(runs);
            let ends = [("ok", Succeeded), ("failed", Failed), ("slow", TimedOut), ("lost", Lost)];
            if let Some((_, end)) = ends.iter().find(|(word, _)| *word == end) {
                world.end(run.group.0, run.node.get(), *end, b"");
            } else {
                let ending = Ending::decided(Missed, Reason::Unreachable, world.now.wall);
                world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
            }
        } else {
            let response = world.ask(step);
            assert!(response.status < 300, "{step}: {}", body_text(&response));
        }
        lead(world);
    }
}

fn read(world: &mut World, job: &str) -> types::Grid {
    let body = world.body(&format!("GET /v1/jobs/{job}?fields=grid"), 200);
    serde_json::from_value(body["grid"].clone()).expect("a grid")
}

/// The steps, and then each row. A step has its cell if that is for all rows, and `!` if it can be
/// rerun. Checks that each cell names the run of its step and of the first host of its row.
fn drawn(world: &mut World, job: &str) -> String {
    let grid = read(world, job);
    let mut heads = Vec::new();
    for step in &grid.steps {
        let cell = step.cell.as_ref().map_or(String::new(), |cell| format!("={}", cell.state));
        heads.push(format!("{}{cell}{}", step.job_name, if step.can_rerun { "!" } else { "" }));
    }
    let mut lines = vec![heads.join(" ")];
    for row in &grid.rows {
        let mut words = Vec::from_iter(row.nodes.iter().map(ToString::to_string));
        for (step, cell) in grid.steps.iter().zip(&row.cells) {
            let Some(cell) = cell else {
                words.push("-".into());
                continue;
            };
            let path = format!("GET /v1/jobs/{}/executions/{}", step.job_name, cell.execution_id);
            assert_eq!(world.body(&path, 200)["node_name"], row.nodes[0].raw());
            words.push(cell.state.to_string());
        }
        lines.push(words.join(" "));
    }
    lines.join(" | ")
}

/// After the steps of each row, the page of each job must have this grid, and another entity tag.
#[track_caller]
fn check(nodes: u32, jobs: &[(&str, &str)], rows: &[(&[&str], &str)]) {
    let mut world = cluster(nodes, jobs);
    let mut tags = BTreeSet::new();
    for (steps, wanted) in rows {
        act(&mut world, steps);
        for (name, _) in jobs {
            assert_eq!(drawn(&mut world, name), *wanted, "{name} after {steps:?}");
        }
        let response = world.ask("GET /v1/jobs/a?fields=grid");
        assert!(tags.insert(header(&response, "ETag").unwrap().to_owned()), "{steps:?}");
    }
}

#[test]
fn hosts_with_the_same_results_share_a_row_and_a_barrier_has_one_cell() {
    let once = ("c", r#""parent_job":"b","run_on":"any""#);
    check(
        3,
        &[FIRST, EACH, once],
        &[
            (&[], "a=no_run b=no_run c=no_run"),
            (&["POST /v1/jobs/a/run"], "a b=waiting c=waiting | n1 n2 n3 queued - -"),
            (&["a n1 ok"], "a b c=waiting | n1 succeeded queued - | n2 n3 queued waiting -"),
            (
                &["b n1 ok", "a n2 slow"],
                "a! b c=waiting | n1 succeeded succeeded - | n2 timed_out stopped - \
                 | n3 queued waiting -",
            ),
            (
                &["a n3 ok", "b n3 ok"],
                "a! b c=stopped | n1 n3 succeeded succeeded - | n2 timed_out stopped -",
            ),
            (
                &["POST /v1/jobs/a/executions/9-n2-1/rerun"],
                "a b c=stopped | n1 n3 succeeded succeeded - | n2 queued stopped -",
            ),
            (&["a n2 ok", "b n2 ok"], "a b c=queued | n1 n2 n3 succeeded succeeded -"),
            // A run by hand is no step.
            (
                &["POST /v1/jobs/a/run", "POST /v1/jobs/b/run"],
                "a b=waiting c=waiting | n1 n2 n3 queued - -",
            ),
        ],
    );
}

#[test]
fn a_branch_follows_its_parent_and_has_only_its_own_hosts() {
    let jobs = [
        FIRST,
        ("z", r#""parent_job":"a","run_on":"parent","parent_on":"failure""#),
        EACH,
        ("c", r#""parent_job":"b","run_on":"parent","tags":{"node":"n2"}"#),
    ];
    check(
        2,
        &jobs,
        &[
            (
                &["POST /v1/jobs/a/run", "a n1 ok", "a n2 ok", "b n1 ok", "b n2 ok"],
                "a b c z=not_needed | n1 succeeded succeeded - - | n2 succeeded succeeded queued -",
            ),
            (
                &["c n2 ok", "POST /v1/jobs/a/run", "a n1 ok", "a n2 failed"],
                "a! b c z | n1 succeeded queued - not_needed | n2 failed stopped stopped queued",
            ),
        ],
    );
}

#[test]
fn a_step_without_a_run_says_why_it_has_none() {
    let last = ("c", r#""parent_job":"b","run_on":"parent""#);
    let run = "POST /v1/jobs/a/run";
    let disable = "POST /v1/jobs/b/disable";
    for (steps, wanted) in [
        (&[run, "a n1 down"][..], "a! b=stopped c=stopped | n1 missed - -"),
        (&[disable, run, "a n1 ok"], "a b=disabled c=stopped | n1 succeeded - -"),
        (
            &[disable, run, "a n1 ok", "POST /v1/jobs/b/enable"],
            "a b=no_run c=no_run | n1 succeeded - -",
        ),
        (&[run, "POST /v1/pause", "a n1 ok"], "a b=waiting c=waiting | n1 succeeded - -"),
    ] {
        check(1, &[FIRST, EACH, last], &[(steps, wanted)]);
    }
}

#[test]
fn a_roll_has_a_grid_without_a_chain_and_a_refused_run_does_not_hide_it() {
    let roll = ("a", r#""schedule":"0 * * * *","rolling":1"#);
    let mut world = cluster(4, &[roll]);
    for (minute, steps, wanted) in [
        (60, &[][..], "a | n1 queued | n2 n3 n4 waiting"),
        (120, &["a n1 ok"], "a | n1 succeeded | n2 queued | n3 n4 waiting"),
        (121, &["a n2 failed"], "a! | n1 succeeded | n2 failed | n3 n4 stopped"),
    ] {
        why::pass(&mut world, minute);
        lead(&mut world);
        act(&mut world, steps);
        assert_eq!(drawn(&mut world, "a"), wanted);
        assert_eq!(read(&mut world, "a").scheduled_for, Some(why::at(60)));
    }
    assert!(read(&mut world, "a").steps[0].advice.raw().contains("bellwether rerun a"));
}

#[test]
fn a_due_time_from_before_the_upgrade_has_its_steps_too() {
    let mut world = World::of_schema(13);
    for (name, keys) in [FIRST, EACH] {
        world.body(&define(name, keys), 201);
    }
    act(&mut world, &["POST /v1/jobs/a/run", "a n1 ok", "b n1 failed"]);
    assert_eq!(world.state.schema(), 13);
    world.apply(Record::Node(member(1, "n1")));
    assert_eq!(drawn(&mut world, "a"), "a b! | n1 succeeded failed");
}

#[test]
fn only_one_job_has_a_grid_and_only_with_the_jobs_in_the_scope() {
    let last = ("c", r#""parent_job":"b","run_on":"parent""#);
    let mut world = cluster(1, &[FIRST, EACH, last, ("single", FIRST.1)]);
    act(&mut world, &["POST /v1/jobs/a/run", "a n1 ok", "b n1 ok"]);
    world.talk(&[
        ("GET /v1/jobs/a", "200 | ! grid"),
        ("GET /v1/jobs?fields=grid", "400"),
        ("GET /v1/jobs/single?fields=grid", "200 | = {}"),
    ]);
    for (patterns, job, wanted) in [
        ("a,b", "a", "a b | n1 succeeded succeeded"),
        ("b,c", "c", "b c | n1 succeeded queued"),
        ("a,c", "a", ""),
        ("a,c", "c", ""),
    ] {
        let scope = Scope::default().with_jobs(patterns).unwrap();
        world.peer = peer(Some(Role::Read)).with_scope(scope);
        let body = world.body(&format!("GET /v1/jobs/{job}?fields=grid"), 200);
        if wanted.is_empty() {
            assert_eq!(body["grid"], Value::Null);
        } else {
            assert_eq!(drawn(&mut world, job), wanted);
            assert_eq!(body["grid"]["more"], Value::Null);
            assert_eq!(body["grid"]["steps"][0]["parent_job"], Value::Null);
        }
    }
}

#[test]
fn a_grid_has_limits_but_always_the_requested_job() {
    let mut world = cluster(1, &[FIRST]);
    for number in 1..=STEPS_MAX {
        assert!(number == 1 || !read(&mut world, "a").more);
        world.body(&define(&format!("b{number}"), EACH.1), 201);
    }
    for job in ["a".to_owned(), format!("b{STEPS_MAX}")] {
        let grid = read(&mut world, &job);
        assert!(grid.more && grid.steps.iter().any(|step| step.job_name.raw() == job));
        assert_eq!(grid.steps.len(), STEPS_MAX);
    }

    // The bits of its number say in which children a node takes part.
    let mut world = cluster(1, &[FIRST]);
    let nodes = 64 + NODES_MAX as u32;
    for number in 2..=nodes {
        let bits = (0..6).filter(|bit| number <= 64 && (number - 1) >> bit & 1 == 1);
        let tags = bits.map(|bit| (format!("bit{bit}"), "1".into())).collect();
        let name = format!("n{number}");
        world.apply(Record::Node(Member { server: false, tags, ..member(number, &name) }));
    }
    for bit in 0..6 {
        world.body(
            &define(&format!("b{bit}"), &format!(r#"{},"tags":{{"bit{bit}":"1"}}"#, EACH.1)),
            201,
        );
    }
    act(&mut world, &["POST /v1/jobs/a/run", "a n64 ok"]);
    let grid = read(&mut world, "a");
    assert_eq!((grid.rows.len(), grid.further_nodes), (ROWS_MAX, 64 - ROWS_MAX));
    assert_eq!((grid.rows[0].nodes.len(), grid.rows[0].node_count), (NODES_MAX, NODES_MAX + 1));
}
