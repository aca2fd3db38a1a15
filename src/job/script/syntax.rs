//! Finds the commands and pipes of a script for a POSIX shell or bash.
//!
//! The result only serves to find mistakes, and nothing is run by it. So any text is accepted, and
//! what is not understood is left out. The grammar is that of POSIX.1-2017, Shell Command Language,
//! section 2.10.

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
/// The words that may precede a command.
const KEYWORDS: [&str; 5] = ["!", "do", "elif", "else", "then"];

/// The commands of a script.
pub(super) struct Script {
    pub(super) list: Vec<Pipeline>,
    /// Whether a single `&` stands between two words without a blank, as in a URL.
    pub(super) has_cut_word: bool,
    /// The first signs that only bash knows.
    pub(super) bash_syntax: Option<&'static str>,
}

/// One command, or several that `|` joins.
#[derive(Default)]
pub(super) struct Pipeline {
    pub(super) commands: Vec<Command>,
    /// Whether `||` follows.
    pub(super) precedes_or: bool,
}

#[derive(Default)]
pub(super) struct Command {
    /// Without quotes, substitutions and redirections. A command with a `body` has the word that
    /// begins it, such as `while` or `(`.
    pub(super) words: Vec<String>,
    /// The files after `<`.
    pub(super) inputs: Vec<String>,
    pub(super) body: Vec<Pipeline>,
    /// The commands in `$(…)`, backquotes and `<(…)`.
    pub(super) substitutions: Vec<Vec<Pipeline>>,
}

impl Script {
    pub(super) fn read(text: &str) -> Self {
        let mut reader = ScriptReader { rest: text, ..ScriptReader::default() };
        let list = reader.list("");
        Self { list, has_cut_word: reader.has_cut_word, bash_syntax: reader.bash_syntax }
    }

    /// All pipelines, also those within other commands and substitutions.
    pub(super) fn pipelines(&self) -> Vec<&Pipeline> {
        let mut all = Vec::from_iter(&self.list);
        let mut next = 0;
        while let Some(&pipeline) = all.get(next) {
            for command in &pipeline.commands {
                all.extend(command.body.iter().chain(command.substitutions.iter().flatten()));
            }
            next += 1;
        }
        all
    }
}

#[derive(Default)]
struct ScriptReader<'a> {
    rest: &'a str,
    depth: usize,
    has_cut_word: bool,
    bash_syntax: Option<&'static str>,
    /// The words that end the here-documents which begin after this line.
    document_ends: Vec<String>,
}

impl ScriptReader<'_> {
    /// Reads up to `end`, which is a word or `)`.
    fn list(&mut self, end: &str) -> Vec<Pipeline> {
        if self.depth >= DEPTH_MAX {
            self.rest = "";
        }
        self.depth += 1;
        let mut list = Vec::new();
        let mut pipeline = Pipeline::default();
        let mut is_pattern = end == "esac";
        loop {
            self.skip_lines();
            let word = self.next_plain_word();
            if self.rest.is_empty() || (!end.is_empty() && word == end) {
                self.take(end);
                break;
            } else if is_pattern {
                self.skip_to(")");
                is_pattern = false;
                continue;
            } else if self.take(")") {
                if end == ")" {
                    break;
                }
                continue;
            } else if let Some(keyword) = KEYWORDS.iter().find(|keyword| **keyword == word) {
                self.take(keyword);
                continue;
            }
            pipeline.commands.push(self.command());
            pipeline.precedes_or = self.take("||");
            if !pipeline.precedes_or {
                if self.take("|&") || self.take("|") {
                    continue;
                }
                is_pattern = self.take(";;&") || self.take(";;") || self.take(";&");
                let _ = self.take(";") || self.take("&&") || self.take("&");
            }
            list.push(std::mem::take(&mut pipeline));
        }
        self.depth -= 1;
        list
    }

    /// Reads up to the next operator of a list or a pipe.
    fn command(&mut self) -> Command {
        let mut command = Command::default();
        let first = self.next_plain_word();
        if let Some((begin, end)) = COMPOUNDS.iter().find(|(begin, _)| *begin == first) {
            self.take(begin);
            if *begin == "case" {
                self.skip_blanks();
                self.word(&mut command);
                self.skip_lines();
                self.take("in");
            }
            command.words.push((*begin).into());
            command.body = self.list(end);
        } else if first == "[[" {
            self.bash_syntax.get_or_insert("[[");
            self.skip_to("]]");
        } else if self.take("((") {
            self.skip_nested('(', ')', 2);
        } else if self.take("(") {
            command.words.push("(".into());
            command.body = self.list(")");
        }
        loop {
            self.skip_blanks();
            let without_number = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
            if self.take("<(") || self.take(">(") {
                self.bash_syntax.get_or_insert("<( and >(");
                command.substitutions.push(self.list(")"));
            } else if without_number.starts_with(['<', '>']) || without_number.starts_with("&>") {
                self.rest = without_number;
                self.redirection(&mut command);
            } else if self.ends_function_name(&command) || self.next_plain_word().is_empty() {
                return command;
            } else {
                let word = self.word(&mut command);
                command.words.push(word);
                let goes_on =
                    |rest: &str| rest.starts_with(|c| !SEPARATORS.contains(c) && c != '}');
                self.has_cut_word |= self.rest.strip_prefix('&').is_some_and(goes_on);
            }
        }
    }

    /// Whether `command` has begun a function, whose body follows as a command of its own.
    fn ends_function_name(&mut self, command: &Command) -> bool {
        let has_keyword = command.words.first().is_some_and(|word| word == "function");
        self.take("()") || (has_keyword && self.next_plain_word() == "{")
    }

    fn redirection(&mut self, command: &mut Command) {
        let signs = ["<<<", "<<-", "<<", "<&", "<>", "<", "&>>", "&>", ">>", ">&", ">|", ">"];
        let sign = signs.into_iter().find(|sign| self.take(sign));
        self.skip_blanks();
        let file = self.word(command);
        match sign {
            Some("<<" | "<<-") => self.document_ends.push(file),
            Some("<") => command.inputs.push(file),
            Some("<<<") => _ = self.bash_syntax.get_or_insert("<<<"),
            Some(">&") if file.starts_with(|c: char| !c.is_ascii_digit() && !"-$".contains(c)) => {
                self.bash_syntax.get_or_insert(">& with a file");
            }
            Some(_) | None => {}
        }
    }

    /// Reads a word of `command`, which gets its substitutions.
    fn word(&mut self, command: &mut Command) -> String {
        let mut word = String::new();
        let mut is_quoted = false;
        while let Some(c) = self.rest.chars().next() {
            if !is_quoted && SEPARATORS.contains(c) {
                break;
            }
            self.rest = &self.rest[c.len_utf8()..];
            match c {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => word.push_str(self.skip_to("'")),
                '\\' => word.extend(self.next_char().filter(|c| *c != '\n')),
                '`' => {
                    let rest = self.skip_to("`");
                    let mut inner = ScriptReader { rest, depth: self.depth, ..Self::default() };
                    command.substitutions.push(inner.list(""));
                    self.has_cut_word |= inner.has_cut_word;
                }
                '$' if self.take("((") => self.skip_nested('(', ')', 2),
                '$' if self.take("(") => command.substitutions.push(self.list(")")),
                '$' if self.take("{") => {
                    if self.rest.starts_with("RANDOM:0") {
                        self.bash_syntax.get_or_insert("${RANDOM:0:N}");
                    }
                    self.skip_nested('{', '}', 1);
                }
                '$' if !is_quoted && self.take("'") => {
                    while self.skip_to("'").replace("\\\\", "").ends_with('\\') {}
                }
                c => word.push(c),
            }
        }
        word
    }
}

impl<'a> ScriptReader<'a> {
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

    /// Reads up to and including `end`, and returns the text before it.
    fn skip_to(&mut self, end: &str) -> &'a str {
        let (skipped, rest) = self.rest.split_once(end).unwrap_or((self.rest, ""));
        self.rest = rest;
        skipped
    }

    /// Reads until `count` open brackets are closed.
    fn skip_nested(&mut self, open: char, close: char, mut count: usize) {
        while count > 0
            && let Some(c) = self.next_char()
        {
            count = count + usize::from(c == open) - usize::from(c == close);
        }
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
            for end in std::mem::take(&mut self.document_ends) {
                while !self.rest.is_empty() && self.skip_to("\n").trim_start_matches('\t') != end {}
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
            "a é 2 | & ; ( ) < > << $ { } ' \" ` \\ # \n \t [[ case esac if fi do function"
                .split(' '),
        );
        for seed in 0..20_000 {
            let mut rng = Rng::new(seed);
            let mut text = String::new();
            for _ in 0..rng.below(14) {
                text += parts[rng.below(parts.len() as u64) as usize];
                text += ["", " "][rng.below(2) as usize];
            }
            Script::read(&text);
        }
        for deep in ["$(", "( ", "if ", "<("] {
            assert_eq!(Script::read(&deep.repeat(1_000 * DEPTH_MAX)).list.len(), 1);
        }
    }
}
