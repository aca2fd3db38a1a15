//! The people whom a sign-on proxy names in header fields, and their roles (`proxy-role`).
//!
//! The agent believes these fields only from the user that has the `socket-role` `proxy`.

use std::str::FromStr;

use bellwether_core::audit::{Actor, Principal};
use bellwether_http::Request;

use super::caller::{Caller, CallerOrigin, SignOnError};
use super::role::Role;
use super::scope::Scope;
use super::tokens::TokenRights;

/// The field with the name of the person.
const USER_FIELD: &str = "X-Remote-User";
/// The field with the groups, separated by commas.
const GROUPS_FIELD: &str = "X-Remote-Groups";
/// Longest name of a person, in bytes. It must fit into the journal.
const NAME_MAX_BYTES: usize = 100;

/// A value of the setting `proxy-role`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProxyRole {
    holder: Holder,
    role: Role,
    scope: Scope,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Holder {
    User(String),
    Group(String),
}

/// The person whom `request` names, with the roles that `rules` give; `None` if it has none of the
/// fields of a proxy.
pub fn signed_on(request: &Request, rules: &[ProxyRole]) -> Option<Caller> {
    let users: Vec<&str> = request.headers.all(USER_FIELD).collect();
    let groups: Vec<&str> = request.headers.all(GROUPS_FIELD).collect();
    let refused = |who, why| Some(Caller::new(None, who, CallerOrigin::NotSignedOn(why)));
    // A second field may be the client's, which the proxy has failed to remove.
    let (user, groups) = match (&users[..], &groups[..]) {
        ([], []) => return None,
        ([user], []) if is_name(user) => (*user, ""),
        ([user], [groups]) if is_name(user) => (*user, *groups),
        _ => return refused(Actor::anonymous(None), SignOnError::NoUser),
    };
    let groups: Vec<&str> = groups.split(',').map(str::trim).collect();
    let mut roles = Vec::new();
    for rule in rules {
        let applies = match &rule.holder {
            Holder::User(name) => name == user,
            Holder::Group(name) => groups.contains(&name.as_str()),
        };
        if applies {
            rule.add_to(&mut roles);
        }
    }
    let who = Actor::at_socket(Principal::SignedOn(user.to_owned()), None);
    if roles.is_empty() {
        return refused(who, SignOnError::NoRole);
    }
    Some(Caller::with_roles(who, roles))
}

impl ProxyRole {
    /// Adds this role to `roles`. A request has one scope, so those that differ only in their
    /// patterns become one: a list then has the jobs of both.
    fn add_to(&self, roles: &mut Vec<(Role, Scope)>) {
        for (role, scope) in roles.iter_mut() {
            let patterns = [scope.patterns(), self.scope.patterns()];
            if *role == self.role
                && scope.user() == self.scope.user()
                && patterns.iter().all(|patterns| !patterns.is_empty())
                && let Ok(both) = scope.clone().with_jobs(&patterns.concat().join(","))
            {
                *scope = both;
                return;
            }
        }
        roles.push((self.role, self.scope.clone()));
    }
}

impl FromStr for ProxyRole {
    /// A clause that can follow the name of the setting.
    type Err = String;

    /// Reads `group:NAME ROLE jobs=PATTERN user=NAME`, from the end: a name may have spaces.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut rest = text.trim();
        let mut patterns = Vec::new();
        let mut scope = Scope::default();
        let role = loop {
            let Some((before, word)) = rest.rsplit_once(char::is_whitespace) else {
                return Err(
                    "is not WHO ROLE, as in group:shop run jobs=shop-* jobs=cart".to_owned()
                );
            };
            rest = before.trim_end();
            match word.split_once('=') {
                Some(("jobs", pattern)) => patterns.insert(0, pattern),
                Some(("user", user)) if scope.user().is_none() => {
                    scope = scope.with_user(user).map_err(|why| format!("user {why}"))?;
                }
                Some(_) => {
                    return Err("has an option that is neither jobs= nor the only user=".into());
                }
                None => break word,
            }
        };
        if !patterns.is_empty() {
            scope = scope.with_jobs(&patterns.join(",")).map_err(|why| format!("jobs {why}"))?;
        }
        let unknown = "the role must be one of read, audit, run, write, admin";
        let role = Role::from_name(role).ok_or(unknown)?;
        TokenRights { scope: scope.clone(), ..role.into() }.check()?;
        let holder = match rest.split_once(':').map(|(kind, name)| (kind, name.trim())) {
            Some(("user", name)) if is_name(name) => Holder::User(name.into()),
            Some(("group", name)) if !name.is_empty() => Holder::Group(name.into()),
            _ => return Err("begins with neither user:NAME nor group:NAME".into()),
        };
        Ok(Self { holder, role, scope })
    }
}

/// Whether a record can name a person so, and nobody can take that for another name.
fn is_name(name: &str) -> bool {
    (1..=NAME_MAX_BYTES).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
}
