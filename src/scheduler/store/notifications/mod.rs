//! The notifications that wait for delivery, and the open alerts that each recipient knows of.
//!
//! The leader decides each notification once, and the decision is a record. So a new leader sends
//! what is still waiting, repeats nothing, and knows whom to notify of a recovery. A notification
//! leaves the state when it is delivered or given up.

mod addresses;
mod subject;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bellwether_base::codec::{
    Codec, DecodeError, Decoded, Decoder, Encoder, Printed, fields, variants,
};
use bellwether_base::ident::{Index, JobId, NodeId, NotificationId, RecipientId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::fields::notify::EventRole;
use bellwether_job::{Feature, NotificationKind};

use super::State;
use super::record::problem::ProblemId;
use super::record::report::RunReport;
pub use addresses::{AddressChange, SUBSCRIPTIONS_MAX, Subscriber, Subscription};
use addresses::{DEFERRED_MAX, GIVEN_UP_MAX, GivenUp, deferred_id};
pub use subject::Subject;

/// Maximum number of notifications that wait for one recipient. Beyond it, notifications are only
/// counted, except the ends of alerts.
pub const WAITING_MAX: usize = 20_000;
/// Notifications about single runs are only counted from this number on, to leave room for alerts.
pub const RUNS_WAITING_MAX: usize = 10_000;
/// The limit for all notifications while a server is older than [`Feature::Reports`].
const OLD_WAITING_MAX: usize = 1_000;
/// Maximum number of open alerts, counted once for each recipient. Beyond it, further alerts are
/// not sent. The alerts about missed due times have a separate limit of the same size.
pub(crate) const NOTIFIED_MAX: usize = 100_000;
/// The limit for notifications that end an alert: a full queue has room for the end of each one.
const ENDS_WAITING_MAX: usize = WAITING_MAX + NOTIFIED_MAX;

/// A [`Subject::stored`] and a recipient.
type AlertKey = (JobId, RecipientId);

/// One notification to one recipient about one job, node or standing problem.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notification {
    /// The job, or the id that stands for a node or a standing problem.
    pub job: JobId,
    /// The recipient.
    pub recipient: RecipientId,
    /// The event.
    pub kind: NotificationKind,
    /// The time of the event.
    pub at: Wall,
    /// When the alert began; equal to `at` if the notification is not about an alert.
    pub since: Wall,
    /// The number of failures in a row. For `Missed`, the number of missed due times, or 0 for a
    /// lost run. For a node, the code of its impairment.
    pub count: u32,
    /// The run that has caused the event, if any.
    pub run: Option<RunId>,
    /// A copy of that run, which the history may drop before the message is sent. Only a *report*
    /// has one: a notification about one run that is sent alone and changes no alert.
    pub report: Option<Box<RunReport>>,
    /// The first notification about the same alert; `None` if this is the first.
    pub first: Option<NotificationId>,
}

/// An open alert that a recipient knows of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotifiedAlert {
    /// The event that has begun or last changed it: `Missed`, `Silent`, or one for which
    /// [`NotificationKind::is_alert`] is true.
    pub kind: NotificationKind,
    /// When the alert began.
    pub since: Wall,
    /// When the recipient was last notified.
    pub at: Wall,
    /// The first notification about this alert.
    pub first: NotificationId,
}

/// The notifications of one message that was delivered or given up. They no longer wait.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledNotifications {
    /// The recipient.
    pub recipient: RecipientId,
    /// The notifications.
    pub notifications: Vec<NotificationId>,
    /// How many of the [`Notifications::dropped`] ones the message has counted.
    pub dropped: u32,
    /// Whether the message was delivered. If not, the recipient does not know of the alert.
    pub delivered: bool,
}

/// A record about notifications.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NotificationChanges {
    /// Notifications have been decided for all events until this time.
    pub until: Wall,
    /// The messages that were delivered or given up. They are applied before `decided`.
    pub settled: Vec<SettledNotifications>,
    /// The alerts that end without a notification.
    pub forgotten: Vec<(JobId, RecipientId)>,
    /// New notifications.
    pub decided: Vec<Notification>,
    /// The new [`Notifications::position`]; `None` leaves it as it is.
    pub position: Option<RunPosition>,
    /// New subscriptions, and the addresses that a mail server has deferred.
    pub addresses: Vec<AddressChange>,
}

/// Up to which record the notifications about single runs are decided.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunPosition {
    /// The last record whose events are all decided.
    pub index: Index,
    /// A fingerprint of the rules in the settings of the leader.
    pub defaults: u64,
}

impl Notification {
    /// A notification of an event `at` this time, without a run, a count or an earlier alert.
    pub fn new(subject: Subject, recipient: RecipientId, kind: NotificationKind, at: Wall) -> Self {
        let job = subject.stored();
        Self { job, recipient, kind, at, since: at, count: 0, run: None, report: None, first: None }
    }

    /// What it is about.
    pub fn subject(&self) -> Subject {
        Subject::from_stored(self.job)
    }
}

impl NotificationChanges {
    /// Whether only servers with [`Feature::Reports`] can read the record.
    pub(crate) fn needs_reports(&self) -> bool {
        let is_new = |one: &Notification| {
            one.report.is_some() || one.kind.traits().schema >= Feature::Reports.schema()
        };
        self.position.is_some() || !self.addresses.is_empty() || self.decided.iter().any(is_new)
    }
}

/// The notifications in the state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notifications {
    until: Wall,
    last: NotificationId,
    position: Option<RunPosition>,
    waiting: BTreeMap<RecipientId, WaitingNotifications>,
    notified: BTreeMap<AlertKey, NotifiedAlert>,
    /// The alerts about [`Subject::Misses`]. An outage can cause one for each job, so they must
    /// not count against the limit of the others.
    misses: BTreeMap<AlertKey, NotifiedAlert>,
    /// Each subscription, with the newest notification that ends its alert.
    subscriptions: BTreeMap<AlertKey, (Subscription, Option<NotificationId>)>,
    /// For each queue of deferred mail in `waiting`, its addresses.
    deferred: BTreeMap<RecipientId, String>,
    given_up: BTreeMap<RecipientId, GivenUp>,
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

    /// Up to which record the notifications about single runs are decided; `None` if no rule has
    /// requested any.
    pub fn position(&self) -> Option<RunPosition> {
        self.position
    }

    /// The recipients for whom at least one notification waits. Dropped ones do not count.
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

    /// The notification `id`, if it waits for `recipient`.
    pub fn get(&self, recipient: RecipientId, id: NotificationId) -> Option<&Notification> {
        self.waiting.get(&recipient)?.notifications.get(&id)
    }

    /// How many notifications for a recipient were dropped since the last message to it, because
    /// its queue was full.
    pub fn dropped(&self, recipient: RecipientId) -> u32 {
        self.waiting.get(&recipient).map_or(0, |waiting| waiting.dropped)
    }

    /// The alert about `subject` that `to` knows of, other than one about missed due times.
    pub fn alert(&self, subject: Subject, to: RecipientId) -> Option<&NotifiedAlert> {
        self.notified.get(&subject.key(to)).filter(|alert| alert.kind != NotificationKind::Missed)
    }

    /// The recipients that know of an alert of `job`, other than one about missed due times.
    pub fn notified(&self, job: JobId) -> impl Iterator<Item = (RecipientId, &NotifiedAlert)> {
        let known = self.notified.range(keys_of(job));
        let alerts = known.filter(|(_, notified)| notified.kind != NotificationKind::Missed);
        alerts.map(|((_, recipient), notified)| (*recipient, notified))
    }

    /// The alerts about missed due times of `job`, each with the key that ends it in
    /// [`NotificationChanges::forgotten`]. Before [`Feature::Outcomes`], that is the key of the
    /// job's own alert.
    pub fn notified_misses(&self, job: JobId) -> impl Iterator<Item = (AlertKey, &NotifiedAlert)> {
        let known = self.misses.range(keys_of(Subject::Misses(job).stored()));
        let known = known.chain(self.notified.range(keys_of(job)));
        let misses = known.filter(|(_, notified)| notified.kind == NotificationKind::Missed);
        misses.map(|(key, notified)| (*key, notified))
    }

    /// The jobs with an open alert, also one about missed due times. A job may be repeated.
    pub fn alerted_jobs(&self) -> impl Iterator<Item = JobId> + '_ {
        let keys = self.notified.keys().chain(self.misses.keys());
        keys.filter_map(|(subject, _)| Subject::from_stored(*subject).job())
    }

    /// The alerts of nodes that recipients know of.
    pub fn node_alerts(&self) -> impl Iterator<Item = (NodeId, RecipientId, &NotifiedAlert)> {
        let alerts = self.notified.range(Subject::Node(NodeId::MIN).key(RecipientId(0))..);
        alerts.filter_map(|(&(subject, to), alert)| match Subject::from_stored(subject) {
            Subject::Node(node) => Some((node, to, alert)),
            _ => None,
        })
    }

    /// The alerts of standing problems that recipients know of.
    pub fn problem_alerts(&self) -> impl Iterator<Item = (ProblemId, RecipientId, &NotifiedAlert)> {
        let alerts = self.notified.range(Subject::Problem(ProblemId(0)).key(RecipientId(0))..);
        alerts.filter_map(|(&(subject, to), alert)| match Subject::from_stored(subject) {
            Subject::Problem(problem) => Some((problem, to, alert)),
            _ => None,
        })
    }

    /// Applies a record with the time `wall` in a cluster with `schema`.
    pub(super) fn apply(&mut self, changes: NotificationChanges, wall: Wall, schema: u16) {
        let NotificationChanges { until, settled, forgotten, decided, position, addresses } =
            changes;
        self.position = position.or(self.position);
        self.until = self.until.max(until);
        let mut changed = forgotten.clone();
        for change in addresses {
            match change {
                AddressChange::Subscribed(job, to, subscription) => {
                    self.subscribe((job, to), subscription);
                    changed.push((job, to));
                }
                AddressChange::Deferred(to, addresses) => {
                    let message = settled.iter().find(|settled| settled.recipient == to);
                    if let Some(message) = message {
                        self.defer(message, &addresses);
                    }
                }
            }
        }
        for settled in settled {
            if Feature::Reports.is_in(schema) {
                self.note_result(&settled, wall);
            }
            self.settle(settled, &mut changed);
        }
        for key @ (subject, _) in forgotten {
            self.known_about(Subject::from_stored(subject)).remove(&key);
        }
        for notification in decided {
            changed.push((notification.job, notification.recipient));
            self.add(notification, wall, schema);
        }
        for key in changed {
            self.release(key);
        }
    }

    fn settle(&mut self, settled: SettledNotifications, changed: &mut Vec<AlertKey>) {
        let SettledNotifications { recipient, notifications, dropped, delivered } = settled;
        let Some(waiting) = self.waiting.get_mut(&recipient) else { return };
        waiting.dropped = waiting.dropped.saturating_sub(dropped);
        for id in notifications {
            let Some(notification) = waiting.notifications.remove(&id) else { continue };
            let key = (notification.job, recipient);
            changed.push(key);
            if delivered {
                continue;
            }
            // The recipient does not know of an alert that this notification has begun.
            let subject = notification.subject();
            let of_misses = subject.job().map_or(subject, Subject::Misses).key(recipient);
            for (known, key) in [(&mut self.notified, key), (&mut self.misses, of_misses)] {
                if known.get(&key).is_some_and(|notified| notified.first == id) {
                    known.remove(&key);
                }
            }
        }
        let is_over = waiting.notifications.is_empty();
        if is_over && (self.deferred.remove(&recipient).is_some() || waiting.dropped == 0) {
            self.waiting.remove(&recipient);
        }
    }

    fn add(&mut self, notification: Notification, wall: Wall, schema: u16) {
        self.last.0 += 1;
        let id = self.last;
        if notification.report.is_none() {
            self.change_alert(id, &notification, wall, schema);
        }
        let max = match notification.kind.traits().role {
            EventRole::SilentAlert => return,
            _ if !Feature::Reports.is_in(schema) => OLD_WAITING_MAX,
            _ if notification.report.is_some() => RUNS_WAITING_MAX,
            EventRole::Run => RUNS_WAITING_MAX,
            EventRole::End => ENDS_WAITING_MAX,
            _ => WAITING_MAX,
        };
        self.enqueue(notification.recipient, notification, max);
    }

    /// Adds `notification` under the newest id, or counts it as dropped if the queue has `max`.
    fn enqueue(&mut self, queue: RecipientId, notification: Notification, max: usize) {
        let waiting = self.waiting.entry(queue).or_default();
        if waiting.notifications.len() < max {
            waiting.notifications.insert(self.last, notification);
        } else {
            waiting.dropped = waiting.dropped.saturating_add(1);
        }
    }

    fn known_about(&mut self, subject: Subject) -> &mut BTreeMap<AlertKey, NotifiedAlert> {
        match subject {
            Subject::Job(_) | Subject::Node(_) | Subject::Problem(_) => &mut self.notified,
            Subject::Misses(_) => &mut self.misses,
        }
    }

    fn change_alert(&mut self, id: NotificationId, new: &Notification, wall: Wall, schema: u16) {
        let Notification { recipient, kind, since, count, first, .. } = *new;
        let is_apart = kind == NotificationKind::Missed && Feature::Outcomes.is_in(schema);
        let subject = match new.subject() {
            Subject::Job(job) if is_apart => Subject::Misses(job),
            subject => subject,
        };
        let key = subject.key(recipient);
        let known = self.known_about(subject);
        match kind.traits().role {
            EventRole::Alert | EventRole::SilentAlert => {
                if known.len() < NOTIFIED_MAX || known.contains_key(&key) {
                    let first = first.unwrap_or(id);
                    known.insert(key, NotifiedAlert { kind, since, at: wall, first });
                }
            }
            EventRole::Reminder => {
                if let Some(notified) = known.get_mut(&key) {
                    notified.at = wall;
                }
            }
            EventRole::End => {
                known.remove(&key);
                self.subscriptions.entry(key).and_modify(|(_, end)| *end = Some(id));
            }
            // A lost run says nothing about missed due times.
            EventRole::Miss if is_apart && count == 0 => {}
            EventRole::Miss if known.len() < NOTIFIED_MAX => {
                known.entry(key).or_insert(NotifiedAlert { kind, since, at: wall, first: id });
            }
            EventRole::Miss | EventRole::Run | EventRole::Test => {}
        }
    }

    /// The parts of a snapshot, in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = NotificationEntry> + '_ {
        let head = (self.until, self.last) != (Wall(0), NotificationId(0));
        let head = head.then_some(NotificationEntry::Head(self.until, self.last));
        let waiting = self.waiting.iter().flat_map(|(recipient, waiting)| {
            let dropped = NotificationEntry::Dropped(*recipient, waiting.dropped);
            let dropped = (waiting.dropped > 0).then_some(dropped);
            let addresses = self.deferred.get(recipient);
            let notifications =
                waiting.notifications.iter().map(move |(id, one)| match addresses {
                    Some(addresses) => {
                        NotificationEntry::Deferred(addresses.clone(), *id, one.clone())
                    }
                    None => NotificationEntry::Waiting(*id, one.clone()),
                });
            notifications.chain(dropped)
        });
        let notified =
            self.notified.iter().chain(&self.misses).map(|((job, to), notified)| {
                NotificationEntry::NotifiedAlert(*job, *to, *notified)
            });
        let position = self.position.map(NotificationEntry::Position);
        let subscriptions = self.subscriptions.iter().map(|(key, (subscription, end))| {
            NotificationEntry::Subscription(*key, subscription.clone(), *end)
        });
        let given_up =
            self.given_up.iter().map(|(to, one)| NotificationEntry::GivenUp(*to, one.clone()));
        let first = head.into_iter().chain(position).chain(waiting).chain(notified);
        first.chain(subscriptions).chain(given_up)
    }

    /// Adds a part of a snapshot. Returns whether it may follow the parts before.
    pub(super) fn restore(&mut self, entry: NotificationEntry) -> bool {
        match entry {
            NotificationEntry::Head(until, last) => {
                let is_first = *self == Self::default();
                self.until = until;
                self.last = last;
                is_first
            }
            NotificationEntry::Position(position) => self.position.replace(position).is_none(),
            NotificationEntry::Waiting(id, notification) => {
                self.restore_waiting(notification.recipient, id, notification)
            }
            NotificationEntry::Deferred(addresses, id, notification) => {
                let queue = deferred_id(&addresses);
                self.deferred.insert(queue, addresses);
                self.restore_waiting(queue, id, notification) && self.deferred.len() <= DEFERRED_MAX
            }
            NotificationEntry::Subscription(key, subscription, end) => {
                self.subscriptions.insert(key, (subscription, end)).is_none()
                    && self.subscriptions.len() <= SUBSCRIPTIONS_MAX
            }
            NotificationEntry::GivenUp(to, one) => {
                self.given_up.insert(to, one).is_none() && self.given_up.len() <= GIVEN_UP_MAX
            }
            NotificationEntry::Dropped(recipient, count) => {
                let waiting = self.waiting.entry(recipient).or_default();
                std::mem::replace(&mut waiting.dropped, count) == 0 && count > 0
            }
            NotificationEntry::NotifiedAlert(job, recipient, notified) => {
                let key = (job, recipient);
                let known = self.known_about(Subject::from_stored(job));
                let follows = known.last_key_value().is_none_or(|(last, _)| *last < key);
                known.insert(key, notified);
                follows && known.len() <= NOTIFIED_MAX && notified.first <= self.last
            }
        }
    }

    fn restore_waiting(
        &mut self,
        queue: RecipientId,
        id: NotificationId,
        one: Notification,
    ) -> bool {
        let waiting = &mut self.waiting.entry(queue).or_default().notifications;
        let follows = waiting.last_key_value().is_none_or(|(last, _)| *last < id);
        waiting.insert(id, one);
        follows && id <= self.last && waiting.len() <= ENDS_WAITING_MAX
    }
}

/// The keys of all recipients of `subject`.
fn keys_of(subject: JobId) -> RangeInclusive<AlertKey> {
    (subject, RecipientId(0))..=(subject, RecipientId(u64::MAX))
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
    /// See [`Notifications::position`].
    Position(RunPosition),
    /// A subscription, and the newest notification that ends its alert.
    Subscription(AlertKey, Subscription, Option<NotificationId>),
    /// A notification that waits for these deferred addresses.
    Deferred(String, NotificationId, Notification),
    /// See [`Notifications::given_up`].
    GivenUp(RecipientId, GivenUp),
}

variants!(NotificationEntry "notification entry" {
    Head = 0 (until, last),
    Waiting = 1 (id, notification as "notice"),
    Dropped = 2 (recipient, count),
    NotifiedAlert = 3 (job, recipient, notified as "told"),
    Position = 4 (position),
    Subscription = 5 (key, subscription, end),
    Deferred = 6 (addresses, id, notification as "notice"),
    GivenUp = 7 (recipient, given_up),
});

/// Marks a report. It takes the place of the 0 or 1 with which the optional `run` begins.
const REPORT: u8 = 2;

impl Codec for Notification {
    fn encode(&self, out: &mut Encoder) {
        let Self { job, recipient, kind, at, since, count, run, report, first } = self;
        out.put(job).put(recipient).put(kind).put(at).put(since).put(count);
        match report {
            Some(report) => out.u8(REPORT).put(report),
            None => out.put(run),
        };
        out.put(first);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (job, recipient, kind) = input.get()?;
        let (at, since, count) = input.get()?;
        let (run, report) = if input.clone().u8()? == REPORT {
            let (_, report): (u8, Box<RunReport>) = input.get()?;
            (Some(report.run), Some(report))
        } else {
            (input.get()?, None)
        };
        Ok(Self { job, recipient, kind, at, since, count, run, report, first: input.get()? })
    }

    fn show(&self) -> Printed {
        let fields = [
            ("job_id", self.job.show()),
            ("recipient", self.recipient.show()),
            ("kind", self.kind.show()),
            ("at", self.at.show()),
            ("since", self.since.show()),
            ("count", self.count.show()),
            ("run", self.run.show()),
            ("first", self.first.show()),
        ];
        Printed::Fields(fields.map(|(name, value)| (name.to_owned(), value)).into())
    }
}

fields!(RunPosition { index, defaults });
fields!(NotifiedAlert { kind, since, at, first } check NotifiedAlert::check);
fields!(SettledNotifications { recipient, notifications as "notices", dropped, delivered });
fields!(NotificationChanges {
    until, settled, forgotten as _, decided, position: AtEnd, addresses: Marked,
});

/// Encodes the position only if there is one, because older schemas lack it.
enum AtEnd {}

impl AtEnd {
    fn encode(position: &Option<RunPosition>, out: &mut Encoder) {
        if let Some(position) = position {
            position.encode(out);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Option<RunPosition>> {
        let is_there = input.remaining() >= size_of::<RunPosition>() && !Marked::is_next(input);
        is_there.then(|| input.get()).transpose()
    }
}

/// Encodes the changes of addresses only if there are any. A mark that no position can begin with
/// precedes them, because the position is optional too.
enum Marked {}

impl Marked {
    const MARK: u64 = u64::MAX;

    fn is_next(input: &Decoder<'_>) -> bool {
        input.clone().get::<u64>().is_ok_and(|number| number == Self::MARK)
    }

    #[allow(clippy::ptr_arg, reason = "a slice has no codec")]
    fn encode(changes: &Vec<AddressChange>, out: &mut Encoder) {
        if !changes.is_empty() {
            out.put(&Self::MARK).put(changes);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Vec<AddressChange>> {
        if !Self::is_next(input) {
            return Ok(Vec::new());
        }
        let (_, changes): (u64, Vec<AddressChange>) = input.get()?;
        Some(changes).filter(|it| !it.is_empty()).ok_or(DecodeError::Invalid("no addresses"))
    }
}

impl NotifiedAlert {
    fn check(&self) -> Result<(), &'static str> {
        match self.kind.traits().role {
            EventRole::Alert | EventRole::SilentAlert | EventRole::Miss => Ok(()),
            _ => Err("kind of alert"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::SCHEMA;

    fn notification(job: u64, recipient: u64, kind: NotificationKind) -> Notification {
        let job = JobId(job);
        let recipient = RecipientId(recipient);
        let at = Wall(7_000);
        Notification {
            job,
            recipient,
            kind,
            at,
            since: at,
            count: 1,
            run: None,
            report: None,
            first: None,
        }
    }

    fn decide(notifications: &mut Notifications, decided: Vec<Notification>) {
        notifications.apply(
            NotificationChanges { decided, ..NotificationChanges::default() },
            Wall(9_000),
            SCHEMA,
        );
    }

    fn settle(notifications: &mut Notifications, recipient: u64, ids: &[u64], delivered: bool) {
        let ids = ids.iter().map(|id| NotificationId(*id)).collect();
        let recipient = RecipientId(recipient);
        let settled = SettledNotifications { recipient, notifications: ids, dropped: 0, delivered };
        notifications.apply(
            NotificationChanges { settled: vec![settled], ..NotificationChanges::default() },
            Wall(0),
            SCHEMA,
        );
    }

    fn known(notifications: &Notifications, job: u64) -> Vec<(u64, NotificationKind)> {
        notifications.notified(JobId(job)).map(|(to, notified)| (to.0, notified.kind)).collect()
    }

    #[test]
    fn a_recipient_knows_of_an_alert_until_a_recovery() {
        use NotificationKind::{Failure, Late, Missed, Recovery, Reminder};
        for (kinds, expected) in [
            (&[Failure][..], Some(Failure)),
            (&[Late, Failure], Some(Failure)),
            (&[Failure, Reminder], Some(Failure)),
            (&[Failure, Recovery], None),
            (&[Missed], None),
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
    fn misses_are_known_beside_an_alert_unless_a_server_is_older() {
        use NotificationKind::{Failure, Long, Missed, Recovery, Resolved};
        for (kinds, by_older) in [
            (&[Missed][..], true),
            (&[Missed, Failure], false),
            (&[Missed, Long, Resolved], false),
            (&[Failure, Missed, Recovery], false),
        ] {
            for (schema, wanted) in [(SCHEMA, true), (Feature::Outcomes.schema() - 1, by_older)] {
                let mut notifications = Notifications::default();
                let decided = kinds.iter().map(|kind| notification(1, 5, *kind)).collect();
                let changes = NotificationChanges { decided, ..Default::default() };
                notifications.apply(changes, Wall(0), schema);
                let forgotten: Vec<_> =
                    notifications.notified_misses(JobId(1)).map(|(key, _)| key).collect();
                assert_eq!(forgotten.len(), usize::from(wanted), "{kinds:?}, {schema}");
                assert!(notifications.alerted_jobs().all(|job| job == JobId(1)));
                let changes = NotificationChanges { forgotten, ..Default::default() };
                notifications.apply(changes, Wall(0), SCHEMA);
                assert_eq!(notifications.notified_misses(JobId(1)).count(), 0);
            }
        }
    }

    #[test]
    fn misses_have_a_limit_of_their_own() {
        let mut notifications = Notifications::default();
        let missed = |job| notification(job, 5, NotificationKind::Missed);
        decide(&mut notifications, (0..=NOTIFIED_MAX as u64).map(missed).collect());
        decide(&mut notifications, vec![notification(1, 5, NotificationKind::Failure)]);
        assert_eq!((notifications.misses.len(), notifications.notified.len()), (NOTIFIED_MAX, 1));
    }

    #[test]
    fn a_recipient_that_was_not_reached_does_not_know_of_the_alert() {
        for (delivered, left) in [(true, 1), (false, 0)] {
            let mut notifications = Notifications::default();
            let kinds = [NotificationKind::Failure, NotificationKind::Missed];
            decide(&mut notifications, kinds.map(|kind| notification(1, 5, kind)).into());
            settle(&mut notifications, 5, &[1, 2], delivered);
            assert_eq!(notifications.notified_misses(JobId(1)).count(), left);
            assert_eq!(known(&notifications, 1).len(), left);
            assert_eq!(notifications.recipients().count(), 0);
        }
    }

    #[test]
    fn notifications_beyond_the_limit_are_counted() {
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
    fn runs_leave_room_for_alerts_and_alerts_for_their_ends() {
        use NotificationKind::{Failure, Recovery, Resolved, Success};
        let old = Feature::Reports.schema() - 1;
        for (schema, kind, max) in [
            (SCHEMA, Success, RUNS_WAITING_MAX),
            (SCHEMA, Resolved, ENDS_WAITING_MAX),
            (old, Failure, OLD_WAITING_MAX),
            (old, Recovery, OLD_WAITING_MAX),
        ] {
            let mut notifications = Notifications::default();
            let decided = vec![notification(1, 5, kind); max + 1];
            let changes = NotificationChanges { decided, ..NotificationChanges::default() };
            notifications.apply(changes, Wall(0), schema);
            assert_eq!(notifications.dropped(RecipientId(5)), 1, "{kind:?}, {schema}");
        }
    }

    fn subscription() -> Subscription {
        Subscription { job_name: "a".into(), subscriber: Subscriber::Command("tell".into()) }
    }

    fn message(recipient: u64, id: u64) -> SettledNotifications {
        let recipient = RecipientId(recipient);
        let notifications = vec![NotificationId(id)];
        SettledNotifications { recipient, notifications, dropped: 0, delivered: false }
    }

    #[test]
    fn subscriptions_deferred_addresses_and_failed_recipients_are_limited() {
        let mut notifications = Notifications::default();
        for job in 0..=SUBSCRIPTIONS_MAX as u64 {
            notifications.subscribe((JobId(job), RecipientId(0)), subscription());
        }
        assert_eq!(notifications.subscriptions(), SUBSCRIPTIONS_MAX);
        let numbers = 1..=DEFERRED_MAX.max(GIVEN_UP_MAX) as u64 + 1;
        let start = |to| notification(1, to, NotificationKind::Start);
        decide(&mut notifications, numbers.clone().map(start).collect());
        for number in numbers {
            notifications.defer(&message(number, number), &format!("a{number}"));
            notifications.note_result(&message(number, number), Wall(number as i64));
        }
        assert_eq!(notifications.deferred().count(), DEFERRED_MAX);
        let given_up = notifications.given_up();
        assert!(given_up.len() == GIVEN_UP_MAX && !given_up.contains_key(&RecipientId(1)));
    }

    #[test]
    fn a_record_has_a_position_or_addresses_or_both() {
        let subscribed = AddressChange::Subscribed(JobId(1), RecipientId(2), subscription());
        for position in [None, Some(RunPosition { index: Index(3), defaults: u64::MAX })] {
            for addresses in [Vec::new(), vec![subscribed.clone()]] {
                let changes = NotificationChanges { position, addresses, ..Default::default() };
                assert_eq!(NotificationChanges::from_bytes(&changes.to_bytes()), Ok(changes));
            }
        }
    }

    #[test]
    fn a_snapshot_has_all_notifications_in_order() {
        let mut notifications = Notifications::default();
        let all = [(1, 5), (1, 6), (2, 5)]
            .map(|(job, to)| notification(job, to, NotificationKind::Failure));
        decide(&mut notifications, all.to_vec());
        decide(&mut notifications, vec![notification(1, 7, NotificationKind::Missed)]);
        settle(&mut notifications, 6, &[2], true);
        notifications.position = Some(RunPosition { index: Index(3), defaults: 4 });
        notifications.subscribe((JobId(1), RecipientId(6)), subscription());
        notifications.defer(&message(5, 3), "ann");
        settle(&mut notifications, 5, &[1], false);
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
