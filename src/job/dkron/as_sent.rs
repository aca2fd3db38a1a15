//! The spelling of values that a client sent. Clients such as Terraform compare the job that they
//! receive with the one that they sent, and change the job again if the two differ.
//!
//! A definition stores the meaning of each value in its canonical form. It also keeps the text that
//! was sent, if that text differs and still has the same meaning. A job object shows the text that
//! was sent. The time zone is the only value whose meaning such a text may hide, so the job object
//! then has it under the key `zone`.

use serde_json::{Map, Value};

use bellwether_json::write::push_text;

use crate::fields::part_names::shown_part;
use crate::fields::value::MASK;
use crate::spec::SentValues;

/// The key of Dkron's form of the command and its settings.
pub(crate) const CONFIG: &str = "executor_config";

impl SentValues {
    /// Whether every value is in canonical form.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Appends the values as a JSON object.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        push_object(out, &self.values);
    }

    /// The value that was sent under `key`, if it is not in canonical form.
    pub(crate) fn get(&self, key: &str) -> Option<&Value> {
        self.values.get(key)
    }

    /// Dkron's keys, if the client sent other keys or values than those of the canonical form.
    pub(crate) fn config(&self) -> Option<&Map<String, Value>> {
        self.get(CONFIG)?.as_object()
    }

    /// The variables as the client sent them in `executor_config`.
    fn env(&self) -> Option<&str> {
        self.config()?.get("env")?.as_str()
    }

    /// The values without secrets.
    pub(crate) fn masked(&self) -> Self {
        let mut masked = self.clone();
        if let Some(processors) = masked.values.get_mut("processors") {
            mask_texts(processors);
        }
        if let (Some(env), Some(config)) = (self.env(), masked.values.get_mut(CONFIG)) {
            config["env"] = masked_pairs(env).into();
        }
        masked
    }

    /// Puts the stored strings in the place of those that [`SentValues::masked`] returns.
    pub(crate) fn unmask(&self, request: &mut Map<String, Value>) {
        if self.get("processors").is_none() && self.env().is_none() {
            return;
        }
        let masked = self.masked();
        let processors = request.get_mut("processors");
        if let (Some(processors), Some(stored)) = (processors, self.get("processors"))
            && Some(&*processors) == masked.get("processors")
        {
            processors.clone_from(stored);
        }
        let env = request.get_mut(CONFIG).and_then(|config| config.get_mut("env"));
        if let (Some(env), Some(stored)) = (env, self.env())
            && env.as_str() == masked.env()
        {
            *env = stored.into();
        }
    }
}

/// Replaces all strings in `value` by [`MASK`].
fn mask_texts(value: &mut Value) {
    match value {
        Value::String(text) => *text = MASK.into(),
        Value::Array(values) => {
            for value in values {
                mask_texts(value);
            }
        }
        Value::Object(values) => {
            for value in values.values_mut() {
                mask_texts(value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Replaces the values in `K=V,K=V` by [`MASK`], and the names that may hold one.
fn masked_pairs(text: &str) -> String {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    let names = pairs.map(|(name, value)| shown_part("env", name, value));
    names.map(|name| format!("{name}={MASK}")).collect::<Vec<_>>().join(",")
}

/// Appends `value` with the same escapes as in the rest of a stored definition.
pub(super) fn push_json(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::String(text) => push_text(out, text),
        Value::Object(values) => push_object(out, values),
        other => out.extend_from_slice(other.to_string().as_bytes()),
    }
}

fn push_object(out: &mut Vec<u8>, values: &Map<String, Value>) {
    out.push(b'{');
    for (at, (key, value)) in values.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        push_text(out, key);
        out.push(b':');
        push_json(out, value);
    }
    out.push(b'}');
}
