//! The worker's part in a run: accepts the order of the leader, and has the launcher start it.
//!
//! A worker never decides that a run should start. It only ensures that the run starts at most
//! once. The node passes the messages of the leader and the launcher to the worker, and reports
//! when records are on disk. It carries out the tasks that [`Worker::poll`] returns, in order.
//! After a restart, it passes the records of the runs log to [`Worker::restore`].

mod held;
mod orphans;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_base::exec::order::{LauncherCommand, LauncherEvent, ListedRun};
use bellwether_base::exec::output::{LoggedRun, logged_lines};
use bellwether_base::ident::{Epoch, Instance, RunId};
use bellwether_base::time::{Mono, Now};

use super::rules;
use super::runs_log::RunsRecord;
use super::session::{Order, RunReport, SessionBody};
use super::table::{self, Launcher, RunEvent, RunPhase, WorkerTask};
use crate::store::Ending;

use held::HeldRuns;
use orphans::Orphan;
use waiting::WaitingOrders;

/// Most runs that a worker keeps: those that have not ended, and those whose end the leader has not
/// settled. Further orders wait.
pub(crate) const HELD_MAX: usize = 10_000;

/// The worker of one node.
#[derive(Debug)]
pub struct Worker {
    /// The highest epoch of a leader.
    epoch: Epoch,
    launcher: Option<Instance>,
    running_max: usize,
    /// Whether it starts no further run, because this node is to stop.
    is_retired: bool,
    /// Whether the disk is full. No order is accepted then.
    is_disk_full: bool,
    runs: HeldRuns,
    waiting: WaitingOrders,
    /// When the processes of orphaned runs must end.
    timeouts: BTreeSet<(Mono, RunId)>,
    tasks: VecDeque<WorkerTask>,
}

#[derive(Debug)]
struct HeldRun {
    phase: RunPhase,
    deadline: Mono,
    /// Whether it must end. This is not kept on disk: the leader repeats it in each session.
    killed: bool,
    /// Whether the leader was told that it never started. It is kept until its record is on disk.
    is_withdrawn: bool,
    /// Whether the leader has settled its end. It is kept until its record is on disk.
    is_settled: bool,
    /// How long its process may run, if the order has said so since the last restart.
    timeout: Option<Duration>,
    /// What is known about its processes since its launcher is gone.
    orphan: Orphan,
}

impl HeldRun {
    fn new(phase: RunPhase, deadline: Mono) -> Self {
        Self {
            phase,
            deadline,
            killed: false,
            is_withdrawn: false,
            is_settled: false,
            timeout: None,
            orphan: Orphan::default(),
        }
    }

    /// Whether no launcher was asked for its process.
    fn is_unrequested(&self) -> bool {
        matches!(self.phase, RunPhase::Accepting(_) | RunPhase::Accepted(_))
    }

    /// Its end and last output, if it has ended.
    fn end(&self) -> Option<(&Ending, &Vec<u8>)> {
        match &self.phase {
            RunPhase::Ending(ending, tail) | RunPhase::Ended(ending, tail) => Some((ending, tail)),
            _ => None,
        }
    }
}

impl Worker {
    /// A worker that runs at most `running_max` processes at once.
    pub fn new(running_max: usize) -> Self {
        Self {
            epoch: Epoch(0),
            launcher: None,
            running_max: running_max.clamp(1, HELD_MAX),
            is_retired: false,
            is_disk_full: false,
            runs: HeldRuns::default(),
            waiting: WaitingOrders::default(),
            timeouts: BTreeSet::new(),
            tasks: VecDeque::new(),
        }
    }

    /// Takes a record of the runs log after a restart, in order, before any other call.
    pub fn restore(&mut self, record: RunsRecord) {
        let (run, phase) = match record {
            RunsRecord::Epoch(epoch) => {
                self.epoch = self.epoch.max(epoch);
                return;
            }
            RunsRecord::Forgotten { run } => {
                self.runs.remove(run);
                return;
            }
            RunsRecord::Accepted { run, instance } => (run, RunPhase::SentRequest(instance)),
            RunsRecord::Spawned { run, instance, process, started } => {
                (run, RunPhase::Running(instance, process, started))
            }
            RunsRecord::Exited { run, ending, tail } => (run, RunPhase::Ended(ending, tail)),
        };
        // The run may have started, so its deadline does not matter any more.
        self.runs.insert(run, HeldRun::new(phase, Mono(u64::MAX)));
    }

    /// The records that the runs log still needs. The node rewrites the log with these records
    /// only.
    pub fn live_records(&self) -> Vec<RunsRecord> {
        let mut records = vec![RunsRecord::Epoch(self.epoch)];
        for (run, held) in self.runs.iter() {
            records.push(match &held.phase {
                RunPhase::Accepting(order) | RunPhase::Accepted(order) => {
                    RunsRecord::Accepted { run, instance: order.instance }
                }
                RunPhase::SentRequest(instance) => {
                    RunsRecord::Accepted { run, instance: *instance }
                }
                &RunPhase::Running(instance, process, started) => {
                    RunsRecord::Spawned { run, instance, process, started }
                }
                // No launcher has instance 0, so the process is orphaned after a restart too.
                &RunPhase::Orphaned(process, started, _) => {
                    RunsRecord::Spawned { run, instance: Instance(0), process, started }
                }
                RunPhase::Ending(ending, tail) | RunPhase::Ended(ending, tail) => {
                    RunsRecord::Exited { run, ending: *ending, tail: tail.clone() }
                }
            });
        }
        records
    }

    /// Notes that there is a leader of this epoch.
    ///
    /// Nothing waits for the record of the epoch, so a node with a full disk can work with a new
    /// leader. If the record is lost in a crash, a former leader still gives no orders: it would
    /// first have to commit the registration of the next start of this node.
    pub fn leader_began(&mut self, epoch: Epoch) {
        if epoch > self.epoch {
            self.epoch = epoch;
            // These orders come from a former leader, and have started nothing yet.
            self.waiting.drop_before(epoch);
            self.tasks.push_back(WorkerTask::Append(RunsRecord::Epoch(epoch)));
        }
        self.report_ends();
    }

    /// Handles a message from the leader.
    pub fn receive(&mut self, message: SessionBody, now: Now) {
        match message {
            SessionBody::Order(order) => self.order(*order, now),
            SessionBody::Question(run) => self.question(run),
            SessionBody::Kill(run) => self.kill(run, now),
            SessionBody::Withdraw(run) => self.respond_to_withdrawal(run, now),
            SessionBody::Publish(run, logged) => self.publish(run, logged),
            SessionBody::Settle(run) => self.settle(run, now),
            SessionBody::Welcome(..) => self.report_ends(),
            SessionBody::Greeting(_)
            | SessionBody::Report(..)
            | SessionBody::Beat(..)
            | SessionBody::ConditionWanted
            | SessionBody::Briefing(_)
            | SessionBody::Retired
            | SessionBody::Host(_)
            | SessionBody::Files(_)
            | SessionBody::FilesStored(_)
            | SessionBody::Condition(_)
            | SessionBody::Over(_) => {}
        }
    }

    /// Handles an order. If the run was accepted before, reports the run instead.
    fn order(&mut self, order: Order, now: Now) {
        if !rules::may_obey(order.epoch, self.epoch) {
            return;
        }
        let run = order.spawn.run;
        if self.runs.renew(run, order.deadline) {
            return;
        }
        if self.runs.contains(run) && rules::run_starts_once() {
            self.learn_timeout(run, order.spawn.timeout());
            self.report(run);
            return;
        }
        self.waiting.add(order, now.mono);
        self.accept_orders(now);
    }

    /// Reports `run`. This needs no launcher, because none starts a run that was not accepted.
    fn question(&mut self, run: RunId) {
        if self.runs.contains(run) {
            self.report(run);
        } else if !self.waiting.contains(run) {
            self.tasks.push_back(WorkerTask::Report(run, RunReport::NeverStarted));
        }
    }

    /// Ends `run`, or does not start it, and reports it.
    fn kill(&mut self, run: RunId, now: Now) {
        self.withdraw(run, now);
        if self.runs.kill(run) {
            self.step(run, RunEvent::Killed, now);
        }
        self.question(run);
    }

    /// Gives up the order for `run`, unless it may have a process. Returns whether it has none.
    /// This needs neither the disk nor the launcher.
    fn withdraw(&mut self, run: RunId, now: Now) -> bool {
        self.waiting.remove(run);
        if self.runs.withdraw(run) {
            self.step(run, RunEvent::Killed, now);
        }
        self.runs.get(run).is_none_or(|held| held.is_withdrawn)
    }

    fn respond_to_withdrawal(&mut self, run: RunId, now: Now) {
        let report = if self.withdraw(run, now) { RunReport::Withdrawn } else { RunReport::Kept };
        self.tasks.push_back(WorkerTask::Report(run, report));
    }

    /// Writes the last output of `run` to the logs of this node.
    fn publish(&mut self, run: RunId, logged: Box<LoggedRun>) {
        let Some(held) = self.runs.get(run) else { return };
        let Some((ending, tail)) = held.end() else { return };
        let lines = logged_lines(tail, ending.output_bytes);
        self.tasks.push_back(WorkerTask::Publish(logged, lines));
    }

    /// Forgets `run`, whose end is committed, as soon as that end is on this disk too.
    fn settle(&mut self, run: RunId, now: Now) {
        if let Some(held) = self.runs.get_mut(run) {
            held.is_settled = held.end().is_some();
        }
        self.step(run, RunEvent::Settled, now);
    }

    /// Handles the report that `record`, which [`Worker::poll`] has returned, is on disk.
    pub fn durable(&mut self, record: &RunsRecord, now: Now) {
        match record {
            RunsRecord::Accepted { run, .. } | RunsRecord::Exited { run, .. } => {
                let launcher = self.launcher_for(*run, now);
                self.step(*run, RunEvent::Durable(launcher), now);
                if self.runs.get(*run).is_some_and(|held| held.is_settled) {
                    self.step(*run, RunEvent::Settled, now);
                }
            }
            RunsRecord::Epoch(_) | RunsRecord::Spawned { .. } | RunsRecord::Forgotten { .. } => {}
        }
    }

    /// Handles a message from the launcher.
    pub fn launcher(&mut self, event: LauncherEvent, now: Now) {
        match event {
            LauncherEvent::Welcome { instance, table } => self.welcome(instance, table, now),
            LauncherEvent::Run(run, entry) => self.run_listed(run, entry, now),
            LauncherEvent::Refused(run) => self.step(run, RunEvent::Refused, now),
            LauncherEvent::Gone => self.launcher_gone(now),
            LauncherEvent::OrphanEnded(run) => self.orphan_ended(run, now),
            LauncherEvent::AnyWriter(_) | LauncherEvent::Leftovers(..) => {}
        }
    }

    /// Gives up the orders whose deadline has passed, and ends orphaned processes that have run for
    /// too long.
    pub fn tick(&mut self, now: Now) {
        self.end_late_orphans(now);
        while let Some(run) = self.waiting.take_late(now.mono) {
            self.tasks.push_back(WorkerTask::Report(run, RunReport::NeverStarted));
        }
        while let Some((_, run)) = self.runs.next_deadline().filter(|(at, _)| *at <= now.mono) {
            self.withdraw(run, now);
            self.tasks.push_back(WorkerTask::Report(run, RunReport::NeverStarted));
        }
    }

    /// Returns the next task. Call this until it returns `None` after every other call.
    pub fn poll(&mut self) -> Option<WorkerTask> {
        self.tasks.pop_front()
    }

    /// When [`Worker::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let timeout = self.timeouts.first().map(|(at, _)| *at);
        let accepted = self.runs.next_deadline().map(|(at, _)| at);
        [self.waiting.next_deadline(), accepted, timeout].into_iter().flatten().min()
    }

    /// How long the oldest order has been waiting to be accepted.
    pub fn longest_wait(&self, now: Now) -> Duration {
        self.waiting.longest_wait(now.mono)
    }

    /// Notes whether the disk is full.
    pub fn set_disk_full(&mut self, is_full: bool, now: Now) {
        self.is_disk_full = is_full;
        self.accept_orders(now);
    }

    /// Starts no further run: orders wait for the next start of the node.
    pub fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Whether a run has a process that its launcher can end, or may get one.
    pub fn has_processes(&self) -> bool {
        self.runs.iter().any(|(_, held)| match held.phase {
            RunPhase::Accepting(_)
            | RunPhase::Accepted(_)
            | RunPhase::SentRequest(_)
            | RunPhase::Running(..)
            | RunPhase::Ending(..) => true,
            RunPhase::Orphaned(..) | RunPhase::Ended(..) => false,
        })
    }

    /// Whether the connected launcher has not said yet if it has started some run.
    pub fn awaits_launcher(&self) -> bool {
        self.has_launcher()
            && self.runs.iter().any(|(_, held)| matches!(held.phase, RunPhase::SentRequest(_)))
    }

    /// How many runs have a process on this node.
    pub fn processes(&self) -> usize {
        let has_process =
            |held: &HeldRun| matches!(held.phase, RunPhase::Running(..) | RunPhase::Orphaned(..));
        self.runs.iter().filter(|(_, held)| has_process(held)).count()
    }

    /// Whether the ends of all runs are on disk, and the leader has settled them.
    pub fn is_settled(&self) -> bool {
        self.runs.iter().all(|(_, held)| matches!(held.phase, RunPhase::Orphaned(..)))
    }

    /// Whether an order waits to be accepted.
    pub fn has_waiting_orders(&self) -> bool {
        self.waiting.next_deadline().is_some()
    }

    /// The launcher that is connected.
    pub fn launcher_instance(&self) -> Option<Instance> {
        self.launcher
    }

    /// Whether a launcher is connected.
    pub fn has_launcher(&self) -> bool {
        self.launcher.is_some()
    }

    fn welcome(&mut self, instance: Instance, table: Vec<(RunId, ListedRun)>, now: Now) {
        self.launcher = Some(instance);
        let mut known: BTreeMap<RunId, ListedRun> = table.into_iter().collect();
        let held: Vec<RunId> = self.runs.iter().map(|(run, _)| run).collect();
        for run in held {
            match known.remove(&run) {
                Some(entry) => self.step(run, RunEvent::Listed(entry), now),
                None => {
                    let launcher = self.launcher_for(run, now);
                    self.step(run, RunEvent::Unlisted(launcher), now);
                    self.look_after_orphan(run, now);
                }
            }
            if self.runs.get(run).is_some_and(|held| held.killed) {
                // The launcher may have missed the first kill command.
                self.step(run, RunEvent::Killed, now);
            }
        }
        for (run, entry) in known {
            self.run_listed(run, entry, now);
        }
        self.accept_orders(now);
    }

    fn run_listed(&mut self, run: RunId, entry: ListedRun, now: Now) {
        if self.runs.contains(run) {
            self.step(run, RunEvent::Listed(entry), now);
            return;
        }
        match entry {
            // The end was settled, but the launcher has missed the acknowledgement.
            ListedRun::Ended(_)
            | ListedRun::Failed(_)
            | ListedRun::Explained(..)
            | ListedRun::EndedAbnormally(..) => {
                self.tasks.push_back(WorkerTask::Launcher(LauncherCommand::Ack(run)));
            }
            ListedRun::Running(..) => {}
        }
    }

    fn step(&mut self, run: RunId, event: RunEvent, now: Now) {
        let Some(held) = self.runs.remove(run) else { return };
        let (next, mut tasks) = table::step(run, held.phase, event, now.wall);
        if held.is_withdrawn {
            // A second report could be taken for the response to the next order.
            tasks.retain(|task| !matches!(task, WorkerTask::Report(..)));
        }
        if let Some(phase) = next {
            self.runs.insert(run, HeldRun { phase, ..held });
        }
        self.tasks.extend(tasks);
        self.accept_orders(now);
    }

    /// Accepts waiting orders, oldest first, while a launcher is connected and the limits allow it.
    fn accept_orders(&mut self, now: Now) {
        if self.is_disk_full || self.is_retired {
            return;
        }
        let Some(instance) = self.launcher else { return };
        while self.runs.has_room(self.running_max) {
            let Some(mut order) = self.waiting.take_next() else { return };
            let run = order.spawn.run;
            if order.deadline <= now.mono {
                self.tasks.push_back(WorkerTask::Report(run, RunReport::NeverStarted));
                continue;
            }
            order.spawn.instance = instance;
            let timeout = order.spawn.timeout();
            let phase = RunPhase::Accepting(Box::new(order.spawn));
            self.runs.insert(run, HeldRun { timeout, ..HeldRun::new(phase, order.deadline) });
            self.tasks.push_back(WorkerTask::Append(RunsRecord::Accepted { run, instance }));
            if !rules::acceptance_is_durable_first() {
                let launcher = self.launcher_for(run, now);
                self.step(run, RunEvent::Durable(launcher), now);
            }
        }
    }

    fn launcher_for(&self, run: RunId, now: Now) -> Launcher {
        let is_late =
            |held: &HeldRun| held.killed || held.is_withdrawn || held.deadline <= now.mono;
        let late = self.is_retired || self.runs.get(run).is_some_and(is_late);
        Launcher { instance: self.launcher, late }
    }

    /// Reports every end that is not settled. A new leader does not ask about runs whose end is
    /// committed already.
    fn report_ends(&mut self) {
        let held = self.runs.iter();
        let ended = held.filter(|(_, held)| held.end().is_some() && !held.is_settled);
        for run in ended.map(|(run, _)| run).collect::<Vec<_>>() {
            self.report(run);
        }
    }

    fn report(&mut self, run: RunId) {
        let Some(held) = self.runs.get(run) else { return };
        let report = if held.is_withdrawn { RunReport::NeverStarted } else { held.phase.report() };
        self.tasks.push_back(WorkerTask::Report(run, report));
    }
}

#[cfg(test)]
mod tests;
