//! Time spans, such as `1h 30min`; see systemd.time(7).

use std::time::Duration;

const SECOND: u64 = 1_000_000;
const DAY: u64 = 86_400 * SECOND;

/// The names of each unit, and its microseconds.
const UNITS: [(&[&str], u64); 9] = [
    (&["usec", "us", "\u{b5}s", "\u{3bc}s"], 1),
    (&["msec", "ms"], 1_000),
    (&["seconds", "second", "sec", "s", ""], SECOND),
    (&["minutes", "minute", "min", "m"], 60 * SECOND),
    (&["hours", "hour", "hr", "h"], 3_600 * SECOND),
    (&["days", "day", "d"], DAY),
    (&["weeks", "week", "w"], 7 * DAY),
    (&["months", "month", "M"], 2_629_800 * SECOND),
    (&["years", "year", "y"], 31_557_600 * SECOND),
];

/// The length of a span, [`Duration::MAX`] for `infinity`; `None` if systemd would not accept it.
pub(super) fn parse(text: &str) -> Option<Duration> {
    if text == "infinity" {
        return Some(Duration::MAX);
    }
    let mut total: u64 = 0;
    let mut rest = text;
    loop {
        let (number, after) = split_while(rest, |c| c.is_ascii_digit() || ".+".contains(c));
        let (name, after) = split_while(after.trim_ascii_start(), char::is_alphabetic);
        let (_, unit) = UNITS.iter().find(|(names, _)| names.contains(&name))?;
        total = total.checked_add(scaled(number.strip_prefix('+').unwrap_or(number), *unit)?)?;
        rest = after.trim_ascii_start();
        if rest.is_empty() {
            return Some(Duration::from_micros(total));
        }
    }
}

/// A decimal number such as `1.5` times `unit`, rounded down.
pub(super) fn scaled(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if number.is_empty() || fraction.is_empty() || whole.starts_with('+') {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut value = whole.checked_mul(unit)?;
    let mut weight = unit;
    for digit in fraction.chars() {
        weight /= 10;
        value = value.checked_add(u64::from(digit.to_digit(10)?) * weight)?;
    }
    Some(value)
}

/// Whole seconds as a job file has them, such as `1h30m`.
pub(super) fn format(seconds: u64) -> String {
    let parts = [(seconds / 3_600, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    parts.iter().filter(|(count, _)| *count > 0).map(|(count, it)| format!("{count}{it}")).collect()
}

fn split_while(text: &str, is_part: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()))
}
