//! Searches one log. The cost of a search is limited, and its result says where to continue.
//!
//! Every number in the range of a search is covered by an entry or by a gap. No filter hides a gap.

use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::text::percent_encoded;
use bellwether_base::time::Wall;
use bellwether_consensus::journal::storage::{Storage, Stored};
use bellwether_json::object::ToJson;

use super::LogName;
use super::actor::{Actor, ActorFields};
use super::entry::{DAMAGED, EXPIRED, LogEntry};
use super::files::{Log, lines, parse};
use crate::store::AuditAction;

/// A page ends with the line that reaches this size, in bytes.
pub const PAGE_BYTES: usize = 512 * 1024;
/// A search ends with the segment that reaches this number of bytes read.
const SEARCHED_BYTES: usize = 2 * 1024 * 1024;

/// The changes whose subject is a job. A node, or the note of a pause, may have the same name.
const JOB_ACTIONS: [AuditAction; 12] = [
    AuditAction::Create,
    AuditAction::Change,
    AuditAction::Enable,
    AuditAction::Disable,
    AuditAction::Delete,
    AuditAction::Rollback,
    AuditAction::ClearHistory,
    AuditAction::ClearVersions,
    AuditAction::Forget,
    AuditAction::Silence,
    AuditAction::Unsilence,
    AuditAction::Acknowledge,
];

/// A search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditQuery {
    /// The log.
    pub log: LogName,
    /// Where to begin, and in which direction.
    pub bound: Bound,
    /// Most lines to return; at least 1.
    pub count: usize,
    /// Which entries to return.
    pub filter: AuditFilter,
}

/// Where a search begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bound {
    /// With the oldest entry that is kept.
    Oldest,
    /// After this number, oldest first. Entries that are no longer kept are a gap.
    After(u64),
    /// Before this number, newest first.
    Before(u64),
}

/// The conditions that an entry must meet.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditFilter {
    /// The name of the user or token, the ID of the user, or the address.
    pub who: Option<String>,
    /// The job or the node. A refused request of version 0.2.0 has its job only in the path.
    pub name: Option<String>,
    /// The action.
    pub action: Option<&'static str>,
    /// The earliest time.
    pub since: Option<Wall>,
    /// The latest time.
    pub until: Option<Wall>,
    /// Whether the caller has a scope. It gets only entries about jobs, and of these only the
    /// time, the action and the note.
    pub is_scoped: bool,
}

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditPage {
    /// The lines as they are stored, each with its newline.
    pub lines: Vec<u8>,
    /// The bound with which the search continues; `None` if it is complete.
    pub next: Option<u64>,
    /// The number of the newest entry in the files.
    pub last: u64,
    /// How many newer entries exist that are not in the files yet.
    pub pending: u64,
    /// How long this node keeps entries, unless the log is full.
    pub age: Duration,
}

/// An entry or a gap.
struct LogItem {
    numbers: RangeInclusive<u64>,
    /// `None` if the filter excludes it.
    line: Option<Vec<u8>>,
}

impl AuditFilter {
    fn admits(&self, entry: &LogEntry) -> bool {
        self.who.as_ref().is_none_or(|who| is_by(entry, who))
            && self.name.as_ref().is_none_or(|name| is_about(entry, name))
            && self.action.is_none_or(|action| entry.action == action)
            && self.since.is_none_or(|since| entry.time >= Some(since))
            && self.until.is_none_or(|until| entry.time <= Some(until))
            && (!self.is_scoped || JOB_ACTIONS.iter().any(|action| entry.action == action.name()))
    }

    /// What the caller gets of `entry`, which is stored as `line`.
    fn shown(&self, entry: &LogEntry, line: &[u8]) -> Vec<u8> {
        if !self.is_scoped {
            return line.to_vec();
        }
        // Among the changes, only a gap has a count and a reason.
        let LogEntry { number, log, time, action, note, count, reason, .. } = entry.clone();
        LogEntry { number, log, time, action, note, count, reason, ..LogEntry::default() }.to_json()
    }
}

/// Whether the actor of `entry` is `who`: a name, an address, `1000`, or the text of an actor.
fn is_by(entry: &LogEntry, who: &str) -> bool {
    let ActorFields { who, uid, .. } = Actor::parse(who);
    let uid = uid.or(who.parse().ok());
    let is_uid = uid.is_some() && (entry.uid == uid || entry.login_uid == uid);
    let is_login = entry.login_uid.is_some() && entry.login == who;
    entry.user == who || entry.from == who || is_uid || is_login
}

/// Whether `entry` is about the job or the node `name`.
fn is_about(entry: &LogEntry, name: &str) -> bool {
    if first_segment(entry.name.raw()) == name {
        return true;
    }
    let Some((_, path)) = entry.request.raw().split_once(" /v1/jobs/") else { return false };
    let job = first_segment(path);
    job == name || job == percent_encoded(name)
}

fn first_segment(path: &str) -> &str {
    path.split('/').next().unwrap_or_default()
}

impl Log {
    pub(super) fn search(
        &self,
        storage: &dyn Storage,
        query: &AuditQuery,
        age: Duration,
    ) -> Stored<AuditPage> {
        let last = self.tip.number;
        let pending = self.expected.saturating_sub(self.tip.number);
        let oldest = self.segments.front().map_or(last + 1, |segment| segment.first);
        let (mut wanted, is_forward) = match query.bound {
            Bound::Oldest => (oldest..=last, true),
            Bound::After(after) => (after.saturating_add(1)..=last, true),
            Bound::Before(before) => (oldest..=last.min(before.saturating_sub(1)), false),
        };
        let mut found = Vec::new();
        let mut count = 0;
        let mut searched = 0;
        let is_full = |found: &[u8], count| count >= query.count || found.len() >= PAGE_BYTES;
        while !wanted.is_empty() && !is_full(&found, count) && searched < SEARCHED_BYTES {
            let mut items = if *wanted.start() < oldest {
                vec![self.gap(*wanted.start()..=oldest - 1, EXPIRED)]
            } else {
                let at = if is_forward { *wanted.start() } else { *wanted.end() };
                let (bytes, items) = self.items(storage, at, &wanted, &query.filter)?;
                searched += bytes;
                items
            };
            if !is_forward {
                items.reverse();
            }
            for LogItem { numbers, line } in items {
                wanted = if is_forward {
                    numbers.end() + 1..=*wanted.end()
                } else {
                    *wanted.start()..=numbers.start() - 1
                };
                if let Some(line) = line {
                    count += 1;
                    found.extend(line);
                    found.push(b'\n');
                }
                if is_full(&found, count) {
                    break;
                }
            }
        }
        let next = if is_forward { wanted.start() - 1 } else { wanted.end() + 1 };
        Ok(AuditPage {
            lines: found,
            next: (!wanted.is_empty()).then_some(next),
            last,
            pending,
            age,
        })
    }

    /// The size of the segment that should have the entry `at`, and its `wanted` items.
    fn items(
        &self,
        storage: &dyn Storage,
        at: u64,
        wanted: &RangeInclusive<u64>,
        filter: &AuditFilter,
    ) -> Stored<(usize, Vec<LogItem>)> {
        let following = self.segments.partition_point(|segment| segment.first <= at);
        let first = self.segments[following - 1].first;
        let last = self.segments.get(following).map_or(self.tip.number, |next| next.first - 1);
        let mut next = first.max(*wanted.start());
        let end = last.min(*wanted.end());
        let bytes = self.content(storage, first)?;
        let mut items = Vec::new();
        for line in lines(&bytes) {
            let is_due = number_of(line).is_some_and(|number| (next..=last).contains(&number));
            if !is_due {
                continue;
            }
            let Some(entry) = parse(line) else { continue };
            if entry.first() > end {
                break;
            }
            if entry.first() > next {
                items.push(self.gap(next..=entry.first() - 1, DAMAGED));
            }
            let is_wanted = entry.is_gap() || filter.admits(&entry);
            let line = if is_wanted { Some(filter.shown(&entry, line)) } else { None };
            items.push(LogItem { numbers: entry.first()..=entry.number, line });
            next = next.max(entry.number + 1);
        }
        if next <= end {
            items.push(self.gap(next..=end, DAMAGED));
        }
        Ok((bytes.len(), items))
    }

    fn gap(&self, numbers: RangeInclusive<u64>, reason: &'static str) -> LogItem {
        let entry = LogEntry::gap(self.name, *numbers.start(), *numbers.end(), reason);
        LogItem { numbers, line: Some(entry.to_json()) }
    }
}

/// The number of a line, which is cheaper to read than the whole entry.
fn number_of(line: &[u8]) -> Option<u64> {
    let digits = line.strip_prefix(b"{\"number\":")?.split(|byte| *byte == b',').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
