//! The exit codes with which a run has succeeded.

use std::fmt;

use serde_json::{Value, json};

use super::value::{FieldType, Invalid};
use crate::json::shown;

/// A set of exit codes that is never empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SuccessCodes([u64; 4]);

impl Default for SuccessCodes {
    /// Only 0.
    fn default() -> Self {
        Self([1, 0, 0, 0])
    }
}

impl SuccessCodes {
    /// The set of `codes`; `None` if there is none.
    pub fn new(codes: impl IntoIterator<Item = u8>) -> Option<Self> {
        let mut bits = [0; 4];
        for code in codes {
            bits[usize::from(code / 64)] |= 1 << (code % 64);
        }
        (bits != [0; 4]).then_some(Self(bits))
    }

    /// The codes in a text such as `0, 24`; `None` if it has none, or anything else.
    pub fn parse(text: &str) -> Option<Self> {
        let words = text.trim_matches(['[', ']']).split([',', ' ']).filter(|it| !it.is_empty());
        Self::new(words.map(|word| word.parse().ok()).collect::<Option<Vec<u8>>>()?)
    }

    /// Whether a process that exits with `code` has succeeded.
    pub fn contains(&self, code: i32) -> bool {
        u8::try_from(code).is_ok_and(|code| self.0[usize::from(code / 64)] & 1 << (code % 64) != 0)
    }
}

impl fmt::Display for SuccessCodes {
    /// The codes in order, with commas between them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let codes = (0..=255).filter(|code| self.contains(*code));
        codes
            .enumerate()
            .try_for_each(|(at, code)| write!(f, "{}{code}", if at == 0 { "" } else { "," }))
    }
}

impl FieldType for SuccessCodes {
    type Bounds = ();

    /// Also accepts one number, and a string of numbers such as `0, 24`.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let code = |value: &Value| u8::try_from(value.as_u64()?).ok();
        let codes = match json {
            Value::Array(values) => {
                if let Some(at) = values.iter().position(|value| code(value).is_none()) {
                    let why = format!("must be an integer 0-255, not {}", shown(&values[at]));
                    return Err(Invalid::Because { part: format!("[{at}]"), why });
                }
                Self::new(values.iter().filter_map(code))
            }
            Value::String(text) => Self::parse(text),
            other => Self::new(code(other)),
        };
        *self = codes.ok_or(Invalid::Value)?;
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        // Every job is written for each comparison with the defaults.
        if *self == Self::default() {
            return out.extend_from_slice(b"[0]");
        }
        out.extend_from_slice(format!("[{self}]").as_bytes());
    }

    fn describe((): &()) -> String {
        "an array of one or more integers 0-255".into()
    }

    fn json_schema((): &()) -> Value {
        json!({ "type": "array", "minItems": 1, "items": u64::json_schema(&(0..=255)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_stored_in_order_and_others_are_refused() {
        for (json, wanted) in [
            (json!([24, 0, 24, 255, 64]), Some("[0,24,64,255]")),
            (json!("0, 24"), Some("[0,24]")),
            (json!(1), Some("[1]")),
            (json!([]), None),
            (json!(""), None),
            (json!([256]), None),
            (json!([-1]), None),
            (json!([0, "x"]), None),
            (json!("0-3"), None),
            (json!(true), None),
        ] {
            let mut codes = SuccessCodes::default();
            let mut out = Vec::new();
            let stored = codes.read(&json, &()).ok().map(|()| codes.write(&mut out));
            assert_eq!(
                stored.map(|()| String::from_utf8(out).unwrap()).as_deref(),
                wanted,
                "{json}"
            );
        }
    }
}
