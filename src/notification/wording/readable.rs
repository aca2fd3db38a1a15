//! Times, durations and outputs as people read them.

use std::time::Duration;

use bellwether_base::text::escape_control;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::Zone;
use bellwether_cron::civil::{format_in, parse_rfc3339};

const DAY: i64 = 86_400;
/// 1970-01-01 was a Thursday.
const WEEKDAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Shows times in the zone of a job, as short as the distance from now allows.
pub(crate) struct LocalClock {
    zone: Zone,
    now: Wall,
}

impl LocalClock {
    pub(crate) fn new(zone: Zone, now: Wall) -> Self {
        Self { zone, now }
    }

    /// A time with the name of its zone.
    pub(crate) fn show(&self, at: Wall) -> String {
        format!("{} ({})", self.short(at), self.zone.name())
    }

    /// `03:31` for a time of today, `Mon 03:31` within six days, and otherwise `2026-12-17 03:31`.
    fn short(&self, at: Wall) -> String {
        let text = format_in(at.second(), &self.zone);
        let time = text.get(11..16).unwrap_or_default();
        let today = day(self.now.second(), &self.zone);
        let day = day(at.second(), &self.zone);
        match day.abs_diff(today) {
            0 => time.to_owned(),
            1..=6 => format!("{} {time}", weekday(day)),
            _ => self.show_with_date(at),
        }
    }

    /// `from A to B`. If one of the times needs its date, both have it.
    pub(crate) fn show_period(&self, from: Wall, until: Wall) -> String {
        let today = day(self.now.second(), &self.zone);
        let is_far = |at: Wall| day(at.second(), &self.zone).abs_diff(today) > 6;
        let show = if is_far(from) || is_far(until) { Self::show_with_date } else { Self::short };
        format!("from {} to {} ({})", show(self, from), show(self, until), self.zone.name())
    }

    fn show_with_date(&self, at: Wall) -> String {
        format_in(at.second(), &self.zone).get(..16).unwrap_or_default().replace('T', " ")
    }
}

/// The local date as a number of days since 1970.
fn day(at: Second, zone: &Zone) -> i64 {
    let local = format_in(at, zone).get(..19).map(|text| format!("{text}Z"));
    let local = local.and_then(|text| parse_rfc3339(&text));
    local.map_or(0, |local| local.second().0.div_euclid(DAY))
}

fn weekday(day: i64) -> &'static str {
    WEEKDAYS[day.rem_euclid(7) as usize]
}

/// A duration in its largest unit that is not too coarse: `40s`, `31m`, `5h 20m`, `2 days`.
pub(crate) fn spoken(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let minutes = seconds / 60;
    let hours = seconds / 3_600;
    match hours {
        _ if seconds == 0 => format!("{}ms", duration.as_millis()),
        0 if minutes == 0 => format!("{seconds}s"),
        0 if minutes < 10 && !seconds.is_multiple_of(60) => format!("{minutes}m {}s", seconds % 60),
        0 => format!("{minutes}m"),
        1..48 if !minutes.is_multiple_of(60) => format!("{hours}h {}m", minutes % 60),
        1..48 => format!("{hours}h"),
        _ => format!("{} days", hours / 24),
    }
}

/// The time between two moments; zero if `later` is not later.
pub(crate) fn between(earlier: Wall, later: Wall) -> Duration {
    Duration::from_millis(u64::try_from(later.ms_since(earlier)).unwrap_or(0))
}

/// A time as the header `Date` of a mail has it (RFC 5322, section 3.3).
pub(crate) fn mail_date(at: Wall) -> String {
    let utc = Zone::utc();
    let text = format_in(at.second(), &utc);
    let part = |from: usize, to: usize| text.get(from..to).unwrap_or_default();
    let month = part(5, 7).parse().ok().and_then(|month: usize| MONTHS.get(month - 1));
    let weekday = weekday(day(at.second(), &utc));
    let month = month.copied().unwrap_or_default();
    let year = part(0, 4);
    let time = part(11, 19);
    format!("{weekday}, {} {month} {year} {time} +0000", part(8, 10))
}

/// The last lines of an output, at most `lines` of them and about `max` bytes, indented.
pub(crate) fn last_lines(output: &[u8], lines: usize, max: usize) -> String {
    let output = String::from_utf8_lossy(output);
    let output = output.trim_end();
    let mut start = output.len().saturating_sub(max);
    while !output.is_char_boundary(start) {
        start += 1;
    }
    let mut ends = output[start..].rmatch_indices('\n').map(|(at, _)| start + at + 1);
    let start = ends.nth(lines.saturating_sub(1)).unwrap_or(start);
    match &output[start..] {
        "" => String::new(),
        shown => indented(shown),
    }
}

/// `text` with two blanks before each line.
pub(crate) fn indented(text: &str) -> String {
    visible(text).split('\n').map(|line| format!("  {line}\n")).collect()
}

/// `text` without control characters, except line ends and tabs.
pub(crate) fn visible(text: &str) -> String {
    let visible = |line: &str| {
        // Programs write a carriage return to show their progress in one line.
        let line = line.trim_end_matches('\r');
        let line = line.rsplit('\r').next().unwrap_or_default();
        let line = without_colours(line);
        let parts: Vec<String> = line.split('\t').map(escape_control).collect();
        parts.join("\t")
    };
    let lines: Vec<String> = text.split('\n').map(visible).collect();
    lines.join("\n")
}

/// `line` without the commands with which programs choose colours on a terminal.
fn without_colours(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let numbers = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match numbers.strip_prefix('m') {
            Some(text) => out.push_str(text),
            None => out.extend(["\x1b[", part]),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_shown_as_short_as_its_distance_allows() {
        let at = |text: &str| parse_rfc3339(text).unwrap();
        let clock = LocalClock::new(Zone::utc(), at("2026-12-17T12:00:00Z"));
        for (time, shown) in [
            ("2026-12-17T03:31:59Z", "03:31"),
            ("2026-12-16T23:59:00Z", "Wed 23:59"),
            ("2026-12-18T00:00:00Z", "Fri 00:00"),
            ("2026-12-11T12:00:00Z", "Fri 12:00"),
            ("2026-12-10T12:00:00Z", "2026-12-10 12:00"),
            ("1969-12-31T12:00:00Z", "1969-12-31 12:00"),
        ] {
            assert_eq!(clock.show(at(time)), format!("{shown} (UTC)"), "{time}");
        }
        assert_eq!(mail_date(at("2026-12-17T03:31:05Z")), "Thu, 17 Dec 2026 03:31:05 +0000");
        assert_eq!(mail_date(Wall(i64::MIN)), "Mon, 01 Jan 0001 00:00:00 +0000");
    }

    #[test]
    fn a_duration_is_shown_in_one_or_two_units() {
        for (ms, shown) in [
            (0, "0ms"),
            (250, "250ms"),
            (40_900, "40s"),
            (90_000, "1m 30s"),
            (31 * 60_000 + 7_000, "31m"),
            (3_600_000, "1h"),
            (19_200_000, "5h 20m"),
            (172_800_000, "2 days"),
        ] {
            assert_eq!(spoken(Duration::from_millis(ms)), shown, "{ms}");
        }
        assert_eq!(between(Wall(5_000), Wall(3_000)), Duration::ZERO);
    }

    #[test]
    fn outputs_are_shown_without_colours_and_control_characters() {
        for (output, lines, max, shown) in [
            ("a\nb\nc\n\n", 2, 99, "  b\n  c\n"),
            ("a\nb", 9, 99, "  a\n  b\n"),
            ("abc\ndef", 9, 2, "  ef\n"),
            ("\u{1f600}x", 9, 3, "  x\n"),
            ("\n \n", 9, 99, ""),
            ("10%\r100%\r\nx\ty\x1b]0;z\x07", 9, 99, "  100%\n  x\ty\\x1b]0;z\\x07\n"),
            ("\x1b[1;31mred\x1b[0m \x1b[2J", 9, 99, "  red \\x1b[2J\n"),
        ] {
            assert_eq!(last_lines(output.as_bytes(), lines, max), shown, "{output:?}");
        }
    }
}
