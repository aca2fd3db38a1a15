//! Looks up the names of the nodes to join, again and again, because addresses change.
//!
//! This may wait for a name service, so a thread of its own does it.

use std::fmt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use log::{info, warn};
use mio::Waker;

/// How often each name is looked up.
const LOOKUP_EVERY: Duration = Duration::from_secs(15);
/// Stack size of the thread, in bytes. Some name services of the system need much of it.
pub(crate) const STACK_BYTES: usize = 512 * 1024;

/// A node to join, as the settings name it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeAddress {
    /// An address.
    Exact(SocketAddr),
    /// The name of a host, and a port.
    Name(String, u16),
}

impl fmt::Display for NodeAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(address) => address.fmt(f),
            Self::Name(name, port) => write!(f, "{name}:{port}"),
        }
    }
}

/// A node to join, and what is known about its address.
#[derive(Debug)]
struct NodeToJoin {
    node: NodeAddress,
    /// The addresses at the last successful lookup of its name.
    addresses: Vec<SocketAddr>,
    has_failed: bool,
}

impl NodeToJoin {
    fn new(node: &NodeAddress) -> Self {
        let addresses = match node {
            NodeAddress::Exact(address) => vec![*address],
            NodeAddress::Name(..) => Vec::new(),
        };
        Self { node: node.clone(), addresses, has_failed: false }
    }

    /// Asks `service` for the addresses of the name, and logs when it begins or ceases to fail.
    fn look_up(&mut self, service: &dyn Fn(&str, u16) -> io::Result<Vec<SocketAddr>>) {
        let NodeAddress::Name(name, port) = &self.node else { return };
        let found = service(name, *port).and_then(|found| {
            if found.is_empty() { Err(io::Error::other("it has no address")) } else { Ok(found) }
        });
        match found {
            Ok(found) => {
                if self.has_failed {
                    info!(name; "the name of a node to join is found again");
                }
                self.addresses = found;
                self.has_failed = false;
            }
            Err(error) => {
                if !self.has_failed {
                    warn!(name, why:% = error; "the name of a node to join is not found");
                }
                self.has_failed = true;
            }
        }
    }
}

/// The addresses of all nodes, without duplicates.
fn addresses(nodes: &[NodeToJoin]) -> Vec<SocketAddr> {
    let mut all = Vec::new();
    for address in nodes.iter().flat_map(|node| &node.addresses) {
        if !all.contains(address) {
            all.push(*address);
        }
    }
    all
}

/// Looks up the names of nodes in a thread until it is dropped.
#[derive(Debug)]
pub(crate) struct NameLookup {
    found: Receiver<Vec<SocketAddr>>,
    /// Ends the thread when it is dropped.
    _stop: Sender<()>,
}

impl NameLookup {
    /// Starts the lookup, which wakes `waker` when the addresses of `nodes` have changed. Returns
    /// `None` if none of them is given by name.
    ///
    /// # Errors
    /// When the thread can't be started.
    pub(crate) fn start(nodes: &[NodeAddress], waker: Arc<Waker>) -> io::Result<Option<Self>> {
        if nodes.iter().all(|node| matches!(node, NodeAddress::Exact(_))) {
            return Ok(None);
        }
        let nodes: Vec<NodeToJoin> = nodes.iter().map(NodeToJoin::new).collect();
        let (sender, found) = bounded(1);
        let (stop, stopped) = bounded::<()>(0);
        let run = move || look_up_until_stopped(nodes, &sender, &stopped, &waker);
        thread::Builder::new().name("names".into()).stack_size(STACK_BYTES).spawn(run)?;
        Ok(Some(Self { found, _stop: stop }))
    }

    /// The addresses of all nodes, if they have changed.
    pub(crate) fn poll(&self) -> Option<Vec<SocketAddr>> {
        self.found.try_recv().ok()
    }
}

/// The addresses that are known without a lookup.
pub(crate) fn exact(nodes: &[NodeAddress]) -> Vec<SocketAddr> {
    addresses(&nodes.iter().map(NodeToJoin::new).collect::<Vec<_>>())
}

/// Sends the addresses of `nodes` whenever they have changed.
fn look_up_until_stopped(
    mut nodes: Vec<NodeToJoin>,
    sender: &Sender<Vec<SocketAddr>>,
    stopped: &Receiver<()>,
    waker: &Waker,
) {
    let service = |name: &str, port| Ok((name, port).to_socket_addrs()?.collect());
    let mut known = addresses(&nodes);
    loop {
        for node in &mut nodes {
            node.look_up(&service);
        }
        let found = addresses(&nodes);
        if found != known {
            known.clone_from(&found);
            if sender.send(found).is_err() || waker.wake().is_err() {
                return;
            }
        }
        if stopped.recv_timeout(LOOKUP_EVERY) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_follow_the_names_and_survive_a_failing_service() {
        let exact = NodeAddress::Exact("192.0.2.1:8946".parse().unwrap());
        let name = NodeAddress::Name("db.example".into(), 8946);
        let mut nodes: Vec<NodeToJoin> = [exact, name].iter().map(NodeToJoin::new).collect();
        let failing: Option<&[&str]> = None;
        for (resolved, expected) in [
            (failing, &["192.0.2.1:8946"][..]),
            (Some(&["192.0.2.2:8946", "192.0.2.1:8946"]), &["192.0.2.1:8946", "192.0.2.2:8946"]),
            (failing, &["192.0.2.1:8946", "192.0.2.2:8946"]),
            (Some(&["192.0.2.3:8946"]), &["192.0.2.1:8946", "192.0.2.3:8946"]),
            (Some(&[]), &["192.0.2.1:8946", "192.0.2.3:8946"]),
        ] {
            let service = |name: &str, port: u16| {
                assert_eq!((name, port), ("db.example", 8946));
                let found = resolved.ok_or(io::ErrorKind::NotFound)?;
                Ok(found.iter().map(|address| address.parse().unwrap()).collect())
            };
            nodes.iter_mut().for_each(|node| node.look_up(&service));
            let found: Vec<String> = addresses(&nodes).iter().map(ToString::to_string).collect();
            assert_eq!(found, expected, "{resolved:?}");
        }
    }
}
