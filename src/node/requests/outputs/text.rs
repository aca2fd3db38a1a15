//! The text of an output whose parts may be missing.

/// Joins the parts of an output to a string. One line stands for each missing part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct OutputText {
    /// The offset of the next byte.
    next: u64,
    /// The offset at which the text ends.
    end: u64,
    /// Whether the last line is not complete.
    is_in_line: bool,
}

impl OutputText {
    /// The text of the bytes from `start` to `end`.
    pub(super) fn new(start: u64, end: u64) -> Self {
        Self { next: start, end, is_in_line: false }
    }

    /// The offset of the byte that comes next.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// Whether all bytes were added.
    pub(super) fn is_complete(&self) -> bool {
        self.next >= self.end
    }

    /// Sets the offset at which the text ends.
    pub(super) fn end_at(&mut self, end: u64) {
        self.end = end;
    }

    /// Appends the bytes at `start` to `out`, except for those that are already in the text.
    pub(super) fn add(&mut self, start: u64, bytes: &[u8], out: &mut Vec<u8>) {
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
    pub(super) fn skip_to(&mut self, offset: u64, out: &mut Vec<u8>) {
        let missing = offset.min(self.end).saturating_sub(self.next);
        if missing > 0 {
            self.note(&format!("[{missing} bytes of the output are not kept]"), out);
            self.next += missing;
        }
    }

    /// Appends `line`, which is no output, as a line of its own.
    pub(super) fn note(&mut self, line: &str, out: &mut Vec<u8>) {
        if self.is_in_line {
            out.push(b'\n');
        }
        out.extend_from_slice(line.as_bytes());
        out.push(b'\n');
        self.is_in_line = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
