//! Computes the next due time, including the effect of clock changes.
//!
//! If the hour field begins with `*` or `?`, the schedule follows elapsed time: it is due at each
//! instant whose local time matches. Any other schedule is due, for each matching local time, at
//! the *first instant at which the local clock shows that time or a later one*. This implements the
//! rules of cron(8) for clock changes of any size, except that the minute field does not count, as
//! it does in Debian's cron. A skipped time is due at the first instant after the gap, and a
//! repeated time only at its first occurrence. Several times that become due at the same instant
//! cause one fire.

use super::calendar::{Calendar, Field};
use super::civil::{FIRST, LAST};
use super::zone::{OFFSET_MAX, Zone};
use super::{ExpressionKind, JobTraits, Schedule};
use bellwether_base::time::Second;
use std::num::NonZeroU64;

/// Longest search, in seconds: 400 years, after which the calendar repeats.
const HORIZON: i64 = 146_097 * 86_400;

/// If two instants are further apart than this, in seconds, their local times have the same order.
pub(super) const SHIFT_MAX: i64 = 2 * OFFSET_MAX;

/// The cost of a search that visits every clock change up to [`HORIZON`], in usual searches.
const FULL_SEARCH_COST: usize = 1_000;

impl Schedule {
    /// How many times as long as usual [`Schedule::next_after`] may take.
    pub fn search_cost(&self) -> usize {
        let ExpressionKind::Calendar(calendar) = &self.0 else { return 1 };
        // A yearly clock change skips parts of at most three hours, in one of two months.
        let values = |field| calendar.plain(field).count_ones();
        let may_be_skipped = values(Field::Hour) <= 3 && values(Field::Month) <= 2;
        if calendar.wild_hours && may_be_skipped { FULL_SEARCH_COST } else { 1 }
    }

    /// The first due time after `after`; `None` if there is none in the next 400 years or before
    /// the end of the year 9999. A call takes about a microsecond, and a little longer if the
    /// search crosses years. The slowest case takes a millisecond: an hour field that begins with
    /// `*` and matches only times that the clock skips every year.
    pub fn next_after(&self, after: Second, traits: &JobTraits<'_>) -> Option<Second> {
        let after = after.clamp(FIRST.plus(-1), LAST);
        let next = match &self.0 {
            ExpressionKind::Calendar(calendar) if calendar.spreads().is_empty() => {
                calendar.next_after(after.0, traits.zone)?
            }
            ExpressionKind::Calendar(calendar) => {
                calendar.resolve(traits.name).next_after(after.0, traits.zone)?
            }
            ExpressionKind::Every(interval) => next_multiple(after, *interval, traits.anchor)?,
            ExpressionKind::At(at) => at.0,
            ExpressionKind::After(once) => once.due(traits.anchor)?.0,
            ExpressionKind::Manually => return None,
        };
        (next > after.0 && next <= LAST.0).then_some(Second(next))
    }
}

/// The first of the times `anchor + interval`, `anchor + 2 * interval` … that is later than
/// `after`.
fn next_multiple(after: Second, interval: NonZeroU64, anchor: Second) -> Option<i64> {
    let interval = i64::try_from(interval.get()).ok()?;
    let anchor = anchor.clamp(FIRST, LAST);
    let passed = (after - anchor).max(0) / interval;
    interval.checked_mul(passed.checked_add(1)?)?.checked_add(anchor.0)
}

impl Calendar {
    fn next_after(&self, after: i64, zone: &Zone) -> Option<i64> {
        if self.wild_hours { self.next_wild(after, zone) } else { self.next_fixed(after, zone) }
    }

    /// The first instant after `after` whose local time matches.
    fn next_wild(&self, after: i64, zone: &Zone) -> Option<i64> {
        let mut at = after + 1;
        while at <= after.saturating_add(HORIZON) {
            let span = zone.span_at(at);
            let local = self.first_local(at + span.offset)?;
            if local - span.offset < span.end {
                return Some(local - span.offset);
            }
            // No local time from this span up to `local` matches. If the span is long, the local
            // clock never returns to a time before it, so the search can skip all spans up to
            // `local`.
            let skip = if span.end - at >= SHIFT_MAX { local - OFFSET_MAX } else { span.end };
            at = span.end.max(skip);
        }
        None
    }

    /// The first instant after `after` at which the local clock reaches or passes a matching time
    /// for the first time.
    fn next_fixed(&self, after: i64, zone: &Zone) -> Option<i64> {
        // The latest local time that the clock has shown up to `after`. All matching times up to it
        // have already been due.
        let mut at = after - SHIFT_MAX;
        let mut span = zone.span_at(at);
        let mut shown = i64::MIN;
        loop {
            shown = shown.max(after.min(span.end - 1) + span.offset);
            if span.end > after {
                break;
            }
            at = span.end;
            span = zone.span_at(at);
        }
        let wanted = self.first_local(shown + 1)?;
        at = after + 1;
        loop {
            let reached = at.max(wanted - span.offset);
            if reached < span.end {
                return Some(reached);
            }
            // The local clock can't reach `wanted` before this instant, so the search skips the
            // spans in between.
            at = span.end.max(wanted - OFFSET_MAX);
            span = zone.span_at(at);
        }
    }
}
