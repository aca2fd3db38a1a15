//! The leader's sessions with the nodes that run its jobs, and their registration.
//!
//! The leader's own node needs no session: it may run jobs once its registration is committed.

use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_consensus::journal::CHUNK_MAX_BYTES;
use bellwether_consensus::mesh::ProvenRole;
use bellwether_consensus::mesh::seal::NodeIdentity;
use bellwether_scheduler::run::session::{Briefing, SESSIONS_MAX, SessionBody, SessionMessage};
use bellwether_scheduler::run::wire::MEMBER_MAX_BYTES;
use bellwether_scheduler::store::{Member, MemberState, Reason, Record, SCHEMA_MIN, State};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::Level;
use crate::view::View;

/// Most nodes in the registry, including those that have left.
const MEMBERS_MAX: usize = 1_200;
const _: () = assert!(MEMBERS_MAX > SESSIONS_MAX);
// One chunk of a snapshot must hold all members, the servers and some numbers.
const _: () = assert!((MEMBERS_MAX + 64) * MEMBER_MAX_BYTES < CHUNK_MAX_BYTES);
/// Another data directory may take over the name of a node that was silent for this time.
const TAKE_OVER_AFTER: Duration = Duration::from_mins(1);

impl Leader {
    /// Announces this leader, ends the sessions of silent nodes, and continues with the runs.
    pub(super) fn maintain_sessions(&mut self, cx: &mut LeaderContext<'_>) {
        self.announce(cx);
        if self.sessions.poll_timeout().is_some_and(|at| at <= cx.now.mono) {
            let (beats, silent) = self.sessions.tick(cx.now.mono);
            for (node, beat) in beats {
                cx.effects.send_session(node, beat);
            }
            for node in silent {
                cx.effects.log(
                    Level::Warn,
                    "a node has stopped responding",
                    vec![("node", node.to_string())],
                );
                self.end_session(cx, node, None);
                if let Some(at) = self.sessions.last_received(node) {
                    self.dispatch.fell_silent(node, at);
                }
            }
        }
        self.dispatch.tick(cx.replica.state(), cx.now);
    }

    /// Sends each node its [`Briefing`], if that has changed.
    pub(super) fn brief_nodes(&mut self, cx: &mut LeaderContext<'_>) {
        let state = cx.replica.state();
        let remaining = state.remaining_runs();
        let mut briefing = briefing(state, &remaining, cx.local.me());
        for member in state.members() {
            briefing.remaining_runs = remaining.get(&member.id).copied();
            cx.effects.send_session(member.id, self.sessions.brief(member.id, &briefing));
        }
        self.voter_addresses = Some(briefing.voters);
    }

    pub(crate) fn voter_addresses(&self) -> Option<&[SocketAddr]> {
        self.voter_addresses.as_deref()
    }

    /// Ends the session of a node whose connection has closed. An order that is sent to a dead node
    /// stays open for hours, because the node may have received it.
    pub(crate) fn disconnected(&mut self, cx: &mut LeaderContext<'_>, node: NodeId) {
        self.condition_reported(cx.view(), node, None);
        if self.sessions.is_open(node) {
            self.end_session(cx, node, None);
        }
    }

    /// Acts on a change of the registry: opens the sessions of nodes that are registered now, and
    /// ends those of removed nodes.
    pub(crate) fn members_changed(&mut self, cx: &mut LeaderContext<'_>) {
        self.servers = servers(cx.view());
        self.forget_files_of_former_nodes(cx.view());
        self.dispatch.members_changed(cx.replica.state(), cx.now);
        let is_gone = |node: &NodeId| cx.replica.state().member(*node).is_none();
        let gone: Vec<NodeId> = self.sessions.open().filter(is_gone).collect();
        for node in gone {
            self.end_session(cx, node, None);
        }
        self.sessions.forget_ended(|node| cx.replica.state().member(node).is_none());
        if !cx.view().state().has_current_schema() {
            return;
        }
        let me = cx.local.me();
        if cx.view().is_registered() && !self.dispatch.is_reachable(me) {
            self.sessions.own_node_registered(me);
            self.dispatch.session_began(cx.replica.state(), me, cx.now);
        }
        let is_so = |wants: &&Member| cx.replica.state().member(wants.id) == Some(*wants);
        let waiting = self.sessions.waiting().filter(is_so).map(|wants| wants.id);
        for node in waiting.collect::<Vec<_>>() {
            self.welcome(cx, node);
        }
    }

    /// Handles a message of a session from the node `from`.
    pub(crate) fn receive(
        &mut self,
        cx: &mut LeaderContext<'_>,
        from: NodeId,
        mut message: SessionMessage,
    ) {
        let now = cx.now;
        if let SessionBody::Condition(cause) = message.body {
            return self.condition_reported(cx.view(), from, cause);
        }
        if let SessionBody::Greeting(member) = &mut message.body {
            // Ignore what the node claims about itself here; only peers can report a refused start.
            member.refused = cx.view().refused_start(from);
        }
        if let Some(over) = self.sessions.reject(from, &message) {
            return cx.effects.send_session(from, over);
        }
        let was_responsive = self.sessions.is_responsive(from, now.mono);
        let message = self.sessions.receive(from, message, now.mono);
        if !was_responsive && self.sessions.is_responsive(from, now.mono) {
            self.dispatch.responded(from, now);
            cx.scheduler.node_came(now);
        }
        match message {
            Some(SessionBody::Greeting(member)) => self.receive_greeting(cx, *member),
            Some(SessionBody::Report(run, report)) => {
                self.dispatch.report(cx.replica.state(), run, report, now);
                self.confirm_stops(cx);
            }
            Some(SessionBody::Files(files)) => self.receive_files(cx.view(), from, files),
            Some(SessionBody::Host(report)) => self.receive_host(cx.view(), from, *report),
            Some(SessionBody::Retired) => self.node_retired(cx, from),
            Some(SessionBody::Over(_)) => self.end_session(cx, from, None),
            Some(_) | None => {}
        }
    }

    /// Records the start of `peer` that this node has refused, because a node that restarts has
    /// forgotten it.
    pub(crate) fn record_refused_start(&self, cx: &mut LeaderContext<'_>, peer: &NodeIdentity) {
        if cx.lifecycle.is_handing_over() {
            return;
        }
        let refused = cx.peers.starts_of(peer.node).and_then(|met| met.refused);
        if let Some(member) = cx.replica.registered(peer.node)
            && member.store == peer.store
            && member.refused < refused
        {
            cx.append(Record::Node(Member { refused, ..member.clone() }), BY_NODE);
        }
    }

    /// Handles a start of a node that was refused, because another start is still connected. After
    /// a power failure, that connection is dead. So only a message from there proves a copy.
    pub(crate) fn second_start(&mut self, view: View<'_>, peer: &NodeIdentity, role: &ProvenRole) {
        let Some(member) = view.state().member(peer.node) else { return };
        let has_key = match role {
            ProvenRole::Server => true,
            ProvenRole::Worker(name) => *name == member.name && !member.server,
            ProvenRole::UnknownPeer => false,
        };
        if has_key {
            self.note_copy(view, peer, self.sessions.last_received(peer.node));
        }
    }

    /// Notes the refused start of `peer`, which was certainly a copy until `proved_until`.
    pub(crate) fn note_copy(
        &mut self,
        view: View<'_>,
        peer: &NodeIdentity,
        proved_until: Option<Mono>,
    ) {
        if let Some(member) = view.state().member(peer.node)
            && member.store == peer.store
            && member.boot != peer.boot
        {
            self.problems.note_copy(member, proved_until, view.now.mono);
        }
    }

    fn receive_greeting(&mut self, cx: &mut LeaderContext<'_>, member: Member) {
        let node = member.id;
        // Messages for its last session must not reach it in the next one.
        self.carry_out_tasks(cx);
        self.dispatch.session_ended(node, cx.now);
        if let Some(why) = self.refusal_of_node(cx.view(), &member) {
            return self.end_session(cx, node, Some(why));
        }
        self.dispatch.greeted(node, cx.now);
        // Each start of a node needs a commit, which a leader that has a successor can't get.
        if cx.replica.state().member(node) == Some(&member) {
            if cx.view().state().has_current_schema() {
                self.welcome(cx, node);
            }
        } else if !cx.lifecycle.is_handing_over() {
            self.take_over_name(cx, &member);
            cx.append(Record::Node(member), BY_NODE);
        }
    }

    /// Ends the registration of another node whose name `member` takes over. The data directory of
    /// that node is gone, so the results of its runs are unknown.
    fn take_over_name(&mut self, cx: &mut LeaderContext<'_>, member: &Member) {
        let Some(old) =
            holder_of_name(cx.view(), member).filter(|old| old.id != member.id).cloned()
        else {
            return;
        };
        let node = old.id.to_string();
        cx.effects.log(Level::Warn, "a new data directory takes over a name", vec![("of", node)]);
        self.end_session(cx, old.id, None);
        let why = Reason::StoreReplaced;
        for record in self.dispatch.give_up_node(cx.replica.state(), old.id, why, cx.now.wall) {
            cx.append(record, BY_NODE);
        }
        let store = member.store;
        let state = MemberState::Left;
        cx.append(Record::Node(Member { store, state, ..old }), BY_NODE);
    }

    /// Why a node is not registered; `None` if it may be.
    fn refusal_of_node(&self, view: View<'_>, member: &Member) -> Option<String> {
        let known = view.state().member(member.id);
        if known.is_some_and(|known| known.store == member.store && known.boot > member.boot) {
            let why = "a later start of this node is registered: its data directory was restored \
                from an older copy";
            return Some(why.into());
        }
        let mut schema = SCHEMA_MIN;
        if member.server {
            schema = schema.max(view.state().schema());
        }
        if member.schema < schema {
            let reads = member.schema;
            let version = env!("CARGO_PKG_VERSION");
            return Some(format!(
                "it reads records up to schema {reads}, and those here have {schema}; install \
                 version {version}"
            ));
        }
        if known.is_none() && members_soon(view) >= MEMBERS_MAX {
            return Some(format!("the cluster already has the maximum of {MEMBERS_MAX} nodes"));
        }
        if is_registering(view, member) {
            return Some(format!("another node is registering the name {:?}", member.name));
        }
        let holder = holder_of_name(view, member)?;
        // A session stays open for a while after its node has died.
        let silent = match self.sessions.last_received(holder.id) {
            Some(last) => view.now.mono.since(last),
            None => self.dispatch.silent_for(holder.id, view.now),
        };
        let is_gone = holder.id != view.local.me() && silent >= TAKE_OVER_AFTER;
        if is_gone {
            return None;
        }
        let Member { name, id, address, .. } = holder;
        // Without the exact time: the node logs this text whenever it changes.
        Some(format!(
            "the name {name:?} belongs to node {id} at {address:?}; this node gets it when that \
             one has not responded for {} s",
            TAKE_OVER_AFTER.as_secs(),
        ))
    }

    fn welcome(&mut self, cx: &mut LeaderContext<'_>, node: NodeId) {
        let Some(state) = cx.replica.state().member(node).map(|member| member.state) else {
            return;
        };
        let Some(message) = self.sessions.welcome(node, cx.now.mono) else { return };
        cx.effects.send_session(node, message);
        // At once, because a node that is stopping must know before its runs are settled.
        let remaining = if cx.replica.state().is_drained(node) {
            cx.replica.state().remaining_runs()
        } else {
            BTreeMap::new()
        };
        let briefing = briefing(cx.replica.state(), &remaining, node);
        cx.effects.send_session(node, self.sessions.brief(node, &briefing));
        if state == MemberState::Registered {
            self.dispatch.session_began(cx.replica.state(), node, cx.now);
            cx.scheduler.node_came(cx.now);
        } else if self.dispatch.may_have_process(cx.replica.state(), node) {
            self.dispatch.last_session_began(cx.replica.state(), node, cx.now);
        }
    }

    fn end_session(&mut self, cx: &mut LeaderContext<'_>, node: NodeId, why: Option<String>) {
        cx.effects.send_session(node, self.sessions.end(node, why));
        self.dispatch.session_ended(node, cx.now);
    }
}

fn briefing(state: &State, remaining: &BTreeMap<NodeId, u32>, node: NodeId) -> Briefing {
    let voters = state.servers().voters.iter().filter_map(|voter| state.member(*voter));
    let voters = voters.filter_map(|voter| voter.address.parse().ok()).collect();
    Briefing { remaining_runs: remaining.get(&node).copied(), voters }
}

/// The registered nodes that can store the journal.
pub(super) fn servers(view: View<'_>) -> Vec<NodeId> {
    let schema = view.state().schema();
    // A server that is too old to read the journal can't keep it.
    let is_server = |member: &&Member| {
        member.server && member.state == MemberState::Registered && member.schema >= schema
    };
    view.state().members().filter(is_server).map(|member| member.id).collect()
}

/// The registered node that has the same name or number as `member`, but another data
/// directory.
fn holder_of_name<'a>(view: View<'a>, member: &Member) -> Option<&'a Member> {
    view.state().members().find(|other| {
        if other.id == member.id && other.is_absent_founder() {
            return false;
        }
        let alike = other.name == member.name || other.id == member.id;
        alike && other.store != member.store && other.state == MemberState::Registered
    })
}

/// Whether the journal contains a registration of another node with that name that is not
/// applied yet.
fn is_registering(view: View<'_>, member: &Member) -> bool {
    view.replica.unapplied().members().any(|other| {
        other.name == member.name && other.id != member.id && other.state == MemberState::Registered
    })
}

/// The number of nodes in the registry after all records of the journal are applied.
fn members_soon(view: View<'_>) -> usize {
    let is_new = |member: &&Member| view.state().member(member.id).is_none();
    view.state().members().len() + view.replica.unapplied().members().filter(is_new).count()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bellwether_base::ident::{Boot, ClusterId, JobId, Lineage, StoreId};
    use bellwether_scheduler::store::{Claim, FireTrigger, Inputs, SCHEMA};

    use super::*;
    use crate::testing::{at, every_second, node_after, records_of, sync, sync_one};
    use crate::{Effect, Input, Node, PeerMessage};

    fn member(id: usize) -> Member {
        Member {
            id: NodeId::new(id as u32).expect("not 0"),
            store: StoreId(1),
            boot: Boot(1),
            name: format!("n{id}"),
            address: String::new(),
            server: false,
            work: true,
            tags: Vec::new(),
            version: "1.0".into(),
            schema: SCHEMA,
            refused: None,
            state: MemberState::Left,
        }
    }

    /// The answers of `leader` to a greeting of the node `id`.
    fn greet(leader: &mut Node, id: usize) -> Vec<SessionBody> {
        greet_as(leader, member(id))
    }

    fn greet_as(leader: &mut Node, member: Member) -> Vec<SessionBody> {
        let now = leader.now;
        let epoch = leader.leader.as_ref().expect("it leads").epoch;
        let id = member.id;
        let body = SessionBody::Greeting(Box::new(member));
        let message = SessionMessage { epoch, session: 5, number: 0, body };
        leader.handle(Input::Peer(id, PeerMessage::Session(message)), now);
        let mut answers = Vec::new();
        leader.effects.queue().retain(|effect| match effect {
            Effect::Send(_, PeerMessage::Session(message)) => {
                answers.push(message.body.clone());
                false
            }
            _ => true,
        });
        answers
    }

    /// A node greeted a new leader twice before the leader had applied its journal. In the second
    /// session, it was asked about each run twice.
    #[test]
    fn messages_of_one_session_are_not_sent_in_the_next() {
        let mut records = records_of(&every_second());
        let away = Member { state: MemberState::Registered, ..member(100) };
        records.push(Record::Node(away.clone()));
        let job = JobId(4);
        let version = 4;
        let targets = vec![away.id];
        let due = None;
        let clock_era = 0;
        let trigger = FireTrigger::Manual;
        let parent = None;
        records.push(Record::Claim(Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        }));
        let mut leader = node_after(records, 0);
        while leader.replica.consensus().election().leads().is_none() {
            assert!(sync_one(&mut leader, &mut Vec::new()), "it is elected");
        }
        let epoch = leader.replica.consensus().election().leads().expect("it is elected");
        for session in [5, 6] {
            let body = SessionBody::Greeting(Box::new(away.clone()));
            let message = SessionMessage { epoch, session, number: 0, body };
            leader.handle(Input::Peer(away.id, PeerMessage::Session(message)), at(0));
        }
        while !leader.leads() {
            assert!(sync_one(&mut leader, &mut Vec::new()), "it leads at last");
        }
        leader.handle(Input::Tick, at(0));
        let asked = leader.effects.queue().iter().filter(|effect| is_question(effect)).count();
        assert_eq!(asked, 1);
    }

    fn is_question(effect: &Effect) -> bool {
        matches!(
            effect,
            Effect::Send(
                _,
                PeerMessage::Session(SessionMessage { body: SessionBody::Question(_), .. })
            )
        )
    }

    /// So a former leader can't give orders to a node that has forgotten the next one in a crash.
    #[test]
    fn a_new_start_of_a_node_is_welcomed_only_when_its_registration_is_committed() {
        let known = Member { state: MemberState::Registered, ..member(100) };
        let mut records = records_of(&every_second());
        records.push(Record::Node(known.clone()));
        let mut leader = node_after(records, 0);
        sync(&mut leader);
        let restarted = Member { boot: Boot(2), ..known.clone() };
        assert_matches!(greet_as(&mut leader, known)[..], [SessionBody::Welcome(..), ..]);
        for _ in 0..2 {
            assert_eq!(greet_as(&mut leader, restarted.clone()), []);
        }
        sync(&mut leader);
        assert!(leader.leader.as_ref().expect("it leads").sessions.is_open(restarted.id));
    }

    /// A registration counts as soon as it is in the journal, even if it is not committed.
    #[test]
    fn a_node_that_has_just_started_refuses_an_old_copy_of_a_directory() {
        let mut records = records_of(&every_second());
        records.push(Record::Node(Member { boot: Boot(20), ..member(100) }));
        let mut node = node_after(records, 0);
        for (found, boot, is_let_in) in [(20, 30, true), (10, 40, false), (40, 50, false)] {
            let node_id = member(100).id;
            let store = StoreId(1);
            let cluster = ClusterId(1);
            let found = Lineage::of(Boot(found));
            let boot = Boot(boot);
            let peer = NodeIdentity { node: node_id, store, found, boot, cluster };
            assert_eq!(node.meet(&peer).is_ok(), is_let_in, "{peer:?}");
        }
    }

    /// The next leader must also know the refused start, even if that node has never connected to
    /// it.
    #[test]
    fn a_leader_records_which_start_is_refused_and_no_greeting_changes_that() {
        let mut records = records_of(&every_second());
        records.push(Record::Node(Member { boot: Boot(20), ..member(100) }));
        let mut node = node_after(records, 0);
        sync(&mut node);
        let node_id = member(100).id;
        let store = StoreId(1);
        let cluster = ClusterId(1);
        for (found, boot, refused) in [(10, 30, 30), (10, 30, 30), (30, 40, 40), (10, 15, 40)] {
            let found = Lineage::of(Boot(found));
            let boot = Boot(boot);
            let peer = NodeIdentity { node: node_id, store, found, boot, cluster };
            assert!(node.meet(&peer).is_err());
            let appended = node.replica.unapplied().len();
            assert!(
                node.meet(&peer).is_err() && node.replica.unapplied().len() == appended,
                "it is known"
            );
            let now = node.now;
            node.handle(Input::Tick, now);
            sync(&mut node);
            let known = node.state().member(node_id).expect("it is registered");
            assert_eq!((known.boot, known.refused), (Boot(20), Some(Boot(refused))), "{peer:?}");
        }
        greet_as(&mut node, Member { boot: Boot(21), ..member(100) });
        sync(&mut node);
        let known = node.state().member(node_id).expect("it is registered");
        assert_eq!((known.boot, known.refused), (Boot(21), Some(Boot(40))));
    }

    #[test]
    fn a_node_older_than_0_8_0_is_refused() {
        for (server, schema, is_let_in) in
            [(true, SCHEMA, true), (false, 14, true), (true, 13, false), (false, 13, false)]
        {
            let mut leader = node_after(records_of(&every_second()), 0);
            sync(&mut leader);
            let answers = greet_as(&mut leader, Member { server, schema, ..member(7) });
            let why = "it reads records up to schema 13, and those here have";
            let refused =
                matches!(&answers[..], [SessionBody::Over(Some(text))] if text.starts_with(why));
            assert_eq!(refused, !is_let_in, "{server} {schema}: {answers:?}");
        }
    }

    #[test]
    fn the_number_of_nodes_is_limited() {
        let mut records = records_of(&every_second());
        let own = 1;
        records.extend((100..100 + MEMBERS_MAX - own - 2).map(|id| Record::Node(member(id))));
        let mut leader = node_after(records, 0);
        sync(&mut leader);
        // The last two registrations are not durable yet when the next one arrives.
        for (id, is_accepted) in [(1, true), (2, true), (3, false), (100, true)] {
            let answers = greet(&mut leader, id);
            let refused =
                matches!(&answers[..], [SessionBody::Over(Some(why))] if why.contains("1200"));
            assert_eq!(refused, !is_accepted, "{id}: {answers:?}");
        }
        sync(&mut leader);
        assert_eq!(leader.state().members().len(), MEMBERS_MAX);
        assert_matches!(greet(&mut leader, 4)[..], [SessionBody::Over(Some(_))]);
        let chunks = leader.state().snapshot();
        assert!(chunks.iter().all(|chunk| chunk.len() < CHUNK_MAX_BYTES));
    }
}
