//! Who sends a request, and with which rights.

use std::cmp::Reverse;

use bellwether_base::time::Wall;
use bellwether_core::audit::Actor;

use super::role::{Role, SocketRole};
use super::scope::Scope;

/// The client that sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// Its rights; empty if it has none. A request is handled with the first grant alone, which
    /// [`caller_for`](crate::caller_for) chooses. Only a client of a Unix socket can have several.
    pub grants: Vec<Grant>,
    /// Who it is.
    pub who: Actor,
    /// How the request reached this node.
    pub origin: CallerOrigin,
    /// When the caller's token expires. Only the node that has checked the token knows this.
    pub expires: Option<Wall>,
}

/// A role for a set of jobs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grant {
    /// What the caller may do.
    pub role: Role,
    /// With which jobs.
    pub scope: Scope,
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
    /// Over the Unix socket, from a user with the `socket-role` `own` whose name is not known, so
    /// that no job is theirs.
    Nameless,
    /// Over the Unix socket, from the sign-on proxy or with its header fields, and without a role.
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
    /// A caller that has `role` for all jobs, or no rights.
    pub fn new(role: Option<Role>, who: impl Into<Actor>, origin: CallerOrigin) -> Self {
        let grants = match role {
            Some(role) => vec![Grant::for_all_jobs(role)],
            None => Vec::new(),
        };
        Self { grants, who: who.into(), origin, expires: None }
    }

    /// The client of a Unix socket to whom `roles` apply. `own_jobs` is `None` if the name of the
    /// user is not known.
    pub fn at_socket(who: Actor, roles: &[SocketRole], own_jobs: Option<Scope>) -> Self {
        let mut grants = Vec::new();
        for role in roles {
            match role {
                SocketRole::All(role) => grants.push(Grant::for_all_jobs(*role)),
                SocketRole::Own => {
                    if let Some(scope) = &own_jobs {
                        grants.push(Grant { role: Role::Write, scope: scope.clone() });
                    }
                }
                SocketRole::Proxy => {}
            }
        }
        if grants.is_empty() && roles.contains(&SocketRole::Own) {
            return Self::new(None, who, CallerOrigin::Nameless);
        }
        Self::with_grants(who, grants)
    }

    /// The client of a Unix socket that has all these grants, in the order of preference: those for
    /// all jobs before those with a scope, and of each kind the highest role first.
    pub(super) fn with_grants(who: Actor, mut grants: Vec<Grant>) -> Self {
        grants.sort_by_key(|grant| (grant.scope.is_limited(), Reverse(grant.role.rank())));
        let mut caller = Self::new(None, who, CallerOrigin::UnixSocket);
        for grant in grants {
            let is_redundant = !grant.scope.is_limited() && caller.covers(&grant);
            if !is_redundant {
                caller.grants.push(grant);
            }
        }
        caller
    }

    /// The same caller with `scope` in its active grant. One without rights gets none.
    pub fn with_scope(mut self, scope: Scope) -> Self {
        self.set_scope(scope);
        self
    }

    /// Replaces the scope of the active grant, if there is one.
    pub fn set_scope(&mut self, scope: Scope) {
        if let Some(grant) = self.grants.first_mut() {
            grant.scope = scope;
        }
    }

    /// The grant with which the request is handled; `None` if the caller has no rights.
    pub fn active_grant(&self) -> Option<&Grant> {
        self.grants.first()
    }

    /// The role of the active grant.
    pub fn role(&self) -> Option<Role> {
        self.active_grant().map(|grant| grant.role)
    }

    /// The scope of the active grant. A caller without rights has no limit here: it reaches only
    /// the routes that need no role.
    pub fn scope(&self) -> &Scope {
        match self.active_grant() {
            Some(grant) => &grant.scope,
            None => &Scope::ALL_JOBS,
        }
    }

    /// Whether the role of the active grant includes `needed`.
    pub fn has(&self, needed: Role) -> bool {
        self.role().is_some_and(|role| role.includes(needed))
    }

    /// Whether the caller may see secrets in definitions. Whoever may change jobs can read them
    /// anyway.
    pub(crate) fn sees_secrets(&self) -> bool {
        self.has(Role::Write)
    }

    /// Makes the best grant for a request the active one. The request needs the role `needed`, and
    /// may name a `job`. If no grant has that role, nothing changes.
    pub(crate) fn activate_grant_for(&mut self, needed: Role, job: Option<&str>) {
        if let Some(position) = self.grant_for(needed, job) {
            self.grants.swap(0, position);
        }
    }

    /// The position of the first grant with the role `needed` whose scope allows the name `job`.
    /// Failing that, of the first with this role, so that the job is not found instead of refused.
    fn grant_for(&self, needed: Role, job: Option<&str>) -> Option<usize> {
        let mut first_with_role = None;
        for (position, grant) in self.grants.iter().enumerate() {
            if !grant.role.includes(needed) {
                continue;
            }
            if job.is_none_or(|name| grant.scope.allows_name(name)) {
                return Some(position);
            }
            if first_with_role.is_none() {
                first_with_role = Some(position);
            }
        }
        first_with_role
    }

    /// Whether one of the caller's grants allows all that `other` does.
    pub(super) fn covers(&self, other: &Grant) -> bool {
        self.grants.iter().any(|grant| grant.covers(other))
    }
}

impl Grant {
    /// `role` without a limit on the jobs.
    pub fn for_all_jobs(role: Role) -> Self {
        Self { role, scope: Scope::ALL_JOBS }
    }

    /// Whether this grant allows all that `other` does. Different scopes are not compared: only
    /// a grant for all jobs covers one with another scope.
    fn covers(&self, other: &Self) -> bool {
        if self.scope == other.scope {
            return self.role.includes(other.role);
        }
        if self.scope.is_limited() {
            return false;
        }
        // Outside a scope with their user, only `admin` may change the jobs of that user.
        if other.role == Role::Write && other.scope.user().is_some() {
            return self.role.includes(Role::Admin);
        }
        self.role.includes(other.role)
    }
}
