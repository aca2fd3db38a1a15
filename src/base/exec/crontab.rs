//! What the launcher and `migrate cron` must agree on: which files cron reads, and the comment that
//! replaces a moved line.

use crate::rng::stable_hash;

/// How the comment begins that has replaced a moved line of a crontab.
pub const MOVED_LINE_PREFIX: &str = "#bellwether ";

/// An implementation of cron.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialect {
    /// cron 3.0pl1 of Debian and Ubuntu.
    Debian,
    /// cronie, as in Fedora, RHEL, SUSE and Arch.
    Cronie,
}

/// Where cron has a crontab.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CrontabKind {
    /// `/etc/crontab` or a file in `/etc/cron.d`. Each line names its user.
    System,
    /// A file below `/var/spool/cron`, which has the name of its user.
    Spool,
}

/// The parts of the comment that has replaced a moved line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MovedLine<'a> {
    /// The name of its job.
    pub job: &'a [u8],
    /// The time of the move.
    pub since: &'a [u8],
    /// The line as it was.
    pub original: &'a [u8],
}

impl Dialect {
    /// The cron of a system; without one, that of its distribution. `has` says whether a path below
    /// its root exists.
    pub fn of_system(has: impl Fn(&str) -> bool) -> Self {
        let is_cronie = has("usr/sbin/crond") || has("usr/bin/crond") || !has("etc/debian_version");
        if is_cronie { Self::Cronie } else { Self::Debian }
    }
}

impl<'a> MovedLine<'a> {
    /// `None` if `line` is no such comment.
    pub fn split(line: &'a [u8]) -> Option<Self> {
        let rest = line.strip_prefix(MOVED_LINE_PREFIX.as_bytes())?;
        let mut parts = rest.splitn(3, |byte| *byte == b' ');
        Some(Self { job: parts.next()?, since: parts.next()?, original: parts.next()? })
    }
}

/// Why cron skips a file with this name in a directory.
pub fn ignored_name(name: &str, kind: CrontabKind, dialect: Dialect) -> Option<&'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    let is_backup = ["~", ".rpmsave", ".rpmorig", ".rpmnew"].iter().any(|end| name.ends_with(end));
    match (dialect, kind) {
        _ if name.starts_with('.') => Some("its name begins with a dot"),
        (Dialect::Debian, CrontabKind::System) if !name.chars().all(is_plain) => {
            Some("its name has a dot, or another character than letters, digits, _ and -")
        }
        (Dialect::Cronie, _) if is_backup || name.starts_with('#') => {
            Some("its name is that of a backup")
        }
        (Dialect::Debian | Dialect::Cronie, _) => None,
    }
}

/// Identifies a line of a crontab when its number changes. Jobs store it, so it must never change.
pub fn fingerprint(line: &[u8]) -> String {
    format!("{:016x}", stable_hash(line.trim_ascii()))
}

/// A hash that is the same for the comment of a moved line, and for the job `name` that was made of
/// the line with this [`fingerprint`].
pub fn moved_line(name: &[u8], fingerprint: &str) -> u64 {
    stable_hash(&[name, b" ", fingerprint.as_bytes()].concat())
}
