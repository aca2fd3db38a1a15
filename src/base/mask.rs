//! Replaces the occurrences of secrets in the output of a run.
//!
//! Output arrives in pieces, so the end of a piece is held back while it may be the beginning of a
//! secret. The search is that of Knuth, Morris and Pratt: no output makes it slower than linear.

use crate::codec::fields;

/// The variable in which the launcher lists the variables with secrets, separated by blanks, for a
/// client of calls. That client masks its output itself: it knows which parts it quotes, and which
/// are its own lines, from which the result is read.
pub const MASKED_VARIABLES: &str = "BELLWETHER_MASKED_VARIABLES";

/// What replaces a secret.
const MASK: &[u8] = b"********";

/// A line of a value is also masked by itself if it has at least this many bytes.
const LINE_MIN_BYTES: usize = 16;
/// How many such lines of one value are masked. Each makes the search slower.
const LINES_MAX: usize = 128;

/// The filter for the output of one run. It has no `Debug`, so that no log can show it.
#[derive(Clone, Default)]
pub struct OutputMask {
    needles: Vec<Needle>,
    /// The output that was not passed on yet.
    held: Vec<u8>,
    /// Where secrets are in it. The matches are in order, and do not overlap.
    matches: Vec<Match>,
}

/// A range of the held output.
#[derive(Clone)]
struct Match {
    start: u32,
    end: u32,
}

#[derive(Clone)]
struct Needle {
    bytes: Vec<u8>,
    /// For each prefix, the length of the longest shorter prefix that is also its end.
    borders: Vec<u32>,
    /// The length of the prefix with which the output ends.
    matched: u32,
}

fields!(OutputMask { needles, held, matches });
fields!(Match { start, end });
fields!(Needle { bytes, borders, matched });

impl OutputMask {
    /// Masks `value` from now on, with or without the white space around it. Also masks its long
    /// lines, and its words as a shell prints them if the variable has no quotes.
    pub fn add(&mut self, value: &[u8]) {
        self.add_needle(value.trim_ascii());
        let words = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        self.add_needle(&words.collect::<Vec<_>>().join(&b' '));
        let lines = value.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        for line in lines.filter(|line| line.len() >= LINE_MIN_BYTES).take(LINES_MAX) {
            self.add_needle(line);
        }
    }

    fn add_needle(&mut self, bytes: &[u8]) {
        let Some((_, rest)) = bytes.split_first() else { return };
        if self.needles.iter().any(|needle| needle.bytes == bytes) {
            return;
        }
        let mut needle = Needle { bytes: bytes.to_vec(), borders: vec![0], matched: 0 };
        for &byte in rest {
            needle.advance(byte);
            needle.borders.push(needle.matched);
        }
        self.needles.push(Needle { matched: 0, ..needle });
    }

    /// The size of all values, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.needles.iter().map(|needle| needle.bytes.len()).sum()
    }

    /// Adds output, and returns what can be passed on.
    pub fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut end = self.held.len() as u32;
        for &byte in bytes {
            end += 1;
            for needle in &mut self.needles {
                if needle.advance(byte) {
                    // Its beginning may have been passed on as a part of another match.
                    let start = end.saturating_sub(needle.bytes.len() as u32);
                    merge(&mut self.matches, Match { start, end });
                }
            }
        }
        self.held.extend_from_slice(bytes);
        let undecided = self.needles.iter().map(|needle| needle.matched).max().unwrap_or(0);
        self.release((self.held.len() as u32).saturating_sub(undecided))
    }

    /// Returns what is held back, at the end of the output.
    pub fn finish(&mut self) -> Vec<u8> {
        self.release(self.held.len() as u32)
    }

    /// The whole `text` without secrets. This mask must not have got any output.
    pub fn masked(&self, text: &str) -> String {
        let mut mask = self.clone();
        String::from_utf8_lossy(&[mask.push(text.as_bytes()), mask.finish()].concat()).into_owned()
    }

    /// Removes the output before `limit`, and the rest of a match that begins there. Returns it
    /// with each match masked.
    fn release(&mut self, limit: u32) -> Vec<u8> {
        let mut out = Vec::new();
        let mut position = 0;
        for Match { start, end } in self.matches.extract_if(.., |found| found.start < limit) {
            out.extend_from_slice(&self.held[position as usize..start as usize]);
            out.extend_from_slice(MASK);
            position = end;
        }
        let released = position.max(limit);
        out.extend_from_slice(&self.held[position as usize..released as usize]);
        self.held = self.held.split_off(released as usize);
        for remaining in &mut self.matches {
            remaining.start -= released;
            remaining.end -= released;
        }
        out
    }
}

impl Needle {
    /// Takes the next byte of the output. Returns whether a match ends with it.
    fn advance(&mut self, byte: u8) -> bool {
        while self.matched > 0 && self.bytes[self.matched as usize] != byte {
            self.matched = self.borders[self.matched as usize - 1];
        }
        if self.bytes[self.matched as usize] == byte {
            self.matched += 1;
        }
        let is_complete = self.matched as usize == self.bytes.len();
        if is_complete {
            self.matched = self.borders[self.bytes.len() - 1];
        }
        is_complete
    }
}

/// Appends `new`, joined with the last `matches` that it overlaps.
fn merge(matches: &mut Vec<Match>, mut new: Match) {
    while let Some(last) = matches.pop_if(|last| last.end > new.start) {
        new.start = new.start.min(last.start);
    }
    matches.push(new);
}

#[cfg(test)]
mod tests {
    use crate::codec::Codec;
    use crate::rng::Rng;

    use super::*;

    fn mask_of(values: &[&str]) -> OutputMask {
        let mut mask = OutputMask::default();
        for value in values.iter() {
            mask.add(value.as_bytes());
        }
        mask
    }

    /// The last piece that is passed on is that of [`OutputMask::finish`].
    #[test]
    fn secrets_are_masked_and_only_what_may_begin_one_is_held_back() {
        for (values, pieces, wanted) in [
            (&["key\n"][..], &["a key\n", "key.", "keykey"][..], "a *\n|*.|**|"),
            (&["key"], &["a k", "e", "y b"], "a ||* b|"),
            (&["key"], &["a ke", "g\n", "k"], "a |keg\n||k"),
            (&["\n key\r\n"], &["a\n", "key"], "a\n|*|"),
            (&["one\ntwo\n"], &["one\n", "two\none\n", "three\n"], "|*\n|one\nthree\n|"),
            (&["aab"], &["aaaa", "b"], "aa|*|"),
            (&["abc", "b"], &["ab", "c ab", "d"], "|* |a*d|"),
            (&["abc", "cde"], &["abcde abc", "de"], "* *|*|"),
            (&[" \n"], &[" \n"], " \n|"),
            (&["one\n\ttwo  three\n"], &["one two three\n"], "*\n|"),
            (&["{\r\n  0123456789abcdef\r\n}"], &["> {x\n> 0123456789abcdef\n"], "> {x\n> *\n|"),
            (&["a\n0123456789abcde"], &["> 0123456789abcde\n"], "> 0123456789abcde\n|"),
        ] {
            let mut mask = mask_of(values);
            let mut passed: Vec<_> = pieces.iter().map(|it| mask.push(it.as_bytes())).collect();
            passed.push(mask.finish());
            let passed = String::from_utf8(passed.join(&b'|')).unwrap();
            assert_eq!(passed.replace("********", "*"), wanted, "{values:?} in {pieces:?}");
        }
    }

    #[test]
    fn a_limited_number_of_lines_is_masked() {
        let lines: String = (0..2 * LINES_MAX).map(|line| format!("{line:020}\n")).collect();
        assert_eq!(mask_of(&[&lines]).needles.len(), 2 + LINES_MAX);
    }

    /// The launcher is upgraded after each piece.
    #[test]
    fn exactly_the_bytes_of_secrets_are_removed_however_the_output_is_split() {
        for seed in 0..2_000 {
            let rng = &mut Rng::new(seed);
            let mut text = |max: u64| -> String {
                (0..=rng.below(max)).map(|_| ['a', 'b'][rng.below(2) as usize]).collect()
            };
            let values = [text(7), text(7)];
            let pieces: Vec<String> = (0..8).map(|_| text(6)).collect();
            let mut mask = mask_of(&[&values[0], &values[1]]);
            let mut passed = Vec::new();
            for piece in &pieces {
                passed.extend(mask.push(piece.as_bytes()));
                mask = OutputMask::from_bytes(&mask.to_bytes()).unwrap();
                assert!(mask.held.len() < 7, "seed {seed}");
            }
            passed.extend(mask.finish());
            passed.retain(|byte| *byte != b'*');
            let whole = pieces.concat();
            let is_in_secret = |at: usize| {
                let covers = |value: &String, start: usize| {
                    whole[start..].starts_with(value) && at < start + value.len()
                };
                values.iter().any(|value| (0..=at).any(|start| covers(value, start)))
            };
            let wanted = whole.bytes().enumerate().filter(|(at, _)| !is_in_secret(*at));
            assert_eq!(passed, wanted.map(|(_, byte)| byte).collect::<Vec<_>>(), "seed {seed}");
        }
    }
}
