//! Lets due times wait while the nodes have no room for more runs.
//!
//! These due times were not missed in an outage. They stay undecided, and are claimed if there is
//! room before their start deadline. The due jobs take turns, with one claim each, so that a job
//! that is due each second does not delay one that is due each night.

use bellwether_base::ident::JobId;
use bellwether_base::time::Second;
use bellwether_base::timer::TimerQueue;

use super::{CLAIMS_PER_DECISION, STALE_ALARMS_MAX, Scheduler};
use crate::store::{Record, SkipReason};

/// The due times that wait for room.
#[derive(Debug)]
pub(super) struct Backlog {
    /// The first due time that had to wait.
    pub(super) since: Second,
    /// The time of the last poll. After a claim, the alarm of a job is set to this time at the
    /// earliest, which puts the job behind all jobs that are due already.
    turn: Second,
    /// For each job whose alarm was put off until `turn`: its first undecided due time, and the
    /// token of its alarm.
    late: TimerQueue<Second, (JobId, u64)>,
}

impl Scheduler {
    /// The earliest time, past or future, at which the scheduler has something to decide.
    pub fn first_undecided(&self) -> Option<Second> {
        let late = self.backlog.as_ref().and_then(|backlog| backlog.late.next_deadline());
        self.next_alarm().into_iter().chain(late).min()
    }

    /// Begins a backlog if something is due and there is no room for it. Ends it when nothing is
    /// due and all decisions are applied.
    pub(super) fn watch_backlog(&mut self, has_room: bool, is_deciding: bool, now: Second) {
        match self.alarms.next_deadline().filter(|&due| due <= now) {
            None if !is_deciding => self.backlog = None,
            Some(since) if !has_room && self.backlog.is_none() => {
                self.backlog = Some(Backlog { since, turn: now, late: TimerQueue::new() });
            }
            Some(_) | None => {}
        }
        let Some(Backlog { turn, late, .. }) = &mut self.backlog else { return };
        *turn = now;
        let is_current = |&(id, token): &(JobId, u64)| {
            self.jobs.get(&id).is_some_and(|scheduled| scheduled.token == token)
        };
        while let Some((due, _)) = late.peek().filter(|(_, alarm)| !is_current(alarm)) {
            late.pop_due(due);
        }
        if late.len() > 2 * self.jobs.len() + STALE_ALARMS_MAX {
            late.retain(is_current);
        }
    }

    /// Sets the alarm of a job whose first undecided due time is `due`.
    pub(super) fn arm_due(&mut self, id: JobId, due: Second) {
        let turn = self.backlog.as_ref().map_or(due, |backlog| backlog.turn.max(due));
        self.arm_at(id, turn);
        if let Some(backlog) = &mut self.backlog
            && turn > due
        {
            backlog.late.arm(due, (id, self.next_token));
        }
    }

    pub(super) fn arm_at(&mut self, id: JobId, at: Second) {
        let Some(scheduled) = self.jobs.get_mut(&id) else { return };
        self.next_token += 1;
        scheduled.token = self.next_token;
        self.alarms.arm(at, (id, self.next_token));
        // Each edit of a job leaves an old alarm behind, which may expire only after a year.
        if self.alarms.len() > 2 * self.jobs.len() + STALE_ALARMS_MAX {
            let jobs = &self.jobs;
            self.alarms.retain(|(id, token)| jobs.get(id).is_some_and(|job| job.token == *token));
        }
    }

    /// How many due times of one job are claimed before it is the turn of the others.
    pub(super) fn claims_in_turn(&self, now: Second) -> usize {
        let are_others_due = self.alarms.next_deadline().is_some_and(|due| due <= now);
        if self.backlog.is_some() && are_others_due { 1 } else { CLAIMS_PER_DECISION }
    }

    /// The reason in the skip of due times that are too old to be claimed. `until` is the last of
    /// them.
    pub(super) fn why_too_old(&self, until: Second) -> SkipReason {
        let waited = self.backlog.as_ref().is_some_and(|backlog| backlog.since <= until);
        if waited { SkipReason::DeadlinePassed } else { SkipReason::WindowPassed }
    }
}

/// How many runs the records claim.
pub(super) fn runs_in(records: &[Record]) -> usize {
    records.iter().map(Record::due_runs).sum()
}
