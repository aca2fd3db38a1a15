//! What an alert says about the other hosts of a roll or a chain, and about the jobs that it stops.
//! These hosts and jobs raise no alert of their own.

use bellwether_api_types::clean_ups;
use bellwether_api_types::steps::stopped_jobs;
use bellwether_api_types::types::{Progress, StoppedJobs};
use bellwether_base::text::escape_control;
use bellwether_job::NotificationKind::{self, Failure, Missed, Reminder};
use bellwether_scheduler::store::{Execution, Notification, State};

#[derive(Default)]
pub(crate) struct StepFacts {
    /// Sentences, each after a blank; empty for most notifications.
    pub(crate) text: String,
    /// Whether they say how to resume a roll. A rerun of one run would not do that.
    pub(crate) is_stopped_roll: bool,
}

impl StepFacts {
    /// `alert` is what `notification` tells of, and `execution` its run.
    pub(super) fn of(
        state: &State,
        notification: &Notification,
        alert: NotificationKind,
        execution: Option<Execution>,
    ) -> Self {
        let mut facts = Self::default();
        let Some(job) = notification.subject().job().and_then(|id| state.job(id)) else {
            return facts;
        };
        if !matches!(alert, Failure | Missed | Reminder) {
            return facts;
        }
        // The first message may come before the cluster has recorded that a node does not respond.
        let is_away = |_| alert != Reminder;
        if let Some(due) = execution.and_then(|run| job.due_time_of(run.id()))
            && let Some(progress) = Progress::of(state, job, &due, &|_| true, &is_away)
        {
            facts.text += &format!(" Hosts: {}.", progress.text);
            if !progress.advice.is_empty() && !clean_ups::is_coming(state, job, &due) {
                facts.text += &format!(" {}.", progress.advice);
                facts.is_stopped_roll = true;
            }
        }
        let stopped = stopped_jobs(state, job, &|_| true);
        if !stopped.is_empty() {
            let name = escape_control(&job.name);
            let jobs = StoppedJobs::in_words(&stopped);
            facts.text += &format!(" Stopped until {name} or its rerun succeeds: {jobs}.");
        }
        facts
    }
}
