//! Parses and formats durations in Go's format, such as `90s`, `1m30s` or `1.5h`.
//!
//! The grammar is that of Go's `time.ParseDuration`, but negative durations are refused. The output
//! is that of `time.Duration.String`. The caller must check any further limits.

use std::fmt;
use std::time::Duration;

/// Longest text of a duration, in bytes.
pub const TEXT_MAX_BYTES: usize = 1_024;

/// The largest duration in Go, about 292 years.
const NANOS_MAX: u64 = i64::MAX as u64;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// Each unit in nanoseconds. The two characters µ are different: the micro sign and the Greek
/// letter.
const UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", NANOS_PER_SECOND),
    ("m", 60 * NANOS_PER_SECOND),
    ("h", 3_600 * NANOS_PER_SECOND),
];

/// An error in the text of a duration. [`Display`](fmt::Display) writes a clause that follows the
/// quoted text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DurationError {
    /// The position of the error in the text, in bytes.
    pub at: usize,
    /// The description of the error.
    pub message: String,
}

impl fmt::Display for DurationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("is not a duration; write it like \"90s\" or \"1m30s\"")
    }
}

impl std::error::Error for DurationError {}

/// Parses a duration that may begin with years of 365 days, months of 30 days, weeks, and days of
/// 24 hours, in this order: `1y`, `1mo`, `2w3d` or `1d12h`. `None` for any other text that
/// [`parse`] refuses.
pub fn parse_with_days(text: &str) -> Option<Duration> {
    let mut days = 0;
    let mut rest = text;
    for (unit, length) in [("y", 365), ("mo", 30), ("w", 7), ("d", 1)] {
        if let Some((count, after)) = rest.split_once(unit) {
            days += u64::from(count.parse::<u32>().ok()?) * length;
            rest = after;
        }
    }
    let rest =
        if rest.is_empty() && !text.is_empty() { Duration::ZERO } else { parse(rest).ok()? };
    Some(Duration::from_secs(days * 86_400) + rest)
}

/// Parses a duration in Go's format. A number without a unit is an error, except `0`.
///
/// # Errors
/// If the text is not a duration, or if the duration is negative or longer than about 292 years.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let wrong = |at, message: &str| Err(DurationError { at, message: message.into() });
    if text.len() > TEXT_MAX_BYTES {
        return wrong(0, "the interval string is too long");
    }
    let mut at = if text.starts_with(['+', '-']) { 1 } else { 0 };
    if text.get(at..) == Some("0") {
        return Ok(Duration::ZERO);
    }
    let mut nanos: u64 = 0;
    loop {
        let rest = text.get(at..).unwrap_or_default();
        let is_number = |c: char| c == '.' || c.is_ascii_digit();
        let (number, rest) = rest.split_at(rest.find(|c| !is_number(c)).unwrap_or(rest.len()));
        let (unit, _) = rest.split_at(rest.find(is_number).unwrap_or(rest.len()));
        if !number.bytes().any(|byte| byte.is_ascii_digit()) {
            return wrong(at, "a number is missing");
        }
        let Some((_, factor)) = UNITS.iter().find(|(name, _)| *name == unit) else {
            let what = match unit {
                "" => format!("\"{number}\" has no unit"),
                _ if unit.chars().all(|c| c.is_alphabetic() || c == ' ') => {
                    format!("unknown unit \"{unit}\"")
                }
                _ => "unknown unit".into(),
            };
            return wrong(at + number.len(), &format!("{what} (ns, us, ms, s, m or h)"));
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.contains('.') {
            return wrong(at, &format!("\"{number}\" has two points"));
        }
        nanos = nanos.saturating_add(scaled(whole, fraction, *factor));
        if nanos > NANOS_MAX {
            return wrong(at, "the interval is above 292 years");
        }
        at += number.len() + unit.len();
        if at == text.len() {
            break;
        }
    }
    if text.starts_with('-') && nanos > 0 {
        return wrong(0, "an interval is not negative");
    }
    Ok(Duration::from_nanos(nanos))
}

/// The nanoseconds of `whole.fraction` units, rounded down as in Go.
fn scaled(whole: &str, fraction: &str, unit: u64) -> u64 {
    let number = |digits: &str| {
        digits.bytes().fold(0_u128, |sum, digit| {
            sum.saturating_mul(10).saturating_add(u128::from(digit - b'0'))
        })
    };
    // Further digits are worth less than a nanosecond in every unit.
    let fraction = fraction.get(..18).unwrap_or(fraction);
    let part = number(fraction) * u128::from(unit) / 10_u128.pow(fraction.len() as u32);
    let nanos = number(whole).saturating_mul(u128::from(unit)).saturating_add(part);
    u64::try_from(nanos).unwrap_or(u64::MAX)
}

/// Converts a number of seconds from JSON; `None` if it is negative or too large.
pub fn from_seconds(seconds: f64) -> Option<Duration> {
    // The conversion with `as` saturates, so a value that is too large stays too large.
    let nanos = (seconds * NANOS_PER_SECOND as f64).round() as u64;
    (seconds >= 0.0 && nanos <= NANOS_MAX).then(|| Duration::from_nanos(nanos))
}

/// Formats a duration like Go: `0s`, `1.5s`, `250ms`, `1h0m0s`.
pub fn format(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let nanos = u64::from(duration.subsec_nanos());
    if seconds == 0 {
        let (unit, name) = match nanos {
            0 => return "0s".into(),
            1..1_000 => (1, "ns"),
            1_000..1_000_000 => (1_000, "µs"),
            _ => (1_000_000, "ms"),
        };
        return format!("{}{name}", decimal(nanos, unit));
    }
    let hours = seconds / 3_600;
    let minutes = seconds / 60 % 60;
    let rest = decimal(seconds % 60 * NANOS_PER_SECOND + nanos, NANOS_PER_SECOND);
    match (hours, minutes) {
        (0, 0) => format!("{rest}s"),
        (0, _) => format!("{minutes}m{rest}s"),
        (_, _) => format!("{hours}h{minutes}m{rest}s"),
    }
}

/// Formats `value / unit` as a decimal number without trailing zeros. `unit` must be a power of
/// ten.
fn decimal(value: u64, unit: u64) -> String {
    let whole = value / unit;
    let rest = value % unit;
    if rest == 0 {
        return whole.to_string();
    }
    let width = unit.ilog10() as usize;
    let digits = format!("{rest:0width$}");
    format!("{whole}.{}", digits.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn durations_are_parsed_and_formatted_as_in_go() {
        for (text, printed) in [
            ("0", Ok("0s")),
            ("0s", Ok("0s")),
            ("-0s", Ok("0s")),
            ("+5s", Ok("5s")),
            ("90s", Ok("1m30s")),
            ("1m30s", Ok("1m30s")),
            ("30s1m", Ok("1m30s")),
            ("60m", Ok("1h0m0s")),
            ("1.5h", Ok("1h30m0s")),
            (".5s", Ok("500ms")),
            ("5.s", Ok("5s")),
            ("1.5s", Ok("1.5s")),
            ("100ms", Ok("100ms")),
            ("1us", Ok("1µs")),
            ("1µs", Ok("1µs")),
            ("1μs", Ok("1µs")),
            ("1500ns", Ok("1.5µs")),
            ("7ns", Ok("7ns")),
            ("0.3ns", Ok("0s")),
            ("0.0000000001h", Ok("360ns")),
            ("1h0.25m3.5s", Ok("1h0m18.5s")),
            ("2562047h47m16.854775807s", Ok("2562047h47m16.854775807s")),
            ("2562047h47m16.854775808s", Err("the interval is above 292 years")),
            (
                "99999999999999999999999999999999999999999999999h",
                Err("the interval is above 292 years"),
            ),
            ("-5s", Err("an interval is not negative")),
            ("", Err("a number is missing")),
            ("5", Err("\"5\" has no unit (ns, us, ms, s, m or h)")),
            ("s", Err("a number is missing")),
            (".s", Err("a number is missing")),
            ("5x", Err("unknown unit \"x\" (ns, us, ms, s, m or h)")),
            ("5 s", Err("unknown unit \" s\" (ns, us, ms, s, m or h)")),
            ("1d", Err("unknown unit \"d\" (ns, us, ms, s, m or h)")),
            ("5s ", Err("unknown unit \"s \" (ns, us, ms, s, m or h)")),
            ("--5s", Err("a number is missing")),
            ("5é", Err("unknown unit \"é\" (ns, us, ms, s, m or h)")),
        ] {
            let got = parse(text).map(format).map_err(|error| error.message);
            assert_eq!(got, printed.map(str::to_owned).map_err(str::to_owned), "{text:?}");
        }
        assert!(parse(&format!("{}1s", "0".repeat(TEXT_MAX_BYTES - 2))).is_ok());
        assert!(parse(&format!("{}1s", "0".repeat(TEXT_MAX_BYTES - 1))).is_err());
    }

    #[test]
    fn years_weeks_and_days_may_come_first() {
        for (text, hours) in [
            ("2h", Some(2)),
            ("1d12h", Some(36)),
            ("1w", Some(7 * 24)),
            ("1y", Some(365 * 24)),
            ("1y2w3d4h", Some((365 + 14 + 3) * 24 + 4)),
            ("4294967295y", Some(4_294_967_295 * 365 * 24)),
            ("4294967296y", None),
            ("1mo", Some(30 * 24)),
            ("1y2mo60m", Some((365 + 60) * 24 + 1)),
            ("1d1w", None),
            ("1.5w", None),
            ("w", None),
            ("", None),
        ] {
            let wanted = hours.map(|hours: u64| Duration::from_secs(hours * 3_600));
            assert_eq!(parse_with_days(text), wanted, "{text}");
        }
    }

    #[test]
    fn numbers_of_seconds_are_converted() {
        assert_eq!(from_seconds(1.5), Some(Duration::from_millis(1_500)));
        assert_eq!(from_seconds(0.0), Some(Duration::ZERO));
        assert_eq!(from_seconds(-1.0), None);
        assert_eq!(from_seconds(1e300), None);
    }

    #[test]
    fn every_formatted_duration_is_parsed_to_the_same_duration() {
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let nanos = rng.next_u64() >> (1 + rng.below(63));
            let duration = Duration::from_nanos(nanos);
            assert_eq!(parse(&format(duration)), Ok(duration), "seed {seed}");
        }
    }
}
