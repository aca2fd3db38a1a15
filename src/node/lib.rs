//! A node: combines the state machines of the lower modules.
//!
//! A node takes inputs and the time, and returns effects. It has no clock, socket, file, thread or
//! random source, so the agent's loop and a simulator can run the same code. If something depends
//! on data that must be durable, the node holds it back until the disk has finished. A single node
//! is a cluster with one voter, and not a special case.
#![forbid(unsafe_code)]

mod apply;
mod audit;
mod checkpoint;
mod clock;
mod consensus;
mod effect;
mod forward;
mod handover;
mod health;
mod leader;
mod leader_search;
mod metrics;
mod outputs;
mod quorum;
mod reads;
mod recovery;
mod replies;
mod requests;
mod rules;
mod run_ends;
mod run_waits;
mod searches;
mod sessions;
mod transfer;
mod unavailable;
mod wire;

pub use clock::{CLOCK_TIMEOUT, RELEASE};
pub use effect::{
    Batch, DirectoryIdentity, DiskSpace, Durable, Effect, Input, Level, LogRecord, PeerMessage,
    Produced, RecoveredData, SnapshotNews, SnapshotPart, SnapshotWork,
};
pub use recovery::Recovery;
pub use wire::{CHUNK_BYTES, FrameContent, PART_BYTES};

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_api::{Caller, HostRule, ResponseStream};
use bellwether_base::exec::order::{LauncherEvent, ListedRun};
use bellwether_base::ident::{Index, NodeId, RequestId, RunId, StreamId, Ticket};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_consensus::cluster::{Consensus, Promise};
use bellwether_consensus::mesh::Starts;
use bellwether_core::cron::Zones;
use bellwether_core::metrics::Histogram;
use bellwether_core::run::runs_log::RunsRecord;
use bellwether_core::run::session::{self, LeaderSession};
use bellwether_core::run::worker::Worker;
use bellwether_core::schedule::Scheduler;
use bellwether_core::settings::Settings;
use bellwether_core::store::{State, Unapplied};
use bellwether_http::{BodyPiece, Request};
use bellwether_notification::{NotificationSettings, Outbox};

use audit::Auditor;
use checkpoint::Checkpoints;
use clock::{ClockGuard, newest_wall};
use consensus::consensus_start;
use forward::Forwards;
use handover::Handover;
use leader::Leader;
use leader_search::LeaderSearch;
use metrics::Scrape;
use outputs::OutputReaders;
use reads::Reads;
use run_ends::RunEnds;
use run_waits::RunWaits;
use searches::Searches;
use transfer::Transfers;

/// The authors of records that no user has requested.
const BY_NODE: &str = "node";
const BY_SCHEDULER: &str = "scheduler";
/// How long a request waits for its record to be applied. After that, the client gets the answer
/// that the outcome is unknown.
const OUTCOME_WAIT: Duration = Duration::from_secs(10);
/// How long a node waits for the next message about a restore. This is longer than a client may be
/// silent.
const PIECE_WAIT: Duration = Duration::from_secs(60);

/// The settings of a node.
pub struct NodeSettings {
    /// The settings that stand by themselves. The other fields are derived, or replaced in tests.
    pub values: Settings,
    /// The name of the node.
    pub name: String,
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
    /// [`bellwether_core::run::dispatch::WAITING_PER_NODE`], except in tests with few jobs.
    pub waiting_per_node: usize,
    /// Whether its jobs end when it stops, and how long the stop may then take.
    pub stops_jobs: Option<Duration>,
    /// The newest record schema that it can read: [`bellwether_core::store::SCHEMA`], except in
    /// tests of clusters with several versions.
    pub schema: u16,
    /// How many schedules are read in one turn after a restore:
    /// [`bellwether_core::schedule::READ_AT_ONCE`], except in tests with few jobs.
    pub read_at_once: usize,
    /// How many jobs a restore changes in one turn: [`bellwether_core::store::RESTORED_AT_ONCE`],
    /// except in tests with few jobs.
    pub restored_at_once: usize,
    /// A random number, so that different nodes wait for different times.
    pub seed: u64,
    /// The warnings that `/ready` always shows, as codes.
    pub warnings: Vec<&'static str>,
    /// Who is told what goes wrong.
    pub notifications: NotificationSettings,
}

/// One node.
pub struct Node {
    core: Core,
    /// What the node has only while it leads: from when the first record of its epoch is committed
    /// until another node may lead.
    leader: Option<Leader>,
}

/// What a node has whether it leads or not.
struct Core {
    settings: NodeSettings,
    identity: DirectoryIdentity,
    zones: Box<dyn Zones>,
    /// Whether a program is known to be missing on this host.
    is_missing: Box<dyn Fn(&str) -> bool>,
    started: Mono,
    now: Now,
    clock: ClockGuard,
    state: State,
    /// The journal records that are not applied yet.
    log: Unapplied,
    /// The last journal record that is known to be committed.
    committed: Index,
    /// The last record in the journal when the node started.
    last_found: Index,
    /// Whether this node has learned a commit index since it started.
    has_commit: bool,
    consensus: Consensus,
    /// How often records were removed from the end of the journal, including removals in batches
    /// that are not durable yet.
    generation: u64,
    scheduler: Scheduler,
    /// Whether the scheduler has read all jobs. It does so when this node first knows a leader.
    is_scheduled: bool,
    /// Session messages that arrived after this node was elected, but before the first record of
    /// its epoch was committed.
    early_messages: Vec<(NodeId, session::SessionMessage)>,
    leader_session: LeaderSession,
    starts: Starts,
    search: LeaderSearch,
    worker: Worker,
    /// The processes of the launcher that deliver notifications.
    deliveries: BTreeMap<RunId, ListedRun>,
    host: bellwether_api::HostStatus,
    /// How the last launcher has found the processes of runs; `None` before the first one.
    tracking: Option<bellwether_base::exec::Tracking>,
    auditor: Auditor,
    forwards: Forwards,
    reads: Reads,
    searches: Searches,
    run_ends: RunEnds,
    run_waits: RunWaits,
    outputs: OutputReaders,
    /// Large responses that are being sent, and whether each of them waits for outputs from the
    /// disk.
    streams: BTreeMap<StreamId, (ResponseStream, bool)>,
    next_stream: u64,
    /// The responses to `GET /metrics` that are being sent.
    scrapes: BTreeMap<StreamId, Scrape>,
    syncs: Histogram,
    batch: Batch,
    next_ticket: u64,
    space: DiskSpace,
    /// Since when the disk is full.
    full_since: Option<Wall>,
    /// The batches that are not durable yet, oldest first.
    pending_batches: VecDeque<PendingBatch>,
    checkpoints: Checkpoints,
    transfers: Transfers,
    /// The other nodes that are alive according to gossip.
    live: BTreeSet<NodeId>,
    /// The servers that have sent a message of the consensus, and until when they count as
    /// responding for that reason.
    heard_until: BTreeMap<NodeId, Mono>,
    /// It ends when another node leads, which is after this node has stopped leading.
    handover: Option<Handover>,
    /// When this node last handed over because it lacks a time zone.
    zones_tried: Option<Mono>,
    leaving: Leaving,
    /// When the log has last said that runs start late; `None` while they start on time.
    told_late: Option<Mono>,
    effects: VecDeque<Effect>,
}

/// A request that is not answered yet.
#[derive(Debug)]
struct ClientRequest {
    id: RequestId,
    peer: Caller,
    request: Box<Request>,
}

/// The parts of a batch that the node acts on when it is durable.
#[derive(Debug)]
struct PendingBatch {
    ticket: Ticket,
    promise: Option<Promise>,
    /// If the batch changes the journal: the last record of the journal after it, and the
    /// `generation`.
    end: Option<(Index, u64)>,
    runs: Vec<RunsRecord>,
}

/// Whether the node is stopping.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Leaving {
    No,
    /// The node waits until the registry records that it has left the cluster.
    Registry {
        /// The request that is answered then, and the deadline for the answer.
        request: Option<(RequestId, Mono)>,
        /// The time at which the node stops even if the registry has not recorded this.
        until: Mono,
    },
    /// The node waits for the ends of its runs. At each of these times, it asks the launcher to end
    /// them.
    Jobs(Vec<Mono>),
    /// The node stops as soon as all batches are durable.
    Stopping,
    /// The node has stopped.
    Gone,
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
        let start = consensus_start(&settings, &identity, &state, &records);
        let found = start.shape.last().index;
        let newest = newest_wall(&state, &records);
        let mut log = Unapplied::default();
        records.into_iter().for_each(|entry| log.push(entry, &state));
        let seed = settings.seed.rotate_left(32);
        let mut worker = Worker::new(settings.values.running_max);
        runs.into_iter().for_each(|record| worker.restore(record));
        let core = Core {
            clock: ClockGuard::new(newest, now),
            settings,
            identity,
            zones,
            is_missing: Box::new(|_| false),
            started: now.mono,
            now,
            generation: 0,
            consensus: Consensus::new(start, now),
            state,
            log,
            committed: Index(0),
            last_found: found,
            has_commit: false,
            scheduler: Scheduler::default(),
            is_scheduled: false,
            early_messages: Vec::new(),
            leader_session: LeaderSession::new(seed),
            starts: Starts::default(),
            search: LeaderSearch::new(seed.rotate_left(7), now.mono),
            worker,
            deliveries: BTreeMap::new(),
            host: bellwether_api::HostStatus::default(),
            tracking: None,
            auditor: Auditor::default(),
            forwards: Forwards::new(seed),
            reads: Reads::new(seed.rotate_left(21)),
            searches: Searches::default(),
            run_ends: RunEnds::default(),
            run_waits: RunWaits::default(),
            outputs: OutputReaders::new(seed.rotate_left(35)),
            streams: BTreeMap::new(),
            next_stream: 0,
            scrapes: BTreeMap::new(),
            syncs: Histogram::new(&metrics::SYNC_TIMES),
            batch: Batch::default(),
            next_ticket: 0,
            space: DiskSpace::Enough,
            full_since: None,
            pending_batches: VecDeque::new(),
            checkpoints: Checkpoints::new(checkpoint),
            transfers: Transfers::default(),
            live: BTreeSet::new(),
            heard_until: BTreeMap::new(),
            handover: None,
            zones_tried: None,
            leaving: Leaving::No,
            told_late: None,
            effects: VecDeque::new(),
        };
        Self { core, leader: None }.first_turn(now)
    }

    fn first_turn(mut self, now: Now) -> Self {
        self.core.expect_audit();
        self.core.consensus.tick(now);
        self.end_turn();
        self
    }

    /// Handles an input. Afterwards, poll the effects with [`Node::poll_effect`], and both
    /// deadlines with [`Node::poll_timeout`] and [`Node::poll_alarm`].
    pub fn handle(&mut self, input: Input, now: Now) {
        let is_calm = self.check_clock(now);
        let is_tick = matches!(input, Input::Tick);
        let core = &mut self.core;
        let leader = self.leader.as_mut();
        match input {
            Input::Tick | Input::ClockSet => {}
            Input::Request { id, peer, request } => {
                core.auditor.watch(id, &peer, &request);
                // No other work waits for such an answer, and what is due has its tick.
                if core.handle_request(leader, ClientRequest { id, peer, request }) && is_calm {
                    return;
                }
            }
            Input::Body(id, piece) => core.receive_body(leader, id, piece),
            Input::Refused { peer, request, status } => core.audit_refusal(&peer, &request, status),
            Input::Audit(news) => core.audit_news(news),
            Input::StreamClosed(id) => core.close_stream(id),
            Input::Durable(durable) => self.batch_durable(durable),
            Input::Snapshot(index, news) => core.snapshot_news(index, news),
            Input::Outputs(id, outputs) => core.outputs_read(leader, id, outputs),
            Input::Measured(id, measures) => core.begin_scrape(leader.as_deref(), id, &measures),
            Input::Spool(to, number, part) => core.spool_read(to, number, part),
            Input::Launcher(LauncherEvent::AnyWriter(users)) => core.host.any_writer = users,
            Input::Tracking(method) => core.set_tracking(method),
            Input::Launcher(event) => core.launcher_event(event, now),
            Input::Space(space) => core.space_changed(leader, space),
            Input::ProcessGone(run, end) => core.worker.process_gone(run, end, now),
            Input::ZonesChanged => {
                core.zones_tried = None;
                core.searches.overview.forget();
                if core.is_scheduled {
                    core.scheduler.zones_changed(&core.state, &*core.zones);
                }
            }
            Input::MailPassword(password) => {
                core.settings.notifications.set_mail_password(password);
            }
            Input::Policy(status) => core.host.set_policy(Some(*status)),
            Input::Problems(kind, messages) => core.host.set_problems(kind, messages),
            Input::Peer(from, message) => self.receive(from, message),
            Input::Superseded(by) => core.superseded(by),
            Input::PeerGone(node) => {
                core.disconnected(leader, node);
                core.peer_gone(node);
            }
            Input::PeerDisconnected(node) => {
                core.disconnected(leader, node);
                core.leader_session.disconnected(node, now.mono);
            }
            Input::Servers(servers) => core.servers_seen(servers),
            Input::Live(live) => core.live = live,
            Input::SnapshotPart(to, part) => core.send(to, PeerMessage::SnapshotPart(part)),
            Input::Records(records) => {
                core.consensus.records(records);
                self.do_consensus_actions();
            }
            Input::Stop => core.stop(leader),
        }
        self.do_due_work(is_tick, now);
    }

    /// Does everything that is due or has become possible, whatever the input was. `now` is the
    /// time of the node's own clock. The order of the steps matters, for the reasons below.
    fn do_due_work(&mut self, is_tick: bool, now: Now) {
        // All later steps depend on the leader, and on the committed and applied records.
        if self.core.consensus.poll_timeout().is_some_and(|at| at <= now.mono) {
            self.core.tick_consensus(now);
        }
        self.do_consensus_actions();
        if is_tick {
            self.continue_applying();
            let core = &mut self.core;
            core.scheduler.step(&core.state, &*core.zones, core.settings.read_at_once);
            core.search_on(self.leader.as_mut());
        }
        let core = &mut self.core;
        match &mut self.leader {
            None => {
                core.follow();
                if core.known_leader(None).is_some() {
                    core.forget_old_deliveries(&mut Outbox::default());
                }
            }
            Some(leader) => {
                // A change that has waited for another one is made before anything else is decided
                // about its job.
                leader.retry_waiting(core);
                // During a handover to another leader, this node decides nothing new.
                leader.continue_handover(core);
                leader.change_voters(core);
                // The scheduler claims due times for nodes with a session.
                leader.maintain_sessions(core);
                leader.respond_late(core);
                leader.claim_due_times(core);
                leader.end_expired(core);
                // A restore replaces the jobs only when nothing is due.
                leader.continue_restore(core, is_tick);
                leader.send_notifications(core);
            }
        }
        core.worker.tick(now);
        core.answer_forwarded();
        core.settle_forwarded(self.leader.as_mut());
        core.serve_reads(self.leader.as_mut());
        core.answer_ended();
        core.read_outputs_on();
        core.tend_audit(self.leader.as_ref());
        self.continue_results();
        if self.leads() && !rules::claims_wait_for_commit() {
            self.apply_up_to(Index(u64::MAX));
        }
        self.core.tell_lateness(self.leader.as_ref());
        self.core.note_lost_majority(self.leader.as_ref());
        // All decisions of this turn go to the disk as one batch.
        self.end_turn();
    }

    /// Returns the next effect. After [`Node::new`] and every [`Node::handle`], call this until it
    /// returns `None`.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.core.effects.pop_front()
    }

    /// The latest time of the monotonic clock at which [`Node::handle`] must be called.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let core = &self.core;
        let is_busy =
            core.state.is_applying() || core.scheduler.is_behind() || core.searches.is_busy();
        let waits = [
            is_busy.then_some(core.now.mono),
            core.consensus.poll_timeout(),
            self.leader
                .as_ref()
                .map_or_else(|| core.follow_timeout(), |leader| leader.poll_timeout(core)),
            core.worker.poll_timeout(),
            core.leaving_timeout(),
            core.forwards.poll_timeout(),
            core.reads.poll_timeout(),
            core.run_waits.poll_timeout(),
            core.outputs.poll_timeout(),
            core.auditor.poll_timeout(),
        ];
        waits.into_iter().flatten().min()
    }

    /// The state after all records that were applied.
    pub fn state(&self) -> &State {
        &self.core.state
    }

    /// The index of the newest configuration in the journal. Each frame contains this index.
    pub fn config_at(&self) -> Index {
        self.core.consensus.config_at()
    }

    /// Whether this node leads: the first record of its epoch is committed and applied.
    pub fn leads(&self) -> bool {
        self.leader.is_some()
    }

    /// Carries out the tasks of the worker, and on a leader also those of the dispatch of runs.
    fn carry_out_tasks(&mut self) {
        if let Some(leader) = &mut self.leader {
            return leader.carry_out_tasks(&mut self.core);
        }
        while let Some(task) = self.core.worker.poll() {
            self.core.carry_out(task);
        }
    }

    /// Ends a turn: delivers all messages between the leader and the worker of this node, then
    /// sends all new data to the disk as one batch.
    fn end_turn(&mut self) {
        self.carry_out_tasks();
        self.core.log_deferred_ends();
        self.core.consensus.settle();
        self.do_consensus_actions();
        self.core.flush();
        self.core.continue_leaving(self.leader.as_ref());
    }
}

impl Core {
    fn receive_body(
        &mut self,
        leader: Option<&mut Leader>,
        id: RequestId,
        piece: Option<BodyPiece>,
    ) {
        if piece.is_none() {
            self.audit_response(id, None);
        }
        match leader {
            Some(leader) if leader.restores(id) => leader.receive_restore_piece(self, id, piece),
            _ => {
                self.stop_waiting(id);
                self.pass_body(id, piece);
            }
        }
    }

    fn launcher_event(&mut self, event: LauncherEvent, now: Now) {
        if event == LauncherEvent::Gone {
            self.host.any_writer.clear();
            self.host.set_policy(None);
        }
        if let Some(event) = self.take_deliveries(event) {
            self.worker.launcher(event, now);
        }
    }

    fn log(&mut self, level: Level, message: &'static str, fields: Vec<(&'static str, String)>) {
        self.effects.push_back(Effect::Log(LogRecord { level, message, fields }));
    }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
