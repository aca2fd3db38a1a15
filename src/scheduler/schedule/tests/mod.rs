//! Tests of the scheduler's decisions: tables of single cases, and random sequences in which every
//! due time must be decided exactly once.

mod backlog;
mod deadlines;
mod waits;

use std::assert_matches;

use bellwether_base::ident::{Boot, Epoch, NodeId, StoreId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;
use bellwether_cron::Zone;
use bellwether_job::Concurrency;

use super::undecided::newest_up_to;
use super::*;
use crate::store::{
    Claim, Entry, Facts, FireTrigger, Inputs, JobPut, Member, MemberState, Operation, Overlap,
    SetBack, StateChange,
};

/// 2026-06-01T00:00:00Z. The tests give times in seconds after this one.
const BEGIN: i64 = 1_780_272_000;

/// All nodes are reachable.
const ALL: NodeReach<'_> = &|_| true;

struct Utc;

impl Zones for Utc {
    fn zone(&self, name: &str) -> Option<Zone> {
        (name == "UTC").then(Zone::utc)
    }
}

fn at(second: i64) -> Now {
    let wall = Second(BEGIN + second).wall();
    Now { mono: Mono(1_000_000_000 * second.unsigned_abs()), wall }
}

fn spec(schedule: &str) -> Spec {
    Spec {
        name: "job".into(),
        schedule: schedule.into(),
        timezone: "UTC".into(),
        command: "true".into(),
        ..Spec::default()
    }
}

/// A leader with its state and its scheduler.
#[derive(Default)]
struct Office {
    state: State,
    unapplied: Unapplied,
    scheduler: Scheduler,
    /// The unreachable nodes.
    away: BTreeSet<NodeId>,
    /// How many runs may be claimed in one poll; `None` if there is no limit.
    room: Option<usize>,
}

impl Office {
    fn new() -> Self {
        let mut leader = Self::default();
        leader.register(1);
        leader
    }

    fn register(&mut self, number: u32) {
        let member = Member {
            id: NodeId::new(number).unwrap(),
            store: StoreId(1),
            boot: Boot(1),
            name: format!("n{number}"),
            address: String::new(),
            server: true,
            work: true,
            tags: vec![("role".into(), "web".into())],
            version: "1.0".into(),
            schema: crate::store::SCHEMA,
            refused: None,
            state: MemberState::Registered,
        };
        self.apply(Record::Node(member), at(0));
    }

    /// Appends a record without applying it.
    fn append(&mut self, record: Record, now: Now) {
        let index = Index(self.state.applied().0 + self.unapplied.len() as u64 + 1);
        let epoch = Epoch(1);
        let wall = now.wall;
        let actor = "test".to_owned();
        self.unapplied.push(Entry { index, epoch, wall, actor, record }, &self.state);
    }

    fn apply(&mut self, record: Record, now: Now) -> StateChange {
        self.append(record, now);
        self.apply_next()
    }

    fn apply_next(&mut self) -> StateChange {
        let entry = self.unapplied.pop(Index(u64::MAX), &self.state).expect("no record to apply");
        let change = self.state.apply(entry);
        self.scheduler.run_ended(&self.state);
        match change {
            StateChange::Paused => self.scheduler.arm_all(&self.state),
            StateChange::Claimed(job, _)
            | StateChange::Skipped(job)
            | StateChange::Void(Some(job))
                if !self.unapplied.changes(job, &self.state) =>
            {
                self.scheduler.arm(&self.state, job);
            }
            _ => {}
        }
        change
    }

    /// Stores `spec`. Its due times are decided up to `mark`, and `@every` counts from 0.
    fn put(&mut self, spec: &Spec, mark: i64) -> JobId {
        let id = self.store(spec, mark);
        self.scheduler.job_put(&self.state, id, &Utc);
        id
    }

    /// Like [`Office::put`], but without calling the scheduler.
    fn store(&mut self, spec: &Spec, mark: i64) -> JobId {
        let put = JobPut {
            name: spec.name.clone(),
            spec: spec.to_bytes(),
            timing: timing(spec),
            facts: Facts {
                disabled: spec.disabled,
                overlap: match spec.concurrency {
                    Concurrency::Forbid => Overlap::Forbid,
                    _ => Overlap::Allow,
                },
                per_node: true,
                keep: 0,
                ..Facts::default()
            },
            mark: Some(Second(BEGIN + mark)),
            anchor: Some(Second(BEGIN)),
        };
        let StateChange::JobPut(id) = self.apply(Record::JobPut(put), at(mark)) else { panic!() };
        id
    }

    /// The record that lets the `@every` intervals of a job begin at this second.
    fn anchored(&self, id: JobId, anchor: i64) -> Record {
        let job = self.state.job(id).unwrap();
        Record::JobPut(JobPut {
            name: job.name.to_string(),
            spec: job.spec.to_vec(),
            timing: (*job.timing).clone(),
            facts: job.facts,
            mark: None,
            anchor: Some(Second(BEGIN + anchor)),
        })
    }

    fn lead(&mut self, now: i64) {
        self.scheduler.become_leader(&self.state, &Utc, at(now));
    }

    /// Returns the decisions about due jobs while all nodes are reachable.
    fn poll(&mut self, now: i64) -> Vec<Record> {
        self.scheduler.poll(&self.state, &self.unapplied, ALL, None, at(now))
    }

    /// Polls once, applies the records, and returns them as text: `c` is a claim, `u` a claim to
    /// catch up, `s` a skip, `n` a skip because no node may run the job, and `a` a skip because all
    /// nodes are unreachable, and `l` a skip because the start deadline has passed.
    fn fire(&mut self, now: i64) -> String {
        let mut decisions = Vec::new();
        let away = self.away.clone();
        let is_reachable = |node| !away.contains(&node);
        for record in
            self.scheduler.poll(&self.state, &self.unapplied, &is_reachable, self.room, at(now))
        {
            decisions.push(show(&record));
            self.append(record, at(now));
        }
        while !self.unapplied.is_empty() {
            let change = self.apply_next();
            assert!(!matches!(change, StateChange::Void(_)), "{decisions:?} changed nothing");
        }
        decisions.join(" ")
    }
}

fn show(record: &Record) -> String {
    let relative = |second: Second| second.0 - BEGIN;
    match record {
        Record::Claim(claim) => {
            let kind = if claim.trigger == FireTrigger::Schedule { 'c' } else { 'u' };
            format!("{kind}{}", relative(claim.due.unwrap()))
        }
        Record::Skip(skip) => {
            let kind = match skip.reason {
                SkipReason::NoNode => 'n',
                SkipReason::Unreachable => 'a',
                SkipReason::DeadlinePassed => 'l',
                _ => 's',
            };
            let more = if skip.more { "+" } else { "" };
            let first = relative(skip.first);
            let until = relative(skip.until);
            format!("{kind}{first}-{until}({}{more})", skip.count)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn during_a_pause_only_earlier_due_times_are_decided() {
    let mut leader = Office::new();
    leader.put(&spec("* * * * * *"), 0);
    leader.lead(0);
    assert_eq!(leader.fire(1), "c1");
    leader.apply(Record::Operation(Operation::Pause(String::new())), at(3));
    assert_eq!(leader.scheduler.next_alarm(), Some(Second(BEGIN + 2)));
    assert_eq!(leader.fire(5), "c2 c3");
    assert_eq!(leader.scheduler.next_alarm(), None);
    leader.lead(30);
    assert_eq!((leader.fire(31), leader.scheduler.next_alarm()), (String::new(), None));
    leader.apply(Record::Operation(Operation::Unpause), at(40));
    assert_eq!(leader.scheduler.next_alarm(), Some(Second(BEGIN + 41)));
    assert_eq!(leader.fire(40), "");
    assert_eq!(leader.fire(41), "c41");
}

#[test]
fn decisions_depend_on_the_policy_the_window_and_the_deadline() {
    let latest = |schedule: &str| spec(schedule);
    let with = |schedule: &str, change: &dyn Fn(&mut Spec)| {
        let mut made = spec(schedule);
        change(&mut made);
        made
    };
    let seconds = Duration::from_secs;
    let skip = |deadline: u64| {
        move |spec: &mut Spec| {
            (spec.catchup, spec.start_deadline) = (Catchup::Skip, seconds(deadline));
        }
    };
    let all = |max: u64, window: Option<u64>| {
        move |spec: &mut Spec| {
            (spec.catchup, spec.catchup_max) = (Catchup::All, max);
            spec.catchup_window = window.map(seconds);
        }
    };
    let wall = |second: i64| Some(Second(BEGIN + second).wall());
    let every = "@every 10s";
    let hour = 3_600;
    // The job, the start of the leader's term, the current time, and the decision. Due times are
    // decided up to 0.
    for (spec, live, now, decisions) in [
        (latest(every), 0, 9, ""),
        (latest(every), 0, 10, "c10"),
        (latest(every), 10, 10, "c10"),
        (latest(every), 11, 11, "u10"),
        // If there was a leader all the time, all due times with a short delay are claimed.
        (latest("@every 3s"), 0, 10, "c3 c6 c9"),
        // After a longer delay, the leader has stalled, and they are overdue.
        (latest(every), 0, 25, "s10-10(1) u20"),
        // After an outage, the latest due time is claimed, and one skip covers the others.
        (latest(every), 95, 95, "s10-80(8) u90"),
        (with(every, &skip(60)), 95, 95, "s10-80(8) u90"),
        (with(every, &skip(5)), 95, 95, "s10-80(8) u90"),
        (with(every, &skip(4)), 95, 95, "s10-90(9)"),
        (with(every, &all(100, None)), 95, 95, "u10 u20 u30 u40 u50 u60 u70 u80 u90"),
        (with(every, &all(3, None)), 95, 95, "s10-60(6) u70 u80 u90"),
        (with(every, &all(100, Some(25))), 95, 95, "s10-60(6) u70 u80 u90"),
        (with(every, &all(2, Some(25))), 95, 95, "s10-70(7) u80 u90"),
        // The default window is half the time to the next due time, within limits.
        (latest("@every 1h"), 3 * hour, hour + 1_800, "u3600"),
        (latest("@every 1h"), 3 * hour, hour + 1_801, "s3600-3600(1)"),
        (latest("@every 24h"), 72 * hour, 24 * hour + 12 * hour, "u86400"),
        (latest("@every 24h"), 72 * hour, 24 * hour + 12 * hour + 1, "s86400-86400(1)"),
        (latest("@every 80s"), 999, 80 + 60, "u80"),
        (with("@every 80s", &|spec| spec.start_deadline = seconds(1)), 999, 80 + 61, "s80-80(1)"),
        (
            with("@every 1h", &|spec| spec.catchup_window = Some(seconds(9))),
            9_999,
            3_700,
            "s3600-3600(1)",
        ),
        // Limits that the job sets.
        (with(every, &|spec| spec.expires_at = wall(25)), 500, 500, "s10-20(2)"),
        (with(every, &|spec| spec.expires_at = wall(20)), 0, 21, "s10-10(1) u20"),
        (with(every, &|spec| spec.starts_at = wall(30)), 0, 35, "c30"),
        (with(every, &|spec| spec.starts_at = wall(31)), 0, 35, ""),
        (with(every, &|spec| spec.disabled = true), 0, 95, ""),
        (with(every, &|spec| spec.timezone = "Mars/Utopia".into()), 0, 95, ""),
        (latest("@manually"), 0, 95, ""),
        (latest("@at 2026-06-01T00:00:07Z"), 0, 9, "c7"),
        (latest("@after 2026-06-01T00:00:07Z <P2D"), 0, 100_000, "u7"),
        (latest("@after 2026-05-31T23:00:00Z <PT2H"), 0, 9, "c1"),
        (latest("@after 2026-05-31T23:00:00Z <PT2M"), 0, 9, ""),
        // If no node may run the job, each claim becomes a skip.
        (
            with(every, &|spec| drop(spec.tags.insert("role".into(), "db".into()))),
            0,
            10,
            "n10-10(1)",
        ),
        (
            with("@every 3s", &|spec| drop(spec.tags.insert("role".into(), "db".into()))),
            0,
            10,
            "n3-3(1) n6-6(1) n9-9(1)",
        ),
        (
            with(every, &|spec| drop(spec.tags.insert("role".into(), "db".into()))),
            95,
            95,
            "s10-80(8) n90-90(1)",
        ),
        // At most 10,000 skipped due times are counted.
        (with("@every 1s", &skip(1)), 10_001, 10_001, "s1-10000(10000) c10001"),
        (with("@every 1s", &skip(1)), 10_002, 10_002, "s1-10001(10000+) c10002"),
    ] {
        let mut leader = Office::new();
        leader.put(&spec, 0);
        leader.lead(live);
        let what = format!("{} {:?} from {live} at {now}", spec.schedule, spec.catchup);
        assert_eq!(leader.fire(now), decisions, "{what}");
        assert_eq!(leader.fire(now), "", "{} is decided once", spec.schedule);
    }
}

#[test]
fn a_due_time_in_an_outage_runs_if_its_offset_is_ahead() {
    let spread = Duration::from_secs(80_000);
    let spec = Spec { spread: Some(spread), catchup: Catchup::Skip, ..spec("@every 24h") };
    for (late, decisions) in [(-1, "u86400"), (60, "u86400"), (61, "s86400-86400(1)")] {
        let mut leader = Office::new();
        leader.put(&spec, 0);
        let node = &leader.state.members().next().unwrap().name;
        let offset = bellwether_job::Spread(spread).offset(&spec.name, node).as_secs() as i64;
        assert!(offset > 100);
        let now = 86_400 + offset + late;
        leader.lead(now);
        assert_eq!(leader.fire(now), decisions, "{late}");
    }
}

#[test]
fn a_decision_is_not_repeated_before_its_record_is_applied() {
    let mut leader = Office::new();
    let id = leader.put(&spec("@every 10s"), 0);
    leader.lead(0);
    let first = leader.poll(10);
    assert_eq!(first.len(), 1);
    leader.append(first[0].clone(), at(10));
    assert!(!leader.unapplied.is_settled(id, &leader.state));
    assert_eq!(leader.poll(25), []);
    leader.scheduler.zones_changed(&leader.state, &Utc);
    assert_eq!(leader.poll(25), [], "new time zones must not repeat a decision");
    leader.unapplied = Unapplied::default();
    leader.apply(first[0].clone(), at(10));
    assert_eq!(leader.fire(25), "c20");
}

#[test]
fn many_claims_and_many_jobs_are_decided_in_steps() {
    let mut leader = Office::new();
    let mut all = spec("@every 1s");
    (all.catchup, all.catchup_max) = (Catchup::All, 500);
    let id = leader.put(&all, 0);
    leader.lead(250);
    assert!(leader.scheduler.settle(&leader.state, id, ALL, at(250)).more);
    for (count, first) in
        [(CLAIMS_PER_DECISION, "u1 "), (CLAIMS_PER_DECISION, "u101 "), (50, "u201 ")]
    {
        let decisions = leader.fire(250);
        assert!(decisions.starts_with(first), "{decisions}");
        assert_eq!(decisions.split(' ').count(), count);
    }
    assert!(!leader.scheduler.settle(&leader.state, id, ALL, at(250)).more);

    let mut leader = Office::new();
    for number in 0..JOBS_PER_POLL + 44 {
        let named = Spec { name: format!("j{number}"), ..spec("@every 10s") };
        leader.put(&named, 0);
    }
    leader.lead(0);
    for count in [JOBS_PER_POLL, 44] {
        assert_eq!(leader.fire(10).split(' ').count(), count);
    }
    assert_eq!(leader.fire(10), "");
}

#[test]
fn restored_jobs_are_read_in_steps_without_losing_due_times() {
    let named = |name: &str, text| Spec { name: name.into(), ..spec(text) };
    let mut leader = Office::new();
    let gone = leader.put(&named("gone", "@every 10s"), 0);
    let other = leader.put(&named("other", "@every 10s"), 0);
    leader.lead(0);
    leader.apply(Record::JobDelete { job: gone, kill: false }, at(0));
    leader.store(&named("other", "@every 7s"), 0);
    for name in ["b", "c", "d", "e"] {
        leader.store(&named(name, "@every 9s"), 0);
    }
    leader.scheduler.jobs_restored();
    let shown = |leader: &Office| {
        let job = leader.state.job(other).unwrap();
        leader.scheduler.next_due(job, at(0)).map(|due| due.0 - BEGIN)
    };
    assert_eq!(leader.fire(10), "", "outdated schedules are not used");
    assert_eq!(shown(&leader), None);
    let mut turns = 0;
    while leader.scheduler.is_behind() {
        leader.scheduler.step(&leader.state, &Utc, 2);
        turns += 1;
    }
    assert!(turns > 2, "{turns}");
    assert_eq!(shown(&leader), Some(7));
    assert_eq!(leader.fire(10), "c7 c9 c9 c9 c9");
    assert!(!leader.scheduler.jobs.contains_key(&gone));
}

/// The leader must report an unreadable job instead of silently skipping it.
#[test]
fn an_unreadable_job_is_reported_once_and_keeps_its_undecided_due_times() {
    let mut leader = Office::new();
    let id = leader.put(&spec("@every 10s"), 0);
    let facts = leader.state.job(id).unwrap().facts;
    let broken = JobPut {
        name: "job".into(),
        spec: b"from another time".to_vec(),
        timing: timing(&spec("@every 10s")),
        facts,
        mark: None,
        anchor: None,
    };
    leader.apply(Record::JobPut(broken), at(0));
    leader.lead(0);
    for now in [10, 20] {
        assert_eq!(leader.fire(now), "");
        let reported = (now == 10).then_some(id).into_iter().collect();
        assert_eq!(leader.scheduler.take_unplanned(), reported, "at {now}");
        assert_eq!(leader.scheduler.next_alarm(), None, "there is no alarm for an unreadable job");
        assert_eq!(leader.scheduler.waiting_for_zone(), 0);
        assert_eq!(leader.scheduler.unreadable_jobs().len(), 1);
    }
    leader.put(&spec("@every 10s"), 0);
    assert_eq!(leader.scheduler.unreadable_jobs().len(), 0);
    assert_eq!(leader.fire(20), "c10 c20");
}

#[test]
fn a_void_record_is_followed_by_another_decision() {
    let mut leader = Office::new();
    let id = leader.put(&spec("@every 10s"), 0);
    leader.lead(0);
    let first = leader.poll(10);
    // An edit is applied before the claim, which has the old version of the job.
    leader.put(&spec("@every 10s"), 0);
    let change = leader.apply(first[0].clone(), at(10));
    assert_eq!(change, StateChange::Void(Some(id)));
    assert_eq!(leader.fire(10), "c10");
}

/// After an edit of the job, a retry of an earlier fire must not move to a node on which a later
/// fire is running, if the job forbids overlaps.
#[test]
fn a_retry_avoids_nodes_with_an_open_run_if_overlaps_are_forbidden() {
    for (concurrency, others) in [(Concurrency::Forbid, 1), (Concurrency::Allow, 2)] {
        let mut leader = Office::new();
        [2, 3].into_iter().for_each(|number| leader.register(number));
        let spec = Spec { concurrency, ..spec("@every 10s") };
        let job = leader.put(&spec, 0);
        let version = job.0;
        let due = None;
        let targets = vec![NodeId::new(2).unwrap()];
        let clock_era = 0;
        let trigger = FireTrigger::Manual;
        let parent = None;
        let claim = Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        };
        leader.apply(Record::Claim(claim), at(1));
        let not_first = |node: NodeId| node.get() != 1;
        let chosen: BTreeSet<NodeId> = (0..50)
            .filter_map(|salt| choose_other(&leader.state, &spec, job, salt, &not_first))
            .collect();
        assert_eq!(chosen.len(), others, "{chosen:?}");
    }
}

#[test]
fn due_times_are_decided_correctly_after_clock_changes() {
    let mut leader = Office::new();
    let id = leader.put(&spec("@every 10s"), 0);
    let later = Spec { name: "later".into(), ..spec("@every 10s") };
    let later = Spec { starts_at: Some(Second(BEGIN + 600).wall()), ..later };
    let waiting = leader.put(&later, 599);
    leader.lead(0);
    let decided = |leader: &Office, id| {
        let job = leader.state.job(id).unwrap();
        leader.scheduler.decided_until(job).map(|second| second.0 - BEGIN)
    };
    assert_eq!((decided(&leader, id), decided(&leader, waiting)), (Some(0), None));
    assert_eq!(leader.fire(20), "c10 c20");
    // After a small step back, nothing is due until the clock passes the last decided due time.
    leader.scheduler.clock_jumped(&leader.state, at(5));
    assert_eq!(leader.fire(15), "");
    assert_eq!(leader.fire(30), "c30");
    // After a recorded correction, due times are decided again, but none before the job's start.
    leader.apply(Record::ClockCorrected { to: Second(BEGIN - 36_000) }, at(-36_000));
    leader.scheduler.clock_jumped(&leader.state, at(-36_000));
    assert_eq!(leader.fire(10), "c10");
    assert_eq!(leader.fire(599), "s20-580(57) u590");
    assert_eq!(leader.fire(600), "c600 c600");
}

/// The clock was ahead and is set back. A job waited until the clock had passed what was decided.
#[test]
fn jobs_that_follow_elapsed_time_go_on_after_the_clock_was_set_back() {
    let minute = 60;
    let hour = 3_600;
    let waits = |until| (0, 1, Some(until));
    let goes_on = (1, 0, None);
    for (schedule, made, fired, now, wanted, next) in [
        ("*/10 * * * *", 0, 2 * hour, hour, Some(goes_on), "c4200"),
        // The same minute is not repeated at once.
        ("*/10 * * * *", 0, hour, hour - 10, None, "c4200"),
        ("*/10 * * * *", 0, hour, hour - 60, Some(waits(hour)), "c4200"),
        ("*/10 * * * *", 0, hour, hour - 61, Some(goes_on), "c3600"),
        ("* * * * * *", 0, hour, hour - 10, None, "c3601"),
        ("* * * * * *", 0, hour, hour - 11, Some(goes_on), "c3590"),
        ("0 0 * * * *", 0, 2 * hour, hour + 50 * minute, Some(goes_on), "c7200"),
        // The decided time is not repeated.
        ("0 1 * * *", 0, 2 * hour, 30 * minute, Some(waits(hour)), ""),
        ("0 1,2 * * *", 0, 2 * hour, 30 * minute, Some(waits(2 * hour)), ""),
        ("@at 2026-06-01T01:00:00Z", 0, 2 * hour, 30 * minute, Some(waits(hour)), ""),
        ("0 1 * * *", 0, 2 * hour, hour + minute, None, ""),
        // A job that was created by the wrong clock has decided nothing.
        ("30 1 * * *", 2 * hour, 2 * hour, hour, Some(goes_on), "c5400"),
        ("0 5 * * *", 2 * hour, 2 * hour, hour, None, ""),
        // It was restored from a machine that had decided this time.
        ("0 2 * * *", 26 * hour, 26 * hour, hour, Some(goes_on), ""),
        ("@every 20m", 2 * hour, 2 * hour, hour, Some(goes_on), "c4800"),
        ("@every 20m", 72 * hour, 73 * hour, hour, Some(goes_on), "c4800"),
        ("@manually", 2 * hour, 2 * hour, hour, None, ""),
    ] {
        let what = format!("{schedule}, made at {made}, from {fired} to {now}");
        let mut leader = Office::new();
        let id = leader.put(&spec(schedule), made);
        leader.apply(leader.anchored(id, made), at(made));
        leader.scheduler.job_put(&leader.state, id, &Utc);
        leader.lead(made);
        assert_eq!(leader.scheduler.set_back(&leader.state, at(made)), None, "{what}");
        leader.fire(fired);
        leader.scheduler.clock_jumped(&leader.state, at(now));
        let found = leader.scheduler.set_back(&leader.state, at(now));
        let until = |found: &SetBackJobs| found.until.map(|until| until.0 - BEGIN);
        let shown =
            found.as_ref().map(|found| (found.continuing.len(), found.waiting, until(found)));
        assert_eq!(shown, wanted, "{what}");
        let is_waiting = wanted.is_some_and(|(_, waiting, _)| waiting > 0);
        assert_eq!(leader.scheduler.waits_for_clock(at(now)), is_waiting, "{what}");
        let jobs = found.map_or(Vec::new(), |found| found.continuing);
        leader.apply(Record::ClockSetBack(SetBack { to: at(now).wall.second(), jobs }), at(now));
        leader.scheduler.clock_jumped(&leader.state, at(now));
        let again = leader.scheduler.set_back(&leader.state, at(now));
        assert_eq!(again, None, "{what}: it is told once");
        let mut fires = (now + 1..now + hour).map(|second| leader.fire(second));
        assert_eq!(fires.find(|fire| !fire.is_empty()).unwrap_or_default(), next, "{what}");
    }
}

#[test]
fn stale_alarms_do_not_accumulate() {
    let mut leader = Office::new();
    let id = leader.put(&spec("@yearly"), 0);
    leader.lead(0);
    for _ in 0..10_000 {
        leader.scheduler.arm(&leader.state, id);
    }
    assert!(leader.scheduler.alarms.len() <= 2 + 64 + 1, "{}", leader.scheduler.alarms.len());
    assert!(leader.scheduler.next_alarm().is_some());
}

#[test]
fn the_search_finds_the_same_newest_due_time_as_a_linear_scan() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let text = random_schedule(&mut rng);
        let schedule = cron::parse(&text).unwrap().schedule;
        let zone = Zone::utc();
        let traits = JobTraits { zone: &zone, name: "job", anchor: Second(BEGIN) };
        let timeline =
            JobTimeline { schedule: &schedule, traits, starts: None, expires: None, gap: None };
        let mark = Second(BEGIN + rng.below(1_000) as i64);
        let limit = mark.plus(rng.below(4_000) as i64);
        let Some(first) = timeline.next_after(mark).filter(|&first| first <= limit) else {
            continue;
        };
        let mut newest = first;
        while let Some(next) = timeline.next_after(newest).filter(|&next| next <= limit) {
            newest = next;
        }
        assert_eq!(newest_up_to(&timeline, first, limit), newest, "seed {seed}: {text}");
    }
}

#[test]
fn every_due_time_is_decided_once_and_in_order() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let mut made = spec(&random_schedule(&mut rng));
        made.catchup = [Catchup::Latest, Catchup::All, Catchup::Skip][rng.below(3) as usize];
        made.catchup_max = 1 + rng.below(300);
        made.catchup_window = rng.chance(1, 2).then(|| Duration::from_secs(1 + rng.below(500)));
        made.start_deadline = Duration::from_secs(1 + rng.below(100));
        let mut leader = Office::new();
        let id = leader.put(&made, 0);
        leader.lead(0);
        let schedule = cron::parse(&made.schedule).unwrap().schedule;
        let zone = Zone::utc();
        let place = JobTraits { zone: &zone, name: "job", anchor: Second(BEGIN) };
        let mut now = 0;
        let mut mark = Second(BEGIN);
        for _ in 0..40 {
            let most = if rng.chance(1, 8) { 9_000 } else { 30 };
            now += rng.below(most) as i64;
            if rng.chance(1, 10) {
                leader.lead(now);
            }
            for piece in leader.fire(now).split(' ').filter(|piece| !piece.is_empty()) {
                let numbers: Vec<i64> = piece[1..]
                    .split(['-', '(', '+', ')'])
                    .filter_map(|number| number.parse().ok())
                    .collect();
                let next = schedule.next_after(mark, &place).unwrap();
                assert_eq!(next.0 - BEGIN, numbers[0], "seed {seed}: {piece} at {now}");
                if let [_, until, count] = numbers[..] {
                    let mut at = next;
                    let mut counted = 1;
                    while at.0 - BEGIN < until {
                        at = schedule.next_after(at, &place).unwrap();
                        counted += 1;
                    }
                    assert_eq!((at.0 - BEGIN, counted), (until, count), "seed {seed}: {piece}");
                }
                mark = Second(BEGIN + numbers.get(1).unwrap_or(&numbers[0]));
            }
            assert_eq!(mark, leader.state.job(id).unwrap().decided_until, "seed {seed}");
        }
        while !leader.fire(now).is_empty() {}
        let mark = leader.state.job(id).unwrap().decided_until;
        let undecided = schedule.next_after(mark, &place).filter(|due| due.0 <= BEGIN + now);
        assert_eq!(undecided, None, "seed {seed}: {} has an undecided due time", made.schedule);
    }
}

fn random_schedule(rng: &mut Rng) -> String {
    match rng.below(6) {
        0 => format!("@every {}s", 1 + rng.below(100)),
        1 => format!("*/{} * * * * *", 1 + rng.below(59)),
        2 => format!("{} */{} * * * *", rng.below(60), 1 + rng.below(59)),
        3 => "~ * * * * *".into(),
        4 => format!("{0} {0} * * * *", rng.below(60)),
        _ => "* * * * *".into(),
    }
}

#[test]
fn due_times_that_are_given_up_are_never_decided_again() {
    let disabled = Spec { disabled: true, ..spec("@every 10s") };
    let nowhere = Spec { timezone: "Mars/Base".into(), ..spec("@every 10s") };
    for (what, spec, given_up, then) in [
        ("undecided due times", spec("@every 10s"), "s10-90(9)", "c100"),
        ("no due time yet", spec("@every 200s"), "", ""),
        ("a disabled job", disabled, "", ""),
        ("an unknown time zone", nowhere, "s95-95(0+)", ""),
    ] {
        let mut leader = Office::new();
        leader.put(&spec, 0);
        leader.lead(95);
        let records =
            leader.scheduler.give_up(&leader.state, at(95).wall.second(), SkipReason::Lost);
        let decisions: Vec<String> = records.iter().map(show).collect();
        assert_eq!(decisions.join(" "), given_up, "{what}");
        for record in records {
            let change = leader.apply(record, at(95));
            assert_matches!(change, StateChange::Skipped(_), "{what}");
        }
        leader.lead(95);
        assert_eq!(leader.fire(95), "", "{what}");
        assert_eq!(leader.fire(100), then, "{what}");
    }
}

/// Jobs with the same schedule share a cache of its next due time. The cache must never give a
/// wrong due time.
#[test]
fn the_cache_gives_the_same_due_times_as_the_schedule() {
    for text in [
        "* * * * * *",
        "0 */7 * * * *",
        "0 30 4 * * MON",
        "0 0 0 29 2 *",
        "@at 2026-06-02T00:00:00Z",
    ] {
        let schedule = cron::parse(text).unwrap().schedule;
        let zone = Zone::utc();
        let gap = Cell::new(None);
        let rng = &mut Rng::new(5);
        let mut after = Second(BEGIN);
        for _ in 0..500 {
            let traits = JobTraits { zone: &zone, name: "job", anchor: Second(0) };
            let wanted = schedule.next_after(after, &traits);
            let timeline = JobTimeline {
                schedule: &schedule,
                traits,
                starts: None,
                expires: None,
                gap: Some(&gap),
            };
            assert_eq!(timeline.next_after(after), wanted, "{text} after {}", after.0);
            after = match (rng.below(3), wanted) {
                (0, Some(due)) => due,
                (1, Some(due)) => due.plus(-1 - rng.below(3) as i64),
                _ => Second(BEGIN + rng.below(200_000) as i64 - 100_000),
            };
        }
    }
}
