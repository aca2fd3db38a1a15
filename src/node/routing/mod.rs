//! Passes each input to the parts of the node, and what one part returns to the next.
//!
//! This module has no state. It decides the order of the work in a turn, and so that of the
//! effects.

mod clock;
mod follower;
mod journal;
mod messages;
mod requests;
mod stop;

use core::net::SocketAddr;

use bellwether_api as api;
use bellwether_api::host::ProblemKind;
use bellwether_base::exec::order::LauncherEvent;
use bellwether_base::ident::{Epoch, Index};
use bellwether_base::time::{Mono, Now};
use bellwether_consensus::cluster::Config;
use bellwether_notification::NotificationSettings;
use bellwether_scheduler::audit::{ArchiveEvent, ExcerptRequest};
use bellwether_scheduler::problems::HostReport;
use bellwether_scheduler::run::session::SessionBody;
use bellwether_scheduler::store::Record;

use crate::audit::Auditor;
use crate::effect::{DiskSpace, Effects, Input, PeerMessage};
use crate::leader::{Leader, LeaderContext};
use crate::lifecycle::JobEnds;
use crate::requests::{ClientRequest, Requests, Responder};
use crate::view::View;
use crate::{BY_NODE, Node, rules};

impl Node {
    /// Handles an input. Afterwards, poll the effects with [`Node::poll_effect`], and both
    /// deadlines with [`Node::poll_timeout`] and [`Node::poll_alarm`].
    pub fn handle(&mut self, input: Input, now: Now) {
        let is_calm = self.check_clock(now);
        let is_tick = matches!(input, Input::Tick);
        match input {
            Input::Tick | Input::ClockSet => {}
            Input::Request { id, peer, request } => {
                let mut client = ClientRequest { id, caller: peer, request };
                bellwether_api::remove_false_flags(&mut client.request);
                // No other work waits for an immediate response, and what is due has its tick.
                if self.responder().open(&client) && self.handle_request(client) && is_calm {
                    return;
                }
            }
            Input::Revoked(id, refusal) => self.responder().revoke(id, refusal),
            Input::Body(id, piece) => self.receive_body(id, piece),
            Input::Refused(who, request) => self.responder().audit_refusal(&who, request),
            Input::Audit(event) => self.audit_event(event),
            Input::StreamClosed(id) => self.responder().close_stream(id),
            Input::Durable(durable) => self.batch_durable(durable),
            Input::Snapshot(index, progress) => self.snapshot_progressed(index, progress),
            Input::Outputs(id, outputs) => self.outputs_read(id.into(), outputs),
            Input::Measured(id, measures) => self.responder().begin_scrape(id, &measures),
            Input::Probed(id, responding) => {
                if let Some(leader) = &mut self.leader {
                    leader.restore_probed(id, responding);
                }
            }
            Input::Spool(to, number, part) => self.spool_read(to, number, part),
            Input::Launcher(event) => self.launcher_event(event, now),
            Input::Tracking(method) => self.set_tracking(method),
            Input::Space(space) => self.space_changed(space),
            Input::RunsLeft(runs) => self.reserve_changed(runs),
            Input::ProcessGone(run, end) => self.runner.process_gone(run, end, now),
            Input::ZonesChanged => {
                self.lifecycle.set_zones_tried(None);
                self.requests.overview().forget();
                self.schedule.zones_changed(&self.local, self.replica.state());
            }
            Input::DefaultZone(name) => self.local.settings.default_zone = name,
            Input::Files(mut files) => {
                files.zone.clone_from(&self.local.settings.default_zone);
                self.files.set_files(files, self.now.mono);
            }
            Input::Host(report) => self.host_examined(*report),
            Input::MailPassword(password) => {
                self.local.settings.notifications.set_mail_password(password);
            }
            Input::Notifications(settings) => self.notifications_changed(*settings),
            Input::Policy(status) => self.health.set_policy(*status),
            Input::Problems(kind, messages) => self.health.set_problems(kind, messages),
            Input::Peer(from, message) => self.receive(from, message),
            Input::Superseded(by) => self.superseded(by),
            Input::TurnedAway(why) => self.health.turned_away(&why, self.now.mono),
            Input::SecondStart(peer, role) => self.second_start(&peer, &role),
            Input::Sought(addresses) => self.health.set_sought(addresses),
            Input::PeerGone(node) => self.peer_gone(node),
            Input::PeerDisconnected(node) => {
                self.disconnected(node);
                self.runner.disconnected(node, now.mono);
            }
            Input::Servers(servers) => self.peers.set_servers(self.local.me(), servers),
            Input::Live(live) => self.peers.set_live(live),
            Input::SnapshotPart(to, part) => self.effects.send(to, PeerMessage::SnapshotPart(part)),
            Input::Records(records) => {
                self.replica.records_read(records);
                self.poll_replica();
            }
            Input::Stop => self.stop(self.job_ends()),
            Input::Shutdown => self.stop(JobEnds::AtOnce),
        }
        self.do_due_work(is_tick, now);
    }

    /// The latest time of the monotonic clock at which [`Node::handle`] must be called.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let is_busy = self.replica.is_applying() || self.schedule.scheduler().is_behind();
        let of_role = match &self.leader {
            Some(leader) => leader.poll_timeout(self.view()),
            None => self.follow_timeout(),
        };
        let timeouts = [
            is_busy.then_some(self.now.mono),
            self.replica.consensus().poll_timeout(),
            of_role,
            self.runner.worker().poll_timeout(),
            self.lifecycle.poll_timeout(),
            self.requests.poll_timeout(self.now.mono),
            self.auditor.poll_timeout(),
            self.files.poll_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }

    pub(crate) fn first_turn(&mut self) {
        self.replica.expect_audit(&mut self.effects);
        self.replica.tick(self.now);
        self.end_turn();
    }

    /// Does everything that is due or has become possible, whatever the input was. `now` is the
    /// time of the node's own clock. The order of the steps matters, for the reasons below.
    fn do_due_work(&mut self, is_tick: bool, now: Now) {
        // All later steps depend on the leader, and on the committed and applied records.
        if self.replica.consensus().poll_timeout().is_some_and(|at| at <= now.mono) {
            self.tick_consensus(now);
        }
        self.poll_replica();
        if is_tick {
            self.continue_applying();
            self.schedule.step(&self.local, self.replica.state());
            self.responder().continue_incremental();
        }
        if self.leads() {
            self.lead(is_tick);
        } else {
            self.follow();
        }
        self.deliver_files();
        self.deliver_host();
        self.runner.tick(now);
        self.continue_requests();
        self.fill_audit_holes();
        self.responder().send_waiting_pieces();
        if self.leads() && !rules::claims_wait_for_commit() {
            self.apply_up_to(Index(u64::MAX));
        }
        if self.health.space() != DiskSpace::Full && !self.view().lacks_writers() {
            self.health.log_lateness(self.view().behind(), self.now.mono, &mut self.effects);
        }
        self.health.note_contact(self.view().contact(), self.now.mono);
        // All decisions of this turn go to the disk as one batch.
        self.end_turn();
    }

    /// Does what is due on a leader.
    fn lead(&mut self, is_tick: bool) {
        // A change that has waited for another one is made before anything else is decided about
        // its job.
        self.retry_waiting_changes();
        // Likewise, what this node has missed is decided by the files that it has now.
        if let Some(leader) = &self.leader
            && leader.awaits_files_with_jobs(self.state(), self.local.me())
        {
            self.deliver_files();
            self.store_files();
        }
        let Some((leader, mut cx)) = self.leading() else { return };
        leader.decide(&mut cx);
        // One turn of the event loop may bring hundreds of messages, but has only one tick.
        if is_tick {
            leader.adopt_callbacks(&cx);
            leader.catch_up(&mut cx);
        }
        // A restore replaces the jobs only when nothing is due.
        if leader.continue_restore(&mut cx, is_tick) {
            self.retry_waiting_changes();
        }
        let Some((leader, mut cx)) = self.leading() else { return };
        if is_tick {
            leader.record_problems(&mut cx);
        }
        leader.send_notifications(&mut cx, is_tick);
        if is_tick {
            self.store_files();
        }
    }

    fn store_files(&mut self) {
        let Some((leader, mut cx)) = self.leading() else { return };
        if let Some(receipt) = leader.store_files(&mut cx) {
            self.files.stored(receipt, &mut self.effects);
        }
    }

    /// The epoch and the number of the open session with the leader. A leader has 0 for itself.
    fn session(&self) -> Option<(Epoch, u64)> {
        let view = self.view();
        match view.own_epoch {
            Some(epoch) => view.is_registered().then_some((epoch, 0)),
            None => view.other_leader().map(|(_, epoch)| epoch).zip(view.runner.session().number()),
        }
    }

    /// Gives the report about this host to the leader, unless it has it.
    fn deliver_host(&mut self) {
        let Some(session) = self.session() else { return };
        let Some(report) = self.host.poll(session) else { return };
        if let Some((leader, cx)) = self.leading() {
            leader.receive_host(cx.view(), cx.local.me(), report);
        } else {
            self.runner.deliver(SessionBody::Host(Box::new(report)), &mut self.effects);
        }
    }

    /// Gives the files of this node to the leader, unless it has them.
    fn deliver_files(&mut self) {
        let Some(files) = self.files.poll(self.session(), self.now.mono, &mut self.effects) else {
            return;
        };
        if let Some((leader, cx)) = self.leading() {
            leader.receive_files(cx.view(), cx.local.me(), files);
        } else {
            self.runner.deliver(SessionBody::Files(files), &mut self.effects);
        }
    }

    /// Ends a turn: delivers all messages between the leader and the worker of this node, then
    /// sends all new data to the disk as one batch.
    pub(crate) fn end_turn(&mut self) {
        self.carry_out_tasks();
        self.runner.log_deferred_ends(&self.local, &self.health, &self.replica, &mut self.effects);
        if self.lifecycle.is_leaving() {
            self.replica.append_later_runs();
        }
        self.replica.settle();
        self.poll_replica();
        self.replica.flush(&mut self.effects);
        self.watch_commits();
        self.continue_leaving();
    }

    fn watch_commits(&mut self) {
        let state = self.replica.state();
        // A server that no longer gets the journal never learns of the last commits.
        let gets_journal = |config: &Config| config.contains(self.local.me());
        let waits = !self.replica.unapplied().is_empty()
            && !self.replica.is_applying()
            && self.replica.consensus().config().is_some_and(gets_journal)
            && self.view().known_leader().is_some();
        self.health.note_commit(waits.then_some(state.applied()), self.now.mono);
    }

    /// Carries out the tasks of the worker, and on a leader also those of the dispatch of runs.
    fn carry_out_tasks(&mut self) {
        if let Some((leader, mut cx)) = self.leading() {
            return leader.carry_out_tasks(&mut cx);
        }
        while let Some(task) = self.runner.poll() {
            self.runner.carry_out(
                task,
                &self.local,
                &self.health,
                &mut self.replica,
                &mut self.effects,
            );
        }
    }

    fn launcher_event(&mut self, event: LauncherEvent, now: Now) {
        if let LauncherEvent::AnyWriter(users) = event {
            return self.health.set_any_writer(users);
        }
        if let LauncherEvent::Leftovers(asker, found) = event {
            return self.responder().leftovers_found(asker, found);
        }
        if event == LauncherEvent::Gone {
            self.health.launcher_gone();
        }
        self.runner.launcher_event(event, now);
    }

    fn notifications_changed(&mut self, settings: NotificationSettings) {
        let former = std::mem::replace(&mut self.local.settings.notifications, settings);
        if let Some((leader, cx)) = self.leading() {
            leader.follow_rules(cx.view(), &former.rules);
        }
    }

    fn host_examined(&mut self, report: HostReport) {
        self.health.set_facts(&report.facts);
        self.host.set_report(report, &self.local);
    }

    fn superseded(&mut self, by: SocketAddr) {
        self.health.superseded(by, &mut self.effects);
        self.runner.retire();
    }

    fn space_changed(&mut self, space: DiskSpace) {
        self.health.set_space(space, &mut self.effects);
        self.runner.set_disk_full(space == DiskSpace::Full, self.now);
    }

    fn reserve_changed(&mut self, runs_left: u32) {
        self.health.set_runs_left(runs_left);
        self.host.set_runs_left(runs_left);
    }

    /// Handles a report of the archive of the audit log.
    fn audit_event(&mut self, event: ArchiveEvent) {
        match event {
            ArchiveEvent::Page(id, page) => {
                self.responder().audit_searched(id, api::audit_page(page));
            }
            ArchiveEvent::Excerpt(ExcerptRequest { node, log, after }, Some(excerpt)) => {
                self.effects.send(node, PeerMessage::AuditExcerpt(log, after, excerpt));
            }
            ArchiveEvent::Excerpt(_, None) => {}
            ArchiveEvent::Status(status) => {
                self.auditor.set_status(*status, self.now.mono, &mut self.effects);
                self.report_audit_problems();
            }
        }
    }

    fn fill_audit_holes(&mut self) {
        let NodeParts { view, auditor, effects, .. } = self.parts();
        if auditor.fill_holes(view, effects) {
            self.report_audit_problems();
        }
    }

    fn report_audit_problems(&mut self) {
        self.health.set_problems(ProblemKind::AuditLog, self.auditor.problems(self.now.mono));
    }

    /// Appends what the registry should contain about this node, which must be elected.
    fn register(&mut self) {
        self.replica.append(Record::Node(self.view().registration()), BY_NODE, self.now.wall);
    }
}

/// A [`View`], and the parts that it does not show. They can change while they read it.
struct NodeParts<'a> {
    view: View<'a>,
    auditor: &'a mut Auditor,
    requests: &'a mut Requests,
    leader: Option<&'a mut Leader>,
    effects: &'a mut Effects,
}

/// The ways to borrow several parts at once.
impl Node {
    pub(crate) fn view(&self) -> View<'_> {
        View {
            local: &self.local,
            now: self.now,
            clock: &self.clock,
            replica: &self.replica,
            peers: &self.peers,
            scheduler: self.schedule.scheduler(),
            runner: &self.runner,
            health: &self.health,
            lifecycle: &self.lifecycle,
            own_epoch: self.leader.as_ref().map(Leader::epoch),
        }
    }

    pub(crate) fn responder(&mut self) -> Responder<'_> {
        let NodeParts { view, requests, leader, effects, .. } = self.parts();
        Responder::new(requests, view, leader.map(Leader::data), effects)
    }

    /// The leader and what it works with; `None` if this node does not lead.
    pub(crate) fn leading(&mut self) -> Option<(&mut Leader, LeaderContext<'_>)> {
        let epoch = self.leader.as_ref()?.epoch();
        let (leader, cx) = self.leader_context(epoch);
        Some((leader.as_mut()?, cx))
    }

    /// Where the leader of `epoch` is kept, and what it works with.
    fn leader_context(&mut self, epoch: Epoch) -> (&mut Option<Leader>, LeaderContext<'_>) {
        let cx = LeaderContext {
            epoch,
            local: &self.local,
            now: self.now,
            clock: &self.clock,
            peers: &self.peers,
            health: &self.health,
            replica: &mut self.replica,
            scheduler: self.schedule.for_leader(),
            runner: &mut self.runner,
            lifecycle: &mut self.lifecycle,
            requests: &mut self.requests,
            effects: &mut self.effects,
        };
        (&mut self.leader, cx)
    }

    fn parts(&mut self) -> NodeParts<'_> {
        let view = View {
            local: &self.local,
            now: self.now,
            clock: &self.clock,
            replica: &self.replica,
            peers: &self.peers,
            scheduler: self.schedule.scheduler(),
            runner: &self.runner,
            health: &self.health,
            lifecycle: &self.lifecycle,
            own_epoch: self.leader.as_ref().map(Leader::epoch),
        };
        NodeParts {
            view,
            auditor: &mut self.auditor,
            requests: &mut self.requests,
            leader: self.leader.as_mut(),
            effects: &mut self.effects,
        }
    }
}
