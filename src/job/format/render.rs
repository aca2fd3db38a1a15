//! The job object in API responses: the definition, followed by values that the cluster sets, such
//! as run counts.
//!
//! The definition is copied from its stored bytes without parsing them, so that long lists are
//! cheap.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use bellwether_base::time::Wall;
use bellwether_json::object::{JsonSchema, ToJson, json_struct};
use bellwether_json::rfc3339;
use bellwether_json::string::JsonStr;

use super::canonical;
use crate::fields::value::{FieldType, Word};

json_struct! {
    /// The values of a job object that the cluster sets. A time is null if there is no such event.
    pub struct RunTotals {
        #[serde(flatten)]
        /// The counts of the job's executions.
        pub counts: Counts,
        /// The next due time.
        #[serde(with = "rfc3339")]
        pub next: Option<Wall>,
        /// The jobs that run after this one.
        pub dependent_jobs: Vec<JsonStr<'static>>,
        /// The version of the definition, which increases with every change.
        pub version: u64,
        /// When the job was created.
        #[serde(with = "rfc3339")]
        pub created_at: Wall,
        /// When the definition last changed.
        #[serde(with = "rfc3339")]
        pub updated_at: Wall,
        /// How the last ten runs ended, newest last, a letter each: s for succeeded, f for failed,
        /// t for timed out, k for killed, l for lost and m for missed.
        pub recent: JsonStr<'static>,
        /// How many times the job has failed since its last success.
        pub failures_in_a_row: u32,
        /// The silence of the job, while it lasts.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub silence: Option<JobSilence>,
        /// The silences that begin later, soonest first.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub planned_silences: Vec<JobSilence>,
        /// Notifications about the job that could not be delivered yet. Only the object of one job
        /// has them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub undelivered: Vec<UndeliveredNotification>,
        /// Messages about parts of the definition that do not work as written.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<JsonStr<'static>>,
    }

    /// A time in which no notifications about a job are sent.
    pub struct JobSilence {
        /// When it begins.
        #[serde(with = "rfc3339")]
        pub since: Wall,
        /// When it ends.
        #[serde(with = "rfc3339")]
        pub until: Wall,
        /// Who requested it.
        pub author: JsonStr<'static>,
        /// Why.
        pub note: JsonStr<'static>,
    }

    /// The oldest notification about a job that a recipient should have got by now.
    pub struct UndeliveredNotification {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// Who is to get it: mail addresses, a program, or the server of a URL. Only its kind if
        /// the caller may not know it.
        pub to: JsonStr<'static>,
        /// Since when it has been waiting.
        #[serde(with = "rfc3339")]
        pub since: Wall,
        /// Why the last attempt of the leader has failed, if the caller may know the recipient.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub reason: JsonStr<'static>,
    }

    /// The counts and the latest outcomes of a job's runs.
    #[derive(Copy)]
    pub struct Counts {
        /// How many runs succeeded.
        pub success_count: u64,
        /// How many runs failed, were killed, timed out or are lost. Retries don't count.
        pub error_count: u64,
        /// How many due times and runs were skipped or missed.
        pub missed_count: u64,
        /// When a run last succeeded.
        #[serde(with = "rfc3339")]
        pub last_success: Option<Wall>,
        /// When a run last ended without success.
        #[serde(with = "rfc3339")]
        pub last_error: Option<Wall>,
        /// How the last run ended; empty if there was none.
        pub status: Status,
    }

    /// The keys of a job object that a client gets only if it names them.
    pub struct NamedKeys {
        /// The number of open runs, if fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub open_runs: Option<usize>,
        /// The schedule in words, if fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub schedule_text: Option<JsonStr<'static>>,
        /// The job as a job file, if fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub file: Option<JsonStr<'static>>,
    }
}

impl NamedKeys {
    /// Adds the keys to the job object at the end of `out`.
    pub fn add_to(&self, out: &mut Vec<u8>) {
        if out.pop_if(|last| *last == b'}').is_some() {
            self.finish_object(out);
        }
    }
}

/// The outcome of the newest finished fire of a job. Fires that certainly started no run are
/// ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Status {
    /// No fire has finished yet.
    #[default]
    Untriggered,
    /// All runs of the fire succeeded.
    Success,
    /// Some runs of the fire succeeded.
    PartiallyFailed,
    /// No run of the fire succeeded.
    Failed,
}

impl Status {
    /// Whether some run of the fire has failed.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::PartiallyFailed)
    }
}

impl Word for Status {
    const WORDS: &'static [(Self, &'static str)] = &[
        (Self::Untriggered, ""),
        (Self::Success, "success"),
        (Self::Failed, "failed"),
        (Self::PartiallyFailed, "partially_failed"),
    ];
}

impl Serialize for Status {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Status {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_word(&String::deserialize(deserializer)?).unwrap_or_default())
    }
}

impl JsonSchema for Status {
    fn schema() -> Value {
        Self::json_schema(&())
    }
}

/// The keys under which two definitions are shown with different values, and these values. Both are
/// given in their canonical form.
pub fn differences(old: &[u8], new: &[u8]) -> Vec<(String, Value, Value)> {
    let shown = |stored| {
        let mut out = Vec::new();
        canonical::show(stored, &mut out);
        out.push(b'}');
        serde_json::from_slice::<Map<String, Value>>(&out).unwrap_or_default()
    };
    let mut old = shown(old);
    let new = shown(new);
    let mut all: Vec<_> = new
        .into_iter()
        .map(|(key, new)| {
            let old = old.remove(&key).unwrap_or_default();
            (key, old, new)
        })
        .filter(|(_, old, new)| old != new)
        .collect();
    // This key repeats others.
    if all.len() > 1 {
        all.retain(|(key, ..)| key != "executor_config");
    }
    all
}

/// Appends a job object to `out`.
///
/// # Panics
/// If `stored` was not returned by [`crate::Spec::to_bytes`].
pub fn render(stored: &[u8], totals: &RunTotals, out: &mut Vec<u8>) {
    canonical::show(stored, out);
    totals.finish_object(out);
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::Spec;
    use crate::dkron::env_text;
    use crate::testing::{random_spec, random_totals};
    use bellwether_json as json;
    use bellwether_json::pretty::{Pretty, pretty};

    #[test]
    fn the_job_object_has_every_key_once_and_in_order() {
        let spec = Spec {
            name: "a".into(),
            command: "echo \"x\"".into(),
            env: [("A".to_owned(), "1,2".to_owned()), ("B".to_owned(), String::new())].into(),
            ..Spec::default()
        };
        let totals = RunTotals {
            counts: Counts {
                success_count: 3,
                last_success: Some(Wall(1_500)),
                status: Status::PartiallyFailed,
                ..Counts::default()
            },
            version: 7,
            ..RunTotals::default()
        };
        let mut out = Vec::new();
        render(&spec.to_bytes(), &totals, &mut out);
        let keys = concat!(
            r#"{"id":"a","name":"a","displayname":"","timezone":"","schedule":"","#,
            r#""command":"echo \"x\"","shell":false,"owner":"","owner_email":"","#,
            r#""run_as_user":"","disabled":false,"tags":{},"metadata":{},"retries":0,"#,
            r#""parent_job":"","processors":{},"concurrency":"allow","executor":"shell","#,
            r#""executor_config":{"command":"echo \"x\"","shell":"false","env":"A=1,2,B="},"#,
            r#""ephemeral":false,"starts_at":null,"expires_at":null,"env":{"A":"1,2","B":""},"#,
            r#""payload":"","cwd":"","timeout":"","kill_grace":"10s","start_deadline":"1m0s","#,
            r#""catchup":"latest","catchup_window":"","catchup_max":100,"retry_backoff":"1s","#,
            r#""run_on":"all","queue_max":0,"limits":{},"output_limit":16777216,"keep":100,"#,
            r#""idempotent":false,"notify":[],"expect":"","warn_after":"","note":"","#,
            r#""disabled_reason":"","success_codes":[0],"secrets":{},"#,
            r#""disabled_until":null,"lock":"","lock_slots":1,"lock_scope":"cluster","#,
            r#""lock_timeout":"24h0m0s","kill_leftovers":false,"run_as_uid":null,"#,
            r#""source_file":"","source_disabled":false,"#,
            r#""unit":"","spread":"","skip_codes":[],"params":{},"#,
            r#""parent_on":"success","rolling":0"#,
        );
        let totals = concat!(
            r#","success_count":3,"error_count":0,"#,
            r#""missed_count":0,"last_success":"1970-01-01T00:00:01.500Z","last_error":null,"#,
            r#""status":"partially_failed","next":null,"dependent_jobs":[],"version":7,"#,
            r#""created_at":"1970-01-01T00:00:00Z","updated_at":"1970-01-01T00:00:00Z","#,
            r#""recent":"","failures_in_a_row":0}"#,
        );
        assert_eq!(String::from_utf8(out).unwrap(), format!("{keys}{totals}"));
    }

    #[test]
    fn random_jobs_are_valid_json_with_and_without_indentation() {
        for seed in 0..2_000 {
            let mut rng = Rng::new(seed);
            let spec = random_spec(&mut rng);
            let totals = random_totals(&mut rng);
            let mut out = Vec::new();
            render(&spec.to_bytes(), &totals, &mut out);
            let object = json::read_object(&out).unwrap_or_else(|e| panic!("seed {seed}: {e}"));
            assert_eq!(object["version"], totals.version, "seed {seed}");
            let config = &object["executor_config"];
            for key in ["command", "cwd", "timeout"] {
                let shown = config.get(key).and_then(|text| text.as_str()).unwrap_or_default();
                assert_eq!(object[key], shown, "seed {seed}");
            }
            let shell = object["shell"].to_string().replace('"', "");
            assert_eq!(config["shell"], shell, "seed {seed}");
            let pairs = config.get("env").and_then(|text| text.as_str()).unwrap_or_default();
            assert_eq!(pairs, env_text(&spec.env), "seed {seed}");
            assert_eq!(object.contains_key("warnings"), !totals.warnings.is_empty(), "seed {seed}");
            let indented = json::read_object(&pretty(&out));
            assert_eq!(indented, Ok(object), "seed {seed}");

            // The same input in pieces, as in a long list.
            let mut pieces = Vec::new();
            let mut state = Pretty::default();
            for piece in out.chunks(1 + rng.below(7) as usize) {
                state.feed(piece, &mut pieces);
            }
            state.finish(&mut pieces);
            assert_eq!(pieces, pretty(&out), "seed {seed}");
        }
    }

    /// This happens after a downgrade. The job stays in the list, with an error message.
    #[test]
    fn a_definition_of_a_newer_version_is_shown_with_an_error() {
        for (stored, why) in [
            (
                r#"{"name":"a","colour":"red","keep":7}"#,
                r#"has the key \"colour\", which only a newer version of bellwether knows"#,
            ),
            (
                r#"{"name":"a","keep":0,"colour":{"b":[1]}}"#,
                r#"has the key \"colour\", which only a newer version of bellwether knows"#,
            ),
        ] {
            let mut out = Vec::new();
            render(stored.as_bytes(), &RunTotals::default(), &mut out);
            let start = format!(
                r#"{{"id":"a","name":"a","error":"the stored definition {why}","success_count":0,"#
            );
            let shown = String::from_utf8(out).unwrap();
            assert!(shown.starts_with(&start), "{shown}");
            assert!(json::read_object(shown.as_bytes()).is_ok(), "{shown}");
        }
        render(b"[]", &RunTotals::default(), &mut Vec::new());
    }
}
