//! What agents need to form a cluster on this host: addresses that no other test uses, and a key.

use super::{Agent, Builder, DEADLINE, isolated, program, wait_until};
use bellwether::rng::Rng;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::net::{TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::sync::Mutex;

/// A socket for each subnet that this process has taken. Agents outlive their `Net`, so these stay.
static TAKEN: Mutex<Vec<UnixDatagram>> = Mutex::new(Vec::new());

/// The addresses of the nodes of one cluster.
pub(crate) struct Net {
    drawn: [u8; 2],
}

impl Net {
    /// Draws a subnet that no other test has taken, in this process or in another.
    pub(crate) fn draw() -> Self {
        let mut rng = Rng::new(std::process::id().into());
        loop {
            let [a, b, ..] = rng.next_u64().to_le_bytes();
            let name = format!("bellwether-test-net-{a}.{b}");
            let address = SocketAddr::from_abstract_name(name).expect("the name is short");
            match UnixDatagram::bind_addr(&address) {
                Ok(socket) => {
                    TAKEN.lock().expect("no holder panics").push(socket);
                    return Self { drawn: [a, b] };
                }
                Err(error) => assert_eq!(error.kind(), ErrorKind::AddrInUse, "{error}"),
            }
        }
    }

    /// Starts servers that found a cluster, and waits until they are ready. Their key is the new
    /// file `key` in `home`.
    pub(crate) fn found(
        &self,
        count: usize,
        home: &Path,
        adapt: impl Fn(Builder) -> Builder,
    ) -> Vec<Agent> {
        let key = home.join("key");
        make_key(&program(), &key);
        let server = || adapt(Agent::builder().flag("--bootstrap-expect", &count.to_string()));
        let launch = |number| self.node(server(), number, &key).launch();
        let mut agents: Vec<Agent> = (1..=count).map(launch).collect();
        agents.iter_mut().for_each(Agent::wait_until_ready_again);
        agents
    }

    /// The address of the node with this number, from 1.
    pub(crate) fn address(&self, number: usize) -> String {
        let [a, b] = self.drawn;
        format!("127.{a}.{b}.{number}:8946")
    }

    /// `agent` as the node with this number, from 1. It joins the first two nodes.
    pub(crate) fn node(&self, agent: Builder, number: usize, key: &Path) -> Builder {
        self.node_without_key(agent, number).flag("--encrypt-file", &key.display().to_string())
    }

    /// The same in a cluster that has no key.
    pub(crate) fn node_without_key(&self, agent: Builder, number: usize) -> Builder {
        let address = |number| self.address(number);
        agent
            .flag("--node-name", &format!("n{number}"))
            .flag("--bind-addr", &address(number))
            .flag("--join", &format!("{},{}", address(1), address(2)))
    }
}

/// Waits until exactly one of the `servers` leads, and returns its place.
pub(crate) fn leader_of(servers: &[Agent]) -> usize {
    let leads = |at: &usize| {
        let reply = servers[*at].unix().try_request("GET", "/v1/isleader", &[], None);
        reply.is_ok_and(|reply| reply.status == 200)
    };
    wait_until(DEADLINE, "one server leads", || {
        let leaders: Vec<usize> = (0..servers.len()).filter(leads).collect();
        if let [leader] = leaders[..] { Some(leader) } else { None }
    })
}

/// Lets `program` make a key, and writes it to the new file `path`.
pub(crate) fn make_key(program: &Path, path: &Path) {
    let made = isolated(program).arg("keygen").output().expect("the program runs");
    assert!(made.status.success(), "{made:?}");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(&made.stdout)).expect("a key can be written");
}

/// An address on which nothing listens, also for a server that cannot choose a port and tell it.
pub(crate) fn free_address() -> std::net::SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    // The side that closes first stays in TIME_WAIT, so no other test gets its port for a minute.
    let client = TcpStream::connect(address).expect("it listens");
    drop(listener.accept().expect("a client is waiting"));
    drop(client);
    drop(listener);
    // A child of another test has a copy of the listener until it executes its program.
    wait_until(DEADLINE, "the port is closed", || TcpStream::connect(address).err());
    address
}
