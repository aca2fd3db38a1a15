//! Finds the commands and pipes of a script for a POSIX shell or bash.
//!
//! Any text is accepted. `pipes` changes a script by the result, so whatever bash may read in
//! another way makes it doubtful. The grammar is that of POSIX.1-2017, Shell Command Language,
//! section 2.10.

use std::ops::Range;

use crate::shell_words::program_of;

/// Most commands and substitutions within each other. The rest of a deeper script is not read.
const DEPTH_MAX: usize = 32;
/// The characters that end a word.
const SEPARATORS: &str = " \t\n|&;<>()";
/// The words that begin a command with others in it, and those that end it.
const COMPOUNDS: [(&str, &str); 6] = [
    ("{", "}"),
    ("case", "esac"),
    ("for", "done"),
    ("if", "fi"),
    ("until", "done"),
    ("while", "done"),
];
/// The words that may precede a pipe.
const KEYWORDS: [&str; 7] = ["!", "do", "elif", "else", "then", "time -p", "time"];
/// The other words that are no programs, and are not expected in the place of one.
const RESERVED: [&str; 2] = ["coproc", "select"];

/// What is found in a script.
#[derive(Default)]
pub(super) struct Script {
    /// Also those within other commands and substitutions.
    pub(super) pipelines: Vec<Pipeline>,
    /// Whether a single `&` stands between two words without a blank, as in a URL.
    pub(super) has_cut_word: bool,
    /// The first signs that only bash knows.
    pub(super) bash_syntax: Option<&'static str>,
    /// Whether it has a mistake, or syntax that is not known here.
    pub(super) is_doubtful: bool,
}

/// One command, or several that `|` joins.
#[derive(Default)]
pub(super) struct Pipeline {
    pub(super) commands: Vec<Command>,
    /// Whether `&` follows.
    pub(super) is_in_background: bool,
}

pub(super) struct Command {
    /// Without quotes, substitutions and redirections. A compound command has none.
    pub(super) words: Vec<String>,
    /// Its bytes in the script, with its redirections.
    pub(super) span: Range<usize>,
}

impl Script {
    pub(super) fn read(text: &str) -> Self {
        let mut reader = ScriptReader { rest: text, end: text.len(), ..ScriptReader::default() };
        reader.list("");
        reader.found
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.pipelines.iter().flat_map(|pipeline| &pipeline.commands)
    }
}

impl Command {
    pub(super) fn program(&self) -> &str {
        program_of(&self.words).0
    }
}

#[derive(Default)]
struct ScriptReader<'a> {
    rest: &'a str,
    /// The position in the script at which `rest` ends.
    end: usize,
    depth: usize,
    is_in_substitution: bool,
    /// The here-documents that begin after this line: the last line of each, and whether tabs may
    /// precede that.
    documents: Vec<(String, bool)>,
    found: Script,
}

impl ScriptReader<'_> {
    /// Reads commands up to and including `end`.
    fn list(&mut self, end: &str) {
        self.descend();
        let mut is_pattern = end == "esac";
        self.skip_lines();
        while !self.takes_end(end) {
            if is_pattern {
                self.take("(");
                self.words_until(")");
                is_pattern = false;
            } else if self.take(";;&") || self.take(";;") || self.take(";&") {
                is_pattern = true;
            } else if self.take(")") {
                self.found.is_doubtful = true;
            } else if !KEYWORDS.iter().any(|keyword| self.take_word(keyword)) {
                self.pipeline();
            }
            self.skip_lines();
        }
        self.depth -= 1;
    }

    /// Reads a pipeline and the operator after it, unless that ends a case.
    fn pipeline(&mut self) {
        let mut pipeline = Pipeline::default();
        loop {
            pipeline.commands.push(self.command());
            if self.take("||") || self.take("&&") {
                break;
            } else if self.take("|&") || self.take("|") {
                self.skip_lines();
            } else {
                pipeline.is_in_background = self.take("&");
                if !self.rest.starts_with(";;") && !self.rest.starts_with(";&") {
                    self.take(";");
                }
                break;
            }
        }
        self.found.pipelines.push(pipeline);
    }

    /// Reads up to the next operator of a list or a pipe.
    fn command(&mut self) -> Command {
        let start = self.at();
        let is_compound = self.compound();
        let mut command = Command { words: Vec::new(), span: start..self.at() };
        loop {
            self.skip_blanks();
            let without_number = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
            if self.take("<(") || self.take(">(") {
                self.needs_bash("<( and >(");
                self.substitution();
            } else if without_number.starts_with(['<', '>']) || without_number.starts_with("&>") {
                self.rest = without_number;
                self.redirection();
            } else if is_compound || self.ends_function_name(&command) {
                break;
            } else if self.next_plain_word().is_empty() {
                self.found.is_doubtful |= self.rest.starts_with('(');
                break;
            } else {
                command.words.push(self.word());
                let goes_on =
                    |rest: &str| rest.starts_with(|c| !SEPARATORS.contains(c) && c != '}');
                self.found.has_cut_word |= self.rest.strip_prefix('&').is_some_and(goes_on);
            }
            command.span.end = self.at();
        }
        self.found.is_doubtful |=
            command.span.is_empty() || command.words.first().is_some_and(|word| is_syntax(word));
        command
    }

    /// Reads a command with others in it, or a test or a calculation of bash, if that comes next.
    fn compound(&mut self) -> bool {
        if let Some((begin, end)) = COMPOUNDS.iter().find(|(begin, _)| self.take_word(begin)) {
            if matches!(*begin, "case" | "for") {
                self.skip_blanks();
                self.word();
                self.skip_lines();
            }
            if *begin == "case" {
                self.take("in");
            } else if *begin == "for" {
                self.take(";");
            }
            self.list(end);
        } else if self.take_word("[[") {
            self.needs_bash("[[");
            self.words_until("]]");
        } else if self.take("((") {
            self.skip_nested('(', ')', 2);
        } else if self.take("(") {
            self.list(")");
        } else {
            return false;
        }
        true
    }

    /// Reads up to and including `end`. Operators mean nothing here.
    fn words_until(&mut self, end: &str) {
        self.descend();
        self.skip_lines();
        while !self.takes_end(end) {
            if self.next_plain_word().is_empty() {
                self.found.is_doubtful |= self.next_char() != Some('|') && end == ")";
            } else {
                self.word();
            }
            self.skip_lines();
        }
        self.depth -= 1;
    }

    fn descend(&mut self) {
        if self.depth >= DEPTH_MAX {
            self.found.is_doubtful = true;
            self.rest = "";
        }
        self.depth += 1;
    }

    /// Reads `end`, which is a word or `)`, if that comes next. The text may end in its place.
    fn takes_end(&mut self, end: &str) -> bool {
        self.found.is_doubtful |= self.rest.is_empty() && !end.is_empty();
        match end {
            _ if self.rest.is_empty() => true,
            "" => false,
            ")" => self.take(end),
            _ => self.take_word(end),
        }
    }

    /// Whether `command` has begun a function, whose body follows as a command of its own.
    fn ends_function_name(&mut self, command: &Command) -> bool {
        let has_name = matches!(&command.words[..], [keyword, _] if keyword == "function");
        self.take("()") || has_name
    }

    fn redirection(&mut self) {
        let signs = ["<<<", "<<-", "<<", "<&", "<>", "<", "&>>", "&>", ">>", ">&", ">|", ">"];
        let sign = signs.into_iter().find(|sign| self.take(sign));
        self.skip_blanks();
        let file = self.word();
        match sign {
            Some("<<" | "<<-") => {
                // Some versions of bash garble a subshell with a here-document there.
                self.found.is_doubtful |= self.is_in_substitution;
                self.documents.push((file, sign == Some("<<-")));
            }
            Some("<<<") => self.needs_bash("<<<"),
            Some(">&") if file.starts_with(|c: char| !c.is_ascii_digit() && !"-$".contains(c)) => {
                self.needs_bash(">& with a file");
            }
            Some(_) | None => {}
        }
    }

    fn word(&mut self) -> String {
        let mut word = String::new();
        let mut is_quoted = false;
        while let Some(c) = self.rest.chars().next() {
            if !is_quoted && SEPARATORS.contains(c) {
                break;
            }
            self.rest = &self.rest[c.len_utf8()..];
            match c {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => word.push_str(self.skip_past("'")),
                '\\' => {
                    self.found.is_doubtful |= self.rest.is_empty();
                    word.extend(self.next_char().filter(|c| *c != '\n'));
                }
                '`' => self.backquoted(),
                '=' if !is_quoted && self.take("(") => {
                    word.push(c);
                    self.words_until(")");
                }
                '$' if self.take("$") => word.push_str("$$"),
                '$' if self.take("((") => self.skip_nested('(', ')', 2),
                '$' if self.take("(") => self.substitution(),
                '$' if self.take("[") => self.skip_nested('[', ']', 1),
                '$' if self.take("{") => {
                    if self.rest.starts_with("RANDOM:0") {
                        self.needs_bash("${RANDOM:0:N}");
                    }
                    self.skip_nested('{', '}', 1);
                }
                '$' if !is_quoted && self.take("'") => {
                    while self.skip_past("'").replace("\\\\", "").ends_with('\\') {}
                }
                c => word.push(c),
            }
        }
        self.found.is_doubtful |= is_quoted;
        word
    }

    /// Reads what follows `$(`.
    fn substitution(&mut self) {
        let documents = std::mem::take(&mut self.documents);
        let was_in_one = std::mem::replace(&mut self.is_in_substitution, true);
        self.list(")");
        self.is_in_substitution = was_in_one;
        self.documents = documents;
    }

    fn backquoted(&mut self) {
        let start = self.rest;
        while self.skip_past("`").replace("\\\\", "").ends_with('\\') {}
        let Some(inner) = start[..start.len() - self.rest.len()].strip_suffix('`') else { return };
        // The shell removes these backslashes before it reads the command.
        if ["\\\\", "\\`", "\\$", "\\\""].iter().any(|escape| inner.contains(escape)) {
            return;
        }
        let end = self.at() - 1;
        let found = std::mem::take(&mut self.found);
        let mut reader =
            ScriptReader { rest: inner, end, depth: self.depth, found, ..Self::default() };
        reader.list("");
        self.found = reader.found;
    }

    fn needs_bash(&mut self, syntax: &'static str) {
        self.found.bash_syntax.get_or_insert(syntax);
    }
}

/// Whether the first `word` of a command may be no program and no whole assignment.
fn is_syntax(word: &str) -> bool {
    let opens_index = word.find('[').is_some_and(|at| at > 0) && !word.contains([']', '=']);
    opens_index
        || KEYWORDS.iter().chain(&RESERVED).any(|known| *known == word)
        || COMPOUNDS.iter().any(|(begin, end)| word == *begin || word == *end)
        || word == "[["
}

impl<'a> ScriptReader<'a> {
    /// The position of the next character in the script.
    fn at(&self) -> usize {
        self.end - self.rest.len()
    }

    /// The text up to the next separator, which stays unread.
    fn next_plain_word(&self) -> &'a str {
        self.rest.split(|c| SEPARATORS.contains(c)).next().unwrap_or_default()
    }

    fn next_char(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// Reads `start`, if that comes next.
    fn take(&mut self, start: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(start) else { return false };
        self.rest = rest;
        true
    }

    /// Reads `word`, if that comes next as a whole.
    fn take_word(&mut self, word: &str) -> bool {
        let ends_word = |rest: &str| rest.chars().next().is_none_or(|c| SEPARATORS.contains(c));
        self.rest.strip_prefix(word).is_some_and(ends_word) && self.take(word)
    }

    /// Reads up to and including `end`, and returns the text before it.
    fn skip_past(&mut self, end: &str) -> &'a str {
        let parts = self.rest.split_once(end);
        self.found.is_doubtful |= parts.is_none() && end != "\n";
        let (skipped, rest) = parts.unwrap_or((self.rest, ""));
        self.rest = rest;
        skipped
    }

    /// Reads until `count` open brackets are closed. A bracket in quotes would not count for bash.
    fn skip_nested(&mut self, open: char, close: char, mut count: usize) {
        let mut quote = None;
        while count > 0
            && let Some(c) = self.next_char()
        {
            if c == '\\' {
                self.next_char();
            } else if "'\"`".contains(c) && quote.is_none_or(|it| it == c) {
                quote = quote.xor(Some(c));
            }
            count = count + usize::from(c == open) - usize::from(c == close);
        }
        self.found.is_doubtful |= count > 0 || quote.is_some();
    }

    /// Skips blanks, and a comment up to the end of its line.
    fn skip_blanks(&mut self) {
        while self.take(" ") || self.take("\t") || self.take("\\\n") {}
        if self.rest.starts_with('#') {
            self.rest = self.rest.trim_start_matches(|c| c != '\n');
        }
    }

    /// Also skips the ends of lines, and the here-documents after them.
    fn skip_lines(&mut self) {
        self.skip_blanks();
        while self.take("\n") {
            for (end, has_tabs) in std::mem::take(&mut self.documents) {
                let mut is_continued = false;
                while !self.rest.is_empty() {
                    let line = self.skip_past("\n");
                    if end == if has_tabs { line.trim_start_matches('\t') } else { line } {
                        self.found.is_doubtful |= is_continued;
                        break;
                    }
                    is_continued = line.ends_with('\\');
                }
            }
            self.skip_blanks();
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn an_ampersand_within_a_word_cuts_it() {
        for (script, wanted) in [
            ("curl http://a/?b=1&c=2", true),
            ("a=$(wget \"http://a/?b=$B\"&c=2)", true),
            ("if a; then echo `curl a?b&c`; fi", true),
            ("curl 'http://a/?b&c' \"d&e\" f\\&g # h&i", false),
            ("a&&b 2>&1 c&>d; e& f &g; (h&)", false),
            ("echo $((a&1)) ${b/&/c}; ((a&1)); [[ a =~ b&c ]]", false),
            ("curl -d @- <<E\na=1&b=2\nE", false),
        ] {
            assert_eq!(Script::read(script).has_cut_word, wanted, "{script}");
        }
    }

    #[test]
    fn any_text_is_read_to_its_end() {
        let parts = Vec::from_iter(
            "a é 2 | & ; ( ) < > << $ { } ' \" ` \\ # \n \t [[ case esac if fi do for = function"
                .split(' '),
        );
        for seed in 0..20_000 {
            let mut rng = Rng::new(seed);
            let mut text = String::new();
            for _ in 0..rng.below(14) {
                text += parts[rng.below(parts.len() as u64) as usize];
                text += ["", " "][rng.below(2) as usize];
            }
            for command in Script::read(&text).commands() {
                assert!(text.get(command.span.clone()).is_some(), "{text}");
            }
        }
        for deep in ["$(", "( ", "if ", "<(", "a=(", "[[ $("] {
            assert!(Script::read(&deep.repeat(1_000 * DEPTH_MAX)).is_doubtful);
        }
    }
}
