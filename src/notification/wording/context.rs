//! What the texts of a message are made from.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api_types::Quorum;
use bellwether_base::ident::NodeId;
use bellwether_base::time::Wall;
use bellwether_cron::Zones;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{Execution, Job, State};

use crate::settings::NotificationSettings;

/// What the texts of a message are made from.
#[derive(Clone, Copy)]
pub struct MessageContext<'a> {
    /// The applied state.
    pub state: &'a State,
    /// Knows when the jobs are due next.
    pub scheduler: &'a Scheduler,
    /// The time zones of the jobs.
    pub zones: &'a dyn Zones,
    /// The time zone of the agent, for what is not about a job.
    pub default_zone: &'a str,
    /// The state of the groups that the message is about, such as `backup: 11 of 12 hosts fine, 1
    /// failing`. See [`grouped_jobs`](crate::grouped_jobs).
    pub groups: &'a [String],
    /// Whether a rerun of this run of the job would work now.
    pub can_rerun: &'a dyn Fn(&Job, &Execution) -> bool,
    /// The settings of the agent.
    pub settings: &'a NotificationSettings,
    /// The registered nodes that do not respond.
    pub failed: &'a BTreeSet<NodeId>,
    /// For about how many runs the reserve lasts, for the nodes whose disk is nearly full.
    pub runs_left: &'a BTreeMap<NodeId, u32>,
    /// How many voters respond.
    pub quorum: Quorum,
    /// Which attempt to deliver the message this is, from 1.
    pub attempt: u32,
    /// The current time.
    pub now: Wall,
}
