//! Parses the text of a schedule: an optional time zone, and then a keyword or the fields.

use bellwether_base::text::{Diagnostic, deceptive};

use super::field::{EXPECTED, Token, parse_fields, split};
use super::words::parse_word;
use super::{Expression, ExpressionKind, Schedule, check_zone_name};

/// Longest text of a schedule, in bytes.
pub const SCHEDULE_MAX_BYTES: usize = 1_024;

/// Parses the text of a schedule. It has five fields (minute hour day-of-month month day-of-week),
/// six fields (with the second as the first field), or a keyword such as `@daily`. `CRON_TZ=Zone`
/// may come before them.
///
/// # Errors
/// The first mistake in the text, with its position. A text longer than [`SCHEDULE_MAX_BYTES`] or a
/// field with more than [`FIELD_MAX_ITEMS`](super::FIELD_MAX_ITEMS) items is refused without
/// parsing it.
pub fn parse(text: &str) -> Result<Expression, Diagnostic> {
    if text.len() > SCHEDULE_MAX_BYTES {
        let message = format!(
            "the schedule is {} bytes long, at most {SCHEDULE_MAX_BYTES} are allowed",
            text.len()
        );
        return Err(Diagnostic::new(0, text.len(), message));
    }
    let mut words = split(text);
    for word in &words {
        let deceives = |(at, c): (usize, char)| Some((word.start + at, c, deceptive(c)?));
        if let Some((at, c, name)) = word.text.char_indices().find_map(deceives) {
            let message = format!("there is {name}; write a plain character instead");
            return Err(Diagnostic::new(at, at + c.len_utf8(), message));
        }
    }
    let zone = match words.first() {
        Some(&first) => parse_zone(first)?,
        None => None,
    };
    if zone.is_some() {
        words.remove(0);
    }
    let mut warnings = Vec::new();
    let mut five_fields = None;
    let kind = match words.as_slice() {
        [] => {
            let message = format!("the schedule is empty; {EXPECTED}");
            return Err(Diagnostic::new(text.len(), text.len(), message));
        }
        [word, arguments @ ..] if word.text.starts_with('@') => parse_word(*word, arguments)?,
        fields => {
            let calendar = parse_fields(fields, &mut warnings)?;
            if let [first, _, _, _, last] = fields {
                five_fields = text.get(first.start..last.end()).map(Box::from);
            }
            ExpressionKind::Calendar(calendar)
        }
    };
    Ok(Expression { zone, schedule: Schedule(kind), warnings, five_fields })
}

fn parse_zone(word: Token<'_>) -> Result<Option<String>, Diagnostic> {
    let stripped = word.text.strip_prefix("CRON_TZ=").or_else(|| word.text.strip_prefix("TZ="));
    let Some(name) = stripped else {
        return Ok(None);
    };
    match check_zone_name(name) {
        Ok(()) => Ok(Some(name.to_owned())),
        Err(wrong) => {
            let start = word.end() - name.len();
            Err(Diagnostic::new(start, word.end(), format!("time zone: {wrong}")))
        }
    }
}
