//! Compares the values that a client sent with their meaning, to find those that must be kept in
//! their own spelling, see [`SentValues`].

use serde_json::{Map, Value};

use bellwether_base::text::to_base64;
use bellwether_cron::{civil, duration};
use bellwether_json::write::push_text;

use super::as_sent::{CONFIG, push_json};
use super::{env_text, is_default_zone, memory_limit, payload, variables};
use crate::fields::limits::{Limits, show_size};
use crate::fields::processors::STORED_FILES;
use crate::fields::value::MASK;
use crate::spec::{ALL_FIELDS, ALL_FIELDS_COUNT, JobField, STORED_DEFAULTS, Spec};

/// How a request treats keys that its body does not have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Missing keys get their default values (POST and PUT).
    Replace,
    /// Missing keys keep their stored values, also inside objects of texts. A null sets the default
    /// value (PATCH).
    Merge,
}

/// Values by the position of their fields in [`ALL_FIELDS`].
pub(crate) type FieldValues = [Option<Value>; ALL_FIELDS_COUNT];

/// The values that a request has for the fields of a job.
pub(crate) struct GivenValues {
    /// The values under the keys of the fields.
    pub(crate) own: FieldValues,
    /// The values under Dkron's keys, if the request has an `executor_config`.
    pub(crate) in_config: Option<FieldValues>,
}

/// The values in a request that are not in canonical form and have the meaning that `spec` has.
/// `stored` is the definition that the request changes, or `None` if it replaces the whole
/// definition.
pub(crate) fn sent_values(
    given: GivenValues,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Map<String, Value> {
    let mut values = Map::new();
    for (field, value) in ALL_FIELDS.iter().zip(given.own).filter(|(field, _)| field.key != CONFIG)
    {
        let value = value.filter(|value| may_differ(field, value, stored.is_some()));
        let value = match value.or_else(|| stored?.sent.get(field.key).cloned()) {
            // Who sends no time zone expects none.
            None if field.key == "timezone" && stored.is_none() => "".into(),
            Some(Value::Null) if field.key == "timezone" => "".into(),
            Some(value) => value,
            None => continue,
        };
        if differs(field, &value, spec) {
            values.insert(field.key.to_owned(), value);
        }
    }
    let config = sent_config(given.in_config, stored, spec);
    values.extend(config.map(|config| (CONFIG.to_owned(), config.into())));
    values
}

/// Whether the value of a request may be another spelling of the stored one. In a change, it also
/// replaces the stored spelling.
fn may_differ(field: &JobField, value: &Value, is_change: bool) -> bool {
    let text = match value {
        Value::Null => "",
        Value::String(text) => text,
        Value::Object(_) => return matches!(field.key, "limits" | "processors"),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) => return false,
    };
    match field.key {
        _ if field.is_verbatim => false,
        "timezone" => true,
        _ if is_change => true,
        "schedule" => text.trim() != text,
        // A default value has only one spelling.
        _ => field.stored_default.trim_matches('"') != text,
    }
}

/// Whether `value` is another spelling of the value in `spec`. Each key keeps its JSON type.
fn differs(field: &JobField, value: &Value, spec: &Spec) -> bool {
    let mut json = field.json(spec);
    let text = match value {
        Value::String(text) => text,
        // The canonical form has only the processors that do something.
        Value::Object(object) if field.key == "processors" => return are_processors(object),
        Value::Object(_) if field.key == "limits" => {
            let mut sent = Vec::new();
            push_json(&mut sent, value);
            return sent != json && is_read_as(field, value, spec);
        }
        _ => return false,
    };
    if json.is_empty() {
        json = field.stored_default.into();
    }
    let length = json.len();
    push_text(&mut json, text);
    let (canonical, sent) = json.split_at(length);
    canonical.starts_with(b"\"")
        && canonical != sent
        && match field.key {
            "timezone" => is_default_zone(text) || text.trim() == spec.timezone,
            "schedule" => text.trim() == spec.schedule,
            // Clients expect times in the format of RFC 3339.
            "starts_at" | "expires_at" if civil::parse_rfc3339_strict(text).is_none() => false,
            _ => is_read_as(field, value, spec),
        }
}

/// Whether `processors` has the form that Dkron's have: an object of plain values for each.
fn are_processors(processors: &Map<String, Value>) -> bool {
    let is_plain = |value: &Value| !value.is_object() && !value.is_array();
    let has_form = |config: &Value| match config {
        Value::Object(config) => config.values().all(is_plain),
        other => other.is_null(),
    };
    let is_stored_form = processors.keys().any(|name| name.starts_with(STORED_FILES));
    !processors.is_empty() && !is_stored_form && processors.values().all(has_form)
}

/// Whether reading `value` gives the value that `spec` has. An informal duration does not count,
/// because Dkron's keys are shown in the syntax of Go.
fn is_read_as(field: &JobField, value: &Value, spec: &Spec) -> bool {
    if value.as_str().is_some_and(|text| duration::is_informal(text.trim())) {
        return false;
    }
    let mut other = spec.clone();
    (field.reset)(&mut other);
    let is_read = value == "" || (field.read)(&mut other, field.key, value).is_ok();
    is_read && field.json(&other) == field.json(spec)
}

/// Dkron's keys as the client sent them; `None` if they are those of the canonical form.
fn sent_config(
    mut request: Option<FieldValues>,
    stored: Option<&Spec>,
    spec: &Spec,
) -> Option<Map<String, Value>> {
    let stays_canonical = match stored {
        Some(stored) => {
            stored.sent.config().is_none() && request.iter().flatten().all(Option::is_none)
        }
        None => request.is_none(),
    };
    if stays_canonical {
        return None;
    }
    let mut sent = Vec::new();
    let mut is_canonical = true;
    for (at, field) in ALL_FIELDS.iter().enumerate() {
        let Some(key) = field.dkron else { continue };
        let stored_value = |stored: &Spec| match stored.sent.config() {
            Some(config) => config.get(key).cloned(),
            None if is_shown(field, stored) => Some(Value::Null),
            None => None,
        };
        let is_shown = is_shown(field, spec);
        let value = request.as_mut().and_then(|request| request[at].take());
        let text = match value.or_else(|| stored_value(stored?)) {
            None => {
                is_canonical &= !is_shown;
                continue;
            }
            Some(Value::String(text)) => Some(text),
            Some(Value::Bool(flag)) => Some(flag.to_string()),
            Some(Value::Number(number)) => Some(number.to_string()),
            Some(_) => None,
        };
        let text = text.filter(|text| {
            let is_canonical = is_shown && is_config_text(field, spec, text);
            let is_masked = field.is_secret && text.contains(MASK);
            !is_canonical && !is_masked && is_read_in_config(field, text, spec)
        });
        is_canonical &= text.is_none();
        if text.is_some() || is_shown {
            sent.push((key.to_owned(), text.into()));
        }
    }
    (!is_canonical).then(|| sent.into_iter().collect())
}

fn is_read_in_config(field: &JobField, text: &str, spec: &Spec) -> bool {
    let text = Value::from(text);
    match field.key {
        "env" => variables("", &text, [&spec.env; 2], &mut Vec::new())
            .is_ok_and(|env| is_read_as(field, &env, spec)),
        "limits" => {
            let mut other = Spec { limits: Limits::default(), ..spec.clone() };
            memory_limit("", &text)
                .is_ok_and(|limits| (field.read)(&mut other, "", &limits).is_ok())
                && other.limits.mem_limit() == spec.limits.mem_limit()
        }
        "payload" => payload("", &text).is_ok_and(|text| is_read_as(field, &text, spec)),
        _ => is_read_as(field, &text, spec),
    }
}

/// Whether `text` is the value of `field` as the canonical `executor_config` has it.
pub(crate) fn is_config_text(field: &JobField, spec: &Spec, text: &str) -> bool {
    match field.key {
        "env" => text == env_text(&spec.env),
        "limits" => text == spec.limits.mem_limit().map_or_else(String::new, show_size),
        "payload" => text == to_base64(spec.payload.as_bytes()),
        _ => {
            let mut json = field.json(spec);
            if !json.starts_with(b"\"") {
                return json == text.as_bytes();
            }
            let length = json.len();
            push_text(&mut json, text);
            let (own, other) = json.split_at(length);
            own == other
        }
    }
}

/// Whether the canonical `executor_config` has the field: a flag, or a value that is not the
/// default.
fn is_shown(field: &JobField, spec: &Spec) -> bool {
    match field.key {
        "limits" => spec.limits.mem_limit().is_some(),
        "shell" => true,
        _ => !(field.is_same)(spec, &STORED_DEFAULTS),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::format::request::Draft;
    use crate::testing::context;

    #[test]
    fn an_informal_duration_is_stored_only_in_canonical_form() {
        for (sent, seconds, is_kept) in [
            ("90s", 90, true),
            ("2d", 172_800, true),
            ("30min", 1_800, false),
            ("1h 30m", 5_400, false),
            ("1 hour", 3_600, false),
            ("1.5d", 129_600, false),
        ] {
            let own = json!({"name": "a", "schedule": "@daily", "command": "a", "timeout": sent});
            let dkrons = json!({"name": "a", "schedule": "@daily", "executor": "shell",
                "executor_config": {"command": "a", "timeout": sent}});
            for body in [own, dkrons] {
                let draft = Draft::parse(body.to_string().as_bytes()).unwrap();
                let spec = draft.finish(None, Mode::Replace, None, &context()).unwrap().spec;
                assert_eq!(spec.timeout.map(|timeout| timeout.as_secs()), Some(seconds), "{body}");
                let stored = String::from_utf8_lossy(&spec.to_bytes()).into_owned();
                assert_eq!(stored.contains(sent), is_kept, "{stored}");
            }
        }
    }
}
