//! Decides which alerts about a job are held back because a node has announced a stop or a drain
//! with an end. Only the misses and the lateness that this absence has caused are held back.

use std::ops::Range;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Wall;
use bellwether_job::Spec;

use super::{deadline_source, rules};
use crate::store::selection::is_selected;
use crate::store::{
    ABSENCE_GRACE, Execution, FinalState, FireKind, Hindrance, Impairment, Incident, IncidentKind,
    Job, Queue, Reason, SkipReason, State,
};

/// Whose absence can have caused a miss.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absentee {
    /// A node of the job.
    Node,
    /// A voter, without which there was no leader.
    Voter,
    /// Any node: a run of the parent has waited for it until after the next due time.
    Anyone,
}

/// Whether the alert about `incident` is held back at `now`. Its last miss must lie in the grace
/// period of an absence that explains it. The alert then waits until that period is over and no
/// catch-up is running.
pub fn is_miss_held(state: &State, job: &Job, incident: &Incident, now: Wall) -> bool {
    let graces = graces_of(state, job, incident);
    let Some(end) = graces.iter().map(|grace| grace.end).max() else { return false };
    // A silence has hidden a miss that no absence explains. It is sent when the silence ends.
    let is_older = graces.iter().all(|grace| incident.since < grace.start);
    if is_older && job.silence_at(incident.since).is_some() {
        return false;
    }
    (incident.since..end).contains(&now)
        || is_catching_up(state, job, incident)
        || !rules::grace_ends()
}

/// Whether `incident` has an open catch-up.
fn is_catching_up(state: &State, job: &Job, incident: &Incident) -> bool {
    let node = if rules::catchup_holds_own_miss() { incident.node } else { None };
    let is_own = |it: Execution| {
        node.is_none_or(|node| state.is_same_node(it.run.node, node))
            && it.run.outcome().is_none_or(|ending| ending.end != FinalState::Missed)
    };
    job.open_fires().any(|fire| {
        let is_catchup = matches!(fire.kind, FireKind::CaughtUp | FireKind::NodeCatchup);
        is_catchup && fire.executions().any(is_own)
    })
}

/// Whether the alerts that `job` is late or has misses are held back at `now`. The first case that
/// applies decides:
///
/// 1. The job has open misses: whether all of them are held back.
/// 2. It has a [`deadline_source`]: whether that job is held.
/// 3. Whether it has an open run on a node that is within the grace period of its stop. A run that
///    waits for its turn in a roll does not wait for its own node.
pub fn is_job_held(state: &State, job: &Job, now: Wall) -> bool {
    let mut misses = job.incidents().open().iter().filter(|it| it.is_unstarted()).peekable();
    if misses.peek().is_some() {
        return misses.all(|incident| is_miss_held(state, job, incident, now));
    }
    if let Some(source) = deadline_source(state, job) {
        return is_job_held(state, source, now);
    }
    let mut runs = job.open_runs().filter(|run| state.queue_of(*run) != Some(Queue::Turn));
    runs.any(|run| state.grace_of_stop(run.node).is_some_and(|it| it.contains(&now)))
}

/// The grace periods that contain the last miss of `incident`. Only nodes whose absence explains
/// that miss count.
fn graces_of(state: &State, job: &Job, incident: &Incident) -> Vec<Range<Wall>> {
    let mut graces = Vec::new();
    match absentee(incident) {
        None => {}
        Some(Absentee::Voter) => {
            let voters = state.servers().voters.iter();
            graces.extend(voters.filter_map(|voter| state.grace_of_stop(*voter)));
        }
        Some(Absentee::Anyone) => {
            graces.extend(state.members().filter_map(|member| state.grace_of_stop(member.id)));
        }
        Some(Absentee::Node) => {
            for node in nodes_of(state, job, incident) {
                graces.extend(state.grace_of_stop(node));
                let Some(mut grace) = state.grace_of_drain(node) else { continue };
                if holds_up_children(state, job, incident) {
                    grace.end = grace.end.min(incident.since + ABSENCE_GRACE);
                }
                graces.push(grace);
            }
        }
    }
    graces.retain(|grace| grace.contains(&incident.last.at));
    graces
}

fn absentee(incident: &Incident) -> Option<Absentee> {
    if incident.kind != IncidentKind::Missed {
        return None;
    }
    if let Some(reason) = incident.last.skip_reason() {
        return match reason {
            SkipReason::WindowPassed => Some(Absentee::Voter),
            SkipReason::Unreachable
            | SkipReason::Drained
            | SkipReason::NoNode
            | SkipReason::Unable(Impairment::NoLauncher) => Some(Absentee::Node),
            SkipReason::Hindered(cause) => behind(cause),
            _ => None,
        };
    }
    match incident.last.execution()?.run.outcome()?.reason? {
        Reason::Unreachable | Reason::Drained | Reason::Unable(Impairment::NoLauncher) => {
            Some(Absentee::Node)
        }
        Reason::Hindered(cause) => behind(cause),
        _ => None,
    }
}

/// Whose absence explains a miss with this `cause`. An absence can cause a miss indirectly: a run
/// that waits for its node, or a catch-up, can hold the place that a later due time needs.
fn behind(cause: Hindrance) -> Option<Absentee> {
    match cause {
        Hindrance::StuckRun | Hindrance::Rerun => Some(Absentee::Node),
        Hindrance::PartialParent => Some(Absentee::Anyone),
        Hindrance::CaughtUp => Some(Absentee::Voter),
        _ => None,
    }
}

/// The nodes that could have done the work of `incident`.
fn nodes_of(state: &State, job: &Job, incident: &Incident) -> Vec<NodeId> {
    if let Some(node) = incident.node {
        return vec![node];
    }
    let Ok(spec) = Spec::from_bytes(&job.spec) else { return Vec::new() };
    state.members().filter(|member| is_selected(state, member, &spec)).map(|it| it.id).collect()
}

/// Whether the missed fire of `incident` has runs on other nodes, and a child of `job` needs a
/// success on all. That child stands still while the node is absent.
fn holds_up_children(state: &State, job: &Job, incident: &Incident) -> bool {
    let Some(run) = incident.last.run() else { return false };
    state.children(&job.name).any(|child| !child.facts.disabled && child.needs_all_nodes())
        && job.newest_executions().any(|it| it.group == run.group && it.run.node != run.node)
}
