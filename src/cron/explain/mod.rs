//! Explains a schedule in an English sentence, with warnings about common mistakes.
//!
//! The explanation is for the previews and the command line only. The due times always come from
//! [`Schedule::next_after`](super::Schedule::next_after). The warnings cover the pitfalls of
//! crontab(5), the clock changes of cron(8), and schedules that were written for another program.

mod clock;
mod days;
mod steps;
mod traps;
mod words;

use super::calendar::Calendar;
use super::{Expression, ExpressionKind, Zone, civil};
use bellwether_base::english::{all_of, counted};
use bellwether_base::time::Second;
pub use steps::DaySteps;

/// The explanation of a schedule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Explanation {
    /// The due times in words, such as `at 02:30 every Friday, Europe/Berlin`. The clause begins in
    /// lower case and has no final full stop.
    pub sentence: String,
    /// Warnings about probable mistakes, each a clause in the same form.
    pub warnings: Vec<String>,
}

/// Explains the schedule of `expression` in the time zone `zone`. Warnings about clock changes
/// cover the two years after `from`.
pub fn explain(expression: &Expression, zone: &Zone, from: Second) -> Explanation {
    let warnings = traps::warnings(expression, zone, from);
    Explanation { sentence: in_words(expression, zone), warnings }
}

/// A warning if `expression` is due in each second of some minutes, or in each minute of single
/// hours. That is seldom meant.
pub fn about_seconds(expression: &Expression) -> Option<String> {
    let ExpressionKind::Calendar(calendar) = &expression.schedule.0 else { return None };
    traps::stray_star(calendar)
}

/// A warning if a day needs to match only one of the two day fields of `expression`.
pub fn about_days(expression: &Expression) -> Option<String> {
    let ExpressionKind::Calendar(calendar) = &expression.schedule.0 else { return None };
    traps::either_day(calendar)
}

/// How Dkron reads `schedule`, if that differs.
pub fn differs_in_dkron(schedule: &str) -> Option<String> {
    traps::seconds_first(&super::parse(schedule).ok()?)
        .or_else(|| DaySteps::of(schedule).map(|steps| steps.to_string()))
}

/// The due times of `expression` in words, see [`Explanation::sentence`].
pub fn in_words(expression: &Expression, zone: &Zone) -> String {
    match &expression.schedule.0 {
        ExpressionKind::Calendar(calendar) => calendar_sentence(calendar, Some(zone.name())),
        ExpressionKind::Every(seconds) => format!(
            "every {}, counted from the creation of the job or the last change of its schedule",
            interval(seconds.get())
        ),
        ExpressionKind::At(at) => format!("once, at {}", civil::format_in(*at, zone)),
        ExpressionKind::After(after) => format!(
            "once, at {} or within the next {}",
            civil::format_in(after.at, zone),
            interval(after.grace_seconds.unsigned_abs())
        ),
        ExpressionKind::Manually => "never automatically, only by a manual run".to_owned(),
    }
}

/// The due times of `expression` in a few words without the time zone; `None` if it is no calendar.
pub fn in_few_words(expression: &Expression) -> Option<String> {
    match &expression.schedule.0 {
        ExpressionKind::Calendar(calendar) => Some(calendar_sentence(calendar, None)),
        ExpressionKind::Every(_)
        | ExpressionKind::At(_)
        | ExpressionKind::After(_)
        | ExpressionKind::Manually => None,
    }
}

/// The due times of `calendar` in words. The text includes the time zone if one is given and the
/// due times depend on it.
fn calendar_sentence(calendar: &Calendar, zone: Option<&str>) -> String {
    let clock = clock::clock(calendar);
    let days = days::days(calendar, clock.names_times);
    let mut sentence = clock.text;
    sentence.push_str(&days);
    if let Some(zone) = zone
        && (!clock.is_everywhere || !days.is_empty())
    {
        sentence.push_str(", ");
        sentence.push_str(zone);
    }
    if !calendar.spreads().is_empty() {
        sentence.push_str("; the job's name decides which");
    }
    sentence
}

/// The interval in words, such as `hour` or `1 hour and 30 minutes`.
fn interval(seconds: u64) -> String {
    let parts = [
        (seconds / 86_400, "day"),
        (seconds / 3_600 % 24, "hour"),
        (seconds / 60 % 60, "minute"),
        (seconds % 60, "second"),
    ];
    let parts: Vec<_> = parts.into_iter().filter(|(number, _)| *number > 0).collect();
    match parts.as_slice() {
        [(1, unit)] => (*unit).to_owned(),
        parts => all_of(parts.iter().map(|(number, unit)| counted(*number, unit))),
    }
}
