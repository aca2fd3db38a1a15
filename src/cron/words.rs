//! Parses schedules that begin with `@`.

use super::ExpressionKind;
use super::after::{self, After};
use super::civil::parse_rfc3339_strict;
use super::duration::{self, DurationError};
use super::field::{Token, parse_fields, split};
use bellwether_base::text::{Diagnostic, escape_control, nearest};
use bellwether_base::time::Second;
use std::num::NonZeroU64;

/// Keywords that are short for five fields.
const CALENDARS: [(&str, &str); 8] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
    ("@minutely", "* * * * *"),
];

/// The other keywords.
const OTHERS: [&str; 4] = ["@every", "@at", after::KEYWORD, "@manually"];

/// Parses the keyword `word` with its arguments. Upper and lower case are equivalent.
pub(super) fn parse_word(
    word: Token<'_>,
    arguments: &[Token<'_>],
) -> Result<ExpressionKind, Diagnostic> {
    let name = word.text.to_ascii_lowercase();
    let kind = match name.as_str() {
        "@every" => return every(word, arguments),
        "@at" => return at(word, arguments),
        after::KEYWORD => return after(word, arguments),
        "@manually" => ExpressionKind::Manually,
        "@reboot" => {
            return Err(word.complaint(
                "@reboot is not supported: a job belongs to the cluster, which does not start \
                 when one machine does; use that machine's own service manager",
            ));
        }
        name => match CALENDARS.iter().find(|(known, _)| *known == name) {
            Some((_, fields)) => {
                ExpressionKind::Calendar(parse_fields(&split(fields), &mut Vec::new())?)
            }
            None => return Err(unknown(word)),
        },
    };
    match arguments.first() {
        None => Ok(kind),
        Some(extra) => Err(extra.complaint(format!("{name} takes nothing after it"))),
    }
}

fn unknown(word: Token<'_>) -> Diagnostic {
    let shown = escape_control(word.text);
    let known = CALENDARS.iter().map(|(name, _)| *name).chain(OTHERS);
    word.complaint(match nearest(word.text, known.clone()) {
        Some(meant) => format!("unknown word \"{shown}\"; did you mean {meant}?"),
        None => {
            let known: Vec<&str> = known.collect();
            let is_word = word.text.chars().skip(1).all(char::is_alphabetic);
            let shown = if is_word { format!(" \"{shown}\"") } else { String::new() };
            format!("unknown word{shown}; there are {}", known.join(", "))
        }
    })
}

fn every(word: Token<'_>, arguments: &[Token<'_>]) -> Result<ExpressionKind, Diagnostic> {
    let interval = only("@every", "an interval such as 1h30m", word, arguments)?;
    match duration::parse(interval.text) {
        Ok(length) => match NonZeroU64::new(length.as_secs()) {
            Some(seconds) => Ok(ExpressionKind::Every(seconds)),
            None => {
                let shown = interval.text;
                Err(interval.complaint(format!("@every {shown} is below one second")))
            }
        },
        Err(DurationError { at, message }) => {
            let start = interval.start + at;
            let message = format!("@every: {message}; write an interval such as 1h30m or 45s");
            Err(Diagnostic::new(start, interval.end().max(start), message))
        }
    }
}

fn at(word: Token<'_>, arguments: &[Token<'_>]) -> Result<ExpressionKind, Diagnostic> {
    let time = only("@at", "a time such as 2026-01-02T03:04:05Z", word, arguments)?;
    Ok(ExpressionKind::At(parse_time("@at", time)?))
}

fn after(word: Token<'_>, arguments: &[Token<'_>]) -> Result<ExpressionKind, Diagnostic> {
    let [time, grace] = arguments else {
        let example = "2026-01-02T03:04:05Z <PT2H";
        return Err(word.complaint(format!("@after takes a time and a period, such as {example}")));
    };
    let at = parse_time(after::KEYWORD, *time)?;
    let Some(grace_seconds) = after::parse_grace(grace.text) else {
        let why = "@after needs a period of up to 1000 years; write one such as <PT2H or <P1D";
        return Err(grace.complaint(why));
    };
    Ok(ExpressionKind::After(After { at, grace_seconds }))
}

fn parse_time(name: &str, time: Token<'_>) -> Result<Second, Diagnostic> {
    match parse_rfc3339_strict(time.text) {
        Some(wall) => Ok(wall.second()),
        None => Err(time.complaint(format!(
            "{name} needs an RFC 3339 time; write one such as 2026-01-02T03:04:05Z or \
             2026-01-02T03:04:05+01:00"
        ))),
    }
}

/// Returns the only argument of a keyword. `wanted` describes it in error messages.
fn only<'a>(
    name: &str,
    wanted: &str,
    word: Token<'_>,
    arguments: &[Token<'a>],
) -> Result<Token<'a>, Diagnostic> {
    match arguments {
        [argument] => Ok(*argument),
        [] => {
            Err(Diagnostic::new(word.end(), word.end(), format!("{name} needs {wanted} after it")))
        }
        [_, extra, ..] => Err(extra.complaint(format!("{name} takes {wanted} and nothing more"))),
    }
}
