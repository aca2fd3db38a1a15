//! Checks hash chains. It needs only the lines, so it does not trust the server that sent them.
//!
//! Whoever can write the files can also compute a new chain. Only a head that was kept elsewhere
//! proves that the entries up to it are unchanged.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use bellwether_base::ident::Digest;
use bellwether_base::time::Wall;

use super::chain::{self, ORIGIN};
use super::entry::EXPIRED;
use super::files::parse;
use super::{LogName, Position};

/// Most findings that are kept.
pub(super) const FINDINGS_MAX: usize = 100;

/// Checks the lines of all logs. Those of each log must come in order.
#[derive(Debug, Default)]
pub struct Verifier {
    /// The entries of the head that have not been seen yet.
    head: BTreeMap<LogName, Position>,
    chains: BTreeMap<LogName, Chain>,
    findings: Vec<Finding>,
}

/// What was seen of one log.
#[derive(Clone, Copy, Debug)]
struct Chain {
    first: u64,
    begun: Option<Wall>,
    /// It has no hash after lines that could not be read.
    last: Position,
}

/// Something that is wrong with a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finding {
    /// A line is not an entry.
    Unreadable,
    /// This entry does not name the hash of the line before it.
    Broken(LogName, u64),
    /// These entries are not there, and the chain does not say so.
    Missing(LogName, RangeInclusive<u64>),
    /// The chain says that these entries were lost, and the head is from before that.
    Lost(LogName, RangeInclusive<u64>),
    /// This entry follows one that has the same or a higher number.
    Repeated(LogName, u64),
    /// This entry has another hash than the head.
    Rewritten(LogName, u64),
    /// The log ends before this entry of the head.
    Truncated(LogName, u64),
    /// The log does not have this entry of the head, but later ones.
    HeadGone(LogName, u64),
}

impl Verifier {
    /// A verifier that also checks the positions in `head`.
    pub fn new(head: BTreeMap<LogName, Position>) -> Self {
        Self { head, ..Self::default() }
    }

    /// Checks the next line, without its newline.
    pub fn line(&mut self, line: &[u8]) {
        let entry =
            parse(line).and_then(|entry| Some((LogName::from_name(entry.log.raw())?, entry)));
        let Some((log, entry)) = entry else { return self.find(Finding::Unreadable) };
        let first = entry.first();
        let number = entry.number;
        let before = self.chains.get(&log).map(|chain| chain.last);
        let previous = chain::unlink(line).map(|(_, previous)| previous);
        match before {
            // An export that has begun late says so. The log of the server looks no different.
            None if previous.is_none() && entry.is_gap() && entry.reason == EXPIRED => return,
            Some(before) if first <= before.number => {
                return self.find(Finding::Repeated(log, first));
            }
            Some(before) if first - 1 > before.number => {
                self.find(Finding::Missing(log, before.number + 1..=first - 1));
            }
            _ if entry.is_gap() && previous.is_none() => {}
            Some(Position { hash: None, .. }) if previous.is_some() => {}
            Some(before) if before.hash == previous && previous.is_some() => {}
            None if previous.is_some_and(|previous| first > 1 || previous == ORIGIN) => {
                previous.inspect(|previous| self.compare(log, first - 1, previous));
            }
            Some(_) | None => self.find(Finding::Broken(log, first)),
        }
        if entry.is_gap() && previous.is_none() {
            self.find(Finding::Missing(log, first..=number));
        } else if entry.is_gap() && self.head.get(&log).is_none_or(|head| head.number < number) {
            self.find(Finding::Lost(log, first..=number));
        }
        let last = Position::of(&entry, line);
        last.hash.inspect(|hash| self.compare(log, number, hash));
        self.chains.entry(log).or_insert(Chain { first, begun: entry.time, last }).last = last;
    }

    /// The entries of `log` that were seen, and the time of the first one.
    pub fn seen(&self, log: LogName) -> Option<(RangeInclusive<u64>, Option<Wall>)> {
        self.chains.get(&log).map(|chain| (chain.first..=chain.last.number, chain.begun))
    }

    /// Returns the first [`FINDINGS_MAX`] findings, and the new head. There is none if a chain is
    /// not intact: a later check against it would hide that.
    pub fn finish(mut self) -> (Vec<Finding>, Option<BTreeMap<LogName, Position>>) {
        for (log, Position { number, .. }) in std::mem::take(&mut self.head) {
            let is_passed = self.chains.get(&log).is_some_and(|chain| chain.last.number >= number);
            let finding = if is_passed { Finding::HeadGone } else { Finding::Truncated };
            self.findings.push(finding(log, number));
        }
        let is_intact = self.findings.len() < FINDINGS_MAX
            && self.findings.iter().all(|finding| matches!(finding, Finding::Lost(..)));
        let head = self.chains.iter().map(|(log, chain)| (*log, chain.last)).collect();
        (self.findings, is_intact.then_some(head))
    }

    /// Compares the entry `number` with the head, if that names it.
    fn compare(&mut self, log: LogName, number: u64, hash: &Digest) {
        if self.head.get(&log).is_some_and(|head| head.number == number)
            && self.head.remove(&log).is_some_and(|head| head.hash != Some(*hash))
        {
            self.findings.push(Finding::Rewritten(log, number));
        }
    }

    fn find(&mut self, finding: Finding) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = |numbers: &RangeInclusive<u64>| match (numbers.start(), numbers.end()) {
            (first, last) if first == last => format!("entry {first} is"),
            (first, last) => format!("entries {first} to {last} are"),
        };
        let (log, what) = match self {
            Self::Unreadable => return f.write_str("a line is not an entry of the audit log"),
            Self::Broken(log, at) => (log, format!("entry {at} or the one before it was changed")),
            Self::Missing(log, all) => (log, format!("{} missing or damaged", entries(all))),
            Self::Lost(log, all) => (log, format!("{} recorded as a gap", entries(all))),
            Self::Repeated(log, at) => (log, format!("entry {at} is repeated or out of order")),
            Self::Rewritten(log, at) => {
                (log, format!("the entries up to {at} differ from those of the head"))
            }
            Self::Truncated(log, at) => {
                (log, format!("the log ends before entry {at} of the head"))
            }
            Self::HeadGone(log, at) => {
                (log, format!("entry {at} of the head has expired or was removed"))
            }
        };
        write!(f, "{}: {what}", log.name())
    }
}
