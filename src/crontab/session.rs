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

const ACCESS_FILE: &str = "/etc/security/access.conf";
const ACCESS_DIR: &str = "/etc/security/access.d";
/// The file from which PAM takes the variables of all sessions.
pub const ENVIRONMENT_FILE: &str = "/etc/environment";

/// The `PATH` of a service of systemd.
const SERVICE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The variables that cron's jobs get from the system below `root`, sorted by name. `PATH` is among
/// them only if cron does not set its own.
pub fn session_env(root: &Path, dialect: Dialect) -> Vec<(String, String)> {
    let mut variables = Session::read(root, dialect).variables;
    let pam_path = variables.remove("PATH");
    if inherits_path(root, dialect) {
        let path = match pam_path {
            Some(path) if dialect == Dialect::Debian => path,
            Some(_) | None => SERVICE_PATH.into(),
        };
        variables.insert("PATH".into(), path);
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
    for file in files {
        for line in logical_lines(&read(root, file)) {
            if line.split([' ', '=', '"', '\'']).any(|word| word == "-P") {
                return true;
            }
        }
    }
    false
}

/// The umasks of cron, as far as they withhold more than that of jobs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StricterUmasks {
    usual: Option<u32>,
    with_own_group: Option<u32>,
    users_with_own_group: BTreeSet<String>,
}

impl StricterUmasks {
    /// Those of the system below `root`.
    pub fn read(root: &Path, dialect: Dialect) -> Self {
        let session = Session::read(root, dialect);
        let stricter = |has_own_group| {
            let mask = session.other_umask(has_own_group)? | JOB_UMASK;
            if mask == JOB_UMASK { None } else { Some(mask) }
        };
        let mut umasks =
            Self { usual: stricter(false), with_own_group: stricter(true), ..Self::default() };
        if umasks.usual != umasks.with_own_group {
            umasks.users_with_own_group = users_with_own_group(root);
        }
        umasks
    }

    /// The umask for the lines of `user`; `None` for that of jobs.
    pub fn of(&self, user: &str) -> Option<u32> {
        if self.users_with_own_group.contains(user) { self.with_own_group } else { self.usual }
    }
}

/// The local users but root whose primary group has their name. The agent asks no name service,
/// which may hang.
fn users_with_own_group(root: &Path) -> BTreeSet<String> {
    let group_file = read(root, "/etc/group");
    let mut groups = BTreeSet::new();
    for line in group_file.lines() {
        if let [name, _, gid, ..] = Vec::from_iter(line.split(':'))[..] {
            groups.insert((name, gid));
        }
    }
    let mut users = BTreeSet::new();
    for line in read(root, "/etc/passwd").lines() {
        if let [name, _, uid, gid, ..] = Vec::from_iter(line.split(':'))[..]
            && uid != "0"
            && groups.contains(&(name, gid))
        {
            users.insert(name.to_owned());
        }
    }
    users
}

/// The configuration of PAM for cron.
#[derive(Debug, Default)]
pub struct Session {
    variables: BTreeMap<String, String>,
    /// The variables whose values depend on the user, and which jobs therefore do not get.
    pub personal: BTreeSet<String>,
    /// The lines of limits.conf.
    pub limits: Vec<PamLimit>,
    /// The file of pam_access(8), if cron asks that, and it bars anybody.
    pub access_file: Option<String>,
    /// The umask, if PAM sets one.
    umask: Option<u32>,
    /// Whether a user's own group gets the rights of the owner.
    has_user_groups: bool,
    /// What `/etc/shadow` says, by user.
    shadow: BTreeMap<String, Aging>,
}

/// A line of limits.conf.
#[derive(Debug)]
pub struct PamLimit {
    /// Whom it applies to, such as `ann`, `@staff` or `*`.
    pub domain: String,
    /// Which limit it sets, such as `nofile`.
    pub item: String,
}

/// A module of PAM in the configuration of a service.
struct Module {
    /// Its file name, such as `pam_env.so`.
    name: String,
    options: Vec<String>,
}

impl Module {
    fn new(path: &str, options: &[&str]) -> Self {
        let name = path.rsplit('/').next().unwrap_or(path).to_owned();
        Self { name, options: options.iter().map(|&option| option.to_owned()).collect() }
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.options.iter().any(|option| option == flag)
    }

    /// The rest of the first option that begins with `prefix`.
    fn value(&self, prefix: &str) -> Option<&str> {
        self.options.iter().find_map(|option| option.strip_prefix(prefix))
    }
}

/// The first file of `module` that has a rule which denies access. Many systems load that module
/// without any.
fn access_file(root: &Path, module: &Module) -> Option<String> {
    let mut files = vec![module.value("accessfile=").unwrap_or(ACCESS_FILE).to_owned()];
    if module.value("accessfile=").is_none() {
        let entries = fs::read_dir(root.join(&ACCESS_DIR[1..])).into_iter().flatten().flatten();
        files.extend(entries.map(|it| format!("{ACCESS_DIR}/{}", it.file_name().display())));
    }
    let denies = |line: &String| line.trim_start().starts_with('-');
    files.into_iter().find(|file| logical_lines(&read(root, file)).iter().any(denies))
}

/// The dates of an account, in days since 1970.
#[derive(Debug)]
struct Aging {
    /// When the password was changed; 0 if it must be changed now.
    changed: Option<i64>,
    /// For how many days a password is valid.
    max_age: Option<i64>,
    expires: Option<i64>,
}

impl Session {
    /// Reads the files below `root`. Those that cannot be read count as empty.
    pub fn read(root: &Path, dialect: Dialect) -> Self {
        let mut session = Self::default();
        for module in modules(root, dialect) {
            match module.name.as_str() {
                "pam_access.so" => session.access_file = access_file(root, &module),
                "pam_env.so" => session.read_variables(root, &module),
                "pam_limits.so" => session.limits = limits(root, module.value("conf=")),
                "pam_umask.so" => session.read_umask(root, &module, dialect),
                "pam_unix.so" if session.shadow.is_empty() => session.shadow = read_shadow(root),
                _ => {}
            }
        }
        session
    }

    fn read_variables(&mut self, root: &Path, module: &Module) {
        let file = module.value("conffile=").unwrap_or("/etc/security/pam_env.conf");
        for line in &logical_lines(&read(root, file)) {
            self.define(line);
        }
        if module.value("readenv=") != Some("0") {
            let file = module.value("envfile=").unwrap_or(ENVIRONMENT_FILE);
            read_environment(&read(root, file), &mut self.variables);
        }
    }

    fn read_umask(&mut self, root: &Path, module: &Module, dialect: Dialect) {
        let login_defs = logical_lines(&read(root, "/etc/login.defs"));
        let mask = match module.value("umask=").or(definition(&login_defs, "UMASK")) {
            Some(octal) => u32::from_str_radix(octal, 8).unwrap_or(JOB_UMASK),
            None => JOB_UMASK,
        };
        self.umask = Some(mask & 0o777);
        let is_default =
            dialect == Dialect::Debian && definition(&login_defs, "USERGROUPS_ENAB") == Some("yes");
        self.has_user_groups =
            module.has_flag("usergroups") || (is_default && !module.has_flag("nousergroups"));
    }

    /// The umask under cron, if jobs have another. `has_own_group` says that the user is not root,
    /// and that the primary group has the same name.
    pub fn other_umask(&self, has_own_group: bool) -> Option<u32> {
        let mut mask = self.umask?;
        if self.has_user_groups && has_own_group {
            let of_owner = mask & 0o700;
            mask = (mask & !0o070) | (of_owner >> 3);
        }
        if mask == JOB_UMASK { None } else { Some(mask) }
    }

    /// Why PAM refuses to run the lines of `user` on the day `today`, counted from 1970.
    pub fn refusal(&self, user: &str, today: i64) -> Option<&'static str> {
        let aging = self.shadow.get(user)?;
        if aging.expires.is_some_and(|expires| today >= expires) {
            return Some("account");
        }
        let changed = aging.changed?;
        if changed == 0 || aging.max_age.is_some_and(|max_age| today - changed > max_age) {
            return Some("password");
        }
        None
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
        let value = match self.option(line, "OVERRIDE=") {
            Some(value) if !value.is_empty() => Some(value),
            Some(_) | None => self.option(line, "DEFAULT="),
        };
        match value {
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
                '\\' => {
                    if let Some(escaped) = chars.next_if(|next| matches!(next, '$' | '@')) {
                        out.push(escaped);
                    }
                }
                '$' if chars.peek() == Some(&'{') => {
                    let name: String = chars.by_ref().skip(1).take_while(|c| *c != '}').collect();
                    if let Some(value) = self.variables.get(&name) {
                        out.push_str(value);
                    }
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
fn modules(root: &Path, dialect: Dialect) -> Vec<Module> {
    let service = match dialect {
        Dialect::Debian => "cron",
        Dialect::Cronie => "crond",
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
            modules.push(Module::new(words[at], &words[at + 1..]));
        }
    }
    if modules.is_empty() {
        for name in ["pam_unix.so", "pam_limits.so", "pam_env.so"] {
            modules.push(Module::new(name, &[]));
        }
        if dialect == Dialect::Debian {
            modules.push(Module::new("pam_env.so", &["envfile=/etc/default/locale"]));
        }
    }
    modules
}

/// The value of `name` in the lines of `/etc/login.defs`.
fn definition<'a>(lines: &'a [String], name: &str) -> Option<&'a str> {
    for line in lines {
        let mut words = line.split_whitespace();
        if words.next() == Some(name)
            && let Some(value) = words.next()
        {
            return Some(value);
        }
    }
    None
}

fn read_shadow(root: &Path) -> BTreeMap<String, Aging> {
    let mut users = BTreeMap::new();
    for line in read(root, "/etc/shadow").lines() {
        let fields: Vec<&str> = line.split(':').collect();
        // The name, the password, and at least one more field.
        if fields.len() < 3 {
            continue;
        }
        let aging = Aging {
            changed: days_in(&fields, 2),
            max_age: days_in(&fields, 4),
            expires: days_in(&fields, 7),
        };
        users.insert(fields[0].to_owned(), aging);
    }
    users
}

/// The number in a field of `/etc/shadow`; `None` if it is missing, empty or negative.
fn days_in(fields: &[&str], position: usize) -> Option<i64> {
    let days: i64 = fields.get(position)?.parse().ok()?;
    if days >= 0 { Some(days) } else { None }
}

/// Applies a file such as `/etc/environment`.
fn read_environment(text: &str, variables: &mut BTreeMap<String, String>) {
    const QUOTES: [char; 2] = ['"', '\''];
    for line in logical_lines(text) {
        let line = line.strip_prefix("export ").unwrap_or(&line);
        if let Some((name, mut value)) = line.split_once('=')
            && is_name(name)
        {
            if let Some(rest) = value.strip_prefix(QUOTES) {
                value = rest.strip_suffix(QUOTES).unwrap_or(rest);
            }
            variables.insert(name.to_owned(), value.to_owned());
        } else {
            variables.remove(line);
        }
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn limits(root: &Path, only_file: Option<&str>) -> Vec<PamLimit> {
    let files = match only_file {
        Some(file) => vec![PathBuf::from(file)],
        None => default_limits_files(root),
    };
    let mut limits = Vec::new();
    for file in files {
        for line in logical_lines(&read(root, file)) {
            let words: Vec<&str> = line.split_whitespace().collect();
            // Debian 13 sets `core` for everybody, and it changes nothing that a command does.
            if let [domain, _, item, _] = words[..]
                && item != "core"
            {
                limits.push(PamLimit { domain: domain.to_owned(), item: item.to_owned() });
            }
        }
    }
    limits
}

fn default_limits_files(root: &Path) -> Vec<PathBuf> {
    let mut files = vec![PathBuf::from("/etc/security/limits.conf")];
    let Ok(entries) = fs::read_dir(root.join("etc/security/limits.d")) else { return files };
    for entry in entries.flatten() {
        let file = Path::new("/etc/security/limits.d").join(entry.file_name());
        if file.extension().is_some_and(|extension| extension == "conf") {
            files.push(file);
        }
    }
    files
}

/// The lines without comments and leading blanks. A backslash at the end continues a line.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut joined = String::new();
    for line in text.split('\n') {
        let code = line.split('#').next().unwrap_or(line);
        if code.trim().is_empty() {
            continue;
        }
        let has_comment = code.len() < line.len();
        if !has_comment && let Some(start) = code.trim_end_matches([' ', '\t']).strip_suffix('\\') {
            joined.push_str(start);
        } else {
            joined.push_str(code);
            lines.push(joined.trim_start().to_owned());
            joined.clear();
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
