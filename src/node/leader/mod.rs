//! What only a leader has and does. A node has a [`Leader`] from when the first record of its epoch
//! is committed until another node may lead.

mod absences;
mod changes;
mod clock;
mod conditions;
mod context;
mod expiries;
mod failures;
mod handover;
mod node_files;
mod notifications;
mod notify_check;
mod problems;
mod restore;
mod schema;
mod workers;

pub(crate) use context::LeaderContext;

use core::net::SocketAddr;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::metrics::LeaderMetrics;
use bellwether_api::{ApiView, LeaderView};
use bellwether_base::ident::{Epoch, Index, JobId, NodeId};
use bellwether_base::time::{Mono, Second, Wall};
use bellwether_scheduler::problems::ProblemTracker;
use bellwether_scheduler::run::dispatch::{Dispatch, DispatchTask, SESSIONS_WITHIN};
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::run::leased;
use bellwether_scheduler::run::session::{SessionBody, SessionMessage, Sessions};
use bellwether_scheduler::run::table::WorkerTask;
use bellwether_scheduler::schedule::{CatchupView, NodeCatchups, PastTimes};
use bellwether_scheduler::store::{Impairment, InterruptionCause, State, StateChange};

use crate::effect::{DiskSpace, Level, PeerMessage};
use crate::requests::LeaderData;
use crate::view::View;
use crate::{BY_NODE, BY_SCHEDULER};

use changes::Changes;
use conditions::ConditionWatch;
use node_files::FileDeliveries;
use notifications::Notifier;
use notify_check::NotificationTests;
use restore::Restoring;
use workers::servers;

/// A new leader announces itself to this many nodes at once, and to the next ones after a pause. So
/// a thousand nodes greet it within five seconds.
const ANNOUNCED_AT_ONCE: usize = 25;
const ANNOUNCE_EVERY: Duration = Duration::from_millis(100);

/// No catch-up is claimed while so many runs wait for their commit, because one turn orders them
/// all.
const CATCHUPS_UNAPPLIED_MAX: usize = 128;

/// Why the requests are refused that wait when this node stops leading.
const NO_LONGER_LEADS: &str = "this node no longer leads; nothing was changed";

/// Most jobs that [`report_unplanned`] names at once.
const UNPLANNED_MAX: usize = 20;

/// What a node has only while it leads.
pub(crate) struct Leader {
    epoch: Epoch,
    began: Mono,
    /// The runs that may be alive.
    dispatch: Dispatch,
    /// The sessions with the nodes that run jobs.
    sessions: Sessions,
    conditions: ConditionWatch,
    catchups: NodeCatchups,
    /// The nodes whose announced stop is being written to the journal.
    stopping: BTreeSet<NodeId>,
    /// Since when a full disk keeps this leader from starting runs.
    full_since: Option<Wall>,
    /// The nodes to which this leader has not announced itself yet, and the time of the next
    /// announcements.
    unaware: Vec<NodeId>,
    announce_at: Mono,
    /// The registered nodes that can store the journal.
    servers: Vec<NodeId>,
    /// What the nodes were last told; `None` at first.
    voter_addresses: Option<Vec<SocketAddr>>,
    /// The last checkpoint that this leader has appended.
    checkpoint: Index,
    changes: Changes,
    files: FileDeliveries,
    problems: ProblemTracker,
    /// The newest record about a standing problem.
    last_problem: Index,
    /// The restore that may write to the journal, and the others in the order of their next turns.
    restoring: Option<Restoring>,
    uploads: VecDeque<Restoring>,
    /// The disabled jobs that this leader can't enable, each with its version.
    unreadable: BTreeSet<(JobId, u64)>,
    metrics: LeaderMetrics,
    notifier: Notifier,
    notification_tests: NotificationTests,
}

impl Leader {
    /// Begins to lead, because the first record of the epoch is committed. `early_messages` have
    /// arrived since the election.
    pub(crate) fn new(
        cx: &mut LeaderContext<'_>,
        early_messages: Vec<(NodeId, SessionMessage)>,
    ) -> Self {
        let epoch = cx.epoch;
        let now = cx.now;
        let index = cx.replica.state().applied();
        let jobs = cx.replica.state().jobs().len() as u64;
        let fields = [("epoch", epoch.0), ("index", index.0), ("jobs", jobs)];
        let fields = fields.map(|(name, value)| (name, value.to_string()));
        cx.effects.log(Level::Info, "leading", fields.into());
        let config = cx.replica.consensus().config();
        let is_sent_records = |node| config.is_some_and(|config| config.contains(node));
        let others = cx.replica.state().members().filter(|member| !is_sent_records(member.id));
        let mut leader = Self {
            epoch,
            began: now.mono,
            dispatch: Dispatch::new(
                epoch,
                cx.replica.state(),
                cx.scheduler,
                cx.local.settings.values.callbacks_max,
                now,
            ),
            sessions: Sessions::new(epoch, now.mono),
            conditions: ConditionWatch::new(cx.view()),
            catchups: NodeCatchups::new(cx.replica.state(), SESSIONS_WITHIN, now),
            stopping: BTreeSet::new(),
            full_since: None,
            unaware: others.map(|member| member.id).collect(),
            announce_at: now.mono,
            servers: servers(cx.view()),
            voter_addresses: None,
            checkpoint: Index(0),
            changes: Changes::default(),
            files: FileDeliveries::default(),
            problems: ProblemTracker::new(cx.replica.state(), now.mono),
            last_problem: Index(0),
            restoring: None,
            uploads: VecDeque::new(),
            unreadable: BTreeSet::new(),
            metrics: LeaderMetrics::default(),
            notifier: Notifier::new(cx.view()),
            notification_tests: NotificationTests::default(),
        };
        for (from, message) in early_messages {
            leader.receive(cx, from, message);
        }
        if let Some(since) = stalled_since(cx.replica.state()) {
            leader.note_interruption(cx, since, InterruptionCause::DiskFull);
        }
        leader.follow_space(cx);
        leader.forget_files_of_former_nodes(cx.view());
        if cx.lifecycle.is_leaving() {
            // The registration at the beginning of this epoch records that this node has left.
            leader.try_handover(cx);
        }
        leader
    }

    /// Stops leading. Responds to all waiting requests: the next leader determines whether the
    /// appended changes are made.
    pub(crate) fn end(mut self, cx: &mut LeaderContext<'_>) {
        self.end_tests(cx);
        self.end_changes(cx);
        self.end_restore(cx);
        // A worker would otherwise name this leader, and be ready, until its session times out.
        for node in self.sessions.open().collect::<Vec<_>>() {
            cx.effects.send_session(node, self.sessions.end(node, None));
        }
        if cx.lifecycle.awaits_registry() {
            // The greeting asks the next leader to record that this node has left.
            cx.runner.greet_again(cx.now.mono);
        }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// What responses show of this leader.
    pub(crate) fn data(&mut self) -> LeaderData<'_> {
        LeaderData {
            view: LeaderView {
                dispatch: &self.dispatch,
                sessions: &self.sessions,
                invalid_files: &self.files.invalid,
                problems: &self.problems,
                delivery_failures: &self.notifier.failures,
                unconfirmed: &self.notifier.unconfirmed,
            },
            metrics: &mut self.metrics,
            notifications: self.notifier.outbox.counts,
        }
    }

    /// Decides what is due, apart from restores and notifications.
    pub(crate) fn decide(&mut self, cx: &mut LeaderContext<'_>) {
        self.raise_schema(cx);
        self.follow_space(cx);
        // During a handover to another leader, this node decides nothing new.
        self.continue_handover(cx);
        self.change_voters(cx);
        // The scheduler claims due times for nodes with a session.
        self.examine_conditions(cx);
        self.maintain_sessions(cx);
        self.respond_late(cx);
        self.claim_due_times(cx);
        self.end_expired(cx);
    }

    /// The next second of the wall clock at which this leader has something to decide.
    pub(crate) fn poll_alarm(&self, view: View<'_>) -> Option<Second> {
        if !view.may_decide() {
            return None;
        }
        // When there is room again, this node has got an input and is asked again.
        let has_room = view.may_claim() && self.room(view) != Some(0);
        let due = if has_room { view.scheduler.next_alarm() } else { None };
        [due, self.notifications_alarm(), self.expiry_alarm(view)].into_iter().flatten().min()
    }

    /// When the node must be called at the latest for the work of this leader.
    pub(crate) fn poll_timeout(&self, view: View<'_>) -> Option<Mono> {
        let waits = [
            (!self.unaware.is_empty()).then_some(self.announce_at),
            self.schema_timeout(view),
            self.sessions.poll_timeout(),
            self.conditions_timeout(view),
            self.dispatch.poll_timeout(),
            self.catchup_timeout(view),
            // Only a leader may correct the clock.
            view.clock.poll_timeout(),
            self.changes.poll_timeout(),
            self.files_timeout(view),
            self.problems_timeout(view),
            self.restore_timeout(),
            self.can_read_restore(view).then_some(view.now.mono),
            self.is_settling_restore().then_some(view.now.mono),
            self.notifications_timeout(view),
        ];
        waits.into_iter().flatten().min()
    }

    /// Announces this leader to the next nodes that don't receive the journal.
    fn announce(&mut self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.mono;
        if self.unaware.is_empty() || self.announce_at > now {
            return;
        }
        self.announce_at = now + ANNOUNCE_EVERY;
        let from = self.unaware.len().saturating_sub(ANNOUNCED_AT_ONCE);
        for to in self.unaware.drain(from..) {
            let message = PeerMessage::Leads(cx.local.me(), self.epoch);
            cx.effects.send(to, message);
        }
    }

    /// Lets the scheduler decide what is due, and appends its decisions.
    fn claim_due_times(&mut self, cx: &mut LeaderContext<'_>) {
        if cx.view().may_decide() {
            self.continue_after_set_back(cx);
        }
        // The records about jobs that were set back may not be applied yet.
        if !cx.view().may_claim() {
            return;
        }
        let is_reachable = |node| self.takes_new_runs(node, cx.now.mono);
        let room = self.room(cx.view());
        for record in cx.scheduler.poll(
            cx.replica.state(),
            cx.replica.unapplied(),
            &is_reachable,
            room,
            cx.now,
        ) {
            cx.append(record, BY_SCHEDULER);
        }
        let unplanned = cx.scheduler.take_unplanned();
        if !unplanned.is_empty() {
            report_unplanned(cx, &unplanned);
            self.problems.begin_soon(cx.now.mono);
        }
        self.hand_over_for_zones(cx);
    }

    pub(crate) fn adopt_callbacks(&mut self, cx: &LeaderContext<'_>) {
        self.dispatch.adopt_callbacks(cx.replica.state(), cx.scheduler, cx.now);
    }

    /// Reruns what the nodes that can work again have missed, as far as one step goes.
    pub(crate) fn catch_up(&mut self, cx: &mut LeaderContext<'_>) {
        if self.catchup_timeout(cx.view()).is_none_or(|at| at > cx.now.mono) {
            return;
        }
        let room = self.catchup_room(cx.view());
        let view = CatchupView {
            past: PastTimes { state: cx.replica.state(), zones: &*cx.local.zones },
            unapplied: cx.replica.unapplied(),
            scheduler: cx.scheduler,
            can_start: &|node| self.dispatch.can_start(node),
            awaits_file: &|job, node| self.dispatch.awaits_file_of(cx.replica.state(), job, node),
            has_started: &|run| self.dispatch.has_started(run),
            node_changes: self.dispatch.node_changes(),
            now: cx.now,
        };
        for record in self.catchups.poll(&view, room) {
            cx.append(record, BY_SCHEDULER);
        }
    }

    fn catchup_timeout(&self, view: View<'_>) -> Option<Mono> {
        let at = self.catchups.poll_timeout(self.dispatch.node_changes(), view.now.mono)?;
        let has_room = self.catchup_room(view) > 0;
        (has_room && view.may_claim() && !view.scheduler.is_behind()).then_some(at)
    }

    fn catchup_room(&self, view: View<'_>) -> usize {
        let unapplied = view.replica.unapplied().due_runs();
        self.room(view).unwrap_or(0).min(CATCHUPS_UNAPPLIED_MAX.saturating_sub(unapplied))
    }

    /// How many runs may be claimed now, because their nodes can soon start them. `None` if all due
    /// times must be decided, because a restore waits for that.
    fn room(&self, view: View<'_>) -> Option<usize> {
        if self.is_restoring() {
            return None;
        }
        let room = self.dispatch.room(view.local.settings.waiting_per_node);
        Some(room.saturating_sub(view.replica.unapplied().due_runs()))
    }

    /// Acts on the change that the last applied record has made.
    pub(crate) fn applied(&mut self, cx: &mut LeaderContext<'_>, change: StateChange) {
        let index = cx.replica.state().applied();
        self.watch_applied(cx, &change);
        self.metrics.applied(cx.replica.state(), cx.scheduler, &change);
        self.log_failures(cx);
        self.catchups.applied(cx.replica.state(), &change);
        for (job, run) in self.dispatch.take_unstarted() {
            self.catchups.note_unstarted(job, run);
        }
        for (job, node, lacks_file) in self.dispatch.take_log_files() {
            self.problems.note_log_file(job, node, lacks_file, cx.now.mono);
        }
        if self.dispatch.take_reach_change() {
            self.problems.begin_soon(cx.now.mono);
        }
        self.problems.applied(cx.replica.state(), &change, cx.now.mono);
        if let StateChange::Completed(_, run, name) = &change {
            let fields =
                vec![("job", name.to_string()), ("run", execution_id(cx.replica.state(), *run))];
            cx.effects.log(Level::Info, "ephemeral job succeeded and is deleted", fields);
        }
        self.dispatch.update(cx.replica.state(), cx.scheduler, &change, cx.now);
        self.confirm_stops(cx);
        self.respond_applied(cx, index, &change);
        self.restore_applied(cx, index, change);
    }

    /// Carries out the tasks of the dispatch and of this node's worker until there are none left.
    /// The leader orders its own node to run jobs in the same way as other nodes, but without the
    /// network. The loop ends, because a run can't return to an earlier phase without the disk or
    /// the launcher.
    pub(crate) fn carry_out_tasks(&mut self, cx: &mut LeaderContext<'_>) {
        let me = cx.local.me();
        let now = cx.now;
        let may_dispatch =
            !cx.lifecycle.is_handing_over() && cx.view().state().has_current_schema();
        loop {
            let task = if may_dispatch { self.dispatch.poll() } else { None };
            match task {
                Some(DispatchTask::Send(node, mut body)) if node == me => {
                    if let SessionBody::Order(order) = &mut body {
                        order.deadline = leased(order.deadline, now.mono);
                    }
                    cx.runner.receive(body, now);
                }
                // Without a session, the message is dropped. The next session begins with questions
                // about the runs.
                Some(DispatchTask::Send(node, body)) => {
                    cx.effects.send_session(node, self.sessions.message(node, body));
                }
                Some(DispatchTask::Append(record)) => drop(cx.append(*record, BY_NODE)),
                None => match cx.runner.poll() {
                    Some(WorkerTask::Report(run, report)) => {
                        if cx.view().is_directory_registered() {
                            self.dispatch.report(cx.replica.state(), run, report, now);
                        }
                    }
                    Some(task) => {
                        cx.runner.carry_out(task, cx.local, cx.health, cx.replica, cx.effects);
                    }
                    None => return,
                },
            }
        }
    }

    /// Pauses while the disk of this node is full, or that of a voter which the majority needs.
    fn follow_space(&mut self, cx: &mut LeaderContext<'_>) {
        let is_own_full = cx.health.space() == DiskSpace::Full;
        let is_full = is_own_full || cx.view().lacks_writers();
        if is_full && self.full_since.is_none() {
            self.full_since = Some(stalled_since(cx.replica.state()).unwrap_or(cx.now.wall));
            self.dispatch.pause_for_full_disk();
            if is_own_full {
                self.refuse_waiting(cx);
            }
        } else if !is_full && let Some(since) = self.full_since.take() {
            self.note_interruption(cx, since, InterruptionCause::DiskFull);
            let appended = cx.replica.consensus().log().last().index;
            self.dispatch.resume(cx.replica.state(), cx.scheduler, appended, cx.now);
        }
    }

    /// Appends a checkpoint, unless the last one is not applied yet.
    pub(crate) fn append_checkpoint(&mut self, cx: &mut LeaderContext<'_>) {
        if self.checkpoint <= cx.replica.state().applied() {
            self.checkpoint = cx.replica.append_checkpoint(cx.now.wall);
        }
    }

    fn view(&self) -> LeaderView<'_> {
        LeaderView {
            dispatch: &self.dispatch,
            sessions: &self.sessions,
            invalid_files: &self.files.invalid,
            problems: &self.problems,
            delivery_failures: &self.notifier.failures,
            unconfirmed: &self.notifier.unconfirmed,
        }
    }

    fn api_view<'a>(&'a self, cx: &'a LeaderContext<'_>) -> ApiView<'a> {
        cx.requests.api_view(cx.view(), Some(self.view()))
    }
}

/// Since when full disks have left no majority, as the last leader has recorded it.
fn stalled_since(state: &State) -> Option<Wall> {
    let voters = &state.servers().voters;
    let conditions = voters.iter().filter_map(|voter| state.condition(*voter));
    let full: Vec<Wall> =
        conditions.filter(|it| it.cause == Impairment::DiskFull).map(|it| it.since).collect();
    let has_majority = voters.len() - full.len() > voters.len() / 2;
    if has_majority { None } else { full.into_iter().max() }
}

/// Names the jobs that can't run because of their time zone or their definition in the log.
fn report_unplanned(cx: &mut LeaderContext<'_>, jobs: &BTreeSet<JobId>) {
    for &id in jobs.iter().take(UNPLANNED_MAX) {
        let Some(job) = cx.replica.state().job(id) else { continue };
        let name = job.name.to_string();
        let zone = job.timing.timezone.clone();
        if cx.local.zones.zone(&zone).is_none() {
            let message = "a job is never due: the system does not have its time zone";
            cx.effects.log(Level::Error, message, vec![("job", name), ("zone", zone)]);
        } else {
            let message = "a job that is due does not run: its stored definition cannot be read";
            cx.effects.log(Level::Error, message, vec![("job", name)]);
        }
    }
    if jobs.len() > UNPLANNED_MAX {
        let count = (jobs.len() - UNPLANNED_MAX).to_string();
        cx.effects.log(
            Level::Error,
            "more jobs do not run for such a reason",
            vec![("jobs", count)],
        );
    }
}

#[cfg(test)]
impl Leader {
    pub(crate) fn dispatch(&self) -> &Dispatch {
        &self.dispatch
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::{
        LauncherCommand, LauncherEvent, ListedRun, StartFailure, StartStage,
    };
    use bellwether_base::ident::{Instance, RunId, StoreId};
    use bellwether_scheduler::run::runs_log::RunsRecord;
    use bellwether_scheduler::store::{
        Claim, FinalState, FireTrigger, Inputs, JobPut, Record, RunState,
    };

    use super::*;
    use crate::runner::Runner;
    use crate::testing::{at, every_second, node_id, node_of_store, records_of};
    use crate::{Durable, Effect, Input, Node};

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

    /// The launcher reports an end before this node leads. A dispatch that did not know the claim
    /// would settle the run, and the leader would then start it again.
    #[test]
    fn a_run_that_has_ended_while_no_agent_was_running_is_not_started_again() {
        let run = RunId { group: Index(5), node: node_id(), attempt: 1 };
        let instance = Instance(5);
        let mut node = node_of_store(StoreId(1), records_with_a_claim(), 1);
        node.runner = Runner::new(10, vec![RunsRecord::Accepted { run, instance }], 1);
        let failure = StartFailure { stage: StartStage::Exec, errno: 2, at: at(0).wall };
        let table = vec![(run, ListedRun::Failed(failure))];
        node.handle(Input::Launcher(LauncherEvent::Welcome { instance, table }), at(1));
        assert!(!node.leads());
        assert_eq!(spawns(&mut node), 0);
        assert_eq!(node.state().job(JobId(4)).expect("it is kept").counts().error_count, 1);
    }

    fn records_with_a_claim() -> Vec<Record> {
        let mut spec = every_second();
        spec.schedule = "@manually".into();
        let mut records = records_of(&spec);
        records.push(Record::Claim(Claim {
            job: JobId(4),
            version: 4,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![node_id()],
            parent: None,
            inputs: Inputs::default(),
        }));
        records
    }

    /// Makes all batches durable. Returns how many processes the node has requested.
    fn spawns(node: &mut Node) -> usize {
        let mut spawns = 0;
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(batch) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), at(1));
                }
                Effect::Launcher(LauncherCommand::Spawn(_)) => spawns += 1,
                _ => {}
            }
        }
        spawns
    }

    /// A new data directory has an empty runs log. The node would report that a run was never
    /// started, although it was started with the old directory.
    #[test]
    fn open_runs_of_another_directory_end_lost_and_are_not_ordered() {
        for (store, spawns_wanted, end) in [(1, 1, None), (2, 0, Some(FinalState::Lost))] {
            let mut node = node_of_store(StoreId(store), records_with_a_claim(), 1);
            let welcome = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
            node.handle(Input::Launcher(welcome), at(1));
            assert_eq!(spawns(&mut node), spawns_wanted, "store {store}");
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
