//! Ends the runs that a user has killed or withdrawn, or whose job was deleted. Also asks about
//! lost runs, whose node was unreachable for too long.

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_job::Spec;

use super::{Dispatch, Phase, Progress, find};
use crate::run::session::SessionBody;
use crate::run::{launch, rules};
use crate::store::{Ending, FinalState, Finished, Job, Reason, Record, State};

impl Dispatch {
    /// Ends the runs of `job` that are no longer wanted. A run without an order is skipped. An
    /// order is taken back, and a process is killed if the state says so. A released run that has
    /// missed an edit waits again.
    pub(super) fn end_unwanted(&mut self, state: &State, job: JobId, now: Now) {
        self.retries.forget_cancelled(state, job);
        let is_deleted = state.job(job).is_none();
        for run in state.job_or_deleted(job).into_iter().flat_map(Job::open_runs) {
            let Some(why) = state.why_unwanted(run) else {
                if self.must_wait_again(state, run) {
                    self.advance(state, run, now);
                }
                continue;
            };
            if self.phase(run).is_unsent() {
                self.decide(run, FinalState::Skipped, why, now);
            } else if state.is_to_end(run) {
                // Each other way to end a run has its own record.
                if is_deleted {
                    self.killed(state, run, now);
                }
            } else if self.may_be_taken_back(run) {
                self.take_back(run);
            }
        }
    }

    /// Ends `run`. Its node gets a message, now or in its next session. If the run was not ordered
    /// yet, it is skipped.
    pub(super) fn killed(&mut self, state: &State, run: RunId, now: Now) {
        match self.runs.get(&(run.node, run)).map(|tracked| tracked.phase) {
            Some(Phase::Sent(_)) => self.send(run, SessionBody::Kill),
            Some(_) => self.advance(state, run, now),
            None => {}
        }
    }

    /// The end of the open `run` if it is given up at `now`, because its node can't be reached. It
    /// is missed if no order was ever sent, and otherwise lost.
    pub fn given_up(&self, run: RunId, why: Reason, now: Wall) -> Ending {
        let lost = Ending::decided(FinalState::Lost, why, now);
        let phase = self.phase(run);
        if phase.is_unsent() || self.untracked_waiting.contains(&run) {
            Ending { end: FinalState::Missed, ..lost }
        } else if let Some(Progress::Running(since)) = phase.progress() {
            Ending { started: since.min(now), ..lost }
        } else {
            lost
        }
    }

    /// The records that must precede the removal of `node`.
    pub fn before_removal(&mut self, state: &State, node: NodeId, now: Wall) -> Vec<Record> {
        self.nodes.get_mut(node).is_removed = true;
        // The end of another run would take these from their queue, and the removal then lose them.
        let mut records = Vec::new();
        for (run, _) in state.open_runs() {
            if run.node != node || self.runs.contains_key(&(node, run)) {
                continue;
            }
            if state.is_queued(run) && !state.awaits_any_node(run) {
                let ending = Ending::decided(FinalState::Missed, Reason::NodeRemoved, now);
                records.push(Record::Finished(Finished { run, ending, tail: Vec::new() }));
            }
        }
        records.reverse();
        records.extend(self.give_up_node(state, node, Reason::NodeRemoved, now));
        records
    }

    /// The records that end those runs of `node` of which this leader knows more than the state.
    /// The runs that wait for any node stay.
    pub fn give_up_node(
        &mut self,
        state: &State,
        node: NodeId,
        why: Reason,
        now: Wall,
    ) -> Vec<Record> {
        let mut records = Vec::new();
        for run in self.runs_of(node) {
            let phase = self.phase(run);
            let is_known =
                phase.is_unsent() || matches!(phase.progress(), Some(Progress::Running(_)));
            let stays = state.awaits_any_node(run) && phase != Phase::Releasing;
            if is_known && !stays && state.open_run(run).is_some() {
                let ending = self.given_up(run, why, now);
                self.end_decided(run);
                records.push(Record::Finished(Finished { run, ending, tail: Vec::new() }));
            }
        }
        records
    }

    /// Whether `run`, which was given up as lost, is alive, as its node has reported in an open
    /// session.
    pub fn is_found(&self, run: RunId) -> bool {
        let progress = self.phase(run).progress();
        let is_alive = matches!(progress, Some(Progress::Starting | Progress::Running(_)));
        is_alive && self.is_reachable(run.node)
    }

    /// Asks the node of `run`, which was given up as lost, about the run, now or in its next
    /// session.
    pub(super) fn lost(&mut self, state: &State, run: RunId) {
        self.set_phase(run, Phase::unknown());
        if self.is_reachable(run.node) {
            self.send(run, SessionBody::Question);
        }
        self.lost.insert(run);
        // The state keeps a limited number of lost runs, and has forgotten the oldest.
        while let Some(&oldest) = self.lost.first().filter(|run| state.lost_run(**run).is_none()) {
            self.forget(oldest);
        }
    }

    /// The time at which `run` counts as lost if its node has no session until then.
    pub(super) fn lost_at(&self, state: &State, run: RunId) -> Mono {
        let spec = find(state, run).and_then(|(fire, _)| launch::run_spec(fire, run));
        let mut since = self.away_since(run.node);
        if spec.as_ref().is_some_and(Spec::is_callback) {
            since = self.nodes.get(run.node).last_heard.unwrap_or(since);
        }
        since + rules::lost_after(spec.as_ref())
    }
}
