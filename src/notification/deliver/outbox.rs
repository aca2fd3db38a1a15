//! Decides when which notifications go to a recipient in one message, and when to try again.
//!
//! The first notification goes at once. Further ones wait for the rest of a minute and share a
//! message, so that a thousand failures are one message. A recovery does not wait, but only one
//! message a minute goes early for that reason. A program gets as many messages as it takes to hold
//! them all. A report of a run, and everything for Dkron's webhooks, goes alone and at once.
//!
//! Each attempt is a process of the launcher, and its id says which notifications the message has.
//! A restarted agent therefore finds the message that it was sending, and does not repeat it.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::exec::order::ListedRun;
use bellwether_base::exec::{DELIVERY, is_delivery};
use bellwether_base::ident::{Index, Instance, NodeId, NotificationId, RecipientId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Mono, Wall};
use bellwether_job::NotificationKind;
use bellwether_job::fields::recipient::{Recipient, recipients};
use bellwether_job::fields::response::CallResult;
use bellwether_scheduler::store::{
    AddressChange, Notification, NotifiedAlert, SettledNotifications, State,
};

use super::batch::{capacity, compatible};
use super::dropped::{DropCause, DropLog};
use crate::wording::context::MessageContext;
use crate::wording::message::is_of_callback;
use crate::wording::readable::between;

/// How long notifications are gathered after a message.
const GATHERED: Duration = Duration::from_mins(1);
/// Reminders about jobs, nodes and standing problems are decided apart, within this time.
const REMINDERS_GATHERED: Duration = Duration::from_secs(10);
/// How long to wait after the first attempts to deliver a message, and after each further one.
const WAITS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(9),
    Duration::from_secs(27),
];
const LAST_WAIT: Duration = Duration::from_mins(1);
/// The longest wait that a webhook can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(5);
/// How long it is tried to deliver a message.
const DELIVERY_TIMEOUT: Duration = Duration::from_hours(1);
/// How long it is tried to tell a program that an alert has ended.
const END_TIMEOUT: Duration = Duration::from_hours(7 * 24);
/// How long the report of a run's end waits for that of its start, and how often it looks.
const ORDER_TIMEOUT: Duration = Duration::from_mins(1);
const ORDER_EVERY: Duration = Duration::from_secs(1);
/// Most messages that are being delivered at the same time, and most of them to recipients whose
/// last attempt has failed.
pub(crate) const DELIVERIES_MAX: usize = 32;
pub(crate) const RETRIES_MAX: usize = 16;
/// Most notifications that one message has.
pub const MESSAGE_MAX: usize = 9_000;
/// Most notifications that a mail is made from. It only counts the others.
const SHOWN_MAX: usize = 1_000;

/// The messages that are being sent.
#[derive(Debug, Default)]
pub struct Outbox {
    mailboxes: BTreeMap<RecipientId, RecipientQueue>,
    /// How many of the notifications that the state has dropped for a recipient are counted.
    counted: BTreeMap<RecipientId, u32>,
    log: DropLog,
    /// How many notifications were delivered, could not be delivered, and had no place.
    pub counts: NotificationCounts,
}

/// How many notifications had each result since this node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct NotificationCounts {
    /// Those that a recipient has accepted.
    pub delivered: u64,
    /// Those that were given up, or are unconfirmed.
    pub failed: u64,
    /// Those that were not sent, see [`DropCause`].
    pub dropped: u64,
}

#[derive(Debug, Default)]
struct RecipientQueue {
    /// When the next message may go.
    open_at: Mono,
    /// Whether a recovery has gone early since the last message.
    went_early: bool,
    /// Whether `open_at` is the end of [`REMINDERS_GATHERED`].
    awaits_reminders: bool,
    /// The newest notification that was waiting when the last minute began. Those up to it need not
    /// wait any more.
    released: NotificationId,
    /// The newest notification that was waiting when none could go.
    seen: NotificationId,
    /// Whether the last message was given up.
    is_failing: bool,
    message: Option<OpenMessage>,
}

/// A message that is being sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenMessage {
    /// Who gets it.
    pub recipient: Recipient,
    /// The id under which its notifications wait.
    queue: RecipientId,
    /// The addresses for which it must wait again, because the mail server has deferred them.
    pub deferred: Option<String>,
    /// Whether the webhook has left open if it has the message. That ends as delivered, so that it
    /// is not repeated and the end of its alert follows, but is counted as failed.
    pub is_unconfirmed: bool,
    /// The notifications in it, oldest first.
    pub notifications: Vec<NotificationId>,
    /// How many dropped notifications it counts.
    dropped: u32,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    packing: Packing,
    /// Whether the last attempt to reach the recipient has failed.
    is_failing: bool,
    give_up_at: Mono,
    step: DeliveryStep,
}

/// Why a message has the notifications that it has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Packing {
    /// They have waited together.
    Gathered,
    /// It is a report.
    Report,
    /// The recipient has a rule with
    /// [`each_run`](bellwether_job::NotificationRule::each_run).
    EachRun,
}

/// What happens to a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeliveryStep {
    /// The next attempt begins at this time.
    Due(Mono),
    /// The disk reads the outputs of runs for it. The node numbers these reads.
    Reads(u64),
    /// A process of this launcher delivers it. If nobody has heard of the process at this time, the
    /// attempt has failed.
    Runs(Instance, Mono),
    /// It was delivered or given up, but no record says so yet.
    Ended {
        /// Whether it was delivered.
        delivered: bool,
    },
}

/// Names an attempt to deliver a message.
///
/// The launcher knows only runs, so it gets this as a [`RunId`]. Its group is the first
/// notification with the bit [`DELIVERY`]. Its attempt has the number of notifications in the upper
/// half.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct DeliveryId {
    first: NotificationId,
    /// How many notifications the message has.
    count: usize,
    attempt: u32,
}

const _: () = assert!(MESSAGE_MAX < 1 << (u32::BITS - DeliveryId::COUNT_SHIFT));

impl DeliveryId {
    const COUNT_SHIFT: u32 = 16;

    /// `None` if `run` is that of a job.
    fn of_run(run: RunId) -> Option<Self> {
        if !is_delivery(run) {
            return None;
        }
        Some(Self {
            first: NotificationId(run.group.0 & !DELIVERY),
            count: (run.attempt >> Self::COUNT_SHIFT) as usize,
            attempt: run.attempt & ((1 << Self::COUNT_SHIFT) - 1),
        })
    }

    fn run_on(self, node: NodeId) -> RunId {
        let count = u32::try_from(self.count).unwrap_or(0);
        let attempt = count << Self::COUNT_SHIFT | self.attempt;
        RunId { group: Index(DELIVERY | self.first.0), node, attempt }
    }
}

impl OpenMessage {
    /// The id of the process that delivers it from `node`.
    pub fn run(&self, node: NodeId) -> RunId {
        let first = self.notifications.first().copied().unwrap_or_default();
        DeliveryId { first, count: self.notifications.len(), attempt: self.attempt }.run_on(node)
    }

    /// The notifications that it shows. If it has too many, callbacks are left out first.
    pub fn shown<'s>(&self, state: &'s State) -> Vec<(NotificationId, &'s Notification)> {
        let mut shown = Vec::new();
        for &id in &self.notifications {
            if let Some(notification) = state.notifications().get(self.queue, id) {
                shown.push((id, notification));
            }
        }
        if shown.len() > SHOWN_MAX {
            shown
                .stable_sort_by_cached_key(|(_, notification)| is_of_callback(state, notification));
            shown.truncate(SHOWN_MAX);
            shown.sort_unstable_by_key(|(id, _)| *id);
        }
        shown
    }

    /// How many further notifications it counts without showing them.
    pub fn only_counted(&self) -> u32 {
        match self.packing {
            Packing::Gathered => self.dropped.saturating_add(self.unshown() as u32),
            Packing::Report | Packing::EachRun => 0,
        }
    }

    fn unshown(&self) -> usize {
        self.notifications.len().saturating_sub(SHOWN_MAX)
    }

    /// Gives the message up after a webhook has rejected it, if later runs would have to wait for
    /// it. Returns whether that is so.
    pub fn reject(&mut self) -> bool {
        let is_final = self.packing == Packing::EachRun;
        if is_final {
            self.step = DeliveryStep::Ended { delivered: false };
            self.is_failing = false;
        }
        is_final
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
        self.is_failing = !delivered;
        if delivered || self.give_up_at <= now {
            self.step = DeliveryStep::Ended { delivered };
            return false;
        }
        let wait = WAITS.get(self.attempt as usize - 1).copied().unwrap_or(LAST_WAIT);
        self.attempt += 1;
        self.step = DeliveryStep::Due(now + wait);
        true
    }

    /// Delays the next attempt as long as the webhook has asked in its response to `process`.
    pub fn obey_retry_after(&mut self, process: &ListedRun, now: Mono) {
        if let Recipient::Webhook(_) = self.recipient
            && let ListedRun::Ended(exit) = process
            && let Some(wait) = CallResult::read(&exit.tail).wait
            && let DeliveryStep::Due(due_at) = self.step
        {
            self.step = DeliveryStep::Due(due_at.max(now + wait.min(RETRY_AFTER_MAX)));
        }
    }
}

/// The notifications from which the next message is made.
struct MessageCandidates<'s> {
    packing: Packing,
    /// The oldest first.
    waiting: Vec<(NotificationId, &'s Notification)>,
}

impl MessageCandidates<'_> {
    /// Who gets the message; `None` if the job or its recipients have changed.
    fn recipient(&self, context: &MessageContext<'_>, id: RecipientId) -> Option<Recipient> {
        let mut notifications = self.waiting.iter().map(|(_, notification)| *notification);
        match self.packing {
            Packing::Gathered => notifications.find_map(|one| recipient_of(context, id, one)),
            Packing::Report | Packing::EachRun => recipient_of(context, id, notifications.next()?),
        }
    }

    /// Those that are given up if there is no [`MessageCandidates::recipient`].
    fn without_recipient(
        &self,
        context: &MessageContext<'_>,
        id: RecipientId,
    ) -> Vec<NotificationId> {
        let mut given_up = Vec::new();
        for &(notification_id, notification) in &self.waiting {
            if self.packing != Packing::Gathered
                && recipient_of(context, id, notification).is_some()
            {
                break;
            }
            given_up.push(notification_id);
        }
        given_up
    }

    /// Those that share one message to `recipient`. A `resumed` message keeps its size.
    fn batch(
        &self,
        context: &MessageContext<'_>,
        recipient: &Recipient,
        resumed: Option<DeliveryId>,
    ) -> Vec<NotificationId> {
        let waiting = self.waiting.iter().copied();
        match recipient {
            Recipient::Mail(_) => {
                let count = resumed.map_or(usize::MAX, |delivery| delivery.count);
                waiting.take(count).map(|(id, _)| id).collect()
            }
            Recipient::Command(_) | Recipient::Webhook(_) => {
                let count = match resumed {
                    Some(delivery) => delivery.count,
                    None => capacity(context, compatible(context, waiting.clone())),
                };
                compatible(context, waiting).take(count).map(|(id, _)| id).collect()
            }
        }
    }
}

impl RecipientQueue {
    /// The candidates for the next message; `None` if all must wait.
    fn next<'s>(
        &mut self,
        context: &MessageContext<'s>,
        id: RecipientId,
        listed: &[RunId],
        now: Mono,
    ) -> Option<MessageCandidates<'s>> {
        let state = context.state;
        let each_run = context.settings.rules.iter().filter(|rule| rule.each_run);
        if each_run.flat_map(recipients).any(|to| to.id() == id) {
            let waiting = state.notifications().waiting(id).take(SHOWN_MAX).collect();
            return Some(MessageCandidates { packing: Packing::EachRun, waiting });
        }
        let (newest, _) = state.notifications().waiting(id).next_back()?;
        let first_report = waiting_reports(state, id).next();
        let resumes_report =
            first_report.is_some_and(|(first, _)| resumed(listed, first).is_some());
        if !resumes_report && let Some((first, _)) = waiting_gathered(state, id).next() {
            if first > self.released {
                self.release_if_due(state, id, newest, now);
            }
            if first <= self.released {
                let waiting = waiting_gathered(state, id).take(MESSAGE_MAX).collect();
                return Some(MessageCandidates { packing: Packing::Gathered, waiting });
            }
        }
        if first_report.is_none() {
            self.seen = newest;
            return None;
        }
        let waiting = waiting_reports(state, id).take(SHOWN_MAX).collect();
        Some(MessageCandidates { packing: Packing::Report, waiting })
    }

    /// Releases the notifications up to `newest` if the minute is over, or early for a recovery.
    fn release_if_due(
        &mut self,
        state: &State,
        id: RecipientId,
        newest: NotificationId,
        now: Mono,
    ) {
        let is_reminder = |(_, it): (_, &Notification)| it.kind == NotificationKind::Reminder;
        if self.open_at <= now
            && !self.awaits_reminders
            && waiting_gathered(state, id).all(is_reminder)
        {
            self.open_at = now + REMINDERS_GATHERED;
            self.awaits_reminders = true;
        } else if self.open_at <= now {
            self.awaits_reminders = false;
            self.open_at = now + GATHERED;
            self.went_early = false;
            self.released = newest;
        } else if !self.went_early
            && waiting_gathered(state, id).any(|(_, notification)| notification.kind.ends_alert())
        {
            self.went_early = true;
            self.released = newest;
        }
    }

    fn is_failing(&self) -> bool {
        match &self.message {
            Some(message) => message.is_failing,
            None => self.is_failing,
        }
    }
}

impl Outbox {
    /// The recipients for whom a message may begin.
    pub fn ready(&mut self, state: &State, now: Mono) -> Vec<RecipientId> {
        let notifications = state.notifications();
        self.mailboxes.retain(|id, mailbox| {
            mailbox.message.is_some() || mailbox.open_at > now || has_waiting(state, *id)
        });
        let mut ready = Vec::new();
        for id in notifications.recipients() {
            let mailbox = self.mailboxes.entry(id).or_default();
            let newest = notifications.waiting(id).next_back();
            let has_unseen = newest.is_some_and(|(newest, _)| newest > mailbox.seen);
            if mailbox.message.is_none() && (has_unseen || mailbox.open_at <= now) {
                ready.push(id);
            }
        }
        ready
    }

    /// Begins a message to one of the [`Outbox::ready`] recipients, unless its notifications must
    /// wait. `listed` are the processes that the launcher already knows. Returns notifications that
    /// nobody can get any more, because the job or its recipients have changed.
    pub fn begin(
        &mut self,
        context: &MessageContext<'_>,
        id: RecipientId,
        listed: &[RunId],
        now: Mono,
    ) -> Option<SettledNotifications> {
        let mailbox = self.mailboxes.get_mut(&id)?;
        let candidates = mailbox.next(context, id, listed, now)?;
        let packing = candidates.packing;
        let &(first, oldest) = candidates.waiting.first()?;
        let dropped = context.state.notifications().dropped(id);
        let Some(recipient) = candidates.recipient(context, id) else {
            return Some(SettledNotifications {
                recipient: id,
                notifications: candidates.without_recipient(context, id),
                dropped,
                delivered: false,
            });
        };
        let age = match packing {
            Packing::Gathered => Duration::ZERO,
            Packing::Report | Packing::EachRun => between(oldest.at, context.now),
        };
        let must_wait = packing == Packing::EachRun
            && age < ORDER_TIMEOUT
            && self.is_start_pending(context, first, oldest);
        let mailbox = self.mailboxes.get_mut(&id)?;
        if must_wait {
            mailbox.open_at = now + ORDER_EVERY;
            return None;
        }
        let resumed = resumed(listed, first);
        let notifications = match packing {
            Packing::Gathered => candidates.batch(context, &recipient, resumed),
            Packing::Report | Packing::EachRun => vec![first],
        };
        mailbox.seen = NotificationId(0);
        mailbox.message = Some(OpenMessage {
            recipient,
            queue: id,
            deferred: None,
            is_unconfirmed: false,
            notifications,
            dropped,
            attempt: resumed.map_or(1, |delivery| delivery.attempt),
            packing,
            is_failing: mailbox.is_failing,
            give_up_at: now + DELIVERY_TIMEOUT.saturating_sub(age),
            step: DeliveryStep::Due(now),
        });
        None
    }

    /// Whether the start of the run in `notification` is still on its way to another webhook.
    fn is_start_pending(
        &self,
        context: &MessageContext<'_>,
        id: NotificationId,
        notification: &Notification,
    ) -> bool {
        let Some(format) = &context.settings.start_webhook else { return false };
        let to = Recipient::Webhook(format.url.clone()).id();
        if notification.kind == NotificationKind::Start
            || self.mailboxes.get(&to).is_some_and(RecipientQueue::is_failing)
        {
            return false;
        }
        let waiting = context.state.notifications().waiting(to);
        let mut earlier = waiting.take_while(|(other_id, _)| *other_id < id);
        earlier.any(|(_, other)| {
            other.kind == NotificationKind::Start && other.run == notification.run
        })
    }

    /// The notifications in a message that was given up which must wait again: the alerts that
    /// last, and for a program also the ends of alerts, because it keeps them open.
    pub fn repeated(
        &self,
        state: &State,
        settled: &SettledNotifications,
        now: Wall,
    ) -> Vec<Notification> {
        let Some(message) = self.message_to(settled.recipient) else { return Vec::new() };
        if settled.delivered || message.packing != Packing::Gathered {
            return Vec::new();
        }
        let is_mail = matches!(message.recipient, Recipient::Mail(_));
        let mut repeated = Vec::new();
        for (id, notification) in message.shown(state) {
            let is_current = if notification.kind.ends_alert() {
                !is_mail
                    && open_alert(state, notification).is_none()
                    && between(notification.at, now) < END_TIMEOUT
            } else {
                let job = notification.subject().job().and_then(|id| state.job(id));
                let is_silenced = job.is_some_and(|job| job.silence_at(now).is_some());
                !is_silenced && has_begun_open_alert(state, settled.recipient, id, notification)
            };
            if is_current {
                repeated.push(notification.clone());
            }
        }
        repeated
    }

    /// The change by which a delivered mail waits again for its deferred addresses, if it has any.
    pub fn deferral(&self, settled: &SettledNotifications) -> Option<AddressChange> {
        let message = self.message_to(settled.recipient)?;
        Some(AddressChange::Deferred(settled.recipient, message.deferred.clone()?))
    }

    fn message_to(&self, id: RecipientId) -> Option<&OpenMessage> {
        self.mailboxes.get(&id)?.message.as_ref()
    }

    /// Counts notifications that are not sent.
    pub fn count_dropped(&mut self, cause: DropCause, count: u64) {
        if count > 0 {
            self.counts.dropped += count;
            self.log.add(cause, count);
        }
    }

    /// The numbers of dropped notifications that are to be logged now.
    pub fn take_dropped(&mut self, state: &State, now: Mono) -> BTreeMap<DropCause, u64> {
        let mut found = Vec::new();
        for (id, mailbox) in &self.mailboxes {
            let dropped = state.notifications().dropped(*id);
            let Some(message) = &mailbox.message else { continue };
            if dropped == 0 {
                continue;
            }
            let counted = self.counted.insert(*id, dropped).unwrap_or(0);
            let new = dropped.saturating_sub(counted);
            if new > 0 {
                found.push((message.recipient.label(), new));
            }
        }
        for (to, count) in found {
            self.count_dropped(DropCause::QueueFull(to), count.into());
        }
        self.log.take(now)
    }

    /// Whether there is nothing to send or to log, and no message is being sent.
    pub fn is_idle(&self, state: &State) -> bool {
        self.mailboxes.is_empty()
            && state.notifications().recipients().next().is_none()
            && self.log.due().is_none()
    }

    /// The open messages with the ids of their recipients.
    pub fn messages(&mut self) -> impl Iterator<Item = (RecipientId, &mut OpenMessage)> {
        let messages = self.mailboxes.iter_mut();
        messages.filter_map(|(id, mailbox)| Some((*id, mailbox.message.as_mut()?)))
    }

    /// The message that has been due for the longest time, unless too many are being delivered.
    pub fn next_due(&mut self, now: Mono) -> Option<&mut OpenMessage> {
        let (due_at, id) = self.first_attempt()?;
        if due_at > now {
            return None;
        }
        self.mailboxes.get_mut(&id)?.message.as_mut()
    }

    /// The earliest attempt for which there is room. Recipients that fail may do so slowly, so they
    /// get only a part of it.
    fn first_attempt(&self) -> Option<(Mono, RecipientId)> {
        let mut busy = 0;
        let mut busy_failing = 0;
        for mailbox in self.mailboxes.values() {
            if let Some(message) = &mailbox.message
                && matches!(message.step, DeliveryStep::Reads(_) | DeliveryStep::Runs(..))
            {
                busy += 1;
                busy_failing += usize::from(message.is_failing);
            }
        }
        if busy >= DELIVERIES_MAX {
            return None;
        }
        let mut first = None;
        for (&id, mailbox) in &self.mailboxes {
            if let Some(message) = &mailbox.message
                && let DeliveryStep::Due(due_at) = message.step
                && (!message.is_failing || busy_failing < RETRIES_MAX)
                && first.is_none_or(|(first_at, _)| due_at < first_at)
            {
                first = Some((due_at, id));
            }
        }
        first
    }

    /// The messages that were delivered or given up, for the next record.
    pub fn settled(&self) -> Vec<SettledNotifications> {
        let mut settled = Vec::new();
        for (&recipient, mailbox) in &self.mailboxes {
            if let Some(message) = &mailbox.message
                && let DeliveryStep::Ended { delivered } = message.step
            {
                let notifications = message.notifications.clone();
                let dropped = message.dropped;
                settled.push(SettledNotifications { recipient, notifications, dropped, delivered });
            }
        }
        settled
    }

    /// Stops trying to deliver the message to `id`. It begins again if a rule still names `id`.
    pub fn withdraw(&mut self, id: RecipientId) {
        if let Some(mailbox) = self.mailboxes.get_mut(&id) {
            mailbox.message.take_if(|message| !matches!(message.step, DeliveryStep::Ended { .. }));
        }
    }

    /// Forgets a message whose end is in an applied record, and counts its notifications.
    pub fn forget(&mut self, settled: &SettledNotifications) -> Option<OpenMessage> {
        let id = settled.recipient;
        let count = settled.notifications.len() as u64;
        if let Some(counted) = self.counted.remove(&id)
            && counted > settled.dropped
        {
            self.counted.insert(id, counted - settled.dropped);
        }
        let mailbox = self.mailboxes.entry(id).or_default();
        let message = mailbox.message.take_if(|open| open.notifications == settled.notifications);
        let Some(message) = message else {
            self.count_dropped(DropCause::NoRecipient, count);
            return None;
        };
        mailbox.is_failing = message.is_failing;
        let unshown = message.unshown() as u64;
        if settled.delivered && !message.is_unconfirmed {
            self.counts.delivered += count - unshown;
        } else {
            self.counts.failed += count - unshown;
        }
        self.count_dropped(DropCause::QueueFull(message.recipient.label()), unshown);
        Some(message)
    }

    /// When the next attempt to deliver a message begins, or has failed because nobody has heard of
    /// it.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let late = self.mailboxes.values().filter_map(|one| match one.message.as_ref()?.step {
            DeliveryStep::Runs(_, late_at) => Some(late_at),
            DeliveryStep::Due(_) | DeliveryStep::Reads(_) | DeliveryStep::Ended { .. } => None,
        });
        late.chain(self.first_attempt().map(|(at, _)| at)).min()
    }

    /// When [`Outbox::ready`] or [`Outbox::take_dropped`] must be called.
    pub fn next_opening(&self, state: &State) -> Option<Mono> {
        self.mailboxes
            .iter()
            .filter(|&(&id, mailbox)| mailbox.message.is_none() && has_waiting(state, id))
            .map(|(_, mailbox)| mailbox.open_at)
            .chain(self.log.due())
            .min()
    }
}

fn has_waiting(state: &State, id: RecipientId) -> bool {
    state.notifications().waiting(id).next().is_some()
}

fn waiting_reports(
    state: &State,
    id: RecipientId,
) -> impl Iterator<Item = (NotificationId, &Notification)> {
    state.notifications().waiting(id).filter(|(_, notification)| notification.report.is_some())
}

/// The waiting notifications that may share a message: all but reports.
fn waiting_gathered(
    state: &State,
    id: RecipientId,
) -> impl Iterator<Item = (NotificationId, &Notification)> {
    state.notifications().waiting(id).filter(|(_, notification)| notification.report.is_none())
}

/// The address for a notification that waits under `id`.
fn recipient_of(
    context: &MessageContext<'_>,
    id: RecipientId,
    notification: &Notification,
) -> Option<Recipient> {
    let ends_alert = notification.kind.ends_alert();
    context.state.recipient(&context.settings.rules, (notification.job, id), ends_alert)
}

/// The alert about the subject of `notification` that is open for its recipient, apart from misses.
fn open_alert<'s>(state: &'s State, notification: &Notification) -> Option<&'s NotifiedAlert> {
    state.notifications().alert(notification.subject(), notification.recipient)
}

/// Whether the notification `id` has begun an alert that is still open for `recipient`.
fn has_begun_open_alert(
    state: &State,
    recipient: RecipientId,
    id: NotificationId,
    notification: &Notification,
) -> bool {
    let began_with_it =
        |alert: &NotifiedAlert| alert.first == id && alert.kind == notification.kind;
    // A later failure of the alert is about further nodes or values, which no other message tells.
    let goes_on_with_it = |alert: &NotifiedAlert| {
        notification.first == Some(alert.first)
            && [alert.kind, notification.kind] == [NotificationKind::Failure; 2]
    };
    if notification.recipient == recipient
        && open_alert(state, notification)
            .is_some_and(|it| began_with_it(it) || goes_on_with_it(it))
    {
        return true;
    }
    let Some(job) = notification.subject().job() else { return false };
    let mut misses = state.notifications().notified_misses(job);
    misses.any(|((_, to), alert)| to == recipient && began_with_it(alert))
}

/// The last attempt for the message from `first` on, if this node was sending it before a restart.
fn resumed(listed: &[RunId], first: NotificationId) -> Option<DeliveryId> {
    listed.iter().filter_map(|run| DeliveryId::of_run(*run)).rfind(|id| id.first == first)
}
