//! A node: combines the state machines of the lower modules.
//!
//! A node takes inputs and the time, and returns effects. It has no clock, socket, file, thread or
//! random source, so the agent's loop and a simulator can run the same code. If something depends
//! on data that must be durable, the node holds it back until the disk has finished. A single node
//! is a cluster with one voter, and not a special case.
//!
//! [`Node`] consists of parts. The fields of a part are private to its module. A part changes only
//! itself and what it gets as `&mut`, and reads the others through a `View`. The module `routing`
//! passes each input to the parts, and what one part returns to the next: start reading there.
#![forbid(unsafe_code)]

mod audit;
mod clock;
mod effect;
mod file_sender;
mod health;
mod host_sender;
mod leader;
mod lifecycle;
mod local;
pub mod metrics;
mod output_reader;
mod peers;
mod recovery;
mod replication;
mod requests;
mod routing;
mod rules;
mod runner;
mod schedule;
mod unavailable;
mod view;
mod wire;

pub use bellwether_scheduler::store::RELEASE;
pub use effect::{
    Batch, DirectoryIdentity, DiskSpace, Durable, Effect, FileDelay, FileProgress,
    ForwardedRequest, ForwardedResponse, Input, Level, LogRecord, PeerMessage, Produced,
    RecoveredData, SnapshotEvent, SnapshotPart, SnapshotWork,
};
pub use local::NodeSettings;
pub use recovery::Recovery;
pub use runner::run_ends::COMMAND_STARTED;
pub use wire::{CHUNK_BYTES, FrameContent, PART_BYTES};

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId};
use bellwether_base::time::Now;
use bellwether_cron::Zones;
use bellwether_notification::LeaderContact;
use bellwether_scheduler::store::State;

use audit::Auditor;
use clock::{ClockGuard, newest_wall};
use effect::Effects;
use file_sender::FileSender;
use health::NodeHealth;
use host_sender::HostSender;
use leader::Leader;
use lifecycle::Lifecycle;
use local::Local;
use peers::Peers;
use replication::Replica;
use requests::Requests;
use runner::Runner;
use schedule::NodeSchedule;

/// How many records from before its start a server applies in one turn: a few milliseconds of work.
pub const REPLAYED_AT_ONCE: usize = 1_024;

/// The authors of records that no user has requested.
const BY_NODE: &str = "node";
const BY_SCHEDULER: &str = "scheduler";
/// How long a request waits for its record to be applied. After that, the client gets the response
/// that the outcome is unknown.
const OUTCOME_WAIT: Duration = Duration::from_secs(10);
/// How long a node waits for the next message about a restore. This is longer than a client may be
/// silent.
const PIECE_WAIT: Duration = Duration::from_mins(1);

/// One node.
pub struct Node {
    local: Local,
    /// The time of this turn.
    now: Now,
    clock: ClockGuard,
    replica: Replica,
    peers: Peers,
    schedule: NodeSchedule,
    runner: Runner,
    health: NodeHealth,
    lifecycle: Lifecycle,
    auditor: Auditor,
    files: FileSender,
    host: HostSender,
    requests: Requests,
    /// What the node has only while it leads: from when the first record of its epoch is committed
    /// until another node may lead.
    leader: Option<Leader>,
    effects: Effects,
}

impl Node {
    /// Starts the node at the time `now` from the recovered data `found`. The node takes part in
    /// elections at once.
    pub fn new(
        settings: NodeSettings,
        zones: Box<dyn Zones>,
        found: RecoveredData,
        now: Now,
    ) -> Self {
        let RecoveredData { identity, state, records, runs, checkpoint } = found;
        let seed = settings.seed.rotate_left(32);
        let is_missing = Box::new(|_: &str| false);
        let local = Local { settings, identity, zones, is_missing, started: now.mono };
        let mut node = Self {
            now,
            clock: ClockGuard::new(newest_wall(&state, &records), now),
            replica: Replica::new(&local, state, records, checkpoint, now),
            peers: Peers::new(seed.rotate_left(7), now.mono),
            schedule: NodeSchedule::default(),
            runner: Runner::new(local.settings.values.running_max, runs, seed),
            health: NodeHealth::default(),
            lifecycle: Lifecycle::default(),
            auditor: Auditor::default(),
            files: FileSender::default(),
            host: HostSender::default(),
            requests: Requests::new(seed),
            leader: None,
            effects: Effects::default(),
            local,
        };
        node.first_turn();
        node
    }

    /// Returns the next effect. After [`Node::new`] and every [`Node::handle`], call this until it
    /// returns `None`.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop()
    }

    /// The state after all records that were applied.
    pub fn state(&self) -> &State {
        self.replica.state()
    }

    /// The index of the newest configuration in the journal. Each frame contains this index.
    pub fn config_at(&self) -> Index {
        self.replica.consensus().config_at()
    }

    /// Whether this node leads: the first record of its epoch is committed and applied.
    pub fn leads(&self) -> bool {
        self.leader.is_some()
    }

    /// The addresses of the voters, while this node knows that they are current.
    pub fn voter_addresses(&self) -> Option<&[SocketAddr]> {
        match &self.leader {
            Some(leader) => leader.voter_addresses(),
            None => Some(&self.runner.session().briefing()?.voters),
        }
    }

    /// Whether this node reaches a leader, and must report it if it does not.
    pub fn leader_contact(&self) -> LeaderContact {
        let session = self.runner.session();
        if self.leads() || session.is_open() {
            return LeaderContact::Present;
        }
        let config = self.replica.consensus().config();
        let is_voter = config.is_some_and(|config| config.voters.contains(self.local.me()));
        if !(is_voter || self.local.settings.values.notifies_no_leader)
            || self.lifecycle.is_leaving()
        {
            LeaderContact::Unwatched
        } else if session.is_leader_stopping() {
            LeaderContact::Stopped
        } else {
            LeaderContact::Missing
        }
    }

    /// The newest address of `node` in the journal. After a start, its record may wait for a
    /// leader.
    pub fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.replica.registered(node)?.address.parse().ok()
    }

    /// What the launcher has reported, and the problems of the configuration.
    pub fn host(&self) -> &bellwether_api::HostStatus {
        self.health.host()
    }

    /// Sets how the node finds out that a program is missing on its host, and warns of recipients
    /// in the settings that need such a program.
    pub fn check_programs_with(&mut self, is_missing: Box<dyn Fn(&str) -> bool>) {
        self.local.is_missing = is_missing;
        let settings = &self.local.settings;
        let is_sender = settings.server || settings.values.notifies_no_leader;
        let rules: &[_] = if is_sender { &settings.notifications.rules } else { &[] };
        let tools = self.local.delivery_tools();
        for reason in tools.warnings(&settings.values, rules, &settings.name) {
            let fields = vec![("reason", reason)];
            self.effects.log(Level::Warn, "a recipient cannot be notified", fields);
        }
    }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
