//! Many workers that connect to one server at the same moment, as after its restart.

use super::{DEADLINE, program, raise_descriptors};
use bellwether::cluster::wire::FrameHeader;
use bellwether::ident::{Boot, ClusterId, Epoch, Index, Lineage, NodeId, StoreId};
use bellwether::mesh::seal::{
    Ephemeral, Handshake, KeyPurpose, Keyring, Keys, NodeIdentity, Proof, SealedSession,
};
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use ring::rand::SystemRandom;
use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// After this time, a worker that was not accepted tries again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The type of the frame that begins a connection for orders and results.
const TALK: u8 = 48;

/// A server that has both keys in `home`, as the only node of its cluster.
pub(crate) fn server(builder: super::Builder, address: &str, home: &Path) -> super::Agent {
    let mut builder = builder.flag("--bind-addr", address);
    for name in ["encrypt-file", "server-key"] {
        super::make_key(&program(), &home.join(name));
        builder = builder.flag(&format!("--{name}"), &home.join(name).to_string_lossy());
    }
    builder.start()
}

/// The gossip key of that server.
pub(crate) fn keyring(home: &Path) -> Keyring {
    let text = fs::read_to_string(home.join("encrypt-file")).expect("the key");
    Keyring { gossip: Keys::parse(&text, KeyPurpose::Gossip).ok(), ..Keyring::default() }
}

pub(crate) fn identity(number: u32) -> NodeIdentity {
    NodeIdentity {
        node: NodeId::new(number).expect("it is not 0"),
        store: StoreId(number.into()),
        found: Lineage::default(),
        boot: Boot(1),
        cluster: ClusterId(0),
    }
}

/// How a crowd has fared until all of it was connected, or until [`DEADLINE`].
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) connected: usize,
    pub(crate) attempts: usize,
    pub(crate) took: Duration,
}

/// One attempt of a worker. It has only the gossip key, so the server answers its first frame with
/// a refusal. That answer shows that the server has completed the handshake.
struct Attempt {
    tcp: TcpStream,
    began: Instant,
    handshake: Handshake,
    session: Option<SealedSession>,
    unsent: Vec<u8>,
    /// The network holds the unsent bytes back until then.
    arrives: Instant,
}

enum Progress {
    Waits,
    /// The last message is on its way.
    Sends(Instant),
    Connected,
    Failed,
}

impl Attempt {
    fn begin(me: NodeIdentity, server: SocketAddr, ring: &Keyring) -> Self {
        let mut unsent = Vec::new();
        let key = Ephemeral::generate(&SystemRandom::new()).expect("random bytes");
        let proof = Proof::Gossip;
        let begun = Handshake::initiate(me, None, proof, ring, [1; 32], key, &mut unsent);
        let handshake = begun.expect("there is a key");
        let tcp = TcpStream::connect(server).expect("a socket");
        let began = Instant::now();
        Self { tcp, began, handshake, session: None, unsent, arrives: began }
    }

    fn advance(&mut self, me: NodeIdentity, ring: &Keyring, round_trip: Duration) -> Progress {
        if !self.unsent.is_empty() && self.arrives <= Instant::now() {
            match self.tcp.write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waits,
                Err(_) => return Progress::Failed,
            }
        }
        let mut buffer = [0; 1_024];
        let mut input = match self.tcp.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Progress::Waits,
            Ok(0) | Err(_) => return Progress::Failed,
            Ok(count) => &buffer[..count],
        };
        if let Some(session) = &mut self.session {
            let frame = session.open(&mut input).expect("the server has sealed it");
            return if frame.is_some() { Progress::Connected } else { Progress::Waits };
        }
        self.session = self.handshake.take(ring, &mut input, &mut self.unsent).expect("a reply");
        let Some(session) = &mut self.session else { return Progress::Waits };
        let header = FrameHeader { kind: TALK, from: me.node, epoch: Epoch(0), config: Index(0) };
        let frame = header.frame(|_| {}).expect("it is short");
        session.seal(&frame, &mut self.unsent).expect("it is short");
        self.arrives = Instant::now() + round_trip;
        Progress::Sends(self.arrives)
    }
}

/// Lets `count` workers connect to `server`, from which they are a `round_trip` away.
pub(crate) fn connect(
    count: usize,
    server: SocketAddr,
    ring: &Keyring,
    round_trip: Duration,
) -> Outcome {
    assert!(raise_descriptors() > 4 * count + 64, "the limit on open files is too low");
    let mut poll = Poll::new().expect("a queue");
    let mut events = Events::with_capacity(count);
    let began = Instant::now();
    let mut timers: BTreeSet<(Instant, usize)> = (0..count).map(|at| (began, at)).collect();
    let mut open: Vec<Option<Attempt>> = (0..count).map(|_| None).collect();
    let mut connected = Vec::new();
    let mut retries: BTreeSet<usize> = (0..count).collect();
    let mut attempts = 0;
    while connected.len() < count && began.elapsed() < DEADLINE {
        let next = timers.first().map_or(began + DEADLINE, |(at, _)| *at);
        let wait = next.saturating_duration_since(Instant::now());
        let _interrupted = poll.poll(&mut events, Some(wait));
        let mut due: Vec<usize> = events.iter().map(|event| event.token().0).collect();
        while let Some(&(_, at)) = timers.first().filter(|(at, _)| *at <= Instant::now()) {
            timers.pop_first();
            if retries.remove(&at) {
                let mut attempt = Attempt::begin(identity(at as u32 + 1), server, ring);
                let interest = Interest::READABLE | Interest::WRITABLE;
                poll.registry().register(&mut attempt.tcp, Token(at), interest).expect("room");
                open[at] = Some(attempt);
                attempts += 1;
            }
            due.push(at);
        }
        for at in due {
            let Some(attempt) = &mut open[at] else { continue };
            match attempt.advance(identity(at as u32 + 1), ring, round_trip) {
                Progress::Waits => {}
                Progress::Sends(arrives) => drop(timers.insert((arrives, at))),
                Progress::Connected => {
                    poll.registry().deregister(&mut attempt.tcp).expect("it is registered");
                    connected.push(open[at].take());
                }
                Progress::Failed => {
                    timers.remove(&(attempt.arrives, at));
                    timers.insert((attempt.began + RETRY_AFTER, at));
                    retries.insert(at);
                    open[at] = None;
                }
            }
        }
    }
    Outcome { connected: connected.len(), attempts, took: began.elapsed() }
}
