//! Fills the holes in this node's audit log from the other servers, and reports its problems.
//!
//! A server that takes a snapshot from the leader skips records, and so lacks their entries. It
//! asks the other servers in turn. It records a gap only if none of them has the entries. Those of
//! a recovery have no records, and come from the state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_scheduler::audit::{ArchiveStatus, AuditTask, AuditedChange, Excerpt, Gap, LogName};
use bellwether_scheduler::store::{AuditAction, AuditDetails, AuditEntry, State};

use crate::effect::{Effect, Effects, Level, PeerMessage};
use crate::view::View;

/// How long a server waits for entries before it asks the next server.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// How long a server waits for one that does not respond, if the others lack the entries.
const GIVE_UP_AFTER: Duration = Duration::from_mins(10);
/// How long entries may be missing before that is a problem of the node.
const PROBLEM_AFTER: Duration = Duration::from_secs(10);

/// What a node knows about its audit log.
#[derive(Debug, Default)]
pub(crate) struct Auditor {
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
    last_server: Option<NodeId>,
    /// The servers that lack the first of the entries, too.
    lacking: BTreeMap<NodeId, Gap>,
}

impl Hole {
    fn new(numbers: RangeInclusive<u64>, now: Mono) -> Self {
        Self { numbers, since: now, ask_at: now, last_server: None, lacking: BTreeMap::new() }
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
        open.clone().find(|node| Some(*node) > self.last_server).or_else(|| open.min())
    }

    /// The entries from the first missing one on that no server has offered.
    fn gap(&self) -> Gap {
        let shortest = self.lacking.values().min_by_key(|gap| gap.last).copied();
        shortest.unwrap_or(Gap { last: *self.numbers.end(), is_expired: false })
    }
}

impl Auditor {
    /// When [`Auditor::fill_holes`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        self.holes.values().map(|hole| hole.ask_at).min()
    }

    /// Handles the response of the server `from` about the entries of `log` after `after`.
    pub(crate) fn excerpt_received(
        &mut self,
        from: NodeId,
        (log, after): (LogName, u64),
        excerpt: Excerpt,
        now: Mono,
        effects: &mut Effects,
    ) {
        let hole = self.holes.get_mut(&log);
        let Some(hole) = hole.filter(|hole| hole.after() == after) else { return };
        if let Excerpt::Gap(gap) = excerpt {
            hole.lacking.insert(from, gap);
            hole.ask_at = now;
        } else {
            effects.push(Effect::Audit(AuditTask::Fill(log, after, excerpt)));
        }
    }

    /// Asks for the missing entries, where that is due. Returns whether it was due anywhere.
    pub(crate) fn fill_holes(&mut self, view: View<'_>, effects: &mut Effects) -> bool {
        let mut was_due = false;
        for (log, hole) in &mut self.holes {
            if hole.ask_at <= view.now.mono {
                fill_hole(*log, hole, view, effects);
                was_due = true;
            }
        }
        was_due
    }

    /// Handles a report of the archive about itself.
    pub(crate) fn set_status(&mut self, status: ArchiveStatus, now: Mono, effects: &mut Effects) {
        let ArchiveStatus { missing, overflowed, error } = status;
        let mut known = std::mem::take(&mut self.holes);
        for (log, numbers) in missing {
            let hole = match known.remove(&log) {
                Some(hole) if hole.numbers.start() == numbers.start() => Hole { numbers, ..hole },
                // The server that has just sent entries comes first again.
                Some(Hole { last_server: Some(node), .. }) => {
                    let last_server = NodeId::new(node.get() - 1);
                    Hole { last_server, ..Hole::new(numbers, now) }
                }
                Some(_) | None => Hole::new(numbers, now),
            };
            self.holes.insert(log, hole);
        }
        for log in overflowed {
            if self.overflowed.insert(log) {
                let message =
                    "the audit log has reached audit-size; its oldest entries are removed";
                effects.log(Level::Warn, message, vec![("log", log.name().to_owned())]);
            }
        }
        match (&self.error, &error) {
            (None, Some(why)) => {
                effects.log(
                    Level::Error,
                    "the audit log cannot be written",
                    vec![("why", why.clone())],
                );
            }
            (Some(_), None) => {
                effects.log(Level::Info, "the audit log is written again", Vec::new());
            }
            (None, None) | (Some(_), Some(_)) => {}
        }
        self.error = error;
    }

    /// What users should know about the audit log.
    pub(crate) fn problems(&self, now: Mono) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(why) = &self.error {
            problems.push(format!("the audit log cannot be written: {why}"));
        }
        for (log, hole) in &self.holes {
            if now.since(hole.since) >= PROBLEM_AFTER {
                let log = log.name();
                let first = hole.numbers.start();
                let last = hole.numbers.end();
                problems.push(format!(
                    "the audit log waits for another server to send the {log} {first} to {last}"
                ));
            }
        }
        problems
    }
}

fn fill_hole(log: LogName, hole: &mut Hole, view: View<'_>, effects: &mut Effects) {
    let now = view.now.mono;
    let has_leader = view
        .known_leader()
        .is_some_and(|(leader, _)| leader == view.local.me() || hole.lacking.contains_key(&leader));
    hole.ask_at = now + ASK_AGAIN;
    hole.last_server = hole.next(&servers_with(log, view), has_leader, now);
    let after = hole.after();
    let gap = hole.gap();
    if let Some(node) = hole.last_server {
        return effects.send(node, PeerMessage::AuditWanted(log, after));
    }
    let mut own = changes_of_recovery(view.state());
    own.retain(|change| change.log() == log && hole.numbers.contains(&change.number));
    if !own.is_empty() {
        for change in own {
            effects.push(Effect::Audit(AuditTask::Append(Box::new(change))));
        }
        // The archive then reports what is still missing.
        return effects.push(Effect::Audit(AuditTask::Expect(view.state().audit_counts())));
    }
    effects.push(Effect::Audit(AuditTask::Fill(log, after, Excerpt::Gap(gap))));
    if !gap.is_expired {
        let fields = vec![("log", log.name().to_owned()), ("after", after.to_string())];
        effects.log(Level::Error, "entries of the audit log are lost", fields);
    }
}

/// The entries of the last recovery, if the state still has them. They share one index.
fn changes_of_recovery(state: &State) -> Vec<AuditedChange> {
    let is_numbered =
        |entry: &&AuditEntry| !entry.action.is_about_run() && entry.action != AuditAction::Restore;
    let entries: Vec<&AuditEntry> = state.audit().filter(is_numbered).collect();
    let Some(recovery) = entries.iter().rfind(|it| it.action == AuditAction::Recover) else {
        return Vec::new();
    };
    let numbered = entries.iter().rev().zip((1..=state.audit_counts().changes).rev());
    let change = |(entry, number): (&&AuditEntry, u64)| AuditedChange {
        number,
        entry: (*entry).clone(),
        before: Vec::new(),
        after: Vec::new(),
        details: AuditDetails::default(),
        masks: bellwether_job::MaskRules::ByType,
        shows_callback_keys: false,
    };
    numbered.filter(|(entry, _)| entry.index == recovery.index).map(change).collect()
}

/// The other servers that may have the entries of `log`.
fn servers_with(log: LogName, view: View<'_>) -> BTreeSet<NodeId> {
    let mut others = BTreeSet::new();
    if !log.is_shared() {
        return others;
    }
    let servers = view.state().servers();
    for &node in servers.voters.iter().chain(&servers.learners) {
        if node != view.local.me() {
            others.insert(node);
        }
    }
    others
}

#[cfg(test)]
mod tests;
