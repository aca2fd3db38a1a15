//! When cronie runs a line at a time that nobody else knows.
//!
//! It draws the value of each `~` whenever it loads a crontab, and the share of `RANDOM_DELAY` when
//! it starts. Between the first and the last time that it may have drawn for one due time, it is
//! unknown whether that has run.

use std::ops::Range;

use bellwether_base::time::Second;
use bellwether_cron::{self as cron, JobTraits, Zone};

const MINUTE: i64 = 60;
const HOUR: i64 = 3_600;
const DAY: i64 = 86_400;
/// cronie ignores a larger `RANDOM_DELAY`, in minutes.
const DELAY_MAX_MINUTES: u16 = 1_440;
/// How far ranges that follow each other are joined, in seconds.
const HORIZON: i64 = 2 * DAY;

/// A line that cronie runs at random times.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RandomTimes {
    /// The number of the line, from 1.
    pub line: usize,
    /// Its `CRON_TZ`.
    pub zone: Option<String>,
    /// Its schedule in the grammar of jobs.
    schedule: String,
    delay_minutes: u16,
}

impl RandomTimes {
    /// `None` if neither `schedule` nor the value `delay` of `RANDOM_DELAY` is random.
    pub(super) fn new(
        line: usize,
        schedule: &str,
        delay: Option<&str>,
        zone: Option<&str>,
    ) -> Option<Self> {
        // cronie reads it with strtol(3).
        let delay = delay.unwrap_or_default().trim_start().trim_start_matches('+');
        let digits = delay.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        let delay_minutes = digits.parse().ok().filter(|it| *it <= DELAY_MAX_MINUTES).unwrap_or(0);
        let schedule = schedule.to_owned();
        let zone = zone.map(str::to_owned);
        let times = Self { line, zone, schedule, delay_minutes };
        (times.is_drawn_at_load() || delay_minutes > 0).then_some(times)
    }

    /// Whether any change of its crontab gives the line other times.
    pub fn is_drawn_at_load(&self) -> bool {
        self.schedule.contains('~')
    }

    /// The first range of times that ends after `now`, in which it is unknown whether a due time
    /// has run. Ranges with a gap of less than `gap_s` seconds count as one. It ends at the largest
    /// second if no longer gap is found.
    pub fn unknown(&self, zone: &Zone, now: Second, gap_s: i64) -> Option<Range<Second>> {
        let fields: Vec<&str> = self.schedule.split(' ').collect();
        // The times that can be drawn for one due time are between two due times of `period`.
        let (period, length) = match fields.iter().rposition(|field| field.contains('~')) {
            None => ("* * * * *", MINUTE),
            Some(0) => ("0 * * * *", HOUR),
            Some(1) => ("0 0 * * *", DAY),
            Some(_) => return Some(now..Second(i64::MAX)),
        };
        let possible = cron::parse(&widened(&fields));
        let period = cron::parse(period);
        let (Ok(possible), Ok(period)) = (possible, period) else {
            if fields.len() > 1 {
                return Some(now..Second(i64::MAX));
            }
            return None;
        };
        let possible = possible.schedule;
        let period = period.schedule;
        let traits = JobTraits { zone, name: "", anchor: now };
        let delay = i64::from(self.delay_minutes) * MINUTE;
        let next = |after| possible.next_after(after, &traits);
        // The clocks may have changed.
        let mut at = now.plus(-delay - length - 2 * HOUR);
        let mut found = None::<Range<Second>>;
        while let Some(first) = next(at) {
            let end = period.next_after(first, &traits)?;
            at =
                std::iter::successors(Some(first), |at| next(*at).filter(|it| *it < end)).last()?;
            found = match found {
                _ if at.plus(delay) <= now => None,
                Some(range) if first - range.end >= gap_s => return Some(range),
                Some(range) if at - now > HORIZON => return Some(range.start..Second(i64::MAX)),
                found => Some(found.map_or(first, |range| range.start)..at.plus(delay)),
            };
        }
        found
    }
}

/// The schedule with all values that can be drawn for the minute and the hour.
fn widened(fields: &[&str]) -> String {
    let mut widened = Vec::new();
    for (at, field) in fields.iter().enumerate() {
        let highest = if at == 0 { "59" } else { "23" };
        let items: Vec<String> = field.split(',').map(|item| widened_item(item, highest)).collect();
        widened.push(items.join(","));
    }
    widened.join(" ")
}

fn widened_item(item: &str, highest: &str) -> String {
    let Some((first, last)) = item.split_once('~') else { return item.to_owned() };
    let first = if first.is_empty() { "0" } else { first };
    let last = if last.is_empty() { highest } else { last };
    format!("{first}-{last}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_reaches_from_the_first_to_the_last_time_that_may_be_drawn() {
        let minutes = |hour: i64, minute: i64| Second(10 * DAY + hour * HOUR + minute * MINUTE);
        let never = Second(i64::MAX);
        let noon = minutes(12, 0);
        for (schedule, delay, wanted) in [
            ("5~30 3 * * *", "", Some(minutes(27, 5)..minutes(27, 30))),
            ("0~30 12 * * *", "", Some(noon..minutes(12, 30))),
            ("~ 11 * * *", "", Some(minutes(35, 0)..minutes(35, 59))),
            ("0,30 10~14 * * *", "", Some(minutes(10, 0)..minutes(14, 30))),
            ("50 11 * * *", "20 minutes", Some(minutes(11, 50)..minutes(12, 10))),
            ("40~50 11 * * *", "20", Some(minutes(11, 40)..minutes(12, 10))),
            ("@daily", "1000", Some(minutes(0, 0)..minutes(16, 40))),
            ("*/5 11,12 * * *", "4", Some(noon..minutes(12, 59))),
            ("0~59 * * * *", "", Some(noon..never)),
            ("0 0 * * 0~6", "", Some(noon.plus(15)..never)),
            ("0~5 0 31 2 *", "", None),
            ("@reboot", "5", None),
            ("* * * * *", "0", None),
            ("* * * * *", "1441", None),
        ] {
            let times = RandomTimes::new(1, schedule, Some(delay), None);
            let found = times.and_then(|times| times.unknown(&Zone::utc(), noon.plus(15), 120));
            assert_eq!(found, wanted, "{schedule}, {delay}");
        }
    }
}
