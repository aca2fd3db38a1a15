//! Decides what `pipefail` would do to a script.
//!
//! With that option, a pipe fails if its writer does, so that `dump | gzip` reports a failed dump.
//! But a writer also fails if its reader has had enough, as in `ls | grep -q a || act`. Bash cannot
//! tell the two apart, and programs exit with different codes for it. So this goes by the names of
//! the programs.

use super::syntax::{Command, Pipeline, Script};
use crate::shell_words::{is_assignment, program_of};

/// Programs that only pass on text. In the middle of a pipe, they have no work that could fail.
const FILTERS: [&str; 19] = [
    "awk", "base64", "cat", "column", "cut", "egrep", "fgrep", "fold", "gawk", "grep", "head",
    "jq", "paste", "sed", "sort", "tail", "tr", "uniq", "wc",
];
/// Programs that only produce the input of a pipe, and do not fail.
pub(super) const SOURCES: [&str; 4] = ["date", "echo", "printf", "yes"];
/// Programs that store whatever they get, and so succeed after any failure.
pub(super) const STORES: [&str; 13] = [
    "aws", "bzip2", "gpg", "gzip", "lz4", "lzop", "openssl", "pbzip2", "pigz", "rclone", "split",
    "xz", "zstd",
];
const ENDLESS_FILES: [&str; 3] = ["/dev/random", "/dev/urandom", "/dev/zero"];

/// The kinds of pipes in a script.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Pipes {
    /// A reader may end before its writer, so that `pipefail` finds a failure where there is none.
    pub(super) is_cut: bool,
    /// A writer may fail, which only `pipefail` reports.
    pub(super) needs_pipefail: bool,
}

impl Pipes {
    pub(super) fn of(script: &Script) -> Self {
        let mut pipes = Self::default();
        pipes.add_list(&script.list, true);
        pipes
    }

    /// `is_read` says whether the status of the whole list has an effect.
    fn add_list(&mut self, list: &[Pipeline], is_read: bool) {
        for (at, pipeline) in list.iter().enumerate() {
            // From here on, the author has chosen.
            if pipeline.commands.iter().any(sets_pipefail) {
                return;
            }
            let next = list.get(at + 1);
            let is_excused = pipeline.precedes_or && next.is_some_and(does_nothing);
            if !is_excused && (is_read || next.is_some()) {
                self.add_pipeline(&pipeline.commands);
            }
            for command in &pipeline.commands {
                self.add_list(&command.body, true);
                // Only an assignment has the status of its `$(…)`.
                let is_assignment = command.words.iter().all(|word| is_assignment(word));
                for substitution in &command.substitutions {
                    self.add_list(substitution, is_assignment);
                }
            }
        }
    }

    fn add_pipeline(&mut self, commands: &[Command]) {
        // Each writer before it is ended in turn.
        let last_early = commands.iter().rposition(stops_early).unwrap_or(0);
        let mut is_endless = false;
        for (at, [writer, reader]) in commands.array_windows().enumerate() {
            let (program, _) = program(writer);
            let is_filter = at > 0 && FILTERS.contains(&program);
            is_endless = (never_ends(writer) || is_endless && is_filter) && !stops_early(writer);
            if handles_failure(writer) {
                continue;
            }
            if at < last_early || is_endless {
                self.is_cut = true;
            } else if is_filter {
                self.needs_pipefail |= STORES.contains(&self::program(reader).0);
            } else {
                self.needs_pipefail |= !SOURCES.contains(&program);
            }
        }
    }
}

pub(super) fn program(command: &Command) -> (&str, &[String]) {
    program_of(&command.words)
}

fn sets_pipefail(command: &Command) -> bool {
    let (program, args) = program(command);
    program == "set" && args.iter().any(|arg| arg == "pipefail")
}

fn does_nothing(pipeline: &Pipeline) -> bool {
    matches!(&pipeline.commands[..], [only] if matches!(program(only).0, "true" | ":"))
}

/// Whether `writer` is like `{ ls || true; }`.
fn handles_failure(writer: &Command) -> bool {
    matches!(&writer.body[..], [.., failing, _] if failing.precedes_or)
        && matches!(program(writer).0, "{" | "(")
}

/// Whether `reader` may succeed without reading all of its input.
fn stops_early(reader: &Command) -> bool {
    let (program, args) = program(reader);
    let has = |wanted: &dyn Fn(&str) -> bool| args.iter().any(|arg| wanted(arg));
    match program {
        // With a negative count, it must find the end.
        "head" => {
            let is_count = |option: &str| matches!(option, "-n" | "-c" | "--lines=" | "--bytes=");
            !(args.array_windows().any(|[name, value]| is_count(name) && value.starts_with('-'))
                || has(&|arg| arg.rsplit_once('-').is_some_and(|(name, _)| is_count(name))))
        }
        "grep" | "egrep" | "fgrep" | "zgrep" | "rg" => {
            let long = ["--quiet", "--silent", "--max-count", "--files-with"];
            has(&|arg| has_flag(arg, "qmlL") || long.iter().any(|name| arg.starts_with(name)))
        }
        "sed" => has(&quits_sed),
        "awk" | "gawk" | "mawk" | "perl" => has(&quits_awk),
        "dd" => has(&|arg| arg.starts_with("count=")),
        "od" => has(&|arg| has_flag(arg, "N")),
        "xxd" => has(&|arg| has_flag(arg, "l")),
        "hexdump" => has(&|arg| has_flag(arg, "n")),
        "read" | "true" | ":" | "file" => true,
        "while" | "until" | "for" => leaves_loop(&reader.body),
        "{" | "(" | "if" => {
            let pipelines = reader.body.iter().filter(|pipeline| !does_nothing(pipeline));
            let mut is_early = false;
            for inner in pipelines.filter_map(|pipeline| pipeline.commands.first()) {
                let name = self::program(inner).0;
                let reads_rest = name == "while" || FILTERS.contains(&name);
                is_early = stops_early(inner) || is_early && !reads_rest;
            }
            is_early
        }
        _ => false,
    }
}

/// Whether `writer` goes on until nobody reads.
fn never_ends(writer: &Command) -> bool {
    let (program, args) = program(writer);
    let mut inner = writer.body.iter().filter_map(|pipeline| pipeline.commands.last());
    match program {
        "yes" => true,
        "tail" | "journalctl" => {
            args.iter().any(|arg| has_flag(arg, "fF") || arg.starts_with("--follow"))
        }
        "while" => writer.body.first().is_some_and(does_nothing) && !leaves_loop(&writer.body),
        "{" | "(" => inner.any(never_ends),
        _ => {
            let mut files = args.iter().chain(&writer.inputs);
            files.any(|file| ENDLESS_FILES.contains(&file.trim_start_matches("if=")))
        }
    }
}

/// Whether the loop with this `body` may end with a success before its condition is false.
fn leaves_loop(body: &[Pipeline]) -> bool {
    body.iter().flat_map(|pipeline| &pipeline.commands).any(|command| match program(command) {
        ("break", _) => true,
        ("exit" | "return", args) => args.iter().all(|code| code == "0"),
        _ => leaves_loop(&command.body),
    })
}

/// Whether `arg` is a group of short options with one of `flags`.
fn has_flag(arg: &str, flags: &str) -> bool {
    let Some(group) = arg.strip_prefix('-') else { return false };
    group.chars().take_while(char::is_ascii_alphanumeric).any(|flag| flags.contains(flag))
}

/// Whether `script` has the command `q` of sed, as in `5q` or `/a/{p;q}`.
fn quits_sed(script: &str) -> bool {
    script.split([';', '{', '}', '\n']).any(|command| {
        let command = command.trim_end_matches(|c: char| c.is_ascii_digit() || c == ' ');
        let Some(address) = command.strip_suffix(['q', 'Q']) else { return false };
        let address = address.trim();
        address.is_empty() || address.ends_with(|c: char| c.is_ascii_digit() || "/!".contains(c))
    })
}

/// Whether `script`, for awk or Perl, has a statement that stops reading with a success.
fn quits_awk(script: &str) -> bool {
    let before_end = script.split("END").next().unwrap_or_default();
    let code = Vec::from_iter(before_end.split('"').step_by(2)).join(" ");
    code.split([';', '{', '}', '\n']).any(|statement| {
        let words = Vec::from_iter(
            statement.split([' ', '\t', '(', ')', '&', '|']).filter(|it| !it.is_empty()),
        );
        let Some(at) = words.iter().position(|word| matches!(*word, "exit" | "last")) else {
            return false;
        };
        words.get(at + 1).is_none_or(|status| !status.starts_with(|c| matches!(c, '1'..='9')))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the kinds of pipes in each script.
    fn check(is_cut: bool, needs_pipefail: bool, scripts: &[&str]) {
        for script in scripts {
            let found = Pipes::of(&Script::read(script));
            assert_eq!(found, Pipes { is_cut, needs_pipefail }, "{script}");
        }
    }

    #[test]
    fn a_reader_that_stops_early_and_an_endless_writer_cut_a_pipe() {
        check(
            true,
            false,
            &[
                "ls /a | grep -q b || act",
                "ls|grep -Fxq b&&act",
                "if ! dpkg -l 2>&1 |\n  LC_ALL=C /bin/grep --quiet ' a '; then b; fi",
                "a |& sudo -u ann timeout 5 grep -m 1 b",
                "ls -t | sort | head -n 5 | xargs rm",
                "ps | head -20 | awk '{print $1}' | logger",
                "a=$(ls | head -1) && b",
                "a=\"`ls | head -1`\"",
                "echo \"$(ls | grep -q a && echo b)\"",
                "a | sed 5q",
                "a | sed -n '/b/{p;q}'",
                "a | awk '/b/ {print; exit}'",
                "a | awk '{if ($1 == \"b\") exit(0)}'",
                "a | perl -ne 'print; last if /b/'",
                "a | dd bs=1 count=9",
                "a | read b",
                "a | { read b; echo $b; }",
                "a | while read b; do if c; then break; fi; done",
                "f() { a | head; }; f",
                "case $a in b|c) d | head;; (e) f;; esac",
                "for a in 1 2; do (b | head); done",
                "yes | prune",
                "{ yes || true; } | tr y n | prune",
                "tr -dc a-z </dev/urandom | pick",
                "while :; do echo y; done | prune",
                "tail -F log | wait-for ready",
                "cat <<E | head\nit's\nE",
                "a | head; set -o pipefail; dump | gzip",
            ],
        );
    }

    #[test]
    fn a_writer_that_may_fail_needs_pipefail() {
        check(
            false,
            true,
            &[
                "dump | gzip > a.gz",
                "cat a|gzip",
                "dump | grep -v -e --queue | gzip # | head",
                "dump | head -n -1 | gzip",
                "dump | head -c-1",
                "dump | sed s/a/q/ | awk '{a++} END {exit !a}'",
                "dump | awk '/exit/ {n++} {print $1, \"exit code\"}'",
                "dump | awk '{if ($1 == \"\") exit 1; print}' | gzip",
                "head -c 9 /dev/urandom | base64",
                "find . | while read a; do grep -q b $a || exit 1; done",
                "ps | { read a; sort; }",
                "dump | { grep a || true; } | gzip",
                "tar c $(ls -t | head -1) | gzip",
                "{ ls || true; } | grep -q a && dump | gzip",
                "{ ls | sort || true; } | head -1; dump | gzip",
                "a | head || true; dump | gzip",
                "(set +o pipefail; a | head) && dump | gzip",
            ],
        );
    }

    #[test]
    fn a_script_may_have_both_kinds() {
        check(
            true,
            true,
            &["dump | gzip > a && ls | grep -q a", "yes | dump | gzip", "dump | head -c 9G | gzip"],
        );
    }

    #[test]
    fn other_bars_are_no_pipes() {
        check(
            false,
            false,
            &[
                "",
                "head -1 a || yes",
                "ssh a 'b | head' \"c | head\" d\\|head",
                "echo a | mail root",
                "[[ $a =~ ^(b|head)$ ]] && echo $((1 | 2)) ${a//|/head}",
                "case $a in yes|head) b;; esac",
                "cat <<-'E' >| a\n\tb | head\n\tE\nc",
                "diff <(a | head) b",
                "set -euo pipefail\na | head",
            ],
        );
    }
}
