//! Decides one *fire*: one triggering of a job, by a due time or by an end of its parent job.
//! The scheduler calls [`Scheduler::fire`] for each fire, and gets one of three results:
//!
//! - A [`Claim`] record names the nodes that run the job.
//! - A [`Skip`] record says why nothing runs.
//! - A [`NodeWait`] says how long the fire may wait for nodes to become reachable.
//!
//! Suppose `report` is due at 03:00:00 and may run on web1 and web2. Its `start_deadline` is the
//! default, one minute, and its `run_on` says how many nodes it needs.
//!
//! | `run_on` | reachable nodes | result |
//! |---|---|---|
//! | `all` | both, one or none | `Claim` for both nodes at once |
//! | `any` | both | `Claim` for one of the nodes at once |
//! | `any` | none, then web2 at 03:00:03 | `NodeWait`, then `Claim` for web2 at 03:00:03 |
//! | `any` | none | `NodeWait`, then `Skip` as `Unreachable` at 03:01:00 |
//! | `2` | only web1 | `NodeWait`, then `Claim` for web1 at 03:00:10 |
//!
//! So a fire that has no node waits until its start deadline, and a fire that has too few nodes
//! waits at most [`NODES_WITHIN`] seconds. A wait writes no record: the scheduler tries the fire
//! again when a node connects or the wait ends.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::{Now, Second};
use bellwether_job::{RunOn, Spec};

use super::targets::{NodeReach, TargetChoice, choose, first_nodes, nodes_after_parent};
use super::{Scheduler, rules, whole_seconds};
use crate::store::selection::{has_node, is_node_of};
use crate::store::{
    Claim, DueTime, FireTrigger, Inputs, Job, Origin, Record, Skip, SkipReason, State, TARGETS_MAX,
};

/// How long, in seconds, a fire waits if fewer nodes are reachable than its job requests. After
/// this time it runs on the nodes that are reachable. A fire for all nodes does not wait.
pub const NODES_WITHIN: i64 = 10;

/// The cause of a fire.
#[derive(Clone, Copy, Debug)]
pub(super) enum FireCause {
    /// A due time of the job.
    Due {
        due: Second,
        /// All due times of the job up to this time already have a claim or a skip.
        after: Second,
        /// Whether the due time has passed while this leader was stalled.
        is_overdue: bool,
        /// Whether the due time has waited for a node so long that a newer one runs instead.
        is_superseded: bool,
    },
    /// The pending fire with this journal index, after the parent job.
    End(Index),
}

impl FireCause {
    /// The number by which [`choose`] spreads the fires of a job over the nodes.
    fn salt(self) -> i64 {
        match self {
            Self::Due { due, .. } => due.0,
            Self::End(end) => end.0 as i64,
        }
    }

    /// The due time of the parent job that the fire of `job` follows, if that is known.
    fn origin(self, state: &State, job: JobId) -> Option<&Origin> {
        match self {
            Self::Due { .. } => None,
            Self::End(end) => state.origin(job, end),
        }
    }
}

/// The circumstances in which the scheduler decides a fire.
#[derive(Clone, Copy)]
pub(super) struct Reach<'a> {
    pub(super) is_reachable: NodeReach<'a>,
    /// If this is false, the fire is skipped, because its job is about to be disabled.
    pub(super) may_claim: bool,
    /// Whether the fire may wait for more nodes to become reachable.
    pub(super) may_wait: bool,
    /// How many more runs may be claimed now.
    pub(super) room: usize,
}

/// A fire that waits for nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct NodeWait {
    /// When the wait began.
    pub(super) since: Second,
    /// The latest time at which the fire is tried again.
    pub(super) until: Second,
}

impl Scheduler {
    /// Returns the claim or the skip that decides a fire of `job`.
    ///
    /// # Errors
    /// If the fire must wait for nodes, the error says when the wait began and when it ends.
    pub(super) fn fire(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        cause: FireCause,
        reach: Reach<'_>,
        now: Now,
    ) -> Result<Record, NodeWait> {
        if !reach.may_claim {
            return Ok(skip(state, job, spec, cause, SkipReason::Withdrawn, now));
        }
        let mut choice = choose_for_cause(state, job, spec, cause, reach.is_reachable);
        if choice.missing > 0 {
            if reach.may_wait {
                let wait = self.node_wait(job, spec, cause, &choice, now);
                if now.wall.second() < wait.until {
                    return Err(wait);
                }
            } else if choice.targets.is_empty() {
                // No node is reachable, and the fire may not wait. So it gets unreachable nodes,
                // which can still connect before the start deadline.
                choice = choose(state, spec, job.id, cause.salt(), &|_| true);
            }
        }
        if choice.targets.is_empty() {
            let reason = if choice.missing > 0 {
                SkipReason::Unreachable
            } else {
                why_no_target(state, spec)
            };
            return Ok(skip(state, job, spec, cause, reason, now));
        }
        if choice.missing == 0 && matches!(cause, FireCause::Due { is_superseded: true, .. }) {
            return Ok(skip(state, job, spec, cause, SkipReason::Unreachable, now));
        }
        Ok(Record::Claim(self.claim(state, job, spec, cause, choice.targets)))
    }

    /// How long a fire may wait for the nodes that `choice` lacks.
    fn node_wait(
        &self,
        job: &Job,
        spec: &Spec,
        cause: FireCause,
        choice: &TargetChoice,
        now: Now,
    ) -> NodeWait {
        let since = match cause {
            FireCause::Due { due, .. } => due.max(self.live_since),
            FireCause::End(end) => match self.waits.get(&(job.id, end)) {
                Some(wait) => wait.since,
                None => now.wall.second().plus(1),
            },
        };
        let deadline = whole_seconds(spec.start_deadline);
        let until = if choice.targets.is_empty() {
            // A new leader has no connections to other nodes yet. So the nodes get time to connect,
            // even if the start deadline is shorter.
            since.plus(deadline).max(self.live_since.plus(NODES_WITHIN))
        } else {
            since.plus(deadline.min(NODES_WITHIN))
        };
        NodeWait { since, until }
    }

    fn claim(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        cause: FireCause,
        targets: Vec<NodeId>,
    ) -> Claim {
        let origin = cause.origin(state, job.id);
        let parent_due = origin.map(|origin| origin.due);
        let mut claim = Claim {
            job: job.id,
            version: job.version,
            due: None,
            clock_era: state.clock_era(),
            trigger: FireTrigger::Schedule,
            targets,
            parent: None,
            inputs: Inputs::new(spec.params.defaults(), parent_due),
        };
        match cause {
            FireCause::Due { due, is_overdue, .. } => {
                claim.due = Some(due);
                if is_overdue || due < self.live_since {
                    claim.trigger = FireTrigger::Catchup;
                }
            }
            FireCause::End(end) => {
                claim.parent = Some(end);
                claim.trigger = FireTrigger::Parent;
            }
        }
        if let Some(due) = origin.and_then(|it| repeated_due_time(state, job, it, &claim.targets)) {
            claim.trigger = FireTrigger::Rerun;
            claim.due = Some(due.at);
            claim.inputs = claim.inputs.repeating(state.repeat(job, &due, false));
        }
        claim
    }

    /// The fires of the job that wait for nodes.
    pub(super) fn waits_of(&self, id: JobId) -> impl Iterator<Item = (&(JobId, Index), &NodeWait)> {
        self.waits.range((id, Index(0))..=(id, Index(u64::MAX)))
    }

    pub(super) fn forget_waits(&mut self, id: JobId) {
        let keys: Vec<_> = self.waits_of(id).map(|(&key, _)| key).collect();
        for key in keys {
            self.waits.remove(&key);
        }
    }
}

/// Chooses the nodes that the fire would get if it were claimed now.
fn choose_for_cause(
    state: &State,
    job: &Job,
    spec: &Spec,
    cause: FireCause,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    let origin = cause.origin(state, job.id);
    let starts_nothing = origin.is_some_and(|origin| origin.starts_nothing(job));
    if spec.run_on == RunOn::Parent || starts_nothing {
        let mut targets = match origin {
            // This fire is only recorded, so its nodes need not be reachable.
            _ if spec.run_on != RunOn::Parent => {
                choose(state, spec, job.id, cause.salt(), &|_| true).targets
            }
            Some(origin) => nodes_after_parent(state, spec, &origin.nodes),
            None => Vec::new(),
        };
        // A skip for lack of a node would be missed, and caught up although the parent has failed.
        if targets.is_empty()
            && starts_nothing
            && let Some(step) = origin.and_then(|origin| origin.step.as_ref())
        {
            targets.extend(step.results.first().map(|&(node, _)| node));
        }
        return TargetChoice { targets, missing: 0 };
    }
    if let Some(origin) = origin
        && !job.facts.per_node
    {
        // The files of the parent are on its nodes.
        let is_preferred =
            |node| origin.nodes.contains(&node) && is_reachable(node) && !state.is_unable(node);
        let choice = choose(state, spec, job.id, cause.salt(), &is_preferred);
        if choice.missing == 0 {
            return choice;
        }
    }
    let mut choice = choose(state, spec, job.id, cause.salt(), is_reachable);
    if job.facts.per_node && rules::timed_drain_is_owed() {
        // The job runs on each node, and that includes a node which is drained only until a set
        // time. The run of such a node is missed at once, and is caught up after the drain.
        let owing = state.drained_nodes().filter(|&node| !state.is_left_out(node));
        choice.targets.extend(owing.filter(|&node| has_node(state, spec, node)));
        choice.targets.truncate(TARGETS_MAX);
        choice.targets.sort_unstable();
    }
    choice
}

/// The due time of the child `job` that its fire on `targets` repeats, if `origin` is a rerun of
/// the parent. As a new fire, it would leave the skipped or missed runs in the history, and a rerun
/// of those would do the work a second time.
fn repeated_due_time<'a>(
    state: &State,
    job: &'a Job,
    origin: &Origin,
    targets: &[NodeId],
) -> Option<DueTime<'a>> {
    if !origin.kind.is_serial() {
        return None;
    }
    let Some(step) = &origin.step else {
        let due = state.missed_follow_up(job, origin.due)?;
        return if origin.is_missed || due.is_open() || due.is_done() { None } else { Some(due) };
    };
    let mut due = job.due_time_after(step.original, origin.due);
    if due.is_none() && job.runs_on_parent() {
        due = job.due_time_of_former_parent(state.job_named(&job.timing.parent)?, origin.due);
    }
    let due = due?;
    // A run on a further node would take the place of another node's failure.
    let nodes: BTreeSet<NodeId> = due.executions().map(|execution| execution.run.node).collect();
    let has_fixed_nodes = job.runs_on_parent() && state.job_for_all_nodes_above(job).is_some();
    if has_fixed_nodes && !targets.iter().all(|node| nodes.contains(node)) {
        None
    } else {
        Some(due)
    }
}

fn why_no_target(state: &State, spec: &Spec) -> SkipReason {
    let is_drained = spec.run_on != RunOn::Parent
        && state
            .members()
            .any(|member| is_node_of(state, member, spec) && state.is_drained(member.id));
    if is_drained { SkipReason::Drained } else { SkipReason::NoNode }
}

fn skip(
    state: &State,
    job: &Job,
    spec: &Spec,
    cause: FireCause,
    reason: SkipReason,
    now: Now,
) -> Record {
    let at = now.wall.second();
    let (after, until, parent) = match cause {
        FireCause::Due { due, after, .. } => (after, due, None),
        FireCause::End(end) => (at, at, Some(end)),
    };
    let nodes = match cause.origin(state, job.id) {
        Some(origin) if spec.run_on == RunOn::Parent => origin.nodes.clone(),
        Some(_) | None => first_nodes(state, spec),
    };
    let node = state.missing_node(job, &nodes, reason);
    Record::Skip(Skip { after, parent, node, ..state.single_skip(job.id, until, reason) })
}
