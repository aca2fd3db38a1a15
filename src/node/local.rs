//! What a node is given at its start: its settings, its identity, and access to its host.

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_api::{DeliveryTools, HostRule};
use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_cron::Zones;
use bellwether_notification::NotificationSettings;
use bellwether_settings::{DiskBudget, Settings};

use crate::effect::DirectoryIdentity;

/// The settings of a node.
pub struct NodeSettings {
    /// The settings that stand by themselves. The other fields are derived, or replaced in tests.
    pub values: Settings,
    /// What the default limits of its files follow from.
    pub disk_budget: DiskBudget,
    /// The name of the node.
    pub name: String,
    /// The servers with which it has founded its cluster since this process began, and their names.
    pub founders: Vec<(NodeId, String)>,
    /// The user of the agent. Jobs run as this user if the launcher has no policy.
    pub user: String,
    /// The address at which other nodes reach it; empty without a network.
    pub address: String,
    /// The TCP address of its API, if it has one.
    pub api_address: Option<SocketAddr>,
    /// Whether it is a server, which stores the journal and may vote. All other nodes are workers.
    pub server: bool,
    /// Whether it runs jobs.
    pub work: bool,
    /// Whether its messages to other nodes are encrypted.
    pub encrypted: bool,
    /// Its tags, sorted by key.
    pub tags: Vec<(String, String)>,
    /// The time zone of jobs that don't specify one.
    pub default_zone: String,
    /// Which `Host` headers of requests are accepted.
    pub hosts: HostRule,
    /// How many runs may wait for each node on average:
    /// [`bellwether_scheduler::run::dispatch::WAITING_PER_NODE`], except in tests with few jobs.
    pub waiting_per_node: usize,
    /// Whether its jobs end when it stops, and how long the stop may then take.
    pub stops_jobs: Option<Duration>,
    /// The newest record schema that it can read: [`bellwether_scheduler::store::SCHEMA`], except
    /// in tests of clusters with several versions.
    pub schema: u16,
    /// How many schedules are read in one turn after a restore:
    /// [`bellwether_scheduler::schedule::READ_AT_ONCE`], except in tests with few jobs.
    pub read_at_once: usize,
    /// How many jobs a restore changes in one turn:
    /// [`bellwether_scheduler::store::RESTORED_AT_ONCE`], except in tests with few jobs.
    pub restored_at_once: usize,
    /// How many records from before the start are applied in one turn: [`crate::REPLAYED_AT_ONCE`],
    /// except in tests with short journals.
    pub replayed_at_once: usize,
    /// A random number, so that different nodes wait for different times.
    pub seed: u64,
    /// The warnings that `/ready` always shows, as codes.
    pub warnings: Vec<&'static str>,
    /// Who is notified of what goes wrong.
    pub notifications: NotificationSettings,
}

/// The facts about this node. The other parts only read them.
pub(crate) struct Local {
    pub(crate) settings: NodeSettings,
    pub(crate) identity: DirectoryIdentity,
    pub(crate) zones: Box<dyn Zones>,
    /// Whether a program is known to be missing on this host.
    pub(crate) is_missing: Box<dyn Fn(&str) -> bool>,
    pub(crate) started: Mono,
}

impl Local {
    pub(crate) fn me(&self) -> NodeId {
        self.identity.node
    }

    pub(crate) fn delivery_tools(&self) -> DeliveryTools<'_> {
        let has_mail_server = self.settings.notifications.mail_server.is_some();
        DeliveryTools { has_mail_server, is_missing: &*self.is_missing }
    }
}
