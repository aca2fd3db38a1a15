//! Remembers the programs that want to hear when an alert ends.
//!
//! The state has only the id of a recipient. After an edit of a job, no rule may have its address.

use std::collections::{BTreeMap, BTreeSet};

use crate::ident::RecipientId;
use crate::job::fields::recipient::{Recipient, recipients};
use crate::job::{NotificationKind, NotificationRule};
use crate::store::State;

/// So many addresses are added before those without an alert are removed.
const ADDED_MAX: usize = 1_000;

/// The commands and webhooks whose rules name `recovery`, and that may know of an alert.
#[derive(Debug, Default)]
pub struct Subscribers {
    addresses: BTreeMap<RecipientId, Recipient>,
    /// How many were left when the unused ones were last removed.
    kept: usize,
}

impl Subscribers {
    pub(super) fn get(&self, id: RecipientId) -> Option<&Recipient> {
        self.addresses.get(&id)
    }

    pub(super) fn add(&mut self, rules: &[NotificationRule]) {
        let rules = rules.iter().filter(|rule| rule.on.contains(&NotificationKind::Recovery));
        let programs = rules.flat_map(recipients).filter(|to| !matches!(to, Recipient::Mail(_)));
        self.addresses.extend(programs.map(|to| (to.id(), to)));
    }

    /// Removes the unused addresses if there may be many. All decisions must be applied.
    pub(super) fn prune(&mut self, state: &State) {
        if self.addresses.len() <= self.kept + ADDED_MAX {
            return;
        }
        let notifications = state.notifications();
        let used: BTreeSet<RecipientId> =
            notifications.alerted().chain(notifications.recipients()).collect();
        self.addresses.retain(|id, _| used.contains(id));
        self.kept = self.addresses.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_without_an_alert_are_removed_beyond_the_limit() {
        let mut subscribers = Subscribers::default();
        for number in 0..=ADDED_MAX {
            assert_eq!(subscribers.addresses.len(), number);
            let command = format!("tell {number}");
            subscribers.add(&[NotificationRule { command, ..NotificationRule::default() }]);
            subscribers.prune(&State::new());
        }
        assert_eq!(subscribers.addresses.len(), 0);
    }
}
