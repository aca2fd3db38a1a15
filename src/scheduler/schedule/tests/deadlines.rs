//! Tests of the times from which a job is late and a run takes too long.

use bellwether_base::ident::RunId;

use super::*;
use crate::schedule::{RecentRuns, earliest_start, usual_duration};
use crate::store::Skip;
use crate::store::{Ending, FinalState, Finished, Inputs, Reason};

/// An event in the history of a job: a run, or a skipped due time.
#[derive(Clone, Copy)]
enum Past {
    /// The run for this due time took so many seconds.
    Good(i64, i64),
    Bad(i64, i64),
    /// A user started a run at this time, which succeeded within a second.
    ByHand(i64),
    /// The run is still open.
    Open(i64),
    Missed(i64),
    /// The run was skipped for this reason.
    Skipped(i64, Reason),
}
use Past::{Bad, ByHand, Good, Missed, Open, Skipped};

/// A leader whose job `spec` has this history and keeps so many fires.
fn after(spec: &Spec, keep: u16, past: &[Past]) -> (Office, JobId) {
    let mut leader = Office::new();
    let id = leader.put(spec, 0);
    let Record::JobPut(put) = leader.anchored(id, 0) else { panic!("a job") };
    let facts = Facts { keep, ..put.facts };
    leader.apply(Record::JobPut(JobPut { facts, ..put }), at(0));
    leader.scheduler.job_put(&leader.state, id, &Utc);
    for event in past {
        let (due, end) = match *event {
            Good(due, seconds) => (due, Some((FinalState::Succeeded, seconds))),
            Bad(due, seconds) => (due, Some((FinalState::Failed, seconds))),
            ByHand(start) => (start, Some((FinalState::Succeeded, 1))),
            Skipped(due, _) => (due, Some((FinalState::Skipped, 0))),
            Open(due) | Missed(due) => (due, None),
        };
        let second = Second(BEGIN + due);
        let is_manual = matches!(event, ByHand(_));
        let record = match event {
            Missed(_) => Record::Skip(Skip {
                job: id,
                clock_era: 0,
                after: second.plus(-1),
                until: second,
                first: second,
                count: 1,
                more: false,
                reason: SkipReason::WindowPassed,
                parent: None,
                node: None,
            }),
            _ => Record::Claim(Claim {
                job: id,
                version: leader.state.job(id).unwrap().version,
                due: (!is_manual).then_some(second),
                clock_era: 0,
                trigger: if is_manual { FireTrigger::Manual } else { FireTrigger::Schedule },
                targets: vec![NodeId::new(1).unwrap()],
                parent: None,
                inputs: Inputs::default(),
            }),
        };
        let change = leader.apply(record, at(due));
        let (Some((end, seconds)), StateChange::Claimed(_, group)) = (end, change) else {
            continue;
        };
        let run = RunId { group, node: NodeId::new(1).unwrap(), attempt: 1 };
        let finished = at(due + seconds).wall;
        let decided = Ending::decided(end, Reason::Overlap, finished);
        let duration_ms = seconds as u64 * 1_000;
        let reason = if let Skipped(_, reason) = event { Some(*reason) } else { None };
        let ending = Ending { reason, started: at(due).wall, duration_ms, ..decided };
        let record = Record::Finished(Finished { run, ending, tail: Vec::new() });
        leader.apply(record, at(due + seconds));
    }
    (leader, id)
}

const HOUR: i64 = 3_600;

/// Each row has the history of an hourly job, how many failures in a row it has, and the times from
/// which it is late and its open run takes too long. A run may start a minute late, and take twice
/// the longest time, but at least a minute.
#[test]
fn a_job_is_late_when_the_first_due_time_since_its_last_success_has_led_to_none() {
    let hourly = spec("0 * * * *");
    let good = [Good(HOUR, 100), Good(2 * HOUR, 40), Good(3 * HOUR, 100)];
    for (past, failures, late, long) in [
        // A new job is not late before its first due time.
        (&[][..], 0, HOUR + 120, None),
        (&[Good(HOUR, 10)], 0, 2 * HOUR + 120, None),
        (&[Good(HOUR, 100)], 0, 2 * HOUR + 260, None),
        // This run ends after the next due time.
        (&[Good(HOUR, HOUR + 10)], 0, 3 * HOUR + 60 + 2 * (HOUR + 10), None),
        (&[Good(HOUR, 10), Bad(2 * HOUR, 99)], 1, 2 * HOUR + 120, None),
        (&[Good(HOUR, 10), Bad(2 * HOUR, 9), Bad(3 * HOUR, 9)], 2, 2 * HOUR + 120, None),
        (&[Bad(HOUR, 9), Bad(2 * HOUR, 9), Good(3 * HOUR, 9)], 0, 4 * HOUR + 120, None),
        (&[Bad(HOUR, 9), ByHand(HOUR + 60)], 0, 2 * HOUR + 120, None),
        (&[Good(HOUR, 10), Missed(2 * HOUR), Missed(3 * HOUR)], 0, 2 * HOUR + 120, None),
        (&[Good(HOUR, 10), Open(2 * HOUR)], 0, 2 * HOUR + 120, Some(8 * HOUR)),
        (&[good[0], good[1], good[2], Open(4 * HOUR)], 0, 4 * HOUR + 260, Some(4 * HOUR + 300)),
        (&[good[1]; 1], 0, 3 * HOUR + 140, None),
        // Nothing was to be done, or an operator did not want it.
        (&[Good(HOUR, 9), Skipped(2 * HOUR, Reason::SkipCode)], 0, 3 * HOUR + 120, None),
        (&[Missed(HOUR), Skipped(2 * HOUR, Reason::ConditionFalse)], 0, 3 * HOUR + 120, None),
        (&[Bad(HOUR, 9), Skipped(2 * HOUR, Reason::SkipCode)], 1, 3 * HOUR + 120, None),
        (&[Good(HOUR, 9), Skipped(2 * HOUR, Reason::Suspended)], 0, 3 * HOUR + 120, None),
        (&[Good(HOUR, 9), Skipped(2 * HOUR, Reason::AlreadyActive)], 0, 2 * HOUR + 120, None),
    ] {
        let (leader, id) = after(&hourly, 100, past);
        let job = leader.state.job(id).unwrap();
        let recent = RecentRuns::of(job);
        let relative = |second: Second| second.0 - BEGIN;
        let found = (
            recent.failures,
            leader.scheduler.late_from(&leader.state, job, &recent, 1).map(relative),
            recent.long_run(job, &earliest_start).map(|(from, _)| relative(from)),
        );
        assert_eq!(found, (failures, Some(late), long), "{:?}", job.executions().count());
    }
}

#[test]
fn a_job_that_has_never_had_anything_to_do_is_late_after_its_expect() {
    let expect = Spec { expect: Some(Duration::from_mins(90)), ..spec("0 * * * *") };
    let past = [Skipped(HOUR, Reason::SkipCode), Skipped(2 * HOUR, Reason::SkipCode)];
    let (leader, id) = after(&expect, 100, &past);
    let job = leader.state.job(id).unwrap();
    let late = leader.scheduler.late_from(&leader.state, job, &RecentRuns::of(job), 1);
    assert_eq!(late, Some(job.created.second().plus(5_400)));
}

#[test]
fn a_job_with_spread_is_late_only_after_its_last_offset() {
    let spread = Spec { spread: Some(Duration::from_mins(30)), ..spec("0 * * * *") };
    let (leader, id) = after(&spread, 100, &[Open(HOUR)]);
    let job = leader.state.job(id).unwrap();
    let late = leader.scheduler.late_from(&leader.state, job, &RecentRuns::of(job), 1);
    assert_eq!(late, Some(Second(BEGIN + HOUR + 1_800 + 120)));
}

/// Each row has the history of a job, and how many seconds its runs usually take.
#[test]
fn the_last_successes_tell_how_long_a_run_usually_takes() {
    let failures: Vec<Past> = (10..110).map(|minute| Bad(60 * minute, 1)).collect();
    let good = |range: Range<i64>| range.map(|minute| Good(60 * minute, minute));
    for (past, usual) in [
        (vec![Good(60, 9), Good(120, 9), Bad(180, 5), Open(240)], None),
        (vec![Good(60, 9), Bad(120, 1), Good(180, 50), Good(240, 8), Open(300)], Some(9)),
        // The last 20 count.
        (good(1..41).collect(), Some(31)),
        // Older runs are not searched.
        (good(1..5).chain(failures[..96].to_vec()).collect(), Some(3)),
        (good(1..5).chain(failures).collect(), None),
    ] {
        let count = past.len();
        let (leader, id) = after(&spec("* * * * *"), 200, &past);
        let found = usual_duration(leader.state.job(id).unwrap());
        assert_eq!(found, usual.map(Duration::from_secs), "{count} runs");
    }
}

/// A job that fails each minute would otherwise never be late.
#[test]
fn a_short_history_does_not_make_a_failing_job_look_better() {
    let past: Vec<Past> = (1..200).map(|minute| Bad(60 * minute, 1)).collect();
    let succeeded = [&[Good(60, 1)], &past[1..]].concat();
    for (keep, past, late) in [
        (100, &past, 60 + 120),
        (3, &past, 60 + 120),
        (0, &past, 60 + 120),
        (100, &succeeded, 120 + 120),
        (3, &succeeded, 120 + 120),
        (0, &succeeded, 120 + 120),
    ] {
        let (leader, id) = after(&spec("* * * * *"), keep, past);
        let job = leader.state.job(id).unwrap();
        let recent = RecentRuns::of(job);
        let found = leader.scheduler.late_from(&leader.state, job, &recent, 1);
        assert_eq!(found, Some(Second(BEGIN + late)), "{keep}");
        assert_eq!(recent.failures, u32::from(keep.max(1)), "{keep}");
    }
}

#[test]
fn only_jobs_with_due_times_can_be_late_and_notices_may_wait_for_further_ones() {
    let with = |schedule: &str, disabled| Spec { disabled, ..spec(schedule) };
    for (spec, due_times, late) in [
        (with("0 * * * *", false), 1, Some(2 * HOUR + 120)),
        (with("0 * * * *", false), 3, Some(4 * HOUR + 120)),
        (with("0 * * * *", true), 1, None),
        (with("@manually", false), 1, None),
        (Spec { start_deadline: Duration::from_mins(15), ..spec("0 * * * *") }, 1, Some(8_160)),
    ] {
        let (leader, id) = after(&spec, 100, &[ByHand(HOUR + 9), ByHand(HOUR + 10)]);
        let job = leader.state.job(id).unwrap();
        let found = leader.scheduler.late_from(&leader.state, job, &RecentRuns::of(job), due_times);
        assert_eq!(found, late.map(|late| Second(BEGIN + late)), "{spec:?}");
    }
}

#[test]
fn expect_applies_before_the_first_success() {
    let with = |schedule| Spec { expect: Some(Duration::from_hours(2)), ..spec(schedule) };
    let later = Spec { starts_at: Some(at(9 * HOUR).wall), ..with("@manually") };
    for (spec, past, late) in [
        (with("0 * * * *"), &[Good(HOUR, 10)][..], Some(3 * HOUR + 10)),
        (with("0 * * * *"), &[Missed(HOUR)], Some(2 * HOUR)),
        (with("0 * * * *"), &[Open(HOUR)], Some(2 * HOUR)),
        (with("@every 5h"), &[], Some(5 * HOUR + 120)),
        (with("@manually"), &[], Some(2 * HOUR)),
        (later, &[], Some(11 * HOUR)),
        (Spec { disabled: true, ..with("@manually") }, &[], None),
    ] {
        let (leader, id) = after(&spec, 100, past);
        let job = leader.state.job(id).unwrap();
        let found =
            leader.scheduler.overdue_from(&leader.state, job, &RecentRuns::of(job), &|_| None, 1);
        assert_eq!(found, late.map(|late| Second(BEGIN + late)), "{spec:?}");
    }
}

#[test]
fn a_live_process_postpones_lateness_until_it_is_long() {
    let hourly = spec("0 * * * *");
    let warning = Spec { warn_after: Some(Duration::from_mins(10)), ..hourly.clone() };
    let expecting = Spec { expect: Some(Duration::from_secs(4_000)), ..hourly.clone() };
    let usual = [Good(HOUR, 900), Good(2 * HOUR, 900), Good(3 * HOUR, 900), Open(4 * HOUR)];
    for (spec, past, late) in [
        (&hourly, &[Open(HOUR)][..], 7 * HOUR),
        (&warning, &[Open(HOUR)], HOUR + 600),
        (&hourly, &usual, 4 * HOUR + 2_700),
        (&hourly, &[Bad(HOUR, 9), Bad(2 * HOUR, 9), Open(3 * HOUR)], 7 * HOUR),
        (&hourly, &[Missed(HOUR), Open(2 * HOUR)], 8 * HOUR),
        (&expecting, &[Good(HOUR, 0), Open(2 * HOUR)], HOUR + 4_000),
    ] {
        let (leader, id) = after(spec, 100, past);
        let job = leader.state.job(id).unwrap();
        let recent = RecentRuns::of(job);
        let due = leader.scheduler.success_due(&leader.state, job, &recent, &earliest_start, 1);
        assert_eq!(due, Some(Second(BEGIN + late)));
    }
}
