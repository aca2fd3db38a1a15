//! The types of job fields. Each type defines how its values are read from JSON, written as JSON
//! and described in error messages.
//!
//! Flags and numbers may also be given as strings, because Dkron's `executor_config` has only
//! strings.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::english::any_of;
use bellwether_base::text::{deceptive, quoted, shown_name};
use bellwether_base::time::Wall;
use bellwether_cron::{civil, duration};
use bellwether_json::write::{push_number, push_text, push_texts, push_time};
use bellwether_json::{kind, shown};

use crate::error::DefinitionError;

/// Replaces a secret text for clients that may not see it.
pub const MASK: &str = "********";
/// Go's zero time, which Dkron 0.7.2 and v4 use for "never".
pub const ZERO_TIME: &str = "0001-01-01T00:00:00Z";
/// 9999-12-31T23:59:59.999Z, the last time that RFC 3339 can represent.
pub(crate) const TIME_MAX: Wall = Wall(253_402_300_799_999);
/// Longest text of a time, in bytes.
const TIME_MAX_BYTES: usize = 64;

/// A JSON object whose values are all strings.
pub type Texts = BTreeMap<String, String>;

/// Stores the JSON value of `key` in `slot`.
///
/// # Errors
/// If the value is invalid. The field of the error is `key`, or a part of it.
pub(crate) fn read<T: FieldType>(
    slot: &mut T,
    key: &str,
    json: &Value,
    bounds: &T::Bounds,
) -> Result<(), DefinitionError> {
    let read = match slot.read(json, bounds) {
        // A value from a file or another program may end in a line end. Only texts keep it.
        Err(Invalid::Value) => match json.as_str().map(str::trim) {
            Some(text) if json != text => slot.read(&text.into(), bounds),
            _ => Err(Invalid::Value),
        },
        read => read,
    };
    read.map_err(|invalid| match invalid {
        Invalid::Value => {
            let detail = format!("must be {}{}", T::describe(bounds), instead(json));
            DefinitionError::new(key, detail)
        }
        Invalid::Because { part, why } => DefinitionError::new(format!("{key}{part}"), why),
    })
}

/// The end of a message that says what was given instead. A text is not repeated: after a missing
/// line end, it has the secret of the next line.
pub(crate) fn instead(json: &Value) -> String {
    let Value::String(text) = json else { return format!(", not {}", shown(json)) };
    text.chars().find_map(deceptive).map(|name| format!("; it has {name}")).unwrap_or_default()
}

/// Whether `name` can only be a key, and not a key with its value after a wrong separator.
pub fn is_plain_key(name: &str) -> bool {
    name.chars().all(|c| c.is_alphanumeric() || "_.-/".contains(c))
}

/// Why a value is refused.
pub(crate) enum Invalid {
    /// The value does not fit the description that [`FieldType::describe`] returns.
    Value,
    /// Another reason. `part` follows the key, as in `.PATH` or `[0].mail`, and may be empty.
    Because { part: String, why: String },
}

impl Invalid {
    /// The whole value is refused because of `why`.
    pub(super) fn because(why: impl Into<String>) -> Self {
        Self::Because { part: String::new(), why: why.into() }
    }

    /// The value that an object has under `name` is refused because of `why`.
    pub(super) fn in_part(name: &str, why: impl Into<String>) -> Self {
        let name = if is_plain_key(name) { name } else { MASK };
        Self::Because { part: format!(".{}", shown_name(name)), why: why.into() }
    }
}

/// A type of job fields.
pub(crate) trait FieldType {
    /// The limits on the values of one field. Later versions may only relax them, because they must
    /// still accept stored definitions.
    type Bounds;

    /// Sets the value from JSON. An object of texts is merged into the current one; a null removes
    /// its key.
    fn read(&mut self, json: &Value, bounds: &Self::Bounds) -> Result<(), Invalid>;

    /// Appends the value as JSON. An unsupported field appends nothing.
    fn write(&self, out: &mut Vec<u8>);

    /// The allowed values, as a phrase that completes "must be", or why there are none.
    fn describe(bounds: &Self::Bounds) -> String;

    /// The JSON Schema of the canonical values. [`FieldType::read`] accepts others, too.
    fn json_schema(bounds: &Self::Bounds) -> Value;

    /// The strings in the value with their keys. The key of a single string is empty.
    fn texts(&mut self) -> Vec<(&str, &mut String)> {
        Vec::new()
    }
}

impl FieldType for String {
    type Bounds = usize;

    fn read(&mut self, json: &Value, max_bytes: &usize) -> Result<(), Invalid> {
        let Value::String(text) = json else { return Err(Invalid::Value) };
        check_text(text, *max_bytes).map_err(Invalid::because)?;
        self.clone_from(text);
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        push_text(out, self);
    }

    fn describe(max_bytes: &usize) -> String {
        format!("a string of at most {max_bytes} bytes")
    }

    fn json_schema(max_bytes: &usize) -> Value {
        json!({ "type": "string", "maxLength": max_bytes })
    }

    fn texts(&mut self) -> Vec<(&str, &mut String)> {
        vec![("", self)]
    }
}

impl FieldType for bool {
    type Bounds = ();

    /// Accepts the same strings as Go's `strconv.ParseBool`, like Dkron.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        *self = match json {
            Value::Bool(flag) => *flag,
            Value::String(text) => match text.as_str() {
                "1" | "t" | "T" | "true" | "TRUE" | "True" => true,
                "0" | "f" | "F" | "false" | "FALSE" | "False" => false,
                _ => return Err(Invalid::Value),
            },
            _ => return Err(Invalid::Value),
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(if *self { b"true" } else { b"false" });
    }

    fn describe((): &()) -> String {
        "true or false".into()
    }

    fn json_schema((): &()) -> Value {
        json!({ "type": "boolean" })
    }
}

impl FieldType for u64 {
    type Bounds = RangeInclusive<Self>;

    fn read(&mut self, json: &Value, range: &Self::Bounds) -> Result<(), Invalid> {
        *self = whole(json).filter(|number| range.contains(number)).ok_or(Invalid::Value)?;
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        push_number(out, *self);
    }

    fn describe(range: &Self::Bounds) -> String {
        format!("an integer {}-{}", range.start(), range.end())
    }

    fn json_schema(range: &Self::Bounds) -> Value {
        json!({ "type": "integer", "minimum": range.start(), "maximum": range.end() })
    }
}

/// The IDs of users. The kernel reserves the highest number.
const USER_IDS: RangeInclusive<u64> = 0..=u32::MAX as u64 - 1;

/// The ID of a user.
impl FieldType for Option<u32> {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        *self = None;
        if !json.is_null() && json != "" {
            let mut uid = 0_u64;
            uid.read(json, &USER_IDS)?;
            *self = Some(uid as u32);
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(uid) => push_number(out, u64::from(*uid)),
            None => out.extend_from_slice(b"null"),
        }
    }

    fn describe((): &()) -> String {
        u64::describe(&USER_IDS)
    }

    fn json_schema((): &()) -> Value {
        json!({ "type": ["integer", "null"], "minimum": 0, "maximum": USER_IDS.end() })
    }
}

impl FieldType for Duration {
    type Bounds = RangeInclusive<Self>;

    /// Accepts a duration as people write it, or a number of seconds.
    fn read(&mut self, json: &Value, range: &Self::Bounds) -> Result<(), Invalid> {
        let read = match json {
            Value::String(text) => match text.parse::<u64>() {
                Ok(seconds) => duration::from_seconds(seconds as f64),
                Err(_) => duration::parse_human(text).ok(),
            },
            Value::Number(number) => {
                duration::from_seconds(number.as_f64().unwrap_or(f64::INFINITY))
            }
            _ => return Err(Invalid::Value),
        };
        *self = read.filter(|read| range.contains(read)).ok_or(Invalid::Value)?;
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        push_text(out, &duration::format(*self));
    }

    fn describe(range: &Self::Bounds) -> String {
        let low = duration::format(*range.start());
        let high = duration::format(*range.end());
        format!("a duration of {low} to {high}, such as \"90s\"")
    }

    fn json_schema(_: &Self::Bounds) -> Value {
        json!({ "type": "string", "pattern": r"^(\d+(\.\d+)?(ms|s|m|h))+$" })
    }
}

/// The limits of an optional duration.
pub(crate) struct OptionalDuration {
    pub(crate) range: RangeInclusive<Duration>,
    /// Whether zero means "no duration". The empty string always does.
    pub(crate) zero_is_none: bool,
}

impl FieldType for Option<Duration> {
    type Bounds = OptionalDuration;

    fn read(&mut self, json: &Value, bounds: &OptionalDuration) -> Result<(), Invalid> {
        let mut given = Duration::ZERO;
        let mut is_zero = || given.read(json, &(Duration::ZERO..=Duration::ZERO)).is_ok();
        if json == "" || bounds.zero_is_none && is_zero() {
            *self = None;
            return Ok(());
        }
        given.read(json, &bounds.range)?;
        *self = Some(given);
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(duration) => duration.write(out),
            None => push_text(out, ""),
        }
    }

    fn describe(bounds: &OptionalDuration) -> String {
        Duration::describe(&bounds.range)
    }

    fn json_schema(_: &OptionalDuration) -> Value {
        json!({ "type": "string", "pattern": r"^(\d+(\.\d+)?(ms|s|m|h))*$" })
    }
}

impl FieldType for Option<Wall> {
    type Bounds = ();

    /// Accepts RFC 3339, or Dkron's format without seconds and time zone, which is in UTC. Go's
    /// zero time means "no time", because clients written in Go send it for a missing value.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        const MINUTES: usize = "2006-01-02T15:04".len();
        *self = match json {
            Value::Null => None,
            Value::String(text) if text.is_empty() || text == ZERO_TIME => None,
            Value::String(text) if text.len() <= TIME_MAX_BYTES => {
                let is_dkron = text.len() == MINUTES && !text.contains(' ');
                let full = if is_dkron { format!("{text}:00Z") } else { text.clone() };
                let at = civil::parse_rfc3339(&full);
                Some(at.filter(|at| (Wall(0)..=TIME_MAX).contains(at)).ok_or(Invalid::Value)?)
            }
            _ => return Err(Invalid::Value),
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(at) => push_time(out, *at),
            None => out.extend_from_slice(b"null"),
        }
    }

    fn describe((): &()) -> String {
        "a time of the years 1970-9999, such as \"2030-01-31T08:00:00Z\"".into()
    }

    fn json_schema((): &()) -> Value {
        json!({ "type": ["string", "null"], "format": "date-time" })
    }
}

/// The limits of an object of texts.
pub(crate) struct TextsLimits {
    pub(crate) count_max: usize,
    pub(crate) key_max_bytes: usize,
    pub(crate) value_max_bytes: usize,
}

impl FieldType for Texts {
    type Bounds = TextsLimits;

    fn read(&mut self, json: &Value, limits: &TextsLimits) -> Result<(), Invalid> {
        let Value::Object(object) = json else { return Err(Invalid::Value) };
        for (key, value) in object {
            let inner = |why: String| Invalid::in_part(key, why);
            if key.is_empty() {
                return Err(Invalid::because("has an empty key; give it a name"));
            }
            check_text(key, limits.key_max_bytes).map_err(|why| inner(format!("its key {why}")))?;
            match value {
                Value::Null => {
                    self.remove(key);
                }
                Value::String(text) => {
                    check_text(text, limits.value_max_bytes).map_err(inner)?;
                    self.insert(key.clone(), text.clone());
                }
                other => return Err(inner(format!("must be a string, not {}", kind(other)))),
            }
        }
        if self.len() > limits.count_max {
            let len = self.len();
            let max = limits.count_max;
            return Err(Invalid::because(format!("has {len} keys, at most {max} are allowed")));
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        push_texts(out, self);
    }

    fn describe(limits: &TextsLimits) -> String {
        format!("an object of at most {} strings", limits.count_max)
    }

    fn json_schema(limits: &TextsLimits) -> Value {
        json!({
            "type": "object",
            "maxProperties": limits.count_max,
            "propertyNames": { "minLength": 1, "maxLength": limits.key_max_bytes },
            "additionalProperties": { "type": "string", "maxLength": limits.value_max_bytes },
        })
    }

    fn texts(&mut self) -> Vec<(&str, &mut String)> {
        self.iter_mut().map(|(key, text)| (key.as_str(), text)).collect()
    }
}

/// Whether a value of any type says that something is not wanted.
pub(crate) fn requests_nothing(json: &Value) -> bool {
    match json {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => matches!(text.as_str(), "" | "0" | "0s" | "false"),
        Value::Array(values) => values.is_empty(),
        Value::Object(object) => object.is_empty(),
    }
}

/// A type whose values are keywords.
pub trait Word: Copy + PartialEq + 'static {
    /// Each value with its keyword, in the order in which error messages list them.
    const WORDS: &'static [(Self, &'static str)];

    /// The keyword of this value.
    fn as_str(self) -> &'static str {
        Self::WORDS.iter().find(|(value, _)| *value == self).map_or("", |(_, word)| word)
    }

    /// The value with this keyword; `None` if there is none.
    fn from_word(word: &str) -> Option<Self> {
        Self::WORDS.iter().find(|(_, known)| *known == word).map(|(value, _)| *value)
    }
}

impl<T: Word> FieldType for T {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let read = |word: &str| {
            Self::from_word(word).or_else(|| Self::from_word(&word.to_ascii_lowercase()))
        };
        *self = json.as_str().and_then(read).ok_or(Invalid::Value)?;
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        push_text(out, self.as_str());
    }

    fn describe((): &()) -> String {
        any_of(Self::WORDS.iter().map(|(_, word)| quoted(word)))
    }

    fn json_schema((): &()) -> Value {
        let words: Vec<&str> = Self::WORDS.iter().map(|(_, word)| *word).collect();
        json!({ "type": "string", "enum": words })
    }
}

/// The integer in `json`, which may be a number or a string of digits.
fn whole(json: &Value) -> Option<u64> {
    match json {
        Value::Number(number) => number.as_u64().or_else(|| {
            let float = number.as_f64()?;
            // Some clients send every number as a float. Beyond 2^53, floats can't represent every
            // integer.
            let exact = float.fract() == 0.0 && (0.0..9e15).contains(&float);
            exact.then_some(float as u64)
        }),
        Value::String(text) if text.bytes().all(|b| b.is_ascii_digit()) => text.parse().ok(),
        _ => None,
    }
}

/// Checks a string of a client.
///
/// # Errors
/// What is wrong with it, as a clause.
pub(crate) fn check_text(text: &str, max_bytes: usize) -> Result<(), String> {
    if text.len() > max_bytes {
        return Err(format!("is {} bytes long, at most {max_bytes} are allowed", text.len()));
    }
    match text.find('\0') {
        Some(at) => Err(format!("has a NUL, which is not allowed in a string (column {})", at + 1)),
        None => Ok(()),
    }
}
