//! The history of a job's fires. Open fires are kept in full, ended ones as summaries.
//!
//! Ended fires are only needed for display, so just the [`Summary`] of each run is kept, in order
//! of claim. The oldest are dropped by number alone, not by age, so all nodes keep the same ones.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::Wall;

use super::fires::{Execution, Fire, RunState};
use super::summary::Summary;
use crate::store::record::inputs::Inputs;
use crate::store::record::step::Step;
use crate::store::record::{Ending, FinalState, FireTrigger};
use crate::store::rules;

/// Maximum number of runs in all ended fires of one job, however many fires it asks to keep. The
/// newest fire is kept even if it alone has more.
pub(super) const SUMMARIES_MAX: usize = 10_000;

/// The fires of one job.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct History {
    /// The open fires, in order of claim. There are few, and the memory is released after the last
    /// one.
    open: VecDeque<Fire>,
    /// The runs of all ended fires, in order of claim, node and attempt.
    ended: VecDeque<Summary>,
    /// The number of fires in `ended`, and of the reruns among them.
    ended_fires: usize,
    ended_reruns: usize,
    /// The inputs of the open and the ended fires that have any, by claim.
    inputs: BTreeMap<Index, Inputs>,
    /// The version of each ended run that had another definition than its fire.
    later_versions: BTreeMap<RunId, u64>,
}

impl History {
    /// All runs in the history, in order of claim, node and attempt.
    pub(in crate::store) fn executions(&self) -> impl Iterator<Item = Execution> + '_ {
        let mut open = self.open.iter().flat_map(Fire::executions).peekable();
        let mut ended = self.ended.iter().map(Summary::execution).peekable();
        std::iter::from_fn(move || match (open.peek(), ended.peek()) {
            (Some(next_open), Some(next_ended)) if next_open.group < next_ended.group => {
                open.next()
            }
            (_, Some(_)) => ended.next(),
            (_, None) => open.next(),
        })
    }

    /// All runs in the history, in the reverse order of [`Self::executions`].
    pub(in crate::store) fn newest_first(&self) -> impl Iterator<Item = Execution> + '_ {
        let mut open = self.open.iter().rev().flat_map(|fire| fire.executions().rev()).peekable();
        let mut ended = self.ended.iter().rev().map(Summary::execution).peekable();
        std::iter::from_fn(move || match (open.peek(), ended.peek()) {
            (Some(next_open), Some(next_ended)) if next_open.group > next_ended.group => {
                open.next()
            }
            (_, Some(_)) => ended.next(),
            (_, None) => open.next(),
        })
    }

    /// The run `id`; `None` if it is not in the history.
    pub(in crate::store) fn execution(&self, id: RunId) -> Option<Execution> {
        if let Some(fire) = self.fire(id.group) {
            return fire.executions().find(|execution| execution.id() == id);
        }
        let at = self.ended.binary_search_by_key(&id, Summary::id).ok()?;
        self.ended.get(at).map(Summary::execution)
    }

    /// The runs of the fire `group`, in order of node and attempt.
    pub(super) fn executions_of(&self, group: Index) -> Vec<Execution> {
        if let Some(fire) = self.fire(group) {
            return fire.executions().collect();
        }
        let first = self.ended.partition_point(|summary| summary.group() < group);
        let summaries = self.ended.range(first..).take_while(|summary| summary.group() == group);
        summaries.map(Summary::execution).collect()
    }

    /// [`Execution::scheduled_for`] of the fire `group`; `None` if that is not kept.
    pub(in crate::store) fn scheduled_for(&self, group: Index) -> Option<Wall> {
        let execution = match self.first_ended_from(group) {
            Some(summary) if summary.group() == group => summary.execution(),
            Some(_) | None => self.fire(group)?.executions().next()?,
        };
        Some(execution.scheduled_for())
    }

    /// The first ended run whose claim is `group` or a later one.
    fn first_ended_from(&self, group: Index) -> Option<&Summary> {
        self.ended.get(self.ended.partition_point(|summary| summary.group() < group))
    }

    /// The open fire of the claim at `group`.
    pub(in crate::store) fn fire(&self, group: Index) -> Option<&Fire> {
        self.open.get(self.position(group)?)
    }

    /// Whether the history has a fire whose claim is in `claims`.
    pub(in crate::store) fn has_claim_in(&self, claims: &Range<Index>) -> bool {
        let open = self.open.get(self.open.partition_point(|fire| fire.group < claims.start));
        let ended = self.first_ended_from(claims.start);
        open.is_some_and(|fire| fire.group < claims.end)
            || ended.is_some_and(|run| run.group() < claims.end)
    }

    /// The newest claim in the history.
    pub(in crate::store) fn newest(&self) -> Option<Index> {
        self.open.back().map(|fire| fire.group).max(self.newest_ended())
    }

    /// The newest claim whose runs have ended.
    pub(in crate::store) fn newest_ended(&self) -> Option<Index> {
        self.ended.back().map(Summary::group)
    }

    /// The open fires, in order of claim.
    pub(in crate::store) fn open_fires(&self) -> impl DoubleEndedIterator<Item = &Fire> {
        self.open.iter()
    }

    /// The summaries of all ended fires, in order.
    pub(in crate::store) fn summaries(
        &self,
    ) -> impl ExactSizeIterator<Item = &Summary> + DoubleEndedIterator {
        self.ended.iter()
    }

    /// Index of the newest record that may contain output of an ended run.
    pub(in crate::store) fn newest_output(&self) -> Option<Index> {
        let mut newest_first = self.ended.iter().rev().map(Summary::execution);
        let execution = newest_first.find(Execution::may_have_output)?;
        Some(execution.run.record)
    }

    /// Adds a new fire.
    pub(in crate::store) fn push(&mut self, fire: Fire) {
        let newest = self.open.back().map(|fire| fire.group);
        assert!(newest < Some(fire.group), "invariant: claims are in order");
        if fire.is_over() {
            self.keep_ended(&fire);
        } else {
            self.open.push_back(fire);
        }
    }

    /// The inputs of the fire of the claim at `group`; `None` if it has none.
    pub(in crate::store) fn inputs(&self, group: Index) -> Option<&Inputs> {
        self.inputs.get(&group)
    }

    /// The results of the parent that the fire of the claim at `group` follows.
    pub(in crate::store) fn step_mut(&mut self, group: Index) -> Option<&mut Step> {
        self.inputs.get_mut(&group)?.step.as_deref_mut()
    }

    /// The inputs of all fires, in order of claim.
    pub(in crate::store) fn all_inputs(&self) -> impl Iterator<Item = (&Index, &Inputs)> {
        self.inputs.iter()
    }

    /// Keeps the inputs of a fire as long as the fire. Returns false if there are none, or if the
    /// fire is unknown or older than another one with inputs.
    pub(in crate::store) fn keep_inputs(&mut self, group: Index, mut inputs: Inputs) -> bool {
        if inputs.is_empty() || !self.has_claim(group) {
            return false;
        }
        match self.inputs.last_key_value() {
            Some((last, _)) if *last >= group => return false,
            Some((_, last)) => inputs.share_with(last),
            None => {}
        }
        self.inputs.insert(group, inputs);
        true
    }

    /// See [`History::keep_version`].
    pub(in crate::store) fn later_versions(&self) -> &BTreeMap<RunId, u64> {
        &self.later_versions
    }

    /// Keeps the version of the ended run `run` as long as its fire. Returns false if the fire is
    /// unknown, or the run has a version already.
    pub(in crate::store) fn keep_version(&mut self, run: RunId, version: u64) -> bool {
        self.has_claim(run.group) && self.later_versions.insert(run, version).is_none()
    }

    /// Forgets the inputs and the versions of a fire that is not kept.
    pub(in crate::store) fn drop_details(&mut self, group: Index) {
        self.inputs.remove(&group);
        self.later_versions.retain(|run, _| run.group != group);
    }

    fn has_claim(&self, group: Index) -> bool {
        self.has_claim_in(&(group..Index(group.0.saturating_add(1))))
    }

    /// The open fire of the claim at `group`.
    pub(in crate::store) fn fire_mut(&mut self, group: Index) -> Option<&mut Fire> {
        let at = self.position(group)?;
        self.open.get_mut(at)
    }

    /// Cancels all retries and queued runs, and closes the fires that have no other open runs.
    /// Returns the queued runs, which have ended with `ending`.
    pub(in crate::store) fn end_waiting(&mut self, ending: Ending) -> Vec<Execution> {
        let mut ended = Vec::new();
        for fire in &mut self.open {
            ended.extend(fire.end_waiting(ending));
        }
        let over: Vec<Index> =
            self.open.iter().filter(|fire| fire.is_over()).map(|fire| fire.group).collect();
        for group in over {
            if let Some(fire) = self.close(group) {
                self.keep_ended(&fire);
            }
        }
        ended
    }

    /// Drops the ended fires.
    pub(in crate::store) fn clear_ended(&mut self) {
        let mut inputs = std::mem::take(&mut self.inputs);
        inputs.retain(|group, _| self.position(*group).is_some());
        let mut later_versions = std::mem::take(&mut self.later_versions);
        later_versions.retain(|run, _| self.position(run.group).is_some());
        let open = std::mem::take(&mut self.open);
        *self = Self { open, inputs, later_versions, ..Self::default() };
    }

    /// Marks all open runs to be ended.
    pub(in crate::store) fn kill_open(&mut self) {
        for fire in &mut self.open {
            fire.kill();
        }
    }

    /// Removes the fire of `group` from the open ones and returns it; `None` if it has unfinished
    /// runs.
    pub(super) fn close(&mut self, group: Index) -> Option<Fire> {
        let at = self.position(group)?;
        if !self.open.get(at)?.is_over() {
            return None;
        }
        let fire = self.open.remove(at)?;
        if self.open.is_empty() {
            self.open.shrink_to_fit();
        }
        Some(fire)
    }

    /// Adds the late `report` of a node to a run that was given up, if the run is still in the
    /// history. `record` is the index of the record with the report.
    pub(super) fn report_late(&mut self, id: RunId, report: Ending, record: Index) {
        if let Some(fire) = self.fire_mut(id.group) {
            if let Ok(at) = fire.position(id) {
                fire.runs[at] = fire.runs[at].reported_late(report, record);
            }
        } else if let Ok(at) = self.ended.binary_search_by_key(&id, Summary::id) {
            let before = self.ended[at].execution();
            let execution = Execution { run: before.run.reported_late(report, record), ..before };
            if let RunState::Ended(ending) = execution.run.state {
                self.ended[at] = Summary::new(&execution, &ending);
            }
        }
    }

    /// Drops the oldest ended fires beyond `keep` fires or [`SUMMARIES_MAX`] runs. The limit on
    /// runs never drops the last ended fire. Open fires are always kept, and their runs do not
    /// count. With `spares_reruns`, reruns do not count towards `keep`: they must not displace the
    /// due times that are still to be rerun.
    pub(in crate::store) fn trim(&mut self, keep: usize, spares_reruns: bool) {
        while self.exceeds(keep) || (!spares_reruns && self.ended_fires > keep) {
            let Some(oldest) = self.ended.front().map(Summary::execution) else { return };
            let runs = self.ended.partition_point(|summary| summary.group() <= oldest.group);
            self.ended.drain(..runs);
            self.drop_details(oldest.group);
            self.ended_fires -= 1;
            if oldest.trigger == FireTrigger::Rerun {
                self.ended_reruns -= 1;
            }
        }
    }

    /// Whether [`Self::trim`] has something to drop, even if it spares reruns.
    pub(in crate::store) fn exceeds(&self, keep: usize) -> bool {
        self.ended_fires - self.ended_reruns > keep
            || (self.ended.len() > SUMMARIES_MAX && self.ended_fires > 1)
    }

    /// Whether the next ended fire displaces another one.
    pub(super) fn is_full(&self, keep: usize) -> bool {
        self.ended_fires - self.ended_reruns >= keep
    }

    /// Adds the next summary of a snapshot. Returns false if it is out of order.
    pub(in crate::store) fn restore(&mut self, summary: Summary) -> bool {
        let last = self.ended.back().map(Summary::id);
        if last >= Some(summary.id()) {
            return false;
        }
        if last.map(|id| id.group) != Some(summary.group()) {
            self.ended_fires += 1;
            if summary.execution().trigger == FireTrigger::Rerun {
                self.ended_reruns += 1;
            }
        }
        make_room(&mut self.ended);
        self.ended.push_back(summary);
        true
    }

    /// Checks the invariants that hold after every record.
    ///
    /// # Panics
    /// When an invariant is violated.
    pub(in crate::store) fn check(&self, keep: usize) {
        assert!(
            self.open.iter().is_sorted_by(|a, b| a.group < b.group),
            "invariant: claims are in order"
        );
        for fire in &self.open {
            assert!(!fire.is_over(), "invariant: ended fires are kept as summaries");
            assert!(fire.runs_are_in_order(), "invariant: the runs of a fire are in order of node");
        }
        assert!(
            self.ended.iter().is_sorted_by(|a, b| a.id() < b.id()),
            "invariant: runs are in order"
        );
        let mut groups: Vec<Index> = self.ended.iter().map(Summary::group).collect();
        groups.dedup();
        assert_eq!(groups.len(), self.ended_fires, "invariant: ended fires are counted");
        assert!(
            groups.iter().all(|&group| self.fire(group).is_none()),
            "invariant: an ended fire is not open"
        );
        assert!(!self.exceeds(keep), "invariant: history is trimmed");
        assert!(
            self.inputs.keys().all(|&group| self.has_claim(group)),
            "invariant: inputs belong to a fire"
        );
    }

    /// Adds the summaries of a fire that is over.
    pub(in crate::store) fn keep_ended(&mut self, fire: &Fire) {
        if fire.runs.is_empty() {
            return;
        }
        self.ended_fires += 1;
        if fire.is_rerun() {
            self.ended_reruns += 1;
        }
        // Usually the end, because most fires end in the order in which they were claimed.
        let first = self.ended.partition_point(|summary| summary.group() < fire.group);
        let mut at = first;
        for execution in fire.executions() {
            let RunState::Ended(ending) = execution.run.state else { continue };
            make_room(&mut self.ended);
            self.ended.insert(at, Summary::new(&execution, &ending));
            at += 1;
        }
        self.mark_retried(first..at);
    }

    /// Completes the summaries of a snapshot, after the last one.
    pub(in crate::store) fn finish_restore(&mut self) {
        let mut first = 0;
        while first < self.ended.len() {
            let group = self.ended[first].group();
            let runs = self.ended.range(first..).take_while(|run| run.group() == group).count();
            self.mark_retried(first..first + runs);
            first += runs;
        }
    }

    /// Finds out which runs of one ended fire were retried. A snapshot does not store that, and all
    /// servers must agree, so it is derived from the attempt numbers alone. A retry follows the
    /// previous attempt on its own node. If there is none, the retry has moved, and follows a
    /// failed attempt whose node has no next attempt.
    fn mark_retried(&mut self, fire: Range<usize>) {
        if fire.len() == 1 {
            return;
        }
        // The positions of the runs that no attempt on their node follows.
        let mut last_on_node = Vec::new();
        // How many retries have changed their node, by the number of the attempt before them.
        let mut moved_retries = BTreeMap::<u32, usize>::new();
        let mut continues_previous = false;
        for at in fire.clone() {
            let run = self.ended[at].id();
            if run.attempt > 1 && !continues_previous {
                *moved_retries.entry(run.attempt - 1).or_default() += 1;
            }
            let retry = RunId { attempt: run.attempt + 1, ..run };
            let is_continued = at + 1 < fire.end && self.ended[at + 1].id() == retry;
            self.ended[at].set_retried(is_continued && rules::retries_are_remembered());
            if !is_continued {
                last_on_node.push(at);
            }
            continues_previous = is_continued;
        }
        // A lost run is retried only if its job is idempotent, so it is the last candidate.
        let failures = [FinalState::Failed, FinalState::TimedOut];
        self.match_moved_retries(&last_on_node, &failures, &mut moved_retries);
        self.match_moved_retries(&last_on_node, &[FinalState::Lost], &mut moved_retries);
    }

    /// Marks the runs at the positions `candidates` that have one of these `ends` as retried, as
    /// long as `moved_retries` has a retry for their attempt. Removes each matched retry from
    /// `moved_retries`.
    fn match_moved_retries(
        &mut self,
        candidates: &[usize],
        ends: &[FinalState],
        moved_retries: &mut BTreeMap<u32, usize>,
    ) {
        for &at in candidates {
            let summary = &mut self.ended[at];
            let Some(unmatched) = moved_retries.get_mut(&summary.id().attempt) else { continue };
            if *unmatched > 0
                && let RunState::Ended(ending) = summary.execution().run.state
                && ends.contains(&ending.end)
            {
                *unmatched -= 1;
                summary.set_retried(rules::retries_are_remembered());
            }
        }
    }

    fn position(&self, group: Index) -> Option<usize> {
        self.open.binary_search_by_key(&group, |fire| fire.group).ok()
    }
}

/// Grows the buffer by a quarter instead of doubling it, because summaries take most of the memory.
fn make_room(ended: &mut VecDeque<Summary>) {
    if ended.len() == ended.capacity() {
        ended.reserve_exact((ended.len() / 4).max(2));
    }
}
