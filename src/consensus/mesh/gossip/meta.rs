//! The description that a node gives of itself. Unlike updates, descriptions are sent only on
//! request.

use super::update::short_boot;
use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields};
use bellwether_base::ident::{Boot, ClusterId, NodeId, StoreId, check_name};
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Maximum number of bytes of a [`Description`] on the wire.
pub(crate) const DESCRIPTION_MAX_BYTES: usize = 512;

/// The description that a node gives of itself. The data is only a hint: the tags that decide where
/// jobs run come from the registry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Meta {
    /// Where it listens for datagrams and streams. The scope of an IPv6 address is not sent.
    pub address: SocketAddr,
    /// Its name, which [`check_name`] accepts.
    pub name: String,
    /// Its data directory.
    pub store: StoreId,
    /// Its cluster; 0 before it has joined one.
    pub cluster: ClusterId,
    /// Whether it is, or wants to be, a server.
    pub server: bool,
    /// How many servers found a new cluster together (`bootstrap-expect`); 0 for none.
    pub expect: u8,
    /// Its tags.
    pub tags: Vec<(String, String)>,
}

/// The [`Meta`] of a node in one of its starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Description {
    /// The node.
    pub node: NodeId,
    /// The start of the node.
    pub boot: Boot,
    /// Always 1: a node does not change its description while it runs.
    pub version: u16,
    /// The description.
    pub meta: Meta,
}

fields!(Meta { address: socket_address, name, store, cluster, server, expect, tags });
fields!(Description { node, boot: short_boot, version, meta });

impl Description {
    /// Whether other nodes accept this description.
    ///
    /// # Errors
    /// When the description is longer than [`DESCRIPTION_MAX_BYTES`], the name is not allowed, the
    /// version is 0, or the address is not the address of a single node.
    pub(super) fn check(&self) -> Decoded<()> {
        let Meta { address, name, .. } = &self.meta;
        let ip = address.ip();
        let is_of_many = ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST);
        let wrong = if self.version == 0 {
            "version"
        } else if is_of_many || ip.is_unspecified() || address.port() == 0 {
            "address"
        } else if check_name(name).is_err() {
            "name"
        } else if self.to_bytes().len() > DESCRIPTION_MAX_BYTES {
            "length"
        } else {
            return Ok(());
        };
        Err(DecodeError::Invalid(wrong))
    }
}

/// The version of IP, the address, and the port.
mod socket_address {
    use super::{DecodeError, Decoded, Decoder, Encoder, IpAddr, SocketAddr};

    pub(super) fn encode(address: &SocketAddr, out: &mut Encoder) {
        match address.ip() {
            IpAddr::V4(ip) => out.u8(4).raw(&ip.octets()),
            IpAddr::V6(ip) => out.u8(6).raw(&ip.octets()),
        };
        out.u16(address.port());
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<SocketAddr> {
        let ip = match input.u8()? {
            4 => IpAddr::from(input.array::<4>()?),
            6 => IpAddr::from(input.array::<16>()?),
            _ => return Err(DecodeError::Invalid("address")),
        };
        Ok(SocketAddr::new(ip, input.u16()?))
    }
}
