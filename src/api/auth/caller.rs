//! Who sends a request, and with which rights.

use std::cmp::Reverse;

use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_scheduler::audit::Actor;

use super::role::{Role, SocketRole};
use super::scope::Scope;

/// The client that sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// Its rights; empty if it has none. Only a client of a Unix socket can have several. The first
    /// is the *active grant*, with which alone a request is handled. For each request,
    /// [`caller_for`](crate::caller_for) makes a copy in which the best grant is the first.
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
    /// Over a network connection that needs no token. The request proves no knowledge of a secret,
    /// so a foreign web page may have made a browser send it.
    Network,
    /// Over a network connection, with a valid token.
    WithToken,
    /// Over a network connection that needs a token, without a valid one.
    WithoutToken(TokenError),
    /// Over the Unix socket: from a local user, or from a person whom the sign-on proxy names and
    /// who has a role. Browsers reach the socket only through a proxy.
    UnixSocket,
    /// Over the Unix socket, from a user with the `socket-role` `own` whose name is not known, so
    /// that no job is theirs.
    Nameless,
    /// Over the Unix socket, with a sign-on that has failed. The caller has no rights.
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
                // The proxy has no rights of its own: the people whom it names do.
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
        grants.stable_sort_by_key(|grant| (grant.scope.is_limited(), Reverse(grant.role.rank())));
        let mut caller = Self::new(None, who, CallerOrigin::UnixSocket);
        for grant in grants {
            // A grant with a scope is always kept, and `whoami` lists it.
            let is_redundant = !grant.scope.is_limited() && caller.covers(&grant);
            if !is_redundant {
                caller.grants.push(grant);
            }
        }
        caller
    }

    /// The same caller after [`Caller::set_scope`]. For tests.
    pub fn with_scope(mut self, scope: Scope) -> Self {
        self.set_scope(scope);
        self
    }

    /// Replaces the scope of the active grant, if there is one. This can widen the grant, so no
    /// handler may call it. It serves to forward a request to a leader that knows no `run_as_uid`.
    pub(crate) fn set_scope(&mut self, scope: Scope) {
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

    /// The scope of the active grant. For a caller without rights, it contains no job.
    pub fn scope(&self) -> &Scope {
        match self.active_grant() {
            Some(grant) => &grant.scope,
            None => Scope::no_jobs(),
        }
    }

    /// Whether the role of the active grant includes `needed`.
    pub fn has(&self, needed: Role) -> bool {
        self.role().is_some_and(|role| role.includes(needed))
    }

    /// Whether the caller sees the values in definitions that are masked for others, also in jobs
    /// that it may not change. This is not about the key `secrets`.
    pub(crate) fn sees_secrets(&self) -> bool {
        self.has(Role::Write)
    }

    /// Whether the caller may search the audit log for changes of the job `name`. An entry does not
    /// say which user and node the job had.
    pub(crate) fn may_audit(&self, name: &str) -> bool {
        let scope = self.scope();
        let is_by_name = scope.user().is_none() && scope.node().is_none();
        self.has(Role::Audit) && is_by_name && scope.allows_name(name)
    }

    /// Makes the best grant for a request the active one. The request needs the role `needed`, and
    /// may name a `job`. If no grant has that role, nothing changes.
    pub(crate) fn activate_grant_for(&mut self, needed: Role, job: Option<&str>) {
        if let Some(position) = self.grant_for(needed, job) {
            self.grants.swap(0, position);
        }
    }

    /// The position of the first grant with the role `needed` whose scope allows the name `job`.
    /// Failing that, of the first with this role, so that the response is 404 rather than 403.
    ///
    /// The definition of the job is not known here, so the user and the node of a scope are not
    /// compared. If they do not fit, the handler does not find the job: a wrong choice can deny a
    /// request, but never allow one.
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
        // `write` for the jobs of one user may change jobs with that `run_as_user`. `write` for all
        // jobs may not, unless a policy lists the user in `any-writer`, which is not known here.
        if other.role == Role::Write && other.scope.user().is_some() {
            return self.role.includes(Role::Admin);
        }
        self.role.includes(other.role)
    }
}
