//! A simulated cluster whose nodes all run jobs, with its operator and one recipient.

use serde_json::Value;

use bellwether_base::rng::Rng;
use bellwether_cron::civil::parse_rfc3339;
use bellwether_http::Method;
use bellwether_job::NotificationRule;

use super::machine::{MS, SECOND};
use super::plan::Plan;
use super::world::{Crew, World};
use crate::Input;
use crate::tests::witness::Witness;
use crate::tests::world::BEGIN;

pub(super) const HOUR_MS: i64 = 3_600_000;

pub(super) struct Fleet {
    pub(super) world: World,
}

/// A notification as the recipient has got it.
#[derive(Debug)]
pub(super) struct Message {
    /// When it arrived, in milliseconds since the beginning of the simulation.
    pub(super) at: i64,
    pub(super) json: Value,
}

impl Fleet {
    /// A cluster whose nodes are about to start.
    pub(super) fn new(voters: usize, workers: usize, seed: u64) -> Self {
        Self::with_spares(voters, 0, workers, seed)
    }

    /// The same with servers that do not vote.
    pub(super) fn with_spares(voters: usize, spares: usize, workers: usize, seed: u64) -> Self {
        let crew = Crew { voters, spares, workers };
        let plan = Plan { steps: true, ..Plan::calm(0) };
        let mut world = World::of(crew, plan, Rng::new(seed)).without_clients();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        world.clients.keeps_bodies = true;
        for machine in &mut world.machines {
            machine.running_max = 100;
        }
        Self { world }
    }

    pub(super) fn nodes(&self) -> usize {
        self.world.machines.len()
    }

    /// The simulated time, which no step of the clocks changes.
    pub(super) fn now_ms(&self) -> u64 {
        self.world.t / MS
    }

    pub(super) fn pass_until(&mut self, ms: u64) {
        self.world.pass((ms * MS).saturating_sub(self.world.t));
    }

    pub(super) fn pass_seconds(&mut self, seconds: u64) {
        self.world.pass(seconds * SECOND);
    }

    /// Sets all clocks forward.
    pub(super) fn step_clocks(&mut self, ms: i64) {
        for machine in &mut self.world.machines {
            machine.clock.offset += ms;
        }
        for at in 0..self.nodes() {
            self.world.input(at, Input::ClockSet);
        }
    }

    /// Sends a request to the leader. Returns the status and the body of its response.
    pub(super) fn request(&mut self, method: Method, path: &str, body: &Value) -> (u16, Value) {
        let (status, body) = self.request_text(method, path, body);
        (status, serde_json::from_str(&body).expect(&body))
    }

    /// The same for a body that need not be JSON.
    pub(super) fn request_text(
        &mut self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> (u16, String) {
        self.send(method, path, if body.is_null() { String::new() } else { body.to_string() })
    }

    /// The same for a request that need not be JSON either.
    pub(super) fn send(&mut self, method: Method, path: &str, body: String) -> (u16, String) {
        self.world.run_to("a leader", |world| world.leader().is_some());
        let at = self.world.leader().expect("there is a leader");
        let who = match method {
            Method::Get => self.world.intent(at, (method, path), ""),
            _ => self.world.operate_with(at, (method, path.to_owned()), body),
        };
        self.world.run_to(path, |world| world.uploads.complete.contains_key(&who));
        let body = self.world.uploads.complete.remove(&who).expect("it has come");
        (self.world.wishes[&who], body)
    }

    pub(super) fn get(&mut self, path: &str) -> Value {
        let (status, body) = self.request(Method::Get, path, &Value::Null);
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// A request that must succeed.
    pub(super) fn post(&mut self, path: &str, body: &Value) -> Value {
        let (status, response) = self.request(Method::Post, path, body);
        assert!((200..300).contains(&status), "{path} {body}: {status} {response}");
        response
    }

    /// Whether there is a leader, and no run is open.
    pub(super) fn is_idle(&mut self) -> bool {
        self.world.leader().is_some()
            && items(&self.get("/v1/busy?output_size_limit=0&_end=1")).is_empty()
    }

    pub(super) fn open_incidents(&mut self) -> Vec<Value> {
        items(&self.get("/v1/incidents")).to_vec()
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = &Witness> {
        self.world.machines.iter().flat_map(|machine| machine.launcher.witnesses.values())
    }

    /// Lets time pass until no notification waits.
    pub(super) fn deliver_all(&mut self) {
        for _ in 0..1_000 {
            self.pass_seconds(2);
            if self.world.watch.oracle.state.notifications().recipients().next().is_none() {
                return;
            }
        }
        panic!("notifications keep waiting");
    }

    /// The notifications that have arrived, oldest first. Those of a summary count one by one.
    pub(super) fn messages(&self) -> Vec<Message> {
        let mut messages: Vec<Message> = Vec::new();
        for machine in &self.world.machines {
            for (wall, input) in machine.launcher.messages.iter().filter(|it| !is_mail(&it.1)) {
                let json: Value = serde_json::from_str(input).expect(input);
                let at = wall.0 - BEGIN;
                if json["event"] == "summary" {
                    let parts = items(&json["jobs"]).iter();
                    messages.extend(parts.map(|part| Message { at, json: part.clone() }));
                } else {
                    messages.push(Message { at, json });
                }
            }
        }
        messages.sort_by_key(|message| message.at);
        messages
    }

    pub(super) fn mails(&self) -> Vec<&str> {
        let all = self.world.machines.iter().flat_map(|machine| &machine.launcher.messages);
        all.map(|(_, input)| input.as_str()).filter(|input| is_mail(input)).collect()
    }
}

fn is_mail(input: &str) -> bool {
    input.starts_with("To: ")
}

impl Message {
    pub(super) fn event(&self) -> &str {
        text(&self.json["event"])
    }

    pub(super) fn text(&self) -> &str {
        text(&self.json["text"])
    }

    pub(super) fn names(&self, node: &str) -> bool {
        self.text().split(|it: char| !it.is_alphanumeric()).any(|word| word == node)
    }
}

pub(super) fn node_name(at: usize) -> String {
    format!("n{}", at + 1)
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().unwrap_or_else(|| panic!("this is no list: {list}"))
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("this is no text: {value}"))
}

/// The milliseconds from the beginning of the simulation to `time`.
pub(super) fn ms_of(time: &str) -> i64 {
    parse_rfc3339(time).unwrap_or_else(|| panic!("this is no time: {time}")).0 - BEGIN
}

/// The second of the simulation in which `time` lies, unless it is null.
pub(super) fn second_of(time: &Value) -> Option<i64> {
    Some(ms_of(time.as_str()?).div_euclid(1_000))
}

/// The second at which the first job in the chain of `run` was due.
pub(super) fn chain_due_of(run: &Value) -> Option<i64> {
    second_of(&run["parent_scheduled_for"]).or(second_of(&run["scheduled_for"]))
}

pub(super) fn with_parameter(path: &str, parameter: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    format!("{path}{separator}{parameter}")
}
