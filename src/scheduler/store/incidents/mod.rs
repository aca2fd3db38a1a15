//! The incidents of each job: work that has failed, was lost or was missed, and how that has ended.
//!
//! This module has the rules that open and end an incident. The job states `failing` and `missed`,
//! their metrics and their alerts are read from the incidents. Whether a job is late, and what is
//! caught up or rerun, is decided elsewhere, mostly in [`schedule`](crate::schedule).
//!
//! `list` keeps the incidents of one job, `results` decides what a run means for them, and `apply`
//! calls these two for each record.

pub(super) mod apply;
pub(super) mod codec;
pub(super) mod list;
pub(super) mod results;

use std::rc::Rc;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::fields::value::Texts;

use super::record::{DueRange, Reason, SkipReason};
use super::runs::fires::Execution;
use super::runs::summary::Summary;

/// Most open incidents of one job. Beyond it, further nodes share one incident, and so do further
/// values of the parameters.
pub(crate) const JOB_OPEN_INCIDENTS_MAX: usize = 2_000;
/// Most open incidents of all jobs together, with the same effect.
pub(crate) const OPEN_INCIDENTS_MAX: usize = 200_000;
/// Most ended incidents of one job. Beyond it, the oldest is forgotten.
pub const JOB_ENDED_INCIDENTS_MAX: usize = 100;
/// Most ended incidents of all jobs together. Beyond it, the oldest is forgotten.
pub const ENDED_INCIDENTS_MAX: usize = 100_000;

/// What has become of the work of an incident, worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum IncidentKind {
    /// Its last attempt has failed.
    Failed,
    /// Nobody knows how it has ended.
    Lost,
    /// It has not started.
    Missed,
}

impl IncidentKind {
    /// All kinds, worst first.
    pub const ALL: [Self; 3] = [Self::Failed, Self::Lost, Self::Missed];
}

/// The values of the parameters with which work was to be done.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum WorkValues {
    /// The default values, which scheduled runs get.
    Defaults,
    /// Only the values that differ from the defaults.
    Other(Rc<Texts>),
    /// Several different values, which share an incident because a limit was reached. No success
    /// ends such an incident.
    Various,
}

/// Work that has failed, was lost or was missed once or several times.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Incident {
    /// What has become of the work.
    pub kind: IncidentKind,
    /// The values of the parameters.
    pub values: WorkValues,
    /// The node, if the job runs on all nodes.
    pub node: Option<NodeId>,
    /// The record that has opened it.
    pub opened: Index,
    /// When it began.
    pub since: Wall,
    /// The run with which it began; `None` if that work had no run.
    pub first_run: Option<RunId>,
    /// The earliest and the latest of its due times, and the number of all.
    pub due: DueRange,
    /// Its newest failure, loss or miss.
    pub last: Occurrence,
    /// Whether a newer due time has succeeded without ending it, as with other values of the
    /// parameters.
    pub is_overtaken: bool,
    /// Whether it keeps the [`FailureStreak`] of its job open, and with it the alert.
    pub holds_alert: bool,
    /// Whether it was found in a history, instead of being recorded when it began.
    pub is_inherited: bool,
    /// `None` while it is open.
    pub end: Option<IncidentEnd>,
    /// The newest record that has claimed or skipped one of its due times.
    newest_claim: Index,
    /// Its due times that have not been rerun with success.
    lacking: Vec<DueRange>,
}

impl Incident {
    /// The number of its due times. While it is open, those that were rerun with success are left
    /// out.
    pub fn count(&self) -> u32 {
        if self.end.is_some() {
            return self.due.count;
        }
        let mut count: u32 = 0;
        for range in &self.lacking {
            count = count.saturating_add(range.count);
        }
        count.max(1)
    }

    /// The last due time of the newest range in which some due time has not been rerun with
    /// success.
    pub fn last_lacking(&self) -> Second {
        self.lacking.iter().map(|range| range.last).max().unwrap_or(self.due.last)
    }

    /// Whether its work had no process: it was missed, or a cluster recovery has lost its records.
    pub fn is_unstarted(&self) -> bool {
        self.kind == IncidentKind::Missed || self.last.skip_reason().is_some()
    }

    /// Whether it has only one run, which a user has requested on a drained node. That user has
    /// learnt of it from the response.
    pub fn is_only_refusal(&self) -> bool {
        let Some(execution) = self.last.execution() else { return false };
        self.first_run == Some(execution.id())
            && execution.trigger.is_requested()
            && execution.run.outcome().is_some_and(|ending| ending.reason == Some(Reason::Drained))
    }

    fn key(&self) -> (IncidentKind, &WorkValues, Option<NodeId>) {
        (self.kind, &self.values, self.node)
    }
}

/// One failure, loss or miss.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Occurrence {
    /// The record that has added it.
    pub record: Index,
    /// When it happened.
    pub at: Wall,
    /// Its due time, or the last of several.
    pub due: Second,
    pub(super) cause: Cause,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    Run(Summary),
    Skip(SkipReason),
    /// The history has no run for it; only the counts of the job show the failure.
    Unknown,
}

impl Occurrence {
    /// Its run, which the history may have dropped, or turned into a skip.
    pub fn execution(&self) -> Option<Execution> {
        match &self.cause {
            Cause::Run(summary) => Some(summary.execution()),
            Cause::Skip(_) | Cause::Unknown => None,
        }
    }

    /// The id of that run.
    pub fn run(&self) -> Option<RunId> {
        match &self.cause {
            Cause::Run(summary) => Some(summary.id()),
            Cause::Skip(_) | Cause::Unknown => None,
        }
    }

    /// Why it had no run.
    pub fn skip_reason(&self) -> Option<SkipReason> {
        match self.cause {
            Cause::Skip(reason) => Some(reason),
            Cause::Run(_) | Cause::Unknown => None,
        }
    }
}

/// The end of an incident, or of a [`FailureStreak`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IncidentEnd {
    /// The record that has ended it.
    pub record: Index,
    /// The time of that record.
    pub at: Wall,
    /// What has ended it.
    pub closure: Closure,
}

/// What ends an incident.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Closure {
    /// This run has done the work.
    Recovered(RunId),
    /// An operator has acknowledged it.
    Acknowledged {
        /// The operator: see [`super::Entry::actor`].
        author: Rc<str>,
        /// The operator's reason.
        reason: Rc<str>,
    },
    /// Its work no longer exists.
    Gone(Removed),
}

/// What was removed, so that some work no longer exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removed {
    /// The job.
    Job,
    /// The history of the job.
    History,
    /// The node that had the work.
    Node,
    /// A parameter to which the work gave a value other than the default.
    Parameter,
    /// The missed time of a one-off job, which was rescheduled to a later time.
    Time,
}

/// A period in which a job keeps failing, on any node and with any values. It begins with a failed
/// or lost run, ends when no open incident has `holds_alert`, and causes one alert.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FailureStreak {
    /// When the first run failed.
    pub since: Wall,
    /// That run, if it is known.
    pub first_run: Option<RunId>,
    /// How many due times have failed.
    pub count: u32,
    /// Whether more than `count` may have failed.
    pub more: bool,
    /// The last success of the job before the streak.
    pub success_before: Option<Wall>,
    /// `None` while it lasts.
    pub end: Option<IncidentEnd>,
    last_claim: Index,
    pub(super) last_failure: Wall,
}

impl FailureStreak {
    /// The run whose success has ended it.
    pub fn recovery(&self) -> Option<RunId> {
        match self.end.as_ref()?.closure {
            Closure::Recovered(run) => Some(run),
            Closure::Acknowledged { .. } | Closure::Gone(_) => None,
        }
    }
}
