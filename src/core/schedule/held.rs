//! Decides which alerts about a job an announced absence holds back: only the misses and the
//! lateness that it has caused.

use std::ops::Range;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Wall;
use bellwether_job::Spec;

use super::targets::is_selected;
use super::{deadline_source, rules};
use crate::store::{
    ABSENCE_GRACE, FireKind, Hindrance, Impairment, Incident, IncidentKind, Job, Reason,
    SkipReason, State,
};

/// Whose absence can have caused a miss.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absentee {
    /// A node of the job.
    Node,
    /// A voter, without which there was no leader.
    Voter,
    /// Any node, for which a run of the parent has waited beyond the next due time.
    Anyone,
}

/// Whether nobody is told of `incident` at `now`, because its last miss lies in a grace period, and
/// that is not over or its catch-up is running.
pub fn is_miss_held(state: &State, job: &Job, incident: &Incident, now: Wall) -> bool {
    let graces = graces_of(state, job, incident);
    let Some(end) = graces.iter().map(|grace| grace.end).max() else { return false };
    (incident.since..end).contains(&now)
        || is_catching_up(state, job, incident)
        || !rules::grace_ends()
}

/// A node that is back catches up only when the other nodes have ended that due time.
fn is_catching_up(state: &State, job: &Job, incident: &Incident) -> bool {
    let is_back = |node| !state.is_stuck(node) && !state.is_drained(node);
    job.open_fires().any(|fire| {
        matches!(fire.kind, FireKind::CaughtUp | FireKind::NodeCatchup)
            || incident.last.run().is_some_and(|run| run.group == fire.group && is_back(run.node))
    })
}

/// Whether nobody is told at `now` that `job` is late or has misses: all of these are held, or its
/// run is open on a node that has announced a stop.
pub fn is_job_held(state: &State, job: &Job, now: Wall) -> bool {
    let mut misses = job.incidents().open().iter().filter(|it| it.is_unstarted()).peekable();
    if misses.peek().is_some() {
        return misses.all(|incident| is_miss_held(state, job, incident, now));
    }
    if let Some(source) = deadline_source(state, job) {
        return is_job_held(state, source, now);
    }
    job.open_runs().any(|run| state.grace_of_stop(run.node).is_some_and(|it| it.contains(&now)))
}

/// The grace periods around the last miss of `incident`, of the nodes whose absence explains it.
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

/// A run that waits for its node, or catches up, can take the place of a due time.
fn behind(cause: Hindrance) -> Option<Absentee> {
    match cause {
        Hindrance::StuckRun | Hindrance::Rerun => Some(Absentee::Node),
        Hindrance::PartialParent => Some(Absentee::Anyone),
        Hindrance::CaughtUp => Some(Absentee::Voter),
        _ => None,
    }
}

/// The nodes of which any could have done the work of `incident`.
fn nodes_of(state: &State, job: &Job, incident: &Incident) -> Vec<NodeId> {
    if let Some(node) = incident.node {
        return vec![node];
    }
    let Ok(spec) = Spec::from_bytes(&job.spec) else { return Vec::new() };
    state.members().filter(|member| is_selected(state, member, &spec)).map(|it| it.id).collect()
}

/// Whether children of `job` wait for the node of `incident`, although it has other nodes.
fn holds_up_children(state: &State, job: &Job, incident: &Incident) -> bool {
    let Some(run) = incident.last.run() else { return false };
    state.children(&job.name).any(|child| !child.facts.disabled)
        && job.newest_executions().any(|it| it.group == run.group && it.run.node != run.node)
}
