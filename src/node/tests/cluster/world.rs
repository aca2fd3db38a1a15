//! Simulates a cluster of complete nodes in one thread.
//!
//! The next event is always the one that is due first: a fault of the plan, a network message, a
//! disk or launcher operation, a client, or a timer of a node. So the simulation never waits for
//! real time, and a seed always repeats the same events.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api::HostRule;
use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::{LauncherCommand, LauncherEvent, ListedRun as Ended};
use bellwether_base::ident::{ClusterId, Epoch, Index, NodeId, RunId};
use bellwether_base::rng::{Rng, mix, stable_hash};
use bellwether_base::time::{Now, Wall};
use bellwether_consensus::journal::RawRecord;
use bellwether_consensus::transcript::{self, Transcript};
use bellwether_cron::one_off_time;
use bellwether_http::Method;
use bellwether_job::RunOn;
use bellwether_notification::NotificationSettings;
use bellwether_scheduler::run::session::SessionBody;
use bellwether_scheduler::store::{Record, Servers};
use bellwether_settings::Settings;

use super::super::disk::{self, Work};
use super::super::jobs::random_job;
use super::super::world::{BEGIN, Utc};
use super::clients::{Clients, NAMES};
use super::machine::{MS, Machine, NEVER, SECOND};
use super::network::Network;
use super::plan::{Fault, Plan};
use super::restores::Uploads;
use super::watch::Watch;
use crate::testing::wired;
use crate::{DiskSpace, Effect, Input, Node, NodeSettings, PeerMessage};

/// The longest time between two turns of a node's loop while it has work.
const TURN: u64 = MS / 20;
/// After the end of all faults, the cluster must have a leader within the first time, and must have
/// decided all due times within the second.
const LEADER_WITHIN: u64 = 10 * SECOND;
const FIRES_WITHIN: u64 = 5 * SECOND;
/// How long it may take after the end of the faults until nothing is open.
const QUIET_WITHIN: u64 = 150 * SECOND;
/// The largest change of a wall clock, in milliseconds. It is too small to count as a correction.
const OFFSET_MAX: i64 = 3_600_000;

pub(super) struct World {
    pub(super) t: u64,
    pub(super) step: u64,
    pub(super) machines: Vec<Machine>,
    pub(super) net: Network,
    pub(super) watch: Watch,
    pub(super) clients: Clients,
    pub(super) plan: Plan,
    next_item: usize,
    /// The status of each answer, by request.
    pub(super) wishes: BTreeMap<String, u16>,
    pub(super) uploads: Uploads,
    /// How often each message was logged.
    pub(super) notes: BTreeMap<&'static str, u64>,
    rng: Rng,
    pub(super) snapshot_bytes: u64,
    pub(super) metrics_jobs: usize,
    pub(super) default_run_on: RunOn,
    /// The time of the next event on each machine, and the same times in order. They are unknown
    /// for machines that have changed since.
    dues: Vec<(u64, Event)>,
    order: BTreeSet<(u64, usize)>,
    touched: Vec<usize>,
    pub(super) trace: u64,
    /// Who is told about the jobs.
    pub(super) notifications: NotificationSettings,
    pub(super) told: bool,
    /// The readable transcript, if one is wanted.
    pub(super) tale: Transcript,
    /// Whether all messages are printed, too.
    pub(super) words: bool,
}

/// The nodes of a simulation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Crew {
    pub(super) voters: usize,
    /// Servers that are no voters at the beginning.
    pub(super) spares: usize,
    pub(super) workers: usize,
}

impl Crew {
    /// A cluster that consists of voters only.
    pub(super) fn of(voters: usize) -> Self {
        Self { voters, spares: 0, workers: 0 }
    }

    fn count(self) -> usize {
        self.voters + self.spares + self.workers
    }
}

/// Events of the same time happen in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Fault,
    Word,
    Client,
    Start(usize),
    Node(usize),
    Disk(usize),
    Launcher(usize),
}

impl World {
    /// The random simulation of a seed. In every third one, jobs share locks.
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0x5eed));
        // In every fourth simulation, there are other nodes beside the voters, and the voters may
        // change.
        let crew = match seed % 4 {
            3 => Crew {
                voters: 1 + rng.below(4) as usize,
                spares: rng.below(3) as usize,
                workers: rng.below(3) as usize,
            },
            _ => Crew::of([1, 2, 3, 3, 3, 4, 5, 5, 6, 7][rng.below(10) as usize]),
        };
        let plan = Plan::drawn(&mut rng, crew.count(), seed % 4 == 3);
        // If the voters change, the loss of one could leave no majority.
        let may_lose = seed % 4 != 3 && crew.voters > 2;
        let plan = plan.with_disks(&mut Rng::new(mix(seed ^ 0xd15c)), crew.count(), may_lose);
        let mut world = Self::of(crew, plan, rng);
        for machine in &mut world.machines {
            machine.disk.reserve = [0, 10, 1_000][(mix(seed) % 3) as usize];
        }
        if seed % 3 == 2 {
            (world.clients.uses_controls, world.clients.operator_at) = (true, 5 * SECOND);
        }
        world
    }

    /// A simulation with these nodes and this plan.
    pub(super) fn of(crew: Crew, plan: Plan, mut rng: Rng) -> Self {
        let id = |number: usize| NodeId::new(number as u32).unwrap();
        let voters = (1..=crew.voters).map(id).collect();
        let config = Record::Config(Servers::of(ClusterId(3), voters));
        let first = RawRecord {
            index: Index(1),
            epoch: Epoch(0),
            kind: config.kind(),
            schema: config.schema(),
            payload: config.encode(Wall(BEGIN), "genesis"),
        };
        let mut machine = |number| {
            let founder = if number <= crew.voters { Some(&first) } else { None };
            let mut machine = Machine::new(number as u32, founder.cloned(), &mut rng);
            machine.server = number <= crew.voters + crew.spares;
            machine
        };
        let machines = (1..=crew.count()).map(&mut machine).collect();
        let snapshot_bytes = if rng.chance(2, 3) { 30_000 } else { u64::MAX };
        let tell = std::env::var_os("CLUSTER_TELL");
        let mut watch = Watch::new(plan.steps);
        watch.told = tell.is_some();
        Self {
            t: 0,
            step: 0,
            machines,
            net: Network::new(Rng::new(rng.next_u64()), plan.weather),
            watch,
            clients: Clients::new(Rng::new(rng.next_u64())),
            plan,
            next_item: 0,
            wishes: BTreeMap::new(),
            uploads: Uploads::default(),
            notes: BTreeMap::new(),
            rng,
            snapshot_bytes,
            metrics_jobs: 2,
            default_run_on: RunOn::All,
            dues: vec![(NEVER, Event::Fault); crew.count()],
            order: BTreeSet::new(),
            touched: Vec::new(),
            trace: 0,
            notifications: NotificationSettings::default(),
            told: tell.is_some(),
            tale: None,
            words: tell.is_some_and(|what| what == "words"),
        }
    }

    /// Removes the random clients.
    pub(super) fn without_clients(mut self) -> Self {
        (self.clients.next_at, self.clients.operator_at) = (NEVER, NEVER);
        self
    }

    /// Runs the simulation until the end of the faults.
    pub(super) fn live(&mut self) {
        self.run_until(self.plan.span);
    }

    pub(super) fn run_until(&mut self, until: u64) {
        self.touch_all();
        while self.step(until) {}
        self.t = until;
    }

    /// Runs the simulation until `is_so` returns true, which must happen soon.
    pub(super) fn run_to(&mut self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let by = self.t + 60 * SECOND;
        self.touch_all();
        while !is_so(self) {
            assert!(self.step(by), "it never comes to {what}");
        }
    }

    /// Handles the next event up to `until`; returns false if there is none.
    pub(super) fn step(&mut self, until: u64) -> bool {
        let Some((at, event)) = self.next_event().filter(|(at, _)| *at <= until) else {
            return false;
        };
        self.t = at.max(self.t);
        self.step += 1;
        self.happen(event);
        if self.step.is_multiple_of(64) {
            let at = (self.step / 64) as usize % self.machines.len();
            self.watch.same_state(&self.machines[at]);
        }
        true
    }

    pub(super) fn pass(&mut self, span: u64) {
        self.run_until(self.t + span);
    }

    /// Marks all machines as changed.
    fn touch_all(&mut self) {
        self.touched = (0..self.machines.len()).collect();
    }

    fn next_event(&mut self) -> Option<(u64, Event)> {
        // A machine is usually touched twice in a row, by its event and by the input.
        self.touched.dedup();
        for at in std::mem::take(&mut self.touched) {
            let machine = &self.machines[at];
            let next = (machine.start_next(), Event::Start(at))
                .min((machine.node_due(), Event::Node(at)))
                .min((machine.disk_next(), Event::Disk(at)))
                .min((machine.launcher_next(), Event::Launcher(at)));
            self.order.remove(&(self.dues[at].0, at));
            self.order.insert((next.0, at));
            self.dues[at] = next;
        }
        let item = self.plan.items.get(self.next_item).map_or(NEVER, |&(at, _)| at);
        let mut first = (item, Event::Fault)
            .min((self.net.next(), Event::Word))
            .min((self.clients.next(), Event::Client));
        if let Some(&(_, at)) = self.order.first() {
            first = first.min(self.dues[at]);
        }
        Some(first).filter(|(at, _)| *at < NEVER)
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Fault | Event::Client => self.touch_all(),
            Event::Start(at) | Event::Node(at) | Event::Disk(at) | Event::Launcher(at) => {
                self.touched.push(at);
            }
            // The machine that receives the message is marked when it arrives.
            Event::Word => {}
        }
        match event {
            Event::Fault => {
                let (_, fault) = self.plan.items[self.next_item].clone();
                self.next_item += 1;
                self.fault(fault);
            }
            Event::Word => self.arrive(),
            Event::Client => self.client(),
            Event::Start(at) => self.start(at),
            Event::Node(at) => {
                self.machines[at].turn_at = self.t + TURN;
                self.input(at, Input::Tick);
                self.check_readiness(at);
            }
            Event::Disk(at) => self.serve_disk(at),
            Event::Launcher(at) => self.serve_launcher(at),
        }
    }

    // ---- faults ----

    /// The present leader. If there are several, the one with the highest epoch.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |at: &usize| self.machines[*at].node.as_ref().is_some_and(Node::leads);
        let leaders = (0..self.machines.len()).filter(leads);
        leaders.max_by_key(|&at| self.machines[at].led)
    }

    pub(super) fn fault(&mut self, fault: Fault) {
        let t = self.t;
        if self.told {
            println!("{:.3}: {fault:?}", t as f64 / 1e9);
        }
        self.tell_fault(&fault);
        self.trace = mix(self.trace ^ t);
        match fault {
            Fault::Agent(at, span) => {
                self.crash(at);
                self.machines[at].agent_at = t + span;
                for other in 0..self.machines.len() {
                    self.refuse(other, at);
                }
            }
            Fault::Launcher(at, span) => {
                let now = self.now(at);
                let machine = &mut self.machines[at];
                machine.launcher.die(&mut machine.rng, now);
                machine.launcher_at = t + span;
            }
            Fault::Machine(at, span) => self.power_off(at, span),
            Fault::All(span) => (0..self.machines.len()).for_each(|at| self.power_off(at, span)),
            Fault::Pause(at, span) => self.machines[at].paused_until = t + span,
            Fault::Wire(at) => {
                let now = self.now(at);
                let machine = &mut self.machines[at];
                machine.launcher.cut(&mut machine.rng, now);
            }
            Fault::Stop(at, span) => {
                self.machines[at].agent_at = t + span;
                if self.machines[at].paused_until <= t {
                    self.input(at, Input::Stop);
                }
            }
            Fault::Step(at, ms) => self.set_clock(at, self.machines[at].clock.offset + ms),
            Fault::SlowDisk(at, span) => self.machines[at].slow_until = t + span,
            Fault::StuckDisk(at, span) => self.machines[at].stalled_until = t + span,
            Fault::Part(side, span) => self.net.part(&side, self.machines.len(), t + span),
            Fault::OneWay(from, to, span) => self.net.cut((from, to), t + span),
            Fault::Break(a, b) => {
                self.net.break_both((a, b));
                // Sometimes a firewall then refuses new connections.
                if self.rng.chance(1, 4) {
                    self.refuse(a, b);
                }
            }
            Fault::Leave(at, span) => {
                self.machines[at].agent_at = t + span;
                self.intent(at, (Method::Post, "/v1/leave"), "");
            }
            Fault::Transfer(to) => {
                let body = format!(r#"{{"to":"n{}"}}"#, to + 1);
                self.intent(to, (Method::Post, "/v1/voters/transfer"), &body);
            }
            Fault::Vote(at, votes) => {
                let key = if votes { "add" } else { "remove" };
                let body = format!(r#"{{"{key}":["n{}"]}}"#, at + 1);
                let asked = self.rng.below(self.machines.len() as u64) as usize;
                self.intent(asked, (Method::Post, "/v1/voters"), &body);
            }
            Fault::Room(at, space) => self.machines[at].disk.set_space(space),
            Fault::Restore => {
                if let Some(leader) = self.leader() {
                    let wall = self.now(leader).wall.0;
                    let jobs = NAMES.iter().filter(|_| self.rng.chance(1, 2)).collect::<Vec<_>>();
                    let jobs = jobs.iter().map(|name| random_job(&mut self.rng, name, wall));
                    let body = format!("[{}]", jobs.collect::<Vec<_>>().join(","));
                    let asked = (leader + t as usize % 2) % self.machines.len();
                    self.intent(asked, (Method::Post, "/v1/restore"), &body);
                }
            }
            Fault::Save(at) => self.machines[at].saved = Some(self.machines[at].disk.image()),
            Fault::PutBack(at) => self.put_back(at),
            Fault::Replace(at) => self.replace(at),
            Fault::Leader(fault) => {
                if let Some(leader) = self.leader() {
                    self.fault(fault.at(leader));
                }
            }
        }
    }

    /// Restores the saved image of the disk of `at`, if the journals of all other nodes contain a
    /// later start of it. Without this record, they could not detect the loss.
    fn put_back(&mut self, at: usize) {
        let Some(image) = self.machines[at].saved.take() else { return };
        let old = image.identity();
        let is_later = |raw: &&RawRecord| match disk::decode(raw).record {
            Record::Node(member) => member.id == old.node && member.boot > old.boot,
            _ => false,
        };
        let Some(later) = self.watch.committed.iter().find(is_later) else { return };
        let mut others = self.machines.iter().filter(|machine| machine.id != old.node);
        if others.all(|machine| machine.disk.holds(later)) {
            self.power_off(at, SECOND);
            self.machines[at].disk.put_back(image);
            self.machines[at].is_put_back = true;
        }
    }

    fn replace(&mut self, at: usize) {
        self.power_off(at, SECOND);
        let number = self.machines.len() as u32 + 1;
        let mut new = Machine::new(number, None, &mut self.rng);
        new.name.clone_from(&self.machines[at].name);
        new.agent_at = self.t + SECOND;
        self.machines[at].is_gone = true;
        self.touched.push(self.machines.len());
        self.dues.push((NEVER, Event::Fault));
        self.machines.push(new);
    }

    /// Whether two nodes accept each other at the beginning of a stream.
    fn meet(&mut self, a: usize, b: usize) -> bool {
        [(a, b), (b, a)].into_iter().all(|(one, other)| {
            let peer = self.machines[other].identity();
            self.machines[one].node.as_mut().is_none_or(|node| node.meet(&peer).is_ok())
        })
    }

    pub(super) fn set_clock(&mut self, at: usize, offset: i64) {
        self.machines[at].clock.offset = offset.clamp(-OFFSET_MAX, OFFSET_MAX);
        if self.machines[at].paused_until <= self.t && self.rng.chance(3, 4) {
            self.input(at, Input::ClockSet);
        }
    }

    fn power_off(&mut self, at: usize, span: u64) {
        self.crash(at);
        let machine = &mut self.machines[at];
        machine.reboot(self.t);
        (machine.agent_at, machine.launcher_at) = (self.t + span, self.t + span);
    }

    fn crash(&mut self, at: usize) {
        let t = self.t;
        let now = self.now(at);
        let machine = &mut self.machines[at];
        machine.paused_until = 0;
        if machine.node.take().is_none() {
            return;
        }
        machine.disk.crash(&mut machine.rng);
        machine.launcher.agent_died(&mut machine.rng, now);
        machine.agent_at = machine.agent_at.max(t + MS);
        (machine.leads, machine.led) = (false, None);
        machine.orders.clear();
        self.watch.oracle.counts.crashes += 1;
        self.look_at_started(at);
        self.net.died(at);
        self.hang_up(at);
    }

    /// The machine `to` refuses a connection from `from`, unless the network is cut.
    fn refuse(&mut self, from: usize, to: usize) {
        let is_there = from != to && self.machines[from].paused_until <= self.t;
        if is_there && !self.net.is_cut((from, to), self.t) && !self.net.is_cut((to, from), self.t)
        {
            self.input(from, Input::PeerGone(self.machines[to].id));
        }
    }

    fn start(&mut self, at: usize) {
        let founders = self.machines.iter().map(|it| (it.id, it.name.clone())).collect();
        let t = self.t;
        let now = self.now(at);
        let machine = &mut self.machines[at];
        if machine.launcher.instance().is_none() && machine.launcher_at <= t {
            machine.launcher.start(&mut machine.rng);
        }
        let wait = MS + machine.rng.below(20 * MS);
        machine.launcher_due = machine.launcher_due.max(t + wait);
        if machine.node.is_some() {
            if machine.paused_until <= t {
                machine.launcher.connect();
            }
            return;
        }
        if machine.agent_at > t {
            return;
        }
        machine.life += 1;
        let settings = NodeSettings {
            disk_budget: Default::default(),
            founders,
            values: Settings {
                running_max: machine.running_max,
                callbacks_max: machine.callbacks_max,
                remove_after: machine.remove_after,
                snapshot_bytes: Some(self.snapshot_bytes),
                metrics_jobs: self.metrics_jobs,
                default_run_on: self.default_run_on,
                ..Settings::default()
            },
            name: machine.name.clone(),
            user: "agent".into(),
            tags: vec![("role".into(), machine.role.into())],
            address: machine.address.clone(),
            api_address: None,
            server: machine.server,
            work: machine.work,
            default_zone: "UTC".into(),
            hosts: HostRule::default(),
            waiting_per_node: if machine.running_max == 3 { 2 } else { 1_000 },
            stops_jobs: None,
            schema: machine.schema,
            read_at_once: 2,
            restored_at_once: 2,
            replayed_at_once: 16,
            seed: machine.rng.next_u64(),
            warnings: Vec::new(),
            notifications: self.notifications.clone(),
            encrypted: false,
        };
        machine.exiting = false;
        machine.audit.restart();
        let found = machine.disk.open();
        if self.told {
            let snapshot = found.state.applied();
            let last = found.records.last();
            let last = last.map_or(snapshot, |entry| entry.index);
            let count = found.records.len();
            println!("  {:.3}: n{} finds {snapshot} to {last} ({count})", t as f64 / 1e9, at + 1);
        }
        machine.node = Some(Node::new(settings, Box::new(Utc), found, now));
        self.effects(at);
        let is_server = |machine: &&Machine| machine.server;
        let named = |machine: &Machine| (machine.id, machine.name.clone());
        let servers = self.machines.iter().filter(is_server).map(named).collect();
        self.input(at, Input::Servers(servers));
        if let Some(files) = self.machines[at].files.clone() {
            self.input(at, Input::Files(files));
        }
        if let Some(report) = self.machines[at].host.clone() {
            self.input(at, Input::Host(report));
        }
    }

    // ---- what moves ----

    pub(super) fn now(&self, at: usize) -> Now {
        self.machines[at].clock.read(self.t)
    }

    fn arrive(&mut self) {
        let machines = &self.machines;
        let waits = |at: usize| machines[at].paused_until;
        let Some(((from, to), message)) = self.net.arrive(self.t, &waits) else { return };
        if self.machines[to].node.is_none() {
            if !matches!(message, PeerMessage::Consensus(_)) {
                self.net.break_both((from, to));
            }
            return;
        }
        if !self.meet(from, to) {
            return;
        }
        if self.words {
            let what: String = format!("{message:?}").chars().take(260).collect();
            println!("  {:.3}: n{} hears n{}: {what}", self.t as f64 / 1e9, to + 1, from + 1);
        }
        let from = self.machines[from].id;
        if let PeerMessage::Session(message) = &message
            && let SessionBody::Order(order) = &message.body
        {
            let machine = &mut self.machines[to];
            if order.epoch >= machine.disk.runs_epoch() {
                machine.orders.insert(order.spawn.run, order.epoch);
            }
        }
        self.input(to, Input::Peer(from, message));
    }

    fn serve_disk(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.disk.work(&mut machine.rng);
        machine.disk_due = self.t + machine.disk_wait(self.t);
        while let Some(input) = self.machines[at].disk.tell() {
            self.input(at, input);
            if self.machines[at].rng.chance(1, 6) {
                break;
            }
        }
    }

    fn serve_launcher(&mut self, at: usize) {
        let now = self.now(at);
        let machine = &mut self.machines[at];
        let wait = MS / 5 + machine.rng.below(5 * MS);
        machine.launcher_due = self.t + wait;
        machine.launcher.tick(&mut machine.rng, now);
        machine.launcher.obey(&mut machine.rng, now);
        if machine.rng.chance(1, 2) {
            machine.launcher.announce();
        }
        self.look_at_started(at);
        if self.machines[at].paused_until > self.t {
            return;
        }
        if let Some((run, end)) = self.machines[at].launcher.poll_gone() {
            self.input(at, Input::ProcessGone(run, end));
        }
        if let Some(event) = self.machines[at].launcher.tell() {
            if let LauncherEvent::Run(run, Ended::Ended(_)) = &event {
                self.say(&format!("the process of {run} has ended"));
            }
            self.input(at, Input::Launcher(event));
        }
    }

    fn look_at_started(&mut self, at: usize) {
        for run in std::mem::take(&mut self.machines[at].launcher.fresh) {
            self.watch.started(&self.machines, run, self.t);
        }
    }

    pub(super) fn input(&mut self, at: usize, input: Input) {
        self.touched.push(at);
        let now = self.now(at);
        if let Some(node) = &mut self.machines[at].node {
            node.handle(input, now);
            self.effects(at);
        }
    }

    fn effects(&mut self, at: usize) {
        let before = self.watch.committed.len();
        let led = self.machines[at].leads;
        self.watch.observe(&mut self.machines, at, self.t);
        if self.tale.is_some() {
            self.tell_news(at, before, led);
        }
        while let Some(effect) = self.machines[at].node.as_mut().and_then(Node::poll_effect) {
            self.trace(at, &effect);
            self.carry_out(at, effect);
            if self.plan.mid > 0 && self.rng.chance(1, self.plan.mid) {
                self.machines[at].agent_at = self.t + self.rng.below(3 * SECOND);
                self.crash(at);
            }
        }
        if self.machines[at].exiting && self.machines[at].node.is_some() {
            self.crash(at);
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        let work = match effect {
            Effect::Reply(id, response) => return self.answered(at, id, response),
            Effect::Send(to, message) => {
                let to = to.get() as usize - 1;
                let node = self.machines[at].node.as_ref().expect("it speaks");
                if let PeerMessage::Session(message) = &message
                    && let SessionBody::Order(order) = &message.body
                {
                    self.watch.releases.check_order(order, node.state(), self.t);
                }
                let message = wired(node, message);
                self.tell_word((at, to), &message);
                return self.net.send((at, to), message, self.t);
            }
            Effect::Launcher(command) => {
                let machine = &mut self.machines[at];
                let order = match &command {
                    LauncherCommand::Spawn(order) => Some(order),
                    _ => None,
                };
                if let Some(order) = order.filter(|order| !is_delivery(order.run)) {
                    self.watch.check_spawn(machine, order);
                    let line = format!(
                        "{} has promised it on its disk, and starts {}",
                        machine.id, order.run
                    );
                    transcript::add(&mut self.tale, self.t, &line);
                }
                let wait = MS / 10 + machine.rng.below(3 * MS);
                machine.launcher_due = machine.launcher_due.max(self.t + wait);
                return machine.launcher.send(command);
            }
            Effect::StopLauncher => {
                let machine = &mut self.machines[at];
                let now = machine.clock.read(self.t);
                return machine.launcher.kill_all(&mut machine.rng, now);
            }
            Effect::ReadSpool(..) | Effect::Probe(..) => panic!("no client asks for it"),
            Effect::Measure(id) => return self.input(at, Input::Measured(id, Box::default())),
            Effect::Watch(run, process) => return self.machines[at].launcher.watch(run, process),
            Effect::Halt(why) => panic!("n{} halts: {why}", at + 1),
            Effect::Exit => {
                self.machines[at].exiting = true;
                return;
            }
            Effect::ReadBody(id) => return self.send_body(at, id),
            Effect::Publish(..) => return,
            Effect::Files(progress) => return self.machines[at].file_progress = Some(progress),
            Effect::StreamReady(stream) => return self.read_answer(at, stream),
            Effect::Log(note) | Effect::LogRunEnd(note) => {
                *self.notes.entry(note.message).or_default() += 1;
                if self.told {
                    println!("    n{}: {} {:?}", at + 1, note.message, note.fields);
                }
                return;
            }
            Effect::Commit(batch) => Work::Commit(batch),
            Effect::Audit(task) => {
                let news = self.machines[at].audit.carry_out(task);
                return news.into_iter().for_each(|news| self.input(at, Input::Audit(news)));
            }
            Effect::Snapshot(index, work) => {
                self.machines[at].audit.flush();
                Work::Snapshot(index, work)
            }
            Effect::ReadOutputs(id, list) => Work::ReadOutputs(id, list),
            Effect::ReadRecords(from) => Work::ReadRecords(from),
            Effect::ReadSnapshot(to, index, part) => Work::ReadSnapshot(to, index, part),
            Effect::CompactRuns(live) => Work::CompactRuns(live),
        };
        let machine = &mut self.machines[at];
        if machine.disk.is_idle() {
            machine.disk_due = self.t + machine.disk_wait(self.t);
        }
        machine.disk.push(work);
    }

    fn trace(&mut self, at: usize, effect: &Effect) {
        let word = match effect {
            Effect::Reply(id, response) => id.0 << 16 | u64::from(response.status),
            Effect::Commit(batch) => batch.ticket.0 << 8 | batch.runs.len() as u64,
            Effect::Send(to, _) => u64::from(to.get()) << 40,
            Effect::Launcher(LauncherCommand::Spawn(order)) => order.run.group.0 << 32,
            Effect::Log(note) | Effect::LogRunEnd(note) => stable_hash(note.message.as_bytes()),
            _ => 7,
        };
        self.trace = mix(self.trace ^ word ^ (at as u64) << 56 ^ self.t.rotate_left(20));
    }

    // ---- the end ----

    /// Ends all faults, and checks that the cluster recovers: there is a leader soon, due times are
    /// decided, all nodes have the same state, and everything that is open ends.
    pub(super) fn heal(&mut self) {
        self.stop_faults();
        if let Some(at) = self.machines.iter().position(|machine| machine.is_put_back) {
            self.replace(at);
        }
        self.pass(LEADER_WITHIN);
        let leader = self.leader();
        let leader =
            leader.unwrap_or_else(|| panic!("there is no leader after {LEADER_WITHIN} ns"));
        self.operate(leader, Method::Post, "/v1/unpause".into());
        self.pass(FIRES_WITHIN);
        self.replace_voter();
        let late_before = self.now(0).wall.second().plus(-5);
        let jobs: Vec<_> = self.watch.oracle.state.jobs_by_name().cloned().collect();
        for job in &jobs {
            let owed = self.watch.oracle.owes(job);
            // A one-off time that is posted late is owed only from then on.
            let is_just_posted =
                one_off_time(&job.timing.schedule).is_some() && job.updated.second() >= late_before;
            let late = owed.filter(|&due| due < late_before && !is_just_posted);
            assert_eq!(late, None, "{} fires late, or never", job.name);
        }
        let owed = self.watch.oracle.owes_retry();
        let owed = owed.filter(|(_, since)| since.second() < late_before);
        assert_eq!(owed, None, "a retry is late or missing");
        let owed = self.watch.oracle.owes_chained();
        let owed = owed.filter(|(.., since)| since.second() < late_before);
        assert_eq!(owed, None, "a run after another job is late or missing");
        self.check_notifications();
        (self.clients.next_at, self.clients.again) = (NEVER, BTreeMap::new());
        let by = self.t + QUIET_WITHIN;
        while self.t < by && !self.is_quiet() {
            let names: Vec<_> =
                self.watch.oracle.state.jobs_by_name().map(|job| job.name.to_string()).collect();
            if self.clients.asked.is_empty() && self.clients.again.is_empty() {
                names.iter().for_each(|name| self.delete(name));
            }
            // A late request for a pause, which the client has already given up, may have taken
            // effect.
            if self.is_paused()
                && let Some(leader) = self.leader()
            {
                self.operate(leader, Method::Post, "/v1/unpause".into());
            }
            self.hurry();
            self.pass(SECOND / 2);
        }
        self.pass(3 * SECOND);
        self.check_end();
    }

    /// Makes the machine a voter that replaces another one, as an operator would.
    fn replace_voter(&mut self) {
        let Some(old) = self.machines.iter().find(|machine| machine.is_gone) else { return };
        let new = self.machines.last().expect("it has come");
        let body = format!(r#"{{"old":"{}","new":"{}"}}"#, old.id, new.id);
        // The new machine gets the name only after the old one was silent for a minute, and a new
        // leader ends no session at first.
        for _ in 0..30 {
            self.pass(10 * SECOND);
            let Some(leader) = self.leader() else { continue };
            let who = self.intent(leader, (Method::Post, "/v1/voters/replace"), &body);
            self.pass(10 * SECOND);
            let servers = self.watch.oracle.state.servers();
            if self.wishes.get(&who) == Some(&200) && servers.voters == servers.wanted {
                return;
            }
        }
        panic!("the new machine does not become a voter");
    }

    pub(super) fn stop_faults(&mut self) {
        if self.told {
            println!("{:.3}: the world heals", self.t as f64 / 1e9);
        }
        self.next_item = usize::MAX;
        self.clients.operator_at = NEVER;
        self.plan.mid = 0;
        self.net.heal(self.t);
        for at in 0..self.machines.len() {
            let machine = &mut self.machines[at];
            (machine.paused_until, machine.stalled_until, machine.slow_until) = (0, 0, 0);
            (machine.agent_at, machine.launcher_at) = (self.t, self.t);
            machine.launcher.quick = true;
            machine.disk.set_space(DiskSpace::Enough);
            // Due times are claimed now even if their runs have to wait for others.
            machine.running_max = 100;
            if let Some(node) = &mut machine.node {
                node.local.settings.waiting_per_node = 1_000;
            }
            self.set_clock(at, 0);
        }
        self.hurry();
    }

    fn hurry(&mut self) {
        for machine in &mut self.machines {
            let now = machine.clock.read(self.t);
            machine.launcher.hurry(now);
        }
    }

    fn is_paused(&self) -> bool {
        self.watch.oracle.state.paused().is_some()
    }

    fn is_quiet(&self) -> bool {
        let state = &self.watch.oracle.state;
        self.clients.asked.is_empty()
            && !self.is_paused()
            && self.clients.again.is_empty()
            && state.jobs_by_name().len() == 0
            && state.open_runs().len() == 0
            && state.notifications().recipients().next().is_none()
            && self.machines.iter().all(|machine| !machine.launcher.has_processes())
    }

    /// How many messages with notifications were delivered.
    pub(super) fn delivered(&self) -> usize {
        self.machines.iter().map(|machine| machine.launcher.delivered.len()).sum()
    }

    /// Checks that somebody knows, or is about to be told, of each job that has failed.
    fn check_notifications(&mut self) {
        let untold = self.untold_failures();
        if untold.is_empty() {
            return;
        }
        // The very last record may have enabled a failing job, or ended its last run.
        self.pass(200 * MS);
        for (job, run) in self.untold_failures() {
            let is_new = untold.iter().all(|(name, _)| *name != job);
            assert!(is_new, "nobody hears that {job} fails: {run}");
        }
    }

    /// The jobs that have been failing for some time without an alert, each with a failed run.
    fn untold_failures(&self) -> Vec<(String, RunId)> {
        let state = &self.watch.oracle.state;
        let mut untold = Vec::new();
        if self.notifications.rules.is_empty() {
            return untold;
        }
        let before = Wall(self.now(0).wall.0 - 5_000);
        for job in state.jobs().filter(|job| !job.facts.disabled) {
            let was_silenced = job.silences().end().is_some_and(|end| end >= before);
            let has_alert = state.notifications().notified(job.id).next().is_some();
            if !was_silenced
                && !has_alert
                && let Some(run) = self.watch.oracle.failure_of(job.id, before)
            {
                untold.push((job.name.to_string(), run));
            }
        }
        untold
    }

    fn check_end(&mut self) {
        let state = &self.watch.oracle.state;
        assert_eq!(state.jobs_by_name().len(), 0, "jobs can be deleted");
        assert_eq!(state.paused(), None, "a pause can be ended");
        let open: Vec<_> = state.open_runs().map(|(run, _)| (run, state.queue_of(run))).collect();
        assert!(open.is_empty(), "runs stay open, in these queues: {open:?}");
        assert!(self.clients.asked.is_empty(), "a request has no answer");
        let bytes = state.snapshot();
        let servers = state.servers();
        assert_eq!(servers.voters, servers.wanted, "the voters are those that are wanted");
        let keeps = |node| servers.voters.contains(&node) || servers.learners.contains(&node);
        let mut audited = None;
        for machine in &mut self.machines {
            let id = machine.id;
            if machine.is_gone {
                continue;
            }
            let node = machine.node.as_ref().expect("it runs");
            assert_eq!(machine.runs_held(), 0, "the runs log of {id} is not cleared");
            assert_eq!(node.requests.open_count(), 0, "{id} has not closed all requests");
            if !keeps(id) {
                continue;
            }
            assert_eq!(node.state().applied(), state.applied(), "{id} lags");
            assert!(*node.state() == *state, "{id} has made another state of the same");
            assert!(node.state().snapshot() == bytes, "{id} would write another snapshot");
            let log = machine.audit.whole(state.audit_counts());
            assert!(*audited.get_or_insert(log.clone()) == log, "{id} has another audit log");
        }
        let kept = |machine: &Machine| !machine.is_gone && (keeps(machine.id) || !machine.server);
        let kept: Vec<bool> = self.machines.iter().map(kept).collect();
        for at in (0..self.machines.len()).filter(|&at| kept[at]) {
            let who = self.intent(at, (Method::Get, "/ready"), "");
            self.pass(SECOND / 10);
            assert_eq!(self.wishes.get(&who), Some(&200), "n{} is ready", at + 1);
        }
    }
}
