//! The past that the state keeps: former schedules, deleted jobs, interruptions, the audit trail.

use super::*;
use crate::store::interruptions::INTERRUPTIONS_MAX;
use crate::store::jobs::{REVISIONS_MAX, revisions};

/// A state in which all servers can read the past. The next record has index 4.
fn world(schema: u16) -> World {
    let mut world = World::default();
    for line in ["vote 1", &format!("node 1 a schema={schema}"), "lead 1"] {
        world.line(line);
    }
    world
}

#[track_caller]
fn run(world: &mut World, lines: &[&str]) {
    for line in lines {
        world.line(line);
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{line}");
    }
}

/// The revisions of a job: the second in which each ended, the schedule, and the state.
fn revisions(world: &World, id: u64) -> String {
    let job = world.state.job_or_deleted(JobId(id)).expect("it is kept");
    let shown = job.revisions().iter().map(|revision| {
        let Revision { until, actor, deleted, disabled, timing, .. } = revision;
        let disabled = if *disabled { " off" } else { "" };
        let deleted = if *deleted { " deleted" } else { "" };
        format!("{}{disabled} until {}{deleted} by {actor}", timing.schedule, until.second().0)
    });
    shown.collect::<Vec<_>>().join(", ")
}

#[test]
fn a_change_of_schedule_or_state_adds_a_revision() {
    let mut world = world(SCHEMA);
    run(&mut world, &["put a", "put a every=hour", "put a every=hour keep=3"]);
    assert_eq!(revisions(&world, 4), "minute until 105 by test");
    run(&mut world, &["put a every=hour off", "put a every=day", "clear 4", "delete 4"]);
    assert_eq!(
        revisions(&world, 4),
        "minute until 105 by test, hour until 107 by test, hour off until 108 by test, \
         day until 110 deleted by test"
    );
}

#[test]
fn the_note_of_a_disabled_job_is_kept() {
    let spec = |text: &str| format!(r#"{{"name":"a","disabled":true,"note":"{text}"}}"#);
    for (takes_note, text, wanted) in [
        (true, "migration", "migration".to_owned()),
        (false, "migration", String::new()),
        (true, &"é".repeat(200), "é".repeat(128)),
    ] {
        assert_eq!(revisions::note_of(spec(text).as_bytes(), takes_note), wanted);
    }
    assert_eq!(revisions::note_of(b"{\"note\":7", true), "");
}

#[test]
fn only_the_newest_revisions_are_kept() {
    let mut world = world(SCHEMA);
    world.line("put a");
    for number in 0..=REVISIONS_MAX {
        world.line(&format!("put a every={number}"));
    }
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
    let job = world.state.job(JobId(4)).unwrap();
    assert_eq!(job.revisions().len(), REVISIONS_MAX);
    assert_eq!(job.revisions()[0].timing.schedule, "0");
}

#[test]
fn a_deleted_job_keeps_its_last_runs_until_too_many_are_deleted() {
    let mut world = world(SCHEMA);
    run(&mut world, &["put a", "claim 4 hand", "end 5.1 failed", "put b", "claim 7 hand"]);
    run(&mut world, &["delete 4", "delete 7"]);
    assert_eq!(world.line("show 4"), "deleted, 0/1/0, Failed, 5: 1 failed");
    for _ in 0..DELETED_MAX - 2 {
        let id = world.state.applied().0 + 1;
        world.line("put c");
        world.line(&format!("delete {id}"));
    }
    assert_eq!(world.state.deleted_jobs().len(), DELETED_MAX);
    run(&mut world, &["put c"]);
    let id = world.state.applied();
    run(&mut world, &[&format!("delete {id}")]);
    assert_eq!(world.line("show 4"), "gone");
    assert_eq!(world.line("show 7"), "deleted, 0/0/0, Untriggered, 8: 1 open");
    run(&mut world, &["put c"]);
    let id = world.state.applied();
    run(&mut world, &[&format!("delete {id}")]);
    assert_eq!(world.line("show 7"), "deleted, 0/0/0, Untriggered, 8: 1 open", "it still runs");
    run(&mut world, &["end 8.1 failed"]);
    assert_eq!(world.line("show 7"), "gone");
}

/// The interruptions: from and until in seconds, and the reason.
fn interruptions(world: &World) -> String {
    let shown = world.state.interruptions().map(|Interruption { from, until, cause }| {
        format!("{}-{} {cause:?}", from.second().0, until.second().0)
    });
    shown.collect::<Vec<_>>().join(", ")
}

#[test]
fn what_interrupts_the_schedule_is_kept() {
    let mut world = world(SCHEMA);
    run(&mut world, &["lead 1", "pause", "pause", "put a", "unpause", "unpause"]);
    assert_eq!(
        interruptions(&world),
        "102-103 NoLeader(NodeId(1)), 103-104 NoLeader(NodeId(1)), 105-108 Deferral(\"why\")"
    );
    let at = |second| Second(second).wall();
    for (from, until) in [(500, 600), (600, 600)] {
        let cause = InterruptionCause::DiskFull;
        let record = Interruption { from: at(from), until: at(until), cause };
        assert_eq!(world.apply(Record::Interruption(record)), StateChange::Noted);
    }
    assert!(interruptions(&world).ends_with("500-600 DiskFull"), "a moment does not count");
    for _ in 0..INTERRUPTIONS_MAX {
        let record =
            Interruption { from: at(1), until: at(9), cause: InterruptionCause::ClockJump };
        world.apply(Record::Interruption(record));
    }
    assert!(load(&chunks(&world.state)).unwrap() == world.state);
    assert_eq!(world.state.interruptions().len(), INTERRUPTIONS_MAX);
    assert!(interruptions(&world).starts_with("1-9 ClockJump"));
}

#[test]
fn the_audit_trail_has_what_somebody_asked_for() {
    let mut world = world(SCHEMA);
    run(
        &mut world,
        &[
            "put a",
            "put a off",
            "put a",
            "put a keep=3",
            "claim 4 due=500",
            "claim 4 hand",
            "kill 9.1",
            "end 8.1 failed",
            "clear 4",
            "delete 77",
            "delete 4",
            "pause",
            "unpause",
            "node 2 b",
            "drain 2",
            "drain 2 no",
            "remove 2",
            "vote 1,3",
        ],
    );
    let shown = world.state.audit().map(|entry| {
        let AuditEntry { index, action, subject, .. } = entry;
        format!("{index} {} {subject}", action.name())
    });
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [
            "4 create a",
            "5 disable a",
            "6 enable a",
            "7 change a",
            "9 run a",
            "10 kill a/9-a-1",
            "12 clear_history a",
            "14 delete a",
            "15 pause why",
            "16 unpause ",
            "17 join b",
            "18 drain b",
            "19 undrain b",
            "20 remove_node b",
            "21 change_voters a, node 3",
        ]
    );
    let first = world.state.audit().next().unwrap();
    assert_eq!((first.wall.second(), &*first.actor), (Second(104), "test"));
}

#[test]
fn runs_do_not_displace_changes_unless_an_older_server_would_disagree() {
    for (schema, first, counts) in [(SCHEMA, 4, (1, AUDIT_MAX as u64 + 1)), (5, 7, (0, 0))] {
        let mut world = world(schema);
        run(&mut world, &["put a keep=1"]);
        for _ in 0..=AUDIT_MAX {
            let group = world.state.applied().0 + 1;
            for line in ["claim 4 hand", &format!("end {group}.1 succeeded")] {
                let record = world.record(&line.split(' ').collect::<Vec<_>>());
                let index = world.state.applying();
                let actor = "test".into();
                world.state.apply(Entry { index, epoch: Epoch(1), wall: Wall(0), actor, record });
            }
        }
        world.state.check();
        assert_eq!(world.state.audit().len(), AUDIT_MAX + counts.0 as usize);
        assert_eq!(world.state.audit().next().unwrap().index, Index(first));
        assert_eq!(world.state.audit_counts(), AuditCounts { changes: counts.0, runs: counts.1 });
        assert!(load(&chunks(&world.state)).unwrap() == world.state);
    }
}

#[test]
fn a_restore_has_an_entry_for_each_job_that_it_changes() {
    for (schema, wanted) in [(SCHEMA, "4 disable b <>, 5 create d >, 6 delete c <"), (5, "")] {
        let mut world = world(schema);
        let parts = ["part put a", "part put b off", "part put d", "restore 3 replace"];
        run(&mut world, &[&["put a", "put b", "put c"], &parts[..]].concat());
        let shown = world.state.take_audit_events().into_iter().map(|event| {
            let AuditEvent { number, entry, before, after, .. } = event;
            let before = before.map_or("", |_| "<");
            let after = after.map_or("", |_| ">");
            format!("{number} {} {} {before}{after}", entry.action.name(), entry.subject)
        });
        assert_eq!(shown.collect::<Vec<_>>().join(", "), wanted);
        assert!(load(&chunks(&world.state)).unwrap() == world.state);
    }
}

#[test]
fn an_older_server_has_the_same_state() {
    let mut world = world(3);
    run(&mut world, &["put a", "put a off", "pause", "unpause", "put b", "delete 8", "lead 1"]);
    let all = entries(&world.state).concat();
    assert!(world.state.audit().len() == 0 && world.state.interruptions().len() == 0);
    assert_eq!((revisions(&world, 4), world.line("show 8")), (String::new(), "gone".into()));
    let tags = [snapshot::REVISIONS, snapshot::AUDIT, snapshot::INTERRUPTION];
    let first = entries(&world.state).iter().any(|entry| tags.contains(&entry[0]));
    assert!(!first && !all.is_empty(), "the snapshot has nothing that schema 3 does not know");
}

#[test]
fn a_past_that_contradicts_itself_is_refused() {
    let mut world = world(SCHEMA);
    run(&mut world, &["put a", "put a off", "put b", "delete 6", "pause", "unpause"]);
    let good = entries(&world.state);
    let at = |tag: u8| good.iter().position(|entry| entry[0] == tag).expect("there is one");
    for tag in [snapshot::REVISIONS, snapshot::AUDIT_COUNTS] {
        let mut twice = good.clone();
        twice.insert(at(tag), good[at(tag)].clone());
        assert!(load(&twice).is_err(), "two entries with the tag {tag}");
    }
    let mut late = good.clone();
    let interruption = late.remove(at(snapshot::INTERRUPTION));
    late.push(interruption);
    assert!(load(&late).is_err(), "an interruption after the jobs");
}
