//! The sockets between nodes: one port for datagrams and streams.
//!
//! Moves bytes between these sockets and the [`Mesh`], which makes all decisions. No call blocks.
//! If a socket is not writable, stream data is sent later, and a datagram is dropped, which does no
//! harm.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use mio::net::{TcpListener, TcpStream, UdpSocket};
use mio::{Interest, Registry, Token};
use ring::rand::SystemRandom;

use bellwether_base::ident::NodeId;
use bellwether_base::time::{Mono, Now};
use bellwether_consensus::mesh::seal::{DATAGRAM_MAX_BYTES, Ephemeral, RANDOM_BYTES};
use bellwether_consensus::mesh::{Beginning, LinkId, Mesh};
use bellwether_sys::{random, tcp};

use super::access::LocalPeer;
use super::dns::{self, NameLookup};
use super::listener::{WAITING_MAX, owner};
use crate::PeerSettings;
use crate::secrets::KeyFiles;

const DATAGRAMS: Token = Token(8);
const ARRIVALS: Token = Token(9);
/// Tokens of streams start here, beyond those of the API's connections.
const FIRST_STREAM: usize = usize::MAX / 2;

/// Limits for one turn: the number of datagrams, of new streams and of the streams that are read
/// besides those of servers, and the bytes of one stream.
const DATAGRAMS_PER_TURN: usize = 256;
const ARRIVALS_PER_TURN: usize = 64;
const STREAMS_PER_TURN: usize = 16;
const BYTES_PER_TURN: usize = 256 * 1024;
/// Maximum number of bytes of one read.
const READ_BYTES: usize = 64 * 1024;
/// How long accepting pauses when the system has no descriptor or memory left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a stream waits for a peer that acknowledges nothing.
const STREAM_TIMEOUT: Duration = Duration::from_secs(5);
/// Attempts to find a port that is free for both datagrams and streams.
const PORT_TRIES: usize = 16;

/// The sockets, and the mesh behind them.
#[derive(Debug)]
pub(crate) struct PeerSockets {
    pub(crate) mesh: Mesh,
    /// This node, and the source of its keys.
    pub(crate) me: NodeId,
    pub(crate) keys: KeyFiles,
    pub(crate) is_server: bool,
    /// The nodes to join, as the settings name them, and their addresses.
    pub(crate) join: Vec<String>,
    join_addresses: Vec<SocketAddr>,
    /// The addresses of the other voters, and of this node.
    voters: Vec<SocketAddr>,
    own: SocketAddr,
    /// Looks up the names of the nodes to join, if there are any.
    pub(crate) names: Option<NameLookup>,
    /// Whether the other nodes know that this node is leaving.
    pub(crate) has_left: bool,
    /// How this node becomes a member of a cluster, once that is known.
    pub(crate) beginning: Option<Beginning>,
    /// Whether only root and the user of this agent may be at the other end of a stream. Without a
    /// key, nothing else keeps other local users out.
    pub(crate) checks_owners: bool,
    datagrams: UdpSocket,
    listener: TcpListener,
    streams: BTreeMap<LinkId, PeerStream>,
    /// Sockets that may have more to read although no further event will report it.
    has_datagrams: bool,
    has_arrivals: bool,
    readable: Readable,
    accept_again_at: Option<Mono>,
    buffer: Box<[u8]>,
}

/// The streams that wait to be read. Those of servers are read in each turn. The others are read in
/// rounds of several turns, so that a crowd of workers does not delay heartbeats and votes.
#[derive(Debug, Default)]
struct Readable {
    round: BTreeSet<LinkId>,
    next: BTreeSet<LinkId>,
}

#[derive(Debug)]
struct PeerStream {
    tcp: TcpStream,
    is_connected: bool,
    /// Whether the socket may be writable.
    is_writable: bool,
    /// Whether the owner of the other end is still to be checked. That is done when it first
    /// speaks, because a socket has no owner until it is accepted.
    is_unchecked: bool,
}

/// The port of a node, open for datagrams and streams.
#[derive(Debug)]
pub(crate) struct Port {
    datagrams: UdpSocket,
    listener: TcpListener,
    /// Its address.
    pub(crate) address: SocketAddr,
}

impl Port {
    /// Opens `address`; with port 0 the system chooses a port.
    ///
    /// # Errors
    /// Those of bind(2).
    pub(crate) fn open(address: SocketAddr) -> io::Result<Self> {
        let mut tries = if address.port() == 0 { PORT_TRIES } else { 1 };
        loop {
            tries -= 1;
            let listener = TcpListener::bind(address)?;
            tcp::queue_up_to(WAITING_MAX, &listener)?;
            let bound = listener.local_addr()?;
            match UdpSocket::bind(bound) {
                Ok(datagrams) => return Ok(Self { datagrams, listener, address: bound }),
                Err(_) if tries > 0 => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl PeerSockets {
    /// Connects `mesh` to that port.
    ///
    /// # Errors
    /// When the sockets can't be watched.
    pub(crate) fn new(
        port: Port,
        mesh: Mesh,
        me: NodeId,
        settings: &PeerSettings,
        registry: &Registry,
    ) -> io::Result<Self> {
        let Port { mut datagrams, mut listener, .. } = port;
        registry.register(&mut datagrams, DATAGRAMS, Interest::READABLE)?;
        registry.register(&mut listener, ARRIVALS, Interest::READABLE)?;
        Ok(Self {
            mesh,
            me,
            is_server: settings.server,
            keys: settings.keys.clone(),
            join: settings.join.iter().map(ToString::to_string).collect(),
            join_addresses: dns::exact(&settings.join),
            voters: Vec::new(),
            own: settings.address(),
            names: None,
            has_left: false,
            beginning: None,
            checks_owners: false,
            datagrams,
            listener,
            streams: BTreeMap::new(),
            has_datagrams: true,
            has_arrivals: true,
            readable: Readable::default(),
            accept_again_at: None,
            buffer: vec![0; READ_BYTES].into(),
        })
    }

    /// Handles an event. Returns whether it belongs to one of these sockets.
    pub(crate) fn event(&mut self, token: Token, readable: bool, writable: bool) -> bool {
        match token {
            DATAGRAMS => self.has_datagrams = true,
            ARRIVALS => self.has_arrivals = true,
            Token(number) if number >= FIRST_STREAM => {
                let id = LinkId((number - FIRST_STREAM) as u64);
                if let Some(stream) = self.streams.get_mut(&id) {
                    stream.is_writable |= writable;
                    if readable || writable {
                        self.readable.next.insert(id);
                    }
                }
            }
            Token(_) => return false,
        }
        true
    }

    /// Reads from all readable sockets, and passes the time to the mesh. Afterwards, the caller
    /// must carry out the actions of the mesh.
    pub(crate) fn turn(&mut self, registry: &Registry, now: Now) {
        if let Some(addresses) = self.names.as_ref().and_then(NameLookup::poll) {
            self.join_addresses = addresses;
            self.seek(now.mono);
        }
        // New streams displace unfinished handshakes, which must have had their turn before.
        if self.readable.round.is_empty() {
            self.accept(registry, now.mono);
        }
        for id in self.readable.take(|id| self.mesh.leads_to_server(id)) {
            self.move_bytes(id, now);
        }
        self.take_datagrams(now);
        if self.mesh.poll_timeout().is_some_and(|at| at <= now.mono) {
            self.mesh.tick(now);
        }
    }

    /// Replaces the addresses of the voters. Returns those of the other ones, if they have changed.
    pub(crate) fn set_voters(
        &mut self,
        voters: &[SocketAddr],
        now: Mono,
    ) -> Option<Vec<SocketAddr>> {
        let others = voters.iter().copied().filter(|address| *address != self.own);
        if others.clone().eq(self.voters.iter().copied()) {
            return None;
        }
        self.voters = others.collect();
        self.seek(now);
        Some(self.voters.clone())
    }

    /// The names and addresses at which this node looks for its cluster.
    pub(crate) fn sought(&self) -> Vec<String> {
        let mut all: Vec<String> = self.voters.iter().map(SocketAddr::to_string).collect();
        for node in &self.join {
            if !all.contains(node) && *node != self.own.to_string() {
                all.push(node.clone());
            }
        }
        all
    }

    fn seek(&mut self, now: Mono) {
        let others = self.join_addresses.iter().filter(|address| !self.voters.contains(address));
        self.mesh.set_join(self.voters.iter().chain(others).copied().collect(), now);
    }

    /// Sends a datagram. Drops it if the socket's buffer is full: datagrams can get lost on the
    /// network anyway.
    pub(crate) fn send(&self, to: SocketAddr, bytes: &[u8]) {
        let _ = self.datagrams.send_to(bytes, to);
    }

    /// When [`PeerSockets::turn`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        if self.has_datagrams || !self.readable.is_empty() {
            return Some(Mono(0));
        }
        [self.mesh.poll_timeout(), self.accept_again_at].into_iter().flatten().min()
    }

    fn take_datagrams(&mut self, now: Now) {
        // The additional byte reveals a datagram that is too long.
        let mut bytes = [0; DATAGRAM_MAX_BYTES + 1];
        for _ in 0..DATAGRAMS_PER_TURN {
            if !std::mem::take(&mut self.has_datagrams) {
                return;
            }
            match self.datagrams.recv_from(&mut bytes) {
                Ok((count, from)) => self.mesh.datagram(from, &mut bytes[..count], now),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // The error reports that a peer has refused an earlier datagram. More datagrams may
                // be waiting.
                Err(_) => {}
            }
            self.has_datagrams = true;
        }
    }

    fn accept(&mut self, registry: &Registry, now: Mono) {
        if self.accept_again_at.is_some_and(|at| at > now) {
            return;
        }
        self.accept_again_at = None;
        for _ in 0..ARRIVALS_PER_TURN {
            if !self.has_arrivals {
                return;
            }
            match self.listener.accept() {
                Ok((tcp, from)) => {
                    if let Some((random, ephemeral)) = fresh()
                        && let Some(id) = self.mesh.accepted(from, random, ephemeral, now)
                    {
                        self.add(id, tcp, true, registry);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.has_arrivals = false;
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(_) => {
                    self.accept_again_at = Some(now + ACCEPT_PAUSE);
                    return;
                }
            }
        }
        self.accept_again_at = Some(now);
    }

    pub(crate) fn connect(&mut self, id: LinkId, to: SocketAddr, registry: &Registry) {
        match TcpStream::connect(to) {
            Ok(tcp) => self.add(id, tcp, false, registry),
            Err(error) => self.not_connected(id, &error),
        }
    }

    fn not_connected(&mut self, id: LinkId, error: &io::Error) {
        self.streams.remove(&id);
        match error.kind() {
            io::ErrorKind::ConnectionRefused => self.mesh.connection_refused(id),
            _ => self.mesh.ended(id),
        }
    }

    fn add(&mut self, id: LinkId, mut tcp: TcpStream, is_connected: bool, registry: &Registry) {
        // Best effort: without these, heartbeats are late, or a dead peer is noticed late.
        let _ = tcp.set_nodelay(true);
        let _ = tcp::give_up_after(&tcp, STREAM_TIMEOUT);
        let token = Token(FIRST_STREAM + id.0 as usize);
        let interest = Interest::READABLE | Interest::WRITABLE;
        if registry.register(&mut tcp, token, interest).is_err() {
            return self.mesh.ended(id);
        }
        let is_unchecked = self.checks_owners;
        let stream = PeerStream { tcp, is_connected, is_writable: is_connected, is_unchecked };
        self.streams.insert(id, stream);
    }

    /// Reads and writes, at most one turn's worth.
    fn move_bytes(&mut self, id: LinkId, now: Now) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if !stream.is_connected {
            // An event may come before the connection is established.
            match (stream.tcp.take_error(), stream.tcp.peer_addr()) {
                (Ok(None), Ok(_)) => stream.is_connected = true,
                (Ok(None), Err(error)) if error.kind() == io::ErrorKind::NotConnected => return,
                (Ok(Some(error)) | Err(error), _) | (_, Err(error)) => {
                    return self.not_connected(id, &error);
                }
            }
            match fresh() {
                Some((random, key)) => self.mesh.connected(id, random, key, now.mono),
                None => return self.end(id),
            }
        }
        self.write(id);
        let mut taken = 0;
        while let Some(stream) = self.streams.get_mut(&id) {
            match stream.tcp.read(&mut self.buffer) {
                Ok(0) => return self.end(id),
                Ok(count) => {
                    if std::mem::take(&mut stream.is_unchecked) && !is_trusted(&stream.tcp) {
                        return self.end(id);
                    }
                    self.mesh.received(id, &self.buffer[..count], now);
                    taken += count;
                    if taken >= BYTES_PER_TURN {
                        self.readable.next.insert(id);
                        return;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(_) => return self.end(id),
            }
        }
    }

    /// Closes a stream. The mesh gets no further events for it.
    pub(crate) fn close(&mut self, id: LinkId) {
        self.streams.remove(&id);
    }

    /// Writes as much pending output of the stream as the socket accepts.
    pub(crate) fn write(&mut self, id: LinkId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        while stream.is_writable && !self.mesh.output(id).is_empty() {
            match stream.tcp.write(self.mesh.output(id)) {
                Ok(count) => self.mesh.sent(id, count),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    stream.is_writable = false;
                }
                Err(_) => return self.end(id),
            }
        }
    }

    fn end(&mut self, id: LinkId) {
        self.streams.remove(&id);
        self.mesh.ended(id);
    }
}

/// Whether root or the user of this agent has the other end of `tcp`.
fn is_trusted(tcp: &TcpStream) -> bool {
    let Some(uid) = tcp.peer_addr().ok().and_then(|from| owner(tcp, from)) else { return false };
    let is_trusted = LocalPeer::of(uid).is_admin;
    if !is_trusted {
        log::warn!(uid; "a node of another user is refused; give all nodes an encrypt-file");
    }
    is_trusted
}

impl Readable {
    fn is_empty(&self) -> bool {
        self.round.is_empty() && self.next.is_empty()
    }

    /// The streams to read in this turn, in order.
    fn take(&mut self, is_of_server: impl Fn(LinkId) -> bool) -> Vec<LinkId> {
        let of_servers = self.next.iter().copied().filter(|id| is_of_server(*id));
        let mut streams: Vec<LinkId> = of_servers.collect();
        for id in &streams {
            self.next.remove(id);
        }
        if self.round.is_empty() {
            self.round = std::mem::take(&mut self.next);
        }
        for _ in 0..STREAMS_PER_TURN {
            streams.extend(self.round.pop_first());
        }
        streams
    }
}

/// The public random bytes and the private key for a handshake.
fn fresh() -> Option<([u8; RANDOM_BYTES], Ephemeral)> {
    let mut bytes = [0; RANDOM_BYTES];
    random::fill(&mut bytes).ok()?;
    Some((bytes, Ephemeral::generate(&SystemRandom::new())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_read_first_in_each_turn_and_no_other_stream_starves() {
        let server = LinkId(1_000);
        let workers: Vec<LinkId> = (0..3 * STREAMS_PER_TURN as u64).map(LinkId).collect();
        let mut readable = Readable::default();
        for wanted in workers.chunks(STREAMS_PER_TURN).cycle().take(6) {
            readable.next.extend(workers.iter().chain([&server]));
            assert_eq!(readable.take(|id| id == server), [&[server], wanted].concat());
        }
    }
}
