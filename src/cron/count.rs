//! Counts due times without finding each of them.
//!
//! Between two changes of the clock, the number of due times follows from the number of values in
//! each field. The rules for clock changes are those of `next.rs`.

use bellwether_base::time::Second;

use super::calendar::Calendar;
use super::civil::{FIRST, LAST};
use super::next::SHIFT_MAX;
use super::zone::Zone;
use super::{ExpressionKind, JobTraits, Schedule};

/// In seconds.
const DAY: u64 = 86_400;

impl Schedule {
    /// The number of due times after `after` and up to `until`. This takes about a microsecond, and
    /// a little longer for each month and each clock change in between.
    pub fn count(&self, after: Second, until: Second, traits: &JobTraits<'_>) -> u64 {
        let after = after.clamp(FIRST.plus(-1), LAST);
        let until = until.clamp(after, LAST);
        match &self.0 {
            ExpressionKind::Calendar(calendar) if calendar.spreads().is_empty() => {
                calendar.count(after.0, until.0, traits.zone)
            }
            ExpressionKind::Calendar(calendar) => {
                calendar.resolve(traits.name).count(after.0, until.0, traits.zone)
            }
            ExpressionKind::Every(interval) => {
                let anchor = traits.anchor.clamp(FIRST, LAST);
                let passed = |at: Second| (at - anchor).max(0).unsigned_abs() / interval.get();
                passed(until) - passed(after)
            }
            ExpressionKind::At(_) | ExpressionKind::After(_) => {
                u64::from(self.next_after(after, traits).is_some_and(|due| due <= until))
            }
            ExpressionKind::Manually => 0,
        }
    }

    /// The number of due times on a day that has any and on which the clock does not change. `name`
    /// is that of the job.
    pub fn count_per_day(&self, name: &str) -> u64 {
        match &self.0 {
            ExpressionKind::Calendar(calendar) => calendar.resolve(name).per_day(),
            ExpressionKind::Every(interval) => (DAY / interval.get()).max(1),
            ExpressionKind::At(_) | ExpressionKind::After(_) => 1,
            ExpressionKind::Manually => 0,
        }
    }
}

impl Calendar {
    fn count(&self, after: i64, until: i64, zone: &Zone) -> u64 {
        let mut count = 0;
        // The latest local time that the clock has shown so far; see `next_fixed`.
        let mut shown = i64::MIN;
        let mut at = if self.wild_hours { after + 1 } else { after - SHIFT_MAX };
        while at <= until {
            let span = zone.span_at(at);
            if at <= after {
                shown = shown.max(after.min(span.end - 1) + span.offset);
            }
            let from = at.max(after + 1);
            let to = span.end.min(until + 1);
            if from < to {
                let from = from + span.offset;
                let to = to + span.offset;
                if self.wild_hours {
                    count += self.count_local(from, to);
                } else {
                    // All times that the clock has skipped are due at the first instant after the
                    // gap, together with the time that it then shows.
                    let are_due = self.count_local(shown + 1, from + 1) > 0;
                    count += u64::from(are_due) + self.count_local(from.max(shown) + 1, to);
                    shown = shown.max(to - 1);
                }
            }
            at = span.end;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    #[test]
    fn a_day_has_as_many_due_times_as_the_fields_allow() {
        for (text, count) in [
            ("* * * * *", 1_440),
            ("*/30 * * * * *", 2_880),
            ("0 * * * *", 24),
            ("*/15 9-17 * * 1-5", 36),
            ("~ */2 * * *", 12),
            ("~/20 3 29 2 *", 3),
            ("@every 50m", 28),
            ("@every 1h", 24),
            ("@every 48h", 1),
            ("@at 2030-01-01T00:00:00Z", 1),
            ("@manually", 0),
        ] {
            assert_eq!(parse(text).unwrap().schedule.count_per_day("job"), count, "{text}");
        }
    }
}
