//! A rolling job whose command is broken on some hosts, until the operator repairs it and resumes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use bellwether_base::fault::InjectedFault;
use bellwether_base::rng::{Rng, mix};

use super::super::fleet::node_name;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{Attempts, Counts, History, PERIOD_MS, PERIODS, SCHEDULE, SERVERS};
use super::{check_detects, ended_ms, env, search, started_ms};
use crate::tests::witness::ENDS;

const FEW_AT_A_TIME: &str = "at most N hosts are unfinished";
const FAILURE_STOPS: &str = "no host starts after a failure";
const IN_ORDER: &str = "failing hosts go first and alone, and the others by name";
const RERUN_RESUMES: &str = "after the repair, each host has succeeded once";
/// The longest way of a report to the leader, and of an order back.
const IN_FLIGHT_MS: i64 = 1_000;
const JOB: &str = "roll";

const MINIMUMS: [(&str, u64); 6] = [
    ("failovers", 10),
    ("outages", 3),
    ("reruns", 10),
    ("stops", 15),
    ("rolls that begin with failing hosts", 8),
    ("retries", 5),
];

#[test]
fn a_roll_takes_few_hosts_at_a_time_and_stops_at_a_failure() {
    search("ROLL", 20, live, &MINIMUMS);
}

#[test]
fn a_roll_over_200_hosts_stops_and_resumes() {
    live_on(200, 20, Rng::new(2));
}

#[test]
fn the_oracle_detects_each_fault_of_rolls() {
    check_detects(live, InjectedFault::RetryFreesTurn, FEW_AT_A_TIME);
    check_detects(live, InjectedFault::TurnsPerFire, FEW_AT_A_TIME);
    check_detects(live, InjectedFault::RollIgnoresFailure, FAILURE_STOPS);
}

fn live(seed: u64) -> Counts {
    let mut rng = Rng::new(mix(seed ^ 0x7011));
    let hosts = [3, 6, 11][rng.below(3) as usize];
    let at_a_time = [1, 1, 2, 3][rng.below(4) as usize];
    live_on(hosts, at_a_time, rng)
}

fn live_on(hosts: usize, at_a_time: usize, rng: Rng) -> Counts {
    let mut history = History::new(hosts, rng);
    history.fleet.pass_seconds(20);
    let mut ends = vec![b'?'; SERVERS + hosts];
    for _ in 0..history.rng.below(3) {
        ends[history.pick_worker()] = b'F';
    }
    let mut broken = env(history.rng.pick(&[0, 0, 20]), 3_000);
    broken[ENDS] = String::from_utf8(ends).unwrap().into();
    let job = json!({
        "name": JOB, "schedule": SCHEDULE, "command": "work", "env": broken, "run_on": "all",
        "rolling": at_a_time, "retries": history.rng.pick(&[0, 1]), "start_deadline": "30s",
        "concurrency": history.rng.pick(&["allow", "forbid"]),
    });
    println!("{job}");
    history.fleet.post("/v1/jobs", &job);
    for period in 1..=PERIODS {
        history.fleet.pass_until(period * PERIOD_MS - 3_000);
        if history.rng.chance(1, 6) {
            let worker = history.pick_worker();
            history.say("outages", &node_name(worker));
            history.fleet.world.fault(Fault::Stop(worker, 100 * SECOND));
        }
        let delay_ms = history.rng.below(6_000);
        history.fleet.pass_until(period * PERIOD_MS + delay_ms);
        if history.rng.chance(1, 2) {
            history.fail_over();
        }
    }
    history.fleet.pass_until((PERIODS + 1) * PERIOD_MS);
    history.come_to_rest();
    history.edit(JOB, &json!({"env": env(0, 3_000)}));
    assert!(history.rerun(JOB, false) <= 1, "{RERUN_RESUMES}: several nights are rolled again");
    history.come_to_rest();
    history.print_processes();
    history.check_resumed();
    // A manual run and a backfill are open at the same time.
    history.fleet.post(&format!("/v1/jobs/{JOB}/run"), &Value::Null);
    history.fleet.post(&format!("/v1/jobs/{JOB}/rerun?all&at=2026-06-01T00:02:00Z"), &Value::Null);
    history.come_to_rest();
    history.check_rolls(at_a_time);
    history.counts
}

impl History {
    fn check_resumed(&mut self) {
        let mut successes = BTreeMap::<(&str, &str), u64>::new();
        for process in self.fleet.processes().filter(|it| it.has_succeeded()) {
            *successes.entry((&process.scheduled_for, &process.node)).or_default() += 1;
        }
        assert!(successes.values().all(|count| *count == 1), "{RERUN_RESUMES}: {successes:?}");
        let newest = successes.keys().map(|(due, _)| *due).max();
        let hosts = successes.keys().filter(|(due, _)| Some(*due) == newest).count();
        assert_eq!(hosts, self.hosts, "{RERUN_RESUMES}: {successes:?}");
        assert_eq!(self.fleet.open_incidents(), Vec::<Value>::new(), "{RERUN_RESUMES}");
    }

    fn check_rolls(&mut self, at_a_time: usize) {
        let mut seen = Vec::new();
        let all = self.attempts(JOB);
        for (at, host) in all.iter().enumerate() {
            let start = started_ms(host.first());
            let unfinished =
                all[..at].iter().filter(|it| ended_ms(it.last()) > Some(start)).count();
            assert!(unfinished < at_a_time, "{FEW_AT_A_TIME}: {:?}", host.first());
            if host.0.len() > 1 {
                seen.push("retries");
            }
        }
        let mut failing = BTreeSet::new();
        for roll in all.chunk_by(|one, next| one.first().group() == next.first().group()) {
            if !failing.is_empty() {
                seen.push("rolls that begin with failing hosts");
            }
            if self.check_roll(roll, at_a_time, &failing) {
                seen.push("stops");
            }
            for host in roll.iter().filter(|host| !host.last().has_succeeded()) {
                failing.insert(host.last().node.as_str());
            }
            for host in roll.iter().filter(|host| host.last().has_succeeded()) {
                // The rerun of an older due time does not end a newer failure.
                let due = &host.last().scheduled_for;
                let mut failures = all.iter().filter(|it| !it.last().has_succeeded());
                let is_newer = |it: &Attempts<'_>| {
                    it.last().node == host.last().node
                        && it.last().started < host.last().started
                        && it.last().scheduled_for > *due
                };
                if !failures.any(is_newer) {
                    failing.remove(host.last().node.as_str());
                }
            }
        }
        for what in seen {
            self.count(what);
        }
    }

    /// Returns whether a host of `roll` has failed.
    fn check_roll(
        &self,
        roll: &[Attempts<'_>],
        at_a_time: usize,
        failing: &BTreeSet<&str>,
    ) -> bool {
        let is_failing = |host: &Attempts<'_>| failing.contains(host.first().node.as_str());
        for host in roll {
            let start = started_ms(host.first());
            for earlier in roll.iter().filter(|it| is_failing(it) && !is_failing(host)) {
                assert!(ended_ms(earlier.last()) <= Some(start), "{IN_ORDER}: {:?}", host.first());
            }
            for failed in roll.iter().filter(|it| !it.last().has_succeeded()) {
                let end = ended_ms(failed.last()).expect("no host loses its power");
                // With several at a time, another host may have had its turn already.
                let is_in_flight =
                    at_a_time > 1 && (start < end + IN_FLIGHT_MS || self.is_near_failover(end));
                assert!(start < end || is_in_flight, "{FAILURE_STOPS}: {:?}", host.first());
            }
        }
        if at_a_time == 1 {
            let is_sorted = roll.is_sorted_by_key(|it| (!is_failing(it), &it.first().node));
            assert!(is_sorted, "{IN_ORDER}: {:?}", roll[0].first());
        }
        roll.iter().any(|host| !host.last().has_succeeded())
    }
}
