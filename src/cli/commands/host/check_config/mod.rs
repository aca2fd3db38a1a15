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
use bellwether_launcher::{POLICY_KEYS, PolicyFile, parse_policy};
use bellwether_settings as settings;
use bellwether_sys::path::PathHandle;
use bellwether_sys::user;

use super::readers;
use crate::datadir::shown;
use crate::{UsageError, print};
use bellwether_agent::secrets::{self, Reader};
use bellwether_agent::{Account, AgentSettings, check};
use bellwether_config::credentials::AGENT_UNIT;
use bellwether_config::given::GivenSetting;
use bellwether_config::{World, load};
use unit::{ServiceSection, Trial, Unchecked};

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
struct CheckReport {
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
    let mut report = CheckReport::default();
    match file {
        Some(path) => report.file(path, world),
        None => report.installation(world),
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
    let mut report = CheckReport::default();
    match load::load_with_path(given, world) {
        Ok((settings, path)) => {
            let name = if path.exists() { shown(&path) } else { "the settings".into() };
            warn_of_mail_ca(&settings, &path);
            let mut errors = check_settings(&settings, &name, Reader::Myself, world);
            errors.extend(check::host(&settings));
            report.add(&name, errors, "agent");
        }
        Err(errors) => report.add("", errors, "agent"),
    }
    report.print(out, err)
}

impl CheckReport {
    /// Checks a file of any kind, and its service if it is the installed one.
    fn file(&mut self, path: &Path, world: &World) {
        match kind_of(path, &peek(path, world)) {
            FileKind::Configuration => {
                if is_same_file(path, settings::CONFIG_FILE) {
                    if let Err(why) = self.agent_service(world) {
                        return self.configuration(path, why, world);
                    }
                    // The service may read another file.
                    if self.valid.contains(settings::CONFIG_FILE) || self.see.is_some() {
                        return;
                    }
                }
                let why = Unchecked::Impossible("it is not the file of the service".into());
                self.configuration(path, why, world);
            }
            FileKind::Policy if is_same_file(path, POLICY_FILE) => {
                self.policy(path, ServiceSection::read(LAUNCHER_UNIT, world), world);
            }
            FileKind::Policy => self.add(&shown(path), check_policy(path, world), "launcher"),
            FileKind::Tokens => {
                let errors = secrets::read_token_file(path, reader_of(path)).errors;
                self.add(&shown(path), errors, "keygen");
            }
        }
    }

    /// Checks both services. If there is nothing to check, the configuration counts as missing.
    fn installation(&mut self, world: &World) {
        let launcher = ServiceSection::read(LAUNCHER_UNIT, world);
        let policy = match &launcher {
            Ok(unit) => unit.policy().unwrap_or(POLICY_FILE.into()),
            Err(_) => POLICY_FILE.into(),
        };
        let has_policy = launcher.is_ok() || !is_missing(&policy, world);
        let configuration = Path::new(settings::CONFIG_FILE);
        match self.agent_service(world) {
            Ok(()) => {}
            Err(Unchecked::Impossible(_)) if has_policy && is_missing(configuration, world) => {}
            Err(why) => self.configuration(configuration, why, world),
        }
        if has_policy {
            self.policy(&policy, launcher, world);
        }
    }

    fn agent_service(&mut self, world: &World) -> Result<(), Unchecked> {
        let unit = ServiceSection::read(AGENT_UNIT, world)?;
        let Some(command) = unit.agent_check() else {
            let why = format!("the ExecStart of {AGENT_UNIT} is not bellwether agent");
            return Err(Unchecked::Impossible(why));
        };
        let trial = unit.try_out(&command)?;
        self.valid += &trial.out;
        self.add_trial(AGENT_UNIT, trial, "agent");
        Ok(())
    }

    fn launcher_service(&mut self, unit: &ServiceSection) -> Result<(), Unchecked> {
        let trial = unit.try_out(&unit.launcher_check())?;
        self.add_trial(LAUNCHER_UNIT, trial, "launcher");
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
            Ok(settings) => {
                warn_of_mail_ca(&settings, path);
                check_settings(&settings, &name, reader_of(path), world)
            }
            Err(errors) => errors,
        };
        let left_out = "the user, sandbox, options, directories and addresses of the service";
        self.add_alone(&name, errors, left_out, unchecked, "agent");
    }

    /// Checks the policy of the service `launcher`, and whether systemd can start its process.
    fn policy(&mut self, path: &Path, launcher: Result<ServiceSection, Unchecked>, world: &World) {
        let name = shown(path);
        let mut errors = check_policy(path, world);
        if let Ok(unit) = &launcher
            && unit.policy().as_deref() == Some(path)
            && let Some(error) = other_agent_user(path, world)
        {
            errors.push(error);
        }
        let checked = match launcher {
            Ok(unit) if errors.is_empty() => self.launcher_service(&unit),
            Ok(_) => Ok(()),
            Err(why) => Err(why),
        };
        match checked {
            Ok(()) => self.add(&name, errors, "launcher"),
            Err(why) => {
                let left_out = "the unit and the credentials of the service";
                self.add_alone(&name, errors, left_out, why, "launcher");
            }
        }
    }

    /// Adds the result for a file whose service was not checked.
    fn add_alone(
        &mut self,
        name: &str,
        mut errors: Vec<String>,
        left_out: &str,
        unchecked: Unchecked,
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

fn is_same_file(path: &Path, installed: &str) -> bool {
    let Ok(real) = path.canonicalize() else { return false };
    Path::new(installed).canonicalize().is_ok_and(|installed| installed == real)
}

fn is_missing(path: &Path, world: &World) -> bool {
    (world.read_file)(path, 0).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// The user who must be able to read `path` and the secret files that it names. Root checks for the
/// `agent-user` of the policy beside `path`.
pub(crate) fn reader_of(path: &Path) -> Reader {
    if user::uid() != 0 {
        return Reader::Myself;
    }
    let policy = PolicyFile { path: path.with_file_name("launcher.conf") };
    match policy.agent(&policy.read()) {
        Ok(agent) => Reader::Agent(agent.uid, agent.gid),
        Err(_) => Reader::UnknownAgent,
    }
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
    let count = |kind| kinds.iter().filter(|&&found| found == kind).count();
    // Of equal candidates, the first one wins.
    let mut best = by_name;
    for kind in [FileKind::Configuration, FileKind::Policy, FileKind::Tokens] {
        if count(kind) > count(best) {
            best = kind;
        }
    }
    best
}

fn kind_of_line(line: &str) -> Option<FileKind> {
    let line = line.split('#').next().unwrap_or_default();
    if is_token_line(line) {
        return Some(FileKind::Tokens);
    }
    let key = line.split([' ', '\t', '=', ':']).find(|word| !word.is_empty())?;
    let is_setting = settings::find(key).is_some();
    let is_policy_key = POLICY_KEYS.iter().any(|known| known.name == key);
    match (is_setting, is_policy_key) {
        (true, false) => Some(FileKind::Configuration),
        (false, true) => Some(FileKind::Policy),
        (true, true) | (false, false) => None,
    }
}

/// Whether `line` has a hash before any `=` or `:`, or is no assignment and has a token or a role.
fn is_token_line(line: &str) -> bool {
    if let Some((key, _)) = line.split_once(['=', ':']) {
        return key.split_whitespace().any(is_hash);
    }
    let mut words = line.split([' ', '\t']).filter(|word| !word.is_empty());
    line.split_whitespace().any(is_hash)
        || words.any(|word| word.starts_with("bw_") || Role::from_name(word).is_some())
}

fn is_hash(word: &str) -> bool {
    word.len() == 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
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
    let mut errors = Vec::new();
    for (account, _) in &settings.guests.of_socket {
        if let Err(error) = account.resolve(world.find_account) {
            errors.push(format!("{name}: {error}"));
        }
    }
    errors.extend(check::files(settings, reader));
    errors
}

/// The agent does not read that file itself. The policy is beside the `configuration`.
fn warn_of_mail_ca(settings: &AgentSettings, configuration: &Path) {
    let server = settings.notifications.mail_server.as_ref();
    let Some(file) = server.and_then(|it| it.ca_file.as_deref()).map(Path::new) else { return };
    if let Some(why) = readers::about_job_user(file, &configuration.with_file_name("launcher.conf"))
    {
        warn!("mail-ca-file: no mail can be sent, because {why}");
    }
}

/// An error if the service of the agent does not run as the `agent-user` of the policy at `path`.
fn other_agent_user(path: &Path, world: &World) -> Option<String> {
    let file = PolicyFile { path: path.into() };
    let wanted = file.agent(&file.read()).ok()?.uid;
    let uid = ServiceSection::read(AGENT_UNIT, world).ok()?.uid(world)?;
    if uid == wanted {
        return None;
    }
    Some(format!("{}: agent-user: is not the User of {AGENT_UNIT}", shown(path)))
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
    let mut errors = parsed.errors.clone();
    let mut agent_uid = None;
    if parsed.agent_user.is_some() {
        match file.agent(&parsed) {
            Ok(agent) => agent_uid = Some(agent.uid),
            Err(error) => errors.push(error.to_string()),
        }
    }
    let mut names = parsed.grants.names();
    names.extend(parsed.grants.secrets.iter().flat_map(|secret| &secret.users));
    for user in names {
        if let Some(error) = user_state(user, agent_uid, world).error(user, name) {
            errors.push(error);
        }
    }
    // Only root can read these files.
    if user::uid() != 0 {
        return errors;
    }
    if let Some(dir) = &parsed.grants.spool_dir {
        // The launcher creates only the last directory.
        let path = Path::new(dir);
        let existing = if path.exists() { path } else { path.parent().unwrap_or(path) };
        if let Err(why) = PathHandle::of_root(existing) {
            errors.push(format!("{name}: spool-dir: {}: {why}", shown(path)));
        }
    }
    for secret in &parsed.grants.secrets {
        if let Some(why) = secret.error() {
            errors.push(format!("{name}: secret {}: {why}", secret.name));
        }
    }
    errors
}

/// What the launcher would find out about a user or a group in its policy.
fn user_state(name: &str, agent_uid: Option<u32>, world: &World) -> UserState {
    let account = match name.strip_prefix(GROUP_PREFIX) {
        Some(group) => Account::Group(group.into()),
        None => Account::User(name.into()),
    };
    match (world.find_account)(&account) {
        Ok(Some(_)) if matches!(account, Account::Group(_)) => UserState::Found,
        Ok(Some(uid)) => UserState::of_account(name, uid, agent_uid),
        Ok(None) => UserState::Unknown,
        Err(error) => match error.raw_os_error() {
            Some(code) => UserState::Failed(code),
            None => UserState::TimedOut,
        },
    }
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
