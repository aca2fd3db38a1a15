//! Finds the first local time that matches a calendar. It computes the next matching month, day and
//! time directly, without trying each one.

use super::calendar::{Calendar, Field};
use super::civil::date_time;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;

/// The number of years after which dates and days of week repeat exactly.
const CYCLE_YEARS: i16 = 400;

/// The bits of one day of week in a month, starting at bit 0.
const WEEKLY: u32 = 1 | 1 << 7 | 1 << 14 | 1 << 21 | 1 << 28;

impl Calendar {
    /// The first matching local second at or after `local`; `None` if there is none in 400 years.
    /// The calendar must not have spreads, see [`Calendar::resolve`].
    pub(super) fn first_local(&self, local: i64) -> Option<i64> {
        let from = date_time(local);
        let time = TimeOfDay {
            hour: from.hour().unsigned_abs(),
            minute: from.minute().unsigned_abs(),
            second: from.second().unsigned_abs(),
        };
        let mut date = self.first_day(from.date())?;
        let mut first = TimeOfDay { hour: 0, minute: 0, second: 0 };
        if date == from.date() {
            first = time;
        }
        let clock = match self.first_clock(first) {
            Some(clock) => clock,
            None => {
                date = self.first_day(date.tomorrow().ok()?)?;
                self.first_clock(TimeOfDay { hour: 0, minute: 0, second: 0 })?
            }
        };
        let midnight = Offset::UTC.to_timestamp(date.at(0, 0, 0, 0)).ok()?;
        Some(midnight.as_second() + clock.seconds())
    }

    /// The number of matching local seconds from `from` on and before `to`. The calendar must not
    /// have spreads.
    pub(super) fn count_local(&self, from: i64, to: i64) -> u64 {
        if from >= to {
            return 0;
        }
        let from = date_time(from);
        let to = date_time(to);
        // The matching seconds before this time on the same day.
        let earlier = |at: DateTime| {
            let is_due = self.days_from(at.date(), at.date().tomorrow().unwrap_or(at.date())) > 0;
            if is_due { self.count_clock(at) } else { 0 }
        };
        self.days_from(from.date(), to.date()) * self.per_day() + earlier(to) - earlier(from)
    }

    /// The number of matching times on a matching day. The calendar must not have spreads.
    pub(super) fn per_day(&self) -> u64 {
        let fields = [Field::Hour, Field::Minute, Field::Second];
        fields.map(|field| u64::from(self.plain(field).count_ones())).iter().product()
    }

    /// The number of matching days from `from` on and before `to`.
    fn days_from(&self, from: Date, to: Date) -> u64 {
        let mut month = from.first_of_month();
        let mut days = 0;
        while month < to {
            if self.plain(Field::Month) & (1 << month.month()) != 0 {
                let weekday = month.weekday().to_sunday_zero_offset().unsigned_abs();
                let mut matching = self.month_days(weekday, month.days_in_month().unsigned_abs());
                if month == from.first_of_month() {
                    matching &= !0 << from.day();
                }
                if month == to.first_of_month() {
                    matching &= !(!0 << to.day());
                }
                days += u64::from(matching.count_ones());
            }
            let Ok(next) = month.last_of_month().tomorrow() else { break };
            month = next;
        }
        days
    }

    /// The number of matching times of day before that of `at`.
    fn count_clock(&self, at: DateTime) -> u64 {
        let split = |field: Field, value: i8| {
            let bits = self.plain(field);
            let is_set = bits >> value & 1;
            (u64::from((bits & !(!0 << value)).count_ones()), is_set)
        };
        let minutes = u64::from(self.plain(Field::Minute).count_ones());
        let seconds = u64::from(self.plain(Field::Second).count_ones());
        let (hours_before, in_hour) = split(Field::Hour, at.hour());
        let (minutes_before, in_minute) = split(Field::Minute, at.minute());
        let (seconds_before, _) = split(Field::Second, at.second());
        let in_minute = in_minute * seconds_before;
        hours_before * minutes * seconds + in_hour * (minutes_before * seconds + in_minute)
    }

    /// The first matching time of day at or after `from`.
    fn first_clock(&self, from: TimeOfDay) -> Option<TimeOfDay> {
        let hours = self.plain(Field::Hour);
        let minutes = self.plain(Field::Minute);
        let seconds = self.plain(Field::Second);
        let TimeOfDay { mut hour, mut minute, mut second } = from;
        if hours & (1 << hour) == 0 {
            hour = next_bit(hours, hour)?;
            minute = 0;
            second = 0;
        }
        // The loop runs at most three times: for a later second, a later minute and a later hour.
        loop {
            if let Some(found) = next_bit(minutes, minute) {
                if found > minute {
                    second = 0;
                }
                minute = found;
                if let Some(second) = next_bit(seconds, second) {
                    return Some(TimeOfDay { hour, minute, second });
                }
                minute += 1;
                second = 0;
            } else {
                hour = next_bit(hours, hour + 1)?;
                minute = 0;
                second = 0;
            }
        }
    }

    /// The first matching day at or after `from`.
    fn first_day(&self, from: Date) -> Option<Date> {
        let months = self.plain(Field::Month);
        let mut earliest = (from.month().unsigned_abs(), from.day().unsigned_abs());
        for year in from.year()..=from.year().saturating_add(CYCLE_YEARS) {
            // Searching a year is cheaper than proving that no year matches, so the proof comes
            // later.
            if year == from.year().saturating_add(2) && self.is_impossible() {
                return None;
            }
            let mut month = next_bit(months, earliest.0);
            while let Some(number) = month {
                let first = Date::new(year, number as i8, 1).ok()?;
                let weekday = first.weekday().to_sunday_zero_offset().unsigned_abs();
                let mut days = self.month_days(weekday, first.days_in_month().unsigned_abs());
                if number == earliest.0 {
                    days &= !0 << earliest.1;
                }
                if days != 0 {
                    return Date::new(year, number as i8, days.trailing_zeros() as i8).ok();
                }
                month = next_bit(months, number + 1);
            }
            earliest = (1, 1);
        }
        None
    }

    /// Whether no month of any year has a matching day. Each month can begin on each day of week,
    /// and February can have 29 days.
    fn is_impossible(&self) -> bool {
        let months = self.plain(Field::Month);
        let lengths =
            [(28, 1 << 2), (29, 1 << 2), (30, 0b1010_0101_0000), (31, 0b1_0101_1010_1010)];
        lengths.iter().filter(|&&(_, with_length)| months & with_length != 0).all(|&(length, _)| {
            (0..7).all(|first_weekday| self.month_days(first_weekday, length) == 0)
        })
    }

    /// The matching days (bit d for day d) of a month with `length` days. `first` is the day of
    /// week of the first day, 0 for Sunday.
    fn month_days(&self, first: u8, length: u8) -> u32 {
        let all = (!0_u32 >> (31 - length)) & !1;
        let by_date = self.plain(Field::DayOfMonth) as u32 | self.special_dates(first, length);
        let by_weekday = self.weekdays(first, length);
        let matching = if self.either { by_date | by_weekday } else { by_date & by_weekday };
        matching & all
    }

    /// The days that match `L` and `W` items.
    fn special_dates(&self, first: u8, length: u8) -> u32 {
        let weekday = |day: u8| (first + day - 1) % 7;
        let mut days = 0;
        for before in ones(self.last).take_while(|&before| before < length) {
            days |= 1 << (length - before);
        }
        if self.last_weekday {
            days |= 1
                << match weekday(length) {
                    0 => length - 2,
                    6 => length - 1,
                    _ => length,
                };
        }
        for day in ones(self.nearest).take_while(|&day| day <= length) {
            days |= 1
                << match weekday(day) {
                    0 if day == length => day - 2,
                    0 => day + 1,
                    6 if day == 1 => 3,
                    6 => day - 1,
                    _ => day,
                };
        }
        days
    }

    /// The days that match the day-of-week field.
    fn weekdays(&self, first: u8, length: u8) -> u32 {
        if self.is_full(Field::DayOfWeek) {
            return !0;
        }
        let earliest = |weekday: u8| 1 + (weekday + 7 - first) % 7;
        let mut days = 0;
        for weekday in ones(self.plain(Field::DayOfWeek) as u32) {
            days |= WEEKLY << earliest(weekday);
        }
        for weekday in ones(u32::from(self.last_day_of_week)) {
            let earliest = earliest(weekday);
            days |= 1 << (earliest + (length - earliest) / 7 * 7);
        }
        for (weeks, nth) in (0..).zip(self.nth) {
            for weekday in ones(u32::from(nth)) {
                let day = earliest(weekday) + 7 * weeks;
                days |= u32::from(day <= length) << day.min(31);
            }
        }
        days
    }
}

#[derive(Clone, Copy)]
struct TimeOfDay {
    hour: u8,
    minute: u8,
    second: u8,
}

impl TimeOfDay {
    fn seconds(self) -> i64 {
        i64::from(self.hour) * 3_600 + i64::from(self.minute) * 60 + i64::from(self.second)
    }
}

/// The position of the lowest set bit at or above `from`, which must be below 64.
fn next_bit(bits: u64, from: u8) -> Option<u8> {
    let rest = bits & (!0 << from);
    (rest != 0).then(|| rest.trailing_zeros() as u8)
}

/// The positions of the set bits, lowest first.
fn ones(mut bits: u32) -> impl Iterator<Item = u8> {
    std::iter::from_fn(move || {
        if bits == 0 {
            return None;
        }
        let lowest = bits.trailing_zeros() as u8;
        bits &= bits - 1;
        Some(lowest)
    })
}
