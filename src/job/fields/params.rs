//! The parameters that a job declares, and the values that a run may have for them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use bellwether_base::english::did_you_mean;
use bellwether_base::text::{nearest, quoted, shown_name};
use bellwether_json::kind;
use bellwether_json::object::JsonSchema;
use bellwether_json::write::push_text;

use super::expression;
use super::process::Executor;
use super::value::{FieldType, Invalid, Texts, check_text};
use crate::error::DefinitionError;
use crate::spec::reader::FromStored;

/// Most parameters of a job.
pub const PARAMS_MAX: usize = 32;
/// Longest name of a parameter, in bytes.
pub const NAME_MAX_BYTES: usize = 64;
/// Longest pattern, in bytes.
const PATTERN_MAX_BYTES: usize = 1_024;
/// Most bytes in all values of one run. The history keeps them in memory.
pub const VALUES_MAX_BYTES: usize = 4_096;
/// How the name of the variable with the value of a parameter begins.
pub const VARIABLE_PREFIX: &str = "BELLWETHER_PARAM_";

const DEFAULT: &str = "default";
const PATTERN: &str = "pattern";

/// The parameters of a job, by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Params(pub BTreeMap<String, Param>);

/// The declaration of a parameter.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Param {
    /// The value of a run that sets none. Without it, each run must.
    pub default: Option<String>,
    /// The regular expression that the whole value must match.
    pub pattern: Option<String>,
}

/// The values of a run in a response or in the audit log. The strings are not escaped.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ParamValues(pub Texts);

impl ParamValues {
    /// Whether the run has no parameter.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl JsonSchema for ParamValues {
    fn schema() -> Value {
        json!({ "type": "object", "additionalProperties": { "type": "string" } })
    }
}

impl fmt::Display for ParamValues {
    /// As in `DAY="1 May" LEVEL="3"`, with control characters escaped.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (name, value) in &self.0 {
            write!(f, "{separator}{}={value:?}", shown_name(name))?;
            separator = " ";
        }
        Ok(())
    }
}

impl Params {
    /// Whether the job has no parameter.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The values of a run that sets none.
    pub fn defaults(&self) -> Texts {
        let mut values = Texts::new();
        for (name, param) in &self.0 {
            values.extend(param.default.clone().map(|value| (name.clone(), value)));
        }
        values
    }

    /// The values of a run that sets `given`.
    ///
    /// # Errors
    /// If a name is unknown, or a value is missing or not allowed.
    pub fn values(&self, given: Texts) -> Result<Texts, DefinitionError> {
        if let Some(name) = given.keys().find(|name| !self.0.contains_key(*name)) {
            return Err(DefinitionError::new(key_of(name), self.unknown(name)));
        }
        let mut values = self.defaults();
        values.extend(given);
        check_size(&values)?;
        for (name, param) in &self.0 {
            let checked = match values.get(name) {
                Some(value) => param.check(value),
                None => Err("has no default, so the run needs a value for it".into()),
            };
            checked.map_err(|why| DefinitionError::new(key_of(name), why))?;
        }
        Ok(values)
    }

    /// Checks that a job with `executor` can have these parameters.
    pub(crate) fn check(&self, executor: Executor) -> Result<(), DefinitionError> {
        if executor == Executor::Http && !self.is_empty() {
            return Err(DefinitionError::new("params", "is for commands, not for HTTP jobs"));
        }
        check_size(&self.defaults())
    }

    /// Checks the patterns and the defaults. That is too slow for each reading of a stored job.
    /// `is_manual` says whether only users start the job.
    pub(crate) fn check_declarations(&self, is_manual: bool) -> Result<(), DefinitionError> {
        for (name, param) in &self.0 {
            let invalid =
                |part, why: String| DefinitionError::new(format!("{}.{part}", key_of(name)), why);
            if let Some(pattern) = &param.pattern
                && let Err(why) =
                    expression::compile(pattern).and(expression::compile(&whole(pattern)))
            {
                return Err(invalid(PATTERN, format!("is not a regular expression: {why}")));
            }
            match &param.default {
                Some(value) => param.check(value).map_err(|why| invalid(DEFAULT, why))?,
                None if is_manual => {}
                None => {
                    let why = "is missing; only a job with the schedule @manually and without a \
                               parent_job needs none";
                    return Err(invalid(DEFAULT, why.into()));
                }
            }
        }
        Ok(())
    }

    fn unknown(&self, name: &str) -> String {
        if self.is_empty() {
            return "the job has no parameters; its key params declares them".into();
        }
        let names = self.0.keys().map(String::as_str);
        match nearest(name, names.clone()) {
            None => format!("the job has only the parameters {}", Vec::from_iter(names).join(", ")),
            similar => format!("the job has no such parameter{}", did_you_mean(similar)),
        }
    }
}

impl Param {
    fn check(&self, value: &str) -> Result<(), String> {
        check_text(value, VALUES_MAX_BYTES)?;
        let why = match &self.pattern {
            Some(pattern) => match expression::search_briefly(&whole(pattern), value) {
                Some(true) => return Ok(()),
                Some(false) => format!("does not match the pattern {}", quoted(pattern)),
                None => "is too long for so large a pattern".into(),
            },
            // A program would take it for an option.
            None if value.starts_with('-') => "begins with \"-\", which needs a pattern".into(),
            None if value.contains(char::is_control) => {
                "has a control character, which needs a pattern".into()
            }
            None => return Ok(()),
        };
        Err(why)
    }

    /// Merges `parts` into the declaration. A null removes its part.
    fn read(&mut self, name: &str, parts: &Map<String, Value>) -> Result<(), Invalid> {
        for (part, value) in parts {
            let invalid = |why: String| Invalid::Because {
                part: format!(".{name}.{}", shown_name(part)),
                why,
            };
            let (slot, max_bytes) = match part.as_str() {
                DEFAULT => (&mut self.default, VALUES_MAX_BYTES),
                PATTERN => (&mut self.pattern, PATTERN_MAX_BYTES),
                _ => return Err(invalid("a parameter has only default and pattern".into())),
            };
            *slot = None;
            if !value.is_null() {
                let text = text_of(value).map_err(invalid)?;
                check_text(&text, max_bytes).map_err(invalid)?;
                *slot = Some(text);
            }
        }
        Ok(())
    }
}

/// Reads the values in a request for a run.
///
/// # Errors
/// If `json` is not an object of texts.
pub fn read_values(json: &Value) -> Result<Texts, DefinitionError> {
    let mut values = Texts::new();
    match json {
        Value::Null => {}
        Value::Object(given) => {
            for (name, value) in given {
                let text = text_of(value).map_err(|why| DefinitionError::new(key_of(name), why))?;
                values.insert(name.clone(), text);
            }
        }
        other => {
            let why = format!("must be an object of names and values, not {}", kind(other));
            return Err(DefinitionError::new("params", why));
        }
    }
    Ok(values)
}

/// YAML makes a number of an unquoted value, so an integer stands for its digits.
fn text_of(value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(flag) => Ok(flag.to_string()),
        Value::Number(number) if !number.is_f64() => Ok(number.to_string()),
        other => Err(format!("must be a string, not {}", kind(other))),
    }
}

fn key_of(name: &str) -> String {
    format!("params.{}", shown_name(name))
}

fn whole(pattern: &str) -> String {
    format!(r"\A(?:{pattern})\z")
}

fn check_size(values: &Texts) -> Result<(), DefinitionError> {
    let bytes: usize = values.values().map(String::len).sum();
    if bytes <= VALUES_MAX_BYTES {
        return Ok(());
    }
    let why =
        format!("the values have {bytes} bytes together, at most {VALUES_MAX_BYTES} are allowed");
    Err(DefinitionError::new("params", why))
}

fn is_name(name: &str) -> bool {
    (1..=NAME_MAX_BYTES).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl FromStored for Params {
    fn from_stored(json: &[u8]) -> Option<Self> {
        let mut params = Self::default();
        params.read(&serde_json::from_slice(json).ok()?, &()).ok()?;
        Some(params)
    }
}

impl FieldType for Params {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let Value::Object(declarations) = json else { return Err(Invalid::Value) };
        for (name, declaration) in declarations {
            if !is_name(name) {
                let why = format!("a name has 1-{NAME_MAX_BYTES} ASCII letters, digits and \"_\"");
                return Err(Invalid::in_part(name, why));
            }
            match declaration {
                Value::Null => drop(self.0.remove(name)),
                Value::Object(parts) => {
                    self.0.entry(name.clone()).or_default().read(name, parts)?;
                }
                _ => {
                    let why = format!("has two parts; give params.{name}.default");
                    return Err(Invalid::in_part(name, why));
                }
            }
        }
        if self.0.len() > PARAMS_MAX {
            return Err(Invalid::because(format!("a job has at most {PARAMS_MAX} parameters")));
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        for (name, param) in &self.0 {
            push_text(out, name);
            out.extend_from_slice(b":{");
            for (part, text) in [(DEFAULT, &param.default), (PATTERN, &param.pattern)] {
                let Some(text) = text else { continue };
                push_text(out, part);
                out.push(b':');
                push_text(out, text);
                out.push(b',');
            }
            out.pop_if(|last| *last == b',');
            out.extend_from_slice(b"},");
        }
        out.pop_if(|last| *last == b',');
        out.push(b'}');
    }

    fn describe((): &()) -> String {
        format!("an object with at most {PARAMS_MAX} names, each with an object")
    }

    fn json_schema((): &()) -> Value {
        let properties = json!({
            DEFAULT: String::json_schema(&VALUES_MAX_BYTES),
            PATTERN: String::json_schema(&PATTERN_MAX_BYTES),
        });
        json!({
            "type": "object",
            "maxProperties": PARAMS_MAX,
            "additionalProperties": { "type": "object", "properties": properties },
        })
    }
}
