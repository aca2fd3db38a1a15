//! Which nodes respond, what else is wrong with them, and how many more voters may fail.
//!
//! The leader knows this from its own connections, and so does a voter without a leader for the
//! other voters. Otherwise a node relies on gossip. The results are shown to users; no decision
//! about a run or a record depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api_types::{Quorum, listed};
use bellwether_base::ident::NodeId;
use bellwether_base::time::{Mono, Wall};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::blocked::replace_command;
use bellwether_scheduler::run::dispatch::SESSIONS_WITHIN;
use bellwether_scheduler::store::{Condition, Impairment, Member, MemberState};

use crate::host::NOT_REGISTERED;
use crate::{ApiView, LeaderView};

/// The warning in `/ready` while a registered node does not respond.
pub const NODE_FAILED: &str = "node_failed";
/// The warning in `/ready` while a node that responds is unable to work, or soon will be.
pub const NODE_IMPAIRED: &str = "node_impaired";
/// The reason in `/ready` while records wait in vain for their commit.
pub const NO_COMMIT: &str = "no_commit";
/// The warning in `/ready` while a voter does not count, and no other may fail.
pub const REDUNDANCY_LOST: &str = "redundancy_lost";
/// The warning in `/ready` of a worker that has a session, but gets no gossip from any server.
const NO_GOSSIP: &str = "no_gossip";

/// How long a node needs after its start to receive messages from all nodes that are alive.
const HEARD_WITHIN: Duration = Duration::from_secs(10);

/// When a server has last received messages of the consensus.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LastHeard {
    /// From each of the other servers.
    pub servers: BTreeMap<NodeId, Mono>,
    /// From any of them while there was a leader.
    pub with_leader: Option<Mono>,
}

impl LeaderView<'_> {
    /// Whether this leader is too new to conclude anything from the silence of `node`.
    pub fn awaits(&self, node: NodeId, now: Mono) -> bool {
        self.sessions.last_received(node).is_none() && self.sessions.age(now) < SESSIONS_WITHIN
    }
}

impl ApiView<'_> {
    /// The voters, and how many of them respond.
    pub fn quorum(&self) -> Quorum {
        self.quorum_of(&self.state.servers().voters)
    }

    /// The same if these were the voters.
    pub(crate) fn quorum_of(&self, voters: &[NodeId]) -> Quorum {
        let responding = voters.iter().filter(|&&node| self.responds(node)).count();
        let is_full = |node: &&NodeId| self.impairment(**node) == Some(Impairment::DiskFull);
        let full = voters.iter().filter(is_full).count();
        Quorum { voters: voters.len(), responding, full, has_leader: self.leader.is_some() }
    }

    /// Whether this node may advise to give up on another one. If it is cut off itself, the others
    /// only seem to have failed.
    pub(crate) fn can_judge_nodes(&self) -> bool {
        let quorum = self.quorum();
        self.leads.is_some() && quorum.responding > quorum.voters / 2
    }

    /// What the leader knows to be wrong with `node`. Other nodes read it from the journal.
    fn known_condition(&self, node: NodeId) -> Option<Condition> {
        match self.leads {
            Some(leads) => leads.dispatch.condition(node),
            None => self.state.condition(node),
        }
    }

    /// The same, unless it is outdated, because the node has just stopped or begun to respond.
    pub(crate) fn condition(&self, node: NodeId) -> Option<Condition> {
        let is_current =
            |it: &Condition| (it.cause != Impairment::NoResponse) == self.responds(node);
        self.known_condition(node).filter(is_current)
    }

    /// What is wrong with `node`.
    pub(crate) fn impairment(&self, node: NodeId) -> Option<Impairment> {
        if self.has_failed(node) {
            return Some(Impairment::NoResponse);
        }
        self.condition(node).map(|condition| condition.cause)
    }

    /// For about how many runs the reserve of `node` lasts, if its disk is nearly full. Only the
    /// node and the leader know that.
    pub fn runs_left(&self, node: NodeId) -> Option<u32> {
        if self.impairment(node) != Some(Impairment::DiskLow) {
            return None;
        }
        if node == self.me {
            return Some(self.host.runs_left);
        }
        self.leads?.problems.runs_left(node)
    }

    /// The names of the nodes with this impairment, as a clause; `None` if there are none.
    fn name_impaired(&self, cause: Impairment, among: &dyn Fn(NodeId) -> bool) -> Option<String> {
        let has_it =
            |member: &&Member| among(member.id) && self.impairment(member.id) == Some(cause);
        let mut names: Vec<&str> =
            self.state.members().filter(has_it).map(|it| &*it.name).collect();
        names.sort_unstable();
        (!names.is_empty()).then(|| format!("{} {}", listed(&names), cause.said_of(names.len())))
    }

    /// The registered nodes that do not respond.
    pub fn failed_nodes(&self) -> BTreeSet<NodeId> {
        self.failed_members().map(|member| member.id).collect()
    }

    /// Whether `node` is registered and does not respond.
    pub(crate) fn has_failed(&self, node: NodeId) -> bool {
        self.state.member(node).is_some_and(|member| self.is_failed(member))
    }

    fn failed_members(&self) -> impl Iterator<Item = &Member> {
        self.state.members().filter(|member| self.is_failed(member))
    }

    fn is_failed(&self, member: &Member) -> bool {
        member.state == MemberState::Registered && !self.responds(member.id)
    }

    /// When `node` last responded, as far as a server without a leader knows.
    pub(super) fn last_seen_without_leader(&self, node: NodeId) -> Option<Wall> {
        if self.responds(node) {
            return Some(self.now.wall);
        }
        let wall = |at: Mono| {
            let ago_ms = i64::try_from(self.now.mono.since(at).as_millis()).unwrap_or(i64::MAX);
            Wall(self.now.wall.0.saturating_sub(ago_ms))
        };
        let by_leader = match self.condition(node) {
            Some(condition) => Some(condition.since),
            // The last leader would have recorded a silence of more than a few seconds.
            None => self.last_heard.with_leader.map(wall),
        };
        by_leader.max(self.last_heard.servers.get(&node).copied().map(wall))
    }

    /// Whether this node is a worker that the leader has accepted.
    pub(super) fn is_worker_in_session(&self) -> bool {
        !self.is_server && self.leader.is_some() && !self.not_ready.contains(&NOT_REGISTERED)
    }

    /// Whether `node` responds, as far as this node knows.
    pub(crate) fn responds(&self, node: NodeId) -> bool {
        let voters = &self.state.servers().voters;
        let now = self.now.mono;
        let polls_voters =
            self.leads.is_some() || self.leader.is_none() && voters.contains(&self.me);
        let is_live = self.live.contains(&node) || self.uptime < HEARD_WITHIN;
        let is_reported = |condition: Condition| condition.cause == Impairment::DiskFull;
        match self.leads {
            _ if self.leader.is_some_and(|(leader, _)| leader == node) || node == self.me => true,
            // A voter that cannot write does not respond in the consensus.
            Some(leads) if leads.dispatch.condition(node).is_some_and(is_reported) => true,
            _ if polls_voters && voters.contains(&node) => {
                self.heard_until.get(&node).is_some_and(|&until| now < until)
            }
            Some(leads) => leads.contact(node, self.now).0 || leads.awaits(node, now) && is_live,
            None => is_live,
        }
    }
}

/// The warnings of `/ready` about other nodes, as codes with messages. Only with `has_role` do they
/// have names and numbers.
pub(super) fn warnings(view: &ApiView<'_>, has_role: bool) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::new();
    for &(cause, _) in Impairment::WORDS {
        // The reasons of this node have its own impairment.
        let Some(mut named) = view.name_impaired(cause, &|node| node != view.me) else { continue };
        if cause == Impairment::NoResponse {
            let voters = view.state.servers().wanted.iter();
            for command in voters.filter_map(|voter| replace_command(view.state, *voter)) {
                named += &format!("; a replaced server still has its vote: {command}");
            }
        }
        let code = if cause == Impairment::NoResponse { NODE_FAILED } else { NODE_IMPAIRED };
        warnings
            .push((code, if has_role { named } else { format!("a node {}", cause.said_of(1)) }));
    }
    let quorum = view.quorum();
    if quorum.is_redundancy_lost() {
        let message = if has_role {
            quorum.describe()
        } else {
            "if another voter fails, nothing is started".to_owned()
        };
        warnings.push((REDUNDANCY_LOST, message));
    }
    if view.is_worker_in_session() && view.live_servers.is_empty() && view.uptime >= HEARD_WITHIN {
        let message = "this worker still gets runs, but no server responds to its gossip, so it \
                       may not find the cluster again; check that encrypt-file has the key of the \
                       servers, and that UDP is not blocked";
        warnings.push((NO_GOSSIP, message.into()));
    }
    warnings
}

/// Why no record is committed. Only with `has_role` does it name the voters.
pub(crate) fn why_no_commit(view: &ApiView<'_>, has_role: bool) -> String {
    let voters = &view.state.servers().voters;
    let mut causes = Vec::new();
    for cause in [Impairment::DiskFull, Impairment::NoResponse] {
        causes.extend(view.name_impaired(cause, &|node| has_role && voters.contains(&node)));
    }
    if view.leads.is_none() {
        return "the journal of this server does not advance, so its data may be stale".into();
    }
    if causes.is_empty() && !view.quorum().is_worth_naming() {
        causes.push("the journal is not being written".into());
    } else if causes.is_empty() {
        causes.push("no majority of the voters writes the journal".into());
    }
    format!("no due time can be recorded, so no run starts: {}", causes.join(", and "))
}

/// How many members have each impairment.
pub fn members_by_impairment(view: &ApiView<'_>) -> Vec<(&'static str, f64)> {
    let found: Vec<_> = view.state.members().filter_map(|it| view.impairment(it.id)).collect();
    let count = |cause| found.iter().filter(|it| **it == cause).count() as f64;
    Impairment::WORDS.iter().map(|&(cause, name)| (name, count(cause))).collect()
}
