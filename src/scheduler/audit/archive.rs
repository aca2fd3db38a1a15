//! The logs of one node. The node sends tasks, and a thread of the agent carries them out.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bellwether_base::codec::{fields, variants};
use bellwether_base::ident::{NodeId, RequestId};
use bellwether_base::time::Wall;
use bellwether_consensus::journal::storage::{Storage, Stored};

use super::entry::{AuditedChange, EXPIRED, LOST, LogEntry};
use super::files::{Log, Retention, UnchainedEntry, lines, parse};
use super::node::{NodeEvent, NodeEvents};
use super::read::{AuditFilter, AuditPage, AuditQuery, Bound};
use super::{LogName, Refusal};
use crate::store::AuditCounts;

/// The audit log of one node.
#[derive(Debug)]
pub struct Archive {
    logs: [Log; LogName::ALL.len()],
    events: NodeEvents,
    retention: Retention,
    node: String,
}

/// What a node wants from its archive.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AuditTask {
    /// Add the entry of a change, unless it is there already.
    Append(Box<AuditedChange>),
    /// Add an entry for refused requests.
    Refuse(Refusal),
    /// Add the entries for what has happened on this node at this time.
    Note(Wall, NodeEvent),
    /// The state has come from a snapshot, and these entries exist.
    Expect(AuditCounts),
    /// Respond with [`ArchiveEvent::Page`].
    Search(RequestId, Box<AuditQuery>),
    /// Respond with [`ArchiveEvent::Excerpt`].
    Share(ExcerptRequest),
    /// Add the missing entries after this number from what other servers have said.
    Fill(LogName, u64, Excerpt),
}

/// Another server that asks for the entries of a log after a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ExcerptRequest {
    /// The server.
    pub node: NodeId,
    /// The log.
    pub log: LogName,
    /// The last entry that it has.
    pub after: u64,
}

/// What a server has after the last entry of another one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Excerpt {
    /// The next lines, without a gap.
    Lines(Vec<u8>),
    /// Nothing up to some number.
    Gap(Gap),
}

/// Entries that a server does not have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gap {
    /// The last of them.
    pub last: u64,
    /// Whether the server has removed them because of their age or the size of the log.
    pub is_expired: bool,
}

fields!(Gap { last, is_expired });
variants!(Excerpt "excerpt" { Lines = 0 (lines), Gap = 1 (gap) });

/// What an archive reports to its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ArchiveEvent {
    /// The result of a search, or why the files cannot be read.
    Page(RequestId, Result<AuditPage, String>),
    /// What to send to another server; `None` if this one cannot tell yet.
    Excerpt(ExcerptRequest, Option<Excerpt>),
    /// The status has changed.
    Status(Box<ArchiveStatus>),
}

/// What keeps an archive from being complete.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ArchiveStatus {
    /// The entries that must come from other servers before more can be written.
    pub missing: Vec<(LogName, RangeInclusive<u64>)>,
    /// The logs that have lost entries before their age, because of their size.
    pub overflowed: BTreeSet<LogName>,
    /// Why the files cannot be written.
    pub error: Option<String>,
}

impl Archive {
    /// An archive whose files are not read yet. `node` is the name of its node.
    pub fn new(node: String, retention: Retention) -> Self {
        Self { logs: LogName::ALL.map(Log::new), events: NodeEvents::default(), retention, node }
    }

    /// Keeps each line that becomes durable from now on, until [`Archive::take_written`].
    pub fn keep_written(&mut self) {
        for log in &mut self.logs {
            log.written = Some(Vec::new());
        }
    }

    /// The lines that have become durable since the last call, without their newlines. Those that
    /// were copied from another server are left out.
    pub fn take_written(&mut self) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        for written in self.logs.iter_mut().filter_map(|log| log.written.as_mut()) {
            all.append(written);
        }
        all
    }

    /// The numbers of the newest entries in the files.
    ///
    /// # Errors
    /// Those of `storage`.
    pub fn counts(storage: &mut dyn Storage) -> Stored<AuditCounts> {
        let mut last = |name| {
            let mut log = Log::new(name);
            log.load(storage).map(|()| log.tip.number)
        };
        Ok(AuditCounts { changes: last(LogName::Changes)?, runs: last(LogName::Runs)? })
    }

    /// Carries out a task. New entries stay in memory until [`Archive::flush`]. `storage` is an
    /// error if the directory cannot be opened.
    pub fn handle(
        &mut self,
        task: AuditTask,
        storage: Stored<&dyn Storage>,
    ) -> Option<ArchiveEvent> {
        match task {
            AuditTask::Append(change) => {
                let log = self.log_mut(change.log());
                let number = change.number;
                if log.announce(number) {
                    log.add(number, UnchainedEntry::of(&change.into_entry()));
                }
            }
            AuditTask::Refuse(refusal) => {
                let entry = refusal.into_entry(self.node.clone());
                self.log_mut(LogName::Refusals).add_next(entry);
            }
            AuditTask::Note(wall, event) => {
                let [.., log] = &mut self.logs;
                self.events.push(wall, event, log);
            }
            AuditTask::Expect(AuditCounts { changes, runs }) => {
                self.log_mut(LogName::Changes).announce(changes);
                self.log_mut(LogName::Runs).announce(runs);
            }
            AuditTask::Search(id, query) => {
                let page = storage.and_then(|storage| {
                    self.log(query.log).search(storage, &query, self.retention.age)
                });
                return Some(ArchiveEvent::Page(id, page.map_err(|error| error.to_string())));
            }
            AuditTask::Share(reader) => {
                let excerpt = storage.ok().and_then(|storage| self.excerpt(storage, reader));
                return Some(ArchiveEvent::Excerpt(reader, excerpt));
            }
            AuditTask::Fill(log, after, excerpt) => fill(self.log_mut(log), after, &excerpt),
        }
        None
    }

    /// Makes all entries durable that continue their chains.
    ///
    /// # Errors
    /// The first error of `storage`. The entries stay in memory, and the call may be repeated.
    pub fn flush(&mut self, storage: &mut dyn Storage) -> Stored<()> {
        let results = self.logs.each_mut().map(|log| log.flush(storage, self.retention));
        let [.., of_node] = &results;
        let of_events = if of_node.is_ok() { self.write_events(storage) } else { Ok(()) };
        for result in results {
            result?;
        }
        of_events
    }

    /// Removes the oldest segment of each log if its entries are old enough at `now`.
    ///
    /// # Errors
    /// Those of `storage`.
    pub fn expire(&mut self, storage: &mut dyn Storage, now: Wall) -> Stored<()> {
        for log in &mut self.logs {
            log.expire(storage, self.retention.age, now)?;
        }
        Ok(())
    }

    /// Whether [`Archive::flush`] has something to do.
    pub fn can_write(&self) -> bool {
        self.logs.iter().any(Log::can_write)
    }

    /// Bytes of the entries that are only in memory.
    pub fn waiting_bytes(&self) -> usize {
        self.logs.iter().map(Log::waiting_bytes).sum()
    }

    /// Whether the entries of all changes so far are durable, so that the journal may drop them.
    pub fn is_complete(&self) -> bool {
        let mut logs = self.logs.iter().filter(|log| log.name.is_shared());
        logs.all(|log| log.tip.number >= log.expected)
    }

    /// Whether the log `name` has entries that are only in memory, or were dropped.
    pub fn has_unwritten(&self, name: LogName) -> bool {
        let log = self.log(name);
        log.has_dropped
            || log.expected > log.tip.number
            || (name == LogName::Node && self.events.are_waiting())
    }

    /// Lets the log `name`, which is not shared, continue with a gap: an earlier agent has ended
    /// with unwritten entries.
    pub fn note_loss(&mut self, name: LogName) {
        self.log_mut(name).has_dropped = true;
    }

    /// The status after a flush that has ended with `error`.
    pub fn status(&self, error: Option<String>) -> ArchiveStatus {
        let logs = self.logs.iter();
        ArchiveStatus {
            missing: logs.clone().filter_map(|log| Some((log.name, log.missing()?))).collect(),
            overflowed: logs.filter(|log| log.has_overflowed).map(|log| log.name).collect(),
            error,
        }
    }

    fn write_events(&mut self, storage: &mut dyn Storage) -> Stored<()> {
        let [.., log] = &mut self.logs;
        self.events.add_to(log, storage, &self.node)?;
        log.flush(storage, self.retention)?;
        self.events.save(storage)
    }

    fn excerpt(
        &self,
        storage: &dyn Storage,
        ExcerptRequest { log, after, .. }: ExcerptRequest,
    ) -> Option<Excerpt> {
        let bound = Bound::After(after);
        let filter = AuditFilter::default();
        let query = AuditQuery { log, bound, count: usize::MAX, filter };
        let page = self.log(log).search(storage, &query, self.retention.age).ok()?;
        let mut shared = Vec::new();
        for line in lines(&page.lines) {
            let entry = parse(line)?;
            if entry.is_gap() && shared.is_empty() {
                let is_expired = entry.reason == EXPIRED;
                return Some(Excerpt::Gap(Gap { last: entry.number, is_expired }));
            } else if entry.is_gap() {
                break;
            }
            shared.extend(line.iter().chain(b"\n"));
        }
        if !shared.is_empty() {
            return Some(Excerpt::Lines(shared));
        }
        let last = *self.log(log).missing()?.end();
        if last <= after {
            return None;
        }
        Some(Excerpt::Gap(Gap { last, is_expired: false }))
    }

    fn log(&self, name: LogName) -> &Log {
        &self.logs[usize::from(name.kind())]
    }

    fn log_mut(&mut self, name: LogName) -> &mut Log {
        &mut self.logs[usize::from(name.kind())]
    }
}

/// Adds what `excerpt` says about the entries after `after`, if `log` still misses them.
fn fill(log: &mut Log, after: u64, excerpt: &Excerpt) {
    let Some(missing) = log.missing() else { return };
    if missing.start() - 1 != after {
        return;
    }
    match excerpt {
        Excerpt::Lines(bytes) => {
            for (number, line) in missing.zip(lines(bytes)) {
                let Some(entry) = parse(line) else { return };
                if entry.first() != number || entry.number != number || entry.log != log.name.name()
                {
                    return;
                }
                let Some(body) = UnchainedEntry::copied(&entry, line) else { return };
                log.add(number, body);
            }
        }
        Excerpt::Gap(gap) => {
            let first = after + 1;
            let last = gap.last.clamp(after + 1, *missing.end());
            // An empty log needs no entry for what has expired: it begins after that.
            if gap.is_expired && log.segments.is_empty() {
                log.tip.number = last;
                return;
            }
            let reason = if gap.is_expired { EXPIRED } else { LOST };
            let entry = LogEntry::gap(log.name, first, last, reason);
            log.add(first, UnchainedEntry::of(&LogEntry { time: log.tip.time, ..entry }));
        }
    }
}
