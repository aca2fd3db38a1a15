//! Decides one fire: the scheduler claims it, skips it, or waits for reachable nodes.

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::{Now, Second};
use bellwether_job::{Feature, RunOn, Spec};

use super::targets::{NodeReach, TargetChoice, choose, first_nodes, nodes_after_parent};
use super::{Scheduler, rules, whole_seconds};
use crate::store::selection::{has_node, is_node_of};
use crate::store::{
    Claim, FireKind, FireTrigger, Inputs, Job, Origin, Record, Repeat, Skip, SkipReason, State,
    TARGETS_MAX,
};

/// How long, in seconds, a fire waits until the requested number of nodes is reachable. After this
/// time it runs on fewer nodes. A fire for all nodes does not wait.
pub const NODES_WITHIN: i64 = 10;

/// The cause of a fire.
#[derive(Clone, Copy, Debug)]
pub(super) enum FireCause {
    /// A due time of the job.
    Due {
        due: Second,
        /// The time up to which earlier due times are decided.
        after: Second,
        /// Whether the due time has passed while this leader was stalled.
        is_overdue: bool,
        /// Whether the due time has waited for a node so long that a newer one runs instead.
        is_superseded: bool,
    },
    /// The successful end of the parent job, which is recorded at this journal index.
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

    /// The success of the parent job that the fire of `job` follows, if that is known.
    fn origin(self, state: &State, job: JobId) -> Option<&Origin> {
        match self {
            Self::Due { .. } => None,
            Self::End(end) => state.origin(job, end),
        }
    }
}

/// Which nodes are reachable, whether a fire may be claimed or wait for other nodes, and for how
/// many runs there is room.
#[derive(Clone, Copy)]
pub(super) struct Reach<'a> {
    pub(super) is_reachable: NodeReach<'a>,
    pub(super) may_claim: bool,
    pub(super) may_wait: bool,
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
    /// Returns the record that decides a fire of `job`.
    ///
    /// # Errors
    /// If the fire must wait for nodes: when the wait began and when it ends.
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
                // Unreachable nodes may be chosen, because they can still connect before the start
                // deadline.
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
            // A new leader has no connections to other nodes yet.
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
        // A server that can't read inputs may have joined since the parent has ended.
        let parent_due = match origin {
            Some(origin) if state.supports(Feature::Inputs) => Some(origin.due),
            Some(_) | None => None,
        };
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
        if let Some(origin) = origin {
            repeat_missed_follow_up(state, job, origin, &mut claim);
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

/// The nodes that a fire gets now.
fn choose_for_cause(
    state: &State,
    job: &Job,
    spec: &Spec,
    cause: FireCause,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    let origin = cause.origin(state, job.id);
    if spec.run_on == RunOn::Parent {
        let mut targets = match origin {
            Some(origin) => nodes_after_parent(state, spec, &origin.nodes),
            None => Vec::new(),
        };
        let are_drained = targets.iter().all(|&node| state.is_drained(node));
        if are_drained && !state.supports(Feature::OwedWork) {
            targets.clear();
        }
        return TargetChoice { targets, missing: 0 };
    }
    // A fire that is only recorded as missed needs no node that responds.
    if origin.is_some_and(|origin| origin.is_missed) {
        return choose(state, spec, job.id, cause.salt(), &|_| true);
    }
    let mut choice = choose(state, spec, job.id, cause.salt(), is_reachable);
    if job.facts.per_node && rules::timed_drain_is_owed() {
        // A node whose drain has an end stays a target. Its run is missed at once, and is caught up
        // after the drain.
        let owing = state.drained_nodes().filter(|&node| !state.is_left_out(node));
        choice.targets.extend(owing.filter(|&node| has_node(state, spec, node)));
        choice.targets.truncate(TARGETS_MAX);
        choice.targets.sort_unstable();
    }
    choice
}

/// If `origin` is a rerun of the parent, and `job` has missed its fire after the original, turns
/// `claim` into the rerun of that missed fire.
///
/// For example, the parent succeeds during a pause, so the fire of its child is missed. A rerun of
/// the parent starts the child. If the child's run were a new fire, the miss would remain, and its
/// work would later be done a second time.
fn repeat_missed_follow_up(state: &State, job: &Job, origin: &Origin, claim: &mut Claim) {
    if origin.kind == FireKind::Rerun
        && !origin.is_missed
        && state.supports(Feature::OwedWork)
        && let Some(due) = state.missed_follow_up(job, origin.due)
        && !due.is_open()
        && !due.is_done()
    {
        let repeat = Repeat { original: job.original_of(&due), is_node_catchup: false };
        claim.trigger = FireTrigger::Rerun;
        claim.due = Some(due.at);
        claim.inputs = claim.inputs.clone().repeating(repeat);
    }
}

fn why_no_target(state: &State, spec: &Spec) -> SkipReason {
    let is_drained = spec.run_on != RunOn::Parent
        && state
            .members()
            .any(|member| is_node_of(state, member, spec) && state.is_drained(member.id));
    if is_drained && state.supports(Feature::OwedWork) {
        SkipReason::Drained
    } else {
        SkipReason::NoNode
    }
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
