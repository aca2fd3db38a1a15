//! Writes calendars as schedules that are due at exactly the same local times.
//!
//! The hour field never begins with `*` in a zone whose clock may change. Like systemd, such a
//! schedule is due only once in an hour that occurs twice. One difference remains, which
//! [`first_extra_run`] finds: systemd leaves out a time that the clock skips.

use std::ops::RangeInclusive;

use bellwether_base::time::Second;
use bellwether_core::cron::civil::{format_in, parse_rfc3339};
use bellwether_core::cron::{JobTraits, Schedule, Zone};

use super::calendar::{Calendar, FROM_END, Field, Values, WEEKDAYS};

const WEEK: i64 = 7 * 86_400;
/// After 28 years, dates have the same days of the week again.
const CYCLE_WEEKS: i64 = 28 * 53;

/// The times of one job.
#[derive(Clone, Debug)]
pub(super) struct Times {
    pub(super) schedule: String,
    pub(super) zone: Option<String>,
    pub(super) years: RangeInclusive<u64>,
}

/// The times of jobs that are together due once at each time of `calendars`.
///
/// # Errors
/// If there are no such schedules.
pub(super) fn convert(calendars: Vec<Calendar>) -> Result<Vec<Times>, String> {
    let mut merged: Vec<Calendar> = Vec::new();
    for mut calendar in calendars {
        while let Some((at, both)) =
            merged.iter().enumerate().find_map(|(at, it)| Some((at, union(it, &calendar)?)))
        {
            merged.remove(at);
            calendar = both;
        }
        merged.push(calendar);
    }
    if let [one, other] = &merged[..]
        && let Some(times) = day_or_weekday(one, other).or_else(|| day_or_weekday(other, one))
    {
        return Ok(times);
    }
    let mut times = Vec::new();
    for (at, calendar) in merged.iter().enumerate() {
        if merged[..at].iter().any(|other| may_coincide(calendar, other)) {
            return Err("its OnCalendar lines fit no single schedule, and two jobs could start \
                        the service twice; give the lines one time zone and no time in common"
                .into());
        }
        let (days, weekdays) = day_and_weekday(calendar).ok_or(
            "no schedule combines these days of the month with these days of the week; a range \
             such as 01..07 or 08..14 would work",
        )?;
        times.extend(times_of(calendar, &days, &weekdays));
    }
    Ok(times)
}

/// The calendar with the times of both, if there is one.
fn union(one: &Calendar, other: &Calendar) -> Option<Calendar> {
    let pairs = || one.fields.iter().zip(&other.fields);
    let is_exact = pairs().filter(|(a, b)| a != b).count() == 1
        || pairs().all(|(a, b)| a.is_subset(b))
        || pairs().all(|(a, b)| b.is_subset(a));
    (is_exact && one.zone == other.zone).then(|| Calendar {
        fields: std::array::from_fn(|at| &one.fields[at] | &other.fields[at]),
        zone: one.zone.clone(),
    })
}

fn may_coincide(one: &Calendar, other: &Calendar) -> bool {
    let meet = |field| !one.get(field).is_disjoint(other.get(field));
    let dates = |calendar: &Calendar, length: u64| -> Values {
        let date = |day: &u64| day.checked_sub(FROM_END).map_or(*day, |back| length + 1 - back);
        calendar.get(Field::Day).iter().map(date).collect()
    };
    let fields = [Field::Second, Field::Minute, Field::Hour, Field::Month, Field::Weekday];
    one.zone != other.zone
        || (fields.into_iter().all(meet)
            && meet(Field::Year)
            && (28..=31).any(|length| !dates(one, length).is_disjoint(&dates(other, length))))
}

/// The union of two calendars of which one chooses days of the month, and the other days of the
/// week. That is what a schedule means if neither field begins with `*`.
fn day_or_weekday(by_day: &Calendar, by_weekday: &Calendar) -> Option<Vec<Times>> {
    let same = [Field::Second, Field::Minute, Field::Hour, Field::Month, Field::Year];
    let fits = by_day.zone == by_weekday.zone
        && same.into_iter().all(|field| by_day.get(field) == by_weekday.get(field))
        && by_day.is_full(Field::Weekday)
        && by_weekday.is_full(Field::Day);
    let days = day_list(by_day.get(Field::Day));
    fits.then(|| times_of(by_day, &days, &weekday_list(by_weekday.get(Field::Weekday))))
}

/// The two fields of days. A day must match both only if one begins with `*`, and the least that
/// such a field can have is the 1st, as `*/31`, or Sunday, as `*/7`.
fn day_and_weekday(calendar: &Calendar) -> Option<(String, String)> {
    let days = calendar.get(Field::Day);
    let weekdays = calendar.get(Field::Weekday);
    if calendar.is_full(Field::Day) {
        let is_full = calendar.is_full(Field::Weekday);
        return Some(("*".into(), if is_full { "*".into() } else { weekday_list(weekdays) }));
    }
    if calendar.is_full(Field::Weekday) {
        return Some((day_list(days), "*".into()));
    }
    let in_weeks = |weeks: &Values| {
        let mut items = Vec::new();
        for weekday in weekdays {
            for week in weeks {
                let name = weekday_name(*weekday);
                items.push(if *week > 5 { format!("{name}L") } else { format!("{name}#{week}") });
            }
        }
        items.join(",")
    };
    // The last seven days count as the sixth week.
    let whole = [1..=7, 8..=14, 15..=21, 22..=28, 29..=31, FROM_END + 1..=FROM_END + 7];
    let whole = (1..).zip(whole).filter(|(_, week)| week.clone().all(|day| days.contains(&day)));
    let (weeks, covered): (Values, Vec<_>) = whole.unzip();
    if covered.into_iter().flatten().count() == days.len() {
        return Some(("*".into(), in_weeks(&weeks)));
    }
    let with_first = format!("*/31,{}", day_list(days));
    if days.contains(&1) {
        return Some((with_first, weekday_list(weekdays)));
    }
    if weekdays.contains(&7) {
        return Some((day_list(days), format!("*/7,{}", weekday_list(weekdays))));
    }
    // The added 1st never matches if the days of the week are only those of later weeks.
    let mut weeks = Values::new();
    for day in days {
        let dates = day.checked_sub(FROM_END).map_or([*day; 2], |back| [29 - back, 32 - back]);
        weeks.extend(dates.map(|date| date.div_ceil(7)));
    }
    (!weeks.contains(&1)).then(|| (with_first, in_weeks(&weeks)))
}

/// One job for each run of consecutive years.
fn times_of(calendar: &Calendar, days: &str, weekdays: &str) -> Vec<Times> {
    let text = |field: Field| {
        let may_have_star = field != Field::Hour || calendar.zone.as_deref() == Some("UTC");
        stepped(calendar.get(field), field.range(), may_have_star)
    };
    let [second, minute, hour, month] =
        [Field::Second, Field::Minute, Field::Hour, Field::Month].map(text);
    let second = if second == "0" { String::new() } else { second + " " };
    let times = Times {
        schedule: format!("{second}{minute} {hour} {days} {month} {weekdays}"),
        zone: calendar.zone.clone(),
        years: Field::Year.range(),
    };
    runs(calendar.get(Field::Year))
        .into_iter()
        .map(|years| Times { years, ..times.clone() })
        .collect()
}

/// `values` as one item with a step if that is shorter, and else as a list.
fn stepped(values: &Values, range: RangeInclusive<u64>, may_have_star: bool) -> String {
    let listed = list(values, |value| value.to_string());
    let all: Vec<u64> = values.iter().copied().collect();
    let [first, second, .., last] = all[..] else { return listed };
    let step = second - first;
    if all.windows(2).any(|pair| pair[1] - pair[0] != step) {
        return listed;
    }
    let is_whole = may_have_star && first == *range.start() && last + step > *range.end();
    let text = match (is_whole, step) {
        (true, 1) => "*".to_owned(),
        (true, _) => format!("*/{step}"),
        (false, _) => format!("{first}-{last}/{step}"),
    };
    if text.len() < listed.len() { text } else { listed }
}

fn day_list(days: &Values) -> String {
    let (dates, from_end): (Values, Values) = days.iter().partition(|day| **day < FROM_END);
    let mut items = Vec::new();
    if !dates.is_empty() {
        items.push(stepped(&dates, Field::Day.range(), false));
    }
    for day in from_end {
        let before = day - FROM_END - 1;
        items.push(if before == 0 { "L".into() } else { format!("L-{before}") });
    }
    items.join(",")
}

fn weekday_list(weekdays: &Values) -> String {
    list(weekdays, weekday_name)
}

fn weekday_name(weekday: u64) -> String {
    WEEKDAYS[weekday as usize - 1][..3].to_owned()
}

fn list(values: &Values, name: fn(u64) -> String) -> String {
    let item = |(first, last)| match last - first {
        0 => name(first),
        1 => format!("{},{}", name(first), name(last)),
        _ => format!("{}-{}", name(first), name(last)),
    };
    runs(values).into_iter().map(RangeInclusive::into_inner).map(item).collect::<Vec<_>>().join(",")
}

/// The ranges of consecutive values.
fn runs(values: &Values) -> Vec<RangeInclusive<u64>> {
    let mut runs: Vec<RangeInclusive<u64>> = Vec::new();
    for &value in values {
        match runs.last_mut() {
            Some(run) if run.end() + 1 == value => *run = *run.start()..=value,
            _ => runs.push(value..=value),
        }
    }
    runs
}

/// The first due time after `after`.
pub(super) fn next(schedule: &Schedule, zone: &Zone, after: Second) -> Option<Second> {
    schedule.next_after(after, &JobTraits { zone, name: "", anchor: after })
}

/// The first instant after `after` at which `schedule` is due only because the clock has skipped
/// one of its times.
pub(super) fn first_extra_run(schedule: &Schedule, zone: &Zone, after: Second) -> Option<Second> {
    let is_due = |zone: &Zone, at: Second| next(schedule, zone, at.plus(-1)) == Some(at);
    let offset = |at: Second| {
        let local = format!("{}Z", format_in(at, zone).get(..19).unwrap_or_default());
        parse_rfc3339(&local).map_or(0, |local| local.second() - at)
    };
    let mut start = after;
    let mut before = offset(start);
    for _ in 0..CYCLE_WEEKS {
        let end = start.plus(WEEK);
        let later = offset(end);
        if later > before {
            let unchanged = largest(WEEK as u64, |it| offset(start.plus(it as i64)) == before);
            let jump = start.plus(unchanged as i64 + 1);
            if is_due(zone, jump) && !is_due(&Zone::utc(), jump.plus(later)) {
                return Some(jump);
            }
        }
        start = end;
        before = later;
    }
    None
}

/// The largest number up to `max` that `fits`, if all smaller ones do; else 0.
pub(super) fn largest(max: u64, fits: impl Fn(u64) -> bool) -> u64 {
    let mut low = 0;
    let mut high = max;
    while low < high {
        let middle = high - (high - low) / 2;
        if fits(middle) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    low
}
