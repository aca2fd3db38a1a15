//! The values of the fields that say which runs a job has, and where.

use serde_json::{Value, json};

use super::value::{FieldType, Invalid, Word};

/// Most nodes on which a job may run at one due time.
pub const TARGETS_MAX: u64 = 1_024;

/// What happens to a new run while another run of the same job is open.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Concurrency {
    /// Both runs overlap.
    #[default]
    Allow,
    /// The new run is skipped.
    Forbid,
    /// The new run starts after the other one has ended. At most `queue_max` wait.
    Queue,
    /// The other run is ended, and then the new one starts.
    Replace,
}

impl Word for Concurrency {
    const WORDS: &'static [(Self, &'static str)] = &[
        (Self::Allow, "allow"),
        (Self::Forbid, "forbid"),
        (Self::Queue, "queue"),
        (Self::Replace, "replace"),
    ];
}

/// Which due times missed during an outage still run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Catchup {
    /// The newest due time runs.
    #[default]
    Latest,
    /// The newest `catchup_max` due times run.
    All,
    /// No missed due time runs.
    Skip,
}

impl Word for Catchup {
    const WORDS: &'static [(Self, &'static str)] =
        &[(Self::Latest, "latest"), (Self::All, "all"), (Self::Skip, "skip")];
}

/// After which results of its parent a dependent job starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ParentOn {
    /// After a success.
    #[default]
    Success,
    /// After the parent, or a job above it, has failed, timed out, been killed or been lost.
    Failure,
    /// After either, and after a run with nothing to do.
    Always,
}

impl Word for ParentOn {
    const WORDS: &'static [(Self, &'static str)] =
        &[(Self::Success, "success"), (Self::Failure, "failure"), (Self::Always, "always")];
}

/// On how many of the matching nodes a job runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RunOn {
    /// On all matching nodes.
    #[default]
    All,
    /// On one node.
    Any,
    /// On this number of nodes, 1–[`TARGETS_MAX`].
    Count(u64),
    /// On those where the parent job has succeeded.
    Parent,
}

impl FieldType for RunOn {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        *self = match json.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("all") => Self::All,
            Some("any") => Self::Any,
            Some("parent") => Self::Parent,
            _ => {
                let mut count = 0;
                count.read(json, &(1..=TARGETS_MAX))?;
                Self::Count(count)
            }
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::All => out.extend_from_slice(b"\"all\""),
            Self::Any => out.extend_from_slice(b"\"any\""),
            Self::Parent => out.extend_from_slice(b"\"parent\""),
            Self::Count(count) => count.write(out),
        }
    }

    fn describe((): &()) -> String {
        format!("\"all\", \"any\", \"parent\" or a number 1-{TARGETS_MAX}")
    }

    fn json_schema((): &()) -> Value {
        let range = u64::json_schema(&(1..=TARGETS_MAX));
        json!({
            "type": ["string", "integer"],
            "pattern": "^(all|any|parent)$",
            "minimum": range["minimum"],
            "maximum": range["maximum"],
        })
    }
}
