//! The output of a run, as its node keeps it and as a reader gets it.
//!
//! A node keeps what a run has printed, except for parts that were too much. An offset counts all
//! bytes that the run has printed, so it stays right when parts are removed.

use crate::codec::fields;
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
    pub looks_around: bool,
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
    pub looked_around: bool,
}

fields!(OutputQuestion { number, run, offset, looks_around });
fields!(OutputPart { wanted, start, bytes, kept, looked_around });

/// The largest spool, however large its file system is: as many full files as its table has.
pub const SPOOL_MAX_BYTES: u64 = 32 << 30;
/// Most lines of the output of a run that go to a log.
pub const LINES_MAX: usize = 200;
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
/// Blank lines are left out, and the first line if its beginning is missing.
pub fn logged_lines(tail: &[u8], total: u64) -> Vec<String> {
    let text = String::from_utf8_lossy(tail);
    let is_cut = (tail.len() as u64) < total && text.contains('\n');
    let lines = text.lines().skip(usize::from(is_cut));
    let lines: Vec<&str> = lines.filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(LINES_MAX)..].iter().map(|&line| line.into()).collect()
}

/// Joins the parts of an output to a string. One line stands for each missing part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputText {
    /// The offset of the next byte.
    next: u64,
    /// The offset at which the text ends.
    end: u64,
    /// Whether the last line is not complete.
    is_in_line: bool,
}

impl OutputText {
    /// The text of the bytes from `start` to `end`.
    pub fn new(start: u64, end: u64) -> Self {
        Self { next: start, end, is_in_line: false }
    }

    /// The offset of the byte that comes next.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Whether all bytes were added.
    pub fn is_complete(&self) -> bool {
        self.next >= self.end
    }

    /// Sets the offset at which the text ends.
    pub fn end_at(&mut self, end: u64) {
        self.end = end;
    }

    /// Appends the bytes at `start` to `out`, except for those that are already in the text.
    pub fn add(&mut self, start: u64, bytes: &[u8], out: &mut Vec<u8>) {
        let known = usize::try_from(self.next.saturating_sub(start)).unwrap_or(usize::MAX);
        let Some(new) = bytes.get(known..).filter(|new| !new.is_empty()) else { return };
        self.skip_to(start, out);
        let room = usize::try_from(self.end.saturating_sub(self.next)).unwrap_or(usize::MAX);
        let new = &new[..new.len().min(room)];
        out.extend_from_slice(new);
        self.next += new.len() as u64;
        self.is_in_line = new.last().map_or(self.is_in_line, |last| *last != b'\n');
    }

    /// Appends a line about the bytes that are missing before `offset`, if there are any.
    pub fn skip_to(&mut self, offset: u64, out: &mut Vec<u8>) {
        let missing = offset.min(self.end).saturating_sub(self.next);
        if missing > 0 {
            let line = if self.is_in_line { "\n" } else { "" };
            let text = format!("{line}[{missing} bytes of the output are not kept]\n");
            out.extend_from_slice(text.as_bytes());
            self.next += missing;
            self.is_in_line = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_whole_lines_go_to_a_log() {
        for (tail, total, wanted) in [
            ("", 0, &[][..]),
            ("a\n\n \r\nb", 7, &["a", "b"]),
            ("a\nb\n", 5, &["b"]),
            ("long", 5, &["long"]),
        ] {
            assert_eq!(logged_lines(tail.as_bytes(), total), wanted, "{tail:?}");
        }
        let many = (0..=LINES_MAX).map(|line| format!("{line}\n")).collect::<String>();
        let lines = logged_lines(many.as_bytes(), 0);
        assert_eq!((lines.len(), &*lines[0]), (LINES_MAX, "1"));
    }

    #[test]
    fn one_line_stands_for_each_part_that_is_missing() {
        let gap = |bytes: u64| format!("[{bytes} bytes of the output are not kept]\n");
        for (end, parts, wanted) in [
            (9, &[(0, "ab\n"), (3, "c")][..], "ab\nc".to_owned()),
            (9, &[(0, "abc"), (1, "bcd"), (0, "a")], "abcd".into()),
            (9, &[(0, "abc"), (5, "f")], format!("abc\n{}f", gap(2))),
            (20, &[(0, "ab\n"), (5, "f\n"), (8, "x")], format!("ab\n{}f\n{}x", gap(2), gap(1))),
            (9, &[(4, "e")], format!("{}e", gap(4))),
            (9, &[(4, "")], String::new()),
            (3, &[(0, "abcd")], "abc".into()),
            (3, &[(0, "a"), (7, "b")], format!("a\n{}", gap(2))),
        ] {
            let mut text = OutputText::new(0, end);
            let mut out = Vec::new();
            for (at, bytes) in parts.iter() {
                text.add(*at, bytes.as_bytes(), &mut out);
            }
            assert_eq!(String::from_utf8(out).unwrap(), wanted, "{parts:?}");
            assert_eq!(text.is_complete(), end == 3, "{parts:?}");
        }
    }
}
