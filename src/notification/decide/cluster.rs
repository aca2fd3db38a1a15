//! Alerts that are not about a job, but about a node or a standing problem.
//!
//! They go to the recipients in the settings of the agent. An alert begins with a `failure`, and
//! ends with a `recovery`.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{NotificationId, RecipientId};
use bellwether_base::time::Wall;
use bellwether_job::fields::recipient::{node_rules, recipients};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::{
    Notification, NotificationChanges, NotifiedAlert, State, Subject,
};

use super::reminders;
use super::subscribers::subscriptions;

/// What has become of the cause of an alert.
#[derive(Clone, Copy)]
pub(super) enum Course {
    Lasts,
    /// Another cause has taken its place at this time.
    Renewed(Wall),
    Over,
}

/// What one recipient wants to know, according to all rules that name it.
#[derive(Clone, Copy, Default)]
struct Interest {
    failure: bool,
    recovery: bool,
    remind: Option<Duration>,
}

impl Interest {
    /// The notification with which an alert begins.
    fn alert(self) -> Option<NotificationKind> {
        if self.failure {
            Some(NotificationKind::Failure)
        } else if self.recovery {
            Some(NotificationKind::Silent)
        } else {
            None
        }
    }
}

/// Adds notifications to a record.
pub(super) struct ClusterAlerts<'a> {
    state: &'a State,
    defaults: &'a [NotificationRule],
    interests: BTreeMap<RecipientId, Interest>,
    now: Wall,
    changes: &'a mut NotificationChanges,
}

impl<'a> ClusterAlerts<'a> {
    pub(super) fn new(
        state: &'a State,
        defaults: &'a [NotificationRule],
        now: Wall,
        changes: &'a mut NotificationChanges,
    ) -> Self {
        let mut interests = BTreeMap::<RecipientId, Interest>::new();
        for rule in node_rules(defaults).into_iter().filter(|rule| !rule.each_run) {
            for recipient in recipients(&rule) {
                let interest = interests.entry(recipient.id()).or_default();
                interest.failure |= rule.on.contains(&NotificationKind::Failure);
                interest.recovery |= rule.on.contains(&NotificationKind::Recovery);
                interest.remind = [interest.remind, rule.remind].into_iter().flatten().min();
            }
        }
        Self { state, defaults, interests, now, changes }
    }

    /// The recipients that want to know of an alert about `subject`, and know of none.
    pub(super) fn unaware_of(&self, subject: Subject) -> Vec<RecipientId> {
        let mut unaware = Vec::new();
        for (&to, interest) in &self.interests {
            let knows = self.state.notifications().alert(subject, to).is_some();
            if !knows && interest.alert().is_some() {
                unaware.push(to);
            }
        }
        unaware
    }

    /// Begins an alert about a subject for a recipient.
    pub(super) fn begin(&mut self, (subject, to): (Subject, RecipientId), since: Wall, count: u32) {
        if let Some(kind) = self.interests.get(&to).and_then(|interest| interest.alert()) {
            self.notify((subject, to), kind, since, count, None);
        }
    }

    /// Continues or ends the alert `notified`.
    pub(super) fn follow(
        &mut self,
        (subject, to): (Subject, RecipientId),
        notified: &NotifiedAlert,
        course: Course,
        count: u32,
    ) {
        let key = subject.key(to);
        let interest = self.interests.get(&to).copied().unwrap_or_default();
        if interest.alert() != Some(notified.kind) {
            return self.changes.forgotten.push(key);
        }
        let wants_reminder = interest.failure
            && interest.remind.is_some_and(|it| reminders::due(notified.at, it) <= self.now);
        let (kind, since) = match course {
            Course::Over if !interest.recovery => return self.changes.forgotten.push(key),
            Course::Over => (NotificationKind::Recovery, notified.since),
            Course::Renewed(since) => (notified.kind, since),
            Course::Lasts if wants_reminder => (NotificationKind::Reminder, notified.since),
            Course::Lasts => return,
        };
        self.notify((subject, to), kind, since, count, Some(notified.first));
    }

    fn notify(
        &mut self,
        (subject, recipient): (Subject, RecipientId),
        kind: NotificationKind,
        since: Wall,
        count: u32,
        first: Option<NotificationId>,
    ) {
        let new = Notification::new(subject, recipient, kind, self.now);
        let new = Notification { since, count, first, ..new };
        if kind == NotificationKind::Failure {
            let new = std::slice::from_ref(&new);
            self.changes.addresses.extend(subscriptions(self.state, subject, self.defaults, new));
        }
        self.changes.decided.push(new);
    }
}
