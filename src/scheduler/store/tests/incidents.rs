//! Which work opens an incident, what ends it, and what an upgrade inherits.

use super::outcomes::world;
use super::*;
use crate::store::incidents::{JOB_OPEN_INCIDENTS_MAX, OPEN_INCIDENTS_MAX};
use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_job::fields::params::Param;
use bellwether_job::{Catchup, Spec};

const JOB: JobId = JobId(3);

/// Stores the job `a` with the parameter `N`. Beside those of `put`, the options are `all` for
/// `catchup`, `plain` for no parameter, and `N=1` or `M=1` for a parameter with that default.
fn put(world: &mut World, options: &str) {
    let mut words: Vec<&str> = ["put", "a"].into_iter().chain(options.split(' ')).collect();
    let defaults = Vec::from_iter(words.extract_if(.., |word| word.starts_with(['N', 'M'])));
    let Record::JobPut(put) = world.record(&words) else { panic!("a job") };
    let mut spec = Spec { name: "a".into(), ..Spec::default() };
    if words.contains(&"all") {
        spec.catchup = Catchup::All;
    }
    if !words.contains(&"plain") {
        spec.params.0.insert("N".into(), Param { default: Some("0".into()), pattern: None });
    }
    for (name, default) in defaults.iter().filter_map(|word| word.split_once('=')) {
        spec.params.0.insert(name.into(), Param { default: Some(default.into()), pattern: None });
    }
    world.apply(Record::JobPut(JobPut { spec: spec.to_bytes(), mark: Some(Second(0)), ..put }));
}

/// A fire for `what`: the due time `7`, its rerun `r7`, a manual run with `N=7 M=1`, or a rerun of
/// the last fire, `again`. `ends` has a letter for each node, and `-` if that has no run.
fn fire(world: &mut World, what: &str, ends: &str) {
    let ends: Vec<(u32, char)> = (1..).zip(ends.chars()).filter(|(_, end)| *end != '-').collect();
    let Record::Claim(mut claim) = world.record(&["claim", "3"]) else { panic!("a claim") };
    claim.targets = ends.iter().map(|(number, _)| node(*number)).collect();
    if what.starts_with("N=") {
        let pairs = what.split(' ').filter_map(|pair| pair.split_once('='));
        let values = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        claim.trigger = FireTrigger::Manual;
        claim.inputs = Inputs::new(values, None);
    } else if what == "again" {
        let job = world.state.job(JOB).unwrap();
        let due = job.due_times().next().unwrap();
        let repeat = world.state.repeat(job, &due, false);
        claim.trigger = FireTrigger::Rerun;
        claim.due = Some(due.at);
        claim.inputs = job.inputs_of(&due).cloned().unwrap().repeating(repeat);
    } else {
        claim.due = Some(Second(what.trim_start_matches('r').parse().unwrap()));
        if what.starts_with('r') {
            claim.trigger = FireTrigger::Rerun;
        }
    }
    let StateChange::Claimed(_, group) = world.apply(Record::Claim(claim)) else { panic!("void") };
    for (number, end) in ends {
        let end = match end {
            'S' => "succeeded",
            'F' => "failed",
            'K' => "killed",
            'L' => "lost",
            'M' => "missed why=away",
            'I' => "skipped why=idle",
            _ => continue,
        };
        world.line(&format!("end {group}.{number} {end}"));
    }
}

fn act(world: &mut World, step: &str) {
    if let Some((what, ends)) = step.split_once(':') {
        fire(world, what, ends);
    } else if let Some(options) = step.strip_prefix("put ") {
        put(world, options);
    } else if step == "ack" {
        let operation = Operation::Acknowledge(JOB, world.state.applied(), "done".into());
        world.apply(Record::Operation(operation));
    } else if let Some(number) = step.strip_prefix("ack ") {
        let node = node(number.parse().unwrap());
        let operation = Operation::AcknowledgeNode(JOB, node, world.state.applied(), "done".into());
        world.apply(Record::Operation(operation));
    } else {
        world.line(step);
    }
}

fn after(schema: u16, options: &str, steps: &str) -> World {
    let mut world = world(schema, "open");
    put(&mut world, options);
    for step in steps.split(", ") {
        act(&mut world, step);
        assert!(load(&chunks(&world.state)).unwrap() == world.state, "{steps}: {step}");
    }
    world
}

/// The incidents, and the number of failures if the job has an alert.
fn shown(state: &State) -> String {
    let incidents = state.job_or_deleted(JOB).unwrap().incidents();
    let mut parts = Vec::new();
    for incident in incidents.all() {
        let mut part = format!("{} {}", incident.count(), incident.kind.name());
        if let WorkValues::Other(values) = &incident.values {
            write!(part, " N={}", values["N"]).unwrap();
        }
        if let Some(node) = incident.node {
            write!(part, " on {}", node.get()).unwrap();
        }
        if let Some(end) = &incident.end {
            write!(part, " {}", end.closure.name()).unwrap();
        }
        parts.push(part);
    }
    parts.extend(incidents.streak().map(|streak| format!("alert {}", streak.count)));
    parts.join(", ")
}

#[test]
fn an_incident_lasts_until_its_work_is_done_acknowledged_or_gone() {
    for (options, steps, wanted) in [
        ("", "1:S, 2:K, 3:I", ""),
        ("retries=1", "1:F", ""),
        ("", "1:F, 2:F, 3:I, 4:K", "2 failed, alert 2"),
        ("", "1:F, r1:F", "1 failed, alert 1"),
        ("", "1:F, 2:F, r1:S, r1:S", "1 failed, alert 2"),
        ("", "1:F, 4:F, r2:S, r3:S", "2 failed, alert 2"),
        ("", "1:F, 2:F, r2:S", "2 failed recovered"),
        ("keep=0", "1:F, 2:S, 3:S, 4:F", "1 failed recovered, 1 failed, alert 1"),
        ("", "1:?, 2:S, end 4.1 failed", "1 failed, alert 1"),
        ("", "1:?, 2:F, end 4.1 succeeded", "1 failed, alert 1"),
        ("", "1:?, 2:S, end 4.1 lost", "1 lost"),
        ("", "1:?, end 4.1 lost why=away, end 4.1 succeeded", "1 lost recovered"),
        ("", "1:M, 2:L, 3:I", "1 missed recovered, 1 lost, alert 1"),
        ("", "1:FF, 2:SF", "2 failed, alert 2"),
        ("", "skip 3 until=3 count=3, 4:S", "3 missed recovered"),
        ("all", "skip 3 until=3 count=3, 4:S, r3:S, r3:S, r4:S", "2 missed"),
        ("all", "1:M, 2:S, 3:M, r3:S, r2:S, r1:S", "2 missed recovered"),
        ("all", "1:M, r1:F, r1:I, r1:S", "1 failed recovered, 1 missed recovered"),
        ("each", "1:?M", "1 missed on 2"),
        ("each", "1:FS, 2:SF", "1 failed on 1 recovered, 1 failed on 2, alert 2"),
        ("each", "1:SF, 2:SM", "1 failed on 2, 1 missed on 2, alert 1"),
        ("each", "1:FF, r1:S-", "1 failed on 1 recovered, 1 failed on 2, alert 1"),
        ("each", "1:SM, 2:S?, remove 2", "1 missed on 2 ended, 1 lost on 2, alert 1"),
        ("each", "1:-M, remove 2", "1 missed on 2"),
        ("each all", "1:-M, remove 2, r1:S", "1 missed on 2 recovered"),
        ("", "N=1:F, N=2:S", "1 failed N=1, alert 1"),
        ("", "N=1:F, N=0:S", "1 failed N=1"),
        ("", "1:F, N=1:F, N=1:S", "1 failed N=1 recovered, 1 failed, alert 2"),
        ("", "N=1:F, put plain", "1 failed N=1 ended"),
        ("", "1:F, ack, 2:F", "1 failed acknowledged, 1 failed, alert 1"),
        (
            "each",
            "1:FF, 2:MS, ack 1",
            "1 failed on 2 recovered, 1 failed on 1 acknowledged, 1 missed on 1 acknowledged",
        ),
        ("each", "1:FF, ack 2", "1 failed on 2 acknowledged, 1 failed on 1, alert 1"),
        ("", "1:F, ack 1", "1 failed, alert 1"),
        ("", "1:F, clear 3", "1 failed ended"),
        ("retries=1", "1:F, delete 3", "1 failed ended"),
        ("retries=1 ephemeral", "1:F, delete 3", ""),
        ("ephemeral", "1:F, 2:S", "1 failed recovered"),
    ] {
        assert_eq!(shown(&after(SCHEMA, options, steps).state), wanted, "{options}: {steps}");
    }
}

#[test]
fn the_rules_for_nodes_and_values_wait_for_their_schema() {
    let node = "1 failed on 2";
    let value = "1 failed N=2";
    for (options, steps, work, ends_before, ends_now) in [
        ("each", "node 2 m, 1:SF, 2:S-", node, true, false),
        ("each", "1:SF, 2:S-", node, true, true),
        ("each", "1:IF, 2:SI", node, false, true),
        ("each", "1:IF, 2:II", node, false, false),
        ("each", "1:IF, 2:MI, r2:S-", node, false, true),
        ("each", "1:IF, r1:SI", node, false, false),
        ("", "N=2:F, put N=2, N=2:S", value, false, true),
        ("", "N=2:F, put N=2, N=3:S", value, false, false),
        ("M=0", "N=2 M=0:F, put M=1, again:S", value, false, true),
        ("M=0", "N=2 M=0:F, put M=1, N=2 M=1:S", value, true, true),
        ("M=0", "N=2 M=0:F, N=2 M=1:S", value, false, false),
        ("", "N=0:F, put N=1, again:S", "1 failed", false, true),
        ("", "N=0:F, put N=1, N=1:S", "1 failed", true, true),
    ] {
        let schema = Feature::NodeIncidents.schema();
        for (schema, ends) in [(schema - 1, ends_before), (schema, ends_now)] {
            let shown = shown(&after(schema, options, steps).state);
            let has_ended = shown.contains(&format!("{work} recovered"));
            assert!(shown.contains(work) && has_ended == ends, "{schema}: {steps}: {shown}");
        }
    }
}

/// A clock that was ahead has claimed the three due times, which are still in the future.
#[test]
fn an_older_fire_of_a_wrong_clock_does_not_end_the_failure_of_the_newest() {
    let steps = "500:?, 600:?, 700:F, end 4.1 failed, end 5.1 succeeded";
    let schema = Feature::NodeIncidents.schema();
    for (schema, wanted) in [(SCHEMA, "2 failed, alert 2"), (schema - 1, "2 failed recovered")] {
        assert_eq!(shown(&after(schema, "", steps).state), wanted, "schema {schema}");
    }
}

#[test]
fn a_failure_counts_as_soon_as_its_retry_cannot_start() {
    for (options, steps, wanted) in [
        ("", "end 4.1.2 missed", "1 failed on 1, alert 1"),
        ("", "end 4.1.2 missed, end 4.2 succeeded", "1 failed on 1, alert 1"),
        ("", "end 4.1.2 missed, 2:SS, end 4.2 succeeded", "1 failed on 1 recovered"),
        ("", "end 4.1.2 missed, ack, end 4.2 succeeded", "1 failed on 1 acknowledged"),
        ("", "end 4.1.2 missed, delete 3, end 4.2 succeeded", "1 failed on 1 ended"),
        ("", "delete 3, end 4.1.2 missed", "1 failed on 1 ended"),
        ("", "delete 3, end 4.1.2 skipped why=asked, end 4.2 succeeded", ""),
        ("ephemeral", "delete 3, end 4.1.2 missed, end 4.2 succeeded", ""),
    ] {
        let options = format!("each retries=1 {options}");
        let world =
            after(SCHEMA, &options, &format!("1:F?, retry 4.1 on=1, release 4.1.2, {steps}"));
        assert_eq!(shown(&world.state), wanted, "{options}: {steps}");
        for incident in world.state.job_or_deleted(JOB).unwrap().incidents().all() {
            assert_eq!(incident.last.run().unwrap().attempt, 1, "{options}: {steps}");
        }
    }
}

#[test]
fn a_deletion_makes_the_failure_before_a_queued_retry_final() {
    let steps = "claim 3 hand; claim 3 hand; end 4.1 failed; retry 4.1 on=2; delete 3";
    for (options, wanted) in [("", "1 failed ended"), ("ephemeral", "")] {
        let world = world(SCHEMA, &format!("put a lock=db retries=1 {options}; {steps}"));
        assert_eq!(shown(&world.state), wanted, "{options}");
    }
}

#[test]
fn an_upgrade_inherits_what_needed_attention_whichever_snapshot_a_server_has_loaded() {
    for (options, steps, hours, wanted) in [
        ("", "1:F, 2:S, 3:F, 4:F", 1, "1 failed recovered, 2 failed, alert 2"),
        ("", "1:F, 2:S, 3:F, ack", 25, "1 failed, alert 1"),
        ("keep=0", "1:F, 2:F", 25, "1 failed, alert 1"),
        ("each", "1:SM, 2:?M", 1, "2 missed on 2"),
        ("each retries=1", "1:F?, retry 4.1 on=1", 1, ""),
        ("each retries=1", "1:F?, retry 4.1 on=1, end 4.1.2 missed", 1, "1 failed on 1, alert 1"),
        ("each retries=1", "1:FS, retry 4.1 on=1, end 4.1.2 missed", 1, "1 failed on 1, alert 1"),
        ("", "1:M", 25, ""),
        ("each", "1:?M, clear 3", 1, ""),
        ("all", "1:M, 2:S", 1, "1 missed recovered"),
        ("", "N=1:F, N=2:S", 25, ""),
        ("", "5:S, r1:F", 25, ""),
    ] {
        let mut live = after(Feature::Incidents.schema() - 1, options, steps).state;
        let mut loaded = load(&chunks(&live)).unwrap();
        for state in [&mut live, &mut loaded] {
            assert!(entries(state).iter().all(|entry| entry[0] < snapshot::STORES_INCIDENTS));
            let index = state.applying();
            let wall = Second(hours * 3_600).wall();
            let record = Record::Node(member(1, "n"));
            state.apply(Entry { index, epoch: Epoch(1), wall, actor: "node".into(), record });
            state.check();
            assert_eq!(shown(state), wanted, "{options}: {steps}");
        }
        assert!(chunks(&live) == chunks(&loaded), "{options}: {steps}");
    }
}

/// The acknowledged due times after `steps`, newest first. They must be the same when their
/// incidents are forgotten.
fn acknowledged_after(options: &str, steps: &str) -> [Vec<i64>; 2] {
    let acknowledged = |world: &World| {
        let job = world.state.job(JOB).unwrap();
        job.due_times().filter(|due| job.is_acknowledged(due)).map(|due| due.at.0).collect()
    };
    let mut world = after(SCHEMA, &format!("keep=1000 {options}"), steps);
    let at_first = acknowledged(&world);
    for value in 1..=JOB_ENDED_INCIDENTS_MAX {
        fire(&mut world, &format!("N={value}"), "F");
        fire(&mut world, &format!("N={value}"), "S");
    }
    let job = world.state.job(JOB).unwrap();
    assert_eq!(job.incidents().ended().len(), JOB_ENDED_INCIDENTS_MAX);
    assert!(!shown(&world.state).contains("acknowledged"));
    [at_first, acknowledged(&world)]
}

#[test]
fn a_due_time_stays_acknowledged_after_its_incident_is_forgotten() {
    let apart = "1:M, 2:F, 3:S, 4:F, ack";
    for (options, steps, wanted) in [
        ("", "1:F, 2:S, 3:M, 4:F, 5:F, ack, r5:F", &[4, 3][..]),
        ("all", apart, &[4, 1]),
        ("each", "1:SF, 2:MF, ack 2", &[1]),
        ("each", "1:SF, 2:MF, ack 2, ack 1", &[2, 1]),
    ] {
        assert_eq!(acknowledged_after(options, steps), [wanted, wanted], "{options}: {steps}");
    }
    let _injection = Injection::new(Some(InjectedFault::AckJoinsIncidents));
    assert_eq!(acknowledged_after("all", apart)[1], [4, 2, 1]);
}

#[test]
fn an_acknowledgement_for_one_node_never_covers_another() {
    assert_eq!(acknowledged_after("each", "1:FF, 2:-S, ack 1"), [[0; 0]; 2]);
}

#[test]
fn the_acknowledged_ranges_are_limited_and_lose_no_due_time() {
    let mut world = after(SCHEMA, "each keep=1000", "1:S");
    let count = 2 * JOB_ENDED_INCIDENTS_MAX;
    for number in 1..=count {
        fire(&mut world, &(2 * number).to_string(), &format!("{}M", "-".repeat(number - 1)));
    }
    act(&mut world, "ack");
    world.state.check();
    let job = world.state.job(JOB).unwrap();
    assert!((1..=count as i64).all(|it| job.incidents().is_acknowledged(Second(2 * it), Index(0))));
}

#[test]
fn values_beyond_the_limit_share_one_incident() {
    let mut world = after(SCHEMA, "keep=0", "1:S");
    for value in 1..=JOB_OPEN_INCIDENTS_MAX + 3 {
        fire(&mut world, &format!("N={value}"), "F");
    }
    let open = world.state.job(JOB).unwrap().incidents().open();
    let [.., last] = open else { panic!("no incident") };
    assert_eq!(open.len(), JOB_OPEN_INCIDENTS_MAX + 1);
    assert_eq!((&last.values, last.count()), (&WorkValues::Various, 3));
}

/// Applies `record` without the checks, which read all jobs.
fn apply_quickly(state: &mut State, record: Record) {
    let index = state.applying();
    state.apply(Entry { index, epoch: Epoch(1), wall: Wall(0), actor: String::new(), record });
}

#[test]
fn the_incidents_of_all_jobs_are_limited_together() {
    let mut world = world(SCHEMA, "open");
    let nodes = JOB_ENDED_INCIDENTS_MAX;
    let mut jobs = Vec::new();
    for number in 0..=OPEN_INCIDENTS_MAX / nodes {
        let job = JobId(world.state.applying().0);
        let record = world.record(&["put", &format!("j{number}"), "each", "mark=0"]);
        apply_quickly(&mut world.state, record);
        let Record::Skip(skip) = world.record(&["skip", "3"]) else { panic!("a skip") };
        for at in 1..=nodes as u32 {
            let until = Second(at.into());
            let node = Some(node(at));
            let skip = Skip { job, after: until.plus(-1), first: until, until, node, ..skip };
            apply_quickly(&mut world.state, Record::Skip(skip));
        }
        jobs.push(job);
    }
    let state = &mut world.state;
    let folded = state.jobs().last().unwrap().incidents().open();
    assert_eq!((folded.len(), folded[0].node, folded[0].count()), (1, None, nodes as u32));
    for job in jobs {
        apply_quickly(state, Record::HistoryCleared(job));
    }
    state.check();
    let ended: Vec<usize> = state.jobs().map(|job| job.incidents().ended().len()).collect();
    assert_eq!((ended.iter().sum(), ended[0], ended.last()), (ENDED_INCIDENTS_MAX, 0, Some(&1)));
}

#[test]
fn a_kill_before_the_upgrade_stays_excused() {
    for (schema, is_undone) in [(12, false), (SCHEMA, true)] {
        let mut world = after(schema, "each", "1:?, kill 4.1, end 4.1 killed");
        let end = world.state.applied();
        for step in ["node 1 n", "2:?", "kill 8.1"] {
            act(&mut world, step);
        }
        let incidents = world.state.job(JOB).unwrap().incidents();
        assert_eq!(incidents.is_kill_owed(end), is_undone, "{schema}");
        assert!(incidents.is_kill_owed(world.state.applied()), "{schema}");
    }
}
