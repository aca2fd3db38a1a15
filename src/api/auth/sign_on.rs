//! The people whom a sign-on proxy names in header fields, and their roles (`proxy-role`).
//!
//! The agent believes these fields only from the user that has the `socket-role` `proxy`.

use std::str::FromStr;

use bellwether_http::Request;
use bellwether_scheduler::audit::{Actor, Principal};

use super::caller::{Caller, CallerOrigin, Grant, SignOnError};
use super::role::Role;
use super::scope::Scope;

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
    grant: Grant,
}

/// To whom a [`ProxyRole`] applies.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Holder {
    User(String),
    Group(String),
}

/// The person whom `request` names, with the grants that `rules` give; `None` if it has none of the
/// fields of a proxy.
pub fn signed_on(request: &Request, rules: &[ProxyRole]) -> Option<Caller> {
    let user_fields: Vec<&str> = request.headers.all(USER_FIELD).collect();
    let group_fields: Vec<&str> = request.headers.all(GROUPS_FIELD).collect();
    if user_fields.is_empty() && group_fields.is_empty() {
        return None;
    }
    // A second field may be the client's, which the proxy has failed to remove.
    let user = match user_fields[..] {
        [user] if is_name(user) && group_fields.len() <= 1 => user,
        _ => return Some(refused(Actor::anonymous(None), SignOnError::NoUser)),
    };
    let group_field = group_fields.first().unwrap_or(&"");
    let groups: Vec<&str> = group_field.split(',').map(str::trim).collect();

    let mut grants = Vec::new();
    for rule in rules {
        let applies = match &rule.holder {
            Holder::User(name) => name == user,
            Holder::Group(name) => groups.contains(&name.as_str()),
        };
        if applies {
            add_grant(&mut grants, &rule.grant);
        }
    }
    let who = Actor::at_socket(Principal::SignedOn(user.to_owned()), None);
    if grants.is_empty() {
        return Some(refused(who, SignOnError::NoRole));
    }
    Some(Caller::with_grants(who, grants))
}

fn refused(who: Actor, why: SignOnError) -> Caller {
    Caller::new(None, who, CallerOrigin::NotSignedOn(why))
}

/// Adds `new` to `grants`. A request has one scope, so grants that differ only in their patterns
/// become one: a list then has the jobs of both.
fn add_grant(grants: &mut Vec<Grant>, new: &Grant) {
    for grant in grants.iter_mut() {
        if let Some(scope) = merged_scope(grant, new) {
            grant.scope = scope;
            return;
        }
    }
    grants.push(new.clone());
}

/// The scope with the patterns of both grants; `None` if they differ in more than their patterns,
/// or have too many.
fn merged_scope(first: &Grant, second: &Grant) -> Option<Scope> {
    if first.role != second.role || first.scope.user() != second.scope.user() {
        return None;
    }
    // A scope without patterns has all names, and would lose some.
    if first.scope.patterns().is_empty() || second.scope.patterns().is_empty() {
        return None;
    }
    let patterns = [first.scope.patterns(), second.scope.patterns()].concat();
    first.scope.clone().with_jobs(&patterns.join(",")).ok()
}

impl FromStr for ProxyRole {
    /// A clause that can follow the name of the setting.
    type Err = String;

    /// Reads `group:NAME ROLE jobs=PATTERN user=NAME`, from the end: a name may have spaces.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut rest = text.trim();
        let mut patterns = Vec::new();
        let mut scope = Scope::ALL_JOBS;
        let role_name = loop {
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
        let Some(role) = Role::from_name(role_name) else {
            return Err("the role must be one of read, audit, run, write, admin".into());
        };
        role.check_scope(&scope)?;
        let Some(holder) = Holder::parse(rest) else {
            return Err("begins with neither user:NAME nor group:NAME".into());
        };
        Ok(Self { holder, grant: Grant { role, scope } })
    }
}

impl Holder {
    /// Reads `user:NAME` or `group:NAME`.
    fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        let name = name.trim();
        match kind {
            "user" if is_name(name) => Some(Self::User(name.into())),
            "group" if !name.is_empty() => Some(Self::Group(name.into())),
            _ => None,
        }
    }
}

/// Whether a record can name a person so, and nobody can take that for another name.
fn is_name(name: &str) -> bool {
    (1..=NAME_MAX_BYTES).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
}
