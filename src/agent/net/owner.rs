//! Finds out which local user owns the other end of a TCP connection, sock_diag(7).
//!
//! Each query names exactly one socket, so its cost does not grow with the number of sockets. The
//! kernel's response is used only if it describes that socket and a process still has the socket
//! open: for a closed socket, the kernel may report user 0, and if the connection does not exist,
//! it may report a listener.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::io::{Errno, retry_on_intr};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

use bellwether_sys::file::wait_readable;

/// The owner of a socket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SocketOwner {
    /// This user owns the socket.
    Uid(u32),
    /// There is no such socket, or no process has it open.
    NotFound,
}

/// How long to wait for the kernel's response, which usually arrives immediately.
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// The user that owns the socket at `peer`. `local` and `peer` are the addresses of the accepted
/// connection, both on this machine. IPv4 addresses may be written as IPv6.
///
/// # Errors
/// When `peer` is on another machine, when the addresses belong to different families, or when the
/// kernel does not respond because `tcp_diag` is missing or filtered. The caller must then treat
/// the peer as an unknown user.
pub(super) fn owner_of_peer(local: SocketAddr, peer: SocketAddr) -> io::Result<SocketOwner> {
    let invalid = |message| io::Error::new(io::ErrorKind::InvalidInput, message);
    let local_ip = local.ip().to_canonical();
    let peer_ip = peer.ip().to_canonical();
    if !(peer_ip.is_loopback() || peer_ip == local_ip) {
        return Err(invalid("the peer is on another machine"));
    }
    if peer_ip.is_ipv4() != local_ip.is_ipv4() {
        return Err(invalid("the two addresses are of two families"));
    }
    let id = SocketId {
        // The query describes the peer's socket, so the peer's port is the source port.
        source_port: peer.port().to_be_bytes(),
        target_port: local.port().to_be_bytes(),
        source: words_of(peer_ip),
        target: words_of(local_ip),
        interface: 0,
        cookie: [u32::MAX; 2],
    };
    let family = if peer_ip.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let response = ask(&request(family.as_raw() as u8, &id))?;
    read_answer(&response, local, peer)
}

/// `inet_diag_sockid` of linux/inet_diag.h.
struct SocketId {
    source_port: [u8; 2],
    target_port: [u8; 2],
    source: [u8; 16],
    target: [u8; 16],
    interface: u32,
    cookie: [u32; 2],
}

/// `SOCK_DIAG_BY_FAMILY` of linux/sock_diag.h.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// Of linux/netlink.h.
const NLM_F_REQUEST: u16 = 1;
const NLMSG_ERROR: u16 = 2;
/// Of linux/in.h.
const IPPROTO_TCP: u8 = 6;
/// `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// `struct inet_diag_req_v2`.
const REQUEST_BYTES: usize = 56;
/// `struct inet_diag_msg`.
const MESSAGE_BYTES: usize = 72;
/// `TCP_LISTEN` of the kernel's states.
const LISTENING: u8 = 10;

/// The bytes of `nlmsghdr` and `inet_diag_req_v2`. The ports are in network byte order, all other
/// numbers in native byte order.
fn request(family: u8, id: &SocketId) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_BYTES + REQUEST_BYTES);
    out.extend(((HEADER_BYTES + REQUEST_BYTES) as u32).to_ne_bytes());
    out.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    out.extend(NLM_F_REQUEST.to_ne_bytes());
    out.extend([0; 8]); // Sequence number and sender: one question on a socket of its own.
    out.extend([family, IPPROTO_TCP, 0, 0]);
    out.extend(u32::MAX.to_ne_bytes()); // All states.
    out.extend(id.source_port);
    out.extend(id.target_port);
    out.extend(id.source);
    out.extend(id.target);
    out.extend(id.interface.to_ne_bytes());
    for word in id.cookie.iter() {
        out.extend(word.to_ne_bytes());
    }
    assert_eq!(out.len(), HEADER_BYTES + REQUEST_BYTES, "the kernel's struct is of fixed size");
    out
}

fn ask(request: &[u8]) -> io::Result<Vec<u8>> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let protocol = Some(netlink::SOCK_DIAG);
    let socket = net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, protocol)?;
    // A netlink socket without a destination address sends to the kernel.
    net::send(&socket, request, SendFlags::empty())?;
    if !wait_readable(socket.as_fd(), ANSWER_WAIT)? {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let mut response = vec![0u8; 4_096];
    let (count, _) = retry_on_intr(|| net::recv(&socket, &mut response, RecvFlags::empty()))?;
    response.truncate(count);
    Ok(response)
}

fn read_answer(response: &[u8], local: SocketAddr, peer: SocketAddr) -> io::Result<SocketOwner> {
    let short = || io::Error::new(io::ErrorKind::InvalidData, "the kernel's response is too short");
    let (header, body) = response.split_at_checked(HEADER_BYTES).ok_or_else(short)?;
    let kind = u16::from_ne_bytes([header[4], header[5]]);
    if kind == NLMSG_ERROR {
        let code = body.first_chunk::<4>().map(|bytes| i32::from_ne_bytes(*bytes));
        return match code.ok_or_else(short)? {
            code if code == -Errno::NOENT.raw_os_error() => Ok(SocketOwner::NotFound),
            code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
        };
    }
    if kind != SOCK_DIAG_BY_FAMILY {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the kernel's response is unexpected",
        ));
    }
    let message = body.first_chunk::<MESSAGE_BYTES>().ok_or_else(short)?;
    let number = |at: usize| {
        u32::from_ne_bytes([message[at], message[at + 1], message[at + 2], message[at + 3]])
    };
    let family = message[0];
    let state = message[1];
    let port = |at: usize| u16::from_be_bytes([message[at], message[at + 1]]);
    let source = SocketAddr::new(address_in(family, &message[8..24]), port(4));
    let target = SocketAddr::new(address_in(family, &message[24..40]), port(6));
    let uid = number(64);
    let inode = number(68);
    let same = same_address(source, peer) && same_address(target, local);
    if same && state != LISTENING && inode != 0 {
        Ok(SocketOwner::Uid(uid))
    } else {
        Ok(SocketOwner::NotFound)
    }
}

fn same_address(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() == other.port() && one.ip().to_canonical() == other.ip().to_canonical()
}

fn words_of(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V6(ip) => ip.octets(),
        IpAddr::V4(ip) => {
            let mut words = [0; 16];
            words[..4].copy_from_slice(&ip.octets());
            words
        }
    }
}

fn address_in(family: u8, words: &[u8]) -> IpAddr {
    let mut all = [0; 16];
    all.copy_from_slice(words);
    if u16::from(family) == AddressFamily::INET.as_raw() {
        IpAddr::from([all[0], all[1], all[2], all[3]])
    } else {
        IpAddr::from(all)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    fn check(listen: &str, connect: &str) -> (TcpListener, TcpStream, TcpStream) {
        let listener = TcpListener::bind(listen).unwrap();
        let port = listener.local_addr().unwrap().port();
        let client = TcpStream::connect((connect, port)).unwrap();
        let (server, peer) = listener.accept().unwrap();
        let owner = owner_of_peer(server.local_addr().unwrap(), peer).unwrap();
        assert_eq!(owner, SocketOwner::Uid(bellwether_sys::user::uid()), "{listen} {connect}");
        (listener, client, server)
    }

    #[test]
    fn the_owner_of_a_connected_peer_is_found_in_both_families() {
        check("127.0.0.1:0", "127.0.0.1");
        check("[::1]:0", "::1");
        check("[::]:0", "127.0.0.1");
        check("[::]:0", "::1");
    }

    #[test]
    fn a_peer_that_has_closed_belongs_to_nobody() {
        // The kernel would say user 0 for what lingers after a close.
        let (_listener, client, server) = check("127.0.0.1:0", "127.0.0.1");
        let local = server.local_addr().unwrap();
        let peer = server.peer_addr().unwrap();
        drop(client);
        // A process that another test has forked keeps the socket open until it executes.
        server.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        assert_eq!(server.peek(&mut [0]).unwrap(), 0);
        assert_eq!(owner_of_peer(local, peer).unwrap(), SocketOwner::NotFound);
        drop(server);
        assert_eq!(owner_of_peer(local, peer).unwrap(), SocketOwner::NotFound);
    }

    #[test]
    fn a_listener_is_not_taken_for_a_peer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let elsewhere = SocketAddr::new(address.ip(), 1);
        assert_eq!(owner_of_peer(elsewhere, address).unwrap(), SocketOwner::NotFound);
    }

    #[test]
    fn addresses_that_cannot_be_local_are_refused() {
        for (local, peer) in [("127.0.0.1:80", "192.0.2.1:9"), ("127.0.0.1:80", "[::1]:9")] {
            let response = owner_of_peer(local.parse().unwrap(), peer.parse().unwrap());
            assert_eq!(response.unwrap_err().kind(), io::ErrorKind::InvalidInput, "{peer}");
        }
    }

    #[test]
    fn answers_that_are_cut_or_of_another_kind_are_errors() {
        let address: SocketAddr = "127.0.0.1:80".parse().unwrap();
        let whole = request(
            2,
            &SocketId {
                source_port: [0; 2],
                target_port: [0; 2],
                source: [0; 16],
                target: [0; 16],
                interface: 0,
                cookie: [0; 2],
            },
        );
        for length in 0..whole.len() {
            assert!(read_answer(&whole[..length], address, address).is_err(), "{length}");
        }
        assert!(read_answer(&[0; 200], address, address).is_err());
    }
}
