//! `bellwether check-config`: checks configuration files, policy files and token files.
//!
//! The files of the services are checked by `bellwether agent --check` in a copy of the service,
//! see [`unit`]. Where that is impossible, this process reads them, and says what it has left out.

mod unit;

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use log::warn;

use bellwether_api::Role;
use bellwether_base::exec::policy::{GROUP_PREFIX, UserState};
use bellwether_base::key_value;
use bellwether_base::text::escape_control;
use bellwether_core::settings;
use bellwether_launcher::{POLICY_KEYS, PolicyFile, parse_policy};
use bellwether_sys::path::PathHandle;
use bellwether_sys::user;

use crate::{UsageError, print};
use bellwether_agent::secrets::{self, Reader};
use bellwether_agent::{Account, AgentSettings, check};
use bellwether_config::credentials::AGENT_UNIT;
use bellwether_config::given::GivenSetting;
use bellwether_config::{World, load};
use unit::{Trial, Unchecked, Unit};

/// The policy file of the packaged launcher.
pub(crate) const POLICY_FILE: &str = "/etc/bellwether/launcher.conf";
const LAUNCHER_UNIT: &str = "bellwether-launcher.service";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FileKind {
    Configuration,
    Policy,
    Tokens,
}

/// What the checks have found so far.
#[derive(Default)]
struct Report {
    /// A line for each valid file or service.
    valid: String,
    errors: Vec<String>,
    /// The command whose help explains the first error.
    see: Option<&'static str>,
}

/// Checks `file`, or all files of the installation. Prints a line to `out` for each valid file, and
/// the errors of the others to `err`.
pub(crate) fn run(
    file: Option<&Path>,
    world: &World,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> ExitCode {
    let mut report = Report::default();
    let Some(path) = file else {
        report.installation(world);
        return report.print(out, err);
    };
    let real = path.canonicalize().ok();
    let is = |installed: &str| real.is_some() && real == Path::new(installed).canonicalize().ok();
    let other_file = || Unchecked::Impossible("it is not the file of the service".into());
    match kind_of(path, &peek(path, world)) {
        FileKind::Configuration if is(settings::CONFIG_FILE) => match report.agent_service(world) {
            Ok(()) if report.valid.contains(settings::CONFIG_FILE) || report.see.is_some() => {}
            Ok(()) => report.configuration(path, other_file(), world),
            Err(why) => report.configuration(path, why, world),
        },
        FileKind::Configuration => report.configuration(path, other_file(), world),
        FileKind::Policy if is(POLICY_FILE) => {
            report.policy(path, Unit::read(LAUNCHER_UNIT, world), world);
        }
        FileKind::Policy => {
            report.add(&shown(path), check_policy(path, world), "launcher");
        }
        FileKind::Tokens => {
            let errors = secrets::read_token_file(path, reader_of(path)).errors;
            report.add(&shown(path), errors, "keygen");
        }
    }
    report.print(out, err)
}

/// Checks whether this process could become an agent with the flags `given`.
pub(crate) fn run_for_agent(
    given: Vec<GivenSetting>,
    world: &World,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> ExitCode {
    let (name, errors) = match load::load_with_path(given, world) {
        Ok((settings, path)) => {
            let name = if path.exists() { shown(&path) } else { "the settings".into() };
            let mut errors = check_settings(&settings, &name, Reader::Myself, world);
            errors.extend(check::host(&settings));
            (name, errors)
        }
        Err(errors) => (String::new(), errors),
    };
    let mut report = Report::default();
    report.add(&name, errors, "agent");
    report.print(out, err)
}

impl Report {
    /// Checks both services. If there is nothing to check, the configuration counts as missing.
    fn installation(&mut self, world: &World) {
        let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
        let exists = |path: &Path| !(world.read_file)(path, 0).is_err_and(is_missing);
        let launcher = Unit::read(LAUNCHER_UNIT, world);
        let policy = launcher.as_ref().ok().and_then(Unit::policy).unwrap_or(POLICY_FILE.into());
        let has_policy = launcher.is_ok() || exists(&policy);
        let configuration = Path::new(settings::CONFIG_FILE);
        match self.agent_service(world) {
            Ok(()) => {}
            Err(Unchecked::Impossible(_)) if has_policy && !exists(configuration) => {}
            Err(why) => self.configuration(configuration, why, world),
        }
        if has_policy {
            self.policy(&policy, launcher, world);
        }
    }

    fn agent_service(&mut self, world: &World) -> Result<(), Unchecked> {
        let unit = Unit::read(AGENT_UNIT, world)?;
        let why = || format!("the ExecStart of {AGENT_UNIT} is not bellwether agent");
        let command = unit.agent_check().ok_or_else(|| Unchecked::Impossible(why()))?;
        let trial = unit.try_out(&command)?;
        self.valid += &trial.out;
        self.add_trial(AGENT_UNIT, trial, "agent");
        Ok(())
    }

    fn add_trial(&mut self, name: &str, trial: Trial, help: &'static str) {
        for warning in &trial.warnings {
            warn!("{warning}");
        }
        self.add(name, trial.errors, help);
    }

    /// Checks a configuration file by itself, because its service is `unchecked`.
    fn configuration(&mut self, path: &Path, unchecked: Unchecked, world: &World) {
        let name = shown(path);
        let errors = match load::load_file(path, world) {
            Ok(settings) => check_settings(&settings, &name, reader_of(path), world),
            Err(errors) => errors,
        };
        let left_out = "the user, sandbox, options, directories and addresses of the service";
        self.add_alone(&name, errors, (left_out, unchecked), "agent");
    }

    /// Checks the policy of the service `launcher`, and whether systemd can start its process.
    fn policy(&mut self, path: &Path, launcher: Result<Unit, Unchecked>, world: &World) {
        let name = shown(path);
        let mut errors = check_policy(path, world);
        if launcher.as_ref().is_ok_and(|unit| unit.policy().is_some_and(|it| it == path)) {
            errors.extend(other_agent_user(path, world));
        }
        let trial = |unit: Unit| {
            if errors.is_empty() {
                self.add_trial(LAUNCHER_UNIT, unit.try_out(&unit.launcher_check())?, "launcher");
            }
            Ok(())
        };
        match launcher.and_then(trial) {
            Ok(()) => self.add(&name, errors, "launcher"),
            Err(why) => {
                let left_out = "the unit and the credentials of the service";
                self.add_alone(&name, errors, (left_out, why), "launcher");
            }
        }
    }

    /// Adds the result for a file whose service was not checked.
    fn add_alone(
        &mut self,
        name: &str,
        mut errors: Vec<String>,
        (left_out, unchecked): (&str, Unchecked),
        help: &'static str,
    ) {
        match unchecked {
            Unchecked::Impossible(why) if errors.is_empty() => {
                warn!("{name}: was checked without {left_out}: {why}");
            }
            Unchecked::Impossible(_) => {}
            Unchecked::Failed(error) => errors.push(error),
        }
        self.add(name, errors, help);
    }

    fn add(&mut self, name: &str, errors: Vec<String>, help: &'static str) {
        if errors.is_empty() {
            self.valid += &format!("{name}: OK\n");
        } else {
            self.see.get_or_insert(help);
        }
        self.errors.extend(errors);
    }

    fn print(self, out: &mut dyn Write, err: &mut dyn Write) -> ExitCode {
        let Self { valid, errors, see } = self;
        let code = print(&valid, out);
        if errors.is_empty() { code } else { UsageError { errors, see }.report(err) }
    }
}

fn shown(path: &Path) -> String {
    escape_control(&path.to_string_lossy())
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

/// The errors in the files and accounts that the `settings` of the file `name` refer to.
fn check_settings(
    settings: &AgentSettings,
    name: &str,
    reader: Reader,
    world: &World,
) -> Vec<String> {
    for warning in &settings.warnings {
        warn!("{warning}");
    }
    let accounts = settings.guests.of_socket.iter();
    let unknown = accounts.filter_map(|(account, _)| account.resolve(world.find_account).err());
    let mut errors: Vec<String> = unknown.map(|error| format!("{name}: {error}")).collect();
    errors.extend(check::files(settings, reader));
    errors
}

/// An error if the service of the agent does not run as the `agent-user` of the policy at `path`.
fn other_agent_user(path: &Path, world: &World) -> Option<String> {
    let file = PolicyFile { path: path.into() };
    let (wanted, _) = file.agent(&file.read()).ok()?;
    let uid = Unit::read(AGENT_UNIT, world).ok()?.uid(world)?;
    (uid != wanted).then(|| format!("{}: agent-user: is not the User of {AGENT_UNIT}", shown(path)))
}

/// The errors in a policy file, and the users and groups in it that no job could have.
fn check_policy(path: &Path, world: &World) -> Vec<String> {
    let name = &shown(path);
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
    let mut names = parsed.grants.names();
    names.extend(parsed.grants.secrets.iter().flat_map(|secret| &secret.users));
    for user in names {
        let group = user.strip_prefix(GROUP_PREFIX).map(|name| Account::Group(name.into()));
        let account = group.clone().unwrap_or_else(|| Account::User(user.clone()));
        let state = match (world.find_account)(&account) {
            Ok(Some(_)) if group.is_some() => UserState::Found,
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
    if let Some(dir) = &parsed.grants.spool_dir {
        // The launcher creates only the last directory.
        let path = Path::new(dir);
        let existing = if path.exists() { path } else { path.parent().unwrap_or(path) };
        let error = PathHandle::of_root(existing).err();
        errors.extend(error.map(|why| format!("{name}: spool-dir: {}: {why}", shown(path))));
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
