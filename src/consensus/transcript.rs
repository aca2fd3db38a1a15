//! Transcripts: what happens in a simulated world, line by line, for people to read. The tests
//! compare them with the files in `tests/testdata/transcripts`.
#![allow(clippy::unwrap_used, reason = "only tests use it")]

use std::path::Path;

/// The lines so far; `None` if no transcript is wanted.
pub type Transcript = Option<Vec<String>>;

/// Adds what happens at this time, in nanoseconds.
pub fn add(transcript: &mut Transcript, at: u64, line: &str) {
    let ms = at / 1_000_000;
    if let Some(lines) = transcript {
        let line = line.replace("0000000", "n");
        lines.push(format!("{:>4}.{:03} {line}", ms / 1_000, ms % 1_000));
    }
}

/// Adds a comment.
pub fn remark(transcript: &mut Transcript, remark: &str) {
    if let Some(lines) = transcript {
        let gap = if lines.is_empty() { "" } else { "\n" };
        lines.push(format!("{gap}# {remark}"));
    }
}

/// Whether a transcript is the same as its file. With `TRANSCRIPTS_REWRITE=1`, writes the file
/// instead; read the changes before you commit them.
pub(crate) fn matches_file(name: &str, transcript: Transcript) -> bool {
    let text = transcript.unwrap_or_default().join("\n") + "\n";
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/testdata/transcripts");
    let path = dir.join(format!("{name}.txt"));
    if std::env::var_os("TRANSCRIPTS_REWRITE").is_some() {
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(&path, &text).unwrap();
        return true;
    }
    std::fs::read_to_string(&path).unwrap_or_default() == text
}

/// Fails if a transcript differs from its file.
#[track_caller]
pub fn check(name: &str, transcript: Transcript) {
    let hint = "run the test with TRANSCRIPTS_REWRITE=1, and read what has changed";
    assert!(matches_file(name, transcript), "{name}: {hint}");
}
