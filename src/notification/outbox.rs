//! Decides when which notifications go to a recipient in one message, and when to try again.
//!
//! The first notification goes at once. Further ones wait for the rest of a minute and share a
//! message, so that a thousand failures are one message. A recovery does not wait, but only one
//! message a minute goes early for that reason.
//!
//! Each attempt is a process of the launcher, and its id says which notifications the message has.
//! An agent that was restarted therefore finds the message that it was sending, and sends it no
//! second time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::watch::delivery_group;
use crate::ident::{Instance, NodeId, NotificationId, RecipientId, RunId, StreamId};
use crate::job::fields::recipient::{Recipient, node_rules, recipients, rules};
use crate::job::{NotificationKind, NotificationRule};
use crate::store::{Notification, SettledNotifications, State, WAITING_MAX, subject_node};
use crate::time::Mono;

/// How long notifications are gathered after a message.
const GATHERED: Duration = Duration::from_secs(60);
/// How long to wait after the first attempts to deliver a message, and after each further one.
const WAITS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(9),
    Duration::from_secs(27),
];
const LAST_WAIT: Duration = Duration::from_secs(60);
/// How long it is tried to deliver a message.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Most messages that are being delivered at the same time.
const DELIVERIES_MAX: usize = 16;
/// The id of a process has the number of notifications in these high bits, and the attempt in the
/// others.
const COUNT_SHIFT: u32 = 16;
const _: () = assert!(WAITING_MAX < 1 << (u32::BITS - COUNT_SHIFT));

/// The messages that are being sent.
#[derive(Debug, Default)]
pub struct Outbox {
    mailboxes: BTreeMap<RecipientId, Mailbox>,
    /// How many notifications were delivered, could not be delivered, and had no place.
    pub counts: NotificationCounts,
}

/// How many notifications had each result since this node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct NotificationCounts {
    /// Those that a recipient has accepted.
    pub delivered: u64,
    /// Those that were given up.
    pub failed: u64,
    /// Those that were only counted in a message, because too many were waiting.
    pub dropped: u64,
}

#[derive(Debug, Default)]
struct Mailbox {
    /// When the next message may go.
    open_at: Mono,
    /// Whether a recovery has gone early since the last message.
    went_early: bool,
    message: Option<OpenMessage>,
}

/// A message that is being sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenMessage {
    /// Who gets it.
    pub recipient: Recipient,
    /// The notifications in it, oldest first.
    pub notifications: Vec<NotificationId>,
    /// How many notifications it only counts.
    pub dropped: u32,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    begun: Mono,
    step: DeliveryStep,
}

/// What happens to a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeliveryStep {
    /// The next attempt begins at this time.
    Due(Mono),
    /// The disk reads the outputs of runs for it.
    Reads(StreamId),
    /// A process of this launcher delivers it. If nobody has heard of the process at this time, the
    /// attempt has failed.
    Runs(Instance, Mono),
    /// It was delivered or given up, but no record says so yet.
    Ended {
        /// Whether it was delivered.
        delivered: bool,
    },
}

impl OpenMessage {
    /// The id of the process that delivers it from `node`.
    pub fn run(&self, node: NodeId) -> RunId {
        let first = self.notifications.first().map_or(0, |first| first.0);
        let count = u32::try_from(self.notifications.len()).unwrap_or(0);
        let attempt = count << COUNT_SHIFT | self.attempt;
        RunId { group: delivery_group(first), node, attempt }
    }

    /// What happens to it.
    pub fn step(&self) -> DeliveryStep {
        self.step
    }

    /// Sets what happens to it next.
    pub fn set_step(&mut self, step: DeliveryStep) {
        self.step = step;
    }

    /// Notes the end of an attempt. Returns whether the message will be tried again.
    pub fn attempted(&mut self, delivered: bool, now: Mono) -> bool {
        let is_given_up = now.since(self.begun) >= DELIVERY_TIMEOUT;
        if delivered || is_given_up {
            self.step = DeliveryStep::Ended { delivered };
            return false;
        }
        let wait = WAITS.get(self.attempt as usize - 1).copied().unwrap_or(LAST_WAIT);
        self.attempt += 1;
        self.step = DeliveryStep::Due(now + wait);
        true
    }
}

impl Outbox {
    /// Begins messages for notifications that are waiting in the state. `listed` are the processes
    /// that the launcher already knows. Returns notifications that nobody can get any more, because
    /// the job or its recipients have changed.
    pub fn begin(
        &mut self,
        state: &State,
        defaults: &[NotificationRule],
        listed: &[RunId],
        now: Mono,
    ) -> Vec<SettledNotifications> {
        let notifications = state.notifications();
        let is_used = |mailbox: &Mailbox| mailbox.message.is_some() || mailbox.open_at > now;
        self.mailboxes
            .retain(|id, mailbox| is_used(mailbox) || notifications.waiting(*id).next().is_some());
        let mut unwanted = Vec::new();
        for id in notifications.recipients() {
            let mailbox = self.mailboxes.entry(id).or_default();
            let is_early = mailbox.open_at > now;
            let is_recovery =
                |notification: &Notification| notification.kind == NotificationKind::Recovery;
            let may_go_early = || {
                !mailbox.went_early
                    && notifications.waiting(id).any(|(_, notification)| is_recovery(notification))
            };
            if mailbox.message.is_some() || is_early && !may_go_early() {
                continue;
            }
            let waiting: Vec<(NotificationId, &Notification)> = notifications.waiting(id).collect();
            let address = |notification: &Notification| address(state, defaults, notification);
            let Some(recipient) =
                waiting.iter().find_map(|(_, notification)| address(notification))
            else {
                let (ids, dropped) = (waiting.iter().map(|(id, _)| *id), notifications.dropped(id));
                let ids = ids.collect();
                unwanted.push(SettledNotifications {
                    recipient: id,
                    notifications: ids,
                    dropped,
                    delivered: false,
                });
                continue;
            };
            mailbox.went_early = is_early;
            if !is_early {
                mailbox.open_at = now + GATHERED;
            }
            let first = waiting.first().map_or(0, |(first, _)| first.0);
            // The message that this node was sending before a restart.
            let before = listed.iter().rfind(|run| run.group == delivery_group(first));
            let (count, attempt) = before.map_or((waiting.len(), 1), |run| {
                ((run.attempt >> COUNT_SHIFT) as usize, run.attempt & ((1 << COUNT_SHIFT) - 1))
            });
            mailbox.message = Some(OpenMessage {
                recipient,
                notifications: waiting.iter().take(count).map(|(id, _)| *id).collect(),
                dropped: notifications.dropped(id),
                attempt,
                begun: now,
                step: DeliveryStep::Due(now),
            });
        }
        unwanted
    }

    /// Whether there is nothing to send, and no message is being sent.
    pub fn is_idle(&self, state: &State) -> bool {
        self.mailboxes.is_empty() && state.notifications().recipients().next().is_none()
    }

    /// The open messages with the ids of their recipients.
    pub fn messages(&mut self) -> impl Iterator<Item = (RecipientId, &mut OpenMessage)> {
        let messages = self.mailboxes.iter_mut();
        messages.filter_map(|(id, mailbox)| Some((*id, mailbox.message.as_mut()?)))
    }

    /// The message whose next attempt must begin now, unless too many are being delivered.
    pub fn next_due(&mut self, now: Mono) -> Option<(RecipientId, &mut OpenMessage)> {
        if self.is_full() {
            return None;
        }
        let is_due =
            |message: &OpenMessage| matches!(message.step, DeliveryStep::Due(at) if at <= now);
        self.messages().find(|(_, message)| is_due(message))
    }

    fn steps(&self) -> impl Iterator<Item = DeliveryStep> {
        self.mailboxes.values().filter_map(|mailbox| Some(mailbox.message.as_ref()?.step))
    }

    /// Whether no further message can be delivered at the moment.
    fn is_full(&self) -> bool {
        let is_busy =
            |step: &DeliveryStep| matches!(step, DeliveryStep::Reads(_) | DeliveryStep::Runs(..));
        self.steps().filter(is_busy).count() >= DELIVERIES_MAX
    }

    /// The messages that were delivered or given up, for the next record.
    pub fn settled(&self) -> Vec<SettledNotifications> {
        let ended = self.mailboxes.iter().filter_map(|(id, mailbox)| {
            let message = mailbox.message.as_ref()?;
            let DeliveryStep::Ended { delivered } = message.step else { return None };
            let (notifications, dropped) = (message.notifications.clone(), message.dropped);
            Some(SettledNotifications { recipient: *id, notifications, dropped, delivered })
        });
        ended.collect()
    }

    /// Forgets a message that an applied record has settled.
    pub fn forget(&mut self, settled: &SettledNotifications) -> Option<OpenMessage> {
        let mailbox = self.mailboxes.get_mut(&settled.recipient)?;
        let is_settled = |message: &mut OpenMessage| message.notifications == settled.notifications;
        let message = mailbox.message.take_if(is_settled)?;
        let (count, dropped) = (message.notifications.len() as u64, u64::from(message.dropped));
        if settled.delivered {
            self.counts.delivered += count;
        } else {
            self.counts.failed += count;
        }
        self.counts.dropped += dropped;
        Some(message)
    }

    /// When the next attempt to deliver a message begins, or has failed because nobody has heard of
    /// it.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let is_full = self.is_full();
        let times = self.steps().filter_map(|step| match step {
            DeliveryStep::Due(at) => Some(at).filter(|_| !is_full),
            DeliveryStep::Runs(_, late_at) => Some(late_at),
            DeliveryStep::Reads(_) | DeliveryStep::Ended { .. } => None,
        });
        times.min()
    }

    /// When [`Outbox::begin`] must be called for notifications that are waiting.
    pub fn next_opening(&self, state: &State) -> Option<Mono> {
        let closed = self.mailboxes.iter().filter(|(_, mailbox)| mailbox.message.is_none());
        let waiting = closed.filter(|(id, _)| state.notifications().waiting(**id).next().is_some());
        waiting.map(|(_, mailbox)| mailbox.open_at).min()
    }
}

/// Where a notification goes; `None` if the job is gone or has other recipients.
fn address(
    state: &State,
    defaults: &[NotificationRule],
    notification: &Notification,
) -> Option<Recipient> {
    let rules = match subject_node(notification.job) {
        Some(_) => node_rules(defaults).into(),
        None => rules(&state.job(notification.job)?.spec, defaults),
    };
    let all = rules.iter().flat_map(recipients);
    all.into_iter().find(|recipient| recipient.id() == notification.recipient)
}
