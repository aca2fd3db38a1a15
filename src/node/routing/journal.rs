//! Acts on what happens to the journal: begins and ends this node's work as leader, and tells the
//! other parts what the committed records change.

use bellwether_api::Overview;
use bellwether_api::host::ProblemKind;
use bellwether_base::ident::{Epoch, Index};
use bellwether_scheduler::store::{MemberState, Record, StateChange};

use crate::effect::{Durable, Level, SnapshotEvent};
use crate::leader::Leader;
use crate::replication::{Diverged, ReplicaEvent};
use crate::{BY_NODE, Node};

impl Node {
    /// Handles the events of the replica until there are none left. Call this after each input to
    /// the consensus, because this node may not lead any more.
    pub(super) fn poll_replica(&mut self) {
        while let Some(event) = self.replica.poll(self.now, &mut self.effects) {
            match event {
                ReplicaEvent::Committed(index) => {
                    // The consensus reports only after this event that this node no longer leads. A
                    // former leader must not handle the requests that wait for the applied records.
                    if self.leader.as_ref().map(Leader::epoch) != self.replica.elected() {
                        self.step_down();
                    }
                    self.apply_up_to(index);
                }
                ReplicaEvent::Won => {
                    // This node leads as soon as the first record of its epoch is committed. Only
                    // registered nodes run jobs, so the registration comes before the first fire.
                    let start = Record::EpochStart { leader: self.local.me() };
                    self.replica.append(start, BY_NODE, self.now.wall);
                    self.register();
                }
                ReplicaEvent::Lost(epoch) => {
                    self.peers.take_early_messages();
                    self.step_down();
                    let fields = vec![("epoch", epoch.to_string())];
                    self.effects.log(Level::Warn, "no longer the leader", fields);
                }
                ReplicaEvent::ReadConfirmed(number, index) => {
                    self.responder().read_confirmed(number, index);
                }
            }
        }
    }

    /// Drops all work that only a leader may do, because another node may already lead.
    pub(crate) fn step_down(&mut self) {
        let Some(leader) = self.leader.take() else { return };
        // What servers have said before this term is outdated.
        self.peers.forget_leader();
        self.peers.postpone_search(self.now.mono);
        let (_, mut cx) = self.leader_context(leader.epoch());
        leader.end(&mut cx);
    }

    /// Handles a durable batch: its promise counts, its records may be committed, and its runs
    /// continue.
    pub(crate) fn batch_durable(&mut self, durable: Durable) {
        let Some(batch) = self.replica.take_durable(&durable) else { return };
        if self.replica.promise_durable(&batch, self.now) {
            self.poll_replica();
        }
        if self.replica.records_durable(&batch, self.now) {
            self.poll_replica();
        }
        self.runner.durable(batch.runs(), self.now);
        self.shorten_logs(durable);
    }

    /// Appends a checkpoint if the journal has grown too long, and rewrites the runs log if that
    /// has.
    pub(crate) fn shorten_logs(&mut self, disk: Durable) {
        let is_long = self.replica.note_sizes(&disk, self.journal_limit());
        if is_long && let Some((leader, mut cx)) = self.leading() {
            leader.append_checkpoint(&mut cx);
        }
        if self.replica.is_runs_log_long(&disk) {
            // The worker's table already contains the records of this turn. They must be in the
            // file before the table replaces the file.
            self.carry_out_tasks();
            self.replica.compact_runs(self.runner.worker().live_records(), &mut self.effects);
        }
    }

    fn journal_limit(&self) -> u64 {
        self.local.settings.disk_budget.journal_bytes(&self.local.settings.values)
    }

    /// Handles a report of the disk about the snapshot at `index`.
    pub(super) fn snapshot_progressed(&mut self, index: Index, progress: SnapshotEvent) {
        if !self.replica.is_receiving(index) {
            let snapshot_bytes = self.journal_limit();
            return self.replica.snapshot_progressed(
                index,
                progress,
                snapshot_bytes,
                &mut self.effects,
            );
        }
        let leader = self.view().other_leader().map(|(leader, _)| leader);
        if self.replica.transfer_progressed(progress, leader, self.now.mono, &mut self.effects) {
            *self.requests.overview() = Overview::default();
            if self.schedule.is_read() {
                self.read_schedules();
            }
        }
    }

    /// Applies the committed records. Stops at a record that takes more than one turn.
    pub(super) fn apply_up_to(&mut self, committed: Index) {
        self.replica.commit(committed);
        self.apply_committed();
    }

    /// Continues with a record that takes more than one turn, and then with the records after it.
    /// Also takes the next step of the replay after a start.
    pub(super) fn continue_applying(&mut self) {
        self.replica.continue_replay(self.local.settings.replayed_at_once);
        let jobs = self.local.settings.restored_at_once;
        if let Some(change) = self.replica.continue_applying(jobs, &mut self.effects) {
            self.applied(change);
            self.apply_committed();
        } else if self.replica.is_replaying() {
            self.apply_committed();
        }
    }

    /// Reads all schedules, so that this node can show when jobs are due.
    pub(super) fn read_schedules(&mut self) {
        self.requests.overview().forget();
        self.schedule.read(&self.local, self.replica.state(), self.now);
    }

    fn apply_committed(&mut self) {
        let mut has_other_members = false;
        loop {
            let entry = match self.replica.next_record(&mut self.effects) {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(Diverged) => return,
            };
            self.requests.compare(&entry);
            self.requests.overview().note_record(self.replica.state(), &entry.record);
            let jobs = self.local.settings.restored_at_once;
            let Some(change) = self.replica.begin_applying(entry, jobs, &mut self.effects) else {
                continue;
            };
            has_other_members |= change == StateChange::Members;
            self.applied(change);
        }
        // A thousand nodes may register at once: they are handled together, after the last one.
        if has_other_members {
            self.members_changed();
        }
        self.responder().update_lists();
        if self.view().known_leader().is_some() {
            self.replica.note_leader();
        }
    }

    /// Acts on the change that the last applied record has made.
    fn applied(&mut self, change: StateChange) {
        self.requests.overview().note(self.replica.state(), &change);
        if change == StateChange::Checkpoint {
            self.replica.begin_snapshot(&mut self.effects);
        }
        let epoch = self.state().epoch();
        if matches!(change, StateChange::EpochStarted(_)) && self.replica.elected() == Some(epoch) {
            return self.begin_leading(epoch);
        }
        self.schedule.applied(&self.local, &self.replica, &change, self.now);
        if let Some((leader, mut cx)) = self.leading() {
            leader.applied(&mut cx, change);
        }
    }

    fn begin_leading(&mut self, epoch: Epoch) {
        self.runner.follow_own_node(epoch, self.now.mono);
        self.read_schedules();
        let early_messages = self.peers.take_early_messages();
        let (leader, mut cx) = self.leader_context(epoch);
        *leader = Some(Leader::new(&mut cx, early_messages));
    }

    fn members_changed(&mut self) {
        if let Some((leader, mut cx)) = self.leading() {
            leader.members_changed(&mut cx);
        }
        if self.state().members().len() > 1 {
            self.health.set_problems(ProblemKind::NotJoined, Vec::new());
        }
        let registered = self.state().member(self.local.me());
        if registered.is_some_and(|member| member.state == MemberState::Left) {
            self.finish_leaving();
        }
    }
}
