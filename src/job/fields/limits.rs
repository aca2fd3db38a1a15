//! The resource limits of a job, and sizes in bytes.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};

use bellwether_base::exec::{NICE_MAX, ProcessLimits, RunLimits};
use bellwether_json::write::Object;

use super::value::{FieldType, Invalid, instead, requests_nothing};
use crate::Feature;

/// The key of the limit on the memory of each process.
pub(crate) const MEMORY: &str = "memory";
/// The key of the limit on the memory of the whole run.
pub(crate) const TOTAL_MEMORY: &str = "total_memory";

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
    pub(crate) fn mem_limit(self) -> Option<u64> {
        self.run.memory.or(self.process.memory)
    }

    /// These limits with another [`Limits::mem_limit`]. A new value is always `total_memory`.
    pub(crate) fn with_mem_limit(mut self, bytes: Option<u64>) -> Self {
        if bytes != self.mem_limit() {
            if self.run.memory.is_none() {
                self.process.memory = None;
            }
            self.run.memory = bytes;
        }
        self
    }

    /// The oldest schema of records that has the limits in `json`.
    pub(crate) fn schema(json: &[u8]) -> u16 {
        let mut limits = Self::default();
        if let Ok(json) = serde_json::from_slice(json) {
            // After an error, the limits that were read before it count.
            let _ = limits.read(&json, &());
        }
        if limits.run == RunLimits::default() { 2 } else { Feature::RunLimits.schema() }
    }
}

/// A key of the object `limits`.
struct LimitKey {
    key: &'static str,
    field: fn(&mut Limits) -> &mut Option<u64>,
    range: RangeInclusive<u64>,
}

/// Sorted by key, like the objects that clients send.
const LIMITS: [LimitKey; 8] = [
    LimitKey { key: "cpu_percent", field: |all| &mut all.run.cpu_percent, range: 1..=1_000_000 },
    LimitKey {
        key: "cpu_seconds",
        field: |all| &mut all.process.cpu_seconds,
        range: 1..=365 * 86_400,
    },
    LimitKey { key: MEMORY, field: |all| &mut all.process.memory, range: 1 << 20..=1 << 50 },
    LimitKey { key: "nice", field: |all| &mut all.process.nice, range: 0..=NICE_MAX },
    LimitKey { key: "open_files", field: |all| &mut all.process.open_files, range: 3..=1 << 30 },
    LimitKey { key: "processes", field: |all| &mut all.process.processes, range: 1..=1 << 22 },
    LimitKey { key: "tasks", field: |all| &mut all.run.tasks, range: 1..=1 << 22 },
    LimitKey { key: TOTAL_MEMORY, field: |all| &mut all.run.memory, range: 1 << 20..=1 << 50 },
];

impl LimitKey {
    fn is_size(&self) -> bool {
        [MEMORY, TOTAL_MEMORY].contains(&self.key)
    }

    /// Reads the value of this limit; `None` if it removes the limit.
    fn read(&self, value: &Value) -> Result<Option<u64>, Invalid> {
        if value.is_null() || value == "" {
            return Ok(None);
        }
        let mut number = 0;
        let result = if self.is_size()
            && let Some(text) = value.as_str()
            && let Some(bytes) = parse_size(text)
        {
            number.read(&Value::from(bytes), &self.range)
        } else {
            number.read(value, &self.range)
        };
        if result.is_ok() {
            return Ok(Some(number));
        }
        let expected = if self.is_size() {
            "a size of 1MiB to 1PiB, such as \"512MiB\"".to_owned()
        } else {
            u64::describe(&self.range)
        };
        Err(Invalid::in_part(self.key, format!("must be {expected}{}", instead(value))))
    }
}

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
            let Some(limit) = LIMITS.iter().find(|limit| limit.key == key) else {
                let why = format!("is not a limit; the limits are {}", names());
                return Err(Invalid::in_part(key, why));
            };
            let field = (limit.field)(self);
            *field = limit.read(value)?;
        }
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        let mut limits = *self;
        let mut object = Object::begin(out);
        for limit in &LIMITS {
            let Some(number) = *(limit.field)(&mut limits) else { continue };
            if limit.is_size() {
                object.text(limit.key, &show_size(number));
            } else {
                object.number(limit.key, number);
            }
        }
        object.end();
    }

    fn describe((): &()) -> String {
        format!("an object with some of the limits {}", names())
    }

    fn json_schema((): &()) -> Value {
        let mut limits = Map::new();
        for limit in &LIMITS {
            limits.insert(limit.key.to_owned(), u64::json_schema(&limit.range));
        }
        json!({ "type": "object", "properties": limits, "additionalProperties": false })
    }
}

fn names() -> String {
    LIMITS.map(|limit| limit.key).join(", ")
}

/// The units of a size with their bytes, the largest first.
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
    let unit_start = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, unit) = text.split_at(unit_start);
    let factor = u128::from(parse_unit(unit.trim_start())?);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let decimals = u32::try_from(fraction.len()).ok()?;
    let scale = 10_u128.checked_pow(decimals)?;
    let whole: u64 = whole.parse().ok()?;
    let fraction: u64 = fraction.parse().ok()?;
    let bytes = u128::from(whole) * factor + u128::from(fraction) * factor / scale;
    u64::try_from(bytes).ok()
}

/// The number of bytes in a unit.
fn parse_unit(unit: &str) -> Option<u64> {
    if unit.eq_ignore_ascii_case("bytes") {
        return Some(1);
    }
    if unit.is_empty() {
        return None;
    }
    for (name, factor) in UNITS {
        // For example MiB, Mi, M and MB.
        let spellings = [name, name.trim_end_matches('B'), &name[..1], &name.replace('i', "")];
        if spellings.iter().any(|spelling| unit.eq_ignore_ascii_case(spelling)) {
            return Some(factor);
        }
    }
    None
}

/// The text for a number of bytes, with the largest unit that needs no fraction.
pub(crate) fn show_size(bytes: u64) -> String {
    for (name, factor) in UNITS {
        if bytes.is_multiple_of(factor) {
            return format!("{}{name}", bytes / factor);
        }
    }
    format!("{bytes}B")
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
