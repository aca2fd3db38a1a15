//! The resource limits of a job, and sizes in bytes.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};

use bellwether_base::exec::{NICE_MAX, ProcessLimits, RunLimits};

use super::value::{FieldType, Invalid, instead, requests_nothing};
use crate::job::Feature;
use crate::json::write::Object;

/// The key of the limit on the memory of each process.
pub(in crate::job) const MEMORY: &str = "memory";
/// The key of the limit on the memory of the whole run.
pub(in crate::job) const TOTAL_MEMORY: &str = "total_memory";

/// The value of the key `limits`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Limits {
    /// The limits of each process.
    pub process: ProcessLimits,
    /// The limits of all processes together.
    pub run: RunLimits,
}

impl Limits {
    /// The value of Dkron's `mem_limit` in bytes: `total_memory`, or else `memory`, which version
    /// 0.1.0 has stored for it.
    pub(in crate::job) fn mem_limit(self) -> Option<u64> {
        self.run.memory.or(self.process.memory)
    }

    /// These limits with another [`Limits::mem_limit`]. A new value is always `total_memory`.
    pub(in crate::job) fn with_mem_limit(mut self, bytes: Option<u64>) -> Self {
        if bytes != self.mem_limit() {
            if self.run.memory.is_none() {
                self.process.memory = None;
            }
            self.run.memory = bytes;
        }
        self
    }

    /// The oldest schema of records that has the limits in `json`.
    pub(in crate::job) fn schema(json: &[u8]) -> u16 {
        let mut limits = Self::default();
        let _ = serde_json::from_slice(json).map(|json| limits.read(&json, &()));
        if limits.run == RunLimits::default() { 2 } else { Feature::RunLimits.schema() }
    }
}

/// A limit: its key, its place, and the allowed values.
type LimitRow = (&'static str, fn(&mut Limits) -> &mut Option<u64>, RangeInclusive<u64>);

/// Sorted by key, like the objects that clients send.
const LIMITS: [LimitRow; 8] = [
    ("cpu_percent", |limits| &mut limits.run.cpu_percent, 1..=1_000_000),
    ("cpu_seconds", |limits| &mut limits.process.cpu_seconds, 1..=365 * 86_400),
    (MEMORY, |limits| &mut limits.process.memory, 1 << 20..=1 << 50),
    ("nice", |limits| &mut limits.process.nice, 0..=NICE_MAX),
    ("open_files", |limits| &mut limits.process.open_files, 3..=1 << 30),
    ("processes", |limits| &mut limits.process.processes, 1..=1 << 22),
    ("tasks", |limits| &mut limits.run.tasks, 1..=1 << 22),
    (TOTAL_MEMORY, |limits| &mut limits.run.memory, 1 << 20..=1 << 50),
];

impl FieldType for Limits {
    type Bounds = ();

    /// The limits are merged into the current ones; a null removes its limit.
    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let Value::Object(object) = json else {
            // Version 0.1.0 accepts each value that asks for nothing.
            if !requests_nothing(json) {
                return Err(Invalid::Value);
            }
            *self = Self::default();
            return Ok(());
        };
        for (key, value) in object {
            let refused = |why: String| Invalid::in_part(key, why);
            let Some((_, slot, range)) = LIMITS.iter().find(|(name, ..)| name == key) else {
                return Err(refused(format!("is not a limit; the limits are {}", names())));
            };
            if value.is_null() || value == "" {
                *slot(self) = None;
                continue;
            }
            let mut number = 0;
            let size = if is_size(key) { value.as_str().and_then(parse_size) } else { None };
            number.read(&size.map_or_else(|| value.clone(), Value::from), range).map_err(|_| {
                let instead = instead(value);
                let bounds = u64::describe(range);
                if is_size(key) {
                    refused(format!("must be a size of 1MiB to 1PiB, such as \"512MiB\"{instead}"))
                } else {
                    refused(format!("must be {bounds}{instead}"))
                }
            })?;
            *slot(self) = Some(number);
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        let mut limits = *self;
        let mut object = Object::begin(out);
        for (key, slot, _) in &LIMITS {
            match *slot(&mut limits) {
                Some(bytes) if is_size(key) => object.text(key, &show_size(bytes)),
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

fn is_size(key: &str) -> bool {
    [MEMORY, TOTAL_MEMORY].contains(&key)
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
    let unit = if unit.eq_ignore_ascii_case("bytes") { "B" } else { unit };
    let is_unit = |(name, _): &&(&str, u64)| {
        let short = name.trim_end_matches('B');
        let forms = [name, short, &name[..1], &name.replace('i', "")];
        forms.iter().any(|form| !form.is_empty() && unit.eq_ignore_ascii_case(form))
    };
    let factor = u128::from(UNITS.iter().find(is_unit)?.1);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let whole: u64 = whole.parse().ok()?;
    let fraction: u64 = fraction.parse().ok()?;
    (u128::from(whole) * factor + u128::from(fraction) * factor / scale).try_into().ok()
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
