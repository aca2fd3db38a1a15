//! Reads the output of a unit with journalctl(1).
//!
//! It selects by unit and time. The ID of the invocation would miss the lines that journald reads
//! after the unit has ended. `--follow` would not tell when the last line has been printed, and
//! `--cursor-file` cannot be combined with `--since` in systemd 256 and later.

use std::fmt;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_sys::file;

/// Print each message of this boot in full and without metadata, and then the cursor.
const OPTIONS: [&str; 6] =
    ["--quiet", "--no-pager", "--all", "--output=cat", "--boot=0", "--show-cursor"];
/// How long journalctl may be silent.
const SILENCE_MAX: Duration = Duration::from_mins(1);
/// The beginning of the line that `--show-cursor` adds after the last message.
const CURSOR_PREFIX: &[u8] = b"-- cursor: ";
/// Most bytes of that line. It has less than 200.
const CURSOR_LINE_MAX_BYTES: usize = 1_024;
/// How much of an error message of journalctl is shown, in bytes.
const ERROR_MAX_BYTES: u64 = 512;

/// Takes the text of messages, in pieces that may end anywhere.
pub(super) type Sink<'a> = &'a mut dyn FnMut(&[u8]);

/// Reads the messages of a journal from a certain time on, each once.
#[derive(Debug)]
pub(super) struct JournaldReader {
    /// Usually empty.
    namespace: String,
    since: Wall,
    /// The position of the last message that was read.
    cursor: Option<String>,
}

impl JournaldReader {
    pub(super) fn new(namespace: &str, since: Wall) -> Self {
        Self { namespace: namespace.into(), since, cursor: None }
    }

    /// Passes the new messages that `matches` select to `sink`. No call may follow one with
    /// `until`.
    pub(super) fn read(
        &mut self,
        matches: &[String],
        until: Option<Wall>,
        sink: Sink<'_>,
    ) -> Result<(), Failure> {
        // The launcher has crashed, and the next supervisor prints everything.
        if file::is_closed(io::stdout().as_fd()) {
            return Ok(());
        }
        let mut tail = Vec::new();
        let result = run(&mut self.command(matches, until), sink, &mut tail);
        let (messages, cursor) = split_cursor(&tail);
        sink(messages);
        if let Some(cursor) = cursor {
            self.cursor = Some(String::from_utf8_lossy(cursor).into_owned());
        }
        match result {
            // If nothing matches, `--show-cursor` of systemd 252 exits with 1 and prints nothing.
            Err(Failure::Silent(status)) if status.code() == Some(1) && tail.is_empty() => Ok(()),
            result => result,
        }
    }

    fn command(&self, matches: &[String], until: Option<Wall>) -> Command {
        let mut command = journalctl(&self.namespace);
        command.args(OPTIONS);
        match &self.cursor {
            Some(cursor) => command.arg(format!("--after-cursor={cursor}")),
            None => command.arg(format!("--since={}", timestamp(self.since))),
        };
        if let Some(Wall(ms)) = until {
            command.arg(format!("--until={}", timestamp(Wall(ms + 1))));
        }
        command.args(matches);
        command
    }
}

/// Why a call of journalctl has failed.
#[derive(Debug)]
pub(super) enum Failure {
    Io(io::Error),
    /// It has failed with this message.
    Message(String),
    /// It has failed without a message.
    Silent(ExitStatus),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Message(message) => message.fmt(f),
            Self::Silent(status) => status.fmt(f),
        }
    }
}

/// Waits until the journal of `namespace` has all that was written so far.
pub(super) fn sync(namespace: &str) -> Result<(), Failure> {
    run(journalctl(namespace).arg("--sync"), &mut write_output, &mut Vec::new())
}

/// Writes to the output of the run.
pub(super) fn write_output(bytes: &[u8]) {
    let mut output = io::stdout();
    // The launcher may be gone.
    if output.write_all(bytes).is_ok() {
        let _ = output.flush();
    }
}

fn journalctl(namespace: &str) -> Command {
    let mut command = Command::new("journalctl");
    if !namespace.is_empty() {
        command.arg(format!("--namespace={namespace}"));
    }
    command
}

fn timestamp(Wall(ms): Wall) -> String {
    format!("@{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Passes what `command` prints to `sink`, except for the last bytes, which may have the cursor and
/// stay in `tail`. The program inherits the blocked SIGTERM.
fn run(command: &mut Command, sink: Sink<'_>, tail: &mut Vec<u8>) -> Result<(), Failure> {
    let (errors, error_writer) = file::pipe()?;
    let mut child = command.stdout(Stdio::piped()).stderr(error_writer).spawn()?;
    if let Err(why) = forward(&mut child, sink, tail) {
        child.kill()?;
        child.wait()?;
        return Err(why.into());
    }
    let status = child.wait()?;
    if status.success() {
        return Ok(());
    }
    let mut message = Vec::new();
    // This ends with `WouldBlock`, because `command` still has the other end.
    let _ = errors.take(ERROR_MAX_BYTES).read_to_end(&mut message);
    let message = String::from_utf8_lossy(&message).trim().replace('\n', " ");
    Err(if message.is_empty() { Failure::Silent(status) } else { Failure::Message(message) })
}

fn forward(child: &mut Child, sink: Sink<'_>, tail: &mut Vec<u8>) -> io::Result<()> {
    let mut pipe = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut buffer = [0; 16 * 1_024];
    loop {
        if !file::wait_readable(pipe.as_fd(), SILENCE_MAX)? {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let count = pipe.read(&mut buffer)?;
        if count == 0 {
            return Ok(());
        }
        tail.extend(&buffer[..count]);
        let surplus = tail.len().saturating_sub(CURSOR_LINE_MAX_BYTES);
        sink(&tail[..surplus]);
        tail.drain(..surplus);
    }
}

/// The messages in the `tail` of the output, and the cursor if the last line has one.
fn split_cursor(tail: &[u8]) -> (&[u8], Option<&[u8]>) {
    let text = tail.strip_suffix(b"\n").unwrap_or(tail);
    let last_line_start = match text.iter().rposition(|&byte| byte == b'\n') {
        Some(newline) => newline + 1,
        None => 0,
    };
    match text[last_line_start..].strip_prefix(CURSOR_PREFIX) {
        Some(cursor) => (&tail[..last_line_start], Some(cursor)),
        None => (tail, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_line_is_the_cursor() {
        for (end, messages, cursor) in [
            ("", "", None),
            ("a\n", "a\n", None),
            ("-- cursor: s=1\n", "", Some("s=1")),
            ("a\n\n-- cursor: s=1\n", "a\n\n", Some("s=1")),
            ("-- cursor: s=0\n-- cursor: s=1\n", "-- cursor: s=0\n", Some("s=1")),
            ("a -- cursor: s=1\n", "a -- cursor: s=1\n", None),
        ] {
            let wanted = (messages.as_bytes(), cursor.map(str::as_bytes));
            assert_eq!(split_cursor(end.as_bytes()), wanted, "{end:?}");
        }
    }
}
