//! Simulations of standing problems: who finds them, who shows them, and who is notified.
//!
//! `PROBLEM_SEEDS=n` runs n random simulations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use bellwether_base::exec::crontab::moved_line;
use bellwether_base::exec::policy::{PolicyStatus, UnitGrants, UserState};
use bellwether_base::ident::{ClusterId, JobId};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_cron::Zone;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::NotificationKind::{self, Failure, Recovery};
use bellwether_scheduler::problems::{
    BackupHost, HostFacts, HostReport, NODE_FINDINGS_MAX, PROBLEMS_MAX, UnitFiles,
};
use bellwether_scheduler::store::{
    BackupName, Finding, PROBLEMS_KEPT_MAX, ProblemCause, ProblemSubject, Record, Subject,
};

use super::super::disk::decode;
use super::conditions::{WORKER, add, request, set_drained, with_two_workers};
use super::files::reload;
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::world::World;
use crate::Input;
use crate::testing::get;

const USERS: [&str; 3] = ["ann", "bob", "cid"];
/// A standing problem is notified after 75 seconds.
const NOTIFIED_WITHIN: u64 = 85 * SECOND;

fn report(world: &mut World, at: usize, report: HostReport) {
    world.machines[at].host = Some(Box::new(report.clone()));
    if world.machines[at].node.is_some() {
        world.input(at, Input::Host(Box::new(report)));
    }
}

/// Gives the machine a policy with these users.
fn allow(world: &mut World, at: usize, users: &[&str]) {
    let users = users.iter().map(|name| ((*name).to_owned(), UserState::Found)).collect();
    let policy = Some(PolicyStatus { path: Some("/p".into()), users, ..PolicyStatus::default() });
    let facts = HostFacts { policy, ..HostFacts::default() };
    report(world, at, HostReport { facts, ..HostReport::default() });
}

pub(super) fn read(world: &mut World, path: &str) -> Value {
    // The second request finds its lists ready.
    assert_eq!(request(world, Method::Get, path, &Value::Null), 200);
    let leader = world.leader().expect("there is a leader");
    world.input(leader, Input::Tick);
    let (_, body) = get(world.machines[leader].node.as_mut().expect("it runs"), path);
    serde_json::from_str(&body).expect(&body)
}

/// The values of `key` in the standing problems of a response.
fn listed(world: &mut World, path: &str, key: &str) -> Vec<String> {
    let problems = read(world, path)["standing_problems"].as_array().cloned().unwrap_or_default();
    problems.iter().map(|it| it[key].as_str().expect("a text").to_owned()).collect()
}

/// The notifications about each problem.
fn told(world: &World) -> Vec<Vec<NotificationKind>> {
    let mut told: BTreeMap<JobId, Vec<NotificationKind>> = BTreeMap::new();
    for raw in &world.watch.committed {
        let Record::Notifications(changes) = decode(raw).record else { continue };
        for one in changes.decided.iter().filter(|one| matches!(one.subject(), Subject::Problem(_)))
        {
            told.entry(one.job).or_default().push(one.kind);
        }
    }
    told.into_values().collect()
}

#[test]
fn a_problem_is_shown_until_it_is_gone_and_notified_once_whoever_leads() {
    let mut world = with_two_workers(1);
    for at in 0..5 {
        allow(&mut world, at, if at < WORKER { &["ann"] } else { &[] });
    }
    add(&mut world, "a", json!({ "run_as_user": "ann" }));
    add(&mut world, "elsewhere", json!({ "run_as_user": "ann", "tags": { "node": "n1" } }));
    world.pass(SECOND);
    let wanted = "a would fail on n4, n5: run_as_user: the policy file of this node does not name \
                  \"ann\"; add it to users in /p";
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted]);
    assert_eq!(listed(&mut world, "/v1/jobs/a/why", "message"), [wanted]);
    assert_eq!(listed(&mut world, "/v1/jobs/elsewhere/why", "message"), [""; 0]);
    let since = listed(&mut world, "/v1/summary", "since");
    // A node that was mended at once says so only after its next look at its files.
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure; 0]; 0]);
    world.pass(15 * SECOND);
    assert_eq!(told(&world), [[Failure]]);

    // The next leader hears nothing from one node, and nothing about the policy of the other.
    world.fault(Fault::Agent(WORKER, 150 * SECOND));
    report(&mut world, WORKER + 1, HostReport::default());
    world.fault(Fault::Leader(Box::new(Fault::Agent(0, 20 * SECOND))));
    world.pass(100 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted]);
    allow(&mut world, WORKER + 1, &["ann"]);
    world.fault(Fault::All(SECOND));
    world.pass(100 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted.replace(", n5", "")]);

    allow(&mut world, WORKER, &["ann"]);
    world.pass(SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [""; 0]);
    world.pass(30 * SECOND);
    allow(&mut world, WORKER, &[]);
    world.pass(100 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "since"), since);
    assert_eq!(told(&world), [[Failure]]);
    world.fault(Fault::Agent(WORKER, 1_000 * SECOND));
    world.pass(30 * SECOND);
    assert_eq!(request(&mut world, Method::Delete, "/v1/members/n4", &Value::Null), 200);
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn a_job_that_will_not_run_again_has_no_problem() {
    let mut world = with_two_workers(2);
    allow(&mut world, WORKER, &[]);
    let soon = format_utc(world.now(0).wall.second().plus(20).wall());
    add(&mut world, "once", json!({ "run_as_user": "ann", "schedule": format!("@at {soon}") }));
    add(&mut world, "off", json!({ "run_as_user": "bob", "disabled": true }));
    world.pass(SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "job_name"), ["once"]);
    world.pass(65 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "job_name"), [""; 0]);
}

#[test]
fn a_job_that_leaves_out_a_drained_node_is_a_problem_until_it_has_run_there() {
    let mut world = with_two_workers(5);
    let every = |seconds: u64| format!("@every {seconds}s");
    add(&mut world, "one", json!({ "schedule": every(5), "run_on": "any" }));
    add(&mut world, "pinned", json!({ "schedule": every(5), "tags": { "node": "n1" } }));
    add(&mut world, "all", json!({ "schedule": every(200), "run_on": "all" }));
    set_drained(&mut world, WORKER, true);
    world.pass(190 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), [""; 0]);

    // The drain ends before a notification is due, and so does the office of the leader.
    world.pass(15 * SECOND);
    set_drained(&mut world, WORKER, false);
    world.fault(Fault::Leader(Box::new(Fault::Agent(0, 20 * SECOND))));
    world.pass(100 * SECOND);
    let wanted = "all did not run on n4: it was drained or did not respond, and that run is not \
                  caught up; if it is still drained, run \"bellwether node undrain n4\"";
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted]);
    add(&mut world, "fresh", json!({ "run_on": "all" }));
    // About a time without a run, the response waits for no output.
    for (job, wanted) in [("all", &[wanted][..]), ("one", &[]), ("fresh", &[])] {
        let path = format!("/v1/jobs/{job}/why?at=2001-01-01T00:00:00Z");
        assert_eq!(listed(&mut world, &path, "message"), wanted, "{job}");
    }
    assert_eq!(told(&world), [[Failure]]);
    world.pass(165 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), [""; 0]);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn each_job_that_has_left_out_a_drained_node_has_its_problem() {
    let mut world = with_two_workers(5);
    let rows = [
        ("first", json!({ "schedule": "@every 100s", "run_on": "all" }), 1),
        ("second", json!({ "schedule": "@every 100s", "run_on": "all" }), 1),
        ("later", json!({ "schedule": "@every 900s", "run_on": "all" }), 0),
        ("one", json!({ "schedule": "@every 100s", "run_on": "any" }), 0),
        ("pinned", json!({ "schedule": "@every 100s", "tags": { "node": "n1" } }), 0),
    ];
    for (name, keys, _) in &rows {
        add(&mut world, name, keys.clone());
    }
    set_drained(&mut world, WORKER, true);
    world.pass(170 * SECOND);
    for (name, _, count) in rows {
        let path = format!("/v1/jobs/{name}/why?at=2001-01-01T00:00:00Z");
        assert_eq!(listed(&mut world, &path, "kind"), vec!["node_left_out"; count], "{name}");
    }
}

#[test]
fn a_job_that_has_run_on_too_few_nodes_is_a_problem_until_it_has_had_enough() {
    let mut world = with_two_workers(7);
    add(&mut world, "four", json!({ "schedule": "@every 200s", "run_on": 4 }));
    add(&mut world, "five", json!({ "schedule": "@every 200s", "run_on": 5 }));
    world.pass(190 * SECOND);
    // This is too short for an alert about the node.
    world.fault(Fault::Agent(WORKER, 30 * SECOND));
    world.pass(23 * SECOND);
    world.fault(Fault::Leader(Box::new(Fault::Agent(0, 5 * SECOND))));
    world.pass(107 * SECOND);
    let problems = read(&mut world, "/v1/summary")["standing_problems"].clone();
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["node_left_out"]);
    assert_eq!((&problems[0]["job_name"], &problems[0]["nodes"]), (&json!("five"), &json!(["n4"])));
    world.pass(60 * SECOND);
    assert_eq!(told(&world), [[Failure]]);
    world.pass(100 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), [""; 0]);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn a_second_job_that_lacks_the_same_node_is_notified_too() {
    let mut world = with_two_workers(7);
    add(&mut world, "first", json!({ "schedule": "@every 400s", "run_on": 5 }));
    world.pass(150 * SECOND);
    add(&mut world, "second", json!({ "schedule": "@every 400s", "run_on": 5 }));
    world.pass(240 * SECOND);
    for count in [1, 2] {
        world.fault(Fault::Agent(WORKER, 30 * SECOND));
        world.pass(150 * SECOND);
        assert_eq!(told(&world), vec![[Failure]; count]);
    }
    world.fault(Fault::Leader(Box::new(Fault::Agent(0, 5 * SECOND))));
    world.pass(20 * SECOND);
    let mut jobs = listed(&mut world, "/v1/summary", "job_name");
    jobs.sort();
    assert_eq!(jobs, ["first", "second"]);
}

#[test]
fn a_cron_that_is_gone_is_a_problem_only_beside_a_newly_moved_line() {
    let mut world = with_two_workers(8);
    let mut facts = HostFacts::default();
    facts.note_line_without_cron("/etc/crontab:19".into());
    report(&mut world, WORKER, HostReport { facts, ..HostReport::default() });
    for (name, metadata, problems) in [
        ("old", json!({ "crontab": "n4:user:ann" }), 0),
        ("foreign", json!({ "crontab": "n5:user:ann", "crontab_beside": "cron" }), 0),
        ("new", json!({ "crontab": "n4:user:ann", "crontab_beside": "cron" }), 1),
    ] {
        add(&mut world, name, json!({ "tags": { "node": "n4" }, "metadata": metadata }));
        world.pass(NOTIFIED_WITHIN);
        assert_eq!(listed(&mut world, "/v1/summary", "kind"), vec!["file_not_read"; problems]);
    }
    assert!(listed(&mut world, "/v1/summary", "message")[0].contains("/etc/crontab:19"));
    report(&mut world, WORKER, HostReport::default());
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn a_moved_line_whose_comment_is_gone_is_a_problem_once_the_launcher_has_had_time() {
    let mut world = with_two_workers(8);
    let comments = |world: &mut World, names: Option<&[&str]>| {
        let moved_lines =
            names.map(|all| all.iter().map(|it| moved_line(it.as_bytes(), "1")).collect());
        let users = vec![("ann".to_owned(), UserState::Found)];
        let policy = Some(PolicyStatus { users, moved_lines, ..PolicyStatus::default() });
        let facts = HostFacts { policy, ..HostFacts::default() };
        report(world, WORKER, HostReport { facts, ..HostReport::default() });
        world.pass(SECOND);
        listed(world, "/v1/summary", "job_name")
    };
    for (name, origin) in [("a", "n4:user:ann"), ("b", "n4:user:ann"), ("c", "n44:user:ann")] {
        let keys = json!({
            "run_as_user": "ann", "tags": { "node": "n4" },
            "metadata": { "crontab": origin, "crontab_line": "1" }
        });
        add(&mut world, name, keys);
    }
    assert_eq!(comments(&mut world, Some(&[])), [""; 0]);
    assert_eq!(comments(&mut world, Some(&["a", "b"])), [""; 0]);
    world.pass(200 * SECOND);
    assert_eq!(comments(&mut world, None), [""; 0]);
    assert_eq!(comments(&mut world, Some(&["a"])), ["b"]);
    world.pass(NOTIFIED_WITHIN);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["crontab_changed"]);
    assert!(listed(&mut world, "/v1/summary", "message").concat().ends_with("delete the job too"));
    assert_eq!(told(&world), [[Failure]]);
    let keys = json!({ "metadata": { "crontab": null } });
    assert_eq!(request(&mut world, Method::Patch, "/v1/jobs/b", &keys), 201);
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
    // As after a restore, the comment has never been there.
    let keys = json!({ "metadata": { "crontab": "n4:user:ann" } });
    assert_eq!(request(&mut world, Method::Patch, "/v1/jobs/c", &keys), 201);
    world.pass(190 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "job_name"), ["c"]);
}

/// Reports that the crontabs of the worker name `jobs`, and that the policy names `a.service`,
/// whose timer is installed.
fn hand_over(world: &mut World, jobs: &[&str], is_timer_active: bool) {
    let mut units = UnitGrants { patterns: vec!["a.service".into()], timers: Vec::new() };
    if is_timer_active {
        units.timers.push(("a.service".into(), "a.timer".into()));
    }
    let moved_jobs = jobs.iter().map(|name| (*name).to_owned()).collect();
    let path = Some("/p".to_owned());
    let policy = Some(PolicyStatus { path, units, moved_jobs, ..PolicyStatus::default() });
    let names = ["a.service".into(), "a.timer".into()].into();
    let units = Some(UnitFiles { names, ..UnitFiles::default() });
    let facts = HostFacts { policy, units, ..HostFacts::default() };
    report(world, WORKER, HostReport { facts, ..HostReport::default() });
}

#[test]
fn a_moved_line_without_its_job_is_a_problem_until_one_of_them_changes() {
    let mut world = with_two_workers(9);
    add(&mut world, "off", json!({ "disabled": true }));
    // An undo deletes the job before the launcher has seen that the comment is gone.
    hand_over(&mut world, &["off", "undone"], true);
    world.pass(100 * SECOND);
    hand_over(&mut world, &["off"], true);
    world.pass(300 * SECOND);
    assert_eq!(told(&world), [[Failure; 0]; 0]);

    assert_eq!(request(&mut world, Method::Delete, "/v1/jobs/off", &Value::Null), 200);
    world.pass(190 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["job_missing"]);
    assert_eq!(listed(&mut world, "/v1/summary", "job_name"), ["off"]);
    world.fault(Fault::Leader(Box::new(Fault::Agent(0, 20 * SECOND))));
    world.pass(300 * SECOND);
    assert_eq!(told(&world), [[Failure]]);
    add(&mut world, "off", json!({ "disabled": true }));
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn a_service_that_neither_its_timer_nor_a_job_starts_is_a_problem() {
    let mut world = with_two_workers(10);
    let kinds_after = |world: &mut World, is_timer_active| {
        hand_over(world, &[], is_timer_active);
        world.pass(130 * SECOND);
        listed(world, "/v1/summary", "kind")
    };
    assert_eq!(kinds_after(&mut world, true), [""; 0]);
    assert_eq!(kinds_after(&mut world, false), ["job_missing"]);
    let job = json!({ "name": "a", "schedule": "@daily", "unit": "a.service", "disabled": true });
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs", &job), 201);
    assert_eq!(kinds_after(&mut world, false), [""; 0]);
    assert_eq!(request(&mut world, Method::Delete, "/v1/jobs/a", &Value::Null), 200);
    world.pass(130 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["job_missing"]);
}

#[test]
fn one_acknowledgement_of_a_backup_holds_for_all_servers_and_leaders() {
    let mut world = with_two_workers(11);
    let taken = world.machines[0].node.as_ref().expect("it runs").state().newest_wall().second();
    let backup = |age_s: i64| {
        let cluster = ClusterId(7 << 32);
        BackupName { taken: taken.plus(-age_s), cluster, jobs: 3 }.to_string()
    };
    let list = |world: &mut World, at: usize, name: String| {
        let node = format!("n{}", at + 1);
        let host = BackupHost { node, cluster: ClusterId(1), dir: "/b".into() };
        let findings = host.unrestored(&[name]);
        report(world, at, HostReport { findings, ..HostReport::default() });
    };
    list(&mut world, 0, backup(20));
    list(&mut world, 1, backup(10));
    world.pass(NOTIFIED_WITHIN);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["backup_unrestored"]);
    assert!(listed(&mut world, "/v1/summary", "message")[0].contains("bellwether restore"));
    let reason = json!({ "reason": "a new beginning" });
    for (name, status) in
        [(backup(20).replace("-00000007", "-00000008"), 404), (backup(20), 200), (backup(10), 200)]
    {
        let path = format!("/v1/jobs/{name}/ack");
        assert_eq!(request(&mut world, Method::Post, &path, &reason), status);
    }
    world.pass(70 * SECOND);
    world.fault(Fault::All(SECOND));
    world.pass(100 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
    // A later cluster on this host has been lost, too.
    list(&mut world, 2, backup(-200));
    world.pass(SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), ["backup_unrestored"]);
}

#[test]
fn a_job_that_asks_for_more_nodes_than_it_can_get_has_a_problem() {
    let mut world = with_two_workers(6);
    add(&mut world, "four", json!({ "run_on": 4 }));
    add(&mut world, "five", json!({ "run_on": 5 }));
    add(&mut world, "servers", json!({ "tags": { "server": "true:3" } }));
    assert_eq!(listed(&mut world, "/v1/summary", "job_name"), [""; 0]);
    for (at, is_drained, wanted) in [
        (WORKER, true, &["five"][..]),
        (0, true, &["servers", "four", "five"]),
        (WORKER, false, &["servers", "five"]),
        (0, false, &[]),
    ] {
        set_drained(&mut world, at, is_drained);
        world.pass(SECOND);
        assert_eq!(listed(&mut world, "/v1/summary", "job_name"), wanted);
        for job in ["four", "five", "servers"] {
            let kinds = listed(&mut world, &format!("/v1/jobs/{job}/why"), "kind");
            assert_eq!(kinds == ["too_few_nodes"], wanted.contains(&job), "{job}: {kinds:?}");
        }
    }
}

#[test]
fn a_job_whose_last_node_is_removed_has_a_problem_until_it_has_another() {
    let mut world = with_two_workers(9);
    add(&mut world, "a", json!({ "schedule": "@yearly", "tags": { "node": "n4" } }));
    add(&mut world, "b", json!({ "schedule": "@yearly", "tags": { "node": "n5" } }));
    add(&mut world, "off", json!({ "disabled": true, "tags": { "node": "none" } }));
    set_drained(&mut world, WORKER + 1, true);
    world.fault(Fault::Agent(WORKER, 1_000 * SECOND));
    world.pass(30 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [""; 0]);

    assert_eq!(request(&mut world, Method::Delete, "/v1/members/n4", &Value::Null), 200);
    world.pass(NOTIFIED_WITHIN);
    let wanted =
        "a: no registered node that runs jobs has all the tags; add one, or change the tags";
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted]);
    assert_eq!(listed(&mut world, "/v1/jobs/a/why", "kind"), ["too_few_nodes"]);
    assert_eq!(listed(&mut world, "/v1/jobs/b/why", "kind"), [""; 0]);
    assert_eq!(told(&world), [[Failure]]);
    let keys = json!({ "tags": { "node": "n1" } });
    assert_eq!(request(&mut world, Method::Patch, "/v1/jobs/a", &keys), 201);
    world.pass(70 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

/// Such a node stays in the registry, with its tags.
#[test]
fn a_node_that_has_left_does_not_count_for_the_tags_of_a_job() {
    let mut world = with_two_workers(11);
    add(&mut world, "a", json!({ "schedule": "@yearly", "tags": { "node": "n4" } }));
    world.fault(Fault::Leave(WORKER, 100 * SECOND));
    world.pass(70 * SECOND);
    assert_eq!(listed(&mut world, "/v1/jobs/a/why", "kind"), ["too_few_nodes"]);
    world.pass(70 * SECOND);
    assert_eq!(listed(&mut world, "/v1/jobs/a/why", "kind"), [""; 0]);
}

#[test]
fn a_job_that_is_both_stored_and_in_a_job_file_has_a_problem() {
    const FILE: &str = "[a]|schedule = @yearly";
    let twice = "a would run twice on n4: /d/f.conf defines the same job; remove one of the two";
    for (stored, file, wanted) in [
        (json!({ "schedule": "@yearly" }), FILE, &[twice][..]),
        (json!({ "schedule": "@yearly", "tags": { "node": "n4" } }), FILE, &[twice]),
        (json!({ "schedule": "@yearly", "tags": { "node": "n5" } }), FILE, &[]),
        (json!({ "schedule": "@yearly", "disabled": true }), FILE, &[]),
        (json!({ "schedule": "@yearly" }), "[a]|schedule = @yearly|disabled = true", &[]),
        (json!({ "schedule": "@yearly" }), "[a]|schedule = @yearly|command = other", &[]),
        (json!({ "schedule": "@monthly" }), FILE, &[]),
        (json!({ "schedule": "@manually" }), "[a]|schedule = @manually", &[]),
    ] {
        for is_file_first in [false, true] {
            let mut world = with_two_workers(10);
            report(&mut world, WORKER, HostReport::default());
            for is_file in [is_file_first, !is_file_first] {
                if is_file {
                    reload(&mut world, WORKER, &[("f.conf", file)]);
                } else {
                    add(&mut world, "a", stored.clone());
                }
                world.pass(2 * SECOND);
            }
            assert_eq!(listed(&mut world, "/v1/summary", "message"), wanted, "{stored} {file}");
            if !wanted.is_empty() {
                world.pass(NOTIFIED_WITHIN);
                assert_eq!(request(&mut world, Method::Delete, "/v1/jobs/a", &Value::Null), 200);
                world.pass(70 * SECOND);
                assert_eq!(told(&world), [[Failure, Recovery]]);
            }
        }
    }
}

#[test]
fn a_time_zone_that_the_leader_lacks_is_notified() {
    let mut world = with_two_workers(7);
    let install = |world: &mut World, names: &[&str]| {
        for at in 0..WORKER {
            let zones = BTreeMap::from_iter(names.iter().map(|&it| (it.to_owned(), Zone::utc())));
            world.machines[at].node.as_mut().expect("it runs").local.zones = Box::new(zones);
            world.input(at, Input::ZonesChanged);
        }
        world.pass(90 * SECOND);
    };
    install(&mut world, &["UTC", "Mars/Base"]);
    add(&mut world, "a", json!({ "schedule": "@daily", "timezone": "Mars/Base" }));
    add(&mut world, "b", json!({ "schedule": "CRON_TZ=Mars/Base 0 3 * * *" }));
    add(&mut world, "c", json!({ "schedule": "@daily" }));
    install(&mut world, &["UTC"]);
    let wanted = "a and other jobs: no run is due, because the leader lacks the time zone \
                  \"Mars/Base\"; install it, or choose another";
    assert_eq!(listed(&mut world, "/v1/summary", "message"), [wanted]);
    assert_eq!(listed(&mut world, "/v1/jobs/b/why", "kind"), ["zone_missing"]);
    assert_eq!(listed(&mut world, "/v1/jobs/c/why", "kind"), [""; 0]);
    assert_eq!(told(&world), [[Failure]]);
    install(&mut world, &["UTC", "Mars/Base"]);
    world.pass(60 * SECOND);
    assert_eq!(told(&world), [[Failure, Recovery]]);
}

#[test]
fn the_server_whose_recipients_differ_from_those_of_most_is_named() {
    let mut world = with_two_workers(3);
    for at in 0..5 {
        allow(&mut world, at, &[]);
    }
    let rules = std::mem::take(&mut world.notifications.rules);
    for at in [1, WORKER] {
        world.fault(Fault::Agent(at, 100 * MS));
        world.pass(10 * SECOND);
    }
    let problems = read(&mut world, "/v1/summary")["standing_problems"].clone();
    assert_eq!(problems[0]["kind"], "recipients_differ");
    assert_eq!((&problems[0]["nodes"], &problems[1]), (&json!(["n2"]), &Value::Null));
    world.notifications.rules = rules;
    world.fault(Fault::Agent(1, 100 * MS));
    world.pass(10 * SECOND);
    assert_eq!(listed(&mut world, "/v1/summary", "kind"), [""; 0]);
}

#[test]
fn the_list_has_a_limit_and_says_when_it_is_reached() {
    let mut world = with_two_workers(4);
    for number in 0..=PROBLEMS_MAX {
        // Only a backup can have such a job.
        let job = json!({
            "name": format!("j{number}"), "schedule": "@manually", "command": "a >b",
            "created_at": "2026-01-01T00:00:00Z",
        });
        assert_eq!(request(&mut world, Method::Post, "/v1/restore", &json!([job])), 200);
    }
    for round in 0..20 {
        let finding = |number| {
            let path = format!("/{round}/{number}");
            Finding::new(ProblemCause::FileInvalid, ProblemSubject::file(&path), &path)
        };
        let findings = (0..2 * NODE_FINDINGS_MAX).map(finding).collect();
        report(&mut world, WORKER, HostReport { findings, ..HostReport::default() });
        world.pass(SECOND);
        let kinds = listed(&mut world, "/v1/summary", "kind");
        let count = |kind: &str| kinds.iter().filter(|it| *it == kind).count();
        assert_eq!((count("file_invalid"), count("too_many")), (NODE_FINDINGS_MAX - 1, 1));
        assert!((PROBLEMS_MAX - 1..=PROBLEMS_MAX).contains(&kinds.len()), "{}", kinds.len());
    }
    assert_eq!(world.watch.oracle.state.kept_problems().len(), PROBLEMS_KEPT_MAX);
}

/// The test keeps its own record of the jobs and the policies, and derives the problems from it.
fn live_through_changes(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut world = with_two_workers(seed);
    let mut policies = vec![USERS.to_vec(); 5];
    let mut jobs: BTreeMap<String, (&str, Option<usize>, bool)> = BTreeMap::new();
    for at in 0..5 {
        allow(&mut world, at, &USERS);
    }
    for step in 0..25 {
        let at = rng.below(5) as usize;
        let name = format!("j{}", rng.below(4));
        match rng.below(6) {
            0 | 1 => {
                policies[at] = USERS.into_iter().filter(|_| rng.chance(2, 3)).collect();
                allow(&mut world, at, &policies[at]);
            }
            2 if jobs.remove(&name).is_some() => {
                let path = format!("/v1/jobs/{name}");
                assert_eq!(request(&mut world, Method::Delete, &path, &Value::Null), 200);
            }
            3 => {
                world.fault(Fault::Agent(at, rng.below(5 * SECOND)));
                world.pass(15 * SECOND);
            }
            _ => {
                let user = USERS[rng.below(3) as usize];
                let node = rng.chance(1, 2).then_some(at);
                let is_disabled = rng.chance(1, 5);
                let tags = node.map_or(json!({}), |at| json!({ "node": format!("n{}", at + 1) }));
                let job = json!({ "name": name, "schedule": "@manually", "command": "true",
                    "run_as_user": user, "tags": tags, "disabled": is_disabled });
                let path = format!("/v1/jobs/{name}");
                assert!(request(&mut world, Method::Put, &path, &job) < 300, "seed {seed}");
                jobs.insert(name, (user, node, is_disabled));
            }
        }
        world.pass(SECOND + rng.below(2) * rng.below(50 * SECOND));
        let mut wanted: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for (name, &(user, node, is_disabled)) in &jobs {
            let refuses =
                |at: &usize| node.is_none_or(|it| it == *at) && !policies[*at].contains(&user);
            let nodes =
                if is_disabled { Vec::new() } else { Vec::from_iter((0..5).filter(refuses)) };
            let shown = listed(&mut world, &format!("/v1/jobs/{name}/why"), "kind");
            assert_eq!(shown.len(), nodes.len().min(1), "seed {seed}, step {step}, {name}");
            for at in nodes {
                wanted.entry(user).or_default().insert(format!("n{}", at + 1));
            }
        }
        let mut found = BTreeMap::new();
        for problem in
            read(&mut world, "/v1/summary")["standing_problems"].as_array().into_iter().flatten()
        {
            let message = problem["message"].as_str().expect("a text");
            let user = USERS.into_iter().find(|user| message.contains(user)).expect(message);
            found.insert(user, serde_json::from_value(problem["nodes"].clone()).expect("names"));
        }
        assert_eq!(found, wanted, "seed {seed}, step {step}");
    }
    world.pass(NOTIFIED_WITHIN);
    let told = told(&world);
    for kinds in &told {
        let alternates = kinds.iter().zip([Failure, Recovery].iter().cycle()).all(|(a, b)| a == b);
        assert!(alternates, "seed {seed}: {kinds:?}");
    }
    let open = told.iter().filter(|kinds| kinds.last() == Some(&Failure)).count();
    assert_eq!(open, listed(&mut world, "/v1/summary", "id").len(), "seed {seed}");
    world.heal();
}

#[test]
fn the_list_has_exactly_the_refusals_that_the_policies_imply() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "PROBLEM", 4);
    for seed in seeds.iter() {
        live_through_changes(seed);
    }
}
