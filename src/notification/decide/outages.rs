//! The alerts that a node sends by itself, because no leader can: that it reaches none, and that it
//! cannot start.
//!
//! Senders do not coordinate, and have no journal. Each keeps its open alerts in a small file, so
//! that a restart neither repeats nor forgets them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::codec::{Codec, Decoder, fields, variants};
use bellwether_base::ident::{ClusterId, RecipientId};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_job::fields::recipient::{Recipient, node_rules, recipients};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::ABSENCE_GRACE;

/// For how long a node must lack a leader, and then have one again, before it says so.
const LEADERLESS_FOR: Duration = Duration::from_mins(2);
const LED_FOR: Duration = Duration::from_mins(1);
/// How long it is tried to deliver the end of an alert.
const END_TIMEOUT: Duration = Duration::from_hours(24);

/// Whether a node reaches a leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeaderContact {
    /// It does, or it leads.
    Present,
    /// It does not.
    Missing,
    /// The only server has announced its stop.
    Stopped,
    /// It does not, and leaves the report to others.
    Unwatched,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OutageKind {
    NoLeader,
    CannotStart,
}

/// A time in which one node has started no runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outage {
    pub(crate) kind: OutageKind,
    /// The sender, as it was known then. The end of the alert must name the same.
    pub(crate) cluster: ClusterId,
    pub(crate) node: String,
    pub(crate) since: Wall,
    pub(crate) is_over: bool,
    /// When `is_over` was last set.
    pub(crate) changed: Wall,
    /// The recipients whose last message says that it lasts.
    notified: BTreeSet<RecipientId>,
}

variants!(OutageKind "kind of an outage" {
    NoLeader = 0 "no_leader",
    CannotStart = 1 "cannot_start",
});
fields!(Outage { kind, cluster, node, since, is_over, changed, notified });

/// The outages of this node of which somebody knows, or has yet to hear.
#[derive(Debug)]
pub struct Outages {
    /// At most one of each kind.
    list: Vec<Outage>,
    /// The recipients in the settings, each with whether it wants the ends too.
    recipients: BTreeMap<RecipientId, (Recipient, bool)>,
    cluster: ClusterId,
    node: String,
    /// The present contact, and since when it has lasted.
    contact: Option<(LeaderContact, Now)>,
    is_changed: bool,
}

impl Outages {
    /// Those of the node `node`, whose settings have these `rules`. `stored` is the last result of
    /// [`Outages::take_change`]; if it cannot be read, there are none.
    pub fn new(rules: &[NotificationRule], cluster: ClusterId, node: &str, stored: &[u8]) -> Self {
        Self {
            list: Decoder::new(stored).get().unwrap_or_default(),
            recipients: recipients_of(rules),
            cluster,
            node: node.to_owned(),
            contact: None,
            is_changed: false,
        }
    }

    /// Replaces the rules of the settings.
    pub fn set_rules(&mut self, rules: &[NotificationRule]) {
        self.recipients = recipients_of(rules);
    }

    /// Notes that the agent cannot start.
    pub fn start_failed(&mut self, now: Wall) {
        self.begin(OutageKind::CannotStart, now);
    }

    /// Notes the `contact` of a running agent.
    pub fn observe(&mut self, contact: LeaderContact, now: Now) {
        self.end(OutageKind::CannotStart, now.wall);
        let since = match self.contact {
            Some((before, since)) if before == contact => since,
            Some(_) | None => now,
        };
        self.contact = Some((contact, since));
        if self.poll_timeout().is_some_and(|at| at <= now.mono) {
            if contact == LeaderContact::Present {
                self.end(OutageKind::NoLeader, since.wall);
            } else {
                self.begin(OutageKind::NoLeader, since.wall);
            }
        }
        self.forget_ended(now.wall);
    }

    /// When [`Outages::observe`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let (contact, since) = self.contact?;
        let is_open = self.list.iter().any(|it| it.kind == OutageKind::NoLeader && !it.is_over);
        let may_begin = !is_open && !self.recipients.is_empty();
        match contact {
            LeaderContact::Present if is_open => Some(since.mono + LED_FOR),
            LeaderContact::Missing if may_begin => Some(since.mono + LEADERLESS_FOR),
            LeaderContact::Stopped if may_begin => Some(since.mono + ABSENCE_GRACE),
            _ => None,
        }
    }

    /// The messages that are not delivered yet.
    pub fn undelivered(&self) -> Vec<(Outage, Recipient)> {
        let mut messages = Vec::new();
        for outage in &self.list {
            for (id, (recipient, wants_end)) in &self.recipients {
                let knows = outage.notified.contains(id);
                let is_pending = if outage.is_over { knows && *wants_end } else { !knows };
                if is_pending {
                    messages.push((outage.clone(), recipient.clone()));
                }
            }
        }
        messages
    }

    /// Notes that `to` has got the message about `sent`, which may have ended meanwhile.
    pub fn delivered(&mut self, sent: &Outage, to: RecipientId, now: Wall) {
        self.is_changed = true;
        match self.list.iter_mut().find(|it| it.kind == sent.kind) {
            Some(outage) if sent.is_over => drop(outage.notified.remove(&to)),
            Some(outage) => drop(outage.notified.insert(to)),
            None if sent.is_over => {}
            None => {
                let notified = [to].into();
                self.list.push(Outage { is_over: true, changed: now, notified, ..sent.clone() });
            }
        }
    }

    /// What must be stored, if that has changed.
    pub fn take_change(&mut self) -> Option<Vec<u8>> {
        if std::mem::take(&mut self.is_changed) { Some(self.list.to_bytes()) } else { None }
    }

    fn begin(&mut self, kind: OutageKind, since: Wall) {
        match self.list.iter_mut().find(|it| it.kind == kind) {
            Some(outage) if !outage.is_over => return,
            // Somebody has not heard of its end, so it is the same alert.
            Some(outage) => {
                outage.is_over = false;
                outage.changed = since;
            }
            None => self.list.push(Outage {
                kind,
                cluster: self.cluster,
                node: self.node.clone(),
                since,
                is_over: false,
                changed: since,
                notified: BTreeSet::new(),
            }),
        }
        self.is_changed = true;
    }

    fn end(&mut self, kind: OutageKind, at: Wall) {
        if let Some(outage) = self.list.iter_mut().find(|it| it.kind == kind && !it.is_over) {
            outage.is_over = true;
            outage.changed = at;
            self.is_changed = true;
        }
    }

    fn forget_ended(&mut self, now: Wall) {
        let before = self.list.len();
        let wants_end = |id| self.recipients.get(&id).is_some_and(|(_, wants_end)| *wants_end);
        self.list.retain(|it| {
            !it.is_over
                || (now < it.changed + END_TIMEOUT && it.notified.iter().copied().any(wants_end))
        });
        self.is_changed |= self.list.len() < before;
    }
}

fn recipients_of(rules: &[NotificationRule]) -> BTreeMap<RecipientId, (Recipient, bool)> {
    let mut all = BTreeMap::new();
    for rule in node_rules(rules) {
        if !rule.each_run && rule.on.contains(&NotificationKind::Failure) {
            let wants_end = rule.on.contains(&NotificationKind::Recovery);
            all.extend(recipients(&rule).map(|to| (to.id(), (to, wants_end))));
        }
    }
    all
}
