//! Why work was missed although its node may have been able to do it.

use bellwether_base::codec::variants;

/// What has kept a due time from running. Nobody has asked for the due time to be left out, so it
/// is `missed`, not `skipped`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hindrance {
    /// A rerun, or the child of one, had its place.
    Rerun,
    /// Due times that are caught up were still waiting.
    CaughtUp,
    /// The run before it was on a node that did not respond, or had a full disk or no launcher.
    StuckRun,
    /// A deleted job with the same name still had an open run.
    DeletedJob,
    /// The run that it was to replace has not ended in time.
    Unreplaced,
    /// It was queued when its job was changed to `forbid`.
    Edit,
    /// Too many fires of its job were waiting for their turn.
    Limit,
    /// The parent job has succeeded only on some of its nodes.
    PartialParent,
    /// The parent job has succeeded during a pause that does not defer.
    Pause,
    /// No file of its node defined the job.
    AbsentFile,
    /// A manual run with other values of the parameters, or the child of one, had its place.
    OtherWork,
    /// Its one-off time had passed when the job was stored.
    StoredLate,
    /// The roll has stopped at another node before its turn.
    Stopped,
}

variants!(Hindrance "hindrance" {
    Rerun = 0 "rerun",
    CaughtUp = 1 "caught_up",
    StuckRun = 2 "stuck_run",
    DeletedJob = 3 "deleted_job",
    Unreplaced = 4 "unreplaced",
    Edit = 5 "edit",
    Limit = 6 "limit",
    PartialParent = 7 "partial_parent",
    Pause = 8 "pause",
    AbsentFile = 9 "absent_file",
    OtherWork = 10 "other_work",
    StoredLate = 11 "stored_late",
    Stopped = 12 "stopped",
});
