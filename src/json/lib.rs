//! A strict JSON parser. It refuses duplicate keys and lone surrogates, and limits the nesting and
//! the number of values. Errors have a line and a column.
//!
//! The grammar is that of serde_json (RFC 8259). The stricter rules are those of I-JSON (RFC 7493),
//! because different parsers may read an ambiguous text differently.
//!
//! [`object`] and [`string`] are what responses are made of. [`write`](mod@write) writes the
//! canonical form of job definitions, whose bytes must not depend on a library.
//! [`compact`] finds values in that form, and [`pretty`] indents it.
#![forbid(unsafe_code)]

pub mod compact;
pub mod object;
pub mod pretty;
pub mod rfc3339;
pub mod string;
pub mod write;

use std::cell::Cell;
use std::fmt;

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor,
};
use serde_json::map::Entry;
use serde_json::{Map, Value};

use bellwether_base::text::{self, quoted};

/// Longest JSON text, in bytes.
pub const MAX_BYTES: usize = 1 << 20;
/// Deepest nesting of arrays and objects, which is the limit of serde_json.
pub const MAX_DEPTH: usize = 127;
/// Most values in a text, not counting keys. Without this limit, a text of brackets and commas
/// could need many times its own size in memory.
pub const MAX_VALUES: usize = 65_536;

/// An error in a JSON text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JsonError {
    /// The description of the error: a clause that begins in lower case.
    pub message: String,
    /// The line of the error, from 1.
    pub line: usize,
    /// The column of the error in bytes, from 1; 0 stands for the end of the previous line.
    pub column: usize,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (line {} column {})", self.message, self.line, self.column)
    }
}

impl std::error::Error for JsonError {}

/// Parses a text that contains exactly one JSON object.
///
/// # Errors
/// The errors of [`read`], and an error if the value is not an object.
pub fn read_object(bytes: &[u8]) -> Result<Map<String, Value>, JsonError> {
    match read(bytes)? {
        Value::Object(object) => Ok(object),
        other => Err(at_start(format!("a JSON object is required, not {}", kind(&other)))),
    }
}

/// Like [`read_object`], for the body of a request.
///
/// # Errors
/// A message for the client.
pub fn read_body(body: &[u8]) -> Result<Map<String, Value>, String> {
    read_object(body).map_err(|error| format!("the body is not a valid JSON object: {error}"))
}

/// A JSON object and its length in bytes.
pub type FirstObject = (Map<String, Value>, usize);

/// Parses the JSON object at the beginning of `bytes`, and returns its length. Returns `None` if
/// its end is missing.
///
/// # Errors
/// If it is not strict JSON or exceeds [`MAX_DEPTH`] or [`MAX_VALUES`].
pub fn read_first_object(bytes: &[u8]) -> Result<Option<FirstObject>, JsonError> {
    let mut values = serde_json::Deserializer::from_slice(bytes).into_iter::<StrictObject>();
    match values.next() {
        Some(Ok(StrictObject(object))) => Ok(Some((object, values.byte_offset()))),
        Some(Err(error)) if !error.is_eof() => Err(placed(error, bytes)),
        Some(Err(_)) | None => Ok(None),
    }
}

/// Parses a text that contains exactly one JSON value.
///
/// # Errors
/// If the text is not strict JSON or exceeds [`MAX_BYTES`], [`MAX_DEPTH`] or [`MAX_VALUES`].
pub fn read(bytes: &[u8]) -> Result<Value, JsonError> {
    if bytes.len() > MAX_BYTES {
        let length = bytes.len();
        return Err(at_start(format!("{length} bytes are too many, at most {MAX_BYTES} are read")));
    }
    let bytes = text::without_bom(bytes);
    if bytes.trim_ascii().is_empty() {
        return Err(at_start("the input is empty; a JSON value is required".into()));
    }
    let placed = |error| match not_utf8(bytes) {
        Some(encoding) if str::from_utf8(bytes).is_err() => encoding,
        _ => placed(error, bytes),
    };
    let values_left = Cell::new(MAX_VALUES);
    let mut input = serde_json::Deserializer::from_slice(bytes);
    let value = Strict { values_left: &values_left }.deserialize(&mut input).map_err(placed)?;
    input.end().map_err(placed)?;
    Ok(value)
}

/// The type of `value` with its article, for error messages.
pub fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

/// A short description of `value` for error messages.
pub fn shown(value: &Value) -> String {
    match value {
        Value::Number(number) => number.to_string(),
        Value::String(text) => quoted(text),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => kind(value).into(),
    }
}

fn at_start(message: String) -> JsonError {
    JsonError { message, line: 1, column: 1 }
}

/// Separates the position from the message, because serde_json appends it to the message. Names
/// what people can't see: a byte in `json` that is not UTF-8, or a character that deceives them.
fn placed(error: serde_json::Error, json: &[u8]) -> JsonError {
    let line = error.line();
    let column = error.column();
    let text = error.to_string();
    let found = json
        .split(|&byte| byte == b'\n')
        .nth(line.saturating_sub(1))
        .and_then(|line| text::first_char(line.get(column.checked_sub(1)?..)?));
    let message = match text.strip_suffix(&format!(" at line {line} column {column}")) {
        Some("recursion limit exceeded") => format!("nesting is deeper than {MAX_DEPTH}"),
        Some(message) => message.to_owned(),
        None => text,
    };
    // An object or array in UTF-16 has its first NUL outside of a string.
    let is_wide = found == Some('\0') && !message.starts_with("control character");
    // An error elsewhere must not depend on how much of the later text has arrived.
    if (is_wide || message == "invalid unicode code point")
        && let Some(error) = not_utf8(json)
    {
        return error;
    }
    let wrong = found.and_then(text::deceptive).map(|name| format!("; there is {name}"));
    JsonError { message: message + &wrong.unwrap_or_default(), line, column }
}

/// The error for the first byte of `json` that is not UTF-8.
fn not_utf8(json: &[u8]) -> Option<JsonError> {
    let text::NotUtf8 { line, column } = text::utf8(json).err()?;
    Some(JsonError { message: text::NOT_UTF8.into(), line, column })
}

struct StrictObject(Map<String, Value>);

impl<'de> Deserialize<'de> for StrictObject {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        match (Strict { values_left: &Cell::new(MAX_VALUES) }).deserialize(input)? {
            Value::Object(object) => Ok(Self(object)),
            other => {
                Err(D::Error::custom(format!("a JSON object is required, not {}", kind(&other))))
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Strict<'a> {
    values_left: &'a Cell<usize>,
}

impl Strict<'_> {
    fn count<E: serde::de::Error>(self) -> Result<(), E> {
        let left = self.values_left.get();
        let left = left.checked_sub(1);
        self.values_left.set(
            left.ok_or_else(|| {
                E::custom(format!("there are more than {MAX_VALUES} values in it"))
            })?,
        );
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Strict<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Value, D::Error> {
        self.count()?;
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Strict<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = input.next_element_seed(self)? {
            values.push(value);
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = input.next_key::<String>()? {
            match object.entry(key) {
                Entry::Vacant(slot) => {
                    slot.insert(input.next_value_seed(self)?);
                }
                Entry::Occupied(twice) => {
                    return Err(A::Error::custom(format!(
                        "the key {} appears twice",
                        quoted(twice.key())
                    )));
                }
            }
        }
        Ok(Value::Object(object))
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[track_caller]
    fn refused(text: impl AsRef<[u8]>, message: &str) {
        match read(text.as_ref()) {
            Err(error) => assert_eq!(error.to_string(), message),
            Ok(value) => panic!("read as {value}, wanted: {message}"),
        }
    }

    #[test]
    fn ambiguous_or_invalid_texts_are_refused_with_a_position() {
        for (text, message) in [
            ("", "the input is empty; a JSON value is required (line 1 column 1)"),
            (" \n", "the input is empty; a JSON value is required (line 1 column 1)"),
            ("\u{feff}", "the input is empty; a JSON value is required (line 1 column 1)"),
            ("{“a”:1}", "key must be a string; there is '“' (U+201C) (line 1 column 2)"),
            ("{\"a\":\n\u{a0}1}", "expected value; there is '\\u{a0}' (line 2 column 1)"),
            ("{}\u{200b}", "trailing characters; there is '\\u{200b}' (line 1 column 3)"),
            ("{\"a\":1,\n \"a\":2}", "the key \"a\" appears twice (line 2 column 4)"),
            ("{\"a\":1,\"\\u0061\":2}", "the key \"a\" appears twice (line 1 column 15)"),
            ("{\"a\":{\"b\":1,\"b\":1}}", "the key \"b\" appears twice (line 1 column 15)"),
            ("\"\\ud800\"", "unexpected end of hex escape (line 1 column 8)"),
            ("\"\\ud800\\u0041\"", "lone leading surrogate in hex escape (line 1 column 13)"),
            ("\"\\udc00\"", "lone leading surrogate in hex escape (line 1 column 7)"),
            ("{} {}", "trailing characters (line 1 column 4)"),
            ("[1,]", "trailing comma (line 1 column 4)"),
            ("{a:1}", "key must be a string (line 1 column 2)"),
            ("[1e999]", "number out of range (line 1 column 6)"),
            ("01", "invalid number (line 1 column 2)"),
            ("NaN", "expected value (line 1 column 1)"),
            (
                "\"a\nb\"",
                "control character (\\u0000-\\u001F) found while parsing a string \
                          (line 2 column 0)",
            ),
        ] {
            refused(text, message);
        }
        for (bytes, position) in [
            (&b"[\n\"caf\xe9\"]"[..], "line 2 column 5"),
            (b"\xff\xfe{\0}\0", "line 1 column 1"),
            (b"{\0}\0", "line 1 column 2"),
            (b"\x1f\x8b\x08", "line 1 column 2"),
        ] {
            refused(bytes, &format!("{} ({position})", text::NOT_UTF8));
        }
    }

    #[test]
    fn a_byte_order_mark_is_skipped() {
        let refused = read(b"\xef\xbb\xbf{\n1}").map_err(|error| error.to_string());
        assert_eq!(refused, Err("key must be a string (line 2 column 1)".into()));
        assert_eq!(read(b"\xef\xbb\xbf[7]\r\n").unwrap().to_string(), "[7]");
    }

    #[test]
    fn read_object_refuses_other_values() {
        assert!(read_object(b" {\"a\":[null,true,-1,2,0.5,\"\\ud83d\\ude00\"]} ").is_ok());
        let refused = read_object(b"[]").map_err(|e| e.to_string());
        let message = "a JSON object is required, not an array (line 1 column 1)";
        assert_eq!(refused, Err(message.to_owned()));
    }

    #[test]
    fn each_limit_is_enforced() {
        let nested = |depth: usize| ["[".repeat(depth), "]".repeat(depth)].concat();
        assert!(read(nested(MAX_DEPTH).as_bytes()).is_ok());
        refused(nested(MAX_DEPTH + 1), "nesting is deeper than 127 (line 1 column 128)");

        let values = |count: usize| ["[", &"0,".repeat(count - 2), "0]"].concat();
        assert!(read(values(MAX_VALUES).as_bytes()).is_ok());
        let error = read(values(MAX_VALUES + 1).as_bytes()).map_err(|e| e.message);
        assert_eq!(error, Err("there are more than 65536 values in it".to_owned()));

        let long = format!("\"{}\"", "x".repeat(MAX_BYTES - 2));
        assert!(read(long.as_bytes()).is_ok());
        let message = "1048577 bytes are too many, at most 1048576 are read (line 1 column 1)";
        refused(format!("{long} "), message);
    }

    #[test]
    fn arbitrary_bytes_never_panic() {
        let alphabet = b"{}[]\",:\\u0dDeE.-+19 \ntrufalsn\xff\xc3\xa9";
        for seed in 0..20_000 {
            let mut rng = Rng::new(seed);
            let length = rng.below(40);
            let text: Vec<u8> =
                (0..length).map(|_| alphabet[rng.below(alphabet.len() as u64) as usize]).collect();
            // Every accepted value can be written and read again.
            if let Ok(value) = read(&text) {
                assert!(read(value.to_string().as_bytes()).is_ok(), "seed {seed}");
            }
        }
    }
}
