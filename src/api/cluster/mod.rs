//! Routes for the status, health, members and leader of the cluster, and for leaving it.
//!
//! `voters`, `operations` and `audit` have the other routes for operators.

pub(super) mod audit;
pub(super) mod operations;
pub(super) mod voters;

use std::time::Duration;

use serde_json::Value;

use super::auth::authorize::CallerOrigin;
use super::error::{ApiError, ErrorCode};
use super::host::DEFINITION_UNREADABLE;
use super::response::paging::Page;
use super::router::params::{CLUSTER, MEMBER_SORT};
use super::runs::render::contact;
use super::{ApiAction, ApiView, Call, Handled, Role};
use crate::http::Response;
use crate::ident::NodeId;
use crate::job::fields::value::Texts;
use crate::json::object::{JsonValue, Maybe, json_object};
use crate::schedule::tags_of;
use crate::store::{Member, MemberState};
use crate::time::Wall;

/// The oldest schema of the messages between nodes that any version supports.
const PROTOCOL_MIN: u16 = 1;

/// The status code and text of a node that is down.
const FAILED: (u8, &str) = (4, "failed");
/// How long a node needs after its start to receive messages from all nodes that are alive.
const HEARD_WITHIN: Duration = Duration::from_secs(10);

pub(super) fn status(call: &Call<'_>) -> Handled {
    Ok(ApiAction::Now(call.json(200, NodeStatus(call.view, call.peer.role).to_json())))
}

/// The state of this node, and the role of the caller. All values inside its objects are texts, as
/// in Dkron.
pub(super) struct NodeStatus<'a>(&'a ApiView<'a>, Option<Role>);

json_object! {
    node: NodeStatus<'_>;
    /// This node, and what it knows of the cluster.
    agent: AgentStatus<'_> = AgentStatus(node.0, node.1);
    /// The members of the cluster.
    serf: MemberCounts<'_> = MemberCounts(node.0);
    /// The tags of this node.
    tags: Texts = node.0.state.member(node.0.me).map(tags).unwrap_or_default();
}

struct AgentStatus<'a>(&'a ApiView<'a>, Option<Role>);

impl AgentStatus<'_> {
    fn leader(&self) -> &str {
        leader_name(self.0)
    }
}

/// The name of the leader; empty if there is none.
pub(super) fn leader_name<'a>(view: &ApiView<'a>) -> &'a str {
    let leader = view.leader.and_then(|(id, _)| view.state.member(id));
    leader.map_or("", |member| &member.name)
}

json_object! {
    agent: AgentStatus<'_>;
    /// How often a leader has been elected.
    epoch: String = agent.0.state.epoch().to_string();
    /// The number of jobs.
    jobs: String = agent.0.state.jobs_by_name().len().to_string();
    /// The number of the last change that this node knows.
    journal_index: String = agent.0.state.applied().to_string();
    /// The name of the leader; empty if there is none.
    leader: &str = agent.leader();
    /// The number of nodes.
    members: String = agent.0.state.members().len().to_string();
    /// The name of this node.
    name: &str = agent.0.node_name;
    /// The number of open runs.
    open_runs: String = agent.0.state.open_runs().len().to_string();
    /// Whether the cluster is paused.
    paused: String = agent.0.state.paused().is_some().to_string();
    /// What the caller may do: read, run, write or admin.
    role: &str = agent.1.map_or("", Role::name);
    /// The version of the time zones.
    tzdata: String = agent.0.zones.version().unwrap_or_default();
    /// How long the agent has been running.
    uptime_seconds: String = agent.0.uptime.as_secs().to_string();
    /// The version of the program.
    version: &str = env!("CARGO_PKG_VERSION");
}

struct MemberCounts<'a>(&'a ApiView<'a>);

impl MemberCounts<'_> {
    fn count(&self, is_meant: impl Fn(&Member) -> bool) -> String {
        self.0.state.members().filter(|member| is_meant(member)).count().to_string()
    }
}

json_object! {
    counts: MemberCounts<'_>;
    /// Whether the nodes encrypt their messages.
    encrypted: String = counts.0.encrypted.to_string();
    /// How many of them do not respond.
    failed: String = counts.count(|member| status_of(counts.0, member) == FAILED);
    /// How many of them have left.
    left: String = counts.count(|member| member.state != MemberState::Registered);
    /// The number of nodes.
    members: String = counts.count(|_| true);
}

/// Lists the nodes. With `?cluster`, any server answers like the leader.
pub(super) fn members(call: &Call<'_>) -> Handled {
    let (leads, has_leader) = (call.view.leads.is_some(), call.view.leader.is_some());
    if call.has(&CLUSTER) && !leads && has_leader {
        return Ok(ApiAction::Forward);
    }
    let page = Page::of(call, false)?;
    let mut members: Vec<&Member> = call.view.state.members().collect();
    match call.word(&MEMBER_SORT)? {
        Some("Name") => members.sort_by_key(|member| &member.name),
        Some("Status") => members.sort_by_key(|member| status_of(call.view, member)),
        _ => {}
    }
    if page.descending {
        members.reverse();
    }
    let count = members.len().to_string();
    let body = array(call.view, page.cut(members).into());
    Ok(ApiAction::Now(call.json(200, body).header("X-Total-Count", count)))
}

pub(super) fn leader(call: &Call<'_>) -> Handled {
    match leader_json(call.view) {
        Some(body) => Ok(ApiAction::Now(call.json(200, body))),
        None => Err(ApiError::new(ErrorCode::NoLeader, "there is no leader at the moment")),
    }
}

/// The leader as JSON; `None` while no leader is known.
pub(super) fn leader_json(view: &ApiView<'_>) -> Option<Vec<u8>> {
    let (id, epoch) = view.leader?;
    let leader = MemberObject::of(view, view.state.member(id)?);
    Some(MemberObject { epoch: Some(epoch.0), ..leader }.to_json())
}

/// The response to a dry run of a transfer of leadership to the voter `to`. `None` may be any
/// voter, so the response then has the one that leads now.
pub(super) fn next_leader(view: &ApiView<'_>, to: Option<NodeId>) -> Response {
    let member = to.or(view.leader.map(|(id, _)| id)).and_then(|id| view.state.member(id));
    let body = member.map(|member| MemberObject::of(view, member).to_json());
    Response::json(200, body.unwrap_or_else(|| b"{}".to_vec()))
}

pub(super) fn is_leader(call: &Call<'_>) -> Handled {
    let leads = call.view.leader.is_some_and(|(id, _)| id == call.view.me);
    let (status, words) = if leads { (200, "I am a leader") } else { (404, "I am a follower") };
    Ok(ApiAction::Now(call.json(status, Value::from(words).to_string().into_bytes())))
}

pub(super) fn leave(call: &Call<'_>) -> Handled {
    if call.view.leader.is_none() {
        return Err(ApiError::new(
            ErrorCode::NoLeader,
            "there is no leader to record it; try again",
        ));
    }
    Ok(ApiAction::Leave)
}

/// Reports only that the process responds.
pub(super) fn health(call: &Call<'_>) -> Handled {
    Ok(ApiAction::Now(call.json(200, Health.to_json())))
}

pub(super) struct Health;

json_object! {
    _health: Health;
    /// The agent runs.
    status: &str = "healthy";
}

/// This route needs no authorisation, so only a caller with a role sees names and paths.
pub(super) fn ready(call: &Call<'_>) -> Handled {
    // `Host` is not checked here, so without a token the caller may be a foreign web page.
    let role = call.peer.role.filter(|_| call.peer.origin != CallerOrigin::Network);
    let body = Readiness(call.view, role).to_json();
    Ok(ApiAction::Now(if call.view.not_ready.is_empty() {
        call.json(200, body)
    } else {
        call.json(503, body).header("Retry-After", "1")
    }))
}

pub(super) struct Readiness<'a>(&'a ApiView<'a>, Option<Role>);

impl Readiness<'_> {
    fn warnings(&self) -> Vec<&'static str> {
        let view = self.0;
        let is_set_back = view.scheduler.waits_for_clock(view.now);
        let paused = view.state.paused().map(|_| "paused");
        let all = view.warnings.iter().copied().chain(paused);
        let of_host = view.host.problems().keys().map(|kind| kind.code());
        let of_host = of_host.filter(|code| !view.not_ready.contains(code));
        all.chain(is_set_back.then_some("clock_set_back")).chain(of_host).collect()
    }

    fn problems(&self) -> Vec<Problem<'_>> {
        let mut problems = Vec::new();
        for (kind, messages) in self.0.host.problems() {
            let code = kind.code();
            if self.1.is_some() {
                problems.extend(messages.iter().map(|message| Problem { code, message }));
            } else {
                problems.push(Problem { code, message: kind.summary() });
            }
        }
        if self.0.not_ready.contains(&DEFINITION_UNREADABLE) {
            let message = "a job does not run, because its definition cannot be read; see the log";
            problems.push(Problem { code: DEFINITION_UNREADABLE, message });
        }
        problems
    }
}

struct Problem<'a> {
    code: &'static str,
    message: &'a str,
}

json_object! {
    problem: Problem<'_>;
    /// One of the codes in `reasons` or `warnings`.
    code: &str = problem.code;
    /// What is wrong. It has names and paths only if the caller has a role.
    message: &str = problem.message;
}

json_object! {
    node: Readiness<'_>;
    /// For how many seconds the oldest run has been waiting that this node is to start.
    behind: Maybe<u64> = Maybe(Some(node.0.behind.as_secs()).filter(|&behind| behind > 0));
    /// What is wrong with the files, users and jobs of this node.
    problems: Vec<Problem<'_>> = node.problems();
    /// Whether the node does all that it should.
    ready: bool = node.0.not_ready.is_empty();
    /// Codes of the reasons why it does not.
    reasons: &Vec<&str> = &node.0.not_ready;
    /// Codes of what may surprise, but is no failure of the node.
    warnings: Vec<&str> = node.warnings();
}

/// The metrics of this node. With `?cluster`, any server answers like the leader.
pub(super) fn metrics(call: &Call<'_>) -> Handled {
    match call.has(&CLUSTER) && call.view.leads.is_none() {
        true if call.view.is_server => Ok(ApiAction::LeaderMetrics),
        true => Err(ApiError::new(
            ErrorCode::NotAServer,
            "this node is a worker; send the request to a server",
        )),
        false => Ok(ApiAction::Metrics),
    }
}

/// How many members have each status.
pub fn members_by_status(view: &ApiView<'_>) -> [(&'static str, usize); 3] {
    ["alive", "failed", "left"].map(|text| {
        let has_status = |member: &&Member| status_of(view, member).1 == text;
        (text, view.state.members().filter(has_status).count())
    })
}

/// All members as a JSON array.
pub(super) fn members_json(view: &ApiView<'_>) -> Vec<u8> {
    array(view, view.state.members().collect())
}

fn array(view: &ApiView<'_>, members: Vec<&Member>) -> Vec<u8> {
    let objects = members.into_iter().map(|member| MemberObject::of(view, member));
    objects.collect::<Vec<_>>().to_json()
}

/// A node in the API: the member object of Dkron 0.7.2, with the keys that v4 and bellwether add.
pub(super) struct MemberObject<'a> {
    view: &'a ApiView<'a>,
    member: &'a Member,
    pub(super) drained: bool,
    /// Only the object of the leader has an epoch.
    epoch: Option<u64>,
}

impl<'a> MemberObject<'a> {
    pub(super) fn of(view: &'a ApiView<'a>, member: &'a Member) -> Self {
        Self { view, member, drained: view.state.is_drained(member.id), epoch: None }
    }

    /// The address for other nodes and its port. A node that has none shows the address of its API.
    fn address(&self) -> (String, u16) {
        let (view, member) = (self.view, self.member);
        let own = view.api_address.filter(|_| member.address.is_empty() && member.id == view.me);
        let address = own.map_or_else(|| member.address.clone(), |own| own.to_string());
        let (address, port) = address.rsplit_once(':').unwrap_or((&address, "0"));
        (address.to_owned(), port.parse().unwrap_or(0))
    }

    /// When the node last answered, if this node knows it.
    fn last_seen(&self) -> Option<Wall> {
        let (view, member) = (self.view, self.member);
        match member.state {
            MemberState::Left => None,
            MemberState::Registered if member.id == view.me => Some(view.now.wall),
            MemberState::Registered => view.leads.map(|_| contact(view, member.id).1),
        }
    }

    fn tzdata(&self) -> Option<String> {
        self.view.zones.version().filter(|_| self.member.id == self.view.me)
    }

    fn role(&self) -> &'static str {
        let leads = self.view.leader.is_some_and(|(id, _)| id == self.member.id);
        match (leads, self.member.server) {
            (true, _) => "leader",
            (false, true) => "server",
            (false, false) => "worker",
        }
    }
}

json_object! {
    node: MemberObject<'_>;
    /// Its address for other nodes.
    Addr: String = node.address().0;
    /// The same as `ProtocolCur`.
    DelegateCur: u16 = node.view.state.schema();
    /// The same as `ProtocolMax`.
    DelegateMax: u16 = node.member.schema;
    /// The same as `ProtocolMin`.
    DelegateMin: u16 = PROTOCOL_MIN;
    /// The name of the node.
    Name: &str = &node.member.name;
    /// The port of this address.
    Port: u16 = node.address().1;
    /// The form of messages that the cluster uses.
    ProtocolCur: u16 = node.view.state.schema();
    /// The newest form of messages that the node reads.
    ProtocolMax: u16 = node.member.schema;
    /// The oldest form of messages that the node reads.
    ProtocolMin: u16 = PROTOCOL_MIN;
    /// 1 is alive, 3 has left, 4 does not respond.
    Status: u8 = status_of(node.view, node.member).0;
    /// Its tags.
    Tags: Texts = tags(node.member);
    /// Whether the node gets no new runs.
    drained: bool = node.drained;
    /// How often a leader has been elected; only the leader has this.
    epoch: Maybe<u64> = Maybe(node.epoch);
    /// The number of the node.
    id: String = node.member.id.to_string();
    /// When it last responded. Only the leader shows this of other nodes.
    last_seen: Maybe<Wall> = Maybe(node.last_seen());
    /// leader, server or worker.
    role: &str = node.role();
    /// The same as a word: alive, left or failed.
    statusText: &str = status_of(node.view, node.member).1;
    /// The version of its time zones. Each node shows only its own.
    tzdata: Maybe<String> = Maybe(node.tzdata());
    /// The version of the program.
    version: &str = &node.member.version;
}

/// The node with this name or number. If several nodes have had the name, this is the current one.
pub(super) fn member_named<'a>(view: &ApiView<'a>, name: &str) -> Result<&'a Member, ApiError> {
    let is_meant = |member: &&Member| member.name == name || member.id.to_string() == name;
    let found = view.state.members().filter(is_meant);
    found.min_by_key(|member| member.state == MemberState::Left).ok_or_else(|| {
        let shown: String = crate::text::escape_control(name).chars().take(128).collect();
        ApiError::new(ErrorCode::NotFound, format!("there is no node named \"{shown}\""))
    })
}

/// The status code and text of a member, as Serf defines them. A node that sends no messages is
/// shown as failed, but not before this node has been up for [`HEARD_WITHIN`]. No decision depends
/// on this status.
fn status_of(view: &ApiView<'_>, member: &Member) -> (u8, &'static str) {
    let is_heard = member.id == view.me || view.live.contains(&member.id);
    match member.state {
        MemberState::Registered if !is_heard && view.uptime >= HEARD_WITHIN => FAILED,
        MemberState::Registered => (1, "alive"),
        MemberState::Left => (3, "left"),
    }
}

fn tags(member: &Member) -> Texts {
    tags_of(member).map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
