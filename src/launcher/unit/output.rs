//! Prints the output of the run of a unit: the messages of the unit while it runs, then those of
//! systemd unless it has succeeded, and then a line that says how it has ended.
//!
//! The last line of an output is shown as the cause of a failure. The messages of the unit are
//! printed while it runs, so they cannot come last. Therefore, its last line is repeated.

use std::path::{Path, PathBuf};

use bellwether_base::exec::order::ExitStatus;
use bellwether_base::time::Wall;

use super::record::{Outcome, UnitAttempt, UnitEnd};
use super::{journal, streams};

/// Selects the messages of systemd such as "Main process exited, code=exited, status=203/EXEC":
/// `SD_MESSAGE_UNIT_PROCESS_EXIT` of sd-messages.h.
const PROCESS_EXIT_MATCH: &str = "MESSAGE_ID=98e322203f7a4ed290d09fe03c09fe15";
/// Leaves out syslog, to which sudo and runuser report the end of their session after the error.
const CAUSE_MATCHES: [&str; 2] = ["_TRANSPORT=stdout", "_TRANSPORT=journal"];
/// How much of the last line is repeated, in bytes.
const LAST_LINE_MAX_BYTES: usize = 400;

/// The output of one run.
pub(super) struct UnitOutput {
    unit: String,
    /// The directory of the run.
    dir: PathBuf,
    /// `None` until the first output is printed.
    reader: Option<journal::JournaldReader>,
    /// Why the journal may lack the last output.
    sync_error: Option<journal::Failure>,
}

impl UnitOutput {
    pub(super) fn new(unit: &str, dir: &Path) -> Self {
        Self { unit: unit.into(), dir: dir.into(), reader: None, sync_error: None }
    }

    /// Begins to note the streams of the unit, so that their messages are printed, too.
    pub(super) fn watch_streams(&self, attempt: &UnitAttempt) {
        if let Err(why) = streams::watch(&self.unit, &attempt.namespace, &self.dir) {
            print(&format!("bellwether: output may be missing: {why}\n"));
        }
    }

    /// Waits until the journal has all that the unit has written.
    pub(super) fn sync(&mut self, attempt: &UnitAttempt) {
        self.sync_error = journal::sync(&attempt.namespace).err();
    }

    /// Prints the new messages of a unit that still runs.
    pub(super) fn print_new(&mut self, attempt: &UnitAttempt) {
        // A call that fails leaves its part to the last one.
        let _ = self.print_messages(attempt, None);
    }

    /// Prints the rest of the output of a run that has ended after `attempt`.
    pub(super) fn finish(&mut self, attempt: &UnitAttempt, outcome: &Outcome) {
        let until = Some(outcome.at.wall);
        let read_error = self.print_messages(attempt, until).err();
        let journal_error = read_error.or(self.sync_error.take());
        if let Some(why) = &journal_error {
            print(&format!("bellwether: output may be missing: journalctl: {why}\n"));
        }
        if streams::noted(&self.dir).len() > streams::MAX {
            print("bellwether: output may be missing: the unit has too many commands\n");
        }
        if !matches!(outcome.end, UnitEnd::Succeeded | UnitEnd::Exited(ExitStatus::Code(0))) {
            self.read_systemd(attempt, until, None, &mut journal::write_output);
        }
        let mut cause = None;
        // After an error of journalctl, the last line that was read may not be the last one.
        if is_failure(outcome.end) && journal_error.is_none() {
            cause = self.cause(attempt, until);
        }
        match cause {
            Some(line) => {
                print(&format!("{}; last message:\n{line}\n", outcome.message.trim_end()));
            }
            None => print(&outcome.message),
        }
    }

    /// The last line of the unit, or else what systemd has said about the exit of its last process.
    fn cause(&self, attempt: &UnitAttempt, until: Option<Wall>) -> Option<String> {
        let mut last_line = LastLine::default();
        let mut reader = journal::JournaldReader::new(&attempt.namespace, attempt.since);
        reader
            .read(&self.matches(&CAUSE_MATCHES), until, &mut |bytes| last_line.add(bytes))
            .ok()?;
        if let Some(line) = last_line.get() {
            return Some(line);
        }
        let mut last_exit = LastLine::default();
        self.read_systemd(attempt, until, Some(PROCESS_EXIT_MATCH), &mut |bytes| {
            last_exit.add(bytes);
        });
        last_exit.get()
    }

    /// Reads the messages of systemd about the unit, or only those that `filter` matches.
    fn read_systemd(
        &self,
        attempt: &UnitAttempt,
        until: Option<Wall>,
        filter: Option<&str>,
        sink: journal::Sink<'_>,
    ) {
        let mut matches = vec!["_PID=1".into(), format!("UNIT={}", self.unit)];
        if let Some(filter) = filter {
            matches.push(filter.into());
        }
        let _ = journal::JournaldReader::new("", attempt.since).read(&matches, until, sink);
    }

    fn print_messages(
        &mut self,
        attempt: &UnitAttempt,
        until: Option<Wall>,
    ) -> Result<(), journal::Failure> {
        let matches = self.matches(&[]);
        let reader = match &mut self.reader {
            Some(reader) => reader,
            None => {
                print(&attempt.warnings);
                self.reader.insert(journal::JournaldReader::new(&attempt.namespace, attempt.since))
            }
        };
        reader.read(&matches, until, &mut journal::write_output)
    }

    /// Selects the messages of the unit that `filters` match, and all in its streams.
    fn matches(&self, filters: &[&str]) -> Vec<String> {
        let mut matches = vec![format!("_SYSTEMD_UNIT={}", self.unit)];
        matches.extend(filters.iter().map(|&filter| filter.to_owned()));
        for id in streams::noted(&self.dir) {
            // For journalctl, a plus means "or".
            matches.push("+".into());
            matches.push(format!("_STREAM_ID={id}"));
        }
        matches
    }
}

fn is_failure(end: UnitEnd) -> bool {
    match end {
        UnitEnd::Exited(status) => status != ExitStatus::Code(0),
        UnitEnd::Failed(..) => true,
        UnitEnd::Succeeded | UnitEnd::Skipped(_) | UnitEnd::Shutdown | UnitEnd::Unknown => false,
    }
}

/// Keeps the beginning of the last line that is not blank, of a text that arrives in pieces.
#[derive(Default)]
struct LastLine {
    complete: Vec<u8>,
    /// The line that has not ended yet.
    partial: Vec<u8>,
}

impl LastLine {
    fn add(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte == b'\n' || byte == b'\r' {
                self.end_line();
            } else if self.partial.len() < LAST_LINE_MAX_BYTES {
                self.partial.push(byte);
            }
        }
    }

    fn end_line(&mut self) {
        if !self.partial.trim_ascii().is_empty() {
            self.complete.clone_from(&self.partial);
        }
        self.partial.clear();
    }

    fn get(&self) -> Option<String> {
        if self.complete.is_empty() {
            return None;
        }
        Some(String::from_utf8_lossy(&self.complete).into_owned())
    }
}

/// Adds `text` to the output of the run.
pub(super) fn print(text: &str) {
    journal::write_output(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;
    use std::{env, fs};

    use bellwether_base::exec::order::AbnormalEnd;
    use bellwether_base::time::Now;

    use super::*;

    /// Prints the file of its directory that has the selected messages.
    const JOURNALCTL: &str = r#"#!/bin/sh
PATH=/usr/bin:/bin
case $* in
*MESSAGE_ID=98e322203f7a4ed290d09fe03c09fe15*) file=exit ;;
*_PID=1*) file=systemd ;;
*_TRANSPORT=stdout*) file=printed ;;
*--until*) file=late ;;
*) file=early ;;
esac
cd "${0%/*}" || exit
if grep -qx broken $file; then echo 'No journal files' >&2; exit 1; fi
[ -s $file ] || exit 1
cat $file
echo '-- cursor: 1'
"#;
    /// Makes the test print the output of a run with this end, instead of checking it.
    const END_VARIABLE: &str = "BELLWETHER_TEST_UNIT_END";
    /// Separates that output from the lines of the test harness.
    const SEPARATOR: &str = "\0";

    fn print_run(end: &str) {
        let end = match end {
            "failed" => UnitEnd::Exited(ExitStatus::Code(1)),
            "out of memory" => UnitEnd::Failed(ExitStatus::Signal(9), AbnormalEnd::OutOfMemory),
            "skipped" => UnitEnd::Skipped(AbnormalEnd::ConditionFalse),
            "unknown" => UnitEnd::Unknown,
            _ => UnitEnd::Succeeded,
        };
        let message = if end == UnitEnd::Succeeded { "" } else { "ours\n" };
        let outcome = Outcome { end, message: message.into(), cpu_ms: 0, at: Now::default() };
        let mut output = UnitOutput::new("a.service", Path::new("/nonexistent"));
        print(SEPARATOR);
        output.print_new(&UnitAttempt::default());
        output.finish(&UnitAttempt::default(), &outcome);
        print(SEPARATOR);
    }

    /// The output of a run whose unit writes `early` before the first read of the journal, and
    /// `late` after it. `exit` is the message of systemd about its process. This needs a process
    /// with its own `PATH` and standard output.
    fn output_of(end: &str, early: &str, late: &str, exit: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("journalctl");
        fs::write(&program, JOURNALCTL).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let systemd = format!("{exit}pid 1\n");
        let printed = format!("{early}{late}").replace("syslog\n", "");
        for (file, text) in [
            ("printed", &*printed),
            ("early", early),
            ("late", late),
            ("exit", exit),
            ("systemd", &systemd),
        ] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let child = Command::new(env::current_exe().unwrap())
            .arg("the_output_of_a_failed_unit_ends_with_its_cause")
            .env("PATH", dir.path())
            .env(END_VARIABLE, end)
            .output()
            .unwrap();
        let printed = String::from_utf8(child.stdout).unwrap();
        printed.split(SEPARATOR).nth(1).unwrap().to_owned()
    }

    #[test]
    fn a_last_line_may_arrive_in_pieces_and_is_limited() {
        let long = "x".repeat(LAST_LINE_MAX_BYTES + 1);
        for (pieces, wanted) in [
            (["a\nno sp", "ace\n"], Some("no space")),
            (["1%\r2%\r", "\n"], Some("2%")),
            ([&long, "\n"], Some(&long[..LAST_LINE_MAX_BYTES])),
            (["\n", " \t\n"], None),
        ] {
            let mut last_line = LastLine::default();
            for piece in pieces {
                last_line.add(piece.as_bytes());
            }
            assert_eq!(last_line.get().as_deref(), wanted, "{pieces:?}");
        }
    }

    #[test]
    fn the_output_of_a_failed_unit_ends_with_its_cause() {
        if let Ok(end) = env::var(END_VARIABLE) {
            return print_run(&end);
        }
        let missing = "a\nbellwether: output may be missing: journalctl: No journal files\n";
        for (end, early, late, exit, wanted) in [
            (
                "failed",
                "a\n",
                "b\nfull\n",
                "1\n",
                "a\nb\nfull\n1\npid 1\nours; last message:\nfull\n",
            ),
            ("failed", "full\n", "", "", "full\npid 1\nours; last message:\nfull\n"),
            ("failed", "full\n", " \n\n", "", "full\n \n\npid 1\nours; last message:\nfull\n"),
            (
                "failed",
                "full\n",
                "syslog\n",
                "",
                "full\nsyslog\npid 1\nours; last message:\nfull\n",
            ),
            ("out of memory", "", "a\n", "", "a\npid 1\nours; last message:\na\n"),
            ("failed", "", "", "203/EXEC\n", "203/EXEC\npid 1\nours; last message:\n203/EXEC\n"),
            ("failed", "", "", "", "pid 1\nours\n"),
            ("failed", "a\n", "broken\n", "", &format!("{missing}pid 1\nours\n")),
            ("skipped", "a\n", "", "1\n", "a\n1\npid 1\nours\n"),
            ("unknown", "a\n", "", "", "a\npid 1\nours\n"),
            ("succeeded", "a\n", "b\n", "", "a\nb\n"),
        ] {
            assert_eq!(output_of(end, early, late, exit), wanted, "{end} {early:?} {late:?}");
        }
    }
}
