//! Simulated clients. They send requests to all nodes, and repeat a request if its outcome is
//! unknown.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api::{Caller, Role};
use bellwether_base::ident::{Index, RequestId};
use bellwether_base::rng::{Rng, mix};
use bellwether_http::{Body, Headers, Method, Request, Response};
use bellwether_scheduler::run::launch::execution_id;

use super::super::jobs::random_job;
use super::controls;
use super::world::World;
use crate::Input;

use super::machine::{MS, NEVER, SECOND};

pub(super) const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
/// How often a change with a key is requested.
const TRIES_MAX: u32 = 30;

/// A request that a client wants to make.
#[derive(Clone, Debug)]
pub(super) struct Intent {
    pub(super) who: String,
    method: Method,
    path: String,
    body: String,
    keyed: bool,
    changes: bool,
    tries: u32,
}

/// A request that has no answer yet.
pub(super) struct SentRequest {
    pub(super) machine: usize,
    intent: Intent,
    at: u64,
    /// The last record that the answer must reflect.
    sees: Option<Index>,
}

pub(super) struct Clients {
    rng: Rng,
    pub(super) asked: BTreeMap<u64, SentRequest>,
    /// The requests that will be repeated, and when.
    pub(super) again: BTreeMap<(u64, u64), Intent>,
    next: u64,
    /// When the next new request is sent.
    pub(super) next_at: u64,
    gap: u64,
    pub(super) answers: BTreeMap<u16, u64>,
    /// The newest record of a change that was answered.
    answered: Option<Index>,
    /// The random source for the requests of an operator, which occur in some simulations. The next
    /// field is the time of the next action.
    operator: Rng,
    pub(super) operator_at: u64,
    /// Whether the clients also use locks, reruns, rollbacks and suspensions.
    pub(super) uses_controls: bool,
    /// Whether their jobs have `spread`, `skip_codes` and `run_on = parent`.
    pub(super) uses_starts: bool,
    /// Whether short answers are kept too, like those that come in pieces.
    pub(super) keeps_bodies: bool,
}

impl Clients {
    pub(super) fn new(mut rng: Rng) -> Self {
        let gap = (100 + rng.below(1_500)) * MS;
        // The operator has its own random source, so that simulations without an operator don't
        // change.
        let mut operator = Rng::new(mix(gap));
        let operator_at = if operator.chance(1, 3) { 5 * SECOND } else { NEVER };
        Self {
            operator,
            operator_at,
            uses_controls: false,
            uses_starts: false,
            keeps_bodies: false,
            rng,
            asked: BTreeMap::new(),
            again: BTreeMap::new(),
            next: 0,
            next_at: 3 * SECOND,
            gap,
            answers: BTreeMap::new(),
            answered: None,
        }
    }

    /// When the next client sends a request.
    pub(super) fn next(&self) -> u64 {
        let again = self.again.keys().next().map_or(u64::MAX, |&(at, _)| at);
        self.next_at.min(again).min(self.operator_at)
    }

    fn intent(&mut self, wall: i64) -> Intent {
        self.next += 1;
        let rng = &mut self.rng;
        let name = NAMES[rng.below(5) as usize];
        let path = format!("/v1/jobs/{name}");
        let (method, path, body) = match rng.below(16) {
            0..=5 => {
                let job = if self.uses_controls { controls::job_with_lock } else { random_job };
                let mut body = job(rng, name, wall);
                if self.uses_starts {
                    body = controls::with_starts(rng, &body);
                }
                (Method::Post, "/v1/jobs".into(), body)
            }
            6 => (Method::Patch, path, format!(r#"{{"keep":{}}}"#, rng.below(4))),
            7 if rng.chance(1, 2) => (Method::Delete, path, String::new()),
            7..=10 => (Method::Post, format!("{path}/run"), String::new()),
            11 | 12 => {
                let how = ["toggle", "enable", "disable"][rng.below(3) as usize];
                (Method::Post, format!("{path}/{how}"), String::new())
            }
            13 => (Method::Get, "/v1/busy".into(), String::new()),
            14 if rng.chance(1, 2) => (Method::Delete, format!("{path}/executions"), String::new()),
            14 => (Method::Get, path, String::new()),
            _ => (Method::Get, format!("{path}/executions"), String::new()),
        };
        let changes = method != Method::Get;
        let keyed = changes && rng.chance(1, 2);
        let who = format!("{}{}", if keyed { "k" } else { "r" }, self.next);
        Intent { who, method, path, body, keyed, changes, tries: 0 }
    }
}

impl World {
    /// Lets the operator send a request about a run, a node or the cluster.
    fn operator(&mut self) {
        let t = self.t;
        let count = self.machines.len() as u64;
        let state = &self.watch.oracle.state;
        let rng = &mut self.clients.operator;
        self.clients.operator_at = t + 1 + rng.below(6 * SECOND);
        let asked = rng.below(count) as usize;
        let node = format!("/v1/members/n{}", 1 + rng.below(count));
        let open = state.open_runs().len() as u64;
        let run = (open > 0).then(|| state.open_runs().nth(rng.below(open) as usize)).flatten();
        let run = run.and_then(|(run, job)| {
            let name = &state.job_or_deleted(job)?.name;
            Some(format!("/v1/jobs/{name}/executions/{}", execution_id(state, run)))
        });
        let (method, path) = match (rng.below(12), run) {
            (0..=4, Some(run)) => (Method::Post, format!("{run}/kill")),
            (5 | 6, Some(run)) => (Method::Post, format!("{run}/forget")),
            (7, _) => (Method::Delete, node),
            (8, _) => (Method::Post, format!("{node}/drain")),
            (9, _) => (Method::Post, format!("{node}/undrain")),
            _ if state.paused().is_some_and(|pause| pause.since.0 % 3 == 0) => {
                (Method::Post, "/v1/unpause?skip".into())
            }
            _ if state.paused().is_some() => (Method::Post, "/v1/unpause".into()),
            _ => (Method::Post, "/v1/pause".into()),
        };
        self.operate(asked, method, path);
    }

    /// Lets the operator repeat a run, undo a change or suspend something.
    fn control(&mut self) {
        let rng = &mut self.clients.operator;
        self.clients.operator_at = self.t + 1 + rng.below(2 * SECOND);
        let asked = rng.below(self.machines.len() as u64) as usize;
        let name = NAMES[rng.below(5) as usize];
        let (path, body) = controls::request(rng, name, &self.watch.oracle.state);
        self.operate_with(asked, (Method::Post, path), body);
    }

    /// Requests a state that may already be reached.
    pub(super) fn operate(&mut self, machine: usize, method: Method, path: String) {
        self.operate_with(machine, (method, path), String::new());
    }

    /// The same with a body. Returns the name of the request.
    pub(super) fn operate_with(
        &mut self,
        machine: usize,
        (method, path): (Method, String),
        body: String,
    ) -> String {
        self.clients.next += 1;
        let who = format!("o{}", self.clients.next);
        let intent =
            Intent { who: who.clone(), method, path, body, keyed: false, changes: true, tries: 0 };
        self.ask(machine, intent);
        who
    }

    /// Lets the next client send a request.
    pub(super) fn client(&mut self) {
        let t = self.t;
        if self.clients.operator_at <= t {
            if self.clients.uses_controls && self.clients.operator.chance(4, 5) {
                return self.control();
            }
            return self.operator();
        }
        let due = self.clients.again.first_key_value().filter(|((at, _), _)| *at <= t);
        let intent = match due.map(|(&key, _)| key) {
            Some(key) => self.clients.again.remove(&key).unwrap(),
            None => {
                let gap = self.clients.gap;
                self.clients.next_at = t + 1 + self.clients.rng.below(2 * gap);
                let wall = self.now(0).wall.0;
                self.clients.intent(wall)
            }
        };
        let machine = self.clients.rng.below(self.machines.len() as u64) as usize;
        self.ask(machine, intent);
    }

    /// Deletes a job, and repeats the request as often as necessary.
    pub(super) fn delete(&mut self, name: &str) {
        self.clients.next += 1;
        let intent = Intent {
            who: format!("k{}", self.clients.next),
            method: Method::Delete,
            path: format!("/v1/jobs/{name}"),
            body: String::new(),
            keyed: true,
            changes: true,
            tries: 0,
        };
        let machine = self.clients.rng.below(self.machines.len() as u64) as usize;
        self.ask(machine, intent);
    }

    /// Sends a request from a test.
    pub(super) fn intent(&mut self, machine: usize, line: (Method, &str), body: &str) -> String {
        self.clients.next += 1;
        let who = format!("r{}", self.clients.next);
        let (method, path) = line;
        // Requests for voters that already vote, or for another leader, write no record.
        let writes = !path.starts_with("/v1/voters") && path != "/v1/leave";
        let changes = !matches!(method, Method::Get | Method::Head) && writes;
        let path = path.to_owned();
        let body = body.to_owned();
        let intent =
            Intent { who: who.clone(), method, path, body, keyed: false, changes, tries: 0 };
        self.ask(machine, intent);
        who
    }

    fn ask(&mut self, machine: usize, mut intent: Intent) {
        let t = self.t;
        intent.tries += 1;
        if self.machines[machine].node.is_none() || self.machines[machine].paused_until > t {
            return self.ask_again(intent);
        }
        self.clients.next += 1;
        let id = self.clients.next;
        if self.told {
            let n = machine + 1;
            let name = intent.method.name();
            let path = &intent.path;
            println!("  {:.3}: n{n} is asked {name} {path} by {}", t as f64 / 1e9, intent.who);
        }
        if intent.changes {
            let id = self.machines[machine].id;
            let name = intent.method.name();
            self.say(&format!("somebody asks {id}: {name} {}", intent.path));
        }
        let mut headers = Headers::default();
        if intent.keyed {
            headers.push("Idempotency-Key", intent.who.as_str());
        }
        // Half of the reads are consistent: they must see all changes that were answered before.
        let reads = intent.method == Method::Get && intent.path.starts_with("/v1/");
        let (path, keys) = intent.path.split_once('?').unwrap_or((&intent.path, ""));
        let mut query: BTreeSet<&str> = keys.split('&').filter(|key| !key.is_empty()).collect();
        if reads && id.is_multiple_of(2) {
            query.insert("consistent");
        }
        let consistent = query.contains("consistent");
        let sees = if consistent { self.clients.answered } else { None };
        let mut body = intent.body.clone().into_bytes();
        // Other simulations cover bodies that the leader reads in pieces.
        if path == "/v1/restore" && self.leader() != Some(machine) {
            self.uploads.rest.insert(id, std::mem::take(&mut body));
        }
        let pair = |pair: &str| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            (key.to_owned(), value.to_owned())
        };
        let request = Request {
            method: intent.method.clone(),
            path: path.to_owned(),
            query: query.into_iter().map(pair).collect(),
            headers,
            body,
            host: Some("localhost".into()),
            version_10: false,
        };
        let who = intent.who.clone();
        let peer = Caller::new(Some(Role::Admin), who, bellwether_api::CallerOrigin::UnixSocket);
        self.clients.asked.insert(id, SentRequest { machine, intent, at: t, sees });
        let request = Box::new(request);
        self.input(machine, Input::Request { id: RequestId(id), peer, request });
    }

    fn ask_again(&mut self, intent: Intent) {
        if intent.keyed && intent.tries < TRIES_MAX {
            self.clients.next += 1;
            let wait = 300 * MS + self.clients.rng.below(2 * SECOND);
            self.clients.again.insert((self.t + wait, self.clients.next), intent);
        }
    }

    /// Ends all requests to a machine, because its agent has died.
    pub(super) fn hang_up(&mut self, machine: usize) {
        let gone = |_: &u64, asked: &mut SentRequest| asked.machine == machine;
        let gone: Vec<SentRequest> =
            self.clients.asked.extract_if(.., gone).map(|(_, asked)| asked).collect();
        self.uploads.hang_up(machine);
        for asked in gone {
            self.ask_again(asked.intent);
        }
    }

    pub(super) fn answered(&mut self, machine: usize, id: RequestId, response: Response) {
        let asked = self.clients.asked.remove(&id.0).expect("each request is answered once");
        assert_eq!(asked.machine, machine, "an answer comes from the node that got the request");
        let Intent { method, path, who, .. } = &asked.intent;
        let what = format!("{} {path} as {who}", method.name());
        let status = response.status;
        *self.clients.answers.entry(status).or_default() += 1;
        if self.told {
            let body = match &response.body {
                Body::Bytes(body) => String::from_utf8_lossy(body).into_owned(),
                Body::Empty | Body::Stream(_) => String::new(),
            };
            println!("  {:.3}: {what} is answered {status} {body}", self.t as f64 / 1e9);
        }
        assert_ne!(status, 500, "{what}: {response:?}");
        let is_partly_sent = self.uploads.rest.remove(&id.0).is_some();
        assert!(status != 504 || !is_partly_sent, "{what}: without its end, nothing can change");
        self.wishes.insert(who.clone(), status);
        if self.clients.keeps_bodies
            && let Body::Bytes(body) = &response.body
        {
            self.uploads.complete.insert(who.clone(), String::from_utf8_lossy(body).into_owned());
        }
        if !asked.intent.changes {
            let applied = self.machines[machine].node.as_ref().unwrap().state().applied();
            let sees = asked.sees.is_none_or(|index| applied >= index || status == 503);
            assert!(sees, "{what} sees {applied}, and {:?} was answered before", asked.sees);
        }
        if let Body::Stream(stream) = response.body {
            // A run that an operator wants to end may be over. The answer then shows its output.
            let may_be_reached = !asked.intent.changes || who.starts_with('o');
            let has_effect = self.watch.oracle.effects.contains_key(who);
            assert!(has_effect || may_be_reached, "{what} is answered before it is committed");
            let who = who.clone();
            self.uploads.answers.insert((machine, stream), (who, Vec::new()));
            self.read_answer(machine, stream);
            return;
        }
        if !asked.intent.changes {
            return;
        }
        self.say(&format!("{} answers {status}", self.machines[machine].id));
        let effect = self.watch.oracle.effects.get(who).and_then(|list| list.last()).copied();
        match status {
            // The state that an operator requests may already be reached.
            200..=299 if effect.is_none() && who.starts_with('o') => {}
            // The job was as wanted already. Such an answer to a request with a key is recorded.
            200..=299 if effect.is_none() && is_unchanged(&response) => {
                assert!(!asked.intent.keyed, "{what}: {response:?}");
            }
            200..=299 => {
                let index = effect.unwrap_or_else(|| {
                    panic!("{what} is answered before it is committed: {response:?}")
                });
                let applied = self.machines[machine].node.as_ref().unwrap().state().applied();
                let waited = self.t - asked.at;
                // After ten seconds of its own clock, the node no longer waits for the record.
                let reads = applied >= index || waited >= 99 * SECOND / 10;
                assert!(reads, "{what}: a read on this node does not see the answered change");
                self.clients.answered = self.clients.answered.max(Some(index));
            }
            // The outcome is unknown.
            504 => self.ask_again(asked.intent),
            _ => {
                // Another attempt with the same key may have had an effect.
                if !asked.intent.keyed {
                    assert_eq!(effect, None, "{what} is refused and has an effect: {response:?}");
                    self.watch.refused.insert(who.clone());
                } else if status == 503 {
                    self.ask_again(asked.intent);
                }
            }
        }
    }
}

/// Whether the answer says that the job was as wanted already.
fn is_unchanged(response: &Response) -> bool {
    response.headers.iter().any(|(name, _)| *name == "X-Unchanged")
}
