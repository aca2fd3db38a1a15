//! The regular expression in `expectBody`, which has the syntax of Go's package `regexp`.

use regex_lite::{Error, Regex, RegexBuilder};

use bellwether_base::exec::order::TAIL_MAX_BYTES;
use bellwether_base::text::quoted;

use super::unicode;
use super::value::Texts;

/// Most memory that a compiled expression takes.
const COMPILED_MAX_BYTES: usize = 256 * 1024;
/// The same for an expression that the leader may have to search for in the kept output of a run.
/// With a larger one, that could take longer than a tenth of a second.
const SMALL_MAX_BYTES: usize = 4 * 1024;
/// Most Unicode classes in an expression. Each becomes up to 14 kB of ranges.
const CLASSES_MAX: usize = 16;

/// Compiles `text`.
///
/// # Errors
/// If it is invalid or too large, as a clause.
pub fn compile(text: &str) -> Result<Regex, String> {
    match compile_go(text, COMPILED_MAX_BYTES) {
        Ok(expression) => Ok(expression),
        // Schemas before 7 have expressions in the syntax of regex-lite.
        Err(error) => small(text).ok_or(error),
    }
}

/// Whether the expression `text` matches `body`; `None` if the search would take a leader too long.
pub(super) fn search_briefly(text: &str, body: &str) -> Option<bool> {
    let affordable = SMALL_MAX_BYTES * TAIL_MAX_BYTES / body.len().max(1);
    let max_bytes = affordable.clamp(SMALL_MAX_BYTES, COMPILED_MAX_BYTES);
    let expression = match compile_go(text, max_bytes) {
        Ok(expression) => expression,
        Err(_) => small(text)?,
    };
    Some(expression.is_match(body))
}

/// The expression as nodes before schema 7 read it; `None` if they cannot.
pub(super) fn small(text: &str) -> Option<Regex> {
    build(text, SMALL_MAX_BYTES).ok()
}

/// The oldest schema of records whose servers can read `executor_config` with the stored value
/// `json`. Before schema 7, they read only [`small`] expressions and values of `old_max_bytes`.
pub(crate) fn config_schema(json: &[u8], old_max_bytes: usize) -> u16 {
    let needle = b"\"expectBody\"";
    if json.len() <= old_max_bytes && !json.windows(needle.len()).any(|bytes| bytes == needle) {
        return 1;
    }
    let config: Texts = serde_json::from_slice(json).unwrap_or_default();
    for (key, text) in config.iter() {
        if text.len() > old_max_bytes {
            return 7;
        }
        if key == "expectBody" && small(text).is_none() && compile(text).is_ok() {
            return 7;
        }
    }
    1
}

fn compile_go(text: &str, max_bytes: usize) -> Result<Regex, String> {
    let translated = Translator::translate(text)?;
    build(&translated, max_bytes).map_err(|error| error.to_string())
}

fn build(text: &str, max_bytes: usize) -> Result<Regex, Error> {
    RegexBuilder::new(text).size_limit(max_bytes).build()
}

/// Translates Go's syntax to that of regex-lite: escapes the characters that are literal only in
/// Go, and replaces Unicode classes by ranges.
struct Translator<'a> {
    /// What is not translated yet.
    rest: &'a str,
    out: String,
    /// Whether `rest` begins between `[` and `]`.
    is_in_class: bool,
    unicode_classes: usize,
}

impl<'a> Translator<'a> {
    fn translate(text: &'a str) -> Result<String, String> {
        let mut translator =
            Self { rest: text, out: String::new(), is_in_class: false, unicode_classes: 0 };
        while let Some(first) = translator.rest.chars().next() {
            translator.token(first)?;
        }
        Ok(translator.out)
    }

    /// Translates the next token, whose first character is `first`.
    fn token(&mut self, first: char) -> Result<(), String> {
        match first {
            '\\' => self.escape_sequence()?,
            '[' if self.is_in_class && self.rest.starts_with("[:") && self.rest.contains(":]") => {
                self.copy_through(":]");
            }
            '[' | '&' | '~' if self.is_in_class => self.copy_escaped(),
            '[' => {
                self.is_in_class = true;
                self.copy(1);
                if self.rest.starts_with('^') {
                    self.copy(1);
                }
                // As the first member, it does not close the class.
                if self.rest.starts_with(']') {
                    self.copy(1);
                }
            }
            ']' => {
                self.is_in_class = false;
                self.copy(1);
            }
            '{' if !is_repetition(self.rest) => self.copy_escaped(),
            _ => self.copy(first.len_utf8()),
        }
        Ok(())
    }

    fn escape_sequence(&mut self) -> Result<(), String> {
        match self.rest.chars().nth(1) {
            Some('Q') => {
                self.skip(2);
                let (literal, rest) = self.rest.split_once("\\E").unwrap_or((self.rest, ""));
                self.out += &regex_lite::escape(literal);
                self.rest = rest;
            }
            Some('<' | '>') => {
                self.skip(1);
                self.copy(1);
            }
            Some('p' | 'P') => self.unicode_class()?,
            Some('x') if self.rest.starts_with("\\x{") => self.copy_through("}"),
            Some('d' | 's' | 'w' | 'D' | 'S' | 'W') => {
                self.copy(2);
                self.escape_hyphen_in_class();
            }
            Some(other) => self.copy(1 + other.len_utf8()),
            None => self.copy(1),
        }
        Ok(())
    }

    /// Translates a class such as `\pL` or `\P{^L}`.
    fn unicode_class(&mut self) -> Result<(), String> {
        self.unicode_classes += 1;
        if self.unicode_classes > CLASSES_MAX {
            return Err(format!("it has more than {CLASSES_MAX} Unicode classes"));
        }
        let is_upper_case = self.rest.starts_with("\\P");
        self.skip(2);
        let name = self.take_class_name();
        let is_negated = is_upper_case != name.starts_with('^');
        let Some(ranges) = unicode::ranges(name.strip_prefix('^').unwrap_or(name), is_negated)
        else {
            let name = quoted(name);
            let known = unicode::NAMES.join(", ");
            return Err(format!(
                "the Unicode class {name} is not supported; use {known}, or a range"
            ));
        };
        if self.is_in_class {
            self.out += ranges;
            self.escape_hyphen_in_class();
        } else {
            self.out += &format!("[{ranges}]");
        }
        Ok(())
    }

    /// Takes a name in braces, or else one ASCII character. Returns an empty name without either.
    fn take_class_name(&mut self) -> &'a str {
        if let Some(after_brace) = self.rest.strip_prefix('{')
            && let Some((name, rest)) = after_brace.split_once('}')
        {
            self.rest = rest;
            return name;
        }
        let name = self.rest.get(..1).unwrap_or_default();
        self.skip(name.len());
        name
    }

    /// In Go, the hyphen in `[\w-.]` is literal.
    fn escape_hyphen_in_class(&mut self) {
        if self.is_in_class && self.rest.starts_with('-') {
            self.copy_escaped();
        }
    }

    /// Copies one ASCII character with a backslash before it.
    fn copy_escaped(&mut self) {
        self.out.push('\\');
        self.copy(1);
    }

    /// Copies up to and including `end`, or else all the rest.
    fn copy_through(&mut self, end: &str) {
        match self.rest.find(end) {
            Some(at) => self.copy(at + end.len()),
            None => self.copy(self.rest.len()),
        }
    }

    fn copy(&mut self, bytes: usize) {
        self.out += &self.rest[..bytes];
        self.skip(bytes);
    }

    fn skip(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
    }
}

/// Whether `text`, which begins with `{`, begins with `{n}`, `{n,}` or `{n,m}`.
fn is_repetition(text: &str) -> bool {
    let bounds = &text[1..];
    let mut rest = skip_digits(bounds);
    if rest.len() == bounds.len() {
        return false;
    }
    if let Some(max) = rest.strip_prefix(',') {
        rest = skip_digits(max);
    }
    rest.starts_with('}')
}

fn skip_digits(text: &str) -> &str {
    text.trim_start_matches(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_matches_what_it_matches_in_go() {
        for (text, matching, other) in [
            (r#"{"status":"ok"}"#, r#"[{"status":"ok"}]"#, r#""status":"ok""#),
            ("^a{2}b{1,}c{0,1}é{,2}{$", "aabé{,2}{", "aabé{"),
            ("status.{0,100}ok", "status: ok", "ok status"),
            ("^.{1,1000}$", "a", ""),
            (r"\<b\>", "<b>", "b"),
            (r"^\Q{a.}\E+\Q*", "{a.}}*", "{ab}*"),
            (r"^[\w-.]+\x{41}$", "a-.A", "a/A"),
            (r"^[][&&[:digit:]{]+[^]]$", "][&1{a", "1]"),
            (r"\\{", r"\{", "{"),
            (r"^\p{L}+$", "aÉя中𠀀", "a1"),
            (r"^\pL\PL\p{^L}\P{^L}$", "éⅣⒶa", "éa1a"),
            (r"^[\p{Lu}\pN-]+\p{Ll}\pZ\p{Cc}\p{Any}$", "Я-٣ß\u{a0}\n\u{10fffe}", "я-٣ß \na"),
            (r"^[^\P{L}a]\PN$", "b\u{10fffe}", "ab"),
            (r"^\p{L}{1,20}\\p$", r"äö\p", r"\p"),
        ] {
            let expression = compile(text).unwrap();
            assert!(expression.is_match(matching) && !expression.is_match(other), "{text}");
        }
        let classes = r"\pZ".repeat(CLASSES_MAX + 1);
        assert!(compile(&classes[3..]).is_ok());
        let unknown = [r"\p{Han}", r"\p", r"\pé", r"\p{L", r"\p{}", &classes];
        for text in ["(", "a\\", "[a", "(a{100}){100}"].into_iter().chain(unknown) {
            assert!(compile(text).is_err(), "{text}");
        }
    }
}
