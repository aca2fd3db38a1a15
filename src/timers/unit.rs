//! The assignments in a unit file and its drop-ins, by the rules of systemd.syntax(7).

use bellwether_base::text::{BYTE_ORDER_MARK, other_format, quoted, shown_name};

use super::name::UnitName;

/// Longest line with its continuations, in bytes, in a section that matters.
const LINE_MAX_BYTES: usize = 4 << 10;
const BLANKS: [char; 2] = [' ', '\t'];

/// What the files of a unit say, in the order in which systemd reads it.
#[derive(Clone, Debug)]
pub struct Unit {
    /// Not an alias.
    pub name: UnitName,
    /// The paths of the unit file and its drop-ins.
    pub files: Vec<String>,
    /// Whether the unit file is empty, or a link to `/dev/null`.
    pub(super) is_masked: bool,
    /// Why systemd would not load the unit.
    pub(super) error: Option<String>,
    /// The lines that systemd ignores, each with its place and the reason.
    pub(super) ignored: Vec<String>,
    entries: Vec<Entry>,
}

/// An assignment.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    section: &'static str,
    pub(super) key: String,
    pub(super) value: String,
    /// The index in [`Unit::files`].
    file: usize,
    line: usize,
}

impl Unit {
    /// A unit without files.
    pub fn new(name: UnitName) -> Self {
        Self {
            name,
            files: Vec::new(),
            is_masked: false,
            error: None,
            ignored: Vec::new(),
            entries: Vec::new(),
        }
    }

    /// Reads the unit file, or after it a drop-in.
    pub fn add(&mut self, path: &str, bytes: &[u8]) {
        self.is_masked |= self.files.is_empty() && bytes.is_empty();
        self.files.push(path.to_owned());
        if let Some(why) = other_format(bytes) {
            self.error.get_or_insert(format!("{path}: {why}"));
            return;
        }
        let text = String::from_utf8_lossy(bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes));
        let mut section = None;
        for (number, line) in joined_lines(&text) {
            let line = line.trim_matches(BLANKS);
            if let Err(why) = self.add_line(line, number, &mut section) {
                self.error.get_or_insert(format!("{path}:{number}: {why}"));
                return;
            }
        }
    }

    /// `section` is empty in a section that does not matter, and `None` before the first one.
    fn add_line(
        &mut self,
        text: &str,
        line: usize,
        section: &mut Option<&'static str>,
    ) -> Result<(), String> {
        let file = self.files.len() - 1;
        if let Some(header) = text.strip_prefix('[') {
            let name = header.strip_suffix(']').ok_or("the line must end in \"]\"")?;
            let known = ["Unit", "Timer", "Service", "Install"].into_iter().find(|it| *it == name);
            *section = Some(known.unwrap_or_default());
            if known.is_none() && !name.starts_with("X-") {
                self.ignore(line, &format!("the unknown section {}", quoted(name)));
            }
            return Ok(());
        }
        match (*section, text.split_once('=')) {
            (Some(""), _) => {}
            _ if text.is_empty() => {}
            (None, _) => self.ignore(line, "a line before the first section"),
            (_, None) => self.ignore(line, "a line without \"=\""),
            (Some("Timer"), _) if text.len() > LINE_MAX_BYTES => {
                return Err(format!("the line is longer than {LINE_MAX_BYTES} bytes"));
            }
            (Some(section), Some((key, value))) => {
                let key = key.trim_matches(BLANKS).to_owned();
                let value = value.trim_matches(BLANKS).to_owned();
                self.entries.push(Entry { section, key, value, file, line });
            }
        }
        Ok(())
    }

    fn ignore(&mut self, line: usize, what: &str) {
        let path = self.files.last().map_or("", String::as_str);
        self.ignored.push(format!("{path}:{line}: systemd ignores {what}"));
    }

    pub(super) fn section(&self, name: &'static str) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.section == name)
    }

    /// The last value of `key` that `read` accepts. systemd ignores the others.
    pub(super) fn last<'a, T>(
        &'a self,
        section: &'static str,
        key: &str,
        read: impl Fn(&'a str) -> Option<T>,
    ) -> Option<T> {
        self.section(section).rev().filter(|it| it.key == key).find_map(|it| read(&it.value))
    }

    /// `entry` with its file and line, for a message.
    pub(super) fn cite(&self, entry: &Entry) -> String {
        format!("{}:{}: {}", self.files[entry.file], entry.line, entry.text())
    }
}

impl Entry {
    /// The assignment, shortened if it is long.
    pub(super) fn text(&self) -> String {
        format!("{}={}", shown_name(&self.key), shown_name(&self.value))
    }
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "yes" | "y" | "true" | "t" | "on" => Some(true),
        "0" | "no" | "n" | "false" | "f" | "off" => Some(false),
        _ => None,
    }
}

/// The lines without comments and with their continuations, each with the number of its first part.
fn joined_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut is_continued = false;
    for (part, number) in text.replace("\r\n", "\n").split(['\n', '\r', '\0']).zip(1..) {
        if part.trim_start_matches(BLANKS).starts_with(['#', ';']) {
            continue;
        }
        let mut line = (number, String::new());
        if is_continued && let Some(begun) = lines.pop() {
            line = begun;
        }
        line.1 += part;
        // A backslash may itself be escaped.
        is_continued = (part.len() - part.trim_end_matches('\\').len()) % 2 == 1;
        if is_continued {
            line.1.pop();
            line.1.push(' ');
        }
        lines.push(line);
    }
    lines
}
