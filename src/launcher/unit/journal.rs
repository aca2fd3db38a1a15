//! Has journalctl(1) print the output of a unit to the standard output of this process.
//!
//! It selects by unit and time. The ID of the invocation would miss the lines that journald reads
//! after the unit has ended. `--follow` would not tell when the last line has been printed.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_sys::file;
use bellwether_sys::process::{Pid, PidFd};

use super::record::Attempt;

/// How long one call may take.
const CALL_WAIT: Duration = Duration::from_secs(60);

/// Waits until the journal has all that was written so far.
pub(super) fn sync(attempt: &Attempt) -> io::Result<()> {
    run(journalctl(attempt).arg("--sync"))
}

/// Prints the messages with these `fields` since `attempt`, or those after the last call with the
/// same file `cursor`.
pub(super) fn print(
    attempt: &Attempt,
    fields: &[String],
    cursor: Option<&Path>,
    until: Option<Wall>,
) -> io::Result<()> {
    // The launcher has crashed, and the next supervisor prints everything.
    if file::is_closed(io::stdout().as_fd()) {
        return Ok(());
    }
    let mut command = journalctl(attempt);
    command.args(["--quiet", "--no-pager", "--all", "--output=cat", "--boot=0"]).args(fields);
    let time = |Wall(ms)| format!("@{}.{:03}", ms / 1_000, ms % 1_000);
    if let Some(cursor) = cursor {
        command.arg("--cursor-file").arg(cursor);
    }
    if !cursor.is_some_and(Path::exists) {
        command.arg("--since").arg(time(attempt.since));
    }
    if let Some(Wall(ms)) = until {
        command.arg("--until").arg(time(Wall(ms + 1)));
    }
    run(&mut command)
}

fn journalctl(attempt: &Attempt) -> Command {
    let mut command = Command::new("journalctl");
    if !attempt.namespace.is_empty() {
        command.arg(format!("--namespace={}", attempt.namespace));
    }
    command
}

/// The program inherits the blocked SIGTERM, and reports its own errors in the output.
fn run(command: &mut Command) -> io::Result<()> {
    let mut child = command.spawn()?;
    let held = Pid::new(child.id()).map(PidFd::open).transpose()?.flatten();
    if held.is_some_and(|held| !file::wait_readable(held.as_fd(), CALL_WAIT).unwrap_or(false)) {
        child.kill()?;
        return Err(io::ErrorKind::TimedOut.into());
    }
    child.wait().map(drop)
}
