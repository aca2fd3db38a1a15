//! Parses schedules and computes their due times. The scheduler, the previews and the command-line
//! tools all use the same parser and the same [`Schedule::next_after`].
//!
//! This crate also handles calendar dates and time zones. It is the only crate that uses the
//! time-zone crate, which does all calendar computations. It never reads a clock or a file: the
//! caller passes in the time and the [`Zone`]. The rules for clock changes are those of cron(8),
//! *Daylight Saving Time and other time changes*. The grammar is that of crontab(5), extended by
//! seconds and Dkron's keywords.
#![forbid(unsafe_code)]

mod after;
mod calendar;
pub mod civil;
mod count;
mod days;
mod display;
pub mod duration;
pub mod explain;
mod field;
pub mod moment;
mod next;
pub mod parse;
#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
mod words;
mod zone;

pub use after::is_after;
pub use explain::{Explanation, explain, in_few_words, in_words};
pub use field::FIELD_MAX_ITEMS;
pub use parse::{SCHEDULE_MAX_BYTES, parse};
pub use zone::{TZIF_MAX_BYTES, ZONE_NAME_MAX_BYTES, Zone, Zones, check_zone_name};

use bellwether_base::text::Diagnostic;
use bellwether_base::time::{Second, Wall};
use std::num::NonZeroU64;

/// A parsed schedule, with the details of its text that the schedule itself does not keep.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Expression {
    /// The time zone that the text names with the prefix `CRON_TZ=` or `TZ=`. The parser checks
    /// only the form of the name; [`Zones`] finds out whether the zone exists.
    pub zone: Option<String>,
    /// The schedule without the zone.
    pub schedule: Schedule,
    /// Warnings about valid items that are probably mistakes, such as a step larger than its range.
    pub warnings: Vec<Diagnostic>,
    /// The original text of the fields if there are five. Dkron 0.7.2 reads the first one as
    /// seconds.
    five_fields: Option<Box<str>>,
}

/// When a job is due. Two texts with the same meaning give equal schedules, and equal schedules
/// print the same text. The one exception is a `W` item whose days are already listed as plain
/// days.
///
/// At most 150 bytes, and cheap to clone.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Schedule(ExpressionKind);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum ExpressionKind {
    /// Five or six fields.
    Calendar(calendar::Calendar),
    /// `@every`: the number of seconds between two due times.
    Every(NonZeroU64),
    /// `@at`: the only due time.
    At(Second),
    /// `@after`: like `@at`, but also due if the job is stored a little later.
    After(after::After),
    /// `@manually`: no due times.
    Manually,
}

/// The properties of a job on which its due times depend.
#[derive(Clone, Copy, Debug)]
pub struct JobTraits<'a> {
    /// The time zone of the schedule's fields.
    pub zone: &'a Zone,
    /// The job's name, which decides the values of `~` and `H`.
    pub name: &'a str,
    /// The second in which the job was created, or in which its schedule or zone was last changed.
    /// The intervals of `@every` start there, and `@after` is due only later.
    pub anchor: Second,
}

impl Schedule {
    /// Whether the schedule is `@manually`, which has no due times.
    pub fn is_manual(&self) -> bool {
        matches!(self.0, ExpressionKind::Manually)
    }

    /// Whether the schedule is `@every`, which counts from [`JobTraits::anchor`] and ignores the
    /// zone.
    pub fn is_every(&self) -> bool {
        matches!(self.0, ExpressionKind::Every(_))
    }

    /// Whether the due times follow elapsed time and not the local clock. This holds for `@every`,
    /// and for fields whose hour begins with `*` or `?`.
    pub fn follows_elapsed_time(&self) -> bool {
        match &self.0 {
            ExpressionKind::Calendar(calendar) => calendar.wild_hours,
            ExpressionKind::Every(_) => true,
            ExpressionKind::At(_) | ExpressionKind::After(_) | ExpressionKind::Manually => false,
        }
    }

    /// Whether the schedule is `@at` or `@after`, which have one due time.
    pub fn is_once(&self) -> bool {
        matches!(self.0, ExpressionKind::At(_) | ExpressionKind::After(_))
    }

    /// Whether the due times depend on [`JobTraits::name`]. A preview without the job's name may
    /// then differ from the real due times.
    pub fn is_spread(&self) -> bool {
        match &self.0 {
            ExpressionKind::Calendar(calendar) => !calendar.spreads().is_empty(),
            ExpressionKind::Every(_)
            | ExpressionKind::At(_)
            | ExpressionKind::After(_)
            | ExpressionKind::Manually => false,
        }
    }

    /// The canonical text of this schedule, without a time zone. [`parse`] always accepts it and
    /// returns an equal schedule. [`Display`](std::fmt::Display) writes the same text.
    pub fn canonical(&self) -> String {
        self.to_string()
    }
}

/// The time of a schedule that is `@at` or `@after`. It depends on no time zone.
///
/// The replicated state depends on this, so another way to write a time needs a new record schema.
pub fn one_off_time(schedule: &str) -> Option<Second> {
    if !schedule.contains('@') {
        return None;
    }
    match parse(schedule).ok()?.schedule.0 {
        ExpressionKind::At(at) => Some(at),
        ExpressionKind::After(after) => Some(after.at),
        ExpressionKind::Calendar(_) | ExpressionKind::Every(_) | ExpressionKind::Manually => None,
    }
}

/// The [`one_off_time`] with the fraction of its second.
pub fn exact_one_off_time(schedule: &str) -> Option<Wall> {
    one_off_time(schedule)?;
    schedule.split_whitespace().find_map(civil::parse_rfc3339_strict)
}

/// Whether the schedule `new` is `@after` a time for which a job was already due. That job has had
/// the schedule `old` since `anchor`.
pub fn would_repeat(new: &str, old: &str, anchor: Second, now: Second) -> bool {
    if !is_after(new.as_bytes()) {
        return false;
    }
    let kind = |text| parse(text).map(|expression| expression.schedule.0);
    let Ok(ExpressionKind::After(new)) = kind(new) else { return false };
    match kind(old) {
        Ok(ExpressionKind::After(old)) => {
            old.at == new.at && old.due(anchor).is_some_and(|due| due <= now)
        }
        Ok(ExpressionKind::At(at)) => at == new.at && anchor < at && at <= now,
        Ok(_) | Err(_) => false,
    }
}
