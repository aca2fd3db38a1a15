//! What a notification about a node or a standing problem says.

use std::collections::BTreeSet;

use bellwether_api_types::problem_object;
use bellwether_api_types::types::StandingProblemItem;
use bellwether_base::ident::{ClusterId, NodeId};
use bellwether_base::rng::stable_hash;
use bellwether_base::text::{abridged, escape_control};
use bellwether_job::NotificationKind;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::problems::{describe, title};
use bellwether_scheduler::run::blocked::advice_if_lost;
use bellwether_scheduler::store::{Impairment, MemberState, Notification, ProblemId, State};

use super::context::MessageContext;
use super::readable::{LocalClock, between, spoken};
use crate::decide::outages::{Outage, OutageKind};

/// Most jobs that a notification about a node names.
const NAMED_MAX: usize = 10;

/// What a notification about a node or a standing problem says.
pub(crate) struct ClusterFacts {
    /// The name of the node, or the title of the problem.
    pub(super) name: String,
    /// The name of the event for programs.
    pub(super) event: &'static str,
    /// One word for the subject of a mail.
    pub(super) label: &'static str,
    pub(super) text: String,
    pub(super) subject: ClusterSubject,
}

pub(super) enum ClusterSubject {
    Node {
        is_voter: bool,
    },
    Problem(Box<StandingProblemItem>),
    /// It looks like a standing problem, but its sender has no state.
    Outage(Box<StandingProblemItem>, ClusterId),
}

impl ClusterFacts {
    pub(super) fn is_node(&self) -> bool {
        matches!(self.subject, ClusterSubject::Node { .. })
    }

    pub(super) fn is_voter(&self) -> bool {
        matches!(self.subject, ClusterSubject::Node { is_voter: true })
    }

    pub(super) fn problem(&self) -> Option<&StandingProblemItem> {
        match &self.subject {
            ClusterSubject::Problem(problem) | ClusterSubject::Outage(problem, _) => Some(problem),
            ClusterSubject::Node { .. } => None,
        }
    }

    /// What it is about.
    pub(super) fn noun(&self) -> &'static str {
        if self.is_node() { "node" } else { "standing problem" }
    }
}

/// Whether the cluster counts on `node`. A voter that has left still counts for the majority.
fn is_expected(state: &State, node: NodeId) -> bool {
    state.member(node).is_some_and(|member| {
        member.state == MemberState::Registered || state.servers().voters.contains(&node)
    })
}

/// What `notification` says about `node`.
pub(super) fn node_facts(
    context: &MessageContext<'_>,
    notification: &Notification,
    node: NodeId,
    clock: &LocalClock,
) -> ClusterFacts {
    let state = context.state;
    let name = state.last_name(node).map_or_else(|| node.to_string(), escape_control);
    let is_voter = state.servers().voters.contains(&node);
    let voters = if is_voter { voters_text(context) } else { String::new() };
    let (event, label, text) = if notification.kind != NotificationKind::Recovery {
        let since = clock.show(notification.since);
        let cause = cause_of(notification);
        let advice = cause.remedy(&name).unwrap_or_else(|| advice_if_lost(state, node, None));
        let label = if cause == Impairment::NoResponse { "unreachable" } else { "impaired" };
        let mut what = format!("{} since {since}", cause.lasting());
        if let Some(outlook) = cause.outlook(context.runs_left.get(&node).copied()) {
            what += &format!("; {outlook}");
        }
        let runs = open_runs_text(state, node);
        ("node_failure", label, format!("Node {name} {what}.{voters}{runs} {advice}."))
    } else if is_expected(state, node) {
        let time = spoken(between(notification.since, notification.at));
        // Its session may be back a moment before its vote.
        let voters = if context.failed.contains(&node) { "" } else { &voters };
        let text = format!("Node {name} works again, after {time}.{voters}");
        ("node_recovery", "recovered", text)
    } else if state.successor(node) != node {
        let text = format!("Node {name} was reinstalled, and has joined again.");
        ("node_recovery", "reinstalled", text)
    } else {
        let text = format!("Node {name} has left the cluster, or was removed or replaced.");
        ("node_recovery", "removed", text)
    };
    ClusterFacts { name, event, label, text, subject: ClusterSubject::Node { is_voter } }
}

/// The jobs whose runs may have started on `node`, as a sentence after a blank; empty if there are
/// none. Such a run can stay open for hours, and a manual one raises no alert meanwhile.
fn open_runs_text(state: &State, node: NodeId) -> String {
    let mut names = BTreeSet::new();
    for (run, job) in state.open_runs() {
        if run.node == node
            && !state.is_queued(run)
            && let Some(job) = state.job_or_deleted(job)
        {
            names.insert(job.name.to_string());
        }
    }
    if names.is_empty() {
        return String::new();
    }
    format!(" It has open runs of {}.", abridged(&Vec::from_iter(names), NAMED_MAX))
}

/// The `count` of a notification about a node is the number of its impairment.
fn cause_of(notification: &Notification) -> Impairment {
    let mut causes = Impairment::WORDS.iter().map(|&(cause, _)| cause);
    let cause = causes.find(|cause| u32::from(cause.kind()) == notification.count);
    cause.unwrap_or(Impairment::NoResponse)
}

/// How many voters may fail, as a sentence after a blank; empty if there is only one.
pub(super) fn voters_text(context: &MessageContext<'_>) -> String {
    if !context.quorum.is_worth_naming() {
        return String::new();
    }
    let mut clause = context.quorum.describe();
    if let Some(first) = clause.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    format!(" {clause}.")
}

/// What `notification` says about the problem `id`.
pub(super) fn problem_facts(
    state: &State,
    notification: &Notification,
    id: ProblemId,
    clock: &LocalClock,
) -> ClusterFacts {
    let (name, what, object) = match state.problem(id) {
        Some(problem) => {
            let object = problem_object(state, id, problem, None);
            (title(state, problem), describe(state, problem, None), object)
        }
        None => {
            let since = notification.since;
            let object =
                StandingProblemItem { id: id.to_string().into(), since, ..Default::default() };
            (id.to_string(), "its text is no longer kept".to_owned(), object)
        }
    };
    let since = clock.show(notification.since);
    let (event, label, text) = if notification.kind == NotificationKind::Recovery {
        ("problem_recovery", "solved", format!("No longer a standing problem: {what}."))
    } else {
        ("problem", "problem", format!("Standing problem since {since}: {what}."))
    };
    ClusterFacts { name, event, label, text, subject: ClusterSubject::Problem(Box::new(object)) }
}

/// What a message says about `outage`. It does not quote errors, which may show a password.
pub(super) fn outage_facts(outage: &Outage, clock: &LocalClock) -> ClusterFacts {
    let node = escape_control(&outage.node);
    let since = clock.show(outage.since);
    let time = spoken(between(outage.since, outage.changed));
    let (name, message, end) = match outage.kind {
        OutageKind::NoLeader => (
            format!("{node} has no leader"),
            format!(
                "{node} has reached no leader since {since}, and starts no runs. bellwether status \
                 there shows which servers respond"
            ),
            format!("{node} has a leader again, after {time}."),
        ),
        OutageKind::CannotStart => (
            format!("{node} cannot start"),
            format!(
                "The agent on {node} has failed to start at {since}, and starts no runs. Its log \
                 says why; correct that, and start it again"
            ),
            format!("The agent on {node} has started again, after {time}."),
        ),
    };
    let (event, label, text) = if outage.is_over {
        ("problem_recovery", "solved", end)
    } else {
        ("problem", "problem", format!("{message}."))
    };
    let key = format!("{} {}", outage.kind.name(), outage.node);
    let item = StandingProblemItem {
        alerts_held: false,
        id: format!("{:015x}", stable_hash(key.as_bytes()) >> 4).into(),
        kind: outage.kind.name().into(),
        message: message.into(),
        nodes: vec![outage.node.clone().into()],
        job_name: "".into(),
        since: outage.since,
    };
    let subject = ClusterSubject::Outage(Box::new(item), outage.cluster);
    ClusterFacts { name, event, label, text, subject }
}
