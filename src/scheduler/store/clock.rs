//! Applies the records about steps of the clock.
//!
//! After a step back, nobody knows whether the old or the new time is right. So each job follows
//! the new time, and remembers its former `decided_until`. If the clock jumps forward again, the
//! job continues from that mark instead of catching up the due times in between.

use bellwether_base::time::{Second, Wall};
use bellwether_job::Feature;

use super::jobs::Job;
use super::jobs::marks::Mark;
use super::record::{ClockReturn, SetBack};
use super::{InterruptionCause, State, StateChange};

/// A clock that shows an earlier time than 2026-01-01T00:00:00Z is wrong.
pub const RELEASE: Wall = Wall(1_767_225_600_000);

impl State {
    /// The latest time in the records, unless that is known to have been wrong.
    pub(crate) fn latest_known_wall(&self) -> Wall {
        self.newest_wall.max(self.former_wall)
    }

    pub(super) fn correct_clock(&mut self, to: Second) {
        let remembers = self.supports(Feature::OwedWork);
        if remembers {
            let was_wrong = self.has_jumped_over(to);
            self.former_wall = if was_wrong { Wall::default() } else { self.latest_known_wall() };
        }
        self.clock_era = self.clock_era.wrapping_add(1);
        // Otherwise the next start would take the corrected clock for a wrong one.
        self.newest_wall = to.wall();
        self.one_offs.unknown_until = self.one_offs.unknown_until.min(to);
        self.void_walks();
        if let Some(paused) = &mut self.paused {
            paused.since = paused.since.min(to);
        }
        for job in self.jobs.values_mut() {
            job.lower_mark(to, remembers);
        }
    }

    /// Lets the jobs of `set_back` continue at once. The clock era rises, which tells the next due
    /// times from those that were decided by the wrong clock.
    pub(super) fn set_back(&mut self, SetBack { to, jobs }: &SetBack) {
        let remembers = self.supports(Feature::OwedWork);
        self.clock_era = self.clock_era.wrapping_add(1);
        if let Some(paused) = &mut self.paused {
            paused.since = paused.since.min(*to);
        }
        for id in jobs {
            self.save_before(*id);
            if let Some(job) = self.jobs.get_mut(id) {
                job.lower_mark(*to, remembers);
                job.anchor = job.anchor.min(*to);
            }
        }
    }

    pub(super) fn return_clock(&mut self, returned: ClockReturn) -> StateChange {
        let ClockReturn { job: id, clock_era, until } = returned;
        let is_next = |job: &Job| job.decided_until < until;
        if clock_era != self.clock_era || !self.job(id).is_some_and(is_next) {
            return StateChange::Void(Some(id));
        }
        self.save_before(id);
        let Some(job) = self.jobs.get_mut(&id) else { unreachable!("it was just found") };
        job.restore_mark(until);
        StateChange::Skipped(id)
    }

    /// Gives a job that is created while the clock is set back a former mark at the time before the
    /// step. If the clock jumps forward again, the job has not missed the due times in between.
    pub(super) fn note_early_creation(&self, job: &mut Job) {
        let known = self.former_wall.second();
        if known > job.decided_until && job.created >= RELEASE {
            job.remember_mark(Mark { decided_until: known, anchor: job.anchor });
        }
    }

    /// Whether `at` is a plausible time that lies in a recorded jump of the clock, or in a period
    /// without a leader. A correction to `at` then only takes back a wrong jump forward.
    fn has_jumped_over(&self, at: Second) -> bool {
        let mut jumps = self.interruptions().filter(|it| {
            matches!(it.cause, InterruptionCause::ClockJump | InterruptionCause::NoLeader(_))
        });
        at.wall() >= RELEASE && jumps.any(|it| it.from.second() <= at && at.wall() < it.until)
    }
}
