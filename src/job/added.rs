//! The place for what would otherwise extend a released type of this crate.
//!
//! A program for a released version may name every variant of [`Feature`](crate::Feature), and
//! every field of [`Spec`](crate::Spec). So these types never grow. A new feature is a constant of
//! [`Gate`], and a new key of a job is a field of [`AddedKeys`](crate::AddedKeys).

/// Something that older nodes do not know: a [`Feature`](crate::Feature), or one of the constants
/// here.
#[derive(Clone, Copy, Debug)]
pub struct Gate {
    schema: u16,
}

impl Gate {
    /// The rules by which each node of a job keeps its own incidents, and their acknowledgement for
    /// one node.
    pub const NODE_INCIDENTS: Self = Self { schema: 12 };
    /// What the delivery of callbacks needs: more than ten retries, `finalCode`, `redirects`,
    /// signatures, tokens for URLs, and a change that withdraws a call.
    pub const CALLBACKS: Self = Self { schema: 12 };
    /// The job of an edited crontab line is recognised without the `if` around its guard.
    pub const LINE_GUARDS: Self = Self { schema: 12 };
    /// The lists about several jobs select them by name, metadata and tags.
    pub const SELECTORS: Self = Self { schema: 12 };
    /// Retries and callbacks wait in the journal until the leader releases them. A rerun replaces a
    /// waiting retry, and the retry of a callback expires with its job.
    pub const WAITING_RUNS: Self = Self { schema: 13 };
    /// What records the end of a one-off job: the HTTP status of a run, the miss of a job that is
    /// stored too late, the success of a one-off time, and the separate limit for finished jobs.
    pub const ENDINGS: Self = Self { schema: 13 };
    /// The lists about several jobs select them by kind, receiver, stage and HTTP status.
    pub const CALLBACK_FILTERS: Self = Self { schema: 13 };
    /// With `concurrency = replace`, a due time spares the runs of a drained node.
    pub const DRAINED_RUNS: Self = Self { schema: 13 };
    /// A kill does not excuse a due time, and an acknowledgement remembers its node.
    pub const UNDONE_WORK: Self = Self { schema: 13 };
    /// The job of a crontab line is recognised without the exit that follows its test.
    pub const LINE_SKIPS: Self = Self { schema: 13 };
    /// Dependent jobs follow a backfill also if a later rerun has to complete it.
    pub const SPLIT_BACKFILLS: Self = Self { schema: 13 };

    pub(crate) const fn from_schema(schema: u16) -> Self {
        Self { schema }
    }

    /// The oldest schema of records with this feature. It must never change.
    pub const fn schema(self) -> u16 {
        self.schema
    }

    /// Whether a node that reads records of `schema` has this feature.
    pub const fn is_in(self, schema: u16) -> bool {
        schema >= self.schema
    }
}
