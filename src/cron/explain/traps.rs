//! Warnings about common mistakes in schedules.

use bellwether_base::time::Second;

use super::calendar_sentence;
use crate::calendar::{Calendar, Field};
use crate::civil::date_time;
use crate::{Expression, ExpressionKind, JobTraits, Zone, parse};

/// How far ahead clock changes are checked: two years, in seconds.
const AHEAD: i64 = 731 * 86_400;

/// Most spans of a time zone that are checked. No zone has had so many clock changes in two years.
const SPANS_MAX: usize = 64;

/// Most dates that are listed for one kind of clock change.
const DATES_MAX: usize = 4;

const HOUR: i64 = 3_600;

pub(super) fn warnings(expression: &Expression, zone: &Zone, from: Second) -> Vec<String> {
    let mut found: Vec<String> = expression.warnings.iter().map(ToString::to_string).collect();
    if let ExpressionKind::Calendar(calendar) = &expression.schedule.0 {
        found.extend(stray_star(calendar));
        found.extend(either_day(calendar));
    }
    found.extend(never(expression, zone, from));
    if let ExpressionKind::Calendar(calendar) = &expression.schedule.0 {
        found.extend(clock_changes(&calendar.widest(), zone, from));
    }
    found
}

pub(super) fn stray_star(calendar: &Calendar) -> Option<String> {
    every_second(calendar).or_else(|| every_minute(calendar))
}

/// A range of hours, as in `* 9-17 * * *`, is usually meant.
fn every_minute(calendar: &Calendar) -> Option<String> {
    let hours = calendar.widest().plain(Field::Hour);
    let has_range = hours & (hours >> 1) != 0;
    if !calendar.is_full(Field::Minute) || has_range {
        return None;
    }
    Some("* as the minute fires 60 times in each hour that matches; write 0 for once".to_owned())
}

fn every_second(calendar: &Calendar) -> Option<String> {
    let whole_day = calendar.is_full(Field::Minute) && calendar.is_full(Field::Hour);
    if !calendar.is_full(Field::Second) || whole_day {
        return None;
    }
    let warning = "the first of six fields is the second, and * there fires 60 times in each \
                   minute that matches; write 0 for once";
    Some(warning.to_owned())
}

/// Warns if Dkron 0.7.2 accepts the same five fields with a different meaning.
pub(super) fn seconds_first(expression: &Expression) -> Option<String> {
    let fields = expression.five_fields.as_ref()?;
    // Dkron 0.7.2 treats a missing sixth field, the day of week, as `*`.
    let in_dkron = parse(&format!("{fields} *")).ok()?;
    match &in_dkron.schedule.0 {
        ExpressionKind::Calendar(calendar) if calendar.spreads().is_empty() => Some(format!(
            "five fields begin with the minute; Dkron 0.7.2 read the second first, and there this \
             meant {}",
            calendar_sentence(calendar, None)
        )),
        ExpressionKind::Calendar(_)
        | ExpressionKind::Every(_)
        | ExpressionKind::At(_)
        | ExpressionKind::After(_)
        | ExpressionKind::Manually => None,
    }
}

pub(super) fn either_day(calendar: &Calendar) -> Option<String> {
    if !calendar.either {
        return None;
    }
    let warning = "day of month and day of week are both restricted: a day matches when either \
                   does, it need not be both";
    Some(warning.to_owned())
}

fn never(expression: &Expression, zone: &Zone, from: Second) -> Option<String> {
    let traits = JobTraits { zone, name: "", anchor: from };
    // The job's name is unknown here, so this check uses all values that a spread can have.
    let next = match &expression.schedule.0 {
        ExpressionKind::Calendar(calendar) => calendar.widest().first_local(from.0).map(Second),
        ExpressionKind::Every(_) | ExpressionKind::At(_) | ExpressionKind::After(_) => {
            expression.schedule.next_after(from, &traits)
        }
        ExpressionKind::Manually => return None,
    };
    if next.is_some() {
        return None;
    }
    Some(match &expression.schedule.0 {
        ExpressionKind::At(_) | ExpressionKind::After(_) => {
            "it never fires: the time has passed".to_owned()
        }
        ExpressionKind::Calendar(_) => "it never fires: no day of any year matches".to_owned(),
        ExpressionKind::Every(_) | ExpressionKind::Manually => {
            "it never fires before the year 9999 ends".to_owned()
        }
    })
}

/// Warns about due times that a clock change skips or repeats.
fn clock_changes(calendar: &Calendar, zone: &Zone, from: Second) -> Vec<String> {
    let mut gaps = Vec::new();
    let mut overlaps = Vec::new();
    let end = from.plus(AHEAD).0;
    let mut span = zone.span_at(from.0);
    for _ in 0..SPANS_MAX {
        if span.end >= end {
            break;
        }
        let at = span.end;
        let before = at + span.offset;
        let after = at + zone.span_at(at).offset;
        let change = ClockChange { before, after };
        if let Some(first) = change.first_match(calendar) {
            let found = if before < after { &mut gaps } else { &mut overlaps };
            found.push((change, first));
        }
        span = zone.span_at(at);
    }
    let sentences = [gaps, overlaps].into_iter().filter_map(|changes| tell(calendar, &changes));
    sentences.collect()
}

/// A clock change: the local time that would have followed, and the one that follows instead.
struct ClockChange {
    before: i64,
    after: i64,
}

impl ClockChange {
    /// The first matching local time that this change skips or repeats. Also `None` if the schedule
    /// follows elapsed time and the change does not affect its intervals.
    fn first_match(&self, calendar: &Calendar) -> Option<i64> {
        if calendar.wild_hours && self.keeps_beat(calendar) {
            return None;
        }
        let start = self.before.min(self.after);
        let end = self.before.max(self.after);
        calendar.first_local(start).filter(|first| *first < end)
    }

    /// Whether the due times stay the same if all of them are moved by this clock change.
    fn keeps_beat(&self, calendar: &Calendar) -> bool {
        let shift = (self.after - self.before).rem_euclid(HOUR);
        let minutes = calendar.plain(Field::Minute);
        let by = shift / 60;
        let turned = (minutes << by | minutes >> (60 - by)) & Field::Minute.full();
        calendar.is_full(Field::Hour) && shift % 60 == 0 && turned == minutes
    }
}

/// Describes all clock changes of one kind in one sentence.
fn tell(calendar: &Calendar, changes: &[(ClockChange, i64)]) -> Option<String> {
    let (ClockChange { before, after }, first) = changes.first()?;
    let from = time(*before);
    let to = time(*after);
    let local = time(*first);
    let what = match (before < after, calendar.wild_hours) {
        (true, false) => format!("skips {local}: what is due in the gap fires once, at {to}"),
        (true, true) => {
            format!("skips {local}: an hour field that begins with * does not make up for it")
        }
        (false, false) => format!("shows {local} twice: it fires the first time only"),
        (false, true) => {
            format!("shows {local} twice: an hour field that begins with * fires both times")
        }
    };
    let dates: Vec<String> =
        changes.iter().skip(1).map(|(_, first)| date_time(*first).date().to_string()).collect();
    let again = match dates.as_slice() {
        [] => String::new(),
        dates if dates.len() < DATES_MAX => format!(" (again on {})", dates.join(", ")),
        dates => format!(" (again on {} …)", dates[..DATES_MAX - 1].join(", ")),
    };
    let goes = if before < after { "forward" } else { "back" };
    let date = date_time(*first).date();
    Some(format!("on {date} the clock goes {goes} from {from} to {to} and {what}{again}"))
}

/// Formats a time such as `02:30`, with seconds only if they are not 0.
fn time(local: i64) -> String {
    let time = date_time(local).time();
    match time.second() {
        0 => format!("{:02}:{:02}", time.hour(), time.minute()),
        second => format!("{:02}:{:02}:{second:02}", time.hour(), time.minute()),
    }
}
