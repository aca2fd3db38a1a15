//! The only way to standard output and standard error, so that no command can let the text of a job
//! control a terminal.
//!
//! A pipe or a file gets each byte as it is. A terminal gets escapes in the place of control
//! characters, and of job output also the colours. The rules are under "Output" in bellwether(1).
//! The daemons have a log of their own, which escapes each line.

use std::io::{self, IsTerminal, Write};

use bellwether_base::text::{escape_control, is_invisible};

const ESC: char = '\x1b';
const RESET: &str = "\x1b[0m";
/// Longest escape sequence that is understood, in bytes. A longer one is shown.
const SEQUENCE_MAX_BYTES: usize = 64;

/// Standard output or standard error. As a [`Write`], it takes [`Content::Text`].
pub struct Stream<'a> {
    out: Box<dyn Write + 'a>,
    /// `None` unless `out` is a terminal.
    filter: Option<Filter>,
}

/// What is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Content {
    /// Text in which a person must see each character, such as a command. JSON keeps its meaning.
    #[default]
    Text,
    /// Text with colours: the output of a run, or a table.
    Coloured,
}

impl<'a> Stream<'a> {
    /// Standard output.
    pub fn stdout() -> Self {
        Self::new(io::stdout(), io::stdout().is_terminal())
    }

    /// Standard error.
    pub fn stderr() -> Self {
        Self::new(io::stderr(), io::stderr().is_terminal())
    }

    /// A stream to something that is no terminal.
    pub fn exact(out: impl Write + 'a) -> Self {
        Self::new(out, false)
    }

    fn new(out: impl Write + 'a, is_terminal: bool) -> Self {
        Self { out: Box::new(out), filter: is_terminal.then(Filter::default) }
    }

    pub(super) fn is_terminal(&self) -> bool {
        self.filter.is_some()
    }

    /// Writes all `bytes`. They may end within a character or an escape sequence.
    pub(super) fn write_as(&mut self, content: Content, bytes: &[u8]) -> io::Result<()> {
        match &mut self.filter {
            Some(filter) => self.out.write_all(filter.feed(content, bytes).as_bytes()),
            None => self.out.write_all(bytes),
        }
    }

    /// Writes what was held back, and ends all colours.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        let Some(filter) = &mut self.filter else { return Ok(()) };
        self.out.write_all(filter.finish().as_bytes()).and_then(|()| self.out.flush())
    }
}

impl Write for Stream<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_as(Content::Text, bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

/// Decides what a terminal gets.
#[derive(Default)]
struct Filter {
    content: Content,
    /// The first bytes of a character.
    partial: Vec<u8>,
    /// The beginning of an escape sequence.
    sequence: String,
    cursor: Cursor,
    has_colour: bool,
}

/// Where the cursor is.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Cursor {
    #[default]
    AtStart,
    InLine,
    /// At the start of a line that a carriage return has begun.
    Returned,
}

impl Filter {
    fn feed(&mut self, content: Content, bytes: &[u8]) -> String {
        let mut out = if content == self.content { String::new() } else { self.finish() };
        self.content = content;
        let bytes = [&std::mem::take(&mut self.partial), bytes].concat();
        let mut chunks = bytes.utf8_chunks().peekable();
        while let Some(chunk) = chunks.next() {
            for c in chunk.valid().chars() {
                match content {
                    Content::Text if is_invisible(c) => escape(c, &mut out),
                    Content::Text => push(c, &mut out),
                    Content::Coloured => self.coloured(c, &mut out),
                }
            }
            let is_cut = str::from_utf8(chunk.invalid()).is_err_and(|it| it.error_len().is_none());
            if is_cut && chunks.peek().is_none() {
                self.partial = chunk.invalid().to_vec();
            } else {
                self.show_rest(chunk.invalid(), &mut out);
            }
        }
        out
    }

    fn finish(&mut self) -> String {
        let mut out = String::new();
        let partial = std::mem::take(&mut self.partial);
        self.show_sequence(&mut out);
        self.show_rest(&partial, &mut out);
        if std::mem::take(&mut self.has_colour) {
            out.push_str(RESET);
        }
        out
    }

    fn coloured(&mut self, c: char, out: &mut String) {
        if !self.sequence.is_empty() && self.continues_sequence(c, out) {
            return;
        }
        match (c, self.cursor) {
            (ESC, _) => self.sequence.push(ESC),
            // Each state of a progress bar gets a line, so that nothing is overwritten.
            ('\r', Cursor::InLine) => {
                out.push('\n');
                self.cursor = Cursor::Returned;
            }
            ('\r', Cursor::AtStart | Cursor::Returned) => {}
            ('\n', Cursor::Returned) => self.cursor = Cursor::AtStart,
            _ => {
                push(c, out);
                self.cursor = if c == '\n' { Cursor::AtStart } else { Cursor::InLine };
            }
        }
    }

    /// Adds `c` to the escape sequence. If it is no part of a harmless one, shows the beginning,
    /// and returns false.
    fn continues_sequence(&mut self, c: char, out: &mut String) -> bool {
        let has_room = self.sequence.len() + 1 < SEQUENCE_MAX_BYTES;
        match (self.sequence[1..].split_at_checked(1), c) {
            (None, '[' | '(') => self.sequence.push(c),
            (Some(("[", _)), '0'..='9' | ';' | ':') if has_room => self.sequence.push(c),
            (Some(("[", parameters)), 'm') => {
                let kept = legible(parameters);
                if let Some(last) = kept.last() {
                    self.has_colour = *last != 0;
                    let kept: Vec<String> = kept.iter().map(u8::to_string).collect();
                    out.extend(["\x1b[", &kept.join(";"), "m"]);
                }
                self.sequence.clear();
            }
            // With their colours, programs erase the line or choose the usual character set.
            (Some(("[", _)), 'K') | (Some(("(", _)), 'B') => self.sequence.clear(),
            _ => {
                self.show_sequence(out);
                return false;
            }
        }
        true
    }

    fn show_sequence(&mut self, out: &mut String) {
        if !self.sequence.is_empty() {
            out.push_str(&escape_control(&std::mem::take(&mut self.sequence)));
            self.cursor = Cursor::InLine;
        }
    }

    /// Shows bytes that are not UTF-8. Some terminals take them for control characters.
    fn show_rest(&mut self, bytes: &[u8], out: &mut String) {
        if !bytes.is_empty() {
            self.show_sequence(out);
            out.push_str(&bytes.escape_ascii().to_string());
            self.cursor = Cursor::InLine;
        }
    }
}

/// Appends `c`, escaped if it controls the terminal or reorders the text.
fn push(c: char, out: &mut String) {
    let reorders = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if reorders || c.is_control() && c != '\n' && c != '\t' { escape(c, out) } else { out.push(c) }
}

/// A string of JSON may have any character from the space on, so these get the escapes of JSON.
fn escape(c: char, out: &mut String) {
    if c < ' ' {
        out.push_str(&escape_control(&c.to_string()));
        return;
    }
    for unit in c.encode_utf16(&mut [0; 2]) {
        out.push_str(&format!("\\u{unit:04x}"));
    }
}

/// Those `parameters` of an SGR sequence (ECMA-48, 8.3.117) that cannot hide text. A colour that
/// may be that of the background becomes the default one.
fn legible(parameters: &str) -> Vec<u8> {
    const DEFAULT_COLOUR: u8 = 39;
    let mut kept = Vec::new();
    let mut parameters = parameters.split(';');
    while let Some(parameter) = parameters.next() {
        let (code, parts) = parameter.split_once(':').unwrap_or((parameter, ""));
        let code = if code.is_empty() { 0 } else { code.parse().unwrap_or(u8::MAX) };
        // An index or three components of a colour follow.
        if matches!(code, 38 | 48 | 58) && parts.is_empty() {
            let is_index = parameters.next() == Some("5");
            parameters.nth(if is_index { 0 } else { 2 });
        }
        match code {
            // Reset; bold, italic and underlined, and their ends; the colours from red to cyan.
            0 | 1 | 3 | 4 | 22..=24 | 31..=36 | 91..=96 => kept.push(code),
            30 | 37..=39 | 90 | 97 => kept.push(DEFAULT_COLOUR),
            _ => {}
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;
    use serde_json::{Value, json};

    use super::*;

    /// What a terminal gets, with `<` for each escape character. It is the same in pieces.
    #[track_caller]
    fn shown(content: Content, bytes: &[u8]) -> String {
        let [whole, in_pieces] = [usize::MAX, 1].map(|length| {
            let mut out = Vec::new();
            let mut stream = Stream::new(&mut out, true);
            for piece in bytes.chunks(length) {
                stream.write_as(content, piece).unwrap();
            }
            drop(stream);
            String::from_utf8(out).unwrap().replace(ESC, "<")
        });
        assert_eq!(whole, in_pieces);
        whole
    }

    #[test]
    fn text_shows_each_character() {
        for (bytes, wanted) in [
            ("a\té 日本\n".as_bytes(), "a\té 日本\n"),
            (b"hidden #\r\x1b[2Kshown\x08", r"hidden #\r\x1b[2Kshown\x08"),
            (b"\x1b[31m", r"\x1b[31m"),
            ("\x7f\u{9b}\u{202e}\u{200b}\u{a0}".as_bytes(), r"\u007f\u009b\u202e\u200b\u00a0"),
            (b"\x9b2J\xe2\x80", r"\x9b2J\xe2\x80"),
        ] {
            assert_eq!(shown(Content::Text, bytes), wanted);
        }
    }

    #[test]
    fn json_keeps_its_meaning() {
        let all = json!({ "text": String::from_iter('\0'..='\u{ffff}').replace('<', "") });
        let text = shown(Content::Text, all.to_string().as_bytes());
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), all);
    }

    #[test]
    fn output_keeps_only_the_colours_that_cannot_hide_it() {
        for (text, wanted) in [
            ("\x1b[1;31mred\x1b[0m\n", "<[1;31mred<[0m\n"),
            ("\x1b[01;31m\x1b[Kgrep\x1b[m\x1b[K", "<[1;31mgrep<[0m"),
            ("\x1b[92mtput\x1b(B\x1b[m", "<[92mtput<[0m"),
            ("\x1b[32mleft on", "<[32mleft on<[0m"),
            ("\x1b[8mconcealed\x1b[31;41m", "concealed<[31m<[0m"),
            ("\x1b[30ma\x1b[38;5;1;4mb\x1b[48;2;1;1;1m", "<[39ma<[39;4mb<[0m"),
            ("\x1b[38:5:0;1ma\x1b[264m", "<[39;1ma<[0m"),
            ("\x1b]52;c;eA==\x07", r"\x1b]52;c;eA==\x07"),
            ("\x1b[2J\x1b[1A\x1b[>4;2m\x1b(0\x1b\x1b[", r"\x1b[2J\x1b[1A\x1b[>4;2m\x1b(0\x1b\x1b["),
            ("a\r\n\r\nb\r\r\n", "a\n\nb\n"),
            ("\r1%\r\x1b[2K2%\n", "1%\n2%\n"),
            ("1\u{a0}€\u{9b}\u{202e}", "1\u{a0}€\\u009b\\u202e"),
        ] {
            assert_eq!(shown(Content::Coloured, text.as_bytes()), wanted);
        }
    }

    #[test]
    fn a_sequence_is_held_back_up_to_a_limit() {
        let reset = |length: usize| format!("\x1b[{}m", "0".repeat(length - 3));
        assert_eq!(shown(Content::Coloured, reset(SEQUENCE_MAX_BYTES).as_bytes()), "<[0m");
        let long = reset(SEQUENCE_MAX_BYTES + 1);
        assert_eq!(shown(Content::Coloured, long.as_bytes()), escape_control(&long));
    }

    #[test]
    fn random_bytes_reach_a_terminal_only_as_text_and_colours_and_a_pipe_as_they_are() {
        let alphabet = b"\x1b\x1b\x1b[[[(];:0138mmKB\r\n\x07\xc2\x9b\xe2\x80\xae";
        let colour = regex_lite::Regex::new(r"<\[((0|1|3|3[1369]|91|93);?)+m").unwrap();
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let mut byte = || alphabet[rng.below(alphabet.len() as u64) as usize];
            let bytes: Vec<u8> = (0..40).map(|_| byte()).collect();
            let text = shown(Content::Coloured, &bytes);
            let is_raw = |c: char| c.is_control() && c != '\n' || c == '<' || c == '\u{202e}';
            assert!(!colour.replace_all(&text, "").contains(is_raw), "seed {seed}: {text}");
            let mut piped = Vec::new();
            Stream::exact(&mut piped).write_as(Content::Coloured, &bytes).unwrap();
            assert_eq!(piped, bytes, "seed {seed}");
        }
    }
}
