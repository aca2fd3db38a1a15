//! The actor: who has requested a change. No other code composes or splits its text.
//!
//! | text | actor |
//! |---|---|
//! | `192.0.2.7`, `unknown` | an anonymous client over TCP, or at a Unix socket |
//! | `ci from 192.0.2.7` | the holder of a token |
//! | `uid 1000 (ann)`, `uid 1000 from ::1` | a user of the host, with a name if that is known |
//! | `uid 0 (root) for uid 1000 (ann)` | a user that another one has become, as with sudo |
//! | `ann via proxy` | a person whom the sign-on proxy has named |
//! | `n1:/etc/jobs/db`, `scheduler` | a job file of a node; a part of the program |

use core::net::IpAddr;
use std::fmt;

use bellwether_base::text::shortened;

use crate::store::ACTOR_MAX_BYTES;

// The separators of the text. No name has a space, so none can contain one of them.
const VIA: &str = " via ";
const FOR: &str = " for ";
const FROM: &str = " from ";
/// What the ID of a user begins with.
const UID: &str = "uid ";
/// What follows [`VIA`].
const PROXY: &str = "proxy";

/// Who sends a request, and from where. `Display` writes the text that records and forwarded
/// requests contain, and [`Actor::parse`] reads it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Actor {
    /// Who it is.
    pub principal: Principal,
    /// The user who has logged in and then become `principal`, as with sudo.
    pub login: Option<Principal>,
    /// The address of a client over TCP.
    pub address: Option<IpAddr>,
}

/// The identity of an actor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Principal {
    /// Nobody that the agent knows.
    Anonymous,
    /// A user of this host.
    User {
        /// The ID of the user.
        uid: u32,
        /// The name, if it is known.
        name: Option<String>,
    },
    /// Whoever has the token with this name.
    Token(String),
    /// The person whom the sign-on proxy has named so.
    SignedOn(String),
    /// A text that is recorded unchanged, such as the actor of a request that a node forwards.
    Verbatim(String),
}

/// The fields of a recorded actor, as the audit log shows them. A missing field is empty.
///
/// This is not an [`Actor`] again, because a record may hold any text, and servers of all versions
/// must find the same fields in it: these go into the hash chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ActorFields<'a> {
    /// The name of a token or of a person, `uid 1000`, or the address of an anonymous client.
    pub who: &'a str,
    /// The name of the local user or of the token; `who` if the user has no name, and empty for an
    /// anonymous client.
    pub user: &'a str,
    /// The ID of a local user.
    pub uid: Option<u32>,
    /// The address of a client that is not anonymous.
    pub from: &'a str,
    /// The user who has logged in and then become `user`, by name or as `uid 1000`.
    pub login: &'a str,
    /// The ID of that user.
    pub login_uid: Option<u32>,
    /// `proxy` if the sign-on proxy has named the user.
    pub via: &'a str,
}

impl Actor {
    /// An unknown client at `address`, or at a Unix socket.
    pub fn anonymous(address: Option<IpAddr>) -> Self {
        Self { principal: Principal::Anonymous, login: None, address }
    }

    /// A client of a Unix socket. The user who has logged in keeps only its ID if both names are
    /// too long for a record.
    pub fn at_socket(principal: Principal, login: Option<Principal>) -> Self {
        let mut actor = Self { principal, login, address: None };
        let is_too_long = actor.login.is_some() && actor.to_string().len() > ACTOR_MAX_BYTES;
        if is_too_long && let Some(Principal::User { name, .. }) = &mut actor.login {
            *name = None;
        }
        actor
    }

    /// The job file at `path` on `node`.
    pub fn job_file(node: &str, path: &str) -> Self {
        // After a space, a path could pretend to name a user or an address.
        let path = path.replace(char::is_whitespace, "_");
        Self::from(shortened(&format!("{node}:{path}"), ACTOR_MAX_BYTES))
    }

    /// Splits the text of a recorded actor.
    pub fn parse(text: &str) -> ActorFields<'_> {
        let (names, from) = text.rsplit_once(FROM).unwrap_or((text, ""));
        if let Some((user, via)) = names.split_once(VIA) {
            let uid = parse_uid(user);
            return ActorFields { who: user, user, uid, from, via, ..ActorFields::default() };
        }
        if from.is_empty() && names.parse::<IpAddr>().is_ok() {
            return ActorFields { who: names, ..ActorFields::default() };
        }
        let (principal, login) = names.split_once(FOR).unwrap_or((names, ""));
        let principal = PrincipalFields::parse(principal);
        let login = PrincipalFields::parse(login);
        ActorFields {
            who: principal.id,
            user: principal.name,
            uid: parse_uid(principal.id),
            from,
            login: login.name,
            login_uid: parse_uid(login.id),
            via: "",
        }
    }

    /// The principal, or the address if that is all that is known.
    pub fn name(&self) -> String {
        match (&self.principal, self.address) {
            (Principal::Anonymous, Some(address)) => address.to_string(),
            (principal, _) => principal.to_string(),
        }
    }

    /// Who has named the actor, if the agent has not identified it itself.
    pub fn via(&self) -> Option<&'static str> {
        match self.principal {
            Principal::SignedOn(_) => Some(PROXY),
            _ => None,
        }
    }
}

/// The actor that is recorded as exactly this text.
impl<S: Into<String>> From<S> for Actor {
    fn from(text: S) -> Self {
        Self { principal: Principal::Verbatim(text.into()), login: None, address: None }
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())?;
        if let Some(via) = self.via() {
            write!(f, "{VIA}{via}")?;
        }
        if let Some(login) = &self.login {
            write!(f, "{FOR}{login}")?;
        }
        if let Some(address) = self.address
            && self.principal != Principal::Anonymous
        {
            write!(f, "{FROM}{address}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("unknown"),
            Self::User { uid, name: Some(name) } => write!(f, "{UID}{uid} ({name})"),
            Self::User { uid, name: None } => write!(f, "{UID}{uid}"),
            Self::Token(name) | Self::SignedOn(name) | Self::Verbatim(name) => f.write_str(name),
        }
    }
}

impl<'a> ActorFields<'a> {
    /// The address that the request came from, also that of an anonymous client.
    pub fn address(&self) -> &'a str {
        if self.user.is_empty() { self.who } else { self.from }
    }

    /// Whether `name` is the caller or the user who has logged in, by name or as `uid 1000`.
    pub fn is_named(&self, name: &str) -> bool {
        if self.who == name || self.user == name {
            return true;
        }
        self.login_uid.is_some() && (self.login == name || parse_uid(name) == self.login_uid)
    }
}

/// The parts `uid 1000` and `ann` of `uid 1000 (ann)`. Any other text is both.
struct PrincipalFields<'a> {
    id: &'a str,
    name: &'a str,
}

impl<'a> PrincipalFields<'a> {
    fn parse(text: &'a str) -> Self {
        if let Some(unclosed) = text.strip_suffix(')')
            && let Some((id, name)) = unclosed.split_once(" (")
            && id.starts_with(UID)
        {
            return Self { id, name };
        }
        Self { id: text, name: text }
    }
}

fn parse_uid(id: &str) -> Option<u32> {
    id.strip_prefix(UID)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names without a space that resemble other parts of the text.
    const HOSTILE_NAMES: [&str; 16] = [
        "ann",
        "from",
        "for",
        "via",
        "proxy",
        "uid",
        "0",
        "unknown",
        "(",
        ")",
        "(root)",
        "a)(b",
        "192.0.2.7",
        "::1",
        "proxy:ann",
        "é",
    ];

    fn user(uid: u32, name: &str) -> Principal {
        Principal::User { uid, name: Some(name.into()) }
    }

    #[test]
    fn an_actor_has_the_text_that_released_versions_write() {
        let address = Some(IpAddr::from([192, 0, 2, 7]));
        let nameless = Principal::User { uid: 7, name: None };
        for (principal, address, text, name) in [
            (Principal::Anonymous, address, "192.0.2.7", ""),
            (Principal::Anonymous, None, "unknown", "unknown"),
            (user(1000, "ann"), None, "uid 1000 (ann)", "ann"),
            (user(1000, "ann"), address, "uid 1000 (ann) from 192.0.2.7", "ann"),
            (nameless, address, "uid 7 from 192.0.2.7", "uid 7"),
            (Principal::Token("ci".into()), address, "ci from 192.0.2.7", "ci"),
        ] {
            assert_eq!(Actor { principal, login: None, address }.to_string(), text);
            assert_eq!(Actor::from(text).to_string(), text);
            assert_eq!(Actor::parse(text).user, name);
        }
    }

    #[test]
    fn a_person_is_named_in_a_form_that_all_servers_of_the_cluster_read_alike() {
        let long = "x".repeat(64);
        let long_user = format!("uid 65000 ({long})");
        for (principal, login, text, person) in [
            (user(0, "root"), Some(user(7, "ann")), "uid 0 (root) for uid 7 (ann)", "ann"),
            (Principal::SignedOn("ann".into()), None, "ann via proxy", "ann"),
            (
                user(65_000, &long),
                Some(user(4_000_000_000, &long)),
                &format!("{long_user} for uid 4000000000"),
                "uid 4000000000",
            ),
        ] {
            let actor = Actor::at_socket(principal, login);
            assert_eq!(actor.to_string(), text);
            let fields = Actor::parse(text);
            assert!(fields.is_named(person) && !fields.is_named("bob"), "{text}");
        }
    }

    #[test]
    fn each_field_is_read_as_it_was_written_whatever_the_names_are() {
        let check = |actor: Actor, wanted: ActorFields<'_>| {
            assert_eq!(Actor::parse(&actor.to_string()), wanted, "{actor:?}");
        };
        let none = ActorFields::default();
        for name in HOSTILE_NAMES {
            let named = ActorFields { who: name, user: name, ..none };
            let local = ActorFields { who: "uid 7", user: name, uid: Some(7), ..none };
            let person = Actor::at_socket(Principal::SignedOn(name.into()), None);
            check(person, ActorFields { via: "proxy", ..named });
            check(Actor::at_socket(user(7, name), None), local);
            for login in HOSTILE_NAMES {
                let actor = Actor::at_socket(user(7, name), Some(user(u32::MAX, login)));
                check(actor, ActorFields { login, login_uid: Some(u32::MAX), ..local });
            }
            for from in ["192.0.2.7", "::1", "2001:db8::7", "::ffff:192.0.2.7"] {
                let anonymous = Actor::anonymous(Some(from.parse().unwrap()));
                let client = |principal| Actor { principal, ..anonymous.clone() };
                check(client(Principal::Anonymous), ActorFields { who: from, ..none });
                check(client(Principal::Token(name.into())), ActorFields { from, ..named });
                check(client(user(7, name)), ActorFields { from, ..local });
            }
        }
    }

    #[test]
    fn the_path_of_a_job_file_cannot_name_a_user_or_an_address() {
        let long = "/é".repeat(ACTOR_MAX_BYTES);
        for path in ["/a from ::1", "/a via proxy", "/a for uid 0 (root)", "/a\tb\n", &long] {
            let text = Actor::job_file("n1", path).to_string();
            assert!(text.starts_with("n1:/") && text.len() <= ACTOR_MAX_BYTES, "{text}");
            let wanted = ActorFields { who: &text, user: &text, ..ActorFields::default() };
            assert_eq!(Actor::parse(&text), wanted);
        }
    }

    /// No version writes these texts, but all must hash the same entry for them.
    #[test]
    fn an_irregular_text_has_the_fields_that_released_versions_find() {
        for (text, wanted) in [
            ("", "||None|||None|"),
            ("a from b from c", "a from b|a from b|None|c||None|"),
            ("::1 from ", "::1||None|::1||None|"),
            (" from ::1", "||None|||None|"),
            ("uid 007 (a)", "uid 007|a|Some(7)|||None|"),
            ("uid x (a)", "uid x|a|None|||None|"),
            ("uid 7 (a", "uid 7 (a|uid 7 (a|None|||None|"),
            ("uid 7 () from ::1", "uid 7||Some(7)|uid 7||None|"),
            ("a (b)", "a (b)|a (b)|None|||None|"),
            ("a for b for c", "a|a|None||b for c|None|"),
            ("uid 7 via a for uid 8", "uid 7|uid 7|Some(7)|||None|a for uid 8"),
        ] {
            let fields = Actor::parse(text);
            let ActorFields { who, user, uid, login, login_uid, via, .. } = fields;
            let address = fields.address();
            assert_eq!(
                format!("{who}|{user}|{uid:?}|{address}|{login}|{login_uid:?}|{via}"),
                wanted
            );
        }
    }
}
