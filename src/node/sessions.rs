//! Messages of other nodes, and this node's session with its leader.

use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_base::exec::Tracking;
use bellwether_base::ident::{Boot, Epoch, NodeId};
use bellwether_consensus::cluster::Message;
use bellwether_consensus::mesh::{KnownStarts, seal};
use bellwether_core::run::session::{SESSIONS_MAX, SessionBody, SessionMessage};
use bellwether_core::run::table::WorkerTask;
use bellwether_core::run::tracking;
use bellwether_core::store::{Member, MemberState, Record};

use super::effect::{Effect, Level, PeerMessage};
use super::leader::Leader;
use super::{BY_NODE, Core, Leaving, Node};

/// How long a server counts as responding after a message of the consensus. A leader and its
/// followers exchange several each second. Without a leader, elections pause for up to 8 seconds.
const HEARD_FOR: Duration = Duration::from_secs(2);
const HEARD_WITHOUT_LEADER_FOR: Duration = Duration::from_secs(12);

impl Node {
    /// Checks whether a message from `peer` may be accepted. The peer has proved its identity on a
    /// stream. Call this before handling each message.
    ///
    /// # Errors
    /// Returns the reason why the stream must be closed.
    pub fn meet(&mut self, peer: &seal::NodeIdentity) -> Result<(), &'static str> {
        let core = &mut self.core;
        let known = core.registered(peer.node).map(|member| {
            let Member { store, boot, refused, .. } = *member;
            KnownStarts { store, boot, refused }
        });
        let met = core.starts.meet(peer, known);
        if met == Ok(true) {
            core.consensus.began_anew(peer.node);
        }
        // The registry keeps refused starts, because a node that restarts has forgotten them.
        if self.leader.is_some() && core.handover.is_none() {
            let refused = core.starts.get(peer.node).and_then(|met| met.refused);
            let lacks = |member: &&Member| member.store == peer.store && member.refused < refused;
            if let Some(member) = core.registered(peer.node).filter(lacks).cloned() {
                core.append(Record::Node(Member { refused, ..member }), BY_NODE);
            }
        }
        met.map(|_| ())
    }

    /// Handles a message from the node `from`.
    pub(super) fn receive(&mut self, from: NodeId, message: PeerMessage) {
        let core = &mut self.core;
        let leader = self.leader.as_mut();
        match message {
            PeerMessage::Consensus(mut envelope) => {
                if let Message::Append(append) = &mut envelope.message
                    && core.transfers.is_whole()
                {
                    append.records.clear();
                }
                core.consensus.handle(from, envelope, core.now);
                core.server_heard(from);
                self.do_consensus_actions();
            }
            PeerMessage::Session(message) => match leader {
                Some(leader) => leader.receive(core, from, message),
                None => core.receive_session(from, message),
            },
            PeerMessage::ReadIndex(number) => core.read_requested(leader.is_some(), from, number),
            PeerMessage::ReadAt(number, index) => core.read_index_received(from, number, index),
            PeerMessage::WhoLeads => core.name_leader(leader.as_deref(), from),
            PeerMessage::Leads(node, epoch) => core.leader_named(leader.as_deref(), (node, epoch)),
            PeerMessage::SnapshotPart(part) if leader.is_none() => core.part_received(from, part),
            PeerMessage::SnapshotWanted(index, part) if leader.is_some() => {
                core.part_requested(from, index, part);
            }
            PeerMessage::SnapshotPart(_) | PeerMessage::SnapshotWanted(..) => {}
            PeerMessage::Forward(number, peer, request) => {
                core.receive_forwarded(leader, from, number, peer, request);
            }
            PeerMessage::Response(number, applied, answer) => {
                core.forward_answered(from, number, applied, *answer);
            }
            PeerMessage::BodyWanted(number, at) => core.body_wanted((from, number), at),
            PeerMessage::BodyPiece(number, at, piece) => {
                if let Some(leader) = leader {
                    leader.receive_forwarded_piece(core, (from, number), at, piece);
                }
            }
            PeerMessage::ResponseWanted(number, at) => self.results_wanted((from, number), at),
            PeerMessage::ResponsePiece(number, at, piece) => {
                core.results_received((from, number), at, piece);
            }
            PeerMessage::ReadOutput(question) => {
                core.effects.push_back(Effect::ReadSpool(from, question));
            }
            PeerMessage::OutputPart(number, part) => core.output_received(from, number, part),
            PeerMessage::AuditWanted(log, after) => core.excerpt_wanted(from, (log, after)),
            PeerMessage::AuditExcerpt(log, after, excerpt) => {
                core.excerpt_received(from, (log, after), excerpt);
            }
        }
    }
}

impl Core {
    fn server_heard(&mut self, node: NodeId) {
        let now = self.now.mono;
        let election = self.consensus.election();
        let has_leader = election.leader().is_some() || election.leads().is_some();
        let span = if has_leader { HEARD_FOR } else { HEARD_WITHOUT_LEADER_FOR };
        self.heard_until.retain(|_, until| now < *until);
        self.heard_until.insert(node, now + span);
    }

    /// Notes that there is no connection to `node`, so that it gets no new runs.
    pub(super) fn disconnected(&mut self, leader: Option<&mut Leader>, node: NodeId) {
        self.heard_until.remove(&node);
        if let Some(leader) = leader {
            leader.disconnected(self, node);
        }
    }

    /// The newest registration of `node`, applied or not.
    fn registered(&self, node: NodeId) -> Option<&Member> {
        self.log.member(node).or_else(|| self.state.member(node))
    }

    /// The latest start of `node` that is refused, because an older copy of its data directory was
    /// put back.
    pub(super) fn refused_start(&self, node: NodeId) -> Option<Boot> {
        self.registered(node).and_then(|member| member.refused)
    }

    /// What the registry should contain about this node.
    pub(super) fn registration(&self) -> Member {
        let mut member = Member {
            id: self.identity.node,
            store: self.identity.store,
            boot: self.identity.boot,
            name: self.settings.name.clone(),
            address: self.settings.address.clone(),
            server: self.settings.server,
            work: self.settings.work,
            tags: self.settings.tags.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            schema: self.settings.schema,
            refused: self.refused_start(self.identity.node),
            state: match self.leaving {
                Leaving::Registry { .. } => MemberState::Left,
                Leaving::No | Leaving::Jobs(_) | Leaving::Stopping | Leaving::Gone => {
                    MemberState::Registered
                }
            },
        };
        // Until its launcher is connected, the node keeps the jobs that choose it by its method.
        let earlier = || self.registered(self.identity.node).and_then(tracking::tagged);
        tracking::register(
            &mut member,
            self.tracking.or_else(earlier).unwrap_or(Tracking::Session),
        );
        member
    }

    /// Notes how the launcher finds the processes of runs, and registers that if it has changed.
    pub(super) fn set_tracking(&mut self, method: Tracking) {
        if self.tracking == Some(method) {
            return;
        }
        let before = self.registration();
        self.tracking = Some(method);
        let member = self.registration();
        if member == before {
            return;
        }
        if self.consensus.election().leads().is_none() {
            self.leader_session.greet_again(self.now.mono);
        } else if self.handover.is_none() {
            self.append(Record::Node(member), BY_NODE);
        }
    }

    /// The leader and its epoch, as far as this node knows; `own` is what it has if it leads
    /// itself. A new leader names itself only after it has applied all committed records.
    pub(super) fn known_leader(&self, own: Option<&Leader>) -> Option<(NodeId, Epoch)> {
        let me = self.identity.node;
        let known = self.consensus.election().leader().filter(|&(node, _)| node != me);
        let others = known.into_iter().chain(self.named_leader());
        own.map(|own| (me, own.epoch)).or_else(|| others.max_by_key(|&(_, epoch)| epoch))
    }

    /// Greets the leader, or sends it a beat, when this is due.
    pub(super) fn keep_session(&mut self) {
        let other = self.known_leader(None);
        if self.leader_session.leader_is(other, self.now.mono) {
            if let Some((leader, epoch)) = other {
                let name = self.state.member(leader).map(|member| member.name.clone());
                let name = name.unwrap_or_else(|| leader.to_string());
                let fields = vec![("leader", name), ("epoch", epoch.to_string())];
                self.log(Level::Info, "following", fields);
                self.worker.leader_began(epoch);
                if !self.is_scheduled {
                    self.read_schedules();
                }
            } else if self.consensus.election().leads().is_none() {
                self.log(Level::Warn, "no message from a leader", Vec::new());
            }
        }
        if self.leader_session.poll_timeout().is_some_and(|at| at <= self.now.mono) {
            let me = self.registration();
            let may_greet = self.may_greet();
            if let Some((to, message)) = self.leader_session.tick(&me, may_greet, self.now.mono) {
                self.send_session(to, message);
            }
        }
    }

    /// Sends a message to another node.
    pub(super) fn send(&mut self, to: NodeId, message: PeerMessage) {
        self.effects.push_back(Effect::Send(to, message));
    }

    /// Sends a message of a session; does nothing with `None`: there is no session.
    pub(super) fn send_session(&mut self, to: NodeId, message: impl Into<Option<SessionMessage>>) {
        if let Some(message) = message.into() {
            self.send(to, PeerMessage::Session(message));
        }
    }

    fn receive_session(&mut self, from: NodeId, message: SessionMessage) {
        // Nodes greet a new leader at once. It may not have applied all committed records yet.
        if self.consensus.election().leads() == Some(message.epoch) {
            if self.early_messages.len() < SESSIONS_MAX {
                self.early_messages.push((from, message));
            }
            return;
        }
        match self.leader_session.receive(from, message, self.now.mono) {
            Some(SessionBody::Over(Some(why))) => {
                const REJECTS: &str = "the leader rejects this node";
                let message = format!("{REJECTS}: {why}");
                // The leader repeats this for each greeting.
                if self.host.rejection() != Some(&message) {
                    self.host.set_problems(ProblemKind::Rejected, vec![message]);
                    self.log(Level::Warn, REJECTS, vec![("why", why)]);
                }
            }
            Some(message) => {
                let is_welcome = matches!(message, SessionBody::Welcome(..));
                self.worker.receive(message, self.now);
                if is_welcome {
                    self.host.set_problems(ProblemKind::Rejected, Vec::new());
                    // The leader has registered this node. A server finds in its own state that it
                    // has left.
                    if !self.settings.server {
                        self.finish_leaving(None);
                    }
                }
            }
            None => {}
        }
    }

    /// Carries out a task of the worker.
    pub(super) fn carry_out(&mut self, task: WorkerTask) {
        self.track_run(&task);
        match task {
            WorkerTask::Append(record) => self.batch.runs.push(record),
            WorkerTask::Launcher(command) => self.effects.push_back(Effect::Launcher(command)),
            WorkerTask::Watch(run, process) => {
                self.effects.push_back(Effect::Watch(run, process));
            }
            WorkerTask::Publish(logged, lines) => {
                self.effects.push_back(Effect::Publish(logged, lines));
            }
            // Without a session, the report is dropped. The leader asks about all runs when the
            // next session begins.
            WorkerTask::Report(run, report) => {
                if let Some((to, message)) = self.leader_session.report(run, report) {
                    self.send_session(to, message);
                }
            }
        }
    }

    /// Whether this node may greet its leader: only when the leader's epoch is on disk, so that it
    /// never obeys a former leader after that.
    pub(super) fn may_greet(&self) -> bool {
        self.worker.is_epoch_durable()
            && match self.leaving {
                Leaving::No | Leaving::Registry { .. } => true,
                // Without a session, it gets no new runs. It greets again to report the ends.
                Leaving::Jobs(_) => !self.worker.has_processes(),
                Leaving::Stopping | Leaving::Gone => false,
            }
    }
}
