//! Computes the past due times of a job from its schedule, because the history does not list them
//! all. The API calls this module to explain or rerun due times, and the leader to catch them up.
//!
//! Suppose `backup` is due every hour, and the cluster is down from 17:50 to 20:40. The leader then
//! writes a *skip*, the record for due times that get no run. One [`Skip`] stands for all three due
//! times, but stores only `first` = 18:00, `until` = 20:00 and `count` = 3. When a user wants to
//! rerun what was missed, [`PastTimes`] follows the schedule from `first` to `until`, and finds
//! 18:00, 19:00 and 20:00. Once 19:00 has a rerun, only 18:00 and 20:00 are left of the skip.
//!
//! The current schedule is not always enough, because the history merges consecutive skips. If
//! `backup` misses 13:00, the cluster is paused from 13:30 to 14:30, and `backup` then misses
//! 15:00, the merged skip reaches from 13:00 to 15:00. But 14:00 was not missed, so the search
//! leaves out pauses. It also leaves out the times when the job was disabled, and uses the schedule
//! that the job had at each time.
//!
//! A *backfill* runs a job for past times of which the history may have nothing, such as the week
//! before the job was created. [`PastTimes::scheduled`] computes these due times from the current
//! schedule alone.

use std::ops::RangeInclusive;

use bellwether_base::time::Second;
use bellwether_cron::{self as cron, JobTraits, Schedule, Zone, Zones};

use crate::store::{DueTime, InterruptionCause, Job, JobTiming, RecordedSkip, Skip, State};

/// One search of a skip visits at most this many due times.
const SEARCHED_MAX: usize = 20_000;
/// [`PastTimes::last_due_time`] visits at most this many due times. The limit is low because a list
/// of jobs calls that function for each job.
const LEFT_MAX: usize = 1_000;

/// Finds the past due times of jobs.
#[derive(Clone, Copy)]
pub struct PastTimes<'a> {
    /// The state of the cluster, which says when the cluster was paused.
    pub state: &'a State,
    /// The time zones of this node.
    pub zones: &'a dyn Zones,
}

/// A span of time in which a job had one schedule, and was either enabled or disabled throughout.
struct SchedulePeriod<'a> {
    /// The last second before the period.
    after: Second,
    /// The last second of the period.
    until: Second,
    timing: &'a JobTiming,
    disabled: bool,
}

impl<'a> PastTimes<'a> {
    /// Returns the time of `due`. If `due` stands for all due times of a skip, this is the last of
    /// them that has no rerun.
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
        // A schedule can only be read forwards, and the skip may have too many due times to read
        // them all. So the search begins near the end of the skip, and begins earlier each time it
        // finds too few.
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

    /// Lists the due times that `skip` stands for, oldest first, but only those that lie in
    /// `range`.
    ///
    /// The history merges consecutive skips into one. So the job may have been changed or disabled,
    /// or the cluster paused, between `skip.first` and `skip.until`.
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

    /// Lists the due times of `skip` that lie both in `period` and between `from` and `to`,
    /// including those in pauses. Returns `None` if the job was not active at that time, or if its
    /// schedule can't be read.
    fn skipped_in(
        self,
        job: &'a Job,
        skip: &Skip,
        period: &SchedulePeriod<'_>,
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
        // The anchor is the time from which `@every` counts its intervals; other schedules ignore
        // it. The intervals count from the change of the schedule. If that change was before the
        // skip, the first due time of the skip gives the same intervals.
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

    /// Returns the pauses of the cluster that lie between the first and the last due time of
    /// `skip`, and overlap the time between `from` and `to`.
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

    /// Lists the due times that the current schedule of `job` has in `range`, oldest first. It does
    /// not matter whether the job existed or was enabled at those times.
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

/// Divides the life of `job` into periods, oldest first. Each revision, which is a former schedule
/// of the job, has one period, and the current schedule has the last.
fn periods_of(job: &Job) -> impl Iterator<Item = SchedulePeriod<'_>> {
    let revisions = job.revisions();
    (0..=revisions.len()).map(move |at| {
        let after = if at == 0 { Second(i64::MIN) } else { revisions[at - 1].until.second() };
        match revisions.get(at) {
            Some(former) => SchedulePeriod {
                after,
                until: former.until.second(),
                timing: &former.timing,
                disabled: former.disabled,
            },
            None => SchedulePeriod {
                after,
                until: Second(i64::MAX),
                timing: &job.timing,
                disabled: job.facts.disabled,
            },
        }
    })
}
