//! Applies an operator's decisions about a run, a node or the whole cluster.
//!
//! A decision is a record like any other, so a new leader continues it: it asks a node to end a run
//! until the run has ended, gives a drained node no new runs, and fires nothing while the cluster
//! is paused. The caller checks beforehand whether the operator may decide this and whether it
//! makes sense.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Feature;

use super::interruptions::{Interruption, InterruptionCause, Paused};
use super::record::{Ending, FinalState, Operation, Reason, RestoredPause};
use super::runs::fires::{Fire, Killed, Run, RunState};
use super::{Job, State, StateChange, rules};

impl State {
    /// The current pause, if the cluster is paused.
    pub fn paused(&self) -> Option<&Paused> {
        self.paused.as_ref()
    }

    /// The last second whose due times are run: `now`, or the start of the pause.
    pub fn owed_until(&self, now: Second) -> Second {
        self.paused().map_or(now, |paused| paused.since.min(now))
    }

    /// The due time of the ephemeral one-off `job`, if it has passed during the current pause.
    /// Unlike other due times, it is caught up even if the pause skips.
    pub fn owed_after_pause(&self, job: &Job, now: Second) -> Option<Second> {
        let paused = self.paused()?;
        let at = job.ephemeral_time()?;
        let is_waiting = paused.since.max(job.decided_until) < at && at <= now;
        let is_owed = is_waiting && job.is_enabled_at(at) && self.supports(Feature::OneOffs);
        if is_owed { Some(at) } else { None }
    }

    /// Whether the node gets no new runs.
    pub fn is_drained(&self, node: NodeId) -> bool {
        self.drained.contains(&node)
    }

    /// The nodes that get no new runs.
    pub fn drained_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.drained.iter().copied()
    }

    /// When the drain of `node` began, if it is drained and that is known.
    pub fn drained_since(&self, node: NodeId) -> Option<Second> {
        self.drain_times.get(&node).copied()
    }

    /// Whether the drain of `node` began at or after the due time `due`, or has an end. In both
    /// cases the node is still expected to run that due time.
    pub(crate) fn is_drained_after(&self, node: NodeId, due: Second) -> bool {
        self.drain_times.get(&node).is_some_and(|&drained| drained >= due)
            || self.drain_end(node).is_some()
    }

    /// Whether an operator asked to end the run and it may still be alive.
    pub fn is_to_end(&self, run: RunId) -> bool {
        self.open_or_lost(run).is_some_and(|run| run.killed.ends_process())
    }

    /// The run `id`, if it is open, or was given up but may still be alive.
    pub(super) fn open_or_lost(&self, id: RunId) -> Option<Run> {
        if let Some(job) = self.open_run(id)
            && let Some(fire) = self.fire(job, id.group)
        {
            return fire.run(id).copied();
        }
        let job = self.job_or_deleted(self.lost_run(id)?)?;
        Some(job.lost(id)?.run)
    }

    pub(super) fn operate(
        &mut self,
        operation: Operation,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        match operation {
            Operation::Kill(run) => self.kill(run, index, wall),
            Operation::KillLeftovers(..) => StateChange::Noted,
            Operation::Remove(node) => self.remove_node(node, index, wall),
            Operation::Drain(node, true) => self.drain(node, None, wall),
            Operation::DrainUntil(node, end) => self.drain(node, Some(end), wall),
            Operation::Drain(node, false) => {
                self.undrain(node);
                self.note_undrain(node, wall);
                StateChange::Members
            }
            Operation::Pause(note) => self.pause(note, None, false, wall),
            Operation::PauseUntil(note, until) => self.pause(note, Some(until), false, wall),
            Operation::PauseSkipping(note, until) => self.pause(note, until, true, wall),
            Operation::Unpause => self.unpause(false, wall),
            Operation::UnpauseSkipping => self.unpause(true, wall),
            Operation::Silence(job, until, note) => self.silence(job, None, until, note, wall),
            Operation::PlanSilence(job, start, until, note) => {
                self.silence(job, Some(start), until, note, wall)
            }
            Operation::Unsilence(job) => self.unsilence(job, wall),
            Operation::Acknowledge(job, seen, reason) => {
                self.acknowledge(job, None, seen, &reason, wall)
            }
            Operation::AcknowledgeNode(job, node, seen, reason) => {
                self.acknowledge(job, Some(node), seen, &reason, wall)
            }
            Operation::ClearVersions(jobs) => self.clear_versions(&jobs),
            Operation::AcknowledgeBackup(backup, _) => self.acknowledge_backup(backup, wall),
        }
    }

    fn remove_node(&mut self, node: NodeId, index: Index, wall: Wall) -> StateChange {
        let was_transient = self.is_transient(node);
        let settles = self.members.contains_key(&node) && self.supports(Feature::OwedWork);
        if settles {
            // End the runs while the node is still a member, so that their ends start no children.
            // `follow_removal` then decides for all waiting due times together.
            self.lose_runs(node, Reason::NodeRemoved, index, wall);
        }
        if let Some(member) = self.members.remove(&node) {
            self.keep_name(node, member.name, index);
        }
        self.undrain(node);
        self.conditions.remove(&node);
        self.absences.remove(&node);
        if settles {
            self.follow_removal(node, index, wall);
        } else {
            self.lose_runs(node, Reason::NodeRemoved, index, wall);
        }
        self.end_incidents_of_node(node, was_transient, wall);
        StateChange::Members
    }

    fn drain(&mut self, node: NodeId, end: Option<Second>, wall: Wall) -> StateChange {
        if self.members.contains_key(&node) {
            let is_new = self.drained.insert(node);
            if is_new && self.supports(Feature::Outcomes) {
                self.drain_times.insert(node, wall.second());
            }
            self.set_drain_end(node, end, wall);
        }
        StateChange::Members
    }

    fn undrain(&mut self, node: NodeId) {
        self.drained.remove(&node);
        self.drain_times.remove(&node);
    }

    fn pause(
        &mut self,
        note: String,
        until: Option<Second>,
        skips: bool,
        wall: Wall,
    ) -> StateChange {
        let index = self.applying();
        let since = self.owed_until(wall.second());
        let has_author = self.supports(Feature::Controls);
        let author = if has_author { self.events.actor.clone() } else { String::new() };
        let began = match self.paused() {
            Some(replaced) => replaced.began,
            None if self.has_steps(index) => index,
            None => Index(0),
        };
        let paused = Paused { since, note, until, author, began, skips };
        let defers = paused.defers();
        self.paused = Some(paused);
        if !defers {
            self.cancel_all_offsets(index, wall);
        }
        StateChange::Paused
    }

    /// Begins the pause of a backup, unless the cluster has one of its own.
    pub(super) fn restore_pause(&mut self, pause: RestoredPause, index: Index, wall: Wall) {
        if self.paused.is_some() {
            return;
        }
        let audited = self.audited_pause(&pause);
        self.pause(pause.note, pause.until, pause.skips, wall);
        if let Some(paused) = &mut self.paused {
            paused.author = pause.author;
        }
        self.add_audit(Some(audited), index, wall);
    }

    fn unpause(&mut self, skips: bool, wall: Wall) -> StateChange {
        let Some(paused) = self.paused.take() else { return StateChange::Paused };
        // The due times after its planned end must run, however late this record is.
        let until = paused.until.map_or(wall, |until| wall.min(until.just_before()));
        let skips = skips || !paused.keeps_due_times();
        if rules::pause_decides(skips) {
            self.raise_marks(until.second());
        }
        if self.has_steps(self.applying()) {
            self.resume_releases(wall);
        }
        let cause = if skips {
            InterruptionCause::Pause(paused.note)
        } else {
            InterruptionCause::Deferral(paused.note)
        };
        self.keep_interruption(Interruption { from: paused.since.wall(), until, cause });
        StateChange::Paused
    }

    /// Marks all due times up to `floor` as decided, so that they are never run. An ephemeral
    /// one-off job, such as a callback, stays undecided: the application that has created it does
    /// not know of the pause, and the job has no later due time.
    fn raise_marks(&mut self, floor: Second) {
        self.void_walks();
        let keeps_callbacks = self.supports(Feature::OneOffs);
        for job in self.jobs.values_mut() {
            if keeps_callbacks && job.ephemeral_time().is_some() {
                continue;
            }
            job.decided_until = job.decided_until.max(floor);
        }
    }

    fn kill(&mut self, run: RunId, index: Index, wall: Wall) -> StateChange {
        let job_of_lost_run = self.kill_lost(run);
        let Some(id) = self.open_run(run).or_else(|| self.owed_retry(run)) else {
            return match job_of_lost_run {
                Some(id) => StateChange::Killed(id, run),
                None => StateChange::Void(None),
            };
        };
        if self.is_queued(run) {
            let skipped = Ending::decided(FinalState::Skipped, Reason::Killed, wall);
            self.end_queued(vec![run], skipped, index, wall);
        } else {
            self.note_kill(id, wall);
            self.end_retries(id, run, Killed::OnRequest, index, wall);
        }
        StateChange::Killed(id, run)
    }

    /// Makes `run`, which is open or needs a retry, the last attempt of its target.
    pub(super) fn end_retries(
        &mut self,
        id: JobId,
        run: RunId,
        why: Killed,
        index: Index,
        wall: Wall,
    ) {
        self.save_before(id);
        let (fire, at) = self.fire_of(id, run);
        fire.runs[at].killed = why;
        let owed_retry = self.owed.remove(&run);
        if owed_retry.is_some() {
            self.events.unretried.push(run);
            self.end_target(id, run, index, wall);
        }
    }

    /// The open fire of `run`, and the position of the run in it. The job may be a deleted one.
    pub(super) fn fire_of(&mut self, id: JobId, run: RunId) -> (&mut Fire, usize) {
        let fire = self.job_mut(id).and_then(|job| job.past_mut().history.fire_mut(run.group));
        let Some(fire) = fire else { unreachable!("the fire of an unfinished run is open") };
        let Ok(at) = fire.position(run) else { unreachable!("a run is in its fire") };
        (fire, at)
    }
}

impl Fire {
    /// Marks all open runs of the fire to be ended.
    pub(super) fn kill(&mut self) {
        for run in &mut self.runs {
            if run.state == RunState::Open {
                run.killed = Killed::OnRequest;
            }
        }
    }
}
