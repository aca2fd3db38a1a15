//! Reads the header `Retry-After` (RFC 9110, sections 10.2.3 and 5.6.7).

use jiff::civil::DateTime;
use jiff::tz::Offset;

use bellwether_base::time::Wall;

use crate::head::ResponseHead;

/// The forms of a date, without the weekday and the zone. Some servers write all digits of the year
/// in the form with dashes.
const DATE_FORMATS: [&str; 4] = ["%d %b %Y %T", "%d-%b-%y %T", "%d-%b-%Y %T", "%b %d %T %Y"];

/// How many seconds a response asks the client to wait. `now` stands in for a missing `Date`.
pub(super) fn wait_seconds(head: &ResponseHead, now: Wall) -> Option<u32> {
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
    let (_weekday, text) = text.split_once([',', ' '])?;
    let zones = ["GMT", "UTC", "+0000"];
    let text = zones.iter().find_map(|zone| text.strip_suffix(zone)).unwrap_or(text).trim();
    let date = DATE_FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok())?;
    Some(Wall(Offset::UTC.to_timestamp(date).ok()?.as_millisecond()))
}
