//! Routes that show and change the voters of the cluster.
//!
//! A handler only records the wanted set of voters. The leader, or a later leader, then changes the
//! voters one at a time until they match. A request for a set that is already wanted changes
//! nothing, so clients may repeat each of these requests.

use serde_json::{Map, Value};

use bellwether_base::ident::NodeId;
use bellwether_consensus::cluster::{LEARNERS_MAX, VOTERS_MAX};
use bellwether_http::Response;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::blocked::replace_command;
use bellwether_scheduler::store::{Impairment, Member, MemberState, Servers};

use super::{ambiguous, member_named, member_object, members_named};
use crate::change::Change;
use crate::error::{ApiError, ErrorCode};
use crate::router::params::{ADD, NEW, OLD, REMOVE, RouteParam, TO};
use crate::types::{JsonStr, MemberStatus, Voter, VoterList};
use crate::{ApiAction, ApiView, Call, ChangeKey, Handled, OnApplied, cluster, conflict};

/// Most nodes that each list of a request may name, and that warnings name.
const NAMED_MAX: usize = 16;

pub(crate) fn list(call: &Call<'_>) -> Handled {
    Ok(ApiAction::Now(Response::json(200, shown(call.view))))
}

/// Adds the nodes in `add` to the wanted voters and removes those in `remove`.
pub(crate) fn change(call: &Call<'_>) -> Handled {
    let mut body = body(call)?;
    let names_to_add = names(&mut body, ADD)?;
    let names_to_remove = names(&mut body, REMOVE)?;
    if names_to_add.is_empty() && names_to_remove.is_empty() {
        return Err(malformed("name nodes in \"add\" or \"remove\""));
    }
    let mut add = Vec::new();
    for name in &names_to_add {
        add.push(incoming(call.view, name)?);
    }
    let mut remove = Vec::new();
    for name in &names_to_remove {
        remove.push(outgoing(call.view, name, &add)?);
    }
    set_wanted(call, &add, &remove)
}

pub(crate) fn remove(call: &Call<'_>) -> Handled {
    set_wanted(call, &[], &[outgoing(call.view, call.segment(0), &[])?])
}

/// Replaces the voter `old` by the server `new`, which may have taken over its name.
pub(crate) fn replace(call: &Call<'_>) -> Handled {
    let view = call.view;
    let mut body = body(call)?;
    let old_name = name(&mut body, OLD)?;
    let new_name = name(&mut body, NEW)?;
    let (Some(old_name), Some(new_name)) = (old_name, new_name) else {
        return Err(malformed(
            "name the voter to replace in \"old\" and its replacement in \"new\"",
        ));
    };
    let new = incoming(view, &new_name)?;
    let old = outgoing(view, &old_name, &[new])?;
    let wanted = &view.state.servers().wanted;
    if !wanted.contains(&old) && !wanted.contains(&new) {
        return Err(conflict(&format!("{old_name} does not vote, so there is nothing to replace")));
    }
    if old != new {
        return set_wanted(call, &[new], &[old]);
    }
    // A voter that responds under this name is the result of an earlier request.
    if view.leads.is_some_and(|leads| leads.sessions.is_responsive(new, view.now.mono)) {
        return list(call);
    }
    Err(conflict(&format!(
        "{old_name} still means the old server, {old}; its replacement must be running, and gets \
         the name when the old server has not responded for a minute"
    )))
}

/// Transfers leadership to the voter in `to`, or by default to the voter with the most complete
/// journal. Nothing changes if `to` is already the leader.
pub(crate) fn transfer(call: &Call<'_>) -> Handled {
    let mut body = if call.body().is_empty() { Map::new() } else { body(call)? };
    let mut to = None;
    if let Some(name) = name(&mut body, TO)? {
        let node = server(call.view, &name)?.id;
        if node == call.view.me {
            return cluster::leader(call);
        }
        check_can_lead(call.view, node)?;
        to = Some(node);
    }
    if call.view.state.servers().voters.as_slice() == [call.view.me] {
        return Err(conflict("there is no other voter that could lead"));
    }
    Ok(ApiAction::Transfer(to))
}

fn check_can_lead(view: &ApiView<'_>, node: NodeId) -> Result<(), ApiError> {
    if !view.state.servers().voters.contains(&node) {
        return Err(conflict(&format!("node {node} does not vote; add it first")));
    }
    // A silent voter may be back in time, as after its restart.
    if let Some(cause) = view.impairment(node)
        && cause != Impairment::NoResponse
        && cause.hands_over_to(view.impairment(view.me))
    {
        let name = name_of(view, node);
        return Err(conflict(&format!("{name} {}, so it cannot lead", cause.said_of(1))));
    }
    Ok(())
}

/// The current and the wanted voters as JSON.
pub(crate) fn shown(view: &ApiView<'_>) -> Vec<u8> {
    shown_as(view, view.state.servers())
}

/// The list if `servers` were the servers of the cluster.
pub(crate) fn shown_as(view: &ApiView<'_>, servers: &Servers) -> Vec<u8> {
    let list = VoterList {
        learners: servers.learners.iter().map(|&node| voter(view, node)).collect(),
        tolerates: view.quorum().tolerates(),
        under_way: servers.wanted != servers.voters,
        voters: servers.voters.iter().map(|&node| voter(view, node)).collect(),
        wanted: JsonStr::all(servers.wanted.iter().map(|&node| name_of(view, node))),
        wanted_ids: JsonStr::all(servers.wanted.iter().map(NodeId::to_string)),
        warnings: JsonStr::all(warnings(view, servers)),
    };
    list.to_json()
}

fn voter<'a>(view: &ApiView<'a>, node: NodeId) -> Voter<'a> {
    if let Some(member) = view.state.member(node) {
        return Voter::Registered(Box::new(member_object(view, member)));
    }
    let status = if view.responds(node) { MemberStatus::Alive } else { MemberStatus::Failed };
    Voter::Unregistered { id: node.to_string().into(), status: status.into() }
}

fn warnings(view: &ApiView<'_>, servers: &Servers) -> Vec<String> {
    let mut warnings = Vec::from_iter(count_warning(servers.wanted.len()));
    for &node in &servers.wanted {
        if let Some(member) = view.state.member(node)
            && member.state == MemberState::Left
        {
            let remedy = match replace_command(view.state, node) {
                Some(command) => format!("give its vote to the new server: {command}"),
                None => "replace or remove it".to_owned(),
            };
            let name = &member.name;
            warnings.push(format!("{name} ({node}) has left but is still a voter; {remedy}"));
        }
    }
    let without_journal = view.state.members().filter(|member| gets_no_journal(member, servers));
    for member in without_journal.take(NAMED_MAX) {
        warnings.push(why_no_journal(&member.name));
    }
    warnings
}

/// Whether `member` is a server for which there is no room among the learners.
fn gets_no_journal(member: &Member, servers: &Servers) -> bool {
    let lists = [&servers.voters, &servers.learners, &servers.wanted];
    member.server
        && member.state == MemberState::Registered
        && servers.learners.len() >= LEARNERS_MAX
        && !lists.iter().any(|list| list.contains(&member.id))
}

/// Why the server `name` gets no journal, and the remedy.
pub fn why_no_journal(name: &str) -> String {
    format!(
        "{name} gets no journal, because only {LEARNERS_MAX} servers without a vote do; make it a \
         worker, or run on another server: bellwether voters add {name}"
    )
}

/// A warning if this number of voters tolerates fewer failures than users may expect.
fn count_warning(count: usize) -> Option<String> {
    match count {
        2 => Some(
            "with two voters nothing new is fired while either is down; a third, which need not \
             run jobs, tolerates that"
                .into(),
        ),
        _ if count.is_multiple_of(2) => {
            Some(format!("{count} voters tolerate no more losses than {} do", count - 1))
        }
        _ => None,
    }
}

/// The server that `name` means as a new voter.
fn incoming(view: &ApiView<'_>, name: &str) -> Result<NodeId, ApiError> {
    let member = server(view, name)?;
    if member.state != MemberState::Registered {
        return Err(conflict(&format!("{name} has left; it can vote when it is back")));
    }
    Ok(member.id)
}

/// The server that `name` means as a voter to remove, in a request that adds those in `add`. Of
/// several with one name, that is the voter that has left. The current one is never guessed: a
/// repeated request would remove it, too.
fn outgoing(view: &ApiView<'_>, name: &str, add: &[NodeId]) -> Result<NodeId, ApiError> {
    let wanted = &view.state.servers().wanted;
    // A voter that founded the cluster but failed before it registered has a number and no name.
    if let Some(&node) = wanted.iter().find(|node| node.to_string() == name) {
        return Ok(node);
    }
    let has_left = |member: &&Member| member.state == MemberState::Left;
    let mut departed =
        members_named(view, name).filter(has_left).filter(|old| wanted.contains(&old.id));
    match (departed.next(), departed.next()) {
        (Some(old), None) => Ok(old.id),
        (Some(_), Some(_)) => Err(ambiguous(view, name)),
        (None, _) => {
            let node = server(view, name)?.id;
            let loses_vote = wanted.contains(&node) && !add.contains(&node);
            let is_shared = members_named(view, name).nth(1).is_some();
            if loses_vote && is_shared { Err(ambiguous(view, name)) } else { Ok(node) }
        }
    }
}

fn set_wanted(call: &Call<'_>, add: &[NodeId], remove: &[NodeId]) -> Handled {
    let servers = call.view.state.servers();
    let mut wanted = [&servers.wanted[..], add].concat();
    wanted.retain(|node| !remove.contains(node));
    wanted.sort_unstable();
    wanted.dedup();
    if wanted.is_empty() {
        return Err(conflict("the last voter can't be removed; add another first"));
    }
    if wanted.len() > VOTERS_MAX {
        let message = format!("{} voters are too many; at most {VOTERS_MAX} vote", wanted.len());
        return Err(conflict(&message));
    }
    if wanted == servers.wanted {
        return list(call);
    }
    // A voter with a full disk would still agree to the change.
    let is_stalled = |voters| call.view.quorum_of(voters).is_stalled();
    if is_stalled(&wanted) && !is_stalled(&servers.wanted) {
        let message = "no majority of these voters could write, so no due time would start; first \
                       free the full disk, see: bellwether voters";
        return Err(conflict(message));
    }
    let change = Change::Voters(Servers { wanted, ..servers.clone() });
    let then = OnApplied::Voters { is_pretty: false };
    Ok(call.change(ChangeKey::Members, change, then))
}

/// The server with this name or number.
fn server<'a>(view: &ApiView<'a>, name: &str) -> Result<&'a Member, ApiError> {
    let member = member_named(view, name)?;
    if !member.server {
        return Err(conflict(&format!("{} is a worker; only a server can vote", member.name)));
    }
    Ok(member)
}

pub(crate) fn name_of(view: &ApiView<'_>, node: NodeId) -> String {
    match view.state.member(node) {
        Some(member) => member.name.clone(),
        None => node.to_string(),
    }
}

fn body(call: &Call<'_>) -> Result<Map<String, Value>, ApiError> {
    bellwether_json::read_body(call.body()).map_err(|why| malformed(&why))
}

fn name(
    body: &mut Map<String, Value>,
    RouteParam { key, .. }: RouteParam,
) -> Result<Option<String>, ApiError> {
    match body.remove(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(name)) => Ok(Some(name)),
        Some(_) => Err(malformed(&format!("\"{key}\" must be the name of a node"))),
    }
}

fn names(
    body: &mut Map<String, Value>,
    RouteParam { key, .. }: RouteParam,
) -> Result<Vec<String>, ApiError> {
    let wrong = || malformed(&format!("\"{key}\" must be a list of at most {NAMED_MAX} names"));
    let list = match body.remove(key) {
        None | Some(Value::Null) => return Ok(Vec::new()),
        Some(Value::String(name)) => return Ok(vec![name]),
        Some(Value::Array(list)) if list.len() <= NAMED_MAX => list,
        Some(_) => return Err(wrong()),
    };
    let mut names = Vec::new();
    for value in list {
        let Value::String(name) = value else { return Err(wrong()) };
        names.push(name);
    }
    Ok(names)
}

fn malformed(message: &str) -> ApiError {
    ApiError::new(ErrorCode::Malformed, message)
}
