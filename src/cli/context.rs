//! What the commands that send requests to an agent work with.

use std::cell::{Cell, OnceCell, RefCell};
use std::io::{self, BufRead, IsTerminal, Read, Write};

use bellwether_base::english::counted;
use bellwether_base::text::{abridged, percent_encoded};
use bellwether_base::time::Wall;
use bellwether_cron::{Zone, Zones};

use super::client::ApiClient;
use super::client::failure::Failure;
use super::command::CommandLine;
use super::terminal::{Content, Stream};
use bellwether_agent::{FileZones, system_zone};
use bellwether_config::World;

/// Most names in a message or a question.
const NAMED_MAX: usize = 10;
/// Most bytes that are read of the reply to a question: a line of a terminal.
const REPLY_MAX_BYTES: u64 = 4_096;

/// The line of a command, its client, and where it prints.
pub(super) struct CliContext<'a> {
    pub(super) client: ApiClient<'a>,
    pub(super) line: &'a CommandLine,
    pub(super) world: &'a World,
    pub(super) out: RefCell<Stream<'a>>,
    /// Whether the last line on standard output has no newline yet.
    pub(super) is_mid_line: Cell<bool>,
    pub(super) now: Wall,
    /// The time zones that this host knows, once they are needed.
    pub(super) zones: OnceCell<FileZones>,
    /// The time zone of this host, once it is needed.
    pub(super) zone: OnceCell<Zone>,
    /// Whether a person reads the output.
    pub(super) is_terminal: bool,
    /// Whether the terminal shows colours.
    pub(super) has_colours: bool,
}

impl CliContext<'_> {
    /// The time zones that this host knows. Each file is read once.
    pub(super) fn zones(&self) -> &FileZones {
        self.zones.get_or_init(FileZones::system)
    }

    /// The zone in which times of day are read and shown.
    pub(super) fn zone(&self) -> &Zone {
        self.zone.get_or_init(|| {
            let zones = self.zones();
            system_zone(zones).ok().and_then(|name| zones.zone(&name)).unwrap_or_else(|| {
                log::warn!("the time zone of this host is not known; times are in UTC");
                Zone::utc()
            })
        })
    }

    /// `target` with the given options that the table marks as query parameters.
    pub(super) fn with_options(&self, target: &str) -> String {
        let mut target = target.to_owned();
        for (option, value) in &self.line.options {
            let Some(parameter) = option.parameter else { continue };
            target.extend([if target.contains('?') { "&" } else { "?" }, parameter]);
            if option.value.is_some() {
                target.extend(["=", &percent_encoded(value)]);
            }
        }
        target
    }

    /// Prints text at once. A reader that has gone ends the program quietly.
    pub(super) fn print(&self, text: &[u8]) -> Result<(), Failure> {
        self.print_as(Content::Text, text)
    }

    /// Like [`CliContext::print`], for any kind of content.
    pub(super) fn print_as(&self, content: Content, text: &[u8]) -> Result<(), Failure> {
        if let Some(last) = text.last() {
            self.is_mid_line.set(*last != b'\n');
        }
        let mut out = self.out.borrow_mut();
        out.write_as(content, text).and_then(|()| out.flush()).map_err(Failure::write)
    }

    /// Prints a line about a change: `done`, or in a dry run "would" and `planned`. A reader that
    /// has gone does not end the command, which would exit with 0 after a part of its changes.
    pub(super) fn report(&self, done: &str, planned: &str) -> Result<(), Failure> {
        let line =
            if self.line.is_dry_run() { format!("would {planned}\n") } else { format!("{done}\n") };
        self.print(line.as_bytes()).or_else(Failure::unless_closed_pipe)?;
        // Programs count one line of standard output for each change.
        for consequence in self.client.consequences.take() {
            log::info!("{}", consequence.text);
        }
        Ok(())
    }

    /// Makes the next message begin a line where both streams meet. Standard output gets no byte
    /// that a job has not printed.
    pub(super) fn end_line(&self) {
        if self.is_mid_line.replace(false) {
            let _ = Stream::stderr().write_all(b"\n");
        }
    }

    /// Whether a wide change needs confirmation, which only a person at a terminal can give.
    pub(super) fn must_confirm(&self) -> bool {
        is_interactive() && !self.line.has("yes") && !self.line.is_dry_run()
    }

    /// Asks whether `what` may be deleted.
    ///
    /// # Errors
    /// Unless the reply is yes.
    pub(super) fn confirm_deletion(&self, what: &str) -> Result<(), Failure> {
        confirm(&format!("delete {what}")).map_err(Failure::refused)
    }
}

/// Whether a person at a terminal can answer a question.
pub(super) fn is_interactive() -> bool {
    io::stdin().is_terminal() && Stream::stderr().is_terminal()
}

/// Asks whether to do `action`.
///
/// # Errors
/// Unless the reply is yes.
pub(super) fn confirm(action: &str) -> Result<(), &'static str> {
    let reply = ask(&format!("{action}? [y/N]"));
    reply.filter(|yes| *yes).map(drop).ok_or("not confirmed; nothing was changed")
}

/// Asks a question, and returns whether the reply is yes; `None` if it is neither yes nor no.
pub(super) fn ask(question: &str) -> Option<bool> {
    let mut reply = String::new();
    let read = write!(Stream::stderr(), "bellwether: {question} ")
        .and_then(|()| io::stdin().lock().take(REPLY_MAX_BYTES).read_line(&mut reply));
    if !reply.ends_with('\n') {
        let _ = Stream::stderr().write_all(b"\n");
    }
    read.ok().and(match &*reply.trim().to_lowercase() {
        "y" | "yes" => Some(true),
        "n" | "no" => Some(false),
        _ => None,
    })
}

/// The number of jobs and the first of their names, as in `2 jobs (a, b)`.
pub(super) fn named_jobs(names: &[String]) -> String {
    format!("{} ({})", counted(names.len(), "job"), abridged(names, NAMED_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_names_a_limited_number_of_jobs() {
        let names: Vec<String> = (0..NAMED_MAX + 2).map(|number| number.to_string()).collect();
        assert_eq!(named_jobs(&names[..1]), "1 job (0)");
        assert_eq!(named_jobs(&names), "12 jobs (0, 1, 2, 3, 4, 5, 6, 7, 8, 9 and 2 more)");
    }
}
