//! Limits the entries for refused requests, which anyone can cause.
//!
//! Within a window, the first request of each kind gets an entry at once. Repetitions are counted,
//! and get one entry when the window ends. Every refused request is part of exactly one `count`.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::time::{Mono, Now, Wall};

use super::LogName;
use super::entry::{LogEntry, REFUSE};

/// The length of a window.
pub(super) const WINDOW: Duration = Duration::from_mins(1);
/// Most callers that are told apart in one window.
pub(super) const CALLERS_MAX: usize = 100;
/// Most kinds of requests of one caller that are told apart in one window.
pub(super) const REQUESTS_MAX: usize = 10;

/// Refused requests that share an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// When the entry was made.
    pub wall: Wall,
    /// The caller, as the journal would name it; empty for various callers.
    pub actor: String,
    /// What was refused; empty for various requests.
    pub request: RefusedRequest,
    /// The number of requests.
    pub count: u64,
}

/// A kind of refused request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct RefusedRequest {
    /// The method and the path. The query is left out, because it may contain a secret.
    pub line: String,
    /// The status of the response.
    pub status: u16,
    /// The job that the request was about; empty if there is none, or it is not known.
    pub job: String,
    /// Why it was refused, for people.
    pub reason: String,
}

/// The refused requests of the current window.
#[derive(Debug, Default)]
pub struct Refusals {
    ends: Option<Mono>,
    /// How many requests have no entry yet, by caller and kind.
    counted: BTreeMap<String, BTreeMap<RefusedRequest, u64>>,
}

impl Refusals {
    /// Notes a refused request, and returns its entry if it gets one at once.
    pub fn add(&mut self, actor: &str, request: RefusedRequest, now: Now) -> Option<Refusal> {
        self.ends.get_or_insert(now.mono + WINDOW);
        let is_known = self.counted.len() < CALLERS_MAX || self.counted.contains_key(actor);
        let caller = if is_known { actor } else { "" };
        let requests = self.counted.entry(caller.into()).or_default();
        if let Some(count) = requests.get_mut(&request) {
            *count += 1;
            return None;
        }
        if !is_known || requests.len() >= REQUESTS_MAX {
            *requests.entry(RefusedRequest::default()).or_default() += 1;
            return None;
        }
        requests.insert(request.clone(), 0);
        Some(Refusal { wall: now.wall, actor: actor.to_owned(), request, count: 1 })
    }

    /// When [`Refusals::end_window`] is due; `None` if nothing was refused.
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.ends
    }

    /// Ends the window, and returns the entries for the requests that were only counted.
    pub fn end_window(&mut self, wall: Wall) -> Vec<Refusal> {
        let mut all = Vec::new();
        for (actor, requests) in std::mem::take(self).counted {
            for (request, count) in requests.into_iter().filter(|(_, count)| *count > 0) {
                all.push(Refusal { wall, actor: actor.clone(), request, count });
            }
        }
        all
    }
}

impl Refusal {
    pub(super) fn into_entry(self, node: String) -> LogEntry {
        let RefusedRequest { line, status, job, reason } = self.request;
        LogEntry {
            action: REFUSE.into(),
            node: node.into(),
            name: job.into(),
            request: line.into(),
            status,
            reason: reason.into(),
            count: self.count,
            ..LogEntry::by(&self.actor, LogName::Refusals, 0, self.wall)
        }
    }
}
