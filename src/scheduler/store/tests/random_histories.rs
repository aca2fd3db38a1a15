//! Random records that mostly fit the state to which they are applied.

use super::*;
use crate::store::Inputs;
use crate::store::tests::random_records::any_condition;

/// A record that a leader might write next, or one that is slightly outdated.
fn next_record(rng: &mut Rng, state: &State) -> Record {
    let record = next_plain_record(rng, state);
    if rng.chance(1, 3) {
        return Record::Keyed(Box::new(KeyedRecord { key: any_key(rng), record }));
    }
    record
}

fn next_plain_record(rng: &mut Rng, state: &State) -> Record {
    let job = pick_job(rng, state);
    if state.open_runs().len() > 40 && rng.chance(2, 3) {
        return end_of(rng, state);
    }
    match rng.below(100) {
        0 if rng.chance(1, 2) => Record::EpochStart { leader: node(rng.below(3) as u32 + 1) },
        0 => Record::RestoreCommit(RestoreCommit {
            restore: 1 + rng.below(2),
            jobs: match rng.below(4) {
                0 => maybe(rng, |rng| rng.below(3) as u32),
                _ => Some(state.staged.entries(Index(0), state.applied()).count() as u32),
            },
            replace: rng.chance(1, 4),
            foreign: maybe(rng, any_foreign_backup),
        }),
        1 => Record::Config(Servers::of(ClusterId(5), some_nodes(rng))),
        2 => Record::Node(member(rng.below(9) as u32 + 1, &any_text(rng, 9))),
        3..10 => {
            let put = put_of(rng, job);
            match rng.below(5) {
                0 => {
                    let restore = if rng.chance(1, 9) { 2 } else { 1 };
                    Record::RestorePart(Box::new(part_of(rng, restore, put)))
                }
                1 => Record::Rollback(Box::new(Rollback { to: rng.below(9), put })),
                2 => any_return(rng, put),
                3 if rng.chance(1, 2) => Record::Withdrawal(as_callback(put)),
                3 => Record::LatePut(Box::new(LatePut {
                    withdraws: rng.chance(1, 2),
                    put: as_callback(put),
                })),
                _ => Record::JobPut(put),
            }
        }
        10 | 11 => {
            let job = job.map_or(JobId(77), |job| job.id);
            Record::JobDelete { job, kill: rng.chance(1, 3) }
        }
        12..15 => {
            let runs = state.open_runs().chain(state.owed_retries()).map(|(run, _)| run);
            let runs: Vec<RunId> = runs.collect();
            let none = RunId { group: Index(1), node: node(1), attempt: 1 };
            let run = if runs.is_empty() { none } else { any(rng, &runs) };
            Record::Operation(any_operation(rng, run))
        }
        15 => {
            let job = job.map_or(JobId(77), |job| job.id);
            let until = rng.below(2_000) as i64;
            let deleted = state.deleted_jobs().map(|job| job.id).take(2);
            Record::Operation(match rng.below(5) {
                4 if until % 2 == 0 => {
                    let node = node(1 + until as u32 / 2 % 9);
                    Operation::AcknowledgeNode(job, node, state.applied(), any_text(rng, 9))
                }
                4 => Operation::Acknowledge(job, state.applied(), any_text(rng, 9)),
                0 => Operation::ClearVersions(deleted.chain([job]).collect()),
                1 => Operation::Unsilence(job),
                2 => {
                    Operation::PlanSilence(job, Second(until / 2), Second(until), any_text(rng, 9))
                }
                _ => Operation::Silence(job, Second(until), any_text(rng, 9)),
            })
        }
        16 if rng.chance(1, 4) => Record::Stop { node: node(rng.below(9) as u32 + 1) },
        16 if rng.chance(1, 4) => {
            let end = Second(rng.below(2_000) as i64);
            Record::Operation(Operation::DrainUntil(node(rng.below(9) as u32 + 1), end))
        }
        16 => {
            Record::Condition { node: node(rng.below(9) as u32 + 1), condition: any_condition(rng) }
        }
        17..21 if state.open_runs().len() > 0 => {
            let open: Vec<RunId> = state.open_runs().map(|(run, _)| run).collect();
            Record::Move { run: any(rng, &open), node: node(rng.below(6) as u32 + 1) }
        }
        17..50 => claim_of(rng, state, job),
        50..70 if state.owed_retries().len() > 0 => retry_of(rng, state),
        50..90 => end_of(rng, state),
        97 if rng.chance(1, 2) => any_record(rng, 19),
        95 if rng.chance(1, 2) => any_record(rng, 25),
        94 if rng.chance(1, 2) => any_record(rng, 26),
        96 => Record::ClockReturned(ClockReturn {
            job: job.map_or(JobId(77), |job| job.id),
            clock_era: state.clock_era(),
            until: Second(rng.below(2_000) as i64),
        }),
        90..98 => skip_of(rng, state, job),
        98 if rng.chance(1, 2) => Record::HistoryCleared(job.map_or(JobId(77), |job| job.id)),
        98 if rng.chance(1, 2) => any_record(rng, 18),
        98 => Record::Checkpoint { previous: None },
        _ if rng.chance(1, 2) => {
            let jobs = state.jobs().map(|job| job.id).filter(|_| rng.chance(1, 2)).collect();
            Record::ClockSetBack(SetBack { to: Second(rng.below(2_000) as i64), jobs })
        }
        _ => Record::ClockCorrected { to: Second(rng.below(2_000) as i64) },
    }
}

fn put_of(rng: &mut Rng, job: Option<&Job>) -> JobPut {
    JobPut {
        name: format!("job{}", rng.below(12)),
        spec: match rng.below(3) {
            0 => any_bytes(rng, 40),
            _ => {
                let lock = ["lock=a", "lock=b", "lock=c"];
                let kind = ["", "", "slots=2", "scope=node"];
                line_bytes(&[any(rng, &lock), any(rng, &kind)])
            }
        },
        timing: JobTiming {
            parent: any(rng, &["", "", "", "job1", "job2"]).into(),
            ..timing(any(rng, &["minute", "hour", "day"]))
        },
        facts: Facts { keep: any(rng, &[0, 1, 3, 100]), ..any_facts(rng) },
        mark: maybe(rng, |_| job.map_or(Second(500), |job| job.decided_until.plus(5))),
        anchor: maybe(rng, |rng| Second(rng.below(1_000) as i64)),
    }
}

fn as_callback(mut put: JobPut) -> JobPut {
    if let Ok(mut spec) = bellwether_job::Spec::from_bytes(&put.spec) {
        spec.executor = bellwether_job::Executor::Http;
        spec.schedule = "@at 1970-01-01T00:20:00Z".into();
        put.timing.schedule.clone_from(&spec.schedule);
        put.spec = spec.to_bytes();
    }
    put
}

fn pick_job<'a>(rng: &mut Rng, state: &'a State) -> Option<&'a Job> {
    let all: Vec<&Job> = state.jobs_by_name().collect();
    (!all.is_empty()).then(|| any(rng, &all))
}

fn some_nodes(rng: &mut Rng) -> Vec<NodeId> {
    (1..=5).filter(|_| rng.chance(1, 2)).map(node).collect()
}

fn claim_of(rng: &mut Rng, state: &State, job: Option<&Job>) -> Record {
    let stale = rng.chance(1, 20);
    let mark = job.map_or(Second(0), |job| job.decided_until);
    let ahead = 1 - 2 * i64::from(stale);
    let of_job = |&(id, _): &(JobId, Index)| Some(id) == job.map(|job| job.id);
    let parent = state.chained().find(of_job).map(|(_, end)| end);
    let claim = Claim {
        job: job.map_or(JobId(3), |job| job.id),
        version: job.map_or(0, |job| job.version).saturating_sub(stale.into()),
        due: maybe(rng, |rng| mark.plus(ahead * (1 + rng.below(60) as i64))),
        clock_era: state.clock_era() + u32::from(rng.chance(1, 50)),
        trigger: any(rng, &[FireTrigger::Schedule, FireTrigger::Catchup, FireTrigger::Manual]),
        targets: some_nodes(rng),
        parent,
        inputs: Inputs::default(),
    };
    Record::Claim(if rng.chance(1, 6) { rerun_of(rng, job, claim) } else { claim })
}

/// A rerun of a due time in the history that names it, or one of an older leader.
fn rerun_of(rng: &mut Rng, job: Option<&Job>, claim: Claim) -> Claim {
    let mark = job.map_or(Second(0), |job| job.decided_until);
    let rerun = Claim { trigger: FireTrigger::Rerun, due: Some(mark), parent: None, ..claim };
    let Some(job) = job else { return rerun };
    let Some(due) = job.due_times().nth(rng.below(4) as usize) else { return rerun };
    let original = job.original_of(&due);
    let repeat =
        Repeat { original, is_node_catchup: rng.chance(1, 3), successors: Successors::default() };
    Claim { due: Some(due.at), inputs: Inputs::default().repeating(repeat), ..rerun }
}

fn end_of(rng: &mut Rng, state: &State) -> Record {
    let open: Vec<RunId> = state.open_runs().map(|(run, _)| run).collect();
    let run = if open.is_empty() || rng.chance(1, 20) {
        let group = Index(1 + rng.below(state.applied().0 + 1));
        RunId { group, node: node(1), attempt: 1 }
    } else {
        any(rng, &open)
    };
    let end = any(rng, &ENDS);
    let mut ending = ending(end, state.applied().0 as i64);
    if end == FinalState::Missed && state.is_queued(run) {
        ending.reason = Some(Reason::Lock(LockMiss::Timeout));
    }
    Record::Finished(Finished { run, ending, tail: any_bytes(rng, 30) })
}

fn retry_of(rng: &mut Rng, state: &State) -> Record {
    let owed: Vec<RunId> = state.owed_retries().map(|(run, _)| run).collect();
    let run = any(rng, &owed);
    let run = if rng.chance(1, 20) { RunId { attempt: run.attempt + 1, ..run } } else { run };
    let node = if rng.chance(1, 2) { run.node } else { node(1 + rng.below(6) as u32) };
    let not_before = Wall(any_number(rng) as i64);
    Record::Retry(Retry { run, node, not_before })
}

fn skip_of(rng: &mut Rng, state: &State, job: Option<&Job>) -> Record {
    let mark = job.map_or(Second(0), |job| job.decided_until);
    let after = mark.plus(-i64::from(rng.chance(1, 20)));
    Record::Skip(Skip {
        job: job.map_or(JobId(3), |job| job.id),
        clock_era: state.clock_era(),
        after,
        until: after.plus(60),
        first: after.plus(1),
        count: rng.below(100) as u32,
        more: rng.chance(1, 9),
        reason: SkipReason::NoNode,
        parent: None,
        node: maybe(rng, |rng| node(1 + rng.below(2) as u32)),
    })
}

fn entry_after(rng: &mut Rng, state: &State, record: Record) -> Entry {
    let index = Index(state.applied().0 + 1);
    let epoch = Epoch(state.epoch().0 + u64::from(rng.chance(1, 500)));
    let wall = Wall(index.0 as i64 * 700 + rng.below(2_000) as i64);
    Entry { index, epoch, wall, actor: "test".into(), record }
}

/// Applies `count` more random records and returns them.
pub(super) fn apply_random(rng: &mut Rng, state: &mut State, count: usize) -> Vec<Entry> {
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        let record = next_record(rng, state);
        let entry = entry_after(rng, state, record);
        state.apply(entry.clone());
        state.check();
        entries.push(entry);
    }
    entries
}
