//! Reads a value of `OnCalendar` as sets of matching values; see systemd.time(7).

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;

use super::span;

pub(super) type Values = BTreeSet<u64>;

/// The times at which all fields match.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct TimerCalendar {
    /// The values of each [`Field`]; never empty.
    pub(super) fields: [Values; 7],
    /// `None` for the zone of the host.
    pub(super) zone: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Field {
    Second,
    Minute,
    Hour,
    /// The n-th last day of the month is [`FROM_END`] + n.
    Day,
    Month,
    /// 1 is Monday, and 7 is Sunday.
    Weekday,
    Year,
}

pub(super) const FROM_END: u64 = 100;
pub(super) const WEEKDAYS: [&str; 7] =
    ["MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY", "SUNDAY"];

const SHORTHANDS: [(&[&str], &str); 8] = [
    (&["minutely"], "*:*"),
    (&["hourly"], "*:0"),
    (&["daily"], "0:0"),
    (&["weekly"], "Mon"),
    (&["monthly"], "*-1"),
    (&["quarterly"], "1/3-1"),
    (&["semiannually", "semi-annually", "biannually", "bi-annually"], "1,7-1"),
    (&["yearly", "annually", "anually"], "1-1"),
];

impl Field {
    const ALL: [Self; 7] =
        [Self::Second, Self::Minute, Self::Hour, Self::Day, Self::Month, Self::Weekday, Self::Year];

    fn name(self) -> &'static str {
        match self {
            Self::Second => "second",
            Self::Minute => "minute",
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Month => "month",
            Self::Weekday => "weekday",
            Self::Year => "year",
        }
    }

    pub(super) fn range(self) -> RangeInclusive<u64> {
        match self {
            Self::Second | Self::Minute => 0..=59,
            Self::Hour => 0..=23,
            Self::Day => 1..=31,
            Self::Month => 1..=12,
            Self::Weekday => 1..=7,
            Self::Year => 1970..=2199,
        }
    }
}

impl TimerCalendar {
    /// Checks only the form of the name of a zone.
    ///
    /// # Errors
    /// If systemd would not accept the text, or if it has fractions of a second.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let fields = Field::ALL.map(|field| field.range().collect());
        let mut calendar = Self { fields, zone: None };
        let mut text = text;
        if let Some((rest, last)) = text.rsplit_once(' ')
            && begins_with_letter(last)
        {
            let zone = if last.eq_ignore_ascii_case("UTC") { "UTC" } else { last };
            calendar.zone = Some(zone.to_owned());
            text = rest;
        }
        let mut words =
            expand_shorthand(text).split(' ').filter(|word| !word.is_empty()).peekable();
        if words.peek().is_none() {
            return Err("it names no time".into());
        }
        if let Some(word) = words.next_if(|word| begins_with_letter(word)) {
            calendar.fields[Field::Weekday as usize] = weekdays(word)?;
        }
        if let Some(word) = words.next_if(|word| word.starts_with('@')) {
            calendar.read_instant(&word[1..])?;
        } else {
            if let Some(word) = words.next_if(|word| !word.contains(':')) {
                calendar.read_date(word)?;
            }
            calendar.read_time(words.next().unwrap_or("0:0"))?;
        }
        match words.next() {
            Some(word) => Err(format!("{} follows the time", quoted(word))),
            None => Ok(calendar),
        }
    }

    pub(super) fn get(&self, field: Field) -> &Values {
        &self.fields[field as usize]
    }

    pub(super) fn is_full(&self, field: Field) -> bool {
        field.range().all(|value| self.get(field).contains(&value))
    }

    /// Reads the seconds since 1970.
    fn read_instant(&mut self, text: &str) -> Result<(), String> {
        // A text that is no number becomes a year that is out of range.
        let seconds = match text.parse::<u64>() {
            Ok(seconds) => seconds.min(1 << 40) as i64,
            Err(_) => i64::MAX,
        };
        let at = format_utc(Second(seconds).wall());
        let (date, time) = at.trim_end_matches('Z').split_once('T').unwrap_or_default();
        self.zone.get_or_insert("UTC".into());
        self.read_date(date)
            .map_err(|_| format!("{} is not a number of seconds since 1970", quoted(text)))?;
        self.read_time(time)
    }

    fn read_date(&mut self, text: &str) -> Result<(), String> {
        let Some((rest, day)) = text.rsplit_once(['-', '~']) else {
            return Err(format!("{} is not a date such as *-*-01, nor a time", quoted(text)));
        };
        let is_from_end = text[rest.len()..].starts_with('~');
        let (year, month) = rest.split_once('-').unwrap_or(("*", rest));
        self.read(Field::Year, year, false)?;
        self.read(Field::Month, month, false)?;
        self.read(Field::Day, day, is_from_end)
    }

    fn read_time(&mut self, text: &str) -> Result<(), String> {
        let Some((hour, rest)) = text.split_once(':') else {
            return Err(format!("{} is not a time such as 04:30", quoted(text)));
        };
        let (minute, second) = rest.split_once(':').unwrap_or((rest, "0"));
        self.read(Field::Hour, hour, false)?;
        self.read(Field::Minute, minute, false)?;
        self.read(Field::Second, second, false)
    }

    fn read(&mut self, field: Field, text: &str, is_from_end: bool) -> Result<(), String> {
        if text == "*" {
            return Ok(());
        }
        let mut values = Values::new();
        for item in text.split(',') {
            match item_values(field, item, is_from_end) {
                Ok(more) => values.extend(more),
                Err(why) => return Err(format!("the {} {} {why}", field.name(), quoted(item))),
            }
        }
        self.fields[field as usize] = values;
        Ok(())
    }
}

fn begins_with_letter(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic())
}

/// What a word such as `daily` stands for; any other `text` as it is.
fn expand_shorthand(text: &str) -> &str {
    for (names, expansion) in SHORTHANDS {
        if names.iter().any(|name| name.eq_ignore_ascii_case(text)) {
            return expansion;
        }
    }
    text
}

/// The values of `a`, `a..b`, `a/step` or `a..b/step`.
fn item_values(field: Field, item: &str, is_from_end: bool) -> Result<Vec<u64>, String> {
    let bounds = if is_from_end { 1..=28 } else { field.range() };
    let (min, max) = bounds.into_inner();
    let mut range = item;
    let mut step = None;
    if let Some((before, after)) = item.split_once('/') {
        range = before;
        step = Some(number(field, after)?);
    }
    if step == Some(0) {
        return Err("has the step 0".into());
    }
    let (from, to) = range.split_once("..").unwrap_or((range, range));
    let mut first = value(field, from)?;
    let mut last = value(field, to)?;
    // `a/step` repeats up to the end of the field.
    let is_open = step.is_some() && !range.contains("..");
    let step = step.unwrap_or(1);
    if is_open && is_from_end {
        // Such a repetition goes towards the end of the month.
        first = first.saturating_sub(1) % step + 1;
    } else if is_open {
        last = max;
    }
    last -= last.saturating_sub(first) % step;
    if first < min || first.max(last) > max || last < min {
        Err(format!("is not within {min}..{max}"))
    } else if first > last {
        Err("ends before it begins".into())
    } else if is_open && first == last {
        Err("has a step that is too long to repeat".into())
    } else {
        let base = if is_from_end { FROM_END } else { 0 };
        Ok((base + first..=base + last).step_by(step as usize).collect())
    }
}

/// A number, where a year may have two digits.
fn value(field: Field, text: &str) -> Result<u64, &'static str> {
    let value = number(field, text)?;
    match (field, value) {
        (Field::Year, 0..70) => Ok(value + 2000),
        (Field::Year, 70..100) => Ok(value + 1900),
        _ => Ok(value),
    }
}

fn number(field: Field, text: &str) -> Result<u64, &'static str> {
    let is_plain = text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_digit() || c == '.' && field == Field::Second);
    let length = if is_plain { span::parse(text) } else { None };
    match length {
        Some(length) if length.subsec_nanos() == 0 => Ok(length.as_secs()),
        Some(_) => Err("has a fraction, but jobs are due at whole seconds"),
        None => Err("is none of *, 5, 5..9, 5/2 and 5..9/2"),
    }
}

fn weekday(name: &str) -> Result<u64, String> {
    for (number, day) in (1..).zip(WEEKDAYS) {
        if name.eq_ignore_ascii_case(day) || name.eq_ignore_ascii_case(&day[..3]) {
            return Ok(number);
        }
    }
    Err(format!("{} is no day of the week, nor a word like daily", quoted(name)))
}

fn weekdays(text: &str) -> Result<Values, String> {
    let mut values = Values::new();
    for item in text.strip_suffix(',').unwrap_or(text).split(',') {
        let separator = if item.contains("..") { ".." } else { "-" };
        let (first, last) = item.split_once(separator).unwrap_or((item, item));
        let days = weekday(first)?..=weekday(last)?;
        if days.is_empty() {
            return Err(format!("{} ends before it begins; a week begins on Monday", quoted(item)));
        }
        values.extend(days);
    }
    Ok(values)
}
