//! Writes the canonical text of a schedule.
//!
//! The text has five fields if the second is 0, and otherwise six. A field is written as `*`,
//! `*/s`, `a/s` or `a-b/s` if its plain values have such a form, and otherwise as values and
//! ranges. Special days and spreads follow. The text preserves the effect of a leading `*`. The
//! hour field begins with `*` exactly when the schedule follows elapsed time. If both day fields
//! are restricted, one of them begins with `*` exactly when both must match.

use super::calendar::{Calendar, Field, SpreadItem};
use super::duration::format_short;
use super::{Expression, ExpressionKind, Schedule, civil};
use std::fmt;

impl fmt::Display for Expression {
    /// Writes the canonical text after the time zone, if the expression has one.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(zone) = &self.zone {
            write!(f, "CRON_TZ={zone} ")?;
        }
        fmt::Display::fmt(&self.schedule, f)
    }
}

impl fmt::Display for Schedule {
    /// See [`Schedule::canonical`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            ExpressionKind::Calendar(calendar) => write_calendar(calendar, f),
            ExpressionKind::Every(seconds) => write!(f, "@every {}", format_short(seconds.get())),
            ExpressionKind::At(at) => write!(f, "@at {}", civil::format_utc(at.wall())),
            ExpressionKind::After(after) => {
                write!(
                    f,
                    "@after {} <PT{}S",
                    civil::format_utc(after.at.wall()),
                    after.grace_seconds
                )
            }
            ExpressionKind::Manually => f.write_str("@manually"),
        }
    }
}

fn write_calendar(calendar: &Calendar, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut stars = [Star::Allowed; 6];
    let [_, _, hour, dom, _, dow] = &mut stars;
    *hour = if calendar.wild_hours { Star::Required } else { Star::Forbidden };
    let partial = |field| !calendar.is_full(field);
    if calendar.either {
        *dom = Star::Forbidden;
        *dow = Star::Forbidden;
    } else if partial(Field::DayOfMonth) && partial(Field::DayOfWeek) {
        // Both fields must match, so one of them must begin with `*`. If possible, this is a field
        // that is written with `*` anyway.
        let natural = |field: Field| {
            let values = calendar.plain(field);
            values.count_ones() > 1 && values == field.bits(field.min(), field.max(), gap(values))
        };
        let first = calendar.plain(Field::DayOfMonth) & 0b10 != 0;
        if first && (natural(Field::DayOfMonth) || !natural(Field::DayOfWeek)) {
            *dom = Star::Required;
        } else {
            *dow = Star::Required;
        }
    }
    let seconds = calendar.plain(Field::Second);
    let minutely = seconds == 1 && !has_spread(calendar, Field::Second);
    let skipped = usize::from(minutely);
    for (&field, star) in Field::ALL.iter().zip(stars).skip(skipped) {
        if field.index() > skipped {
            f.write_str(" ")?;
        }
        let mut items = plain_items(field, calendar.plain(field), star);
        special_items(calendar, field, &mut items);
        let spreads = calendar.spreads().iter().filter(|spread| spread.field == field);
        items.extend(spreads.map(spread_item));
        f.write_str(&items.join(","))?;
    }
    Ok(())
}

fn has_spread(calendar: &Calendar, field: Field) -> bool {
    calendar.spreads().iter().any(|spread| spread.field == field)
}

/// Whether a field may, must or must not begin with `*`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Star {
    Allowed,
    Required,
    Forbidden,
}

/// The items for the plain values of a field.
fn plain_items(field: Field, values: u64, star: Star) -> Vec<String> {
    let min = field.min();
    let max = field.max();
    if values == 0 {
        return Vec::new();
    }
    if values == field.full() {
        let full = if star == Star::Forbidden { format!("{min}-{max}") } else { "*".into() };
        return vec![full];
    }
    if star == Star::Required {
        // The field began with `*` or `*/s`, so there is always a large enough step.
        let is_part = |step: &u8| field.bits(min, max, *step) & !values == 0;
        let step = (2..=max - min + 1).find(is_part).unwrap_or(max - min + 1);
        let mut items = vec![format!("*/{step}")];
        items.extend(list(field, values & !field.bits(min, max, step)));
        return items;
    }
    let step = gap(values);
    let first = values.trailing_zeros() as u8;
    let halves = values.count_ones() == 2 && first == min && step * 2 == max - min + 1;
    let many = values.count_ones() > 2 && step > 1;
    if (halves || many) && values == field.bits(first, max, step) {
        let star = first == min && star == Star::Allowed;
        return vec![if star { format!("*/{step}") } else { format!("{first}/{step}") }];
    }
    let last = 63 - values.leading_zeros() as u8;
    if many && values.count_ones() > 3 && values == field.bits(first, last, step) {
        return vec![format!("{first}-{last}/{step}")];
    }
    list(field, values)
}

/// The distance between the two lowest values; 0 if there are fewer than two.
fn gap(values: u64) -> u8 {
    let rest = values & values.wrapping_sub(1);
    if rest == 0 { 0 } else { (rest.trailing_zeros() - values.trailing_zeros()) as u8 }
}

/// Lists the values. Three or more consecutive values become a range.
fn list(field: Field, values: u64) -> Vec<String> {
    let has = |value: u8| value <= field.max() && values & field.bit(value) != 0;
    let mut items = Vec::new();
    let mut value = field.min();
    while value <= field.max() {
        let end = (value..).find(|&next| !has(next)).unwrap_or(value);
        match end - value {
            0 => {}
            1 => items.push(value.to_string()),
            2 => items.extend([value.to_string(), (value + 1).to_string()]),
            _ => items.push(format!("{value}-{}", end - 1)),
        }
        value = end + 1;
    }
    items
}

fn special_items(calendar: &Calendar, field: Field, items: &mut Vec<String>) {
    match field {
        Field::DayOfMonth => {
            let set = |bits: u32| (0..32_u8).filter(move |bit| bits & (1 << bit) != 0);
            items.extend(set(calendar.last).map(|before| match before {
                0 => "L".to_owned(),
                before => format!("L-{before}"),
            }));
            if calendar.last_weekday {
                items.push("LW".to_owned());
            }
            items.extend(set(calendar.nearest).map(|day| format!("{day}W")));
        }
        Field::DayOfWeek => {
            let set = |bits: u8| (0..7_u8).filter(move |bit| bits & (1 << bit) != 0);
            items.extend(set(calendar.last_day_of_week).map(|day| format!("{day}L")));
            for (number, days) in (1..).zip(calendar.nth) {
                items.extend(set(days).map(|day| format!("{day}#{number}")));
            }
        }
        Field::Second | Field::Minute | Field::Hour | Field::Month => {}
    }
}

fn spread_item(spread: &SpreadItem) -> String {
    let SpreadItem { field, low, high, step } = *spread;
    let range = if low == field.min() && high == field.spread_max() {
        "~".to_owned()
    } else {
        format!("{low}~{high}")
    };
    if step == 0 { range } else { format!("{range}/{step}") }
}
