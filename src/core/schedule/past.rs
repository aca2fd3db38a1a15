//! Computes past due times from the schedule. The history stores a range of skipped due times only
//! as its bounds and a count, and has nothing for the period of a backfill.

use std::ops::RangeInclusive;

use bellwether_base::time::Second;
use bellwether_cron::{self as cron, JobTraits, Schedule, Zone, Zones};

use crate::store::{DueTime, InterruptionCause, Job, JobTiming, RecordedSkip, Skip, State};

/// Most due times of one skip that are searched.
const SEARCHED_MAX: usize = 20_000;
/// Most due times that [`PastTimes::last_due_time`] visits. A list calls it for each job.
const LEFT_MAX: usize = 1_000;

/// Finds due times of the past. It needs the state for the pauses, and the time zones.
#[derive(Clone, Copy)]
pub struct PastTimes<'a> {
    /// The state of the jobs.
    pub state: &'a State,
    /// The time zones of this node.
    pub zones: &'a dyn Zones,
}

/// A time in which a job has had one schedule.
struct Period<'a> {
    /// The last second before it.
    after: Second,
    /// Its last second.
    until: Second,
    timing: &'a JobTiming,
    disabled: bool,
}

impl<'a> PastTimes<'a> {
    /// The time of `due`. If `due` is a range of skips, that is its last due time without a rerun.
    pub fn last_due_time(self, job: &'a Job, due: &DueTime<'a>) -> Second {
        match (due.skip, due.range()) {
            (Some(entry), Some(skip)) if job.was_rerun(skip.until) => {
                let left = self.not_rerun(job, entry, &(skip.first..=skip.until));
                left.take(LEFT_MAX).last().unwrap_or(due.at)
            }
            _ => due.at,
        }
    }

    /// The due times of `entry` in `range` for which no rerun was claimed, oldest first.
    pub(super) fn not_rerun(
        self,
        job: &'a Job,
        entry: &'a RecordedSkip,
        range: &RangeInclusive<Second>,
    ) -> impl Iterator<Item = Second> + use<'a> {
        self.skipped(job, &entry.skip, range).filter(move |due| !job.was_rerun_in(entry, *due))
    }

    /// The newest `count` due times of `skip`, oldest first.
    pub(super) fn newest(self, job: &'a Job, skip: &'a Skip, count: usize) -> Vec<Second> {
        // A schedule can only be read forwards, and the range may be too long to read as a whole.
        // So the search covers a growing span at the end of the range.
        let mut span: i64 = 0;
        loop {
            let from = skip.until.plus(-span).max(skip.first);
            let mut times: Vec<Second> = self.skipped(job, skip, &(from..=skip.until)).collect();
            if times.len() >= count || from == skip.first {
                return times.split_off(times.len().saturating_sub(count));
            }
            span = span.saturating_mul(4).max(60);
        }
    }

    /// The due times of `skip` in `range`. Skips in a row share one entry, so the job may have been
    /// changed, disabled or paused between two of them.
    fn skipped(
        self,
        job: &'a Job,
        skip: &'a Skip,
        range: &RangeInclusive<Second>,
    ) -> Box<dyn Iterator<Item = Second> + 'a> {
        if skip.parent.is_some() || skip.first == skip.until {
            let due = if range.contains(&skip.until) { Some(skip.until) } else { None };
            return Box::new(due.into_iter());
        }
        let from = skip.first.max(*range.start());
        let to = skip.until.min(*range.end());
        let pauses = self.pauses_within(skip, from, to);
        let times =
            periods_of(job).filter_map(move |period| self.skipped_in(job, skip, &period, from, to));
        let is_outside_pauses = move |due: &Second| !pauses.iter().any(|pause| pause.contains(due));
        Box::new(times.flatten().take(SEARCHED_MAX).filter(is_outside_pauses))
    }

    /// The due times of `skip` in `period`, between `from` and `to`, regardless of pauses. `None`
    /// if the job had none there, or its schedule can't be read.
    fn skipped_in(
        self,
        job: &'a Job,
        skip: &Skip,
        period: &Period<'_>,
        from: Second,
        to: Second,
    ) -> Option<impl Iterator<Item = Second> + use<'a>> {
        let timing = period.timing;
        let first = from.max(period.after.plus(1)).max(timing.starts.unwrap_or(from));
        let last = to.min(period.until).min(timing.expires.unwrap_or(to));
        if period.disabled || first > last {
            return None;
        }
        let (schedule, zone) = self.schedule(timing)?;
        // Only `@every` depends on the anchor. Its intervals count from the change of the schedule.
        let anchor = if period.after < skip.first {
            skip.first
        } else if *timing == *job.timing {
            job.anchor
        } else {
            period.after
        };
        let next = move |&at: &Second| {
            let traits = JobTraits { zone: &zone, name: &job.name, anchor };
            schedule.next_after(at, &traits).filter(|&due| due <= last)
        };
        let start = if first == skip.first { Some(first) } else { next(&first.plus(-1)) };
        Some(std::iter::successors(start, next))
    }

    /// The pauses inside `skip` that overlap the seconds between `from` and `to`.
    fn pauses_within(self, skip: &Skip, from: Second, to: Second) -> Vec<RangeInclusive<Second>> {
        let mut pauses = Vec::new();
        for interruption in self.state.interruptions() {
            let InterruptionCause::Pause(_) = interruption.cause else { continue };
            let first = interruption.from.second().plus(1);
            let last = interruption.until.second();
            // A pause can contain the first or last due time of the skip only if the clock was set
            // back during the pause. Such a pause is ignored.
            let is_inside = skip.first < first && last < skip.until;
            if is_inside && first <= to && from <= last {
                pauses.push(first..=last);
            }
        }
        pauses
    }

    /// The due times in `range` by the schedule that `job` has now, oldest first, whether or not
    /// the job existed and was enabled.
    pub fn scheduled<'j>(
        self,
        job: &'j Job,
        range: &RangeInclusive<Second>,
    ) -> impl Iterator<Item = Second> + use<'j> {
        let JobTiming { starts, expires, .. } = *job.timing;
        let first = starts.unwrap_or(*range.start()).max(*range.start());
        let last = expires.unwrap_or(*range.end()).min(*range.end());
        let schedule = if job.timing.parent.is_empty() { self.schedule(&job.timing) } else { None };
        let next = move |&at: &Second| {
            let (schedule, zone) = schedule.as_ref()?;
            let traits = JobTraits { zone, name: &job.name, anchor: job.anchor };
            schedule.next_after(at, &traits).filter(|&due| due <= last)
        };
        std::iter::successors(next(&first.plus(-1)), next)
    }

    /// The schedule of a job and its time zone; `None` if one of them can't be read on this node.
    pub fn schedule(self, timing: &JobTiming) -> Option<(Schedule, Zone)> {
        let expression = cron::parse(&timing.schedule).ok()?;
        let zone = self.zones.zone(expression.zone.as_deref().unwrap_or(&timing.timezone))?;
        Some((expression.schedule, zone))
    }
}

/// The periods of the revisions of `job`, oldest first, and then that of its current schedule.
fn periods_of(job: &Job) -> impl Iterator<Item = Period<'_>> {
    let revisions = job.revisions();
    (0..=revisions.len()).map(move |at| {
        let after = if at == 0 { Second(i64::MIN) } else { revisions[at - 1].until.second() };
        match revisions.get(at) {
            Some(former) => Period {
                after,
                until: former.until.second(),
                timing: &former.timing,
                disabled: former.disabled,
            },
            None => Period {
                after,
                until: Second(i64::MAX),
                timing: &job.timing,
                disabled: job.facts.disabled,
            },
        }
    })
}
