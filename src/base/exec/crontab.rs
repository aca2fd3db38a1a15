//! What the launcher and `migrate cron` must agree on: which files cron reads, and the comments
//! that a migration leaves in them.

use crate::rng::{StableHash, stable_hash};

/// How the comment begins that has replaced a moved line of a crontab.
pub const MOVED_LINE_PREFIX: &str = "#bellwether ";
/// How the comment begins that follows the moved lines. The checksum is in the crontab and not in
/// the jobs, because it would let their readers guess at a secret.
pub const CHECKSUM_PREFIX: &str =
    "# bellwether does not follow changes to the variables above; checksum ";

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

/// The checksum of the variables in some lines of a crontab. Crontabs store it, so it must never
/// change.
#[derive(Clone, Copy, Debug, Default)]
struct Checksum(StableHash);

impl Checksum {
    fn add(&mut self, line: &[u8]) {
        let line = line.trim_ascii();
        let Some(end) = line.iter().position(|byte| *byte == b'=') else { return };
        // A blank before the `=` is the end of a schedule.
        let name = line[..end].trim_ascii();
        if !name.starts_with(b"#") && !name.iter().any(u8::is_ascii_whitespace) {
            self.0.update(line);
            self.0.update(b"\n");
        }
    }

    fn text(self) -> String {
        format!("{:016x}", self.0.finish())
    }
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

/// The comment, with its newline, that records the variables of the lines `above` it.
pub fn checksum_comment(above: &[u8]) -> String {
    let mut checksum = Checksum::default();
    for line in above.split(|byte| *byte == b'\n') {
        checksum.add(line);
    }
    format!("{CHECKSUM_PREFIX}{}\n", checksum.text())
}

/// Each [`checksum_comment`] above which a variable has been changed, added or removed: the number
/// of its line, and the checksum that would be right.
pub fn outdated_checksums(crontab: &[u8]) -> Vec<(usize, String)> {
    let mut outdated = Vec::new();
    let mut checksum = Checksum::default();
    for (number, line) in (1..).zip(crontab.split(|byte| *byte == b'\n')) {
        checksum.add(line);
        if let Some(recorded) = line.strip_prefix(CHECKSUM_PREFIX.as_bytes())
            && recorded.trim_ascii() != checksum.text().as_bytes()
        {
            outdated.push((number, checksum.text()));
        }
    }
    outdated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_is_outdated_by_the_variables_above_it_and_by_nothing_else() {
        const ABOVE: &str = "A=1\nB = 'x y'\n";
        let comment = checksum_comment(ABOVE.as_bytes());
        assert_eq!(comment, format!("{CHECKSUM_PREFIX}62eb80b5e2a6b9d5\n"));
        for (above, below, is_outdated) in [
            (ABOVE, "", false),
            (ABOVE, "A=2\nC=3\n", false),
            ("  A=1 \r\n\n#A=2\n #C=3\nB = 'x y'\n", "", false),
            ("A=1\n@daily C=3 run\n0\t3\t*\t*\t*\tC=3\nB = 'x y'\n", "", false),
            ("A=2\nB = 'x y'\n", "", true),
            ("A=1\nB = 'x z'\n", "", true),
            ("A=1\nB = 'x y'\nMAILTO=ann\n", "", true),
            ("#A=1\nB = 'x y'\n", "", true),
            ("A=1\n", "B = 'x y'\n", true),
            ("", "", true),
        ] {
            let outdated = outdated_checksums(format!("{above}{comment}{below}").as_bytes());
            assert_eq!(outdated.len(), usize::from(is_outdated), "{above:?} {below:?}");
            for (number, right) in outdated {
                assert_eq!(number, above.lines().count() + 1);
                let mended = format!("{above}{CHECKSUM_PREFIX}{right}\r\n{below}");
                assert_eq!(outdated_checksums(mended.as_bytes()), []);
            }
        }
    }
}
