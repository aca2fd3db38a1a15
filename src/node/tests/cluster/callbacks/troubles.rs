//! Generated histories of failing commands and callbacks, on nodes that are cut off, hang or die,
//! with an operator who edits, disables, moves, starts and reruns them.
//!
//! The checks know only what the operator has done, and what the hosts and the receiver have seen.

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;

use super::super::fleet::{Fleet, items, ms_of, text};
use super::super::injected_faults::is_detection;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, callback, calls, cluster, schedule};
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS, Witness};
use crate::tests::world::BEGIN;

const JOBS: usize = 8;
const EVENTS: usize = 14;
/// The seconds at which a command is due, unless it is a one-off job.
const DUE_SECONDS: [i64; 3] = [60, 80, 100];
/// The time within which a released run starts, and a result is recorded, if nothing is broken.
const SOON_MS: i64 = 1_000;
/// For how long after a fault a run that was released before it may still start.
const AFTERMATH_MS: i64 = 15_000;

const OUTDATED: &str = "a retry starts with an outdated definition";
const DISABLED: &str = "a run starts while its job is disabled";
const CANCELLED: &str = "a retry starts after its cancellation";
const SKIPPED: &str = "a due time is skipped behind a backoff";
const TWICE: &str = "work is done twice";
const HIDDEN: &str = "undone work is not reported";

struct History {
    fleet: Fleet,
    rng: Rng,
    jobs: Vec<Job>,
    /// When a node was broken, with the aftermath.
    faults: Vec<Range<i64>>,
    story: Vec<String>,
}

struct Job {
    name: String,
    definition: Value,
    /// The query that tells the receiver how to behave; `None` for a command.
    query: Option<String>,
    edition: u64,
    /// Each act that has been accepted, from its request to its response.
    acts: Vec<(Act, Range<i64>)>,
    /// Whether a request has got no response, so that nobody knows what it has done.
    is_uncertain: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Act {
    Edit(u64),
    Disable,
    Enable,
    Move(u64),
    Run,
    Rerun,
}

/// A process, or a call that has arrived.
#[derive(Debug)]
struct Start {
    at: i64,
    ended: Option<i64>,
    node: String,
    /// Equal for all attempts and reruns of a due time.
    work: String,
    edition: u64,
    is_retry: bool,
    is_manual: bool,
    has_succeeded: bool,
}

#[test]
fn no_work_is_lost_repeated_or_outdated() {
    for seed in Seeds::choose(env!("CARGO_PKG_NAME"), "TROUBLE", 24).iter() {
        check(seed);
    }
}

#[test]
fn each_fault_of_the_dispatch_is_detected() {
    for (fault, first, complaint) in [
        (InjectedFault::RetryIgnoresEdit, 0, OUTDATED),
        (InjectedFault::DisabledJobGoesOn, 0, DISABLED),
        (InjectedFault::RetryKeepsPlace, 0, CANCELLED),
        (InjectedFault::RetryKeepsPlace, 0, SKIPPED),
        (InjectedFault::MoveKeepsRetry, 0, CANCELLED),
        (InjectedFault::RerunRepeatsDoneWork, 0, TWICE),
    ] {
        let _injection = Injection::new(Some(fault));
        let fails = |seed: &u64| is_detection(catch_unwind(|| check(*seed)).err(), complaint);
        let found = (first..first + 100).find(fails);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

fn check(seed: u64) {
    let mut history = History::new(seed);
    history.fleet.pass_until(1_000 * DUE);
    for _ in 0..EVENTS {
        let pause = history.rng.below(6_000);
        history.fleet.pass_until(history.fleet.now_ms() + pause);
        history.act();
    }
    history.fleet.pass_seconds(40);
    for at in 0..JOBS {
        history.send(at, Act::Enable, "enable", &Value::Null);
    }
    history.fleet.pass_until(200_000);
    let has_ended = (0..60).any(|_| {
        history.fleet.pass_seconds(10);
        history.fleet.is_idle()
    });
    assert!(has_ended, "TROUBLE_SEED={seed}: runs stay open: {:#?}", history.story);
    history.fleet.pass_seconds(5);
    let incidents = history.fleet.open_incidents();
    for job in history.jobs.iter().filter(|job| !job.is_uncertain) {
        let starts = job.starts(&history.fleet);
        let is_reported = incidents.iter().any(|it| it["job_name"] == job.name);
        if let Some(complaint) = history.complaint(job, &starts, is_reported) {
            let Job { definition, acts, .. } = job;
            let story = &history.story;
            panic!(
                "TROUBLE_SEED={seed}: {complaint}: {definition}\n{acts:?}\n{starts:#?}\n{story:#?}"
            );
        }
    }
}

impl Job {
    fn command(name: String, rng: &mut Rng) -> Self {
        let definition = json!({
            "name": name, "command": "work", "retries": 2, "start_deadline": "10s",
            "schedule": rng.pick(&["0,20,40 1 * * * *", "0,20,40 1 * * * *", &schedule(DUE)]),
            "retry_backoff": rng.pick(&["3s", "15s", "30s"]),
            "run_on": rng.pick(&[json!("any"), json!(2), json!("all")]),
            "concurrency": rng.pick(&["allow", "forbid", "forbid", "queue"]),
            "lock": if rng.chance(1, 5) { &name } else { "" },
        });
        Self::new(name, definition, None)
    }

    fn callback(name: String, firewall: &str, rng: &mut Rng) -> Self {
        let query = format!("ms=200&until={}&{firewall}", DUE + rng.pick(&[0, 10, 25]));
        let keys = json!({
            "retries": rng.pick(&[0, 5, 5]), "idempotent": rng.chance(1, 2), "ephemeral": false,
            "retry_backoff": rng.pick(&["3s", "12s"]), "timeout": "8s",
        });
        Self::new(name.clone(), callback(&name, "shop", &query, &keys), Some(query))
    }

    fn new(name: String, definition: Value, query: Option<String>) -> Self {
        Self { name, definition, query, edition: 0, acts: Vec::new(), is_uncertain: false }
    }

    /// The keys that make the next edition.
    fn next_edition(&mut self, fails_percent: u64) -> Value {
        self.edition += 1;
        let Self { name, edition, .. } = self;
        match &self.query {
            Some(query) => {
                json!({"executor_config": {"url": format!("http://shop/{name}/{edition}?{query}")}})
            }
            None => json!({"env": {
                EDITION: edition.to_string(), FAILS_PERCENT: fails_percent.to_string(),
                LASTS_MIN_MS: "10", LASTS_MAX_MS: "2000",
            }}),
        }
    }

    fn is_one_off(&self) -> bool {
        text(&self.definition["schedule"]).starts_with('@')
    }

    fn starts(&self, fleet: &Fleet) -> Vec<Start> {
        let prefix = format!("shop/{}/", self.name);
        let processes = fleet.processes().filter(|it| it.job == self.name);
        let mut starts = Vec::from_iter(processes.map(Start::of));
        for call in calls(fleet, &prefix) {
            let at = call.at_ms as i64;
            starts.push(Start {
                at,
                ended: Some(at + call.lasts.as_millis() as i64),
                node: call.run.node.to_string(),
                work: call.id.expect("each call has one"),
                edition: call.target[prefix.len()..].parse().unwrap(),
                is_retry: call.run.attempt > 1,
                is_manual: false,
                has_succeeded: call.status == 200,
            });
        }
        starts.sort_by_key(|start| start.at);
        starts
    }

    fn times_of(&self, wanted: Act) -> impl Iterator<Item = &Range<i64>> {
        self.acts.iter().filter(move |(act, _)| *act == wanted).map(|(_, time)| time)
    }

    /// When it was disabled, from the response until the request that has enabled it.
    fn suspensions(&self) -> Vec<Range<i64>> {
        let mut suspensions = Vec::new();
        for disabled in self.times_of(Act::Disable) {
            let enabled = self.times_of(Act::Enable).find(|it| it.start >= disabled.end);
            suspensions.push(disabled.end..enabled.map_or(i64::MAX, |it| it.start));
        }
        suspensions
    }
}

impl Start {
    fn of(process: &Witness) -> Self {
        Self {
            at: process.started.0 - BEGIN,
            ended: process.ended.map(|(at, _)| at.0 - BEGIN),
            node: process.node.clone(),
            work: process.scheduled_for.clone(),
            edition: process.edition,
            is_retry: process.attempt > 1,
            is_manual: !DUE_SECONDS.contains(&(ms_of(&process.scheduled_for) / 1_000))
                && ms_of(&process.scheduled_for) < 150_000
                || ms_of(&process.scheduled_for) % 1_000 != 0,
            has_succeeded: process.has_succeeded(),
        }
    }
}

impl History {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut fleet = cluster(3, rng.below(2) as usize, rng.pick(&[2, 32]), seed);
        let firewall = rng.pick(&["", "dropped=1", "rejected=2", "dropped=3&rejected=1"]);
        let mut jobs = Vec::new();
        for number in 0..JOBS {
            let name = format!("j{number}");
            let mut job = if number % 2 == 0 {
                Job::command(name, &mut rng)
            } else {
                Job::callback(name, firewall, &mut rng)
            };
            let keys = job.next_edition(70);
            job.definition.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
            fleet.post("/v1/jobs", &job.definition);
            jobs.push(job);
        }
        Self { fleet, rng, jobs, faults: Vec::new(), story: vec![firewall.into()] }
    }

    fn now(&self) -> i64 {
        self.fleet.now_ms() as i64
    }

    fn act(&mut self) {
        let at = self.rng.below(JOBS as u64) as usize;
        match self.rng.below(12) {
            0 => self.break_node(),
            1..=3 => {
                let keys = self.jobs[at].next_edition(self.rng.pick(&[0, 70]));
                self.send(at, Act::Edit(self.jobs[at].edition), "", &keys);
            }
            4 | 5 => self.send(at, Act::Disable, "disable", &Value::Null),
            6 => self.send(at, Act::Enable, "enable", &Value::Null),
            7 | 8 if self.jobs[at].query.is_none() => self.send(at, Act::Run, "run", &Value::Null),
            7 | 8 => {
                let second = 170 + self.jobs[at].acts.len() as u64;
                self.send(at, Act::Move(second), "", &json!({"schedule": schedule(second)}));
            }
            _ => self.rerun(at),
        }
    }

    fn break_node(&mut self) {
        let node = self.rng.below(self.fleet.nodes() as u64) as usize;
        let seconds = 1 + self.rng.below(30);
        let kinds =
            [Fault::Machine, Fault::Agent, Fault::Pause, |at, span| Fault::Part([at].into(), span)];
        let mut fault = self.rng.pick(&kinds)(node, seconds * SECOND);
        if self.rng.chance(1, 3) {
            fault = Fault::Leader(Box::new(fault));
        }
        let now = self.now();
        self.story.push(format!("{now} ms: {fault:?}"));
        self.faults.push(now - SOON_MS..now + 1_000 * seconds as i64 + AFTERMATH_MS);
        self.fleet.world.fault(fault);
    }

    /// Lists what is undone, and reruns it a little later, as a person does.
    fn rerun(&mut self, at: usize) {
        let Some((200, preview)) = self.request(at, Method::Get, "rerun", &Value::Null) else {
            return;
        };
        self.fleet.pass_until(self.fleet.now_ms() + self.rng.below(5_000));
        for due in items(&preview["undone"]["due_times"]) {
            if let Some(id) = due["execution_id"].as_str() {
                self.send(
                    at,
                    Act::Rerun,
                    &format!("executions/{id}/rerun?if_undone"),
                    &Value::Null,
                );
            }
        }
    }

    /// Posts to the route `below` the job, or changes these `keys` of it.
    fn send(&mut self, at: usize, act: Act, below: &str, keys: &Value) {
        let sent = self.now();
        let method = if below.is_empty() { Method::Patch } else { Method::Post };
        let status = self.request(at, method, below, keys).map(|(status, _)| status);
        self.story.push(format!("{sent} ms: {act:?} j{at}: {status:?}"));
        let time = sent..self.now();
        match status {
            Some(200..300) => self.jobs[at].acts.push((act, time)),
            Some(400..500) => {}
            Some(_) | None => self.jobs[at].is_uncertain = true,
        }
    }

    /// `None` if the leader has not responded soon.
    fn request(
        &mut self,
        at: usize,
        method: Method,
        below: &str,
        keys: &Value,
    ) -> Option<(u16, Value)> {
        let world = &mut self.fleet.world;
        world.run_to("a leader", |world| world.leader().is_some());
        let leader = world.leader()?;
        let path = format!("/v1/jobs/j{at}/{below}").trim_end_matches('/').to_owned();
        let who = if method == Method::Get {
            world.intent(leader, (method, &path), "")
        } else {
            let body = if keys.is_null() { String::new() } else { keys.to_string() };
            world.operate_with(leader, (method, path), body)
        };
        for _ in 0..100 {
            world.pass(SECOND / 100);
            if let Some(body) = world.uploads.complete.remove(&who) {
                return Some((world.wishes[&who], serde_json::from_str(&body).expect(&body)));
            }
        }
        None
    }

    fn is_calm(&self, time: &Range<i64>) -> bool {
        self.faults.iter().all(|fault| fault.end < time.start || time.end < fault.start)
    }

    fn complaint(&self, job: &Job, starts: &[Start], is_reported: bool) -> Option<String> {
        for start in starts {
            if let Some(what) = self.why_unwanted(job, starts, start) {
                return Some(format!("{what}: {start:?}"));
            }
        }
        if let Some(second) = self.skipped_due_time(job, starts) {
            return Some(format!("{SKIPPED}: {second}"));
        }
        if let Some(what) = self.repeated_work(job, starts) {
            return Some(format!("{TWICE}: {what}"));
        }
        if !is_reported && job.has_undone_work(starts) { Some(HIDDEN.into()) } else { None }
    }

    /// Why `start` should not have happened as it has.
    fn why_unwanted(&self, job: &Job, starts: &[Start], start: &Start) -> Option<&'static str> {
        let is_scheduled = !start.is_manual && job.times_of(Act::Rerun).next().is_none();
        for (act, time) in &job.acts {
            if start.at < time.end + SOON_MS || !self.is_calm(time) {
                continue;
            }
            let of_work = || starts.iter().filter(|it| it.work == start.work);
            // Nothing of this work was in progress at the time of the act.
            let was_waiting = of_work().any(|it| it.at < time.start)
                && of_work().all(|it| {
                    it.at > time.end + SOON_MS
                        || it.ended.is_some_and(|end| end < time.start - SOON_MS)
                })
                && of_work().filter(|it| it.at > time.end).all(|it| it.is_retry);
            let is_cancelled = is_scheduled && start.is_retry && was_waiting;
            match act {
                Act::Edit(edition) if start.is_retry && start.edition < *edition => {
                    return Some(OUTDATED);
                }
                Act::Run | Act::Move(_) if is_cancelled => return Some(CANCELLED),
                _ => {}
            }
        }
        let is_held = |time: &Range<i64>| {
            (time.start + SOON_MS..time.end).contains(&start.at)
                && self.is_calm(&(time.start..time.start))
        };
        if is_scheduled && job.suspensions().iter().any(is_held) { Some(DISABLED) } else { None }
    }

    /// A due time of a job with `forbid` that has no process, although none was running.
    fn skipped_due_time(&self, job: &Job, starts: &[Start]) -> Option<i64> {
        let is_plain =
            job.acts.iter().all(|(act, _)| matches!(act, Act::Edit(_) | Act::Run | Act::Enable));
        if job.definition["concurrency"] != "forbid" || job.is_one_off() || !is_plain {
            return None;
        }
        DUE_SECONDS.into_iter().find(|second| {
            let at = 1_000 * second;
            let is_near = |it: &Start| {
                it.at <= at + SOON_MS && it.ended.is_none_or(|end| end >= at - SOON_MS)
            };
            self.is_calm(&(0..at + SOON_MS)) && !starts.iter().any(is_near)
        })
    }

    /// Work that has succeeded on more nodes than it should, or twice on one.
    fn repeated_work(&self, job: &Job, starts: &[Start]) -> Option<String> {
        // The result of a run on a broken node may be lost, and its work is then undone for all who
        // can know.
        let is_known = |it: &&Start| it.has_succeeded && self.is_calm(&(it.at..it.at + 2_000));
        for start in starts.iter().filter(is_known) {
            let same =
                Vec::from_iter(starts.iter().filter(is_known).filter(|it| it.work == start.work));
            let nodes = BTreeSet::from_iter(same.iter().map(|it| &it.node));
            let most = job.definition["run_on"].as_u64().unwrap_or(1) as usize;
            let is_too_many = job.definition["run_on"] != "all" && same.len() > most;
            if nodes.len() < same.len() || is_too_many {
                return Some(start.work.clone());
            }
        }
        None
    }
}

impl Job {
    /// Whether its last work has failed, on a node or as a whole, or a callback has never arrived.
    fn has_undone_work(&self, starts: &[Start]) -> bool {
        let Some(last) = starts.last() else {
            return self.times_of(Act::Disable).next().is_none();
        };
        if self.definition["run_on"] == "any" {
            let is_postponed = self.acts.iter().any(|(act, _)| matches!(act, Act::Move(_)));
            return !starts.iter().any(|it| it.has_succeeded) && !is_postponed;
        }
        let of_work = || starts.iter().filter(|it| it.work == last.work);
        let is_only_work = of_work().count() == starts.len();
        let done = BTreeSet::from_iter(of_work().filter(|it| it.has_succeeded).map(|it| &it.node));
        if self.definition["run_on"] == 2 {
            return is_only_work && done.len() < 2 && of_work().any(|it| !it.has_succeeded);
        }
        starts
            .iter()
            .any(|it| starts.iter().all(|other| other.node != it.node || !other.has_succeeded))
    }
}
