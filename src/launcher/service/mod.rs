//! The event loop of the launcher, which connects the table with processes and sockets.
//!
//! Its one thread waits for all descriptors at once. In each turn it reads a limited amount from
//! each of them, so that neither a job with much output nor many orders delay the others.

mod admit;
mod agent;
mod calls;
mod end;
mod endpoint;
mod link;
mod orphans;
mod start;
mod track;
mod units;
mod upgrade;
pub(crate) mod upgrade_state;

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd};
use std::path::PathBuf;
use std::time::Duration;

use mio::net::UnixListener;
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use bellwether_base::ident::{BootId, Instance, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_sys::file::Dir;
use bellwether_sys::process;
use bellwether_sys::signal::{self, Signal, SignalPipe};
use bellwether_sys::{clock, limits, random};

use crate::policy::Policy;
use crate::policy::file::PolicyFile;
use crate::process::caller::CallerProcess;
use crate::process::cgroups::Cgroups;
use crate::process::children::Children;
use crate::process::leftovers::Leftovers;
use crate::process::spawner::Spawner;
use crate::process::tracker::Tracker;
use crate::programs::LauncherOrigin;
use crate::reload::ReloadReport;
use crate::secrets::RunSecrets;
use crate::spool::Spool;
use crate::table::slot::LeaderExit;
use crate::table::{LauncherEffect, RunTable, TableSize, ends};
use crate::unit::record::{UnitOrigin, UnitRuns};
use crate::{LauncherSettings, PID, SOCKET};
use admit::WaitingOrder;
use end::StopMode;
use endpoint::LauncherEndpoint;
use link::AgentLink;
use orphans::OrphanedRun;
use upgrade::Successor;
use upgrade_state::UpgradeState;

/// Maximum number of orders that one turn carries out. Each leaves two descriptors open until the
/// next turn, which every later child must copy and close.
const ORDERS_PER_TURN: usize = 32;
/// Maximum number of output bytes that are read from one run in one turn.
const OUTPUT_PER_TURN_BYTES: usize = 1024 * 1024;
/// The size of the buffer for all reads.
const BUFFER_BYTES: usize = 64 * 1024;

const LISTENER: Token = Token(0);
const SIGNALS: Token = Token(1);
const LINK: Token = Token(2);
const POLICY: Token = Token(3);
/// There are few callers, so they share a token.
const CALLERS: Token = Token(4);
/// The first token of a child. Each child has two: see [`output_token`] and [`report_token`].
const FIRST_CHILD_TOKEN: usize = 16;

/// The running launcher.
pub(super) struct Service {
    poll: Poll,
    dir: Dir,
    listener: UnixListener,
    signals: SignalPipe,
    table: RunTable,
    /// Orders that wait for their turn or for the lookup of a user.
    waiting: BTreeMap<RunId, WaitingOrder>,
    /// Whether one of them was ready at the end of the last turn.
    has_ready_orders: bool,
    /// The deadline of the order that is being carried out.
    start_deadline: Option<Mono>,
    /// The problems of the policy, as the log has them.
    policy_report: ReloadReport,
    /// When the result of a reload is reported, even if lookups are still in progress.
    reload_report_deadline: Option<Mono>,
    children: Children,
    callers: Vec<CallerProcess>,
    spool: Spool,
    secrets: RunSecrets,
    units: UnitRuns,
    /// Children whose output the last turn has not read completely.
    unread_output: VecDeque<usize>,
    cgroups: Cgroups,
    tracker: Tracker,
    leftovers: Leftovers,
    link: Option<AgentLink>,
    policy: Policy,
    spawner: Spawner,
    boot: BootId,
    buffer: Vec<u8>,
    idle_exit: Option<Duration>,
    idle_since: Mono,
    /// When the launcher stops at the latest, because it was asked to.
    stop_deadline: Option<Mono>,
    stop_mode: StopMode,
    is_done: bool,
    /// Whether the table has runs from the file of an earlier launcher.
    has_earlier_ends: bool,
    /// The lock is held until the process ends.
    lock: File,
    /// Runs of earlier launchers that are being ended.
    orphans: Vec<OrphanedRun>,
    origin: LauncherOrigin,
    successor: Option<Successor>,
    /// The program that takes over after this turn.
    next_program: Option<PathBuf>,
}

/// The token for the output of the child with this serial number.
fn output_token(serial: usize) -> Token {
    Token(FIRST_CHILD_TOKEN + 2 * serial)
}

/// The token for the result of its start.
fn report_token(serial: usize) -> Token {
    Token(FIRST_CHILD_TOKEN + 2 * serial + 1)
}

/// An event queue with the descriptors that the launcher has from its start.
fn create_poll(
    listener: &mut UnixListener,
    signals: &SignalPipe,
    policy: &Policy,
) -> io::Result<Poll> {
    let poll = Poll::new()?;
    poll.registry().register(listener, LISTENER, Interest::READABLE)?;
    let signal_fd = signals.as_fd().as_raw_fd();
    poll.registry().register(&mut SourceFd(&signal_fd), SIGNALS, Interest::READABLE)?;
    if let Some(watch) = policy.watch_fd() {
        poll.registry().register(&mut SourceFd(&watch), POLICY, Interest::READABLE)?;
    }
    Ok(poll)
}

/// Masks what `run` has printed, and keeps it.
fn add_output(
    run: RunId,
    bytes: &[u8],
    secrets: &mut RunSecrets,
    table: &mut RunTable,
    spool: &mut Spool,
) {
    let masked = secrets.mask(run).map(|mask| mask.push(bytes));
    let bytes = masked.as_deref().unwrap_or(bytes);
    if let Some(position) = table.output(run, bytes) {
        spool.write(run, position, bytes);
    }
}

impl Service {
    /// Opens the directory; `None` if another launcher serves it.
    pub(super) fn open(
        settings: &LauncherSettings,
        policy: Option<PolicyFile>,
        upgrade_state: Option<UpgradeState>,
    ) -> io::Result<Option<Self>> {
        // The policy says with whose rights this process accesses files from now on.
        let agent = upgrade_state.as_ref().and_then(|state| state.agent);
        let (policy, dir) = Policy::open(policy, agent, &settings.dir)?;
        signal::ignore_broken_pipes()?;
        let signals = SignalPipe::new()?;
        process::become_subreaper()?;
        // Best effort: older kernels don't support this; jobs then start later under load.
        let _ = process::ask_for_short_slices();
        if let Some(state) = &upgrade_state {
            let limit = limits::ResourceLimit {
                soft: state.descriptors_soft,
                hard: state.descriptors_hard,
            };
            limits::remember_original(limit);
        }
        let descriptors = limits::raise_descriptors()?;
        let endpoint = match &upgrade_state {
            Some(state) => Some(LauncherEndpoint::inherit(state)?),
            None => LauncherEndpoint::acquire(&dir)?,
        };
        let Some(LauncherEndpoint { lock, listener }) = endpoint else { return Ok(None) };
        let mut listener = UnixListener::from_std(listener);
        let poll = create_poll(&mut listener, &signals, &policy)?;
        let secrets = upgrade_state.as_ref().and_then(|state| state.trailer.secrets);
        let (units, origins) = UnitRuns::open(&dir, policy.rights())?;
        let origin = policy.rights().as_root(|| LauncherOrigin::find(settings.idle_exit.is_some()));
        let mut service = Self {
            poll,
            units,
            secrets: RunSecrets::open(&dir, &settings.dir, policy.rights(), secrets)?,
            spool: Spool::open(dir.try_clone()?, policy.rights(), policy.spool_dir()),
            dir,
            listener,
            signals,
            table: RunTable::new(Instance(random::u64()?)),
            waiting: BTreeMap::new(),
            has_ready_orders: false,
            start_deadline: None,
            policy_report: ReloadReport::default(),
            reload_report_deadline: None,
            children: Children::new(descriptors.soft),
            callers: Vec::new(),
            unread_output: VecDeque::new(),
            cgroups: Cgroups::open(policy.rights()),
            tracker: Tracker::default(),
            leftovers: Leftovers::default(),
            link: None,
            policy,
            spawner: Spawner::new(&settings.dir)?,
            boot: clock::boot_id()?,
            buffer: vec![0; BUFFER_BYTES],
            idle_exit: settings.idle_exit,
            idle_since: clock::now().mono,
            stop_deadline: None,
            stop_mode: StopMode::Exit,
            is_done: false,
            has_earlier_ends: false,
            lock,
            orphans: Vec::new(),
            origin,
            successor: None,
            next_program: None,
        };
        match upgrade_state {
            Some(upgrade_state) => service.resume(upgrade_state)?,
            None => service.restore_earlier_ends(),
        }
        service.adopt(origins);
        Ok(Some(service))
    }

    /// Takes over the cgroups and the runs of units that earlier launchers have left.
    fn adopt(&mut self, origins: Vec<UnitOrigin>) {
        self.cgroups.adopt_others(&self.table.open_runs(), clock::mono());
        self.leftovers.adopt(&self.cgroups);
        self.resume_units(origins);
    }

    fn restore_earlier_ends(&mut self) {
        let earlier = ends::read(&self.dir);
        self.has_earlier_ends = !earlier.is_empty();
        for (run, listed) in earlier {
            self.table.restore(run, listed, clock::now());
        }
    }

    /// Runs the loop until nothing is left to do.
    pub(super) fn serve(&mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(256);
        while !self.is_done {
            let timeout = self.poll_timeout(clock::now().mono);
            match self.poll.poll(&mut events, timeout) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            }
            self.turn(&events)?;
            if let Some(program) = self.next_program.take() {
                self.spool.flush_all();
                self.complete_upgrade(&program);
            }
        }
        self.spool.flush_all();
        self.refuse_waiting();
        if !endpoint::is_deleted(&self.lock) {
            ends::write(&self.dir, &mut self.table);
        }
        self.cgroups.close();
        for run in self.table.open_runs() {
            self.secrets.release(run);
        }
        // This process still holds the lock, so these files belong to this launcher.
        self.dir.unlink(SOCKET)?;
        self.dir.unlink(PID)?;
        Ok(())
    }

    fn turn(&mut self, events: &Events) -> io::Result<()> {
        let has_events = events.iter().any(|event| event.token() == LINK);
        if has_events && let Some(link) = self.link.as_mut() {
            link.set_readable();
        }
        // Handle orders before ended processes: a delayed start makes a job late, but a delayed end
        // does no harm. In addition, a short run has often ended by then, so the launcher reports
        // it once instead of twice.
        self.read_link();
        self.admit_waiting();
        self.apply_effects();
        self.spool.begin_turn();
        let mut had_signal = false;
        let unread_count = self.unread_output.len();
        for event in events {
            match event.token() {
                LISTENER | LINK | CALLERS => {}
                SIGNALS => had_signal = true,
                POLICY => self.policy.files_changed(clock::mono()),
                token => self.child_is_ready(token),
            }
        }
        // Read only from children that the last turn has left over, not from those that this turn
        // has just read.
        for _ in 0..unread_count {
            if let Some(serial) = self.unread_output.pop_front() {
                self.read_output(serial);
            }
        }
        self.serve_callers(events.iter().any(|event| event.token() == CALLERS));
        if had_signal {
            self.handle_signals()?;
        }
        self.step_policy();
        self.handle_timeouts(clock::now());
        self.apply_effects();
        self.track();
        self.reply();
        self.accept();
        if self.has_earlier_ends && !self.table.has_unacknowledged_ends() {
            self.has_earlier_ends = false;
            self.dir.unlink(ends::FILE)?;
        }
        self.check_exit(clock::now().mono);
        self.has_ready_orders = !self.poll_waiting().is_empty();
        Ok(())
    }

    fn handle_timeouts(&mut self, now: Now) {
        let ending: Vec<RunId> =
            self.secrets.runs().filter(|run| self.table.stops_reading(*run, now.mono)).collect();
        for run in ending {
            self.finish_output(run);
        }
        if self.table.poll_timeout().is_some_and(|at| at <= now.mono) {
            self.restart_grace_periods();
        }
        self.table.handle_timeout(now);
        self.secrets.sweep(now.mono);
        self.spool.handle_timeout(now.mono);
    }

    /// How long the loop may wait for the descriptors.
    fn poll_timeout(&self, now: Mono) -> Option<Duration> {
        let may_have_requests = self.link.as_ref().is_some_and(AgentLink::may_have_more);
        let has_work = !self.unread_output.is_empty()
            || self.callers.iter().any(|caller| caller.is_readable)
            || self.has_ready_orders
            || (may_have_requests && self.table.accepts_commands());
        if has_work {
            return Some(Duration::ZERO);
        }
        let deadlines = [
            self.hello_deadline(),
            self.idle_deadline(),
            self.stop_deadline,
            self.reload_report_deadline,
            self.table.poll_timeout(),
            self.tracker.poll_timeout(),
            self.secrets.poll_timeout(),
            self.cgroups.poll_timeout(),
            self.policy.poll_timeout(),
            self.spool.poll_timeout(),
            self.callers.iter().filter_map(CallerProcess::idle_deadline).min(),
        ];
        let earliest = deadlines.into_iter().flatten().min()?;
        Some(earliest.since(now))
    }

    fn handle_signals(&mut self) -> io::Result<()> {
        while let Some(signal) = self.signals.next()? {
            match signal {
                Signal::Child => self.reap()?,
                Signal::Terminate => self.stop(StopMode::Exit),
                Signal::User1 => {
                    let TableSize { runs, alive } = self.table.counts();
                    log::info!(runs, alive; "state");
                }
                Signal::Hangup => self.begin_upgrade(self.origin.path.clone()),
                // These are meant for the agent.
                Signal::Interrupt | Signal::Power => {}
            }
        }
        Ok(())
    }

    /// Reaps all children that have ended. These include orphans, whose parents were our children.
    fn reap(&mut self) -> io::Result<()> {
        while let Some(pid) = process::next_ended()? {
            if let Some(index) = self.callers.iter().position(|caller| caller.pid == Some(pid)) {
                self.reap_caller(index, pid)?;
                continue;
            }
            let serial = self.children.serial_of_pid(pid);
            if let Some(serial) = serial {
                self.read_report(serial);
                self.read_output(serial);
            }
            let Some(reaped) = process::reap(pid)? else { continue };
            self.tracker.child_reaped();
            let child = serial.and_then(|serial| self.children.get_mut(serial));
            let Some(run) = child.map(|child| child.run) else {
                self.policy.child_ended(pid, clock::mono());
                self.other_child_ended(pid, reaped.ended);
                continue;
            };
            self.children.reaped(pid);
            let end = LeaderExit {
                status: reaped.ended.into(),
                cpu_ms: reaped.cpu_ms,
                max_rss_bytes: reaped.max_rss_bytes,
            };
            self.leader_reaped(run, end);
        }
        Ok(())
    }

    fn child_is_ready(&mut self, token: Token) {
        let serial = (token.0 - FIRST_CHILD_TOKEN) / 2;
        if token == output_token(serial) {
            self.read_output(serial);
        } else {
            self.read_report(serial);
        }
    }

    fn read_output(&mut self, serial: usize) {
        let Some(child) = self.children.get_mut(serial) else { return };
        let Some(output) = &mut child.output else { return };
        let mut total = 0;
        while total < OUTPUT_PER_TURN_BYTES && !self.spool.is_slow() {
            match output.read(&mut self.buffer) {
                Ok(count) if count > 0 => {
                    let bytes = &self.buffer[..count];
                    add_output(
                        child.run,
                        bytes,
                        &mut self.secrets,
                        &mut self.table,
                        &mut self.spool,
                    );
                    total += count;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Ok(_) | Err(_) => {
                    if let Some(run) = self.children.output_ended(serial) {
                        self.finish_output(run);
                        self.table.output_ended(run, clock::mono());
                    }
                    return;
                }
            }
        }
        if !self.unread_output.contains(&serial) {
            self.unread_output.push_back(serial);
        }
    }

    /// Passes on the output of `run` that was held back because a secret begins like it.
    fn finish_output(&mut self, run: RunId) {
        let Some(mask) = self.secrets.mask(run) else { return };
        let rest = mask.finish();
        if let Some(position) = self.table.output(run, &rest) {
            self.spool.write(run, position, &rest);
        }
    }

    fn apply_effects(&mut self) {
        while let Some(effect) = self.table.poll_effect() {
            match effect {
                LauncherEffect::Spawn(order) => self.spawn(&order),
                LauncherEffect::EndOrphan(run, process) => self.end_orphan(run, process),
                LauncherEffect::Signal(run, signal) => self.signal(run, signal),
                LauncherEffect::Release(run) => {
                    self.release_processes(run);
                    self.secrets.release(run);
                    self.spool.end(run, self.table.reports_whole_output(run));
                    let is_within_limit = self.children.release(run);
                    if !is_within_limit {
                        log::warn!(
                            run:%;
                            "too many processes hold the output of ended runs; a process of this \
                             run gets SIGPIPE when it writes"
                        );
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net;

    use bellwether_base::exec::order::{
        Exit, LauncherCommand, LauncherEvent, ListedRun, Program, SpawnOrder,
    };
    use bellwether_sys::process::PidFd;
    use bellwether_sys::spawn::in_fork;

    use super::*;
    use crate::protocol::{self, EventReader};
    use crate::testing::{order, run};

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A launcher in this process that runs one turn at a time, and the messages to its agent.
    struct Rig {
        service: Service,
        agent: net::UnixStream,
        reader: EventReader,
        instance: Instance,
        ended: BTreeMap<u64, Exit>,
        refused: Vec<u64>,
    }

    impl Rig {
        fn new(dir: &std::path::Path) -> Self {
            let settings = LauncherSettings {
                dir: dir.into(),
                idle_exit: None,
                resume: None,
                after_stop: false,
            };
            let service = Service::open(&settings, None, None).unwrap().unwrap();
            let agent = crate::connect(&Dir::open(dir).unwrap()).unwrap();
            let reader = EventReader::default();
            let ended = BTreeMap::new();
            let refused = Vec::new();
            let mut rig = Self { service, agent, reader, instance: Instance(0), ended, refused };
            let mut hello = Vec::new();
            protocol::encode_hello(protocol::VERSION, &mut hello);
            rig.agent.write_all(&hello).unwrap();
            while rig.instance == Instance(0) {
                rig.turn();
            }
            rig
        }

        fn order(&mut self, numbers: impl Iterator<Item = u64>) {
            let mut bytes = Vec::new();
            for number in numbers {
                let order = order(number, Program::Words(vec!["true".into()]));
                let order = SpawnOrder { instance: self.instance, ..order };
                protocol::encode_command(&LauncherCommand::Spawn(order), &mut bytes).unwrap();
            }
            self.agent.write_all(&bytes).unwrap();
        }

        /// One turn with all that has happened by now.
        fn turn(&mut self) {
            let mut events = Events::with_capacity(1_024);
            self.service.poll.poll(&mut events, Some(TIMEOUT)).unwrap();
            self.service.turn(&events).unwrap();
            let mut buffer = [0; 4_096];
            while let Ok(count @ 1..) = self.agent.read(&mut buffer) {
                self.reader.push(&buffer[..count]);
            }
            while let Some(event) = self.reader.next().unwrap() {
                match event {
                    LauncherEvent::Welcome { instance, .. } => self.instance = instance,
                    LauncherEvent::Run(run, ListedRun::Ended(exit)) => {
                        self.ended.insert(run.group.0, exit);
                    }
                    LauncherEvent::Run(_, ListedRun::Running(..)) => {}
                    LauncherEvent::Refused(run) => self.refused.push(run.group.0),
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    /// All that follows the order has arrived before the launcher reads it, as after a suspension.
    #[test]
    fn an_order_does_not_start_after_its_deadline_its_kill_or_its_connection() {
        for (valid_s, follows, starts, is_refused) in [
            (600, "nothing", true, false),
            (0, "nothing", false, true),
            (600, "kill", false, true),
            (600, "stop", false, true),
            (600, "close", false, false),
        ] {
            let temp = tempfile::tempdir().unwrap();
            let code = in_fork(|| {
                let mut rig = Rig::new(&temp.path().join("data"));
                let mut bytes = Vec::new();
                protocol::encode_deadline(clock::mono() + Duration::from_secs(valid_s), &mut bytes);
                rig.agent.write_all(&std::mem::take(&mut bytes)).unwrap();
                rig.order(1..=1);
                let mut commands = vec![LauncherCommand::Ack(run(2)); 2 * ORDERS_PER_TURN];
                match follows {
                    "kill" => commands.push(LauncherCommand::Kill(run(1))),
                    "stop" => protocol::encode_stop(&mut bytes),
                    _ => {}
                }
                for command in &commands {
                    protocol::encode_command(command, &mut bytes).unwrap();
                }
                rig.agent.write_all(&bytes).unwrap();
                if follows == "close" {
                    rig.agent.shutdown(std::net::Shutdown::Write).unwrap();
                }
                rig.turn();
                assert_eq!(
                    (rig.service.table.has(run(1)), rig.refused == [1]),
                    (starts, is_refused)
                );
                assert!(rig.service.waiting.is_empty());
            });
            assert_eq!(code, 0, "{valid_s} s, {follows}");
        }
    }

    #[test]
    fn a_deadline_is_checked_again_before_the_fork() {
        let temp = tempfile::tempdir().unwrap();
        let code = in_fork(|| {
            let mut rig = Rig::new(&temp.path().join("data"));
            let order = SpawnOrder { instance: rig.instance, ..order(1, Program::of(&["true"])) };
            rig.service.start_deadline = Some(clock::mono());
            rig.service.table.command(LauncherCommand::Spawn(order), clock::now());
            rig.service.apply_effects();
            assert!(rig.service.table.is_empty() && rig.service.children.is_empty());
        });
        assert_eq!(code, 0);
    }

    /// A run has ended, and more runs are ordered than a turn carries out.
    #[test]
    fn orders_go_before_ends_and_above_the_limit_ends_before_orders() {
        let temp = tempfile::tempdir().unwrap();
        let code = in_fork(|| {
            let mut rig = Rig::new(&temp.path().join("data"));
            rig.order(1..=1);
            while rig.service.children.pid_of(run(1)).is_none() {
                rig.turn();
            }
            let pid = rig.service.children.pid_of(run(1)).unwrap();
            let gone = PidFd::open(pid).unwrap().unwrap();
            assert!(bellwether_sys::file::wait_readable(gone.as_fd(), TIMEOUT).unwrap());
            assert!(rig.ended.is_empty(), "it has not been reaped");
            let last = ORDERS_PER_TURN as u64 + 1;
            rig.order(2..=last + 1);
            rig.turn();
            assert_eq!(rig.service.table.counts().runs as u64, last, "as many as fit into a turn");
            assert!(rig.ended.contains_key(&1), "and ends after them");
            while rig.ended.len() as u64 <= last {
                rig.turn();
            }
            let finished = rig.ended[&1].finished;
            assert!(rig.ended[&last].started <= finished, "the last within the limit goes before");
            assert!(finished <= rig.ended[&(last + 1)].started, "the first above it comes after");
        });
        assert_eq!(code, 0);
    }
}
