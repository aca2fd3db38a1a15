//! The event loop of an agent.
//!
//! Each turn waits for events or the next deadline, turns them into inputs of the node, carries out
//! its effects, and then moves the bytes of connections. No other step of a turn waits.

mod audit;
mod files;
mod host;
mod meet;
mod reload;
mod signals;
mod start;
mod tls;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use log::{error, warn};
use mio::event::Event;
use mio::net::TcpListener;
use mio::{Events, Poll, Token};

use bellwether_base::exec::order::LauncherEvent;
use bellwether_base::ident::{NodeId, RunId, StreamId};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_consensus::mesh::Beginning;
use bellwether_node::metrics::SystemMeasures;
use bellwether_node::{Effect, Input, LogRecord, Node, Produced};
use bellwether_sys::clock::{self, Alarm, WallTimer};
use bellwether_sys::file::Dir;
use bellwether_sys::logger::{RUN_END, report_suppressed};
use bellwether_sys::process::ProcessEnd;
use bellwether_sys::signal::SignalPipe;

use super::SettingsReader;
use super::certificates::TlsFiles;
use super::disk::audit::AuditWriter;
use super::disk::read::Read;
use super::disk::{Disk, DiskTask};
use super::metrics::Meter;
use super::net::accounts::SocketAccounts;
use super::net::connection::ConnRequest;
use super::net::listener::Listener;
use super::net::peers::PeerSockets;
use super::net::pool;
use super::net::pool::Conns;
use super::net::probe::Probes;
use super::outages::OutageSender;
use super::processes::launcher_client::LauncherLink;
use super::processes::orphans;
use super::processes::orphans::{ProcessFate, Watches};
use super::processes::output_log::Publisher;
use super::recipients::RecipientSettings;
use super::renewal::CertificateWatch;
use super::startup::FIRST_LISTENER;
use super::systemd::ServiceManager;
use super::timezone::FileZones;

const SIGNALS: Token = Token(0);
const ALARM: Token = Token(1);
const DISK: Token = Token(2);
const LAUNCHER: Token = Token(3);
const HOST: Token = Token(4);

/// Maximum number of events that one turn handles.
const EVENTS_MAX: usize = 1_024;
/// How long one turn may spend on API connections before it handles everything else again.
const PUMP_MAX: Duration = Duration::from_millis(2);
/// The same for TLS handshakes. They have a queue of their own, because each may take this long.
const HANDSHAKES_MAX: Duration = Duration::from_millis(1);
/// How long accepting pauses when the system has no descriptor or memory left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long the agent continues to send responses after the node has ended.
const FLUSH_WAIT: Duration = Duration::from_secs(2);

/// How an agent ended.
pub(super) enum AgentExit {
    /// The process is to end with this code.
    Exit(ExitCode),
    /// The agent is to start again in this directory, as a member of a cluster.
    Begin(Dir, File, Beginning, Carried),
}

/// What an agent leaves to the one that replaces it in the same process.
#[derive(Default)]
pub(super) struct Carried {
    /// The TCP listeners stay open, because another process could take their ports in the meantime.
    ports: Vec<TcpListener>,
    /// The founders of the cluster, with their names. One may die before the next agent meets it.
    founders: Vec<(NodeId, String)>,
}

/// A running agent.
pub(super) struct Agent<'a> {
    poll: Poll,
    signals: SignalPipe,
    alarm: WallTimer,
    armed: Option<Wall>,
    /// When the node wants its next tick, as it said at the end of the last turn.
    next_tick: (Option<Mono>, Option<Wall>),
    listeners: Vec<Listener>,
    /// Listeners that may have waiting connections although no further event will report them.
    to_accept: BTreeSet<usize>,
    accept_again_at: Option<Mono>,
    conns: Conns,
    dirty: VecDeque<Token>,
    /// Connections whose stream waits for the disk.
    waiting: BTreeMap<StreamId, Token>,
    link: LauncherLink,
    link_has_more: bool,
    outage_sender: OutageSender,
    watches: Watches,
    disk: Disk,
    audit: AuditWriter,
    meter: Meter,
    probes: Probes,
    node: Node,
    /// The connections to other nodes; `None` for a cluster of one node.
    peers: Option<PeerSockets>,
    accounts: SocketAccounts,
    reread_settings: SettingsReader<'a>,
    /// The file with the tokens of the API, which is read again on SIGHUP.
    token_file: Option<PathBuf>,
    /// Those of the start or of the last reload.
    recipients: RecipientSettings,
    /// The files of TLS, which are read again on SIGHUP.
    tls_files: Option<TlsFiles>,
    certificate: Option<CertificateWatch>,
    /// The time zones of the node, which are read again on SIGHUP.
    zones: Rc<FileZones>,
    /// The setting, which overrides the time zone of the system.
    timezone: Option<String>,
    files: files::JobFiles,
    host: host::HostWatch,
    publisher: Publisher,
    now: Now,
    manager: ServiceManager,
    stop: signals::GracefulStop,
    exit_by: Option<Mono>,
    failed: bool,
    dir: Dir,
    /// Held for as long as the agent uses the directory.
    lock: File,
}

impl Agent<'_> {
    /// Runs until the node has ended.
    pub(super) fn run(mut self) -> AgentExit {
        let mut events = Events::with_capacity(EVENTS_MAX);
        // The program that this process was before may have left children.
        self.reap();
        self.effects();
        self.read_tokens("the tokens were read");
        self.audit_access();
        self.apply_socket_roles();
        self.read_job_files(files::Occasion::Start);
        self.show_sought();
        self.watch_certificate();
        self.watch_clock();
        while !self.is_over() {
            let timeout = self.timeout();
            match self.poll.poll(&mut events, timeout) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => self.fail("cannot wait for events", error),
            }
            self.now = clock::now();
            // First, so that nothing in this turn is done with a right that has ended.
            if self.conns.needs_review(self.now) {
                self.review_rights();
            }
            for event in &events {
                self.event(event);
            }
            self.turn(events.is_empty());
        }
        self.audit_stop();
        let Self { disk, audit, dir, lock, peers, failed, listeners, poll, .. } = self;
        // After this, nothing writes to the directory.
        drop((disk, audit));
        if failed {
            return AgentExit::Exit(ExitCode::FAILURE);
        }
        let Some((beginning, mesh)) = peers.and_then(|it| Some((it.beginning?, it.mesh))) else {
            return AgentExit::Exit(ExitCode::SUCCESS);
        };
        let mut founders = Vec::new();
        if let Beginning::Founded(genesis) = &beginning {
            for &node in genesis.founders.nodes() {
                founders.push((node, mesh.name_of(node)));
            }
        }
        let ports = super::startup::keep_ports(listeners, &poll);
        AgentExit::Begin(dir, lock, beginning, Carried { ports, founders })
    }

    fn event(&mut self, event: &Event) {
        let token = event.token();
        let readable = event.is_readable();
        let writable = event.is_writable();
        if self.peers.as_mut().is_some_and(|peers| peers.event(token, readable, writable)) {
            return;
        }
        match token {
            SIGNALS => self.take_signals(),
            ALARM => self.take_alarm(),
            DISK => {}
            HOST => self.host_changed(),
            LAUNCHER => self.link_has_more = true,
            Token(number) if number >= pool::FIRST_TOKEN => {
                self.dirty.extend(self.conns.ready(event));
            }
            Token(number) if number >= orphans::FIRST_TOKEN => {
                // It may be a child of this process by now.
                self.reap();
                let ended = self.watches.ended(token, self.poll.registry(), self.now.mono);
                if let Some((run, end)) = ended {
                    self.process_gone(run, end);
                }
            }
            Token(number) => {
                self.to_accept.insert(number - FIRST_LISTENER);
            }
        }
    }

    /// Everything in a turn that follows the events. An idle turn has had none.
    fn turn(&mut self, is_idle: bool) {
        if let Some(peers) = &mut self.peers {
            peers.turn(self.poll.registry(), self.now);
        }
        self.take_disk();
        for event in self.audit.take() {
            self.input(Input::Audit(event));
        }
        self.take_measures();
        while let Some((request, responding)) = self.probes.poll() {
            self.input(Input::Probed(request, responding));
        }
        if self.accounts.poll() {
            self.apply_socket_roles();
        }
        self.warn_of_expiring_tokens();
        self.tend_launcher();
        while let Some(run) = self.watches.take_late(self.poll.registry(), self.now.mono) {
            self.process_gone(run, None);
        }
        if self.is_tick_due() {
            self.input(Input::Tick);
        }
        self.watch_certificate();
        self.watch_job_files();
        self.accept();
        self.dirty.extend(self.conns.handle_timeouts(self.now));
        self.shake_hands();
        self.pump();
        for event in self.link.flush(is_idle, self.now.mono) {
            self.input(Input::Launcher(event));
        }
        self.tend_peers();
        self.follow_voters();
        self.report_outages();
        if self.stop.by.is_some_and(|by| by <= self.now.mono) {
            warn!("shutdown timed out");
            self.exit_by = Some(self.now.mono);
        }
        self.tend_manager();
        self.watch_clock();
    }

    fn is_tick_due(&self) -> bool {
        let (timeout, alarm) = self.next_tick;
        timeout.is_some_and(|at| at <= self.now.mono) || alarm.is_some_and(|at| at <= self.now.wall)
    }

    fn report_outages(&mut self) {
        let sender = &mut self.outage_sender;
        sender.outages.observe(self.node.leader_contact(), self.now);
        sender.send(&mut self.link, &*self.zones, self.now);
        if let Some(bytes) = sender.outages.take_change() {
            self.disk.push(DiskTask::StoreOutages(bytes));
        }
    }

    fn input(&mut self, input: Input) {
        if let Input::Launcher(event) = &input
            && self.outage_sender.take(event, &mut self.link, self.now)
        {
            return;
        }
        self.node.handle(input, self.now);
        self.effects();
    }

    fn effects(&mut self) {
        let mut requests = Vec::new();
        let mut progresses = Vec::new();
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::Reply(id, response) => {
                    let token = self.conns.respond(id, response, self.now, &mut requests);
                    self.dirty.extend(token);
                }
                Effect::Commit(batch) => self.disk.push(DiskTask::Commit(batch)),
                Effect::Snapshot(index, work) => self.disk.push(DiskTask::Snapshot(index, work)),
                Effect::Audit(task) => self.audit.push(task),
                Effect::ReadOutputs(id, list) => self.read(Read::Outputs(id, list)),
                Effect::ReadSpool(to, question) => {
                    if let Some((to, question)) = self.link.prepare_read((to, question)) {
                        self.read(Read::Spool(to, question));
                    }
                }
                Effect::Send(to, message) => self.send_message(to, &message),
                Effect::ReadSnapshot(to, index, part) => {
                    self.read(Read::Snapshot(to, index, part));
                }
                Effect::ReadRecords(from) => self.read(Read::Records(from)),
                Effect::Measure(id) => self.meter.request(id, self.now.mono),
                Effect::Probe(id, addresses) => {
                    if let Err(why) = self.probes.start(id, addresses) {
                        error!(why:%; "cannot look for the servers of a backup");
                    }
                }
                Effect::ReadBody(id) => {
                    let token = self.conns.read_body(id, &mut requests);
                    self.dirty.extend(token);
                }
                Effect::StreamReady(stream) => {
                    let token = self.waiting.remove(&stream);
                    requests.extend(token.map(|token| ConnRequest::Piece(token, stream)));
                }
                Effect::Halt(why) => self.fail("halted", why),
                Effect::CompactRuns(live) => self.disk.push(DiskTask::CompactRuns(live)),
                Effect::Launcher(command) => {
                    if let Some(refusal) = self.link.send(command, self.now) {
                        self.node.handle(Input::Launcher(refusal), self.now);
                    }
                }
                Effect::Files(progress) => progresses.push(progress),
                Effect::StopLauncher => self.link.stop_launcher(),
                Effect::Watch(run, process) => {
                    match self.watches.add(run, process, self.poll.registry()) {
                        ProcessFate::Watched => {}
                        ProcessFate::Ended(end) => self.read(Read::OrphanEnd(run, end)),
                        ProcessFate::Unknown => {
                            self.node.handle(Input::ProcessGone(run, None), self.now);
                        }
                    }
                }
                Effect::Publish(run, lines) => {
                    self.publisher.publish(&run, &lines, &self.zones, self.now);
                }
                Effect::Log(note) => write_log(&note, ""),
                Effect::LogRunEnd(note) => write_log(&note, RUN_END),
                Effect::Exit => self.begin_exit(),
            }
        }
        self.tend_manager();
        for request in requests {
            self.grant(request);
        }
        for progress in progresses {
            self.files_progressed(progress);
        }
    }

    /// Passes on the end of a process without a launcher. What it has printed is on the disk.
    fn process_gone(&mut self, run: RunId, end: Option<ProcessEnd>) {
        match end {
            Some(end) => self.read(Read::OrphanEnd(run, end)),
            None => self.input(Input::ProcessGone(run, None)),
        }
    }

    fn read(&self, read: Read) {
        self.disk.push(DiskTask::Read(read));
    }

    fn grant(&mut self, request: ConnRequest) {
        match request {
            ConnRequest::Respond(id, peer, request) => {
                self.input(Input::Request { id, peer, request });
            }
            ConnRequest::Revoke(id, refusal) => self.input(Input::Revoked(id, refusal)),
            ConnRequest::Refused(who, request) => self.input(Input::Refused(who, request)),
            ConnRequest::Body(id, piece) => self.input(Input::Body(id, piece)),
            ConnRequest::Piece(token, stream) => {
                let mut piece = Vec::new();
                let produced = self.node.produce(stream, &mut piece);
                if produced == Produced::Waiting {
                    self.waiting.insert(stream, token);
                }
                if produced == Produced::Cut {
                    self.conns.cut(token);
                    self.dirty.push_back(token);
                } else if produced != Produced::Waiting || !piece.is_empty() {
                    self.conns.piece(token, &piece, produced == Produced::Done, self.now);
                    self.dirty.push_back(token);
                }
                self.effects();
            }
            ConnRequest::Cancel(stream) => {
                self.waiting.remove(&stream);
                self.node.handle(Input::StreamClosed(stream), self.now);
            }
        }
    }

    /// Applies the rights of this moment to the open requests.
    fn review_rights(&mut self) {
        let mut requests = Vec::new();
        self.dirty.extend(self.conns.review(self.now, &mut requests));
        for request in requests {
            self.grant(request);
        }
    }

    /// Moves the bytes of connections, one after the other, for a limited time: a client that reads
    /// a long list quickly must not delay a run.
    fn pump(&mut self) {
        let until = clock::mono() + PUMP_MAX;
        while let Some(token) = self.dirty.pop_front() {
            self.pump_one(token);
            if !self.dirty.is_empty() && clock::mono() >= until {
                return;
            }
        }
    }

    /// Continues TLS handshakes for a limited time, so that many new clients delay neither a run
    /// nor the clients that are connected.
    fn shake_hands(&mut self) {
        let mut until = None;
        while let Some(token) = self.conns.next_handshake() {
            let until = *until.get_or_insert_with(|| clock::mono() + HANDSHAKES_MAX);
            self.pump_one(token);
            if clock::mono() >= until {
                return;
            }
        }
    }

    fn pump_one(&mut self, token: Token) {
        let mut requests = Vec::new();
        if self.conns.pump(token, self.poll.registry(), self.now, &mut requests) {
            self.dirty.push_back(token);
        }
        for request in requests {
            self.grant(request);
        }
    }

    fn take_alarm(&mut self) {
        self.armed = None;
        match self.alarm.read() {
            Ok(Alarm::Fired | Alarm::NotYet) => {}
            Ok(Alarm::ClockSet) => self.input(Input::ClockSet),
            Err(error) => self.fail("cannot read the timer", error),
        }
    }

    /// Sets the timer to the node's next alarm. The timer also notices when the clock is set.
    fn watch_clock(&mut self) {
        self.next_tick = (self.node.poll_timeout(), self.node.poll_alarm());
        let wanted = self.next_tick.1.or(Some(Wall(i64::MAX)));
        if self.armed == wanted {
            return;
        }
        match self.alarm.arm(wanted) {
            Ok(was_set) => {
                self.armed = wanted;
                if was_set {
                    self.input(Input::ClockSet);
                    // The node may have another alarm now.
                    self.watch_clock();
                }
            }
            Err(error) => self.fail("cannot arm the timer", error),
        }
    }

    /// Takes the results that are there by now. Further ones wait until the next turn: under load
    /// they may come faster than they are handled.
    fn take_disk(&mut self) {
        for _ in 0..self.disk.results() {
            let Some(result) = self.disk.poll() else { return };
            match result {
                Ok(input) => self.input(input),
                Err(why) => self.fail("the disk failed", why),
            }
        }
    }

    fn take_measures(&mut self) {
        for (request, measures) in self.meter.take(self.now.mono) {
            let certificate_expiry = self.conns.tls().map(|tls| tls.lifetime().validity.until);
            let responses = self.conns.responses;
            let invalid_job_files = self.files.invalid();
            let measures =
                SystemMeasures { responses, certificate_expiry, invalid_job_files, ..measures };
            self.input(Input::Measured(request, Box::new(measures)));
        }
    }

    fn tend_launcher(&mut self) {
        self.link.tend(self.poll.registry(), self.now.mono);
        if self.link_has_more {
            let mut events = Vec::new();
            self.link_has_more = self.link.read(&mut events);
            // First, because it names the user of the runs that have just started.
            let mut has_policy = false;
            if let Some(status) = self.link.take_policy() {
                has_policy = true;
                self.input(Input::Policy(Box::new(status)));
                self.look_at_host();
            }
            if let Some(method) = self.link.take_tracking() {
                self.input(Input::Tracking(method));
            }
            for event in events {
                if let LauncherEvent::Welcome { table, .. } = &event {
                    let runs = table.iter().map(|(run, _)| *run);
                    self.watches.forget(runs, self.poll.registry());
                }
                if let LauncherEvent::OrphanEnded(run) = event
                    && self.watches.forget_reused_pid(run, self.poll.registry())
                {
                    self.process_gone(run, None);
                }
                let has_writers = matches!(event, LauncherEvent::AnyWriter(_));
                has_policy |= has_writers;
                self.input(Input::Launcher(event));
                if has_writers && self.host.proxy_user.is_some() {
                    self.look_at_host();
                }
            }
            if has_policy {
                self.audit_policy();
            }
        }
        for (to, question) in self.link.take_reads() {
            self.read(Read::Spool(to, question));
        }
    }

    fn accept(&mut self) {
        if self.exit_by.is_some() || self.accept_again_at.is_some_and(|at| at > self.now.mono) {
            return;
        }
        self.accept_again_at = None;
        for number in std::mem::take(&mut self.to_accept) {
            let Some(listener) = self.listeners.get(number) else { continue };
            let registry = self.poll.registry();
            let mut requests = Vec::new();
            let accepted = self.conns.accept(listener, registry, self.now, &mut requests);
            let has_more = accepted.unwrap_or_else(|error| {
                error!(why:% = error; "cannot accept a connection");
                self.accept_again_at = Some(self.now.mono + ACCEPT_PAUSE);
                true
            });
            if has_more {
                self.to_accept.insert(number);
            }
            for request in requests {
                self.grant(request);
            }
        }
    }

    fn begin_exit(&mut self) {
        self.exit_by = Some(self.now.mono + FLUSH_WAIT.min(self.stop.timeout));
        self.dirty.extend(self.conns.finish(self.now));
        if let Some(peers) = &mut self.peers {
            peers.mesh.leave(self.now);
        }
    }

    fn is_over(&self) -> bool {
        let peers = self.peers.as_ref();
        let is_done = self.conns.is_empty() && peers.is_none_or(|peers| peers.has_left);
        self.failed
            || peers.is_some_and(|peers| peers.beginning.is_some())
            || self.exit_by.is_some_and(|by| by <= self.now.mono || is_done)
    }

    fn timeout(&self) -> Option<Duration> {
        let accepts_more = !self.to_accept.is_empty() && self.accept_again_at.is_none();
        if !self.dirty.is_empty() || self.link_has_more || (accepts_more && self.exit_by.is_none())
        {
            return Some(Duration::ZERO);
        }
        if self.is_tick_due() || self.conns.has_handshakes() {
            return Some(Duration::ZERO);
        }
        let deadlines = [
            self.next_tick.0,
            self.conns.poll_timeout(),
            self.link.poll_timeout(),
            self.outage_sender.poll_timeout(),
            self.outage_sender.outages.poll_timeout(),
            self.watches.poll_timeout(),
            self.meter.poll_timeout(),
            self.files.poll_timeout(),
            self.peers.as_ref().and_then(PeerSockets::poll_timeout),
            self.accept_again_at,
            self.certificate.as_ref().and_then(|watch| watch.expiry.poll_timeout(self.now)),
            self.manager.poll_timeout(),
            self.stop.by,
            self.exit_by,
            report_suppressed(self.now.mono),
        ];
        let next = deadlines.into_iter().flatten().min()?;
        // `poll` rounds up to the millisecond, so it never returns before the deadline.
        Some(next.since(clock::mono()))
    }

    fn tend_manager(&mut self) {
        // A cluster may need help from a person to get a leader; a service manager must not wait
        // for that.
        self.manager.tend(self.node.leads() || self.peers.is_some(), self.now.mono);
    }

    /// Logs an error and ends the agent.
    fn fail(&mut self, message: &'static str, why: impl Display) {
        error!(why:%; "{message}");
        self.failed = true;
    }
}

/// Writes a message of the node to the log. `target` selects its rate limit.
fn write_log(note: &LogRecord, target: &str) {
    if note.level <= log::max_level() {
        let fields = note.fields.as_slice();
        let mut record = log::Record::builder();
        record.level(note.level).target(target).key_values(&fields);
        log::logger().log(&record.args(format_args!("{}", note.message)).build());
    }
}
