//! A simulated launcher with its processes and its connection to the agent, all of which can fail
//! at any time. It records which processes were really started, so that the oracle can compare
//! this.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::{
    EndCause, Exit, ExitStatus, LauncherCommand, LauncherEvent, ListedRun, OrphanEnd, Process,
    SpawnOrder, StartFailure, StartStage,
};
use bellwether_base::ident::{BootId, Instance, NodeId, RunId};
use bellwether_base::rng::Rng;
use bellwether_base::time::{Mono, Now, Wall};

use super::receiver::Call;
use super::witness::{Behaviour, ProcessEnd, Witness};

/// No simulated process lasts longer, whatever a clock that was set makes of it.
const DURATION_MAX_MS: i64 = 150_000;

pub(super) struct Launcher {
    /// The launcher that is running, if there is one.
    alive: Option<Alive>,
    connected: bool,
    commands: VecDeque<LauncherCommand>,
    events: VecDeque<LauncherEvent>,
    processes: BTreeMap<u32, Running>,
    watched: BTreeSet<u32>,
    /// The runs of earlier launchers that the running one is ending.
    ending_orphans: BTreeSet<RunId>,
    gone: VecDeque<(RunId, Option<OrphanEnd>)>,
    next_pid: u32,
    boot: BootId,
    /// Whether processes end soon.
    pub(super) quick: bool,
    /// How long each process runs; if `None`, this is random, and starts may fail.
    pub(super) lasts: Option<Duration>,
    /// Whether each process fails; random if `None`.
    pub(super) fails: Option<bool>,
    /// All runs that were ever started, and the launcher instance that started each.
    pub(super) started: BTreeMap<RunId, Instance>,
    /// The ends of runs, as far as a launcher has observed them.
    pub(super) ends: BTreeMap<RunId, ListedRun>,
    /// How watched processes have ended, as far as the kernel has told.
    pub(super) orphan_ends: BTreeMap<RunId, ExitStatus>,
    /// The runs that ended with their node.
    pub(super) stopped: BTreeSet<RunId>,
    /// The processes that have delivered notifications.
    pub(super) delivered: Vec<RunId>,
    /// How many deliveries it has started, including the failed ones.
    pub(super) deliveries: usize,
    /// Whether each delivery fails. Otherwise some do.
    pub(super) fails_deliveries: bool,
    /// What the successful ones have read from their input, and when.
    pub(super) messages: Vec<(Wall, String)>,
    /// The runs that were started since this list was last read.
    pub(super) fresh: Vec<RunId>,
    /// What the processes have done whose jobs say how they behave.
    pub(super) witnesses: BTreeMap<RunId, Witness>,
    pub(super) behaviours: Vec<Behaviour>,
    /// The requests that processes have sent.
    pub(super) calls: BTreeMap<RunId, Call>,
}

/// The launchers of a simulation, by node.
pub(super) trait Launchers {
    fn launcher_of(&self, node: NodeId) -> &Launcher;
}

impl Launchers for Launcher {
    fn launcher_of(&self, _: NodeId) -> &Launcher {
        self
    }
}

struct Alive {
    instance: Instance,
    table: BTreeMap<RunId, Slot>,
}

struct Slot {
    process: Process,
    started: Wall,
    told: bool,
    over: Option<ListedRun>,
}

struct Running {
    process: Process,
    run: RunId,
    ends: Mono,
    /// Whether it was killed before it ended by itself.
    killed: bool,
}

impl Launcher {
    pub(super) fn new() -> Self {
        Self {
            alive: None,
            connected: false,
            commands: VecDeque::new(),
            events: VecDeque::new(),
            processes: BTreeMap::new(),
            watched: BTreeSet::new(),
            ending_orphans: BTreeSet::new(),
            gone: VecDeque::new(),
            next_pid: 1,
            boot: BootId(1),
            quick: false,
            lasts: None,
            fails: None,
            started: BTreeMap::new(),
            ends: BTreeMap::new(),
            orphan_ends: BTreeMap::new(),
            stopped: BTreeSet::new(),
            delivered: Vec::new(),
            deliveries: 0,
            fails_deliveries: false,
            messages: Vec::new(),
            fresh: Vec::new(),
            witnesses: BTreeMap::new(),
            behaviours: Vec::new(),
            calls: BTreeMap::new(),
        }
    }

    pub(super) fn instance(&self) -> Option<Instance> {
        self.alive.as_ref().map(|alive| alive.instance)
    }

    pub(super) fn has_processes(&self) -> bool {
        !self.processes.is_empty()
    }

    /// The runs that have a process at the moment.
    pub(super) fn running(&self) -> impl Iterator<Item = RunId> + '_ {
        self.processes.values().map(|running| running.run)
    }

    /// Whether an agent is connected, or does not know yet that the connection has ended.
    pub(super) fn is_connected(&self) -> bool {
        self.connected || !self.events.is_empty()
    }

    /// Whether there is a message or command to handle at once.
    pub(super) fn is_busy(&self) -> bool {
        let untold = |alive: &Alive| {
            let silent = |slot: &Slot| !slot.told && slot.over.is_none();
            self.connected && alive.table.values().any(silent)
        };
        !self.commands.is_empty()
            || !self.events.is_empty()
            || !self.gone.is_empty()
            || self.alive.as_ref().is_some_and(untold)
    }

    pub(super) fn next_end(&self) -> Option<Mono> {
        self.processes.values().map(|running| running.ends).min()
    }

    /// Lets the running processes end soon.
    pub(super) fn hurry(&mut self, now: Now) {
        let soon = now.mono + Duration::from_millis(100);
        self.processes.values_mut().for_each(|running| running.ends = running.ends.min(soon));
    }

    /// Starts a launcher, if none is running.
    pub(super) fn start(&mut self, rng: &mut Rng) {
        if self.alive.is_none() {
            let instance = Instance(rng.next_u64() | 1);
            self.alive = Some(Alive { instance, table: BTreeMap::new() });
        }
    }

    /// Connects the agent.
    pub(super) fn connect(&mut self) {
        // The agent connects again only after it has noticed the end of the previous connection.
        if self.is_connected() {
            return;
        }
        let Some(alive) = &mut self.alive else { return };
        self.connected = true;
        self.commands.clear();
        let mut table = Vec::new();
        for (&run, slot) in &mut alive.table {
            slot.told = true;
            let running = ListedRun::Running(slot.process, slot.started);
            table.push((run, slot.over.clone().unwrap_or(running)));
        }
        self.events.push_back(LauncherEvent::Welcome { instance: alive.instance, table });
    }

    /// Cuts the connection. Some of the messages and commands on their way may still arrive.
    pub(super) fn cut(&mut self, rng: &mut Rng, now: Now) {
        if !self.connected {
            return;
        }
        while !self.commands.is_empty() && rng.chance(1, 2) {
            self.obey(rng, now);
        }
        self.connected = false;
        self.commands.clear();
        self.events.truncate(rng.below(self.events.len() as u64 + 1) as usize);
        self.events.push_back(LauncherEvent::Gone);
    }

    /// Handles the death of the agent.
    pub(super) fn agent_died(&mut self, rng: &mut Rng, now: Now) {
        self.cut(rng, now);
        self.events.clear();
        self.watched.clear();
        self.gone.clear();
    }

    /// Ends the launcher. Its processes continue.
    pub(super) fn die(&mut self, rng: &mut Rng, now: Now) {
        self.cut(rng, now);
        self.alive = None;
        self.ending_orphans.clear();
    }

    /// Reboots the whole machine.
    pub(super) fn reboot(&mut self) {
        self.alive = None;
        self.connected = false;
        self.commands.clear();
        self.events.clear();
        self.processes.clear();
        self.watched.clear();
        self.gone.clear();
        self.boot.0 += 1;
    }

    pub(super) fn send(&mut self, command: LauncherCommand) {
        if self.connected {
            self.commands.push_back(command);
        }
    }

    /// The next event for the agent.
    pub(super) fn tell(&mut self) -> Option<LauncherEvent> {
        self.events.pop_front()
    }

    /// Carries out the next command.
    pub(super) fn obey(&mut self, rng: &mut Rng, now: Now) {
        let Some(command) = self.commands.pop_front() else { return };
        match command {
            LauncherCommand::Spawn(order) => self.spawn(order, rng, now),
            LauncherCommand::Kill(run) => self.kill(run, rng, now),
            LauncherCommand::Leftovers(question) => {
                self.events.push_back(LauncherEvent::Leftovers(question.asker, Some(Vec::new())));
            }
            LauncherCommand::KillOrphan(run, process) => {
                let running = self.processes.get_mut(&process.pid);
                if let Some(running) = running.filter(|running| running.process == process) {
                    running.killed = true;
                    running.ends = running.ends.min(now.mono + Duration::from_secs(10));
                    self.ending_orphans.insert(run);
                } else {
                    self.events.push_back(LauncherEvent::OrphanEnded(run));
                }
            }
            LauncherCommand::Ack(run) => {
                let Some(alive) = &mut self.alive else { return };
                if alive.table.get(&run).is_some_and(|slot| slot.over.is_some()) {
                    alive.table.remove(&run);
                }
            }
        }
    }

    /// Watches the process of `run`, to report its end.
    pub(super) fn watch(&mut self, run: RunId, process: Process) {
        match self.processes.get(&process.pid) {
            Some(running) if running.process == process => {
                self.watched.insert(process.pid);
            }
            Some(_) | None => self.gone.push_back((run, None)),
        }
    }

    pub(super) fn poll_gone(&mut self) -> Option<(RunId, Option<OrphanEnd>)> {
        self.gone.pop_front()
    }

    /// Ends the processes whose time has come.
    pub(super) fn tick(&mut self, rng: &mut Rng, now: Now) {
        let due: Vec<u32> = self
            .processes
            .iter()
            .filter(|(_, running)| running.ends <= now.mono)
            .map(|(&pid, _)| pid)
            .collect();
        for pid in due {
            let Some(Running { process, run, killed, .. }) = self.processes.remove(&pid) else {
                continue;
            };
            let end = self.witnesses.get_mut(&run).map(|witness| witness.finish(killed, now.wall));
            if self.watched.remove(&pid) {
                self.orphan_ended(run, killed, end, rng);
            }
            if self.ending_orphans.remove(&run) && self.connected {
                self.events.push_back(LauncherEvent::OrphanEnded(run));
            }
            let Some(alive) = &mut self.alive else { continue };
            let Some(slot) = alive.table.get_mut(&run).filter(|slot| slot.process == process)
            else {
                continue;
            };
            let entry = if killed {
                ended(slot, ExitStatus::Signal(15), EndCause::Killed, now)
            } else if let Some(call) = self.calls.get(&run) {
                let status = ExitStatus::Code(call.exit_code());
                ended_with(slot, status, EndCause::Own, call.output(), now)
            } else if let Some(end) = end {
                ended(slot, end.status(), end.cause(), now)
            } else {
                ending(slot, self.fails, rng, now)
            };
            slot.over = Some(entry.clone());
            self.ends.insert(run, entry.clone());
            if self.connected {
                self.events.push_back(LauncherEvent::Run(run, entry));
            }
        }
    }

    /// Tells the agent that a watched process has ended. Some kernels can't tell how.
    fn orphan_ended(&mut self, run: RunId, killed: bool, real: Option<ProcessEnd>, rng: &mut Rng) {
        let end = rng.chance(3, 4).then(|| {
            let code = if rng.chance(1, 2) { 0 } else { 1 };
            let status = if killed { ExitStatus::Signal(15) } else { ExitStatus::Code(code) };
            let status = real.map_or(status, ProcessEnd::status);
            self.orphan_ends.insert(run, status);
            OrphanEnd { status, output_bytes: 4, tail: b"out\n".to_vec() }
        });
        self.gone.push_back((run, end));
    }

    /// Reports the processes that have begun to execute their program.
    pub(super) fn announce(&mut self) {
        if !self.connected {
            return;
        }
        let Some(alive) = &mut self.alive else { return };
        for (&run, slot) in &mut alive.table {
            if !slot.told && slot.over.is_none() {
                slot.told = true;
                let entry = ListedRun::Running(slot.process, slot.started);
                self.events.push_back(LauncherEvent::Run(run, entry));
            }
        }
    }

    fn spawn(&mut self, order: SpawnOrder, rng: &mut Rng, now: Now) {
        let Some(alive) = &mut self.alive else { return };
        let run = order.run;
        if order.instance != alive.instance {
            self.events.push_back(LauncherEvent::Refused(run));
            return;
        }
        if let Some(slot) = alive.table.get(&run) {
            let running = ListedRun::Running(slot.process, slot.started);
            let entry = slot.over.clone().unwrap_or(running);
            self.events.push_back(LauncherEvent::Run(run, entry));
            return;
        }
        if is_delivery(run) {
            return self.deliver(order, rng, now);
        }
        let mut witness = Witness::of(&order, now.wall, rng);
        if let Some(witness) = &mut witness {
            witness.behave(&self.behaviours, self.witnesses.values(), order.timeout_ms);
        }
        let call = Call::of(&order, now.wall);
        let lasts = witness.as_ref().map(|witness| witness.lasts);
        let lasts = lasts.or(call.as_ref().map(|call| call.lasts)).or(self.lasts);
        if lasts.is_none() && rng.chance(1, 20) {
            // The run gets no entry in the table, so a repeated order would be refused again.
            let failure = StartFailure { stage: StartStage::Refused, errno: 11, at: now.wall };
            self.events.push_back(LauncherEvent::Run(run, ListedRun::Failed(failure)));
            return;
        }
        let before = self.started.insert(run, alive.instance);
        assert_eq!(before, None, "{run} is started a second time");
        let pid = self.next_pid;
        self.next_pid += 1;
        let process = Process { pid, start_ticks: now.mono.0 / 10_000_000, boot: self.boot };
        let slot = Slot { process, started: now.wall, told: false, over: None };
        alive.table.insert(run, slot);
        self.fresh.push(run);
        self.calls.extend(call.map(|call| (run, call)));
        self.witnesses.extend(witness.map(|witness| (run, witness)));
        let ends = match rng.below(4) {
            _ if lasts.is_some() => now.mono + lasts.unwrap_or_default(),
            _ if self.quick => Mono(now.mono.0 + rng.below(200_000_000)),
            0 => now.mono,
            1 => Mono(now.mono.0 + rng.below(60_000_000_000)),
            _ => Mono(now.mono.0 + rng.below(3_000_000_000)),
        };
        let limit = now.mono + Duration::from_millis(order.timeout_ms + order.kill_grace_ms);
        let ends = if order.timeout_ms > 0 { ends.min(limit) } else { ends };
        self.processes.insert(pid, Running { process, run, ends, killed: false });
    }

    /// Runs a process that delivers notifications. It ends at once, and sometimes fails.
    fn deliver(&mut self, order: SpawnOrder, rng: &mut Rng, now: Now) {
        let run = order.run;
        let Some(alive) = &mut self.alive else { return };
        let process = Process { pid: 1, start_ticks: 1, boot: self.boot };
        let mut slot = Slot { process, started: now.wall, told: true, over: None };
        let code = i32::from(rng.chance(1, 4) || self.fails_deliveries);
        let entry = ended(&slot, ExitStatus::Code(code), EndCause::Own, now);
        slot.over = Some(entry.clone());
        alive.table.insert(run, slot);
        self.deliveries += 1;
        if code == 0 {
            self.delivered.push(run);
            self.messages.push((now.wall, order.extras.input));
        }
        self.events.push_back(LauncherEvent::Run(run, entry));
    }

    /// Ends all its processes soon.
    pub(super) fn kill_all(&mut self, rng: &mut Rng, now: Now) {
        let runs: Vec<RunId> = self.running().collect();
        self.stopped.extend(&runs);
        runs.into_iter().for_each(|run| self.kill(run, rng, now));
    }

    /// Lets the process of `run` end soon, if this launcher has one.
    fn kill(&mut self, run: RunId, rng: &mut Rng, now: Now) {
        let Some(slot) = self.alive.as_ref().and_then(|alive| alive.table.get(&run)) else {
            return;
        };
        let running = self.processes.get_mut(&slot.process.pid);
        if let Some(running) = running.filter(|running| running.process == slot.process) {
            running.killed = true;
            running.ends = running.ends.min(now.mono + Duration::from_millis(rng.below(2_000)));
        }
    }
}

fn ending(slot: &Slot, fails: Option<bool>, rng: &mut Rng, now: Now) -> ListedRun {
    if fails.is_none() && !slot.told && rng.chance(1, 3) {
        return ListedRun::Failed(StartFailure { stage: StartStage::Exec, errno: 2, at: now.wall });
    }
    let (status, cause) = match rng.below(6) {
        _ if fails.is_some() => (ExitStatus::Code(fails.unwrap_or_default().into()), EndCause::Own),
        0 => (ExitStatus::Code(1 + rng.below(255) as i32), EndCause::Own),
        1 => (ExitStatus::Signal(9), EndCause::Own),
        2 => (ExitStatus::Signal(15), EndCause::TimedOut),
        _ => (ExitStatus::Code(0), EndCause::Own),
    };
    ended(slot, status, cause, now)
}

fn ended(slot: &Slot, status: ExitStatus, cause: EndCause, now: Now) -> ListedRun {
    ended_with(slot, status, cause, b"out\n".to_vec(), now)
}

fn ended_with(
    slot: &Slot,
    status: ExitStatus,
    cause: EndCause,
    tail: Vec<u8>,
    now: Now,
) -> ListedRun {
    ListedRun::Ended(Exit {
        status,
        cause,
        started: slot.started,
        finished: now.wall,
        duration_ms: (now.wall.0 - slot.started.0).clamp(1, DURATION_MAX_MS) as u64,
        cpu_ms: 1,
        max_rss_bytes: 0,
        output_bytes: tail.len() as u64,
        tail,
    })
}
