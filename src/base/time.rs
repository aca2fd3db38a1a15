//! Points in time, as plain numbers.
//!
//! Nothing here reads a clock: the event loops do, through `sys::clock`, and pass a [`Now`] to
//! every state machine. Only `cron` knows time zones.

use std::ops::{Add, Sub};
use std::time::Duration;

use crate::codec::{Printed, fields, newtype};

/// Milliseconds in a second, for the conversions between [`Wall`] and [`Second`].
pub const MS_PER_SECOND: i64 = 1_000;

/// A moment of the computer's monotonic clock (`CLOCK_BOOTTIME`, which counts suspend), in
/// nanoseconds since an arbitrary start. Comparable on one computer only.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Mono(pub u64);

newtype!(Mono);

impl Mono {
    /// The time from `earlier` to `self`; zero when `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Mono {
    type Output = Self;

    /// Saturates: a deadline beyond 584 years is never reached anyway.
    fn add(self, wait: Duration) -> Self {
        let nanos = u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(nanos))
    }
}

/// A moment of the wall clock, in milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Wall(pub i64);

newtype!(Wall, |wall: &Wall| Printed::Time(wall.0));

impl Wall {
    /// The time in UTC, as in `2026-01-02T03:04:05.006Z`, limited to the years 1970 to 9999. It is
    /// for the launcher, which must not contain a library of dates; others have `cron::civil`.
    pub fn rfc3339(self) -> String {
        const LAST_SECOND_OF_9999: i64 = 253_402_300_799;
        const DAYS_PER_ERA: i64 = 146_097;
        let seconds = self.second().0.clamp(0, LAST_SECOND_OF_9999);
        // This is Howard Hinnant's `civil_from_days`. An era has 400 years. Years begin in March
        // here, so that a leap day is the last day of its year.
        let days_since_year_0 = seconds / 86_400 + 719_468;
        let era = days_since_year_0 / DAYS_PER_ERA;
        let day_of_era = days_since_year_0 % DAYS_PER_ERA;
        let leap_days = day_of_era / 1_460 - day_of_era / 36_524 + day_of_era / 146_096;
        let year_of_era = (day_of_era - leap_days) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let months_since_march = (5 * day_of_year + 2) / 153;
        let month = (months_since_march + 2) % 12 + 1;
        let year = era * 400 + year_of_era + i64::from(month <= 2);
        let day = day_of_year - (153 * months_since_march + 2) / 5 + 1;
        let hour = seconds / 3_600 % 24;
        let minute = seconds / 60 % 60;
        let second = seconds % 60;
        let ms = self.0.rem_euclid(MS_PER_SECOND);
        let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}Z")
    }

    /// The whole second that this moment lies in.
    pub fn second(self) -> Second {
        Second(self.0.div_euclid(MS_PER_SECOND))
    }

    /// The first whole second that is not before this time.
    pub fn second_rounded_up(self) -> Second {
        Self(self.0.saturating_add(MS_PER_SECOND - 1)).second()
    }

    /// Milliseconds from `earlier` to `self`; negative when `earlier` is later.
    pub fn ms_since(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<Duration> for Wall {
    type Output = Self;

    fn add(self, wait: Duration) -> Self {
        Self(self.0.saturating_add(i64::try_from(wait.as_millis()).unwrap_or(i64::MAX)))
    }
}

/// A whole second of wall time since 1970-01-01T00:00:00Z: the unit of
/// schedules and due times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Second(pub i64);

newtype!(Second, |second: &Second| Printed::Time(second.wall().0));

impl Second {
    /// The first moment of this second; saturates at the ends of [`Wall`].
    pub fn wall(self) -> Wall {
        Wall(self.0.saturating_mul(MS_PER_SECOND))
    }

    /// The last millisecond before this second.
    pub fn just_before(self) -> Wall {
        Wall(self.wall().0.saturating_sub(1))
    }

    /// `self` moved by `seconds`, which may be negative; saturates.
    pub fn plus(self, seconds: i64) -> Self {
        Self(self.0.saturating_add(seconds))
    }
}

impl Sub for Second {
    type Output = i64;

    /// Seconds from `earlier` to `self`; saturates.
    fn sub(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Both clocks, read together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// For waits and deadlines inside this process.
    pub mono: Mono,
    /// For due times, and for what people read.
    pub wall: Wall,
}

fields!(Now { mono, wall });

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wall_time_before_1970_lies_in_the_second_below_it() {
        for (ms, second) in [(0, 0), (999, 0), (1_000, 1), (-1, -1), (-1_000, -1), (-1_001, -2)] {
            assert_eq!(Wall(ms).second(), Second(second), "{ms} ms");
        }
    }

    #[test]
    fn sums_saturate_at_the_ends() {
        assert_eq!(Mono(u64::MAX) + Duration::from_secs(1), Mono(u64::MAX));
        assert_eq!(Wall(i64::MAX) + Duration::MAX, Wall(i64::MAX));
        assert_eq!(Second(i64::MAX).wall(), Wall(i64::MAX));
        assert_eq!(Second(i64::MIN).plus(-1), Second(i64::MIN));
        assert_eq!(Second(i64::MIN) - Second(1), i64::MIN);
        assert_eq!(Mono(1).since(Mono(2)), Duration::ZERO);
    }
}
