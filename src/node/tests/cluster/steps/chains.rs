//! Random trees of jobs below one job for all hosts. The oracle folds the table of `parent_on` over
//! the ends of the processes on each host, and compares the starts and their variables.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use bellwether_base::fault::InjectedFault;
use bellwether_base::rng::{Rng, mix};
use bellwether_http::Method;
use bellwether_scheduler::store::{SCHEMA, SCHEMA_MIN};

use super::super::fleet::{items, ms_of, node_name, text};
use super::super::machine::{MS, SECOND};
use super::super::plan::Fault;
use super::{Counts, History, PERIOD_MS, PERIODS, SCHEDULE, SERVERS};
use super::{check_detects, ended_ms, env, search, started_ms};
use crate::tests::witness::{IDLE_CODE, IDLE_PERCENT, ProcessEnd, Witness};

const STARTS_AS_THE_TABLE_SAYS: &str = "each result of a parent starts its child once, or never";
const STARTS_AT_ONCE: &str = "a host does not wait for the others";
const BARRIER_WAITS: &str = "a barrier starts after all hosts";
/// Far below the time for which a host hangs.
const AT_ONCE_MS: i64 = 3_000;
const ROOT: &str = "j0";
const START_DEADLINE_MS: i64 = 40_000;

const MINIMUMS: [(&str, u64); 12] = [
    ("failovers", 10),
    ("outages", 5),
    ("power losses", 2),
    ("kills", 2),
    ("reruns", 20),
    ("reruns while a host hangs", 3),
    ("pauses", 3),
    ("starts after a success", 200),
    ("starts after a failure", 50),
    ("starts after a failure further up", 10),
    ("starts while a host hangs", 50),
    ("starts of barriers", 10),
];

#[derive(Debug)]
struct Child {
    name: String,
    parent: String,
    on: &'static str,
    is_barrier: bool,
}

/// A result that a job passes to its children.
#[derive(Clone, Debug)]
struct Event {
    result: &'static str,
    /// `None` if nobody can tell when the cluster learns of it.
    at: Option<i64>,
    is_own: bool,
}

/// The events of a job, by host and due time of the first job.
type Events = BTreeMap<(String, String), Vec<Event>>;

#[test]
fn each_host_follows_its_own_results() {
    search("CHAIN", 24, live, &MINIMUMS);
}

#[test]
fn a_chain_on_200_hosts_follows_each() {
    live_on(200, Rng::new(1));
}

#[test]
fn the_oracle_detects_each_fault_of_chains() {
    check_detects(live, InjectedFault::ChildWaitsForAllNodes, STARTS_AT_ONCE);
    check_detects(live, InjectedFault::ChildFollowsTwice, "a child gets each fire once");
    check_detects(live, InjectedFault::FailureBeforeLastRetry, "runs wait for their offset");
}

#[test]
fn an_upgrade_in_the_middle_of_a_chain_loses_and_repeats_no_step() {
    search("CHAIN", 8, live_through_upgrade, &[("reruns", 8)]);
}

fn live(seed: u64) -> Counts {
    let mut rng = Rng::new(mix(seed ^ 0xc4a1));
    let hosts = [3, 4, 6, 9][rng.below(4) as usize];
    live_on(hosts, rng)
}

fn live_on(hosts: usize, rng: Rng) -> Counts {
    let mut history = History::new(hosts, rng);
    history.fleet.pass_seconds(20);
    let children = history.create_tree();
    let mut pauses = Vec::new();
    for period in 1..=PERIODS {
        history.live_through(period * PERIOD_MS, &mut pauses);
    }
    history.fleet.pass_until((PERIODS + 2) * PERIOD_MS);
    history.come_to_rest();
    history.rerun(ROOT, true);
    history.come_to_rest();
    history.print_processes();
    let mut of_root = history.own_events(ROOT);
    history.add_losses_without_process(&mut of_root);
    let mut events = BTreeMap::from([(ROOT, of_root)]);
    for child in &children {
        let of_parent = &events[child.parent.as_str()];
        if child.is_barrier {
            history.check_barrier(child, of_parent);
        } else {
            let of_child = history.check_follower(child, of_parent, &pauses);
            events.insert(&child.name, of_child);
        }
    }
    history.counts
}

/// The servers begin with the schema of the previous release, and restart one by one. Whichever
/// rules a due time gets, each host has done each step once when its failures are mended.
fn live_through_upgrade(seed: u64) -> Counts {
    let mut history = History::new(5, Rng::new(mix(seed ^ 0x0709)));
    for machine in &mut history.fleet.world.machines {
        machine.schema = SCHEMA_MIN;
    }
    history.fleet.pass_seconds(20);
    history.create(json!({"name": ROOT, "schedule": SCHEDULE, "run_on": "all"}), env(25, 40_000));
    history.create(json!({"name": "j1", "parent_job": ROOT, "run_on": "parent"}), env(0, 9_000));
    history.create(json!({"name": "j2", "parent_job": "j1", "run_on": "parent"}), env(0, 900));
    let begin = (1 + history.rng.below(2)) * PERIOD_MS - 20_000 + history.rng.below(50_000);
    history.fleet.pass_until(begin);
    assert_eq!(history.fleet.world.watch.oracle.state.schema(), SCHEMA_MIN);
    for at in 0..SERVERS {
        history.fleet.world.machines[at].schema = SCHEMA;
        history.fleet.world.fault(Fault::Stop(at, SECOND));
        history.fleet.pass_seconds(8);
    }
    history.fleet.pass_until((PERIODS + 1) * PERIOD_MS);
    assert_eq!(history.fleet.world.watch.oracle.state.schema(), SCHEMA);
    history.edit(ROOT, &json!({"env": env(0, 900)}));
    for period in 1..=PERIODS {
        let path = format!("/v1/jobs/{ROOT}/rerun?at=2026-06-01T00:0{}:00Z", 2 * period);
        if history.fleet.request(Method::Post, &path, &Value::Null).0 < 300 {
            history.say("reruns", &path);
        }
    }
    history.come_to_rest();
    history.print_processes();
    for job in [ROOT, "j1", "j2"] {
        let events = history.own_events(job);
        assert_eq!(events.len() as u64, 5 * PERIODS, "{job} has not run everywhere");
        for (key, events) in events {
            let successes = events.iter().filter(|it| it.result == "succeeded").count();
            assert_eq!(successes, 1, "{job} on {key:?}");
        }
    }
    history.counts
}

/// The table of the manual.
fn starts(on: &str, result: &str) -> bool {
    let is_failure = ["failed", "timed_out", "killed", "lost"].contains(&result);
    match on {
        "success" => result == "succeeded",
        "failure" => is_failure,
        _ => is_failure || result == "succeeded" || result == "skipped",
    }
}

fn key_of(process: &Witness) -> (String, String) {
    let due = process.parent_scheduled_for.as_ref().unwrap_or(&process.scheduled_for);
    (process.node.clone(), due.clone())
}

impl History {
    fn create(&mut self, mut job: Value, env: Value) {
        job["command"] = "work".into();
        job["env"] = env;
        println!("{job}");
        self.fleet.post("/v1/jobs", &job);
    }

    /// Returns the children, each after its parent.
    fn create_tree(&mut self) -> Vec<Child> {
        let root = json!({
            "name": ROOT, "schedule": SCHEDULE, "run_on": "all", "catchup": "all",
            "start_deadline": format!("{}s", START_DEADLINE_MS / 1_000),
            "timeout": self.rng.pick(&["", "", "50s"]),
        });
        let lasts_max_ms = self.rng.pick(&[3_000, 60_000, 60_000]);
        self.create_step(root, lasts_max_ms);
        let mut children: Vec<Child> = Vec::new();
        let mut parents = vec![ROOT.to_owned()];
        for number in 1..=2 + self.rng.below(4) {
            let is_barrier = self.rng.chance(1, 5);
            let newest = parents.len() - 1;
            let parent = if is_barrier { 0 } else { self.rng.pick(&[newest, newest, newest / 2]) };
            let on = self.rng.pick(&["success", "success", "failure", "always"]);
            let child = Child {
                name: format!("j{number}"),
                parent: parents[parent].clone(),
                on,
                is_barrier,
            };
            let job = json!({
                "name": child.name, "parent_job": child.parent, "parent_on": on,
                "run_on": if is_barrier { "any" } else { "parent" },
            });
            self.create_step(job, 2_000);
            if !is_barrier {
                parents.push(child.name.clone());
            }
            children.push(child);
        }
        children
    }

    fn create_step(&mut self, mut job: Value, lasts_max_ms: u64) {
        job["retries"] = self.rng.pick(&[0, 0, 1]).into();
        job["skip_codes"] = IDLE_CODE.to_string().into();
        let mut env = env(self.rng.pick(&[0, 20, 40]), lasts_max_ms);
        env[IDLE_PERCENT] = self.rng.pick(&["0", "0", "30"]).into();
        if job["name"] == ROOT && lasts_max_ms > 3_000 {
            job["retries"] = 0.into();
        }
        self.create(job, env);
    }

    /// Hosts go away only while no child can be waiting for them, so that no step has a reason not
    /// to start.
    fn live_through(&mut self, begin: u64, pauses: &mut Vec<i64>) {
        self.fleet.pass_until(begin - 3_000);
        let is_quiet = self.fleet.is_idle();
        let worker = self.pick_worker();
        let is_present = self.fleet.world.machines[worker].node.is_some();
        let fault = if is_quiet && is_present { self.rng.below(6) } else { 5 };
        if fault < 2 {
            let away_ms = self.rng.pick(&[50_000, 170_000]);
            self.say("outages", &node_name(worker));
            self.fleet.world.fault(Fault::Stop(worker, away_ms * MS));
        }
        self.fleet.pass_until(begin + 1_000);
        let processes = self.fleet.processes().filter(|it| it.node == node_name(worker));
        let open = Vec::from_iter(processes.filter(|it| it.ended.is_none()).cloned());
        if let [hanging] = &open[..]
            && hanging.job == ROOT
            && hanging.lasts.as_secs() > 5
        {
            if fault == 2 {
                self.say("power losses", &hanging.id);
                self.fleet.world.fault(Fault::Machine(worker, 20 * SECOND));
            } else if fault == 3 {
                self.say("kills", &hanging.id);
                let path = format!("/v1/jobs/{ROOT}/executions/{}/kill", hanging.id);
                self.fleet.post(&path, &Value::Null);
            }
        }
        let delay_ms = self.rng.pick(&[100, 600, 1_600, 9_000]);
        self.fleet.pass_until(begin + 1_000 + delay_ms);
        match self.rng.below(6) {
            0..3 => self.fail_over(),
            3 => {
                self.say("pauses", "");
                pauses.push(self.fleet.now_ms() as i64);
                self.fleet.post("/v1/pause", &json!({"for": "20s"}));
            }
            _ => {}
        }
        self.fleet.pass_until(begin + 35_000);
        let hangs = self.fleet.processes().any(|it| it.job == ROOT && it.ended.is_none());
        if self.rerun(ROOT, false) > 0 && hangs {
            self.count("reruns while a host hangs");
        }
    }

    /// The result of the last attempt of each fire of `job`.
    fn own_events(&self, job: &str) -> Events {
        let mut events = Events::new();
        for attempts in self.attempts(job) {
            let result = match attempts.last().ended.map(|(_, end)| end) {
                Some(ProcessEnd::Succeeded) => "succeeded",
                Some(ProcessEnd::Idle) => "skipped",
                Some(ProcessEnd::Failed) => "failed",
                Some(ProcessEnd::TimedOut) => "timed_out",
                Some(ProcessEnd::Killed) => "killed",
                None => "lost",
            };
            let event = Event { result, at: ended_ms(attempts.last()), is_own: true };
            events.entry(key_of(attempts.first())).or_default().push(event);
        }
        events
    }

    /// A new leader cannot know whether a host that is away has got its order. The history then
    /// shows a lost run, although there was no process.
    fn add_losses_without_process(&mut self, events: &mut Events) {
        for run in items(&self.fleet.get(&format!("/v1/jobs/{ROOT}/executions"))) {
            if run["state"] == "lost" && self.fleet.processes().all(|it| run["id"] != *it.id) {
                let key = (text(&run["node_name"]).into(), text(&run["scheduled_for"]).into());
                events.entry(key).or_default().push(Event {
                    result: "lost",
                    at: None,
                    is_own: true,
                });
            }
        }
    }

    /// Compares the starts of `child` with the events of its parent. Returns its own events.
    fn check_follower(&mut self, child: &Child, of_parent: &Events, pauses: &[i64]) -> Events {
        let mut events = self.own_events(&child.name);
        let mut found = BTreeMap::<_, Vec<Witness>>::new();
        for attempts in self.attempts(&child.name) {
            found.entry(key_of(attempts.first())).or_default().push(attempts.first().clone());
        }
        for (key, of_host) in of_parent {
            let mut starts_left = found.remove(key).unwrap_or_default();
            let mut of_host = of_host.clone();
            of_host.sort_by_key(|event| event.at);
            for event in of_host {
                if !starts(child.on, event.result) {
                    let result = if event.result == "succeeded" { "skipped" } else { event.result };
                    let passed = Event { result, is_own: false, ..event };
                    events.entry(key.clone()).or_default().push(passed);
                    continue;
                }
                let follows = |start: &Witness| {
                    start.parent_result.as_deref() == Some(event.result)
                        && event.at <= Some(started_ms(start))
                };
                let Some(at) = starts_left.iter().position(follows) else {
                    panic!("{STARTS_AS_THE_TABLE_SAYS}: {child:?} lacks {event:?} on {key:?}");
                };
                self.check_start(&starts_left.remove(at), &event, pauses);
            }
            assert!(starts_left.is_empty(), "{STARTS_AS_THE_TABLE_SAYS}: {starts_left:?}");
        }
        assert!(found.is_empty(), "{STARTS_AS_THE_TABLE_SAYS}: {found:?}");
        events
    }

    fn check_start(&mut self, start: &Witness, event: &Event, pauses: &[i64]) {
        self.count(match event.result {
            "succeeded" | "skipped" => "starts after a success",
            _ if event.is_own => "starts after a failure",
            _ => "starts after a failure further up",
        });
        let Some(at) = event.at else { return };
        let started = started_ms(start);
        let is_paused =
            |ms: i64| pauses.iter().any(|from| (from - 500..from + 21_000).contains(&ms));
        let is_in_pause =
            pauses.iter().any(|from| (from + 1_000..from + 19_000).contains(&started));
        assert!(!is_in_pause, "a step starts in a pause: {start:?}");
        // The steps after several reruns take turns on their host.
        let mut own =
            self.fleet.processes().filter(|it| it.job == start.job && it.node == start.node);
        let is_behind = own.any(|it| {
            it.id != start.id && it.started < start.started && ended_ms(it) > Some(at - 2_000)
        });
        drop(own);
        if !is_behind && !is_paused(at) && !self.is_near_failover(at) {
            assert!(started - at < AT_ONCE_MS, "{STARTS_AT_ONCE}: {start:?} after {event:?}");
        }
        let hangs = |it: &Witness| {
            it.job == ROOT
                && it.started < start.started
                && ended_ms(it) > Some(started + AT_ONCE_MS)
        };
        if self.fleet.processes().any(hangs) {
            self.count("starts while a host hangs");
        }
    }

    /// A new leader cannot know whether a host that is away has got its order. It therefore waits
    /// until the host is back, and not only for the start deadline.
    fn end_of_wait_for_absent_host(&self, due: &str) -> i64 {
        let deadline = ms_of(due) + START_DEADLINE_MS;
        if !self.failovers.iter().any(|at| (ms_of(due)..deadline).contains(at)) {
            return deadline;
        }
        let mut first_starts = BTreeMap::<&str, i64>::new();
        for process in self.fleet.processes().filter(|it| started_ms(it) >= ms_of(due)) {
            let first = first_starts.entry(&process.node).or_insert(i64::MAX);
            *first = started_ms(process).min(*first);
        }
        first_starts.into_values().fold(deadline, i64::max)
    }

    fn check_barrier(&mut self, child: &Child, of_parent: &Events) {
        let due_times = BTreeSet::from_iter(of_parent.keys().map(|(_, due)| due));
        for due in due_times {
            let of_hosts = Vec::from_iter(of_parent.iter().filter(|(key, _)| key.1 == *due));
            let results = || of_hosts.iter().flat_map(|(_, events)| *events).map(|it| it.result);
            let is_done = |events: &[Event]| {
                events.iter().any(|it| it.result == "succeeded")
                    || events.iter().all(|it| it.result == "skipped")
            };
            let qualifying = results().filter(|result| starts(child.on, result)).count();
            let is_complete =
                of_hosts.len() == self.hosts && of_hosts.iter().all(|(_, events)| is_done(events));
            let original =
                self.fleet.processes().filter(|it| it.job == ROOT && it.trigger != "rerun");
            let original = original.filter(|it| it.scheduled_for == *due && it.attempt == 1);
            let ends = Vec::from_iter(original.filter_map(ended_ms));
            let over = ends.iter().max().copied();
            let mut awaited = over;
            if ends.len() < self.hosts {
                awaited = awaited.max(Some(self.end_of_wait_for_absent_host(due)));
            }
            // A rerun that is requested while the barrier waits takes the place of a failure.
            let is_replaced = |host: &str, event: &Event| {
                let mut requests = self.reruns.iter().filter(|(time, _)| time == due);
                let mut own = self.fleet.processes().filter(|it| it.job == ROOT && it.node == host);
                requests.any(|&(_, at)| event.at < Some(at) && Some(at) < awaited)
                    && own.any(|it| it.scheduled_for == *due && event.at < Some(started_ms(it)))
            };
            let must_start = of_hosts.iter().any(|((host, _), events)| {
                events.iter().any(|it| starts(child.on, it.result) && !is_replaced(host, it))
            });
            let wanted = match child.on {
                _ if qualifying == 0 => 0..=0,
                "success" => usize::from(is_complete)..=usize::from(is_complete),
                _ => usize::from(must_start)..=qualifying,
            };
            let attempts = self.attempts(&child.name);
            let firsts = attempts.iter().map(|it| it.first()).filter(|it| key_of(it).1 == *due);
            let firsts = Vec::from_iter(firsts.cloned());
            assert!(wanted.contains(&firsts.len()), "{STARTS_AS_THE_TABLE_SAYS}: {child:?} {due}");
            for start in firsts {
                assert!(over <= Some(started_ms(&start)), "{BARRIER_WAITS}: {start:?}");
                self.count("starts of barriers");
            }
        }
    }
}
