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
pub struct Entry<'a, K: 'static> {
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
) -> (Vec<Entry<'a, K>>, Vec<Error>) {
    let content = bytes.strip_prefix(text::BYTE_ORDER_MARK).unwrap_or(bytes);
    let unusable = if bytes.len() > FILE_MAX_BYTES {
        Some(format!("is larger than {FILE_MAX_BYTES} bytes"))
    } else {
        text::other_format(bytes).or_else(|| format_of_dkron(content)).map(str::to_owned)
    };
    if let Some(why) = unusable {
        return (Vec::new(), vec![Error { line: 0, column: 0, message: format!("{name}: {why}") }]);
    }
    let mut entries: Vec<Entry<'a, K>> = Vec::new();
    let mut errors = Vec::new();
    for (line, bytes) in (1..).zip(lines(content)) {
        let mut fail = |column: usize, what: String| {
            errors.push(Error { line, column, message: format!("{name}:{line}:{column}: {what}") });
        };
        match parse_line(line, bytes, find) {
            Ok(None) => {}
            Ok(Some((entry, key_column))) => {
                let key = entry.key.name();
                match entries.iter().find(|first| first.key.name() == key) {
                    Some(first) if !entry.key.is_repeatable() => {
                        let what = format!("{key}: is given again, after line {}", first.line);
                        fail(key_column, what);
                    }
                    _ => entries.push(entry),
                }
            }
            Err((column, what)) => fail(column, what),
        }
    }
    (entries, errors)
}

/// The lines without their ends, which are LF, CR LF or CR.
pub fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes
        .split(|byte| *byte == b'\n')
        .flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'))
}

/// The error for a file in YAML or JSON, which Dkron reads. It has no line with `key = value`.
pub fn format_of_dkron(bytes: &[u8]) -> Option<&'static str> {
    let has_key_before = |separator: u8| {
        lines(bytes).any(|line| {
            let is_of_key = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
            let (key, rest) = line.split_at(line.iter().take_while(is_of_key).count());
            key.len() > 1 && rest.trim_ascii_start().first() == Some(&separator)
        })
    };
    if has_key_before(b'=') {
        None
    } else if bytes.trim_ascii_start().starts_with(b"{") {
        Some("this is JSON; write one key = value in each line, without quotes and braces")
    } else {
        has_key_before(b':').then_some(
            "this is YAML; write key = value instead of key: value, without quotes. Repeat the key \
             for each item of a list, and write each tag as tag = KEY=VALUE",
        )
    }
}

/// How an error calls an unknown key. Unless it `is_similar` to a known one or is written like one,
/// it may be a part of a secret.
pub fn unknown_key(key: &str, is_similar: bool) -> String {
    if is_similar || text::is_key_like(key) { quoted(key) } else { "the text before \"=\"".into() }
}

/// A column, and what is wrong there.
type LineError = (usize, String);

/// Parses line `number`, and returns it with the column of its key. Returns `None` if it is empty
/// or a comment.
fn parse_line<K: Key>(
    number: usize,
    bytes: &[u8],
    find: FindKey<K>,
) -> Result<Option<(Entry<'_, K>, usize)>, LineError> {
    if bytes.len() > LINE_MAX_BYTES {
        let what = format!("the line is longer than {LINE_MAX_BYTES} bytes");
        return Err((LINE_MAX_BYTES + 1, what));
    }
    // A comment may have any bytes.
    let line = text::utf8(&bytes[..comment_start(bytes)]).map_err(|(at, what)| (at + 1, what))?;
    if let Some((at, c)) = line.char_indices().find(|&(_, c)| c.is_control() && c != '\t') {
        return Err((at + 1, format!("{} is not allowed", text::character(c))));
    }
    let content = line.trim_end();
    let key_at = content.len() - content.trim_start().len();
    if content.is_empty() {
        return Ok(None);
    }
    let Some((key, text)) = content.split_once('=') else {
        let key = content.trim_start().split([' ', '\t', ':']).next().unwrap_or_default();
        let subject = find(key).map_or("the line".into(), |key| format!("{}:", key.name()));
        return Err((key_at + 1, format!("{subject} has no \"=\"; write key = value")));
    };
    let column = content.len() - text.trim_start().len() + 1;
    let key = key.trim();
    let text = text.trim();
    let key_column = key_at + 1;
    let known = find(key).map_err(|what| (key_column, what))?;
    if text.is_empty() {
        let what = format!("{key}: has no value; write {key} = {}", known.placeholder());
        return Err((key_column, what));
    }
    let is_named_address = text.contains("\" <") && text.ends_with('>');
    if text.starts_with(['"', '\'', '“', '”', '„', '‘', '’']) && !is_named_address {
        return Err((column, format!("{key}: a value is written without quotes")));
    }
    Ok(Some((Entry { key: known, value: text, line: number, column }, key_column)))
}

/// Where the comment begins; the length of `line` if there is none.
fn comment_start(line: &[u8]) -> usize {
    // `start` is the first `#` after an open quote. It counts if that quote is never closed.
    let mut start = None;
    let mut is_quoted = false;
    let mut before = b' ';
    for (at, &byte) in line.iter().enumerate() {
        match byte {
            b'#' if matches!(before, b' ' | b'\t') && !is_quoted => return at,
            b'#' if matches!(before, b' ' | b'\t') => start = start.or(Some(at)),
            b'"' if before != b'\\' => (start, is_quoted) = (None, !is_quoted),
            _ => {}
        }
        before = if before == b'\\' && byte == b'\\' { 0 } else { byte };
    }
    start.unwrap_or(line.len())
}
