//! What the state knows of the definition of a job without parsing it.

use bellwether_job::{Feature, RunOnOrigin};

use bellwether_base::time::Second;

/// When a job is due. The leader needs this for up to a million jobs without parsing their
/// definitions. Jobs with equal timings share one copy.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct JobTiming {
    /// The schedule as text.
    pub schedule: String,
    /// The time zone of the schedule, if the schedule itself names none.
    pub timezone: String,
    /// The job is not due before this time.
    pub starts: Option<Second>,
    /// The job is not due after this time.
    pub expires: Option<Second>,
    /// The name of the parent job: this job runs after the parent succeeds instead of by a
    /// schedule. Empty if it has no parent.
    pub parent: String,
}

/// The settings of a job that affect how records are applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    /// The job is disabled and never due.
    pub disabled: bool,
    /// What happens to a new run while another run of the job is open.
    pub overlap: Overlap,
    /// Whether overlap is checked for each node separately (`run_on` is `all`) instead of for the
    /// whole job.
    pub per_node: bool,
    /// How many ended fires are kept in the history.
    pub keep: u16,
    /// How many times a failed run is retried on each target of a fire.
    pub retries: u8,
    /// What follows when runs end.
    pub ends: EndRules,
}

/// The keys `idempotent` and `ephemeral` of a job, where its `run_on` and its suspension come
/// from, and where it starts without a home. There may be 100,000 jobs, so this takes one byte.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EndRules(pub(in crate::store) u8);

impl EndRules {
    const IDEMPOTENT: u8 = 1;
    const EPHEMERAL: u8 = 2;
    const DEFAULT_RUN_ON: u8 = 4;
    const CHOSEN_RUN_ON: u8 = 8;
    const DISABLED_BY_FILE: u8 = 16;
    const EMPTY_DIRECTORY: u8 = 32;
    /// All bits that have a meaning.
    pub(in crate::store) const ALL: u8 = 63;

    /// The rules of a job with these two keys.
    pub fn new(idempotent: bool, ephemeral: bool) -> Self {
        Self(u8::from(idempotent) * Self::IDEMPOTENT + u8::from(ephemeral) * Self::EPHEMERAL)
    }

    /// Whether a lost run counts as failed and may be retried.
    pub fn is_idempotent(self) -> bool {
        self.0 & Self::IDEMPOTENT != 0
    }

    /// Whether the job is deleted after the first fire that succeeds on all its targets.
    pub fn is_ephemeral(self) -> bool {
        self.0 & Self::EPHEMERAL != 0
    }

    /// Where the `run_on` of the job comes from.
    pub fn run_on_origin(self) -> RunOnOrigin {
        if self.0 & Self::DEFAULT_RUN_ON != 0 {
            RunOnOrigin::Default
        } else if self.0 & Self::CHOSEN_RUN_ON != 0 {
            RunOnOrigin::Chosen
        } else {
            RunOnOrigin::Unknown
        }
    }

    /// Whether a file of `job apply` has disabled the job, and nobody has changed it since.
    pub fn is_disabled_by_file(self) -> bool {
        self.0 & Self::DISABLED_BY_FILE != 0
    }

    /// Whether the job starts in an empty directory if its user has no home. A job from before
    /// 0.9.0 starts in `/`, and may rely on that.
    pub fn has_empty_directory(self) -> bool {
        self.0 & Self::EMPTY_DIRECTORY != 0
    }

    /// These rules for a job that [has an empty directory](Self::has_empty_directory).
    pub fn with_empty_directory(self) -> Self {
        Self(self.0 | Self::EMPTY_DIRECTORY)
    }

    /// These rules with other origins.
    pub fn with_origins(self, run_on: RunOnOrigin, is_disabled_by_file: bool) -> Self {
        let mut bits = self.without_origins().0;
        if run_on == RunOnOrigin::Default {
            bits |= Self::DEFAULT_RUN_ON;
        }
        if run_on == RunOnOrigin::Chosen {
            bits |= Self::CHOSEN_RUN_ON;
        }
        if is_disabled_by_file {
            bits |= Self::DISABLED_BY_FILE;
        }
        Self(bits)
    }

    pub(in crate::store) fn without_origins(self) -> Self {
        Self(self.0 & (Self::IDEMPOTENT | Self::EPHEMERAL | Self::EMPTY_DIRECTORY))
    }

    /// The oldest schema of records with these rules.
    pub(in crate::store) fn schema(self) -> u16 {
        match self.run_on_origin() {
            _ if self.has_empty_directory() => Feature::EmptyDirectory.schema(),
            _ if self.is_disabled_by_file() => Feature::Origins.schema(),
            RunOnOrigin::Chosen => Feature::Origins.schema(),
            RunOnOrigin::Default => Feature::DefaultRunOn.schema(),
            RunOnOrigin::Unknown => 1,
        }
    }
}

/// What happens to a new run of a job while another one is open.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Overlap {
    /// Both are open at the same time.
    #[default]
    Allow,
    /// It is skipped.
    Forbid,
    /// It is queued, unless this many fires are queued already; then it is skipped.
    Queue(u8),
    /// The other one is ended, and then it starts.
    Replace,
}
