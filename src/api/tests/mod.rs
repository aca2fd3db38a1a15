//! Tests of the API as conversations: tables of requests with the expected responses. Requests are
//! parsed from the bytes that a client sends, and all changes of the state are made by records.
//!
//! [`World`] does the work of the node: it applies the records of changes and joins the pieces of
//! streams.

mod advice;
mod after;
mod attention;
mod audit;
mod auth;
mod authorization;
mod backup;
mod chains;
mod changes;
mod child_hosts;
mod dashboard;
mod definition;
mod dry_run;
mod effects;
mod ended;
mod grid;
mod groups;
mod guard;
mod health;
mod incidents;
mod jobs;
mod keys;
mod lanes;
mod leftovers;
mod lists;
mod locks;
mod metadata;
mod mistakes;
mod neighbours;
mod openapi;
mod operations;
mod owed;
mod pauses;
mod plans;
mod queries;
mod reruns;
mod restore;
mod roles;
mod round_trips;
mod routes;
mod runs;
mod scopes;
mod selection;
mod states;
mod steps;
mod stopped;
mod streams;
mod suspensions;
mod timeline;
mod triage;
mod urls;
mod versions;
mod voters;
mod why;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bellwether_base::ident::{Boot, ClusterId, RunId, StoreId};
use bellwether_base::time::{Mono, Second, Wall};
use bellwether_cron::Zone;
use bellwether_http::{Body, BodyPiece, Connection, ListenerSettings};
use bellwether_scheduler::problems::ProblemTracker;
use bellwether_scheduler::store::{
    self, Claim, Ending, Entry, FinalState, Finished, FireTrigger, Member, MemberState, Servers,
    Skip, SkipReason,
};

use super::*;

/// 2026-06-01T12:00:00Z.
const NOON: Wall = Wall(1_780_315_200_000);

struct World {
    state: State,
    unapplied: Unapplied,
    overview: Overview,
    scheduler: Scheduler,
    dispatch: Dispatch,
    sessions: Sessions,
    zones: BTreeMap<String, Zone>,
    settings: Settings,
    hosts: HostRule,
    host: HostStatus,
    notification_rules: Vec<NotificationRule>,
    delivery: DeliveryTools<'static>,
    is_server: bool,
    live: BTreeSet<NodeId>,
    heard_until: BTreeMap<NodeId, Mono>,
    last_heard: LastHeard,
    invalid_files: BTreeMap<NodeId, Vec<String>>,
    problems: ProblemTracker,
    live_servers: Vec<(NodeId, String)>,
    former_servers: Vec<(NodeId, String)>,
    api_address: Option<SocketAddr>,
    established: bool,
    not_ready: Vec<&'static str>,
    now: Now,
    peer: Caller,
    /// The outputs of runs, by the journal index of the record that ended the run.
    outputs: BTreeMap<Index, Vec<u8>>,
}

impl World {
    /// Applies what `act` does by the rules of an older `schema`, as in the data of that version.
    fn in_schema(&mut self, schema: u16, act: impl FnOnce(&mut Self)) {
        self.apply(Record::Node(Member { schema, ..member(1, "n1") }));
        act(self);
        self.apply(Record::Node(member(1, "n1")));
    }

    /// A cluster with one node, `n1`, and no jobs.
    fn new() -> Self {
        Self::of_schema(store::SCHEMA)
    }

    /// The same, but it has never had a later `schema`.
    fn of_schema(schema: u16) -> Self {
        let mut world = Self {
            state: State::new(),
            unapplied: Unapplied::default(),
            settings: Settings {
                default_run_on: bellwether_job::RunOn::All,
                ..Settings::default()
            },
            overview: Overview::default(),
            scheduler: Scheduler::default(),
            dispatch: Dispatch::default(),
            sessions: Sessions::default(),
            zones: [("UTC".to_owned(), Zone::utc())].into(),
            hosts: HostRule {
                names: vec!["cron.example".into()],
                origins: vec!["https://board.example".into()],
                is_https: false,
            },
            host: HostStatus::default(),
            notification_rules: Vec::new(),
            delivery: DeliveryTools { has_mail_server: false, is_missing: &|_| false },
            is_server: true,
            live: BTreeSet::new(),
            heard_until: BTreeMap::new(),
            invalid_files: BTreeMap::new(),
            problems: ProblemTracker::new(&State::new(), Mono(0)),
            last_heard: LastHeard::default(),
            live_servers: Vec::new(),
            former_servers: Vec::new(),
            api_address: None,
            established: true,
            not_ready: Vec::new(),
            now: Now { mono: Mono(0), wall: NOON },
            peer: peer(Some(Role::Admin)),
            outputs: BTreeMap::new(),
        };
        world.host.any_writer.push("www-data".into());
        world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1)])));
        world.apply(Record::Node(Member { schema, ..member(1, "n1") }));
        world.sessions.own_node_registered(node(1));
        world.scheduler.become_leader(&world.state, &world.zones, world.now);
        world.dispatch.session_began(&world.state, node(1), world.now);
        world
    }

    /// Records that the job `name` has no run for the time `due`.
    fn skip(&mut self, name: &str, due: Second, reason: SkipReason) {
        let job = self.state.job_named(name).unwrap();
        self.apply(Record::Skip(Skip {
            job: job.id,
            clock_era: self.state.clock_era(),
            after: job.decided_until,
            until: due,
            first: due,
            count: 1,
            more: false,
            reason,
            parent: None,
            node: None,
        }));
    }

    fn apply(&mut self, record: Record) -> store::StateChange {
        let index = Index(self.state.applied().0 + 1);
        let wall = self.now.wall;
        let actor = "test".to_owned();
        let entry = Entry { index, epoch: Epoch(1), wall, actor, record };
        self.overview.note_record(&self.state, &entry.record);
        let change = self.state.apply(entry);
        self.dispatch.update(&self.state, &self.scheduler, &change, self.now);
        match change {
            store::StateChange::JobPut(job) => {
                self.scheduler.job_put(&self.state, job, &self.zones);
            }
            store::StateChange::JobDeleted(job) | store::StateChange::Completed(job, ..) => {
                self.scheduler.job_deleted(job);
            }
            store::StateChange::Restored(ref jobs) => {
                for (_, job, _) in jobs {
                    self.scheduler.job_put(&self.state, *job, &self.zones);
                }
            }
            _ => {}
        }
        self.state.check();
        self.overview.note(&self.state, &change);
        let mut overview = std::mem::take(&mut self.overview);
        overview.update(&self.view());
        self.overview = overview;
        change
    }

    fn view(&self) -> ApiView<'_> {
        static NO_FAILURES: BTreeMap<RecipientId, String> = BTreeMap::new();
        static ALL_CONFIRMED: BTreeMap<RecipientId, UnconfirmedMessage> = BTreeMap::new();
        let leads = LeaderView {
            dispatch: &self.dispatch,
            sessions: &self.sessions,
            invalid_files: &self.invalid_files,
            problems: &self.problems,
            delivery_failures: &NO_FAILURES,
            unconfirmed: &ALL_CONFIRMED,
        };
        ApiView {
            scope: Scope::default(),
            state: &self.state,
            unapplied: &self.unapplied,
            awaits_leader: false,
            overview: &self.overview,
            scheduler: &self.scheduler,
            leads: self.established.then_some(leads),
            zones: &self.zones,
            default_zone: "UTC",
            settings: &self.settings,
            notification_rules: &self.notification_rules,
            delivery: self.delivery,
            me: node(1),
            node_name: "n1",
            api_address: self.api_address,
            is_server: self.is_server,
            leader: self.established.then_some((node(1), Epoch(1))),
            live: &self.live,
            heard_until: &self.heard_until,
            last_heard: &self.last_heard,
            live_servers: &self.live_servers,
            former_servers: &self.former_servers,
            processes: 0,
            remaining_runs: None,
            encrypted: true,
            not_ready: self.not_ready.clone(),
            behind: Duration::from_millis(1_900),
            warnings: &[],
            uptime: Duration::from_secs(90),
            now: self.now,
            hosts: &self.hosts,
            host: &self.host,
        }
    }

    /// A leader lets each request wait until it has raised the schema. Here the handler gets it at
    /// once, so that a test can make the data of an older version.
    fn action(&self, request: &Request) -> ApiAction {
        let action = handle(self.view(), request, &self.peer);
        if !matches!(action, ApiAction::Later) || self.state.has_current_schema() {
            return action;
        }
        let view = self.view();
        let found = table::find(request).ok().unwrap();
        let call = Call::new(&view, &self.peer, request, &found.route.query, &found.segments);
        (found.route.handler)(&call).unwrap()
    }

    /// Handles a request: makes its change, reads its stream to the end, and returns the response.
    fn answer(&mut self, request: &Request) -> Response {
        let answer = match self.action(request) {
            ApiAction::Now(response) => response,
            ApiAction::Leave => left(&self.view()),
            ApiAction::Transfer(_) => handed_over(&self.view()),
            ApiAction::TestNotifications(test) => test.response(&Vec::new()),
            ApiAction::Consistent => {
                let query = |(key, _): &(String, String)| key != CONSISTENT;
                let mut request = request.clone();
                request.query.retain(query);
                return self.answer(&request);
            }
            ApiAction::Later => panic!("no request has to wait"),
            ApiAction::Wait(wait) => {
                let mut request = request.clone();
                request.query.retain(|(key, _)| key != WAIT);
                let response = self.answer(&request);
                let Some(group) = group_of(&response) else { return response };
                let job = self.state.job_named(&wait.job).unwrap().id;
                let (mut head, mut stream) = runs_of_group(&self.state, (job, group), &wait);
                head.body = Body::Bytes(self.read(&mut stream));
                head
            }
            ApiAction::IncrementalRead(incremental) => {
                let (mut head, stream) = self.finish(*incremental);
                if let Some(mut stream) = stream {
                    head.body = Body::Bytes(self.read(&mut stream));
                }
                head
            }
            ApiAction::Forward | ApiAction::ForwardOnce => {
                unavailable(ErrorCode::NoLeader, "the node would forward this to the leader")
            }
            ApiAction::Stream(mut head, mut stream) => {
                head.body = Body::Bytes(self.read(&mut stream));
                head
            }
            ApiAction::Output(wanted) => return self.output(&wanted),
            ApiAction::Leftovers(query) => self.leftovers(&query),
            ApiAction::Audit(_) => {
                return audit_page(Ok(bellwether_scheduler::audit::AuditPage::default()));
            }
            ApiAction::Metrics => {
                Response::new(200, Body::Bytes(b"0".into())).header("Content-Type", "text/plain")
            }
            ApiAction::LeaderMetrics => {
                unavailable(ErrorCode::NoLeader, "the node would ask the leader")
            }
            ApiAction::Change(change) => self.change(*change),
            ApiAction::Restore(mut restore) => match self.restore(&mut restore, &request.body) {
                Ok(response) => response,
                Err(response) => {
                    let nothing = store::RestoreCommit::new(1, None);
                    self.apply(Record::RestoreCommit(nothing));
                    response
                }
            },
        };
        for (name, _) in &answer.headers {
            assert!(RESPONSE_FIELDS.contains(name), "{name} is missing in RESPONSE_FIELDS");
        }
        answer
    }

    /// Gives a search one turn.
    fn step(
        &mut self,
        incremental: &mut IncrementalRead,
    ) -> Option<(Response, Option<Box<ResponseStream>>)> {
        let mut overview = std::mem::take(&mut self.overview);
        let is_prepared = incremental.prepare(&mut overview, &self.view());
        self.overview = overview;
        if is_prepared { incremental.resume(&self.view()) } else { None }
    }

    fn finish(
        &mut self,
        mut incremental: IncrementalRead,
    ) -> (Response, Option<Box<ResponseStream>>) {
        (0..100_000).find_map(|_| self.step(&mut incremental)).expect("the search ends")
    }

    /// The response with an output of which only the journal has a part.
    fn output(&self, wanted: &OutputRequest) -> Response {
        let execution =
            self.state.job_or_deleted(wanted.job).and_then(|job| job.execution(wanted.run));
        let record = execution.map_or(Index(0), |execution| execution.run.record);
        let tail = self.outputs.get(&record).cloned().unwrap_or_default();
        let total = tail.len() as u64;
        let kept = [(0, total)].into_iter().filter(|(start, end)| start < end);
        match output_head(wanted, &kept.collect::<Vec<_>>(), Some(total)) {
            Ok(OutputHead { mut response, body }) => {
                response.body = Body::Bytes(tail[body.start as usize..body.end as usize].to_vec());
                response
            }
            Err(refused) => refused,
        }
    }

    /// Runs a restore whose body arrives in two pieces.
    fn restore(&mut self, restore: &mut Restore, body: &[u8]) -> Result<Response, Response> {
        let mut pieces = vec![&body[body.len() / 2..], &body[..body.len() / 2]];
        loop {
            match restore.next(&self.view(), 1)? {
                ReadStep::Item(part) => {
                    if restore.needs(&self.view(), &part)? {
                        self.apply(Record::RestorePart(part));
                    }
                }
                ReadStep::NeedsMore => {
                    let bytes =
                        pieces.pop().expect("the reader needs more after the last piece").to_vec();
                    restore.feed(&BodyPiece { bytes, is_last: pieces.is_empty() });
                }
                ReadStep::Done => break,
            }
        }
        restore.check_key(&self.view())?;
        while !restore.settle(&self.view())? {}
        if restore.is_dry() {
            let (mut head, mut stream) = restore.answer(Vec::new());
            head.body = Body::Bytes(self.read(&mut stream));
            return Ok(head);
        }
        let commit = restore.commit(&self.view(), 1)?;
        let record = keyed(Record::RestoreCommit(commit), restore.key.clone());
        let mut jobs = match self.apply(record) {
            store::StateChange::Restored(jobs) => jobs,
            store::StateChange::Unlinked(error) => return Err(unlinked(&error).into()),
            other => panic!("unexpected change: {other:?}"),
        };
        for (name, job) in restore.take_pruned() {
            let change = self.apply(Record::JobDelete { job, kill: false });
            assert_eq!(change, store::StateChange::JobDeleted(job), "{name}");
            jobs.push((name, job, store::Restored::Removed));
        }
        let (mut head, mut stream) = restore.answer(jobs);
        head.body = Body::Bytes(self.read(&mut stream));
        Ok(head)
    }

    /// Reads a stream to the end and provides the outputs that it requests.
    fn read(&self, stream: &mut ResponseStream) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            match stream.produce(&self.view(), &mut all) {
                StreamProgress::More => {}
                StreamProgress::Wants(records) => {
                    let kept = |index| (index, self.outputs.get(&index).cloned());
                    stream.give(records.into_iter().map(kept).collect());
                }
                StreamProgress::Done => return all,
                StreamProgress::Cut => panic!("the stream was cut"),
            }
        }
    }

    fn change(&mut self, change: ChangeRequest) -> Response {
        let ChangeRequest { lock, record, instead, scope, key, mut then, .. } = change;
        if let Some(response) = instead {
            return response;
        }
        let wanted = matches!(&then, OnApplied::Stored(then) if then.run_once == RunOnce::Wanted);
        let record = keyed(record, if wanted { None } else { key.clone() });
        // The record must survive encoding and decoding.
        let payload = record.encode(self.now.wall, "");
        let index = Index(self.state.applied().0 + 1);
        let kind = record.kind();
        let entry = Entry::decode(index, Epoch(1), kind, store::SCHEMA, &payload);
        assert_eq!(entry.unwrap().record, record);
        assert!(!matches!(self.apply(record), store::StateChange::Void(_)));
        if let OnApplied::Stored(StoredJobResponse { run_once, .. }) = &mut then
            && wanted
        {
            *run_once = RunOnce::Done;
            let job = lock.job(&self.state).unwrap();
            let claim = claim_manually(&self.view(), job).unwrap();
            self.apply(keyed(claim, key));
        }
        if let OnApplied::Leftovers(query) = &then {
            return self.leftovers(query);
        }
        applied(&self.view().within(&scope), &lock, then, self.state.applied())
    }

    /// Handles a request in the format of [`World::talk`].
    fn ask(&mut self, text: &str) -> Response {
        self.answer(&request(text))
    }

    /// Handles a request, checks the status of the response and returns its body.
    #[track_caller]
    fn body(&mut self, text: &str, status: u16) -> serde_json::Value {
        let response = self.ask(text);
        assert_eq!(response.status, status, "{text}: {}", body_text(&response));
        serde_json::from_str(&body_text(&response)).unwrap_or_else(|e| panic!("{text}: {e}"))
    }

    /// Handles each request and checks the response. A request has a line `METHOD target`, lines
    /// with header fields, an empty line and the body. The expectation begins with the status. More
    /// conditions may follow, each after ` | `: `Name: value` is a header, `-Name` a header that
    /// must be missing, `= text` the whole body, `~ text` a part of the body, and `! text` a text
    /// that the body must not contain.
    #[track_caller]
    fn talk(&mut self, rows: &[(&str, &str)]) {
        for (text, wanted) in rows {
            let response = self.ask(text);
            let body = body_text(&response);
            let shown = format!("{text}\ngot {} {:?}\n{body}", response.status, response.headers);
            let mut parts = wanted.split(" | ");
            assert_eq!(parts.next(), Some(response.status.to_string().as_str()), "{shown}");
            for part in parts {
                let holds = match part.split_at(1) {
                    ("=", rest) => body == rest.trim_start(),
                    ("~", rest) => body.contains(rest.trim_start()),
                    ("!", rest) => !body.contains(rest.trim_start()),
                    ("-", name) => header(&response, name).is_none(),
                    _ => {
                        let (name, value) = part.split_once(": ").unwrap();
                        header(&response, name) == Some(value)
                    }
                };
                assert!(holds, "wanted {part}\n{shown}");
            }
            check_always(&response, &shown);
        }
    }

    /// Lets the time pass in which a new leader waits for the reports of its nodes.
    fn hear_nodes(&mut self) {
        while !self.dispatch.has_reported_ends(node(1), self.now.mono) {
            self.now.mono = self.now.mono + Duration::from_secs(1);
        }
    }

    /// Ends the run of `group` on node `on`.
    fn end(&mut self, group: u64, on: u32, end: FinalState, tail: &[u8]) {
        let wall = self.now.wall;
        let run = RunId { group: Index(group), node: node(on), attempt: 1 };
        let ending = Ending {
            end,
            reason: None,
            exit_code: Some(i32::from(end != FinalState::Succeeded)),
            signal: None,
            http_status: None,
            started: wall,
            finished: Wall(wall.0 + 1_500),
            duration_ms: 1_500,
            cpu_ms: 3,
            max_rss_bytes: 4_096,
            output_bytes: tail.len() as u64,
        };
        self.apply(Record::Finished(Finished { run, ending, tail: tail.to_vec() }));
        self.outputs.insert(self.state.applied(), tail.to_vec());
    }
}

/// Checks the rules that all responses must follow.
#[track_caller]
fn check_always(response: &Response, shown: &str) {
    let body = body_text(response);
    if header(response, "Content-Type") == Some("application/x-ndjson") {
        for line in body.lines() {
            serde_json::from_str::<serde_json::Value>(line).expect(shown);
        }
    } else if response.status != 304 && header(response, "Accept-Ranges").is_none() {
        let json: serde_json::Value = serde_json::from_str(&body).expect(shown);
        if response.status >= 400 && json != "I am a follower" && json.get("ready").is_none() {
            let message = json["error"].as_str().expect(shown);
            assert!(!message.is_empty() && !message.ends_with('.'), "{shown}");
            assert!(json["code"].is_string(), "{shown}");
        }
    }
    assert_eq!(
        response.status == 405,
        header(response, "Allow").is_some() && response.status != 200
    );
    if response.status == 503 {
        assert!(header(response, "Retry-After").is_some(), "{shown}");
    }
}

fn body_text(response: &Response) -> String {
    match &response.body {
        Body::Empty => String::new(),
        Body::Bytes(bytes) => String::from_utf8(bytes.clone()).unwrap(),
        Body::Stream(_) => panic!("a handler must not return a body of this type"),
    }
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    let found = response.headers.iter().find(|(found, _)| found.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.as_str())
}

/// Parses a request with the HTTP server's own parser. The default is `Host: localhost`. `Host:
/// none` makes it an HTTP/1.0 request without `Host`.
fn request(text: &str) -> Request {
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let first = lines.next().unwrap();
    let fields: Vec<&str> = lines.collect();
    let hostless = fields.contains(&"Host: none");
    let mut bytes = format!("{first} HTTP/1.{}\r\n", u8::from(!hostless));
    for field in fields.iter().filter(|field| **field != "Host: none") {
        bytes.push_str(&format!("{field}\r\n"));
    }
    if !fields.iter().any(|field| field.starts_with("Host: ")) {
        bytes.push_str("Host: localhost\r\n");
    }
    bytes.push_str(&format!("Content-Length: {}\r\n\r\n{body}", body.len()));
    let mut connection = Connection::new(Arc::new(ListenerSettings::default()), Now::default());
    let mut left = bytes.as_bytes();
    loop {
        let now = Now::default();
        if let Some(request) = connection.poll_request(now) {
            return request;
        }
        assert!(connection.wants_read() && !left.is_empty(), "not a request: {text}");
        let (part, rest) = left.split_at(left.len().min(4_096));
        connection.received(part, now);
        left = rest;
    }
}

fn node(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

fn member(number: u32, name: &str) -> Member {
    Member {
        id: node(number),
        store: StoreId(number.into()),
        boot: Boot(1),
        name: name.to_owned(),
        address: String::new(),
        server: true,
        work: true,
        tags: vec![("role".into(), "web".into())],
        version: "1.0".into(),
        schema: store::SCHEMA,
        refused: None,
        state: MemberState::Registered,
    }
}

fn peer(role: Option<Role>) -> Caller {
    Caller::new(role, "uid 1", CallerOrigin::Network)
}

/// A POST request for a job without due times. `more` has further keys.
fn put(name: &str, more: &str) -> String {
    let comma = if more.is_empty() { "" } else { "," };
    format!(
        "POST /v1/jobs\n\n{{\"name\":\"{name}\",\"schedule\":\"@manually\",\"command\":\"true\"\
         {comma}{more}}}"
    )
}
