//! Spellings of Dkron's clients that differ from bellwether's own: keys in other letter cases,
//! variables as one text, and names of keys in older versions.
//!
//! `spelling` finds the values that must be returned as a client wrote them, and `as_sent` keeps
//! them.

pub(super) mod as_sent;
pub(super) mod spelling;

use serde_json::{Map, Value};

use bellwether_base::text::from_base64;
use bellwether_json::kind;

use super::error::DefinitionError;
use super::fields::limits::{Limits, TOTAL_MEMORY};
use super::fields::value::{Texts, read};
use super::spec::SPEC_MAX_BYTES;

/// The key of `env` in Dkron 0.9.8 to 0.11: an array of texts such as `"A=1"`.
const OLD_ENV: &str = "environment_variables";
/// The time zone that stands for that of the agent, as in Go.
const LOCAL_ZONE: &str = "Local";

/// Renames each key that differs from a `known` one only in the letter case, unless `object` also
/// has the known one.
pub(super) fn match_keys<'k>(
    object: &mut Map<String, Value>,
    known: impl Iterator<Item = &'k str> + Clone,
) {
    let has_capital = |key: &&String| key.bytes().any(|byte| byte.is_ascii_uppercase());
    let others: Vec<String> = object.keys().filter(has_capital).cloned().collect();
    for key in others {
        let known = known.clone().find(|known| known.eq_ignore_ascii_case(&key));
        if let Some(known) = known.filter(|known| !object.contains_key(*known))
            && let Some(value) = object.remove(&key)
        {
            object.insert(known.to_owned(), value);
        }
    }
}

/// Replaces the older key of `env` by `env`, if the request has only the older one.
///
/// # Errors
/// If the value is no array of texts.
pub(super) fn read_old_env(
    object: &mut Map<String, Value>,
    traps: &mut Vec<DefinitionError>,
) -> Result<(), DefinitionError> {
    if object.get("env").is_some_and(|env| !env.is_null()) {
        return Ok(());
    }
    let pairs = match object.remove(OLD_ENV) {
        None | Some(Value::Null) => return Ok(()),
        Some(Value::Array(pairs)) => pairs,
        Some(other) => {
            let detail = format!("must be an array of strings, not {}", kind(&other));
            return Err(DefinitionError::new(OLD_ENV, detail));
        }
    };
    let pairs = pairs.iter().map(|pair| match pair {
        Value::String(pair) => Ok(pair.as_str()),
        other => Err(DefinitionError::new(
            OLD_ENV,
            format!("must have only strings, not {}", kind(other)),
        )),
    });
    let env = read_pairs(OLD_ENV, pairs.collect::<Result<Vec<_>, _>>()?, traps);
    object.insert("env".into(), env);
    Ok(())
}

/// Converts Dkron's `K=V,K=V` to an object. That format can't escape commas in values. If the text
/// equals the text of `known` variables, the result is therefore these variables, with their
/// commas.
///
/// # Errors
/// If the value is no text or is too long.
pub(super) fn variables(
    key: &str,
    value: &Value,
    known: [&Texts; 2],
    traps: &mut Vec<DefinitionError>,
) -> Result<Value, DefinitionError> {
    let Value::String(text) = value else {
        return Err(DefinitionError::new(key, format!("must be a string, not {}", kind(value))));
    };
    if text.len() > SPEC_MAX_BYTES {
        let length = text.len();
        let detail = format!("is {length} bytes long, at most {SPEC_MAX_BYTES} are allowed");
        return Err(DefinitionError::new(key, detail));
    }
    if let Some(known) = known.into_iter().find(|known| *text == env_text(known)) {
        return Ok(known.iter().map(|(name, value)| (name.clone(), value.clone())).collect());
    }
    Ok(read_pairs(key, text.split(','), traps))
}

/// Converts pairs such as `A=1` to an object. A string without "=" sets no variable.
fn read_pairs<'p>(
    key: &str,
    pairs: impl IntoIterator<Item = &'p str>,
    traps: &mut Vec<DefinitionError>,
) -> Value {
    let mut object = Map::new();
    for pair in pairs {
        match pair.split_once('=') {
            Some((name, value)) => {
                object.insert(name.to_owned(), value.into());
            }
            None if pair.is_empty() => {}
            None => traps.push(DefinitionError::new(
                key,
                "a part has no \"=\"; give a value with a comma in the object env",
            )),
        }
    }
    Value::Object(object)
}

/// Formats variables as in Dkron's `executor_config`.
pub(super) fn env_text(env: &Texts) -> String {
    let pairs: Vec<String> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join(",")
}

/// Converts Dkron's `payload`, which is in base64, to a string.
///
/// # Errors
/// If the value is not a string in base64.
pub(super) fn payload(key: &str, value: &Value) -> Result<Value, DefinitionError> {
    let Value::String(text) = value else {
        return Err(DefinitionError::new(key, format!("must be a string, not {}", kind(value))));
    };
    // Go ignores the ends of lines.
    let bytes = from_base64(&text.replace(['\r', '\n'], ""));
    let bytes = bytes.map_err(|_| {
        DefinitionError::new(
            key,
            "is not in base64; give plain text under the key payload of the job",
        )
    })?;
    String::from_utf8(bytes).map(Value::String).map_err(|_| {
        DefinitionError::new(
            key,
            "is not text in UTF-8; let the command read other data from a file",
        )
    })
}

/// Converts Dkron's `mem_limit`, such as `1GB`, to the limits of a run. `0` means no limit.
pub(super) fn memory_limit(key: &str, value: &Value) -> Result<Value, DefinitionError> {
    let is_none = value == 0 || value == "0" || value == "";
    let memory = if is_none { Value::Null } else { value.clone() };
    let limits = Map::from_iter([(TOTAL_MEMORY.to_owned(), memory)]).into();
    // An error must name Dkron's key, and not a part of it.
    read(&mut Limits::default(), key, &limits, &())
        .map_err(|error| DefinitionError::new(key, error.detail))?;
    Ok(limits)
}

/// Whether `timezone` leaves the choice of the time zone to the agent.
pub(super) fn is_default_zone(timezone: &str) -> bool {
    timezone.is_empty() || timezone.eq_ignore_ascii_case(LOCAL_ZONE)
}
