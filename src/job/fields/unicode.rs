//! The Unicode classes in regular expressions, such as `\p{L}`, as ranges of characters.
//!
//! Go's expressions have these classes, but `regex-lite` has none. So a class is replaced by its
//! ranges, which are computed from the standard library when it is first used.

use std::sync::OnceLock;

/// The names of the classes.
pub(super) const NAMES: [&str; 7] = ["L", "Lu", "Ll", "N", "Z", "Cc", "Any"];
/// The search for ranges ends here, because only `Any` contains later characters.
const LAST: char = '\u{3ffff}';

/// The characters that are in the class `name`, or those that are not, as they are written between
/// brackets. `None` if there is no such class.
pub(super) fn ranges(name: &str, is_negated: bool) -> Option<&'static str> {
    static RANGES: [[OnceLock<String>; 2]; NAMES.len()] =
        [const { [const { OnceLock::new() }; 2] }; NAMES.len()];
    let known = &RANGES[NAMES.iter().position(|known| *known == name)?][usize::from(is_negated)];
    // `[]` is no valid expression, so the negation of `Any` counts as unknown.
    Some(&**known.get_or_init(|| written(|c| has(name, c) != is_negated)))
        .filter(|ranges| !ranges.is_empty())
}

/// Whether `c` is in the class `name`. This is close to Unicode's categories, but the standard
/// library also counts vowel signs as letters, and a few modifiers as lower case.
fn has(name: &str, c: char) -> bool {
    let is_enclosed = matches!(c, '\u{24b6}'..='\u{24e9}' | '\u{1f130}'..='\u{1f189}');
    let is_letter = || c.is_alphabetic() && !c.is_numeric() && !is_enclosed;
    match name {
        "L" => is_letter(),
        "Lu" => c.is_uppercase() && is_letter(),
        "Ll" => c.is_lowercase() && is_letter(),
        "N" => c.is_numeric(),
        "Z" => c.is_whitespace() && !c.is_control(),
        "Cc" => c.is_control(),
        _ => true,
    }
}

/// The characters for which `has` is true, as ranges such as `\x{41}-\x{5a}`.
fn written(has: impl Fn(char) -> bool) -> String {
    let mut text = String::new();
    let mut chars = ('\0'..=LAST).chain([char::MAX]).peekable();
    while let Some(first) = chars.find(|c| has(*c)) {
        let last = std::iter::from_fn(|| chars.next_if(|c| has(*c))).last().unwrap_or(first);
        text += &format!("\\x{{{:x}}}-\\x{{{:x}}}", u32::from(first), u32::from(last));
    }
    text
}
