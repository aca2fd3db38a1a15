//! Workers that are not expected to return: those with the setting `remove-after`.
//!
//! A worker registers the setting as a tag, which servers of every version store. While such a
//! *transient* worker is away, its runs of jobs with `run_on = all` and of the jobs in its own
//! files are waived: they end as `skipped`, not as `missed`.

use std::time::Duration;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::jobs::Job;
use super::record::condition::Impairment;
use super::record::{Ending, FinalState, Member, Reason};
use super::runs::fires::RunState;
use super::{State, rules};

const TAG: &str = "bellwether.remove-after";
/// The shortest `remove-after`. A healthy node can be silent for a shorter time, as in an election.
pub const REMOVE_AFTER_MIN: Duration = Duration::from_mins(1);

impl Member {
    /// Registers the setting `remove-after`.
    pub fn set_remove_after(&mut self, time: Option<Duration>) {
        self.set_own_tag(TAG, time.map(|time| time.as_secs().to_string()));
    }

    /// After how much silence this worker is removed.
    pub fn remove_after(&self) -> Option<Duration> {
        let (_, seconds) = self.tags.iter().find(|(key, _)| key == TAG)?;
        let time = Duration::from_secs(seconds.parse().ok()?).max(REMOVE_AFTER_MIN);
        if self.server { None } else { Some(time) }
    }
}

impl State {
    /// Whether `node` is a transient worker.
    pub(crate) fn is_transient(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(|member| member.remove_after().is_some())
            && self.supports(Feature::Absences)
    }

    /// The `ending` that the leader has decided for the open `run` of `job`, with `skipped` in
    /// place of `missed` if the run is waived.
    pub(super) fn waive_ending(&self, job: &Job, run: RunId, ending: Ending) -> Ending {
        let is_away = ending.end == FinalState::Missed
            && matches!(
                ending.reason,
                Some(Reason::Unreachable | Reason::NodeRemoved | Reason::StoreReplaced)
            );
        if !is_away || run.attempt > 1 || !self.is_share_of_transient(job, run.node) {
            return ending;
        }
        let Some(fire) = job.fire(run.group) else { return ending };
        let mut others = fire.executions().filter(|it| it.run.node != run.node);
        let is_waived = job.source().is_some() || others.any(|it| may_work(it.run.state));
        if is_waived && fire.per_node { waived(ending.finished) } else { ending }
    }

    /// Waives the new runs on transient workers that do not respond, if these runs could not start
    /// at once. `states` has the state of the new run on each of the `targets`.
    pub(super) fn waive_admissions(
        &self,
        job: &Job,
        targets: &[NodeId],
        states: &mut [RunState],
        wall: Wall,
    ) {
        let mut behind = Vec::new();
        let mut runs_elsewhere = false;
        for (&node, state) in targets.iter().zip(states) {
            let is_away = self.condition(node).is_some_and(|it| it.cause == Impairment::NoResponse);
            if is_away && *state != RunState::Open && self.is_share_of_transient(job, node) {
                behind.push(state);
            } else {
                runs_elsewhere |= may_work(*state);
            }
        }
        if runs_elsewhere || job.source().is_some() {
            for state in behind {
                *state = RunState::Ended(waived(wall));
            }
        }
    }

    fn is_share_of_transient(&self, job: &Job, node: NodeId) -> bool {
        job.facts.per_node && self.is_transient(node) && rules::transient_share_is_waived()
    }
}

/// Whether a run in this `state` has started its work, or still may. Unless a file defines the job,
/// a run is waived only if its fire has such a run elsewhere: work that no node does stays missed.
fn may_work(state: RunState) -> bool {
    match state {
        RunState::Open | RunState::Queued(_) => true,
        RunState::Ended(ending) => ending.was_tried() && ending.reason != Some(Reason::Transient),
    }
}

fn waived(at: Wall) -> Ending {
    Ending::decided(FinalState::Skipped, Reason::Transient, at)
}
