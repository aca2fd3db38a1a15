//! Crontab lines of the form `TEST && COMMAND`, which exit with 1 whenever there is nothing to do.
//!
//! The job of such a line exits with [`SKIP_CODE`] if the test is false. A stored job may instead
//! have the line inside an `if`, so whatever compares a job with a line undoes both forms. The
//! state depends on [`unwrapped`] and [`without_skip`], so their results must never change.

use std::borrow::Cow;

/// A test exits with 1 if it is false, and with more if it is malformed. That remains a failure.
const ELSE: &str = "else [ $? = 1 ]";

/// The exit code of a job whose test is false.
pub const SKIP_CODE: &str = "199";
/// What follows the last test. Unlike an `if`, it lets bash replace itself with the command.
const SKIP: &str = " || { [ $? = 1 ] && exit 199; exit 2; }";

/// `line` with an exit if a test is false; `None` unless it is some tests and one command, all
/// joined by `&&`.
pub fn with_skip(line: &str) -> Option<String> {
    let list = CommandList::split(line)?;
    let (command, tests) = list.commands.split_last()?;
    let is_guard = |test: &&str| {
        is_whole(test) && test.split_ascii_whitespace().next().is_some_and(is_condition)
    };
    if tests.is_empty()
        || !tests.iter().all(is_guard)
        || !is_whole(command)
        || list.operators.iter().any(|operator| *operator != "&&")
    {
        return None;
    }
    let (before, after) = line.split_at(line[..list.last_operator].trim_ascii_end().len());
    Some(format!("{before}{SKIP}{after}"))
}

/// The exact line that [`with_skip`] has turned into `script`; otherwise `script`.
pub fn without_skip(script: &str) -> Cow<'_, str> {
    let line = script.replacen(SKIP, "", 1);
    if with_skip(&line).is_some_and(|own| own == script) { line.into() } else { script.into() }
}

/// `line` in an `if`; `None` unless it is one test, `&&` and one command.
pub fn wrapped(line: &str) -> Option<String> {
    let list = CommandList::split(line)?;
    let (test, command) = list.as_guard()?;
    Some(list.with_comment(format!("if {test}; then {command}; {ELSE}; fi")))
}

/// `TEST && COMMAND` if `script` is that, or the same in an `if`; otherwise `script`.
pub fn unwrapped(script: &str) -> Cow<'_, str> {
    if let Some(list) = CommandList::split(script)
        && let Some((test, command)) = list.as_guard().or_else(|| list.as_if())
    {
        return list.with_comment(format!("{test} && {command}")).into();
    }
    script.into()
}

/// The commands before an `&&` that may have the last word on the exit code of `line`.
pub fn conditions(line: &str) -> Vec<&str> {
    let Some(list) = CommandList::split(line) else { return Vec::new() };
    let mut conditions = Vec::new();
    for (command, operator) in list.commands.iter().zip(list.operators) {
        // Such a command has semicolons of its own.
        if matches!(command.split(' ').next(), Some("if" | "for" | "while" | "until")) {
            break;
        }
        if operator == "&&" {
            conditions.push(*command);
        } else {
            conditions.clear();
        }
    }
    conditions
}

/// Whether a command that begins with `program` only asks a question.
pub fn is_test(program: &str) -> bool {
    matches!(program.rsplit('/').next(), Some("test" | "[" | "[[" | "!"))
}

/// The same with `expr`, which [`unwrapped`] must not know.
pub fn is_condition(program: &str) -> bool {
    is_test(program) || program.rsplit('/').next() == Some("expr")
}

/// The pipelines of a line, and the operators between them.
#[derive(Default)]
struct CommandList<'a> {
    commands: Vec<&'a str>,
    operators: Vec<&'a str>,
    /// Where the last of these begins.
    last_operator: usize,
    comment: &'a str,
}

impl<'a> CommandList<'a> {
    /// `None` if quotes or brackets do not match, or if it is unclear where a comment begins.
    fn split(line: &'a str) -> Option<Self> {
        let mut list = Self::default();
        let mut closers = Vec::new();
        let mut start = 0;
        let mut previous = ' ';
        let mut chars = line.char_indices();
        while let Some((at, c)) = chars.next() {
            let rest = chars.as_str();
            match (closers.last(), c) {
                (Some(closer), _) if *closer == c => _ = closers.pop(),
                (Some('\''), _) => {}
                (_, '\\') => _ = chars.next()?,
                (Some('"'), _) if c != '`' && (c, previous) != ('(', '$') => {}
                // Only some shells know this kind of quotes.
                (_, '\'') if previous == '$' => return None,
                (_, '\'' | '"' | '`') => closers.push(c),
                (_, '(') => closers.push(')'),
                (_, '{') => closers.push('}'),
                (_, ')' | '}') => return None,
                (Some(_), _) => {}
                (None, '#') if ")&;|<>".contains(previous) => return None,
                (None, '#') if " \t".contains(previous) => {
                    list.comment = &line[at..];
                    break;
                }
                (None, '&') if "<>|".contains(previous) || rest.starts_with('>') => {}
                (None, '|') if !rest.starts_with('|') => {}
                (None, '&' | '|' | ';' | '\n') => {
                    if rest.starts_with(c) {
                        chars.next();
                    }
                    list.commands.push(line[start..at].trim_ascii());
                    start = chars.offset();
                    list.operators.push(&line[at..start]);
                    list.last_operator = at;
                }
                (None, _) => {}
            }
            previous = c;
        }
        list.commands.push(line[start..line.len() - list.comment.len()].trim_ascii());
        if closers.is_empty() { Some(list) } else { None }
    }

    fn as_guard(&self) -> Option<(&'a str, &'a str)> {
        match (&self.commands[..], &self.operators[..]) {
            ([test, command], ["&&"]) => checked(test, command),
            _ => None,
        }
    }

    fn as_if(&self) -> Option<(&'a str, &'a str)> {
        match (&self.commands[..], &self.operators[..]) {
            ([test, command, "fi"], [";", ";"])
            | ([test, command, ELSE, "fi"], [";", ";", ";"]) => {
                checked(test.strip_prefix("if ")?, command.strip_prefix("then ")?)
            }
            _ => None,
        }
    }

    fn with_comment(&self, script: String) -> String {
        if self.comment.is_empty() { script } else { format!("{script} {}", self.comment) }
    }
}

fn checked<'a>(test: &'a str, command: &'a str) -> Option<(&'a str, &'a str)> {
    let program = test.split_ascii_whitespace().next()?;
    if is_test(program) && is_whole(test) && is_whole(command) {
        Some((test, command))
    } else {
        None
    }
}

/// The blank after a last backslash was a part of the word.
fn is_whole(command: &str) -> bool {
    !command.is_empty() && !command.ends_with('\\')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_false_test_has_its_own_exit_code_in_each_shell() {
        for (line, wanted) in [
            ("[ a = a ] && exit 1", 1),
            ("[ a = b ] && exit 1", 199),
            ("[ a = a ]\t&&true # it's && fine", 0),
            ("[ a = a ] && test a = b  && exit 1", 199),
            ("[ a = b ] && [ a = a ] && exit 1", 199),
            ("[ a = a ] && [ b = b ] && exit 7", 7),
            ("expr 4 % 2 >/dev/null && exit 1", 199),
            ("/usr/bin/expr 5 % 2 >/dev/null && exit 1", 1),
            ("! true && exit 1", 199),
            ("[ a -gt ] && true", 2),
        ] {
            let script = with_skip(line).expect(line);
            assert_eq!(without_skip(&script), line);
            for shell in ["sh", "bash"] {
                let done = std::process::Command::new(shell).args(["-c", &script]).output();
                assert_eq!(done.unwrap().status.code(), Some(wanted), "{shell}: {script}");
            }
        }
    }

    #[test]
    fn one_test_and_one_command_get_an_if_that_can_be_undone() {
        for (test, command, comment) in [
            ("[ -x /a ]", "/a", ""),
            ("/usr/bin/test -x /a -a \\! -d /b", "/a >/dev/null 2>&1", ""),
            ("[[ $(date +%d) -le 7 ]]", "a &>b |& c", " # it's && monthly"),
            ("[ \"$(date -d \"next day\" +%d; :)\" = 01 ]", "sh -c 'a; b && c$'", ""),
            ("[ `a || b` = ${c#d} ]", "(cd /ä && b; c)", ""),
            ("! ps -e | grep -q \"a;(\"", "{ a; b; }", ""),
            ("[ -d /a ]", "find /a#b -exec rm {} \\;", ""),
        ] {
            let line = format!("{test} && {command}{comment}");
            let job = format!("if {test}; then {command}; else [ $? = 1 ]; fi{comment}");
            let by_hand = format!("if {test}; then {command}; fi{comment}");
            let untidy = format!("{test}\t&&{command} {comment}");
            assert_eq!([wrapped(&line), wrapped(&untidy)], [Some(job.clone()), Some(job.clone())]);
            for form in [&line, &job, &by_hand, &untidy] {
                assert_eq!(unwrapped(form), line);
            }
        }
    }

    #[test]
    fn other_shapes_are_left_alone() {
        for line in [
            "",
            "[ -x /a ]",
            "cd /a && b",
            "testing && b",
            "mountpoint -q /a && b",
            "[ a ] && cd b && c",
            "[ a ] && [ b ] && c",
            "[ a ] && b || c",
            "[ a ] || b",
            "[ a ] && b; c",
            "[ a ] && b &",
            "[ a ] && b\nc",
            "[ a ] && # b",
            "[ a ] &&#b",
            "[ a ] && b\\ ",
            "[ a ] && (b)# c",
            "[ a ] && b \\",
            "[ a ] && b 'c",
            "[ a ] && b)",
            "[ a ] && b $'c\\' # \\'d'",
            "[ 'a && b' ]",
            "if a; then b; fi",
            "if [ a ]; then b; else c; fi",
        ] {
            assert_eq!((wrapped(line), &*unwrapped(line)), (None, line));
            assert_eq!(with_skip(line).is_some(), line == "[ a ] && [ b ] && c", "{line}");
            assert_eq!(without_skip(line), line);
        }
    }
}
