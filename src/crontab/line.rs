//! The syntax of one line of a crontab, as Debian's cron and cronie have it.

use bellwether_base::text::{character, is_invisible};

use super::schedule::{self, CronSchedule};
use super::types::{Dialect, ImportRules};

/// Longest command that Debian's cron accepts, and the length to which it cuts a line that sets a
/// variable, in bytes.
pub const DEBIAN_TEXT_MAX_BYTES: usize = 998;

const BLANKS: [char; 2] = [' ', '\t'];
/// What isspace(3) accepts.
const SPACES: [char; 5] = [' ', '\t', '\r', '\x0b', '\x0c'];
const QUOTES: [char; 2] = ['"', '\''];

/// What a line is to cron.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Line<'a> {
    Empty,
    /// The text after the `#`.
    Comment(&'a str),
    Variable(Variable<'a>),
    Entry(CronEntry<'a>),
    /// A syntax error, and what is wrong.
    Refused(String),
}

/// A line that sets a variable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Variable<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
    /// Whether cron has cut the value.
    pub(super) is_cut: bool,
}

/// A line that starts a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CronEntry<'a> {
    pub(super) schedule: CronSchedule,
    /// The user of a system crontab; empty in that of a user.
    pub(super) user: &'a str,
    /// The rest of the line, which may be empty.
    pub(super) command: &'a str,
    /// Whether the command has cronie's option `-n`.
    pub(super) mails_only_failures: bool,
}

/// Reads a line without its LF.
pub(super) fn parse<'a>(line: &'a str, rules: &ImportRules) -> Line<'a> {
    let line = line.trim_start_matches(BLANKS);
    if line.is_empty() {
        return Line::Empty;
    }
    if let Some(comment) = line.strip_prefix('#') {
        return Line::Comment(comment);
    }
    if line.contains('\0') {
        return Line::Refused("it has a NUL byte".into());
    }
    if let Some(variable) = variable(line, rules.dialect) {
        return Line::Variable(variable);
    }
    match entry(line, rules) {
        Ok(entry) => Line::Entry(entry),
        Err(why) => Line::Refused(cause(line, why)),
    }
}

fn variable(whole: &str, dialect: Dialect) -> Option<Variable<'_>> {
    let line = match dialect {
        Dialect::Debian => bellwether_base::text::shortened(whole, DEBIAN_TEXT_MAX_BYTES),
        Dialect::Cronie => whole,
    };
    let (name, value) = line.split_once('=')?;
    let mut name = name.trim_end_matches(SPACES);
    if name.starts_with(QUOTES) {
        name = unquoted(name)?;
    } else if name.contains(SPACES) {
        return None;
    }
    let value = value.trim_matches(SPACES);
    if value.is_empty() && dialect == Dialect::Debian {
        return None;
    }
    let mut value = if value.starts_with(QUOTES) { unquoted(value)? } else { value };
    if dialect == Dialect::Debian {
        // It removes blanks and quotes a second time.
        value = value.trim_end_matches(SPACES);
        for quote in QUOTES {
            if let Some(rest) = value.strip_prefix(quote)
                && let Some(inside) = rest.strip_suffix(quote)
            {
                value = inside;
                break;
            }
        }
    }
    Some(Variable { name, value, is_cut: line.len() < whole.len() })
}

/// The text in the quotes with which `text` begins; `None` unless they end where it ends.
fn unquoted(text: &str) -> Option<&str> {
    let quote = text.chars().next()?;
    let (inside, rest) = text[1..].split_once(quote)?;
    if rest.is_empty() { Some(inside) } else { None }
}

fn entry<'a>(line: &'a str, rules: &ImportRules) -> Result<CronEntry<'a>, String> {
    let is_cronie = rules.dialect == Dialect::Cronie;
    let is_of_root = rules.is_system || rules.user.is_empty() || &*rules.user == "root";
    let line = match line.strip_prefix('-') {
        Some(rest) if is_cronie && is_of_root => rest,
        Some(_) => return Err("only cronie accepts a - before the schedule, from root".into()),
        None => line,
    };
    let (words, mut command) = split(line, |c| BLANKS.contains(&c))
        .ok_or("it has fewer than five fields and a command")?;
    let schedule = schedule::read(&words, rules.dialect)?;
    if command.starts_with('*') && (words.len() > 1 || !is_cronie) {
        return Err("it has more than five fields".into());
    }
    let mut user = "";
    if rules.is_system {
        (user, command) =
            command.split_once(BLANKS).ok_or_else(|| lacks_user("it has no user and command"))?;
        if user.contains(['/', ':', '=', '\r']) {
            return Err(lacks_user("the word after the schedule is not the name of a user"));
        }
    }
    if !is_cronie && command.len() > DEBIAN_TEXT_MAX_BYTES {
        return Err(format!("the command is longer than {DEBIAN_TEXT_MAX_BYTES} bytes"));
    }
    command = command.trim_start_matches(BLANKS);
    let mut mails_only_failures = false;
    if is_cronie
        && let Some(rest) = command.strip_prefix("-n")
        && rest.starts_with(BLANKS)
    {
        mails_only_failures = true;
        command = rest.trim_start_matches(BLANKS);
    }
    Ok(CronEntry { schedule, user, command, mails_only_failures })
}

/// The file may be the crontab of a user, in which the line is valid.
fn lacks_user(fault: &str) -> String {
    format!("{fault}; this assumes the format of /etc/cron.d, not that of a user's crontab")
}

/// The keyword or the five fields, and the rest of the line.
fn split(line: &str, is_blank: impl Fn(char) -> bool + Copy) -> Option<(Vec<&str>, &str)> {
    let mut words = Vec::new();
    let mut rest = line;
    let count = if line.starts_with('@') { 1 } else { 5 };
    for _ in 0..count {
        let (word, more) = rest.split_once(is_blank).unwrap_or((rest, ""));
        if word.is_empty() {
            return None;
        }
        words.push(word);
        rest = more.trim_start_matches(is_blank);
    }
    Some((words, rest))
}

/// The probable cause for which `line` is neither a variable nor an entry.
fn cause(line: &str, as_entry: String) -> String {
    let head = line.split(BLANKS).filter(|word| !word.is_empty()).take(5).flat_map(str::chars);
    let mut hidden = head.filter(|c| c.is_whitespace() || is_invisible(*c));
    let is_assignment = line.starts_with(|c: char| c.is_alphabetic() || c == '_');
    match hidden.next() {
        Some('\r') => "it has a carriage return; convert the file to Unix line ends".into(),
        Some(c) => format!("it has {}, which is not a blank for cron", character(c)),
        None if is_assignment && line.contains('=') => {
            "cron accepts only NAME=value, NAME=\"value\" and NAME=\"\" for a variable".into()
        }
        None => as_entry,
    }
}

/// What a line that cron does not run is probably meant to be, in the grammar of jobs.
pub(super) fn intended(line: &str, has_user: bool) -> Option<CronEntry<'_>> {
    let line = line.trim_matches(|c: char| c.is_whitespace() || is_invisible(c));
    let (words, mut command) = split(line.strip_prefix('-').unwrap_or(line), char::is_whitespace)?;
    let text = words.join(" ");
    if !text.starts_with(|c: char| c.is_ascii_digit() || "*@~".contains(c)) {
        return None;
    }
    bellwether_cron::parse(&text).ok()?;
    let mut user = "";
    if has_user {
        (user, command) = command.split_once(char::is_whitespace)?;
    }
    let schedule = CronSchedule { text: Ok(text), remarks: Vec::new() };
    command = command.trim_start();
    if command.is_empty() {
        return None;
    }
    Some(CronEntry { schedule, user, command, mails_only_failures: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_base::exec::crontab::checksum_comment;

    #[test]
    fn variables_are_read_as_each_cron_does() {
        for (line, debian, cronie) in [
            ("PATH=/bin", Some("PATH=/bin"), Some("PATH=/bin")),
            ("A = b c \r", Some("A=b c"), Some("A=b c")),
            ("A=b # c", Some("A=b # c"), Some("A=b # c")),
            ("\"A\" = ' b '", Some("A= b"), Some("A= b ")),
            ("A=\"'b'\"", Some("A=b"), Some("A='b'")),
            ("A=b=\"c\"", Some("A=b=\"c\""), Some("A=b=\"c\"")),
            ("A=\"\"", Some("A="), Some("A=")),
            ("A=", None, Some("A=")),
            ("A=\"b\" # c", None, None),
            ("A=\"b\"c\"", None, None),
            ("A='b", None, None),
            ("export A=b", None, None),
            ("0 3 * * * A=1 run", None, None),
            ("@daily A=1", None, None),
        ] {
            for (dialect, wanted) in [(Dialect::Debian, debian), (Dialect::Cronie, cronie)] {
                let found = variable(line, dialect).map(|it| format!("{}={}", it.name, it.value));
                assert_eq!(found.as_deref(), wanted, "{line} {dialect:?}");
                // The checksum of a moved crontab has a rule of its own, which must not miss one.
                let is_checked = checksum_comment(line.as_bytes()) != checksum_comment(b"");
                assert!(is_checked || found.is_none(), "{line}");
            }
        }
    }
}
