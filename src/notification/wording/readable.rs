//! Times, durations and outputs as people read them.

use std::time::Duration;

use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::Zone;
use bellwether_cron::civil::{NEAR_DAYS, days_apart, format_minute, format_near};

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
        let time = format_near(at.second(), self.now.second(), &self.zone);
        format!("{time} ({})", self.zone.name())
    }

    /// `from A to B`. If one of the times needs its date, both have it.
    pub(crate) fn show_period(&self, from: Wall, until: Wall) -> String {
        let Self { zone, now } = self;
        let times = [from.second(), until.second()];
        let is_far = times.iter().any(|at| days_apart(*at, now.second(), zone) > NEAR_DAYS);
        let [from, until] = times.map(|at| {
            if is_far { format_minute(at, zone) } else { format_near(at, now.second(), zone) }
        });
        format!("from {from} to {until} ({})", zone.name())
    }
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

/// The last lines of an output, at most `lines` of them and about `max` bytes, indented.
pub(crate) fn last_lines(output: &[u8], lines: usize, max: usize) -> String {
    let output = String::from_utf8_lossy(output);
    let output = output.trim_end();
    let start = output.ceil_char_boundary(output.len().saturating_sub(max));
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
