//! `bellwether cluster init` and `cluster join`: turn installed nodes into a cluster.
//!
//! Both check all that they can before the first change, and skip each step that is done already,
//! so they can be interrupted and repeated.

mod pin;
mod progress;
mod service;
mod settings_file;

use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::process::ExitCode;
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::failure::Failure;
use crate::client::{ApiRequest, read_json};
use crate::context::{CliContext, confirm};
use bellwether_api_types::types::{Member, MemberRole, MemberStatus, NodeStatus};
use bellwether_base::english::counted;
use bellwether_base::text::{escape_control, quoted};
use bellwether_settings::PEERS_PORT;
use service::Installation;

/// How long a server may take to accept the connection with which its address is checked.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// An address for documentation (RFC 5737), to ask for the default route. Nothing is sent to it.
const ELSEWHERE: &str = "198.51.100.1:9";
const RESET: &str = "add --reset to move its data aside";

/// Prepares this node for others.
pub(crate) fn init(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let mut installation = Installation::read(cx)?;
    if progress::awaits_cluster(cx)? {
        found_anew(cx, &mut installation)?;
        if cx.line.is_dry_run() {
            return Ok(ExitCode::SUCCESS);
        }
        progress::wait_until_ready(cx, &|_| true)?;
    }
    let node = LocalAgent::fetch(cx)?;
    let key = installation.key_to_store(cx, node.has_no_peer())?;
    let key = match key {
        None if !installation.has_key() && node.has_no_peer() => Some(service::new_key()?),
        key => key,
    };
    let route = ELSEWHERE.parse().ok().and_then(source_address);
    installation.choose_address(cx, route)?;
    let peers = installation.check(cx, key.is_some())?;
    let address = peers.address();
    if node.has_no_peer() {
        pin::offer(cx, &node.name)?;
    }
    let joins_itself = installation.settings.values("join") == Vec::from_iter(node.address());
    if peers.expect <= 1 && (peers.join.is_empty() || joins_itself) {
        installation.await_cluster_at(address);
    }
    let is_listening = node.address() == Some(address.to_string());
    installation.apply(cx, key, !is_listening)?;
    if cx.line.is_dry_run() {
        return Ok(ExitCode::SUCCESS);
    }
    let node = progress::wait_until_ready(cx, &|node| node.address() == Some(address.to_string()))?;
    let to =
        if address.port() == PEERS_PORT { address.ip().to_string() } else { address.to_string() };
    let next = format!(
        "{} accepts nodes at {address}, over TCP and UDP. On each of them, with a copy of {}:\n  \
         sudo bellwether cluster join {to} --key-file FILE",
        node.name,
        installation.key_path().display()
    );
    cx.report(&next, "")?;
    progress::report_voters(cx)
}

/// Lets a server that waits for its cluster give that up, and create one of its own.
fn found_anew(cx: &CliContext<'_>, installation: &mut Installation) -> Result<(), Failure> {
    let risk = "this server waits for its cluster; if a server of that still runs, a new cluster \
                may run each job twice";
    if cx.must_confirm() {
        log::warn!("{risk}");
        confirm("found a new cluster").map_err(Failure::refused)?;
    } else if !cx.line.has("yes") && !cx.line.is_dry_run() {
        return Err(Failure::usage(format!("{risk}\nif all are lost, add --yes")));
    }
    for setting in ["join", "retry-join"] {
        installation.settings.set(setting, []);
    }
    installation.check(cx, false)?;
    installation.apply(cx, None, true)?;
    cx.report("Founded a new cluster.", "found a new cluster")
}

/// Makes this node a member of the cluster at the addresses in the arguments.
pub(crate) fn join(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let mut installation = Installation::read(cx)?;
    let is_worker = cx.line.has("worker");
    let resets = cx.line.has("reset");
    let servers = resolve(&cx.line.args)?;
    // An agent with a damaged directory does not run, and a worker does not list the members.
    let node = match LocalAgent::fetch(cx) {
        Ok(node) if !resets => Some(node),
        _ => None,
    };
    if let Some(node) = &node {
        node.check_may_join(&servers)?;
    }
    let is_member = node.as_ref().is_some_and(|node| node.members.len() > 1);
    let has_joined = node.is_some_and(|node| is_member || node.is_worker && progress::is_ready(cx));
    let key = installation.key_to_store(cx, !has_joined)?;
    if key.is_none() && !installation.has_key() {
        let why =
            "the key of the cluster is missing; give --key-file FILE, or - for standard input";
        return Err(Failure::usage(why));
    }
    installation.choose_address(cx, source_address(reach(&servers)?))?;
    installation.add_servers(cx.line.args.iter().cloned());
    installation.settings.set("server", [(!is_worker).to_string()]);
    let address = installation.check(cx, key.is_some())?.address();
    if servers.contains(&address) {
        return Err(Failure::usage(format!(
            "{address} is this node; name a server of the cluster"
        )));
    }
    installation.remove_server(address);
    if is_member && is_worker {
        return Err(Failure::refused(format!("this node is a server of its cluster; {RESET}")));
    }
    if resets {
        installation.reset(cx)?;
    }
    installation.apply(cx, key, !has_joined)?;
    log::info!(
        "in a cluster, even this host's own jobs run only while it reaches most of the voters"
    );
    if cx.line.is_dry_run() {
        let role = if is_worker { "worker" } else { "voter" };
        cx.report("", &format!("join the cluster as a {role}"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let has_cluster = |node: &LocalAgent| is_worker || node.members.len() > 1;
    let mut node = progress::wait_until_ready(cx, &has_cluster)?;
    if is_worker {
        cx.report(&format!("{} is a worker of the cluster.", node.name), "")?;
        return Ok(ExitCode::SUCCESS);
    }
    if !progress::votes(cx, &node)? {
        follow_cluster(cx, &mut installation, &node)?;
        node = progress::wait_until_ready(cx, &has_cluster)?;
        progress::become_voter(cx, &node)?;
    }
    progress::report_voters(cx)
}

/// Copies what a new server must know from its cluster into its settings: the other servers, for
/// the time when the first one is down, and where new jobs run.
fn follow_cluster(
    cx: &CliContext<'_>,
    installation: &mut Installation,
    node: &LocalAgent,
) -> Result<(), Failure> {
    let is_other_server = |member: &&Member<'_>| {
        member.name.raw() != node.name && member.role.known() != Some(MemberRole::Worker)
    };
    let others = node.members.iter().filter(is_other_server).filter(|it| it.port > 0);
    let others = others.filter(|member| member.status.known() != Some(MemberStatus::Left));
    installation.add_servers(others.map(|member| format!("{}:{}", member.address, member.port)));
    installation.settings.set("default-run-on", [default_run_on(cx)?]);
    installation.check(cx, false)?;
    installation.apply(cx, None, false)
}

/// The setting `default-run-on` of the leader.
fn default_run_on(cx: &CliContext<'_>) -> Result<String, Failure> {
    // An existing job would keep its own value.
    let name = format!("default-run-on-{}", cx.now.0);
    let job = json!({"name": name, "schedule": "@manually", "command": "true"});
    let response = cx.client.preview(ApiRequest::post("/v1/jobs").json(&job))?;
    Ok(read_json::<Value>(response)?["run_on"].as_str().unwrap_or_default().to_owned())
}

/// The agent on this host, as it describes itself.
struct LocalAgent {
    name: String,
    jobs: usize,
    is_worker: bool,
    /// The nodes of its cluster; none for a worker, and for a node that has no cluster yet.
    members: Vec<Member<'static>>,
}

impl LocalAgent {
    fn fetch(cx: &CliContext<'_>) -> Result<Self, Failure> {
        let NodeStatus { agent, tags, .. }: NodeStatus<'static> = cx.client.get("/v1/")?;
        let members = cx.client.get("/v1/members").unwrap_or_default();
        let is_worker = !tags.keys().any(|key| key.raw() == "dkron_server");
        let jobs = agent.jobs.raw().parse().unwrap_or(0);
        Ok(Self { name: agent.name.to_string(), jobs, is_worker, members })
    }

    fn has_no_peer(&self) -> bool {
        self.members.len() == 1
    }

    /// Its entry among the members. A node that it has replaced has the same name, and has left.
    fn member(&self) -> Option<&Member<'static>> {
        let named = self.members.iter().filter(|member| member.name.raw() == self.name);
        named.min_by_key(|member| member.status.is(MemberStatus::Left))
    }

    /// The address that it has registered.
    fn address(&self) -> Option<String> {
        self.member().map(|member| format!("{}:{}", member.address, member.port))
    }

    /// Refuses to join if that would lose jobs or another cluster.
    fn check_may_join(&self, servers: &[SocketAddr]) -> Result<(), Failure> {
        let is_named = |member: &Member<'_>| {
            format!("{}:{}", member.address, member.port)
                .parse()
                .is_ok_and(|it| servers.contains(&it))
        };
        let why = match self.members.len() {
            1 if self.jobs > 0 => format!(
                "{} has {}; joining would lose the history, and each job that no file defines; \
                 nothing was changed\nto keep them, run \
                 bellwether cluster init here and join the other nodes to this one\nor save them \
                 with bellwether job export, and {RESET}",
                self.name,
                counted(self.jobs, "job")
            ),
            2.. if !self.members.iter().any(is_named) => {
                format!("{} belongs to another cluster; to leave that, {RESET}", self.name)
            }
            _ => return Ok(()),
        };
        Err(Failure::refused(why))
    }
}

/// The addresses of `hosts`, each of which may have a port.
fn resolve(hosts: &[String]) -> Result<Vec<SocketAddr>, Failure> {
    let mut addresses = Vec::new();
    for host in hosts {
        // What precedes it may be a token, which neither a name server nor a message may get.
        if host.contains('@') {
            return Err(Failure::usage("the address of a server has no user; write HOST[:PORT]"));
        }
        let bare = host.trim_matches(['[', ']']);
        let found = match host.to_socket_addrs() {
            Ok(found) => Ok(found),
            Err(_) => (bare, PEERS_PORT).to_socket_addrs(),
        };
        let failed = |error| Failure::refused(format!("cannot resolve {}: {error}", quoted(host)));
        addresses.extend(found.map_err(failed)?);
    }
    Ok(addresses)
}

/// The first of `servers` that accepts a connection.
fn reach(servers: &[SocketAddr]) -> Result<SocketAddr, Failure> {
    let mut tried = Vec::new();
    for server in servers {
        match TcpStream::connect_timeout(server, CONNECT_TIMEOUT) {
            Ok(_) => return Ok(*server),
            Err(error) => tried.push(format!("{server}: {error}")),
        }
    }
    Err(Failure::refused(format!(
        "cannot reach {}; nothing was changed\nrun bellwether cluster init there, and open the \
         port for TCP and UDP",
        escape_control(&tried.join(", "))
    )))
}

/// The address from which this host would send to `peer`.
fn source_address(peer: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(peer).and_then(|()| socket.local_addr()).ok().map(|address| address.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_with_a_user_is_refused_and_not_repeated() {
        let message = resolve(&["https://secret@127.0.0.1:0".into()]).unwrap_err().message;
        assert!(message.contains("HOST[:PORT]") && !message.contains("secret"), "{message}");
    }
}
