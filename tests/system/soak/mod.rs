//! Runs a cluster of real agents while they are killed, paused and partitioned, their disks fill
//! up, and their launchers are paused and terminated. The jobs write witness files, which must
//! agree with the history: no due time starts twice, none is lost without a record, and no lock has
//! more holders than slots. The commands must tell what the witness files say, and a rerun must do
//! exactly the work that is missing.
//!
//! `SOAK_SECONDS` says how long faults are injected. `SURVIVAL_SEED` repeats the same faults, but
//! not the timing of the processes.

mod checker;
mod commands;
mod ledger;
mod locks;
mod network;
mod work;

use serde_json::json;

use crate::common::{
    Agent, Client, Pid, Seed, alive, leader_of, make_key, pass, say, send, wait_until,
};
use crate::survival::audit;
use crate::survival::jobs::{BY_HAND, by_hand, every_second, is_busy, testify};
use bellwether::rng::Rng;
use bellwether_needs::{Need, has, skip};
use commands::Commands;
use ledger::Ledger;
use locks::SharedLock;
use network::Network;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The first nodes are servers, and the others workers.
const SERVERS: usize = 3;
const NODES: usize = 4;
/// How long faults are injected without `SOAK_SECONDS`.
const SECONDS: u64 = 15;
/// The longest time between two steps of a round. It exceeds the timeouts of elections and streams.
const STEP_MAX_MS: u64 = 6_000;
/// How long a cluster may take to run all jobs again after its faults have ended.
const RECOVERS_WITHIN: Duration = Duration::from_mins(1);
/// How long the jobs for the commands are due at most. After that, their histories would drop
/// skips. They end after half of a shorter soak.
const COMMANDS_DUE_FOR: Duration = Duration::from_mins(5);
/// The size of a disk, and what is added for the audit log of each second.
const DISK_KIB: u64 = 32 * 1024;
const DISK_KIB_PER_SECOND: u64 = 16;
/// The file that fills a disk.
const FILLER: &str = "filler";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    Kill,
    Pause,
    Partition,
    FullDisk,
    PauseLauncher,
    /// Only when the jobs for the commands have ended: their witnesses cannot show a kill.
    TerminateLauncher,
}

#[test]
fn no_due_time_starts_twice_or_is_lost_while_nodes_disks_and_launchers_fail() {
    let given = std::env::var("SOAK_SECONDS").ok();
    let seconds =
        given.as_ref().map_or(SECONDS, |text| text.parse().expect("SOAK_SECONDS: a number"));
    if given.is_none() && !has(&[Need::Program("ip"), Need::UserNamespaces]) {
        return;
    }
    let data = tempfile::tempdir().expect("a directory can be made");
    let network = match Network::new(NODES, data.path(), DISK_KIB + seconds * DISK_KIB_PER_SECOND) {
        Ok(network) => network,
        Err(_) if given.is_none() => return skip("bridges and veth devices"),
        Err(why) => panic!("there are no namespaces: {why}"),
    };
    let mut seed = Seed::new("soak");
    say(&format!("faults for {seconds} s, SURVIVAL_SEED={}", seed.value()));
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut soak = Soak::begin(&network, home.path());
    let mut kinds =
        vec![Fault::Kill, Fault::Pause, Fault::Partition, Fault::FullDisk, Fault::PauseLauncher];
    let duration = Duration::from_secs(seconds);
    soak.rounds(COMMANDS_DUE_FOR.min(duration / 2), &kinds, &mut seed.rng);
    soak.commands.finish(&soak.agents[..SERVERS]);
    kinds.push(Fault::TerminateLauncher);
    soak.rounds(duration, &kinds, &mut seed.rng);
    soak.end();
    seed.passed();
}

struct Soak<'a> {
    network: &'a Network,
    agents: Vec<Agent>,
    servers: Vec<Client>,
    ledger: Ledger,
    locks: [SharedLock; 2],
    commands: Commands,
    began: Instant,
    /// The nodes whose disks are kept full.
    full: Vec<usize>,
    /// The launchers that were terminated in this round.
    terminated: Vec<Pid>,
}

impl<'a> Soak<'a> {
    fn begin(network: &'a Network, home: &Path) -> Self {
        let key = home.join("key");
        make_key(&crate::common::program(), &key);
        let address = |at| format!("{}:8946", Network::address(at));
        let launch = |at| {
            let agent = Agent::builder()
                .through(&network.script(at))
                .data_dir(network.disk(at).join("data"))
                .flag("--ballast", "256KiB")
                .flag("--node-name", &format!("n{}", at + 1))
                .flag("--bind-addr", &address(at))
                .flag("--join", &(0..SERVERS).map(address).collect::<Vec<_>>().join(","))
                .flag("--encrypt-file", &key.display().to_string())
                .flag("--snapshot-after", "65536");
            match at {
                ..SERVERS => agent.flag("--bootstrap-expect", &SERVERS.to_string()).launch(),
                _ => agent.args(["--server=false"]).launch(),
            }
        };
        let mut agents: Vec<Agent> = (0..NODES).map(launch).collect();
        agents.iter_mut().for_each(Agent::wait_until_ready_on_socket);
        let servers: Vec<Client> = agents[..SERVERS].iter().map(Agent::unix).collect();
        let mut jobs: Vec<audit::Job> = (0..6).map(|number| every_second(number, home)).collect();
        for (number, job) in jobs.iter_mut().enumerate() {
            job.definition["catchup"] = ["latest", "all", "skip"][number % 3].into();
            // Half of the jobs have an open run at any moment.
            if number >= 3 {
                let command = format!("{}; sleep 1.4", testify(&job.witness));
                job.definition["command"] = command.into();
            }
        }
        jobs.push(by_hand(home));
        let locks = [1, 2].map(|slots| SharedLock::new(slots, home));
        let definitions = jobs.iter().map(|job| job.definition.clone());
        for job in definitions.chain(locks.iter().flat_map(SharedLock::jobs)) {
            servers[0].post("/v1/jobs", job).expect(201);
        }
        let commands = Commands::begin(&agents[0], home, NODES);
        let ledger = Ledger::new(jobs);
        Self {
            network,
            agents,
            servers,
            ledger,
            locks,
            commands,
            began: Instant::now(),
            full: Vec::new(),
            terminated: Vec::new(),
        }
    }

    /// Repeats rounds until the soak has lasted for this time.
    fn rounds(&mut self, until: Duration, kinds: &[Fault], rng: &mut Rng) {
        while self.began.elapsed() < until {
            self.round(kinds, rng);
        }
    }

    /// Injects one or two faults and ends them, while a user starts runs through the servers.
    fn round(&mut self, kinds: &[Fault], rng: &mut Rng) {
        let began = jiff::Timestamp::now().as_second();
        let leader = leader_of(&self.agents[..SERVERS]);
        // The leader is hit most often. With a second server, the majority is lost.
        let first =
            if rng.chance(1, 2) { leader } else { (leader + rng.below(4) as usize) % NODES };
        let second = (first + 1 + rng.below(NODES as u64 - 1) as usize) % NODES;
        let mut faults =
            [first, second].map(|at| (at, kinds[rng.below(kinds.len() as u64) as usize])).to_vec();
        faults.truncate(1 + usize::from(rng.chance(1, 3)));
        let servers = self.servers.clone();
        let is_over = AtomicBool::new(false);
        let answers = std::thread::scope(|scope| {
            let users: Vec<_> =
                servers.iter().map(|at| scope.spawn(|| run_by_hand(at, &is_over))).collect();
            let _stop = SetOnDrop(&is_over);
            pass(Duration::from_millis(rng.below(1_000)));
            for is_on in [true, false] {
                for (number, &(at, fault)) in (1..).zip(&faults) {
                    self.set(at, fault, is_on, at == leader);
                    if is_on || number < faults.len() {
                        self.keep_disks_full(Duration::from_millis(rng.below(STEP_MAX_MS)));
                    }
                }
            }
            is_over.store(true, Ordering::Relaxed);
            users.into_iter().flat_map(|user| user.join().expect("it ends")).collect::<Vec<_>>()
        });
        self.ledger.answers.extend(answers);
        for pid in std::mem::take(&mut self.terminated) {
            wait_until(RECOVERS_WITHIN, "the launcher has ended", || (!alive(pid)).then_some(()));
        }
        self.wait_until_jobs_run();
        self.ledger.read(&self.servers);
        for (at, _) in faults.iter().filter(|(_, fault)| *fault == Fault::TerminateLauncher) {
            let seconds = began..=jiff::Timestamp::now().as_second();
            self.ledger.terminations.push((format!("n{}", at + 1), seconds));
        }
    }

    fn set(&mut self, at: usize, fault: Fault, is_on: bool, has_led: bool) {
        let time = self.began.elapsed();
        let role = if has_led { ", the leader" } else { "" };
        let what = if is_on { "begins" } else { "ends" };
        say(&format!("{:7.1} s: {fault:?} {what}: n{}{role}", time.as_secs_f64(), at + 1));
        let agent = &mut self.agents[at];
        match (fault, is_on) {
            (Fault::Kill, true) => agent.kill9(),
            (Fault::Kill, false) => agent.relaunch(),
            (Fault::Pause, true) => agent.signal(libc::SIGSTOP),
            (Fault::Pause, false) => agent.signal(libc::SIGCONT),
            (Fault::Partition, _) => self.network.set_apart(at, is_on),
            (Fault::FullDisk, true) => {
                self.full.push(at);
                fill(&self.network.disk(at));
            }
            (Fault::FullDisk, false) => {
                self.full.retain(|other| *other != at);
                fs::remove_file(self.network.disk(at).join(FILLER)).expect("it is there");
            }
            (Fault::PauseLauncher, true) => _ = signal_launcher(agent, libc::SIGSTOP),
            (Fault::PauseLauncher, false) => _ = signal_launcher(agent, libc::SIGCONT),
            (Fault::TerminateLauncher, true) => {
                let pid = signal_launcher(agent, libc::SIGTERM);
                self.terminated.push(pid);
            }
            // The agent starts the next one.
            (Fault::TerminateLauncher, false) => {}
        }
    }

    /// Lets time pass. What an agent frees, such as its ballast, is taken again.
    fn keep_disks_full(&self, time: Duration) {
        let end = Instant::now() + time;
        wait_until(time + RECOVERS_WITHIN, "the time has passed", || {
            for &at in &self.full {
                fill(&self.network.disk(at));
            }
            (Instant::now() >= end).then_some(())
        });
    }

    /// A cluster that starts nothing would break no other rule.
    fn wait_until_jobs_run(&mut self) {
        let length = |witness| fs::metadata(witness).map_or(0, |file| file.len());
        let witnesses = self.ledger.scheduled().map(|job| &job.witness);
        let witnesses = witnesses.chain(self.locks.iter().map(|lock| &lock.witness));
        for (witness, before) in witnesses.map(|it| (it, length(it))).collect::<Vec<_>>() {
            let what = format!("{} grows again", witness.display());
            wait_until(RECOVERS_WITHIN, &what, || (length(witness) > before).then_some(()));
        }
        self.agents.iter_mut().for_each(Agent::wait_until_ready_on_socket);
    }

    fn end(mut self) {
        let jobs = self.ledger.scheduled().map(|job| job.definition.clone());
        for job in jobs.chain(self.locks.iter().flat_map(SharedLock::jobs)) {
            // A disabled job would hold its queued runs.
            let path = format!("/v1/jobs/{}", job["name"].as_str().expect("a name"));
            wait_until(RECOVERS_WITHIN, "a schedule is ended", || {
                let reply = self.servers[0].patch(&path, json!({"schedule": "@manually"}));
                (reply.status == 201).then_some(())
            });
        }
        let is_idle = || (!is_busy(&self.servers[0])).then_some(());
        wait_until(RECOVERS_WITHIN, "every run has ended", is_idle);
        self.ledger.read(&self.servers);
        say(&self.ledger.summary());
        let logs: String = self.agents.iter().map(Agent::log).collect();
        for message in ["the disk is full", "the launcher does not respond"] {
            say(&format!("logged {} times: {message}", logs.matches(message).count()));
        }
        self.locks.iter().for_each(|lock| say(&lock.check()));
        let wrong = self.ledger.faults();
        let few: Vec<&String> = wrong.iter().take(60).collect();
        assert!(wrong.is_empty(), "{} things are wrong: {few:#?}", wrong.len());
        let jobs = self.ledger.accounts.iter().map(|account| account.job.definition.clone());
        for job in jobs.chain(self.locks.iter().flat_map(SharedLock::jobs)) {
            let path = format!("/v1/jobs/{}", job["name"].as_str().expect("a name"));
            wait_until(RECOVERS_WITHIN, "a job is deleted", || {
                [200, 404].contains(&self.servers[0].delete(&path, "").status).then_some(())
            });
        }
        say(&self.commands.check(&self.agents[..SERVERS]));
    }
}

fn signal_launcher(agent: &Agent, signal: libc::c_int) -> Pid {
    let pid = agent.launcher_pid();
    assert!(agent.owns(pid), "process {pid} of launcher.pid is not of this agent");
    send(pid, signal).expect("the launcher can be signalled");
    pid
}

/// Writes to a disk until it has no room for another byte.
fn fill(disk: &Path) {
    let file = OpenOptions::new().append(true).create(true).open(disk.join(FILLER));
    let mut file = file.expect("it can be opened");
    let block = vec![0; 1024 * 1024];
    let error = loop {
        if let Err(error) = file.write_all(&block) {
            break error;
        }
    };
    assert_eq!(error.kind(), ErrorKind::StorageFull, "{error}");
}

/// Starts runs through one server until the round is over.
fn run_by_hand(server: &Client, is_over: &AtomicBool) -> Vec<ledger::Answer> {
    let mut answers = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let reply = server.try_request("POST", &format!("/v1/jobs/{BY_HAND}/run"), &[], None);
        answers.push(ledger::Answer::of(reply));
        pass(Duration::from_millis(300));
    }
    answers
}

/// Ends the users even if the round panics.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
