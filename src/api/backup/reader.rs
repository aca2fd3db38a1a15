//! Reads the jobs of a restore while its text is still arriving. The text has one JSON object on
//! each line, or is a JSON array of objects.
//!
//! `serde_json` finds the end of an object. An object that is still incomplete is tried again when
//! twice as much of it has arrived, so that many small pieces take no longer than one large piece.
//! The result does not depend on how the text is split into pieces.

use std::fmt;

use serde_json::{Map, Value};

use bellwether_base::text::{self, CHAR_MAX_BYTES};
use bellwether_json as json;

use crate::error::{ApiError, ErrorCode};

/// Largest object, in bytes. An object has parts of the definition twice, and escaping can make its
/// texts longer.
const OBJECT_MAX_BYTES: usize = 512 * 1024;
/// Longest boundary and header before the file in a form, in bytes.
const FORM_HEAD_MAX_BYTES: usize = 4 * 1024;

/// The result of reading the next item.
#[derive(Debug)]
pub enum ReadStep<T> {
    /// The next item.
    Item(T),
    /// No item yet: the next piece of the text must arrive first.
    NeedsMore,
    /// No item: the text has ended.
    Done,
}

/// The next object with its position in the text.
type NextObject = ReadStep<(TextPosition, Map<String, Value>)>;

/// The position of an object: its line and, in an array, its number. Both count from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TextPosition {
    line: usize,
    number: Option<usize>,
}

impl TextPosition {
    /// Gives `error` the line, and begins its message with the position.
    pub(crate) fn locate(self, mut error: ApiError) -> ApiError {
        error.message = format!("{self}: {}", error.message);
        error.line = Some(self.line);
        error
    }
}

impl fmt::Display for TextPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            Some(number) => write!(f, "job {number} (line {})", self.line),
            None => write!(f, "line {}", self.line),
        }
    }
}

/// The part of the text that must come next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Expected {
    /// The boundary of a form and the header of its file.
    FormHead,
    /// A `[`, or the first object.
    Start,
    /// An object, or the end of an empty array.
    FirstObject,
    Object,
    /// What separates two objects, or the end of an array.
    Separator,
    /// Only white space and, in a form, the last boundary.
    End,
    /// Any text after the end of the form.
    Ignored,
}

/// Reads objects from a text that arrives in pieces.
#[derive(Debug)]
pub struct ObjectReader {
    /// The boundary, if the text is sent as the only file of a form (RFC 7578).
    boundary: Option<String>,
    text: Vec<u8>,
    /// The number of bytes of `text` that have been read.
    at: usize,
    /// The position of the next object.
    position: TextPosition,
    expected: Expected,
    /// The number of bytes of the next object that must arrive before it is parsed again.
    wanted: usize,
    is_complete: bool,
    /// Whether the text may end after any object that has a line of its own.
    may_end: bool,
}

impl ObjectReader {
    /// Creates a reader for a new text. If the text is the only file of a form, `form` is the
    /// form's `Content-Type`.
    pub fn new(form: Option<&str>) -> Self {
        let boundary = |kind: &str| {
            let value = kind.split(';').find_map(|part| part.trim().strip_prefix("boundary="));
            value.unwrap_or_default().trim_matches('"').to_owned()
        };
        Self {
            boundary: form.map(boundary),
            text: Vec::new(),
            at: 0,
            position: TextPosition { line: 1, number: None },
            expected: if form.is_some() { Expected::FormHead } else { Expected::Start },
            wanted: 0,
            is_complete: false,
            may_end: false,
        }
    }

    /// Adds the next piece of the text.
    pub fn feed(&mut self, piece: &[u8], is_last: bool) {
        self.text.drain(..self.at);
        self.at = 0;
        self.text.extend_from_slice(piece);
        self.is_complete = is_last;
    }

    /// Whether the text is a JSON array.
    pub fn is_array(&self) -> bool {
        self.position.number.is_some()
    }

    /// Allows nothing but white space after the last object.
    pub fn expect_end(&mut self) {
        self.expected = Expected::End;
    }

    /// Allows the text to end after any line. Without this, a call of [`Self::expect_end`] must
    /// announce its end.
    pub fn may_end(&mut self) {
        self.may_end = true;
    }

    /// Reads the next object and its position.
    ///
    /// # Errors
    /// 400 if the text is malformed or truncated.
    #[allow(clippy::should_implement_trait)] // An iterator would go on after an error.
    pub fn next(&mut self) -> Result<NextObject, ApiError> {
        loop {
            let Some(&byte) = self.text.get(self.at) else { return self.at_end() };
            let rest = &self.text[self.at..];
            let mark_bytes = rest.len() - text::without_bom(rest).len();
            if self.expected == Expected::Start && mark_bytes > 0 {
                self.at += mark_bytes;
                continue;
            }
            let separator = if self.is_array() { b',' } else { b'\n' };
            self.expected = match (self.expected, byte) {
                (Expected::FormHead, _) | (Expected::End, b'-') if self.boundary.is_some() => {
                    if self.skip_form()? {
                        continue;
                    }
                    return Ok(ReadStep::NeedsMore);
                }
                (Expected::Start, b'[') => {
                    self.position.number = Some(1);
                    Expected::FirstObject
                }
                (Expected::FirstObject | Expected::Separator, b']') if self.is_array() => {
                    Expected::End
                }
                (Expected::Separator, _) if byte == separator => Expected::Object,
                (Expected::Separator, b'\r') if !self.is_array() => Expected::Object,
                (Expected::Object, b'-') if self.may_end && self.boundary.is_some() => {
                    self.expected = Expected::End;
                    continue;
                }
                (expected, b' ' | b'\t' | b'\r' | b'\n') | (expected @ Expected::Ignored, _) => {
                    expected
                }
                (Expected::Start | Expected::FirstObject | Expected::Object, b'{') => {
                    return self.object();
                }
                (Expected::Start | Expected::FirstObject | Expected::Object, _) => {
                    return self.refuse("a JSON object is required");
                }
                (Expected::Separator, _) if self.is_array() => {
                    return self.refuse("a comma or the end of the array must follow a job");
                }
                (Expected::Separator, b'{') => {
                    let why = "each job must have a line of its own; curl keeps the line ends if \
                               you use --data-binary instead of -d";
                    return Err(malformed(self.position, why));
                }
                (Expected::Separator, _) => {
                    return self.refuse("each job must have a line of its own");
                }
                (Expected::FormHead | Expected::End, _) => {
                    return self.refuse("nothing may follow the end");
                }
            };
            self.at += 1;
            if byte == b'\n' {
                self.position.line += 1;
            }
        }
    }

    /// Refuses the next character, when all of its bytes have arrived.
    fn refuse(&self, why: &str) -> Result<NextObject, ApiError> {
        let rest = &self.text[self.at..];
        if rest.len() < CHAR_MAX_BYTES && !self.is_complete {
            return Ok(ReadStep::NeedsMore);
        }
        let start = rest.get(..CHAR_MAX_BYTES).unwrap_or(rest);
        if start.contains(&0) || str::from_utf8(start).is_err_and(|it| it.error_len().is_some()) {
            return Err(malformed(self.position, text::NOT_UTF8));
        }
        let found = text::first_char(rest).map(text::character);
        let found = found.map(|name| format!("; there is {name}")).unwrap_or_default();
        Err(malformed(self.position, &format!("{why}{found}")))
    }

    fn at_end<T>(&self) -> Result<ReadStep<T>, ApiError> {
        let is_whole = self.may_end && self.at == self.text.len();
        match (self.expected, &self.boundary) {
            _ if !self.is_complete => Ok(ReadStep::NeedsMore),
            (Expected::Object | Expected::Separator, None) if is_whole => Ok(ReadStep::Done),
            (Expected::Ignored, _) | (Expected::End, None) => Ok(ReadStep::Done),
            (_, Some(_)) => Err(not_one_file()),
            (Expected::Start, None) if self.at == self.text.len() => {
                let message = "the body is empty; a backup or an array of jobs is needed";
                Err(ApiError::new(ErrorCode::Incomplete, message))
            }
            (_, None) => {
                let message = "the backup is incomplete: its end is missing";
                Err(ApiError::new(ErrorCode::Incomplete, message))
            }
        }
    }

    /// Skips the parts of a form before its file or after it. Returns false if more of the text
    /// must arrive first.
    fn skip_form(&mut self) -> Result<bool, ApiError> {
        let boundary = self.boundary.as_deref().unwrap_or_default();
        let rest = &self.text[self.at..];
        let (length, next) = if self.expected == Expected::FormHead {
            let head = rest.get(..FORM_HEAD_MAX_BYTES).unwrap_or(rest);
            let end = head.windows(4).position(|window| window == b"\r\n\r\n");
            let is_first = rest.starts_with(format!("--{boundary}\r\n").as_bytes());
            match end {
                Some(end) if is_first && !boundary.is_empty() => (end + 4, Expected::Start),
                None if rest.len() < FORM_HEAD_MAX_BYTES && !self.is_complete => return Ok(false),
                Some(_) | None => return Err(not_one_file()),
            }
        } else {
            let end = format!("--{boundary}--");
            if rest.len() < end.len() && !self.is_complete {
                return Ok(false);
            }
            if !rest.starts_with(end.as_bytes()) {
                return Err(not_one_file());
            }
            (end.len(), Expected::Ignored)
        };
        self.at += length;
        self.expected = next;
        Ok(true)
    }

    fn object(&mut self) -> Result<NextObject, ApiError> {
        let rest = &self.text[self.at..];
        if rest.len() < self.wanted && !self.is_complete {
            return Ok(ReadStep::NeedsMore);
        }
        let position = self.position;
        let rest = rest.get(..OBJECT_MAX_BYTES).unwrap_or(rest);
        let may_continue = !self.is_complete && rest.len() < OBJECT_MAX_BYTES;
        let read = match json::read_first_object(rest) {
            Ok(read) => read,
            // The character or the number with the error may continue in the next piece.
            Err(error) if may_continue && is_near_end(&error, rest) => None,
            Err(error) => {
                let why = format!("{} (column {})", error.message, error.column);
                return Err(malformed(
                    TextPosition { line: position.line + error.line - 1, ..position },
                    &why,
                ));
            }
        };
        let Some((object, length)) = read else {
            if rest.len() == OBJECT_MAX_BYTES {
                let why = format!("it is too long, a job has at most {OBJECT_MAX_BYTES} bytes");
                return Err(malformed(position, &why));
            }
            self.wanted = OBJECT_MAX_BYTES.min(2 * rest.len());
            return self.at_end();
        };
        self.position.line += rest[..length].iter().filter(|&&byte| byte == b'\n').count();
        self.position.number = position.number.map(|number| number + 1);
        self.at += length;
        self.wanted = 0;
        self.expected = Expected::Separator;
        Ok(ReadStep::Item((position, object)))
    }
}

/// Whether fewer bytes follow the position of `error` than a character may have.
fn is_near_end(error: &json::JsonError, bytes: &[u8]) -> bool {
    let lines = bytes.split_inclusive(|&byte| byte == b'\n').take(error.line.saturating_sub(1));
    lines.map(<[u8]>::len).sum::<usize>() + error.column + CHAR_MAX_BYTES > bytes.len()
}

fn not_one_file() -> ApiError {
    ApiError::new(ErrorCode::Malformed, "the form must have one file and nothing else")
}

/// The 400 response to a text that is malformed at `position`.
pub(crate) fn malformed(position: TextPosition, why: &str) -> ApiError {
    position.locate(ApiError::new(ErrorCode::Malformed, why))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bellwether_base::rng::Rng;
    use bellwether_http::Body;

    use super::*;

    /// Reads a text whose pieces end at `cuts`. Returns each object with its position, then `done`
    /// or the error.
    fn read(kind: Option<&str>, text: &[u8], cuts: &[usize]) -> Vec<String> {
        let mut reader = ObjectReader::new(kind);
        let mut found = Vec::new();
        let mut at = 0;
        loop {
            match reader.next() {
                Ok(ReadStep::NeedsMore) => {
                    let next = cuts.iter().copied().find(|&cut| cut > at).unwrap_or(text.len());
                    reader.feed(&text[at..next], next == text.len());
                    at = next;
                }
                Ok(ReadStep::Item((position, object))) => {
                    if object.contains_key("end") {
                        reader.expect_end();
                    }
                    found.push(format!("{position} {}", Value::from(object)));
                }
                Ok(ReadStep::Done) => {
                    found.push("done".into());
                    return found;
                }
                Err(refused) => {
                    let Body::Bytes(body) = bellwether_http::Response::from(refused).body else {
                        panic!("the error response has no message")
                    };
                    let body: Value = serde_json::from_slice(&body).unwrap();
                    found.push(body["error"].as_str().unwrap().to_owned());
                    return found;
                }
            }
        }
    }

    const FORM: &str = "multipart/form-data; boundary=B";
    const CUT: &str = "the backup is incomplete: its end is missing";
    const EMPTY: &str = "the body is empty; a backup or an array of jobs is needed";
    const TOGETHER: &str = "line 1: each job must have a line of its own; curl keeps the line ends \
                            if you use --data-binary instead of -d";
    const NO_FORM: &str = "the form must have one file and nothing else";

    const TEXTS: [(Option<&str>, &str, &[&str]); 39] = [
        (None, "", &[EMPTY]),
        (None, " \n\t\r\n ", &[EMPTY]),
        (None, "{}\n{\"end\":1}\n \n", &["line 1 {}", "line 2 {\"end\":1}", "done"]),
        (
            None,
            "{}\r\n\n\n{} \n{\"end\":1}",
            &["line 1 {}", "line 4 {}", "line 5 {\"end\":1}", "done"],
        ),
        (
            None,
            "{\"end\":1}\n x",
            &["line 1 {\"end\":1}", "line 2: nothing may follow the end; there is 'x'"],
        ),
        (None, "{} {}", &["line 1 {}", TOGETHER]),
        (None, "{}{}", &["line 1 {}", TOGETHER]),
        (
            None,
            "{} x",
            &["line 1 {}", "line 1: each job must have a line of its own; there is 'x'"],
        ),
        (None, "\u{feff}[{}]", &["job 1 (line 1) {}", "done"]),
        (
            None,
            "[{},\u{a0}{}]",
            &["job 1 (line 1) {}", "job 2 (line 1): a JSON object is required; there is '\\u{a0}'"],
        ),
        (
            None,
            "[\0{\0}\0]\0",
            &["job 1 (line 1): this is not UTF-8: save it as plain text in UTF-8"],
        ),
        (None, "{}\n{\"x\":[", &["line 1 {}", CUT]),
        (None, "{}\n7", &["line 1 {}", "line 2: a JSON object is required; there is '7'"]),
        (None, "{}\n{\n\n7}", &["line 1 {}", "line 4: key must be a string (column 1)"]),
        (None, "{\"a\":1,\n\"a\":2}", &["line 2: the key \"a\" appears twice (column 3)"]),
        (None, "[]", &["done"]),
        (None, "\n[ \n]\n", &["done"]),
        (None, "[", &[CUT]),
        (None, "[]]", &["job 1 (line 1): nothing may follow the end; there is ']'"]),
        (
            None,
            "[{},{\"a\":[2]}\n,\n{}]",
            &["job 1 (line 1) {}", "job 2 (line 1) {\"a\":[2]}", "job 3 (line 3) {}", "done"],
        ),
        (None, "[{} ,{}]", &["job 1 (line 1) {}", "job 2 (line 1) {}", "done"]),
        (None, "[{}", &["job 1 (line 1) {}", CUT]),
        (None, "[{},", &["job 1 (line 1) {}", CUT]),
        (
            None,
            "[{},]",
            &["job 1 (line 1) {}", "job 2 (line 1): a JSON object is required; there is ']'"],
        ),
        (None, "[,{}]", &["job 1 (line 1): a JSON object is required; there is ','"]),
        (
            None,
            "[{}}{]",
            &[
                "job 1 (line 1) {}",
                "job 2 (line 1): a comma or the end of the array must follow a job; there is '}'",
            ],
        ),
        (
            None,
            "[{}\n{}]",
            &[
                "job 1 (line 1) {}",
                "job 2 (line 2): a comma or the end of the array must follow a job; there is '{'",
            ],
        ),
        (None, "[{\"]\":\"}\"}]", &["job 1 (line 1) {\"]\":\"}\"}", "done"]),
        (
            None,
            r#"[{"\"}":"\\"},{}]"#,
            &[r#"job 1 (line 1) {"\"}":"\\"}"#, "job 2 (line 1) {}", "done"],
        ),
        (None, "[{\n\"a\":\n1},\n{}]", &["job 1 (line 1) {\"a\":1}", "job 2 (line 4) {}", "done"]),
        (Some(FORM), "--B\r\nx: y\r\n\r\n[{}]\r\n--B--\r\nrest", &["job 1 (line 1) {}", "done"]),
        (
            Some(FORM),
            "--B\r\n\r\n{}\n{\"end\":1}\r\n--B--",
            &["line 1 {}", "line 2 {\"end\":1}", "done"],
        ),
        (
            Some(FORM),
            "--B\r\n\r\n[{},\r\n--\r\r\n--B--",
            &["job 1 (line 1) {}", "job 2 (line 2): a JSON object is required; there is '-'"],
        ),
        (
            Some(FORM),
            "--B\r\n\r\n[{}]\r\n--B\r\n\r\n[{}]\r\n--B--",
            &["job 1 (line 1) {}", NO_FORM],
        ),
        (Some(FORM), "--B\r\n\r\n[{}]\r\n--B-", &["job 1 (line 1) {}", NO_FORM]),
        (Some(FORM), "--B\r\n\r\n[{\"a", &[NO_FORM]),
        (Some(FORM), "--C\r\n\r\n[{}]\r\n--C--", &[NO_FORM]),
        (Some(FORM), "--B\r\nx: y\r\n", &[NO_FORM]),
        (Some("multipart/form-data; x=y"), "--\r\n\r\n[{}]\r\n----", &[NO_FORM]),
    ];

    #[test]
    fn the_result_does_not_depend_on_how_the_text_is_split() {
        for (kind, text, wanted) in TEXTS {
            let text = text.as_bytes();
            assert_eq!(read(kind, text, &[]), wanted, "{}", text.escape_ascii());
            for one in 0..=text.len() {
                for two in one..=text.len() {
                    let got = read(kind, text, &[one, two]);
                    assert_eq!(got, wanted, "{} at {one}, {two}", text.escape_ascii());
                }
            }
            let all: Vec<usize> = (0..text.len()).collect();
            assert_eq!(read(kind, text, &all), wanted, "{}", text.escape_ascii());
        }
    }

    #[test]
    fn random_texts_give_the_same_result_however_they_are_split() {
        const WORDS: [&[u8]; 18] = [
            b"[",
            b"]",
            b"{",
            b"}",
            b"{}",
            b"{\"end\":1}",
            b"{\"a\":1,",
            b",",
            b"\"",
            b"\\",
            b"\n",
            b"\r\n--B",
            b"--",
            b" ",
            b"a",
            b"\r\n",
            b"\xff",
            b"--B\r\n\r\n",
        ];
        const BEGINNINGS: [&[u8]; 4] = [b"", b"[", b"--B\r\n\r\n", b"--B\r\n\r\n["];
        for seed in 0..4_000 {
            let rng = &mut Rng::new(seed);
            let begin = BEGINNINGS[rng.below(4) as usize];
            let mut text = begin.to_vec();
            for _ in 0..rng.below(24) {
                text.extend_from_slice(WORDS[rng.below(WORDS.len() as u64) as usize]);
            }
            let kind = begin.starts_with(b"--").then_some(FORM);
            let whole = read(kind, &text, &[]);
            for _ in 0..8 {
                let mut cuts: Vec<usize> =
                    (0..rng.below(6)).map(|_| rng.below(text.len() as u64 + 1) as usize).collect();
                cuts.sort_unstable();
                let what = format!("seed {seed}: {}", text.escape_ascii());
                assert_eq!(read(kind, &text, &cuts), whole, "{what} at {cuts:?}");
            }
        }
    }

    #[test]
    fn too_long_objects_are_refused_and_white_space_is_not_kept() {
        for begin in ["[\n\n\n", "{}\n\n"] {
            for over in [0, 1] {
                let mut reader = ObjectReader::new(None);
                reader.feed(begin.as_bytes(), false);
                while !matches!(reader.next(), Ok(ReadStep::NeedsMore)) {}
                reader.feed(b"{\"a\":\"", false);
                let mut length = "{\"a\":\"\"}".len();
                while length < OBJECT_MAX_BYTES + over {
                    assert_matches!(reader.next(), Ok(ReadStep::NeedsMore), "{length}");
                    let piece = 1024.min(OBJECT_MAX_BYTES + over - length);
                    reader.feed(&vec![b'x'; piece], false);
                    length += piece;
                }
                reader.feed(b"\"}", false);
                match reader.next() {
                    Ok(ReadStep::Item(_)) => assert_eq!(over, 0, "{begin}"),
                    other => assert!(over == 1 && other.is_err(), "{begin}: {other:?}"),
                }
            }
        }
        // White space is dropped as it arrives.
        let mut reader = ObjectReader::new(None);
        reader.feed(b"[", false);
        for _ in 0..4_096 {
            assert_matches!(reader.next(), Ok(ReadStep::NeedsMore));
            reader.feed(&[b' '; 1024], false);
        }
        assert!(reader.text.capacity() < 8 * 1024, "{}", reader.text.capacity());
    }

    /// The text arrives byte by byte. Parsing the object again after each byte would take minutes.
    #[test]
    fn a_long_object_is_not_parsed_again_for_each_piece() {
        let text = format!("[{{\"a\":\"{}\"}}]", "x".repeat(OBJECT_MAX_BYTES - 100));
        let all: Vec<usize> = (0..text.len()).collect();
        let mut tries = 0;
        let mut reader = ObjectReader::new(None);
        let mut wanted = 0;
        for at in all {
            reader.feed(&text.as_bytes()[at..=at], at + 1 == text.len());
            let step = reader.next().unwrap();
            tries += u32::from(reader.wanted != wanted);
            wanted = reader.wanted;
            assert!(matches!(step, ReadStep::NeedsMore) || at + 3 > text.len(), "{at}");
        }
        assert!(tries < 30, "{tries}");
    }
}
