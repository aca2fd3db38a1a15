//! `bellwether check-config`: checks configuration files, policy files and token files.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use log::warn;

use bellwether_api::Role;
use bellwether_base::exec::policy::UserState;
use bellwether_base::key_value;
use bellwether_base::text::escape_control;
use bellwether_core::settings;
use bellwether_launcher::{POLICY_KEYS, PolicyFile, parse_policy};
use bellwether_sys::{clock, user};

use crate::agent::Account;
use crate::agent::secrets::{self, Reader};
use crate::cli::{UsageError, print};
use crate::config::{World, load};

/// The policy file of the packaged launcher.
pub(in crate::cli) const POLICY_FILE: &str = "/etc/bellwether/launcher.conf";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FileKind {
    Configuration,
    Policy,
    Tokens,
}

/// Checks `file`, or all files of the installation. Prints a line to `out` for each valid file, and
/// the errors of the others to `err`.
pub(in crate::cli) fn run(
    file: Option<&Path>,
    world: &World,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> ExitCode {
    let files = match file {
        Some(path) => vec![(path, kind_of(path, &peek(path, world)))],
        None => installed(world),
    };
    let mut valid = String::new();
    let mut errors = Vec::new();
    let mut see = None;
    for (path, kind) in files {
        let name = escape_control(&path.to_string_lossy());
        let reader = reader_of(path);
        let (found, help) = match kind {
            FileKind::Configuration => (check_configuration(path, reader, world), "agent"),
            FileKind::Policy => (check_policy(path, &name, world), "launcher"),
            FileKind::Tokens => (secrets::read_token_file(path, reader).errors, "keygen"),
        };
        if found.is_empty() {
            valid += &format!("{name}: OK\n");
        } else {
            see.get_or_insert(help);
        }
        errors.extend(found);
    }
    let code = print(&valid, out);
    if errors.is_empty() { code } else { UsageError { errors, see }.report(err) }
}

/// The files in `/etc/bellwether`. If there are none, the configuration file counts as missing.
fn installed(world: &World) -> Vec<(&'static Path, FileKind)> {
    let configuration = (Path::new(settings::CONFIG_FILE), FileKind::Configuration);
    let mut files = vec![configuration, (Path::new(POLICY_FILE), FileKind::Policy)];
    let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
    files.retain(|(path, _)| !(world.read_file)(path, 0).is_err_and(is_missing));
    if files.is_empty() { vec![configuration] } else { files }
}

/// The user who must be able to read `path` and the secret files that it names. Root checks for the
/// `agent-user` of the policy beside `path`.
pub(super) fn reader_of(path: &Path) -> Reader {
    if user::uid() != 0 {
        return Reader::Myself;
    }
    let policy = PolicyFile { path: path.with_file_name("launcher.conf") };
    policy.agent(&policy.read()).map_or(Reader::UnknownAgent, |(uid, gid)| Reader::Agent(uid, gid))
}

/// The content of a regular file. A pipe can be read only once, and only be a configuration file.
fn peek(path: &Path, world: &World) -> String {
    if !path.is_file() {
        return String::new();
    }
    let bytes = (world.read_file)(path, key_value::FILE_MAX_BYTES as u64);
    String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
}

/// The kind of file that most lines of `text` belong to. Without such lines, the name decides.
fn kind_of(path: &Path, text: &str) -> FileKind {
    let by_name = match path.file_name().and_then(|name| name.to_str()) {
        Some("launcher.conf") => FileKind::Policy,
        Some("tokens") => FileKind::Tokens,
        _ => FileKind::Configuration,
    };
    let kinds: Vec<FileKind> = text.split(['\n', '\r']).filter_map(kind_of_line).collect();
    let lines = |kind: &FileKind| kinds.iter().filter(|found| *found == kind).count();
    // Of equal candidates, the last one wins.
    let candidates = [FileKind::Tokens, FileKind::Policy, FileKind::Configuration, by_name];
    candidates.into_iter().max_by_key(lines).unwrap_or(by_name)
}

fn kind_of_line(line: &str) -> Option<FileKind> {
    let line = line.split('#').next().unwrap_or_default();
    let mut words = line.split([' ', '\t', '=', ':']).filter(|word| !word.is_empty());
    let key = words.clone().next()?;
    let is_hash = |word: &str| word.len() == 64 && word.bytes().all(|b| b.is_ascii_hexdigit());
    let of_token =
        |word: &str| is_hash(word) || word.starts_with("bw_") || Role::from_name(word).is_some();
    let is_setting = settings::find(key).is_some();
    match (is_setting, POLICY_KEYS.iter().any(|known| known.name == key)) {
        _ if line.split(['=', ':']).next()?.split_whitespace().any(is_hash) => {
            Some(FileKind::Tokens)
        }
        _ if !line.contains(['=', ':']) && words.any(of_token) => Some(FileKind::Tokens),
        (true, false) => Some(FileKind::Configuration),
        (false, true) => Some(FileKind::Policy),
        (true, true) | (false, false) => None,
    }
}

/// The errors in a configuration file, and in the files and accounts that it names.
fn check_configuration(path: &Path, reader: Reader, world: &World) -> Vec<String> {
    let settings = match load::load_file(path, world) {
        Ok(settings) => settings,
        Err(errors) => return errors,
    };
    for warning in &settings.warnings {
        warn!("{warning}");
    }
    let name = escape_control(&path.to_string_lossy());
    let accounts = settings.guests.of_socket.iter();
    let unknown = accounts.filter_map(|(account, _)| account.resolve(world.find_account).err());
    let mut errors: Vec<String> = unknown.map(|error| format!("{name}: {error}")).collect();
    errors.extend(settings.peers.and_then(|peers| secrets::read(&peers.keys, reader).err()));
    errors.extend(
        settings
            .values
            .token_file
            .iter()
            .flat_map(|path| secrets::read_token_file(path, reader).errors),
    );
    errors.extend(
        settings.mail_password_file.and_then(|path| secrets::read_password(&path, reader).err()),
    );
    if let Some(files) = &settings.tls {
        let now = clock::now().wall;
        match files.read_valid(reader, now) {
            Ok(server) => {
                files.date_warning(server.validity(), now).inspect(|warning| warn!("{warning}"));
            }
            Err(error) => errors.push(error),
        }
    }
    errors
}

/// The errors in a policy file, and the users in it as whom no job could run.
fn check_policy(path: &Path, name: &str, world: &World) -> Vec<String> {
    let file = PolicyFile { path: path.into() };
    let mut parsed = file.read();
    // A draft that does not belong to root yet is checked, too.
    if let Ok(bytes) = (world.read_file)(path, key_value::FILE_MAX_BYTES as u64 + 1) {
        let content = parse_policy(name, &bytes);
        if content != parsed {
            parsed.errors.extend(content.errors);
            parsed.agent_user = content.agent_user;
            parsed.grants = content.grants;
        }
    }
    let agent = if parsed.agent_user.is_some() { file.agent(&parsed).map(Some) } else { Ok(None) };
    let mut errors = parsed.errors;
    errors.extend(agent.as_ref().err().map(ToString::to_string));
    let agent_uid = agent.ok().flatten().map(|(uid, _)| uid);
    for user in parsed.grants.names() {
        let state = match (world.find_account)(&Account::User(user.clone())) {
            Ok(Some(uid)) => UserState::of_account(user, uid, agent_uid),
            Ok(None) => UserState::Unknown,
            Err(error) => error.raw_os_error().map_or(UserState::TimedOut, UserState::Failed),
        };
        errors.extend(state.error(user, name));
    }
    // Only root can read these files.
    if user::uid() != 0 {
        return errors;
    }
    for secret in &parsed.grants.secrets {
        errors.extend(secret.error().map(|why| format!("{name}: secret {}: {why}", secret.name)));
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_recognized_by_its_lines_even_if_some_are_wrong() {
        for (name, text, kind) in [
            ("f", "", FileKind::Configuration),
            ("f", "spool-dir = /x", FileKind::Configuration),
            ("f", "anonymous = read\nusers = a", FileKind::Configuration),
            ("f", "anonymous: read", FileKind::Configuration),
            ("f", "# tag = a=b\nagent-usr = a\nusers=b\nspool-dir = /x", FileKind::Policy),
            ("launcher.conf", "usres = a", FileKind::Policy),
            ("tokens", "# none", FileKind::Tokens),
            ("f", "ann read", FileKind::Tokens),
            ("f", "bw_secret", FileKind::Tokens),
            ("f", &format!("server raed {}", "0".repeat(64)), FileKind::Tokens),
        ] {
            assert_eq!(kind_of(Path::new(name), text), kind, "{name}: {text}");
        }
    }
}
