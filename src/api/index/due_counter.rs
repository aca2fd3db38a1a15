//! Counts the due times of jobs in periods, in steps, and limits the work of one request.
//!
//! The cost grows with the years that are covered and with the periods that have a due time, for
//! each distinct schedule.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::time::Second;
use bellwether_scheduler::schedule::{Budget, JobTimeline};
use bellwether_scheduler::store::{Job, JobTiming};

use crate::ApiError;
use crate::router::params::UNTIL;

/// Most work of one request, a few seconds, and what it may do in addition for each job that is
/// counted. The unit is a period with a due time, or half a year of a calendar schedule. Unit tests
/// are not optimized, and cross a lower limit.
pub(crate) const WORK_MAX: usize = if cfg!(test) { 100_000 } else { 4_000_000 };
const WORK_PER_JOB: usize = 100;
const HALF_YEAR_SECONDS: i64 = 183 * 86_400;
/// Longest time that is counted at once.
const SLICE_SECONDS: i64 = 200 * HALF_YEAR_SECONDS;
/// Most schedules whose counts are kept for other jobs; each takes at most 16 kB.
const SHARED_MAX: usize = 4_000;

/// The periods that have due times, by their position, each with the number of due times.
pub(crate) type Counts = Rc<[(usize, u64)]>;

/// Counting would exceed [`WORK_MAX`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct TooMuchWork;

impl From<TooMuchWork> for ApiError {
    fn from(_: TooMuchWork) -> Self {
        UNTIL.invalid(
            "is too far ahead to count the due times of so many different schedules; choose an \
             earlier time, longer steps or fewer jobs",
        )
    }
}

/// Counts for one job after the other.
#[derive(Debug, Default)]
pub(crate) struct DueCounter {
    /// Due times after this are counted.
    after: Second,
    /// The last second of each period, in order.
    ends: Vec<Second>,
    /// By timing, and the time after which was counted.
    shared: BTreeMap<(Rc<JobTiming>, Second), Counts>,
    partial: Option<PartialCounts>,
    work_left: usize,
}

/// The counts of one version of a job, from `after` up to `until`.
#[derive(Debug)]
struct PartialCounts {
    job: (JobId, u64),
    after: Second,
    until: Second,
    counts: Vec<(usize, u64)>,
}

impl DueCounter {
    pub(crate) fn new(after: Second, ends: Vec<Second>) -> Self {
        Self { after, ends, work_left: WORK_MAX, ..Self::default() }
    }

    /// Counts `times`, which are the due times of `job`. `None` if the budget is spent first; the
    /// next call for this job then continues.
    pub(crate) fn count(
        &mut self,
        job: &Job,
        times: Option<JobTimeline<'_>>,
        budget: &mut Budget,
    ) -> Result<Option<Counts>, TooMuchWork> {
        budget.spend(1);
        let Some(times) = times else { return Ok(Some(Counts::default())) };
        let version = (job.id, job.version);
        let after = times.skip_to_start(self.after);
        if let Some(counts) = self.shared.get(&(Rc::clone(&job.timing), after)) {
            budget.scan_entries(counts.len());
            return Ok(Some(Rc::clone(counts)));
        }
        let begun = self.partial.take().filter(|partial| partial.job == version);
        let mut partial = begun.unwrap_or(PartialCounts {
            job: version,
            after,
            until: after,
            counts: Vec::new(),
        });
        loop {
            if budget.is_spent() {
                self.partial = Some(partial);
                return Ok(None);
            }
            budget.spend(times.search_cost());
            let Some(due) = times.next_after(partial.until) else { break };
            let period = self.ends.partition_point(|end| *end < due);
            let Some(&end) = self.ends.get(period) else { break };
            let (until, half_years) = if times.is_calendar() {
                let until = end.min(due.plus(SLICE_SECONDS));
                (until, (until - due) / HALF_YEAR_SECONDS)
            } else {
                (end, 0)
            };
            let work = 1 + half_years.unsigned_abs() as usize;
            self.work_left = self.work_left.checked_sub(work).ok_or(TooMuchWork)?;
            budget.spend(work);
            let earlier = partial.counts.pop_if(|last| last.0 == period).map_or(0, |last| last.1);
            partial.counts.push((period, earlier + 1 + times.count(due, until)));
            partial.until = until;
        }
        self.work_left += WORK_PER_JOB;
        let counts = Counts::from(partial.counts);
        if self.shared.len() < SHARED_MAX && times.is_shared() {
            self.shared.insert((Rc::clone(&job.timing), partial.after), Rc::clone(&counts));
        }
        Ok(Some(counts))
    }
}

/// Adds `counts` to the sums of their periods.
pub(crate) fn add(sums: &mut [u64], counts: &Counts) {
    for &(period, count) in counts.iter() {
        sums[period] = sums[period].saturating_add(count);
    }
}
