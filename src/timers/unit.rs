//! The assignments in a unit file and its drop-ins, by the rules of systemd.syntax(7).

use bellwether_base::text::{quoted, shown_name, undecoded_lines};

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
    assignments: Vec<Directive>,
}

/// A line `key=value`.
#[derive(Clone, Debug)]
pub(super) struct Directive {
    section: &'static str,
    pub(super) key: String,
    pub(super) value: String,
    /// The index in [`Unit::files`].
    file: usize,
    line: usize,
}

/// The section that a line is in.
#[derive(Clone, Copy)]
enum Section {
    BeforeFirst,
    /// It does not matter for timers.
    Ignored,
    Known(&'static str),
}

/// A line with its continuations.
struct LogicalLine {
    /// The number of its first part.
    number: usize,
    text: String,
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
            assignments: Vec::new(),
        }
    }

    /// Reads the unit file, or after it a drop-in.
    pub fn add(&mut self, path: &str, bytes: &[u8]) {
        self.is_masked |= self.files.is_empty() && bytes.is_empty();
        self.files.push(path.to_owned());
        let text = match undecoded_lines(bytes) {
            Ok(lines) => String::from_utf8_lossy(lines),
            Err(error) => {
                self.error.get_or_insert(error.in_file(path));
                return;
            }
        };
        let mut section = Section::BeforeFirst;
        for LogicalLine { number, text } in logical_lines(&text) {
            if let Err(why) = self.add_line(text.trim_matches(BLANKS), number, &mut section) {
                self.error.get_or_insert(format!("{path}:{number}: {why}"));
                return;
            }
        }
    }

    fn add_line(&mut self, text: &str, line: usize, section: &mut Section) -> Result<(), String> {
        if text.is_empty() {
            return Ok(());
        }
        if let Some(header) = text.strip_prefix('[') {
            let name = header.strip_suffix(']').ok_or("the line must end in \"]\"")?;
            *section = self.begin_section(name, line);
            return Ok(());
        }
        match *section {
            Section::BeforeFirst => self.ignore(line, "a line before the first section"),
            Section::Ignored => {}
            Section::Known(name) => self.add_assignment(name, text, line)?,
        }
        Ok(())
    }

    fn begin_section(&mut self, name: &str, line: usize) -> Section {
        for known in ["Unit", "Timer", "Service", "Install"] {
            if name == known {
                return Section::Known(known);
            }
        }
        if !name.starts_with("X-") {
            self.ignore(line, &format!("the unknown section {}", quoted(name)));
        }
        Section::Ignored
    }

    fn add_assignment(
        &mut self,
        section: &'static str,
        text: &str,
        line: usize,
    ) -> Result<(), String> {
        let Some((key, value)) = text.split_once('=') else {
            self.ignore(line, "a line without \"=\"");
            return Ok(());
        };
        if section == "Timer" && text.len() > LINE_MAX_BYTES {
            return Err(format!("the line is longer than {LINE_MAX_BYTES} bytes"));
        }
        let key = key.trim_matches(BLANKS).to_owned();
        let value = value.trim_matches(BLANKS).to_owned();
        let file = self.files.len() - 1;
        self.assignments.push(Directive { section, key, value, file, line });
        Ok(())
    }

    fn ignore(&mut self, line: usize, what: &str) {
        let path = self.files.last().map_or("", String::as_str);
        self.ignored.push(format!("{path}:{line}: systemd ignores {what}"));
    }

    /// Whether this service is not masked, and its last `ExecStart` has the word `argument`.
    pub fn starts_with_argument(&self, argument: &str) -> bool {
        let command = self.last("Service", "ExecStart", Some).unwrap_or_default();
        !self.is_masked && command.split(BLANKS).any(|word| word == argument)
    }

    pub(super) fn section(
        &self,
        name: &'static str,
    ) -> impl DoubleEndedIterator<Item = &Directive> {
        self.assignments.iter().filter(move |assignment| assignment.section == name)
    }

    /// The last value of `key` that `read` accepts. systemd ignores the others.
    pub(super) fn last<'a, T>(
        &'a self,
        section: &'static str,
        key: &str,
        read: impl Fn(&'a str) -> Option<T>,
    ) -> Option<T> {
        let of_key = self.section(section).filter(|assignment| assignment.key == key);
        of_key.rev().find_map(|assignment| read(&assignment.value))
    }

    /// `assignment` with its file and line, for a message.
    pub(super) fn cite(&self, assignment: &Directive) -> String {
        format!("{}:{}: {}", self.files[assignment.file], assignment.line, assignment.text())
    }
}

impl Directive {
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

/// The lines without comments.
fn logical_lines(text: &str) -> Vec<LogicalLine> {
    let mut lines: Vec<LogicalLine> = Vec::new();
    let mut is_continued = false;
    for (part, number) in text.replace("\r\n", "\n").split(['\n', '\r', '\0']).zip(1..) {
        if part.trim_start_matches(BLANKS).starts_with(['#', ';']) {
            continue;
        }
        let mut line = LogicalLine { number, text: String::new() };
        if is_continued && let Some(begun) = lines.pop() {
            line = begun;
        }
        line.text += part;
        // A backslash may itself be escaped.
        let backslashes = part.len() - part.trim_end_matches('\\').len();
        is_continued = backslashes % 2 == 1;
        if is_continued {
            line.text.pop();
            line.text.push(' ');
        }
        lines.push(line);
    }
    lines
}
