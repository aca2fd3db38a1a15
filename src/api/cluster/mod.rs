//! Routes for the status, health, members and leader of the cluster, and for leaving it.
//!
//! `voters`, `operations` and `audit` have the other routes for operators. `health` knows which
//! nodes respond.

pub(super) mod audit;
pub(super) mod health;
pub(super) mod operations;
pub(super) mod voters;

use std::collections::BTreeMap;

use bellwether_base::ident::NodeId;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_http::Response;
use bellwether_job::fields::value::Word;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::tracking;
use bellwether_scheduler::schedule::clock_behind;
use bellwether_scheduler::schedule::tags_of;
use bellwether_scheduler::store::{Member, MemberState};

use super::auth::caller::CallerOrigin;
use super::error::{ApiError, ErrorCode};
use super::host::{DEFINITION_UNREADABLE, ProblemKind};
use super::index::job_lists::ListQuery;
use super::response::incremental::{self, Outcome};
use super::response::paging::{JobQuery, Page};
use super::router::params::{CLUSTER, MEMBER_SORT, VOTER};
use super::runs::OpenRunList;
use super::runs::contact::contact;
use super::types::{
    self, AgentStatus, Health, JsonStr, MemberCounts, MemberRole, MemberStatus, NodeCondition,
    NodeStatus, Problem, Readiness,
};
use super::{ApiAction, ApiView, Call, DISK_FULL, Handled, Role, STARTING, conflict};

/// The oldest schema of the messages between nodes that any version supports.
const PROTOCOL_MIN: u16 = 1;

/// Most nodes that the error about an ambiguous name lists.
const AMBIGUOUS_SHOWN_MAX: usize = 16;

pub(super) fn status(call: &Call<'_>) -> Handled {
    let view = call.view;
    let role = call.peer.role();
    if !view.scope.is_limited() {
        return Ok(ApiAction::Now(Response::json(200, node_status(view, role).to_json())));
    }
    let mut open = OpenRunList::default();
    Ok(incremental::start(view, move |view, budget| {
        let runs = open.step(view, budget)?;
        let jobs = view.overview.list(view, ListQuery::Jobs(JobQuery::default()))?.len();
        let here = runs.iter().filter(|(run, _)| run.node == view.me).count();
        let mut status = node_status(view, role);
        let agent = &mut status.agent;
        agent.jobs = jobs.to_string().into();
        agent.open_runs = runs.len().to_string().into();
        agent.processes = here.to_string().into();
        agent.remaining_runs = JsonStr::default();
        Ok(Outcome::Response(Response::json(200, status.to_json())))
    }))
}

/// The state of this node, with the counts of all jobs and runs.
fn node_status<'a>(view: &ApiView<'a>, role: Option<Role>) -> NodeStatus<'a> {
    let state = view.state;
    let is_drained = view.remaining_runs.is_some() || state.is_drained(view.me);
    let remaining = view.remaining_runs.or_else(|| state.remaining_runs().remove(&view.me));
    let remaining_runs = remaining.map(|count| count.to_string()).unwrap_or_default();
    let agent = AgentStatus {
        drained: is_drained.to_string().into(),
        epoch: state.epoch().to_string().into(),
        jobs: state.jobs_by_name().len().to_string().into(),
        journal_index: state.applied().to_string().into(),
        leader: leader_name(view).into(),
        members: state.members().len().to_string().into(),
        name: view.node_name.into(),
        open_runs: state.open_runs().len().to_string().into(),
        paused: state.paused().is_some().to_string().into(),
        processes: view.processes.to_string().into(),
        remaining_runs: remaining_runs.into(),
        role: role.map_or("", Role::name).into(),
        servers: server_names(view).join(",").into(),
        tzdata: view.zones.version().unwrap_or_default().into(),
        uptime_seconds: view.uptime.as_secs().to_string().into(),
        version: env!("CARGO_PKG_VERSION").into(),
    };
    let serf = MemberCounts {
        encrypted: view.encrypted.to_string().into(),
        failed: count_members(view, MemberStatus::Failed).to_string().into(),
        left: count_members(view, MemberStatus::Left).to_string().into(),
        members: state.members().len().to_string().into(),
    };
    let tags = state.member(view.me).map(tags).unwrap_or_default();
    NodeStatus { agent, serf, tags }
}

/// The name of the leader; empty if there is none.
pub(super) fn leader_name<'a>(view: &ApiView<'a>) -> &'a str {
    let Some(leader) = leader_id(view) else { return "" };
    if let Some(member) = view.state.member(leader) {
        return &member.name;
    }
    // A worker has no registry.
    for (node, name) in view.live_servers.iter().chain(view.former_servers) {
        if *node == leader {
            return name;
        }
    }
    ""
}

/// The sorted names of the servers that respond.
fn server_names<'a>(view: &ApiView<'a>) -> Vec<&'a str> {
    let mut names: Vec<&str> = if view.is_server {
        let servers = view.state.members().filter(|member| member.server);
        let alive = servers.filter(|member| status_of(view, member) == MemberStatus::Alive);
        alive.map(|member| &*member.name).collect()
    } else {
        view.live_servers.iter().map(|(_, name)| &**name).collect()
    };
    let leader = leader_name(view);
    if view.is_worker_in_session() && !leader.is_empty() && !names.contains(&leader) {
        names.push(leader);
    }
    names.sort_unstable();
    names
}

/// Lists the nodes. With `?cluster`, any server responds like the leader.
pub(super) fn members(call: &Call<'_>) -> Handled {
    let leads = call.view.leads.is_some();
    let has_leader = call.view.leader.is_some();
    if call.has(&CLUSTER) && !leads && has_leader {
        return Ok(ApiAction::Forward);
    }
    let page = Page::of(call, false)?;
    let mut members: Vec<&Member> = call.view.state.members().collect();
    match call.word(&MEMBER_SORT)? {
        Some("Name") => members.stable_sort_by_key(|member| &member.name),
        Some("Status") => members.stable_sort_by_key(|member| status_of(call.view, member).code()),
        _ => {}
    }
    if page.descending {
        members.reverse();
    }
    let count = members.len().to_string();
    let body = array(call.view, page.cut(members).into());
    Ok(ApiAction::Now(Response::json(200, body).header("X-Total-Count", count)))
}

pub(super) fn leader(call: &Call<'_>) -> Handled {
    match leader_json(call.view) {
        Some(body) => Ok(ApiAction::Now(Response::json(200, body))),
        None => Err(ApiError::new(ErrorCode::NoLeader, "there is no leader at the moment")),
    }
}

/// The leader as JSON; `None` while no leader is known.
pub(super) fn leader_json(view: &ApiView<'_>) -> Option<Vec<u8>> {
    let (id, epoch) = view.leader?;
    let leader = member_object(view, view.state.member(id)?);
    Some(types::Member { epoch: Some(epoch.0), ..leader }.to_json())
}

/// The response to a dry run of a transfer of leadership to the voter `to`. `None` may be any
/// voter, so the response then has the one that leads now.
pub(super) fn next_leader(view: &ApiView<'_>, to: Option<NodeId>) -> Response {
    if let Some(id) = to.or(leader_id(view))
        && let Some(member) = view.state.member(id)
    {
        return Response::json(200, member_object(view, member).to_json());
    }
    Response::json(200, b"{}".to_vec())
}

fn leader_id(view: &ApiView<'_>) -> Option<NodeId> {
    view.leader.map(|(id, _)| id)
}

fn leads(view: &ApiView<'_>) -> bool {
    leader_id(view) == Some(view.me)
}

pub(super) fn is_leader(call: &Call<'_>) -> Handled {
    let response = if leads(call.view) {
        Response::json(200, "I am a leader".to_json())
    } else {
        Response::json(404, "I am a follower".to_json())
    };
    Ok(ApiAction::Now(response))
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

/// Reports that the process responds.
pub(super) fn health(call: &Call<'_>) -> Handled {
    let health = Health { status: "healthy".into(), leader: leads(call.view) };
    Ok(ApiAction::Now(Response::json(200, health.to_json())))
}

/// This route needs no authorisation, so only a caller with a role for all jobs sees names and
/// paths.
pub(super) fn ready(call: &Call<'_>) -> Handled {
    // `Host` is not checked here, so without a token the caller may be a foreign web page.
    let is_trusted = call.peer.origin != CallerOrigin::Network && !call.peer.scope().is_limited();
    let shows_details = is_trusted && call.peer.role().is_some();
    let view = call.view;
    // Waiting does not end the start of a server that gets no journal.
    let is_cause = |code: &&str| *code != STARTING || view.host.exclusion().is_none();
    let mut readiness = Readiness {
        behind: view.behind.as_secs(),
        problems: problems(view, shows_details),
        ready: view.not_ready.is_empty(),
        reasons: JsonStr::all(view.not_ready.iter().copied().filter(is_cause)),
        warnings: warnings(view),
    };
    // Until then, the registry may be that of an earlier time.
    if !view.not_ready.contains(&STARTING) {
        for (code, message) in health::warnings(view, shows_details) {
            if readiness.warnings.last().is_none_or(|last| *last != code) {
                readiness.warnings.push(code.into());
            }
            readiness.problems.push(problem(code, message));
        }
    }
    if view.not_ready.contains(&health::NO_COMMIT) {
        let message = health::why_no_commit(view, shows_details);
        readiness.problems.push(problem(health::NO_COMMIT, message));
    }
    if call.has(&VOTER) && !view.state.servers().voters.contains(&view.me) {
        readiness.ready = false;
        readiness.reasons.push(NO_VOTE.into());
        readiness.problems.push(problem(NO_VOTE, "this node is no voter; see bellwether voters"));
    }
    let body = readiness.to_json();
    Ok(ApiAction::Now(if readiness.ready {
        Response::json(200, body)
    } else {
        Response::json(503, body).header("Retry-After", "1")
    }))
}

/// The reason in `/ready?voter` of a node that is no voter.
const NO_VOTE: &str = "no_vote";
/// The warning in `/ready` while the clock is earlier than the records.
const CLOCK_BEHIND: &str = "clock_behind";

fn warnings(view: &ApiView<'_>) -> Vec<JsonStr<'static>> {
    let mut codes = view.warnings.to_vec();
    if view.state.paused().is_some() {
        codes.push("paused");
    }
    if view.scheduler.waits_for_clock(view.now) {
        codes.push("clock_set_back");
    }
    if clock_behind(view.state, view.now.wall).is_some() {
        codes.push(CLOCK_BEHIND);
    }
    for (kind, _) in host_problems(view) {
        if !view.not_ready.contains(&kind.code()) {
            codes.push(kind.code());
        }
    }
    JsonStr::all(codes)
}

/// The problems that this node has found. Only the leader knows whether their jobs will run, so a
/// server takes its word.
fn host_problems<'a>(
    view: &ApiView<'a>,
) -> impl Iterator<Item = (&'a ProblemKind, &'a Vec<String>)> {
    let has_leaders_verdict = view.is_server && view.not_ready.is_empty();
    let is_refuted = has_leaders_verdict
        && !view.state.standing_problems().any(|(_, it)| it.nodes.contains(&view.me));
    view.host
        .problems()
        .iter()
        .filter(move |(kind, _)| **kind != ProblemKind::Standing || !is_refuted)
}

/// The problems of this node. Names and paths are among the details.
fn problems<'a>(view: &ApiView<'a>, shows_details: bool) -> Vec<Problem<'a>> {
    let mut problems = Vec::new();
    for (kind, messages) in host_problems(view) {
        if shows_details {
            for message in messages {
                problems.push(problem(kind.code(), message.as_str()));
            }
        } else {
            problems.push(problem(kind.code(), kind.summary()));
        }
    }
    if view.not_ready.contains(&DEFINITION_UNREADABLE) {
        let message = "a job does not run, because its definition cannot be read; see the log";
        problems.push(problem(DEFINITION_UNREADABLE, message));
    }
    if let Some(cause) = view.host.disk {
        let outlook = cause.outlook(Some(view.host.runs_left)).unwrap_or_default();
        let message = format!("it {}, so jobs cannot be changed; {outlook}", cause.predicate());
        problems.push(problem(DISK_FULL, message));
    }
    let no_leader = ProblemKind::NoMajority.code();
    if view.not_ready.contains(&no_leader) && shows_details && !view.host.sought.is_empty() {
        let is_explained = view.host.why_no_leader().is_some();
        let message = format!(
            "{}it tries {}; if the servers have other addresses, add one to join and restart; if \
             its key is outdated, the servers' log says so",
            if is_explained { "" } else { "it reaches no leader; " },
            view.host.sought.join(", ")
        );
        problems.push(problem(no_leader, message));
    }
    if let Some(latest) = clock_behind(view.state, view.now.wall) {
        let now = format_utc(view.now.wall.second().wall());
        let latest = format_utc(latest.second().wall());
        let message = format!("the clock shows {now}, but the journal has records from {latest}");
        problems.push(problem(CLOCK_BEHIND, message));
    }
    problems
}

fn problem<'a>(code: &'a str, message: impl Into<JsonStr<'a>>) -> Problem<'a> {
    Problem { code: code.into(), message: message.into() }
}

/// The metrics of this node. With `?cluster`, any server responds like the leader.
pub(super) fn metrics(call: &Call<'_>) -> Handled {
    if !call.has(&CLUSTER) || call.view.leads.is_some() {
        return Ok(ApiAction::Metrics);
    }
    if call.view.is_server {
        return Ok(ApiAction::LeaderMetrics);
    }
    let message = "this node is a worker; send the request to a server";
    Err(ApiError::new(ErrorCode::NotAServer, message))
}

/// How many members have each status.
pub fn members_by_status(view: &ApiView<'_>) -> [(&'static str, usize); 3] {
    [MemberStatus::Alive, MemberStatus::Failed, MemberStatus::Left]
        .map(|status| (status.as_str(), count_members(view, status)))
}

/// How many members have this status.
pub(super) fn count_members(view: &ApiView<'_>, status: MemberStatus) -> usize {
    view.state.members().filter(|member| status_of(view, member) == status).count()
}

/// All members as a JSON array.
pub(super) fn members_json(view: &ApiView<'_>) -> Vec<u8> {
    array(view, view.state.members().collect())
}

fn array(view: &ApiView<'_>, members: Vec<&Member>) -> Vec<u8> {
    let mut remaining = BTreeMap::new();
    if !view.scope.is_limited() {
        remaining = view.state.remaining_runs();
    }
    let objects = members.into_iter().map(|member| types::Member {
        remaining_runs: remaining.get(&member.id).copied(),
        ..member_object(view, member)
    });
    objects.collect::<Vec<_>>().to_json()
}

/// A node as the API shows it.
pub(super) fn member_object<'a>(view: &ApiView<'_>, member: &'a Member) -> types::Member<'a> {
    let address = address(view, member);
    let (host, port) = address.rsplit_once(':').unwrap_or((&address, "0"));
    let status = status_of(view, member);
    let role = if leader_id(view) == Some(member.id) {
        MemberRole::Leader
    } else if member.server {
        MemberRole::Server
    } else {
        MemberRole::Worker
    };
    let tzdata = if member.id == view.me { view.zones.version() } else { None };
    types::Member {
        address: host.to_owned().into(),
        delegate_current: view.state.schema(),
        delegate_max: member.schema,
        delegate_min: PROTOCOL_MIN,
        name: member.name.as_str().into(),
        port: port.parse().unwrap_or(0),
        protocol_current: view.state.schema(),
        protocol_max: member.schema,
        protocol_min: PROTOCOL_MIN,
        status_code: status.code(),
        tags: tags(member),
        condition: view.condition(member.id).map(|it| NodeCondition {
            cause: it.cause.into(),
            runs_left: view.runs_left(member.id),
            since: it.since,
        }),
        drained: view.state.is_drained(member.id),
        drained_until: view.state.drain_end(member.id).map(|end| end.wall()),
        expected_absence: view.is_absence_expected(member.id),
        epoch: None,
        id: member.id.to_string().into(),
        invalid_files: invalid_files(view, member),
        last_seen: last_seen(view, member),
        remaining_runs: None,
        role: role.into(),
        status: status.into(),
        tzdata: tzdata.map(Into::into),
        version: member.version.as_str().into(),
        tracking: tracking::method_of(member).map(|method| method.name().into()),
        warnings: Vec::new(),
    }
}

/// The address for other nodes, with its port. A node that has none shows the address of its API.
fn address(view: &ApiView<'_>, member: &Member) -> String {
    match view.api_address {
        Some(own) if member.address.is_empty() && member.id == view.me => own.to_string(),
        _ => member.address.clone(),
    }
}

/// The job files of `member` that are not stored. Only the leader knows them, and a caller with a
/// scope must not.
fn invalid_files(view: &ApiView<'_>, member: &Member) -> Vec<JsonStr<'static>> {
    if !view.scope.is_limited()
        && let Some(leads) = view.leads
        && let Some(paths) = leads.invalid_files.get(&member.id)
    {
        return paths.iter().map(|path| path.clone().into()).collect();
    }
    Vec::new()
}

/// When a node last responded, if this node knows it.
fn last_seen(view: &ApiView<'_>, member: &Member) -> Option<Wall> {
    match member.state {
        MemberState::Left => None,
        MemberState::Registered if member.id == view.me => Some(view.now.wall),
        MemberState::Registered if view.leader.is_none() => {
            view.last_seen_without_leader(member.id)
        }
        MemberState::Registered if view.leads.is_some() => {
            let (_, last_contact) = contact(view, member.id);
            Some(last_contact)
        }
        MemberState::Registered => None,
    }
}

/// The node with this name or number. If several nodes have had the name, this is the current one.
pub(crate) fn member_named<'a>(view: &ApiView<'a>, name: &str) -> Result<&'a Member, ApiError> {
    let has_left = |member: &&Member| member.state == MemberState::Left;
    if let Some(member) = members_named(view, name).min_by_key(has_left) {
        return Ok(member);
    }
    let shown: String = bellwether_base::text::escape_control(name).chars().take(128).collect();
    Err(ApiError::new(ErrorCode::NotFound, format!("there is no node named \"{shown}\"")))
}

/// All nodes with this name or number. A node whose name another one has taken over keeps it, as a
/// node that has left.
fn members_named<'a>(view: &ApiView<'a>, name: &str) -> impl Iterator<Item = &'a Member> {
    view.state.members().filter(move |member| member.name == name || member.id.to_string() == name)
}

/// The error about a `name` that several nodes have.
fn ambiguous(view: &ApiView<'_>, name: &str) -> ApiError {
    let shown = |member: &Member| format!("{} ({})", member.id, status_of(view, member).as_str());
    let ids: Vec<String> = members_named(view, name).take(AMBIGUOUS_SHOWN_MAX).map(shown).collect();
    conflict(&format!("several nodes are named {name}; give an id instead: {}", ids.join(", ")))
}

fn status_of(view: &ApiView<'_>, member: &Member) -> MemberStatus {
    match member.state {
        MemberState::Registered if view.responds(member.id) => MemberStatus::Alive,
        MemberState::Registered => MemberStatus::Failed,
        MemberState::Left => MemberStatus::Left,
    }
}

fn tags(member: &Member) -> BTreeMap<JsonStr<'_>, JsonStr<'_>> {
    tags_of(member).map(|(key, value)| (key.into(), value.into())).collect()
}
