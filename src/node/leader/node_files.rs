//! Stores the jobs of the files that nodes deliver, and deletes those of nodes that are gone.
//!
//! The leader compares the files with the state, appends the differences, and compares again when
//! these are applied. The node gets its receipt when no difference is left. After the start of a
//! node, the dispatch holds back the runs of each job until a comparison finds no difference in it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_api::{self as api, ChangeKey, FileChange};
use bellwether_base::ident::{Boot, Index, JobId, NodeId};
use bellwether_base::time::Mono;
use bellwether_job::node_files::{FileFault, FileReceipt, NodeFiles};
use bellwether_scheduler::run::session::SessionBody;
use bellwether_scheduler::store::{MemberState, Record, State};

use super::changes::keep_decided_due_times;
use super::{Leader, LeaderContext};
use crate::BY_SCHEDULER;
use crate::effect::{DiskSpace, Level};
use crate::view::View;

/// The shortest time between two deliveries of a node that the leader begins with.
const DELIVERY_EVERY: Duration = Duration::from_millis(250);
/// How long a delivery waits at least if another change of one of its jobs is under way.
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(10);
/// How often the differences of a delivery are appended. Once is enough without a rival change.
const ROUNDS_MAX: u8 = 3;
/// Most invalid files of a node that the leader remembers.
const INVALID_MAX: usize = 8;

/// The files that wait to be stored.
#[derive(Debug, Default)]
pub(super) struct FileDeliveries {
    /// At most one for each node, in the order of their turns.
    queue: VecDeque<FileDelivery>,
    /// When the next delivery of each node may begin.
    next_at: BTreeMap<NodeId, Mono>,
    /// The paths of each node whose jobs were not stored.
    pub(super) invalid: BTreeMap<NodeId, Vec<String>>,
}

#[derive(Debug)]
struct FileDelivery {
    /// `None` for a name that no node has any more.
    from: Option<NodeId>,
    /// The start of the node that has read the files.
    boot: Option<Boot>,
    node: String,
    files: Box<NodeFiles>,
    /// It waits until this time, and until this record is applied.
    not_before: Mono,
    after: Index,
    rounds: u8,
    /// Whether it was compared with the jobs as they are after that record.
    is_compared: bool,
}

impl FileDelivery {
    fn new(from: Option<NodeId>, node: String, files: Box<NodeFiles>, not_before: Mono) -> Self {
        Self {
            from,
            boot: None,
            node,
            files,
            not_before,
            after: Index(0),
            rounds: 0,
            is_compared: false,
        }
    }

    /// Whether it waits for nothing but its time. It is compared even if nothing may be stored, so
    /// that the jobs without a change run.
    fn is_ready(&self, state: &State, may_store: bool) -> bool {
        self.after <= state.applied() && !state.is_applying() && (may_store || !self.is_compared)
    }
}

impl Leader {
    /// Takes the files of the node `from`. They replace any that still wait.
    pub(crate) fn receive_files(&mut self, view: View<'_>, from: NodeId, files: Box<NodeFiles>) {
        let member = view.state().member(from).filter(|it| it.state == MemberState::Registered);
        let Some(member) = member else { return };
        let FileDeliveries { queue, next_at, .. } = &mut self.files;
        if let Some(waiting) = queue.iter_mut().find(|it| it.node == member.name) {
            waiting.from = Some(from);
            waiting.boot = Some(member.boot);
            waiting.files = files;
            waiting.rounds = 0;
            waiting.is_compared = false;
            return;
        }
        let not_before = next_at.get(&from).map_or(view.now.mono, |at| view.now.mono.max(*at));
        let delivery = FileDelivery::new(Some(from), member.name.clone(), files, not_before);
        queue.push_back(FileDelivery { boot: Some(member.boot), ..delivery });
    }

    /// Whether `node` has jobs of files, and one may differ from what it has read since its start.
    pub(crate) fn awaits_files_with_jobs(&self, state: &State, node: NodeId) -> bool {
        self.dispatch.awaits_files(state, node)
            && state.member(node).is_some_and(|it| state.jobs_of_files(&it.name).next().is_some())
    }

    /// Gives each name that has jobs of files, but no node any more, an empty delivery.
    pub(super) fn forget_files_of_former_nodes(&mut self, view: View<'_>) {
        let state = view.state();
        let FileDeliveries { queue, next_at, invalid } = &mut self.files;
        next_at.retain(|node, _| state.member(*node).is_some());
        let is_registered = |node: &NodeId| {
            state.member(*node).is_some_and(|it| it.state == MemberState::Registered)
        };
        invalid.retain(|node, _| is_registered(node));
        if queue.is_empty() && state.nodes_with_files().next().is_none() {
            return;
        }
        let names: BTreeSet<&str> = state.members().map(|member| &*member.name).collect();
        let mut former: BTreeSet<String> = state.nodes_with_files().map(String::from).collect();
        former.extend(queue.iter().map(|delivery| delivery.node.clone()));
        former.retain(|name| !names.contains(&**name));
        queue.retain(|it| {
            it.from.is_some_and(|from| is_registered(&from)) && names.contains(&*it.node)
        });
        let after = last_index(view);
        for node in former {
            let empty = FileDelivery::new(None, node, Box::default(), view.now.mono);
            queue.push_back(FileDelivery { after, ..empty });
        }
    }

    /// When [`Leader::store_files`] must be called at the latest.
    pub(super) fn files_timeout(&self, view: View<'_>) -> Option<Mono> {
        if self.files.queue.is_empty() {
            return None;
        }
        let may_store = self.may_store_files(view);
        let ready = self.files.queue.iter().filter(|it| it.is_ready(view.state(), may_store));
        ready.map(|delivery| delivery.not_before).min()
    }

    /// Continues with one delivery. Returns its receipt if it is that of this node.
    pub(crate) fn store_files(&mut self, cx: &mut LeaderContext<'_>) -> Option<FileReceipt> {
        let now = cx.now.mono;
        if self.files_timeout(cx.view())? > now {
            return None;
        }
        let may_store = self.may_store_files(cx.view());
        let is_ready =
            |it: &FileDelivery| it.is_ready(cx.replica.state(), may_store) && it.not_before <= now;
        let at = self.files.queue.iter().position(is_ready)?;
        let mut delivery = self.files.queue.remove(at)?;
        let mut plan = api::plan_files(&self.api_view(cx), &delivery.node, &delivery.files);
        // What can't be changed stays as it is, and must not wait any longer.
        let pending = if delivery.rounds < ROUNDS_MAX { &plan.changes[..] } else { &[] };
        self.files_compared(cx, &delivery, pending);
        delivery.is_compared = true;
        if !may_store {
            self.files.queue.push_back(delivery);
            return None;
        }
        if let Some(change) = plan.changes.first() {
            if delivery.rounds < ROUNDS_MAX {
                if self.append_changes(cx, &delivery, plan.changes) {
                    delivery.rounds += 1;
                    delivery.is_compared = false;
                } else {
                    delivery.not_before = now + TRY_AGAIN_AFTER;
                }
                delivery.after = last_index(cx.view());
                self.files.queue.push_back(delivery);
                return None;
            }
            let why = format!("another job is in the way of the change of {}", change.name);
            plan.faults.push(FileFault::of_all(why));
        }
        self.finish_delivery(cx, &delivery, plan.faults)
    }

    fn may_store_files(&self, view: View<'_>) -> bool {
        view.may_claim() && view.health.space() == DiskSpace::Enough && !self.is_restoring()
    }

    /// Lets the jobs run that have waited for these files, except those with `pending` changes.
    fn files_compared(
        &mut self,
        cx: &LeaderContext<'_>,
        delivery: &FileDelivery,
        pending: &[FileChange],
    ) {
        let state = cx.replica.state();
        let Some(member) = delivery.from.and_then(|from| state.member(from)) else { return };
        if delivery.boot != Some(member.boot) || !self.dispatch.awaits_files(state, member.id) {
            return;
        }
        let differing = pending.iter().filter_map(|change| change.stored).collect();
        self.dispatch.files_compared(state, member.id, differing, cx.now);
        for job in state.jobs_of_files(&member.name) {
            self.catchups.resume(job.id);
        }
    }

    /// Appends all `changes`, or none if one of them must wait. Returns whether it has.
    fn append_changes(
        &mut self,
        cx: &mut LeaderContext<'_>,
        FileDelivery { from, node, .. }: &FileDelivery,
        mut changes: Vec<FileChange>,
    ) -> bool {
        let waits = |change: &FileChange| {
            self.is_locked(&ChangeKey::Job(change.name.clone()))
                || cx.replica.unapplied().delays(&change.record, cx.replica.state())
        };
        if changes.iter().any(waits) {
            return false;
        }
        let mut to_decide = BTreeSet::<JobId>::new();
        for change in &changes {
            let Some(job) = change.stored else { continue };
            // The file may have changed before the undecided due times.
            let is_awaited =
                from.is_some_and(|it| self.dispatch.awaits_file_of(cx.replica.state(), job, it));
            if !is_awaited || !keeps_due_times(&change.record) {
                to_decide.insert(job);
            }
        }
        for job in to_decide {
            if !self.decide_due_times(cx, job, false) {
                return false;
            }
        }
        if let Some(from) = *from {
            let mut records = Vec::from_iter(changes.iter_mut().map(|change| &mut change.record));
            self.dispatch.hand_over_due_times(cx.replica.state(), from, &mut records);
        }
        let fields = vec![("node", node.clone()), ("jobs", changes.len().to_string())];
        cx.effects.log(Level::Info, "the files of a node change jobs", fields);
        for FileChange { name, author, mut record, .. } in changes {
            keep_decided_due_times(cx.view(), &mut record);
            if let (Some(from), Record::JobDelete { job, .. }) = (*from, &record)
                && let Some(job) = cx.replica.state().job(*job)
            {
                self.problems.note_deletion(cx.replica.state(), from, job);
            }
            // Without a node, no file has changed.
            let author = if from.is_some() { &author } else { BY_SCHEDULER };
            let index = cx.append(record, author);
            self.changes.lock_until(ChangeKey::Job(name), index);
        }
        true
    }

    fn finish_delivery(
        &mut self,
        cx: &mut LeaderContext<'_>,
        FileDelivery { from, files, .. }: &FileDelivery,
        faults: Vec<FileFault>,
    ) -> Option<FileReceipt> {
        let from = (*from)?;
        self.files.next_at.insert(from, cx.now.mono + DELIVERY_EVERY);
        let is_refused = |at: usize| {
            faults.iter().any(|fault| fault.place.is_none_or(|(file, _)| file as usize == at))
        };
        let refused = files.files.iter().enumerate().filter(|(at, _)| is_refused(*at));
        let invalid = files.kept.iter().chain(refused.map(|(_, file)| &file.path));
        self.files.invalid.insert(from, invalid.take(INVALID_MAX).cloned().collect());
        let receipt = FileReceipt { number: files.number, faults };
        if from == cx.local.me() {
            return Some(receipt);
        }
        let message = self.sessions.message(from, SessionBody::FilesStored(receipt));
        cx.effects.send_session(from, message);
        None
    }
}

/// Whether the undecided due times of a job are still owed after `change`.
fn keeps_due_times(change: &Record) -> bool {
    change.job_put().is_some_and(|put| put.mark.is_none() && !put.facts.disabled)
}

fn last_index(view: View<'_>) -> Index {
    view.replica.consensus().log().last().index
}
