//! Notifications: people are notified once that something went wrong with a job or a node, and that
//! it works again.
//!
//! The leader decides each notification, and the decision is a record, so a new leader repeats
//! nothing and forgets nothing: see [`bellwether_core::store::Notifications`]. A message to a
//! recipient holds one or more notifications. The launcher of the leader starts a process that
//! delivers it.
#![forbid(unsafe_code)]

mod alerts;
mod batch;
mod cluster;
mod context;
mod deleted;
mod delivery;
mod dropped;
mod escaping;
mod facts;
mod mail;
mod message;
mod misses;
mod nodes;
mod outbox;
pub(crate) mod outcome;
mod output;
mod params;
mod payload;
mod problems;
mod readable;
mod redirect;
mod runs;
mod settings;
mod smtp;
mod subscribers;
mod template;
mod watch;

pub use bellwether_job::fields::recipient::{OWNER, Recipient, recipients, rules};
pub use context::MessageContext;
pub use delivery::{Delivery, compose, heartbeat};
pub use dropped::DropCause;
pub use escaping::{BodyType, TemplateFlaw, TemplateValue};
pub use message::{OUTPUTS_MAX, grouped_jobs, output_records};
pub use nodes::{NODE_ALERTS_MAX, examine_nodes};
pub use outbox::{DeliveryStep, MESSAGE_MAX, NotificationCounts, OpenMessage, Outbox};
pub use outcome::{Caveat, caveat, deferred, is_rejection, outcome};
pub use problems::examine_problems;
pub use settings::{Heartbeat, MailServer, NotificationSettings, WebhookFormat};
pub use subscribers::abandoned_alerts;
pub use template::{TEMPLATE_MAX_BYTES, TEMPLATE_NAMES_MAX, Template};
pub use watch::{Watch, heartbeat_run, test_run};

#[cfg(test)]
mod tests;
