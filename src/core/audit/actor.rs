//! Reads the text with which a record names its author.

use core::net::IpAddr;

/// The parts of the author of a record: `uid 1000 (ann) from 192.0.2.7`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Actor<'a> {
    /// The name of a token, `uid 1000`, or the address of an anonymous client.
    pub who: &'a str,
    /// The name of the local user or of the token; `who` if the user has no name, and empty for an
    /// anonymous client.
    pub user: &'a str,
    /// The address after the caller's name; empty if there is none.
    pub from: &'a str,
}

impl<'a> Actor<'a> {
    /// Splits the author of a record.
    pub fn of(actor: &'a str) -> Self {
        let (caller, from) = actor.rsplit_once(" from ").unwrap_or((actor, ""));
        match caller.strip_suffix(')').and_then(|caller| caller.split_once(" (")) {
            Some((who, user)) if who.starts_with("uid ") => Self { who, user, from },
            _ if from.is_empty() && caller.parse::<IpAddr>().is_ok() => {
                Self { who: caller, user: "", from }
            }
            _ => Self { who: caller, user: caller, from },
        }
    }
}
