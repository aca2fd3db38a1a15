//! Runs the commands that the cluster recommends in generated histories, as the command line would.
//!
//! Each must be accepted, and one of them must have its effect: a process, or the end of just the
//! incidents that it names.
//!
//! `REMEDY_SEEDS=n` runs n histories, from `REMEDY_FROM` on, and `REMEDY_SEED=n` repeats one.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::{Rng, mix};
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;

use super::super::fleet::{Fleet, items, node_name, text, with_parameter};
use super::super::injected_faults::is_detection;
use super::super::machine::{MS, SECOND};
use super::super::plan::Fault;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS, PARAMETER};

const SEEDS: u64 = 36;
const WORKS: &str = "a remedy works as printed";

const JOBS: [&str; 3] = ["parent", "child", "other"];
const PERIOD_MS: u64 = 60_000;
const PERIODS: u64 = 6;

/// The least that the fixed seeds must have exercised: about a third of what they do.
const MINIMUMS: [(&str, u64); 10] = [
    ("rerun JOB", 35),
    ("rerun JOB --at", 18),
    ("rerun", 4),
    ("rerun --force", 1),
    ("ack JOB --node --reason", 40),
    ("node undrain", 30),
    ("node remove", 8),
    ("kill --forget", 6),
    ("commands after a pause", 16),
    ("commands after a removal", 20),
];

struct History {
    fleet: Fleet,
    rng: Rng,
    is_paused: bool,
    has_removal: bool,
    counts: BTreeMap<String, u64>,
}

struct Request {
    method: Method,
    path: String,
    body: Value,
}

#[test]
fn each_recommended_command_works_as_printed() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "REMEDY", SEEDS);
    let mut counts = BTreeMap::<String, u64>::new();
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        match catch_unwind(|| History::of(seed).counts) {
            Ok(own) => {
                for (what, count) in own {
                    *counts.entry(what).or_default() += count;
                }
            }
            Err(_) => {
                println!("REMEDY_SEED={seed} fails");
                failed.push(seed);
            }
        }
    }
    println!("{counts:#?}");
    assert!(failed.is_empty(), "remedies do not work with the seeds {failed:?}");
    seeds.assert_minimums(&counts, &MINIMUMS);
}

/// A due time fails on two nodes, where a manual run in its second succeeds. When the last node has
/// caught the due time up, the children must still wait.
#[test]
fn a_manual_run_is_not_taken_for_the_due_time_of_its_second() {
    History::of(78);
}

#[test]
fn a_remedy_that_has_not_asked_the_planner_is_detected() {
    let _injection = Injection::new(Some(InjectedFault::RemedyIsUnchecked));
    let fails = |seed| is_detection(catch_unwind(|| History::of(seed).counts).err(), WORKS);
    assert!((0..SEEDS).any(fails));
}

impl History {
    fn of(seed: u64) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0x4e3e));
        let fleet = Fleet::new(1, 3, rng.next_u64());
        let counts = BTreeMap::new();
        let mut history = Self { fleet, rng, is_paused: false, has_removal: false, counts };
        history.create_jobs();
        for period in 1..=PERIODS {
            let begin = period * PERIOD_MS;
            for at in [begin - 2_000, begin + 500, begin + 30_000] {
                history.fleet.pass_until(at);
                history.act();
            }
            history.fleet.pass_until(begin + 42_000);
            history.follow_advice();
        }
        history
    }

    fn create_jobs(&mut self) {
        self.fleet.pass_seconds(5);
        for name in JOBS {
            let mut job = json!({
                "name": name, "command": "work", "schedule": "0 * * * * *", "run_on": "all",
                "start_deadline": "8s", "retry_backoff": "1s", "retries": self.rng.below(2),
                "idempotent": self.rng.chance(1, 4), "keep": self.rng.pick(&[100, 100, 100, 1]),
                "catchup": self.rng.pick(&["latest", "all", "skip"]),
                "concurrency": self.rng.pick(&["allow", "forbid", "queue"]),
                "params": { PARAMETER: { "default": "today", "pattern": "[a-z]+" } },
                "env": {
                    EDITION: "0", FAILS_PERCENT: self.rng.pick(&["0", "20", "50"]),
                    LASTS_MIN_MS: "1500", LASTS_MAX_MS: "2000",
                },
            });
            if name == "child" {
                job["parent_job"] = json!("parent");
                job["run_on"] = json!(self.rng.pick(&["parent", "parent", "any", "all"]));
            } else if name == "other" {
                job["run_on"] = self.rng.pick(&[json!("any"), json!("all"), json!(2)]);
                if self.rng.chance(1, 2) && job["run_on"] != 2 {
                    job["tags"] = json!({ "node": "n2" });
                }
            }
            self.fleet.post("/v1/jobs", &job);
        }
    }

    /// A fault, or a request that may well be refused.
    fn act(&mut self) {
        let at = 1 + self.rng.below(3) as usize;
        let member = format!("/v1/members/{}", node_name(at));
        let job = self.rng.pick(&JOBS);
        let now = self.fleet.now_ms();
        // Nodes return well before the advice is read.
        let back = (now / PERIOD_MS + 1 + self.rng.below(3)) * PERIOD_MS + 20_000;
        let is_up = self.fleet.world.machines[at].node.is_some();
        let may_fail = is_up && !(3_000..50_000).contains(&(now % PERIOD_MS));
        let (path, body) = match self.rng.below(14) {
            0 if may_fail => return self.fleet.world.fault(Fault::Stop(at, (back - now) * MS)),
            1 | 2 if may_fail => {
                return self.fleet.world.fault(Fault::Machine(at, (back - now) * MS));
            }
            3 => (format!("{member}/drain"), Value::Null),
            4 => (format!("{member}/drain"), json!({ "until": time_at(back) })),
            5 | 6 => {
                self.is_paused = !self.is_paused && now % PERIOD_MS == 30_000;
                (if self.is_paused { "/v1/pause" } else { "/v1/unpause" }.to_owned(), Value::Null)
            }
            7 => (format!("/v1/jobs/{job}/run"), Value::Null),
            8 => (format!("/v1/jobs/{job}/run"), json!({ "params": { PARAMETER: "x" } })),
            9..=11 if !is_up => return self.remove(at),
            _ => return,
        };
        self.fleet.request(Method::Post, &path, &body);
    }

    fn remove(&mut self, at: usize) {
        let path = format!("/v1/members/{}", node_name(at));
        if self.fleet.request(Method::Delete, &path, &Value::Null).0 == 200 {
            self.fleet.world.machines[at].is_gone = true;
            self.has_removal = true;
        }
    }

    /// Tries all commands in a dry run, and carries out one.
    fn follow_advice(&mut self) {
        let mut texts = vec![self.fleet.get("/v1/summary")["triage"].to_string()];
        for job in JOBS {
            texts.push(self.fleet.get(&format!("/v1/jobs/{job}/why"))["advice"].to_string());
            texts.push(self.fleet.get(&format!("/v1/jobs/{job}/rerun"))["undone"].to_string());
        }
        let commands = BTreeSet::from_iter(texts.iter().flat_map(|text| commands_in(text)));
        for command in &commands {
            for Request { method, path, body } in self.requests_of(command) {
                let dry_run = with_parameter(&path, "dry-run");
                let (status, response) = self.fleet.request(method, &dry_run, &body);
                assert!(status < 300, "{WORKS}: {command}: {response}");
            }
            let form = form_of(command);
            *self.counts.entry(form).or_default() += 1;
        }
        for (what, is_so) in [("pause", self.is_paused), ("removal", self.has_removal)] {
            let count = if is_so { commands.len() as u64 } else { 0 };
            *self.counts.entry(format!("commands after a {what}")).or_default() += count;
        }
        if !commands.is_empty() && self.rng.chance(2, 3) {
            let command = self.rng.pick(&Vec::from_iter(commands));
            self.carry_out(&command);
        }
    }

    fn carry_out(&mut self, command: &str) {
        let reruns = |fleet: &Fleet| fleet.processes().filter(|it| it.trigger == "rerun").count();
        let reruns_before = reruns(&self.fleet);
        let mut incidents = self.fleet.open_incidents();
        let words = Vec::from_iter(command.split(' '));
        if let ["node", "remove", node] = words[..] {
            return self.remove(node[1..].parse::<usize>().expect(node) - 1);
        }
        for Request { method, path, body } in self.requests_of(command) {
            let (status, response) = self.fleet.request(method, &path, &body);
            assert!(status < 300, "{WORKS}: {command}: {response}");
        }
        match words[..] {
            ["ack", job, "--node", node, ..] => {
                let before = incidents.len();
                let is_named = |it: &Value| it["job_name"] == job && it["node_name"] == node;
                incidents.retain(|it| !is_named(it) || it["per_node"] == false);
                let left = self.fleet.open_incidents().len();
                assert!(left == incidents.len() && left < before, "{WORKS}: {command}");
            }
            ["rerun", ..] if !words.contains(&"TIME") => {
                self.fleet.world.pass(15 * SECOND);
                let has_started = reruns(&self.fleet) > reruns_before;
                assert!(has_started || self.waits_for_dead_node(), "{WORKS}: {command} is idle");
            }
            _ => {}
        }
    }

    /// Whether a rerun is queued behind a run whose machine is off.
    fn waits_for_dead_node(&mut self) -> bool {
        let machines = &self.fleet.world.machines;
        let dead = (0..machines.len()).filter(|at| machines[*at].node.is_none()).map(node_name);
        let dead = Vec::from_iter(dead);
        JOBS.iter().any(|job| {
            let runs = self.fleet.get(&format!("/v1/jobs/{job}/executions?state=all"));
            let is_waiting = |run: &Value| run["state"] == "queued" && run["trigger"] == "rerun";
            let is_in_the_way = |run: &Value| {
                matches!(text(&run["state"]), "claimed" | "starting" | "running")
                    && dead.iter().any(|node| run["node_name"] == **node)
            };
            items(&runs).iter().any(is_waiting) && items(&runs).iter().any(is_in_the_way)
        })
    }

    /// What the command line would request for `command`.
    fn requests_of(&mut self, command: &str) -> Vec<Request> {
        let post = |path: String| Request { method: Method::Post, path, body: Value::Null };
        match Vec::from_iter(command.split(' '))[..] {
            ["rerun", job] if JOBS.contains(&job) => self.undone_of(job).map(post).collect(),
            ["rerun", job, "--at", time] => vec![post(format!("/v1/jobs/{job}/rerun?at={time}"))],
            ["rerun", job, "--all", "--at", "TIME"] => {
                // The time is for the reader to choose, and a pause for them to end.
                assert_eq!(job, "other");
                Vec::new()
            }
            // They only read.
            ["nodes"] | ["status", "on", _] | ["why", _] => Vec::new(),
            ["voters", "transfer"] => vec![post("/v1/voters/transfer".to_owned())],
            // It only asks a recipient that has failed, and may fail again.
            ["job", "notify-test", job] if JOBS.contains(&job) => Vec::new(),
            ["job", "edit", job] => {
                let path = format!("/v1/jobs/{job}");
                vec![Request { method: Method::Patch, path, body: json!({ "tags": {} }) }]
            }
            ["rerun", run] => vec![post(format!("{}/rerun", self.path_of(run)))],
            ["rerun", run, "--force"] => {
                assert!(!self.is_paused, "{WORKS}: {command} overrides the pause");
                vec![post(format!("{}/rerun?force", self.path_of(run)))]
            }
            ["kill", run] => vec![post(format!("{}/kill", self.path_of(run)))],
            ["kill", run, "--forget"] => vec![post(format!("{}/forget", self.path_of(run)))],
            ["ack", job, "--node", node, "--reason", reason] => {
                let body = json!({ "reason": reason, "node": node });
                vec![Request { body, ..post(format!("/v1/jobs/{job}/ack")) }]
            }
            ["node", "undrain", node] => vec![post(format!("/v1/members/{node}/undrain"))],
            ["node", "remove", node] => {
                vec![Request { method: Method::Delete, ..post(format!("/v1/members/{node}")) }]
            }
            _ => panic!("this test does not know the command {command}"),
        }
    }

    /// The paths of the reruns that a command with only the name of `job` requests.
    fn undone_of(&mut self, job: &str) -> impl Iterator<Item = String> + use<> {
        let preview = self.fleet.get(&format!("/v1/jobs/{job}/rerun"));
        let due_times = items(&preview["undone"]["due_times"]);
        assert!(!due_times.is_empty(), "{WORKS}: rerun {job} finds nothing: {preview}");
        let path_of = |due: &Value| match text(&due["execution_id"]) {
            "" => format!("/v1/jobs/{job}/rerun?at={}", text(&due["scheduled_for"])),
            run => format!("/v1/jobs/{job}/executions/{run}/rerun?last_failures"),
        };
        if let Some(due) = due_times.iter().rfind(|due| due["state"] == "missed") {
            let path = with_parameter(&path_of(due), "dry-run=effect");
            let effect = self.fleet.request(Method::Post, &path, &Value::Null).1["effect"].clone();
            let may_be_done = effect.to_string().contains(r#""kind":"repeat""#);
            assert!(!may_be_done, "{WORKS}: rerun {job} wants a time: {effect}");
        }
        Vec::from_iter(due_times.iter().map(path_of)).into_iter()
    }

    fn path_of(&mut self, run: &str) -> String {
        for job in JOBS {
            let path = format!("/v1/jobs/{job}/executions/{run}");
            if self.fleet.request(Method::Get, &path, &Value::Null).0 == 200 {
                return path;
            }
        }
        panic!("{WORKS}: there is no run {run}");
    }
}

fn time_at(ms: u64) -> String {
    format!("2026-06-01T00:{:02}:{:02}Z", ms / 60_000, ms / 1_000 % 60)
}

/// The commands in a JSON `text`, without the name of the program.
fn commands_in(text: &str) -> impl Iterator<Item = String> {
    let parts = text.split("bellwether ").skip(1);
    parts.filter_map(|part| part.split(['"', '\\', ',', ';', '.']).next()).map(str::to_owned)
}

/// `command` without its names and times, such as `rerun JOB --at`.
fn form_of(command: &str) -> String {
    let mut words = Vec::new();
    for word in command.split(' ') {
        if JOBS.contains(&word) {
            words.push("JOB");
        } else if word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-') {
            words.push(word);
        }
    }
    words.join(" ")
}
