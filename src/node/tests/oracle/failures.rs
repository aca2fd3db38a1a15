//! Finds the failures that stay in a history although they need no alert.
//!
//! An open fire outlasts a clearing of the history, and newer fires that a short history drops.
//! When it ends, its old failure looks like the last result of the job.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_core::store::{FinalState, Job, Notification};
use bellwether_job::NotificationKind;

#[derive(Default)]
pub(crate) struct Failures {
    jobs: BTreeMap<JobId, Results>,
    /// The lost and missed runs that have had a message of their own.
    notified: BTreeSet<RunId>,
}

#[derive(Default)]
struct Results {
    failures: Vec<End>,
    successes: Vec<End>,
    cleared: Option<Index>,
}

struct End {
    run: RunId,
    record: Index,
}

impl Failures {
    pub(super) fn ended(&mut self, job: JobId, run: RunId, end: FinalState, record: Index) {
        let results = self.jobs.entry(job).or_default();
        match end {
            FinalState::Succeeded => results.successes.push(End { run, record }),
            FinalState::Failed | FinalState::TimedOut | FinalState::Lost => {
                results.failures.push(End { run, record });
            }
            FinalState::Killed | FinalState::Skipped | FinalState::Missed => {}
        }
    }

    pub(super) fn cleared(&mut self, job: JobId, record: Index) {
        self.jobs.entry(job).or_default().cleared = Some(record);
    }

    pub(super) fn notified(&mut self, notifications: &[Notification]) {
        for notification in notifications {
            if notification.kind == NotificationKind::Missed {
                self.notified.extend(notification.run);
            }
        }
    }

    /// Whether `run`, or else the last failure of `job`, was notified by itself, or came before a
    /// clearing or a success that the history does not show.
    pub(crate) fn needs_no_alert(&self, job: &Job, run: Option<RunId>) -> bool {
        let Some(results) = self.jobs.get(&job.id) else { return false };
        let failure = results.failures.iter().rfind(|it| run.is_none_or(|run| it.run == run));
        let Some(failure) = failure else { return false };
        let is_hidden_recovery = |success: &End| {
            success.record > failure.record
                && success.run.group > failure.run.group
                && job.execution(success.run).is_none()
        };
        self.notified.contains(&failure.run)
            || results.cleared > Some(failure.record)
            || results.successes.iter().any(is_hidden_recovery)
    }
}
