//! Parses the times that users give in requests and on the command line.
//!
//! | form | examples |
//! |---|---|
//! | date and time with an offset | `2026-12-24T22:00:00Z`, `2026-12-24 22:00 +0100` |
//! | local date, with or without a time | `2026-12-24`, `2026-12-24 22:00`, `yesterday 3:00` |
//! | local month | `2026-12` |
//! | local time of day | `3:00`, `22:00:30` |
//! | distance from now | `now`, `90m`, `2d`, `1d12h` |
//!
//! A local time that the clock skips or repeats is resolved as in a schedule.

use std::fmt;

use bellwether_base::time::{MS_PER_SECOND, Second, Wall};

use super::civil::{self, FIRST, LAST};
use super::{Zone, duration};

const DAY_SECONDS: i64 = 86_400;
/// The names of days, and their distance from today.
const DAY_NAMES: [(&str, i64); 3] = [("yesterday", -1), ("today", 0), ("tomorrow", 1)];

/// The side of now on which a duration or a time of day lies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// Now or earlier.
    Past,
    /// Later than now.
    Future,
}

/// A parsed time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    /// The instant, within the years 1 to 9999. A date stands for the start of its day.
    pub at: Wall,
    /// How much the text specifies.
    pub form: Form,
    /// Whether the instant depends on the time zone.
    pub is_local: bool,
}

/// How much the text of a [`Moment`] specifies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// One instant.
    Exact,
    /// A time without a date.
    TimeOfDay,
    /// A date without a time.
    Day {
        /// The start of the next day.
        end: Second,
    },
    /// A month without a day.
    Month {
        /// The start of the next month.
        end: Second,
    },
}

/// The text is not a time. Displays as a clause that follows the name of the parameter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MomentError;

impl fmt::Display for MomentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "must be a time such as 2026-01-02T03:04:05Z, 2026-01-02, 3:00 or yesterday 22:00, or \
             a duration such as 90m or 2d",
        )
    }
}

impl std::error::Error for MomentError {}

/// Parses a time. `zone` applies unless the text has an offset.
///
/// # Errors
/// If the text has none of the forms, or names a date or time that does not exist.
pub fn parse(
    text: &str,
    now: Wall,
    zone: &Zone,
    direction: Direction,
) -> Result<Moment, MomentError> {
    let text = text.trim();
    let today = (now.second().0 + zone.span_at(now.second().0).offset).div_euclid(DAY_SECONDS);
    let relative = distance_ms(text).map(|ms| {
        let at = match direction {
            Direction::Past => now.0.saturating_sub(ms),
            Direction::Future => now.0.saturating_add(ms),
        };
        Moment { at: Wall(at), form: Form::Exact, is_local: false }
    });

    let moment = relative
        .or_else(|| dated(text, today, zone))
        .or_else(|| month(text, zone))
        .or_else(|| time_of_day(text, now, today, zone, direction));
    let moment = moment.ok_or(MomentError)?;
    Ok(Moment { at: moment.at.clamp(FIRST.wall(), Wall(LAST.plus(1).wall().0 - 1)), ..moment })
}

/// Parses `now`, or a duration.
fn distance_ms(text: &str) -> Option<i64> {
    if text.eq_ignore_ascii_case("now") {
        return Some(0);
    }
    i64::try_from(duration::parse_human(text).ok()?.as_millis()).ok()
}

/// The nearest instant in `direction` at which a clock shows `text`.
fn time_of_day(
    text: &str,
    now: Wall,
    today: i64,
    zone: &Zone,
    direction: Direction,
) -> Option<Moment> {
    let clock = Clock::parse(text)?;
    // With an offset, the date may differ from that of the zone.
    let mut nearby = (today - 3..=today + 3).map(|day| clock.on(day, zone));
    let at = match direction {
        Direction::Past => nearby.rfind(|at| *at <= now),
        Direction::Future => nearby.find(|at| *at > now),
    };
    Some(Moment { at: at?, form: Form::TimeOfDay, is_local: clock.offset_seconds.is_none() })
}

/// Parses a date or the name of a day, and the time that may follow. Days count from 1970.
fn dated(text: &str, today: i64, zone: &Zone) -> Option<Moment> {
    let named = DAY_NAMES.iter().find_map(|(name, distance)| {
        let (word, rest) = text.split_at_checked(name.len())?;
        word.eq_ignore_ascii_case(name).then_some((today + distance, rest))
    });
    let (day, rest) = named.or_else(|| {
        let (date, rest) = text.split_at_checked("2026-01-02".len())?;
        let midnight = civil::parse_rfc3339(&format!("{date}T00:00:00Z"))?;
        Some((midnight.second().0 / DAY_SECONDS, rest))
    })?;
    if rest.is_empty() {
        let start = zone.first_instant(day * DAY_SECONDS);
        let end = zone.first_instant((day + 1) * DAY_SECONDS);
        return Some(Moment { at: start.wall(), form: Form::Day { end }, is_local: true });
    }
    let clock = Clock::parse(rest.strip_prefix([' ', 'T', 't'])?)?;
    let is_local = named.is_some() || clock.offset_seconds.is_none();
    Some(Moment { at: clock.on(day, zone), form: Form::Exact, is_local })
}

/// Parses a year and a month.
fn month(text: &str, zone: &Zone) -> Option<Moment> {
    let midnight = |day: i64| civil::parse_rfc3339(&format!("{text}-{day:02}T00:00:00Z"));
    let start = zone.first_instant(midnight(1)?.second().0);
    let last_day = (28..=31).rev().find_map(midnight)?;
    let end = zone.first_instant(last_day.second().0 + DAY_SECONDS);
    Some(Moment { at: start.wall(), form: Form::Month { end }, is_local: true })
}

/// A time of day.
struct Clock {
    /// Since midnight.
    ms: i64,
    offset_seconds: Option<i64>,
}

impl Clock {
    fn parse(text: &str) -> Option<Self> {
        let (time, offset) =
            text.split_at(text.find([' ', '+', '-', 'Z', 'z']).unwrap_or(text.len()));
        let (hour, rest) = time.split_once(':').filter(|(hour, _)| !hour.is_empty())?;
        let seconds = if rest.contains(':') { "" } else { ":00" };
        let Wall(ms) = civil::parse_rfc3339(&format!("1970-01-01T{hour:0>2}:{rest}{seconds}Z"))?;
        let offset = offset.trim_start();
        let offset_seconds = match offset.as_bytes() {
            [] => None,
            // A plus sign that is not percent-encoded arrives as a space.
            [b'0'..=b'9', _, _, ..] => Some(civil::offset_seconds(&format!("+{offset}"))?),
            _ => Some(civil::offset_seconds(offset)?),
        };
        Some(Self { ms, offset_seconds })
    }

    fn on(&self, day: i64, zone: &Zone) -> Wall {
        let local = day * DAY_SECONDS + self.ms / MS_PER_SECOND;
        let second = match self.offset_seconds {
            Some(offset) => Second(local - offset),
            None => zone.first_instant(local),
        };
        Wall(second.wall().0 + self.ms % MS_PER_SECOND)
    }
}

#[cfg(test)]
mod tests {
    use super::Direction::{Future, Past};
    use super::*;

    /// Parses at noon in Paris, on the day on which its clocks skip from 02:00 to 03:00.
    fn parsed(text: &str, direction: Direction) -> Result<Moment, MomentError> {
        let now = civil::parse_rfc3339("2026-03-29T10:00:00Z").unwrap();
        parse(text, now, &Zone::paris(), direction)
    }

    #[test]
    fn every_form_names_its_instant() {
        for (text, direction, wanted) in [
            ("2026-12-24T22:00:00Z", Past, "2026-12-24T22:00:00Z"),
            ("2026-12-24t22:00:00.25z", Past, "2026-12-24T22:00:00.250Z"),
            ("2026-12-24 22:00:00+02:00", Past, "2026-12-24T20:00:00Z"),
            ("2026-12-24T22:00:00 02:00", Past, "2026-12-24T20:00:00Z"),
            ("2026-12-24 22:00:00  0200", Past, "2026-12-24T20:00:00Z"),
            ("2026-12-24 22:00 -0130", Past, "2026-12-24T23:30:00Z"),
            ("2026-12-24 22:00:00+02", Past, "2026-12-24T20:00:00Z"),
            ("2026-12-24 22:00", Past, "2026-12-24T21:00:00Z"),
            ("2026-12-24T3:00:07", Future, "2026-12-24T02:00:07Z"),
            (" 2026-12-24 ", Future, "2026-12-23T23:00:00Z"),
            ("1969-12-31 12:00Z", Past, "1969-12-31T12:00:00Z"),
            ("2026-10-25 02:30", Past, "2026-10-25T00:30:00Z"),
            ("2:30", Past, "2026-03-29T01:00:00Z"),
            ("3:00", Future, "2026-03-30T01:00:00Z"),
            ("12:00", Past, "2026-03-29T10:00:00Z"),
            ("12:00", Future, "2026-03-30T10:00:00Z"),
            ("13:00", Past, "2026-03-28T12:00:00Z"),
            ("13:00Z", Future, "2026-03-29T13:00:00Z"),
            ("now", Future, "2026-03-29T10:00:00Z"),
            ("today", Future, "2026-03-28T23:00:00Z"),
            ("Yesterday 22:00", Future, "2026-03-28T21:00:00Z"),
            ("tomorrow", Past, "2026-03-29T22:00:00Z"),
            ("0", Past, "2026-03-29T10:00:00Z"),
            ("90m", Past, "2026-03-29T08:30:00Z"),
            ("1 hour 30min", Past, "2026-03-29T08:30:00Z"),
            ("2d", Past, "2026-03-27T10:00:00Z"),
            ("1d12h", Future, "2026-03-30T22:00:00Z"),
            ("4294967295d", Past, "0001-01-01T00:00:00Z"),
            ("4294967295d", Future, "9999-12-31T23:59:59.999Z"),
        ] {
            let found = parsed(text, direction).map(|moment| moment.at);
            assert_eq!(found.ok(), civil::parse_rfc3339(wanted), "{text}");
        }
    }

    #[test]
    fn a_day_ends_at_the_next_local_midnight() {
        let Moment { at, form, .. } = parsed("today", Past).unwrap();
        assert_eq!(form, Form::Day { end: at.second().plus(23 * 3_600) });
    }

    #[test]
    fn a_month_lasts_from_its_first_local_midnight_to_that_of_the_next() {
        for (text, start, end) in [
            ("2026-03", "2026-02-28T23:00:00Z", "2026-03-31T22:00:00Z"),
            ("2028-02", "2028-01-31T23:00:00Z", "2028-02-29T23:00:00Z"),
            ("2026-12", "2026-11-30T23:00:00Z", "2026-12-31T23:00:00Z"),
        ] {
            let [at, end] = [start, end].map(|time| civil::parse_rfc3339(time).unwrap());
            let form = Form::Month { end: end.second() };
            assert_eq!(parsed(text, Past), Ok(Moment { at, form, is_local: true }));
        }
    }

    #[test]
    fn other_texts_are_refused() {
        let texts = "|3|:30|3:0|24:00|3:60|3:00 pm|3:00 12|3:00+24:00|2026-02-29|2026-12-24T|\
                     2026-12-24 22|2026-12-2é|todays|today3:00|d|-2d|-5m|2d3|12-n1-1|soon|\
                     2026-13|2026";
        for text in texts.split('|') {
            assert_eq!(parsed(text, Past), Err(MomentError), "{text}");
        }
    }
}
