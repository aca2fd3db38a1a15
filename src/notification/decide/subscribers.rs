//! The programs that want to hear when an alert ends, and what the state must keep for that.

use std::collections::BTreeMap;

use bellwether_base::ident::{JobId, RecipientId};
use bellwether_base::text::shortened;
use bellwether_job::fields::recipient::{Recipient, own_rules, recipients};
use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_scheduler::store::{
    AddressChange, Notification, SUBSCRIPTIONS_MAX, State, Subject, Subscriber, Subscription,
};

/// Longest label of a recipient in the state, in bytes.
const LABEL_MAX_BYTES: usize = 100;

/// Whether `to` wants to hear when the alert of `job` ends, and can be reached.
pub(super) fn is_subscribed(
    state: &State,
    rules: [&[NotificationRule]; 2],
    job: JobId,
    to: RecipientId,
) -> bool {
    if let Some(subscription) = state.notifications().subscription(Subject::Job(job).key(to))
        && subscription.recipient().is_some()
    {
        return true;
    }
    rules.into_iter().flat_map(subscribers).any(|subscriber| subscriber.id() == to)
}

/// The subscriptions that the state lacks for the open and the `new` alerts about `subject`.
pub(super) fn subscriptions(
    state: &State,
    subject: Subject,
    rules: &[NotificationRule],
    new: &[Notification],
) -> Vec<AddressChange> {
    let notifications = state.notifications();
    let job = subject.job().and_then(|id| state.job(id));
    let alerted = alerted_recipients(state, subject, new);
    let is_deleted = subject.job().is_some() && job.is_none();
    let has_room = notifications.subscriptions() < SUBSCRIPTIONS_MAX;
    if alerted.is_empty() || is_deleted || !has_room {
        return Vec::new();
    }
    let own = match job {
        Some(job) => own_rules(&job.spec),
        None => Vec::new(),
    };
    let mut changes = Vec::new();
    for recipient in subscribers(rules) {
        let to = recipient.id();
        if !alerted.contains(&to) {
            continue;
        }
        let is_own = own.iter().flat_map(recipients).any(|one| one == recipient);
        let subscriber = match recipient {
            Recipient::Command(command) if is_own => Subscriber::Command(command),
            Recipient::Webhook(url) if is_own => Subscriber::Webhook(url),
            other => Subscriber::Settings(shortened(&other.label(), LABEL_MAX_BYTES).into()),
        };
        let job_name = match job {
            Some(job) => job.name.to_string(),
            None => String::new(),
        };
        let subscription = Subscription { job_name, subscriber };
        if notifications.subscription(subject.key(to)) != Some(&subscription) {
            changes.push(AddressChange::Subscribed(subject.stored(), to, subscription));
        }
    }
    changes
}

/// The recipients of the open and the `new` alerts about `subject`.
fn alerted_recipients(state: &State, subject: Subject, new: &[Notification]) -> Vec<RecipientId> {
    let mut alerted = Vec::new();
    for (recipient, notified) in state.notifications().notified(subject.stored()) {
        if notified.kind.is_alert() {
            alerted.push(recipient);
        }
    }
    for notification in new {
        if notification.kind.is_alert() {
            alerted.push(notification.recipient);
        }
    }
    alerted
}

/// Those of the `forgotten` alerts that stay open in a program, because that has left the settings:
/// the names of their jobs and nodes by the label of the program.
pub fn abandoned_alerts(
    state: &State,
    defaults: &[NotificationRule],
    forgotten: &[(JobId, RecipientId)],
) -> BTreeMap<String, Vec<String>> {
    let mut found = BTreeMap::<String, Vec<String>>::new();
    for &(subject, to) in forgotten {
        let Some(kept) = state.notifications().subscription((subject, to)) else { continue };
        let Subscriber::Settings(label) = &kept.subscriber else { continue };
        if defaults.iter().flat_map(recipients).all(|one| one.id() != to) {
            let name = subject_name(state, Subject::from_stored(subject), kept);
            found.entry(label.clone()).or_default().push(name);
        }
    }
    found
}

fn subject_name(state: &State, subject: Subject, subscription: &Subscription) -> String {
    match subject {
        Subject::Job(_) | Subject::Misses(_) => subscription.job_name.clone(),
        Subject::Node(node) => {
            state.last_name(node).map_or(String::new(), |it| format!("node {it}"))
        }
        Subject::Problem(problem) => format!("problem {problem}"),
    }
}

/// The commands and webhooks whose rules name `recovery`.
fn subscribers(rules: &[NotificationRule]) -> impl Iterator<Item = Recipient> + '_ {
    let rules = rules.iter().filter(|rule| rule.on.contains(&NotificationKind::Recovery));
    rules.flat_map(recipients).filter(|to| !matches!(to, Recipient::Mail(_)))
}
