//! Writes calendars as schedules that are due at exactly the same local times.
//!
//! The hour field never begins with `*` in a zone whose clock may change. Like systemd, such a
//! schedule is due only once in an hour that occurs twice. One difference remains, which
//! [`first_extra_run`] finds: systemd leaves out a time that the clock skips.

use std::ops::RangeInclusive;

use bellwether_base::time::Second;
use bellwether_cron::civil::utc_offset_minutes;
use bellwether_cron::{JobTraits, Schedule, Zone};

use super::calendar::{FROM_END, Field, TimerCalendar, Values, WEEKDAYS};

const WEEK: i64 = 7 * 86_400;
/// After 28 years, dates have the same days of the week again.
const CYCLE_WEEKS: i64 = 28 * 53;

/// The fields that are the same on every day.
const TIME_OF_DAY: [Field; 3] = [Field::Second, Field::Minute, Field::Hour];
/// The days of each week of a month, as in `MON#2`. The last seven days count as the sixth week.
const WEEKS: [RangeInclusive<u64>; 6] =
    [1..=7, 8..=14, 15..=21, 22..=28, 29..=31, FROM_END + 1..=FROM_END + 7];
const LAST_WEEK: u64 = 6;

/// The times of one job.
#[derive(Clone, Debug)]
pub(super) struct TimerTimes {
    pub(super) schedule: String,
    pub(super) zone: Option<String>,
    pub(super) years: RangeInclusive<u64>,
}

/// The two fields of a schedule that choose days.
struct DayFields {
    days: String,
    weekdays: String,
}

/// The times of jobs that are together due once at each time of `calendars`.
///
/// # Errors
/// If there are no such schedules.
pub(super) fn convert(calendars: Vec<TimerCalendar>) -> Result<Vec<TimerTimes>, String> {
    let merged = merge(calendars);
    if let [one, other] = &merged[..] {
        if let Some(times) = day_or_weekday(one, other) {
            return Ok(times);
        }
        if let Some(times) = day_or_weekday(other, one) {
            return Ok(times);
        }
    }
    let mut times = Vec::new();
    for (at, calendar) in merged.iter().enumerate() {
        if merged[..at].iter().any(|other| may_coincide(calendar, other)) {
            return Err("its OnCalendar lines fit no single schedule, and two jobs could start \
                        the service twice; give the lines one time zone and no time in common"
                .into());
        }
        let day_fields = day_and_weekday(calendar).ok_or(
            "no schedule combines these days of the month with these days of the week; a range \
             such as 01..07 or 08..14 would work",
        )?;
        times.extend(times_of(calendar, &day_fields));
    }
    Ok(times)
}

/// Replaces calendars by their unions, as long as a union is a calendar.
fn merge(calendars: Vec<TimerCalendar>) -> Vec<TimerCalendar> {
    let mut merged: Vec<TimerCalendar> = Vec::new();
    for mut calendar in calendars {
        while let Some(at) = merged.iter().position(|other| is_union_exact(other, &calendar)) {
            let other = merged.remove(at);
            for (values, more) in calendar.fields.iter_mut().zip(other.fields) {
                values.extend(more);
            }
        }
        merged.push(calendar);
    }
    merged
}

/// Whether the union of each field gives no time that neither calendar has.
fn is_union_exact(one: &TimerCalendar, other: &TimerCalendar) -> bool {
    if one.zone != other.zone {
        return false;
    }
    let differences = one.fields.iter().zip(&other.fields).filter(|(a, b)| a != b).count();
    differences == 1 || is_subset(one, other) || is_subset(other, one)
}

fn is_subset(part: &TimerCalendar, whole: &TimerCalendar) -> bool {
    part.fields.iter().zip(&whole.fields).all(|(part, whole)| part.is_subset(whole))
}

fn may_coincide(one: &TimerCalendar, other: &TimerCalendar) -> bool {
    if one.zone != other.zone {
        return true;
    }
    for field in TIME_OF_DAY.into_iter().chain([Field::Month, Field::Weekday, Field::Year]) {
        if one.get(field).is_disjoint(other.get(field)) {
            return false;
        }
    }
    (28..=31).any(|length| !dates(one, length).is_disjoint(&dates(other, length)))
}

/// The days of `calendar` in a month of `length` days, counted from its start.
fn dates(calendar: &TimerCalendar, length: u64) -> Values {
    let mut dates = Values::new();
    for &day in calendar.get(Field::Day) {
        match day.checked_sub(FROM_END) {
            Some(from_end) => dates.insert(length + 1 - from_end),
            None => dates.insert(day),
        };
    }
    dates
}

/// The union of two calendars of which one chooses days of the month, and the other days of the
/// week. That is what a schedule means if neither field begins with `*`.
fn day_or_weekday(by_day: &TimerCalendar, by_weekday: &TimerCalendar) -> Option<Vec<TimerTimes>> {
    let mut others = TIME_OF_DAY.into_iter().chain([Field::Month, Field::Year]);
    let fits = by_day.zone == by_weekday.zone
        && others.all(|field| by_day.get(field) == by_weekday.get(field))
        && by_day.is_full(Field::Weekday)
        && by_weekday.is_full(Field::Day);
    if !fits {
        return None;
    }
    let days = day_list(by_day.get(Field::Day));
    let weekdays = weekday_list(by_weekday.get(Field::Weekday));
    Some(times_of(by_day, &DayFields { days, weekdays }))
}

/// The two fields of days. A day must match both only if one begins with `*`, and the least that
/// such a field can have is the 1st, as `*/31`, or Sunday, as `*/7`.
fn day_and_weekday(calendar: &TimerCalendar) -> Option<DayFields> {
    let days = calendar.get(Field::Day);
    let weekdays = calendar.get(Field::Weekday);
    let is_every_day = calendar.is_full(Field::Day);
    if calendar.is_full(Field::Weekday) {
        let days = if is_every_day { "*".into() } else { day_list(days) };
        return Some(DayFields { days, weekdays: "*".into() });
    }
    if is_every_day {
        return Some(DayFields { days: "*".into(), weekdays: weekday_list(weekdays) });
    }
    if let Some(weeks) = whole_weeks(days) {
        return Some(DayFields { days: "*".into(), weekdays: weekdays_in_weeks(weekdays, &weeks) });
    }
    let with_first = format!("*/31,{}", day_list(days));
    if days.contains(&1) {
        return Some(DayFields { days: with_first, weekdays: weekday_list(weekdays) });
    }
    if weekdays.contains(&7) {
        let with_sunday = format!("*/7,{}", weekday_list(weekdays));
        return Some(DayFields { days: day_list(days), weekdays: with_sunday });
    }
    // The added 1st never matches if the days of the week are only those of later weeks.
    let mut weeks = Values::new();
    for length in [28, 31] {
        weeks.extend(dates(calendar, length).iter().map(|date| date.div_ceil(7)));
    }
    if weeks.contains(&1) {
        return None;
    }
    Some(DayFields { days: with_first, weekdays: weekdays_in_weeks(weekdays, &weeks) })
}

/// The numbers of the [`WEEKS`] that `days` consists of; `None` if it has other days, too.
fn whole_weeks(days: &Values) -> Option<Values> {
    let mut weeks = Values::new();
    let mut covered = 0;
    for (number, week) in (1..).zip(WEEKS) {
        if week.clone().all(|day| days.contains(&day)) {
            weeks.insert(number);
            covered += week.count();
        }
    }
    if covered == days.len() { Some(weeks) } else { None }
}

/// A list such as `MON#2,MONL`.
fn weekdays_in_weeks(weekdays: &Values, weeks: &Values) -> String {
    let mut items = Vec::new();
    for &weekday in weekdays {
        let name = weekday_name(weekday);
        for &week in weeks {
            items.push(if week == LAST_WEEK {
                format!("{name}L")
            } else {
                format!("{name}#{week}")
            });
        }
    }
    items.join(",")
}

/// One job for each range of consecutive years.
fn times_of(calendar: &TimerCalendar, day_fields: &DayFields) -> Vec<TimerTimes> {
    let DayFields { days, weekdays } = day_fields;
    let second = field_text(calendar, Field::Second);
    let minute = field_text(calendar, Field::Minute);
    let hour = field_text(calendar, Field::Hour);
    let month = field_text(calendar, Field::Month);
    let mut schedule = format!("{minute} {hour} {days} {month} {weekdays}");
    if second != "0" {
        schedule = format!("{second} {schedule}");
    }
    let mut times = Vec::new();
    for years in consecutive_ranges(calendar.get(Field::Year)) {
        times.push(TimerTimes { schedule: schedule.clone(), zone: calendar.zone.clone(), years });
    }
    times
}

fn field_text(calendar: &TimerCalendar, field: Field) -> String {
    let may_have_star = field != Field::Hour || calendar.zone.as_deref() == Some("UTC");
    stepped(calendar.get(field), field.range(), may_have_star)
}

/// `values` as one item with a step if that is shorter, and else as a list.
fn stepped(values: &Values, range: RangeInclusive<u64>, may_have_star: bool) -> String {
    let listed = list(values, |value| value.to_string());
    let all: Vec<u64> = values.iter().copied().collect();
    let [first, second, .., last] = all[..] else { return listed };
    let step = second - first;
    if all.array_windows().any(|[a, b]| b - a != step) {
        return listed;
    }
    let is_whole = may_have_star && first == *range.start() && last + step > *range.end();
    let text = if !is_whole {
        format!("{first}-{last}/{step}")
    } else if step == 1 {
        "*".to_owned()
    } else {
        format!("*/{step}")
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
    let mut items = Vec::new();
    for range in consecutive_ranges(values) {
        let (first, last) = range.into_inner();
        items.push(match last - first {
            0 => name(first),
            1 => format!("{},{}", name(first), name(last)),
            _ => format!("{}-{}", name(first), name(last)),
        });
    }
    items.join(",")
}

fn consecutive_ranges(values: &Values) -> Vec<RangeInclusive<u64>> {
    let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
    for &value in values {
        match ranges.last_mut() {
            Some(last) if last.end() + 1 == value => *last = *last.start()..=value,
            _ => ranges.push(value..=value),
        }
    }
    ranges
}

/// The first due time after `after`.
pub(super) fn next(schedule: &Schedule, zone: &Zone, after: Second) -> Option<Second> {
    schedule.next_after(after, &JobTraits { zone, name: "", anchor: after })
}

/// The first instant after `after` at which `schedule` is due only because the clock has skipped
/// one of its times.
pub(super) fn first_extra_run(schedule: &Schedule, zone: &Zone, after: Second) -> Option<Second> {
    let mut start = after;
    let mut old_offset = utc_offset_minutes(start, zone);
    for _ in 0..CYCLE_WEEKS {
        let end = start.plus(WEEK);
        let new_offset = utc_offset_minutes(end, zone);
        if new_offset > old_offset {
            let unchanged = largest(WEEK as u64, |seconds| {
                utc_offset_minutes(start.plus(seconds as i64), zone) == old_offset
            });
            let jump = start.plus(unchanged as i64 + 1);
            let local_time = jump.plus(new_offset * 60);
            if is_due(schedule, zone, jump) && !is_due(schedule, &Zone::utc(), local_time) {
                return Some(jump);
            }
        }
        start = end;
        old_offset = new_offset;
    }
    None
}

fn is_due(schedule: &Schedule, zone: &Zone, at: Second) -> bool {
    next(schedule, zone, at.plus(-1)) == Some(at)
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
