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

use bellwether_base::exec::{DELIVERY, is_delivery};
use bellwether_base::ident::{Index, Instance, NodeId, NotificationId, RecipientId, RunId};
use bellwether_base::time::{Mono, Wall};
use bellwether_core::job::NotificationKind;
use bellwether_core::job::fields::recipient::{Recipient, recipients};
use bellwether_core::store::{
    AddressChange, Notification, NotifiedAlert, SettledNotifications, State,
};

use super::batch::{capacity, compatible};
use super::context::MessageContext;
use super::dropped::{DropCause, DropLog};
use super::readable::between;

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
/// How long it is tried to tell a program that an alert has ended.
const END_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);
/// How long the report of a run's end waits for that of its start, and how often it looks.
const ORDER_TIMEOUT: Duration = Duration::from_secs(60);
const ORDER_EVERY: Duration = Duration::from_secs(1);
/// Most messages that are being delivered at the same time, and most of them to recipients whose
/// last attempt has failed.
pub(super) const DELIVERIES_MAX: usize = 32;
pub(super) const RETRIES_MAX: usize = 16;
/// Most notifications that one message settles.
pub const MESSAGE_MAX: usize = 9_000;
/// Most notifications that a mail is made from. It only counts the others.
const SHOWN_MAX: usize = 1_000;

/// The messages that are being sent.
#[derive(Debug, Default)]
pub struct Outbox {
    mailboxes: BTreeMap<RecipientId, Mailbox>,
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
    /// Those that were given up.
    pub failed: u64,
    /// Those that were not sent, see [`DropCause`].
    pub dropped: u64,
}

#[derive(Debug, Default)]
struct Mailbox {
    /// When the next message may go.
    open_at: Mono,
    /// Whether a recovery has gone early since the last message.
    went_early: bool,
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
    /// The notifications in it, oldest first.
    pub notifications: Vec<NotificationId>,
    /// How many dropped notifications it settles.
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
    /// [`each_run`](bellwether_core::job::NotificationRule::each_run).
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

    /// The notifications that it shows, and how many more it counts.
    pub fn content<'s>(&self, state: &'s State) -> (Vec<(NotificationId, &'s Notification)>, u32) {
        let notifications = state.notifications();
        let to = self.queue;
        let shown = self.notifications.iter().take(SHOWN_MAX);
        let shown = shown.filter_map(|id| Some((*id, notifications.get(to, *id)?))).collect();
        let dropped = self.dropped.saturating_add(self.unshown() as u32);
        (shown, if self.packing == Packing::Gathered { dropped } else { 0 })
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
}

impl Mailbox {
    /// The candidates for the next message, oldest first; `None` if all must wait.
    fn next<'s>(
        &mut self,
        context: &MessageContext<'s>,
        id: RecipientId,
        listed: &[RunId],
        now: Mono,
    ) -> Option<(Packing, Vec<(NotificationId, &'s Notification)>)> {
        let waiting = || context.state.notifications().waiting(id);
        let each_run = context.settings.rules.iter().filter(|rule| rule.each_run);
        if each_run.flat_map(recipients).any(|to| to.id() == id) {
            return Some((Packing::EachRun, waiting().take(SHOWN_MAX).collect()));
        }
        let reports = || waiting().filter(|(_, one)| one.report.is_some());
        let gathered = || waiting().filter(|(_, one)| one.report.is_none());
        let newest = waiting().next_back()?.0;
        let report = reports().next().map(|(first, _)| first);
        let is_resumed = report.is_some_and(|first| resumed(listed, first).is_some());
        let has_end = || gathered().any(|(_, one)| one.kind.ends_alert());
        if !is_resumed && let Some((first, _)) = gathered().next() {
            if first > self.released && self.open_at <= now {
                self.open_at = now + GATHERED;
                self.went_early = false;
                self.released = newest;
            } else if first > self.released && !self.went_early && has_end() {
                self.went_early = true;
                self.released = newest;
            }
            if first <= self.released {
                return Some((Packing::Gathered, gathered().take(MESSAGE_MAX).collect()));
            }
        }
        if report.is_none() {
            self.seen = newest;
            return None;
        }
        Some((Packing::Report, reports().take(SHOWN_MAX).collect()))
    }

    fn is_failing(&self) -> bool {
        self.message.as_ref().map_or(self.is_failing, |message| message.is_failing)
    }
}

impl Outbox {
    /// The recipients for whom a message may begin.
    pub fn ready(&mut self, state: &State, now: Mono) -> Vec<RecipientId> {
        let notifications = state.notifications();
        let is_used = |mailbox: &Mailbox| mailbox.message.is_some() || mailbox.open_at > now;
        self.mailboxes
            .retain(|id, mailbox| is_used(mailbox) || notifications.waiting(*id).next().is_some());
        let is_ready = |id: &RecipientId| {
            let mailbox = self.mailboxes.entry(*id).or_default();
            let newest = notifications.waiting(*id).next_back();
            let has_events = newest.is_some_and(|(newest, _)| newest > mailbox.seen);
            mailbox.message.is_none() && (has_events || mailbox.open_at <= now)
        };
        notifications.recipients().filter(is_ready).collect()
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
        let (packing, waiting) = self.mailboxes.get_mut(&id)?.next(context, id, listed, now)?;
        let &(first, oldest) = waiting.first()?;
        let dropped = context.state.notifications().dropped(id);
        let address = |(_, one): &(_, &Notification)| {
            context.state.recipient(&context.settings.rules, (one.job, id), one.kind.ends_alert())
        };
        let is_unmerged = packing != Packing::Gathered;
        let candidates = if is_unmerged { &waiting[..1] } else { &waiting };
        let Some(recipient) = candidates.iter().find_map(address) else {
            let unwanted = waiting.iter().take_while(|one| !is_unmerged || address(one).is_none());
            let recipient = id;
            let notifications = unwanted.map(|(id, _)| *id).collect();
            let delivered = false;
            return Some(SettledNotifications { recipient, notifications, dropped, delivered });
        };
        let age = if is_unmerged { between(oldest.at, context.now) } else { Duration::ZERO };
        let must_wait = age < ORDER_TIMEOUT && self.overtakes_start(context, first, oldest);
        let mailbox = self.mailboxes.get_mut(&id)?;
        if must_wait && packing == Packing::EachRun {
            mailbox.open_at = now + ORDER_EVERY;
            return None;
        }
        let resumed = resumed(listed, first);
        let count = resumed.map(|delivery| delivery.count);
        let notifications: Vec<_> = match recipient {
            _ if is_unmerged => vec![(first, oldest)],
            Recipient::Mail(_) => waiting.into_iter().take(count.unwrap_or(usize::MAX)).collect(),
            Recipient::Command(_) | Recipient::Webhook(_) => {
                let batch = || compatible(context, waiting.iter().copied());
                batch().take(count.unwrap_or_else(|| capacity(context, batch()))).collect()
            }
        };
        mailbox.seen = NotificationId(0);
        mailbox.message = Some(OpenMessage {
            recipient,
            queue: id,
            deferred: None,
            notifications: notifications.into_iter().map(|(id, _)| id).collect(),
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
    fn overtakes_start(
        &self,
        context: &MessageContext<'_>,
        id: NotificationId,
        notification: &Notification,
    ) -> bool {
        let Some(format) = &context.settings.start_webhook else { return false };
        let to = Recipient::Webhook(format.url.clone()).id();
        let earlier = context.state.notifications().waiting(to).take_while(|(one, _)| *one < id);
        let mut starts = earlier.filter(|(_, one)| one.kind == NotificationKind::Start);
        notification.kind != NotificationKind::Start
            && !self.mailboxes.get(&to).is_some_and(Mailbox::is_failing)
            && starts.any(|(_, start)| start.run == notification.run)
    }

    /// The notifications in a message that was given up which must wait again: the alerts that
    /// last, and for a program also the ends of alerts, because it keeps them open.
    pub fn repeated(
        &self,
        state: &State,
        settled: &SettledNotifications,
        now: Wall,
    ) -> Vec<Notification> {
        let message = self.mailboxes.get(&settled.recipient).and_then(|one| one.message.as_ref());
        let is_given_up = |it: &&OpenMessage| !settled.delivered && it.packing == Packing::Gathered;
        let Some(message) = message.filter(is_given_up) else { return Vec::new() };
        let known = state.notifications();
        let is_mail = matches!(message.recipient, Recipient::Mail(_));
        let mut repeated = Vec::new();
        for (id, one) in message.content(state).0 {
            let alert = known.notified(one.job).find(|(to, _)| *to == one.recipient);
            let is_current = if one.kind.ends_alert() {
                !is_mail && alert.is_none() && between(one.at, now) < END_TIMEOUT
            } else {
                let misses = known.notified_misses(one.job).map(|((_, to), it)| (to, it));
                let is_begun_by_it = |(to, it): (RecipientId, &NotifiedAlert)| {
                    to == settled.recipient && it.first == id && it.kind == one.kind
                };
                let is_silenced = state.job(one.job).is_some_and(|it| it.silence_at(now).is_some());
                alert.into_iter().chain(misses).any(is_begun_by_it) && !is_silenced
            };
            if is_current {
                repeated.push(one.clone());
            }
        }
        repeated
    }

    /// The change by which a delivered mail waits again for its deferred addresses, if it has any.
    pub fn deferral(&self, settled: &SettledNotifications) -> Option<AddressChange> {
        let message = self.mailboxes.get(&settled.recipient)?.message.as_ref()?;
        Some(AddressChange::Deferred(settled.recipient, message.deferred.clone()?))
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
            let new = dropped.saturating_sub(self.counted.insert(*id, dropped).unwrap_or(0));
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
        let (_, id) = self.first_attempt().filter(|(at, _)| *at <= now)?;
        self.mailboxes.get_mut(&id)?.message.as_mut()
    }

    /// The earliest attempt for which there is room. Recipients that fail may do so slowly, so they
    /// get only a part of it.
    fn first_attempt(&self) -> Option<(Mono, RecipientId)> {
        let all =
            || self.mailboxes.iter().filter_map(|(id, one)| Some((id, one.message.as_ref()?)));
        let busy = all().filter(|(_, message)| {
            matches!(message.step, DeliveryStep::Reads(_) | DeliveryStep::Runs(..))
        });
        let (busy, failing) = busy.fold((0, 0), |(busy, failing), (_, message)| {
            (busy + 1, failing + usize::from(message.is_failing))
        });
        let has_room = |message: &OpenMessage| {
            busy < DELIVERIES_MAX && (!message.is_failing || failing < RETRIES_MAX)
        };
        let due = all().filter_map(|(id, message)| match message.step {
            DeliveryStep::Due(at) if has_room(message) => Some((at, *id)),
            _ => None,
        });
        due.min()
    }

    /// The messages that were delivered or given up, for the next record.
    pub fn settled(&self) -> Vec<SettledNotifications> {
        let ended = self.mailboxes.iter().filter_map(|(id, mailbox)| {
            let message = mailbox.message.as_ref()?;
            let DeliveryStep::Ended { delivered } = message.step else { return None };
            let notifications = message.notifications.clone();
            let dropped = message.dropped;
            Some(SettledNotifications { recipient: *id, notifications, dropped, delivered })
        });
        ended.collect()
    }

    /// Forgets a message that an applied record has settled, and counts its notifications.
    pub fn forget(&mut self, settled: &SettledNotifications) -> Option<OpenMessage> {
        let id = settled.recipient;
        let count = settled.notifications.len() as u64;
        let left = self.counted.remove(&id).map(|counted| counted.saturating_sub(settled.dropped));
        if let Some(left) = left
            && left > 0
        {
            self.counted.insert(id, left);
        }
        let mailbox = self.mailboxes.entry(id).or_default();
        let is_settled = |message: &mut OpenMessage| message.notifications == settled.notifications;
        let Some(message) = mailbox.message.take_if(is_settled) else {
            self.count_dropped(DropCause::NoRecipient, count);
            return None;
        };
        mailbox.is_failing = message.is_failing;
        let unshown = message.unshown() as u64;
        if settled.delivered {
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
        let closed = self.mailboxes.iter().filter(|(_, mailbox)| mailbox.message.is_none());
        let waiting = closed.filter(|(id, _)| state.notifications().waiting(**id).next().is_some());
        waiting.map(|(_, mailbox)| mailbox.open_at).chain(self.log.due()).min()
    }
}

/// The last attempt for the message from `first` on, if this node was sending it before a restart.
fn resumed(listed: &[RunId], first: NotificationId) -> Option<DeliveryId> {
    listed.iter().filter_map(|run| DeliveryId::of_run(*run)).rfind(|id| id.first == first)
}
