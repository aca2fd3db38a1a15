//! Indents compact JSON for people.

/// Indents compact JSON by four spaces for each level and adds a newline at the end.
pub fn pretty(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len() * 2);
    let mut pretty = Pretty::default();
    pretty.feed(json, &mut out);
    pretty.finish(&mut out);
    out
}

/// Deepest level that increases the indentation. This limits the output for each input byte.
pub const INDENT_MAX: usize = 128;

/// Indents compact JSON that arrives in pieces, which may end anywhere. Invalid JSON gives
/// meaningless output but never a panic.
#[derive(Clone, Debug, Default)]
pub struct Pretty {
    depth: usize,
    in_text: bool,
    escaped: bool,
    /// Whether the last byte was an opening bracket, so that the array or object may be empty.
    opened: bool,
}

impl Pretty {
    /// Appends the next piece, indented.
    pub fn feed(&mut self, json: &[u8], out: &mut Vec<u8>) {
        for &byte in json {
            if self.in_text {
                out.push(byte);
                self.in_text = self.escaped || byte != b'"';
                self.escaped = !self.escaped && byte == b'\\';
            } else {
                self.structure(byte, out);
            }
        }
    }

    /// Appends the final newline.
    pub fn finish(self, out: &mut Vec<u8>) {
        out.push(b'\n');
    }

    fn structure(&mut self, byte: u8, out: &mut Vec<u8>) {
        let closes = matches!(byte, b'}' | b']');
        if byte.is_ascii_whitespace() {
            return;
        }
        if closes {
            self.depth = self.depth.saturating_sub(1);
        }
        if self.opened != closes {
            self.line(out);
        }
        self.opened = false;
        out.push(byte);
        match byte {
            b'{' | b'[' => {
                self.depth = self.depth.saturating_add(1);
                self.opened = true;
            }
            b',' => self.line(out),
            b':' => out.push(b' '),
            b'"' => self.in_text = true,
            _ => {}
        }
    }

    fn line(&self, out: &mut Vec<u8>) {
        out.push(b'\n');
        let width = 4 * self.depth.min(INDENT_MAX);
        out.resize(out.len() + width, b' ');
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn pretty_indents_by_four_spaces_and_adds_a_newline() {
        for (json, wanted) in [
            ("", "\n"),
            ("[]", "[]\n"),
            ("{}", "{}\n"),
            ("[{}]", "[\n    {}\n]\n"),
            ("[1,\"a,\\\"b\\\\\"]", "[\n    1,\n    \"a,\\\"b\\\\\"\n]\n"),
            ("{\"a\":{\"b\":[]}}", "{\n    \"a\": {\n        \"b\": []\n    }\n}\n"),
            (" [ 1 , 2 ] ", "[\n    1,\n    2\n]\n"),
        ] {
            assert_eq!(String::from_utf8(pretty(json.as_bytes())).unwrap(), wanted, "{json}");
        }
    }

    #[test]
    fn pretty_accepts_any_bytes_and_limits_the_indentation() {
        let alphabet = b"{}[]\",:\\ a\xff";
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let text: Vec<u8> =
                (0..rng.below(60)).map(|_| alphabet[rng.below(11) as usize]).collect();
            assert!(pretty(&text).ends_with(b"\n"), "seed {seed}");
        }
        let deep = pretty(&b"[".repeat(1_000));
        assert!(deep.len() <= 1_000 * (2 + 4 * INDENT_MAX));
        assert!(deep.len() > 800 * 4 * INDENT_MAX);
    }
}
