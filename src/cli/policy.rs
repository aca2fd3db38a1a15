//! Reads the policy file of a launcher. It has the same format as the configuration file.

use std::path::Path;

use super::setting::{GivenSetting, Setting};
use super::{file, flags, quoted};
use crate::launcher::{Grants, ParsedPolicy};
use crate::sys::file::read_of_root;
use crate::text::escape_control;

/// Longest name of a user, in bytes: `LOGIN_NAME_MAX` of Linux.
const NAME_MAX_BYTES: usize = 256;

/// Reads a policy file. One that others than root can write grants nothing.
pub(super) fn read(path: &Path) -> ParsedPolicy {
    let name = escape_control(&path.to_string_lossy());
    match read_of_root(path, file::FILE_MAX_BYTES as u64 + 1) {
        Ok(bytes) => parse(&name, &bytes),
        Err(why) => ParsedPolicy { errors: vec![format!("{name}: {why}")], ..Default::default() },
    }
}

/// The valid values and the errors in the policy file `name`, which contains `bytes`.
pub(super) fn parse(name: &str, bytes: &[u8]) -> ParsedPolicy {
    let (given, complaints) = file::parse(name, bytes, &find);
    let mut errors: Vec<String> = complaints.into_iter().map(|it| it.text).collect();
    let mut users = |key| {
        users_of(key, &given).unwrap_or_else(|error| {
            errors.push(format!("{name}: {key}: {error}"));
            Vec::new()
        })
    };
    let (agent_user, default_user) = (users("agent-user").pop(), users("default-user").pop());
    let (users, any_writer) = (users("users"), users("any-writer"));
    let spool_dir = given.iter().find(|given| given.setting.name == "spool-dir");
    let mut spool_dir = spool_dir.map(|given| given.text.clone());
    if spool_dir.take_if(|path| !path.starts_with('/')).is_some() {
        errors.push(format!("{name}: spool-dir: must begin with /"));
    }
    let grants = Grants { default_user, users, any_writer, spool_dir };
    ParsedPolicy { agent_user, grants, errors }
}

/// The users in all lines with `key`. A key that takes one user is required.
fn users_of(key: &str, given: &[GivenSetting]) -> Result<Vec<String>, String> {
    let lines = given.iter().filter(|given| given.setting.name == key);
    let names = lines.flat_map(|given| given.text.split(',')).map(str::trim);
    let names: Vec<String> = names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    match (names.len(), find(key)?.values_max) {
        (0, 1) => Err(format!("is missing; write {key} = USER")),
        (2.., 1) => Err("must be one user".into()),
        (count, max) if count > max => Err(format!("has {count} users, at most {max}")),
        _ if names.iter().any(|name| name.len() > NAME_MAX_BYTES) => {
            Err(format!("a name is longer than {NAME_MAX_BYTES} bytes"))
        }
        _ => Ok(names),
    }
}

fn find(key: &str) -> Result<&'static Setting, String> {
    let found = flags::POLICY.iter().find(|setting| setting.name == key);
    found.ok_or_else(|| {
        let near = flags::suggest(key, flags::POLICY.iter());
        let near = near.map(|near| format!("; did you mean {near}?")).unwrap_or_default();
        format!("{} is not a key of a policy file{near}", quoted(key))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_file_names_users_and_each_mistake_is_reported() {
        let good = "agent-user = bellwether # it\ndefault-user = nobody\nusers = a, b\nusers = c\n\
                    spool-dir = /var/spool/x, y\n";
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
        let grants = Grants {
            default_user: Some("nobody".into()),
            users: names(&["a", "b", "c"]),
            any_writer: Vec::new(),
            spool_dir: Some("/var/spool/x, y".into()),
        };
        let wanted = ParsedPolicy { agent_user: Some("bellwether".into()), grants, errors: vec![] };
        assert_eq!(parse("f", good.as_bytes()), wanted);
        let many = format!("{good}any-writer = {}", "x,".repeat(257));
        for (text, wanted) in [
            ("default-user = a", "f: agent-user: is missing; write agent-user = USER"),
            ("agent-user = a\ndefault-user = a, b", "f: default-user: must be one user"),
            (
                &format!("{good}user = x"),
                "f:6:1: \"user\" is not a key of a policy file; did you mean users?",
            ),
            ("agent-user = a\ndefault-user = b\nspool-dir = x", "f: spool-dir: must begin with /"),
            (
                &format!("{good}users = {}", "x".repeat(257)),
                "f: users: a name is longer than 256 bytes",
            ),
            (&many, "f: any-writer: has 257 users, at most 256"),
        ] {
            assert_eq!(parse("f", text.as_bytes()).errors, [wanted], "{text}");
        }
    }
}
