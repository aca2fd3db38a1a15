//! Reads a job as the API shows it, and keeps only what defines it.

use std::fmt;
use std::sync::LazyLock;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};

use super::request::ZONE;
use crate::ALL_FIELDS;

/// The keys that a file may need although they have their stored defaults.
const CHOSEN_KEYS: [&str; 2] = ["run_on", "shell"];

/// Each key that is read, and the value with which it is left out.
static KEYS: LazyLock<Vec<(&str, Value)>> = LazyLock::new(|| {
    let mut keys = vec![(ZONE, Value::Null)];
    for field in ALL_FIELDS {
        let mut default = Value::Null;
        if !CHOSEN_KEYS.contains(&field.key) {
            default = serde_json::from_str(field.stored_default).unwrap_or_default();
        }
        keys.push((field.key, default));
    }
    keys
});

/// The object of a job without its state, and without nearly all keys that have their stored
/// defaults. These are most of its keys, so it takes a fraction of the time to read and to compare.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ShownJob(pub Value);

impl ShownJob {
    /// The keys that are fields, with their values.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.0.as_object().into_iter().flatten().filter(|(key, _)| *key != ZONE)
    }
}

impl<'de> Deserialize<'de> for ShownJob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(JobVisitor)
    }
}

struct JobVisitor;

impl<'de> Visitor<'de> for JobVisitor {
    type Value = ShownJob;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a job")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<ShownJob, A::Error> {
        let mut kept = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let Some((_, default)) = KEYS.iter().find(|(known, _)| *known == key) else {
                entries.next_value::<IgnoredAny>()?;
                continue;
            };
            let value: Value = entries.next_value()?;
            if !value.is_null() && value != *default {
                kept.insert(key, value);
            }
        }
        Ok(ShownJob(kept.into()))
    }
}
