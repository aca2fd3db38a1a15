//! Finds what would go wrong in a command that a shell reads.
//!
//! The warnings are about a command that can succeed although its work has failed. They are given
//! when a job is checked or stored, and do not last: the author may know better.

mod pipes;
mod syntax;

use super::error::DefinitionError;
use super::fields::process::{BASH, BASH_WORD};
use super::shell_words::{CommandWords, command_words};
pub(super) use pipes::program_of;
use pipes::{Pipes, SOURCES, STORES};
use syntax::Script;

/// The shells whose syntax is that of `sh`.
pub const POSIX_SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];
/// Programs that log whatever they get, and so succeed after any failure. `mail` is not among them,
/// because somebody reads that.
const LOGS: [&str; 3] = ["logger", "tee", "ts"];
const OPERATORS: [&str; 3] = ["&&", "||", "|"];
/// The words that may precede a program.
const KEYWORDS: [&str; 7] = ["!", "{", "(", "if", "then", "else", "do"];

/// The value of `shell` with which bash should run `script`: the path if `pipefail` can only harm.
pub fn bash_for(script: &str) -> &'static str {
    let pipes = Pipes::of(&Script::read(script));
    if pipes.is_cut && !pipes.needs_pipefail { BASH } else { BASH_WORD }
}

/// Why `script` would go wrong with `shell = bash`. The error is about that key if another value
/// mends it; the dashboard then chooses that value.
pub(super) fn cut_pipe(script: &str) -> Option<DefinitionError> {
    let pipes = Pipes::of(&Script::read(script));
    if !pipes.is_cut {
        return None;
    }
    let why = "with pipefail, a pipe fails when its reader has had enough, as with yes, head or \
               grep -q";
    Some(if pipes.needs_pipefail {
        let remedy =
            "another pipe needs that option, so write this one as in { ls || true; } | head";
        DefinitionError::new("command", format!("{why}; {remedy}"))
    } else {
        DefinitionError::new("shell", format!("{why}; set shell = {BASH}, which leaves that out"))
    })
}

/// Why the program at `shell` would run only a part of a word in `script`.
pub fn cut_word(script: &str, shell: &str) -> Option<&'static str> {
    let shell = shell.rsplit('/').next().unwrap_or(shell);
    if !POSIX_SHELLS.contains(&shell) || !Script::read(script).has_cut_word {
        return None;
    }
    Some(
        "the shell cuts a word at &, and puts what is before it in the background; put the word in \
         quotes, or write a blank after & if that is meant",
    )
}

/// The warnings about `script`, which the program at `shell` reads. `to_use_bash` is the line that
/// would choose bash instead, and `to_fail_pipe` what would let a pipe fail.
pub fn about_script(
    script: &str,
    shell: &str,
    [to_use_bash, to_fail_pipe]: [&str; 2],
) -> Vec<String> {
    let mut warnings = Vec::new();
    let Ok(words) = command_words(script) else { return warnings };
    let shell = shell.rsplit('/').next().unwrap_or(shell);
    let may_be_dash = matches!(shell, "sh" | "dash");
    let commands = commands_of(&words);
    let reads_status = script.contains("pipefail") || script.contains("PIPESTATUS");
    if (may_be_dash || shell == "bash")
        && !reads_status
        && hides_failure(&commands)
        && bash_for(script) == BASH_WORD
    {
        warnings.push(format!(
            "only the last command of a pipe gives the exit code, so a failure before the | counts \
             as a success; {to_fail_pipe}"
        ));
    }
    if may_be_dash && let Some(syntax) = commands.iter().find_map(SimpleCommand::bash_syntax) {
        let why = format!("dash, the /bin/sh of Debian, does not know {syntax}");
        warnings.push(format!("{why}; set {to_use_bash}"));
    }
    warnings
}

/// A program with its arguments. A word with quotes is empty.
#[derive(Default)]
struct SimpleCommand<'a> {
    words: Vec<&'a str>,
    /// Whether it reads the output of the one before.
    is_piped: bool,
}

impl SimpleCommand<'_> {
    fn program(&self) -> &str {
        let mut words = self.words.iter().skip_while(|word| word.contains('='));
        words.next().and_then(|word| word.rsplit('/').next()).unwrap_or_default()
    }

    fn bash_syntax(&self) -> Option<&'static str> {
        let has = |wanted: fn(&str) -> bool| self.words.iter().any(|word| wanted(word));
        let is_file = |word: &str| !word.starts_with(|c: char| c.is_ascii_digit() || c == '-');
        let redirects_both = self.words.iter().enumerate().any(|(at, word)| {
            let file = word.strip_prefix(">&");
            let file = if file == Some("") { self.words.get(at + 1).copied() } else { file };
            file.is_some_and(is_file)
        });
        match self.program() {
            "source" => Some("source"),
            "[[" => Some("[["),
            "[" | "test" if has(|word| word == "==") => Some("== in a test"),
            "set" if has(|word| word == "pipefail") => Some("pipefail"),
            _ if redirects_both => Some(">& with a file"),
            _ if has(|word| word.starts_with("<<<")) => Some("<<<"),
            _ if has(|word| word.contains("${RANDOM:0")) => Some("${RANDOM:0:N}"),
            _ if has(|word| word.starts_with("<(") || word.starts_with(">(")) => Some("<( and >("),
            _ => None,
        }
    }
}

fn commands_of(words: &CommandWords) -> Vec<SimpleCommand<'_>> {
    let mut commands = Vec::new();
    let mut command = SimpleCommand::default();
    let mut is_comment = false;
    for (word, begins_line) in words.unquoted() {
        if begins_line {
            is_comment = false;
            commands.push(std::mem::take(&mut command));
        }
        is_comment |= word.starts_with('#');
        if is_comment {
            continue;
        }
        let is_separator =
            OPERATORS.contains(&word) || (command.words.is_empty() && KEYWORDS.contains(&word));
        if !is_separator {
            command.words.push(word.trim_end_matches(';'));
        }
        if is_separator || word.ends_with(';') {
            commands.push(std::mem::take(&mut command));
            command.is_piped = word == "|";
        }
    }
    commands.push(command);
    commands
}

fn hides_failure(commands: &[SimpleCommand<'_>]) -> bool {
    commands.array_windows().any(|[source, sink]| {
        let is_sink = STORES.contains(&sink.program()) || LOGS.contains(&sink.program());
        sink.is_piped && is_sink && !SOURCES.contains(&source.program())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_failure_and_the_syntax_of_bash_get_a_warning() {
        for (shell, script, wanted) in [
            ("sh", "pg_dump a | gzip > a.gz", "success; PIPEFAIL"),
            ("bash", "cd /a && dump 2>&1 | /usr/bin/logger -t a", "success; PIPEFAIL"),
            ("sh", "a\nb | LANG=C tee c", "PIPEFAIL"),
            ("bash", "set -o pipefail; dump | gzip", ""),
            ("bash", "a | tee b; exit ${PIPESTATUS[0]}", ""),
            ("sh", "dump 2>&1 | mail -s dump root", ""),
            ("sh", "echo done | logger", ""),
            ("bash", "ps | head | logger", ""),
            ("sh", "find /a | xargs rm", ""),
            ("sh", "ssh a 'dump | gzip' # a | gzip", ""),
            ("sh", "dump || gzip a", ""),
            ("python3", "a | gzip", ""),
            ("sh", "source env.sh; report", "know source; set BASH"),
            ("dash", "cd /a && source b && c", "know source"),
            ("sh", "[ a == b ] && c", "know =="),
            ("sh", "if [[ -e a ]]; then b; fi", "know [["),
            ("sh", "a >& log", "know >&"),
            ("sh", "a >&/dev/null", "know >&"),
            ("sh", "a <<< b", "know <<<"),
            ("sh", "sleep ${RANDOM:0:2}m; a", "know ${RANDOM"),
            ("sh", "diff <(a) b", "know <("),
            ("sh", "set -o pipefail; a | gzip", "know pipefail"),
            ("bash", "source env.sh; [ a == b ] >& log", ""),
            ("sh", "bash -c 'source a; b'", ""),
            ("sh", "backup source target >&2 2>&1; awk $1 == 2", ""),
        ] {
            let found = about_script(script, &format!("/bin/{shell}"), ["BASH", "PIPEFAIL"]);
            assert_eq!(found.len(), usize::from(!wanted.is_empty()), "{script}: {found:?}");
            assert!(found.concat().contains(wanted), "{script}: {found:?}");
        }
    }
}
