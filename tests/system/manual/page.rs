//! Finds the transcripts of a Markdown page, and compares them with what commands print.

use regex_lite::Regex;
use std::ops::Range;
use std::sync::LazyLock;

/// A line of a transcript that stands for any lines, or for none.
const GAP: &str = "...";

/// What differs from run to run, and what is compared instead.
const VARIES: [(&str, &str); 11] = [
    (r"(\d{4}-\d\d-\d\d[T ])\d\d:\d\d:\d\d(\.\d+)?", "${1}TIME"),
    (r"\b\d\d:\d\d(:\d\d(\.\d+)?)?\b", "TIME"),
    (r"[<+]?\b(\d+(\.\d+)?(ms|s|m|h|d))+\b", "DURATION"),
    (r"\b\d+-([a-z][a-z0-9]*-\d+)\b", "N-$1"),
    (r"[0-9a-f]{16,}\b", "HEX"),
    (r"\bv1,[A-Za-z0-9+/=]{44}", "SIGNATURE"),
    (r"\b\d{10,}\b", "N"),
    (r#""(version|index|id|pid|epoch|[a-z_]+_(ms|bytes|seconds))": ?[\d.]+"#, "\"$1\": N"),
    (r"\b([Vv]ersion|process|[Ee]poch) \d+\b", "$1 N"),
    (r"(?m)^\d+( +\d{4}-)", "N$1"),
    (r"(?i)\b(content-length:) \d+", "$1 N"),
];

/// A block of code that shows output.
pub(super) struct Transcript {
    /// The number of its first line.
    pub(super) line: usize,
    /// The name of a file in `setups`.
    pub(super) setup: String,
    /// Functions of the setup, which are called before the commands.
    pub(super) steps: Vec<String>,
    pub(super) commands: Vec<Example>,
}

/// A command with the output that the page shows.
pub(super) struct Example {
    pub(super) command: String,
    /// Whether the page shows the command too. Otherwise it is a step that only prints.
    pub(super) is_shown: bool,
    pub(super) output: String,
    /// The bytes of the page that `output` takes.
    pub(super) range: Range<usize>,
}

/// The transcripts of `page`, or the line and the cause of the first mistake.
pub(super) fn transcripts(page: &str) -> Result<Vec<Transcript>, String> {
    static BLOCK: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r"(?ms)^(?:<!-- setup: ([\w -]+) -->\n)?( *)```(\w*)\n(.*?)^ *```$";
        Regex::new(pattern).expect("a pattern")
    });
    let mut transcripts = Vec::new();
    for block in BLOCK.captures_iter(page) {
        let body = block.get(4).expect("a block has a body");
        let line = page[..body.start()].lines().count() + 1;
        let is_console = &block[3] == "console";
        let Some(comment) = block.get(1) else {
            if is_console {
                return Err(format!("{line}: a console block needs <!-- setup: NAME --> above it"));
            }
            continue;
        };
        let mut steps: Vec<String> = comment.as_str().split(' ').map(str::to_owned).collect();
        let setup = steps.remove(0);
        let commands = if is_console {
            commands_of(body.as_str(), body.start())
        } else {
            let output = body.as_str().to_owned();
            let example =
                |command| Example { command, is_shown: false, output, range: body.range() };
            Vec::from_iter(steps.pop().map(example))
        };
        if commands.is_empty() || !block[2].is_empty() {
            return Err(format!("{line}: the block is indented, or has no command or step"));
        }
        transcripts.push(Transcript { line, setup, steps, commands });
    }
    if transcripts.len() != page.matches("\n<!-- setup:").count() {
        return Err("1: a setup does not stand directly above a block".to_owned());
    }
    Ok(transcripts)
}

/// Splits the text of a console block, which begins at `offset` in its page.
fn commands_of(text: &str, mut offset: usize) -> Vec<Example> {
    let mut commands: Vec<Example> = Vec::new();
    for line in text.split_inclusive('\n') {
        offset += line.len();
        if let Some(last) = commands.last_mut()
            && is_unfinished(&last.command)
        {
            last.command.push_str(line);
            last.range = offset..offset;
        } else if let Some(command) = line.strip_prefix("$ ") {
            let command = command.to_owned();
            let range = offset..offset;
            commands.push(Example { command, is_shown: true, output: String::new(), range });
        } else if let Some(last) = commands.last_mut() {
            last.output.push_str(line);
            last.range.end = offset;
        } else {
            return Vec::new();
        }
    }
    commands
}

/// Whether a shell would ask for another line.
fn is_unfinished(command: &str) -> bool {
    let has_open_quote = command.matches('\'').count() % 2 == 1;
    command.ends_with("\\\n") || command.ends_with("|\n") || has_open_quote
}

/// Whether `shown` is what was `printed`. The widths of times move columns and line breaks, so
/// only the words count.
pub(super) fn is_shown_by(printed: &str, shown: &str) -> bool {
    let mut parts = vec![String::new()];
    for line in shown.split_inclusive('\n') {
        if line.trim() == GAP {
            parts.push(String::new());
        } else if let Some(part) = parts.last_mut() {
            part.push_str(line);
        }
    }
    let parts: Vec<String> = parts.iter().map(|part| regex_lite::escape(&words(part))).collect();
    let pattern = format!("^{}$", parts.join("(?:[^ ]+ )*"));
    Regex::new(&pattern).expect("a pattern").is_match(&words(printed))
}

/// The words of `text` without what varies, each followed by a space.
fn words(text: &str) -> String {
    static PATTERNS: LazyLock<[Regex; VARIES.len()]> =
        LazyLock::new(|| VARIES.map(|(pattern, _)| Regex::new(pattern).expect("a pattern")));
    let mut text = text.to_owned();
    for (pattern, (_, mask)) in PATTERNS.iter().zip(VARIES) {
        text = pattern.replace_all(&text, mask).into_owned();
    }
    text.split_whitespace().flat_map(|word| [word, " "]).collect()
}

#[test]
fn only_gaps_times_and_ids_may_differ() {
    let printed = "STATE    NAME  FOR\n✕ failing  report  12s\nrun 17-db1-1 at 09:00:03\nend\n";
    for (shown, is_same) in [
        (printed, true),
        ("STATE NAME FOR\n✕ failing report <1s\nrun 5-db1-1 at\n  09:01:00\nend\n", true),
        ("...\n✕ failing report 1m5s\n...\n", true),
        ("STATE NAME FOR\n...\nend\n...\n", true),
        ("STATE NAME FOR\n", false),
        ("...\n✕ late report 12s\n...\n", false),
        ("...\nrun 17-db2-1 at 09:00:03\nend\n", false),
        ("...\nrun 17-db1-2 at 09:00:03\nend\n", false),
        ("...\nend\n...\nSTATE NAME FOR\n...\n", false),
        ("...\nnd\n", false),
        ("", false),
    ] {
        assert_eq!(is_shown_by(printed, shown), is_same, "{shown}");
    }
}

#[test]
fn a_block_that_would_not_be_checked_is_refused() {
    for (page, commands) in [
        ("\n<!-- setup: a b -->\n```console\n$ x \\\n y\nout\n$ z '\n$ w'\n```\n", Some(2)),
        ("\n<!-- setup: a b -->\n```text\nout\n```\n```sh\nx\n```\n", Some(1)),
        ("\n```console\n$ x\n```\n", None),
        ("\n- a\n  ```console\n  $ x\n  ```\n", None),
        ("\n<!-- setup: a -->\n\n```text\nout\n```\n", None),
        ("\n<!-- setup: a -->\n```text\nout\n```\n", None),
        ("\n<!-- setup: a -->\n```console\nn1$ x\n```\n", None),
    ] {
        let found = transcripts(page).ok();
        let count = found.map(|all| all.iter().map(|it| it.commands.len()).sum::<usize>());
        assert_eq!(count, commands, "{page}");
    }
}
