//! What was added to the records and to the messages between nodes, and with which schema.
//!
//! Nodes are upgraded one by one. So a feature is used only if all nodes that it concerns read its
//! schema: see `State::supports` and `Member::supports` in the module `store`. The schemas of the
//! keys of a job are in the table of fields.

use crate::added::Gate;

/// Something that older nodes do not know, up to schema 11. A later feature is a constant of
/// [`Gate`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    /// The state keeps the former names of nodes.
    FormerNames,
    /// Skips because the start deadline has passed.
    LateSkips,
    /// A node reads the output of its runs for another node.
    Outputs,
    /// Skips in a row share one entry, and runs that could not start are skips.
    SharedSkips,
    /// A node writes the output of a run to its logs when the leader requests it.
    Publish,
    /// The state keeps its past: former schedules, deleted jobs, interruptions and the audit trail.
    Past,
    /// The field `X-Unchanged` in the response to a forwarded request.
    Unchanged,
    /// Notifications, and their recipients in jobs.
    Notifications,
    /// The key `disabled_reason` of a job.
    DisabledReason,
    /// The entries of the audit trail are numbered, and a restore adds one for each job.
    AuditLog,
    /// A leader serves all reads for other servers, and refuses a request that was meant for
    /// another epoch.
    Forward,
    /// The reasons of runs that have lacked memory.
    Memory,
    /// Notifications about nodes.
    NodeAlerts,
    /// The events `output` and `resolved`, silent alerts, and reports of runs.
    Reports,
    /// A node has the program [`REQUEST`](bellwether_base::exec::REQUEST) for HTTP jobs.
    Request,
    /// Limits of a whole run.
    RunLimits,
    /// A node finds the processes of a run by more than their process group.
    Tracking,
    /// Locks, reruns, former versions and rollbacks, silences, and pauses and disabled jobs that
    /// end by themselves.
    Controls,
    /// Ended runs keep their version, and lost runs their start. A rerun does not count for `keep`,
    /// and that of an older due time leaves the status of its job. An entry of skips has no other
    /// due time in its range. The runs of a deleted job count for the next job of that name.
    /// A silence may be planned.
    /// That a recipient knows of missed due times is kept apart from the alert of the job.
    Outcomes,
    /// The key `kill_leftovers` of a job. A node lists and ends what its ended runs have left.
    Leftovers,
    /// Nodes report what keeps them from working, and runs without a process move to other nodes.
    Conditions,
    /// The key `run_as_uid` of a job.
    Accounts,
    /// A leader drops a forwarded request whose caller has lost its rights.
    Revocation,
    /// The audit log has the nodes that join or change, what a deletion ends, the deletions of
    /// ephemeral jobs, and what a request has overridden.
    FullAudit,
    /// The author of a record may name the user who has logged in, or the sign-on proxy.
    Persons,
    /// The hash of a request with an idempotency key includes its whole path.
    WholeKeys,
    /// The audit log masks the secrets in `executor_config` whatever the executor is.
    MasksByKey,
    /// Nodes deliver the jobs of their files, and a restore can keep every suspension.
    NodeFiles,
    /// The key `unit` of a job.
    Units,
    /// The key `spread` of a job.
    Spread,
    /// The key `skip_codes` of a job.
    SkipCodes,
    /// The key `params` of a job, and `parent` in `run_on`. A fire keeps its inputs.
    Inputs,
    /// The schedule `@after`.
    After,
    /// A due time is skipped only by a waiver. Owed work waits for its turn, a node that returns
    /// catches up, a rerun names its original, and a corrected clock repeats nothing.
    OwedWork,
    /// Nodes report about their hosts, and the state has the standing problems.
    Problems,
    /// The audit log masks an invalid URL as a whole, a name that may hold a value, and a password
    /// in a command or a query.
    MasksByType,
    /// No job of a crontab has a credential in its name, and a silence ends with a change of user.
    Privacy,
    /// The reasons of a unit that has not succeeded, and of a run that a shutdown has ended.
    SystemdReasons,
    /// The state knows which one-off times have run. A success keeps an ephemeral job that has got
    /// another one, and the audit log does not repeat the definition of one that it deletes.
    OneOffs,
    /// The reason of a run that was missed at the `max-running` of its node.
    FullNodes,
    /// The state knows whether a client has chosen the `run_on` of a job.
    DefaultRunOn,
    /// The state has the incidents of each job, and they can be acknowledged.
    Incidents,
    /// Announced stops, drains with an end, transient workers, and the catch-up of retries.
    Absences,
    /// The audit log shows some words that only look like passwords, such as the tag of an image.
    NarrowMasks,
    /// The umask that all lines of a crontab get does not make one an edit of another.
    LineUmasks,
    /// A manual run divides an entry of skips even if it has the second of one of them.
    DividedSkips,
}

impl Feature {
    /// The oldest schema of records with this feature. It must never change.
    pub const fn schema(self) -> u16 {
        match self {
            Self::FormerNames | Self::LateSkips | Self::Outputs | Self::SharedSkips => 2,
            Self::Publish => 3,
            Self::Past | Self::Unchanged => 4,
            Self::Notifications => 5,
            Self::DisabledReason => 6,
            Self::AuditLog
            | Self::Forward
            | Self::Memory
            | Self::NodeAlerts
            | Self::Reports
            | Self::Request
            | Self::RunLimits
            | Self::Tracking => 7,
            Self::Controls => 8,
            Self::Outcomes
            | Self::Leftovers
            | Self::Conditions
            | Self::Accounts
            | Self::Revocation
            | Self::FullAudit
            | Self::Persons
            | Self::WholeKeys
            | Self::MasksByKey
            | Self::NodeFiles
            | Self::Units
            | Self::Spread
            | Self::SkipCodes
            | Self::Inputs
            | Self::After => 9,
            Self::OwedWork
            | Self::Problems
            | Self::MasksByType
            | Self::Privacy
            | Self::SystemdReasons => 10,
            Self::OneOffs
            | Self::FullNodes
            | Self::DefaultRunOn
            | Self::Incidents
            | Self::Absences
            | Self::NarrowMasks
            | Self::LineUmasks
            | Self::DividedSkips => 11,
        }
    }

    /// Whether a node that reads records of `schema` has this feature.
    pub const fn is_in(self, schema: u16) -> bool {
        Gate::from_schema(self.schema()).is_in(schema)
    }
}

impl From<Feature> for Gate {
    fn from(feature: Feature) -> Self {
        Self::from_schema(feature.schema())
    }
}
