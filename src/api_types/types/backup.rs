//! The responses about backups and restores.

use std::collections::BTreeMap;

use serde_json::Value;

use bellwether_base::ident::ClusterId;
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_json::object::json_struct;
use bellwether_json::rfc3339;
use bellwether_scheduler::store::SettledBackups;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

json_struct! {
    /// The first line of a backup.
    pub struct BackupHeader {
        /// Up to when the backups of other clusters were acknowledged.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub acknowledged_until: Option<Wall>,
        /// The id of the cluster, in hexadecimal.
        pub cluster: JsonStr<'static>,
        /// The name of the format.
        pub format: JsonStr<'static>,
        /// The journal index of the last change that the backup has.
        pub index: u64,
        /// The pause of the cluster, if it had one.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub pause: Option<BackupPause>,
        /// The ids of the clusters of which this one has restored a backup.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub restored: Vec<JsonStr<'static>>,
        /// When the backup was made.
        #[serde(with = "rfc3339")]
        pub time: Wall,
        /// The version of the format.
        pub version: u64,
        /// The addresses of the voters that have one, by their names.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub voters: BTreeMap<JsonStr<'static>, JsonStr<'static>>,
    }

    /// The pause in a backup.
    pub struct BackupPause {
        /// Who requested it.
        pub author: JsonStr<'static>,
        /// Why.
        pub note: JsonStr<'static>,
        /// Whether its end drops its due times.
        pub skips: bool,
        /// When it ends by itself.
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
    }

    /// The last line of a backup.
    pub struct BackupFooter {
        /// The name of the format.
        pub end: JsonStr<'static>,
        /// The number of jobs.
        pub jobs: u64,
    }

    /// What a restore did with a job, or would do.
    pub struct RestoredJob<'a> {
        /// The name of the job, if it is known.
        pub name: Option<JsonStr<'a>>,
        /// created, replaced, unchanged, removed, left_out or skipped; or pause.
        pub result: Keyword<RestoreResult>,
        /// Messages about parts of the definition that do not work as written, and about what
        /// becomes of a suspension, a silence or a pause.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<JsonStr<'a>>,
        /// Why the job was left out.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub error: Option<JsonStr<'a>>,
        /// In a dry run: the next due time.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub next: Option<Option<Wall>>,
        /// What differs from the replaced job. Without dry-run, only the first 10,000 jobs have it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub changes: Option<Vec<JobDifference>>,
    }

    /// A value that a restore changes. The strings in `old` and `new` are not escaped.
    pub struct JobDifference {
        /// The key in the job object.
        pub key: JsonStr<'static>,
        /// The value before the restore.
        pub old: Value,
        /// The value after it.
        pub new: Value,
    }
}

keywords! {
    /// What a restore does with a job.
    pub enum RestoreResult {
        /// There was no job of this name.
        Created = "created",
        /// The job had another definition.
        Replaced = "replaced",
        /// The job is deleted.
        Removed = "removed",
        /// The definition is not valid.
        LeftOut = "left_out",
        /// The job was already as wanted.
        Unchanged = "unchanged",
        /// A file of a node defines the job, so a restore does not.
        Skipped = "skipped",
        /// This is no job. Its warning says what becomes of the pause in the backup.
        Pause = "pause",
    }
}

impl BackupHeader {
    /// `None` if the line names no cluster.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        parse_cluster(&self.cluster)
    }

    /// The backups that are no problem once this one is restored.
    pub fn settles(&self) -> SettledBackups {
        let clusters = self.restored.iter().chain([&self.cluster]);
        let restored = clusters.filter_map(parse_cluster).collect();
        let until = self.acknowledged_until.unwrap_or_default();
        let mut limited = SettledBackups::default();
        limited.add(&SettledBackups { until, restored });
        limited
    }
}

fn parse_cluster(id: &JsonStr<'_>) -> Option<ClusterId> {
    u64::from_str_radix(id.raw(), 16).ok().map(ClusterId)
}

impl<'a> RestoredJob<'a> {
    /// The result of a job, without details.
    pub fn new(name: &'a str, result: RestoreResult) -> Self {
        Self { name: Some(name.into()), result: result.into(), ..Self::default() }
    }
}

impl JobDifference {
    /// The difference under `key`.
    pub fn new(key: &str, old: Value, new: Value) -> Self {
        Self { key: key.to_owned().into(), old, new }
    }

    /// One for each key with its old and its new value.
    pub fn all(differences: Vec<(String, Value, Value)>) -> Vec<Self> {
        differences.into_iter().map(|(key, old, new)| Self { key: key.into(), old, new }).collect()
    }

    /// The difference between two times; `None` if they are equal.
    pub fn of_times(key: &str, old: Option<Wall>, new: Option<Wall>) -> Option<Self> {
        if old == new {
            return None;
        }
        Some(Self::new(key, time_value(old), time_value(new)))
    }
}

fn time_value(time: Option<Wall>) -> Value {
    match time {
        Some(time) => civil::format_utc(time).into(),
        None => Value::Null,
    }
}
