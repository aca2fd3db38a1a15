//! Whether a job is failing, late or running long. The API, the metrics and the notifications all
//! use this one rule.

use bellwether_base::time::{Second, Wall};

use super::{RecentRuns, RunStarts, Scheduler, earliest_start};
use crate::store::{Job, State};

/// The problems that a job has, or will have if no further record changes the job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct JobHealth {
    /// When its failure streak began.
    pub failing_since: Option<Wall>,
    /// The time from which a success is overdue.
    pub late_from: Option<Second>,
    /// The time from which an open run takes much longer than usual.
    pub long_from: Option<Second>,
    is_disabled: bool,
}

impl JobHealth {
    /// The health of `job`, whose history is `recent`. It takes `after` failures or due times in a
    /// row to make the job failing or late.
    pub fn of(
        state: &State,
        scheduler: &Scheduler,
        job: &Job,
        recent: &RecentRuns,
        starts: RunStarts<'_>,
        after: u32,
    ) -> Self {
        let streak = job.incidents().streak().filter(|streak| streak.count >= after);
        Self {
            failing_since: streak.map(|streak| streak.since),
            late_from: scheduler.overdue_from(state, job, recent, starts, after),
            long_from: recent.long_run(job, starts).map(|(from, _)| from),
            is_disabled: job.facts.disabled,
        }
    }

    /// The earliest times from which `job` can have each problem, whether or not its open runs have
    /// a process. These times change only when a record is applied, so an index can store them.
    pub fn earliest(state: &State, scheduler: &Scheduler, job: &Job) -> Self {
        let recent = RecentRuns::of(job);
        let long_from = recent.long_run(job, &earliest_start).map(|(from, _)| from);
        Self { long_from, ..Self::of(state, scheduler, job, &recent, &|_| None, 1) }
    }

    /// Without the problems that an operator has suspended: a disabled job is not failing, and no
    /// job of a paused cluster is late.
    pub fn active(self, is_paused: bool) -> Self {
        Self {
            failing_since: if self.is_disabled { None } else { self.failing_since },
            late_from: if is_paused { None } else { self.late_from },
            ..self
        }
    }

    /// Without the problems that begin after `now`.
    pub fn at(self, now: Second) -> Self {
        let begun = |from: Option<Second>| from.filter(|from| *from <= now);
        Self { late_from: begun(self.late_from), long_from: begun(self.long_from), ..self }
    }

    /// When each problem begins, worst first: failing, late, running long.
    pub fn times(self) -> [Option<Second>; 3] {
        [self.failing_since.map(Wall::second), self.late_from, self.long_from]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_counts_when_it_has_begun_and_is_not_suspended() {
        for (is_disabled, is_paused, now, wanted) in [
            (false, false, 30, [true, true, true]),
            (false, false, 29, [true, true, false]),
            (false, false, 19, [true, false, false]),
            (true, false, 30, [false, true, true]),
            (false, true, 30, [true, false, true]),
        ] {
            let [failing, late_from, long_from] = [10, 20, 30].map(|at| Some(Second(at)));
            let failing_since = failing.map(Second::wall);
            let health = JobHealth { failing_since, late_from, long_from, is_disabled };
            let times = health.active(is_paused).at(Second(now)).times();
            assert_eq!(times.map(|time| time.is_some()), wanted, "{health:?} {is_paused} {now}");
        }
    }
}
