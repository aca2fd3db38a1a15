//! What was added to the records and to the rules of `apply`, and with which schema.
//!
//! A record is written in the oldest schema that has all its features, and is applied by the rules
//! that all servers had at that time. The schemas of the keys of a job are in the table of fields.

/// Something that older schemas lack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    /// The state keeps the former names of nodes.
    FormerNames,
    /// Skips because the start deadline has passed.
    LateSkips,
    /// Skips in a row share one entry, and runs that could not start are skips.
    SharedSkips,
    /// The state keeps its past: former schedules, deleted jobs, interruptions and the audit trail.
    Past,
    /// Notifications, and their recipients in jobs.
    Notifications,
    /// The key `disabled_reason` of a job.
    DisabledReason,
    /// The entries of the audit trail are numbered, and a restore adds one for each job.
    AuditLog,
    /// The reasons of runs that have lacked memory.
    Memory,
    /// The events `output` and `resolved`, silent alerts, and reports of runs.
    Reports,
    /// A node has the program [`REQUEST`](bellwether_base::exec::REQUEST) for HTTP jobs.
    Request,
    /// Limits of a whole run.
    RunLimits,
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
    /// The audit log has the nodes that join or change, what a deletion ends, the deletions of
    /// ephemeral jobs, and what a request has overridden.
    FullAudit,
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
    /// The rules by which each node of a job keeps its own incidents, and their acknowledgement for
    /// one node.
    NodeIncidents,
    /// What the delivery of callbacks needs: more than ten retries, `finalCode`, `redirects`,
    /// signatures, tokens for URLs, and a change that withdraws a call.
    Callbacks,
    /// The job of an edited crontab line is recognised without the `if` around its guard.
    LineGuards,
    /// Retries and callbacks wait in the journal until the leader releases them. A rerun replaces a
    /// waiting retry, and the retry of a callback expires with its job.
    WaitingRuns,
    /// What records the end of a one-off job: the HTTP status of a run, the miss of a job that is
    /// stored too late, the success of a one-off time, and the separate limit for finished jobs.
    Endings,
    /// With `concurrency = replace`, a due time spares the runs of a drained node.
    DrainedRuns,
    /// A kill does not excuse a due time, and an acknowledgement remembers its node.
    UndoneWork,
    /// The job of a crontab line is recognised without the exit that follows its test.
    LineSkips,
    /// Dependent jobs follow a backfill also if a later rerun has to complete it.
    SplitBackfills,
    /// `bash` as the `shell` of a job.
    Bash,
    /// The state knows that a client has chosen the `run_on` of a job, and that a file of
    /// `job apply` has disabled it.
    Origins,
    /// The standing problems of a job whose runs get no file in `log_dir`, or that is now refused.
    JobProblems,
    /// The standing problem of a node whose data directory was copied.
    Copies,
    /// A call that has sent nothing is tried on other nodes, and a node that cannot reach a
    /// receiver is a standing problem.
    UnsentCalls,
    /// A rerun can have the condition that its work is still undone.
    UndoneReruns,
    /// A waiting retry follows an edit of its job, gives way to a newer run, and is held together
    /// with the queued runs while the job is disabled.
    YieldingRetries,
    /// A dependent job follows each node, the keys `parent_on` and `rolling`, and a pause that
    /// defers its due times.
    Steps,
    /// A restore brings back suspensions, silences and a pause; a failed backup and an empty start
    /// are standing problems.
    Backups,
    /// The state knows which jobs start in an empty directory if their user has no home.
    EmptyDirectory,
}

impl Feature {
    /// The oldest schema of records with this feature. It must never change.
    pub const fn schema(self) -> u16 {
        match self {
            Self::FormerNames | Self::LateSkips | Self::SharedSkips => 2,
            Self::Past => 4,
            Self::Notifications => 5,
            Self::DisabledReason => 6,
            Self::AuditLog | Self::Memory | Self::Reports | Self::Request | Self::RunLimits => 7,
            Self::Controls => 8,
            Self::Outcomes
            | Self::Leftovers
            | Self::Conditions
            | Self::Accounts
            | Self::FullAudit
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
            Self::NodeIncidents | Self::Callbacks | Self::LineGuards => 12,
            Self::WaitingRuns
            | Self::Endings
            | Self::DrainedRuns
            | Self::UndoneWork
            | Self::LineSkips
            | Self::SplitBackfills => 13,
            Self::Bash
            | Self::Origins
            | Self::JobProblems
            | Self::Copies
            | Self::UnsentCalls
            | Self::UndoneReruns
            | Self::YieldingRetries
            | Self::Steps
            | Self::Backups => 14,
            Self::EmptyDirectory => 15,
        }
    }

    /// Whether `schema` has this feature.
    pub const fn is_in(self, schema: u16) -> bool {
        schema >= self.schema()
    }
}
