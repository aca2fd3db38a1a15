//! The regular expression in `expectBody`, which has the syntax of Go's package `regexp`.

use regex_lite::{Error, Regex, RegexBuilder};

use super::value::Texts;

/// Most memory that a compiled expression takes.
const COMPILED_MAX_BYTES: usize = 256 * 1024;
/// The same for an expression that the leader may have to search for in the kept output of a run.
/// With a larger one, that could take longer than a tenth of a second.
const SMALL_MAX_BYTES: usize = 4 * 1024;

/// Compiles `text`.
///
/// # Errors
/// If it is invalid or too large.
pub fn compile(text: &str) -> Result<Regex, Error> {
    // Schemas before 7 have expressions in the syntax of regex-lite.
    build(&translated(text), COMPILED_MAX_BYTES).or_else(|error| small(text).ok_or(error))
}

/// The expression as nodes before schema 7 read it; `None` if they cannot.
pub(super) fn small(text: &str) -> Option<Regex> {
    build(text, SMALL_MAX_BYTES).ok()
}

/// The oldest schema of records whose servers can read `executor_config` with the stored value
/// `json`. Before schema 7, they read only [`small`] expressions and values of `old_max_bytes`.
pub(in crate::job) fn config_schema(json: &[u8], old_max_bytes: usize) -> u16 {
    let key = b"\"expectBody\"";
    if json.len() <= old_max_bytes && !json.windows(key.len()).any(|bytes| bytes == key) {
        return 1;
    }
    let is_new = |(key, text): (&String, &String)| {
        text.len() > old_max_bytes
            || key == "expectBody" && small(text).is_none() && compile(text).is_ok()
    };
    let config: Texts = serde_json::from_slice(json).unwrap_or_default();
    if config.iter().any(is_new) { 7 } else { 1 }
}

fn build(text: &str, max_bytes: usize) -> Result<Regex, Error> {
    RegexBuilder::new(text).size_limit(max_bytes).build()
}

/// `text` with escapes for the signs that stand for themselves in Go, but not in regex-lite.
fn translated(text: &str) -> String {
    let (mut out, mut rest, mut is_in_class) = (String::new(), text, false);
    while let Some(c) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let second = rest.chars().nth(1);
        let (length, replacement) = match (c, second) {
            ('\\', Some('Q')) => {
                let literal = rest[2..].split("\\E").next().unwrap_or_default();
                (through("\\E"), Some(regex_lite::escape(literal)))
            }
            ('\\', Some(sign @ ('<' | '>'))) => (2, Some(sign.to_string())),
            ('\\', Some('x')) if rest[2..].starts_with('{') => (through("}"), None),
            ('\\', Some('d' | 's' | 'w' | 'D' | 'S' | 'W'))
                if is_in_class && rest[2..].starts_with('-') =>
            {
                (3, Some(format!("{}\\-", &rest[..2])))
            }
            ('\\', _) => (1 + second.map_or(0, char::len_utf8), None),
            ('[', Some(':')) if is_in_class && rest.contains(":]") => (through(":]"), None),
            ('[' | '&' | '~', _) if is_in_class => (1, Some(format!("\\{c}"))),
            ('[', _) => {
                is_in_class = true;
                let open = if second == Some('^') { 2 } else { 1 };
                (open + usize::from(rest[open..].starts_with(']')), None)
            }
            (']', _) => {
                is_in_class = false;
                (1, None)
            }
            ('{', _) if !is_repetition(rest) => (1, Some("\\{".into())),
            _ => (c.len_utf8(), None),
        };
        out += replacement.as_deref().unwrap_or(&rest[..length]);
        rest = &rest[length..];
    }
    out
}

/// Whether `text` begins with `{n}`, `{n,}` or `{n,m}`.
fn is_repetition(text: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let after_min = text[1..].trim_start_matches(is_digit);
    let end = after_min.strip_prefix(',').map_or(after_min, |max| max.trim_start_matches(is_digit));
    text[1..].starts_with(is_digit) && end.starts_with('}')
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
        ] {
            let expression = compile(text).unwrap();
            assert!(expression.is_match(matching) && !expression.is_match(other), "{text}");
        }
        for text in ["(", "a\\", "[a", r"\p{L}", "(a{100}){100}"] {
            assert!(compile(text).is_err(), "{text}");
        }
    }
}
