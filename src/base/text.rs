//! Text from outside in messages: positions, quoting and escaping. Also patterns for names,
//! UTF-8, hexadecimal digits, and the encodings for URLs and base64.

use std::borrow::Borrow;
use std::fmt::{self, Write};
use std::ops::RangeInclusive;

/// A half-open range of bytes in some text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    /// First byte.
    pub start: usize,
    /// One past the last byte; equal to `start` for a point.
    pub end: usize,
}

/// An error in a text: its position, and a sentence that says what is wrong and what would be
/// right.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostic {
    /// The wrong part.
    pub span: Span,
    /// One lower-case clause without a final dot and without the place.
    pub message: String,
}

impl Diagnostic {
    /// A diagnostic for the bytes `start..end`.
    pub fn new(start: usize, end: usize, message: impl Into<String>) -> Self {
        Self { span: Span { start, end }, message: message.into() }
    }

    /// The column to show to a person: 1 for the first byte.
    pub fn column(&self) -> usize {
        self.span.start + 1
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (column {})", self.message, self.column())
    }
}

/// The candidate that `word` was most likely meant to be: one edit away (a letter added, dropped,
/// changed, or two neighbours swapped), whatever the case. Words of one letter have none.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if word.chars().count() < 2 {
        return None;
    }
    let word: Vec<char> = word.to_lowercase().chars().collect();
    candidates.into_iter().find(|candidate| {
        let candidate: Vec<char> = candidate.to_lowercase().chars().collect();
        one_edit_apart(&word, &candidate)
    })
}

fn one_edit_apart(a: &[char], b: &[char]) -> bool {
    let same_start = a.iter().zip(b).take_while(|(x, y)| x == y).count();
    let a = &a[same_start..];
    let b = &b[same_start..];
    let same_end = a.iter().rev().zip(b.iter().rev()).take_while(|(x, y)| x == y).count();
    let a = &a[..a.len() - same_end];
    let b = &b[..b.len() - same_end];
    match (a, b) {
        ([_], []) | ([], [_]) | ([_], [_]) => true,
        ([a0, a1], [b0, b1]) => a0 == b1 && a1 == b0,
        _ => false,
    }
}

/// Whether `name` matches `pattern`, in which `*` stands for any characters. Takes linear time.
pub fn glob_matches(pattern: &str, name: &str) -> bool {
    let Some((prefix, after_star)) = pattern.split_once('*') else { return pattern == name };
    let (middle, suffix) = after_star.rsplit_once('*').unwrap_or(("", after_star));
    let Some(rest) = name.strip_prefix(prefix) else { return false };
    let Some(mut rest) = rest.strip_suffix(suffix) else { return false };
    for literal in middle.split('*') {
        let Some((_, after_literal)) = rest.split_once(literal) else { return false };
        rest = after_literal;
    }
    true
}

/// The longest beginning of `text` that has at most `max` bytes.
pub fn shortened(text: &str, max: usize) -> &str {
    &text[..text.floor_char_boundary(max)]
}

/// The first `max` of `names` for people, such as `a, b, c and 7 more`.
pub fn abridged<S: Borrow<str>>(names: &[S], max: usize) -> String {
    if names.len() <= max {
        return names.join(", ");
    }
    format!("{} and {} more", names[..max].join(", "), names.len() - max)
}

/// Returns `text` in quotes, with control characters escaped, and shortened if it is long.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", shown_name(text))
}

/// Whether `text` is written like a key. Other text before a `=` may be a part of a secret.
pub fn is_key_like(text: &str) -> bool {
    const KEY_MAX_BYTES: usize = 32;
    text.len() <= KEY_MAX_BYTES && text.chars().all(|c| c.is_ascii_lowercase() || "_-".contains(c))
}

/// Like [`quoted`], but without the quotes.
pub fn shown_name(text: &str) -> String {
    const SHOWN_MAX: usize = 64;
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", escape_control(&text[..end])),
        None => escape_control(text),
    }
}

/// `text` with control characters written as `\n`, `\t`, `\x1b` …, and invisible ones as
/// `\u{200b}`, for logs and messages: a text from outside must not control a terminal or a log
/// viewer (CVE-2023-28486), nor look like another text.
pub fn escape_control(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c.is_control() => out.push_str(&format!("\\x{:02x}", u32::from(c))),
            c if is_invisible(c) => out.push_str(&format!("\\u{{{:x}}}", u32::from(c))),
            c => out.push(c),
        }
    }
    out
}

/// [`character`], if `c` is neither ASCII nor a usual letter. Word processors put such characters
/// in the place of a space, a quote or a hyphen.
pub fn deceptive(c: char) -> Option<String> {
    if is_plain(c) { None } else { Some(character(c)) }
}

fn is_plain(c: char) -> bool {
    let is_full_width = ('Ａ'..='ｚ').contains(&c);
    c.is_ascii() || c.is_alphabetic() && !is_invisible(c) && !is_full_width
}

/// Longest character in UTF-8, in bytes.
pub const CHAR_MAX_BYTES: usize = 4;

/// The character with which `bytes` begin; U+FFFD if they are not UTF-8.
pub fn first_char(bytes: &[u8]) -> Option<char> {
    let start = &bytes[..bytes.len().min(CHAR_MAX_BYTES)];
    String::from_utf8_lossy(start).chars().next()
}

/// `c` for an error message: in quotes, and with its number if it may look like another character.
pub fn character(c: char) -> String {
    if is_plain(c) || c.escape_debug().len() > 1 {
        format!("{c:?}")
    } else {
        format!("{c:?} (U+{:04X})", u32::from(c))
    }
}

/// Whether people can't see `c`, or see nothing but a space.
pub fn is_invisible(c: char) -> bool {
    let spaces = matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{3000}');
    let marks =
        matches!(c, '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
    let letters = matches!(c, '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}');
    let others = matches!(c, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}');
    spaces || marks || letters || others
}

/// What is wrong with a text in another encoding, and with other binary data.
pub const NOT_UTF8: &str = "this is not UTF-8: save it as plain text in UTF-8";

/// The position of the first byte that is not text. Both numbers count from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotUtf8 {
    /// The line.
    pub line: usize,
    /// The byte within the line.
    pub column: usize,
}

impl NotUtf8 {
    fn after(before: &[u8]) -> Self {
        let mut lines = before.split(|byte| *byte == b'\n');
        Self { line: lines.clone().count(), column: lines.next_back().map_or(0, <[u8]>::len) + 1 }
    }

    /// The message about the file `name`.
    pub fn in_file(self, name: &str) -> String {
        format!("{name}:{}: {NOT_UTF8}", self.line)
    }
}

/// `bytes` as text, without a byte-order mark at the beginning.
///
/// # Errors
/// If they are not UTF-8, or have a NUL. UTF-16 is often valid UTF-8, but full of NULs.
pub fn utf8(bytes: &[u8]) -> Result<&str, NotUtf8> {
    let bytes = without_bom(bytes);
    let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    match str::from_utf8(&bytes[..end]) {
        Ok(text) if end == bytes.len() => Ok(text),
        Ok(_) => Err(NotUtf8::after(&bytes[..end])),
        Err(error) => Err(NotUtf8::after(&bytes[..error.valid_up_to()])),
    }
}

/// Like [`utf8`], for a file whose comments may have any bytes. The caller decodes its lines.
///
/// # Errors
/// If the first text outside of comments has a NUL, or the byte 0xff of a byte-order mark that is
/// not UTF-8.
pub fn undecoded_lines(bytes: &[u8]) -> Result<&[u8], NotUtf8> {
    let bytes = without_bom(bytes);
    let mut start = 0;
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        let entry = line.split(|byte| matches!(byte, b'#' | b';')).next().unwrap_or_default();
        if !entry.trim_ascii().is_empty() {
            let is_text = !entry.contains(&0) && !entry.contains(&0xff);
            return if is_text { Ok(bytes) } else { Err(NotUtf8::after(&bytes[..start])) };
        }
        start += line.len();
    }
    Ok(bytes)
}

/// `bytes` without the byte-order mark that some editors put before a text in UTF-8.
pub fn without_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)
}

/// `json` with the control characters escaped that JSON itself allows in strings, such as U+009B,
/// with which a command to a terminal can begin.
pub fn escape_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if c.is_control() {
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}

/// `bytes` as pairs of hexadecimal digits in lower case.
pub fn to_hex(bytes: &[u8]) -> String {
    let mut hex = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        let _ = write!(hex, "{byte:02x}");
    }
    hex
}

/// The bytes of exactly `N` pairs of hexadecimal digits, in any case.
pub fn from_hex<const N: usize>(hex: &[u8]) -> Option<[u8; N]> {
    if hex.len() != 2 * N {
        return None;
    }
    let mut bytes = [0; N];
    for (byte, pair) in bytes.iter_mut().zip(hex.chunks(2)) {
        let high = char::from(pair[0]).to_digit(16)?;
        let low = char::from(pair[1]).to_digit(16)?;
        *byte = (high * 16 + low) as u8;
    }
    Some(bytes)
}

/// `text` as a part of a path or a query of a URL.
pub fn percent_encoded(text: &str) -> String {
    percent_encode(text.as_bytes(), |byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
}

/// `bytes` with `%XX` for each one that is not plain. Only ASCII may be plain.
pub fn percent_encode(bytes: &[u8], is_plain: fn(u8) -> bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        if is_plain(byte) {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// `text` without its percent-encoding. Like curl, this keeps a `%` that begins no escape.
pub fn percent_decoded(text: &str) -> Vec<u8> {
    decode_escapes(text, "%", 0..=u8::MAX)
}

/// Replaces each `mark` and its two hexadecimal digits by their byte, if that is in `range`.
pub fn decode_escapes(text: &str, mark: &str, range: RangeInclusive<u8>) -> Vec<u8> {
    let mut parts = text.split(mark).map(str::as_bytes);
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        match part.get(..2).and_then(from_hex) {
            Some([byte]) if range.contains(&byte) => bytes.extend([byte].iter().chain(&part[2..])),
            Some(_) | None => bytes.extend(mark.as_bytes().iter().chain(part)),
        }
    }
    bytes
}

/// The standard alphabet of base64 (RFC 4648, section 4).
const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The position of each byte in [`ALPHABET`].
const SYMBOL_VALUES: [Option<u8>; 256] = {
    let mut values = [None; 256];
    let mut at = 0;
    while at < ALPHABET.len() {
        values[ALPHABET[at] as usize] = Some(at as u8);
        at += 1;
    }
    values
};

/// `bytes` in base64 with the standard alphabet and padding.
pub fn to_base64(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for group in bytes.chunks(3) {
        let mut padded = [0; 3];
        padded[..group.len()].copy_from_slice(group);
        let word = u32::from_be_bytes([0, padded[0], padded[1], padded[2]]);
        // A group needs one symbol more than it has bytes.
        for index in 0..4 {
            if index <= group.len() {
                let value = (word >> (18 - 6 * index)) & 0x3f;
                text.push(char::from(ALPHABET[value as usize]));
            } else {
                text.push('=');
            }
        }
    }
    text
}

/// The bytes of a text that [`to_base64`] writes.
///
/// # Errors
/// Any other text is refused (section 3.5). The error is the position of the first byte that is not
/// in the alphabet, or the length of the text if its end is wrong.
pub fn from_base64(text: &str) -> Result<Vec<u8>, usize> {
    let symbols = text.trim_end_matches('=').as_bytes();
    let padding = text.len() - symbols.len();
    let mut bytes = Vec::with_capacity(symbols.len() / 4 * 3 + 2);
    // Whole groups are faster than single symbols, and each HTTPS request decodes a trust store.
    for group in symbols.as_chunks::<4>().0 {
        let values = group.map(|symbol| SYMBOL_VALUES[usize::from(symbol)]);
        let [Some(a), Some(b), Some(c), Some(d)] = values else { break };
        bytes.extend_from_slice(&[(a << 2) | (b >> 4), (b << 4) | (c >> 2), (c << 6) | d]);
    }
    let decoded_symbols = bytes.len() / 3 * 4;
    let mut word = 0_u32;
    let mut bits = 0;
    for (at, symbol) in symbols.iter().enumerate().skip(decoded_symbols) {
        let Some(value) = SYMBOL_VALUES[usize::from(*symbol)] else { return Err(at) };
        word = (word << 6) | u32::from(value);
        bits += 6;
        if bits >= 8 {
            bits -= 8;
            bytes.push((word >> bits) as u8);
            word &= (1 << bits) - 1;
        }
    }
    // The remaining bits are padding in the last symbol, and must be zero.
    let is_whole = text.len().is_multiple_of(4) && padding <= 2 && bits < 6 && word == 0;
    if is_whole { Ok(bytes) } else { Err(text.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_word_is_one_edit_away() {
        let words = ["@daily", "@hourly", "MON", "timezone"];
        for (typed, meant) in [
            ("@dayly", Some("@daily")),
            ("@dialy", Some("@daily")),
            ("@DAILYY", Some("@daily")),
            ("hourly", Some("@hourly")),
            ("mo", Some("MON")),
            ("MOM", Some("MON")),
            ("tiemzone", Some("timezone")),
            ("m", None),
            ("", None),
            ("@weekly", None),
            ("MON", None),
        ] {
            assert_eq!(nearest(typed, words), meant, "{typed}");
        }
    }

    #[test]
    fn control_characters_are_shown_not_sent() {
        assert_eq!(escape_control("a\x1b[2J\n\u{85}é"), "a\\x1b[2J\\n\\x85é");
    }

    #[test]
    fn every_character_can_stand_in_a_url() {
        for (text, wanted) in
            [("nightly-backup_2.x", "nightly-backup_2.x"), ("a/b c?&é", "a%2Fb%20c%3F%26%C3%A9")]
        {
            assert_eq!(percent_encoded(text), wanted);
            assert_eq!(percent_decoded(wanted), text.as_bytes());
        }
        for no_escape in ["%", "%4", "%+4", "%4g", "%%", "%4é"] {
            assert_eq!(percent_decoded(no_escape), no_escape.as_bytes());
        }
    }

    #[test]
    fn only_whole_pairs_of_hexadecimal_digits_are_read() {
        assert_eq!(to_hex(&[0x0a, 0xff]), "0aff");
        for (hex, bytes) in
            [("0aFf", Some([0x0a, 0xff])), ("0af", None), ("0aff00", None), ("+aff", None)]
        {
            assert_eq!(from_hex(hex.as_bytes()), bytes, "{hex}");
        }
    }

    #[test]
    fn a_character_can_be_told_from_those_that_look_like_it() {
        for (c, shown, is_deceptive) in [
            ('\u{a0}', "'\\u{a0}'", true),
            ('\u{feff}', "'\\u{feff}'", true),
            ('\u{202e}', "'\\u{202e}'", true),
            ('\u{301}', "'\\u{301}'", true),
            ('\u{3164}', "'\\u{3164}'", true),
            ('–', "'–' (U+2013)", true),
            ('“', "'“' (U+201C)", true),
            ('５', "'５' (U+FF15)", true),
            ('ｈ', "'ｈ' (U+FF48)", true),
            ('µ', "'µ'", false),
            ('\n', "'\\n'", false),
            ('\u{1b}', "'\\u{1b}'", false),
            (' ', "' '", false),
        ] {
            assert_eq!(character(c), shown);
            assert_eq!(deceptive(c).is_some(), is_deceptive, "{shown}");
        }
        assert_eq!(escape_control("a\u{200b}b\u{a0}\u{202e}c"), "a\\u{200b}b\\u{a0}\\u{202e}c");
    }

    #[test]
    fn only_utf_8_without_a_nul_is_text() {
        let refused = |line, column| Err(NotUtf8 { line, column });
        for (bytes, wanted) in [
            (&b""[..], Ok("")),
            (b"\xef\xbb\xbfa\xc3\xa9\r\n", Ok("aé\r\n")),
            (b"\x1f\x8b\x08", refused(1, 2)),
            (b"caf\xe9\0", refused(1, 4)),
            (b"\xef\xbb\xbfa\n\x93", refused(2, 1)),
            (b"a\r\nb\0\xe9", refused(2, 2)),
        ] {
            assert_eq!(utf8(bytes), wanted, "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn utf_16_and_utf_32_are_refused_even_if_comments_may_have_any_bytes() {
        for text in ["a", "#\na", "\na", "; b\ra", "\r\n# b\r\na", "# 備份\na"] {
            for text in [text.to_owned(), format!("\u{feff}{text}")] {
                let encodings: [Vec<u8>; 4] = [
                    text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                    text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                    text.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
                    text.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
                ];
                for bytes in encodings {
                    assert!(utf8(&bytes).is_err(), "{}", bytes.escape_ascii());
                    assert!(undecoded_lines(&bytes).is_err(), "{}", bytes.escape_ascii());
                }
            }
        }
        let lines = b"# \0\xe9\n ;\0\n\xe9 # \0\xff\n\0";
        assert_eq!(undecoded_lines(lines), Ok(&lines[..]));
    }

    #[test]
    fn a_diagnostic_counts_columns_from_one() {
        assert_eq!(Diagnostic::new(2, 4, "bad").to_string(), "bad (column 3)");
    }

    /// RFC 4648, section 10.
    #[test]
    fn base64_matches_the_examples_of_the_rfc() {
        for (bytes, text) in [
            ("", ""),
            ("f", "Zg=="),
            ("fo", "Zm8="),
            ("foo", "Zm9v"),
            ("foob", "Zm9vYg=="),
            ("fooba", "Zm9vYmE="),
            ("foobar", "Zm9vYmFy"),
        ] {
            assert_eq!(to_base64(bytes.as_bytes()), text);
            assert_eq!(from_base64(text), Ok(bytes.as_bytes().to_vec()));
        }
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(from_base64(&to_base64(&all)), Ok(all));
    }

    #[test]
    fn invalid_base64_is_refused() {
        for (text, at) in [
            ("Zm9v!mFy", 4),
            ("Zm9-", 3),
            ("Zg==Zg==", 2),
            ("Zm9é", 3),
            ("Zm9 v", 3),
            ("Z", 1),
            ("Zg", 2),
            ("Zg=", 3),
            ("Zm8", 3),
            ("Zm9v=", 5),
            ("Zm9v====", 8),
            ("Z===", 4),
            ("====", 4),
            ("Zh==", 4),
            ("Zm9=", 4),
        ] {
            assert_eq!(from_base64(text), Err(at), "{text}");
        }
    }
}
