//! Notifications: people are notified once that something went wrong with a job or a node, and that
//! it works again.
//!
//! The leader decides each notification, and the decision is a record, so a new leader repeats
//! nothing and forgets nothing: see [`bellwether_scheduler::store::Notifications`]. A message to a
//! recipient holds one or more notifications. The launcher of the leader starts a process that
//! delivers it.
#![forbid(unsafe_code)]

mod decide;
mod deliver;
mod settings;
mod wording;

pub use bellwether_job::fields::recipient::{OWNER, Recipient, recipients, rules};
pub use decide::nodes::{NODE_ALERTS_MAX, examine_nodes};
pub use decide::outages::{LeaderContact, Outage, Outages};
pub use decide::problems::examine_problems;
pub use decide::subscribers::abandoned_alerts;
pub use decide::watch::{Watch, heartbeat_run, outage_run, test_run};
pub use deliver::delivery::{Delivery, compose, heartbeat};
pub use deliver::dropped::DropCause;
pub use deliver::outbox::{DeliveryStep, MESSAGE_MAX, NotificationCounts, OpenMessage, Outbox};
pub use deliver::outcome::{
    deferred, is_rejection, is_set_aside, is_unconfirmed, outcome, unreached,
};
pub use settings::{Heartbeat, MailServer, NotificationSettings, WebhookFormat};
pub use wording::context::MessageContext;
pub use wording::escaping::{BodyType, TemplateFlaw, TemplateValue};
pub use wording::message::{OUTPUTS_MAX, grouped_jobs, output_records};
pub use wording::output::{MAILED_OUTPUT_MAX_BYTES, mailed_run};
pub use wording::template::{TEMPLATE_MAX_BYTES, TEMPLATE_NAMES_MAX, Template};

#[cfg(test)]
mod tests;
