//! Where cron has its files, and which of them it ignores.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub use bellwether_base::exec::crontab::ignored_name;
use bellwether_base::text::quoted;
use bellwether_sys::user::{self, User};

use super::read::{FILE_MAX_BYTES, users};
use super::types::{CrontabKind, Dialect, ImportRules};

/// The cron of the system below `root`.
pub fn installed_dialect(root: &Path) -> Dialect {
    Dialect::of_system(|path| root.join(path).exists())
}

/// The directory with the crontabs of users below `root`.
pub fn spool_dir(root: &Path, dialect: Dialect) -> PathBuf {
    let top = root.join("var/spool/cron");
    let usual = if dialect == Dialect::Debian { top.join("crontabs") } else { top.clone() };
    inner_spool(&top).unwrap_or(usual)
}

/// The directory of crontabs that Debian and SUSE have in `/var/spool/cron`.
pub fn inner_spool(dir: &Path) -> Option<PathBuf> {
    ["crontabs", "tabs"].map(|name| dir.join(name)).into_iter().find(|inner| inner.is_dir())
}

/// What the files in the directory `dir` are, going by its absolute path.
pub fn kind_of_dir(dir: &Path) -> Option<CrontabKind> {
    let is_spool = ["cron/crontabs", "cron/tabs", "spool/cron"].iter().any(|it| dir.ends_with(it));
    if dir.ends_with("cron.d") {
        Some(CrontabKind::System)
    } else if is_spool {
        Some(CrontabKind::Spool)
    } else {
        None
    }
}

/// Why cron does not read the file at `path`, as a clause; `None` if it does.
pub fn ignored_by_cron(path: &Path, kind: CrontabKind, dialect: Dialect) -> Option<String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if let Some(why) = ignored_name(&name, kind, dialect) {
        return Some(why.into());
    }
    let owner = match kind {
        CrontabKind::System => 0,
        CrontabKind::Spool => match account(&name) {
            Ok(Some(user)) => user.uid,
            Ok(None) => return Some(format!("there is no user {}", quoted(&name))),
            Err(error) => return Some(format!("cannot look up {}: {error}", quoted(&name))),
        },
    };
    match FileStatus::of(path) {
        Ok(status) => status.fault(kind, dialect, owner).or_else(|| {
            let is_strict = kind == CrontabKind::System && dialect == Dialect::Debian;
            if is_strict { unknown_user(path) } else { None }
        }),
        Err(error) => Some(format!("it cannot be opened: {error}")),
    }
}

/// Whether cron reads the system crontab at `path`, if it knows the users in it.
pub(super) fn is_read_by_cron(path: &Path, dialect: Dialect) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let kind = CrontabKind::System;
    ignored_name(&name, kind, dialect).is_none()
        && FileStatus::of(path).is_ok_and(|status| status.fault(kind, dialect, 0).is_none())
}

/// What cron checks before it reads a file.
#[derive(Clone, Copy, Debug)]
struct FileStatus {
    /// The owner of the symbolic link, if the path is one.
    link_uid: Option<u32>,
    is_regular: bool,
    uid: u32,
    mode: u32,
    links: u64,
}

impl FileStatus {
    fn of(path: &Path) -> io::Result<Self> {
        let link = fs::symlink_metadata(path)?;
        let file = fs::metadata(path)?;
        Ok(Self {
            link_uid: if link.is_symlink() { Some(link.uid()) } else { None },
            is_regular: file.is_file(),
            uid: file.uid(),
            mode: file.mode() & 0o7777,
            links: file.nlink(),
        })
    }

    /// Why cron ignores the file. It may belong to root or to `owner`.
    fn fault(self, kind: CrontabKind, dialect: Dialect, owner: u32) -> Option<String> {
        let Self { link_uid, is_regular, uid, mode, links } = self;
        let is_debian = dialect == Dialect::Debian;
        let is_spool = kind == CrontabKind::Spool;
        let is_safe = match dialect {
            Dialect::Debian if is_spool => mode == 0o600,
            Dialect::Debian => mode & 0o022 == 0,
            Dialect::Cronie => mode & 0o7533 == 0o400,
        };
        let usual_mode = if is_spool { "0600" } else { "0644" };
        Some(match link_uid {
            Some(_) if is_debian && is_spool => "it is a symbolic link".into(),
            Some(1..) if is_debian => "it is a symbolic link that does not belong to root".into(),
            _ if !is_regular => "it is not a regular file".into(),
            _ if uid != 0 && !is_spool => "it does not belong to root".into(),
            _ if uid != 0 && uid != owner => "it belongs to another user".into(),
            _ if !is_safe => format!("it has the mode {mode:04o} instead of {usual_mode}"),
            _ if links != 1 && (is_debian || is_spool) => format!("it has {links} hard links"),
            _ => return None,
        })
    }
}

/// A user without an account is a syntax error for Debian's cron.
fn unknown_user(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(FILE_MAX_BYTES).read_to_end(&mut bytes).ok()?;
    let rules = ImportRules { is_system: true, ..ImportRules::new(Dialect::Debian) };
    let mut seen = BTreeSet::new();
    let is_unknown = |(_, user): &(usize, String)| {
        seen.insert(user.clone()) && matches!(account(user), Ok(None))
    };
    let (line, user) = users(&bytes, &rules).into_iter().find(is_unknown)?;
    Some(format!("line {line} names the user {}, who does not exist", quoted(&user)))
}

/// The account of this host with the name `name`.
pub fn account(name: &str) -> io::Result<Option<User>> {
    CString::new(name).map_or(Ok(None), |name| user::look_up_name(&name))
}

/// The package that has installed the file with the absolute path `path`.
pub fn package_of(path: &Path) -> Option<String> {
    query_package("dpkg-query", &["--search"], path)
        .or_else(|| query_package("rpm", &["-qf", "--queryformat", "%{NAME}\n"], path))
}

fn query_package(program: &str, options: &[&str], path: &Path) -> Option<String> {
    let mut command = Command::new(program);
    command.args(options).arg(path).env("LC_ALL", "C").stdin(Stdio::null());
    let output = command.output().ok().filter(|output| output.status.success())?;
    let text = String::from_utf8(output.stdout).ok()?;
    let line = text.lines().find(|line| !line.contains("diversion "))?;
    line.split(':').next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::CrontabKind::{Spool, System};
    use super::*;

    const BOTH: [Dialect; 2] = [Dialect::Debian, Dialect::Cronie];

    #[test]
    fn each_cron_ignores_other_names() {
        for (name, kind, wanted) in [
            ("php_8-2", System, [false, false]),
            ("backup.dpkg-old", System, [true, false]),
            ("backup.rpmsave", System, [true, true]),
            ("backup~", System, [true, true]),
            (".placeholder", System, [true, true]),
            ("ann.lee", Spool, [false, false]),
        ] {
            assert_eq!(BOTH.map(|it| ignored_name(name, kind, it).is_some()), wanted, "{name}");
        }
    }

    #[test]
    fn each_cron_ignores_unsafe_files() {
        let safe = FileStatus { link_uid: None, is_regular: true, uid: 0, mode: 0o600, links: 1 };
        for (status, kind, wanted) in [
            (safe, System, [false, false]),
            (FileStatus { uid: 7, ..safe }, System, [true, true]),
            (FileStatus { uid: 7, ..safe }, Spool, [false, false]),
            (FileStatus { uid: 8, ..safe }, Spool, [true, true]),
            (FileStatus { mode: 0o664, ..safe }, System, [true, true]),
            (FileStatus { mode: 0o755, ..safe }, System, [false, true]),
            (FileStatus { mode: 0o644, ..safe }, Spool, [true, false]),
            (FileStatus { links: 2, ..safe }, System, [true, false]),
            (FileStatus { links: 2, ..safe }, Spool, [true, true]),
            (FileStatus { link_uid: Some(0), ..safe }, System, [false, false]),
            (FileStatus { link_uid: Some(7), ..safe }, System, [true, false]),
            (FileStatus { link_uid: Some(0), ..safe }, Spool, [true, false]),
            (FileStatus { is_regular: false, ..safe }, System, [true, true]),
        ] {
            assert_eq!(BOTH.map(|it| status.fault(kind, it, 7).is_some()), wanted, "{status:?}");
        }
    }

    #[test]
    fn an_unknown_user_in_any_line_is_found() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "@daily root a\n# @daily gone b\n").unwrap();
        assert_eq!(unknown_user(file.path()), None);
        fs::write(&file, "@daily root a\n@reboot no-such-user b\n").unwrap();
        assert!(unknown_user(file.path()).unwrap().starts_with("line 2 names the user"));
    }
}
