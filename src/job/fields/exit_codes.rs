//! The exit codes with which a run has succeeded, or has had nothing to do.

use std::fmt;

use serde_json::{Value, json};

use super::process::Executor;
use super::value::{FieldType, Invalid, instead};
use crate::error::DefinitionError;

/// A set of exit codes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ExitCodes([u64; 4]);

/// Whether a field takes a set without codes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Empty {
    Allowed,
    Refused,
}

/// What the exit codes of a job mean.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ExitMeanings {
    /// The key `success_codes`.
    pub success: ExitCodes,
    /// The key `skip_codes`.
    pub skip: ExitCodes,
}

impl ExitMeanings {
    /// Checks that a job with `executor` can have these codes.
    pub(crate) fn check(self, executor: Executor) -> Result<(), DefinitionError> {
        let Self { success, skip } = self;
        if executor == Executor::Http && success != ExitCodes::ZERO {
            let why = "is for commands; an HTTP job has executor_config.expectCode";
            return Err(DefinitionError::new("success_codes", why));
        }
        if executor == Executor::Http && skip != ExitCodes::NONE {
            return Err(DefinitionError::new("skip_codes", "is for commands, not for HTTP jobs"));
        }
        match skip.codes().find(|code| success.contains(*code)) {
            Some(code) => {
                let why = format!("{code} is also among the success_codes; give it one meaning");
                Err(DefinitionError::new("skip_codes", why))
            }
            None => Ok(()),
        }
    }
}

impl ExitCodes {
    /// No code.
    pub const NONE: Self = Self([0; 4]);
    /// Only 0.
    pub const ZERO: Self = Self([1, 0, 0, 0]);

    /// The set of `codes`.
    pub fn new(codes: impl IntoIterator<Item = u8>) -> Self {
        let mut bits = [0; 4];
        for code in codes {
            bits[usize::from(code / 64)] |= 1 << (code % 64);
        }
        Self(bits)
    }

    /// The codes in a text such as `0, 24`; `None` if it has anything else.
    pub fn parse(text: &str) -> Option<Self> {
        let words = text.trim_matches(['[', ']']).split([',', ' ']).filter(|it| !it.is_empty());
        words.map(|word| word.parse().ok()).collect::<Option<Vec<u8>>>().map(Self::new)
    }

    /// Whether `code` is in the set.
    pub fn contains(&self, code: i32) -> bool {
        u8::try_from(code).is_ok_and(|code| self.0[usize::from(code / 64)] & 1 << (code % 64) != 0)
    }

    fn codes(self) -> impl Iterator<Item = i32> {
        let end = if self == Self::NONE { 0 } else { 256 };
        (0..end).filter(move |code| self.contains(*code))
    }
}

impl fmt::Display for ExitCodes {
    /// The codes in order, with commas between them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.codes()
            .enumerate()
            .try_for_each(|(at, code)| write!(f, "{}{code}", if at == 0 { "" } else { "," }))
    }
}

impl FieldType for ExitCodes {
    type Bounds = Empty;

    /// Also accepts one number, and a string of numbers such as `0, 24`.
    fn read(&mut self, json: &Value, empty: &Empty) -> Result<(), Invalid> {
        let code = |value: &Value| u8::try_from(value.as_u64()?).ok();
        let codes = match json {
            Value::Array(values) => {
                if let Some(at) = values.iter().position(|value| code(value).is_none()) {
                    let why = format!("must be an integer 0-255{}", instead(&values[at]));
                    return Err(Invalid::Because { part: format!("[{at}]"), why });
                }
                Some(Self::new(values.iter().filter_map(code)))
            }
            Value::String(text) => Self::parse(text),
            other => code(other).map(|code| Self::new([code])),
        };
        let is_allowed = |codes: &Self| *codes != Self::NONE || *empty == Empty::Allowed;
        *self = codes.filter(is_allowed).ok_or(Invalid::Value)?;
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        // Every job is written for each comparison with the defaults.
        if *self == Self::ZERO {
            return out.extend_from_slice(b"[0]");
        }
        out.extend_from_slice(format!("[{self}]").as_bytes());
    }

    fn describe(empty: &Empty) -> String {
        match empty {
            Empty::Allowed => "an array of integers 0-255".into(),
            Empty::Refused => "an array of one or more integers 0-255".into(),
        }
    }

    fn json_schema(empty: &Empty) -> Value {
        let least = u8::from(*empty == Empty::Refused);
        json!({ "type": "array", "minItems": least, "items": u64::json_schema(&(0..=255)) })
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
            let mut codes = ExitCodes::default();
            let mut out = Vec::new();
            let stored = codes.read(&json, &Empty::Refused).ok().map(|()| codes.write(&mut out));
            assert_eq!(
                stored.map(|()| String::from_utf8(out).unwrap()).as_deref(),
                wanted,
                "{json}"
            );
        }
    }
}
