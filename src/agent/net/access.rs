//! Who the client of a connection is, and what it may do at this moment.
//!
//! A connection keeps only what its client has proved: a [`Peer`], and the [`Credentials`] of its
//! request. [`ApiAccess::caller`] turns these into rights, whenever they matter.

use std::net::IpAddr;
use std::rc::Rc;

use bellwether_api::{
    self as api, Caller, CallerOrigin, CheckedToken, HostRule, ProxyRole, Role, SignOnError,
    SocketRole, TokenCheck, TokenError,
};
use bellwether_base::time::{Mono, Now};
use bellwether_http::Request;
use bellwether_scheduler::audit::Actor;
use bellwether_sys::user;

use super::local_users::LocalUsers;
use super::user_ids::is_distinct;
use bellwether_tls::Server;

/// Who may call the API besides root and the user of the agent. The settings name each account as
/// an [`Account`](crate::Account), which a lookup turns into a [`SocketUser`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Guests<A = SocketUser> {
    /// The role of everyone who reaches a TCP address.
    pub anonymous: Option<Role>,
    /// The roles of users and groups of this host at the Unix sockets.
    pub of_socket: Vec<(A, SocketRole)>,
    /// The roles of the people whom the sign-on proxy names.
    pub of_proxy: Vec<ProxyRole>,
}

impl<A> Default for Guests<A> {
    fn default() -> Self {
        Self { anonymous: None, of_socket: Vec::new(), of_proxy: Vec::new() }
    }
}

/// A user or the members of a group, by number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketUser {
    /// The user.
    User(u32),
    /// The processes that have the group.
    Group(u32),
    /// The same, but the account database must also list a person as a member: a process keeps its
    /// groups for as long as it runs. Services get groups from their units.
    Members(u32),
}

/// Who may call the API, and whose pages.
#[derive(Debug)]
pub(crate) struct ApiAccess {
    pub(crate) users: LocalUsers,
    pub(crate) guests: Guests,
    /// The tokens that clients over TCP must send; `None` if they need none.
    pub(crate) tokens: Option<TokenCheck>,
    pub(crate) hosts: HostRule,
    /// The certificate of the TCP addresses; `None` if they serve plain HTTP.
    pub(crate) tls: Option<Rc<dyn Server>>,
}

/// What the kernel says of a client.
#[derive(Debug)]
pub(super) enum Peer {
    /// It is at this address, and must send a token with each request.
    NeedsToken(IpAddr),
    /// It is at this address, and needs no token. It may be a user of this host.
    Network(IpAddr, Option<LocalPeer>),
    /// It is at a Unix socket.
    Socket(Option<LocalPeer>),
}

/// A process of this host, as it was when it connected.
#[derive(Debug)]
pub(super) struct LocalPeer {
    pub(super) uid: u32,
    /// Whether it is root or the user that the agent runs as.
    pub(super) is_admin: bool,
    /// Its groups, if they can give it a role.
    pub(super) groups: Vec<u32>,
    /// The other user who has logged in.
    pub(super) login: Option<u32>,
}

/// What the head of a request says of its caller.
#[derive(Debug)]
pub(super) enum Credentials {
    None,
    Token(CheckedToken),
    /// The caller that the fields of a sign-on proxy name, whoever has sent them.
    SignOn(Box<Caller>),
}

impl ApiAccess {
    /// Reads the credentials of `request`. Call this once for each request: wrong ones are counted.
    pub(super) fn credentials(&mut self, peer: &Peer, request: &Request, now: Mono) -> Credentials {
        match (peer, &mut self.tokens) {
            (Peer::NeedsToken(from), Some(tokens)) => {
                Credentials::Token(tokens.check(request, *from, now))
            }
            (Peer::Socket(_), _) if !self.guests.of_proxy.is_empty() => {
                let named = api::signed_on(request, &self.guests.of_proxy);
                named.map_or(Credentials::None, |caller| Credentials::SignOn(Box::new(caller)))
            }
            _ => Credentials::None,
        }
    }

    /// The client with the rights that it has `now`; `None` if its account must be waited for.
    pub(super) fn caller(
        &mut self,
        peer: &Peer,
        credentials: &Credentials,
        now: Now,
    ) -> Option<Caller> {
        if let (Credentials::Token(token), Some(tokens)) = (credentials, &self.tokens) {
            return Some(tokens.caller(token, now.wall));
        }
        let nobody = peer.without_rights();
        match peer {
            Peer::NeedsToken(_) | Peer::Socket(None) => Some(nobody),
            Peer::Network(_, None) => {
                Some(Caller::new(self.guests.anonymous, nobody.who, nobody.origin))
            }
            Peer::Network(_, Some(local)) => {
                let principal = self.users.account(local.uid, now.mono)?.principal();
                let role = if local.is_admin { Some(Role::Admin) } else { self.guests.anonymous };
                Some(Caller::new(role, Actor { principal, ..nobody.who }, nobody.origin))
            }
            Peer::Socket(Some(local)) => self.socket_caller(local, credentials, now.mono),
        }
    }

    /// Whether the account of `peer` is being looked up.
    pub(super) fn is_looking_up(&self, peer: &Peer) -> bool {
        match peer {
            Peer::Network(_, Some(local)) | Peer::Socket(Some(local)) => {
                self.users.is_looking_up(local.uid)
            }
            Peer::NeedsToken(_) | Peer::Network(_, None) | Peer::Socket(None) => false,
        }
    }

    fn socket_caller(
        &mut self,
        local: &LocalPeer,
        credentials: &Credentials,
        now: Mono,
    ) -> Option<Caller> {
        // Both lookups begin before either is waited for.
        let login = local.login.map(|uid| self.users.account(uid, now));
        let account = self.users.account(local.uid, now)?;
        let login = match login {
            Some(account) => Some(account?.principal()),
            None => None,
        };
        let who = Actor::at_socket(account.principal(), login);
        let roles = self.guests.roles_at_socket(local, &account.groups);
        let refusal = match (roles.contains(&SocketRole::Proxy), credentials) {
            (true, Credentials::SignOn(person)) => return Some(Caller::clone(person)),
            (true, _) => SignOnError::NoUser,
            // A proxy that runs as the wrong user must not give everybody the role of that user.
            (false, Credentials::SignOn(_)) => SignOnError::NotTheProxy,
            (false, _) => return Some(Caller::at_socket(who, &roles, account.own.clone())),
        };
        Some(Caller::new(None, who, CallerOrigin::NotSignedOn(refusal)))
    }
}

impl Peer {
    /// The client before anything has given it a name or a role.
    pub(super) fn without_rights(&self) -> Caller {
        let (address, origin) = match *self {
            Self::NeedsToken(from) => (Some(from), CallerOrigin::WithoutToken(TokenError::Missing)),
            Self::Network(from, _) => (Some(from), CallerOrigin::Network),
            Self::Socket(_) => (None, CallerOrigin::UnixSocket),
        };
        Caller::new(None, Actor::anonymous(address), origin)
    }
}

impl LocalPeer {
    /// A process of the user `uid`, without groups.
    pub(super) fn of(uid: u32) -> Self {
        let is_admin = (uid == 0 || uid == user::uid()) && is_distinct(uid);
        Self { uid, is_admin, groups: Vec::new(), login: None }
    }
}

impl Guests {
    /// The roles of the client of a Unix socket. `listed` are its groups in the account database.
    fn roles_at_socket(&self, local: &LocalPeer, listed: &[u32]) -> Vec<SocketRole> {
        if local.is_admin {
            return vec![SocketRole::All(Role::Admin)];
        }
        let has = |group| local.groups.contains(&group) && is_distinct(group);
        let mine = self.of_socket.iter().filter(|(account, _)| match *account {
            SocketUser::User(uid) => uid == local.uid && is_distinct(uid),
            SocketUser::Group(group) => has(group),
            SocketUser::Members(group) => {
                has(group) && (user::is_system(local.uid) || listed.contains(&group))
            }
        });
        mine.map(|(_, role)| *role).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_of_the_socket_has_the_roles_of_its_user_and_its_groups() {
        let [read, write, run, audit] =
            [Role::Read, Role::Write, Role::Run, Role::Audit].map(SocketRole::All);
        let of_socket = vec![
            (SocketUser::User(1_000), read),
            (SocketUser::Group(7), write),
            (SocketUser::Group(8), run),
            (SocketUser::Members(9), audit),
        ];
        let guests = Guests { of_socket, anonymous: Some(Role::Admin), ..Guests::default() };
        for (uid, groups, listed, roles) in [
            (1_000, vec![], vec![], vec![read]),
            (1_000, vec![8], vec![], vec![read, run]),
            (1_001, vec![8, 7], vec![], vec![write, run]),
            (1_001, vec![1_000], vec![7], vec![]),
            (7, vec![], vec![], vec![]),
            (1_001, vec![9], vec![9], vec![audit]),
            (1_001, vec![9], vec![], vec![]),
            (1_001, vec![], vec![9], vec![]),
            (999, vec![9], vec![], vec![audit]),
        ] {
            let local = LocalPeer { is_admin: false, groups, ..LocalPeer::of(uid) };
            assert_eq!(guests.roles_at_socket(&local, &listed), roles, "{local:?} {listed:?}");
        }
    }
}
