//! The six fields of a schedule as sets of bits. They have a normal form, so that schedules with
//! the same meaning compare equal.

use bellwether_base::rng::stable_hash;
use std::sync::Arc;

/// Latest day of the month that a spread may choose. Every month has this day.
pub(super) const SPREAD_LAST_DAY: u8 = 28;

/// A field of a schedule. The variants have the same order as the fields in the text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Field {
    Second,
    Minute,
    Hour,
    DayOfMonth,
    Month,
    DayOfWeek,
}

impl Field {
    pub(super) const ALL: [Self; 6] =
        [Self::Second, Self::Minute, Self::Hour, Self::DayOfMonth, Self::Month, Self::DayOfWeek];

    /// The name used in messages.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Second => "second",
            Self::Minute => "minute",
            Self::Hour => "hour",
            Self::DayOfMonth => "day-of-month",
            Self::Month => "month",
            Self::DayOfWeek => "day-of-week",
        }
    }

    pub(super) fn min(self) -> u8 {
        match self {
            Self::Second | Self::Minute | Self::Hour | Self::DayOfWeek => 0,
            Self::DayOfMonth | Self::Month => 1,
        }
    }

    /// The largest value. For the day of week this is 6, although 7 is also accepted for Sunday.
    pub(super) fn max(self) -> u8 {
        match self {
            Self::Second | Self::Minute => 59,
            Self::Hour => 23,
            Self::DayOfMonth => 31,
            Self::Month => 12,
            Self::DayOfWeek => 6,
        }
    }

    /// The largest value that `~` without a range may choose.
    pub(super) fn spread_max(self) -> u8 {
        match self {
            Self::DayOfMonth => SPREAD_LAST_DAY,
            Self::Second | Self::Minute | Self::Hour | Self::Month | Self::DayOfWeek => self.max(),
        }
    }

    /// The bits of all values.
    pub(super) fn full(self) -> u64 {
        self.bits(self.min(), self.max(), 1)
    }

    /// The bits of `low`, `low + step` … up to `high`; the day of week 7 is 0. A step of 0 is 1.
    pub(super) fn bits(self, low: u8, high: u8, step: u8) -> u64 {
        if step <= 1 && high <= self.max() {
            return (u64::MAX >> (63 - high)) & (u64::MAX << low.min(63));
        }
        (low..=high).step_by(usize::from(step.max(1))).fold(0, |bits, value| bits | self.bit(value))
    }

    /// The bit of one value; the day of week 7 is 0.
    pub(super) fn bit(self, value: u8) -> u64 {
        match self {
            Self::DayOfWeek => 1 << (value % 7),
            Self::Second | Self::Minute | Self::Hour | Self::DayOfMonth | Self::Month => {
                1 << value.min(63)
            }
        }
    }

    /// The position of the field, from 0. It must never change, because [`SpreadItem::resolve`]
    /// depends on it.
    pub(super) fn index(self) -> usize {
        match self {
            Self::Second => 0,
            Self::Minute => 1,
            Self::Hour => 2,
            Self::DayOfMonth => 3,
            Self::Month => 4,
            Self::DayOfWeek => 5,
        }
    }
}

/// One `~` item. The job's name determines its value, or the first value if the item has a step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct SpreadItem {
    pub(super) field: Field,
    pub(super) low: u8,
    /// At least `low`. For the day of week it may be 7.
    pub(super) high: u8,
    /// 0 if the item chooses one value of `low..=high`. Otherwise the item chooses its first value
    /// from the lowest `step` values, and the other values follow at intervals of `step`.
    pub(super) step: u8,
}

impl SpreadItem {
    /// The bits for the job `name`. The first or only value is `low + h mod count`. This formula
    /// must never change. Here `count` is the step, or `high - low + 1` without a step. `h` is the
    /// [`stable_hash`] of the name's bytes followed by one byte for the field (second 0, minute 1,
    /// hour 2, day of month 3, month 4, day of week 5).
    fn resolve(self, name: &str) -> u64 {
        let mut key = Vec::with_capacity(name.len() + 1);
        key.extend_from_slice(name.as_bytes());
        key.push(self.field.index() as u8);
        let count = if self.step == 0 { self.high - self.low + 1 } else { self.step };
        let offset = stable_hash(&key) % u64::from(count);
        let first = self.low + offset as u8;
        if self.step == 0 {
            self.field.bit(first)
        } else {
            self.field.bits(first, self.high, self.step)
        }
    }

    /// The bits of all values that the item can have for any name.
    fn reach(self) -> u64 {
        self.field.bits(self.low, self.high, 1)
    }
}

/// The fields of a schedule as sets. The parser fills them in and then calls [`Calendar::normal`].
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub(super) struct Calendar {
    /// The plain values of each field, by [`Field::index`].
    plain: [u64; 6],
    /// `L`: bit n stands for the day that is n days before the last day of the month.
    pub(super) last: u32,
    /// `15W`: bit d stands for the weekday (Monday to Friday) nearest to day d.
    pub(super) nearest: u32,
    /// `LW`: the last weekday of the month.
    pub(super) last_weekday: bool,
    /// `5#3`: element n - 1 has the bits of the days of week that match on their nth occurrence in
    /// the month.
    pub(super) nth: [u8; 5],
    /// `5L`: the bits of the days of week that match on their last occurrence in the month.
    pub(super) last_day_of_week: u8,
    /// Whether the hour field begins with `*` or `?`. The schedule then follows elapsed time when
    /// the clock changes.
    pub(super) wild_hours: bool,
    /// Whether a day matches if one of the two day fields matches. Otherwise both must match.
    /// Always false if one of these fields has all its values.
    pub(super) either: bool,
    /// Sorted; `None` if there are no spreads.
    spreads: Option<Arc<[SpreadItem]>>,
}

impl Calendar {
    pub(super) fn plain(&self, field: Field) -> u64 {
        self.plain[field.index()]
    }

    pub(super) fn add(&mut self, field: Field, bits: u64) {
        self.plain[field.index()] |= bits;
    }

    pub(super) fn is_full(&self, field: Field) -> bool {
        self.plain(field) == field.full()
    }

    pub(super) fn spreads(&self) -> &[SpreadItem] {
        self.spreads.as_deref().unwrap_or_default()
    }

    /// Returns the normal form of this calendar with the given spreads. It removes items that have
    /// no effect.
    pub(super) fn normal(mut self, spreads: Vec<SpreadItem>, either: bool) -> Self {
        let mut kept = Vec::new();
        for mut spread in spreads {
            if spread.high == 7 && spread.low == 0 {
                spread.high = 6;
            }
            if spread.step > spread.high - spread.low {
                spread.step = 0;
            }
            if spread.low == spread.high || spread.step == 1 {
                self.add(spread.field, spread.reach());
            } else {
                kept.push(spread);
            }
        }
        let days = [Field::DayOfMonth, Field::DayOfWeek];
        self.add_covered_weekdays();
        let any_full = days.iter().any(|&field| self.is_full(field));
        if either && any_full {
            for field in days {
                self.add(field, field.full());
            }
        }
        self.either = either && !any_full;
        self.drop_covered_days();
        kept.retain(|spread| spread.reach() & !self.plain(spread.field) != 0);
        kept.sort_unstable();
        kept.dedup();
        self.spreads = if kept.is_empty() { None } else { Some(kept.into()) };
        self
    }

    /// This calendar with the values of its spreads for the job `name`.
    pub(super) fn resolve(&self, name: &str) -> Self {
        let mut resolved = Self { spreads: None, ..self.clone() };
        for spread in self.spreads() {
            resolved.add(spread.field, spread.resolve(name));
        }
        resolved
    }

    /// This calendar with each spread replaced by all the values that it can have for any name.
    pub(super) fn widest(&self) -> Self {
        let mut widest = Self { spreads: None, ..self.clone() };
        for spread in self.spreads() {
            widest.add(spread.field, spread.reach());
        }
        widest
    }

    /// If all five occurrences of a day of week are listed, replaces them by the plain day.
    fn add_covered_weekdays(&mut self) {
        let all = self.nth.iter().fold(0x7f, |all, nth| all & nth);
        self.add(Field::DayOfWeek, u64::from(all));
    }

    /// Removes each `L`, `W` and `#` item that has no effect because of the plain days.
    fn drop_covered_days(&mut self) {
        let dom = self.plain(Field::DayOfMonth);
        if self.is_full(Field::DayOfMonth) {
            self.nearest = 0;
            self.last_weekday = false;
        }
        for before in 0..31_u8 {
            let days = Field::DayOfMonth.bits(28_u8.saturating_sub(before).max(1), 31 - before, 1);
            if days & !dom == 0 {
                self.last &= !(1 << before);
            }
        }
        let other = !(self.plain(Field::DayOfWeek) as u8);
        self.last_day_of_week &= other;
        for nth in &mut self.nth {
            *nth &= other;
        }
    }
}
