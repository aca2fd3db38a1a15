//! What PAM does before cron runs a line: it checks the account, and sets variables, limits and
//! the umask.
//!
//! Jobs have no PAM session. The formats are those of pam.d(5), pam_env(8), pam_umask(8),
//! limits.conf(5) and shadow(5).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use bellwether_launcher::JOB_UMASK;

use super::types::Dialect;
use super::variables::is_locale;

/// Most bytes that are read of a file of PAM.
const FILE_MAX_BYTES: u64 = 4 << 20;
/// Longest value of a variable in `pam_env.conf`, in bytes, as in pam_env(8).
const VALUE_MAX_BYTES: usize = 8_192;

/// The `PATH` of a service of systemd.
const SERVICE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables that cron's jobs get from the system below `root`, sorted by name. `PATH` is among
/// them only if cron does not set its own.
pub fn session_env(root: &Path, dialect: Dialect) -> Vec<(String, String)> {
    let mut variables = Session::read(root, dialect).variables;
    let path = variables.remove("PATH");
    let path = if dialect == Dialect::Debian { path } else { None };
    if inherits_path(root, dialect) {
        variables.insert("PATH".into(), path.unwrap_or_else(|| SERVICE_PATH.into()));
    }
    if dialect == Dialect::Cronie {
        let mut own = BTreeMap::new();
        read_environment(&read(root, "/etc/locale.conf"), &mut own);
        variables.extend(own.into_iter().filter(|(name, _)| is_locale(name)));
    }
    variables.into_iter().collect()
}

/// Whether cron has the option `-P`, as in Ubuntu.
fn inherits_path(root: &Path, dialect: Dialect) -> bool {
    let files: &[&str] = match dialect {
        Dialect::Debian => &["/lib/systemd/system/cron.service", "/etc/default/cron"],
        Dialect::Cronie => &["/etc/sysconfig/crond"],
    };
    let has_option = |line: &String| line.split([' ', '=', '"', '\'']).any(|word| word == "-P");
    files.iter().any(|file| logical_lines(&read(root, file)).iter().any(has_option))
}

/// The configuration of PAM for cron.
#[derive(Debug, Default)]
pub struct Session {
    variables: BTreeMap<String, String>,
    /// The variables whose values depend on the user, and which jobs therefore do not get.
    pub personal: BTreeSet<String>,
    /// The entries of limits.conf: for whom, and which limit.
    pub limits: Vec<(String, String)>,
    /// The umask, if PAM sets one.
    umask: Option<u32>,
    /// Whether a user's own group gets the rights of the owner.
    has_user_groups: bool,
    /// The lines of `/etc/shadow`, by user.
    shadow: BTreeMap<String, String>,
}

impl Session {
    /// Reads the files below `root`. Those that cannot be read count as empty.
    pub fn read(root: &Path, dialect: Dialect) -> Self {
        let mut session = Self::default();
        for module in modules(root, dialect) {
            let option = |name: &str| module.split(' ').find_map(|word| word.strip_prefix(name));
            match module.split(' ').next().and_then(|path| path.rsplit('/').next()) {
                Some("pam_env.so") => {
                    let file = option("conffile=").unwrap_or("/etc/security/pam_env.conf");
                    for line in &logical_lines(&read(root, file)) {
                        session.define(line);
                    }
                    if option("readenv=") != Some("0") {
                        let file = option("envfile=").unwrap_or("/etc/environment");
                        read_environment(&read(root, file), &mut session.variables);
                    }
                }
                Some("pam_limits.so") => session.limits = limits(root, option("conf=")),
                Some("pam_umask.so") => session.read_umask(root, &module, dialect),
                Some("pam_unix.so") if session.shadow.is_empty() => {
                    let shadow = read(root, "/etc/shadow");
                    let lines = shadow.lines().filter_map(|line| {
                        let (user, rest) = line.split_once(':')?;
                        Some((user.to_owned(), rest.split_once(':')?.1.to_owned()))
                    });
                    session.shadow = lines.collect();
                }
                Some(_) | None => {}
            }
        }
        session
    }

    fn read_umask(&mut self, root: &Path, module: &str, dialect: Dialect) {
        let definitions = logical_lines(&read(root, "/etc/login.defs"));
        let defined = |name: &str| {
            let mut words = definitions.iter().map(|line| line.split_whitespace());
            words.find_map(|mut words| if words.next()? == name { words.next() } else { None })
        };
        let options: Vec<&str> = module.split(' ').collect();
        let given = options.iter().find_map(|option| option.strip_prefix("umask="));
        let mask = given.or(defined("UMASK")).and_then(|text| u32::from_str_radix(text, 8).ok());
        self.umask = Some(mask.unwrap_or(JOB_UMASK) & 0o777);
        let is_default = dialect == Dialect::Debian && defined("USERGROUPS_ENAB") == Some("yes");
        self.has_user_groups =
            options.contains(&"usergroups") || is_default && !options.contains(&"nousergroups");
    }

    /// The umask under cron, if jobs have another. `has_own_group` says that the user is not root,
    /// and that the primary group has the same name.
    pub fn other_umask(&self, has_own_group: bool) -> Option<u32> {
        let mut mask = self.umask?;
        if self.has_user_groups && has_own_group {
            mask = mask & !0o070 | (mask & 0o700) >> 3;
        }
        (mask != JOB_UMASK).then_some(mask)
    }

    /// Why PAM refuses to run the lines of `user` on the day `today`, counted from 1970.
    pub fn refusal(&self, user: &str, today: i64) -> Option<&'static str> {
        let fields = self.shadow.get(user)?;
        let day = |at| fields.split(':').nth(at)?.parse::<i64>().ok().filter(|day| *day >= 0);
        let changed = day(0);
        let max_age = day(2);
        let expires = day(5);
        let is_old = changed.zip(max_age).is_some_and(|(changed, max)| today - changed > max);
        if expires.is_some_and(|expires| today >= expires) {
            Some("account")
        } else if changed == Some(0) || is_old {
            Some("password")
        } else {
            None
        }
    }

    /// Applies a line of `pam_env.conf`: `NAME [DEFAULT=value] [OVERRIDE=value]`.
    fn define(&mut self, line: &str) {
        let name = line.split_whitespace().next().unwrap_or_default();
        if !is_name(name) {
            return;
        }
        if line.replace("\\@", "").contains("@{") {
            self.personal.insert(name.to_owned());
            return;
        }
        let overriding = self.option(line, "OVERRIDE=").filter(|value| !value.is_empty());
        match overriding.or_else(|| self.option(line, "DEFAULT=")) {
            Some(value) => self.variables.insert(name.to_owned(), value),
            None => self.variables.remove(name),
        };
    }

    /// The value that follows `key` in a line of `pam_env.conf`.
    fn option(&self, line: &str, key: &str) -> Option<String> {
        let (_, rest) = line.split_once(key)?;
        let value = match rest.strip_prefix('"') {
            Some(rest) => rest.split('"').next(),
            None => rest.split([' ', '\t']).next().filter(|value| !value.is_empty()),
        };
        self.expanded(value?)
    }

    /// `text` with the values of its `${NAME}`; `None` if that is too long.
    fn expanded(&self, text: &str) -> Option<String> {
        let mut out = String::new();
        let mut chars = text.chars().peekable();
        while let Some(c) = chars.next() {
            match c {
                '\\' => out.extend(chars.next_if(|next| "$@".contains(*next))),
                '$' if chars.next_if_eq(&'{').is_some() => {
                    let name: String = chars.by_ref().take_while(|c| *c != '}').collect();
                    out.push_str(self.variables.get(&name).map_or("", String::as_str));
                }
                c => out.push(c),
            }
            if out.len() > VALUE_MAX_BYTES {
                return None;
            }
        }
        Some(out)
    }
}

/// The modules of cron's service with their options, in order. Without cron, those that its package
/// would have.
fn modules(root: &Path, dialect: Dialect) -> Vec<String> {
    let (service, usual) = match dialect {
        Dialect::Debian => ("cron", Some("pam_env.so envfile=/etc/default/locale")),
        Dialect::Cronie => ("crond", None),
    };
    let mut waiting = vec![format!("@include {service}")];
    let mut modules = Vec::new();
    let mut included = BTreeSet::new();
    while let Some(line) = waiting.pop() {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let ["@include", file] | [_, "include" | "substack", file] = words[..] {
            if included.insert(file.to_owned()) {
                let text = read(root, Path::new("/etc/pam.d").join(file));
                waiting.extend(logical_lines(&text).into_iter().rev());
            }
        } else if let Some(at) = words.iter().position(|word| word.ends_with(".so")) {
            modules.push(words[at..].join(" "));
        }
    }
    if modules.is_empty() {
        let usual = ["pam_unix.so", "pam_limits.so", "pam_env.so"].into_iter().chain(usual);
        modules.extend(usual.map(str::to_owned));
    }
    modules
}

/// Applies a file such as `/etc/environment`.
fn read_environment(text: &str, variables: &mut BTreeMap<String, String>) {
    const QUOTES: [char; 2] = ['"', '\''];
    for line in logical_lines(text) {
        let line = line.strip_prefix("export ").unwrap_or(&line);
        match line.split_once('=') {
            Some((name, value)) if is_name(name) => {
                let inside = value.strip_prefix(QUOTES);
                let value = inside.map_or(value, |rest| rest.strip_suffix(QUOTES).unwrap_or(rest));
                variables.insert(name.to_owned(), value.to_owned())
            }
            Some(_) | None => variables.remove(line),
        };
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn limits(root: &Path, only_file: Option<&str>) -> Vec<(String, String)> {
    let mut files = vec![PathBuf::from(only_file.unwrap_or("/etc/security/limits.conf"))];
    if only_file.is_none() {
        let entries = fs::read_dir(root.join("etc/security/limits.d")).into_iter().flatten();
        let more =
            entries.flatten().map(|it| Path::new("/etc/security/limits.d").join(it.file_name()));
        files.extend(more.filter(|file| file.extension().is_some_and(|end| end == "conf")));
    }
    let lines = files.iter().flat_map(|file| logical_lines(&read(root, file)));
    let limit = |line: String| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // Debian 13 sets it for everybody, and it changes nothing that a command does.
        [_, _, "core", _] => None,
        [domain, _, item, _] => Some((domain.to_owned(), item.to_owned())),
        _ => None,
    };
    lines.filter_map(limit).collect()
}

/// The lines without comments and leading blanks. A backslash at the end continues a line.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut joined = String::new();
    for line in text.split('\n') {
        let code = line.split('#').next().unwrap_or(line);
        match code.trim_end_matches([' ', '\t']).strip_suffix('\\') {
            _ if code.trim().is_empty() => {}
            Some(start) if code.len() == line.len() => joined.push_str(start),
            Some(_) | None => {
                lines.push((std::mem::take(&mut joined) + code).trim_start().to_owned());
            }
        }
    }
    lines
}

/// The text of the file with the absolute path `path` below `root`.
fn read(root: &Path, path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let mut bytes = Vec::new();
    if let Ok(file) = File::open(root.join(path.strip_prefix("/").unwrap_or(path))) {
        let _ = file.take(FILE_MAX_BYTES).read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
