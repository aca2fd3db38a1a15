//! Finds the streams that connect the standard output and error of a unit to journald.
//!
//! journald attributes a line to the unit of the process that writes it. pam_systemd moves a
//! process into a session, as behind `su -`, and then only the `_STREAM_ID` of a line leads back to
//! the unit. No public interface tells that ID, but journald has a file for each open stream. If a
//! later version changes these files, the output lacks only the lines of such processes.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

/// The beginning of the name of an empty file in the directory of a run. The rest is an ID.
const PREFIX: &str = "stream.";
/// Most streams of a run. systemd opens one for each command of the unit. One more is noted, which
/// shows that there were too many.
pub(super) const MAX: usize = 1_024;
/// How often the directory is checked; opening a session takes longer. With inotify(7), a hundred
/// runs would use up the instances that all services of root share.
const INTERVAL: Duration = Duration::from_millis(10);

/// Notes the streams of `unit` in the directory `run` for as long as this process lives.
///
/// A stream may be open for less time than a call of journalctl takes, so this needs a thread.
pub(super) fn watch(unit: &str, namespace: &str, run: &Path) -> io::Result<()> {
    let journal =
        if namespace.is_empty() { "journal".into() } else { format!("journal.{namespace}") };
    let mut search = StreamSearch {
        streams: Path::new("/run/systemd").join(journal).join("streams"),
        unit: unit.into(),
        run: run.into(),
        known: BTreeSet::new(),
    };
    thread::Builder::new().spawn(move || search.repeat())?;
    Ok(())
}

/// The IDs that the supervisors of the directory `run` have noted.
pub(super) fn noted(run: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(run) else { return Vec::new() };
    let mut ids = Vec::new();
    for entry in entries.flatten() {
        if let Some(id) = entry.file_name().to_string_lossy().strip_prefix(PREFIX) {
            ids.push(id.to_owned());
        }
    }
    ids
}

struct StreamSearch {
    /// The directory in which journald has a file for each open stream.
    streams: PathBuf,
    unit: String,
    /// The directory of the run.
    run: PathBuf,
    /// The files that the last search has found.
    known: BTreeSet<OsString>,
}

impl StreamSearch {
    fn repeat(&mut self) {
        let mut last_modified = None;
        let mut had_changed = false;
        loop {
            let modified = fs::metadata(&self.streams).and_then(|it| it.modified()).ok();
            let has_changed = modified != last_modified;
            // Two changes within a tick of the kernel's clock have the same time, so each change is
            // followed by two searches.
            if has_changed || had_changed {
                self.note_new_streams();
            }
            last_modified = modified;
            had_changed = has_changed;
            thread::sleep(INTERVAL);
        }
    }

    fn note_new_streams(&mut self) {
        let before = std::mem::take(&mut self.known);
        let Ok(entries) = fs::read_dir(&self.streams) else { return };
        for entry in entries.flatten() {
            self.known.insert(entry.file_name());
            if before.contains(&entry.file_name()) {
                continue;
            }
            let state = fs::read_to_string(entry.path()).unwrap_or_default();
            if let Some(id) = id_of(&state, &self.unit)
                && noted(&self.run).len() <= MAX
            {
                // The directory is gone if the run has ended under another supervisor.
                let _ = File::create(self.run.join(format!("{PREFIX}{id}")));
            }
        }
    }
}

/// The ID in the `state` of a stream, if that belongs to `unit`. journald accepts the name of a
/// unit only from root.
fn id_of<'a>(state: &'a str, unit: &str) -> Option<&'a str> {
    let value = |key: &str| state.lines().find_map(|line| line.strip_prefix(key));
    let id = value("STREAM_ID=")?;
    let is_id = id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    // The file has the escapes of C. In the name of a unit, only a backslash needs one.
    let is_own = value("UNIT=")? == unit.replace('\\', "\\\\");
    if is_id && is_own { Some(id) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stream_beyond_the_limit_is_noted() {
        let streams = tempfile::tempdir().unwrap();
        let run = tempfile::tempdir().unwrap();
        for number in 0..MAX + 3 {
            let state = format!("STREAM_ID={number:032x}\nUNIT=a.service\n");
            fs::write(streams.path().join(number.to_string()), state).unwrap();
        }
        let mut search = StreamSearch {
            streams: streams.path().into(),
            unit: "a.service".into(),
            run: run.path().into(),
            known: BTreeSet::new(),
        };
        search.note_new_streams();
        assert_eq!(noted(run.path()).len(), MAX + 1);
    }

    #[test]
    fn only_a_stream_of_the_unit_with_a_valid_id_is_found() {
        let id = "0123456789abcdef0123456789abcdef";
        for (unit, id, last_line, is_found) in [
            ("a.service", id, "UNIT=a.service", true),
            (r"a@b\x2dc.service", id, r"UNIT=a@b\\x2dc.service", true),
            ("a.service", id, "UNIT=aa.service", false),
            ("a.service", id, r"IDENTIFIER=\nUNIT=a.service", false),
            ("a.service", "../../../../../../../../../etc/a", "UNIT=a.service", false),
            ("a.service", "", "UNIT=a.service", false),
        ] {
            let state = format!("# A comment\nPRIORITY=30\nSTREAM_ID={id}\n{last_line}\n");
            assert_eq!(id_of(&state, unit), is_found.then_some(id), "{state}");
        }
    }
}
