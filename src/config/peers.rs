//! Determines how a node communicates with other nodes. Refuses contradictory settings, and an
//! address that other hosts can reach if there is no key.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use bellwether_consensus::mesh::seal::{KeyPurpose, Keys};
use bellwether_settings::PEERS_PORT;

use super::given::{Findings, GivenSetting, SettingSource};
use super::listen::{all_addresses, is_loopback};
use super::value::{Address, EffectiveValues, Value};
use bellwether_agent::{KeyFiles, KeySource, NodeAddress, PeerSettings, Secret};

/// The settings that enable communication with other nodes, whatever their value is.
const ENABLING: [&str; 8] = [
    "bind-addr",
    "advertise-addr",
    "join",
    "retry-join",
    "encrypt",
    "encrypt-file",
    "server-key",
    "worker-key",
];

impl Findings {
    /// How the node communicates with other nodes; `None` if no setting enables that.
    pub(super) fn peers(&mut self, values: &EffectiveValues) -> Option<PeerSettings> {
        let expect = values.settings.bootstrap_expect;
        let enabling = enabling_setting(values)?;
        // A value that cannot be read must not also be reported as missing.
        let ours = ["bootstrap-expect", "server", "work", "insecure"].iter().chain(&ENABLING);
        if ours.into_iter().any(|name| values.broken.contains(name)) {
            return None;
        }
        let join = self.join(values);
        let server = values.settings.server.unwrap_or(expect > 1 || join.is_empty());
        let work = values.settings.work;
        let keys = self.keys(values, server);
        let (bind, advertise) = self.addresses(values, enabling, &join, keys.gossip.is_some());
        let peers = PeerSettings { bind, advertise, join, expect, server, work, keys };
        self.check_role(values.given("server").unwrap_or(enabling), &peers);
        Some(peers)
    }

    /// The addresses of nodes to join, without duplicates.
    fn join(&mut self, values: &EffectiveValues) -> Vec<NodeAddress> {
        let mut join = Vec::new();
        for (given, value) in values.all("join").chain(values.all("retry-join")) {
            let address = match value {
                Value::Address(Address::Exact(address)) if can_be_called(*address) => {
                    NodeAddress::Exact(*address)
                }
                Value::HostPort(name, port) => NodeAddress::Name(name.clone(), *port),
                _ => {
                    self.add_error(given, "is not the address of one node");
                    continue;
                }
            };
            if !join.contains(&address) {
                join.push(address);
            }
        }
        join
    }

    fn check_role(&mut self, given: &GivenSetting, peers: &PeerSettings) {
        let PeerSettings { expect, server, work, .. } = *peers;
        if !server && expect > 1 {
            self.add_error(given, "only servers create a cluster, as bootstrap-expect requires");
        } else if !server && peers.join.is_empty() {
            let line = [("join", "ADDRESS", "in addition, with the address of a server")];
            self.add_error(given, format!("a worker needs a cluster{}", given.remedies(&line)));
        } else if !server && !work {
            self.add_error(given, "a worker with work = false would do nothing");
        }
        if expect == 2 {
            self.warn(
                "bootstrap-expect: a cluster of two servers starts no jobs while one of them is \
                 down; add a third one, which may be a witness with work = false"
                    .into(),
            );
        }
    }

    fn keys(&mut self, values: &EffectiveValues, server: bool) -> KeyFiles {
        let path = |name| values.text(name).map(PathBuf::from);
        let file = path("encrypt-file");
        let mut gossip = file.map(KeySource::File);
        if let Some((given, text)) = values.given("encrypt").zip(values.text("encrypt")) {
            if gossip.is_some() {
                self.add_error(given, "is given beside encrypt-file; write the key into that file");
            }
            if let Err(error) = Keys::parse(&text, KeyPurpose::Gossip) {
                self.add_error(given, error.what);
            }
            if given.place == SettingSource::Flag {
                self.warn(format!(
                    "{given}: every user of this host can read the key in the list of processes; \
                     encrypt-file keeps it in a file"
                ));
            }
            gossip = Some(KeySource::Setting(Secret(text)));
        }
        for (name, for_server, other) in [
            ("server-key", true, "a worker has a worker-key; if this is a server, say server"),
            ("worker-key", false, "a server has a server-key"),
        ] {
            let Some(given) = values.given(name) else { continue };
            if for_server != server {
                self.add_error(given, other);
            } else if gossip.is_none() {
                let line = [("encrypt-file", "FILE", "in addition, with the key of all nodes")];
                let remedies = given.remedies(&line);
                self.add_error(
                    given,
                    format!("it does not protect the messages of all nodes{remedies}"),
                );
            }
        }
        KeyFiles { gossip, server: path("server-key"), worker: path("worker-key") }
    }

    /// The address on which the node listens, and the address that it advertises to other nodes
    /// instead.
    fn addresses(
        &mut self,
        values: &EffectiveValues,
        enabling: &GivenSetting,
        join: &[NodeAddress],
        has_key: bool,
    ) -> (SocketAddr, Option<SocketAddr>) {
        let address = |name| match values.all(name).next() {
            Some((given, Value::Address(address))) => Some((given, *address)),
            _ => None,
        };
        let advertise = address("advertise-addr").and_then(|(given, address)| match address {
            Address::Exact(exact) if !exact.ip().is_unspecified() => Some(exact),
            Address::Exact(_) | Address::Port(_) => {
                self.add_error(given, "must be one address at which others reach this node");
                None
            }
        });
        let (given, bind) = match address("bind-addr") {
            Some((given, Address::Exact(exact))) => (given, exact),
            Some((given, Address::Port(port))) => (given, (all_addresses(values), port).into()),
            None if values.given("advertise-addr").is_some() => {
                (enabling, (all_addresses(values), PEERS_PORT).into())
            }
            None => (enabling, (Ipv4Addr::LOCALHOST, PEERS_PORT).into()),
        };
        let advertised = advertise.unwrap_or(bind);
        let one =
            [("advertise-addr", "ADDRESS", "in addition, with the one that others can reach")];
        let own = [("bind-addr", "ADDRESS", "with an address of this host that others can reach")];
        // With nodes to join, the agent finds its address by the route to them.
        let has_address = values.given("advertise-addr").is_some() || !join.is_empty();
        if bind.ip().is_unspecified() && !has_address {
            let why = "means all addresses of this host, and others need to know one of them";
            self.add_error(given, format!("{bind} {why}{}", given.remedies(&one)));
        } else if let Some(far) = join.iter().find(|far| is_far(far) && is_loopback(advertised)) {
            let why =
                format!("{far} is not on loopback, and could not reach this node at {advertised}");
            self.add_error(enabling, format!("{why}{}", enabling.remedies(&own)));
        }
        let open = [bind, advertised].into_iter().find(|address| !is_loopback(*address));
        if let Some(open) = open
            && !has_key
        {
            if values.settings.insecure {
                self.warn(format!(
                    "insecure: anyone who reaches {open} can run any command on every node"
                ));
            } else {
                self.add_error(given, keyless(given, open));
            }
        }
        (bind, advertise)
    }
}

/// The first setting that enables communication with other nodes.
fn enabling_setting(values: &EffectiveValues) -> Option<&GivenSetting> {
    if let Some(given) = ENABLING.iter().find_map(|name| values.given(name)) {
        Some(given)
    } else if values.settings.bootstrap_expect > 1 {
        values.given("bootstrap-expect")
    } else if values.settings.server == Some(false) {
        values.given("server")
    } else if !values.settings.work {
        values.given("work")
    } else {
        None
    }
}

/// Whether another host may have this address.
fn is_far(node: &NodeAddress) -> bool {
    match node {
        NodeAddress::Exact(address) => !is_loopback(*address),
        NodeAddress::Name(..) => true,
    }
}

fn can_be_called(address: SocketAddr) -> bool {
    address.port() != 0 && !address.ip().is_unspecified()
}

/// The message that refuses an address. It suggests settings that would work.
fn keyless(given: &GivenSetting, open: SocketAddr) -> String {
    let local = format!("127.0.0.1:{}", open.port());
    let remedies = given.remedies(&[
        (
            "encrypt-file",
            "FILE",
            "in addition, with a key that bellwether keygen made, on each node",
        ),
        ("bind-addr", &local, "to meet nodes on this host only"),
        ("insecure", "true", "in addition, to let anyone who reaches it run commands"),
    ]);
    format!("{open} can be reached from other hosts, and without a key anyone can join{remedies}")
}
