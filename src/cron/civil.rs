//! Reads and writes dates and times: in RFC 3339 format, for HTTP and mail, and for people.
//!
//! RFC 3339 can only represent the years 0001 to 9999. Earlier and later times are replaced by
//! the first or last time of that range.

use super::Zone;
use super::zone::timestamp;
use bellwether_base::time::{MS_PER_SECOND, Second, Wall};
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::rfc2822::DateTimePrinter;

/// 0001-01-01T00:00:00Z, the first second that the format can represent.
pub const FIRST: Second = Second(-62_135_596_800);

/// 9999-12-31T23:59:59Z, the last second that the format can represent.
pub const LAST: Second = Second(253_402_300_799);

/// The length of the longest time in UTC.
pub const UTC_MAX_BYTES: usize = "2026-01-02T03:04:05.006Z".len();

/// The length of a date and time without fraction and offset.
const DATE_TIME_BYTES: usize = "2026-01-02T03:04:05".len();

/// The steps by which clocks are set forward or back, in seconds.
const CLOCK_SHIFTS: [i64; 6] = [-7_200, -3_600, -1_800, 1_800, 3_600, 7_200];

const EPOCH: DateTime = Date::constant(1970, 1, 1).to_datetime(Time::MIN);

/// Formats a time in UTC: `2026-01-02T03:04:05Z`. Milliseconds (`.006`) are only written if they
/// are not 0.
pub fn format_utc(at: Wall) -> String {
    String::from_utf8_lossy(utc_in(at, &mut [0; UTC_MAX_BYTES])).into_owned()
}

/// Like [`format_utc`], but without allocating: returns the part of `buffer` that has the time.
pub fn utc_in(at: Wall, buffer: &mut [u8; UTC_MAX_BYTES]) -> &[u8] {
    let last = Wall(LAST.wall().0 + MS_PER_SECOND - 1);
    let at = at.clamp(FIRST.wall(), last);
    let (seconds, rest) = buffer.split_at_mut(DATE_TIME_BYTES);
    seconds.copy_from_slice(&digits_of(date_time(at.second().0)));
    let ms = at.0.rem_euclid(MS_PER_SECOND);
    if ms == 0 {
        rest[0] = b'Z';
        return &buffer[..=DATE_TIME_BYTES];
    }
    let digits = [ms / 100, ms / 10 % 10, ms % 10].map(|digit| b'0' + digit as u8);
    rest.copy_from_slice(&[b'.', digits[0], digits[1], digits[2], b'Z']);
    buffer
}

/// Formats a time as the local time of `zone` with its offset from UTC:
/// `2026-01-02T04:04:05+01:00`. Before zones were standardised, some offsets had odd seconds. Such
/// an offset is cut to whole minutes and the local time is adjusted, so that the text still means
/// the same instant.
pub fn format_in(at: Second, zone: &Zone) -> String {
    let at = at.clamp(FIRST, LAST);
    let offset_minutes = utc_offset_minutes(at, zone);
    let digits = digits_of(date_time(at.0 + offset_minutes * 60));
    let local = String::from_utf8_lossy(&digits);
    let sign = if offset_minutes < 0 { '-' } else { '+' };
    let hours = offset_minutes.abs() / 60;
    let minutes = offset_minutes.abs() % 60;
    format!("{local}{sign}{hours:02}:{minutes:02}")
}

/// By how many whole minutes the clocks of `zone` are ahead of UTC.
pub fn utc_offset_minutes(at: Second, zone: &Zone) -> i64 {
    zone.span_at(at.0).offset / 60
}

/// What the clocks of `zone` show, as the second at which those in UTC show the same.
pub fn local_second(at: Second, zone: &Zone) -> Second {
    at.plus(utc_offset_minutes(at, zone) * 60)
}

/// Formats a time as in `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110, section 5.6.7).
pub fn format_http(at: Second) -> String {
    let at = timestamp(at.max(FIRST).0);
    DateTimePrinter::new().timestamp_to_rfc9110_string(&at).unwrap_or_default()
}

/// How many days [`format_near`] names by their day of the week, before and after today.
pub const NEAR_DAYS: u64 = 6;

/// `03:31` for a time of today, `Mon 03:31` within [`NEAR_DAYS`], and otherwise `2026-12-17 03:31`.
pub fn format_near(at: Second, now: Second, zone: &Zone) -> String {
    let dated = format_minute(at, zone);
    let (_, time) = dated.split_once(' ').unwrap_or_default();
    match days_apart(at, now, zone) {
        0 => time.to_owned(),
        1..=NEAR_DAYS => format!("{:.3} {time}", format_http(local_second(at, zone))),
        _ => dated,
    }
}

/// The date and the time in `zone` without seconds: `2026-12-17 03:31`.
pub fn format_minute(at: Second, zone: &Zone) -> String {
    format!("{:.16}", format_in(at, zone)).replace('T', " ")
}

/// By how many days the dates of two times differ in `zone`.
pub fn days_apart(one: Second, other: Second, zone: &Zone) -> u64 {
    let day = |at| local_second(at, zone).0.div_euclid(86_400);
    day(one).abs_diff(day(other))
}

/// The date and the time in `zone` for people, such as `2026-10-25 02:30`. The offset follows if
/// the clocks show that time twice, and the name of the zone if the `reader` has another time.
pub fn format_local(at: Second, zone: &Zone, reader: Option<&Zone>) -> String {
    let full = format_in(at, zone);
    let (local, offset) = full.split_at_checked(DATE_TIME_BYTES).unwrap_or((&full, ""));
    let mut text = local.strip_suffix(":00").unwrap_or(local).replace('T', " ");
    let is_ambiguous =
        CLOCK_SHIFTS.iter().any(|&shift| format_in(at.plus(shift), zone).starts_with(local));
    if is_ambiguous {
        text += offset;
    }
    if reader.is_none_or(|reader| !format_in(at, reader).starts_with(local)) {
        text = format!("{text} {}", zone.name());
    }
    text
}

/// Parses an RFC 3339 time, also with a space for `T` and with an offset such as `+0100` or `+01`,
/// which may follow a space. Digits after the milliseconds are ignored. `None` for any other text,
/// for a text without an offset, and for the leap second 60.
pub fn parse_rfc3339(text: &str) -> Option<Wall> {
    let (stamp, rest) = text.split_at_checked(DATE_TIME_BYTES)?;
    let (fraction, offset) = rest.split_at(rest.find([' ', '+', '-', 'Z', 'z'])?);
    let ms: i64 = match fraction.strip_prefix('.') {
        None if fraction.is_empty() => 0,
        Some(digits) if !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit()) => {
            format!("{digits:0<3.3}").parse().ok()?
        }
        Some(_) | None => return None,
    };
    let offset = offset_seconds(offset.strip_prefix(' ').unwrap_or(offset))?;
    let utc = Second(parse_date_time(stamp)? - offset);
    if utc < FIRST || utc > LAST {
        return None;
    }
    Some(Wall(utc.wall().0 + ms))
}

/// Like [`parse_rfc3339`], but only for the grammar of the RFC. Text that is stored as it was sent
/// must pass this, because clients and older servers read it.
pub fn parse_rfc3339_strict(text: &str) -> Option<Wall> {
    let has_full_offset = matches!(text.as_bytes(), [.., b'Z' | b'z'] | [.., b':', _, _]);
    if has_full_offset && !text.contains(' ') { parse_rfc3339(text) } else { None }
}

/// Converts seconds since 1970 to a date and time on the same clock.
pub(super) fn date_time(seconds: i64) -> DateTime {
    let seconds = seconds.clamp(FIRST.0, LAST.0);
    EPOCH.saturating_add(SignedDuration::from_secs(seconds))
}

/// The date and time without the offset, as ASCII. It is made digit by digit because API responses
/// have many times, and a format string takes ten times as long.
fn digits_of(local: DateTime) -> [u8; DATE_TIME_BYTES] {
    let mut text = *b"0000-00-00T00:00:00";
    let date = local.date();
    let time = local.time();
    for (at, number) in [
        (0, (date.year() / 100).unsigned_abs() as u8),
        (2, (date.year() % 100).unsigned_abs() as u8),
        (5, date.month().unsigned_abs()),
        (8, date.day().unsigned_abs()),
        (11, time.hour().unsigned_abs()),
        (14, time.minute().unsigned_abs()),
        (17, time.second().unsigned_abs()),
    ] {
        text[at] += number / 10;
        text[at + 1] += number % 10;
    }
    text
}

/// Parses `2026-01-02T03:04:05` to seconds since 1970 on the same clock.
fn parse_date_time(text: &str) -> Option<i64> {
    let local: DateTime = text.parse().ok()?;
    // jiff also reads the other forms of ISO 8601, and leap seconds.
    let is_plain = text.replace(['t', ' '], "T").as_bytes() == digits_of(local);
    is_plain.then(|| local.duration_since(EPOCH).as_secs())
}

/// Parses `Z`, `+01:00`, `+0100` or `+01` to seconds ahead of UTC.
pub(super) fn offset_seconds(text: &str) -> Option<i64> {
    let (sign, digits) = match text.split_at_checked(1)? {
        ("Z" | "z", "") => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, rest) = digits.split_at_checked(2)?;
    let minutes = if rest.is_empty() { "00" } else { rest.strip_prefix(':').unwrap_or(rest) };
    Some(sign * parse_date_time(&format!("1970-01-01T{hours}:{minutes}:00"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_has_the_times_of_the_api() {
        let days = (0..150_000).map(|day| day * 86_399_999);
        for at in days.chain([1, 1_000, 951_782_400_000, 253_402_300_799_999]).map(Wall) {
            assert_eq!(at.rfc3339(), format_utc(at));
        }
    }

    #[test]
    fn dates_for_http_have_the_format_of_rfc_9110() {
        for (seconds, text) in [
            (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (i64::MIN, "Mon, 01 Jan 0001 00:00:00 GMT"),
            (i64::MAX, "Thu, 30 Dec 9999 22:00:00 GMT"),
        ] {
            assert_eq!(format_http(Second(seconds)), text);
        }
    }

    #[test]
    fn a_time_is_shown_as_short_as_its_distance_allows() {
        let at = |text: &str| parse_rfc3339(text).unwrap().second();
        for (time, shown) in [
            ("2026-12-17T03:31:59Z", "04:31"),
            ("2026-12-16T22:59:00Z", "Wed 23:59"),
            ("2026-12-17T23:00:00Z", "Fri 00:00"),
            ("2026-12-11T11:00:00Z", "Fri 12:00"),
            ("2026-12-10T11:00:00Z", "2026-12-10 12:00"),
            ("1969-12-31T11:00:00Z", "1969-12-31 12:00"),
        ] {
            assert_eq!(format_near(at(time), at("2026-12-17T12:00:00Z"), &Zone::paris()), shown);
        }
    }

    #[test]
    fn only_rfc_3339_times_are_accepted() {
        for (text, ms) in [
            ("1970-01-01T00:00:00Z", Some(0)),
            ("2026-01-02T03:04:05Z", Some(1_767_323_045_000)),
            ("2026-01-02t03:04:05z", Some(1_767_323_045_000)),
            ("2026-01-02T03:04:05.6Z", Some(1_767_323_045_600)),
            ("2026-01-02T03:04:05.6789999Z", Some(1_767_323_045_678)),
            ("2026-01-02T04:34:05+01:30", Some(1_767_323_045_000)),
            ("2026-01-01T21:34:05-05:30", Some(1_767_323_045_000)),
            ("2026-01-02T03:04:05-00:00", Some(1_767_323_045_000)),
            ("2024-02-29T00:00:00Z", Some(1_709_164_800_000)),
            ("1969-12-31T23:59:59.999Z", Some(-1)),
            ("0001-01-01T00:00:00Z", Some(-62_135_596_800_000)),
            ("9999-12-31T23:59:59.999Z", Some(253_402_300_799_999)),
            ("2026-01-02T03:04:05.678999999999Z", Some(1_767_323_045_678)),
            ("", None),
            ("20260102T030405.678Z", None),
            ("2026-01-02T03:04+01Z", None),
            ("2026-01-02T03:04:05+01:00:00", None),
            ("2026-01-02T03:04:05Z[UTC]", None),
            ("2026-01-02", None),
            ("2026-01-02T03:04:05", None),
            ("2026-01-02T03:04Z", None),
            ("2026-01-02 03:04:05Z", None),
            ("2026-01-02T03:04:60Z", None),
            ("2026-01-02T24:00:00Z", None),
            ("2026-02-29T00:00:00Z", None),
            ("2026-13-01T00:00:00Z", None),
            ("2026-00-01T00:00:00Z", None),
            ("0000-12-31T23:59:59Z", None),
            ("0001-01-01T00:00:00+00:01", None),
            ("9999-12-31T23:59:59-00:01", None),
            ("2026-01-02T03:04:05.Z", None),
            ("2026-01-02T03:04:05,6Z", None),
            ("2026-01-02T03:04:05+0130", None),
            ("2026-01-02T03:04:05+24:00", None),
            ("2026-01-02T03:04:05+01:60", None),
            ("2026-01-02T03:04:05ZZ", None),
            (" 2026-01-02T03:04:05Z", None),
            ("+026-01-02T03:04:05Z", None),
            ("2026-01-02T03:04:0éZ", None),
        ] {
            assert_eq!(parse_rfc3339_strict(text), ms.map(Wall), "{text}");
        }
    }

    #[test]
    fn a_space_and_a_short_offset_are_accepted_but_not_strictly() {
        for text in [
            "2026-01-02 03:04:05Z",
            "2026-01-02T04:34:05+0130",
            "2026-01-02T02:04:05-01",
            "2026-01-02 04:04:05 +01:00",
        ] {
            assert_eq!(parse_rfc3339(text), Some(Wall(1_767_323_045_000)), "{text}");
            assert_eq!(parse_rfc3339_strict(text), None, "{text}");
        }
    }

    #[test]
    fn every_formatted_time_is_parsed_to_the_same_time() {
        let mut rng = bellwether_base::rng::Rng::new(0x0C1D);
        let zone = Zone::utc();
        for _ in 0..2_000 {
            let span = LAST.wall().0.abs_diff(FIRST.wall().0);
            let at = Wall(FIRST.wall().0 + i64::try_from(rng.below(span)).unwrap());
            assert_eq!(parse_rfc3339(&format_utc(at)), Some(at), "{at:?}");
            let second = at.second();
            let written = format_in(second, &zone);
            assert_eq!(parse_rfc3339(&written), Some(second.wall()), "{written}");
        }
    }

    #[test]
    fn times_outside_the_years_1_to_9999_are_clamped() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (7, "1970-01-01T00:00:00.007Z"),
            (-1, "1969-12-31T23:59:59.999Z"),
            (i64::MIN, "0001-01-01T00:00:00Z"),
            (i64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(format_utc(Wall(ms)), text);
        }
        assert_eq!(format_in(Second(i64::MIN), &Zone::utc()), "0001-01-01T00:00:00+00:00");
        assert_eq!(format_in(Second(i64::MAX), &Zone::utc()), "9999-12-31T23:59:59+00:00");
    }
}
