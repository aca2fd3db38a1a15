//! What a caller is called in the journal and in the audit log.

use core::net::IpAddr;
use std::fmt;

use bellwether_core::store::ACTOR_MAX_BYTES;

/// How the user of the sign-on proxy has come.
const VIA_PROXY: &str = "proxy";

/// Who sends a request, and from where. It is written as `uid 1000 (ann) from 192.0.2.7`, which
/// [`Actor`](bellwether_core::audit::Actor) reads from records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallerName {
    /// Who it is.
    pub principal: Principal,
    /// The user who has logged in and then become `principal`, as with sudo.
    pub login: Option<Principal>,
    /// The address of a client over TCP.
    pub address: Option<IpAddr>,
}

/// Who is behind a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Principal {
    /// Nobody that the agent knows.
    Anonymous,
    /// A user of this host.
    User {
        /// The number of the user.
        uid: u32,
        /// The name, if it is known.
        name: Option<String>,
    },
    /// Whoever has the token with this name.
    Token(String),
    /// The person whom the sign-on proxy has named so.
    SignedOn(String),
    /// A caller of another node, as that node has written it.
    Written(String),
}

impl CallerName {
    /// An unknown client at `address`, or at a Unix socket.
    pub fn anonymous(address: Option<IpAddr>) -> Self {
        Self { principal: Principal::Anonymous, login: None, address }
    }

    /// A client of a Unix socket. The user who has logged in keeps only its ID if both names are
    /// too long for a record.
    pub fn at_socket(principal: Principal, login: Option<Principal>) -> Self {
        let mut who = Self { principal, login, address: None };
        if who.login.is_some()
            && who.to_string().len() > ACTOR_MAX_BYTES
            && let Some(Principal::User { name, .. }) = &mut who.login
        {
            *name = None;
        }
        who
    }

    /// The name without the address, unless that is all that is known.
    pub fn short(&self) -> String {
        match (&self.principal, self.address) {
            (Principal::Anonymous, Some(address)) => address.to_string(),
            (principal, _) => principal.to_string(),
        }
    }

    /// Who has named the caller, if the agent has not identified it itself.
    pub(crate) fn via(&self) -> Option<&'static str> {
        matches!(self.principal, Principal::SignedOn(_)).then_some(VIA_PROXY)
    }

    /// Leaves out what a server without `Feature::Persons` would read in another way.
    pub fn simplify(&mut self) {
        self.login = None;
        if let Principal::SignedOn(name) = &self.principal {
            self.principal = Principal::Written(format!("{VIA_PROXY}:{name}"));
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("unknown"),
            Self::User { uid, name: Some(name) } => write!(f, "uid {uid} ({name})"),
            Self::User { uid, name: None } => write!(f, "uid {uid}"),
            Self::Token(name) | Self::SignedOn(name) | Self::Written(name) => f.write_str(name),
        }
    }
}

impl<S: Into<String>> From<S> for CallerName {
    fn from(written: S) -> Self {
        Self { principal: Principal::Written(written.into()), ..Self::anonymous(None) }
    }
}

impl fmt::Display for CallerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())?;
        if let Some(via) = self.via() {
            write!(f, " via {via}")?;
        }
        if let Some(login) = &self.login {
            write!(f, " for {login}")?;
        }
        match self.address {
            Some(address) if self.principal != Principal::Anonymous => write!(f, " from {address}"),
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_core::audit::Actor;

    use super::*;

    #[test]
    fn the_audit_log_reads_a_name_as_it_was_meant() {
        let address = Some(IpAddr::from([192, 0, 2, 7]));
        let ann = Principal::User { uid: 1000, name: Some("ann".into()) };
        let nameless = Principal::User { uid: 7, name: None };
        for (principal, address, written, user) in [
            (Principal::Anonymous, address, "192.0.2.7", ""),
            (Principal::Anonymous, None, "unknown", "unknown"),
            (ann.clone(), None, "uid 1000 (ann)", "ann"),
            (ann, address, "uid 1000 (ann) from 192.0.2.7", "ann"),
            (nameless, address, "uid 7 from 192.0.2.7", "uid 7"),
            (Principal::Token("ci".into()), address, "ci from 192.0.2.7", "ci"),
        ] {
            assert_eq!(CallerName { principal, login: None, address }.to_string(), written);
            assert_eq!(CallerName::from(written).to_string(), written);
            assert_eq!(Actor::of(written).user, user);
        }
    }

    #[test]
    fn a_person_is_named_in_a_form_that_all_servers_of_the_cluster_read_alike() {
        let user = |uid, name: &str| Principal::User { uid, name: Some(name.into()) };
        let long = "x".repeat(64);
        let long_user = format!("uid 65000 ({long})");
        for (principal, login, written, person, for_older) in [
            (
                user(0, "root"),
                Some(user(7, "ann")),
                "uid 0 (root) for uid 7 (ann)",
                "ann",
                "uid 0 (root)",
            ),
            (Principal::SignedOn("ann".into()), None, "ann via proxy", "ann", "proxy:ann"),
            (
                user(65_000, &long),
                Some(user(4_000_000_000, &long)),
                &format!("{long_user} for uid 4000000000"),
                "uid 4000000000",
                &long_user,
            ),
        ] {
            let mut who = CallerName::at_socket(principal, login);
            assert_eq!(who.to_string(), written);
            assert!(Actor::of(written).is(person) && !Actor::of(written).is("bob"), "{written}");
            who.simplify();
            assert_eq!(who.to_string(), for_older);
        }
    }
}
