//! Opens the data directory, the listeners and the port for other nodes when an agent starts, and
//! creates the settings of the node.

use std::net::ToSocketAddrs;
use std::time::Duration;
use std::{io, thread};

use mio::net::{TcpListener, UnixListener};
use mio::{Interest, Poll, Registry, Token};

use bellwether_base::ident::ClusterId;
use bellwether_base::time::Now;
use bellwether_consensus::mesh::gossip::Meta;
use bellwether_consensus::mesh::seal::NodeIdentity;
use bellwether_consensus::mesh::{LocalNode, Mesh, Randoms};
use bellwether_launcher as launcher;
use bellwether_node::{self as node, Level, LogRecord};
use bellwether_scheduler::store::AuditAction;
use bellwether_settings::DiskBudget;
use bellwether_sys::file::Dir;
use bellwether_sys::{random, tcp, unix_socket, user};

use super::disk::datadir;
use super::disk::datadir::lone::{self, Past};
use super::disk::datadir::{BootError, OpenDirectory, name};
use super::net::dns;
use super::net::listener::{Listener, WAITING_MAX};
use super::net::peers::{PeerSockets, Port};
use super::recipients::RecipientSettings;
use super::timezone::FileZones;
use super::timezone::system::system_zone;
use super::{AgentSettings, KeyFiles, NodeAddress, PeerSettings, StartupError, secrets};

/// The API's Unix socket, in the data directory.
pub const API_SOCKET: &str = "api.sock";
/// How long the start waits for the name of the agent's user.
const USER_NAME_WAIT: Duration = Duration::from_secs(1);
/// The first token of a listener.
pub(super) const FIRST_LISTENER: usize = 16;

/// The settings of the node.
pub(super) fn node_settings(
    settings: &AgentSettings,
    recipients: &RecipientSettings,
    zones: &FileZones,
    mut warnings: Vec<&'static str>,
    disk_budget: DiskBudget,
) -> Result<node::NodeSettings, String> {
    if settings.guests.anonymous.is_some() {
        warnings.push("anonymous");
    }
    let peers = settings.peers.as_ref();
    let default_zone = default_zone(settings.values.timezone.as_deref(), zones)?;
    Ok(node::NodeSettings {
        values: settings.values.clone(),
        disk_budget,
        name: settings.node_name.clone(),
        founders: Vec::new(),
        user: user_name(),
        tags: settings.tags.clone(),
        address: peers.map_or_else(String::new, |peers| peers.address().to_string()),
        api_address: settings.http_addrs.first().copied(),
        server: peers.is_none_or(|peers| peers.server),
        work: peers.is_none_or(|peers| peers.work),
        encrypted: peers.is_some_and(|peers| peers.keys != KeyFiles::default()),
        default_zone,
        hosts: settings.hosts.clone(),
        waiting_per_node: bellwether_scheduler::run::dispatch::WAITING_PER_NODE,
        stops_jobs: if settings.stops_jobs { Some(settings.leave_timeout) } else { None },
        schema: bellwether_scheduler::store::SCHEMA,
        read_at_once: bellwether_scheduler::schedule::READ_AT_ONCE,
        restored_at_once: bellwether_scheduler::store::RESTORED_AT_ONCE,
        replayed_at_once: bellwether_node::REPLAYED_AT_ONCE,
        seed: random::u64().map_err(|error| format!("cannot draw a random number: {error}"))?,
        warnings,
        notifications: recipients.in_effect(&settings.node_name),
    })
}

/// The time zone of new jobs: that of the setting `timezone`, or else that of the system.
pub(super) fn default_zone(setting: Option<&str>, zones: &FileZones) -> Result<String, String> {
    setting.map_or_else(|| system_zone(zones), |zone| Ok(zone.to_owned()))
}

/// The name of the user of this process, or else its ID. A name service may hang.
fn user_name() -> String {
    let uid = user::uid();
    let (sender, receiver) = crossbeam_channel::bounded(1);
    // Without a thread, the sender is dropped and the wait ends at once.
    let _ = thread::Builder::new().spawn(move || sender.send(user::look_up(uid)));
    match receiver.recv_timeout(USER_NAME_WAIT) {
        Ok(Ok(Some(user))) => user.name.to_string_lossy().into_owned(),
        Ok(Ok(None) | Err(_)) | Err(_) => uid.to_string(),
    }
}

/// Opens the data directory unless it is `opened`, and writes the name of its node into `settings`.
pub(super) fn directory(
    settings: &mut AgentSettings,
    opened: Option<OpenDirectory>,
) -> Result<OpenDirectory, StartupError> {
    let opened = opened.map_or_else(|| open_directory(settings), Ok)?;
    keep_name(settings, &opened);
    spool(settings, &opened.dir)?;
    Ok(opened)
}

/// Opens the data directory. A single node that has never had a job gives up its cluster if it is
/// to join another one.
fn open_directory(settings: &AgentSettings) -> Result<OpenDirectory, StartupError> {
    let opened = datadir::open(&settings.values.data_dir, settings.birth());
    let opened = opened.and_then(|opened| {
        if lone::past(&opened.found) != Past::Unused || !is_to_join(settings) {
            return Ok(opened);
        }
        log::info!("this node has never had a job, and gives up its own cluster to join another");
        datadir::start_over(opened)
    });
    opened.map_err(|error| unusable(settings, &error))
}

/// Writes the name that the node has had so far into `settings`, unless they give it one.
fn keep_name(settings: &mut AgentSettings, opened: &OpenDirectory) {
    let is_worker = settings.peers.as_ref().is_some_and(|peers| !peers.server);
    if settings.is_named_by_host
        && let Some(last) = name::last(opened, is_worker)
        && last != settings.node_name
    {
        let host = std::mem::replace(&mut settings.node_name, last.clone());
        log::info!(name = last, host; "the node keeps its name; node-name sets another one");
        // Clients reach the API by the name of the host.
        settings.hosts.names.push(host.to_ascii_lowercase());
    }
    // A full disk must not prevent the start.
    if is_worker && let Err(why) = name::store(opened, &settings.node_name) {
        log::warn!(why:%; "cannot store the name of the node; it may change with that of the host");
    }
}

/// Logs and returns what to do about a single node that cannot follow its settings without losing
/// jobs.
pub(super) fn join_problem(settings: &AgentSettings, opened: &OpenDirectory) -> Option<String> {
    if lone::past(&opened.found) != Past::Jobs || !is_to_join(settings) {
        return None;
    }
    let why = if opened.found.state.audit().any(|entry| entry.action == AuditAction::Recover) {
        "this server was recovered and has the only copy of the jobs, so it joins no other \
         cluster; reset each other node, and let it join this one"
    } else {
        "this node is a cluster of its own that has or had jobs, so it joins no other; let the \
         other nodes join it, or give up its history and all jobs that no file defines with: \
         bellwether cluster join ADDRESS --reset"
    };
    log::warn!(why; "the setting join has no effect");
    Some(why.to_owned())
}

/// Whether the settings make the node a part of a cluster that it does not create by itself. A
/// server that is in its own list may be the one that the others join.
fn is_to_join(settings: &AgentSettings) -> bool {
    let Some(peers) = settings.peers.as_ref().filter(|peers| !peers.join.is_empty()) else {
        return false;
    };
    peers.expect > 1 || !peers.join.iter().any(|node| is_own(node, peers))
}

fn is_own(node: &NodeAddress, peers: &PeerSettings) -> bool {
    match node {
        NodeAddress::Exact(address) => *address == peers.address(),
        NodeAddress::Name(name, port) => {
            let Ok(mut all) = (name.as_str(), *port).to_socket_addrs() else { return false };
            // Debian resolves the name of a host to a loopback address on that host.
            all.any(|it| {
                it == peers.address() || it.ip().is_loopback() && *port == peers.bind.port()
            })
        }
    }
}

/// Lets the own launcher of an agent write output into the directory that the settings name.
fn spool(settings: &AgentSettings, dir: &Dir) -> Result<(), StartupError> {
    if !settings.values.has_own_launcher {
        return Ok(());
    }
    let spool_dir = settings.values.spool_dir.as_deref();
    let shown = spool_dir.unwrap_or(&settings.values.data_dir).display();
    let chosen = launcher::choose_spool(dir, spool_dir);
    chosen.map_err(|error| StartupError::of(format!("write to {shown}, see spool-dir"), &error))
}

/// The error of a data directory that cannot be used.
pub(super) fn unusable(settings: &AgentSettings, error: &BootError) -> StartupError {
    let dir = settings.values.data_dir.display();
    let why = format!("the data directory {dir} cannot be used: {error}");
    StartupError { why, is_lasting: error.is_lasting() }
}

/// Opens the port for other nodes, unless the node is to be alone. Writes a port that the system
/// has chosen into `settings`.
pub(super) fn peers(
    settings: &mut AgentSettings,
    opened: &OpenDirectory,
    registry: &Registry,
    now: Now,
) -> Result<Option<PeerSockets>, StartupError> {
    let AgentSettings { peers: Some(peers), node_name, values, .. } = settings else {
        return Ok(None);
    };
    let port = Port::open(peers.bind).map_err(|error| {
        let mut failure =
            StartupError::of(format!("listen on {} for other nodes", peers.bind), &error);
        if error.kind() == io::ErrorKind::AddrNotAvailable {
            failure.why += "; if the address of this host has changed, change bind-addr";
        }
        failure
    })?;
    peers.bind = port.address;
    let ring = secrets::read(&peers.keys, secrets::Reader::Myself)
        .map_err(|why| StartupError { why, is_lasting: true })?;
    let cluster = opened.files.hard.cluster;
    let node::DirectoryIdentity { node, store, found, boot, .. } = opened.found.identity;
    let meta = Meta {
        address: peers.address(),
        name: node_name.clone(),
        store,
        cluster,
        server: peers.server,
        expect: peers.expect,
        // The tags in the replicated state decide where jobs run, so the description has no tags.
        tags: Vec::new(),
    };
    let agreed = datadir::agreed(&opened.dir).map_err(|error| error.to_string())?;
    let identity = NodeIdentity { node, store, found, boot, cluster };
    let join = dns::exact(&peers.join);
    let me = LocalNode { identity, meta, ring, join, agreed };
    let randoms = randoms().map_err(|error| format!("cannot draw random numbers: {error}"))?;
    let mesh = Mesh::new(me, randoms, now)
        .map_err(|error| format!("cannot announce this node: its description {error}"))?;
    let sockets = PeerSockets::new(port, mesh, node, peers, registry);
    let mut sockets = sockets.map_err(|error| StartupError::of("wait for other nodes", &error))?;
    sockets.checks_owners = peers.keys.gossip.is_none() && !values.insecure;
    sockets.set_voters(&datadir::voters::last(&opened.dir, &opened.files.hard), now.mono);
    Ok(Some(sockets))
}

fn randoms() -> io::Result<Randoms> {
    let mut cookies = [0; 32];
    random::fill(&mut cookies)?;
    let cluster = ClusterId(random::u64()?.max(1));
    Ok(Randoms { seed: random::u64()?, salt: random::u64()?, cookies, cluster })
}

/// Takes the TCP listeners out of `poll`, for the next call of [`listen`].
pub(super) fn keep_ports(listeners: Vec<Listener>, poll: &Poll) -> Vec<TcpListener> {
    let mut ports = Vec::new();
    for listener in listeners {
        if let Listener::Tcp(mut port) = listener {
            // If this fails, the registration ends with `poll`.
            let _ = poll.registry().deregister(&mut port);
            ports.push(port);
        }
    }
    ports
}

/// Opens every listener that is not among `ports` yet, and registers all. Writes ports that the
/// system has chosen into `settings`.
pub(super) fn listen(
    settings: &mut AgentSettings,
    ports: Vec<TcpListener>,
    dir: &Dir,
    poll: &Poll,
) -> Result<Vec<Listener>, StartupError> {
    let mut listeners: Vec<Listener> = ports.into_iter().map(Listener::Tcp).collect();
    for address in settings.http_addrs.iter_mut().skip(listeners.len()) {
        let failed = |error: io::Error| StartupError::of(format!("listen on {address}"), &error);
        let listener = TcpListener::bind(*address).map_err(failed)?;
        *address = listener.local_addr().map_err(failed)?;
        listeners.push(Listener::Tcp(listener));
    }
    // This agent holds the lock of the directory, so no other process listens on an existing socket
    // file.
    let bound = dir.unlink(API_SOCKET).and_then(|_| unix_socket::bind(dir, API_SOCKET));
    let socket = bound.map_err(|error| {
        StartupError::of(format!("listen on {API_SOCKET} in the data directory"), &error)
    })?;
    listeners.push(Listener::Unix(UnixListener::from_std(socket)));
    if let Some(path) = &settings.values.socket {
        let failed = |error| StartupError::of(format!("listen on {}", path.display()), &error);
        let socket = unix_socket::bind_shared(path).map_err(failed)?;
        listeners.push(Listener::Unix(UnixListener::from_std(socket)));
    }
    for (number, listener) in listeners.iter_mut().enumerate() {
        let token = Token(FIRST_LISTENER + number);
        let registry = poll.registry();
        let registered = match listener {
            Listener::Tcp(listener) => tcp::queue_up_to(WAITING_MAX, listener)
                .and_then(|()| registry.register(listener, token, Interest::READABLE)),
            Listener::Unix(listener) => tcp::queue_up_to(WAITING_MAX, listener)
                .and_then(|()| registry.register(listener, token, Interest::READABLE)),
        };
        registered.map_err(|error| StartupError::of("wait for connections", &error))?;
    }
    Ok(listeners)
}

/// The log message with the data directory and the addresses on which the agent listens. It shows
/// the port that the system has chosen instead of port 0.
pub(super) fn listening(listeners: &[Listener], settings: &AgentSettings) -> LogRecord {
    let dir = settings
        .values
        .data_dir
        .canonicalize()
        .unwrap_or_else(|_| settings.values.data_dir.clone());
    let mut fields = vec![("data", dir.display().to_string())];
    for listener in listeners {
        if let Listener::Tcp(tcp) = listener {
            let bound = tcp.local_addr().map(|address| address.to_string());
            let scheme = if settings.tls.is_some() { "https" } else { "http" };
            fields.push((scheme, bound.unwrap_or_default()));
        }
    }
    let sockets = [dir.join(API_SOCKET)].into_iter().chain(settings.values.socket.clone());
    fields.extend(sockets.map(|path| ("socket", path.display().to_string())));
    fields.extend(settings.peers.as_ref().map(|peers| ("nodes", peers.bind.to_string())));
    LogRecord { level: Level::Info, message: "listening", fields }
}
