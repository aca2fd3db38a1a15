//! What a caller is called in the journal and in the audit log.

use core::net::IpAddr;
use std::fmt;

/// Who sends a request, and from where. It is written as `uid 1000 (ann) from 192.0.2.7`, which
/// [`Actor`](bellwether_core::audit::Actor) reads from records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallerName {
    /// Who it is.
    pub principal: Principal,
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
    /// A caller of another node, as that node has written it.
    Written(String),
}

impl CallerName {
    /// An unknown client at `address`, or at a Unix socket.
    pub fn anonymous(address: Option<IpAddr>) -> Self {
        Self { principal: Principal::Anonymous, address }
    }

    /// The name without the address, unless that is all that is known.
    pub fn short(&self) -> String {
        match (&self.principal, self.address) {
            (Principal::Anonymous, Some(address)) => address.to_string(),
            (Principal::Anonymous, None) => "unknown".into(),
            (Principal::User { uid, name: Some(name) }, _) => format!("uid {uid} ({name})"),
            (Principal::User { uid, name: None }, _) => format!("uid {uid}"),
            (Principal::Token(name) | Principal::Written(name), _) => name.clone(),
        }
    }
}

impl<S: Into<String>> From<S> for CallerName {
    fn from(written: S) -> Self {
        Self { principal: Principal::Written(written.into()), address: None }
    }
}

impl fmt::Display for CallerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())?;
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
            assert_eq!(CallerName { principal, address }.to_string(), written);
            assert_eq!(CallerName::from(written).to_string(), written);
            assert_eq!(Actor::of(written).user, user);
        }
    }
}
