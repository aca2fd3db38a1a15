//! Finds the parts of compact JSON, which has no spaces between its tokens, without parsing it.

/// A compact object. Its values are found and copied without parsing them.
#[derive(Clone, Copy)]
pub struct CompactObject<'s>(pub &'s [u8]);

impl<'s> CompactObject<'s> {
    /// The keys, with their escapes, and their JSON values.
    pub fn pairs(self) -> impl Iterator<Item = (&'s [u8], &'s [u8])> {
        let mut at = 1;
        std::iter::from_fn(move || {
            self.0.get(at).filter(|&&byte| byte == b'"')?;
            let start = at + 1;
            let end = text_end(self.0, at);
            let value = self.0.get(end + 2..)?;
            let value = &value[..value_len(value)];
            at = end + 2 + value.len() + 1;
            Some((&self.0[start..end], value))
        })
    }

    /// The JSON value of `key`, which must need no escapes.
    pub fn get(self, key: &str) -> Option<&'s [u8]> {
        self.pairs().find(|(other, _)| *other == key.as_bytes()).map(|(_, value)| value)
    }
}

/// The keys of a compact JSON object, with their escapes, and their JSON values. Nothing is parsed.
pub fn pairs(object: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    CompactObject(object).pairs()
}

/// Length of the value at the start of `json`, which may hold others.
pub fn value_len(json: &[u8]) -> usize {
    let mut at = 0;
    let mut depth = 0_usize;
    while let Some(byte) = json.get(at) {
        match byte {
            b'"' => at = text_end(json, at),
            b'{' | b'[' => depth += 1,
            b',' | b'}' | b']' if depth == 0 => return at,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    json.len()
}

/// Finds the closing quote of the text that begins at `open`. It skips long texts in blocks because
/// the compiler can compare all bytes of a block at once.
pub fn text_end(json: &[u8], open: usize) -> usize {
    const BLOCK_BYTES: usize = 16;
    let is_plain = |byte: &u8| !matches!(byte, b'"' | b'\\');
    let all_plain = |block: &[u8]| block.iter().fold(true, |all, byte| all & is_plain(byte));
    let mut at = open + 1;
    loop {
        while json.get(at..at + BLOCK_BYTES).is_some_and(all_plain) {
            at += BLOCK_BYTES;
        }
        at += json.get(at..).map_or(0, |rest| rest.iter().take_while(|b| is_plain(b)).count());
        match json.get(at) {
            Some(b'\\') => at += 2,
            Some(_) | None => return at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lengths include the limits of the blocks in which long texts are skipped.
    #[test]
    fn the_end_of_a_value_is_found_at_any_length() {
        for length in 0..100 {
            let plain = "x".repeat(length);
            for value in [
                plain.clone(),
                format!("\"{plain}\""),
                format!("\"{plain}\\\\\""),
                format!("\"{plain}\\\",}}{plain}\\n\""),
                format!("{{\"{plain}\":\"}}{plain}\",\"b\":\",\"}}"),
            ] {
                for rest in [",\"k\":1}", "}"] {
                    let json = format!("{value}{rest}");
                    assert_eq!(value_len(json.as_bytes()), value.len(), "{json}");
                    // A truncated value must not be read beyond its end.
                    let cut = &json.as_bytes()[..value.len() / 2];
                    assert!(value_len(cut) <= cut.len(), "{json}");
                }
            }
        }
    }
}
