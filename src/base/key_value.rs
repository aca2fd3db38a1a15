//! Reads files of `key = value` lines: the configuration of an agent, and the policy of a launcher.
//!
//! A `#` at the start of a line or after a blank begins a comment, unless it is between double
//! quotes. A key that accepts several values may be repeated. Reading continues after an error, so
//! that all errors are reported at once.

use crate::text::{self, quoted};

/// Maximum size of a file, in bytes.
pub const FILE_MAX_BYTES: usize = 1 << 20;
/// Maximum length of a line, in bytes, without the line end.
pub const LINE_MAX_BYTES: usize = 4 << 10;

/// A key that a file may contain.
pub trait Key {
    /// Its name.
    fn name(&self) -> &str;
    /// What stands for its value in messages, such as `USER`.
    fn placeholder(&self) -> &str;
    /// Whether several lines may have it.
    fn is_repeatable(&self) -> bool;
}

/// Finds the key with this name, or says what is wrong with the name.
pub type FindKey<K> = fn(&str) -> Result<&'static K, String>;

/// A valid line.
#[derive(Debug)]
pub struct Assignment<'a, K: 'static> {
    /// Its key.
    pub key: &'static K,
    /// Its value, which is not empty.
    pub value: &'a str,
    /// Its number, from 1.
    pub line: usize,
    /// The column of the value, from 1.
    pub column: usize,
}

/// An error in a file.
#[derive(Debug)]
pub struct Error {
    /// The line, from 1; 0 if the whole file is unusable.
    pub line: usize,
    /// The column, from 1; 0 if the whole file is unusable.
    pub column: usize,
    /// The whole message, which begins with the name of the file and the position.
    pub message: String,
}

/// The valid lines of the file `name`, which contains `bytes`, and all errors in it.
pub fn parse<'a, K: Key>(
    name: &str,
    bytes: &'a [u8],
    find: FindKey<K>,
) -> (Vec<Assignment<'a, K>>, Vec<Error>) {
    let content = match file_content(name, bytes) {
        Ok(content) => content,
        Err(message) => return (Vec::new(), vec![Error { line: 0, column: 0, message }]),
    };
    let mut assignments: Vec<Assignment<'a, K>> = Vec::new();
    let mut errors = Vec::new();
    for (line, bytes) in (1..).zip(lines(content)) {
        match parse_line(line, bytes, find, &assignments) {
            Ok(None) => {}
            Ok(Some(assignment)) => assignments.push(assignment),
            Err(LineError { column, what }) => {
                let message = format!("{name}:{line}:{column}: {what}");
                errors.push(Error { line, column, message });
            }
        }
    }
    (assignments, errors)
}

/// Checks the size and the format of a whole file, and returns its lines.
fn file_content<'a>(name: &str, bytes: &'a [u8]) -> Result<&'a [u8], String> {
    if bytes.len() > FILE_MAX_BYTES {
        return Err(format!("{name}: is larger than {FILE_MAX_BYTES} bytes"));
    }
    let content = text::undecoded_lines(bytes).map_err(|error| error.in_file(name))?;
    match format_of_dkron(content) {
        Some(why) => Err(format!("{name}: {why}")),
        None => Ok(content),
    }
}

/// The lines without their ends, which are LF, CR LF or CR.
pub fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes
        .split(|byte| *byte == b'\n')
        .flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'))
}

/// The error for a file in YAML or JSON, which Dkron reads. It has no line with `key = value`.
pub fn format_of_dkron(bytes: &[u8]) -> Option<&'static str> {
    if lines(bytes).any(|line| separator_after_key(line) == Some(b'=')) {
        None
    } else if bytes.trim_ascii_start().starts_with(b"{") {
        Some("this is JSON; write one key = value in each line, without quotes and braces")
    } else if lines(bytes).any(|line| separator_after_key(line) == Some(b':')) {
        Some(
            "this is YAML; write key = value instead of key: value, without quotes. Repeat the key \
             for each item of a list, and write each tag as tag = KEY=VALUE",
        )
    } else {
        None
    }
}

/// The first byte that is not blank after the key with which `line` begins, if it begins with one.
fn separator_after_key(line: &[u8]) -> Option<u8> {
    let key_bytes =
        line.iter().position(|byte| !byte.is_ascii_alphanumeric() && !b"-_.".contains(byte))?;
    if key_bytes < 2 {
        return None;
    }
    line[key_bytes..].trim_ascii_start().first().copied()
}

/// How an error calls an unknown key. Unless it `is_similar` to a known one or is written like one,
/// it may be a part of a secret.
pub fn unknown_key(key: &str, is_similar: bool) -> String {
    if is_similar || text::is_key_like(key) { quoted(key) } else { "the text before \"=\"".into() }
}

/// What is wrong with a line.
struct LineError {
    /// From 1.
    column: usize,
    what: String,
}

/// Parses line `number`, which follows the assignments `earlier`. Returns `None` if it is empty or
/// a comment.
fn parse_line<'a, K: Key>(
    number: usize,
    bytes: &'a [u8],
    find: FindKey<K>,
    earlier: &[Assignment<'a, K>],
) -> Result<Option<Assignment<'a, K>>, LineError> {
    let content = without_comment(bytes)?.trim_end();
    if content.is_empty() {
        return Ok(None);
    }
    let key_column = content.len() - content.trim_start().len() + 1;
    let key_error = |what| LineError { column: key_column, what };
    let Some((before_equals, after_equals)) = content.split_once('=') else {
        let first_word = content.trim_start().split([' ', '\t', ':']).next().unwrap_or_default();
        let subject = match find(first_word) {
            Ok(key) => format!("{}:", key.name()),
            Err(_) => "the line".into(),
        };
        return Err(key_error(format!("{subject} has no \"=\"; write key = value")));
    };
    let name = before_equals.trim();
    let value = after_equals.trim();
    let column = content.len() - after_equals.trim_start().len() + 1;
    let key = find(name).map_err(key_error)?;
    if value.is_empty() {
        let what = format!("{name}: has no value; write {name} = {}", key.placeholder());
        return Err(key_error(what));
    }
    // As in `"Ann Lee" <ann@example.com>`.
    let is_named_address = value.contains("\" <") && value.ends_with('>');
    if value.starts_with(['"', '\'', '“', '”', '„', '‘', '’']) && !is_named_address {
        let what = format!("{name}: a value is written without quotes");
        return Err(LineError { column, what });
    }
    if !key.is_repeatable()
        && let Some(first) = earlier.iter().find(|other| other.key.name() == key.name())
    {
        let what = format!("{}: is given again, after line {}", key.name(), first.line);
        return Err(key_error(what));
    }
    Ok(Some(Assignment { key, value, line: number, column }))
}

/// The text of a line before its comment, which may have any bytes.
fn without_comment(bytes: &[u8]) -> Result<&str, LineError> {
    if bytes.len() > LINE_MAX_BYTES {
        let what = format!("the line is longer than {LINE_MAX_BYTES} bytes");
        return Err(LineError { column: LINE_MAX_BYTES + 1, what });
    }
    let line = text::utf8(&bytes[..comment_start(bytes)])
        .map_err(|error| LineError { column: error.column, what: text::NOT_UTF8.into() })?;
    if let Some((at, c)) = line.char_indices().find(|&(_, c)| c.is_control() && c != '\t') {
        let what = format!("{} is not allowed", text::character(c));
        return Err(LineError { column: at + 1, what });
    }
    Ok(line)
}

/// Where the comment begins; the length of `line` if there is none.
fn comment_start(line: &[u8]) -> usize {
    // The first `#` after an open quote. It counts if that quote is never closed.
    let mut quoted_hash = None;
    let mut is_quoted = false;
    let mut follows_blank = true;
    let mut is_escaped = false;
    for (at, &byte) in line.iter().enumerate() {
        if byte == b'#' && follows_blank {
            if !is_quoted {
                return at;
            }
            quoted_hash.get_or_insert(at);
        } else if byte == b'"' && !is_escaped {
            is_quoted = !is_quoted;
            quoted_hash = None;
        }
        follows_blank = matches!(byte, b' ' | b'\t');
        is_escaped = byte == b'\\' && !is_escaped;
    }
    quoted_hash.unwrap_or(line.len())
}
