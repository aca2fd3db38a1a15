//! What the recipients of notifications have received about the jobs, and what is still pending.
//!
//! The leader decides each notification once, and the decision is a record. So a new leader sends
//! what is still waiting, repeats nothing, and knows whom to notify of a recovery. Delivered
//! notifications leave the state.

use std::collections::BTreeMap;

use super::State;
use crate::codec::{fields, variants};
use crate::ident::{JobId, NodeId, NotificationId, RecipientId, RunId};
use crate::job::NotificationKind;
use crate::time::Wall;

/// Maximum number of notifications that wait for one recipient. Beyond it, notifications are only
/// counted.
pub const WAITING_MAX: usize = 1_000;
/// Maximum number of pairs of a job and a recipient that knows of its alert. Beyond it, further
/// alerts are not sent.
pub const TOLD_MAX: usize = 100_000;

/// The oldest schema with which servers know that a notification may be about a node.
pub const NODE_ALERTS_SCHEMA: u16 = 7;
/// Marks the subjects that are nodes. The id of a job is the index of a record, which is lower.
const NODE_SUBJECT: u64 = 1 << 62;

/// What stands in place of a job in the notifications and alerts about `node`.
pub fn node_subject(node: NodeId) -> JobId {
    JobId(NODE_SUBJECT | u64::from(node.get()))
}

/// The node that `subject` stands for; `None` if it is a job.
pub fn subject_node(subject: JobId) -> Option<NodeId> {
    NodeId::new(u32::try_from(subject.0.checked_sub(NODE_SUBJECT)?).ok()?)
}

/// One notification to one recipient about one job or node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notification {
    /// The job, or a [`node_subject`].
    pub job: JobId,
    /// The recipient.
    pub recipient: RecipientId,
    /// What it is about.
    pub kind: NotificationKind,
    /// When that happened.
    pub at: Wall,
    /// Since when the alert has been active; like `at` if the notification is not about an alert.
    pub since: Wall,
    /// How often it has failed in a row, or how many due times it has missed.
    pub count: u32,
    /// The run that is the reason, if there is one.
    pub run: Option<RunId>,
    /// The first notification about the same alert; `None` if this is the first.
    pub first: Option<NotificationId>,
}

/// The alert of a job that a recipient knows of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotifiedAlert {
    /// The alert: one of the kinds for which [`NotificationKind::is_trouble`] is true, or `Missed`.
    pub kind: NotificationKind,
    /// Since when the alert has been active.
    pub since: Wall,
    /// When the recipient was last notified.
    pub at: Wall,
    /// The first notification about this alert.
    pub first: NotificationId,
}

/// Notifications that no longer wait, because one message has delivered them or could not be
/// delivered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledNotifications {
    /// The recipient.
    pub recipient: RecipientId,
    /// The notifications.
    pub notifications: Vec<NotificationId>,
    /// How many notifications without a place among the waiting ones the message has counted.
    pub dropped: u32,
    /// Whether the message was delivered. If not, the recipient does not know of the alert.
    pub delivered: bool,
}

/// A record about notifications.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NotificationChanges {
    /// Notifications have been decided for all events until this time.
    pub until: Wall,
    /// Notifications that no longer wait. They are settled first.
    pub settled: Vec<SettledNotifications>,
    /// Alerts that have ended or no longer matter, although no notification is sent.
    pub forgotten: Vec<(JobId, RecipientId)>,
    /// New notifications.
    pub decided: Vec<Notification>,
}

/// The notifications in the state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notifications {
    until: Wall,
    last: NotificationId,
    waiting: BTreeMap<RecipientId, WaitingNotifications>,
    told: BTreeMap<(JobId, RecipientId), NotifiedAlert>,
}

/// The pending notifications of one recipient.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct WaitingNotifications {
    notifications: BTreeMap<NotificationId, Notification>,
    dropped: u32,
}

impl State {
    /// The notifications that are waiting, and what recipients know.
    pub fn notifications(&self) -> &Notifications {
        &self.notifications
    }
}

impl Notifications {
    /// Notifications have been decided for all events until this time.
    pub fn until(&self) -> Wall {
        self.until
    }

    /// The recipients for whom notifications are waiting, and not only a count of dropped ones.
    pub fn recipients(&self) -> impl Iterator<Item = RecipientId> + '_ {
        let waiting = self.waiting.iter().filter(|(_, waiting)| !waiting.notifications.is_empty());
        waiting.map(|(recipient, _)| *recipient)
    }

    /// The notifications that wait for a recipient, oldest first.
    pub fn waiting(
        &self,
        recipient: RecipientId,
    ) -> impl DoubleEndedIterator<Item = (NotificationId, &Notification)> {
        let waiting = self.waiting.get(&recipient).into_iter();
        waiting.flat_map(|waiting| {
            waiting.notifications.iter().map(|(id, notification)| (*id, notification))
        })
    }

    /// How many notifications for a recipient had no place among the waiting ones since the last
    /// message to it.
    pub fn dropped(&self, recipient: RecipientId) -> u32 {
        self.waiting.get(&recipient).map_or(0, |waiting| waiting.dropped)
    }

    /// The alert of `job` that its recipients know of.
    pub fn told(&self, job: JobId) -> impl Iterator<Item = (RecipientId, &NotifiedAlert)> {
        let range = (job, RecipientId(0))..=(job, RecipientId(u64::MAX));
        self.told.range(range).map(|((_, recipient), told)| (*recipient, told))
    }

    /// The jobs of whose alerts recipients know, in order of id. A job may come more than once.
    pub fn troubled_jobs(&self) -> impl Iterator<Item = JobId> + '_ {
        self.told.range(..(JobId(NODE_SUBJECT), RecipientId(0))).map(|((job, _), _)| *job)
    }

    /// The alerts of nodes that recipients know of.
    pub fn node_alerts(&self) -> impl Iterator<Item = (NodeId, RecipientId, &NotifiedAlert)> {
        let alerts = self.told.range((JobId(NODE_SUBJECT), RecipientId(0))..);
        alerts.filter_map(|((subject, to), told)| Some((subject_node(*subject)?, *to, told)))
    }

    /// Applies a record with the time `wall`.
    pub(super) fn apply(&mut self, changes: NotificationChanges, wall: Wall) {
        let NotificationChanges { until, settled, forgotten, decided } = changes;
        self.until = self.until.max(until);
        settled.into_iter().for_each(|settled| self.settle(settled));
        for trouble in forgotten {
            self.told.remove(&trouble);
        }
        decided.into_iter().for_each(|notification| self.add(notification, wall));
    }

    fn settle(&mut self, settled: SettledNotifications) {
        let SettledNotifications { recipient, notifications, dropped, delivered } = settled;
        let Some(waiting) = self.waiting.get_mut(&recipient) else { return };
        waiting.dropped = waiting.dropped.saturating_sub(dropped);
        for id in notifications {
            let Some(notification) = waiting.notifications.remove(&id) else { continue };
            let key = (notification.job, recipient);
            let is_known = self.told.get(&key).is_some_and(|told| told.first == id);
            if !delivered && is_known {
                self.told.remove(&key);
            }
        }
        if waiting.notifications.is_empty() && waiting.dropped == 0 {
            self.waiting.remove(&recipient);
        }
    }

    fn add(&mut self, notification: Notification, wall: Wall) {
        self.last.0 += 1;
        let (id, key) = (self.last, (notification.job, notification.recipient));
        match notification.kind {
            kind if kind.is_trouble() => {
                if self.told.len() < TOLD_MAX || self.told.contains_key(&key) {
                    let first = notification.first.unwrap_or(id);
                    let told = NotifiedAlert { kind, since: notification.since, at: wall, first };
                    self.told.insert(key, told);
                }
            }
            NotificationKind::Reminder => {
                if let Some(told) = self.told.get_mut(&key) {
                    told.at = wall;
                }
            }
            NotificationKind::Recovery => drop(self.told.remove(&key)),
            NotificationKind::Missed if self.told.len() < TOLD_MAX => {
                let (kind, since) = (notification.kind, notification.since);
                self.told.entry(key).or_insert(NotifiedAlert { kind, since, at: wall, first: id });
            }
            NotificationKind::Missed
            | NotificationKind::Start
            | NotificationKind::Success
            | NotificationKind::Test => {}
            NotificationKind::Failure
            | NotificationKind::Late
            | NotificationKind::Long
            | NotificationKind::Unstable => {}
        }
        let waiting = self.waiting.entry(notification.recipient).or_default();
        if waiting.notifications.len() < WAITING_MAX {
            waiting.notifications.insert(id, notification);
        } else {
            waiting.dropped = waiting.dropped.saturating_add(1);
        }
    }

    /// The parts of a snapshot, in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = NotificationEntry> + '_ {
        let head = (self.until, self.last) != (Wall(0), NotificationId(0));
        let head = head.then_some(NotificationEntry::Head(self.until, self.last));
        let waiting = self.waiting.iter().flat_map(|(recipient, waiting)| {
            let dropped = NotificationEntry::Dropped(*recipient, waiting.dropped);
            let dropped = (waiting.dropped > 0).then_some(dropped);
            let notifications = waiting.notifications.iter();
            let notifications = notifications
                .map(|(id, notification)| NotificationEntry::Waiting(*id, notification.clone()));
            notifications.chain(dropped)
        });
        let told = self
            .told
            .iter()
            .map(|((job, to), told)| NotificationEntry::NotifiedAlert(*job, *to, *told));
        head.into_iter().chain(waiting).chain(told)
    }

    /// Adds a part of a snapshot. Returns whether it may follow the parts before.
    pub(super) fn restore(&mut self, entry: NotificationEntry) -> bool {
        match entry {
            NotificationEntry::Head(until, last) => {
                let is_first = *self == Self::default();
                (self.until, self.last) = (until, last);
                is_first
            }
            NotificationEntry::Waiting(id, notification) => {
                let waiting = self.waiting.entry(notification.recipient).or_default();
                let follows =
                    waiting.notifications.last_key_value().is_none_or(|(last, _)| *last < id);
                waiting.notifications.insert(id, notification);
                follows && id <= self.last && waiting.notifications.len() <= WAITING_MAX
            }
            NotificationEntry::Dropped(recipient, count) => {
                let waiting = self.waiting.entry(recipient).or_default();
                std::mem::replace(&mut waiting.dropped, count) == 0 && count > 0
            }
            NotificationEntry::NotifiedAlert(job, recipient, told) => {
                let key = (job, recipient);
                let follows = self.told.last_key_value().is_none_or(|(last, _)| *last < key);
                self.told.insert(key, told);
                follows && told.first <= self.last && self.told.len() <= TOLD_MAX
            }
        }
    }
}

/// A part of a snapshot about notifications.
pub(super) enum NotificationEntry {
    /// [`Notifications::until`], and the id of the newest notification.
    Head(Wall, NotificationId),
    /// A notification that is waiting.
    Waiting(NotificationId, Notification),
    /// See [`Notifications::dropped`].
    Dropped(RecipientId, u32),
    /// An alert that a recipient knows of.
    NotifiedAlert(JobId, RecipientId, NotifiedAlert),
}

variants!(NotificationEntry "notification entry" {
    Head = 0 (until, last),
    Waiting = 1 (id, notification as "notice"),
    Dropped = 2 (recipient, count),
    NotifiedAlert = 3 (job, recipient, told),
});

variants!(NotificationKind "kind of notification" {
    Failure = 0 "failure",
    Recovery = 1 "recovery",
    Missed = 2 "missed",
    Late = 3 "late",
    Long = 4 "long",
    Start = 5 "start",
    Success = 6 "success",
    Reminder = 7 "reminder",
    Unstable = 8 "unstable",
    Test = 9 "test",
});

fields!(Notification { job as "job_id", recipient, kind, at, since, count, run, first });
fields!(NotifiedAlert { kind, since, at, first } check NotifiedAlert::check);
fields!(SettledNotifications { recipient, notifications as "notices", dropped, delivered });
fields!(NotificationChanges { until, settled, forgotten as _, decided });

impl NotifiedAlert {
    fn check(&self) -> Result<(), &'static str> {
        if self.kind.is_trouble() || self.kind == NotificationKind::Missed {
            Ok(())
        } else {
            Err("kind of alert")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Codec;

    fn notification(job: u64, recipient: u64, kind: NotificationKind) -> Notification {
        let (job, recipient) = (JobId(job), RecipientId(recipient));
        let at = Wall(7_000);
        Notification { job, recipient, kind, at, since: at, count: 1, run: None, first: None }
    }

    fn decide(notifications: &mut Notifications, decided: Vec<Notification>) {
        notifications
            .apply(NotificationChanges { decided, ..NotificationChanges::default() }, Wall(9_000));
    }

    fn settle(notifications: &mut Notifications, recipient: u64, ids: &[u64], delivered: bool) {
        let ids = ids.iter().map(|id| NotificationId(*id)).collect();
        let recipient = RecipientId(recipient);
        let settled = SettledNotifications { recipient, notifications: ids, dropped: 0, delivered };
        notifications.apply(
            NotificationChanges { settled: vec![settled], ..NotificationChanges::default() },
            Wall(0),
        );
    }

    fn known(notifications: &Notifications, job: u64) -> Vec<(u64, NotificationKind)> {
        notifications.told(JobId(job)).map(|(to, told)| (to.0, told.kind)).collect()
    }

    #[test]
    fn a_recipient_knows_what_it_was_told_until_a_recovery() {
        use NotificationKind::{Failure, Late, Missed, Recovery, Reminder};
        for (kinds, expected) in [
            (&[Failure][..], Some(Failure)),
            (&[Late, Failure], Some(Failure)),
            (&[Failure, Reminder], Some(Failure)),
            (&[Failure, Recovery], None),
            (&[Missed], Some(Missed)),
            (&[Failure, Missed], Some(Failure)),
            (&[Reminder], None),
        ] {
            let mut notifications = Notifications::default();
            decide(
                &mut notifications,
                kinds.iter().map(|kind| notification(1, 5, *kind)).collect(),
            );
            let expected: Vec<_> = expected.into_iter().map(|kind| (5, kind)).collect();
            assert_eq!(known(&notifications, 1), expected, "{kinds:?}");
            assert_eq!(notifications.waiting(RecipientId(5)).count(), kinds.len());
            assert_eq!(known(&notifications, 2), []);
        }
    }

    #[test]
    fn a_recipient_that_was_not_reached_does_not_know_of_the_trouble() {
        for (delivered, left) in [(true, 1), (false, 0)] {
            let mut notifications = Notifications::default();
            decide(&mut notifications, vec![notification(1, 5, NotificationKind::Failure)]);
            settle(&mut notifications, 5, &[1], delivered);
            assert_eq!(known(&notifications, 1).len(), left);
            assert_eq!(notifications.recipients().count(), 0);
        }
    }

    #[test]
    fn notices_beyond_the_limit_are_counted() {
        let mut notifications = Notifications::default();
        let jobs = 0..WAITING_MAX as u64 + 3;
        decide(
            &mut notifications,
            jobs.map(|job| notification(job, 5, NotificationKind::Failure)).collect(),
        );
        assert_eq!(notifications.waiting(RecipientId(5)).count(), WAITING_MAX);
        assert_eq!(notifications.dropped(RecipientId(5)), 3);
        // They were dropped after the message had begun. The next one has their number.
        let ids: Vec<u64> = (1..=WAITING_MAX as u64).collect();
        settle(&mut notifications, 5, &ids, true);
        assert_eq!(
            (notifications.recipients().count(), notifications.dropped(RecipientId(5))),
            (0, 3)
        );
    }

    #[test]
    fn a_snapshot_has_all_notices_in_order() {
        let mut notifications = Notifications::default();
        let all = [(1, 5), (1, 6), (2, 5)]
            .map(|(job, to)| notification(job, to, NotificationKind::Failure));
        decide(&mut notifications, all.to_vec());
        settle(&mut notifications, 6, &[2], true);
        let entries = || notifications.entries().map(|entry| entry.to_bytes());
        let mut read = Notifications::default();
        for bytes in entries() {
            assert!(
                read.restore(NotificationEntry::from_bytes(&bytes).expect("it was just written"))
            );
        }
        assert_eq!(read, notifications);
        let mut reversed = Notifications::default();
        let mut entries: Vec<_> = entries().collect();
        entries.reverse();
        let restores = |bytes: &Vec<u8>| {
            reversed.restore(NotificationEntry::from_bytes(bytes).expect("it was just written"))
        };
        assert!(!entries.iter().all(restores));
    }
}
