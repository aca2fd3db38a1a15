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
    let compiled = |text: String| build(&text, COMPILED_MAX_BYTES).map_err(|it| it.to_string());
    // Schemas before 7 have expressions in the syntax of regex-lite.
    translated(text).and_then(compiled).or_else(|error| small(text).ok_or(error))
}

/// Whether the expression `text` matches `body`; `None` if the search would take a leader too long.
pub(super) fn search_briefly(text: &str, body: &str) -> Option<bool> {
    let affordable = SMALL_MAX_BYTES * TAIL_MAX_BYTES / body.len().max(1);
    let max_bytes = affordable.clamp(SMALL_MAX_BYTES, COMPILED_MAX_BYTES);
    let expression = translated(text).ok().and_then(|text| build(&text, max_bytes).ok());
    Some(expression.or_else(|| small(text))?.is_match(body))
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

/// `text` with escapes for the signs that stand for themselves in Go, but not in regex-lite,
/// and with ranges for Unicode classes.
fn translated(text: &str) -> Result<String, String> {
    let mut classes = 0;
    let mut out = String::new();
    let mut rest = text;
    let mut is_in_class = false;
    while let Some(c) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let second = rest.chars().nth(1);
        let (length, replacement) = match (c, second) {
            ('\\', Some('Q')) => {
                let literal = rest[2..].split("\\E").next().unwrap_or_default();
                (through("\\E"), Some(regex_lite::escape(literal)))
            }
            ('\\', Some(sign @ ('<' | '>'))) => (2, Some(sign.to_string())),
            ('\\', Some('p' | 'P')) => {
                classes += 1;
                if classes > CLASSES_MAX {
                    return Err(format!("it has more than {CLASSES_MAX} Unicode classes"));
                }
                let (length, ranges) = unicode_class(rest)?;
                match (is_in_class, rest[length..].starts_with('-')) {
                    (true, true) => (length + 1, Some(format!("{ranges}\\-"))),
                    (true, false) => (length, Some(ranges.to_owned())),
                    (false, _) => (length, Some(format!("[{ranges}]"))),
                }
            }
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
    Ok(out)
}

/// The length of the class such as `\pL` or `\P{^L}` with which `text` begins, and its ranges.
fn unicode_class(text: &str) -> Result<(usize, &'static str), String> {
    let (length, name) = match text[2..].strip_prefix('{').and_then(|it| it.split_once('}')) {
        Some((name, _)) => (name.len() + 4, name),
        None => (3, text.get(2..3).unwrap_or_default()),
    };
    let is_negated = text.starts_with("\\P") != name.starts_with('^');
    let ranges = unicode::ranges(name.strip_prefix('^').unwrap_or(name), is_negated);
    ranges.map(|ranges| (length, ranges)).ok_or_else(|| {
        let name = quoted(name);
        let known = unicode::NAMES.join(", ");
        format!("the Unicode class {name} is not supported; use {known}, or a range")
    })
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
