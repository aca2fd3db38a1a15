//! Plays a script in a simulated cluster, as an operator would: through the API, the job files and
//! the power switches. It returns what the processes have done, and what the API has said.

use std::collections::BTreeMap;

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::RunOn;
use bellwether_job::node_files::{NodeFile, NodeFiles};
use serde_json::{Value, json};

use super::super::fleet::{Fleet, chain_due_of, items, second_of, text};
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::super::script::Script;
use super::actions::{Action, FILE, Keys, Outage, Way, host_name, word};
use super::history::{History, Order, OrderKind, Process, Record, SLACK_MS};
use crate::Input;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS, USUAL_MS};
use crate::tests::world::BEGIN;

/// How long a node takes to be at work again after an outage.
const RETURN_MS: i64 = 4_000;
const POLL_MS: u64 = 50;
/// How long the schedules go on after the repair, so that a success can end each incident.
const AFTERMATH_MS: i64 = 22_000;
/// How long the open runs may then take to end.
const REST_WITHIN_MS: i64 = 1_200_000;

/// A way to play a script. Law 8 compares each of the others with the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Variant {
    AsWritten,
    /// No job has `keep`.
    Keeping,
    /// Each edit, rollback and restore is a `PATCH`, and no job is in a file.
    Patched,
    Unpaused,
}

struct Stage {
    fleet: Fleet,
    variant: Variant,
    servers: usize,
    jobs: BTreeMap<String, Job>,
    /// The text of the last backup, and the jobs at that time.
    backup: Option<(String, BTreeMap<String, Job>)>,
    history: History,
}

/// A job as its owner has ordered it.
#[derive(Clone)]
struct Job {
    keys: Keys,
    version: u64,
    /// The keys before the last change, and their version.
    former: Option<(Keys, u64)>,
    is_disabled: bool,
}

pub(super) fn play(script: &Script, variant: Variant, jitter: u64) -> History {
    let actions = script.actions::<Action>();
    let (servers, hosts) = match actions.first() {
        Some((_, Action::Cluster { servers, hosts })) => (*servers, *hosts),
        _ => (None, None),
    };
    let mut stage = Stage::new(servers.unwrap_or(1), hosts.unwrap_or(1), variant, jitter);
    for (at_ms, action) in actions {
        stage.fleet.pass_until(at_ms as u64);
        stage.act(action);
    }
    stage.repair();
    stage.come_to_rest();
    stage.collect()
}

impl Stage {
    fn new(servers: usize, hosts: usize, variant: Variant, jitter: u64) -> Self {
        let mut fleet = Fleet::new(servers, hosts, jitter);
        // The laws must do without the oracles that know the product's rules.
        fleet.world.watch.is_passive = true;
        fleet.world.default_run_on = RunOn::Any;
        for (at, machine) in fleet.world.machines.iter_mut().enumerate() {
            machine.work = at >= servers;
            machine.name = if machine.work { host_name(at - servers) } else { format!("s{at}") };
            // The times of processes on different hosts are compared.
            machine.clock.drift = 0;
        }
        let history = History { hosts: (0..hosts).map(host_name).collect(), ..History::default() };
        Self { fleet, variant, servers, jobs: BTreeMap::new(), backup: None, history }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Cluster { .. } | Action::End => {}
            Action::Job(keys) => self.create(keys),
            Action::Process(behaviour) => {
                for machine in &mut self.fleet.world.machines {
                    machine.launcher.behaviours.push(behaviour.clone());
                }
            }
            Action::Outage { node, seconds, of } => self.take_away(&node, seconds, of),
            // Nobody gets through, and nobody tries again.
            _ if self.history.leaderless.meets(self.now(), self.now()) => {}
            Action::Failover { seconds } => self.fail_over(seconds),
            // Nor does anybody edit the file of a host that is away.
            Action::Edit { job, .. } | Action::Rollback { job } if self.is_file_away(&job) => {}
            Action::Edit { job, keys, way } => {
                let mut changed = self.jobs[&job].keys.clone();
                changed.extend(keys);
                changed.retain(|_, value| !value.is_null());
                self.edit(&job, changed, way);
            }
            Action::Rollback { job } => self.roll_back(&job),
            Action::Backup => {
                let (_, text) = self.fleet.request_text(Method::Get, "/v1/backup", &Value::Null);
                self.backup = Some((text, self.jobs.clone()));
            }
            Action::Restore => self.restore(),
            Action::Run { job } => self.start(&job, OrderKind::Run, "run"),
            Action::Rerun { job, by_id } => self.rerun(&job, by_id),
            Action::Backfill { job, due_s } => {
                let at = format_utc(Wall(BEGIN + 1_000 * due_s));
                self.start(&job, OrderKind::Rerun, &format!("rerun?all&at={at}"));
            }
            Action::Ack { job } => self.acknowledge(&job),
            Action::Kill { job, node } => {
                let name = self.name_of(&job);
                let is_there = |run: &Value| node.as_ref().is_none_or(|it| run["node_name"] == *it);
                let open = self.open_runs();
                if let Some(run) = open.iter().find(|it| it["job_name"] == name && is_there(it)) {
                    self.end_run(run, "kill");
                }
            }
            Action::Forget { node } => {
                for run in self.open_runs().iter().filter(|run| run["node_name"] == node) {
                    self.end_run(run, "forget");
                }
            }
            Action::Disable { job } => self.disable(&job, true),
            Action::Enable { job } => self.disable(&job, false),
            Action::Pause { .. } | Action::Unpause if self.variant == Variant::Unpaused => {}
            Action::Pause { skip } => self.pause(if skip { "pause?skip" } else { "pause" }, true),
            Action::Unpause => self.pause("unpause", false),
            Action::Drain { node } => self.drain(&node, true),
            Action::Undrain { node } => self.drain(&node, false),
        }
    }

    fn now(&self) -> i64 {
        self.fleet.now_ms() as i64
    }

    /// Returns the response, unless the cluster has refused the request.
    fn request(&mut self, method: Method, path: &str, body: &Value) -> Option<Value> {
        let (mut status, mut response) = self.fleet.request(method.clone(), path, body);
        let give_up_ms = self.now() + RETURN_MS;
        while response["code"] == "overloaded" && self.now() < give_up_ms {
            self.fleet.pass_until(self.fleet.now_ms() + POLL_MS);
            (status, response) = self.fleet.request(method.clone(), path, body);
        }
        assert!(matches!(status, 200..300 | 400..500 | 503), "{path}: {status} {response}");
        let at_ms = self.now();
        self.history.requests.push(format!("{at_ms} {path} {status} {}", response["error"]));
        if status < 300 { Some(response) } else { None }
    }

    fn post(&mut self, path: &str) -> Option<Value> {
        self.request(Method::Post, path, &Value::Null)
    }

    // ---- definitions ----

    /// The host whose file has the job.
    fn file_of(&self, job: &str) -> Option<&str> {
        if self.variant == Variant::Patched {
            return None;
        }
        self.jobs[job].keys.get(FILE)?.as_str()
    }

    fn is_file_away(&self, job: &str) -> bool {
        self.history.is_away(word(&self.jobs[job].keys, FILE), self.now(), self.now())
    }

    fn name_of(&self, job: &str) -> String {
        self.file_of(job).map_or(job.to_owned(), |host| format!("{job}.{host}"))
    }

    fn path_of(&self, job: &str) -> String {
        format!("/v1/jobs/{}", self.name_of(job))
    }

    fn definition(&self, keys: &Keys) -> Keys {
        let mut keys = keys.clone();
        let lasts = USUAL_MS.to_string();
        let env =
            json!({ EDITION: "0", FAILS_PERCENT: "0", LASTS_MIN_MS: lasts, LASTS_MAX_MS: lasts });
        keys.extend([("command".into(), "work".into()), ("env".into(), env)]);
        if let Some(host) = keys.remove(FILE) {
            keys.remove("run_on");
            if self.variant == Variant::Patched {
                let run_on = if keys.contains_key("parent_job") { "parent" } else { "all" };
                keys.insert("run_on".into(), run_on.into());
                keys.insert("tags".into(), json!({ "node": host }));
            }
        }
        if self.variant == Variant::Keeping {
            keys.remove("keep");
        }
        keys
    }

    fn create(&mut self, keys: Keys) {
        let name = word(&keys, "name").to_owned();
        // The laws read these, and know no defaults.
        assert!(keys.contains_key("run_on"), "{name} must say where it runs");
        if let Some(parent) = keys.get("parent_job") {
            assert_eq!(keys.get(FILE), self.jobs[text(parent)].keys.get(FILE));
        }
        let job = Job { keys: keys.clone(), version: 0, former: None, is_disabled: false };
        self.jobs.insert(name.clone(), job);
        self.store(&name, Way::Put);
    }

    fn edit(&mut self, job: &str, keys: Keys, way: Way) {
        if self.change(job, keys) {
            self.store(job, if self.variant == Variant::Patched { Way::Patch } else { way });
        }
    }

    /// Notes new keys. Returns whether they differ.
    fn change(&mut self, name: &str, keys: Keys) -> bool {
        let job = self.jobs.get_mut(name).expect("the script has the job");
        if job.keys == keys {
            return false;
        }
        job.former = Some((std::mem::replace(&mut job.keys, keys), job.version));
        true
    }

    fn store(&mut self, name: &str, way: Way) {
        let Job { keys, former, is_disabled, .. } = self.jobs[name].clone();
        let mut body = self.definition(&keys);
        let path = self.path_of(name);
        if let Some(host) = self.file_of(name).map(str::to_owned) {
            self.write_file(&host);
            self.wait_for_new_version(name);
            return self.note_stored(name);
        }
        let response = match way {
            Way::Patch => {
                for (key, _) in former.map(|(keys, _)| self.definition(&keys)).unwrap_or_default() {
                    body.entry(key).or_insert(Value::Null);
                }
                self.request(Method::Patch, &path, &body.into())
            }
            Way::Put => {
                body.insert("disabled".into(), is_disabled.into());
                self.request(Method::Put, &path, &body.into())
            }
            Way::Apply => self.request(Method::Post, "/v1/restore?apply", &json!([body])),
        };
        assert!(response.is_some(), "{keys:?} is refused: {:?}", self.history.requests.last());
        self.note_stored(name);
    }

    fn write_file(&mut self, host: &str) {
        let mut jobs = Vec::new();
        for job in self.jobs.values().filter(|job| word(&job.keys, FILE) == host) {
            jobs.push(serde_json::to_vec(&self.definition(&job.keys)).expect("JSON"));
        }
        let at = self.machine_of(host);
        let machine = &mut self.fleet.world.machines[at];
        let number = machine.files.as_ref().map_or(1, |old| old.number + 1);
        let files = vec![NodeFile { path: "/etc/jobs.conf".into(), jobs }];
        let files = Box::new(NodeFiles { number, files, ..NodeFiles::default() });
        machine.files = Some(files.clone());
        self.fleet.world.input(at, Input::Files(files));
    }

    /// A file that only spells out a default makes no new version.
    fn wait_for_new_version(&mut self, name: &str) {
        let give_up_ms = self.now() + SLACK_MS;
        while self.now() < give_up_ms {
            self.fleet.pass_until(self.fleet.now_ms() + POLL_MS);
            let (_, shown) = self.fleet.request(Method::Get, &self.path_of(name), &Value::Null);
            if shown["version"].as_u64() > Some(self.jobs[name].version) {
                return;
            }
        }
    }

    fn note_stored(&mut self, name: &str) {
        let shown = self.fleet.get(&self.path_of(name));
        let now = self.now();
        let job = self.jobs.get_mut(name).expect("it is stored");
        job.version = shown["version"].as_u64().expect("a version");
        let mut keys = job.keys.clone();
        if self.variant == Variant::Keeping {
            keys.remove("keep");
        }
        self.history.definitions.entry(name.to_owned()).or_default().push((now, keys));
    }

    fn roll_back(&mut self, job: &str) {
        let Some((keys, version)) = self.jobs[job].former.clone() else { return };
        if self.variant == Variant::Patched || self.file_of(job).is_some() {
            return self.edit(job, keys, Way::Patch);
        }
        let path = format!("{}/rollback", self.path_of(job));
        let response = self.request(Method::Post, &path, &json!({ "version": version }));
        assert!(response.is_some(), "{:?}", self.history.requests.last());
        self.change(job, keys);
        self.note_stored(job);
    }

    /// A backup has neither the definitions nor, for its own cluster, the suspensions of files.
    fn restore(&mut self) {
        let Some((text, mut saved)) = self.backup.clone() else { return };
        saved.retain(|_, job| !job.keys.contains_key(FILE));
        if self.variant == Variant::Patched {
            for (name, job) in saved {
                self.edit(&name, job.keys, Way::Patch);
                self.disable(&name, job.is_disabled);
            }
            return;
        }
        let (status, response) = self.fleet.send(Method::Post, "/v1/restore", text);
        assert_eq!(status, 200, "{response}");
        for (name, job) in saved {
            self.change(&name, job.keys);
            self.note_stored(&name);
            self.note_disabled(&name, job.is_disabled);
        }
    }

    // ---- runs ----

    fn note(&mut self, kind: OrderKind, job: &str, run: &Value) {
        let at_ms = self.now();
        let node = run["node_name"].as_str().unwrap_or_default().to_owned();
        let due_s = chain_due_of(run);
        self.history.orders.push(Order { kind, at_ms, job: job.to_owned(), node, due_s });
    }

    /// Sends a request that may start runs, and notes the due time of their chain.
    fn start(&mut self, job: &str, kind: OrderKind, request: &str) {
        let path = self.path_of(job);
        let before = self.open_runs();
        if self.post(&format!("{path}/{request}")).is_none() {
            return;
        }
        let name = self.name_of(job);
        let is_new = |run: &&Value| {
            run["job_name"] == name
                && run["trigger"] == if kind == OrderKind::Run { "manual" } else { "rerun" }
                && before.iter().all(|old| old["group"] != run["group"])
        };
        if let Some(run) = self.open_runs().iter().rfind(is_new) {
            self.note(kind, job, run);
        }
    }

    fn rerun(&mut self, job: &str, by_id: bool) {
        let undone = self.fleet.get(&format!("{}/rerun", self.path_of(job)))["undone"].take();
        for due in items(&undone["due_times"]) {
            let request = match text(&due["execution_id"]) {
                "" => format!("rerun?if_undone&at={}", text(&due["scheduled_for"])),
                id => format!("executions/{id}/rerun?if_undone"),
            };
            let only = if due["earlier_failures"] == true { "&last_failures" } else { "" };
            self.start(job, OrderKind::Rerun, &(request + only));
        }
        if by_id {
            for run in items(&undone["doubtful"]) {
                let request = format!("executions/{}/rerun", text(&run["execution_id"]));
                self.start(job, OrderKind::Rerun, &request);
            }
        }
    }

    fn acknowledge(&mut self, job: &str) {
        let path = format!("{}/ack", self.path_of(job));
        if self.request(Method::Post, &path, &json!({ "reason": "seen" })).is_some() {
            self.note(OrderKind::Ack, job, &Value::Null);
        }
    }

    /// The oldest come first.
    fn open_runs(&mut self) -> Vec<Value> {
        let mut open = items(&self.fleet.get("/v1/busy?output_size_limit=0")).to_vec();
        open.sort_by_key(|run| {
            (chain_due_of(run), run["group"].as_u64(), run["node_name"].to_string())
        });
        open
    }

    fn end_run(&mut self, run: &Value, verb: &str) {
        let name = text(&run["job_name"]);
        if self.post(&format!("/v1/jobs/{name}/executions/{}/{verb}", text(&run["id"]))).is_some() {
            self.note(OrderKind::Kill, job_of(&run["job_name"]), run);
        }
    }

    // ---- suspensions and faults ----

    fn disable(&mut self, job: &str, is_on: bool) {
        if self.jobs[job].is_disabled != is_on {
            let verb = if is_on { "disable" } else { "enable" };
            self.post(&format!("{}/{verb}", self.path_of(job))).expect("a job can be suspended");
            self.note_disabled(job, is_on);
        }
    }

    fn note_disabled(&mut self, job: &str, is_on: bool) {
        let now = self.now();
        self.jobs.get_mut(job).expect("the script has the job").is_disabled = is_on;
        self.history.disabled.entry(job.to_owned()).or_default().switch(now, is_on);
    }

    fn pause(&mut self, request: &str, is_on: bool) {
        if self.post(&format!("/v1/{request}")).is_some() {
            self.history.paused.switch(self.now(), is_on);
        }
    }

    fn drain(&mut self, node: &str, is_on: bool) {
        let verb = if is_on { "drain" } else { "undrain" };
        self.post(&format!("/v1/members/{node}/{verb}")).expect("the script has the host");
        let now = self.now();
        self.history.drained.entry(node.to_owned()).or_default().switch(now, is_on);
    }

    fn machine_of(&self, host: &str) -> usize {
        let position = self.history.hosts.iter().position(|name| name == host);
        self.servers + position.expect("the script has the host")
    }

    /// A host has one outage at a time.
    fn take_away(&mut self, node: &str, seconds: i64, outage: Outage) {
        let now = self.now();
        let at = self.machine_of(node);
        let away = self.history.away.entry(node.to_owned()).or_default();
        if away.meets(now, now) {
            return;
        }
        away.add(now, now + 1_000 * seconds + RETURN_MS);
        let span = seconds as u64 * SECOND;
        self.fleet.world.fault(match outage {
            Outage::Agent => Fault::Agent(at, span),
            Outage::Network => Fault::Part([at].into(), span),
            Outage::Power => {
                self.history.power_losses.push((node.to_owned(), now));
                Fault::Machine(at, span)
            }
        });
    }

    fn fail_over(&mut self, seconds: i64) {
        let now = self.now();
        self.history.leaderless.add(now, now + 1_000 * seconds + RETURN_MS);
        self.fleet.world.fault(Fault::Leader(Box::new(Fault::Agent(0, seconds as u64 * SECOND))));
    }

    // ---- the end ----

    fn repair(&mut self) {
        let faults = self.history.away.values().chain([&self.history.leaderless]);
        let over_ms = faults.map(|periods| periods.end()).max().unwrap_or(0);
        self.fleet.pass_until(over_ms as u64);
        for machine in &mut self.fleet.world.machines {
            machine.launcher.behaviours.clear();
        }
        for host in self.history.drained.clone().into_keys() {
            self.drain(&host, false);
        }
        for job in self.jobs.clone().into_keys() {
            self.disable(&job, false);
        }
        self.pause("unpause", false);
        assert!(self.history.paused.end() <= self.now(), "the pause cannot be ended");
        // The schedules end in the middle between two due times.
        let end_ms = (self.now() + AFTERMATH_MS) / 10_000 * 10_000 + 5_500;
        self.fleet.pass_until(end_ms as u64);
        self.history.stopped_ms = end_ms;
        for (name, Job { mut keys, .. }) in self.jobs.clone() {
            if keys.contains_key("schedule") {
                keys.insert("schedule".into(), "@manually".into());
                self.edit(&name, keys, Way::Patch);
            }
        }
    }

    /// No run is open between the end of a step and the claim of the next, so it looks twice.
    fn come_to_rest(&mut self) {
        let mut was_idle = false;
        while self.now() < self.history.stopped_ms + REST_WITHIN_MS {
            self.fleet.pass_seconds(2);
            let is_idle = self.fleet.is_idle();
            if is_idle && was_idle {
                return;
            }
            was_idle = is_idle;
        }
        panic!("runs stay open: {:?}", self.open_runs());
    }

    fn collect(mut self) -> History {
        for job in self.jobs.clone().into_keys() {
            let path = format!("{}/executions?state=all&_end=1000", self.path_of(&job));
            for shown in items(&self.fleet.get(&path)) {
                self.history.records.push(record_of(&job, shown));
            }
        }
        // `status --check` fails with each of these rows.
        let summary = self.fleet.get("/v1/summary?without-next");
        for row in items(&summary["triage"]["open"]) {
            self.history.problems.push((job_of(&row["name"]).to_owned(), row["state"].to_string()));
        }
        let mut history = self.history;
        for witness in self.fleet.processes() {
            let from_ms = witness.started.0 - BEGIN;
            let mut losses = history.power_losses.iter();
            let loss = losses.find(|(node, at_ms)| *node == witness.node && *at_ms >= from_ms);
            let until_ms = witness.ended.map(|(at, _)| at.0 - BEGIN).or(loss.map(|it| it.1));
            history.processes.push(Process {
                job: witness.section().to_owned(),
                node: witness.node.clone(),
                due_s: witness.due_s(),
                group: witness.group().to_owned(),
                attempt: witness.attempt,
                trigger: witness.trigger.clone(),
                from_ms,
                until_ms: until_ms.unwrap_or(i64::MAX / 2),
                end: witness.ended.map(|(_, end)| end),
            });
        }
        history.processes.sort_by_key(|process| process.from_ms);
        history
    }
}

/// The name that the script has for a job. That of a file ends with its host.
fn job_of(name: &Value) -> &str {
    text(name).split('.').next().unwrap_or_default()
}

fn record_of(job: &str, shown: &Value) -> Record {
    let last_s = second_of(&shown["scheduled_for"]).expect("a due time");
    Record {
        job: job.to_owned(),
        node: text(&shown["node_name"]).to_owned(),
        first_s: second_of(&shown["skipped_from"]).unwrap_or(last_s),
        last_s,
        parent_s: second_of(&shown["parent_scheduled_for"]),
        state: format!("{} {}", shown["state"], shown["reason"]),
    }
}
