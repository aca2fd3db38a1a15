//! What a node has for running jobs: the worker, its session with the leader, and the other
//! processes of the launcher.

mod deliveries;
pub(crate) mod run_ends;

use bellwether_base::exec::Tracking;
use bellwether_base::exec::order::{LauncherEvent, OrphanEnd};
use bellwether_base::ident::{Epoch, NodeId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::run::session::{LeaderSession, SessionBody, SessionMessage};
use bellwether_scheduler::run::table::WorkerTask;
use bellwether_scheduler::run::worker::Worker;
use bellwether_scheduler::store::Member;

use crate::effect::{Effect, Effects};
use crate::health::NodeHealth;
use crate::local::Local;
use crate::replication::Replica;

use deliveries::Deliveries;
use run_ends::{Background, RunEndLog};

/// The processes of this node.
pub(crate) struct Runner {
    worker: Worker,
    session: LeaderSession,
    end_log: RunEndLog,
    deliveries: Deliveries,
    /// How the last launcher has found the processes of runs; `None` before the first one.
    tracking: Option<Tracking>,
}

impl Runner {
    /// The runner after a start, with the records `runs` of the runs log.
    pub(crate) fn new(running_max: usize, runs: Vec<RunsRecord>, seed: u64) -> Self {
        let mut worker = Worker::new(running_max);
        for record in runs {
            worker.restore(record);
        }
        Self {
            worker,
            session: LeaderSession::new(seed),
            end_log: RunEndLog::default(),
            deliveries: Deliveries::default(),
            tracking: None,
        }
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.worker
    }

    pub(crate) fn session(&self) -> &LeaderSession {
        &self.session
    }

    pub(crate) fn end_log(&self) -> &RunEndLog {
        &self.end_log
    }

    pub(crate) fn deliveries(&self) -> &Deliveries {
        &self.deliveries
    }

    pub(crate) fn deliveries_mut(&mut self) -> &mut Deliveries {
        &mut self.deliveries
    }

    pub(crate) fn tracking(&self) -> Option<Tracking> {
        self.tracking
    }

    pub(crate) fn set_tracking(&mut self, method: Tracking) {
        self.tracking = Some(method);
    }

    pub(crate) fn tick(&mut self, now: Now) {
        self.worker.tick(now);
    }

    pub(crate) fn launcher_event(&mut self, event: LauncherEvent, now: Now) {
        if let Some(event) = self.deliveries.take(event) {
            self.worker.launcher(event, now);
        }
    }

    pub(crate) fn process_gone(&mut self, run: RunId, end: Option<OrphanEnd>, now: Now) {
        self.worker.process_gone(run, end, now);
    }

    /// Continues the runs that have waited for these records of the runs log.
    pub(crate) fn durable(&mut self, records: &[RunsRecord], now: Now) {
        for record in records {
            self.worker.durable(record, now);
        }
    }

    pub(crate) fn set_disk_full(&mut self, is_full: bool, now: Now) {
        self.worker.set_disk_full(is_full, now);
    }

    /// Starts no further run.
    pub(crate) fn retire(&mut self) {
        self.worker.retire();
    }

    /// Lets the leader take back the orders that this node will not carry out.
    pub(crate) fn announce_retirement(&mut self, effects: &mut Effects) {
        if let Some((leader, message)) = self.session.retire() {
            effects.send_session(leader, message);
        }
    }

    /// Whether the leader has nothing more to learn from this node, which is stopping.
    pub(crate) fn has_reported_all(&self) -> bool {
        let gives_orders_back =
            self.session.briefing().is_some() && self.worker.has_waiting_orders();
        self.worker.is_settled() && !gives_orders_back
    }

    /// Takes orders from this node itself, which leads in `epoch`.
    pub(crate) fn follow_own_node(&mut self, epoch: Epoch, now: Mono) {
        self.session.leader_is(None, now);
        self.worker.leader_began(epoch);
    }

    /// Takes orders from another node, or from none. Returns whether that is a change.
    pub(crate) fn follow(&mut self, leader: Option<(NodeId, Epoch)>, now: Mono) -> bool {
        let has_changed = self.session.leader_is(leader, now);
        if has_changed && let Some((_, epoch)) = leader {
            self.worker.leader_began(epoch);
        }
        has_changed
    }

    /// Greets the leader as `me`, or sends it a beat.
    pub(crate) fn tick_session(
        &mut self,
        me: &Member,
        may_greet: bool,
        now: Mono,
        effects: &mut Effects,
    ) {
        if let Some((to, message)) = self.session.tick(me, may_greet, now) {
            effects.send_session(to, message);
        }
    }

    /// Begins a new session, whose greeting has the current registration.
    pub(crate) fn greet_again(&mut self, now: Mono) {
        self.session.greet_again(now);
    }

    pub(crate) fn disconnected(&mut self, node: NodeId, now: Mono) {
        self.session.disconnected(node, now);
    }

    /// The content of a message, if it belongs to the session with the leader.
    pub(crate) fn accept(
        &mut self,
        from: NodeId,
        message: SessionMessage,
        now: Mono,
    ) -> Option<SessionBody> {
        self.session.receive(from, message, now)
    }

    /// Sends the files or the report of this node to the leader, if there is a session.
    pub(crate) fn deliver(&mut self, body: SessionBody, effects: &mut Effects) {
        if let Some((leader, message)) = self.session.deliver(body) {
            effects.send_session(leader, message);
        }
    }

    /// Handles a message of the leader.
    pub(crate) fn receive(&mut self, message: SessionBody, now: Now) {
        self.worker.receive(message, now);
    }

    /// The next task of the worker, for [`Runner::carry_out`].
    pub(crate) fn poll(&mut self) -> Option<WorkerTask> {
        self.worker.poll()
    }

    pub(crate) fn carry_out(
        &mut self,
        task: WorkerTask,
        local: &Local,
        health: &NodeHealth,
        replica: &mut Replica,
        effects: &mut Effects,
    ) {
        self.end_log.track(&task, Background { local, health, replica }, effects);
        match task {
            WorkerTask::Append(record) => replica.append_run(record),
            WorkerTask::AppendLater(record) => replica.append_run_later(record),
            WorkerTask::Launcher(command) => effects.push(Effect::Launcher(command)),
            WorkerTask::Watch(run, process) => effects.push(Effect::Watch(run, process)),
            WorkerTask::Publish(logged, lines) => effects.push(Effect::Publish(logged, lines)),
            // Without a session, the report is dropped. The leader asks about all runs when the
            // next session begins.
            WorkerTask::Report(run, report) => {
                if let Some((to, message)) = self.session.report(run, report) {
                    effects.send_session(to, message);
                }
            }
        }
    }

    /// Logs the ends that have waited for the state, if it is up to date now.
    pub(crate) fn log_deferred_ends(
        &mut self,
        local: &Local,
        health: &NodeHealth,
        replica: &Replica,
        effects: &mut Effects,
    ) {
        self.end_log.log_deferred(Background { local, health, replica }, effects);
    }
}
