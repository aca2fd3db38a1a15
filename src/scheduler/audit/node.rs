//! The log of what happens on one node: its starts and stops, changes of the rules that give access
//! to it, and the requests that leave no record in the journal.
//!
//! The rules come from files, which may also change while the agent is stopped. So the rules of the
//! last entries are kept in a file, and each new report is compared with them.

use std::collections::{BTreeSet, VecDeque};

use bellwether_base::codec::{Codec, fields, variants};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::time::Wall;
use bellwether_consensus::journal::storage::{self, Storage, StorageError, Stored};

use super::LogName;
use super::entry::LogEntry;
use super::files::Log;

/// The file with the rules that the log has granted and not revoked.
const GRANTED: &str = "granted";
const GRANTED_NEW: &str = "granted.new";
/// Most bytes that are read of that file. A full token file needs less than 3 MiB.
const GRANTED_MAX_BYTES: u64 = 8 * 1024 * 1024;
/// Most events that wait while the files cannot be read. Beyond it, the oldest is dropped.
pub(super) const EVENTS_MAX: usize = 1_000;
/// The author of what no client has requested.
const BY_NODE: &str = "node";

/// Something that has happened on a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeEvent {
    /// It gets one entry.
    Action {
        /// The client that has requested it, as the journal would name it.
        actor: Option<String>,
        /// What was done.
        action: NodeAction,
        /// More about it, for people.
        note: String,
    },
    /// These are all rules of the source from now on. Each difference gets an entry.
    Access(AccessSource, Vec<AccessRule>),
}

/// The kinds of entries in the log of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeAction {
    /// The agent has started.
    Start,
    /// The agent has stopped. After a crash, this entry is missing.
    Stop,
    /// A rule that gives access has taken effect.
    Grant,
    /// Such a rule has ended.
    Revoke,
    /// A client has begun to download all jobs.
    Backup,
    /// A client has made the leader hand over.
    Transfer,
    /// A client has made the node leave its cluster.
    Leave,
    /// A client has restored a backup. The log of changes has the jobs that this has changed.
    Restore,
}

variants!(NodeAction "action" {
    Start = 0 "start",
    Stop = 1 "stop",
    Grant = 2 "grant",
    Revoke = 3 "revoke",
    Backup = 4 "backup",
    Transfer = 5 "transfer",
    Leave = 6 "leave",
    Restore = 7 "restore",
});

/// Where rules come from. Each source reports all its rules at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum AccessSource {
    /// The settings of the agent.
    Settings,
    /// The token file.
    Tokens,
    /// The certificates that clients are checked against, and the keys of the node.
    Certificates,
    /// The users in the launcher's policy.
    Policy,
    /// The secrets in that policy.
    Secrets,
}

variants!(AccessSource "source of rules" {
    Settings = 0,
    Tokens = 1,
    Certificates = 2,
    Policy = 3,
    Secrets = 4,
});

/// A rule that gives access. It must contain no secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AccessRule {
    /// What has the rule, such as `token ci` or `socket-role`.
    pub name: String,
    /// What it gives, or to whom, in the words of its file.
    pub value: String,
}

fields!(AccessRule { name, value });

impl AccessRule {
    /// The rule of `name` with this value.
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into() }
    }
}

impl NodeEvent {
    /// What the agent has done by itself.
    pub fn own(action: NodeAction, note: impl Into<String>) -> Self {
        Self::Action { actor: None, action, note: note.into() }
    }

    /// The rules of a launcher's `policy`, which lets any writer use the users in `any_writer`.
    pub fn of_policy(policy: &PolicyStatus, any_writer: &[String]) -> Vec<Self> {
        if policy.path.is_none() {
            let sources = [AccessSource::Policy, AccessSource::Secrets];
            return sources.map(|source| Self::Access(source, Vec::new())).into();
        }
        let mut users = Vec::new();
        for (user, _) in &policy.users {
            users.push(AccessRule::new("policy users", user));
        }
        for user in any_writer {
            users.push(AccessRule::new("policy any-writer", user));
        }
        for unit in &policy.units.patterns {
            users.push(AccessRule::new("policy units", unit));
        }
        if let Some(user) = &policy.default_user {
            users.push(AccessRule::new("policy default-user", user));
        }
        let mut events = vec![Self::Access(AccessSource::Policy, users)];
        // A launcher that does not report its secrets has not revoked them.
        if let Some(secrets) = &policy.secrets {
            let mut grants = Vec::new();
            for (secret, users) in secrets {
                for user in users {
                    grants.push(AccessRule::new(format!("secret {secret}"), user));
                }
            }
            events.push(Self::Access(AccessSource::Secrets, grants));
        }
        events
    }
}

type Rules = BTreeSet<(AccessSource, AccessRule)>;

/// Turns the events of a node into entries.
#[derive(Debug, Default)]
pub(super) struct NodeEvents {
    waiting: VecDeque<(Wall, NodeEvent)>,
    /// The rules after the last entry; `None` until their file is read.
    granted: Option<Rules>,
    is_changed: bool,
}

impl NodeEvents {
    pub(super) fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn push(&mut self, wall: Wall, event: NodeEvent, log: &mut Log) {
        if self.waiting.len() >= EVENTS_MAX {
            self.waiting.pop_front();
            log.has_dropped = true;
        }
        self.waiting.push_back((wall, event));
    }

    /// Adds the entries of the waiting events to `log`, which must be loaded.
    pub(super) fn add_to(
        &mut self,
        log: &mut Log,
        storage: &dyn Storage,
        node: &str,
    ) -> Stored<()> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let granted = match &mut self.granted {
            Some(granted) => granted,
            unread => unread.insert(read_granted(storage)?),
        };
        for (wall, event) in self.waiting.drain(..) {
            let entry = |actor: &str, action: NodeAction, name: String, note: String| LogEntry {
                action: action.name().into(),
                name: name.into(),
                note: note.into(),
                node: node.to_owned().into(),
                ..LogEntry::by(actor, LogName::Node, 0, wall)
            };
            match event {
                NodeEvent::Action { actor, action, note } => {
                    let actor = actor.as_deref().unwrap_or(BY_NODE);
                    log.add_next(entry(actor, action, node.to_owned(), note));
                }
                NodeEvent::Access(source, rules) => {
                    for (action, rule) in replace_rules(granted, source, rules) {
                        log.add_next(entry(BY_NODE, action, rule.name, rule.value));
                        self.is_changed = true;
                    }
                }
            }
        }
        Ok(())
    }

    /// Stores the rules. Call this when their entries are durable: a crash may then repeat an
    /// entry, but loses none.
    pub(super) fn save(&mut self, storage: &mut dyn Storage) -> Stored<()> {
        if self.is_changed
            && let Some(granted) = &self.granted
        {
            let bytes = granted.to_bytes();
            let mut write = |storage: &mut dyn Storage| storage.append(GRANTED_NEW, &bytes);
            storage::replace(storage, GRANTED_NEW, GRANTED, &mut write)?;
            storage.close(GRANTED);
            self.is_changed = false;
        }
        Ok(())
    }
}

/// Replaces the rules of `source` in `granted`, and returns what has ended and what has begun.
fn replace_rules(
    granted: &mut Rules,
    source: AccessSource,
    rules: Vec<AccessRule>,
) -> Vec<(NodeAction, AccessRule)> {
    let rules = BTreeSet::from_iter(rules);
    let mut differences = Vec::new();
    for (_, rule) in granted.iter().filter(|(of, _)| *of == source) {
        if !rules.contains(rule) {
            differences.push((NodeAction::Revoke, rule.clone()));
        }
    }
    granted.retain(|(of, rule)| *of != source || rules.contains(rule));
    for rule in rules {
        if granted.insert((source, rule.clone())) {
            differences.push((NodeAction::Grant, rule));
        }
    }
    differences
}

/// A file that is missing or damaged has no rules, so that all rules in force get an entry again.
fn read_granted(storage: &dyn Storage) -> Stored<Rules> {
    let length = match storage.length(GRANTED) {
        Err(StorageError::NotFound) => return Ok(Rules::new()),
        length => length?.min(GRANTED_MAX_BYTES),
    };
    let mut bytes = vec![0; length as usize];
    let read = storage.read_at(GRANTED, 0, &mut bytes)?;
    Ok(Rules::from_bytes(&bytes[..read]).unwrap_or_default())
}
