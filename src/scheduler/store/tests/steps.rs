//! Chains and rolls among edits, deletions, kills, drains, removals and pauses, in any order. The
//! simulated cluster judges what starts; here nothing may break an invariant or wait for ever.

use bellwether_base::seeds::Seeds;
use bellwether_job::{Concurrency, ParentOn, Spec};

use super::*;

const JOBS: u64 = 5;
const NODES: u32 = 4;
const RECORDS: usize = 400;

#[test]
fn random_steps_and_turns_keep_the_invariants_and_come_to_an_end() {
    let mut waits = BTreeMap::<&str, usize>::new();
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "STEP", 150);
    for seed in seeds.iter() {
        println!("STEP_SEED={seed}");
        let mut rng = Rng::new(seed);
        let mut world = with_nodes();
        for number in 0..JOBS {
            world.apply(any_job(&mut rng, number));
        }
        for _ in 0..RECORDS {
            let record = if rng.chance(3, 5) { progress(&mut rng, &world.state) } else { None };
            let record = record.unwrap_or_else(|| disturbance(&mut rng, &world.state));
            world.apply(record);
            for (run, _) in world.state.open_runs() {
                match world.state.queue_of(run) {
                    Some(Queue::Parent) => *waits.entry("parent").or_default() += 1,
                    Some(Queue::Turn) => *waits.entry("turn").or_default() += 1,
                    _ => {}
                }
            }
            if rng.chance(1, 10) {
                assert!(load(&chunks(&world.state)).unwrap() == world.state);
            }
        }
        world.line("unpause");
        while let Some(record) = progress(&mut rng, &world.state) {
            let change = world.apply(record.clone());
            assert!(!matches!(change, StateChange::Void(_)), "{record:?} is void");
        }
        assert_eq!(world.state.open_runs().len(), 0, "runs wait for ever");
        assert_eq!(world.state.chained().count(), 0, "pending fires wait for ever");
    }
    if seeds.has_all_fixed() {
        assert!(waits["parent"] > 5_000 && waits["turn"] > 5_000, "{waits:?}");
    }
}

#[test]
fn a_held_run_whose_place_is_taken_stops_its_roll_when_the_job_is_enabled() {
    let mut rng = Rng::new(1);
    let mut world = with_nodes();
    let define = |rolling, disabled| {
        let spec =
            Spec { name: "a".into(), run_on: RunOn::All, rolling, disabled, ..Spec::default() };
        let facts = Facts { overlap: Overlap::Forbid, keep: 100, ..Facts::default() };
        job_put(&spec, facts)
    };
    world.apply(define(2, false));
    let mut start = |world: &mut World| {
        let job = world.state.job_named("a").unwrap();
        world.apply(Record::Claim(claim(&mut rng, &world.state, job)));
    };
    start(&mut world);
    let roll = Vec::from_iter(world.state.open_runs().map(|(run, _)| run));
    world.apply(define(0, true));
    for &run in &roll[..2] {
        world.apply(Record::Release(run));
        assert_eq!(world.state.queue_of(run), Some(Queue::Held));
    }
    start(&mut world);
    world.apply(define(0, false));
    let job = world.state.job_named("a").unwrap();
    for run in roll {
        let ending = job.execution(run).and_then(|it| it.run.outcome());
        assert_eq!(ending.map(|it| it.end), Some(FinalState::Missed), "{run}");
    }
}

fn with_nodes() -> World {
    let mut world = World::default();
    world.line("vote 1");
    for number in 1..=NODES {
        world.line(&format!("node {number} n{number}"));
    }
    world
}

/// Each job may run after one with a lower number.
fn any_job(rng: &mut Rng, number: u64) -> Record {
    let mut spec = Spec { name: format!("j{number}"), ..Spec::default() };
    let mut overlap = any(rng, &[Overlap::Allow, Overlap::Forbid, Overlap::Queue(1)]);
    if number > 0 && rng.chance(5, 6) {
        spec.parent_job = format!("j{}", rng.below(number));
        spec.parent_on = any(rng, &[ParentOn::Success, ParentOn::Failure, ParentOn::Always]);
        spec.run_on = any(rng, &[RunOn::Parent, RunOn::Parent, RunOn::All, RunOn::Any]);
    } else {
        spec.run_on = any(rng, &[RunOn::All, RunOn::All, RunOn::Any]);
    }
    if spec.run_on == RunOn::All && overlap != Overlap::Queue(1) && rng.chance(1, 2) {
        spec.rolling = 1 + rng.below(2);
    } else if rng.chance(1, 6) {
        (overlap, spec.concurrency) = (Overlap::Replace, Concurrency::Replace);
    }
    spec.disabled = rng.chance(1, 8);
    spec.lock = any(rng, &["", "", "disk"]).into();
    let facts = Facts {
        overlap,
        keep: any(rng, &[0, 2, 100]),
        retries: any(rng, &[0, 0, 1]),
        ends: EndRules::new(rng.chance(1, 3), false),
        ..Facts::default()
    };
    job_put(&spec, facts)
}

fn job_put(spec: &Spec, facts: Facts) -> Record {
    Record::JobPut(JobPut {
        name: spec.name.clone(),
        spec: spec.to_bytes(),
        timing: JobTiming { parent: spec.parent_job.clone(), ..timing("minute") },
        facts: Facts { disabled: spec.disabled, per_node: spec.runs_on_each(), ..facts },
        mark: None,
        anchor: None,
    })
}

fn claim(rng: &mut Rng, state: &State, job: &Job) -> Claim {
    let mut targets = Vec::from_iter(state.members().map(|member| member.id));
    targets.retain(|node| !state.is_drained(*node));
    if !job.facts.per_node {
        targets = vec![any(rng, &targets)];
    }
    Claim {
        job: job.id,
        version: job.version,
        due: None,
        clock_era: 0,
        trigger: FireTrigger::Manual,
        targets,
        parent: None,
        inputs: Inputs::default(),
    }
}

/// A record with which the leader or a node moves the open work on; `None` if there is none.
fn progress(rng: &mut Rng, state: &State) -> Option<Record> {
    let mut records = Vec::new();
    let chained = if state.paused().is_none() { state.chained().collect() } else { Vec::new() };
    for (id, end) in chained {
        let (job, origin) = (state.job(id)?, state.origin(id, end)?);
        let mut claim = Claim { parent: Some(end), ..claim(rng, state, job) };
        claim.trigger = FireTrigger::Parent;
        if job.runs_on_parent() {
            claim.targets.clone_from(&origin.nodes);
        }
        if origin.is_ready_for(job) {
            records.push(Record::Claim(claim));
        }
    }
    for (run, _) in state.owed_retries() {
        records.push(Record::Retry(Retry { run, node: run.node, not_before: Wall(0) }));
    }
    for (id, job) in state.open_runs() {
        let run = state.fire(job, id.group)?.run(id)?;
        let ending = if run.is_ready() || run.awaits_release() {
            records.push(Record::Release(id));
            continue;
        } else if run.is_held() {
            Ending::decided(FinalState::Missed, Reason::Suspended, Wall(0))
        } else if run.is_queued() {
            continue;
        } else {
            match rng.below(10) {
                0 => Ending::decided(FinalState::Lost, Reason::Unreachable, Wall(0)),
                1 => Ending::decided(FinalState::Missed, Reason::Unreachable, Wall(0)),
                2 => Ending::decided(FinalState::Skipped, Reason::SkipCode, Wall(0)),
                3 => ending(FinalState::Failed, 0),
                _ => ending(FinalState::Succeeded, 0),
            }
        };
        records.push(Record::Finished(Finished { run: id, ending, tail: Vec::new() }));
    }
    if records.is_empty() {
        return None;
    }
    Some(records.swap_remove(rng.below(records.len() as u64) as usize))
}

fn disturbance(rng: &mut Rng, state: &State) -> Record {
    let number = rng.below(JOBS);
    let Some(job) = state.job_named(&format!("j{number}")) else { return any_job(rng, number) };
    // The first node is the server, and always takes runs.
    let worker = node(2 + rng.below(u64::from(NODES) - 1) as u32);
    let runs = Vec::from_iter(state.open_runs().chain(state.owed_retries()).map(|(run, _)| run));
    let lost = state.lost_runs().next();
    match rng.below(24) {
        0..3 => any_job(rng, number),
        3 => Record::JobDelete { job: job.id, kill: rng.chance(1, 2) },
        4 | 5 if !runs.is_empty() => Record::Operation(Operation::Kill(any(rng, &runs))),
        6 => Record::Operation(Operation::Drain(worker, rng.chance(1, 2))),
        7 if rng.chance(1, 3) => Record::Operation(Operation::Remove(worker)),
        7 | 8 => Record::Node(member(worker.get(), &format!("n{}", worker.get()))),
        9 => Record::Operation(Operation::Pause(String::new())),
        10 => Record::Operation(Operation::Unpause),
        11 => Record::Operation(Operation::UnpauseSkipping),
        12 | 13 if let Some((run, _)) = lost => {
            let ending = ending(FinalState::Succeeded, 0);
            Record::Finished(Finished { run, ending, tail: Vec::new() })
        }
        14..18 if let Some(due) = job.due_times().next() => {
            let repeat = state.repeat(job, &due, false);
            let mut rerun = claim(rng, state, job);
            rerun.targets = vec![any(rng, &rerun.targets)];
            rerun.inputs = Inputs::default().repeating(repeat);
            Record::Claim(Claim { trigger: FireTrigger::Rerun, due: Some(due.at), ..rerun })
        }
        _ if job.timing.parent.is_empty() => {
            let due = Some(job.decided_until.plus(1));
            Record::Claim(Claim { trigger: FireTrigger::Schedule, due, ..claim(rng, state, job) })
        }
        _ => Record::Claim(claim(rng, state, job)),
    }
}
