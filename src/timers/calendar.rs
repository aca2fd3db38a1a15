//! Reads a value of `OnCalendar` as sets of matching values; see systemd.time(7).

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bellwether_base::text::quoted;
use bellwether_base::time::Second;

use super::span::scaled;

pub(super) type Values = BTreeSet<u64>;

/// The times at which all fields match.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Calendar {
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
const MICROSECONDS: u64 = 1_000_000;

const WORDS: [(&[&str], &str); 8] = [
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

impl Calendar {
    /// Checks only the form of the name of a zone.
    ///
    /// # Errors
    /// If systemd would not accept the text, or if it has fractions of a second.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let is_word = |word: &&str| word.starts_with(|c: char| c.is_ascii_alphabetic());
        let mut calendar = Self { fields: Field::ALL.map(|it| it.range().collect()), zone: None };
        let mut text = text;
        if let Some((rest, zone)) = text.rsplit_once(' ').filter(|(_, last)| is_word(last)) {
            let is_utc = zone.eq_ignore_ascii_case("UTC");
            calendar.zone = Some(if is_utc { "UTC" } else { zone }.to_owned());
            text = rest;
        }
        let is_meant = |name: &&str| name.eq_ignore_ascii_case(text);
        let text =
            WORDS.iter().find(|(names, _)| names.iter().any(is_meant)).map_or(text, |it| it.1);
        let mut words = text.split(' ').filter(|word| !word.is_empty()).peekable();
        words.peek().ok_or("it names no time")?;
        if let Some(word) = words.next_if(is_word) {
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
        let at = Second(text.parse::<u64>().map_or(i64::MAX, |it| it.min(1 << 40) as i64)).utc();
        self.zone.get_or_insert("UTC".into());
        self.read_date(&format!("{}-{}-{}", at.year, at.month, at.day))
            .map_err(|_| format!("{} is not a number of seconds since 1970", quoted(text)))?;
        self.read_time(&format!("{}:{}:{}", at.hour, at.minute, at.second))
    }

    fn read_date(&mut self, text: &str) -> Result<(), String> {
        let form = || format!("{} is not a date such as *-*-01, nor a time", quoted(text));
        let (rest, day) = text.rsplit_once(['-', '~']).ok_or_else(form)?;
        let (year, month) = rest.split_once('-').unwrap_or(("*", rest));
        self.read(Field::Year, year, false)?;
        self.read(Field::Month, month, false)?;
        self.read(Field::Day, day, text[rest.len()..].starts_with('~'))
    }

    fn read_time(&mut self, text: &str) -> Result<(), String> {
        let form = || format!("{} is not a time such as 04:30", quoted(text));
        let (hour, rest) = text.split_once(':').ok_or_else(form)?;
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
            values.extend(item_values(field, item, is_from_end).map_err(|why| {
                format!("the {} {} {why}", format!("{field:?}").to_lowercase(), quoted(item))
            })?);
        }
        self.fields[field as usize] = values;
        Ok(())
    }
}

/// The values of `a`, `a..b`, `a/step` or `a..b/step`.
fn item_values(field: Field, item: &str, is_from_end: bool) -> Result<Vec<u64>, String> {
    let (min, max) = if is_from_end { (1, 28) } else { field.range().into_inner() };
    let value = |text| {
        number(field, text).map(|value| match (field, value) {
            (Field::Year, 0..70) => value + 2000,
            (Field::Year, 70..100) => value + 1900,
            _ => value,
        })
    };
    let (range, step) = match item.split_once('/') {
        Some((range, step)) => (range, Some(number(field, step)?)),
        None => (item, None),
    };
    let (first, last) = match (range.split_once(".."), step) {
        (_, Some(0)) => return Err("has the step 0".into()),
        (Some((first, last)), _) => (value(first)?, value(last)?),
        (None, None) => (value(range)?, value(range)?),
        // Such a repetition goes towards the end of the month.
        (None, Some(step)) if is_from_end => {
            (value(range)?.saturating_sub(1) % step + 1, value(range)?)
        }
        (None, Some(_)) => (value(range)?, max),
    };
    let is_open = step.is_some() && !range.contains("..");
    let step = step.unwrap_or(1);
    let last = last - last.saturating_sub(first) % step;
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

fn number(field: Field, text: &str) -> Result<u64, &'static str> {
    let is_plain = text.starts_with(|c: char| c.is_ascii_digit())
        && (field == Field::Second || !text.contains('.'));
    match scaled(text, MICROSECONDS).filter(|_| is_plain) {
        Some(value) if value % MICROSECONDS == 0 => Ok(value / MICROSECONDS),
        Some(_) => Err("has a fraction, but jobs are due at whole seconds"),
        None => Err("is none of *, 5, 5..9, 5/2 and 5..9/2"),
    }
}

fn weekdays(text: &str) -> Result<Values, String> {
    let day = |name: &str| {
        let is_meant =
            |day: &&str| name.eq_ignore_ascii_case(day) || name.eq_ignore_ascii_case(&day[..3]);
        let found = WEEKDAYS.iter().position(is_meant).map(|index| index as u64 + 1);
        found
            .ok_or_else(|| format!("{} is no day of the week, nor a word like daily", quoted(name)))
    };
    let mut values = Values::new();
    for item in text.strip_suffix(',').unwrap_or(text).split(',') {
        let (first, last) = item.split_once("..").or(item.split_once('-')).unwrap_or((item, item));
        let days = day(first)?..=day(last)?;
        if days.is_empty() {
            return Err(format!("{} ends before it begins; a week begins on Monday", quoted(item)));
        }
        values.extend(days);
    }
    Ok(values)
}
