//! Reads the text with which a record names its author.
//!
//! Servers of all versions must find the same parts in it. So `for` and `via` are written only
//! with [`Feature::Persons`](crate::job::Feature::Persons); no name has a space.

use core::net::IpAddr;

/// The parts of the author of a record: `uid 1000 (ann) from 192.0.2.7`,
/// `uid 0 (root) for uid 1000 (ann)` or `ann via proxy`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Actor<'a> {
    /// The name of a token or of a person, `uid 1000`, or the address of an anonymous client.
    pub who: &'a str,
    /// The name of the local user or of the token; `who` if the user has no name, and empty for an
    /// anonymous client.
    pub user: &'a str,
    /// The address after the caller's name; empty if there is none.
    pub from: &'a str,
    /// The user who has logged in and then become `user`, by name or as `uid 1000`; empty if there
    /// is none.
    pub login: &'a str,
    /// The ID of that user.
    pub login_uid: Option<u32>,
    /// `proxy` if the sign-on proxy has named the user; else empty.
    pub via: &'a str,
}

impl<'a> Actor<'a> {
    /// Splits the author of a record.
    pub fn of(actor: &'a str) -> Self {
        let (caller, from) = actor.rsplit_once(" from ").unwrap_or((actor, ""));
        if let Some((user, via)) = caller.split_once(" via ") {
            return Self { who: user, user, from, via, ..Self::default() };
        }
        if from.is_empty() && caller.parse::<IpAddr>().is_ok() {
            return Self { who: caller, ..Self::default() };
        }
        let (caller, login) = caller.split_once(" for ").unwrap_or((caller, ""));
        let (who, user) = id_and_name(caller);
        let (login_id, login) = id_and_name(login);
        Self { who, user, from, login, login_uid: uid_in(login_id), via: "" }
    }

    /// Whether `name` is the caller or the user who has logged in, by name or as `uid 1000`.
    pub fn is(&self, name: &str) -> bool {
        let is_login =
            self.login_uid.is_some_and(|uid| self.login == name || uid_in(name) == Some(uid));
        self.who == name || self.user == name || is_login
    }
}

/// The parts of `uid 1000 (ann)`. Any other text is both.
fn id_and_name(text: &str) -> (&str, &str) {
    match text.strip_suffix(')').and_then(|text| text.split_once(" (")) {
        Some((id, name)) if id.starts_with("uid ") => (id, name),
        Some(_) | None => (text, text),
    }
}

fn uid_in(id: &str) -> Option<u32> {
    id.strip_prefix("uid ")?.parse().ok()
}
