//! Parses the text of a setting. Each error is a clause that can follow the name of the setting.

use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_cron::duration;

/// Longest path, in bytes: the system's own limit.
const PATH_MAX_BYTES: usize = 4_095;

/// Go's `strconv.ParseBool`.
pub fn flag(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err("is neither true nor false".to_owned()),
    }
}

/// A path that is not empty.
pub fn path(text: &str) -> Result<String, String> {
    match text.len() {
        0 => Err("must not be empty".into()),
        1..=PATH_MAX_BYTES if text.contains('\0') => Err("has a NUL".to_owned()),
        1..=PATH_MAX_BYTES => Ok(text.into()),
        bytes => Err(format!("is {bytes} bytes long, at most {PATH_MAX_BYTES} are allowed")),
    }
}

/// A whole number in `range`.
pub fn count(text: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
    let bounds = || format!("({}-{})", range.start(), range.end());
    match whole(text) {
        Some(number) if range.contains(&number) => Ok(number),
        Some(_) => Err(format!("is out of range {}", bounds())),
        None => Err(format!("is not an integer {}", bounds())),
    }
}

/// A number of bytes in `range`, perhaps with a unit.
pub fn size(text: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let factor = UNITS.iter().find(|(name, _)| *name == unit).map(|(_, factor)| *factor);
    let factor = if unit.is_empty() { Some(1) } else { factor };
    let bounds = format!("({}-{})", show_size(*range.start()), show_size(*range.end()));
    let (Some(number), Some(factor)) = (whole(number), factor) else {
        let units = "an integer with the unit B, KiB, MiB, GiB or TiB";
        return Err(format!("is not {units} {bounds}"));
    };
    match number.checked_mul(factor).filter(|bytes| range.contains(bytes)) {
        Some(bytes) => Ok(bytes),
        None => Err(format!("is out of range {bounds}")),
    }
}

const UNITS: [(&str, u64); 5] =
    [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

fn show_size(bytes: u64) -> String {
    let unit = UNITS.iter().find(|(_, factor)| bytes.is_multiple_of(*factor) && bytes >= *factor);
    unit.map_or("0B".into(), |(name, factor)| format!("{}{name}", bytes / factor))
}

/// Parses a number that consists of digits only. A number that does not fit in 64 bits becomes the
/// largest possible value, which is above every limit.
fn whole(text: &str) -> Option<u64> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

/// A duration in `range`.
pub fn time(text: &str, range: &RangeInclusive<Duration>) -> Result<Duration, String> {
    match duration::parse_human(text) {
        Ok(time) if range.contains(&time) => Ok(time),
        Ok(_) => {
            let from = duration::format(*range.start());
            let to = duration::format(*range.end());
            Err(format!("is out of range ({from}-{to})"))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// One of `words`, or the word for one of the `synonyms`.
pub fn word(text: &str, words: &[&str], synonyms: &[(&str, &str)]) -> Result<String, String> {
    let lower = text.to_ascii_lowercase();
    let synonym = synonyms.iter().find(|(old, _)| *old == lower).map(|(_, word)| *word);
    match synonym.unwrap_or(&lower) {
        word if words.contains(&word) => Ok(word.to_owned()),
        _ => Err(format!("must be one of {}", words.join(", "))),
    }
}
