//! The types of fields that say how the process of a job is started.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};

use super::value::{FieldType, Invalid, Texts, Word, asks_for_nothing, check_text};
use crate::exec::{NICE_MAX, ProcessLimits};
use crate::job::error::DefinitionError;
use crate::json::write::{Object, push_text};
use crate::json::{quoted, shown};

/// The key of the headers of an HTTP request.
pub(super) const HEADERS: &str = "headers";
/// Longest path, in bytes: PATH_MAX of Linux without the final NUL.
pub(in crate::job) const PATH_MAX_BYTES: usize = 4_095;

/// The variables with which the agent describes a run to its process. A job can't set them.
pub const RUN_VARIABLES: [&str; 7] = [
    "BELLWETHER_JOB_NAME",
    "BELLWETHER_SCHEDULED_FOR",
    "BELLWETHER_TRIGGER",
    "BELLWETHER_EXECUTION_ID",
    "BELLWETHER_ATTEMPT",
    "BELLWETHER_NODE_NAME",
    "ENV_JOB_NAME",
];

/// The kind of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Executor {
    /// A process, with or without a shell.
    #[default]
    Shell,
    /// An HTTP request.
    Http,
}

impl Word for Executor {
    const WORDS: &'static [(Self, &'static str)] = &[(Self::Shell, "shell"), (Self::Http, "http")];
}

/// The strings in `executor_config` that clients without the right to see secrets don't get.
pub(in crate::job) fn secret_headers(
    executor: Executor,
    config: &mut Texts,
) -> Vec<(&'static str, &mut String)> {
    let headers = config.get_mut(HEADERS).filter(|_| executor == Executor::Http);
    headers.map(|headers| (HEADERS, headers)).into_iter().collect()
}

/// Checks the user of a job. Dkron also takes a group after a colon.
///
/// # Errors
/// If it is not the name of a user.
pub(in crate::job) fn check_user(name: &str) -> Result<(), DefinitionError> {
    let is_strange = |c: char| !c.is_alphanumeric() && !"_.-@$\\".contains(c);
    let detail = match name.split_once(':') {
        Some((user, _)) => format!(
            "a job cannot choose its group; write {} to give it the groups of that user",
            quoted(user)
        ),
        None if name.contains(is_strange) => format!("{} is not the name of a user", quoted(name)),
        None => return Ok(()),
    };
    Err(DefinitionError::new("run_as_user", detail))
}

/// The shell that runs the command of a job.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Shell {
    /// None: the command consists of a program and its arguments.
    #[default]
    None,
    /// `/bin/sh`.
    Standard,
    /// The program at this path, which must have the option `-c`.
    At(String),
}

impl Shell {
    /// The path of the shell, if there is one.
    pub(in crate::job) fn path(&self) -> Option<&str> {
        match self {
            Self::None => None,
            Self::Standard => Some("/bin/sh"),
            Self::At(path) => Some(path),
        }
    }
}

impl FieldType for Shell {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let mut is_wanted = false;
        *self = match json {
            Value::String(path) if path.starts_with('/') => {
                check_text(path, PATH_MAX_BYTES).map_err(Invalid::because)?;
                Self::At(path.clone())
            }
            _ => match is_wanted.read(json, &()) {
                Ok(()) if is_wanted => Self::Standard,
                Ok(()) => Self::None,
                Err(_) => return Err(Invalid::Value),
            },
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::None => false.write(out),
            Self::Standard => true.write(out),
            Self::At(path) => push_text(out, path),
        }
    }

    fn describe((): &()) -> String {
        "true, false or the path of a shell, such as \"/bin/bash\"".into()
    }

    fn json_schema((): &()) -> Value {
        json!({ "type": ["boolean", "string"], "pattern": "^/", "maxLength": PATH_MAX_BYTES })
    }
}

const MEMORY: &str = "memory";

/// A limit: its key, its place, and the allowed values.
type LimitRow = (&'static str, fn(&mut ProcessLimits) -> &mut Option<u64>, RangeInclusive<u64>);

/// Sorted by key, like the objects that clients send.
const LIMITS: [LimitRow; 5] = [
    ("cpu_seconds", |limits| &mut limits.cpu_seconds, 1..=365 * 86_400),
    (MEMORY, |limits| &mut limits.memory, 1 << 20..=1 << 50),
    ("nice", |limits| &mut limits.nice, 0..=NICE_MAX),
    ("open_files", |limits| &mut limits.open_files, 3..=1 << 30),
    ("processes", |limits| &mut limits.processes, 1..=1 << 22),
];

impl FieldType for ProcessLimits {
    type Bounds = ();

    /// The limits are merged into the current ones; a null removes its limit.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let Value::Object(object) = json else {
            // Version 0.1.0 accepts each value that asks for nothing.
            if !asks_for_nothing(json) {
                return Err(Invalid::Value);
            }
            *self = Self::default();
            return Ok(());
        };
        for (key, value) in object {
            let refused = |why: String| Invalid::in_part(key, why);
            let Some((_, place, range)) = LIMITS.iter().find(|(name, ..)| name == key) else {
                return Err(refused(format!("is not a limit; the limits are {}", names())));
            };
            if value.is_null() || value == "" {
                *place(self) = None;
                continue;
            }
            let mut number = 0;
            let size = value.as_str().and_then(parse_size).filter(|_| key == MEMORY);
            number.read(&size.map_or_else(|| value.clone(), Value::from), range).map_err(|_| {
                let (value, bounds) = (shown(value), u64::describe(range));
                if key == MEMORY {
                    refused(format!(
                        "must be a size of 1MiB to 1PiB, such as \"512MiB\", not {value}"
                    ))
                } else {
                    refused(format!("must be {bounds}, not {value}"))
                }
            })?;
            *place(self) = Some(number);
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        let (mut limits, mut object) = (*self, Object::begin(out));
        for (key, place, _) in &LIMITS {
            match *place(&mut limits) {
                Some(bytes) if *key == MEMORY => object.text(key, &show_size(bytes)),
                Some(number) => object.number(key, number),
                None => continue,
            };
        }
        object.end();
    }

    fn describe((): &()) -> String {
        format!("an object with some of the limits {}", names())
    }

    fn json_schema((): &()) -> Value {
        let limit = |(key, _, range): &LimitRow| ((*key).to_owned(), u64::json_schema(range));
        let limits: Map<String, Value> = LIMITS.iter().map(limit).collect();
        json!({ "type": "object", "properties": limits, "additionalProperties": false })
    }
}

fn names() -> String {
    let names = LIMITS.map(|(name, ..)| name);
    names.join(", ")
}

/// The units of a size.
const UNITS: [(&str, u64); 6] = [
    ("PiB", 1 << 50),
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("B", 1),
];

/// The number of bytes that a string such as `256MiB` or `1.5g` stands for, rounded down. `M`, `Mi`
/// and `MB` mean `MiB` in any letter case, as in systemd, Kubernetes and Dkron.
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let unit = unit.trim_start();
    let is_unit = |(name, _): &&(&str, u64)| {
        let short = name.trim_end_matches('B');
        let forms = [name, short, &name[..1], &name.replace('i', "")];
        forms.iter().any(|form| !form.is_empty() && unit.eq_ignore_ascii_case(form))
    };
    let factor = u128::from(UNITS.iter().find(is_unit)?.1);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let [whole, fraction] = [whole, fraction].map(|digits| digits.parse::<u64>().ok());
    (u128::from(whole?) * factor + u128::from(fraction?) * factor / scale).try_into().ok()
}

/// The text for a number of bytes, with the largest unit that needs no fraction.
pub(in crate::job) fn show_size(bytes: u64) -> String {
    let unit = UNITS.iter().find(|(.., factor)| bytes.is_multiple_of(*factor));
    unit.map_or_else(String::new, |(name, factor)| format!("{}{name}", bytes / factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_with_every_unit_and_shown_with_the_largest() {
        for (text, bytes, shown) in [
            ("256MiB", Some(256 << 20), "256MiB"),
            ("1024 mb", Some(1 << 30), "1GiB"),
            ("1048577B", Some((1 << 20) + 1), "1048577B"),
            ("3KB", Some(3 << 10), "3KiB"),
            ("2TB", Some(2 << 40), "2TiB"),
            ("99999999999PiB", None, ""),
            ("512M", Some(512 << 20), "512MiB"),
            ("512Mi", Some(512 << 20), "512MiB"),
            ("1g", Some(1 << 30), "1GiB"),
            ("1.5GiB", Some(3 << 29), "1536MiB"),
            ("0.3GB", Some(322_122_547), "322122547B"),
            ("1.GiB", None, ""),
            ("1.2.3GiB", None, ""),
            ("1iB", None, ""),
            ("1MBB", None, ""),
            ("MiB", None, ""),
            ("-1MiB", None, ""),
            ("1é", None, ""),
        ] {
            assert_eq!(parse_size(text), bytes, "{text}");
            assert_eq!(bytes.map(show_size).unwrap_or_default(), shown, "{text}");
        }
    }
}
