//! Simulations of a node whose files change while its agent is stopped over a due time.

use bellwether_base::rng::Rng;
use bellwether_cron::civil::format_utc;

use super::files::{BAD, Files, reload};
use super::machine::{MS, SECOND};
use super::plan::{Fault, Plan};
use super::world::{Crew, World};
use crate::DiskSpace;

/// The crew, and the node with the files.
type Place = (Crew, usize);

const SINGLE: Place = (Crew { voters: 1, spares: 0, workers: 0 }, 0);
const SERVER: Place = (Crew { voters: 3, spares: 0, workers: 0 }, 1);
const WORKER: Place = (Crew { voters: 3, spares: 0, workers: 1 }, 3);

/// A section whose processes leave a witness with this `edition`. It is due every 100 seconds.
fn section(name: &str, edition: u64, keys: &str) -> String {
    format!(
        "[{name}]|schedule = @every 100s|start_deadline = 15s|env.EDITION = {edition}|\
         env.FAILS_PERCENT = 0|env.LASTS_MIN_MS = 100|env.LASTS_MAX_MS = 100|{keys}|"
    )
}

fn before(keys: &str) -> String {
    ["edited", "gone", "off", "same"].map(|name| section(name, 1, keys)).concat()
}

fn after(keys: &str) -> String {
    let off = section("off", 1, keys) + "disabled = true|";
    section("edited", 2, keys) + &off + &section("same", 1, keys)
}

fn world_of((crew, _): Place) -> World {
    let mut world = World::of(crew, Plan::calm(0), Rng::new(1)).without_clients();
    for machine in &mut world.machines {
        machine.launcher.quick = true;
        machine.running_max = 100;
    }
    world.pass(5 * SECOND);
    world
}

/// Stops the agent five seconds before the first due time, for `seconds`, and gives it `files`.
fn stop_and_change(place: Place, keys: &str, seconds: u64, files: &Files<'_>) -> World {
    let (_, at) = place;
    let mut world = world_of(place);
    reload(&mut world, at, &[("f", &before(keys))]);
    world.pass(95 * SECOND);
    world.fault(Fault::Agent(at, seconds * SECOND));
    reload(&mut world, at, files);
    world
}

/// The section and the edition of each process.
fn started(world: &World) -> String {
    let witnesses = world.machines.iter().flat_map(|it| it.launcher.witnesses.values());
    let mut started = Vec::new();
    for witness in witnesses {
        let (section, _) = witness.job.split_once('.').expect("the job of a file");
        started.push(format!("{section}{}", witness.edition));
    }
    started.sort();
    started.join(" ")
}

/// After the shorter stop, the runs that a cluster has claimed are still open.
#[test]
fn a_node_catches_up_by_the_files_that_it_has_now() {
    for place in [SINGLE, SERVER, WORKER] {
        for seconds in [10, 30] {
            let mut world = stop_and_change(place, "", seconds, &[("f", &after(""))]);
            world.pass(50 * SECOND);
            assert_eq!(started(&world), "edited2 same1", "{place:?}, {seconds} s");
        }
    }
}

#[test]
fn runs_that_were_queued_for_a_stopped_node_do_not_keep_their_definition() {
    for place in [SINGLE, WORKER] {
        for keys in ["lock = l", "spread = 20s"] {
            let mut world = stop_and_change(place, keys, 10, &[("f", &after(keys))]);
            world.pass(50 * SECOND);
            assert_eq!(started(&world), "edited2 same1", "{place:?}, {keys}");
        }
    }
}

/// A line of a crontab with another command is a job with another name.
#[test]
fn a_new_line_catches_up_for_the_one_that_it_replaces() {
    for place in [SINGLE, WORKER] {
        for (seconds, wanted) in [(1, "new2"), (10, "new2"), (30, "new2"), (85, "")] {
            let text = section("new", 2, "") + &section("other", 2, "").replace("100s", "200s");
            let mut world = stop_and_change(place, "", seconds, &[("f", &text)]);
            world.pass(95 * SECOND);
            assert_eq!(started(&world), wanted, "{place:?}, {seconds} s");
            let job = world.watch.oracle.state.jobs_by_name().next().unwrap();
            assert_eq!(job.counts().missed_count, u64::from(wanted.is_empty()));
        }
    }
}

#[test]
fn a_single_node_misses_nothing_of_an_edited_job() {
    let mut world = stop_and_change(SINGLE, "", 30, &[("f", &after(""))]);
    world.pass(40 * SECOND);
    assert_eq!(world.watch.oracle.state.job_named("edited.n1").unwrap().counts().missed_count, 0);
}

#[test]
fn a_new_schedule_cancels_the_catch_up_and_the_incident_stays() {
    for place in [SINGLE, WORKER] {
        for (seconds, edition) in [(10, 1), (10, 2), (30, 1), (30, 2)] {
            let text = section("edited", edition, "").replace("100s", "200s");
            let mut world = stop_and_change(place, "", seconds, &[("f", &text)]);
            world.pass(50 * SECOND);
            assert_eq!(started(&world), "", "{place:?}, {seconds} s, edition {edition}");
            assert_eq!(open_incidents(&world), 1, "{place:?}, {seconds} s, edition {edition}");
        }
    }
}

#[test]
fn a_postponed_one_off_runs_only_at_its_new_time() {
    for place @ (_, at) in [SINGLE, SERVER, WORKER] {
        for seconds in [10, 30] {
            let mut world = world_of(place);
            let now = world.watch.oracle.state.newest_wall().second();
            let due_in = |seconds| {
                section("once", 1, "").replace(
                    "@every 100s",
                    &format!("@at {}", format_utc(now.plus(seconds).wall())),
                )
            };
            reload(&mut world, at, &[("f", &due_in(103))]);
            world.pass(95 * SECOND);
            world.fault(Fault::Agent(at, seconds * SECOND));
            reload(&mut world, at, &[("f", &due_in(200))]);
            world.pass(60 * SECOND);
            assert_eq!(started(&world), "", "{place:?}, {seconds} s");
            assert_eq!(open_incidents(&world), 0, "{place:?}, {seconds} s");
            world.pass(60 * SECOND);
            assert_eq!(started(&world), "once1", "{place:?}, {seconds} s");
        }
    }
}

fn open_incidents(world: &World) -> usize {
    world.watch.oracle.state.jobs().map(|job| job.incidents().open().len()).sum()
}

#[test]
fn the_jobs_of_a_file_with_an_error_go_on_and_those_of_a_node_without_files_do_not() {
    let all = "edited1 gone1 off1 same1";
    let rows: [(&Files<'_>, &str); 3] =
        [(&[("f", BAD)], all), (&[("f", "[a]|retries = 999")], all), (&[], "")];
    for place in [SINGLE, WORKER] {
        for (files, wanted) in rows {
            let mut world = stop_and_change(place, "", 10, files);
            world.pass(30 * SECOND);
            assert_eq!(started(&world), wanted, "{place:?}, {files:?}");
        }
    }
}

#[test]
fn only_changed_jobs_wait_for_a_leader_that_lacks_space() {
    for (place, seconds) in [(SINGLE, 10), (WORKER, 10), (WORKER, 30)] {
        let mut world = stop_and_change(place, "", seconds, &[("f", &after(""))]);
        let servers = 0..place.0.voters;
        for at in servers.clone() {
            world.fault(Fault::Room(at, DiskSpace::Low));
        }
        world.pass(40 * SECOND);
        assert_eq!(started(&world), "same1", "{place:?}, {seconds} s");
        let edited = world.watch.oracle.state.jobs_by_name().next().unwrap();
        assert_eq!(edited.counts().missed_count, 1, "{place:?}, {seconds} s");
        for at in servers {
            world.fault(Fault::Room(at, DiskSpace::Enough));
        }
        world.pass(10 * SECOND);
        assert_eq!(started(&world), "edited2 same1", "{place:?}, {seconds} s");
    }
}

/// A run whose order the former leader may have sent is started at most once, too.
#[test]
fn a_leader_that_fails_while_the_node_returns_changes_nothing_of_that() {
    for seconds in [10, 30] {
        for delay in (0..6).map(|step| step * 4 * MS) {
            let mut world = stop_and_change(WORKER, "", seconds, &[("f", &after(""))]);
            let boot = |world: &World| {
                world.watch.oracle.state.member(world.machines[WORKER.1].id).unwrap().boot
            };
            let former = boot(&world);
            world.pass((seconds - 1) * SECOND);
            world.run_to("its registration", |world| boot(world) != former);
            world.pass(delay);
            let leader = world.leader().expect("there is a leader");
            world.fault(Fault::Agent(leader, 5 * SECOND));
            world.pass(30 * SECOND);
            assert_eq!(started(&world), "edited2 same1", "{seconds} s, {delay} ns");
        }
    }
}
