//! Simulations of a job file that is absent over due times.

use serde_json::Value;

use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::NotificationKind;
use bellwether_scheduler::store::{Job, Record};

use super::conditions::{WORKER, read, request, with_two_workers};
use super::files::reload;
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::world::World;
use crate::tests::disk::decode;

const FILE: &str = "[a]|schedule = @every 20s|catchup = all";

/// The job has run once. Returns the start of its interval, too.
fn before_absence() -> (World, Second) {
    let mut world = with_two_workers(1);
    for machine in &mut world.machines {
        machine.launcher.fails = Some(false);
    }
    reload(&mut world, WORKER, &[("f.conf", FILE)]);
    world.pass(23 * SECOND);
    let anchor = job(&world).anchor;
    (world, anchor)
}

fn job(world: &World) -> &Job {
    world.watch.oracle.state.job_named("a.n4").expect("it exists")
}

fn get(world: &mut World, path: &str) -> Value {
    let leader = world.leader().expect("there is a leader");
    let (status, body) = read(world, leader, &format!("/v1/jobs/a.n4{path}"));
    assert_eq!(status, 200, "{body}");
    body
}

fn missed_notifications(world: &World) -> usize {
    let mut count = 0;
    for entry in world.watch.committed.iter().map(decode) {
        if let Record::Notifications(changes) = entry.record {
            let own = changes.decided.iter().filter(|it| it.job == job(world).id);
            count += own.filter(|it| it.kind == NotificationKind::Missed).count();
        }
    }
    count
}

/// The file is absent from the second 25 to the second 85, and so over three due times. Each row
/// has what a user requests in the seconds 23, 45 and 65, and the file that returns.
#[test]
fn a_job_that_returns_has_missed_what_it_would_have_owed() {
    let disable = |time| format!(r#"jobs/a.n4/disable {{"for":"{time}"}}"#);
    let rows: [([&str; 3], &str, &[i64]); 8] = [
        (["", "", ""], FILE, &[40, 60, 80]),
        (["", "pause", "unpause"], FILE, &[40, 60, 80]),
        (["", "pause", "unpause?skip"], FILE, &[40, 80]),
        (["", "", "pause"], FILE, &[40, 60, 80]),
        ([&disable("25s"), "", ""], FILE, &[60, 80]),
        ([&disable("1h"), "", ""], FILE, &[]),
        (["", "", ""], &FILE.replace("20s", "25s"), &[]),
        (["", "", ""], &format!("{FILE}|disabled = true"), &[]),
    ];
    for (requests, file, wanted) in rows {
        let (mut world, anchor) = before_absence();
        for (step, line) in requests.into_iter().enumerate() {
            let next = world.t + if step == 0 { 22 * SECOND } else { 20 * SECOND };
            if !line.is_empty() {
                let (path, body) = line.split_once(' ').unwrap_or((line, "null"));
                let body = serde_json::from_str(body).unwrap();
                assert_eq!(request(&mut world, Method::Post, &format!("/v1/{path}"), &body), 200);
            }
            reload(&mut world, WORKER, &[]);
            world.pass(next - world.t);
        }
        reload(&mut world, WORKER, &[("f.conf", file)]);
        world.pass(5 * SECOND);
        let case = format!("{requests:?}, {file}");
        let time = |second: i64| format_utc(anchor.plus(second).wall());
        let plan = get(&mut world, "/rerun");
        let offered = plan["due_times"].as_array().unwrap().iter();
        let offered = Vec::from_iter(offered.map(|it| it["scheduled_for"].as_str().unwrap()));
        assert_eq!(offered, Vec::from_iter(wanted.iter().map(|it| time(*it))), "{case}");
        assert_eq!(job(&world).counts().missed_count, wanted.len() as u64, "{case}");
        assert_eq!(job(&world).executions().count(), 0, "{case}");
        assert_eq!(job(&world).anchor == anchor, file.contains("20s"), "{case}");
        assert_eq!(missed_notifications(&world), wanted.len().min(1), "{case}");
        let states = get(&mut world, "?fields=states").to_string();
        assert_eq!(states.contains("was absent"), !wanted.is_empty(), "{case}: {states}");
        for &second in wanted {
            let why = get(&mut world, &format!("/why?at={}", time(second)));
            assert!(why["text"].as_str().unwrap().contains("was absent"), "{case}: {why}");
        }
    }
}

#[test]
fn a_failover_while_the_job_returns_neither_hides_its_misses_nor_runs_them() {
    for delay in (0..8).map(|step| step * 2 * MS) {
        let (mut world, _) = before_absence();
        reload(&mut world, WORKER, &[]);
        world.pass(40 * SECOND);
        reload(&mut world, WORKER, &[("f.conf", FILE)]);
        world.pass(delay);
        let leader = world.leader().expect("there is a leader");
        world.fault(Fault::Agent(leader, 5 * SECOND));
        world.pass(14 * SECOND);
        assert_eq!(job(&world).counts().missed_count, 2, "{delay} ns");
        assert_eq!(job(&world).executions().count(), 0, "{delay} ns");
        assert_eq!(missed_notifications(&world), 1, "{delay} ns");
    }
}

#[test]
fn a_child_follows_a_run_that_has_outlasted_the_absence_of_its_file() {
    let mut world = with_two_workers(1);
    world.machines[WORKER].launcher.fails = Some(false);
    world.machines[WORKER].launcher.lasts = Some(std::time::Duration::from_secs(10));
    let files = [("f.conf", "[parent]|[a]|parent_job = parent")];
    reload(&mut world, WORKER, &files);
    world.pass(SECOND);
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/parent.n4/run", &Value::Null), 200);
    reload(&mut world, WORKER, &[]);
    world.pass(2 * SECOND);
    assert_eq!(world.watch.oracle.state.jobs().len(), 0);
    reload(&mut world, WORKER, &files);
    world.pass(30 * SECOND);
    assert_eq!(job(&world).counts().success_count, 1);
}
