//! Joins the fires, the reruns and the skips in the history of a job into its due times.
//!
//! The history is read from the newest claim to the oldest, so a rerun comes before its original.
//! The rerun is set aside until the original is reached. A rerun whose original is not in the
//! history is an *orphan*, and forms a due time of its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;

use bellwether_base::ident::Index;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Second;

use super::due_times::{DueRun, DueTime, FireRuns, Role, roles, with_roles};
use super::fires::Execution;
use super::summary::Summary;
use crate::store::compat::guessed::Candidates;
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::FireTrigger;
use crate::store::record::step::FirstDecision;
use crate::store::rules;

impl Job {
    /// The due times in the history, newest first. A rerun belongs to the due time that it repeats,
    /// however late it is.
    pub fn due_times(&self) -> impl Iterator<Item = DueTime<'_>> {
        DueTimes::new(self, self.newest_executions())
    }

    /// Like [`Job::due_times`], without the open fires, of which a job may have thousands, and
    /// without their reruns.
    pub fn ended_due_times(&self) -> impl Iterator<Item = DueTime<'_>> {
        let ended = self.past.iter().flat_map(|past| past.history.summaries().rev());
        DueTimes::new(
            self,
            ended.map(Summary::execution).filter(|run| !self.repeats_open_fire(run)),
        )
    }

    fn repeats_open_fire(&self, run: &Execution) -> bool {
        if run.trigger != FireTrigger::Rerun {
            return false;
        }
        let FirstDecision::Fire(first) = self.original_of_fire(run.group) else { return false };
        self.fire(first).is_some()
    }

    /// The one of [`Job::ended_due_times`] that has the fire `group`.
    pub fn ended_due_time_of(&self, group: Index) -> Option<DueTime<'_>> {
        self.ended_due_times().find(|due| due.executions().any(|run| run.group == group))
    }
}

/// Reads a history backwards, so that the newest due times cost the same however long it is.
struct DueTimes<'a, R: Iterator> {
    job: &'a Job,
    runs: Peekable<R>,
    /// In order of due time, so the newest is last.
    skips: Vec<&'a RecordedSkip>,
    /// The reruns whose original has not been reached, by due time, newest first.
    reruns: BTreeMap<Second, Vec<FireRuns>>,
    candidates: Candidates<'a>,
    /// The claim of the oldest rerun of each second; `None` until an orphan needs it.
    oldest_reruns: Option<BTreeMap<Second, Index>>,
    /// The due times of the last skip that are still to be returned, newest first.
    ready: VecDeque<DueTime<'a>>,
}

impl<'a, R: Iterator<Item = Execution>> Iterator for DueTimes<'a, R> {
    type Item = DueTime<'a>;

    fn next(&mut self) -> Option<DueTime<'a>> {
        while self.ready.is_empty() {
            self.set_reruns_aside();
            if let Some(at) = self.next_orphan() {
                return Some(self.read_orphan(at));
            }
            if let Some(entry) = self.take_skip() {
                self.read_skip(entry);
                continue;
            }
            let last_run = self.runs.next()?;
            return Some(self.read_fire(last_run));
        }
        self.ready.pop_front()
    }
}

impl<'a, R: Iterator<Item = Execution>> DueTimes<'a, R> {
    fn new(job: &'a Job, newest_first: R) -> Self {
        // The skips are stored in order of record. That is not the order of due time, because a
        // missed fire becomes a skip only when it ends.
        let mut skips: Vec<&RecordedSkip> = job.skips().collect();
        skips.stable_sort_by_key(|entry| (entry.skip.clock_era, entry.skip.until));
        let runs = newest_first.peekable();
        let candidates = Candidates::new(job);
        Self {
            job,
            runs,
            skips,
            reruns: BTreeMap::new(),
            candidates,
            oldest_reruns: None,
            ready: VecDeque::new(),
        }
    }

    /// Moves the next fires to `self.reruns`, as long as they are reruns.
    fn set_reruns_aside(&mut self) {
        while let Some(last_run) = self.runs.next_if(|run| run.trigger == FireTrigger::Rerun) {
            let fire = self.take_fire(last_run);
            self.reruns.entry(last_run.due_second()).or_default().push(fire);
        }
    }

    /// The next due time, if it has only reruns: the history has dropped its original, or it never
    /// had one.
    fn next_orphan(&mut self) -> Option<Second> {
        let (&at, reruns) = self.reruns.last_key_value()?;
        let is_named = reruns.first().is_some_and(|it| named_original(self.job, it).is_some());
        if self.skips.iter().any(|entry| entry.skip.until >= at) {
            return None;
        }
        let Some(&next_run) = self.runs.peek() else { return Some(at) };
        if next_run.due_second() >= at || self.candidates.has_any_at(at) {
            return None;
        }
        // After a wrong clock, a fire with an earlier due time can lie between two reruns of `at`.
        // Read on to the older rerun, so that both end up in one due time.
        if is_named && self.oldest_rerun(at).is_some_and(|group| group < next_run.group) {
            return None;
        }
        Some(at)
    }

    fn oldest_rerun(&mut self, at: Second) -> Option<Index> {
        let job = self.job;
        let oldest = self.oldest_reruns.get_or_insert_with(|| {
            let reruns = job.newest_executions().filter(|run| run.trigger == FireTrigger::Rerun);
            reruns.map(|run| (run.due_second(), run.group)).collect()
        });
        oldest.get(&at).copied()
    }

    /// Takes the next skip, unless the next fire is newer by its claim or by its due time.
    fn take_skip(&mut self) -> Option<&'a RecordedSkip> {
        let entry = self.skips.last()?;
        if let Some(next_run) = self.runs.peek()
            && (next_run.group >= entry.index || next_run.due_second() > entry.skip.until)
        {
            return None;
        }
        self.skips.pop()
    }

    /// Takes the other runs of the fire whose `last` run was just taken, and returns all of them.
    fn take_fire(&mut self, last: Execution) -> FireRuns {
        let mut runs = vec![DueRun { execution: last, role: Role::Result }];
        while let Some(run) = self.runs.next_if(|run| run.group == last.group) {
            runs.push(DueRun { execution: run, role: Role::Result });
        }
        runs.reverse();
        with_roles(self.job, runs)
    }

    fn read_fire(&mut self, last: Execution) -> DueTime<'a> {
        let at = last.due_second();
        let mut due = DueTime { runs: self.take_fire(last), ..DueTime::new(at, None) };
        let unnamed = self.take_reruns(at, None);
        if !unnamed.is_empty() {
            let remaining = self.candidates.add_to_fire(&mut due, unnamed);
            self.put_back(at, remaining);
        }
        let reruns = self.take_reruns(at, Some(FirstDecision::Fire(last.group)));
        // Some nodes may be rerun while others are still open. The due time has no outcome yet.
        let is_pending = !reruns.is_empty() && due.is_open();
        if is_pending {
            due.runs = roles(due.runs, Role::Result);
        }
        for rerun in reruns.into_iter().rev() {
            due.add_fire(self.job, rerun);
        }
        if is_pending {
            for run in due.runs.iter_mut().filter(|run| run.role == Role::Result) {
                run.role = Role::Pending;
            }
        }
        due
    }

    /// Fills `self.ready`: each due time in the range that was rerun stands alone, and all others
    /// together form one [`DueTime`].
    fn read_skip(&mut self, entry: &'a RecordedSkip) {
        let skip = &entry.skip;
        let from_first = self.reruns.range(skip.first..).map(|(at, _)| *at);
        let rerun_times: Vec<Second> = from_first.take_while(|at| *at <= skip.until).collect();
        for at in rerun_times {
            let mut due = DueTime::new(at, Some(entry));
            let unnamed = self.take_reruns(at, None);
            if !unnamed.is_empty() {
                let remaining = self.candidates.add_to_skip(&mut due, unnamed);
                self.put_back(at, remaining);
            }
            self.add_named(&mut due, FirstDecision::Skip(entry.index));
            if !due.runs.is_empty() {
                self.ready.push_front(due);
            }
        }
        let count =
            if rules::rerun_settles_skip() { self.job.not_rerun(entry) } else { skip.count };
        if count > 0 {
            let rest = DueTime { count, ..DueTime::new(skip.until, Some(entry)) };
            let position = self.ready.partition_point(|due| due.at == skip.until);
            self.ready.insert(position, rest);
        }
    }

    /// The due time at `at` whose original is not in the history.
    fn read_orphan(&mut self, at: Second) -> DueTime<'a> {
        let mut due = DueTime::new(at, None);
        for rerun in self.take_reruns(at, None).into_iter().rev() {
            due.add_guessed_rerun(rerun);
        }
        if let Some(reruns) = self.reruns.get(&at)
            && let Some(newest) = reruns.first()
            && let Some(original) = named_original(self.job, newest)
        {
            self.add_named(&mut due, original);
        }
        due
    }

    /// Adds the reruns that name `original` to `due`, oldest first.
    fn add_named(&mut self, due: &mut DueTime<'a>, original: FirstDecision) {
        for rerun in self.take_reruns(due.at, Some(original)).into_iter().rev() {
            due.add_fire(self.job, rerun);
        }
    }

    /// Takes the reruns of the second `at` that name `original`, newest first. With `None`, takes
    /// those that name no original.
    fn take_reruns(&mut self, at: Second, original: Option<FirstDecision>) -> Vec<FireRuns> {
        let Some(reruns) = self.reruns.get_mut(&at) else { return Vec::new() };
        let job = self.job;
        let taken = reruns.extract_if(.., |rerun| named_original(job, rerun) == original).collect();
        if reruns.is_empty() {
            self.reruns.remove(&at);
        }
        taken
    }

    /// Sets reruns aside again that belong to an older original.
    fn put_back(&mut self, at: Second, mut remaining: Vec<FireRuns>) {
        if !remaining.is_empty() {
            let reruns = self.reruns.entry(at).or_default();
            reruns.append(&mut remaining);
            reruns.stable_sort_by_key(|rerun| Reverse(rerun[0].execution.group));
        }
    }
}

/// `None` if the claim of `rerun` has an older schema, which does not name the original.
fn named_original(job: &Job, rerun: &FireRuns) -> Option<FirstDecision> {
    let repeat = job.repeat_of(rerun[0].execution.group)?;
    if rules::original_is_read() { Some(repeat.original) } else { None }
}
