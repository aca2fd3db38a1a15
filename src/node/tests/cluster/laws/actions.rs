//! The verbs of a script for the laws. The hosts are `h1`, `h2` and so on; servers run no jobs.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::tests::witness::Behaviour;

/// The keys of a job, as the API has them.
pub(super) type Keys = Map<String, Value>;

/// A further key of a job: the host that defines it in a file.
pub(super) const FILE: &str = "file";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Action {
    /// One server and one host, unless the script begins with this.
    Cluster {
        servers: Option<usize>,
        hosts: Option<usize>,
    },
    Job(Keys),
    /// It concerns the processes that start from now on.
    Process(Behaviour),
    /// A null removes its key. The job of a file is always edited there.
    Edit {
        job: String,
        keys: Keys,
        #[serde(default)]
        way: Way,
    },
    /// Undoes the last change of the job's keys.
    Rollback {
        job: String,
    },
    Backup,
    Restore,
    Run {
        job: String,
    },
    /// Does what `bellwether rerun JOB` does. With `by_id`, it also repeats lost and killed runs.
    Rerun {
        job: String,
        #[serde(default)]
        by_id: bool,
    },
    Backfill {
        job: String,
        due_s: i64,
    },
    Ack {
        job: String,
    },
    /// Kills the oldest open run of the job, whether it waits or runs.
    Kill {
        job: String,
        node: Option<String>,
    },
    /// Gives up each open run of a host that is away.
    Forget {
        node: String,
    },
    Disable {
        job: String,
    },
    Enable {
        job: String,
    },
    Pause {
        #[serde(default)]
        skip: bool,
    },
    Unpause,
    Drain {
        node: String,
    },
    Undrain {
        node: String,
    },
    Outage {
        node: String,
        seconds: i64,
        #[serde(default)]
        of: Outage,
    },
    /// The agent of the leader dies.
    Failover {
        seconds: i64,
    },
    /// The operator repairs everything, and ends each suspension.
    End,
}

/// How a changed definition reaches the cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Way {
    #[default]
    Patch,
    Put,
    Apply,
}

/// What a host loses.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outage {
    #[default]
    Agent,
    Network,
    Power,
}

pub(super) fn host_name(number: usize) -> String {
    format!("h{}", number + 1)
}

/// The value of a key that is a text; empty if the job lacks it.
pub(super) fn word<'a>(keys: &'a Keys, key: &str) -> &'a str {
    keys.get(key).and_then(Value::as_str).unwrap_or_default()
}
