//! Finds the address of a node that binds all addresses, by its route to the nodes that it joins.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::fd::AsFd;
use std::time::Duration;

use log::{info, warn};

use bellwether_sys::signal::{Signal, SignalPipe};
use bellwether_sys::{clock, file};

use super::dns::NodeAddress;
use crate::PeerSettings;

/// How long the start waits for a route. The names of containers resolve some time after they
/// start.
const ROUTE_WAIT: Duration = Duration::from_mins(1);
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// Gives `peers` an address to advertise, unless they have one.
///
/// # Errors
/// If there is no route in time, or the agent is stopped first.
pub(crate) fn choose_address(peers: &mut PeerSettings, signals: &SignalPipe) -> Result<(), String> {
    if !peers.address().ip().is_unspecified() {
        return Ok(());
    }
    let deadline = clock::now().mono + ROUTE_WAIT;
    let bind = peers.bind.ip();
    let mut has_warned = false;
    loop {
        if let Some(address) = own_address(&peers.join, |node| sources(bind, node)) {
            info!(address:%; "this node advertises the address of its route to join");
            peers.advertise = Some(SocketAddr::new(address, 0));
            return Ok(());
        }
        if !has_warned {
            warn!("waiting for a route to a node in join, to find the address of this node");
            has_warned = true;
        }
        let is_stopped = matches!(
            signals.next(),
            Ok(Some(Signal::Terminate | Signal::Interrupt | Signal::Power))
        );
        if is_stopped || clock::now().mono >= deadline {
            return Err("no node in join has an address with a route, so this node cannot tell \
                        its own; correct join, or set advertise-addr"
                .into());
        }
        file::wait_readable(signals.as_fd(), RETRY_AFTER)
            .map_err(|error| format!("cannot wait for signals: {error}"))?;
    }
}

/// The first source address of a route to `join`. The own name of a host may resolve to loopback,
/// so such an address counts only if `join` has nothing else.
fn own_address(
    join: &[NodeAddress],
    sources: impl Fn(&NodeAddress) -> Vec<IpAddr>,
) -> Option<IpAddr> {
    let is_local =
        join.iter().all(|node| matches!(node, NodeAddress::Exact(it) if it.ip().is_loopback()));
    join.iter().flat_map(sources).find(|source| is_local || !source.is_loopback())
}

/// The addresses from which a socket that is bound to `bind` would send to `node`.
fn sources(bind: IpAddr, node: &NodeAddress) -> Vec<IpAddr> {
    let mut sources = Vec::new();
    for target in node.to_string().to_socket_addrs().into_iter().flatten() {
        // Connecting a UDP socket sends nothing.
        if let Ok(socket) = UdpSocket::bind((bind, 0))
            && socket.connect(target).is_ok()
            && let Ok(source) = socket.local_addr()
        {
            sources.push(source.ip().to_canonical());
        }
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_advertises_loopback_only_to_nodes_on_loopback() {
        let routes = |node: &NodeAddress| match node.to_string().as_str() {
            "myself:1" | "127.0.0.2:1" => vec![[127, 0, 0, 1].into()],
            "other:1" | "192.0.2.1:1" => vec![[192, 0, 2, 7].into()],
            _ => Vec::new(),
        };
        let node = |host: &str| match host.parse() {
            Ok(ip) => NodeAddress::Exact(SocketAddr::new(ip, 1)),
            Err(_) => NodeAddress::Name(host.into(), 1),
        };
        for (join, wanted) in [
            ("192.0.2.1", Some("192.0.2.7")),
            ("unknown myself other", Some("192.0.2.7")),
            ("127.0.0.2 192.0.2.1", Some("192.0.2.7")),
            ("127.0.0.2", Some("127.0.0.1")),
            ("myself unknown", None),
        ] {
            let nodes: Vec<NodeAddress> = join.split(' ').map(node).collect();
            let found = own_address(&nodes, routes).map(|ip| ip.to_string());
            assert_eq!(found.as_deref(), wanted, "{join}");
        }
    }

    #[test]
    fn the_kernel_names_the_source_of_a_route() {
        let node = NodeAddress::Exact(([127, 0, 0, 2], 1).into());
        assert_eq!(sources([0, 0, 0, 0].into(), &node), [IpAddr::from([127, 0, 0, 1])]);
    }
}
