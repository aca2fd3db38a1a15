//! The TCP and Unix sockets of the API, and the roles of their clients.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use mio::net::{TcpListener, TcpStream, UnixListener};

use bellwether_api::{
    Caller, CallerName, CallerOrigin, HostRule, Principal, Role, SocketRole, TokenCheck, TokenError,
};
use bellwether_base::time::{Mono, Now};
use bellwether_http::Request;
use bellwether_sys::{tcp, unix_socket, user};

use super::local_users::{LocalUser, LocalUsers};
use super::owner::{SocketOwner, owner_of_peer};
use super::socket::ClientSocket;
use super::tls::TlsSocket;
use crate::tls::Server;

/// How long a client may be unreachable before its connection is closed.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Who may call the API besides root and the user of the agent. The settings name each account as
/// an [`Account`](crate::agent::Account), which a lookup turns into a [`SocketUser`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Guests<A = SocketUser> {
    /// The role of everyone who reaches a TCP address.
    pub anonymous: Option<Role>,
    /// The roles of users and groups of this host at the Unix sockets.
    pub of_socket: Vec<(A, SocketRole)>,
}

impl<A> Default for Guests<A> {
    fn default() -> Self {
        Self { anonymous: None, of_socket: Vec::new() }
    }
}

/// A user or the members of a group, by number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketUser {
    /// The user.
    User(u32),
    /// The members of the group.
    Group(u32),
}

impl Guests {
    /// The client of a TCP connection from `address` that needs no token. `owner` is the user that
    /// owns its socket, if the kernel knows.
    fn network_caller(&self, address: IpAddr, owner: Option<u32>) -> Caller {
        let admin = owner.filter(|&uid| is_admin(uid)).map(|_| Role::Admin);
        let principal = match owner {
            Some(uid) => Principal::User { uid, name: None },
            None => Principal::Anonymous,
        };
        let who = CallerName { principal, address: Some(address) };
        Caller::new(admin.or(self.anonymous), who, CallerOrigin::Network)
    }

    /// The roles of the client of a Unix socket. `groups` returns its groups.
    fn roles_at_socket(&self, uid: u32, groups: impl FnOnce() -> Vec<u32>) -> Vec<SocketRole> {
        let has_group = |(user, _): &(SocketUser, SocketRole)| matches!(user, SocketUser::Group(_));
        let groups = if self.of_socket.iter().any(has_group) { groups() } else { Vec::new() };
        let mine = self.of_socket.iter().filter(|(user, _)| match user {
            SocketUser::User(user) => *user == uid && user::is_distinct(uid),
            SocketUser::Group(group) => groups.contains(group) && user::is_distinct(*group),
        });
        mine.map(|(_, role)| *role).collect()
    }
}

/// Who may call the API, and whose pages.
#[derive(Debug)]
pub(in crate::agent) struct ApiAccess {
    pub(in crate::agent) users: LocalUsers,
    pub(in crate::agent) guests: Guests,
    /// The tokens that clients over TCP must send; `None` if they need none.
    pub(in crate::agent) tokens: Option<TokenCheck>,
    pub(in crate::agent) hosts: HostRule,
    /// The certificate of the TCP addresses; `None` if they serve plain HTTP.
    pub(in crate::agent) tls: Option<Rc<dyn Server>>,
}

impl ApiAccess {
    /// Who sends `request`; `None` if that is known since the connection was accepted.
    pub(super) fn caller(
        &mut self,
        request: &Request,
        token_from: Option<IpAddr>,
        now: Now,
    ) -> Option<Caller> {
        Some(self.tokens.as_mut()?.caller(request, token_from?, now))
    }
}

/// A listening socket.
#[derive(Debug)]
pub(in crate::agent) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// A connection that was accepted.
#[derive(Debug)]
pub(in crate::agent) struct AcceptedSocket {
    pub(in crate::agent) socket: ClientSocket,
    pub(super) caller: Caller,
    /// A user of this host, until [`LocalUsers::identify`] has completed `caller`.
    pub(super) local: Option<LocalUser>,
    /// The address of a client that must send a token with each request.
    pub(super) token_from: Option<IpAddr>,
}

impl Listener {
    /// Accepts the next waiting connection.
    pub(in crate::agent) fn accept(
        &self,
        access: &ApiAccess,
        now: Mono,
    ) -> io::Result<AcceptedSocket> {
        let guests = &access.guests;
        match self {
            Self::Tcp(listener) => {
                let (stream, from) = listener.accept()?;
                let address = from.ip().to_canonical();
                // Without this option responses are only slower.
                let _ = stream.set_nodelay(true);
                // Without this one, a client that vanishes while it waits is never noticed.
                let _ = tcp::give_up_after(&stream, CLIENT_TIMEOUT);
                let needs_token = access.tokens.is_some();
                let uid = if needs_token { None } else { owner(&stream, from) };
                let local = uid.map(|uid| LocalUser::Tcp(uid, address));
                let caller = if needs_token {
                    let origin = CallerOrigin::WithoutToken(TokenError::Missing);
                    Caller::new(None, CallerName::anonymous(Some(address)), origin)
                } else {
                    guests.network_caller(address, uid)
                };
                let token_from = if needs_token { Some(address) } else { None };
                let socket = match access.tls.clone() {
                    Some(tls) => {
                        ClientSocket::Tls(Box::new(TlsSocket::new(stream, address, tls, now)))
                    }
                    None => ClientSocket::Tcp(stream),
                };
                Ok(AcceptedSocket { socket, caller, local, token_from })
            }
            Self::Unix(listener) => {
                let (stream, _) = listener.accept()?;
                let uid = unix_socket::peer_uid(&stream).ok();
                let groups = || unix_socket::peer_groups(&stream).unwrap_or_default();
                let local = uid.map(|uid| {
                    let roles = if is_admin(uid) {
                        vec![SocketRole::All(Role::Admin)]
                    } else {
                        guests.roles_at_socket(uid, groups)
                    };
                    LocalUser::Unix(uid, roles)
                });
                let caller =
                    Caller::new(None, CallerName::anonymous(None), CallerOrigin::UnixSocket);
                Ok(AcceptedSocket {
                    socket: ClientSocket::Unix(stream),
                    caller,
                    local,
                    token_from: None,
                })
            }
        }
    }
}

/// The user that owns the client's socket. `None` if the kernel does not know the owner.
fn owner(stream: &TcpStream, from: SocketAddr) -> Option<u32> {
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

/// Whether this is root or the user that the agent runs as.
fn is_admin(uid: u32) -> bool {
    (uid == 0 || uid == user::uid()) && user::is_distinct(uid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_of_the_socket_has_the_roles_of_its_user_and_its_groups() {
        let [read, write, run] = [Role::Read, Role::Write, Role::Run].map(SocketRole::All);
        let of_socket = vec![
            (SocketUser::User(1_000), read),
            (SocketUser::Group(7), write),
            (SocketUser::Group(8), run),
        ];
        let guests = Guests { of_socket, ..Guests::default() };
        for (uid, groups, roles) in [
            (1_000, vec![], vec![read]),
            (1_000, vec![8], vec![read, run]),
            (1_001, vec![8, 7], vec![write, run]),
            (1_001, vec![1_000], vec![]),
            (7, vec![], vec![]),
        ] {
            assert_eq!(guests.roles_at_socket(uid, || groups.clone()), roles, "{uid} {groups:?}");
        }
        let nobody = Guests { anonymous: Some(Role::Admin), ..Guests::default() };
        assert_eq!(nobody.roles_at_socket(1_000, || unreachable!("no group has a role")), []);
    }
}
