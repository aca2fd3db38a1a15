//! Lets systemd run a check in a temporary copy of a service.
//!
//! The copy has the section `[Service]` of the unit and its drop-ins, so systemd itself gives the
//! check the user, the sandbox, the environment and the credentials of the service. Only the
//! settings about commands and their life cycle are replaced. See systemd.service(5).

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use bellwether_base::text::escape_control;
use bellwether_sys::user;

use bellwether_agent::Account;
use bellwether_config::World;
use bellwether_config::credentials::CHECK_UNIT_PREFIX;

/// The directory of units that last until the next boot. It exists if systemd runs, sd_booted(3).
const UNITS: &str = "/run/systemd/system";

/// The beginnings of the keys that a copy does not have.
const LEFT_OUT: [&str; 22] = [
    "BusName",
    "ExecCondition",
    "ExecReload",
    "ExecStart",
    "ExecStop",
    "ExitType",
    "FailureAction",
    "Kill",
    "NotifyAccess",
    "PIDFile",
    "RemainAfterExit",
    "RemoveIPC",
    "Restart",
    "RuntimeDirectoryPreserve",
    "RuntimeMaxSec",
    "Sockets",
    "Standard",
    "StartLimit",
    "SuccessExitStatus",
    "Timeout",
    "Type",
    "Watchdog",
];

/// The start of a copy. The runtime directory must stay, because the service may be using it.
const HEAD: &str = "\
[Unit]
Description=bellwether check-config
DefaultDependencies=no
CollectMode=inactive-or-failed
[Service]
Type=oneshot
TimeoutStartSec=60
RuntimeDirectoryPreserve=yes
";

/// The section `[Service]` of a unit with its drop-ins.
#[derive(Debug)]
pub(super) struct ServiceSection {
    name: &'static str,
    entries: Vec<(String, String)>,
}

/// Why a service cannot be checked.
#[derive(Debug)]
pub(super) enum Unchecked {
    /// This host or this caller does not allow it, for this reason.
    Impossible(String),
    /// It should be possible, but this has gone wrong.
    Failed(String),
}

/// What a command in a copy has printed.
#[derive(Debug)]
pub(super) struct Trial {
    pub(super) out: String,
    pub(super) warnings: Vec<String>,
    /// Empty if, and only if, the command has succeeded.
    pub(super) errors: Vec<String>,
}

impl ServiceSection {
    /// The unit `name`, as the next start would use it.
    pub(super) fn read(name: &'static str, world: &World) -> Result<Self, Unchecked> {
        let impossible = |why: &str| Err(Unchecked::Impossible(why.into()));
        if !Path::new(UNITS).is_dir() {
            return impossible("systemd does not run here; see --check in bellwether help agent");
        }
        if user::uid() != 0 {
            return impossible("only root can check that");
        }
        let shown = show(name)?;
        let property = |key: &str| {
            let value = shown.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
            value.unwrap_or_default()
        };
        if property("LoadState") != "loaded" {
            return impossible(&format!("systemd has no usable {name}"));
        }
        if property("NeedDaemonReload") == "yes" {
            let why = "has changed on disk, which a restart ignores; run: systemctl daemon-reload";
            return Err(Unchecked::Failed(format!("{name}: {why}")));
        }
        let mut text = String::new();
        let drop_ins = property("DropInPaths").split_whitespace();
        for path in [property("FragmentPath")].into_iter().chain(drop_ins) {
            let failed = |error| Unchecked::Failed(format!("{path}: cannot be read: {error}"));
            text += &String::from_utf8_lossy(&fs::read(path).map_err(failed)?);
            // A section ends with its file.
            text += "\n\n[]\n";
        }
        let unit = Self::parse(name, &text);
        if unit.would_take_over(world) {
            return impossible(&format!("the user of {name} does not own its StateDirectory yet"));
        }
        Ok(unit)
    }

    /// The command line of the agent with the option `--check`. `None` for another program, such as
    /// a script, which could start a real agent.
    pub(super) fn agent_check(&self) -> Option<String> {
        let line = self.values("ExecStart").pop()?;
        // This prefix would hide a failure.
        let (program, rest) = line.trim_start_matches('-').split_once(char::is_whitespace)?;
        let options = rest.trim_start().strip_prefix("agent")?;
        let is_agent = Path::new(program).ends_with("bellwether")
            && options.chars().next().is_none_or(char::is_whitespace);
        is_agent.then(|| format!("{program} agent --check{options}"))
    }

    /// A command that only reads the options of the launcher. For another program, it does nothing.
    pub(super) fn launcher_check(&self) -> String {
        let line = self.values("ExecStart").pop().unwrap_or_default();
        match line.trim_start_matches('-').split_once(char::is_whitespace) {
            Some((program, options)) if Path::new(program).ends_with("bellwether-launcher") => {
                format!("{program} --version {options}")
            }
            Some(_) | None => "/bin/true".into(),
        }
    }

    /// The user of the service; `None` if there is no such user.
    pub(super) fn uid(&self, world: &World) -> Option<u32> {
        let name = self.values("User").pop().unwrap_or("0");
        let look_up = || (world.find_account)(&Account::User(name.into())).ok().flatten();
        name.parse().ok().or_else(look_up)
    }

    /// The file that the command line names with `--policy`, if that is a plain path.
    pub(super) fn policy(&self) -> Option<PathBuf> {
        let line = self.values("ExecStart").pop()?;
        let (_, rest) = line.split_once("--policy")?;
        let path = rest.trim_start_matches('=').split_whitespace().next()?;
        (path.starts_with('/') && !path.contains(['$', '%', '\\'])).then(|| path.into())
    }

    /// Runs `command`, which has the syntax of `ExecStart`, in a copy of this unit.
    pub(super) fn try_out(&self, command: &str) -> Result<Trial, Unchecked> {
        self.run_copy(command).map_err(|error| {
            Unchecked::Failed(format!("{}: cannot be checked in a copy: {error}", self.name))
        })
    }

    fn run_copy(&self, command: &str) -> io::Result<Trial> {
        // systemd opens the files of the output as root, outside the sandbox.
        let outputs = tempfile::Builder::new().prefix(CHECK_UNIT_PREFIX).tempdir_in("/run")?;
        let [out, err] = ["out", "err"].map(|name| outputs.path().join(name));
        for path in [&out, &err] {
            fs::File::create(path)?;
        }
        let mut builder = tempfile::Builder::new();
        let mut file = builder.prefix(CHECK_UNIT_PREFIX).suffix(".service").tempfile_in(UNITS)?;
        file.write_all(self.copy(command, &out, &err).as_bytes())?;
        let copy = file.path().file_name().unwrap_or_default().to_string_lossy();
        let has_succeeded = systemctl(&["start", &copy])?.status.success();
        let read = |path| -> io::Result<String> {
            Ok(String::from_utf8_lossy(&fs::read(path)?).replace(&*copy, self.name))
        };
        let mut trial = Trial { out: read(&out)?, warnings: Vec::new(), errors: Vec::new() };
        let messages = format!("\n{}", read(&err)?.replace("See: bellwether help agent", ""));
        for message in messages.split("\nbellwether: ").map(str::trim).filter(|it| !it.is_empty()) {
            match message.strip_prefix("warning: ") {
                Some(warning) => trial.warnings.push(warning.into()),
                None if has_succeeded => trial.warnings.push(message.into()),
                None => trial.errors.push(message.into()),
            }
        }
        if !has_succeeded && trial.errors.is_empty() {
            trial.errors = self.missing_credentials();
        }
        if !has_succeeded && trial.errors.is_empty() {
            let why = "systemd cannot start a process with its settings";
            trial.errors.push(format!("{}: {why}; see: journalctl -u {copy}", self.name));
        }
        Ok(trial)
    }

    fn parse(name: &'static str, text: &str) -> Self {
        let stem = name.trim_end_matches(".service");
        let mut entries = Vec::new();
        let mut is_service = false;
        let mut line = String::new();
        for part in text.lines().map(str::trim).filter(|part| !part.starts_with(['#', ';'])) {
            if let Some(continued) = part.strip_suffix('\\') {
                line.extend([continued, " "]);
                continue;
            }
            line.push_str(part);
            if line.starts_with('[') {
                is_service = line == "[Service]";
            } else if is_service && let Some((key, value)) = line.split_once('=') {
                // In a copy, these specifiers would stand for its own name.
                let named =
                    |it: &str| it.replace("%n", name).replace("%N", stem).replace("%p", stem);
                let value: Vec<String> = value.trim().split("%%").map(named).collect();
                entries.push((key.trim().to_owned(), value.join("%%")));
            }
            line.clear();
        }
        Self { name, entries }
    }

    fn copy(&self, command: &str, out: &Path, err: &Path) -> String {
        let mut text = HEAD.to_owned();
        for (key, value) in &self.entries {
            if !LEFT_OUT.iter().any(|start| key.starts_with(start)) {
                text += &format!("{key}={value}\n");
            }
        }
        text += &format!("StandardOutput=file:{}\n", out.display());
        text += &format!("StandardError=file:{}\n", err.display());
        text + &format!("ExecStart={command}\n")
    }

    /// The values of `key` after the last empty one, which resets them.
    fn values(&self, key: &str) -> Vec<&str> {
        let all = self.entries.iter().filter(|(name, _)| name == key);
        let all: Vec<&str> = all.map(|(_, value)| value.as_str()).collect();
        all.rsplit(|value| value.is_empty()).next().unwrap_or_default().to_vec()
    }

    /// Whether systemd would give the data of the service to another user at the start of a copy.
    fn would_take_over(&self, world: &World) -> bool {
        let uid = self.uid(world);
        let dirs = self.values("StateDirectory").into_iter().flat_map(str::split_whitespace);
        let mut found = dirs.filter_map(|dir| Path::new("/var/lib").join(dir).metadata().ok());
        found.any(|dir| uid.is_some_and(|uid| uid != dir.uid()))
    }

    /// An error for each credential without a file. systemd reports that only to the journal, and
    /// without the name of the file.
    fn missing_credentials(&self) -> Vec<String> {
        let mut errors = Vec::new();
        for key in ["LoadCredential", "LoadCredentialEncrypted"] {
            for (_, path) in self.values(key).iter().filter_map(|value| value.split_once(':')) {
                let is_plain = path.starts_with('/') && !path.contains('%');
                if is_plain && let Err(error) = fs::metadata(path) {
                    errors.push(format!("{}: {key}: {}: {error}", self.name, escape_control(path)));
                }
            }
        }
        errors
    }
}

/// The state and the files of the unit `name`, as lines `KEY=VALUE`.
fn show(name: &str) -> Result<String, Unchecked> {
    let keys = "--property=LoadState,NeedDaemonReload,FragmentPath,DropInPaths";
    let why = match systemctl(&["show", keys, name]) {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Ok(output) => escape_control(String::from_utf8_lossy(&output.stderr).trim()),
        Err(error) => error.to_string(),
    };
    Err(Unchecked::Failed(format!("systemctl show {name} has failed: {why}")))
}

fn systemctl(args: &[&str]) -> io::Result<Output> {
    Command::new("systemctl").args(args).stdin(Stdio::null()).output()
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: &str = include_str!("../../../../../packaging/systemd/bellwether.service");
    const LAUNCHER: &str =
        include_str!("../../../../../packaging/systemd/bellwether-launcher.service");

    #[test]
    fn a_copy_has_the_identity_of_the_service_but_none_of_its_commands() {
        let drop_in = "# /a\n[Unit]\nUser=no\n[Service]\nReadWritePaths = /a \\\n# b\n /c\n\
                       LogsDirectory=%N %%n\nExecStartPost=/bin/x\nRestartSec=5\n";
        let copy = |text: &str| {
            let unit = ServiceSection::parse("bellwether.service", &format!("{text}{drop_in}"));
            unit.copy("true", Path::new("/o"), Path::new("/e"))
        };
        for (text, start, wanted) in [
            (AGENT, "User", &["User=bellwether"][..]),
            (AGENT, "ProtectHome", &["ProtectHome=yes"]),
            (AGENT, "Capab", &["CapabilityBoundingSet="]),
            (AGENT, "ReadWrite", &["ReadWritePaths=/a  /c"]),
            (AGENT, "Logs", &["LogsDirectory=bellwether %%n"]),
            (AGENT, "RuntimeDirectoryP", &["RuntimeDirectoryPreserve=yes"]),
            (AGENT, "Type", &["Type=oneshot"]),
            (AGENT, "Exec", &["ExecStart=true"]),
            (LAUNCHER, "Exec", &["ExecStart=true"]),
            (LAUNCHER, "Restart", &[]),
            (AGENT, "Wa", &[]),
        ] {
            let copy = copy(text);
            let found: Vec<&str> = copy.lines().filter(|line| line.starts_with(start)).collect();
            assert_eq!(found, wanted, "{copy}");
        }
    }

    #[test]
    fn only_the_program_itself_is_run_with_the_options_of_the_service() {
        for (line, wanted) in [
            ("/bin/bellwether agent", Some("/bin/bellwether agent --check")),
            ("-bellwether  agent --a \"b c\" $D", Some("bellwether agent --check --a \"b c\" $D")),
            ("/bin/bellwether agents", None),
            ("/bin/start-bellwether agent", None),
            ("/bin/sh -c '/bin/bellwether agent'", None),
            ("", None),
        ] {
            let unit = ServiceSection::parse(
                "a",
                &format!("{AGENT}[Service]\nExecStart=\nExecStart={line}"),
            );
            assert_eq!(unit.agent_check().as_deref(), wanted, "{line}");
        }
        assert!(
            ServiceSection::parse("a", AGENT).agent_check().unwrap().contains("--check --data-dir")
        );
        assert_eq!(
            ServiceSection::parse("a", LAUNCHER).policy(),
            Some(super::super::POLICY_FILE.into())
        );
    }
}
