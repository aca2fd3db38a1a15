//! The canonical form of a definition, in which it is stored: a compact JSON object that omits all
//! keys with default values. This file also converts it to the complete object in API responses.
//!
//! A node keeps all definitions in memory in this form, so it is small. Its values have the same
//! JSON as in API responses, so that a long list is produced by copying bytes. Each definition has
//! exactly one canonical form; any other spelling of it is refused.

use std::borrow::Cow;
use std::fmt;
use std::sync::LazyLock;

use serde_json::{Map, Value};

use bellwether_base::text::{quoted, to_base64};
use bellwether_base::time::{Second, Wall};
use bellwether_json as json;
use bellwether_json::compact::{CompactObject, text_end, value_len};
use bellwether_json::write::push_text;

use crate::dkron::as_sent::CONFIG;
use crate::error::DefinitionError;
use crate::fields::http;
use crate::fields::limits::{MEMORY, TOTAL_MEMORY};
use crate::mask;
use crate::spec::reader::SpecReader;
use crate::spec::{ALL_FIELDS, ALL_FIELDS_COUNT, JobField, STORED_DEFAULTS, Spec};

/// The key of the values as the client sent them. It follows the fields.
const SENT: &[u8] = b"\"sent\":";

/// Why stored bytes are not a valid definition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CanonicalError {
    /// The bytes are not a JSON object.
    Json(json::JsonError),
    /// A value is invalid.
    Value(DefinitionError),
    /// This version does not know the key, so a newer version wrote the definition.
    UnknownKey(String),
    /// The definition is valid but not in its canonical form.
    Form,
}

impl fmt::Display for CanonicalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(error) => write!(f, "is not valid JSON: {error}"),
            Self::Value(error) => write!(f, "has an invalid value: {error}"),
            Self::UnknownKey(key) => {
                let key = quoted(key);
                write!(f, "has the key {key}, which only a newer version of bellwether knows")
            }
            Self::Form => f.write_str("is not in its canonical form"),
        }
    }
}

impl std::error::Error for CanonicalError {}

impl Spec {
    /// Returns the canonical form. It begins with the name and ends with `}`.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(512 + self.command.len());
        bytes.push(b'{');
        for field in ALL_FIELDS.iter().filter(|field| !(field.is_same)(self, &STORED_DEFAULTS)) {
            if bytes.len() > 1 {
                bytes.push(b',');
            }
            bytes.extend_from_slice(field.label.as_bytes());
            (field.write)(self, &mut bytes);
        }
        if !self.sent.is_empty() {
            bytes.push(b',');
            bytes.extend_from_slice(SENT);
            self.sent.write(&mut bytes);
        }
        bytes.push(b'}');
        bytes
    }

    /// Reads the canonical form that [`Spec::to_bytes`] returns. A NUL in the note becomes a space,
    /// see [`repair_note`].
    ///
    /// # Errors
    /// If the bytes are anything else, even another spelling of a valid definition.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CanonicalError> {
        let mut object = json::read_object(bytes).map_err(CanonicalError::Json)?;
        let mut spec = STORED_DEFAULTS.clone();
        let stored_note = repair_note(&mut object);
        // A definition has few of the many keys.
        for (key, value) in object {
            if let Some(field) = JobField::named(&key) {
                (field.read)(&mut spec, field.key, &value).map_err(CanonicalError::Value)?;
            } else if key == "sent" {
                let Value::Object(values) = value else { return Err(CanonicalError::Form) };
                spec.sent.values = values;
            } else {
                return Err(CanonicalError::UnknownKey(key));
            }
        }
        spec.check().map_err(CanonicalError::Value)?;
        let canonical = match stored_note {
            Some(note) => Self { note, ..spec.clone() }.to_bytes(),
            None => spec.to_bytes(),
        };
        if canonical == bytes { Ok(spec) } else { Err(CanonicalError::Form) }
    }
}

/// Replaces each NUL in the `note` of `object` by a space, and returns the note as it was; `None`
/// if it has no NUL. Version 0.1.0 stored such notes when a job was enabled or disabled.
pub(super) fn repair_note(object: &mut Map<String, Value>) -> Option<String> {
    let Value::String(note) = object.get_mut("note")? else { return None };
    if !note.contains('\0') {
        return None;
    }
    let repaired = note.replace('\0', " ");
    Some(std::mem::replace(note, repaired))
}

/// Appends the complete definition as a JSON object without the closing brace. `stored` is its
/// canonical form. If only a newer version can read the definition, the object has just the name
/// and the key `error`.
pub(crate) fn show(stored: &[u8], out: &mut Vec<u8>) {
    let (values, rest) = values(stored);
    let name = values[0].unwrap_or(b"null");
    out.extend_from_slice(b"{\"id\":");
    out.extend_from_slice(name);
    let Some(sent) = sent(rest) else {
        out.extend_from_slice(b",\"name\":");
        out.extend_from_slice(name);
        let error = Spec::from_bytes(stored).err().unwrap_or(CanonicalError::Form);
        out.extend_from_slice(b",\"error\":");
        push_text(out, &format!("the stored definition {error}"));
        return;
    };
    // Most fields have their default values, which are copied together.
    let (defaults, starts) = &*SHOWN_DEFAULTS;
    let mut copied = 0;
    let mut sent_values = [None; ALL_FIELDS_COUNT];
    for (key, value) in sent.pairs() {
        if let Some(at) = ALL_FIELDS.iter().position(|field| field.key.as_bytes() == key) {
            sent_values[at] = Some(value);
        }
    }
    for (at, (field, value)) in ALL_FIELDS.iter().zip(values).enumerate() {
        let sent_value = sent_values[at];
        if value.is_none() && sent_value.is_none() && field.key != "executor_config" {
            continue;
        }
        out.extend_from_slice(&defaults[starts[copied]..starts[at]]);
        copied = at + 1;
        out.push(b',');
        out.extend_from_slice(field.label.as_bytes());
        let value = value.unwrap_or(field.stored_default.as_bytes());
        match sent_value {
            _ if field.key == "executor_config" => show_config(&values, sent, value, out),
            None => out.extend_from_slice(value),
            Some(sent) => out.extend_from_slice(sent),
        }
        if field.key == "timezone" && sent_value.is_some() {
            out.extend_from_slice(b",\"zone\":");
            out.extend_from_slice(value);
        }
    }
    out.extend_from_slice(&defaults[starts[copied]..]);
}

/// `,"key":value` for the default value of each field in turn, and where each of them begins. The
/// last number is the length of the text.
static SHOWN_DEFAULTS: LazyLock<(Vec<u8>, [usize; ALL_FIELDS_COUNT + 1])> = LazyLock::new(|| {
    let mut text = Vec::new();
    let mut starts = [0; ALL_FIELDS_COUNT + 1];
    for (at, field) in ALL_FIELDS.iter().enumerate() {
        text.push(b',');
        text.extend_from_slice(field.label.as_bytes());
        text.extend_from_slice(field.stored_default.as_bytes());
        starts[at + 1] = text.len();
    }
    (text, starts)
});

/// The values as the client sent them. `rest` is what follows the values of the fields: `None` if
/// only a newer version can read it.
fn sent(rest: &[u8]) -> Option<CompactObject<'_>> {
    if rest == b"}" {
        return Some(CompactObject(b"{}"));
    }
    let json = rest.strip_prefix(SENT)?.strip_suffix(b"}")?;
    (json.starts_with(b"{") && value_len(json) == json.len()).then_some(CompactObject(json))
}

/// The canonical form of the same definition without its secrets, see [`Spec::masked`].
pub fn masked(stored: &[u8]) -> Cow<'_, [u8]> {
    let mut spec = SpecReader::new(stored);
    let has_secrets = !spec.executor_config().is_default()
        || !spec.env().is_default()
        || !spec.notify().is_default()
        || matches!(mask::command::masked(&spec.command().get()), Cow::Owned(_));
    if !has_secrets && values(stored).1 == b"}" {
        return stored.into();
    }
    match Spec::from_bytes(stored) {
        Ok(spec) => spec.masked().to_bytes().into(),
        // This is shown as the name with an error.
        Err(_) => [b"{\"name\":", spec.name().json(), b",0}"].concat().into(),
    }
}

/// Why the job with the canonical form `stored` is disabled.
pub fn disabled_reason(stored: &[u8]) -> String {
    SpecReader::new(stored).disabled_reason().get()
}

/// The first second that is not before the `disabled_until` of the canonical form `stored`.
pub fn disabled_until(stored: &[u8]) -> Option<Second> {
    SpecReader::new(stored).disabled_until().get().map(Wall::second_rounded_up)
}

/// The oldest schema of records that has all values of the definition with the canonical form
/// `stored`.
pub fn schema(stored: &[u8]) -> u16 {
    let (values, rest) = values(stored);
    let schemas = ALL_FIELDS.iter().zip(values).map(|(field, value)| value.map_or(1, field.schema));
    let schemas = schemas.chain([http::schema(stored)]);
    // Schema 1 does not have the values as the client sent them, which follow the fields.
    schemas.max().unwrap_or(1).max(if rest == b"}" { 1 } else { 2 })
}

/// Returns the stored JSON value of every field in one pass over `stored`; `None` for a field that
/// has its default value. The second result is the unread rest: `}`, unless `stored` has keys that
/// this version does not write.
fn values(stored: &[u8]) -> ([Option<&[u8]>; ALL_FIELDS_COUNT], &[u8]) {
    let mut rest = stored.strip_prefix(b"{").unwrap_or_default();
    let mut values = [None; ALL_FIELDS_COUNT];
    for (value, field) in values.iter_mut().zip(ALL_FIELDS) {
        if rest == b"}" {
            break;
        }
        *value = field.take_value(&mut rest);
    }
    (values, rest)
}

/// Appends `executor_config`: some fields under Dkron's keys, followed by `rest`. All its values
/// are strings. Unless the client sent other keys, it always has the flags, but other values only
/// if they differ from their defaults.
fn show_config(values: &[Option<&[u8]>], sent: CompactObject<'_>, rest: &[u8], out: &mut Vec<u8>) {
    let config = sent.get(CONFIG).map(CompactObject);
    out.push(b'{');
    for (field, value) in ALL_FIELDS.iter().zip(values) {
        let Some(key) = field.dkron else { continue };
        let value = match value.unwrap_or(field.stored_default.as_bytes()) {
            // Dkron has only one of the limits.
            limits if field.key == "limits" => {
                let get = |key| CompactObject(limits).get(key);
                get(TOTAL_MEMORY).or_else(|| get(MEMORY)).unwrap_or(b"{}")
            }
            other => other,
        };
        let is_flag = matches!(value, b"true" | b"false");
        let text = match config {
            Some(config) => config.get(key),
            None if is_flag || value != field.stored_default.as_bytes() => Some(&b"null"[..]),
            None => None,
        };
        let Some(text) = text else { continue };
        push_text(out, key);
        out.push(b':');
        match value {
            _ if text != b"null" => out.extend_from_slice(text),
            _ if field.key == "payload" => {
                let payload = serde_json::from_slice::<String>(value).unwrap_or_default();
                push_text(out, &to_base64(payload.as_bytes()));
            }
            [b'"', ..] => out.extend_from_slice(value),
            [b'{', ..] => push_pairs(value, out),
            _ => {
                out.push(b'"');
                out.extend_from_slice(value);
                out.push(b'"');
            }
        }
        out.push(b',');
    }
    if rest == b"{}" && out.ends_with(b",") {
        out.pop();
    }
    out.extend_from_slice(rest.strip_prefix(b"{").unwrap_or(rest));
}

/// Appends the strings of an object as `"K=V,K=V"`. It copies their escapes unchanged, because the
/// same characters need escaping in the combined text.
fn push_pairs(texts: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let mut at = 1;
    while let Some(&byte) = texts.get(at) {
        match byte {
            b'"' => {
                let end = text_end(texts, at);
                out.extend_from_slice(&texts[at + 1..end]);
                at = end;
            }
            b':' => out.push(b'='),
            b',' => out.push(b','),
            _ => {}
        }
        at += 1;
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::testing::{random_spec, random_totals};
    use crate::{RunOn, Shell, render};
    use bellwether_base::rng::Rng;
    use std::time::Duration;

    #[test]
    fn every_definition_survives_storing_and_reading() {
        for seed in 0..2_000 {
            let mut rng = Rng::new(seed);
            let spec = random_spec(&mut rng);
            let other = random_spec(&mut rng);
            let bytes = spec.to_bytes();
            assert_eq!(Spec::from_bytes(&bytes).as_ref(), Ok(&spec), "seed {seed}");
            assert_eq!(spec == other, bytes == other.to_bytes(), "seed {seed}");
            for (at, field) in ALL_FIELDS.iter().enumerate() {
                assert_eq!(SpecReader::new(&bytes).json_at(at), field.json(&spec), "seed {seed}");
            }
            // An API response contains a definition but is not a canonical form.
            let mut shown = Vec::new();
            render(&bytes, &random_totals(&mut rng), &mut shown);
            assert_matches!(Spec::from_bytes(&shown), Err(CanonicalError::UnknownKey(_)));
        }
    }

    #[test]
    fn it_is_known_which_schema_has_all_values() {
        for (more, wanted) in [
            ("", 1),
            (r#","shell":true,"env":{"payload":"1"},"note":",\"sent\":{""#, 1),
            (r#","shell":"/bin/bash""#, 2),
            (r#","payload":"x""#, 2),
            (r#","run_as_user":"x","payload":"x""#, 3),
            (r#","concurrency":"forbid""#, 1),
            (r#","concurrency":"queue""#, 3),
            (r#","concurrency":"replace""#, 3),
            (r#","payload":"x","queue_max":2"#, 3),
            (r#","sent":{"timezone":""}"#, 2),
            (r#","executor":"http""#, 3),
            (r#","disabled":true,"disabled_reason":"x""#, 6),
            (r#","schedule":"@After 2030-01-01T00:00:00Z <P1D""#, 9),
            (r#","colour":"red""#, 2),
        ] {
            assert_eq!(schema(format!(r#"{{"name":"a"{more}}}"#).as_bytes()), wanted, "{more}");
        }
    }

    #[test]
    fn default_values_are_not_stored() {
        let plain = Spec { name: "a".into(), ..Spec::default() };
        assert_eq!(plain.to_bytes(), br#"{"name":"a"}"#);
        for (spec, stored) in [
            (Spec { timezone: "UTC".into(), ..plain.clone() }, r#","timezone":"UTC""#),
            (Spec { timeout: Some(Duration::from_secs(5)), ..plain.clone() }, r#","timeout":"5s""#),
            (Spec { shell: Shell::Standard, ..plain.clone() }, r#","shell":true"#),
            (Spec { shell: Shell::At("/x".into()), ..plain.clone() }, r#","shell":"/x""#),
            (Spec { payload: "a\n".into(), ..plain.clone() }, r#","payload":"a\n""#),
            (Spec { keep: 0, run_on: RunOn::Count(2), ..plain.clone() }, r#","run_on":2,"keep":0"#),
            (
                Spec { env: [("A".into(), "x,y".into())].into(), ..plain.clone() },
                r#","env":{"A":"x,y"}"#,
            ),
            (
                Spec { executor_config: [("f".into(), "1".into())].into(), ..plain.clone() },
                r#","executor_config":{"f":"1"}"#,
            ),
        ] {
            let wanted = format!("{{\"name\":\"a\"{stored}}}");
            assert_eq!(String::from_utf8(spec.to_bytes()).unwrap(), wanted);
        }
    }

    /// The values that stored definitions omit. They must never change. Those of the added keys are
    /// in the responses that `tests/testdata/golden` has of each release.
    const STORED_DEFAULTS: &str = concat!(
        r#"{"id":"a","name":"a","displayname":"","timezone":"","schedule":"","command":"","#,
        r#""shell":false,"owner":"","owner_email":"","run_as_user":"","disabled":false,"tags":{},"#,
        r#""metadata":{},"retries":0,"parent_job":"","processors":{},"concurrency":"allow","#,
        r#""executor":"shell","executor_config":{"shell":"false"},"ephemeral":false,"#,
        r#""starts_at":null,"expires_at":null,"env":{},"payload":"","cwd":"","timeout":"","#,
        r#""kill_grace":"10s","start_deadline":"1m0s","catchup":"latest","catchup_window":"","#,
        r#""catchup_max":100,"#,
        r#""retry_backoff":"1s","run_on":"all","queue_max":0,"limits":{},"output_limit":16777216,"#,
        r#""keep":100,"idempotent":false,"notify":[],"expect":"","warn_after":"","note":"","#,
        r#""disabled_reason":"","success_codes":[0],"secrets":{},"disabled_until":null,"#,
        r#""lock":"","lock_slots":1,"lock_scope":"cluster","lock_timeout":"24h0m0s","#,
        r#""kill_leftovers":false,"run_as_uid":null,"source_file":"","source_disabled":false,"#,
        r#""unit":"","spread":"","skip_codes":[],"params":{},"parent_on":"success","rolling":0"#,
    );

    #[test]
    fn a_changed_default_of_new_jobs_does_not_change_stored_jobs() {
        let mut shown = Vec::new();
        show(br#"{"name":"a"}"#, &mut shown);
        assert_eq!(String::from_utf8(shown).unwrap(), STORED_DEFAULTS);
        let stored = Spec::from_bytes(br#"{"name":"a"}"#).unwrap();
        for field in ALL_FIELDS.iter().filter(|field| field.key != "name") {
            let json = field.json(&stored);
            let is_unsupported = json.is_empty();
            assert!(is_unsupported || json == field.stored_default.as_bytes(), "{}", field.key);
        }
        // If the default of new jobs changes, the canonical form of a new job has the new value.
        let new = Spec { keep: 200, retry_backoff: Duration::from_secs(2), ..stored };
        assert_eq!(new.to_bytes(), br#"{"name":"a","retry_backoff":"2s","keep":200}"#);
    }

    #[test]
    fn other_bytes_are_refused() {
        let spec = Spec { name: "a".into(), keep: 7, note: "n".into(), ..Spec::default() };
        let good = String::from_utf8(spec.to_bytes()).unwrap();
        assert_eq!(good, r#"{"name":"a","keep":7,"note":"n"}"#);
        let form = "is not in its canonical form";
        for (bytes, message) in [
            (good.replace(",\"note\"", ", \"note\""), form),
            (good.replace("7", "\"7\""), form),
            (good.replace("7", "100"), form),
            (
                good.replace("note", "noot"),
                "has the key \"noot\", which only a newer version of bellwether knows",
            ),
            (good.replace("\"note\":\"n\"", "\"note\":\"\""), form),
            (
                good.replace("{\"name\":\"a\",", "{\"name\":\"a\",\"name\":\"a\","),
                "is not valid JSON: the key \"name\" appears twice (line 1 column 18)",
            ),
            (r#"{"keep":7,"name":"a","note":"n"}"#.into(), form),
            (good.replace("\"keep\"", "\"retries\":0,\"keep\""), form),
            (
                good.replace("\"keep\"", "\"executor_config\":{\"shell\":\"true\"},\"keep\""),
                "has an invalid value: executor_config.shell: belongs under the key shell",
            ),
            (
                good.replace("\"name\":\"a\"", "\"name\":\"-\""),
                "has an invalid value: name: must not start with '.' or '-'",
            ),
            (
                good.replace("\"keep\"", "\"starts_at\":\"x\",\"keep\""),
                "has an invalid value: starts_at: must be a time of the years 1970-9999, such as \
                 \"2030-01-31T08:00:00Z\"",
            ),
            (
                good.replace("\"keep\"", "\"notify\":[2],\"keep\""),
                "has an invalid value: notify[0]: must be an object, not 2",
            ),
            (format!("{good}}}"), "is not valid JSON: trailing characters (line 1 column 33)"),
        ] {
            let why = Spec::from_bytes(bytes.as_bytes()).map_err(|why| why.to_string());
            assert_eq!(why, Err(message.into()), "{bytes}");
        }
        assert_eq!(Spec::from_bytes(good.as_bytes()), Ok(spec));
    }
}
