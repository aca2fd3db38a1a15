//! The features that a script uses, as words: each verb, each key, and `KEY=WORD` with the first
//! word of each text. `relink` stands for an edit of `parent_job`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::super::script::Script;

pub(super) struct Words(BTreeSet<String>);

impl Words {
    pub(super) fn of(script: &Script) -> Self {
        let mut words = Self(BTreeSet::new());
        for line in &script.lines {
            words.0.insert(line.verb.clone());
            words.add_keys(&line.keys);
            if line.verb == "edit" && line.keys["keys"]["parent_job"].is_string() {
                words.0.insert("relink".to_owned());
            }
        }
        words
    }

    fn add_keys(&mut self, object: &Value) {
        for (key, value) in object.as_object().into_iter().flatten() {
            if let Value::String(text) = value {
                self.0.insert(format!("{key}={}", text.split(' ').next().unwrap_or_default()));
            }
            if !matches!(value, Value::Null | Value::Bool(false)) {
                self.0.insert(key.clone());
            }
            self.add_keys(value);
        }
    }

    /// Whether it has all of the `wanted` words. Spaces separate them, and bars their alternatives.
    pub(super) fn has(&self, wanted: &str) -> bool {
        wanted.split_whitespace().all(|any| any.split('|').any(|word| self.0.contains(word)))
    }
}
