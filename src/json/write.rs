//! Writes JSON objects key by key, in the order of the calls.
//!
//! It does not detect duplicate keys. The caller must write each key only once.

use std::fmt::Display;
use std::io::Write;

use bellwether_base::time::Wall;
use bellwether_cron::civil;

/// A JSON object that is being written.
pub struct Object<'o> {
    out: &'o mut Vec<u8>,
    empty: bool,
}

impl<'o> Object<'o> {
    /// Begins an object at the end of `out`.
    pub fn begin(out: &'o mut Vec<u8>) -> Self {
        out.push(b'{');
        Object { out, empty: true }
    }

    /// Closes the object.
    pub fn end(self) {
        self.out.push(b'}');
    }

    /// Writes a key. The caller must then write the value to the returned buffer.
    pub fn key(&mut self, key: &str) -> &mut Vec<u8> {
        if !self.empty {
            self.out.push(b',');
        }
        self.empty = false;
        push_text(self.out, key);
        self.out.push(b':');
        self.out
    }

    /// Writes a string.
    pub fn text(&mut self, key: &str, value: &str) -> &mut Self {
        push_text(self.key(key), value);
        self
    }

    /// Writes a boolean.
    pub fn flag(&mut self, key: &str, value: bool) -> &mut Self {
        self.raw(key, if value { "true" } else { "false" })
    }

    /// Writes an integer.
    pub fn number(&mut self, key: &str, value: impl Into<i128>) -> &mut Self {
        push_number(self.key(key), value.into());
        self
    }

    /// Writes an array of texts.
    pub fn list(&mut self, key: &str, values: &[String]) -> &mut Self {
        let out = self.key(key);
        out.push(b'[');
        for (at, value) in values.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            push_text(out, value);
        }
        out.push(b']');
        self
    }

    /// Writes a value that is already JSON.
    pub fn raw(&mut self, key: &str, json: &str) -> &mut Self {
        self.key(key).extend_from_slice(json.as_bytes());
        self
    }
}

/// Writes an integer.
pub fn push_number(out: &mut Vec<u8>, number: impl Display) {
    // Writing to a vector can't fail.
    let _ = write!(out, "{number}");
}

/// Writes an object of texts.
pub fn push_texts<'t>(
    out: &mut Vec<u8>,
    texts: impl IntoIterator<Item = (&'t String, &'t String)>,
) {
    let mut object = Object::begin(out);
    for (key, value) in texts {
        object.text(key, value);
    }
    object.end();
}

/// Writes a time in UTC as a JSON string.
pub fn push_time(out: &mut Vec<u8>, at: Wall) {
    out.push(b'"');
    out.extend_from_slice(civil::utc_in(at, &mut [0; civil::UTC_MAX_BYTES]));
    out.push(b'"');
}

/// Writes a JSON string. It escapes only the characters that need it (RFC 8259, section 7).
pub fn push_text(out: &mut Vec<u8>, text: &str) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    out.push(b'"');
    // The compiler can compare many bytes at once, but not if the loop may end early.
    let is_special = |byte: u8| byte < 0x20 || byte == b'"' || byte == b'\\';
    if !text.bytes().fold(false, |any, byte| any | is_special(byte)) {
        out.extend_from_slice(text.as_bytes());
        return out.push(b'"');
    }
    let mut copied = 0;
    for (at, byte) in text.bytes().enumerate() {
        let short = match byte {
            b'"' | b'\\' => byte,
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            0x00..=0x1f => b'u',
            _ => continue,
        };
        out.extend_from_slice(&text.as_bytes()[copied..at]);
        copied = at + 1;
        out.extend_from_slice(&[b'\\', short]);
        if short == b'u' {
            let high = HEX[usize::from(byte >> 4)];
            let low = HEX[usize::from(byte & 15)];
            out.extend_from_slice(&[b'0', b'0', high, low]);
        }
    }
    out.extend_from_slice(&text.as_bytes()[copied..]);
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_character_survives_writing_and_reading() {
        for c in (0..=0x2ff).chain(0x2020..0x2030).chain(0x1_f600..0x1_f610) {
            let c = char::from_u32(c).unwrap();
            let text = format!("a{c}b");
            let mut out = Vec::new();
            push_text(&mut out, &text);
            let read = crate::read(&out).unwrap();
            assert_eq!(read.as_str(), Some(text.as_str()), "{c:?}");
        }
    }
}
