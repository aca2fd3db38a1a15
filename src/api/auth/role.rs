//! What a caller may do.

use super::scope::Scope;

/// The rights of a caller. Roles have no order, because neither of `run` and `audit` includes the
/// other: compare them with [`Role::includes`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// May read jobs, executions and the cluster's status.
    Read,
    /// Like `read`, and may read the audit log.
    Audit,
    /// Like `read`, and may run existing jobs.
    Run,
    /// Like `audit` and `run`, and may change jobs.
    Write,
    /// Like `write`, and may change the cluster.
    Admin,
}

impl Role {
    /// All roles. None includes one that follows it.
    pub const ALL: [Self; 5] = [Self::Read, Self::Audit, Self::Run, Self::Write, Self::Admin];

    /// The name of the role in settings and messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Audit => "audit",
            Self::Run => "run",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }

    /// The role with this name; `None` if there is none.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

    /// Whether this role may do all that `other` may.
    pub fn includes(self, other: Self) -> bool {
        match self {
            Self::Read | Self::Audit | Self::Run => other == self || other == Self::Read,
            Self::Write => other != Self::Admin,
            Self::Admin => true,
        }
    }

    /// The highest role that both roles include.
    pub fn shared_with(self, other: Self) -> Self {
        for role in Self::ALL.into_iter().rev() {
            if self.includes(role) && other.includes(role) {
                return role;
            }
        }
        Self::Read
    }

    /// Checks that this role can be limited to `scope`.
    ///
    /// # Errors
    /// A message, if the role concerns all jobs and the scope does not.
    pub(super) fn check_scope(self, scope: &Scope) -> Result<(), String> {
        if scope.is_limited() && matches!(self, Self::Audit | Self::Admin) {
            let role = self.name();
            return Err(format!(
                "the role {role} cannot be limited to some jobs; use read, run or write"
            ));
        }
        Ok(())
    }

    /// The position in [`Role::ALL`]. It serves to sort roles, and says nothing about rights.
    pub(super) fn rank(self) -> Option<usize> {
        Self::ALL.iter().position(|role| *role == self)
    }
}

/// What `socket-role` gives to an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketRole {
    /// This role for all jobs.
    All(Role),
    /// The role `write` for the jobs that run as the caller on this node.
    Own,
    /// No role, whatever else it is given: it names people, who have roles of their own.
    Proxy,
}

impl SocketRole {
    /// The value with this name; `None` if there is none.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "own" => Some(Self::Own),
            "proxy" => Some(Self::Proxy),
            _ => Role::from_name(name).map(Self::All),
        }
    }
}
