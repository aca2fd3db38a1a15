//! Who sends a request, and with which rights.

use bellwether_base::time::Wall;
use bellwether_core::audit::Actor;

use super::role::{Role, SocketRole};
use super::scope::Scope;

/// The client that sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// The role of the caller; `None` if it has no rights.
    pub role: Option<Role>,
    /// The jobs for which it has this role.
    pub scope: Scope,
    /// The other roles of a user who has several. They count only when
    /// [`caller_for`](crate::caller_for) chooses one.
    pub others: Vec<(Role, Scope)>,
    /// Who it is.
    pub who: Actor,
    /// How the request reached this node.
    pub origin: CallerOrigin,
    /// When the caller's token expires. Only the node that has checked the token knows this.
    pub expires: Option<Wall>,
}

/// How a request reached this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallerOrigin {
    /// Over a network connection that needs no token, so it may come from any page in a browser.
    Network,
    /// Over a network connection, with a valid token.
    WithToken,
    /// Over a network connection that needs a token, without a valid one.
    WithoutToken(TokenError),
    /// Over the Unix socket, which browsers can't use.
    UnixSocket,
    /// The same from a user with `own` whose name is not known, so that no job is theirs.
    Nameless,
    /// The same from the sign-on proxy, or with its header fields, and without a role.
    NotSignedOn(SignOnError),
    /// From another node, which has already checked the request.
    Forwarded,
}

/// Why a request that needs a token is not authorised.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenError {
    /// It has no token.
    Missing,
    /// Its token is unknown.
    Wrong,
    /// Its token has expired at this time.
    Expired(Wall),
    /// Too many wrong tokens have come from the same address.
    TooMany,
}

/// Why a request of the sign-on proxy, or one that claims to be, is not authorised.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SignOnError {
    /// Another user has sent it.
    NotTheProxy,
    /// It does not name exactly one person.
    NoUser,
    /// The person has no role.
    NoRole,
}

impl Caller {
    /// A caller that has `role` for all jobs.
    pub fn new(role: Option<Role>, who: impl Into<Actor>, origin: CallerOrigin) -> Self {
        Self {
            role,
            scope: Scope::default(),
            others: Vec::new(),
            who: who.into(),
            origin,
            expires: None,
        }
    }

    /// The client of a Unix socket to whom `roles` apply. `own` is the scope of the user's own
    /// jobs; `None` if the name of the user is not known.
    pub fn at_socket(who: Actor, roles: &[SocketRole], own: Option<Scope>) -> Self {
        let mut all = Vec::new();
        for role in roles {
            match (role, &own) {
                (SocketRole::All(role), _) => all.push((*role, Scope::default())),
                (SocketRole::Own, Some(scope)) => all.push((Role::Write, scope.clone())),
                (SocketRole::Own, None) | (SocketRole::Proxy, _) => {}
            }
        }
        if all.is_empty() && roles.contains(&SocketRole::Own) {
            return Self::new(None, who, CallerOrigin::Nameless);
        }
        Self::with_roles(who, all)
    }

    /// The client of a Unix socket that has all these roles.
    pub(super) fn with_roles(who: Actor, mut roles: Vec<(Role, Scope)>) -> Self {
        // A role with a scope serves only the requests that no role for all jobs allows.
        let rank = |role: Role| Role::ALL.iter().rev().position(|other| *other == role);
        roles.sort_by_key(|(role, scope)| (scope.is_limited(), rank(*role)));
        let mut caller = Self::new(None, who, CallerOrigin::UnixSocket);
        for (role, scope) in roles {
            if caller.role.is_none() {
                caller.role = Some(role);
                caller.scope = scope;
            } else if scope.is_limited() || !caller.covers(role, &scope) {
                caller.others.push((role, scope));
            }
        }
        caller
    }

    /// The caller with the first of its roles that includes `needed`, if possible for the `job`
    /// that the request names.
    pub(crate) fn acting_as(&self, needed: Role, job: Option<&str>) -> Self {
        let is_for_job = |scope: &Scope| job.is_none_or(|job| scope.allows_name(job));
        let chosen =
            self.roles().position(|(role, scope)| role.includes(needed) && is_for_job(scope));
        let chosen = chosen.or_else(|| self.roles().position(|(role, _)| role.includes(needed)));
        let mut caller = self.clone();
        let other = chosen.and_then(|at| caller.others.get_mut(at.checked_sub(1)?));
        if let Some(((role, scope), first)) = other.zip(caller.role.as_mut()) {
            std::mem::swap(role, first);
            std::mem::swap(scope, &mut caller.scope);
        }
        caller
    }

    /// Each role of the caller with its scope.
    pub(crate) fn roles(&self) -> impl Iterator<Item = (Role, &Scope)> {
        let others = self.others.iter().map(|(role, scope)| (*role, scope));
        self.role.map(|role| (role, &self.scope)).into_iter().chain(others)
    }

    /// Whether the caller may do all that `role` allows within `scope`.
    pub(crate) fn covers(&self, role: Role, scope: &Scope) -> bool {
        // Outside a scope with their user, only `admin` may change the jobs of that user.
        let for_all =
            if role == Role::Write && scope.user().is_some() { Role::Admin } else { role };
        self.roles().any(|(own, own_scope)| {
            (own.includes(role) && own_scope == scope)
                || (own.includes(for_all) && !own_scope.is_limited())
        })
    }

    /// Whether the caller's role includes `role`.
    pub fn has(&self, role: Role) -> bool {
        self.role.is_some_and(|own| own.includes(role))
    }

    /// Whether the caller may see secrets in definitions. Whoever may change jobs can read them
    /// anyway.
    pub(crate) fn sees_secrets(&self) -> bool {
        self.has(Role::Write)
    }
}
