//! Chooses the notifications of a summary for a program, which must get each of them.

use std::collections::BTreeSet;

use bellwether_base::exec::order::INPUT_MAX_BYTES;
use bellwether_base::ident::NotificationId;
use bellwether_scheduler::store::Notification;

use crate::wording::context::MessageContext;
use crate::wording::facts::NotificationFacts;
use crate::wording::message::{MessageLimits, NotificationMessage, changes_alert};
use crate::wording::payload::payload;

/// Most bytes of the notifications in a summary. The rest of the input is for outputs and headers,
/// and for texts that grow between two attempts.
const BATCH_MAX_BYTES: usize = INPUT_MAX_BYTES / 2;
const SHORT: MessageLimits = MessageLimits { output: 0, note: 512, notifications: 1 };

/// Those of `waiting` that may share a message. A summary has only one change of each alert, and
/// is not in order of time, so a second change waits with everything that follows it.
pub(super) fn compatible<'n>(
    context: &MessageContext<'n>,
    waiting: impl Iterator<Item = (NotificationId, &'n Notification)>,
) -> impl Iterator<Item = (NotificationId, &'n Notification)> {
    let state = context.state;
    let mut changed = BTreeSet::new();
    let mut waits = BTreeSet::new();
    waiting.filter(move |(_, notification)| {
        // Programs know a job by its name, which a new job may take over.
        let name = state.notified_name((notification.job, notification.recipient));
        let subject = name.ok_or(notification.subject());
        if changes_alert(notification.kind) && !changed.insert(subject) {
            waits.insert(subject);
        }
        !waits.contains(&subject)
    })
}

/// How many of the first `notifications` fit into one message; at least one.
pub(super) fn capacity<'n>(
    context: &MessageContext<'n>,
    notifications: impl Iterator<Item = (NotificationId, &'n Notification)>,
) -> usize {
    let mut bytes = 0;
    let fitting = notifications.take_while(|&(id, notification)| {
        let facts = &[NotificationFacts::new(context, notification, |_| None)];
        let message = NotificationMessage { context, id, facts, dropped: 0, has_output: false };
        let json = payload(&message, SHORT);
        // The input of curl has another backslash before these.
        bytes += json.len() + json.matches(['"', '\\']).count();
        bytes <= BATCH_MAX_BYTES
    });
    fitting.count().max(1)
}
