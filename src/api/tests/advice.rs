//! What the summary and `why` say about a chain or a roll in trouble, and what they recommend.

use bellwether_scheduler::run::session::RunReport;

use super::grid::{EACH, FIRST, act, cluster, lead};
use super::plans::lose;
use super::why::{at, pass};
use super::*;
use crate::types::{StoppedJobs, TriageRow};

const HOURLY: (&str, &str) = ("a", r#""schedule":"0 * * * *""#);
const ROLL: (&str, &str) = ("a", r#""schedule":"0 * * * *","rolling":1"#);
const LAST: (&str, &str) = ("c", r#""parent_job":"b","run_on":"parent""#);
const RUN: &str = "POST /v1/jobs/a/run";
const WHY: &str = "GET /v1/jobs/a/why";
const SUMMARY: &str = "GET /v1/summary";

/// Lets the due time at this `minute` come, and does the `steps`.
#[track_caller]
fn act_at(world: &mut World, minute: i64, steps: &[&str]) {
    pass(world, minute);
    lead(world);
    act(world, steps);
}

/// The run of `a` that has ended last, or the open one, on the node with this number.
fn run_on(world: &World, number: u32) -> RunId {
    let mut runs = world.state.job_named("a").unwrap().newest_executions();
    runs.find(|it| it.run.node == node(number)).unwrap().id()
}

/// Each row about jobs as its state, its name, its hosts, and the jobs that it stops.
fn rows(world: &mut World) -> Vec<String> {
    let open = world.body(SUMMARY, 200)["triage"]["open"].take();
    let mut lines = Vec::new();
    for row in serde_json::from_value::<Vec<TriageRow>>(open).unwrap() {
        if !row.job_name.is_empty() {
            let hosts = row.progress.unwrap_or_default().text;
            let stopped = StoppedJobs::in_words(&row.stopped_jobs);
            lines.push(format!("{} {} [{hosts}] [{stopped}]", row.state, row.name));
        }
    }
    lines
}

#[test]
fn a_missed_job_that_stops_others_has_its_own_row_and_each_job_is_named_once() {
    let manual = FIRST.1;
    let jobs = [
        ("p", manual),
        FIRST,
        EACH,
        ("q", manual),
        ("x", manual),
        ("y", r#""parent_job":"x","run_on":"parent""#),
        ("z", r#""parent_job":"x","run_on":"any""#),
        ("r", manual),
    ];
    let mut world = cluster(2, &jobs);
    let first = ["p", "a", "q", "x", "r"];
    for name in first {
        act(&mut world, &[&format!("POST /v1/jobs/{name}/run"), &format!("{name} n1 ok")]);
    }
    lose(&mut world, 2);
    for name in first {
        act(&mut world, &[&format!("{name} n2 down")]);
    }
    let mut found = rows(&mut world);
    found.sort();
    let wanted = [
        "blocked z [] []",
        "missed a [done on n1; missed on n2] [b on n2]",
        "missed p, q, r [] []",
        "missed x [done on n1; missed on n2] [y on n2]",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_host_that_is_mended_is_not_stopped_while_its_rerun_is_open_elsewhere() {
    let mut world = cluster(2, &[HOURLY, EACH]);
    act_at(&mut world, 60, &["a n1 failed", "a n2 down"]);
    world.talk(&[(SUMMARY, "200 | ! has since")]);
    act(&mut world, &["POST /v1/jobs/a/rerun?at=13:00", "a n1 ok"]);
    world.talk(&[
        (SUMMARY, "200 | ~ a has since succeeded on n1"),
        ("GET /v1/jobs/b/why", "200 | ~ It is stopped: a was missed on n2."),
    ]);
}

#[test]
fn why_tells_of_the_long_run_and_of_the_failure_beside_a_run_that_waits() {
    let mut world = cluster(3, &[("a", r#""schedule":"@manually","warn_after":"1m""#), EACH]);
    world.hear_nodes();
    act(&mut world, &[RUN, "a n2 failed"]);
    let run = run_on(&world, 1);
    world.dispatch.report(&world.state, run, RunReport::Running(at(0)), world.now);
    pass(&mut world, 5);
    let wanted = format!(
        "200 | ~ On n1, it takes longer than its warn_after. It has been running on n1 \
         | ~ on n2 and failed | ~ To end it: bellwether kill {}-n1-1",
        run.group.0
    );
    world.talk(&[(WHY, &wanted)]);
}

#[test]
fn after_a_kill_the_summary_names_the_rerun_and_why_leads_to_the_killed_step() {
    let mut world = cluster(1, &[HOURLY, EACH, LAST]);
    act_at(&mut world, 60, &[]);
    let group = run_on(&world, 1).group.0;
    act(&mut world, &[&format!("POST /v1/jobs/a/executions/{group}-n1-1/kill")]);
    world.end(group, 1, FinalState::Killed, b"");
    lead(&mut world);
    world.talk(&[("GET /v1/jobs/c/why", "200 | ~ For the cause: bellwether why a")]);
    pass(&mut world, 119);
    world.talk(&[(SUMMARY, &format!("200 | ~ To repeat the work: bellwether rerun {group}-n1-1"))]);
}

#[test]
fn a_stopped_roll_has_only_advice_that_works() {
    let mut world = cluster(3, &[ROLL]);
    act_at(&mut world, 60, &["a n1 ok", "a n2 down"]);
    world.talk(&[(WHY, "200 | ~ To resume the roll | ! node drain")]);
    lose(&mut world, 2);
    world.talk(&[(WHY, "200 | ~ To go on without n2, first: bellwether node drain n2")]);

    let mut world = cluster(3, &[ROLL]);
    act_at(&mut world, 60, &["a n1 ok", "a n2 lost"]);
    world.talk(&[
        (WHY, "200 | ~ To resume the roll: bellwether rerun a. To repeat it on n2 too"),
        ("GET /v1/jobs/a/rerun", r#"200 | ~ "repetition":"""#),
    ]);

    let mut world = cluster(2, &[ROLL]);
    act_at(&mut world, 60, &["POST /v1/members/n2/drain\n\n{}", "a n1 ok"]);
    world.talk(&[(SUMMARY, "200 | ~ To rerun it on n2, first | ~ bellwether node undrain n2")]);
}

#[test]
fn the_refusal_after_a_clean_up_names_no_job_outside_the_scope() {
    let clean_up = ("c", r#""parent_job":"b","run_on":"parent","parent_on":"always""#);
    for (scope, refusal, remedies) in [
        ("a,b,c", "~ c may have undone | ~ to begin with a", "~ since c has cleaned up"),
        ("a,b", "~ a job may have undone | ~ to begin with a", "~ since a job has cleaned up"),
        ("b,c", "~ c may have undone | ! to begin", "! To begin again"),
    ] {
        let mut world = cluster(1, &[FIRST, EACH, clean_up]);
        act(&mut world, &[RUN, "a n1 ok", "b n1 failed", "c n1 ok"]);
        let id = world.body("GET /v1/jobs/b/executions", 200)[0]["id"].take();
        let rerun = format!("POST /v1/jobs/b/executions/{}/rerun", id.as_str().unwrap());
        world.peer.set_scope(Scope::default().with_jobs(scope).unwrap());
        world.talk(&[
            (&rerun, &format!("409 | {refusal}")),
            ("GET /v1/jobs/b/rerun", &format!("200 | {remedies}")),
        ]);
    }
}

#[test]
fn a_roll_between_two_steps_is_resumed_only_until_its_clean_up_has_run() {
    let roll = ("b", r#""parent_job":"a","rolling":1"#);
    let clean_up = ("c", r#""parent_job":"b","run_on":"any","parent_on":"always""#);
    let waits = r#"200 | ~ To resume the roll | ~ "stopped_jobs":[{"job_names":["c"]}]"#;
    for (steps, wanted) in [
        (&["b n1 down"][..], waits),
        (&["b n1 down", "POST /v1/pause"], "200 | ! To resume the roll"),
        (&["b n1 failed"], "200 | ! To resume the roll | ! stopped_jobs | ~ To begin again"),
    ] {
        let mut world = cluster(2, &[FIRST, roll, clean_up]);
        act(&mut world, &[RUN, "a n1 ok", "a n2 ok"]);
        act(&mut world, steps);
        world.talk(&[(SUMMARY, wanted)]);
    }
}

#[test]
fn a_roll_that_has_recovered_does_not_show_the_hosts_of_its_failure() {
    let mut world = cluster(2, &[ROLL]);
    act_at(&mut world, 60, &["a n1 failed"]);
    act_at(&mut world, 120, &["a n1 ok", "a n2 ok"]);
    world.talk(&[
        (WHY, "200 | ~ It last succeeded | ! progress"),
        ("GET /v1/jobs/a/why?at=13:00", "200 | ~ failed on n1; stopped on n2"),
    ]);
}

#[test]
fn a_step_says_that_it_starts_after_the_pause_or_despite_a_disabled_parent() {
    for (end, wanted) in [("a n1 ok", '~'), ("a n1 failed", '!')] {
        let mut world = cluster(1, &[FIRST, EACH]);
        act(&mut world, &[RUN, "POST /v1/pause", end]);
        world.talk(&[
            ("GET /v1/jobs/b/why", &format!("200 | {wanted} it starts after the pause")),
            ("GET /v1/jobs/b?fields=states", &format!("200 | {wanted} the end of the pause")),
        ]);
    }
    let mut world = cluster(1, &[FIRST, EACH]);
    world.talk(&[(RUN, "200"), ("POST /v1/jobs/a/disable", "200 | ~ still follow its open runs")]);
}
