//! Claims or skips the undecided due times of a job.

use bellwether_base::ident::{Index, NodeId};
use bellwether_base::time::{Now, Second};
use bellwether_job::{Catchup, Spec, Spread};

use super::fire::{FireCause, NodeWait, Reach};
use super::rules::CatchupLimits;
use super::targets::{first_nodes, without_node_since};
use super::{Decision, JobTimeline, Scheduler, rules, undecided, whole_seconds};
use crate::store::selection::is_node_of;
use crate::store::{DueRange, Job, Record, Skip, SkipReason, State};

/// How soon after a pause, in seconds, a due time must come to make up for those in the pause.
const SOON: i64 = 3_600;

impl Scheduler {
    /// Decides the due times of `job` up to now, except those that may wait for nodes.
    pub(super) fn decide(
        &mut self,
        state: &State,
        job: &Job,
        timeline: &JobTimeline<'_>,
        reach: Reach<'_>,
        now: Now,
    ) -> Decision {
        let has_waited = self.waits.remove(&(job.id, Index(0))).is_some();
        let second = now.wall.second();
        let undecided = undecided::of(timeline, job, state.owed_until(second));
        let Some(newest) = undecided.newest() else { return Decision::default() };
        if let Some(record) = self.clock_return(state, job, timeline, second) {
            return Decision { records: vec![record], more: true };
        }
        // The definition is parsed only if there is a due time. For a job that is about to be
        // changed, there is usually none.
        let Some(spec) = self.read_spec(job) else { return Decision::default() };
        let count = self.claims_in_turn(second).min(reach.room);
        let mut claimed = if !reach.may_claim {
            Vec::new()
        } else if has_waited {
            // These due times were not missed in an outage: they are late because no node was
            // reachable.
            undecided.first(count + 1, timeline)
        } else {
            let limits = self.limits(state, job, &spec, newest, second);
            undecided.wanted(limits, count + 1, timeline)
        };
        let more = claimed.len() > count;
        // The remaining due times are decided after these records are applied.
        claimed.truncate(count);
        let mut records = Vec::with_capacity(claimed.len() + 1);
        let mut after = job.decided_until;
        let skipped = undecided.before(claimed.first().copied(), timeline);
        if let Some(skipped) = skipped
            && rules::skip_needs_record(&claimed)
        {
            let next = claimed.first().copied().or_else(|| timeline.next_after(skipped.last));
            let reason = if !reach.may_claim {
                SkipReason::Withdrawn
            } else if is_waived_by_pause(state, spec.catchup, skipped, next, second) {
                SkipReason::Paused
            } else {
                self.why_too_old(skipped.last)
            };
            let node = state.missing_node(job, &first_nodes(state, &spec), reason);
            records.push(skip_of(state, job, skipped, reason, node));
            after = skipped.last;
        }
        let mut wait = None;
        if has_waited && more {
            wait = Some(NodeWait { since: second, until: second });
        }
        let oldest = skipped.map(|skipped| skipped.first).or(claimed.first().copied());
        let has_stalled =
            !has_waited && oldest.is_some_and(|oldest| self.has_stalled(oldest, second));
        for due in claimed {
            let is_overdue = has_stalled && due < second;
            let is_superseded = has_waited
                && due < newest
                && rules::gives_way(spec.catchup, due.max(self.live_since), second);
            let cause = FireCause::Due { due, after, is_overdue, is_superseded };
            match self.fire(state, job, &spec, cause, reach, now) {
                Ok(record) => records.push(record),
                Err(for_nodes) => {
                    wait = Some(for_nodes);
                    break;
                }
            }
            after = due;
        }
        if let Some(wait) = wait {
            self.waits.insert((job.id, Index(0)), wait);
        }
        Decision { records, more }
    }

    /// Which of the undecided due times up to `newest` are to run.
    pub(super) fn limits<'a>(
        &'a self,
        state: &State,
        job: &'a Job,
        spec: &'a Spec,
        newest: Second,
        now: Second,
    ) -> CatchupLimits<'a> {
        let mut limits = self.wanted(job, spec, newest, now);
        if limits.at_least == 0 && is_in_time_for_offset(state, job, spec, newest, now) {
            limits.at_least = 1;
        }
        // Due times that have waited for a node under the former leader were not missed in an
        // outage. All of them are claimed, as far as their start deadline allows.
        if let Some(since) = without_node_since(state, spec) {
            let oldest = now.plus(-whole_seconds(spec.start_deadline));
            limits.all_from = limits.all_from.min(since.max(oldest));
        }
        limits
    }
}

/// Whether a pause has deferred the due times of `range`, and nobody needs to hear that they do not
/// run: `catchup` wants none of them, or only the latest, and the `next` one runs now or soon.
fn is_waived_by_pause(
    state: &State,
    catchup: Catchup,
    range: DueRange,
    next: Option<Second>,
    now: Second,
) -> bool {
    let Some((pause, _)) = state.former_deferral(range.first) else { return false };
    let Some(next) = next else { return false };
    range.last <= pause.until.second()
        && match catchup {
            Catchup::Skip => true,
            Catchup::Latest => next - now <= SOON,
            Catchup::All => false,
        }
}

/// The record that skips `range`, the first undecided due times of `job`.
pub(super) fn skip_of(
    state: &State,
    job: &Job,
    range: DueRange,
    reason: SkipReason,
    node: Option<NodeId>,
) -> Record {
    Record::Skip(Skip {
        job: job.id,
        clock_era: state.clock_era(),
        after: job.decided_until,
        until: range.last,
        first: range.first,
        count: range.count,
        more: range.more,
        reason,
        parent: None,
        node,
    })
}

/// Whether the job has a `spread`, and one of its nodes can still start `due` in time. The start
/// deadline of each node counts from the end of that node's offset.
fn is_in_time_for_offset(state: &State, job: &Job, spec: &Spec, due: Second, now: Second) -> bool {
    let Some(spread) = Spread::of(&job.spec) else { return false };
    let mut nodes = state.members().filter(|member| is_node_of(state, member, spec));
    nodes.any(|it| state.offset_start(job, spread, it.id, due) + spec.start_deadline >= now.wall())
}
