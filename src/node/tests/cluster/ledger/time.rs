//! Times that are known only within bounds.
//!
//! All times are in milliseconds since the simulation began, on a clock that is always right.

use serde::{Deserialize, Serialize};

/// A time later than all others, to which durations can still be added.
pub(super) const FOREVER: i64 = i64::MAX / 4;

/// A period with both its ends, or a moment that lies somewhere in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Span {
    pub(super) from: i64,
    pub(super) until: i64,
}

/// Periods in which something was so, in order and apart from each other.
#[derive(Clone, Default, Debug)]
pub(super) struct Periods(Vec<Span>);

/// A value, and when it has changed.
#[derive(Clone, Debug)]
pub(super) struct Track<T> {
    changes: Vec<(Span, T)>,
}

pub(super) fn span(from: i64, until: i64) -> Span {
    Span { from, until }
}

pub(super) fn moment(at: i64) -> Span {
    span(at, at)
}

impl Span {
    pub(super) fn meets(self, other: Self) -> bool {
        self.from.max(other.from) <= self.until.min(other.until)
    }

    pub(super) fn covers(self, other: Self) -> bool {
        self.from <= other.from && other.until <= self.until
    }

    pub(super) fn widened(self, by: i64) -> Self {
        span(self.from - by, self.until + by)
    }
}

impl std::fmt::Debug for Span {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}..{}", self.from, self.until)
    }
}

impl Periods {
    /// Adds a period that does not begin before the last one.
    pub(super) fn add(&mut self, new: Span) {
        match self.0.last_mut() {
            Some(last) if last.until >= new.from => last.until = last.until.max(new.until),
            Some(_) | None => self.0.push(new),
        }
    }

    /// Adds the end of `step`, and all of it if a period has lasted until then.
    pub(super) fn extend_to(&mut self, step: Span) {
        self.add(if self.meets(step) { step } else { moment(step.until) });
    }

    pub(super) fn meets(&self, when: Span) -> bool {
        self.0.iter().any(|period| period.meets(when))
    }

    /// The period that includes all of `when`.
    pub(super) fn around(&self, when: Span) -> Option<Span> {
        self.0.iter().copied().find(|period| period.covers(when))
    }

    /// The first time from `at` on that is in no period.
    pub(super) fn free_from(&self, at: i64) -> i64 {
        self.around(moment(at)).map_or(at, |period| period.until + 1)
    }
}

impl<T> Track<T> {
    pub(super) fn new(first: T) -> Self {
        Self { changes: vec![(moment(-FOREVER), first)] }
    }

    /// Adds a change. It cancels those that were planned for a later time.
    pub(super) fn set(&mut self, when: Span, value: T) {
        self.changes.retain(|(planned, _)| planned.from <= when.until);
        self.changes.push((when, value));
    }

    /// The values that it may have at some time in `when`.
    pub(super) fn during(&self, when: Span) -> impl Iterator<Item = &T> {
        let ends = self.changes.iter().skip(1).map(|(change, _)| change.until).chain([FOREVER]);
        let periods = self.changes.iter().zip(ends);
        let met = periods.filter(move |((change, _), end)| span(change.from, *end).meets(when));
        met.map(|((_, value), _)| value)
    }

    pub(super) fn may(&self, when: Span, is_so: impl Fn(&T) -> bool) -> bool {
        self.during(when).any(is_so)
    }

    pub(super) fn always(&self, when: Span, is_so: impl Fn(&T) -> bool) -> bool {
        self.during(when).all(is_so)
    }
}

impl Track<bool> {
    pub(super) fn may_be_on(&self, when: Span) -> bool {
        self.may(when, |is_on| *is_on)
    }

    pub(super) fn is_on(&self, when: Span) -> bool {
        self.always(when, |is_on| *is_on)
    }

    /// Whether it is certainly on at some time in `when`.
    pub(super) fn is_ever_on(&self, when: Span) -> bool {
        let changes = self.changes.iter().map(|(change, _)| change.until + 1);
        changes.chain([when.from]).any(|at| when.covers(moment(at)) && self.is_on(moment(at)))
    }

    /// The earliest time after `at` at which it may change.
    pub(super) fn next_change(&self, at: i64) -> i64 {
        self.changes.iter().map(|(change, _)| change.from).find(|it| *it > at).unwrap_or(FOREVER)
    }

    /// The first time from `at` on at which it is certainly off.
    pub(super) fn off_from(&self, at: i64) -> i64 {
        self.off_after(moment(at))
    }

    /// The first time in or after `when` from which it is certainly off for the rest of `when`.
    pub(super) fn off_after(&self, when: Span) -> i64 {
        let changes = self.changes.iter().map(|(change, _)| change.until + 1);
        let mut times = [when.from].into_iter().chain(changes.filter(|time| *time > when.from));
        times.find(|&time| !self.may_be_on(span(time, time.max(when.until)))).unwrap_or(FOREVER)
    }
}
