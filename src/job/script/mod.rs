//! Finds what would go wrong in a command that a shell reads.
//!
//! The warnings are about a command that can succeed although its work has failed. They are given
//! when a job is checked or stored, and do not last: the author may know better.

mod pipes;
mod syntax;

use super::error::DefinitionError;
use super::fields::process::{BASH, BASH_WORD};
use super::shell_words::file_name;
use pipes::{Pipes, SOURCES, STORES, program};
use syntax::{Command, Script};

/// The shells whose syntax is that of `sh`.
pub const POSIX_SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];
/// Programs that log whatever they get, and so succeed after any failure. `mail` is not among them,
/// because somebody reads that.
const LOGS: [&str; 3] = ["logger", "tee", "ts"];
/// The status of a command that SIGPIPE has ended.
const BROKEN_PIPE: i32 = 141;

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
        let remedy = "another pipe needs that option, so put all that precedes this reader in \
                      braces, as in { ls || true; } | head, or as in { dump || [ $? = 141 ]; } | \
                      head if its own failure must count";
        DefinitionError::new("command", format!("{why}; {remedy}"))
    } else {
        DefinitionError::new("shell", format!("{why}; set shell = {BASH}, which leaves that out"))
    })
}

/// How a healthy command of a pipe may have made bash end `script` with the status `code`.
pub fn about_failed_pipe(script: &str, code: i32) -> Option<&'static str> {
    let read = Script::read(script);
    let pipes = Vec::from_iter(read.pipelines().into_iter().filter(|it| it.commands.len() > 1));
    let is_grep = |command: &Command| program(command).0.ends_with("grep");
    if code == BROKEN_PIPE && script.contains('|') {
        Some(
            "a command of its pipe was ended because the next one read no more; if that is normal, \
             write it as { COMMAND || [ $? = 141 ]; }",
        )
    } else if code == 1 && pipes.iter().any(|pipe| pipe.commands.iter().rev().skip(1).any(is_grep))
    {
        Some(
            "that may be the status of any command in its pipe, also of a grep that finds nothing; \
             if that is normal, write it as { grep ... || [ $? = 1 ]; }",
        )
    } else if pipes.is_empty() {
        None
    } else {
        Some("that may be the status of any command in its pipe")
    }
}

/// Why the program at `shell` would run only a part of a word in `script`.
pub fn cut_word(script: &str, shell: &str) -> Option<&'static str> {
    if !POSIX_SHELLS.contains(&file_name(shell)) || !Script::read(script).has_cut_word {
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
    let shell = file_name(shell);
    let may_be_dash = matches!(shell, "sh" | "dash");
    if !may_be_dash && shell != "bash" {
        return warnings;
    }
    let reads_status = script.contains("pipefail") || script.contains("PIPESTATUS");
    let script = Script::read(script);
    let pipelines = script.pipelines();
    if !reads_status && pipelines.iter().any(|it| hides_failure(&it.commands)) {
        warnings.push(format!(
            "only the last command of a pipe gives the exit code, so a failure before the | counts \
             as a success; {to_fail_pipe}"
        ));
    }
    let mut commands = pipelines.iter().flat_map(|pipeline| &pipeline.commands);
    if may_be_dash && let Some(syntax) = commands.find_map(bash_words).or(script.bash_syntax) {
        let why = format!("dash, the /bin/sh of Debian, does not know {syntax}");
        warnings.push(format!("{why}; set {to_use_bash}"));
    }
    warnings
}

/// The words of `command` that only bash knows.
fn bash_words(command: &Command) -> Option<&'static str> {
    let (program, args) = program(command);
    let has = |wanted: &str| args.iter().any(|arg| arg == wanted);
    match program {
        "source" => Some("source"),
        "[" | "test" if has("==") => Some("== in a test"),
        "set" if has("pipefail") => Some("pipefail"),
        _ => None,
    }
}

fn hides_failure(pipe: &[Command]) -> bool {
    pipe.array_windows().any(|[source, sink]| {
        let [source, sink] = [program(source).0, program(sink).0];
        let is_sink = STORES.contains(&sink) || LOGS.contains(&sink);
        is_sink && source != "head" && !SOURCES.contains(&source)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_a_failure_names_a_healthy_command_of_a_pipe() {
        for (script, code, wanted) in [
            ("a | grep b | c # it's", 1, "a grep that finds nothing"),
            ("n=$(zgrep a b|wc -l)", 1, "a grep that finds nothing"),
            ("a | grep b | c", 2, "any command in its pipe"),
            ("eval 'a | head'", 141, "|| [ $? = 141 ]"),
            ("grep a b || c 'd | e'", 1, ""),
        ] {
            let found = about_failed_pipe(script, code).unwrap_or_default();
            assert!(found.contains(wanted) && found.is_empty() == wanted.is_empty(), "{script}");
        }
    }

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
