//! Requests to the agent, and what its refusals mean for the exit code.

use std::cell::Cell;
use std::io::{Cursor, Read};
use std::time::Duration;

use serde_json::Value;

use super::super::client::{Client, ClientAnswer, NO_ANSWER, NoAnswer, REFUSED, RequestBody};
use super::super::{World, quoted};
use super::Refusal;
pub(super) use crate::text::percent_encoded as in_path;
use crate::text::{escape_control, nearest};

/// The longest answer that is read as a whole. A list is read piece by piece.
const ANSWER_MAX_BYTES: u64 = 16 * 1024 * 1024;
/// How many names are searched for one that is similar to an unknown one.
const NAMES_MAX: usize = 10_000;

/// How long the agent may say nothing, unless a verb sets another time.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// Sends requests to one agent.
pub(super) struct Asker<'a> {
    pub(super) address: Option<&'a str>,
    pub(super) world: &'a World,
    pub(super) patience: Cell<Duration>,
}

impl Asker<'_> {
    /// Sends a request, and returns the answer if the agent did what was asked.
    pub(super) fn ask(
        &self,
        method: &str,
        target: &str,
        body: Option<Vec<u8>>,
    ) -> Result<ClientAnswer, Refusal> {
        self.send(method, target, body).and_then(accepted)
    }

    /// Sends a request, and returns the answer, whatever it is.
    pub(super) fn send(
        &self,
        method: &str,
        target: &str,
        body: Option<Vec<u8>>,
    ) -> Result<ClientAnswer, Refusal> {
        let client = self.connect()?.with_patience(self.patience.get());
        let answer = client.and_then(|client| client.request(method, target, sized(body)));
        answer.map_err(|why| Refusal::of(&why))
    }

    /// Asks for something that may come slowly, such as the output of an open run.
    pub(super) fn follow(&self, target: &str) -> Result<ClientAnswer, Refusal> {
        self.slowly("GET", target, RequestBody::Nothing)
    }

    /// Sends a body that may be long.
    pub(super) fn upload(&self, target: &str, body: RequestBody) -> Result<ClientAnswer, Refusal> {
        self.slowly("POST", target, body)
    }

    /// Replaces what is at `target`, if it still has this version.
    pub(super) fn replace(
        &self,
        target: &str,
        version: u64,
        body: Vec<u8>,
    ) -> Result<ClientAnswer, Refusal> {
        let client = self.connect()?.expecting(version);
        let answer = client.request("PUT", target, sized(Some(body)));
        answer.map_err(|why| Refusal::of(&why)).and_then(accepted)
    }

    /// Requests a change that takes effect once, however often it is requested with this key.
    pub(super) fn post_once(&self, target: &str, key: u64) -> Result<ClientAnswer, Refusal> {
        let client = self.connect()?.once(key).with_patience(self.patience.get());
        let answer = client.and_then(|client| client.request("POST", target, RequestBody::Nothing));
        answer.map_err(|why| Refusal::of(&why)).and_then(accepted)
    }

    fn slowly(
        &self,
        method: &str,
        target: &str,
        body: RequestBody,
    ) -> Result<ClientAnswer, Refusal> {
        let answer = self.connect()?.request(method, target, body);
        answer.map_err(|why| Refusal::of(&why)).and_then(accepted)
    }

    pub(super) fn connect(&self) -> Result<Client, Refusal> {
        Client::connect(self.address, self.world).map_err(|why| Refusal::of(&why))
    }

    /// Asks for a value.
    pub(super) fn get(&self, target: &str) -> Result<Value, Refusal> {
        self.ask("GET", target, None).and_then(value_of)
    }

    /// The path of the job `name`, under `/v1/jobs/`, see [`Self::full_name`].
    pub(super) fn job(&self, name: &str) -> Result<String, Refusal> {
        self.full_name(name).map(|name| path_of(&name))
    }

    /// The whole name of a job. For a request that only reads, the beginning of a name is enough if
    /// no other name begins so.
    pub(super) fn full_name(&self, name: &str) -> Result<String, Refusal> {
        let missing = match self.ask("HEAD", &path_of(name), None) {
            Ok(_) => return Ok(name.to_owned()),
            Err(refusal) if refusal.code == REFUSED => refusal,
            Err(refusal) => return Err(refusal),
        };
        let names = self.names(name)?;
        match names.as_slice() {
            [only] => Ok(only.clone()),
            [] => Err(self.unknown(name).unwrap_or(missing)),
            [first, second, ..] => Err(Refusal::new(
                REFUSED,
                format!("several jobs begin with \"{name}\", such as {first} and {second}"),
            )),
        }
    }

    /// The names of the jobs that begin with `start`.
    pub(super) fn names(&self, start: &str) -> Result<Vec<String>, Refusal> {
        let query = format!("/v1/jobs?q={}&fields=name&_end={NAMES_MAX}", in_path(start));
        let names = names_in(&self.get(&query)?);
        Ok(names.into_iter().filter(|name| name.starts_with(start)).collect())
    }

    /// The names of all jobs of a set.
    pub(super) fn names_in_set(&self, set: &str) -> Result<Vec<String>, Refusal> {
        let query = format!("/v1/jobs?metadata[set]={}&fields=name", in_path(set));
        match names_in(&self.get(&query)?) {
            names if names.is_empty() => {
                let sentence = format!("no job belongs to the set {}", quoted(set));
                Err(Refusal::new(REFUSED, sentence))
            }
            names => Ok(names),
        }
    }

    /// `refusal`, or if it says that there is no job `name`, which one may be meant.
    pub(super) fn or_unknown(&self, name: &str, refusal: Refusal) -> Refusal {
        if refusal.sentence.contains("no job named") {
            self.unknown(name).unwrap_or(refusal)
        } else {
            refusal
        }
    }

    /// Says that there is no job `name`, and which one may be meant.
    fn unknown(&self, name: &str) -> Option<Refusal> {
        let names = names_in(&self.get(&format!("/v1/jobs?fields=name&_end={NAMES_MAX}")).ok()?);
        let near = nearest(name, names.iter().map(String::as_str));
        let near = near.map_or(String::new(), |near| format!("; did you mean {near}?"));
        let shown = escape_control(name);
        Some(Refusal::new(REFUSED, format!("there is no job \"{shown}\"{near}")))
    }
}

fn path_of(job: &str) -> String {
    format!("/v1/jobs/{}", in_path(job))
}

fn sized(body: Option<Vec<u8>>) -> RequestBody {
    body.map_or(RequestBody::Nothing, |body| {
        let length = body.len() as u64;
        RequestBody::Sized(Box::new(Cursor::new(body)), length)
    })
}

/// The answer, if the agent did what was asked.
fn accepted(answer: ClientAnswer) -> Result<ClientAnswer, Refusal> {
    match answer.status {
        200..400 => Ok(answer),
        status => Err(Refusal::by_agent(status, answer)),
    }
}

fn names_in(jobs: &Value) -> Vec<String> {
    let jobs = jobs.as_array().into_iter().flatten();
    jobs.filter_map(|job| job["name"].as_str()).map(str::to_owned).collect()
}

impl Refusal {
    fn of(why: &NoAnswer) -> Self {
        Self::new(why.exit_code(), why.to_string())
    }

    fn by_agent(status: u16, answer: ClientAnswer) -> Self {
        let code = answer.exit_code();
        let sentence = value_of(answer).ok().map(|body| text(&body, "error"));
        let sentence = sentence.filter(|sentence| !sentence.is_empty());
        Self::new(code, sentence.unwrap_or_else(|| format!("the agent answers with {status}")))
    }
}

/// The JSON value in an answer.
pub(super) fn value_of(answer: ClientAnswer) -> Result<Value, Refusal> {
    serde_json::from_reader(answer.body.take(ANSWER_MAX_BYTES))
        .map_err(|error| Refusal::new(NO_ANSWER, format!("the answer is not complete: {error}")))
}

/// The text under `key`, without control characters; empty if there is none.
pub(super) fn text(value: &Value, key: &str) -> String {
    match &value[key] {
        Value::String(text) => escape_control(text),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}
