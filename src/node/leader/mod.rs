//! What only a leader has and does. A node has a [`Leader`] from when the first record of its epoch
//! is committed until another node may lead.

mod changes;
mod expiries;
pub(super) mod failures;
mod notifications;
mod notify_check;
mod restore;
mod workers;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api::{self as api, ChangeLock};
use bellwether_base::ident::{Epoch, Index, JobId, NodeId};
use bellwether_base::time::Mono;
use bellwether_core::metrics::LeaderMetrics;
use bellwether_core::run::dispatch::{Dispatch, DispatchTask};
use bellwether_core::run::launch::execution_id;
use bellwether_core::run::session::Sessions;
use bellwether_core::run::table::WorkerTask;
use bellwether_core::store::StateChange;

use super::effect::{DiskSpace, Level, PeerMessage};
use super::{BY_NODE, BY_SCHEDULER, ClientRequest, Core, Leaving};

use changes::PendingChange;
use notifications::Notifier;
use notify_check::NotificationTests;
use restore::Restoring;

/// A new leader announces itself to this many nodes at once, and to the next ones after a pause. So
/// a thousand nodes greet it within five seconds.
const ANNOUNCED_AT_ONCE: usize = 25;
const ANNOUNCE_EVERY: Duration = Duration::from_millis(100);

/// Most jobs that [`report_unplanned`] names at once.
const UNPLANNED_MAX: usize = 20;

/// What a node has only while it leads.
pub(super) struct Leader {
    pub(super) epoch: Epoch,
    /// The runs that may be alive.
    pub(super) dispatch: Dispatch,
    /// The sessions with the nodes that run jobs.
    pub(super) sessions: Sessions,
    /// The nodes to which this leader has not announced itself yet, and the time of the next
    /// announcements.
    unaware: Vec<NodeId>,
    announce_at: Mono,
    /// The registered nodes that can store the journal.
    pub(super) servers: Vec<NodeId>,
    /// The last checkpoint that this leader has appended.
    pub(super) checkpoint: Index,
    /// The changes whose records are not applied yet, by the index of the record.
    pending: BTreeMap<Index, PendingChange>,
    /// The jobs and other objects that these change.
    locked: BTreeSet<ChangeLock>,
    /// Those that have an `Idempotency-Key`, by key.
    keys: BTreeMap<String, Index>,
    /// Requests that wait for the change of an object, oldest first.
    waiting: Vec<(ChangeLock, ClientRequest)>,
    restoring: Option<Restoring>,
    /// The disabled jobs that this leader can't enable, each with its version.
    unreadable: BTreeSet<(JobId, u64)>,
    pub(super) metrics: LeaderMetrics,
    pub(super) notifier: Notifier,
    notification_tests: NotificationTests,
}

impl Leader {
    /// Begins to lead in `epoch`, because its first record is committed.
    pub(super) fn new(core: &mut Core, epoch: Epoch) -> Self {
        let now = core.now;
        let index = core.state.applied();
        let jobs = core.state.jobs().len() as u64;
        let fields = [("epoch", epoch.0), ("index", index.0), ("jobs", jobs)];
        let fields = fields.map(|(name, value)| (name, value.to_string()));
        core.log(Level::Info, "leading", fields.into());
        core.leader_session.leader_is(None, now.mono);
        core.worker.leader_began(epoch);
        core.read_schedules();
        let config = core.consensus.config();
        let is_sent_records = |node| config.is_some_and(|config| config.contains(node));
        let others = core.state.members().filter(|member| !is_sent_records(member.id));
        let mut leader = Self {
            epoch,
            dispatch: Dispatch::new(epoch, &core.state, &core.scheduler, now),
            sessions: Sessions::new(epoch, now.mono),
            unaware: others.map(|member| member.id).collect(),
            announce_at: now.mono,
            servers: core.servers(),
            checkpoint: Index(0),
            pending: BTreeMap::new(),
            locked: BTreeSet::new(),
            keys: BTreeMap::new(),
            waiting: Vec::new(),
            restoring: None,
            unreadable: BTreeSet::new(),
            metrics: LeaderMetrics::default(),
            notifier: Notifier::new(core),
            notification_tests: NotificationTests::default(),
        };
        for (from, message) in std::mem::take(&mut core.early_messages) {
            leader.receive(core, from, message);
        }
        if core.space == DiskSpace::Full {
            leader.pause_for_full_disk(core);
        }
        if core.leaving != Leaving::No && core.consensus.transfer_target().is_some() {
            // The registration at the beginning of this epoch records that this node has left.
            leader.hand_over(core, None, None);
        }
        leader
    }

    /// Stops leading. Answers all waiting requests: the next leader determines whether the appended
    /// changes are made.
    pub(super) fn end(mut self, core: &mut Core) {
        self.end_tests(core);
        for pending in self.pending.into_values() {
            core.reply(pending.request, api::outcome_unknown());
        }
        let sentence = "this node no longer leads; nothing was changed; try again in a moment";
        for (_, waiting) in self.waiting {
            core.reply(waiting.id, api::unavailable(api::ErrorCode::NoLeader, sentence));
        }
        if let Some(restoring) = self.restoring {
            let response = if restoring.is_committing() {
                api::outcome_unknown()
            } else {
                api::unavailable(api::ErrorCode::NoLeader, sentence)
            };
            core.reply(restoring.request, response);
        }
        if matches!(core.leaving, Leaving::Registry { .. }) {
            // The greeting asks the next leader to record that this node has left.
            core.leader_session.greet_again(core.now.mono);
        }
    }

    /// When the node must be called at the latest for the work of this leader.
    pub(super) fn poll_timeout(&self, core: &Core) -> Option<Mono> {
        let waits = [
            Some(self.announce_at).filter(|_| !self.unaware.is_empty()),
            self.sessions.poll_timeout(),
            self.dispatch.poll_timeout(),
            // Only a leader may correct the clock.
            core.clock.poll_timeout(),
            self.answer_timeout(),
            self.restore_timeout(),
            self.can_read_restore(core).then_some(core.now.mono),
            self.is_settling_restore().then_some(core.now.mono),
            self.notifications_timeout(core),
        ];
        waits.into_iter().flatten().min()
    }

    /// Announces this leader to the next nodes that don't receive the journal.
    fn announce(&mut self, core: &mut Core) {
        let now = core.now.mono;
        if self.unaware.is_empty() || self.announce_at > now {
            return;
        }
        self.announce_at = now + ANNOUNCE_EVERY;
        let from = self.unaware.len().saturating_sub(ANNOUNCED_AT_ONCE);
        for to in self.unaware.drain(from..) {
            let message = PeerMessage::Leads(core.identity.node, self.epoch);
            core.send(to, message);
        }
    }

    /// Lets the scheduler decide what is due, and appends its decisions.
    pub(super) fn claim_due_times(&mut self, core: &mut Core) {
        if core.may_decide() {
            core.continue_after_set_back();
        }
        // The records about jobs that were set back may not be applied yet.
        if !core.may_decide() {
            return;
        }
        let near = |node| self.sessions.is_responsive(node, core.now.mono);
        let room = self.room(core);
        for record in core.scheduler.poll(&core.state, &core.log, &near, room, core.now) {
            core.append(record, BY_SCHEDULER);
        }
        report_unplanned(core);
        self.hand_over_for_zones(core);
    }

    /// How many runs may be claimed now, because their nodes can soon start them. `None` if all due
    /// times must be decided, because a restore waits for that.
    pub(crate) fn room(&self, core: &Core) -> Option<usize> {
        let room = self.dispatch.room(core.settings.waiting_per_node);
        (!self.is_restoring()).then_some(room.saturating_sub(core.log.due_runs()))
    }

    /// Acts on the change that the last applied record has made.
    pub(super) fn applied(&mut self, core: &mut Core, change: StateChange) {
        let index = core.state.applied();
        self.watch_applied(core, &change);
        self.metrics.applied(&core.state, &core.scheduler, &change);
        self.log_skipped(core, &change);
        if let StateChange::Completed(_, run, name) = &change {
            let fields = vec![("job", name.to_string()), ("run", execution_id(&core.state, *run))];
            core.log(Level::Info, "ephemeral job succeeded and is deleted", fields);
        }
        self.dispatch.update(&core.state, &core.scheduler, &change, core.now);
        self.respond_applied(core, index, &change);
        self.restore_applied(core, index, change);
    }

    /// Carries out the tasks of the dispatch and of this node's worker until there are none left.
    /// The leader orders its own node to run jobs in the same way as other nodes, but without the
    /// network. The loop ends, because a run can't return to an earlier phase without the disk or
    /// the launcher.
    pub(super) fn carry_out_tasks(&mut self, core: &mut Core) {
        let me = core.identity.node;
        let now = core.now;
        loop {
            let decides = core.handover.is_none();
            match decides.then(|| self.dispatch.poll()).flatten() {
                Some(DispatchTask::Send(node, body)) if node == me => {
                    core.worker.receive(body, now);
                }
                // Without a session, the message is dropped. The next session begins with questions
                // about the runs.
                Some(DispatchTask::Send(node, body)) => {
                    core.send_session(node, self.sessions.message(node, body));
                }
                Some(DispatchTask::Append(record)) => drop(core.append(*record, BY_NODE)),
                None => match core.worker.poll() {
                    Some(WorkerTask::Report(run, report)) => {
                        if core.is_directory_registered() {
                            self.dispatch.report(&core.state, run, report, now);
                        }
                    }
                    Some(task) => core.carry_out(task),
                    None => return,
                },
            }
        }
    }

    /// Refuses the waiting changes, because the disk is full, and hands over if another voter can
    /// lead.
    pub(super) fn pause_for_full_disk(&mut self, core: &mut Core) {
        self.dispatch.pause_for_full_disk();
        self.refuse_waiting(core);
        // If another voter with free space leads, jobs don't have to wait for this disk.
        if core.consensus.transfer_target().is_some() {
            self.hand_over(core, None, None);
        }
    }
}

/// Names the jobs that can't run because of their time zone or their definition in the log.
fn report_unplanned(core: &mut Core) {
    let jobs = core.scheduler.take_unplanned();
    for &id in jobs.iter().take(UNPLANNED_MAX) {
        let Some(job) = core.state.job(id) else { continue };
        let name = job.name.to_string();
        let zone = job.timing.timezone.clone();
        if core.zones.zone(&zone).is_none() {
            let message = "a job is never due: the system does not have its time zone";
            core.log(Level::Error, message, vec![("job", name), ("zone", zone)]);
        } else {
            let message = "a job that is due does not run: its stored definition cannot be read";
            core.log(Level::Error, message, vec![("job", name)]);
        }
    }
    if jobs.len() > UNPLANNED_MAX {
        let count = (jobs.len() - UNPLANNED_MAX).to_string();
        core.log(Level::Error, "more jobs do not run for such a reason", vec![("jobs", count)]);
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::{LauncherCommand, LauncherEvent};
    use bellwether_base::ident::{Instance, RunId, StoreId};
    use bellwether_core::store::{Claim, FinalState, FireTrigger, JobPut, Record, RunState};

    use super::*;
    use crate::testing::{at, every_second, node_id, node_of_store, records_of};
    use crate::{Durable, Effect, Input};

    #[test]
    fn the_log_names_jobs_whose_time_zone_is_missing() {
        let mut spec = every_second();
        spec.timezone = "Europe/Paris".into();
        let mut records = records_of(&spec);
        let Some(Record::JobPut(first)) = records.last().cloned() else { panic!("a job") };
        records.extend((0..UNPLANNED_MAX).map(|number| {
            Record::JobPut(JobPut { name: format!("other-{number}"), ..first.clone() })
        }));
        let mut node = node_of_store(StoreId(1), records, 1);
        let mut lines = Vec::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(batch) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), at(1));
                }
                Effect::Log(note) if note.level == Level::Error => lines.push(note.fields),
                _ => {}
            }
        }
        assert_eq!(lines.len(), UNPLANNED_MAX + 1);
        assert_eq!(lines[0], [("job", "a".into()), ("zone", "Europe/Paris".to_owned())]);
        assert_eq!(lines[UNPLANNED_MAX], [("jobs", "1".to_owned())]);
    }

    /// A new data directory has an empty runs log. The node would report that a run was never
    /// started, although it was started with the old directory.
    #[test]
    fn open_runs_of_another_directory_end_lost_and_are_not_ordered() {
        let mut spec = every_second();
        spec.schedule = "@manually".into();
        let claim = Record::Claim(Claim {
            job: JobId(4),
            version: 4,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![node_id()],
            parent: None,
        });
        for (store, spawns_wanted, end) in [(1, 1, None), (2, 0, Some(FinalState::Lost))] {
            let records = records_of(&spec).into_iter().chain([claim.clone()]).collect();
            let mut node = node_of_store(StoreId(store), records, 1);
            let welcome = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
            node.handle(Input::Launcher(welcome), at(1));
            let mut spawns = 0;
            while let Some(effect) = node.poll_effect() {
                match effect {
                    Effect::Commit(batch) => {
                        let ticket = batch.ticket;
                        let durable = Durable { ticket, ..Durable::default() };
                        node.handle(Input::Durable(durable), at(1));
                    }
                    Effect::Launcher(LauncherCommand::Spawn(_)) => spawns += 1,
                    _ => {}
                }
            }
            assert_eq!(spawns, spawns_wanted, "store {store}");
            let run = RunId { group: Index(5), node: node_id(), attempt: 1 };
            let job = node.state().job(JobId(4)).expect("it is kept");
            let found = match job.executions().next().expect("it has one").run.state {
                RunState::Open | RunState::Queued(_) => None,
                RunState::Ended(ending) => Some(ending.end),
            };
            assert_eq!(found, end, "store {store}");
            assert_eq!(node.state().open_run(run).is_some(), end.is_none(), "store {store}");
        }
    }
}
