//! The TCP and Unix sockets of the API, and what the kernel says of their clients.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use mio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use bellwether_base::time::Mono;
use bellwether_sys::{tcp, unix_socket};

use super::access::{ApiAccess, LocalPeer, Peer};
use super::login::login_of;
use super::owner::{SocketOwner, owner_of_peer};
use super::socket::ClientSocket;
use super::tls::TlsSocket;

/// How many connections may wait at each listener until they are accepted.
pub(crate) const WAITING_MAX: i32 = 4_096;
/// How long a client may be unreachable before its connection is closed.
const CLIENT_TIMEOUT: Duration = Duration::from_mins(1);

/// A listening socket.
#[derive(Debug)]
pub(crate) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// A connection that was accepted.
#[derive(Debug)]
pub(crate) struct AcceptedSocket {
    pub(crate) socket: ClientSocket,
    pub(super) peer: Peer,
}

impl Listener {
    /// Accepts the next waiting connection.
    pub(crate) fn accept(&self, access: &ApiAccess, now: Mono) -> io::Result<AcceptedSocket> {
        match self {
            Self::Tcp(listener) => {
                let (stream, from) = listener.accept()?;
                let address = from.ip().to_canonical();
                // Without this option responses are only slower.
                let _ = stream.set_nodelay(true);
                // Without this one, a client that vanishes while it waits is never noticed.
                let _ = tcp::give_up_after(&stream, CLIENT_TIMEOUT);
                let peer = match access.tokens {
                    Some(_) => Peer::NeedsToken(address),
                    None => Peer::Network(address, owner(&stream, from).map(LocalPeer::of)),
                };
                let socket = match access.tls.clone() {
                    Some(tls) => {
                        ClientSocket::Tls(Box::new(TlsSocket::new(stream, address, tls, now)))
                    }
                    None => ClientSocket::Tcp(stream),
                };
                Ok(AcceptedSocket { socket, peer })
            }
            Self::Unix(listener) => {
                let (stream, _) = listener.accept()?;
                let peer = Peer::Socket(local_peer(&stream));
                Ok(AcceptedSocket { socket: ClientSocket::Unix(stream), peer })
            }
        }
    }
}

fn local_peer(stream: &UnixStream) -> Option<LocalPeer> {
    let mut local = LocalPeer::of(unix_socket::peer_uid(stream).ok()?);
    local.login = login_of(stream, local.uid);
    if !local.is_admin {
        local.groups = unix_socket::peer_groups(stream).unwrap_or_default();
        local.groups.shrink_to_fit();
    }
    Some(local)
}

/// The user that owns the client's socket. `None` if the kernel does not know the owner.
pub(super) fn owner(stream: &TcpStream, from: SocketAddr) -> Option<u32> {
    match owner_of_peer(stream.local_addr().ok()?, from) {
        Ok(SocketOwner::Uid(uid)) => Some(uid),
        Ok(SocketOwner::NotFound) => None,
        Err(error) => {
            // Other errors mean that the client is on another machine.
            if error.raw_os_error().is_some() {
                log::warn!(
                    why:% = error;
                    "cannot identify the connecting user, who is treated as \
                     anonymous; a service needs AF_NETLINK in RestrictAddressFamilies for this"
                );
            }
            None
        }
    }
}
