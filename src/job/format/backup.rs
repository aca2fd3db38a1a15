//! The line of a job in a backup. It has the complete definition and the values that a new cluster
//! needs to continue the job where the old cluster stopped.
//!
//! A job object from an API response, including Dkron's, can be read in the same way. Missing
//! values then count as if the job had never run.

use serde::Deserialize;
use serde_json::{Map, Value};

use bellwether_base::text::escape_control;
use bellwether_base::time::{Second, Wall};
use bellwether_json::object::{ToJson, json_struct};
use bellwether_json::rfc3339;

use super::canonical;
use super::render::{Counts, JobSilence};
use crate::dkron::match_keys;
use crate::error::DefinitionError;
use crate::fields::value::{FieldType, read};

json_struct! {
    /// The values of a job that a backup has in addition to its definition.
    pub struct Kept {
        #[serde(flatten)]
        /// The counts of the job's executions.
        pub counts: Counts,
        /// When the job was created, if known.
        #[serde(with = "rfc3339")]
        pub created_at: Option<Wall>,
        /// When the definition last changed, if known.
        #[serde(with = "rfc3339")]
        pub updated_at: Option<Wall>,
        /// The time from which `@every` counts, if known.
        #[serde(with = "rfc3339")]
        pub anchor: Option<Second>,
        /// The time up to which all due times are decided, if known.
        #[serde(with = "rfc3339")]
        pub decided_until: Option<Second>,
        /// Whether the job has failed, and no incident is open, as after an acknowledgement.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub acknowledged: bool,
        /// Whether the job starts in an empty directory, and not in `/`, if its user has no home.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub empty_directory: bool,
        /// The silences that have not ended.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub silences: Vec<JobSilence>,
    }
}

impl Kept {
    /// The anchor of a restored job. An export of Dkron has none, but its counts tell that a job
    /// with `@after` must not be due again.
    pub fn anchor_of(&self, schedule: &str) -> Option<Second> {
        let has_run = self.counts.success_count > 0 || self.counts.error_count > 0;
        if self.anchor.is_none() && has_run && bellwether_cron::is_after(schedule.as_bytes()) {
            return Some(Second(0));
        }
        self.anchor
    }
}

/// Appends the line of a job in a backup, without the newline.
///
/// # Panics
/// If `stored` was not returned by [`crate::Spec::to_bytes`].
pub fn render_kept(stored: &[u8], kept: &Kept, out: &mut Vec<u8>) {
    canonical::show(stored, out);
    kept.finish_object(out);
}

impl Kept {
    /// Removes the values that [`render_kept`] adds to the definition from `object`, and returns
    /// them.
    ///
    /// # Errors
    /// If a value has the wrong type.
    pub fn take(object: &mut Map<String, Value>) -> Result<Self, DefinitionError> {
        match_keys(object, Self::keys());
        // Dkron has this status for a job that is running there. It is not running here.
        if object.get("status").is_some_and(|status| status == "running") {
            object.remove("status");
        }
        let counts = Counts {
            success_count: take(object, "success_count", &(0..=u64::MAX))?,
            error_count: take(object, "error_count", &(0..=u64::MAX))?,
            missed_count: take(object, "missed_count", &(0..=u64::MAX))?,
            last_success: take(object, "last_success", &())?,
            last_error: take(object, "last_error", &())?,
            status: take(object, "status", &())?,
        };
        let acknowledged = take(object, "acknowledged", &())?;
        let empty_directory = take(object, "empty_directory", &())?;
        let silences = object.remove("silences").unwrap_or_default();
        let silences = Option::<Vec<JobSilence>>::deserialize(silences).map_err(|error| {
            DefinitionError::new("silences", escape_control(&error.to_string()))
        })?;
        let mut time = |key| take::<Option<Wall>>(object, key, &());
        Ok(Self {
            counts,
            created_at: time("created_at")?,
            updated_at: time("updated_at")?,
            anchor: time("anchor")?.map(Wall::second),
            decided_until: time("decided_until")?.map(Wall::second),
            acknowledged,
            empty_directory,
            silences: silences.unwrap_or_default(),
        })
    }
}

fn take<T: FieldType + Default>(
    object: &mut Map<String, Value>,
    key: &str,
    bounds: &T::Bounds,
) -> Result<T, DefinitionError> {
    let mut value = T::default();
    if let Some(json) = object.remove(key).filter(|json| !json.is_null()) {
        read(&mut value, key, &json, bounds)?;
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::fields::value::TIME_MAX;
    use crate::testing::{context, random_spec, random_totals};
    use crate::{Draft, Mode};
    use bellwether_json as json;

    #[test]
    fn the_line_of_a_backup_restores_the_same_job() {
        for seed in 0..2_000 {
            let rng = &mut Rng::new(seed);
            let spec = random_spec(rng);
            let totals = random_totals(rng);
            let at = |rng: &mut Rng| Wall(rng.below(TIME_MAX.0 as u64) as i64).second();
            let kept = Kept {
                counts: totals.counts,
                created_at: Some(totals.created_at),
                updated_at: rng.chance(1, 2).then_some(totals.updated_at),
                anchor: rng.chance(1, 2).then(|| at(rng)),
                decided_until: rng.chance(1, 2).then(|| at(rng)),
                acknowledged: rng.chance(1, 2),
                empty_directory: rng.chance(1, 2),
                silences: totals.planned_silences,
            };
            let mut line = Vec::new();
            render_kept(&spec.to_bytes(), &kept, &mut line);
            assert!(!line.contains(&b'\n'), "seed {seed}");
            let mut object = json::read_object(&line).unwrap();
            assert_eq!(Kept::take(&mut object), Ok(kept), "seed {seed}");
            let draft = Draft::of(object);
            let parsed = draft.finish(None, Mode::Replace, None, &context());
            let parsed = parsed.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert_eq!(parsed.canonical, spec.to_bytes(), "seed {seed}");
            assert_eq!(parsed.ignored, Vec::<String>::new(), "seed {seed}");
        }
    }

    #[test]
    fn invalid_values_are_refused_with_their_keys() {
        for (text, message) in [
            ("{}", ""),
            (r#"{"success_count":null,"last_error":null,"status":null}"#, ""),
            (r#"{"last_success":"0001-01-01T00:00:00Z","status":"running"}"#, ""),
            (
                r#"{"success_count":-1}"#,
                "success_count: must be an integer 0-18446744073709551615, not -1",
            ),
            (
                r#"{"last_error":7}"#,
                "last_error: must be a time of the years 1970-9999, such as \
                 \"2030-01-31T08:00:00Z\", not 7",
            ),
            (
                r#"{"anchor":"1969-12-31T23:59:59Z"}"#,
                "anchor: must be a time of the years 1970-9999, such as \"2030-01-31T08:00:00Z\"",
            ),
            (
                r#"{"status":"good"}"#,
                "status: must be \"\", \"success\", \"failed\" or \"partially_failed\"",
            ),
            (
                r#"{"status":[]}"#,
                "status: must be \"\", \"success\", \"failed\" or \"partially_failed\", not an \
                 array",
            ),
        ] {
            let read = Kept::take(&mut json::read_object(text.as_bytes()).unwrap());
            match read {
                Ok(kept) => assert_eq!((kept, message), (Kept::default(), ""), "{text}"),
                Err(refusal) => assert_eq!(refusal.to_string(), message, "{text}"),
            }
        }
    }
}
