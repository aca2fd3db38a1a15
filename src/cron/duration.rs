//! Parses and formats durations.
//!
//! [`parse_human`] reads what people write, such as `90s`, `1h 30m` or `2 days`. [`parse`] reads
//! only Go's `time.ParseDuration`, as Dkron does, and [`format()`] writes `time.Duration.String`.
//! That form is the one that is stored. No duration is negative; the caller checks further limits.

use std::fmt;
use std::time::Duration;

use bellwether_base::english::any_of;

/// Longest text of a duration, in bytes.
pub const TEXT_MAX_BYTES: usize = 1_024;

/// The largest duration in Go, about 292 years.
const NANOS_MAX: u64 = i64::MAX as u64;
const NANOS_PER_SECOND: u64 = 1_000_000_000;
const DAY_SECONDS: u64 = 86_400;
const YEAR_SECONDS: u64 = 365 * DAY_SECONDS;

/// The names of each unit, and its length.
pub type Units = [(&'static [&'static str], Duration)];

/// The two characters µ are different: the micro sign and the Greek letter.
const GO_UNITS: &Units = &[
    (&["ns"], Duration::from_nanos(1)),
    (&["us", "µs", "μs"], Duration::from_micros(1)),
    (&["ms"], Duration::from_millis(1)),
    (&["s"], Duration::from_secs(1)),
    (&["m"], Duration::from_mins(1)),
    (&["h"], Duration::from_hours(1)),
];

/// The other units that people write. `M` is not among them, as it may mean minutes or months.
const HUMAN_UNITS: &Units = &[
    (&["msec", "millisecond", "milliseconds"], Duration::from_millis(1)),
    (&["sec", "secs", "second", "seconds"], Duration::from_secs(1)),
    (&["min", "mins", "minute", "minutes"], Duration::from_mins(1)),
    (&["hr", "hrs", "hour", "hours"], Duration::from_hours(1)),
    (&["d", "day", "days"], Duration::from_secs(DAY_SECONDS)),
    (&["w", "week", "weeks"], Duration::from_secs(7 * DAY_SECONDS)),
    (&["mo", "month", "months"], Duration::from_secs(30 * DAY_SECONDS)),
    (&["y", "year", "years"], Duration::from_secs(YEAR_SECONDS)),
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

/// Parses a duration as people write it: Go's form, also with spaces, longer units and words.
///
/// # Errors
/// If the text is not a duration. A number without a unit is none, except `0`.
pub fn parse_human(text: &str) -> Result<Duration, DurationError> {
    let max = Duration::from_secs(u64::from(u32::MAX) * YEAR_SECONDS);
    parse(text).or_else(|_| sum(text, 0, &[GO_UNITS, HUMAN_UNITS].concat(), max))
}

/// Whether `text` is a duration only for [`parse_human`]: it is not Go's form, which may follow
/// whole numbers of `y`, `mo`, `w` and `d` in this order.
pub fn is_informal(text: &str) -> bool {
    let mut rest = text;
    for unit in ["y", "mo", "w", "d"] {
        if let Some((count, after)) = rest.split_once(unit)
            && count.parse::<u32>().is_ok()
        {
            rest = after;
        }
    }
    !rest.is_empty() && parse(rest).is_err() && parse_human(text).is_ok()
}

/// Parses a duration in Go's format. A number without a unit is an error, except `0`.
///
/// # Errors
/// If the text is not a duration, or if the duration is negative or longer than about 292 years.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let start = if text.starts_with(['+', '-']) { 1 } else { 0 };
    if &text[start..] == "0" {
        return Ok(Duration::ZERO);
    }
    if let Some(at) = text[start..].find(is_separator) {
        return wrong(start + at, "an interval has no space or plus sign inside");
    }
    let length = sum(text, start, GO_UNITS, Duration::from_nanos(NANOS_MAX))?;
    if text.starts_with('-') && !length.is_zero() {
        return wrong(0, "an interval is not negative");
    }
    Ok(length)
}

/// Adds up the numbers with their `units` in `text`, from the byte `start`. Spaces may follow a
/// number or a unit, and a plus sign may precede a number.
///
/// # Errors
/// If the text has anything else, or the sum exceeds `max`.
pub fn sum(
    text: &str,
    start: usize,
    units: &Units,
    max: Duration,
) -> Result<Duration, DurationError> {
    if text.len() > TEXT_MAX_BYTES {
        return wrong(0, "the interval string is too long");
    }
    let is_number = |c: char| c == '.' || c.is_ascii_digit();
    let mut total = Duration::ZERO;
    let mut rest = text.get(start..).unwrap_or_default();
    loop {
        let at = text.len() - rest.len();
        let (number, after) =
            split_before(rest.strip_prefix('+').unwrap_or(rest), |c| !is_number(c));
        let (name, after) =
            split_before(after.trim_ascii_start(), |c| is_number(c) || is_separator(c));
        if !number.bytes().any(|byte| byte.is_ascii_digit()) {
            return wrong(at, "a number is missing");
        }
        let Some((_, unit)) = units.iter().find(|(names, _)| names.contains(&name)) else {
            let what = match name {
                "" => format!("\"{number}\" has no unit"),
                _ if name.chars().all(char::is_alphabetic) => format!("unknown unit \"{name}\""),
                _ => "unknown unit".into(),
            };
            let known = any_of(units.iter().map(|(names, _)| names[0]));
            return wrong(at + number.len(), &format!("{what} ({known})"));
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.contains('.') {
            return wrong(at, &format!("\"{number}\" has two points"));
        }
        total = total.saturating_add(scaled(whole, fraction, *unit));
        if total > max {
            let years = max.as_secs() / YEAR_SECONDS;
            return wrong(at, &format!("the interval is above {years} years"));
        }
        rest = after.trim_ascii_start();
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

fn wrong(at: usize, message: &str) -> Result<Duration, DurationError> {
    Err(DurationError { at, message: message.into() })
}

fn is_separator(c: char) -> bool {
    c == '+' || c.is_ascii_whitespace()
}

fn split_before(text: &str, is_end: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}

/// `whole.fraction` units, rounded down to nanoseconds as in Go.
fn scaled(whole: &str, fraction: &str, unit: Duration) -> Duration {
    let number = |digits: &str| {
        digits.bytes().fold(0_u128, |sum, digit| {
            sum.saturating_mul(10).saturating_add(u128::from(digit - b'0'))
        })
    };
    // Further digits are worth less than a nanosecond in every unit.
    let fraction = fraction.get(..18).unwrap_or(fraction);
    let part = number(fraction) * unit.as_nanos() / 10_u128.pow(fraction.len() as u32);
    let nanos = number(whole).saturating_mul(unit.as_nanos()).saturating_add(part);
    let seconds = u64::try_from(nanos / u128::from(NANOS_PER_SECOND)).unwrap_or(u64::MAX);
    Duration::new(seconds, (nanos % u128::from(NANOS_PER_SECOND)) as u32)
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

/// Formats whole seconds in Go's form without the parts that are zero: `1h30m`.
pub fn format_short(seconds: u64) -> String {
    let parts = [(seconds / 3_600, 'h'), (seconds / 60 % 60, 'm'), (seconds % 60, 's')];
    parts.iter().filter(|(count, _)| *count > 0).map(|(count, it)| format!("{count}{it}")).collect()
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
            ("5 s", Err("an interval has no space or plus sign inside")),
            ("1m+5s", Err("an interval has no space or plus sign inside")),
            ("-+0s", Err("an interval has no space or plus sign inside")),
            ("30min", Err("unknown unit \"min\" (ns, us, ms, s, m or h)")),
            ("1d", Err("unknown unit \"d\" (ns, us, ms, s, m or h)")),
            ("5s ", Err("an interval has no space or plus sign inside")),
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
    fn people_may_write_spaces_longer_units_and_words() {
        const DAY: u64 = DAY_SECONDS;
        for (text, seconds, informal) in [
            ("0", 0, false),
            ("1h30m", 5_400, false),
            ("1d12h", 36 * 3_600, false),
            ("1y2w3d4h", (365 + 14 + 3) * DAY + 4 * 3_600, false),
            ("1y2mo60m", (365 + 60) * DAY + 3_600, false),
            ("4294967295y", 4_294_967_295 * 365 * DAY, false),
            ("30min", 1_800, true),
            ("1h 30m", 5_400, true),
            ("1 hour", 3_600, true),
            ("1 hour 30 minutes", 5_400, true),
            ("2hrs 5mins", 7_500, true),
            ("90 sec", 90, true),
            ("2000 msec", 2, true),
            ("2 days", 2 * DAY, true),
            ("2days", 2 * DAY, true),
            ("1d ", DAY, true),
            ("1d1w", 8 * DAY, true),
            ("1.5d", 36 * 3_600, true),
            ("3 weeks", 21 * DAY, true),
            ("1 month", 30 * DAY, true),
            ("1 year", 365 * DAY, true),
        ] {
            assert_eq!(parse_human(text), Ok(Duration::from_secs(seconds)), "{text}");
            assert_eq!(is_informal(text), informal, "{text}");
        }
        let refused = "| |w|90|1h 30|1 000s|1,5h|1M|-2d|1h -5m|hour|an hour|1:30|2 days ago|\
                       1 fortnight|1.2.3s|4294967296y";
        for text in refused.split('|') {
            assert!(parse_human(text).is_err() && !is_informal(text), "{text}");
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
