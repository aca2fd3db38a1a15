//! Time spans, such as `1h 30min`; see systemd.time(7).

use std::time::Duration;

use bellwether_cron::duration::{self, Units};

/// Unlike in a job, a number alone is seconds, and months and years have their average length.
const UNITS: &Units = &[
    (&["usec", "us", "\u{b5}s", "\u{3bc}s"], Duration::from_micros(1)),
    (&["msec", "ms"], Duration::from_millis(1)),
    (&["seconds", "second", "sec", "s", ""], Duration::from_secs(1)),
    (&["minutes", "minute", "min", "m"], Duration::from_mins(1)),
    (&["hours", "hour", "hr", "h"], Duration::from_hours(1)),
    (&["days", "day", "d"], Duration::from_hours(24)),
    (&["weeks", "week", "w"], Duration::from_hours(7 * 24)),
    (&["months", "month", "M"], Duration::from_mins(43_830)),
    (&["years", "year", "y"], Duration::from_hours(8_766)),
];

/// The length of a span, [`Duration::MAX`] for `infinity`; `None` if systemd would not accept it.
pub(super) fn parse(text: &str) -> Option<Duration> {
    if text == "infinity" {
        return Some(Duration::MAX);
    }
    if !text.split('.').skip(1).all(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) {
        return None;
    }
    let length = duration::sum(text, 0, UNITS, Duration::from_micros(u64::MAX)).ok()?;
    Some(Duration::from_micros(length.as_micros() as u64))
}
