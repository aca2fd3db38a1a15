//! One machine of the simulation: a node with its disk, its launcher and its clocks.

use std::collections::BTreeMap;

use bellwether_base::ident::{ClusterId, Epoch, NodeId, RunId, StoreId};
use bellwether_base::rng::Rng;
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_consensus::journal::RawRecord;
use bellwether_consensus::journal::sim::SimStorage;
use bellwether_consensus::mesh::seal;
use bellwether_job::node_files::NodeFiles;
use bellwether_scheduler::problems::HostReport;
use bellwether_scheduler::store::SCHEMA;

use super::super::disk::Disk;
use super::super::launcher::{Launcher, Launchers};
use super::super::world::BEGIN;
use super::audit::AuditLog;
use super::readiness::Stall;
use crate::{DirectoryIdentity, FileProgress, Node};

pub(super) const MS: u64 = 1_000_000;
pub(super) const SECOND: u64 = 1_000 * MS;
/// The time of an event that never happens.
pub(super) const NEVER: u64 = u64::MAX;

/// The clocks of a machine, which run a little too fast or too slow.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    mono_at_boot: u64,
    booted: u64,
    /// The drift, in parts per million.
    pub(super) drift: i64,
    /// How far the wall clock was set off, in milliseconds.
    pub(super) offset: i64,
}

impl Clock {
    fn drifted(&self, span: u64) -> u64 {
        let span = i128::from(span);
        u64::try_from(span + span * i128::from(self.drift) / 1_000_000).unwrap_or(0)
    }

    pub(super) fn read(&self, t: u64) -> Now {
        let mono = self.mono_at_boot + self.drifted(t - self.booted);
        let wall = BEGIN + (self.drifted(t) / MS) as i64 + self.offset;
        Now { mono: Mono(mono), wall: Wall(wall) }
    }

    fn undrifted(&self, span: u64) -> u64 {
        let wide = u128::from(span) * 1_000_000;
        let rate = u128::try_from(1_000_000 + self.drift).unwrap_or(1);
        u64::try_from(wide / rate + 2).unwrap_or(NEVER)
    }

    /// The simulated time at which the monotonic clock shows `at`.
    pub(super) fn when_mono(&self, at: Mono) -> u64 {
        let span = at.0.saturating_sub(self.mono_at_boot);
        self.booted.saturating_add(self.undrifted(span))
    }

    /// The simulated time at which the wall clock shows `at`, if the clock is not set before.
    pub(super) fn when_wall(&self, at: Wall) -> u64 {
        let span = at.0.saturating_sub(BEGIN + self.offset);
        let span = u64::try_from(span).unwrap_or(0).saturating_mul(MS);
        // Add a millisecond, because the division rounds down.
        self.undrifted(span).saturating_add(MS)
    }
}

pub(super) struct Machine {
    pub(super) id: NodeId,
    pub(super) name: String,
    /// Whether it stores the journal, and whether it runs jobs.
    pub(super) server: bool,
    pub(super) work: bool,
    /// The value of its tag `role`.
    pub(super) role: &'static str,
    /// The files that define jobs, and what the node has last said about them.
    pub(super) files: Option<Box<NodeFiles>>,
    /// What the agent finds on the host when it starts.
    pub(super) host: Option<Box<HostReport>>,
    /// The address that it registers; empty in most simulations.
    pub(super) address: String,
    pub(super) file_progress: Option<FileProgress>,
    pub(super) disk: Disk,
    pub(super) audit: AuditLog,
    pub(super) launcher: Launcher,
    pub(super) node: Option<Node>,
    pub(super) clock: Clock,
    pub(super) rng: Rng,
    /// The agent is paused until this time.
    pub(super) paused_until: u64,
    /// When the agent and the launcher are started, if they are not running.
    pub(super) agent_at: u64,
    pub(super) launcher_at: u64,
    /// When the disk and the launcher finish their next work.
    pub(super) disk_due: u64,
    pub(super) launcher_due: u64,
    /// The disk is stalled or slow until this time.
    pub(super) stalled_until: u64,
    pub(super) slow_until: u64,
    /// An image of its disk, made earlier.
    pub(super) saved: Option<Disk>,
    /// Whether the image was restored. The other nodes then refuse this one.
    pub(super) is_put_back: bool,
    /// Whether the machine will never start again.
    pub(super) is_gone: bool,
    /// The agent is about to end.
    pub(super) exiting: bool,
    /// The earliest time of the next turn of the agent's loop.
    pub(super) turn_at: u64,
    pub(super) running_max: usize,
    pub(super) callbacks_max: usize,
    pub(super) remove_after: Option<std::time::Duration>,
    /// The newest record schema that its version can read.
    pub(super) schema: u16,
    /// For each run, the newest epoch of an order that this node had to accept.
    pub(super) orders: BTreeMap<RunId, Epoch>,
    /// The newest epoch in which it was leader.
    pub(super) led: Option<Epoch>,
    /// Whether it was leader at the last check.
    pub(super) leads: bool,
    /// The number of starts of the agent.
    pub(super) life: u64,
    pub(super) stall: Option<Stall>,
}

impl Machine {
    pub(super) fn new(number: u32, first: Option<RawRecord>, rng: &mut Rng) -> Self {
        let id = NodeId::new(number).unwrap();
        let mut own = Rng::new(rng.next_u64());
        let clock = Clock {
            mono_at_boot: own.below(100 * SECOND),
            booted: 0,
            drift: own.below(400) as i64 - 200,
            offset: 0,
        };
        Self {
            id,
            name: format!("n{number}"),
            files: None,
            host: None,
            address: String::new(),
            file_progress: None,
            server: true,
            work: true,
            role: if number == 4 { "db" } else { "web" },
            disk: Disk::new(id, StoreId(u64::from(number) + 100), first),
            audit: AuditLog::on(SimStorage::new()),
            launcher: Launcher::new(),
            node: None,
            clock,
            running_max: [1, 3, 100][own.below(3) as usize],
            callbacks_max: 0,
            remove_after: None,
            schema: SCHEMA,
            rng: own,
            paused_until: 0,
            agent_at: 0,
            launcher_at: 0,
            disk_due: 0,
            launcher_due: 0,
            stalled_until: 0,
            slow_until: 0,
            saved: None,
            is_put_back: false,
            is_gone: false,
            exiting: false,
            turn_at: 0,
            orders: BTreeMap::new(),
            led: None,
            leads: false,
            life: 0,
            stall: None,
        }
    }

    /// Reboots the machine. Its monotonic clock begins again.
    pub(super) fn reboot(&mut self, t: u64) {
        self.launcher.reboot();
        self.disk.lose_power(&mut self.rng);
        let wall = self.clock.read(t).wall;
        (self.clock.booted, self.clock.mono_at_boot) = (t, self.rng.below(100 * SECOND));
        assert_eq!(self.clock.read(t).wall, wall, "the wall clock goes on");
    }

    /// The number of runs that its runs log still needs.
    pub(super) fn runs_held(&self) -> usize {
        self.disk.runs_held(self.node.as_ref().expect("it runs"))
    }

    /// The identity that it presents at the beginning of a stream.
    pub(super) fn identity(&self) -> seal::NodeIdentity {
        let DirectoryIdentity { node, store, found, boot, .. } = self.disk.identity();
        seal::NodeIdentity { node, store, found, boot, cluster: ClusterId(3) }
    }

    /// When the agent's loop has to act without an input.
    pub(super) fn node_due(&self) -> u64 {
        let Some(node) = &self.node else { return NEVER };
        let timeout = node.poll_timeout().map_or(NEVER, |at| self.clock.when_mono(at));
        let alarm = node.poll_alarm().map_or(NEVER, |at| self.clock.when_wall(at));
        timeout.min(alarm).max(self.turn_at).max(self.paused_until)
    }

    /// When the disk finishes its next operation.
    pub(super) fn disk_next(&self) -> u64 {
        if self.disk.is_idle() {
            return NEVER;
        }
        // The agent writes to the disk, so a paused agent delays this.
        self.disk_due.max(self.stalled_until).max(self.paused_until)
    }

    /// When the launcher or its connection has its next event.
    pub(super) fn launcher_next(&self) -> u64 {
        let ends = self.launcher.next_end().map_or(NEVER, |at| self.clock.when_mono(at));
        let news = if self.launcher.is_busy() { self.launcher_due } else { NEVER };
        ends.max(self.launcher_due).min(news)
    }

    /// When the next process starts or connects.
    pub(super) fn start_next(&self) -> u64 {
        if self.is_gone {
            return NEVER;
        }
        let launcher = match self.launcher.instance() {
            None => self.launcher_at,
            Some(_) if self.node.is_some() && !self.launcher.is_connected() => {
                self.launcher_due.max(self.paused_until)
            }
            Some(_) => NEVER,
        };
        let agent = if self.node.is_none() { self.agent_at } else { NEVER };
        launcher.min(agent)
    }

    /// The duration of the next disk operation.
    pub(super) fn disk_wait(&mut self, t: u64) -> u64 {
        let most = if t < self.slow_until { 600 * MS } else { 4 * MS };
        MS / 10 + self.rng.below(most)
    }
}

impl Launchers for Vec<Machine> {
    fn launcher_of(&self, node: NodeId) -> &Launcher {
        &self.iter().find(|machine| machine.id == node).unwrap().launcher
    }
}
