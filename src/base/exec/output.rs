//! The output of a run, as its node keeps it and as a reader gets it.
//!
//! A node keeps what a run has printed, except for parts that were too much. An offset counts all
//! bytes that the run has printed, so it stays right when parts are removed.

use crate::codec::fields;
use crate::english::counted;
use crate::ident::RunId;

/// Most bytes in one part.
pub const PIECE_BYTES: usize = 64 * 1024;
/// Most ranges in the list of a part.
pub const RANGES_MAX: usize = 64;

/// A question for a part of the output of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputQuestion {
    /// The number of the question, for the response.
    pub number: u64,
    /// The run.
    pub run: RunId,
    /// The offset of the first byte.
    pub offset: u64,
    /// Whether the response must have the list of kept ranges, and what comes after a missing part.
    /// This takes longer.
    pub wants_ranges: bool,
}

/// A part of the output of a run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OutputPart {
    /// The offset in the question.
    pub wanted: u64,
    /// The offset of the first byte in `bytes`. If it is larger than `wanted`, the bytes between
    /// them are missing.
    pub start: u64,
    /// The output, at most [`PIECE_BYTES`]. Empty if there is none yet, or none any more.
    pub bytes: Vec<u8>,
    /// The kept ranges with their ends, in order; empty if the question did not ask for them.
    pub kept: Vec<(u64, u64)>,
    /// Whether the question asked for them.
    pub has_ranges: bool,
}

fields!(OutputQuestion { number, run, offset, wants_ranges });
fields!(OutputPart { wanted, start, bytes, kept, has_ranges });

/// The largest spool, however large its file system is: as many full files as its table has.
pub const SPOOL_MAX_BYTES: u64 = 32 << 30;
/// Most lines of the output of a run that go to a log.
pub const LINES_MAX: usize = 2_000;
/// Longest text in a [`LoggedRun`], in bytes.
pub const LABEL_MAX_BYTES: usize = 512;

/// A run whose output goes to logs of its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoggedRun {
    /// The name of the job.
    pub job: String,
    /// The id of the run for users.
    pub execution: String,
    /// Whether it goes to the log of the agent.
    pub to_log: bool,
    /// Whether it goes to syslog.
    pub to_syslog: bool,
}

fields!(LoggedRun { job, execution, to_log, to_syslog });

/// The last lines of an output of `total` bytes, of which `tail` is the end; at most [`LINES_MAX`].
/// Blank lines are left out, and the first line if its beginning is missing. A line before them
/// says how much is missing.
pub fn logged_lines(tail: &[u8], total: u64) -> Vec<String> {
    let mut shown = tail;
    if (tail.len() as u64) < total
        && let Some(end) = tail.iter().position(|byte| *byte == b'\n')
    {
        shown = &tail[end + 1..];
    }
    let text = String::from_utf8_lossy(shown);
    let non_blank: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    let surplus = non_blank.len().saturating_sub(LINES_MAX);
    let missing_bytes = total.saturating_sub(shown.len() as u64);
    let missing = match (missing_bytes, surplus) {
        (0, 0) => None,
        (0, _) => Some(counted(surplus, "line")),
        (_, 0) => Some(counted(missing_bytes, "byte")),
        _ => Some(format!("{} and {}", counted(missing_bytes, "byte"), counted(surplus, "line"))),
    };
    let note = missing.map(|it| format!("[left out: the first {it}; see bellwether output]"));
    note.into_iter().chain(non_blank[surplus..].iter().map(|&line| line.into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_whole_lines_go_to_a_log() {
        for (tail, total, wanted) in [
            ("", 0, &[][..]),
            ("a\n\n \r\nb", 7, &["a", "b"]),
            ("a\nb\n", 5, &["[left out: the first 3 bytes; see bellwether output]", "b"]),
            ("long", 5, &["[left out: the first 1 byte; see bellwether output]", "long"]),
        ] {
            assert_eq!(logged_lines(tail.as_bytes(), total), wanted, "{tail:?}");
        }
        let many = (0..=LINES_MAX).map(|line| format!("{line}\n")).collect::<String>();
        let lines = logged_lines(many.as_bytes(), 0);
        assert_eq!(lines.len(), LINES_MAX + 1);
        assert_eq!(lines[..2], ["[left out: the first 1 line; see bellwether output]", "1"]);
    }
}
