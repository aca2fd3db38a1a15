//! Applies the committed records to the state, and acts on what they change.

use bellwether_api::host::ProblemKind;
use bellwether_base::ident::Index;
use bellwether_core::store::{MemberState, Record, StateChange};

use super::effect::Effect;
use super::leader::{Leader, failures};
use super::{Core, Node};

impl Node {
    /// Applies the committed records. Stops at a record that takes more than one turn.
    pub(super) fn apply_up_to(&mut self, committed: Index) {
        self.core.committed = self.core.committed.max(committed);
        let mut has_other_members = false;
        while !self.core.state.is_applying() {
            let core = &mut self.core;
            let Some(entry) = core.log.pop(core.committed, &core.state) else { break };
            if let Record::Checkpoint { previous } = entry.record
                && !core.has_same_snapshot(previous)
            {
                return;
            }
            core.forwards.compare(&entry);
            let notes = match self.leader {
                Some(_) => failures::of_entry(&core.state, &entry, &core.run_ends),
                None => Vec::new(),
            };
            if let Some(leader) = &mut self.leader {
                leader.metrics.prepare(&core.state, &entry);
            }
            let change = core.state.begin(entry, core.settings.restored_at_once);
            core.audit_changes();
            if let Some(change) = change {
                if !matches!(change, StateChange::Void(_) | StateChange::Skipped(_)) {
                    core.effects.extend(notes.into_iter().map(Effect::Log));
                }
                has_other_members |= change == StateChange::Members;
                self.applied(change);
            }
        }
        // A thousand nodes may register at once: they are handled together, after the last one.
        if has_other_members {
            if let Some(leader) = &mut self.leader {
                leader.members_changed(&mut self.core);
            }
            if self.core.state.members().nth(1).is_some() {
                self.core.host.set_problems(ProblemKind::NotJoined, Vec::new());
            }
            let registered = self.core.state.member(self.core.identity.node);
            if registered.is_some_and(|member| member.state == MemberState::Left) {
                self.core.finish_leaving(self.leader.as_ref());
            }
        }
        let core = &mut self.core;
        core.update_lists(self.leader.as_ref());
        core.has_commit |=
            !core.state.is_applying() && core.known_leader(self.leader.as_ref()).is_some();
    }

    /// Continues with a record that takes more than one turn, and then with the records after it.
    pub(super) fn continue_applying(&mut self) {
        let core = &mut self.core;
        let change = core.state.step(core.settings.restored_at_once);
        core.audit_changes();
        if let Some(change) = change {
            self.applied(change);
            self.apply_up_to(self.core.committed);
        }
    }

    /// Acts on the change that the last applied record has made.
    fn applied(&mut self, change: StateChange) {
        let core = &mut self.core;
        core.searches.overview.note(&core.state, &change);
        if change == StateChange::Checkpoint {
            core.begin_snapshot();
        }
        let elected = core.consensus.election().leads();
        if let (StateChange::EpochStarted(_), Some(epoch)) = (&change, elected)
            && epoch == core.state.epoch()
        {
            self.leader = Some(Leader::new(core, epoch));
            return;
        }
        if core.is_scheduled {
            core.update_scheduler(&change);
        }
        if let Some(leader) = &mut self.leader {
            leader.applied(core, change);
        }
    }
}

impl Core {
    /// Keeps the scheduler up to date with the state.
    fn update_scheduler(&mut self, change: &StateChange) {
        self.scheduler.run_ended(&self.state);
        match *change {
            StateChange::JobPut(job) => self.scheduler.job_put(&self.state, job, &*self.zones),
            StateChange::JobDeleted(job) | StateChange::Completed(job, ..) => {
                self.scheduler.job_deleted(job);
            }
            StateChange::Claimed(job, _)
            | StateChange::Skipped(job)
            | StateChange::Void(Some(job)) => {
                if !self.log.changes(job, &self.state) {
                    self.scheduler.arm(&self.state, job);
                }
            }
            StateChange::ClockCorrected => self.scheduler.clock_jumped(&self.state, self.now),
            StateChange::Paused => self.scheduler.arm_all(&self.state),
            StateChange::Restored(_) => self.scheduler.jobs_restored(),
            StateChange::EpochStarted(_)
            | StateChange::Members
            | StateChange::Ended(..)
            | StateChange::Retried(..)
            | StateChange::Killed(..)
            | StateChange::Cleared(_)
            | StateChange::Silenced(_)
            | StateChange::Checkpoint
            | StateChange::Staged
            | StateChange::Noted
            | StateChange::Unlinked(_)
            | StateChange::Void(None) => {}
        }
    }

    /// Reads all schedules, so that this node can show when jobs are due.
    pub(super) fn read_schedules(&mut self) {
        self.is_scheduled = true;
        self.searches.overview.forget();
        self.scheduler.become_leader(&self.state, &*self.zones, self.now);
    }
}
