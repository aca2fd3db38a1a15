//! Feeds the audit log of this node, and fills its holes from the other servers.
//!
//! A server that takes a snapshot from the leader skips records, and so lacks their entries. It
//! asks the other servers in turn. It records a gap only if none of them has the entries.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_api::{self as api, Caller, ErrorCode};
use bellwether_base::ident::{NodeId, RequestId};
use bellwether_base::text::shortened;
use bellwether_base::time::Mono;
use bellwether_core::audit::{
    ArchiveStatus, AuditNews, AuditQuery, AuditTask, Excerpt, Gap, LogName, Reader, Refusals,
};
use bellwether_core::store::{AUDIT_LOG_SCHEMA, AuditCounts};
use bellwether_http::Request;

use super::effect::{Effect, Level, PeerMessage};
use super::leader::Leader;
use super::{Core, Leaving};

/// How long a server waits for entries before it asks the next server.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// How long a server waits for one that does not respond, if the others lack the entries.
const GIVE_UP_AFTER: Duration = Duration::from_secs(600);
/// How long entries may be missing before that is a problem of the node.
const PROBLEM_AFTER: Duration = Duration::from_secs(10);
/// Most searches that wait for the archive.
const SEARCHES_MAX: usize = 16;
/// Most requests that are remembered until their responses. It is far above the number of
/// connections.
const REQUESTS_MAX: usize = 100_000;
/// Maximum length of the path in the entry of a refused request, in bytes.
const PATH_MAX_BYTES: usize = 200;
/// The statuses of responses that refuse the caller, whatever the request is about.
const REFUSING: [u16; 4] = [401, 403, 421, 429];

/// What a node knows about its audit log.
#[derive(Debug, Default)]
pub(super) struct Auditor {
    /// The caller, the method and the path of each request of a client that has no response yet.
    requests: BTreeMap<RequestId, (String, String)>,
    refusals: Refusals,
    searches: usize,
    holes: BTreeMap<LogName, Hole>,
    overflowed: BTreeSet<LogName>,
    error: Option<String>,
}

/// Entries that this node lacks.
#[derive(Debug)]
struct Hole {
    numbers: RangeInclusive<u64>,
    since: Mono,
    ask_at: Mono,
    /// The server that was asked last.
    asked: Option<NodeId>,
    /// The servers that lack the first of the entries, too.
    lacking: BTreeMap<NodeId, Gap>,
}

impl Auditor {
    /// When [`Core::tend_audit`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.holes.values().map(|hole| hole.ask_at).chain(self.refusals.poll_timeout()).min()
    }

    /// Remembers a request of a client, in case it is refused.
    pub(super) fn watch(&mut self, id: RequestId, peer: &Caller, request: &Request) {
        if self.requests.len() >= REQUESTS_MAX {
            self.requests.pop_first();
        }
        self.requests.insert(id, (peer.who.clone(), request_line(request)));
    }
}

impl Hole {
    fn new(numbers: RangeInclusive<u64>, now: Mono) -> Self {
        Self { numbers, since: now, ask_at: now, asked: None, lacking: BTreeMap::new() }
    }

    fn after(&self) -> u64 {
        self.numbers.start() - 1
    }

    /// The server to ask next; `None` if it is time to record a gap. A node that cannot reach its
    /// leader keeps asking: it may be the one that is cut off.
    fn next(&self, others: &BTreeSet<NodeId>, has_leader: bool, now: Mono) -> Option<NodeId> {
        if has_leader && now.since(self.since) >= GIVE_UP_AFTER {
            return None;
        }
        let open = others.iter().copied().filter(|node| !self.lacking.contains_key(node));
        open.clone().find(|node| Some(*node) > self.asked).or_else(|| open.min())
    }

    /// The entries from the first missing one on that no server has offered.
    fn gap(&self) -> Gap {
        let shortest = self.lacking.values().min_by_key(|gap| gap.last).copied();
        shortest.unwrap_or(Gap { last: *self.numbers.end(), is_expired: false })
    }
}

impl Core {
    /// Passes the entries of the record that is being applied to the archive.
    pub(super) fn audit_changes(&mut self) {
        let tasks = self.state.take_audit_events().into_iter();
        let tasks = tasks.map(|event| AuditTask::Append(Box::new(event.into())));
        self.effects.extend(tasks.map(Effect::Audit));
    }

    /// Tells the archive which entries a state from a snapshot has counted.
    pub(super) fn expect_audit(&mut self) {
        let counts = self.state.audit_counts();
        if counts != AuditCounts::default() {
            self.effects.push_back(Effect::Audit(AuditTask::Expect(counts)));
        }
    }

    /// Forgets a request. `status` is that of its response, if it gets one.
    pub(super) fn audit_response(&mut self, id: RequestId, status: Option<u16>) {
        let watched = self.auditor.requests.remove(&id);
        let status = status.filter(|status| REFUSING.contains(status));
        let Some(((actor, request), status)) = watched.zip(status) else { return };
        self.add_refusal(&actor, &request, status);
    }

    /// Logs a request that has not reached the API.
    pub(super) fn audit_refusal(&mut self, peer: &Caller, request: &Request, status: u16) {
        self.add_refusal(&peer.who, &request_line(request), status);
    }

    fn add_refusal(&mut self, actor: &str, request: &str, status: u16) {
        let entry = self.auditor.refusals.add(actor, request, status, self.now);
        self.effects.extend(entry.map(AuditTask::Refuse).map(Effect::Audit));
    }

    /// Writes the entries for the refused requests that were only counted so far.
    fn audit_refusals(&mut self) {
        let entries = self.auditor.refusals.end_window(self.now.wall).into_iter();
        self.effects.extend(entries.map(AuditTask::Refuse).map(Effect::Audit));
    }

    /// Lets the archive search for a client.
    pub(super) fn search_audit(&mut self, id: RequestId, query: Box<AuditQuery>) {
        if self.auditor.searches >= SEARCHES_MAX {
            let message = "too many searches of the audit log are waiting; try again";
            return self.reply(id, api::unavailable(ErrorCode::Overloaded, message));
        }
        self.auditor.searches += 1;
        self.effects.push_back(Effect::Audit(AuditTask::Search(id, query)));
    }

    /// Handles a report of the archive.
    pub(super) fn audit_news(&mut self, news: AuditNews) {
        match news {
            AuditNews::Page(id, page) => {
                self.auditor.searches = self.auditor.searches.saturating_sub(1);
                self.reply(id, api::audit_page(page));
            }
            AuditNews::Excerpt(Reader { node, log, after }, Some(excerpt)) => {
                self.send(node, PeerMessage::AuditExcerpt(log, after, excerpt));
            }
            AuditNews::Excerpt(_, None) => {}
            AuditNews::Status(status) => self.audit_status(*status),
        }
    }

    /// Lets the archive read the entries after `after` for the server `from`.
    pub(super) fn excerpt_wanted(&mut self, from: NodeId, (log, after): (LogName, u64)) {
        self.effects.push_back(Effect::Audit(AuditTask::Share(Reader { node: from, log, after })));
    }

    /// Handles the response of the server `from` about the entries after `after`.
    pub(super) fn excerpt_received(&mut self, from: NodeId, at: (LogName, u64), excerpt: Excerpt) {
        let (log, after) = at;
        let hole = self.auditor.holes.get_mut(&log);
        let Some(hole) = hole.filter(|hole| hole.after() == after) else { return };
        if let Excerpt::Gap(gap) = excerpt {
            hole.lacking.insert(from, gap);
            hole.ask_at = self.now.mono;
        } else {
            self.effects.push_back(Effect::Audit(AuditTask::Fill(log, after, excerpt)));
        }
    }

    /// Does what is due.
    pub(super) fn tend_audit(&mut self, leader: Option<&Leader>) {
        let now = self.now.mono;
        let stops = self.leaving != Leaving::No;
        if self.auditor.refusals.poll_timeout().is_some_and(|at| at <= now || stops) {
            self.audit_refusals();
        }
        let due = self.auditor.holes.iter().filter(|(_, hole)| hole.ask_at <= now);
        for log in due.map(|(log, _)| *log).collect::<Vec<_>>() {
            self.fill_hole(log, self.known_leader(leader).map(|(node, _)| node));
            self.report_audit_problems();
        }
    }

    fn fill_hole(&mut self, log: LogName, leader: Option<NodeId>) {
        let me = self.identity.node;
        let now = self.now.mono;
        let servers = self.state.servers();
        let has_log = |node: &NodeId| {
            let is_new = self.state.member(*node).is_some_and(|it| it.schema >= AUDIT_LOG_SCHEMA);
            log != LogName::Refusals && *node != me && is_new
        };
        let others = servers.voters.iter().chain(&servers.learners).copied().filter(has_log);
        let others = others.collect();
        let Some(hole) = self.auditor.holes.get_mut(&log) else { return };
        let has_leader = leader.is_some_and(|it| it == me || hole.lacking.contains_key(&it));
        hole.ask_at = now + ASK_AGAIN;
        hole.asked = hole.next(&others, has_leader, now);
        let after = hole.after();
        let gap = hole.gap();
        if let Some(node) = hole.asked {
            return self.send(node, PeerMessage::AuditWanted(log, after));
        }
        self.effects.push_back(Effect::Audit(AuditTask::Fill(log, after, Excerpt::Gap(gap))));
        if !gap.is_expired {
            let fields = vec![("log", log.name().to_owned()), ("after", after.to_string())];
            self.log(Level::Error, "entries of the audit log are lost", fields);
        }
    }

    fn audit_status(&mut self, ArchiveStatus { missing, overflowed, error }: ArchiveStatus) {
        let mut known = std::mem::take(&mut self.auditor.holes);
        for (log, numbers) in missing {
            let hole = match known.remove(&log) {
                Some(hole) if hole.numbers.start() == numbers.start() => Hole { numbers, ..hole },
                // The server that has just sent entries comes first again.
                Some(Hole { asked: Some(node), .. }) => {
                    let asked = NodeId::new(node.get() - 1);
                    Hole { asked, ..Hole::new(numbers, self.now.mono) }
                }
                Some(_) | None => Hole::new(numbers, self.now.mono),
            };
            self.auditor.holes.insert(log, hole);
        }
        for log in overflowed {
            if self.auditor.overflowed.insert(log) {
                let message =
                    "the audit log has reached audit-size; its oldest entries are removed";
                self.log(Level::Warn, message, vec![("log", log.name().to_owned())]);
            }
        }
        match (&self.auditor.error, &error) {
            (None, Some(why)) => {
                self.log(
                    Level::Error,
                    "the audit log cannot be written",
                    vec![("why", why.clone())],
                );
            }
            (Some(_), None) => self.log(Level::Info, "the audit log is written again", Vec::new()),
            (None, None) | (Some(_), Some(_)) => {}
        }
        self.auditor.error = error;
        self.report_audit_problems();
    }

    fn report_audit_problems(&mut self) {
        let Auditor { holes, error, .. } = &self.auditor;
        let old = holes.iter().filter(|(_, hole)| self.now.mono.since(hole.since) >= PROBLEM_AFTER);
        let waits = old.map(|(log, Hole { numbers, .. })| {
            let log = log.name();
            let first = numbers.start();
            let last = numbers.end();
            format!("the audit log waits for another server to send the {log} {first} to {last}")
        });
        let error = error.iter().map(|why| format!("the audit log cannot be written: {why}"));
        self.host.set_problems(ProblemKind::AuditLog, error.chain(waits).collect());
    }
}

/// The method and the path. The query is left out, because a client may have put a secret there.
fn request_line(request: &Request) -> String {
    [request.method.name(), " ", shortened(&request.path, PATH_MAX_BYTES)].concat()
}

#[cfg(test)]
mod tests;
