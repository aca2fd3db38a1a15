//! Dkron's `@after TIME <PERIOD`: once at a time, or at once if the job is stored within a grace
//! period after it.

use bellwether_base::time::Second;

use super::{ExpressionKind, Schedule};

pub(super) const KEYWORD: &str = "@after";

const DAY: f64 = 86_400.0;
/// The units of an ISO 8601 duration before and after its `T`, in seconds as Dkron counts them.
const DATE_UNITS: [(char, f64); 3] = [('Y', 365.0 * DAY), ('M', 30.0 * DAY), ('D', DAY)];
const TIME_UNITS: [(char, f64); 3] = [('H', 3_600.0), ('M', 60.0), ('S', 1.0)];
const GRACE_MAX_SECONDS: f64 = 1_000.0 * 365.0 * DAY;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct After {
    pub(super) at: Second,
    pub(super) grace_seconds: i64,
}

impl After {
    /// The only due time of a job that got this schedule in the second `anchor`.
    pub(super) fn due(self, anchor: Second) -> Option<Second> {
        if anchor > self.end() {
            return None;
        }
        Some(self.at.max(anchor.plus(1)))
    }

    fn end(self) -> Second {
        self.at.plus(self.grace_seconds)
    }
}

impl Schedule {
    /// The end of the grace period, if the schedule is `@after`.
    pub fn grace_end(&self) -> Option<Second> {
        let ExpressionKind::After(after) = self.0 else { return None };
        Some(after.end())
    }
}

/// Whether the text of a valid schedule is `@after`. This is much faster than parsing it.
pub fn is_after(text: &[u8]) -> bool {
    text.windows(KEYWORD.len()).any(|word| word.eq_ignore_ascii_case(KEYWORD.as_bytes()))
}

/// Reads a grace period such as `<PT2H`, rounded up to seconds.
pub(super) fn parse_grace(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let duration = text.strip_prefix("<P")?;
    let (date, time) = duration.split_once('T').unwrap_or((duration, ""));
    let seconds = (sum(date, DATE_UNITS)? + sum(time, TIME_UNITS)?).ceil();
    (1.0..=GRACE_MAX_SECONDS).contains(&seconds).then_some(seconds as i64)
}

fn sum(mut text: &str, units: [(char, f64); 3]) -> Option<f64> {
    let mut seconds = 0.0;
    for (letter, factor) in units {
        let Some((number, rest)) = text.split_once(letter) else { continue };
        if !number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
            return None;
        }
        seconds += number.parse::<f64>().ok()? * factor;
        text = rest;
    }
    text.is_empty().then_some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JobTraits, Zone, parse};

    #[test]
    fn a_grace_period_is_a_duration_of_iso_8601() {
        for (grace, wanted) in [
            ("<PT2H", Some(7_200)),
            ("<pt1m0.5s", Some(61)),
            ("<P1Y1M1DT1M", Some(396 * 86_400 + 60)),
            ("<P1001Y", None),
            ("<P2H", None),
            ("<PT1M1H", None),
            ("<PT0S", None),
            ("<PT1E3S", None),
            ("<PT-1S", None),
            ("<P", None),
            ("PT2H", None),
            ("<PT2H more", None),
            ("", None),
        ] {
            let parsed = parse(&format!("@after 1970-01-01T00:00:00Z {grace}"));
            let schedule = parsed.ok().map(|expression| expression.schedule);
            assert_eq!(
                schedule.as_ref().and_then(Schedule::grace_end),
                wanted.map(Second),
                "{grace}"
            );
            if let Some(schedule) = schedule {
                assert_eq!(parse(&schedule.canonical()).unwrap().schedule, schedule);
            }
        }
    }

    #[test]
    fn a_job_that_is_stored_within_the_grace_period_is_due_once() {
        let schedule = parse("@after 1970-01-01T00:01:40Z <PT1M").unwrap().schedule;
        for (stored, wanted) in [(5, Some(100)), (100, Some(101)), (160, Some(161)), (161, None)] {
            let anchor = Second(stored);
            let traits = JobTraits { zone: &Zone::utc(), name: "a", anchor };
            let due = schedule.next_after(anchor, &traits);
            assert_eq!(due, wanted.map(Second), "{stored}");
            assert_eq!(due.and_then(|due| schedule.next_after(due, &traits)), None);
            assert_eq!(schedule.count(Second(0), Second(999), &traits), u64::from(due.is_some()));
        }
    }
}
