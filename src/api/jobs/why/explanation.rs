//! The facts in a response of `why`. The other modules find them, and `words` turns them into text.
//!
//! Suppose a silenced job has missed 03:00, and will catch it up. The silence is a [`Circumstance`]
//! of the job. The [`Account`] of 03:00 has the miss as its [`Event`], and the catch-up as its
//! [`LaterEvent`]. A [`Remedy`] says what the user can do.

use std::time::Duration;

use bellwether_base::ident::Index;
use bellwether_base::time::{Second, Wall};
use bellwether_job::ParentOn;
use bellwether_job::fields::params::ParamValues;
use bellwether_job::node_files::Source;
use bellwether_scheduler::store::{
    Ending, FinalState, Hindrance, Paused, Reason, Silence, SkipReason,
};

use crate::runs::activity::{Activity, OpenRun};
use crate::types::{DueTimeOutcome, ExecutionState, Progress, Stage};
use bellwether_api_types::reason::Cause;

/// Why a job did or did not run.
#[derive(Debug)]
pub(super) struct Explained {
    /// What holds for the job as a whole, the most general first.
    pub(super) circumstances: Vec<Circumstance>,
    /// What has become of the time that was asked about.
    pub(super) account: Account,
    /// The last failure or miss of a job that is no longer due, or that still has an open run.
    pub(super) last_problem: Option<Account>,
    pub(super) remedy: Option<Remedy>,
}

/// Why a job is among the deleted ones.
#[derive(Debug)]
pub(super) enum Deletion {
    Unknown,
    By(Act),
    /// The restore at this time has found no file for it.
    WithoutFile(Second),
}

/// What has become of one due time, or of a time at which the job was not due.
#[derive(Debug)]
pub(super) struct Account {
    /// What the reader must know first.
    pub(super) notes: Vec<Note>,
    pub(super) event: Event,
    pub(super) later: Option<LaterEvent>,
    pub(super) remedy: Option<Remedy>,
    /// When the cluster decided this, if it did.
    pub(super) decided: Option<Wall>,
    /// The ids of the executions.
    pub(super) executions: Vec<String>,
    pub(super) outcome: Option<DueTimeOutcome>,
    pub(super) progress: Option<Progress>,
}

impl From<Event> for Account {
    fn from(event: Event) -> Self {
        Self {
            notes: Vec::new(),
            event,
            later: None,
            remedy: None,
            decided: None,
            executions: Vec::new(),
            outcome: None,
            progress: None,
        }
    }
}

/// Who has done something, and when.
#[derive(Debug)]
pub(super) struct Act {
    pub(super) at: Second,
    pub(super) actor: String,
}

/// Something that holds for the job as a whole, whichever time was asked about.
#[derive(Debug)]
pub(super) enum Circumstance {
    /// The job has this silence. The time is the present one.
    Silence(Silence, Wall),
    /// The leader starts nothing, for the reason in this clause.
    Stalled(String),
    /// Jobs above it stop the job, as these clauses say.
    Stopped(Vec<String>),
    /// The parent job has not succeeded since the last run.
    UnsuccessfulParent(ParentEnd),
    /// A node blocks the job, for the reason in this clause.
    Blocked(String),
    /// A run on this node is long, as the clause says.
    Long {
        node: String,
        clause: String,
    },
    Deleted(Deletion),
    /// The success of the ephemeral job has deleted it at this time.
    Completed(Second),
    /// So many runs in a row were replaced.
    AlwaysReplaced(u32),
}

#[derive(Debug)]
pub(super) enum Note {
    /// The time that the account is about, if the question has not named it.
    Due {
        at: Second,
        is_manual: bool,
    },
    /// Its parent has ended, and the pause keeps it from starting.
    DeferredStep,
    /// When a job that has had nothing to do last succeeded, if it ever has.
    LastSuccess(Option<Second>),
    /// The job has succeeded since, at `success`.
    EarlierDue {
        at: Second,
        is_manual: bool,
        success: Second,
    },
    /// Another run decides the due time. That has this result; `None` while it is open.
    Superseded(Option<RunResult>),
    /// The account is about a deleted job of the same name, which had this due time too.
    StoredAgain(Second),
    RerunOf(Second),
    OlderVersion(u64),
    Params(ParamValues),
}

/// How a run has ended, without the cause.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunResult {
    pub(super) end: FinalState,
    pub(super) is_idle: bool,
}

impl From<Ending> for RunResult {
    fn from(ending: Ending) -> Self {
        Self { end: ending.end, is_idle: ending.is_idle() }
    }
}

#[derive(Debug)]
pub(super) enum Event {
    // No run was to be expected.
    CreatedLater(Second),
    Deleted(Deletion),
    /// A later restore, at this time, has brought the job without its history.
    RestoredLater(Second),
    Disabled {
        by: Option<Act>,
        note: String,
        end: Option<End>,
    },
    NotStarted(Second),
    Expired(Second),
    Paused(Paused),
    WasPaused {
        from: Second,
        until: Second,
        note: String,
    },
    AfterParent(ParentEnd),
    OnlyManual,
    /// With the first due time, if there is one.
    NotDueYet(Option<Second>),
    /// With the nearest due times, and whether a change of the clocks has moved this one.
    NotDue {
        nearest: Vec<Second>,
        is_moved: bool,
    },
    ScheduleChanged {
        old: String,
        by: Act,
    },

    // Nothing is recorded.
    Future,
    /// With the codes that say why the cluster is not ready.
    Undecided(Vec<&'static str>),
    /// With the number of runs that the job keeps.
    Forgotten(u16),
    /// The stage of a one-off job, and the clause about it.
    Stage(Stage, String),

    // The due time was skipped.
    Skipped(Skipped),
    /// It was decided at this time, too late to be caught up.
    DecidedLate(Second),
    Interrupted {
        cause: Outage,
        from: Second,
        until: Second,
    },

    // It has runs.
    Open {
        run: OpenRun,
        node: String,
        awaited: String,
    },
    Unstarted(Unstarted),
    Ended(Box<Ended>),
}

/// When a suspension ends.
#[derive(Debug)]
pub(super) enum End {
    Past(Second),
    Future(Second),
}

/// The last due time of a parent job.
#[derive(Debug)]
pub(super) struct ParentEnd {
    pub(super) parent: String,
    pub(super) starts_on: ParentOn,
    pub(super) last: ParentResult,
}

#[derive(Debug)]
pub(super) enum ParentResult {
    /// The parent is outside of the scope.
    Hidden,
    None,
    Ended {
        result: RunResult,
        at: Second,
        is_in_pause: bool,
        /// Whether the child was disabled at that time.
        was_disabled: bool,
    },
    /// It has succeeded on `node`, but not on `other`. That has this result unless it was open.
    Partial {
        node: String,
        at: Second,
        other: String,
        result: Option<RunResult>,
    },
}

#[derive(Debug)]
pub(super) struct Skipped {
    pub(super) reason: SkipReason,
    pub(super) node: Option<String>,
    pub(super) holder: Option<Holder>,
    /// The `queue_max` that was reached.
    pub(super) full_queue: Option<u8>,
}

/// The run that had a lock.
#[derive(Debug)]
pub(super) struct Holder {
    pub(super) lock: String,
    pub(super) name: String,
}

/// Why nothing was decided for some time.
#[derive(Debug)]
pub(super) enum Outage {
    /// With the server that took over.
    NoLeader(Option<String>),
    /// The agent of this server, which no other one could replace, was not running.
    Stopped(String),
    DiskFull,
    Clock,
}

/// A run that has ended without a process.
#[derive(Debug)]
pub(super) struct Unstarted {
    pub(super) reason: Option<Reason>,
    pub(super) cause: Cause,
    pub(super) is_in_pause: bool,
    pub(super) holder: Option<Holder>,
    pub(super) node: String,
    pub(super) attempt: u32,
    /// On how many other nodes the due time has succeeded.
    pub(super) succeeded: usize,
}

/// A run that may have had a process.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) ending: Ending,
    pub(super) cause: Cause,
    /// The record with its output, if that says more about the cause.
    pub(super) output: Option<Index>,
    pub(super) node: String,
    pub(super) attempt: u32,
    /// On how many nodes the due time has run, has ended in the same way, and has succeeded.
    pub(super) nodes: usize,
    pub(super) alike: usize,
    pub(super) succeeded: usize,
    /// Another node, on which its run was lost.
    pub(super) lost_on: Option<String>,
    pub(super) is_still_running: bool,
}

/// What has followed the [`Event`] of an [`Account`], or will.
#[derive(Debug)]
pub(super) enum LaterEvent {
    /// It is caught up if one of the nodes, or each, works again by this time.
    AwaitedCatchup {
        nodes: Vec<String>,
        needs_each: bool,
        until: Option<Second>,
    },
    NotCaughtUp(CatchupLimit),
    ForgottenRerun,
    /// This change of the job has dropped the due time that a pause had deferred.
    DroppedBy(Act),
    /// By whom and why, if that is still known.
    Acknowledged(Option<Act>, String),
    /// The run that was in the way still waits, for what this clause says.
    AwaitedLock(String),
    /// The run that was in the way still runs.
    StillRunning {
        id: String,
        node: String,
        since: Second,
    },
}

/// The key of a job that has kept a due time from being caught up.
#[derive(Clone, Copy, Debug)]
pub(super) enum CatchupLimit {
    Skip,
    Latest,
    Max(u64),
    /// The due time was so late.
    Window(Duration),
}

/// What an operator can do.
#[derive(Clone, Debug)]
pub(super) enum Remedy {
    Enable,
    EditFile(Source),
    Unpause,
    RunLessOften,
    Undrain(String),
    EditTags(String),
    Kill(String),
    /// The command that runs a one-off job after its time.
    RunLate(String),
    EnableAndRun(String),
    UnpauseAndRun(String),
    /// The command.
    Rerun(String),
    RerunOrAcknowledge {
        run: String,
        job: String,
    },
    /// The command that lets a stopped job go on.
    Resume(String),
    /// No command helps now; the explanation of this job above says more.
    AskAbout(String),
    /// Sentences about a broken node or a stopped roll, which the notifications have too.
    AboutNode(String),
}

impl Explained {
    /// The ended run whose output the text needs.
    pub(super) fn awaited_output(&self) -> Option<Index> {
        let mut accounts = [&self.account].into_iter().chain(&self.last_problem);
        accounts.find_map(|account| match &account.event {
            Event::Ended(ended) => ended.output,
            _ => None,
        })
    }
}

impl Event {
    /// Whether a run is open, or about to be.
    pub(super) fn is_pending(&self) -> bool {
        matches!(self, Self::Open { .. } | Self::Undecided(_))
    }

    /// Whether work is due, and has no process yet.
    pub(super) fn is_waiting(&self) -> bool {
        match self {
            Self::Open { run, .. } => run.activity != Activity::Running,
            other => other.is_pending(),
        }
    }

    /// Whether another run of the job has prevented this one.
    pub(super) fn is_overlap(&self) -> bool {
        self.slug() == OVERLAP
    }

    /// Whether the job has not run because of its parent.
    pub(super) fn is_about_parent(&self) -> bool {
        self.slug() == PARENT
    }

    /// A word for programs. The man page bellwether-job(5) lists all of them.
    pub(super) fn slug(&self) -> &'static str {
        match self {
            Self::CreatedLater(_) => "created_later",
            Self::Deleted(_) => "deleted",
            Self::Disabled { .. } => "disabled",
            Self::NotStarted(_) => "not_started",
            Self::Expired(_) => "expired",
            Self::Paused(_) | Self::WasPaused { .. } => "paused",
            Self::AfterParent(_) => PARENT,
            Self::OnlyManual | Self::NotDueYet(_) | Self::NotDue { .. } => "not_due",
            Self::ScheduleChanged { .. } => "changed",
            Self::Future => "later",
            Self::Undecided(_) => "waiting",
            Self::Stage(Stage::Missed, _) => "too_late",
            Self::Forgotten(_) | Self::RestoredLater(_) | Self::Stage(..) => "forgotten",
            Self::Skipped(skipped) => skip_slug(skipped.reason),
            Self::DecidedLate(_) => "too_late",
            Self::Interrupted { cause: Outage::NoLeader(_) | Outage::Stopped(_), .. } => {
                "no_leader"
            }
            Self::Interrupted { cause: Outage::DiskFull, .. } => "disk_full",
            Self::Interrupted { cause: Outage::Clock, .. } => "clock",
            Self::Open { run, .. } => match run.state {
                ExecutionState::Running | ExecutionState::Terminating => "running",
                _ => "waiting",
            },
            Self::Unstarted(run) => unstarted_slug(run),
            Self::Ended(_) => "ran",
        }
    }
}

const OVERLAP: &str = "overlap";
const PARENT: &str = "parent";

fn skip_slug(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::Overlap => OVERLAP,
        SkipReason::Hindered(cause) => hindrance_slug(cause),
        SkipReason::NoNode | SkipReason::Drained => "no_node",
        SkipReason::Unreachable => "unreachable",
        SkipReason::Lock(_) => "lock",
        SkipReason::Lost => "lost",
        SkipReason::Paused => "paused",
        SkipReason::WindowPassed
        | SkipReason::DeadlinePassed
        | SkipReason::FullNode(..)
        | SkipReason::Unable(_)
        | SkipReason::Backlog
        | SkipReason::Withdrawn => "too_late",
    }
}

fn unstarted_slug(run: &Unstarted) -> &'static str {
    match run.reason {
        Some(Reason::Overlap | Reason::AlreadyActive) => OVERLAP,
        Some(Reason::Hindered(cause)) => hindrance_slug(cause),
        Some(Reason::Suspended) if run.is_in_pause => "paused",
        Some(Reason::Suspended) => "disabled",
        Some(Reason::Unreachable | Reason::NodeRemoved | Reason::Forgotten) => "unreachable",
        Some(Reason::Parent(_)) => PARENT,
        Some(Reason::Drained) => "no_node",
        Some(Reason::Killed) => "killed",
        Some(Reason::Lock(_)) => "lock",
        _ => "too_late",
    }
}

fn hindrance_slug(cause: Hindrance) -> &'static str {
    match cause {
        Hindrance::PartialParent => PARENT,
        Hindrance::Stopped => "stopped",
        Hindrance::Pause => "paused",
        Hindrance::AbsentFile => "deleted",
        Hindrance::StoredLate => "too_late",
        Hindrance::Rerun
        | Hindrance::OtherWork
        | Hindrance::CaughtUp
        | Hindrance::StuckRun
        | Hindrance::DeletedJob
        | Hindrance::Unreplaced
        | Hindrance::Edit
        | Hindrance::Limit => OVERLAP,
    }
}
