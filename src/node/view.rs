//! Read access to the parts of a node, and the facts that follow from several of them.

use std::time::Duration;

use bellwether_api as api;
use bellwether_api::host::{DEFINITION_UNREADABLE, NOT_REGISTERED, ProblemKind};
use bellwether_base::english::all_of;
use bellwether_base::exec::Tracking;
use bellwether_base::ident::{Boot, Epoch, NodeId};
use bellwether_base::time::{Now, Second};
use bellwether_scheduler::run::{running_max, tracking};
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{Impairment, Member, MemberState, State};

use crate::clock::ClockGuard;
use crate::effect::DiskSpace;
use crate::health::{Contact, NodeHealth, OVERDUE};
use crate::lifecycle::{Lifecycle, Stage};
use crate::local::Local;
use crate::peers::Peers;
use crate::replication::Replica;
use crate::rules;
use crate::runner::Runner;

/// How long a node needs after its start to learn which voters are alive.
const VOTERS_KNOWN_AFTER: Duration = Duration::from_secs(10);

/// The parts of a node that all others may read.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) local: &'a Local,
    pub(crate) now: Now,
    pub(crate) clock: &'a ClockGuard,
    pub(crate) replica: &'a Replica,
    pub(crate) peers: &'a Peers,
    pub(crate) scheduler: &'a Scheduler,
    pub(crate) runner: &'a Runner,
    pub(crate) health: &'a NodeHealth,
    pub(crate) lifecycle: &'a Lifecycle,
    /// The epoch in which this node leads; `None` if it does not.
    pub(crate) own_epoch: Option<Epoch>,
}

/// A reason why a node may not be ready.
pub(crate) struct ReadinessCheck {
    /// The code for `/ready`.
    pub(crate) code: &'static str,
    pub(crate) fails: bool,
}

impl ReadinessCheck {
    fn new(code: &'static str, fails: bool) -> Self {
        Self { code, fails }
    }
}

impl<'a> View<'a> {
    pub(crate) fn state(&self) -> &'a State {
        self.replica.state()
    }

    pub(crate) fn leads(&self) -> bool {
        self.own_epoch.is_some()
    }

    /// The leader and its epoch, as far as this node knows. A new leader names itself only after it
    /// has applied all committed records.
    pub(crate) fn known_leader(&self) -> Option<(NodeId, Epoch)> {
        match self.own_epoch {
            Some(epoch) => Some((self.local.me(), epoch)),
            None => self.other_leader(),
        }
    }

    /// The newest leader that this node knows, apart from itself.
    pub(crate) fn other_leader(&self) -> Option<(NodeId, Epoch)> {
        let is_rejected = self.health.has_problem(ProblemKind::Rejected);
        let named = self.peers.named_leader(is_rejected, self.now.mono);
        if let Some((elected, epoch)) = self.replica.consensus().election().leader()
            && elected != self.local.me()
            && named.is_none_or(|(_, named_epoch)| epoch > named_epoch)
        {
            return Some((elected, epoch));
        }
        named
    }

    /// What this node gets from its cluster at the moment.
    pub(crate) fn contact(&self) -> Contact {
        if self.leads() {
            return Contact::Complete;
        }
        if !self.runner.session().is_open() {
            return match self.missing_majority() {
                Some(voters) => Contact::NoMajority(voters),
                None => Contact::Missing,
            };
        }
        let settings = &self.local.settings;
        // A server that stops or cannot write has its own reasons.
        let wants_journal = settings.server
            && !self.lifecycle.is_leaving()
            && self.health.space() != DiskSpace::Full;
        if wants_journal && self.replica.consensus().election().leader().is_none() {
            return Contact::SessionOnly(settings.name.clone());
        }
        Contact::Complete
    }

    /// The voters that do not respond, as a list for people, if there is no leader because of them.
    fn missing_majority(&self) -> Option<String> {
        if self.known_leader().is_some()
            || self.now.mono.since(self.local.started) < VOTERS_KNOWN_AFTER
            || self.health.has_problem(ProblemKind::Superseded)
        {
            return None;
        }
        let voters = &self.replica.consensus().config()?.voters;
        if voters.carried(|node| self.is_alive(node)) {
            return None;
        }
        let mut names = Vec::new();
        for &node in voters.nodes() {
            if self.is_alive(node) {
                continue;
            }
            match self.replica.registered(node) {
                Some(member) => names.push(member.name.clone()),
                None => names.push(format!("node {node}")),
            }
        }
        names.sort_unstable();
        Some(all_of(names))
    }

    fn is_alive(&self, node: NodeId) -> bool {
        node == self.local.me() || self.peers.live().contains(&node)
    }

    /// When the pause of the cluster ends by itself, if it does.
    pub(crate) fn pause_end(&self) -> Option<Second> {
        self.state().paused()?.until
    }

    /// Whether that time has come, and no record has ended the pause yet.
    pub(crate) fn has_pause_expired(&self) -> bool {
        self.pause_end().is_some_and(|until| until <= self.now.wall.second())
    }

    /// Whether a leader may decide what is due.
    pub(crate) fn may_decide(&self) -> bool {
        self.may_notify() && self.health.space() != DiskSpace::Full
    }

    /// Whether a leader may notify people about nodes, and deliver messages. That runs have stopped
    /// is worth some of the last space.
    pub(crate) fn may_notify(&self) -> bool {
        self.is_registered()
            && self.state().has_current_schema()
            && self.clock.is_trusted()
            && !self.lifecycle.is_leaving()
            && !self.lifecycle.is_handing_over()
            && !self.health.has_problem(ProblemKind::Superseded)
            && !self.replica.unapplied().affects_all_jobs(self.state())
    }

    /// Whether there is no majority without the voters whose disks are full. Their last space is
    /// kept for the commands that stop work.
    pub(crate) fn lacks_writers(&self) -> bool {
        let Some(config) = self.replica.consensus().config() else { return false };
        let is_full = |node| self.is_peer_impaired(node, Impairment::DiskFull);
        let is_silent = |node| self.is_peer_impaired(node, Impairment::NoResponse);
        config.voters.nodes().iter().any(|&node| is_full(node))
            && !config.voters.carried(|node| !is_full(node) && !is_silent(node))
    }

    /// Whether `node` is another node, and the state has this `cause` for it.
    fn is_peer_impaired(&self, node: NodeId, cause: Impairment) -> bool {
        node != self.local.me()
            && self.state().condition(node).is_some_and(|condition| condition.cause == cause)
    }

    /// Whether a leader may claim or skip due times.
    pub(crate) fn may_claim(&self) -> bool {
        self.may_decide() && !self.lacks_writers()
    }

    /// Whether the registry contains the current start of this node. Until then, the registry may
    /// say that the node has left, or contain its old tags. A due time would be skipped because
    /// there is no node for it, or be assigned to the wrong nodes.
    pub(crate) fn is_registered(&self) -> bool {
        self.state().member(self.local.me()).is_some_and(|member| {
            member.boot == self.local.identity.boot && member.state == MemberState::Registered
        })
    }

    /// Whether the registry contains the current data directory of this node. Until then, runs that
    /// were ordered with an earlier data directory seem to be open, and this node would report that
    /// they never started.
    pub(crate) fn is_directory_registered(&self) -> bool {
        let member = self.state().member(self.local.me());
        member.is_some_and(|member| member.store == self.local.identity.store)
    }

    /// The latest start of `node` that is refused, because an older copy of its data directory was
    /// put back.
    pub(crate) fn refused_start(&self, node: NodeId) -> Option<Boot> {
        self.replica.registered(node)?.refused
    }

    /// What the registry should contain about this node.
    pub(crate) fn registration(&self) -> Member {
        let Local { settings, identity, .. } = self.local;
        let has_left = self.lifecycle.leaves_cluster();
        let mut member = Member {
            id: identity.node,
            store: identity.store,
            boot: identity.boot,
            name: settings.name.clone(),
            address: settings.address.clone(),
            server: settings.server,
            work: settings.work,
            tags: settings.tags.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            schema: settings.schema,
            refused: self.refused_start(identity.node),
            state: if has_left { MemberState::Left } else { MemberState::Registered },
        };
        member.set_remove_after(settings.values.remove_after);
        tracking::register(&mut member, self.tracking_method());
        running_max::register(&mut member, settings.values.running_max);
        member
    }

    fn tracking_method(&self) -> Tracking {
        if let Some(method) = self.runner.tracking() {
            return method;
        }
        // Until its launcher is connected, the node keeps the jobs that choose it by its method.
        if let Some(member) = self.replica.registered(self.local.identity.node)
            && let Some(method) = tracking::tagged(member)
        {
            return method;
        }
        Tracking::Session
    }

    /// Whether this node may greet its leader.
    pub(crate) fn may_greet(&self) -> bool {
        match self.lifecycle.stage() {
            Stage::Running | Stage::Registry { .. } | Stage::Records(_) => true,
            Stage::Jobs(_) | Stage::Stopping if self.lifecycle.is_announcing() => true,
            // It keeps a session that it has, but opens a new one only to report the ends.
            Stage::Jobs(_) => self.runner.session().is_open(),
            Stage::Stopping | Stage::Gone => false,
        }
    }

    /// What keeps this node from working, or soon will.
    pub(crate) fn impairment(&self) -> Option<Impairment> {
        if !rules::impairment_is_reported() {
            return None;
        }
        match self.health.space() {
            DiskSpace::Full => Some(Impairment::DiskFull),
            _ if !self.runner.worker().has_launcher() => Some(Impairment::NoLauncher),
            DiskSpace::Low => Some(Impairment::DiskLow),
            DiskSpace::Enough => None,
        }
    }

    /// The reasons why this node runs no jobs, or may soon stop running them, as codes for
    /// `/ready`. Empty if the node is healthy.
    pub(crate) fn not_ready(&self) -> Vec<&'static str> {
        let mut codes = Vec::new();
        for check in self.readiness() {
            if check.fails {
                codes.push(check.code);
            }
        }
        codes
    }

    /// The checks behind [`Self::not_ready`], including those that pass.
    pub(crate) fn readiness(&self) -> [ReadinessCheck; 15] {
        let knows_leader = self.known_leader().is_some() && !self.is_leader_unconfirmed();
        let is_starting = self.local.settings.server && self.replica.is_starting();
        // Such a node cannot know whether there is a leader.
        let is_turned_away = self.health.has_problem(ProblemKind::TurnedAway);
        let has_journal = !self.health.has_problem(ProblemKind::NoJournal);
        let is_unregistered = is_turned_away || (knows_leader && has_journal && !self.is_known());
        [
            ReadinessCheck::new(api::STARTING, !self.leads() && is_starting),
            ReadinessCheck::new("no_leader", !knows_leader && !is_turned_away),
            ReadinessCheck::new(NOT_REGISTERED, is_unregistered),
            self.problem_check(ProblemKind::NoJournal),
            ReadinessCheck::new("no_launcher", !self.runner.worker().has_launcher()),
            self.problem_check(ProblemKind::PolicyInvalid),
            self.problem_check(ProblemKind::DefaultUserUnavailable),
            ReadinessCheck::new("clock", !self.clock.is_trusted()),
            ReadinessCheck::new("zone_missing", self.scheduler.waiting_for_zone() > 0),
            ReadinessCheck::new(
                DEFINITION_UNREADABLE,
                !self.scheduler.unreadable_jobs().is_empty(),
            ),
            ReadinessCheck::new("overdue", self.undecided_for() > OVERDUE),
            ReadinessCheck::new(api::DISK_FULL, self.health.space() != DiskSpace::Enough),
            ReadinessCheck::new(api::NO_COMMIT, self.commits_nothing()),
            ReadinessCheck::new("leaving", self.lifecycle.is_leaving()),
            self.problem_check(ProblemKind::Superseded),
        ]
    }

    fn problem_check(&self, kind: ProblemKind) -> ReadinessCheck {
        ReadinessCheck::new(kind.code(), self.health.has_problem(kind))
    }

    /// Whether this server has only been told of its leader. The others may not have noticed yet
    /// that it is gone.
    fn is_leader_unconfirmed(&self) -> bool {
        self.local.settings.server
            && !self.leads()
            && self.replica.consensus().election().leader().is_none()
            && !self.runner.session().is_answered()
    }

    /// A follower with a full disk soon stores no further records, and then is sent none.
    fn commits_nothing(&self) -> bool {
        let follows = self.local.settings.server && self.other_leader().is_some() && !self.leads();
        self.health.is_stalled(self.now.mono)
            || self.lacks_writers()
            || (follows && self.health.space() == DiskSpace::Full)
    }

    /// How long the oldest of the runs has been waiting that this node is to decide on or to start.
    pub(crate) fn behind(&self) -> Duration {
        self.undecided_for().max(self.runner.worker().longest_wait(self.now))
    }

    /// How long a due time has been waiting for a decision. Only the leader decides, although
    /// followers have alarms, too.
    fn undecided_for(&self) -> Duration {
        if !self.leads() {
            return Duration::ZERO;
        }
        let Some(due) = self.scheduler.first_undecided() else { return Duration::ZERO };
        Duration::from_millis(u64::try_from(self.now.wall.ms_since(due.wall())).unwrap_or(0))
    }

    /// Whether the leader knows this start of the node.
    fn is_known(&self) -> bool {
        if self.local.settings.server {
            self.is_registered()
        } else {
            self.runner.session().is_open()
        }
    }
}
