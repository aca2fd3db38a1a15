//! Splits a command into words like a POSIX shell, but without any expansion.
//!
//! The quoting rules are those of POSIX.1-2017, Shell Command Language, section 2.2. `'…'`
//! preserves all characters. `"…"` preserves all characters except a backslash before `$`, a
//! backquote, `"`, `\` or a newline. Outside quotes, a backslash preserves the next character. The
//! characters `$ | & ; < > ( ) # * ~` have no special meaning here; a job that needs them must set
//! `shell`.

use bellwether_base::exec::SHELL_COMMANDS;
use bellwether_base::exec::order::Discarded;
use bellwether_base::text::{Diagnostic, is_invisible};

/// Longest command, in bytes.
pub const COMMAND_MAX_BYTES: usize = 64 << 10;
/// Most words in a command.
pub const WORDS_MAX: usize = 4_096;
/// The options that take a pattern, which the program expands by itself.
const PATTERN_OPTIONS: [&str; 7] =
    ["-name", "-iname", "-path", "-ipath", "-wholename", "--exclude", "--include"];
/// The programs that match their arguments with other names than those of local files.
const PATTERN_PROGRAMS: [&str; 2] = ["journalctl", "systemctl"];
/// Programs that take a pattern for the name of one file.
const WITHOUT_PATTERNS: [&str; 27] = [
    "bzip2",
    "cat",
    "chgrp",
    "chmod",
    "chown",
    "cp",
    "du",
    "gunzip",
    "gzip",
    "head",
    "ln",
    "ls",
    "md5sum",
    "mkdir",
    "mv",
    "rm",
    "rmdir",
    "sha256sum",
    "shred",
    "stat",
    "tail",
    "touch",
    "truncate",
    "unlink",
    "wc",
    "xz",
    "zstd",
];
/// Programs that run the program in their arguments.
const WRAPPERS: [&str; 12] = [
    "busybox", "command", "doas", "env", "exec", "ionice", "nice", "nohup", "stdbuf", "sudo",
    "time", "timeout",
];
/// The programs that give the argument of `-c` to a shell.
const SHELLS: [&str; 8] = ["ash", "bash", "dash", "ksh", "runuser", "sh", "su", "zsh"];

/// A command without a shell, split into words.
pub struct CommandWords {
    words: Vec<CommandWord>,
    /// The position of the first redirection, or the number of words if there are none.
    end: usize,
}

/// A word of a command that means something else to a shell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShellSyntax<'a> {
    /// Its position among the words, from 0.
    pub at: usize,
    /// The word without its quotes.
    pub word: &'a str,
    /// What a shell would find in it.
    pub kind: SyntaxKind,
}

/// What a shell finds in a word.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyntaxKind {
    /// A list, a pipe, a redirection or a further line.
    Operator,
    /// A pattern for the names of files.
    Pattern,
    /// Such a pattern with only `?`, `[…]` or `{…,…}`, which is no absolute path.
    Choice,
    /// A variable, a command or `~`, which it replaces.
    Expansion,
    /// The beginning of a comment.
    Comment,
    /// An assignment, or a command of its own.
    BuiltIn,
}

/// Splits `command` into the words that the program gets and the redirections that it does not get.
///
/// # Errors
/// The errors of [`split`].
pub fn command_words(command: &str) -> Result<CommandWords, Diagnostic> {
    let words = read(command)?;
    Ok(CommandWords { end: redirections(&words), words })
}

impl CommandWords {
    /// The program and its arguments.
    pub fn into_argv(self) -> Vec<String> {
        self.words.into_iter().take(self.end).map(|word| word.text).collect()
    }

    /// The redirections at the end of the command, such as `>` `/dev/null` `2>&1`. The program does
    /// not get them.
    pub fn redirections(&self) -> Vec<&str> {
        self.words[self.end..].iter().map(|word| &*word.text).collect()
    }

    /// The first file whose content matters to which a shell would redirect, anywhere in the
    /// command.
    pub fn redirected_file(&self) -> Option<&str> {
        let is_descriptor = |file: &str| file == "-" || file.bytes().all(|it| it.is_ascii_digit());
        let mut words = self.words.iter().skip(1);
        while let Some(word) = words.next() {
            let file = match redirection(word) {
                None => match word.text.split_once('>') {
                    Some((before, file))
                        if word.has_operator && (before.is_empty() || file.starts_with('/')) =>
                    {
                        file
                    }
                    Some(_) | None => continue,
                },
                Some("") => &words.next()?.text,
                Some(file) => file,
            };
            let is_copy = word.text.contains(">&") || word.text.contains("<&");
            let is_device = ["/dev/null", "/dev/stdout", "/dev/stderr"].contains(&file);
            if !(is_device || is_copy && is_descriptor(file)) {
                return Some(file);
            }
        }
        None
    }

    /// Whether a shell would find more than one command: in a list, a pipeline or further lines.
    pub fn has_further_commands(&self) -> bool {
        if self.is_remote() {
            return false;
        }
        let mut is_in_exec_of_find = false;
        for [word, next] in self.words.array_windows() {
            let is_operator = word.is_plain && ["&&", "||", "|", "&"].contains(&&*word.text);
            let has_semicolon =
                word.has_operator && word.text.ends_with(';') && !is_in_exec_of_find;
            let is_new_command = next.begins_line && !next.text.starts_with('-');
            if is_operator || has_semicolon || is_new_command {
                return true;
            }
            is_in_exec_of_find |= ["-exec", "-execdir"].contains(&&*word.text);
        }
        false
    }

    /// Whether the program surely cannot expand a pattern.
    pub(crate) fn needs_names(&self) -> bool {
        WITHOUT_PATTERNS.contains(&program_of(&self.words).0)
    }

    /// Whether a word has `&>` outside of quotes.
    pub(crate) fn redirects_like_bash(&self) -> bool {
        self.words.iter().any(|word| word.redirects_like_bash)
    }

    /// The words of the program that mean something else to a shell. Signs that are meant for the
    /// program do not count, such as those in a URL.
    pub fn shell_syntax(&self) -> Vec<ShellSyntax<'_>> {
        let mut found = Vec::new();
        let Some(first) = self.words.first() else { return found };
        let mut kind = first.syntax();
        if is_assignment(&first.text) || SHELL_COMMANDS.contains(&&*first.text) {
            kind = kind.or(Some(SyntaxKind::BuiltIn));
        }
        found.extend(kind.map(|kind| ShellSyntax { at: 0, word: &first.text, kind }));
        if self.is_remote() {
            return found;
        }
        let needs_names = self.needs_names();
        let mut has_shell = false;
        let mut is_in_exec_of_find = false;
        for (at, [before, word]) in self.words[..self.end].array_windows().enumerate() {
            let before = &*before.text;
            has_shell |= SHELLS.contains(&file_name(before));
            is_in_exec_of_find |= ["-exec", "-execdir"].contains(&before);
            let is_script = has_shell && before.starts_with('-') && before.ends_with('c');
            let is_option = word.text.starts_with('-');
            // A URL, or a path on another host.
            let is_remote = word.text.split('/').next().is_some_and(|start| start.contains(':'));
            let is_pattern = is_option
                || is_remote
                || PATTERN_OPTIONS.contains(&before)
                || PATTERN_PROGRAMS.contains(&file_name(&first.text));
            let ends_exec = is_in_exec_of_find && word.text == ";";
            let kind = if (word.has_operator && !ends_exec) || (word.begins_line && !is_option) {
                SyntaxKind::Operator
            } else if word.has_pattern && !is_pattern {
                SyntaxKind::Pattern
            } else if word.has_expansion && !is_script {
                SyntaxKind::Expansion
            } else if word.begins_comment {
                SyntaxKind::Comment
            } else if word.has_choice && !is_pattern && (needs_names || is_like_path(&word.text)) {
                SyntaxKind::Choice
            } else {
                continue;
            };
            found.push(ShellSyntax { at: at + 1, word: &word.text, kind });
        }
        found
    }

    /// Whether the program gives its arguments to a shell on another host.
    fn is_remote(&self) -> bool {
        self.words.first().is_some_and(|program| file_name(&program.text) == "ssh")
    }

    /// The streams that the command sends to `/dev/null`, wherever it says so.
    pub fn discarded(&self) -> Discarded {
        if self.is_remote() {
            return self.discarded_at_end();
        }
        discarded_by(&self.words)
    }

    /// The streams that the redirections at the end of the command send to `/dev/null`.
    pub fn discarded_at_end(&self) -> Discarded {
        discarded_by(&self.words[self.end..])
    }

    /// The first word without quotes that has a character which people take for another one, and
    /// that character. Programs for texts put them into commands: a long dash before an option, or
    /// a no-break space.
    pub fn deceptive(&self) -> Option<(char, &str)> {
        self.words.iter().find_map(|word| Some((word.deceptive()?, &*word.text)))
    }
}

/// Returns the words of `command`. A blank command has no words; an empty word must be quoted.
///
/// # Errors
/// If a quote is not closed, if the command ends in a backslash or has a NUL, or if it exceeds a
/// limit. The error has the position.
pub fn split(command: &str) -> Result<Vec<String>, Diagnostic> {
    Ok(read(command)?.into_iter().map(|word| word.text).collect())
}

/// `word` as a shell must read it: in single quotes, unless it needs none.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./=:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

/// The last part of `path`.
pub fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The name of the program that `words` run in the end, and its arguments.
pub(crate) fn program_of<W: AsRef<str>>(mut words: &[W]) -> (&str, &[W]) {
    let mut is_wrapped = false;
    while let [word, rest @ ..] = words {
        let word = word.as_ref();
        words = rest;
        if WRAPPERS.contains(&file_name(word)) {
            is_wrapped = true;
        } else if is_wrapped && ["-g", "-s", "-u"].contains(&word) {
            words = rest.get(1..).unwrap_or_default();
        } else {
            let is_option = word.starts_with(|c: char| c == '-' || c.is_ascii_digit());
            if !(is_assignment(word) || is_wrapped && is_option) {
                return (file_name(word), rest);
            }
        }
    }
    ("", words)
}

fn read(command: &str) -> Result<Vec<CommandWord>, Diagnostic> {
    if command.len() > COMMAND_MAX_BYTES {
        let message =
            format!("is {} bytes long, at most {COMMAND_MAX_BYTES} are allowed", command.len());
        return Err(Diagnostic::new(COMMAND_MAX_BYTES, command.len(), message));
    }
    if let Some(at) = command.find('\0') {
        return Err(Diagnostic::new(at, at + 1, "has a NUL, which is not allowed in an argument"));
    }
    let mut splitter = WordSplitter { command, ..WordSplitter::default() };
    if let Err(error) = splitter.run() {
        let Some(at) = splitter.comment_at else { return Err(error) };
        let message = "has a #, which begins no comment without a shell; remove the comment";
        return Err(Diagnostic::new(at, at + 1, message));
    }
    Ok(splitter.words)
}

#[derive(Default)]
struct CommandWord {
    text: String,
    /// Whether no part of the word is quoted.
    is_plain: bool,
    /// Whether it has a sign of a list, a pipe or a redirection outside of quotes.
    has_operator: bool,
    begins_comment: bool,
    /// Whether a shell would replace a variable, a command or `~` in it.
    has_expansion: bool,
    /// Whether it has a `*` outside of quotes, or is a path with another pattern.
    has_pattern: bool,
    /// Whether it has `?`, `[` or `{…,` outside of quotes.
    has_choice: bool,
    /// Whether a line has ended between the previous word and this one.
    begins_line: bool,
    redirects_like_bash: bool,
}

impl AsRef<str> for CommandWord {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

impl CommandWord {
    fn syntax(&self) -> Option<SyntaxKind> {
        let kinds = [
            (self.has_operator, SyntaxKind::Operator),
            (self.has_pattern, SyntaxKind::Pattern),
            (self.has_expansion, SyntaxKind::Expansion),
            (self.begins_comment, SyntaxKind::Comment),
        ];
        kinds.into_iter().find_map(|(has, kind)| has.then_some(kind))
    }

    /// Adds a `part` that stands outside of quotes.
    fn push_plain(&mut self, part: &str) {
        let is_first = self.is_plain && self.text.is_empty();
        // A single `&` within a word belongs to a URL.
        let has_ampersand = part.starts_with('&') || part.ends_with('&') || part.contains("&&");
        self.has_operator |= part.contains(['|', '<', '>', ';']) || has_ampersand;
        self.begins_comment |= is_first && part.starts_with('#');
        self.has_expansion |= is_expanded(part) || (is_first && part.starts_with('~'));
        let has_choice = part.contains(['?', '[']) || (part.contains('{') && part.contains(','));
        self.has_pattern |= part.contains('*') || (is_first && part.starts_with('/') && has_choice);
        self.has_choice |= has_choice;
        self.redirects_like_bash |= part.contains("&>");
        self.text.push_str(part);
    }

    /// The character that makes the word deceptive. Long dashes and curly quotes are often meant,
    /// but not at the beginning of a word without quotes.
    fn deceptive(&self) -> Option<char> {
        if !self.is_plain {
            return None;
        }
        let mut chars = self.text.chars();
        let first = chars.next()?;
        let is_typed = !matches!(first, '\u{2010}'..='\u{201f}' | '\u{2212}');
        match chars.next() {
            Some(_) if !is_typed => Some(first),
            _ => self.text.chars().find(|&c| is_invisible(c)),
        }
    }
}

/// Whether `part` has a variable or a command that a shell would replace, also in double quotes.
fn is_expanded(part: &str) -> bool {
    let begins_name = |c: char| c.is_ascii_alphanumeric() || "_{($?@".contains(c);
    part.contains('`')
        || part.match_indices('$').any(|(at, _)| part[at + 1..].starts_with(begins_name))
}

/// Whether `word` is rather like `app.log.?` than like `.[0]`, `task[1]` or `a.php?b=c`.
fn is_like_path(word: &str) -> bool {
    word.trim_start_matches('.').contains(['.', '/']) && !word.contains('=')
}

/// The start of the redirections with which `words` end, or the number of words if there are none.
/// The first word is always the program.
fn redirections(words: &[CommandWord]) -> usize {
    let mut start = None;
    let mut at = 1;
    while let Some(word) = words.get(at) {
        let has_file = words.get(at + 1).is_some_and(|next| redirection(next).is_none());
        match redirection(word) {
            Some(file) if !file.is_empty() || has_file => {
                start.get_or_insert(at);
                at += if file.is_empty() { 2 } else { 1 };
            }
            Some(_) | None => {
                start = None;
                at += 1;
            }
        }
    }
    start.unwrap_or(words.len())
}

/// The file or descriptor in a redirection such as `2>&1`. It is empty if it is the next word, as
/// in `> /dev/null`. `None` if the word is no redirection.
fn redirection(word: &CommandWord) -> Option<&str> {
    if !word.is_plain {
        return None;
    }
    let word = word.text.as_str();
    let operator = match word.strip_prefix('&') {
        Some(rest) => rest,
        None => word.trim_start_matches(|c: char| c.is_ascii_digit()),
    };
    let operators = [">>", ">|", ">&", "<&", ">", "<"];
    let file = operators.iter().find_map(|start| operator.strip_prefix(start))?;
    (!file.contains(['<', '>', '|', '&', ';', '('])).then_some(file)
}

/// Follows the redirections in `words` from left to right, as a shell does.
fn discarded_by(words: &[CommandWord]) -> Discarded {
    let mut text = String::new();
    for word in words {
        if word.has_operator || text.ends_with("> ") || text.ends_with(">& ") {
            text.push_str(&word.text);
        }
        text.push(' ');
    }
    let mut discarded = Discarded::default();
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once('>') {
        let is_copy = after.starts_with('&');
        let after = after.trim_start_matches(['>', '|', '&', ' ']);
        let end = after.find([' ', '<', '>', ';', '&', '|']).unwrap_or(after.len());
        let (file, further) = after.split_at(end);
        rest = further;
        let is_null = match (is_copy, file) {
            (_, "/dev/null") | (true, "-") => true,
            (_, "/dev/stdout") | (true, "1") => discarded.stdout,
            (_, "/dev/stderr") | (true, "2") => discarded.stderr,
            _ => false,
        };
        let stream = before.rsplit(' ').next().unwrap_or_default();
        if stream.ends_with('&') || (stream.is_empty() && is_copy && file == "/dev/null") {
            discarded = Discarded { stdout: is_null, stderr: is_null };
        } else if stream == "2" {
            discarded.stderr = is_null;
        } else if stream == "1" || stream.parse::<u8>().is_err() {
            discarded.stdout = is_null;
        }
    }
    discarded
}

/// Whether a shell would set a variable, as in `LANG=C sort`.
pub(crate) fn is_assignment(word: &str) -> bool {
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    word.split_once('=').is_some_and(|(name, _)| is_name(name))
}

#[derive(Default)]
struct WordSplitter<'a> {
    command: &'a str,
    /// The position of the next character.
    at: usize,
    words: Vec<CommandWord>,
    /// The word being read; `None` between words.
    word: Option<CommandWord>,
    /// Whether a line has ended since the last word.
    is_next_line: bool,
    /// Where a shell would find the first comment.
    comment_at: Option<usize>,
}

impl<'a> WordSplitter<'a> {
    fn run(&mut self) -> Result<(), Diagnostic> {
        while let Some((at, c)) = self.next() {
            match c {
                // Texts from Windows have it before each line end.
                '\r' if self.is_at_line_end() => {}
                ' ' | '\t' | '\n' => {
                    self.end_word(at)?;
                    self.is_next_line |= c == '\n' && !self.words.is_empty();
                }
                '\'' => self.single_quoted(at)?,
                '"' => self.double_quoted(at)?,
                '\\' => match self.next() {
                    // A backslash before a newline continues the line, so both characters are
                    // removed.
                    Some((_, '\n')) => {}
                    Some((_, '\r')) if self.is_at_line_end() => drop(self.next()),
                    Some((_, c)) => self.quoted_word().text.push(c),
                    None => {
                        let message = "has a backslash at its end, which escapes nothing";
                        return Err(Diagnostic::new(at, at + 1, message));
                    }
                },
                _ => {
                    if c == '#' && self.word.is_none() {
                        self.comment_at.get_or_insert(at);
                    }
                    self.take_until(b" \t\n\r'\"\\");
                    let part = &self.command[at..self.at];
                    self.word().push_plain(part);
                }
            }
        }
        self.end_word(self.at)
    }

    /// The next character with its position.
    fn next(&mut self) -> Option<(usize, char)> {
        let at = self.at;
        let c = self.command[self.at..].chars().next()?;
        self.at += c.len_utf8();
        Some((at, c))
    }

    /// Returns the text before the next of the ASCII characters `ends`, or all of the rest.
    fn take_until(&mut self, ends: &[u8]) -> &'a str {
        let rest = &self.command[self.at..];
        let length = rest.bytes().position(|byte| ends.contains(&byte)).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn is_at_line_end(&self) -> bool {
        let rest = &self.command[self.at..];
        rest.is_empty() || rest.starts_with('\n')
    }

    /// The word being read, or a new one.
    fn word(&mut self) -> &mut CommandWord {
        let begins_line = std::mem::take(&mut self.is_next_line);
        self.word.get_or_insert(CommandWord { is_plain: true, begins_line, ..Default::default() })
    }

    fn quoted_word(&mut self) -> &mut CommandWord {
        let word = self.word();
        word.is_plain = false;
        word
    }

    fn single_quoted(&mut self, opened: usize) -> Result<(), Diagnostic> {
        let part = self.take_until(b"'");
        self.quoted_word().text.push_str(part);
        self.next().map(|_| ()).ok_or_else(|| unclosed(opened, '\''))
    }

    fn double_quoted(&mut self, opened: usize) -> Result<(), Diagnostic> {
        loop {
            let part = self.take_until(b"\"\\");
            let word = self.quoted_word();
            word.has_expansion |= is_expanded(part);
            word.text.push_str(part);
            let (_, '\\') = self.next().ok_or_else(|| unclosed(opened, '"'))? else {
                return Ok(());
            };
            match self.next() {
                Some((_, '\n')) => {}
                Some((_, c @ ('$' | '`' | '"' | '\\'))) => self.quoted_word().text.push(c),
                Some((_, c)) => self.quoted_word().text.extend(['\\', c]),
                None => return Err(unclosed(opened, '"')),
            }
        }
    }

    fn end_word(&mut self, at: usize) -> Result<(), Diagnostic> {
        if let Some(word) = self.word.take() {
            if self.words.len() == WORDS_MAX {
                let message = format!("has more than {WORDS_MAX} words");
                return Err(Diagnostic::new(at - 1, at, message));
            }
            self.words.push(word);
        }
        Ok(())
    }
}

fn unclosed(opened: usize, quote: char) -> Diagnostic {
    Diagnostic::new(opened, opened + 1, format!("has a {quote} that is never closed"))
}

/// The rest of a `command` that begins like `umask 002; `.
pub fn after_umask(command: &str) -> Option<&str> {
    let (mask, rest) = command.strip_prefix("umask ")?.split_once("; ")?;
    let is_mask = mask.len() == 3 && mask.bytes().all(|byte| matches!(byte, b'0'..=b'7'));
    is_mask.then_some(rest)
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn further_commands_are_told_from_arguments() {
        for (command, wanted) in [
            ("dump && upload", true),
            ("dump || true", true),
            ("dump | gzip", true),
            ("dump; upload", true),
            ("dump ; upload", true),
            ("dump 'a b'; upload", true),
            ("dump\nupload", true),
            ("dump\r\n  /bin/upload\r\n", true),
            ("find . -exec rm {} ; && upload", true),
            ("", false),
            ("\ndump\n", false),
            ("dump;", false),
            ("dump '&&' \\| \"a;\" b", false),
            ("sh -c 'dump && upload\nclean'", false),
            ("dump \\\n  shop", false),
            ("dump\n  --all\n  -v", false),
            ("grep -E a|b http://a/?b&c file", false),
            ("find . -exec rm {} ; -print", false),
            ("/usr/bin/ssh db1 dump && upload", false),
        ] {
            let words = command_words(command).unwrap();
            assert_eq!(words.has_further_commands(), wanted, "{command:?}");
        }
    }

    #[test]
    fn redirections_at_the_end_of_a_command_are_left_out() {
        for (command, argv, left_out) in [
            ("ls / > /dev/null 2>&1", "ls /", "> /dev/null 2>&1"),
            ("a 1>>/dev/null 2>/dev/null", "a", "1>>/dev/null 2>/dev/null"),
            ("a &>/dev/null", "a", "&>/dev/null"),
            ("a 2> /dev/null", "a", "2> /dev/null"),
            ("a &> x", "a", "&> x"),
            ("a >> x 2>&1 < /dev/null", "a", ">> x 2>&1 < /dev/null"),
            ("a >| 'x y'", "a", ">| x y"),
            ("a > x b", "a > x b", ""),
            ("a > x 2>&1 &", "a > x 2>&1 &", ""),
            ("a > x; b", "a > x; b", ""),
            ("a > x | b > y", "a > x | b", "> y"),
            ("a >", "a >", ""),
            ("a > > x", "a >", "> x"),
            ("a '>' x", "a > x", ""),
            ("a \\> x", "a > x", ""),
            ("a b>c", "a b>c", ""),
            ("a <(b)", "a <(b)", ""),
            ("a << EOF", "a << EOF", ""),
            ("> x", "> x", ""),
            ("2>&1", "2>&1", ""),
        ] {
            let words = command_words(command).unwrap();
            assert_eq!(words.redirections().join(" "), left_out, "{command:?}");
            assert_eq!(words.into_argv().join(" "), argv, "{command:?}");
        }
    }

    #[test]
    fn only_the_streams_that_a_shell_would_discard_are_discarded() {
        for (command, stdout, stderr) in [
            ("a > /dev/null", true, false),
            ("a 1>>/dev/null", true, false),
            ("a 2> /dev/null", false, true),
            ("a >/dev/null 2>&1", true, true),
            ("a 2>&1 >/dev/null", true, false),
            ("a 2>&1>/dev/null", true, false),
            ("a 2>/dev/null >&2", true, true),
            ("a >&2 2>/dev/null", false, true),
            ("a >/dev/null 2>/dev/stdout", true, true),
            ("a &>/dev/null", true, true),
            ("a &>> /dev/null", true, true),
            ("a >& /dev/null", true, true),
            ("a >\"/dev/null\" b", true, false),
            ("a b2>/dev/null", true, false),
            ("a >/dev/null 2>&1 &", true, true),
            ("a >log 2>/dev/null", false, true),
            ("a 3>/dev/null </dev/null", false, false),
            ("a -o /dev/null '>' /dev/null 'b >/dev/null'", false, false),
            ("ssh db1 a >/dev/null && b", false, false),
            ("ssh db1 a >/dev/null", true, false),
        ] {
            let found = command_words(command).unwrap().discarded();
            assert_eq!(found, Discarded { stdout, stderr }, "{command}");
        }
    }

    /// The expected words are those that `printf '[%s]' …` prints in dash, except where dash
    /// expands something.
    #[test]
    fn commands_are_split_as_in_a_shell() {
        let cases: &[(&str, &[&str])] = &[
            ("", &[]),
            (" \t\n ", &[]),
            ("a", &["a"]),
            ("  a  b\tc\nd ", &["a", "b", "c", "d"]),
            ("echo 'a b'", &["echo", "a b"]),
            ("echo \"a b\"", &["echo", "a b"]),
            ("echo a\\ b", &["echo", "a b"]),
            ("'a'b\"c\"d", &["abcd"]),
            ("''", &[""]),
            ("a '' \"\" b", &["a", "", "", "b"]),
            ("a''b", &["ab"]),
            ("'a\\'", &["a\\"]),
            ("'a\"b'", &["a\"b"]),
            ("\"a'b\"", &["a'b"]),
            ("'it'\\''s'", &["it's"]),
            (r#""a\"b""#, &["a\"b"]),
            (r#""\$\`\\""#, &["$`\\"]),
            (r#""\n\a\ ""#, &["\\n\\a\\ "]),
            (r"\n\'\\", &["n'\\"]),
            ("a\\\nb", &["ab"]),
            ("a \\\n b", &["a", "b"]),
            ("\\\n", &[]),
            ("\"a\\\nb\"", &["ab"]),
            ("'a\\\nb'", &["a\\\nb"]),
            ("'a\nb'", &["a\nb"]),
            ("a\rb", &["a\rb"]),
            // Dash makes the carriage return of a Windows line end a part of the word.
            ("a b\r\nc\r\n", &["a", "b", "c"]),
            ("a \\\r\n b\r", &["a", "b"]),
            ("'a\r\n'", &["a\r\n"]),
            ("a\u{a0}b é", &["a\u{a0}b", "é"]),
            // These characters are special in a shell but not here.
            ("echo $HOME `id` *", &["echo", "$HOME", "`id`", "*"]),
            ("a|b && c;d >e # f", &["a|b", "&&", "c;d", ">e", "#", "f"]),
            ("FOO=1 a", &["FOO=1", "a"]),
        ];
        for (command, words) in cases {
            let words = words.iter().map(|word| word.to_string()).collect();
            assert_eq!(split(command), Ok(words), "{command:?}");
        }
    }

    #[test]
    fn incomplete_commands_are_refused_with_a_position() {
        for (command, message) in [
            ("echo 'a", "has a ' that is never closed (column 6)"),
            ("echo \"a' b", "has a \" that is never closed (column 6)"),
            ("é \"", "has a \" that is never closed (column 4)"),
            ("\"a\\", "has a \" that is never closed (column 1)"),
            ("\"a\\\"", "has a \" that is never closed (column 1)"),
            (
                "a #it's",
                "has a #, which begins no comment without a shell; remove the comment (column 3)",
            ),
            ("it's", "has a ' that is never closed (column 3)"),
            ("a b\\", "has a backslash at its end, which escapes nothing (column 4)"),
            ("a\0b", "has a NUL, which is not allowed in an argument (column 2)"),
        ] {
            assert_eq!(split(command).map_err(|e| e.to_string()), Err(message.into()));
        }
    }

    #[test]
    fn each_limit_is_enforced() {
        let words = |count: usize| "a ".repeat(count);
        assert_eq!(split(&words(WORDS_MAX)).map(|w| w.len()), Ok(WORDS_MAX));
        let error = split(&words(WORDS_MAX + 1)).unwrap_err();
        assert_eq!(error.to_string(), "has more than 4096 words (column 8193)");
        assert_eq!(split(words(WORDS_MAX).trim_end()).map(|w| w.len()), Ok(WORDS_MAX));

        assert!(split(&"x".repeat(COMMAND_MAX_BYTES)).is_ok());
        let error = split(&"x".repeat(COMMAND_MAX_BYTES + 1)).unwrap_err();
        let message = "is 65537 bytes long, at most 65536 are allowed (column 65537)";
        assert_eq!(error.to_string(), message);
    }

    /// Splitting a list of quoted words returns the same list.
    #[test]
    fn quoted_words_are_split_into_the_same_words() {
        let alphabet = ['a', ' ', '\'', '"', '\\', '\n', '$', '`', 'é', '\t'];
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let words: Vec<String> = (0..rng.below(5))
                .map(|_| (0..rng.below(6)).map(|_| alphabet[rng.below(10) as usize]).collect())
                .collect();
            let quote = |word: &String| match rng.below(2) {
                0 => format!("'{}'", word.replace('\'', "'\\''")),
                _ => {
                    let escaped = word.chars().flat_map(|c| match c {
                        '$' | '`' | '"' | '\\' => vec!['\\', c],
                        c => vec![c],
                    });
                    format!("\"{}\"", escaped.collect::<String>())
                }
            };
            let command = words.iter().map(quote).collect::<Vec<_>>().join(" ");
            assert_eq!(split(&command), Ok(words), "seed {seed}: {command:?}");
        }
    }

    #[test]
    fn arbitrary_text_never_panics() {
        let alphabet = ['a', ' ', '\'', '"', '\\', '\n', '\0', 'é'];
        for seed in 0..20_000 {
            let mut rng = Rng::new(seed);
            let text: String =
                (0..rng.below(12)).map(|_| alphabet[rng.below(8) as usize]).collect();
            if let Err(error) = split(&text) {
                assert!(error.column() <= text.len() + 1, "seed {seed}");
            }
        }
    }
}
