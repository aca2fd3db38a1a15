//! The policy file of a launcher: its keys and its parser. It has the same format as the
//! configuration file.

use std::ffi::CString;
use std::io::{self, Read};
use std::path::PathBuf;

use bellwether_base::english::did_you_mean;
use bellwether_base::exec::policy::GROUP_PREFIX;
use bellwether_base::exec::unit::check_pattern;
use bellwether_base::key_value::{self, Assignment, Key};
use bellwether_base::text::{escape_control, nearest};
use bellwether_sys::path::PathHandle;
use bellwether_sys::user;

use super::grants::Grants;
use super::secret_source::SecretGrant;
use crate::rights::AgentIds;

/// Longest name of a user, in bytes: `LOGIN_NAME_MAX` of Linux.
const NAME_MAX_BYTES: usize = 256;
/// Maximum number of users that one key names.
const USERS_MAX: usize = 256;
/// Maximum number of names and patterns of units.
const UNITS_MAX: usize = 512;
/// Maximum number of lines with the key `secret`.
const SECRET_LINES_MAX: usize = 1_024;

/// The keys of a policy file.
pub const POLICY_KEYS: &[PolicyKey] = &[
    PolicyKey {
        name: "agent-user",
        placeholder: "USER",
        values_max: 1,
        help: "The user that the agent runs as. No job may have it. Required.",
    },
    PolicyKey {
        name: "default-user",
        placeholder: "USER",
        values_max: 1,
        help: "The user of jobs that do not set run_as_user. Required.",
    },
    PolicyKey {
        name: "users",
        placeholder: "USER",
        values_max: USERS_MAX,
        help: "The users that jobs may name. group:NAME stands for the members of a group. root \
               is only allowed if it is written here, and not as a member.",
    },
    PolicyKey {
        name: "any-writer",
        placeholder: "USER",
        values_max: USERS_MAX,
        help: "Users that jobs may also name, and for which the role write is enough. \
               Other users need the role admin. For group:NAME, that role is enough for the \
               members that getent(1) lists.",
    },
    PolicyKey {
        name: "units",
        placeholder: "UNIT",
        values_max: UNITS_MAX,
        help: "The services of systemd that jobs may start with their key unit, such as \
               backup.service. * stands for any characters, also for the instance of a template. \
               A unit runs as the user that its file names, which need not be in users.",
    },
    PolicyKey {
        name: "secret",
        placeholder: "NAME FILE USER...",
        values_max: SECRET_LINES_MAX,
        help: "Gives the content of FILE to the jobs of these users that have NAME in their key \
               secrets. FILE is an absolute path that only root can read and change, or \
               credential:ID for a credential of the launcher's service. Each line has one secret. \
               A user may be group:NAME.",
    },
    PolicyKey {
        name: "spool-dir",
        placeholder: "DIR",
        values_max: 1,
        help: "Keeps the output of runs in DIR, which is created if needed. It must belong to \
               root, and only root may be able to change the directories above it. A change takes \
               effect when the launcher is started or reloaded. Default: the directory spool in \
               the data directory.",
    },
];

/// A key of a policy file.
#[derive(Debug)]
pub struct PolicyKey {
    /// Its name.
    pub name: &'static str,
    /// What stands for its value in messages and in the man page.
    pub placeholder: &'static str,
    /// Maximum number of values.
    pub values_max: usize,
    /// Its description in the man page.
    pub help: &'static str,
}

impl Key for PolicyKey {
    fn name(&self) -> &str {
        self.name
    }

    fn placeholder(&self) -> &str {
        self.placeholder
    }

    fn is_repeatable(&self) -> bool {
        self.values_max > 1
    }
}

/// The content of a policy file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ParsedPolicy {
    /// The user that the agent runs as. No job may have it.
    pub agent_user: Option<String>,
    /// What the valid lines grant.
    pub grants: Grants,
    /// All errors. Each begins with the path of the file.
    pub errors: Vec<String>,
}

/// A policy file.
#[derive(Clone, Debug)]
pub struct PolicyFile {
    /// Its path.
    pub path: PathBuf,
}

impl PolicyFile {
    /// Reads and checks the file. One that others than root can write or replace grants nothing.
    pub fn read(&self) -> ParsedPolicy {
        let name = self.name();
        match self.read_bytes() {
            Ok(bytes) => parse_policy(&name, &bytes),
            Err(why) => {
                ParsedPolicy { errors: vec![format!("{name}: {why}")], ..Default::default() }
            }
        }
    }

    fn read_bytes(&self) -> io::Result<Vec<u8>> {
        let file = PathHandle::of_root_file(&self.path)?.open_for_reading(&self.path)?;
        let mut bytes = Vec::new();
        file.take(key_value::FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// The user and the group of the agent that `parsed` names. This may wait for a name service.
    ///
    /// # Errors
    /// `InvalidInput` if the file must be corrected; `Other` if the user may be found later.
    pub fn agent(&self, parsed: &ParsedPolicy) -> io::Result<AgentIds> {
        let Some(name) = &parsed.agent_user else {
            return Err(invalid(&parsed.errors.join("; ")));
        };
        let key = format!("{}: agent-user", self.name());
        match user::look_up_name(&CString::new(name.as_str())?) {
            Ok(Some(account)) if account.uid != 0 => {
                Ok(AgentIds { uid: account.uid, gid: account.gid })
            }
            Ok(Some(_)) => Err(invalid(&format!("{key}: an agent that is root needs no policy"))),
            Ok(None) => Err(io::Error::other(self.unknown_agent(name))),
            Err(error) => Err(io::Error::other(format!("{key}: cannot be looked up: {error}"))),
        }
    }

    pub(crate) fn unknown_agent(&self, name: &str) -> String {
        format!("{}: agent-user: there is no user {name:?} on this host", self.name())
    }

    pub(crate) fn name(&self) -> String {
        escape_control(&self.path.to_string_lossy())
    }
}

/// The valid values and the errors in the policy file `name`, which contains `bytes`.
pub fn parse_policy(name: &str, bytes: &[u8]) -> ParsedPolicy {
    let (lines, syntax_errors) = key_value::parse(name, bytes, find_key);
    let errors = syntax_errors.into_iter().map(|error| error.message).collect();
    let mut parser = ValueParser { file_name: name, lines: &lines, errors };
    let agent_user = parser.users("agent-user").pop();
    let grants = Grants {
        default_user: parser.users("default-user").pop(),
        users: parser.users("users"),
        any_writer: parser.users("any-writer"),
        spool_dir: parser.spool_dir(),
        secrets: parser.secrets(),
        units: parser.units(),
    };
    ParsedPolicy { agent_user, grants, errors: parser.errors }
}

/// Parses the values of each key. It leaves out an invalid value, and notes the error.
struct ValueParser<'a> {
    file_name: &'a str,
    lines: &'a [Assignment<'a, PolicyKey>],
    errors: Vec<String>,
}

impl<'a> ValueParser<'a> {
    /// The users in all lines with `key`; none if there is an error.
    fn users(&mut self, key: &'static str) -> Vec<String> {
        let mut names = Vec::new();
        for line in self.lines_with(key) {
            names.extend(list_items(line.value).map(str::to_owned));
        }
        if let Err(why) = check_users(key, &names) {
            self.add_error(key, &why);
            return Vec::new();
        }
        names
    }

    fn spool_dir(&mut self) -> Option<String> {
        let path = self.lines_with("spool-dir").first()?.value;
        if !path.starts_with('/') {
            self.add_error("spool-dir", "must begin with /");
            return None;
        }
        Some(path.to_owned())
    }

    fn secrets(&mut self) -> Vec<SecretGrant> {
        let mut secrets = Vec::new();
        for line in self.lines_with("secret") {
            match SecretGrant::parse(line.value) {
                Ok(secret) => secrets.push(secret),
                Err(why) => self.add_line_error(line, why),
            }
        }
        if secrets.len() > SECRET_LINES_MAX {
            self.add_error("secret", &format!("has more than {SECRET_LINES_MAX} lines"));
            secrets.truncate(SECRET_LINES_MAX);
        }
        secrets
    }

    fn units(&mut self) -> Vec<String> {
        let mut units = Vec::new();
        for line in self.lines_with("units") {
            for pattern in list_items(line.value) {
                match check_pattern(pattern) {
                    Ok(()) => units.push(pattern.to_owned()),
                    Err(why) => self.add_line_error(line, why),
                }
            }
        }
        if units.len() > UNITS_MAX {
            self.add_error("units", &format!("has more than {UNITS_MAX} units"));
            units.truncate(UNITS_MAX);
        }
        units
    }

    fn lines_with(&self, key: &str) -> Vec<&'a Assignment<'a, PolicyKey>> {
        self.lines.iter().filter(|line| line.key.name == key).collect()
    }

    fn add_error(&mut self, key: &str, why: &str) {
        self.errors.push(format!("{}: {key}: {why}", self.file_name));
    }

    fn add_line_error(&mut self, line: &Assignment<'_, PolicyKey>, why: &str) {
        let Assignment { key, line, column, .. } = line;
        self.errors.push(format!("{}:{line}:{column}: {}: {why}", self.file_name, key.name));
    }
}

/// The items of a list with commas.
fn list_items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Checks all users that `key` names. A key that takes one user is required.
fn check_users(key: &str, names: &[String]) -> Result<(), String> {
    let max = find_key(key)?.values_max;
    if max == 1 {
        match names {
            [] => return Err(format!("is missing; write {key} = USER")),
            [name] if name.starts_with(GROUP_PREFIX) => {
                return Err("must be a user, not a group".into());
            }
            [_] => {}
            _ => return Err("must be one user".into()),
        }
    }
    if names.len() > max {
        return Err(format!("has {} users, at most {max}", names.len()));
    }
    if names.iter().any(|name| name.len() > NAME_MAX_BYTES) {
        return Err(format!("a name is longer than {NAME_MAX_BYTES} bytes"));
    }
    Ok(())
}

fn find_key(name: &str) -> Result<&'static PolicyKey, String> {
    if let Some(key) = POLICY_KEYS.iter().find(|key| key.name == name) {
        return Ok(key);
    }
    let normalized = name.to_lowercase().replace('_', "-");
    let similar = match POLICY_KEYS.iter().find(|key| key.name == normalized) {
        Some(key) => Some(key.name),
        None => nearest(&normalized, POLICY_KEYS.iter().map(|key| key.name)),
    };
    let shown = key_value::unknown_key(name, similar.is_some());
    Err(format!("{shown} is not a key of a policy file{}", did_you_mean(similar)))
}

pub(crate) fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_file_names_users_and_each_mistake_is_reported() {
        let good = "agent-user = bellwether # it\ndefault-user = nobody\nusers = a, b\nusers = c\n\
                    spool-dir = /var/spool/x, y\nsecret = db /etc/db a, b\n";
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
        let grants = Grants {
            default_user: Some("nobody".into()),
            users: names(&["a", "b", "c"]),
            any_writer: Vec::new(),
            units: names(&["a.service", "b-*"]),
            spool_dir: Some("/var/spool/x, y".into()),
            secrets: vec![SecretGrant {
                name: "db".into(),
                source: "/etc/db".into(),
                users: names(&["a", "b"]),
            }],
        };
        let wanted = ParsedPolicy { agent_user: Some("bellwether".into()), grants, errors: vec![] };
        assert_eq!(parse_policy("f", format!("{good}units = a.service, b-*").as_bytes()), wanted);
        let many = format!("{good}any-writer = {}", "x,".repeat(257));
        for (text, wanted) in [
            ("default-user = a", "f: agent-user: is missing; write agent-user = USER"),
            ("agent-user = a\ndefault-user = a, b", "f: default-user: must be one user"),
            (
                "agent-user = a\ndefault-user = group:a",
                "f: default-user: must be a user, not a group",
            ),
            (
                &format!("{good}user = x"),
                "f:7:1: \"user\" is not a key of a policy file; did you mean users?",
            ),
            ("agent-user = a\ndefault-user = b\nspool-dir = x", "f: spool-dir: must begin with /"),
            (
                &format!("{good}users = {}", "x".repeat(257)),
                "f: users: a name is longer than 256 bytes",
            ),
            (&format!("{good}units = {}", "x*,".repeat(513)), "f: units: has more than 512 units"),
            (
                &format!("{good}units = c"),
                "f:7:9: units: is not the name of a service, such as backup.service",
            ),
            (&many, "f: any-writer: has 257 users, at most 256"),
            (
                &format!("{good}secret = db hunter2"),
                "f:7:10: secret: must be a name, a file and the users that get it",
            ),
            (
                &format!("{good}secret = db credential:../x a"),
                "f:7:10: secret: the file must be an absolute path, or credential:NAME",
            ),
            (
                &format!("{good}{}", "secret = a credential:b c\n".repeat(SECRET_LINES_MAX)),
                "f: secret: has more than 1024 lines",
            ),
        ] {
            assert_eq!(parse_policy("f", text.as_bytes()).errors, [wanted], "{text}");
        }
    }
}
