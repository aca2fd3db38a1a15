//! What the state knows of the definition of a job without parsing it.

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

/// The keys `idempotent` and `ephemeral` of a job, and whether its `run_on` is the default. There
/// may be 100,000 jobs, so this takes one byte.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EndRules(pub(in crate::store) u8);

impl EndRules {
    const IDEMPOTENT: u8 = 1;
    const EPHEMERAL: u8 = 2;
    const DEFAULT_RUN_ON: u8 = 4;
    /// All bits that have a meaning.
    pub(in crate::store) const ALL: u8 = Self::IDEMPOTENT | Self::EPHEMERAL | Self::DEFAULT_RUN_ON;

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

    /// Whether it is known that no client has chosen `run_on`. The definition does not say that.
    pub fn has_default_run_on(self) -> bool {
        self.0 & Self::DEFAULT_RUN_ON != 0
    }

    /// Sets [`EndRules::has_default_run_on`].
    pub fn with_default_run_on(self, is_default: bool) -> Self {
        let others = self.0 & !Self::DEFAULT_RUN_ON;
        Self(if is_default { others | Self::DEFAULT_RUN_ON } else { others })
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
