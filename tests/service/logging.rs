//! What the daemons write to standard error.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::process::Command;

/// Each daemon fails to start, because its data directory would be inside a regular file.
#[test]
fn lines_have_a_priority_only_if_standard_error_is_the_journal() {
    for (args, is_journal, start) in [
        ("launcher", true, "<3>level=error "),
        ("launcher", false, "time="),
        ("agent --config /dev/null", true, "<3>level=error "),
        ("agent --config /dev/null --log-format json", true, r#"<3>{"level":"error","#),
        ("agent --config /dev/null", false, "time="),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let log = File::create(&path).unwrap();
        let stream = fs::metadata(if is_journal { &path } else { dir.path() }).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_bellwether"));
        command.args(args.split(' ')).arg("--data-dir").arg(path.join("data")).stderr(log);
        command.env_clear().env("JOURNAL_STREAM", format!("{}:{}", stream.dev(), stream.ino()));
        assert!(!command.status().unwrap().success());
        let text = fs::read_to_string(&path).unwrap();
        let line = text.lines().find(|line| line.contains("cannot start"));
        assert!(line.is_some_and(|line| line.starts_with(start)), "{args}: {text}");
    }
}
