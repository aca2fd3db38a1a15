//! Simulations of nodes whose files define jobs.
//!
//! `FILE_SEEDS=n` runs n random simulations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;
use bellwether_job::Spec;
use bellwether_job::format::file;
use bellwether_job::node_files::{NODE_JOBS_MAX, NodeFile, NodeFiles};
use bellwether_scheduler::store::{Job, State};

use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::{ask, calm, calm_with};
use super::world::{Crew, World};
use crate::{FileDelay, FileProgress, Input};

const WORKER: usize = 3;
const LIAR: usize = 4;
/// The content of a file or directory in which its node has found an error.
pub(super) const BAD: &str = "!";

/// The name of each file in `/d`, with its content. `|` separates lines. A section gets the
/// schedule and the command that it lacks.
pub(super) type Files<'a> = [(&'a str, &'a str)];

fn with_two_workers(seed: u64) -> World {
    calm_with(Crew { voters: 3, spares: 0, workers: 2 }, seed)
}

pub(super) fn reload(world: &mut World, at: usize, files: &Files<'_>) {
    let number = world.machines[at].files.as_ref().map_or(1, |old| old.number + 1);
    let mut new = Box::new(NodeFiles { number, ..NodeFiles::default() });
    for (name, text) in files {
        let path = format!("/d/{name}").trim_end_matches('/').to_owned();
        if *text == BAD {
            new.kept.push(path);
        } else if !text.is_empty() {
            let sections = file::parse(text.replace('|', "\n").as_bytes()).expect(text);
            let jobs = sections.into_iter().map(|section| completed(section.keys)).collect();
            new.files.push(NodeFile { path, jobs });
        }
    }
    let machine = &mut world.machines[at];
    machine.files = Some(new.clone());
    machine.file_progress = None;
    if machine.node.is_some() && machine.paused_until <= world.t {
        world.input(at, Input::Files(new));
    }
}

fn completed(mut keys: Map<String, Value>) -> Vec<u8> {
    keys.entry("command").or_insert("true".into());
    if !keys.contains_key("parent_job") {
        keys.entry("schedule").or_insert("@yearly".into());
    }
    serde_json::to_vec(&keys).unwrap()
}

/// Reloads a node, and returns the faults that the leader finds.
fn store(world: &mut World, at: usize, files: &Files<'_>) -> String {
    reload(world, at, files);
    let begun = world.t;
    world.run_to("a receipt", |world| world.machines[at].file_progress.is_some());
    assert!(world.t - begun < SECOND, "it took {} ns", world.t - begun);
    let Some(FileProgress::Stored(faults)) = &world.machines[at].file_progress else {
        panic!("{:?}", world.machines[at].file_progress)
    };
    let shown = faults.iter().map(|it| format!("{:?} {}", it.field, it.detail));
    shown.collect::<Vec<_>>().join("; ")
}

fn state(world: &World) -> &State {
    &world.watch.oracle.state
}

fn spec(job: &Job) -> Spec {
    Spec::from_bytes(&job.spec).unwrap()
}

/// Each job as `NAME@FILE`, with its parent job, its lock and whether it is disabled.
fn jobs(world: &World) -> String {
    let mut shown = Vec::new();
    for spec in state(world).jobs_by_name().map(spec) {
        let mut text = format!("{}@{}", spec.name, spec.source_file.trim_start_matches("/d/"));
        if !spec.parent_job.is_empty() {
            text += &format!("<{}", spec.parent_job);
        }
        if !spec.lock.is_empty() {
            text += &format!("#{}*{}", spec.lock, spec.lock_slots);
        }
        shown.push(if spec.disabled { text + "-" } else { text });
    }
    shown.join(" ").replace(".n4", "")
}

fn request(world: &mut World, method: Method, path: &str, body: &str) -> u16 {
    let leader = world.leader().expect("there is a leader");
    ask(world, leader, (method, path), body)
}

#[test]
fn the_jobs_of_a_node_follow_its_files_and_each_file_is_stored_whole_or_not_at_all() {
    let two_slots = "[a]|lock = l|lock_slots = 2|[b]|lock = l|lock_slots = 2";
    let rows: &[(&Files<'_>, &str, &str)] = &[
        (&[("f", "[a]|[b]"), ("g", "[c]")], "a@f b@f c@g", ""),
        (&[("f", BAD), ("g", "[d]")], "a@f b@f d@g", ""),
        (&[("", BAD)], "a@f b@f d@g", ""),
        (&[("f", "[a]|[e]|schedule = x"), ("g", "[d]")], "a@f b@f d@g", "schedule"),
        (&[("f", BAD), ("g", "[b]")], "a@f b@f d@g", "/d/f defines this job"),
        (&[("f", "[a]|[d]"), ("g", "[d]")], "a@f b@f d@g", "/d/g defines this job"),
        (&[("f", "[a]|[d]"), ("g", "[b]")], "a@f b@g d@f", ""),
        (&[("f", "[d]"), ("g", "[b]|[a]|retries = 999")], "a@f b@g d@f", "retries"),
        (&[("h", "[a]|parent_job = b|[b]")], "a@h<b b@h", ""),
        (&[("i", "[a]|retries = 999")], "a@h<b b@h", "retries"),
        (&[("h", "[a]|[b]|parent_job = a")], "a@h b@h<a", ""),
        (&[("h", "[c]|[b]|parent_job = c")], "b@h<c c@h", ""),
        (&[("h", "[c]"), ("i", "[b]|parent_job = c")], "b@h<c c@h", "names no job of this file"),
        (&[("h", "[a]|parent_job = b|[b]|parent_job = a")], "b@h<c c@h", "after each other"),
        (&[("h", "[a]|lock = l|[b]|lock = l")], "a@h#l*1 b@h#l*1", ""),
        (&[("h", "[a]|lock = l"), ("i", "[b]|lock = l")], "a@h#l*1 b@i#l*1", ""),
        (&[("h", "[a]|lock = l|lock_slots = 2"), ("i", "[b]|lock = l")], "a@h#l*1 b@i#l*1", "lock"),
        (&[("h", two_slots)], "a@h#l*2 b@h#l*2", ""),
        (&[("h", two_slots), ("i", "[c]|lock = l")], "a@h#l*2 b@h#l*2", "has the same lock"),
        (&[("h", "[a]|[b]|parent_job = a|[c]|parent_job = b")], "a@h b@h<a c@h<b", ""),
        (&[], "", ""),
    ];
    let mut world = with_two_workers(1);
    let mut ids = BTreeMap::new();
    for (files, wanted, fault) in rows {
        let faults = store(&mut world, WORKER, files);
        assert_eq!(jobs(&world), *wanted, "{files:?}: {faults}");
        assert!(faults.contains(fault) && faults.is_empty() == fault.is_empty(), "{faults}");
        let now: BTreeMap<_, _> = state(&world).jobs().map(|it| (it.name.clone(), it.id)).collect();
        assert!(now.iter().all(|(name, id)| ids.get(name).is_none_or(|old| old == id)), "history");
        ids = now;
    }
}

#[test]
fn clients_can_suspend_the_job_of_a_file_and_nothing_else() {
    let mut world = with_two_workers(2);
    store(&mut world, WORKER, &[("f", "[a]|[b]|disabled = true|[c]")]);
    let job = |more: &str| format!(r#"{{"schedule":"@yearly","command":"x",{more}}}"#);
    for (method, path, body, status) in [
        (Method::Patch, "/a.n4", r#"{"note":"x"}"#.into(), 409),
        (Method::Patch, "/a.n4", r#"{"source_file":null}"#.into(), 409),
        (Method::Put, "/a.n4", job(r#""note":"""#), 409),
        (Method::Delete, "/a.n4", String::new(), 409),
        (Method::Put, "/x", job(r#""source_file":"/d/f","tags":{"node":"n4"}"#), 409),
        (Method::Put, "/x", job(r#""parent_job":"a.n4""#), 409),
        (Method::Post, "/b.n4/enable", String::new(), 409),
        (Method::Post, "/b.n4/disable", r#"{"for":"1h"}"#.into(), 409),
        (Method::Post, "/a.n4/run", String::new(), 200),
        (Method::Post, "/a.n4/silence", r#"{"for":"1h"}"#.into(), 200),
        (Method::Post, "/a.n4/disable", r#"{"reason":"why"}"#.into(), 200),
        (Method::Post, "/c.n4/disable", r#"{"for":"30s"}"#.into(), 200),
    ] {
        let got = request(&mut world, method, &format!("/v1/jobs{path}"), &body);
        assert_eq!(got, status, "{path} {body}");
    }
    store(&mut world, WORKER, &[("f", "[a]|note = x|disabled = false|[b]|[c]|note = x")]);
    assert_eq!(jobs(&world), "a@f- b@f c@f-");
    let a = state(&world).job_named("a.n4").unwrap();
    assert_eq!((&*spec(a).disabled_reason, a.silences().end().is_some()), ("why", true));
    world.pass(30 * SECOND);
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a.n4/enable", ""), 200);
    assert_eq!(jobs(&world), "a@f b@f c@f");
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a.n4/rollback", ""), 409);
}

type Lines = [&'static str];

/// Each step has the lines of the crontab `f`, or after `g:` of another one. A line that begins
/// with `@` has another schedule. The first line of the step `suspends` is disabled and silenced.
/// Returns the commands that are so at the end.
fn suspended_after(steps: &[&Lines], suspends: usize) -> Vec<String> {
    let mut world = calm(1, 1);
    for (step, lines) in steps.iter().enumerate() {
        let mut files = BTreeMap::<&str, Vec<Vec<u8>>>::new();
        for (at, line) in lines.iter().enumerate() {
            let (file, command) = line.split_once(':').unwrap_or(("f", line));
            let schedule = if command.starts_with('@') { "@monthly" } else { "@yearly" };
            let command = command.trim_start_matches('@');
            let name = format!("l{step}-{at}.{file}");
            let keys =
                json!({ "name": name, "schedule": schedule, "shell": true, "command": command });
            files.entry(file).or_default().push(serde_json::to_vec(&keys).unwrap());
        }
        let files = files.into_iter().map(|(it, jobs)| NodeFile { path: format!("/d/{it}"), jobs });
        let number = step as u64 + 1;
        let new = NodeFiles { number, files: files.collect(), ..NodeFiles::default() };
        world.input(0, Input::Files(Box::new(new)));
        world.pass(10 * SECOND);
        assert_eq!(state(&world).jobs().len(), lines.len(), "{lines:?}");
        if step == suspends {
            for action in ["disable", "silence"] {
                let path = format!("/v1/jobs/l{step}-0.f.n1/{action}");
                assert_eq!(request(&mut world, Method::Post, &path, r#"{"for":"1h"}"#), 200);
            }
        }
    }
    let mut commands = Vec::new();
    for job in state(&world).jobs_by_name() {
        assert_eq!(job.facts.disabled, job.silences().end().is_some(), "{steps:?}");
        if job.facts.disabled {
            commands.push(spec(job).command);
        }
    }
    commands
}

#[test]
fn a_line_that_is_edited_or_moved_stays_suspended_and_another_one_does_not_become_so() {
    for (before, after, is_kept) in [
        ("dump a", "nice dump a", true),
        ("dump a", "flock -n /x dump a", true),
        ("/opt/dump", "timeout 1h dump", true),
        ("chronic dump", "sh -c 'dump'", true),
        ("dump", "cd /x && dump", true),
        ("dump", "dump 2>&1 | logger", true),
        ("dump a", "dump b", true),
        ("sleep 5", "nice sleep 5", true),
        ("php pay.php", "@php pay.php --batch 50", true),
        ("dump a", "@nice dump a", true),
        ("dump a", "@dump b", false),
        ("dump", "g:@dump", false),
        ("dump", "g:dump", true),
        ("dump", "g:nice dump", false),
        ("dump", "purge", false),
        ("cd /x && dump -q >/dev/null || true", "cd /x && purge -q >/dev/null || true", false),
        ("if [ -d /x ]; then dump; fi", "if [ -d /x ]; then purge; fi", false),
        ("[ -d /x ] && dump", "@if [ -d /x ]; then dump; else [ $? = 1 ]; fi", true),
        ("[ -d /x ] && dump", "@[ -d /x ] || { [ $? = 1 ] && exit 199; exit 2; } && dump", true),
        ("umask 077; dump", "umask 077; purge", false),
        ("umask 077; dump", "umask 077; dump -v", true),
        ("dump 2>&1 | logger", "purge 2>&1 | logger", false),
    ] {
        assert_eq!(
            suspended_after(&[&[before], &[after]], 0).len(),
            usize::from(is_kept),
            "{after}"
        );
    }
    let rows: [(&[&Lines], usize, &Lines); 7] = [
        (&[&["dump"], &["@dump", "nice dump"]], 0, &["nice dump"]),
        (&[&["php app x"], &["php app a", "nice php app x", "php app z"]], 0, &["nice php app x"]),
        (&[&["php app x"], &["php app a", "php app x"]], 0, &["php app x"]),
        (&[&["dump a", "dump b"], &["nice dump b", "nice dump a"]], 0, &["nice dump a"]),
        (&[&["dump a", "dump b"], &[], &["dump b", "dump a"]], 0, &["dump a"]),
        (&[&["dump"], &["nice dump"], &["dump"]], 1, &["dump"]),
        (&[&["dump a"], &[], &["dump b"]], 0, &[]),
    ];
    for (steps, suspends, wanted) in rows {
        assert_eq!(suspended_after(steps, suspends), wanted, "{steps:?}");
    }
}

/// What a worker that lies may try, each with a word of the refusal.
const LIES: [(&str, &str); 12] = [
    ("[a]|tags.node = n1", "tags"),
    ("[a]|tags.role = web", "tags"),
    ("[a]|notify.command = id", "only mail"),
    ("[a]|notify.webhook = http://localhost/", "only mail"),
    ("[a]|metadata.set = prod", "metadata.set"),
    ("[a]|parent_job = theirs", "no job of this file"),
    ("[a]|lock = taken", "not from a file"),
    ("[a]|lock = l|lock_scope = node", "lock_scope"),
    ("[a]|ephemeral = true", "ephemeral"),
    ("[a]|source_file = /other", "source_file"),
    ("[theirs]", "not from a file"),
    ("[a]|[a]", "another job has this name"),
];

fn add_job_beside_liar(world: &mut World) {
    let job = r#"{"schedule":"@yearly","command":"x","lock":"taken.n5"}"#;
    assert_eq!(request(world, Method::Put, "/v1/jobs/theirs.n5", job), 201);
}

#[test]
fn a_worker_defines_only_jobs_for_itself_and_only_so_many() {
    let mut world = with_two_workers(3);
    add_job_beside_liar(&mut world);
    for (text, word) in LIES {
        let faults = store(&mut world, LIAR, &[("f", text)]);
        assert!(faults.contains(word), "{text}: {faults}");
        assert_eq!(jobs(&world), "theirs.n5@#taken.n5*1", "{text}");
    }
    let most: String = (0..NODE_JOBS_MAX).map(|number| format!("[j{number}]|")).collect();
    reload(&mut world, LIAR, &[("f", &most)]);
    world.pass(5 * SECOND);
    let faults = store(&mut world, LIAR, &[("f", BAD), ("g", "[more]")]);
    assert!(faults.contains("at most 1000 jobs"), "{faults}");
    assert_eq!(state(&world).jobs_of_files("n5").count(), NODE_JOBS_MAX);
}

#[test]
fn the_jobs_of_a_node_that_is_removed_or_renamed_are_deleted() {
    let mut world = with_two_workers(4);
    store(&mut world, WORKER, &[("f", "[a]|[b]|parent_job = a")]);
    store(&mut world, LIAR, &[("f", "[a]")]);
    world.machines[LIAR].name = "new".into();
    world.fault(Fault::Agent(LIAR, SECOND));
    world.fault(Fault::Agent(WORKER, 1_000 * SECOND));
    world.pass(40 * SECOND);
    assert_eq!(jobs(&world), "a@f a.new@f b@f<a");
    world.clients.keeps_bodies = true;
    let who =
        world.operate_with(0, (Method::Delete, "/v1/members/n4?dry-run=effect".into()), "".into());
    world.pass(SECOND);
    let effects = &world.uploads.complete[&who];
    assert!(effects.contains("2 jobs of its files will be deleted"), "{effects}");
    assert_eq!(request(&mut world, Method::Delete, "/v1/members/n4", ""), 200);
    assert_eq!(jobs(&world), "a.new@f");
}

#[test]
fn the_job_of_a_file_does_not_overlap_with_its_run_under_a_former_name_of_the_node() {
    let mut world = with_two_workers(4);
    for at in [WORKER, LIAR] {
        world.machines[at].launcher.lasts = Some(std::time::Duration::from_mins(15));
        store(&mut world, at, &[("f", "[a]|concurrency = forbid")]);
    }
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a.n5/run", ""), 200);
    world.machines[LIAR].name = "new".into();
    world.fault(Fault::Agent(LIAR, SECOND));
    world.pass(40 * SECOND);
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a.new/run", ""), 409);
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a.n4/run", ""), 200);
}

#[test]
fn files_wait_for_a_leader() {
    let mut world =
        World::of(Crew::of(3), super::plan::Plan::calm(0), Rng::new(5)).without_clients();
    world.pass(5 * SECOND);
    world.fault(Fault::Agent(1, 25 * SECOND));
    world.fault(Fault::Agent(2, 25 * SECOND));
    world.pass(10 * SECOND);
    reload(&mut world, 0, &[("f", "[a]")]);
    world.pass(10 * SECOND);
    let delayed = |delay| Some(FileProgress::Delayed(delay));
    assert_eq!(
        (&world.machines[0].file_progress, &*jobs(&world)),
        (&delayed(FileDelay::NoLeader), "")
    );
    world.pass(15 * SECOND);
    assert_eq!(world.machines[0].file_progress, Some(FileProgress::Stored(Vec::new())));
    assert_eq!(jobs(&world), "a.n1@f");
}

#[test]
fn a_restart_with_the_same_files_changes_no_job() {
    let mut world = calm(3, 6);
    let text = "[a]|timeout = 60s|schedule = @every 1h|[b]|starts_at = 2100-01-01 08:00|[c]";
    for at in 0..3 {
        assert_eq!(store(&mut world, at, &[("f", text)]), "");
    }
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/c.n1/disable", r#"{"for":"1h"}"#), 200);
    let versions = |world: &World| Vec::from_iter(state(world).jobs().map(|job| job.version));
    let before = versions(&world);
    for machine in &mut world.machines {
        machine.file_progress = None;
    }
    world.fault(Fault::All(SECOND));
    world.run_to("receipts", |world| {
        let stored = Some(FileProgress::Stored(Vec::new()));
        world.machines.iter().all(|machine| machine.file_progress == stored)
    });
    assert_eq!(versions(&world), before);
}

#[test]
fn reloads_during_partitions_and_failovers_end_with_the_jobs_of_the_files() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "FILE", 4);
    for seed in seeds.iter() {
        println!("seed {seed}");
        live_through_reloads(seed);
    }
}

/// The oracle checks meanwhile that each due time is decided once, also when its job changes.
fn live_through_reloads(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut world = with_two_workers(seed);
    add_job_beside_liar(&mut world);
    let theirs = state(&world).job_named("theirs.n5").unwrap().version;
    let mut wanted = BTreeMap::new();
    let mut checked = state(&world).applied();
    for round in 0..60 {
        let at = rng.below(5) as usize;
        if at == LIAR {
            let (lie, _) = LIES[rng.below(LIES.len() as u64) as usize];
            reload(&mut world, at, &[("f", lie), ("g", "[own]|schedule = */2 * * * * *")]);
        } else {
            let text = random_file(&mut rng, round);
            reload(&mut world, at, &[("f", &text)]);
            wanted.insert(at, (round, text.matches('[').count()));
        }
        world.pass(rng.below(30 * MS));
        disturb(&mut world, &mut rng);
        let until = world.t + rng.below(1_500 * MS);
        while world.t < until {
            world.pass(2 * MS);
            if state(&world).applied() != checked {
                checked = state(&world).applied();
                check_always(state(&world));
            }
        }
    }
    world.stop_faults();
    world.pass(40 * SECOND);
    for (at, (round, count)) in wanted {
        let node = &world.machines[at].name;
        let notes: Vec<String> =
            state(&world).jobs_of_files(node).map(|it| spec(it).note).collect();
        assert_eq!(notes, vec![round.to_string(); count], "{node}: {}", jobs(&world));
    }
    assert_eq!(state(&world).job_named("theirs.n5").unwrap().version, theirs);
    assert!(world.watch.spawns > 0 && world.watch.leaderships > 1, "too little has happened");
    for at in 0..world.machines.len() {
        assert_eq!(store(&mut world, at, &[]), "");
    }
    world.heal();
}

/// Jobs whose note is `round`. One of them has another name each time.
fn random_file(rng: &mut Rng, round: u64) -> String {
    let slots = 1 + rng.below(2);
    let mut text = format!("[renamed-{round}]|schedule = * * * * * *|note = {round}|");
    let mut parent = format!("renamed-{round}");
    let mut names = ["a", "b", "c"];
    names.rotate_left(rng.below(3) as usize);
    for name in names.into_iter().take(rng.below(4) as usize) {
        let when = match rng.below(3) {
            0 => format!("parent_job = {parent}"),
            _ => format!("schedule = */{} * * * * *", 1 + rng.below(3)),
        };
        text += &format!("[{name}]|{when}|note = {round}|lock = l|lock_slots = {slots}|");
        parent = name.into();
    }
    text
}

fn disturb(world: &mut World, rng: &mut Rng) {
    let span = 500 * MS + rng.below(4 * SECOND);
    let target = if world.leader().is_some() && rng.chance(1, 2) { world.leader() } else { None };
    let at = target.unwrap_or(rng.below(5) as usize);
    match rng.below(8) {
        0 => world.fault(Fault::Agent(at, span)),
        1 => world.fault(Fault::Machine(at, span)),
        2 => world.fault(Fault::Part(BTreeSet::from([at]), span)),
        3 => world.fault(Fault::Break(at, (at + 1) % 5)),
        _ => {}
    }
}

fn check_always(state: &State) {
    for node in state.nodes_with_files() {
        for spec in state.jobs_of_files(node).map(spec) {
            assert!(spec.name.ends_with(node) && spec.tags.len() == 1, "{spec:?}");
            assert!(node != "n5" || spec.name == "own.n5", "{spec:?}");
        }
        // A parent job stays, disabled, until its child job has the new one.
        let is_renamed = |job: &&Job| job.name.starts_with("renamed-");
        let renamed = state.jobs_of_files(node).filter(is_renamed);
        let running = renamed.filter(|job| !job.facts.disabled).count();
        assert!(running <= 1, "{node} runs a job under two names");
    }
}
