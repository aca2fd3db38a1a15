//! The requests of a command to its agent.
//!
//! All of them pass [`ApiClient::exchange`], which enforces the command's row in the table: a
//! command that only reads cannot send a change, and one with `--dry-run` cannot send a real one.
//!
//! `connect` finds the agent at its `address`, and `http` speaks HTTP with it; `failure` turns
//! their errors into messages and exit codes.

mod address;
mod connect;
pub(super) mod failure;
pub(super) mod http;

use std::cell::{Cell, OnceCell, RefCell};
use std::io::{BufReader, Cursor, Read};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use bellwether_api::{ApiError, ErrorCode, STALE_FIELD};
use bellwether_api_types::types::{
    Consequence, ConsequenceKind, DryRunKeys, Explanation, Job, Member, Summary,
};
use bellwether_base::english::did_you_mean;
use bellwether_job::fields::value::Word;
use bellwether_job::node_files::SourceKeys;
use bellwether_scheduler::store::ProblemCause;

use crate::command::{CommandLine, Effect};
pub(super) use bellwether_base::text::percent_encoded as in_path;
use bellwether_base::text::{escape_control, nearest, quoted};
use bellwether_config::World;
use connect::{AgentEndpoint, Connector};
use failure::Failure;
use http::{Client, ClientResponse, NO_RESPONSE, RequestBody};

/// The longest response that is read as a whole. A list is read piece by piece.
const RESPONSE_MAX_BYTES: u64 = 16 * 1024 * 1024;
/// How many names are searched for one that is similar to an unknown one.
pub(super) const NAMES_MAX: usize = 10_000;
/// How long the agent may be silent, unless a command sets another time.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Sends the requests of one command to one agent.
pub(super) struct ApiClient<'a> {
    line: &'a CommandLine,
    world: &'a World,
    pub(super) timeout: Cell<Duration>,
    /// Where the first connection was accepted. What was checked there holds for no other agent.
    endpoint: OnceCell<AgentEndpoint>,
    connector: RefCell<Connector<'a>>,
    has_warned: Cell<bool>,
    /// What the last change of a dry run would cause, until that is reported.
    pub(super) consequences: Cell<Vec<Consequence>>,
}

/// A request that has not been sent yet.
pub(super) struct ApiRequest {
    method: String,
    /// The path, with an optional query.
    target: String,
    body: RequestBody,
    header: Option<(&'static str, String)>,
    may_change: bool,
    is_dry_run: bool,
    wants_effect: bool,
    has_timeout: bool,
}

impl ApiRequest {
    /// A request that changes nothing.
    pub(super) fn get(target: &str) -> Self {
        Self { may_change: false, ..Self::change("GET", target) }
    }

    /// A request that may change something. The method does not tell: `GET /v1/leave` does.
    pub(super) fn change(method: &str, target: &str) -> Self {
        Self {
            method: method.into(),
            target: target.into(),
            body: RequestBody::Nothing,
            header: None,
            may_change: true,
            is_dry_run: false,
            wants_effect: false,
            has_timeout: true,
        }
    }

    pub(super) fn post(target: &str) -> Self {
        Self::change("POST", target)
    }

    pub(super) fn body(self, body: RequestBody) -> Self {
        Self { body, ..self }
    }

    pub(super) fn text(self, body: String) -> Self {
        let length = body.len() as u64;
        self.body(RequestBody::Sized(Box::new(Cursor::new(body)), length))
    }

    pub(super) fn json(self, body: &Value) -> Self {
        self.text(body.to_string())
    }

    pub(super) fn header(self, name: &'static str, value: String) -> Self {
        Self { header: Some((name, value)), ..self }
    }

    pub(super) fn parameter(self, parameter: &str) -> Self {
        Self { target: with_parameter(&self.target, parameter), ..self }
    }

    /// Makes `--dry-run` report the consequences, too.
    pub(super) fn with_effect(self) -> Self {
        Self { wants_effect: true, ..self }
    }

    /// Waits for the response however long it takes.
    pub(super) fn without_timeout(self) -> Self {
        Self { has_timeout: false, ..self }
    }
}

pub(crate) fn with_parameter(target: &str, parameter: &str) -> String {
    let separator = if target.contains('?') { '&' } else { '?' };
    format!("{target}{separator}{parameter}")
}

impl<'a> ApiClient<'a> {
    pub(super) fn new(line: &'a CommandLine, world: &'a World) -> Self {
        Self {
            line,
            world,
            timeout: TIMEOUT.into(),
            endpoint: OnceCell::new(),
            connector: Connector::new(line, world).into(),
            has_warned: false.into(),
            consequences: Cell::default(),
        }
    }

    /// Sends a request, and returns the response whatever its status is.
    pub(super) fn exchange(&self, mut request: ApiRequest) -> Result<ClientResponse, Failure> {
        if request.may_change {
            let command = self.line.command;
            assert!(command.effect == Effect::Changes, "{} must change nothing", command.name);
            if request.is_dry_run || self.line.is_dry_run() {
                let dry_run = if request.wants_effect { "dry-run=effect" } else { "dry-run" };
                request.target = match request.target.split_once('?') {
                    Some((path, query)) => format!("{path}?{dry_run}&{query}"),
                    None => format!("{}?{dry_run}", request.target),
                };
            }
        }
        let response = self.transmit(request)?;
        self.warn_if_stale(&response);
        Ok(response)
    }

    fn transmit(&self, request: ApiRequest) -> Result<ClientResponse, Failure> {
        let timeout = if request.has_timeout { Some(self.timeout.get()) } else { None };
        let client = self.connect(timeout)?;
        let header = request.header.iter().map(|(name, value)| (*name, value.as_str()));
        let client = client.with_fields(header);
        Ok(client.request(&request.method, &request.target, request.body)?)
    }

    /// Opens a connection. Only an agent that is known not to expect TLS gets a token without it.
    fn connect(&self, timeout: Option<Duration>) -> Result<Client, Failure> {
        let link = self.connector.borrow_mut().connect(self.endpoint.get(), timeout);
        let client = Client::new(link, self.world)?;
        if self.endpoint.get().is_some() {
            return Ok(client);
        }
        let endpoint = client.endpoint().clone();
        if !client.exposes_token() {
            self.endpoint.get_or_init(|| endpoint);
            return Ok(client);
        }
        client.probe()?;
        self.endpoint.get_or_init(|| endpoint);
        self.connect(timeout)
    }

    /// Whether the agent that has responded is certainly on this host.
    pub(super) fn is_local(&self) -> bool {
        self.endpoint.get().is_some_and(AgentEndpoint::is_socket)
    }

    /// Says once if the server has responded without its leader.
    fn warn_if_stale(&self, response: &ClientResponse) {
        let Some(code) = response.field(STALE_FIELD) else { return };
        if self.has_warned.replace(true) {
            return;
        }
        if code == ErrorCode::NoCommit.name() {
            log::warn!("this server records no changes, so its data may be stale; ask another one");
        } else {
            log::warn!("this server has no leader, so its data may be stale");
        }
    }

    /// Sends a request, and returns the response unless it is an error.
    pub(super) fn send(&self, request: ApiRequest) -> Result<ClientResponse, Failure> {
        let has_effect = request.wants_effect && self.line.is_dry_run() && !request.is_dry_run;
        let mut response = self.accepted(self.exchange(request)?)?;
        if has_effect {
            let keys: DryRunKeys = serde_json::from_slice(&response.buffer()?).unwrap_or_default();
            self.consequences.set(keys.effect.unwrap_or_default().consequences);
        }
        Ok(response)
    }

    /// The consequences of this `kind` that `request` would have.
    pub(super) fn foresee(&self, request: ApiRequest, kind: ConsequenceKind) -> Vec<Consequence> {
        // The request itself says what is wrong.
        let Ok(response) = self.preview(request.with_effect()) else { return Vec::new() };
        let keys: DryRunKeys = read_json(response).unwrap_or_default();
        let mut consequences = keys.effect.unwrap_or_default().consequences;
        consequences.retain(|it| it.kind.is(kind));
        consequences
    }

    /// Sends a request, and reads the JSON of the response.
    pub(super) fn fetch<T: DeserializeOwned>(&self, request: ApiRequest) -> Result<T, Failure> {
        self.send(request).and_then(read_json)
    }

    /// The response to a GET request, whose body can be read while it arrives.
    pub(super) fn open(&self, target: &str) -> Result<ClientResponse, Failure> {
        self.send(ApiRequest::get(target))
    }

    pub(super) fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, Failure> {
        self.fetch(ApiRequest::get(target))
    }

    /// The response that a change would get.
    pub(super) fn preview(&self, request: ApiRequest) -> Result<ClientResponse, Failure> {
        self.send(ApiRequest { is_dry_run: true, ..request })
    }

    fn accepted(&self, response: ClientResponse) -> Result<ClientResponse, Failure> {
        let status = response.status;
        let code = response.exit_code();
        if code == 0 {
            return Ok(response);
        }
        let is_outage = response.shows_outage();
        let failure = match read_json(response).ok().and_then(ApiError::from_body) {
            Some(error) => Failure::from_agent(code, error, self.line),
            // The agent explains each of its refusals.
            None if matches!(status, 401 | 403) => {
                let remedy = "a sign-on serves only browsers; give the address of the agent itself";
                Failure::new(code, format!("a proxy responds with status {status}: {remedy}"))
            }
            None => Failure::new(code, format!("the agent responds with status {status}")),
        };
        // A worker refuses such a request when all is well.
        let is_outage = is_outage && !failure.is(ErrorCode::NotAServer);
        Err(failure.with_outage(is_outage))
    }

    /// The job with exactly this name.
    pub(super) fn job(&self, name: &str) -> Result<Job, Failure> {
        self.job_with_definition(name).map(|(job, _)| job)
    }

    /// The job with exactly this name, and its whole JSON object.
    pub(super) fn job_with_definition(&self, name: &str) -> Result<(Job, Value), Failure> {
        let json = self.get(&job_path(name)).map_err(|failure| self.or_unknown(name, failure))?;
        with_definition(json)
    }

    /// Whether a job has exactly this name.
    pub(super) fn has_job(&self, name: &str) -> Result<bool, Failure> {
        match self.get::<Job>(&job_path(name)) {
            Err(failure) if failure.is(ErrorCode::NotFound) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// The jobs that a command reads: the one with this name, those of the groups with this name,
    /// or the only one whose name begins so.
    pub(super) fn jobs_named(&self, name: &str) -> Result<Vec<String>, Failure> {
        if self.has_job(name)? {
            return Ok(vec![name.to_owned()]);
        }
        let group = self.group(name)?;
        if !group.is_empty() {
            return Ok(group.into_iter().map(|job| job.name).collect());
        }
        let names = self.names(name)?;
        match names.as_slice() {
            [_] => Ok(names),
            [] => Err(self.unknown(name)),
            [first, second, ..] => Err(Failure::refused(format!(
                "several jobs begin with {}, such as {first} and {second}",
                quoted(name)
            ))),
        }
    }

    /// The jobs of the groups with this name.
    pub(super) fn group(&self, name: &str) -> Result<Vec<JobWithSource>, Failure> {
        let part = in_path(name);
        self.get(&format!("/v1/jobs?group={part}&q={part}.&fields=name,tags,source_file"))
    }

    /// The names of the jobs that begin with `prefix`.
    pub(super) fn names(&self, prefix: &str) -> Result<Vec<String>, Failure> {
        let jobs: Vec<Job> =
            self.get(&format!("/v1/jobs?q={}&fields=name&_end={NAMES_MAX}", in_path(prefix)))?;
        let names = jobs.iter().map(|job| job.name.to_string());
        Ok(names.filter(|name| name.starts_with(prefix)).collect())
    }

    /// The `failure` of a request for the job `name`, with a hint if that does not exist.
    pub(super) fn or_unknown(&self, name: &str, failure: Failure) -> Failure {
        let is_unknown = failure.is(ErrorCode::NotFound) && matches!(self.has_job(name), Ok(false));
        if is_unknown { self.unknown(name) } else { failure }
    }

    /// A hint about a file whose jobs may be missing, in a line of its own; empty if there is none.
    fn unread_file(&self) -> String {
        use ProblemCause::{FileInvalid, FileNotRead, FilesChanged};
        let kinds = [FileInvalid, FileNotRead, FilesChanged].map(ProblemCause::as_str);
        let summary = self.get::<Summary<'_>>("/v1/summary?without-next").unwrap_or_default();
        let mut problems = summary.standing_problems;
        problems.retain(|it| kinds.contains(&it.kind.raw()));
        match &problems[..] {
            [] => String::new(),
            [only] => format!("\nIt may be in a file: {}", only.message),
            _ => "\nIt may be in one of the files that bellwether status lists".to_owned(),
        }
    }

    /// Says that there is no job `name`, and that it was deleted or which one may be meant.
    pub(super) fn unknown(&self, name: &str) -> Failure {
        let failure =
            |hint: &str| Failure::refused(format!("there is no job {}{hint}", quoted(name)));
        match self.group(name).unwrap_or_default().as_slice() {
            [] => failure(&self.hint(name)),
            [only] => {
                failure(&did_you_mean([escape_control(&only.name)])).meaning(name, &only.name)
            }
            all @ [first, ..] => {
                let file = first.keys.source().map(|it| it.file_name().to_owned());
                let mut hint = format!(", but a group of {}, such as {}", all.len(), first.name);
                let command = self.line.command;
                let takes_set = command.options().any(|option| option.name == "set");
                if command.is_named("run") || (takes_set && !command.is_named("job edit")) {
                    hint +=
                        &format!("; to select them all: {name} file={}", file.unwrap_or_default());
                }
                failure(&escape_control(&hint))
            }
        }
    }

    /// What may be meant by a name that no job and no group has.
    fn hint(&self, name: &str) -> String {
        let shown = escape_control(name);
        if self.get::<Explanation<'_>>(&format!("{}/why", job_path(name))).is_ok() {
            return format!("; it was deleted, see: bellwether why {shown}");
        }
        let members: Vec<Member<'_>> = self.get("/v1/members").unwrap_or_default();
        if members.iter().any(|node| node.name == name) {
            return format!("; for the jobs of that node, write tags.node={shown}");
        }
        let names = self.names("").unwrap_or_default();
        let of_file = names.iter().find(|it| it.starts_with(&format!("{name}.")));
        let similar = nearest(name, names.iter().map(String::as_str));
        did_you_mean(of_file.map(String::as_str).or(similar)) + &self.unread_file()
    }
}

/// A job with the keys that say which file defines it.
#[derive(Deserialize)]
pub(super) struct JobWithSource {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) keys: SourceKeys,
}

pub(super) fn job_path(name: &str) -> String {
    format!("/v1/jobs/{}", in_path(name))
}

/// Reads the JSON in a response.
pub(super) fn read_json<T: DeserializeOwned>(response: ClientResponse) -> Result<T, Failure> {
    serde_json::from_reader(BufReader::new(response.body.take(RESPONSE_MAX_BYTES)))
        .map_err(incomplete)
}

impl ClientResponse {
    /// The same response with its body in memory, so that its connection is closed.
    pub(super) fn buffered(mut self) -> Result<Self, Failure> {
        self.buffer()?;
        Ok(self)
    }

    /// Moves the body into memory, and returns a copy.
    fn buffer(&mut self) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        let read = self.body.by_ref().take(RESPONSE_MAX_BYTES).read_to_end(&mut bytes);
        read.map_err(|error| incomplete(serde_json::Error::io(error)))?;
        self.body = Box::new(Cursor::new(bytes.clone()));
        Ok(bytes)
    }
}

/// Reads a job object, and keeps it for code that handles all keys of a definition alike.
pub(super) fn with_definition(json: Value) -> Result<(Job, Value), Failure> {
    Ok((Job::deserialize(&json).map_err(incomplete)?, json))
}

pub(super) fn incomplete(error: serde_json::Error) -> Failure {
    Failure::new(NO_RESPONSE, format!("the response is incomplete: {error}"))
        .with_outage(error.is_io())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::command_line;

    #[test]
    #[should_panic = "jobs must change nothing"]
    fn a_command_that_only_reads_cannot_send_a_change() {
        let directory = tempfile::tempdir().unwrap();
        let line = command_line(&format!("jobs --addr {}/api.sock", directory.path().display()));
        let _ = ApiClient::new(&line, &World::real()).send(ApiRequest::post("/v1/pause"));
    }
}
