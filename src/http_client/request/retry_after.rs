//! Reads the header `Retry-After` (RFC 9110, sections 10.2.3 and 5.6.7).

use bellwether_base::time::Wall;
use bellwether_cron::civil;

use crate::head::Head;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// How many seconds a response asks the client to wait. `now` stands in for a missing `Date`.
pub(super) fn wait_seconds(head: &Head, now: Wall) -> Option<u32> {
    let field = |name| std::str::from_utf8(head.values(name).next()?).ok();
    let value = field("Retry-After")?;
    let seconds = if value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        value.parse::<f64>().ok()?
    } else {
        let sent = field("Date").and_then(date).unwrap_or(now);
        date(value)?.ms_since(sent) as f64 / 1_000.0
    };
    // The conversion saturates at both ends.
    Some(seconds.ceil() as u32)
}

fn date(text: &str) -> Option<Wall> {
    let words = Vec::from_iter(text.split([' ', ',', '-']).filter(|word| !word.is_empty()));
    let ([_, day, month, year, time, "GMT" | "UTC" | "+0000"] | [_, month, day, time, year]) =
        words[..]
    else {
        return None;
    };
    let month = MONTHS.iter().position(|name| name.eq_ignore_ascii_case(month))? + 1;
    let century = match year.len() {
        2 if year < "70" => "20",
        2 => "19",
        _ => "",
    };
    civil::parse_rfc3339(&format!("{century}{year}-{month:02}-{day:0>2}T{time}Z"))
}
