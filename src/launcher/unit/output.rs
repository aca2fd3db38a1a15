//! Prints the output of the run of a unit: the messages of the unit while it runs, then those of
//! systemd unless it has succeeded, and then a line that says how it has ended.

use std::path::{Path, PathBuf};

use bellwether_base::exec::order::ExitStatus;
use bellwether_base::time::Wall;

use super::record::{Attempt, Outcome, UnitEnd};
use super::{journal, streams};

/// The output of one run.
pub(super) struct Output {
    unit: String,
    /// The directory of the run.
    dir: PathBuf,
    /// `None` until the first output is printed.
    reader: Option<journal::Reader>,
    /// Why the journal may lack the last output.
    sync_error: Option<journal::Failure>,
}

impl Output {
    pub(super) fn new(unit: &str, dir: &Path) -> Self {
        Self { unit: unit.into(), dir: dir.into(), reader: None, sync_error: None }
    }

    /// Begins to note the streams of the unit, so that their messages are printed, too.
    pub(super) fn watch_streams(&self, attempt: &Attempt) {
        if let Err(why) = streams::watch(&self.unit, &attempt.namespace, &self.dir) {
            print(&format!("bellwether: output may be missing: {why}\n"));
        }
    }

    /// Waits until the journal has all that the unit has written.
    pub(super) fn sync(&mut self, attempt: &Attempt) {
        self.sync_error = journal::sync(&attempt.namespace).err();
    }

    /// Prints the new messages of a unit that still runs.
    pub(super) fn print_new(&mut self, attempt: &Attempt) {
        // A call that fails leaves its part to the last one.
        let _ = self.print_messages(attempt, None);
    }

    /// Prints the rest of the output of a run that has ended after `attempt`.
    pub(super) fn finish(&mut self, attempt: &Attempt, outcome: &Outcome) {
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
            let matches = ["_PID=1".into(), format!("UNIT={}", self.unit)];
            let _ = journal::Reader::new("", attempt.since).print(&matches, until);
        }
        print(&outcome.message);
    }

    fn print_messages(
        &mut self,
        attempt: &Attempt,
        until: Option<Wall>,
    ) -> Result<(), journal::Failure> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            None => {
                print(&attempt.warnings);
                self.reader.insert(journal::Reader::new(&attempt.namespace, attempt.since))
            }
        };
        let mut matches = vec![format!("_SYSTEMD_UNIT={}", self.unit)];
        for id in streams::noted(&self.dir) {
            // For journalctl, a plus means "or".
            matches.push("+".into());
            matches.push(format!("_STREAM_ID={id}"));
        }
        reader.print(&matches, until)
    }
}

/// Adds `text` to the output of the run.
pub(super) fn print(text: &str) {
    journal::write_output(text.as_bytes());
}
