//! Which nodes respond, and how many more voters may fail.
//!
//! The leader knows this from its own connections, and so does a voter without a leader for the
//! other voters. Otherwise a node relies on gossip. The results are shown to users; no decision
//! about a run or a record depends on them.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::text::abridged;
use bellwether_core::store::{Member, MemberState};

use crate::ApiView;

/// The warning in `/ready` while a registered node does not respond.
pub const NODE_FAILED: &str = "node_failed";
/// The warning in `/ready` while a voter does not respond, and no other may fail.
pub const REDUNDANCY_LOST: &str = "redundancy_lost";

/// How long a node or a new leader needs to receive messages from all nodes that are alive.
const HEARD_WITHIN: Duration = Duration::from_secs(10);
/// Most names in a list for people.
const NAMES_MAX: usize = 5;

/// How many voters there are, and how many of them respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quorum {
    /// The number of voters.
    pub voters: usize,
    /// How many of them respond.
    pub responding: usize,
    /// Whether the cluster has a leader.
    pub has_leader: bool,
}

impl Quorum {
    /// How many more voters may fail before the cluster stops.
    pub fn tolerates(self) -> usize {
        if self.has_leader { self.responding.saturating_sub(self.voters / 2 + 1) } else { 0 }
    }

    /// Whether the cluster still works, but failures have used up its redundancy.
    pub fn is_redundancy_lost(self) -> bool {
        self.has_leader && self.responding < self.voters && self.tolerates() == 0
    }

    /// The state as a clause, such as `4 of 5 voters respond; 1 more may fail`.
    pub fn describe(self) -> String {
        let Self { voters, responding, has_leader } = self;
        let verb = if responding == 1 { "responds" } else { "respond" };
        let count = format!("{responding} of {voters} voters {verb}");
        match (self.tolerates(), responding == voters) {
            _ if !has_leader => format!("{count}; there is no leader, so nothing is started"),
            (0, true) => "if one of the voters fails, nothing is started".into(),
            (1, true) => "one of the voters may fail".into(),
            (more, true) => format!("{more} of the voters may fail at the same time"),
            (0, false) => format!("{count}; if another fails, nothing is started"),
            (more, false) => format!("{count}; {more} more may fail"),
        }
    }
}

impl ApiView<'_> {
    /// The voters, and how many of them respond.
    pub fn quorum(&self) -> Quorum {
        let voters = &self.state.servers().voters;
        let responding = voters.iter().filter(|&&node| self.responds(node)).count();
        Quorum { voters: voters.len(), responding, has_leader: self.leader.is_some() }
    }

    /// The registered nodes that do not respond.
    pub fn failed_nodes(&self) -> BTreeSet<NodeId> {
        self.failed_members().map(|member| member.id).collect()
    }

    /// Whether `node` is registered and does not respond.
    pub(crate) fn has_failed(&self, node: NodeId) -> bool {
        self.state.member(node).is_some_and(|member| self.is_failed(member))
    }

    pub(crate) fn failed_members(&self) -> impl Iterator<Item = &Member> {
        self.state.members().filter(|member| self.is_failed(member))
    }

    fn is_failed(&self, member: &Member) -> bool {
        member.state == MemberState::Registered && !self.responds(member.id)
    }

    /// Whether `node` responds, as far as this node knows.
    pub(crate) fn responds(&self, node: NodeId) -> bool {
        let voters = &self.state.servers().voters;
        let now = self.now.mono;
        let polls_voters =
            self.leads.is_some() || self.leader.is_none() && voters.contains(&self.me);
        let is_live = self.live.contains(&node) || self.uptime < HEARD_WITHIN;
        match self.leads {
            _ if self.leader.is_some_and(|(leader, _)| leader == node) || node == self.me => true,
            _ if polls_voters && voters.contains(&node) => {
                self.heard_until.get(&node).is_some_and(|&until| now < until)
            }
            Some(leads) => {
                let is_expected = leads.sessions.last_received(node).is_none()
                    && leads.sessions.age(now) < HEARD_WITHIN;
                leads.contact(node, self.now).0 || is_expected && is_live
            }
            None => is_live,
        }
    }
}

/// The warnings of `/ready` about other nodes, as codes with messages. Only with `has_role` do they
/// have names and numbers.
pub(super) fn warnings(view: &ApiView<'_>, has_role: bool) -> Vec<(&'static str, String)> {
    let mut names: Vec<&str> = view.failed_members().map(|member| &*member.name).collect();
    names.sort_unstable();
    let mut warnings = Vec::new();
    if !names.is_empty() {
        let message = match names.len() {
            _ if !has_role => "a node does not respond".to_owned(),
            1 => format!("{} does not respond", listed(&names)),
            _ => format!("{} do not respond", listed(&names)),
        };
        warnings.push((NODE_FAILED, message));
    }
    let quorum = view.quorum();
    if quorum.is_redundancy_lost() {
        let message =
            if has_role { quorum.describe() } else { "no further voter may fail".to_owned() };
        warnings.push((REDUNDANCY_LOST, message));
    }
    warnings
}

/// The first of `names` for people, such as `a, b, c, d, e and 7 more`.
pub fn listed(names: &[&str]) -> String {
    abridged(names, NAMES_MAX)
}
