//! Finds the address of a recipient, even if no rule names it any more.
//!
//! A notification has only the id of its recipient, and the rules have the address. The state keeps
//! an address in two cases: an alert may outlive an edit or the deletion of its job, and a mail
//! server may defer some addresses of a list. It never keeps a command or a URL from the settings.

use std::time::Duration;

use bellwether_base::codec::{fields, variants};
use bellwether_base::ident::{JobId, NotificationId, RecipientId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_job::NotificationRule;
use bellwether_job::fields::recipient::{Recipient, node_rules, recipients, rules};

use super::{AlertKey, NOTIFIED_MAX, Notifications, SettledNotifications, Subject, WAITING_MAX};
use crate::store::State;

/// Most subscriptions. Beyond it, the end of an alert reaches only recipients that a rule names.
pub const SUBSCRIPTIONS_MAX: usize = 2 * NOTIFIED_MAX;
/// Most lists of deferred addresses for which mail waits. Further mail is dropped.
pub(super) const DEFERRED_MAX: usize = 1_000;
/// Most recipients whose last failed message is remembered, and for how long.
pub(super) const GIVEN_UP_MAX: usize = 1_000;
const GIVEN_UP_KEPT: Duration = Duration::from_hours(24);

/// What is needed to notify a command or a webhook of the end of an alert. It is kept until that
/// notification is delivered or given up.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subscription {
    /// The name of the job; empty for a node or a standing problem.
    pub job_name: String,
    /// The command or the webhook.
    pub subscriber: Subscriber,
}

/// A command or a webhook that is notified when an alert ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subscriber {
    /// A command in the definition of the job.
    Command(String),
    /// A URL in the definition of the job.
    Webhook(String),
    /// The [`Recipient::label`] of a recipient in the settings.
    Settings(String),
}

/// What a record says about addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AddressChange {
    /// The recipient has an alert about this subject, and is to be notified of its end.
    Subscribed(JobId, RecipientId, Subscription),
    /// The mail server has deferred these addresses of the recipient. The notifications of the
    /// message in this record wait again, for them only.
    Deferred(RecipientId, String),
}

/// The last message to a recipient was given up. This describes its oldest notification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GivenUp {
    /// Its job, or the id that stands for a node or a standing problem.
    pub job: JobId,
    /// The time of its event.
    pub since: Wall,
    /// When it expires.
    pub until: Wall,
    /// The deferred addresses that it was for; empty if it was for the recipient of a rule.
    addresses: String,
}

impl State {
    /// The recipient `to` of a notification about `subject`; `None` if it is no longer known.
    /// `defaults` are the rules in the settings. The end of an alert also goes to a recipient that
    /// was removed from the job.
    pub fn recipient(
        &self,
        defaults: &[NotificationRule],
        (subject, to): AlertKey,
        ends_alert: bool,
    ) -> Option<Recipient> {
        if let Some(addresses) = self.notifications.deferred_addresses(to) {
            return Some(Recipient::Mail(addresses.to_owned()));
        }
        let find = |rules: &[_]| rules.iter().flat_map(recipients).find(|one| one.id() == to);
        let named = match Subject::from_stored(subject) {
            Subject::Job(id) | Subject::Misses(id) => {
                self.job_or_deleted(id).and_then(|job| find(&rules(&job.spec, defaults)))
            }
            Subject::Node(_) | Subject::Problem(_) => find(&node_rules(defaults)),
        };
        if named.is_some() || !ends_alert {
            return named;
        }
        let kept = self.notifications.subscription((subject, to));
        kept.and_then(Subscription::recipient).or_else(|| find(defaults))
    }

    /// The name of the job of an alert. If the job is gone, its subscription may have the name.
    pub fn notified_name(&self, (subject, to): AlertKey) -> Option<&str> {
        let job = self.job_or_deleted(Subject::from_stored(subject).job()?);
        let kept = || self.notifications.subscription((subject, to)).map(|one| &*one.job_name);
        job.map(|job| &*job.name).or_else(kept).filter(|it| !it.is_empty())
    }
}

impl Subscription {
    /// The command or the webhook; `None` if it is from the settings.
    pub fn recipient(&self) -> Option<Recipient> {
        match &self.subscriber {
            Subscriber::Command(command) => Some(Recipient::Command(command.clone())),
            Subscriber::Webhook(url) => Some(Recipient::Webhook(url.clone())),
            Subscriber::Settings(_) => None,
        }
    }
}

impl Notifications {
    /// The subscription of a recipient to the end of an alert.
    pub fn subscription(&self, key: AlertKey) -> Option<&Subscription> {
        self.subscriptions.get(&key).map(|(subscription, _)| subscription)
    }

    /// The number of subscriptions, at most [`SUBSCRIPTIONS_MAX`].
    pub fn subscriptions(&self) -> usize {
        self.subscriptions.len()
    }

    /// The ids of the queues of deferred mail.
    pub fn deferred(&self) -> impl Iterator<Item = RecipientId> + '_ {
        self.deferred.keys().copied()
    }

    /// Whether a record may defer `count` more lists of addresses.
    pub fn may_defer(&self, count: usize) -> bool {
        self.deferred.len() + count <= DEFERRED_MAX
    }

    /// The recipients whose last message was given up, including expired entries.
    pub fn given_up(&self) -> &std::collections::BTreeMap<RecipientId, GivenUp> {
        &self.given_up
    }

    fn deferred_addresses(&self, to: RecipientId) -> Option<&str> {
        let given_up = || self.given_up.get(&to).map(|one| &one.addresses);
        self.deferred.get(&to).or_else(given_up).map(String::as_str).filter(|it| !it.is_empty())
    }

    pub(super) fn subscribe(&mut self, key: AlertKey, subscription: Subscription) {
        let is_full = self.subscriptions.len() >= SUBSCRIPTIONS_MAX;
        match self.subscriptions.get_mut(&key) {
            Some((known, _)) => *known = subscription,
            None if is_full => {}
            None => drop(self.subscriptions.insert(key, (subscription, None))),
        }
    }

    /// Forgets a subscription unless its alert is open or the end of that alert is waiting.
    pub(super) fn release(&mut self, key @ (_, to): AlertKey) {
        let Some((_, end)) = self.subscriptions.get(&key) else { return };
        if !self.notified.contains_key(&key) && end.and_then(|end| self.get(to, end)).is_none() {
            self.subscriptions.remove(&key);
        }
    }

    /// Copies the notifications of `settled` into a queue for `addresses`, so that they do not
    /// delay mail to the other addresses. The copies change no alert.
    pub(super) fn defer(&mut self, settled: &SettledNotifications, addresses: &str) {
        let queue = deferred_id(addresses);
        if !self.deferred.contains_key(&queue) && !self.may_defer(1) {
            return;
        }
        for &id in &settled.notifications {
            let Some(copy) = self.get(settled.recipient, id).cloned() else { continue };
            self.deferred.entry(queue).or_insert_with(|| addresses.to_owned());
            self.last = NotificationId(self.last.0 + 1);
            self.enqueue(queue, copy, WAITING_MAX);
        }
    }

    /// Updates [`Notifications::given_up`] for a message that was delivered or given up at `wall`.
    pub(super) fn note_result(&mut self, settled: &SettledNotifications, wall: Wall) {
        let to = settled.recipient;
        self.given_up.remove(&to);
        if settled.delivered {
            return;
        }
        let oldest = settled.notifications.first().and_then(|id| self.get(to, *id));
        let Some(oldest) = oldest else { return };
        let job = oldest.job;
        let since = oldest.at;
        let until = wall + GIVEN_UP_KEPT;
        if self.given_up.len() >= GIVEN_UP_MAX {
            let first = self.given_up.iter().min_by_key(|(_, one)| one.until);
            first.map(|(to, _)| *to).map(|to| self.given_up.remove(&to));
        }
        let addresses = self.deferred.get(&to).cloned().unwrap_or_default();
        self.given_up.insert(to, GivenUp { job, since, until, addresses });
    }
}

/// The id of the queue for `addresses`. It differs from that of a rule with these addresses.
pub(super) fn deferred_id(addresses: &str) -> RecipientId {
    RecipientId(stable_hash(format!("deferred {addresses}").as_bytes()))
}

fields!(Subscription { job_name, subscriber as _ });
fields!(GivenUp { job, since, until, addresses });
variants!(Subscriber "subscriber" {
    Command = 0 (command as _),
    Webhook = 1 (url as _),
    Settings = 2 (label),
});
variants!(AddressChange "change of addresses" {
    Subscribed = 0 (job, recipient, subscription),
    Deferred = 1 (recipient, addresses),
});
