//! Lets a pipe of bash fail with each of its commands, but not because a reader has had enough.
//!
//! With `pipefail` alone, `ls | grep -q a || act` acts although `grep` has found its line: `ls` has
//! failed, because nobody read the rest. Its status does not tell that, since curl and Python exit
//! with codes of their own. So each command of a pipe runs below a subshell that holds its ends:
//!
//! - After a reader, it keeps the pipe open until more output arrives or the writer ends.
//! - After a writer, it reports a success if the pipe is closed, which is then why that has failed.
//!
//! The result is an ordinary command line, which the nodes of every release can run.

use super::syntax::{Command, Pipeline, Script};
use crate::shell_words::{COMMAND_MAX_BYTES, program_of};

/// `_pipe` takes `r` for a reader, `w` for a writer, or `rw`, and leaves `$?` as it was.
///
/// `read -t 0` consumes nothing, and succeeds for the writing end of a pipe without a reader.
/// `tail -f` waits for that in silence, so a reader's end is kept for at most 5 seconds.
const FUNCTIONS: &str = r#"_pipe() { local _s=$?; trap "{ _pipe_end $1; } 2>&-" EXIT; return $_s; }
_pipe_end() {
    local _s=$? _n=0
    set +e
    [[ $1 = *w ]] && read -t 0 <&1 && _s=0
    exec >&-
    while [[ $1 = r* ]] && ! read -t 0 && ((_n++ < 50)); do command -p sleep 0.1; done
    exit $_s
}"#;
/// Ends the call of `_pipe`. It leaves `$_` as it was, keeps `set -e` from acting on the earlier
/// status, and hides the call from `set -x`.
const KEEP_STATE: &str = r#""$_" && : "$_"; } 2>&-"#;
/// It has no line of its own, so that errors name the lines of the script.
const PRELUDE: &str = r#"eval "$1"; shift; "#;

/// The arguments with which the bash at `path` runs `text`. What is not certain to do the same
/// below a subshell is left to `pipefail` alone.
pub(crate) fn bash_arguments(path: &str, text: &str) -> Vec<String> {
    let mut arguments = ["-o", "pipefail", "-c"].map(str::to_owned).to_vec();
    match with_subshells(text) {
        Some(script) => arguments.extend([script, path.into(), FUNCTIONS.into()]),
        None => arguments.push(text.into()),
    }
    arguments
}

fn with_subshells(text: &str) -> Option<String> {
    if !text.contains('|') {
        return None;
    }
    let script = Script::read(text);
    if script.is_doubtful || script.commands().any(changes_subshells) {
        return None;
    }
    let mut insertions = Vec::new();
    for pipeline in &script.pipelines {
        let count = pipeline.commands.len();
        if count < 2 || would_notice(pipeline, text) {
            continue;
        }
        for (at, command) in pipeline.commands.iter().enumerate() {
            let reads = if at > 0 { "r" } else { "" };
            let writes = if at + 1 < count { "w" } else { "" };
            let begin = format!("{{ {{ _pipe {reads}{writes} {KEEP_STATE}; ( ");
            insertions.push((command.span.start, begin));
            insertions.push((command.span.end, " ); }".to_owned()));
        }
    }
    if insertions.is_empty() {
        return None;
    }
    insertions.sort_unstable();
    let mut changed = PRELUDE.to_owned();
    let mut copied = 0;
    for (at, insertion) in insertions {
        changed.push_str(&text[copied..at]);
        changed.push_str(&insertion);
        copied = at;
    }
    changed.push_str(&text[copied..]);
    (changed.len() <= COMMAND_MAX_BYTES).then_some(changed)
}

/// Whether `command` keeps a reader in the shell itself, or passes traps on to subshells.
fn changes_subshells(command: &Command) -> bool {
    let (program, args) = program_of(&command.words);
    let is_option = |arg: &String| {
        ["errtrace", "extdebug", "functrace", "lastpipe"].contains(&arg.as_str())
            || (arg.starts_with('-') && arg.contains(['E', 'T']))
    };
    matches!(program, "set" | "shopt") && args.iter().any(is_option)
}

/// Whether `pipeline` would get another result from further processes: in `$!`, in `PIPESTATUS`, or
/// where it counts them.
fn would_notice(pipeline: &Pipeline, text: &str) -> bool {
    let mut parts = pipeline.commands.iter().map(|command| &text[command.span.clone()]);
    let mut words = pipeline.commands.iter().flat_map(|command| &command.words);
    let has = |name| pipeline.commands.iter().any(|command| command.program() == name);
    pipeline.is_in_background
        || parts.any(|part| part.contains("PIPESTATUS"))
        || ["jobs", "pgrep", "pidof"].into_iter().any(has)
        || (has("ps") && (has("wc") || words.any(|word| word == "-c" || word == "$$")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `text` with `«` and `»` in place of each subshell.
    fn marked(text: &str) -> String {
        let Some(mut script) = with_subshells(text) else { return text.into() };
        for ends in ["r", "w", "rw"] {
            script = script.replace(&format!("{{ {{ _pipe {ends} {KEEP_STATE}; ( "), "«");
        }
        script[PRELUDE.len()..].replace(" ); }", "»")
    }

    #[test]
    fn each_command_of_a_pipe_and_nothing_else_gets_a_subshell() {
        for wanted in [
            "«a»|«b 2>&1» |&\n «é <c» && d # e | f",
            "! «A=1 a» | «b»; time -p «a» | «b»",
            "if «a» | «b»; then «c» | «(«d» | «e»)» ; fi",
            "if [[ $a =~ ^([[:digit:]]|b)$ ]] then «c» | «d»; fi",
            "«while read a; do «b» | «c»; done <d» | «{ e; }»",
            "for a do «b» | «c»; done; for ((;;)) do «b» | «c»; done",
            "f() { «a» | «b»; }; function g { «a» | «b»; }",
            "case $(«a» | «b») in c|')'|\\)) «d» | «e»;; (f) g;; esac",
            "«a \"$(«b» | «c»)\" `«d» | «e»` <(«f» | «g»)» | «h»",
            "«cat <<E» | «a»\nb | c\n\tE\nd | e\nE\n«f» | «g»",
            "cat <<-'E' >| a\n\tb | c\n\tE\n«d» | «e»",
            "«a=(b c) d 'e|f' \"g|h\" i\\|j $'\\'|' $((1|2)) $[1|2] ${k//|/\"l\"}» | «m»",
            "«a `b \\`c | d\\``» | «e»",
            "«ps ax» | «grep -q a» || b",
        ] {
            assert_eq!(marked(&wanted.replace(['«', '»'], "")), wanted);
        }
    }

    #[test]
    fn a_script_that_is_doubtful_or_would_notice_stays_as_it_is() {
        for text in [
            "a | b 'c",
            "a | b \\",
            "a | | b",
            "a |",
            "if a | b; then c",
            "a | b; done",
            "for a in b; do\\\n c | d; done",
            "a | time b",
            "coproc a | b",
            "rm !(a|b)",
            "a[b|c]=d",
            "a ${b:-\"}|\"} | c",
            "cat <<E\na\\\nE\nb | c\nE",
            "a=$(cat <<E | b\nc\nE\n)",
            "a | b & kill $!",
            "echo ${PIPESTATUS[0]} | a",
            "pgrep -f a | grep -v $$",
            "[ $(ps ax | grep -c a) -gt 2 ]",
            "set -Eeu; a | b",
            "shopt -s lastpipe; a | read b",
            &"a|b;".repeat(COMMAND_MAX_BYTES / 4),
        ] {
            assert_eq!(with_subshells(text), None, "{text}");
        }
    }
}
